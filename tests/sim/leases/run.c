/* SPDX-License-Identifier: MIT */
#include "tests/sim/leases/world.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/list.h"
#include "core/catalog/catalog.h"
#include "tests/sim/leases/bounds.h"

constexpr int DIAL_MS = 300;
constexpr int TIMEOUT_MS = 1000; /* of a client */
constexpr int LATE_MAX = 64;
constexpr int OTHERS_MAX = 1024;
constexpr int MESSAGES_PER_ROUND = 2; /* few, so that snapshots from several peers interleave */

struct message {
    struct rf_list_link link;
    size_t size;
    uint8_t bytes[];
};

/* One registry's end of the stream to another. */
struct end {
    bool is_open;
    int stream;
    int received_ms;
    struct rf_list inbox;
};

struct late_request {
    int due_ms;
    int slot;
    struct process process;
};

struct run {
    struct world world;
    struct oracle oracle;
    struct end ends[SLOTS_MAX][SLOTS_MAX]; /* owner, peer */
    struct late_request late[LATE_MAX];
    int late_count;
    uint64_t runs_count;
    bool others[SLOTS_MAX][OTHERS_MAX]; /* which members of the other group each one lists */
};

static const char *const ids[] = {"a", "b", "c", "d", "e", "f", "g"};

static struct rf_lease_time time_at(const struct world *world, int slot)
{
    /* Each host has booted at another time, some only just now. */
    return (struct rf_lease_time){
        .now_ns = (uint64_t)(world->now_ms + slot * 77777) * RF_MS,
        .wall_us = (uint64_t)(1000000 + world->now_ms + world->setup->skew_ms[slot]) * 1000};
}

/* ---- streams ---- */

static void close_end(struct run *run, int owner, int peer)
{
    struct end *end = &run->ends[owner][peer];
    if (end->is_open) {
        rf_leases_close(run->world.registries[owner].leases, end->stream);
    }
    for (struct message *message; (message = RF_LIST_FIRST(&end->inbox, struct message, link));) {
        rf_list_remove(&end->inbox, &message->link);
        free(message);
    }
    end->is_open = false;
}

static void open_end(struct run *run, int owner, int peer)
{
    const struct registry *other = &run->world.registries[peer];
    close_end(run, owner, peer);
    const int stream =
        rf_leases_open(run->world.registries[owner].leases, other->name, other->run, nullptr);
    RF_ASSERT(stream >= 0);
    run->ends[owner][peer] =
        (struct end){.is_open = true, .stream = stream, .received_ms = run->world.now_ms};
}

static void maintain_stream(struct run *run, int a, int b)
{
    const struct world *world = &run->world;
    struct end *end = &run->ends[a][b];
    const bool is_reset =
        !run->ends[b][a].is_open && end->inbox.first == nullptr && world_is_linked(world, a, b);
    if (end->is_open &&
        (is_reset || rf_leases_is_timed_out(world->registries[a].leases, end->stream))) {
        close_end(run, a, b);
    }
    if ((!end->is_open || world->now_ms - end->received_ms > RF_LEASES_OVERDUE_MS) &&
        (world->now_ms + a * 100) % DIAL_MS == 0 && world_is_awake(world, b) &&
        world_is_linked(world, a, b)) {
        open_end(run, a, b);
        open_end(run, b, a);
    }
}

/* Returns whether anything moved. */
static bool transfer(struct run *run, int from, int to)
{
    static uint8_t buffer[RF_LEASES_MESSAGE_SIZE_MAX];
    struct world *world = &run->world;
    struct end *end = &run->ends[to][from];
    bool has_moved = false;
    for (int i = 0;
         i < MESSAGES_PER_ROUND && world_is_awake(world, from) && run->ends[from][to].is_open;
         i++) {
        const size_t size =
            rf_leases_send(world->registries[from].leases, run->ends[from][to].stream, buffer);
        if (size > 0 && end->is_open) {
            struct message *message = malloc(sizeof(*message) + size);
            RF_ASSERT(message != nullptr);
            message->size = size;
            memcpy(message->bytes, buffer, size);
            rf_list_append(&end->inbox, &message->link);
        }
    }
    struct message *message;
    while (world_is_awake(world, to) && !world->is_dropped[from][to] &&
           (message = RF_LIST_FIRST(&end->inbox, struct message, link)) != nullptr) {
        if (world->is_narrow[to] && message->size > NARROW_SIZE_MAX) {
            break;
        }
        rf_list_remove(&end->inbox, &message->link);
        struct rf_error err = {};
        const int code = rf_leases_receive(world->registries[to].leases, end->stream,
                                           rf_slice(message->bytes, message->size), &err);
        free(message);
        end->received_ms = world->now_ms;
        has_moved = true;
        if (code < 0) {
            close_end(run, to, from);
        }
        if (code < 0 && code != -ESTALE && code != -ETIMEDOUT) {
            snprintf(world->failure, sizeof(world->failure), "%s", err.text);
        }
    }
    return has_moved;
}

static void exchange(struct run *run, int rounds)
{
    for (bool has_moved = true; has_moved && rounds-- > 0;) {
        has_moved = false;
        for (int from = 0; from < run->world.setup->slots_count; from++) {
            for (int to = 0; to < run->world.setup->slots_count; to++) {
                has_moved |= from != to && transfer(run, from, to);
            }
        }
    }
}

/* ---- registries ---- */

static void stop(struct run *run, int slot)
{
    for (int peer = 0; peer < SLOTS_MAX; peer++) {
        close_end(run, slot, peer);
    }
    rf_leases_free(run->world.registries[slot].leases);
    run->world.registries[slot].leases = nullptr;
}

static void start(struct run *run, int slot, bool has_file, bool is_renamed)
{
    struct world *world = &run->world;
    struct registry *registry = &world->registries[slot];
    stop(run, slot);
    registry->run = ++run->runs_count * 0x9e3779b97f4a7c15;
    snprintf(registry->name, sizeof(registry->name), "r%d-%d", slot,
             is_renamed ? world->now_ms : 0);
    registry->has_file &= has_file;
    const struct rf_leases_config config = {
        .name = registry->name,
        .run = registry->run,
        .host_probe_port = world->setup->probes_hosts ? 9 : 0,
        .settings = registry->has_file ? registry->saved_settings
                                       : (struct rf_lease_settings){.size_estimate = 0},
    };
    registry->leases = rf_leases_new(&config, time_at(world, slot));
    RF_ASSERT(registry->leases != nullptr);
    for (int member = 0; member <= MEMBERS_MAX && registry->has_file; member++) {
        const struct entry *saved = &registry->saved_ring[member];
        const struct rf_lease fields = {.member.group = "web",
                                        .member.id = ids[member],
                                        .member.addr = saved->addr,
                                        .member.instance = saved->instance,
                                        .member.weight = saved->weight,
                                        .member.is_unhealthy = saved->is_waiting,
                                        .member.failure = RF_FAILURE_NEVER_PASSED,
                                        .member.ttl_s = member < MEMBERS_MAX ? TTL_MS / 1000 : 0};
        registry->restored[member] = saved->instance;
        RF_ASSERT(!saved->is_running || rf_leases_restore(registry->leases, &fields) == 0);
    }
    memset(registry->ring, 0, sizeof(registry->ring));
    memset(run->others[slot], 0, sizeof(run->others[slot]));
    registry->others_count = 0;
    registry->started_ms = world->now_ms;
    registry->wakes_ms = 0;
    registry->checks_count = 0;
    registry->probes.count = 0;
    registry->has_exchanged = false;
}

static void report_gossip(struct world *world, int slot)
{
    struct registry *registry = &world->registries[slot];
    const bool hears_gossiper =
        world->setup->has_gossiper && world_is_linked(world, slot, GOSSIPER);
    registry->has_exchanged |= hears_gossiper || world->setup->slots_count == 1;
    for (int peer = 0; peer < world->setup->slots_count; peer++) {
        registry->has_exchanged |=
            peer != slot && world_is_awake(world, peer) && world_is_linked(world, slot, peer);
    }
    const bool knows_gossiper = world->setup->has_gossiper && registry->has_exchanged;
    rf_leases_set_gossip(registry->leases,
                         &(struct rf_leases_gossip){
                             .has_exchanged = registry->has_exchanged,
                             .is_isolated = knows_gossiper && !hears_gossiper,
                             .services_count = knows_gossiper,
                             .seeds_count = (uint32_t)world->setup->slots_count - 1,
                             .has_verified_start = knows_gossiper,
                             .verified_absences_count = registry->status.absences_count,
                         });
}

/* Follows the view as the reconciler does: by its changes alone. */
static void follow_view(struct run *run, int slot)
{
    struct registry *registry = &run->world.registries[slot];
    struct rf_lease_view view;
    for (; rf_leases_peek_change(registry->leases, &view);
         rf_leases_consume_change(registry->leases)) {
        const bool is_running = view.lease != nullptr && view.member.state == RF_MEMBER_ALIVE;
        if (strcmp(view.member.group, "web") != 0) {
            bool *is_listed = &run->others[slot][strtol(view.member.id, nullptr, 10)];
            registry->others_count += (size_t)is_running - (size_t)*is_listed;
            *is_listed = is_running;
            continue;
        }
        struct entry *entry = &registry->ring[view.member.id[0] - 'a'];
        *entry = (struct entry){.is_running = is_running,
                                .is_kept = view.member.is_kept,
                                .is_unhealthy = view.member.is_unhealthy};
        if (is_running) {
            entry->instance = view.lease->member.instance;
            entry->is_waiting = view.member.failure == RF_FAILURE_NEVER_PASSED;
            entry->weight = view.lease->member.weight;
            snprintf(entry->addr, sizeof(entry->addr), "%s", view.lease->member.addr);
        }
    }
    uint32_t ttl_s = 0;
    bool has_kept = false;
    bool has_leases = false;
    for (int member = 0; member < MEMBERS_MAX; member++) {
        has_kept |= registry->ring[member].is_kept;
        has_leases |= rf_leases_find(registry->leases, "web", ids[member], &view);
        ttl_s = registry->ring[member].is_running ? TTL_MS / 1000 : ttl_s;
    }
    registry->status = rf_leases_status(registry->leases);
    /* A start cannot wait for a TTL that it has not seen, but it does not deny the group. */
    const uint8_t wait_s = rf_freshness_wait_s(ttl_s);
    registry->state = rf_catalog_state(
        &(struct rf_catalog){.freshness = registry->status.freshness},
        &(struct rf_group){.wait_s = wait_s, .has_kept = has_kept, .has_leases = has_leases});
    registry->is_group_unknown =
        ttl_s == 0 && rf_freshness_may_lack(&registry->status.freshness, rf_slice_text("web"));
}

static void save(struct world *world, int slot)
{
    struct registry *registry = &world->registries[slot];
    registry->has_file = true;
    registry->saved_settings = registry->status.settings;
    memcpy(registry->saved_ring, registry->ring, sizeof(registry->ring));
    if (world->setup->has_gossiper && registry->has_exchanged) {
        registry->saved_ring[MEMBERS_MAX] =
            (struct entry){.is_running = true, .addr = "10.0.9.9:80"};
    }
}

struct found_checks {
    const struct registry *registry;
    int now_ms, count;
    struct found_check {
        char id[8], addr[24]; /* copies, because a report can free the visited leases */
        struct rf_lease_check_result result;
        struct check check;
    } at[PROCESSES_MAX];
};

static void take_check(void *context, const struct rf_lease *lease,
                       const struct rf_lease_check_result *own, bool is_suspect)
{
    struct found_checks *found = context;
    struct check check = {lease->member.instance, found->now_ms, is_suspect};
    for (int i = 0; i < found->registry->checks_count; i++) {
        check = found->registry->checks[i].instance == check.instance ? found->registry->checks[i]
                                                                      : check;
    }
    RF_ASSERT(found->count < PROCESSES_MAX);
    struct found_check *next = &found->at[found->count++];
    *next = (struct found_check){.result = *own, .check = check};
    snprintf(next->id, sizeof(next->id), "%s", lease->member.id);
    snprintf(next->addr, sizeof(next->addr), "%s", lease->member.addr);
}

/* As checks.c, with the default settings. A member answers at once or never. */
static void run_check(const struct world *world, int slot, struct found_check *found)
{
    struct rf_lease_check_result *result = &found->result;
    struct check *check = &found->check;
    const int age_ms = world->now_ms - check->started_ms;
    if (age_ms < 0) {
        return;
    }
    if (world_answers(world, slot, 0) && !world_is_warming(world, found->addr)) {
        *result = (struct rf_lease_check_result){.has_passed = true};
        check->started_ms = world->now_ms + RF_CHECK_INTERVAL_MS_DEFAULT;
        check->failures = 0;
    } else if (age_ms >= RF_CHECK_TIMEOUT_MS_DEFAULT) {
        result->is_timeout |= ++check->failures >= RF_CHECK_FALL_DEFAULT;
        result->state = result->is_timeout ? RF_LEASE_CHECK_FAILS : RF_LEASE_CHECK_SUSPECT;
        result->output = "timed out";
        check->started_ms = world->now_ms;
    }
    const struct rf_lease lease = {.member.group = "web",
                                   .member.id = found->id,
                                   .member.instance = check->instance,
                                   .member.addr = found->addr};
    RF_ASSERT(rf_leases_report_check(world->registries[slot].leases, &lease, result) == 0);
}

static void check(struct world *world, int slot)
{
    struct registry *registry = &world->registries[slot];
    struct found_checks found = {.registry = registry, .now_ms = world->now_ms};
    rf_leases_visit_checks(registry->leases, take_check, &found);
    for (int i = 0; i < found.count; i++) {
        run_check(world, slot, &found.at[i]);
        registry->checks[i] = found.at[i].check;
    }
    registry->checks_count = found.count;
}

/* ---- clients ---- */

static struct rf_lease_request request_of(const struct process *process, enum rf_lease_op op)
{
    return (struct rf_lease_request){
        .op = op,
        .lease.member.group = "web",
        .lease.member.id = ids[process->member],
        .lease.member.instance = process->instance,
        .sequence = process->sequence,
        .lease.member.addr = process->addr,
        .lease.check = process->member == 0 ? "tcp" : nullptr,
        .lease.member.has_weight = true,
        .lease.member.weight = process->weight,
        .lease.member.ttl_s = TTL_MS / 1000,
    };
}

/* Returns the HTTP status. */
static int write_at(struct run *run, int slot, struct process *process, enum rf_lease_op op)
{
    struct rf_leases *leases = run->world.registries[slot].leases;
    const struct rf_lease_request request = request_of(process, op);
    struct rf_lease_result result;
    uint64_t version;
    const int code =
        rf_leases_write(leases, &request, nullptr, nullptr, &result, &version, nullptr);
    if (version == 0) {
        RF_ASSERT(code == -EIDRM || code == -EEXIST);
        return code == -EIDRM ? 410 : 409;
    }
    if (op != RF_LEASE_DELETE) {
        process->last_put_ms = run->world.now_ms;
    }
    if (!rf_leases_confirmation(leases, version).is_complete) {
        exchange(run, 4);
    }
    if (!rf_leases_confirmation(leases, version).is_confirmed) {
        return 202;
    }
    return code == -EEXIST ? 409 : 200;
}

/* Returns the status, or 0 after a timeout. */
static int send_to(struct run *run, int slot, struct process *process, enum rf_lease_op op)
{
    const struct world *world = &run->world;
    const int delay_ms = process->delay_ms;
    process->delay_ms = 0;
    if (!world_is_awake(world, slot) ||
        !world_is_linked(world, slot, SLOTS_MAX + process->member)) {
        return 0;
    }
    if (delay_ms == 0) {
        return write_at(run, slot, process, op);
    }
    RF_ASSERT(run->late_count < LATE_MAX);
    run->late[run->late_count++] = (struct late_request){world->now_ms + delay_ms, slot, *process};
    return 0;
}

static void deliver_late(struct run *run, struct late_request *late)
{
    struct world *world = &run->world;
    (void)write_at(run, late->slot, &late->process,
                   late->process.is_deleting ? RF_LEASE_DELETE : RF_LEASE_PUT);
    for (int i = 0; i < world->processes_count && !late->process.is_deleting; i++) {
        if (strcmp(world->processes[i].addr, late->process.addr) == 0) {
            world->processes[i].last_put_ms = world->now_ms;
        }
    }
}

/* The bounds have an exception for a write whose confirming registries have just lost their state.
 * Only the histories with host probes reach it. */
static bool has_lost_its_majority(const struct world *world, int slot)
{
    int count = 0;
    for (int peer = 0; world->setup->probes_hosts && peer < world->setup->slots_count; peer++) {
        count += !world_is_linked(world, slot, peer) &&
                 world->registries[peer].started_ms > world->now_ms - RF_LEASES_SILENCE_MS;
    }
    return 2 * count > world->setup->slots_count;
}

static void renew(struct run *run, struct process *process)
{
    const struct world *world = &run->world;
    const unsigned kind = world->setup->kinds[process->member];
    if (process->tries_count == 0) {
        process->began_ms = world->now_ms;
        process->slot += (kind & ROUND_ROBIN) != 0;
    }
    const int slot = process->slot % world->setup->slots_count;
    const enum rf_lease_op op = process->is_deleting ? RF_LEASE_DELETE : RF_LEASE_PUT;
    process->sequence += (kind & HELD) != 0;
    const int status = process->status = send_to(run, slot, process, op);
    if (status == 200 && process->is_deleting) {
        process->deleted_ms = world->now_ms;
    } else if (status == 200 && !has_lost_its_majority(world, slot)) {
        memmove(&process->confirmed_ms[1], process->confirmed_ms,
                sizeof(process->confirmed_ms) - sizeof(int));
        process->confirmed_ms[0] = world->now_ms;
        if (process->weight == 0 && process->drained_ms == 0) {
            process->drained_ms = world->now_ms;
        }
    }
    process->held_run = status == 200 && (kind & HELD) != 0 ? world->registries[slot].run : 0;
    process->tries_count++;
    process->next_ms = world->now_ms + (status != 0 ? STEP_MS : TIMEOUT_MS);
    if (status == 0 || (status == 202 && (kind & DEAF) == 0)) {
        process->slot++;
        if (process->tries_count < world->setup->slots_count) {
            return;
        }
    }
    const int due_ms = process->began_ms + TTL_MS / 3;
    process->tries_count = 0;
    process->next_ms = MAX(due_ms, process->next_ms);
    process->is_alive = !process->is_deleting;
}

static void forget_confirmations(struct process *process)
{
    for (size_t i = 0; i < RF_COUNTOF(process->confirmed_ms); i++) {
        process->confirmed_ms[i] = NEVER_MS;
    }
    process->held_run = 0;
    process->next_ms = process->tries_count = 0;
}

static void spawn(struct world *world, int member, bool has_new_address)
{
    RF_ASSERT(world->processes_count < PROCESSES_MAX);
    struct process *process = &world->processes[world->processes_count++];
    const int clock_ms = 1000000 + world->now_ms + world->setup->skew_ms[SLOTS_MAX + member];
    *process = (struct process){
        .member = member,
        .instance = (world->setup->kinds[member] & UNNUMBERED) != 0 ? 0 : (uint64_t)clock_ms,
        .is_alive = true,
        .weight = 1,
        .slot = member,
        .born_ms = world->now_ms,
        .last_put_ms = NEVER_MS,
    };
    forget_confirmations(process);
    snprintf(process->addr, sizeof(process->addr), "10.0.0.%d:%d", member,
             has_new_address ? 100 + world->processes_count : 80);
}

/* ---- host probes ---- */

/* Returns 0 if the member is not running. */
static uint64_t listed_instance(const struct registry *registry, int member)
{
    struct rf_lease_view view;
    const bool is_listed = rf_leases_find(registry->leases, "web", ids[member], &view);
    return is_listed && view.member.state == RF_MEMBER_ALIVE ? view.member.instance : 0;
}

static void note_verdict(struct world *world, int slot, int member, uint64_t instance)
{
    oracle_check_verdict(world, slot, member);
    for (int i = 0; i < world->processes_count; i++) {
        if (world->processes[i].member == member && world->processes[i].instance == instance) {
            forget_confirmations(&world->processes[i]);
        }
    }
}

static void probe_hosts(struct world *world, int slot)
{
    struct registry *registry = &world->registries[slot];
    for (size_t i = 0; i < registry->probes.count; i++) {
        const char *host = registry->probes.hosts[i].text;
        const int member = host[strlen(host) - 1] - '0';
        rf_leases_report_probe(registry->leases, host,
                               world_is_linked(world, slot, SLOTS_MAX + member));
    }
    uint64_t instances[MEMBERS_MAX];
    for (int member = 0; member < MEMBERS_MAX; member++) {
        instances[member] = listed_instance(registry, member);
    }
    rf_leases_probe_hosts(registry->leases, RF_HOSTS_PROBES_MAX, &registry->probes);
    for (int member = 0; member < MEMBERS_MAX; member++) {
        if (listed_instance(registry, member) != instances[member]) {
            note_verdict(world, slot, member, instances[member]);
        }
    }
}

/* ---- the script ---- */

static int host_of(char name)
{
    return name <= '9' ? name - '0' : SLOTS_MAX + (name | 0x20) - 'a';
}

static void expect(struct world *world, const char *verb, const char *expected, const char *actual)
{
    if (strcmp(expected, actual) != 0 && world->failure[0] == '\0') {
        snprintf(world->failure, sizeof(world->failure), "%d ms: %s is '%s', expected '%s'",
                 world->now_ms, verb, actual, expected);
    }
}

static void examine(struct world *world, int slot, const char *verb, const char *argument)
{
    const struct registry *registry = &world->registries[slot];
    char text[16] = "-";
    if (strcmp(verb, "state") == 0) {
        snprintf(text, sizeof(text), "%s", rf_cluster_state_name(registry->state));
    } else if (strcmp(verb, "size") == 0) {
        snprintf(text, sizeof(text), "%u", registry->status.size);
    } else if (strcmp(verb, "lacks") == 0) {
        snprintf(text, sizeof(text), "%d",
                 rf_freshness_may_lack(&registry->status.freshness, rf_slice_text("web")));
    } else if (strcmp(verb, "weight") == 0) {
        snprintf(text, sizeof(text), "%u", registry->ring[0].weight);
    } else if (strcmp(verb, "port") == 0) {
        (void)sscanf(registry->ring[0].addr, "%*[^:]:%15s", text);
    } else if (strcmp(verb, "tables") == 0) {
        snprintf(text, sizeof(text), "%zu", registry->status.tables_count);
    } else if (strcmp(verb, "others") == 0) {
        snprintf(text, sizeof(text), "%zu", registry->others_count);
    } else {
        RF_ASSERT(strcmp(verb, "lists") == 0);
        for (int member = 0, size = 0; member <= MEMBERS_MAX; member++) {
            if (registry->ring[member].is_running) {
                text[size++] = (char)((registry->ring[member].is_unhealthy ? 'A' : 'a') + member);
            }
        }
    }
    expect(world, verb, argument, text);
}

static void write_others(struct rf_leases *leases, enum rf_lease_op op, long count)
{
    for (long i = 0; i < count; i++) {
        char id[24];
        snprintf(id, sizeof(id), "%ld", i);
        const struct rf_lease_request request = {.op = op,
                                                 .lease.member.group = "other",
                                                 .lease.member.id = id,
                                                 .lease.member.addr = "10.0.1.1:80",
                                                 .lease.member.ttl_s = 300};
        struct rf_lease_result result;
        uint64_t version;
        RF_ASSERT(rf_leases_write(leases, &request, nullptr, nullptr, &result, &version, nullptr) ==
                  0);
    }
}

static void act_on_registry(struct run *run, int slot, const char *verb, const char *argument)
{
    struct world *world = &run->world;
    struct registry *registry = &world->registries[slot];
    const bool is_awake = world_is_awake(world, slot);
    const long number = strtol(argument, nullptr, 10);
    if (strstr("start wipe replace", verb) != nullptr) {
        start(run, slot, verb[0] == 's', verb[0] == 'r');
        /* A single registry without a saved ring is current at once, and has lost every lease. */
        const bool has_lost_all = world->setup->slots_count == 1 &&
                                  rf_leases_status(registry->leases).freshness.is_unavailable;
        for (int i = 0; has_lost_all && i < world->processes_count; i++) {
            forget_confirmations(&world->processes[i]);
        }
    } else if (strstr("kill leave", verb) != nullptr) {
        if (verb[0] == 'l' && is_awake) {
            (void)rf_leases_leave(registry->leases);
            exchange(run, 4);
        }
        stop(run, slot);
    } else if (strcmp(verb, "pause") == 0) {
        registry->wakes_ms = world->now_ms + (int)(strtod(argument, nullptr) * 1000);
    } else if (strcmp(verb, "resize") == 0) {
        RF_ASSERT(rf_leases_set_size(registry->leases, (uint32_t)number, nullptr) == 0);
    } else if (strstr("fill empty", verb) != nullptr) {
        write_others(registry->leases, verb[0] == 'f' ? RF_LEASE_PUT : RF_LEASE_DELETE,
                     is_awake ? number : 0);
        return;
    } else {
        examine(world, slot, verb, argument);
        return;
    }
    world->last_fault_ms = world->now_ms;
}

static void close_connection(struct world *world, struct process *process)
{
    for (int slot = 0; slot < world->setup->slots_count; slot++) {
        if (process->held_run == world->registries[slot].run && world_is_awake(world, slot) &&
            world_is_linked(world, slot, SLOTS_MAX + process->member)) {
            const struct rf_lease_request request = request_of(process, RF_LEASE_CLOSED);
            rf_leases_refused(world->registries[slot].leases, &request);
            forget_confirmations(process);
        }
    }
}

static void act_on_process(struct run *run, struct process *process, const char *verb,
                           const char *argument)
{
    struct world *world = &run->world;
    if (strcmp(verb, "delete") == 0) {
        process->is_deleting = true;
        forget_confirmations(process);
    } else if (strcmp(verb, "delay") == 0) {
        process->delay_ms = (int)strtol(argument, nullptr, 10) * 1000;
    } else if (strcmp(verb, "drain") == 0) {
        process->weight = 0;
        process->next_ms = 0;
    } else if (strcmp(verb, "freeze") == 0) {
        process->wakes_ms = world->now_ms + (int)strtol(argument, nullptr, 10) * 1000;
    } else if (strcmp(verb, "status") == 0) {
        char text[16];
        snprintf(text, sizeof(text), "%d", process->status);
        expect(world, verb, argument, text);
    } else {
        RF_ASSERT(strstr("die reset", verb) != nullptr);
        process->is_alive = verb[0] == 'r';
        close_connection(world, process);
    }
}

static void act_on_member(struct run *run, char name, const char *verb, const char *argument)
{
    struct world *world = &run->world;
    const int member = host_of(name) - SLOTS_MAX;
    struct process *process = nullptr;
    for (int i = 0; i < world->processes_count; i++) {
        struct process *other = &world->processes[i];
        if (other->member == member && other->is_alive && !other->is_deleting &&
            (process == nullptr || name >= 'a')) {
            process = other;
        }
    }
    if (strcmp(verb, "hang") == 0) {
        world->is_hung[member] = !world->is_hung[member];
    } else if (strstr("new warm again", verb) != nullptr) {
        spawn(world, member, verb[0] != 'a' || process != nullptr);
        world->processes[world->processes_count - 1].ready_ms =
            world->now_ms + (int)strtol(argument, nullptr, 10) * 1000;
    } else if (process != nullptr) {
        act_on_process(run, process, verb, argument);
    }
}

static void act(struct run *run, const char *verb, const char *who, const char *argument)
{
    struct world *world = &run->world;
    const bool is_cut = strstr("cut drop", verb) != nullptr;
    if (strcmp(verb, "heal") == 0) {
        memset(world->is_dropped, 0, sizeof(world->is_dropped));
        memset(world->is_narrow, 0, sizeof(world->is_narrow));
    }
    if (is_cut || strcmp(verb, "heal") == 0) {
        world->last_fault_ms = world->now_ms;
    }
    for (const char *name = who; *name != '\0'; name++) {
        const int host = host_of(*name);
        for (const char *other = argument; is_cut && *other != '\0'; other++) {
            world->is_dropped[host][host_of(*other)] = true;
            world->is_dropped[host_of(*other)][host] |= verb[0] == 'c';
        }
        if (strcmp(verb, "narrow") == 0) {
            world->is_narrow[host] = true;
        } else if (!is_cut && host < SLOTS_MAX) {
            act_on_registry(run, host, verb, argument);
        } else if (!is_cut) {
            act_on_member(run, *name, verb, argument);
        }
    }
}

/* Executes the events that are due. Returns the rest of the script. */
static const char *play(struct run *run, const char *script)
{
    while (*script != '\0') {
        char *rest;
        if (strtod(script, &rest) * 1000 > run->world.now_ms) {
            break;
        }
        char event[64];
        char words[3][16] = {""};
        const size_t size = strcspn(rest, ";");
        snprintf(event, sizeof(event), "%.*s", (int)size, rest);
        RF_ASSERT(sscanf(event, "%15s %15s %15s", words[0], words[1], words[2]) >= 1);
        act(run, words[0], words[1], words[2]);
        script = rest + size + (rest[size] == ';');
    }
    return script;
}

#define EACH_AWAKE(slot, world)                                        \
    for (int slot = 0; (slot) < (world)->setup->slots_count; (slot)++) \
        if (world_is_awake(world, slot))

static void step(struct run *run)
{
    struct world *world = &run->world;
    EACH_AWAKE(slot, world)
    {
        rf_leases_tick(world->registries[slot].leases, time_at(world, slot));
        report_gossip(world, slot);
    }
    EACH_AWAKE(slot, world)
    {
        for (int peer = 0; peer < world->setup->slots_count; peer++) {
            if (peer != slot) {
                maintain_stream(run, slot, peer);
            }
        }
    }
    exchange(run, 2);
    for (int i = 0; i < run->late_count; i++) {
        if (run->late[i].due_ms == world->now_ms && world_is_awake(world, run->late[i].slot)) {
            deliver_late(run, &run->late[i]);
        }
    }
    for (int i = 0; i < world->processes_count; i++) {
        if (world->processes[i].is_alive && world->processes[i].next_ms <= world->now_ms &&
            world->processes[i].wakes_ms <= world->now_ms) {
            renew(run, &world->processes[i]);
        }
    }
    EACH_AWAKE(slot, world)
    {
        const uint64_t instance = world->registries[slot].ring[0].instance;
        if (world->setup->probes_hosts && world->now_ms % RF_HOSTS_ROUND_MS == 0) {
            probe_hosts(world, slot);
        }
        follow_view(run, slot);
        if (world->registries[slot].ring[0].instance != instance) {
            world->registries[slot].replaced_ms = world->now_ms;
        }
        check(world, slot);
        if (world->now_ms % 1000 == 0) {
            save(world, slot);
        }
    }
    oracle_check(&run->oracle, world);
}

/* The views that were followed by their changes must equal the real ones, and one another. */
static void compare_others(struct run *run)
{
    struct world *world = &run->world;
    int first = -1;
    EACH_AWAKE(slot, world)
    {
        first = first < 0 ? slot : first;
        for (int i = 0; i < OTHERS_MAX; i++) {
            char id[24];
            struct rf_lease_view view;
            snprintf(id, sizeof(id), "%d", i);
            const bool is_running =
                rf_leases_find(world->registries[slot].leases, "other", id, &view) &&
                view.member.state == RF_MEMBER_ALIVE;
            const bool is_leased = is_running && !view.member.is_kept;
            const bool is_leased_at_first =
                rf_leases_find(world->registries[first].leases, "other", id, &view) &&
                view.member.state == RF_MEMBER_ALIVE && !view.member.is_kept;
            if (is_running != run->others[slot][i] ||
                (is_leased != is_leased_at_first && world_is_linked(world, slot, first))) {
                expect(world, "a member of the other group", "the same everywhere", id);
            }
        }
    }
}

const char *world_run(const struct setup *setup)
{
    static struct run run;
    memset(&run, 0, sizeof(run));
    struct world *world = &run.world;
    world->setup = setup;
    for (int slot = 0; slot < setup->slots_count; slot++) {
        start(&run, slot, false, false);
    }
    for (int member = 0; member < setup->members_count; member++) {
        spawn(world, member, false);
    }
    for (const char *script = setup->script; *script != '\0' && world->failure[0] == '\0';) {
        world->now_ms += STEP_MS;
        script = play(&run, script);
        step(&run);
    }
    compare_others(&run);
    for (int slot = 0; slot < setup->slots_count; slot++) {
        stop(&run, slot);
    }
    return world->failure[0] != '\0' ? world->failure : nullptr;
}
