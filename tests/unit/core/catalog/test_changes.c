/* SPDX-License-Identifier: MIT
 *
 * What a group says has changed since a version brings any earlier view of it up to date.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "tests/support/one_member_table.h"

enum { IDS = 12, VIEWS = 200, STEPS = 3000 };

/* A group as somebody saw it: what each id was, NULL for unknown ones. */
struct view {
    uint64_t version;
    bool is_known[IDS];
    uint32_t replicas[IDS];
    enum rf_member_state state[IDS];
};

/* Of "m0" to "m99". With strtol this was half of the test's time. */
static int number_of(const char *id)
{
    return id[2] == '\0' ? id[1] - '0' : 10 * (id[1] - '0') + id[2] - '0';
}

static struct view view_of(const struct rf_group *group)
{
    struct view view = {.version = group->version};
    for (size_t i = 0; i < group->members_count; i++) {
        int number = number_of(group->members[i].id);
        view.is_known[number] = true;
        view.replicas[number] = group->members[i].replicas;
        view.state[number] = group->members[i].state;
    }
    return view;
}

static void bring_up_to_date(struct view *view, const struct rf_group *group)
{
    assert_true(view->version >= group->since);
    for (size_t i = 0; i < group->tombstones_count; i++) {
        if (group->tombstones[i].version > view->version) {
            int number = number_of(group->tombstones[i].id);
            view->is_known[number] = false;
            view->replicas[number] = 0;
            view->state[number] = RF_MEMBER_ALIVE;
        }
    }
    for (size_t i = 0; i < group->members_count; i++) {
        if (group->changed[i] > view->version) {
            int number = number_of(group->members[i].id);
            view->is_known[number] = true;
            view->replicas[number] = group->members[i].replicas;
            view->state[number] = group->members[i].state;
        }
    }
    view->version = group->version;
}

static void change_something(struct rf_member_table *changed, struct rf_random *random)
{
    char id[16];
    (void)snprintf(id, sizeof(id), "m%u", (unsigned)rf_random_below(random, IDS));
    if (rf_random_below(random, 3) == 0) {
        (void)rf_member_table_remove(changed, "web", id);
        return;
    }
    /* Sometimes in another group, which must not affect the one that is looked at. */
    const struct rf_member member = {
        .id = id,
        .group = rf_random_below(random, 8) == 0 ? "db" : "web",
        .addr = "10.0.0.1:80",
        .replicas = 1 + (uint32_t)rf_random_below(random, 3),
        .state = (enum rf_member_state)rf_random_below(random, 4),
    };
    assert_true(rf_member_table_put(changed, &member, NULL) >= 0);
}

/* Returns how many views were old enough to be brought up to date. */
static size_t check_views(struct view *views, const size_t *count, const struct rf_group *group)
{
    size_t usable = 0;
    const struct view now = view_of(group);
    for (size_t i = 0; i < *count && i < VIEWS; i++) {
        if (views[i].version >= group->since) {
            struct view view = views[i];
            bring_up_to_date(&view, group);
            assert_memory_equal(&view, &now, sizeof(view));
            usable++;
        }
    }
    views[(*count) % VIEWS] = now;
    return usable;
}

static void what_has_changed_brings_any_earlier_view_up_to_date(void **state)
{
    (void)state;
    struct rf_random random = {.state = 20261123};
    struct view *views = calloc(VIEWS, sizeof(views[0]));
    assert_non_null(views);
    size_t count = 0;
    size_t usable = 0;
    for (int step = 0; step < STEPS; step++) {
        for (uint64_t n = 1 + rf_random_below(&random, 4); n > 0; n--) {
            change_something(table, &random);
        }
        struct rf_catalog *catalog = NULL;
        assert_int_equal(rf_member_table_commit(table, &catalog, NULL), 0);
        const struct rf_group *group =
            catalog == NULL ? NULL : rf_catalog_group(catalog, "web", strlen("web"));
        if (group != NULL) {
            rf_catalog_check(catalog);
            usable += check_views(views, &count, group);
            count++;
        }
        rf_catalog_free(catalog);
    }
    assert_true(usable > STEPS); /* of each group's past a good part was usable */
    free(views);
}

/* Ends what was taken, if anything, and takes the next large group. */
static struct rf_large_group *end_and_take(struct rf_large_group *large)
{
    if (large != NULL) {
        rf_large_group_build(large);
        assert_int_equal(rf_large_group_end(table, large, NULL), 0);
    }
    return rf_large_group_take(table);
}

static void assert_equal_catalogs(struct rf_member_table *a, struct rf_member_table *b)
{
    struct rf_catalog *catalogs[2] = {NULL, NULL};
    (void)rf_member_table_set_freshness(
        a, rf_freshness_of(RF_CLUSTER_STALE)); /* so that there is one */
    (void)rf_member_table_set_freshness(b, rf_freshness_of(RF_CLUSTER_STALE));
    assert_int_equal(rf_member_table_commit(a, &catalogs[0], NULL), 0);
    assert_int_equal(rf_member_table_commit(b, &catalogs[1], NULL), 0);
    assert_int_equal(catalogs[0]->digest, catalogs[1]->digest);
    assert_int_equal(catalogs[0]->groups_count, catalogs[1]->groups_count);
    assert_int_equal(catalogs[0]->members_count, catalogs[1]->members_count);
    for (size_t i = 0; i < catalogs[0]->groups_count; i++) {
        struct view views[2] = {view_of(catalogs[0]->groups[i]), view_of(catalogs[1]->groups[i])};
        views[0].version = views[1].version;
        assert_memory_equal(&views[0], &views[1], sizeof(views[0]));
    }
    rf_catalog_free(catalogs[0]);
    rf_catalog_free(catalogs[1]);
}

/* Groups change while they are made apart. All that is published is right for its moment, and in
 * the end all is as if every commit had made every group. */
static void groups_that_are_made_apart_change_as_others_do(void **state)
{
    (void)state;
    struct rf_random random = {.state = 20261221};
    struct rf_member_table *plain = NULL;
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V1), &plain, NULL), 0);
    rf_member_table_set_large(table, 4);
    struct view *views = calloc(VIEWS, sizeof(views[0]));
    assert_non_null(views);
    size_t count = 0;
    size_t usable = 0;
    size_t taken_count = 0;
    struct rf_large_group *large = NULL;
    for (int step = 0; step < 4 * STEPS; step++) {
        for (uint64_t n = 1 + rf_random_below(&random, 4); n > 0; n--) {
            struct rf_random same = random;
            change_something(table, &random);
            change_something(plain, &same);
        }
        if (rf_random_below(&random, 3) == 0) {
            large = end_and_take(large);
            taken_count += large != NULL;
        }
        struct rf_catalog *catalog = NULL;
        assert_int_equal(rf_member_table_commit(table, &catalog, NULL), 0);
        const struct rf_group *group =
            catalog == NULL ? NULL : rf_catalog_group(catalog, "web", strlen("web"));
        if (catalog != NULL) {
            rf_catalog_check(catalog);
        }
        if (group != NULL) {
            usable += check_views(views, &count, group);
            count++;
        }
        rf_catalog_free(catalog);
        if (step % 100 == 0) {
            do {
                large = end_and_take(large);
                assert_int_equal(rf_member_table_commit(table, &catalog, NULL), 0);
                rf_catalog_free(catalog);
            } while (large != NULL);
            assert_equal_catalogs(table, plain);
            (void)rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_CURRENT));
            (void)rf_member_table_set_freshness(plain, rf_freshness_of(RF_CLUSTER_CURRENT));
        }
    }
    assert_true(usable > STEPS);
    assert_true(taken_count > STEPS / 4);
    if (large != NULL) {
        rf_large_group_build(large);
        assert_int_equal(rf_large_group_end(table, large, NULL), 0);
    }
    free(views);
    rf_member_table_free(plain);
}

static void put(const char *id)
{
    const struct rf_member member = {
        .id = id, .group = "web", .addr = "10.0.0.1:80", .replicas = 1, .state = RF_MEMBER_ALIVE};
    assert_int_equal(rf_member_table_put(table, &member, NULL), 1);
}

static void a_group_that_is_made_apart_does_not_keep_the_others(void **state)
{
    (void)state;
    rf_member_table_set_large(table, 2);
    put("a");
    put("b");
    struct rf_catalog *catalog = commit();
    assert_int_equal(catalog->groups_count, 0);
    rf_catalog_free(catalog);
    struct rf_large_group *large = rf_large_group_take(table);
    assert_non_null(large);
    assert_null(rf_large_group_take(table));
    const struct rf_member other = {
        .id = "c", .group = "db", .addr = "x:1", .replicas = 1, .state = RF_MEMBER_ALIVE};
    assert_int_equal(rf_member_table_put(table, &other, NULL), 1);
    catalog = commit();
    assert_int_equal(catalog->groups_count, 1);
    const uint64_t absent_version = catalog->version;
    rf_catalog_free(catalog);
    rf_large_group_build(large);
    assert_int_equal(rf_large_group_end(table, large, NULL), 0);
    catalog = commit();
    assert_int_equal(catalog->groups_count, 2);
    /* A watcher that saw it absent gets a snapshot. */
    assert_true(rf_catalog_group(catalog, "web", 3)->since > absent_version);
    rf_catalog_free(catalog);
}

static void put_weight(const char *group, uint32_t replicas)
{
    const struct rf_member member = {
        .id = group, .group = group, .addr = "x:1", .replicas = replicas, .state = RF_MEMBER_ALIVE};
    assert_int_equal(rf_member_table_put(table, &member, NULL), 1);
}

static void groups_that_are_made_apart_take_turns(void **state)
{
    (void)state;
    rf_member_table_set_large(table, 2);
    put_weight("larger", 100);
    static const size_t members[] = {1, 2, 2}; /* in the catalog */
    for (uint32_t i = 0; i < 3; i++) {
        put_weight("busy", 10 + i); /* changes before each turn */
        rf_catalog_free(commit());
        struct rf_large_group *large = rf_large_group_take(table);
        assert_non_null(large);
        rf_large_group_build(large);
        assert_int_equal(rf_large_group_end(table, large, NULL), 0);
        struct rf_catalog *catalog = commit();
        assert_int_equal(catalog->members_count, members[i]);
        rf_catalog_free(catalog);
    }
}

static void a_group_that_is_made_apart_never_has_three_rings(void **state)
{
    (void)state;
    rf_member_table_set_large(table, 2);
    struct rf_catalog *held[2]; /* as by slow readers */
    for (uint32_t i = 0; i < 4; i++) {
        put_weight("busy", 10 + i);
        rf_catalog_free(commit());
        if (i >= 2) {
            assert_null(rf_large_group_take(table));
            rf_catalog_free(held[i % 2]);
        }
        struct rf_large_group *large = rf_large_group_take(table);
        assert_non_null(large);
        rf_large_group_build(large);
        assert_int_equal(rf_large_group_end(table, large, NULL), 0);
        held[i % 2] = commit();
    }
    rf_catalog_free(held[0]);
    rf_catalog_free(held[1]);
}

static void a_group_remembers_so_many_tombstones_and_no_more(void **state)
{
    (void)state;
    put("stays");
    struct rf_catalog *catalog = commit();
    assert_int_equal(rf_catalog_group(catalog, "web", 3)->since, 1);
    for (int i = 0; i < RF_TOMBSTONES_MAX + 2; i++) { /* two versions each: 2 and 3, 4 and 5 ... */
        rf_catalog_free(catalog);
        put("goes");
        rf_catalog_free(commit());
        assert_int_equal(rf_member_table_remove(table, "web", "goes"), 1);
        catalog = commit();
        const struct rf_group *group = rf_catalog_group(catalog, "web", 3);
        bool is_full = i >= RF_TOMBSTONES_MAX;
        assert_int_equal(group->tombstones_count, is_full ? RF_TOMBSTONES_MAX : i + 1);
        assert_int_equal(group->since, is_full ? 3 + 2 * (i - RF_TOMBSTONES_MAX) : 1);
    }
    rf_catalog_free(catalog);
}

static void more_removals_at_once_than_fit_leave_nothing_to_go_on_from(void **state)
{
    (void)state;
    char id[16];
    put("stays");
    for (int i = 0; i < RF_TOMBSTONES_MAX + 1; i++) {
        (void)snprintf(id, sizeof(id), "m%d", i);
        put(id);
    }
    rf_catalog_free(commit());
    for (int i = 0; i < RF_TOMBSTONES_MAX + 1; i++) {
        (void)snprintf(id, sizeof(id), "m%d", i);
        assert_int_equal(rf_member_table_remove(table, "web", id), 1);
    }
    struct rf_catalog *catalog = commit();
    assert_int_equal(rf_catalog_group(catalog, "web", 3)->since, 2);
    rf_catalog_free(catalog);
}

static void a_group_that_came_back_has_no_past(void **state)
{
    (void)state;
    put("a");
    rf_catalog_free(commit());
    assert_int_equal(rf_member_table_remove(table, "web", "a"), 1);
    rf_catalog_free(commit());
    put("b");
    struct rf_catalog *catalog = commit();
    assert_int_equal(rf_catalog_group(catalog, "web", 3)->since, 3);
    assert_int_equal(rf_catalog_group(catalog, "web", 3)->tombstones_count, 0);
    rf_catalog_free(catalog);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        MEMBER_TABLE_TEST(what_has_changed_brings_any_earlier_view_up_to_date),
        MEMBER_TABLE_TEST(groups_that_are_made_apart_change_as_others_do),
        MEMBER_TABLE_TEST(a_group_that_is_made_apart_does_not_keep_the_others),
        MEMBER_TABLE_TEST(groups_that_are_made_apart_take_turns),
        MEMBER_TABLE_TEST(a_group_that_is_made_apart_never_has_three_rings),
        MEMBER_TABLE_TEST(a_group_remembers_so_many_tombstones_and_no_more),
        MEMBER_TABLE_TEST(more_removals_at_once_than_fit_leave_nothing_to_go_on_from),
        MEMBER_TABLE_TEST(a_group_that_came_back_has_no_past),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
