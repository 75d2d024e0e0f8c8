/* SPDX-License-Identifier: MIT
 *
 * group.h - builds a group's ring locally, from the member list of a registry.
 */
#pragma once

#include "core/catalog/weighted.h"
#include "tools/regfast/program.h"

/* Free with rf_cli_ring_free, also after a failure. */
struct cli_ring {
    const char *group; /* borrowed */
    struct rf_placement_spec spec;
    char *server;                          /* the registry that answered */
    struct regfast_member_list *list;      /* all members */
    const struct regfast_member **in_ring; /* [members_count], sorted by id */
    struct rf_weighted_member *members;    /* the same members, as input for the placement */
    size_t members_count;
    struct rf_weighted_ring placed; /* built from `members` */
};

/* Fetches the group and builds its ring. Returns an exit code, as cli_run does. */
int rf_cli_ring_load(const struct cli_options *options, const char *group, struct cli_ring *ring);
void rf_cli_ring_free(struct cli_ring *ring);

/* A ring after changes. Lives until the process exits. */
struct cli_next_ring {
    struct rf_weighted_member *members; /* unordered; they borrow their strings */
    size_t members_count;
    struct rf_weighted_ring placed;
};

struct cli_pin {
    uint64_t position;
    const char *id; /* NULL: the pin is lifted */
};

struct cli_ring_changes {
    /* They override the next weights, and may add members, which are healthy. */
    const struct rf_weighted_member *members;
    size_t members_count;
    const struct cli_pin *pins; /* with distinct positions */
    size_t pins_count;
};

/* Builds the ring in which all members have their next weights, after further changes. Returns an
 * exit code, as cli_run does. */
int rf_cli_next_ring_build(const struct cli_ring *ring, const struct cli_ring_changes *changes,
                           struct cli_next_ring *next);

/* Finds a member, in the ring or not. Returns NULL if there is none. */
const struct regfast_member *rf_cli_ring_find(const struct cli_ring *ring, const char *id);

/*
 * Convert a number of ring positions (core/ring/arcs.h) to a fraction 0..1, and to an exact
 * hexadecimal string of at most 17 digits.
 */
double rf_cli_share(unsigned __int128 positions);
json_t *rf_cli_json_positions(unsigned __int128 positions);
