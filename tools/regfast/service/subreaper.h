/* SPDX-License-Identifier: MIT
 *
 * subreaper.h - the intermediate process between regfast and a program. Private to process_tree.c.
 *
 * As a child subreaper (prctl(2)) it adopts the program's orphans, so it knows when the last
 * process has exited. It survives a SIGKILL of regfast, and then kills them all. It receives
 * commands as signals, and reports through a pipe.
 */
#pragma once

#include <signal.h>

#include "tools/regfast/service/systemd.h"

/* Sent by sigqueue. The value is a signal for the main process, or a negated signal for all. */
#define CLI_SUBREAPER_SEND SIGRTMIN
/* Kills processes until none is left. */
#define CLI_SUBREAPER_KILL (SIGRTMIN + 1)

struct cli_report {
    enum { CLI_REPORT_NOT_STARTED, CLI_REPORT_MAIN_ENDED, CLI_REPORT_LAST_ENDED } kind;
    int value;          /* errno for NOT_STARTED, otherwise a waitpid status */
    bool has_successor; /* for MAIN_ENDED */
};

/*
 * Call right after fork, with all signals blocked. Takes no lock and allocates nothing, because the
 * parent has threads. See rf_cli_process_tree_start for `systemd`.
 */
[[noreturn]] void rf_cli_subreaper_run(char *const *argv, struct cli_systemd *systemd, pid_t parent,
                                       int report_fd);
