/* SPDX-License-Identifier: MIT
 *
 * test_records.c - what is put into a list of records comes out again, in order.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "gossip/base/records.h"

static bool put(struct rf_records *records, int number, const char *text, size_t size)
{
    const struct rf_slice strings[RF_RECORD_STRINGS] = {rf_slice_text(text), rf_slice(nullptr, 0),
                                                        rf_slice(text, size)};
    return rf_records_put(records, &number, sizeof(number), strings);
}

static void records_come_out_as_they_were_put(void **)
{
    struct rf_records records = {};
    struct rf_slice strings[RF_RECORD_STRINGS];
    int number = 0;
    assert_false(rf_records_next(&records, &number, sizeof(number), strings));
    for (int i = 0; i < 1000; i++) { /* the memory moves as it grows */
        assert_true(put(&records, i, "a name", 2));
    }
    for (int i = 0; i < 1000; i++) {
        assert_int_equal(records.count, 1000 - i);
        assert_true(rf_records_next(&records, &number, sizeof(number), strings));
        assert_int_equal(number, i);
        assert_string_equal((const char *)strings[0].data, "a name");
        assert_string_equal((const char *)strings[1].data, "");
        assert_string_equal((const char *)strings[2].data, "a ");
    }
    assert_false(rf_records_next(&records, &number, sizeof(number), strings));
    assert_false(rf_records_take_lost(&records));
    rf_records_fini(&records);
}

static void a_record_that_does_not_fit_is_told_as_lost_once(void **)
{
    struct rf_records records = {};
    struct rf_slice strings[RF_RECORD_STRINGS];
    int number = 0;
    assert_true(put(&records, 1, "first", 5));
    assert_false(put(&records, 2, "second", RF_RECORDS_SIZE_MAX)); /* is not read */
    assert_true(put(&records, 3, "third", 5));
    assert_true(rf_records_next(&records, &number, sizeof(number), strings) && number == 1);
    assert_true(rf_records_next(&records, &number, sizeof(number), strings) && number == 3);
    assert_true(rf_records_take_lost(&records));
    assert_false(rf_records_take_lost(&records));
    rf_records_fini(&records);
}

static void memory_of_a_burst_is_given_back(void **)
{
    struct rf_records records = {};
    assert_true(put(&records, 1, "small", 5));
    rf_records_clear(&records);
    assert_true(records.count == 0 && records.capacity > 0);
    while (records.size <= RF_RECORDS_KEEP_SIZE) {
        assert_true(put(&records, 1, "many", 4));
    }
    rf_records_clear(&records);
    assert_true(records.count == 0 && records.capacity == 0 && records.bytes == nullptr);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_come_out_as_they_were_put),
        cmocka_unit_test(a_record_that_does_not_fit_is_told_as_lost_once),
        cmocka_unit_test(memory_of_a_burst_is_given_back),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
