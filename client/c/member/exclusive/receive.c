/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/receive.h"

static void drop_from(struct rf_holding *holding, struct rf_counterpart *sender,
                      enum rf_segment_state state)
{
    RF_SEGMENTS_SELECT(segment, &holding->segments,
                       segment->state == state && segment->other == sender);
    rf_holding_drop(holding);
}

static void cancel_arrival(struct rf_holding *holding, struct rf_counterpart *sender)
{
    if (sender->in.arrival != 0) {
        sender->in.arrival = 0;
        drop_from(holding, sender, RF_SEGMENT_ARRIVING);
    }
}

static void discard_copy(struct rf_holding *holding, struct rf_counterpart *sender)
{
    if (sender->in.copy_deadline_ns != 0) {
        sender->in.copy_deadline_ns = 0;
        drop_from(holding, sender, RF_SEGMENT_COPIED);
    }
}

static void end_offer(struct rf_holding *holding, struct rf_counterpart *sender, bool has_crashed)
{
    if (sender->in.offer_deadline_ns == 0) {
        return;
    }
    sender->in.offer_deadline_ns = 0;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->expected_from != sender) {
            continue;
        }
        segment->expected_from = NULL;
        if (has_crashed && segment->reason == RF_RESET_NONE) {
            segment->reason = RF_RESET_CRASH; /* it lapses unless the keys are missing */
        }
    }
}

static bool select_keys(struct rf_holding *holding, const struct rf_ticket *ticket)
{
    return rf_segments_split(&holding->segments, ticket->keys.ranges, ticket->keys.count);
}

static enum rf_reply accept_offer(struct rf_holding *holding, struct rf_counterpart *sender,
                                  const struct rf_ticket *ticket)
{
    if (ticket->number <= sender->in.offer || !select_keys(holding, ticket)) {
        return RF_REPLY_RETRY;
    }
    bool is_any_owned = false;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        is_any_owned |= segment->is_selected && segment->is_owned;
    }
    if (!is_any_owned) {
        return RF_REPLY_RETRY;
    }
    end_offer(holding, sender, false);
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        segment->expected_from = segment->is_selected ? sender : segment->expected_from;
    }
    cancel_arrival(holding, sender);
    sender->in.offer = ticket->number;
    sender->in.is_installed = false;
    sender->in.offer_deadline_ns = holding->now_ns + holding->limit_ns;
    return RF_REPLY_OK;
}

static bool is_in_transfer(const struct rf_segment *segment)
{
    return segment->state == RF_SEGMENT_ARRIVING && segment->other->in.kind == RF_MESSAGE_TRANSFER;
}

/* Whether the transfer can take the keys of a segment now. */
static bool can_take(const struct rf_segment *segment, const struct rf_counterpart *sender,
                     const struct rf_ticket *ticket)
{
    if (ticket->copy != 0) {
        return segment->state == RF_SEGMENT_COPIED && segment->other == sender &&
               sender->in.copy == ticket->copy;
    }
    if (segment->state == RF_SEGMENT_OUTGOING) {
        return segment->other->out.phase != RF_GIVING_STOPPING;
    }
    return segment->state != RF_SEGMENT_DROPPING && !is_in_transfer(segment);
}

/* Cancels the arriving copies that overlap the ticket, and selects its keys. */
static bool cancel_overlapping(struct rf_holding *holding, const struct rf_ticket *ticket)
{
    while (select_keys(holding, ticket)) {
        struct rf_counterpart *copier = NULL;
        RF_SEGMENTS_EACH(segment, &holding->segments) {
            if (segment->is_selected && segment->state == RF_SEGMENT_ARRIVING &&
                !is_in_transfer(segment)) {
                copier = segment->other;
            }
        }
        if (copier == NULL) {
            return true;
        }
        cancel_arrival(holding, copier);
    }
    return false;
}

/* Gives the selected keys to the message, and drops their entries. Even empty keys may have some,
 * from a handler that could not be canceled. */
static void begin_arrival(struct rf_holding *holding, struct rf_counterpart *sender,
                          const struct rf_ticket *ticket)
{
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->is_selected) {
            rf_holding_set(holding, segment, RF_SEGMENT_ARRIVING, sender);
        }
    }
    struct regfast_keys old = rf_holding_selected(holding);
    old.bitmap = ticket->keys.bitmap;
    if (old.count > 0) {
        holding->effects.drop(holding->effects.context, &old);
    }
    sender->in.arrival = ++holding->serial;
    sender->in.kind = ticket->kind;
    sender->in.arrival_deadline_ns = holding->now_ns + holding->limit_ns;
}

static enum rf_reply begin_transfer(struct rf_holding *holding, struct rf_counterpart *sender,
                                    const struct rf_ticket *ticket)
{
    if (ticket->number != sender->in.offer) {
        return RF_REPLY_GONE;
    }
    if (sender->in.is_installed) {
        return RF_REPLY_OK;
    }
    cancel_arrival(holding, sender);
    if (!cancel_overlapping(holding, ticket)) {
        return RF_REPLY_RETRY;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        /* To wait for the request of such a key could cost the state of all others. */
        segment->is_selected &= segment->state != RF_SEGMENT_OVERDUE;
        if (segment->is_selected && !can_take(segment, sender, ticket)) {
            return RF_REPLY_RETRY;
        }
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->is_selected &&
            (segment->state == RF_SEGMENT_HELD || segment->state == RF_SEGMENT_RESETTING)) {
            rf_holding_set(holding, segment, RF_SEGMENT_RESETTING, NULL);
            segment->reason = RF_RESET_CONFLICT;
            segment->is_selected = false;
        }
    }
    begin_arrival(holding, sender, ticket);
    return RF_REPLY_OK;
}

static enum rf_reply begin_copy(struct rf_holding *holding, struct rf_counterpart *sender,
                                const struct rf_ticket *ticket)
{
    if (ticket->number <= sender->in.offer || ticket->number <= sender->in.copy) {
        return RF_REPLY_RETRY;
    }
    cancel_arrival(holding, sender);
    discard_copy(holding, sender);
    if (!cancel_overlapping(holding, ticket)) {
        return RF_REPLY_RETRY;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        segment->is_selected &=
            segment->state == RF_SEGMENT_EMPTY || segment->state == RF_SEGMENT_COPIED;
    }
    sender->in.copy = ticket->number;
    begin_arrival(holding, sender, ticket);
    return RF_REPLY_OK;
}

enum rf_reply rf_receive_begin(struct rf_holding *holding, const struct rf_ticket *ticket,
                               uint64_t now_ns, uint64_t *ret_arrival)
{
    holding->now_ns = now_ns;
    *ret_arrival = 0;
    if (strcmp(ticket->group, holding->group) != 0) {
        return RF_REPLY_INVALID;
    }
    if (holding->has_left ||
        !rf_process_is(&holding->self, ticket->receiver.id, ticket->receiver.instance)) {
        return RF_REPLY_GONE;
    }
    struct rf_counterpart *sender =
        rf_holding_counterpart(holding, ticket->sender.id, ticket->sender.instance);
    if (sender == NULL || !holding->has_placement || ticket->keys.placement != holding->placement) {
        return RF_REPLY_RETRY;
    }
    if (ticket->kind == RF_MESSAGE_OFFER) {
        return accept_offer(holding, sender, ticket);
    }
    const uint64_t serial = holding->serial;
    const enum rf_reply reply = ticket->kind == RF_MESSAGE_COPY
                                    ? begin_copy(holding, sender, ticket)
                                    : begin_transfer(holding, sender, ticket);
    *ret_arrival = sender->in.arrival > serial ? sender->in.arrival : 0;
    return reply;
}

bool rf_receive_wants(const struct rf_holding *holding, uint64_t arrival, uint64_t position)
{
    const struct rf_segment *segment = rf_segments_find(&holding->segments, position);
    return segment->state == RF_SEGMENT_ARRIVING && segment->other->in.arrival == arrival;
}

static void complete_arrival(struct rf_holding *holding, struct rf_counterpart *sender)
{
    const bool is_copy = sender->in.kind == RF_MESSAGE_COPY;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->state == RF_SEGMENT_ARRIVING && segment->other == sender) {
            rf_holding_set(holding, segment, is_copy ? RF_SEGMENT_COPIED : RF_SEGMENT_HELD,
                           is_copy ? sender : NULL);
        }
    }
    sender->in.arrival = 0;
    if (is_copy) {
        sender->in.copy_deadline_ns = holding->now_ns + 3 * holding->limit_ns;
    } else {
        sender->in.is_installed = true;
        end_offer(holding, sender, false);
    }
}

enum rf_reply rf_receive_end(struct rf_holding *holding, uint64_t arrival, bool is_complete,
                             uint64_t now_ns)
{
    holding->now_ns = now_ns;
    if (holding->has_left) {
        return RF_REPLY_GONE;
    }
    RF_COUNTERPARTS_EACH(sender, holding) {
        if (sender->in.arrival == arrival && is_complete) {
            complete_arrival(holding, sender);
            return RF_REPLY_OK;
        }
        if (sender->in.arrival == arrival) {
            cancel_arrival(holding, sender);
        }
    }
    return RF_REPLY_RETRY;
}

void rf_receive_expire(struct rf_holding *holding)
{
    RF_COUNTERPARTS_EACH(sender, holding) {
        const struct rf_member *member = rf_holding_listed(holding->view, &sender->process);
        const bool has_failed = member != NULL && member->state == RF_MEMBER_FAILED;
        if (rf_holding_has_ended(holding, sender) ||
            rf_holding_is_due(holding, sender->in.offer_deadline_ns)) {
            end_offer(holding, sender, has_failed);
        }
        if (sender->in.arrival != 0 &&
            (has_failed || rf_holding_is_due(holding, sender->in.arrival_deadline_ns))) {
            cancel_arrival(holding, sender);
        }
        if (rf_holding_is_due(holding, sender->in.copy_deadline_ns)) {
            discard_copy(holding, sender);
        }
    }
}

void rf_receive_abandon(struct rf_holding *holding)
{
    RF_COUNTERPARTS_EACH(sender, holding) {
        end_offer(holding, sender, false);
        cancel_arrival(holding, sender);
        discard_copy(holding, sender);
    }
}
