/* SPDX-License-Identifier: MIT
 *
 * fuzz_forwarded.c - the key of a forwarded request. Any text is read within its bounds, and any
 * key that a client has encoded is found again, whatever surrounds it.
 *
 * Input: the number of a segment, then the text.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "net/api/v1/forwarded.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct rf_slice name = {(const uint8_t *)"room", 4};

static bool is_within(struct rf_slice part, const uint8_t *data, size_t size)
{
    return part.size == 0 || (part.data >= data && part.data + part.size <= data + size);
}

static void read_any(struct rf_slice text, uint64_t number)
{
    uint8_t *buffer = malloc(text.size);
    RF_ASSERT(buffer != nullptr);
    for (int is_path = 0; is_path <= 1; is_path++) {
        struct rf_slice key;
        struct rf_error err = {};
        const int code = is_path ? rf_forwarded_segment(text, number, buffer, &key, &err)
                                 : rf_forwarded_query(text, name, buffer, &key, &err);
        RF_ASSERT(code == 0 ? is_within(key, buffer, text.size)
                            : code == -EINVAL && rf_text_is_clean(err.text));
    }
    struct rf_slice cookie = {};
    struct rf_error err = {};
    const int code = rf_forwarded_cookie(text, name, &cookie, &err);
    RF_ASSERT(code == 0 || (code == -EINVAL && rf_text_is_clean(err.text)));
    RF_ASSERT(is_within(cookie, text.data, text.size));
    RF_ASSERT(cookie.size == 0 || memchr(cookie.data, ';', cookie.size) == nullptr);
    free(buffer);
}

/* Escapes only what must be escaped. */
static char *encode(char *out, struct rf_slice key, const char *reserved)
{
    for (size_t i = 0; i < key.size; i++) {
        if (strchr(reserved, key.data[i]) != nullptr) {
            out += sprintf(out, i % 2 == 0 ? "%%%02x" : "%%%02X", key.data[i]);
        } else {
            *out++ = (char)key.data[i];
        }
    }
    return out;
}

static void find_again(struct rf_slice key)
{
    const size_t size_max = 3 * 3 * key.size + 32;
    char *text = malloc(size_max);
    uint8_t *buffer = malloc(size_max);
    RF_ASSERT(text != nullptr && buffer != nullptr);
    char *end = encode(stpcpy(text, "/a/"), key, "%/?;");
    end = encode(stpcpy(end, "?other="), key, "&");
    end = encode(stpcpy(end, "&room="), key, "%&+;");
    const struct rf_slice uri = rf_slice(text, (size_t)(end - text));
    struct rf_slice found;
    RF_ASSERT(rf_forwarded_query(uri, name, buffer, &found, nullptr) == 0);
    RF_ASSERT(rf_slice_equal(found, key));
    const bool is_dots = key.size > 0 && key.size <= 2 && memcmp(key.data, "..", key.size) == 0;
    const bool is_refused = is_dots || memchr(key.data, '/', key.size) != nullptr;
    RF_ASSERT(rf_forwarded_segment(uri, 2, buffer, &found, nullptr) == (is_refused ? -EINVAL : 0));
    RF_ASSERT(is_refused || rf_slice_equal(found, key));

    end = encode(stpcpy(text, "other="), key, ";");
    char *value = stpcpy(end, "; room=\"");
    end = stpcpy(encode(value, key, ";"), "\"");
    const struct rf_slice cookies = rf_slice(text, (size_t)(end - text));
    found = (struct rf_slice){};
    RF_ASSERT(rf_forwarded_cookie(cookies, name, &found, nullptr) == 0);
    RF_ASSERT(rf_slice_equal(found, rf_slice(value, (size_t)(end - 1 - value))));
    /* A second header with the same cookies repeats the key. */
    RF_ASSERT(rf_forwarded_cookie(cookies, name, &found, nullptr) == -EINVAL);
    free(buffer);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size >= 2) {
        read_any(rf_slice(data + 1, size - 1), 1 + data[0] % 8);
        find_again(rf_slice(data + 1, size - 1));
    }
    return 0;
}
