/* SPDX-License-Identifier: MIT
 *
 * test_handover.c - the rules of the exclusive handover in random histories; see world.h.
 *
 * RF_SIM_SEEDS=N runs that many histories of each scenario, and RF_SIM_SEED=N starts at that seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/sim/handover/world.h"
#include "tests/support/failing_alloc.h"

/* A scenario draws from all events up to its last one. */
enum event {
    JOIN,
    LEAVE,
    WEIGHT,
    RESTART,
    DRAIN,
    WEIGHT_MARK,
    REPLACE,
    FAILOVER,
    CRASH,
    HANG,
    CUT
};

struct scenario {
    const char *name;
    enum event last_event;
    unsigned trouble_percent;
    bool has_first_copies;
    bool has_pause;
    bool has_outage;
    bool changes_placement;
    bool lacks_memory;
    bool stops_together;
};

static const struct scenario scenarios[] = {
    {"planned changes", .last_event = RESTART},
    {"marks, replacements and lost messages", .last_event = FAILOVER, .trouble_percent = 3},
    {"first copies", .last_event = FAILOVER, .trouble_percent = 3, .has_first_copies = true},
    {"ten start and stop together", .trouble_percent = 3, .has_first_copies = true,
     .stops_together = true},
    {"a pause", .last_event = FAILOVER, .trouble_percent = 3, .has_pause = true},
    {"an outage of the registries", .last_event = FAILOVER, .trouble_percent = 3,
     .has_outage = true},
    {"failing allocations", .last_event = FAILOVER, .has_first_copies = true, .lacks_memory = true},
    {"crashes, hangs and partitions", .last_event = CUT, .trouble_percent = 3,
     .has_first_copies = true},
    {"a change of the placement", .last_event = FAILOVER, .changes_placement = true,
     .trouble_percent = 3},
};

/* A running member that is not busy joining, leaving or failing, other than "a". May be NULL. */
static struct member *choose_member(struct world *world)
{
    struct member *chosen = NULL;
    for (size_t i = 0, count = 0; i < world->members_count; i++) {
        struct member *member = world->members[i];
        if (member->is_alive && member->id != 0 && member->life.phase == RF_PHASE_SERVING &&
            member->silent_ms == 0 && world_below(world, ++count) == 0) {
            chosen = member;
        }
    }
    return chosen;
}

static bool is_running(const struct world *world, int id)
{
    for (size_t i = 0; i < world->members_count; i++) {
        if (world->members[i]->is_alive && world->members[i]->id == id) {
            return true;
        }
    }
    return false;
}

static void leave(struct member *member)
{
    rf_lifecycle_leave(&member->life, world_below(member->world, 2) * DRAIN_MS * RF_MS, 0);
    member->wake_ms = 0;
}

/* The old process is stopped once the new one is listed. They have different addresses. */
static void replace(struct world *world, struct member *old)
{
    if ((world->members_count + 1) % 2 == old->holding.self.instance % 2 ||
        world_start(world, old->id) == NULL) {
        return;
    }
    while (rf_holding_listed(&old->watch.snapshot->view, &old->holding.self) != NULL) {
        world_run(world, TICK_MS);
    }
    leave(old);
}

static void act(struct world *world, enum event event)
{
    struct member *member = choose_member(world);
    const int id = (int)world_below(world, IDS_COUNT);
    const uint32_t weight = 1 + (uint32_t)world_below(world, 5);
    const uint64_t end_ms =
        world->now_ms + LIMIT_MS / 2 + world_below(world, 5 * (uint64_t)LIMIT_MS);
    if (event == JOIN && !is_running(world, id)) {
        (void)world_start(world, id);
    } else if (member == NULL || event == JOIN) {
        return;
    } else if (event == LEAVE || event == RESTART) {
        member->must_restart = event == RESTART;
        leave(member);
    } else if (event == WEIGHT) {
        assert_int_equal(rf_lifecycle_set_weight(&member->life, (int32_t)weight, true, NULL), 0);
        member->wake_ms = 0;
    } else if (event == DRAIN || event == WEIGHT_MARK) {
        world_mark(world, member->id, event == DRAIN && id < 6, event == DRAIN ? 0 : weight);
    } else if (event == REPLACE) {
        replace(world, member);
    } else if (event == FAILOVER) { /* its copy can go backwards */
        member->watch.registry = id % REGISTRIES_COUNT;
    } else if (event == CRASH) {
        world_crash(world, member);
    } else if (event == HANG) {
        member->paused_ms = end_ms;
    } else {
        member->watch.cut_ms = end_ms;
    }
}

static void change_often(struct world *world, const struct scenario *scenario)
{
    static const uint64_t pauses_ms[] = {10, 40, 100, 400};
    for (int i = 0; i < 24; i++) {
        act(world, (enum event)world_below(world, scenario->last_event + 1));
        world_run(world, pauses_ms[world_below(world, 4)]);
        struct member *member = choose_member(world);
        if (i == 12 && scenario->has_pause && member != NULL) {
            member->paused_ms = world->now_ms + LIMIT_MS / 2;
        }
        if (i == 12 && scenario->changes_placement) {
            const bool is_v2 = world->tables[0].placement == RF_PLACEMENT_V2;
            world_set_placement(world, is_v2 ? RF_PLACEMENT_CRC32 : RF_PLACEMENT_V2);
        }
        if (i == 12 && scenario->has_outage) { /* when only some members have seen a change */
            act(world, LEAVE);
            act(world, WEIGHT);
            world_run(world, DELAY_MS + world_below(world, 2 * (uint64_t)DELAY_MS));
            world->outage_ms = world->now_ms + 3 * LIMIT_MS / 2;
            world_run(world, 3 * LIMIT_MS / 2);
        }
    }
}

static void fail_sometimes(struct world *world)
{
    failing_alloc_in = world_below(world, 8) == 0 ? 1 + world_below(world, 12) : 0;
}

static void stop_failing(struct world *world)
{
    (void)world;
    failing_alloc_in = 0;
}

static const char *run_history(const struct scenario *scenario, struct world *world)
{
    world_set_placement(world, world_below(world, 2) == 0 ? RF_PLACEMENT_V2 : RF_PLACEMENT_CRC32);
    const int first = (int)world_below(world, IDS_COUNT);
    for (int i = 0; i < (scenario->stops_together ? IDS_COUNT : 4); i++) {
        (void)world_start(world, scenario->stops_together ? (first + i) % IDS_COUNT : 3 - i);
        world_run(world, world_below(world, DELAY_MS));
    }
    world_run(world, 3000);
    world_start_clients(world);
    world_run(world, 200);
    if (scenario->stops_together) {
        world_run(world, LIMIT_MS);
        for (struct member *member; (member = choose_member(world)) != NULL;) {
            leave(member);
            world_run(world, world_below(world, DELAY_MS));
        }
    } else {
        change_often(world, scenario);
    }
    world_run(world, (world->has_faults ? 8 : 1) * (uint64_t)LIMIT_MS);
    world->quiet_ms = world->now_ms;
    world_run(world, 5 * (uint64_t)LIMIT_MS); /* unused copies expire */
    return world_end(world);
}

static uint64_t setting(const char *name, uint64_t fallback)
{
    return getenv(name) != NULL ? strtoull(getenv(name), NULL, 10) : fallback;
}

static void histories_keep_every_write(void **state)
{
    const struct scenario *scenario = *state;
    const uint64_t first = setting("RF_SIM_SEED", 0);
    const uint64_t count = setting("RF_SIM_SEEDS", getenv("RF_SIM_SEED") != NULL ? 1 : 25);
    unsigned failures_count = 0;
    unsigned transfers_count = 0;
    unsigned partial_count = 0;
    for (uint64_t seed = first; seed < first + count; seed++) {
        struct world world = {.random = {seed},
                              .trouble_percent = scenario->trouble_percent,
                              .has_faults =
                                  scenario->last_event >= CRASH || scenario->changes_placement,
                              .has_first_copies = scenario->has_first_copies,
                              .before_rules = scenario->lacks_memory ? fail_sometimes : NULL,
                              .after_rules = stop_failing};
        const char *failure = run_history(scenario, &world);
        if (failure != NULL) {
            failures_count++;
            print_message("RF_SIM_SEED=%llu: %s\n", (unsigned long long)seed, failure);
        }
        transfers_count += world.transfers_count;
        partial_count += world.partial_transfers_count;
    }
    print_message("%u transfers, %u of them after a first copy\n", transfers_count, partial_count);
    assert_int_equal(failures_count, 0);
    assert_true(transfers_count > 0 && (partial_count > 0) == scenario->has_first_copies);
}

int main(void)
{
    struct CMUnitTest tests[sizeof(scenarios) / sizeof(scenarios[0])];
    for (size_t i = 0; i < sizeof(tests) / sizeof(tests[0]); i++) {
        tests[i] = (struct CMUnitTest){.name = scenarios[i].name,
                                       .test_func = histories_keep_every_write,
                                       .initial_state = (void *)&scenarios[i]};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
