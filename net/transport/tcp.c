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
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"

constexpr int STATE_ESTABLISHED = 1; /* <netinet/tcp.h> has it, but conflicts with <linux/tcp.h> */

int rf_socket_set(int fd, int level, int option, int value)
{
    return setsockopt(fd, level, option, &value, sizeof(value)) < 0 ? -errno : 0;
}

struct rf_address rf_socket_address(int fd)
{
    struct sockaddr_storage sockaddr = {};
    struct rf_address address;
    (void)getsockname(fd, (struct sockaddr *)&sockaddr, &(socklen_t){sizeof(sockaddr)});
    rf_address_from_sockaddr((const struct sockaddr *)&sockaddr, &address);
    return address;
}

int rf_socket_bind(const struct rf_address *address, int type, int (*prepare)(int fd))
{
    struct sockaddr_storage sockaddr;
    const socklen_t size = rf_address_to_sockaddr(address, &sockaddr);
    const int fd = socket(sockaddr.ss_family, type | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    /* For TIME_WAIT. With UDP it would let a second registry take the port without an error. */
    int code = type == SOCK_STREAM ? rf_socket_set(fd, SOL_SOCKET, SO_REUSEADDR, 1) : 0;
    if (code == 0 && sockaddr.ss_family == AF_INET6) {
        /* "[::]" includes IPv4, regardless of net.ipv6.bindv6only. */
        code = rf_socket_set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    }
    if (code == 0 && prepare != nullptr) {
        code = prepare(fd);
    }
    if (code == 0 && (bind(fd, (const struct sockaddr *)&sockaddr, size) < 0 ||
                      (type == SOCK_STREAM && listen(fd, RF_LISTENER_BACKLOG) < 0))) {
        code = -errno;
    }
    if (code < 0) {
        (void)close(fd);
        return code;
    }
    return fd;
}

int rf_socket_explain(int code, const char *option, struct rf_error *err)
{
    const char *why;
    if (code == -EADDRINUSE) {
        why = "the port is in use: stop the program that uses it, or";
    } else if (code == -EADDRNOTAVAIL) {
        why = "this host does not have that address:";
    } else if (code == -EACCES) {
        why = "ports below 1024 need the capability CAP_NET_BIND_SERVICE:";
    } else if (code == -EMFILE || code == -ENFILE) {
        return rf_error_set(err, code, "too many open files: raise the limit");
    } else {
        return rf_error_set(err, code, "%s", strerror(-code));
    }
    return rf_error_set(err, code, "%s choose another %s", why, option);
}

/* Accepted sockets inherit these options, which saves system calls per connection. */
static int set_inherited(int fd)
{
    static const struct {
        int level, name, value;
    } options[] = {
        {IPPROTO_TCP, TCP_NODELAY, 1},
        {SOL_SOCKET, SO_KEEPALIVE, 1},
        {IPPROTO_TCP, TCP_KEEPIDLE, RF_LISTENER_KEEPALIVE_IDLE_S},
        {IPPROTO_TCP, TCP_KEEPINTVL, RF_LISTENER_KEEPALIVE_INTERVAL_S},
        {IPPROTO_TCP, TCP_KEEPCNT, RF_LISTENER_KEEPALIVE_PROBES},
        {IPPROTO_TCP, TCP_NOTSENT_LOWAT, RF_LISTENER_UNSENT_MAX},
    };
    for (size_t i = 0; i < RF_COUNTOF(options); i++) {
        const int code = rf_socket_set(fd, options[i].level, options[i].name, options[i].value);
        if (code < 0) {
            return code;
        }
    }
    return 0;
}

static int set_shared(int fd)
{
    const int code = set_inherited(fd);
    if (code != 0) {
        return code;
    }
    return rf_socket_set(fd, SOL_SOCKET, SO_REUSEPORT, 1);
}

/*
 * The first socket listens exclusively, and gets SO_REUSEPORT only afterwards. So it fails if any
 * other process has the port. With SO_REUSEPORT from the start, a second registry of the same user
 * would silently take half of the connections. Binding is not enough: SO_REUSEADDR lets two sockets
 * bind until one listens. It retries while a previous process still holds the port.
 */
static int open_first(const struct rf_address *address)
{
    int fd = rf_socket_bind(address, SOCK_STREAM, set_inherited);
    for (int waited_ms = 0; fd == -EADDRINUSE && waited_ms < RF_LISTENER_IN_USE_MS;
         waited_ms += RF_LISTENER_RETRY_MS) {
        rf_clock_sleep(RF_LISTENER_RETRY_MS * RF_MS);
        fd = rf_socket_bind(address, SOCK_STREAM, set_inherited);
    }
    const int code = fd < 0 ? 0 : rf_socket_set(fd, SOL_SOCKET, SO_REUSEPORT, 1);
    if (code < 0) {
        (void)close(fd);
    }
    return code < 0 ? code : fd;
}

static int refuse(int code, const char *addr, struct rf_error *err)
{
    return rf_error_prefix(err, rf_socket_explain(code, "-addr", err), "cannot listen on %s", addr);
}

/* Opens the sockets `first` to `count` - 1, on the port of fds[0]. */
static int open_others(int *fds, unsigned first, unsigned count)
{
    const struct rf_address address = rf_socket_address(fds[0]);
    for (unsigned i = first; i < count; i++) {
        const int fd = rf_socket_bind(&address, SOCK_STREAM, set_shared);
        if (fd < 0) {
            return fd;
        }
        fds[i] = fd;
    }
    return 0;
}

int rf_listeners_open(const char *addr, int *fds, unsigned count, struct rf_error *err)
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
    code = open_first(&address);
    if (code >= 0) {
        fds[0] = code;
        code = open_others(fds, 1, count);
    }
    return code < 0 ? refuse(code, addr, err) : 0;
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
    const struct sock_fprog program = {RF_COUNTOF(steps), steps};
    /* On failure, a client that connects just as a surplus socket is shut down gets a reset. */
    (void)setsockopt(fd, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, &program, sizeof(program));
}

int rf_listeners_inherit(unsigned inherited_count, int *fds, unsigned count, struct rf_error *err)
{
    RF_ASSERT(inherited_count >= 1 && count >= 1);
    for (unsigned i = 0; i < inherited_count; i++) {
        /* The previous process may have used another engine, or other options. */
        (void)fcntl(fds[i], F_SETFL, i < count ? 0 : O_NONBLOCK);
        (void)set_inherited(fds[i]);
    }
    const int code = open_others(fds, inherited_count, count);
    if (code < 0) {
        const struct rf_address address = rf_socket_address(fds[0]);
        char text[RF_ADDRESS_TEXT_SIZE];
        return refuse(code, rf_address_format(&address, text), err);
    }
    steer(fds[0], count);
    if (inherited_count > count) {
        rf_clock_sleep(RF_LISTENER_HANDSHAKE_MS * RF_MS);
    }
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

void rf_tcp_ack_now(int fd)
{
    (void)rf_socket_set(fd, IPPROTO_TCP, TCP_QUICKACK, 1); /* fails only if it is closed */
}
