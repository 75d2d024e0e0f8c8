/* SPDX-License-Identifier: MIT
 *
 * gossip_check.h - asserts the invariants of the gossip state machines and their tables.
 */
#pragma once

#include <string.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"
#include "gossip/swim/private.h"

/* Asserts that list, names and counts agree. O(n). */
static inline void rf_node_table_check(const struct rf_node_table *table)
{
    size_t state_counts[4] = {};
    RF_ASSERT(table->count <= table->capacity && table->count <= table->count_max);
    RF_ASSERT(table->names.table.count == table->count);
    RF_ASSERT(table->addresses.table.count == table->count);
    for (size_t i = 0; i < table->count; i++) {
        const struct rf_node *node = table->list[i];
        RF_ASSERT(node->list_index == i);
        RF_ASSERT(rf_node_table_find(table, node->link.name) == node);
        RF_ASSERT(rf_node_table_at(table, &node->address, nullptr) != nullptr);
        RF_ASSERT((node->suspicion != nullptr) == (node->state == RF_NODE_SUSPECT));
        RF_ASSERT((node->meta != nullptr) == (node->meta_size > 0));
        state_counts[node->state]++;
    }
    RF_ASSERT(memcmp(state_counts, table->state_counts, sizeof(state_counts)) == 0);
}

/* Asserts the heap invariants. O(n). */
static inline void rf_suspects_check(const struct rf_suspects *suspects)
{
    for (size_t i = 0; i < suspects->count; i++) {
        const struct rf_node *node = suspects->list[i];
        RF_ASSERT(node->suspicion != nullptr && node->suspicion->heap_index == i);
        RF_ASSERT(i == 0 || node->suspicion->deadline_ns >=
                                suspects->list[(i - 1) / 2]->suspicion->deadline_ns);
    }
}

/* Asserts that list and names agree. O(n). */
static inline void rf_previous_nodes_check(const struct rf_previous_nodes *previous)
{
    RF_ASSERT(previous->count == previous->names.table.count &&
              previous->count <= RF_PREVIOUS_NODES_MAX);
    for (size_t i = 0; i < previous->count; i++) {
        RF_ASSERT(previous->list[i]->list_index == i);
        RF_ASSERT(rf_previous_nodes_find(previous, previous->list[i]->link.name) ==
                  previous->list[i]);
    }
}

/* Asserts every invariant. O(nodes). */
static inline void rf_swim_check(const struct rf_swim *swim)
{
    rf_node_table_check(&swim->nodes);
    rf_broadcast_check(&swim->queue);
    for (size_t i = 0; i < RF_SWIM_USER_QUEUES; i++) {
        rf_broadcast_check(&swim->user_queues[i]);
    }
    RF_ASSERT(swim->self->incarnation == swim->incarnation);
    RF_ASSERT(swim->self->state == (swim->is_leaving ? RF_NODE_LEFT : RF_NODE_ALIVE));
    RF_ASSERT(swim->awareness < swim->config.awareness_max);
    rf_suspects_check(&swim->suspects);
    RF_ASSERT(swim->suspects.count == swim->nodes.state_counts[RF_NODE_SUSPECT]);
    RF_ASSERT(!swim->probe.is_active ||
              rf_node_table_find(&swim->nodes, swim->probe.node->link.name) == swim->probe.node);
    for (size_t i = 0; i < RF_SWIM_MORE_PROBES_MAX; i++) {
        const struct rf_swim_probe *probe = &swim->more_probes[i];
        RF_ASSERT(!probe->is_active || i < swim->more_probes_end);
        RF_ASSERT(!probe->is_active ||
                  rf_node_table_find(&swim->nodes, probe->node->link.name) == probe->node);
    }
    size_t exchanges_count = 0;
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX; i++) {
        exchanges_count += swim->exchanges[i].purpose != RF_EXCHANGE_NONE;
    }
    RF_ASSERT(exchanges_count == swim->exchanges_count);
    RF_ASSERT(swim->relays_count <= RF_SWIM_RELAYS_MAX);
    RF_ASSERT(swim->claims_count <= RF_SWIM_CLAIMS_MAX);
    RF_ASSERT(swim->claims_count == 0 || swim->claims_at_ns != UINT64_MAX);
}

static inline void rf_serf_members_check(const struct rf_serf *serf)
{
    size_t counts[5] = {};
    RF_ASSERT(serf->members.table.count <= serf->config.members_max);
    RF_ASSERT(serf->intents.table.count <= serf->config.intents_max);
    for (size_t i = 0; i < serf->members.table.count; i++) {
        const struct rf_member_entry *member = serf->members_list[i];
        RF_ASSERT(member->list_index == i);
        RF_ASSERT(rf_serf_member(serf, member->link.name) == member);
        RF_ASSERT(rf_name_table_find(&serf->intents, member->link.name) == nullptr);
        RF_ASSERT(member->status_ltime == 0 || member->status_ltime <= serf->member_time);
        RF_ASSERT(!member->is_old || !rf_member_entry_is_live(member));
        counts[member->status]++;
    }
    RF_ASSERT(memcmp(counts, serf->status_counts, sizeof(counts)) == 0);
    RF_ASSERT(serf->swim->user_members_count == serf->members.table.count - serf->old_count);
}

static inline void rf_serf_previous_check(const struct rf_serf *serf)
{
    rf_previous_nodes_check(&serf->previous);
    for (size_t i = 0; i < serf->previous.count; i++) {
        RF_ASSERT(rf_serf_member(serf, serf->previous.list[i]->link.name) == nullptr);
    }
}

static inline void rf_serf_events_check(const struct rf_serf *serf)
{
    size_t bytes = 0;
    for (size_t i = 0; i < RF_SERF_EVENT_SLOTS && serf->event_slots != nullptr; i++) {
        const struct rf_event_slot *slot = &serf->event_slots[i];
        uint32_t count = 0;
        for (const struct rf_event *event = slot->first; event != nullptr; event = event->next) {
            bytes += sizeof(*event) + event->name_size + event->payload_size;
            count++;
        }
        RF_ASSERT(count == slot->count && count <= RF_SERF_SLOT_EVENTS_MAX);
        RF_ASSERT(count == 0 || slot->ltime % RF_SERF_EVENT_SLOTS == i);
        RF_ASSERT(count == 0 || slot->ltime <= serf->event_time);
    }
    RF_ASSERT(bytes == serf->event_bytes);
    RF_ASSERT(bytes <= RF_SERF_EVENT_BYTES_MAX);
    for (size_t i = 0; i < RF_SERF_EVENT_SLOTS && serf->query_slots != nullptr; i++) {
        RF_ASSERT(serf->query_slots[i].count <= RF_SERF_SLOT_EVENTS_MAX);
    }
}

static inline void rf_serf_own_queries_check(const struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        const struct rf_own_query *own_query = &serf->own_queries[i];
        RF_ASSERT((own_query->responders != nullptr) == (own_query->id != 0));
        RF_ASSERT(own_query->id <= serf->own_query_id);
        RF_ASSERT(2 * own_query->responders_count <= own_query->responders_capacity);
        RF_ASSERT(own_query->answers_count <= own_query->responders_count);
    }
}

/* Asserts every invariant. O(members). */
static inline void rf_serf_check(const struct rf_serf *serf)
{
    rf_swim_check(serf->swim);
    rf_serf_members_check(serf);
    rf_serf_previous_check(serf);
    rf_serf_events_check(serf);
    rf_serf_own_queries_check(serf);
    RF_ASSERT(serf->swim->events.count == 0);
    RF_ASSERT((serf->conflict.voters != nullptr) == serf->conflict.is_voting);
    RF_ASSERT((rf_swim_self(serf->swim)->state == RF_NODE_LEFT) ==
              (serf->leave_step >= RF_LEAVE_SWIM));
}
