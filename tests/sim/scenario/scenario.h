/* SPDX-License-Identifier: MIT
 *
 * scenario.h - the interface of regsim's scenarios.
 *
 * A scenario is a function in its own file in this directory, and a line in scenarios.c. It runs
 * one simulation per seed, and adds figures and their targets to run->report.
 */
#pragma once

#include "tests/sim/cluster/cluster.h"
#include "tests/sim/report.h"

struct rf_run;

struct rf_scenario {
    const char *name; /* of a-z and - */
    const char *what; /* a sentence */
    void (*run)(struct rf_run *run);
    /* Defaults of --members, --seeds and --duration. 0: the option does not apply. */
    size_t members;
    size_t seeds;
    uint64_t duration_s;
};

extern const struct rf_scenario rf_scenarios[];
extern const size_t rf_scenarios_count;

const struct rf_scenario *rf_scenario_find(const char *name); /* NULL: none */

struct rf_run {
    const struct rf_scenario *scenario;
    size_t members;
    bool has_members; /* --members was given: scenarios of several sizes run that one only */
    size_t seeds;
    uint64_t seed; /* the first; the others follow */
    uint64_t duration_ns;
    bool has_progress;
    struct rf_report report;
    /* sums over all simulations, kept by rf_run_end */
    double virtual_s;
    double node_hours;
    uint64_t events;
    uint64_t trace;
    int64_t blocks; /* allocations when the simulation started */
};

/* The seed of simulation `i` of the run. */
uint64_t rf_run_seed(const struct rf_run *run, size_t i);

/* Starts a simulation with that seed (LAN defaults, fast and perfect network). */
void rf_run_begin(struct rf_run *run, struct rf_sim *sim, uint64_t seed);

/* Ends the simulation: adds it to the totals, frees it, and asserts that nothing leaked. A scenario
 * must free its own allocations first, except for samples and the report. */
void rf_run_end(struct rf_run *run, struct rf_sim *sim);

/* Overwrites the progress line on the terminal: "done/all text". */
__attribute__((format(printf, 4, 5))) void rf_run_progress(const struct rf_run *run, size_t done,
                                                           size_t all, const char *format, ...);

/* Figures: "what" is formatted. */
#define rf_run_figure(run, value, unit, ...) \
    rf_report_row(&(run)->report, value, unit, RF_AIM_NONE, 0, __VA_ARGS__)
#define rf_run_at_most(run, value, unit, bound, ...) \
    rf_report_row(&(run)->report, value, unit, RF_AIM_AT_MOST, bound, __VA_ARGS__)
#define rf_run_at_least(run, value, unit, bound, ...) \
    rf_report_row(&(run)->report, value, unit, RF_AIM_AT_LEAST, bound, __VA_ARGS__)

/* ---- common setup and teardown ---- */

/* Adds `count` nodes with complete views, and timers at random phases. */
void rf_run_formed(struct rf_sim *sim, size_t count);

/* Ends all faults and pauses, and runs until all views are equal. Returns the time in seconds, or
 * INFINITY after `limit_ns`. Finishes with a checkpoint. */
double rf_run_heal(struct rf_sim *sim, uint64_t limit_ns);
