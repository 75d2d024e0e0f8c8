/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <pthread.h>
#include <string.h>

#include "core/value/lease.h"
#include "core/value/record.h"

static const struct rf_member WEB = {.id = "a", .group = "web", .addr = "10.0.0.1:80", .weight = 5};

static void test_a_record_owns_its_strings(void **)
{
    char addr[] = "10.0.0.1:80";
    struct rf_member member = WEB;
    member.addr = addr;
    const struct rf_member *record = rf_record_new(&member);
    addr[0] = 'x';
    assert_true(rf_member_is_equal(record, &WEB));
    assert_ptr_equal(rf_record_retain(record), record);
    rf_record_release(record);
    assert_string_equal(record->id, "a");
    rf_record_release(record);
    rf_record_release(rf_record_retain(nullptr));
}

static void test_a_record_can_hold_a_lease(void **)
{
    char check[] = "tcp";
    const struct rf_lease lease = {.member = WEB, .check = check, .points = 7};
    const struct rf_member *record = rf_record_new_of(rf_lease_fields, &lease, sizeof(lease));
    check[0] = 'x';
    assert_string_equal(((const struct rf_lease *)record)->check, "tcp");
    assert_int_equal(((const struct rf_lease *)record)->points, 7);
    rf_record_release(record);
}

static void test_a_derived_record_copies_only_new_strings(void **)
{
    const struct rf_member *original = rf_record_new(&WEB);
    assert_ptr_equal(rf_record_derive(original, &WEB), original);
    rf_record_release(original);

    char output[] = "refused";
    struct rf_member wanted = WEB;
    wanted.output = output;
    wanted.hash_key = wanted.addr;
    const struct rf_member *first = rf_record_derive(original, &wanted);
    assert_true(rf_member_is_equal(first, &wanted));
    assert_ptr_equal(first->id, original->id);
    assert_ptr_equal(first->hash_key, original->addr);
    output[0] = 'x';

    /* The second one outlives the first, whose string it was given. */
    wanted = *first;
    wanted.in_panic = true;
    const struct rf_member *second = rf_record_derive(first, &wanted);
    assert_ptr_not_equal(second->output, first->output);
    assert_int_equal(rf_record_size(second), rf_record_size(first));
    rf_record_release(original);
    rf_record_release(first);
    assert_string_equal(second->output, "refused");
    assert_string_equal(second->group, "web");
    rf_record_release(second);
}

static void *share(void *record)
{
    struct rf_member wanted = WEB;
    for (wanted.weight = 1; wanted.weight < 10000; wanted.weight++) {
        rf_record_release(rf_record_derive(record, &wanted));
    }
    rf_record_release(record);
    return nullptr;
}

/* The sanitizers report a lost count as a leak, a use after free or a race. */
static void test_any_thread_frees_a_record(void **)
{
    const struct rf_member *record = rf_record_new(&WEB);
    pthread_t threads[3];
    for (size_t i = 0; i < 3; i++) {
        void *reference = (void *)rf_record_retain(record);
        assert_int_equal(pthread_create(&threads[i], nullptr, share, reference), 0);
    }
    rf_record_release(record);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(pthread_join(threads[i], nullptr), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_record_owns_its_strings),
        cmocka_unit_test(test_a_record_can_hold_a_lease),
        cmocka_unit_test(test_a_derived_record_copies_only_new_strings),
        cmocka_unit_test(test_any_thread_frees_a_record),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
