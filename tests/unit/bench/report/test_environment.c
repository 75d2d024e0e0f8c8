/* SPDX-License-Identifier: MIT */
#include "bench/report/environment.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void this_host_is_read(void **)
{
    json_t *object = rf_bench_environment_json();
    assert_true(json_string_length(json_object_get(object, "cpu")) > 0);
    assert_true(json_integer_value(json_object_get(object, "cpus_online")) >= 1);
    assert_true(json_is_real(json_object_get(object, "load_average")));
    assert_memory_equal(json_string_value(json_object_get(object, "kernel")), "Linux ", 6);
    json_decref(object);
}

static void only_an_unoptimized_build_gets_a_warning(void **)
{
    json_t *object = rf_bench_environment_json();
    assert_int_equal(json_array_size(json_object_get(object, "warnings")),
                     json_is_false(json_object_get(object, "is_optimized")));
    json_decref(object);
}

static void plain_text_is_cut_and_cleaned(void **)
{
    char text[8];
    assert_string_equal(rf_bench_plain_text("a\tb\xc3\xa9\x7f", text, sizeof(text)), "a?b???");
    assert_string_equal(rf_bench_plain_text("0123456789", text, sizeof(text)), "0123456");
    assert_string_equal(rf_bench_plain_text("", text, sizeof(text)), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(this_host_is_read),
        cmocka_unit_test(only_an_unoptimized_build_gets_a_warning),
        cmocka_unit_test(plain_text_is_cut_and_cleaned),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
