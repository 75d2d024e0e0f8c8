/* SPDX-License-Identifier: MIT
 *
 * field.h - describes the fields of a struct in a table, so that copies, comparisons and encodings
 * need no code for each field. member.h and lease.h have the main tables.
 *
 * A table ends with a row whose name is NULL. `object` is the struct that the table describes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/slice.h"

/* How a field is stored in its struct. An enumeration takes only one byte, because a registry holds
 * very many members. */
enum rf_field_type {
    RF_FIELD_TEXT, /* const char *: 1..rf_field_size_max bytes, or NULL */
    RF_FIELD_META, /* const char *: see meta.h */
    RF_FIELD_PINS, /* const char *: see pins.h */
    RF_FIELD_FLAG, /* bool */
    RF_FIELD_U32,
    RF_FIELD_U64,
    RF_FIELD_TIME, /* uint64_t: Unix time in milliseconds. The field's name ends with "_ms". */
    RF_FIELD_ENUM, /* an enumeration of type uint8_t, from 0 to `max` */
};

struct rf_field {
    const char *name; /* in every encoding that has names */
    size_t offset;
    enum rf_field_type type;
    unsigned uses;            /* bits, whose meaning the table defines */
    uint64_t min, max;        /* of a number that a client states; see rf_field_size_max */
    const char *const *names; /* of the values of an enumeration */
    const char *tag;          /* the gossip tag that carries the field, or NULL */
};

/* Loops over the rows of a table that have all the bits of `wanted`. */
#define RF_FIELD_EACH(field, table, wanted)                                           \
    for (const struct rf_field *field = (table); (field)->name != nullptr; (field)++) \
        if (((field)->uses & (wanted)) == (wanted))

static inline bool rf_field_is_string(const struct rf_field *field)
{
    return field->type == RF_FIELD_TEXT || field->type == RF_FIELD_META ||
           field->type == RF_FIELD_PINS;
}

/* The bytes that an RF_FIELD_TEXT may have: `max`, or by default those of a name. */
static inline size_t rf_field_size_max(const struct rf_field *field)
{
    return field->max != 0 ? field->max : UINT8_MAX;
}

static inline bool rf_field_is_wide(const struct rf_field *field)
{
    return field->type == RF_FIELD_U64 || field->type == RF_FIELD_TIME;
}

/* For all types but strings. The number must fit the type. */
static inline uint64_t rf_field_number(const struct rf_field *field, const void *object)
{
    const void *at = (const char *)object + field->offset;
    if (field->type == RF_FIELD_FLAG) {
        return *(const bool *)at;
    }
    if (field->type == RF_FIELD_ENUM) {
        return *(const uint8_t *)at;
    }
    return rf_field_is_wide(field) ? *(const uint64_t *)at : *(const uint32_t *)at;
}

static inline void rf_field_set_number(const struct rf_field *field, void *object, uint64_t number)
{
    void *at = (char *)object + field->offset;
    if (field->type == RF_FIELD_FLAG) {
        *(bool *)at = number != 0;
    } else if (field->type == RF_FIELD_ENUM) {
        *(uint8_t *)at = (uint8_t)number;
    } else if (rf_field_is_wide(field)) {
        *(uint64_t *)at = number;
    } else {
        *(uint32_t *)at = (uint32_t)number;
    }
}

/* The value of a string, or the name of an enumeration's value, which may be "unknown". */
static inline const char *rf_field_text(const struct rf_field *field, const void *object)
{
    if (field->type != RF_FIELD_ENUM) {
        const void *at = (const char *)object + field->offset;
        return *(const char *const *)at;
    }
    const uint64_t number = rf_field_number(field, object);
    return number <= field->max ? field->names[number] : "unknown";
}

/* Sets a string, which `object` then borrows. */
static inline void rf_field_set_text(const struct rf_field *field, void *object, const char *text)
{
    void *at = (char *)object + field->offset;
    *(const char **)at = text;
}

/* Sets an enumeration. Returns false, and changes nothing, if no value has this name. */
bool rf_field_set_named(const struct rf_field *field, void *object, struct rf_slice name);

/* Whether the field is neither NULL, 0 nor false. */
bool rf_field_is_set(const struct rf_field *field, const void *object);

/* Compares the fields that have all the bits of `uses`, including the contents of strings. */
bool rf_fields_are_equal(const struct rf_field *table, unsigned uses, const void *a, const void *b);

/*
 * For a deep copy in one allocation, like rf_text_size and rf_text_put. rf_fields_size returns the
 * bytes of all strings. rf_fields_put copies the strings to *at, advances *at, and points `object`
 * to the copies.
 */
size_t rf_fields_size(const struct rf_field *table, const void *object);
void rf_fields_put(const struct rf_field *table, void *object, char **at);
