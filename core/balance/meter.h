/* SPDX-License-Identifier: MIT
 *
 * meter.h - adds up the costs of a member's requests by its points, without locks.
 *
 * The points that a member could disable have fixed positions, whatever its weight and whoever else
 * is in the ring. They cut the circle into *cells*, each of which ends at one of them. What the
 * member owns of a cell is at the cell's end, and belongs to one point. So a request needs no ring:
 * one number for each cell says how much of it is owned.
 *
 * Threads: rf_meter_add any; the other functions one at a time.
 */
#pragma once

#include <stdatomic.h>

#include "core/value/disabled.h"

constexpr int RF_METER_COST_MAX = 1000000;

/* What was served in one round. */
struct rf_meter_sample {
    double costs[RF_DISABLED_POINTS_MAX]; /* by the number of the point that owns the key */
    double other_cost;                    /* of all other keys */
    double squares;                       /* the sum of the squares of all costs */
};

struct rf_meter_cell {
    uint64_t position;
    _Atomic(uint64_t) span; /* so many positions, up to and including `position`, are owned */
    _Atomic(uint64_t) owned_cost, other_cost;
    _Atomic(uint64_t) extra_squares; /* cost * cost - cost, which is 0 for the usual cost */
    uint16_t number;                 /* of the point at `position` */
    uint16_t owner;                  /* the number of the point that owns `span` */
};

struct rf_meter {
    struct rf_meter_cell cells[RF_DISABLED_POINTS_MAX]; /* by position */
};

/* Starts without arcs. */
void rf_meter_init(struct rf_meter *meter, const char *id);

/* `cost` is 1..RF_METER_COST_MAX. Cost: one atomic addition, or two if `cost` is not 1.
 * Returns a counter that differs among the requests for one key within a round. */
uint64_t rf_meter_add(struct rf_meter *meter, uint64_t hash, uint32_t cost);

/* Takes the costs since the previous call. */
void rf_meter_take(struct rf_meter *meter, struct rf_meter_sample *ret_sample);

/* arcs[number] is how many positions that point owns, or 0. */
void rf_meter_set_arcs(struct rf_meter *meter, const uint64_t arcs[RF_DISABLED_POINTS_MAX]);
