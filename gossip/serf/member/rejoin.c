/* SPDX-License-Identifier: MIT
 *
 * rejoin.c - saves and restores the snapshot, and reconnects to heal a partitioned cluster.
 *
 * Nodes from a snapshot are not members until the cluster confirms them. Until then they are
 * invisible to the application, and are contacted like failed members. Member lists thus stay equal
 * even if a member was pruned while this node was down.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"

/* ---- restoring ---- */

static void restore_clocks(struct rf_serf *serf, const struct rf_snapshot_clocks *clocks)
{
    /* 0 means unknown; clocks start at 1. */
    serf->member_time = MAX(clocks->member_time, 1);
    serf->event_time = MAX(clocks->event_time, 1);
    serf->query_time = MAX(clocks->query_time, 1);
    serf->event_time_min = clocks->event_time;
    serf->query_time_min = clocks->query_time;
}

int rf_serf_restore(struct rf_serf *serf, const struct rf_snapshot *snapshot)
{
    RF_ASSERT(serf->members.table.count == 1 && serf->previous.count == 0); /* freshly created */
    restore_clocks(serf, &snapshot->clocks);
    const struct rf_node *self = rf_swim_self(serf->swim);
    for (size_t i = 0; i < snapshot->previous.count; i++) {
        const struct rf_previous_node *previous_node = snapshot->previous.list[i];
        /* Skip this node, also under a former name. */
        if (rf_slice_equal(previous_node->link.name, self->link.name) ||
            rf_address_equal(&previous_node->address, &self->address)) {
            continue;
        }
        int code = rf_previous_nodes_put(&serf->previous, previous_node->link.name,
                                         &previous_node->address, previous_node->was_alive);
        if (code < 0) {
            return code;
        }
    }
    rf_previous_nodes_shuffle(&serf->previous, rf_swim_random(serf->swim));
    serf->previous_until_ns = serf->now_ns + serf->config.reconnect_timeout_ns;
    return 0;
}

/* Previous nodes are kept as long as failed members, and indefinitely while this node is alone. */
void rf_serf_previous_tick(struct rf_serf *serf)
{
    if (serf->previous.count > 0 && serf->previous_until_ns <= serf->now_ns &&
        !rf_serf_is_alone(serf)) {
        rf_previous_nodes_clear(&serf->previous);
    }
}

/* ---- saving ---- */

void rf_serf_get_clocks(const struct rf_serf *serf, struct rf_snapshot_clocks *ret_clocks,
                        uint32_t *ret_incarnation)
{
    *ret_clocks = (struct rf_snapshot_clocks){.member_time = serf->member_time,
                                              .event_time = serf->event_time,
                                              .query_time = serf->query_time};
    *ret_incarnation = rf_swim_self(serf->swim)->incarnation;
}

struct dump {
    uint8_t *bytes;
    size_t size;
    size_t records_left; /* remaining capacity in members */
};

static void dump_put(struct dump *dump, struct rf_slice name, const struct rf_address *address,
                     bool is_alive)
{
    if (dump->records_left > 0) {
        dump->records_left--;
        dump->size += rf_snapshot_put_member(dump->bytes + dump->size, name, address, is_alive);
    }
}

static void put_members(const struct rf_serf *serf, struct dump *dump, bool is_alive)
{
    for (size_t i = 0; i < serf->members.table.count; i++) {
        const struct rf_member_entry *member = serf->members_list[i];
        bool was_alive = rf_member_entry_is_live(member);
        bool is_wanted = was_alive || member->status == RF_SERF_FAILED;
        if (is_wanted && was_alive == is_alive && !rf_swim_is_self(serf->swim, member->link.name)) {
            dump_put(dump, member->link.name, &member->address, is_alive);
        }
    }
    for (size_t i = 0; i < serf->previous.count; i++) {
        const struct rf_previous_node *previous_node = serf->previous.list[i];
        if (previous_node->was_alive == is_alive) {
            dump_put(dump, previous_node->link.name, &previous_node->address, is_alive);
        }
    }
}

int rf_serf_snapshot(const struct rf_serf *serf, uint8_t **ret_bytes, size_t *ret_size)
{
    size_t records_max = serf->members.table.count + serf->previous.count;
    records_max = MIN(records_max, RF_PREVIOUS_NODES_MAX);
    struct dump dump = {.records_left = records_max};
    dump.bytes = malloc((records_max + 2) * RF_SNAPSHOT_RECORD_SIZE_MAX);
    if (dump.bytes == nullptr) {
        return -ENOMEM;
    }
    struct rf_snapshot_clocks clocks;
    uint32_t incarnation;
    rf_serf_get_clocks(serf, &clocks, &incarnation);
    dump.size = rf_snapshot_put_self(dump.bytes, rf_swim_self(serf->swim)->link.name, incarnation);
    dump.size += rf_snapshot_put_clocks(dump.bytes + dump.size, &clocks);
    put_members(serf, &dump, true);
    put_members(serf, &dump, false);
    *ret_bytes = dump.bytes;
    *ret_size = dump.size;
    return 0;
}

/* ---- reconnecting ---- */

size_t rf_serf_rejoin_count(const struct rf_serf *serf)
{
    return serf->previous.count + serf->status_counts[RF_SERF_FAILED];
}

size_t rf_serf_rejoin_pick(struct rf_serf *serf, struct rf_address *ret_addresses,
                           struct rf_slice *ret_names, size_t addresses_max, bool *ret_is_last)
{
    size_t count = 0;
    while (count < addresses_max && serf->previous_next < serf->previous.count) {
        ret_names[count] = serf->previous.list[serf->previous_next]->link.name;
        ret_addresses[count++] = serf->previous.list[serf->previous_next++]->address;
    }
    *ret_is_last = serf->previous_next >= serf->previous.count;
    if (!*ret_is_last) {
        return count;
    }
    serf->previous_next = 0;
    size_t start = rf_random_below(rf_swim_random(serf->swim), serf->members.table.count);
    for (size_t i = 0; i < serf->members.table.count && count < addresses_max; i++) {
        const struct rf_member_entry *member =
            serf->members_list[(start + i) % serf->members.table.count];
        if (member->status == RF_SERF_FAILED) {
            ret_names[count] = member->link.name;
            ret_addresses[count++] = member->address;
        }
    }
    return count;
}

static const struct rf_address *absent_address(const struct rf_serf *serf, size_t index,
                                               struct rf_slice *ret_name)
{
    if (index < serf->previous.count) {
        *ret_name = serf->previous.list[index]->link.name;
        return &serf->previous.list[index]->address;
    }
    index -= serf->previous.count;
    for (size_t i = 0; i < serf->members.table.count; i++) {
        const struct rf_member_entry *member = serf->members_list[i];
        if (member->status == RF_SERF_FAILED && index-- == 0) {
            *ret_name = member->link.name;
            return &member->address;
        }
    }
    RF_ASSERT(!"more failed members are counted than there are");
    return nullptr;
}

/* As in Serf, each node tries with probability failed / alive. */
void rf_serf_reconnect(struct rf_serf *serf)
{
    size_t absent_count = rf_serf_rejoin_count(serf);
    size_t others = serf->members.table.count - serf->status_counts[RF_SERF_FAILED] -
                    serf->status_counts[RF_SERF_LEFT];
    if (absent_count == 0 || serf->leave_step != RF_LEAVE_NOT ||
        rf_random_below(rf_swim_random(serf->swim), others > 0 ? others : 1) >= absent_count) {
        return;
    }
    size_t index = rf_random_below(rf_swim_random(serf->swim), absent_count);
    struct rf_slice name = {};
    const struct rf_address *address = absent_address(serf, index, &name);
    if (rf_swim_push_pull(serf->swim, serf->now_ns, address, name, RF_EXCHANGE_RECONNECT, 0) != 0) {
        serf->stats.reconnects++;
    }
}
