/* SPDX-License-Identifier: MIT
 *
 * source.h - the interface through which members reach the reconciler.
 *
 * A source reports which members exist and how current that knowledge is. It applies no policy: the
 * reconciler validates members, enforces limits and builds the rings.
 *
 * A source does its I/O on a thread of its own and queues events. The reconciler thread polls the
 * source's descriptor and calls the functions below, so an event crosses threads only once.
 *
 * To add a source, embed a struct rf_source in the source's own struct. Add its address to the
 * array that tools/registry/registry.c passes to rf_reconciler_thread_start. net/source/gossip.c is
 * an example. An external source uses net/source/mirror.h.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/catalog/diff.h"
#include "core/value/mark.h"
#include "core/value/source.h"

/* Tag values of a gossip node that struct rf_member cannot hold. Each may be NULL. */
struct rf_tag_notes {
    const char *invalid_replicas;  /* the tag `replicas`, if invalid; the member is refused */
    const char *invalid_weight;    /* the tag `weight`, if invalid; only the tag is ignored */
    const char *default_placement; /* only nodes that are registries have this tag */
};

/* A change of one group of an external source, Kubernetes or etcd. It takes effect in one commit.
 */
struct rf_group_event {
    const char *name;
    /* If true, this source claims the group for itself, even if it has no members. claims.h says
     * which of several sources gets a group. If false, the source has no members in the group. */
    bool is_claimed;
    uint64_t fencing_token; /* 0: none; at most RF_FENCING_TOKEN_MAX */

    /* What the source has changed since its previous event for this group: the ids of the members
     * that are new, changed or removed, or whose marks are. */
    const char *const *changed;
    size_t changed_count;
    bool has_changed_marks; /* `marks` differs from that of the previous event */

    /* The event replaces the whole group, and `changed`, `changed_count` and `has_changed_marks`
     * are not set. This is so in the first event after a snapshot. */
    bool is_whole;

    /* The group after the change. The reconciler reads all members only if `is_whole`, after a lost
     * event, or if the source does not own the group. */
    const struct rf_tree *members; /* records */
    /* Its items are struct rf_mark_item. Only etcd has marks. Those that the registries
     * store themselves do not apply to members from etcd. */
    const struct rf_tree *marks;
};

enum rf_source_event_kind {
    RF_SOURCE_UPSERT,   /* these members are new or have changed */
    RF_SOURCE_REMOVE,   /* these members are gone; only `group` and `id` are read */
    RF_SOURCE_SNAPSHOT, /* all members of this source; replaces its earlier events */
    /* Sets or lifts an operator's mark. After an RF_SOURCE_SNAPSHOT
     * event, the source sends all marks again. */
    RF_SOURCE_MARK,
    /* Sets the threshold of rf_member_table_set_panic_threshold. At most one source sends it. */
    RF_SOURCE_PANIC_THRESHOLD,
    /* Changes one group. If a source sends these events, its RF_SOURCE_SNAPSHOT event has no
     * members. The source follows that event with an RF_SOURCE_GROUP event for each group. */
    RF_SOURCE_GROUP,
};

/*
 * An event borrows from the source until the next call of `next` or `snapshot`. Its members are
 * records (core/value/record.h). The catalog shares each one that the reconciler need not change.
 *
 * The source need not validate the members, and all their strings but `id` may be NULL. A member
 * without a group offers no service, and stays out of the catalog. The reconciler caps each
 * member's weight, and sanitizes its health check output. It marks an alive or leaving member as
 * draining if the weight is 0.
 *
 * If a member's `since_ms` is 0, the reconciler derives `since_ms` and `reason` by comparing the
 * member with its previous version. Even then, the source may set `reason` to RF_REASON_REPLACED,
 * to report that a new process has taken over the id. The source must report each replacement only
 * once, because each report resets `since_ms`. It may also give the `reason` of a draining member.
 */
struct rf_source_event {
    enum rf_source_event_kind kind;
    const struct rf_member *const *members; /* records; in RF_SOURCE_REMOVE, any members */
    const struct rf_tag_notes *notes;       /* gossip only: one for each member */
    size_t count;                           /* the length of `members` */
    unsigned panic_threshold;               /* set for RF_SOURCE_PANIC_THRESHOLD, in percent */
    struct rf_mark mark;                    /* set for RF_SOURCE_MARK, which has no members */
    const struct rf_group_event *group;     /* set for RF_SOURCE_GROUP, which has no `members` */
};

/* Threads: the functions are called on the reconciler thread only. */
struct rf_source {
    /* Becomes readable when `next` may have an event, or the result of `freshness` has changed. */
    int fd;

    /* Only an external source (etcd or Kubernetes) sets these two fields. Other sources leave them
     * 0 and NULL. Apart from snapshots, an external source sends only RF_SOURCE_GROUP events. */
    enum rf_member_source external;
    void (*describe)(struct rf_source *source, struct rf_external_status *ret_status);

    /* Pops the next event without blocking. Returns 1, or 0 if there is none.
     * Errors: -ENOMEM an event was lost; the reconciler then calls `snapshot`. */
    int (*next)(struct rf_source *source, struct rf_source_event *ret_event);

    /* Writes an RF_SOURCE_SNAPSHOT event to *ret_event, and returns 0. May wait briefly for the
     * source's thread. If it returns a negative error code, the reconciler tries again later. */
    int (*snapshot)(struct rf_source *source, struct rf_source_event *ret_event);

    /* Optional. Finds a member of this source, in any state. If two sources report the same group
     * and id, the catalog has the member of only one of them. When that member goes away, the
     * reconciler calls `find` on the other source to get the replacement at once. Returns a record,
     * or NULL. It is borrowed until the next call of any function of this source. */
    const struct rf_member *(*find)(struct rf_source *source, const char *group, const char *id);

    /* Optional. How current the members are, as of the last event that `next` returned. */
    struct rf_freshness (*freshness)(const struct rf_source *source);

    /* Optional housekeeping. Called about once a second, after pending changes are published. */
    void (*tick)(struct rf_source *source);

    /* Optional. Called after each new catalog is published, with the changes of all sources. */
    void (*changed)(struct rf_source *source, const struct rf_catalog_diff *diff);

    /* Optional. Called each time that the reconciler has processed the pending events. `catalog` is
     * the published catalog, and is valid until the next call. `is_complete` says that it has all
     * events that `next` has returned, which is not so after a failed allocation. It does not cover
     * deferred groups: see rf_catalog_shows. Returns the time
     * (rf_clock_ns) by which the source wants to be called again, or UINT64_MAX for no deadline. */
    uint64_t (*published)(struct rf_source *source, const struct rf_catalog *catalog,
                          bool is_complete);
};
