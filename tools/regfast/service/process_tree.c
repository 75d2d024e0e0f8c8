/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/process_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/regfast/service/subreaper.h"

constexpr int EXIT_CANNOT_RUN = 126;
constexpr int EXIT_SIGNAL = 128;

static struct cli_exit exit_by_signal(int signal_number)
{
    struct cli_exit end = {.exit_code = EXIT_SIGNAL + signal_number};
    snprintf(end.text, sizeof(end.text), "signal %d (%s)", signal_number, strsignal(signal_number));
    return end;
}

static struct cli_exit exit_of(int status)
{
    if (WIFSIGNALED(status)) {
        return exit_by_signal(WTERMSIG(status));
    }
    struct cli_exit end = {.exit_code = WEXITSTATUS(status)};
    snprintf(end.text, sizeof(end.text), "exit code %d", end.exit_code);
    return end;
}

static void note_failure(struct cli_process_tree *tree, int error)
{
    tree->has_failed_to_start = true;
    tree->is_main_running = false;
    tree->ends_count = 1;
    tree->first.exit_code = error == ENOENT ? CLI_EXIT_NOT_FOUND : EXIT_CANNOT_RUN;
    snprintf(tree->first.text, sizeof(tree->first.text), "%s", strerror(error));
    tree->main = tree->first;
}

static void stop_listening(struct cli_process_tree *tree)
{
    (void)close(tree->report_fd);
    tree->is_any_running = false;
    tree->ends_count += tree->is_main_running;
    tree->main = tree->is_main_running ? exit_by_signal(SIGKILL) : tree->main;
    tree->is_main_running = false;
}

/* Returns the subreaper's pid, or -errno. */
static pid_t fork_subreaper(char *const *argv, struct cli_systemd *systemd, int report_fd)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &before);
    const pid_t self = getpid();
    const pid_t subreaper = fork();
    if (subreaper == 0) {
        rf_cli_subreaper_run(argv, systemd, self, report_fd);
    }
    const int error = errno;
    (void)sigprocmask(SIG_SETMASK, &before, nullptr);
    return subreaper < 0 ? -error : subreaper;
}

void rf_cli_process_tree_start(struct cli_process_tree *tree, char *const *argv,
                               struct cli_systemd *systemd)
{
    /* Defaults in case no report arrives: killing the subreaper kills the program. */
    *tree = (struct cli_process_tree){.first = exit_by_signal(SIGKILL),
                                      .last = exit_by_signal(SIGKILL)};
    int fds[2];
    if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0) {
        note_failure(tree, errno);
        return;
    }
    tree->subreaper = fork_subreaper(argv, systemd, fds[1]);
    tree->report_fd = fds[0];
    tree->is_any_running = true;
    tree->is_main_running = true;
    (void)close(fds[1]);
    if (tree->subreaper < 0) {
        note_failure(tree, -tree->subreaper);
        stop_listening(tree);
    }
}

struct pollfd rf_cli_process_tree_pollfd(const struct cli_process_tree *tree)
{
    return (struct pollfd){.fd = tree->is_any_running ? tree->report_fd : -1, .events = POLLIN};
}

void rf_cli_process_tree_update(struct cli_process_tree *tree)
{
    struct cli_report report;
    ssize_t size;
    while (tree->is_any_running && (size = read(tree->report_fd, &report, sizeof(report))) >= 0) {
        if (size == 0) {
            (void)waitpid(tree->subreaper, nullptr, 0); /* it is exiting, or already reaped */
            stop_listening(tree);
        } else if (report.kind == CLI_REPORT_NOT_STARTED) {
            note_failure(tree, report.value);
        } else if (report.kind == CLI_REPORT_LAST_ENDED) {
            tree->last = exit_of(report.value);
        } else if (tree->is_main_running) {
            tree->is_main_running = report.has_successor;
            tree->main = exit_of(report.value);
            tree->first = tree->ends_count++ == 0 ? tree->main : tree->first;
        }
    }
}

static void send_command(const struct cli_process_tree *tree, int kind, int value)
{
    if (tree->is_any_running) {
        (void)sigqueue(tree->subreaper, kind,
                       (union sigval){.sival_int = value}); /* it may have exited */
    }
}

void rf_cli_process_tree_signal(const struct cli_process_tree *tree, int signal_number)
{
    send_command(tree, CLI_SUBREAPER_SEND, signal_number);
}

void rf_cli_process_tree_signal_all(const struct cli_process_tree *tree, int signal_number)
{
    send_command(tree, signal_number == SIGKILL ? CLI_SUBREAPER_KILL : CLI_SUBREAPER_SEND,
                 -signal_number);
}

void rf_cli_process_tree_abandon(struct cli_process_tree *tree)
{
    if (tree->is_any_running) {
        rf_cli_process_tree_signal_all(tree, SIGKILL);
        stop_listening(tree);
    }
}
