/* SPDX-License-Identifier: MIT */
#include "core/base/hash_table.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/base/random.h"

constexpr int THINGS = 5000;
constexpr int STEPS = 100000;

struct thing {
    uint32_t key;
    bool is_in;
    struct rf_hash_table_link link;
};

static struct thing things[THINGS];

/* Few hashes for many things, so that each is shared by some ten. */
static uint64_t hash_of(uint32_t key)
{
    return (key % (THINGS / 10)) * UINT64_C(0x9e3779b97f4a7c15);
}

static struct thing *find(const struct rf_hash_table *table, uint32_t key)
{
    struct rf_hash_table_link *link = rf_hash_table_find(table, hash_of(key));
    while (link != nullptr && RF_CONTAINER(link, struct thing, link)->key != key) {
        link = rf_hash_table_next(link);
    }
    return link == nullptr ? nullptr : RF_CONTAINER(link, struct thing, link);
}

static void an_empty_table_finds_nothing(void **)
{
    struct rf_hash_table table = {};
    assert_null(rf_hash_table_find(&table, 0));
    rf_hash_table_shrink(&table);
    assert_true(rf_hash_table_reserve(&table));
    assert_null(rf_hash_table_find(&table, 0));
    rf_hash_table_fini(&table);
    assert_null(rf_hash_table_find(&table, 0));
}

static void finds_what_is_in_it_through_any_history(void **)
{
    struct rf_hash_table table = {};
    struct rf_random random = {1};
    size_t count = 0;
    for (int step = 0; step < STEPS; step++) {
        /* It fills up in the first half, and empties in the second. */
        const bool wants_more = rf_random_below(&random, 10) < (step < STEPS / 2 ? 7 : 2);
        const uint32_t key = (uint32_t)rf_random_below(&random, THINGS);
        struct thing *thing = &things[key];
        assert_ptr_equal(find(&table, key), thing->is_in ? thing : nullptr);
        if (wants_more && !thing->is_in) {
            thing->key = key;
            assert_true(rf_hash_table_reserve(&table));
            rf_hash_table_insert(&table, &thing->link, hash_of(key));
            thing->is_in = true;
            count++;
        } else if (!wants_more && thing->is_in) {
            rf_hash_table_remove(&table, &thing->link);
            rf_hash_table_shrink(&table);
            thing->is_in = false;
            count--;
        }
        assert_int_equal(table.count, count);
        assert_true(table.buckets_count <= 16 || table.buckets_count <= 16 * (count + 1));
    }
    for (uint32_t key = 0; key < THINGS; key++) {
        assert_ptr_equal(find(&table, key), things[key].is_in ? &things[key] : nullptr);
        things[key].is_in = false;
    }
    rf_hash_table_fini(&table);
}

static void a_loop_sees_each_thing_once_and_may_remove_it(void **)
{
    struct rf_hash_table table = {};
    for (uint32_t key = 0; key < THINGS; key++) {
        things[key].key = key;
        assert_true(rf_hash_table_reserve(&table));
        rf_hash_table_insert(&table, &things[key].link, hash_of(key));
    }
    size_t seen_count = 0;
    RF_HASH_TABLE_EACH(thing, &table, struct thing, link) {
        seen_count++;
        if (thing->key % 2 == 1) {
            rf_hash_table_remove(&table, &thing->link);
        }
    }
    assert_int_equal(seen_count, THINGS);
    assert_int_equal(table.count, THINGS / 2);
    assert_non_null(find(&table, 2));
    assert_null(find(&table, 3));
    rf_hash_table_fini(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_empty_table_finds_nothing),
        cmocka_unit_test(finds_what_is_in_it_through_any_history),
        cmocka_unit_test(a_loop_sees_each_thing_once_and_may_remove_it),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
