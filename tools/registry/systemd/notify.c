/* SPDX-License-Identifier: MIT */
#include "tools/registry/systemd/notify.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "core/os/file.h"
#include "tools/common/options.h"

constexpr int MESSAGE_SIZE = 512;

static void log_failure(const struct rf_notify *notify, int code)
{
    rf_log(notify->log, RF_LOG_WARN,
           "notify_failed socket=%s error=\"%s\" text=\"cannot notify systemd; check "
           "NOTIFY_SOCKET\"",
           notify->path, rf_strerror(code));
}

void rf_notify_init(struct rf_notify *notify, const struct rf_log *log)
{
    *notify = (struct rf_notify){.fd = -1, .path = getenv("NOTIFY_SOCKET"), .log = log};
    if (notify->path == nullptr || notify->path[0] == '\0') {
        return;
    }
    notify->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const struct timeval second = {.tv_sec = 1};
    if (notify->fd < 0 ||
        setsockopt(notify->fd, SOL_SOCKET, SO_SNDTIMEO, &second, sizeof(second)) < 0) {
        log_failure(notify, -errno);
    }
}

void rf_notify_fini(struct rf_notify *notify)
{
    rf_close(&notify->fd); /* sent messages stay queued */
}

static int send_message(const struct rf_notify *notify, int fd, struct iovec *text)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const size_t path_size = strlen(notify->path);
    if (path_size >= sizeof(address.sun_path)) {
        return -ENAMETOOLONG;
    }
    memcpy(address.sun_path, notify->path, path_size + 1);
    if (address.sun_path[0] == '@') { /* abstract socket address */
        address.sun_path[0] = '\0';
    }
    union {
        char bytes[CMSG_SPACE(sizeof(fd))];
        struct cmsghdr header;
    } control = {{}};
    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    control.header.cmsg_len = CMSG_LEN(sizeof(fd));
    memcpy(control.bytes + CMSG_LEN(0), &fd, sizeof(fd));
    const struct msghdr message = {
        .msg_name = &address,
        .msg_namelen = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + path_size),
        .msg_iov = text,
        .msg_iovlen = 1,
        .msg_control = &control,
        .msg_controllen = fd >= 0 ? sizeof(control) : 0,
    };
    return TEMP_FAILURE_RETRY(sendmsg(notify->fd, &message, MSG_NOSIGNAL)) < 0 ? -errno : 0;
}

void rf_notify_send(const struct rf_notify *notify, int fd, const char *format, ...)
{
    if (notify->fd < 0) {
        return;
    }
    char text[MESSAGE_SIZE];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args); /* a long status is truncated */
    va_end(args);
    int code = send_message(notify, fd, &(struct iovec){text, strlen(text)});
    if (code < 0) {
        log_failure(notify, code);
    }
}

static uint64_t number_in(const char *name)
{
    const char *text = getenv(name);
    uint64_t number = 0;
    return text != nullptr &&
                   rf_options_parse_number(name, text, 0, UINT64_MAX, &number, nullptr) == 0
               ? number
               : 0;
}

uint64_t rf_notify_number(const char *name, const char *pid_name)
{
    const uint64_t pid = number_in(pid_name);
    return pid == 0 || pid == (uint64_t)getpid() ? number_in(name) : 0;
}
