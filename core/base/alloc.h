/* SPDX-License-Identifier: MIT
 *
 * alloc.h - allocations that abort the process if they fail, for the programs.
 *
 * They are for small objects of bounded size. A recovery path for those would never run, and could
 * hide a fault. In the registry, rings, buffers and anything whose size a client or peer chooses
 * must return an error instead. So must all code that libregfast links.
 */
#pragma once

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/error.h"
#include "core/base/grow.h"

static inline void *rf_must(const void *allocation)
{
    RF_ASSERT(allocation != nullptr && "out of memory");
    return (void *)allocation;
}

/* Returns the result of an allocating call, with its type, or aborts if it is NULL. */
#define RF_MUST(pointer) ((typeof(pointer))rf_must(pointer))

/* As RF_GROW, but it aborts instead of returning false. */
#define RF_MUST_GROW(items, count, capacity) \
    ((void)rf_must(RF_GROW(items, count, capacity) ? (items) : nullptr))

/* Returns zeroed memory, which the caller frees. */
static inline void *rf_alloc(size_t size)
{
    return rf_must(calloc(1, size > 0 ? size : 1));
}

static inline char *rf_strdup(const char *text)
{
    return rf_must(strdup(text));
}

/* Returns the formatted text, which the caller frees. */
static inline RF_PRINTF(1, 2) char *rf_asprintf(const char *format, ...)
{
    va_list args;
    char *text;
    va_start(args, format);
    const int size = vasprintf(&text, format, args);
    va_end(args);
    return rf_must(size < 0 ? nullptr : text);
}
