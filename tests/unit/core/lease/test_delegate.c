/* SPDX-License-Identifier: MIT
 *
 * test_delegate.c - renewals that a worker answers or refuses, against the table's own decisions.
 */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/lease/leases.h"
#include "core/value/record.h"

constexpr int TTL_S = 9;

static struct rf_lease_time now;
static struct rf_renewals renewals;
static struct rf_leases *leases;
static struct rf_lease_request held;
static struct rf_delegation *delegation;

static int execute(struct rf_lease_request request, uint64_t sequence)
{
    struct rf_lease_result result;
    uint64_t version;
    request.sequence = sequence;
    return rf_leases_write(leases, &request, nullptr, nullptr, &result, &version, nullptr);
}

static void put_and_delegate(uint64_t sequence)
{
    assert_int_equal(execute(held, sequence), 0);
    rf_delegation_release(delegation);
    delegation = rf_leases_delegate(leases, &held.lease);
    assert_non_null(delegation);
}

static bool renew(uint64_t sequence)
{
    return rf_delegation_renew(delegation, &renewals, (struct rf_renewal){sequence, now.now_ns});
}

static void wait_ms(int ms)
{
    for (int i = 0; i < ms / 100; i++) {
        now.now_ns += 100 * RF_MS;
        now.wall_us += 100 * 1000;
        rf_leases_tick(leases, now);
    }
}

static struct rf_member listed(void)
{
    struct rf_lease_view view;
    assert_true(rf_leases_find(leases, "web", "a", &view));
    return view.member;
}

static int set_up(void **)
{
    now = (struct rf_lease_time){100 * RF_S, 1000 * 1000000};
    memset(&renewals, 0, sizeof(renewals));
    leases = rf_leases_new(&(struct rf_leases_config){.name = "r", .run = 1}, now);
    rf_leases_set_gossip(leases, &(struct rf_leases_gossip){.has_exchanged = true});
    rf_leases_share_renewals(leases, &renewals);
    held = (struct rf_lease_request){
        .lease.member = {.group = "web", .id = "a", .addr = "h:1", .instance = 7, .ttl_s = TTL_S},
        .lease.token = "web",
        .is_held = true};
    delegation = nullptr;
    put_and_delegate(1);
    return 0;
}

static int tear_down(void **)
{
    rf_leases_free(leases);
    rf_delegation_release(delegation);
    return 0;
}

static void a_lease_lasts_its_ttl_from_the_last_delegated_renewal(void **)
{
    for (uint64_t sequence = 2; sequence < 10; sequence++) {
        wait_ms(3000);
        assert_true(renew(sequence));
    }
    wait_ms(TTL_S * 1000 - 100);
    assert_int_equal(listed().state, RF_MEMBER_ALIVE);
    wait_ms(300);
    assert_int_equal(listed().reason, RF_REASON_EXPIRED);
    assert_false(renew(10));
}

static void only_the_next_sequence_number_is_taken(void **)
{
    assert_false(renew(1) || renew(3));
    assert_true(renew(2) && renew(3));
    assert_int_equal(execute(held, 2), -EEXIST);
    assert_false(renew(4));
}

static void a_healthy_member_is_listed_as_its_stored_record(void **)
{
    struct rf_lease_view view;
    assert_true(rf_leases_find(leases, "web", "a", &view));
    const struct rf_member *record = rf_record_derive(&view.lease->member, &view.member);
    assert_ptr_equal(record, &view.lease->member);
    held.op = RF_LEASE_DELETE;
    assert_int_equal(execute(held, 0), 0);
    wait_ms(1000 * (RF_LEASES_DEPARTED_S + 1));
    assert_false(rf_leases_find(leases, "web", "a", &view));
    assert_true(record->state == RF_MEMBER_ALIVE && record->reason == RF_REASON_REGISTERED);
    rf_record_release(record);
}

static bool is_none(void *, const char *, const char *)
{
    return false;
}

static bool is_any(void *, const char *, const char *)
{
    return true;
}

static void a_successor_a_reload_a_revocation_and_a_deletion_recall_it(void **)
{
    struct rf_lease_request successor = held;
    successor.lease.member.instance++;
    assert_int_equal(execute(successor, 1), 0);
    assert_false(renew(2));
    successor.op = RF_LEASE_DELETE;
    assert_int_equal(execute(successor, 0), 0);

    put_and_delegate(2);
    assert_int_equal(rf_leases_revoke(leases, &(size_t){}, is_none, nullptr), 0);
    assert_false(renew(3));

    put_and_delegate(3);
    assert_int_equal(rf_leases_revoke(leases, &(size_t){}, is_any, nullptr), 1);
    assert_false(renew(4));

    put_and_delegate(4);
    held.op = RF_LEASE_DELETE;
    assert_int_equal(execute(held, 0), 0);
    assert_false(renew(5));
}

static void a_crash_counts_only_with_the_last_sequence_number(void **)
{
    assert_true(renew(2) && renew(3));
    held.sequence = 2;
    rf_leases_refused(leases, &held);
    assert_int_equal(listed().state, RF_MEMBER_ALIVE);
    held.sequence = 3;
    rf_leases_refused(leases, &held);
    assert_int_equal(listed().reason, RF_REASON_CRASHED);
    assert_int_equal(execute(held, 3), -EEXIST);
}

static void it_needs_a_majority_and_a_table_that_runs(void **)
{
    now.now_ns += RF_S;
    assert_false(renew(2));
    rf_leases_tick(leases, now);
    assert_true(renew(2));
    assert_int_equal(rf_leases_set_size(leases, 3, nullptr), 0);
    assert_false(renew(3));
}

static void refuse_for(int seconds)
{
    for (int i = 0; i < seconds; i += 3) {
        wait_ms(3000);
        rf_renewals_refuse(&renewals, &held.lease.member, now.now_ns);
    }
}

static void a_lease_outlasts_refused_renewals_by_its_ttl(void **)
{
    refuse_for(100);
    wait_ms(TTL_S * 1000);
    assert_int_equal(listed().state, RF_MEMBER_ALIVE);
    wait_ms(1200);
    assert_int_equal(listed().reason, RF_REASON_EXPIRED);
}

static void refusals_keep_a_lease_for_15_minutes_at_most(void **)
{
    refuse_for(14 * 60);
    assert_int_equal(listed().state, RF_MEMBER_ALIVE);
    refuse_for(100);
    assert_int_equal(listed().reason, RF_REASON_EXPIRED);
}

static void *renew_until_recalled(void *ret_sequence)
{
    uint64_t *sequence = ret_sequence;
    while (rf_delegation_renew(delegation, &renewals, (struct rf_renewal){*sequence + 1, 0})) {
        ++*sequence;
    }
    return nullptr;
}

static void a_recall_sees_every_renewal_that_succeeded(void **)
{
    uint64_t sequence = 1;
    for (int i = 0; i < 50; i++) {
        const uint64_t first = sequence;
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, nullptr, renew_until_recalled, &sequence), 0);
        while (rf_delegation_last(delegation).sequence == first) {
            rf_clock_sleep(RF_MS / 100);
        }
        assert_int_equal(rf_leases_revoke(leases, &(size_t){}, is_none, nullptr), 0);
        assert_int_equal(pthread_join(thread, nullptr), 0);
        assert_int_equal(execute(held, sequence - 1), -EEXIST);
        put_and_delegate(sequence);
    }
}

static void put_many(const char *token, int count)
{
    for (int i = 0; i < count; i++) {
        char id[32];
        snprintf(id, sizeof(id), "%s-%d", token, i);
        struct rf_lease_request request = held;
        request.lease.member.id = id;
        request.lease.token = token;
        assert_int_equal(execute(request, 1), 0);
    }
}

static bool is_leaked(void *context, const char *token, const char *)
{
    size_t *visits_count = context;
    ++*visits_count;
    return strcmp(token, "leaked") == 0;
}

static void a_revocation_takes_short_slices_and_misses_nothing_while_the_table_grows(void **)
{
    constexpr int COUNT = 3 * RF_REVOKE_SLICE_COUNT;
    put_many("leaked", COUNT);
    size_t cursor = 0;
    size_t ended_count = 0;
    for (int slice = 0; slice == 0 || cursor != 0; slice++) {
        size_t visits_count = 0;
        ended_count += rf_leases_revoke(leases, &cursor, is_leaked, &visits_count);
        assert_true(visits_count <= 2 * RF_REVOKE_SLICE_COUNT);
        if (slice == 1) {
            put_many("other", COUNT);
        }
    }
    assert_int_equal(ended_count, COUNT);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_healthy_member_is_listed_as_its_stored_record),
        TEST(a_lease_lasts_its_ttl_from_the_last_delegated_renewal),
        TEST(only_the_next_sequence_number_is_taken),
        TEST(a_successor_a_reload_a_revocation_and_a_deletion_recall_it),
        TEST(a_crash_counts_only_with_the_last_sequence_number),
        TEST(it_needs_a_majority_and_a_table_that_runs),
        TEST(a_lease_outlasts_refused_renewals_by_its_ttl),
        TEST(refusals_keep_a_lease_for_15_minutes_at_most),
        TEST(a_revocation_takes_short_slices_and_misses_nothing_while_the_table_grows),
        TEST(a_recall_sees_every_renewal_that_succeeded),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
