/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>

#include "core/encoding/digits.h"
#include "core/encoding/percent.h"

static void numbers_of_every_length_are_those_of_printf(void **)
{
    char text[RF_DECIMAL_SIZE];
    char expected[RF_DECIMAL_SIZE];
    for (int shift = 0; shift <= 64; shift++) {
        const uint64_t number = shift < 64 ? UINT64_MAX >> shift : 0;
        int size = snprintf(expected, sizeof(expected), "%" PRIu64, number);
        assert_int_equal(rf_decimal(text, number) - text, size);
        assert_string_equal(text, expected);
        size = snprintf(expected, sizeof(expected), "%016" PRIx64, number);
        assert_int_equal(rf_hex(text, number, 16) - text, size);
        assert_string_equal(text, expected);
    }
}

static void each_byte_gets_two_digits(void **)
{
    char text[7];
    assert_ptr_equal(rf_hex_bytes(text, (const uint8_t[]){0, 0x0a, 0xf1}, 3), text + 6);
    assert_string_equal(text, "000af1");
}

static void only_letters_digits_and_kept_characters_stay_plain(void **)
{
    const struct rf_slice name = RF_SLICE("aZ09-._ /%@[`{\0\xe1");
    char text[64];
    assert_int_equal(rf_percent_encode(text, name, "-.") - text, 36);
    assert_string_equal(text, "aZ09-.%5F%20%2F%25%40%5B%60%7B%00%E1");
    assert_ptr_equal(rf_percent_encode(text, (struct rf_slice){}, ""), text);
    assert_string_equal(text, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_of_every_length_are_those_of_printf),
        cmocka_unit_test(each_byte_gets_two_digits),
        cmocka_unit_test(only_letters_digits_and_kept_characters_stay_plain),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
