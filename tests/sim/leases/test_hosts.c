/* SPDX-License-Identifier: MIT
 *
 * test_hosts.c - host probing with the default TTL, packet loss and up to 10 000 hosts, on a
 * virtual clock. The faults between registries are in test_leases.c.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/hosts.h"

constexpr int REGISTRIES = 3;
constexpr int ALL = (1 << REGISTRIES) - 1;
constexpr int MEMBERS_MAX = 10000;
constexpr int TTL_MS = 30000;

/* Each member has a host of its own. */
struct member {
    unsigned cut; /* a bit for each registry that it cannot reach */
    bool drops_probes, is_paused, has_no_sequence;
    const char *meta, *addr;
    uint32_t close_grace_s, ttl_s;
    int period_ms, next_ms;
    uint64_t sequence;
    int out_ms; /* when a registry first listed it as failed; 0: never */
    bool was_silent;
};

struct registry {
    struct rf_leases *leases;
    int streams[REGISTRIES];
    struct rf_host_round round;
    size_t probes_max; /* in a round */
    size_t probes_count;
    bool is_down;
};

static struct {
    int now_ms, count;
    unsigned loss_percent; /* of a probe and its answer together */
    struct rf_random random;
    struct registry registries[REGISTRIES];
    struct member members[MEMBERS_MAX];
} world;

static struct member *const members = world.members;

static struct rf_lease_time now(void)
{
    const uint64_t ms = (uint64_t)world.now_ms + 1000;
    return (struct rf_lease_time){ms * RF_MS, ms * 1000};
}

static void renew(int number, struct rf_leases *leases)
{
    struct member *member = &members[number];
    char id[16], addr[32];
    snprintf(id, sizeof(id), "%d", number);
    snprintf(addr, sizeof(addr), "[fd00::%d]:80", number);
    const struct rf_lease_request request = {
        .lease = {.member = {.group = "web",
                             .id = id,
                             .addr = member->addr != nullptr ? member->addr : addr,
                             .instance = 1,
                             .ttl_s = MAX(member->ttl_s, TTL_MS / 1000),
                             .meta = member->meta},
                  .close_grace_s = member->close_grace_s},
        .sequence = member->has_no_sequence ? 0 : ++member->sequence};
    struct rf_lease_result result;
    uint64_t version;
    assert_int_equal(
        rf_leases_write(leases, &request, nullptr, nullptr, &result, &version, nullptr), 0);
    member->next_ms = world.now_ms + member->period_ms;
}

static void run_member(int number)
{
    const struct member *member = &members[number];
    for (int i = 0; i < REGISTRIES && !member->is_paused && member->next_ms <= world.now_ms; i++) {
        const int slot = (number + i) % REGISTRIES;
        if ((member->cut >> slot & 1) == 0 && !world.registries[slot].is_down) {
            renew(number, world.registries[slot].leases);
        }
    }
}

static void probe(int slot)
{
    struct registry *registry = &world.registries[slot];
    for (size_t i = 0; i < registry->round.count; i++) {
        const char *host = registry->round.hosts[i].text;
        const struct member *member = &members[strtol(host + strlen("fd00::"), nullptr, 10)];
        const bool is_lost = rf_random_below(&world.random, 100) < world.loss_percent;
        rf_leases_report_probe(registry->leases, host,
                               !is_lost && !member->drops_probes && (member->cut >> slot & 1) == 0);
    }
    rf_leases_probe_hosts(registry->leases, registry->probes_max, &registry->round);
    assert_true(registry->round.count <= registry->probes_max);
    registry->probes_count += registry->round.count;
}

static void send_all(int from, int to)
{
    static uint8_t buffer[RF_LEASES_MESSAGE_SIZE_MAX];
    const struct registry *sender = &world.registries[from];
    const struct registry *receiver = &world.registries[to];
    for (size_t size; (size = rf_leases_send(sender->leases, sender->streams[to], buffer)) > 0;) {
        const struct rf_slice message = rf_slice(buffer, size);
        assert_int_equal(
            rf_leases_receive(receiver->leases, receiver->streams[from], message, nullptr), 0);
    }
}

static void note_failures(struct rf_leases *leases)
{
    for (struct rf_lease_view view; rf_leases_peek_change(leases, &view);
         rf_leases_consume_change(leases)) {
        struct member *member = &members[strtol(view.member.id, nullptr, 10)];
        if (view.member.state == RF_MEMBER_FAILED && member->out_ms == 0) {
            member->out_ms = world.now_ms;
            member->was_silent = rf_text_is_equal(view.member.output, RF_HOST_SILENT_TEXT);
        }
    }
}

static void run_registry(int slot)
{
    probe(slot);
    for (int peer = 0; peer < REGISTRIES; peer++) {
        if (peer != slot && !world.registries[peer].is_down) {
            send_all(slot, peer);
        }
    }
    note_failures(world.registries[slot].leases);
}

static void run(int duration_ms)
{
    for (const int end_ms = world.now_ms + duration_ms; world.now_ms < end_ms;) {
        world.now_ms += RF_HOSTS_ROUND_MS;
        for (int slot = 0; slot < REGISTRIES; slot++) {
            rf_leases_tick(world.registries[slot].leases, now());
        }
        for (int number = 0; number < world.count; number++) {
            run_member(number);
        }
        for (int slot = 0; slot < REGISTRIES; slot++) {
            if (!world.registries[slot].is_down) {
                run_registry(slot);
            }
        }
    }
}

/* `probing` has a bit for each registry with the option. */
static void start_with(int count, unsigned probing)
{
    static const char *const names[] = {"r0", "r1", "r2"};
    for (int slot = 0; slot < REGISTRIES; slot++) {
        struct registry *registry = &world.registries[slot];
        const struct rf_leases_config config = {.name = names[slot],
                                                .run = (uint64_t)slot + 1,
                                                .host_probe_port = probing >> slot & 1 ? 9 : 0};
        registry->leases = rf_leases_new(&config, now());
        registry->probes_max = RF_HOSTS_PROBES_MAX;
        rf_leases_set_gossip(registry->leases,
                             &(struct rf_leases_gossip){.has_exchanged = true, .seeds_count = 2});
        for (int peer = 0; peer < REGISTRIES; peer++) {
            if (peer != slot) {
                registry->streams[peer] =
                    rf_leases_open(registry->leases, names[peer], (uint64_t)peer + 1, nullptr);
            }
        }
    }
    world.count = count;
    for (int number = 0; number < count; number++) {
        members[number].period_ms = MAX(members[number].period_ms, 5000);
        members[number].next_ms = number * 5000 / count;
    }
    run(TTL_MS + 2000);
}

static void start(int count)
{
    start_with(count, ALL);
}

static int tear_down(void **)
{
    for (int slot = 0; slot < REGISTRIES; slot++) {
        rf_leases_free(world.registries[slot].leases);
    }
    memset(&world, 0, sizeof(world));
    return 0;
}

/* Cuts off the first `count` members, and reconnects the others. */
static void cut(int count, int duration_ms)
{
    for (int number = 0; number < world.count; number++) {
        members[number].cut = number < count ? ALL : 0;
    }
    run(duration_ms);
}

/* Cuts off a member, and returns the time until it is out. */
static int time_to_fail(int number)
{
    const int begin_ms = world.now_ms;
    members[number].cut = ALL;
    while (members[number].out_ms == 0 && world.now_ms < begin_ms + 2 * TTL_MS) {
        run(RF_HOSTS_ROUND_MS);
    }
    return world.now_ms - begin_ms;
}

static int count_failed(void)
{
    int count = 0;
    for (int number = 0; number < world.count; number++) {
        count += members[number].out_ms != 0;
    }
    return count;
}

static const struct rf_hosts_status *status(void)
{
    static struct rf_hosts_status result;
    rf_leases_hosts_status(world.registries[0].leases, &result);
    return &result;
}

#define assert_keeps_ttl(number) \
    assert_uint_in_range(time_to_fail(number), TTL_MS - 5000, TTL_MS + 4000)

/* ---- hosts that are out ---- */

static void a_host_is_out_each_time_that_it_goes_silent(void **)
{
    start(4);
    for (int i = 0; i < 20; i++) {
        assert_uint_in_range(time_to_fail(0), 3000, 5700);
        assert_true(members[0].was_silent && count_failed() == 1);
        run(1300 * i);
        cut(0, 6000 + 300 * i);
        members[0].out_ms = 0;
    }
}

static void a_member_chooses_its_timeout(void **)
{
    members[0].meta = "exclusive-handover=0.5\n";
    members[1].meta = "exclusive-handover=0.5\nhost-timeout=6\n";
    members[2].meta = "host-timeout=22\n";
    members[3].meta = "host-timeout=1\n";
    members[4].meta = "host-timeout=30\n";
    members[5].meta = "host-timeout=20s\n";
    members[6].has_no_sequence = true;
    start(20);
    members[7].close_grace_s = 9; /* only a renewal states it */
    assert_uint_in_range(time_to_fail(0), 10000, 11300);
    assert_uint_in_range(time_to_fail(1), 6000, 7300);
    assert_uint_in_range(time_to_fail(2), 22000, 23300);
    assert_uint_in_range(time_to_fail(3), 3000, 5700);
    assert_uint_in_range(time_to_fail(7), 12000, 13300);
    for (int number = 4; number <= 6; number++) {
        assert_keeps_ttl(number);
        assert_false(members[number].was_silent);
    }
}

static void hosts_that_fail_with_their_registry_are_out(void **)
{
    members[3].close_grace_s = 15;
    start(6);
    world.registries[0].is_down = true;
    members[3].cut = ALL;
    assert_uint_in_range(time_to_fail(0), 7500, 8500);
    assert_uint_in_range(time_to_fail(3), 9500, 12000);
    assert_int_equal(count_failed(), 2);
}

static void ten_thousand_hosts_cost_a_thousand_probes_a_second(void **)
{
    start(MEMBERS_MAX);
    size_t most = 0;
    for (int second = 0; second < 10; second++) {
        world.registries[0].probes_count = 0;
        run(1000);
        most = MAX(most, world.registries[0].probes_count);
    }
    int worst_ms = 0;
    for (int i = 0; i < 20; i++) {
        const int time_ms = time_to_fail((int)rf_random_below(&world.random, MEMBERS_MAX));
        worst_ms = MAX(worst_ms, time_ms);
    }
    print_message("%zu routine probes a second; a silent host is out within %d ms\n", most,
                  worst_ms);
    assert_uint_in_range(most, 900, 1000);
    assert_uint_in_range(worst_ms, 3000, 12000);
    assert_int_equal(count_failed(), 20);
}

static void a_rack_of_a_large_group_is_out(void **)
{
    start(MEMBERS_MAX);
    cut(100, 12000);
    assert_int_equal(count_failed(), 100);
}

static void a_member_that_renews_rarely_is_out_when_it_is_overdue(void **)
{
    members[0] = (struct member){.ttl_s = 90, .period_ms = 30000};
    start(4);
    assert_uint_in_range(time_to_fail(0), 28000, 30000);
}

static void hosts_with_long_timeouts_make_room_for_other_suspects(void **)
{
    for (int number = 0; number < 128; number++) {
        members[number] = (struct member){.ttl_s = 600, .meta = "host-timeout=300\n"};
    }
    start(800);
    cut(128, TTL_MS);
    assert_uint_in_range(time_to_fail(500), 3000, 5700);
}

/* ---- hosts that stay ---- */

static void a_change_between_renewals_does_not_make_the_next_one_overdue(void **)
{
    members[0].period_ms = 10000;
    start(4);
    renew(0, world.registries[0].leases);
    members[0].drops_probes = true;
    run(TTL_MS);
    assert_int_equal(count_failed(), 0);
}

static void paused_members_stay_under_packet_loss(void **)
{
    start(50);
    world.loss_percent = 36; /* 20 % in each direction */
    for (int turn = 0; turn < 100; turn++) {
        for (int number = 0; number < world.count; number++) {
            members[number].is_paused = number % 3 == turn % 3;
        }
        run(20000);
    }
    assert_int_equal(count_failed(), 0);
}

static void short_silences_do_not_add_up(void **)
{
    start(8);
    members[0].is_paused = true;
    for (int i = 0; i < 6; i++) {
        cut(3, 2900);
        cut(0, 400);
    }
    assert_int_equal(count_failed(), 0);
}

static void hosts_behind_a_firewall_stay_and_are_named(void **)
{
    members[0].drops_probes = true;
    members[2].period_ms = 14000;
    start(8);
    assert_true(status()->count == 8 && status()->unproven_count == 1);
    assert_string_equal(status()->named[0].text, "fd00::0");
    members[0].is_paused = members[1].drops_probes = members[2].drops_probes = true;
    run(7000);
    members[1].is_paused = true; /* it has renewed during the silence */
    run(15000);
    assert_int_equal(count_failed(), 0);
    assert_int_equal(status()->unproven_count, 3);
    for (int number = 0; number < 3; number++) {
        members[number].drops_probes = members[number].is_paused = false;
    }
    run(6000);
    assert_int_equal(status()->unproven_count, 0);
}

static void one_registry_that_reaches_a_host_keeps_it(void **)
{
    start(6);
    members[0].cut = 3;
    members[0].is_paused = true;
    run(20000);
    assert_int_equal(count_failed(), 0);
}

static void a_registry_without_the_option_keeps_all(void **)
{
    start_with(6, 3);
    assert_keeps_ttl(0);
    world.registries[2].is_down = true;
    assert_keeps_ttl(1);
}

static void a_minority_keeps_all(void **)
{
    start(6);
    world.registries[1].is_down = world.registries[2].is_down = true;
    cut(1, 20000);
    assert_int_equal(count_failed(), 0);
}

static void a_registry_without_descriptors_does_not_vote(void **)
{
    members[0].period_ms = 15000;
    start(6);
    cut(1, 5000);
    world.registries[1].probes_max = 0;
    run(15000);
    assert_int_equal(count_failed(), 0);
}

/* `*state` is the number of members. */
static void members_return_from_an_outage_one_by_one(void **state)
{
    start(*(int *)*state);
    for (int duration_ms = 5000; duration_ms < 20000; duration_ms += 14000) {
        cut(world.count, duration_ms);
        cut(2, 12000);
        cut(0, TTL_MS + 10000);
        assert_int_equal(count_failed(), 0);
    }
}

static void an_outage_that_spreads_removes_no_member(void **state)
{
    start(*(int *)*state);
    for (int count = 1; count <= 12; count++) {
        cut(count, 800);
    }
    cut(world.count, 7000);
    cut(0, 6000);
    assert_int_equal(count_failed(), 0);
}

static void a_slow_outage_removes_at_most_half_of_a_group(void **)
{
    start(6);
    for (int count = 1; count <= 6; count++) {
        cut(count, 7000);
    }
    assert_int_equal(count_failed(), 3);
}

static void only_the_present_addresses_are_probed(void **)
{
    start(4);
    members[0].addr = "[fd00::1]:81";
    members[2].addr = "127.0.0.1:80";
    members[3].addr = "[fd00::3]:9";
    run(5000);
    assert_int_equal(status()->count, 1);
    cut(2, 4 * TTL_MS);
    assert_true(status()->count == 0 && status()->unproven_count == 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, tear_down)
#define SIZED(name, count) \
    cmocka_unit_test_prestate_setup_teardown(name, nullptr, tear_down, &(int){count})

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_host_is_out_each_time_that_it_goes_silent),
        TEST(a_member_chooses_its_timeout),
        TEST(hosts_that_fail_with_their_registry_are_out),
        TEST(ten_thousand_hosts_cost_a_thousand_probes_a_second),
        TEST(a_rack_of_a_large_group_is_out),
        TEST(a_member_that_renews_rarely_is_out_when_it_is_overdue),
        TEST(hosts_with_long_timeouts_make_room_for_other_suspects),
        TEST(a_change_between_renewals_does_not_make_the_next_one_overdue),
        TEST(paused_members_stay_under_packet_loss),
        TEST(short_silences_do_not_add_up),
        TEST(hosts_behind_a_firewall_stay_and_are_named),
        TEST(one_registry_that_reaches_a_host_keeps_it),
        TEST(a_registry_without_the_option_keeps_all),
        TEST(a_minority_keeps_all),
        TEST(a_registry_without_descriptors_does_not_vote),
        SIZED(members_return_from_an_outage_one_by_one, 6),
        SIZED(members_return_from_an_outage_one_by_one, MEMBERS_MAX),
        SIZED(an_outage_that_spreads_removes_no_member, 12),
        SIZED(an_outage_that_spreads_removes_no_member, 1000),
        TEST(a_slow_outage_removes_at_most_half_of_a_group),
        TEST(only_the_present_addresses_are_probed),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
