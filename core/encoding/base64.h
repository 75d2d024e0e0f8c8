/* SPDX-License-Identifier: MIT
 *
 * base64.h - standard base64 with padding (RFC 4648, section 4), the format of encryption keys.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

/* The encoded length of `size` bytes, without a NUL. A constant expression. */
#define RF_BASE64_SIZE(size) (((size) + 2) / 3 * 4)

/* Writes RF_BASE64_SIZE(size) characters and a NUL to `ret_text`. `size` is below 1 GiB. */
void rf_base64_encode(const void *data, size_t size, char *ret_text);

/*
 * Decodes `text_size` characters. Like Go's decoder it ignores the unused bits before the padding;
 * unlike it, it rejects line breaks.
 *
 * Returns the number of bytes. `ret_data` may be modified on failure.
 * Errors: -EINVAL invalid base64; -ENOBUFS more than `ret_size_max` bytes.
 */
[[nodiscard]] int rf_base64_decode(const char *text, size_t text_size, void *ret_data,
                                   size_t ret_size_max);
