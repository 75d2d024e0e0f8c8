/* SPDX-License-Identifier: MIT
 *
 * meta.h - a member's metadata: string pairs in one canonical string.
 *
 * The string is "key=value\n" for each pair, sorted bytewise by key, or NULL if there is no pair.
 * Equal metadata therefore has equal strings. Keys and values are UTF-8 without control characters.
 * Keys are unique, not empty, and contain no "=".
 *
 * A member's next weight travels as one such pair. So every source carries it, and registries and
 * clients that do not know it pass it on. The APIs show it as a field of its own.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/slice.h"

#define RF_NEXT_WEIGHT_KEY "next-weight"
#define RF_SLOW_START_KEY "slow-start-percent"
#define RF_ZONE_KEY "zone"
/* Marks an exclusive member. Its value is one of these two words, or a share of the group's keys.
 */
#define RF_HANDOVER_KEY "exclusive-handover"
#define RF_HANDOVER_JOINING "joining"
#define RF_HANDOVER_EMPTY "empty"
/* The further keys of an exclusive member: docs/reference/exclusive-handover.md. */
#define RF_HANDOVER_VERSION_KEY "exclusive-version"
#define RF_HANDOVER_SECRET_KEY "exclusive-secret"
#define RF_HANDOVER_PROBLEM_KEY "exclusive-problem"
/* What a member tells operators about its load: docs/reference/rebalancing.md. */
#define RF_LARGEST_KEY_KEY "largest-key-percent"
#define RF_REBALANCING_STATE_KEY "rebalancing-state"
#define RF_REBALANCING_MOVE_KEY "rebalancing-move"

constexpr int RF_NO_NEXT_WEIGHT = -1;
/* the longest value, with its NUL */
constexpr int RF_HANDOVER_STATUS_SIZE = sizeof(RF_HANDOVER_JOINING);
constexpr int RF_HANDOVER_PROBLEM_SIZE = 256; /* likewise */
constexpr int RF_REBALANCING_MOVE_SIZE = 280; /* a number and an id */
constexpr int RF_META_BYTES_MAX = 4096;       /* bytes of all keys and values */
constexpr int RF_META_PAIRS_MAX = 256;
constexpr int RF_ZONE_SIZE = 256; /* of a zone's name and NUL: one length byte on the wire */
/* of the string and NUL */
constexpr int RF_META_TEXT_SIZE = RF_META_BYTES_MAX + 2 * RF_META_PAIRS_MAX + 1;

struct rf_meta_pair {
    struct rf_slice key;
    struct rf_slice value;
};

/* Validates one pair, apart from its size. Errors: -EINVAL. */
[[nodiscard]] int rf_meta_pair_check(struct rf_meta_pair pair, struct rf_error *err);

/* Splits a user's "KEY=VALUE" at the first "=". *ret_pair borrows from `text`. Errors: -EINVAL. */
[[nodiscard]] int rf_meta_pair_parse(const char *text, struct rf_meta_pair *ret_pair,
                                     struct rf_error *err);

/*
 * Sorts `pairs` in place and writes their canonical string to `buffer`. *ret_meta is `buffer`, or
 * NULL if `count` is 0.
 * Errors: -EINVAL an invalid or duplicate key, an invalid value, or a limit above.
 */
[[nodiscard]] int rf_meta_build(struct rf_meta_pair *pairs, size_t count,
                                char buffer[RF_META_TEXT_SIZE], const char **ret_meta,
                                struct rf_error *err);

/* Validates a string from outside. NULL is valid, "" is not. Errors: -EINVAL. */
[[nodiscard]] int rf_meta_check(const char *meta, struct rf_error *err);

/*
 * Reads the pair at *at and advances *at. Returns false at the end, and if *at is NULL.
 *
 *   struct rf_meta_pair pair;
 *   for (const char *at = meta; rf_meta_next(&at, &pair);) { ... }
 */
bool rf_meta_next(const char **at, struct rf_meta_pair *ret_pair);

/* The pairs as NUL-terminated strings, which point into `text`. About 9 KiB. */
struct rf_meta_strings {
    size_t count;
    char *keys[RF_META_PAIRS_MAX];
    char *values[RF_META_PAIRS_MAX];
    char text[RF_META_TEXT_SIZE];
};

/* `meta` must be valid. Leaves out a valid next weight. */
void rf_meta_split(const char *meta, struct rf_meta_strings *ret_strings);

/* Copies the zone of valid metadata, or "" if it has none. Returns `zone`. */
const char *rf_meta_zone(const char *meta, char zone[RF_ZONE_SIZE]);

/* The value of a key in valid metadata, or an empty slice. */
struct rf_slice rf_meta_value(const char *meta, const char *key);

/* The same as an integer in 0..65535, or -1 if it is absent or has another value. */
int32_t rf_meta_number(const char *meta, const char *key);

/* The value of RF_HANDOVER_KEY in valid metadata. It is absent unless the member is exclusive. */
struct rf_slice rf_meta_handover_status(const char *meta);

/* Whether valid metadata has a value for RF_HANDOVER_VERSION_KEY. */
bool rf_meta_has_handover_version(const char *meta);

/* Validates the name of a zone, which may be empty. Errors: -EINVAL. */
[[nodiscard]] int rf_zone_check(struct rf_slice zone, struct rf_error *err);

/* The next weight, 0..65535, or RF_NO_NEXT_WEIGHT if its pair is absent or has another value. */
int32_t rf_meta_next_weight(const char *meta);

/* The percentage of its weight that a member has during a slow start, 1..99, or else 100. */
uint32_t rf_meta_slow_start_percent(const char *meta);

/* Returns valid metadata with one more pair, in `buffer`, which `meta` may be in. It returns `meta`
 * itself if the value is empty or 0, and if `meta` has no room or has the key already. */
const char *rf_meta_add_optional(const char *meta, const char *key, const char *value,
                                 char buffer[RF_META_TEXT_SIZE]);
const char *rf_meta_add_percent(const char *meta, const char *key, uint32_t percent,
                                char buffer[RF_META_TEXT_SIZE]);

/*
 * Adds a next weight, which may be RF_NO_NEXT_WEIGHT, to a user's valid metadata. `meta` may be in
 * `buffer`; the result is as for rf_meta_build.
 * Errors: -EINVAL `meta` has that key itself, or no room for it.
 */
[[nodiscard]] int rf_meta_add_next_weight(const char *meta, int32_t next_weight,
                                          char buffer[RF_META_TEXT_SIZE], const char **ret_meta,
                                          struct rf_error *err);

/* The same, and adds the status and the problem of an exclusive member unless they are NULL. */
[[nodiscard]] int rf_meta_add_handover(const char *meta, int32_t next_weight, const char *status,
                                       const char *problem, char buffer[RF_META_TEXT_SIZE],
                                       const char **ret_meta, struct rf_error *err);

/* Adds those pairs of an exclusive member that never change, in the same way.
 * Errors: -EINVAL `meta` has one of that member's keys, or no room for all of them. */
[[nodiscard]] int rf_meta_add_exclusive(const char *meta, bool has_secret,
                                        char buffer[RF_META_TEXT_SIZE], const char **ret_meta,
                                        struct rf_error *err);
