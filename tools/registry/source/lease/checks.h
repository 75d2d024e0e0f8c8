/* SPDX-License-Identifier: MIT
 *
 * checks.h - the check thread: runs the health checks that the lease state machine or the backend
 * assigns to this registry, and the probes after closed connections.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_CHECKS_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_CHECKS_H

#include "core/base/hash_table.h"
#include "tools/common/check/check.h"
#include "tools/registry/source/lease/probes.h"

enum {
    RF_CHECKS_OPEN_MAX = 256, /* connections at a time; further checks take turns */
    RF_CHECKS_FAILING_MAX = RF_CHECKS_OPEN_MAX / 2, /* of those, for members that already fail */
    RF_CHECKS_FDS_MAX =
        RF_CHECKS_OPEN_MAX * RF_CHECK_FDS_MAX + RF_CHECK_LOOKUPS_MAX * 2 + RF_PROBES_MAX * 2,
};

/* Allocated by the caller, and zeroed. Other threads may use only `probes` and `moved_ns`. */
struct rf_checks {
    struct rf_probes probes;
    _Atomic(uint64_t) moved_ns; /* when the thread last completed an iteration */

    struct rf_lease_shared *shared; /* NULL: the thread is not running */
    pthread_t thread;
    struct rf_hash_table by_name;
    uint64_t hash_seed;
    struct rf_list idle; /* checks without a connection, in the order of their turns */
    struct rf_list open;
    size_t open_count;
    size_t failing_count;             /* of the open ones */
    uint64_t version;                 /* of the state machine's list, when it was last read */
    uint64_t generation;              /* counts those reads */
    struct rf_lease_backend *visited; /* whose list is being read; NULL: the embedded one */
    uint64_t list_ns;                 /* the earliest next read */
    uint64_t scan_ns;                 /* when `idle` is scanned next */
    uint64_t log_minute;
    unsigned lines_count; /* logged in that minute */
    bool is_incomplete;   /* memory ran out during the last read */
    int http_code;        /* of loading libcurl: 1 done, 0 not tried, or negative */
};

/* Errors: -EAGAIN. */
RF_NODISCARD int rf_checks_start(struct rf_checks *checks, struct rf_lease_shared *shared);

/* Waits for the thread, if it runs, and frees the checks. `is_stopping` must be set. */
void rf_checks_fini(struct rf_checks *checks);

#endif
