/* SPDX-License-Identifier: MIT
 *
 * writer.h - bytes that grow at the end and are taken from the beginning, in a worker's buffers.
 *
 * No write reports an error. If memory is short, `has_failed` is set, and the caller looks once at
 * the end. While the pool is short, a writer gets a small buffer only: lookups go on, long lists
 * fail.
 */
#ifndef RF_NET_BASE_WRITER_H
#define RF_NET_BASE_WRITER_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "core/base/error.h"
#include "core/wire/wire.h"
#include "net/base/buffer.h"

/* What a writer can hold while the pool is short. */
enum { RF_WRITER_SHORT_SIZE_MAX = RF_BUFFER_SMALL_SIZE - sizeof(struct rf_buffer) };

/* Zeroed but for `pool`: empty. */
struct rf_writer {
    struct rf_buffer_pool *pool;
    struct rf_buffer *buffer;
    bool has_failed;
};

/* The slow part of rf_writer_extend. */
bool rf_writer_grow(struct rf_writer *writer, size_t size);

/* Appends `size` bytes, at least 1, which the caller fills. NULL: it has failed. */
static inline uint8_t *rf_writer_extend(struct rf_writer *writer, size_t size)
{
    const bool has_room = writer->buffer != NULL && rf_buffer_room(writer->buffer) >= size;
    if (!has_room && !rf_writer_grow(writer, size)) {
        return NULL;
    }
    writer->buffer->end += (uint32_t)size;
    return writer->buffer->data + writer->buffer->end - size;
}

/* Removes the first `size` bytes. A writer that is empty then holds no memory. */
void rf_writer_consume(struct rf_writer *writer, size_t size);

/* Makes it empty, and forgets a failure. */
static inline void rf_writer_clear(struct rf_writer *writer)
{
    if (writer->buffer != NULL) {
        rf_buffer_put(writer->pool, writer->buffer);
        writer->buffer = NULL;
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
    return writer->buffer == NULL ? (const uint8_t *)""
                                  : writer->buffer->data + writer->buffer->begin;
}

static inline void rf_write_bytes(struct rf_writer *writer, const void *data, size_t size)
{
    uint8_t *room = size == 0 ? NULL : rf_writer_extend(writer, size);
    if (room != NULL) {
        memcpy(room, data, size);
    }
}

static inline void rf_write(struct rf_writer *writer, const char *text)
{
    rf_write_bytes(writer, text, strlen(text));
}

/* The text must be shorter than 512 bytes. */
void rf_write_format(struct rf_writer *writer, const char *format, ...) RF_PRINTF(2, 3);

/* `before`, then `text` as a JSON string. It escapes what Go's encoding/json does: also <, > and &.
 * A byte that is no UTF-8 becomes U+FFFD. */
void rf_write_json(struct rf_writer *writer, const char *before, const char *text);

/* Call it before each item of a JSON array: a comma, unless the array has just begun. */
void rf_write_comma(struct rf_writer *writer);

enum { RF_DECIMAL_SIZE = 21 };

/* Writes a number and a NUL into `text`, several times faster than snprintf. Returns where the NUL
 * is. */
char *rf_decimal(char *text, uint64_t number);

#endif
