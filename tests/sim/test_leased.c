/* SPDX-License-Identifier: MIT
 *
 * test_leased.c - Leased members in a cluster of three registries and two services, on a virtual
 * clock.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "gossip/codec/serf_message.h"
#include "tests/sim/cluster/cluster.h"

enum { REGISTRIES = 3, NODES = 5, TTL_S = 10, MANY = 300 };

static struct rf_sim sim;
static uint64_t seed;
static size_t ends_count; /* leaves and failures of leased members, seen by any registry */

static void count_ends(struct rf_sim *cluster, size_t observer, const struct rf_output *output,
                       void *context)
{
    (void)cluster;
    (void)context;
    ends_count += observer < REGISTRIES && output->is_leased && output->status != RF_SERF_ALIVE;
}

static int start(void **state)
{
    (void)state;
    rf_sim_init(&sim, seed);
    sim.registries_count = REGISTRIES;
    sim.config.hosts_leased = true;
    sim.on_member = count_ends;
    ends_count = 0;
    rf_sim_start(&sim, NODES);
    rf_sim_acquaint(&sim);
    return 0;
}

static int end(void **state)
{
    (void)state;
    for (size_t i = 0; i < NODES; i++) {
        if (sim.nodes[i].serf != NULL) {
            rf_serf_check(sim.nodes[i].serf);
        }
    }
    rf_sim_fini(&sim);
    return 0;
}

static void run_s(uint64_t seconds)
{
    rf_sim_run(&sim, seconds * RF_SIM_S);
}

static struct rf_guest_order request_of(enum rf_guest_op op, int number)
{
    struct rf_guest_order order = {.op = op, .group = "web", .addr = "10.9.9.9:80", .ttl_s = TTL_S};
    (void)snprintf(order.id, sizeof(order.id), "guest-%d", number);
    return order;
}

static int carry_out(size_t index, struct rf_guest_order *order)
{
    int code;
    while ((code = rf_sim_leased_request(&sim, index, order)) == -EINPROGRESS) {
        rf_sim_run(&sim, 5 * RF_SIM_MS);
    }
    return code;
}

/* Returns the index of the host, or an error. */
static int ask(size_t index, enum rf_guest_op op, int number)
{
    struct rf_guest_order order = request_of(op, number);
    const int code = carry_out(index, &order);
    return code < 0 ? code : (int)rf_sim_index(&sim, order.via, strlen(order.via));
}

/* Registers leased member 0 at node 0, and waits until all nodes have it. */
static void settle_one(void)
{
    assert_int_equal(ask(0, RF_GUEST_PUT, 0), 0);
    run_s(4);
    assert_int_equal(ask(0, RF_GUEST_RENEW, 0), 0);
}

/* Leased members with that status, summed over the running registries. */
static size_t seen_as(enum rf_serf_status status)
{
    size_t count = 0;
    for (size_t i = 0; i < REGISTRIES; i++) {
        struct rf_serf_member_view member;
        size_t cursor = 0;
        while (sim.nodes[i].serf != NULL &&
               rf_serf_member_next(sim.nodes[i].serf, &cursor, &member)) {
            count += member.is_leased && member.status == status;
        }
    }
    return count;
}

static bool is_host_missed(const struct rf_sim *cluster)
{
    return rf_sim_status(cluster, 1, 0) >= RF_SERF_LEFT;
}

static void await_missing_host(void)
{
    assert_true(rf_sim_run_until(&sim, is_host_missed, RF_SIM_MINUTE));
}

static void a_leased_member_leaves_when_its_time_ends_and_is_removed(void **state)
{
    (void)state;
    settle_one();
    run_s(TTL_S - 1);
    assert_int_equal(seen_as(RF_SERF_ALIVE), 3);
    run_s(2);
    assert_int_equal(seen_as(RF_SERF_LEFT), 3);
    assert_int_equal(ask(1, RF_GUEST_RENEW, 0), RF_ENOTFOUND);
    run_s(340);
    assert_int_equal(RF_SIM_SUM(&sim, leased_members), 0);
}

static void renewals_at_any_registry_keep_it_though_packets_are_lost(void **state)
{
    (void)state;
    settle_one();
    sim.network.loss_ppm = 20 * RF_SIM_PERCENT;
    sim.network.duplicate_ppm = 20 * RF_SIM_PERCENT;
    for (size_t i = 0; i < 100; i++) {
        assert_uint_in_range(ask(i % REGISTRIES, RF_GUEST_PUT, 0), 0, REGISTRIES - 1);
        run_s(3);
    }
    assert_int_equal(ends_count, 0);
    assert_uint_in_range(RF_SIM_SUM(&sim, leases_taken_over), 0, 10);
}

static void hundreds_are_taken_over_and_disturb_no_probe(void **state)
{
    (void)state;
    for (int i = 0; i < MANY; i++) {
        assert_int_equal(ask(0, RF_GUEST_PUT, i), 0);
    }
    run_s(1);
    rf_sim_crash(&sim, 0);
    await_missing_host();
    run_s(TTL_S - 2);
    const uint64_t begun_ns = sim.now_ns;
    for (int i = 0; i < MANY; i++) {
        assert_int_equal(ask(1, RF_GUEST_PUT, i), 1);
    }
    assert_int_equal(sim.now_ns, begun_ns);
    run_s(TTL_S - 1);
    assert_int_equal(seen_as(RF_SERF_ALIVE), 2 * MANY);
    assert_int_equal(ends_count, 0);
    assert_uint_in_range(RF_SIM_SUM(&sim, swim.suspicions), 1, NODES - 1);
    assert_int_equal(rf_serf_isolated_ns(sim.nodes[2].serf), 0);
    assert_int_equal(rf_serf_rejoin_count(sim.nodes[2].serf), 1);
}

static void hundreds_of_new_ones_delay_no_query_and_no_broadcast_of_a_node(void **state)
{
    (void)state;
    for (int i = 0; i < MANY; i++) {
        assert_int_equal(ask(0, RF_GUEST_PUT, i), 0);
    }
    const struct rf_serf_message query = {
        .type = RF_SERF_QUERY,
        .query = {.ltime = 1, .address = sim.nodes[1].address, .name = rf_slice_text("deploy")}};
    uint8_t bytes[256];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    rf_pack_byte(&packer, RF_MESSAGE_USER);
    assert_true(rf_serf_message_encode(&query, &packer) > 0);
    rf_sim_inject(&sim, 0, bytes, packer.size);
    assert_int_equal(RF_SIM_SUM(&sim, query_queue_depth), 1);
    rf_sim_set_meta(&sim, 4, "unhealthy");
    run_s(3);
    assert_int_equal(RF_SIM_SUM(&sim, query_queue_depth), 0);
    assert_int_equal(RF_SIM_SUM(&sim, swim.queue_depth), 0);
}

static void an_orphan_ends_at_the_same_time_on_a_registry_that_starts_late(void **state)
{
    (void)state;
    settle_one();
    rf_sim_kill(&sim, 0);
    await_missing_host();
    run_s(TTL_S - 3);
    rf_sim_restart(&sim, 2);
    rf_sim_join(&sim, 2, 1);
    run_s(2);
    assert_int_equal(seen_as(RF_SERF_ALIVE), 2);
    run_s(3);
    assert_int_equal(seen_as(RF_SERF_FAILED), 2);
}

static void a_host_that_leaves_ends_no_leased_member_and_the_orphan_can_be_deleted(void **state)
{
    (void)state;
    settle_one();
    rf_sim_run(&sim, TTL_S * RF_SIM_S - 100 * RF_SIM_MS);
    rf_sim_leave(&sim, 0);
    assert_int_equal(ask(0, RF_GUEST_PUT, 0), -ESHUTDOWN);
    run_s(TTL_S - 1);
    assert_int_equal(ends_count, 0);
    rf_sim_kill(&sim, 0);
    assert_int_equal(ask(1, RF_GUEST_DELETE, 0), 0);
    run_s(1);
    assert_int_equal(seen_as(RF_SERF_LEFT), 2);
}

static void a_host_that_restarts_keeps_it_for_one_time_to_live(void **state)
{
    (void)state;
    settle_one();
    run_s(5);
    rf_sim_restart(&sim, 0);
    rf_sim_join(&sim, 0, 4);
    run_s(TTL_S - 1);
    assert_int_equal(seen_as(RF_SERF_ALIVE), 3);
    run_s(2);
    assert_int_equal(seen_as(RF_SERF_LEFT), 3);
}

static void a_host_that_takes_no_requests_hands_it_over(void **state)
{
    (void)state;
    settle_one();
    sim.config.hosts_leased = false;
    rf_sim_restart(&sim, 0);
    rf_sim_join(&sim, 0, 1);
    run_s(5);
    assert_int_equal(ask(1, RF_GUEST_PUT, 0), 1);
    run_s(TTL_S - 1);
    assert_int_equal(ends_count, 0);
}

static void restart_from_snapshot(uint64_t away_s)
{
    uint8_t *bytes = NULL;
    size_t size = 0;
    struct rf_snapshot snapshot;
    rf_snapshot_init(&snapshot, 1);
    assert_int_equal(rf_serf_snapshot(sim.nodes[0].serf, &bytes, &size), 0);
    assert_int_equal(rf_snapshot_read(&snapshot, rf_slice(bytes, size)), 0);
    assert_int_equal(snapshot.leased_table.count, 1);
    free(bytes);
    rf_sim_kill(&sim, 0);
    run_s(away_s);
    sim.config.restore = &snapshot;
    rf_sim_start_node(&sim, 0, "node-0");
    sim.config.restore = NULL;
    rf_snapshot_fini(&snapshot);
}

static void a_snapshot_brings_it_back_unless_its_time_is_over(void **state)
{
    (void)state;
    settle_one();
    restart_from_snapshot(TTL_S - 1);
    assert_int_equal(RF_SIM_SUM(&sim, leases_held), 1);
    restart_from_snapshot(TTL_S + 4);
    assert_int_equal(RF_SIM_SUM(&sim, leases_held), 0);
}

static void a_host_that_was_stopped_drops_it_silently(void **state)
{
    (void)state;
    settle_one();
    rf_sim_pause(&sim, 0, 30 * RF_SIM_S, false);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(ask(1, RF_GUEST_PUT, 0), 1);
        run_s(3);
    }
    assert_int_equal(ask(0, RF_GUEST_PUT, 0), 1);
    assert_int_equal(ends_count, 0);
    assert_false(sim.nodes[0].has_lost_name);
}

static void of_two_puts_at_once_one_wins(void **state)
{
    (void)state;
    assert_int_equal(ask(0, RF_GUEST_PUT, 0), 0);
    assert_int_equal(ask(1, RF_GUEST_PUT, 0), 1);
    for (size_t i = 0; i < 9; i++) {
        run_s(3);
        assert_int_equal(ask(i % REGISTRIES, RF_GUEST_PUT, 0), 1);
    }
    assert_int_equal(ends_count, 0);
}

static void renew_for(int seconds)
{
    for (int i = 0; i < seconds; i++) {
        assert_int_equal(ask(0, RF_GUEST_RENEW, 0), 0);
        run_s(1);
    }
}

static void it_is_back_when_a_cut_heals(void **state)
{
    (void)state;
    settle_one();
    rf_sim_partition(&sim, 1, true, true);
    renew_for(40);
    assert_int_equal(seen_as(RF_SERF_FAILED), 2);
    rf_sim_heal(&sim);
    renew_for(15);
    assert_int_equal(seen_as(RF_SERF_ALIVE), 3);
}

static void a_takeover_behind_a_cut_does_not_end_it_later(void **state)
{
    (void)state;
    assert_int_equal(ask(1, RF_GUEST_PUT, 0), 1);
    run_s(4);
    rf_sim_partition(&sim, 1, true, true);
    assert_int_equal(ask(0, RF_GUEST_PUT, 0), 0);
    for (int second = 0; second < 100; second++) {
        assert_uint_in_range(ask(1, RF_GUEST_RENEW, 0), 0, 1);
        run_s(1);
        if (second == 2 * TTL_S) {
            rf_sim_heal(&sim);
        }
    }
    assert_int_equal(seen_as(RF_SERF_ALIVE), 3);
    assert_int_equal(ends_count, 0);
}

static void a_registry_that_missed_its_leave_can_register_it_again(void **state)
{
    (void)state;
    settle_one();
    assert_int_equal(ask(1, RF_GUEST_DELETE, 0), 0);
    run_s(5);
    rf_sim_restart(&sim, 2);
    rf_sim_join(&sim, 2, 1);
    run_s(5);
    assert_int_equal(ask(2, RF_GUEST_PUT, 0), 2);
    run_s(4);
    assert_int_equal(seen_as(RF_SERF_ALIVE), 3);
}

static void a_false_death_is_refuted_and_moves_no_key(void **state)
{
    (void)state;
    settle_one();
    uint8_t bytes[64];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    const struct rf_message death = {
        .type = RF_MESSAGE_DEAD,
        .dead = {.incarnation = 1, .node = rf_slice_text("guest-0"), .from = rf_slice_text("x")}};
    assert_true(rf_message_encode(&death, &packer) > 0);
    rf_sim_inject(&sim, 2, bytes, packer.size);
    renew_for(200);
    assert_int_equal(ends_count, 0);
}

static void a_node_comes_before_a_leased_member_of_its_name(void **state)
{
    (void)state;
    struct rf_guest_order order = request_of(RF_GUEST_PUT, 0);
    (void)snprintf(order.id, sizeof(order.id), "node-4");
    assert_int_equal(carry_out(0, &order), -EEXIST);
    rf_sim_kill(&sim, 4);
    run_s(10);
    assert_int_equal(carry_out(0, &order), 0);
    run_s(3);
    assert_int_equal(seen_as(RF_SERF_ALIVE), 3);
    rf_sim_start_node(&sim, 4, "node-4");
    rf_sim_join(&sim, 4, 1);
    run_s(40);
    assert_true(rf_sim_is_converged(&sim));
    assert_int_equal(RF_SIM_SUM(&sim, leased_members), 0);
    assert_int_equal(ends_count, 0);
}

static void a_full_host_refuses_new_leased_members_and_renews_its_own(void **state)
{
    (void)state;
    rf_sim_restart(&sim, 0);
    struct rf_serf *serf = sim.nodes[0].serf;
    for (int i = 0; i <= RF_GUESTS_HOSTED_MAX; i++) {
        struct rf_guest_order order = request_of(RF_GUEST_PUT, i);
        order.has_weight = true;
        assert_int_equal(rf_serf_leased_request(serf, sim.now_ns, &order, NULL),
                         i < RF_GUESTS_HOSTED_MAX ? 0 : RF_ELIMIT);
    }
    assert_int_equal(ask(0, RF_GUEST_PUT, 7), 0);
}

/* Node 1's request to put leased member 0, in wire format. Each byte is corrupted in turn. */
static void damaged_requests_break_no_invariant(void **state)
{
    (void)state;
    static const char order[] = "\10\147\0\0\1\246node-1\247guest-0\332\0\45"
                                "\377\203\245group\243web\243ttl\2412\255registered-by\244http";
    uint8_t bytes[sizeof(order) - 1];
    settle_one();
    for (size_t bit = 0; bit < 8 * sizeof(bytes); bit++) {
        memcpy(bytes, order, sizeof(bytes));
        bytes[bit / 8] ^= (uint8_t)(1U << bit % 8);
        rf_sim_inject(&sim, 0, bytes, bit / 8 + 1);
        rf_sim_inject(&sim, 0, bytes, sizeof(bytes));
        rf_serf_check(sim.nodes[0].serf);
        (void)ask(0, RF_GUEST_PUT, 0); /* the request may have deleted it */
    }
    rf_sim_inject(&sim, 0, (const uint8_t *)order, sizeof(bytes));
    struct rf_guest_order renewal = request_of(RF_GUEST_RENEW, 0);
    assert_int_equal(carry_out(0, &renewal), 0);
    assert_int_equal(renewal.ttl_s, 2);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const char *chosen = getenv("RF_SIM_SEED");
    seed = chosen == NULL ? 1 : strtoull(chosen, NULL, 10);
    const struct CMUnitTest tests[] = {
        CASE(a_leased_member_leaves_when_its_time_ends_and_is_removed),
        CASE(renewals_at_any_registry_keep_it_though_packets_are_lost),
        CASE(hundreds_are_taken_over_and_disturb_no_probe),
        CASE(hundreds_of_new_ones_delay_no_query_and_no_broadcast_of_a_node),
        CASE(an_orphan_ends_at_the_same_time_on_a_registry_that_starts_late),
        CASE(a_host_that_leaves_ends_no_leased_member_and_the_orphan_can_be_deleted),
        CASE(a_host_that_restarts_keeps_it_for_one_time_to_live),
        CASE(a_host_that_takes_no_requests_hands_it_over),
        CASE(a_snapshot_brings_it_back_unless_its_time_is_over),
        CASE(a_host_that_was_stopped_drops_it_silently),
        CASE(of_two_puts_at_once_one_wins),
        CASE(it_is_back_when_a_cut_heals),
        CASE(a_takeover_behind_a_cut_does_not_end_it_later),
        CASE(a_registry_that_missed_its_leave_can_register_it_again),
        CASE(a_false_death_is_refuted_and_moves_no_key),
        CASE(a_node_comes_before_a_leased_member_of_its_name),
        CASE(damaged_requests_break_no_invariant),
        CASE(a_full_host_refuses_new_leased_members_and_renews_its_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
