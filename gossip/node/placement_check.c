/* SPDX-License-Identifier: MIT
 *
 * placement_check.c - keeps a new registry out of a cluster that has another default placement.
 *
 * The registry starts hidden, and judges the first member list before it merges that list. So the
 * cluster never learns of a registry that is refused, and the registry has no members to look up.
 *
 * New registries may find each other first, and their other seeds much later. So until a registry
 * has had members, it goes on previewing its joins, and judges each other cluster that has some.
 */
#include <errno.h>
#include <stdio.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "gossip/codec/tags.h"
#include "gossip/node/node.h"

/* The first list may come from another new registry, so the replies of other seeds count too. */
constexpr uint64_t OTHER_SEEDS_WAIT_NS = 2 * RF_S;
/* Packets and peer streams are for a predecessor at this address. They wait this long for the
 * seeds, and are then answered, because their senders may be the only way into the cluster. */
constexpr uint64_t CONTACT_WAIT_NS = RF_S;

static bool is_running(const struct rf_push_node_state *node)
{
    return node->state == RF_NODE_ALIVE || node->state == RF_NODE_SUSPECT;
}

static bool is_registry(const struct rf_push_node_state *node)
{
    return rf_slice_equal_text(rf_tags_value(node->meta, "group"), RF_REGISTRY_GROUP);
}

/* Returns the default placement of a running registry, or an empty slice for any other node. */
static struct rf_slice placement_of(const struct rf_push_node_state *node, bool *ret_is_go)
{
    if (!is_running(node) || !is_registry(node)) {
        return rf_slice(nullptr, 0);
    }
    const struct rf_slice placement = rf_tags_value(node->meta, RF_PLACEMENT_TAG);
    *ret_is_go = placement.size == 0 &&
                 rf_slice_equal_text(rf_tags_value(node->meta, "replicas"), RF_REPLICAS_GO_TEXT);
    return *ret_is_go ? rf_slice_text("crc32") : placement;
}

/* The majority decides, so that a stray registry blocks no restart. A Go registry wins a tie. */
static int judge(const struct rf_gossip *gossip, struct rf_slice list, struct rf_error *err)
{
    const struct rf_slice own = rf_tags_value(
        rf_slice(gossip->advertise.meta, gossip->advertise.meta_size), RF_PLACEMENT_TAG);
    int agreeing_lead = 0;
    bool has_go_registry = false;
    struct rf_slice name = {};
    struct rf_slice theirs = {};
    struct rf_push_node_state node;
    for (struct rf_unpacker nodes = rf_unpacker(list);
         rf_stream_next_node(&nodes, &node, nullptr);) {
        bool is_go = false;
        const struct rf_slice placement = placement_of(&node, &is_go);
        if (placement.size == 0 || rf_slice_equal_text(node.name, gossip->name)) {
            continue;
        }
        if (rf_slice_equal(placement, own)) {
            agreeing_lead++;
            continue;
        }
        agreeing_lead--;
        if (!has_go_registry) {
            has_go_registry = is_go;
            name = node.name;
            theirs = placement;
        }
    }
    if (agreeing_lead >= (has_go_registry ? 1 : 0)) {
        return 0;
    }
    char name_text[RF_QUOTE_SIZE];
    char theirs_text[RF_QUOTE_SIZE];
    snprintf(name_text, sizeof(name_text), "%.*s", (int)name.size, (const char *)name.data);
    snprintf(theirs_text, sizeof(theirs_text), "%.*s", (int)theirs.size, (const char *)theirs.data);
    rf_text_clean(theirs_text);
    return rf_error_set(err, -EPERM,
                        "the %sregistry %s has another placement, so keys would get other owners "
                        "here; add -placement %s, or -placement %.*s to differ on purpose",
                        has_go_registry ? "Go " : "", RF_QUOTED(name_text), theirs_text,
                        (int)own.size, (const char *)own.data);
}

static bool is_trying_a_seed(const struct rf_gossip *gossip)
{
    for (size_t i = 0; i < gossip->joiner.seeds_count; i++) {
        if (gossip->joiner.seeds[i].state != RF_SEED_IDLE) {
            return true;
        }
    }
    return false;
}

/* Unlike a registry that is alone, such a cluster is no newcomer. */
static bool is_other_cluster_with_members(const struct rf_gossip *gossip, struct rf_slice list)
{
    bool has_members = false;
    struct rf_push_node_state node;
    for (struct rf_unpacker nodes = rf_unpacker(list);
         rf_stream_next_node(&nodes, &node, nullptr);) {
        if (is_running(&node) && rf_slice_equal_text(node.name, gossip->name)) {
            return false;
        }
        has_members |= is_running(&node) && !is_registry(&node);
    }
    return has_members;
}

static bool is_still_empty(struct rf_gossip *gossip)
{
    struct rf_placement_check *check = &gossip->placement_check;
    check->is_empty = check->is_empty && !check->has_had_members(check->context);
    rf_serf_preview_joins(gossip->serf, check->is_empty);
    return check->is_empty;
}

/* A registry without seeds is found by the cluster of its predecessor, which is no newcomer. */
static bool replaces_a_registry(const struct rf_gossip *gossip, struct rf_slice list)
{
    const struct rf_placement_check *check = &gossip->placement_check;
    if (gossip->joiner.seeds_count > 0 || check->has_had_members == nullptr ||
        rf_serf_has_exchanged(gossip->serf) || check->has_had_members(check->context)) {
        return false;
    }
    struct rf_push_node_state node;
    for (struct rf_unpacker nodes = rf_unpacker(list);
         rf_stream_next_node(&nodes, &node, nullptr);) {
        if (is_registry(&node) && rf_address_is_same(&node.address, &gossip->advertised)) {
            return true;
        }
    }
    return false;
}

int rf_driver_check_placement(struct rf_gossip *gossip, uint64_t now_ns,
                              const struct rf_stream_result *result)
{
    struct rf_placement_check *check = &gossip->placement_check;
    if (result->message == nullptr || result->message->type != RF_MESSAGE_PUSH_PULL) {
        return 0;
    }
    const struct rf_slice list = result->message->push_pull.nodes;
    if (gossip->refusal.code == 0 && replaces_a_registry(gossip, list)) {
        return judge(gossip, list, &gossip->refusal);
    }
    if (check->is_pending && rf_driver_lists_others(gossip, list)) {
        check->is_pending = false;
        if (!check->is_established(check->context)) {
            check->seeds_end_ns = now_ns + OTHER_SEEDS_WAIT_NS;
            check->is_empty = true;
            rf_serf_preview_joins(gossip->serf, true);
            return judge(gossip, list, &gossip->refusal);
        }
    } else if (gossip->refusal.code == 0 && result->type == RF_STREAM_RESULT_DONE &&
               is_trying_a_seed(gossip) &&
               ((is_still_empty(gossip) && is_other_cluster_with_members(gossip, list)) ||
                now_ns < check->seeds_end_ns)) {
        return judge(gossip, list, &gossip->refusal);
    }
    return gossip->refusal.code == -EPERM ? -EPERM : 0;
}

void rf_driver_show_if_due(struct rf_gossip *gossip, uint64_t now_ns, bool is_contacted)
{
    struct rf_placement_check *check = &gossip->placement_check;
    if (!check->is_pending) {
        return;
    }
    if (gossip->joiner.has_joined) { /* every seed is this node */
        check->is_pending = false;
        rf_serf_show(gossip->serf);
    } else if (is_contacted &&
               (now_ns >= check->started_ns + CONTACT_WAIT_NS || !is_trying_a_seed(gossip))) {
        rf_serf_show(gossip->serf);
    }
}
