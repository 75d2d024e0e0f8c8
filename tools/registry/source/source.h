/* SPDX-License-Identifier: MIT
 *
 * source.h - the interface through which members reach the reconciler.
 *
 * A source reports which members exist and how current that knowledge is. It applies no policy:
 * the reconciler validates members, enforces limits and builds the rings.
 *
 * A source does its I/O on a thread of its own and queues events. The reconciler thread polls the
 * source's descriptor and calls the functions below, so an event crosses threads only once.
 *
 * To add a source, embed struct rf_source in its state and add it to the array that registry.c
 * passes to rf_reconciler_thread_start. gossip.c is an example. One that reports whole groups uses
 * mirror.h.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_SOURCE_H
#define RF_TOOLS_REGISTRY_SOURCE_SOURCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/catalog/catalog.h"
#include "core/value/drain.h"
#include "net/service/status.h"

/* A member as its source describes it. The strings are not validated; all but `id` may be NULL. */
struct rf_source_member {
    const char *id;
    enum rf_member_state state;
    bool is_unhealthy;
    enum rf_failure failure;
    const char *group; /* NULL: it offers no service, and stays out of the catalog */
    const char *addr;
    const char *replicas;
    const char *weight;
    const char *hash_key;
    const char *placement;
    const char *default_placement; /* registries only */

    /* As in struct rf_member. */
    const char *meta;
    const char *output; /* any bytes; the reconciler truncates and cleans it */
    uint64_t instance;
    uint32_t ttl_s;
    enum rf_member_source source;
    /* With since_ms 0 the reconciler derives both from the change that it sees. The source may then
     * set RF_REASON_REPLACED, once, if it knows that another process has the name now. */
    uint64_t since_ms;
    enum rf_member_reason reason;
};

/* All that an external source, Kubernetes or etcd, has for one group. */
struct rf_source_group {
    const char *name;
    /* The group belongs to this source, even without members. Those of sources with a lower
     * precedence are left out. If false, `members` is empty. If all have left or failed, the claim
     * yields to the members of another source. */
    bool is_claimed;
    const struct rf_source_member *members; /* ids are unique; `group` and `source` are not read */
    size_t count;
    const struct rf_drain *drains; /* etcd only: they replace the registries' own marks */
    size_t drains_count;
    uint64_t fencing_token; /* 0: none; at most RF_FENCING_TOKEN_MAX */
};

enum rf_source_event_kind {
    RF_SOURCE_UPSERT,   /* these members are new or have changed */
    RF_SOURCE_REMOVE,   /* these members are gone; only `group` and `id` are read */
    RF_SOURCE_SNAPSHOT, /* all members of this source; replaces its earlier events */
    RF_SOURCE_DRAIN,    /* this mark is set or lifted; after a snapshot, all are repeated */
    RF_SOURCE_GROUP, /* replaces this group; after a snapshot, which is empty, all are repeated */
};

/* Borrows from the source until the next call of `next` or `snapshot`. */
struct rf_source_event {
    enum rf_source_event_kind kind;
    const struct rf_source_member *members;
    size_t count;
    struct rf_drain drain;               /* of RF_SOURCE_DRAIN, which has no members */
    const struct rf_source_group *group; /* of RF_SOURCE_GROUP */
    /* Optional: the `group` of the previous such event for this name, if no snapshot came since. */
    const struct rf_source_group *before;
};

/* Threads: the functions are called on the reconciler thread only. */
struct rf_source {
    /* Polls readable when `next` may have an event, or the freshness has changed. */
    int fd;

    /* Set by an external source, which reports by RF_SOURCE_GROUP alone. Otherwise 0 and NULL. */
    enum rf_member_source external;
    void (*describe)(struct rf_source *source, struct rf_external_status *ret_status);

    /* Pops the next event without blocking. Returns 1, or 0 if there is none.
     * Errors: -ENOMEM an event was lost; the reconciler then calls `snapshot`. */
    int (*next)(struct rf_source *source, struct rf_source_event *ret_event);

    /* Returns 0 and an RF_SOURCE_SNAPSHOT event. May wait briefly for the source's thread. After a
     * negative code the reconciler tries again later. */
    int (*snapshot)(struct rf_source *source, struct rf_source_event *ret_event);

    /* Optional. Finds a member in any state, so that it can replace one of another source at once.
     * *ret_member borrows from the source until its next call. */
    bool (*find)(struct rf_source *source, const char *group, const char *id,
                 struct rf_source_member *ret_member);

    /* Optional. How current the members are, as of the last event that `next` returned. */
    struct rf_freshness (*freshness)(const struct rf_source *source);

    /* Optional, for one source. See rf_member_table_set_panic_threshold. */
    unsigned (*panic_threshold)(const struct rf_source *source);

    /* Optional housekeeping. Called about once a second, after pending changes are published. */
    void (*tick)(struct rf_source *source);

    /* Optional. Called after each round of events with the published catalog, which is valid until
     * the next call. Returns the latest time for the next round (rf_clock_ns), or UINT64_MAX. */
    uint64_t (*published)(struct rf_source *source, const struct rf_catalog *catalog);

    /* Set by the reconciler, for a source that takes writes: see rf_reconciler_admit and
     * rf_claims_admit. */
    int (*admit)(void *context, const struct rf_source_member *member, struct rf_error *err);
    int (*admit_group)(void *context, const char *group, enum rf_member_source source,
                       struct rf_error *err);
    void *admit_context;
};

#endif
