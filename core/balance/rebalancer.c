/* SPDX-License-Identifier: MIT */
#include "core/balance/rebalancer.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/balance/decision.h"
#include "core/ring/arcs.h"
#include "core/value/pins.h"

constexpr int SMOOTHING_ROUNDS = 4;   /* a sample counts a quarter */
constexpr int SETTLED_AGE = 2;        /* a point needs so many samples before it is given away */
constexpr int STREAK_ROUNDS = 20;     /* so that a short burst moves nothing */
constexpr int HOLDS_MAX = 2;          /* a member waits for at most so many lengths of a hold */
constexpr int RECALLED_ROUNDS = 2160; /* six hours, after which a failing peer is tried again */
constexpr int UNLISTED_ROUNDS_MAX = 6;

#define FORGETTING 0.9999 /* each round, so a remembered load halves in about a day */

/* An earlier instance may have disabled a point for a heavy key. A member that took it back at once
 * would undo the balance with each deployment. The guess halves in about an hour. */
#define INHERITED_SHARE 0.25
#define INHERITED_FORGETTING 0.998

void rf_rebalancer_init(struct rf_rebalancer *rebalancer, const char *id, const char *inherited,
                        uint32_t hold_rounds, uint64_t seed)
{
    memset(rebalancer, 0, sizeof(*rebalancer));
    snprintf(rebalancer->id, sizeof(rebalancer->id), "%s", id);
    snprintf(rebalancer->disabled, sizeof(rebalancer->disabled), "%s",
             inherited != nullptr ? inherited : "");
    rebalancer->hold_rounds = hold_rounds;
    rebalancer->inherited_share = INHERITED_SHARE;
    rebalancer->random.state = seed;
    for (size_t number = 0; number < RF_DISABLED_POINTS_MAX; number++) {
        rebalancer->remembered[number] = -1;
    }
}

/* ---- measuring ---- */

static void smooth(struct rf_smoothed *average, double sample)
{
    average->age = MIN(average->age + 1, (uint32_t)SMOOTHING_ROUNDS);
    average->value += (sample - average->value) / average->age;
}

static void add_sample(struct rf_rebalancer *rebalancer, const struct rf_round *round)
{
    for (size_t number = 0; number < rebalancer->points_count; number++) {
        smooth(&rebalancer->points[number], round->sample->costs[number] / round->minutes);
        if (rebalancer->remembered[number] > 0) {
            rebalancer->remembered[number] *= FORGETTING;
        }
    }
    rebalancer->inherited_share *= INHERITED_FORGETTING;
    smooth(&rebalancer->other, round->sample->other_cost / round->minutes);
    smooth(&rebalancer->variance, round->sample->squares / (round->minutes * round->minutes));
}

static double total_load(const struct rf_rebalancer *rebalancer)
{
    double load = rebalancer->other.value;
    for (size_t number = 0; number < rebalancer->points_count; number++) {
        load += rebalancer->points[number].value;
    }
    return load;
}

/* The standard error of the smoothed load, if requests arrive independently. */
static double sampling_error(const struct rf_rebalancer *rebalancer)
{
    return sqrt(rebalancer->variance.value / (2 * SMOOTHING_ROUNDS));
}

static bool is_near(double load, uint64_t report, double noise)
{
    const double margin = RF_LOAD_STEP * (double)report + noise;
    return load >= (double)report - margin && load <= (double)report + margin;
}

static void update_report(struct rf_rebalancer *rebalancer, double load, double error)
{
    if (rebalancer->report == 0 || !is_near(load, rebalancer->report, 2 * error)) {
        rebalancer->report = (uint64_t)MAX(MIN(load + 0.5, (double)RF_LOAD_MAX), 1.0);
    }
}

/* ---- the member's arcs ---- */

static uint64_t position_of(const struct rf_member *member, uint32_t number)
{
    uint64_t position;
    rf_placement_points(RF_PLACEMENT_V2, member->id, number, 1, &position);
    return position;
}

/* The points of the member that could be disabled, or 0 unless it is in a v2 ring. */
static uint32_t count_points(const struct rf_group *group, const struct rf_member *self)
{
    if (self == nullptr || !rf_member_is_in_ring(self) ||
        group->spec.placement != RF_PLACEMENT_V2) {
        return 0;
    }
    return MIN(rf_v2_points_count(self->weight), (uint32_t)RF_DISABLED_POINTS_MAX);
}

/* Returns whether an arc has changed. */
static bool follow_ring(struct rf_rebalancer *rebalancer, const struct rf_group *group,
                        const struct rf_member *self)
{
    const uint64_t digest = self != nullptr ? group->digest : 0;
    if (digest == rebalancer->digest) {
        return false;
    }
    rebalancer->digest = digest;
    const uint32_t count = count_points(group, self);
    const struct rf_slice disabled = rf_slice_text(count > 0 ? self->disabled_points : nullptr);
    const size_t pins_count = count > 0 ? rf_pins_count(self->pins) : 0;
    bool has_received = pins_count > rebalancer->pins_count;
    bool is_changed = false;
    rebalancer->pins_count = pins_count;
    rebalancer->points_count = MAX(rebalancer->points_count, count);
    for (uint32_t number = 0; number < rebalancer->points_count; number++) {
        uint64_t arc = 0;
        if (number < count && !rf_disabled_has(disabled, number)) {
            const uint64_t position = position_of(self, number);
            arc = position - rf_ring_previous_point(group->ring, position);
        }
        if (arc != rebalancer->arcs[number]) {
            has_received |= arc > rebalancer->arcs[number];
            is_changed = true;
            rebalancer->arcs[number] = arc;
            rebalancer->points[number].age = 0;
        }
        if (arc == 0) {
            rebalancer->points[number].value = 0;
        }
    }
    if (is_changed) {
        rebalancer->other.age = 0; /* it has counted the keys of the new arcs */
    }
    if (has_received) {
        rebalancer->held_count = rebalancer->hold_rounds;
    }
    return is_changed;
}

/* Returns whether the member is listed with its own set. Otherwise it gives that up in the end. */
static bool follow_listing(struct rf_rebalancer *rebalancer, const struct rf_member *self)
{
    const bool is_listed =
        rf_slice_equal_text(rf_slice_text(self->disabled_points), rebalancer->disabled);
    rebalancer->is_off = self->is_rebalancing_off;
    rebalancer->unlisted_count = is_listed ? 0 : rebalancer->unlisted_count + 1;
    if (self->is_rebalancing_off || rebalancer->unlisted_count >= UNLISTED_ROUNDS_MAX) {
        rebalancer->disabled[0] = '\0';
        rebalancer->move[0] = '\0';
    }
    return is_listed && !self->is_rebalancing_off;
}

/* ---- deciding ---- */

/* A pinned key would stay, so the point's load says nothing about what would move. */
static bool has_own_pin(const struct rf_member *self, size_t pins_count, uint64_t position,
                        uint64_t arc)
{
    for (size_t i = 0; i < pins_count; i++) {
        if (position - rf_pins_at(self->pins, i) < arc) {
            return true;
        }
    }
    return false;
}

static double remembered_load(const struct rf_rebalancer *rebalancer, uint32_t number,
                              const struct rf_decision *decision)
{
    const double load = rebalancer->remembered[number];
    return load >= 0 ? load : rebalancer->inherited_share * decision->mean * decision->weight;
}

/* Fills in the points, and their peers by slot. */
static void list_points(const struct rf_rebalancer *rebalancer, const struct rf_group *group,
                        const struct rf_member *self, struct rf_decision *decision)
{
    const struct rf_slice disabled = rf_slice_text(rebalancer->disabled);
    const uint32_t count = count_points(group, self);
    for (uint32_t number = 1; number < count; number++) {
        const uint64_t position = position_of(self, number);
        const uint16_t slot = rf_ring_next_member(group->ring, position);
        const struct rf_member *peer = rf_group_slot(group, slot);
        const struct rf_smoothed *load = &rebalancer->points[number];
        const bool is_disabled = rf_disabled_has(disabled, number);
        if (peer == self || !rf_load_takes_part(peer) ||
            (!is_disabled &&
             (load->age < SETTLED_AGE ||
              has_own_pin(self, rebalancer->pins_count, position, rebalancer->arcs[number])))) {
            continue;
        }
        decision->peers[slot].report = (struct rf_load_report){(double)peer->load, peer->weight};
        decision->points[decision->points_count++] = (struct rf_decision_point){
            number, is_disabled,
            is_disabled ? remembered_load(rebalancer, number, decision) : load->value, slot,
            rebalancer->remembered[number] < 0};
    }
}

/* Call after the set has changed. It names the peer of the heaviest point that has moved. */
static void describe_move(struct rf_rebalancer *rebalancer, const struct rf_group *group,
                          const struct rf_decision *decision)
{
    const struct rf_slice disabled = rf_slice_text(rebalancer->disabled);
    struct rf_decision_point heaviest = {.load = -1};
    double total = 0;
    for (size_t i = 0; i < decision->points_count; i++) {
        const struct rf_decision_point *point = &decision->points[i];
        if (point->is_disabled != rf_disabled_has(disabled, point->number)) {
            total += point->load;
            heaviest = point->load > heaviest.load ? *point : heaviest;
        }
    }
    snprintf(rebalancer->move, sizeof(rebalancer->move), "%" PRIu64 " %s",
             (uint64_t)MIN(total + 0.5, (double)RF_LOAD_MAX),
             rf_group_slot(group, (uint16_t)heaviest.peer)->id);
}

static void decide(struct rf_rebalancer *rebalancer, const struct rf_group *group,
                   const struct rf_member *self, struct rf_decision *decision)
{
    uint32_t *numbers = calloc(RF_DISABLED_POINTS_MAX, sizeof(numbers[0]));
    decision->points = calloc(RF_DISABLED_POINTS_MAX, sizeof(decision->points[0]));
    decision->peers = calloc(rf_ring_slots_count(group->ring), sizeof(decision->peers[0]));
    decision->start = (uint32_t)rf_random_below(&rebalancer->random, count_points(group, self));
    size_t count = 0;
    if (numbers != nullptr && decision->points != nullptr && decision->peers != nullptr) {
        list_points(rebalancer, group, self, decision);
        count = rf_decide(decision, numbers);
    }
    for (size_t i = 0; i < count; i++) {
        rf_disabled_toggle(rebalancer->disabled, numbers[i]);
        rebalancer->remembered[numbers[i]] = rebalancer->points[numbers[i]].value;
    }
    if (count > 0) {
        rebalancer->held_count = rebalancer->hold_rounds;
        rebalancer->streak = 0;
        rebalancer->waited_count = 0;
        rebalancer->is_held = true;
        describe_move(rebalancer, group, decision);
    }
    if (decision->is_recall) {
        rebalancer->recalled_count = RECALLED_ROUNDS;
    }
    free(numbers);
    free(decision->points);
    free(decision->peers);
}

/* Within the band, a decision can only recall points. */
static bool draw_decision(struct rf_rebalancer *rebalancer)
{
    if (rebalancer->streak == 0) {
        return rebalancer->disabled[0] != '\0' &&
               rf_random_below(&rebalancer->random, STREAK_ROUNDS) == 0;
    }
    return abs(rebalancer->streak) == STREAK_ROUNDS && rf_random_below(&rebalancer->random, 2) == 0;
}

bool rf_rebalancer_run(struct rf_rebalancer *rebalancer, const struct rf_round *round)
{
    const struct rf_group *group = round->group;
    const struct rf_member *self =
        group != nullptr ? rf_group_member(group, rf_slice_text(rebalancer->id)) : nullptr;
    const bool was_held = rebalancer->held_count > 0;
    rebalancer->held_count -= was_held;
    rebalancer->recalled_count -= rebalancer->recalled_count > 0;
    add_sample(rebalancer, round);
    const bool has_new_arcs = follow_ring(rebalancer, group, self);
    rebalancer->is_held = was_held || rebalancer->held_count > 0;
    rebalancer->waited_count = rebalancer->is_held ? rebalancer->waited_count + 1 : 0;
    const double load = total_load(rebalancer);
    const double error = sampling_error(rebalancer);
    update_report(rebalancer, load, error);

    if (self == nullptr || !round->is_current || !follow_listing(rebalancer, self) ||
        round->is_moving || group->next_weights_count > 0 || count_points(group, self) == 0 ||
        !rf_load_takes_part(self) || !is_near(load, self->load, 3 * error)) {
        return has_new_arcs;
    }
    struct rf_decision decision = {.mean = rf_group_load_mean(group),
                                   .load = load,
                                   .noise = 3 * error,
                                   .weight = self->weight,
                                   .has_recalled = rebalancer->recalled_count > 0};
    const int side = decision.mean > 0 ? rf_decision_side(&decision) : 0;
    rebalancer->streak = side * MIN(MAX(side * rebalancer->streak, 0) + 1, STREAK_ROUNDS);
    /* Without a limit, a flapping member would keep all the others in their holds. */
    const bool may_decide =
        !rebalancer->is_held || rebalancer->waited_count > HOLDS_MAX * rebalancer->hold_rounds;
    if (may_decide && draw_decision(rebalancer)) {
        decide(rebalancer, group, self, &decision);
    }
    return has_new_arcs;
}
