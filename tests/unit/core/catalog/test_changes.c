/* SPDX-License-Identifier: MIT
 *
 * What a group says has changed since a version brings any earlier view of it up to date.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "tests/support/one_member_table.h"

constexpr int IDS = 12;
constexpr int VIEWS = 200;
constexpr int STEPS = 3000;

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
        int number = number_of(rf_group_member_at(group, i)->id);
        view.is_known[number] = true;
        view.replicas[number] = rf_group_member_at(group, i)->weight;
        view.state[number] = rf_group_member_at(group, i)->state;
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
    struct rf_tree_cursor cursor = rf_group_members(group, rf_slice("", 0), view->version);
    for (const struct rf_member *member; (member = rf_group_next(&cursor)) != nullptr;) {
        int number = number_of(member->id);
        view->is_known[number] = true;
        view->replicas[number] = member->weight;
        view->state[number] = member->state;
    }
    view->version = group->version;
}

static void change_something(struct rf_member_table *changed, struct rf_random *random)
{
    char id[16];
    snprintf(id, sizeof(id), "m%u", (unsigned)rf_random_below(random, IDS));
    if (rf_random_below(random, 3) == 0) {
        (void)rf_member_table_remove(changed, "web", id);
        return;
    }
    /* Sometimes in another group, which must not affect the one that is looked at. */
    const struct rf_member member = {
        .id = id,
        .group = rf_random_below(random, 8) == 0 ? "db" : "web",
        .addr = "10.0.0.1:80",
        .weight = 1 + (uint32_t)rf_random_below(random, 3),
        .has_weight = true,
        .state = (enum rf_member_state)rf_random_below(random, 4),
    };
    assert_true(rf_member_table_put(changed, &member, nullptr) >= 0);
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

static void what_has_changed_brings_any_earlier_view_up_to_date(void **)
{
    struct rf_random random = {.state = 20261123};
    struct view *views = calloc(VIEWS, sizeof(views[0]));
    assert_non_null(views);
    size_t count = 0;
    size_t usable = 0;
    for (int step = 0; step < STEPS; step++) {
        for (uint64_t n = 1 + rf_random_below(&random, 4); n > 0; n--) {
            change_something(table, &random);
        }
        struct rf_catalog *catalog = nullptr;
        assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
        const struct rf_group *group =
            catalog == nullptr ? nullptr : rf_catalog_group(catalog, "web", strlen("web"));
        if (group != nullptr) {
            rf_catalog_check(catalog);
            usable += check_views(views, &count, group);
            count++;
        }
        rf_catalog_free(catalog);
    }
    assert_true(usable > STEPS); /* of each group's past a good part was usable */
    free(views);
}

static void put(const char *id)
{
    const struct rf_member member = {.id = id,
                                     .group = "web",
                                     .addr = "10.0.0.1:80",
                                     .weight = 1,
                                     .has_weight = true,
                                     .state = RF_MEMBER_ALIVE};
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
}

static void a_group_remembers_so_many_tombstones_and_no_more(void **)
{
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

static void more_removals_at_once_than_fit_leave_nothing_to_go_on_from(void **)
{
    char id[16];
    put("stays");
    for (int i = 0; i < RF_TOMBSTONES_MAX + 1; i++) {
        snprintf(id, sizeof(id), "m%d", i);
        put(id);
    }
    rf_catalog_free(commit());
    for (int i = 0; i < RF_TOMBSTONES_MAX + 1; i++) {
        snprintf(id, sizeof(id), "m%d", i);
        assert_int_equal(rf_member_table_remove(table, "web", id), 1);
    }
    struct rf_catalog *catalog = commit();
    assert_int_equal(rf_catalog_group(catalog, "web", 3)->since, 2);
    rf_catalog_free(catalog);
}

static void a_group_that_came_back_has_no_past(void **)
{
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
        MEMBER_TABLE_TEST(a_group_remembers_so_many_tombstones_and_no_more),
        MEMBER_TABLE_TEST(more_removals_at_once_than_fit_leave_nothing_to_go_on_from),
        MEMBER_TABLE_TEST(a_group_that_came_back_has_no_past),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
