/* SPDX-License-Identifier: MIT
 *
 * watchdog.h - sends systemd's keep-alive ping, but only if every thread has made progress since
 * the last one. If a thread hangs, systemd restarts the registry.
 */
#pragma once

#include "core/os/loop.h"
#include "tools/registry/systemd/notify.h"

struct rf_watchdog {
    const struct rf_notify *notify; /* borrowed */
    uint64_t limit_ms;              /* WatchdogSec; 0: the watchdog is disabled */
    uint64_t fed_ns;
    bool has_logged;
};

void rf_watchdog_init(struct rf_watchdog *watchdog, const struct rf_notify *notify);

/* Call about once a second. Logs a thread that has made no progress for half of the limit. */
void rf_watchdog_tick(struct rf_watchdog *watchdog, const struct rf_loop_progress *threads,
                      size_t count);
