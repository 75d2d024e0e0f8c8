/* SPDX-License-Identifier: MIT
 *
 * frames.h - the authenticated frames of a message. Each MAC covers the one before, so no frame can
 * be moved.
 */
#pragma once

#include "core/base/slice.h"

constexpr int RF_MAC_SIZE = 32;
/* The prefix has the previous MAC and the size. */
constexpr int RF_FRAME_PREFIX_SIZE = RF_MAC_SIZE + 4;
constexpr int RF_FIRST_FRAME_SIZE_MAX = 2048;
constexpr int RF_FRAME_DATA_SIZE_MAX = 64 * 1024;

/* This word stands for the empty secret. It is too short to be a real one. */
#define RF_NO_SECRET "none"

/* Derives the key of the frames. Errors: -ENOMEM. */
int rf_frame_key(const char *secret, uint8_t ret_key[RF_MAC_SIZE]);

/* Completes a frame in place. `prefix` has the previous MAC, room for the size, `size` bytes, and
 * room for the new MAC. Errors: -ENOMEM. */
int rf_frame_seal(const uint8_t key[RF_MAC_SIZE], uint8_t *prefix, size_t size);

/* Collects a part of a known size. Its memory grows only with the bytes that arrive. */
struct rf_collector {
    uint8_t *bytes;
    size_t size, capacity;
};

/* Consumes input until the part has `size` bytes, and then returns 1. Errors: -ENOMEM. */
int rf_collect(struct rf_collector *part, size_t size, struct rf_slice *input);

/* A reader starts zeroed. Free `frame.bytes` in the end. */
struct rf_frame_reader {
    struct rf_slice data; /* This is the unread data of the last frame, whose MAC is valid. */
    struct rf_collector frame;
    size_t data_size; /* This is the size of the arriving frame, or 0 if it is not known yet. */
    bool has_key;
    uint8_t key[RF_MAC_SIZE];
    uint8_t mac[RF_MAC_SIZE];
};

/* Consumes input up to the end of a frame, and then returns 1. The second secret may be NULL.
 * Errors: RF_EDENIED; RF_EMALFORMED; -ENOMEM. */
int rf_frame_read(struct rf_frame_reader *reader, const char *const secrets[2],
                  struct rf_slice *input);

/* Returns a positive number of further bytes that certainly belong to the frame that is arriving.
 */
size_t rf_frame_missing_size(const struct rf_frame_reader *reader);
