/* SPDX-License-Identifier: MIT */
#include "net/service/write/held.h"

#include <stdlib.h>
#include <string.h>

#include "core/value/record.h"

/* Compares all fields except those that the registry decides. */
static bool states_the_same(const struct rf_lease *stored, const struct rf_lease *request)
{
    struct rf_lease lease = *request;
    if (!lease.member.has_weight) {
        lease.member.weight = stored->member.weight;
    }
    lease.member.source = stored->member.source;
    lease.member.reason = stored->member.reason;
    lease.member.since_ms = stored->member.since_ms;
    lease.points = stored->points;
    lease.token = stored->token;
    lease.allows_local = stored->allows_local;
    lease.is_numbered = stored->is_numbered;
    lease.awaits_check = stored->awaits_check;
    return rf_fields_are_equal(rf_lease_fields, 0, &lease, stored);
}

/* Returns a reference to a record of the PUT's lease, or NULL. */
static const struct rf_member *record_of(const struct rf_pending_write *put)
{
    const struct rf_lease *request = &put->request.lease;
    if (put->stored != nullptr && states_the_same(put->stored, request)) {
        return rf_record_retain(&put->stored->member);
    }
    return rf_record_new_of(rf_lease_fields, request, sizeof(*request));
}

/* A shared record counts too, because it can outlast the lease in the table. */
static size_t size_of(const struct rf_held_lease *held)
{
    return sizeof(*held) + rf_record_size(&held->lease->member);
}

struct rf_held_lease *rf_held_lease_new(struct rf_pending_write *put, uint64_t now_ns)
{
    const struct rf_member *record = record_of(put);
    struct rf_held_lease *held = record != nullptr ? malloc(sizeof(*held)) : nullptr;
    if (held == nullptr) {
        rf_record_release(record);
        return nullptr;
    }
    *held = (struct rf_held_lease){.lease = (const struct rf_lease *)record,
                                   .delegation = put->delegation,
                                   .queue = put->queue,
                                   .sequence = put->request.sequence,
                                   .answered_ns = now_ns,
                                   .has_token = put->has_token,
                                   .allows_local = put->request.lease.allows_local,
                                   .holds_unconfirmed = put->request.holds_unconfirmed};
    memcpy(held->token_hash, put->token_hash, sizeof(held->token_hash));
    put->delegation = nullptr;
    /* The limit is not checked, because the PUT takes more and is freed next. */
    atomic_fetch_add(&held->queue->pending_size, size_of(held));
    return held;
}

void rf_held_lease_free(struct rf_held_lease *held)
{
    atomic_fetch_sub(&held->queue->pending_size, size_of(held));
    rf_delegation_release(held->delegation);
    rf_record_release(&held->lease->member);
    free(held);
}

bool rf_held_lease_is_renewal(const struct rf_held_lease *held, const struct rf_token *token,
                              const struct rf_lease_request *request)
{
    return request->is_held && request->holds_unconfirmed == held->holds_unconfirmed &&
           states_the_same(held->lease, &request->lease) && held->has_token == (token != nullptr) &&
           (token == nullptr || memcmp(token->hash, held->token_hash, sizeof(token->hash)) == 0);
}

void rf_held_lease_report_close(const struct rf_held_lease *held)
{
    struct rf_lease_request request = {
        .op = RF_LEASE_CLOSED, .lease = *held->lease, .is_held = true};
    request.sequence = held->sequence;
    request.lease.allows_local = held->allows_local;
    struct rf_pending_write *closed = rf_pending_write_new(held->queue, &request, true);
    if (closed == nullptr) {
        return;
    }
    closed->has_token = held->has_token;
    memcpy(closed->token_hash, held->token_hash, sizeof(closed->token_hash));
    rf_pending_write_submit(closed, nullptr);
}
