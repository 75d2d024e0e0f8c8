/* SPDX-License-Identifier: MIT
 *
 * notify.h - the sd_notify(3) protocol, and the environment variables that systemd sets.
 */
#pragma once

#include <stdint.h>

#include "core/base/log.h"

struct rf_notify {
    int fd; /* -1 if not started by systemd */
    const char *path;
    const struct rf_log *log; /* borrowed; failures are logged there */
};

/* Opens a socket if NOTIFY_SOCKET is set. */
void rf_notify_init(struct rf_notify *notify, const struct rf_log *log);
void rf_notify_fini(struct rf_notify *notify);

/*
 * Sends lines such as "READY=1", and passes the descriptor `fd` unless it is -1.
 * Cost: blocks for up to a second if systemd is busy.
 */
void rf_notify_send(const struct rf_notify *notify, int fd, const char *format, ...)
    RF_PRINTF(3, 4);

/*
 * The numeric value of a variable. 0 if it is missing, or if the variable `pid_name` names another
 * process.
 */
uint64_t rf_notify_number(const char *name, const char *pid_name);
