/* SPDX-License-Identifier: MIT
 *
 * test_outage.c - how the lease state machine counts the hosts of late members, and at what cost.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/lease/leases.h"
#include "core/lease/rules.h"

constexpr int TTL_S = 60;
constexpr int MEMBERS = 1000;

static struct rf_lease_time now = {RF_S, 1000 * 1000000};
static size_t examined_count; /* of addresses */

bool __real_rf_lease_hosts_add(struct rf_lease_hosts *hosts, const char *addr);
bool __wrap_rf_lease_hosts_add(struct rf_lease_hosts *hosts, const char *addr);

bool __wrap_rf_lease_hosts_add(struct rf_lease_hosts *hosts, const char *addr)
{
    examined_count++;
    return __real_rf_lease_hosts_add(hosts, addr);
}

static void wait_s(struct rf_leases *leases, int seconds)
{
    for (int i = 0; i < seconds * 1000 / RF_LEASES_TICK_MS; i++) {
        now.now_ns += RF_LEASES_TICK_MS * RF_MS;
        now.wall_us += RF_LEASES_TICK_MS * 1000;
        rf_leases_tick(leases, now);
    }
}

static int admit(void *, struct rf_lease *, bool, struct rf_error *)
{
    return 0;
}

static void put(struct rf_leases *leases, int host, int port)
{
    char addr[32];
    snprintf(addr, sizeof(addr), "10.0.0.%d:%d", host, port);
    const struct rf_lease_request request = {
        .lease.member = {.group = "web", .id = addr, .addr = addr, .ttl_s = TTL_S, .instance = 1}};
    struct rf_lease_result result;
    struct rf_error err = {};
    uint64_t version;
    assert_int_equal(rf_leases_write(leases, &request, admit, nullptr, &result, &version, &err), 0);
}

/* Host 1 gets many members, and each further host gets one. */
static struct rf_leases *registry_with_hosts(int hosts_count)
{
    struct rf_leases *leases =
        rf_leases_new(&(struct rf_leases_config){.name = "r", .run = 1}, now);
    assert_non_null(leases);
    rf_leases_set_gossip(leases, &(struct rf_leases_gossip){.has_exchanged = true});
    for (int port = 1; port <= MEMBERS; port++) {
        put(leases, 1, port);
    }
    for (int host = 2; host <= hosts_count; host++) {
        put(leases, host, 1);
    }
    return leases;
}

static void late_members_are_not_scanned_at_each_tick(void **)
{
    for (int hosts_count = 1; hosts_count <= RF_LEASE_SILENT_HOSTS_MIN; hosts_count++) {
        struct rf_leases *leases = registry_with_hosts(hosts_count);
        examined_count = 0;
        wait_s(leases, TTL_S / 2);
        for (int port = 1; port < TTL_S / 2; port++) { /* a few members renew meanwhile */
            put(leases, 1, port);
            wait_s(leases, 1);
        }
        assert_uint_in_range(examined_count, 1, 5 * MEMBERS);
        wait_s(leases, 3);
        assert_int_equal(rf_leases_status(leases).holds_count,
                         hosts_count == RF_LEASE_SILENT_HOSTS_MIN);
        rf_leases_free(leases);
    }
}

static void a_host_that_is_late_after_the_others_starts_a_hold(void **)
{
    struct rf_leases *leases = registry_with_hosts(2);
    wait_s(leases, 10);
    put(leases, 3, 1);
    wait_s(leases, TTL_S - 5);
    assert_int_equal(rf_leases_status(leases).holds_count, 1);
    rf_leases_free(leases);
}

static void a_hold_ends_when_the_third_host_renews(void **)
{
    struct rf_leases *leases = registry_with_hosts(3);
    wait_s(leases, TTL_S + 5);
    assert_int_equal(rf_leases_status(leases).holds_count, 1);
    for (int second = 0; second < TTL_S + 5; second++) {
        put(leases, 3, 1);
        wait_s(leases, 1);
    }
    assert_int_equal(rf_leases_status(leases).holds_count, 0);
    rf_leases_free(leases);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(late_members_are_not_scanned_at_each_tick),
        cmocka_unit_test(a_host_that_is_late_after_the_others_starts_a_hold),
        cmocka_unit_test(a_hold_ends_when_the_third_host_renews),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
