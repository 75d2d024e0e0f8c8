/* SPDX-License-Identifier: MIT
 *
 * private.h - the replica's state, shared by its writer (replica.c) and readers (local.c).
 */
#ifndef RF_CLIENT_C_REPLICA_PRIVATE_H
#define RF_CLIENT_C_REPLICA_PRIVATE_H

#include <pthread.h>

#include "client/c/regfast.h"
#include "client/c/replica/view.h"
#include "core/base/list.h"
#include "core/catalog/freshness.h"
#include "core/catalog/member_table.h"
#include "core/sync/hazard.h"

struct rf_replica {
    struct rf_hazard hazard;  /* publishes views; first, for the readers */
    _Atomic(uint64_t) now_ns; /* of the last heartbeat or update: a free clock for readers */
    _Atomic(uint64_t) current_until_ns; /* see rf_replica_renew; written under the mutex */
    _Atomic(uint64_t) scans_count;      /* lookups without a table, since `scans_since_ns` */
    bool is_inherited;                  /* from the parent process, so lookups fail */
    struct rf_list_link link;           /* in the list of all replicas */

    /* Writer only. */
    uint64_t scans_since_ns;
    uint64_t size_max;
    char group[RF_NAME_SIZE_MAX + 1];
    char server[sizeof(
        ((struct regfast_watch_status *)NULL)->registry)]; /* the connected registry */
    struct rf_placement_spec spec;                         /* of the received state */
    struct rf_member_table *table; /* the received state; NULL: needs a snapshot */
    uint64_t instance;             /* of the last complete update; 0: the next must be a snapshot */
    uint64_t version;
    bool is_disconnected;       /* no usable connection: pages are rejected */
    bool is_updating;           /* an update is partly received */
    bool is_snapshot;           /* that update is a snapshot */
    atomic_bool has_met_unsure; /* see rf_replica_has_met_unsure */
    bool has_skipped;           /* a stale page was not applied, so the next deltas have no base */
    bool is_deferred;           /* complete deltas are waiting for rf_replica_flush */
    uint64_t updating_instance;
    bool is_current;              /* an update was accepted on this connection */
    enum rf_cluster_state state;  /* of the registry, for the pages that follow */
    uint64_t members_wait_ns;     /* that the last update needs before it is accepted, or 0 */
    uint64_t members_waited_ns;   /* at registries that are alone, since an update was accepted */
    struct rf_catalog *committed; /* not published yet because memory ran out; usually NULL */

    /* Guards the fields below, and publishing to `hazard`, for status and member queries. */
    pthread_mutex_t mutex;
    struct regfast_watch_status status; /* except its age and state */
    bool is_alone;                      /* the registry of the last update is alone */
    uint64_t confirmed_ns;              /* when a registry last confirmed the copy */
    char refusal[RF_ERROR_TEXT_SIZE];   /* why the last update was refused, or "" */
    struct rf_list trackers;
    uint64_t period;  /* how often the copy has become current, at first or after a gap */
    bool is_unbroken; /* the connection that last made it current is open, and stayed current */
};

/* The published view. */
static inline const struct rf_view *rf_replica_view(const struct rf_replica *replica)
{
    return rf_view_of(rf_hazard_current(&replica->hazard));
}

#endif
