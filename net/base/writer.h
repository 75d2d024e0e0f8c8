/* SPDX-License-Identifier: MIT
 *
 * writer.h - a growing byte queue in a worker's buffer pool.
 *
 * Errors are sticky: a failed write sets `has_failed`, which the caller checks once at the end.
 * While the pool is critical, a writer is limited to a small buffer, so lookups still succeed but
 * long lists fail.
 */
#pragma once

#include <stdint.h>
#include <string.h>

#include "core/base/error.h"
#include "core/wire/wire.h"
#include "net/base/buffer.h"

/* The capacity of a writer while the pool is critical. */
constexpr int RF_WRITER_CRITICAL_SIZE_MAX = RF_BUFFER_SMALL_SIZE - sizeof(struct rf_buffer);

/* To initialize, zero it and set `pool`. */
struct rf_writer {
    struct rf_buffer_pool *pool;
    struct rf_buffer *buffer;
    uint32_t size_max; /* it does not grow once it needs more bytes; 0: 256 MiB */
    bool has_failed;
    /* Its capacity while the pool is critical, in KiB; 0: RF_WRITER_CRITICAL_SIZE_MAX. */
    uint16_t critical_kib;
};

/* The slow path of rf_writer_extend. */
bool rf_writer_grow(struct rf_writer *writer, size_t size);

/* Appends `size` >= 1 bytes for the caller to fill. NULL: out of memory. */
static inline uint8_t *rf_writer_extend(struct rf_writer *writer, size_t size)
{
    const bool has_space = writer->buffer != nullptr && rf_buffer_space(writer->buffer) >= size;
    if (!has_space && !rf_writer_grow(writer, size)) {
        return nullptr;
    }
    writer->buffer->end += (uint32_t)size;
    return writer->buffer->data + writer->buffer->end - size;
}

/* Removes the first `size` bytes. An empty writer holds no buffer. */
void rf_writer_consume(struct rf_writer *writer, size_t size);

/* Empties the writer, and resets `has_failed`. */
static inline void rf_writer_clear(struct rf_writer *writer)
{
    if (writer->buffer != nullptr) {
        rf_buffer_put(writer->pool, writer->buffer);
        writer->buffer = nullptr;
    }
    writer->has_failed = false;
}

static inline size_t rf_writer_size(const struct rf_writer *writer)
{
    return rf_buffer_used(writer->buffer);
}

/* Never NULL. Lifetime: until the writer changes. */
static inline const uint8_t *rf_writer_data(const struct rf_writer *writer)
{
    return writer->buffer == nullptr ? (const uint8_t *)""
                                     : writer->buffer->data + writer->buffer->begin;
}

static inline void rf_write_bytes(struct rf_writer *writer, const void *data, size_t size)
{
    uint8_t *space = size == 0 ? nullptr : rf_writer_extend(writer, size);
    if (space != nullptr) {
        memcpy(space, data, size);
    }
}

static inline void rf_write(struct rf_writer *writer, const char *text)
{
    rf_write_bytes(writer, text, strlen(text));
}

/* The text must be shorter than 512 bytes. */
void rf_write_format(struct rf_writer *writer, const char *format, ...) RF_PRINTF(2, 3);

/* Writes `before`, then `text` as a JSON string. Like Go's encoding/json, it also escapes <, > and
 * &, and replaces invalid UTF-8 by U+FFFD. */
void rf_write_json(struct rf_writer *writer, const char *before, const char *text);

/* Call it before each item of a JSON array: a comma, unless the array has just begun. */
void rf_write_comma(struct rf_writer *writer);
