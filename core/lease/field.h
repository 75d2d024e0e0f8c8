/* SPDX-License-Identifier: MIT
 *
 * field.h - access to the fields of protobuf-c messages. An absent string is NULL in regfast's
 * structs, but empty in a message.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "core/value/field.h"

/* Finds the field of the protobuf `message` that has the same name as `field`, and returns its
 * offset and type. If there is no such field, the name in the result is NULL. A bool is described
 * as RF_FIELD_U32, because protobuf-c stores it as an int. */
static inline struct rf_field rf_message_field(const ProtobufCMessageDescriptor *message,
                                               const struct rf_field *field)
{
    const ProtobufCFieldDescriptor *found =
        protobuf_c_message_descriptor_get_field_by_name(message, field->name);
    if (found == nullptr) {
        return (struct rf_field){};
    }
    const enum rf_field_type number =
        found->type == PROTOBUF_C_TYPE_UINT64 ? RF_FIELD_U64 : RF_FIELD_U32;
    return (struct rf_field){.name = found->name,
                             .offset = found->offset,
                             .type = rf_field_is_string(field) ? field->type : number};
}

/* Converts a string for use in a message. Casting const away is safe, because protobuf-c does not
 * modify a message that it packs. */
static inline char *rf_to_field(const char *text)
{
    union {
        const char *text;
        char *field;
    } cast = {text != nullptr ? text : ""};
    return cast.field;
}

static inline const char *rf_from_field(const char *field)
{
    return field[0] != '\0' ? field : nullptr;
}
