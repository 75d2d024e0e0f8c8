/* SPDX-License-Identifier: MIT
 *
 * secure_dir.h - the names that `regfast secure`, the registry and its clients agree on.
 */
#pragma once

/* In every certificate that `regfast secure` issues. Clients verify it by default, so that a
 * registry can move to another address. */
#define RF_TLS_SERVER_NAME "registry-group.regfast"

/* The files in a registry's -secure-dir. */
#define RF_SECURE_CERT "cert.pem"
#define RF_SECURE_KEY "key.pem"
#define RF_SECURE_CA "ca.pem"
#define RF_SECURE_TOKENS "tokens"
#define RF_SECURE_KEYRING "keyring.json"
