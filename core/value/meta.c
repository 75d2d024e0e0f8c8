/* SPDX-License-Identifier: MIT */
#include "core/value/meta.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"

static const char *quote(struct rf_slice text, char quoted[RF_QUOTE_SIZE])
{
    char start[RF_QUOTE_SIZE + 1] = "";
    if (text.size > 0) {
        memcpy(start, text.data, MIN(text.size, RF_QUOTE_SIZE));
    }
    return rf_text_quote(start, quoted);
}

#define QUOTED(text) quote((text), (char[RF_QUOTE_SIZE]){""})

static bool is_valid_text(struct rf_slice text)
{
    for (size_t at = 0; at < text.size;) {
        uint32_t character = text.data[at];
        size_t size = 1;
        if (character >= 0x80) {
            char bytes[5] = ""; /* the slice has no NUL */
            memcpy(bytes, text.data + at, MIN(text.size - at, 4));
            size = rf_text_character(bytes, &character);
        }
        if (size == 0 || character < 0x20 || (character >= 0x7f && character < 0xa0)) {
            return false;
        }
        at += size;
    }
    return true;
}

int rf_zone_check(struct rf_slice zone, struct rf_error *err)
{
    if (zone.size >= RF_ZONE_SIZE || !is_valid_text(zone)) {
        return rf_error_set(
            err, -EINVAL, "zone %s: expected at most %d bytes of UTF-8 without control characters",
            QUOTED(zone), RF_ZONE_SIZE - 1);
    }
    return 0;
}

int rf_meta_pair_check(struct rf_meta_pair pair, struct rf_error *err)
{
    if (pair.key.size == 0) {
        return rf_error_set(err, -EINVAL, "meta: the key of the value %s is empty",
                            QUOTED(pair.value));
    }
    if (!is_valid_text(pair.key) || memchr(pair.key.data, '=', pair.key.size) != nullptr) {
        return rf_error_set(err, -EINVAL,
                            "meta: key %s: expected UTF-8 without '=' and control characters",
                            QUOTED(pair.key));
    }
    if (!is_valid_text(pair.value)) {
        return rf_error_set(err, -EINVAL,
                            "meta: key %s: value %s: expected UTF-8 without control characters",
                            QUOTED(pair.key), QUOTED(pair.value));
    }
    return rf_slice_equal_text(pair.key, RF_ZONE_KEY) ? rf_zone_check(pair.value, err) : 0;
}

static int check_unreserved(struct rf_meta_pair pair, struct rf_error *err)
{
    return rf_slice_equal_text(pair.key, RF_NEXT_WEIGHT_KEY)
               ? rf_error_set(err, -EINVAL,
                              "meta: key '" RF_NEXT_WEIGHT_KEY
                              "' is reserved for the next weight; choose another key")
               : 0;
}

int rf_meta_pair_parse(const char *text, struct rf_meta_pair *ret_pair, struct rf_error *err)
{
    const char *equals = strchr(text, '=');
    if (equals == nullptr) {
        return rf_error_set(err, -EINVAL, "meta %s: expected KEY=VALUE", RF_QUOTED(text));
    }
    *ret_pair = (struct rf_meta_pair){.key = rf_slice(text, (size_t)(equals - text)),
                                      .value = rf_slice_text(equals + 1)};
    return rf_meta_pair_check(*ret_pair, err) < 0 ? -EINVAL : check_unreserved(*ret_pair, err);
}

static int compare_keys(const void *a, const void *b)
{
    const struct rf_meta_pair *x = a;
    const struct rf_meta_pair *y = b;
    return rf_slice_compare(x->key, y->key);
}

static int check_limits(size_t count, size_t size, struct rf_error *err)
{
    if (count > RF_META_PAIRS_MAX) {
        return rf_error_set(err, -EINVAL, "meta: %zu pairs, allowed %d", count, RF_META_PAIRS_MAX);
    }
    if (size > RF_META_BYTES_MAX) {
        return rf_error_set(err, -EINVAL, "meta: %zu bytes of keys and values, allowed %d", size,
                            RF_META_BYTES_MAX);
    }
    return 0;
}

static char *append(char *at, struct rf_slice text, char end)
{
    if (text.size > 0) {
        memcpy(at, text.data, text.size);
    }
    at[text.size] = end;
    return at + text.size + 1;
}

int rf_meta_build(struct rf_meta_pair *pairs, size_t count, char buffer[RF_META_TEXT_SIZE],
                  const char **ret_meta, struct rf_error *err)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        const int code = rf_meta_pair_check(pairs[i], err);
        if (code != 0) {
            return code;
        }
        size += pairs[i].key.size + pairs[i].value.size;
    }
    const int code = check_limits(count, size, err);
    if (code != 0) {
        return code;
    }
    if (count > 1) {
        qsort(pairs, count, sizeof(pairs[0]), compare_keys);
    }
    char *at = buffer;
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && compare_keys(&pairs[i - 1], &pairs[i]) == 0) {
            return rf_error_set(err, -EINVAL, "meta: key %s is given twice", QUOTED(pairs[i].key));
        }
        at = append(append(at, pairs[i].key, '='), pairs[i].value, '\n');
    }
    *at = '\0';
    *ret_meta = count == 0 ? nullptr : buffer;
    return 0;
}

bool rf_meta_next(const char **at, struct rf_meta_pair *ret_pair)
{
    const char *equals = *at == nullptr ? nullptr : strchr(*at, '=');
    const char *end = equals == nullptr ? nullptr : strchr(equals, '\n');
    if (end == nullptr) {
        return false;
    }
    *ret_pair = (struct rf_meta_pair){.key = rf_slice(*at, (size_t)(equals - *at)),
                                      .value = rf_slice(equals + 1, (size_t)(end - equals - 1))};
    *at = end + 1;
    return true;
}

struct rf_slice rf_meta_value(const char *meta, const char *key)
{
    for (struct rf_meta_pair pair; rf_meta_next(&meta, &pair);) {
        if (rf_slice_equal_text(pair.key, key)) {
            return pair.value;
        }
    }
    return (struct rf_slice){};
}

struct rf_slice rf_meta_handover_status(const char *meta)
{
    return rf_meta_value(meta, RF_HANDOVER_KEY);
}

const char *rf_meta_zone(const char *meta, char zone[RF_ZONE_SIZE])
{
    zone[0] = '\0';
    for (struct rf_meta_pair pair; rf_meta_next(&meta, &pair);) {
        if (rf_slice_equal_text(pair.key, RF_ZONE_KEY) && pair.value.size < RF_ZONE_SIZE) {
            (void)append(zone, pair.value, '\0');
        }
    }
    return zone;
}

/* Returns the value, 0..65535, or -1 if the pair has another key or value. */
static int32_t number_of(struct rf_meta_pair pair, const char *key)
{
    if (!rf_slice_equal_text(pair.key, key) || pair.value.size == 0) {
        return -1;
    }
    int32_t number = 0;
    for (size_t i = 0; i < pair.value.size; i++) {
        const int digit = pair.value.data[i] - '0';
        number = number * 10 + digit;
        if (digit < 0 || digit > 9 || number > UINT16_MAX) {
            return -1;
        }
    }
    return number;
}

int32_t rf_meta_number(const char *meta, const char *key)
{
    int32_t number = -1;
    for (struct rf_meta_pair pair; number < 0 && rf_meta_next(&meta, &pair);) {
        number = number_of(pair, key);
    }
    return number;
}

void rf_meta_split(const char *meta, struct rf_meta_strings *ret_strings)
{
    char *at = ret_strings->text;
    size_t count = 0;
    for (struct rf_meta_pair pair; rf_meta_next(&meta, &pair);) {
        if (number_of(pair, RF_NEXT_WEIGHT_KEY) < 0) {
            ret_strings->keys[count] = at;
            ret_strings->values[count] = append(at, pair.key, '\0');
            at = append(ret_strings->values[count++], pair.value, '\0');
        }
    }
    ret_strings->count = count;
}

bool rf_meta_has_handover_version(const char *meta)
{
    return rf_meta_value(meta, RF_HANDOVER_VERSION_KEY).size > 0;
}

int32_t rf_meta_next_weight(const char *meta)
{
    const int32_t weight = rf_meta_number(meta, RF_NEXT_WEIGHT_KEY);
    return weight >= 0 ? weight : RF_NO_NEXT_WEIGHT;
}

uint32_t rf_meta_slow_start_percent(const char *meta)
{
    const int32_t percent = rf_meta_number(meta, RF_SLOW_START_KEY);
    return percent > 0 && percent < 100 ? (uint32_t)percent : 100;
}

constexpr int ADDED_PAIRS_MAX = 3;

/* Adds pairs of the library to a user's metadata. */
static int add_pairs(const char *meta, const struct rf_meta_pair *added, size_t added_count,
                     char buffer[RF_META_TEXT_SIZE], const char **ret_meta, struct rf_error *err)
{
    char copy[RF_META_TEXT_SIZE];
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX + ADDED_PAIRS_MAX]; /* rf_meta_build limits them */
    size_t count = 0;
    snprintf(copy, sizeof(copy), "%s", meta != nullptr ? meta : "");
    for (const char *at = copy; rf_meta_next(&at, &pairs[count]); count++) {
        if (check_unreserved(pairs[count], err) < 0) {
            return -EINVAL;
        }
    }
    memcpy(&pairs[count], added, added_count * sizeof(added[0]));
    return rf_meta_build(pairs, count + added_count, buffer, ret_meta, err);
}

const char *rf_meta_add_optional(const char *meta, const char *key, const char *value,
                                 char buffer[RF_META_TEXT_SIZE])
{
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX + 2] = {{rf_slice_text(key), rf_slice_text(value)}};
    size_t count = 1;
    for (const char *at = meta; rf_meta_next(&at, &pairs[count]);) {
        count++;
    }
    char text[RF_META_TEXT_SIZE];
    const char *built;
    if (value[0] == '\0' || rf_meta_build(pairs, count, text, &built, nullptr) < 0) {
        return meta;
    }
    return strcpy(buffer, text);
}

const char *rf_meta_add_percent(const char *meta, const char *key, uint32_t percent,
                                char buffer[RF_META_TEXT_SIZE])
{
    char number[sizeof("4294967295")];
    snprintf(number, sizeof(number), "%u", percent);
    return percent > 0 ? rf_meta_add_optional(meta, key, number, buffer) : meta;
}

int rf_meta_add_handover(const char *meta, int32_t next_weight, const char *status,
                         const char *problem, char buffer[RF_META_TEXT_SIZE], const char **ret_meta,
                         struct rf_error *err)
{
    char number[sizeof("-2147483648")];
    struct rf_meta_pair pairs[ADDED_PAIRS_MAX];
    size_t count = 0;
    if (next_weight != RF_NO_NEXT_WEIGHT) {
        snprintf(number, sizeof(number), "%d", next_weight);
        pairs[count++] =
            (struct rf_meta_pair){rf_slice_text(RF_NEXT_WEIGHT_KEY), rf_slice_text(number)};
    }
    if (status != nullptr) {
        pairs[count++] =
            (struct rf_meta_pair){rf_slice_text(RF_HANDOVER_KEY), rf_slice_text(status)};
    }
    if (problem != nullptr) {
        pairs[count++] =
            (struct rf_meta_pair){rf_slice_text(RF_HANDOVER_PROBLEM_KEY), rf_slice_text(problem)};
    }
    const int code = add_pairs(meta, pairs, count, buffer, ret_meta, err);
    return code < 0 ? rf_error_prefix(err, code,
                                      status != nullptr ? "with the exclusive handover"
                                                        : "with the next weight")
                    : 0;
}

int rf_meta_add_exclusive(const char *meta, bool has_secret, char buffer[RF_META_TEXT_SIZE],
                          const char **ret_meta, struct rf_error *err)
{
    const struct rf_meta_pair pairs[] = {
        {rf_slice_text(RF_HANDOVER_VERSION_KEY), rf_slice_text("2")},
        {rf_slice_text(RF_HANDOVER_SECRET_KEY), rf_slice_text("none")},
    };
    char scratch[RF_META_TEXT_SIZE];
    const char *largest;
    if (add_pairs(meta, pairs, 2, scratch, &largest, err) < 0) {
        return rf_error_prefix(err, -EINVAL, "with the exclusive handover");
    }
    char problem[RF_HANDOVER_PROBLEM_SIZE] = "";
    memset(problem, 'x', sizeof(problem) - 1);
    const int code = rf_meta_add_handover(largest, RF_NO_NEXT_WEIGHT, RF_HANDOVER_JOINING, problem,
                                          scratch, &largest, err);
    return code < 0 ? code : add_pairs(meta, pairs, has_secret ? 1 : 2, buffer, ret_meta, err);
}

int rf_meta_add_next_weight(const char *meta, int32_t next_weight, char buffer[RF_META_TEXT_SIZE],
                            const char **ret_meta, struct rf_error *err)
{
    return rf_meta_add_handover(meta, next_weight, nullptr, nullptr, buffer, ret_meta, err);
}

int rf_meta_check(const char *meta, struct rf_error *err)
{
    struct rf_meta_pair previous = {};
    struct rf_meta_pair pair;
    const char *at = meta;
    size_t count = 0;
    for (; rf_meta_next(&at, &pair); count++) {
        const int code = rf_meta_pair_check(pair, err);
        if (code != 0) {
            return code;
        }
        if (count > 0 && compare_keys(&previous, &pair) >= 0) {
            return rf_error_set(err, -EINVAL, "meta: key %s is repeated or out of order",
                                QUOTED(pair.key));
        }
        previous = pair;
    }
    if (meta != nullptr && (count == 0 || *at != '\0')) {
        return rf_error_set(err, -EINVAL, "meta %s: expected KEY=VALUE and a newline",
                            RF_QUOTED(at));
    }
    return meta == nullptr ? 0 : check_limits(count, (size_t)(at - meta) - 2 * count, err);
}
