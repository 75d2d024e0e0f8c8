/* SPDX-License-Identifier: MIT
 *
 * test_refused.c - a node whose host refuses connections, twice and a second apart, is dead unless
 * anybody reaches it.
 */
#include <sys/param.h>

#include "tests/support/swim_trace.h"

/* Runs as a driver does, each tick in time, for so long. Returns what was done. */
static const char *run_ms(uint64_t ms)
{
    uint64_t end_ns = now_ns + ms * MS;
    while (rf_swim_deadline_ns(swim) <= end_ns) {
        uint64_t deadline_ns = rf_swim_deadline_ns(swim);
        tick_at(MAX(deadline_ns, now_ns));
    }
    tick_at(end_ns);
    return outputs();
}

static const char *refuse(const struct rf_swim_probe *probe)
{
    assert_true(probe->is_active);
    rf_swim_ping_refused(swim, now_ns, probe->exchange_id);
    return outputs();
}

static const char *say(enum rf_message_type type, uint32_t seq_no)
{
    struct rf_message message = {.type = type};
    if (type == RF_MESSAGE_ACK) {
        message.ack.seq_no = seq_no;
    } else {
        message.nack.seq_no = seq_no;
    }
    return receive(&message);
}

/* Only this probe, no regular one after it. */
static void first_look(const char *helper)
{
    start_probe(helper);
    swim->probe_at_ns = UINT64_MAX;
    assert_string_equal(run_ms(249), "");
    assert_string_equal(run_ms(1), "tcp-ping>a");
}

/* "a" has refused once, and the second call is on its way. */
static const struct rf_swim_probe *recheck(const char *helper)
{
    const struct rf_swim_probe *look = &swim->more_probes[0];
    first_look(helper);
    assert_string_equal(refuse(&swim->probe), helper == nullptr ? "" : "indirectPing>b");
    uint64_t refused_ns = now_ns;
    assert_string_equal(run_ms(499), "");
    assert_string_equal(run_ms(1), helper == nullptr ? "ping>a" : "ping>a indirectPing>b");
    assert_false(swim->probe.is_active); /* others have their turn */
    assert_string_equal(run_ms(499), "");
    assert_string_equal(run_ms(1), "tcp-ping>a ping>a");
    assert_int_equal(now_ns, refused_ns + 1000 * MS);
    return look;
}

static void who_refuses_twice_and_is_reached_by_no_helper_is_dead(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    assert_string_equal(refuse(look), "");
    assert_string_equal(run_ms(1), ""); /* the helper has not said anything yet */
    say(RF_MESSAGE_NACK, look->seq_no);
    assert_string_equal(run_ms(0), "leave:a");
    assert_string_equal(declared_dead, "a by me"); /* not by itself: that would be a leave */
    assert_int_equal(node("a")->state, RF_NODE_DEAD);
    assert_int_equal(swim->awareness, 0);
    assert_int_equal(swim->stats.suspicions, 0);
    assert_int_equal(swim->exchanges_count, 0);
}

static void without_helpers_two_refusals_are_enough(void **)
{
    refuse(recheck(nullptr));
    assert_string_equal(run_ms(0), "leave:a");
    assert_int_equal(swim->awareness, 0);
}

static void a_suspect_of_others_dies_as_soon(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    hear_suspect("a", 1, "b");
    drain_queue();
    say(RF_MESSAGE_NACK, look->seq_no);
    refuse(look);
    assert_string_equal(run_ms(0), "leave:a");
    assert_int_equal(swim->suspects.count, 0);
}

static void assert_alive_and_left_alone(void)
{
    assert_string_equal(run_ms(3000), "");
    assert_int_equal(node("a")->state, RF_NODE_ALIVE);
    assert_int_equal(swim->stats.suspicions, 0);
}

static void who_is_reached_by_a_helper_is_alive(void **)
{
    first_look("b"); /* one link refuses */
    refuse(&swim->probe);
    say(RF_MESSAGE_ACK, swim->probe.seq_no);
    assert_false(swim->probe.is_active);
    assert_alive_and_left_alone();
}

static void who_refuses_tcp_and_answers_by_udp_is_alive(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    refuse(look);
    say(RF_MESSAGE_ACK, look->seq_no);
    assert_alive_and_left_alone();
}

static void who_is_back_within_a_second_is_alive(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    say(RF_MESSAGE_NACK, look->seq_no);
    rf_swim_ping_acked(swim, look->exchange_id, look->seq_no);
    say(RF_MESSAGE_ACK, look->seq_no);
    assert_alive_and_left_alone();
}

static void a_helper_that_says_nothing_makes_a_suspect_and_a_recheck(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    refuse(look);
    assert_string_equal(run_ms(499), "");
    hear_alive("c", 1); /* another helper; the first one may be dead too */
    hear_dead("b", 1, "c");
    drain_queue();
    assert_string_equal(run_ms(1), "ping>a suspect>a indirectPing>c suspect>c");
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
    assert_int_equal(swim->awareness, 0);
    drain_queue();
    assert_string_equal(run_ms(500), "tcp-ping>a ping>a");
    refuse(look);
    say(RF_MESSAGE_NACK, look->seq_no);
    assert_string_equal(run_ms(0), "leave:a");
}

static void who_is_silent_at_the_recheck_is_suspected_as_ever(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    say(RF_MESSAGE_NACK, look->seq_no);
    run_ms(500);
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
    assert_false(look->is_active);
}

static void who_objects_meanwhile_is_alive(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    hear_alive("a", 2);
    say(RF_MESSAGE_NACK, look->seq_no);
    refuse(look);
    run_ms(0);
    assert_int_equal(node("a")->state, RF_NODE_ALIVE);
}

static void refusals_from_before_a_pause_of_ours_do_not_count(void **)
{
    const struct rf_swim_probe *look = recheck("b");
    uint64_t exchange_id = look->exchange_id;
    tick_at(now_ns + 20000 * MS); /* we were stopped, and "a" is back since */
    outputs();
    assert_false(look->is_active);
    rf_swim_ping_refused(swim, now_ns, exchange_id); /* it had waited in the socket */
    run_ms(1000);
    assert_int_equal(node("a")->state, RF_NODE_ALIVE);
    assert_int_equal(swim->stats.suspicions, 0);
}

static void others_are_probed_while_a_recheck_is_due(void **)
{
    first_look("b");
    refuse(&swim->probe);
    run_ms(500);
    swim->probe_at_ns = now_ns;
    uint64_t probes = swim->stats.probes;
    run_ms(0);
    assert_int_equal(swim->stats.probes, probes + 1);
    assert_true(swim->probe.is_active && swim->more_probes[0].is_active);
}

static void more_than_fit_are_suspected(void **)
{
    first_look("b");
    swim->more_probes_end = RF_SWIM_MORE_PROBES_MAX;
    for (size_t i = 0; i < RF_SWIM_MORE_PROBES_MAX; i++) {
        swim->more_probes[i] = (struct rf_swim_probe){.is_active = true,
                                                      .is_recheck = true,
                                                      .has_tcp_ping = true,
                                                      .is_indirect = true,
                                                      .node = node("b"),
                                                      .expiry_ns = UINT64_MAX};
    }
    refuse(&swim->probe);
    run_ms(500);
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(who_refuses_twice_and_is_reached_by_no_helper_is_dead),
        CASE(without_helpers_two_refusals_are_enough),
        CASE(a_suspect_of_others_dies_as_soon),
        CASE(who_is_reached_by_a_helper_is_alive),
        CASE(who_refuses_tcp_and_answers_by_udp_is_alive),
        CASE(who_is_back_within_a_second_is_alive),
        CASE(a_helper_that_says_nothing_makes_a_suspect_and_a_recheck),
        CASE(who_is_silent_at_the_recheck_is_suspected_as_ever),
        CASE(who_objects_meanwhile_is_alive),
        CASE(refusals_from_before_a_pause_of_ours_do_not_count),
        CASE(others_are_probed_while_a_recheck_is_due),
        CASE(more_than_fit_are_suspected),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
