/* SPDX-License-Identifier: MIT
 *
 * health.h - marks the registry as stale while it publishes nothing, and fails /livez while a
 * worker or the reconciler hangs.
 *
 * It has its own thread, because the main thread can wait for the disk, or for a lock that the hung
 * thread holds.
 */
#pragma once

#include "core/os/loop.h"
#include "net/reconcile/thread.h"
#include "net/server/server.h"

/* Set the first three fields, which are borrowed, and zero the rest. */
struct rf_health_monitor {
    struct rf_reconciler_thread *reconciler;
    struct rf_server *server;
    const struct rf_log *log;

    struct rf_loop loop;
    uint64_t now_ns;     /* of the latest check */
    uint64_t resumed_ns; /* when the process started, or last resumed from a pause */
    bool is_stalled;
    const char *hung_thread; /* NULL: none. The owner may read it after the stop. */
};

/* Errors: -EMFILE, -EAGAIN. Call rf_health_monitor_stop in either case. */
[[nodiscard]] int rf_health_monitor_start(struct rf_health_monitor *monitor, struct rf_error *err);

/* Call it before the server stops. Accepts a monitor that is zeroed or stopped. */
void rf_health_monitor_stop(struct rf_health_monitor *monitor);
