/* SPDX-License-Identifier: MIT
 *
 * test_conflict.c - two nodes with one name, and nobody who could vote: their ages decide.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/envelope/stream.h"
#include "gossip/serf/private.h"
#include "tests/support/gossip_check.h"

#define MS UINT64_C(1000000)
#define S UINT64_C(1000000000)

/* How a node answers the other one. */
enum manner { ANSWERS, IS_SILENT, IS_SERF /* tells no age */ };

struct twin {
    struct rf_serf *serf;
    enum manner manner;
    bool has_lost; /* the name */
};

static struct twin twins[2]; /* the first has the smaller address */
static uint64_t now_ns;

static struct rf_address address_of(size_t index)
{
    return (struct rf_address){.ip = {10, 0, 0, (uint8_t)(index + 1)}, .ip_size = 4, .port = 7946};
}

static void twin_start(size_t index, enum manner manner)
{
    struct rf_serf_config config;
    rf_serf_config_init(&config, RF_GOSSIP_LAN);
    config.swim.name = "twin";
    config.swim.address = address_of(index);
    twins[index] = (struct twin){.manner = manner};
    assert_int_equal(rf_serf_new(&config, index + 1, now_ns, &twins[index].serf, nullptr), 0);
}

static void hear_alive(size_t index, const char *name, const struct rf_address *address)
{
    uint8_t bytes[256];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_message alive = {
        .type = RF_MESSAGE_ALIVE,
        .alive = {.incarnation = 1, .node = rf_slice_text(name), .address = *address}};
    memcpy(alive.alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    assert_true(rf_message_encode(&alive, &packer) > 0);
    rf_serf_receive(twins[index].serf, now_ns, address, bytes, packer.size);
}

static void parse(struct rf_stream_parser *parser, enum rf_stream_role role, const uint8_t *bytes,
                  size_t size)
{
    static const struct rf_envelope plain;
    rf_stream_parser_init(parser, &plain, role);
    assert_int_equal(rf_stream_parser_feed(parser, bytes, size), 1);
}

/* Brings a ping to the other node, and its answer back. */
static void call(size_t index, const struct rf_output *output)
{
    const struct twin *other = &twins[1 - index];
    struct rf_address location = address_of(1 - index);
    uint64_t exchange_id = output->exchange_id;
    if (other->manner == IS_SILENT || !rf_address_equal(&output->address, &location)) {
        rf_serf_exchange_done(twins[index].serf, now_ns, exchange_id, -ETIMEDOUT, nullptr, nullptr);
        return;
    }
    struct rf_stream_parser request;
    struct rf_stream_parser answer;
    parse(&request, RF_STREAM_REQUEST, output->bytes, output->bytes_size);
    struct rf_stream_message message = *rf_stream_parser_message(&request);
    assert_int_equal(message.type, RF_MESSAGE_PING);
    if (other->manner == IS_SERF || twins[index].manner == IS_SERF) {
        message.ping.age_ms = 0;
    }
    const uint8_t *reply;
    size_t reply_size;
    struct rf_address from = address_of(index);
    assert_true(rf_serf_accept(other->serf, now_ns, &from, &message, &reply, &reply_size));
    parse(&answer, RF_STREAM_REPLY_PING, reply, reply_size);
    rf_serf_exchange_done(twins[index].serf, now_ns, exchange_id, 0, nullptr,
                          rf_stream_parser_message(&answer));
    rf_stream_parser_fini(&request);
    rf_stream_parser_fini(&answer);
}

static void take_outputs(size_t index)
{
    struct rf_output output;
    while (rf_serf_next(twins[index].serf, &output)) {
        twins[index].has_lost = twins[index].has_lost || output.type == RF_OUTPUT_NAME_LOST;
        if (output.type == RF_OUTPUT_EXCHANGE && output.expect == RF_EXPECT_ACK) {
            call(index, &output);
        }
    }
    rf_serf_check(twins[index].serf);
}

/* Each hears of the other; then 10 s pass. The network takes no time. */
static void meet(void)
{
    for (size_t i = 0; i < 2; i++) {
        struct rf_address location = address_of(1 - i);
        hear_alive(i, "twin", &location);
    }
    for (uint64_t end_ns = now_ns + 10 * S; now_ns < end_ns; now_ns += MS) {
        for (size_t i = 0; i < 2; i++) {
            if (rf_serf_deadline_ns(twins[i].serf) <= now_ns) {
                rf_serf_tick(twins[i].serf, now_ns);
            }
            take_outputs(i);
        }
    }
    for (size_t i = 0; i < 2; i++) {
        rf_serf_free(twins[i].serf);
    }
}

/* The second of the two to start is `later`, by `after_ns`. */
static void meet_after(size_t later, uint64_t after_ns)
{
    now_ns = S;
    twin_start(1 - later, ANSWERS);
    now_ns += after_ns;
    twin_start(later, ANSWERS);
    meet();
}

static void the_younger_ends_by_a_millisecond(void **)
{
    for (size_t later = 0; later < 2; later++) {
        meet_after(later, MS);
        assert_true(twins[later].has_lost);
        assert_false(twins[1 - later].has_lost);
    }
}

static void of_equal_ages_the_smaller_address_stays(void **)
{
    for (size_t later = 0; later < 2; later++) {
        meet_after(later, 0);
        assert_true(twins[1].has_lost);
        assert_false(twins[0].has_lost);
    }
}

/* The first is ours and came a minute later. */
static void meet_an_older(enum manner manner, bool has_company)
{
    now_ns = S;
    twin_start(1, manner);
    now_ns += 60 * S;
    twin_start(0, ANSWERS);
    if (has_company) {
        struct rf_address location = address_of(7);
        hear_alive(0, "company", &location);
    }
    meet();
}

static void nobody_ends_for_a_node_that_does_not_answer(void **)
{
    meet_an_older(IS_SILENT, false);
    assert_false(twins[0].has_lost);
}

static void a_serf_agent_counts_as_the_younger(void **)
{
    meet_an_older(IS_SERF, false);
    assert_false(twins[0].has_lost);
}

/* The agent gets the votes of its cluster, and would never end. */
static void a_newcomer_in_the_cluster_of_a_serf_agent_ends(void **)
{
    meet_an_older(IS_SERF, true);
    assert_true(twins[0].has_lost);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_younger_ends_by_a_millisecond),
        cmocka_unit_test(of_equal_ages_the_smaller_address_stays),
        cmocka_unit_test(nobody_ends_for_a_node_that_does_not_answer),
        cmocka_unit_test(a_serf_agent_counts_as_the_younger),
        cmocka_unit_test(a_newcomer_in_the_cluster_of_a_serf_agent_ends),
    };
    return cmocka_run_group_tests_name("contest", tests, nullptr, nullptr);
}
