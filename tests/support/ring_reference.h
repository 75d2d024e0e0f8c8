/* SPDX-License-Identifier: MIT
 *
 * ring_reference.h - a slow, literal implementation of the ring's definition
 * (docs/reference/placements.md).
 *
 * Every representation and update history of a ring is compared with this sorted array. It shares
 * no code with core/ring: the CRC is computed bit by bit, and its rule is the greatest point not
 * above the hash, without complements.
 */
#pragma once

#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "core/ring/ring.h"

struct reference_point {
    uint64_t hash; /* v2: of the point; crc32: the crc itself */
    const char *id;
};

struct reference {
    enum rf_placement placement;
    struct reference_point *points; /* by hash, then by id */
    size_t points_count;
    size_t members_count;
};

static inline uint32_t reference_crc32(const void *data, size_t size)
{
    const unsigned char *bytes = data;
    uint32_t crc = 0xffffffff;
    for (size_t i = 0; i < size; i++) {
        crc ^= bytes[i];
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? 0xedb88320 : 0);
        }
    }
    return ~crc;
}

static inline uint64_t reference_splitmix(uint64_t seed, uint64_t index)
{
    uint64_t z = seed + (index + 1) * 0x9e3779b97f4a7c15;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
    z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
    return z ^ (z >> 31);
}

/* Point i of v2 is in the sector of rank i % 1024 in layer i / 1024. The last layer is cached. */
static inline uint64_t reference_v2_point(const char *id, uint32_t i)
{
    static thread_local uint64_t cached, by_rank[1024];
    const uint64_t layer = reference_splitmix(XXH3_64bits(id, strlen(id)), i / 1024);
    const uint64_t a = layer & UINT32_MAX, b = layer >> 32;
    for (uint64_t sector = 0; layer != cached && sector < 1024; sector++) {
        const uint64_t salt = reference_splitmix(0, sector);
        const uint64_t offset = (a + salt) * (b + (salt >> 32)) & UINT32_MAX;
        const uint64_t x = (sector ^ a) * (a / 1024 | 1) % 1024;
        const uint64_t y = (x ^ x / 32 ^ b) * (b / 1024 | 1) % 1024;
        by_rank[((y ^ y / 32) + (a >> 20)) % 1024] = sector << 54 | offset << 22 | 0x3fffff;
    }
    cached = layer;
    return by_rank[i % 1024];
}

static inline uint64_t reference_point_hash(enum rf_placement placement, const char *id, uint32_t i)
{
    if (placement == RF_PLACEMENT_V2) {
        return reference_v2_point(id, i);
    }
    char text[600];
    int size = snprintf(text, sizeof(text), "%u%s", i, id);
    assert(size > 0 && (size_t)size < sizeof(text));
    return reference_crc32(text, (size_t)size);
}

static inline int reference_compare(const void *a, const void *b)
{
    const struct reference_point *x = a;
    const struct reference_point *y = b;
    if (x->hash != y->hash) {
        return x->hash < y->hash ? -1 : 1;
    }
    size_t x_size = strlen(x->id);
    size_t y_size = strlen(y->id);
    int order = memcmp(x->id, y->id, MIN(x_size, y_size));
    return order != 0 ? order : (x_size > y_size) - (x_size < y_size);
}

/* Borrows the ids. */
static inline struct reference reference_new(enum rf_placement placement,
                                             const struct rf_ring_member *members, size_t count)
{
    struct reference reference = {.placement = placement, .members_count = count};
    for (size_t i = 0; i < count; i++) {
        reference.points_count += members[i].replicas;
    }
    reference.points = malloc(reference.points_count * sizeof(reference.points[0]));
    assert(reference.points != nullptr);
    size_t at = 0;
    for (size_t i = 0; i < count; i++) {
        for (uint32_t point = 0; point < members[i].replicas; point++) {
            reference.points[at++] = (struct reference_point){
                .hash = reference_point_hash(placement, members[i].id, point), .id = members[i].id};
        }
    }
    qsort(reference.points, reference.points_count, sizeof(reference.points[0]), reference_compare);
    return reference;
}

static inline void reference_free(struct reference *reference)
{
    free(reference->points);
}

/* Converts a lookup hash back to the hash of the definition. */
static inline uint64_t reference_hash_of(const struct reference *reference, uint64_t hash)
{
    return reference->placement == RF_PLACEMENT_V2 ? hash : (uint32_t)~(hash >> 32);
}

/* Index of the first point not below `hash`; points_count if there is none. */
static inline size_t reference_lower_bound(const struct reference *reference, uint64_t hash)
{
    const struct reference_point *points = reference->points;
    size_t low = 0;
    size_t high = reference->points_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (points[middle].hash < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Index of the first of the points that are equal to this one. */
static inline size_t reference_first_equal(const struct reference *reference, size_t at)
{
    while (at > 0 && reference->points[at - 1].hash == reference->points[at].hash) {
        at--;
    }
    return at;
}

/* The owner's point; of equal ones the first. `hash` is as lookups take it. */
static inline size_t reference_owner_index(const struct reference *reference, uint64_t hash)
{
    uint64_t wanted = reference_hash_of(reference, hash);
    size_t at = reference_lower_bound(reference, wanted);
    if (reference->placement == RF_PLACEMENT_V2) {
        return at < reference->points_count ? at : 0;
    }
    if (at < reference->points_count && reference->points[at].hash == wanted) {
        return at;
    }
    return reference_first_equal(reference, (at > 0 ? at : reference->points_count) - 1);
}

static inline const char *reference_owner(const struct reference *reference, uint64_t hash)
{
    return reference->points[reference_owner_index(reference, hash)].id;
}

/* The first distinct ids round the ring: upwards for v2; downwards, but among equal points still
 * by id, for crc32. A member's points all have its id's address, so that no text is compared. */
static inline size_t reference_owners(const struct reference *reference, uint64_t hash,
                                      size_t count, const char **ret_ids)
{
    size_t found = 0;
    size_t at = reference_owner_index(reference, hash);
    for (size_t walked = 0; walked < reference->points_count && found < count; walked++) {
        const char *id = reference->points[at].id;
        bool is_new = true;
        for (size_t i = 0; i < found && is_new; i++) {
            is_new = ret_ids[i] != id;
        }
        if (is_new) {
            ret_ids[found++] = id;
        }
        size_t next = at + 1 < reference->points_count ? at + 1 : 0;
        if (reference->placement == RF_PLACEMENT_CRC32 &&
            (next == 0 || reference->points[next].hash != reference->points[at].hash)) {
            size_t first = reference_first_equal(reference, at);
            next =
                reference_first_equal(reference, (first > 0 ? first : reference->points_count) - 1);
        }
        at = next;
    }
    return found;
}
