/* SPDX-License-Identifier: MIT
 *
 * baseline.h - two conventional ring lookups to compare ours with: binary search over the sorted
 * points, and a bucket index followed by a scan. Both are optimized, so that the comparison is
 * between methods.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/ring/ring.h"

struct baseline {
    /*
     * Binary search reads only the hashes, so they have their own array. 10 bytes per point in
     * total.
     */
    uint64_t *hashes; /* ascending */
    uint16_t *owners;
    size_t points_count;
    /*
     * Pairs keep hash and owner in one cache line for the scan. The last is a sentinel: the first
     * point again, with the maximum hash.
     */
    struct baseline_pair {
        uint64_t hash;
        uint16_t owner;
    } *pairs;
    uint32_t *starts; /* [2^bits]: first pair at or after the bucket's first hash */
    unsigned shift;   /* 64 - bits; a bucket has one to two points on average */
};

/* Allocates with huge pages where a ring would, for a fair comparison. Release with free. */
void *baseline_alloc(size_t size);

/*
 * Sorts the points of `members`; an owner is an index into that array. Release with baseline_fini.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int baseline_init(struct baseline *baseline, const struct rf_ring_member *members,
                                size_t members_count, struct rf_error *err);
void baseline_fini(struct baseline *baseline);

size_t baseline_binary_size(const struct baseline *baseline);
size_t baseline_index_size(const struct baseline *baseline);

/* The largest share of a member divided by the mean share, computed exactly from arc lengths. */
[[nodiscard]] int baseline_max_over_mean(const struct baseline *baseline, size_t members_count,
                                         double *ret_ratio, struct rf_error *err);

/* Branchless lower bound. Without mispredictions, consecutive lookups can overlap. */
static inline uint16_t baseline_binary(const struct baseline *baseline, uint64_t hash)
{
    const uint64_t *base = baseline->hashes;
    size_t count = baseline->points_count;
    while (count > 1) {
        size_t half = count / 2;
        base = base[half - 1] < hash ? base + half : base;
        count -= half;
    }
    size_t at = (size_t)(base - baseline->hashes) + (*base < hash);
    return baseline->owners[at < baseline->points_count ? at : 0];
}

static inline uint16_t baseline_index(const struct baseline *baseline, uint64_t hash)
{
    const struct baseline_pair *pair = baseline->pairs + baseline->starts[hash >> baseline->shift];
    while (pair->hash < hash) {
        pair++;
    }
    return pair->owner;
}
