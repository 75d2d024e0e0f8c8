/* SPDX-License-Identifier: MIT
 *
 * test_move.c - a node that gets another address, as it tells it and as another one hears it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "gossip/swim/private.h"
#include "tests/support/gossip_check.h"

#define MS UINT64_C(1000000)

static struct rf_swim *mover;
static struct rf_swim *other;
static struct rf_records mover_out; /* what it asks of its driver */
static struct rf_records other_out;
static uint64_t now_ns;
static const struct rf_address old_location = {.ip = {10, 0, 0, 2}, .ip_size = 4, .port = 7370};
static const struct rf_address new_location = {.ip = {10, 0, 0, 3}, .ip_size = 4, .port = 7370};
static const struct rf_address other_location = {.ip = {10, 0, 0, 1}, .ip_size = 4, .port = 7370};

static struct rf_swim *node_new(const char *name, struct rf_address address, struct rf_records *out)
{
    struct rf_swim *swim = nullptr;
    struct rf_swim_config config;
    rf_swim_config_init(&config, RF_GOSSIP_LAN);
    config.name = name;
    config.address = address;
    return rf_swim_new(&config, out, 5, now_ns, &swim, nullptr) < 0 ? nullptr : swim;
}

static void hear_alive(struct rf_swim *swim, const char *name, struct rf_address address,
                       uint32_t incarnation)
{
    struct rf_alive alive = {
        .incarnation = incarnation, .node = rf_slice_text(name), .address = address};
    memcpy(alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    rf_swim_alive(swim, now_ns, &alive, false);
}

static int setup(void **)
{
    now_ns = 1000 * MS;
    mover = node_new("mover", old_location, &mover_out);
    other = node_new("other", other_location, &other_out);
    if (mover == nullptr || other == nullptr) {
        return -1;
    }
    hear_alive(mover, "other", other_location, 1);
    hear_alive(other, "mover", old_location, 1);
    return 0;
}

static int teardown(void **)
{
    rf_swim_free(mover);
    rf_swim_free(other);
    rf_records_fini(&mover_out);
    rf_records_fini(&other_out);
    return 0;
}

/* Whether an event of that type has come up since the last call. */
static bool has_event(struct rf_swim *swim, enum rf_swim_event_type type)
{
    struct rf_swim_event event;
    bool is_found = false;
    while (rf_swim_next(swim, &event)) {
        is_found = is_found || event.type == type;
    }
    return is_found;
}

/* Gives the other all packets of the mover, for that long. */
static void gossip_for(uint64_t ms)
{
    for (uint64_t end_ns = now_ns + ms * MS; now_ns < end_ns; now_ns += 10 * MS) {
        struct rf_output output;
        rf_swim_tick(mover, now_ns);
        while (rf_output_next(&mover_out, &output)) {
            if (output.type != RF_OUTPUT_PACKET) {
                continue;
            }
            struct rf_slice part = rf_slice(output.bytes, output.bytes_size);
            if (output.bytes[0] != RF_MESSAGE_COMPOUND) {
                rf_swim_receive(other, now_ns, &new_location, part);
                continue;
            }
            /* type, count, sizes of 16 bits each, then the parts */
            size_t count = output.bytes[1];
            const uint8_t *at = output.bytes + 2 + 2 * count;
            for (size_t i = 0; i < count; i++) {
                size_t size = (size_t)output.bytes[2 + 2 * i] << 8 | output.bytes[3 + 2 * i];
                rf_swim_receive(other, now_ns, &new_location, rf_slice(at, size));
                at += size;
            }
        }
        rf_swim_check(mover);
        rf_swim_check(other);
    }
}

static const struct rf_node *mover_there(void)
{
    return rf_node_table_find(&other->nodes, rf_slice_text("mover"));
}

static void assert_has_moved(void)
{
    assert_int_equal(mover_there()->state, RF_NODE_ALIVE);
    assert_true(rf_address_equal(&mover_there()->address, &new_location));
}

static void others_take_the_new_address_within_a_second(void **)
{
    assert_int_equal(rf_swim_move(mover, now_ns, &new_location, rf_slice_text("tags")), 0);
    gossip_for(1000);
    assert_has_moved();
    assert_true(
        rf_slice_equal_text(rf_slice(mover_there()->meta, mover_there()->meta_size), "tags"));
    assert_false(has_event(other, RF_SWIM_EVENT_CONFLICT));
}

/* A busy host: the node wakes half a second late. */
static void a_node_that_wakes_late_tells_first_that_it_has_left(void **)
{
    assert_int_equal(rf_swim_move(mover, now_ns, &new_location, rf_slice(nullptr, 0)), 0);
    now_ns += 500 * MS; /* no ping is due yet that would piggyback the broadcast */
    gossip_for(1000);
    assert_has_moved();
    assert_false(has_event(other, RF_SWIM_EVENT_CONFLICT));
}

static void own_broadcast_waits_until_all_know_that_it_has_left(void **)
{
    assert_int_equal(rf_swim_move(mover, now_ns, &new_location, rf_slice(nullptr, 0)), 0);
    assert_int_equal(rf_swim_update(mover, now_ns, rf_slice_text("tags")), 0);
    gossip_for(1000);
    assert_has_moved();
    assert_true(
        rf_slice_equal_text(rf_slice(mover_there()->meta, mover_there()->meta_size), "tags"));
    assert_false(has_event(other, RF_SWIM_EVENT_CONFLICT));
}

/* The network was away for so long that the others have given the node up. */
static void others_that_hold_it_for_dead_take_the_new_address_too(void **)
{
    const struct rf_dead dead = {
        .incarnation = 1, .node = rf_slice_text("mover"), .from = rf_slice_text("other")};
    rf_swim_dead(other, now_ns, &dead);
    assert_int_equal(mover_there()->state, RF_NODE_DEAD);
    assert_int_equal(rf_swim_move(mover, now_ns, &new_location, rf_slice(nullptr, 0)), 0);
    gossip_for(1000);
    assert_has_moved();
}

static void who_tells_of_the_old_address_is_no_rival_and_is_told_again(void **)
{
    assert_int_equal(rf_swim_move(mover, now_ns, &new_location, rf_slice(nullptr, 0)), 0);
    struct rf_output output;
    for (int i = 0; i < 500; i++, now_ns += 10 * MS) { /* nobody hears it */
        rf_swim_tick(mover, now_ns);
        while (rf_output_next(&mover_out, &output)) {
        }
    }
    hear_alive(mover, "other", other_location, 2); /* is alive all the same */
    (void)has_event(mover, RF_SWIM_EVENT_CONFLICT);
    assert_true(rf_address_equal(&mover_there()->address, &old_location));
    hear_alive(mover, "mover", old_location, 1);
    assert_false(has_event(mover, RF_SWIM_EVENT_CONFLICT));
    gossip_for(1000);
    assert_has_moved();
}

/* Neither can reach the other by gossip, but the seed has led one to the other. */
static void who_is_called_is_told_where_it_was_called(void **)
{
    const struct rf_address called = {.ip = {10, 0, 0, 9}, .ip_size = 4, .port = 7370};
    assert_int_equal(rf_swim_move(mover, now_ns, &new_location, rf_slice(nullptr, 0)), 0);
    mover->move.rounds_left = 0; /* all were told, and nobody has heard it */
    mover->outbound_peer = called;
    hear_alive(mover, "mover", old_location, 1);
    struct rf_output output;
    int count = 0;
    while (rf_output_next(&mover_out, &output)) {
        if (output.type == RF_OUTPUT_PACKET && rf_address_equal(&output.address, &called)) {
            rf_swim_receive(other, now_ns, &new_location,
                            rf_slice(output.bytes, output.bytes_size));
            count++;
        }
    }
    assert_int_equal(count, 2);
    assert_has_moved();
}

static void an_unknown_peer_with_its_name_is_a_rival_as_before(void **)
{
    assert_int_equal(rf_swim_move(mover, now_ns, &new_location, rf_slice(nullptr, 0)), 0);
    hear_alive(mover, "mover", (struct rf_address){.ip = {10, 0, 0, 9}, .ip_size = 4, .port = 7370},
               1);
    assert_true(has_event(mover, RF_SWIM_EVENT_CONFLICT));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(others_take_the_new_address_within_a_second, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_node_that_wakes_late_tells_first_that_it_has_left, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(own_broadcast_waits_until_all_know_that_it_has_left, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(others_that_hold_it_for_dead_take_the_new_address_too,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(who_tells_of_the_old_address_is_no_rival_and_is_told_again,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(who_is_called_is_told_where_it_was_called, setup, teardown),
        cmocka_unit_test_setup_teardown(an_unknown_peer_with_its_name_is_a_rival_as_before, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
