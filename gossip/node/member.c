/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "core/base/clock.h"
#include "core/value/meta.h"
#include "gossip/codec/tags.h"
#include "gossip/node/config.h"
#include "gossip/node/member_list.h"
#include "gossip/node/node.h"
#include "gossip/table/weight_stats.h"

constexpr int POLL_MS = 20; /* polling interval for the end of the broadcast */
/* Time for a live member to receive the intent and refute it: two gossip rounds each way in a
 * large cluster, at 0.5 s per round in the WAN profile. */
constexpr int REFUTE_MS = 4000;

static int copy_name(const char *name, char ret_name[RF_GOSSIP_NAME_SIZE_MAX + 1],
                     struct rf_error *err)
{
    size_t size = strlen(name);
    if (size == 0 || size > RF_GOSSIP_NAME_SIZE_MAX) {
        return rf_error_set(err, RF_ENOTFOUND, "no member has a name of %zu bytes", size);
    }
    memcpy(ret_name, name, size + 1);
    return 0;
}

/* ---- force-leave ---- */

struct force_leave_argument {
    char name[RF_GOSSIP_NAME_SIZE_MAX + 1];
    bool prune;
    enum rf_serf_force_leave_state state;
    struct rf_gossip_force_leave_result result;
};

static int force_leave_begin(struct rf_gossip *gossip, uint64_t now_ns, void *argument,
                             struct rf_error *err)
{
    const struct force_leave_argument *force_leave = argument;
    if (!gossip->is_open) {
        return rf_error_set(err, -ESHUTDOWN, "this node has left");
    }
    return rf_serf_force_leave(gossip->serf, now_ns, force_leave->name, force_leave->prune, err);
}

static int force_leave_poll(struct rf_gossip *gossip, uint64_t, void *argument, struct rf_error *)
{
    struct force_leave_argument *force_leave = argument;
    struct rf_serf_member_view member;
    force_leave->state =
        gossip->is_open ? rf_serf_force_leave_state(gossip->serf) : RF_SERF_FORCE_LEAVE_TIMED_OUT;
    force_leave->result.is_known =
        rf_serf_member_find(gossip->serf, force_leave->name, strlen(force_leave->name), &member);
    if (force_leave->result.is_known) {
        force_leave->result.state = rf_member_state_of(member.status);
    }
    return 0;
}

/* Waits until the intent is broadcast, and the member is gone or has had time to refute. The state
 * machine bounds the broadcast. */
static int force_leave_wait(struct rf_gossip *gossip, struct force_leave_argument *force_leave,
                            struct rf_error *err)
{
    for (unsigned refute_ms = 0;;) {
        int code = rf_driver_call(gossip, force_leave_poll, force_leave, sizeof(*force_leave), err);
        if (code < 0) {
            return code;
        }
        bool is_leaving =
            force_leave->result.is_known && force_leave->result.state == RF_MEMBER_LEAVING;
        if (force_leave->state != RF_SERF_FORCE_LEAVE_PENDING &&
            (!is_leaving || refute_ms >= REFUTE_MS)) {
            break;
        }
        refute_ms += force_leave->state == RF_SERF_FORCE_LEAVE_PENDING ? 0 : POLL_MS;
        rf_clock_sleep(POLL_MS * RF_MS);
    }
    if (force_leave->state == RF_SERF_FORCE_LEAVE_TIMED_OUT) {
        return rf_error_set(err, -ETIMEDOUT,
                            "member '%.128s': applied locally, but the broadcast timed out",
                            force_leave->name);
    }
    return 0;
}

int rf_gossip_force_leave(struct rf_gossip *gossip, const char *name, bool prune,
                          struct rf_gossip_force_leave_result *ret_result, struct rf_error *err)
{
    struct force_leave_argument force_leave = {.prune = prune};
    int code = copy_name(name, force_leave.name, err);
    if (code < 0) {
        return code;
    }
    code = rf_driver_call(gossip, force_leave_begin, &force_leave, sizeof(force_leave), err);
    if (code < 0) {
        return code;
    }
    code = force_leave_wait(gossip, &force_leave, err);
    if (code == 0) {
        *ret_result = force_leave.result;
    }
    return code;
}

/* ---- this node's tags ---- */

static int announce(struct rf_gossip *gossip, uint64_t now_ns, struct rf_slice tags,
                    struct rf_error *err)
{
    const struct rf_advertise before = gossip->advertise;
    uint8_t meta[RF_META_SIZE_MAX];
    int code = rf_advertise_set_tags(&gossip->advertise, tags, meta, &gossip->log, err);
    if (code >= 0) {
        code = rf_serf_set_meta(gossip->serf, now_ns, meta, (size_t)code, err);
    }
    if (code < 0) {
        gossip->advertise = before;
    }
    return code;
}

/* Broadcasts `tags` with one replaced, as by rf_tags_replace. */
static int announce_with(struct rf_gossip *gossip, uint64_t now_ns, struct rf_slice tags,
                         struct rf_gossip_tag tag, struct rf_error *err)
{
    uint8_t bytes[RF_META_SIZE_MAX];
    int size = rf_driver_tags_with(tags, tag, bytes, err);
    return size < 0 ? size : announce(gossip, now_ns, rf_slice(bytes, (size_t)size), err);
}

/* Broadcasts `tags` with those for `health`. */
static int announce_health(struct rf_gossip *gossip, uint64_t now_ns, struct rf_slice tags,
                           const struct rf_gossip_health *health, struct rf_error *err)
{
    int code = RF_ELIMIT;
    for (size_t count = RF_HEALTH_TAGS_COUNT; count > 0 && code == RF_ELIMIT; count--) {
        uint8_t bytes[RF_META_SIZE_MAX];
        const int size = rf_driver_tags_with_health(tags, health, count, bytes, err);
        code = size < 0 ? size : announce(gossip, now_ns, rf_slice(bytes, (size_t)size), err);
    }
    return code;
}

static const struct rf_gossip_tag go_weight = {"replicas", RF_REPLICAS_GO_TEXT};

static struct rf_weight_stats count_members(const struct rf_serf *serf, struct rf_slice tags)
{
    struct rf_weight_stats weights = rf_weight_stats(tags);
    struct rf_serf_member_view member;
    size_t cursor = 0;
    while (rf_serf_member_next(serf, &cursor, &member)) {
        if (rf_member_state_is_active(rf_member_state_of(member.status))) {
            rf_weight_stats_add(&weights, rf_slice(member.name, member.name_size),
                                rf_slice(member.meta, member.meta_size));
        }
    }
    return weights;
}

void rf_driver_review_weight(struct rf_gossip *gossip, uint64_t now_ns)
{
    if (!gossip->checks_weight || !gossip->has_new_registry) {
        return;
    }
    gossip->has_new_registry = false;
    const struct rf_slice tags = rf_slice(gossip->advertise.meta, gossip->advertise.meta_size);
    const struct rf_weight_stats weights = count_members(gossip->serf, tags);
    if (rf_weight_stats_wants_go_weight(&weights)) {
        (void)announce_with(gossip, now_ns, tags, go_weight,
                            nullptr); /* only a Go registry needs it */
    }
}

void rf_driver_give_up_keys(struct rf_gossip *gossip, uint64_t now_ns)
{
    if (!gossip->checks_weight || rf_serf_has_successor(gossip->serf)) {
        return;
    }
    uint8_t bytes[RF_META_SIZE_MAX];
    const int size =
        rf_driver_tags_with(rf_slice(gossip->advertise.meta, gossip->advertise.meta_size),
                            (struct rf_gossip_tag){"replicas", "0"}, bytes, nullptr);
    const struct rf_slice tags = rf_slice(bytes, size < 0 ? 0 : (size_t)size);
    if (size >= 0 && count_members(gossip->serf, tags).go_registry.size == 0) {
        const bool has_weight = rf_tags_value(tags, "weight").size > 0;
        const struct rf_gossip_tag weight = {"weight", has_weight ? "0" : ""};
        (void)announce_with(gossip, now_ns, tags, weight,
                            nullptr); /* the leave moves them anyway */
    }
}

static int fail_gone(const struct rf_gossip *gossip, struct rf_error *err)
{
    if (gossip->refusal.code < 0) {
        return rf_error_set(err, gossip->refusal.code, "%s", gossip->refusal.text);
    }
    return rf_error_set(err, -ESHUTDOWN, "gossip: the node has left");
}

struct tags_argument {
    uint8_t bytes[RF_META_SIZE_MAX];
    size_t size;
};

static int set_tags(struct rf_gossip *gossip, uint64_t now_ns, void *argument, struct rf_error *err)
{
    const struct tags_argument *given = argument;
    struct rf_slice tags = rf_slice(given->bytes, given->size);
    if (!gossip->is_open || gossip->is_leaving) {
        return fail_gone(gossip, err);
    }
    uint8_t bytes[RF_META_SIZE_MAX];
    const struct rf_weight_stats weights =
        gossip->checks_weight ? count_members(gossip->serf, tags) : (struct rf_weight_stats){};
    int code = rf_weight_stats_check(&weights, err);
    if (rf_weight_stats_wants_go_weight(&weights)) {
        code = rf_driver_tags_with(tags, go_weight, bytes, err);
        tags = rf_slice(bytes, code < 0 ? 0 : (size_t)code);
    }
    if (code < 0) {
        return code;
    }
    code = gossip->health.is_unhealthy || gossip->health.has_exited
               ? announce_health(gossip, now_ns, tags, &gossip->health, err)
               : announce(gossip, now_ns, tags, err);
    if (code == 0) {
        gossip->starts_draining = false;
    }
    return code;
}

int rf_gossip_set_tags(struct rf_gossip *gossip, const struct rf_gossip_tag *tags,
                       size_t tags_count, struct rf_error *err)
{
    struct tags_argument argument = {};
    int size = rf_driver_tags_encode(tags, tags_count, argument.bytes, err);
    if (size < 0) {
        return size;
    }
    argument.size = (size_t)size;
    return rf_driver_call(gossip, set_tags, &argument, sizeof(argument), err);
}

static int set_next_weight(struct rf_gossip *gossip, uint64_t now_ns, void *argument,
                           struct rf_error *err)
{
    const int32_t next_weight = *(const int32_t *)argument;
    const struct rf_slice tags = rf_slice(gossip->advertise.meta, gossip->advertise.meta_size);
    if (!gossip->is_open || gossip->is_leaving) {
        return fail_gone(gossip, err);
    }
    char text[sizeof("2147483647")] = "";
    if (next_weight >= 0 && count_members(gossip->serf, tags).go_registry.size > 0) {
        return rf_error_set(err, -EPERM,
                            "next weight %d: weights cannot change while a Go registry is in the "
                            "cluster; replace it first",
                            next_weight);
    }
    if (next_weight >= 0) {
        snprintf(text, sizeof(text), "%d", next_weight);
    }
    return rf_slice_equal_text(rf_tags_value(tags, RF_NEXT_WEIGHT_KEY), text)
               ? 0
               : announce_with(gossip, now_ns, tags,
                               (struct rf_gossip_tag){RF_NEXT_WEIGHT_KEY, text}, err);
}

int rf_gossip_set_next_weight(struct rf_gossip *gossip, int32_t next_weight, struct rf_error *err)
{
    return rf_driver_call(gossip, set_next_weight, &next_weight, sizeof(next_weight), err);
}

static int set_health(struct rf_gossip *gossip, uint64_t now_ns, void *argument,
                      struct rf_error *err)
{
    const struct rf_gossip_health *health = argument;
    const struct rf_slice tags = rf_slice(gossip->advertise.meta, gossip->advertise.meta_size);
    if (!gossip->is_open || gossip->is_leaving) {
        return fail_gone(gossip, err);
    }
    if (health->is_unhealthy == gossip->health.is_unhealthy &&
        health->has_exited == gossip->health.has_exited &&
        health->failure == gossip->health.failure &&
        strcmp(health->output, gossip->health.output) == 0) {
        return 0;
    }
    if (gossip->health.is_unhealthy && !health->is_unhealthy) {
        gossip->advertise.server.is_open = false; /* after a restart it may listen elsewhere */
    }
    int code = announce_health(gossip, now_ns, tags, health, err);
    if (code == 0) {
        gossip->health = *health;
    }
    return code;
}

int rf_gossip_set_health(struct rf_gossip *gossip, const struct rf_gossip_health *health,
                         struct rf_error *err)
{
    struct rf_gossip_health argument = *health;
    return rf_driver_call(gossip, set_health, &argument, sizeof(argument), err);
}

/* Returns true if the list names another node. A hidden node's list is empty, and a seed may be
 * this node. */
static bool count_list(const struct rf_gossip *gossip, struct rf_slice list,
                       struct rf_weight_stats *weights)
{
    bool has_others = false;
    struct rf_push_node_state node;
    struct rf_unpacker nodes = rf_unpacker(list);
    while (rf_stream_next_node(&nodes, &node, nullptr)) {
        has_others |= !rf_slice_equal_text(node.name, gossip->name) ||
                      !rf_address_equal(&node.address, &gossip->advertised);
        if (node.state == RF_NODE_ALIVE || node.state == RF_NODE_SUSPECT) {
            rf_weight_stats_add(weights, node.name, node.meta);
        }
    }
    return has_others;
}

bool rf_driver_lists_others(const struct rf_gossip *gossip, struct rf_slice list)
{
    return count_list(gossip, list, &(struct rf_weight_stats){});
}

int rf_driver_settle_weight(struct rf_gossip *gossip, uint64_t now_ns,
                            const struct rf_stream_message *message, struct rf_error *err)
{
    if (!rf_serf_is_hidden(gossip->serf) || message->type != RF_MESSAGE_PUSH_PULL) {
        return 0;
    }
    const struct rf_slice tags = rf_slice(gossip->advertise.meta, gossip->advertise.meta_size);
    struct rf_weight_stats weights = rf_weight_stats(tags);
    if (!count_list(gossip, message->push_pull.nodes, &weights)) {
        return 0;
    }
    int code = rf_weight_stats_wants_go_weight(&weights)
                   ? announce_with(gossip, now_ns, tags, go_weight, err)
                   : rf_weight_stats_check(&weights, err);
    if (code == 0 && gossip->starts_draining && weights.go_registry.size == 0) {
        code = announce_with(gossip, now_ns,
                             rf_slice(gossip->advertise.meta, gossip->advertise.meta_size),
                             (struct rf_gossip_tag){"replicas", "0"}, err);
    }
    if (code == 0) {
        rf_serf_show(gossip->serf);
    }
    return code;
}
