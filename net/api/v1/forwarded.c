/* SPDX-License-Identifier: MIT */
#include "net/api/v1/forwarded.h"

#include <errno.h>

#include "net/base/scan.h"

int rf_forwarded_query(struct rf_slice uri, struct rf_slice name, uint8_t *buffer,
                       struct rf_slice *ret_key, struct rf_error *err)
{
    struct rf_slice found = {0};
    (void)rf_scan_until(&uri, '?');
    while (uri.size > 0) {
        struct rf_slice value = rf_scan_until(&uri, '&');
        struct rf_slice decoded;
        if (!rf_scan_unescape(rf_scan_until(&value, '='), ' ', buffer, &decoded) ||
            !rf_slice_equal(decoded, name)) {
            continue;
        }
        if (found.data != NULL) {
            return rf_error_set(err, -EINVAL, "the query parameter %s is repeated; send it once",
                                RF_SCAN_QUOTED(name));
        }
        found = value;
    }
    *ret_key = rf_slice_text("");
    if (found.size > 0 && (memchr(found.data, ';', found.size) != NULL ||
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

int rf_forwarded_segment(struct rf_slice uri, uint64_t number, uint8_t *buffer,
                         struct rf_slice *ret_key, struct rf_error *err)
{
    struct rf_slice path = rf_scan_until(&uri, '?');
    if (has_dot_segment(path, buffer)) {
        return rf_error_set(err, -EINVAL, "the path has a segment . or ..; send it normalized");
    }
    for (uint64_t i = 0; i < number && path.size > 0; i++) {
        (void)rf_scan_until(&path, '/');
    }
    if (!rf_scan_unescape(rf_scan_until(&path, '/'), '+', buffer, ret_key)) {
        return rf_error_set(err, -EINVAL,
                            "the key in the path is not percent-encoded: write %% as %%25");
    }
    return 0;
}

struct rf_slice rf_forwarded_cookie(struct rf_slice cookies, struct rf_slice name)
{
    while (cookies.size > 0) {
        const struct rf_slice pair = rf_scan_until(&cookies, ';');
        struct rf_slice value = pair;
        const struct rf_slice found = rf_scan_until(&value, '=');
        if (found.size < pair.size && rf_slice_equal(rf_scan_trim(found), name)) {
            value = rf_scan_trim(value);
            const bool is_quoted =
                value.size >= 2 && value.data[0] == '"' && value.data[value.size - 1] == '"';
            return is_quoted ? rf_slice(value.data + 1, value.size - 2) : value;
        }
    }
    return (struct rf_slice){0};
}
