/* SPDX-License-Identifier: MIT
 *
 * slice.h - a borrowed byte string, for passing decoded data without a copy. It is not
 * NUL-terminated and may contain any byte.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>

/* data == NULL (with size 0) means absent, for protocols that distinguish that from empty. */
struct rf_slice {
    const uint8_t *data;
    size_t size;
};

/* Initializer for the slice of a string literal, without its NUL. */
#define RF_SLICE(literal) {(const uint8_t *)("" literal), sizeof(literal) - 1}

static inline struct rf_slice rf_slice(const void *data, size_t size)
{
    return (struct rf_slice){.data = data, .size = size};
}

/* The bytes of a NUL-terminated string, without the NUL; NULL gives the absent slice. */
static inline struct rf_slice rf_slice_text(const char *text)
{
    return rf_slice(text, text == nullptr ? 0 : strlen(text));
}

/* Equal bytes; absent and empty are equal. */
static inline bool rf_slice_equal(struct rf_slice a, struct rf_slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static inline bool rf_slice_equal_text(struct rf_slice a, const char *text)
{
    return rf_slice_equal(a, rf_slice_text(text));
}

/* Lexicographic order by bytes; a prefix sorts first. Returns <0, 0 or >0, like memcmp. */
static inline int rf_slice_compare(struct rf_slice a, struct rf_slice b)
{
    const size_t shorter = MIN(a.size, b.size);
    const int order = shorter > 0 ? memcmp(a.data, b.data, shorter) : 0;
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

/* What follows the first `size` bytes; `size` is at most a.size. */
static inline struct rf_slice rf_slice_after(struct rf_slice a, size_t size)
{
    return rf_slice(a.data + size, a.size - size);
}
