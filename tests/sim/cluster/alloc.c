/* SPDX-License-Identifier: MIT
 *
 * alloc.c - counts live allocations, so that each simulation can be checked for leaks.
 *
 * Linked with --wrap for the allocators below. Allocations inside shared libraries are not counted.
 */
#include <malloc.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/sim/cluster/cluster.h"

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *pointer, size_t size);
void __real_free(void *pointer);

void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *pointer, size_t size);
void __wrap_free(void *pointer);

static int64_t blocks_held;
static int64_t bytes_held;

int64_t rf_sim_bytes_held(void)
{
    return bytes_held;
}

int64_t rf_sim_blocks_held(void)
{
    return blocks_held;
}

void *__wrap_malloc(size_t size)
{
    void *pointer = __real_malloc(size);
    blocks_held += pointer != nullptr;
    bytes_held += (int64_t)malloc_usable_size(pointer);
    return pointer;
}

void *__wrap_calloc(size_t count, size_t size)
{
    void *pointer = __real_calloc(count, size);
    blocks_held += pointer != nullptr;
    bytes_held += (int64_t)malloc_usable_size(pointer);
    return pointer;
}

void *__wrap_realloc(void *pointer, size_t size)
{
    const int64_t old_size = (int64_t)malloc_usable_size(pointer);
    void *grown = __real_realloc(pointer, size);
    blocks_held += pointer == nullptr && grown != nullptr;
    bytes_held += grown == nullptr ? 0 : (int64_t)malloc_usable_size(grown) - old_size;
    return grown;
}

void __wrap_free(void *pointer)
{
    blocks_held -= pointer != nullptr;
    bytes_held -= (int64_t)malloc_usable_size(pointer);
    __real_free(pointer);
}
