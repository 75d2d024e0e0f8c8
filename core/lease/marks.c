/* SPDX-License-Identifier: MIT
 *
 * marks.c - the replicated map of marks (marks.h).
 *
 * A "tombstone" is a mark that was lifted. If two records have the same group, kind and subject,
 * the record with the greater "stamp" (hybrid logical clock value) wins.
 */
#include "core/lease/marks.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lease/codec.h"
#include "core/lease/private.h"
#include "core/lease/rules.h"

constexpr uint64_t HOUR_NS = 3600 * RF_S;
#define ABSENT_NS (24 * HOUR_NS * RF_MARK_ABSENT_DAYS_MAX)
/* While a member runs, the deadline of its mark is extended in steps of about this length. The
 * steps are long because each extension is sent to the peers and saved to disk. */
#define STEP_NS HOUR_NS
/* A tombstone lasts longer than any copy of its mark, including a copy on the disk of a stopped
 * registry. So an old copy cannot bring the mark back. */
#define TOMBSTONE_NS (ABSENT_NS + 24 * HOUR_NS)

struct entry {
    struct rf_map_key key;
    struct rf_list_link by_version;
    struct rf_mark mark;
    uint64_t stamp;
    uint64_t version;
    uint64_t deadline_ns;
    char texts[];
};

const char *rf_mark_format_name(const struct rf_mark *mark, char name[RF_MARK_NAME_SIZE])
{
    char buffer[RF_PIN_DIGITS + 1];
    snprintf(name, RF_MARK_NAME_SIZE, "%c%s", '0' + mark->kind, rf_mark_subject(mark, buffer));
    return name;
}

static struct entry *find(const struct rf_leases *leases, const struct rf_mark *named)
{
    char name[RF_MARK_NAME_SIZE];
    return rf_map_find(&leases->marks.by_name, rf_mark_format_name(named, name), named->group);
}

const struct rf_mark *rf_leases_find_mark(const struct rf_leases *leases,
                                          const struct rf_mark *named)
{
    const struct entry *entry = find(leases, named);
    return entry != nullptr ? &entry->mark : nullptr;
}

static void count(struct rf_mark_map *map, const struct rf_mark *mark, size_t sign)
{
    *(mark->is_lifted ? &map->tombstones_count : &map->counts[mark->kind]) += sign;
}

static void remove_entry(struct rf_mark_map *map, struct entry *entry)
{
    rf_list_remove(&map->by_version, &entry->by_version);
    count(map, &entry->mark, (size_t)-1);
    rf_map_delete(&map->by_name, entry);
}

static void append(struct rf_mark_map *map, struct entry *entry, uint64_t deadline_ns)
{
    entry->version = ++map->version;
    entry->deadline_ns = deadline_ns;
    rf_list_append(&map->by_version, &entry->by_version);
}

static void prolong(struct rf_mark_map *map, struct entry *entry, uint64_t deadline_ns)
{
    rf_list_remove(&map->by_version, &entry->by_version);
    append(map, entry, deadline_ns);
}

static void purge_oldest_tombstone(struct rf_mark_map *map)
{
    RF_LIST_EACH(entry, &map->by_version, struct entry, by_version) {
        if (entry->mark.is_lifted) {
            remove_entry(map, entry);
            return;
        }
    }
}

/* Adds or replaces the entry of a mark. Returns false if out of memory. */
static bool put(struct rf_leases *leases, const struct rf_mark *mark, uint64_t stamp,
                uint64_t remaining_ns)
{
    struct rf_mark_map *map = &leases->marks;
    char name[RF_MARK_NAME_SIZE];
    struct entry *old = find(leases, mark);
    struct entry *entry = rf_map_add(&map->by_name, sizeof(*entry) + rf_mark_texts_size(mark),
                                     rf_mark_format_name(mark, name), mark->group);
    if (entry == nullptr) {
        return false;
    }
    char *at = entry->texts;
    entry->stamp = stamp;
    entry->mark = rf_mark_put(&at, mark);
    if (old != nullptr) {
        remove_entry(map, old);
    }
    count(map, &entry->mark, 1);
    append(map, entry, leases->time.now_ns + remaining_ns);
    if (map->tombstones_count > RF_MARK_TOMBSTONES_MAX) {
        purge_oldest_tombstone(map);
    }
    return true;
}

static size_t count_in_group(const struct rf_mark_map *map, const struct rf_mark *mark)
{
    size_t group_count = 0;
    RF_LIST_EACH(entry, &map->by_version, struct entry, by_version) {
        group_count += entry->mark.kind == mark->kind && !entry->mark.is_lifted &&
                       strcmp(entry->mark.group, mark->group) == 0;
    }
    return group_count;
}

static int check_new(const struct rf_mark_map *map, const struct rf_mark *mark, bool is_listed,
                     struct rf_error *err)
{
    const size_t kind_count = map->counts[mark->kind];
    /* Counting visits all entries, so it is left out where the result cannot matter. */
    const bool needs_count = mark->kind == RF_MARK_PIN || kind_count >= RF_MARKS_UNSHARED_MAX;
    return rf_lease_check_new_mark(mark, is_listed, kind_count,
                                   needs_count ? count_in_group(map, mark) : 0, err);
}

int rf_leases_set_mark(struct rf_leases *leases, const struct rf_mark *mark, bool is_listed,
                       uint64_t *ret_version, struct rf_error *err)
{
    if (leases->own->has_left) {
        return rf_error_set(err, -ESHUTDOWN, "this registry is leaving; retry on another registry");
    }
    const struct rf_mark *old = rf_leases_find_mark(leases, mark);
    if (!mark->is_lifted && (old == nullptr || old->is_lifted) &&
        check_new(&leases->marks, mark, is_listed, err) < 0) {
        return RF_ELIMIT;
    }
    const struct rf_mark next = rf_mark_update(old, mark, leases->time.wall_us / 1000);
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

/* Compares two records of one subject. The result is positive if `a` wins. Every registry chooses
 * the same winner, even if the stamps are equal. */
static int compare(const struct rf_mark_record *a, const struct entry *b)
{
    if (a->stamp != b->stamp) {
        return a->stamp > b->stamp ? 1 : -1;
    }
    return rf_mark_compare(&a->mark, &b->mark);
}

bool rf_leases_merge_mark(struct rf_leases *leases, const struct rf_mark_record *record)
{
    const struct rf_mark *mark = &record->mark;
    if (!rf_mark_is_valid(mark) || record->stamp >= RF_LEASE_NUMBER_MAX) {
        return true;
    }
    leases->stamp = MAX(record->stamp, leases->stamp);
    const uint64_t remaining_ns = rf_earlier(record->remaining_ms, TOMBSTONE_NS / RF_MS) * RF_MS;
    struct entry *entry = find(leases, mark);
    const int order = entry != nullptr ? compare(record, entry) : 1;
    /* If a peer sends a record that is already stored, adopt the peer's deadline only if it is more
     * than STEP_NS / 2 later. Records carry their remaining time, so each transfer adds its delay
     * to the deadline. Without the margin, peers would keep extending each other's deadlines. */
    if (order == 0 && leases->time.now_ns + remaining_ns > entry->deadline_ns + STEP_NS / 2) {
        prolong(&leases->marks, entry, leases->time.now_ns + remaining_ns);
    }
    return order <= 0 || put(leases, mark, record->stamp, remaining_ns);
}

uint64_t rf_leases_marks_version(const struct rf_leases *leases)
{
    return leases->marks.version;
}

void rf_leases_visit_marks(const struct rf_leases *leases, uint64_t *version,
                           bool (*visit)(void *context, const struct rf_mark_record *record),
                           void *context)
{
    const struct rf_list_link *first = nullptr;
    for (const struct rf_list_link *link = leases->marks.by_version.last;
         link != nullptr && RF_CONTAINER(link, struct entry, by_version)->version > *version;
         link = link->previous) {
        first = link;
    }
    for (const struct rf_list_link *link = first; link != nullptr; link = link->next) {
        const struct entry *entry = RF_CONTAINER(link, struct entry, by_version);
        const uint64_t now_ns = rf_earlier(leases->time.now_ns, entry->deadline_ns);
        const struct rf_mark_record record = {entry->mark, entry->stamp,
                                              (entry->deadline_ns - now_ns) / RF_MS};
        *version = entry->version;
        if (!visit(context, &record)) {
            return;
        }
    }
    *version = leases->marks.version;
}

void rf_leases_age_marks(struct rf_leases *leases,
                         bool (*is_running)(void *context, const struct rf_mark *mark),
                         void *context)
{
    struct rf_mark_map *map = &leases->marks;
    const uint64_t now_ns = leases->time.now_ns;
    /* A mark expires when its member has been absent for ABSENT_NS. But a registry that is cut off,
     * or has just started, cannot tell whether a member is absent. So this registry lifts expired
     * marks only after it has been in contact with a majority for RF_WAIT_S_MAX. */
    const bool is_informed = leases->majority_ns >= RF_WAIT_S_MAX * RF_S;
    const uint64_t last = map->version;
    struct entry *next = RF_LIST_FIRST(&map->by_version, struct entry, by_version);
    while (next != nullptr && next->version <= last) {
        struct entry *entry = next;
        next = RF_LIST_NEXT(entry, struct entry, by_version);
        if (entry->mark.is_lifted) {
            if (entry->deadline_ns <= now_ns) {
                remove_entry(map, entry);
            }
        } else if (is_running(context, &entry->mark)) {
            if (entry->deadline_ns < now_ns + ABSENT_NS + STEP_NS / 4) {
                prolong(map, entry, now_ns + ABSENT_NS + STEP_NS);
            }
        } else if (entry->deadline_ns <= now_ns && is_informed) {
            /* The tombstone gets the mark's stamp plus one, rather than the current time. So if an
             * operator has set the mark again on another registry, that newer mark wins. */
            entry->stamp++;
            count(map, &entry->mark, (size_t)-1);
            entry->mark.is_lifted = true;
            count(map, &entry->mark, 1);
            prolong(map, entry, now_ns + TOMBSTONE_NS);
        }
    }
}
