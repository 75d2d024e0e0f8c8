/* SPDX-License-Identifier: MIT
 *
 * mass_failure.c - many members die at once, with or without their hosts. Measures the time until
 * the registries have detected all.
 */
#include <math.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/countof.h"
#include "tests/sim/scenario/scenarios.h"

constexpr int REGISTRIES = 3; /* the first members; they survive */
constexpr int LIMIT_S = 400;
constexpr int REFUSED_AIM_S = 15;
constexpr int SILENT_AIM_S = 45;
constexpr int LEAVE_LIMIT_S = 20;
constexpr int LEAVE_AIM_S = 3;

struct failure_counts {
    size_t registries_count;
    size_t alive_count; /* the first members, including the registries, survive */
    uint64_t known;     /* deaths that registries have seen */
    uint64_t false_deaths;
};

static void on_member(struct rf_sim *sim, size_t observer, const struct rf_output *output,
                      void *context)
{
    struct failure_counts *counts = context;
    if (output->change == RF_MEMBER_CHANGE_FAILED) {
        bool is_dead = rf_sim_index(sim, output->name, output->name_size) >= counts->alive_count;
        counts->false_deaths += !is_dead;
        counts->known += is_dead && observer < counts->registries_count;
    }
}

static void begin(struct rf_run *run, struct rf_sim *sim, size_t seed_index, size_t members,
                  struct failure_counts *counts)
{
    rf_run_begin(run, sim, rf_run_seed(run, seed_index));
    sim->registries_count = counts->registries_count;
    rf_run_formed(sim, members);
    rf_sim_run(sim, rf_random_below(&sim->random, 60 * RF_SIM_S));
    sim->on_member = on_member;
    sim->on_member_context = counts;
}

static void end_many(struct rf_sim *sim, size_t first, bool is_refused)
{
    for (size_t i = first; i < sim->nodes_count; i++) {
        if (is_refused) {
            rf_sim_kill(sim, i);
        } else {
            rf_sim_crash(sim, i);
        }
    }
}

static double seconds_since(const struct rf_sim *sim, uint64_t start_ns)
{
    return (double)(sim->now_ns - start_ns) / (double)RF_SIM_S;
}

/* Seconds until all registries have detected all failures, or INFINITY. */
static double kill_many(struct rf_run *run, size_t seed_index, size_t members, bool is_refused,
                        struct failure_counts *counts)
{
    struct rf_sim sim;
    begin(run, &sim, seed_index, members, counts);
    const uint64_t start_ns = sim.now_ns;
    const uint64_t wanted = counts->registries_count * (members - counts->alive_count);
    end_many(&sim, counts->alive_count, is_refused);
    counts->known = 0;
    while (counts->known < wanted && sim.now_ns - start_ns < LIMIT_S * RF_SIM_S) {
        rf_sim_run(&sim, 100 * RF_SIM_MS);
    }
    double result = counts->known >= wanted ? seconds_since(&sim, start_ns) : (double)INFINITY;
    rf_run_end(run, &sim);
    return result;
}

static void report_deaths(struct rf_run *run, size_t members, size_t registries_count,
                          size_t alive_count, uint64_t *false_deaths)
{
    for (int is_refused = 1; is_refused >= 0; is_refused--) {
        struct rf_samples samples = {};
        for (size_t i = 0; i < run->seeds; i++) {
            struct failure_counts counts = {.registries_count = registries_count,
                                            .alive_count = alive_count};
            rf_run_progress(run, i, run->seeds, "%zu of %zu", members - alive_count, members);
            rf_samples_add(&samples, kill_many(run, i, members, is_refused == 1, &counts));
            *false_deaths += counts.false_deaths;
        }
        rf_run_at_most(run, rf_samples_percentile(&samples, 100), "s",
                       is_refused == 1 ? REFUSED_AIM_S : SILENT_AIM_S,
                       "%zu of %zu %s, %zu registries know all, worst", members - alive_count,
                       members, is_refused == 1 ? "refuse" : "are silent", registries_count);
        rf_samples_fini(&samples);
    }
}

/* The last survivor leaves up to 20 s after the mass failure. */
struct leave {
    double known_s;    /* until the other survivors know, or INFINITY */
    double returned_s; /* until the leave completes */
    bool is_confirmed; /* its result */
};

static struct leave leave_among_dead(struct rf_run *run, size_t seed_index, size_t members,
                                     size_t alive_count)
{
    struct rf_sim sim;
    struct failure_counts counts = {.registries_count = REGISTRIES, .alive_count = alive_count};
    begin(run, &sim, seed_index, members, &counts);
    end_many(&sim, alive_count, false);
    rf_sim_run(&sim, rf_random_below(&sim.random, 20 * RF_SIM_S));
    const size_t leaver = alive_count - 1;
    const uint64_t start_ns = sim.now_ns;
    struct leave leave = {.known_s = (double)INFINITY, .returned_s = (double)INFINITY};
    rf_sim_leave(&sim, leaver);
    while (sim.now_ns - start_ns < LEAVE_LIMIT_S * RF_SIM_S) {
        rf_sim_run(&sim, 50 * RF_SIM_MS);
        size_t known_count = rf_sim_seen_as(&sim, leaver, RF_SERF_LEFT) +
                             rf_sim_seen_as(&sim, leaver, RF_SERF_FAILED);
        if (isinf(leave.known_s) && known_count == alive_count - 1) {
            leave.known_s = seconds_since(&sim, start_ns);
        }
        if (sim.nodes[leaver].serf != nullptr && sim.nodes[leaver].has_left) {
            leave.returned_s = seconds_since(&sim, start_ns);
            leave.is_confirmed = sim.nodes[leaver].leave_code == 0;
            rf_sim_kill(&sim, leaver);
        }
    }
    rf_run_end(run, &sim);
    return leave;
}

static void report_leaves(struct rf_run *run, size_t members, size_t alive_count)
{
    struct rf_samples known = {};
    struct rf_samples returned = {};
    double unheard = 0;
    for (size_t i = 0; i < run->seeds; i++) {
        rf_run_progress(run, i, run->seeds, "a leave among %zu dead", members - alive_count);
        struct leave leave = leave_among_dead(run, i, members, alive_count);
        rf_samples_add(&returned, leave.returned_s);
        unheard += !leave.is_confirmed;
        if (leave.is_confirmed) {
            rf_samples_add(&known, leave.known_s);
        }
    }
    rf_run_at_most(run, rf_samples_percentile(&known, 100), "s", LEAVE_AIM_S,
                   "a leave among %zu silent dead of %zu is known to all, worst",
                   members - alive_count, members);
    rf_run_figure(run, rf_samples_percentile(&returned, 100), "s", "... and is done, worst");
    rf_run_figure(run, unheard, "", "... of which reported as unconfirmed");
    rf_samples_fini(&known);
    rf_samples_fini(&returned);
}

void rf_scenario_mass_failure(struct rf_run *run)
{
    static const size_t sizes[] = {64, 303, 1000};
    uint64_t false_deaths = 0;
    RF_ASSERT(run->members > 2 * REGISTRIES);
    for (size_t i = 0; i < (run->has_members ? 1 : RF_COUNTOF(sizes)); i++) {
        const size_t members = run->has_members ? run->members : sizes[i];
        const size_t twentieth = MAX(members / 20, REGISTRIES);
        report_deaths(run, members, REGISTRIES, members / 2, &false_deaths);
        report_deaths(run, members, REGISTRIES, twentieth, &false_deaths);
        if (twentieth > REGISTRIES) {
            report_deaths(run, members, REGISTRIES, REGISTRIES, &false_deaths);
        }
        report_deaths(run, members, 2, 2, &false_deaths);
        report_leaves(run, members, members / 3);
        report_leaves(run, members, REGISTRIES + 1);
    }
    rf_run_at_most(run, (double)false_deaths, "", 0, "members that run declared failed");
}
