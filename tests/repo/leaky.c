/* SPDX-License-Identifier: MIT
 *
 * leaky.c - a test that leaks memory, and with an argument fails too: for test_leaks.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

static int wanted;

static void leaks(void **)
{
    void *volatile memory = malloc(100);
    assert_non_null(memory);
    memory = nullptr;
    assert_int_equal(wanted, 1);
}

int main(int argc, char *argv[])
{
    (void)argv;
    wanted = argc;
    const struct CMUnitTest tests[] = {cmocka_unit_test(leaks)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
