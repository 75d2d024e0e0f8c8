/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/holding.h"

#include <stdlib.h>

#include "client/c/member/exclusive/give.h"
#include "client/c/member/exclusive/membership.h"
#include "client/c/member/exclusive/receive.h"
#include "core/base/grow.h"
#include "core/ring/arcs.h"

enum { STEPS_PER_LIMIT = 50 }; /* a pause is then easy to tell from an idle time */

const char *rf_reset_reason_name(enum rf_reset_reason reason)
{
    static const char *const names[RF_RESET_REASONS_COUNT] = {
        [RF_RESET_NEW_GROUP] = "new_group", [RF_RESET_CRASH] = "crash",
        [RF_RESET_PREDECESSOR] = "crash",   [RF_RESET_TIMEOUT] = "timeout",
        [RF_RESET_CONFLICT] = "conflict",   [RF_RESET_NOT_EXCLUSIVE] = "not_exclusive",
        [RF_RESET_PLACEMENT] = "placement"};
    return names[reason];
}

bool rf_holding_init(struct rf_holding *holding)
{
    return rf_segments_init(&holding->segments);
}

void rf_holding_fini(struct rf_holding *holding)
{
    for (struct rf_counterpart *other;
         (other = RF_LIST_POP(&holding->counterparts, struct rf_counterpart, link)) != NULL;) {
        free(other->out.ranges);
        free(other);
    }
    rf_segments_fini(&holding->segments);
}

static bool is_missing(const struct rf_segment *segment)
{
    return segment->is_owned && segment->state != RF_SEGMENT_HELD;
}

/* ---- the ring; these functions return false if out of memory ---- */

struct arcs {
    struct rf_range *ranges;
    size_t count;
    size_t capacity;
};

static bool add_arc(void *user, uint64_t first, uint64_t last, uint16_t slot)
{
    (void)slot;
    struct arcs *arcs = user;
    if (!RF_GROW(arcs->ranges, arcs->count, arcs->capacity)) {
        return false;
    }
    arcs->ranges[arcs->count++] = (struct rf_range){first, last};
    return true;
}

/* Selects what `ring`, which may be NULL, gives to this process. */
static bool select_own(struct rf_holding *holding, const struct rf_ring *ring)
{
    struct arcs arcs = {0};
    bool is_ok = true;
    const bool may_own = ring != NULL && rf_holding_listed(holding->view, &holding->self) != NULL;
    for (uint16_t slot = 0; may_own && slot < rf_ring_slots_count(ring); slot++) {
        const struct rf_ring_member *member = rf_ring_member(ring, slot);
        if (member != NULL && strcmp(member->id, holding->self.id) == 0) {
            is_ok = rf_ring_each_lost(ring, slot, NULL, add_arc, &arcs);
        }
    }
    is_ok = is_ok && rf_segments_split(&holding->segments, arcs.ranges, arcs.count);
    free(arcs.ranges);
    return is_ok;
}

/* Splits the selected segments, so that each has one owner in `ring`. NULL deselects them. */
static bool split_by_owner(struct rf_holding *holding, const struct rf_ring *ring)
{
    struct arcs arcs = {0};
    bool is_ok = true;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        uint64_t first = rf_segment_first(&holding->segments, segment);
        for (bool has_more = ring != NULL && segment->is_selected; has_more && is_ok;) {
            const uint64_t end = rf_ring_arc_end(ring, first);
            has_more = end < segment->last;
            is_ok = add_arc(&arcs, first, has_more ? end : segment->last, 0);
            first = end + 1;
        }
    }
    is_ok = is_ok && rf_segments_split(&holding->segments, arcs.ranges, arcs.count);
    free(arcs.ranges);
    return is_ok;
}

static const struct rf_member *owner_in(const struct rf_holding_view *view,
                                        const struct rf_ring *ring,
                                        const struct rf_segment *segment)
{
    return rf_holding_member(view, rf_ring_member(ring, rf_ring_owner(ring, segment->last))->id);
}

/* Sets `owner` or `next_owner` of the selected segments, which this process must not have there. */
static bool find_owners(struct rf_holding *holding, bool is_next)
{
    const struct rf_ring *ring = is_next ? holding->view->next_ring : holding->view->ring;
    if (!split_by_owner(holding, ring)) {
        return false;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        struct rf_counterpart *other = NULL;
        if (segment->is_selected) {
            const struct rf_member *member = owner_in(holding->view, ring, segment);
            other = rf_holding_counterpart(holding, member->id, member->instance);
            if (other == NULL) {
                return false;
            }
            strcpy(other->addr, member->addr);
            other->is_exclusive = rf_meta_handover_status(member->meta).data != NULL;
        }
        *(is_next ? &segment->next_owner : &segment->owner) = other;
    }
    return true;
}

static bool follow_ring(struct rf_holding *holding)
{
    struct rf_segments *segments = &holding->segments;
    if (!select_own(holding, holding->view->ring)) {
        return false;
    }
    RF_SEGMENTS_EACH(segment, segments) {
        segment->is_owned = segment->is_selected;
    }
    if (!select_own(holding, holding->view->next_ring)) {
        return false;
    }
    RF_SEGMENTS_EACH(segment, segments) {
        segment->is_next_owned = segment->is_selected;
        segment->is_selected =
            !segment->is_owned && (segment->state == RF_SEGMENT_HELD || segment->is_next_owned);
    }
    if (!find_owners(holding, false)) {
        return false;
    }
    RF_SEGMENTS_SELECT(segment, segments,
                       segment->state == RF_SEGMENT_HELD && segment->is_owned &&
                           !segment->is_next_owned);
    return find_owners(holding, true);
}

/* ---- missing keys ---- */

/* Why no transfer will come from the previous owner of a key, or RF_RESET_NONE. */
static enum rf_reset_reason judge(const struct rf_holding *holding,
                                  const struct rf_member *previous, bool were_current)
{
    if (rf_meta_handover_status(previous->meta).data == NULL) {
        return RF_RESET_NOT_EXCLUSIVE;
    }
    const struct rf_member *now = rf_holding_member(holding->view, previous->id);
    if (now == NULL) {
        return RF_RESET_NONE;
    }
    if (now->instance == previous->instance) {
        return now->state == RF_MEMBER_FAILED ? RF_RESET_CRASH : RF_RESET_NONE;
    }
    const bool is_successor = rf_process_is(&holding->self, now->id, now->instance) &&
                              strcmp(now->addr, previous->addr) == 0;
    return is_successor && were_current ? RF_RESET_PREDECESSOR : RF_RESET_NONE;
}

/* Without memory, the keys wait for the limit. */
static void judge_previous_owners(struct rf_holding *holding, const struct rf_holding_view *before,
                                  bool were_current)
{
    RF_SEGMENTS_SELECT(segment, &holding->segments,
                       is_missing(segment) && segment->reason == RF_RESET_NONE);
    if (!split_by_owner(holding, before->ring)) {
        return;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->is_selected) {
            segment->reason = judge(holding, owner_in(before, before->ring, segment), were_current);
        }
    }
}

static uint64_t wait_before(const struct rf_holding *holding, enum rf_reset_reason reason)
{
    switch (reason) {
    case RF_RESET_NONE:
        return holding->limit_ns;
    case RF_RESET_PLACEMENT: /* a member that has not seen it yet still takes writes */
        return holding->limit_ns / 5;
    case RF_RESET_PREDECESSOR: /* it may have handed its keys over, and left a moment ago */
        return holding->limit_ns / 10;
    default:
        return 0;
    }
}

static void find_due_resets(struct rf_holding *holding)
{
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->state == RF_SEGMENT_RESETTING) {
            continue;
        }
        if (!is_missing(segment)) {
            segment->missing_ns = 0;
            segment->reason = RF_RESET_NONE;
            continue;
        }
        if (segment->missing_ns == 0) {
            segment->missing_ns = holding->now_ns;
        }
        const bool is_idle =
            segment->expected_from == NULL &&
            (segment->state == RF_SEGMENT_EMPTY || segment->state == RF_SEGMENT_COPIED);
        if (!is_idle || !holding->is_current) {
            continue;
        }
        if (rf_holding_is_due(holding,
                              segment->missing_ns + wait_before(holding, segment->reason))) {
            rf_holding_set(holding, segment, RF_SEGMENT_RESETTING, NULL);
            segment->reason = segment->reason == RF_RESET_NONE ? RF_RESET_TIMEOUT : segment->reason;
        }
    }
}

/* Returns whether it has reset any keys. */
static bool reset_keys(struct rf_holding *holding, enum rf_reset_reason reason)
{
    RF_SEGMENTS_SELECT(segment, &holding->segments,
                       segment->state == RF_SEGMENT_RESETTING && segment->reason == reason);
    const struct regfast_keys keys = rf_holding_selected(holding);
    if (keys.count == 0 || rf_holding_is_busy(holding)) {
        return false;
    }
    holding->effects.drop(holding->effects.context, &keys);
    holding->effects.reset(holding->effects.context, &keys, reason);
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->is_selected) {
            rf_holding_set(holding, segment, RF_SEGMENT_HELD, NULL);
        }
    }
    return true;
}

/* ---- steps ---- */

static void change_placement(struct rf_holding *holding, enum rf_placement placement)
{
    rf_give_abandon(holding);
    rf_receive_abandon(holding);
    bool is_all_held = true;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        is_all_held &= segment->state == RF_SEGMENT_HELD;
    }
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (!is_all_held && holding->has_placement) {
            rf_holding_set(holding, segment, RF_SEGMENT_DROPPING, NULL);
            segment->reason = RF_RESET_PLACEMENT;
            segment->missing_ns = 0;
        }
    }
    holding->placement = placement;
    holding->has_placement = true;
}

static void set_view(struct rf_holding *holding, const struct rf_holding_view *view,
                     bool is_current)
{
    const struct rf_holding_view *before = holding->view;
    const bool were_current = is_current && holding->is_current;
    holding->view = view;
    holding->is_current = is_current;
    if (view->ring != NULL &&
        (!holding->has_placement || rf_ring_placement(view->ring) != holding->placement)) {
        change_placement(holding, rf_ring_placement(view->ring));
    }
    if (view != before || holding->is_outdated) {
        holding->is_outdated = !follow_ring(holding);
    }
    if (view != before && before != NULL && !holding->is_outdated) {
        judge_previous_owners(holding, before, were_current);
    }
}

/* A limit that ran through a pause or an outage would take keys from a member that is alive. */
static void restart_limits(struct rf_holding *holding)
{
    holding->listed_ns = 0;
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        segment->missing_ns = 0;
    }
}

static void forget_counterparts(struct rf_holding *holding)
{
    struct rf_counterpart *next =
        RF_LIST_FIRST(&holding->counterparts, struct rf_counterpart, link);
    while (next != NULL) {
        struct rf_counterpart *other = next;
        next = RF_LIST_NEXT(other, struct rf_counterpart, link);
        if (rf_holding_listed(holding->view, &other->process) != NULL &&
            !rf_holding_has_ended(holding, other)) {
            other->seen_ns = holding->now_ns;
        }
        const bool is_unused = other->out.phase == RF_GIVING_NOTHING && other->out.copy == 0 &&
                               other->in.arrival == 0 && other->in.copy_deadline_ns == 0;
        if (is_unused && holding->now_ns - other->seen_ns > 10 * holding->limit_ns) {
            rf_list_remove(&holding->counterparts, &other->link);
            free(other);
        }
    }
}

static void publish_keys(struct rf_holding *holding)
{
    const struct rf_holding_effects *effects = &holding->effects;
    const bool is_open = !holding->has_left;
    RF_SEGMENTS_SELECT(segment, &holding->segments, is_open && segment->state == RF_SEGMENT_HELD);
    struct regfast_keys keys = rf_holding_selected(holding);
    if (!effects->admit(effects->context, &keys)) {
        holding->wake_ns = rf_earlier(holding->wake_ns, holding->now_ns + 10 * RF_MS);
    }
    /* The owners of a new group are not known yet. */
    const bool awaits_ring =
        holding->view == NULL || (!holding->is_founded && holding->view->ring == NULL);
    RF_SEGMENTS_SELECT(segment, &holding->segments,
                       is_open && (awaits_ring || segment->is_owned ||
                                   segment->state == RF_SEGMENT_RESETTING ||
                                   segment->expected_from != NULL));
    keys = rf_holding_selected(holding);
    effects->delay(effects->context, &keys);
}

static void drop_unless_busy(struct rf_holding *holding)
{
    if (!rf_holding_is_busy(holding)) {
        rf_holding_drop(holding);
    }
}

static void drop_stopped_keys(struct rf_holding *holding)
{
    struct rf_segments *segments = &holding->segments;
    RF_SEGMENTS_SELECT(segment, segments, segment->state == RF_SEGMENT_DROPPING);
    drop_unless_busy(holding);
    for (size_t i = 0; i < segments->count; i++) {
        if (segments->items[i].state == RF_SEGMENT_OVERDUE) {
            RF_SEGMENTS_SELECT(segment, segments, segment == &segments->items[i]);
            drop_unless_busy(holding);
        }
    }
}

/* Returns whether the member has gained keys, which the rules must then consider. */
static bool apply_rules(struct rf_holding *holding)
{
    rf_receive_expire(holding);
    rf_give_begin(holding);
    rf_membership_found(holding);
    publish_keys(holding); /* from here on, stopped keys get no new requests */
    rf_give_transfer(holding);
    drop_stopped_keys(holding);
    if (!holding->is_outdated) {
        find_due_resets(holding);
        forget_counterparts(holding);
    }
    bool has_gained = false;
    for (int reason = RF_RESET_NONE + 1; reason < RF_RESET_REASONS_COUNT; reason++) {
        has_gained |= reset_keys(holding, (enum rf_reset_reason)reason);
    }
    return has_gained;
}

uint64_t rf_holding_step(struct rf_holding *holding, const struct rf_holding_view *view,
                         bool is_current, uint64_t now_ns)
{
    holding->now_ns = now_ns;
    holding->wake_ns = now_ns + holding->limit_ns / STEPS_PER_LIMIT;
    if (view == NULL || holding->has_left) {
        holding->view = view;
        publish_keys(holding);
        return holding->wake_ns;
    }
    const bool was_paused = now_ns - holding->stepped_ns > holding->limit_ns / 5;
    RF_COUNTERPARTS_EACH(other, holding) {
        other->out.stopped_ns = was_paused ? now_ns : other->out.stopped_ns;
    }
    if (!is_current || was_paused) {
        restart_limits(holding);
        holding->is_current = false;
    }
    holding->stepped_ns = now_ns;
    do {
        set_view(holding, view, is_current);
    } while (apply_rules(holding));
    rf_segments_merge(&holding->segments);
    return holding->wake_ns;
}

bool rf_holding_is_moving(const struct rf_holding *holding)
{
    RF_SEGMENTS_EACH(segment, &holding->segments) {
        if (segment->is_owned != (segment->state == RF_SEGMENT_HELD) ||
            segment->state == RF_SEGMENT_OUTGOING || segment->expected_from != NULL) {
            return true;
        }
    }
    return false;
}
