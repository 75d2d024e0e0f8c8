/* SPDX-License-Identifier: MIT
 *
 * intents.c - join and leave intents.
 */
#include "core/base/assert.h"
#include "gossip/serf/private.h"

/* ---- this node's intents ---- */

size_t rf_serf_others_alive(const struct rf_serf *serf)
{
    size_t alive = serf->status_counts[RF_SERF_ALIVE];
    const struct rf_member_entry *self = rf_serf_member(serf, rf_swim_self(serf->swim)->link.name);
    return alive - (self != nullptr && self->status == RF_SERF_ALIVE);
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
    RF_ASSERT(self != nullptr && self->status_ltime <= serf->member_time);
    struct rf_serf_message message = {
        .type = RF_SERF_JOIN, .join = {.ltime = self->status_ltime, .node = self->link.name}};
    if (serf->leave_step != RF_LEAVE_NOT) {
        message = (struct rf_serf_message){
            .type = RF_SERF_LEAVE, .leave = {.ltime = self->status_ltime, .node = self->link.name}};
    }
    return encode(&message, bytes);
}

/* Retries after a failed allocation. A push/pull is no substitute: a peer that saw us leave may
 * reap us before it, and no other node originates our leave. */
void rf_serf_broadcast_own_intent(struct rf_serf *serf)
{
    uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX];
    bool is_queued = rf_swim_queue_user(
        serf->swim, RF_QUEUE_INTENTS, rf_serf_own_intent(serf, bytes),
        serf->leave_step == RF_LEAVE_INTENT ? RF_BROADCAST_LEAVE : RF_BROADCAST_QUIET);
    serf->intent_at_ns =
        is_queued ? UINT64_MAX : serf->now_ns + serf->config.swim.gossip_interval_ns;
}

/* Uses a time one later than Serf, which takes the clock as it is. A push/pull turns a leave at
 * time t into one at t + 1, which is also the clock of the nodes that saw it. A join at that time
 * would lose the tie, and leave us in status leaving there for good. */
void rf_serf_announce_join(struct rf_serf *serf)
{
    RF_ASSERT(serf->leave_step == RF_LEAVE_NOT);
    rf_clock_increment(&serf->member_time);
    uint64_t ltime = serf->member_time;
    struct rf_slice name = rf_swim_self(serf->swim)->link.name;
    rf_clock_witness(&serf->member_time, ltime);
    (void)rf_serf_join_intent(serf, ltime, name); /* always broadcast */
    rf_serf_broadcast_own_intent(serf);
}

void rf_serf_announce_leave(struct rf_serf *serf)
{
    RF_ASSERT(serf->leave_step != RF_LEAVE_NOT);
    uint64_t ltime = serf->member_time;
    rf_clock_increment(&serf->member_time);
    struct rf_slice name = rf_swim_self(serf->swim)->link.name;
    (void)rf_serf_leave_intent(serf, ltime, name, false); /* broadcast below */
    if (rf_serf_others_alive(serf) > 0) {
        rf_serf_broadcast_own_intent(serf);
    }
}

/* ---- on behalf of other members ---- */

/* Serf uses the current clock; this adds a margin. Our clock may lag: we may have missed a join
 * intent, and among Serf agents the time of a left member grows by one with each push/pull. A peer
 * with a later time would ignore our intent. Push/pulls keep the lag to a few ticks. */
uint64_t rf_serf_proxy_ltime(struct rf_serf *serf)
{
    constexpr int MARGIN = 64;
    uint64_t ltime = serf->member_time + (serf->member_time <= UINT64_MAX - MARGIN ? MARGIN : 0);
    rf_clock_witness(&serf->member_time, ltime);
    return ltime;
}

/* ---- applying intents ---- */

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
    if (member == nullptr) {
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

/* Removes the member: at once if it is gone, otherwise after its leave has had time to
 * propagate. */
static void prune(struct rf_serf *serf, struct rf_member_entry *member)
{
    RF_ASSERT(member->status != RF_SERF_ALIVE);
    if (rf_swim_is_self(serf->swim, member->link.name)) {
        return; /* never remove this node */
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

/* For a left member, accept a prune whose time equals that of the leave. A push/pull that delivers
 * a leave before gossip does raises its time by one, to that of the operator's next intent. This
 * node is excluded: it is never removed, and would rebroadcast every copy. */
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
    struct rf_member_entry *member = rf_serf_member(serf, name);
    if (member == nullptr) {
        rf_previous_nodes_remove(&serf->previous, name); /* it left while this node was down */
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
