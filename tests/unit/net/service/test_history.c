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
static struct rf_history *history;
static uint64_t now_ms;

static bool add(const struct rf_catalog *before, const struct rf_catalog *after, uint64_t at_ms)
{
    struct rf_catalog_diff diff = rf_catalog_compare(before, after);
    const bool has_changes = rf_history_add(history, &diff, at_ms);
    rf_catalog_diff_fini(&diff);
    return has_changes;
}

static int set_up(void **)
{
    history = rf_history_new();
    now_ms = 1000000;
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
    return add(catalog, catalog, now_ms);
}

static int tear_down(void **)
{
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    rf_history_free(history);
    return 0;
}

static void put(const char *group, const char *id, const char *addr, uint32_t weight)
{
    const struct rf_member member = {
        .id = id, .group = group, .addr = addr, .weight = weight, .has_weight = true};
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
}

static const char *state_of(struct rf_member_summary standing)
{
    return standing.addr != nullptr ? rf_member_state_name(standing.state) : "-";
}

struct seen {
    char text[1024]; /* the changes of the last commit, the last one first */
    size_t count;
    uint32_t oldest_weight;
    struct rf_history_span span;
};

static void see(void *context, const struct rf_change *change)
{
    struct seen *seen = context;
    const size_t used = strlen(seen->text);
    if (change->at_ms == now_ms) {
        snprintf(seen->text + used, sizeof(seen->text) - used, "%s/%s %s %s %u > %s %u;",
                 change->group, change->id != nullptr ? change->id : "*", change->reason,
                 state_of(change->before), change->before.weight, state_of(change->after),
                 change->after.weight);
    }
    seen->count++;
    seen->oldest_weight = change->after.weight;
}

static const struct seen *look(const char *group, const char *id)
{
    static struct seen seen;
    seen = (struct seen){};
    const struct rf_history_query query = {
        .group = rf_slice_text(group), .id = rf_slice_text(id), .limit = RF_HISTORY_CHANGES_MAX};
    seen.span = rf_history_read(history, &query, see, &seen);
    return &seen;
}

static void advance(void)
{
    struct rf_catalog *next;
    assert_int_equal(rf_member_table_commit(table, &next, nullptr), 0);
    (void)add(catalog, next, ++now_ms);
    rf_catalog_free(catalog);
    catalog = next;
}

static const char *commit(void)
{
    advance();
    return look("", "")->text;
}

static void each_kind_of_change_is_found(void **)
{
    put("web", "a", "h:1", 1);
    put("web", "c", "h:1", 1);
    assert_string_equal(commit(), "web/c registered - 0 > alive 1;web/a registered - 0 > alive 1;");
    put("web", "b", "h:1", 1);
    assert_string_equal(commit(), "web/b registered - 0 > alive 1;");
    put("web", "b", "h:1", 2);
    assert_string_equal(commit(), "web/b updated alive 1 > alive 2;");
    put("web", "b", "h:2", 2);
    assert_string_equal(commit(), "web/b replaced alive 2 > alive 2;");
    const struct rf_member crashed = {.id = "c",
                                      .group = "web",
                                      .addr = "h:1",
                                      .weight = 1,
                                      .has_weight = true,
                                      .state = RF_MEMBER_FAILED,
                                      .reason = RF_REASON_CRASHED};
    assert_int_equal(rf_member_table_put(table, &crashed, nullptr), 1);
    assert_string_equal(commit(), "web/c crashed alive 1 > failed 1;");
    assert_int_equal(
        rf_member_table_remove(table, "web", "a") + rf_member_table_remove(table, "web", "c"), 2);
    assert_string_equal(commit(), "web/a removed alive 1 > - 0;");
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_STALE)));
    assert_string_equal(commit(), "");
    assert_int_equal(look("web", "b")->count, 3);
    assert_int_equal(look("other", "")->count, 0);
}

static void groups_come_and_go_around_one_that_stays(void **)
{
    put("m", "stays", "h:1", 1);
    put("a", "x", "h:1", 1);
    commit();
    assert_int_equal(rf_member_table_remove(table, "a", "x"), 1);
    put("z", "x", "h:1", 1);
    assert_string_equal(commit(), "z/x registered - 0 > alive 1;a/x removed alive 1 > - 0;");
    assert_int_equal(rf_member_table_remove(table, "z", "x"), 1);
    put("a", "x", "h:1", 1);
    assert_string_equal(commit(), "z/x removed alive 1 > - 0;a/x registered - 0 > alive 1;");
}

static void a_busy_group_drops_only_its_own_oldest_changes(void **)
{
    const uint64_t start_ms = now_ms;
    put("quiet", "x", "h:1", 1);
    for (uint32_t weight = 1; weight <= RF_HISTORY_CHANGES_MAX + 250; weight++) {
        put("web", "a", "h:1", weight);
        advance();
    }
    const struct seen *seen = look("web", "");
    assert_int_equal(seen->count, RF_HISTORY_CHANGES_MAX);
    assert_int_equal(seen->oldest_weight, 251);
    assert_int_equal(seen->span.since_ms, start_ms + 251);
    seen = look("quiet", "");
    assert_int_equal(seen->count, 1);
    assert_int_equal(seen->span.since_ms, start_ms);
}

static void count_change(void *count, const struct rf_change *)
{
    ++*(size_t *)count;
}

static void all_groups_together_have_a_limit_too(void **)
{
    constexpr int COUNT = 150000;
    constexpr int ENTRY_SIZE_MIN = 100;
    for (uint64_t i = 1; i <= COUNT; i++) {
        char group[16];
        snprintf(group, sizeof(group), "%u", (unsigned)i);
        const struct rf_change change = {.at_ms = now_ms + i, .group = group, .reason = "removed"};
        assert_true(rf_history_restore(history, &change));
    }
    (void)add(catalog, catalog, now_ms);
    size_t count = 0;
    uint64_t version = 0;
    struct rf_history_span span;
    assert_true(rf_history_follow(history, &version, count_change, &count, &span));
    assert_uint_in_range(count, COUNT / 2, RF_HISTORY_SIZE_MAX / ENTRY_SIZE_MIN);
    assert_int_equal(span.since_ms, now_ms + COUNT - count);
    count = 0;
    assert_true(rf_history_follow(history, &version, count_change, &count, &span));
    assert_int_equal(count, 0);
}

static void a_flood_in_other_groups_erases_no_history(void **)
{
    const uint64_t start_ms = now_ms;
    for (uint32_t round = 1; round <= 60; round++) {
        if (round <= 20) {
            put("web", "a", "10.0.0.1:80", round);
        }
        for (uint32_t i = 0; round > 20 && i < 500; i++) {
            char name[RF_NAME_SIZE_MAX + 1];
            snprintf(name, sizeof(name), "%0250u", i);
            put(name, name, "10.0.0.1:80", 1 + round % 2);
            snprintf(name, sizeof(name), "gone-%u-%0200u", round, i);
            assert_true(rf_history_restore(
                history, &(struct rf_change){.at_ms = now_ms, .group = name, .reason = "removed"}));
        }
        struct rf_catalog *before = catalog;
        assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
        assert_true(add(before, catalog, ++now_ms));
        rf_catalog_free(before);
    }
    now_ms++;
    assert_true(look("", "")->span.since_ms > start_ms + 20);
    assert_int_equal(look("web", "")->count, 20);
    assert_int_equal(look("web", "")->span.since_ms, start_ms + 1);
}

static void a_large_file_is_limited_while_it_is_restored(void **)
{
    rf_history_free(history);
    history = rf_history_new();
    const struct rf_change quiet = {
        .at_ms = 1, .group = "quiet", .reason = "registered", .ring_after.digest = 1};
    assert_true(rf_history_restore(history, &quiet));
    char name[RF_NAME_SIZE_MAX + 1];
    const size_t count_max = RF_HISTORY_SIZE_MAX / sizeof(name);
    for (size_t i = 0; i < 3 * count_max; i++) {
        snprintf(name, sizeof(name), "%0255zu", i);
        const struct rf_change gone = {
            .at_ms = 2 + i, .group = name, .id = name, .reason = "removed"};
        assert_true(rf_history_restore(history, &gone));
    }
    size_t count = 0;
    struct rf_history_span span;
    assert_true(rf_history_follow(history, &(uint64_t){}, count_change, &count, &span));
    assert_uint_in_range(count, count_max / 8, count_max);
    assert_int_equal(span.since_ms, 2 + 3 * count_max - count);
    assert_int_equal(look(name, "")->count, 1);
    assert_int_equal(look("quiet", "")->count, 1);
}

static void a_pause_and_a_stale_time_are_gaps(void **)
{
    const uint64_t start_ms = now_ms;
    (void)add(catalog, catalog, now_ms += RF_HISTORY_GAP_MS_MIN - 1);
    assert_int_equal(look("", "")->span.gaps_count, 0);
    for (int i = 0; i < RF_HISTORY_GAPS_MAX; i++) {
        (void)add(catalog, catalog, now_ms += 10000);
    }
    assert_int_equal(look("", "")->span.since_ms, start_ms);

    const uint64_t stale_ms = now_ms;
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_STALE)));
    advance();
    for (int i = 0; i < 5; i++) {
        (void)add(catalog, catalog, now_ms += 1000);
    }
    assert_int_equal(rf_history_gaps_count(&look("", "")->span, now_ms), RF_HISTORY_GAPS_MAX + 1);
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_CURRENT)));
    advance();
    const struct rf_history_span *span = &look("", "")->span;
    assert_int_equal(rf_history_gaps_count(span, now_ms), RF_HISTORY_GAPS_MAX);
    assert_int_equal(span->gaps[RF_HISTORY_GAPS_MAX - 1].from_ms, stale_ms);
    assert_int_equal(span->gaps[RF_HISTORY_GAPS_MAX - 1].to_ms, now_ms);
    assert_int_equal(span->since_ms, span->gaps[0].from_ms); /* the forgotten gap is not covered */
}

static void copy_change(void *copy, const struct rf_change *change)
{
    assert_true(rf_history_restore(copy, change));
}

static void a_restart_notes_the_groups_that_differ(void **)
{
    put("same", "a", "h:1", 1);
    put("changed", "a", "h:1", 1);
    advance();
    struct rf_history *next = rf_history_new();
    struct rf_history_span span;
    assert_true(rf_history_follow(history, &(uint64_t){}, copy_change, next, &span));
    rf_history_restore_span(next, &span);
    rf_history_free(history);
    history = next;
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_UNAVAILABLE)));
    put("changed", "b", "h:1", 1);
    assert_string_equal(commit(), "");
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_STALE)));
    assert_string_equal(commit(), "changed/* registry_restarted - 0 > - 0;");
    assert_int_equal(look("same", "")->count, 1);
}

static void a_new_history_does_not_record_what_its_registry_is_loading(void **)
{
    rf_history_free(history);
    history = rf_history_new();
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_STALE)));
    advance();
    put("web", "old", "h:1", 1);
    now_ms += 5000;
    advance();
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_CURRENT)));
    advance();
    const struct seen *seen = look("web", "");
    assert_int_equal(seen->count + seen->span.gaps_count, 0);
    assert_int_equal(seen->span.since_ms, now_ms);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_kind_of_change_is_found, set_up, tear_down),
        cmocka_unit_test_setup_teardown(groups_come_and_go_around_one_that_stays, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_busy_group_drops_only_its_own_oldest_changes, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(all_groups_together_have_a_limit_too, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_flood_in_other_groups_erases_no_history, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_large_file_is_limited_while_it_is_restored, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_pause_and_a_stale_time_are_gaps, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_new_history_does_not_record_what_its_registry_is_loading,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restart_notes_the_groups_that_differ, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
