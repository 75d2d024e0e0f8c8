/* SPDX-License-Identifier: MIT
 *
 * test_marks_nomem.c - replication, expiry, limits and failed allocations of the marks.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/lease/marks.h"
#include "core/lease/rules.h"
#include "tests/support/failing_alloc.h"

constexpr int COUNT = 3;
constexpr int HOUR_S = 3600;
constexpr int DAY_S = 24 * HOUR_S;

static struct rf_lease_time now;
static struct rf_leases *registries[COUNT];
static int streams[COUNT][COUNT]; /* -1: closed */
static bool is_present;

static void set_link(int a, int b, bool is_up)
{
    for (int i = 0; i < 2; i++) {
        const int from = i == 0 ? a : b;
        const int to = i == 0 ? b : a;
        const char name[] = {(char)('a' + to), '\0'};
        if (streams[from][to] >= 0) {
            rf_leases_close(registries[from], streams[from][to]);
        }
        streams[from][to] =
            is_up ? rf_leases_open(registries[from], name, 1 + (uint64_t)to, nullptr) : -1;
    }
}

/* Returns the bytes that were sent. */
static size_t exchange(void)
{
    static uint8_t message[RF_LEASES_MESSAGE_SIZE_MAX];
    size_t total = 0;
    for (size_t before = 1; before != total;) {
        before = total;
        for (int i = 0; i < COUNT * COUNT; i++) {
            const int from = i / COUNT;
            const int to = i % COUNT;
            const size_t size = streams[from][to] < 0
                                    ? 0
                                    : rf_leases_send(registries[from], streams[from][to], message);
            if (size > 0) {
                assert_int_equal(rf_leases_receive(registries[to], streams[to][from],
                                                   rf_slice(message, size), nullptr),
                                 0);
            }
            total += size;
        }
    }
    return total;
}

static void tick(uint64_t seconds)
{
    now.now_ns += seconds * RF_S;
    now.wall_us += seconds * 1000000;
    for (int i = 0; i < COUNT; i++) {
        rf_leases_tick(registries[i], now);
    }
}

static bool is_running(void *context, const struct rf_mark *mark)
{
    (void)context, (void)mark;
    return is_present;
}

/* Jumps ahead, runs until the registries trust their view again, and ages the marks. */
static void wait_s(uint64_t seconds)
{
    constexpr int SETTLE_S = 64;
    tick(seconds - SETTLE_S);
    for (int i = 0; i < COUNT; i++) {
        const int next = (i + 1) % COUNT;
        set_link(i, next, streams[i][next] >= 0);
    }
    for (int i = 0; i < SETTLE_S; i++) {
        tick(1);
        (void)exchange();
    }
    for (int i = 0; i < COUNT; i++) {
        rf_leases_age_marks(registries[i], is_running, nullptr);
    }
    (void)exchange();
}

static int set_up(void **)
{
    now = (struct rf_lease_time){RF_S, 1000 * 1000000};
    is_present = false;
    memset(streams, -1, sizeof(streams));
    for (int i = 0; i < COUNT; i++) {
        const char name[] = {(char)('a' + i), '\0'};
        const struct rf_leases_config config = {
            .name = name, .run = 1 + (uint64_t)i, .settings.size = {.value = COUNT, .stamp = 1}};
        registries[i] = rf_leases_new(&config, now);
        rf_leases_set_gossip(registries[i], &(struct rf_leases_gossip){.has_exchanged = true});
    }
    for (int i = 0; i < COUNT; i++) {
        set_link(i, (i + 1) % COUNT, true);
    }
    (void)exchange();
    return 0;
}

static int tear_down(void **)
{
    for (int i = 0; i < COUNT; i++) {
        rf_leases_free(registries[i]);
    }
    return 0;
}

static int set(int at, const char *id, bool is_drained, const char *reason)
{
    const struct rf_mark mark = {"web", id, reason, .is_lifted = !is_drained};
    return rf_leases_set_mark(registries[at], &mark, true, &(uint64_t){}, nullptr);
}

static const struct rf_mark *find(int at, const char *id)
{
    return rf_leases_find_mark(registries[at], &(struct rf_mark){.group = "web", .id = id});
}

/* One letter for each registry: drained, lifted or unknown. */
static const char *views(const char *id)
{
    static char text[COUNT + 1];
    for (int i = 0; i < COUNT; i++) {
        const struct rf_mark *mark = find(i, id);
        text[i] = (char)(mark == nullptr ? '-' : mark->is_lifted ? 'l' : 'd');
    }
    return text;
}

static void a_mark_expires_seven_days_after_its_member_was_last_seen(void **)
{
    assert_int_equal(set(0, "x", true, nullptr), 0);
    is_present = true;
    for (int day = 0; day < 30; day++) {
        wait_s(DAY_S);
    }
    is_present = false;
    wait_s(7 * DAY_S);
    assert_string_equal(views("x"), "ddd");
    wait_s(HOUR_S);
    assert_string_equal(views("x"), "lll");
    wait_s(8 * DAY_S + HOUR_S);
    assert_string_equal(views("x"), "---");
}

static void a_registry_that_is_cut_off_lets_no_mark_expire(void **)
{
    assert_int_equal(set(0, "x", true, nullptr), 0);
    (void)exchange();
    set_link(0, 2, false);
    set_link(1, 2, false);
    for (int day = 0; day < 10; day++) {
        is_present = true;
        rf_leases_age_marks(registries[0], is_running, nullptr);
        is_present = false;
        wait_s(DAY_S);
    }
    set_link(1, 2, true);
    wait_s(HOUR_S);
    assert_string_equal(views("x"), "ddd");
}

static void a_write_is_confirmed_only_when_a_peer_has_the_mark(void **)
{
    tick(1);
    (void)exchange();
    uint64_t version;
    assert_int_equal(rf_leases_set_mark(registries[0], &(struct rf_mark){.group = "web", .id = "x"},
                                        true, &version, nullptr),
                     0);
    assert_false(rf_leases_confirmation(registries[0], version).is_confirmed);
    (void)exchange();
    assert_true(rf_leases_confirmation(registries[0], version).is_confirmed);
    assert_string_equal(views("x"), "ddd");
}

static void random_commands_and_partitions_converge(void **)
{
    static const char *const ids[] = {"w", "x", "y", "z"};
    uint64_t random = 1;
    for (int round = 0; round < 300; round++) {
        for (int i = 0; i < 12; i++) { /* the clock stands still, so stamps collide */
            random = random * 6364136223846793005U + 1442695040888963407U;
            const int at = (int)((random >> 33) % COUNT);
            if (random >> 62 == 0) {
                set_link(at, (at + 1) % COUNT, (random >> 50 & 1) != 0);
                (void)exchange();
            } else if (random >> 60 == 15) {
                rf_leases_set_panic_threshold(registries[at], (uint32_t)(random >> 40) % 101);
            } else {
                assert_int_equal(set(at, ids[random >> 44 & 3], (random >> 50 & 1) != 0, ids[at]),
                                 0);
            }
        }
        set_link(0, 1, true);
        set_link(1, 2, true);
        for (int i = 0; i < 2; i++) {
            tick(1);
            (void)exchange();
        }
        for (int at = 1; at < COUNT; at++) {
            assert_int_equal(rf_leases_status(registries[at]).settings.panic_threshold.percent,
                             rf_leases_status(registries[0]).settings.panic_threshold.percent);
            for (size_t i = 0; i < 4 && views(ids[i])[0] != '-'; i++) {
                assert_int_equal(views(ids[i])[at], views(ids[i])[0]);
                assert_string_equal(find(at, ids[i])->reason, find(0, ids[i])->reason);
            }
        }
    }
}

static void marks_and_tombstones_are_limited_and_not_sent_twice(void **)
{
    char id[16];
    for (int i = 0; i <= RF_MARK_TOMBSTONES_MAX; i++) {
        snprintf(id, sizeof(id), "old-%d", i);
        assert_int_equal(set(0, id, false, nullptr), 0);
    }
    for (int i = 0; i <= RF_MARKS_UNSHARED_MAX; i++) {
        snprintf(id, sizeof(id), "%d", i);
        assert_int_equal(set(0, id, true, nullptr), i < RF_MARKS_UNSHARED_MAX ? 0 : RF_ELIMIT);
    }
    (void)exchange();
    assert_string_equal(views("old-0"), "---");
    assert_string_equal(views("old-1"), "lll");
    assert_int_equal(set(1, "new", true, nullptr), RF_ELIMIT);
    assert_int_equal(set(1, "0", true, "another reason"), 0);
    (void)exchange();
    set_link(0, 1, true);
    assert_uint_in_range(exchange(), 1, 2000);
}

static int pin(int at, const char *group, uint64_t position, const char *id)
{
    const struct rf_mark mark = {
        .kind = RF_MARK_PIN, .group = group, .id = id, .position = position, .key = "key"};
    return rf_leases_set_mark(registries[at], &mark, true, &(uint64_t){}, nullptr);
}

static void the_kinds_of_one_member_are_separate_and_conflicts_converge(void **)
{
    struct rf_mark weight = {.kind = RF_MARK_WEIGHT, .group = "web", .id = "x"};
    assert_int_equal(set(0, "x", true, nullptr), 0);
    (void)exchange();
    for (int at = 0; at < COUNT; at++) { /* with equal stamps */
        weight.weight = 100 * (uint32_t)(at + 1);
        assert_int_equal(rf_leases_set_mark(registries[at], &weight, true, &(uint64_t){}, nullptr),
                         0);
        assert_int_equal(pin(at, "web", 7, (const char *[]){"y", "z", "x"}[at]), 0);
    }
    (void)exchange();
    assert_string_equal(views("x"), "ddd");
    for (int at = 0; at < COUNT; at++) {
        const struct rf_mark *pinned = rf_leases_find_mark(
            registries[at], &(struct rf_mark){.kind = RF_MARK_PIN, .group = "web", .position = 7});
        assert_int_equal(rf_leases_find_mark(registries[at], &weight)->weight, 300);
        assert_string_equal(pinned->id, "z");
        assert_string_equal(pinned->key, "key");
    }
}

static void pins_are_limited_in_each_group_and_leave_room_for_drains(void **)
{
    char group[16];
    for (int i = 0; i < RF_MARKS_MAX; i++) {
        snprintf(group, sizeof(group), "%d", i < RF_MARKS_UNSHARED_MAX ? i / RF_PINS_MAX : i);
        assert_int_equal(pin(0, group, (uint64_t)i, "x"), 0);
        if (i == RF_PINS_MAX - 1) {
            assert_int_equal(pin(0, group, RF_PINS_MAX, "x"), RF_ELIMIT);
            assert_int_equal(pin(0, group, 0, "another"), 0);
        }
    }
    assert_int_equal(pin(0, "web", 0, "x"), RF_ELIMIT);
    assert_int_equal(set(0, "x", true, nullptr), 0);
}

static void the_last_places_are_for_other_groups_and_listed_members(void **)
{
    for (int kind = 0; kind < RF_MARK_KINDS_COUNT; kind++) {
        const struct rf_mark mark = {.kind = kind, .group = "web", .id = "x"};
        assert_int_equal(rf_lease_check_new_mark(&mark, false, 8999, 0, nullptr), 0);
        assert_int_equal(rf_lease_check_new_mark(&mark, false, 9000, 0, nullptr), RF_ELIMIT);
        assert_int_equal(rf_lease_check_new_mark(&mark, true, 9799, 799, nullptr), 0);
        assert_int_equal(rf_lease_check_new_mark(&mark, true, 9800, 800, nullptr), RF_ELIMIT);
        assert_int_equal(rf_lease_check_new_mark(&mark, true, 9999, 0, nullptr), 0);
        assert_int_equal(rf_lease_check_new_mark(&mark, true, 10000, 0, nullptr), RF_ELIMIT);
    }
}

static void a_failed_allocation_changes_nothing(void **)
{
    assert_int_equal(set(0, "x", true, "first"), 0);
    failing_alloc_in = 1;
    const int code = set(0, "x", false, nullptr);
    assert_int_equal(failing_alloc_in, 0);
    assert_int_equal(code, -ENOMEM);
    assert_string_equal(views("x"), "d--");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_mark_expires_seven_days_after_its_member_was_last_seen),
        TEST(a_registry_that_is_cut_off_lets_no_mark_expire),
        TEST(a_write_is_confirmed_only_when_a_peer_has_the_mark),
        TEST(random_commands_and_partitions_converge),
        TEST(marks_and_tombstones_are_limited_and_not_sent_twice),
        TEST(the_kinds_of_one_member_are_separate_and_conflicts_converge),
        TEST(pins_are_limited_in_each_group_and_leave_room_for_drains),
        TEST(the_last_places_are_for_other_groups_and_listed_members),
        TEST(a_failed_allocation_changes_nothing),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
