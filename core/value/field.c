/* SPDX-License-Identifier: MIT */
#include "core/value/field.h"

#include "core/base/text.h"

bool rf_field_set_named(const struct rf_field *field, void *object, struct rf_slice name)
{
    for (uint64_t number = 0; number <= field->max; number++) {
        if (rf_slice_equal_text(name, field->names[number])) {
            rf_field_set_number(field, object, number);
            return true;
        }
    }
    return false;
}

bool rf_field_is_set(const struct rf_field *field, const void *object)
{
    return rf_field_is_string(field) ? rf_field_text(field, object) != nullptr
                                     : rf_field_number(field, object) != 0;
}

bool rf_fields_are_equal(const struct rf_field *table, unsigned uses, const void *a, const void *b)
{
    RF_FIELD_EACH(field, table, uses) {
        if (rf_field_is_string(field)
                ? !rf_text_is_equal(rf_field_text(field, a), rf_field_text(field, b))
                : rf_field_number(field, a) != rf_field_number(field, b)) {
            return false;
        }
    }
    return true;
}

size_t rf_fields_size(const struct rf_field *table, const void *object)
{
    size_t size = 0;
    RF_FIELD_EACH(field, table, 0) {
        size += rf_field_is_string(field) ? rf_text_size(rf_field_text(field, object)) : 0;
    }
    return size;
}

void rf_fields_put(const struct rf_field *table, void *object, char **at)
{
    RF_FIELD_EACH(field, table, 0) {
        if (rf_field_is_string(field)) {
            rf_field_set_text(field, object, rf_text_put(at, rf_field_text(field, object)));
        }
    }
}
