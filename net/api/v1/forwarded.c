/* SPDX-License-Identifier: MIT */
#include "net/api/v1/forwarded.h"

#include <errno.h>

#include "net/base/scan.h"

/* Lowers a letter, keeps a digit, and turns any other byte into '_'. */
static uint8_t fold(uint8_t byte)
{
    const uint8_t lower = byte | 0x20;
    if (lower >= 'a' && lower <= 'z') {
        return lower;
    }
    return byte >= '0' && byte <= '9' ? byte : '_';
}

bool rf_forwarded_is_spelling(struct rf_slice found, struct rf_slice name)
{
    const bool has_index = found.size > name.size && found.data[name.size] == '[';
    if (found.size != name.size && !has_index) {
        return false;
    }
    for (size_t i = 0; i < name.size; i++) {
        if (fold(found.data[i]) != fold(name.data[i])) {
            return false;
        }
    }
    return true;
}

int rf_forwarded_refuse_spelling(const char *kind, struct rf_slice name, struct rf_error *err)
{
    return rf_error_set(err, -EINVAL,
                        "the request has another spelling of the %s %s; send only that exact name",
                        kind, RF_SCAN_QUOTED(name));
}

/* An invalid escape stays as it is, as in most web frameworks. */
static struct rf_slice decode_leniently(struct rf_slice text, uint8_t *buffer)
{
    size_t size = 0;
    for (size_t i = 0; i < text.size; i++) {
        const bool may_be_escape = text.data[i] == '%' && text.size - i >= 3;
        struct rf_slice decoded;
        if (may_be_escape &&
            rf_scan_unescape(rf_slice(text.data + i, 3), ' ', buffer + size, &decoded)) {
            i += 2;
        } else {
            buffer[size] = text.data[i] == '+' ? ' ' : text.data[i];
        }
        size++;
    }
    return rf_slice(buffer, size);
}

static struct rf_slice without_leading_spaces(struct rf_slice text)
{
    while (text.size > 0 && text.data[0] == ' ') {
        text = rf_slice(text.data + 1, text.size - 1);
    }
    return text;
}

int rf_forwarded_query(struct rf_slice uri, struct rf_slice name, uint8_t *buffer,
                       struct rf_slice *ret_key, struct rf_error *err)
{
    struct rf_slice found = {};
    (void)rf_scan_until(&uri, '?');
    while (uri.size > 0) {
        struct rf_slice value = rf_scan_until(&uri, '&');
        const struct rf_slice decoded = decode_leniently(rf_scan_until(&value, '='), buffer);
        if (!rf_slice_equal(decoded, name)) {
            if (rf_forwarded_is_spelling(without_leading_spaces(decoded), name)) {
                return rf_forwarded_refuse_spelling("query parameter", name, err);
            }
            continue;
        }
        if (found.data != nullptr) {
            return rf_error_set(err, -EINVAL, "the query parameter %s is repeated; send it once",
                                RF_SCAN_QUOTED(name));
        }
        found = value;
    }
    *ret_key = rf_slice_text("");
    if (found.size > 0 && (memchr(found.data, ';', found.size) != nullptr ||
                           !rf_scan_unescape(found, ' ', buffer, ret_key))) {
        return rf_error_set(
            err, -EINVAL,
            "the query parameter %s is not percent-encoded: write %% as %%25, and ; as %%3B",
            RF_SCAN_QUOTED(name));
    }
    return 0;
}

static bool has_dot_segment(struct rf_slice path, uint8_t *buffer)
{
    while (path.size > 0) {
        struct rf_slice segment;
        if (rf_scan_unescape(rf_scan_until(&path, '/'), '+', buffer, &segment) &&
            (rf_scan_is(segment, ".") || rf_scan_is(segment, ".."))) {
            return true;
        }
    }
    return false;
}

/* Whether a server that merges slashes could find another text in the segment `number`. */
static bool is_shifted_by_merging(struct rf_slice path, uint64_t number)
{
    bool has_empty = false;
    (void)rf_scan_until(&path, '/');
    for (uint64_t i = 0; path.size > 0 && (i < number || has_empty); i++) {
        const struct rf_slice segment = rf_scan_until(&path, '/');
        if (has_empty && segment.size > 0) {
            return true;
        }
        has_empty = segment.size == 0;
    }
    return false;
}

/* Some servers decode a path before they split it, and some end a segment at a semicolon. */
static int check_separators(struct rf_slice segment, uint8_t *buffer, struct rf_error *err)
{
    if (memchr(segment.data, ';', segment.size) != nullptr) {
        return rf_error_set(err, -EINVAL,
                            "the path has a semicolon in or before the key; write it as %%3B");
    }
    const struct rf_slice decoded = decode_leniently(segment, buffer);
    if (memchr(decoded.data, '/', decoded.size) != nullptr) {
        return rf_error_set(err, -EINVAL,
                            "the path has an encoded slash in or before the key; send such a key "
                            "in the query");
    }
    return 0;
}

int rf_forwarded_segment(struct rf_slice uri, uint64_t number, uint8_t *buffer,
                         struct rf_slice *ret_key, struct rf_error *err)
{
    struct rf_slice path = rf_scan_until(&uri, '?');
    if (has_dot_segment(path, buffer)) {
        return rf_error_set(err, -EINVAL, "the path has a segment . or ..; send it normalized");
    }
    if (is_shifted_by_merging(path, number)) {
        return rf_error_set(err, -EINVAL, "the path has an empty segment; send it normalized");
    }
    struct rf_slice key = rf_slice_text("");
    for (uint64_t i = 0; i <= number && path.size > 0; i++) {
        const struct rf_slice segment = rf_scan_until(&path, '/');
        if (check_separators(segment, buffer, err) < 0) {
            return -EINVAL;
        }
        if (i == number) {
            key = segment;
        }
    }
    if (!rf_scan_unescape(key, '+', buffer, ret_key)) {
        return rf_error_set(err, -EINVAL,
                            "the key in the path is not percent-encoded: write %% as %%25");
    }
    return 0;
}

int rf_forwarded_cookie(struct rf_slice cookies, struct rf_slice name, struct rf_slice *key,
                        struct rf_error *err)
{
    while (cookies.size > 0) {
        struct rf_slice value = rf_scan_until(&cookies, ';');
        const struct rf_slice found = rf_scan_trim(rf_scan_until(&value, '='));
        if (!rf_forwarded_is_spelling(found, name)) {
            continue;
        }
        if (!rf_slice_equal(found, name)) {
            return rf_forwarded_refuse_spelling("cookie", name, err);
        }
        if (key->data != nullptr) {
            return rf_error_set(err, -EINVAL, "the cookie %s is repeated; send it once",
                                RF_SCAN_QUOTED(name));
        }
        value = rf_scan_trim(value);
        const bool is_quoted =
            value.size >= 2 && value.data[0] == '"' && value.data[value.size - 1] == '"';
        *key = is_quoted ? rf_slice(value.data + 1, value.size - 2) : value;
    }
    return 0;
}
