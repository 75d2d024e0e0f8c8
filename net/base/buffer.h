/* SPDX-License-Identifier: MIT
 *
 * buffer.h - a worker's pool of I/O buffers, with a limit on their total size.
 *
 * There are three size classes: small for partial requests, medium for the input of a blocked
 * connection, and large for replies. Anything larger is allocated at its own size. An idle
 * connection holds no buffer.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr int RF_BUFFER_SMALL_SIZE = 4 * 1024; /* including the header: one page */
constexpr int RF_BUFFER_MEDIUM_SIZE = 20 * 1024;
constexpr int RF_BUFFER_LARGE_SIZE = 64 * 1024 + 64; /* the header and the largest page of a list */
constexpr int RF_BUFFER_CLASSES_COUNT = 3;
constexpr int RF_BUFFERS_SPARE_MAX = 64; /* cached per class: 6 MiB per worker */

#define RF_LOW_BUFFERS_TEXT \
    "this registry is low on buffers; retry later, or raise -max-buffer-memory"

/* Bytes [begin, end) of data are in use. */
struct rf_buffer {
    struct rf_buffer *next; /* private: the free list */
    uint32_t size_max;      /* capacity of `data` */
    uint32_t begin;
    uint32_t end;
    uint8_t data[];
};

/* Threads: one. To initialize, zero it and set `size_max`. */
struct rf_buffer_pool {
    uint64_t size_max; /* limit on `size` */
    uint64_t size;     /* bytes in use */
    struct rf_buffer *spare[RF_BUFFER_CLASSES_COUNT];
    unsigned spare_count[RF_BUFFER_CLASSES_COUNT];
};

/* Returns an empty buffer of at least `size` >= 1 bytes. NULL: at the limit, or out of memory. */
struct rf_buffer *rf_buffer_get(struct rf_buffer_pool *pool, size_t size);

/* Returns a buffer to the pool. Accepts NULL. */
void rf_buffer_put(struct rf_buffer_pool *pool, struct rf_buffer *buffer);

/* Takes a buffer out of the pool's accounting. The caller frees it. Accepts NULL. */
void rf_buffer_disown(struct rf_buffer_pool *pool, const struct rf_buffer *buffer);

/* Takes a buffer out of the pool's accounting, and trims it. The caller frees the result. */
struct rf_buffer *rf_buffer_detach(struct rf_buffer_pool *pool, struct rf_buffer *buffer);

/* Moves the bytes of *buffer, which may be NULL, into a buffer of exactly their size. If out of
 * memory, nothing changes. */
void rf_buffer_shrink(struct rf_buffer_pool *pool, struct rf_buffer **buffer);

/* Counts `size` bytes that are not in a buffer against the pool's limit, until they are refunded.
 * False: they would exceed the limit, and are not counted. */
bool rf_buffer_pool_charge(struct rf_buffer_pool *pool, size_t size);
void rf_buffer_pool_refund(struct rf_buffer_pool *pool, size_t size);

/* Ensures `size` free bytes in *buffer, which may be NULL and may be reallocated. False: out of
 * memory, and nothing has changed. */
bool rf_buffer_reserve(struct rf_buffer_pool *pool, struct rf_buffer **buffer, size_t size);

/* rf_buffer_reserve, then appends the bytes. */
bool rf_buffer_append(struct rf_buffer_pool *pool, struct rf_buffer **buffer, const uint8_t *data,
                      size_t size);

/* Frees the cached buffers. All others must have been returned. */
void rf_buffer_pool_fini(struct rf_buffer_pool *pool);

/* More than half is in use: nothing that waits for a peer should allocate more. */
static inline bool rf_buffer_pool_is_low(const struct rf_buffer_pool *pool)
{
    return pool->size > pool->size_max / 2;
}

/* More than three quarters are in use: connections that wait for a peer are refused more. */
static inline bool rf_buffer_pool_is_critical(const struct rf_buffer_pool *pool)
{
    return pool->size > pool->size_max / 4 * 3;
}

static inline size_t rf_size_min(uint64_t a, size_t b)
{
    return a < b ? (size_t)a : b;
}

/* What a buffer counts in its pool; 0 for NULL. */
static inline size_t rf_buffer_size(const struct rf_buffer *buffer)
{
    return buffer == nullptr ? 0 : sizeof(*buffer) + buffer->size_max;
}

static inline size_t rf_buffer_used(const struct rf_buffer *buffer)
{
    return buffer == nullptr ? 0 : buffer->end - buffer->begin;
}

static inline size_t rf_buffer_space(const struct rf_buffer *buffer)
{
    return buffer->size_max - buffer->end;
}
