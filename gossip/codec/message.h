/* SPDX-License-Identifier: MIT
 *
 * message.h - encodes and decodes memberlist's messages. Names follow memberlist's net.go.
 *
 * Decoded slices borrow from the input. Encoders write one canonical form (sorted keys, shortest
 * integers, raw strings), so equal values give equal bytes. Allocation-free and thread-safe.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "core/encoding/address.h"
#include "gossip/codec/msgpack.h"

/* accepted from peers; those that validate names allow 128 */
constexpr int RF_GOSSIP_NAME_SIZE_MAX = 255;
constexpr int RF_META_SIZE_MAX = 512; /* memberlist's MetaMaxSize */
constexpr int RF_VSN_SIZE = 6;
constexpr int RF_COMPOUND_PARTS_MAX = 127; /* when encoding: the limit of memberlist before 0.2.4 */
constexpr int RF_PUSH_PULL_NODES_MAX = 1048576; /* the limit of memberlist 0.6.0 */
/* likewise; also for user messages on streams */
constexpr int RF_USER_STATE_SIZE_MAX = 20 * 1024 * 1024;

enum rf_message_type {
    RF_MESSAGE_PING = 0,
    RF_MESSAGE_INDIRECT_PING = 1,
    RF_MESSAGE_ACK = 2,
    RF_MESSAGE_SUSPECT = 3,
    RF_MESSAGE_ALIVE = 4,
    RF_MESSAGE_DEAD = 5,
    RF_MESSAGE_PUSH_PULL = 6, /* streams only */
    RF_MESSAGE_COMPOUND = 7,
    RF_MESSAGE_USER = 8,
    RF_MESSAGE_COMPRESS = 9,
    RF_MESSAGE_ENCRYPT = 10, /* framing of streams only */
    RF_MESSAGE_NACK = 11,
    RF_MESSAGE_HAS_CRC = 12, /* envelope of packets only */
    RF_MESSAGE_ERR = 13,     /* reply on streams only */
    RF_MESSAGE_HAS_LABEL = 244,
};

/* ---- version vector ---- */

/* Indexes in a Vsn: minimum, maximum and current version of memberlist (P) and of Serf (D). */
enum { RF_VSN_PMIN, RF_VSN_PMAX, RF_VSN_PCUR, RF_VSN_DMIN, RF_VSN_DMAX, RF_VSN_DCUR };

/* memberlist 1..5, current 2; Serf 2..5, current 4. Compatible with every Serf release. */
extern const uint8_t rf_vsn_ours[RF_VSN_SIZE];

/* Returns true if PMin and PMax are above 0, and each current version lies within its range. Only
 * nodes with a valid vector may enter the node table. */
bool rf_vsn_is_valid(const uint8_t vsn[RF_VSN_SIZE]);

/* ---- messages ---- */

struct rf_ping {
    uint32_t seq_no;
    struct rf_slice node;     /* the target; empty: any receiver */
    struct rf_address source; /* where to send the ack; without IP or port: the packet's source */
    struct rf_slice source_node;
    uint64_t age_ms; /* regfast extension: the uptime of a sender with the same name, or 0 */
    /* regfast extension: the tags of a sender that waits for the receiver's name, or empty */
    struct rf_slice successor_meta;
};

struct rf_indirect_ping {
    uint32_t seq_no;
    struct rf_address target; /* port 0: the receiver's own port */
    struct rf_slice node;
    bool nack; /* send a nack if the target does not respond */
    struct rf_address source;
    struct rf_slice source_node;
};

struct rf_ack {
    uint32_t seq_no;
    struct rf_slice payload; /* absent, or Serf's network coordinate, which is ignored */
};

struct rf_nack {
    uint32_t seq_no;
};

struct rf_suspect {
    uint32_t incarnation;
    struct rf_slice node;
    struct rf_slice from;
};

struct rf_alive {
    uint32_t incarnation;
    struct rf_slice node;      /* not empty; arbitrary bytes, like all names here */
    struct rf_address address; /* IP of 4 or 16 bytes, as received */
    struct rf_slice meta;      /* at most RF_META_SIZE_MAX bytes, as received */
    uint8_t vsn[RF_VSN_SIZE];  /* satisfies rf_vsn_is_valid */
};

struct rf_dead {
    uint32_t incarnation;
    struct rf_slice node;
    struct rf_slice from; /* equal to `node` for a graceful leave */
};

struct rf_compress {
    uint8_t algo; /* 0: LZW */
    struct rf_slice buf;
};

struct rf_err {
    struct rf_slice error;
};

/* A message of one of the types ping, indirectPing, ack, suspect, alive, dead, user, compress,
 * nack, err. */
struct rf_message {
    enum rf_message_type type;
    union {
        struct rf_ping ping;
        struct rf_indirect_ping indirect_ping;
        struct rf_ack ack;
        struct rf_nack nack;
        struct rf_suspect suspect;
        struct rf_alive alive;
        struct rf_dead dead;
        struct rf_slice user; /* in a packet: all bytes after the type */
        struct rf_compress compress;
        struct rf_err err;
    };
};

/*
 * Decodes one message: type byte and body. Trailing bytes are ignored, as memberlist does. On
 * error, drop the message; *ret_message is undefined.
 * Errors: RF_EMALFORMED truncated or invalid; RF_ELIMIT unacceptable name, metadata, address or
 *         version vector; RF_EUNSUPPORTED a type not listed above.
 */
[[nodiscard]] int rf_message_decode(struct rf_slice bytes, struct rf_message *ret_message);

/*
 * Appends the message with its type byte, and returns its size.
 * Errors: -ENOBUFS it does not fit; the packer is unchanged.
 */
[[nodiscard]] int rf_message_encode(const struct rf_message *message, struct rf_packer *packer);

/* ---- compound ---- */

struct rf_compound {
    struct rf_slice sizes; /* of the remaining parts, two bytes each */
    struct rf_slice parts; /* the remaining parts */
    uint8_t count;         /* from the header */
};

/*
 * Opens a compound message, including its type byte.
 * Errors: RF_EMALFORMED the length table is missing or truncated.
 */
[[nodiscard]] int rf_compound_open(struct rf_slice bytes, struct rf_compound *ret_compound);

/* Returns the next part, or false at the end or at a truncated part. rf_compound_left then gives
 * the number of parts lost. */
bool rf_compound_next(struct rf_compound *compound, struct rf_slice *ret_part);
static inline size_t rf_compound_left(const struct rf_compound *compound)
{
    return compound->sizes.size / 2;
}

/* ---- parts of stream messages; see envelope/stream.h ---- */

enum rf_node_state_type {
    RF_NODE_ALIVE = 0,
    RF_NODE_SUSPECT = 1,
    RF_NODE_DEAD = 2,
    RF_NODE_LEFT = 3,
};

struct rf_push_pull_header {
    uint64_t nodes_count;
    uint64_t user_state_size; /* bytes after the nodes; 0: no user state */
    bool join;
};

struct rf_push_node_state {
    struct rf_slice name;
    struct rf_address address; /* port 0: the receiver's own port */
    struct rf_slice meta;
    uint32_t incarnation;
    uint32_t state; /* enum rf_node_state_type; ignore entries with other values */
    uint8_t vsn[RF_VSN_SIZE];
};

struct rf_user_msg_header {
    uint64_t size;
};

/* Appends the type byte and header. The node states and the user state must follow. */
[[nodiscard]] int rf_push_pull_header_encode(const struct rf_push_pull_header *header,
                                             struct rf_packer *packer);
[[nodiscard]] int rf_push_node_state_encode(const struct rf_push_node_state *state,
                                            struct rf_packer *packer);
/* Appends a complete user message for a stream: type byte, header, body. */
[[nodiscard]] int rf_user_msg_encode(struct rf_slice body, struct rf_packer *packer);

/*
 * Decode a header that follows its type byte, or a node state.
 * Errors: as rf_unpack_struct. After RF_ELIMIT, reject the stream for a header, but only skip a
 *         node state.
 */
[[nodiscard]] int rf_push_pull_header_decode(struct rf_unpacker *unpacker,
                                             struct rf_push_pull_header *ret_header);
[[nodiscard]] int rf_push_node_state_decode(struct rf_unpacker *unpacker,
                                            struct rf_push_node_state *ret_state);
[[nodiscard]] int rf_user_msg_header_decode(struct rf_unpacker *unpacker,
                                            struct rf_user_msg_header *ret_header);
