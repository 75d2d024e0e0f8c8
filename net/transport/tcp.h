/* SPDX-License-Identifier: MIT
 *
 * tcp.h - the TCP listeners of the client port, one per worker, and TCP-level socket operations.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"
#include "core/encoding/address.h"

/* Per worker. The kernel caps it at net.core.somaxconn, 4096 by default. */
constexpr int RF_LISTENER_BACKLOG = 4096;
/* Keep-alive closes the connection of a dead peer after two minutes. */
constexpr int RF_LISTENER_KEEPALIVE_IDLE_S = 60;
constexpr int RF_LISTENER_KEEPALIVE_INTERVAL_S = 10;
constexpr int RF_LISTENER_KEEPALIVE_PROBES = 6;
/* TCP_NOTSENT_LOWAT. Without it, each peer that does not read holds up to 4 MiB in the kernel
 * (net.ipv4.tcp_wmem), and a few hundred of them exhaust the host's TCP memory. */
constexpr int RF_LISTENER_UNSENT_MAX = 64 * 1024;
/* How long to wait for a port that is in use. The kernel closes the sockets of a killed
 * process's io_uring asynchronously, so a quick restart can find the port still bound. */
constexpr int RF_LISTENER_IN_USE_MS = 1000;
constexpr int RF_LISTENER_RETRY_MS = 10;
/* Time for a handshake in progress to complete: one round trip. */
constexpr int RF_LISTENER_HANDSHAKE_MS = 100;

/* Sets an integer option. Returns 0 or -errno. */
int rf_socket_set(int fd, int level, int option, int value);

/* The address that a socket is bound to; empty if it has none. */
struct rf_address rf_socket_address(int fd);

/* Returns a bound socket, which listens if `type` is SOCK_STREAM, or -errno. `prepare` may be NULL,
 * or set options first and return 0 or -errno. */
[[nodiscard]] int rf_socket_bind(const struct rf_address *address, int type,
                                 int (*prepare)(int fd));

/* Describes an error of rf_socket_bind for the address that `option` gives. Returns `code`. */
int rf_socket_explain(int code, const char *option, struct rf_error *err);

/*
 * Opens `count` listening sockets on "HOST:PORT". The kernel balances connections across them. The
 * port is never shared with another process.
 *
 * Ownership: the caller closes the descriptors, also after an error.
 * Errors:    -EINVAL, -EHOSTUNREACH a bad address; -EADDRINUSE, -EACCES and others from bind.
 * Cost:      may block to resolve a host name, and for RF_LISTENER_IN_USE_MS if the port is in use.
 */
[[nodiscard]] int rf_listeners_open(const char *addr, int *fds, unsigned count,
                                    struct rf_error *err);

/*
 * Adopts the sockets of a previous process: the first `inherited_count` of `fds`, in the order in
 * which they were opened. If `count` is greater, more are opened. If it is smaller, the surplus
 * sockets get no new connections; the caller must empty their backlogs and shut them down.
 *
 * Ownership: the caller closes the descriptors, also after an error.
 * Errors:    -EMFILE and others from socket and bind.
 * Cost:      blocks for RF_LISTENER_HANDSHAKE_MS if there is a surplus.
 */
[[nodiscard]] int rf_listeners_inherit(unsigned inherited_count, int *fds, unsigned count,
                                       struct rf_error *err);

/* The kernel's totals for a connection, modulo 2^32. A FIN counts as one byte. */
struct rf_tcp_bytes {
    uint32_t received;   /* from the peer, whether or not we have read them */
    uint32_t acked;      /* by the peer */
    uint32_t idle_ms;    /* since data last arrived */
    bool is_established; /* neither side has closed or reset it */
};

/* False if `fd` is not a connected TCP socket. */
bool rf_tcp_bytes(int fd, struct rf_tcp_bytes *ret_bytes);

/* Acknowledges the received data now. With nothing to send, the kernel would wait 40 ms. */
void rf_tcp_ack_now(int fd);
