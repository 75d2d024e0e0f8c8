/* SPDX-License-Identifier: MIT
 *
 * test_histories.c - runs the same random histories with embedded leases and with leases in etcd.
 *
 * Two processes share an id. They start, warm up, change their weight, move between registries,
 * freeze, crash, stop and lose their tokens. Old writes and crash reports arrive late, and the
 * registries' clocks differ. After each second, every registry must list exactly what a model says.
 * tests/sim/leases has the failures of registries. RF_SIM_SEEDS=N runs that many histories.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "stores.h"

constexpr int TTL_S = 9;
constexpr int SECONDS = 200;
constexpr int PROCESSES_COUNT = 2;

static const char *const addresses[] = {"10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"};
static const char *const tokens[] = {"t", "u"};

static struct process {
    struct rf_lease lease; /* as last written */
    struct rf_lease old;   /* the last write before it moved, or zeroed */
    uint64_t sequence, old_sequence;
    int at, old_at;
    int ready_s, wakes_s, expires_s;
    bool is_running, is_ready;
    bool is_superseded; /* a successor has taken its address since its last write */
} processes[PROCESSES_COUNT];

static const struct store *store;
static struct rf_random generator;
static int now_s;

static int below(int bound)
{
    return (int)rf_random_below(&generator, (uint64_t)bound);
}

static bool has_lease(const struct process *process)
{
    return process->is_running && process->expires_s > now_s;
}

static bool counts(const struct process *process)
{
    return has_lease(process) && !process->is_superseded;
}

static const struct process *expected_owner(void)
{
    const bool is_first_newer =
        processes[0].lease.member.instance > processes[1].lease.member.instance;
    const struct process *newer = &processes[!is_first_newer];
    const struct process *older = &processes[is_first_newer];
    if (!has_lease(newer)) {
        return counts(older) ? older : nullptr;
    }
    return has_lease(older) && older->is_ready && !newer->is_ready &&
                   strcmp(older->lease.member.addr, newer->lease.member.addr) != 0
               ? older
               : newer;
}

static int write_at(int at, enum rf_lease_op op, const struct rf_lease *lease, uint64_t sequence)
{
    const struct rf_lease_request request = {.op = op, .lease = *lease, .sequence = sequence};
    const int code = store->write(at, &request, &(bool){false});
    store->settle();
    return code;
}

/* etcd forgets the predecessor, and does so whenever the successor gets a new lease. */
static void supersede(const struct process *successor)
{
    struct process *other = &processes[successor == &processes[0]];
    if (!has_lease(other) || other->lease.member.instance > successor->lease.member.instance ||
        other->lease.member.addr != successor->lease.member.addr ||
        other->lease.token != successor->lease.token) {
        return;
    }
    if (store == &etcd_store && !has_lease(successor)) {
        other->expires_s = 0;
    }
    other->is_superseded |= successor->sequence == 0;
}

/* A process without `check` checks itself. */
static void renew(struct process *process)
{
    struct rf_lease *lease = &process->lease;
    process->is_ready = lease->check != nullptr ? process->is_ready && has_lease(process)
                                                : now_s >= process->ready_s;
    lease->member.is_unhealthy = lease->check == nullptr && !process->is_ready;
    lease->member.failure = lease->member.is_unhealthy ? RF_FAILURE_NEVER_PASSED : RF_FAILURE_ERROR;
    supersede(process);
    process->is_superseded = false;
    process->sequence++;
    process->expires_s = now_s + TTL_S;
    assert_int_equal(write_at(process->at, RF_LEASE_PUT, lease, process->sequence),
                     expected_owner() == process ? 0 : -EEXIST);
}

static void start(struct process *process)
{
    *process = (struct process){.lease.member = {.group = "web",
                                                 .id = "a",
                                                 .instance = (uint64_t)now_s,
                                                 .ttl_s = TTL_S,
                                                 .has_weight = true,
                                                 .weight = 1},
                                .is_running = true};
    process->lease.member.addr = addresses[below(3)];
    process->lease.check = below(2) == 0 ? "tcp" : nullptr;
    process->lease.token = tokens[below(2)];
    process->ready_s = now_s + 10 * below(3);
    renew(process);
}

/* The token then gets a new secret, with which its processes return. */
static void revoke_token(const char *token)
{
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        store->revoke(at, token);
    }
    store->settle();
    for (int i = 0; i < PROCESSES_COUNT; i++) {
        processes[i].expires_s = processes[i].lease.token == token ? 0 : processes[i].expires_s;
    }
}

/* An unchanged renewal must not change the keys on which etcd's fencing token depends. */
static void move(struct process *process)
{
    renew(process);
    const struct rf_etcd_group *group =
        store == &etcd_store ? rf_etcd_store_group(etcd.keys, "web") : nullptr;
    const rf_etcd_digest digest = group != nullptr ? group->keys.digest : 0;
    process->old = process->lease;
    process->old_sequence = process->sequence;
    process->old_at = process->at;
    process->at = (process->at + 1 + below(2)) % REGISTRIES_COUNT;
    renew(process);
    assert_true(group == nullptr || group->keys.digest == digest);
}

static void disturb(struct process *process)
{
    const int fault = below(24);
    if (fault < 2) {
        assert_int_equal(write_at(process->at, fault == 0 ? RF_LEASE_CLOSED : RF_LEASE_DELETE,
                                  &process->lease, process->sequence),
                         0);
        process->is_running = false;
    } else if (fault == 2) {
        process->wakes_s = now_s + below(2 * TTL_S);
    } else if (fault == 3) {
        revoke_token(process->lease.token);
    } else if (fault < 7) {
        process->lease.member.weight++;
        renew(process);
    } else if (fault < 10) {
        move(process);
    } else if (fault < 14 && process->old_sequence != 0 && has_lease(process)) {
        assert_int_equal(
            write_at(below(REGISTRIES_COUNT), RF_LEASE_PUT, &process->old, process->old_sequence),
            -EEXIST);
        assert_int_equal(
            write_at(process->old_at, RF_LEASE_CLOSED, &process->old, process->old_sequence), 0);
    }
}

static void find_check(void *context, const struct rf_lease *lease,
                       const struct rf_lease_check_result *own, bool is_suspect)
{
    (void)own, (void)is_suspect;
    uint64_t *missing = context;
    *missing = *missing == lease->member.instance ? 0 : *missing;
}

/* Every registry must check an instance that has never passed. */
static void check(struct process *process)
{
    const int at = below(REGISTRIES_COUNT);
    uint64_t missing = process->lease.member.instance;
    store->visit_checks(at, find_check, &missing);
    assert_int_equal(missing, 0);
    if (now_s >= process->ready_s) {
        store->report(at, &process->lease, &(struct rf_lease_check_result){.has_passed = true});
        store->settle();
        process->is_ready = true;
    }
}

/* A second is a little longer here, because embedded leases end in the tick after their deadline.
 */
static void wait_second(void)
{
    now_s++;
    for (int half = 0; half < 2; half++) {
        now.now_ns += 520 * RF_MS;
        now.wall_us = now.now_ns / 1000;
        store->settle();
    }
}

static void compare(uint64_t seed)
{
    const struct process *owner = expected_owner();
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        const struct rf_member listed = store->find(at, "a");
        const bool is_running = listed.id != nullptr && listed.state == RF_MEMBER_ALIVE;
        if (is_running != (owner != nullptr) ||
            (owner != nullptr && (listed.instance != owner->lease.member.instance ||
                                  listed.weight != owner->lease.member.weight ||
                                  listed.is_unhealthy == owner->is_ready))) {
            fail_msg("seed %d, %d s: registry %s wrongly lists instance %d as %s", (int)seed, now_s,
                     names[at], (int)listed.instance, rf_member_reason_name(listed.reason));
        }
    }
}

static void run_history(uint64_t seed)
{
    generator.state = seed;
    memset(processes, 0, sizeof(processes));
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        skews_us[at] = (uint64_t)below(60) * 1000000;
    }
    running_count = REGISTRIES_COUNT;
    store->open();
    for (now_s = 0; now_s < 2 * TTL_S;) {
        wait_second(); /* until the registries are current */
    }
    while (now_s < SECONDS) {
        struct process *chosen = &processes[below(PROCESSES_COUNT)];
        if (chosen->is_running && chosen->wakes_s <= now_s) {
            disturb(chosen);
        } else if (!chosen->is_running && below(3) == 0) {
            start(chosen);
        }
        compare(seed);
        for (struct process *at = processes; at < processes + PROCESSES_COUNT; at++) {
            if (at->is_running && at->wakes_s <= now_s && at->expires_s - now_s <= 2 * TTL_S / 3) {
                renew(at);
            }
            if (has_lease(at) && at->lease.check != nullptr && !at->is_ready) {
                check(at);
            }
        }
        wait_second();
        compare(seed);
    }
    store->close();
}

static void histories_match_the_model(void **state)
{
    store = *state;
    const char *count = getenv("RF_SIM_SEEDS");
    for (uint64_t seed = 0; seed < (count != nullptr ? strtoull(count, nullptr, 10) : 40); seed++) {
        run_history(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        {"embedded", histories_match_the_model, nullptr, nullptr, (void *)&embedded_store},
        {"etcd", histories_match_the_model, nullptr, nullptr, (void *)&etcd_store},
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
