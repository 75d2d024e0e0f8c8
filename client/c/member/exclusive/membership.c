/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/membership.h"

#include <math.h>
#include <stdio.h>

#include "client/c/regfast.h"

enum {
    FOUND_MS = 1000, /* in which members that start together learn of each other */
    GUESS_MS = 3000, /* in which running members return to a registry that has lost them */
    STATUS_MS = 1000,
};

/* What the watch shows of the other running members. */
struct others {
    bool is_any_joined;
    bool is_any_in_ring;
    bool has_own_id;
    bool has_healthy_joiner;
    bool has_healthy_lesser_id;
};

static struct others find_others(const struct rf_holding *holding)
{
    struct others others = {0};
    for (size_t i = 0; i < holding->view->members_count; i++) {
        const struct rf_member *member = holding->view->members[i];
        if (!rf_member_state_is_running(member->state) ||
            rf_process_is(&holding->self, member->id, member->instance)) {
            continue;
        }
        const bool is_joining =
            rf_slice_equal_text(rf_meta_handover_status(member->meta), RF_HANDOVER_JOINING);
        const int order = strcmp(member->id, holding->self.id);
        others.is_any_joined |= !is_joining;
        others.is_any_in_ring |= rf_member_is_in_ring(member);
        others.has_own_id |= order == 0;
        others.has_healthy_joiner |= is_joining && !member->is_unhealthy;
        others.has_healthy_lesser_id |= order < 0 && !member->is_unhealthy;
    }
    return others;
}

static bool is_listed_healthy(const struct rf_holding *holding)
{
    const struct rf_member *self = rf_holding_listed(holding->view, &holding->self);
    return self != NULL && rf_member_state_is_running(self->state) && !self->is_unhealthy;
}

static bool has_entries(const struct rf_holding *holding)
{
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->state == RF_SEGMENT_HELD || segment->state == RF_SEGMENT_RESETTING) {
            return true;
        }
    }
    return false;
}

static bool has_transfers(const struct rf_holding *holding)
{
    RF_COUNTERPARTS_EACH(other, holding) {
        if (other->out.phase == RF_GIVING_STOPPING || other->out.phase == RF_GIVING_TRANSFER ||
            other->in.offer_deadline_ns != 0 ||
            (other->in.arrival != 0 && other->in.kind == RF_MESSAGE_TRANSFER)) {
            return true;
        }
    }
    return false;
}

/* ---- weights ---- */

static void take_weight(struct rf_holding *holding)
{
    if (!holding->has_joined) {
        holding->has_joined = true;
        holding->status_ns = 0; /* the status changes together with the weight */
    }
    holding->lease.weight = holding->weight;
    holding->lease.next_weight = RF_NO_NEXT_WEIGHT;
}

static void announce_or_take(struct rf_holding *holding)
{
    const struct others others = find_others(holding);
    const struct rf_member *self = rf_holding_listed(holding->view, &holding->self);
    const bool is_replaced = holding->has_joined && self == NULL;
    if (!holding->announces || !others.is_any_in_ring || others.has_own_id || is_replaced ||
        holding->weight == holding->lease.weight) {
        take_weight(holding);
        return;
    }
    holding->lease.next_weight =
        holding->weight < 0 ? (int32_t)holding->view->default_weight : holding->weight;
    holding->announced_ns = holding->now_ns;
}

static bool lacks_copy(const struct rf_segment *segment)
{
    if (segment->state == RF_SEGMENT_HELD) {
        const struct rf_counterpart *receiver = segment->next_owner;
        return receiver != NULL && receiver->is_exclusive &&
               (segment->copied_to != receiver || receiver->out.copy == 0);
    }
    return segment->is_next_owned && segment->state != RF_SEGMENT_COPIED &&
           segment->owner != NULL && segment->owner->is_exclusive;
}

static bool has_all_copies(const struct rf_holding *holding)
{
    const struct rf_member *self = rf_holding_listed(holding->view, &holding->self);
    if (self != NULL && self->reason == RF_REASON_DRAINED) {
        return true; /* its announcement does not count */
    }
    if (self == NULL || rf_member_next_weight(self) != holding->lease.next_weight ||
        holding->is_outdated) {
        return false;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (lacks_copy(segment)) {
            return false;
        }
    }
    return true;
}

static void await_copies(struct rf_holding *holding)
{
    if (!holding->has_joined && !is_listed_healthy(holding)) {
        holding->announced_ns = holding->now_ns; /* it is not in the next ring yet */
    } else if (has_all_copies(holding) ||
               rf_holding_is_due(holding, holding->announced_ns + holding->limit_ns)) {
        take_weight(holding);
    }
}

static void join(struct rf_holding *holding)
{
    const struct others others = find_others(holding);
    holding->lease.is_due = true;
    holding->has_guessed |= holding->view->is_guess;
    if (others.is_any_joined) {
        announce_or_take(holding);
        return;
    }
    if (!holding->is_current || !is_listed_healthy(holding)) {
        holding->listed_ns = 0;
        return;
    }
    if (holding->listed_ns == 0) {
        holding->listed_ns = holding->now_ns;
    }
    const uint64_t wait_ns = (holding->has_guessed ? GUESS_MS : FOUND_MS) * RF_MS;
    if (!rf_holding_is_due(holding, holding->listed_ns + wait_ns) || others.has_healthy_lesser_id) {
        return;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        rf_holding_set(holding, segment, RF_SEGMENT_RESETTING, NULL);
        segment->reason = RF_RESET_NEW_GROUP;
    }
    take_weight(holding);
}

void rf_membership_set_weight(struct rf_holding *holding, uint32_t weight, bool may_announce)
{
    holding->weight = (int32_t)weight;
    if (!holding->has_joined) {
        holding->lease.next_weight = RF_NO_NEXT_WEIGHT; /* the join starts again */
    } else if (may_announce) {
        announce_or_take(holding);
    } else {
        take_weight(holding);
    }
}

bool rf_membership_has_weight(const struct rf_holding *holding)
{
    return holding->has_joined && holding->lease.next_weight == RF_NO_NEXT_WEIGHT;
}

/* ---- leaving ---- */

/* Whether leaving now would lose keys. Those of a group that has ended do not count. */
static bool has_duties(const struct rf_holding *holding)
{
    if (has_transfers(holding)) {
        return true;
    }
    return has_entries(holding) &&
           (holding->view->ring != NULL || find_others(holding).has_healthy_joiner);
}

void rf_membership_end(struct rf_holding *holding)
{
    if (holding->has_left) {
        return;
    }
    holding->has_lost_keys = has_duties(holding);
    holding->has_left = true;
    RF_SEGMENTS_SELECT(segment, &holding->segments, segment->state == RF_SEGMENT_HELD);
    if (holding->has_lost_keys || has_entries(holding)) {
        holding->effects.report(holding->effects.context, holding->self.id,
                                holding->has_lost_keys
                                    ? "it leaves before its handover has ended"
                                    : "it leaves, and no other member is in the ring");
    }
}

void rf_membership_leave(struct rf_holding *holding, uint64_t drain_ns)
{
    if (!holding->has_joined) {
        rf_membership_end(holding);
        return;
    }
    holding->is_leaving = true;
    holding->drain_ns = drain_ns;
    rf_membership_set_weight(holding, 0, true);
}

static void leave(struct rf_holding *holding)
{
    if (holding->leave_deadline_ns == 0) {
        holding->leave_deadline_ns = holding->now_ns + holding->drain_ns + 2 * holding->limit_ns;
    }
    const struct rf_member *self = rf_holding_listed(holding->view, &holding->self);
    if (self != NULL && rf_member_is_in_ring(self)) {
        holding->outside_ns = 0;
    } else if (holding->outside_ns == 0) {
        holding->outside_ns = holding->now_ns;
    }
    const bool has_drained = holding->outside_ns != 0 &&
                             rf_holding_is_due(holding, holding->outside_ns + holding->drain_ns);
    if ((has_drained && !has_duties(holding)) ||
        rf_holding_is_due(holding, holding->leave_deadline_ns)) {
        rf_membership_end(holding);
    }
}

void rf_membership_step(struct rf_holding *holding)
{
    if (holding->lease.next_weight != RF_NO_NEXT_WEIGHT) {
        await_copies(holding);
    } else if (!holding->has_joined) {
        join(holding);
    }
    if (holding->is_leaving && rf_membership_has_weight(holding)) {
        leave(holding);
    }
}

/* ---- the status ---- */

double rf_membership_pending_share(struct rf_holding *holding)
{
    RF_SEGMENTS_SELECT(segment, &holding->segments,
                       (segment->state == RF_SEGMENT_HELD && !segment->is_owned) ||
                           segment->state == RF_SEGMENT_OUTGOING ||
                           segment->state == RF_SEGMENT_DROPPING);
    const struct regfast_keys keys = rf_holding_selected(holding);
    return regfast_keys_share(&keys);
}

void rf_membership_publish(struct rf_holding *holding)
{
    char status[RF_HANDOVER_STATUS_SIZE] = RF_HANDOVER_JOINING;
    const double share = rf_membership_pending_share(holding);
    if (holding->has_joined && share == 0 && !has_entries(holding) && !has_transfers(holding)) {
        strcpy(status, RF_HANDOVER_EMPTY);
    } else if (holding->has_joined) {
        /* Not %f, which follows the locale. */
        const unsigned parts = (unsigned)ceil(share * 10000);
        (void)snprintf(status, sizeof(status), parts % 10000 == 0 ? "%u" : "%u.%04u", parts / 10000,
                       parts % 10000);
    }
    if (strcmp(status, holding->lease.status) != 0 &&
        (holding->status_ns == 0 ||
         rf_holding_is_due(holding, holding->status_ns + STATUS_MS * RF_MS))) {
        strcpy(holding->lease.status, status);
        holding->status_ns = holding->now_ns;
    }
}
