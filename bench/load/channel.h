/* SPDX-License-Identifier: MIT
 *
 * channel.h - one connection to a server, with or without TLS.
 *
 * OpenSSL never uses the socket. So a channel opens with blocking calls, and can then be driven by
 * bench/io with rf_bench_channel_encrypt and rf_bench_channel_decrypt.
 */
#pragma once

#include <openssl/types.h>
#include <sys/types.h>

#include "bench/load/result.h"
#include "bench/load/workload.h"
#include "core/base/slice.h"
#include "core/encoding/address.h"

constexpr int RF_BENCH_CHANNEL_TIMEOUT_S = 30; /* of a blocking receive */

struct rf_bench_channel {
    int fd;          /* -1: none, or bench/io has taken it */
    SSL *ssl;        /* NULL: plaintext */
    uint8_t *output; /* private: the records being sent */
    size_t output_max;
};

/*
 * Resolves "HOST:PORT" to its first address. Errors: invalid syntax; those of rf_host_port_resolve.
 */
[[nodiscard]] int rf_bench_resolve(const char *server, struct rf_address *ret_address,
                                   struct rf_error *err);

/* Connects to "HOST:PORT" with TCP_NODELAY. Returns the descriptor. Errors: those of connect. */
[[nodiscard]] int rf_bench_connect(const char *server, struct rf_error *err);

/*
 * Connects, and completes the TLS handshake if `credentials` has a CA. For the registry's binary
 * protocol it sends the preface, and AUTH if there is a token.
 * Ownership: on success, release *ret_channel with rf_bench_channel_close.
 * Errors:    those of connect; -EIO; RF_EAUTH the token would travel in plaintext beyond loopback.
 */
[[nodiscard]] int rf_bench_channel_open(const char *server, enum rf_bench_protocol protocol,
                                        const struct rf_credentials *credentials,
                                        struct rf_bench_channel *ret_channel, struct rf_error *err);
void rf_bench_channel_close(struct rf_bench_channel *channel);

/* The negotiated group and cipher suite: "x25519 TLS_AES_128_GCM_SHA256". Empty without TLS. */
void rf_bench_channel_describe(const struct rf_bench_channel *channel,
                               char text[RF_BENCH_TLS_TEXT_SIZE]);

/* These block. The second returns at least one byte. Errors: -EIO. */
[[nodiscard]] int rf_bench_channel_send(struct rf_bench_channel *channel, struct rf_slice data,
                                        struct rf_error *err);
[[nodiscard]] ssize_t rf_bench_channel_receive(struct rf_bench_channel *channel, uint8_t *out,
                                               size_t size, struct rf_error *err);

/* Sends a request of the binary protocol, and blocks until its reply is in `out`. Returns the size
 * of the payload. Errors: -EIO, also for any status but OK. */
[[nodiscard]] ssize_t rf_bench_channel_call(struct rf_bench_channel *channel,
                                            struct rf_slice request, uint8_t *out, size_t size,
                                            struct rf_error *err);

/* The bytes to send for `data`, valid until the next call. Absent: TLS has failed. */
struct rf_slice rf_bench_channel_encrypt(struct rf_bench_channel *channel, struct rf_slice data);

/* With TLS: takes received `records`, which may be empty, and returns the size of the next
 * plaintext in `out`; 0 if there is none. Errors: -EIO. */
[[nodiscard]] ssize_t rf_bench_channel_decrypt(struct rf_bench_channel *channel,
                                               struct rf_slice records, uint8_t *out, size_t size,
                                               struct rf_error *err);
