/* SPDX-License-Identifier: MIT
 *
 * feed.h - generates the watch updates that a registry would send, for regfast bench local.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "client/c/replica/replica.h"
#include "core/ring/ring.h"

struct local_feed {
    struct rf_replica *replica; /* the state of a libregfast watch; receives the pages directly */
    uint32_t members_count;
    uint32_t replicas;
    uint32_t interval_ms; /* between updates */
    struct rf_ring *ring; /* the same members, for the bare lookup; immutable */

    uint64_t version;
    uint64_t digest;
    uint8_t *frame; /* buffer for one page */
    pthread_t thread;
    atomic_bool is_over;
    _Atomic(uint64_t) updates_count;
    _Atomic(uint64_t) updates_ns; /* total time spent on updates */
    int code;                     /* the thread's result */
    struct rf_error err;
};

/* Creates the members, and sends the replica a snapshot. Call local_feed_fini even on failure. */
[[nodiscard]] int local_feed_init(struct local_feed *feed, uint32_t members_count,
                                  uint32_t replicas, uint32_t interval_ms, struct rf_error *err);
void local_feed_fini(struct local_feed *feed);

/* Starts a thread that removes or restores one member per interval. */
[[nodiscard]] int local_feed_start(struct local_feed *feed, struct rf_error *err);

/* Stops that thread. Returns the error of a failed update. */
[[nodiscard]] int local_feed_stop(struct local_feed *feed, struct rf_error *err);
