/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/give.h"

#include <stdlib.h>

#include "core/base/backoff.h"

enum { RECEIVERS_MAX = 16, RETRY_MS_MIN = 2, RETRY_MS_MAX = 250 };

static void cancel_message(struct rf_holding *holding, struct rf_counterpart *other)
{
    if (other->out.attempt != 0) {
        holding->effects.cancel(holding->effects.context, other->out.attempt);
        other->out.attempt = 0;
    }
}

static void back_off(struct rf_holding *holding, struct rf_counterpart *other)
{
    other->out.retry_ns =
        holding->now_ns + rf_backoff_ns(other->out.failures_count++, RETRY_MS_MIN * RF_MS,
                                        RETRY_MS_MAX * RF_MS, NULL);
    holding->wake_ns = rf_earlier(holding->wake_ns, other->out.retry_ns);
}

static bool is_backing_off(struct rf_holding *holding, const struct rf_counterpart *other)
{
    return other->out.retry_ns != 0 && !rf_holding_is_due(holding, other->out.retry_ns);
}

static bool send_message(struct rf_holding *holding, struct rf_counterpart *other,
                         enum rf_message_kind kind, struct regfast_keys keys)
{
    struct rf_ticket ticket = {.kind = kind,
                               .sender = holding->self,
                               .receiver = other->process,
                               .number = other->out.number,
                               .copy = other->out.uses_copy ? other->out.copy : 0,
                               .keys = keys};
    strcpy(ticket.group, holding->group);
    other->out.uses_copy = false;
    const uint64_t attempt = ++holding->serial;
    if (!holding->effects.send(holding->effects.context, attempt, &ticket, other->addr,
                               other->out.deadline_ns)) {
        return false;
    }
    other->out.attempt = attempt;
    return true;
}

static void forget_copy(struct rf_holding *holding, struct rf_counterpart *other)
{
    other->out.copy = other->out.copy_deadline_ns = 0;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        segment->copied_to = segment->copied_to == other ? NULL : segment->copied_to;
    }
}

/* Ends an offer or a copy that has had no `ok`. */
static void withdraw(struct rf_holding *holding, struct rf_counterpart *other)
{
    cancel_message(holding, other);
    if (other->out.phase == RF_GIVING_COPY) {
        forget_copy(holding, other);
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->state == RF_SEGMENT_HELD && segment->other == other) {
            segment->other = NULL;
        }
    }
    other->out.phase = RF_GIVING_NOTHING;
}

static void select_outgoing(struct rf_holding *holding, const struct rf_counterpart *other)
{
    RF_SEGMENTS_SELECT(segment, &holding->segments,
                       segment->state == RF_SEGMENT_OUTGOING && segment->other == other);
}

/* The keys never come back from here: after a failure, the receiver may be serving them. */
static void end_transfer(struct rf_holding *holding, struct rf_counterpart *other,
                         const char *failure)
{
    cancel_message(holding, other);
    select_outgoing(holding, other);
    if (other->out.phase == RF_GIVING_TRANSFER) {
        rf_holding_drop(holding);
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->state == RF_SEGMENT_OUTGOING && segment->other == other) {
            rf_holding_set(holding, segment, RF_SEGMENT_DROPPING, NULL);
        }
    }
    free(other->out.ranges);
    other->out.ranges = NULL;
    other->out.phase = RF_GIVING_NOTHING;
    other->out.uses_copy = false;
    holding->effects.report(holding->effects.context, other->process.id, failure);
}

static void give_up(struct rf_holding *holding, struct rf_counterpart *other, const char *reason)
{
    if (other->out.phase == RF_GIVING_OFFER || other->out.phase == RF_GIVING_COPY) {
        withdraw(holding, other);
        back_off(holding, other);
    } else if (other->out.phase != RF_GIVING_NOTHING) {
        end_transfer(holding, other, reason);
    }
}

static void expire(struct rf_holding *holding, struct rf_counterpart *other)
{
    if (rf_holding_is_due(holding, other->out.copy_deadline_ns)) {
        other->out.uses_copy = false;
        forget_copy(holding, other);
    }
    if (other->out.phase == RF_GIVING_NOTHING) {
        return;
    }
    if (rf_holding_has_ended(holding, other)) {
        give_up(holding, other, "the receiver has left or failed");
    } else if (rf_holding_is_due(holding, other->out.deadline_ns)) {
        give_up(holding, other,
                other->out.phase == RF_GIVING_STOPPING
                    ? "a request did not finish within the time limit"
                    : "the time limit has passed");
    }
}

/* Sends the selected keys. */
static void begin_message(struct rf_holding *holding, struct rf_counterpart *other,
                          enum rf_message_kind kind)
{
    const bool is_offer = kind == RF_MESSAGE_OFFER;
    other->out.phase = is_offer ? RF_GIVING_OFFER : RF_GIVING_COPY;
    other->out.number = ++holding->serial;
    other->out.deadline_ns = holding->now_ns + holding->limit_ns / (is_offer ? 5 : 1);
    if (!send_message(holding, other, kind, rf_holding_selected(holding))) {
        give_up(holding, other, NULL);
    }
}

static void offer(struct rf_holding *holding, struct rf_counterpart *other)
{
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        segment->is_selected =
            segment->state == RF_SEGMENT_HELD && segment->other == NULL && segment->owner == other;
        segment->other = segment->is_selected ? other : segment->other;
    }
    begin_message(holding, other, RF_MESSAGE_OFFER);
}

static void copy(struct rf_holding *holding, struct rf_counterpart *other)
{
    forget_copy(holding, other);
    bool are_changes_needed = false;
    RF_COUNTERPARTS_EACH(each, holding) {
        are_changes_needed |= each->out.copy != 0 || each->out.phase == RF_GIVING_COPY;
    }
    if (!are_changes_needed) {
        holding->effects.forget_changes(holding->effects.context);
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        segment->is_selected = segment->state == RF_SEGMENT_HELD && segment->next_owner == other;
        segment->copied_to = segment->is_selected ? other : segment->copied_to;
    }
    begin_message(holding, other, RF_MESSAGE_COPY);
}

/* Notes who should get a message, and stops the keys whose owner takes none. */
static void find_receivers(struct rf_holding *holding)
{
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        struct rf_counterpart *owner = segment->owner;
        struct rf_counterpart *next_owner = segment->next_owner;
        if (segment->state != RF_SEGMENT_HELD || segment->other != NULL) {
            continue;
        }
        if (owner != NULL && !owner->is_exclusive) {
            rf_holding_set(holding, segment, RF_SEGMENT_DROPPING, NULL);
        } else if (owner != NULL) {
            owner->out.has_keys_to_offer = true;
        } else if (next_owner != NULL && next_owner->is_exclusive &&
                   segment->copied_to != next_owner) {
            next_owner->out.has_keys_to_copy = true;
        }
    }
}

void rf_give_begin(struct rf_holding *holding)
{
    size_t busy_count = 0;
    RF_COUNTERPARTS_EACH(other, holding) {
        expire(holding, other);
        other->out.has_keys_to_offer = other->out.has_keys_to_copy = false;
        busy_count += other->out.phase != RF_GIVING_NOTHING;
    }
    if (holding->is_outdated) {
        return;
    }
    find_receivers(holding);
    RF_COUNTERPARTS_EACH(other, holding) {
        if (other->out.has_keys_to_offer && other->out.phase == RF_GIVING_COPY) {
            /* The ring may have changed because the copy is complete, and its reply be on the way.
             */
            other->out.deadline_ns =
                rf_earlier(other->out.deadline_ns, holding->now_ns + holding->limit_ns / 100);
            holding->wake_ns = rf_earlier(holding->wake_ns, other->out.deadline_ns);
        }
        if (other->out.phase != RF_GIVING_NOTHING || busy_count == RECEIVERS_MAX ||
            is_backing_off(holding, other)) {
            continue;
        }
        if (other->out.has_keys_to_offer) {
            offer(holding, other);
        } else if (other->out.has_keys_to_copy) {
            copy(holding, other);
        }
        busy_count += other->out.phase != RF_GIVING_NOTHING;
    }
}

/* Gives up the keys whose requests do not finish, so that they do not cost the whole transfer. */
static void leave_out_busy_keys(struct rf_holding *holding, struct rf_counterpart *other)
{
    for (;;) {
        select_outgoing(holding, other);
        const struct regfast_keys keys = rf_holding_selected(holding);
        uint64_t position;
        if (!holding->effects.find_request(holding->effects.context, &keys, &position) ||
            !rf_keys_have(&keys, position) ||
            !rf_segments_split(&holding->segments, &(struct rf_range){position, position}, 1)) {
            return;
        }
        RF_SEGMENTS_EACH(segment, &holding->segments) {
            if (segment->is_selected) {
                rf_holding_set(holding, segment, RF_SEGMENT_OVERDUE, NULL);
            }
        }
        holding->effects.report(holding->effects.context, other->process.id,
                                "a key is left out, because its request did not finish");
    }
}

/* Fixes the ranges of the ticket once their requests have finished. */
static bool finish_stopping(struct rf_holding *holding, struct rf_counterpart *other)
{
    if (rf_holding_is_due(holding, other->out.stopped_ns + holding->limit_ns / 2)) {
        leave_out_busy_keys(holding, other);
    }
    select_outgoing(holding, other);
    if (rf_holding_is_busy(holding)) {
        return false;
    }
    const struct regfast_keys keys = rf_holding_selected(holding);
    other->out.ranges = calloc(keys.count + 1, sizeof(keys.ranges[0]));
    if (other->out.ranges == NULL) {
        return false;
    }
    memcpy(other->out.ranges, keys.ranges, keys.count * sizeof(keys.ranges[0]));
    other->out.ranges_count = keys.count;
    other->out.phase = RF_GIVING_TRANSFER;
    return true;
}

void rf_give_transfer(struct rf_holding *holding)
{
    RF_COUNTERPARTS_EACH(other, holding) {
        if (other->out.phase == RF_GIVING_STOPPING && !finish_stopping(holding, other)) {
            continue;
        }
        if (other->out.phase != RF_GIVING_TRANSFER || other->out.attempt != 0 ||
            is_backing_off(holding, other)) {
            continue;
        }
        const struct regfast_keys keys = {holding->placement, other->out.ranges,
                                          other->out.ranges_count, NULL};
        if (!send_message(holding, other, RF_MESSAGE_TRANSFER, keys)) {
            back_off(holding, other);
        }
    }
}

void rf_give_abandon(struct rf_holding *holding)
{
    RF_COUNTERPARTS_EACH(other, holding) {
        give_up(holding, other, "the placement has changed");
        forget_copy(holding, other);
    }
}

static void stop_offered(struct rf_holding *holding, struct rf_counterpart *other)
{
    other->out.phase = RF_GIVING_STOPPING;
    other->out.stopped_ns = holding->now_ns;
    other->out.deadline_ns = holding->now_ns + holding->limit_ns;
    other->out.uses_copy = other->out.copy != 0;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->state == RF_SEGMENT_HELD && segment->other == other) {
            other->out.uses_copy &= segment->copied_to == other;
            rf_holding_set(holding, segment, RF_SEGMENT_OUTGOING, other);
        }
    }
}

static void succeed(struct rf_holding *holding, struct rf_counterpart *other)
{
    other->out.failures_count = 0;
    if (other->out.phase == RF_GIVING_OFFER) {
        stop_offered(holding, other);
    } else if (other->out.phase == RF_GIVING_TRANSFER) {
        end_transfer(holding, other, NULL);
    } else {
        other->out.phase = RF_GIVING_NOTHING;
        other->out.copy = other->out.number;
        other->out.copy_deadline_ns = holding->now_ns + 3 * holding->limit_ns;
    }
}

void rf_give_replied(struct rf_holding *holding, uint64_t attempt, enum rf_reply reply,
                     uint64_t now_ns)
{
    holding->now_ns = now_ns;
    RF_COUNTERPARTS_EACH(other, holding) {
        if (other->out.attempt != attempt || holding->has_left) {
            continue;
        }
        other->out.attempt = 0;
        if (reply == RF_REPLY_OK) {
            succeed(holding, other);
        } else if (other->out.phase == RF_GIVING_TRANSFER && reply != RF_REPLY_GONE) {
            back_off(holding, other);
        } else {
            give_up(holding, other, "the receiver no longer expects it");
        }
    }
}
