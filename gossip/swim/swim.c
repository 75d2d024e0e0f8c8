/* SPDX-License-Identifier: MIT
 *
 * swim.c - the SWIM state machine: configuration, inputs and statistics.
 */
#include "gossip/swim/swim.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "gossip/base/settings.h"
#include "gossip/swim/private.h"

constexpr int OVERHEAD_MAX = 512; /* the longest label plus encryption take 302 */

static const struct rf_swim_config profiles[] = {
    [RF_GOSSIP_LAN] = {.tcp_timeout_ns = 10000 * RF_MS,
                       .gossip_to_the_dead_ns = 30000 * RF_MS,
                       .indirect_checks = 3,
                       .retransmit_mult = 4,
                       RF_SWIM_SETTINGS(RF_SETTING_LAN)},
    [RF_GOSSIP_WAN] = {.tcp_timeout_ns = 30000 * RF_MS,
                       .gossip_to_the_dead_ns = 60000 * RF_MS,
                       .indirect_checks = 3,
                       .retransmit_mult = 4,
                       RF_SWIM_SETTINGS(RF_SETTING_WAN)},
    [RF_GOSSIP_LOCAL] = {.tcp_timeout_ns = 1000 * RF_MS,
                         .gossip_to_the_dead_ns = 15000 * RF_MS,
                         .indirect_checks = 1,
                         .retransmit_mult = 2,
                         RF_SWIM_SETTINGS(RF_SETTING_LOCAL)},
};

void rf_swim_config_init(struct rf_swim_config *config, enum rf_gossip_profile profile)
{
    RF_ASSERT((size_t)profile < RF_COUNTOF(profiles));
    *config = profiles[profile];
    memcpy(config->vsn, rf_vsn_ours, RF_VSN_SIZE);
    config->suspicion_max_timeout_mult = 6;
    config->awareness_max = 8;
    /* Shorter pauses are harmless, because buffered packets are read before timers run. */
    config->pause_threshold_ns = config->probe_timeout_ns / 2;
    config->tcp_pings = true;
    config->packet_size = RF_PACKET_BUDGET;
    config->nodes_max = RF_SWIM_NODES_MAX;
    config->queue_max = RF_SWIM_NODES_MAX;
}

int rf_swim_name_check(const char *name, struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    if (name == nullptr || name[0] == '\0') {
        return rf_error_set(err, -EINVAL, "no node name, expected 1..%d bytes",
                            RF_SWIM_OWN_NAME_SIZE_MAX);
    }
    if (strlen(name) > RF_SWIM_OWN_NAME_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "node name %s: %zu bytes, allowed 1..%d",
                            rf_text_quote(name, quoted), strlen(name), RF_SWIM_OWN_NAME_SIZE_MAX);
    }
    if (!rf_text_is_printable(name)) {
        return rf_error_set(err, -EINVAL, "node name %s: only printable characters are allowed",
                            rf_text_quote(name, quoted));
    }
    return 0;
}

int rf_swim_check_settings(const struct rf_swim_config *config, struct rf_error *err)
{
    const struct rf_setting_range ranges[] = {RF_SWIM_SETTINGS(RF_SETTING_RANGE)};
    int code = rf_settings_check(ranges, RF_COUNTOF(ranges), err);
    if (code == 0 && config->probe_timeout_ns >= config->probe_interval_ns) {
        /* Otherwise no time would remain for indirect pings. */
        return rf_error_set(err, -EINVAL,
                            "gossip option probe-timeout=%s must be less than probe-interval=%s",
                            RF_DURATION_TEXT(config->probe_timeout_ns),
                            RF_DURATION_TEXT(config->probe_interval_ns));
    }
    return code;
}

static int check_sizes(const struct rf_swim_config *config, struct rf_error *err)
{
    const struct rf_setting_range ranges[] = {
        {"packet_size", config->packet_size, RF_SWIM_PACKET_SIZE_MIN, RF_SWIM_PACKET_SIZE_MAX, 1},
        {"packet_overhead", config->packet_overhead, 0, OVERHEAD_MAX, 1},
        {"nodes_max", config->nodes_max, 1, RF_PUSH_PULL_NODES_MAX, 1},
        {"queue_max", config->queue_max, 1, RF_PUSH_PULL_NODES_MAX, 1},
    };
    return rf_settings_check(ranges, RF_COUNTOF(ranges), err);
}

static int check_config(const struct rf_swim_config *config, struct rf_error *err)
{
    int code = rf_swim_name_check(config->name, err);
    if (code < 0) {
        return code;
    }
    if ((config->address.ip_size != 4 && config->address.ip_size != 16) ||
        config->address.port == 0) {
        return rf_error_set(
            err, -EINVAL,
            "address: an ip of %u bytes and port %u, expected 4 or 16 bytes and a port above 0",
            config->address.ip_size, config->address.port);
    }
    if (config->meta_size > RF_META_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "metadata of %zu bytes, allowed %d", config->meta_size,
                            RF_META_SIZE_MAX);
    }
    if (!rf_vsn_is_valid(config->vsn)) {
        return rf_error_set(err, -EINVAL, "version vector %u..%u %u, %u..%u %u is invalid",
                            config->vsn[0], config->vsn[1], config->vsn[2], config->vsn[3],
                            config->vsn[4], config->vsn[5]);
    }
    code = rf_swim_check_settings(config, err);
    if (code < 0) {
        return code;
    }
    return check_sizes(config, err);
}

/* The order of random draws must not change, so that equal seeds give equal runs. */
static void start(struct rf_swim *swim, const struct rf_swim_config *config, uint64_t now_ns)
{
    rf_node_table_init(&swim->nodes, config->nodes_max, rf_random_next(&swim->random));
    uint64_t queue_seed = rf_random_next(&swim->random);
    /* The payload of an otherwise empty packet. */
    size_t size_max = config->packet_size - 2 - config->packet_overhead - 2;
    rf_broadcast_init(&swim->queue, config->queue_max, size_max, queue_seed);
    for (size_t i = 0; i < RF_SWIM_USER_QUEUES; i++) {
        rf_broadcast_init(&swim->user_queues[i], RF_SWIM_USER_QUEUE_MAX, size_max - 1, queue_seed);
    }
    /* Without a wall clock, use a random phase. */
    swim->clock_offset_ns =
        config->wall_ns == 0 ? rf_random_next(&swim->random) / 2 : config->wall_ns - now_ns;
    swim->probe_phase = rf_random_next(&swim->random);
    swim->probe_at_ns = rf_swim_next_probe_ns(swim, now_ns);
    swim->gossip_at_ns = now_ns + rf_random_below(&swim->random, config->gossip_interval_ns);
    swim->push_pull_at_ns = now_ns + rf_random_below(&swim->random, config->push_pull_interval_ns);
}

/* Adds this node through an alive message, like any other. */
static int add_self(struct rf_swim *swim, const struct rf_swim_config *config, uint64_t now_ns)
{
    int code = 0;
    struct rf_slice name = rf_slice_text(config->name);
    swim->self = rf_node_table_add(&swim->nodes, name, &swim->random, &code);
    if (swim->self == nullptr) {
        return code;
    }
    rf_node_table_set_address(&swim->nodes, swim->self, &config->address);
    swim->self->incarnation = swim->incarnation;
    memcpy(swim->self->vsn, config->vsn, RF_VSN_SIZE);
    return rf_swim_update(swim, now_ns, rf_slice(config->meta, config->meta_size));
}

int rf_swim_new(const struct rf_swim_config *config, struct rf_records *out, uint64_t seed,
                uint64_t now_ns, struct rf_swim **ret_swim, struct rf_error *err)
{
    int code = check_config(config, err);
    if (code < 0) {
        return code;
    }
    struct rf_swim *swim = malloc(sizeof(*swim));
    if (swim == nullptr) {
        return rf_error_set(err, -ENOMEM, "node '%s': out of memory", config->name);
    }
    *swim = (struct rf_swim){
        .config = *config,
        .random = {.state = seed},
        .out = out,
        .started_ns = now_ns,
        .leave_deadline_ns = UINT64_MAX,
        .catch_up_at_ns = UINT64_MAX,
        .claims_at_ns = UINT64_MAX,
        .verification.step_at_ns = UINT64_MAX,
        .reverse_syncs_left = RF_SWIM_REVERSE_SYNCS_MAX,
        .last_input_ns = now_ns,
        .recent_senders = {.last = {{.at_ns =
                                         now_ns}}}, /* give peers time to send their first packet */
        .user_members_count = 1,
        /* Reserve the last incarnation for a refutation. */
        .incarnation = config->incarnation < UINT32_MAX - 1 ? config->incarnation : UINT32_MAX - 2,
    };
    swim->config.name = nullptr;
    swim->config.meta = nullptr;
    start(swim, config, now_ns);
    code = add_self(swim, config, now_ns);
    if (code < 0) {
        rf_swim_free(swim);
        return rf_error_set(err, code, "node '%s': out of memory", config->name);
    }
    *ret_swim = swim;
    return 0;
}

void rf_swim_free(struct rf_swim *swim)
{
    if (swim == nullptr) {
        return;
    }
    rf_node_table_fini(&swim->nodes);
    rf_broadcast_fini(&swim->queue);
    for (size_t i = 0; i < RF_SWIM_USER_QUEUES; i++) {
        rf_broadcast_fini(&swim->user_queues[i]);
    }
    rf_records_fini(&swim->events);
    rf_probe_schedule_fini(&swim->schedule);
    rf_suspects_fini(&swim->suspects);
    free(swim->relays);
    rf_swim_claims_fini(swim);
    free(swim);
}

/* ---- inputs ---- */

static void on_user(struct rf_swim *swim, struct rf_slice body)
{
    const struct rf_swim_event event = {.type = RF_SWIM_EVENT_USER, .bytes = body};
    if (!rf_swim_emit(swim, &event)) {
        swim->stats.dropped_memory++;
    }
}

static bool is_named(struct rf_swim *swim, struct rf_slice node)
{
    if (node.size == 0) {
        swim->stats.dropped_malformed++;
    }
    return node.size > 0;
}

/* Sequence numbers are unique, so at most one of these matches. */
static void on_ack(struct rf_swim *swim, uint64_t now_ns, const struct rf_ack *ack)
{
    if (!rf_swim_probe_acked(swim, ack) && !rf_swim_relay_acked(swim, ack->seq_no)) {
        rf_swim_claims_acked(swim, now_ns, ack->seq_no);
        rf_swim_isolation_acked(swim, ack->seq_no);
        rf_swim_leave_ack_received(swim, ack->seq_no);
    }
}

void rf_swim_packet_begin(struct rf_swim *swim, size_t size)
{
    swim->has_packet = true;
    swim->is_misdirected = false;
    swim->reply_bytes_left = size;
    swim->has_acked = false;
}

static void handle(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                   const struct rf_message *message)
{
    switch (message->type) {
    case RF_MESSAGE_PING:
        swim->stats.pings_received++;
        rf_swim_on_ping(swim, now_ns, from, &message->ping);
        break;
    case RF_MESSAGE_INDIRECT_PING:
        swim->stats.indirect_pings_received++;
        rf_swim_on_indirect_ping(swim, now_ns, from, &message->indirect_ping);
        break;
    case RF_MESSAGE_ACK:
        swim->stats.acks_received++;
        on_ack(swim, now_ns, &message->ack);
        break;
    case RF_MESSAGE_NACK:
        swim->stats.nacks_received++;
        rf_swim_on_nack(swim, now_ns, &message->nack);
        break;
    case RF_MESSAGE_SUSPECT:
        swim->stats.suspects_received++;
        if (is_named(swim, message->suspect.node)) {
            rf_swim_suspect(swim, now_ns, &message->suspect);
        }
        break;
    case RF_MESSAGE_ALIVE:
        swim->stats.alives_received++;
        if (is_named(swim, message->alive.node) && message->alive.address.ip_size > 0) {
            rf_swim_alive(swim, now_ns, &message->alive, false);
        }
        break;
    case RF_MESSAGE_DEAD:
        swim->stats.deads_received++;
        if (is_named(swim, message->dead.node)) {
            rf_swim_dead(swim, now_ns, &message->dead);
        }
        break;
    case RF_MESSAGE_USER:
        swim->stats.users_received++;
        on_user(swim, message->user);
        break;
    case RF_MESSAGE_PUSH_PULL:
    case RF_MESSAGE_COMPOUND:
    case RF_MESSAGE_COMPRESS:
    case RF_MESSAGE_ENCRYPT:
    case RF_MESSAGE_HAS_CRC:
    case RF_MESSAGE_ERR:
    case RF_MESSAGE_HAS_LABEL:
        swim->stats.dropped_unknown++; /* envelope and stream types are invalid here */
        break;
    }
}

void rf_swim_receive(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                     struct rf_slice bytes)
{
    (void)rf_swim_time(swim, now_ns);
    if (!swim->has_packet) {
        swim->reply_bytes_left = bytes.size + swim->config.packet_overhead;
        swim->has_acked = false;
    }
    RF_ASSERT(now_ns == swim->last_input_ns);
    if (swim->is_misdirected) {
        return; /* the piggybacked gossip may be that of another cluster */
    }
    struct rf_message message;
    int code = rf_message_decode(bytes, &message);
    if (code < 0) {
        if (code == RF_EUNSUPPORTED) {
            swim->stats.dropped_unknown++;
        } else {
            swim->stats.dropped_malformed++;
        }
        return;
    }
    rf_recent_senders_add(&swim->recent_senders, &swim->nodes, from, now_ns);
    handle(swim, now_ns, from, &message);
}

bool rf_swim_on_stream(struct rf_swim *swim, const struct rf_stream_message *message)
{
    swim->stats.users_received += message->type == RF_MESSAGE_USER;
    swim->stats.pings_received += message->type == RF_MESSAGE_PING;
    return message->type != RF_MESSAGE_PING || rf_swim_answers_to(swim, message->ping.node);
}

bool rf_swim_exchange_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code,
                           const struct rf_ack *ack, struct rf_swim_exchange *ret_exchange)
{
    RF_ASSERT(ack == nullptr || code == 0);
    if (ack != nullptr) {
        rf_swim_ping_acked(swim, exchange_id, ack->seq_no);
    } else if (code == -ECONNREFUSED) {
        rf_swim_ping_refused(swim, now_ns, exchange_id);
    }
    int result = ack != nullptr || code < 0 ? code : RF_EMALFORMED;
    rf_swim_claims_tcp_done(swim, now_ns, exchange_id, result);
    rf_swim_isolation_tcp_done(swim, exchange_id, result);
    return rf_swim_exchange_take(swim, exchange_id, ret_exchange) &&
           ret_exchange->purpose != RF_EXCHANGE_PING;
}

void rf_swim_push_pull_done(struct rf_swim *swim, uint64_t now_ns,
                            const struct rf_swim_exchange *exchange, int code)
{
    swim->stats.push_pulls_failed += code < 0;
    if (code == 0) {
        rf_swim_verify_exchanged(swim, now_ns);
    }
    if (code == 0 && exchange->purpose != RF_EXCHANGE_PERIODIC) {
        rf_swim_catch_up(swim, now_ns, false); /* we joined, or a partition may have healed */
        rf_swim_isolation_exchanged(swim, now_ns, &exchange->address);
    }
}

/* ---- accessors ---- */

const struct rf_node *rf_swim_self(const struct rf_swim *swim)
{
    return swim->self;
}

const struct rf_node_table *rf_swim_nodes(const struct rf_swim *swim)
{
    return &swim->nodes;
}

struct rf_random *rf_swim_random(struct rf_swim *swim)
{
    return &swim->random;
}

uint64_t rf_swim_pinged_by_name_ns(const struct rf_swim *swim)
{
    return swim->pinged_by_name_ns;
}

uint64_t rf_swim_isolated_ns(const struct rf_swim *swim)
{
    return swim->isolation.since_ns;
}

void rf_swim_get_stats(const struct rf_swim *swim, struct rf_swim_stats *ret_stats)
{
    *ret_stats = swim->stats;
    ret_stats->broadcasts_dropped = swim->queue.dropped;
    for (size_t i = 0; i < RF_SWIM_USER_QUEUES; i++) {
        ret_stats->broadcasts_dropped += swim->user_queues[i].dropped;
    }
    ret_stats->nodes = swim->nodes.count;
    ret_stats->nodes_suspect = swim->nodes.state_counts[RF_NODE_SUSPECT];
    ret_stats->relays = swim->relays_count;
    ret_stats->exchanges = swim->exchanges_count;
    ret_stats->queue_depth = swim->queue.count;
    ret_stats->awareness_score = swim->awareness;
}
