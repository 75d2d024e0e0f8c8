/* SPDX-License-Identifier: MIT
 *
 * sockets.h - a gossip node's UDP socket and TCP listener, which share one port.
 */
#pragma once

#include "core/base/error.h"
#include "core/encoding/address.h"

/* memberlist's udpRecvBufSize; absorbs bursts in large clusters */
constexpr int RF_UDP_BUFFER_SIZE = 2 << 20;
constexpr int RF_TCP_BACKLOG = 256; /* twice the limit on concurrent streams */

struct rf_gossip_sockets {
    int udp_fd; /* non-blocking; also sends, since old peers reply to the source address */
    int tcp_fd; /* non-blocking, listening */
    struct rf_address bound;
    int udp_buffer_size; /* as granted by the kernel */
};

/*
 * Binds both sockets. Port 0 picks one that is free for both.
 * Errors: -EADDRINUSE, -EADDRNOTAVAIL, -EACCES, -EMFILE and others; the text gives the remedy.
 */
[[nodiscard]] int rf_gossip_sockets_open(const struct rf_address *bind,
                                         struct rf_gossip_sockets *ret_sockets,
                                         struct rf_error *err);

void rf_gossip_sockets_close(struct rf_gossip_sockets *sockets);
