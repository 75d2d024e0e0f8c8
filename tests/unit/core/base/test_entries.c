/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/base/entries.h"

/* "[a][b]", or the error's text. */
static const char *trace(const char *list)
{
    static char text[256];
    struct rf_error err = {};
    struct rf_entries entries = rf_entries(list);
    const char *entry;
    size_t size;
    int code;
    text[0] = '\0';
    while ((code = rf_entries_next(&entries, &entry, &size, &err)) == 1) {
        size_t used = strlen(text);
        snprintf(text + used, sizeof(text) - used, "[%.*s]", (int)size, entry);
    }
    if (code < 0) {
        assert_int_equal(code, -EINVAL);
        return strcpy(text, err.text);
    }
    assert_int_equal(rf_entries_next(&entries, &entry, &size, &err), 0); /* again */
    return text;
}

static void entries_are_taken_one_after_the_other_without_their_spaces(void **)
{
    assert_string_equal(trace("a:1"), "[a:1]");
    assert_string_equal(trace("a:1,b:2"), "[a:1][b:2]");
    assert_string_equal(trace("  a:1 ,  b c ,d"), "[a:1][b c][d]");
    assert_string_equal(trace("\ta:1\r\n,\n b:2\t,\r\n"), "[a:1][b:2]");
}

static void empty_entries_are_skipped_and_an_empty_list_is_refused(void **)
{
    assert_string_equal(trace(""), "the list '' is empty");
    assert_string_equal(trace("a:1,,b:2"), "[a:1][b:2]");
    assert_string_equal(trace("a:1,  "), "[a:1]");
    assert_string_equal(trace(",a:1"), "[a:1]");
    assert_string_equal(trace(" , "), "the list ' , ' is empty");
}

static void entries_are_cut_in_place(void **)
{
    const char *entries[2] = {"before", "before"};
    struct rf_error err = {};
    char one[] = "a:1 ";
    char two[] = " a:1 , b:2 ";
    char three[] = "a:1,b:2,c:3";
    char empty[] = ",";
    assert_int_equal(rf_entries_split(one, 2, entries, &err), 1);
    assert_string_equal(entries[0], "a:1");
    assert_string_equal(entries[1], "before");
    assert_int_equal(rf_entries_split(two, 2, entries, &err), 2);
    assert_string_equal(entries[0], "a:1");
    assert_string_equal(entries[1], "b:2");
    assert_int_equal(rf_entries_split(three, 2, entries, &err), RF_ELIMIT);
    assert_string_equal(err.text, "more than 2 entries");
    assert_int_equal(rf_entries_split(empty, 2, entries, &err), -EINVAL);
    assert_string_equal(err.text, "the list ',' is empty");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_are_taken_one_after_the_other_without_their_spaces),
        cmocka_unit_test(empty_entries_are_skipped_and_an_empty_list_is_refused),
        cmocka_unit_test(entries_are_cut_in_place),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
