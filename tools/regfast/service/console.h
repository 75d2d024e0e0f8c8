/* SPDX-License-Identifier: MIT
 *
 * console.h - signals and output of a command that runs for long. The command must see its signals,
 * so it never waits for the reader of what it prints.
 */
#ifndef RF_TOOLS_REGFAST_SERVICE_CONSOLE_H
#define RF_TOOLS_REGFAST_SERVICE_CONSOLE_H

#include <poll.h>
#include <signal.h>

#include "tools/common/async_log.h"

enum {
    CLI_WAIT_FDS_MAX = 2,
    /* timeout(1) signals a program and then its process group. That is one request, not two. */
    CLI_SAME_SIGNAL_MS = 50,
};

/* It ends with the process. */
struct cli_console {
    const char *command;
    const char *id; /* of the member */
    struct rf_async_log *out;
    struct rf_async_log *err;
    int signal_fd;
};

/* Blocks `signals`: they now arrive by rf_cli_console_wait. The caller has set the first two
 * fields. Without `has_stdout`, `out` goes to standard error too. Errors: -EAGAIN, -ENOMEM,
 * -EMFILE. */
RF_NODISCARD int rf_cli_console_open(struct cli_console *console, sigset_t signals, bool has_stdout,
                                     struct rf_error *err);

/* Prints "regfast: COMMAND 'ID': TEXT" to standard error. */
void rf_cli_say(const struct cli_console *console, const char *format, ...) RF_PRINTF(2, 3);

/* Waits for one of `fds`, for a signal, or until `deadline_ns`. Returns the signal or 0. It also
 * reaps every child that has ended, as process 1 must. */
int rf_cli_console_wait(const struct cli_console *console, const struct pollfd *fds, size_t count,
                        uint64_t deadline_ns);

/* Gives the lines that wait a moment to get out. */
void rf_cli_console_flush(const struct cli_console *console);

/* When to say why something takes long: after 2 s, 20 s, 200 s and so on. Zeroed at first. */
struct cli_timeout {
    uint64_t since_ns;
    uint64_t wait_ns;
};

/* The first call starts the time. */
bool rf_cli_timeout_ends(struct cli_timeout *timeout, uint64_t now_ns);

#endif
