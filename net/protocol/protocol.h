/* SPDX-License-Identifier: MIT
 *
 * protocol.h - the interface between a connection and its protocol.
 *
 * A protocol is a state machine without sockets, threads or clocks. The connection passes it input
 * and an output buffer. It never calls the connection.
 *
 * Input that a protocol does not consume is passed again, together with newer data. So requests are
 * normally parsed in the receive buffer, and replies written directly to the send buffer. A
 * protocol that replies later keeps the request in its state, and returns a deadline.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/security/tokens.h"
#include "net/service/context.h"

/* The per-connection state of a protocol. Zeroed: nothing has been received. */
struct rf_peer {
    struct rf_client_state client_state; /* with a due watch, the connection calls `notify` */
    const struct rf_token *token;        /* of a protocol that authenticates whole connections */
    void *state;                         /* private to the protocol; `end` frees it */
};

/* How long a stopping server still serves requests after announcing the stop. A busy client may
 * write its calls seconds before it reads. The registry allows 5 s for the stop, and closing takes
 * up to 1 s. */
constexpr int RF_DRAIN_MS = 3000;

constexpr int RF_CLOSE_NOTICE_SIZE_MAX = 64;

enum rf_protocol_status {
    RF_PROTOCOL_NEED_INPUT,  /* needs `need` bytes of unconsumed input; 0: an unknown amount */
    RF_PROTOCOL_NEED_OUTPUT, /* needs `need` bytes of free output for the next reply */
    RF_PROTOCOL_CLOSE,       /* send the output, then close; further input is ignored */
};

struct rf_protocol_result {
    size_t consumed;      /* bytes of input */
    size_t written;       /* bytes of output */
    size_t answered;      /* requests, excluding a malformed one that ends the connection */
    size_t need;          /* see the status */
    uint64_t deadline_ns; /* when to call `feed` again; 0: never. Replaces any earlier one. */
    size_t work;          /* see work.h */
    /* With NEED_OUTPUT: serve the other connections first. With a deadline, the input is held until
     * then, or until the connection is woken. */
    bool is_turn_over;
};

/*
 * A protocol that closes after its first reply needs only `feed`.
 * Ownership: all arguments are borrowed for the call.
 * Cost:      never blocks; bounded by the sizes of both buffers.
 */
struct rf_protocol {
    /* Answers the requests in `in`, in order, however the input is split across calls. It is also
     * called without new input: when output space is available, at the deadline, and when the
     * server stops. */
    enum rf_protocol_status (*feed)(struct rf_peer *peer, const struct rf_service_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result);

    /* Called when a watched group has changed and no send is pending. Writes one page from the
     * current catalog, or nothing if the client is up to date. It may instead return a deadline of
     * now, and leave the writing to `feed`. */
    enum rf_protocol_status (*notify)(struct rf_peer *peer,
                                      const struct rf_service_context *context, uint8_t *out,
                                      size_t out_size, struct rf_protocol_result *ret_result);

    /* Called after EOF, or when the server stops. Returns whether the connection may close; if not,
     * it is called again after each page. NULL: the protocol drains by itself. When `feed` sees
     * `is_stopping`, it announces the stop, keeps serving, and finally closes. */
    bool (*finish)(struct rf_peer *peer, bool is_stopping);

    /* Called after a reload of TLS or tokens, while the previous tokens still exist. Returns
     * whether `feed` must run. May be NULL. */
    bool (*reauthorize)(struct rf_peer *peer, const struct rf_service_context *context);

    /* Writes what tells the client that the server closes the connection, and returns its size, at
     * most RF_CLOSE_NOTICE_SIZE_MAX. May be NULL. */
    size_t (*write_close_notice)(struct rf_peer *peer, uint8_t *out);

    /* Frees the state and ends its watches. Called once, last. May be NULL. */
    void (*end)(struct rf_peer *peer);

    bool wants_bulk;          /* a deep pipeline is received in one round */
    bool has_no_idle_timeout; /* its clients fail a call after an unannounced close */
};
