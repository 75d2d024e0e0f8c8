/* SPDX-License-Identifier: MIT
 *
 * events.c - deduplicates user events and queries, and computes the query timeout.
 *
 * Events are stored in full, because push/pulls carry them to nodes that missed them. Of queries
 * only the ids are stored.
 */
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/grow.h"
#include "gossip/serf/private.h"

/* ---- user events ---- */

static size_t event_size(const struct rf_event *event)
{
    return sizeof(*event) + event->name_size + event->payload_size;
}

static void slot_clear(struct rf_serf *serf, struct rf_event_slot *slot)
{
    while (slot->first != nullptr) {
        struct rf_event *event = slot->first;
        slot->first = event->next;
        serf->event_bytes -= event_size(event);
        free(event);
    }
    slot->count = 0;
}

/* Frees the oldest slots until `size` more bytes fit. Their events may still be circulating, so
 * they are marked as too old; otherwise each copy would count as new. */
static void evict_events(struct rf_serf *serf, size_t size)
{
    while (serf->event_bytes + size > RF_SERF_EVENT_BYTES_MAX && serf->event_bytes > 0) {
        struct rf_event_slot *oldest = nullptr;
        for (size_t i = 0; i < RF_SERF_EVENT_SLOTS; i++) {
            struct rf_event_slot *slot = &serf->event_slots[i];
            if (slot->first != nullptr && (oldest == nullptr || slot->ltime < oldest->ltime)) {
                oldest = slot;
            }
        }
        RF_ASSERT(oldest != nullptr);
        slot_clear(serf, oldest);
        serf->event_time_min = oldest->ltime + 1;
        serf->stats.serf_dropped_limit++;
    }
}

static bool has_event(const struct rf_event_slot *slot, struct rf_slice name,
                      struct rf_slice payload)
{
    for (const struct rf_event *event = slot->first; event != nullptr; event = event->next) {
        if (rf_slice_equal(rf_slice(event->bytes, event->name_size), name) &&
            rf_slice_equal(rf_slice(event->bytes + event->name_size, event->payload_size),
                           payload)) {
            return true;
        }
    }
    return false;
}

/* Advances `clock` past `ltime`. Returns false, and counts a drop, if that time is out of range,
 * below `ltime_min`, or older than the buffers reach. */
static bool witness(struct rf_serf *serf, uint64_t *clock, uint64_t ltime_min, uint64_t ltime)
{
    if (rf_ltime_is_out_of_range(*clock, ltime)) {
        serf->stats.serf_dropped_out_of_range++;
        return false;
    }
    rf_clock_witness(clock, ltime);
    if (ltime < ltime_min ||
        (*clock > RF_SERF_EVENT_SLOTS && ltime < *clock - RF_SERF_EVENT_SLOTS)) {
        serf->stats.serf_dropped_old++;
        return false;
    }
    return true;
}

static struct rf_event *event_make(struct rf_slice name, struct rf_slice payload)
{
    struct rf_event *event = malloc(sizeof(*event) + name.size + payload.size);
    if (event == nullptr) {
        return nullptr;
    }
    *event =
        (struct rf_event){.name_size = (uint32_t)name.size, .payload_size = (uint32_t)payload.size};
    if (name.size > 0) {
        memcpy(event->bytes, name.data, name.size);
    }
    if (payload.size > 0) {
        memcpy(event->bytes + name.size, payload.data, payload.size);
    }
    return event;
}

bool rf_serf_event_new(struct rf_serf *serf, uint64_t ltime, struct rf_slice name,
                       struct rf_slice payload)
{
    if (!witness(serf, &serf->event_time, serf->event_time_min, ltime)) {
        return false;
    }
    if (name.size + payload.size > RF_USER_EVENT_SIZE_HARD_MAX) {
        serf->stats.serf_dropped_limit++;
        return false;
    }
    if (serf->event_slots == nullptr) {
        serf->event_slots = calloc(RF_SERF_EVENT_SLOTS, sizeof(serf->event_slots[0]));
    }
    struct rf_event *event = serf->event_slots == nullptr ? nullptr : event_make(name, payload);
    if (event == nullptr) {
        serf->stats.serf_dropped_memory++;
        return false;
    }
    struct rf_event_slot *slot = &serf->event_slots[ltime % RF_SERF_EVENT_SLOTS];
    if (slot->ltime != ltime) {
        slot_clear(serf, slot);
        slot->ltime = ltime;
    }
    if (has_event(slot, name, payload)) {
        serf->stats.duplicates++;
        free(event);
        return false;
    }
    if (slot->count >= RF_SERF_SLOT_EVENTS_MAX) {
        serf->stats.serf_dropped_limit++;
        free(event);
        return false;
    }
    evict_events(serf, event_size(event));
    event->next = slot->first;
    slot->first = event;
    slot->count++;
    serf->event_bytes += event_size(event);
    RF_ASSERT(serf->event_bytes <= RF_SERF_EVENT_BYTES_MAX);
    return true;
}

/* ---- queries ---- */

size_t rf_serf_queries_kept(const struct rf_serf *serf)
{
    size_t count = 0;
    for (size_t i = 0; serf->query_slots != nullptr && i < RF_SERF_EVENT_SLOTS; i++) {
        count += serf->query_slots[i].count;
    }
    return count;
}

uint64_t rf_serf_query_timeout_ns(const struct rf_serf *serf)
{
    constexpr int QUERY_TIMEOUT_MULT = 16; /* Serf's QueryTimeoutMult */
    return serf->config.swim.gossip_interval_ns *
           rf_broadcast_transmit_limit(QUERY_TIMEOUT_MULT,
                                       rf_node_table_live_count(rf_swim_nodes(serf->swim)));
}

bool rf_serf_query_new(struct rf_serf *serf, uint64_t ltime, uint32_t id)
{
    if (!witness(serf, &serf->query_time, serf->query_time_min, ltime)) {
        return false;
    }
    if (serf->query_slots == nullptr) {
        serf->query_slots = calloc(RF_SERF_EVENT_SLOTS, sizeof(serf->query_slots[0]));
    }
    if (serf->query_slots == nullptr) {
        serf->stats.serf_dropped_memory++;
        return false;
    }
    struct rf_query_slot *slot = &serf->query_slots[ltime % RF_SERF_EVENT_SLOTS];
    if (slot->ltime != ltime) {
        slot->ltime = ltime;
        slot->count = 0;
    }
    for (uint32_t i = 0; i < slot->count; i++) {
        if (slot->ids[i] == id) {
            serf->stats.duplicates++;
            return false;
        }
    }
    if (slot->count >= RF_SERF_SLOT_EVENTS_MAX) {
        serf->stats.serf_dropped_limit++;
        return false;
    }
    if (!RF_GROW(slot->ids, slot->count, slot->capacity)) {
        serf->stats.serf_dropped_memory++;
        return false;
    }
    RF_ASSERT(slot->count < slot->capacity);
    slot->ids[slot->count++] = id;
    return true;
}

void rf_serf_events_fini(struct rf_serf *serf)
{
    for (size_t i = 0; i < RF_SERF_EVENT_SLOTS; i++) {
        if (serf->event_slots != nullptr) {
            slot_clear(serf, &serf->event_slots[i]);
        }
        if (serf->query_slots != nullptr) {
            free(serf->query_slots[i].ids);
        }
    }
    free(serf->event_slots);
    free(serf->query_slots);
}
