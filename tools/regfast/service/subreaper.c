/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/subreaper.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/clock.h"

/* about 500 children; the next round of killing reaches the rest */
constexpr int CHILDREN_TEXT_SIZE = 4096;
constexpr int KILL_AGAIN_MS = 50; /* there is no signal for a new orphan */

struct subreaper {
    int report_fd;
    pid_t main;  /* 0: none */
    pid_t group; /* of the first process; 0 once it is empty, because the id may be reused */
};

static void report(int fd, struct cli_report what)
{
    const ssize_t size = write(fd, &what, sizeof(what));
    (void)size; /* fails only if regfast has closed the pipe */
}

[[noreturn]] static void fail_to_start(int report_fd)
{
    report(report_fd, (struct cli_report){.kind = CLI_REPORT_NOT_STARTED, .value = errno});
    _exit(EXIT_FAILURE);
}

static void tie_to_parent(pid_t parent, int signal_number)
{
    (void)prctl(PR_SET_PDEATHSIG, (unsigned long)signal_number);
    if (getppid() != parent) {
        _exit(EXIT_FAILURE);
    }
}

[[noreturn]] static void exec_program(char *const *argv, struct cli_systemd *systemd, int report_fd)
{
    if (systemd != nullptr) {
        rf_cli_systemd_pass_on(systemd);
    }
    const int null_fd = systemd == nullptr ? open("/dev/null", O_RDWR | O_CLOEXEC) : -1;
    for (int fd = STDIN_FILENO; null_fd >= 0 && fd <= STDERR_FILENO; fd++) {
        (void)dup2(null_fd, fd);
    }
    /* Shells start background jobs with these two ignored, but forwarded signals must work. */
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(SIGQUIT, SIG_DFL);
    sigset_t none;
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, nullptr);
    (void)execvp(argv[0], argv);
    fail_to_start(report_fd);
}

/* /proc may belong to another PID namespace, so verify each pid. */
static bool is_child(pid_t pid)
{
    siginfo_t info;
    return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

/* Lists the pids, separated by spaces. Without /proc the list is empty. */
static void read_children(char text[CHILDREN_TEXT_SIZE])
{
    const int fd = open("/proc/thread-self/children", O_RDONLY);
    const ssize_t size = fd < 0 ? 0 : read(fd, text, CHILDREN_TEXT_SIZE - 1);
    text[MAX(size, 0)] = '\0';
    if (fd >= 0) {
        (void)close(fd);
    }
}

/* Returns 0 unless there is exactly one. */
static pid_t only_child(void)
{
    char text[CHILDREN_TEXT_SIZE];
    read_children(text);
    char *at = text;
    const pid_t child = (pid_t)strtol(at, &at, 10);
    return child > 0 && strtol(at, nullptr, 10) == 0 && is_child(child) ? child : 0;
}

/* Signals each child or, with `signals_groups`, the process groups that daemons have created. */
static void signal_children(const struct subreaper *subreaper, int signal_number,
                            bool signals_groups)
{
    char text[CHILDREN_TEXT_SIZE];
    read_children(text);
    char *at = text;
    for (pid_t child; (child = (pid_t)strtol(at, &at, 10)) > 0;) {
        const pid_t group = is_child(child) ? getpgid(child) : -1;
        if (group > 1 && !(signals_groups && group == subreaper->group)) {
            (void)kill(signals_groups ? -group : child, signal_number);
        }
    }
}

static void signal_all(const struct subreaper *subreaper, int signal_number)
{
    signal_children(subreaper, signal_number, true);
    if (subreaper->group > 0) {
        (void)kill(-subreaper->group, signal_number);
    }
}

static void forward_signal(const struct subreaper *subreaper, int command)
{
    if (command < 0) {
        signal_all(subreaper, -command);
    } else if (subreaper->main > 0) {
        (void)kill(subreaper->main, command);
    } else {
        signal_children(subreaper, command, false);
    }
}

/* Exits when no process is left. */
static void reap(struct subreaper *subreaper)
{
    int status = 0;
    int main_status = -1;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        main_status = pid == subreaper->main ? status : main_status;
    }
    if (main_status >= 0) {
        subreaper->main = main_status == 0 ? only_child() : 0;
        report(subreaper->report_fd,
               (struct cli_report){CLI_REPORT_MAIN_ENDED, main_status, subreaper->main > 0});
    }
    if (pid < 0) {
        report(subreaper->report_fd,
               (struct cli_report){.kind = CLI_REPORT_LAST_ENDED, .value = status});
        _exit(EXIT_SUCCESS);
    }
    /* The kernel does not reuse a process group id while the group has members. */
    if (subreaper->group > 0 && kill(-subreaper->group, 0) < 0 && errno == ESRCH) {
        subreaper->group = 0;
    }
}

[[noreturn]] static void supervise(struct subreaper *subreaper)
{
    sigset_t signals;
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGCHLD);
    (void)sigaddset(&signals, CLI_SUBREAPER_SEND);
    (void)sigaddset(&signals, CLI_SUBREAPER_KILL);
    for (bool is_killing = false;;) {
        /* A process group can become empty without a signal, so poll every second. */
        const struct timespec time = rf_clock_timespec(is_killing ? KILL_AGAIN_MS * RF_MS : RF_S);
        siginfo_t info;
        const int signal_number = sigtimedwait(&signals, &info, &time);
        reap(subreaper);
        is_killing |= signal_number == CLI_SUBREAPER_KILL;
        if (is_killing) {
            signal_all(subreaper, SIGKILL);
        } else if (signal_number == CLI_SUBREAPER_SEND) {
            forward_signal(subreaper, info.si_value.sival_int);
        }
    }
}

void rf_cli_subreaper_run(char *const *argv, struct cli_systemd *systemd, pid_t parent,
                          int report_fd)
{
    /* In its own session the program can read the terminal, but Ctrl-C reaches only regfast. */
    (void)setsid();
    (void)prctl(PR_SET_NAME, "rf-subreaper");
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1UL);
    tie_to_parent(parent, CLI_SUBREAPER_KILL);
    const pid_t self = getpid();
    const pid_t first = fork();
    if (first < 0) {
        fail_to_start(report_fd);
    }
    (void)setpgid(first, first); /* in both processes, since either may run first */
    if (first == 0) {
        tie_to_parent(self, SIGKILL);
        exec_program(argv, systemd, report_fd);
    }
    supervise(&(struct subreaper){.report_fd = report_fd, .main = first, .group = first});
}
