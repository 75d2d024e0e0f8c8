/* SPDX-License-Identifier: MIT */
#include "gossip/io/streams.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/os/connect.h"

/* A stream reads and writes concurrently, because a peer may reject a request while it is still
 * being sent. After a reply we shut down our side and wait for the peer to close (LINGER): closing
 * with unread data would reset the connection and discard the reply. */
enum stream_state {
    STATE_FREE,
    STATE_CONNECT, /* connected when writable */
    STATE_ACTIVE,  /* writing `output` and feeding `parser` */
    STATE_HANDED,  /* the caller is processing the message */
    STATE_REPLY,   /* writing `output`; not reading */
    STATE_LINGER,  /* discarding input until EOF */
};

struct stream {
    enum stream_state state;
    int fd;
    uint32_t generation; /* of the slot; identifies stale epoll events */
    uint32_t interest;   /* registered epoll events */
    bool is_accepted;
    struct rf_address peer;
    struct rf_address prefix; /* key of the per-address limits */
    uint64_t exchange_id;
    struct rf_stream_parser parser;
    bool has_message;  /* the parser has a complete message */
    bool has_received; /* at least one byte was received */
    uint8_t *output;   /* owned; already sealed */
    size_t output_size;
    size_t output_sent;
    size_t accounted_size; /* its share of streams->buffered_size */
};

struct rf_streams {
    struct rf_streams_config config;
    size_t accepted_count;
    size_t own_count;
    size_t buffered_size;
    size_t peak_size;                       /* high-water mark, including temporary buffers */
    uint64_t deadlines_ns[RF_STREAM_SLOTS]; /* a separate array, for a fast scan */
    struct stream slots[RF_STREAM_SLOTS];
    uint8_t read_buffer[RF_STREAM_READ_SIZE];
};

int rf_streams_new(const struct rf_streams_config *config, struct rf_streams **ret_streams,
                   struct rf_error *err)
{
    struct rf_streams *streams = calloc(1, sizeof(*streams));
    if (streams == nullptr) {
        return rf_error_set(err, -ENOMEM, "gossip: out of memory for %d streams", RF_STREAM_SLOTS);
    }
    streams->config = *config;
    for (int slot = 0; slot < RF_STREAM_SLOTS; slot++) {
        streams->deadlines_ns[slot] = UINT64_MAX;
    }
    *ret_streams = streams;
    return 0;
}

void rf_streams_free(struct rf_streams *streams)
{
    if (streams == nullptr) {
        return;
    }
    for (int slot = 0; slot < RF_STREAM_SLOTS; slot++) {
        if (streams->slots[slot].state != STATE_FREE) {
            rf_streams_close(streams, slot);
        }
    }
    free(streams);
}

/* ---- bookkeeping ---- */

/* Returns a prefix's number of incoming streams, and the bytes held by all its streams. */
static void prefix_measure(const struct rf_streams *streams, const struct rf_address *prefix,
                           size_t *ret_accepted_count, size_t *ret_size)
{
    *ret_accepted_count = 0;
    *ret_size = 0;
    for (int slot = 0; slot < RF_STREAM_SLOTS; slot++) {
        const struct stream *stream = &streams->slots[slot];
        if (stream->state != STATE_FREE && rf_address_equal(&stream->prefix, prefix)) {
            *ret_accepted_count += stream->is_accepted;
            *ret_size += stream->accounted_size;
        }
    }
}

/* Returns how many more bytes a stream may hold, under its prefix's limit and the global one. */
static size_t available_size(const struct rf_streams *streams, const struct stream *stream,
                             bool *ret_is_prefix)
{
    size_t accepted_count;
    size_t prefix_size;
    prefix_measure(streams, &stream->prefix, &accepted_count, &prefix_size);
    RF_ASSERT(prefix_size <= RF_GOSSIP_ADDRESS_STREAM_BYTES_MAX);
    RF_ASSERT(prefix_size <= streams->buffered_size);
    size_t prefix_available = RF_GOSSIP_ADDRESS_STREAM_BYTES_MAX - prefix_size;
    size_t available = RF_GOSSIP_STREAM_BYTES_MAX - streams->buffered_size;
    *ret_is_prefix = prefix_available < available;
    return MIN(prefix_available, available);
}

static void count_refused(struct rf_streams *streams, bool is_prefix)
{
    rf_counter_add(&streams->config.counters->streams_refused, !is_prefix);
    rf_counter_add(&streams->config.counters->streams_refused_address, is_prefix);
}

/* `size`: this stream's momentary usage. */
static void note_peak(struct rf_streams *streams, const struct stream *stream, size_t size)
{
    size_t held_size = streams->buffered_size - stream->accounted_size + size;
    RF_ASSERT(held_size <= RF_GOSSIP_STREAM_BYTES_MAX);
    if (held_size > streams->peak_size) {
        streams->peak_size = held_size;
        rf_counter_set(&streams->config.counters->stream_bytes_peak, held_size);
    }
}

static void account(struct rf_streams *streams, struct stream *stream)
{
    RF_ASSERT(stream->accounted_size <= streams->buffered_size);
    size_t size = rf_stream_parser_memory_size(&stream->parser) + stream->output_size;
    streams->buffered_size += size - stream->accounted_size;
    stream->accounted_size = size;
    rf_counter_set(&streams->config.counters->stream_bytes, streams->buffered_size);
}

static int find_free_slot(const struct rf_streams *streams)
{
    for (int slot = 0; slot < RF_STREAM_SLOTS; slot++) {
        if (streams->slots[slot].state == STATE_FREE) {
            return slot;
        }
    }
    return -1;
}

static void watch(struct rf_streams *streams, int slot, uint32_t events)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state != STATE_FREE);
    if (stream->interest == events) {
        return;
    }
    struct epoll_event event = {
        .events = events,
        .data.u64 = (uint64_t)slot | (uint64_t)stream->generation << 32,
    };
    /* Cannot fail for a registered descriptor. */
    int code = epoll_ctl(streams->config.epoll_fd, EPOLL_CTL_MOD, stream->fd, &event);
    RF_ASSERT(code == 0);
    stream->interest = events;
}

/* Assigns a free slot to the connection and returns it. Otherwise closes it and returns -1. */
static int slot_take(struct rf_streams *streams, int fd, enum stream_state state, uint32_t events)
{
    int slot = find_free_slot(streams);
    if (slot < 0) {
        close(fd);
        return -1;
    }
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->accounted_size == 0 && streams->deadlines_ns[slot] == UINT64_MAX);
    uint32_t generation = stream->generation + 1;
    *stream =
        (struct stream){.state = state, .fd = fd, .generation = generation, .interest = events};
    struct epoll_event event = {
        .events = events,
        .data.u64 = (uint64_t)slot | (uint64_t)generation << 32,
    };
    if (epoll_ctl(streams->config.epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0) {
        stream->state = STATE_FREE;
        close(fd);
        return -1;
    }
    rf_counter_add(&streams->config.counters->streams, 1);
    return slot;
}

/* Frees the slot, and returns its descriptor. */
static int slot_release(struct rf_streams *streams, int slot)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state != STATE_FREE);
    int fd = stream->fd;
    stream->fd = -1; /* before close: a child forked now must not close a reused number */
    /* a child may hold a copy */
    (void)epoll_ctl(streams->config.epoll_fd, EPOLL_CTL_DEL, fd, nullptr);
    rf_stream_parser_fini(&stream->parser);
    free(stream->output);
    streams->buffered_size -= stream->accounted_size;
    streams->accepted_count -= stream->is_accepted;
    streams->own_count -= !stream->is_accepted;
    streams->deadlines_ns[slot] = UINT64_MAX;
    *stream = (struct stream){.state = STATE_FREE, .generation = stream->generation};
    rf_counter_subtract(&streams->config.counters->streams, 1);
    rf_counter_set(&streams->config.counters->stream_bytes, streams->buffered_size);
    return fd;
}

void rf_streams_close(struct rf_streams *streams, int slot)
{
    if (slot >= 0) {
        close(slot_release(streams, slot));
    }
}

void rf_streams_close_in_child(struct rf_streams *streams)
{
    for (int slot = 0; slot < RF_STREAM_SLOTS; slot++) {
        struct stream *stream = &streams->slots[slot];
        if (stream->state != STATE_FREE && stream->fd >= 0) {
            close(stream->fd);
            stream->fd = -1;
        }
    }
}

/* Seals a message into the stream's output. */
static int output_set(struct rf_streams *streams, struct stream *stream, const uint8_t *bytes,
                      size_t size)
{
    RF_ASSERT(stream->output == nullptr); /* a stream sends one message */
    struct rf_stream_options options = {.is_reply = stream->is_accepted, .compress = true};
    size_t size_max = rf_stream_sealed_size_max(streams->config.envelope, &options, size);
    bool is_prefix;
    if (size_max > available_size(streams, stream, &is_prefix)) {
        return RF_ELIMIT;
    }
    note_peak(streams, stream, stream->accounted_size + size_max);
    uint8_t *output = malloc(size_max);
    if (output == nullptr) {
        return -ENOMEM;
    }
    int sealed = rf_stream_seal(streams->config.envelope, &options, streams->config.workspace,
                                rf_slice(bytes, size), output, size_max);
    if (sealed < 0) {
        free(output);
        return sealed;
    }
    uint8_t *shrunk = realloc(output, (size_t)sealed); /* so that the accounting is exact */
    stream->output = shrunk == nullptr ? output : shrunk;
    stream->output_size = (size_t)sealed;
    stream->output_sent = 0;
    account(streams, stream);
    return 0;
}

/* ---- results ---- */

static const struct rf_stream_result no_result = {.type = RF_STREAM_RESULT_NONE, .slot = -1};

static struct rf_stream_result done(const struct rf_streams *streams, int slot, int code,
                                    const char *text)
{
    const struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state == STATE_HANDED && !stream->is_accepted);
    return (struct rf_stream_result){
        .type = RF_STREAM_RESULT_DONE,
        .slot = slot,
        .peer = stream->peer,
        .exchange_id = stream->exchange_id,
        .code = code,
        .text = text,
        .message = code == 0 ? rf_stream_parser_message(&stream->parser) : nullptr,
    };
}

/* Ends a stream after a network or peer error. Only an outgoing stream has a result. */
static struct rf_stream_result fail(struct rf_streams *streams, int slot, int code,
                                    const char *text)
{
    RF_ASSERT(streams->slots[slot].state == STATE_CONNECT ||
              streams->slots[slot].state == STATE_ACTIVE);
    rf_counter_add(&streams->config.counters->streams_failed, 1);
    if (streams->slots[slot].is_accepted) {
        rf_streams_close(streams, slot);
        return no_result;
    }
    streams->slots[slot].state = STATE_HANDED;
    return done(streams, slot, code, text);
}

/* ---- writing ---- */

/* Writes until the socket would block. Returns 0 or a negative code. */
static int flush(struct rf_streams *streams, int slot)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state == STATE_ACTIVE || stream->state == STATE_REPLY);
    while (stream->output_sent < stream->output_size) {
        ssize_t sent = send(stream->fd, stream->output + stream->output_sent,
                            stream->output_size - stream->output_sent, MSG_NOSIGNAL);
        if (sent < 0 && errno == EINTR) {
            continue;
        }
        if (sent < 0) {
            return errno == EAGAIN ? 0 : -errno;
        }
        stream->output_sent += (size_t)sent;
        rf_counter_add(&streams->config.counters->stream_bytes_sent, (uint64_t)sent);
    }
    return 0;
}

/* Continues to write a reply, then shuts down the write side. */
static void reply_advance(struct rf_streams *streams, int slot)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state == STATE_REPLY && stream->is_accepted);
    if (flush(streams, slot) < 0) {
        rf_counter_add(&streams->config.counters->streams_failed, 1);
        rf_streams_close(streams, slot);
        return;
    }
    if (stream->output_sent < stream->output_size) {
        watch(streams, slot, EPOLLOUT);
        return;
    }
    stream->state = STATE_LINGER;
    (void)shutdown(stream->fd, SHUT_WR); /* if the peer is gone, the next read reports it */
    watch(streams, slot, EPOLLIN);
}

void rf_streams_reply(struct rf_streams *streams, int slot, const uint8_t *bytes, size_t size)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state == STATE_HANDED && stream->is_accepted);
    rf_stream_parser_fini(&stream->parser);
    account(streams, stream);
    if (output_set(streams, stream, bytes, size) < 0) {
        count_refused(streams, false);
        rf_streams_close(streams, slot);
        return;
    }
    stream->state = STATE_REPLY;
    reply_advance(streams, slot);
}

/* Describes a rejected message, with the remedy for a key mismatch. */
static const char *refusal_text(enum rf_stream_refusal refusal)
{
    switch (refusal) {
    case RF_STREAM_REFUSAL_NOT_ENCRYPTED:
        return "the peer does not encrypt, and this node has keys: give the peer the cluster's key";
    case RF_STREAM_REFUSAL_NO_KEYS:
        return "the peer encrypts, and this node has no key: give it the cluster's key; a service "
               "of a secured cluster needs only a token";
    case RF_STREAM_REFUSAL_WRONG_KEY:
        return "the peer encrypts with another key: give both the cluster's key";
    case RF_STREAM_REFUSAL_NONE:
    case RF_STREAM_REFUSAL_SILENT:
    case RF_STREAM_REFUSAL_MALFORMED:
        break;
    }
    return "the peer's message is malformed";
}

/* The log text for a rejected incoming stream. The peer itself gets Serf's wording. */
static const char *rejection_text(enum rf_stream_refusal refusal, int code)
{
    if (refusal == RF_STREAM_REFUSAL_SILENT && code == RF_EAUTH) {
        return "the peer has another label, or none";
    }
    if (refusal == RF_STREAM_REFUSAL_SILENT && code == RF_EUNSUPPORTED) {
        return "the peer does not speak gossip: clients of a registry connect to its -addr";
    }
    return refusal_text(refusal);
}

/* Rejects a message, with an error reply unless the refusal is silent. */
static struct rf_stream_result reject(struct rf_streams *streams, int slot, int code)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state == STATE_ACTIVE && stream->is_accepted);
    const char *text = rf_stream_refusal_text(stream->parser.refusal);
    struct rf_stream_result result = {.type = RF_STREAM_RESULT_REJECT,
                                      .slot = -1,
                                      .peer = stream->peer,
                                      .code = code,
                                      .text = rejection_text(stream->parser.refusal, code)};
    rf_counter_add(&streams->config.counters->streams_rejected, 1);
    uint8_t bytes[512];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_message message = {.type = RF_MESSAGE_ERR, .err.error = rf_slice_text(text)};
    stream->state = STATE_HANDED;
    if (text != nullptr && rf_message_encode(&message, &packer) > 0) {
        rf_streams_reply(streams, slot, bytes, packer.size);
    } else {
        rf_streams_close(streams, slot);
    }
    return result;
}

/* ---- reading ---- */

/* A peer closes silently on a label mismatch, so as to reveal nothing. */
static const char *closed_early_text(const struct stream *stream)
{
    return stream->has_received
               ? "the peer closed the connection in the middle of a message"
               : "the peer closed the connection without a reply: check that the labels match";
}

static struct rf_stream_result refuse(struct rf_streams *streams, int slot, int code)
{
    if (streams->slots[slot].is_accepted) {
        return reject(streams, slot, code);
    }
    rf_counter_add(&streams->config.counters->streams_rejected, 1);
    streams->slots[slot].state = STATE_HANDED;
    return done(streams, slot, code, refusal_text(streams->slots[slot].parser.refusal));
}

static struct rf_stream_result feed(struct rf_streams *streams, int slot, size_t size)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state == STATE_ACTIVE);
    RF_ASSERT(stream->output_size <= stream->accounted_size);
    struct rf_stream_parser *parser = &stream->parser;
    bool is_prefix;
    parser->memory_max = stream->accounted_size + available_size(streams, stream, &is_prefix) -
                         stream->output_size; /* the output counts too */
    parser->memory_peak = 0;
    int code = rf_stream_parser_feed(parser, streams->read_buffer, size);
    note_peak(streams, stream, parser->memory_peak + stream->output_size);
    account(streams, stream);
    if (code == RF_ELIMIT && parser->refusal == RF_STREAM_REFUSAL_SILENT) {
        count_refused(streams, is_prefix);
        return fail(streams, slot, code, "the memory limit for streams is reached");
    }
    if (code < 0) {
        return refuse(streams, slot, code);
    }
    if (code == 1 && parser->is_encrypted &&
        !rf_replay_is_new(streams->config.replay, parser->nonce)) {
        rf_counter_add(&streams->config.counters->streams_replayed, 1);
        return fail(streams, slot, RF_EAUTH, "the message is a replay");
    }
    if (code == 0) {
        return no_result;
    }
    rf_counter_add(&streams->config.counters->plaintext_streams, !parser->is_encrypted);
    stream->state = STATE_HANDED;
    watch(streams, slot, 0);
    if (!stream->is_accepted) {
        return done(streams, slot, 0, nullptr);
    }
    return (struct rf_stream_result){
        .type = RF_STREAM_RESULT_MESSAGE,
        .slot = slot,
        .peer = stream->peer,
        .message = rf_stream_parser_message(&stream->parser),
    };
}

/* Peeks at the first byte of an incoming stream, and hands a peer stream over. Returns true if the
 * stream is to be read as gossip now. */
static bool dispatch(struct rf_streams *streams, int slot)
{
    uint8_t first;
    const ssize_t size = recv(streams->slots[slot].fd, &first, 1, MSG_PEEK);
    if (size == 1 && first == streams->config.peer_byte) {
        streams->config.on_peer_stream(streams->config.on_peer_stream_context,
                                       slot_release(streams, slot));
        return false;
    }
    return size >= 0 || (errno != EAGAIN && errno != EINTR);
}

static struct rf_stream_result read_message(struct rf_streams *streams, int slot)
{
    struct stream *stream = &streams->slots[slot];
    if (stream->is_accepted && !stream->has_received && streams->config.on_peer_stream != nullptr &&
        !dispatch(streams, slot)) {
        return no_result;
    }
    for (int i = 0; i < RF_STREAM_READS_MAX; i++) {
        ssize_t size = recv(stream->fd, streams->read_buffer, RF_STREAM_READ_SIZE, 0);
        if (size < 0 && errno == EINTR) {
            continue;
        }
        if (size < 0) {
            if (errno == EAGAIN) {
                return no_result;
            }
            return fail(streams, slot, -errno,
                        errno == ECONNRESET ? closed_early_text(stream)
                                            : "reading the reply failed");
        }
        if (size == 0) {
            return fail(streams, slot, -ECONNRESET, closed_early_text(stream));
        }
        stream->has_received = true;
        rf_counter_add(&streams->config.counters->stream_bytes_received, (uint64_t)size);
        struct rf_stream_result result = feed(streams, slot, (size_t)size);
        if (stream->state != STATE_ACTIVE) {
            return result;
        }
    }
    return no_result;
}

/* Discards input after our reply, until the peer closes. */
static void linger(struct rf_streams *streams, int slot)
{
    for (int i = 0; i < RF_STREAM_READS_MAX; i++) {
        ssize_t size = recv(streams->slots[slot].fd, streams->read_buffer, RF_STREAM_READ_SIZE, 0);
        if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
            return;
        }
        if (size <= 0) {
            rf_streams_close(streams, slot);
            return;
        }
    }
}

/* ---- event handling ---- */

/* Reads first, so that a peer's error reply is seen even if the write fails. */
static struct rf_stream_result active_advance(struct rf_streams *streams, int slot, uint32_t events)
{
    struct stream *stream = &streams->slots[slot];
    if ((events & (EPOLLIN | EPOLLHUP | EPOLLERR)) != 0) {
        struct rf_stream_result result = read_message(streams, slot);
        if (stream->state != STATE_ACTIVE) {
            return result;
        }
    }
    int code = flush(streams, slot);
    if (code < 0) {
        return fail(streams, slot, code, "writing the request failed");
    }
    bool is_written = stream->output_sent == stream->output_size;
    watch(streams, slot, is_written ? EPOLLIN : EPOLLIN | EPOLLOUT);
    return no_result;
}

static struct rf_stream_result connect_advance(struct rf_streams *streams, int slot)
{
    struct stream *stream = &streams->slots[slot];
    RF_ASSERT(stream->state == STATE_CONNECT && !stream->is_accepted);
    const int code = rf_connect_result(stream->fd);
    if (code < 0) { /* the code is descriptive enough */
        return code == -EINPROGRESS ? no_result : fail(streams, slot, code, nullptr);
    }
    stream->state = STATE_ACTIVE;
    return active_advance(streams, slot, 0);
}

struct rf_stream_result rf_streams_ready(struct rf_streams *streams, uint64_t key, uint32_t events)
{
    int slot = (int)(key & UINT32_MAX);
    RF_ASSERT(slot < RF_STREAM_SLOTS);
    struct stream *stream = &streams->slots[slot];
    if (stream->generation != key >> 32) {
        return no_result;
    }
    switch (stream->state) {
    case STATE_CONNECT:
        return connect_advance(streams, slot);
    case STATE_ACTIVE:
        return active_advance(streams, slot, events);
    case STATE_REPLY:
        reply_advance(streams, slot);
        return no_result;
    case STATE_LINGER:
        linger(streams, slot);
        return no_result;
    case STATE_FREE:   /* closed by an earlier event in this batch */
    case STATE_HANDED: /* a hangup, which writing the reply will detect */
        return no_result;
    }
    return no_result;
}

void rf_streams_accept(struct rf_streams *streams, uint64_t now_ns, int fd,
                       const struct rf_address *peer)
{
    struct rf_gossip_counters *counters = streams->config.counters;
    struct rf_address prefix = rf_address_prefix(peer);
    size_t prefix_count;
    size_t prefix_size;
    prefix_measure(streams, &prefix, &prefix_count, &prefix_size);
    bool is_prefix = prefix_count >= RF_GOSSIP_ADDRESS_STREAMS_MAX;
    if (is_prefix || streams->accepted_count >= RF_GOSSIP_STREAMS_MAX) {
        count_refused(streams, is_prefix);
        close(fd);
        return;
    }
    int slot = slot_take(streams, fd, STATE_ACTIVE, EPOLLIN);
    if (slot < 0) {
        rf_counter_add(&counters->streams_refused, !is_prefix);
        return;
    }
    struct stream *stream = &streams->slots[slot];
    stream->is_accepted = true;
    stream->peer = *peer;
    stream->prefix = prefix;
    rf_stream_parser_init(&stream->parser, streams->config.envelope, RF_STREAM_REQUEST);
    streams->accepted_count++;
    RF_ASSERT(streams->accepted_count <= RF_STREAM_SLOTS - streams->own_count);
    streams->deadlines_ns[slot] = now_ns + streams->config.timeout_ns;
    rf_counter_add(&counters->streams_accepted, 1);
}

static struct rf_stream_result connect_failed(const struct rf_output *output, int code,
                                              const char *text)
{
    return (struct rf_stream_result){.type = RF_STREAM_RESULT_DONE,
                                     .slot = -1,
                                     .peer = output->address,
                                     .exchange_id = output->exchange_id,
                                     .code = code,
                                     .text = text};
}

struct rf_stream_result rf_streams_connect(struct rf_streams *streams,
                                           const struct rf_output *output)
{
    if (output->address.ip_size != 4 && output->address.ip_size != 16) {
        return connect_failed(output, -EAFNOSUPPORT, "the address is neither IPv4 nor IPv6");
    }
    /* Exchanges that the state machine has abandoned stay open until they end. */
    if (streams->own_count >= RF_SWIM_EXCHANGES_MAX) {
        return connect_failed(output, RF_ELIMIT, "too many streams");
    }
    const int fd = rf_connect_start(&output->address, nullptr);
    if (fd < 0) {
        return connect_failed(output, fd, nullptr);
    }
    int slot = slot_take(streams, fd, STATE_CONNECT, EPOLLOUT);
    if (slot < 0) {
        return connect_failed(output, RF_ELIMIT, "too many streams");
    }
    struct stream *stream = &streams->slots[slot];
    streams->own_count++;
    stream->peer = output->address;
    stream->prefix = rf_address_prefix(&output->address);
    stream->exchange_id = output->exchange_id;
    rf_stream_parser_init(&stream->parser, streams->config.envelope,
                          output->expect == RF_EXPECT_ACK ? RF_STREAM_REPLY_PING
                                                          : RF_STREAM_REPLY_PUSH_PULL);
    streams->deadlines_ns[slot] = output->deadline_ns;
    rf_counter_add(&streams->config.counters->streams_connected, 1);
    int code = output_set(streams, stream, output->bytes, output->bytes_size);
    if (code < 0) {
        rf_streams_close(streams, slot);
        return connect_failed(output, code, "the request could not be encoded");
    }
    return no_result;
}

/* ---- timeouts ---- */

struct rf_stream_result rf_streams_expire(struct rf_streams *streams, uint64_t now_ns)
{
    for (int slot = 0; slot < RF_STREAM_SLOTS; slot++) {
        if (streams->deadlines_ns[slot] > now_ns) {
            continue;
        }
        struct stream *stream = &streams->slots[slot];
        RF_ASSERT(stream->state != STATE_FREE);
        if (stream->state != STATE_LINGER) {
            rf_counter_add(&streams->config.counters->streams_timed_out, 1);
        }
        if (!stream->is_accepted) {
            streams->deadlines_ns[slot] = UINT64_MAX;
            stream->state = STATE_HANDED;
            return done(streams, slot, -ETIMEDOUT, "no reply in time");
        }
        rf_streams_close(streams, slot);
    }
    return no_result;
}

uint64_t rf_streams_deadline_ns(const struct rf_streams *streams)
{
    uint64_t deadline_ns = UINT64_MAX;
    for (int slot = 0; slot < RF_STREAM_SLOTS; slot++) {
        deadline_ns = rf_earlier(deadline_ns, streams->deadlines_ns[slot]);
    }
    return deadline_ns;
}
