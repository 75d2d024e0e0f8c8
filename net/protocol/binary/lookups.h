/* SPDX-License-Identifier: MIT
 *
 * lookups.h - the operations of the binary protocol that find the owners of keys.
 */
#pragma once

#include "net/protocol/binary/operations.h"

/* Whether the operation looks up a single key. */
static inline bool rf_binary_is_lookup(uint8_t op)
{
    return op == RF_WIRE_MATCH || op == RF_WIRE_MATCH_WITH || op == RF_WIRE_OWNERS ||
           op == RF_WIRE_OWNERS_ACROSS_ZONES;
}

/*
 * Authorizes, answers, counts and consumes the lookup `first`, which is next in the input, and some
 * of the lookups that follow it. The turn must not be over. A lookup that is invalid, is forbidden
 * or has no owner goes to `dispatch` (answer_one in binary.c), which must do all that with
 * rf_binary_fail_lookup as its handler. Returns the result of the last request.
 */
enum answer rf_binary_answer_lookups(struct run *run, const struct request *first,
                                     rf_binary_handler *dispatch);

rf_binary_handler rf_binary_fail_lookup, rf_binary_answer_match_many;
