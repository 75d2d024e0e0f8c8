/* SPDX-License-Identifier: MIT
 *
 * ticket.h - all that precedes the entries of a message: docs/reference/handover-messages.md.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_TICKET_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_TICKET_H

#include "client/c/member/exclusive/rules/labels.h"
#include "client/c/member/exclusive/rules/view.h"
#include "core/base/slice.h"

/* The values are those on the wire. */
enum rf_message_kind {
    RF_MESSAGE_OFFER = 1,
    RF_MESSAGE_TRANSFER,
    RF_MESSAGE_COPY, /* Only regfast 0.3 sends first copies, which this library refuses. */
    RF_MESSAGE_ANSWER,
    RF_MESSAGE_SAMPLE,
};

struct rf_ticket {
    enum rf_message_kind kind;
    char group[RF_NAME_SIZE_MAX + 1];
    struct rf_process sender, receiver;
    uint64_t number;     /* an answer repeats that of its offer */
    uint64_t copy;       /* The first copy that a transfer relies on. This library sends 0. */
    struct rf_keys keys; /* those of an answer have been taken */

    char addr[RF_NAME_SIZE_MAX + 1]; /* of the sender */
    uint64_t nonce;                  /* the sender's for the receiver */
    uint64_t echo;                   /* the receiver's nonce for the sender */
    uint64_t time;
    bool is_leaving;

    const struct rf_labels *labels; /* of a transfer */

    uint64_t transfer;  /* whose outcome an offer asks for, or an answer has; otherwise 0 */
    bool has_ended;     /* that transfer is no longer being sent */
    bool is_for_anyone; /* the offer does not depend on the receiver's ring */
    bool wants_sample;
    bool is_standby; /* the sender is not listed as running, but could take keys */
    const struct rf_set *asked;

    bool is_accepted;
    uint64_t arriving;    /* the number of the receiver's message that is being installed, or 0 */
    uint64_t coverage_ms; /* for so long, the sender has had no asked key that it does not claim */
    const struct rf_set *claimed;
    const struct rf_set *awaited;
};

static inline bool rf_ticket_has_entries(const struct rf_ticket *ticket)
{
    return ticket->kind != RF_MESSAGE_OFFER && ticket->kind != RF_MESSAGE_ANSWER;
}

/* These apply to all values that the ticket refers to. */
struct rf_ticket rf_ticket_copy(struct rf_heap *heap, const struct rf_ticket *ticket);
void rf_ticket_mark(const struct rf_ticket *ticket);

/* These return the size of a part, and write it unless `ret_bytes` is NULL. */
size_t rf_ticket_encode_header(const struct rf_ticket *ticket, uint8_t *ret_bytes);
size_t rf_ticket_encode_body(const struct rf_ticket *ticket, uint8_t *ret_bytes);

/* These consume a part, and return false if it is malformed. The ticket starts zeroed. */
bool rf_ticket_decode_header(struct rf_ticket *ticket, struct rf_slice *input);
bool rf_ticket_decode_body(struct rf_ticket *ticket, struct rf_slice *input, struct rf_heap *heap);

#endif
