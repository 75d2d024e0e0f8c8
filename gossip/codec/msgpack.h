/* SPDX-License-Identifier: MIT
 *
 * msgpack.h - the msgpack dialect of memberlist and Serf: a zero-copy reader and a canonical
 * writer.
 *
 * Strings and byte strings share the "raw" type of the 2012 specification, without str8 (d9) or bin
 * (c4..c6). msgpack-c can write that form, but its reader builds a tree on the heap. This reader
 * borrows slices from the packet, limits the depth, and checks counts before anything is allocated.
 * Messages are described by field tables that drive both reader and writer.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/countof.h"
#include "core/base/error.h"
#include "core/base/slice.h"

constexpr int RF_MSGPACK_DEPTH_MAX = 16; /* the deepest real message (Serf's Events) has 5 levels */
/* per struct; the largest has 12, and newer peers may add more */
constexpr int RF_MSGPACK_FIELDS_MAX = 64;

/* ---- writing ---- */

/* A bounded writer. With data == NULL it only counts, to size the buffer for a second pass. A value
 * that does not fit sets `is_full`, and it and all later values are dropped. */
struct rf_packer {
    uint8_t *data; /* borrowed */
    size_t size;   /* bytes written (or counted) so far */
    size_t size_max;
    bool is_full;
};

static inline struct rf_packer rf_packer(void *data, size_t size_max)
{
    return (struct rf_packer){.data = data, .size_max = size_max};
}

static inline struct rf_packer rf_packer_counting(void)
{
    return (struct rf_packer){.size_max = SIZE_MAX};
}

static inline struct rf_slice rf_packer_slice(const struct rf_packer *packer)
{
    return rf_slice(packer->data, packer->size);
}

void rf_pack_nil(struct rf_packer *packer);
void rf_pack_bool(struct rf_packer *packer, bool value);
void rf_pack_uint(struct rf_packer *packer, uint64_t value);
void rf_pack_raw(struct rf_packer *packer, struct rf_slice value); /* absent is written as empty */
void rf_pack_raw_header(struct rf_packer *packer, uint32_t size);  /* `size` bytes must follow */
void rf_pack_array(struct rf_packer *packer, uint32_t count);      /* `count` values must follow */
void rf_pack_map(struct rf_packer *packer, uint32_t count);        /* `count` pairs must follow */
void rf_pack_bytes(struct rf_packer *packer, struct rf_slice bytes); /* verbatim */
void rf_pack_byte(struct rf_packer *packer, uint8_t byte);

/*
 * Ends an encoding that started at offset `start`, and returns its size.
 * Errors: -ENOBUFS it did not fit; the packer is rolled back to `start`.
 */
[[nodiscard]] int rf_packer_end(struct rf_packer *packer, size_t start);

/* ---- reading ---- */

/*
 * A reader. As in Go peers, nil is accepted for any type and yields zero, false or the absent
 * slice. Each read function returns 0 or:
 * - RF_EMORE: the input ends inside the value. The position is unchanged.
 * - RF_EMALFORMED: wrong type, nested too deeply, or invalid msgpack.
 * - RF_ELIMIT: the right type, but over a limit. The value is consumed.
 */
struct rf_unpacker {
    const uint8_t *data; /* borrowed */
    size_t size;
    size_t offset; /* of the next byte to read */
};

static inline struct rf_unpacker rf_unpacker(struct rf_slice slice)
{
    return (struct rf_unpacker){.data = slice.data, .size = slice.size};
}

static inline size_t rf_unpacker_left(const struct rf_unpacker *unpacker)
{
    return unpacker->size - unpacker->offset;
}

/* Reads an integer from 0 to `limit` in any encoding, including signed ones. */
[[nodiscard]] int rf_unpack_uint(struct rf_unpacker *unpacker, uint64_t limit, uint64_t *ret_value);
[[nodiscard]] int rf_unpack_bool(struct rf_unpacker *unpacker, bool *ret_value);
/* raw, str8 or bin of at most `size_max` bytes; borrowed from the input. */
[[nodiscard]] int rf_unpack_raw(struct rf_unpacker *unpacker, size_t size_max,
                                struct rf_slice *ret_value);
/* Opens an array or map. Returns RF_EMORE if the remaining bytes cannot hold its entries. */
[[nodiscard]] int rf_unpack_array(struct rf_unpacker *unpacker, uint32_t *ret_count);
[[nodiscard]] int rf_unpack_map(struct rf_unpacker *unpacker, uint32_t *ret_count);
/* Skips one value of any type, including nested values. */
[[nodiscard]] int rf_unpack_skip(struct rf_unpacker *unpacker);
/* Whether the next value is nil; false at the end of the input. */
bool rf_unpack_is_nil(const struct rf_unpacker *unpacker);

/* ---- structs ---- */

enum rf_pack_field_kind {
    RF_PACK_U8,     /* uint8_t */
    RF_PACK_U16,    /* uint16_t */
    RF_PACK_U32,    /* uint32_t */
    RF_PACK_U64,    /* uint64_t */
    RF_PACK_I64,    /* uint64_t up to INT64_MAX: signed in Go, but never negative */
    RF_PACK_BOOL,   /* bool */
    RF_PACK_STRING, /* struct rf_slice of at most `limit` bytes; absent is written as empty */
    RF_PACK_BYTES,  /* the same; absent is written as nil */
    RF_PACK_IP,     /* the IP of a struct rf_address: 4 or 16 bytes, or 0 (written as nil) */
    RF_PACK_VSN,    /* uint8_t[6]: exactly 6 bytes, or RF_ELIMIT */
    RF_PACK_ARRAY,  /* struct rf_slice: the encoded array, absent for nil */
    RF_PACK_MAP,    /* struct rf_slice: the encoded map, absent for nil */
    RF_PACK_STRUCT, /* a nested struct, described by `nested` */
};

struct rf_pack_fields;

struct rf_pack_field {
    const char *name;
    uint8_t name_size;
    uint8_t kind;     /* enum rf_pack_field_kind */
    uint8_t declared; /* position when a peer sends the struct as an array */
    bool omit_empty;  /* not written when zero or empty */
    uint16_t offset;  /* in the C struct */
    uint32_t limit;   /* maximum bytes of STRING and BYTES; 0: unlimited */
    const struct rf_pack_fields *nested;
};

/* The fields of one struct, sorted by name, which is their order on the wire. */
struct rf_pack_fields {
    const struct rf_pack_field *fields;
    size_t count;
    size_t struct_size; /* of the C struct */
};

/* RF_FIELD declares a field of `type`, and RF_FIELDS wraps an array of them. Optional settings
 * follow the position, as in RF_FIELD(struct rf_ack, payload, "Payload", BYTES, 1, .limit =
 * 100). */
#define RF_FIELD(type, member, wire_name, field_kind, position, ...) \
    {.name = (wire_name),                                            \
     .name_size = sizeof("" wire_name) - 1,                          \
     .kind = RF_PACK_##field_kind,                                   \
     .declared = (position),                                         \
     .offset = offsetof(type, member),                               \
     __VA_ARGS__}
#define RF_FIELDS(array, type) {(array), RF_COUNTOF(array), sizeof(type)}

/* Writes `value` as a map. rf_packer_end reports an overflow. */
void rf_pack_struct(struct rf_packer *packer, const struct rf_pack_fields *fields,
                    const void *value);

/*
 * Zeroes `ret_value` and reads a map, an array in declared order, or nil into it. Unknown fields
 * are skipped, the last duplicate key wins, and missing fields stay zero.
 * Errors: as for the reader. After RF_ELIMIT the struct has been consumed, but must not be used.
 */
[[nodiscard]] int rf_unpack_struct(struct rf_unpacker *unpacker,
                                   const struct rf_pack_fields *fields, void *ret_value);

/* ---- cursors over encoded arrays and maps ---- */

/* Iterates over an encoded array or map. Create it with rf_cursor_array or rf_cursor_map. */
struct rf_cursor {
    struct rf_unpacker unpacker;
    uint32_t count; /* total entries */
    uint32_t left;  /* remaining entries */
};

/* Absent or malformed input, or another type, gives an empty cursor. */
struct rf_cursor rf_cursor_array(struct rf_slice encoded);
struct rf_cursor rf_cursor_map(struct rf_slice encoded);

/* Returns the next element of an array of raws; false at the end, or at an element of another
 * type. */
bool rf_cursor_next_raw(struct rf_cursor *cursor, struct rf_slice *ret_value);
/* The next pair of a map of raws. */
bool rf_cursor_next_pair(struct rf_cursor *cursor, struct rf_slice *ret_key,
                         struct rf_slice *ret_value);
/* The next pair of a map of integers. */
bool rf_cursor_next_uint(struct rf_cursor *cursor, struct rf_slice *ret_key, uint64_t *ret_value);

/* Writes an array of raws: Filters, Keys, LeftMembers. Returns its size or -ENOBUFS. */
[[nodiscard]] int rf_pack_raws(struct rf_packer *packer, const struct rf_slice *values,
                               size_t count);
