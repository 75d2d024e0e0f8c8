/* SPDX-License-Identifier: MIT
 *
 * test_hold.c - how long a hold lasts, on a virtual clock.
 */
#include "net/source/etcd/hold.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/lease/rules.h"

constexpr int TTL_S = 10;

static const struct rf_etcd_keys no_keys;
static struct rf_etcd_gaps gaps;
static struct rf_etcd_hold hold;
static uint64_t now_ns;

static void on_changed(struct rf_etcd_hold *changed, const struct rf_etcd_kept *kept, bool is_kept)
{
    (void)changed, (void)kept, (void)is_kept;
}

static void expire(const char *id)
{
    const struct rf_member member = {.id = id, .addr = "10.0.0.1:80", .ttl_s = TTL_S};
    const struct rf_source_group report = {.members = &member, .count = 1};
    struct rf_group_state saved = {};
    assert_true(rf_group_state_apply(&saved, &report, RF_MEMBER_ETCD));
    assert_true(rf_etcd_hold_restore(&hold, &no_keys, &saved, nullptr, now_ns));
    rf_group_state_release(&saved);
}

static int set_up(void **)
{
    gaps = (struct rf_etcd_gaps){};
    hold = (struct rf_etcd_hold){.changed = on_changed, .gaps = &gaps};
    now_ns = 1000 * RF_S;
    expire("a");
    return 0;
}

static int tear_down(void **)
{
    rf_etcd_hold_reset(&hold, &no_keys);
    return 0;
}

static enum rf_etcd_hold_state pass(enum rf_etcd_silence silence, uint64_t seconds)
{
    rf_etcd_hold_judge(&hold, silence, now_ns);
    now_ns += seconds * RF_S;
    return rf_etcd_hold_advance(&hold, now_ns);
}

static void test_an_expiry_without_silence_is_released_at_once(void **)
{
    assert_int_equal(rf_etcd_hold_advance(&hold, now_ns), RF_ETCD_UNJUDGED);
    assert_int_equal(pass(RF_ETCD_NOT_SILENT, 0), RF_ETCD_RELEASED);
}

static void test_a_hold_ends_after_one_wait_without_silence_in_total(void **)
{
    for (int i = 0; i < TTL_S; i++) {
        assert_int_equal(pass(RF_ETCD_SILENT, 60), RF_ETCD_HELD);
        assert_int_equal(pass(RF_ETCD_NOT_SILENT, 1),
                         i + 1 < TTL_S ? RF_ETCD_HELD : RF_ETCD_RELEASED);
    }
}

static void test_a_hold_has_a_limit(void **)
{
    assert_int_equal(pass(RF_ETCD_SILENT, RF_LEASE_HOLD_S_MAX - 1), RF_ETCD_HELD);
    assert_int_equal(pass(RF_ETCD_SILENT, 1), RF_ETCD_RELEASED);
}

static void test_a_pause_or_another_silent_expiry_restarts_the_wait(void **)
{
    (void)pass(RF_ETCD_SILENT, 1);
    (void)pass(RF_ETCD_NOT_SILENT, TTL_S - 1);
    expire("b");
    (void)pass(RF_ETCD_SILENT, 1);
    assert_int_equal(pass(RF_ETCD_NOT_SILENT, TTL_S - 1), RF_ETCD_HELD);
    gaps.resumed_ns = now_ns += 100 * RF_S;
    assert_int_equal(pass(RF_ETCD_NOT_SILENT, TTL_S - 1), RF_ETCD_HELD);
    assert_int_equal(pass(RF_ETCD_NOT_SILENT, 1), RF_ETCD_RELEASED);
}

static void test_a_failing_sample_holds_for_one_wait(void **)
{
    assert_int_equal(pass(RF_ETCD_SILENCE_UNKNOWN, TTL_S - 1), RF_ETCD_HELD);
    expire("b");
    assert_int_equal(pass(RF_ETCD_SILENCE_UNKNOWN, 1), RF_ETCD_RELEASED);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_an_expiry_without_silence_is_released_at_once),
        TEST(test_a_hold_ends_after_one_wait_without_silence_in_total),
        TEST(test_a_hold_has_a_limit),
        TEST(test_a_pause_or_another_silent_expiry_restarts_the_wait),
        TEST(test_a_failing_sample_holds_for_one_wait),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
