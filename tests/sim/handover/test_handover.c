/* SPDX-License-Identifier: MIT
 *
 * test_handover.c - the rules of the exclusive handover in random histories; see world.h.
 *
 * RF_SIM_SEEDS=N runs that many histories of each scenario, and from 100 on also a crash among 300
 * members. RF_SIM_SEED=N starts at that seed, and prints what the members do. An argument selects
 * the scenarios by a pattern.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/sim/handover/world.h"
#include "tests/support/failing_alloc.h"

static void pin_all(struct world *world, struct event event)
{
    for (int key = 0; key < KEYS_COUNT; key++) {
        world_mark(world, key, 1 + event.member->id);
    }
}

/* All leases expire. The members return one after another. */
static void cut_group(struct world *world)
{
    LIVING_EACH(member, world) {
        member_cut_off(member, TTL_NS + LIMIT_NS + world_between(world, 0, LIMIT_NS / 2));
    }
}

static void slow_links(struct world *world)
{
    world->transfer_ns = 2 * LIMIT_NS;
}

/* Drains a member that has a key which cannot be installed, an oversized one, or a busy one. */
static void stuck_keys(struct world *world)
{
    world->bad_key = 0;
    world->huge_key = 1;
    world->busy_key = 2;
    member_serve(oracle_holder(world, world->busy_key), world->busy_key, 4 * LIMIT_NS);
    world_mark(world, drain_slot(oracle_holder(world, world_below(world, 3))->id), 1);
}

/* Moves all keys to a member whose application hangs, and then to another one. */
static void block_receiver(struct world *world)
{
    world->members[0]->blocked_end_ns = world->now_ns + 6 * LIMIT_NS;
    AFTER(world, 0, pin_all, .member = world->members[0]);
    AFTER(world, LIMIT_NS / 5, pin_all, .member = world->members[1]);
}

static void cut_from_founder(struct world *world, struct event event)
{
    member_cut_link(world->members[0], event.member, 2 * LIMIT_NS);
}

static void freeze_during_transfer(struct world *world, struct event event)
{
    if (rf_machine_sending(&world->members[0]->machine) == NULL) {
        world_after(world, HOP_NS / 10, event);
        return;
    }
    event.member->watcher.pause_end_ns = world_end_of_fault(world, TTL_NS + LIMIT_NS);
    member_expire(event.member, TTL_NS, TTL_NS + LIMIT_NS);
    /* No newer transfer must overtake it. */
    AFTER(world, TTL_NS, cut_from_founder, .member = event.member);
}

/* Lets a joiner's lease expire while its first transfer is on the way. */
static void freeze_receiver(struct world *world)
{
    struct member *member = member_start(world, 1);
    AFTER(world, 0, pin_all, .member = member);
    AFTER(world, 0, freeze_during_transfer, .member = member);
}

static void start_old_canary(struct world *world)
{
    member_start_as(world, world->ids_count - 1, RF_HANDOVER_V1, NULL)->is_broken = true;
}

/* Stops a member whose registry has restarted, and lists no other member yet. */
static void leave_without_listed_peers(struct world *world)
{
    struct member *member = oracle_holder(world, 0);
    member->watcher.lag_end_ns = FOREVER_NS;
    member_leave(member);
    member->watcher.table = world_table_with(world, NULL, lease_slot(member->id), &member->record);
    member_observe(member);
}

static void recover(struct world *world, struct event event)
{
    (void)world;
    rf_lifecycle_set_health(&event.member->life, (struct rf_own_health){0});
}

/* The ring is empty between the two instances. */
static void restart_at_the_same_address(struct world *world)
{
    struct member *old = world->members[0];
    member_crash(old, LIMIT_NS / 5);
    struct member *member = member_start_as(world, old->id, RF_HANDOVER_V2, old);
    rf_lifecycle_set_health(&member->life, (struct rf_own_health){.is_unhealthy = true});
    member_step(member);
    AFTER(world, LIMIT_NS / 2, recover, .member = member);
}

/* Shows the first member a ring in which one member owns all keys. */
static void pretend(struct world *world, struct event event)
{
    struct watcher *watcher = &world->members[0]->watcher;
    const struct record pin = {.mark = 1 + event.member->id};
    for (int key = 0; key < KEYS_COUNT; key++) {
        watcher->table = world_table_with(world, watcher->table, key, &pin);
    }
    member_observe(watcher->member);
}

/* Moves all keys to and fro, while a member whose watch has stopped asks for them. */
static void dodge(struct world *world)
{
    world->members[0]->watcher.lag_end_ns = world->now_ns + 5 * LIMIT_NS;
    world->question_delay_ns = LIMIT_NS / 8;
    AFTER(world, 0, pretend, .member = world->members[1]);
    AFTER(world, LIMIT_NS / 5, pretend, .member = world->members[0]);
    for (uint64_t at_ns = 0; at_ns < 5 * LIMIT_NS; at_ns += LIMIT_NS / 10) {
        AFTER(world, at_ns, pin_all, .member = world->members[1 + world_below(world, 3)]);
    }
}

static void cut_from_receiver(struct world *world, struct event event)
{
    struct member *receiver = world->members[world_below(world, 4)];
    member_cut_link(receiver, event.member, 3 * LIMIT_NS);
    member_cut_link(event.member, receiver, 3 * LIMIT_NS);
}

/* Keeps a member that leaves from hearing one of its receivers, at some point of their exchange. */
static void lose_outcome(struct world *world)
{
    struct member *giver = oracle_holder(world, 0);
    member_leave(giver);
    AFTER(world, world_between(world, 2 * HOP_NS, 8 * HOP_NS), cut_from_receiver, .member = giver);
}

/* The ticket of an abandoned transfer arrives after its keys have come by another way. */
static void deliver_outdated_ticket(struct world *world)
{
    struct member *holder = oracle_holder(world, 0);
    struct rf_machine *machine = &holder->machine;
    struct rf_counterpart *peer =
        rf_machine_peer(machine, &world->members[holder->index == 0]->self.name);
    peer->in.expected = machine->held;
    const struct rf_ticket ticket = {
        .version = RF_HANDOVER_V2,
        .kind = RF_MESSAGE_TRANSFER,
        .number = peer->in.begun + 1,
        .keys.ranges = machine->held,
        .echo = peer->own_nonce,
        .labels = machine->labels,
    };
    struct rf_arrival *arrival = NULL;
    assert_int_equal(rf_machine_begin_entries(machine, peer, &ticket, &arrival), RF_REPLY_OK);
    assert_int_equal(rf_machine_end(machine, world->now_ns, arrival, false), RF_REPLY_RETRY);
}

static void crash_holder(struct world *world, struct event event)
{
    (void)event;
    member_crash(oracle_holder(world, 0), 2 * HOP_NS);
}

/* It waits until the group is at rest. */
static void crash(struct world *world)
{
    AFTER(world, LIMIT_NS / 4, crash_holder);
}

static void crash_beside_silence(struct world *world)
{
    crash(world);
    world->members[world_below(world, 4)]->isolated_end_ns = world->now_ns + 3 * LIMIT_NS;
}

/* Too many used keys must cost only the oldest reset. The upper range has no simulated key. */
static void use_too_many_keys(struct world *world)
{
    struct rf_machine *machine = &world->members[0]->machine;
    uint64_t position = UINT64_MAX;
    const struct rf_set *recent = rf_set_of(&machine->heap, &position, 1);
    rf_machine_forget(machine, recent);
    rf_machine_reset(machine, recent, RF_RESET_CRASH);
    struct rf_set_builder used = {0};
    for (uint64_t i = 0; i < RF_USED_MAX; i++) {
        rf_set_add(&used, (struct rf_range){2 * i, 2 * i});
    }
    rf_machine_keep(machine, rf_label_all(rf_set_finish(&used, &machine->heap),
                                          machine->labels->spans[0].label));
    rf_machine_note_uses(machine);
    oracle_check(world, machine->labels->count == 2 && rf_set_equal(machine->tracked, recent),
                 "the wrong labels were merged");
}

#define PLANNED JOIN, LEAVE, POINTS, RESTART
#define MARKS DRAIN, PIN, REPLACE, ROLLBACK, FAILOVER, PLANNED
#define NETWORK PAUSE, LINK, LINK, ISOLATE, CANARY, JOIN, DRAIN, DRAIN, POINTS, POINTS, PIN
#define RETURNS HANG, CUT, PARTITION
/* An announcement that stays makes copies, which the other changes then overtake. */
#define COPIES ANNOUNCE, ANNOUNCE, ANNOUNCE, DRAIN, POINTS, POINTS, MARKS

static const struct scenario scenarios[] = {
    {"one", .changes = {JOIN, LEAVE, POINTS}, .count = 4, .gap_ns = 180 * HOP_NS},
    {"many", .changes = {PLANNED}, .count = 20},
    {"marks", .changes = {MARKS}, .count = 20, .trouble = 2, .install_errors = 5},
    {"copies", .changes = {COPIES}, .count = 40, .trouble = 2, .has_copies = true},
    {"ten", .founders = 10, .changes = {LEAVE}, .count = 9, .gap_ns = HOP_NS, .trouble = 2},
    {"pause", .changes = {MARKS}, .count = 20, .middle = PAUSE, .trouble = 1},
    {"outage", .changes = {MARKS}, .count = 20, .middle = OUTAGE, .trouble = 2,
     .may_fail_requests = true},
    {"mixed", .changes = {DRAIN, PLANNED}, .count = 20, .has_old_members = true},
    {"memory", .changes = {COPIES}, .count = 40, .has_copies = true, .lacks_memory = true},
    {"placement", .changes = {MARKS}, .count = 20, .middle = PLACEMENT, .trouble = 2,
     .has_faults = true},

    {"network", .changes = {NETWORK}, .count = 25, .gap_ns = LIMIT_NS / 3, .trouble = 10,
     .install_errors = 10, .may_fail_requests = true},
    {"storm", .changes = {POINTS, POINTS, DRAIN, PIN, LAG, LINK}, .count = 80,
     .gap_ns = LIMIT_NS / 10, .trouble = 20, .may_fail_requests = true},
    {"crashes", .changes = {CRASH, JOIN, DRAIN, PLANNED}, .count = 40, .gap_ns = LIMIT_NS / 10,
     .trouble = 4, .has_faults = true},
    {"returns", .changes = {JOIN, DRAIN, POINTS, POINTS, RETURNS}, .count = 25,
     .gap_ns = LIMIT_NS / 2, .trouble = 4, .has_faults = true},
    {"faults", .changes = {MARKS, MARKS, NETWORK, RETURNS, CRASH, CRASH, ANNOUNCE}, .count = 30,
     .gap_ns = LIMIT_NS / 5, .middle = OUTAGE, .trouble = 10, .install_errors = 5,
     .has_copies = true, .has_faults = true},

    {"return", .changes = {RETURNS}, .count = 1, .has_faults = true, .has_one_victim = true},
    {"cut group", .prepare = cut_group, .has_faults = true, .loses_nothing = true},
    {"standby", .founders = 1, .changes = {REPLACE, ROLLBACK}, .count = 1},
    {"slow", .changes = {JOIN, LEAVE, REPLACE}, .count = 1, .prepare = slow_links,
     .lasts_ns = 5 * LIMIT_NS, .may_fail_requests = true},
    {"stuck", .prepare = stuck_keys, .lasts_ns = 5 * LIMIT_NS, .downtime_ns = LIMIT_NS / 2,
     .may_fail_requests = true},
    {"canary", .changes = {CANARY}, .count = 3, .lasts_ns = 2 * LIMIT_NS, .downtime_ns = HOP_NS},
    {"blocked", .prepare = block_receiver, .lasts_ns = 6 * LIMIT_NS,
     .downtime_ns = 7 * LIMIT_NS / 2, .may_fail_requests = true},
    {"old canary", .prepare = start_old_canary, .lasts_ns = 3 * LIMIT_NS,
     .may_fail_requests = true},
    {"forgotten", .founders = 2, .prepare = leave_without_listed_peers, .lasts_ns = LIMIT_NS},
    {"reborn", .founders = 1, .prepare = restart_at_the_same_address, .lasts_ns = 2 * LIMIT_NS,
     .has_faults = true},
    {"frozen", .founders = 1, .prepare = freeze_receiver, .lasts_ns = 6 * LIMIT_NS,
     .has_faults = true, .loses_nothing = true},
    {"dodge", .prepare = dodge, .lasts_ns = 5 * LIMIT_NS, .may_fail_requests = true},
    {"no outcome", .prepare = lose_outcome, .lasts_ns = 4 * LIMIT_NS, .may_fail_requests = true,
     .may_conflict = true},
    {"outdated", .prepare = deliver_outdated_ticket},
    {"crash", .prepare = crash, .lasts_ns = LIMIT_NS, .downtime_ns = LIMIT_NS / 5,
     .has_faults = true},
    {"silence", .prepare = crash_beside_silence, .lasts_ns = 3 * LIMIT_NS,
     .downtime_ns = LIMIT_NS * 7 / 5, .has_faults = true},
    {"labels", .founders = 1, .prepare = use_too_many_keys, .has_faults = true,
     .loses_nothing = true},
    {"crash among 300", .founders = 300, .prepare = crash, .lasts_ns = LIMIT_NS,
     .downtime_ns = LIMIT_NS / 5, .has_faults = true},
};

enum { SCENARIOS_COUNT = sizeof(scenarios) / sizeof(scenarios[0]) };

static unsigned memory_waits_count;

/* A wait for memory takes no real time. */
void __wrap_rf_clock_sleep(uint64_t ns);
void __wrap_rf_clock_sleep(uint64_t ns)
{
    (void)ns;
    memory_waits_count++;
}

static void fail_an_allocation(struct world *world)
{
    failing_alloc_in = (size_t)world_below(world, 30);
}

static uint64_t setting(const char *name, uint64_t fallback)
{
    const char *text = getenv(name);
    return text != NULL ? strtoull(text, NULL, 10) : fallback;
}

static uint64_t seeds_count(void)
{
    return setting("RF_SIM_SEEDS", getenv("RF_SIM_SEED") != NULL ? 1 : 4);
}

static void histories_pass_the_oracles(void **state)
{
    const struct scenario *scenario = *state;
    const uint64_t first = setting("RF_SIM_SEED", 0);
    const uint64_t count = scenario->founders > 100 ? 1 : seeds_count();
    unsigned failures_count = 0;
    unsigned copies_used = 0;
    memory_waits_count = 0;
    for (uint64_t seed = first; seed < first + count; seed++) {
        struct world world = {.scenario = *scenario,
                              .before_event = scenario->lacks_memory ? fail_an_allocation : NULL};
        world_simulate(&world, seed);
        failing_alloc_in = 0;
        copies_used += world.copies_used;
        if (world.error != NULL && ++failures_count <= 3) {
            print_message("RF_SIM_SEED=%llu: %s\n", (unsigned long long)seed, world.error);
        }
    }
    assert_int_equal(failures_count, 0);
    assert_true(copies_used > 0 || !scenario->has_copies || scenario->has_faults);
    assert_true((memory_waits_count > 0) == scenario->lacks_memory);
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[SCENARIOS_COUNT];
    for (size_t i = 0; i < SCENARIOS_COUNT; i++) {
        tests[i] = (struct CMUnitTest){.name = scenarios[i].name,
                                       .test_func = histories_pass_the_oracles,
                                       .initial_state = (void *)&scenarios[i]};
    }
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    } else if (seeds_count() < 100) {
        cmocka_set_skip_filter("crash among 300");
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
