/* SPDX-License-Identifier: MIT
 *
 * message.h - the messages between exclusive members: docs/reference/handover-messages.md.
 */
#pragma once

#include "client/c/member/exclusive/codec/envelope.h"
#include "client/c/member/exclusive/codec/frames.h"

constexpr int RF_MESSAGE_PIECE_SIZE = 64 * 1024;

/* A reply is the word with which a receiver ends a message. It is not authenticated. */
enum rf_reply {
    RF_REPLY_NONE,    /* The transport has failed. The message may have arrived all the same. */
    RF_REPLY_OK,      /* The message has been processed. That does not say which keys were taken. */
    RF_REPLY_RETRY,   /* The message has broken off, or cannot be used now. */
    RF_REPLY_GONE,    /* The receiver will never take this message. */
    RF_REPLY_DENIED,  /* The message does not prove the secret. */
    RF_REPLY_INVALID, /* The message is malformed, or is for another group. */
};

const char *rf_reply_word(enum rf_reply reply);
int rf_reply_http_status(enum rf_reply reply);

/* Returns RF_REPLY_NONE for any other text. */
enum rf_reply rf_reply_parse(const char *text);

/* Returns the size of the largest value that a message may have. */
size_t rf_message_value_limit(const struct rf_handover_envelope *envelope);

/* Sends a piece of a message, and returns 0 or a negative code. */
typedef int rf_piece_fn(void *context, const void *data, size_t size);

/* Encodes one message. After an error it writes nothing more, so the message has no end mark. Its
 * functions return the first error: the code of `write`, or -ENOMEM. The fields are private. */
struct rf_message_writer {
    rf_piece_fn *write;
    void *context;
    int code;
    uint32_t entries_count;
    uint8_t key[RF_MAC_SIZE];
    /* These offsets in the buffer locate the next piece, the open frame's data, and their end. */
    size_t piece_at, data_at, end_at;
    uint8_t buffer[RF_MESSAGE_PIECE_SIZE];
};

/* Initializes the writer, and writes the envelope. */
int rf_message_begin(struct rf_message_writer *writer, const struct rf_handover_envelope *envelope,
                     const char *secret, rf_piece_fn *write, void *context);

/* The entry is within REGFAST_KEY_SIZE_MAX and rf_message_value_limit. */
int rf_message_add(struct rf_message_writer *writer, struct rf_slice key, struct rf_slice value);

/* Tells the receiver to leave out the key at a position. */
int rf_message_mark_oversized(struct rf_message_writer *writer, uint64_t position);
int rf_message_flush(struct rf_message_writer *writer);

/* Writes the end mark, and flushes. */
int rf_message_end(struct rf_message_writer *writer);

/* A parser for one message, which may arrive in any pieces. Set `secrets`, and zero the rest. */
struct rf_parser {
    const char *secrets[2]; /* A proof must match one of them. The second may be NULL. */
    /* Once the caller sets this, between two events, entries take no memory and have no event. */
    bool skips_entries;

    /* These fields are valid from the event that reports them: the envelope until rf_parser_fini,
     * and the others until the next call. */
    struct rf_handover_envelope envelope;
    struct rf_slice key;
    struct rf_slice value;
    uint64_t position;

    /* The remaining fields are private. */
    enum {
        RF_AT_START,
        RF_AT_HEADER,
        RF_AT_BODY_SIZE,
        RF_AT_BODY,
        RF_AT_HEAD,
        RF_AT_ENTRY,
        RF_AT_SKIPPED_ENTRY,
        RF_AT_MARK,
        RF_AT_END,
    } at;
    size_t wanted_size; /* The next part has this size. */
    struct rf_frame_reader frames;
    struct rf_collector part;
    uint32_t entries_count;
    struct rf_heap heap;
};

enum rf_parser_event {
    RF_PARSED_NOTHING,  /* The input is used up. */
    RF_PARSED_ENVELOPE, /* The envelope has a valid proof. */
    RF_PARSED_ENTRY,
    RF_PARSED_OVERSIZED, /* The key at `position` has an oversized entry. */
    RF_PARSED_END,
};

/*
 * Consumes `input` up to the next event, and returns that. Memory grows only with the bytes that
 * have arrived, up to the size of one envelope, one frame and one entry.
 * Errors, which are final: RF_EDENIED a wrong proof; RF_EMALFORMED; -ENOMEM.
 */
int rf_parser_next(struct rf_parser *parser, struct rf_slice *input);

/* Returns a number of further bytes that do not go beyond the first proof. It is 0 once that has
 * been found valid, and the envelope's header is known. Do not call it after an error. */
size_t rf_parser_unauthenticated_size(const struct rf_parser *parser);

void rf_parser_fini(struct rf_parser *parser);
