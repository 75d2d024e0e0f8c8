/* SPDX-License-Identifier: MIT
 *
 * options.h - the options -etcd and -etcd-*.
 */
#ifndef RF_NET_SOURCE_ETCD_OPTIONS_H
#define RF_NET_SOURCE_ETCD_OPTIONS_H

#include <stddef.h>

#include "core/base/error.h"

enum { RF_ETCD_ENDPOINTS_MAX = 16 };

struct rf_etcd_options {
    /* The values of the options. Each string is borrowed, and is NULL if its option is not given.
     * The exception is `prefix`, which must always be set. */
    const char *urls; /* NULL: etcd is not used */
    const char *prefix;
    const char *ca_file;
    const char *cert_file;
    const char *key_file;
    const char *user;
    const char *password_file;

    /* The URLs from `urls`, each normalized to SCHEME://HOST:PORT. This struct owns the strings. */
    char *endpoints[RF_ETCD_ENDPOINTS_MAX];
    size_t endpoints_count;
};

/* Validates the options, and fills in `endpoints` from `urls`. Errors: -EINVAL. */
RF_NODISCARD int rf_etcd_options_parse(struct rf_etcd_options *options, struct rf_error *err);

/* Checks that each file named in the options is readable. Errors: those of rf_secret_file_read. */
RF_NODISCARD int rf_etcd_options_check_files(const struct rf_etcd_options *options,
                                             struct rf_error *err);

void rf_etcd_options_fini(struct rf_etcd_options *options);

#endif
