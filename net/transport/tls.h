/* SPDX-License-Identifier: MIT
 *
 * tls.h - the server side of TLS 1.3, on buffers instead of a socket.
 *
 * A session is given complete records only, and appends its own to a buffer of the pool. So between
 * calls OpenSSL holds no buffer, and the pool accounts for everything that waits for a peer.
 */
#pragma once

#include <openssl/types.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "net/base/buffer.h"

constexpr int RF_TLS_RECORD_SIZE_MAX = 5 + 16 * 1024 + 256; /* with its header; RFC 8446, 5.2 */

struct rf_tls_config {
    const char *cert; /* path of the certificate chain, PEM */
    const char *key;  /* path of its private key, PEM */
};

/* Unix times in seconds, between which a chain's first certificate and its issuers are valid. */
struct rf_tls_validity {
    int64_t begin_s;
    int64_t end_s;
    int64_t overdue_s; /* from then on, the renewal of one of them is overdue */

    /* From then on, every client refuses the chain (rf_chain_is_required). From `end_s` on, that
     * depends on the roots that the client has. */
    int64_t required_end_s;
};

/* The validity of one certificate. Its renewal is overdue in the last fifth, and for at most 30
 * days. Issuers such as cert-manager renew when a third remains. */
struct rf_tls_validity rf_tls_validity_of(int64_t begin_s, int64_t end_s);

struct rf_tls_context; /* private to tls.c */

/*
 * Reads the files. It accepts a certificate that is not valid at present.
 * Ownership: the caller frees *ret_context, which sessions may outlive.
 * Threads:   any may use the context.
 * Errors:    -EINVAL; -ENOMEM; those of rf_text_file_read. The message names the option.
 */
[[nodiscard]] int rf_tls_context_new(const struct rf_tls_config *config,
                                     struct rf_tls_context **ret_context, struct rf_error *err);

/* Returns a context with the same certificate, which the caller frees. */
struct rf_tls_context *rf_tls_context_share(const struct rf_tls_context *context);

/* NULL is allowed. */
void rf_tls_context_free(struct rf_tls_context *context);

struct rf_tls_validity rf_tls_context_validity(const struct rf_tls_context *context);

/* One connection. Zero it, and set `pool`. It must not move. Threads: one. */
struct rf_tls_session {
    struct rf_buffer_pool *pool;
    struct rf_slice records;  /* complete records to read, borrowed; reading advances it */
    struct rf_buffer *output; /* records to send, or NULL; the caller may take the buffer */
    SSL *ssl;                 /* NULL until rf_tls_begin */
    bool is_out_of_buffers;   /* private */
};

/* The size of the complete records at the start of `input`. An invalid header counts as complete,
 * together with all that follows it, so that the session fails at once. */
size_t rf_tls_records_size(struct rf_slice input);

/* Allocates about 43 KiB, of which 14 KiB remain after the handshake. False: out of memory. */
[[nodiscard]] bool rf_tls_begin(struct rf_tls_session *session,
                                const struct rf_tls_context *context);

/* Frees the session and its output, whether or not it has begun. */
void rf_tls_fini(struct rf_tls_session *session);

/* Whether the next step of the handshake may need a key exchange and a signature, about 0.3 ms. */
bool rf_tls_awaits_hello(const struct rf_tls_session *session);

/*
 * Continues the handshake. Returns 0 if it is complete; `records` may then have application data.
 * Errors: RF_EMORE; -ENOMEM; RF_EMALFORMED, with the reason and any remedy. After the last two,
 *         send `output`, which may have an alert, and call only rf_tls_fini.
 */
[[nodiscard]] int rf_tls_handshake(struct rf_tls_session *session, struct rf_error *err);

/*
 * Decrypts up to `size` bytes, and sets *ret_size also if it fails. Returns 0 if there may be more.
 * Errors: RF_EMORE all records are read; -ESHUTDOWN the client has sent close_notify, and may still
 *         be written to; -ENOMEM and RF_EMALFORMED as for rf_tls_handshake.
 */
[[nodiscard]] int rf_tls_read(struct rf_tls_session *session, uint8_t *out, size_t size,
                              size_t *ret_size);

/* Appends `data`, which may be empty, to `output`; and close_notify if `is_last`. False: out of
 * memory, and the session has failed. */
[[nodiscard]] bool rf_tls_write(struct rf_tls_session *session, struct rf_slice data, bool is_last);
