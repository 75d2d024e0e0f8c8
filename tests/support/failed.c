/* SPDX-License-Identifier: MIT
 *
 * failed.c - suppresses the leak check after a failed test.
 *
 * cmocka jumps out of a test at a failed assertion and frees nothing. A leak report would look like
 * a product defect, and would prevent the retry of a test that timed out. Linked into each cmocka
 * program in AddressSanitizer builds.
 */
#include <sanitizer/lsan_interface.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static int failed_count;

typedef int group_function(const char *name, const struct CMUnitTest *tests, size_t tests_count,
                           CMFixtureFunction setup, CMFixtureFunction teardown);
group_function __real__cmocka_run_group_tests;
group_function __wrap__cmocka_run_group_tests;

int __wrap__cmocka_run_group_tests(const char *name, const struct CMUnitTest *tests,
                                   size_t tests_count, CMFixtureFunction setup,
                                   CMFixtureFunction teardown)
{
    failed_count += __real__cmocka_run_group_tests(name, tests, tests_count, setup, teardown);
    return failed_count;
}

/* LeakSanitizer calls this at exit; it must be visible to override the default. */
__attribute__((visibility("default"))) int __lsan_is_turned_off(void)
{
    return failed_count != 0;
}
