/* SPDX-License-Identifier: MIT
 *
 * wire.h - encoders and decoders for version 1 of the binary protocol, which is specified with test
 * vectors in docs/reference/binary-protocol.md.
 *
 * Decoders validate everything and copy nothing: their results point into the payload. Encoders
 * write complete frames into the caller's buffer, and never past its end. No function allocates,
 * blocks or keeps state, so all are thread-safe.
 *
 * The "version" of a group or of the catalog grows with each change, and is comparable only within
 * one registry process. A "digest" is a checksum of the members in the ring, which is equal on
 * registries that give the same answers. A "placement" names the algorithm that maps keys to
 * members, such as "v2". A long list is sent as several frames, its "pages".
 *
 * A server processes its input with:
 *   rf_wire_preface_check              once per connection
 *   rf_wire_header_load                when 12 bytes have arrived
 *   rf_wire_request_header_check       on failure: send an error reply and close
 *   rf_wire_<op>_request_decode        when the payload has arrived
 *   rf_wire_<op>_reply_encode          for lists: _reply_begin, _reply_add, rf_wire_list_end
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/error.h"
#include "core/base/slice.h"
#include "core/encoding/bytes.h"
#include "core/value/member.h"
#include "core/value/meta.h"
#include "core/value/pins.h"

constexpr int RF_WIRE_VERSION = 1;
constexpr int RF_WIRE_PREFACE_SIZE = 8;
constexpr int RF_WIRE_HEADER_SIZE = 12;
/* including the header; bounds the input buffer */
constexpr int RF_WIRE_REQUEST_SIZE_MAX = 64 * 1024;
/* including the header; the largest reply has 513 KiB */
constexpr int RF_WIRE_REPLY_SIZE_MAX = 1024 * 1024;
/* The largest frame of a MEMBERS or GROUPS reply. It bounds a worker's time per reply. */
constexpr int RF_WIRE_PAGE_SIZE_MAX = 64 * 1024;
constexpr int RF_WIRE_KEYS_MAX = 1024;           /* per MATCH_MANY: bounds one epoch section */
constexpr int RF_WIRE_OWNERS_MAX = 1024;         /* per OWNERS: the same reply size as MATCH_MANY */
constexpr int RF_WIRE_PING_SIZE_MAX = 1024;      /* payload of PING */
constexpr int RF_WIRE_INFO_TEXT_SIZE_MAX = 1024; /* a text value of INFO */
constexpr int RF_WIRE_ERROR_TEXT_SIZE_MAX = 255; /* fits struct rf_error */
/* an entry of MATCH_MANY or OWNERS */
constexpr int RF_WIRE_OWNER_SIZE_MAX = 2 * (1 + RF_NAME_SIZE_MAX);
/* a frame */
constexpr int RF_WIRE_MATCH_REPLY_SIZE_MAX = RF_WIRE_HEADER_SIZE + 9 + 2 * RF_NAME_SIZE_MAX;
/* The largest frame of a MATCH_WITH reply. */
constexpr int RF_WIRE_CHOICE_SIZE_MAX = RF_WIRE_MATCH_REPLY_SIZE_MAX + 2 + RF_NAME_SIZE_MAX;
/* an encoded owner and its size fill a cache line */
constexpr int RF_WIRE_OWNER_SHORT_SIZE_MAX = 62;
/* The bytes that rf_wire_match_reply_short overwrites. */
constexpr int RF_WIRE_MATCH_REPLY_SHORT_CAPACITY =
    RF_WIRE_HEADER_SIZE + 8 + RF_WIRE_OWNER_SHORT_SIZE_MAX;

/* The maximum frame size of a MATCH_MANY or OWNERS reply with `count` entries. */
#define RF_WIRE_OWNERS_REPLY_SIZE_MAX(count) \
    (RF_WIRE_HEADER_SIZE + 10 + (size_t)(count) * RF_WIRE_OWNER_SIZE_MAX)

static_assert(RF_WIRE_HEADER_SIZE + 10 + RF_WIRE_KEYS_MAX * RF_WIRE_OWNER_SIZE_MAX <=
                  RF_WIRE_REPLY_SIZE_MAX,
              "the largest MATCH_MANY reply is a reply");
static_assert((int)RF_WIRE_OWNERS_MAX <= (int)RF_WIRE_KEYS_MAX, "OWNERS replies are no larger");
static_assert((int)RF_WIRE_ERROR_TEXT_SIZE_MAX == (int)RF_ERROR_TEXT_SIZE - 1, "texts fit");

enum rf_wire_op {
    RF_WIRE_NONE = 0, /* replies only: a connection error, after which the server closes */
    RF_WIRE_MATCH = 1,
    RF_WIRE_MATCH_MANY = 2,
    RF_WIRE_OWNERS = 3,
    RF_WIRE_MEMBERS = 4,
    RF_WIRE_GROUPS = 5,
    RF_WIRE_INFO = 6,
    RF_WIRE_PING = 7,
    RF_WIRE_WATCH = 8,
    RF_WIRE_REGISTER = 9, /* lease.h has the payloads of REGISTER and DEREGISTER */
    RF_WIRE_DEREGISTER = 10,
    RF_WIRE_AUTH = 11,   /* the payload is a token, which applies to all later requests */
    RF_WIRE_GOSSIP = 12, /* no payload; the reply is the gossip address, as HOST:PORT */
    RF_WIRE_REGISTRIES = 13,
    RF_WIRE_DEREGISTER_CRASHED = 14,
    RF_WIRE_MATCH_WITH = 15,
    RF_WIRE_OWNERS_ACROSS_ZONES = 16, /* has the payloads of OWNERS */
};

enum rf_wire_status {
    RF_WIRE_OK = 0,
    RF_WIRE_NOT_FOUND = 1,   /* no such group, or its ring is empty */
    RF_WIRE_MALFORMED = 2,   /* protocol violation; the server closes after this reply */
    RF_WIRE_UNSUPPORTED = 3, /* unknown operation; the connection stays open */
    RF_WIRE_TOO_LARGE = 4,   /* a limit was exceeded; closes only if the frame is too large */
    RF_WIRE_UNAVAILABLE = 5, /* not synchronized, or shutting down: retry on another registry */
    RF_WIRE_INTERNAL = 6,    /* server error; the connection stays open */
    RF_WIRE_STALE = 7,       /* like RF_WIRE_OK, but possibly outdated: try another registry too */
    RF_WIRE_ALONE = 8, /* like RF_WIRE_OK, from a registry without a majority: prefer another one */
    RF_WIRE_NOT_FOUND_ALONE = 9,  /* like RF_WIRE_NOT_FOUND, from such a registry */
    RF_WIRE_UNAUTHENTICATED = 10, /* the token is missing, unknown or revoked */
    RF_WIRE_DENIED = 11,          /* the token lacks a grant, or the registry requires TLS */
};

/* Whether the payload is a result rather than an error message. */
static inline bool rf_wire_is_answer(uint8_t status)
{
    return status == RF_WIRE_OK || status == RF_WIRE_STALE || status == RF_WIRE_ALONE;
}

struct rf_wire_header {
    uint32_t payload_size;
    uint8_t op;          /* enum rf_wire_op, or an unknown value */
    uint8_t status;      /* enum rf_wire_status; 0 in requests */
    uint16_t reserved;   /* 0 */
    uint32_t request_id; /* chosen by the client, and repeated in the reply */
};

/* An iterator over a list that a decoder has validated. */
struct rf_wire_cursor {
    const uint8_t *at; /* the next entry */
    uint32_t left;     /* entries that have not been read */
};

constexpr int RF_WIRE_MEMBER_HEAD_SIZE = 2; /* a member record starts with the size of its rest */

/* The name whose size byte is at `at`, in a list that has been validated. */
static inline struct rf_slice rf_wire_name_at(const uint8_t *at)
{
    return rf_slice(at + 1, at[0]);
}

/* ---- group versions ---- */

/* A group that has a fencing token sends it as its version, with this bit set. */
constexpr uint64_t RF_WIRE_VERSION_IS_TOKEN = UINT64_C(1) << 63;

static inline uint64_t rf_wire_version(uint64_t version, uint64_t fencing_token)
{
    return fencing_token != 0 ? fencing_token | RF_WIRE_VERSION_IS_TOKEN : version;
}

/* The version without that bit, as users see it. */
static inline uint64_t rf_wire_version_number(uint64_t wire_version)
{
    return wire_version & ~RF_WIRE_VERSION_IS_TOKEN;
}

/* The fencing token in a version from the wire; 0: it has none. */
static inline uint64_t rf_wire_fencing_token(uint64_t wire_version)
{
    return wire_version >= RF_WIRE_VERSION_IS_TOKEN ? rf_wire_version_number(wire_version) : 0;
}

/* ---- codes ---- */

/* "ok", "not found", ...; "unknown status". */
const char *rf_wire_status_name(uint8_t status);

/* Maps a status to 0 or an RF_E... code. INTERNAL and unknown statuses become -EREMOTEIO. */
int rf_wire_code_of(uint8_t status);

/* ---- preface ---- */

/* The first bytes that a client sends. */
extern const uint8_t rf_wire_preface[RF_WIRE_PREFACE_SIZE];

/*
 * Validates the first bytes of a connection. `size` may be less than the size of the preface.
 * Errors: RF_EMORE valid so far; RF_EMALFORMED another protocol: close silently, or hand the
 * connection to that protocol; RF_EVERSION unsupported version: reply with RF_WIRE_NONE,
 * RF_WIRE_UNSUPPORTED, request id 0 and the message in `err`, then close.
 */
[[nodiscard]] int rf_wire_preface_check(const uint8_t *data, size_t size, struct rf_error *err);

/* ---- header ---- */

static inline struct rf_wire_header rf_wire_header_load(const uint8_t data[RF_WIRE_HEADER_SIZE])
{
    return (struct rf_wire_header){
        .payload_size = rf_load_le32(data),
        .op = data[4],
        .status = data[5],
        .reserved = rf_load_le16(data + 6),
        .request_id = rf_load_le32(data + 8),
    };
}

static inline void rf_wire_header_store(uint8_t data[RF_WIRE_HEADER_SIZE], enum rf_wire_op op,
                                        enum rf_wire_status status, uint32_t request_id,
                                        size_t payload_size)
{
    rf_store_le32(data, (uint32_t)payload_size);
    data[4] = (uint8_t)op;
    data[5] = (uint8_t)status;
    rf_store_le16(data + 6, 0);
    rf_store_le32(data + 8, request_id);
}

/* Changes the status of an encoded frame. */
static inline void rf_wire_set_status(uint8_t *frame, enum rf_wire_status status)
{
    frame[5] = (uint8_t)status;
}

/* Out-of-line error paths of the checks below. */
int rf_wire_reject_request_header(const struct rf_wire_header *header, struct rf_error *err);
int rf_wire_reject_group(const uint8_t *payload, size_t size, struct rf_error *err);

/*
 * Validates a request header before its payload has arrived. On failure, send an error reply with
 * the header's op and request id, then close.
 * Errors: RF_EMALFORMED operation 0, or non-zero status or reserved bits; RF_ELIMIT the frame is
 * too large.
 */
[[nodiscard]] static inline int rf_wire_request_header_check(const struct rf_wire_header *header,
                                                             struct rf_error *err)
{
    if (RF_UNLIKELY(header->op == RF_WIRE_NONE || (header->status | header->reserved) != 0 ||
                    header->payload_size > RF_WIRE_REQUEST_SIZE_MAX - RF_WIRE_HEADER_SIZE)) {
        return rf_wire_reject_request_header(header, err);
    }
    return 0;
}

/*
 * Validates a reply header. On failure the connection is unusable.
 * Errors: RF_EMALFORMED non-zero reserved bits; RF_ELIMIT the frame is too large.
 */
[[nodiscard]] int rf_wire_reply_header_check(const struct rf_wire_header *header,
                                             struct rf_error *err);

/*
 * ---- requests: decoders ----
 *
 * Each returns 0, RF_EMALFORMED (reply, then close) or RF_ELIMIT (a count is too large: reply, and
 * keep the connection). `err` may be NULL; its message is the payload of the error reply.
 */

struct rf_wire_match_request {
    struct rf_slice group; /* 1..RF_NAME_SIZE_MAX bytes of any value */
    struct rf_slice key;   /* may be empty */
};

[[nodiscard]] static inline int rf_wire_match_request_decode(const uint8_t *payload, size_t size,
                                                             struct rf_wire_match_request *ret,
                                                             struct rf_error *err)
{
    if (RF_UNLIKELY(size < 2 || payload[0] == 0 || (size_t)payload[0] + 1 > size)) {
        return rf_wire_reject_group(payload, size, err);
    }
    size_t group_size = payload[0];
    ret->group = rf_slice(payload + 1, group_size);
    ret->key = rf_slice(payload + 1 + group_size, size - 1 - group_size);
    return 0;
}

constexpr int RF_COST_MAX = UINT16_MAX;

/* What a lookup can ask for, in every API. Zeroed: the plain owner. */
struct rf_match_options {
    struct rf_slice zone; /* prefer a member in this zone; empty: any */
    uint32_t cost;        /* with `spread`, the load of this request: 1..RF_COST_MAX; 0 means 1 */
    bool spread;          /* A hot key may be spread over its first few owners. */
};

/* Whether the result is the key's only owner. No other result has a fencing token. */
static inline bool rf_match_options_are_plain(const struct rf_match_options *options)
{
    return !options->spread && options->zone.size == 0;
}

/* Errors: -EINVAL names the invalid option. */
[[nodiscard]] int rf_match_options_check(const struct rf_match_options *options,
                                         struct rf_error *err);

struct rf_wire_match_with_request {
    struct rf_slice group;
    struct rf_slice key;
    struct rf_match_options options;
};

[[nodiscard]] int rf_wire_match_with_request_decode(const uint8_t *payload, size_t size,
                                                    struct rf_wire_match_with_request *ret,
                                                    struct rf_error *err);

struct rf_wire_match_many_request {
    struct rf_slice group;
    uint16_t count; /* the number of keys: 1..RF_WIRE_KEYS_MAX */
    struct rf_wire_cursor keys;
    const uint8_t *keys_end; /* the end of the payload */
};

/* Validates everything but the keys, for callers that read them with rf_wire_keys_take. */
[[nodiscard]] int rf_wire_match_many_head_decode(const uint8_t *payload, size_t size,
                                                 struct rf_wire_match_many_request *ret,
                                                 struct rf_error *err);

/* Also validates all keys, so that iterating cannot fail. */
[[nodiscard]] int rf_wire_match_many_request_decode(const uint8_t *payload, size_t size,
                                                    struct rf_wire_match_many_request *ret,
                                                    struct rf_error *err);

/* Returns the next key of a validated request, or false at the end. */
static inline bool rf_wire_keys_next(struct rf_wire_cursor *keys, struct rf_slice *ret_key)
{
    if (keys->left == 0) {
        return false;
    }
    size_t size = rf_load_le16(keys->at);
    *ret_key = rf_slice(keys->at + 2, size);
    keys->at += 2 + size;
    keys->left--;
    return true;
}

/* Validates and returns the next key, or false if it is truncated. keys->left must not be 0. */
static inline bool rf_wire_keys_take(struct rf_wire_cursor *keys, const uint8_t *end,
                                     struct rf_slice *ret_key)
{
    if (RF_UNLIKELY(end - keys->at < 2 || end - keys->at - 2 < rf_load_le16(keys->at))) {
        return false;
    }
    return rf_wire_keys_next(keys, ret_key);
}

struct rf_wire_owners_request {
    struct rf_slice group;
    struct rf_slice key;
    uint16_t count; /* how many owners: 1..RF_WIRE_OWNERS_MAX */
};

[[nodiscard]] int rf_wire_owners_request_decode(const uint8_t *payload, size_t size,
                                                struct rf_wire_owners_request *ret,
                                                struct rf_error *err);

struct rf_wire_members_request {
    struct rf_slice group;
    struct rf_slice after; /* members whose id is greater; empty: from the start */
};

[[nodiscard]] int rf_wire_members_request_decode(const uint8_t *payload, size_t size,
                                                 struct rf_wire_members_request *ret,
                                                 struct rf_error *err);

/* GROUPS: the page starts after the name *ret_after, or at the beginning if that is empty. */
[[nodiscard]] int rf_wire_groups_request_decode(const uint8_t *payload, size_t size,
                                                struct rf_slice *ret_after, struct rf_error *err);

/* INFO has no payload. */
[[nodiscard]] int rf_wire_info_request_decode(size_t size, struct rf_error *err);

/* PING may have any payload up to its limit. Echo it with rf_wire_frame_encode. */
[[nodiscard]] int rf_wire_ping_request_decode(size_t size, struct rf_error *err);

struct rf_wire_watch_request {
    struct rf_slice group;
    uint64_t instance; /* rf_wire_watch_head.instance of the last update; 0: none */
    uint64_t version;  /* the group version of the last update, from which the watch resumes */
};

[[nodiscard]] int rf_wire_watch_request_decode(const uint8_t *payload, size_t size,
                                               struct rf_wire_watch_request *ret,
                                               struct rf_error *err);

/*
 * ---- requests: encoders ----
 *
 * Each returns the frame size, or 0 if the frame exceeds `out_size` or RF_WIRE_REQUEST_SIZE_MAX.
 * The caller must pass valid counts and name sizes (group: 1..RF_NAME_SIZE_MAX, after:
 * 0..RF_NAME_SIZE_MAX).
 */

size_t rf_wire_match_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                    struct rf_slice group, struct rf_slice key);
size_t rf_wire_match_with_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                         const struct rf_wire_match_with_request *request);
size_t rf_wire_match_many_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                         struct rf_slice group, const struct rf_slice *keys,
                                         size_t keys_count);
size_t rf_wire_owners_request_encode(uint8_t *out, size_t out_size, enum rf_wire_op op,
                                     uint32_t request_id, struct rf_slice group,
                                     struct rf_slice key, size_t count);
size_t rf_wire_members_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                      struct rf_slice group, struct rf_slice after);
size_t rf_wire_groups_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                     struct rf_slice after);
size_t rf_wire_info_request_encode(uint8_t *out, size_t out_size, uint32_t request_id);
size_t rf_wire_watch_request_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                    const struct rf_wire_watch_request *request);

/* ---- any frame ---- */

/* Encodes a frame with a raw payload, as for PING. Returns its size, or 0 if it does not fit. */
size_t rf_wire_frame_encode(uint8_t *out, size_t out_size, enum rf_wire_op op,
                            enum rf_wire_status status, uint32_t request_id,
                            struct rf_slice payload);

/*
 * Encodes an error reply. `op` is that of the request, even if unknown. `text` is truncated to
 * RF_WIRE_ERROR_TEXT_SIZE_MAX bytes. Returns the frame size, or 0 if it does not fit.
 */
size_t rf_wire_error_encode(uint8_t *out, size_t out_size, uint8_t op, enum rf_wire_status status,
                            uint32_t request_id, const char *text);

/* ---- replies: encoders ---- */

struct rf_wire_owner {
    struct rf_slice id;   /* 1..RF_NAME_SIZE_MAX bytes */
    struct rf_slice addr; /* 1..RF_NAME_SIZE_MAX bytes */
};

/* The strings of a member record or a REGISTER, with room for further fields. */
constexpr int RF_WIRE_MEMBER_TEXTS_SIZE =
    10 * (1 + RF_NAME_SIZE_MAX) + RF_META_TEXT_SIZE + RF_DISABLED_SIZE_MAX + 1;
/* The largest member record: its strings, numbers and pins. */
constexpr int RF_WIRE_MEMBER_SIZE_MAX = RF_WIRE_MEMBER_TEXTS_SIZE + 64 + RF_PINS_MAX * 8;

/* A decoded member record. Do not copy it: the member's strings point into it. */
struct rf_wire_member {
    /* Resolved for its group's placement, and without `group`. Its `source` and
     * `reason` may have values of a later release. */
    struct rf_member member;
    bool is_removed;                       /* only in a watch; the member then has only its id */
    char texts[RF_WIRE_MEMBER_TEXTS_SIZE]; /* storage for the strings of `member` */
    char pins[RF_PINS_TEXT_SIZE];          /* storage for member.pins */
};

/* An entry of a GROUPS reply. */
struct rf_wire_group {
    struct rf_slice name;
    uint32_t members_count; /* including left and failed members */
    uint32_t in_ring_count; /* members that are in the ring */
    uint64_t version;       /* may have RF_WIRE_VERSION_IS_TOKEN */
    uint64_t digest;
    struct rf_slice placement;
    bool is_panic; /* Panic mode: so many members are unhealthy that they stay in the ring. */
    uint8_t state; /* the registry's view of it: 0 current, 1 alone, 2 stale, 3 unavailable */
};

enum rf_wire_info_type {
    RF_WIRE_INFO_TEXT = 0,
    RF_WIRE_INFO_U64 = 1,
};

/* An entry of an INFO reply. */
struct rf_wire_info {
    struct rf_slice name;  /* lower case, digits, '_' */
    uint8_t type;          /* enum rf_wire_info_type; clients skip unknown types */
    struct rf_slice value; /* not decoded: a text, or 8 bytes little-endian */
};

/* Returns the frame size, at most RF_WIRE_MATCH_REPLY_SIZE_MAX, or 0 if it exceeds `out_size`. */
static inline size_t rf_wire_match_reply_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                                                uint64_t version, const struct rf_wire_owner *owner)
{
    size_t id_size = owner->id.size;
    size_t addr_size = owner->addr.size;
    RF_ASSERT(id_size - 1 < RF_NAME_SIZE_MAX && addr_size - 1 < RF_NAME_SIZE_MAX);
    size_t payload_size = 9 + id_size + addr_size;
    if (RF_UNLIKELY(out_size < RF_WIRE_HEADER_SIZE + payload_size)) {
        return 0;
    }
    rf_wire_header_store(out, RF_WIRE_MATCH, RF_WIRE_OK, request_id, payload_size);
    rf_store_le64(out + RF_WIRE_HEADER_SIZE, version);
    out[RF_WIRE_HEADER_SIZE + 8] = (uint8_t)id_size;
    memcpy(out + RF_WIRE_HEADER_SIZE + 9, owner->id.data, id_size);
    memcpy(out + RF_WIRE_HEADER_SIZE + 9 + id_size, owner->addr.data, addr_size);
    return RF_WIRE_HEADER_SIZE + payload_size;
}

/* An owner that is pre-encoded as in a MATCH reply: the id's length, the id and the address. */
struct rf_wire_owner_short {
    alignas(64) uint16_t size;                   /* used in `bytes`; 0: the owner does not fit */
    uint8_t bytes[RF_WIRE_OWNER_SHORT_SIZE_MAX]; /* zeros from `size` on */
};

static_assert(sizeof(struct rf_wire_owner_short) == 64, "an owner is a cache line");

constexpr int RF_WIRE_SHORT_PAGE_COUNT = 64;

/* The element `slot` of an array that is split into pages of RF_WIRE_SHORT_PAGE_COUNT. */
static inline const struct rf_wire_owner_short *
rf_wire_short_at(const struct rf_wire_owner_short *const *pages, uint16_t slot)
{
    return &pages[slot / RF_WIRE_SHORT_PAGE_COUNT][slot % RF_WIRE_SHORT_PAGE_COUNT];
}

/* Pre-encodes an owner. `id` and `addr` have 1..RF_NAME_SIZE_MAX bytes. */
void rf_wire_owner_short_init(struct rf_wire_owner_short *owner, const char *id, const char *addr);

/* The id and the address of an owner whose size is not 0. They point into `owner`. */
static inline struct rf_wire_owner rf_wire_owner_of_short(const struct rf_wire_owner_short *owner)
{
    const struct rf_slice id = rf_slice(owner->bytes + 1, owner->bytes[0]);
    return (struct rf_wire_owner){id, rf_slice(id.data + id.size, owner->size - 1U - id.size)};
}

/*
 * Like rf_wire_match_reply_encode, for a pre-encoded owner. `out` must hold
 * RF_WIRE_MATCH_REPLY_SHORT_CAPACITY bytes. Bytes after the frame are overwritten too, because a
 * fixed-size copy needs no branch.
 */
static inline size_t rf_wire_match_reply_short(uint8_t *out, uint32_t request_id, uint64_t version,
                                               const struct rf_wire_owner_short *owner)
{
    const size_t payload_size = 8 + (size_t)owner->size;
    rf_store_le64(out, (uint64_t)RF_WIRE_MATCH << 32 | payload_size); /* status, reserved: 0 */
    rf_store_le32(out + 8, request_id);
    rf_store_le64(out + RF_WIRE_HEADER_SIZE, version);
    memcpy(out + RF_WIRE_HEADER_SIZE + 8, owner->bytes, sizeof(owner->bytes));
    return RF_WIRE_HEADER_SIZE + payload_size;
}

/* The reply to MATCH_WITH. */
struct rf_wire_choice {
    uint64_t version; /* the group's version; a fencing token only if the options were plain */
    struct rf_wire_owner member;
    struct rf_slice zone; /* the member's zone; may be empty */
    bool is_owner;        /* False: the key was spread to this member, away from its owner. */
};

/* Returns the frame size, at most RF_WIRE_CHOICE_SIZE_MAX, or 0 if it exceeds `out_size`. */
size_t rf_wire_choice_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                             const struct rf_wire_choice *choice);

/* A list reply under construction. The caller provides the storage; the fields are private. */
struct rf_wire_list {
    uint8_t *frame;      /* the caller's buffer, which starts with the header */
    size_t size;         /* bytes written so far, header included */
    size_t size_max;     /* the bytes that the frame may take in the caller's buffer */
    size_t count_offset; /* where in `frame` rf_wire_list_end stores `count` */
    size_t more_offset;  /* where in `frame` the flag `more` goes; 0: the list has no such flag */
    uint32_t count;      /* entries so far */
    uint32_t count_max;
};

/*
 * These start a list reply at `out`. They return -ENOBUFS if even an empty list does not fit; 300
 * bytes are always enough for that. For MEMBERS and GROUPS, limit `out_size` to
 * RF_WIRE_PAGE_SIZE_MAX and add entries until -ENOBUFS. An owners reply
 * always fits RF_WIRE_OWNERS_REPLY_SIZE_MAX.
 */
[[nodiscard]] int rf_wire_owners_reply_begin(struct rf_wire_list *list, uint8_t *out,
                                             size_t out_size, enum rf_wire_op op,
                                             uint32_t request_id, uint64_t version);
[[nodiscard]] int rf_wire_members_reply_begin(struct rf_wire_list *list, uint8_t *out,
                                              size_t out_size, uint32_t request_id,
                                              uint64_t version, uint64_t digest,
                                              struct rf_slice placement);
[[nodiscard]] int rf_wire_groups_reply_begin(struct rf_wire_list *list, uint8_t *out,
                                             size_t out_size, uint32_t request_id, uint64_t version,
                                             uint64_t digest);
[[nodiscard]] int rf_wire_info_reply_begin(struct rf_wire_list *list, uint8_t *out, size_t out_size,
                                           uint32_t request_id);

/* The head of each page of a watch update. */
struct rf_wire_watch_head {
    uint64_t instance; /* identifies the server process; versions are per instance */

    /* The group's version and digest. Those of the last page apply to the whole update. The version
     * may have RF_WIRE_VERSION_IS_TOKEN. */
    uint64_t version;
    uint64_t digest;

    bool is_snapshot;          /* discard all known members: the complete group follows */
    struct rf_slice placement; /* the group's placement; changes only with a snapshot */
};

[[nodiscard]] int rf_wire_watch_reply_begin(struct rf_wire_list *list, uint8_t *out,
                                            size_t out_size, uint32_t request_id,
                                            const struct rf_wire_watch_head *head);

/*
 * These append one entry.
 * Errors: -ENOBUFS it does not fit, and the list is unchanged.
 */
[[nodiscard]] int rf_wire_owners_reply_add(struct rf_wire_list *list,
                                           const struct rf_wire_owner *owner);
[[nodiscard]] int rf_wire_members_reply_add(struct rf_wire_list *list,
                                            const struct rf_member *member);
[[nodiscard]] int rf_wire_groups_reply_add(struct rf_wire_list *list,
                                           const struct rf_wire_group *group);
[[nodiscard]] int rf_wire_info_reply_add_text(struct rf_wire_list *list, const char *name,
                                              const char *text);
[[nodiscard]] int rf_wire_info_reply_add_u64(struct rf_wire_list *list, const char *name,
                                             uint64_t value);
[[nodiscard]] int rf_wire_watch_reply_add_member(struct rf_wire_list *list,
                                                 const struct rf_member *member);
[[nodiscard]] int rf_wire_watch_reply_add_removed(struct rf_wire_list *list, struct rf_slice id);

/*
 * Writes an owner as an entry of a list, where the address has a length prefix too, and returns the
 * entry's size. It may overwrite RF_WIRE_OWNER_SHORT_SIZE_MAX + 1 bytes.
 */
static inline size_t rf_wire_put_short_entry(uint8_t *out,
                                             const struct rf_wire_owner_short *encoded)
{
    constexpr int COPY_SIZE = 32; /* Copies of a fixed size need no call. */
    const struct rf_slice addr = rf_wire_owner_of_short(encoded).addr;
    const size_t offset = (size_t)(addr.data - encoded->bytes);
    if (RF_LIKELY(offset + COPY_SIZE <= sizeof(encoded->bytes) && addr.size <= COPY_SIZE)) {
        memcpy(out, encoded->bytes, COPY_SIZE);
        memcpy(out + offset + 1, addr.data, COPY_SIZE);
    } else {
        memcpy(out, encoded->bytes, sizeof(encoded->bytes));
        memcpy(out + offset + 1, addr.data, addr.size);
    }
    out[offset] = (uint8_t)addr.size;
    return offset + 1 + addr.size;
}

/*
 * Appends the pre-encoded owners of slots[0], slots[1], ... to an owners reply, and returns
 * how many were added. It stops at an entry that is too long or might not fit; add that one with
 * rf_wire_owners_reply_add. The fixed-size copies overwrite buffer space after the list.
 */
static inline size_t rf_wire_owners_reply_add_short(struct rf_wire_list *list,
                                                    const struct rf_wire_owner_short *const *pages,
                                                    const uint16_t *slots, size_t count)
{
    RF_ASSERT(count <= list->count_max - list->count);
    uint8_t *at = list->frame + list->size;
    const uint8_t *end = list->frame + list->size_max;
    size_t i = 0;
    for (; i < count && end - at > RF_WIRE_OWNER_SHORT_SIZE_MAX; i++) {
        const struct rf_wire_owner_short *entry = rf_wire_short_at(pages, slots[i]);
        if (RF_UNLIKELY(entry->size == 0)) {
            break;
        }
        at += rf_wire_put_short_entry(at, entry);
    }
    list->size = (size_t)(at - list->frame);
    list->count += (uint32_t)i;
    return i;
}

/* Completes the frame and returns its size. `more` is true if another page follows. */
size_t rf_wire_list_end(struct rf_wire_list *list, bool more);

/*
 * ---- replies: decoders ----
 *
 * Each decodes the payload of a successful reply, and returns 0 or RF_EMALFORMED. All entries are
 * validated (sizes, ranges, control characters, trailing bytes), so iterating cannot fail.
 */

struct rf_wire_match_reply {
    uint64_t version; /* the group's version; may have RF_WIRE_VERSION_IS_TOKEN */
    struct rf_wire_owner owner;
};

[[nodiscard]] int rf_wire_match_reply_decode(const uint8_t *payload, size_t size,
                                             struct rf_wire_match_reply *ret, struct rf_error *err);

[[nodiscard]] int rf_wire_choice_decode(const uint8_t *payload, size_t size,
                                        struct rf_wire_choice *ret, struct rf_error *err);

/* MATCH_MANY: one owner per key, in order. OWNERS: distinct members, starting with the owner. */
struct rf_wire_owners_reply {
    uint64_t version; /* the group's version; may have RF_WIRE_VERSION_IS_TOKEN */
    uint16_t count;   /* the number of owners: 1..RF_WIRE_KEYS_MAX */
    struct rf_wire_cursor owners;
};

[[nodiscard]] int rf_wire_owners_reply_decode(const uint8_t *payload, size_t size,
                                              struct rf_wire_owners_reply *ret,
                                              struct rf_error *err);
bool rf_wire_owners_next(struct rf_wire_cursor *owners, struct rf_wire_owner *ret_owner);

/* One page of a group's members. `version`, `digest` and `placement` describe the whole group. */
struct rf_wire_members_reply {
    uint64_t version; /* may have RF_WIRE_VERSION_IS_TOKEN; if pages differ in it, start again */
    uint64_t digest;
    bool more;      /* request the page after the last id; never set on an empty page */
    uint16_t count; /* members on this page */
    struct rf_wire_cursor members; /* ids strictly ascending: memcmp, then size */
    struct rf_slice placement;
};

[[nodiscard]] int rf_wire_members_reply_decode(const uint8_t *payload, size_t size,
                                               struct rf_wire_members_reply *ret,
                                               struct rf_error *err);
bool rf_wire_members_next(struct rf_wire_cursor *members, struct rf_wire_member *ret_member);

/* One page of the list of groups. `version` and `digest` describe the whole catalog. */
struct rf_wire_groups_reply {
    uint64_t version; /* if pages differ in it, start again */
    uint64_t digest;
    bool more;                    /* request the page after the last name */
    uint16_t count;               /* groups on this page */
    struct rf_wire_cursor groups; /* names strictly ascending */
};

[[nodiscard]] int rf_wire_groups_reply_decode(const uint8_t *payload, size_t size,
                                              struct rf_wire_groups_reply *ret,
                                              struct rf_error *err);
bool rf_wire_groups_next(struct rf_wire_cursor *groups, struct rf_wire_group *ret_group);

struct rf_wire_info_reply {
    uint16_t count;
    struct rf_wire_cursor entries;
};

[[nodiscard]] int rf_wire_info_reply_decode(const uint8_t *payload, size_t size,
                                            struct rf_wire_info_reply *ret, struct rf_error *err);
bool rf_wire_info_next(struct rf_wire_cursor *entries, struct rf_wire_info *ret_entry);

/* One page of a watch update. */
struct rf_wire_watch_reply {
    struct rf_wire_watch_head head;
    bool more;      /* the update continues in the next reply of this watch */
    uint16_t count; /* changes on this page */
    struct rf_wire_cursor changes;
};

[[nodiscard]] int rf_wire_watch_reply_decode(const uint8_t *payload, size_t size,
                                             struct rf_wire_watch_reply *ret, struct rf_error *err);
/* Gives an added or changed member, or a removed member, of which only the id is set. */
bool rf_wire_watch_next(struct rf_wire_cursor *changes, struct rf_wire_member *ret_change);
