/* SPDX-License-Identifier: MIT */
#include "core/security/tls_files.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "core/base/clock.h"
#include "core/os/text_file.h"

constexpr int FILE_SIZE_MAX = 4 << 20; /* a bundle of all public CAs has 220 KB */

static char no_passphrase[] = ""; /* without one, OpenSSL may prompt on the terminal */

/* Those that are not commented out. OpenSSL silently skips one that has anything before BEGIN. */
static int count_certificates(struct rf_slice pem)
{
    static const char begin[] = "BEGIN CERTIFICATE-";
    int count = 0;
    while (pem.size > 0) {
        const uint8_t *end = memchr(pem.data, '\n', pem.size);
        const size_t size = end != nullptr ? (size_t)(end + 1 - pem.data) : pem.size;
        count += memmem(pem.data, size, begin, strlen(begin)) != nullptr &&
                 memchr(pem.data, '#', size) == nullptr;
        pem = rf_slice_after(pem, size);
    }
    return count;
}

int rf_pem_file_read(const char *path, struct rf_slice *ret_pem, struct rf_error *err)
{
    struct rf_error cause;
    const int code = rf_text_file_read(path, FILE_SIZE_MAX, ret_pem, &cause);
    return code == 0 ? 0
                     : rf_error_set(err, code, "%s%s", cause.text,
                                    code == -EILSEQ ? ", in the format PEM and not DER" : "");
}

rf_certificates *rf_pem_certificates(struct rf_slice pem, struct rf_error *err)
{
    BIO *input = BIO_new_mem_buf(pem.data, (int)pem.size);
    const int count = count_certificates(pem);
    rf_certificates *list = sk_X509_new_null();
    X509 *next;
    do {
        next = input != nullptr && list != nullptr
                   ? PEM_read_bio_X509_AUX(input, nullptr, nullptr, no_passphrase)
                   : nullptr;
    } while (next != nullptr && sk_X509_push(list, next) > 0);
    X509_free(next);
    BIO_free(input);
    int code = 0;
    if (sk_X509_num(list) <= 0 || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        code = rf_error_set(
            err, -EINVAL,
            "expected certificates in PEM format, but certificate %d is missing or incomplete",
            sk_X509_num(list) + 1);
    } else if (sk_X509_num(list) < count) {
        code =
            rf_error_set(err, -EINVAL,
                         "only %d of %d certificates are in PEM format; put each BEGIN on a line "
                         "of its own, without indentation",
                         sk_X509_num(list), count);
    }
    if (code < 0) {
        sk_X509_pop_free(list, X509_free);
        list = nullptr;
    }
    ERR_clear_error();
    return list;
}

EVP_PKEY *rf_pem_key(struct rf_slice pem, const X509 *certificate, struct rf_error *err)
{
    BIO *input = BIO_new_mem_buf(pem.data, (int)pem.size);
    EVP_PKEY *key = input != nullptr
                        ? PEM_read_bio_PrivateKey(input, nullptr, nullptr, no_passphrase)
                        : nullptr;
    BIO_free(input);
    if (key == nullptr && memmem(pem.data, pem.size, "ENCRYPTED", strlen("ENCRYPTED")) != nullptr) {
        (void)rf_error_set(err, -EINVAL, "the key has a passphrase; remove it with `openssl pkey`");
    } else if (key == nullptr) {
        (void)rf_error_set(err, -EINVAL, "no private key; expected a complete one in PEM format");
    } else if (X509_check_private_key(certificate, key) != 1) {
        (void)rf_error_set(err, -EINVAL,
                           "the key does not match the first certificate; replace both files "
                           "together, and put the registry's certificate first");
        EVP_PKEY_free(key);
        key = nullptr;
    }
    ERR_clear_error();
    return key;
}

/* Of several certificates of one issuer, a client can use the one that expires last. Returns its
 * index, or -1 if the chain has none. */
static int find_issuer(rf_certificates *chain, X509 *certificate)
{
    int found = -1;
    for (int i = 1; i < sk_X509_num(chain); i++) {
        X509 *candidate = sk_X509_value(chain, i);
        if (X509_check_issued(candidate, certificate) != X509_V_OK) {
            continue;
        }
        if (found < 0 || ASN1_TIME_compare(X509_get0_notAfter(candidate),
                                           X509_get0_notAfter(sk_X509_value(chain, found))) > 0) {
            found = i;
        }
    }
    return found;
}

bool rf_chain_is_on_path(rf_certificates *chain, int index)
{
    int at = 0;
    /* The path of a self-signed certificate is a loop, so the number of steps is limited. */
    for (int steps = 0; at >= 0 && at != index && steps < sk_X509_num(chain); steps++) {
        at = find_issuer(chain, sk_X509_value(chain, at));
    }
    return at == index;
}

bool rf_chain_is_required(rf_certificates *chain, int index)
{
    if (index == 0) {
        return true;
    }
    return index == find_issuer(chain, sk_X509_value(chain, 0)) &&
           X509_self_signed(sk_X509_value(chain, index), 0) != 1;
}

/* A chain that is cut after its first certificate is valid PEM. Only the old chain reveals that. */
static bool lacks_intermediate(rf_certificates *chain, struct rf_slice old_pem)
{
    rf_certificates *old = rf_pem_certificates(old_pem, nullptr);
    X509 *issuer = sk_X509_value(old, 1);
    const bool is_lacking = sk_X509_num(chain) == 1 && issuer != nullptr &&
                            X509_self_signed(issuer, 0) != 1 &&
                            X509_check_issued(issuer, sk_X509_value(chain, 0)) == X509_V_OK;
    sk_X509_pop_free(old, X509_free);
    return is_lacking;
}

/* A date that cannot be parsed compares as -2, and makes the certificate invalid. */
static bool has_expired(const X509 *certificate)
{
    return ASN1_TIME_cmp_time_t(X509_get0_notAfter(certificate), time(nullptr)) <= 0;
}

static bool is_valid_now(const X509 *certificate)
{
    const int start = ASN1_TIME_cmp_time_t(X509_get0_notBefore(certificate), time(nullptr));
    return (start == -1 || start == 0) && !has_expired(certificate);
}

static int check_chain(const struct rf_tls_files *files, rf_certificates *chain,
                       struct rf_error *err)
{
    const X509 *leaf = sk_X509_value(chain, 0);
    EVP_PKEY *key = rf_pem_key(files->polled[RF_TLS_KEY], leaf, err);
    if (key == nullptr) {
        return rf_error_prefix(err, -EINVAL, "its key file");
    }
    EVP_PKEY_free(key);
    if (!is_valid_now(leaf)) {
        return rf_error_set(err, -EINVAL, "it has expired or is not valid yet; check the clock");
    }
    for (int i = 1; files->checks_issuers && i < sk_X509_num(chain); i++) {
        if (has_expired(sk_X509_value(chain, i)) && rf_chain_is_required(chain, i)) {
            return rf_error_set(err, -EINVAL,
                                "certificate %d of the chain has expired; replace or remove it",
                                i + 1);
        }
    }
    return lacks_intermediate(chain, files->contents[RF_TLS_CERT])
               ? rf_error_set(err, -EINVAL, "the intermediate certificate is missing; append it")
               : 0;
}

static int check_file(const struct rf_tls_files *files, enum rf_tls_file file, struct rf_error *err)
{
    if (files->paths[file] == nullptr) {
        return 0;
    }
    rf_certificates *list = rf_pem_certificates(files->polled[file], err);
    const bool is_valid =
        list != nullptr && (file == RF_TLS_CA || check_chain(files, list, err) == 0);
    sk_X509_pop_free(list, X509_free);
    return is_valid ? 0 : rf_error_prefix(err, -EINVAL, "'%s'", files->paths[file]);
}

/* Replaces `contents`, and returns whether they have changed. An unreadable file is absent. */
static bool read_files(const struct rf_tls_files *files, struct rf_slice *contents,
                       struct rf_error *err)
{
    bool is_new = false;
    for (int i = 0; i < RF_TLS_FILES_COUNT; i++) {
        struct rf_slice text = {};
        if (files->paths[i] != nullptr && rf_pem_file_read(files->paths[i], &text, err) < 0) {
            (void)rf_error_prefix(err, err->code, "'%s'", files->paths[i]);
        }
        is_new |= !rf_slice_equal(text, contents[i]);
        rf_text_file_free(contents[i]);
        contents[i] = text;
    }
    return is_new;
}

static bool has_changed(const struct rf_tls_files *files)
{
    for (int i = 0; i < RF_TLS_FILES_COUNT; i++) {
        if (!rf_slice_equal(files->polled[i], files->contents[i])) {
            return true;
        }
    }
    return false;
}

static int check_files(const struct rf_tls_files *files, struct rf_error *err)
{
    const int code = check_file(files, RF_TLS_CA, err);
    return code < 0 ? code : check_file(files, RF_TLS_CERT, err);
}

int rf_tls_files_check(struct rf_tls_files *files, struct rf_error *err)
{
    struct rf_error unread = {};
    (void)read_files(files, files->polled, &unread);
    if (unread.code < 0) {
        return rf_error_set(err, unread.code, "%s", unread.text);
    }
    return has_changed(files) ? check_files(files, err) : 0;
}

static void load_if_changed(struct rf_tls_files *files, struct rf_error *err)
{
    if (!has_changed(files) || check_files(files, err) < 0 ||
        (files->apply != nullptr && files->apply(files->context, err) < 0)) {
        return;
    }
    for (int i = 0; i < RF_TLS_FILES_COUNT; i++) {
        rf_text_file_free(files->contents[i]);
        files->contents[i] = files->polled[i];
        files->polled[i] = (struct rf_slice){};
    }
    rf_log(files->log, RF_LOG_INFO, "tls_files_loaded for=%s", files->user);
}

void rf_tls_files_poll(struct rf_tls_files *files, uint64_t now_ns)
{
    if (now_ns < files->next_ns) {
        return;
    }
    files->next_ns = now_ns + RF_S;
    struct rf_error err = {};
    if (read_files(files, files->polled, &err)) {
        return; /* the writer may not have finished */
    }
    if (err.code == 0) {
        load_if_changed(files, &err);
    }
    if (err.code < 0 && strcmp(err.text, files->refusal.text) != 0) {
        rf_log(files->log, RF_LOG_ERROR,
               "tls_files_refused for=%s error=\"%s\" text=\"the previous files stay in use\"",
               files->user, err.text);
    }
    files->refusal = err;
}

void rf_tls_files_init(struct rf_tls_files *files)
{
    (void)read_files(files, files->contents, &(struct rf_error){}); /* a poll reports an error */
}

void rf_tls_files_fini(struct rf_tls_files *files)
{
    for (int i = 0; i < RF_TLS_FILES_COUNT; i++) {
        rf_text_file_free(files->contents[i]);
        rf_text_file_free(files->polled[i]);
    }
}
