/* SPDX-License-Identifier: MIT
 *
 * compress.h - memberlist's compress message, which wraps another message in packets and streams.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/slice.h"
#include "gossip/codec/message.h"
#include "gossip/envelope/lzw.h"

constexpr int RF_COMPRESS_ALGO_LZW = 0;
constexpr int RF_COMPRESS_OVERHEAD_MAX = 12 + 5; /* type, map, keys and Algo; the raw header */

/*
 * Wraps `message` in a compress message and returns its size.
 * Errors: -ENOBUFS it exceeds `ret_size_max`.
 */
[[nodiscard]] int rf_compress_encode(struct rf_lzw_workspace *workspace, struct rf_slice message,
                                     uint8_t *ret_output, size_t ret_size_max);

/*
 * Decompresses the inner message. As with rf_lzw_decode, a NULL output only measures.
 * Errors: those of rf_lzw_decode; RF_EUNSUPPORTED unknown algorithm; RF_EMALFORMED empty result.
 */
[[nodiscard]] int rf_compress_inflate(const struct rf_compress *compress, uint8_t *ret_output,
                                      size_t ret_size_max);
