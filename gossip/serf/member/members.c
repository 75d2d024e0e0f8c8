/* SPDX-License-Identifier: MIT
 *
 * members.c - the member table, status transitions and reaping.
 */
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/grow.h"
#include "gossip/serf/private.h"

constexpr uint64_t RESYNC_PAUSE_NS = RF_S; /* after a failed allocation */

const char *rf_serf_status_name(enum rf_serf_status status)
{
    switch (status) {
    case RF_SERF_NONE:
        return "none";
    case RF_SERF_ALIVE:
        return "alive";
    case RF_SERF_LEAVING:
        return "leaving";
    case RF_SERF_LEFT:
        return "left";
    case RF_SERF_FAILED:
        return "failed";
    }
    return "unknown";
}

/* ---- the member table ---- */

struct rf_member_entry *rf_serf_member(const struct rf_serf *serf, struct rf_slice name)
{
    return (struct rf_member_entry *)rf_name_table_find(&serf->members, name);
}

static void emit(struct rf_serf *serf, const struct rf_member_entry *member,
                 enum rf_member_change change)
{
    struct rf_output output = {.type = RF_OUTPUT_MEMBER,
                               .address = member->address,
                               .bytes = member->meta,
                               .bytes_size = member->meta_size,
                               .name = member->name,
                               .name_size = member->link.name.size,
                               .change = change,
                               .status = (uint8_t)member->status,
                               .status_ltime = member->status_ltime};
    (void)rf_output_put(&serf->out, &output); /* if lost, a resync follows */
}

static void unlink_by_age(struct rf_serf *serf, struct rf_member_entry *member)
{
    rf_list_remove(member->is_old ? &serf->old_members : &serf->recent_members, &member->by_age);
    serf->old_count -= member->is_old;
}

/* Old members do not make broadcasts last longer. */
static void count_members(struct rf_serf *serf)
{
    rf_swim_set_members_count(serf->swim, serf->members.table.count - serf->old_count);
}

static void set_old(struct rf_serf *serf, struct rf_member_entry *member, bool is_old)
{
    if (member->is_old != is_old) {
        unlink_by_age(serf, member);
        rf_list_append(is_old ? &serf->old_members : &serf->recent_members, &member->by_age);
        serf->old_count += is_old;
        member->is_old = is_old;
        count_members(serf);
    }
}

/* A member may become alive from any status. It reaches left only through leaving or failed. */
static bool may_become(enum rf_serf_status from, enum rf_serf_status to)
{
    if (to == RF_SERF_LEFT) {
        return from == RF_SERF_LEAVING || from == RF_SERF_FAILED;
    }
    return to == RF_SERF_ALIVE || from == RF_SERF_ALIVE;
}

void rf_serf_member_change(struct rf_serf *serf, struct rf_member_entry *member,
                           enum rf_serf_status status, enum rf_member_change change)
{
    RF_ASSERT(status != RF_SERF_NONE && serf->status_counts[member->status] > 0);
    RF_ASSERT(serf->members_list[member->list_index] == member);
    RF_ASSERT(may_become(member->status, status));
    bool was_live = rf_member_entry_is_live(member);
    serf->status_counts[member->status]--;
    serf->status_counts[status]++;
    member->status = status;
    member->is_returning = false;
    member->changed_ns = serf->now_ns;
    set_old(serf, member, false);
    if (status == RF_SERF_ALIVE) {
        member->leave_ns = 0;
        member->prune_at_ns = UINT64_MAX;
    } else if (status == RF_SERF_LEAVING) {
        member->leaving_ns = serf->now_ns;
    } else if (was_live) {
        member->leave_ns = serf->now_ns;
    }
    emit(serf, member, change);
}

/* An update from the SWIM layer was lost and will not be repeated: schedules a resync. Returns
 * false. */
static bool lacks_memory(struct rf_serf *serf)
{
    serf->stats.serf_dropped_memory++;
    serf->resync_at_ns = serf->now_ns + RESYNC_PAUSE_NS;
    return false;
}

/* Copies a node's data. Returns false if out of memory, and leaves the member unchanged. */
static bool take_node(struct rf_serf *serf, struct rf_member_entry *member,
                      const struct rf_node *node)
{
    uint8_t *meta = nullptr;
    if (node->meta_size > 0) {
        meta = malloc(node->meta_size);
        if (meta == nullptr) {
            return lacks_memory(serf);
        }
        memcpy(meta, node->meta, node->meta_size);
    }
    free(member->meta);
    member->meta = meta;
    member->meta_size = node->meta_size;
    member->address = node->address;
    memcpy(member->vsn, node->vsn, RF_VSN_SIZE);
    return true;
}

static void member_free(struct rf_member_entry *member)
{
    free(member->meta);
    free(member);
}

void rf_serf_member_erase(struct rf_serf *serf, struct rf_member_entry *member)
{
    RF_ASSERT(serf->members_list[member->list_index] == member);
    RF_ASSERT(!rf_swim_is_self(serf->swim, member->link.name));
    RF_ASSERT(member->status != RF_SERF_ALIVE && serf->status_counts[member->status] > 0);
    size_t last = serf->members.table.count - 1;
    serf->members_list[member->list_index] = serf->members_list[last];
    serf->members_list[member->list_index]->list_index = member->list_index;
    rf_name_table_remove(&serf->members, &member->link);
    serf->status_counts[member->status]--;
    unlink_by_age(serf, member);
    count_members(serf);
    serf->stats.reaped++;
    emit(serf, member, RF_MEMBER_CHANGE_REAP);
    member_free(member);
}

/* Frees a slot in a full table: evicts the oldest tombstone of a random sample. */
static bool evict(struct rf_serf *serf)
{
    constexpr int DRAWS = 64;
    struct rf_member_entry *oldest = nullptr;
    for (int i = 0; i < DRAWS; i++) {
        size_t index = rf_random_below(rf_swim_random(serf->swim), serf->members.table.count);
        struct rf_member_entry *member = serf->members_list[index];
        if (!rf_member_entry_is_live(member) && !rf_swim_is_self(serf->swim, member->link.name) &&
            (oldest == nullptr || member->leave_ns < oldest->leave_ns)) {
            oldest = member;
        }
    }
    serf->stats.serf_dropped_limit++;
    if (oldest != nullptr) {
        rf_serf_member_erase(serf, oldest);
    }
    return oldest != nullptr;
}

static struct rf_member_entry *member_add(struct rf_serf *serf, const struct rf_node *node)
{
    if (serf->members.table.count >= serf->config.members_max && !evict(serf)) {
        return nullptr;
    }
    struct rf_slice name = node->link.name;
    struct rf_member_entry *member = calloc(1, sizeof(*member) + name.size + 1);
    if (member == nullptr ||
        !RF_GROW(serf->members_list, serf->members.table.count, serf->members_capacity) ||
        !take_node(serf, member, node)) {
        goto fail;
    }
    memcpy(member->name, name.data, name.size);
    member->link.name = rf_slice(member->name, name.size);
    member->status = RF_SERF_ALIVE;
    member->prune_at_ns = UINT64_MAX;
    if (!rf_name_table_insert(&serf->members, &member->link)) {
        goto fail;
    }
    rf_previous_nodes_remove(&serf->previous, name);
    member->list_index = serf->members.table.count - 1;
    serf->members_list[member->list_index] = member;
    serf->status_counts[RF_SERF_ALIVE]++;
    rf_list_append(&serf->recent_members, &member->by_age);
    count_members(serf);
    RF_ASSERT(serf->members.table.count <= serf->config.members_max);
    return member;
fail:
    (void)lacks_memory(serf);
    if (member != nullptr) {
        member_free(member);
    }
    return nullptr;
}

/* ---- events from the SWIM layer ---- */

void rf_serf_on_join(struct rf_serf *serf, const struct rf_node *node)
{
    struct rf_member_entry *member = rf_serf_member(serf, node->link.name);
    bool is_leaving = false;
    if (member == nullptr) {
        member = member_add(serf, node);
        if (member == nullptr) {
            return;
        }
        (void)rf_serf_recent_take(serf, node->link.name, &is_leaving, &member->status_ltime);
    } else if (!take_node(serf, member, node)) {
        return;
    }
    rf_serf_member_change(serf, member, is_leaving ? RF_SERF_LEAVING : RF_SERF_ALIVE,
                          RF_MEMBER_CHANGE_JOIN);
}

void rf_serf_on_update(struct rf_serf *serf, const struct rf_node *node)
{
    struct rf_member_entry *member = rf_serf_member(serf, node->link.name);
    if (member != nullptr && take_node(serf, member, node)) {
        emit(serf, member, RF_MEMBER_CHANGE_UPDATE);
    }
}

void rf_serf_on_leave(struct rf_serf *serf, struct rf_slice name)
{
    struct rf_member_entry *member = rf_serf_member(serf, name);
    if (member == nullptr) {
        return;
    }
    const struct rf_node *node = rf_node_table_find(rf_swim_nodes(serf->swim), name);
    if (node != nullptr) {
        member->last_incarnation = node->incarnation;
    }
    if (member->status == RF_SERF_LEAVING) {
        rf_serf_member_change(serf, member, RF_SERF_LEFT, RF_MEMBER_CHANGE_LEAVE);
    } else if (member->status == RF_SERF_ALIVE) {
        rf_serf_member_change(serf, member, RF_SERF_FAILED, RF_MEMBER_CHANGE_FAILED);
    }
}

static bool matches_node(const struct rf_member_entry *member, const struct rf_node *node)
{
    return rf_slice_equal(rf_slice(member->meta, member->meta_size),
                          rf_slice(node->meta, node->meta_size)) &&
           rf_address_equal(&member->address, &node->address) &&
           memcmp(member->vsn, node->vsn, RF_VSN_SIZE) == 0;
}

/* Rebuilds the members from the node table, after events were lost. */
void rf_serf_resync_nodes(struct rf_serf *serf)
{
    for (size_t i = 0; i < rf_swim_nodes(serf->swim)->count; i++) {
        const struct rf_node *node = rf_swim_nodes(serf->swim)->list[i];
        bool is_live = rf_node_is_live(node);
        const struct rf_member_entry *member = rf_serf_member(serf, node->link.name);
        bool was_live = member != nullptr && rf_member_entry_is_live(member);
        if (is_live && was_live) {
            if (!matches_node(member, node)) {
                rf_serf_on_update(serf, node);
            }
        } else if (is_live) {
            rf_serf_on_join(serf, node);
        } else if (was_live) {
            rf_serf_on_leave(serf, node->link.name);
        }
    }
}

/* ---- reaping and reconnecting ---- */

bool rf_serf_is_healthy_at(const struct rf_serf *serf, const struct rf_address *address)
{
    const struct rf_node *node = nullptr;
    while ((node = rf_node_table_at(rf_swim_nodes(serf->swim), address, node)) != nullptr) {
        if (node->state == RF_NODE_ALIVE) {
            return true;
        }
    }
    return false;
}

bool rf_serf_has_healthy_registry(const struct rf_serf *serf)
{
    RF_LIST_EACH(node, &rf_swim_nodes(serf->swim)->registries, struct rf_node, registry_link) {
        if (rf_node_is_alive_other(node, rf_swim_self(serf->swim))) {
            return true;
        }
    }
    return false;
}

uint64_t rf_serf_isolated_ns(const struct rf_serf *serf)
{
    return rf_swim_isolated_ns(serf->swim);
}

bool rf_serf_is_alone(const struct rf_serf *serf)
{
    return rf_serf_alive_count(serf) <= 1 || rf_serf_isolated_ns(serf) != 0;
}

static bool is_reapable(const struct rf_serf *serf, const struct rf_member_entry *member)
{
    if (rf_swim_is_self(serf->swim, member->link.name)) {
        return false;
    }
    uint64_t gone_ns = serf->now_ns - member->leave_ns;
    switch (member->status) {
    case RF_SERF_FAILED:
        /* A node that is alone may be isolated, so it keeps the members that it could reconnect
         * to. */
        return (gone_ns > serf->config.reconnect_timeout_ns && !rf_serf_is_alone(serf)) ||
               member->prune_at_ns <= serf->now_ns;
    case RF_SERF_LEFT:
        return gone_ns > serf->config.tombstone_timeout_ns || member->prune_at_ns <= serf->now_ns;
    case RF_SERF_LEAVING:
        return member->prune_at_ns <= serf->now_ns;
    case RF_SERF_NONE:
    case RF_SERF_ALIVE:
        break;
    }
    return false;
}

void rf_serf_reap(struct rf_serf *serf)
{
    for (size_t i = serf->members.table.count; i-- > 0;) {
        struct rf_member_entry *member = serf->members_list[i];
        if (is_reapable(serf, member)) {
            rf_serf_member_erase(serf, member);
        } else if (!rf_member_entry_is_live(member) &&
                   serf->now_ns - member->changed_ns > serf->config.recent_intent_ns) {
            set_old(serf, member, true);
        }
    }
    rf_serf_recent_expire(serf);
}

/* ---- accessors ---- */

static void view(const struct rf_member_entry *member, struct rf_serf_member_view *ret_member)
{
    *ret_member = (struct rf_serf_member_view){.name = member->name,
                                               .name_size = member->link.name.size,
                                               .address = member->address,
                                               .meta = member->meta,
                                               .meta_size = member->meta_size,
                                               .status = member->status,
                                               .status_ltime = member->status_ltime};
    memcpy(ret_member->vsn, member->vsn, RF_VSN_SIZE);
}

bool rf_serf_member_next(const struct rf_serf *serf, size_t *cursor,
                         struct rf_serf_member_view *ret_member)
{
    if (*cursor >= serf->members.table.count) {
        return false;
    }
    view(serf->members_list[*cursor], ret_member);
    (*cursor)++;
    return true;
}

bool rf_serf_member_find(const struct rf_serf *serf, const char *name, size_t name_size,
                         struct rf_serf_member_view *ret_member)
{
    const struct rf_member_entry *member = rf_serf_member(serf, rf_slice(name, name_size));
    if (member == nullptr) {
        return false;
    }
    view(member, ret_member);
    return true;
}

bool rf_serf_is_alive_at(const struct rf_serf *serf, const struct rf_address *address)
{
    const struct rf_node *node = rf_node_table_at(rf_swim_nodes(serf->swim), address, nullptr);
    for (int i = 0; i < RF_NODES_AT_MAX && node != nullptr; i++) {
        const struct rf_member_entry *member = rf_serf_member(serf, node->link.name);
        if (member != nullptr && member->status == RF_SERF_ALIVE) {
            return true;
        }
        node = rf_node_table_at(rf_swim_nodes(serf->swim), address, node);
    }
    return false;
}

size_t rf_serf_members_count(const struct rf_serf *serf)
{
    return serf->members.table.count;
}

size_t rf_serf_alive_count(const struct rf_serf *serf)
{
    return serf->status_counts[RF_SERF_ALIVE] + serf->status_counts[RF_SERF_LEAVING];
}

void rf_serf_members_fini(struct rf_serf *serf)
{
    for (size_t i = 0; i < serf->members.table.count; i++) {
        member_free(serf->members_list[i]);
    }
    free(serf->members_list);
    rf_name_table_fini(&serf->members);
    rf_serf_recent_fini(serf);
}
