/* SPDX-License-Identifier: MIT */
#include "tools/registry/config_security.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/security/secret_file.h"
#include "core/security/secure_dir.h"

/* Options that name a file override the one in -secure-dir. */
static void set_secure_paths(struct rf_security_options *options,
                             struct rf_security_config *security, struct rf_gossip_config *gossip)
{
    const struct {
        const char **path;
        const char *name;
    } files[] = {{&security->tls.cert, RF_SECURE_CERT},
                 {&security->tls.key, RF_SECURE_KEY},
                 {&security->tokens, RF_SECURE_TOKENS},
                 {&gossip->keyring_file, RF_SECURE_KEYRING}};
    static_assert(RF_COUNTOF(files) == RF_COUNTOF(options->secure_paths), "storage for each path");
    for (size_t i = 0; i < RF_COUNTOF(files); i++) {
        if (*files[i].path == nullptr) {
            options->secure_paths[i] = rf_asprintf("%s/%s", options->secure_dir, files[i].name);
            *files[i].path = options->secure_paths[i];
        }
    }
}

int rf_security_options_apply(struct rf_security_options *options,
                              struct rf_security_config *security, struct rf_gossip_config *gossip,
                              struct rf_error *err)
{
    if ((security->tls.cert == nullptr) != (security->tls.key == nullptr)) {
        return rf_error_set(err, -EINVAL, "options -tls-cert and -tls-key: give both, or neither");
    }
    if (options->secure_dir != nullptr) {
        set_secure_paths(options, security, gossip);
    }
    const bool has_key = gossip->keyring_file != nullptr;
    if (gossip->encryption != RF_ENCRYPTION_REQUIRE && (!has_key || security->tokens != nullptr)) {
        return rf_error_set(err, -EINVAL, "option -gossip-encryption %s %s",
                            rf_encryption_names[gossip->encryption],
                            has_key ? "lets anyone change the cluster by gossip, despite the "
                                      "tokens: finish turning on encryption first"
                                    : "needs a key: add -keyring-file");
    }
    gossip->locks_keys = security->tokens != nullptr;
    if (security->tokens != nullptr && !has_key) {
        return rf_error_set(err, -EINVAL,
                            "option -tokens-file needs a gossip key, or anyone could change the "
                            "cluster by gossip: add -keyring-file, or use -secure-dir");
    }
    security->allows_plaintext = strcmp(options->plaintext, "allow") == 0;
    return 0;
}

static int explain_access(int code, struct rf_error *err)
{
    return rf_error_set(err, code, "%s; %s", rf_strerror(code),
                        code == -EACCES ? "this user must own the directory and its files; for "
                                          "regfast.service, put them into /var/lib/regfast"
                                        : "expected a copy of DIR/registry from regfast secure "
                                          "init DIR");
}

/* A second `cp -r` puts the new files below the old ones, and a revocation would be lost. */
static int check_directory(const char *path, struct rf_error *err)
{
    const int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return explain_access(-errno, err);
    }
    const bool is_nested = faccessat(fd, "registry/" RF_SECURE_CERT, F_OK, 0) == 0;
    (void)close(fd);
    return is_nested ? rf_error_set(err, -EINVAL,
                                    "it contains the directory 'registry'; name that one, or move "
                                    "its files up and remove it")
                     : 0;
}

static int check_file(const char *path, struct rf_error *err)
{
    const char *name = strrchr(path, '/') + 1;
    int code = access(path, R_OK) < 0 ? explain_access(-errno, err) : 0;
    if (code == 0 && (strcmp(name, RF_SECURE_KEY) == 0 || strcmp(name, RF_SECURE_KEYRING) == 0)) {
        code = rf_secret_file_check_mode(path, err);
    }
    struct stat status;
    if (code == 0 && stat(path, &status) == 0 && (status.st_mode & S_IWOTH) != 0) {
        code = rf_error_set(err, -EACCES, "mode %04o lets every user change it: run chmod o-w",
                            (unsigned)status.st_mode & 07777);
    }
    return code < 0 ? rf_error_prefix(err, code, "%s", name) : 0;
}

int rf_security_options_check(const struct rf_security_options *options, const char *path,
                              struct rf_error *err)
{
    bool is_in_directory = false;
    for (size_t i = 0; i < RF_COUNTOF(options->secure_paths); i++) {
        is_in_directory |= path == options->secure_paths[i];
    }
    if (path == nullptr || !is_in_directory) {
        return 0;
    }
    int code = check_directory(options->secure_dir, err);
    if (code == 0) {
        code = check_file(path, err);
    }
    return code < 0 ? rf_error_prefix(err, code, "-secure-dir %s", RF_QUOTED(options->secure_dir))
                    : 0;
}

int rf_security_options_load(const struct rf_security_options *options,
                             const struct rf_security_config *config,
                             struct rf_security **ret_security, struct rf_error *err)
{
    for (size_t i = 0; i < RF_COUNTOF(options->secure_paths); i++) {
        const int code = rf_security_options_check(options, options->secure_paths[i], err);
        if (code < 0) {
            return code;
        }
    }
    return rf_security_load(config, ret_security, err);
}

void rf_security_options_fini(struct rf_security_options *options)
{
    for (size_t i = 0; i < RF_COUNTOF(options->secure_paths); i++) {
        free(options->secure_paths[i]);
        options->secure_paths[i] = nullptr;
    }
}
