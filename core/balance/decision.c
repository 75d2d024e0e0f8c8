/* SPDX-License-Identifier: MIT */
#include "core/balance/decision.h"

#include <stdlib.h>
#include <sys/param.h>

constexpr int ENABLED_MAX = 64; /* by one decision, because remembered loads may be outdated */

static double fair_load(const struct rf_decision *decision)
{
    return decision->mean * decision->weight;
}

int rf_decision_side(const struct rf_decision *decision)
{
    const double fair = fair_load(decision);
    if (decision->load > fair * (1 + RF_LOAD_BAND_ABOVE) + decision->noise) {
        return 1;
    }
    return decision->load < fair * (1 - RF_LOAD_BAND_BELOW) - decision->noise ? -1 : 0;
}

/* ---- peers that fail fast ---- */

static bool has_low_report(const struct rf_decision *decision, const struct rf_decision_peer *peer)
{
    return peer->report.load < decision->mean * peer->report.weight / 2;
}

/* A peer with a low report gets load once, and more only if its report then rises. */
static bool is_suspect(const struct rf_decision *decision, const struct rf_decision_peer *peer)
{
    return has_low_report(decision, peer) &&
           (decision->has_recalled || peer->report.load < 4 * peer->received);
}

static void add_up_received(struct rf_decision *decision)
{
    for (size_t i = 0; i < decision->points_count; i++) {
        const struct rf_decision_point *point = &decision->points[i];
        if (point->is_disabled && !point->is_inherited) {
            decision->peers[point->peer].received += point->load;
        }
    }
}

/* Errors cost little, so a failing peer reports less than the load that it has received. */
static size_t choose_recalled(const struct rf_decision *decision, uint32_t *ret_numbers)
{
    size_t count = 0;
    for (size_t i = 0; i < decision->points_count; i++) {
        const struct rf_decision_point *point = &decision->points[i];
        const struct rf_decision_peer *peer = &decision->peers[point->peer];
        if (point->is_disabled && has_low_report(decision, peer) &&
            peer->report.load < 0.75 * peer->received) {
            ret_numbers[count++] = point->number;
        }
    }
    return count;
}

/* ---- above the band ---- */

static int compare_heaviest(const void *left, const void *right)
{
    const struct rf_decision_point *a = left;
    const struct rf_decision_point *b = right;
    if (a->load < b->load || a->load > b->load) {
        return a->load > b->load ? -1 : 1;
    }
    return (a->number > b->number) - (a->number < b->number);
}

/* `load` is what the member has left after the points chosen so far. */
static bool is_worth_giving(const struct rf_decision *decision, double load,
                            const struct rf_decision_point *point)
{
    const struct rf_decision_peer *peer = &decision->peers[point->peer];
    if (is_suspect(decision, peer)) {
        return false;
    }
    const double weight = peer->report.weight;
    const double after = (peer->report.load + peer->given + point->load) / weight;
    if (after > (load - decision->noise) / decision->weight - RF_LOAD_STEP * decision->mean) {
        return false; /* the receiver would be no better off than this member is now */
    }
    const double limit = decision->mean * (1 + RF_LOAD_BAND_ABOVE);
    if (peer->given > 0 && after > (peer->report.load / weight + limit) / 2) {
        return false; /* others may be giving to it at the same time */
    }
    /* This also bounds what a peer with an untrue report can draw. */
    return load - point->load >= fair_load(decision) * (1 - RF_LOAD_BAND_BELOW);
}

static size_t choose_disabled(struct rf_decision *decision, uint32_t *ret_numbers)
{
    qsort(decision->points, decision->points_count, sizeof(decision->points[0]), compare_heaviest);
    const double goal = fair_load(decision) * (1 + RF_LOAD_STEP);
    double load = decision->load;
    size_t count = 0;
    for (size_t i = 0; i < decision->points_count && load > goal; i++) {
        const struct rf_decision_point *point = &decision->points[i];
        if (!point->is_disabled && point->load > 0 && is_worth_giving(decision, load, point)) {
            decision->peers[point->peer].given += point->load;
            load -= point->load;
            ret_numbers[count++] = point->number;
        }
    }
    return count;
}

/* ---- below the band ---- */

static int compare_from(const void *left, const void *right, void *start)
{
    const uint32_t a = ((const struct rf_decision_point *)left)->number - *(uint32_t *)start;
    const uint32_t b = ((const struct rf_decision_point *)right)->number - *(uint32_t *)start;
    return (a > b) - (a < b);
}

static size_t choose_enabled(struct rf_decision *decision, uint32_t *ret_numbers)
{
    qsort_r(decision->points, decision->points_count, sizeof(decision->points[0]), compare_from,
            &decision->start);
    const double fair = fair_load(decision);
    const double goal = (decision->load + fair) / 2;
    double load = decision->load;
    size_t count = 0;
    for (size_t i = 0; i < decision->points_count && load < goal && count < ENABLED_MAX; i++) {
        const struct rf_decision_point *point = &decision->points[i];
        const struct rf_load_report *peer = &decision->peers[point->peer].report;
        /* An average point has about the load of one unit of weight. */
        const double after = load + MAX(point->load, decision->mean);
        if (point->is_disabled && after <= fair &&
            after / decision->weight <= peer->load / peer->weight) {
            load = after;
            ret_numbers[count++] = point->number;
        }
    }
    return count;
}

size_t rf_decide(struct rf_decision *decision, uint32_t *ret_numbers)
{
    add_up_received(decision);
    const size_t count = choose_recalled(decision, ret_numbers);
    decision->is_recall = count > 0;
    if (decision->is_recall) {
        return count;
    }
    const int side = rf_decision_side(decision);
    if (side > 0) {
        return choose_disabled(decision, ret_numbers);
    }
    return side < 0 ? choose_enabled(decision, ret_numbers) : 0;
}
