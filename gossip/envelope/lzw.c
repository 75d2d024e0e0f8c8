/* SPDX-License-Identifier: MIT */
#include "gossip/envelope/lzw.h"

#include <errno.h>
#include <string.h>

#include "core/base/assert.h"

constexpr int CODE_CLEAR = 256;
constexpr int CODE_END = 257;
constexpr int CODES_COUNT = 4096;
constexpr int CODE_LAST = CODES_COUNT - 1;
constexpr int WIDTH_MIN = 9;
constexpr int WIDTH_MAX = 12;

/* ---- encoder ---- */

/* The dictionary maps (code of a string, next byte) to the code of the longer string. An entry
 * packs that 20-bit pair and the 12-bit code into one word. 0 is an empty slot, since no entry has
 * code 0. */
static_assert((RF_LZW_TABLE_SIZE & (RF_LZW_TABLE_SIZE - 1)) == 0, "probing wraps by mask");

static uint32_t *slot_of(uint32_t *table, uint32_t pair)
{
    uint32_t slot = (pair * 0x9e3779b1u) >> 19; /* golden ratio, upper 13 bits */
    static_assert(RF_LZW_TABLE_SIZE == 1 << 13, "hash of 13 bits");
    while (table[slot] != 0 && table[slot] >> 12 != pair) {
        slot = (slot + 1) & (RF_LZW_TABLE_SIZE - 1);
    }
    return &table[slot];
}

struct encoder {
    uint8_t *output;
    size_t size;
    size_t size_max;
    uint64_t bits; /* pending output, oldest in the low bits */
    unsigned bits_count;
    unsigned width;
    uint32_t top;
    bool is_full;
};

static void put_byte(struct encoder *encoder)
{
    if (encoder->size == encoder->size_max) {
        encoder->is_full = true;
    } else {
        encoder->output[encoder->size++] = (uint8_t)encoder->bits;
    }
    encoder->bits >>= 8;
}

static void put_code(struct encoder *encoder, uint32_t code)
{
    encoder->bits |= (uint64_t)code << encoder->bits_count;
    encoder->bits_count += encoder->width;
    while (encoder->bits_count >= 8) {
        put_byte(encoder);
        encoder->bits_count -= 8;
    }
}

/* Call after each string code, where the decoder defines an entry. Returns true if the dictionary
 * was full and a clear code was written. */
static bool step(struct encoder *encoder)
{
    encoder->top++;
    if (encoder->top == 1u << encoder->width) {
        encoder->width++;
    }
    if (encoder->top < CODE_LAST) {
        return false;
    }
    put_code(encoder, CODE_CLEAR);
    encoder->width = WIDTH_MIN;
    encoder->top = CODE_END;
    return true;
}

size_t rf_lzw_encoded_size_max(size_t size)
{
    /* One clear code per 3837 codes, plus the initial clear code and the end code. */
    return (size * WIDTH_MAX + (size / 3837 + 2) * WIDTH_MAX) / 8 + 2;
}

int rf_lzw_encode(struct rf_lzw_workspace *workspace, struct rf_slice input, uint8_t *ret_output,
                  size_t ret_size_max)
{
    RF_ASSERT(ret_size_max <= INT32_MAX);
    uint32_t *table = workspace->table;
    memset(table, 0, sizeof(workspace->table));
    struct encoder encoder = {
        .output = ret_output, .size_max = ret_size_max, .width = WIDTH_MIN, .top = CODE_END};
    put_code(&encoder, CODE_CLEAR);

    uint32_t string = input.size > 0 ? input.data[0] : 0;
    for (size_t i = 1; i < input.size && !encoder.is_full; i++) {
        uint32_t pair = string << 8 | input.data[i];
        uint32_t *slot = slot_of(table, pair);
        if (*slot != 0) {
            string = *slot & CODE_LAST;
            continue;
        }
        put_code(&encoder, string);
        if (step(&encoder)) {
            memset(table, 0, sizeof(workspace->table));
        } else {
            *slot = pair << 12 | encoder.top;
        }
        string = input.data[i];
    }
    if (input.size > 0) {
        put_code(&encoder, string);
        (void)step(&encoder); /* the dictionary is not used any more */
    }
    put_code(&encoder, CODE_END);
    if (encoder.bits_count > 0) {
        put_byte(&encoder);
    }
    return encoder.is_full ? -ENOBUFS : (int)encoder.size;
}

/* ---- decoder ---- */

/* An entry's string is the previous code's string plus one byte. These are adjacent in the output,
 * so an entry is just a range of the output. */
struct entry {
    uint32_t start;
    uint32_t size;
};

/* Copies forward byte by byte, because the ranges may overlap. */
static void copy_string(uint8_t *to, const uint8_t *from, uint32_t size)
{
    for (uint32_t i = 0; i < size; i++) {
        to[i] = from[i];
    }
}

int rf_lzw_decode(struct rf_slice input, uint8_t *ret_output, size_t ret_size_max)
{
    RF_ASSERT(ret_size_max < INT32_MAX);
    struct entry entries[CODES_COUNT];
    uint32_t top = CODE_END; /* the highest defined code */
    unsigned width = WIDTH_MIN;
    uint32_t size = 0;
    uint32_t bits = 0;
    unsigned bits_count = 0;
    for (size_t i = 0; i < input.size; i++) {
        bits |= (uint32_t)input.data[i] << bits_count;
        bits_count += 8;
        if (bits_count < width) {
            continue;
        }
        uint32_t code = bits & ((1u << width) - 1);
        bits >>= width;
        bits_count -= width;
        if (code == CODE_END) {
            return (int)size;
        }
        if (code == CODE_CLEAR) {
            top = CODE_END;
            width = WIDTH_MIN;
            continue;
        }
        if (code > top) {
            return RF_EMALFORMED;
        }
        uint32_t string_size = code < CODE_CLEAR ? 1 : entries[code].size;
        if (string_size > ret_size_max - size) {
            return RF_ELIMIT;
        }
        if (ret_output != nullptr && code < CODE_CLEAR) {
            ret_output[size] = (uint8_t)code;
        } else if (ret_output != nullptr) {
            copy_string(ret_output + size, ret_output + entries[code].start, string_size);
        }
        if (top < CODE_LAST) { /* else the dictionary is full, and frozen until a clear code */
            entries[++top] = (struct entry){size, string_size + 1};
            width += top == 1u << width;
        }
        size += string_size;
    }
    return RF_EMALFORMED; /* no end code */
}
