/* SPDX-License-Identifier: MIT
 *
 * replay.h - detects replayed or duplicated encrypted messages by their nonces.
 *
 * There are two fixed-size sets. When the newer one is full, the older one is cleared and takes its
 * role, so the last `entries_max` nonces are always known, and at most twice as many. Older replays
 * are accepted, since Serf's messages carry no timestamp; incarnations and Lamport times make stale
 * updates ineffective.
 *
 * Add only nonces of authenticated messages. They are stored as seeded 64-bit fingerprints. A
 * collision, once in 10^14 messages with 131 072 entries, costs one message.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "gossip/envelope/crypt.h"

/* 2 MiB for both sets: an hour of typical traffic, or seconds at 10 000 packets per second. */
constexpr int RF_REPLAY_PACKETS_MAX = 65536;
constexpr int RF_REPLAY_STREAMS_MAX = 4096; /* 128 KiB: a day of push/pulls */

struct rf_replay {
    uint64_t *sets[2]; /* 2 * entries_max slots each, 0: empty; lazily allocated */
    size_t counts[2];
    int newer;
    size_t entries_max;
    uint64_t seed;
};

/* `entries_max` must be a power of two. Allocates nothing. */
void rf_replay_init(struct rf_replay *replay, size_t entries_max, uint64_t seed);
void rf_replay_fini(struct rf_replay *replay); /* accepts a zeroed struct */

/* Records the nonce, and returns false if it was seen before. Returns true if out of memory.
 * O(1). */
bool rf_replay_is_new(struct rf_replay *replay, const uint8_t nonce[RF_NONCE_SIZE]);
