/* SPDX-License-Identifier: MIT */
#include "core/base/text.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool is_control(unsigned char c)
{
    return c < 0x20 || c == 0x7f;
}

size_t rf_text_size(const char *text)
{
    return text == nullptr ? 0 : strlen(text) + 1;
}

const char *rf_text_put(char **at, const char *text)
{
    if (text == nullptr) {
        return nullptr;
    }
    char *copy = *at;
    *at = stpcpy(copy, text) + 1;
    return copy;
}

bool rf_text_is_equal(const char *a, const char *b)
{
    return a == nullptr || b == nullptr ? a == b : strcmp(a, b) == 0;
}

bool rf_text_is_clean(const char *text)
{
    for (const char *c = text; *c != '\0'; c++) {
        if (is_control((unsigned char)*c)) {
            return false;
        }
    }
    return true;
}

/* Control characters, line separators and bidirectional formatting characters. */
static bool is_unsafe(uint32_t character)
{
    return character < 0x20 || (character >= 0x7f && character < 0xa0) || character == 0x61c ||
           character == 0x200e || character == 0x200f ||
           (character >= 0x2028 && character <= 0x202e) ||
           (character >= 0x2066 && character <= 0x2069);
}

size_t rf_text_character(const char *text, uint32_t *ret_character)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000}; /* by encoded size */
    const unsigned char first = (unsigned char)text[0];
    if (first < 0x80) {
        *ret_character = first;
        return 1;
    }
    const size_t size = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    uint32_t character = first & (0x7fU >> size);
    for (size_t i = 1; i < size; i++) {
        if (((unsigned char)text[i] & 0xc0) != 0x80) {
            return 0;
        }
        character = character << 6 | ((unsigned char)text[i] & 0x3f);
    }
    if (first < 0xc0 || first >= 0xf8 || character < least[size] || character > 0x10ffff ||
        (character >= 0xd800 && character <= 0xdfff)) {
        return 0;
    }
    *ret_character = character;
    return size;
}

/* The size of the character at `text`, or 0 if it is unsafe or not valid UTF-8. */
static size_t plain_size(const char *text)
{
    uint32_t character;
    const size_t size = rf_text_character(text, &character);
    return size > 0 && !is_unsafe(character) ? size : 0;
}

bool rf_text_is_printable(const char *text)
{
    size_t size;
    while ((size = plain_size(text)) > 0) {
        text += size;
    }
    return *text == '\0';
}

void rf_text_clean(char *text)
{
    while (*text != '\0') {
        size_t size = plain_size(text);
        if (size == 0) {
            *text = '?';
            size = 1;
        }
        text += size;
    }
}

/* Characters that come with copied text, and look like nothing or like a space. */
static bool is_invisible(uint32_t character)
{
    return character == 0xa0 || character == 0xad || (character >= 0x2000 && character <= 0x200d) ||
           character == 0x202f || character == 0x2060 || character == 0x3000 || character == 0xfeff;
}

bool rf_text_is_padded(const char *text)
{
    bool is_blank = false;
    for (const char *at = text; *at != '\0';) {
        uint32_t character;
        const size_t size = rf_text_character(at, &character);
        is_blank = size > 0 && (character == ' ' || is_invisible(character));
        if (is_blank && at == text) {
            break;
        }
        at += size > 0 ? size : 1;
    }
    return is_blank;
}

constexpr int ESCAPE_SIZE = 4; /* \xNN */

/*
 * Writes the character at *text, or the escape of its first byte, to `into`, which holds
 * ESCAPE_SIZE + 1 bytes. Advances *text and returns the number of bytes written.
 */
static size_t put_next(const char **text, bool is_escaped, char *into)
{
    size_t size = is_escaped ? 0 : plain_size(*text);
    if (size == 0) {
        snprintf(into, ESCAPE_SIZE + 1, "\\x%02x", (unsigned char)**text);
        *text += 1;
        return ESCAPE_SIZE;
    }
    memcpy(into, *text, size);
    *text += size;
    return size;
}

const char *rf_text_quote(const char *text, char quoted[RF_QUOTE_SIZE])
{
    static const char end[] = "...'";
    if (text == nullptr) {
        return strcpy(quoted, "(none)");
    }
    size_t used = 0;
    quoted[used++] = '\'';
    while (*text != '\0') {
        char next[ESCAPE_SIZE + 1];
        uint32_t character;
        const bool is_escaped =
            strchr("'\"\\", *text) != nullptr ||
            (rf_text_character(text, &character) > 0 && is_invisible(character));
        size_t size = put_next(&text, is_escaped, next);
        if (used + size + sizeof(end) > RF_QUOTE_SIZE) {
            memcpy(quoted + used, end, sizeof(end));
            return quoted;
        }
        memcpy(quoted + used, next, size);
        used += size;
    }
    quoted[used++] = '\'';
    quoted[used] = '\0';
    return quoted;
}

char *rf_text_escape(const char *text, const char *kept)
{
    char *escaped = malloc(ESCAPE_SIZE * strlen(text) + 1);
    size_t used = 0;
    while (escaped != nullptr && *text != '\0') {
        if (strchr(kept, *text) != nullptr) {
            escaped[used++] = *text++;
        } else {
            used += put_next(&text, false, escaped + used);
        }
    }
    if (escaped != nullptr) {
        escaped[used] = '\0';
    }
    return escaped;
}
