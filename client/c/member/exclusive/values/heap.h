/* SPDX-License-Identifier: MIT
 *
 * heap.h - the memory of the rules.
 *
 * The rules compute with immutable values, such as sets, which they share freely. A heap owns
 * those. After each step the machine marks the values that it still refers to, and the heap frees
 * the others (mark and sweep).
 *
 * No allocation fails: it waits until there is memory. A rule that stopped halfway could lose keys,
 * whereas a wait is a pause of the member, which the rules allow at any point. So never allocate
 * here under a lock that requests or the lease need, or for a message that has no proof.
 */
#pragma once

#include <stddef.h>

/* A zeroed heap is empty. It must not move while it has values. Threads: one at a time. */
struct rf_heap {
    struct rf_heap_header *values;
};

/* A header is the first field of each value. */
struct rf_heap_header {
    struct rf_heap *heap;
    struct rf_heap_header *next;
    bool is_marked;
};

/* These work like realloc and calloc, for a size above 0. */
void *rf_realloc_waiting(void *memory, size_t size) __attribute__((returns_nonnull));
void *rf_calloc_waiting(size_t size) __attribute__((returns_nonnull));

/* Sleeps before an allocation is tried again. */
void rf_wait_for_memory(void);

/* Takes ownership of an allocated value. NULL is allowed. */
void rf_heap_add(struct rf_heap *heap, void *value);

/* Lets a value survive the next sweep. NULL is allowed. Other threads may be reading it. */
static inline void rf_heap_mark(const void *value)
{
    if (value != nullptr) {
        ((struct rf_heap_header *)value)->is_marked = true;
    }
}

/* Frees the values that have not been marked since the last sweep. */
void rf_heap_sweep(struct rf_heap *heap);
