/* SPDX-License-Identifier: MIT
 *
 * checks.h - the check thread, which runs the health checks of leased members.
 *
 * The backends (backend.h) provide the list of members that this registry must check. The thread
 * also runs the probes that detect crashed members (probes.h).
 */
#pragma once

#include "core/base/map.h"
#include "net/lease/probes.h"
#include "net/outbound/check/check.h"

/* the limit on checks that run at once; further checks must wait */
constexpr int RF_CHECKS_OPEN_MAX = 256;
/* How many of the running checks may be for members that are already failing. */
constexpr int RF_CHECKS_FAILING_MAX = RF_CHECKS_OPEN_MAX / 2;
constexpr int RF_CHECKS_FDS_MAX =
    RF_CHECKS_OPEN_MAX * RF_CHECK_FDS_MAX + RF_CHECK_LOOKUPS_MAX * 2 + RF_PROBES_MAX * 2;

/* The caller allocates and zeroes this struct. Only `probes` may be used outside the check
 * thread. */
struct rf_checks {
    struct rf_probes probes;
    struct rf_lease_shared *shared;
    struct rf_map by_name;
    struct rf_list idle; /* checks that are not running now, in FIFO order */
    struct rf_list open;
    size_t open_count;
    size_t failing_count; /* checks in `open` whose members are failing */
    uint64_t version;     /* the sum of the backends' `checks_version` when their lists were read */
    uint64_t generation;  /* how many times the list of members has been read */
    struct rf_lease_backend *visited; /* the backend whose members are being read */
    uint64_t list_ns;                 /* the earliest time to read the list again */
    uint64_t scan_ns;                 /* when `idle` is scanned next */
    struct rf_log_limit log_limit;
    struct rf_log_limit shortage_log;
    bool is_incomplete; /* memory ran out while the list was last read */
    /* The result of loading libcurl: 1 if loaded, 0 if not tried yet, or a negative error code. */
    int http_code;
};

/* Starts the check thread. Errors: -EAGAIN. */
[[nodiscard]] int rf_checks_start(struct rf_checks *checks, struct rf_lease_shared *shared,
                                  struct rf_error *err);

/* Frees the checks. The thread must not be running. */
void rf_checks_fini(struct rf_checks *checks);
