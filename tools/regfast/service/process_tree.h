/* SPDX-License-Identifier: MIT
 *
 * process_tree.h - a program and all its descendants, which are killed when this process exits.
 *
 * The *main* process is the one that was started. If it exits with 0 and leaves exactly one child,
 * as in daemonizing or an upgrade in place, that child is its successor.
 *
 * No call waits for the program. Threads: the main thread.
 */
#pragma once

#include <poll.h>
#include <sys/types.h>

#include "tools/regfast/service/systemd.h"

constexpr int CLI_EXIT_TEXT_SIZE = 64;
constexpr int CLI_EXIT_NOT_FOUND = 127; /* as in a shell */

struct cli_exit {
    int exit_code; /* as in a shell: 128 + N after signal N, 127 not found, 126 cannot execute */
    char text[CLI_EXIT_TEXT_SIZE]; /* "exit code 3", "signal 9 (Killed)", "Permission denied" */
};

/* Zeroed: no processes. */
struct cli_process_tree {
    bool is_any_running;
    bool is_main_running;
    unsigned ends_count; /* of main processes */
    bool has_failed_to_start;
    struct cli_exit first; /* of the process that was started, once it has exited */
    struct cli_exit main;  /* of the latest main process that has exited */
    struct cli_exit last;  /* of the last process to exit, once all have */
    pid_t subreaper;
    int report_fd;
};

/*
 * Starts `argv`, searching PATH. A failure is reported as the program's exit. Without `systemd` it
 * is a helper, whose standard streams are /dev/null.
 */
void rf_cli_process_tree_start(struct cli_process_tree *tree, char *const *argv,
                               struct cli_systemd *systemd);

/* What to wait for before rf_cli_process_tree_update. */
struct pollfd rf_cli_process_tree_pollfd(const struct cli_process_tree *tree);

/* Reads pending reports into the fields. */
void rf_cli_process_tree_update(struct cli_process_tree *tree);

/* Signals the main process or, if there is none, the orphans. */
void rf_cli_process_tree_signal(const struct cli_process_tree *tree, int signal_number);

/* Signals the process groups of the program and of its daemons. SIGKILL reaches every process. */
void rf_cli_process_tree_signal_all(const struct cli_process_tree *tree, int signal_number);

/* Kills all processes, and marks them as exited without waiting. */
void rf_cli_process_tree_abandon(struct cli_process_tree *tree);
