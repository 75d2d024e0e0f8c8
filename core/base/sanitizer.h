/* SPDX-License-Identifier: MIT
 *
 * sanitizer.h - sanitizer detection and annotations.
 *
 * RF_HAS_TSAN and RF_HAS_ASAN are 1 under ThreadSanitizer and AddressSanitizer. RF_ASAN_FORBID and
 * RF_ASAN_ALLOW poison and unpoison memory; without AddressSanitizer they do nothing.
 */
#pragma once

#ifdef __SANITIZE_THREAD__
#define RF_HAS_TSAN 1
#else
#define RF_HAS_TSAN 0
#endif

#ifdef __SANITIZE_ADDRESS__
#define RF_HAS_ASAN 1
#else
#define RF_HAS_ASAN 0
#endif

#if RF_HAS_ASAN
#include <sanitizer/asan_interface.h>
#define RF_ASAN_FORBID(memory, size) ASAN_POISON_MEMORY_REGION(memory, size)
#define RF_ASAN_ALLOW(memory, size) ASAN_UNPOISON_MEMORY_REGION(memory, size)
#else
#define RF_ASAN_FORBID(memory, size) ((void)(memory), (void)(size))
#define RF_ASAN_ALLOW(memory, size) ((void)(memory), (void)(size))
#endif
