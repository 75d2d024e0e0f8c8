/* SPDX-License-Identifier: MIT
 *
 * rules.c - state transitions for alive, suspect and dead messages, and expiry of suspicions. See
 * docs/internals/gossip.md.
 */
#include <sys/param.h>

#include "core/base/assert.h"
#include "gossip/swim/private.h"

/* dead nodes are notified for this many times gossip_to_the_dead_ns */
constexpr int RECENTLY_DEAD = 2;
/* suspicions rebroadcast per probe interval: two or three packets */
constexpr int ACCUSED_AGAIN = 64;
/* probe intervals in which a returned node drops its old suspicions */
constexpr int RETURN_INTERVALS = 10;
/* probe intervals in which a node may refute a doubtful death */
constexpr int REFUTE_INTERVALS = 2;

/* ---- helpers ---- */

static bool is_out_of_range(struct rf_swim *swim, uint32_t known, uint32_t incarnation)
{
    bool result = incarnation >= RF_SWIM_INCARNATION_TRUSTED && incarnation > known &&
                  incarnation - known > RF_SWIM_INCARNATION_STEP_MAX;
    if (result) {
        swim->stats.dropped_out_of_range++;
    }
    return result;
}

static uint32_t departed_incarnation(const struct rf_swim *swim, struct rf_slice name)
{
    const struct rf_swim_config *config = &swim->config;
    return config->departed_incarnation == nullptr
               ? 0
               : config->departed_incarnation(config->departed_context, name);
}

static bool may_have_departed(const struct rf_swim *swim, struct rf_slice name)
{
    const struct rf_swim_config *config = &swim->config;
    return config->may_have_departed != nullptr &&
           config->may_have_departed(config->departed_context, name);
}

/* ---- alive ---- */

/* Each side's current versions must lie within the other's ranges, as check_versions requires. */
static bool vsn_suits(const uint8_t ours[RF_VSN_SIZE], const uint8_t theirs[RF_VSN_SIZE])
{
    return rf_vsn_is_valid(theirs) && theirs[RF_VSN_PMIN] <= ours[RF_VSN_PCUR] &&
           ours[RF_VSN_PCUR] <= theirs[RF_VSN_PMAX] && ours[RF_VSN_PMIN] <= theirs[RF_VSN_PCUR] &&
           theirs[RF_VSN_PCUR] <= ours[RF_VSN_PMAX] && theirs[RF_VSN_DMIN] <= ours[RF_VSN_DCUR] &&
           ours[RF_VSN_DCUR] <= theirs[RF_VSN_DMAX] && ours[RF_VSN_DMIN] <= theirs[RF_VSN_DCUR] &&
           theirs[RF_VSN_DCUR] <= ours[RF_VSN_DMAX];
}

/* Not in memberlist. A node that was paused or cut off still lists the members that have departed
 * meanwhile, and they must not return to a ring. A wildcard address cannot be pinged. */
static bool verifies_returns(const struct rf_swim *swim, const struct rf_alive *alive)
{
    return swim->self->is_registry && !rf_address_is_wildcard(&alive->address);
}

/* Adds the node as long dead. An alive message with incarnation 0 is never accepted, so it creates
 * no entry. */
static struct rf_node *node_add(struct rf_swim *swim, const struct rf_alive *alive)
{
    if (alive->incarnation == 0) {
        return nullptr;
    }
    int code = 0;
    struct rf_node *node = rf_node_table_add(&swim->nodes, alive->node, &swim->random, &code);
    if (node == nullptr) {
        if (code == RF_ELIMIT) {
            swim->stats.dropped_nodes_max++;
        } else {
            swim->stats.dropped_memory++;
        }
        return nullptr;
    }
    rf_node_table_set_address(&swim->nodes, node, &alive->address);
    /* Set now: even if a later allocation fails, push/pulls must carry a valid vector. */
    memcpy(node->vsn, alive->vsn, RF_VSN_SIZE);
    if (verifies_returns(swim, alive)) {
        node->incarnation = departed_incarnation(swim, alive->node);
    }
    return node;
}

/* Returns true if the node could be purged. The purge itself waits for the end of a probe round,
 * which can take minutes. */
static bool is_long_gone(const struct rf_swim *swim, const struct rf_node *node, uint64_t now_ns)
{
    return !rf_node_is_live(node) &&
           now_ns - node->state_change_ns > swim->config.gossip_to_the_dead_ns;
}

/* Returns true if `alive` would bring back a departed node, and must be verified first. */
static bool is_doubtful_return(const struct rf_swim *swim, uint64_t now_ns,
                               const struct rf_node *node, const struct rf_alive *alive)
{
    if (rf_node_is_live(node) || !verifies_returns(swim, alive)) {
        return false;
    }
    if (node->incarnation == 0) { /* it has never been alive here */
        return may_have_departed(swim, alive->node);
    }
    const bool is_newer = alive->incarnation > node->incarnation;
    if (rf_address_equal(&node->address, &alive->address)) {
        /* A node that has just left still answers pings, so it has to refute its leave. */
        return is_newer || is_long_gone(swim, node, now_ns);
    }
    const bool is_handover = is_newer && node->state == RF_NODE_LEFT &&
                             now_ns - node->state_change_ns <= swim->config.gossip_interval_ns;
    return !is_handover;
}

static void report_conflict(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                            const struct rf_address *other)
{
    swim->stats.conflicts++;
    if (!rf_swim_is_first(&node->conflict_ns, now_ns)) {
        return;
    }
    const struct rf_swim_event event = {
        .type = RF_SWIM_EVENT_CONFLICT, .address = *other, .name = node->link.name};
    (void)rf_swim_emit(swim, &event); /* if lost, the next alive message repeats it */
}

/*
 * Not in memberlist. A restarted node begins at incarnation 1. If its seed has purged its death and
 * we have not, its alive message is stale here, and it would stay dead until a push/pull. So send
 * it our dead message directly, which it refutes at once with a higher incarnation. If it really is
 * dead, this costs one packet per stale alive message.
 */
static void notify_dead(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node)
{
    RF_ASSERT(!rf_node_is_live(node));
    const struct rf_message message = rf_swim_dead_message(
        node, node->state == RF_NODE_LEFT ? node->link.name : swim->self->link.name);
    if (node != swim->self && rf_swim_is_first(&node->notified_ns, now_ns)) {
        rf_swim_send_direct(swim, &node->address, &message);
    }
}

/* Not in memberlist. A node that misses a refutation holds the other node dead until a push/pull,
 * which takes minutes in a large cluster or after a partition. So once per probe interval, one
 * recently dead node is sent its dead message. The search starts at a random index. */
void rf_swim_notify_one_dead(struct rf_swim *swim, uint64_t now_ns)
{
    const struct rf_node_table *table = &swim->nodes;
    if (rf_node_table_live_count(table) == table->count || swim->is_leaving) {
        return;
    }
    size_t start = rf_random_below(&swim->random, table->count);
    for (size_t i = 0; i < table->count; i++) {
        struct rf_node *node = table->list[(start + i) % table->count];
        if (!rf_node_is_live(node) &&
            now_ns - node->state_change_ns <= RECENTLY_DEAD * swim->config.gossip_to_the_dead_ns) {
            notify_dead(swim, now_ns, node);
            return;
        }
    }
}

/* A peer has missed our change of address. If both nodes moved, neither knows the other's address,
 * so also notify the peer of the current push/pull directly. */
static void repeat_move(struct rf_swim *swim, uint32_t incarnation)
{
    if (!rf_swim_move_is_missed(swim, incarnation)) {
        return;
    }
    rf_swim_move_announce(swim);
    if (swim->outbound_peer.ip_size > 0) {
        const struct rf_message has_left = rf_swim_move_message(swim);
        rf_swim_send_direct(swim, &swim->outbound_peer, &has_left);
        rf_swim_send_alive(swim, &swim->outbound_peer);
    }
}

/* Not in memberlist. Verifies an out-of-range incarnation by a push/pull with the node itself.
 * Rate-limited, and restricted to a quarter of the streams, because any peer can trigger it. */
static void verify_with_node(struct rf_swim *swim, uint64_t now_ns,
                             const struct rf_address *address)
{
    if (swim->verify_at_ns > now_ns || rf_swim_exchanges_count(swim) >= RF_SWIM_EXCHANGES_MAX / 4 ||
        swim->is_leaving) {
        return; /* the message will be repeated */
    }
    swim->verify_at_ns = now_ns + swim->config.gossip_interval_ns;
    (void)rf_swim_push_pull(swim, now_ns, address, rf_slice(nullptr, 0), RF_EXCHANGE_PERIODIC, 0);
}

/* Handles an alive message about this node. `is_bootstrap`: it was generated locally. */
static void on_alive_self(struct rf_swim *swim, uint64_t now_ns, const struct rf_alive *alive,
                          bool is_bootstrap)
{
    struct rf_node *self = swim->self;
    bool is_first_hand = rf_address_equal(&alive->address, &swim->outbound_peer);
    if (swim->is_leaving ||
        (!is_first_hand && is_out_of_range(swim, self->incarnation, alive->incarnation))) {
        return;
    }
    if (!rf_address_equal(&self->address, &alive->address)) {
        if (rf_swim_was_at(swim, &alive->address)) {
            repeat_move(swim, alive->incarnation);
            return;
        }
        report_conflict(swim, now_ns, self, &alive->address);
        if (alive->incarnation >= self->incarnation) {
            /* It may be our previous run, whose death must not apply to us. */
            rf_swim_raise_incarnation(swim, alive->incarnation);
        }
        return;
    }
    bool is_ours = alive->incarnation == self->incarnation &&
                   rf_slice_equal(alive->meta, rf_slice(self->meta, self->meta_size)) &&
                   memcmp(alive->vsn, self->vsn, RF_VSN_SIZE) == 0;
    if (is_bootstrap) {
        rf_swim_accept(swim, now_ns, self, alive);
    } else if (alive->incarnation >= self->incarnation && !is_ours) {
        rf_swim_refute(swim, alive->incarnation);
    }
}

static void on_alive_other(struct rf_swim *swim, uint64_t now_ns, const struct rf_alive *alive)
{
    if (!vsn_suits(swim->config.vsn, alive->vsn)) {
        swim->stats.dropped_version++;
        return;
    }
    struct rf_node *node = rf_node_table_find(&swim->nodes, alive->node);
    RF_ASSERT(node != swim->self);
    bool is_same_address = node == nullptr || rf_address_equal(&node->address, &alive->address);
    /* Accept any incarnation that the node itself reports on a connection that we opened. Otherwise
     * a node whose refutation crossed the trusted range would stay dead forever. */
    bool is_first_hand = rf_address_equal(&alive->address, &swim->outbound_peer);
    if (!is_first_hand &&
        is_out_of_range(swim, node == nullptr ? 0 : node->incarnation, alive->incarnation)) {
        if (is_same_address) {
            verify_with_node(swim, now_ns, &alive->address);
        }
        return;
    }
    node = node == nullptr ? node_add(swim, alive) : node;
    if (node == nullptr) {
        return;
    }
    const bool is_conflict =
        !is_same_address && node->state != RF_NODE_LEFT && !is_long_gone(swim, node, now_ns);
    if (is_conflict) {
        report_conflict(swim, now_ns, node, &alive->address);
    }
    if (is_conflict || is_doubtful_return(swim, now_ns, node, alive)) {
        rf_swim_claim(swim, node, alive);
        return;
    }
    /* At UINT32_MAX a node can refute only by answering our push/pull. */
    bool is_at_end = node->state != RF_NODE_ALIVE && node->incarnation == UINT32_MAX &&
                     alive->incarnation == UINT32_MAX;
    if (alive->incarnation > node->incarnation || !is_same_address ||
        (is_at_end && is_first_hand)) {
        rf_swim_accept(swim, now_ns, node, alive);
        return;
    }
    if (is_at_end) {
        verify_with_node(swim, now_ns, &node->address);
    }
    if (!rf_node_is_live(node)) {
        notify_dead(swim, now_ns, node);
    }
}

void rf_swim_alive(struct rf_swim *swim, uint64_t now_ns, const struct rf_alive *received,
                   bool is_bootstrap)
{
    struct rf_alive alive = *received;
    if (alive.address.port == 0) {
        alive.address.port = swim->config.address.port;
    }
    if (rf_swim_is_self(swim, alive.node)) {
        on_alive_self(swim, now_ns, &alive, is_bootstrap);
    } else {
        RF_ASSERT(!is_bootstrap);
        on_alive_other(swim, now_ns, &alive);
    }
}

/* ---- suspect ---- */

void rf_swim_suspect(struct rf_swim *swim, uint64_t now_ns, const struct rf_suspect *suspect)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, suspect->node);
    if (node == nullptr || suspect->incarnation < node->incarnation) {
        if (node == swim->self) {
            rf_swim_answer_accuser(swim, now_ns, suspect->from);
            repeat_move(swim, suspect->incarnation);
        }
        return;
    }
    if (is_out_of_range(swim, node->incarnation, suspect->incarnation)) {
        return;
    }
    if (node != swim->self) {
        rf_swim_apply_suspicion(swim, now_ns, node, suspect);
    } else if (node->state == RF_NODE_ALIVE) {
        rf_swim_refute(swim, suspect->incarnation);
        rf_swim_answer_accuser(swim, now_ns, suspect->from);
    }
}

void rf_swim_accuse_again(struct rf_swim *swim)
{
    const struct rf_suspects *suspects = &swim->suspects;
    for (size_t i = 0; i < ACCUSED_AGAIN && i < suspects->count; i++) {
        const struct rf_node *node = suspects->list[swim->accused_next++ % suspects->count];
        if (rf_swim_is_accuser(swim, node)) {
            const struct rf_message message = rf_swim_accusation(swim, node);
            rf_swim_queue_broadcast(swim, node, &message, RF_BROADCAST_QUIET);
        }
    }
}

/* Declares dead the suspects whose timeout has expired. */
void rf_swim_suspicions_tick(struct rf_swim *swim, uint64_t now_ns)
{
    const struct rf_suspects *suspects = &swim->suspects;
    while (suspects->count > 0 && suspects->list[0]->suspicion->deadline_ns <= now_ns &&
           rf_swim_is_reached(swim, now_ns)) {
        struct rf_node *node = suspects->list[0];
        const struct rf_dead dead = rf_swim_dead_message(node, swim->self->link.name).dead;
        swim->stats.suspicions_fired++;
        rf_swim_dead(swim, now_ns, &dead);
        RF_ASSERT(node->suspicion == nullptr);
    }
}

uint64_t rf_swim_suspicions_deadline_ns(const struct rf_swim *swim)
{
    if (swim->suspects.count == 0) {
        return UINT64_MAX;
    }
    uint64_t deadline_ns = swim->suspects.list[0]->suspicion->deadline_ns;
    uint64_t at_ns = MAX(deadline_ns, swim->last_input_ns);
    return rf_swim_is_reached(swim, at_ns) ? deadline_ns
                                           : UINT64_MAX; /* an isolation check must run first */
}

/* ---- dead ---- */

static void log_dead(struct rf_swim *swim, const struct rf_node *node, struct rf_slice from)
{
    char by[RF_GOSSIP_NAME_SIZE_MAX + 1];
    size_t size = from.size < sizeof(by) ? from.size : sizeof(by) - 1;
    if (size > 0) {
        memcpy(by, from.data, size);
    }
    by[size] = '\0';
    rf_swim_notice(swim, RF_NOTICE_DEAD, node, by);
}

/* Not in memberlist. A node that was cut off suspects everyone, and may declare running members
 * dead as it returns. So a registry doubts the report of a node that is gone or has just
 * returned. */
static bool is_doubtful_death(const struct rf_swim *swim, uint64_t now_ns,
                              const struct rf_dead *dead)
{
    if (!swim->self->is_registry || rf_swim_is_self(swim, dead->from)) {
        return false;
    }
    const struct rf_node *sender = rf_node_table_find(&swim->nodes, dead->from);
    if (sender == nullptr) {
        return departed_incarnation(swim, dead->from) != 0 || may_have_departed(swim, dead->from);
    }
    return !rf_node_is_live(sender) ||
           sender->returned_ns > rf_swim_intervals_ago_ns(swim, now_ns, RETURN_INTERVALS);
}

/* Suspects the node for a short time only, and tells it so. */
static void allow_refutation(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                             uint32_t incarnation)
{
    struct rf_message message = rf_swim_accusation(swim, node);
    message.suspect.incarnation = incarnation;
    rf_swim_apply_suspicion(swim, now_ns, node, &message.suspect);
    if (node->suspicion == nullptr || !rf_swim_is_first(&node->notified_ns, now_ns)) {
        return;
    }
    rf_suspicion_limit(node->suspicion, now_ns + REFUTE_INTERVALS * swim->config.probe_interval_ns);
    rf_suspects_decrease(&swim->suspects, node);
    rf_swim_send_direct(swim, rf_node_destination(node), &message);
}

void rf_swim_dead(struct rf_swim *swim, uint64_t now_ns, const struct rf_dead *dead)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, dead->node);
    if (node == nullptr || dead->incarnation < node->incarnation) {
        if (node == swim->self) {
            rf_swim_answer_accuser(swim, now_ns, dead->from);
            /* otherwise it is our own move message */
            if (!rf_slice_equal(dead->from, dead->node)) {
                repeat_move(swim, dead->incarnation);
            }
        }
        return;
    }
    if (is_out_of_range(swim, node->incarnation, dead->incarnation)) {
        return;
    }
    bool has_left = rf_slice_equal(dead->from, dead->node);
    if (has_left) {
        rf_swim_claims_on_leave(swim, node, dead->incarnation);
    }
    if (node->state == RF_NODE_DEAD && has_left) { /* lets its name move at once; see move.c */
        node->incarnation = dead->incarnation;
        rf_node_table_set_state(&swim->nodes, node, RF_NODE_LEFT, now_ns);
        rf_swim_queue_dead(swim, node, dead->from);
        return;
    }
    if (!rf_node_is_live(node)) {
        return;
    }
    if (node == swim->self && !swim->is_leaving) {
        rf_swim_refute(swim, dead->incarnation);
        return;
    }
    if (!has_left && is_doubtful_death(swim, now_ns, dead)) {
        allow_refutation(swim, now_ns, node, dead->incarnation);
        return;
    }
    if (rf_swim_claims_on_dead(swim, now_ns, node, dead)) {
        return;
    }
    rf_suspects_remove(&swim->suspects, node);
    node->incarnation = dead->incarnation;
    rf_swim_queue_dead(swim, node, dead->from);
    rf_node_table_set_state(&swim->nodes, node, has_left ? RF_NODE_LEFT : RF_NODE_DEAD, now_ns);
    RF_ASSERT(swim->suspects.count == swim->nodes.state_counts[RF_NODE_SUSPECT]);
    if (!has_left) {
        swim->deaths_count++;
        log_dead(swim, node, dead->from);
    }
    rf_swim_emit_node(swim, RF_SWIM_EVENT_LEAVE, node);
}
