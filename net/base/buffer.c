/* SPDX-License-Identifier: MIT */
#include "net/base/buffer.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"

static const size_t class_sizes[RF_BUFFER_CLASSES_COUNT] = {
    RF_BUFFER_SMALL_SIZE, RF_BUFFER_MEDIUM_SIZE, RF_BUFFER_LARGE_SIZE};

/* The size class for `size` bytes including the header, or RF_BUFFER_CLASSES_COUNT if none fits. */
static unsigned class_for(size_t size)
{
    unsigned i = 0;
    while (i < RF_BUFFER_CLASSES_COUNT && class_sizes[i] < size) {
        i++;
    }
    return i;
}

struct rf_buffer *rf_buffer_get(struct rf_buffer_pool *pool, size_t size)
{
    RF_ASSERT(size >= 1 && size <= UINT32_MAX - sizeof(struct rf_buffer));
    size += sizeof(struct rf_buffer);
    unsigned class = class_for(size);
    if (class < RF_BUFFER_CLASSES_COUNT) {
        size = class_sizes[class];
    }
    if (size > pool->size_max - pool->size) {
        return nullptr;
    }
    struct rf_buffer *buffer = class < RF_BUFFER_CLASSES_COUNT ? pool->spare[class] : nullptr;
    if (buffer != nullptr) {
        pool->spare[class] = buffer->next;
        pool->spare_count[class]--;
    } else {
        buffer = malloc(size);
        if (buffer == nullptr) {
            return nullptr;
        }
    }
    pool->size += size;
    buffer->next = nullptr;
    buffer->size_max = (uint32_t)(size - sizeof(*buffer));
    buffer->begin = 0;
    buffer->end = 0;
    return buffer;
}

void rf_buffer_put(struct rf_buffer_pool *pool, struct rf_buffer *buffer)
{
    if (buffer == nullptr) {
        return;
    }
    size_t size = rf_buffer_size(buffer);
    RF_ASSERT(pool->size >= size);
    pool->size -= size;
    unsigned class = class_for(size);
    if (class < RF_BUFFER_CLASSES_COUNT && class_sizes[class] == size &&
        pool->spare_count[class] < RF_BUFFERS_SPARE_MAX) {
        buffer->next = pool->spare[class];
        pool->spare[class] = buffer;
        pool->spare_count[class]++;
    } else {
        free(buffer);
    }
}

void rf_buffer_disown(struct rf_buffer_pool *pool, const struct rf_buffer *buffer)
{
    pool->size -= rf_buffer_size(buffer);
}

struct rf_buffer *rf_buffer_detach(struct rf_buffer_pool *pool, struct rf_buffer *buffer)
{
    rf_buffer_disown(pool, buffer);
    buffer->size_max = buffer->end;
    struct rf_buffer *trimmed = realloc(buffer, rf_buffer_size(buffer));
    return trimmed != nullptr ? trimmed : buffer;
}

void rf_buffer_shrink(struct rf_buffer_pool *pool, struct rf_buffer **buffer)
{
    struct rf_buffer *old = *buffer;
    const uint32_t used = (uint32_t)rf_buffer_used(old);
    if (old == nullptr || used == old->size_max) {
        return;
    }
    struct rf_buffer *exact = malloc(sizeof(*exact) + used);
    if (exact == nullptr) {
        return;
    }
    *exact = (struct rf_buffer){.size_max = used, .end = used};
    memcpy(exact->data, old->data + old->begin, used);
    rf_buffer_put(pool, old);
    pool->size += rf_buffer_size(exact);
    *buffer = exact;
}

bool rf_buffer_pool_charge(struct rf_buffer_pool *pool, size_t size)
{
    if (size > pool->size_max - pool->size) {
        return false;
    }
    pool->size += size;
    return true;
}

void rf_buffer_pool_refund(struct rf_buffer_pool *pool, size_t size)
{
    RF_ASSERT(pool->size >= size);
    pool->size -= size;
}

bool rf_buffer_reserve(struct rf_buffer_pool *pool, struct rf_buffer **buffer, size_t size)
{
    struct rf_buffer *old = *buffer;
    size_t used = rf_buffer_used(old);
    if (old == nullptr || old->size_max - used < size) {
        /* Grow by half, to keep repeated appends amortized O(1). */
        size_t wanted = used + size;
        if (old != nullptr && wanted < used + used / 2) {
            wanted = used + used / 2;
        }
        struct rf_buffer *larger = rf_buffer_get(pool, wanted);
        if (larger == nullptr) {
            return false;
        }
        if (old != nullptr) {
            memcpy(larger->data, old->data + old->begin, used);
            larger->end = (uint32_t)used;
            rf_buffer_put(pool, old);
        }
        *buffer = larger;
    } else if (rf_buffer_space(old) < size) {
        memmove(old->data, old->data + old->begin, used);
        old->begin = 0;
        old->end = (uint32_t)used;
    }
    return true;
}

bool rf_buffer_append(struct rf_buffer_pool *pool, struct rf_buffer **buffer, const uint8_t *data,
                      size_t size)
{
    if (!rf_buffer_reserve(pool, buffer, size)) {
        return false;
    }
    memcpy((*buffer)->data + (*buffer)->end, data, size);
    (*buffer)->end += (uint32_t)size;
    return true;
}

void rf_buffer_pool_fini(struct rf_buffer_pool *pool)
{
    RF_ASSERT(pool->size == 0);
    for (unsigned i = 0; i < RF_BUFFER_CLASSES_COUNT; i++) {
        while (pool->spare[i] != nullptr) {
            struct rf_buffer *buffer = pool->spare[i];
            pool->spare[i] = buffer->next;
            free(buffer);
        }
        pool->spare_count[i] = 0;
    }
}
