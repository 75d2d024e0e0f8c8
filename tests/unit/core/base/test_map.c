/* SPDX-License-Identifier: MIT */
#include "core/base/map.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

struct item {
    struct rf_map_key key;
    unsigned value;
    char name[];
};

constexpr int ITEM_SIZE = offsetof(struct item, name);

static void the_key_is_the_name_and_the_group(void **)
{
    struct rf_map map = {};
    assert_null(rf_map_find(&map, "a", "bc"));
    struct item *item = rf_map_get(&map, ITEM_SIZE, "a", "bc");
    assert_string_equal(item->name, "a");
    assert_string_equal(item->key.group, "bc");
    assert_int_equal(item->value, 0);
    assert_ptr_equal(rf_map_get(&map, ITEM_SIZE, "a", "bc"), item);
    assert_null(rf_map_find(&map, "ab", "c"));
    assert_null(rf_map_find(&map, "a", "b"));
    rf_map_fini(&map);
    assert_null(rf_map_find(&map, "a", "bc"));
}

static void keys_with_the_same_hash_are_told_apart(void **)
{
    struct rf_map map = {};
    struct item *item = rf_map_add(&map, ITEM_SIZE, "a", "g");
    const char *const others[][2] = {{"b", "g"}, {"a", "h"}};
    for (size_t i = 0; i < 2; i++) {
        rf_hash_table_remove(&map.table, &item->key.link);
        rf_hash_table_insert(&map.table, &item->key.link,
                             rf_map_hash(map.seed, others[i][0], others[i][1]));
        assert_null(rf_map_find(&map, others[i][0], others[i][1]));
    }
    rf_map_fini(&map);
}

static void items_may_share_a_key(void **)
{
    struct rf_map map = {};
    void *first = rf_map_add(&map, ITEM_SIZE, "a", nullptr);
    void *second = rf_map_add(&map, ITEM_SIZE, "a", nullptr);
    void *found = rf_map_find(&map, "a", nullptr);
    assert_ptr_equal(rf_map_find_next(found), found == first ? second : first);
    assert_null(rf_map_find_next(rf_map_find_next(found)));
    rf_map_delete(&map, second);
    assert_ptr_equal(rf_map_find(&map, "a", nullptr), first);
    rf_map_fini(&map);
}

static void a_loop_sees_each_item_once_and_may_delete_it(void **)
{
    struct rf_map map = {};
    for (unsigned i = 0; i < 1000; i++) {
        char name[16];
        snprintf(name, sizeof(name), "%u", i);
        ((struct item *)rf_map_add(&map, ITEM_SIZE, name, nullptr))->value = i;
    }
    unsigned sum = 0;
    RF_MAP_EACH(item, &map, struct item) {
        sum += item->value;
        if (item->value % 2 == 0) {
            rf_map_delete(&map, item);
        }
    }
    assert_int_equal(sum, 999 * 1000 / 2);
    assert_int_equal(map.table.count, 500);
    assert_null(rf_map_find(&map, "2", nullptr));
    assert_non_null(rf_map_find(&map, "3", nullptr));
    rf_map_fini(&map);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_key_is_the_name_and_the_group),
        cmocka_unit_test(keys_with_the_same_hash_are_told_apart),
        cmocka_unit_test(items_may_share_a_key),
        cmocka_unit_test(a_loop_sees_each_item_once_and_may_delete_it),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
