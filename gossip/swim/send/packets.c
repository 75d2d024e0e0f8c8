/* SPDX-License-Identifier: MIT
 *
 * packets.c - builds packets, piggybacks broadcasts, and runs the gossip timer.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

constexpr int COMPOUND_HEADER_MAX = 2 + 2 * RF_COMPOUND_PARTS_MAX;
constexpr int PART_OVERHEAD = 2;      /* its length in the compound's table */
constexpr int USER_PART_OVERHEAD = 3; /* plus the type byte of a user message */

/* A packet under construction: consecutive parts, with space for the compound header in front. */
struct builder {
    uint8_t bytes[COMPOUND_HEADER_MAX + RF_SWIM_MESSAGE_SIZE_MAX + RF_SWIM_PACKET_SIZE_MAX];
    uint16_t sizes[RF_COMPOUND_PARTS_MAX];
    struct rf_broadcast_sink sink;
};

static void builder_init(struct builder *builder)
{
    builder->sink = (struct rf_broadcast_sink){.bytes = builder->bytes,
                                               .bytes_size = COMPOUND_HEADER_MAX,
                                               .sizes = builder->sizes,
                                               .prefix = -1};
}

static void builder_add(struct builder *builder, const struct rf_message *message)
{
    struct rf_broadcast_sink *sink = &builder->sink;
    struct rf_packer packer =
        rf_packer(builder->bytes + sink->bytes_size, RF_SWIM_MESSAGE_SIZE_MAX);
    RF_ASSERT(sink->count < RF_COMPOUND_PARTS_MAX);
    int size = rf_message_encode(message, &packer);
    RF_ASSERT(size > 0);
    sink->bytes_size += (size_t)size;
    sink->sizes[sink->count++] = (uint16_t)size;
}

/* Sends a single part as it is, and several as a compound message. */
static void builder_send(struct rf_swim *swim, struct builder *builder, const struct rf_address *to,
                         bool with_crc)
{
    const struct rf_broadcast_sink *sink = &builder->sink;
    RF_ASSERT(sink->count > 0 && sink->bytes_size <= sizeof(builder->bytes));
    uint8_t *start = builder->bytes + COMPOUND_HEADER_MAX;
    if (sink->count > 1) {
        start -= 2 + 2 * sink->count;
        start[0] = RF_MESSAGE_COMPOUND;
        start[1] = (uint8_t)sink->count;
        for (size_t i = 0; i < sink->count; i++) {
            start[2 + 2 * i] = (uint8_t)(sink->sizes[i] >> 8);
            start[3 + 2 * i] = (uint8_t)sink->sizes[i];
        }
    }
    struct rf_output output = {
        .type = RF_OUTPUT_PACKET, .address = *to, .bytes = start, .with_crc = with_crc};
    output.bytes_size = (size_t)(builder->bytes + sink->bytes_size - start);
    if (!rf_output_put(swim->out, &output)) {
        swim->stats.dropped_memory++;
    }
}

/*
 * Fills the packet from the node queue, then from the user queues.
 *
 * Deviation from memberlist: a broadcast is sent at least 12 times. With nine nodes memberlist's
 * limit is 4, so one change in twenty misses a node until a push/pull, up to a minute later.
 * Broadcasts that a leave waits for keep memberlist's limit, so that leaving takes no longer.
 */
static void builder_fill(struct rf_swim *swim, struct builder *builder, size_t bytes)
{
    struct rf_broadcast_sink *sink = &builder->sink;
    RF_ASSERT(bytes <= sizeof(builder->bytes) - sink->bytes_size);
    struct rf_broadcast_limits limits = {.bytes = bytes,
                                         .overhead = PART_OVERHEAD,
                                         .count = RF_COMPOUND_PARTS_MAX - sink->count,
                                         .transmit_min = RF_SWIM_TRANSMITS_MIN,
                                         .transmit_limit = rf_broadcast_transmit_limit(
                                             swim->config.retransmit_mult, swim->nodes.count)};
    limits.bytes -= rf_broadcast_take(&swim->queue, &limits, sink);
    limits.overhead = USER_PART_OVERHEAD;
    limits.transmit_limit =
        rf_broadcast_transmit_limit(swim->config.retransmit_mult, swim->user_members_count);
    sink->prefix = RF_MESSAGE_USER;
    for (size_t i = 0; i < RF_SWIM_USER_QUEUES; i++) {
        limits.count = RF_COMPOUND_PARTS_MAX - sink->count;
        limits.bytes -= rf_broadcast_take(&swim->user_queues[i], &limits, sink);
    }
    sink->prefix = -1;
}

static bool has_broadcasts(const struct rf_swim *swim)
{
    size_t count = swim->queue.count;
    for (size_t i = 0; i < RF_SWIM_USER_QUEUES; i++) {
        count += swim->user_queues[i].count;
    }
    return count > 0;
}

static size_t budget_after(const struct rf_swim *swim, size_t used)
{
    size_t taken = used + 2 + swim->config.packet_overhead; /* 2: type and count of a compound */
    return swim->config.packet_size > taken ? swim->config.packet_size - taken : 0;
}

void rf_swim_send(struct rf_swim *swim, const struct rf_address *to,
                  const struct rf_message *message)
{
    struct builder builder;
    builder_init(&builder);
    builder_add(&builder, message);
    if (has_broadcasts(swim)) {
        builder_fill(swim, &builder, budget_after(swim, builder.sizes[0] + PART_OVERHEAD));
    }
    builder_send(swim, &builder, to, false);
}

void rf_swim_send_direct(struct rf_swim *swim, const struct rf_address *to,
                         const struct rf_message *message)
{
    struct builder builder;
    builder_init(&builder);
    builder_add(&builder, message);
    builder_send(swim, &builder, to, false);
}

void rf_swim_send_alive(struct rf_swim *swim, const struct rf_address *to)
{
    const struct rf_message message = rf_swim_alive_message(swim->self);
    rf_swim_send_direct(swim, to, &message);
}

bool rf_swim_send_bounded(struct rf_swim *swim, const struct rf_address *to,
                          const struct rf_message *message, size_t size_max, size_t *ret_size)
{
    struct builder builder;
    builder_init(&builder);
    builder_add(&builder, message);
    if (builder.sizes[0] > size_max) {
        return false;
    }
    *ret_size = builder.sizes[0];
    builder_send(swim, &builder, to, false);
    return true;
}

static bool takes_crc(const struct rf_node *node)
{
    return node->vsn[RF_VSN_PMAX] >= 5;
}

void rf_swim_send_together(struct rf_swim *swim, const struct rf_node *to,
                           const struct rf_message *messages, size_t count)
{
    struct builder builder;
    builder_init(&builder);
    for (size_t i = 0; i < count; i++) {
        builder_add(&builder, &messages[i]);
    }
    builder_send(swim, &builder, rf_node_destination(to), takes_crc(to));
}

void rf_swim_send_user(struct rf_swim *swim, const struct rf_address *to, struct rf_slice body)
{
    uint8_t bytes[1 + RF_SWIM_DIRECT_SIZE_MAX];
    if (body.size == 0 || body.size > RF_SWIM_DIRECT_SIZE_MAX) {
        swim->stats.dropped_malformed++;
        return;
    }
    bytes[0] = RF_MESSAGE_USER;
    memcpy(bytes + 1, body.data, body.size);
    struct rf_output output = {
        .type = RF_OUTPUT_PACKET, .address = *to, .bytes = bytes, .bytes_size = 1 + body.size};
    if (!rf_output_put(swim->out, &output)) {
        swim->stats.dropped_memory++;
    }
}

bool rf_swim_queue_user(struct rf_swim *swim, size_t queue_index, struct rf_slice body,
                        enum rf_broadcast_notice notice)
{
    RF_ASSERT(queue_index < RF_SWIM_USER_QUEUES);
    return rf_broadcast_queue(&swim->user_queues[queue_index], rf_slice(nullptr, 0), body, notice);
}

bool rf_swim_broadcast_finished(struct rf_swim *swim, size_t queue_index,
                                enum rf_broadcast_notice notice)
{
    RF_ASSERT(queue_index < RF_SWIM_USER_QUEUES);
    return rf_broadcast_finished(&swim->user_queues[queue_index], notice);
}

size_t rf_swim_queue_count(const struct rf_swim *swim, size_t queue_index)
{
    RF_ASSERT(queue_index < RF_SWIM_USER_QUEUES);
    return swim->user_queues[queue_index].count;
}

void rf_swim_set_members_count(struct rf_swim *swim, size_t count)
{
    swim->user_members_count = count;
}

struct gossip_context {
    const struct rf_swim *swim;
    uint64_t now_ns;
};

/* Alive or suspect nodes, and recently dead ones, which may still refute. */
static bool is_gossip_target(const struct rf_node *node, const void *context)
{
    const struct gossip_context *gossip = context;
    if (node == gossip->swim->self || node->state == RF_NODE_LEFT) {
        return false;
    }
    return node->state != RF_NODE_DEAD ||
           gossip->now_ns - node->state_change_ns <= gossip->swim->config.gossip_to_the_dead_ns;
}

/* After a mass failure most random targets are dead. Replaces two in three by recent senders. */
static void prefer_recent(struct rf_swim *swim, uint64_t now_ns, struct rf_node **targets,
                          size_t targets_count)
{
    struct rf_node *recent[RF_RECENT_SENDERS_MAX];
    size_t recent_count =
        rf_recent_senders_pick(&swim->recent_senders, &swim->nodes,
                               rf_swim_intervals_ago_ns(swim, now_ns, RF_SWIM_RECENT_INTERVALS),
                               rf_node_is_alive_other, swim->self, recent, RF_RECENT_SENDERS_MAX);
    size_t next = recent_count == 0 ? 0 : rf_random_below(&swim->random, recent_count);
    for (size_t i = 0, left = recent_count; i < targets_count && left > 0; i++) {
        if (i % 3 != 0) {
            targets[i] = recent[next++ % recent_count];
            left--;
        }
    }
}

/* Deviation from memberlist, which gossips everything to a dead node. Its address may belong to a
 * node of another cluster by now, so it is sent only what it needs in order to refute. */
static void send_dead(struct rf_swim *swim, const struct rf_node *node)
{
    const struct rf_message message = rf_swim_dead_message(node, swim->self->link.name);
    rf_swim_send_together(swim, node, &message, 1);
}

static bool has_something_to_do(const struct rf_swim *swim)
{
    return swim->needs_own_broadcast || swim->move.rounds_left > 0 || has_broadcasts(swim);
}

/* Deviation from memberlist, which gossips on a fixed timer: after an idle period the first
 * broadcast goes out at once, and the next an interval later. The rate is the same, but an update
 * crosses a quiet cluster at network speed, and an idle node does not wake up. */
void rf_swim_gossip_tick(struct rf_swim *swim, uint64_t now_ns)
{
    if (now_ns < swim->gossip_at_ns || !has_something_to_do(swim)) {
        return;
    }
    swim->gossip_at_ns = now_ns + swim->config.gossip_interval_ns;
    rf_swim_move_round(swim);
    rf_swim_retry_own_broadcast(swim);
    struct gossip_context context = {swim, now_ns};
    struct rf_node *targets[RF_SWIM_GOSSIP_NODES_MAX];
    size_t targets_count = rf_node_table_pick(&swim->nodes, &swim->random, is_gossip_target,
                                              &context, targets, swim->config.gossip_nodes);
    if (now_ns < swim->mass_failure_until_ns) {
        prefer_recent(swim, now_ns, targets, targets_count);
    }
    for (size_t i = 0; i < targets_count && has_broadcasts(swim); i++) {
        if (targets[i]->state == RF_NODE_DEAD) {
            send_dead(swim, targets[i]);
            continue;
        }
        struct builder builder;
        builder_init(&builder);
        builder_fill(swim, &builder, budget_after(swim, 0));
        if (builder.sink.count == 0) {
            break;
        }
        builder_send(swim, &builder, rf_node_destination(targets[i]), takes_crc(targets[i]));
    }
}

uint64_t rf_swim_gossip_deadline_ns(const struct rf_swim *swim)
{
    return has_something_to_do(swim) ? swim->gossip_at_ns : UINT64_MAX;
}
