/* SPDX-License-Identifier: MIT
 */
#include "gossip/base/records.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"

constexpr int CAPACITY_MIN = 8192;

/* Precedes each struct, which is followed by its strings. */
struct head {
    size_t record_size;
    size_t string_sizes[RF_RECORD_STRINGS];
};

void rf_records_fini(struct rf_records *records)
{
    free(records->bytes);
    *records = (struct rf_records){};
}

void rf_records_clear(struct rf_records *records)
{
    if (records->capacity > RF_RECORDS_KEEP_SIZE) {
        rf_records_fini(records);
    }
    *records = (struct rf_records){.bytes = records->bytes, .capacity = records->capacity};
}

static bool reserve(struct rf_records *records, size_t size)
{
    size_t capacity = records->capacity == 0 ? CAPACITY_MIN : records->capacity;
    while (capacity - records->size < size) {
        capacity *= 2;
    }
    if (capacity > RF_RECORDS_SIZE_MAX) {
        return false;
    }
    if (capacity != records->capacity) {
        uint8_t *bytes = realloc(records->bytes, capacity);
        if (bytes == nullptr) {
            return false;
        }
        records->bytes = bytes;
        records->capacity = capacity;
    }
    return true;
}

static void append(struct rf_records *records, const void *data, size_t size)
{
    RF_ASSERT(size <= records->capacity - records->size);
    if (size > 0) {
        memcpy(records->bytes + records->size, data, size);
    }
    records->size += size;
}

bool rf_records_put(struct rf_records *records, const void *record, size_t record_size,
                    const struct rf_slice strings[RF_RECORD_STRINGS])
{
    struct head head = {.record_size = record_size};
    size_t size = sizeof(head) + record_size;
    for (size_t i = 0; i < RF_RECORD_STRINGS; i++) {
        head.string_sizes[i] = strings[i].size;
        size += strings[i].size + 1;
    }
    if (!reserve(records, size)) {
        records->is_lost = true;
        return false;
    }
    append(records, &head, sizeof(head));
    append(records, record, record_size);
    for (size_t i = 0; i < RF_RECORD_STRINGS; i++) {
        append(records, strings[i].data, strings[i].size);
        append(records, "", 1);
    }
    records->count++;
    return true;
}

bool rf_records_next(struct rf_records *records, void *ret_record, size_t record_size,
                     struct rf_slice ret_strings[RF_RECORD_STRINGS])
{
    if (records->count == 0) {
        return false;
    }
    struct head head;
    const uint8_t *at = records->bytes + records->next;
    memcpy(&head, at, sizeof(head));
    RF_ASSERT(head.record_size == record_size);
    memcpy(ret_record, at + sizeof(head), record_size);
    at += sizeof(head) + record_size;
    for (size_t i = 0; i < RF_RECORD_STRINGS; i++) {
        ret_strings[i] = rf_slice(at, head.string_sizes[i]);
        at += head.string_sizes[i] + 1;
    }
    records->next = (size_t)(at - records->bytes);
    records->count--;
    RF_ASSERT(records->next <= records->size &&
              (records->count > 0) == (records->next < records->size));
    return true;
}

bool rf_records_take_lost(struct rf_records *records)
{
    bool is_lost = records->is_lost;
    records->is_lost = false;
    return is_lost;
}
