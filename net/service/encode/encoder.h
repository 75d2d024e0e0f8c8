/* SPDX-License-Identifier: MIT
 *
 * encoder.h - the cache of encoded bodies, and the threads that encode the large ones.
 *
 * A caller gets the body of the version that it sees, or waits for one whose encoding has not begun
 * yet. So it never gets an older version, and needs one encoding however fast the group changes.
 *
 * Workers share one lock, which covers only the cache's table and lists. Lookups never take it.
 */
#pragma once

#include "net/service/context.h"
#include "net/service/encode/body.h"

/* Beyond this, the least recently used bodies leave the cache. The newest always stays. */
constexpr int RF_BODY_CACHE_SIZE_MAX = 64 * 1024 * 1024;
constexpr int RF_BODY_IDLE_MS = 30 * 1000; /* an unused body leaves the cache after this time */
/* A worker encodes a body itself if it has about this many bytes at most, which takes less than
 * 100 us, and if it describes a delta or at most this many members. */
constexpr int RF_BODY_SMALL_SIZE_MAX = 16 * 1024;
constexpr int RF_BODY_SMALL_MEMBERS_MAX = 256;

/*
 * Starts the threads. All bodies together, cached or still being sent, take at most `size_max`
 * bytes, not counting those of a few KiB. Essential formats may take 8 MiB more.
 * Errors: -ENOMEM, -EAGAIN.
 */
[[nodiscard]] int rf_encoder_start(struct rf_publisher *publisher, uint64_t instance,
                                   uint64_t size_max, struct rf_encoder **ret_encoder,
                                   struct rf_error *err);

/* Waits for the current encoding. All clients must have been removed. NULL is allowed. */
void rf_encoder_free(struct rf_encoder *encoder);

/* A worker's connection to the encoder. All fields are private. */
struct rf_encoder_client {
    struct rf_encoder *encoder;
    int wake_fd;
    struct rf_list_link link;
    struct rf_list waits;
    atomic_bool is_waiting, has_news;
};

/* The encoder signals the eventfd `wake_fd` when a body that the client may wait for is done. */
void rf_encoder_add_client(struct rf_encoder *encoder, struct rf_encoder_client *client,
                           int wake_fd);
void rf_encoder_remove_client(struct rf_encoder_client *client);

/* One call's reference to a body that it has not begun to send. Zeroed: none. */
struct rf_body_wait {
    struct rf_body *body;
    struct rf_encoder_client *client; /* NULL: the body is done, in one of the last three phases */
    struct rf_client_state *client_state;
    struct rf_list_link link;
};

/*
 * Sets `wait`, which must be empty, to the body for `view`. If `context->encoder` is NULL, any body
 * is encoded in place and not cached. Returns the work done, in bytes of a turn. Out of memory:
 * `wait` stays empty.
 */
size_t rf_encoder_get(const struct rf_service_context *context, const struct rf_body_format *format,
                      const struct rf_body_view *view, struct rf_client_state *client_state,
                      struct rf_body_wait *wait);

/* Ends the waits whose bodies are done, and calls `wake` for each. Call it outside an epoch
 * section, so that the next catalog is not older than those bodies. */
void rf_encoder_collect(struct rf_encoder_client *client,
                        void (*wake)(void *context, struct rf_client_state *client_state),
                        void *context);

/* Empties `wait`, and releases its body if it has one. */
void rf_body_wait_end(struct rf_body_wait *wait);

/* Drops a reference. The encoder's thread frees a large body. NULL is allowed. */
void rf_body_release(struct rf_body *body);
