/* SPDX-License-Identifier: MIT
 *
 * test_leave_ack.c - a leaving node detects whether its leave was acknowledged.
 */
#include <sys/param.h>

#include "tests/support/swim_trace.h"

/* So many members "a", "b", ... live, as far as this node knows. */
static void know(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        hear_alive((char[]){(char)('a' + i), 0}, 1);
    }
    drain_queue();
    swim->probe_at_ns = swim->push_pull_at_ns = swim->catch_up_at_ns = UINT64_MAX;
}

static void ack(void)
{
    rf_swim_leave_ack_received(swim, swim->leave_ack.seq_no);
}

/* Leaves; `answers`: of so many pings in each round an ack comes. Returns whether it
 * was heard, and after how long it has left. */
static bool leave(uint32_t answers, uint64_t *ret_duration_ns)
{
    const uint64_t start_ns = now_ns;
    rf_swim_leave(swim, now_ns, rf_slice_text("bye"), 5000 * MS);
    for (;;) {
        struct rf_swim_event event;
        while (rf_swim_next(swim, &event)) {
            if (event.type == RF_SWIM_EVENT_LEFT) {
                *ret_duration_ns = now_ns - start_ns;
                outputs();
                return event.is_confirmed;
            }
        }
        outputs();
        uint32_t calls = swim->leave_ack.pings;
        uint64_t deadline_ns = rf_swim_deadline_ns(swim);
        assert_true(deadline_ns <= start_ns + 5000 * MS);
        tick_at(MAX(deadline_ns, now_ns));
        for (uint32_t i = 0; i < answers && calls + i < swim->leave_ack.pings; i++) {
            ack();
        }
    }
}

static void a_leave_that_nobody_answers_is_unconfirmed(void **)
{
    uint64_t duration_ns;
    know(1);
    tick_at(now_ns +
            4000 * MS); /* a node that just started has no recent senders, but is not isolated */
    assert_false(leave(0, &duration_ns));
    assert_int_equal(swim->leave_ack.pings, 3);
    assert_true(duration_ns < 1000 * MS);
}

/* The entire cluster is stopped, and the last peer is killed. */
static void whom_all_others_have_left_behind_is_not_isolated(void **)
{
    uint64_t duration_ns;
    know(1);
    tick_at(now_ns + 4000 * MS);
    const struct rf_address location = address_of("a");
    rf_recent_senders_add(&swim->recent_senders, &swim->nodes, &location, now_ns);
    tick_at(now_ns + 2000 * MS);
    assert_true(leave(0, &duration_ns));
    assert_int_equal(swim->leave_ack.pings, 3);
}

static void one_answer_of_the_only_other_member_is_enough(void **)
{
    uint64_t duration_ns;
    know(1);
    assert_true(leave(1, &duration_ns));
    assert_int_equal(swim->leave_ack.pings, 1);
}

static void where_most_answer_gossip_does_the_rest(void **)
{
    uint64_t duration_ns;
    know(26);
    assert_true(leave(14, &duration_ns));
    assert_int_equal(swim->leave_ack.pings, 16);
}

static void where_few_answer_each_member_is_told(void **)
{
    uint64_t duration_ns;
    know(26);
    assert_true(leave(2, &duration_ns));
    assert_int_equal(swim->leave_ack.pings, 3 * 26);
    assert_true(duration_ns < 2000 * MS);
}

static void a_node_without_others_has_nobody_to_tell(void **)
{
    uint64_t duration_ns;
    know(0);
    assert_true(leave(0, &duration_ns));
    assert_int_equal(duration_ns, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_leave_that_nobody_answers_is_unconfirmed),
        CASE(whom_all_others_have_left_behind_is_not_isolated),
        CASE(one_answer_of_the_only_other_member_is_enough),
        CASE(where_most_answer_gossip_does_the_rest),
        CASE(where_few_answer_each_member_is_told),
        CASE(a_node_without_others_has_nobody_to_tell),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
