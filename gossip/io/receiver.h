/* SPDX-License-Identifier: MIT
 *
 * receiver.h - receives datagrams in batches with recvmmsg.
 *
 * Under a flood the system call dominates the cost of a packet. Each buffer fits the largest
 * datagram; untouched pages are never resident.
 *
 * Threads: the gossip thread only.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/encoding/address.h"
#include "gossip/envelope/packet.h"

constexpr int RF_RECEIVER_BATCH = 64;

struct rf_datagram {
    struct rf_address from;
    const uint8_t *data; /* valid until the next fetch */
    size_t size;
};

struct rf_receiver; /* private to receiver.c */

/* Errors: -ENOMEM. */
[[nodiscard]] int rf_receiver_new(struct rf_receiver **ret_receiver, struct rf_error *err);
void rf_receiver_free(struct rf_receiver *receiver); /* accepts NULL */

/*
 * Receives up to RF_RECEIVER_BATCH datagrams without blocking, and returns their number. A short
 * batch means that the socket is drained.
 * Errors: -errno of the socket, never -EAGAIN.
 */
int rf_receiver_fetch(struct rf_receiver *receiver, int fd);

/* Returns datagram `index` of the last fetch. */
struct rf_datagram rf_receiver_datagram(const struct rf_receiver *receiver, int index);

/* Returns the number of datagrams dropped because the socket buffer was full; 0 if unavailable. */
uint32_t rf_receiver_lost_count(int fd);
