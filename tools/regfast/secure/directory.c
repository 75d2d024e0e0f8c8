/* SPDX-License-Identifier: MIT */
#include "tools/regfast/secure/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <sys/file.h>

#include "core/os/text_file.h"
#include "core/security/secret_file.h"
#include "core/security/tokens.h"

const char *rf_directory_path(const char *dir, const char *name, char ret_path[PATH_MAX])
{
    const size_t size = strlen(dir);
    snprintf(ret_path, PATH_MAX, "%s%s%s", dir, dir[size - 1] == '/' ? "" : "/", name);
    return ret_path;
}

int rf_directory_lock(const char *dir, struct rf_error *err)
{
    errno = ENAMETOOLONG;
    const int fd =
        strlen(dir) < PATH_MAX - NAME_MAX ? open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd < 0 || flock(fd, LOCK_EX) < 0) {
        const int code = -errno;
        return rf_error_set(err, code, "%s: %s%s", dir, rf_strerror(code),
                            code == -ENOENT ? "; create it with regfast secure init" : "");
    }
    return 0;
}

int rf_directory_read(const char *dir, const char *name, struct rf_slice *ret_contents,
                      struct rf_error *err)
{
    const char *path = RF_DIRECTORY_PATH(dir, name);
    const int code = rf_text_file_read(path, RF_TOKENS_FILE_SIZE_MAX, ret_contents, err);
    if (code == -ENOENT) {
        return rf_error_set(err, code,
                            "%s does not exist; name the directory of regfast secure init", path);
    }
    return code < 0 ? rf_error_prefix(err, code, "%s", path) : 0;
}

int rf_directory_write(const char *dir, const char *name, mode_t mode, struct rf_slice contents,
                       struct rf_error *err)
{
    const char *path = RF_DIRECTORY_PATH(dir, name);
    const int code = mode == RF_MODE_REPLACE ? rf_secret_file_replace(path, contents, err)
                                             : rf_secret_file_create(path, mode, contents, err);
    return code < 0 ? rf_error_prefix(err, code, "cannot write %s", path) : 0;
}

/* Reads a key into *ret_key, or else a certificate. */
static int read_pem(const char *dir, const char *name, EVP_PKEY **ret_key, X509 **ret_certificate,
                    struct rf_error *err)
{
    struct rf_slice text = {};
    const int code = rf_directory_read(dir, name, &text, err);
    if (code < 0) {
        return code;
    }
    BIO *bio = BIO_new_mem_buf(text.data, (int)text.size);
    const bool is_read =
        bio != nullptr &&
        (ret_key != nullptr ? PEM_read_bio_PrivateKey(bio, ret_key, nullptr, nullptr) != nullptr
                            : PEM_read_bio_X509(bio, ret_certificate, nullptr, nullptr) != nullptr);
    BIO_free(bio);
    rf_text_file_free(text);
    return is_read ? 0
                   : rf_error_set(err, -EBADMSG, "%s: not a %s in PEM format; restore the file",
                                  RF_DIRECTORY_PATH(dir, name),
                                  ret_key != nullptr ? "private key" : "certificate");
}

int rf_directory_read_pem(const char *dir, const char *key_name, const char *certificate_name,
                          struct rf_credential *ret_credential, struct rf_error *err)
{
    const int code = read_pem(dir, key_name, &ret_credential->key, nullptr, err);
    if (code < 0) {
        return code;
    }
    return read_pem(dir, certificate_name, nullptr, &ret_credential->certificate, err);
}

int rf_directory_write_pem(const char *dir, const char *name, mode_t mode, const EVP_PKEY *key,
                           const X509 *certificate, struct rf_error *err)
{
    BIO *bio = BIO_new(BIO_s_secmem());
    if (bio == nullptr ||
        (key != nullptr ? PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr)
                        : PEM_write_bio_X509(bio, certificate)) != 1) {
        BIO_free(bio);
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    char *text;
    const long size = BIO_get_mem_data(bio, &text);
    const int code = rf_directory_write(dir, name, mode, rf_slice(text, (size_t)size), err);
    BIO_free(bio);
    return code;
}
