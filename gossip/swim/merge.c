/* SPDX-License-Identifier: MIT
 *
 * merge.c - push/pull (version check, merge, timer), and leaving, updating and moving this node.
 */
#include <errno.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

/* ---- versions ---- */

struct vsn_range {
    uint8_t p_low;
    uint8_t p_high;
    uint8_t d_low;
    uint8_t d_high;
};

static void range_narrow(struct vsn_range *range, const uint8_t vsn[RF_VSN_SIZE])
{
    range->p_low = MAX(vsn[RF_VSN_PMIN], range->p_low);
    range->p_high = MIN(vsn[RF_VSN_PMAX], range->p_high);
    range->d_low = MAX(vsn[RF_VSN_DMIN], range->d_low);
    range->d_high = MIN(vsn[RF_VSN_DMAX], range->d_high);
}

static bool range_has(const struct vsn_range *range, const uint8_t vsn[RF_VSN_SIZE])
{
    return range->p_low <= vsn[RF_VSN_PCUR] && vsn[RF_VSN_PCUR] <= range->p_high &&
           range->d_low <= vsn[RF_VSN_DCUR] && vsn[RF_VSN_DCUR] <= range->d_high;
}

static int refuse(struct rf_swim *swim, struct rf_slice name, const uint8_t vsn[RF_VSN_SIZE],
                  const struct vsn_range *range, struct rf_error *err)
{
    swim->stats.push_pulls_refused++;
    return rf_error_set(
        err, RF_EVERSION,
        "node '%.*s' speaks memberlist %u and serf %u, but the other nodes support only "
        "%u..%u and %u..%u",
        (int)name.size, (const char *)name.data, vsn[RF_VSN_PCUR], vsn[RF_VSN_DCUR], range->p_low,
        range->p_high, range->d_low, range->d_high);
}

/* Every node on either side, in any state, must speak a version that all alive nodes support.
 * Entries with an invalid version vector are skipped by rf_stream_next_node and do not block the
 * merge. */
static int check_versions(struct rf_swim *swim, const struct rf_stream_message *message,
                          struct rf_error *err)
{
    struct vsn_range range = {0, UINT8_MAX, 0, UINT8_MAX};
    struct rf_push_node_state state;
    struct rf_unpacker nodes = rf_unpacker(message->push_pull.nodes);
    while (rf_stream_next_node(&nodes, &state, nullptr)) {
        if (state.state == RF_NODE_ALIVE) {
            range_narrow(&range, state.vsn);
        }
    }
    for (size_t i = 0; i < swim->nodes.count; i++) {
        if (swim->nodes.list[i]->state == RF_NODE_ALIVE) {
            range_narrow(&range, swim->nodes.list[i]->vsn);
        }
    }
    nodes = rf_unpacker(message->push_pull.nodes);
    while (rf_stream_next_node(&nodes, &state, nullptr)) {
        if (!range_has(&range, state.vsn)) {
            return refuse(swim, state.name, state.vsn, &range, err);
        }
    }
    for (size_t i = 0; i < swim->nodes.count; i++) {
        const struct rf_node *node = swim->nodes.list[i];
        if (!range_has(&range, node->vsn)) {
            return refuse(swim, node->link.name, node->vsn, &range, err);
        }
    }
    return 0;
}

/* ---- merging ---- */

/* Not in memberlist. A registry that has restarted at another address gets no gossip until its name
 * has moved, so it can miss a death. Nodes that know of that death confirm no suspicion, so a
 * peer's verdict replaces their confirmations. */
static void accept_verdict(struct rf_swim *swim, uint64_t now_ns,
                           const struct rf_push_node_state *state)
{
    const bool is_new = now_ns - swim->started_ns < swim->config.push_pull_interval_ns;
    if (!is_new || !swim->self->is_registry) {
        return;
    }
    struct rf_node *node = rf_node_table_find(&swim->nodes, state->name);
    if (node != nullptr && node->incarnation == state->incarnation &&
        rf_address_equal(&node->address, &state->address)) {
        rf_swim_shorten_suspicion(swim, node);
    }
}

static void merge_node(struct rf_swim *swim, uint64_t now_ns,
                       const struct rf_push_node_state *state)
{
    struct rf_alive alive = {.incarnation = state->incarnation,
                             .node = state->name,
                             .address = state->address,
                             .meta = state->meta};
    memcpy(alive.vsn, state->vsn, RF_VSN_SIZE);
    /* A remote "dead" is only a suspicion here, so that the node can still refute it. */
    struct rf_suspect suspect = {
        .incarnation = state->incarnation, .node = state->name, .from = swim->self->link.name};
    struct rf_dead dead = {
        .incarnation = state->incarnation, .node = state->name, .from = state->name};
    switch (state->state) {
    case RF_NODE_ALIVE:
        if (rf_address_is_wildcard(&alive.address)) {
            const struct rf_node *node = rf_node_table_find(&swim->nodes, state->name);
            bool was_live = node != nullptr && node->state == RF_NODE_ALIVE;
            rf_swim_alive(swim, now_ns, &alive, false);
            rf_swim_wildcard_merged(swim, state->name, was_live);
        } else {
            rf_swim_alive(swim, now_ns, &alive, false);
        }
        break;
    case RF_NODE_SUSPECT:
        if (rf_swim_is_self(swim, state->name) && state->incarnation >= swim->incarnation &&
            !rf_address_equal(&state->address, &swim->self->address)) {
            rf_swim_alive(swim, now_ns, &alive, false); /* another process still has our name */
        }
        rf_swim_suspect(swim, now_ns, &suspect);
        break;
    case RF_NODE_DEAD:
        rf_swim_suspect(swim, now_ns, &suspect);
        accept_verdict(swim, now_ns, state);
        break;
    case RF_NODE_LEFT:
        rf_swim_dead(swim, now_ns, &dead);
        break;
    default:
        swim->stats.dropped_unknown++;
        break;
    }
}

int rf_swim_merge(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *peer,
                  bool is_inbound, const struct rf_stream_message *message, struct rf_error *err)
{
    RF_ASSERT(message->type == RF_MESSAGE_PUSH_PULL);
    RF_ASSERT(swim->outbound_peer.ip_size == 0 && swim->inbound_peer.ip_size == 0);
    int code = check_versions(swim, message, err);
    if (code < 0) {
        return code;
    }
    swim->outbound_peer = is_inbound ? (struct rf_address){} : *peer;
    swim->inbound_peer = is_inbound ? *peer : (struct rf_address){};
    swim->inbound_scans = 0;
    struct rf_push_node_state state;
    struct rf_unpacker nodes = rf_unpacker(message->push_pull.nodes);
    uint32_t dropped_count = 0;
    while (rf_stream_next_node(&nodes, &state, &dropped_count)) {
        if (state.name.size == 0 || state.address.ip_size == 0) {
            swim->stats.dropped_malformed++;
            continue;
        }
        merge_node(swim, now_ns, &state);
    }
    swim->outbound_peer = (struct rf_address){};
    swim->inbound_peer = (struct rf_address){};
    swim->stats.dropped_malformed += dropped_count;
    swim->stats.push_pulls++;
    if (message->push_pull.header.nodes_count != swim->nodes.count) {
        rf_swim_catch_up_mismatch(swim);
    }
    return 0;
}

void rf_swim_open_claims(struct rf_swim *swim, uint64_t now_ns,
                         const struct rf_stream_message *join)
{
    struct rf_push_node_state state;
    struct rf_unpacker nodes = rf_unpacker(join->push_pull.nodes);
    while (rf_stream_next_node(&nodes, &state, nullptr)) {
        const struct rf_node *node = rf_node_table_find(&swim->nodes, state.name);
        if (node == nullptr || node == swim->self || !rf_node_is_live(node) ||
            state.state != RF_NODE_ALIVE || state.address.ip_size == 0 ||
            rf_address_is_same(&node->address, &state.address)) {
            continue;
        }
        merge_node(swim, now_ns, &state);
        rf_swim_claim_by_join(node, &state.address);
    }
}

int rf_swim_state_encode(const struct rf_swim *swim, bool join, struct rf_slice user_state,
                         struct rf_packer *packer)
{
    size_t start = packer->size;
    struct rf_push_pull_header header = {
        .nodes_count = swim->nodes.count, .user_state_size = user_state.size, .join = join};
    int code = rf_push_pull_header_encode(&header, packer);
    for (size_t i = 0; i < swim->nodes.count && code >= 0; i++) {
        const struct rf_node *node = swim->nodes.list[i];
        const bool is_disputed = rf_node_is_disputed(node);
        struct rf_push_node_state state = {.name = node->link.name,
                                           .address = node->address,
                                           .meta = rf_slice(node->meta, node->meta_size),
                                           .incarnation = node->incarnation,
                                           .state = is_disputed ? RF_NODE_SUSPECT : node->state};
        memcpy(state.vsn, node->vsn, RF_VSN_SIZE);
        code = rf_push_node_state_encode(&state, packer);
    }
    rf_pack_bytes(packer, user_state);
    return rf_packer_end(packer, start);
}

/* ---- timers ---- */

/* The interval grows with the cluster, as memberlist's pushPullScale does. */
static uint64_t push_pull_interval_ns(const struct rf_swim *swim)
{
    uint64_t scale = 1;
    for (size_t size = 32; size < swim->nodes.count; size *= 2) {
        scale++;
    }
    return scale * swim->config.push_pull_interval_ns;
}

/* Returns true if peers have the leave, by gossip or by direct notification. */
static bool is_leave_delivered(const struct rf_swim *swim, uint64_t now_ns)
{
    return (swim->has_gossiped_leave || swim->leave_ack.passes > 0) &&
           rf_swim_leave_ack_is_over(swim, now_ns);
}

static uint64_t left_deadline_ns(const struct rf_swim *swim)
{
    if (swim->leave_deadline_ns == UINT64_MAX) {
        return UINT64_MAX;
    }
    uint64_t next_ns = UINT64_MAX; /* gossip has deadlines of its own */
    if (!rf_swim_leave_ack_is_over(swim, swim->last_input_ns)) {
        next_ns = swim->leave_ack.round_at_ns;
    } else if (is_leave_delivered(swim, swim->last_input_ns)) {
        next_ns = swim->last_input_ns;
    }
    return rf_earlier(next_ns, swim->leave_deadline_ns);
}

static void emit_left(struct rf_swim *swim)
{
    RF_ASSERT(swim->is_leaving);
    const struct rf_swim_event event = {.type = RF_SWIM_EVENT_LEFT,
                                        .is_confirmed = rf_swim_leave_ack_is_confirmed(swim)};
    if (rf_swim_emit(swim, &event)) {
        swim->leave_deadline_ns = UINT64_MAX; /* otherwise the next tick retries */
    }
}

void rf_swim_sync_tick(struct rf_swim *swim, uint64_t now_ns)
{
    rf_swim_exchanges_tick(swim, now_ns);
    if (swim->push_pull_at_ns <= now_ns) {
        swim->push_pull_at_ns = now_ns + push_pull_interval_ns(swim);
        struct rf_node *partner = nullptr;
        if (rf_node_table_pick(&swim->nodes, &swim->random, rf_node_is_alive_other, swim->self,
                               &partner, 1) == 1) {
            (void)rf_swim_push_pull(swim, now_ns, rf_node_destination(partner), partner->link.name,
                                    RF_EXCHANGE_PERIODIC, 0);
            /* if all streams are busy, skip this interval */
        }
    }
    if (swim->leave_deadline_ns == UINT64_MAX) {
        return;
    }
    swim->has_gossiped_leave |= rf_broadcast_finished(&swim->queue, RF_BROADCAST_LEAVE);
    rf_swim_leave_ack_tick(swim, now_ns);
    if (swim->leave_deadline_ns <= now_ns || is_leave_delivered(swim, now_ns)) {
        emit_left(swim);
    }
}

uint64_t rf_swim_sync_deadline_ns(const struct rf_swim *swim)
{
    return rf_earlier(rf_earlier(swim->push_pull_at_ns, left_deadline_ns(swim)),
                      rf_swim_exchanges_deadline_ns(swim));
}

/* ---- leaving and updating ---- */

void rf_swim_leave(struct rf_swim *swim, uint64_t now_ns, struct rf_slice intent,
                   uint64_t timeout_ns)
{
    if (swim->is_leaving) {
        return;
    }
    RF_ASSERT(swim->self->state == RF_NODE_ALIVE);
    swim->is_leaving = true;
    swim->move.rounds_left = 0;
    const struct rf_dead dead = rf_swim_dead_message(swim->self, swim->self->link.name).dead;
    rf_swim_dead(swim, now_ns, &dead);
    RF_ASSERT(swim->self->state == RF_NODE_LEFT);
    swim->leave_deadline_ns = now_ns + timeout_ns;
    if (rf_swim_has_successor(swim)) {
        rf_swim_hand_over(swim, intent);
    }
    rf_swim_leave_ack_begin(swim, now_ns, intent);
    if (rf_node_table_live_count(&swim->nodes) == 0) {
        emit_left(swim);
    }
}

int rf_swim_update(struct rf_swim *swim, uint64_t now_ns, struct rf_slice meta)
{
    RF_ASSERT(!swim->is_leaving);
    RF_ASSERT(swim->self->incarnation == swim->incarnation);
    if (swim->incarnation == UINT32_MAX) {
        return RF_ELIMIT; /* peers would ignore the update */
    }
    struct rf_alive alive = {.incarnation = swim->incarnation + 1,
                             .node = swim->self->link.name,
                             .address = swim->self->address,
                             .meta = meta};
    memcpy(alive.vsn, swim->self->vsn, RF_VSN_SIZE);
    rf_swim_alive(swim, now_ns, &alive, true);
    if (swim->self->incarnation != alive.incarnation) {
        return -ENOMEM;
    }
    swim->incarnation = alive.incarnation;
    /* Not in memberlist. Gossip may wait for its timer at each hop, and a drain must not. */
    const struct rf_message message = rf_swim_alive_message(swim->self);
    rf_swim_send_to_registries(swim, &message, 1);
    return 0;
}

int rf_swim_move(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *address,
                 struct rf_slice meta)
{
    RF_ASSERT(!swim->is_leaving);
    RF_ASSERT(swim->self->incarnation == swim->incarnation);
    if (swim->incarnation == UINT32_MAX) {
        return RF_ELIMIT; /* peers would ignore the move */
    }
    const struct rf_address former = swim->self->address;
    struct rf_alive alive = {.incarnation = swim->incarnation + 1,
                             .node = swim->self->link.name,
                             .address = *address,
                             .meta = meta};
    memcpy(alive.vsn, swim->self->vsn, RF_VSN_SIZE);
    rf_swim_accept(swim, now_ns, swim->self, &alive);
    if (swim->self->incarnation != alive.incarnation) {
        return -ENOMEM;
    }
    swim->move.old_addresses[swim->move.count++ % RF_SWIM_OLD_ADDRESSES_MAX] = former;
    swim->move.incarnation = swim->incarnation;
    swim->incarnation = alive.incarnation;
    swim->config.address = *address;
    rf_swim_move_announce(swim);
    return 0;
}
