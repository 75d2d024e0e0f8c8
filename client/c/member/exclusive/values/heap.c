/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/values/heap.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"

void rf_wait_for_memory(void)
{
    rf_clock_sleep(RF_MS);
}

void *rf_realloc_waiting(void *memory, size_t size)
{
    for (;;) {
        void *moved = realloc(memory, size);
        if (moved != nullptr) {
            return moved;
        }
        rf_wait_for_memory();
    }
}

void *rf_calloc_waiting(size_t size)
{
    return memset(rf_realloc_waiting(nullptr, size), 0, size);
}

void rf_heap_add(struct rf_heap *heap, void *value)
{
    if (value != nullptr) {
        *(struct rf_heap_header *)value =
            (struct rf_heap_header){.heap = heap, .next = heap->values};
        heap->values = value;
    }
}

void rf_heap_sweep(struct rf_heap *heap)
{
    for (struct rf_heap_header **at = &heap->values; *at != nullptr;) {
        struct rf_heap_header *value = *at;
        if (value->is_marked) {
            value->is_marked = false;
            at = &value->next;
        } else {
            *at = value->next;
            free(value);
        }
    }
}
