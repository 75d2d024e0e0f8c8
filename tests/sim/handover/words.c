/* SPDX-License-Identifier: MIT */
#include "tests/sim/handover/words.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void fail(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    _Exit(1); /* With exit, LeakSanitizer would report the memory of the unfinished call. */
}

/* ---- reading ---- */

/* This file avoids strtoull and printf, because a recording has gigabytes of numbers. Under
 * AddressSanitizer, a string function may also check the whole rest of a line for each word. */
struct rf_slice read_word(struct reader *in)
{
    if (in->rest[0] != ' ') {
        fail("the recording has a call with too few words");
    }
    const char *word = in->rest + 1;
    size_t size = 0;
    while (word[size] != ' ' && word[size] != '\0') {
        size++;
    }
    in->rest = word + size;
    return rf_slice(word, size);
}

static unsigned digit_value(uint8_t digit, unsigned base)
{
    if (digit >= '0' && digit <= '9') {
        return digit - '0';
    }
    if (base == 16 && digit >= 'a' && digit <= 'f') {
        return digit - 'a' + 10;
    }
    fail("the recording has '%c' in a number of base %u", digit, base);
}

uint64_t read_number(struct reader *in)
{
    const struct rf_slice word = read_word(in);
    uint64_t number = 0;
    for (size_t i = 0; i < word.size; i++) {
        number = 10 * number + digit_value(word.data[i], 10);
    }
    return number;
}

bool read_bool(struct reader *in)
{
    return read_number(in) != 0;
}

void read_text(struct reader *in, char ret_text[RF_NAME_SIZE_MAX + 1])
{
    const struct rf_slice word = read_word(in);
    if (word.size > RF_NAME_SIZE_MAX) {
        fail("the recording has a text of %zu bytes, allowed 0..%d", word.size, RF_NAME_SIZE_MAX);
    }
    const size_t size = rf_slice_equal_text(word, "-") ? 0 : word.size;
    memcpy(ret_text, word.data, size);
    ret_text[size] = '\0';
}

enum rf_placement read_placement(struct reader *in)
{
    const uint64_t number = read_number(in);
    return number == 1 ? RF_PLACEMENT_CRC32 : RF_PLACEMENT_V2;
}

const struct rf_set *read_set(struct reader *in, struct rf_heap *heap)
{
    struct rf_set_builder set = {};
    const size_t count = read_number(in);
    for (size_t i = 0; i < count; i++) {
        const uint64_t first = read_number(in);
        const uint64_t last = read_number(in);
        rf_set_add(&set, (struct rf_range){first, last});
    }
    return rf_set_finish(&set, heap);
}

static void decode_hex(struct rf_slice hex, uint8_t *ret_bytes)
{
    for (size_t i = 0; i < hex.size / 2; i++) {
        ret_bytes[i] = 16 * digit_value(hex.data[2 * i], 16) + digit_value(hex.data[2 * i + 1], 16);
    }
}

struct rf_handover_envelope read_envelope(struct reader *in, struct rf_heap *heap)
{
    const struct rf_slice header = read_word(in);
    const struct rf_slice body = read_word(in);
    const size_t size = (header.size + body.size) / 2;
    uint8_t *bytes = rf_calloc_waiting(size);
    decode_hex(header, bytes);
    decode_hex(body, bytes + header.size / 2);

    struct rf_handover_envelope envelope = {};
    struct rf_slice rest = rf_slice(bytes, size);
    const bool has_header = rf_envelope_decode_header(&envelope, &rest);
    const bool has_body = rf_envelope_decode_body(&envelope, &rest, heap);
    if (!has_header || !has_body) {
        fail("C cannot decode the envelope with the header %.*s", (int)header.size, header.data);
    }
    free(bytes);
    return envelope;
}

struct rf_listed *read_members(struct reader *in, size_t *ret_count)
{
    const size_t count = read_number(in);
    *ret_count = count;
    if (count == 0) {
        return nullptr;
    }
    struct rf_listed *members = rf_calloc_waiting(count * sizeof(members[0]));
    for (size_t i = 0; i < count; i++) {
        struct rf_listed *member = &members[i];
        read_text(in, member->name.id);
        member->name.instance = read_number(in);
        read_text(in, member->addr);
        member->state = read_number(in);
        member->version = read_number(in);
        member->is_joining = read_bool(in);
        member->is_healthy = read_bool(in);
        member->is_at_rest = read_bool(in);
        member->points_digest = read_number(in);
    }
    return members;
}

/* ---- writing ---- */

/* Appends a space and room for a word, and returns that room. */
static char *add_word(struct writer *out, size_t size)
{
    const size_t start = out->size;
    out->size += 1 + size;
    if (out->size > out->capacity) {
        out->capacity = 2 * out->size;
        out->text = rf_realloc_waiting(out->text, out->capacity);
    }
    out->text[start] = ' ';
    return &out->text[start + 1];
}

void write_word(struct writer *out, const char *word)
{
    const size_t size = strlen(word);
    memcpy(add_word(out, size), word, size);
}

void write_quoted(struct writer *out, const char *text)
{
    const size_t size = strlen(text);
    char *word = add_word(out, size + 2);
    word[0] = '"';
    memcpy(word + 1, text, size);
    word[size + 1] = '"';
}

void write_number(struct writer *out, uint64_t number)
{
    size_t size = 1;
    for (uint64_t rest = number; rest >= 10; rest /= 10) {
        size++;
    }
    char *word = add_word(out, size);
    for (size_t i = size; i > 0; i--) {
        word[i - 1] = (char)('0' + number % 10);
        number /= 10;
    }
}

void write_set(struct writer *out, const struct rf_set *set)
{
    write_number(out, rf_set_count(set));
    for (size_t i = 0; i < rf_set_count(set); i++) {
        write_number(out, set->ranges[i].first);
        write_number(out, set->ranges[i].last);
    }
}

void write_keys(struct writer *out, struct rf_keys keys)
{
    write_number(out, keys.placement == RF_PLACEMENT_CRC32 ? 1 : 0);
    write_set(out, keys.ranges);
}

static void write_encoded(struct writer *out, const struct rf_handover_envelope *envelope,
                          size_t (*encode)(const struct rf_handover_envelope *, uint8_t *))
{
    static const char digits[] = "0123456789abcdef";
    uint8_t *bytes = rf_calloc_waiting(encode(envelope, nullptr));
    const size_t size = encode(envelope, bytes);
    char *word = add_word(out, 2 * size);
    for (size_t i = 0; i < size; i++) {
        word[2 * i] = digits[bytes[i] / 16];
        word[2 * i + 1] = digits[bytes[i] % 16];
    }
    free(bytes);
}

void write_envelope(struct writer *out, const struct rf_handover_envelope *envelope)
{
    write_encoded(out, envelope, rf_envelope_encode_header);
    write_encoded(out, envelope, rf_envelope_encode_body);
}
