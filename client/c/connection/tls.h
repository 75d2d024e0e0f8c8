/* SPDX-License-Identifier: MIT
 *
 * tls.h - the client side of TLS 1.3, on a non-blocking socket. It never raises SIGPIPE.
 */
#pragma once

#include <openssl/types.h>
#include <stdint.h>
#include <sys/types.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/* Part of the message about a trusted certificate with other names. */
#define RF_TLS_WRONG_NAME "certificate is not for the name"

struct rf_tls_client;

/*
 * Creates a context that trusts only the certificates in `pem`, or the system's CAs if it is
 * absent.
 * Ownership: the caller frees *ret_context with rf_tls_client_context_free, even while
 * connections use it.
 * Errors:    -EINVAL `pem` is not a list of certificates; -ENOMEM.
 */
[[nodiscard]] int rf_tls_client_context_new(struct rf_slice pem, SSL_CTX **ret_context,
                                            struct rf_error *err);

/* A context counts its references. Both functions accept NULL. */
SSL_CTX *rf_tls_client_context_retain(SSL_CTX *context);
void rf_tls_client_context_free(SSL_CTX *context);

/*
 * Prepares a handshake on the connected socket `fd`, which the caller keeps. The certificate must
 * have `name`, a host name or an IP address, or else `other_name`. That one may be NULL, and is
 * borrowed until the handshake ends.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_tls_client_new(SSL_CTX *context, const char *name, const char *other_name,
                                    int fd, struct rf_tls_client **ret_tls, struct rf_error *err);

/* Whether the certificate of the verified peer has this host name or IP address. */
bool rf_tls_client_has_name(const struct rf_tls_client *tls, const char *name);

/* Tells the peer that the connection ends, if the socket has room for that. */
void rf_tls_client_shutdown(struct rf_tls_client *tls);

/* Does not use the socket, so a forked child may call it. NULL is allowed. */
void rf_tls_client_free(struct rf_tls_client *tls);

/*
 * Returns 1 once the peer is verified. Otherwise it returns 0, and sets *ret_wants_to_send.
 * Errors: RF_ETLS, with the remedy; -ECONNRESET the peer has closed the connection.
 */
[[nodiscard]] int rf_tls_client_handshake(struct rf_tls_client *tls, bool *ret_wants_to_send,
                                          struct rf_error *err);

/*
 * Each transfers at most one record, and returns its size, or 0 if it would block. A send that
 * would block must be repeated with the same leading bytes, which may have moved.
 * Errors: -ECONNRESET, also for an orderly end; -EPROTO; other -errno.
 */
[[nodiscard]] ssize_t rf_tls_client_receive(struct rf_tls_client *tls, uint8_t *data, size_t size);
[[nodiscard]] ssize_t rf_tls_client_send(struct rf_tls_client *tls, const uint8_t *data,
                                         size_t size);

/* Whether input is buffered here, for which the socket will not become readable. */
bool rf_tls_client_has_input(const struct rf_tls_client *tls);
