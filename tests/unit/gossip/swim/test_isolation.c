/* SPDX-License-Identifier: MIT
 *
 * test_isolation.c - a registry checks whether it is isolated before it declares a suspect dead:
 * gossip/swim/isolation.c.
 */
#include "tests/support/swim_trace.h"

#include <errno.h>
#include <sys/param.h>

constexpr int SUSPICION_MS = 4000;
constexpr int ROUND_MS = 1500;

static void set_mode(bool holds_failures, bool is_monitoring)
{
    rf_swim_set_isolation(swim, now_ns,
                          (struct rf_gossip_isolation){.holds_failures = holds_failures,
                                                       .is_monitoring = is_monitoring});
}

static int setup_registry(void **state)
{
    int code = setup(state);
    set_mode(true, false);
    return code;
}

/* What the layer above does. */
static void tick_all_at(uint64_t at_ns)
{
    now_ns = at_ns;
    rf_swim_tick(swim, now_ns);
    struct rf_swim_exchange expired;
    (void)rf_swim_exchange_take(swim, rf_swim_exchange_expired(swim, now_ns), &expired);
}

/* Advances the time, running only the timers under test. */
static void run_until(uint64_t at_ns)
{
    for (;;) {
        swim->probe_at_ns = swim->gossip_at_ns = swim->push_pull_at_ns = UINT64_MAX;
        swim->catch_up_at_ns = UINT64_MAX;
        uint64_t deadline_ns = rf_swim_deadline_ns(swim);
        if (deadline_ns >= at_ns) {
            break;
        }
        tick_all_at(MAX(deadline_ns, now_ns));
    }
    tick_all_at(at_ns);
}

/* This process does nothing for so long, though something is due. */
static void be_stopped(uint64_t duration_ns)
{
    swim->probe_at_ns = now_ns;
    now_ns += duration_ns;
    (void)rf_swim_time(swim, now_ns);
}

/* `count` members "a", "b" ..., the first of which falls silent. Returns when it is to die. */
static uint64_t suspect_first(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char name[] = {(char)('a' + i), 0};
        if (node(name) == nullptr) {
            hear_alive(name, 1);
        }
    }
    drain_queue();
    hear_suspect("a", 1, "b");
    hear_suspect("a", 1, "c");
    hear_suspect("a", 1, "d"); /* as many as count */
    drain_queue();
    return node("a")->suspicion->deadline_ns;
}

/* The node at that address answers the call by UDP. */
static void answer(const char *name)
{
    const struct rf_address address = address_of(name);
    for (uint32_t i = 0; i < swim->isolation.targets_count; i++) {
        if (rf_address_equal(&swim->isolation.targets[i].address, &address)) {
            struct rf_message ack = {.type = RF_MESSAGE_ACK,
                                     .ack = {.seq_no = swim->isolation.first_seq_no + i}};
            receive(&ack);
            run_until(now_ns);
            return;
        }
    }
    fail_msg("%s was not called", name);
}

static void a_silent_member_dies_in_time_if_another_answers(void **)
{
    uint64_t death_ns = suspect_first(3);
    run_until(death_ns - ROUND_MS * MS - 1);
    assert_string_equal(outputs(), "");
    run_until(death_ns - ROUND_MS * MS);
    const char *calls = outputs();
    assert_true(strncmp(calls, "ping>a ", 7) == 0); /* the silent one is among them */
    assert_non_null(strstr(calls, "ping>b"));
    assert_non_null(strstr(calls, "ping>c"));
    answer("b");
    run_until(death_ns);
    assert_string_equal(outputs(), "leave:a");
    assert_int_equal(rf_swim_deadline_ns(swim), UINT64_MAX); /* and nothing else is to be done */
}

static void who_is_no_registry_calls_nobody(void **)
{
    set_mode(false, false);
    run_until(suspect_first(3));
    assert_string_equal(outputs(), "leave:a");
}

static void nobody_dies_while_nobody_answers(void **)
{
    uint64_t death_ns = suspect_first(3);
    run_until(death_ns - 1);
    assert_int_equal(swim->isolation.since_ns, 0);
    run_until(death_ns);
    assert_int_equal(swim->isolation.since_ns, death_ns);
    run_until(death_ns + 600000 * MS);
    assert_int_equal(swim->isolation.since_ns, death_ns);
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
    assert_uint_in_range(swim->stats.isolation_checks, 1 + 600000 / ROUND_MS,
                         2 + 600000 / ROUND_MS);
    assert_null(strstr(outputs(), "leave"));
    answer("c");
    assert_int_equal(swim->isolation.since_ns, 0);
    /* The suspect has the time of a new suspicion to answer, and then others are called again. */
    uint64_t fair_ns = now_ns + SUSPICION_MS * MS;
    assert_int_equal(node("a")->suspicion->deadline_ns, fair_ns);
    run_until(fair_ns - 1);
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
    answer("b");
    run_until(fair_ns);
    assert_int_equal(node("a")->state, RF_NODE_DEAD);
}

static void the_time_after_a_cut_is_fair_also_after_a_pause(void **)
{
    uint64_t death_ns = suspect_first(3);
    run_until(death_ns - 2000 * MS);
    be_stopped(60000 * MS); /* the host resumes before its network does */
    assert_int_equal(swim->stats.pauses, 1);
    run_until(now_ns + 20000 * MS);
    assert_int_not_equal(swim->isolation.since_ns, 0);
    answer("b");
    assert_int_equal(node("a")->suspicion->deadline_ns, now_ns + SUSPICION_MS * MS);
}

static void a_refused_connection_is_no_answer(void **)
{
    uint64_t death_ns = suspect_first(1);
    run_until(death_ns - ROUND_MS * MS);
    assert_string_equal(outputs(), "ping>a");
    run_until(death_ns - ROUND_MS * MS + 500 * MS);
    assert_string_equal(outputs(), "tcp-ping>a");
    uint64_t exchange_id = swim->isolation.targets[0].exchange_id;
    rf_swim_isolation_tcp_done(swim, exchange_id, -EHOSTUNREACH); /* a local error */
    run_until(now_ns);
    assert_int_equal(swim->isolation.targets_count, 1);
    rf_swim_isolation_tcp_done(swim, exchange_id, -ECONNREFUSED);
    run_until(now_ns);
    assert_int_equal(swim->isolation.targets_count, 1);
    rf_swim_isolation_tcp_done(swim, exchange_id, 0);
    run_until(now_ns);
    assert_int_equal(swim->isolation.targets_count, 0);
    assert_int_equal(swim->exchanges_count, 0);
    run_until(death_ns);
    assert_string_equal(outputs(), "leave:a");
}

/* The first of those that are no registries answer, as many as `count`. */
static void answer_some(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char name[] = {
            (char)swim->isolation.targets[RF_SWIM_ISOLATION_TARGETS_MAX - 1 - i].address.ip[3], 0};
        answer(name);
    }
}

static void a_quarter_of_the_nodes_called_is_enough(void **)
{
    uint64_t death_ns = suspect_first(25);
    run_until(death_ns - ROUND_MS * MS);
    assert_int_equal(swim->isolation.targets_count, RF_SWIM_ISOLATION_TARGETS_MAX);
    answer_some(3);
    run_until(death_ns);
    assert_int_equal(swim->isolation.since_ns, death_ns);
    answer_some(4);
    assert_int_equal(swim->isolation.since_ns, 0);
}

static void one_registry_is_enough_and_all_are_called(void **)
{
    hear_registry("q");
    hear_registry("r");
    uint64_t death_ns = suspect_first(25);
    run_until(death_ns - ROUND_MS * MS);
    assert_int_equal(swim->isolation.targets_count, RF_SWIM_ISOLATION_TARGETS_MAX);
    answer("r");
    assert_int_equal(swim->isolation.targets_count, 0);
    run_until(death_ns);
    assert_int_equal(node("a")->state, RF_NODE_DEAD);
}

static void what_others_say_of_the_dead_is_believed(void **)
{
    run_until(suspect_first(2));
    assert_int_not_equal(swim->isolation.since_ns, 0);
    hear_dead("a", 1, "b");
    assert_int_equal(node("a")->state, RF_NODE_DEAD);
    hear_dead("b", 1, "b"); /* it leaves, and nobody is left who could be silent */
    run_until(now_ns + 2 * ROUND_MS * MS);
    assert_int_equal(swim->isolation.since_ns, 0);
    assert_int_equal(rf_swim_deadline_ns(swim), UINT64_MAX);
}

static void a_pause_in_a_round_cuts_nobody_off(void **)
{
    uint64_t death_ns = suspect_first(3);
    run_until(death_ns - 1000 * MS);
    be_stopped(10000 * MS);
    answer("b"); /* the answer has waited in the socket */
    run_until(now_ns);
    assert_int_equal(swim->stats.pauses, 1);
    assert_int_equal(swim->isolation.since_ns, 0);
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
}

static void held_suspects_may_refute_before_they_expire(void **)
{
    run_until(suspect_first(3) + 60000 * MS);
    set_mode(false, false);
    assert_int_equal(swim->isolation.since_ns, 0);
    const uint64_t fair_ns = now_ns + SUSPICION_MS * MS;
    run_until(fair_ns - 1);
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
    run_until(fair_ns);
    assert_int_equal(node("a")->state, RF_NODE_DEAD);
}

static void monitoring_asks_only_nodes_that_are_no_peers(void **)
{
    hear_registry("r");
    drain_queue();
    set_mode(false, true);
    run_until(now_ns + 5000 * MS);
    assert_string_equal(outputs(), "");
    assert_int_equal(swim->isolation.since_ns, 0);
    hear_alive("a", 1);
    drain_queue();
    run_until(now_ns + 1000 * MS);
    assert_string_equal(outputs(), "ping>a");
    run_until(now_ns + ROUND_MS * MS);
    assert_int_not_equal(swim->isolation.since_ns, 0);
    const struct rf_address registry = address_of("r");
    rf_swim_isolation_exchanged(swim, now_ns, &registry);
    run_until(now_ns);
    assert_int_not_equal(swim->isolation.since_ns, 0);
    answer("a");
    assert_int_equal(swim->isolation.since_ns, 0);
}

static void a_push_pull_with_a_registry_ends_isolation(void **)
{
    hear_registry("r");
    run_until(suspect_first(3));
    assert_int_not_equal(swim->isolation.since_ns, 0);
    const struct rf_swim_exchange exchange = {.purpose = RF_EXCHANGE_JOIN,
                                              .address = address_of("r")};
    rf_swim_push_pull_done(swim, now_ns, &exchange, 0);
    assert_int_equal(swim->isolation.since_ns, 0);
}

#define REGISTRY_CASE(name) cmocka_unit_test_setup_teardown(name, setup_registry, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        REGISTRY_CASE(a_silent_member_dies_in_time_if_another_answers),
        REGISTRY_CASE(who_is_no_registry_calls_nobody),
        REGISTRY_CASE(nobody_dies_while_nobody_answers),
        REGISTRY_CASE(the_time_after_a_cut_is_fair_also_after_a_pause),
        REGISTRY_CASE(a_refused_connection_is_no_answer),
        REGISTRY_CASE(a_quarter_of_the_nodes_called_is_enough),
        REGISTRY_CASE(one_registry_is_enough_and_all_are_called),
        REGISTRY_CASE(what_others_say_of_the_dead_is_believed),
        REGISTRY_CASE(held_suspects_may_refute_before_they_expire),
        REGISTRY_CASE(monitoring_asks_only_nodes_that_are_no_peers),
        REGISTRY_CASE(a_push_pull_with_a_registry_ends_isolation),
        REGISTRY_CASE(a_pause_in_a_round_cuts_nobody_off),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
