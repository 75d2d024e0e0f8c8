/* SPDX-License-Identifier: MIT
 *
 * simulation.h - a group whose members rebalance, with the real ring, meter and rounds, but without
 * a clock or a network. A round stands for 10 s.
 */
#pragma once

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/balance/rebalancer.h"
#include "core/catalog/member_table.h"
#include "core/ring/arcs.h"

constexpr int MEMBERS_MAX = 30;
constexpr int KEYS_MAX = 20000;
constexpr int HOUR = 360;       /* rounds */
constexpr int LATE_MAX = 2;     /* rounds */
constexpr int REQUESTS = 10000; /* of an average member in a round */
constexpr int COLD_FACTOR = 3;
constexpr int COST = 20; /* of a request; one that fails costs 1 */

struct scenario {
    size_t members_count, keys_count;
    double sigma;         /* of the keys' log-normal loads */
    size_t late_rounds;   /* by which reports are late */
    uint32_t cold_rounds; /* in which a moved key costs more */
    uint32_t hold_rounds; /* 0: the default */
    uint64_t lie;         /* the report of member 0; 0: the truth */
};

struct member {
    char id[16];
    struct rf_member listed;
    uint64_t reports[LATE_MAX + 1]; /* the newest first */
    struct rf_round facts;          /* `is_current` and `is_moving` */
    bool fails_fast;
    struct rf_meter meter;
    struct rf_rebalancer rebalancer;
};

static struct {
    struct scenario scenario;
    struct rf_random random;
    struct rf_member_table *table;
    struct rf_catalog *catalog;
    const struct rf_group *group;
    struct member members[MEMBERS_MAX];
    struct key {
        uint64_t hash;
        double share;
        size_t owner;
        uint32_t cold_count;
    } keys[KEYS_MAX];
    double factor; /* of all load */
    double moved;  /* the share of the load that has changed its owner */
} sim;

static inline double uniform(void)
{
    return (double)(rf_random_next(&sim.random) >> 11) * 0x1p-53;
}

static inline double normal(void)
{
    return sqrt(-2 * log(1 - uniform())) * cos(2 * M_PI * uniform());
}

static inline uint32_t poisson(double mean)
{
    if (mean > 30) {
        return (uint32_t)fmax(0, mean + sqrt(mean) * normal() + 0.5);
    }
    const double limit = exp(-mean);
    uint32_t count = 0;
    double product = uniform();
    while (product > limit) {
        product *= uniform();
        count++;
    }
    return count;
}

static inline void start_member(struct member *member, const char *inherited)
{
    const uint32_t hold = sim.scenario.hold_rounds;
    rf_meter_init(&member->meter, member->id);
    rf_rebalancer_init(&member->rebalancer, member->id, inherited,
                       hold != 0 ? hold : RF_REBALANCE_HOLD_ROUNDS_DEFAULT,
                       rf_random_next(&sim.random));
    member->listed =
        (struct rf_member){.id = member->id, .group = "g", .addr = "h:1", .weight = 1000};
    member->facts = (struct rf_round){.is_current = true};
    member->fails_fast = false;
}

/* Lists what the members have written, and moves the keys. */
static inline void publish(void)
{
    for (size_t i = 0; i < sim.scenario.members_count; i++) {
        struct member *member = &sim.members[i];
        const char *disabled = member->rebalancer.disabled;
        member->listed.disabled_points = disabled[0] != '\0' ? disabled : nullptr;
        member->listed.load = i == 0 && sim.scenario.lie != 0
                                  ? sim.scenario.lie
                                  : member->reports[sim.scenario.late_rounds];
        assert_true(rf_member_table_put(sim.table, &member->listed, nullptr) >= 0);
    }
    const uint64_t digest = sim.group != nullptr ? sim.group->digest : 0;
    struct rf_catalog *next = nullptr;
    assert_int_equal(rf_member_table_commit(sim.table, &next, nullptr), 0);
    if (next != nullptr) {
        rf_catalog_free(sim.catalog);
        sim.catalog = next;
        sim.group = rf_catalog_group_at(next, 0);
    }
    for (size_t i = 0; digest != sim.group->digest && i < sim.scenario.keys_count; i++) {
        struct key *key = &sim.keys[i];
        const uint16_t slot = rf_ring_owner(sim.group->ring, key->hash);
        const size_t owner = strtoul(rf_group_slot(sim.group, slot)->id, nullptr, 10);
        if (digest != 0 && owner != key->owner) {
            sim.moved += key->share;
            key->cold_count = sim.scenario.cold_rounds;
        }
        key->owner = owner;
    }
}

static inline void finish(void)
{
    rf_catalog_free(sim.catalog);
    rf_member_table_free(sim.table);
    sim.catalog = nullptr;
    sim.table = nullptr;
    sim.group = nullptr;
}

static inline void start(struct scenario scenario, unsigned seed)
{
    finish();
    sim.scenario = scenario;
    sim.random.state = seed;
    sim.factor = 1;
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &sim.table, nullptr),
                     0);
    for (size_t i = 0; i < scenario.members_count; i++) {
        snprintf(sim.members[i].id, sizeof(sim.members[i].id), "%u", (unsigned)i);
        memset(sim.members[i].reports, 0, sizeof(sim.members[i].reports));
        start_member(&sim.members[i], nullptr);
    }
    double sum = 0;
    for (size_t i = 0; i < scenario.keys_count; i++) {
        const uint64_t hash = rf_random_next(&sim.random);
        sim.keys[i] = (struct key){.hash = hash, .share = exp(scenario.sigma * normal())};
        sum += sim.keys[i].share;
    }
    for (size_t i = 0; i < scenario.keys_count; i++) {
        sim.keys[i].share /= sum;
    }
    publish();
}

static inline uint32_t cost_factor(const struct key *key)
{
    return key->cold_count > 0 ? COLD_FACTOR : 1;
}

/* Each key's requests arrive as one cost, which saves time. So this corrects the squares. */
static inline void run_round(void)
{
    static struct rf_meter_sample sample;
    double squares[MEMBERS_MAX] = {};
    const double requests = REQUESTS * sim.factor * (double)sim.scenario.members_count;
    for (size_t i = 0; i < sim.scenario.keys_count; i++) {
        struct key *key = &sim.keys[i];
        const uint32_t cost = sim.members[key->owner].fails_fast ? 1 : COST * cost_factor(key);
        const uint32_t count = poisson(key->share * requests);
        key->cold_count -= key->cold_count > 0;
        if (count > 0) {
            rf_meter_add(&sim.members[key->owner].meter, key->hash, count * cost);
            squares[key->owner] += (double)count * cost * cost;
        }
    }
    for (size_t i = 0; i < sim.scenario.members_count; i++) {
        struct member *member = &sim.members[i];
        struct rf_round round = member->facts;
        rf_meter_take(&member->meter, &sample);
        sample.squares = squares[i];
        round.sample = &sample;
        round.minutes = 1.0 / 6;
        round.group = sim.group;
        if (rf_rebalancer_run(&member->rebalancer, &round)) {
            rf_meter_set_arcs(&member->meter, member->rebalancer.arcs);
        }
        memmove(member->reports + 1, member->reports, LATE_MAX * sizeof(member->reports[0]));
        member->reports[0] = member->rebalancer.report;
    }
    publish();
}

/* Returns the share of the load that has moved. */
static inline double run(size_t rounds_count)
{
    sim.moved = 0;
    for (size_t i = 0; i < rounds_count; i++) {
        run_round();
    }
    return sim.moved;
}
