/* SPDX-License-Identifier: MIT
 *
 * assert.h - assertions.
 *
 * RF_ASSERT is also active in release builds. Use it for preconditions and invariants, never to
 * validate input. RF_DEBUG_CHECK runs an expensive consistency check in debug builds only
 * (-DRF_DEBUG).
 */
#pragma once

#include <stddef.h>

#define RF_LIKELY(condition) __builtin_expect(!!(condition), 1)
#define RF_UNLIKELY(condition) __builtin_expect(!!(condition), 0)

#define RF_ASSERT(condition)                                  \
    do {                                                      \
        if (RF_UNLIKELY(!(condition))) {                      \
            rf_assert_failed(#condition, __FILE__, __LINE__); \
        }                                                     \
    } while (0)

#ifdef RF_DEBUG
#define RF_DEBUG_CHECK(call) (call)
#else
#define RF_DEBUG_CHECK(call) ((void)0)
#endif

[[noreturn]] void rf_assert_failed(const char *condition, const char *file, int line);

/* In debug builds, overwrites memory that is about to be freed, to expose late readers. */
void rf_poison(void *memory, size_t size);
