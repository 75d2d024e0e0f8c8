/* SPDX-License-Identifier: MIT
 *
 * tls.h - the server side of TLS 1.3.
 */
#ifndef RF_NET_TRANSPORT_TLS_H
#define RF_NET_TRANSPORT_TLS_H

#include "core/base/error.h"

struct rf_tls_config {
    const char *cert;   /* path of the certificate chain, PEM */
    const char *key;    /* path of its private key, PEM */
    const char *groups; /* key exchange groups, separated by colons */
};

struct rf_tls_context; /* private to tls.c */

/* Reads the files. The caller frees *ret_context. Errors: -EINVAL; -errno. */
RF_NODISCARD int rf_tls_context_new(const struct rf_tls_config *config,
                                    struct rf_tls_context **ret_context, struct rf_error *err);

/* NULL is allowed. */
void rf_tls_context_free(struct rf_tls_context *context);

#endif
