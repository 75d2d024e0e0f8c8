/* SPDX-License-Identifier: MIT
 *
 * held.h - what a connection keeps of the last PUT of each lease that it holds: enough to recognize
 * a renewal, and to report the connection's close.
 *
 * Threads: the connection's worker.
 */
#ifndef RF_NET_SERVICE_WRITE_HELD_H
#define RF_NET_SERVICE_WRITE_HELD_H

#include "net/service/write/write_queue.h"

struct rf_held_lease {
    struct rf_held_lease *next; /* in rf_client_state.held_leases */
    /* A member record (core/value/record.h), usually the lease table's. Only what a client states
     * is valid. */
    const struct rf_lease *lease;
    struct rf_delegation *delegation; /* may be NULL */
    struct rf_write_queue *queue;
    uint64_t sequence;
    uint64_t answered_ns; /* of the PUT, or of its last renewal */
    uint8_t token_hash[RF_TOKEN_HASH_SIZE];
    bool has_token;
    bool allows_local;
    bool holds_unconfirmed;
};

/* Takes the delegation of an executed PUT. The result counts toward the memory limit of the PUT's
 * queue. Returns NULL if out of memory. */
struct rf_held_lease *rf_held_lease_new(struct rf_pending_write *put, uint64_t now_ns);
void rf_held_lease_free(struct rf_held_lease *held);

/* Whether `request` and its token, which may be NULL, differ only in the sequence number. */
bool rf_held_lease_is_renewal(const struct rf_held_lease *held, const struct rf_token *token,
                              const struct rf_lease_request *request);

/* Submits RF_LEASE_CLOSED. If memory is short, the lease lasts for its TTL instead. */
void rf_held_lease_report_close(const struct rf_held_lease *held);

#endif
