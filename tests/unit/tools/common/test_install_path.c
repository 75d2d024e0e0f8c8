/* SPDX-License-Identifier: MIT */
#include "tools/common/install_path.h"

#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static char program[PATH_MAX];
static char path[PATH_MAX];

static int find_program(void **)
{
    ssize_t size = readlink("/proc/self/exe", program, sizeof(program) - 1);
    return size > 0 ? 0 : -1;
}

/* This program, which is in a directory of a directory, is found from its own directory. */
static void a_name_is_looked_for_beside_the_program(void **)
{
    rf_install_path(strrchr(program, '/') + 1, path, sizeof(path));
    assert_string_equal(path, program);
}

static void each_parent_directory_is_one_up(void **)
{
    char expected[PATH_MAX + 16];
    char above[PATH_MAX];
    memcpy(above, program, sizeof(above));
    *strrchr(above, '/') = '\0';
    *strrchr(above, '/') = '\0';
    snprintf(expected, sizeof(expected), "%s/other/x", above);
    rf_install_path("../other/x", path, sizeof(path));
    assert_string_equal(path, expected);
}

static void nothing_is_above_the_root(void **)
{
    char relative[3 * PATH_MAX / 2 + 2] = "";
    for (size_t i = 0; i < PATH_MAX / 2; i++) {
        memcpy(relative + 3 * i, "../", 4);
    }
    strcat(relative, "x");
    rf_install_path(relative, path, sizeof(path));
    assert_string_equal(path, "/x");
}

static void a_path_that_does_not_fit_is_cut(void **)
{
    char small[4];
    rf_install_path("x", small, sizeof(small));
    assert_int_equal(strlen(small), sizeof(small) - 1);
    assert_memory_equal(small, program, sizeof(small) - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_is_looked_for_beside_the_program),
        cmocka_unit_test(each_parent_directory_is_one_up),
        cmocka_unit_test(nothing_is_above_the_root),
        cmocka_unit_test(a_path_that_does_not_fit_is_cut),
    };
    return cmocka_run_group_tests(tests, find_program, nullptr);
}
