/* SPDX-License-Identifier: MIT
 *
 * serf.c - the Serf state machine: configuration, inputs, leaving and statistics.
 */
#include "gossip/serf/serf.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "gossip/base/settings.h"
#include "gossip/serf/private.h"

/* Gossip rounds by which the leave intent precedes the dead message. If the queue is too busy for
 * that, the intent also travels with the direct notifications of gossip/swim/leave_ack.c. */
constexpr int INTENT_ROUNDS = 5;

static const struct rf_serf_config profiles[] = {
    [RF_GOSSIP_LAN] = {RF_SERF_SETTINGS(RF_SETTING_LAN)},
    [RF_GOSSIP_WAN] = {RF_SERF_SETTINGS(RF_SETTING_WAN)},
    [RF_GOSSIP_LOCAL] = {RF_SERF_SETTINGS(RF_SETTING_LOCAL)},
};

void rf_serf_config_init(struct rf_serf_config *config, enum rf_gossip_profile profile)
{
    RF_ASSERT((size_t)profile < RF_COUNTOF(profiles));
    *config = profiles[profile];
    config->reap_interval_ns = 15000 * RF_MS;
    config->recent_intent_ns = 300000 * RF_MS;
    config->members_max = RF_SERF_MEMBERS_MAX;
    config->intents_max = RF_SERF_INTENTS_MAX;
    rf_swim_config_init(&config->swim, profile);
}

int rf_serf_check_settings(const struct rf_serf_config *config, struct rf_error *err)
{
    const struct rf_setting_range ranges[] = {RF_SERF_SETTINGS(RF_SETTING_RANGE)};
    int code = rf_settings_check(ranges, RF_COUNTOF(ranges), err);
    if (code == 0 && config->reconnect_timeout_ns < config->reconnect_interval_ns) {
        /* Otherwise failed members would be reaped before the first reconnect. */
        return rf_error_set(
            err, -EINVAL,
            "gossip option reconnect-timeout=%s must be at least reconnect-interval=%s",
            RF_DURATION_TEXT(config->reconnect_timeout_ns),
            RF_DURATION_TEXT(config->reconnect_interval_ns));
    }
    return code;
}

static int check_config(const struct rf_serf_config *config, struct rf_error *err)
{
    if (config->members_max < 2 || config->intents_max < 1) {
        return rf_error_set(err, -EINVAL, "members_max %zu, intents_max %zu: allowed from 2 and 1",
                            config->members_max, config->intents_max);
    }
    return rf_serf_check_settings(config, err);
}

static uint32_t departed_incarnation(const void *context, struct rf_slice name)
{
    const struct rf_member_entry *member = rf_serf_member(context, name);
    return member != nullptr ? member->last_incarnation : 0;
}

/* A push/pull also has the intents of the peer's left and failed members. They are buffered here,
 * because their nodes are not merged. */
static bool may_have_departed(const void *context, struct rf_slice name)
{
    const struct rf_serf *serf = context;
    return rf_name_table_find(&serf->intents, name) != nullptr;
}

static void start(struct rf_serf *serf, const struct rf_serf_config *config, uint64_t now_ns)
{
    serf->config = *config;
    serf->config.swim.name = nullptr;
    serf->config.swim.meta = nullptr;
    serf->config.restore = nullptr;
    serf->is_hidden = config->starts_hidden;
    serf->member_time = 1;
    serf->event_time = 1;
    serf->query_time = 1;
    serf->start_ns = now_ns;
    serf->conflict.deadline_ns = UINT64_MAX;
    serf->announce_at_ns = UINT64_MAX;
    serf->leave_at_ns = UINT64_MAX;
    serf->force_leave_until_ns = UINT64_MAX;
    serf->intent_at_ns = UINT64_MAX;
    serf->resync_at_ns = UINT64_MAX;
    serf->reap_at_ns = now_ns + config->reap_interval_ns;
    serf->reconnect_at_ns = now_ns + config->reconnect_interval_ns;
    rf_name_table_init(&serf->members, rf_random_next(rf_swim_random(serf->swim)));
    rf_name_table_init(&serf->intents, rf_random_next(rf_swim_random(serf->swim)));
    rf_previous_nodes_init(&serf->previous, serf->intents.seed);
}

int rf_serf_new(const struct rf_serf_config *config, uint64_t seed, uint64_t now_ns,
                struct rf_serf **ret_serf, struct rf_error *err)
{
    int code = check_config(config, err);
    if (code < 0) {
        return code;
    }
    struct rf_serf *serf = calloc(1, sizeof(*serf));
    if (serf == nullptr) {
        return rf_error_set(err, -ENOMEM, "Serf state of %zu bytes: out of memory", sizeof(*serf));
    }
    struct rf_swim_config swim_config = config->swim;
    swim_config.departed_incarnation = departed_incarnation;
    swim_config.may_have_departed = may_have_departed;
    swim_config.departed_context = serf;
    if (config->restore != nullptr && config->swim.name != nullptr &&
        strcmp(config->restore->name, config->swim.name) == 0) {
        swim_config.incarnation = config->restore->incarnation;
    }
    code = rf_swim_new(&swim_config, &serf->out, seed, now_ns, &serf->swim, err);
    if (code < 0) {
        free(serf);
        return code;
    }
    start(serf, config, now_ns);
    rf_serf_begin(serf, now_ns);
    rf_serf_end(serf);
    if (rf_serf_member(serf, rf_swim_self(serf->swim)->link.name) == nullptr ||
        (config->restore != nullptr && rf_serf_restore(serf, config->restore) < 0)) {
        rf_serf_free(serf);
        return rf_error_set(err, -ENOMEM, "node '%s': out of memory", config->swim.name);
    }
    *ret_serf = serf;
    return 0;
}

void rf_serf_free(struct rf_serf *serf)
{
    if (serf == nullptr) {
        return;
    }
    rf_serf_members_fini(serf);
    rf_previous_nodes_fini(&serf->previous);
    rf_serf_events_fini(serf);
    rf_swim_free(serf->swim);
    rf_records_fini(&serf->out);
    rf_serf_own_queries_fini(serf);
    free(serf->conflict.voters);
    free(serf->reply);
    free(serf);
}

/* ---- start and end of an input ---- */

/* After a pause, replies that are buffered in the sockets still count. */
static void shift_timers(struct rf_serf *serf, uint64_t pause_ns)
{
    if (serf->conflict.deadline_ns != UINT64_MAX) {
        serf->conflict.deadline_ns += pause_ns;
    }
    if (serf->leave_at_ns != UINT64_MAX) {
        serf->leave_at_ns += pause_ns;
    }
}

void rf_serf_begin(struct rf_serf *serf, uint64_t now_ns)
{
    RF_ASSERT(now_ns >= serf->now_ns && !serf->is_in_input);
    serf->is_in_input = true;
    serf->now_ns = now_ns;
    shift_timers(serf, rf_swim_time(serf->swim, now_ns));
    if (serf->out.count == 0 && !serf->out.is_lost) {
        rf_records_clear(&serf->out);
    }
    free(serf->reply);
    serf->reply = nullptr;
}

static void leave_step(struct rf_serf *serf);

static void force_leave_step(struct rf_serf *serf)
{
    if (serf->force_leave_until_ns == UINT64_MAX) {
        return;
    }
    if (rf_swim_broadcast_finished(serf->swim, RF_QUEUE_INTENTS, RF_BROADCAST_FORCE_LEAVE)) {
        serf->force_leave_until_ns = UINT64_MAX;
        serf->force_leave_timed_out = false;
    } else if (serf->force_leave_until_ns <= serf->now_ns) {
        serf->force_leave_until_ns = UINT64_MAX;
        serf->force_leave_timed_out = true;
    }
}

void rf_serf_end(struct rf_serf *serf)
{
    rf_serf_drain(serf);
    leave_step(serf);
    force_leave_step(serf);
    rf_serf_drain(serf);
    RF_ASSERT((rf_swim_self(serf->swim)->state == RF_NODE_LEFT) ==
              (serf->leave_step >= RF_LEAVE_SWIM));
    serf->is_in_input = false;
}

bool rf_serf_next(struct rf_serf *serf, struct rf_output *ret_output)
{
    RF_ASSERT(!serf->is_in_input);
    return rf_output_next(&serf->out, ret_output);
}

/* ---- events from the SWIM layer ---- */

static void rebroadcast(struct rf_serf *serf, size_t queue_index, struct rf_slice bytes)
{
    (void)rf_swim_queue_user(serf->swim, queue_index, bytes, RF_BROADCAST_QUIET);
    /* counted if dropped */
}

/* Relays only query responses. Any other message would appear to come from this node. */
static void on_relay(struct rf_serf *serf, const struct rf_serf_relay *relay)
{
    serf->stats.relays_received++;
    if (relay->dest.ip_size == 0 || relay->dest.port == 0 || relay->message.size == 0 ||
        relay->message.size > RF_QUERY_RESPONSE_SIZE_MAX ||
        relay->message.data[0] != RF_SERF_QUERY_RESPONSE) {
        serf->stats.serf_dropped_malformed++;
        return;
    }
    if (rf_swim_may_send_to(serf->swim, &relay->dest)) {
        rf_swim_send_user(serf->swim, &relay->dest, relay->message);
    }
}

void rf_serf_on_user(struct rf_serf *serf, struct rf_slice bytes)
{
    struct rf_serf_message message;
    int code = rf_serf_message_decode(bytes, &message);
    if (code < 0) {
        rf_serf_dropped(serf, code);
        return;
    }
    switch (message.type) {
    case RF_SERF_LEAVE:
        serf->stats.intents_received++;
        if (rf_serf_leave_intent(serf, message.leave.ltime, message.leave.node,
                                 message.leave.prune)) {
            rebroadcast(serf, RF_QUEUE_INTENTS, bytes);
        }
        break;
    case RF_SERF_JOIN:
        serf->stats.intents_received++;
        if (rf_serf_join_intent(serf, message.join.ltime, message.join.node)) {
            rebroadcast(serf, RF_QUEUE_INTENTS, bytes);
        }
        break;
    case RF_SERF_USER_EVENT:
        serf->stats.events_received++;
        if (rf_serf_event_new(serf, message.user_event.ltime, message.user_event.name,
                              message.user_event.payload)) {
            rebroadcast(serf, RF_QUEUE_EVENTS, bytes);
        }
        break;
    case RF_SERF_QUERY:
        serf->stats.queries_received++;
        (void)rf_serf_on_query(serf, &message.query, bytes); /* it rebroadcasts by itself */
        break;
    case RF_SERF_QUERY_RESPONSE:
        serf->stats.responses_received++;
        rf_serf_on_response(serf, &message.query_response);
        break;
    case RF_SERF_RELAY:
        on_relay(serf, &message.relay);
        break;
    case RF_SERF_PUSH_PULL:
    case RF_SERF_CONFLICT_RESPONSE:
    case RF_SERF_KEY_REQUEST:
    case RF_SERF_KEY_RESPONSE:
        serf->stats.serf_dropped_unknown++; /* not valid as a top-level message */
        break;
    }
}

static void on_node(struct rf_serf *serf, const struct rf_swim_event *event)
{
    const struct rf_node *node = rf_node_table_find(rf_swim_nodes(serf->swim), event->name);
    if (event->type == RF_SWIM_EVENT_LEAVE) {
        rf_serf_on_leave(serf, event->name);
    } else if (node != nullptr && event->type == RF_SWIM_EVENT_JOIN) {
        rf_serf_on_join(serf, node);
    } else if (node != nullptr) {
        rf_serf_on_update(serf, node);
    }
}

static void on_swim_left(struct rf_serf *serf, bool is_confirmed)
{
    RF_ASSERT(serf->leave_step >= RF_LEAVE_SWIM);
    if (serf->leave_step == RF_LEAVE_SWIM) {
        serf->leave_code = is_confirmed ? 0 : -EHOSTUNREACH;
        serf->leave_step = RF_LEAVE_PROPAGATE;
        serf->leave_at_ns = serf->now_ns + serf->config.leave_propagate_ns;
    }
}

/* Nothing called here queues another event, so the event's strings stay valid. */
void rf_serf_drain(struct rf_serf *serf)
{
    RF_ASSERT(serf->is_in_input);
    struct rf_swim_event event;
    while (rf_swim_next(serf->swim, &event)) {
        switch (event.type) {
        case RF_SWIM_EVENT_JOIN:
        case RF_SWIM_EVENT_LEAVE:
        case RF_SWIM_EVENT_UPDATE:
            on_node(serf, &event);
            break;
        case RF_SWIM_EVENT_CONFLICT:
            rf_serf_on_conflict(serf, event.name, &event.address);
            break;
        case RF_SWIM_EVENT_USER:
            rf_serf_on_user(serf, event.bytes);
            break;
        case RF_SWIM_EVENT_LEFT:
            on_swim_left(serf, event.is_confirmed);
            break;
        case RF_SWIM_EVENT_PUSH_PULL:
            rf_serf_open_push_pull(serf, &event);
            break;
        case RF_SWIM_EVENT_NOTICE:
            rf_output_notice(&serf->out, event.notice, event.name, &event.address, event.text);
            break;
        case RF_SWIM_EVENT_LOST:
            rf_serf_resync_nodes(serf);
            break;
        }
    }
}

/* ---- inputs ---- */

void rf_serf_packet_begin(struct rf_serf *serf, size_t size)
{
    rf_swim_packet_begin(serf->swim, size);
}

void rf_serf_receive(struct rf_serf *serf, uint64_t now_ns, const struct rf_address *from,
                     const uint8_t *data, size_t size)
{
    rf_serf_begin(serf, now_ns);
    rf_swim_receive(serf->swim, now_ns, from, rf_slice(data, size));
    rf_serf_end(serf);
}

void rf_serf_key_done(struct rf_serf *serf, uint64_t now_ns, uint64_t request_id,
                      const struct rf_serf_key_result *result)
{
    rf_serf_begin(serf, now_ns);
    rf_serf_answer_key_request(serf, request_id, result);
    rf_serf_end(serf);
}

int rf_serf_set_meta(struct rf_serf *serf, uint64_t now_ns, const uint8_t *meta, size_t meta_size,
                     struct rf_error *err)
{
    if (meta_size > RF_META_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "metadata of %zu bytes, allowed %d", meta_size,
                            RF_META_SIZE_MAX);
    }
    if (serf->leave_step != RF_LEAVE_NOT) {
        return rf_error_set(err, -ESHUTDOWN, "metadata: this node is leaving");
    }
    const struct rf_node *self = rf_swim_self(serf->swim);
    if (rf_slice_equal(rf_slice(meta, meta_size), rf_slice(self->meta, self->meta_size))) {
        return 0;
    }
    rf_serf_begin(serf, now_ns);
    int code = rf_swim_update(serf->swim, now_ns, rf_slice(meta, meta_size));
    rf_serf_end(serf);
    if (code < 0) {
        return rf_error_set(err, code, "metadata of %zu bytes: %s", meta_size, rf_strerror(code));
    }
    return 0;
}

int rf_serf_move(struct rf_serf *serf, uint64_t now_ns, const struct rf_address *address,
                 const uint8_t *meta, size_t meta_size, struct rf_error *err)
{
    if (rf_address_equal(address, &rf_swim_self(serf->swim)->address)) {
        return rf_serf_set_meta(serf, now_ns, meta, meta_size, err);
    }
    if (serf->leave_step != RF_LEAVE_NOT) {
        return rf_error_set(err, -ESHUTDOWN, "address: this node is leaving");
    }
    rf_serf_begin(serf, now_ns);
    int code = rf_swim_move(serf->swim, now_ns, address, rf_slice(meta, meta_size));
    if (code == 0 && serf->is_hidden) {
        rf_swim_move_silently(serf->swim); /* the leave could hit another node with this name */
    }
    rf_serf_end(serf);
    return code < 0 ? rf_error_set(err, code, "address: %s", rf_strerror(code)) : 0;
}

/* ---- leaving ---- */

static void leave_swim(struct rf_serf *serf)
{
    RF_ASSERT(serf->leave_step == RF_LEAVE_INTENT);
    serf->leave_step = RF_LEAVE_SWIM;
    serf->leave_at_ns = UINT64_MAX; /* the SWIM layer times this step */
    uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX];
    rf_swim_leave(serf->swim, serf->now_ns, rf_serf_own_intent(serf, bytes),
                  serf->config.broadcast_timeout_ns);
}

/* Advances to the next step of the leave if the current one is complete. */
static void leave_step(struct rf_serf *serf)
{
    if (serf->leave_step == RF_LEAVE_INTENT &&
        (rf_swim_broadcast_finished(serf->swim, RF_QUEUE_INTENTS, RF_BROADCAST_LEAVE) ||
         serf->leave_at_ns <= serf->now_ns)) {
        leave_swim(serf);
    } else if (serf->leave_step == RF_LEAVE_PROPAGATE && serf->leave_at_ns <= serf->now_ns) {
        serf->leave_step = RF_LEAVE_DONE;
        serf->leave_at_ns = UINT64_MAX;
        struct rf_output output = {.type = RF_OUTPUT_LEFT, .code = serf->leave_code};
        if (!rf_output_put(&serf->out, &output)) {
            serf->leave_step = RF_LEAVE_PROPAGATE; /* retry on the next input */
            serf->leave_at_ns = serf->now_ns + 1;
        }
    }
}

int rf_serf_leave(struct rf_serf *serf, uint64_t now_ns, struct rf_error *err)
{
    if (serf->leave_step == RF_LEAVE_DONE) {
        return 0;
    }
    if (serf->leave_step != RF_LEAVE_NOT) {
        return rf_error_set(err, -EALREADY, "this node is already leaving");
    }
    rf_serf_begin(serf, now_ns);
    serf->leave_step = RF_LEAVE_INTENT;
    rf_serf_announce_leave(serf);
    if (rf_serf_others_alive(serf) > 0 && !rf_swim_has_successor(serf->swim)) {
        /* Not in Serf. If gossip brings the `dead` message first, a registry reports a failure. */
        uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX];
        const struct rf_message intent = {.type = RF_MESSAGE_USER,
                                          .user = rf_serf_own_intent(serf, bytes)};
        rf_swim_send_to_registries(serf->swim, &intent, 1);
        serf->leave_at_ns =
            now_ns + rf_earlier(serf->config.broadcast_timeout_ns,
                                INTENT_ROUNDS * serf->config.swim.gossip_interval_ns);
    } else {
        leave_swim(serf);
    }
    rf_serf_end(serf);
    return 0;
}

/* ---- statistics and isolation ---- */

void rf_serf_get_stats(const struct rf_serf *serf, struct rf_serf_stats *ret_stats)
{
    *ret_stats = serf->stats;
    rf_swim_get_stats(serf->swim, &ret_stats->swim);
    ret_stats->members = serf->members.table.count;
    ret_stats->members_failed = serf->status_counts[RF_SERF_FAILED];
    ret_stats->members_left = serf->status_counts[RF_SERF_LEFT];
    ret_stats->snapshot_peers = serf->previous.count;
    ret_stats->intents = serf->intents.table.count;
    ret_stats->intent_queue_depth = rf_swim_queue_count(serf->swim, RF_QUEUE_INTENTS);
    ret_stats->query_queue_depth = rf_swim_queue_count(serf->swim, RF_QUEUE_QUERIES);
    ret_stats->event_queue_depth = rf_swim_queue_count(serf->swim, RF_QUEUE_EVENTS);
    ret_stats->event_bytes = serf->event_bytes;
    ret_stats->queries_kept = rf_serf_queries_kept(serf);
    ret_stats->member_time = serf->member_time;
    ret_stats->event_time = serf->event_time;
    ret_stats->query_time = serf->query_time;
}

void rf_serf_set_isolation(struct rf_serf *serf, uint64_t now_ns, struct rf_gossip_isolation mode)
{
    rf_serf_begin(serf, now_ns);
    rf_swim_set_isolation(serf->swim, now_ns, mode);
    if (!mode.is_monitoring) {
        rf_swim_verify(serf->swim, now_ns, mode.absences_count);
    }
    rf_serf_end(serf);
}

struct rf_gossip_verified rf_serf_verified(const struct rf_serf *serf)
{
    return rf_swim_verified(serf->swim);
}
