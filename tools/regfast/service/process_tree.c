/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/process_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/regfast/service/subreaper.h"

enum { EXIT_CANNOT_RUN = 126, EXIT_SIGNAL = 128 };

static struct cli_end end_by_signal(int signal_number)
{
    struct cli_end end = {.exit_code = EXIT_SIGNAL + signal_number};
    (void)snprintf(end.text, sizeof(end.text), "signal %d (%s)", signal_number,
                   strsignal(signal_number));
    return end;
}

static struct cli_end end_of(int status)
{
    if (WIFSIGNALED(status)) {
        return end_by_signal(WTERMSIG(status));
    }
    struct cli_end end = {.exit_code = WEXITSTATUS(status)};
    (void)snprintf(end.text, sizeof(end.text), "exit code %d", end.exit_code);
    return end;
}

static void note_failure(struct cli_family *family, int error)
{
    family->has_failed_to_start = true;
    family->is_first_running = false;
    family->first.exit_code = error == ENOENT ? CLI_EXIT_NOT_FOUND : EXIT_CANNOT_RUN;
    (void)snprintf(family->first.text, sizeof(family->first.text), "%s", strerror(error));
}

static void stop_listening(struct cli_family *family)
{
    (void)close(family->report_fd);
    family->is_any_running = false;
    family->is_first_running = false;
}

/* Returns the subreaper's pid, or -errno. */
static pid_t fork_keeper(char *const *argv, bool is_quiet, int report_fd)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &before);
    const pid_t self = getpid();
    const pid_t keeper = fork();
    if (keeper == 0) {
        rf_cli_keeper_run(argv, is_quiet, self, report_fd);
    }
    const int error = errno;
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return keeper < 0 ? -error : keeper;
}

void rf_cli_family_start(struct cli_family *family, char *const *argv, bool is_quiet)
{
    /* Defaults in case no report arrives: killing the subreaper kills the program. */
    *family = (struct cli_family){.first = end_by_signal(SIGKILL), .last = end_by_signal(SIGKILL)};
    int fds[2];
    if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0) {
        note_failure(family, errno);
        return;
    }
    family->keeper = fork_keeper(argv, is_quiet, fds[1]);
    family->report_fd = fds[0];
    family->is_any_running = true;
    family->is_first_running = true;
    (void)close(fds[1]);
    if (family->keeper < 0) {
        note_failure(family, -family->keeper);
        stop_listening(family);
    }
}

struct pollfd rf_cli_family_pollfd(const struct cli_family *family)
{
    return (struct pollfd){.fd = family->is_any_running ? family->report_fd : -1, .events = POLLIN};
}

void rf_cli_family_update(struct cli_family *family)
{
    struct cli_report report;
    ssize_t size;
    while (family->is_any_running &&
           (size = read(family->report_fd, &report, sizeof(report))) >= 0) {
        if (size == 0) {
            (void)waitpid(family->keeper, NULL, 0); /* it is exiting, or already reaped */
            stop_listening(family);
        } else if (report.kind == CLI_REPORT_NOT_STARTED) {
            note_failure(family, report.value);
        } else if (report.kind == CLI_REPORT_LAST_ENDED) {
            family->last = end_of(report.value);
        } else if (family->is_first_running) {
            family->is_first_running = false;
            family->first = end_of(report.value);
        }
    }
}

static void order(const struct cli_family *family, int kind, int value)
{
    if (family->is_any_running) {
        (void)sigqueue(family->keeper, kind,
                       (union sigval){.sival_int = value}); /* it may have exited */
    }
}

void rf_cli_family_signal(const struct cli_family *family, int signal_number)
{
    order(family, CLI_KEEPER_SEND, signal_number);
}

void rf_cli_family_signal_all(const struct cli_family *family, int signal_number)
{
    order(family, signal_number == SIGKILL ? CLI_KEEPER_KILL : CLI_KEEPER_SEND, -signal_number);
}

void rf_cli_family_abandon(struct cli_family *family)
{
    if (family->is_any_running) {
        rf_cli_family_signal_all(family, SIGKILL);
        stop_listening(family);
    }
}
