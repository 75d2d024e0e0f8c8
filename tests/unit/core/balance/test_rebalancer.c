/* SPDX-License-Identifier: MIT
 *
 * Simulates groups under steady load. With a number as its argument, it also runs the long
 * scenarios, and prints the means of so many seeds.
 */
#include "core/balance/rebalancer.h"

#include "simulation.h"

static unsigned seeds_count = 1;

/* The true load of a member, over the mean. */
static double load_of(size_t member)
{
    double share = 0;
    for (size_t i = 0; i < sim.scenario.keys_count; i++) {
        share += sim.keys[i].owner == member ? sim.keys[i].share : 0;
    }
    return share * (double)sim.scenario.members_count;
}

static double busiest_from(size_t first)
{
    double most = 0;
    for (size_t i = first; i < sim.scenario.members_count; i++) {
        most = fmax(most, load_of(i));
    }
    return most;
}

/* What no assignment of whole keys could improve on. */
static double heaviest_key(void)
{
    double most = 0;
    for (size_t i = 0; i < sim.scenario.keys_count; i++) {
        most = fmax(most, sim.keys[i].share);
    }
    return most * (double)sim.scenario.members_count;
}

/* Runs `measure` with each seed. It returns two figures, and their means must not exceed these. */
static void expect_at_most(const char *what, void (*measure)(unsigned seed, double figures[2]),
                           double first_max, double second_max)
{
    double means[2] = {};
    for (unsigned seed = 1; seed <= seeds_count; seed++) {
        double figures[2] = {};
        measure(seed, figures);
        means[0] += figures[0] / seeds_count;
        means[1] += figures[1] / seeds_count;
    }
    finish();
    print_message("%s: %.3f, %.3f\n", what, means[0], means[1]);
    assert_true(means[0] <= first_max && means[1] <= second_max);
}

static const struct scenario tenants = {.members_count = 20, .keys_count = 2000, .sigma = 1.5};
static const struct scenario few_tenants = {.members_count = 5, .keys_count = 200, .sigma = 1.2};

static void measure_late_and_cold(unsigned seed, double figures[2])
{
    struct scenario scenario = tenants;
    scenario.late_rounds = 2;
    scenario.cold_rounds = 30;
    start(scenario, seed);
    (void)run(HOUR);
    figures[1] = run(HOUR);
    figures[0] = busiest_from(0) / fmax(1, heaviest_key() * 1.10 / 1.15);
}

static void tenants_come_to_rest_with_late_reports_and_cold_keys(void **)
{
    expect_at_most("busiest, moved in the second hour", measure_late_and_cold, 1.15, 0.03);
}

static void without_a_hold_they_do_not(void **)
{
    struct scenario scenario = tenants;
    scenario.late_rounds = 2;
    scenario.cold_rounds = 30;
    scenario.hold_rounds = 1;
    start(scenario, 1);
    (void)run(HOUR / 3);
    assert_true(run(HOUR / 6) > 0.10);
    finish();
}

static void measure_shards(unsigned seed, double figures[2])
{
    start((struct scenario){.members_count = 30, .keys_count = 128}, seed);
    (void)run(HOUR);
    figures[0] = busiest_from(0) * 128 / 30;
}

static void equal_shards_end_evenly_spread(void **)
{
    expect_at_most("shards on one member", measure_shards, 5.001, 0);
}

static void measure_calm(unsigned seed, double figures[2])
{
    start((struct scenario){.members_count = 5, .keys_count = KEYS_MAX, .late_rounds = 2}, seed);
    figures[0] = run(HOUR / 6);
    struct scenario scenario = tenants;
    scenario.late_rounds = 2;
    start(scenario, seed);
    (void)run(HOUR / 2);
    for (size_t i = 0; i < 4; i++) {
        sim.factor = i % 2 == 0 ? 3 : 1;
        figures[1] += run(30);
    }
}

static void uniform_keys_and_a_surge_of_all_load_move_next_to_nothing(void **)
{
    expect_at_most("moved: uniform keys, a surge", measure_calm, 0, 0.03);
}

static void measure_restarts(unsigned seed, double figures[2])
{
    start(tenants, seed);
    (void)run(HOUR / 2);
    for (size_t i = 0; i < tenants.members_count; i++) {
        struct member *member = &sim.members[i];
        char inherited[RF_DISABLED_SIZE_MAX + 1];
        strcpy(inherited, member->rebalancer.disabled);
        member->listed.state = RF_MEMBER_LEFT;
        member->facts.is_current = false;
        (void)run(2);
        start_member(member, inherited);
        (void)run(1);
    }
    const double floor = fmax(1, heaviest_key() * 1.10 / 1.15);
    figures[0] = busiest_from(0) / floor;
    for (size_t i = 0; i < 6; i++) {
        (void)run(10);
        figures[1] = fmax(figures[1], busiest_from(0) / floor);
    }
}

static void a_rolling_restart_keeps_the_balance(void **)
{
    expect_at_most("busiest after the restarts, and at worst later", measure_restarts, 1.2, 1.2);
}

static void an_untrue_report_neither_stops_the_others_nor_draws_their_load(void **)
{
    static const uint64_t lies[] = {1, RF_LOAD_MAX};
    for (size_t i = 0; i < 2; i++) {
        struct scenario scenario = few_tenants;
        scenario.lie = lies[i];
        start(scenario, 2);
        for (size_t at = 0; at < scenario.keys_count; at++) {
            sim.keys[at].share *= sim.keys[at].owner == 1 ? 1.6 : 1;
        }
        const double before = busiest_from(1);
        double limit = load_of(0); /* it may draw what the others have above the mean */
        for (size_t other = 1; other < scenario.members_count; other++) {
            limit += fmax(0, load_of(other) - 0.9);
        }
        (void)run(HOUR / 2);
        const double mean = (load_of(1) + load_of(2) + load_of(3) + load_of(4)) / 4;
        assert_true(before > 1.3 * mean && busiest_from(1) < 1.2 * mean);
        assert_true(load_of(0) < limit);
        assert_true(run(HOUR / 4) < 0.01);
    }
    finish();
}

static void a_balanced_group_recalls_its_points_from_a_member_that_fails_fast(void **)
{
    start((struct scenario){.members_count = 4, .keys_count = 2000}, 1);
    for (size_t i = 0; i < sim.scenario.keys_count; i++) {
        sim.keys[i].share *= sim.keys[i].owner == 1 ? 2.5 : 1;
    }
    const double own = load_of(0);
    (void)run(HOUR);
    assert_true(load_of(0) > 1.15 * own);
    sim.members[0].fails_fast = true;
    (void)run(HOUR / 2);
    assert_true(load_of(0) < 1.05 * own);
    finish();
}

enum obstacle { NOT_CURRENT, MOVING, NEXT_WEIGHT, TURNED_OFF, UNHEALTHY, SLOW_START, OBSTACLES };

static void nothing_moves_until_the_obstacle_has_gone(void **)
{
    for (int obstacle = 0; obstacle < OBSTACLES; obstacle++) {
        start(few_tenants, 2);
        for (size_t i = 0; i < few_tenants.members_count; i++) {
            struct member *member = &sim.members[i];
            const bool is_receiver = load_of(i) < busiest_from(0);
            member->facts.is_current = obstacle != NOT_CURRENT;
            member->facts.is_moving = obstacle == MOVING;
            member->listed.is_rebalancing_off = obstacle == TURNED_OFF;
            member->listed.is_unhealthy = obstacle == UNHEALTHY && is_receiver;
            member->listed.in_panic = member->listed.is_unhealthy;
            if (obstacle == SLOW_START && is_receiver) {
                member->listed.meta = RF_SLOW_START_KEY "=50\n";
            }
        }
        if (obstacle == NEXT_WEIGHT) {
            sim.members[0].listed.meta = RF_NEXT_WEIGHT_KEY "=0\n";
        }
        assert_true(run(50) <= 0);
        for (size_t i = 0; i < few_tenants.members_count; i++) {
            struct member *member = &sim.members[i];
            member->facts = (struct rf_round){.is_current = true};
            member->listed =
                (struct rf_member){.id = member->id, .group = "g", .addr = "h:1", .weight = 1000};
        }
        assert_true(run(37) > 0);
    }
    for (size_t i = 0; i < few_tenants.members_count; i++) {
        sim.members[i].listed.is_rebalancing_off = true;
    }
    (void)run(2);
    assert_false(sim.group->has_exceptions);
    finish();
}

static void a_member_takes_its_points_back_when_the_heavy_keys_have_gone(void **)
{
    start((struct scenario){.members_count = 4, .keys_count = 4000}, 1);
    struct key *heavy = &sim.keys[0];
    const size_t owner = heavy->owner;
    const double share = heavy->share;
    heavy->share = 0.4;
    (void)run(HOUR / 2);
    assert_int_equal(heavy->owner, owner);
    heavy->share = share;
    assert_true(load_of(owner) < 0.2);
    (void)run(2 * HOUR);
    assert_true(load_of(owner) > 0.85);
    finish();
}

static void the_meter_charges_the_point_that_owns_the_key(void **)
{
    static struct rf_meter_sample sample;
    start(few_tenants, 1);
    struct member *member = &sim.members[0];
    member->listed.weight = 4500;
    memset(member->rebalancer.disabled, 'e', 300);
    publish();
    (void)run(1);
    uint16_t slot = 0;
    assert_true(rf_group_find_slot(sim.group, member->id, &slot));
    for (uint64_t i = 0; i < 600; i++) {
        const uint64_t hash = i < 2 ? 0 - i : rf_random_next(&sim.random);
        struct rf_ring_location location;
        rf_ring_locate(sim.group->ring, hash, &location);
        rf_meter_add(&member->meter, hash, 3);
        rf_meter_take(&member->meter, &sample);
        const bool is_movable = location.slot == slot && location.number < RF_DISABLED_POINTS_MAX;
        assert_int_equal(is_movable ? sample.costs[location.number] : sample.other_cost, 3);
        assert_int_equal(sample.squares, 9);
    }
    finish();
}

int main(int argc, char **argv)
{
    seeds_count = argc > 1 ? (unsigned)strtoul(argv[1], nullptr, 10) : 1;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tenants_come_to_rest_with_late_reports_and_cold_keys),
        cmocka_unit_test(an_untrue_report_neither_stops_the_others_nor_draws_their_load),
        cmocka_unit_test(a_balanced_group_recalls_its_points_from_a_member_that_fails_fast),
        cmocka_unit_test(nothing_moves_until_the_obstacle_has_gone),
        cmocka_unit_test(the_meter_charges_the_point_that_owns_the_key),
    };
    const struct CMUnitTest long_tests[] = {
        cmocka_unit_test(without_a_hold_they_do_not),
        cmocka_unit_test(equal_shards_end_evenly_spread),
        cmocka_unit_test(uniform_keys_and_a_surge_of_all_load_move_next_to_nothing),
        cmocka_unit_test(a_rolling_restart_keeps_the_balance),
        cmocka_unit_test(a_member_takes_its_points_back_when_the_heavy_keys_have_gone),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr) +
           (argc > 1 ? cmocka_run_group_tests(long_tests, nullptr, nullptr) : 0);
}
