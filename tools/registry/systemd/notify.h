/* SPDX-License-Identifier: MIT
 *
 * notify.h - messages to systemd, as sd_notify(3) describes them, and the variables that it sets.
 */
#ifndef RF_TOOLS_REGISTRY_SYSTEMD_NOTIFY_H
#define RF_TOOLS_REGISTRY_SYSTEMD_NOTIFY_H

#include <stdint.h>

#include "core/base/log.h"

struct rf_notify {
    int fd; /* -1: systemd has not started this process */
    const char *path;
    const struct rf_log *log; /* borrowed; failures are logged there */
};

/* Opens a socket if NOTIFY_SOCKET is set. */
void rf_notify_init(struct rf_notify *notify, const struct rf_log *log);
void rf_notify_fini(struct rf_notify *notify);

/* Sends lines like "READY=1", with a copy of the descriptor `fd` unless that is -1.
 * Cost: blocks for up to a second if systemd is busy. */
void rf_notify_send(const struct rf_notify *notify, int fd, const char *format, ...)
    RF_PRINTF(3, 4);

/* The number in a variable. 0 if there is none, or if the variable `pid_name` names another
 * process. */
uint64_t rf_notify_number(const char *name, const char *pid_name);

#endif
