/* SPDX-License-Identifier: MIT
 *
 * watchdog.h - tells systemd that the registry lives, but only if each of its threads has moved
 * since the last time. If one thread hangs, systemd hears nothing and restarts the registry.
 */
#ifndef RF_TOOLS_REGISTRY_SYSTEMD_WATCHDOG_H
#define RF_TOOLS_REGISTRY_SYSTEMD_WATCHDOG_H

#include "tools/registry/systemd/notify.h"

struct rf_watchdog {
    const struct rf_notify *notify; /* borrowed */
    uint64_t limit_ms;              /* WatchdogSec; 0: systemd does not watch */
    uint64_t fed_ns;
    bool has_complained;
};

struct rf_watchdog_thread {
    const char *name;
    uint64_t moved_ns; /* its latest sign of life */
};

void rf_watchdog_init(struct rf_watchdog *watchdog, const struct rf_notify *notify);

/* Call it about once a second. It logs a thread that has not moved for half of the limit. */
void rf_watchdog_tick(struct rf_watchdog *watchdog, const struct rf_watchdog_thread *threads,
                      size_t count);

#endif
