/* SPDX-License-Identifier: MIT
 *
 * marks.c - the replicated map of drain marks (marks.h).
 *
 * A "mark" takes a member out of its ring. A "tombstone" is a mark that was lifted. If two records
 * name the same member, the record with the greater "stamp" (hybrid logical clock value) wins.
 */
#include "core/lease/marks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lease/codec.h"
#include "core/lease/private.h"
#include "core/lease/rules.h"

#define HOUR_NS (3600 * RF_S)
#define ABSENT_NS (24 * HOUR_NS * RF_DRAIN_ABSENT_DAYS_MAX)
/* While a member runs, the deadline of its mark is extended in steps of about this length. The
 * steps are long because each extension is sent to the peers and saved to disk. */
#define STEP_NS HOUR_NS
/* A tombstone lasts longer than any copy of its mark, including a copy on the disk of a stopped
 * registry. So an old copy cannot bring the mark back. */
#define TOMBSTONE_NS (ABSENT_NS + 24 * HOUR_NS)

struct entry {
    struct rf_map_key key;
    struct rf_list_link by_version;
    struct rf_drain drain;
    uint64_t stamp;
    uint64_t version;
    uint64_t deadline_ns;
    char texts[];
};

static struct entry *find(const struct rf_leases *leases, const char *group, const char *id)
{
    return rf_map_find(&leases->drains.by_name, id, group);
}

const struct rf_drain *rf_leases_find_drain(const struct rf_leases *leases, const char *group,
                                            const char *id)
{
    const struct entry *entry = find(leases, group, id);
    return entry != NULL ? &entry->drain : NULL;
}

static void remove_entry(struct rf_drain_map *map, struct entry *entry)
{
    rf_list_remove(&map->by_version, &entry->by_version);
    map->marks_count -= !entry->drain.is_lifted;
    rf_map_delete(&map->by_name, entry);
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

/* Adds or replaces the entry of the member that `drain` names. Returns false if out of memory. */
static bool put(struct rf_leases *leases, const struct rf_drain *drain, uint64_t stamp,
                uint64_t remaining_ns)
{
    struct rf_drain_map *map = &leases->drains;
    struct entry *old = find(leases, drain->group, drain->id);
    struct entry *entry = rf_map_add(&map->by_name, sizeof(*entry) + rf_text_size(drain->reason),
                                     drain->id, drain->group);
    if (entry == NULL) {
        return false;
    }
    char *at = entry->texts;
    entry->stamp = stamp;
    entry->drain = *drain;
    entry->drain.group = entry->key.group;
    entry->drain.id = entry->key.name;
    entry->drain.reason = rf_text_put(&at, drain->reason);
    if (old != NULL) {
        remove_entry(map, old);
    }
    map->marks_count += !entry->drain.is_lifted;
    append(map, entry, leases->time.now_ns + remaining_ns);
    if (map->by_name.table.count - map->marks_count > RF_DRAIN_TOMBSTONES_MAX) {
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
    /* Peers acknowledge only versions of the lease table, so this increments the table's version
     * without adding a record. Marks are sent before table changes. So a peer that acknowledges the
     * new version also has the mark. */
    *ret_version = ++leases->own->version;
    return 0;
}

/* Compares two records of one member. The result is positive if `a` wins. Every registry chooses
 * the same winner, even if the stamps are equal. */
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
    /* If a peer sends a record that is already stored, adopt the peer's deadline only if it is more
     * than STEP_NS / 2 later. Records carry their remaining time, so each transfer adds its delay
     * to the deadline. Without the margin, peers would keep extending each other's deadlines. */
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
    /* A mark expires when its member has been absent for ABSENT_NS. But a registry that is cut off,
     * or has just started, cannot tell whether a member is absent. So this registry lifts expired
     * marks only after it has been in contact with a majority for RF_WAIT_S_MAX. */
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
            /* The tombstone gets the mark's stamp plus one, rather than the current time. So if an
             * operator has drained the member again on another registry, that newer mark wins. */
            entry->stamp++;
            entry->drain.is_lifted = true;
            map->marks_count--;
            prolong(map, entry, now_ns + TOMBSTONE_NS);
        }
    }
}
