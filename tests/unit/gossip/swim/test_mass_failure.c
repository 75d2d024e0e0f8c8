/* SPDX-License-Identifier: MIT
 *
 * test_mass_failure.c - many nodes have died at once: while probes fail, more begin; those that are
 * alive are asked and told first.
 */
#include <sys/param.h>

#include "tests/support/gossip_check.h"
#include "tests/support/swim_trace.h"

constexpr int OTHERS = 20;

/* "A", "B", ... are alive; no timer but those of probes. */
static void know_others(void)
{
    for (char letter = 'A'; letter < 'A' + OTHERS; letter++) {
        const char name[] = {letter, '\0'};
        hear_alive(name, 1);
    }
    drain_queue();
    swim->gossip_at_ns = swim->push_pull_at_ns = swim->catch_up_at_ns = UINT64_MAX;
}

/* A packet from `name`, which tells nothing new. */
static void hear(const char *name)
{
    struct rf_address from = address_of(name);
    struct rf_message nack = {.type = RF_MESSAGE_NACK, .nack = {.seq_no = UINT32_MAX}};
    receive_from(&from, &nack);
}

static void run_ms(uint64_t ms)
{
    uint64_t end_ns = now_ns + ms * MS;
    while (rf_swim_deadline_ns(swim) <= end_ns) {
        uint64_t deadline_ns = rf_swim_deadline_ns(swim);
        tick_at(MAX(deadline_ns, now_ns));
    }
    tick_at(end_ns);
}

static size_t extra_probes(void)
{
    size_t count = 0;
    for (size_t i = 0; i < swim->more_probes_end; i++) {
        count += swim->more_probes[i].is_active && swim->more_probes[i].is_extra;
    }
    return count;
}

static void a_refusal_begins_two_more_probes(void **)
{
    know_others();
    run_ms(1250);
    assert_int_equal(extra_probes(), 0);
    rf_swim_ping_refused(swim, now_ns, swim->probe.exchange_id);
    assert_int_equal(extra_probes(), 2);
    assert_ptr_not_equal(swim->more_probes[0].node, swim->more_probes[1].node);
    assert_ptr_not_equal(swim->more_probes[0].node, swim->probe.node);
}

static void a_helper_that_answers_begins_two_more_probes(void **)
{
    know_others();
    swim->awareness = 1; /* helpers have time to answer */
    run_ms(1550);
    struct rf_message nack = {.type = RF_MESSAGE_NACK, .nack = {.seq_no = swim->probe.seq_no}};
    receive(&nack);
    assert_int_equal(extra_probes(), 2);
    receive(&nack);
    assert_int_equal(extra_probes(), 2);
}

static void silence_may_be_our_own_fault(void **)
{
    know_others();
    run_ms(10000);
    assert_true(swim->stats.probes_failed > 0);
    assert_int_equal(extra_probes(), 0);
    assert_int_equal(swim->mass_failure_until_ns, 0);
}

/* An extra probe alone accuses nobody. */
static void extra_probes_without_any_answer_accuse_nobody(void **)
{
    know_others();
    run_ms(1250);
    rf_swim_ping_refused(swim, now_ns, swim->probe.exchange_id);
    swim->probe_at_ns = UINT64_MAX;
    struct rf_node *node = swim->more_probes[0].node;
    run_ms(1250);
    assert_int_equal(extra_probes(), 0);
    assert_int_equal(node->state, RF_NODE_ALIVE);
}

/* With gossip_to_the_dead_ns of 1 ms, dead nodes are purged at once. */
static void a_node_that_is_removed_is_not_probed_any_more(void **)
{
    know_others();
    swim->config.gossip_to_the_dead_ns = MS;
    run_ms(1250);
    rf_swim_ping_refused(swim, now_ns, swim->probe.exchange_id);
    assert_int_equal(extra_probes(), 2);
    const char name[] = {swim->more_probes[0].node->name[0], '\0'};
    hear_dead(name, 1, "B");
    now_ns += 10 * MS;
    rf_swim_purge(swim, now_ns);
    assert_null(node(name));
    assert_int_equal(extra_probes(), 1);
    rf_swim_check(swim);
}

static void members_heard_last_are_asked_first(void **)
{
    know_others();
    tick_at(swim->probe_at_ns);
    outputs();
    const char *helpers[] = {"X", "Y", "Z"};
    for (size_t i = 0; i < 3; i++) {
        hear_alive(helpers[i], 1);
        hear(helpers[i]);
    }
    drain_queue();
    tick_at(now_ns + 250 * MS);
    outputs();
    tick_at(now_ns + 250 * MS);
    const char *asked = outputs();
    assert_true(strstr(asked, "indirectPing>X") != nullptr &&
                strstr(asked, "indirectPing>Y") != nullptr &&
                strstr(asked, "indirectPing>Z") != nullptr);
    assert_int_equal(swim->probe.nacks_needed, 3);
}

static void members_heard_last_are_told_first(void **)
{
    know_others();
    hear_alive("X", 1);
    hear("X");
    drain_queue();
    for (int i = 0; i < 10; i++) {
        swim->mass_failure_until_ns = now_ns + 1;
        hear_alive("X", 2 + (uint32_t)i);
        outputs();
        swim->gossip_at_ns = now_ns;
        rf_swim_gossip_tick(swim, now_ns);
        assert_non_null(strstr(outputs(), "alive>X"));
        drain_queue();
        swim->gossip_at_ns = UINT64_MAX;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_refusal_begins_two_more_probes),
        CASE(a_helper_that_answers_begins_two_more_probes),
        CASE(silence_may_be_our_own_fault),
        CASE(extra_probes_without_any_answer_accuse_nobody),
        CASE(a_node_that_is_removed_is_not_probed_any_more),
        CASE(members_heard_last_are_asked_first),
        CASE(members_heard_last_are_told_first),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
