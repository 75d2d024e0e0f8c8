/* SPDX-License-Identifier: MIT
 *
 * sanitizer.h - sanitizer detection and annotations.
 *
 * RF_HAS_TSAN and RF_HAS_ASAN are 1 under ThreadSanitizer and AddressSanitizer. RF_ASAN_FORBID and
 * RF_ASAN_ALLOW poison and unpoison memory; without AddressSanitizer they do nothing.
 */
#pragma once

#if defined(__SANITIZE_THREAD__)
#define RF_HAS_TSAN 1
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define RF_HAS_TSAN 1
#endif
#endif
#ifndef RF_HAS_TSAN
#define RF_HAS_TSAN 0
#endif

#if defined(__SANITIZE_ADDRESS__)
#define RF_HAS_ASAN 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define RF_HAS_ASAN 1
#endif
#endif
#ifndef RF_HAS_ASAN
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
