/* SPDX-License-Identifier: MIT
 *
 * frames.h - a queue of gRPC messages. Each message is preceded by a flag byte and its 32-bit
 * length. A zeroed queue is empty.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "core/base/error.h"
#include "core/base/slice.h"

struct rf_etcd_frames {
    uint8_t *bytes;
    size_t start, end, capacity; /* the bytes from `start` to `end` are unread */
};

/* rf_etcd_frames_add_bytes appends bytes of a gRPC stream, which need not be whole messages.
 * rf_etcd_frames_add_message encodes and appends one message. Errors: -ENOMEM. */
[[nodiscard]] int rf_etcd_frames_add_bytes(struct rf_etcd_frames *frames, struct rf_slice bytes);
[[nodiscard]] int rf_etcd_frames_add_message(struct rf_etcd_frames *frames,
                                             const ProtobufCMessage *message);

/*
 * Removes and decodes the first message.
 * Ownership: the caller passes *ret_message to protobuf_c_message_free_unpacked.
 * Errors: RF_EMORE if the message is incomplete; RF_ELIMIT if it exceeds `size_max`; RF_EMALFORMED
 * if it is compressed or cannot be decoded.
 */
[[nodiscard]] int rf_etcd_frames_next(struct rf_etcd_frames *frames,
                                      const ProtobufCMessageDescriptor *type, size_t size_max,
                                      ProtobufCMessage **ret_message);

/* Frees the buffer. The queue is then empty, and can be used again. */
void rf_etcd_frames_free(struct rf_etcd_frames *frames);
