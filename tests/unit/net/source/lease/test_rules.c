/* SPDX-License-Identifier: MIT
 *
 * test_rules.c - runs one table of scenarios with embedded leases and with leases in etcd.
 *
 * Each step states its outcome as "[ANSWER: ]INSTANCE REASON[ FAILURE][ weight=N][ by CHECKERS]":
 * the answer to the write, the member as every registry lists it, and the registries that check it.
 * Where the stores differ, `.etcd` has the second outcome, and docs/internals/leases.md has a row.
 */
#include <errno.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/value/record.h"
#include "stores.h"

struct step {
    enum { DO_END, DO_WRITE, DO_REPORT, DO_REVOKE, DO_WAIT, DO_KILL } action;
    enum rf_lease_op op;
    enum rf_lease_check_state state;
    int line, at;
    uint64_t instance; /* 0: the registry chooses its clock, which starts at 100000 ms */
    uint64_t through;  /* repeats the step for each instance up to this one */
    uint64_t sequence; /* a crash has 1 by default */
    const char *expected, *etcd;
    const char *id, *addr, *token;
    uint32_t seconds, ttl, grace, weight; /* `seconds` pass after the step; `ttl` 0 means 10 */
    bool check, crashed, timeout, unhealthy, unready;
};

/* clang-format off */
#define STEP(what, ...) {.action = DO_##what, .line = __LINE__, __VA_ARGS__}
#define WRITE(how, n, ...) \
    STEP(WRITE, .op = RF_LEASE_##how, .instance = (n), .expected = __VA_ARGS__)
#define PUT(...) WRITE(PUT, __VA_ARGS__)
#define DELETE(...) WRITE(DELETE, __VA_ARGS__)
#define CRASH(...) WRITE(CLOSED, __VA_ARGS__)
#define REPORT(registry, result, n, ...) STEP(REPORT, .at = (registry), \
    .state = RF_LEASE_CHECK_##result, .instance = (n), .expected = __VA_ARGS__)
#define REVOKE(name, ...) STEP(REVOKE, .token = (name), .expected = __VA_ARGS__)
#define WAIT(n, ...) STEP(WAIT, .seconds = (n), .expected = __VA_ARGS__)
#define KILL_C(...) STEP(KILL, .expected = __VA_ARGS__)
#define SCENARIO(name, ...) {name, (const struct step[]){__VA_ARGS__, {}}}
#define OTHER "10.0.0.2:80"
#define HEALTHY_MEMBER \
    PUT(1, "1 registered never_passed by ABC", .check = true), \
    REPORT(A, PASSES, 1, "1 registered by C", .seconds = 1)

static const struct scenario {
    const char *name;
    const struct step *steps;
} scenarios[] = {
    /* ---- instances and standbys ---- */
    SCENARIO("a renewal stores nothing and restarts the TTL",
        PUT(1, "1 registered"), WAIT(9, "1 registered"), PUT(1, "unchanged: 1 registered"),
        WAIT(9, "1 registered"), WAIT(1, "1 expired"), WAIT(59, "1 expired"), WAIT(2, "absent")),
    SCENARIO("a PUT replaces all fields",
        PUT(1, "1 registered"), PUT(1, "1 registered weight=5", .weight = 5),
        PUT(1, "1 registered", .ttl = 3), WAIT(3, "1 expired")),
    SCENARIO("a renewal is stored only if its sequence skips a number",
        PUT(1, "1 registered", .sequence = 1), PUT(1, "unchanged: 1 registered", .sequence = 2),
        PUT(1, "1 registered", .sequence = 3, .at = B), PUT(1, "1 registered", .sequence = 4),
        PUT(1, "unchanged: 1 registered", .sequence = 4),
        PUT(1, "unchanged: 1 registered", .sequence = 5)),
    SCENARIO("a write with a lower sequence is ignored",
        PUT(1, "1 registered", .sequence = 4), PUT(1, "unchanged: 1 registered", .sequence = 5),
        PUT(1, "conflict: 1 registered", .sequence = 4, .weight = 5),
        PUT(1, "conflict: 1 registered", .sequence = 3, .weight = 5, .at = B),
        PUT(1, "conflict: 1 registered", .weight = 5, .at = C), PUT(0, "100000 replaced")),
    SCENARIO("a renewal at another registry",
        PUT(1, "1 registered"), PUT(1, "1 registered", .at = B, .etcd = "unchanged: 1 registered")),
    SCENARIO("the standby takes over after a deletion, a crash or an expiry",
        PUT(2, "2 registered"), PUT(1, "conflict: 2 registered"), DELETE(2, "1 registered"),
        PUT(3, "3 replaced", .addr = OTHER), CRASH(3, "1 registered", .addr = OTHER),
        PUT(4, "4 replaced"), WAIT(5, "4 replaced"), PUT(1, "conflict: 4 replaced"),
        WAIT(5, "1 registered")),
    SCENARIO("an instance whose address was taken over must renew before it returns",
        PUT(1, "1 registered"), PUT(2, "2 replaced"), DELETE(2, "2 stopped"), PUT(1, "1 registered"),
        PUT(3, "3 replaced", .at = B), CRASH(3, "3 crashed", .at = B), PUT(1, "1 registered"),
        PUT(4, "4 replaced", .ttl = 3), WAIT(3, "4 expired")),
    SCENARIO("it stays away for as long as its lease lasts",
        PUT(1, "1 registered", .ttl = 300), PUT(2, "2 replaced", .at = B), DELETE(2, "2 stopped"),
        WAIT(200, "2 stopped", .etcd = "absent")),
    SCENARIO("an instance at another address returns without a renewal",
        PUT(1, "1 registered"), PUT(2, "2 replaced", .addr = OTHER), DELETE(2, "1 registered")),
    SCENARIO("a third instance",
        PUT(1, "1 registered"), PUT(2, "2 replaced", .addr = OTHER), PUT(3, "3 replaced"),
        PUT(1, "conflict: 3 replaced"), DELETE(3, "2 replaced"), DELETE(2, "1 registered", .etcd = "2 stopped")),
    SCENARIO("the instance with which a member departs",
        PUT(1, "1 registered"), PUT(2, "2 replaced", .addr = OTHER), DELETE(2, "1 registered"),
        CRASH(1, "1 crashed")),
    SCENARIO("the address identifies an unnumbered instance",
        PUT(0, "100000 registered"), PUT(0, "unchanged: 100000 registered"),
        PUT(0, "100001 replaced", .addr = OTHER), DELETE(0, "100000 registered", .addr = OTHER)),
    SCENARIO("an unnumbered PUT after an expiry",
        PUT(0, "100000 registered"), WAIT(10, "100000 expired"), PUT(0, "110100 registered")),
    SCENARIO("an unnumbered PUT changes a numbered lease",
        PUT(1, "1 registered"), DELETE(0, "1 registered"),
        PUT(0, "1 registered", .ttl = 20), DELETE(0, "1 registered")),

    /* ---- deletions and crashes ---- */
    SCENARIO("a deletion lasts for twice the TTL and a minute",
        PUT(1, "1 registered"), DELETE(1, "1 stopped", .at = B), PUT(1, "deleted: 1 stopped"),
        WAIT(79, "absent"), PUT(1, "deleted: absent"), WAIT(2, "absent"), PUT(1, "1 registered")),
    SCENARIO("a deletion beside a member with a longer TTL",
        PUT(1, "1 registered", .id = "b", .ttl = 60), PUT(1, "1 registered"),
        DELETE(1, "1 stopped"), WAIT(81, "absent"),
        PUT(1, "deleted: absent", .etcd = "1 registered")),
    SCENARIO("a later deletion of another instance",
        DELETE(1, "absent"), WAIT(100, "absent"), DELETE(2, "absent"), WAIT(21, "absent"),
        PUT(1, "1 registered", .etcd = "deleted: absent")),
    SCENARIO("many deletions",
        DELETE(1, "absent", .through = 33), PUT(2, "deleted: absent"),
        PUT(1, "deleted: absent", .etcd = "1 registered"), WAIT(71, "absent"),
        DELETE(34, "absent", .through = 256), PUT(257, "limit: absent", .etcd = "257 registered")),
    SCENARIO("an unnumbered PUT after a deletion",
        PUT(0, "100000 registered"), DELETE(0, "100000 stopped"), PUT(0, "100001 registered"),
        DELETE(0, "100001 crashed", .crashed = true), PUT(0, "100002 registered")),
    SCENARIO("a crash blocks only earlier writes, and a late deletion corrects the reason",
        PUT(1, "1 registered", .sequence = 1), CRASH(1, "1 registered", .addr = OTHER),
        CRASH(1, "1 crashed"), PUT(1, "conflict: 1 crashed", .sequence = 1, .at = B),
        PUT(1, "1 registered", .sequence = 2), CRASH(1, "1 crashed", .sequence = 2),
        DELETE(1, "1 stopped")),
    SCENARIO("a closed connection ends nothing after a later write",
        PUT(1, "1 registered", .sequence = 1), PUT(1, "unchanged: 1 registered", .sequence = 2),
        CRASH(1, "1 registered"), PUT(1, "1 registered", .sequence = 3, .at = B),
        CRASH(1, "1 registered", .sequence = 2)),
    SCENARIO("a deletion after an expiry",
        PUT(1, "1 registered"), WAIT(10, "1 expired"), DELETE(1, "1 stopped")),
    SCENARIO("a renewal at any registry cancels the close grace",
        PUT(1, "1 registered"), CRASH(1, "1 registered", .grace = 3), WAIT(3, "1 crashed"),
        PUT(1, "1 registered", .sequence = 2), CRASH(1, "1 registered", .grace = 3, .sequence = 2),
        PUT(1, "unchanged: 1 registered", .sequence = 3, .etcd = "1 registered"),
        WAIT(5, "1 registered"), CRASH(1, "1 registered", .grace = 3, .sequence = 3),
        PUT(1, "1 registered", .sequence = 4, .at = B),
        WAIT(9, "1 registered"), WAIT(1, "1 expired")),
    SCENARIO("a close grace that exceeds the rest of the TTL",
        PUT(1, "1 registered"), WAIT(3, "1 registered"), CRASH(1, "1 registered", .grace = 9),
        WAIT(7, "1 crashed", .etcd = "1 registered"), WAIT(2, "1 crashed")),
    SCENARIO("the close grace of a standby",
        PUT(1, "2 replaced", .through = 2), PUT(1, "conflict: 2 replaced"),
        CRASH(1, "2 replaced", .grace = 3),
        DELETE(2, "1 registered"), WAIT(3, "1 crashed")),
    SCENARIO("a crash also ends the lease of a stopped registry",
        PUT(1, "1 registered", .sequence = 1, .at = C), KILL_C("1 registered"),
        PUT(1, "1 registered", .sequence = 2), CRASH(1, "1 crashed", .sequence = 2)),

    /* ---- writes that differ only in their sequence, and so share their stored lease ---- */
    SCENARIO("a crash after a reconnection blocks all earlier writes",
        PUT(1, "1 registered", .sequence = 1), PUT(1, "1 registered", .sequence = 5, .at = B),
        CRASH(1, "1 registered", .sequence = 1), CRASH(1, "1 crashed", .sequence = 5, .at = B),
        PUT(1, "conflict: 1 crashed", .sequence = 2), PUT(1, "conflict: 1 crashed", .sequence = 5, .at = C),
        WAIT(20, "1 crashed")),
    SCENARIO("a crash does not cover the equal lease of a later write",
        PUT(1, "1 registered", .sequence = 1), CRASH(1, "1 registered", .grace = 3),
        PUT(1, "1 registered", .sequence = 3, .at = B), WAIT(5, "1 registered"),
        CRASH(1, "1 crashed", .sequence = 3, .at = B)),
    SCENARIO("every registry knows the sequence of a reconnection",
        PUT(1, "1 registered", .sequence = 1), PUT(1, "1 registered", .sequence = 5),
        PUT(1, "conflict: 1 registered", .sequence = 4, .weight = 5, .at = B),
        PUT(1, "1 registered", .sequence = 9, .at = B),
        PUT(1, "conflict: 1 registered", .sequence = 6, .weight = 5),
        PUT(1, "conflict: 1 registered", .sequence = 8, .weight = 5, .at = C)),
    SCENARIO("an instance that begins to number its writes is no longer named by its address",
        PUT(1, "1 registered"), PUT(1, "1 registered", .sequence = 2), PUT(0, "100000 replaced")),
    SCENARIO("a standby keeps the sequence of its reconnection",
        PUT(1, "1 registered", .sequence = 1), PUT(1, "1 registered", .sequence = 3),
        PUT(2, "2 replaced", .addr = OTHER), PUT(1, "conflict: 2 replaced", .sequence = 7, .at = B),
        DELETE(2, "1 registered"), PUT(1, "conflict: 1 registered", .sequence = 6, .weight = 5, .at = C)),

    /* ---- revocation and quotas: each token may have 2 members and 100 points ---- */
    SCENARIO("a revocation ends only its token's instances, which may return",
        PUT(1, "1 registered", .token = "t"), PUT(2, "2 replaced", .token = "u"),
        REVOKE("u", "1 registered"), PUT(2, "2 replaced", .token = "v"),
        REVOKE("t", "2 replaced"), REVOKE("v", "2 revoked")),
    SCENARIO("a renewal with a new token survives the old token",
        PUT(1, "1 registered", .token = "t"), PUT(1, "1 registered", .token = "u", .at = B),
        REVOKE("t", "1 registered"), REVOKE("u", "1 revoked", .at = B)),
    SCENARIO("a revocation at another registry",
        PUT(1, "1 registered", .token = "t", .at = C),
        REVOKE("t", "1 registered", .etcd = "1 revoked"),
        KILL_C("1 revoked", .seconds = 4)),
    SCENARIO("a revocation after the crash of the lease's registry",
        PUT(1, "1 registered", .token = "t", .at = C),
        KILL_C("1 registered", .seconds = 4), REVOKE("t", "1 revoked")),
    SCENARIO("a revocation undoes a takeover of another token's instance",
        PUT(1, "1 registered", .token = "t", .sequence = 1),
        PUT(1, "1 registered weight=5", .token = "u", .sequence = 99, .weight = 5),
        PUT(1, "conflict: 1 registered weight=5", .token = "t", .sequence = 2),
        REVOKE("u", "1 revoked weight=5"), PUT(1, "1 registered", .token = "t", .sequence = 3)),
    SCENARIO("a revocation undoes the deletions of its token, also at a stopped registry",
        DELETE(1, "absent", .token = "t"), DELETE(2, "absent", .token = "u"),
        DELETE(3, "absent", .token = "u", .at = C), KILL_C("absent", .seconds = 70),
        PUT(3, "deleted: absent"), REVOKE("u", "absent"), PUT(1, "deleted: absent"),
        PUT(2, "2 registered", .at = B), PUT(3, "3 replaced", .at = B)),
    SCENARIO("a revocation undoes the crash of its token's write",
        PUT(1, "1 registered", .token = "u", .sequence = 99), CRASH(1, "1 crashed", .sequence = 99),
        PUT(1, "conflict: 1 crashed", .token = "t", .sequence = 2), REVOKE("u", "1 crashed"),
        PUT(1, "1 registered", .token = "t", .sequence = 3)),
    SCENARIO("one token's deletions do not use up the records of another",
        DELETE(1, "absent", .through = 256, .token = "u"), PUT(257, "257 registered", .token = "t")),
    SCENARIO("a member counts once against each token that has an instance of it",
        PUT(1, "1 registered", .token = "t"), PUT(1, "1 registered", .token = "t", .id = "b"),
        PUT(2, "2 replaced", .token = "t"),
        PUT(1, "limit: absent", .token = "t", .id = "c", .at = B),
        PUT(1, "conflict: 2 replaced", .token = "u"), PUT(1, "limit: absent", .token = "t", .id = "c"),
        PUT(2, "unchanged: 2 replaced", .token = "t"),
        PUT(1, "1 registered", .token = "u", .id = "b"),
        PUT(1, "limit: absent", .token = "u", .id = "c"),
        PUT(1, "1 registered", .token = "t", .id = "c"), DELETE(1, "1 stopped", .id = "c"),
        PUT(1, "1 registered", .token = "t", .id = "d")),
    SCENARIO("the heaviest instance counts against the quota of points",
        PUT(1, "1 registered weight=10", .token = "t", .weight = 10),
        PUT(2, "2 replaced weight=80", .token = "t", .weight = 80),
        PUT(1, "limit: absent", .token = "t", .weight = 21, .id = "b"),
        PUT(3, "3 replaced weight=10", .token = "t", .weight = 10, .addr = OTHER),
        PUT(1, "limit: absent", .token = "t", .weight = 21, .id = "b"),
        DELETE(2, "3 replaced weight=10"),
        PUT(1, "1 registered weight=90", .token = "t", .weight = 90, .id = "b")),

    /* ---- health checks ---- */
    SCENARIO("a majority decides, and a timeout must be unanimous",
        HEALTHY_MEMBER, REPORT(C, SUSPECT, 1, "1 registered by ABC"),
        REPORT(A, FAILS, 1, "1 registered by ABC", .timeout = true),
        REPORT(B, FAILS, 1, "1 check_failed timeout by ABC", .timeout = true),
        REPORT(C, FAILS, 1, "1 check_failed error by ABC"),
        PUT(1, "1 check_failed error by ABC", .check = true, .ttl = 20),
        REPORT(A, PASSES, 1, "1 check_failed error by ABC"),
        REPORT(B, PASSES, 1, "1 recovered by ABC"), REPORT(C, PASSES, 1, "1 recovered by C")),
    SCENARIO("a new instance or address must pass, but an added check need not",
        PUT(1, "1 registered"), PUT(1, "1 registered by C", .check = true),
        PUT(1, "1 registered never_passed by ABC", .check = true, .addr = OTHER),
        REPORT(A, PASSES, 1, "1 registered never_passed by ABC"),
        PUT(2, "2 replaced never_passed by ABC", .check = true),
        REPORT(A, PASSES, 1, "2 replaced never_passed by ABC"),
        REPORT(A, FAILS, 2, "2 replaced never_passed by ABC"),
        REPORT(B, FAILS, 2, "2 check_failed never_passed by ABC")),
    SCENARIO("a successor takes over when it passes the registries' check",
        HEALTHY_MEMBER, PUT(2, "conflict: 1 registered by ABC", .check = true, .addr = OTHER),
        REPORT(A, FAILS, 2, "1 registered by ABC", .addr = OTHER),
        REPORT(A, PASSES, 2, "2 replaced by C", .addr = OTHER),
        PUT(1, "conflict: 2 replaced by C", .check = true)),
    SCENARIO("a successor takes over when it passes its own check",
        PUT(1, "1 registered"), PUT(2, "conflict: 1 registered", .unready = true, .addr = OTHER),
        PUT(2, "2 replaced", .addr = OTHER),
        PUT(2, "2 check_failed error", .unhealthy = true, .addr = OTHER)),
    SCENARIO("a successor is checked beside an older standby",
        PUT(1, "2 replaced", .through = 2),
        PUT(3, "conflict: 2 replaced by ABC", .check = true, .addr = OTHER),
        REPORT(B, PASSES, 3, "3 replaced by C", .addr = OTHER)),
    SCENARIO("a ready instance returns beside a successor that never passes",
        PUT(2, "2 registered never_passed by ABC", .check = true, .addr = OTHER),
        PUT(1, "conflict: 2 registered never_passed by ABC", .check = true),
        REPORT(B, PASSES, 1, "1 registered by ABC"), DELETE(2, "1 registered by C")),
    SCENARIO("a standby that has passed takes over",
        HEALTHY_MEMBER, PUT(2, "2 replaced never_passed by ABC", .check = true, .token = "t"),
        DELETE(2, "1 registered by C")),
    SCENARIO("a standby that has failed takes over",
        HEALTHY_MEMBER, REPORT(C, FAILS, 1, "1 registered by ABC"),
        REPORT(B, FAILS, 1, "1 check_failed error by ABC"),
        PUT(2, "2 replaced by ABC", .addr = OTHER),
        DELETE(2, "1 check_failed error by ABC", .etcd = "1 registered never_passed by ABC")),
    SCENARIO("an unhealthy instance changes its address",
        HEALTHY_MEMBER, REPORT(C, FAILS, 1, "1 registered by ABC"),
        REPORT(B, FAILS, 1, "1 check_failed error by ABC"),
        PUT(1, "1 registered never_passed by ABC", .check = true, .addr = OTHER)),
    SCENARIO("the checking registry crashes, and one of two is no majority",
        HEALTHY_MEMBER, KILL_C("1 registered"),
        WAIT(2, "1 registered by B", .etcd = "1 registered"), WAIT(3, "1 registered by B"),
        REPORT(B, FAILS, 1, "1 registered by AB")),
    SCENARIO("a registry that has reported a failure crashes",
        HEALTHY_MEMBER, REPORT(C, FAILS, 1, "1 registered by ABC"),
        REPORT(A, SUSPECT, 1, "1 registered by ABC"),
        REPORT(B, FAILS, 1, "1 check_failed error by ABC"),
        KILL_C("1 check_failed error by AB", .seconds = 5),
        REPORT(A, PASSES, 1, "1 recovered by AB")),
    SCENARIO("the client reports a timeout, and the registries an error",
        HEALTHY_MEMBER,
        PUT(1, "1 check_failed timeout by C", .check = true, .unhealthy = true, .timeout = true),
        REPORT(C, FAILS, 1, "1 check_failed timeout by ABC"),
        REPORT(B, FAILS, 1, "1 check_failed error by ABC")),
};
/* clang-format on */

constexpr int SCENARIOS_COUNT = RF_COUNTOF(scenarios);

static const struct store *store;

/* Waits for one more tick, because embedded leases end in the tick after their deadline. */
static void wait_s(uint32_t seconds)
{
    for (uint32_t ms = 0; seconds > 0 && ms <= seconds * 1000; ms += RF_LEASES_TICK_MS) {
        now.now_ns += RF_LEASES_TICK_MS * RF_MS;
        now.wall_us = now.now_ns / 1000;
        store->settle();
    }
}

static struct rf_lease_request request_of(const struct step *step)
{
    const char *default_addr = step->op != RF_LEASE_DELETE ? "10.0.0.1:80" : nullptr;
    return (struct rf_lease_request){
        .op = step->op,
        .lease = {.member = {.group = "web",
                             .id = step->id != nullptr ? step->id : "a",
                             .addr = step->addr != nullptr ? step->addr : default_addr,
                             .instance = step->instance,
                             .ttl_s = step->ttl != 0 ? step->ttl : 10,
                             .weight = step->weight != 0 ? step->weight : RF_REPLICAS_DEFAULT,
                             .has_weight = step->weight != 0,
                             .is_unhealthy = step->unhealthy || step->unready,
                             .failure = step->unready   ? RF_FAILURE_NEVER_PASSED
                                        : step->timeout ? RF_FAILURE_TIMEOUT
                                                        : RF_FAILURE_ERROR},
                  .check = step->check ? "tcp" : nullptr,
                  .close_grace_s = step->grace,
                  .points = step->weight,
                  .token = step->token},
        .sequence = step->sequence != 0 ? step->sequence : step->op == RF_LEASE_CLOSED,
        .has_crashed = step->crashed,
    };
}

/* Returns the ANSWER part of the outcome. */
static const char *perform(const struct step *step, const struct rf_lease_request *request)
{
    int code = 0;
    bool is_changed = true;
    if (step->action == DO_WRITE) {
        code = store->write(step->at, request, &is_changed);
    } else if (step->action == DO_REPORT) {
        const struct rf_lease_check_result result = {.state = step->state,
                                                     .is_timeout = step->timeout,
                                                     .has_passed =
                                                         step->state == RF_LEASE_CHECK_PASSES};
        store->report(step->at, &request->lease, &result);
    } else if (step->action == DO_REVOKE) {
        store->revoke(step->at, step->token);
    } else if (step->action == DO_KILL) {
        running_count = C;
    }
    store->settle();
    wait_s(step->seconds);
    const bool is_renewal = !is_changed && step->op == RF_LEASE_PUT;
    return code == -EEXIST     ? "conflict: "
           : code == -EIDRM    ? "deleted: "
           : code == RF_ELIMIT ? "limit: "
           : code != 0         ? err.text
           : is_renewal        ? "unchanged: "
                               : "";
}

static void note_check(void *is_checking, const struct rf_lease *lease,
                       const struct rf_lease_check_result *own, bool is_suspect)
{
    (void)lease, (void)own, (void)is_suspect;
    *(bool *)is_checking = true;
}

static void describe(FILE *out, struct rf_member member)
{
    if (member.id == nullptr) {
        fputs("absent", out);
        return;
    }
    const bool is_revoked = rf_text_is_equal(member.output, RF_LEASE_REVOKED_TEXT);
    fprintf(out, "%" PRIu64 " %s", member.instance,
            is_revoked ? "revoked" : rf_member_reason_name(member.reason));
    assert_int_equal(member.state == RF_MEMBER_LEFT, member.reason == RF_REASON_STOPPED);
    assert_int_equal(member.state == RF_MEMBER_FAILED,
                     member.reason == RF_REASON_CRASHED || member.reason == RF_REASON_EXPIRED);
    if (member.is_unhealthy) {
        fprintf(out, " %s", rf_failure_name(member.failure));
    }
    if (member.has_weight) {
        fprintf(out, " weight=%" PRIu32, member.weight);
    }
    for (int at = 0, count = 0; at < running_count; at++) {
        bool is_checking = false;
        store->visit_checks(at, note_check, &is_checking);
        if (is_checking) {
            fprintf(out, "%s%s", count++ == 0 ? " by " : "", names[at]);
        }
    }
}

static void run_scenario(void **state)
{
    const struct step *steps = *state;
    for (const struct step *step = steps; step->action != DO_END; step++) {
        struct rf_lease_request request = request_of(step);
        const char *answer = perform(step, &request);
        while (request.lease.member.instance++ < step->through) {
            answer = perform(step, &request);
        }
        const char *expected =
            store == &etcd_store && step->etcd != nullptr ? step->etcd : step->expected;
        for (int at = 0; at < running_count; at++) {
            char actual[256];
            FILE *out = RF_MUST(fmemopen(actual, sizeof(actual), "w"));
            fputs(answer, out);
            describe(out, store->find(at, request.lease.member.id));
            (void)fclose(out);
            if (strcmp(actual, expected) != 0) {
                fail_msg("%s, step %td (line %d): registry %s has \"%s\" instead of \"%s\"",
                         store == &etcd_store ? "etcd" : "embedded", step - steps + 1, step->line,
                         names[at], actual, expected);
            }
        }
    }
}

/* ---- the memory of embedded leases ---- */

static const struct rf_lease *listed_lease(int at)
{
    struct rf_lease_view view;
    assert_true(rf_leases_find(embedded[at], "web", "a", &view));
    return view.lease;
}

static void put_embedded(struct step step)
{
    step.action = DO_WRITE;
    step.instance = 1;
    const struct rf_lease_request request = request_of(&step);
    assert_string_equal(perform(&step, &request), "");
}

static void a_reconnection_shares_the_listed_lease_at_every_registry(void **)
{
    put_embedded((struct step){.sequence = 1});
    const struct rf_lease *first[REGISTRIES_COUNT];
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        first[at] = listed_lease(at);
        (void)rf_record_retain(&first[at]->member); /* as the catalog does */
    }
    const struct step moves[] = {{.sequence = 3}, {.sequence = 4, .at = B}, {.sequence = 5}};
    for (size_t i = 0; i < RF_COUNTOF(moves); i++) {
        put_embedded(moves[i]);
        for (int at = 0; at < REGISTRIES_COUNT; at++) {
            assert_ptr_equal(listed_lease(at), first[at]);
        }
    }
    /* A field that only the lease has, and not the member, is a difference too. */
    put_embedded((struct step){.sequence = 7, .grace = 3});
    for (int at = 0; at < REGISTRIES_COUNT; at++) {
        assert_int_equal(listed_lease(at)->close_grace_s, 3);
        assert_int_equal(first[at]->close_grace_s, 0);
        rf_record_release(&first[at]->member);
    }
}

/* ---- plans that have no counterpart among embedded leases ---- */

static void a_key_that_a_service_wrote_is_never_changed(void **)
{
    const struct rf_lease_request request = request_of(&(struct step){});
    struct rf_etcd_plan plan = new_plan("web", "a");
    rf_etcd_plan_set(&plan, RF_ETCD_MEMBER, &(union rf_etcd_value){.lease = request.lease}, 0);
    assert_true(execute(&plan));
    plan = new_plan("web", "a");
    assert_int_equal(rf_etcd_plan_put(&plan, &request, 0, &err), -EEXIST);
    rf_etcd_plan_delete(&plan, &request);
    rf_etcd_plan_refused(&plan, &request, 0);
    rf_etcd_plan_tidy(&plan, &(struct rf_map){}, &request.lease);
    assert_false(rf_etcd_plan_writes(&plan));
}

static void a_renewal_replaces_a_lost_etcd_lease_and_compares_its_keys(void **)
{
    const struct rf_lease_request request = request_of(&(struct step){.instance = 1});
    assert_int_equal(etcd_write(A, &request, &(bool){false}), 0);
    struct rf_etcd_plan plan = new_plan("web", "a");
    plan.dead_lease = rf_etcd_store_find(etcd.keys, RF_ETCD_MEMBER, "web", "a")->lease;
    assert_int_equal(rf_etcd_plan_put(&plan, &request, 0, &err), 0);
    assert_int_equal(plan.steps[RF_ETCD_MEMBER].lease, RF_ETCD_NEW_LEASE(RF_ETCD_GRANT_MAIN));
    assert_int_equal(plan.steps[RF_ETCD_STANDBY].action, RF_ETCD_KEEP);
    assert_int_equal(plan.steps[RF_ETCD_ENDED].action, RF_ETCD_KEEP);
    assert_false(plan.needs_admission);
}

static void a_pending_revocation_follows_an_instance_that_becomes_the_standby(void **)
{
    struct rf_lease_request request = request_of(&(struct step){.instance = 1, .token = "t"});
    assert_int_equal(etcd_write(A, &request, &(bool){false}), 0);
    etcd_settle();
    etcd_revoke(A, "t");
    request = request_of(&(struct step){.instance = 2, .token = "u"});
    assert_int_equal(etcd_write(B, &request, &(bool){false}), 0);
    etcd_settle();
    assert_int_equal(etcd_find(A, "a").instance, 2);
    assert_null(rf_etcd_store_find(etcd.keys, RF_ETCD_STANDBY, "web", "a"));
}

static int set_up(void **)
{
    now = (struct rf_lease_time){38900 * RF_MS, 38900 * RF_MS / 1000};
    running_count = REGISTRIES_COUNT;
    store->open();
    wait_s(61); /* the registries are then current for every TTL */
    return 0;
}

static int tear_down(void **)
{
    store->close();
    return 0;
}

int main(void)
{
    struct CMUnitTest tests[SCENARIOS_COUNT];
    for (size_t i = 0; i < SCENARIOS_COUNT; i++) {
        tests[i] = (struct CMUnitTest){scenarios[i].name, run_scenario, set_up, tear_down,
                                       (void *)scenarios[i].steps};
    }
    const struct CMUnitTest memory[] = {
        cmocka_unit_test_setup_teardown(a_reconnection_shares_the_listed_lease_at_every_registry,
                                        set_up, tear_down),
    };
    const struct CMUnitTest plans[] = {
        cmocka_unit_test_setup_teardown(a_key_that_a_service_wrote_is_never_changed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_renewal_replaces_a_lost_etcd_lease_and_compares_its_keys,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            a_pending_revocation_follows_an_instance_that_becomes_the_standby, set_up, tear_down),
    };
    store = &embedded_store;
    int failed = cmocka_run_group_tests_name("embedded", tests, nullptr, nullptr);
    failed += cmocka_run_group_tests(memory, nullptr, nullptr);
    store = &etcd_store;
    failed += cmocka_run_group_tests_name("etcd", tests, nullptr, nullptr);
    return failed + cmocka_run_group_tests(plans, nullptr, nullptr);
}
