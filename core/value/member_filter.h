/* SPDX-License-Identifier: MIT
 *
 * member_filter.h - which members a list shows, in the APIs and on the command line.
 */
#pragma once

#include "core/value/member.h"

/* A list has at most this many failed members, and as many that left: the most recent ones. */
constexpr int RF_DEPARTED_LISTED_MAX = 20;

/* Zeroed: any member matches. */
struct rf_member_filter {
    uint32_t states;  /* from rf_member_filter_add_states; a member needs one of them; 0: any */
    const char *meta; /* as in meta.h; a member needs all of its pairs; borrowed */
    bool wants_all;   /* RF_DEPARTED_LISTED_MAX does not apply */
};

/*
 * Adds a comma-separated list of names: those of rf_member_state_name, "healthy" and "unhealthy"
 * for running members, and "drained" for those that an operator has drained.
 * Errors: -EINVAL an unknown or empty name.
 */
[[nodiscard]] int rf_member_filter_add_states(struct rf_member_filter *filter,
                                              struct rf_slice names, struct rf_error *err);

/* Whether it selects by state or metadata. */
static inline bool rf_member_filter_is_set(const struct rf_member_filter *filter)
{
    return filter->states != 0 || filter->meta != nullptr;
}

/* Reads only the member's state, health, reason and metadata. Cost: O(size of its metadata). */
bool rf_member_filter_matches(const struct rf_member_filter *filter,
                              const struct rf_member *member);
