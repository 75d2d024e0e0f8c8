/* SPDX-License-Identifier: MIT
 *
 * processes.c - compares what the registries report with the processes that really run.
 *
 * 1. Once a registry has reported a process as left or failed, or has moved its name, and that
 *    process has ended, the registry never lists it again.
 * 2. While a process has claimed a name for `claim_bound_ns`, no registry reports that name as left
 *    or failed.
 *
 * The exceptions are the limits that docs/reference/failures.md states in "When gossiping members
 * are replaced": a registry forgets its reports when it restarts, and the second invariant does not
 * hold for a node that is away or has not caught up since, nor at a registry that has just moved.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "tests/sim/cluster/private.h"

/* The answer to a ping may arrive this long after the process that sent it has ended. */
#define PING_TIMEOUT_NS (1500 * RF_SIM_MS)

struct rf_sim_process {
    struct rf_sim_process *previous; /* at the same address */
    char name[RF_SIM_NAME_SIZE];
    uint64_t joined_ns; /* when its first join succeeded; 0: not yet */
    uint64_t ended_ns;  /* 0: it runs */
};

/* What one registry has reported about a name. */
struct rf_sim_report {
    struct rf_sim_process *process; /* the subject of the latest report; NULL: none */
    bool is_gone;
};

/* A process that a registry has removed from its ring. */
struct rf_sim_removal {
    struct rf_sim_removal *previous;
    const struct rf_sim_process *process;
};

void rf_sim_process_start(struct rf_sim_node *node)
{
    struct rf_sim_process *process = calloc(1, sizeof(*process));
    RF_ASSERT(process != nullptr);
    process->previous = node->process;
    memcpy(process->name, node->name, sizeof(process->name));
    node->process = process;
}

void rf_sim_process_joined(const struct rf_sim *sim, struct rf_sim_node *node)
{
    if (node->process->joined_ns == 0) {
        node->process->joined_ns = sim->now_ns;
    }
}

void rf_sim_process_end(const struct rf_sim *sim, struct rf_sim_node *node)
{
    if (node->process->ended_ns == 0) {
        node->process->ended_ns = sim->now_ns;
    }
    free(node->reports);
    node->reports = nullptr;
    while (node->removal != nullptr) {
        struct rf_sim_removal *removal = node->removal;
        node->removal = removal->previous;
        free(removal);
    }
}

void rf_sim_processes_fini(const struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_sim_process_end(sim, node);
    while (node->process != nullptr) {
        struct rf_sim_process *process = node->process;
        node->process = process->previous;
        free(process);
    }
}

/* Returns the latest process with the name and address of that output, or NULL. */
static struct rf_sim_process *subject_of(const struct rf_sim *sim, const struct rf_output *output)
{
    const size_t index = rf_sim_node_at(sim, &output->address);
    struct rf_sim_process *process = index < sim->nodes_count ? sim->nodes[index].process : nullptr;
    while (process != nullptr &&
           !rf_slice_equal_text(rf_slice(output->name, output->name_size), process->name)) {
        process = process->previous;
    }
    return process;
}

static void violated(const struct rf_sim *sim, const struct rf_sim_node *registry, const char *name,
                     const char *what, uint64_t since_ns)
{
    fprintf(stderr, "seed %llu, at %.3f s: %s %s %s, %.3f s ago\n", (unsigned long long)sim->seed,
            (double)sim->now_ns / RF_SIM_S, registry->name, what, name,
            (double)(sim->now_ns - since_ns) / RF_SIM_S);
    RF_ASSERT(!"a registry's report contradicts the running processes");
}

static void check_not_removed(const struct rf_sim *sim, const struct rf_sim_node *registry,
                              const struct rf_sim_process *process)
{
    if (process->ended_ns == 0 || sim->now_ns - process->ended_ns <= PING_TIMEOUT_NS) {
        return;
    }
    for (const struct rf_sim_removal *at = registry->removal; at != nullptr; at = at->previous) {
        if (at->process == process) {
            violated(sim, registry, process->name, "lists again the ended", process->ended_ns);
        }
    }
}

static void check_not_claimed(const struct rf_sim *sim, const struct rf_sim_node *registry,
                              const char *name)
{
    if (sim->claim_bound_ns == 0 || registry->is_away || registry->is_starting) {
        return;
    }
    for (size_t i = 0; i < sim->nodes_count; i++) {
        const struct rf_sim_node *node = &sim->nodes[i];
        const uint64_t joined_ns = node->process->joined_ns;
        if (node->serf != nullptr && node->serf->leave_step == RF_LEAVE_NOT && !node->is_away &&
            joined_ns != 0 && sim->now_ns - joined_ns > sim->claim_bound_ns &&
            strcmp(node->name, name) == 0) {
            violated(sim, registry, name, "misses the joined", joined_ns);
        }
    }
}

static void add_removal(struct rf_sim_node *registry, const struct rf_sim_process *process)
{
    struct rf_sim_removal *removal = malloc(sizeof(*removal));
    RF_ASSERT(removal != nullptr);
    *removal = (struct rf_sim_removal){.previous = registry->removal, .process = process};
    registry->removal = removal;
}

void rf_sim_check_report(struct rf_sim *sim, struct rf_sim_node *registry,
                         const struct rf_output *output)
{
    const size_t name = rf_sim_index(sim, output->name, output->name_size);
    struct rf_sim_process *process = subject_of(sim, output);
    if (name == RF_SIM_NODES_MAX || process == nullptr) {
        return; /* not a simulated node */
    }
    if (registry->reports == nullptr) {
        registry->reports = calloc(RF_SIM_NODES_MAX, sizeof(registry->reports[0]));
        RF_ASSERT(registry->reports != nullptr);
    }
    const struct rf_sim_report before = registry->reports[name];
    const bool is_gone = output->status == RF_SERF_LEFT || output->status == RF_SERF_FAILED;
    if (is_gone || before.is_gone) { /* both ends of the time in which the name is missing */
        check_not_claimed(sim, registry, process->name);
    }
    if (!is_gone && (before.is_gone || before.process != process)) {
        check_not_removed(sim, registry, process);
    }
    if (before.process != nullptr && !before.is_gone && (is_gone || before.process != process)) {
        add_removal(registry, before.process);
    }
    registry->reports[name] = (struct rf_sim_report){.process = process, .is_gone = is_gone};
}
