/* SPDX-License-Identifier: MIT
 *
 * listing.h - which members of a group a command prints, and in what order.
 */
#pragma once

#include "tools/regfast/program.h"

/* In the order in which members are printed. */
enum cli_rank {
    CLI_RANK_UNHEALTHY, /* and not draining, which explains a failing check */
    CLI_RANK_FAILED,
    CLI_RANK_JOINING,
    CLI_RANK_DRAINING,
    CLI_RANK_ALIVE, /* or leaving */
    CLI_RANK_LEFT,
};

constexpr int CLI_RANKS_COUNT = CLI_RANK_LEFT + 1;

/* Of the members that match the filter. */
struct cli_counts {
    size_t matching[CLI_RANKS_COUNT];
    size_t omitted[CLI_RANKS_COUNT]; /* of those, the ones that only -all prints */
};

struct cli_listing {
    const struct regfast_member **members; /* borrowed from the list */
    size_t count;
    struct cli_counts counts;
};

enum cli_rank rf_cli_rank(const struct regfast_member *member);
bool rf_cli_matches(const struct rf_member_filter *filter, const struct regfast_member *member);

/* See rf_load_takes_part. */
bool rf_cli_takes_part(const struct regfast_member *member);

/* The value of a metadata key, or NULL. A member that has left or failed has none. */
const char *rf_cli_current_meta(const struct regfast_member *member, const char *key);

/*
 * Selects the members that match the filter of `options`. Without -all, departed members are
 * limited as in the APIs, and a terminal also gets a limited number of alive and draining ones.
 * They are sorted by rank; then departed members newest first, and the others in natural order
 * (web-2 before web-10). With -json they are sorted by id, as in the APIs.
 */
void rf_cli_listing_init(struct cli_listing *listing, const struct cli_options *options,
                         const struct regfast_member_list *list);
void rf_cli_listing_fini(struct cli_listing *listing);

json_t *rf_cli_json_listing(const struct cli_listing *listing);
json_t *rf_cli_json_omitted(const struct cli_listing *listing);

/* Says on standard error what was omitted, if anything. A terminal also learns that none match. */
void rf_cli_print_omitted(const struct cli_counts *counts);
