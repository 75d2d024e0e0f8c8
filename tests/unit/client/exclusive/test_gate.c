/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/c/member/exclusive/gate.h"

static struct rf_gate gate;
static struct rf_heap heap;
static sem_t released;

static int set_up(void **)
{
    memset(&gate, 0, sizeof(gate));
    rf_gate_init(&gate, &released, false);
    (void)rf_gate_keep_open_until(&gate, UINT64_MAX);
    return sem_init(&released, 0, 0);
}

static int tear_down(void **)
{
    rf_gate_fini(&gate);
    rf_heap_sweep(&heap);
    return sem_destroy(&released);
}

static uint64_t position_of(int key)
{
    return rf_placement_hash(RF_PLACEMENT_V2, &key, sizeof(key));
}

/* The keys from 0 up to a count. */
static const struct rf_set *first_keys(int count)
{
    static uint64_t positions[RF_USED_MAX];
    for (int key = 0; key < count; key++) {
        positions[key] = position_of(key);
    }
    return rf_set_of(&heap, positions, (size_t)count);
}

static void admit(const struct rf_set *keys)
{
    rf_gate_admit(&gate, (struct rf_keys){.placement = RF_PLACEMENT_V2, .ranges = keys});
}

static int request(int key)
{
    struct regfast_permit *permit = nullptr;
    const int code = rf_gate_acquire(&gate, &key, sizeof(key), 0, &permit);
    regfast_release(permit);
    return code;
}

static void a_request_is_admitted_delayed_or_refused(void **)
{
    assert_int_equal(request(0), -ETIMEDOUT);
    assert_true(rf_gate_allow_refusals(&gate));
    admit(first_keys(1));
    rf_gate_delay(&gate, first_keys(2));
    assert_int_equal(request(0), 0);
    assert_int_equal(request(1), -ETIMEDOUT);
    assert_int_equal(request(2), REGFAST_EMISDIRECTED);
    assert_true(rf_set_equal(rf_gate_awaited(&gate, &heap), first_keys(2)));
}

static void a_key_is_busy_until_its_release(void **)
{
    constexpr int COUNT = 100;
    constexpr int SERVED = 40;
    struct regfast_permit *permits[COUNT];
    admit(first_keys(COUNT));
    for (int key = 0; key < COUNT; key++) {
        assert_int_equal(rf_gate_acquire(&gate, &key, sizeof(key), 0, &permits[key]), 0);
    }
    admit(first_keys(SERVED));
    for (int key = COUNT - 1; key >= 0; key--) {
        assert_true(rf_set_equal(rf_gate_busy(&gate, &heap), first_keys(key + 1)));
        assert_int_equal(regfast_permit_is_stopped(permits[key]), key >= SERVED);
        regfast_release(permits[key]);
        assert_int_equal(sem_trywait(&released) == 0, key >= SERVED);
    }
    assert_null(rf_gate_busy(&gate, &heap));
}

static const struct rf_set *use_twice(int count)
{
    for (int i = 0; i < 2 * count; i++) {
        assert_int_equal(request(i % count), 0);
    }
    return rf_gate_take_used(&gate, &heap);
}

static void the_uses_of_tracked_keys_are_exact_up_to_a_limit(void **)
{
    const struct rf_set *all = rf_set_all(&heap);
    admit(all);
    rf_gate_track(&gate, all);
    assert_true(rf_set_equal(use_twice(RF_USED_MAX + 2), all));
    assert_true(rf_set_equal(use_twice(RF_USED_MAX), first_keys(RF_USED_MAX)));
    rf_gate_track(&gate, first_keys(3));
    assert_true(rf_set_equal(use_twice(10), first_keys(3)));
}

static void requests_wait_for_an_overdue_step(void **)
{
    const int key = 0;
    admit(first_keys(1));
    assert_true(rf_gate_allow_refusals(&gate));
    assert_false(rf_gate_keep_open_until(&gate, 1));
    assert_int_equal(request(key), -ETIMEDOUT);
    assert_int_equal(rf_gate_serves(&gate, &key, sizeof(key)), 0);
    assert_true(rf_gate_keep_open_until(&gate, UINT64_MAX));
    assert_int_equal(request(key), 0);
}

static void only_reported_writes_are_uses_with_that_option(void **)
{
    gate.reports_writes = true;
    admit(first_keys(3));
    rf_gate_track(&gate, first_keys(3));
    const int key = 0;
    struct regfast_permit *permit = nullptr;
    assert_int_equal(rf_gate_acquire(&gate, &key, sizeof(key), 0, &permit), 0);
    regfast_permit_mark_written(permit);
    regfast_release(permit);
    assert_true(rf_set_equal(use_twice(3), first_keys(1)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_request_is_admitted_delayed_or_refused, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_key_is_busy_until_its_release, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_uses_of_tracked_keys_are_exact_up_to_a_limit, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(requests_wait_for_an_overdue_step, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_reported_writes_are_uses_with_that_option, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
