/* SPDX-License-Identifier: MIT
 *
 * private.h - the parts that catalogs share. Only the writer thread changes reference counts, so
 * they are not atomic.
 */
#ifndef RF_CORE_CATALOG_PRIVATE_H
#define RF_CORE_CATALOG_PRIVATE_H

#include "core/catalog/catalog.h"

/* A ring outlives its group block if, for example, only an address changes. */
struct rf_shared_ring {
    struct rf_ring *ring;
    size_t refs;
};

/*
 * One allocation: this header, the pre-encoded owners and entries (one cache line each), the
 * members, the slots and the strings.
 */
struct rf_group_block {
    struct rf_group group;
    /* In its own cache line: every commit writes it while readers read the group. */
    _Alignas(64) size_t refs;
    size_t size;                   /* bytes of the allocation, for rf_poison */
    struct rf_shared_ring *shared; /* NULL: no ring */
};

/*
 * An open-addressing index from name to position in rf_catalog.groups. Catalogs share it while the
 * set of names is unchanged.
 */
struct rf_catalog_index {
    size_t refs;
    uint64_t seed; /* secret, because names are untrusted */
    size_t mask;   /* slots - 1; at most half of the slots are in use */
    struct rf_catalog_slot {
        uint32_t tag;      /* upper half of the name's hash, to skip most comparisons */
        uint32_t position; /* + 1; 0: free */
    } slots[];
};

/* Each accepts NULL. */
struct rf_shared_ring *rf_shared_ring_ref(struct rf_shared_ring *shared);
void rf_shared_ring_unref(struct rf_shared_ring *shared);
void rf_group_block_unref(struct rf_group_block *block);

/* Indexes groups[0..count) with a secret `seed`. Returns NULL if out of memory. */
struct rf_catalog_index *rf_catalog_index_new(const struct rf_group *const *groups, size_t count,
                                              uint64_t seed);
void rf_catalog_index_unref(struct rf_catalog_index *index);

/* The `free` callback of rf_published. */
void rf_catalog_free_published(struct rf_published *published);

#endif
