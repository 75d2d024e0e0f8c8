/* SPDX-License-Identifier: MIT
 *
 * world.c - the events, registries, watches and clients of the simulation.
 */
#include "tests/sim/handover/world.h"

#include <limits.h>

#include "core/base/grow.h"

enum { SPARE_IDS = 8 }; /* besides those of the founders */

static const struct record no_record;

void *world_allocate(struct world *world, size_t size)
{
    struct rf_heap_header *header = rf_calloc_waiting(sizeof(*header) + size);
    rf_heap_add(&world->heap, header);
    return header + 1;
}

int world_below(struct world *world, int bound)
{
    return (int)rf_random_below(&world->random, (uint64_t)bound);
}

uint64_t world_between(struct world *world, uint64_t low_ns, uint64_t high_ns)
{
    return low_ns + rf_random_below(&world->random, high_ns - low_ns);
}

uint64_t world_delay(struct world *world)
{
    const uint64_t delay_ns = world_between(world, HOP_NS / 5, HOP_NS * 7 / 5);
    return world_below(world, 20) == 0 ? 6 * delay_ns : delay_ns;
}

uint64_t world_time_until(const struct world *world, uint64_t at_ns)
{
    return at_ns > world->now_ns ? at_ns - world->now_ns : 0;
}

uint64_t world_end_of_fault(struct world *world, uint64_t duration_ns)
{
    world->faults_end_ns = MAX(world->faults_end_ns, world->now_ns + duration_ns);
    return world->now_ns + duration_ns;
}

struct member *world_living(const struct world *world, int index)
{
    for (; index < world->members_count; index++) {
        if (!world->members[index]->watcher.is_dead) {
            return world->members[index];
        }
    }
    return NULL;
}

bool world_is_running(const struct world *world, int id)
{
    LIVING_EACH(member, world) {
        if (member->id == id) {
            return true;
        }
    }
    return false;
}

/* ---- events ---- */

static bool precedes(const struct event *a, const struct event *b)
{
    return a->at_ns != b->at_ns ? a->at_ns < b->at_ns : a->order < b->order;
}

void world_after(struct world *world, uint64_t wait_ns, struct event event)
{
    event.at_ns = world->now_ns + wait_ns;
    event.order = ++world->counter;
    while (!RF_GROW(world->queue, world->queue_count, world->queue_capacity)) {
        rf_wait_for_memory();
    }
    size_t at = world->queue_count++;
    for (; at > 0 && precedes(&event, &world->queue[(at - 1) / 2]); at = (at - 1) / 2) {
        world->queue[at] = world->queue[(at - 1) / 2];
    }
    world->queue[at] = event;
}

static struct event pop_event(struct world *world)
{
    struct event *queue = world->queue;
    const struct event first = queue[0];
    const struct event last = queue[--world->queue_count];
    size_t at = 0;
    for (size_t child = 1; child < world->queue_count; child = 2 * at + 1) {
        child += child + 1 < world->queue_count && precedes(&queue[child + 1], &queue[child]);
        if (precedes(&last, &queue[child])) {
            break;
        }
        queue[at] = queue[child];
        at = child;
    }
    queue[at] = last;
    return first;
}

void world_poll(struct world *world, struct event event)
{
    if (event.polled_since_ns == 0) {
        event.polled_since_ns = world->now_ns;
    }
    world_after(world, HOP_NS / 10 + MIN(world->now_ns - event.polled_since_ns, RF_S) / 3, event);
}

static void run_half_a_second(struct world *world)
{
    const uint64_t end_ns = world->now_ns + RF_S / 2;
    while (world->queue_count > 0 && world->queue[0].at_ns <= end_ns) {
        const struct event event = pop_event(world);
        const struct watcher *actor = event.actor;
        world->now_ns = event.at_ns;
        if (world->before_event != NULL) {
            world->before_event(world);
        }
        if (actor == NULL || (!actor->is_dead && actor->pause_end_ns <= world->now_ns)) {
            event.run(world, event);
        } else if (!actor->is_dead) {
            world_after(world, actor->pause_end_ns - world->now_ns + world_delay(world), event);
        }
    }
    world->now_ns = end_ns;
}

/* ---- registries ---- */

const struct table *world_table_with(struct world *world, const struct table *table, int slot,
                                     const struct record *record)
{
    const int count = lease_slot(world->ids_count);
    struct table *copy = world_allocate(world, sizeof(*copy) + count * sizeof(copy->slots[0]));
    copy->slots_count = count;
    for (int i = 0; i < count; i++) {
        copy->slots[i] = table != NULL ? table->slots[i] : &no_record;
    }
    copy->slots[slot] = memcpy(world_allocate(world, sizeof(*record)), record, sizeof(*record));
    return copy;
}

/* It ranks the members in a fixed order for each key, apart from pins and disabled points. */
struct member *world_owner(const struct world *world, const struct table *table, int key,
                           bool is_next)
{
    struct member *owner = NULL;
    int best = INT_MAX;
    for (int i = 0; i < world->ids_count; i++) {
        const int id = world->ranking[key][i];
        const struct record *record = table->slots[lease_slot(id)];
        const bool has_next = is_next && record->next_weight != RF_NO_NEXT_WEIGHT;
        const int32_t weight = has_next ? record->next_weight : record->weight;
        if (record->state != RF_LISTED_RUNNING || !record->is_healthy || weight == 0 ||
            table->slots[drain_slot(id)]->mark != 0) {
            continue;
        }
        if (table->slots[key]->mark == 1 + id) {
            return record->member;
        }
        const int rank = i + ((weight - 1) >> key & 1) * world->ids_count;
        if (rank < best) {
            best = rank;
            owner = record->member;
        }
    }
    return owner;
}

/* Whether a registry lists this instance of an id instead of another one. */
static bool hides(const struct record *record, const struct record *other)
{
    if ((record->state == RF_LISTED_RUNNING) != (other->state == RF_LISTED_RUNNING)) {
        return record->state == RF_LISTED_RUNNING;
    }
    if (record->is_healthy != other->is_healthy) {
        return record->is_healthy;
    }
    return record->member->index > other->member->index;
}

/* Returns the lease that the registry then lists under the id. */
static const struct record *store_lease(struct world *world, int registry,
                                        const struct record *record)
{
    record->member->leases[registry] = record;
    for (int i = 0; i < world->members_count; i++) {
        const struct record *lease = world->members[i]->leases[registry];
        if (lease != NULL && lease->member->id == record->member->id && hides(lease, record)) {
            record = lease;
        }
    }
    return record;
}

struct update {
    int slot;
    struct record record;
    struct rf_weights weights;
};

static void apply(struct world *world, struct event event)
{
    const struct update *update = event.object;
    const int registry = event.number;
    const struct record *record = &update->record;
    const struct record *old = record->member != NULL
                                   ? record->member->leases[registry]
                                   : world->tables[registry]->slots[update->slot];
    if (old != NULL && record->stamp <= old->stamp) {
        return;
    }
    if (record->member != NULL) {
        record = store_lease(world, registry, record);
    }
    world->tables[registry] =
        world_table_with(world, world->tables[registry], update->slot, record);
    for (int key = 0; key < KEYS_COUNT; key++) {
        world_notify(world, &world->clients[key]);
    }
    LIVING_EACH(member, world) {
        world_notify(world, &member->watcher);
    }
}

static void confirm(struct world *world, struct event event)
{
    (void)world;
    const struct update *update = event.object;
    rf_lifecycle_stored(&event.member->life, update->weights, event.number != 0);
    member_step(event.member);
}

static void apply_first(struct world *world, struct event event)
{
    struct update *update = event.object;
    apply(world, event);
    if (event.member != NULL) {
        const bool is_standby =
            world->tables[event.number]->slots[update->slot]->member != event.member;
        AFTER(world, world_delay(world), confirm, &event.member->watcher, event.member, update,
              is_standby);
    }
    for (int registry = 0; registry < REGISTRIES_COUNT; registry++) {
        AFTER(world, world_delay(world), apply, .object = update, .number = registry);
    }
}

void world_store(struct world *world, int slot, struct record record, struct member *writer)
{
    struct update *update = world_allocate(world, sizeof(*update));
    *update = (struct update){.slot = slot, .record = record};
    update->record.stamp = ++world->counter;
    int registry = world_below(world, REGISTRIES_COUNT);
    uint64_t start_ns = world->outage_end_ns;
    if (writer != NULL) {
        update->weights = writer->life.fields.weights;
        registry = writer->watcher.registry;
        start_ns = MAX(start_ns, writer->watcher.cut_end_ns);
    }
    AFTER(world, world_time_until(world, start_ns) + world_delay(world), apply_first,
          .member = writer, .object = update, .number = registry);
}

void world_mark(struct world *world, int slot, int mark)
{
    world_store(world, slot, (struct record){.mark = mark}, NULL);
}

/* ---- watches ---- */

static void report_change(struct world *world, struct event event)
{
    (void)world;
    if (event.actor->member != NULL) {
        member_observe(event.actor->member);
    }
}

static void update_copy(struct world *world, struct event event)
{
    struct watcher *watcher = event.actor;
    const bool has_reconnected = world->now_ns > event.time_ns + LIMIT_NS / 5;
    watcher->is_updating = false;
    watcher->is_current = world->now_ns >= MAX(world->outage_end_ns, watcher->cut_end_ns);
    if (watcher->is_current) {
        watcher->table = has_reconnected ? world->tables[watcher->registry] : event.object;
    }
    report_change(world, event);
    world_notify(world, watcher);
}

void world_notify(struct world *world, struct watcher *watcher)
{
    const struct table *table = world->tables[watcher->registry];
    if (watcher->is_updating || (watcher->is_current && watcher->table == table)) {
        return;
    }
    watcher->is_updating = true;
    const uint64_t start_ns =
        MAX(world->outage_end_ns, MAX(watcher->cut_end_ns, watcher->lag_end_ns));
    AFTER(world, world_time_until(world, start_ns) + world_delay(world), update_copy, watcher,
          .object = (void *)table, .time_ns = world->now_ns);
}

void world_watch(struct world *world, struct watcher *watcher)
{
    watcher->registry = world_below(world, REGISTRIES_COUNT);
    watcher->table = world->tables[watcher->registry];
    watcher->is_current = world->now_ns >= world->outage_end_ns;
    world_notify(world, watcher);
}

void world_disconnect(struct world *world, struct watcher *watcher)
{
    watcher->is_current = false;
    AFTER(world, 0, report_change, watcher);
    world_notify(world, watcher);
}

/* ---- clients; an event has the key, and the time at which its request began ---- */

static void send_request(struct world *world, struct event event);

/* A client writes to one key, and repeats a request until a member admits it. */
static void run_client(struct world *world, struct event event)
{
    const int key = event.number;
    uint64_t pause_ns = 80 * HOP_NS;
    if (world->now_ns < world->busy_until_ns && (key % 2 == 1 || !world->scenario.has_copies)) {
        pause_ns = 4 * HOP_NS; /* a first copy stays valid for the other keys */
    }
    if (world->scenario.has_faults && key % 4 == 0) {
        pause_ns = 8 * LIMIT_NS; /* so that it often stays unused after a reset */
    }
    pause_ns = world_between(world, 0, pause_ns);
    AFTER(world, pause_ns, send_request, .number = key, .time_ns = world->now_ns + pause_ns);
}

/* Returns false if the member refuses the request. */
static bool serve_or_delay(struct world *world, struct event event)
{
    struct member *member = event.member;
    const int key = event.number;
    member->waiting[key] = 0;
    if (member->watcher.is_dead || member->watcher.pause_end_ns > world->now_ns) {
        return false;
    }
    if (member_holds(member, key)) {
        const uint64_t duration_ns = world_between(world, 1, 2 * world_delay(world));
        AFTER(world, duration_ns, run_client, .number = key);
        member_serve(member, key, duration_ns);
        return true;
    }
    const bool is_late =
        event.polled_since_ns != 0 && world->now_ns >= event.polled_since_ns + 25 * HOP_NS;
    if (is_late || !rf_set_contains(member->delayed, position_of(key))) {
        return false;
    }
    member->waiting[key] = 1;
    world_poll(world, event);
    return true;
}

static void receive_request(struct world *world, struct event event)
{
    if (event.member == NULL || !serve_or_delay(world, event)) {
        AFTER(world, world_delay(world) + (world->now_ns - event.time_ns) / 10, send_request,
              .number = event.number, .time_ns = event.time_ns);
    }
}

static void send_request(struct world *world, struct event event)
{
    if (world->now_ns >= world->repair_ns) {
        return;
    }
    if (world->now_ns > event.time_ns + LIMIT_NS * 9 / 10) {
        oracle_check(world, world->scenario.may_fail_requests || world->scenario.has_faults,
                     "a request has failed");
        run_client(world, event);
        return;
    }
    const struct table *table = world->clients[event.number].table;
    LIVING_EACH(member, world) {
        if (member->watcher.cut_end_ns > world->now_ns && world_below(world, 3) == 0) {
            table = member->watcher.table; /* a client on its side of the partition */
        }
    }
    event.run = receive_request;
    event.member = world_owner(world, table, event.number, false);
    world_after(world, world_delay(world), event);
}

/* ---- a history ---- */

static void run_script(struct world *world, struct event event)
{
    static const uint64_t waits_ns[] = {HOP_NS / 2, 2 * HOP_NS, 5 * HOP_NS, 20 * HOP_NS};
    const struct scenario *scenario = &world->scenario;
    if (event.number == scenario->count) {
        world->repair_ns =
            MAX(world->now_ns + scenario->lasts_ns, world->faults_end_ns) + LIMIT_NS / 2;
        return;
    }
    int count = 0;
    while (scenario->changes[count] != NO_CHANGE) {
        count++;
    }
    world_happen(world, scenario->changes[world_below(world, count)]);
    if (event.number == scenario->count / 2 && scenario->middle != NO_CHANGE) {
        world_happen(world, scenario->middle);
    }
    const uint64_t wait_ns = scenario->gap_ns != 0 ? world_between(world, 0, scenario->gap_ns)
                                                   : waits_ns[world_below(world, 4)];
    AFTER(world, MAX(wait_ns, world_time_until(world, world->outage_end_ns)), run_script,
          .number = event.number + 1);
}

/* Waits until the group has been at rest for a second, so that no change is still on its way. */
static void settle(struct world *world)
{
    const uint64_t end_ns = world->now_ns + 20 * LIMIT_NS;
    for (uint64_t unsettled_ns = world->now_ns;
         world->now_ns <= MIN(end_ns, unsettled_ns + RF_S);) {
        run_half_a_second(world);
        if (!oracle_is_settled(world)) {
            unsettled_ns = world->now_ns;
        }
    }
}

static void start_founder(struct world *world, struct event event)
{
    member_start(world, event.number);
}

/* Starts the first members and the clients, and waits until each key has a write. */
static void found(struct world *world)
{
    const int founders = world->scenario.founders != 0 ? world->scenario.founders : 4;
    world->ids_count = founders + SPARE_IDS;
    for (int i = 0; i < REGISTRIES_COUNT; i++) {
        world->tables[i] = world_table_with(world, NULL, 0, &no_record);
    }
    for (int id = 0; id < founders; id++) {
        AFTER(world, world_between(world, 0, 10 * HOP_NS), start_founder, .number = id);
    }
    for (int key = 0; key < KEYS_COUNT; key++) {
        for (int id = 0; id < world->ids_count; id++) {
            const int rank = world_below(world, id + 1);
            world->ranking[key][id] = world->ranking[key][rank];
            world->ranking[key][rank] = id;
        }
        world_watch(world, &world->clients[key]);
        AFTER(world, 0, run_client, .number = key);
    }
    settle(world);
    for (int key = 0; key < KEYS_COUNT; key++) {
        struct member *holder = oracle_holder(world, key);
        RF_ASSERT(holder != NULL);
        member_serve(holder, key, 0);
    }
    settle(world);
}

static void repair(struct world *world)
{
    world->bad_key = world->huge_key = NO_KEY;
    world->scenario.trouble = world->scenario.install_errors = 0;
    world->transfer_ns = world->question_delay_ns = 0;
    LIVING_EACH(member, world) {
        member_repair(member);
        world_mark(world, drain_slot(member->id), 0);
    }
}

void world_simulate(struct world *world, uint64_t seed)
{
    world->random.state = seed;
    world->now_ns = 100 * RF_S; /* a monotonic clock does not start with the process */
    world->repair_ns = FOREVER_NS;
    world->bad_key = world->huge_key = world->busy_key = NO_KEY;
    world->batch_budget = seed % 2 == 0 ? 0 : 2048; /* two entries in a batch */
    found(world);
    world->busy_until_ns = world->now_ns + LIMIT_NS / 2;
    if (world->scenario.prepare != NULL) {
        world->scenario.prepare(world);
    }
    if (world->scenario.downtime_ns != 0) {
        AFTER(world, 0, oracle_watch_availability);
    }
    AFTER(world, 0, run_script);
    while (world->now_ns < world->repair_ns) {
        run_half_a_second(world);
    }
    repair(world);
    settle(world);
    oracle_judge(world);

    for (int i = 0; i < world->members_count; i++) {
        member_fini(world->members[i]);
    }
    free(world->queue);
    rf_heap_sweep(&world->heap);
}
