/* SPDX-License-Identifier: MIT
 *
 * private.h - the replica's state, shared by its writer (replica.c) and readers (local.c).
 *
 * A registry sends "updates", each in one or more "pages". An update is a "snapshot" of the whole
 * group, or a "delta" since the last update. Pages change the "received" state. A complete update
 * that is accepted is "published" to the readers as an immutable "view". The copy is "current" for
 * a limited time after a registry that has a majority has confirmed it.
 */
#pragma once

#include <pthread.h>

#include "client/c/regfast.h"
#include "client/c/replica/view.h"
#include "core/base/list.h"
#include "core/catalog/freshness.h"
#include "core/catalog/member_table.h"
#include "core/sync/hazard.h"

struct rf_replica {
    /* Readers use these without a lock. */
    struct rf_hazard hazard; /* publishes the views; it comes first for the readers' sake */
    /* The time of the last heartbeat or update, which readers use to save reading the clock. */
    _Atomic(uint64_t) coarse_now_ns;

    /* The copy is current until this time; 0: it is not. It is written under the mutex. */
    _Atomic(uint64_t) current_until_ns;

    /* Lookups since `scans_since_ns` that had to scan the members, because the ring has no table.
     * Enough of them make the writer build one. */
    _Atomic(uint64_t) scans_count;

    bool is_inherited;        /* this process is a forked child of the creator, so lookups fail */
    struct rf_list_link link; /* in the list of all replicas, for the fork handlers */

    /* Only the writer uses these, except that any thread may read `has_met_unsure`. */
    uint64_t scans_since_ns;
    uint64_t size_max; /* the most bytes that the members may take, and separately the ring */
    char group[RF_NAME_SIZE_MAX + 1]; /* constant, so readers may use it too */
    /* The address of the registry that is connected, or was last. */
    char server[sizeof(((struct regfast_watch_status *)nullptr)->registry)];

    struct rf_placement_spec spec; /* the placement of the received state */
    struct rf_member_table *table; /* the received state; NULL: a snapshot is needed */
    /* The instance number of the registry that has sent the last complete update. 0: the next
     * update must be a snapshot. */
    uint64_t instance;

    uint64_t version;     /* the group's version in the last complete update, in its wire form */
    bool is_disconnected; /* there is no usable connection, so pages are rejected */
    bool is_updating;     /* an update is partly received */
    bool is_snapshot;     /* the partly received update is a snapshot */
    /* A page from a stale registry has been skipped. While there is no copy, this means that the
     * registry does not know the group yet. It is never cleared. */
    atomic_bool has_met_unsure;

    bool has_skipped_page;      /* a stale page was not applied, so the next deltas have no base */
    bool is_deferred;           /* complete deltas are received, and wait for rf_replica_flush */
    uint64_t updating_instance; /* the registry instance that sends the partly received update */
    /* The last complete update on this connection was accepted, and the registry is not stale. So
     * an answered heartbeat confirms the copy. */
    bool is_accepted;

    enum rf_cluster_state registry_state; /* the registry's state for the pages that follow */
    /* The last update was refused because it lacks leased members. A registry that is alone must
     * answer heartbeats for this long before such an update is accepted. 0: no such refusal. */
    uint64_t members_wait_ns;

    /* How much of that wait has passed, at any registry, since an update was last accepted. */
    uint64_t members_waited_ns;

    struct rf_catalog *committed; /* not published yet because memory ran out; usually NULL */

    /* Guards the fields below, and publishing to `hazard`, for status and member queries. */
    pthread_mutex_t mutex;
    struct regfast_watch_status status; /* its age and state are computed for each query instead */
    bool is_alone;                      /* the registry of the last accepted update is alone */
    uint64_t confirmed_ns;              /* when a registry last confirmed the copy */
    char refusal[RF_ERROR_TEXT_SIZE];   /* why the last update was refused or is stale, or "" */
    struct rf_list trackers;            /* struct regfast_tracker */
    uint64_t periods_count; /* how often the copy has become current, at first or after a gap */
    /* The connection that last made the copy current is still open, and its registry has stayed
     * current. No update can have been missed then, so a lapse of the time counts as no gap. */
    bool is_unbroken;
};

/* The published view. */
static inline const struct rf_view *rf_replica_view(const struct rf_replica *replica)
{
    return rf_view_of(rf_hazard_current(&replica->hazard));
}
