/* SPDX-License-Identifier: MIT */
#include "core/base/duration.h"

#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/countof.h"

#define DIGITS "0123456789"

static const struct unit {
    const char *name;
    uint64_t ns;
} units[] = {{"h", 3600 * RF_S}, {"m", 60 * RF_S}, {"s", RF_S}, {"ms", RF_MS}, {"us", 1000}};

constexpr int UNITS_COUNT = RF_COUNTOF(units);

static const struct unit *find_unit(const char *text)
{
    const size_t size = strcspn(text, DIGITS);
    for (size_t i = 0; i < UNITS_COUNT; i++) {
        if (strlen(units[i].name) == size && memcmp(units[i].name, text, size) == 0) {
            return &units[i];
        }
    }
    return nullptr;
}

/* a * b + c, saturating. */
static uint64_t multiply_add(uint64_t a, uint64_t b, uint64_t c)
{
    uint64_t result;
    return ckd_mul(&result, a, b) || ckd_add(&result, result, c) ? UINT64_MAX : result;
}

/* Adds one number with its unit to *sum_ns. Returns the rest of the text, or NULL if it is invalid.
 */
static const char *add_term(const char *text, uint64_t *sum_ns)
{
    const size_t integer_size = strspn(text, DIGITS);
    const char *fraction = text + integer_size + (text[integer_size] == '.');
    const size_t fraction_size = strspn(fraction, DIGITS);
    const struct unit *unit = find_unit(fraction + fraction_size);
    if (integer_size == 0 || unit == nullptr) {
        return nullptr;
    }
    uint64_t integer = 0;
    for (size_t i = 0; i < integer_size; i++) {
        integer = multiply_add(integer, 10, (uint64_t)(text[i] - '0'));
    }
    *sum_ns = multiply_add(integer, unit->ns, *sum_ns);
    uint64_t digit_ns = unit->ns;
    for (size_t i = 0; i < fraction_size; i++) {
        digit_ns /= 10;
        *sum_ns = multiply_add((uint64_t)(fraction[i] - '0'), digit_ns, *sum_ns);
    }
    return fraction + fraction_size + strlen(unit->name);
}

int rf_duration_parse(const char *text, uint64_t *ret_ns, struct rf_error *err)
{
    uint64_t ns = 0;
    const char *rest = strcmp(text, "0") == 0 ? "" : add_term(text, &ns);
    while (rest != nullptr && *rest != '\0') {
        rest = add_term(rest, &ns);
    }
    if (rest != nullptr) {
        *ret_ns = ns;
        return 0;
    }
    const bool is_number = strspn(text, DIGITS) > 0 && text[strspn(text, DIGITS ".")] == '\0';
    return is_number
               ? rf_error_set(err, -EINVAL, "a duration needs a unit, as in %.20sms or %.20ss",
                              text, text)
               : rf_error_set(err, -EINVAL, "expected a duration such as 500ms, 30s, 5m or 1h");
}

const char *rf_duration_format(uint64_t ns, char ret_text[RF_DURATION_TEXT_SIZE])
{
    const struct unit *unit = units;
    while (unit < &units[UNITS_COUNT - 1] && ns % unit->ns != 0) {
        unit++;
    }
    snprintf(ret_text, RF_DURATION_TEXT_SIZE, "%" PRIu64 "%s", ns / unit->ns,
             ns == 0 ? "" : unit->name);
    return ret_text;
}
