/* SPDX-License-Identifier: MIT */
#include "core/value/record.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/text.h"

struct header {
    _Atomic(uint32_t) refs;
    uint32_t size : 31;
    uint32_t is_derived : 1;
};

static_assert(sizeof(struct header) % alignof(struct rf_member) == 0, "the member follows it");

/* What follows the header of a derived record. Other records do not pay for the pointer. */
struct derived {
    struct rf_member member;
    const struct rf_member *original; /* retained, and never derived itself */
};

static struct header *header_of(const struct rf_member *record)
{
    return (struct header *)record - 1;
}

/* Returns the `size` bytes behind a new header, or NULL. */
static void *allocate(size_t size, bool is_derived)
{
    struct header *header = malloc(sizeof(*header) + size);
    if (header == nullptr) {
        return nullptr;
    }
    atomic_init(&header->refs, 1);
    header->size = (sizeof(*header) + size) & INT32_MAX;
    header->is_derived = is_derived;
    return header + 1;
}

const struct rf_member *rf_record_new_of(const struct rf_field *table, const void *object,
                                         size_t size)
{
    void *record = allocate(size + rf_fields_size(table, object), false);
    if (record == nullptr) {
        return nullptr;
    }
    memcpy(record, object, size);
    char *at = (char *)record + size;
    rf_fields_put(table, record, &at);
    return record;
}

const struct rf_member *rf_record_new(const struct rf_member *member)
{
    return rf_record_new_of(rf_member_fields, member, sizeof(*member));
}

static const struct rf_member *original_of(const struct rf_member *record)
{
    return header_of(record)->is_derived ? ((const struct derived *)record)->original : record;
}

/* The original's copy of `text`, or NULL. Any field will do: a hash key is often the address. */
static const char *find_text(const struct rf_member *original, const char *text)
{
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        if (rf_field_is_string(field) && rf_text_is_equal(rf_field_text(field, original), text)) {
            return rf_field_text(field, original);
        }
    }
    return nullptr;
}

const struct rf_member *rf_record_derive(const struct rf_member *from,
                                         const struct rf_member *wanted)
{
    if (rf_member_is_equal(from, wanted)) {
        return rf_record_retain(from);
    }
    const struct rf_member *original = original_of(from);
    struct rf_member shared = *wanted;
    struct rf_member own = {}; /* the strings to copy */
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        if (rf_field_is_string(field)) {
            const char *text = rf_field_text(field, wanted);
            const char *found = find_text(original, text);
            rf_field_set_text(field, &shared, found);
            rf_field_set_text(field, &own, found == nullptr ? text : nullptr);
        }
    }
    struct derived *record =
        allocate(sizeof(*record) + rf_fields_size(rf_member_fields, &own), true);
    if (record == nullptr) {
        return nullptr;
    }
    *record = (struct derived){.member = shared, .original = rf_record_retain(original)};
    char *at = (char *)(record + 1);
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        if (rf_field_is_string(field) && rf_field_is_set(field, &own)) {
            rf_field_set_text(field, &record->member, rf_text_put(&at, rf_field_text(field, &own)));
        }
    }
    return &record->member;
}

const struct rf_member *rf_record_retain(const struct rf_member *record)
{
    if (record != nullptr) {
        atomic_fetch_add_explicit(&header_of(record)->refs, 1, memory_order_relaxed);
    }
    return record;
}

void rf_record_release(const struct rf_member *record)
{
    while (record != nullptr) {
        struct header *header = header_of(record);
        if (atomic_fetch_sub_explicit(&header->refs, 1, memory_order_acq_rel) != 1) {
            return;
        }
        record = header->is_derived ? original_of(record) : nullptr;
        rf_poison(header, header->size);
        free(header);
    }
}

size_t rf_record_size(const struct rf_member *record)
{
    return header_of(record)->size;
}
