/* SPDX-License-Identifier: MIT */
#include "bench/report/environment.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void expect_lines(const struct rf_bench_environment *env, const char *expected)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    assert_non_null(out);
    rf_bench_environment_print(env, out);
    assert_int_equal(fclose(out), 0);
    assert_string_equal(text, expected);
    free(text);
}

static void this_host_is_read(void **state)
{
    (void)state;
    struct rf_bench_environment env;
    rf_bench_environment_read(&env);
    assert_true(strlen(env.cpu) > 0 && env.cpus_online >= 1 && env.load_average >= 0);
    assert_memory_equal(env.kernel, "Linux ", 6);
}

static void only_an_unoptimized_build_gets_a_warning(void **state)
{
    (void)state;
    struct rf_bench_environment env = {"CPU", 2, "Linux 6.1", "gcc", "-O2", true, 0.5};
#define HEAD "host     CPU, 2 CPUs, Linux 6.1\nbuild    regfast " RF_VERSION ", gcc, -O2\n"
    expect_lines(&env, HEAD "load     0.50 in the minute before\n");
    json_t *object = rf_bench_environment_json(&env);
    assert_int_equal(json_array_size(json_object_get(object, "warnings")), 0);
    assert_true(json_is_real(json_object_get(object, "load_average")));
    json_decref(object);

    env.is_optimized = false;
    env.load_average = -1;
    expect_lines(&env, HEAD
                 "warning  this build is not optimized, so its timings are not representative\n");
    object = rf_bench_environment_json(&env);
    assert_int_equal(json_array_size(json_object_get(object, "warnings")), 1);
    assert_true(json_is_null(json_object_get(object, "load_average")));
    json_decref(object);
}

static void plain_text_is_cut_and_cleaned(void **state)
{
    (void)state;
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
    return cmocka_run_group_tests(tests, NULL, NULL);
}
