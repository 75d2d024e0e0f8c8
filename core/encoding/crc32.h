/* SPDX-License-Identifier: MIT
 *
 * crc32.h - zlib's CRC-32, which is also Go's crc32.ChecksumIEEE.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <zlib.h>

/* Given the CRC of some bytes, returns the CRC of those bytes followed by `data` (not NULL). */
static inline uint32_t rf_crc32_append(uint32_t crc, const void *data, size_t size)
{
    return (uint32_t)crc32_z(crc, data, size);
}

static inline uint32_t rf_crc32(const void *data, size_t size)
{
    return rf_crc32_append(0, data, size);
}
