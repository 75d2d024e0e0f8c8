/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/membership.h"

#include <math.h>
#include <stdio.h>

#include "client/c/regfast.h"

enum {
    FOUND_MS = 1000, /* in which members that start together learn of each other */
    GUESS_MS = 3000, /* in which running members return to a registry that has lost them */
};

/* What the watch shows of the other running members. */
struct others {
    bool is_any_joined;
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
    if (holding->is_outdated) {
        return false;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (lacks_copy(segment)) {
            return false;
        }
    }
    return true;
}

void rf_membership_found(struct rf_holding *holding)
{
    if (holding->is_founded) {
        return;
    }
    const struct others others = find_others(holding);
    holding->has_guessed |= holding->view->is_guess;
    if (others.is_any_joined) {
        holding->is_founded = true;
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
    holding->is_founded = true;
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

static void format_status(struct rf_holding *holding, char status[RF_HANDOVER_STATUS_SIZE])
{
    const double share = rf_membership_pending_share(holding);
    if (share == 0 && !has_entries(holding) && !has_transfers(holding)) {
        strcpy(status, RF_HANDOVER_EMPTY);
        return;
    }
    /* Not %f, which follows the locale. */
    const unsigned parts = (unsigned)ceil(share * 10000);
    (void)snprintf(status, RF_HANDOVER_STATUS_SIZE, parts % 10000 == 0 ? "%u" : "%u.%04u",
                   parts / 10000, parts % 10000);
}

void rf_membership_report(struct rf_holding *holding, struct rf_lifecycle *life)
{
    life->transfers =
        (struct rf_lifecycle_transfers){.missing_count = has_all_copies(holding) ? 0 : 1,
                                        .is_founded = holding->is_founded,
                                        .has_keys = has_duties(holding)};
    format_status(holding, life->transfers.status);
    const struct rf_holding_view *view = holding->view;
    if (view == NULL) {
        return;
    }
    life->group = (struct rf_lifecycle_group){.has_copy = !view->is_guess,
                                              .is_unknown = view->is_guess,
                                              .default_weight = view->default_weight};
    for (size_t i = 0; i < view->members_count; i++) {
        const struct rf_member *member = view->members[i];
        rf_lifecycle_group_add(&life->group, member, strcmp(member->id, holding->self.id) == 0,
                               rf_process_is(&holding->self, member->id, member->instance));
    }
}
