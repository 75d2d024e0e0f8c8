/* SPDX-License-Identifier: MIT */
#include "net/base/scan.h"

#include <stdckdint.h>

#include "core/encoding/bytes.h"

struct rf_slice rf_scan_until(struct rf_slice *text, char separator)
{
    const char *begin = (const char *)text->data;
    const char *found = memchr(begin, separator, text->size);
    const size_t size = found == nullptr ? text->size : (size_t)(found - begin);
    const size_t taken = size + (found != nullptr);
    *text = rf_slice(begin + taken, text->size - taken);
    return rf_slice(begin, size);
}

struct rf_slice rf_scan_trim(struct rf_slice text)
{
    const char *begin = (const char *)text.data;
    const char *end = begin + text.size;
    while (begin < end && (*begin == ' ' || *begin == '\t')) {
        begin++;
    }
    while (begin < end && (end[-1] == ' ' || end[-1] == '\t')) {
        end--;
    }
    return rf_slice(begin, (size_t)(end - begin));
}

/* Whether 8 bytes are all in ' '..'~': only then neither sum sets the top bit of a byte. */
static bool are_printable(uint64_t bytes)
{
    const uint64_t ones = UINT64_MAX / 0xff;
    return (((bytes - ones * ' ') | (bytes + ones)) & ones * 0x80) == 0;
}

bool rf_scan_has_control(struct rf_slice text)
{
    const uint8_t *bytes = text.data;
    size_t i = 0;
    while (i + 8 <= text.size && are_printable(rf_load_le64(bytes + i))) {
        i += 8;
    }
    for (; i < text.size; i++) {
        if (bytes[i] < ' ' ? bytes[i] != '\t' : bytes[i] == 0x7f) {
            return true;
        }
    }
    return false;
}

bool rf_scan_has_item(struct rf_slice list, const char *word)
{
    while (list.size > 0) {
        if (rf_scan_is_nocase(rf_scan_trim(rf_scan_until(&list, ',')), word)) {
            return true;
        }
    }
    return false;
}

/* Returns 16 for a character that is not a hexadecimal digit. */
static unsigned digit_of(char c)
{
    const char lower = (char)(c | 0x20);
    return c >= '0' && c <= '9' ? c - '0' : lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : 16;
}

bool rf_scan_number(struct rf_slice *text, unsigned base, uint64_t *ret_number)
{
    const char *digits = (const char *)text->data;
    uint64_t number = 0;
    size_t count = 0;
    for (; count < text->size && digit_of(digits[count]) < base; count++) {
        if (ckd_mul(&number, number, base) || ckd_add(&number, number, digit_of(digits[count]))) {
            return false;
        }
    }
    if (count == 0) {
        return false;
    }
    *text = rf_slice(digits + count, text->size - count);
    *ret_number = number;
    return true;
}

const char *rf_scan_quote(struct rf_slice text, char quoted[RF_QUOTE_SIZE])
{
    char cut[RF_QUOTE_SIZE] = "";
    if (text.size > 0) { /* an absent header has no `data` */
        memcpy(cut, text.data, text.size < sizeof(cut) ? text.size : sizeof(cut) - 1);
    }
    return rf_text_quote(cut, quoted);
}

bool rf_scan_unescape(struct rf_slice text, char plus, uint8_t *out, struct rf_slice *ret_decoded)
{
    size_t size = 0;
    for (size_t i = 0; i < text.size; i++) {
        uint64_t byte = text.data[i] == '+' ? (uint8_t)plus : text.data[i];
        if (byte == '%') {
            struct rf_slice digits = rf_slice(text.data + i + 1, 2);
            i += 2;
            if (i >= text.size || !rf_scan_number(&digits, 16, &byte) || digits.size > 0) {
                return false;
            }
        }
        out[size++] = (uint8_t)byte;
    }
    *ret_decoded = rf_slice(out, size);
    return true;
}
