/* SPDX-License-Identifier: MIT */
#include "net/service/history.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/balance/load.h"
#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/countof.h"
#include "core/base/list.h"
#include "core/base/map.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/catalog/digest.h"
#include "core/security/tokens.h"
#include "core/value/handover.h"

constexpr int SCAN_MAX = 10000; /* bounds the time for which a reader holds the lock */

/* The changes of one group. */
struct group {
    struct rf_map_key key;
    struct rf_list entries; /* oldest first; never empty */
    size_t count;           /* the length of `entries` */
    size_t size;            /* bytes of its entries */
    bool is_running;        /* The group had a running member at the last call of trim. */
    char name[];
};

/* The fields of struct rf_member_summary that are not strings. */
struct member_numbers {
    uint32_t weight;
    uint8_t state; /* an enum rf_member_state */
    bool is_unhealthy;
    bool in_ring;
};

/* A struct rf_change without its pointers, which would take as much memory as its strings. It is
 * immutable once it is listed, except for its links. */
struct entry {
    struct rf_list_link in_history, in_group;
    struct group *group;
    uint64_t version; /* its number among all changes, from 1 */
    uint64_t at_ms;
    uint64_t digest_before, digest_after; /* the digests of `ring_before` and `ring_after` */
    struct member_numbers before, after;
    uint32_t size;          /* bytes of this allocation */
    atomic_uint refs;       /* one while it is listed, and one for each reader that will visit it */
    uint16_t present_texts; /* bit N is set if the string of text_offsets[N] is not NULL */
    char texts[];           /* the present strings with their terminators, in the order of N */
};

/* The strings of a change. The id is first, so that a query finds it without decoding the rest. */
static const size_t text_offsets[] = {
    offsetof(struct rf_change, id),
    offsetof(struct rf_change, group),
    offsetof(struct rf_change, reason),
    offsetof(struct rf_change, output),
    offsetof(struct rf_change, before.addr),
    offsetof(struct rf_change, before.hash_key),
    offsetof(struct rf_change, before.zone),
    offsetof(struct rf_change, before.disabled_points),
    offsetof(struct rf_change, before.pins),
    offsetof(struct rf_change, after.addr),
    offsetof(struct rf_change, after.hash_key),
    offsetof(struct rf_change, after.zone),
    offsetof(struct rf_change, after.disabled_points),
    offsetof(struct rf_change, after.pins),
    offsetof(struct rf_change, ring_before.placement),
    offsetof(struct rf_change, ring_after.placement),
};

constexpr int TEXTS_COUNT = RF_COUNTOF(text_offsets);
static_assert(TEXTS_COUNT <= 16, "present_texts has a bit for each");

struct rf_history {
    pthread_mutex_t lock;   /* Readers always take it, and the writer only to modify something. */
    struct rf_list entries; /* the changes of all groups, oldest first */
    struct rf_map groups;   /* struct group, by name */
    struct rf_history_span span;
    uint64_t version; /* the number of the last change that was added */
    size_t size;      /* bytes of all entries */
    bool is_resumed;  /* rf_history_add has seen a usable catalog, and records all later diffs. */
};

/* ---- entries ---- */

static void release(struct entry *entry)
{
    if (atomic_fetch_sub(&entry->refs, 1) == 1) {
        free(entry);
    }
}

static const char **text_field(struct rf_change *change, size_t index)
{
    return (const char **)(void *)((char *)change + text_offsets[index]);
}

static struct member_numbers pack_member(struct rf_member_summary member)
{
    return (struct member_numbers){member.weight, (uint8_t)member.state, member.is_unhealthy,
                                   member.in_ring};
}

static struct rf_member_summary unpack_member(struct member_numbers numbers)
{
    return (struct rf_member_summary){.weight = numbers.weight,
                                      .state = numbers.state,
                                      .is_unhealthy = numbers.is_unhealthy,
                                      .in_ring = numbers.in_ring};
}

/* NULL: out of memory. */
static struct entry *entry_new(struct rf_change change)
{
    size_t size = offsetof(struct entry, texts);
    for (size_t i = 0; i < TEXTS_COUNT; i++) {
        size += rf_text_size(*text_field(&change, i));
    }
    size = MAX(size, sizeof(struct entry));
    struct entry *entry = malloc(size);
    if (entry == nullptr) {
        return nullptr;
    }
    *entry = (struct entry){.at_ms = change.at_ms,
                            .digest_before = change.ring_before.digest,
                            .digest_after = change.ring_after.digest,
                            .before = pack_member(change.before),
                            .after = pack_member(change.after),
                            .size = (uint32_t)size,
                            .refs = 1};
    char *at = entry->texts;
    for (size_t i = 0; i < TEXTS_COUNT; i++) {
        const bool is_present = rf_text_put(&at, *text_field(&change, i)) != nullptr;
        entry->present_texts |= (uint16_t)(is_present << i);
    }
    return entry;
}

/* The result borrows the entry's strings. */
static struct rf_change change_of(const struct entry *entry)
{
    struct rf_change change = {.at_ms = entry->at_ms,
                               .before = unpack_member(entry->before),
                               .after = unpack_member(entry->after),
                               .ring_before.digest = entry->digest_before,
                               .ring_after.digest = entry->digest_after};
    const char *at = entry->texts;
    for (size_t i = 0; i < TEXTS_COUNT; i++) {
        if ((entry->present_texts & 1U << i) != 0) {
            *text_field(&change, i) = at;
            at += rf_text_size(at);
        }
    }
    return change;
}

static bool has_id(const struct entry *entry, struct rf_slice id)
{
    return (entry->present_texts & 1U) != 0 && rf_slice_equal_text(id, entry->texts);
}

static struct group *find_group(const struct rf_history *history, struct rf_slice name)
{
    char text[RF_NAME_SIZE_MAX + 1];
    snprintf(text, sizeof(text), "%.*s", (int)name.size, (const char *)name.data);
    return strlen(text) == name.size ? rf_map_find(&history->groups, text, nullptr) : nullptr;
}

static void drop(struct rf_history *history, struct entry *entry)
{
    struct group *group = entry->group;
    rf_list_remove(&history->entries, &entry->in_history);
    rf_list_remove(&group->entries, &entry->in_group);
    history->size -= entry->size;
    group->size -= entry->size;
    release(entry);
    if (--group->count == 0) {
        rf_map_delete(&history->groups, group);
    }
}

static void raise_since(struct rf_history_span *span, uint64_t since_ms)
{
    span->since_ms = MAX(since_ms, span->since_ms);
}

/* While the history is restored, `catalog` is NULL. The group's last change then shows whether its
 * ring had a member. */
static bool has_running_member(const struct group *group, const struct rf_catalog *catalog)
{
    if (catalog == nullptr) {
        const struct entry *last = RF_CONTAINER(group->entries.last, struct entry, in_group);
        return last->digest_after != 0;
    }
    const struct rf_group *listed = rf_catalog_group(catalog, group->name, strlen(group->name));
    return listed != nullptr && listed->members_count > listed->state_counts[RF_MEMBER_LEFT] +
                                                            listed->state_counts[RF_MEMBER_FAILED];
}

/* Drops the oldest changes of a full history. Each group with a running member keeps an equal
 * share, so that a flood of changes in some groups does not erase the history of the others. Quotas
 * limit the number of such groups. This visits all entries, so it makes room for many changes at
 * once. */
static void trim(struct rf_history *history, const struct rf_catalog *catalog)
{
    constexpr int TRIMMED_SIZE = RF_HISTORY_SIZE_MAX / 16 * 15;
    constexpr int SHARES_SIZE = RF_HISTORY_SIZE_MAX / 4 * 3;
    size_t running_count = 0;
    RF_MAP_EACH(group, &history->groups, struct group) {
        group->is_running = has_running_member(group, catalog);
        running_count += group->is_running;
    }
    struct entry *next = RF_LIST_FIRST(&history->entries, struct entry, in_history);
    for (struct entry *entry; history->size > TRIMMED_SIZE && (entry = next) != nullptr;) {
        next = RF_LIST_NEXT(entry, struct entry, in_history);
        if (!entry->group->is_running || entry->group->size * running_count > SHARES_SIZE) {
            RF_LOCK(&history->lock);
            raise_since(&history->span, entry->at_ms);
            drop(history, entry);
        }
    }
}

/* False: out of memory. No other group loses a change. */
static bool append(struct rf_history *history, const struct rf_change *change)
{
    struct entry *entry = entry_new(*change);
    RF_LOCK(&history->lock);
    struct group *group =
        entry != nullptr
            ? rf_map_get(&history->groups, offsetof(struct group, name), change->group, nullptr)
            : nullptr;
    if (group == nullptr) {
        raise_since(&history->span, change->at_ms);
        free(entry);
    } else {
        entry->group = group;
        entry->version = ++history->version;
        rf_list_append(&history->entries, &entry->in_history);
        rf_list_append(&group->entries, &entry->in_group);
        history->size += entry->size;
        group->size += entry->size;
        if (++group->count > RF_HISTORY_CHANGES_MAX) {
            drop(history, RF_CONTAINER(group->entries.first, struct entry, in_group));
        }
    }
    return group != nullptr;
}

bool rf_history_restore(struct rf_history *history, const struct rf_change *change)
{
    const bool is_appended = append(history, change);
    if (history->size > RF_HISTORY_SIZE_MAX) {
        trim(history, nullptr);
    }
    return is_appended;
}

void rf_history_restore_span(struct rf_history *history, const struct rf_history_span *span)
{
    RF_LOCK(&history->lock);
    const uint64_t since_ms = history->span.since_ms;
    history->span = *span;
    raise_since(&history->span, since_ms);
}

struct rf_history *rf_history_new(void)
{
    struct rf_history *history = rf_alloc(sizeof(*history));
    pthread_mutex_init(&history->lock, nullptr); /* cannot fail without attributes */
    return history;
}

void rf_history_free(struct rf_history *history)
{
    if (history == nullptr) {
        return;
    }
    while (history->entries.first != nullptr) {
        drop(history, RF_CONTAINER(history->entries.first, struct entry, in_history));
    }
    rf_map_fini(&history->groups);
    pthread_mutex_destroy(&history->lock);
    free(history);
}

/* ---- comparing catalogs ---- */

/* The result borrows `zone`. */
static struct rf_member_summary summary_of(const struct rf_member *member, char zone[RF_ZONE_SIZE])
{
    if (member == nullptr) {
        return (struct rf_member_summary){};
    }
    return (struct rf_member_summary){.addr = member->addr,
                                      .hash_key = member->hash_key,
                                      .zone = *rf_meta_zone(member->meta, zone) != '\0' ? zone
                                                                                        : nullptr,
                                      .disabled_points = member->disabled_points,
                                      .pins = member->pins,
                                      .weight = member->weight,
                                      .state = member->state,
                                      .is_unhealthy = member->is_unhealthy,
                                      .in_ring = rf_member_is_in_ring(member)};
}

static struct rf_ring_summary ring_of(const struct rf_group *group)
{
    return group == nullptr ? (struct rf_ring_summary){}
                            : (struct rf_ring_summary){group->digest, group->spec_text};
}

static bool is_running(const struct rf_member *member)
{
    return member != nullptr && rf_member_state_is_running(member->state);
}

static const char *own_reason_of(const struct rf_member *member)
{
    return rf_member_is_joining(member) ? "joining" : rf_member_reason_name(member->reason);
}

/* Either member may be NULL. Returns NULL for a change that is not worth an entry. */
static const char *reason_of(const struct rf_member *before, const struct rf_member *after)
{
    if (!is_running(before) && !is_running(after)) {
        return nullptr;
    }
    if (after == nullptr) {
        return "removed";
    }
    if (!is_running(before) || !is_running(after)) {
        return own_reason_of(after);
    }
    if ((before->reason == RF_REASON_DRAINED) != (after->reason == RF_REASON_DRAINED)) {
        return after->reason == RF_REASON_DRAINED ? "drained" : "undrained";
    }
    /* A restarted registry gives a new number to a client that has none, but keeps its time. */
    if ((before->instance != after->instance && before->since_ms != after->since_ms) ||
        strcmp(before->addr, after->addr) != 0) {
        return "replaced";
    }
    if (before->is_unhealthy != after->is_unhealthy) {
        if (rf_member_is_joining(before)) {
            return own_reason_of(after);
        }
        return after->is_unhealthy                          ? "check_failed"
               : before->failure == RF_FAILURE_NEVER_PASSED ? "check_passed"
                                                            : "recovered";
    }
    if (before->state != after->state ||
        (before->reason != after->reason && after->reason == RF_REASON_CHECK_FAILED)) {
        return own_reason_of(after);
    }
    if (before->in_panic != after->in_panic) {
        return after->in_panic ? "panic" : "panic_ended";
    }
    if (before->marked_weight != after->marked_weight) {
        return after->marked_weight != 0 ? "weight_set" : "weight_lifted";
    }
    if (!rf_text_is_equal(before->pins, after->pins)) {
        return rf_pins_count(after->pins) < rf_pins_count(before->pins) ? "unpinned" : "pinned";
    }
    if (rf_load_is_move(before, after)) {
        return "rebalanced";
    }
    return rf_digest_member(before) != rf_digest_member(after) ? "updated" : nullptr;
}

/* The mark is a field of each running member. Returns NULL if it has not changed. */
static const char *rebalancing_reason_of(const struct rf_group_diff *diff)
{
    for (size_t i = 0; i < diff->members_count; i++) {
        const struct rf_member *old = diff->members[i].before;
        const struct rf_member *new = diff->members[i].after;
        if (is_running(old) && is_running(new) &&
            old->is_rebalancing_off != new->is_rebalancing_off) {
            return new->is_rebalancing_off ? "rebalancing_off" : "rebalancing_on";
        }
    }
    return nullptr;
}

static void add_group(struct rf_history *history, const struct rf_group_diff *diff, uint64_t now_ms)
{
    const struct rf_group *before = diff->before;
    const struct rf_group *after = diff->after;
    const struct rf_group *group = after != nullptr ? after : before;
    RF_ASSERT(group != nullptr);
    struct rf_change change = {.at_ms = now_ms,
                               .group = group->name,
                               .reason = "placement_changed",
                               .ring_before = ring_of(before),
                               .ring_after = ring_of(after)};
    if (before != nullptr && rf_placement_spec_compare(before->spec, group->spec) != 0) {
        (void)append(history, &change);
    }
    change.reason = rebalancing_reason_of(diff);
    if (change.reason != nullptr) {
        (void)append(history, &change);
    }
    double mean = RF_LOAD_UNKNOWN;
    for (size_t i = 0; i < diff->members_count; i++) {
        const struct rf_member *old = diff->members[i].before;
        const struct rf_member *new = diff->members[i].after;
        const struct rf_member *member = new != nullptr ? new : old;
        change.reason = reason_of(old, new);
        if (change.reason != nullptr && member != nullptr) {
            char zones[2][RF_ZONE_SIZE];
            change.id = member->id;
            change.output = new != nullptr ? new->output : nullptr;
            char loads[RF_LOAD_MOVE_TEXT_SIZE];
            if (strcmp(change.reason, "rebalanced") == 0) {
                change.output = rf_load_describe_move(before, old, new, &mean, loads);
            }
            change.before = summary_of(old, zones[0]);
            change.after = summary_of(new, zones[1]);
            (void)append(history, &change);
        }
    }
}

/* Notes that a ring differs from the saved one, so that nobody undoes changes across that. */
static void resume_group(struct rf_history *history, const struct group *group,
                         const struct rf_catalog *catalog, uint64_t now_ms)
{
    const struct entry *last = RF_CONTAINER(group->entries.last, struct entry, in_group);
    const struct rf_change change = {
        .at_ms = now_ms,
        .group = group->name,
        .reason = "registry_restarted",
        .ring_before = change_of(last).ring_after,
        .ring_after = ring_of(rf_catalog_group(catalog, group->name, strlen(group->name)))};
    if (change.ring_before.digest != change.ring_after.digest) {
        (void)append(history, &change);
    }
}

static void extend_span(struct rf_history_span *span, uint64_t now_ms)
{
    if (span->until_ms == 0) {
        raise_since(span, now_ms);
    } else if (now_ms >= span->until_ms + RF_HISTORY_GAP_MS_MIN) {
        if (span->gaps_count == RF_HISTORY_GAPS_MAX) {
            raise_since(span, span->gaps[0].to_ms);
            memmove(span->gaps, span->gaps + 1, --span->gaps_count * sizeof(span->gaps[0]));
        }
        span->gaps[span->gaps_count++] = (struct rf_history_gap){span->until_ms, now_ms};
    }
    span->until_ms = now_ms;
}

bool rf_history_add(struct rf_history *history, const struct rf_catalog_diff *diff, uint64_t now_ms)
{
    const struct rf_catalog *after = diff->after;
    const enum rf_cluster_state state = rf_catalog_state(after, nullptr);
    const uint64_t version = history->version;
    if (history->is_resumed) {
        for (size_t i = 0; i < diff->groups_count; i++) {
            add_group(history, &diff->groups[i], now_ms);
        }
    } else if (state >= (history->span.until_ms != 0 ? RF_CLUSTER_UNAVAILABLE : RF_CLUSTER_STALE)) {
        return false; /* members that are only being loaded have not changed */
    } else {
        RF_MAP_EACH(group, &history->groups, struct group) {
            resume_group(history, group, after, now_ms);
        }
    }
    pthread_mutex_lock(&history->lock);
    history->is_resumed = true;
    raise_since(&history->span, diff->is_lost ? now_ms : 0);
    if (state < RF_CLUSTER_STALE) {
        extend_span(&history->span, now_ms);
    }
    pthread_mutex_unlock(&history->lock);
    if (history->size > RF_HISTORY_SIZE_MAX) {
        trim(history, after);
    }
    return history->version != version;
}

/* ---- reading ---- */

static struct entry *hold(struct entry *entry)
{
    atomic_fetch_add(&entry->refs, 1);
    return entry;
}

static void visit_all(struct entry **entries, size_t count, rf_history_visitor *visit,
                      void *context)
{
    for (size_t i = 0; i < count; i++) {
        const struct rf_change change = change_of(entries[i]);
        visit(context, &change);
        release(entries[i]);
    }
}

static bool is_selected(const struct rf_history_query *query, const struct entry *entry)
{
    return (query->id.size == 0 || has_id(entry, query->id)) &&
           (query->readable.data == nullptr ||
            rf_patterns_match(query->readable, rf_slice_text(entry->group->name)));
}

struct rf_history_span rf_history_read(struct rf_history *history,
                                       const struct rf_history_query *query,
                                       rf_history_visitor *visit, void *context)
{
    if (history == nullptr) {
        return (struct rf_history_span){};
    }
    RF_ASSERT(query->limit <= RF_HISTORY_CHANGES_MAX);
    struct entry *entries[RF_HISTORY_CHANGES_MAX];
    size_t count = 0;
    const bool is_all = query->group.size == 0;
    pthread_mutex_lock(&history->lock);
    struct rf_history_span span = history->span;
    const struct group *group = is_all ? nullptr : find_group(history, query->group);
    struct rf_list_link *link = group != nullptr ? group->entries.last : nullptr;
    link = is_all ? history->entries.last : link;
    for (size_t i = 0; link != nullptr && count < query->limit && i < SCAN_MAX; i++) {
        struct entry *entry = is_all ? RF_CONTAINER(link, struct entry, in_history)
                                     : RF_CONTAINER(link, struct entry, in_group);
        if (is_selected(query, entry)) {
            entries[count++] = hold(entry);
        }
        link = link->previous;
    }
    if (group != nullptr) {
        /* A group has all changes after its oldest, whatever other groups have lost. But gaps
         * before the oldest listed gap may have been forgotten. */
        const uint64_t oldest_ms =
            RF_CONTAINER(group->entries.first, struct entry, in_group)->at_ms;
        const uint64_t known_ms = span.gaps_count == RF_HISTORY_GAPS_MAX ? span.gaps[0].from_ms : 0;
        span.since_ms = MIN(span.since_ms, MAX(oldest_ms, known_ms));
        raise_since(&span, group->count == RF_HISTORY_CHANGES_MAX ? oldest_ms : 0);
    }
    pthread_mutex_unlock(&history->lock);
    visit_all(entries, count, visit, context);
    return span;
}

bool rf_history_follow(struct rf_history *history, uint64_t *version, rf_history_visitor *visit,
                       void *context, struct rf_history_span *ret_span)
{
    pthread_mutex_lock(&history->lock);
    *ret_span = history->span;
    size_t count = 0;
    struct rf_list_link *link = history->entries.last;
    for (; link != nullptr && RF_CONTAINER(link, struct entry, in_history)->version > *version;
         link = link->previous) {
        count++;
    }
    struct entry **entries = count > 0 ? calloc(count, sizeof(const void *)) : nullptr;
    if (entries == nullptr) {
        pthread_mutex_unlock(&history->lock);
        return count == 0;
    }
    link = history->entries.last;
    for (size_t i = count; i-- > 0; link = link->previous) {
        RF_ASSERT(link != nullptr);
        entries[i] = hold(RF_CONTAINER(link, struct entry, in_history));
    }
    *version = history->version;
    pthread_mutex_unlock(&history->lock);
    visit_all(entries, count, visit, context);
    free((void *)entries);
    return true;
}
