/* SPDX-License-Identifier: MIT
 *
 * rules.c - state transitions for alive, suspect and dead messages, and expiry of suspicions. See
 * docs/internals/gossip.md.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

enum {
    RECENTLY_DEAD = 2,  /* dead nodes are notified for this many times gossip_to_the_dead_ns */
    ACCUSED_AGAIN = 64, /* suspicions rebroadcast per probe interval: two or three packets */
};

/* ---- helpers ---- */

static uint64_t accuser_hash(const struct rf_swim *swim, struct rf_slice from)
{
    return rf_name_hash(swim->nodes.names.seed, from);
}

static bool is_out_of_range(struct rf_swim *swim, uint32_t known, uint32_t incarnation)
{
    bool result = incarnation >= RF_SWIM_INCARNATION_TRUSTED && incarnation > known &&
                  incarnation - known > RF_SWIM_INCARNATION_STEP_MAX;
    if (result) {
        swim->stats.dropped_out_of_range++;
    }
    return result;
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

/* An alive message with incarnation 0 is never accepted, so it creates no entry. */
static struct rf_node *node_add(struct rf_swim *swim, const struct rf_alive *alive)
{
    if (alive->incarnation == 0) {
        return NULL;
    }
    int code = 0;
    struct rf_node *node = rf_node_table_add(&swim->nodes, alive->node, &swim->random, &code);
    if (node == NULL) {
        if (code == RF_ELIMIT) {
            swim->stats.dropped_nodes_max++;
        } else {
            swim->stats.dropped_memory++;
        }
        return NULL;
    }
    rf_node_table_set_address(&swim->nodes, node, &alive->address);
    /* Set now: even if a later allocation fails, push/pulls must carry a valid vector. */
    memcpy(node->vsn, alive->vsn, RF_VSN_SIZE);
    return node;
}

/* Returns true if the node's name may move to another address. A dead node's name may move as soon
 * as the node could be purged; the purge itself waits for the end of a probe round, which can take
 * minutes. */
static bool is_reclaimable(const struct rf_swim *swim, const struct rf_node *node, uint64_t now_ns)
{
    const uint64_t after_ns = swim->config.gossip_to_the_dead_ns;
    return node->state == RF_NODE_LEFT ||
           (node->state == RF_NODE_DEAD && now_ns - node->state_change_ns > after_ns);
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
    (void)rf_swim_push_pull(swim, now_ns, address, rf_slice(NULL, 0), RF_EXCHANGE_PERIODIC, 0);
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
        rf_swim_claim(swim, now_ns, self, alive);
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
    bool is_same_address = node == NULL || rf_address_equal(&node->address, &alive->address);
    /* Accept any incarnation that the node itself reports on a connection that we opened. Otherwise
     * a node whose refutation crossed the trusted range would stay dead forever. */
    bool is_first_hand = rf_address_equal(&alive->address, &swim->outbound_peer);
    if (!is_first_hand &&
        is_out_of_range(swim, node == NULL ? 0 : node->incarnation, alive->incarnation)) {
        if (is_same_address) {
            verify_with_node(swim, now_ns, &alive->address);
        }
        return;
    }
    node = node == NULL ? node_add(swim, alive) : node;
    if (node == NULL) {
        return;
    }
    if (!is_same_address && !is_reclaimable(swim, node, now_ns)) {
        report_conflict(swim, now_ns, node, &alive->address);
        rf_swim_claim(swim, now_ns, node, alive);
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

static void suspicion_start(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                            struct rf_slice from)
{
    RF_ASSERT(node->state == RF_NODE_ALIVE && node != swim->self);
    struct rf_suspicion suspicion;
    struct rf_suspicion_params params =
        rf_suspicion_params(swim->config.suspicion_mult, swim->config.suspicion_max_timeout_mult,
                            swim->config.probe_interval_ns, swim->nodes.count);
    rf_suspicion_start(&suspicion, &params, now_ns, accuser_hash(swim, from));
    if (!rf_suspects_add(&swim->suspects, node, &suspicion)) {
        swim->stats.dropped_memory++;
        return; /* it stays alive until the next suspect message */
    }
    rf_node_table_set_state(&swim->nodes, node, RF_NODE_SUSPECT, now_ns);
    RF_ASSERT(swim->suspects.count == swim->nodes.state_counts[RF_NODE_SUSPECT]);
    swim->stats.suspicions++;
    rf_swim_notice(swim, RF_NOTICE_SUSPECT, node, NULL);
}

/* Not in memberlist. A confirmation that would expire the suspicion at once leaves one gossip
 * interval, because the refutation may be queued right behind it. */
static void keep_open(const struct rf_swim *swim, uint64_t now_ns, struct rf_suspicion *suspicion,
                      uint64_t old_deadline_ns)
{
    uint64_t open_ns = now_ns + swim->config.gossip_interval_ns;
    open_ns = open_ns < old_deadline_ns ? open_ns : old_deadline_ns;
    suspicion->deadline_ns = suspicion->deadline_ns > open_ns ? suspicion->deadline_ns : open_ns;
}

void rf_swim_suspect(struct rf_swim *swim, uint64_t now_ns, const struct rf_suspect *suspect)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, suspect->node);
    if (node == NULL || suspect->incarnation < node->incarnation) {
        if (node == swim->self) {
            rf_swim_answer_accuser(swim, now_ns, suspect->from);
            repeat_move(swim, suspect->incarnation);
        }
        return;
    }
    if (is_out_of_range(swim, node->incarnation, suspect->incarnation)) {
        return;
    }
    RF_ASSERT((node->suspicion != NULL) == (node->state == RF_NODE_SUSPECT));
    struct rf_message message = {.type = RF_MESSAGE_SUSPECT, .suspect = *suspect};
    if (node->suspicion != NULL) {
        uint64_t deadline_ns = node->suspicion->deadline_ns;
        if (rf_suspicion_confirm(node->suspicion, accuser_hash(swim, suspect->from))) {
            keep_open(swim, now_ns, node->suspicion, deadline_ns);
            rf_suspects_decrease(&swim->suspects, node);
            rf_swim_queue_broadcast(swim, node, &message, RF_BROADCAST_QUIET);
        }
        return;
    }
    if (node->state != RF_NODE_ALIVE) {
        return;
    }
    if (node == swim->self) {
        rf_swim_refute(swim, suspect->incarnation);
        rf_swim_answer_accuser(swim, now_ns, suspect->from);
        return;
    }
    suspicion_start(swim, now_ns, node, suspect->from);
    if (node->state == RF_NODE_SUSPECT) {
        node->incarnation = suspect->incarnation;
        rf_swim_queue_broadcast(swim, node, &message, RF_BROADCAST_QUIET);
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
        RF_ASSERT(node->suspicion == NULL);
    }
}

uint64_t rf_swim_suspicions_deadline_ns(const struct rf_swim *swim)
{
    if (swim->suspects.count == 0) {
        return UINT64_MAX;
    }
    uint64_t deadline_ns = swim->suspects.list[0]->suspicion->deadline_ns;
    uint64_t at_ns = deadline_ns > swim->last_input_ns ? deadline_ns : swim->last_input_ns;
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

void rf_swim_dead(struct rf_swim *swim, uint64_t now_ns, const struct rf_dead *dead)
{
    struct rf_node *node = rf_node_table_find(&swim->nodes, dead->node);
    if (node == NULL || dead->incarnation < node->incarnation) {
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
    rf_suspects_remove(&swim->suspects, node);
    node->incarnation = dead->incarnation;
    rf_swim_queue_dead(swim, node, dead->from);
    rf_node_table_set_state(&swim->nodes, node, has_left ? RF_NODE_LEFT : RF_NODE_DEAD, now_ns);
    RF_ASSERT(swim->suspects.count == swim->nodes.state_counts[RF_NODE_SUSPECT]);
    if (!has_left) {
        swim->deaths_count++;
        node->claim_at_ns = 0; /* verify the next claim to its name at once */
        log_dead(swim, node, dead->from);
    }
    rf_swim_emit_node(swim, RF_SWIM_EVENT_LEAVE, node);
}
