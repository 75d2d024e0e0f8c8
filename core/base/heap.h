/* SPDX-License-Identifier: MIT
 *
 * heap.h - asks mimalloc to recover the free memory of the calling thread's heap.
 *
 * mimalloc 3.0.1, which Debian 13 has, leaks a large block that one thread allocates and another
 * frees, until the first thread collects its heap or ends. So each long-lived thread whose large
 * blocks can change threads must call one of these functions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/clock.h"

constexpr int RF_HEAP_LARGE_SIZE = 1024 * 1024; /* a block of more bytes is large */

/* The symbol is weak because libregfast, sanitizer builds and tests use another allocator. */
__attribute__((weak, visibility("default"))) void mi_collect(bool force);

/* Makes the blocks that other threads have freed available again. Cost: O(size of the heap). */
static inline void rf_collect_heap(void)
{
    if (mi_collect != nullptr) {
        mi_collect(false);
    }
}

/* Calls rf_collect_heap at most once a second. *due_ns belongs to the thread, and starts at 0. */
static inline void rf_collect_heap_if_due(uint64_t *due_ns, uint64_t now_ns)
{
    if (now_ns >= *due_ns) {
        *due_ns = now_ns + RF_S;
        rf_collect_heap();
    }
}

/* Collects the heap, and returns its free memory to the kernel at once. mimalloc itself does that
 * only when the thread allocates again, which an idle thread does not. */
static inline void rf_trim_memory(void)
{
    if (mi_collect != nullptr) {
        mi_collect(true);
    }
}
