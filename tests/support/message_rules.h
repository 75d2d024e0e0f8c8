/* SPDX-License-Identifier: MIT
 *
 * message_rules.h - the rules that every gossip message we send must meet, for simulations and
 * fuzzers. The check parses the bytes again, independently of the code that wrote them.
 */
#pragma once

#include <stdint.h>

#include "core/base/slice.h"
#include "core/encoding/address.h"

constexpr int MESSAGE_RULES_NAMES_MAX = 256;

/* The addresses sent to a peer, by node name. A zeroed struct is empty. */
struct message_rules_view {
    uint64_t names[MESSAGE_RULES_NAMES_MAX]; /* hashes */
    struct rf_address addresses[MESSAGE_RULES_NAMES_MAX];
    size_t count;
};

/* Checks the message of an RF_OUTPUT_PACKET, including compounds, or a complete stream message.
 * `view` may be NULL. Returns the first violated rule, or NULL. */
const char *message_rules_check_packet(struct message_rules_view *view, struct rf_slice message);
const char *message_rules_check_stream(struct message_rules_view *view, struct rf_slice message);

/* If a rule is broken: prints it with the bytes, and aborts. */
void message_rules_assert_packet(struct message_rules_view *view, const uint8_t *bytes,
                                 size_t size);
void message_rules_assert_stream(struct message_rules_view *view, const uint8_t *bytes,
                                 size_t size);
