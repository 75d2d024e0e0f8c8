/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/systemd.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/time.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/countof.h"
#include "tools/common/options.h"

constexpr int FIRST_SOCKET_FD = 3;
constexpr int MESSAGE_SIZE_MAX = 4096; /* as in systemd */
constexpr int MESSAGE_FDS_MAX = 253;   /* as in Linux */
constexpr int ANCESTORS_MAX = 64;

/* ---- the environment ---- */

/* Returns 0 if the variable is not a number. */
static int number_in(const char *variable)
{
    const char *text = getenv(variable);
    uint64_t number = 0;
    return text != nullptr &&
                   rf_options_parse_number(variable, text, 0, INT_MAX, &number, nullptr) == 0
               ? (int)number
               : 0;
}

static int take_sockets(struct cli_systemd *systemd, struct rf_error *err)
{
    const int count = number_in("LISTEN_FDS");
    for (; systemd->sockets_count < count; systemd->sockets_count++) {
        const int fd = FIRST_SOCKET_FD + systemd->sockets_count;
        if (fcntl(fd, F_SETFD, FD_CLOEXEC) < 0) {
            return rf_error_set(err, -EBADF,
                                "LISTEN_FDS is %d, but descriptor %d is closed; start regfast "
                                "directly from the service manager",
                                count, fd);
        }
    }
    return 0;
}

/* The kernel chooses an abstract address, which the program reaches even after a chroot. */
static int open_relay(struct cli_systemd *systemd, const char *path, struct rf_error *err)
{
    systemd->manager.sun_family = AF_UNIX;
    strcpy(systemd->manager.sun_path, path);
    systemd->manager.sun_path[0] = path[0] == '@' ? '\0' : '/';
    systemd->manager_size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path));
    struct sockaddr_un own = {.sun_family = AF_UNIX};
    socklen_t size = sizeof(own);
    const int on = 1;
    const struct timeval second = {.tv_sec = 1};
    const int fd = systemd->notify_fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&own, sizeof(own.sun_family)) < 0 ||
        getsockname(fd, (struct sockaddr *)&own, &size) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &on, sizeof(on)) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &second, sizeof(second)) < 0) {
        return rf_error_set(err, -errno, "cannot open a socket to relay NOTIFY_SOCKET: %s",
                            strerror(errno));
    }
    snprintf(systemd->notify_socket, sizeof(systemd->notify_socket), "NOTIFY_SOCKET=@%.16s",
             own.sun_path + 1);
    return 0;
}

/* `variable` is NAME=VALUE. */
static void replace(char **environment, char *variable)
{
    const size_t size = strcspn(variable, "=") + 1;
    for (; *environment != nullptr; environment++) {
        *environment = strncmp(*environment, variable, size) == 0 ? variable : *environment;
    }
}

int rf_cli_systemd_init(struct cli_systemd *systemd, struct rf_error *err)
{
    *systemd = (struct cli_systemd){
        .notify_fd = -1, .listen_pid = "LISTEN_PID=", .watchdog_pid = "WATCHDOG_PID="};
    (void)unsetenv("LISTEN_PIDFDID"); /* optional, and it names this process */
    size_t count = 0;
    while (environ[count] != nullptr) {
        count++;
    }
    systemd->environment = rf_alloc((count + 1) * sizeof(environ[0]));
    memcpy(systemd->environment, environ, count * sizeof(environ[0]));
    int code = 0;
    if (number_in("LISTEN_PID") == getpid()) {
        replace(systemd->environment, systemd->listen_pid);
        code = take_sockets(systemd, err);
    }
    if (number_in("WATCHDOG_PID") == getpid()) {
        replace(systemd->environment, systemd->watchdog_pid);
    }
    const char *path = getenv("NOTIFY_SOCKET");
    if (code == 0 && path != nullptr && (path[0] == '/' || path[0] == '@') &&
        strlen(path) < sizeof(systemd->manager.sun_path) &&
        (code = open_relay(systemd, path, err)) == 0) {
        replace(systemd->environment, systemd->notify_socket);
    }
    static const char *const names[] = {"LISTEN_PID",    "LISTEN_FDS",   "LISTEN_FDNAMES",
                                        "NOTIFY_SOCKET", "WATCHDOG_PID", "WATCHDOG_USEC"};
    for (size_t i = 0; i < RF_COUNTOF(names); i++) {
        (void)unsetenv(names[i]); /* fails only for an invalid name */
    }
    return code;
}

void rf_cli_systemd_pass_on(struct cli_systemd *systemd)
{
    for (int i = 0; i < systemd->sockets_count; i++) {
        (void)fcntl(FIRST_SOCKET_FD + i, F_SETFD, 0); /* it is open */
    }
    snprintf(systemd->listen_pid, CLI_SYSTEMD_VARIABLE_SIZE, "LISTEN_PID=%d", getpid());
    snprintf(systemd->watchdog_pid, CLI_SYSTEMD_VARIABLE_SIZE, "WATCHDOG_PID=%d", getpid());
    environ = systemd->environment;
}

/* ---- notifications ---- */

/* Returns 0 if it is unknown. */
static pid_t parent_of(pid_t pid)
{
    char text[256];
    snprintf(text, sizeof(text), "/proc/%d/stat", pid);
    const int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    const ssize_t size = read(fd, text, sizeof(text) - 1);
    (void)close(fd);
    text[MAX(size, 0)] = '\0';
    const char *name_end = strrchr(text, ')'); /* followed by the state and the parent */
    return name_end != nullptr && strlen(name_end) > 4 ? (pid_t)strtol(name_end + 4, nullptr, 10)
                                                       : 0;
}

/* Any process can send to an abstract address. A server may have changed its user. */
static bool is_trusted(struct ucred sender)
{
    pid_t pid = sender.pid;
    for (int i = 0; i < ANCESTORS_MAX && pid > 0 && pid != getpid(); i++) {
        pid = parent_of(pid);
    }
    return sender.uid == getuid() || pid == getpid();
}

/* Returns the new size. */
static size_t remove_main_pid(char *text, size_t size)
{
    static const char name[] = "MAINPID";
    char *to = text;
    for (const char *line = text, *end = text + size; line < end;) {
        const char *newline = memchr(line, '\n', (size_t)(end - line));
        const size_t line_size = (size_t)((newline != nullptr ? newline + 1 : end) - line);
        if (line_size < strlen(name) || memcmp(line, name, strlen(name)) != 0) {
            to = (char *)memmove(to, line, line_size) + line_size;
        }
        line += line_size;
    }
    return (size_t)(to - text);
}

static struct cmsghdr *find_control(struct msghdr *message, int type)
{
    struct cmsghdr *at = CMSG_FIRSTHDR(message);
    while (at != nullptr && at->cmsg_type != type) {
        at = CMSG_NXTHDR(message, at);
    }
    return at;
}

static void close_fds(const struct cmsghdr *fds)
{
    for (size_t at = 0; fds != nullptr && CMSG_LEN(at) < fds->cmsg_len; at += sizeof(int)) {
        int fd;
        memcpy(&fd, CMSG_DATA(fds) + at, sizeof(fd));
        (void)close(fd);
    }
}

void rf_cli_systemd_relay(const struct cli_systemd *systemd)
{
    char text[MESSAGE_SIZE_MAX];
    union {
        char bytes[CMSG_SPACE(sizeof(struct ucred)) + CMSG_SPACE(MESSAGE_FDS_MAX * sizeof(int))];
        struct cmsghdr header;
    } control;
    struct iovec payload = {text, sizeof(text)};
    struct msghdr in = {.msg_iov = &payload,
                        .msg_iovlen = 1,
                        .msg_control = &control,
                        .msg_controllen = sizeof(control)};
    const ssize_t size = systemd->notify_fd < 0
                             ? -1
                             : recvmsg(systemd->notify_fd, &in, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (size < 0) {
        return;
    }
    struct ucred sender = {.uid = (uid_t)-1};
    const struct cmsghdr *credentials = find_control(&in, SCM_CREDENTIALS);
    if (credentials != nullptr) {
        memcpy(&sender, CMSG_DATA(credentials), sizeof(sender));
    }
    struct cmsghdr *fds = find_control(&in, SCM_RIGHTS);
    struct sockaddr_un manager = systemd->manager;
    payload.iov_len = remove_main_pid(text, (size_t)size);
    const struct msghdr out = {.msg_name = &manager,
                               .msg_namelen = systemd->manager_size,
                               .msg_iov = &payload,
                               .msg_iovlen = 1,
                               .msg_control = fds,
                               .msg_controllen = fds != nullptr ? fds->cmsg_len : 0};
    if (payload.iov_len > 0 && (in.msg_flags & MSG_TRUNC) == 0 && is_trusted(sender)) {
        (void)sendmsg(systemd->notify_fd, &out, MSG_NOSIGNAL); /* the manager has its timeouts */
    }
    close_fds(fds);
}
