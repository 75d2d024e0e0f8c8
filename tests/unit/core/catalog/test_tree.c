/* SPDX-License-Identifier: MIT
 *
 * Random changes to a tree, compared with a plain array, while older versions are held.
 */
#include "core/catalog/tree.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/base/random.h"

constexpr int KEYS = 3000;
constexpr int HELD = 4;

struct item {
    const char *key;
    size_t refs;
};

struct version {
    struct rf_tree *tree;
    const struct item *items[KEYS]; /* NULL: absent */
    uint64_t values[KEYS];
};

static char keys[KEYS][8];
static size_t items_count;
static size_t retains_count;

static void retain(const void *item)
{
    ((struct item *)item)->refs++;
    retains_count++;
}

static void release(const void *item)
{
    if (--((struct item *)item)->refs == 0) {
        free((void *)item);
        items_count--;
    }
}

static const struct rf_tree_owner owner = {retain, release};

static void put(struct version *version, size_t i, uint64_t value)
{
    struct item *item = malloc(sizeof(*item));
    assert_non_null(item);
    *item = (struct item){.key = keys[i]};
    items_count++;
    assert_int_equal(rf_tree_put(&version->tree, &owner, item, value), 0);
    version->items[i] = item;
    version->values[i] = value;
}

static void check_selection(const struct version *version, size_t first, uint64_t above)
{
    struct rf_tree_cursor cursor =
        rf_tree_select(version->tree, rf_slice_text(first == 0 ? "" : keys[first - 1]), above);
    for (size_t i = first; i < KEYS; i++) {
        if (version->items[i] != nullptr && version->values[i] > above) {
            assert_ptr_equal(rf_tree_next(&cursor), version->items[i]);
            assert_int_equal(cursor.value, version->values[i]);
        }
    }
    assert_null(rf_tree_next(&cursor));
}

static void check_version(const struct version *version)
{
    size_t count = 0;
    rf_tree_check(version->tree);
    for (size_t i = 0; i < KEYS; i++) {
        assert_ptr_equal(rf_tree_find(version->tree, rf_slice_text(keys[i]), nullptr),
                         version->items[i]);
        if (version->items[i] != nullptr) {
            assert_ptr_equal(rf_tree_at(version->tree, count++), version->items[i]);
        }
    }
    assert_int_equal(rf_tree_count(version->tree), count);
    check_selection(version, 0, 0);
}

static void check_diff(const struct version *before, const struct version *after)
{
    struct rf_tree_diff diff = rf_tree_compare(before->tree, after->tree);
    for (size_t i = 0; i < KEYS; i++) {
        if (before->items[i] != after->items[i]) {
            assert_true(rf_tree_diff_next(&diff));
            assert_ptr_equal(diff.before, before->items[i]);
            assert_ptr_equal(diff.after, after->items[i]);
        }
    }
    assert_false(rf_tree_diff_next(&diff));
}

/* The tree fills and empties several times, so that it gains and loses levels. */
static void every_version_stays_as_it_was(void **)
{
    static struct version now, held[HELD];
    struct rf_random random = {20261226};
    for (uint64_t step = 1; step <= 80000; step++) {
        const size_t i = rf_random_below(&random, KEYS);
        if (step / 20000 % 2 == 0 && rf_random_below(&random, 8) != 0) {
            put(&now, i, step);
        } else {
            assert_int_equal(rf_tree_remove(&now.tree, &owner, keys[i]), 0);
            now.items[i] = nullptr;
        }
        if (rf_random_below(&random, 300) == 0) {
            struct version *old = &held[rf_random_below(&random, HELD)];
            check_version(old);
            check_diff(old, &now);
            check_selection(&now, i, step - rf_random_below(&random, MIN(step, 500)));
            rf_tree_release(old->tree, &owner);
            *old = now;
            (void)rf_tree_retain(old->tree);
        }
    }
    rf_tree_release(now.tree, &owner);
    for (size_t i = 0; i < HELD; i++) {
        rf_tree_release(held[i].tree, &owner);
    }
    assert_int_equal(items_count, 0);
}

static void a_change_touches_the_items_of_one_leaf(void **)
{
    static struct version now;
    for (size_t i = 0; i < KEYS; i++) {
        put(&now, i, 1);
    }
    struct rf_tree *old = rf_tree_retain(now.tree);
    retains_count = 0;
    put(&now, KEYS / 2, 2);
    assert_uint_in_range(retains_count, 1, 33);
    rf_tree_release(old, &owner);
    rf_tree_release(now.tree, &owner);
}

int main(void)
{
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(keys[i], sizeof(keys[i]), "%05u", i);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_version_stays_as_it_was),
        cmocka_unit_test(a_change_touches_the_items_of_one_leaf),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
