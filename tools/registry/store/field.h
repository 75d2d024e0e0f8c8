/* SPDX-License-Identifier: MIT
 *
 * field.h - optional strings as fields of protobuf-c messages, where an absent one is empty.
 */
#ifndef RF_TOOLS_REGISTRY_STORE_FIELD_H
#define RF_TOOLS_REGISTRY_STORE_FIELD_H

#include <stddef.h>

/* protobuf-c does not modify a message that it packs. */
static inline char *rf_to_field(const char *text)
{
    union {
        const char *text;
        char *field;
    } cast = {text != NULL ? text : ""};
    return cast.field;
}

static inline const char *rf_from_field(const char *field)
{
    return field[0] != '\0' ? field : NULL;
}

#endif
