/* SPDX-License-Identifier: MIT
 *
 * member.c - the members of the simulation.
 */
#include <stdio.h>

#include "tests/sim/handover/world.h"

/* Each key is in an arc of its own. */
struct ring {
    struct rf_ownership ownership;
    size_t owners[KEYS_COUNT];
};

struct view {
    struct ring ring, next;
    struct rf_listed members[];
};

bool member_holds(const struct member *member, int key)
{
    return rf_keys_have(&member->admitted, position_of(key));
}

/* ---- the lease ---- */

void member_write(struct member *member)
{
    world_store(member->world, lease_slot(member->id), member->record, member);
}

static enum rf_listed_state end(struct member *member)
{
    struct world *world = member->world;
    const bool has_crashed = member->life.outcome == RF_LEFT_CRASHED;
    oracle_check(world, !has_crashed || world->scenario.has_faults, "a member has left with keys");
    const bool had_only_copy = oracle_note_death(member);
    const bool is_excused = rf_machine_is_last(&member->machine) && world->scenario.has_faults;
    oracle_check(world, rf_machine_leave(&member->machine) || !had_only_copy || is_excused,
                 "leaving has hidden a loss");
    return has_crashed ? RF_LISTED_FAILED : RF_LISTED_LEFT;
}

/* Writes the lifecycle's fields if they have changed. */
static void publish(struct member *member)
{
    const struct rf_lifecycle_fields *fields = &member->life.fields;
    const int32_t next_weight = fields->weights.next_weight;
    const struct record old = member->record;
    const struct record record = {
        .member = member,
        .state = member->life.phase == RF_PHASE_LEFT ? end(member) : RF_LISTED_RUNNING,
        .is_joining = strcmp(fields->status, RF_HANDOVER_JOINING) == 0,
        .is_healthy = !fields->health.is_unhealthy,
        .weight = fields->weights.weight,
        .next_weight = next_weight != RF_NO_NEXT_WEIGHT ? next_weight : member->lasting,
    };
    if (record.state != old.state || record.is_joining != old.is_joining ||
        record.is_healthy != old.is_healthy || record.weight != old.weight ||
        record.next_weight != old.next_weight) {
        member->record = record;
        member_write(member);
    }
}

/* ---- steps ---- */

static void wake(struct world *world, struct event event)
{
    (void)world;
    if (event.member->wake_ns == event.time_ns) {
        member_step(event.member);
    }
}

static uint64_t step_machine(struct member *member)
{
    struct rf_machine *machine = &member->machine;
    bool was_held[KEYS_COUNT];
    for (int key = 0; key < KEYS_COUNT; key++) {
        was_held[key] = rf_set_contains(machine->held, position_of(key));
    }
    const uint64_t wake_ns = rf_machine_step(machine, member->world->now_ns);
    for (int key = 0; key < KEYS_COUNT; key++) {
        if (!was_held[key] && rf_set_contains(machine->held, position_of(key))) {
            oracle_check_reset(member, key);
        }
        if (member_holds(member, key) || !rf_set_contains(machine->owned, position_of(key))) {
            member->lacks_since_ns[key] = member->world->now_ns;
        }
    }
    return wake_ns;
}

void member_step(struct member *member)
{
    struct world *world = member->world;
    uint64_t wake_ns = step_machine(member);
    member->life.transfers =
        rf_machine_transfers(&member->machine, member->record.next_weight != RF_NO_NEXT_WEIGHT);
    wake_ns = rf_earlier(wake_ns, rf_lifecycle_step(&member->life, world->now_ns));
    if (rf_machine_follow(&member->machine, world->now_ns, !member->life.health.is_unhealthy,
                          rf_lifecycle_is_handing_over(&member->life))) {
        wake_ns = world->now_ns;
    }
    publish(member);
    if (wake_ns < member->wake_ns || member->wake_ns <= world->now_ns) {
        member->wake_ns = wake_ns;
        AFTER(world, wake_ns - world->now_ns, wake, &member->watcher, member, .time_ns = wake_ns);
    }
}

/* ---- the watch ---- */

static struct rf_owned_arc find_arc(const void *source, uint64_t first)
{
    const struct ring *ring = source;
    return (struct rf_owned_arc){{first, first | UINT64_MAX >> 3}, ring->owners[first >> 61]};
}

static const struct rf_set *find_keys(const void *source, size_t slot, struct rf_heap *heap)
{
    struct rf_set_builder keys = {0};
    for (int key = 0; key < KEYS_COUNT; key++) {
        const struct rf_owned_arc arc = find_arc(source, (uint64_t)key << 61);
        if (arc.slot == slot) {
            rf_set_add(&keys, arc.range);
        }
    }
    return rf_set_finish(&keys, heap);
}

static struct rf_ownership *build_ring(const struct member *member,
                                       const struct rf_group_view *view, bool is_next,
                                       struct ring *ring)
{
    const struct table *table = member->watcher.table;
    const struct rf_listed **members = rf_calloc_waiting(KEYS_COUNT * sizeof(members[0]));
    ring->ownership = (struct rf_ownership){
        .placement = table->slots[PLACEMENT_SLOT]->mark != 0 ? RF_PLACEMENT_CRC32 : RF_PLACEMENT_V2,
        .members = members,
        .slots_count = KEYS_COUNT,
        .source = ring,
        .find_arc = find_arc,
        .find_keys = find_keys,
    };
    for (int key = 0; key < KEYS_COUNT; key++) {
        const struct member *owner = world_owner(member->world, table, key, is_next);
        if (owner == NULL) {
            return NULL;
        }
        const struct rf_listed *listed = rf_group_view_find(view, &owner->self.name);
        size_t slot = 0;
        while (members[slot] != NULL && members[slot] != listed) {
            slot++;
        }
        members[slot] = listed;
        ring->owners[key] = slot;
    }
    return &ring->ownership;
}

static void add_to_group(struct member *member, const struct record *record)
{
    const bool is_drained = member->watcher.table->slots[drain_slot(record->member->id)]->mark != 0;
    struct rf_member listed = {
        .state = RF_MEMBER_LEFT,
        .reason = is_drained ? RF_REASON_DRAINED : RF_REASON_REGISTERED,
        .is_unhealthy = !record->is_healthy,
    };
    if (record->state == RF_LISTED_RUNNING) {
        listed.state = is_drained || record->weight == 0 ? RF_MEMBER_DRAINING : RF_MEMBER_ALIVE;
    }
    char meta[32];
    if (record->next_weight != RF_NO_NEXT_WEIGHT) {
        (void)snprintf(meta, sizeof(meta), RF_NEXT_WEIGHT_KEY "=%d\n", record->next_weight);
        listed.meta = meta;
    }
    rf_lifecycle_group_add(&member->life.group, &listed, record->member->id == member->id,
                           record->member == member);
}

static void free_view(struct view *view)
{
    if (view != NULL) {
        rf_ownership_fini(&view->ring.ownership);
        rf_ownership_fini(&view->next.ownership);
        free(view);
    }
}

void member_observe(struct member *member)
{
    struct world *world = member->world;
    struct view *own = rf_calloc_waiting(sizeof(*own) + world->ids_count * sizeof(own->members[0]));
    struct rf_group_view view = {.is_current = member->watcher.is_current, .members = own->members};
    strcpy(view.own_addr, member->self.addr);
    member->life.group = (struct rf_lifecycle_group){.has_copy = true};
    bool has_next = false;
    for (int id = 0; id < world->ids_count; id++) {
        const struct record *record = member->watcher.table->slots[lease_slot(id)];
        if (record->member == NULL) {
            continue;
        }
        struct rf_listed *listed = &own->members[view.members_count++];
        *listed = record->member->self;
        listed->state = record->state;
        listed->version = MIN(listed->version, member->self.version);
        listed->is_joining = record->is_joining;
        listed->is_healthy = record->is_healthy;
        has_next |= record->state == RF_LISTED_RUNNING && record->next_weight != RF_NO_NEXT_WEIGHT;
        add_to_group(member, record);
    }
    view.ring = build_ring(member, &view, false, &own->ring);
    view.next = has_next ? build_ring(member, &view, true, &own->next) : NULL;
    rf_machine_observe(&member->machine, world->now_ns, &view);
    free_view(member->view);
    member->view = own;
    member_step(member);
}

/* ---- requests ---- */

static void finish_request(struct world *world, struct event event)
{
    struct member *member = event.member;
    const int key = event.number;
    struct history *history = &world->histories[key];
    struct write *write = event.object;
    write->previous = member->entries[key];
    write->older = history->last;
    write->length = write->previous != NULL ? write->previous->length + 1 : 0;
    write->at_ns = world->now_ns;
    member->entries[key] = history->last = write;
    if (history->first == NULL) {
        history->first = write;
    }
    member->uses[key] += rf_set_contains(member->tracked, position_of(key));
    rf_bitmap_set(member->noted, position_of(key));
    member->requests[key]--;
    if (!member_holds(member, key)) {
        member_step(member);
    }
}

void member_serve(struct member *member, int key, uint64_t duration_ns)
{
    struct world *world = member->world;
    oracle_check(world, world->histories[key].is_split || oracle_holder(world, key) == member,
                 "two members hold a key");
    struct write *write = world_allocate(world, sizeof(*write));
    *write = (struct write){.member = member, .placement = member->admitted.placement};
    member->requests[key]++;
    AFTER(world, duration_ns, finish_request, &member->watcher, member, write, key);
}

/* ---- the host ---- */

static const struct rf_set *counted_keys(const int counts[KEYS_COUNT], struct rf_heap *heap)
{
    struct rf_set_builder keys = {0};
    for (int key = 0; key < KEYS_COUNT; key++) {
        if (counts[key] > 0) {
            rf_set_add(&keys, (struct rf_range){position_of(key), position_of(key)});
        }
    }
    return rf_set_finish(&keys, heap);
}

static void admit(void *context, struct rf_keys keys)
{
    struct member *member = context;
    member->admitted = keys;
}

static void delay(void *context, const struct rf_set *keys)
{
    struct member *member = context;
    member->delayed = keys;
}

static const struct rf_set *busy(void *context, struct rf_heap *heap)
{
    const struct member *member = context;
    return counted_keys(member->requests, heap);
}

static const struct rf_set *awaited(void *context, struct rf_heap *heap)
{
    const struct member *member = context;
    return counted_keys(member->waiting, heap);
}

static void track(void *context, const struct rf_set *keys)
{
    struct member *member = context;
    member->tracked = keys;
}

static const struct rf_set *used(void *context, struct rf_heap *heap)
{
    struct member *member = context;
    const struct rf_set *keys = counted_keys(member->uses, heap);
    memset(member->uses, 0, sizeof(member->uses));
    return keys;
}

static void note(void *context)
{
    struct member *member = context;
    memset(member->noted, 0, sizeof(member->noted));
}

static const struct rf_bitmap *noted(void *context, struct rf_heap *heap)
{
    const struct member *member = context;
    return rf_bitmap_new(heap, member->noted);
}

static void finish_cleanup(struct world *world, struct event event)
{
    struct member *member = event.member;
    struct rf_cleanup *cleanup = event.object;
    for (int key = 0; key < KEYS_COUNT; key++) {
        if (!rf_keys_have(&cleanup->keys, position_of(key))) {
            continue;
        }
        oracle_check(world, !member_holds(member, key) && member->requests[key] == 0,
                     "a key is dropped while it is served");
        if (cleanup->reason != RF_RESET_CONFLICT) {
            member->entries[key] = NULL;
        }
        if (cleanup->reason != RF_RESET_NONE) {
            world->histories[key].reported_ns = world->now_ns;
        }
    }
    rf_machine_cleared(&member->machine, cleanup);
    member_step(member);
}

/* A bit for each key in the set. */
static unsigned bits_of(const struct rf_set *keys)
{
    unsigned bits = 0;
    for (int key = 0; key < KEYS_COUNT; key++) {
        bits |= (unsigned)rf_set_contains(keys, position_of(key)) << key;
    }
    return bits;
}

static void trace(const struct member *member, const char *action, const char *detail,
                  const struct rf_set *keys)
{
    if (getenv("RF_SIM_SEED") != NULL) {
        printf("%.3f %s at %s: %s: %s, keys %02x\n", (double)member->world->now_ns / RF_S,
               member->self.name.id, member->self.addr, action, detail, bits_of(keys));
    }
}

static void clear(void *context, struct rf_cleanup *cleanup)
{
    struct member *member = context;
    struct world *world = member->world;
    const enum rf_reset_reason reason = cleanup->reason;
    trace(member, "a cleanup begins", rf_reset_reason_name(reason), cleanup->keys.ranges);
    /* A transfer without entries leaves no spares. */
    const bool is_harmless = reason == RF_RESET_CONFLICT || bits_of(cleanup->keys.ranges) == 0;
    oracle_check(world,
                 reason == RF_RESET_NONE || reason == RF_RESET_NEW_GROUP ||
                     world->scenario.has_faults || (world->scenario.may_conflict && is_harmless),
                 "a needless reset or conflict");
    AFTER(world, world_time_until(world, member->blocked_end_ns) + world_delay(world) / 4,
          finish_cleanup, &member->watcher, member, cleanup);
}

static void log_event(void *context, enum rf_keys_event event, const struct rf_listed *peer,
                      const struct rf_set *keys)
{
    trace(context, rf_keys_event_text(event), peer != NULL ? peer->addr : "", keys);
}

static uint64_t read_clock(void *context)
{
    const struct member *member = context;
    return (member->world->now_ns + member->skew_ns) / 1000;
}

static bool stored(void *context, struct rf_entries_size *ret_size)
{
    (void)context;
    (void)ret_size;
    return false;
}

static const struct rf_machine_host host = {
    .admit = admit,
    .delay = delay,
    .busy = busy,
    .awaited = awaited,
    .stored = stored,
    .track = track,
    .used = used,
    .note = note,
    .noted = noted,
    .send = network_send,
    .abort = network_abort,
    .clear = clear,
    .log = log_event,
    .clock = read_clock,
};

/* ---- start and end ---- */

struct member *member_start_as(struct world *world, int id, enum rf_handover_version version,
                               const struct member *predecessor)
{
    RF_ASSERT(world->members_count < MEMBERS_MAX);
    struct member *member = world_allocate(world, sizeof(*member));
    member->world = world;
    member->watcher.member = member;
    member->id = id;
    member->index = world->members_count++;
    world->members[member->index] = member;
    member->self.version = version;
    member->self.name.instance = ++world->counter;
    (void)snprintf(member->self.name.id, sizeof(member->self.name.id), "m%03d", id);
    (void)snprintf(member->self.addr, sizeof(member->self.addr), "host:%d",
                   predecessor != NULL ? predecessor->index : member->index);
    member->lasting = RF_NO_NEXT_WEIGHT;
    member->skew_ns = world_between(world, 0, 3600 * RF_S);

    const struct rf_machine_options options = {
        .group = "group",
        .self = member->self.name,
        .limit_ns = LIMIT_NS,
        .first_nonce = rf_random_next(&world->random),
        .batch_budget = world->batch_budget,
    };
    rf_machine_init(&member->machine, &options, &host, member);
    const struct rf_lifecycle_options life = {
        .weight = 1,
        .is_exclusive = true,
        .makes_copies = world->scenario.has_copies,
        .limit_ns = LIMIT_NS,
    };
    rf_lifecycle_init(&member->life, life);
    world_watch(world, &member->watcher);
    member_observe(member);
    return member;
}

struct member *member_start(struct world *world, int id)
{
    const bool is_old = world->scenario.has_old_members && world_below(world, 2) == 0;
    return member_start_as(world, id, is_old ? RF_HANDOVER_V1 : RF_HANDOVER_V2, NULL);
}

void member_fini(struct member *member)
{
    rf_machine_fini(&member->machine);
    free_view(member->view);
}
