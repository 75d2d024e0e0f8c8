/* SPDX-License-Identifier: MIT
 *
 * broadcast.h - queue of messages to gossip, like memberlist's TransmitLimitedQueue.
 *
 * One array sorted by fewest transmissions, then largest, then newest, so that filling a packet is
 * a single pass of binary searches. An insertion moves at most 32 KiB of pointers in a queue of
 * 4096, which takes about a microsecond; memberlist's B-tree would cost a cache miss per level.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/slice.h"
#include "gossip/table/names.h"

/* Completion flag to raise when a message is finished: fully transmitted, replaced or dropped. */
enum rf_broadcast_notice {
    RF_BROADCAST_QUIET = 0,
    RF_BROADCAST_LEAVE = 1 << 0,
    RF_BROADCAST_FORCE_LEAVE = 1 << 1,
};

struct rf_broadcast; /* private */

struct rf_broadcast_queue {
    struct rf_broadcast **items; /* sorted, see above */
    size_t count;
    size_t capacity;
    size_t count_max;           /* when full, the most transmitted message is dropped */
    size_t size_max;            /* larger messages never fit a packet and are not queued */
    struct rf_name_table names; /* index of named messages */
    uint64_t next_id;
    uint32_t finished; /* rf_broadcast_notice bits raised and not yet read */
    uint64_t dropped;  /* messages evicted, too large, or lost to a failed allocation */
};

/* Limits for one call of rf_broadcast_take. */
struct rf_broadcast_limits {
    size_t bytes;            /* space to fill, including overheads */
    size_t overhead;         /* per message */
    size_t count;            /* maximum number of messages */
    uint32_t transmit_limit; /* transmissions after which a message is finished */
    uint32_t transmit_min;   /* lower bound of that limit for RF_BROADCAST_QUIET */
};

/* Destination of taken messages, which are copied back to back. */
struct rf_broadcast_sink {
    uint8_t *bytes; /* borrowed; capacity of bytes_size + limits.bytes */
    size_t bytes_size;
    uint16_t *sizes; /* borrowed; capacity of count + limits.count */
    size_t count;
    int prefix; /* if >= 0, a type byte to prepend to each message */
};

/* Allocates nothing until the first message. `seed` seeds the name hash. */
void rf_broadcast_init(struct rf_broadcast_queue *queue, size_t count_max, size_t size_max,
                       uint64_t seed);
void rf_broadcast_fini(struct rf_broadcast_queue *queue);

/* Queues a copy of `message`. A non-empty name replaces the queued message of that name, which
 * counts as finished. On failure, counts the message in `dropped` and returns false. An oversized
 * message counts as finished; one lost to a failed allocation does not, and may be queued again. */
bool rf_broadcast_queue(struct rf_broadcast_queue *queue, struct rf_slice name,
                        struct rf_slice message, enum rf_broadcast_notice notice);

/* Removes the queued message of that name, if any. It counts as finished. */
void rf_broadcast_cancel(struct rf_broadcast_queue *queue, struct rf_slice name);

/* Copies messages into `sink` until no more fit, in queue order and each at most once. Returns the
 * number of bytes used out of limits->bytes. */
size_t rf_broadcast_take(struct rf_broadcast_queue *queue, const struct rf_broadcast_limits *limits,
                         struct rf_broadcast_sink *sink);

/* Returns and clears the completion flag `notice`. */
bool rf_broadcast_finished(struct rf_broadcast_queue *queue, enum rf_broadcast_notice notice);

/* retransmit_mult x ceil(log10(n + 1)). */
uint32_t rf_broadcast_transmit_limit(uint32_t retransmit_mult, size_t n);

/* Highest transmission count in the queue; 0 if it is empty. O(1). */
uint32_t rf_broadcast_transmits_max(const struct rf_broadcast_queue *queue);

/* Asserts order, bounds and names. O(count). */
void rf_broadcast_check(const struct rf_broadcast_queue *queue);
