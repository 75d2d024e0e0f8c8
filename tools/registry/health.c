/* SPDX-License-Identifier: MIT */
#include "tools/registry/health.h"

#include "core/base/clock.h"

#include <sys/param.h>

constexpr int CHECK_INTERVAL_S = 1;
/* a longer gap between two checks means that the whole process was paused */
constexpr int PAUSE_S = 3;
constexpr int STALLED_S = 5;           /* even an idle reconciler has a round each second */
constexpr int HUNG_S = 30;             /* as WatchdogSec in the packaged unit */
constexpr int LIVENESS_INTERVAL_S = 5; /* each check of liveness wakes all workers */

/* A pause of the process starts no alarm, and does not end one that `was_late` reports. */
static bool is_late(const struct rf_health_monitor *monitor, uint64_t progress_ns, uint64_t limit_s,
                    bool was_late)
{
    const uint64_t limit_ns = limit_s * RF_S;
    return monitor->now_ns > progress_ns + limit_ns &&
           (was_late || monitor->now_ns > monitor->resumed_ns + limit_ns);
}

static void check_publication(struct rf_health_monitor *monitor)
{
    const struct rf_reconciler_progress progress =
        rf_reconciler_thread_progress(monitor->reconciler);
    /* A starting registry may need many seconds to load its members, and is not ready anyway. */
    const unsigned limit_s = progress.ready_ns == 0 ? HUNG_S : STALLED_S;
    const bool is_stalled = is_late(monitor, MAX(progress.published_ns, progress.ready_ns), limit_s,
                                    monitor->is_stalled);
    if (is_stalled == monitor->is_stalled) {
        return;
    }
    monitor->is_stalled = is_stalled;
    rf_reconciler_thread_set_stalled(monitor->reconciler, is_stalled);
    rf_server_notify(monitor->server);
    if (is_stalled) {
        rf_log(monitor->log, RF_LOG_ERROR,
               "publication_stalled text=\"changes have not been published for %u s, so this "
               "registry is stale and not ready; check its memory and CPU, or restart it\"",
               limit_s);
    } else {
        rf_log(monitor->log, RF_LOG_INFO, "publication_resumed");
    }
}

static void check_liveness(struct rf_health_monitor *monitor)
{
    const uint64_t worker_ns = rf_server_heartbeat(monitor->server);
    const uint64_t round_ns = rf_reconciler_thread_progress(monitor->reconciler).round_ns;
    const bool was_hung = monitor->hung_thread != nullptr;
    monitor->hung_thread = nullptr;
    if (is_late(monitor, rf_earlier(worker_ns, round_ns), HUNG_S, was_hung)) {
        monitor->hung_thread = worker_ns < round_ns ? "worker" : "reconciler";
    }
    rf_server_set_hung_thread(monitor->server, monitor->hung_thread);
    if (monitor->hung_thread != nullptr && !was_hung) {
        rf_log(monitor->log, RF_LOG_ERROR,
               "thread_stuck thread=%s since_ms=%d text=\"/livez fails until the thread resumes; "
               "restart this registry\"",
               monitor->hung_thread, HUNG_S * 1000);
    }
}

static void *run(void *context)
{
    struct rf_health_monitor *monitor = context;
    uint64_t liveness_at_ns = 0;
    while (rf_loop_continues(&monitor->loop)) {
        const uint64_t now_ns = rf_clock_ns();
        if (now_ns > monitor->now_ns + PAUSE_S * RF_S) {
            monitor->resumed_ns = now_ns;
        }
        monitor->now_ns = now_ns;
        check_publication(monitor);
        if (now_ns >= liveness_at_ns) {
            check_liveness(monitor);
            liveness_at_ns = now_ns + LIVENESS_INTERVAL_S * RF_S;
        }
        struct pollfd wake;
        rf_loop_wait(&monitor->loop, &wake, 1, now_ns + CHECK_INTERVAL_S * RF_S);
    }
    return nullptr;
}

int rf_health_monitor_start(struct rf_health_monitor *monitor, struct rf_error *err)
{
    monitor->resumed_ns = rf_clock_ns();
    const int code = rf_loop_open(&monitor->loop, err);
    if (code < 0) {
        return code;
    }
    return rf_loop_start(&monitor->loop, "health", run, monitor, err);
}

void rf_health_monitor_stop(struct rf_health_monitor *monitor)
{
    rf_loop_close(&monitor->loop);
}
