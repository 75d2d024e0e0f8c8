/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/catalog/member_table.h"
#include "net/service/history.h"

static struct rf_member_table *table;
static struct rf_catalog *catalog;
static struct rf_history history;

static int set_up(void **state)
{
    (void)state;
    history = (struct rf_history){0};
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V1), &table, NULL), 0);
    return rf_member_table_commit(table, &catalog, NULL);
}

static int tear_down(void **state)
{
    (void)state;
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    return 0;
}

static void put(const char *group, const char *id, const char *addr, uint32_t weight)
{
    const struct rf_member member = {.id = id, .group = group, .addr = addr, .replicas = weight};
    assert_int_equal(rf_member_table_put(table, &member, NULL), 1);
}

static const char *state_of(struct rf_member_summary standing)
{
    return standing.is_listed ? rf_member_state_name(standing.state) : "-";
}

/* Returns the changes of this commit as text, the last one first. */
static const char *commit(void)
{
    static char text[1024];
    struct rf_catalog *next;
    assert_int_equal(rf_member_table_commit(table, &next, NULL), 0);
    rf_history_add(&history, catalog, next, next->version);
    rf_catalog_free(catalog);
    catalog = next;

    const struct rf_change *change;
    char *end = text;
    *end = '\0';
    for (size_t i = 0; (change = rf_history_change(&history, i)) != NULL; i++) {
        if (change->at_ns == catalog->version) {
            end += sprintf(end, "%s/%s %s %u > %s %u;", change->group, change->id,
                           state_of(change->before), change->before.weight, state_of(change->after),
                           change->after.weight);
        }
    }
    return text;
}

static void each_kind_of_change_is_found(void **state)
{
    (void)state;
    put("web", "a", "h:1", 1);
    put("web", "c", "h:1", 1);
    assert_string_equal(commit(), "web/c - 0 > alive 1;web/a - 0 > alive 1;");
    put("web", "b", "h:1", 1);
    assert_string_equal(commit(), "web/b - 0 > alive 1;");
    put("web", "b", "h:1", 2);
    assert_string_equal(commit(), "web/b alive 1 > alive 2;");
    put("web", "b", "h:2", 2);
    assert_string_equal(commit(), "web/b alive 2 > alive 2;");
    assert_int_equal(rf_member_table_set_state(table, "web", "c", RF_MEMBER_FAILED, NULL), 1);
    assert_string_equal(commit(), "web/c alive 1 > failed 1;");
    assert_int_equal(
        rf_member_table_remove(table, "web", "a") + rf_member_table_remove(table, "web", "c"), 2);
    assert_string_equal(commit(), "web/c failed 1 > - 0;web/a alive 1 > - 0;");
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_STALE)));
    assert_string_equal(commit(), "");
}

static void groups_come_and_go_around_one_that_stays(void **state)
{
    (void)state;
    put("m", "stays", "h:1", 1);
    put("a", "x", "h:1", 1);
    commit();
    assert_int_equal(rf_member_table_remove(table, "a", "x"), 1);
    put("z", "x", "h:1", 1);
    assert_string_equal(commit(), "z/x - 0 > alive 1;a/x alive 1 > - 0;");
    assert_int_equal(rf_member_table_remove(table, "z", "x"), 1);
    put("a", "x", "h:1", 1);
    assert_string_equal(commit(), "z/x alive 1 > - 0;a/x - 0 > alive 1;");
}

static void a_burst_is_counted_and_leaves_room_for_other_groups(void **state)
{
    (void)state;
    for (int i = 0; i < 500; i++) {
        char id[16];
        (void)snprintf(id, sizeof(id), "%d", i);
        put("large", id, "h:1", 1);
    }
    put("small", "x", "h:1", 1);
    commit();
    assert_string_equal(rf_history_change(&history, 0)->id, "x");
    assert_int_equal(rf_history_change(&history, 1)->more_count, 500 - RF_HISTORY_BURST_MAX);
    assert_null(rf_history_change(&history, 1 + RF_HISTORY_BURST_MAX));
}

static void the_oldest_changes_are_dropped(void **state)
{
    (void)state;
    for (uint32_t weight = 1; weight <= 250; weight++) {
        put("web", "a", "h:1", weight);
        commit();
    }
    for (size_t i = 0; i < RF_HISTORY_CHANGES_MAX; i++) {
        assert_int_equal(rf_history_change(&history, i)->after.weight, 250 - i);
    }
    assert_null(rf_history_change(&history, RF_HISTORY_CHANGES_MAX));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_kind_of_change_is_found, set_up, tear_down),
        cmocka_unit_test_setup_teardown(groups_come_and_go_around_one_that_stays, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_burst_is_counted_and_leaves_room_for_other_groups, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_oldest_changes_are_dropped, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
