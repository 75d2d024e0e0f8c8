/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/console.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/c/regfast.h"
#include "core/base/assert.h"
#include "core/base/clock.h"

constexpr int PRINT_TIMEOUT_MS = 500;
constexpr int LINE_SIZE = 1024;

/* A copy, because the library's threads may outlive a command. */
static struct cli_console open_console;

static void log_library_line(const char *line)
{
    rf_cli_log(&open_console, "%s", line);
}

int rf_cli_console_open(struct cli_console *console, sigset_t signals, bool has_stdout,
                        struct rf_error *err)
{
    (void)signal(SIGCHLD, SIG_DFL);     /* an inherited SIG_IGN would discard exit codes */
    (void)sigaddset(&signals, SIGCHLD); /* these calls cannot fail for valid signals */
    (void)sigprocmask(SIG_BLOCK, &signals, nullptr);
    console->signal_fd = signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC);
    if (console->signal_fd < 0) {
        return rf_error_set(err, -errno, "cannot create a signalfd: %s", strerror(errno));
    }
    int code = rf_async_log_start(STDERR_FILENO, &console->err, err);
    console->out = console->err;
    open_console = *console;
    regfast_set_log(code == 0 ? log_library_line : nullptr);
    if (code != 0 || !has_stdout) {
        return code;
    }
    return rf_async_log_start(STDOUT_FILENO, &console->out, err);
}

void rf_cli_log(const struct cli_console *console, const char *format, ...)
{
    char line[LINE_SIZE];
    const int size =
        snprintf(line, sizeof(line), "regfast: %s '%.128s': ", console->command, console->id);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line + size, sizeof(line) - (size_t)size, format, arguments);
    va_end(arguments);
    rf_async_log_put(console->err, line);
}

int rf_cli_console_wait(const struct cli_console *console, const struct pollfd *fds, size_t count,
                        uint64_t deadline_ns)
{
    RF_ASSERT(count <= CLI_WAIT_FDS_MAX);
    struct pollfd all[1 + CLI_WAIT_FDS_MAX] = {{.fd = console->signal_fd, .events = POLLIN}};
    memcpy(all + 1, fds, count * sizeof(fds[0]));
    const struct timespec time =
        rf_clock_timespec(deadline_ns - rf_earlier(deadline_ns, rf_clock_ns()));
    struct signalfd_siginfo info;
    if (ppoll(all, 1 + count, &time, nullptr) <= 0 ||
        read(console->signal_fd, &info, sizeof(info)) != sizeof(info)) {
        return 0;
    }
    while (waitpid(-1, nullptr, WNOHANG) > 0) {
    }
    return info.ssi_signo == SIGCHLD ? 0 : (int)info.ssi_signo;
}

void rf_cli_console_flush(const struct cli_console *console)
{
    (void)rf_async_log_flush(console->out, PRINT_TIMEOUT_MS); /* unread lines are lost */
    (void)rf_async_log_flush(console->err, PRINT_TIMEOUT_MS);
}

bool rf_cli_reminder_is_due(struct cli_reminder *reminder, uint64_t now_ns)
{
    if (reminder->wait_ns == 0) {
        *reminder = (struct cli_reminder){.since_ns = now_ns, .wait_ns = 2 * RF_S};
    }
    if (now_ns - reminder->since_ns < reminder->wait_ns) {
        return false;
    }
    reminder->wait_ns *= 10;
    return true;
}
