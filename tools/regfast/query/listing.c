/* SPDX-License-Identifier: MIT */
#include "tools/regfast/query/listing.h"

#include <stdlib.h>
#include <string.h>

#include "core/balance/load.h"
#include "core/value/meta.h"
#include "tools/common/terminal.h"

constexpr int RUNNING_SHOWN_MAX = 20; /* of one rank, so that the first rows stay on the screen */

enum cli_rank rf_cli_rank(const struct regfast_member *member)
{
    switch (member->state) {
    case REGFAST_MEMBER_FAILED:
        return CLI_RANK_FAILED;
    case REGFAST_MEMBER_LEFT:
        return CLI_RANK_LEFT;
    case REGFAST_MEMBER_DRAINING:
        return rf_cli_is_joining(member) ? CLI_RANK_JOINING : CLI_RANK_DRAINING;
    default:
        return member->health == REGFAST_UNHEALTHY ? CLI_RANK_UNHEALTHY : CLI_RANK_ALIVE;
    }
}

bool rf_cli_matches(const struct rf_member_filter *filter, const struct regfast_member *member)
{
    char meta[RF_META_TEXT_SIZE];
    const struct rf_member whole = rf_cli_with_meta(member, meta);
    return rf_member_filter_matches(filter, &whole);
}

const char *rf_cli_current_meta(const struct regfast_member *member, const char *key)
{
    if (member->state == REGFAST_MEMBER_LEFT || member->state == REGFAST_MEMBER_FAILED) {
        return nullptr;
    }
    for (size_t i = 0; i < member->meta_count; i++) {
        if (strcmp(member->meta[i].key, key) == 0) {
            return member->meta[i].value;
        }
    }
    return nullptr;
}

bool rf_cli_takes_part(const struct regfast_member *member)
{
    char meta[RF_META_TEXT_SIZE];
    const struct rf_member whole = rf_cli_with_meta(member, meta);
    return rf_load_takes_part(&whole);
}

static bool is_departed(enum cli_rank rank)
{
    return rank == CLI_RANK_FAILED || rank == CLI_RANK_LEFT;
}

/* Within a rank, those come first that a limit keeps. */
static int compare_ranks(const void *a, const void *b)
{
    const struct regfast_member *x = *(const struct regfast_member *const *)a;
    const struct regfast_member *y = *(const struct regfast_member *const *)b;
    if (rf_cli_rank(x) != rf_cli_rank(y)) {
        return rf_cli_rank(x) < rf_cli_rank(y) ? -1 : 1;
    }
    if (is_departed(rf_cli_rank(x)) && x->since_ms != y->since_ms) {
        return x->since_ms > y->since_ms ? -1 : 1;
    }
    return strverscmp(x->id, y->id);
}

static int compare_ids(const void *a, const void *b)
{
    return strcmp((*(const struct regfast_member *const *)a)->id,
                  (*(const struct regfast_member *const *)b)->id);
}

static size_t limit_of(const struct cli_options *options, enum cli_rank rank)
{
    if (options->all || rank == CLI_RANK_UNHEALTHY) {
        return SIZE_MAX;
    }
    if (is_departed(rank)) {
        return RF_DEPARTED_LISTED_MAX;
    }
    return !options->json && rf_terminal(stdout).is_tty ? RUNNING_SHOWN_MAX : SIZE_MAX;
}

void rf_cli_listing_init(struct cli_listing *listing, const struct cli_options *options,
                         const struct regfast_member_list *list)
{
    const struct regfast_member **members = rf_alloc(list->count * sizeof(const void *));
    *listing = (struct cli_listing){.members = members};
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        if (rf_cli_matches(&options->filter, list->members[i])) {
            members[count++] = list->members[i];
        }
    }
    qsort((void *)members, count, sizeof(const void *), compare_ranks);
    size_t limit = 0;
    for (size_t i = 0; i < count; i++) {
        const enum cli_rank rank = rf_cli_rank(members[i]);
        limit = listing->counts.matching[rank] == 0 ? limit_of(options, rank) : limit;
        if (listing->counts.matching[rank]++ < limit) {
            members[listing->count++] = members[i];
        } else {
            listing->counts.omitted[rank]++;
        }
    }
    if (options->json) {
        qsort((void *)members, listing->count, sizeof(const void *), compare_ids);
    }
}

void rf_cli_listing_fini(struct cli_listing *listing)
{
    free((void *)listing->members);
}

json_t *rf_cli_json_listing(const struct cli_listing *listing)
{
    json_t *members = json_array();
    for (size_t i = 0; i < listing->count; i++) {
        (void)json_array_append_new(members, rf_cli_json_member(listing->members[i]));
    }
    return members;
}

json_t *rf_cli_json_omitted(const struct cli_listing *listing)
{
    const size_t *omitted = listing->counts.omitted;
    return json_pack("{s:I, s:I}", "failed", (json_int_t)omitted[CLI_RANK_FAILED], "left",
                     (json_int_t)omitted[CLI_RANK_LEFT]);
}

/* "7 unhealthy, 993 alive". Returns their sum. */
static size_t format_counts(const size_t counts[CLI_RANKS_COUNT], char *text, size_t size)
{
    static const char *const names[] = {"unhealthy", "failed", "joining",
                                        "draining",  "alive",  "left"};
    size_t sum = 0;
    size_t used = 0;
    for (size_t i = 0; i < CLI_RANKS_COUNT; i++) {
        if (counts[i] > 0) {
            used += (size_t)snprintf(text + used, size - used, "%s%zu %s", sum > 0 ? ", " : "",
                                     counts[i], names[i]);
        }
        sum += counts[i];
    }
    return sum;
}

void rf_cli_print_omitted(const struct cli_counts *counts)
{
    char matching[CLI_RANKS_COUNT * 40];
    char omitted[CLI_RANKS_COUNT * 40];
    const bool is_tty = rf_terminal(stdout).is_tty;
    (void)fflush(stdout); /* keep the order of the two streams */
    if (format_counts(counts->matching, matching, sizeof(matching)) == 0) {
        fputs(is_tty ? "No member matches.\n" : "", stderr);
    } else if (format_counts(counts->omitted, omitted, sizeof(omitted)) == 0) {
        return;
    } else if (is_tty) {
        fprintf(stderr, "\nIn total: %s.\nNot shown: %s; -all shows them.\n", matching, omitted);
    } else {
        fprintf(stderr, "regfast: not shown: %s; -all shows them\n", omitted);
    }
}
