/* SPDX-License-Identifier: MIT
 *
 * console.h - signal handling and output for the long-running commands, run and register.
 *
 * Output is asynchronous, so a blocked reader cannot delay the handling of signals.
 */
#pragma once

#include <poll.h>
#include <signal.h>

#include "tools/common/async_log.h"

constexpr int CLI_WAIT_FDS_MAX = 3;
/* timeout(1) signals a program and then its process group. Count that as one request. */
constexpr int CLI_SAME_SIGNAL_MS = 50;

/* Lives until the process exits. */
struct cli_console {
    const char *command;
    const char *id; /* of the member */
    struct rf_async_log *out;
    struct rf_async_log *err;
    int signal_fd;
};

/*
 * Blocks `signals`, which rf_cli_console_wait then delivers. The caller sets `command` and `id`
 * first. Without `has_stdout`, `out` also goes to standard error.
 * Errors: -EAGAIN, -ENOMEM, -EMFILE.
 */
[[nodiscard]] int rf_cli_console_open(struct cli_console *console, sigset_t signals,
                                      bool has_stdout, struct rf_error *err);

/* Prints "regfast: COMMAND 'ID': TEXT" to standard error. */
void rf_cli_log(const struct cli_console *console, const char *format, ...) RF_PRINTF(2, 3);

/*
 * Waits for one of `fds`, a signal, or `deadline_ns`. Returns the signal number or 0. Also reaps
 * all terminated children, as PID 1 must.
 */
int rf_cli_console_wait(const struct cli_console *console, const struct pollfd *fds, size_t count,
                        uint64_t deadline_ns);

/* Waits briefly for pending output to be written. */
void rf_cli_console_flush(const struct cli_console *console);

/*
 * Schedules progress messages during a long wait: after 2 s, 20 s, 200 s and so on. Zero it first.
 */
struct cli_reminder {
    uint64_t since_ns;
    uint64_t wait_ns;
};

/* Whether a message is due. The first call starts the timer. */
bool rf_cli_reminder_is_due(struct cli_reminder *reminder, uint64_t now_ns);
