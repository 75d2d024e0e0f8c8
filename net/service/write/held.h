/* SPDX-License-Identifier: MIT
 *
 * held.h - what a connection keeps of the last PUT of each lease that it holds: enough to recognize
 * a renewal, and to report the connection's close.
 *
 * Threads: the connection's worker.
 */
#pragma once

#include "net/service/write/write_queue.h"

struct rf_held_lease {
    struct rf_held_lease *next; /* in rf_client_state.held_leases */

    /* The lease of the last PUT, as a member record (core/value/record.h). The record is usually
     * shared with the lease table, so only the fields that a client states are valid. */
    const struct rf_lease *lease;

    /* Lets the worker answer unchanged renewals itself (core/value/renewals.h). NULL: they go
     * through the queue. */
    struct rf_delegation *delegation;

    struct rf_write_queue *queue;
    uint64_t sequence;    /* rf_lease_request.sequence of the PUT, or of its last renewal */
    uint64_t answered_ns; /* when the PUT or its last renewal was answered */

    /* Copied from the PUT (struct rf_pending_write). */
    uint8_t token_hash[RF_TOKEN_HASH_SIZE];
    bool has_token;
    bool allows_local;      /* Registries may probe the member even at a local address. */
    bool holds_unconfirmed; /* The lease is held even if no majority has confirmed the PUT. */
};

/* Takes the delegation of an executed PUT. The result counts toward the memory limit of the PUT's
 * queue. Returns NULL if out of memory. */
struct rf_held_lease *rf_held_lease_new(struct rf_pending_write *put, uint64_t now_ns);
void rf_held_lease_free(struct rf_held_lease *held);

/* Whether `request` and its token, which may be NULL, differ from the held PUT only in the
 * sequence number. */
bool rf_held_lease_is_renewal(const struct rf_held_lease *held, const struct rf_token *token,
                              const struct rf_lease_request *request);

/* Submits RF_LEASE_CLOSED. If memory is short, the lease lasts for its TTL instead. */
void rf_held_lease_report_close(const struct rf_held_lease *held);
