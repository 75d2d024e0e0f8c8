/* SPDX-License-Identifier: MIT */
#include "gossip/codec/msgpack.h"

#include <errno.h>

#include "core/base/assert.h"

/* ---- writing ---- */

/* Returns where the next `size` bytes go; NULL if they do not fit, or the packer only counts. */
static inline uint8_t *reserve(struct rf_packer *packer, size_t size)
{
    size_t start = packer->size;
    if (packer->is_full || size > packer->size_max - start) {
        packer->is_full = true;
        return nullptr;
    }
    packer->size = start + size;
    return packer->data == nullptr ? nullptr : packer->data + start;
}

void rf_pack_bytes(struct rf_packer *packer, struct rf_slice bytes)
{
    uint8_t *to = reserve(packer, bytes.size);
    if (to != nullptr && bytes.size > 0) {
        memcpy(to, bytes.data, bytes.size);
    }
}

/* Writes `form`, then the low `width` bytes of `value`, big-endian. */
static void pack_form(struct rf_packer *packer, uint8_t form, uint64_t value, size_t width)
{
    uint8_t *to = reserve(packer, 1 + width);
    if (to == nullptr) {
        return;
    }
    to[0] = form;
    for (size_t i = width; i > 0; i--, value >>= 8) {
        to[i] = (uint8_t)value;
    }
}

void rf_pack_byte(struct rf_packer *packer, uint8_t byte)
{
    pack_form(packer, byte, 0, 0);
}

void rf_pack_nil(struct rf_packer *packer)
{
    rf_pack_byte(packer, 0xc0);
}

void rf_pack_bool(struct rf_packer *packer, bool value)
{
    rf_pack_byte(packer, value ? 0xc3 : 0xc2);
}

void rf_pack_uint(struct rf_packer *packer, uint64_t value)
{
    if (value < 0x80) {
        rf_pack_byte(packer, (uint8_t)value);
    } else if (value <= UINT8_MAX) {
        pack_form(packer, 0xcc, value, 1);
    } else if (value <= UINT16_MAX) {
        pack_form(packer, 0xcd, value, 2);
    } else if (value <= UINT32_MAX) {
        pack_form(packer, 0xce, value, 4);
    } else {
        pack_form(packer, 0xcf, value, 8);
    }
}

void rf_pack_raw_header(struct rf_packer *packer, uint32_t size)
{
    if (size < 32) {
        rf_pack_byte(packer, (uint8_t)(0xa0 | size));
    } else if (size <= UINT16_MAX) {
        pack_form(packer, 0xda, size, 2);
    } else {
        pack_form(packer, 0xdb, size, 4);
    }
}

void rf_pack_raw(struct rf_packer *packer, struct rf_slice value)
{
    RF_ASSERT(value.size <= UINT32_MAX);
    rf_pack_raw_header(packer, (uint32_t)value.size);
    rf_pack_bytes(packer, value);
}

static void pack_count(struct rf_packer *packer, uint32_t count, uint8_t fix, uint8_t form16)
{
    if (count < 16) {
        rf_pack_byte(packer, (uint8_t)(fix | count));
    } else if (count <= UINT16_MAX) {
        pack_form(packer, form16, count, 2);
    } else {
        pack_form(packer, (uint8_t)(form16 + 1), count, 4);
    }
}

void rf_pack_array(struct rf_packer *packer, uint32_t count)
{
    pack_count(packer, count, 0x90, 0xdc);
}

void rf_pack_map(struct rf_packer *packer, uint32_t count)
{
    pack_count(packer, count, 0x80, 0xde);
}

int rf_packer_end(struct rf_packer *packer, size_t start)
{
    RF_ASSERT(start <= packer->size);
    size_t size = packer->size - start;
    if (packer->is_full || size > INT32_MAX) {
        packer->size = start;
        packer->is_full = false;
        return -ENOBUFS;
    }
    return (int)size;
}

int rf_pack_raws(struct rf_packer *packer, const struct rf_slice *values, size_t count)
{
    RF_ASSERT(count <= UINT32_MAX);
    size_t start = packer->size;
    rf_pack_array(packer, (uint32_t)count);
    for (size_t i = 0; i < count; i++) {
        rf_pack_raw(packer, values[i]);
    }
    return rf_packer_end(packer, start);
}

/* ---- reading ---- */

/* A value's first byte determines how many length or value bytes follow, and their meaning. One
 * table serves both typed reading and skipping. */
enum form_kind {
    FORM_NIL,
    FORM_BOOL,
    FORM_UINT,
    FORM_INT,
    FORM_FLOAT,
    FORM_RAW,
    FORM_ARRAY,
    FORM_MAP,
    FORM_EXT,
    FORM_INVALID,
    FORM_CUT, /* the input ends inside the form */
};

/* Small enough to be returned in two registers; one is decoded for every value. */
struct form {
    enum form_kind kind;
    uint32_t size;  /* of the header, without the payload */
    uint64_t value; /* the number, count or size; of FORM_INT: as two's complement; of nil: 0 */
};

static uint64_t big_endian(const uint8_t *data, size_t size)
{
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++) {
        value = value << 8 | data[i];
    }
    return value;
}

/* Forms c0..df: kind and following bytes. For ext, the type byte counts as data. */
static const struct {
    uint8_t kind;
    uint8_t width;
} forms[32] = {
    {FORM_NIL, 0},   {FORM_INVALID, 0}, {FORM_BOOL, 0}, {FORM_BOOL, 0},                /* c0..c3 */
    {FORM_RAW, 1},   {FORM_RAW, 2},     {FORM_RAW, 4},                                 /* bin */
    {FORM_EXT, 1},   {FORM_EXT, 2},     {FORM_EXT, 4},                                 /* ext */
    {FORM_FLOAT, 4}, {FORM_FLOAT, 8},                                                  /* ca, cb */
    {FORM_UINT, 1},  {FORM_UINT, 2},    {FORM_UINT, 4}, {FORM_UINT, 8},                /* cc..cf */
    {FORM_INT, 1},   {FORM_INT, 2},     {FORM_INT, 4},  {FORM_INT, 8},                 /* d0..d3 */
    {FORM_EXT, 0},   {FORM_EXT, 0},     {FORM_EXT, 0},  {FORM_EXT, 0},  {FORM_EXT, 0}, /* fixext */
    {FORM_RAW, 1},   {FORM_RAW, 2},     {FORM_RAW, 4},                                 /* str */
    {FORM_ARRAY, 2}, {FORM_ARRAY, 4},   {FORM_MAP, 2},  {FORM_MAP, 4},                 /* dc..df */
};

/* Reads one of the forms c0..df from `left` bytes, at least one. */
static struct form form_from_table(const uint8_t *data, size_t left)
{
    uint8_t first = data[0];
    enum form_kind kind = forms[first - 0xc0].kind;
    uint32_t width = forms[first - 0xc0].width;
    if (left < 1 + width) {
        return (struct form){.kind = FORM_CUT};
    }
    uint64_t value = big_endian(data + 1, width);
    if (kind == FORM_INT && width < 8 && data[1] >= 0x80) {
        value |= UINT64_MAX << (8 * width); /* sign */
    } else if (kind == FORM_BOOL) {
        value = first & 1;
    } else if (kind == FORM_EXT) {
        value = 1 + (width == 0 ? (uint64_t)1 << (first - 0xd4) : value);
    }
    return (struct form){kind, 1 + width, value};
}

static inline __attribute__((always_inline)) struct form form_at(const uint8_t *data, size_t size,
                                                                 size_t offset)
{
    if (offset == size) {
        return (struct form){.kind = FORM_CUT};
    }
    uint8_t first = data[offset];
    if (first < 0x80) {
        return (struct form){FORM_UINT, 1, first};
    }
    if (first < 0xa0) {
        return (struct form){first < 0x90 ? FORM_MAP : FORM_ARRAY, 1, first & 0x0f};
    }
    if (first < 0xc0) {
        return (struct form){FORM_RAW, 1, first & 0x1f};
    }
    if (first < 0xe0) {
        return form_from_table(data + offset, size - offset);
    }
    return (struct form){FORM_INT, 1, UINT64_MAX - (0xff - first)}; /* -32..-1 */
}

/* Returns the error for a form that the reader did not expect. */
static int form_error(struct form form)
{
    return form.kind == FORM_CUT ? RF_EMORE : RF_EMALFORMED;
}

int rf_unpack_uint(struct rf_unpacker *unpacker, uint64_t limit, uint64_t *ret_value)
{
    struct form form = form_at(unpacker->data, unpacker->size, unpacker->offset);
    if (form.kind != FORM_UINT && form.kind != FORM_NIL &&
        (form.kind != FORM_INT || form.value > INT64_MAX)) {
        return form_error(form);
    }
    unpacker->offset += form.size;
    if (form.value > limit) {
        return RF_ELIMIT;
    }
    *ret_value = form.value;
    return 0;
}

int rf_unpack_bool(struct rf_unpacker *unpacker, bool *ret_value)
{
    struct form form = form_at(unpacker->data, unpacker->size, unpacker->offset);
    if (form.kind != FORM_BOOL && form.kind != FORM_NIL &&
        (form.kind != FORM_UINT || form.value > 1)) {
        return form_error(form);
    }
    unpacker->offset += form.size;
    *ret_value = form.value != 0;
    return 0;
}

int rf_unpack_raw(struct rf_unpacker *unpacker, size_t size_max, struct rf_slice *ret_value)
{
    const uint8_t *data = unpacker->data;
    size_t size = unpacker->size;
    size_t offset = unpacker->offset;
    struct form form = form_at(data, size, offset);
    if (form.kind != FORM_RAW && form.kind != FORM_NIL) {
        return form_error(form);
    }
    offset += form.size;
    if (form.value > size - offset) {
        return RF_EMORE;
    }
    unpacker->offset = offset + form.value;
    if (form.value > size_max) {
        return RF_ELIMIT;
    }
    ret_value->data = form.kind == FORM_NIL ? nullptr : data + offset;
    ret_value->size = form.value;
    return 0;
}

/* Opens an array or a map, whose entries have at least `entry_size_min` bytes each. */
static int unpack_count(struct rf_unpacker *unpacker, enum form_kind kind, size_t entry_size_min,
                        uint32_t *ret_count)
{
    struct form form = form_at(unpacker->data, unpacker->size, unpacker->offset);
    if (form.kind != kind && form.kind != FORM_NIL) {
        return form_error(form);
    }
    if (form.value * entry_size_min > rf_unpacker_left(unpacker) - form.size) {
        return RF_EMORE;
    }
    unpacker->offset += form.size;
    *ret_count = (uint32_t)form.value;
    return 0;
}

int rf_unpack_array(struct rf_unpacker *unpacker, uint32_t *ret_count)
{
    return unpack_count(unpacker, FORM_ARRAY, 1, ret_count);
}

int rf_unpack_map(struct rf_unpacker *unpacker, uint32_t *ret_count)
{
    return unpack_count(unpacker, FORM_MAP, 2, ret_count);
}

bool rf_unpack_is_nil(const struct rf_unpacker *unpacker)
{
    return rf_unpacker_left(unpacker) > 0 && unpacker->data[unpacker->offset] == 0xc0;
}

/* Skips `count` values at nesting level `depth`. Returns the offset after them, or an error. */
static ptrdiff_t skip_values(const uint8_t *data, size_t size, size_t offset, uint64_t count,
                             int depth)
{
    for (; count > 0; count--) {
        struct form form = form_at(data, size, offset);
        offset += form.size;
        if (form.kind == FORM_RAW || form.kind == FORM_EXT) {
            if (form.value > size - offset) {
                return RF_EMORE;
            }
            offset += form.value;
        } else if (form.kind == FORM_ARRAY || form.kind == FORM_MAP) {
            uint64_t inner_count = form.value * (form.kind == FORM_MAP ? 2 : 1);
            if (depth == RF_MSGPACK_DEPTH_MAX) {
                return RF_EMALFORMED;
            }
            if (inner_count > size - offset) {
                return RF_EMORE;
            }
            ptrdiff_t end = skip_values(data, size, offset, inner_count, depth + 1);
            if (end < 0) {
                return end;
            }
            offset = (size_t)end;
        } else if (form.kind == FORM_INVALID || form.kind == FORM_CUT) {
            return form_error(form);
        }
    }
    return (ptrdiff_t)offset;
}

int rf_unpack_skip(struct rf_unpacker *unpacker)
{
    ptrdiff_t end = skip_values(unpacker->data, unpacker->size, unpacker->offset, 1, 0);
    if (end < 0) {
        return (int)end;
    }
    unpacker->offset = (size_t)end;
    return 0;
}

/* ---- lists ---- */

static struct rf_cursor cursor_open(struct rf_slice encoded, bool is_map)
{
    struct rf_cursor cursor = {.unpacker = rf_unpacker(encoded)};
    uint32_t count = 0;
    int rc = is_map ? rf_unpack_map(&cursor.unpacker, &count)
                    : rf_unpack_array(&cursor.unpacker, &count);
    cursor.count = rc < 0 ? 0 : count;
    cursor.left = cursor.count;
    return cursor;
}

struct rf_cursor rf_cursor_array(struct rf_slice encoded)
{
    return cursor_open(encoded, false);
}

struct rf_cursor rf_cursor_map(struct rf_slice encoded)
{
    return cursor_open(encoded, true);
}

/* Counts an entry that was read. A failed read ends the iteration. */
static bool cursor_step(struct rf_cursor *cursor, bool is_read)
{
    cursor->left = is_read ? cursor->left - 1 : 0;
    return is_read;
}

bool rf_cursor_next_raw(struct rf_cursor *cursor, struct rf_slice *ret_value)
{
    return cursor_step(cursor, cursor->left > 0 &&
                                   rf_unpack_raw(&cursor->unpacker, SIZE_MAX, ret_value) == 0);
}

bool rf_cursor_next_pair(struct rf_cursor *cursor, struct rf_slice *ret_key,
                         struct rf_slice *ret_value)
{
    return cursor_step(cursor, cursor->left > 0 &&
                                   rf_unpack_raw(&cursor->unpacker, SIZE_MAX, ret_key) == 0 &&
                                   rf_unpack_raw(&cursor->unpacker, SIZE_MAX, ret_value) == 0);
}

bool rf_cursor_next_uint(struct rf_cursor *cursor, struct rf_slice *ret_key, uint64_t *ret_value)
{
    return cursor_step(cursor, cursor->left > 0 &&
                                   rf_unpack_raw(&cursor->unpacker, SIZE_MAX, ret_key) == 0 &&
                                   rf_unpack_uint(&cursor->unpacker, UINT64_MAX, ret_value) == 0);
}
