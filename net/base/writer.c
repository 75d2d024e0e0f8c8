/* SPDX-License-Identifier: MIT */
#include "net/base/writer.h"

#include <stdarg.h>
#include <stdio.h>

#include "core/base/assert.h"
#include "core/base/text.h"

constexpr int FORMAT_SIZE = 512;
/* Above the largest list of one group, and well within a buffer's 32-bit offsets. */
constexpr int WRITER_SIZE_MAX = 256 * 1024 * 1024;

bool rf_writer_grow(struct rf_writer *writer, size_t size)
{
    const size_t critical_size = writer->critical_kib != 0 ? (size_t)writer->critical_kib * 1024
                                                           : RF_WRITER_CRITICAL_SIZE_MAX;
    size_t size_max = rf_buffer_pool_is_critical(writer->pool) ? critical_size : WRITER_SIZE_MAX;
    if (writer->size_max != 0 && writer->size_max < size_max) {
        size_max = writer->size_max;
    }
    writer->has_failed = writer->has_failed || rf_writer_size(writer) + size > size_max ||
                         !rf_buffer_reserve(writer->pool, &writer->buffer, size);
    return !writer->has_failed;
}

void rf_writer_consume(struct rf_writer *writer, size_t size)
{
    RF_ASSERT(size <= rf_writer_size(writer));
    if (size == rf_writer_size(writer)) {
        rf_writer_clear(writer);
    } else {
        writer->buffer->begin += (uint32_t)size;
    }
}

void rf_write_format(struct rf_writer *writer, const char *format, ...)
{
    char text[FORMAT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    const int size = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    RF_ASSERT(size >= 0 && size < FORMAT_SIZE);
    rf_write_bytes(writer, text, (size_t)size);
}

/* A table is faster than the comparisons, whose branches depend on the text. */
static bool is_plain(unsigned char c)
{
#define PLAIN(c)                                                                           \
    ((c) >= 0x20 && (c) < 0x80 && (c) != '"' && (c) != '\\' && (c) != '<' && (c) != '>' && \
     (c) != '&')
#define PLAIN_4(c) PLAIN(c), PLAIN((c) + 1), PLAIN((c) + 2), PLAIN((c) + 3)
#define PLAIN_16(c) PLAIN_4(c), PLAIN_4((c) + 4), PLAIN_4((c) + 8), PLAIN_4((c) + 12)
#define PLAIN_64(c) PLAIN_16(c), PLAIN_16((c) + 16), PLAIN_16((c) + 32), PLAIN_16((c) + 48)
    static const bool table[256] = {PLAIN_64(0), PLAIN_64(64)};
    return table[c];
}

/* Escapes the first character of `text`. Returns its size in `text`. */
static size_t write_special(struct rf_writer *writer, const char *text)
{
    uint32_t character;
    const size_t size = rf_text_character(text, &character);
    if (size == 0) {
        rf_write(writer, "\xef\xbf\xbd");
    } else if (character == '"' || character == '\\') {
        rf_write_format(writer, "\\%c", *text);
    } else if (size == 1 || character == 0x2028 || character == 0x2029) {
        rf_write_format(writer, "\\u%04x", character);
    } else {
        rf_write_bytes(writer, text, size);
    }
    return size == 0 ? 1 : size;
}

static size_t plain_size(const char *text)
{
    size_t size = 0;
    while (is_plain((unsigned char)text[size])) {
        size++;
    }
    return size;
}

void rf_write_json(struct rf_writer *writer, const char *before, const char *text)
{
    /* Most strings need no escapes, and are written in one step. */
    const size_t before_size = strlen(before);
    size_t size = plain_size(text);
    const bool is_whole = text[size] == '\0';
    uint8_t *at = rf_writer_extend(writer, before_size + 1 + size + is_whole);
    if (at == nullptr) {
        return;
    }
    at = mempcpy(at, before, before_size);
    *at = '"';
    at = mempcpy(at + 1, text, size);
    if (is_whole) {
        *at = '"';
        return;
    }
    for (text += size; *text != '\0'; text += size > 0 ? size : write_special(writer, text)) {
        size = plain_size(text);
        rf_write_bytes(writer, text, size);
    }
    rf_write(writer, "\"");
}

void rf_write_comma(struct rf_writer *writer)
{
    const size_t size = rf_writer_size(writer);
    if (size > 0 && rf_writer_data(writer)[size - 1] != '[') {
        rf_write(writer, ",");
    }
}
