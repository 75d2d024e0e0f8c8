/* SPDX-License-Identifier: MIT
 *
 * test_state_nomem.c - limits, reasons and failed allocations of the lease state machine.
 *
 * tests/sim/leases covers clusters and faults.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/lease/codec.h"
#include "core/lease/hosts.h"
#include "tests/support/failing_alloc.h"

static struct rf_lease_time now = {RF_S, 1000 * 1000000};
static struct rf_error err;
static uint8_t buffer[RF_LEASES_MESSAGE_SIZE_MAX];

static struct rf_leases *registry(const char *name, uint64_t run)
{
    struct rf_leases *leases =
        rf_leases_new(&(struct rf_leases_config){.name = name, .run = run}, now);
    assert_non_null(leases);
    rf_leases_set_gossip(leases, &(struct rf_leases_gossip){.has_exchanged = true});
    return leases;
}

static void wait_s(struct rf_leases *leases, int seconds)
{
    for (int i = 0; i < 10 * seconds; i++) {
        now.now_ns += 100 * RF_MS;
        now.wall_us += 100 * 1000;
        rf_leases_tick(leases, now);
    }
}

static int admit_light(void *, struct rf_lease *lease, bool, struct rf_error *why)
{
    return lease->member.weight > RF_REPLICAS_DEFAULT ? rf_error_set(why, RF_ELIMIT, "too heavy")
                                                      : 0;
}

static int write_request(struct rf_leases *leases, struct rf_lease_request request)
{
    struct rf_lease_result result;
    uint64_t version;
    request.lease.member.group = "web";
    request.lease.member.id = request.lease.member.id != nullptr ? request.lease.member.id : "a";
    request.lease.member.ttl_s = 9;
    return rf_leases_write(leases, &request, admit_light, nullptr, &result, &version, &err);
}

#define PUT(leases, ...)  \
    write_request(leases, \
                  (struct rf_lease_request){.lease.member.addr = "10.0.0.1:80", __VA_ARGS__})
#define DELETE(leases, ...) \
    write_request(leases, (struct rf_lease_request){.op = RF_LEASE_DELETE, __VA_ARGS__})

static struct rf_lease_view view_of(const struct rf_leases *leases)
{
    struct rf_lease_view view = {};
    (void)rf_leases_find(leases, "web", "a", &view);
    return view;
}

static size_t take_changes(struct rf_leases *leases)
{
    size_t count = 0;
    for (struct rf_lease_view view; rf_leases_peek_change(leases, &view); count++) {
        rf_leases_consume_change(leases);
    }
    return count;
}

static void refuse(struct rf_leases *leases, uint64_t instance, uint32_t grace_s, uint64_t sequence)
{
    const struct rf_lease_request request = {.lease.member.group = "web",
                                             .lease.member.id = "a",
                                             .lease.member.addr = "10.0.0.1:80",
                                             .lease.member.instance = instance,
                                             .lease.close_grace_s = grace_s,
                                             .sequence = sequence};
    rf_leases_refused(leases, &request);
}

static void each_end_of_a_lease_has_its_reason(void **)
{
    struct rf_leases *leases = registry("r", 1);
    assert_int_equal(PUT(leases, .lease.member.instance = 1), 0);
    const uint64_t since_ms = view_of(leases).member.since_ms;
    assert_int_equal(take_changes(leases), 1);
    wait_s(leases, 8);
    assert_int_equal(PUT(leases, .lease.member.instance = 1), 0);
    assert_int_equal(take_changes(leases), 0);
    assert_int_equal(PUT(leases, .lease.member.instance = 1, .lease.member.meta = "k=v\n"), 0);
    assert_int_equal(view_of(leases).member.since_ms, since_ms);
    assert_int_equal(PUT(leases, .lease.member.instance = 2), 0);
    assert_int_equal(view_of(leases).member.reason, RF_REASON_REPLACED);
    assert_int_equal(PUT(leases, .lease.member.instance = 1), -EEXIST);
    wait_s(leases, 10);
    assert_int_equal(view_of(leases).member.reason, RF_REASON_EXPIRED);
    assert_int_equal(PUT(leases, .lease.member.instance = 3), 0);
    refuse(leases, 3, 0, 1);
    assert_int_equal(view_of(leases).member.reason, RF_REASON_CRASHED);
    assert_int_equal(PUT(leases, .lease.member.instance = 3, .sequence = 2), 0);
    assert_int_equal(DELETE(leases, .lease.member.instance = 3), 0);
    assert_int_equal(view_of(leases).member.reason, RF_REASON_STOPPED);
    assert_int_equal(PUT(leases, .lease.member.instance = 3), -EIDRM);
    wait_s(leases, RF_LEASES_DEPARTED_S + 1);
    assert_null(view_of(leases).lease);
    rf_leases_free(leases);
}

static void a_renewal_voids_a_refusal_and_its_grace(void **)
{
    struct rf_leases *leases = registry("r", 1);
    assert_int_equal(PUT(leases, .lease.member.instance = 1, .sequence = 2), 0);
    refuse(leases, 1, 0, 1);
    refuse(leases, 1, 2, 2);
    wait_s(leases, 1);
    assert_int_equal(PUT(leases, .lease.member.instance = 1, .sequence = 3), 0);
    wait_s(leases, 3);
    assert_int_equal(view_of(leases).member.state, RF_MEMBER_ALIVE);
    refuse(leases, 1, 2, 3);
    wait_s(leases, 3);
    assert_int_equal(view_of(leases).member.reason, RF_REASON_CRASHED);
    rf_leases_free(leases);
}

static void a_refused_write_changes_nothing_and_names_its_limit(void **)
{
    struct rf_leases *leases = registry("r", 1);
    for (uint64_t i = 1; i <= RF_LEASES_MEMBER_RECORDS_MAX; i++) {
        assert_int_equal(PUT(leases, .lease.member.instance = i), 0);
    }
    for (int i = 0; i < RF_LEASES_TOMBSTONES_MAX; i++) {
        char id[16];
        snprintf(id, sizeof(id), "m%d", i);
        assert_int_equal(DELETE(leases, .lease.member.id = id), 0);
    }
    (void)take_changes(leases);
    assert_int_equal(PUT(leases, .lease.member.instance = 999), RF_ELIMIT);
    assert_non_null(strstr(err.text, "limit of 256 recent instances"));
    assert_int_equal(PUT(leases, .lease.member.instance = 256, .lease.member.has_weight = true,
                         .lease.member.weight = 2000),
                     RF_ELIMIT);
    assert_int_equal(DELETE(leases, .lease.member.id = "unknown"), RF_ELIMIT);
    assert_non_null(strstr(err.text, "limit of 65536 recent deletions"));
    assert_int_equal(take_changes(leases), 0);
    assert_int_equal(PUT(leases, .lease.member.instance = 256), 0);
    assert_int_equal(DELETE(leases, .lease.member.instance = 256), 0);
    rf_leases_free(leases);
}

static int deliver(struct rf_leases *from, struct rf_leases *to)
{
    int code = 0;
    for (size_t size; code == 0 && (size = rf_leases_send(from, 0, buffer)) > 0;) {
        code = rf_leases_receive(to, 0, rf_slice(buffer, size), &err);
    }
    return code;
}

static void connect_pair(struct rf_leases *a, struct rf_leases *b)
{
    assert_int_equal(rf_leases_open(a, "b", 2, nullptr), 0);
    assert_int_equal(rf_leases_open(b, "a", 1, nullptr), 0);
    assert_int_equal(deliver(b, a), 0);
}

/* Its peer thread can accept a connection before its reconciler has read gossip. */
static void a_peer_that_is_still_starting_costs_no_majority(void **)
{
    struct rf_leases *a = registry("a", 1);
    struct rf_leases *b = rf_leases_new(&(struct rf_leases_config){.name = "b", .run = 2}, now);
    connect_pair(a, b);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(deliver(a, b), 0);
        assert_int_equal(deliver(b, a), 0);
        assert_true(rf_leases_status(a).has_majority);
    }
    assert_int_equal(rf_leases_status(a).connected_count, 2);
    rf_leases_free(a);
    rf_leases_free(b);
}

static void a_failed_allocation_loses_nothing(void **)
{
    for (size_t number = 1;; number++) {
        struct rf_leases *a = registry("a", 1);
        struct rf_leases *b = registry("b", 2);
        connect_pair(a, b);
        failing_alloc_in = number;
        if (PUT(a, .lease.member.instance = 1) < 0) {
            assert_int_equal(err.code, -ENOMEM);
            assert_null(view_of(a).lease);
            assert_int_equal(PUT(a, .lease.member.instance = 1), 0);
        }
        if (deliver(a, b) < 0) {
            rf_leases_close(a, 0);
            rf_leases_close(b, 0);
            connect_pair(a, b);
            assert_int_equal(deliver(a, b), 0);
        }
        const bool has_failed = failing_alloc_in == 0;
        failing_alloc_in = 0;
        assert_non_null(view_of(b).lease);
        rf_leases_free(a);
        rf_leases_free(b);
        if (!has_failed) {
            assert_true(number > 8);
            break;
        }
    }
}

static void what_a_newer_release_adds_is_skipped(void **)
{
    struct rf_leases *a = registry("a", 1);
    struct rf_leases *b = registry("b", 2);
    connect_pair(a, b);
    assert_int_equal(rf_leases_receive(a, 0, rf_slice_text("\x7a\x02hi"), nullptr),
                     0); /* field 15 */
    const struct rf_lease fields = {.member.group = "web",
                                    .member.id = "a",
                                    .member.instance = 1,
                                    .member.addr = "10.0.0.1:80",
                                    .member.ttl_s = 9};
    RfPeer__Record records[] = {rf_lease_fields_encode(&fields), rf_lease_fields_encode(&fields)};
    records[0].version = 1;
    records[0].reason = 99;
    records[1].version = 2;
    records[1].kind = 99;
    RfPeer__Changes changes = RF_PEER__CHANGES__INIT;
    changes.run = changes.to = changes.latest = changes.heartbeat = changes.n_records = 2;
    changes.name = (char[]){"b"};
    changes.records = (RfPeer__Record *[]){&records[0], &records[1]};
    RfPeer__Message message = RF_PEER__MESSAGE__INIT;
    message.changes = &changes;
    assert_int_equal(rf_leases_receive(
                         a, 0, rf_slice(buffer, rf_peer__message__pack(&message, buffer)), nullptr),
                     0);
    assert_non_null(view_of(a).lease);
    assert_int_equal(view_of(a).member.reason, RF_REASON_REGISTERED);
    rf_leases_free(a);
    rf_leases_free(b);
}

static void a_malformed_message_is_an_error_and_stores_nothing(void **)
{
    struct rf_leases *a = registry("a", 1);
    struct rf_leases *b = registry("b", 2);
    connect_pair(a, b);
    assert_int_equal(rf_leases_receive(a, 0, rf_slice_text("hello"), &err), RF_EMALFORMED);
    assert_string_equal(err.text, "the peer sent a message that cannot be decoded");

    static const struct {
        uint64_t run, version;
        const char *text;
    } cases[] = {
        {1, 1, "the peer sent an invalid batch of changes"}, /* the receiver's own run */
        {2, 2, "the peer sent a record outside its batch"},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        RfPeer__Record record = rf_lease_fields_encode(&(struct rf_lease){
            .member = {.group = "web", .id = "a", .instance = 1, .addr = "h:80", .ttl_s = 9}});
        record.version = cases[i].version;
        RfPeer__Changes changes = RF_PEER__CHANGES__INIT;
        changes.to = changes.latest = changes.heartbeat = changes.n_records = 1;
        changes.run = cases[i].run;
        changes.name = (char[]){"b"};
        changes.records = (RfPeer__Record *[]){&record};
        RfPeer__Message message = RF_PEER__MESSAGE__INIT;
        message.changes = &changes;
        const size_t size = rf_peer__message__pack(&message, buffer);
        assert_int_equal(rf_leases_receive(a, 0, rf_slice(buffer, size), &err), RF_EMALFORMED);
        assert_string_equal(err.text, cases[i].text);
        assert_null(view_of(a).lease);
    }
    rf_leases_free(a);
    rf_leases_free(b);
}

/* Relays the table of a run that has been silent for `run` milliseconds. It has one member. */
static void relay_run(struct rf_leases *to, uint32_t run)
{
    char name[16];
    snprintf(name, sizeof(name), "r%u", run);
    RfPeer__Record record = rf_lease_fields_encode(&(struct rf_lease){
        .member = {.group = "web", .id = name, .instance = 1, .addr = "10.0.0.1:80", .ttl_s = 9}});
    RfPeer__Changes changes = RF_PEER__CHANGES__INIT;
    record.version = changes.to = changes.latest = changes.heartbeat = changes.n_records = 1;
    changes.run = changes.age_ms = run;
    changes.name = name;
    changes.records = (RfPeer__Record *[]){&record};
    RfPeer__Message message = RF_PEER__MESSAGE__INIT;
    message.changes = &changes;
    const size_t size = rf_peer__message__pack(&message, buffer);
    assert_int_equal(rf_leases_receive(to, 0, rf_slice(buffer, size), nullptr), 0);
}

static void the_newest_runs_are_kept_in_any_order_of_arrival(void **)
{
    constexpr int FIRST = 100;
    constexpr int COUNT = 307;
    static const uint32_t strides[] = {1, COUNT - 1, 101};
    for (size_t order = 0; order < RF_COUNTOF(strides); order++) {
        struct rf_leases *a = registry("a", 1);
        struct rf_leases *b = registry("b", 2);
        connect_pair(a, b);
        for (uint32_t i = 0; i < COUNT; i++) {
            relay_run(a, FIRST + i * strides[order] % COUNT);
        }
        for (uint32_t i = 0; i < COUNT; i++) {
            char id[16];
            struct rf_lease_view view;
            snprintf(id, sizeof(id), "r%u", FIRST + i);
            const bool is_leased = rf_leases_find(a, "web", id, &view) && !view.member.is_kept;
            assert_int_equal(is_leased, i < RF_LEASES_RUNS_MAX);
        }
        rf_leases_free(a);
        rf_leases_free(b);
    }
}

/* Passes one message, and returns its size. */
static size_t pass(struct rf_leases *from, int out, struct rf_leases *to, int in)
{
    const size_t size = rf_leases_send(from, out, buffer);
    if (size > 0) {
        assert_int_equal(rf_leases_receive(to, in, rf_slice(buffer, size), nullptr), 0);
    }
    return size;
}

/* A new registry c copies the table of a, while b has it too. Returns the bytes that b sends. */
static size_t relayed_size(bool loses_a)
{
    constexpr int COUNT = 2000;
    constexpr int TURNS = 50;
    struct rf_leases *a = registry("a", 1);
    struct rf_leases *b = registry("b", 2);
    struct rf_leases *c = registry("c", 3);
    char id[16];
    for (int i = 0; i < COUNT; i++) {
        snprintf(id, sizeof(id), "m%d", i);
        assert_int_equal(PUT(a, .lease.member.id = id), 0);
    }
    connect_pair(a, b);
    assert_int_equal(deliver(a, b), 0);
    assert_int_equal(rf_leases_open(a, "c", 3, nullptr), 1);
    assert_int_equal(rf_leases_open(b, "c", 3, nullptr), 1);
    assert_int_equal(rf_leases_open(c, "a", 1, nullptr), 0);
    assert_int_equal(rf_leases_open(c, "b", 2, nullptr), 1);
    size_t size = 0;
    for (int turn = 0; turn < TURNS; turn++) {
        if (!loses_a || turn < 3) {
            (void)pass(c, 0, a, 1);
            (void)pass(a, 1, c, 0);
        }
        (void)pass(c, 1, b, 1);
        size += pass(b, 1, c, 1);
        now.now_ns += 50 * RF_MS;
        rf_leases_tick(a, now);
        rf_leases_tick(b, now);
        rf_leases_tick(c, now);
    }
    assert_int_equal(take_changes(c), COUNT);
    rf_leases_free(a);
    rf_leases_free(b);
    rf_leases_free(c);
    return size;
}

static void a_table_is_relayed_only_if_its_registry_stops_sending_it(void **)
{
    assert_true(relayed_size(false) < relayed_size(true) / 4);
}

static void a_member_is_listed_even_if_its_host_cannot_be_tracked(void **)
{
    const struct rf_leases_config config = {.name = "r", .run = 1, .host_probe_port = 9};
    bool has_failed = true;
    for (size_t number = 1; has_failed; number++) {
        struct rf_leases *leases = rf_leases_new(&config, now);
        failing_alloc_in = number;
        const int code = PUT(leases, .lease.member.instance = 1);
        has_failed = failing_alloc_in == 0;
        failing_alloc_in = 0;
        assert_int_equal(view_of(leases).lease != nullptr, code == 0);

        assert_int_equal(PUT(leases, .lease.member.instance = 2), 0);
        struct rf_hosts_status status;
        rf_leases_hosts_status(leases, &status);
        assert_int_equal(status.count, 1);
        rf_leases_free(leases);
    }
}

static bool is_current(const struct rf_leases *leases)
{
    const struct rf_freshness freshness = rf_leases_status(leases).freshness;
    return rf_freshness_state(freshness, 9) != RF_CLUSTER_STALE ||
           (freshness.resumed_waits >> 9 & 1) != 0;
}

static void a_single_registry_waits_only_if_a_member_of_a_previous_run_returns(void **)
{
    const uint64_t started_ms = UINT64_C(1700000000000);
    const struct {
        uint64_t instance, sequence;
        bool has_returned;
    } cases[] = {
        {started_ms - 5000, 7, true},
        {started_ms - 5000, 0, true},
        {started_ms - 5000, 1, false}, /* it has waited for the registry's first start */
        {started_ms + 1000, 2, false}, /* its first PUT was lost */
        {1, 2, false},                 /* its number is not a time */
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        now.wall_us = started_ms * 1000;
        struct rf_leases *leases = registry("r", 1);
        wait_s(leases, 2);
        const uint64_t instance = cases[i].instance;
        assert_int_equal(
            PUT(leases, .lease.member.instance = instance, .sequence = cases[i].sequence), 0);
        assert_int_equal(is_current(leases), !cases[i].has_returned);
        assert_int_equal(view_of(leases).member.since_ms == instance,
                         cases[i].has_returned && cases[i].sequence > 1);
        wait_s(leases, 6);
        assert_int_equal(PUT(leases, .lease.member.instance = instance, .sequence = 8), 0);
        assert_int_equal(is_current(leases), !cases[i].has_returned);
        wait_s(leases, 1);
        assert_true(is_current(leases));
        rf_leases_free(leases);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_end_of_a_lease_has_its_reason),
        cmocka_unit_test(a_renewal_voids_a_refusal_and_its_grace),
        cmocka_unit_test(a_refused_write_changes_nothing_and_names_its_limit),
        cmocka_unit_test(a_peer_that_is_still_starting_costs_no_majority),
        cmocka_unit_test(a_failed_allocation_loses_nothing),
        cmocka_unit_test(a_member_is_listed_even_if_its_host_cannot_be_tracked),
        cmocka_unit_test(what_a_newer_release_adds_is_skipped),
        cmocka_unit_test(a_malformed_message_is_an_error_and_stores_nothing),
        cmocka_unit_test(the_newest_runs_are_kept_in_any_order_of_arrival),
        cmocka_unit_test(a_table_is_relayed_only_if_its_registry_stops_sending_it),
        cmocka_unit_test(a_single_registry_waits_only_if_a_member_of_a_previous_run_returns),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
