/* SPDX-License-Identifier: MIT
 *
 * test_churn.c - members and registries that stop, return, change their address or are away. The
 * invariants of cluster/processes.c judge each run.
 *
 * RF_SIM_SEEDS=N runs that many random histories, and RF_SIM_SEED=N starts at that seed.
 */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/sim/cluster/private.h"

constexpr int REGISTRIES = 3;
constexpr int NAMES = 16;
constexpr int ADDRESSES = 24;
constexpr int ROUNDS = 12;

static uint64_t below(struct rf_sim *sim, uint64_t bound)
{
    return rf_random_below(&sim->random, bound);
}

static void name_of(size_t number, char name[RF_SIM_NAME_SIZE])
{
    snprintf(name, RF_SIM_NAME_SIZE, "node-%zu", number);
}

/* Returns the index at which that name runs, or nodes_count. */
static size_t index_of(const struct rf_sim *sim, size_t number)
{
    char name[RF_SIM_NAME_SIZE];
    name_of(number, name);
    size_t index = 0;
    while (index < sim->nodes_count &&
           (sim->nodes[index].serf == nullptr || strcmp(sim->nodes[index].name, name) != 0)) {
        index++;
    }
    return index;
}

static size_t free_address(struct rf_sim *sim)
{
    size_t index = below(sim, ADDRESSES);
    while (sim->nodes[index].serf != nullptr) {
        index = (index + 1) % ADDRESSES;
    }
    return index;
}

/* Returns a registry other than `index` that runs and is not away. */
static size_t seed_for(struct rf_sim *sim, size_t index)
{
    for (;;) {
        const size_t seed = index_of(sim, below(sim, REGISTRIES));
        if (seed != sim->nodes_count && seed != index && !sim->nodes[seed].is_away) {
            return seed;
        }
    }
}

/* The process has only one seed. Half of the members do not wait for their name, and so announce
 * their address only once, as Serf does. */
static void start_at(struct rf_sim *sim, size_t number, size_t index)
{
    char name[RF_SIM_NAME_SIZE];
    name_of(number, name);
    sim->config.waits_for_name = number >= REGISTRIES && below(sim, 2) == 0;
    rf_sim_start_node(sim, index, name);
    sim->nodes[index].is_starting = number < REGISTRIES;
    const uint32_t joins_done = sim->nodes[index].joins_done;
    while (sim->nodes[index].joins_done == joins_done) {
        const uint32_t joins_failed = sim->nodes[index].joins_failed;
        rf_sim_join(sim, index, seed_for(sim, index));
        while (sim->nodes[index].joins_done == joins_done &&
               sim->nodes[index].joins_failed == joins_failed) {
            rf_sim_run(sim, 10 * RF_SIM_MS);
        }
    }
}

static void stop_member(struct rf_sim *sim, size_t index)
{
    assert_false(sim->nodes[index].has_lost_name);
    switch (below(sim, 3)) {
    case 0:
        rf_sim_kill(sim, index);
        break;
    case 1:
        rf_sim_crash(sim, index);
        break;
    default:
        rf_sim_leave(sim, index);
        for (int i = 0; i < 140 && !sim->nodes[index].has_left; i++) {
            rf_sim_run(sim, 100 * RF_SIM_MS);
        }
        assert_true(sim->nodes[index].has_left);
        rf_sim_crash(sim, index);
        break;
    }
}

/* Starts the name again at another address. The old one refuses connections, is silent, or goes to
 * a member that was not running. */
static void replace(struct rf_sim *sim, size_t number, size_t index)
{
    const size_t successor = free_address(sim);
    stop_member(sim, index);
    const size_t other = REGISTRIES + below(sim, NAMES - REGISTRIES);
    if (other != number && index_of(sim, other) == sim->nodes_count) {
        start_at(sim, other, index);
    }
    rf_sim_run(sim, below(sim, 2) == 0 ? 0 : below(sim, 10 * RF_SIM_S));
    start_at(sim, number, successor);
}

static void change_a_member(struct rf_sim *sim)
{
    const size_t number = REGISTRIES + below(sim, NAMES - REGISTRIES);
    const size_t index = index_of(sim, number);
    if (index == sim->nodes_count) {
        start_at(sim, number, free_address(sim));
        return;
    }
    if (sim->nodes[index].is_away) {
        return;
    }
    switch (below(sim, 5)) {
    case 0:
        rf_sim_set_meta(sim, index, below(sim, 2) == 0 ? "blue" : "green");
        break;
    case 1:
        stop_member(sim, index);
        start_at(sim, number, index);
        break;
    case 2:
        replace(sim, number, index);
        break;
    default:
        stop_member(sim, index);
        break;
    }
}

static void assert_comes_to_rest(struct rf_sim *sim)
{
    assert_true(rf_sim_run_until(sim, rf_sim_is_converged, 180 * RF_SIM_S));
}

static void replace_a_registry(struct rf_sim *sim)
{
    const size_t number = below(sim, REGISTRIES);
    replace(sim, number, index_of(sim, number));
    struct rf_sim_node *successor = &sim->nodes[index_of(sim, number)];
    assert_comes_to_rest(sim);
    assert_false(successor->has_lost_name);
    successor->is_starting = false;
}

static void cut_off(struct rf_sim *sim, size_t index, bool is_cut)
{
    for (size_t i = 0; i < sim->nodes_count; i++) {
        rf_sim_cut(sim, index, i, is_cut);
        rf_sim_cut(sim, i, index, is_cut);
    }
}

/* One node is paused or cut off, until the others have purged the members that departed
 * meanwhile. */
static void go_away(struct rf_sim *sim)
{
    const size_t index = index_of(sim, below(sim, NAMES));
    if (index == sim->nodes_count) {
        return;
    }
    const uint64_t end_ns = sim->now_ns + 80 * RF_SIM_S + below(sim, 30 * RF_SIM_S);
    sim->nodes[index].is_away = true;
    if (below(sim, 2) == 0) {
        rf_sim_pause(sim, index, end_ns - sim->now_ns, below(sim, 2) == 0);
    } else {
        cut_off(sim, index, true);
    }
    for (int i = 0; i < 6 && sim->now_ns + 40 * RF_SIM_S < end_ns; i++) {
        change_a_member(sim);
        rf_sim_run(sim, below(sim, 6 * RF_SIM_S));
    }
    rf_sim_run(sim, end_ns - sim->now_ns);
    cut_off(sim, index, false);
    assert_comes_to_rest(sim);
    sim->nodes[index].is_away = false;
}

/* Every other seed loses packets, which delays a claim by the retransmissions of TCP. */
static void churn(struct rf_sim *sim)
{
    sim->registries_count = REGISTRIES;
    rf_sim_start(sim, ADDRESSES);
    for (size_t i = 1; i < ADDRESSES; i++) {
        if (i < NAMES) {
            rf_sim_join(sim, i, 0);
        } else {
            rf_sim_kill(sim, i);
        }
    }
    assert_comes_to_rest(sim);
    const bool is_lossy = sim->seed % 2 == 0;
    sim->network.loss_ppm = is_lossy ? 5 * RF_SIM_PERCENT : 0;
    sim->claim_bound_ns = (is_lossy ? 6 : 2) * RF_SIM_S;
    for (int round = 0; round < ROUNDS; round++) {
        const uint64_t event = below(sim, 8);
        if (event == 0) {
            go_away(sim);
        } else if (event == 1) {
            replace_a_registry(sim);
        } else {
            change_a_member(sim);
        }
        rf_sim_run(sim, below(sim, 15 * RF_SIM_S));
    }
    sim->network.loss_ppm = 0;
    assert_comes_to_rest(sim);
    for (size_t i = 0; i < ADDRESSES; i++) {
        assert_false(sim->nodes[i].has_lost_name);
    }
}

/* Returns the trace of the run, and wants all memory back. */
static uint64_t run_churn(uint64_t seed)
{
    const int64_t blocks_before = rf_sim_blocks_held();
    struct rf_sim sim;
    rf_sim_init(&sim, seed);
    churn(&sim);
    const uint64_t trace = sim.trace;
    rf_sim_fini(&sim);
    assert_int_equal(rf_sim_blocks_held(), blocks_before);
    return trace;
}

static uint64_t setting(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);
    return text != nullptr ? strtoull(text, nullptr, 0) : otherwise;
}

static void a_cluster_under_churn_keeps_its_rings_right_and_comes_to_rest(void **)
{
    const uint64_t first = setting("RF_SIM_SEED", 1);
    const uint64_t count = setting("RF_SIM_SEEDS", getenv("RF_SIM_SEED") != nullptr ? 1 : 40);
    for (uint64_t seed = first; seed < first + count; seed++) {
        print_message("RF_SIM_SEED=%llu\n", (unsigned long long)seed);
        (void)run_churn(seed);
    }
}

static void equal_seeds_give_equal_runs(void **)
{
    const uint64_t trace = run_churn(77);
    assert_true(run_churn(77) == trace);
    assert_true(run_churn(78) != trace);
}

/* No node that remains could confirm the registry's suspicions of the old processes. */
static void a_single_registry_soon_moves_all_names_from_silent_addresses(void **)
{
    constexpr int MEMBERS = 8;
    struct rf_sim sim;
    rf_sim_init(&sim, 1);
    sim.registries_count = 1;
    rf_sim_start(&sim, 1 + 2 * MEMBERS);
    /* A registry without peers does not wait for an isolation check. */
    rf_serf_set_isolation(sim.nodes[0].serf, sim.now_ns, (struct rf_gossip_isolation){});
    for (size_t i = 1; i <= MEMBERS; i++) {
        rf_sim_kill(&sim, MEMBERS + i);
    }
    rf_sim_acquaint(&sim);
    for (size_t i = 1; i <= MEMBERS; i++) {
        rf_sim_crash(&sim, i);
        rf_sim_start_node(&sim, MEMBERS + i, sim.nodes[i].name);
        rf_sim_join(&sim, MEMBERS + i, 0);
    }
    rf_sim_run(&sim, 6 * RF_SIM_S);
    assert_int_equal(sim.nodes[0].changes[RF_MEMBER_CHANGE_UPDATE], MEMBERS);
    assert_int_equal(sim.nodes[0].changes[RF_MEMBER_CHANGE_FAILED], 0);
    rf_sim_fini(&sim);
}

/* ---- returns after a purge ---- */

static bool do_registries_list_all(const struct rf_sim *sim)
{
    for (size_t i = 0; i < sim->registries_count; i++) {
        if (rf_serf_alive_count(sim->nodes[i].serf) != sim->nodes_count) {
            return false;
        }
    }
    return true;
}

static double seconds_until_all_are_listed(struct rf_sim *sim)
{
    const uint64_t start_ns = sim->now_ns;
    assert_true(rf_sim_run_until(sim, do_registries_list_all, 15 * RF_SIM_MINUTE));
    return (double)(sim->now_ns - start_ns) / RF_SIM_S;
}

static void start_formed(struct rf_sim *sim, uint64_t seed, size_t count)
{
    rf_sim_init(sim, seed);
    sim->registries_count = 4;
    rf_sim_start(sim, count);
    rf_sim_acquaint(sim);
    for (size_t i = 0; i < count; i++) { /* as if the nodes had started at different times */
        sim->nodes[i].serf->reconnect_at_ns += below(sim, sim->config.reconnect_interval_ns);
    }
    rf_sim_run(sim, below(sim, 10 * RF_SIM_S));
}

/* Each half has two registries. */
static void split(struct rf_sim *sim)
{
    for (size_t a = 0; a < sim->nodes_count; a++) {
        for (size_t b = 0; b < sim->nodes_count; b++) {
            rf_sim_cut(sim, a, b, a % 2 != b % 2);
        }
    }
}

static void halves_that_have_purged_each_other_are_listed_again_soon(void **)
{
    constexpr int NODES = 200;
    constexpr int RUNS = 4;
    double sum = 0;
    for (uint64_t seed = 1; seed <= RUNS; seed++) {
        struct rf_sim sim;
        start_formed(&sim, seed, NODES);
        split(&sim);
        rf_sim_run(&sim, 5 * RF_SIM_MINUTE);
        assert_int_equal(sim.nodes[0].serf->swim->nodes.count, NODES / 2);
        rf_sim_heal(&sim);
        sum += seconds_until_all_are_listed(&sim);
        rf_sim_run(&sim, 10 * RF_SIM_S);
        for (size_t i = 0; i < sim.registries_count; i++) {
            assert_int_equal(sim.nodes[i].changes[RF_MEMBER_CHANGE_FAILED], NODES / 2);
        }
        rf_sim_fini(&sim);
    }
    print_message("the registries list all after %.1f s on average\n", sum / RUNS);
    assert_true(sum / RUNS <= 8);
}

/* Without the confirmations of other nodes, its suspicions would last six times as long. */
static void a_resumed_registry_soon_drops_the_members_that_departed_meanwhile(void **)
{
    constexpr int NODES = 9;
    constexpr int DEPARTED = 4;
    constexpr int RUNS = 20;
    double sum = 0;
    for (uint64_t seed = 1; seed <= RUNS; seed++) {
        struct rf_sim sim;
        start_formed(&sim, seed, NODES);
        cut_off(&sim, 0, true);
        rf_sim_pause(&sim, 0, 2 * RF_SIM_MINUTE, false);
        for (size_t i = sim.nodes_count - DEPARTED; i < sim.nodes_count; i++) {
            rf_sim_crash(&sim, i);
        }
        rf_sim_run(&sim, 2 * RF_SIM_MINUTE - RF_SIM_MS);
        cut_off(&sim, 0, false);
        const uint64_t start_ns = sim.now_ns;
        while (rf_serf_alive_count(sim.nodes[0].serf) > sim.nodes_count - DEPARTED) {
            assert_true(sim.now_ns - start_ns < 2 * RF_SIM_MINUTE);
            rf_sim_run(&sim, 100 * RF_SIM_MS);
        }
        sum += (double)(sim.now_ns - start_ns) / RF_SIM_S;
        rf_sim_fini(&sim);
    }
    print_message("the registry drops them after %.1f s on average\n", sum / RUNS);
    assert_true(sum / RUNS <= 12);
}

/* For some seconds the other nodes gossip to its old address, so it misses their reports. */
static void a_moved_registry_soon_drops_a_member_that_dies_at_its_start(void **)
{
    constexpr int NODES = 32;
    constexpr int MEMBER = 20;
    constexpr int RUNS = 20;
    double worst = 0;
    for (uint64_t seed = 1; seed <= RUNS; seed++) {
        struct rf_sim sim;
        start_formed(&sim, seed, NODES);
        const size_t moved = NODES - 1;
        rf_sim_kill(&sim, moved); /* frees an address */
        rf_sim_run(&sim, 2 * RF_SIM_MINUTE);
        rf_sim_crash(&sim, 0);
        rf_sim_run(&sim, below(&sim, 3 * RF_SIM_S));
        if (seed % 4 == 0) {
            rf_sim_crash(&sim, MEMBER);
        } else {
            rf_sim_kill(&sim, MEMBER);
        }
        rf_sim_start_node(&sim, moved, sim.nodes[0].name);
        sim.nodes[moved].is_starting = true;
        rf_sim_join(&sim, moved, 1);
        rf_sim_join(&sim, moved, 2);
        const uint64_t start_ns = sim.now_ns;
        rf_sim_run(&sim, RF_SIM_S);
        while (rf_sim_status(&sim, moved, MEMBER) == RF_SERF_ALIVE) {
            assert_true(sim.now_ns - start_ns < 2 * RF_SIM_MINUTE);
            rf_sim_run(&sim, 100 * RF_SIM_MS);
        }
        worst = fmax(worst, (double)(sim.now_ns - start_ns) / RF_SIM_S);
        rf_sim_fini(&sim);
    }
    print_message("the registry drops it after at most %.1f s\n", worst);
    assert_true(worst <= 13);
}

/* ---- the verification of a registry's list ---- */

static bool is_listed_rightly(const struct rf_sim *sim, size_t registry)
{
    for (size_t i = sim->registries_count; i < sim->nodes_count; i++) {
        if ((rf_sim_status(sim, registry, i) == RF_SERF_ALIVE) != (sim->nodes[i].serf != nullptr)) {
            return false;
        }
    }
    return true;
}

/* Reports an absence of the first `count` registries, as their lease tables do. Returns the seconds
 * until all have verified their lists. `change` runs before each step, if it is not NULL. */
static double seconds_to_verify(struct rf_sim *sim, size_t count,
                                void (*change)(struct rf_sim *sim))
{
    const uint64_t start_ns = sim->now_ns;
    for (size_t i = 0; i < count; i++) {
        const struct rf_gossip_isolation mode = {.holds_failures = true, .absences_count = 1};
        rf_serf_set_isolation(sim->nodes[i].serf, sim->now_ns, mode);
    }
    for (size_t verified_count = 0; verified_count < count;) {
        assert_true(sim->now_ns - start_ns < 50 * RF_SIM_S);
        if (change != nullptr) {
            change(sim);
        }
        rf_sim_run(sim, 50 * RF_SIM_MS);
        verified_count = 0;
        for (size_t i = 0; i < count; i++) {
            if (rf_serf_verified(sim->nodes[i].serf).absences_count == 1) {
                assert_true(change != nullptr || is_listed_rightly(sim, i));
                verified_count++;
            }
        }
    }
    return (double)(sim->now_ns - start_ns) / RF_SIM_S;
}

/* One registry or all are paused, with or without their network. Members end, start, or do both. */
static double seconds_after_absence(uint64_t seed, size_t count)
{
    constexpr int NEW = 2;
    constexpr int BRIEF = 2;
    struct rf_sim sim;
    start_formed(&sim, seed, count);
    const size_t away_count = seed % 3 == 0 ? sim.registries_count : 1;
    const size_t member = sim.registries_count; /* it keeps running */
    for (size_t i = 1; i <= NEW + BRIEF; i++) {
        rf_sim_kill(&sim, member + i);
    }
    rf_sim_run(&sim, 90 * RF_SIM_S);
    const uint64_t end_ns = sim.now_ns + 45 * RF_SIM_S + below(&sim, 60 * RF_SIM_S);
    for (size_t i = 0; i < away_count; i++) {
        cut_off(&sim, i, seed % 2 == 0);
        rf_sim_pause(&sim, i, end_ns - sim.now_ns, false);
    }
    for (size_t i = 1; i <= NEW + BRIEF; i++) {
        rf_sim_restart(&sim, member + i);
        rf_sim_join(&sim, member + i, member);
    }
    rf_sim_run(&sim, 5 * RF_SIM_S);
    for (size_t i = member + NEW + 1; i < count; i++) {
        if (i <= member + NEW + BRIEF || below(&sim, 3) == 0) {
            (below(&sim, 2) == 0 ? rf_sim_kill : rf_sim_crash)(&sim, i);
        }
    }
    rf_sim_run(&sim, end_ns - sim.now_ns);
    rf_sim_heal(&sim);
    const double seconds = seconds_to_verify(&sim, away_count, nullptr);
    rf_sim_fini(&sim);
    return seconds;
}

static void a_list_is_right_when_it_has_been_verified_after_an_absence(void **)
{
    double worst = 0;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        worst = fmax(worst, seconds_after_absence(seed, seed % 10 == 0 ? 200 : 10 + seed % 20));
    }
    print_message("it is verified after at most %.1f s\n", worst);
    assert_true(worst <= 20);
}

/* About twice a second, a member crashes or starts again. */
static void crash_or_restart(struct rf_sim *sim)
{
    if (below(sim, 10) != 0) {
        return;
    }
    const size_t index =
        sim->registries_count + below(sim, sim->nodes_count - sim->registries_count);
    if (sim->nodes[index].serf != nullptr) {
        rf_sim_crash(sim, index);
    } else {
        rf_sim_restart(sim, index);
        rf_sim_join(sim, index, 1);
    }
}

static void steady_churn_does_not_prolong_a_verification(void **)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct rf_sim sim;
        start_formed(&sim, seed, 40);
        for (int i = 0; i < 400; i++) {
            crash_or_restart(&sim);
            rf_sim_run(&sim, 50 * RF_SIM_MS);
        }
        assert_true(seconds_to_verify(&sim, 1, crash_or_restart) <= 12);
        rf_sim_fini(&sim);
    }
}

/* A newcomer joins first. Two seconds later, one of the old members finds one registry. */
static void all_new_registries_list_the_old_members_when_they_have_verified_their_start(void **)
{
    constexpr int NODES = 64;
    constexpr int NEWCOMER = NODES - 1;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct rf_sim sim;
        start_formed(&sim, seed, NODES);
        const size_t count = sim.registries_count;
        rf_sim_kill(&sim, NEWCOMER);
        for (size_t i = 0; i < count; i++) {
            rf_sim_kill(&sim, i);
        }
        rf_sim_run(&sim, 5 * RF_SIM_MINUTE);
        for (size_t i = count; i < NEWCOMER; i++) { /* they do not remember the registries */
            sim.nodes[i].serf->reconnect_at_ns += RF_SIM_MINUTE;
        }
        for (size_t i = 0; i < count; i++) {
            rf_sim_restart(&sim, i);
            rf_sim_join(&sim, i, i == 0 ? 1 : 0);
        }
        rf_sim_run(&sim, 20 * RF_SIM_S);
        assert_false(rf_serf_verified(sim.nodes[0].serf).has_first_service);
        rf_sim_restart(&sim, NEWCOMER);
        rf_sim_join(&sim, NEWCOMER, 0);
        for (int step = 1; step <= 80; step++) {
            rf_sim_run(&sim, 50 * RF_SIM_MS);
            if (step == 45) {
                rf_sim_join(&sim, count, 1);
            }
            for (size_t i = 0; i < count; i++) {
                const bool is_verified = rf_serf_verified(sim.nodes[i].serf).has_first_service;
                assert_true(is_verified ? is_listed_rightly(&sim, i) : step < 80);
            }
        }
        rf_sim_fini(&sim);
    }
}

/* ---- two processes with one name ---- */

constexpr int TWIN = 4;

static bool has_a_twin_lost(const struct rf_sim *sim)
{
    return sim->nodes[TWIN].has_lost_name || sim->nodes[sim->nodes_count - 1].has_lost_name;
}

/* No member lists it any more, so it can wait for the name. */
static void a_process_that_resumes_after_its_replacement_waits(void **)
{
    constexpr int NODES = 12;
    constexpr int SECOND = NODES - 1;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct rf_sim sim;
        rf_sim_init(&sim, seed);
        sim.registries_count = 3;
        sim.config.waits_for_name = true;
        rf_sim_start(&sim, NODES);
        rf_sim_kill(&sim, SECOND);
        rf_sim_acquaint(&sim);
        rf_sim_run(&sim, 2 * NODES * RF_SIM_S);
        rf_sim_pause(&sim, TWIN, RF_SIM_MINUTE, false);
        rf_sim_run(&sim, 20 * RF_SIM_S);
        rf_sim_start_node(&sim, SECOND, sim.nodes[TWIN].name);
        rf_sim_join(&sim, SECOND, 0);
        rf_sim_run(&sim, 3 * RF_SIM_MINUTE);
        assert_false(has_a_twin_lost(&sim));
        assert_true(rf_serf_is_waiting(sim.nodes[TWIN].serf));
        for (size_t i = 0; i < sim.registries_count; i++) {
            assert_true(rf_serf_is_alive_at(sim.nodes[i].serf, &sim.nodes[SECOND].address));
        }
        rf_sim_fini(&sim);
    }
}

/* The second process starts on the other side of a partition. Returns the seconds from the first
 * contact between the registries until one process ends. */
static double seconds_with_twins(uint64_t seed, size_t count)
{
    struct rf_sim sim;
    rf_sim_init(&sim, seed);
    sim.registries_count = 4;
    sim.config.waits_for_name = true;
    rf_sim_start(&sim, count);
    const size_t second = count - 1;
    rf_sim_kill(&sim, second);
    rf_sim_acquaint(&sim);
    split(&sim);
    rf_sim_run(&sim, 40 * RF_SIM_S);
    rf_sim_start_node(&sim, second, sim.nodes[TWIN].name);
    rf_sim_join(&sim, second, 1);
    rf_sim_run(&sim, 10 * RF_SIM_S + below(&sim, 60 * RF_SIM_S));
    rf_sim_heal(&sim);
    rf_sim_join(&sim, 0, 1); /* as when their peer stream opens */
    const uint64_t start_ns = sim.now_ns;
    assert_true(rf_sim_run_until(&sim, has_a_twin_lost, 10 * RF_SIM_MINUTE));
    const double seconds = (double)(sim.now_ns - start_ns) / RF_SIM_S;
    const size_t loser = sim.nodes[TWIN].has_lost_name ? TWIN : second;
    const size_t winner = TWIN + second - loser;
    rf_sim_kill(&sim, loser);
    rf_sim_run(&sim, 15 * RF_SIM_S);
    assert_false(sim.nodes[winner].has_lost_name);
    for (size_t i = 0; i < sim.registries_count; i++) {
        assert_true(rf_serf_is_alive_at(sim.nodes[i].serf, &sim.nodes[winner].address));
    }
    rf_sim_fini(&sim);
    return seconds;
}

static void one_of_two_processes_with_a_name_ends_soon_after_a_partition(void **)
{
    double worst = 0;
    for (uint64_t seed = 1; seed <= 24; seed++) {
        worst = fmax(worst, seconds_with_twins(seed, seed % 8 == 0 ? 100 : 6 + 2 * (seed % 8)));
    }
    print_message("one ends after at most %.1f s\n", worst);
    assert_true(worst <= 25);
}

static void block_udp(struct rf_sim *sim, size_t index)
{
    struct rf_sim_link link = sim->network;
    link.mtu = 1;
    for (size_t i = 0; i < sim->nodes_count; i++) {
        rf_sim_set_link(sim, index, i, &link);
        rf_sim_set_link(sim, i, index, &link);
    }
}

static void a_purged_member_without_udp_is_listed_soon_after_its_restart(void **)
{
    constexpr int NODES = 48;
    constexpr int MEMBER = 20;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct rf_sim sim;
        start_formed(&sim, seed, NODES);
        rf_sim_set_meta(&sim, MEMBER, "blue"); /* its next process has a lower incarnation */
        rf_sim_run(&sim, 5 * RF_SIM_S);
        block_udp(&sim, MEMBER);
        rf_sim_kill(&sim, MEMBER);
        rf_sim_run(&sim, 2 * RF_SIM_MINUTE);
        assert_int_equal(sim.nodes[0].serf->swim->nodes.count, NODES - 1);
        rf_sim_restart(&sim, MEMBER);
        rf_sim_join(&sim, MEMBER, 0);
        const double seconds = seconds_until_all_are_listed(&sim);
        print_message("listed after %.2f s\n", seconds);
        assert_true(seconds <= 2);
        rf_sim_fini(&sim);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cluster_under_churn_keeps_its_rings_right_and_comes_to_rest),
        cmocka_unit_test(equal_seeds_give_equal_runs),
        cmocka_unit_test(a_single_registry_soon_moves_all_names_from_silent_addresses),
        cmocka_unit_test(halves_that_have_purged_each_other_are_listed_again_soon),
        cmocka_unit_test(a_resumed_registry_soon_drops_the_members_that_departed_meanwhile),
        cmocka_unit_test(a_moved_registry_soon_drops_a_member_that_dies_at_its_start),
        cmocka_unit_test(a_list_is_right_when_it_has_been_verified_after_an_absence),
        cmocka_unit_test(steady_churn_does_not_prolong_a_verification),
        cmocka_unit_test(
            all_new_registries_list_the_old_members_when_they_have_verified_their_start),
        cmocka_unit_test(a_process_that_resumes_after_its_replacement_waits),
        cmocka_unit_test(one_of_two_processes_with_a_name_ends_soon_after_a_partition),
        cmocka_unit_test(a_purged_member_without_udp_is_listed_soon_after_its_restart),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
