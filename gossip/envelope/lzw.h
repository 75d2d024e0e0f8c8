/* SPDX-License-Identifier: MIT
 *
 * lzw.h - memberlist's compression: LZW with 8-bit literals and codes of 9 to 12 bits, LSB first,
 * as in Go's compress/lzw.
 *
 * See "A Technique for High-Performance Data Compression", Computer 17(6), 1984. The encoder's
 * output is byte-identical to Go's.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/* a power of two, over twice the 3837 entries it can hold */
constexpr int RF_LZW_TABLE_SIZE = 8192;

/* The encoder's dictionary, which is too large for the stack. Needs no initialization. One per
 * thread. */
struct rf_lzw_workspace {
    uint32_t table[RF_LZW_TABLE_SIZE];
};

/* Worst-case encoded size: 12 bits per byte, plus the clear and end codes. */
size_t rf_lzw_encoded_size_max(size_t size);

/*
 * Compresses and returns the size.
 * Errors: -ENOBUFS it exceeds `ret_size_max`, and the output is undefined. Use that to compress
 *         only if the result is shorter.
 */
[[nodiscard]] int rf_lzw_encode(struct rf_lzw_workspace *workspace, struct rf_slice input,
                                uint8_t *ret_output, size_t ret_size_max);

/*
 * Decompresses to at most `ret_size_max` (below INT32_MAX) bytes and returns the size. With a NULL
 * output it only measures. Uses 32 KiB of stack, and time linear in the output.
 * Errors: RF_EMALFORMED invalid code, or no end code; RF_ELIMIT it exceeds `ret_size_max`.
 */
[[nodiscard]] int rf_lzw_decode(struct rf_slice input, uint8_t *ret_output, size_t ret_size_max);
