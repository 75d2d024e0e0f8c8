/* SPDX-License-Identifier: MIT */
#include "tools/registry/config_security.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/security/secure_dir.h"

static int set_key(struct rf_security_options *options, struct rf_gossip_config *gossip,
                   struct rf_error *err)
{
    if (options->encrypt == NULL) {
        return 0;
    }
    if (gossip->keyring_file != NULL) {
        return rf_error_set(
            err, -EINVAL,
            "options -encrypt and -keyring-file exclude each other; put all keys in the file");
    }
    int size = rf_key_parse(options->encrypt, strlen(options->encrypt), options->key_bytes, err);
    if (size < 0) {
        return rf_error_prefix(err, size, "option -encrypt");
    }
    options->key = (struct rf_gossip_key){options->key_bytes, (size_t)size};
    gossip->keys = &options->key;
    gossip->keys_count = 1;
    return 0;
}

/* Options that name a file override the one in -secure-dir. */
static int set_secure_paths(struct rf_security_options *options,
                            struct rf_security_config *security, struct rf_gossip_config *gossip,
                            struct rf_error *err)
{
    const struct {
        const char **path;
        const char *name;
    } files[] = {{&security->tls.cert, RF_SECURE_CERT},
                 {&security->tls.key, RF_SECURE_KEY},
                 {&security->tokens, RF_SECURE_TOKENS},
                 {&gossip->keyring_file, RF_SECURE_KEYRING}};
    static_assert(sizeof(files) / sizeof(files[0]) ==
                      sizeof(options->secure_paths) / sizeof(char *),
                  "storage for each path");
    if (options->encrypt != NULL) {
        return rf_error_set(err, -EINVAL,
                            "options -encrypt and -secure-dir exclude each other; put the key "
                            "into " RF_SECURE_KEYRING " in that directory");
    }
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (*files[i].path != NULL) {
            continue;
        }
        if (asprintf(&options->secure_paths[i], "%s/%s", options->secure_dir, files[i].name) < 0) {
            options->secure_paths[i] = NULL;
            return rf_error_set(err, -ENOMEM, "option -secure-dir: out of memory");
        }
        *files[i].path = options->secure_paths[i];
    }
    return 0;
}

int rf_security_options_apply(struct rf_security_options *options,
                              struct rf_security_config *security, struct rf_gossip_config *gossip,
                              struct rf_error *err)
{
    if ((security->tls.cert == NULL) != (security->tls.key == NULL)) {
        return rf_error_set(err, -EINVAL, "options -tls-cert and -tls-key: give both, or neither");
    }
    const int ret =
        options->secure_dir != NULL ? set_secure_paths(options, security, gossip, err) : 0;
    if (ret < 0) {
        return ret;
    }
    const bool has_key = gossip->keyring_file != NULL || options->encrypt != NULL;
    if (gossip->encryption != RF_ENCRYPTION_REQUIRE && (!has_key || security->tokens != NULL)) {
        return rf_error_set(err, -EINVAL, "option -gossip-encryption %s %s",
                            rf_encryption_names[gossip->encryption],
                            has_key ? "lets anyone change the cluster by gossip, despite the "
                                      "tokens: finish turning on encryption first"
                                    : "needs a key: add -keyring-file");
    }
    gossip->locks_keys = security->tokens != NULL;
    if (security->tokens != NULL && !has_key) {
        return rf_error_set(err, -EINVAL,
                            "option -tokens-file needs a gossip key, or anyone could change the "
                            "cluster by gossip: add -keyring-file, or use -secure-dir");
    }
    security->allows_plaintext = strcmp(options->plaintext, "allow") == 0;
    return set_key(options, gossip, err);
}

void rf_security_options_fini(struct rf_security_options *options)
{
    for (size_t i = 0; i < sizeof(options->secure_paths) / sizeof(char *); i++) {
        free(options->secure_paths[i]);
        options->secure_paths[i] = NULL;
    }
}
