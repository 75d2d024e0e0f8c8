/* SPDX-License-Identifier: MIT */
#include "tools/registry/config_security.h"

#include <errno.h>
#include <string.h>

#include "core/security/secure_dir.h"
#include "gossip/base/key.h"

static int set_key(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->encrypt == NULL) {
        return 0;
    }
    if (config->gossip.keyring_file != NULL) {
        return rf_error_set(
            err, -EINVAL,
            "options -encrypt and -keyring-file exclude each other; put all keys in the file");
    }
    int size = rf_key_parse(config->encrypt, strlen(config->encrypt), config->key_bytes, err);
    if (size < 0) {
        return rf_error_prefix(err, size, "option -encrypt");
    }
    config->key = (struct rf_gossip_key){config->key_bytes, (size_t)size};
    config->gossip.keys = &config->key;
    config->gossip.keys_count = 1;
    return 0;
}

/* Options that name a file override the one in -secure-dir. */
static int set_secure_paths(struct rf_registry_config *config, struct rf_error *err)
{
    const struct {
        const char **path;
        const char *name;
    } files[] = {{&config->security.tls.cert, RF_SECURE_CERT},
                 {&config->security.tls.key, RF_SECURE_KEY},
                 {&config->security.tokens, RF_SECURE_TOKENS},
                 {&config->gossip.keyring_file, RF_SECURE_KEYRING}};
    static_assert(sizeof(files) / sizeof(files[0]) == sizeof(config->secure_paths) / sizeof(char *),
                  "storage for each path");
    if (config->encrypt != NULL) {
        return rf_error_set(err, -EINVAL,
                            "options -encrypt and -secure-dir exclude each other; put the key "
                            "into " RF_SECURE_KEYRING " in that directory");
    }
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (*files[i].path != NULL) {
            continue;
        }
        if (asprintf(&config->secure_paths[i], "%s/%s", config->secure_dir, files[i].name) < 0) {
            config->secure_paths[i] = NULL;
            return rf_error_set(err, -ENOMEM, "option -secure-dir: out of memory");
        }
        *files[i].path = config->secure_paths[i];
    }
    return 0;
}

static int set_security(struct rf_registry_config *config, struct rf_error *err)
{
    struct rf_security_config *security = &config->security;
    if ((security->tls.cert == NULL) != (security->tls.key == NULL)) {
        return rf_error_set(err, -EINVAL, "options -tls-cert and -tls-key: give both, or neither");
    }
    const int ret = config->secure_dir != NULL ? set_secure_paths(config, err) : 0;
    if (ret < 0) {
        return ret;
    }
    const bool has_key = config->gossip.keyring_file != NULL || config->encrypt != NULL;
    if (config->gossip.encryption != RF_ENCRYPTION_REQUIRE &&
        (!has_key || security->tokens != NULL)) {
        return rf_error_set(err, -EINVAL, "option -gossip-encryption %s %s",
                            rf_encryption_names[config->gossip.encryption],
                            has_key ? "lets anyone change the cluster by gossip, despite the "
                                      "tokens: finish turning on encryption first"
                                    : "needs a key: add -keyring-file");
    }
    config->gossip.locks_keys = security->tokens != NULL;
    if (security->tokens != NULL && !has_key) {
        return rf_error_set(err, -EINVAL,
                            "option -tokens-file needs a gossip key, or anyone could change the "
                            "cluster by gossip: add -keyring-file, or use -secure-dir");
    }
    security->allows_plaintext = strcmp(config->plaintext, "allow") == 0;
    config->allow_leases |= security->tokens != NULL;
    return 0;
}

int rf_config_security_complete(struct rf_registry_config *config, struct rf_error *err)
{
    const int ret = set_security(config, err);
    return ret < 0 ? ret : set_key(config, err);
}
