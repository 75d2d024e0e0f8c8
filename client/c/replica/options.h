/* SPDX-License-Identifier: MIT
 *
 * options.h - reads the option structs of the public API, which may be older or newer than ours.
 */
#pragma once

#include "client/c/regfast.h"
#include "core/wire/wire.h"

#define RF_SIZE_UP_TO(type, last) (offsetof(struct type, last) + sizeof(((struct type *)0)->last))

/* The size of each public struct in the first release of this soname. Later ones may be larger. */
constexpr int RF_OPTIONS_SIZE_MIN = RF_SIZE_UP_TO(regfast_options, max_copy_memory);
constexpr int RF_MATCH_OPTIONS_SIZE_MIN = RF_SIZE_UP_TO(regfast_match_options, cost);
constexpr int RF_REGISTER_OPTIONS_SIZE_MIN =
    offsetof(struct regfast_register_options, exclusive) + sizeof(void *);
constexpr int RF_GOSSIP_OPTIONS_SIZE_MIN = RF_SIZE_UP_TO(regfast_gossip_options, profile);
constexpr int RF_LEASE_OPTIONS_SIZE_MIN = RF_SIZE_UP_TO(regfast_lease_options, no_discovery);
constexpr int RF_WATCH_STATUS_SIZE_MIN = RF_SIZE_UP_TO(regfast_watch_status, fencing_token);
constexpr int RF_EXCLUSIVE_OPTIONS_SIZE_MIN =
    RF_SIZE_UP_TO(regfast_exclusive_options, reports_writes);
constexpr int RF_EXCLUSIVE_STATUS_SIZE_MIN = RF_SIZE_UP_TO(regfast_exclusive_status, conflicts);

/*
 * Copies the caller's option struct, which starts with its size or is NULL, into `known`. Fields
 * that it lacks become zero. Fields beyond `known_size` must be zero. `name` is for the message.
 */
[[nodiscard]] int rf_client_read_options(const char *name, const void *options, size_t size_min,
                                         void *known, size_t known_size, struct rf_error *err);

/* Validates a caller's options, which may be NULL. The result borrows them. Errors: -EINVAL. */
[[nodiscard]] int rf_match_options_read(const struct regfast_match_options *options,
                                        struct rf_match_options *ret_options, struct rf_error *err);
