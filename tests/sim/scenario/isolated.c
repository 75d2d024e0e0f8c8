/* SPDX-License-Identifier: MIT
 *
 * isolated.c - one registry is isolated for two minutes. It must detect that, keep its members, and
 * recover quickly.
 *
 * Then a third or half of the members fall silent. No registry may consider itself isolated, and
 * the failures must be detected as usual.
 */
#include <math.h>

#include "core/base/assert.h"
#include "tests/sim/scenario/scenarios.h"

constexpr int REGISTRIES = 3;
constexpr int CUT_S = 120;
constexpr int DEATHS_LIMIT_S = 300;
constexpr int OVER_AIM_S = 5; /* an isolation check takes 1.5 s */
constexpr int HEAL_LIMIT_S = 300;
constexpr int HEAL_AIM_S = 60;

struct account {
    struct rf_samples known;  /* time until the registry detects its isolation */
    struct rf_samples over;   /* time until it detects the recovery */
    struct rf_samples healed; /* time until views are equal again */
    struct rf_samples dead;   /* time until all silent members are declared failed */
    uint64_t taken_out;       /* live members that the isolated registry declared failed */
    uint64_t false_cuts;      /* registries that wrongly considered themselves isolated */
    uint64_t false_deaths;
};

static double seconds(uint64_t ns)
{
    return (double)ns / (double)RF_SIM_S;
}

/* Returns the time until registry 0 enters or leaves isolation; INFINITY after the limit. */
static double wait_for(struct rf_sim *sim, bool is_isolated, uint64_t limit_ns)
{
    const uint64_t start_ns = sim->now_ns;
    while ((rf_serf_isolated_ns(sim->nodes[0].serf) != 0) != is_isolated) {
        if (sim->now_ns - start_ns >= limit_ns) {
            return (double)INFINITY;
        }
        rf_sim_run(sim, 50 * RF_SIM_MS);
    }
    return seconds(sim->now_ns - start_ns);
}

static void begin(struct rf_run *run, struct rf_sim *sim, size_t i)
{
    rf_run_begin(run, sim, rf_run_seed(run, i));
    sim->registries_count = REGISTRIES;
    rf_run_formed(sim, run->members);
    rf_sim_run(sim, rf_random_below(&sim->random, 60 * RF_SIM_S));
}

static void cut_one_off(struct rf_run *run, size_t i, struct account *account)
{
    struct rf_sim sim;
    begin(run, &sim, i);
    rf_sim_partition(&sim, 1, true, true);
    const uint64_t end_ns = sim.now_ns + CUT_S * RF_SIM_S;
    rf_samples_add(&account->known, wait_for(&sim, true, CUT_S * RF_SIM_S));
    rf_sim_run(&sim, end_ns - sim.now_ns);
    rf_sim_partition(&sim, 1, true, false);
    rf_samples_add(&account->over, wait_for(&sim, false, HEAL_LIMIT_S * RF_SIM_S));
    rf_samples_add(&account->healed, rf_run_heal(&sim, HEAL_LIMIT_S * RF_SIM_S));
    rf_sim_run(&sim, 60 * RF_SIM_S); /* any false suspicion would have expired by now */
    account->taken_out += sim.nodes[0].changes[RF_MEMBER_CHANGE_FAILED];
    rf_run_end(run, &sim);
}

struct failure_counts {
    size_t alive_from; /* first survivor after the registries and the dead */
    uint64_t known;    /* deaths of the dead that registries have seen */
    uint64_t false_deaths;
};

static void on_member(struct rf_sim *sim, size_t observer, const struct rf_output *output,
                      void *context)
{
    struct failure_counts *counts = context;
    if (output->change == RF_MEMBER_CHANGE_FAILED) {
        size_t index = rf_sim_index(sim, output->name, output->name_size);
        bool is_dead = index >= REGISTRIES && index < counts->alive_from;
        counts->false_deaths += !is_dead;
        counts->known += is_dead && observer < REGISTRIES;
    }
}

static void silence(struct rf_run *run, size_t i, size_t part, struct account *account)
{
    struct rf_sim sim;
    begin(run, &sim, i);
    const size_t dead_count = run->members / part;
    struct failure_counts counts = {.alive_from = REGISTRIES + dead_count};
    sim.on_member = on_member;
    sim.on_member_context = &counts;
    for (size_t dead = REGISTRIES; dead < counts.alive_from; dead++) {
        rf_sim_pause(&sim, dead, 2 * DEATHS_LIMIT_S * RF_SIM_S, false);
    }
    const uint64_t start_ns = sim.now_ns;
    while (counts.known < REGISTRIES * dead_count &&
           sim.now_ns - start_ns < DEATHS_LIMIT_S * RF_SIM_S) {
        rf_sim_run(&sim, 100 * RF_SIM_MS);
        for (size_t registry = 0; registry < REGISTRIES; registry++) {
            account->false_cuts += rf_serf_isolated_ns(sim.nodes[registry].serf) != 0;
        }
    }
    rf_samples_add(&account->dead, counts.known == REGISTRIES * dead_count
                                       ? seconds(sim.now_ns - start_ns)
                                       : (double)INFINITY);
    account->false_deaths += counts.false_deaths;
    rf_run_end(run, &sim);
}

void rf_scenario_isolated(struct rf_run *run)
{
    RF_ASSERT(run->members >= 4 * REGISTRIES);
    struct account account = {};
    for (size_t i = 0; i < run->seeds; i++) {
        rf_run_progress(run, i, run->seeds, "isolated");
        cut_one_off(run, i, &account);
        silence(run, i, 3, &account);
        silence(run, i, 2, &account);
    }
    /* An unconfirmed suspicion takes six times the minimum, and a probe must fail first. */
    const double death_s = 6 * 4 * fmax(1, log10((double)run->members)) + 3;
    rf_run_at_most(run, rf_samples_percentile(&account.known, 100), "s", death_s,
                   "a registry detects its isolation, worst");
    rf_run_at_most(run, rf_samples_percentile(&account.over, 100), "s", OVER_AIM_S,
                   "it detects the recovery, worst");
    rf_run_at_most(run, (double)account.taken_out, "", 0, "members that it declared failed");
    rf_run_at_most(run, rf_samples_percentile(&account.healed, 100), "s", HEAL_AIM_S,
                   "equal views after the cut, worst");
    rf_run_at_most(run, (double)account.false_cuts, "", 0,
                   "registries falsely isolated among silent members");
    rf_run_at_most(run, (double)account.false_deaths, "", 0,
                   "members that run declared failed among silent ones");
    rf_run_figure(run, rf_samples_percentile(&account.dead, 100), "s",
                  "registries know of all silent ones, worst");
    rf_samples_fini(&account.known);
    rf_samples_fini(&account.over);
    rf_samples_fini(&account.healed);
    rf_samples_fini(&account.dead);
}
