/* SPDX-License-Identifier: MIT
 *
 * protobuf.h - protobuf messages in the bodies of a call.
 *
 * gRPC puts a prefix before each message. The body of a Connect call is one message without a
 * prefix.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "net/rpc/body.h"

/* Handles one decoded request message, of the type that the method table names. */
typedef void rf_grpc_method(struct rf_rpc *call, const struct rf_service_context *context,
                            const void *message);

/* Finds the first message of the request. False: it is incomplete, or the call has failed. */
bool rf_protobuf_find(struct rf_rpc *call, struct rf_slice *ret_bytes);

/* Decodes a message into `memory`, which the caller clears afterwards. NULL: the call has failed.
 */
const void *rf_protobuf_decode(struct rf_rpc *call, const ProtobufCMessageDescriptor *type,
                               struct rf_slice bytes, struct rf_writer *memory);

/* Appends to the single message that a method sends per run. Concatenated protobuf messages merge,
 * and their repeated fields are joined. So a long list can be written item by item, without an
 * array. */
void rf_protobuf_add(struct rf_rpc *call, const ProtobufCMessage *part);

/* The same for a shared body, which is a message without its prefix. */
void rf_protobuf_write(struct rf_writer *out, const ProtobufCMessage *part);

/* The same for a part whose packed size is known. */
void rf_protobuf_write_sized(struct rf_writer *out, const ProtobufCMessage *part, size_t size);

/* Begins the field with the number `field`, 1..15. The caller then writes its `size` bytes. */
void rf_protobuf_write_length(struct rf_writer *out, unsigned field, size_t size);

/* Writes the field with the number `field`, 1..15, in RF_PROTOBUF_DOUBLE_SIZE bytes. */
constexpr int RF_PROTOBUF_DOUBLE_SIZE = 9;
void rf_protobuf_write_double(struct rf_writer *out, unsigned field, double value);

/* Begins the reply for a body that was just attached to it. NULL: does nothing. */
void rf_protobuf_reply(struct rf_rpc *call, const struct rf_body *body);

/* For a shared body of several gRPC messages: writes the prefix of the next one, and returns its
 * offset. rf_protobuf_end takes that offset, and stores the size of the message in the prefix. */
size_t rf_protobuf_begin(struct rf_writer *out);
void rf_protobuf_end(struct rf_writer *out, size_t start);

/* A field of a request. */
static inline struct rf_slice rf_protobuf_bytes(ProtobufCBinaryData field)
{
    return rf_slice(field.len == 0 ? (const uint8_t *)"" : field.data, field.len);
}

/* Wraps a string as a field, which borrows it. */
static inline ProtobufCBinaryData rf_protobuf_text(const char *text)
{
    return (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
}

struct rf_protobuf_name {
    uint8_t bytes[3 * RF_NAME_SIZE_MAX];
};

/* Wraps an id, group or address as a field, which borrows it or `space`. Invalid UTF-8 becomes
 * U+FFFD, because clients would reject the entire message. */
ProtobufCBinaryData rf_protobuf_name(const char *name, struct rf_protobuf_name *space);
