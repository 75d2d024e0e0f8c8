/* SPDX-License-Identifier: MIT
 *
 * keeper.h - the process that stands between regfast and a program. For family.c only.
 *
 * The keeper adopts the program's orphans, so it knows when the last process has ended. And it
 * outlives a regfast that gets SIGKILL, so it can end them all. It takes orders as signals, and
 * reports through a pipe.
 */
#ifndef RF_TOOLS_REGFAST_SERVICE_KEEPER_H
#define RF_TOOLS_REGFAST_SERVICE_KEEPER_H

#include <signal.h>
#include <stdbool.h>

/* By sigqueue. The value is a signal for the first process, or a negated signal for all. */
#define CLI_KEEPER_SEND SIGRTMIN
/* The keeper kills processes until none is left. */
#define CLI_KEEPER_KILL (SIGRTMIN + 1)

struct cli_report {
    enum { CLI_REPORT_NOT_STARTED, CLI_REPORT_FIRST_ENDED, CLI_REPORT_LAST_ENDED } kind;
    int value; /* NOT_STARTED: an errno; otherwise a status of waitpid */
};

/* Call it right after fork, with all signals blocked. It takes no lock and allocates nothing,
 * because the parent has threads. `is_quiet`: the program's input and output are /dev/null. */
_Noreturn void rf_cli_keeper_run(char *const *argv, bool is_quiet, pid_t parent, int report_fd);

#endif
