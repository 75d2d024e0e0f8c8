/* SPDX-License-Identifier: MIT
 *
 * certificate.h - issues the X.509 certificates of a cluster, with ECDSA P-256 keys.
 *
 * Chromium refuses Ed25519 in certificates, and RSA-2048 triples the cost of a handshake.
 */
#pragma once

#include <openssl/x509v3.h>

#include "core/base/error.h"

constexpr int RF_CA_DAYS = 3650;

/* Either field may be NULL. */
struct rf_credential {
    EVP_PKEY *key;
    X509 *certificate;
};

void rf_credential_fini(struct rf_credential *credential);

/*
 * Parses comma-separated IP addresses and host names, and adds loopback and RF_TLS_SERVER_NAME.
 * `hosts` may be NULL.
 * Ownership: the caller frees *ret_names with GENERAL_NAMES_free, also after an error.
 * Errors:    -EINVAL; -ENOMEM.
 */
[[nodiscard]] int rf_certificate_names(const char *hosts, GENERAL_NAMES **ret_names,
                                       struct rf_error *err);

bool rf_certificate_names_have(const GENERAL_NAMES *names, GENERAL_NAME *name);

/* Creates a key and a self-signed CA certificate in an empty `ca`. Errors: -EIO. */
[[nodiscard]] int rf_certificate_create_ca(struct rf_credential *ca, struct rf_error *err);

/*
 * Replaces the certificate of `server`, and creates its key if it has none. The certificate is
 * valid for `days`, but not for longer than the CA's.
 * Errors: -EINVAL the CA has expired, or its key and certificate do not match; -EIO.
 */
[[nodiscard]] int rf_certificate_issue(const struct rf_credential *ca, GENERAL_NAMES *names,
                                       unsigned days, struct rf_credential *server,
                                       struct rf_error *err);
