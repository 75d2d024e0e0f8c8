/* SPDX-License-Identifier: MIT */
#include "tests/sim/leases/bounds.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/countof.h"

constexpr int SILENCE_MS = RF_LEASES_SILENCE_MS;

int worst_ms[BOUNDS_COUNT];
int verdicts_count;

const char *const bound_names[BOUNDS_COUNT] = {
    "missing",   "partial",  "revived", "locked out",  "dead listed",      "kept",
    "holding",   "disagree", "stale",   "not current", "hung but healthy", "falsely unhealthy",
    "old fields"};

static const int limits_ms[BOUNDS_COUNT] = {
    [DEAD_LISTED] = 2 * TTL_MS + SILENCE_MS,
    [KEPT] = TTL_MS + STEP_MS,
    [HOLDING] = TTL_MS + SILENCE_MS + 1000,
    [DISAGREE] = 1000,
    [STALE] = 2 * TTL_MS,
    [NOT_CURRENT] = TTL_MS + 1000,
    [HUNG_HEALTHY] = 10000,
    [UNHEALTHY] = SILENCE_MS + 1000,
};

static void record(struct world *world, enum bound bound, int slot, int age_ms)
{
    worst_ms[bound] = MAX(age_ms, worst_ms[bound]);
    if (age_ms > limits_ms[bound] && world->failure[0] == '\0') {
        snprintf(world->failure, sizeof(world->failure), "%d ms: %s at registry %d for %d ms",
                 world->now_ms, bound_names[bound], slot, age_ms);
    }
}

static bool was_confirmed(const struct process *process, int from_ms, int to_ms)
{
    for (size_t i = 0; i < RF_COUNTOF(process->confirmed_ms); i++) {
        if (process->confirmed_ms[i] > from_ms && process->confirmed_ms[i] < to_ms) {
            return true;
        }
    }
    return false;
}

/* Without numbers, a DELETE may hide a successor at its address: that is not promised. */
static bool shares_deleted_address(const struct world *world, const struct process *process)
{
    for (int i = 0; i < world->processes_count && process->instance == 0; i++) {
        if (world->processes[i].is_deleting &&
            strcmp(world->processes[i].addr, process->addr) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_waited(const struct registry *registry)
{
    return registry->status.freshness.current_s >= TTL_MS / 1000;
}

/* After a restart, a single registry awaits only the instances in its snapshot. */
static bool is_not_awaited(const struct world *world, const struct registry *registry,
                           const struct process *process)
{
    const uint64_t restored = registry->restored[process->member];
    return registry->status.size == 1 && !has_waited(registry) &&
           !was_confirmed(process, registry->started_ms, world->now_ms) &&
           (restored == 0 || (process->instance != 0 && process->instance != restored));
}

static void judge_process(struct oracle *oracle, const struct world *world,
                          const struct registry *registry, const struct process *process,
                          bool is_true[BOUNDS_COUNT])
{
    const int now_ms = world->now_ms;
    const struct entry *entry = &registry->ring[process->member];
    if (process->deleted_ms != 0 && now_ms - process->deleted_ms > SILENCE_MS &&
        oracle->none_current_ms < process->deleted_ms) {
        is_true[REVIVED] |= entry->is_running && entry->instance == process->instance;
    }
    if (!process->is_alive || process->is_deleting) {
        return;
    }
    is_true[LOCKED_OUT] |= process->status == 410 && process->instance != 0;
    if (shares_deleted_address(world, process)) {
        return;
    }
    if (registry->is_group_unknown || is_not_awaited(world, registry, process)) {
        return;
    }
    const bool is_promised = was_confirmed(process, now_ms - TTL_MS, now_ms - SILENCE_MS);
    /* An older instance of a may rank first, because it has passed its check. */
    const bool may_be_older = process->member == 0 && !entry->is_waiting;
    is_true[MISSING] |= is_promised && (!entry->is_running ||
                                        (entry->instance < process->instance && !may_be_older));
    is_true[OLD_FIELDS] |= is_promised && process->sequence != 0 && process->drained_ms != 0 &&
                           process->drained_ms < now_ms - SILENCE_MS &&
                           entry->instance == process->instance && entry->weight != 0;
    const bool is_absent = !entry->is_running && was_confirmed(process, NEVER_MS, now_ms);
    bool *has_expired = &oracle->has_expired[process - world->processes];
    if (has_waited(registry) || !is_absent) {
        *has_expired = is_absent;
    } else if (*has_expired) {
        return; /* a group that resumes does not await a member that had expired before the gap */
    }
    is_true[PARTIAL] |= is_absent && (world->setup->kinds[process->member] & DEAF) == 0 &&
                        now_ms - oracle->none_current_ms <= STEP_MS &&
                        oracle->last_cut_ms <= now_ms - TTL_MS - STEP_MS &&
                        process->wakes_ms <= now_ms - TTL_MS - STEP_MS &&
                        process->born_ms <= now_ms - TTL_MS - STEP_MS;
}

static void judge_health(const struct world *world, const struct registry *registry,
                         bool is_true[BOUNDS_COUNT])
{
    int reaching_count = 0;
    int count = 0;
    const int own = (int)(registry - world->registries);
    for (int slot = 0; slot < world->setup->slots_count; slot++) {
        count += world_is_awake(world, slot);
        reaching_count += world_is_awake(world, slot) && world_answers(world, slot, 0) &&
                          (slot == own || world_is_linked(world, slot, own));
    }
    bool is_reached = false;
    for (int slot = 0; slot < world->setup->slots_count; slot++) {
        is_reached |= world_answers(world, slot, 0);
    }
    const struct entry *entry = &registry->ring[0];
    is_true[HUNG_HEALTHY] = entry->is_running && !entry->is_unhealthy && !is_reached &&
                            world->now_ms != registry->replaced_ms &&
                            world->now_ms != world->last_fault_ms;
    /* A successor that is warming up must not be listed beside a ready instance with a lease. */
    bool has_ready = !world_is_warming(world, entry->addr);
    for (int i = 0; i < world->processes_count; i++) {
        const struct process *process = &world->processes[i];
        has_ready |= process->member == 0 && process->is_alive &&
                     process->ready_ms <= world->now_ms &&
                     was_confirmed(process, world->now_ms - TTL_MS, world->now_ms);
    }
    is_true[UNHEALTHY] =
        entry->is_running && entry->is_unhealthy && has_ready && 2 * reaching_count > count;
}

static bool has_hold(const struct registry *registry)
{
    return registry->status.holds_count > 0 || registry->status.freshness.awaits_hold;
}

static bool has_member_on_time(const struct world *world)
{
    for (int i = 0; i < world->processes_count; i++) {
        const struct process *process = &world->processes[i];
        if (process->is_alive &&
            was_confirmed(process, world->now_ms - TTL_MS / 2, world->now_ms)) {
            return true;
        }
    }
    return false;
}

static void judge_ring(struct world *world, int slot, bool is_true[BOUNDS_COUNT])
{
    const struct registry *registry = &world->registries[slot];
    for (int member = 0; member < MEMBERS_MAX; member++) {
        const struct entry *entry = &registry->ring[member];
        is_true[KEPT] |= entry->is_running && entry->is_kept && registry->status.has_majority &&
                         !has_hold(registry);
        int last_put_ms = NEVER_MS;
        for (int i = 0; i < world->processes_count; i++) {
            const struct process *process = &world->processes[i];
            if (strcmp(process->addr, entry->addr) == 0 && process->last_put_ms > last_put_ms) {
                last_put_ms = process->last_put_ms;
            }
        }
        if (entry->is_running && registry->state <= RF_CLUSTER_ALONE) {
            record(world, DEAD_LISTED, slot, world->now_ms - last_put_ms);
        }
    }
    if (registry->ring[MEMBERS_MAX].is_running && registry->status.has_majority) {
        record(world, KEPT, slot, 2 * TTL_MS); /* gossip replaces the snapshot at once */
    }
}

static bool have_same_view(const struct registry *a, const struct registry *b)
{
    for (int member = 0; member < MEMBERS_MAX; member++) {
        const struct entry *x = &a->ring[member];
        const struct entry *y = &b->ring[member];
        if (x->is_running && y->is_running && (x->is_kept || y->is_kept) &&
            strcmp(x->addr, y->addr) != 0) {
            continue; /* a kept instance may rank before a standby, for as long as KEPT allows */
        }
        const bool is_leased = x->is_running && !x->is_kept;
        if (is_leased != (y->is_running && !y->is_kept) ||
            (is_leased && (x->instance != y->instance || x->weight != y->weight))) {
            return false;
        }
    }
    return a->status.size == b->status.size;
}

static bool has_reason_to_serve(const struct world *world, const struct registry *registry)
{
    bool has_leases = registry->others_count > 0;
    for (int member = 0; member < MEMBERS_MAX; member++) {
        has_leases |= registry->ring[member].is_running;
    }
    for (int i = 0; i < world->processes_count; i++) {
        const struct process *process = &world->processes[i];
        if (process->is_alive && !process->is_deleting && process->wakes_ms <= world->now_ms &&
            (world->setup->kinds[process->member] & DEAF) == 0) {
            return true;
        }
    }
    if (world->setup->has_gossiper) {
        return !has_leases;
    }
    return !has_leases && !registry->ring[MEMBERS_MAX].is_running && registry->has_exchanged;
}

/* What holds for the entire cluster in this step. */
struct overview {
    int first_awake;
    int awake_count;
    bool are_linked; /* the registries that are awake */
    bool has_cuts;
};

static struct overview overview_of(struct oracle *oracle, const struct world *world)
{
    struct overview overview = {.first_awake = -1, .are_linked = true};
    bool is_any_current = false;
    for (int a = 0; a < HOSTS_COUNT; a++) {
        const bool is_awake = a < SLOTS_MAX && world_is_awake(world, a);
        for (int b = 0; b < HOSTS_COUNT; b++) {
            overview.has_cuts |= world->is_dropped[a][b];
            overview.are_linked &=
                !(is_awake && b < SLOTS_MAX && world_is_awake(world, b) && world->is_dropped[a][b]);
        }
        if (a < SLOTS_MAX && world->is_narrow[a]) {
            overview.has_cuts = true;
            overview.are_linked = false;
        }
        if (is_awake) {
            overview.first_awake = overview.awake_count++ == 0 ? a : overview.first_awake;
            is_any_current |= world->registries[a].state == RF_CLUSTER_CURRENT;
        }
    }
    oracle->last_cut_ms = overview.has_cuts ? world->now_ms : oracle->last_cut_ms;
    oracle->none_current_ms = is_any_current ? oracle->none_current_ms : world->now_ms;
    return overview;
}

void oracle_check_verdict(struct world *world, int slot, int member)
{
    /* A link that has returned within the last 500 ms may not have been noticed yet. */
    const int from_ms = world->now_ms - 1000 * RF_HOST_TIMEOUT_S_MIN;
    const int to_ms = world->now_ms - 500;
    verdicts_count++;
    for (int peer = 0; peer < world->setup->slots_count; peer++) {
        const struct registry *registry = &world->registries[peer];
        const bool is_heard = world_is_awake(world, peer) && registry->started_ms < from_ms &&
                              registry->wakes_ms < from_ms && world->cut_ms[slot][peer] < from_ms;
        const int linked_ms = world->linked_ms[peer][SLOTS_MAX + member];
        const bool was_reached = world->cut_ms[peer][SLOTS_MAX + member] < to_ms ||
                                 (from_ms < linked_ms && linked_ms < to_ms);
        if ((peer == slot || is_heard) && was_reached) {
            snprintf(world->failure, sizeof(world->failure),
                     "%d ms: registry %d calls %c silent, which registry %d has reached",
                     world->now_ms, slot, 'a' + member, peer);
        }
    }
}

static void note_links(struct world *world)
{
    for (int slot = 0; slot < SLOTS_MAX; slot++) {
        for (int host = 0; host < HOSTS_COUNT; host++) {
            if (world_is_linked(world, slot, host)) {
                world->linked_ms[slot][host] = world->now_ms;
            } else {
                world->cut_ms[slot][host] = world->now_ms;
            }
        }
    }
}

void oracle_check(struct oracle *oracle, struct world *world)
{
    note_links(world);
    const struct overview overview = overview_of(oracle, world);
    for (int slot = 0; slot < world->setup->slots_count; slot++) {
        const struct registry *registry = &world->registries[slot];
        bool is_true[BOUNDS_COUNT] = {};
        if (oracle->runs[slot] != registry->run) { /* each start keeps its saved ring for a TTL */
            oracle->runs[slot] = registry->run;
            oracle->since_ms[KEPT][slot] = 0;
        }
        if (world_is_awake(world, slot)) {
            judge_ring(world, slot, is_true);
            is_true[DISAGREE] = overview.are_linked && world->now_ms != world->last_fault_ms &&
                                !have_same_view(registry, &world->registries[overview.first_awake]);
            is_true[HOLDING] = has_hold(registry) && overview.are_linked &&
                               world->now_ms != world->last_fault_ms && has_member_on_time(world);
            is_true[STALE] = registry->state >= RF_CLUSTER_STALE && !has_hold(registry) &&
                             !overview.has_cuts && world->now_ms != world->last_fault_ms &&
                             has_reason_to_serve(world, registry);
            is_true[NOT_CURRENT] = registry->state != RF_CLUSTER_CURRENT && !has_hold(registry) &&
                                   overview.are_linked && world->now_ms != world->last_fault_ms &&
                                   overview.awake_count == world->setup->slots_count;
        }
        if (world_is_awake(world, slot) && registry->state == RF_CLUSTER_CURRENT) {
            judge_health(world, registry, is_true);
            for (int i = 0; i < world->processes_count; i++) {
                judge_process(oracle, world, registry, &world->processes[i], is_true);
            }
        }
        for (enum bound bound = 0; bound < BOUNDS_COUNT; bound++) {
            int *since_ms = &oracle->since_ms[bound][slot];
            *since_ms = !is_true[bound] ? 0 : *since_ms != 0 ? *since_ms : world->now_ms;
            if (is_true[bound]) {
                record(world, bound, slot, world->now_ms - *since_ms + STEP_MS);
            }
        }
    }
}
