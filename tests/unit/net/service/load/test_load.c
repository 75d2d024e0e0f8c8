/* SPDX-License-Identifier: MIT
 *
 * The table of hot keys over time, and the memory limit of a worker's balancers.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/catalog/member_table.h"
#include "net/service/load/balancers.h"
#include "net/service/load/hot_keys.h"

/* more than a worker can spread among */
constexpr int GROUPS = 500;
constexpr int MEMBERS = 100;

static struct rf_member_table *table;
static struct rf_catalog *catalog;

static int set_up(void **)
{
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    for (int i = 0; i < GROUPS * MEMBERS; i++) {
        char id[16];
        char group[16];
        snprintf(id, sizeof(id), "m%d", i % MEMBERS);
        snprintf(group, sizeof(group), "g%d", i / MEMBERS);
        const char *meta = i % MEMBERS == 50 ? "zone=small\n" : "zone=large\n";
        const struct rf_member member = {.id = id,
                                         .group = group,
                                         .addr = "h:1",
                                         .weight = 10,
                                         .has_weight = true,
                                         .meta = meta};
        assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
    }
    return rf_member_table_commit(table, &catalog, nullptr);
}

static int tear_down(void **)
{
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    return 0;
}

/* Looks up one key. Returns how often it has left its owner. */
static int spread(struct rf_balancers *balancers, size_t group, int count)
{
    struct rf_balancer *balancer =
        rf_balancers_use(balancers, rf_catalog_group_at(catalog, group), 0);
    int away_count = 0;
    for (int i = 0; i < count; i++) {
        away_count +=
            !rf_balancer_choose(balancer, 7, &(struct rf_match_options){.spread = true}, 0)
                 .is_owner;
    }
    return away_count;
}

static void unused_groups_are_dropped_before_the_memory_is_full(void **)
{
    struct rf_balancers balancers = {};
    const uint64_t idle_ns = RF_BALANCERS_IDLE_S * RF_S;
    const struct rf_group *used = rf_catalog_group_at(catalog, 0);
    for (size_t group = 0; group < 3; group++) {
        (void)spread(&balancers, group, 1);
    }
    assert_non_null(rf_balancers_use(&balancers, used, idle_ns - 1));
    assert_true(balancers.size > 0);
    assert_non_null(rf_balancers_use(&balancers, used, idle_ns));
    assert_int_equal(balancers.size, 0);
    rf_balancers_fini(&balancers);
}

static void only_the_least_recently_used_groups_lose_their_counts(void **)
{
    struct rf_balancers balancers = {};
    for (size_t group = 0; group < GROUPS; group++) {
        assert_true(spread(&balancers, group, 100) > 0);
        assert_true(spread(&balancers, 0, 10) > 0);
        assert_true(balancers.size <= RF_BALANCERS_SIZE_MAX);
    }
    assert_int_equal(spread(&balancers, 1, 10), 0);
    assert_true(spread(&balancers, GROUPS / 2, 10) > 0);
    rf_balancers_fini(&balancers);
}

static struct rf_choice choose(struct rf_balancers *balancers, size_t group, uint64_t hash,
                               struct rf_match_options options, size_t *work)
{
    struct rf_choice choice;
    assert_true(rf_balancers_choose(balancers, rf_catalog_group_at(catalog, group), hash, &options,
                                    0, &choice, work));
    return choice;
}

/* The groups take turns, which is the worst case for eviction by the time of the last use. */
static void a_full_memory_keeps_lookups_cheap_and_still_spreads_a_hot_key(void **)
{
    constexpr int ROUNDS = 200;
    static const char *const zones[] = {"", "large"};
    struct rf_random random = {1};
    for (size_t zone = 0; zone < 2; zone++) {
        const struct rf_match_options options = {.zone = rf_slice_text(zones[zone]),
                                                 .spread = true};
        struct rf_balancers balancers = {};
        size_t work = 0;
        int away_count = 0;
        for (int round = 0; round < ROUNDS; round++) {
            for (size_t group = 0; group < GROUPS; group++) {
                assert_true(
                    choose(&balancers, group, rf_random_next(&random), options, &work).is_owner);
            }
            for (int i = 0; i < 8; i++) {
                away_count += !choose(&balancers, GROUPS - 1, 7, options, &work).is_owner;
            }
            assert_true(balancers.size <= RF_BALANCERS_SIZE_MAX);
        }
        assert_true(away_count > ROUNDS);
        assert_true(work / (ROUNDS * GROUPS) < 1000); /* A new balancer costs over 3000. */
        rf_balancers_fini(&balancers);
    }
}

static void a_costly_search_for_a_zone_soon_gets_an_index(void **)
{
    constexpr int SEARCHED_GROUPS = 20;
    constexpr int LOOKUPS = 100;
    struct rf_balancers balancers = {};
    size_t work = 0;
    for (size_t group = SEARCHED_GROUPS; group < GROUPS; group++) {
        (void)choose(&balancers, group, 7, (struct rf_match_options){.spread = true}, &work);
    }
    assert_null(
        rf_map_find(&balancers.groups, rf_catalog_group_at(catalog, GROUPS - 1)->name, nullptr));
    for (size_t group = 0; group < SEARCHED_GROUPS; group++) {
        const struct rf_match_options options = {.zone =
                                                     rf_slice_text(group % 2 ? "small" : "absent")};
        for (int i = 0; i < LOOKUPS; i++) {
            (void)choose(&balancers, group, 7, options, &work);
        }
        assert_non_null(
            rf_map_find(&balancers.groups, rf_catalog_group_at(catalog, group)->name, nullptr));
    }
    rf_balancers_fini(&balancers);
}

static void a_group_without_a_balancer_gives_the_same_choices(void **)
{
    static const char *const zones[] = {"", "small", "large", "absent"};
    struct rf_balancers balancers = {};
    struct rf_random random = {1};
    size_t work = 0;
    for (size_t i = 0; i < 1000; i++) {
        const struct rf_match_options options = {.zone = rf_slice_text(zones[i % 4])};
        const uint64_t hash = rf_random_next(&random);
        char zone[RF_ZONE_SIZE];
        const struct rf_choice expected = choose(&balancers, 0, hash, options, &work);
        const struct rf_choice choice = rf_choose_without_balancer(rf_catalog_group_at(catalog, 0),
                                                                   hash, options.zone, zone, &work);
        assert_int_equal(choice.slot, expected.slot);
        assert_string_equal(choice.zone, expected.zone);
        assert_true(choice.is_owner);
    }
    rf_balancers_fini(&balancers);
}

static void rates_and_shares_hold_at_any_traffic_and_end_with_it(void **)
{
    const struct rf_group *group = rf_catalog_group_at(catalog, 0);
    struct rf_sampler sampler = {.hot = rf_hot_keys_new()};
    struct rf_hot_list list;
    uint64_t now_ns = RF_S;
    for (uint64_t rate = 20000; rate >= 20; rate /= 1000) {
        for (uint64_t i = 0; i < 80 * rate; i++, now_ns += RF_S / rate) {
            const uint64_t key = i % 4 == 0 ? rate : now_ns;
            rf_sampler_offer(&sampler, group, rf_slice(&key, sizeof(key)), now_ns);
        }
        rf_hot_keys_list(sampler.hot, group, now_ns, &list);
        assert_int_equal(list.count, 1);
        assert_uint_in_range(100 * list.keys[0].share, 23, 27);
        assert_uint_in_range(100 * list.rate / (double)rate, 90, 105);
        rf_hot_keys_list(sampler.hot, rf_catalog_group_at(catalog, 1), now_ns, &list);
        assert_int_equal(list.count, 0);
        now_ns += 600 * RF_S;
        rf_hot_keys_list(sampler.hot, group, now_ns, &list);
        assert_int_equal(list.count, 0);
    }
    rf_hot_keys_free(sampler.hot);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unused_groups_are_dropped_before_the_memory_is_full),
        cmocka_unit_test(only_the_least_recently_used_groups_lose_their_counts),
        cmocka_unit_test(a_full_memory_keeps_lookups_cheap_and_still_spreads_a_hot_key),
        cmocka_unit_test(a_costly_search_for_a_zone_soon_gets_an_index),
        cmocka_unit_test(a_group_without_a_balancer_gives_the_same_choices),
        cmocka_unit_test(rates_and_shares_hold_at_any_traffic_and_end_with_it),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
