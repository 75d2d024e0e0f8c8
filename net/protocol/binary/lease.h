/* SPDX-License-Identifier: MIT
 *
 * lease.h - REGISTER and DEREGISTER in the binary protocol. Their replies come when the write is
 * done, between those of later requests.
 *
 * The handler, rf_binary_answer_lease in operations.c, calls rf_binary_lease_start. When the write
 * is done, the worker runs the protocol again, and rf_binary_leases_step writes the reply.
 */
#pragma once

#include "core/wire/member.h"
#include "net/protocol/protocol.h"

/* The requests of a connection that outlast a turn. It is in rf_peer.state from the first on. */
struct rf_binary_state {
    struct rf_batch *batch; /* of the MATCH_MANY that is next in the input, or NULL */
    struct rf_list calls;   /* the pending writes */
    size_t calls_count;
    struct rf_writes *writes;
    struct rf_request_counters *requests;
    uint64_t wake_ns; /* when to poll `calls` even without `is_woken`; UINT64_MAX: never */
    bool is_woken;    /* A write in `calls` is done, and its reply is due. */
};

/* Finds or creates the state. NULL: out of memory. */
struct rf_binary_state *rf_binary_state_of(struct rf_peer *peer,
                                           const struct rf_service_context *context);

constexpr int RF_BINARY_LEASES_MAX = 256; /* pending writes of a connection */

/* Starts a write. If it ends at once, it writes the reply to `out` and returns its size; otherwise
 * 0. */
size_t rf_binary_lease_start(struct rf_peer *peer, const struct rf_service_context *context,
                             const struct rf_lease_request *request, uint32_t request_id,
                             uint8_t out[RF_WIRE_LEASE_REPLY_SIZE_MAX]);

/* Appends the replies that are due at out[*written], and adds to *written. False: it
 * needs RF_WIRE_LEASE_REPLY_SIZE_MAX bytes of free output to continue. */
bool rf_binary_leases_step(struct rf_peer *peer, const struct rf_service_context *context,
                           uint8_t *out, size_t out_size, size_t *written);

/* Whether the connection's token still allows all its held leases and pending writes. */
bool rf_binary_leases_are_authorized(const struct rf_peer *peer,
                                     const struct rf_service_context *context);

/* When rf_binary_leases_step is due; 0: never. */
uint64_t rf_binary_leases_deadline_ns(const struct rf_peer *peer, uint64_t now_ns);

/* Implements rf_protocol.end. */
void rf_binary_leases_end(struct rf_peer *peer);
