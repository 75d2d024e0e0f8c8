/* SPDX-License-Identifier: MIT */
#include "core/os/loop.h"

#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/base/clock.h"

static sem_t iterations;

static void *run(void *loop)
{
    while (rf_loop_continues(loop)) {
        (void)sem_post(&iterations);
        rf_loop_wait(loop, &(struct pollfd){}, 1, UINT64_MAX);
    }
    return nullptr;
}

static void start(struct rf_loop *loop, const char *name)
{
    assert_int_equal(rf_loop_open(loop, nullptr), 0);
    assert_int_equal(rf_loop_start(loop, name, run, loop, nullptr), 0);
    assert_int_equal(sem_wait(&iterations), 0);
    rf_clock_sleep(RF_MS); /* so that later progress has a later time */
}

static void the_slowest_loop_is_the_watched_one_that_has_not_been_woken(void **)
{
    struct rf_loop unwatched = {.may_block = true};
    struct rf_loop first = {};
    struct rf_loop second = {};
    assert_int_equal(sem_init(&iterations, 0, 0), 0);
    start(&unwatched, "unwatched");
    start(&first, "first");
    start(&second, "second");
    assert_string_equal(rf_loop_slowest().name, "first");
    rf_loop_wake(&first);
    assert_int_equal(sem_wait(&iterations), 0);
    assert_string_equal(rf_loop_slowest().name, "second");
    rf_loop_close(&first);
    rf_loop_close(&second);
    assert_true(rf_loop_slowest().progress_ns == UINT64_MAX);
    rf_loop_close(&unwatched);
    rf_loop_close(&unwatched);
    assert_int_equal(sem_trywait(&iterations), -1); /* one wake-up has caused one iteration */
}

static void a_timeout_never_ends_before_its_deadline(void **)
{
    assert_int_equal(rf_timeout_ms(4, 5), 0);
    assert_int_equal(rf_timeout_ms(5 + RF_MS, 5), 1);
    assert_int_equal(rf_timeout_ms(6 + RF_MS, 5), 2);
    assert_int_equal(rf_timeout_ms(UINT64_MAX - 1, 0), INT32_MAX);
    assert_int_equal(rf_timeout_ms(UINT64_MAX, 0), -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_slowest_loop_is_the_watched_one_that_has_not_been_woken),
        cmocka_unit_test(a_timeout_never_ends_before_its_deadline),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
