/* SPDX-License-Identifier: MIT */
#include "client/c/connection/lock.h"

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/clock.h"

static struct rf_lock *lock;
static struct rf_error err;
static bool has_changed; /* written by the thread that holds the lock */

static uint64_t in_ms(uint64_t ms)
{
    return rf_clock_ns() + ms * RF_MS;
}

static int open_lock(void **)
{
    has_changed = false;
    return rf_lock_new(&lock, &err);
}

static int free_lock(void **)
{
    rf_lock_free(lock);
    return 0;
}

static void *change(void *context)
{
    assert_int_equal(rf_lock_acquire(lock, UINT64_MAX, nullptr), 0);
    has_changed = true;
    rf_lock_notify_change(lock);
    rf_lock_release(lock);
    return context;
}

static void a_thread_waits_for_the_lock_no_longer_than_it_wants(void **)
{
    assert_int_equal(rf_lock_acquire(lock, in_ms(1000), &err), 0);
    assert_int_equal(rf_lock_acquire(lock, in_ms(1), &err), -ETIMEDOUT);
    assert_string_equal(err.text, "timed out waiting for other threads to release the client");
    assert_false(rf_lock_try_acquire(lock));
    rf_lock_release(lock);
    assert_true(rf_lock_try_acquire(lock));
    rf_lock_release(lock);
    assert_int_equal(rf_lock_acquire(lock, in_ms(1000), &err), 0);
    rf_lock_release(lock);
}

static void a_change_wakes_who_waits_for_it_and_lets_others_in_meanwhile(void **)
{
    pthread_t thread;
    assert_int_equal(rf_lock_acquire(lock, in_ms(1000), &err), 0);
    assert_int_equal(pthread_create(&thread, nullptr, change, nullptr), 0);
    const uint64_t end_ns = in_ms(60 * 1000);
    while (!has_changed && rf_clock_ns() < end_ns) {
        assert_int_equal(rf_lock_wait_change(lock, end_ns, &err), 0);
    }
    assert_true(has_changed);
    rf_lock_release(lock);
    assert_int_equal(pthread_join(thread, nullptr), 0);
}

static void *wait_for_change(void *context)
{
    *(int *)context = rf_lock_acquire(lock, UINT64_MAX, nullptr);
    has_changed = true;
    while (*(int *)context == 0) {
        *(int *)context = rf_lock_wait_change(lock, in_ms(60 * 1000), nullptr);
    }
    return nullptr;
}

static void a_closed_lock_ends_all_waiting_and_lets_nobody_in(void **)
{
    pthread_t thread;
    int code = 0;
    assert_int_equal(pthread_create(&thread, nullptr, wait_for_change, &code), 0);
    for (bool is_waiting = false; !is_waiting;) {
        assert_int_equal(rf_lock_acquire(lock, in_ms(60 * 1000), &err), 0);
        is_waiting = has_changed;
        rf_lock_release(lock);
    }
    rf_lock_close(lock);
    assert_int_equal(rf_lock_ref(lock, &err), -ESHUTDOWN);
    rf_lock_drain(lock);
    assert_false(rf_lock_try_acquire(lock));
    assert_int_equal(pthread_join(thread, nullptr), 0);
    assert_int_equal(code, -ESHUTDOWN);
    assert_int_equal(rf_lock_acquire(lock, in_ms(1000), &err), -ESHUTDOWN);
    assert_int_equal(rf_lock_ref(lock, &err), -ESHUTDOWN);
    assert_string_equal(err.text, "another thread is closing the client");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_thread_waits_for_the_lock_no_longer_than_it_wants,
                                        open_lock, free_lock),
        cmocka_unit_test_setup_teardown(
            a_change_wakes_who_waits_for_it_and_lets_others_in_meanwhile, open_lock, free_lock),
        cmocka_unit_test_setup_teardown(a_closed_lock_ends_all_waiting_and_lets_nobody_in,
                                        open_lock, free_lock),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
