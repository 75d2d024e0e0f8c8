/* SPDX-License-Identifier: MIT
 *
 * load.h - what the load reports of a group say together. docs/reference/rebalancing.md has the
 * definitions. A load is a cost per minute.
 */
#pragma once

#include "core/catalog/catalog.h"

struct rf_load_report {
    double load;
    uint32_t weight; /* at least 1 */
};

/* Whether the member's report counts in the mean. No other member is given load. */
bool rf_load_takes_part(const struct rf_member *member);

/*
 * The mean load for each unit of weight, or 0 without reports. It is a trimmed mean, so that an
 * untrue report cannot move it. Sorts `reports`.
 */
double rf_load_mean(struct rf_load_report *reports, size_t count);

/* The same for the members that take part; also 0 if out of memory. Cost: sorts them. */
double rf_group_load_mean(const struct rf_group *group);

/* Whether a change of a running member disables or enables points. Either may be NULL. */
bool rf_load_is_move(const struct rf_member *before, const struct rf_member *after);

constexpr int RF_LOAD_MOVE_TEXT_SIZE = 280;
constexpr int RF_LOAD_UNKNOWN = -1;

/*
 * Describes such a move, with the loads of `group`, which is the version before it. *mean saves
 * work among the moves of one version: start it with RF_LOAD_UNKNOWN. Returns `ret_text`.
 */
const char *rf_load_describe_move(const struct rf_group *group, const struct rf_member *before,
                                  const struct rf_member *after, double *mean,
                                  char ret_text[RF_LOAD_MOVE_TEXT_SIZE]);
