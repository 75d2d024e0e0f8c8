/* SPDX-License-Identifier: MIT
 *
 * stream.h - one message on a TCP connection: push/pull, user message, ping, ack or error.
 *
 * Peers do not half-close, so the end of a message is determined from its content. The parser is
 * incremental. Its memory grows only with the bytes received, and with their decompressed size,
 * which is measured first. A length field alone reserves nothing.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "gossip/codec/message.h"
#include "gossip/envelope/packet.h"

constexpr int RF_STREAM_FRAME_HEADER_SIZE = 5;        /* type and length of an encrypted frame */
constexpr int RF_STREAM_FRAME_MAX = 20 * 1024 * 1024; /* memberlist's limit on an encrypted frame */
/* Decompressed size: the limit of the user state, plus 100 000 nodes. */
constexpr int RF_STREAM_PLAIN_MAX = 32 * 1024 * 1024;
/* any compress message may expand to this size */
constexpr int RF_STREAM_RATIO_FREE_SIZE = 1 << 20;
/* expansion limit beyond it; real states shrink 3 to 20 times */
constexpr int RF_STREAM_RATIO_MAX = 64;
/* Limit of one header, node state or field, which is parsed only when complete. Fits names,
 * metadata, and unknown fields of newer peers. */
constexpr int RF_STREAM_FIELD_MAX = 4096;
constexpr int RF_STREAM_NODE_SIZE_MIN = 8; /* a valid node state is no shorter than its Vsn */

/* Determines which message types are accepted. */
enum rf_stream_role {
    RF_STREAM_REQUEST,         /* incoming: push/pull, user or ping, with the label header */
    RF_STREAM_REPLY_PUSH_PULL, /* reply to our push/pull: push/pull or err, without a label */
    RF_STREAM_REPLY_PING,      /* reply to our ping: ack, without a label */
};

/* Why a stream was rejected, which determines the error reply. */
enum rf_stream_refusal {
    RF_STREAM_REFUSAL_NONE,
    RF_STREAM_REFUSAL_SILENT,        /* wrong label, unknown type or out of memory: no reply */
    RF_STREAM_REFUSAL_NOT_ENCRYPTED, /* plaintext, but we have keys */
    RF_STREAM_REFUSAL_NO_KEYS,       /* encrypted, but we have no keys */
    RF_STREAM_REFUSAL_WRONG_KEY,     /* none of our keys decrypts it */
    RF_STREAM_REFUSAL_MALFORMED,
};

/* A complete message. Its slices are valid until rf_stream_parser_fini. */
struct rf_stream_message {
    enum rf_message_type type; /* push/pull, user, ping, ack, err */
    union {
        struct {
            struct rf_push_pull_header header;
            struct rf_slice nodes;      /* for rf_stream_next_node */
            struct rf_slice user_state; /* empty: none */
        } push_pull;
        struct rf_slice user;
        struct rf_ping ping;
        struct rf_ack ack;
        struct rf_err err;
    };
};

struct rf_stream_parser {
    /* Properties of the envelope, for counters, traces and tests. */
    bool has_label;
    bool is_encrypted;
    bool is_compressed;
    uint8_t crypt_version;
    uint8_t nonce[RF_NONCE_SIZE];
    uint32_t frame_size; /* of the encrypted blob */
    size_t plain_size;   /* after decryption */
    size_t compressed_size;
    size_t inflated_size;
    enum rf_stream_refusal refusal;
    /* Memory limit, covering a layer and its decoded content together. The caller may set it before
     * each feed; initially unlimited. */
    size_t memory_max;
    size_t memory_peak; /* high-water mark of its memory */

    /* private */
    const struct rf_envelope *envelope;
    enum rf_stream_role role;
    uint8_t state;
    int code;       /* of the refusal */
    uint8_t *bytes; /* owned: the received bytes, later their decoded content */
    size_t bytes_size;
    size_t bytes_capacity;
    size_t bytes_wanted; /* total size needed, once known; else 0 */
    size_t start;        /* of the message in `bytes` */
    bool is_complete;    /* the entire message has arrived */
    size_t offset;       /* parse position in the message */
    size_t nodes_offset;
    uint32_t nodes_left;
    uint32_t fields_left; /* of the compress message */
    bool fields_are_named;
    uint64_t algo;
    size_t buf_offset; /* in the message */
    size_t buf_size;
    struct rf_user_msg_header user_header;
    struct rf_stream_message message;
};

/* Borrows `envelope` until fini. Allocates nothing. */
void rf_stream_parser_init(struct rf_stream_parser *parser, const struct rf_envelope *envelope,
                           enum rf_stream_role role);
void rf_stream_parser_fini(struct rf_stream_parser *parser); /* idempotent */

/* Returns the number of bytes allocated. */
static inline size_t rf_stream_parser_memory_size(const struct rf_stream_parser *parser)
{
    return parser->bytes_capacity;
}

/*
 * Copies and parses the next bytes; bytes after the end of the message are ignored. Returns 1 when
 * the message is complete (rf_stream_parser_message), or 0 if more is needed. Takes linear time:
 * parsing resumes at the last complete field.
 * Errors: RF_EMALFORMED, RF_EAUTH, RF_EVERSION, RF_ELIMIT, RF_EUNSUPPORTED or -ENOMEM, with the
 *         reply in parser->refusal. Errors are final.
 */
[[nodiscard]] int rf_stream_parser_feed(struct rf_stream_parser *parser, const uint8_t *data,
                                        size_t size);

/* Returns the message, after feed has returned 1. */
const struct rf_stream_message *rf_stream_parser_message(const struct rf_stream_parser *parser);

/* Returns the text of the err reply, or NULL to close silently. Only for RF_STREAM_REQUEST. */
const char *rf_stream_refusal_text(enum rf_stream_refusal refusal);

/* Returns the next node of a complete push/pull, or false at the end. Entries with an invalid name,
 * metadata, address or version vector are skipped, and counted in the optional *ret_dropped. */
bool rf_stream_next_node(struct rf_unpacker *nodes, struct rf_push_node_state *ret_node,
                         uint32_t *ret_dropped);

/* ---- sealing ---- */

struct rf_stream_options {
    bool is_reply;        /* a reply has no label header */
    bool compress;        /* even if the result is longer, as memberlist does */
    bool use_version_0;   /* encryption version 0, for tests */
    const uint8_t *nonce; /* for tests; NULL: random */
};

/* Upper bound on the output of rf_stream_seal for a message of `size` bytes. */
size_t rf_stream_sealed_size_max(const struct rf_envelope *envelope,
                                 const struct rf_stream_options *options, size_t size);

/*
 * Wraps a message, including its type byte, in its envelope and returns the size. `ret_data` must
 * not overlap `message`.
 * Errors: -ENOBUFS it exceeds `ret_size_max`; RF_ELIMIT the encrypted frame exceeds
 *         RF_STREAM_FRAME_MAX; -EIO encryption failed.
 */
[[nodiscard]] int rf_stream_seal(const struct rf_envelope *envelope,
                                 const struct rf_stream_options *options,
                                 struct rf_lzw_workspace *workspace, struct rf_slice message,
                                 uint8_t *ret_data, size_t ret_size_max);
