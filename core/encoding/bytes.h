/* SPDX-License-Identifier: MIT
 *
 * bytes.h - unaligned integer loads and stores. The binary protocol and placements are
 * little-endian.
 */
#pragma once

#include <endian.h>
#include <stdint.h>
#include <string.h>

static inline uint16_t rf_load_le16(const uint8_t *at)
{
    uint16_t value;
    memcpy(&value, at, sizeof(value));
    return le16toh(value);
}

static inline uint32_t rf_load_le32(const uint8_t *at)
{
    uint32_t value;
    memcpy(&value, at, sizeof(value));
    return le32toh(value);
}

static inline uint64_t rf_load_le64(const uint8_t *at)
{
    uint64_t value;
    memcpy(&value, at, sizeof(value));
    return le64toh(value);
}

static inline void rf_store_le16(uint8_t *at, uint16_t value)
{
    value = htole16(value);
    memcpy(at, &value, sizeof(value));
}

static inline void rf_store_le32(uint8_t *at, uint32_t value)
{
    value = htole32(value);
    memcpy(at, &value, sizeof(value));
}

static inline void rf_store_le64(uint8_t *at, uint64_t value)
{
    value = htole64(value);
    memcpy(at, &value, sizeof(value));
}

/* gRPC, HTTP/2 and DNS are big-endian. */
static inline uint16_t rf_load_be16(const uint8_t *at)
{
    return __builtin_bswap16(rf_load_le16(at));
}

static inline void rf_store_be16(uint8_t *at, uint16_t value)
{
    rf_store_le16(at, __builtin_bswap16(value));
}

static inline uint32_t rf_load_be32(const uint8_t *at)
{
    return __builtin_bswap32(rf_load_le32(at));
}

static inline void rf_store_be32(uint8_t *at, uint32_t value)
{
    rf_store_le32(at, __builtin_bswap32(value));
}

/* Compares `size` bytes, at least 8. For short strings it is faster than a call to memcmp. */
static inline bool rf_words_equal(const uint8_t *a, const uint8_t *b, size_t size)
{
    uint64_t differing = rf_load_le64(a + size - 8) ^ rf_load_le64(b + size - 8);
    for (size_t at = 0; at + 8 < size; at += 8) {
        differing |= rf_load_le64(a + at) ^ rf_load_le64(b + at);
    }
    return differing == 0;
}
