/* SPDX-License-Identifier: MIT
 *
 * capacity.c - what a large cluster with three registries costs, at rest and while its members are
 * replaced. Traffic is counted after compression, without IP, UDP and TCP headers.
 *
 * The cost of one node is measured at any size, since it needs only one complete view. The whole
 * cluster runs only up to FULL_VIEW_MAX, and is deployed only up to DEPLOYED_MAX. Times on the
 * virtual clock exclude processing.
 */
#include <math.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "tests/sim/scenario/scenarios.h"

constexpr int REGISTRIES = 3;
constexpr int FULL_VIEW_MAX = 3000; /* 7 GB of views */
constexpr int DEPLOYED_MAX = 1000;  /* three minutes of CPU */
constexpr int JOINS = 5;
constexpr int IDLE_S = 10;
constexpr int CRASHES = 5;   /* in each phase; fewer than make a mass failure */
constexpr int SETTLE_S = 30; /* above the suspicion timeout */
constexpr int EXIT_S = 3;    /* from the start of a leave */

static const uint32_t rates[] = {2, 15}; /* members replaced per second */

static void begin(struct rf_run *run, struct rf_sim *sim)
{
    rf_run_begin(run, sim, run->seed);
    sim->checks_beliefs = false;
    sim->registries_count = REGISTRIES;
    rf_sim_use_codec(sim, false);
}

/* ---- one node ---- */

struct joins {
    struct rf_samples registry_ms; /* CPU */
    struct rf_samples node_ms;
    uint64_t size; /* of the registry's reply */
};

/* Times the push/pull by which a new node joins the first registry, and then ends the node. */
static void join_once(struct rf_sim *sim, struct joins *joins)
{
    const size_t index = sim->nodes_count;
    rf_sim_start(sim, 1);
    const uint64_t sent = sim->nodes[0].traffic.stream_bytes;
    const uint64_t start_ns = rf_clock_thread_ns();
    uint64_t replied_ns = start_ns;
    rf_sim_join(sim, index, 0);
    while (sim->nodes[index].joins_done == 0) {
        RF_ASSERT(sim->nodes[index].joins_failed == 0);
        const bool has_replied = sim->nodes[0].traffic.stream_bytes > sent;
        rf_sim_run(sim, sim->network.latency_min_ns / 2);
        replied_ns = has_replied ? replied_ns : rf_clock_thread_ns();
    }
    rf_samples_add(&joins->registry_ms, (double)(replied_ns - start_ns) / 1e6);
    rf_samples_add(&joins->node_ms, (double)(rf_clock_thread_ns() - replied_ns) / 1e6);
    joins->size = sim->nodes[0].traffic.stream_bytes - sent;
    rf_sim_crash(sim, index);
}

static void measure_node(struct rf_run *run)
{
    struct rf_sim sim;
    begin(run, &sim);
    rf_sim_start(&sim, run->members);
    const int64_t bytes = rf_sim_bytes_held();
    rf_sim_acquaint_one(&sim, 0);
    rf_run_figure(run, (double)(rf_sim_bytes_held() - bytes) / (1 << 20), "MiB",
                  "a node's view of %zu", run->members);
    for (size_t i = 1; i < run->members; i++) {
        rf_sim_crash(&sim, i); /* the joins end before the registry notices */
    }
    struct joins joins = {};
    for (size_t i = 0; i < JOINS; i++) {
        join_once(&sim, &joins);
    }
    rf_run_figure(run, (double)joins.size / 1000, "KB", "its state in a push/pull");
    rf_run_figure(run, rf_samples_percentile(&joins.registry_ms, 50), "ms",
                  "CPU of a registry to send that to a new node");
    rf_run_figure(run, rf_samples_percentile(&joins.node_ms, 50), "ms",
                  "CPU of the node to merge it");
    rf_samples_fini(&joins.registry_ms);
    rf_samples_fini(&joins.node_ms);
    rf_run_end(run, &sim);
}

/* ---- the cluster ---- */

enum news { JOIN, DRAIN, CRASH, NEWS_COUNT };

/* The last thing that happened to a node. */
struct event {
    uint64_t at_ns; /* 0: nothing */
    enum news news;
    unsigned known_mask; /* by registry */
};

struct phase {
    struct event *events;                  /* by node */
    size_t next;                           /* the first node that has not been ended */
    struct rf_samples seconds[NEWS_COUNT]; /* until all registries knew */
    double false_failures;                 /* at registries */
};

static void on_member(struct rf_sim *sim, size_t observer, const struct rf_output *output,
                      void *context)
{
    if (observer >= REGISTRIES) {
        return;
    }
    struct phase *phase = context;
    const size_t index = rf_sim_index(sim, output->name, output->name_size);
    struct event *event = &phase->events[index];
    const bool is_failed = output->change == RF_MEMBER_CHANGE_FAILED;
    phase->false_failures += is_failed && index >= phase->next;
    if (event->at_ns == 0 || (event->news == CRASH && !is_failed)) {
        return;
    }
    event->known_mask |= 1U << observer;
    if (event->known_mask == (1U << REGISTRIES) - 1) {
        rf_samples_add(&phase->seconds[event->news],
                       (double)(sim->now_ns - event->at_ns) / (double)RF_SIM_S);
        event->at_ns = 0;
    }
}

static void crash(struct rf_sim *sim, void *context)
{
    struct phase *phase = context;
    phase->events[phase->next] = (struct event){.at_ns = sim->now_ns, .news = CRASH};
    rf_sim_crash(sim, phase->next++);
}

static void end_process(struct rf_sim *sim, void *index)
{
    rf_sim_kill(sim, (uintptr_t)index);
}

/* One member drains and leaves, and one with a new name joins through all registries. */
static void replace(struct rf_sim *sim, void *context)
{
    struct phase *phase = context;
    const size_t old = phase->next++;
    phase->events[old] = (struct event){.at_ns = sim->now_ns, .news = DRAIN};
    rf_sim_set_meta(sim, old, "as long as the tags group, addr and replicas=0");
    rf_sim_leave(sim, old);
    rf_sim_at(sim, sim->now_ns + EXIT_S * RF_SIM_S, end_process, (void *)(uintptr_t)old);

    const size_t index = sim->nodes_count;
    rf_sim_start(sim, 1);
    phase->events[index] = (struct event){.at_ns = sim->now_ns, .news = JOIN};
    for (size_t i = 0; i < REGISTRIES; i++) {
        rf_sim_join(sim, index, i);
    }
}

/* Runs for `duration_ns`, and reports the traffic. */
static void measure_traffic(struct rf_run *run, struct rf_sim *sim, uint64_t duration_ns,
                            const char *name)
{
    const struct rf_sim_traffic before = rf_sim_traffic(sim);
    const uint64_t registry_bytes = sim->nodes[0].traffic.stream_bytes;
    rf_sim_run(sim, duration_ns);
    const struct rf_sim_traffic after = rf_sim_traffic(sim);
    const double seconds = (double)duration_ns / (double)RF_SIM_S;
    const double node_s = seconds * (double)run->members;
    rf_run_figure(run, (double)(after.packet_bytes - before.packet_bytes) / node_s, "B/s",
                  "%s: sent by a node, UDP", name);
    rf_run_figure(run, (double)(after.stream_bytes - before.stream_bytes) / node_s, "B/s", "TCP");
    rf_run_figure(run, (double)(sim->nodes[0].traffic.stream_bytes - registry_bytes) / seconds,
                  "B/s", "TCP, by a registry");
}

static void report_delays(struct rf_run *run, const struct rf_sim *sim, struct phase *phase)
{
    static const char *const names[NEWS_COUNT] = {"a join", "a drain", "a silent host"};
    for (size_t i = 0; i < sim->nodes_count; i++) {
        if (phase->events[i].at_ns != 0) {
            rf_samples_add(&phase->seconds[phase->events[i].news], (double)INFINITY);
            phase->events[i].at_ns = 0;
        }
    }
    for (size_t i = 0; i < NEWS_COUNT; i++) {
        struct rf_samples *seconds = &phase->seconds[i];
        if (seconds->count > 0) {
            rf_run_figure(run, rf_samples_percentile(seconds, 50), "s",
                          "all registries know of %s, median", names[i]);
            rf_run_figure(run, rf_samples_percentile(seconds, 100), "s", "worst");
        }
        rf_samples_fini(seconds);
        *seconds = (struct rf_samples){};
    }
    struct rf_serf_stats stats;
    rf_serf_get_stats(sim->nodes[0].serf, &stats);
    rf_run_figure(run, (double)stats.swim.queue_depth, "", "broadcasts left in a registry's queue");
    rf_run_figure(run, (double)rf_sim_disagreements(sim) / (double)rf_sim_running(sim), "",
                  "members about which a node is still wrong, mean");
}

/* Hosts crash in the first second. Members are replaced for the duration of the run. */
static void run_phase(struct rf_run *run, struct rf_sim *sim, struct phase *phase, uint32_t rate)
{
    char name[32] = "at rest";
    if (rate > 0) {
        snprintf(name, sizeof(name), "%u replaced per second", rate);
    } else {
        measure_traffic(run, sim, IDLE_S * RF_SIM_S, name);
    }
    for (size_t i = 0; i < CRASHES; i++) {
        rf_sim_at(sim, sim->now_ns + rf_random_below(&sim->random, RF_SIM_S), crash, phase);
    }
    for (uint64_t i = 0; i < rate * run->duration_ns / RF_SIM_S; i++) {
        rf_sim_at(sim, sim->now_ns + i * RF_SIM_S / rate, replace, phase);
    }
    if (rate > 0) {
        measure_traffic(run, sim, run->duration_ns, name);
    }
    rf_sim_run(sim, SETTLE_S * RF_SIM_S);
    report_delays(run, sim, phase);
}

static void measure_cluster(struct rf_run *run)
{
    constexpr int RATES = RF_COUNTOF(rates);
    struct rf_sim sim;
    begin(run, &sim);
    rf_run_progress(run, 0, 1 + RATES, "at rest");
    rf_run_formed(&sim, run->members);
    struct phase phase = {.events = calloc(RF_SIM_NODES_MAX, sizeof(struct event)),
                          .next = REGISTRIES};
    RF_ASSERT(phase.events != nullptr);
    sim.on_member = on_member;
    sim.on_member_context = &phase;
    run_phase(run, &sim, &phase, 0);
    for (size_t i = 0; i < RATES && run->members <= DEPLOYED_MAX; i++) {
        rf_run_progress(run, 1 + i, 1 + RATES, "%u replaced per second", rates[i]);
        run_phase(run, &sim, &phase, rates[i]);
    }
    rf_run_at_most(run, phase.false_failures, "", 0, "declared failed by a registry while running");
    free(phase.events);
    rf_run_end(run, &sim);
}

void rf_scenario_capacity(struct rf_run *run)
{
    /* Only the first members are ended, so there must be enough of them. */
    size_t ended = CRASHES;
    for (size_t i = 0; i < RF_COUNTOF(rates); i++) {
        ended += CRASHES + rates[i] * run->duration_ns / RF_SIM_S;
    }
    measure_node(run);
    if (run->members <= FULL_VIEW_MAX) {
        rf_run_at_least(run, (double)run->members, "", (double)(REGISTRIES + ended),
                        "members, for this --duration");
    }
    if (run->members <= FULL_VIEW_MAX && run->members >= REGISTRIES + ended) {
        measure_cluster(run);
    }
}
