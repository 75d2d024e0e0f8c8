/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/state/drains.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/text.h"
#include "tools/registry/source/lease/state/codec.h"
#include "tools/registry/source/lease/state/private.h"
#include "tools/registry/source/lease/state/rules.h"

#define HOUR_NS (3600 * RF_S)
#define ABSENT_NS (24 * HOUR_NS * RF_DRAIN_ABSENT_DAYS_MAX)
/* A mark is prolonged in steps, because each one is sent to the peers and saved. */
#define STEP_NS HOUR_NS
/* Longer than any copy of the mark can last in a registry that is down. */
#define TOMBSTONE_NS (ABSENT_NS + 24 * HOUR_NS)

struct entry {
    struct rf_hash_table_link by_name;
    struct rf_list_link by_version;
    struct rf_drain drain;
    uint64_t stamp;
    uint64_t version;
    uint64_t deadline_ns;
    char texts[];
};

static uint64_t hash_of(const struct rf_leases *leases, const char *group, const char *id)
{
    return XXH3_64bits_withSeed(id, strlen(id),
                                XXH3_64bits_withSeed(group, strlen(group), leases->hash_seed));
}

static struct entry *find(const struct rf_leases *leases, const char *group, const char *id)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&leases->drains.by_name, hash_of(leases, group, id));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct entry *entry = RF_CONTAINER(link, struct entry, by_name);
        if (strcmp(entry->drain.id, id) == 0 && strcmp(entry->drain.group, group) == 0) {
            return entry;
        }
    }
    return NULL;
}

const struct rf_drain *rf_leases_find_drain(const struct rf_leases *leases, const char *group,
                                            const char *id)
{
    const struct entry *entry = find(leases, group, id);
    return entry != NULL ? &entry->drain : NULL;
}

static void remove_entry(struct rf_drain_map *map, struct entry *entry)
{
    rf_hash_table_remove(&map->by_name, &entry->by_name);
    rf_list_remove(&map->by_version, &entry->by_version);
    map->marks_count -= !entry->drain.is_lifted;
    free(entry);
}

static void append(struct rf_drain_map *map, struct entry *entry, uint64_t deadline_ns)
{
    entry->version = ++map->version;
    entry->deadline_ns = deadline_ns;
    rf_list_append(&map->by_version, &entry->by_version);
}

static void prolong(struct rf_drain_map *map, struct entry *entry, uint64_t deadline_ns)
{
    rf_list_remove(&map->by_version, &entry->by_version);
    append(map, entry, deadline_ns);
}

static void purge_oldest_tombstone(struct rf_drain_map *map)
{
    RF_LIST_EACH(entry, &map->by_version, struct entry, by_version) {
        if (entry->drain.is_lifted) {
            remove_entry(map, entry);
            return;
        }
    }
}

/* Replaces the member's entry. False: out of memory. */
static bool put(struct rf_leases *leases, const struct rf_drain *drain, uint64_t stamp,
                uint64_t remaining_ns)
{
    struct rf_drain_map *map = &leases->drains;
    const size_t size =
        rf_text_size(drain->group) + rf_text_size(drain->id) + rf_text_size(drain->reason);
    struct entry *entry =
        rf_hash_table_reserve(&map->by_name) ? malloc(sizeof(*entry) + size) : NULL;
    if (entry == NULL) {
        return false;
    }
    *entry = (struct entry){.drain = *drain, .stamp = stamp};
    char *at = entry->texts;
    entry->drain.group = rf_text_put(&at, drain->group);
    entry->drain.id = rf_text_put(&at, drain->id);
    entry->drain.reason = rf_text_put(&at, drain->reason);
    struct entry *old = find(leases, drain->group, drain->id);
    if (old != NULL) {
        remove_entry(map, old);
    }
    rf_hash_table_insert(&map->by_name, &entry->by_name,
                         hash_of(leases, entry->drain.group, entry->drain.id));
    map->marks_count += !entry->drain.is_lifted;
    append(map, entry, leases->time.now_ns + remaining_ns);
    if (map->by_name.count - map->marks_count > RF_DRAIN_TOMBSTONES_MAX) {
        purge_oldest_tombstone(map);
    }
    return true;
}

int rf_leases_drain(struct rf_leases *leases, const struct rf_drain *drain, uint64_t *ret_version,
                    struct rf_error *err)
{
    if (leases->own->has_left) {
        return rf_error_set(err, -ESHUTDOWN, "this registry is leaving; retry on another registry");
    }
    const struct rf_drain *old = rf_leases_find_drain(leases, drain->group, drain->id);
    const bool was_drained = old != NULL && !old->is_lifted;
    if (!drain->is_lifted && !was_drained && leases->drains.marks_count >= RF_DRAINS_MAX) {
        return rf_lease_fail_drains(err);
    }
    struct rf_drain next = *drain;
    next.since_ms = was_drained ? old->since_ms : leases->time.wall_us / 1000;
    if (was_drained && !next.is_lifted && next.reason == NULL) {
        next.reason = old->reason;
    }
    if (!put(leases, &next, rf_lease_stamp(leases),
             next.is_lifted ? TOMBSTONE_NS : ABSENT_NS + STEP_NS)) {
        return rf_error_set(err, -ENOMEM,
                            "this registry is out of memory; retry on another registry");
    }
    /* Streams send marks before tables, so a peer that has this version has the mark. */
    *ret_version = ++leases->own->version;
    return 0;
}

/* Orders two records of one member in the same way on every registry. */
static int compare(const struct rf_drain_record *a, const struct entry *b)
{
    if (a->stamp != b->stamp) {
        return a->stamp > b->stamp ? 1 : -1;
    }
    if (a->drain.is_lifted != b->drain.is_lifted) {
        return a->drain.is_lifted ? -1 : 1;
    }
    return strcmp(a->drain.reason != NULL ? a->drain.reason : "",
                  b->drain.reason != NULL ? b->drain.reason : "");
}

bool rf_leases_merge_drain(struct rf_leases *leases, const struct rf_drain_record *record)
{
    const struct rf_drain *drain = &record->drain;
    if (!rf_lease_is_name(drain->group) || !rf_lease_is_name(drain->id) ||
        (drain->reason != NULL && !rf_lease_is_name(drain->reason)) ||
        record->stamp >= RF_LEASE_NUMBER_MAX) {
        return true;
    }
    leases->stamp = record->stamp > leases->stamp ? record->stamp : leases->stamp;
    const uint64_t remaining_ns = rf_earlier(record->remaining_ms, TOMBSTONE_NS / RF_MS) * RF_MS;
    struct entry *entry = find(leases, drain->group, drain->id);
    const int order = entry != NULL ? compare(record, entry) : 1;
    /* The margin keeps a copy from growing younger as it travels back and forth. */
    if (order == 0 && leases->time.now_ns + remaining_ns > entry->deadline_ns + STEP_NS / 2) {
        prolong(&leases->drains, entry, leases->time.now_ns + remaining_ns);
    }
    return order <= 0 || put(leases, drain, record->stamp, remaining_ns);
}

uint64_t rf_leases_drains_version(const struct rf_leases *leases)
{
    return leases->drains.version;
}

void rf_leases_visit_drains(const struct rf_leases *leases, uint64_t *version,
                            bool (*visit)(void *context, const struct rf_drain_record *record),
                            void *context)
{
    const struct rf_list_link *first = NULL;
    for (const struct rf_list_link *link = leases->drains.by_version.last;
         link != NULL && RF_CONTAINER(link, struct entry, by_version)->version > *version;
         link = link->previous) {
        first = link;
    }
    for (const struct rf_list_link *link = first; link != NULL; link = link->next) {
        const struct entry *entry = RF_CONTAINER(link, struct entry, by_version);
        const uint64_t now_ns = rf_earlier(leases->time.now_ns, entry->deadline_ns);
        const struct rf_drain_record record = {entry->drain, entry->stamp,
                                               (entry->deadline_ns - now_ns) / RF_MS};
        *version = entry->version;
        if (!visit(context, &record)) {
            return;
        }
    }
    *version = leases->drains.version;
}

void rf_leases_age_drains(struct rf_leases *leases,
                          bool (*is_running)(void *context, const struct rf_drain *drain),
                          void *context)
{
    struct rf_drain_map *map = &leases->drains;
    const uint64_t now_ns = leases->time.now_ns;
    /* A registry that is cut off, or has just started, cannot tell that a member is absent. */
    const bool is_informed = leases->majority_ns >= RF_WAIT_S_MAX * RF_S;
    const uint64_t last = map->version;
    struct entry *next = RF_LIST_FIRST(&map->by_version, struct entry, by_version);
    while (next != NULL && next->version <= last) {
        struct entry *entry = next;
        next = RF_LIST_NEXT(entry, struct entry, by_version);
        if (entry->drain.is_lifted) {
            if (entry->deadline_ns <= now_ns) {
                remove_entry(map, entry);
            }
        } else if (is_running(context, &entry->drain)) {
            if (entry->deadline_ns < now_ns + ABSENT_NS + STEP_NS / 4) {
                prolong(map, entry, now_ns + ABSENT_NS + STEP_NS);
            }
        } else if (entry->deadline_ns <= now_ns && is_informed) {
            /* The next stamp, so that it loses against any later drain. */
            entry->stamp++;
            entry->drain.is_lifted = true;
            map->marks_count--;
            prolong(map, entry, now_ns + TOMBSTONE_NS);
        }
    }
}

void rf_drain_map_fini(struct rf_drain_map *map)
{
    while (map->by_version.first != NULL) {
        remove_entry(map, RF_CONTAINER(map->by_version.first, struct entry, by_version));
    }
    rf_hash_table_fini(&map->by_name);
}
