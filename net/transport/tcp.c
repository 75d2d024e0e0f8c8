/* SPDX-License-Identifier: MIT */
#include "net/transport/tcp.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/value/address.h"

enum { STATE_ESTABLISHED = 1 }; /* <netinet/tcp.h> has it, but conflicts with <linux/tcp.h> */

static int set_option(int fd, int level, int option, int value)
{
    return setsockopt(fd, level, option, &value, sizeof(value)) < 0 ? -errno : 0;
}

/* Accepted sockets inherit these options, which saves system calls per connection. */
static int set_inherited(int fd)
{
    int code = set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    code = code == 0 ? set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1) : code;
    code =
        code == 0 ? set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, RF_LISTENER_KEEPALIVE_IDLE_S) : code;
    code = code == 0 ? set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, RF_LISTENER_KEEPALIVE_INTERVAL_S)
                     : code;
    code =
        code == 0 ? set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, RF_LISTENER_KEEPALIVE_PROBES) : code;
    return code == 0 ? set_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, RF_LISTENER_UNSENT_MAX)
                     : code;
}

/*
 * Opens a listening socket. The first one listens exclusively, and gets SO_REUSEPORT only
 * afterwards. So it fails if any other process has the port. With SO_REUSEPORT from the start, a
 * second registry of the same user would silently take half of the connections. Binding is not
 * enough: SO_REUSEADDR lets two sockets bind until one listens.
 */
static int open_listening(const struct rf_address *address, bool is_first)
{
    struct sockaddr_storage sockaddr;
    socklen_t size = rf_address_to_sockaddr(address, &sockaddr);
    int fd = socket(sockaddr.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    int code = set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1); /* for TIME_WAIT */
    if (code == 0 && sockaddr.ss_family == AF_INET6) {
        /* "[::]" includes IPv4, regardless of net.ipv6.bindv6only. */
        code = set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    }
    code = code == 0 ? set_inherited(fd) : code;
    code = code == 0 && !is_first ? set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1) : code;
    if (code == 0 && (bind(fd, (const struct sockaddr *)&sockaddr, size) < 0 ||
                      listen(fd, RF_LISTENER_BACKLOG) < 0)) {
        code = -errno;
    }
    code = code == 0 && is_first ? set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1) : code;
    if (code < 0) {
        (void)close(fd);
        return code;
    }
    return fd;
}

/* Retries while a previous process still holds the port. */
static int open_first(const struct rf_address *address)
{
    int fd = open_listening(address, true);
    for (int waited_ms = 0; fd == -EADDRINUSE && waited_ms < RF_LISTENER_IN_USE_MS;
         waited_ms += RF_LISTENER_RETRY_MS) {
        const struct timespec pause = {.tv_nsec = RF_LISTENER_RETRY_MS * 1000000L};
        (void)nanosleep(&pause, NULL); /* EINTR is harmless */
        fd = open_listening(address, true);
    }
    return fd;
}

static struct rf_address bound_address(int fd)
{
    struct sockaddr_storage sockaddr;
    socklen_t size = sizeof(sockaddr);
    struct rf_address address;
    int code = getsockname(fd, (struct sockaddr *)&sockaddr, &size);
    RF_ASSERT(code == 0);
    rf_address_from_sockaddr((const struct sockaddr *)&sockaddr, &address);
    return address;
}

static int refuse(int code, const char *addr, struct rf_error *err)
{
    const char *why = strerror(-code);
    if (code == -EADDRINUSE) {
        why = "the port is in use: stop the program that uses it, or choose another -addr";
    } else if (code == -EADDRNOTAVAIL) {
        why = "this host does not have that address: choose another -addr";
    } else if (code == -EACCES) {
        why = "ports below 1024 need privileges: choose another -addr";
    } else if (code == -EMFILE || code == -ENFILE) {
        why = "too many open files: raise the limit";
    }
    return rf_error_set(err, code, "cannot listen on %s: %s", addr, why);
}

int rf_listeners_open(const char *addr, int *fds, unsigned count, uint16_t *ret_port,
                      struct rf_error *err)
{
    RF_ASSERT(count >= 1);
    struct rf_host_port host_port;
    struct rf_address address;
    int code = rf_host_port_parse_bind(addr, 0, &host_port, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "cannot listen");
    }
    code = rf_host_port_resolve_bind(&host_port, &address, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "cannot listen on %s", addr);
    }
    unsigned opened = 0;
    for (; opened < count; opened++) {
        int fd = opened == 0 ? open_first(&address) : open_listening(&address, false);
        if (fd < 0) {
            while (opened > 0) {
                (void)close(fds[--opened]);
                fds[opened] = -1;
            }
            return refuse(fd, addr, err);
        }
        fds[opened] = fd;
        address.port = bound_address(fd).port; /* resolves port 0 */
    }
    *ret_port = address.port;
    return 0;
}

/* Steers new connections to the first `count` sockets of the port. The filter outlives the process,
 * so each process that inherits the sockets must set it again. */
static void steer(int fd, unsigned count)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_RANDOM)),
        BPF_STMT(BPF_ALU | BPF_MOD | BPF_K, count),
        BPF_STMT(BPF_RET | BPF_A, 0),
    };
    const struct sock_fprog program = {sizeof(steps) / sizeof(steps[0]), steps};
    /* On failure, a client that connects just as a surplus socket is shut down gets a reset. */
    (void)setsockopt(fd, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, &program, sizeof(program));
}

int rf_listeners_inherit(unsigned inherited_count, int *fds, unsigned count, uint16_t *ret_port,
                         struct rf_error *err)
{
    RF_ASSERT(inherited_count >= 1 && count >= 1);
    const struct rf_address address = bound_address(fds[0]);
    for (unsigned i = 0; i < inherited_count; i++) {
        /* The previous process may have used another engine, or other options. */
        (void)fcntl(fds[i], F_SETFL, i < count ? 0 : O_NONBLOCK);
        (void)set_inherited(fds[i]);
    }
    for (unsigned i = inherited_count; i < count; i++) {
        int fd = open_listening(&address, false);
        if (fd < 0) {
            char text[RF_ADDRESS_TEXT_SIZE];
            return refuse(fd, rf_address_format(&address, text), err);
        }
        fds[i] = fd;
    }
    steer(fds[0], count);
    if (inherited_count > count) {
        const struct timespec pause = {.tv_nsec = RF_LISTENER_HANDSHAKE_MS * 1000000L};
        (void)nanosleep(&pause, NULL); /* EINTR is harmless */
    }
    *ret_port = address.port;
    return 0;
}

bool rf_tcp_bytes(int fd, struct rf_tcp_bytes *ret_bytes)
{
    struct tcp_info info;
    socklen_t size = sizeof(info);
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0 ||
        size < offsetof(struct tcp_info, tcpi_bytes_received) + sizeof(info.tcpi_bytes_received)) {
        return false;
    }
    *ret_bytes = (struct rf_tcp_bytes){.received = (uint32_t)info.tcpi_bytes_received,
                                       .acked = (uint32_t)info.tcpi_bytes_acked,
                                       .idle_ms = info.tcpi_last_data_recv,
                                       .is_established = info.tcpi_state == STATE_ESTABLISHED};
    return true;
}

void rf_tcp_set_user_timeout(int fd, unsigned timeout_ms)
{
    (void)set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT,
                     (int)timeout_ms); /* fails only if it is closed */
}

void rf_tcp_ack_now(int fd)
{
    (void)set_option(fd, IPPROTO_TCP, TCP_QUICKACK, 1); /* fails only if it is closed */
}
