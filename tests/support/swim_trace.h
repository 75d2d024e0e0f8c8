/* SPDX-License-Identifier: MIT
 *
 * swim_trace.h - a SWIM state machine named "me", with its outputs and events rendered as text.
 * Each SWIM unit test includes it once.
 */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/envelope/packet.h"
#include "gossip/swim/private.h"
#include "tests/support/gossip_check.h"
#include "tests/support/gossip_codec.h"

#define MS UINT64_C(1000000)

static struct rf_swim *swim;
static struct rf_records out; /* outputs for the driver */
static uint64_t now_ns;
static char trace[4096];
static struct rf_packet packet;

static char declared_dead[64]; /* the last dead notice, as "NAME by NAME" */
static const struct rf_address anywhere = {.ip = {10, 0, 0, 250}, .ip_size = 4, .port = 1};

/* Node "x" lives at 10.0.0.x:7946. */
static inline struct rf_address address_of(const char *name)
{
    return (struct rf_address){.ip = {10, 0, 0, (uint8_t)name[0]}, .ip_size = 4, .port = 7946};
}

static inline int setup(void **)
{
    struct rf_swim_config config;
    rf_swim_config_init(&config, RF_GOSSIP_LAN);
    config.name = "me";
    config.address = address_of("m");
    now_ns = 1000 * MS;
    assert_int_equal(rf_swim_new(&config, &out, 5, now_ns, &swim, nullptr), 0);
    swim->reverse_syncs_left = 0; /* the source of messages: an unknown peer */
    rf_records_clear(&swim->events);
    return 0;
}

static inline int teardown(void **)
{
    rf_swim_free(swim);
    rf_records_fini(&out);
    return 0;
}

static inline void write_trace(const char *what, char separator, const char *whom)
{
    size_t length = strlen(trace);
    snprintf(trace + length, sizeof(trace) - length, "%s%c%s ", what, separator, whom);
}

static inline void trace_packet(const struct rf_output *output)
{
    static const struct rf_envelope envelope;
    assert_int_equal(rf_packet_open(&packet, &envelope, output->bytes, output->bytes_size), 0);
    struct rf_slice part;
    char to[2] = {(char)output->address.ip[3], 0};
    while (rf_packet_next(&packet, &part)) {
        const char *name = rf_message_type_name(part.data[0]);
        write_trace(name, '>', to);
    }
}

/* Returns the outputs and events since the last call, as text. */
static inline const char *outputs(void)
{
    static const char *const event_names[] = {
        [RF_SWIM_EVENT_JOIN] = "join",         [RF_SWIM_EVENT_LEAVE] = "leave",
        [RF_SWIM_EVENT_UPDATE] = "update",     [RF_SWIM_EVENT_CONFLICT] = "conflict",
        [RF_SWIM_EVENT_USER] = "user",         [RF_SWIM_EVENT_LEFT] = "left",
        [RF_SWIM_EVENT_PUSH_PULL] = "pushPull"};
    trace[0] = 0;
    struct rf_swim_event event;
    while (rf_swim_next(swim, &event)) {
        const char *name = (const char *)event.name.data;
        if (event.type != RF_SWIM_EVENT_NOTICE) {
            write_trace(event_names[event.type], ':', name);
        } else if (event.notice == RF_NOTICE_DEAD) {
            snprintf(declared_dead, sizeof(declared_dead), "%s by %s", name, event.text);
        }
    }
    struct rf_output output;
    while (rf_output_next(&out, &output)) {
        char to[2] = {(char)output.address.ip[3], 0};
        if (output.type == RF_OUTPUT_PACKET) {
            trace_packet(&output);
        } else {
            write_trace("tcp-ping", '>', to);
        }
    }
    rf_records_clear(&out);
    rf_swim_check(swim);
    size_t length = strlen(trace);
    trace[length > 0 ? length - 1 : 0] = 0;
    return trace;
}

static inline const char *receive_from(const struct rf_address *from,
                                       const struct rf_message *message)
{
    uint8_t bytes[2048];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    assert_true(rf_message_encode(message, &packer) > 0);
    rf_swim_receive(swim, now_ns, from, rf_packer_slice(&packer));
    return outputs();
}

static inline const char *receive(const struct rf_message *message)
{
    return receive_from(&anywhere, message);
}

static inline struct rf_message alive(const char *name, uint32_t incarnation)
{
    struct rf_message message = {.type = RF_MESSAGE_ALIVE,
                                 .alive = {.incarnation = incarnation,
                                           .node = rf_slice_text(name),
                                           .address = address_of(name)}};
    memcpy(message.alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    return message;
}

static inline const char *hear_alive(const char *name, uint32_t incarnation)
{
    struct rf_message message = alive(name, incarnation);
    return receive(&message);
}

static inline void hear_registry(const char *name)
{
    struct rf_message message = alive(name, 1);
    message.alive.meta = rf_slice_text("\377\202\245group\256registry-group\254peer-version\2411");
    receive(&message);
}

static inline const char *hear_suspect(const char *name, uint32_t incarnation, const char *from)
{
    struct rf_message message = {
        .type = RF_MESSAGE_SUSPECT,
        .suspect = {incarnation, rf_slice_text(name), rf_slice_text(from)}};
    return receive(&message);
}

static inline const char *hear_dead(const char *name, uint32_t incarnation, const char *from)
{
    struct rf_message message = {.type = RF_MESSAGE_DEAD,
                                 .dead = {incarnation, rf_slice_text(name), rf_slice_text(from)}};
    return receive(&message);
}

static inline struct rf_node *node(const char *name)
{
    return rf_node_table_find(&swim->nodes, rf_slice_text(name));
}

/* No gossip, so that packets in a trace are those of the rule at hand. */
static inline void drain_queue(void)
{
    rf_broadcast_fini(&swim->queue);
    rf_broadcast_init(&swim->queue, 100, 1400, 1);
}

static inline void tick_at(uint64_t at_ns)
{
    now_ns = at_ns;
    rf_swim_tick(swim, now_ns);
}

/* Merges a state from `peer`, which this node connected to; an empty address means an incoming
 * stream. */
static inline int merge_from(struct rf_address peer, const struct rf_push_node_state *states,
                             size_t count)
{
    uint8_t bytes[4096];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    for (size_t i = 0; i < count; i++) {
        assert_true(rf_push_node_state_encode(&states[i], &packer) > 0);
    }
    struct rf_stream_message message = {
        .type = RF_MESSAGE_PUSH_PULL,
        .push_pull = {.header = {.nodes_count = count}, .nodes = rf_packer_slice(&packer)}};
    return rf_swim_merge(swim, now_ns, &peer, false, &message, nullptr);
}

static inline int merge(const struct rf_push_node_state *states, size_t count)
{
    return merge_from((struct rf_address){}, states, count);
}

static inline struct rf_push_node_state state_of(const char *name, uint32_t incarnation,
                                                 uint32_t state)
{
    struct rf_push_node_state result = {.name = rf_slice_text(name),
                                        .address = address_of(name),
                                        .incarnation = incarnation,
                                        .state = state};
    memcpy(result.vsn, rf_vsn_ours, RF_VSN_SIZE);
    return result;
}

/* Starts a probe of the only other node, "a"; "b" can help unless it is NULL. */
static inline void start_probe(const char *helper)
{
    hear_alive("a", 1);
    drain_queue();
    swim->gossip_at_ns = swim->push_pull_at_ns = swim->catch_up_at_ns = UINT64_MAX;
    tick_at(swim->probe_at_ns);
    assert_string_equal(outputs(), "ping>a");
    if (helper != nullptr) {
        hear_alive(helper, 1);
        drain_queue();
    }
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
