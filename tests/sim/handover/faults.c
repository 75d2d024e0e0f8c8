/* SPDX-License-Identifier: MIT
 *
 * faults.c - the planned changes and the faults of the simulation.
 */
#include "tests/sim/handover/world.h"

static int32_t random_weight(struct world *world)
{
    return 1 + world_below(world, 1 << KEYS_COUNT);
}

static int change_points(struct member *member)
{
    member->lasting = RF_NO_NEXT_WEIGHT;
    const int code =
        rf_lifecycle_set_weight(&member->life, random_weight(member->world), true, NULL);
    member_step(member);
    return code;
}

static void ask_for_weight(struct world *world, struct event event)
{
    oracle_check(world, change_points(event.member) < 0,
                 "a member has accepted a weight while it left");
}

void member_leave(struct member *member)
{
    member->lasting = RF_NO_NEXT_WEIGHT;
    rf_lifecycle_leave(&member->life, DRAIN_NS, 0);
    member_step(member);
    AFTER(member->world, world_between(member->world, 0, DRAIN_NS), ask_for_weight,
          &member->watcher, member);
}

static void restart_when_dead(struct world *world, struct event event)
{
    if (!event.member->watcher.is_dead) {
        world_poll(world, event);
    } else if (!world_is_running(world, event.member->id)) {
        member_start(world, event.member->id);
    }
}

/* ---- replacing an instance ---- */

struct replacement {
    struct member *old, *successor, *leaver;
};

static void leave(struct world *world, struct event event)
{
    (void)world;
    member_leave(event.member);
}

static void leave_when_listed(struct world *world, struct event event)
{
    const struct replacement *pair = event.object;
    if (pair->old->watcher.table->slots[lease_slot(pair->old->id)]->member != pair->successor) {
        world_poll(world, event);
        return;
    }
    const uint64_t wait_ns = pair->leaver == pair->old ? 0 : world_between(world, 0, LIMIT_NS / 5);
    AFTER(world, wait_ns, leave, &pair->leaver->watcher, pair->leaver);
}

static void end_replacement(struct world *world, struct event event)
{
    const struct replacement *pair = event.object;
    if (!pair->leaver->watcher.is_dead) {
        world_poll(world, event);
        return;
    }
    pair->old->is_replacing = pair->successor->is_replacing = false;
}

/* Starts another instance with the member's id, and stops one of the two when that is listed. */
static void replace(struct member *member, bool is_rolled_back)
{
    struct world *world = member->world;
    struct member *successor = member_start(world, member->id);
    struct replacement *pair = world_allocate(world, sizeof(*pair));
    *pair = (struct replacement){member, successor, is_rolled_back ? successor : member};
    member->is_replacing = successor->is_replacing = true;
    AFTER(world, 0, leave_when_listed, .object = pair);
    AFTER(world, 0, end_replacement, .object = pair);
}

/* ---- faults ---- */

static void list_as_failed(struct world *world, struct event event)
{
    struct record record = event.member->record;
    record.state = RF_LISTED_FAILED;
    event.member->was_failed = true;
    world_store(world, lease_slot(event.member->id), record, NULL);
}

static void renew(struct world *world, struct event event)
{
    (void)world;
    member_write(event.member);
}

void member_expire(struct member *member, uint64_t from_ns, uint64_t until_ns)
{
    if (from_ns < until_ns) {
        AFTER(member->world, from_ns, list_as_failed, .member = member);
        AFTER(member->world, until_ns, renew, &member->watcher, member);
    }
}

void member_crash(struct member *member, uint64_t noticed_after_ns)
{
    (void)oracle_note_death(member);
    (void)world_end_of_fault(member->world, noticed_after_ns);
    member_expire(member, noticed_after_ns, FOREVER_NS);
}

void member_cut_off(struct member *member, uint64_t duration_ns)
{
    member->watcher.cut_end_ns = world_end_of_fault(member->world, duration_ns);
    world_disconnect(member->world, &member->watcher);
    member_expire(member, TTL_NS, duration_ns);
}

void member_cut_link(struct member *from, const struct member *to, uint64_t duration_ns)
{
    from->link_ends_ns[to->index] = world_end_of_fault(from->world, duration_ns);
}

static void start_canary(struct world *world, int id)
{
    /* A replaced instance that is cut off counts as failed. */
    if (world_is_running(world, id) && !world->scenario.has_faults && world->scenario.trouble > 0) {
        return;
    }
    struct member *member = member_start(world, id);
    member->is_canary = true;
    member->is_broken = world_below(world, 2) == 0;
    member->isolated_end_ns = member->is_broken ? 0 : FOREVER_NS;
}

/* It first checks a canary, unless other faults may have kept it from a sample with entries. */
void member_repair(struct member *member)
{
    if (member->is_canary && member->world->scenario.downtime_ns != 0) {
        oracle_check(member->world,
                     rf_machine_why_not_ready(&member->machine,
                                              (char[RF_HANDOVER_PROBLEM_SIZE]){0}) != NULL &&
                         member->life.fields.problem[0] != '\0',
                     "a canary does not report its fault");
    }
    member->is_broken = false;
    member->isolated_end_ns = 0;
    member_write(member); /* a renewal tells a standby that it is listed by now */
}

static void suffer_fault(struct member *member, enum change change)
{
    struct world *world = member->world;
    const uint64_t short_ns = world_between(world, 0, 3 * LIMIT_NS);
    const uint64_t long_ns = world_between(world, LIMIT_NS, 6 * LIMIT_NS);
    switch (change) {
    case PAUSE:
        member->watcher.pause_end_ns = world_end_of_fault(world, LIMIT_NS / 2);
        break;
    case LAG:
        member->watcher.lag_end_ns = world_end_of_fault(world, short_ns);
        break;
    case LINK:
        member_cut_link(member, world->members[world_below(world, world->members_count)],
                        short_ns * 4 / 3);
        break;
    case ISOLATE:
        member->isolated_end_ns = world_end_of_fault(world, short_ns);
        break;
    case CRASH:
        member_crash(member, world_below(world, 2) == 0 ? 2 * HOP_NS : TTL_NS);
        break;
    case HANG:
        member->watcher.pause_end_ns = world_end_of_fault(world, long_ns);
        member_expire(member, TTL_NS, long_ns);
        break;
    case CUT:
        member_cut_off(member, long_ns);
        break;
    default:
        RF_ASSERT(change == PARTITION);
        member_cut_off(member, long_ns);
        member->isolated_end_ns = member->watcher.cut_end_ns;
    }
}

static void suffer(struct member *member, enum change change)
{
    struct world *world = member->world;
    switch (change) {
    case DRAIN:
        world_mark(world, drain_slot(member->id), world_below(world, 3));
        break;
    case POINTS:
        (void)change_points(member); /* it is not leaving */
        break;
    case ANNOUNCE:
        member->lasting = world_below(world, 2) == 0 ? 0 : random_weight(world);
        member_step(member);
        break;
    case FAILOVER: /* its copy may go backwards */
        member->watcher.registry = world_below(world, REGISTRIES_COUNT);
        world_notify(world, &member->watcher);
        break;
    case REPLACE:
    case ROLLBACK:
        replace(member, change == ROLLBACK);
        break;
    case RESTART:
        AFTER(world, 0, restart_when_dead, .member = member);
        member_leave(member);
        break;
    case LEAVE:
        member_leave(member);
        break;
    default:
        suffer_fault(member, change);
    }
}

static void strike_idle_member(struct world *world, enum change change)
{
    const bool leaves_ring =
        change == LEAVE || change == RESTART || change == DRAIN || change == CRASH;
    struct member *chosen = NULL;
    int count = 0;
    LIVING_EACH(member, world) {
        const uint64_t back_ns =
            MAX(member->watcher.pause_end_ns, member->watcher.cut_end_ns) + HOP_NS;
        const bool is_idle = member->life.phase == RF_PHASE_SERVING && !member->is_replacing &&
                             back_ns <= world->now_ns;
        if (is_idle && (member->id != 0 || !leaves_ring) && world_below(world, ++count) == 0) {
            chosen = member;
        }
    }
    if (chosen != NULL) {
        suffer(chosen, change);
    }
}

static void begin_outage(struct world *world)
{
    world->outage_end_ns = world_end_of_fault(world, world_between(world, LIMIT_NS, 4 * LIMIT_NS));
    for (int key = 0; key < KEYS_COUNT; key++) {
        world_disconnect(world, &world->clients[key]);
    }
    LIVING_EACH(member, world) {
        world_disconnect(world, &member->watcher);
    }
    strike_idle_member(world, LEAVE);
}

void world_happen(struct world *world, enum change change)
{
    const int id = world_below(world, world->ids_count);
    switch (change) {
    case JOIN:
        if (!world_is_running(world, id)) {
            member_start(world, id);
        }
        break;
    case CANARY:
        start_canary(world, id);
        break;
    case PIN:
        world_mark(world, world_below(world, KEYS_COUNT), 1 + id / 2);
        break;
    case PLACEMENT:
        world_mark(world, PLACEMENT_SLOT, 1);
        break;
    case OUTAGE:
        begin_outage(world);
        break;
    default:
        strike_idle_member(world, change);
    }
}
