/* SPDX-License-Identifier: MIT */
#include "tools/registry/systemd/watchdog.h"

#include "core/base/clock.h"

void rf_watchdog_init(struct rf_watchdog *watchdog, const struct rf_notify *notify)
{
    *watchdog = (struct rf_watchdog){
        .notify = notify,
        .limit_ms = rf_notify_number("WATCHDOG_USEC", "WATCHDOG_PID") / 1000,
        .fed_ns = rf_clock_ns(),
    };
}

void rf_watchdog_tick(struct rf_watchdog *watchdog, const struct rf_loop_progress *threads,
                      size_t count)
{
    const struct rf_loop_progress *slowest = &threads[0];
    for (size_t i = 1; i < count; i++) {
        slowest = threads[i].progress_ns < slowest->progress_ns ? &threads[i] : slowest;
    }
    const uint64_t now_ns = rf_clock_ns();
    const uint64_t silent_ms = (now_ns - watchdog->fed_ns) / RF_MS;
    if (slowest->progress_ns > watchdog->fed_ns) {
        watchdog->fed_ns = now_ns;
        watchdog->has_logged = false;
        rf_notify_send(watchdog->notify, -1, "WATCHDOG=1");
    } else if (silent_ms > watchdog->limit_ms / 2 && !watchdog->has_logged) {
        watchdog->has_logged = true;
        rf_log(watchdog->notify->log, RF_LOG_ERROR,
               "thread_stuck thread=%s since_ms=%llu text=\"systemd will restart this registry "
               "unless the thread resumes\"",
               slowest->name, (unsigned long long)silent_ms);
    }
}
