/* SPDX-License-Identifier: MIT */
#include "core/os/connect.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <string.h>
#include <unistd.h>

int rf_connect_start(const struct rf_address *address, void (*prepare)(int fd))
{
    struct sockaddr_storage peer;
    const socklen_t size = rf_address_to_sockaddr(address, &peer);
    if (size == 0) {
        return -EAFNOSUPPORT;
    }
    const int fd = socket(peer.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    if (prepare != nullptr) {
        prepare(fd);
    }
    /* After EINTR the connection continues in the background, as after EINPROGRESS. */
    if (connect(fd, (struct sockaddr *)&peer, size) < 0 && errno != EINPROGRESS && errno != EINTR) {
        const int code = -errno;
        (void)close(fd); /* nothing was sent */
        return code;
    }
    return fd;
}

int rf_connect_result(int fd)
{
    int error = 0;
    struct sockaddr_storage own = {};
    struct sockaddr_storage peer = {};
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)}) == 0 &&
        error != 0) {
        return -error;
    }
    if (getpeername(fd, (struct sockaddr *)&peer, &(socklen_t){sizeof(peer)}) < 0 ||
        getsockname(fd, (struct sockaddr *)&own, &(socklen_t){sizeof(own)}) < 0) {
        return errno == ENOTCONN ? -EINPROGRESS : -errno;
    }
    /* Detect a TCP self-connect: the kernel may pick a dead service's port as our source port. */
    return memcmp(&own, &peer, sizeof(own)) == 0 ? -ECONNREFUSED : 0;
}

void rf_socket_no_delay(int fd)
{
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
}
