/* SPDX-License-Identifier: MIT
 *
 * decision.h - chooses the points that a member disables or enables, from loads alone.
 *
 * docs/reference/rebalancing.md defines the result, and tests/vectors/rebalancing has examples.
 * A load is a cost per minute.
 */
#pragma once

#include "core/balance/load.h"

/* Fractions of the mean: the band within which a member does nothing, and a significant change. */
#define RF_LOAD_BAND_ABOVE 0.10
#define RF_LOAD_BAND_BELOW 0.05
#define RF_LOAD_STEP 0.05

/* A point that the member may disable, or may enable. */
struct rf_decision_point {
    uint32_t number;
    bool is_disabled;
    double load;       /* of its keys; if it is disabled, as remembered */
    size_t peer;       /* who would get its keys, or has them: an index into `peers` */
    bool is_inherited; /* so its load is a guess */
};

/* Another member that takes part. */
struct rf_decision_peer {
    struct rf_load_report report;
    double given;    /* by this decision; start with 0 */
    double received; /* the remembered load of the disabled points that it has; start with 0 */
};

struct rf_decision {
    double mean;       /* see rf_load_mean */
    double load;       /* of the member */
    double noise;      /* by how much that may be wrong */
    uint32_t weight;   /* of the member */
    uint32_t start;    /* random: the number from which disabled points are tried */
    bool has_recalled; /* the member has recently recalled points */
    bool is_recall;    /* set by rf_decide: it takes all points back from failing peers */
    struct rf_decision_point *points; /* in any order; rf_decide reorders them */
    size_t points_count;
    struct rf_decision_peer *peers;
};

/* 1 if the member's load is above the band, -1 if it is below, and otherwise 0. */
int rf_decision_side(const struct rf_decision *decision);

/* Writes the numbers of the points to disable, or of those to enable, and returns their count. */
size_t rf_decide(struct rf_decision *decision, uint32_t *ret_numbers);
