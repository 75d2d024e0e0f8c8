/* SPDX-License-Identifier: MIT
 *
 * random.h - a seeded pseudo-random generator, for reproducible state machines and tests.
 *
 * Method: SplitMix64 ("Fast Splittable Pseudorandom Number Generators", OOPSLA 2014). It is not
 * cryptographic: take keys and nonces from the operating system.
 */
#pragma once

#include <stdint.h>

struct rf_random {
    uint64_t state; /* any value is a valid seed */
};

/*
 * Returns an unpredictable seed, for hash tables and jitter. Not for keys or nonces.
 * Threads: any.
 */
uint64_t rf_random_seed(void);

/* The key of a keyed hash. */
struct rf_secret {
    uint8_t bytes[16];
};

/* Takes one from the operating system. Early in boot it waits for the entropy pool. */
struct rf_secret rf_secret_new(void);

static inline uint64_t rf_random_next(struct rf_random *random)
{
    uint64_t z = (random->state += 0x9e3779b97f4a7c15);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
    z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
    return z ^ (z >> 31);
}

/* Uniform in [0, bound), for `bound` >= 1. The bias is below bound / 2^64. */
static inline uint64_t rf_random_below(struct rf_random *random, uint64_t bound)
{
    return (uint64_t)(((unsigned __int128)rf_random_next(random) * bound) >> 64);
}
