/* SPDX-License-Identifier: MIT
 *
 * A balancer that follows the changes of its group: what that costs, and what it answers.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/balance/balancer.h"
#include "core/catalog/member_table.h"

constexpr int ZONES_COUNT = 4;
constexpr int OWNERS_COUNT = 7;

static const char *const zones[ZONES_COUNT] = {"", "a", "b", "c"};
static const char *const metas[ZONES_COUNT] = {nullptr, "zone=a\n", "zone=b\n", "zone=c\n"};

static struct rf_member_table *table;
static struct rf_catalog *catalog;
static const struct rf_group *group;
static struct rf_balancer balancer;

static void start(enum rf_placement placement)
{
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(placement), &table, nullptr), 0);
}

static void finish(void)
{
    rf_balancer_fini(&balancer);
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    catalog = nullptr;
}

/* The weight 0 removes the member. */
static void put(size_t number, size_t zone, uint32_t weight, const char *addr)
{
    char id[24];
    snprintf(id, sizeof(id), "m%zu", number);
    const struct rf_member member = {.id = id,
                                     .group = "web",
                                     .addr = addr,
                                     .weight = weight,
                                     .has_weight = true,
                                     .meta = metas[zone]};
    const int code = weight == 0 ? rf_member_table_remove(table, "web", id)
                                 : rf_member_table_put(table, &member, nullptr);
    assert_true(code >= 0);
}

/* Commits the changes. Returns the work of the first lookup in a zone after them. */
static size_t follow(void)
{
    struct rf_catalog *next = nullptr;
    assert_int_equal(rf_member_table_commit(table, &next, nullptr), 0);
    if (next != nullptr) {
        rf_catalog_free(catalog);
        catalog = next;
    }
    group = rf_catalog_group_at(catalog, 0);
    balancer.work = 0;
    assert_int_equal(rf_balancer_use(&balancer, group), 0);
    (void)rf_balancer_choose(&balancer, 7, &(struct rf_match_options){.zone = rf_slice_text("a")},
                             0);
    return balancer.work;
}

static void only_pages_with_new_zones_or_weights_are_indexed_again(void **)
{
    constexpr int COUNT = 4000;
    start(RF_PLACEMENT_V2);
    for (size_t i = 0; i < COUNT; i++) {
        put(i, i % ZONES_COUNT, 1000, "h:1");
    }
    const size_t whole_work = follow();
    for (size_t i = 0; i < COUNT; i++) {
        put(i, i % ZONES_COUNT, 1000, "h:2");
    }
    assert_true(follow() < whole_work / 20);
    put(7, 0, 0, nullptr);
    assert_true(follow() < whole_work / 20);
    finish();
}

static void assert_same_owners(struct rf_balancer *fresh, uint64_t hash, const char *zone)
{
    struct rf_match_options options = {.zone = rf_slice_text(zone)};
    char name[RF_ZONE_SIZE];
    size_t work = 0;
    const struct rf_choice expected =
        rf_choose_without_balancer(group, hash, options.zone, name, &work);
    const struct rf_choice choice = rf_balancer_choose(&balancer, hash, &options, 0);
    assert_int_equal(choice.slot, expected.slot);
    assert_string_equal(choice.zone, expected.zone);

    uint16_t slots[2][OWNERS_COUNT] = {};
    assert_int_equal(rf_balancer_across_zones(&balancer, hash, OWNERS_COUNT, slots[0]),
                     rf_balancer_across_zones(fresh, hash, OWNERS_COUNT, slots[1]));
    assert_memory_equal(slots[0], slots[1], sizeof(slots[0]));

    /* A hot key must not keep the owners of an earlier version. */
    const uint16_t owner = rf_balancer_choose(fresh, 7, &options, 0).slot;
    options.spread = true;
    const struct rf_choice hot = rf_balancer_choose(&balancer, 7, &options, 0);
    assert_non_null(rf_group_slot(group, hot.slot));
    assert_int_equal(hot.is_owner, hot.slot == owner);
}

/* Changes one member, or a range of them, so that pages and zones come and go. Member 0 stays. */
static void change(struct rf_random *random, size_t members_max)
{
    const size_t first = 1 + rf_random_below(random, members_max);
    const size_t count = rf_random_below(random, 2) == 0 ? 1 : rf_random_below(random, members_max);
    const size_t zone = rf_random_below(random, ZONES_COUNT);
    const uint32_t weight = 10 * (uint32_t)rf_random_below(random, 3);
    for (size_t i = 0; i < count; i++) {
        put(1 + (first + i) % members_max, zone, weight, "h:1");
    }
}

static void run_history(enum rf_placement placement, size_t members_max, int steps_count)
{
    struct rf_random random = {members_max};
    start(placement);
    put(0, 1, 10, "h:1");
    for (int step = 0; step < steps_count; step++) {
        change(&random, members_max);
        (void)follow();
        struct rf_balancer fresh = {};
        assert_int_equal(rf_balancer_use(&fresh, group), 0);
        for (size_t i = 0; i < 40; i++) {
            assert_same_owners(&fresh, rf_random_next(&random), zones[i % ZONES_COUNT]);
        }
        rf_balancer_fini(&fresh);
    }
    finish();
}

static void owners_never_differ_from_those_of_a_new_index(void **)
{
    run_history(RF_PLACEMENT_V2, 6, 100);
    run_history(RF_PLACEMENT_V2, 200, 200);
    run_history(RF_PLACEMENT_V2, 2000, 20);
    run_history(RF_PLACEMENT_CRC32, 200, 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_pages_with_new_zones_or_weights_are_indexed_again),
        cmocka_unit_test(owners_never_differ_from_those_of_a_new_index),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
