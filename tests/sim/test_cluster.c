/* SPDX-License-Identifier: MIT
 *
 * test_cluster.c - what a cluster promises, on a virtual clock. RF_SIM_SEED=<n> runs that seed
 * instead of the list below.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "gossip/serf/private.h"
#include "gossip/swim/private.h"
#include "tests/sim/cluster/cluster.h"

static const uint64_t default_seeds[] = {1, 20260702, 0xfeedfacecafe};

static void init(struct rf_sim *sim, const char *name, uint64_t seed)
{
    rf_sim_init(sim, seed);
    printf("%s: seed %llu\n", name, (unsigned long long)seed);
    (void)fflush(stdout); /* a lost line is no failure of the test */
}

/* Runs `scenario` with each seed, and wants all memory back. */
static void for_seeds(const char *name, void (*scenario)(struct rf_sim *sim))
{
    const char *chosen = getenv("RF_SIM_SEED");
    int64_t blocks_before = rf_sim_blocks_held();
    size_t count = chosen != nullptr ? 1 : RF_COUNTOF(default_seeds);
    struct rf_sim *sim = malloc(sizeof(*sim));
    assert_non_null(sim);
    for (size_t i = 0; i < count; i++) {
        init(sim, name, chosen != nullptr ? strtoull(chosen, nullptr, 0) : default_seeds[i]);
        scenario(sim);
        rf_sim_fini(sim);
    }
    free(sim);
    assert_int_equal(rf_sim_blocks_held(), blocks_before);
}

#define FOR_SEEDS(scenario) for_seeds(#scenario, scenario)

/* Gossip reaches nearly everybody within `quick_ns`; push/pulls, of which every node makes one in
 * 30 s (60 s above 32 nodes), repair the rest. */
static void assert_converges(struct rf_sim *sim, uint64_t quick_ns)
{
    assert_true(rf_sim_run_until(sim, rf_sim_is_nearly_converged, quick_ns));
    assert_true(rf_sim_run_until(sim, rf_sim_is_converged, 180 * RF_SIM_S));
}

static void start_joined(struct rf_sim *sim, size_t count)
{
    rf_sim_start(sim, count);
    for (size_t i = 1; i < count; i++) {
        rf_sim_join(sim, i, 0);
    }
    assert_converges(sim, 5 * RF_SIM_S);
}

/* The longest a death takes: to be probed, to outlive the suspicion, to be told. */
static uint64_t detection_bound_ns(size_t n)
{
    struct rf_suspicion_params params = rf_suspicion_params(4, 6, RF_SIM_S, n);
    return params.max_ns + 15 * RF_SIM_S;
}

static void five_join(struct rf_sim *sim)
{
    start_joined(sim, 5);
    assert_int_equal(sim->nodes[4].joins_done, 1);
    rf_sim_run(sim, 60 * RF_SIM_S);
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(sim->nodes[i].changes[RF_MEMBER_CHANGE_JOIN], 5);
        assert_int_equal(sim->nodes[i].changes[RF_MEMBER_CHANGE_FAILED], 0);
    }
}

static void members_that_join_through_one_seed_all_see_each_other(void **)
{
    FOR_SEEDS(five_join);
}

static void sixty_four_join(struct rf_sim *sim)
{
    start_joined(sim, 64);
    rf_sim_run(sim, 60 * RF_SIM_S);
    assert_true(rf_sim_is_converged(sim));
}

static void a_cluster_of_64_forms_through_one_seed(void **)
{
    FOR_SEEDS(sixty_four_join);
}

static void join_nobody(struct rf_sim *sim)
{
    rf_sim_start(sim, 2);
    rf_sim_kill(sim, 1);
    rf_sim_join(sim, 0, 1);
    rf_sim_run(sim, RF_SIM_S);
    assert_int_equal(sim->nodes[0].joins_failed, 1); /* refused */
    rf_sim_start_node(sim, 1, "node-1");
    rf_sim_partition(sim, 1, true, true);
    rf_sim_join(sim, 0, 1);
    rf_sim_run(sim, 9 * RF_SIM_S);
    assert_int_equal(sim->nodes[0].joins_failed, 1);
    rf_sim_run(sim, 2 * RF_SIM_S);
    assert_int_equal(sim->nodes[0].joins_failed, 2); /* timed out */
    assert_int_equal(sim->nodes[0].joins_done, 0);
}

static void a_join_that_nobody_answers_is_reported(void **)
{
    FOR_SEEDS(join_nobody);
}

static void kill_one(struct rf_sim *sim)
{
    start_joined(sim, 30);
    rf_sim_run(sim, 10 * RF_SIM_S);
    rf_sim_kill(sim, 7);
    assert_converges(sim, detection_bound_ns(30));
    assert_int_equal(rf_sim_seen_as(sim, 7, RF_SERF_FAILED), 29);
}

static void a_killed_member_fails_everywhere_within_the_suspicion_bound(void **)
{
    FOR_SEEDS(kill_one);
}

static void lose_packets(struct rf_sim *sim)
{
    start_joined(sim, 30);
    sim->network.loss_ppm = 15 * RF_SIM_PERCENT;
    sim->network.duplicate_ppm = 5 * RF_SIM_PERCENT;
    sim->network.latency_max_ns = 100 * RF_SIM_MS;
    rf_sim_run(sim, 120 * RF_SIM_S);
    sim->network.loss_ppm = 0;
    assert_converges(sim, 60 * RF_SIM_S);
    rf_sim_run(sim, 30 * RF_SIM_S);
    assert_true(rf_sim_is_converged(sim));
}

static void loss_and_reordering_leave_no_false_deaths(void **)
{
    FOR_SEEDS(lose_packets);
}

static void partition(struct rf_sim *sim)
{
    start_joined(sim, 12);
    rf_sim_partition(sim, 4, true, true);
    rf_sim_run(sim, 90 * RF_SIM_S); /* longer than the dead are gossiped to */
    assert_int_equal(rf_sim_seen_as(sim, 0, RF_SERF_FAILED), 8);
    assert_int_equal(rf_sim_seen_as(sim, 11, RF_SERF_FAILED), 4);
    rf_sim_partition(sim, 4, true, false);
    assert_true(rf_sim_run_until(sim, rf_sim_is_converged, 180 * RF_SIM_S));
}

static void the_sides_of_a_partition_find_each_other_again(void **)
{
    FOR_SEEDS(partition);
}

static void one_way(struct rf_sim *sim)
{
    start_joined(sim, 10);
    rf_sim_partition(sim, 1, false, true); /* node 0 hears all and reaches nobody */
    rf_sim_run(sim, detection_bound_ns(10));
    assert_int_equal(rf_sim_seen_as(sim, 0, RF_SERF_FAILED), 9);
    for (size_t i = 2; i < 10; i++) {
        assert_int_equal(rf_sim_status(sim, 1, i), RF_SERF_ALIVE);
    }
    rf_sim_partition(sim, 1, false, false);
    assert_true(rf_sim_run_until(sim, rf_sim_is_converged, 180 * RF_SIM_S));
}

static void a_node_that_cannot_send_fails_alone_and_comes_back(void **)
{
    FOR_SEEDS(one_way);
}

static void one_link(struct rf_sim *sim)
{
    start_joined(sim, 8);
    rf_sim_cut(sim, 2, 5, true);
    rf_sim_cut(sim, 5, 2, true);
    rf_sim_run(sim, 90 * RF_SIM_S);
    assert_true(rf_sim_is_converged(sim));
    for (size_t i = 0; i < 8; i++) {
        assert_int_equal(sim->nodes[i].changes[RF_MEMBER_CHANGE_FAILED], 0);
    }
    assert_true(sim->nodes[2].serf->swim->stats.probes_indirect > 0);
}

/* Helpers reach the other end, so who is refused does not even suspect it. */
static void one_refusing_link(struct rf_sim *sim)
{
    static const struct rf_sim_link refusing = {.is_refusing = true};
    start_joined(sim, 8);
    rf_sim_run(sim, 10 * RF_SIM_S);
    rf_sim_set_link(sim, 2, 5, &refusing);
    rf_sim_run(sim, 90 * RF_SIM_S);
    rf_sim_set_link(sim, 5, 2, &refusing);
    rf_sim_run(sim, 90 * RF_SIM_S);
    assert_true(RF_SIM_SUM(sim, swim.probes_indirect) > 0);
    assert_int_equal(RF_SIM_SUM(sim, swim.suspicions), 0);
    for (size_t i = 0; i < 8; i++) {
        assert_int_equal(sim->nodes[i].changes[RF_MEMBER_CHANGE_FAILED], 0);
    }
}

static void a_link_that_refuses_between_two_makes_nobody_suspect(void **)
{
    FOR_SEEDS(one_refusing_link);
}

static void restart_quickly(struct rf_sim *sim)
{
    start_joined(sim, 8);
    rf_sim_run(sim, 10 * RF_SIM_S + rf_random_below(&sim->random, RF_SIM_S));
    rf_sim_kill(sim, 3);
    rf_sim_run(sim, 950 * RF_SIM_MS);
    rf_sim_start_node(sim, 3, "node-3");
    rf_sim_run(sim, 30 * RF_SIM_S);
    for (size_t i = 0; i < 8; i++) {
        assert_int_equal(sim->nodes[i].changes[RF_MEMBER_CHANGE_FAILED], 0);
    }
}

static void a_process_that_is_back_within_a_second_never_fails(void **)
{
    FOR_SEEDS(restart_quickly);
}

static void a_cut_link_between_two_fails_nobody(void **)
{
    FOR_SEEDS(one_link);
}

static void leave(struct rf_sim *sim)
{
    start_joined(sim, 10);
    rf_sim_run(sim, 5 * RF_SIM_S);
    uint64_t start_ns = sim->now_ns;
    rf_sim_leave(sim, 3);
    assert_int_equal(rf_sim_status(sim, 3, 3), RF_SERF_LEAVING);
    while (!sim->nodes[3].has_left && sim->now_ns < start_ns + 20 * RF_SIM_S) {
        rf_sim_run(sim, 50 * RF_SIM_MS);
    }
    assert_true(sim->nodes[3].has_left);
    assert_true(sim->now_ns < start_ns + 6 * RF_SIM_S);
    assert_int_equal(rf_sim_status(sim, 3, 3), RF_SERF_LEFT);
    rf_sim_kill(sim, 3);
    assert_true(rf_sim_seen_as(sim, 3, RF_SERF_LEFT) >= 8);
    rf_sim_run(sim, 120 * RF_SIM_S);
    assert_int_equal(rf_sim_seen_as(sim, 3, RF_SERF_LEFT), 9);
}

static void a_graceful_leave_is_seen_as_left_everywhere(void **)
{
    FOR_SEEDS(leave);
}

/* Gossip may deliver the `dead` message of a member before its leave intent. */
static void deployment(struct rf_sim *sim)
{
    constexpr int REGISTRIES = 3;
    constexpr int NODES = 8;
    constexpr int RESTARTS = 200;
    sim->registries_count = REGISTRIES;
    start_joined(sim, NODES);
    for (size_t i = 0; i < RESTARTS; i++) {
        const size_t member = REGISTRIES + i % (NODES - REGISTRIES);
        rf_sim_leave(sim, member);
        rf_sim_run(sim, 6 * RF_SIM_S);
        assert_true(sim->nodes[member].has_left);
        rf_sim_restart(sim, member);
        rf_sim_join(sim, member, 0);
        assert_converges(sim, 10 * RF_SIM_S);
    }
    for (size_t i = 0; i < REGISTRIES; i++) {
        assert_int_equal(sim->nodes[i].changes[RF_MEMBER_CHANGE_FAILED], 0);
    }
}

static void no_registry_reports_a_graceful_leave_as_a_failure(void **)
{
    FOR_SEEDS(deployment);
}

static void leave_alone(struct rf_sim *sim)
{
    rf_sim_start(sim, 1);
    rf_sim_leave(sim, 0);
    rf_sim_run(sim, 1200 * RF_SIM_MS);
    assert_true(sim->nodes[0].has_left);
    assert_int_equal(rf_serf_leave(sim->nodes[0].serf, sim->now_ns, nullptr), 0);
}

/* 30 of 40 have just died when one of the others leaves. */
static void leave_among_dead(struct rf_sim *sim)
{
    start_joined(sim, 40);
    for (size_t i = 10; i < 40; i++) {
        rf_sim_crash(sim, i);
    }
    rf_sim_run(sim, rf_random_below(&sim->random, 20 * RF_SIM_S));
    rf_sim_leave(sim, 9);
    rf_sim_run(sim, 3 * RF_SIM_S);
    assert_int_equal(rf_sim_seen_as(sim, 9, RF_SERF_LEFT), 9);
    rf_sim_run(sim, 3 * RF_SIM_S);
    assert_true(sim->nodes[9].has_left);
    assert_int_equal(sim->nodes[9].leave_code, 0);
}

static void a_leave_among_many_dead_is_heard(void **)
{
    FOR_SEEDS(leave_among_dead);
}

static void leave_unheard(struct rf_sim *sim)
{
    start_joined(sim, 10);
    for (size_t i = 0; i < 9; i++) {
        rf_sim_crash(sim, i);
    }
    rf_sim_run(sim, 4 * RF_SIM_S);
    rf_sim_leave(sim, 9);
    rf_sim_run(sim, 6 * RF_SIM_S);
    assert_true(sim->nodes[9].has_left);
    assert_int_equal(sim->nodes[9].leave_code, -EHOSTUNREACH);
}

static void a_leave_that_nobody_hears_says_so(void **)
{
    FOR_SEEDS(leave_unheard);
}

static void a_node_that_is_alone_leaves_in_a_second(void **)
{
    FOR_SEEDS(leave_alone);
}

static void leave_and_return(struct rf_sim *sim)
{
    start_joined(sim, 6);
    rf_sim_leave(sim, 2);
    rf_sim_run(sim, 15 * RF_SIM_S);
    rf_sim_kill(sim, 2);
    rf_sim_start_node(sim, 2, "node-2");
    rf_sim_join(sim, 2, 4);
    assert_converges(sim, 5 * RF_SIM_S);
    rf_sim_run(sim, 40 * RF_SIM_S);
    assert_true(rf_sim_is_converged(sim));
    rf_sim_kill(sim, 2); /* and a failure after that is a failure, not a late leave */
    assert_converges(sim, detection_bound_ns(6));
    assert_int_equal(rf_sim_seen_as(sim, 2, RF_SERF_FAILED), 5);
}

static void a_member_that_left_may_return(void **)
{
    FOR_SEEDS(leave_and_return);
}

static void restart(struct rf_sim *sim)
{
    start_joined(sim, 10);
    rf_sim_set_meta(sim, 4, "db"); /* raises its incarnation above that of a fresh start */
    rf_sim_run(sim, 5 * RF_SIM_S);
    rf_sim_kill(sim, 4);
    rf_sim_start_node(sim, 4, "node-4");
    rf_sim_join(sim, 4, 0);
    assert_converges(sim, 5 * RF_SIM_S);
    rf_sim_kill(sim, 4); /* now long enough to be declared dead */
    rf_sim_run(sim, detection_bound_ns(10));
    assert_int_equal(rf_sim_seen_as(sim, 4, RF_SERF_FAILED), 9);
    rf_sim_start_node(sim, 4, "node-4");
    rf_sim_join(sim, 4, 0);
    assert_converges(sim, 5 * RF_SIM_S);
    rf_sim_run(sim, 60 * RF_SIM_S);
    assert_true(rf_sim_is_converged(sim));
}

static void a_restarted_member_overtakes_its_own_past(void **)
{
    FOR_SEEDS(restart);
}

static bool is_nearly_known_as_cache(const struct rf_sim *sim)
{
    size_t count = 0;
    for (size_t i = 0; i < sim->nodes_count; i++) {
        struct rf_serf_member_view member;
        count += rf_serf_member_find(sim->nodes[i].serf, "node-9", 6, &member) &&
                 member.meta_size == 5 && memcmp(member.meta, "cache", 5) == 0;
    }
    return count + 1 >= sim->nodes_count;
}

static void update(struct rf_sim *sim)
{
    start_joined(sim, 30);
    rf_sim_set_meta(sim, 9, "cache");
    assert_true(rf_sim_run_until(sim, is_nearly_known_as_cache, 5 * RF_SIM_S));
    assert_true(rf_sim_is_converged(sim));
}

static void changed_tags_reach_everybody(void **)
{
    FOR_SEEDS(update);
}

static void events_spread(struct rf_sim *sim)
{
    static const uint8_t event[] = {RF_MESSAGE_USER,
                                    3,
                                    0x84,
                                    0xa2,
                                    'C',
                                    'C',
                                    0xc2,
                                    0xa5,
                                    'L',
                                    'T',
                                    'i',
                                    'm',
                                    'e',
                                    9,
                                    0xa4,
                                    'N',
                                    'a',
                                    'm',
                                    'e',
                                    0xa3,
                                    'd',
                                    'e',
                                    'p',
                                    0xa7,
                                    'P',
                                    'a',
                                    'y',
                                    'l',
                                    'o',
                                    'a',
                                    'd',
                                    0xa1,
                                    '1'};
    start_joined(sim, 20);
    rf_sim_inject(sim, 3, event, sizeof(event));
    rf_sim_run(sim, 5 * RF_SIM_S);
    for (size_t i = 0; i < 20; i++) {
        const struct rf_serf *serf = sim->nodes[i].serf;
        assert_int_equal(serf->event_time, 10);
        assert_non_null(serf->event_slots);
        assert_int_equal(serf->event_slots[9].count, 1);
    }
    rf_sim_start(sim, 1); /* who comes later learns of it by push/pull */
    rf_sim_join(sim, 20, 0);
    rf_sim_run(sim, RF_SIM_S);
    assert_int_equal(sim->nodes[20].serf->event_time, 10);
    assert_int_equal(sim->nodes[20].serf->event_slots[9].count, 1);
}

static void user_events_reach_everybody_once_and_newcomers_too(void **)
{
    FOR_SEEDS(events_spread);
}

static void same_name(struct rf_sim *sim)
{
    start_joined(sim, 8);
    rf_sim_run(sim, 5 * RF_SIM_S);
    rf_sim_kill(sim, 7);
    rf_sim_start_node(sim, 7, "node-2");
    rf_sim_join(sim, 7, 0);
    rf_sim_run(sim, 30 * RF_SIM_S);
    assert_true(sim->nodes[7].has_lost_name);
    assert_false(sim->nodes[2].has_lost_name);
}

static void of_two_nodes_with_one_name_the_newcomer_gives_way(void **)
{
    FOR_SEEDS(same_name);
}

static void driven_up(struct rf_sim *sim)
{
    start_joined(sim, 20);
    rf_sim_run(sim, 10 * RF_SIM_S);
    uint8_t bytes[64];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_message message = {.type = RF_MESSAGE_SUSPECT,
                                 .suspect = {.incarnation = INT32_MAX,
                                             .node = rf_slice_text("node-2"),
                                             .from = rf_slice_text("node-3")}};
    assert_true(rf_message_encode(&message, &packer) > 0);
    rf_sim_inject(sim, 2, bytes, packer.size); /* to itself alone: no other knows why it outbids */
    assert_true(rf_swim_self(sim->nodes[2].serf->swim)->incarnation > INT32_MAX);
    rf_sim_run(sim, 5 * RF_SIM_S);
    for (size_t i = 0; i < 20; i++) {
        const struct rf_node *node =
            rf_node_table_find(&sim->nodes[i].serf->swim->nodes, rf_slice_text("node-2"));
        assert_int_equal(node->incarnation, rf_swim_self(sim->nodes[2].serf->swim)->incarnation);
    }
    rf_sim_start(sim, 1); /* nor does who comes later */
    rf_sim_join(sim, 20, 0);
    rf_sim_run(sim, 10 * RF_SIM_S);
    assert_int_equal(rf_sim_status(sim, 20, 2), RF_SERF_ALIVE);
    assert_int_equal(rf_sim_seen_as(sim, 2, RF_SERF_ALIVE), 20);
}

static void a_member_driven_to_an_out_of_range_incarnation_is_heard_at_once(void **)
{
    FOR_SEEDS(driven_up);
}

/* Whether all but nodes 2 and 19 have node-2 alive at the address of that node. */
static bool is_node_2_at(const struct rf_sim *sim, size_t index)
{
    for (size_t i = 0; i < sim->nodes_count; i++) {
        struct rf_serf_member_view member;
        if (sim->nodes[i].serf == nullptr || i == 2 || i == 19) {
            continue;
        }
        if (!rf_serf_member_find(sim->nodes[i].serf, "node-2", 6, &member) ||
            member.status != RF_SERF_ALIVE ||
            !rf_address_equal(&member.address, &sim->nodes[index].address)) {
            return false;
        }
    }
    return true;
}

static bool is_node_2_at_19(const struct rf_sim *sim)
{
    return is_node_2_at(sim, 19);
}

/* Twenty nodes, of which the last leaves its address to another node-2. */
static void start_node_2_again(struct rf_sim *sim)
{
    rf_sim_start_node(sim, 19, "node-2");
    rf_sim_join(sim, 19, 0);
}

static void start_twenty(struct rf_sim *sim)
{
    start_joined(sim, 20);
    rf_sim_run(sim, 5 * RF_SIM_S);
    rf_sim_kill(sim, 19);
    rf_sim_run(sim, 60 * RF_SIM_S); /* its own death is over */
}

static void killed_and_elsewhere(struct rf_sim *sim)
{
    start_twenty(sim);
    sim->network.loss_ppm = 2 * RF_SIM_PERCENT;
    rf_sim_kill(sim, 2);
    start_node_2_again(sim);
    assert_true(rf_sim_run_until(sim, is_node_2_at_19, 20 * RF_SIM_S));
    rf_sim_run(sim, 120 * RF_SIM_S);
    assert_true(is_node_2_at(sim, 19));
    assert_false(sim->nodes[19].has_lost_name);
}

static void a_member_that_is_killed_and_started_elsewhere_keeps_its_name(void **)
{
    FOR_SEEDS(killed_and_elsewhere);
}

static void stopped_and_claimed(struct rf_sim *sim)
{
    start_twenty(sim);
    rf_sim_pause(sim, 2, 4 * RF_SIM_S, false); /* its host still accepts connections */
    start_node_2_again(sim);
    for (int i = 0; i < 40; i++) {
        rf_sim_run(sim, RF_SIM_S);
        assert_true(is_node_2_at(sim, 2));
    }
    assert_true(sim->nodes[19].has_lost_name);
    assert_false(sim->nodes[2].has_lost_name);
}

static void a_member_that_is_stopped_keeps_its_name(void **)
{
    FOR_SEEDS(stopped_and_claimed);
}

static void silent_and_claimed(struct rf_sim *sim)
{
    start_twenty(sim);
    for (size_t i = 0; i < 20; i++) {
        if (i != 2) {
            rf_sim_cut(sim, 2, i, true);
            rf_sim_cut(sim, i, 2, true);
        }
    }
    start_node_2_again(sim);
    const uint64_t suspicions_fired = RF_SIM_SUM(sim, swim.suspicions_fired);
    for (int step = 0; RF_SIM_SUM(sim, swim.suspicions_fired) == suspicions_fired; step++) {
        assert_true(step < 300 && is_node_2_at(sim, 2));
        rf_sim_run(sim, RF_SIM_S / 10);
    }
    assert_true(rf_sim_run_until(sim, is_node_2_at_19, 30 * RF_SIM_S));
}

static void a_member_that_is_isolated_keeps_its_name_until_it_is_declared_dead(void **)
{
    FOR_SEEDS(silent_and_claimed);
}

static void replaced_while_silent(struct rf_sim *sim)
{
    constexpr int REGISTRIES = 2;
    sim->registries_count = REGISTRIES;
    start_twenty(sim);
    rf_sim_crash(sim, 2);
    sim->config.waits_for_name = true;
    start_node_2_again(sim);
    rf_sim_run(sim, 2 * RF_SIM_S);
    assert_true(rf_serf_is_waiting(sim->nodes[19].serf));
    assert_true(is_node_2_at(sim, 2)); /* silence is not enough */
    rf_sim_run(sim, RF_SIM_MINUTE);
    for (size_t i = 0; i < REGISTRIES; i++) {
        assert_int_equal(sim->nodes[i].changes[RF_MEMBER_CHANGE_FAILED], 1); /* only node-19 */
    }
    assert_true(is_node_2_at(sim, 19)); /* for everybody, at last */
    assert_false(rf_serf_is_waiting(sim->nodes[19].serf));
    assert_false(sim->nodes[19].has_lost_name);
}

static void a_service_that_waits_has_its_name_when_its_silent_address_is_dead(void **)
{
    FOR_SEEDS(replaced_while_silent);
}

/* Node 1 hears of the new node-2 first, and pings it. The registry knows the old one. */
static void replaced_before_all_knew(struct rf_sim *sim)
{
    sim->registries_count = 1;
    rf_sim_start(sim, 4);
    rf_sim_kill(sim, 3);
    rf_sim_join(sim, 1, 0);
    rf_sim_run(sim, 10 * RF_SIM_S + rf_random_below(&sim->random, RF_SIM_S));
    rf_sim_cut(sim, 0, 1, true);
    rf_sim_cut(sim, 2, 1, true);
    rf_sim_join(sim, 2, 0);
    rf_sim_run(sim, 50 * RF_SIM_MS);
    sim->config.waits_for_name = true;
    rf_sim_start_node(sim, 3, "node-2");
    rf_sim_join(sim, 3, 0);
    rf_sim_run(sim, 450 * RF_SIM_MS);
    rf_sim_heal(sim);
    rf_sim_run(sim, 3 * RF_SIM_S);
    struct rf_serf_member_view member;
    assert_true(rf_serf_member_find(sim->nodes[1].serf, "node-2", 6, &member));
    assert_true(rf_address_equal(&member.address, &sim->nodes[3].address));

    rf_sim_crash(sim, 2);
    assert_true(rf_sim_run_until(sim, rf_sim_is_converged, RF_SIM_MINUTE));
    rf_sim_run(sim, 20 * RF_SIM_S);
    assert_int_equal(sim->nodes[0].changes[RF_MEMBER_CHANGE_FAILED], 0);
    assert_false(rf_serf_is_waiting(sim->nodes[3].serf));
    assert_int_equal(sim->nodes[3].serf->announce_at_ns, UINT64_MAX); /* it has stopped telling */
}

static void a_service_that_one_member_pings_still_gets_its_name_at_the_registry(void **)
{
    FOR_SEEDS(replaced_before_all_knew);
}

/* Two nodes and nobody who could vote. The first has run for a minute when the second comes;
 * without `is_first_older` both start at once. Returns who ends: the index, or -1 unless it is
 * exactly one. */
static int one_name_twice(struct rf_sim *sim, size_t first, bool is_first_older)
{
    size_t second = 1 - first;
    rf_sim_start(sim, 2);
    rf_sim_kill(sim, 0);
    rf_sim_kill(sim, 1);
    rf_sim_start_node(sim, first, "twin");
    rf_sim_run(sim, is_first_older ? 60 * RF_SIM_S : 0);
    rf_sim_start_node(sim, second, "twin");
    rf_sim_join(sim, second, first);
    rf_sim_run(sim, 10 * RF_SIM_S);
    bool has_first_lost = sim->nodes[first].has_lost_name;
    if (has_first_lost == sim->nodes[second].has_lost_name) {
        return -1;
    }
    return (int)(has_first_lost ? first : second);
}

static void newcomer_at_larger_address(struct rf_sim *sim)
{
    assert_int_equal(one_name_twice(sim, 0, true), 1);
}

static void newcomer_at_smaller_address(struct rf_sim *sim)
{
    assert_int_equal(one_name_twice(sim, 1, true), 0);
}

/* Node 0 has run alone for a minute when it meets four others, of whom node 1 has its name. */
static void loner_that_is_older(struct rf_sim *sim)
{
    constexpr int NODES = 5;
    rf_sim_start(sim, NODES);
    rf_sim_kill(sim, 0);
    rf_sim_kill(sim, 1);
    rf_sim_start_node(sim, 0, "twin");
    rf_sim_run(sim, 60 * RF_SIM_S);
    rf_sim_start_node(sim, 1, "twin");
    for (size_t i = 2; i < NODES; i++) {
        rf_sim_join(sim, i, 1);
    }
    rf_sim_run(sim, 10 * RF_SIM_S);
    rf_sim_join(sim, 0, 2);
    rf_sim_run(sim, 20 * RF_SIM_S);
    assert_true(sim->nodes[0].has_lost_name);
    assert_false(sim->nodes[1].has_lost_name);
}

static void a_majority_counts_more_than_age(void **)
{
    FOR_SEEDS(loner_that_is_older);
}

static void twins_of_one_age(struct rf_sim *sim)
{
    assert_int_equal(one_name_twice(sim, 0, false), 1); /* the greater address */
}

static void of_two_nodes_with_one_name_the_younger_ends(void **)
{
    FOR_SEEDS(newcomer_at_larger_address);
    FOR_SEEDS(newcomer_at_smaller_address);
    FOR_SEEDS(twins_of_one_age);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(members_that_join_through_one_seed_all_see_each_other),
        cmocka_unit_test(a_cluster_of_64_forms_through_one_seed),
        cmocka_unit_test(a_join_that_nobody_answers_is_reported),
        cmocka_unit_test(a_killed_member_fails_everywhere_within_the_suspicion_bound),
        cmocka_unit_test(loss_and_reordering_leave_no_false_deaths),
        cmocka_unit_test(the_sides_of_a_partition_find_each_other_again),
        cmocka_unit_test(a_node_that_cannot_send_fails_alone_and_comes_back),
        cmocka_unit_test(a_cut_link_between_two_fails_nobody),
        cmocka_unit_test(a_link_that_refuses_between_two_makes_nobody_suspect),
        cmocka_unit_test(a_process_that_is_back_within_a_second_never_fails),
        cmocka_unit_test(a_graceful_leave_is_seen_as_left_everywhere),
        cmocka_unit_test(no_registry_reports_a_graceful_leave_as_a_failure),
        cmocka_unit_test(a_leave_among_many_dead_is_heard),
        cmocka_unit_test(a_leave_that_nobody_hears_says_so),
        cmocka_unit_test(a_node_that_is_alone_leaves_in_a_second),
        cmocka_unit_test(a_member_that_left_may_return),
        cmocka_unit_test(a_restarted_member_overtakes_its_own_past),
        cmocka_unit_test(changed_tags_reach_everybody),
        cmocka_unit_test(user_events_reach_everybody_once_and_newcomers_too),
        cmocka_unit_test(of_two_nodes_with_one_name_the_newcomer_gives_way),
        cmocka_unit_test(a_member_driven_to_an_out_of_range_incarnation_is_heard_at_once),
        cmocka_unit_test(a_member_that_is_killed_and_started_elsewhere_keeps_its_name),
        cmocka_unit_test(a_member_that_is_stopped_keeps_its_name),
        cmocka_unit_test(a_member_that_is_isolated_keeps_its_name_until_it_is_declared_dead),
        cmocka_unit_test(a_service_that_waits_has_its_name_when_its_silent_address_is_dead),
        cmocka_unit_test(a_service_that_one_member_pings_still_gets_its_name_at_the_registry),
        cmocka_unit_test(of_two_nodes_with_one_name_the_younger_ends),
        cmocka_unit_test(a_majority_counts_more_than_age),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
