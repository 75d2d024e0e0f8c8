/* SPDX-License-Identifier: MIT
 *
 * group.h - the ring of a group, built here from what a registry says of its members.
 */
#ifndef RF_TOOLS_REGFAST_RING_GROUP_H
#define RF_TOOLS_REGFAST_RING_GROUP_H

#include "core/catalog/weighted.h"
#include "tools/regfast/program.h"

/* Ended by rf_cli_ring_free. */
struct cli_ring {
    const char *group; /* borrowed */
    struct rf_placement_spec spec;
    char *server;                          /* who has said so */
    struct regfast_member_list *list;      /* all members */
    const struct regfast_member **in_ring; /* [members_count], by id */
    struct rf_weighted_member *members;    /* the same, as rules take them */
    size_t members_count;
    struct rf_weighted_ring placed; /* of `members` */
};

/* Asks a registry for the group. Returns an exit code, and has printed why if it is not CLI_OK:
 * then there is nothing to free. */
int rf_cli_ring_load(const struct cli_options *options, const char *group,
                     struct cli_ring *ret_ring);
void rf_cli_ring_free(struct cli_ring *ring);

/* The member of that id, in the ring or not; NULL: there is none. */
const struct regfast_member *rf_cli_ring_find(const struct cli_ring *ring, const char *id);

/* Positions (core/ring/arcs.h) as a part of the circle: a number 0..1; a text of the exact number
 * in hexadecimal, at most 17 digits; per cent for people. */
double rf_cli_share(unsigned __int128 positions);
json_t *rf_cli_json_positions(unsigned __int128 positions);

#endif
