/* SPDX-License-Identifier: MIT
 *
 * test_message_rules.c - tests/support/message_rules.h accepts good messages, and names the rule
 * that another one breaks.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "gossip/codec/message.h"
#include "gossip/codec/serf_message.h"
#include "tests/support/message_rules.h"

static uint8_t bytes[4096];

static struct rf_message alive(void)
{
    struct rf_message message = {
        .type = RF_MESSAGE_ALIVE,
        .alive = {.incarnation = 1,
                  .node = rf_slice_text("n"),
                  .address = {.ip = {10, 0, 0, 1}, .ip_size = 4, .port = 7946}}};
    memcpy(message.alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    return message;
}

static const char *verdict(struct message_rules_view *view, const struct rf_message *message)
{
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    assert_true(rf_message_encode(message, &packer) > 0);
    return message_rules_check_packet(view, rf_packer_slice(&packer));
}

/* An alive whose version vector has `size` bytes, written by hand: our encoder cannot. */
static const char *verdict_on_vsn(const uint8_t *vsn, uint8_t size)
{
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    rf_pack_byte(&packer, RF_MESSAGE_ALIVE);
    rf_pack_map(&packer, 6);
    rf_pack_raw(&packer, rf_slice_text("Addr"));
    rf_pack_raw(&packer, rf_slice("\x0a\x00\x00\x01", 4));
    rf_pack_raw(&packer, rf_slice_text("Incarnation"));
    rf_pack_uint(&packer, 1);
    rf_pack_raw(&packer, rf_slice_text("Meta"));
    rf_pack_nil(&packer);
    rf_pack_raw(&packer, rf_slice_text("Node"));
    rf_pack_raw(&packer, rf_slice_text("n"));
    rf_pack_raw(&packer, rf_slice_text("Port"));
    rf_pack_uint(&packer, 7946);
    rf_pack_raw(&packer, rf_slice_text("Vsn"));
    rf_pack_raw(&packer, rf_slice(vsn, size));
    return message_rules_check_packet(nullptr, rf_packer_slice(&packer));
}

static void the_version_vector_has_six_bytes_in_order(void **)
{
    static const uint8_t longer[RF_VSN_SIZE + 1] = {1, 5, 2, 2, 5, 4};
    assert_null(verdict_on_vsn(longer, RF_VSN_SIZE));
    assert_string_equal(verdict_on_vsn(longer, RF_VSN_SIZE + 1),
                        "the version vector has six bytes");
    static const uint8_t bad[][RF_VSN_SIZE] = {
        {0, 5, 2, 2, 5, 4}, {1, 0, 2, 2, 5, 4}, {3, 2, 2, 2, 5, 4}};
    for (size_t i = 0; i < RF_COUNTOF(bad); i++) {
        assert_non_null(verdict_on_vsn(bad[i], RF_VSN_SIZE));
    }
}

static void an_address_keeps_its_form(void **)
{
    struct message_rules_view view = {};
    struct rf_message message = alive();
    assert_null(verdict(&view, &message));
    message.alive.address = (struct rf_address){
        .ip = {[10] = 0xff, [11] = 0xff, 10, 0, 0, 1}, .ip_size = 16, .port = 7946};
    assert_non_null(verdict(&view, &message));
    message.alive.node = rf_slice_text("another");
    assert_null(verdict(&view, &message));
}

static void the_incarnation_has_a_limit(void **)
{
    struct rf_message message = alive();
    message.alive.incarnation = UINT32_MAX - (1u << 20);
    assert_null(verdict(nullptr, &message));
    message.alive.incarnation++;
    assert_non_null(verdict(nullptr, &message));
}

static const char *verdict_on_query(const char *name, struct rf_slice filters,
                                    struct rf_slice payload)
{
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_serf_message message = {
        .type = RF_SERF_QUERY,
        .query = {.name = rf_slice_text(name), .filters = filters, .payload = payload}};
    rf_pack_byte(&packer, RF_MESSAGE_USER);
    assert_true(rf_serf_message_encode(&message, &packer) > 0);
    return message_rules_check_packet(nullptr, rf_packer_slice(&packer));
}

/* The first filter of each query selects no node, so that no receiver would act on it. */
static void filters_have_a_type_and_changes_of_keys_a_payload(void **)
{
    const struct rf_slice nobody = rf_slice("\x91\xa2\x00\x90", 4);
    const struct rf_slice two_filters = rf_slice("\x92\xa2\x00\x90\xa0", 5);
    const struct rf_slice nothing = rf_slice(nullptr, 0);
    assert_null(verdict_on_query("deploy", nobody, nothing));
    assert_non_null(verdict_on_query("deploy", two_filters, nothing));
    static const char *const names[] = {"_serf_install-key", "_serf_use-key", "_serf_remove-key"};
    for (size_t i = 0; i < 3; i++) {
        assert_non_null(verdict_on_query(names[i], nobody, nothing));
        assert_null(verdict_on_query(names[i], nobody, rf_slice_text("\x07\x81\xa3Key\xa1k")));
    }
}

static const char *verdict_on_push_pull(uint64_t nodes_count, uint64_t state_size)
{
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_push_pull_header header = {.nodes_count = nodes_count, .user_state_size = state_size};
    assert_true(rf_push_pull_header_encode(&header, &packer) > 0);
    struct rf_push_node_state node = {.name = rf_slice_text("n"),
                                      .address = {.ip = {10, 0, 0, 1}, .ip_size = 4, .port = 1},
                                      .incarnation = 1};
    memcpy(node.vsn, rf_vsn_ours, RF_VSN_SIZE);
    assert_true(rf_push_node_state_encode(&node, &packer) > 0);
    rf_pack_bytes(&packer, rf_slice_text("\x02\x80"));
    return message_rules_check_stream(nullptr, rf_packer_slice(&packer));
}

static void a_stream_holds_what_its_header_says(void **)
{
    assert_null(verdict_on_push_pull(1, 2));
    assert_non_null(verdict_on_push_pull(2, 2));
    assert_non_null(verdict_on_push_pull(0, 2));
    assert_non_null(verdict_on_push_pull(1, 3));
    assert_non_null(message_rules_check_stream(nullptr, rf_slice(nullptr, 0)));
    assert_non_null(message_rules_check_stream(nullptr, rf_slice_text("\x06\x80")));
    assert_non_null(message_rules_check_stream(nullptr, rf_slice_text("\x20\x80")));
}

static void a_packet_has_a_type_and_all_its_parts(void **)
{
    static const uint8_t parts_none[] = {RF_MESSAGE_COMPOUND, 0};
    static const uint8_t part_cut[] = {RF_MESSAGE_COMPOUND, 1, 0, 9, 0};
    assert_non_null(message_rules_check_packet(nullptr, rf_slice(nullptr, 0)));
    assert_non_null(message_rules_check_packet(nullptr, rf_slice(parts_none, sizeof(parts_none))));
    assert_non_null(message_rules_check_packet(nullptr, rf_slice(part_cut, sizeof(part_cut))));
    assert_non_null(message_rules_check_packet(nullptr, rf_slice_text("\x06\x80")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_version_vector_has_six_bytes_in_order),
        cmocka_unit_test(an_address_keeps_its_form),
        cmocka_unit_test(the_incarnation_has_a_limit),
        cmocka_unit_test(filters_have_a_type_and_changes_of_keys_a_payload),
        cmocka_unit_test(a_stream_holds_what_its_header_says),
        cmocka_unit_test(a_packet_has_a_type_and_all_its_parts),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
