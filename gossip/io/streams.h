/* SPDX-License-Identifier: MIT
 *
 * streams.h - a gossip node's TCP streams: one request and one reply per connection.
 *
 * All I/O is non-blocking. Each stream occupies a slot. A readiness event or timeout yields at most
 * one result, which the caller passes to the state machine:
 *
 * - incoming: read one message -> MESSAGE -> rf_streams_reply or rf_streams_close
 * - outgoing: connect, write the request, read the reply -> DONE -> rf_streams_close
 *
 * The number of streams in each direction, their duration and their total buffer size are limited.
 *
 * Threads: the gossip thread only.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/encoding/address.h"
#include "gossip/base/counters.h"
#include "gossip/base/limits.h"
#include "gossip/base/output.h"
#include "gossip/envelope/packet.h"
#include "gossip/envelope/replay.h"
#include "gossip/envelope/stream.h"
#include "gossip/swim/swim.h"

constexpr int RF_STREAM_SLOTS = RF_GOSSIP_STREAMS_MAX + RF_SWIM_EXCHANGES_MAX;
constexpr int RF_STREAM_READ_SIZE = 64 << 10; /* per read */
constexpr int RF_STREAM_READS_MAX = 4; /* consecutive reads before yielding to other streams */

struct rf_streams; /* private to streams.c */

struct rf_streams_config {
    int epoll_fd;                       /* streams are added with their slot as the key */
    const struct rf_envelope *envelope; /* borrowed, as are the next two */
    struct rf_lzw_workspace *workspace;
    struct rf_gossip_counters *counters;
    struct rf_replay *replay; /* nonces seen on streams */
    uint64_t timeout_ns;      /* for incoming streams */
    /* Optional. Takes over an incoming connection that starts with `peer_byte`, with nothing read.
     */
    void (*on_peer_stream)(void *context, int fd);
    void *on_peer_stream_context;
    uint8_t peer_byte;
};

enum rf_stream_result_type {
    RF_STREAM_RESULT_NONE,
    RF_STREAM_RESULT_MESSAGE, /* an incoming stream has its message: reply or close */
    /* an exchange ended: report `code`, `text` and `message`, then close */
    RF_STREAM_RESULT_DONE,
    /* An incoming message was rejected. Only log it: the stream replies and closes by itself. */
    RF_STREAM_RESULT_REJECT,
};

struct rf_stream_result {
    enum rf_stream_result_type type;
    int slot;
    struct rf_address peer;
    uint64_t exchange_id;
    int code;
    const char *text;                        /* static, or NULL */
    const struct rf_stream_message *message; /* valid until the stream is closed; may be NULL */
};

/* Errors: -ENOMEM. */
[[nodiscard]] int rf_streams_new(const struct rf_streams_config *config,
                                 struct rf_streams **ret_streams, struct rf_error *err);
void rf_streams_free(struct rf_streams *streams); /* closes all streams; accepts NULL */

/* Takes ownership of an accepted connection (non-blocking, close-on-exec). Closes it if over a
 * limit. */
void rf_streams_accept(struct rf_streams *streams, uint64_t now_ns, int fd,
                       const struct rf_address *peer);

/* Starts an RF_OUTPUT_EXCHANGE. An immediate failure returns DONE with slot -1. */
struct rf_stream_result rf_streams_connect(struct rf_streams *streams,
                                           const struct rf_output *output);

/* Handles epoll `events` for `key`, which holds the slot and its generation. Ignores a stale
 * key. Progress does not extend the deadline. */
struct rf_stream_result rf_streams_ready(struct rf_streams *streams, uint64_t key, uint32_t events);

/* Ends one expired stream. Repeat until the result type is NONE. */
struct rf_stream_result rf_streams_expire(struct rf_streams *streams, uint64_t now_ns);
uint64_t rf_streams_deadline_ns(const struct rf_streams *streams); /* UINT64_MAX: none */

/* Writes a reply, and closes the stream once the peer has received it. */
void rf_streams_reply(struct rf_streams *streams, int slot, const uint8_t *bytes, size_t size);
void rf_streams_close(struct rf_streams *streams, int slot); /* accepts -1 */

/* Closes a child process's copies of the descriptors, and nothing else. Call it only from a fork(2)
 * handler: later the numbers may have been reused. */
void rf_streams_close_in_child(struct rf_streams *streams);
