/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "net/transport/handshakes.h"

constexpr int SLOTS_COUNT = 4;
constexpr int CLIENTS_MAX = 16;

static struct rf_handshakes handshakes;
static struct rf_prefix a, b;
static struct rf_handshake clients[CLIENTS_MAX];
static size_t clients_count;

static int set_up(void **)
{
    handshakes = (struct rf_handshakes){.slots_count = SLOTS_COUNT};
    a = b = (struct rf_prefix){};
    clients_count = 0;
    return 0;
}

static void say_hello(struct rf_prefix *prefix, size_t count, uint64_t now_ms)
{
    for (; count > 0; count--, clients_count++) {
        rf_handshakes_add(&handshakes, &clients[clients_count], prefix, now_ms * RF_MS);
        rf_handshakes_enqueue(&handshakes, &clients[clients_count]);
    }
}

/* The numbers of clients; -1: none. */
static void assert_next(uint64_t now_ms, int next, int dropped)
{
    struct rf_handshake *ended;
    assert_ptr_equal(rf_handshakes_next(&handshakes, now_ms * RF_MS, &ended),
                     next < 0 ? nullptr : &clients[next]);
    assert_ptr_equal(ended, dropped < 0 ? nullptr : &clients[dropped]);
}

static void prefixes_take_turns(void **)
{
    say_hello(&a, 3, 0);
    say_hello(&b, 1, 0);
    rf_handshakes_enqueue(&handshakes, &clients[0]);
    assert_int_equal(rf_handshakes_deadline_ns(&handshakes), 0);
    assert_next(0, 0, -1);
    assert_next(0, 3, -1);
    assert_next(0, 1, -1);
    assert_next(0, 2, -1);
    assert_next(0, -1, -1);
    rf_handshakes_enqueue(&handshakes, &clients[1]); /* a second ClientHello keeps its slot */
    assert_next(0, 1, -1);
}

static void a_burst_waits_for_slots_and_takes_only_old_ones(void **)
{
    say_hello(&a, SLOTS_COUNT + 2, 0);
    for (int i = 0; i < SLOTS_COUNT; i++) {
        assert_next(0, i, -1);
    }
    assert_next(1, -1, -1);
    assert_true(rf_handshakes_deadline_ns(&handshakes) > 1 * RF_MS); /* no busy loop */
    rf_handshakes_remove(&handshakes, &clients[2]);
    assert_next(1, SLOTS_COUNT, -1);
    assert_next(RF_HANDSHAKE_GRACE_MS - 100, -1, -1);
    assert_next(RF_HANDSHAKE_GRACE_MS, SLOTS_COUNT + 1, 0);
}

static void the_prefix_with_most_slots_loses_its_oldest(void **)
{
    say_hello(&b, 1, 0);
    say_hello(&a, SLOTS_COUNT, 0);
    for (int i = 0; i < SLOTS_COUNT; i++) {
        assert_next(0, i, -1);
    }
    say_hello(&b, 2, 0);
    assert_next(0, -1, -1);
    assert_next(10, SLOTS_COUNT + 1, 1);
    assert_next(20, -1, -1); /* now both have two */
    assert_next(30, -1, -1);
}

static void a_slot_restarts_the_deadline(void **)
{
    const uint64_t timeout_ns = RF_HANDSHAKE_TIMEOUT_MS * RF_MS;
    say_hello(&a, 2, 0);
    assert_next(4000, 0, -1);
    assert_null(rf_handshakes_expired(&handshakes, timeout_ns - 1));
    assert_ptr_equal(rf_handshakes_expired(&handshakes, timeout_ns), &clients[1]);
    rf_handshakes_remove(&handshakes, &clients[1]);
    assert_int_equal(rf_handshakes_deadline_ns(&handshakes), 4000 * RF_MS + timeout_ns);
    assert_ptr_equal(rf_handshakes_expired(&handshakes, 4000 * RF_MS + timeout_ns), &clients[0]);
    rf_handshakes_remove(&handshakes, &clients[0]);
    assert_int_equal(rf_handshakes_deadline_ns(&handshakes), UINT64_MAX);
    assert_int_equal(a.begun_count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(prefixes_take_turns, set_up),
        cmocka_unit_test_setup(a_burst_waits_for_slots_and_takes_only_old_ones, set_up),
        cmocka_unit_test_setup(the_prefix_with_most_slots_loses_its_oldest, set_up),
        cmocka_unit_test_setup(a_slot_restarts_the_deadline, set_up),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
