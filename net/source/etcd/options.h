/* SPDX-License-Identifier: MIT
 *
 * options.h - the options -etcd, -etcd-* and -lease-store.
 */
#pragma once

#include <stddef.h>

#include "net/source/etcd/formats.h"

#define RF_ETCD_PREFIX_DEFAULT "regfast"

constexpr int RF_ETCD_ENDPOINTS_MAX = 16;
constexpr int RF_ETCD_IMPORTS_MAX = 32;

struct rf_etcd_options {
    /* The values of the options. Each string is borrowed, and is NULL if its option is not given.
     * The exception is `prefix`, which must always be set. */
    const char *urls; /* NULL: etcd is not used */
    const char *lease_store;
    const char *prefix;
    const char *imports_text;
    const char *ca_file;
    const char *cert_file;
    const char *key_file;
    const char *user;
    const char *password_file;
    bool allows_plaintext_password;

    /* etcd stores the leases, and the members under `prefix`. Otherwise the registry reads only the
     * imported keys, and writes nothing. */
    bool is_store;

    /* The URLs from `urls`, each normalized to SCHEME://HOST:PORT. This struct owns the strings. */
    char *endpoints[RF_ETCD_ENDPOINTS_MAX];
    size_t endpoints_count;
    struct rf_etcd_import imports[RF_ETCD_IMPORTS_MAX]; /* each has another prefix */
    size_t imports_count;
};

/* Validates the options, and fills in `is_store`, `endpoints` and `imports`. Errors: -EINVAL. */
[[nodiscard]] int rf_etcd_options_parse(struct rf_etcd_options *options, struct rf_error *err);

/* Checks that each file named in the options is readable. Errors: those of rf_text_file_read. */
[[nodiscard]] int rf_etcd_options_check_files(const struct rf_etcd_options *options,
                                              struct rf_error *err);

/* Returns the import with the longest prefix of `key`. NULL: the key belongs to the store under
 * -etcd-prefix, or is under no prefix. */
const struct rf_etcd_import *rf_etcd_options_find_import(const struct rf_etcd_options *options,
                                                         struct rf_slice key);

/* What an operator can do about an error of the etcd client. */
const char *rf_etcd_options_remedy(const struct rf_etcd_options *options, int code);

void rf_etcd_options_fini(struct rf_etcd_options *options);
