/* SPDX-License-Identifier: MIT
 *
 * history.h - the latest changes of each group, found by comparing one catalog with the next.
 *
 * A change has the member's values before it, so undoing the changes after some time gives the ring
 * of that time. The digest then shows whether the result is right.
 *
 * Threads: one adds changes, and any may read. The lock covers only pointers, and lookups never
 * take it.
 */
#pragma once

#include "core/catalog/diff.h"

constexpr int RF_HISTORY_CHANGES_MAX = 1000; /* changes kept per group, and the most in one reply */
constexpr int RF_HISTORY_CHANGES_DEFAULT = 100; /* changes in a reply whose request sets no limit */
constexpr int RF_HISTORY_SIZE_MAX = 10 << 20;   /* bytes of all changes, usually about 60000 */
constexpr int RF_HISTORY_GAPS_MAX = 32;         /* older gaps are forgotten */
/* A shorter interruption is no gap. It is the time after which peers miss a registry. */
constexpr int RF_HISTORY_GAP_MS_MIN = 3000;

/* A member before or after a change. */
struct rf_member_summary {
    const char *addr;                   /* NULL: the group does not have this member */
    const char *hash_key;               /* optional */
    const char *zone;                   /* optional */
    const char *disabled_points, *pins; /* optional; as in struct rf_member */
    uint32_t weight;
    enum rf_member_state state;
    bool is_unhealthy;
    bool in_ring;
};

/* A group's ring before or after a change. It is the same for all changes in one catalog. */
struct rf_ring_summary {
    uint64_t digest;       /* rf_group.digest; 0: the ring is empty */
    const char *placement; /* NULL: there is no such group */
};

struct rf_change {
    uint64_t at_ms; /* Unix time */
    const char *group;
    const char *id;     /* NULL: a change of the entire group */
    const char *reason; /* the kind of change, such as "drained"; see docs/reference/logs.md */

    /* Details, or NULL: the output of a failed check, an operator's reason for a drain, or the
     * loads that caused a rebalancing. */
    const char *output;

    struct rf_member_summary before, after;
    struct rf_ring_summary ring_before, ring_after;
};

/* The times that a history covers, as Unix times. */
struct rf_history_span {
    uint64_t since_ms; /* The history has all changes after this time. 0: it has not begun. */
    uint64_t until_ms; /* when the registry was last known to be current or alone */
    size_t gaps_count;
    struct rf_history_gap { /* the registry was down, paused or stale; oldest first */
        uint64_t from_ms, to_ms;
    } gaps[RF_HISTORY_GAPS_MAX];
};

/* These two functions list the span's gaps, followed by any gap that is still open at `now_ms`. */
static inline size_t rf_history_gaps_count(const struct rf_history_span *span, uint64_t now_ms)
{
    return span->gaps_count +
           (span->until_ms != 0 && now_ms >= span->until_ms + RF_HISTORY_GAP_MS_MIN);
}

static inline struct rf_history_gap rf_history_gap_at(const struct rf_history_span *span,
                                                      size_t index, uint64_t now_ms)
{
    return index < span->gaps_count ? span->gaps[index]
                                    : (struct rf_history_gap){span->until_ms, now_ms};
}

struct rf_history;

struct rf_history *rf_history_new(void);
void rf_history_free(struct rf_history *history); /* accepts NULL */

/* ---- for the writer ---- */

/*
 * Adds the differences between two catalogs, and returns whether there are any. A new history
 * begins with the first catalog that is not stale, and a restored one resumes with the first that
 * is not unavailable. Changes that find no memory are lost. Call it at least once a second, if need
 * be with an empty diff.
 */
bool rf_history_add(struct rf_history *history, const struct rf_catalog_diff *diff,
                    uint64_t now_ms);

/* These restore a saved history, oldest change first. Call them before the first rf_history_add.
 * Old changes are dropped beyond RF_HISTORY_SIZE_MAX. False: out of memory. */
[[nodiscard]] bool rf_history_restore(struct rf_history *history, const struct rf_change *change);
void rf_history_restore_span(struct rf_history *history, const struct rf_history_span *span);

/* ---- for readers ---- */

struct rf_history_query {
    struct rf_slice group;    /* empty: all groups, among the latest 10000 changes */
    struct rf_slice readable; /* patterns from rf_readable_groups; absent: no restriction */
    struct rf_slice id;       /* empty: all members */
    size_t limit;             /* the most changes to visit: 1..RF_HISTORY_CHANGES_MAX */
};

typedef void rf_history_visitor(void *context, const struct rf_change *change);

/* Visits the selected changes, newest first. Returns the span that applies to the group. A NULL
 * `history` is empty. */
struct rf_history_span rf_history_read(struct rf_history *history,
                                       const struct rf_history_query *query,
                                       rf_history_visitor *visit, void *context);

/* Visits all changes after *version, oldest first. Changes are numbered from 1, and *version
 * advances to the last one visited. From the first visit on, the function holds no lock and does
 * not use `history`, which may then be freed. Returns false, before any visit, if out of memory. */
[[nodiscard]] bool rf_history_follow(struct rf_history *history, uint64_t *version,
                                     rf_history_visitor *visit, void *context,
                                     struct rf_history_span *ret_span);
