/* SPDX-License-Identifier: MIT
 *
 * serf_message.h - encodes and decodes Serf's messages: the bodies of memberlist's user messages,
 * and the user state of a push/pull.
 *
 * As in message.h: slices borrow from the input, encoders are canonical, and all is allocation-free
 * and thread-safe. Lists (filters, keys, tags, events) stay encoded and are read with cursors.
 * Decoding validates them, so a cursor sees every entry.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "core/encoding/address.h"
#include "gossip/codec/message.h"
#include "gossip/codec/msgpack.h"

constexpr int RF_USER_EVENT_SIZE_HARD_MAX = 9216; /* the highest value of UserEventSizeLimit */
constexpr int RF_QUERY_SIZE_MAX = 1024;           /* Serf's QuerySizeLimit, for our own queries */
/* Serf's QueryResponseSizeLimit, including the relay header */
constexpr int RF_QUERY_RESPONSE_SIZE_MAX = 1024;

enum rf_serf_type {
    RF_SERF_LEAVE = 0,
    RF_SERF_JOIN = 1,
    RF_SERF_PUSH_PULL = 2, /* only as the user state of a push/pull */
    RF_SERF_USER_EVENT = 3,
    RF_SERF_QUERY = 4,
    RF_SERF_QUERY_RESPONSE = 5,
    RF_SERF_CONFLICT_RESPONSE = 6, /* only as the payload of a query response */
    RF_SERF_KEY_REQUEST = 7,       /* only as the payload of a query */
    RF_SERF_KEY_RESPONSE = 8,      /* only as the payload of a query response */
    RF_SERF_RELAY = 9,
};

struct rf_serf_leave {
    uint64_t ltime;
    struct rf_slice node;
    bool prune;
};

struct rf_serf_join {
    uint64_t ltime;
    struct rf_slice node;
};

struct rf_serf_push_pull {
    uint64_t ltime;
    uint64_t event_ltime;
    uint64_t query_ltime;
    struct rf_slice status_ltimes; /* map of name to LTime: rf_cursor_map, rf_cursor_next_uint */
    struct rf_slice left_members;  /* array of names: rf_cursor_array, rf_cursor_next_raw */
    struct rf_slice events;        /* array: rf_cursor_array, rf_serf_next_event_slot */
    /* regfast extension, which Serf ignores: the sender's name, if it has RF_PEER_TAG */
    struct rf_slice registry;
};

struct rf_serf_user_event {
    uint64_t ltime;
    struct rf_slice name;
    struct rf_slice payload; /* absent and empty are equal */
    bool cc;                 /* may be coalesced with events of the same name */
};

constexpr int RF_SERF_QUERY_ACK = 1u << 0;          /* query flag: the receiver must acknowledge */
constexpr int RF_SERF_QUERY_NO_BROADCAST = 1u << 1; /* query flag: do not rebroadcast */
constexpr int RF_SERF_RESPONSE_ACK = 1u << 0;       /* response flag: this is the acknowledgement */

struct rf_serf_query {
    uint64_t ltime;
    uint32_t id;
    struct rf_address address; /* where responses go */
    struct rf_slice source_node;
    struct rf_slice filters; /* encoded array of raws; absent or empty: all nodes */
    uint32_t flags;
    uint8_t relay_factor;
    uint64_t timeout_ns;
    struct rf_slice name;
    struct rf_slice payload;
};

struct rf_serf_query_response {
    uint64_t ltime;
    uint32_t id;
    struct rf_slice from;
    uint32_t flags;
    struct rf_slice payload;
};

/* The member that a conflict response names. */
struct rf_serf_member {
    bool is_nil; /* the responder does not know the member; other fields are zero */
    struct rf_slice name;
    struct rf_address address;
    struct rf_slice tags; /* encoded map: rf_cursor_map, rf_cursor_next_pair */
    uint64_t status;      /* Serf's: 0 none, 1 alive, 2 leaving, 3 left, 4 failed */
    uint8_t protocol_min;
    uint8_t protocol_max;
    uint8_t protocol_cur;
    uint8_t delegate_min;
    uint8_t delegate_max;
    uint8_t delegate_cur;
};

struct rf_serf_key_request {
    struct rf_slice key;
};

struct rf_serf_key_response {
    bool result;
    struct rf_slice message;
    struct rf_slice keys; /* encoded array of base64 texts, or absent */
    struct rf_slice primary_key;
};

struct rf_serf_relay {
    struct rf_address dest; /* where to forward `message` */
    struct rf_slice zone;   /* of an IPv6 destination; always empty */
    struct rf_slice dest_name;
    struct rf_slice message; /* a complete Serf message, forwarded verbatim */
};

struct rf_serf_message {
    enum rf_serf_type type;
    union {
        struct rf_serf_leave leave;
        struct rf_serf_join join;
        struct rf_serf_push_pull push_pull;
        struct rf_serf_user_event user_event;
        struct rf_serf_query query;
        struct rf_serf_query_response query_response;
        struct rf_serf_member member; /* RF_SERF_CONFLICT_RESPONSE */
        struct rf_serf_key_request key_request;
        struct rf_serf_key_response key_response;
        struct rf_serf_relay relay;
    };
};

/*
 * Decodes one message of any type: type byte and body. The caller checks that the type is valid in
 * its context. Drop the message on any error.
 * Errors: RF_EMALFORMED truncated or invalid; RF_ELIMIT a name or number is over a limit;
 *         RF_EUNSUPPORTED unknown type.
 */
[[nodiscard]] int rf_serf_message_decode(struct rf_slice bytes,
                                         struct rf_serf_message *ret_message);

/*
 * Appends the message with Serf's type byte, but without memberlist's user type (08), and returns
 * its size. Encoded lists and maps are copied verbatim.
 * Errors: -ENOBUFS it does not fit; the packer is unchanged.
 */
[[nodiscard]] int rf_serf_message_encode(const struct rf_serf_message *message,
                                         struct rf_packer *packer);

/* ---- filters of a query ---- */

enum rf_serf_filter_type { RF_SERF_FILTER_NODE = 0, RF_SERF_FILTER_TAG = 1 };

struct rf_serf_filter {
    enum rf_serf_filter_type type;
    struct rf_slice nodes; /* NODE: encoded array of names */
    struct rf_slice tag;   /* TAG: its value must match `expr`, unanchored, RE2 syntax */
    struct rf_slice expr;
};

/*
 * Decodes one element of a query's filters, which must have a type byte.
 * Errors: RF_EMALFORMED, RF_EUNSUPPORTED. Such a filter does not match, but the query is still
 *         rebroadcast.
 */
[[nodiscard]] int rf_serf_filter_decode(struct rf_slice bytes, struct rf_serf_filter *ret_filter);

/* Appends one filter. Returns its size or -ENOBUFS. Use rf_pack_raws to build the list. */
[[nodiscard]] int rf_serf_filter_encode(const struct rf_serf_filter *filter,
                                        struct rf_packer *packer);

/* ---- the recent events of a push/pull ---- */

struct rf_serf_event_slot {
    uint64_t ltime;
    struct rf_slice events; /* encoded array: rf_cursor_array, rf_serf_next_event */
};

/* Returns the next non-nil slot. The optional *ret_index receives its position in the array. */
bool rf_serf_next_event_slot(struct rf_cursor *cursor, struct rf_serf_event_slot *ret_slot,
                             uint32_t *ret_index);
bool rf_serf_next_event(struct rf_cursor *cursor, struct rf_slice *ret_name,
                        struct rf_slice *ret_payload);

/* These append one slot to the array of events: begin, `events_count` events, end. */
void rf_serf_pack_slot_begin(struct rf_packer *packer, uint32_t events_count);
void rf_serf_pack_event(struct rf_packer *packer, struct rf_slice name, struct rf_slice payload);
void rf_serf_pack_slot_end(struct rf_packer *packer, uint64_t ltime);
