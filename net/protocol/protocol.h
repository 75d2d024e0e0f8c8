/* SPDX-License-Identifier: MIT
 *
 * protocol.h - what a connection asks of the protocol that it speaks.
 *
 * A protocol is a machine without sockets, threads or clocks. The connection gives it bytes and
 * room, and it writes answers. It never calls the connection.
 *
 *     feed     bytes have come: the answers to the requests among them. It is also called without
 * new bytes: when there is room again, at the protocol's deadline, and when the server stops tell
 * a group that the client watches has changed finish   no more requests will be answered: is there
 * still something to tell? end      the connection is over
 *
 * What a protocol could not use the connection gives again, with what came after it. So requests
 * can be answered from the buffer in which they were received, straight into the one from which
 * they are sent. A protocol that answers later keeps the request in its state, and names a
 * deadline.
 */
#ifndef RF_NET_PROTOCOL_PROTOCOL_H
#define RF_NET_PROTOCOL_PROTOCOL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "net/service/context.h"

/* The client of one connection, as its protocol knows it. Zeroed: nothing has come yet. */
struct rf_peer {
    struct rf_watcher watcher; /* while it is due, the connection calls `tell` */
    union {                    /* the protocol's own */
        uint8_t phase;
        void *state; /* `end` frees it */
    };
};

/* How long a client may go on asking after the goodbye. A busy client writes its calls seconds
 * before it reads. A registry waits 5 s for its server to stop, and closing may take one. */
enum { RF_GOODBYE_MS = 3000 };

enum rf_protocol_status {
    RF_PROTOCOL_MORE, /* all is written that can be now; `need` bytes of input, those not consumed
                         included, must be there before there is more to do. 0: it cannot say how
                         many */
    RF_PROTOCOL_ROOM, /* the next answer does not fit; it will if `need` bytes of output are free */
    RF_PROTOCOL_CLOSE, /* send what is written, then close; further input is of no use */
};

struct rf_protocol_result {
    size_t consumed;      /* of the input */
    size_t written;       /* of the output, whole answers */
    size_t answered;      /* requests; a malformed one, which ends the connection, does not count */
    size_t need;          /* see the status */
    uint64_t deadline_ns; /* call `feed` then; replaces the deadline before. 0: none */
    bool is_turn_over;    /* with ROOM: it has worked enough; serve the other clients first */
};

/*
 * A protocol that closes with its first answer needs `feed` alone; the others are NULL.
 * Ownership: everything is borrowed for the call.
 * Cost:      no lock and no system call. Bounded by the sizes of both buffers.
 */
struct rf_protocol {
    /* Answers the requests in `in`, in order. How input is cut into calls does not change the
     * answers. */
    enum rf_protocol_status (*feed)(struct rf_peer *peer, const struct rf_service_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result);

    /* Writes one page for a client that is due; nothing if it knows all already. Call it while
     * nothing is being sent: the page is made of what is so now, and none waits in a queue. A
     * protocol may also leave the writing to `feed`, by a deadline of now. */
    enum rf_protocol_status (*tell)(struct rf_peer *peer, const struct rf_service_context *context,
                                    uint8_t *out, size_t out_size,
                                    struct rf_protocol_result *ret_result);

    /* The client has closed its half, or the server stops. Returns whether the connection may
     * close. If not, the client is told the rest first, and this is called again after each page.
     * NULL: the protocol stops in two steps. When `feed` sees `is_stopping`, it says goodbye and
     * goes on answering. It closes by itself. */
    bool (*finish)(struct rf_peer *peer, bool is_stopping);

    /* Frees the state, and ends its watches. It is the last call, and comes once. May be NULL. */
    void (*end)(struct rf_peer *peer);

    bool wants_bulk;          /* it takes no turns: a deep pipeline is answered in one round */
    bool has_no_idle_timeout; /* its clients fail a call after a close that was not announced */
};

#endif
