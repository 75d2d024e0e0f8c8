/* SPDX-License-Identifier: MIT
 *
 * intents.c - what members say they are about to do: join, or leave.
 */
#include "core/base/assert.h"
#include "gossip/serf/private.h"

/* ---- our own ---- */

size_t rf_serf_others_alive(const struct rf_serf *serf)
{
    size_t alive = serf->status_counts[RF_SERF_ALIVE];
    const struct rf_member_entry *self = rf_serf_member(serf, rf_swim_self(serf->swim)->link.name);
    return alive - (self != NULL && self->status == RF_SERF_ALIVE);
}

static struct rf_slice encode(const struct rf_serf_message *message,
                              uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX])
{
    struct rf_packer packer = rf_packer(bytes, RF_SWIM_INTENT_SIZE_MAX);
    int size = rf_serf_message_encode(message, &packer);
    RF_ASSERT(size > 0);
    return rf_packer_slice(&packer);
}

bool rf_serf_queue_intent(struct rf_serf *serf, const struct rf_serf_message *message,
                          enum rf_broadcast_notice notice)
{
    uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX];
    return rf_swim_queue_user(serf->swim, RF_QUEUE_INTENTS, encode(message, bytes), notice);
}

struct rf_slice rf_serf_own_intent(const struct rf_serf *serf,
                                   uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX])
{
    const struct rf_member_entry *self = rf_serf_member(serf, rf_swim_self(serf->swim)->link.name);
    RF_ASSERT(self != NULL && self->status_ltime <= serf->member_time);
    struct rf_serf_message message = {
        .type = RF_SERF_JOIN, .join = {.ltime = self->status_ltime, .node = self->link.name}};
    if (serf->leave_step != RF_LEAVE_NOT) {
        message = (struct rf_serf_message){
            .type = RF_SERF_LEAVE, .leave = {.ltime = self->status_ltime, .node = self->link.name}};
    }
    return encode(&message, bytes);
}

/*
 * Queues our last intent. Others would hear of a join by push/pulls, but who has been told that we
 * leave may have forgotten us until then; and of a leave they would hear from nobody. So where
 * memory is short it is tried again.
 */
void rf_serf_broadcast_own_intent(struct rf_serf *serf)
{
    uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX];
    bool is_queued = rf_swim_queue_user(
        serf->swim, RF_QUEUE_INTENTS, rf_serf_own_intent(serf, bytes),
        serf->leave_step == RF_LEAVE_INTENT ? RF_BROADCAST_LEAVE : RF_BROADCAST_QUIET);
    serf->intent_at_ns =
        is_queued ? UINT64_MAX : serf->now_ns + serf->config.swim.gossip_interval_ns;
}

/*
 * One later than the reference, which takes the clock as it is: push/pulls carry a leave of time t
 * as one of t + 1, which is what the clock of those who saw it says. A join of that same time would
 * lose the tie, and we would be "leaving" there for good.
 */
void rf_serf_announce_join(struct rf_serf *serf)
{
    RF_ASSERT(serf->leave_step == RF_LEAVE_NOT);
    rf_clock_increment(&serf->member_time);
    uint64_t ltime = serf->member_time;
    struct rf_slice name = rf_swim_self(serf->swim)->link.name;
    rf_clock_witness(&serf->member_time, ltime);
    (void)rf_serf_join_intent(serf, ltime, name); /* broadcast in any case */
    rf_serf_broadcast_own_intent(serf);
}

void rf_serf_announce_leave(struct rf_serf *serf)
{
    RF_ASSERT(serf->leave_step != RF_LEAVE_NOT);
    uint64_t ltime = serf->member_time;
    rf_clock_increment(&serf->member_time);
    struct rf_slice name = rf_swim_self(serf->swim)->link.name;
    (void)rf_serf_leave_intent(serf, ltime, name, false); /* broadcast here, with a notice */
    if (rf_serf_others_alive(serf) > 0) {                 /* there is somebody to be told */
        rf_serf_broadcast_own_intent(serf);
    }
}

/* ---- on behalf of others ---- */

/*
 * Later than the clock, which is what the reference takes. Ours may lag behind: a join intent that
 * gossip did not bring has a time that we have not seen, and the times of members that have left
 * grow by one with each push/pull among Serf's own agents. Whoever knows of such a time would
 * ignore an intent with ours. Push/pulls keep the lag to a few steps.
 */
uint64_t rf_serf_proxy_ltime(struct rf_serf *serf)
{
    enum { MARGIN = 64 };
    uint64_t ltime = serf->member_time + (serf->member_time <= UINT64_MAX - MARGIN ? MARGIN : 0);
    rf_clock_witness(&serf->member_time, ltime);
    return ltime;
}

void rf_serf_announce_leased_intent(struct rf_serf *serf, struct rf_leased *leased)
{
    const uint64_t ltime = rf_serf_proxy_ltime(serf);
    struct rf_serf_message message = {.type = RF_SERF_JOIN,
                                      .join = {.ltime = ltime, .node = leased->link.name}};
    if (leased->state != RF_NODE_ALIVE) {
        message = (struct rf_serf_message){.type = RF_SERF_LEAVE,
                                           .leave = {.ltime = ltime, .node = leased->link.name}};
    }
    leased->intent_ltime = ltime;
    if (rf_serf_others_alive(serf) > 0) {
        (void)rf_serf_queue_intent(serf, &message, RF_BROADCAST_QUIET); /* counted if dropped */
    }
}

/* ---- those of all ---- */

static bool witness(struct rf_serf *serf, uint64_t ltime, struct rf_slice name)
{
    if (name.size == 0 || name.size > RF_GOSSIP_NAME_SIZE_MAX) {
        serf->stats.serf_dropped_malformed++;
        return false;
    }
    if (rf_ltime_is_out_of_range(serf->member_time, ltime)) {
        serf->stats.serf_dropped_out_of_range++;
        return false;
    }
    rf_clock_witness(&serf->member_time, ltime);
    return true;
}

bool rf_serf_join_intent(struct rf_serf *serf, uint64_t ltime, struct rf_slice name)
{
    if (!witness(serf, ltime, name)) {
        return false;
    }
    struct rf_member_entry *member = rf_serf_member(serf, name);
    if (member == NULL) {
        return rf_serf_recent_put(serf, name, false, ltime);
    }
    if (ltime <= member->status_ltime) {
        return false;
    }
    RF_ASSERT(ltime <= serf->member_time);
    member->status_ltime = ltime;
    member->is_returning = member->status == RF_SERF_LEFT;
    bool is_own_leave = rf_swim_is_self(serf->swim, name) && serf->leave_step != RF_LEAVE_NOT;
    if (member->status == RF_SERF_LEAVING && !is_own_leave) {
        rf_serf_member_change(serf, member, RF_SERF_ALIVE, RF_MEMBER_CHANGE_STATUS);
    }
    return true;
}

/* Erases it: at once if it is gone, otherwise when the leave will have spread. */
static void prune(struct rf_serf *serf, struct rf_member_entry *member)
{
    RF_ASSERT(member->status != RF_SERF_ALIVE);
    if (rf_swim_is_self(serf->swim, member->link.name)) {
        return; /* we forget the others when we are gone, not ourselves */
    }
    if (!rf_member_entry_is_live(member)) {
        rf_serf_member_erase(serf, member);
    } else {
        member->prune_at_ns =
            serf->now_ns + serf->config.broadcast_timeout_ns + serf->config.leave_propagate_ns;
    }
}

static void leave_member(struct rf_serf *serf, struct rf_member_entry *member)
{
    if (member->status == RF_SERF_ALIVE) {
        rf_serf_member_change(serf, member, RF_SERF_LEAVING, RF_MEMBER_CHANGE_STATUS);
    } else if (member->status == RF_SERF_FAILED) {
        rf_serf_member_change(serf, member, RF_SERF_LEFT, RF_MEMBER_CHANGE_LEAVE);
    }
}

/*
 * Of a member that has left a prune counts from the time of its leave on, not only after it: a
 * push/pull that brings a leave before gossip does raises its time by one, to that of the next
 * intent of the operator who then prunes. Not of ourselves: we are not erased, and would pass on
 * each copy that comes.
 */
static bool is_late_prune(const struct rf_serf *serf, const struct rf_member_entry *member,
                          uint64_t ltime, bool has_prune)
{
    return has_prune && ltime == member->status_ltime && rf_member_entry_has_left(member) &&
           !rf_swim_is_self(serf->swim, member->link.name);
}

bool rf_serf_leave_intent(struct rf_serf *serf, uint64_t ltime, struct rf_slice name,
                          bool has_prune)
{
    if (!witness(serf, ltime, name)) {
        return false;
    }
    struct rf_leased *leased = rf_leased_table_find_hosted(serf->leased_table, name);
    if (leased != NULL && ltime > leased->intent_ltime) {
        serf->stats.refuted_leaves++;
        rf_serf_announce_leased_intent(serf, leased);
        return false;
    }
    struct rf_member_entry *member = rf_serf_member(serf, name);
    if (member == NULL) {
        rf_previous_nodes_remove(&serf->previous, name); /* it left while we were away */
        return rf_serf_recent_put(serf, name, true, ltime);
    }
    if (ltime <= member->status_ltime && !is_late_prune(serf, member, ltime, has_prune)) {
        return false;
    }
    if (rf_swim_is_self(serf->swim, name) && serf->leave_step == RF_LEAVE_NOT) {
        serf->stats.refuted_leaves++;
        rf_serf_announce_join(serf);
        return false;
    }
    RF_ASSERT(member->status_ltime <= ltime && ltime <= serf->member_time);
    member->status_ltime = ltime;
    member->is_returning = false;
    leave_member(serf, member);
    if (has_prune) {
        prune(serf, member);
    }
    return true;
}
