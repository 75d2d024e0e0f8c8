/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/frames.h"

#include <errno.h>
#include <stdlib.h>

#include "core/encoding/bytes.h"

constexpr int PREFIX_SIZE = 5;
constexpr int IDLE_CAPACITY_MAX = 64 << 10;

/* Appends `size` uninitialized bytes. Returns them, or NULL if out of memory. */
static uint8_t *extend(struct rf_etcd_frames *frames, size_t size)
{
    if (frames->start > 0 && size > frames->capacity - frames->end) {
        frames->end -= frames->start;
        memmove(frames->bytes, frames->bytes + frames->start, frames->end);
        frames->start = 0;
    }
    if (size > frames->capacity - frames->end) {
        const size_t capacity = frames->end + frames->end / 2 + size;
        uint8_t *bytes = realloc(frames->bytes, capacity);
        if (bytes == nullptr) {
            return nullptr;
        }
        frames->bytes = bytes;
        frames->capacity = capacity;
    }
    frames->end += size;
    return frames->bytes + frames->end - size;
}

int rf_etcd_frames_add_bytes(struct rf_etcd_frames *frames, struct rf_slice bytes)
{
    if (bytes.size == 0) {
        return 0;
    }
    uint8_t *at = extend(frames, bytes.size);
    if (at == nullptr) {
        return -ENOMEM;
    }
    memcpy(at, bytes.data, bytes.size);
    return 0;
}

int rf_etcd_frames_add_message(struct rf_etcd_frames *frames, const ProtobufCMessage *message)
{
    const size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *at = extend(frames, PREFIX_SIZE + size);
    if (at == nullptr) {
        return -ENOMEM;
    }
    at[0] = 0;
    rf_store_be32(at + 1, (uint32_t)size);
    protobuf_c_message_pack(message, at + PREFIX_SIZE);
    return 0;
}

int rf_etcd_frames_next(struct rf_etcd_frames *frames, const ProtobufCMessageDescriptor *type,
                        size_t size_max, ProtobufCMessage **ret_message)
{
    if (frames->end - frames->start < PREFIX_SIZE) {
        return RF_EMORE;
    }
    const uint8_t *at = frames->bytes + frames->start;
    const size_t size = rf_load_be32(at + 1);
    if (at[0] != 0) {
        return RF_EMALFORMED;
    }
    if (size > size_max) {
        return RF_ELIMIT;
    }
    if (frames->end - frames->start - PREFIX_SIZE < size) {
        return RF_EMORE;
    }
    *ret_message = protobuf_c_message_unpack(type, nullptr, size, at + PREFIX_SIZE);
    frames->start += PREFIX_SIZE + size;
    if (frames->start == frames->end && frames->capacity > IDLE_CAPACITY_MAX) {
        rf_etcd_frames_free(frames);
    }
    return *ret_message != nullptr ? 0 : RF_EMALFORMED;
}

void rf_etcd_frames_free(struct rf_etcd_frames *frames)
{
    free(frames->bytes);
    *frames = (struct rf_etcd_frames){};
}
