/* SPDX-License-Identifier: MIT
 *
 * rebalancer.h - what a member does in each round: it smooths its load, decides whether to report
 * it, and whether to disable or enable points. docs/reference/rebalancing.md has the rules.
 *
 * It has neither a clock nor a connection. A load is a cost per minute.
 */
#pragma once

#include "core/balance/meter.h"
#include "core/base/random.h"
#include "core/catalog/catalog.h"

constexpr int RF_REBALANCE_HOLD_ROUNDS_DEFAULT = 30;

/* An exponential moving average that starts as a plain mean. */
struct rf_smoothed {
    double value;
    uint32_t age; /* the samples so far; it saturates */
};

struct rf_rebalancer {
    /* The results, for the member's registration and its meter. */
    uint64_t report; /* 0: none yet */
    char disabled[RF_DISABLED_SIZE_MAX + 1];
    uint64_t arcs[RF_DISABLED_POINTS_MAX]; /* see rf_meter_set_arcs */
    bool is_held, is_off;
    char move[RF_REBALANCING_MOVE_SIZE]; /* the value of RF_REBALANCING_MOVE_KEY, or empty */

    /* private */
    char id[RF_NAME_SIZE_MAX + 1];
    uint32_t hold_rounds;
    struct rf_random random;
    struct rf_smoothed points[RF_DISABLED_POINTS_MAX];
    double remembered[RF_DISABLED_POINTS_MAX]; /* of a disabled point; negative: inherited */
    double inherited_share; /* of the fair load: the guess for an inherited point */
    struct rf_smoothed other, variance;
    uint32_t points_count;   /* the most that it has had, so no later point has a load */
    uint64_t digest;         /* of the group, as of `arcs` */
    size_t pins_count;       /* of the member, as of `arcs` */
    uint32_t held_count;     /* rounds for which it still does nothing */
    uint32_t waited_count;   /* consecutive held rounds since its last move */
    uint32_t recalled_count; /* rounds for which its last recall still counts */
    int streak;              /* steady rounds above the band, or if negative below it */
    uint32_t unlisted_count; /* rounds in which the group has shown another set */
};

/* `inherited` is the valid set of an earlier instance, or NULL. */
void rf_rebalancer_init(struct rf_rebalancer *rebalancer, const char *id, const char *inherited,
                        uint32_t hold_rounds, uint64_t seed);

struct rf_round {
    const struct rf_meter_sample *sample;
    double minutes;               /* that the sample covers; above 0 */
    const struct rf_group *group; /* the member's copy; NULL: it has none, or only reports */
    bool is_current;              /* so is the copy, and it lists this instance */
    bool is_moving;               /* the member sends or awaits a transfer */
};

/* Returns whether `arcs` have changed. If out of memory, it makes no decision. */
bool rf_rebalancer_run(struct rf_rebalancer *rebalancer, const struct rf_round *round);
