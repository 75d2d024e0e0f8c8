/* SPDX-License-Identifier: MIT
 *
 * flaky.c - 1 % of the members have a lossy network. Counts healthy members declared failed, and
 * ring changes of the lossy ones.
 *
 * The faults are those of "Stable and Consistent Membership at Scale with Rapid", ATC 2018, section
 * 7.
 */
#include <math.h>

#include "tests/sim/scenario/scenarios.h"
#include "tests/sim/watch.h"

constexpr int HEAL_LIMIT_S = 600;
constexpr int PERIOD_S = 20;
constexpr int BAD_LOSS_PERCENT = 80;
constexpr int STEPS = 20;

struct flaky {
    struct rf_watch watch;
    uint64_t ring_changes; /* of bad members, as seen by healthy ones */
    uint64_t end_ns;
    bool is_in; /* inbound loss; otherwise outbound */
    bool is_on;
};

static void on_member(struct rf_sim *sim, size_t observer, const struct rf_output *output,
                      void *context)
{
    struct flaky *flaky = context;
    rf_watch_member(&flaky->watch, sim, observer, output);
    size_t subject = rf_sim_index(sim, output->name, output->name_size);
    bool is_change = output->change == RF_MEMBER_CHANGE_JOIN ||
                     output->change == RF_MEMBER_CHANGE_FAILED ||
                     output->change == RF_MEMBER_CHANGE_LEAVE;
    flaky->ring_changes +=
        is_change && flaky->watch.is_bad[subject] && !flaky->watch.is_bad[observer];
}

static void set_loss(struct rf_sim *sim, const struct flaky *flaky, uint32_t percent)
{
    for (size_t i = 0; i < flaky->watch.count; i++) {
        if (flaky->watch.is_bad[i]) {
            uint32_t loss_ppm = percent * RF_SIM_PERCENT;
            sim->nodes[i].in_loss_ppm = flaky->is_in ? loss_ppm : 0;
            sim->nodes[i].out_loss_ppm = flaky->is_in ? 0 : loss_ppm;
        }
    }
}

static void toggle(struct rf_sim *sim, void *context)
{
    struct flaky *flaky = context;
    if (sim->now_ns < flaky->end_ns) {
        flaky->is_on = !flaky->is_on;
        set_loss(sim, flaky, flaky->is_on ? 100 : 0);
        rf_sim_at(sim, sim->now_ns + PERIOD_S * RF_SIM_S, toggle, flaky);
    }
}

/* At healthy members, over all runs. */
struct sums {
    uint64_t healthy_deaths_at_healthy;
    uint64_t healthy_deaths;
    uint64_t ring_changes;
    size_t bad_pairs; /* (healthy observer, bad member) */
    double healed_s;
};

static void run_one(struct rf_run *run, size_t i, bool toggles, bool is_in, struct sums *sums)
{
    struct rf_sim sim;
    rf_run_begin(run, &sim, rf_run_seed(run, i));
    rf_run_formed(&sim, run->members);
    struct flaky flaky = {.is_in = is_in, .end_ns = sim.now_ns + run->duration_ns};
    rf_watch_begin(&flaky.watch, &sim, run->members >= 100 ? run->members / 100 : 1);
    sim.on_member = on_member;
    sim.on_member_context = &flaky;
    if (toggles) {
        toggle(&sim, &flaky);
    } else {
        set_loss(&sim, &flaky, BAD_LOSS_PERCENT);
    }
    for (size_t k = 0; k < STEPS; k++) {
        rf_run_progress(run, i, run->seeds, "loss of what %s, %zu%%",
                        is_in ? "comes in" : "goes out", 100 * k / STEPS);
        rf_sim_run(&sim, run->duration_ns / STEPS);
    }
    sums->healthy_deaths += flaky.watch.healthy_deaths;
    sums->healthy_deaths_at_healthy += flaky.watch.healthy_deaths_at_healthy;
    sums->ring_changes += flaky.ring_changes;
    sums->bad_pairs += flaky.watch.bad_count * (flaky.watch.count - flaky.watch.bad_count);
    sums->healed_s = fmax(sums->healed_s, rf_run_heal(&sim, HEAL_LIMIT_S * RF_SIM_S));
    rf_watch_end(&flaky.watch, &sim);
    rf_run_end(run, &sim);
}

static void run_direction(struct rf_run *run, bool toggles, bool is_in)
{
    struct sums sums = {};
    for (size_t i = 0; i < run->seeds; i++) {
        run_one(run, i, toggles, is_in, &sums);
    }
    const char *where = is_in ? "loss in" : "loss out";
    rf_run_at_most(run, (double)sums.healthy_deaths_at_healthy, "", 0,
                   "%s: healthy members declared failed at healthy ones", where);
    rf_run_figure(run, (double)(sums.healthy_deaths - sums.healthy_deaths_at_healthy), "",
                  "%s: at bad ones", where);
    rf_run_figure(run, (double)sums.ring_changes / (double)sums.bad_pairs, "",
                  "%s: ring changes of a bad member at a healthy one, mean", where);
    rf_run_at_most(run, sums.healed_s, "s", HEAL_LIMIT_S, "%s: then equal views after, worst",
                   where);
}

void rf_scenario_flaky(struct rf_run *run)
{
    run_direction(run, true, true);
    run_direction(run, true, false);
}

void rf_scenario_lossy_few(struct rf_run *run)
{
    run_direction(run, false, false);
    run_direction(run, false, true);
}
