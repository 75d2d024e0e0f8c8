/* SPDX-License-Identifier: MIT
 *
 * oracle.c - judges a history of the simulation. It excuses only what docs/guarantees.md lists.
 */
#include "tests/sim/handover/world.h"

void oracle_check(struct world *world, bool is_right, const char *error)
{
    if (!is_right && world->error == NULL) {
        world->error = error;
    }
}

static bool includes(const struct write *write, const struct write *other)
{
    while (write != NULL && write->length > other->length) {
        write = write->previous;
    }
    return write == other;
}

struct member *oracle_holder(const struct world *world, int key)
{
    struct member *holder = NULL;
    int count = 0;
    LIVING_EACH(member, world) {
        if (member_holds(member, key)) {
            holder = member;
            count++;
        }
    }
    return count == 1 ? holder : NULL;
}

static bool keeps(const struct member *member, int key)
{
    return rf_set_contains(member->machine.kept, position_of(key)) ||
           rf_set_contains(rf_machine_arriving(&member->machine), position_of(key));
}

static bool is_missing_after_crash(const struct rf_machine *machine, int key)
{
    for (size_t i = 0; i < machine->missing.count; i++) {
        const struct rf_batch *missing = &machine->missing.items[i];
        if (missing->reason == RF_RESET_CRASH && rf_set_contains(missing->keys, position_of(key))) {
            return true;
        }
    }
    return false;
}

void oracle_check_reset(struct member *member, int key)
{
    struct world *world = member->world;
    struct history *history = &world->histories[key];
    const bool may_be_silent = is_missing_after_crash(&member->machine, key) &&
                               world->now_ns >= member->lacks_since_ns[key] + LIMIT_NS;
    LIVING_EACH(other, world) {
        if (other == member ||
            (!keeps(other, key) &&
             !rf_set_contains(rf_machine_expected(&other->machine), position_of(key)))) {
            continue;
        }
        const struct rf_listed *listed =
            rf_group_view_find(&member->machine.view, &other->self.name);
        history->is_split |= world->scenario.has_faults && (listed->state != RF_LISTED_RUNNING ||
                                                            listed->is_joining || may_be_silent);
        oracle_check(world, history->is_split || !member_holds(other, key),
                     "a key is reset while a running member holds it");
    }
}

static bool is_kept(const struct world *world, int key, const struct write *write)
{
    LIVING_EACH(member, world) {
        if (keeps(member, key) && includes(member->entries[key], write)) {
            return true;
        }
    }
    return false;
}

bool oracle_note_death(struct member *member)
{
    bool had_only_copy = false;
    member->watcher.is_dead = true;
    for (int key = 0; key < KEYS_COUNT; key++) {
        struct write *write = member->entries[key];
        if (write == NULL || !keeps(member, key)) {
            continue;
        }
        had_only_copy |= member_holds(member, key) && !is_kept(member->world, key, write);
        for (; write != NULL; write = write->previous) {
            write->has_died = true;
            write->is_hidden |= member->world->histories[key].is_split;
        }
    }
    return had_only_copy;
}

void oracle_watch_availability(struct world *world, struct event event)
{
    for (int key = 0; key < KEYS_COUNT; key++) {
        const struct member *owner = world_owner(world, world->tables[0], key, false);
        struct history *history = &world->histories[key];
        const bool is_excused = key == world->bad_key || key == world->huge_key ||
                                key == world->busy_key || owner->watcher.is_dead ||
                                owner->isolated_end_ns > world->now_ns;
        if (is_excused || member_holds(owner, key) || history->available_ns == 0) {
            history->available_ns = world->now_ns;
        }
        oracle_check(world, world->now_ns - history->available_ns <= world->scenario.downtime_ns,
                     "a key is unavailable for too long");
    }
    if (world->now_ns + 4 * HOP_NS < world->repair_ns) {
        world_after(world, 4 * HOP_NS, event);
    }
}

bool oracle_is_settled(const struct world *world)
{
    for (int key = 0; key < KEYS_COUNT; key++) {
        const struct member *holder = oracle_holder(world, key);
        if (holder == NULL || holder != world_owner(world, world->tables[0], key, false)) {
            return false;
        }
    }
    LIVING_EACH(member, world) {
        const struct rf_machine *machine = &member->machine;
        if (!rf_machine_is_settled(machine) || machine->cleanups.first != NULL ||
            member->life.phase != RF_PHASE_SERVING ||
            (machine->problem.cause != RF_CAUSE_NONE && !world->scenario.has_faults)) {
            return false;
        }
    }
    return true;
}

static bool has_fork(const struct history *history, const struct write *lost)
{
    for (const struct write *other = history->last; other != NULL; other = other->older) {
        if (!includes(other, lost) && !includes(lost, other)) {
            return true;
        }
    }
    return false;
}

static void judge_loss(struct world *world, const struct history *history, const struct write *lost)
{
    const struct scenario *scenario = &world->scenario;
    const bool has_old_placement =
        scenario->middle == PLACEMENT && lost->placement == RF_PLACEMENT_V2;
    const bool has_reason =
        has_old_placement || lost->has_died || (history->is_split && has_fork(history, lost));
    oracle_check(world, scenario->has_faults && !scenario->loses_nothing && has_reason,
                 "a write is lost");
    oracle_check(world, history->reported_ns >= lost->at_ns || lost->is_hidden,
                 "nothing has reported a lost write");
    oracle_check(world,
                 !scenario->has_one_victim || lost->member->was_failed ||
                     includes(lost, history->first),
                 "a returning member has erased a write of its successor");
}

void oracle_judge(struct world *world)
{
    if (!oracle_is_settled(world)) {
        oracle_check(world, world_living(world, 0) == NULL && world->scenario.has_faults,
                     "the group has not settled");
        return;
    }
    for (int key = 0; key < KEYS_COUNT; key++) {
        const struct history *history = &world->histories[key];
        const struct member *owner = world_owner(world, world->tables[0], key, false);
        for (struct write *write = owner->entries[key]; write != NULL; write = write->previous) {
            write->is_final = true;
        }
        for (const struct write *write = history->last; write != NULL; write = write->older) {
            if (!write->is_final) {
                judge_loss(world, history, write);
            }
        }
    }
    LIVING_EACH(member, world) {
        const bool is_listed = world->tables[0]->slots[lease_slot(member->id)]->member == member;
        oracle_check(world,
                     rf_machine_why_not_ready(&member->machine,
                                              (char[RF_HANDOVER_PROBLEM_SIZE]){0}) == NULL ||
                         !is_listed,
                     "a sound member is not ready");
        for (int key = 0; key < KEYS_COUNT; key++) {
            oracle_check(world,
                         member->entries[key] == NULL || member_holds(member, key) ||
                             member->machine.arrivals.first != NULL,
                         "entries are left behind");
        }
    }
}
