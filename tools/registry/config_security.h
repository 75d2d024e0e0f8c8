/* SPDX-License-Identifier: MIT
 *
 * config_security.h - how the options for TLS, tokens and gossip keys combine.
 */
#pragma once

#include "gossip/gossip.h"
#include "net/server/security.h"

/* Zeroed, then filled by the option parser. */
struct rf_security_options {
    const char *secure_dir; /* NULL: none */
    const char *plaintext;

    /* Storage that the configurations point into. */
    char *secure_paths[4]; /* owned; the files in `secure_dir` that are in use, or NULL */
};

/*
 * Completes `security` and the keys of `gossip`, which then borrow from `options`. Reads no file.
 * Errors: -EINVAL, naming the options that conflict; -ENOMEM.
 */
[[nodiscard]] int rf_security_options_apply(struct rf_security_options *options,
                                            struct rf_security_config *security,
                                            struct rf_gossip_config *gossip, struct rf_error *err);

/* If `path` is one of `secure_paths`, checks the directory, and the file's presence and mode. */
[[nodiscard]] int rf_security_options_check(const struct rf_security_options *options,
                                            const char *path, struct rf_error *err);

/* As rf_security_load, after checking that -secure-dir is complete and its keys are private. */
[[nodiscard]] int rf_security_options_load(const struct rf_security_options *options,
                                           const struct rf_security_config *config,
                                           struct rf_security **ret_security, struct rf_error *err);

void rf_security_options_fini(struct rf_security_options *options);
