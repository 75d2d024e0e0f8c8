/* SPDX-License-Identifier: MIT
 *
 * largest_key.h - finds the key with the most load, by "The largest key" in
 * docs/reference/rebalancing.md. It counts a sample of the requests with Space-Saving (Metwally,
 * Agrawal and El Abbadi, 2005).
 *
 * Threads: any.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "client/c/regfast.h"
#include "core/base/slice.h"

constexpr int RF_LARGEST_KEY_COUNTERS = 32;

struct rf_key_counter {
    uint64_t position;
    uint64_t cost;
    size_t size;
    char key[REGFAST_NAME_SIZE]; /* its first `size` bytes, and a NUL */
};

struct rf_largest_key {
    _Atomic(uint64_t) stride; /* the cost for which one sample stands */
    _Atomic(uint64_t) rounds_count;

    pthread_mutex_t mutex; /* guards the rest */
    struct rf_key_counter counters[RF_LARGEST_KEY_COUNTERS];
    uint64_t samples_count;
    uint32_t percent; /* as published; 0: no key is large */
    struct rf_key_counter result;
};

void rf_largest_key_init(struct rf_largest_key *largest);
void rf_largest_key_fini(struct rf_largest_key *largest);

/* Counts a request, without waiting. `serial` differs among a key's requests within a round. */
void rf_largest_key_add(struct rf_largest_key *largest, struct rf_slice key, uint64_t position,
                        uint32_t cost, uint64_t serial);

/* Ends a round whose requests have had about that cost. Returns the percentage to publish. */
uint32_t rf_largest_key_round(struct rf_largest_key *largest, double cost);

/* Implements regfast_largest_key. */
int rf_largest_key_get(struct rf_largest_key *largest, char *ret_key, size_t *ret_size);
