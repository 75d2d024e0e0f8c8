/* SPDX-License-Identifier: MIT
 *
 * tls_groups.h - the key exchange groups of the registry and its clients. The function is inline
 * because core does not link libssl.
 */
#pragma once

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "core/base/countof.h"

/* A system's openssl.cnf may prefer P-384, which is ten times slower. grpcio 1.51 needs P-256. */
#define RF_TLS_GROUPS "X25519:P-256"

/* Sets the groups that the loaded OpenSSL has. False: it has none, and its error queue says why. */
static inline bool rf_tls_set_groups(SSL_CTX *context)
{
    /* "?" makes a group optional, and "*" sends a key share for it. The latter needs OpenSSL 3.5. A
     * FIPS provider may have only P-256. */
    static const char *const lists[] = {"?*X25519MLKEM768:?*X25519:P-256", RF_TLS_GROUPS, "P-256"};
    const size_t first = OpenSSL_version_num() >= 0x30500000 ? 0 : 1;
    for (size_t i = first; i < RF_COUNTOF(lists); i++) {
        ERR_clear_error();
        if (SSL_CTX_set1_groups_list(context, lists[i]) == 1) {
            return true;
        }
    }
    return false;
}
