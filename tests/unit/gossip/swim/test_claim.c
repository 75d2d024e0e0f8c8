/* SPDX-License-Identifier: MIT
 *
 * test_claim.c - a known name goes to a claimant only if that answers, and the holder is gone.
 *
 * The name is "a", its holder is at 'a', and the claimant at 'z'.
 */
#include <errno.h>

#include "core/base/countof.h"
#include "tests/support/swim_trace.h"

#define REGISTRY_TAGS "\377\201\245group\256registry-group"

/* Runs only the claims, so that no probe is in the way. */
static const char *wait_ms(uint64_t ms)
{
    now_ns += ms * MS;
    swim->last_input_ns = now_ns;
    rf_swim_claims_tick(swim, now_ns);
    return outputs();
}

static const char *hear_at(const char *name, const char *where, uint32_t incarnation,
                           const char *tags)
{
    struct rf_message message = alive(name, incarnation);
    message.alive.address = address_of(where);
    message.alive.meta = rf_slice_text(tags);
    return receive(&message);
}

static const char *hear_claim(uint32_t incarnation)
{
    return hear_at("a", "z", incarnation, "tags");
}

/* Ends the TCP ping to that address; 0: with an ack. */
static const char *stream_ends(const char *where, int code)
{
    for (size_t i = 0; i < RF_SWIM_EXCHANGES_MAX; i++) {
        const struct rf_swim_exchange exchange = swim->exchanges[i];
        if (exchange.purpose == RF_EXCHANGE_PING && exchange.address.ip[3] == where[0]) {
            rf_swim_claims_tcp_done(swim, now_ns, exchange.id, code);
            return wait_ms(0);
        }
    }
    fail_msg("no stream to %s", where);
    return nullptr;
}

static const char *hear_ack(uint32_t seq_no)
{
    return receive(&(struct rf_message){.type = RF_MESSAGE_ACK, .ack = {.seq_no = seq_no}});
}

/* The latest checks have drawn two sequence numbers. */
static const char *holder_acks(void)
{
    return hear_ack(swim->seq_no - 1);
}

static const char *claimant_acks(void)
{
    return hear_ack(swim->seq_no);
}

static char location(void)
{
    return (char)node("a")->address.ip[3];
}

static void become_registry(void)
{
    assert_int_equal(rf_swim_update(swim, now_ns, rf_slice_text(REGISTRY_TAGS)), 0);
    (void)outputs();
}

static void claim_begins(void)
{
    hear_alive("a", 5);
    assert_string_equal(hear_claim(1), "conflict:a ping>a");
    assert_string_equal(wait_ms(0), "tcp-ping>z");
}

static void claimant_answers(void)
{
    claim_begins();
    assert_string_equal(stream_ends("z", 0), "tcp-ping>a");
}

static void claim_is_held(void)
{
    claimant_answers();
    assert_string_equal(wait_ms(500), "");
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
}

static void assert_no_claim_remains(void)
{
    wait_ms(1500);
    wait_ms(1500);
    assert_int_equal(swim->claims_count, 0);
    assert_int_equal(swim->exchanges_count, 0);
    assert_int_equal(swim->claims_at_ns, UINT64_MAX);
}

/* ---- a live holder ---- */

static void a_name_moves_when_its_address_refuses_and_the_claimant_answers(void **)
{
    claimant_answers();
    stream_ends("a", -ECONNREFUSED);
    assert_int_equal(location(), 'a'); /* an ack may be on its way */
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
    assert_int_equal(swim->claims_at_ns, now_ns + 500 * MS);
    assert_string_equal(wait_ms(500), "update:a alive>z");
    assert_int_equal(location(), 'z');
    assert_int_equal(swim->stats.address_changes, 1);
    assert_no_claim_remains();
}

static void a_name_moves_with_the_newest_message_of_its_claimant(void **)
{
    claimant_answers();
    stream_ends("a", -ECONNREFUSED);
    hear_at("a", "z", 7, "newest");
    hear_at("a", "z", 6, "reordered");
    hear_at("a", "y", 8, "another claimant");
    hear_alive("b", 1);
    hear_at("b", "z", 9, "another name");
    wait_ms(500);
    assert_int_equal(location(), 'z');
    assert_int_equal(node("a")->incarnation, 7);
    assert_true(rf_slice_equal_text(rf_slice(node("a")->meta, node("a")->meta_size), "newest"));
}

static void a_late_report_of_the_old_process_does_not_kill_the_new_one(void **)
{
    claimant_answers();
    stream_ends("a", -ECONNREFUSED);
    wait_ms(500);
    assert_int_equal(node("a")->incarnation, 6);
    assert_string_equal(hear_dead("a", 5, "b"), "");
    assert_string_equal(hear_dead("a", 5, "a"), "");
}

static void an_untrusted_incarnation_is_not_passed_on_to_the_claimant(void **)
{
    hear_alive("a", RF_SWIM_INCARNATION_TRUSTED - 1);
    hear_dead("a", RF_SWIM_INCARNATION_TRUSTED - 1, "b");
    hear_claim(1);
    assert_string_equal(claimant_acks(), "join:a");
    assert_int_equal(node("a")->incarnation, 1);
}

static void a_name_stays_when_its_address_answers_in_any_way(void **)
{
    claimant_answers(); /* by UDP, though a firewall refuses TCP */
    stream_ends("a", -ECONNREFUSED);
    holder_acks();
    assert_no_claim_remains();
    assert_int_equal(location(), 'a');

    claimant_answers();
    stream_ends("a", 0);
    assert_string_equal(hear_dead("a", 5, "b"), "leave:a");
    assert_no_claim_remains();
    assert_int_equal(location(), 'a');
}

static void a_name_stays_when_its_address_is_silent_or_unreachable(void **)
{
    static const int codes[] = {-ETIMEDOUT, -EHOSTUNREACH, -ENETUNREACH, -ECONNRESET, -EMFILE};
    claim_begins();
    for (size_t i = 0; i < RF_COUNTOF(codes); i++) {
        stream_ends("z", 0);
        stream_ends("a", codes[i]);
        wait_ms(500);
        assert_string_equal(wait_ms(1000), "ping>a tcp-ping>z");
    }
    assert_int_equal(location(), 'a');
    assert_int_equal(swim->stats.address_changes, 0);
}

static void a_name_stays_when_the_claimant_does_not_answer_to_it(void **)
{
    claim_begins();
    stream_ends("z", -ECONNRESET); /* as a node of another name does */
    assert_string_equal(hear_dead("a", 5, "b"), "leave:a");
    assert_no_claim_remains();
    assert_int_equal(location(), 'a');
}

static void a_held_claim_takes_the_place_of_the_death(void **)
{
    claim_is_held();
    assert_string_equal(hear_dead("a", 6, "b"), "update:a alive>z");
    assert_int_equal(node("a")->state, RF_NODE_ALIVE);
    assert_int_equal(node("a")->incarnation, 7);
    assert_int_equal(location(), 'z');
}

static void a_held_claim_survives_two_lost_pings(void **)
{
    claim_is_held();
    wait_ms(1000);
    wait_ms(1500);
    wait_ms(1500);
    hear_dead("a", 5, "b");
    assert_int_equal(location(), 'z');
}

static void a_held_claim_ends_with_its_claimant(void **)
{
    claim_is_held();
    wait_ms(1000);
    wait_ms(1500);
    assert_string_equal(wait_ms(1500), "ping>a tcp-ping>z");
    wait_ms(1500);
    assert_no_claim_remains();

    claim_is_held();
    wait_ms(1000);
    stream_ends("z", -ECONNREFUSED);
    assert_string_equal(hear_dead("a", 5, "b"), "leave:a");
}

static void a_second_claimant_does_not_take_the_name_from_the_first(void **)
{
    claimant_answers();
    stream_ends("a", -ECONNREFUSED);
    hear_at("a", "y", 1, "tags");
    wait_ms(0);
    stream_ends("y", 0);
    stream_ends("a", -ECONNREFUSED);
    wait_ms(500);
    assert_int_equal(swim->stats.address_changes, 1);
    assert_string_equal(hear_dead("a", 6, "b"), "leave:a"); /* the other must answer again */
}

static void a_leave_passes_the_name_only_to_a_newer_claim(void **)
{
    claim_is_held();
    assert_string_equal(hear_dead("a", 5, "a"), "leave:a"); /* it may be the claimant's own */
    assert_no_claim_remains();

    hear_alive("a", 6);
    hear_claim(7);
    hear_dead("a", 6, "a");
    assert_string_equal(wait_ms(0), "ping>z tcp-ping>z");
    assert_string_equal(claimant_acks(), "join:a");
}

static void a_registry_passes_claims_and_decisions_on_to_the_others(void **)
{
    become_registry();
    hear_registry("r");
    claim_begins();
    drain_queue();
    assert_string_equal(stream_ends("z", 0), "alive>r tcp-ping>a indirectPing>r");
    assert_string_equal(hear_dead("a", 5, "r"), "update:a dead>r alive>z alive>r");
}

/* ---- limits and pauses ---- */

static void a_rejected_claim_is_checked_once_in_an_interval(void **)
{
    claim_begins();
    holder_acks();
    hear_claim(1);
    assert_string_equal(wait_ms(999), "");
    assert_string_equal(wait_ms(1), "ping>a tcp-ping>z");
}

/* Claims `count` names, whose holders are at 'a' and whose claimants are at 'z'. */
static void claim_many(int count)
{
    for (int i = 0; i < count; i++) {
        char name[16];
        snprintf(name, sizeof(name), "a%d", i);
        hear_alive(name, 1);
        hear_at(name, "z", 1, "tags");
    }
    wait_ms(0);
}

static void claims_and_their_streams_are_bounded(void **)
{
    claim_many(RF_SWIM_CLAIMS_MAX + 1);
    assert_int_equal(swim->stats.name_checks_dropped, 1);
    assert_int_equal(swim->exchanges_count, RF_SWIM_CLAIM_STREAMS_MAX);
    assert_string_equal(stream_ends("z", -ECONNREFUSED), "tcp-ping>z");
}

static void silent_holders_do_not_delay_the_claimants_of_a_burst(void **)
{
    constexpr int COUNT = 300;
    claim_many(COUNT);
    for (int i = 0; i < COUNT; i++) {
        stream_ends("z", 0);
    }
    assert_string_equal(hear_dead("a299", 1, "b"), "update:a299 alive>z");
}

static void our_own_lateness_is_no_silence(void **)
{
    claimant_answers();
    stream_ends("a", -ECONNREFUSED);
    rf_swim_claims_shift(swim, 800 * MS);
    wait_ms(800);
    assert_int_equal(location(), 'a'); /* the ack may wait in our socket */
    wait_ms(500);
    assert_int_equal(location(), 'z');
}

static void an_answer_from_before_a_long_pause_does_not_count(void **)
{
    claim_is_held();
    rf_swim_claims_shift(swim, 60000 * MS);
    assert_string_equal(hear_dead("a", 5, "b"), "leave:a");
    assert_string_equal(wait_ms(60000), "ping>z tcp-ping>z");
}

/* ---- no holder ---- */

static void the_name_of_a_dead_node_goes_to_a_claimant_that_answers(void **)
{
    hear_alive("a", 5);
    hear_alive("b", 1);
    hear_dead("a", 5, "b");
    drain_queue();
    assert_string_equal(hear_claim(1), "conflict:a ping>z");
    assert_string_equal(wait_ms(0), "tcp-ping>z indirectPing>b");
    wait_ms(1400);
    assert_string_equal(stream_ends("z", 0), "join:a alive>z");
    assert_int_equal(location(), 'z');
}

static uint32_t a_departed_in_5(const void *, struct rf_slice name)
{
    return rf_slice_equal_text(name, "a") ? 5 : 0;
}

static void a_registry_lists_a_purged_name_only_after_an_answer(void **)
{
    swim->config.departed_incarnation = a_departed_in_5;
    become_registry();
    now_ns += 60000 * MS;
    swim->config.pause_threshold_ns = 0;
    for (uint32_t incarnation = 4; incarnation <= 6; incarnation++) {
        assert_string_equal(hear_alive("a", incarnation), "ping>a");
        rf_swim_purge(swim, now_ns); /* the claim keeps its node */
        wait_ms(0);
        assert_no_claim_remains();
        rf_swim_purge(swim, now_ns);
        assert_null(node("a"));
    }
    hear_alive("a", 1);
    assert_string_equal(claimant_acks(), "join:a alive>a");
    assert_int_equal(node("a")->incarnation, 6);
    assert_string_equal(hear_alive("b", 1), "join:b");
}

static bool c_may_have_departed(const void *, struct rf_slice name)
{
    return rf_slice_equal_text(name, "c");
}

static void a_registry_pings_a_name_that_may_have_departed_before_its_start(void **)
{
    swim->config.may_have_departed = c_may_have_departed;
    become_registry();
    assert_string_equal(hear_alive("c", 3), "ping>c");
    wait_ms(0);
    assert_no_claim_remains();
    assert_false(rf_node_is_live(node("c")));
    assert_string_equal(hear_alive("c", 1), "ping>c");
    assert_string_equal(claimant_acks(), "join:c");
    assert_int_equal(node("c")->incarnation, 1); /* a higher one would revive it at other nodes */
    assert_string_equal(hear_alive("b", 1), "join:b");
}

static void a_registry_doubts_the_report_of_a_node_that_may_have_departed(void **)
{
    swim->config.may_have_departed = c_may_have_departed;
    become_registry();
    hear_alive("a", 1);
    assert_string_equal(hear_dead("a", 1, "c"), "suspect>a");
    assert_int_equal(node("a")->state, RF_NODE_SUSPECT);
}

static void a_member_trusts_the_news_of_a_purged_name(void **)
{
    swim->config.departed_incarnation = a_departed_in_5;
    swim->config.may_have_departed = c_may_have_departed;
    assert_string_equal(hear_alive("a", 1), "join:a");
    assert_string_equal(hear_alive("c", 1), "join:c");
}

static void a_node_that_has_just_left_must_refute_that(void **)
{
    become_registry();
    hear_alive("a", 5);
    hear_dead("a", 5, "a");
    assert_string_equal(hear_alive("a", 5), "dead>a");
    assert_string_equal(hear_alive("a", 6), "ping>a");
    assert_string_equal(claimant_acks(), "join:a");
}

static void a_registry_takes_a_handover_at_once_but_not_an_older_process(void **)
{
    become_registry();
    hear_alive("a", 5);
    hear_dead("a", 5, "a");
    assert_string_equal(hear_at("a", "y", 4, "tags"), "ping>y");
    assert_string_equal(hear_claim(6), "join:a");
}

static void a_registry_doubts_the_reports_of_a_node_that_was_away(void **)
{
    become_registry();
    hear_alive("a", 1);
    hear_alive("b", 1);
    hear_alive("c", 1);
    hear_dead("b", 1, "c");
    assert_string_equal(hear_dead("a", 1, "b"), "suspect>a");
    assert_int_equal(node("a")->suspicion->deadline_ns, now_ns + 2000 * MS);
    hear_alive("a", 2);
    hear_alive("b", 2);
    claimant_acks();
    wait_ms(9000);
    assert_string_equal(hear_dead("a", 2, "b"), "suspect>a");
    wait_ms(1000);
    assert_string_equal(hear_dead("a", 2, "b"), "leave:a");
}

/* ---- joins ---- */

/* Handles a push/pull from the claimant. Returns the
 * nodes of the reply in the order of the alphabet, with a question mark after a suspect. */
static const char *reply_to_claimant(bool is_join)
{
    uint8_t bytes[4096];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_push_node_state entry = state_of("a", 1, RF_NODE_ALIVE);
    entry.address = address_of("z");
    assert_true(rf_push_node_state_encode(&entry, &packer) > 0);
    const struct rf_stream_message request = {
        .type = RF_MESSAGE_PUSH_PULL,
        .push_pull = {.header = {.nodes_count = 1, .join = is_join},
                      .nodes = rf_packer_slice(&packer)}};
    if (is_join) {
        rf_swim_open_claims(swim, now_ns, &request);
    }
    (void)outputs();

    packer = rf_packer(bytes, sizeof(bytes));
    assert_true(rf_swim_state_encode(swim, is_join, rf_slice(nullptr, 0), &packer) > 0);
    static const struct rf_envelope plain;
    struct rf_stream_parser parser;
    rf_stream_parser_init(&parser, &plain, RF_STREAM_REPLY_PUSH_PULL);
    assert_int_equal(rf_stream_parser_feed(&parser, bytes, packer.size), 1);
    trace[0] = '\0';
    for (int letter = 'a'; letter <= 'z'; letter++) {
        struct rf_unpacker nodes = rf_unpacker(rf_stream_parser_message(&parser)->push_pull.nodes);
        while (rf_stream_next_node(&nodes, &entry, nullptr)) {
            if (entry.name.data[0] == letter) {
                snprintf(trace + strlen(trace), 3, "%c%s", letter,
                         entry.state == RF_NODE_SUSPECT ? "?" : "");
            }
        }
    }
    rf_stream_parser_fini(&parser);
    return trace;
}

static void a_joining_claimant_sees_the_holder_as_suspect(void **)
{
    hear_alive("a", 5);
    hear_alive("b", 1);
    assert_string_equal(reply_to_claimant(false), "abm");
    assert_string_equal(reply_to_claimant(true), "a?bm");
    assert_string_equal(reply_to_claimant(false), "a?bm");
    assert_int_equal(node("a")->state, RF_NODE_ALIVE);
}

static void a_joining_claimant_is_told_if_the_holder_answers(void **)
{
    hear_alive("a", 5);
    (void)reply_to_claimant(true);
    assert_string_equal(holder_acks(), "pushPull:a");
    assert_string_equal(reply_to_claimant(false), "am");
}

static void the_ping_of_a_claimant_starts_no_push_pull(void **)
{
    hear_alive("a", 5);
    swim->reverse_syncs_left = 1;
    struct rf_message ping = {
        .type = RF_MESSAGE_PING,
        .ping = {.seq_no = 1, .node = rf_slice_text("me"), .source_node = rf_slice_text("a")}};
    assert_string_equal(receive(&ping), "ack>\372");
    ping.ping.source_node = rf_slice_text("unknown");
    assert_string_equal(receive(&ping), "pushPull: ack>\372");
}

/* ---- our own name ---- */

static void we_exceed_the_newest_incarnation_of_our_previous_run(void **)
{
    assert_string_equal(hear_at("me", "z", 7, "tags"), "conflict:me");
    assert_int_equal(swim->incarnation, 8);
    hear_at("me", "z", 9, "tags"); /* from a seed that knows more */
    hear_at("me", "z", 7, "tags");
    assert_int_equal(swim->incarnation, 10);
    assert_int_equal(swim->stats.refutations, 0); /* nobody accused us */
}

static void a_suspect_with_our_name_at_another_address_is_a_conflict(void **)
{
    struct rf_push_node_state holder = state_of("me", 4, RF_NODE_SUSPECT);
    holder.address = address_of("z");
    assert_int_equal(merge(&holder, 1), 0);
    assert_string_equal(outputs(), "conflict:me");
    assert_int_equal(swim->incarnation, 5);
    now_ns++;
    assert_int_equal(merge(&holder, 1), 0);
    assert_string_equal(outputs(), ""); /* it is old news now */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_name_moves_when_its_address_refuses_and_the_claimant_answers),
        CASE(a_name_moves_with_the_newest_message_of_its_claimant),
        CASE(a_late_report_of_the_old_process_does_not_kill_the_new_one),
        CASE(an_untrusted_incarnation_is_not_passed_on_to_the_claimant),
        CASE(a_name_stays_when_its_address_answers_in_any_way),
        CASE(a_name_stays_when_its_address_is_silent_or_unreachable),
        CASE(a_name_stays_when_the_claimant_does_not_answer_to_it),
        CASE(a_held_claim_takes_the_place_of_the_death),
        CASE(a_held_claim_survives_two_lost_pings),
        CASE(a_held_claim_ends_with_its_claimant),
        CASE(a_second_claimant_does_not_take_the_name_from_the_first),
        CASE(a_leave_passes_the_name_only_to_a_newer_claim),
        CASE(a_registry_passes_claims_and_decisions_on_to_the_others),
        CASE(a_rejected_claim_is_checked_once_in_an_interval),
        CASE(claims_and_their_streams_are_bounded),
        CASE(silent_holders_do_not_delay_the_claimants_of_a_burst),
        CASE(our_own_lateness_is_no_silence),
        CASE(an_answer_from_before_a_long_pause_does_not_count),
        CASE(the_name_of_a_dead_node_goes_to_a_claimant_that_answers),
        CASE(a_registry_lists_a_purged_name_only_after_an_answer),
        CASE(a_registry_pings_a_name_that_may_have_departed_before_its_start),
        CASE(a_registry_doubts_the_report_of_a_node_that_may_have_departed),
        CASE(a_member_trusts_the_news_of_a_purged_name),
        CASE(a_node_that_has_just_left_must_refute_that),
        CASE(a_registry_takes_a_handover_at_once_but_not_an_older_process),
        CASE(a_registry_doubts_the_reports_of_a_node_that_was_away),
        CASE(a_joining_claimant_sees_the_holder_as_suspect),
        CASE(a_joining_claimant_is_told_if_the_holder_answers),
        CASE(the_ping_of_a_claimant_starts_no_push_pull),
        CASE(we_exceed_the_newest_incarnation_of_our_previous_run),
        CASE(a_suspect_with_our_name_at_another_address_is_a_conflict),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
