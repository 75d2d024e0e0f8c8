/* SPDX-License-Identifier: MIT
 *
 * test_wildcard.c - a node that announces "[::]" is where its streams and pings come from.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "gossip/swim/private.h"

#define MS UINT64_C(1000000)

static struct rf_swim *swim;
static struct rf_records out; /* outputs for the driver */
static uint64_t now_ns;
static const struct rf_address wildcard = {.ip_size = 16, .port = 7946};

static struct rf_address address_of(char c, uint16_t port)
{
    return (struct rf_address){.ip = {10, 0, 0, (uint8_t)c}, .ip_size = 4, .port = port};
}

static int setup(void **)
{
    struct rf_swim_config config;
    rf_swim_config_init(&config, RF_GOSSIP_LAN);
    config.name = "me";
    config.address = address_of('m', 7370);
    now_ns = 1000 * MS;
    return rf_swim_new(&config, &out, 5, now_ns, &swim, nullptr);
}

static int teardown(void **)
{
    rf_swim_free(swim);
    rf_records_fini(&out);
    return 0;
}

static void hear(const struct rf_address *from, const struct rf_message *message)
{
    uint8_t bytes[2048];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    assert_true(rf_message_encode(message, &packer) > 0);
    rf_swim_receive(swim, now_ns, from, rf_packer_slice(&packer));
}

static void hear_alive(const char *name, struct rf_address address)
{
    struct rf_message message = {
        .type = RF_MESSAGE_ALIVE,
        .alive = {.incarnation = 1, .node = rf_slice_text(name), .address = address}};
    memcpy(message.alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    hear(&address, &message);
}

static void hear_ping(const char *name, struct rf_address from)
{
    struct rf_message message = {
        .type = RF_MESSAGE_PING,
        .ping = {.seq_no = 1, .node = rf_slice_text("me"), .source_node = rf_slice_text(name)}};
    hear(&from, &message);
}

static struct rf_address location_of(const char *name)
{
    return *rf_node_destination(rf_node_table_find(&swim->nodes, rf_slice_text(name)));
}

/* How often it was said that a node announces a wildcard. */
static int notices_count(void)
{
    struct rf_swim_event event;
    int count = 0;
    while (rf_swim_next(swim, &event)) {
        count += event.type == RF_SWIM_EVENT_NOTICE && event.notice == RF_NOTICE_WILDCARD;
    }
    return count;
}

static void a_node_with_a_wildcard_is_where_it_pings_from(void **)
{
    const struct rf_address first = address_of('s', 7946);
    const struct rf_address second = address_of('t', 7946);
    hear_alive("s", wildcard);
    hear_ping("s", first);
    struct rf_address location = location_of("s");
    assert_true(rf_address_equal(&location, &first));
    hear_ping("s", second); /* it has moved */
    location = location_of("s");
    assert_true(rf_address_equal(&location, &second));
    assert_int_equal(notices_count(), 1);
    const struct rf_node *node = rf_node_table_find(&swim->nodes, rf_slice_text("s"));
    assert_true(rf_address_equal(&node->address, &wildcard)); /* what others are told */
}

static void a_node_with_an_address_is_there_wherever_it_pings_from(void **)
{
    const struct rf_address announced = address_of('s', 7946);
    hear_alive("s", announced);
    hear_ping("s", address_of('t', 7946));
    const struct rf_address location = location_of("s");
    assert_true(rf_address_equal(&location, &announced));
    assert_int_equal(notices_count(), 0);
}

/* A state that somebody else tells says nothing of where the node is. */
static void a_stream_tells_the_address_of_its_sender_only(void **)
{
    const struct rf_address expected = address_of('s', 7946);
    hear_alive("other", address_of('o', 7370));
    hear_alive("s", wildcard);
    swim->inbound_peer = address_of('o', 50000);
    rf_swim_wildcard_merged(swim, rf_slice_text("s"), false);
    struct rf_address location = location_of("s");
    assert_true(rf_address_equal(&location, &wildcard));
    swim->inbound_peer = address_of('s', 50000);
    rf_swim_wildcard_merged(swim, rf_slice_text("s"), false);
    location = location_of("s");
    assert_true(rf_address_equal(&location, &expected));
}

/* Each look goes through all nodes, and anybody can tell of 65536 that do not exist. */
static void a_state_of_many_wildcards_costs_few_scans(void **)
{
    const struct rf_address expected = address_of('s', 7946);
    char name[16];
    hear_alive("other", address_of('o', 7370));
    hear_alive("s", wildcard);
    swim->inbound_peer = address_of('o', 50000);
    for (int i = 0; i < 100; i++) {
        snprintf(name, sizeof(name), "invented-%d", i);
        hear_alive(name, wildcard);
        rf_swim_wildcard_merged(swim, rf_slice_text(name), false);
    }
    swim->inbound_peer = address_of('s', 50000);
    rf_swim_wildcard_merged(swim, rf_slice_text("s"), false);
    struct rf_address location = location_of("s");
    assert_true(rf_address_equal(&location, &wildcard)); /* no more looks for this state */
    hear_ping("s", expected);
    location = location_of("s");
    assert_true(rf_address_equal(&location, &expected));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_node_with_a_wildcard_is_where_it_pings_from, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_node_with_an_address_is_there_wherever_it_pings_from,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_stream_tells_the_address_of_its_sender_only, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_state_of_many_wildcards_costs_few_scans, setup, teardown),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
