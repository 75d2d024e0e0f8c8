/* SPDX-License-Identifier: MIT */
#include "tests/sim/handover/world.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/c/member/exclusive/give.h"
#include "client/c/member/exclusive/membership.h"
#include "client/c/member/exclusive/receive.h"

enum { DEFAULT_WEIGHT = 3 };

static const char *const ids[IDS_COUNT] = {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"};

struct write {
    struct rf_list_link link;
    uint64_t due_ms;
    int registry;
    int id;
    struct listing listing; /* a part with the stamp 0 is not written */
};

struct message {
    struct rf_list_link link;
    enum { TO_BEGIN, TO_INSTALL, TO_END, TO_REPLY } phase;
    uint64_t due_ms;
    struct member *sender;
    uint64_t attempt;
    bool is_canceled;
    bool is_replied;
    bool has_end_mark;
    struct rf_ticket ticket;
    uint8_t bitmap[RF_BITMAP_SIZE];
    struct entry entries[KEYS_COUNT];
    uint64_t arrival;
    enum rf_reply reply;
    struct rf_range ranges[];
};

/* Runs a call of the rules, during which allocations may be made to fail. */
#define IN_RULES(world, call)                \
    do {                                     \
        if ((world)->before_rules != NULL) { \
            (world)->before_rules(world);    \
        }                                    \
        call;                                \
        if ((world)->after_rules != NULL) {  \
            (world)->after_rules(world);     \
        }                                    \
    } while (0)

static void *allocate(size_t size)
{
    void *memory = calloc(1, size);
    RF_ASSERT(memory != NULL);
    return memory;
}

static void fail(struct world *world, const char *failure)
{
    world->failure = world->failure != NULL ? world->failure : failure;
}

uint64_t world_below(struct world *world, uint64_t bound)
{
    return rf_random_below(&world->random, bound);
}

static uint64_t after_delay(struct world *world)
{
    const uint64_t delay_ms = DELAY_MS / 5 + world_below(world, DELAY_MS * 6 / 5);
    return world->now_ms + (world_below(world, 20) == 0 ? 6 * delay_ms : delay_ms);
}

static bool has_trouble(struct world *world)
{
    return world_below(world, 100) < world->trouble_percent;
}

static uint64_t now_ns(const struct world *world)
{
    return (world->now_ms + 1) * RF_MS;
}

/* Keys are single bytes. */
static bool has_key(const struct regfast_keys *keys, int key)
{
    return regfast_keys_include(keys, &(uint8_t){(uint8_t)key}, 1) != 0;
}

static uint64_t position_of(enum rf_placement placement, int key)
{
    return rf_placement_hash(placement, &(uint8_t){(uint8_t)key}, 1);
}

/* ---- registries and watches ---- */

static void store(struct world *world, int first_registry, int id, struct listing listing)
{
    const uint64_t first_ms = after_delay(world);
    for (int registry = 0; registry < REGISTRIES_COUNT; registry++) {
        struct write *write = allocate(sizeof(*write));
        const uint64_t later_ms =
            registry == first_registry ? 0 : after_delay(world) - world->now_ms;
        *write = (struct write){
            .due_ms = first_ms + later_ms, .registry = registry, .id = id, .listing = listing};
        rf_list_append(&world->writes, &write->link);
    }
}

static void store_record(struct member *member, enum rf_member_state state)
{
    const uint64_t stamp = member->holding.self.instance << 32 | ++member->world->stamp;
    member->written.weights = member->life.fields.weights;
    memcpy(member->written.status, member->life.fields.status, RF_HANDOVER_STATUS_SIZE);
    store(member->world, member->watch.registry, member->id,
          (struct listing){.record = {stamp, member, state, member->written}});
}

void world_mark(struct world *world, int id, bool is_drained, uint32_t weight)
{
    store(world, (int)world_below(world, REGISTRIES_COUNT), id,
          (struct listing){.mark = {++world->stamp, is_drained, weight}});
}

void world_set_placement(struct world *world, enum rf_placement placement)
{
    for (int i = 0; i < REGISTRIES_COUNT; i++) {
        world->tables[i].placement = placement;
        world->tables[i].version = ++world->stamp;
    }
}

static void apply_writes(struct world *world)
{
    struct write *next = RF_LIST_FIRST(&world->writes, struct write, link);
    while (next != NULL && world->now_ms >= world->outage_ms) {
        struct write *write = next;
        next = RF_LIST_NEXT(write, struct write, link);
        if (write->due_ms > world->now_ms) {
            continue;
        }
        struct table *table = &world->tables[write->registry];
        struct listing *listing = &table->listings[write->id];
        if (write->listing.record.stamp > listing->record.stamp) {
            listing->record = write->listing.record;
        }
        if (write->listing.mark.stamp > listing->mark.stamp) {
            listing->mark = write->listing.mark;
        }
        struct member *writer = write->listing.record.member;
        if (writer != NULL && writer->watch.registry == write->registry &&
            write->listing.record.state == RF_MEMBER_ALIVE) {
            rf_lifecycle_stored(&writer->life, write->listing.record.lease.weights,
                                listing->record.member != writer);
            writer->wake_ms = 0;
        }
        table->version = ++world->stamp;
        rf_list_remove(&world->writes, &write->link);
        free(write);
    }
}

static const struct rf_ring *build_ring(const struct snapshot *snapshot, bool is_next)
{
    struct rf_ring_member members[IDS_COUNT];
    size_t count = 0;
    bool is_announced = false;
    for (size_t i = 0; i < snapshot->view.members_count; i++) {
        const struct rf_member *member = &snapshot->members[i];
        const int32_t next_weight = is_next ? rf_member_next_weight(member) : RF_NO_NEXT_WEIGHT;
        const uint32_t weight = next_weight >= 0 ? (uint32_t)next_weight : member->weight;
        is_announced |= next_weight >= 0;
        if (weight > 0) {
            members[count++] = (struct rf_ring_member){.id = member->id, .replicas = weight};
        }
    }
    struct rf_ring *ring = NULL;
    if (count > 0 && is_announced == is_next) {
        const int code = rf_ring_build(snapshot->table.placement, members, count, &ring, NULL);
        RF_ASSERT(code == 0);
    }
    return ring;
}

static void list_member(struct snapshot *snapshot, int id)
{
    const struct listing *listing = &snapshot->table.listings[id];
    const struct lease lease = listing->record.lease;
    const size_t at = snapshot->view.members_count++;
    uint32_t weight = lease.weights.weight < 0 ? DEFAULT_WEIGHT : (uint32_t)lease.weights.weight;
    weight = weight > 0 && listing->mark.weight > 0 ? listing->mark.weight : weight;
    const bool is_running = rf_member_state_is_running(listing->record.state);
    const bool is_active = is_running && weight > 0 && !listing->mark.is_drained;
    (void)snprintf(snapshot->metas[at], sizeof(snapshot->metas[at]),
                   RF_HANDOVER_KEY "=%s\n" RF_NEXT_WEIGHT_KEY "=%d\n", lease.status,
                   lease.weights.next_weight);
    snapshot->members[at] = (struct rf_member){
        .id = ids[id],
        .addr = listing->record.member->holding.self.instance % 2 == 0 ? "even" : "odd",
        .meta = snapshot->metas[at],
        .instance = listing->record.member->holding.self.instance,
        .weight = is_active ? weight : 0,
        .state = is_running && !is_active ? RF_MEMBER_DRAINING : listing->record.state,
        .reason =
            is_running && listing->mark.is_drained ? RF_REASON_DRAINED : RF_REASON_REGISTERED};
    snapshot->pointers[at] = &snapshot->members[at];
}

static struct snapshot *snapshot_new(const struct table *table)
{
    struct snapshot *snapshot = allocate(sizeof(*snapshot));
    snapshot->table = *table;
    snapshot->view =
        (struct rf_holding_view){.members = snapshot->pointers, .default_weight = DEFAULT_WEIGHT};
    for (int id = 0; id < IDS_COUNT; id++) {
        if (table->listings[id].record.member != NULL) {
            list_member(snapshot, id);
        }
    }
    snapshot->view.ring = build_ring(snapshot, false);
    snapshot->view.next_ring = snapshot->view.ring == NULL ? NULL : build_ring(snapshot, true);
    return snapshot;
}

static void snapshot_free(struct snapshot *snapshot)
{
    if (snapshot != NULL) {
        rf_ring_free((struct rf_ring *)snapshot->view.ring);
        rf_ring_free((struct rf_ring *)snapshot->view.next_ring);
        free(snapshot);
    }
}

/* Returns the snapshot that an update has replaced, if any. */
static struct snapshot *follow(struct world *world, struct watch *watch)
{
    const struct table *table = &world->tables[watch->registry];
    struct snapshot *old = watch->snapshot;
    if (world->now_ms < world->outage_ms || world->now_ms < watch->cut_ms) {
        watch->is_current = false;
        watch->pending_ms = 0;
    } else if (watch->pending_ms == 0 &&
               (!watch->is_current || old->table.version != table->version)) {
        watch->pending = *table;
        watch->pending_ms = after_delay(world);
    } else if (watch->pending_ms != 0 && watch->pending_ms <= world->now_ms) {
        watch->snapshot = snapshot_new(&watch->pending);
        watch->pending_ms = 0;
        watch->is_current = true;
        return old;
    }
    return NULL;
}

static struct member *owner_in(const struct snapshot *snapshot, int key)
{
    const struct rf_ring *ring = snapshot == NULL ? NULL : snapshot->view.ring;
    if (ring == NULL) {
        return NULL;
    }
    const char *id =
        rf_ring_member(ring, rf_ring_owner(ring, position_of(snapshot->table.placement, key)))->id;
    return snapshot->table.listings[id[0] - 'a'].record.member;
}

/* ---- the effects of the rules ---- */

static bool admit(void *context, const struct regfast_keys *keys)
{
    return rf_gate_admit(&((struct member *)context)->gate, keys) >= 0;
}

static void delay(void *context, const struct regfast_keys *keys)
{
    (void)rf_gate_delay(&((struct member *)context)->gate, keys);
}

static bool find_request(void *context, const struct regfast_keys *keys, uint64_t *ret_position)
{
    return rf_gate_find_request(&((struct member *)context)->gate, keys, ret_position);
}

static void forget_changes(void *context)
{
    rf_gate_clear_changes(&((struct member *)context)->gate);
}

static void drop(void *context, const struct regfast_keys *keys)
{
    struct member *member = context;
    for (int key = 0; key < KEYS_COUNT; key++) {
        if (has_key(keys, key)) {
            member->entries[key] = (struct entry){0};
        }
        if (has_key(keys, key) && member->requests_counts[key] > 0) {
            fail(member->world, "an entry was dropped during a request");
        }
    }
}

static void reset(void *context, const struct regfast_keys *keys, enum rf_reset_reason reason)
{
    struct member *member = context;
    struct world *world = member->world;
    if (!world->has_faults && (reason != RF_RESET_NEW_GROUP || world->clients[0].watch != NULL)) {
        fail(world, "keys were reset although nothing has failed");
    }
    for (int key = 0; key < KEYS_COUNT; key++) {
        if (has_key(keys, key)) {
            member->entries[key] =
                (struct entry){.is_present = true, .reset_at = world->acknowledged[key]};
        }
    }
}

static bool send_message(void *context, uint64_t attempt, const struct rf_ticket *ticket,
                         const char *addr, uint64_t deadline_ns)
{
    (void)addr;
    (void)deadline_ns;
    struct member *member = context;
    struct world *world = member->world;
    const size_t ranges_size = ticket->keys.count * sizeof(struct rf_range);
    struct message *message = calloc(1, sizeof(*message) + ranges_size);
    if (message == NULL) {
        return false;
    }
    *message = (struct message){
        .due_ms = after_delay(world), .sender = member, .attempt = attempt, .ticket = *ticket};
    message->ticket.keys.ranges = memcpy(message->ranges, ticket->keys.ranges, ranges_size);
    if (ticket->copy != 0) {
        rf_gate_get_changes(&member->gate, message->bitmap);
        message->ticket.keys.bitmap = message->bitmap;
        world->partial_transfers_count++;
    }
    /* Packing takes time: some entries are read now, and the others when the message begins. */
    for (int key = 0; key < KEYS_COUNT; key += 2) {
        message->entries[key] = member->entries[key];
    }
    rf_list_append(&world->messages, &message->link);
    return true;
}

static void cancel(void *context, uint64_t attempt)
{
    struct member *member = context;
    RF_LIST_EACH(message, &member->world->messages, struct message, link) {
        message->is_canceled |= message->sender == member && message->attempt == attempt;
    }
}

/* Nobody can learn of the writes that `member` loses, if another member serves the key too. */
static void note_unknowable(struct member *member, const struct regfast_keys *keys)
{
    struct world *world = member->world;
    for (size_t i = 0; i < world->members_count; i++) {
        const struct member *other = world->members[i];
        for (int key = 0; key < KEYS_COUNT && other != member && other->is_alive; key++) {
            const enum rf_segment_state state =
                rf_segments_find(&other->holding.segments,
                                 position_of(other->holding.placement, key))
                    ->state;
            const bool is_lost =
                keys != NULL ? has_key(keys, key) : member->entries[key].is_present;
            world->is_unknowable[key] |=
                is_lost && (state == RF_SEGMENT_HELD || state == RF_SEGMENT_OUTGOING);
        }
    }
}

static void report(void *context, const char *receiver, const char *failure)
{
    (void)receiver;
    struct member *member = context;
    member->world->transfers_count++;
    if (failure != NULL) {
        const struct regfast_keys keys = rf_holding_selected(&member->holding);
        note_unknowable(member, &keys);
    }
}

/* ---- messages ---- */

static struct member *receiver_of(struct world *world, const struct message *message)
{
    struct member *receiver = world->members[message->ticket.receiver.instance - 1];
    return receiver->is_alive ? receiver : NULL;
}

static void reply(struct world *world, struct message *message, enum rf_reply word)
{
    struct member *sender = message->sender;
    if (!message->is_replied && sender->is_alive) {
        IN_RULES(world, rf_give_replied(&sender->holding, message->attempt, word, now_ns(world)));
        sender->wake_ms = 0;
    }
    message->is_replied = true;
}

static void begin_message(struct world *world, struct message *message, struct member *receiver)
{
    for (int key = 1; key < KEYS_COUNT; key += 2) {
        message->entries[key] = message->sender->entries[key];
    }
    message->has_end_mark =
        !message->is_canceled && message->sender->is_alive && !has_trouble(world);
    IN_RULES(world, message->reply = rf_receive_begin(&receiver->holding, &message->ticket,
                                                      now_ns(world), &message->arrival));
}

static void install_entries(struct world *world, const struct message *message,
                            struct member *receiver)
{
    for (int key = 0; key < KEYS_COUNT && message->arrival != 0; key++) {
        if (!message->entries[key].is_present || !has_key(&message->ticket.keys, key) ||
            !rf_receive_wants(&receiver->holding, message->arrival,
                              position_of(message->ticket.keys.placement, key))) {
            continue;
        }
        if (receiver->entries[key].is_present) {
            fail(world, "an entry was installed over an old one");
        }
        receiver->entries[key] = message->entries[key];
    }
}

/* Returns false when the message is over. */
static bool advance(struct world *world, struct message *message)
{
    struct member *receiver = receiver_of(world, message);
    if (message->phase == TO_REPLY || receiver == NULL) {
        const bool is_heard =
            message->phase == TO_REPLY && message->has_end_mark && !has_trouble(world);
        reply(world, message, is_heard ? message->reply : RF_REPLY_RETRY);
        return false;
    }
    message->due_ms = message->ticket.kind == RF_MESSAGE_OFFER && message->phase != TO_END
                          ? 0
                          : after_delay(world);
    if (has_trouble(world)) { /* the sender gives up, but the rest of the message still arrives */
        reply(world, message, RF_REPLY_RETRY);
        message->due_ms = world->now_ms + world_below(world, 3 * DRAIN_MS / 2);
        return true;
    }
    if (message->phase == TO_BEGIN) {
        begin_message(world, message, receiver);
    } else if (message->phase == TO_INSTALL) {
        install_entries(world, message, receiver);
    } else if (message->arrival != 0) {
        IN_RULES(world, message->reply = rf_receive_end(&receiver->holding, message->arrival,
                                                        message->has_end_mark, now_ns(world)));
    }
    message->phase++;
    receiver->wake_ms = 0;
    return true;
}

static void advance_messages(struct world *world)
{
    struct message *next = RF_LIST_FIRST(&world->messages, struct message, link);
    while (next != NULL) {
        struct message *message = next;
        next = RF_LIST_NEXT(message, struct message, link);
        const struct member *actor =
            message->phase == TO_REPLY ? message->sender : receiver_of(world, message);
        if (message->due_ms <= world->now_ms &&
            (actor == NULL || actor->paused_ms <= world->now_ms) && !advance(world, message)) {
            rf_list_remove(&world->messages, &message->link);
            free(message);
        }
    }
}

/* ---- members ---- */

struct member *world_start(struct world *world, int id)
{
    if (world->members_count == MEMBERS_MAX) {
        return NULL;
    }
    struct member *member = allocate(sizeof(*member));
    world->members[world->members_count++] = member;
    member->world = world;
    member->id = id;
    member->is_alive = true;
    member->watch.registry = (int)world_below(world, REGISTRIES_COUNT);
    member->holding =
        (struct rf_holding){.group = "g",
                            .self = {.id = {ids[id][0]}, .instance = world->members_count},
                            .limit_ns = LIMIT_MS * RF_MS,
                            .effects = {member, admit, delay, find_request, forget_changes, drop,
                                        reset, send_message, cancel, report}};
    const struct rf_lifecycle_options options = {.weight = RF_WEIGHT_BY_DEFAULT,
                                                 .is_exclusive = true,
                                                 .makes_copies = world->has_first_copies &&
                                                                 world_below(world, 4) > 0,
                                                 .limit_ns = LIMIT_MS * RF_MS};
    rf_lifecycle_init(&member->life, options);
    const bool has_memory = rf_holding_init(&member->holding);
    RF_ASSERT(has_memory);
    (void)sem_init(&member->on_release, 0, 0);
    rf_gate_init(&member->gate, &member->on_release);
    return member;
}

void world_crash(struct world *world, struct member *member)
{
    member->is_alive = false;
    note_unknowable(member, NULL);
    /* Its connection closes at once, or its lease expires. */
    member->silent_ms = world_below(world, 2) == 0 || world->now_ms < TTL_MS
                            ? world->now_ms
                            : world->now_ms - TTL_MS;
}

static bool is_written(const struct member *member)
{
    return rf_weights_equal(member->written.weights, member->life.fields.weights) &&
           strcmp(member->written.status, member->life.fields.status) == 0;
}

static void renew(struct world *world, struct member *member)
{
    const bool is_heard = member->is_alive && member->paused_ms <= world->now_ms &&
                          member->watch.cut_ms <= world->now_ms;
    if (is_heard && member->life.phase != RF_PHASE_READING &&
        (member->has_expired || !is_written(member))) {
        store_record(member, RF_MEMBER_ALIVE);
    }
    if (is_heard) {
        member->silent_ms = 0;
        member->has_expired = false;
    } else if (member->silent_ms == 0) {
        member->silent_ms = world->now_ms;
    } else if (!member->has_expired && member->written.status[0] != '\0' &&
               world->now_ms >= member->silent_ms + TTL_MS) {
        member->has_expired = true;
        store_record(member, RF_MEMBER_FAILED);
    }
}

static void end_member(struct world *world, struct member *member)
{
    member->is_alive = false;
    member->has_expired = true;
    if (member->holding.has_lost_keys && !world->has_faults) {
        fail(world, "a member has left with keys");
    }
    note_unknowable(member, NULL);
    if (member->written.status[0] != '\0') {
        store_record(member, member->holding.has_lost_keys ? RF_MEMBER_FAILED : RF_MEMBER_LEFT);
    }
    if (member->must_restart) {
        (void)world_start(world, member->id);
    }
}

static void step_member(struct world *world, struct member *member)
{
    const bool was_current = member->watch.is_current;
    struct snapshot *old = follow(world, &member->watch);
    if (old != NULL || was_current != member->watch.is_current ||
        member->wake_ms <= world->now_ms || sem_trywait(&member->on_release) == 0) {
        const struct rf_holding_view *view =
            member->watch.snapshot == NULL ? NULL : &member->watch.snapshot->view;
        IN_RULES(world, member->wake_ms = rf_holding_step(&member->holding, view,
                                                          member->watch.is_current, now_ns(world)) /
                                          RF_MS);
        rf_membership_report(&member->holding, &member->life);
        member->wake_ms =
            rf_earlier(member->wake_ms, rf_lifecycle_step(&member->life, now_ns(world)) / RF_MS);
    }
    snapshot_free(old);
    if (member->life.phase == RF_PHASE_LEFT) {
        rf_membership_end(&member->holding);
        end_member(world, member);
    }
}

/* ---- clients ---- */

void world_start_clients(struct world *world)
{
    for (int key = 0; key < KEYS_COUNT; key++) {
        world->clients[key].watch = &world->watches[key % 2];
    }
}

static bool admits(struct member *member, int key)
{
    return member->is_alive &&
           rf_keys_have(&member->gate.admitted, position_of(member->gate.admitted.placement, key));
}

static void finish_request(struct world *world, int key)
{
    struct client *client = &world->clients[key];
    struct entry *entry = &client->server->entries[key];
    if (client->server->is_alive) {
        if (!world->has_faults &&
            entry->reset_at + entry->writes_count != world->acknowledged[key]) {
            fail(world, "an acknowledged write was lost");
        }
        entry->writes_count++;
        world->acknowledged[key]++;
    }
    client->server->requests_counts[key]--;
    regfast_release(client->permit);
    /* Some keys are rarely written, so that a first copy stays valid for them. */
    *client =
        (struct client){.watch = client->watch,
                        .due_ms = world->now_ms + world_below(world, key % 3 == 0 ? 2000 : 80)};
}

/* Some requests come from the side of a member that is cut off. */
static struct member *choose_server(struct world *world, int key)
{
    const struct snapshot *snapshot = world->clients[key].watch->snapshot;
    for (size_t i = 0; i < world->members_count; i++) {
        const struct member *member = world->members[i];
        if (member->is_alive && member->watch.cut_ms > world->now_ms &&
            world_below(world, 3) == 0) {
            snapshot = member->watch.snapshot;
        }
    }
    return owner_in(snapshot, key);
}

static void try_request(struct world *world, int key)
{
    struct client *client = &world->clients[key];
    struct member *server = choose_server(world, key);
    client->started_ms = client->started_ms != 0 ? client->started_ms : world->now_ms;
    client->due_ms = after_delay(world);
    if (server == NULL || !server->is_alive || server->paused_ms > world->now_ms ||
        rf_gate_acquire(&server->gate, &(uint8_t){(uint8_t)key}, 1, 0, &client->permit) < 0) {
        client->started_ms = world->now_ms < world->outage_ms ? 0 : client->started_ms;
        if (!world->has_faults && client->started_ms != 0 &&
            world->now_ms > client->started_ms + LIMIT_MS * 9 / 10) {
            fail(world, "a request has failed");
        }
        return;
    }
    client->server = server;
    server->requests_counts[key]++;
    for (size_t i = 0; i < world->members_count && !world->has_faults; i++) {
        if (world->members[i] != server && admits(world->members[i], key)) {
            fail(world, "two members serve a key");
        }
    }
}

static void step_client(struct world *world, int key)
{
    const struct client *client = &world->clients[key];
    if (client->watch == NULL || client->due_ms > world->now_ms) {
        return;
    }
    if (client->permit != NULL && client->server->paused_ms <= world->now_ms) {
        finish_request(world, key);
    } else if (client->permit == NULL &&
               (world->quiet_ms == 0 || world->now_ms < world->quiet_ms)) {
        try_request(world, key);
    }
}

/* ---- the world ---- */

void world_run(struct world *world, uint64_t duration_ms)
{
    for (const uint64_t end_ms = world->now_ms + duration_ms; world->now_ms < end_ms;) {
        world->now_ms += TICK_MS;
        apply_writes(world);
        advance_messages(world);
        for (size_t i = 0; i < world->members_count; i++) {
            struct member *member = world->members[i];
            if (member->is_alive && member->paused_ms <= world->now_ms) {
                step_member(world, member);
            }
            renew(world, member);
        }
        snapshot_free(follow(world, &world->watches[0]));
        snapshot_free(follow(world, &world->watches[1]));
        for (int key = 0; key < KEYS_COUNT; key++) {
            step_client(world, key);
        }
    }
}

static void check_key(struct world *world, const struct snapshot *truth, int key)
{
    const struct member *owner = owner_in(truth, key);
    for (size_t i = 0; i < world->members_count; i++) {
        struct member *member = world->members[i];
        if (admits(member, key) != (member == owner)) {
            fail(world, "the group has not settled");
        }
        if (member->is_alive && member != owner && member->entries[key].is_present) {
            fail(world, "an entry was left behind");
        }
    }
    if (owner == NULL || (!world->is_unknowable[key] &&
                          owner->entries[key].reset_at + owner->entries[key].writes_count !=
                              world->acknowledged[key])) {
        fail(world, "a write was lost without a reset");
    }
}

const char *world_end(struct world *world)
{
    struct snapshot *truth = snapshot_new(&world->tables[0]);
    for (int key = 0; key < KEYS_COUNT; key++) {
        check_key(world, truth, key);
        regfast_release(world->clients[key].permit);
    }
    snapshot_free(truth);
    snapshot_free(world->watches[0].snapshot);
    snapshot_free(world->watches[1].snapshot);
    for (size_t i = 0; i < world->members_count; i++) {
        struct member *member = world->members[i];
        snapshot_free(member->watch.snapshot);
        rf_holding_fini(&member->holding);
        rf_gate_fini(&member->gate);
        (void)sem_destroy(&member->on_release);
        free(member);
    }
    for (void *write; (write = RF_LIST_POP(&world->writes, struct write, link)) != NULL;) {
        free(write);
    }
    for (void *message; (message = RF_LIST_POP(&world->messages, struct message, link)) != NULL;) {
        free(message);
    }
    return world->failure;
}
