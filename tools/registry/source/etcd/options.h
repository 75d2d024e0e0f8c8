/* SPDX-License-Identifier: MIT
 *
 * options.h - the options -etcd and -etcd-*.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_OPTIONS_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_OPTIONS_H

#include <stddef.h>

#include "core/base/error.h"

enum { RF_ETCD_ENDPOINTS_MAX = 16 };

struct rf_etcd_options {
    /* Borrowed; NULL if not given. */
    const char *urls; /* NULL: etcd is not used */
    const char *prefix;
    const char *ca_file;
    const char *cert_file;
    const char *key_file;
    const char *user;
    const char *password_file;

    /* Parsed from `urls`, and owned: SCHEME://HOST:PORT. */
    char *endpoints[RF_ETCD_ENDPOINTS_MAX];
    size_t endpoints_count;
};

/* Validates the options, and sets the endpoints. Errors: -EINVAL, -ENOMEM. */
RF_NODISCARD int rf_etcd_options_parse(struct rf_etcd_options *options, struct rf_error *err);

/* Checks that the files can be read. Errors: those of rf_secret_file_read. */
RF_NODISCARD int rf_etcd_options_check_files(const struct rf_etcd_options *options,
                                             struct rf_error *err);

void rf_etcd_options_fini(struct rf_etcd_options *options);

#endif
