/* SPDX-License-Identifier: MIT
 *
 * frames.h - a queue of gRPC messages, each after a flag byte and a 32-bit length. A zeroed queue
 * is empty.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_FRAMES_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_FRAMES_H

#include <protobuf-c/protobuf-c.h>

#include "core/base/error.h"
#include "core/base/slice.h"

struct rf_etcd_frames {
    uint8_t *bytes;
    size_t start, end, capacity; /* start..end is unread */
};

/* Both append, the first any part of a stream. Errors: -ENOMEM. */
RF_NODISCARD int rf_etcd_frames_add_bytes(struct rf_etcd_frames *frames, struct rf_slice bytes);
RF_NODISCARD int rf_etcd_frames_add_message(struct rf_etcd_frames *frames,
                                            const ProtobufCMessage *message);

/*
 * Removes and decodes the first message.
 * Ownership: the caller passes *ret_message to protobuf_c_message_free_unpacked.
 * Errors:    RF_EMORE it is incomplete; RF_ELIMIT its length exceeds `size_max`; RF_EMALFORMED it
 * is compressed, or cannot be decoded.
 */
RF_NODISCARD int rf_etcd_frames_next(struct rf_etcd_frames *frames,
                                     const ProtobufCMessageDescriptor *type, size_t size_max,
                                     ProtobufCMessage **ret_message);

/* Leaves the queue empty. */
void rf_etcd_frames_free(struct rf_etcd_frames *frames);

#endif
