/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "core/reconcile/transitions.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/catalog/member_table.h"

struct fixture {
    struct rf_member_table *table;
    struct rf_transitions *transitions;
    struct rf_catalog *catalog;
    uint64_t now_ns;
    char line[1024]; /* the last one, with its level */
    unsigned lines_count;
};

static void keep_line(void *context, enum rf_log_level level, const char *line)
{
    struct fixture *fixture = context;
    snprintf(fixture->line, sizeof(fixture->line), "%s %s", level == RF_LOG_WARN ? "warn" : "info",
             line);
    fixture->lines_count++;
}

static int setup(void **state)
{
    struct fixture *fixture = *state = calloc(1, sizeof(*fixture));
    assert_non_null(fixture);
    fixture->transitions = rf_transitions_new(
        &(struct rf_log){.level_max = RF_LOG_DEBUG, .write = keep_line, .context = fixture});
    assert_int_equal(
        rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &fixture->table, nullptr), 0);
    assert_int_equal(rf_member_table_commit(fixture->table, &fixture->catalog, nullptr), 0);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    rf_catalog_free(fixture->catalog);
    rf_member_table_free(fixture->table);
    rf_transitions_free(fixture->transitions);
    free(fixture);
    return 0;
}

static void commit(struct fixture *fixture)
{
    struct rf_catalog *next = nullptr;
    assert_int_equal(rf_member_table_commit(fixture->table, &next, nullptr), 0);
    if (next != nullptr) {
        struct rf_catalog_diff diff = rf_catalog_compare(fixture->catalog, next);
        next->exits = rf_transitions_record(fixture->transitions, &diff, ++fixture->now_ns);
        rf_catalog_diff_fini(&diff);
        rf_catalog_free(fixture->catalog);
        fixture->catalog = next;
    }
}

static struct rf_member member_of(const char *group, enum rf_member_reason reason)
{
    struct rf_member member = {.id = "a",
                               .group = group,
                               .addr = "h:1",
                               .weight = 1,
                               .has_weight = true,
                               .reason = reason,
                               .source = RF_MEMBER_LEASE,
                               .is_unhealthy = reason == RF_REASON_CHECK_FAILED};
    if (reason == RF_REASON_CRASHED || reason == RF_REASON_EXPIRED) {
        member.state = RF_MEMBER_FAILED;
    } else if (reason == RF_REASON_STOPPED) {
        member.state = RF_MEMBER_LEFT;
    }
    return member;
}

static void put(struct fixture *fixture, struct rf_member member)
{
    assert_true(rf_member_table_put(fixture->table, &member, nullptr) >= 0);
    commit(fixture);
}

static void see(struct fixture *fixture, const char *group, enum rf_member_reason reason)
{
    put(fixture, member_of(group, reason));
}

static void remove_group(struct fixture *fixture, const char *group)
{
    (void)rf_member_table_remove(fixture->table, group, "a");
    commit(fixture);
}

static uint64_t count_of(const struct fixture *fixture, const char *group,
                         enum rf_member_reason reason)
{
    const struct rf_group_exits *entry = rf_exits_find(fixture->catalog->exits, group);
    return entry != nullptr ? entry->counts[reason] : 0;
}

static void each_exit_counts_once_and_only_failures_warn(void **state)
{
    static const struct {
        enum rf_member_reason reason;
        const char *line;
    } cases[] = {
        {RF_REASON_CRASHED, "warn member_crashed id='a' group='web' addr='h:1'"},
        {RF_REASON_EXPIRED, "warn member_expired id='a' group='web' addr='h:1'"},
        {RF_REASON_CHECK_FAILED, "warn member_unhealthy id='a' group='web' addr='h:1'"},
        {RF_REASON_STOPPED, "info member_stopped id='a' group='web' addr='h:1'"},
    };
    struct fixture *fixture = *state;
    for (uint64_t round = 1; round <= 3; round++) {
        for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
            see(fixture, "web", RF_REASON_REGISTERED);
            struct rf_member member = member_of("web", cases[i].reason);
            put(fixture, member);
            member.weight = 2;
            put(fixture, member);
            assert_string_equal(fixture->line, cases[i].line);
            assert_int_equal(count_of(fixture, "web", cases[i].reason), round);
        }
    }
}

/* A registry that starts is told of members that failed long ago. */
static void a_member_that_was_not_in_service_does_not_exit(void **state)
{
    struct fixture *fixture = *state;
    see(fixture, "old", RF_REASON_CRASHED);
    see(fixture, "old", RF_REASON_STOPPED);
    assert_int_equal(fixture->lines_count, 0);
    see(fixture, "old", RF_REASON_CHECK_FAILED);
    see(fixture, "new", RF_REASON_CHECK_FAILED);
    see(fixture, "deployed", RF_REASON_REGISTERED);
    struct rf_member next = member_of("deployed", RF_REASON_CHECK_FAILED);
    next.failure = RF_FAILURE_NEVER_PASSED;
    put(fixture, next);
    assert_string_equal(fixture->line, "info member_unhealthy id='a' group='deployed' addr='h:1'");
    assert_null(fixture->catalog->exits);
}

static void a_group_is_lost_from_its_removal_after_a_failure_until_it_returns(void **state)
{
    struct fixture *fixture = *state;
    for (int i = 0; i < 4; i++) {
        see(fixture, "web", RF_REASON_REGISTERED);
        see(fixture, "web", i % 2 == 0 ? RF_REASON_EXPIRED : RF_REASON_STOPPED);
        assert_false(rf_exits_find(fixture->catalog->exits, "web")->is_lost);
        remove_group(fixture, "web");
        const struct rf_group_exits *entry = rf_exits_find(fixture->catalog->exits, "web");
        assert_int_equal(fixture->catalog->groups_count, 0);
        assert_int_equal(entry->is_lost, i % 2 == 0);
        assert_true(rf_group_exits_are_recent(entry, (RF_EXITS_KEPT_S - 1) * RF_S));
        assert_false(rf_group_exits_are_recent(entry, (RF_EXITS_KEPT_S + 1) * RF_S));
    }
    assert_int_equal(count_of(fixture, "web", RF_REASON_EXPIRED), 2);
}

/* A gossip member that has left keeps its group listed for a day. */
static void a_loss_lasts_an_hour_although_the_group_stays_listed(void **state)
{
    struct fixture *fixture = *state;
    struct rf_member former = member_of("web", RF_REASON_STOPPED);
    former.id = "former";
    former.source = RF_MEMBER_GOSSIP;
    put(fixture, former);
    see(fixture, "web", RF_REASON_REGISTERED);
    see(fixture, "web", RF_REASON_EXPIRED);
    remove_group(fixture, "web");
    assert_int_equal(fixture->catalog->groups_count, 1);
    assert_true(
        rf_group_exits_show_loss(rf_exits_find(fixture->catalog->exits, "web"), fixture->now_ns));
    fixture->now_ns += RF_EXITS_KEPT_S * RF_S;
    (void)rf_member_table_remove(fixture->table, "web", "former");
    commit(fixture);
    assert_false(
        rf_group_exits_show_loss(rf_exits_find(fixture->catalog->exits, "web"), fixture->now_ns));
}

static void only_the_latest_imported_groups_are_remembered_as_lost(void **state)
{
    struct fixture *fixture = *state;
    char group[16];
    for (int i = 0; i < RF_METRICS_GROUPS_MAX + 10; i++) {
        snprintf(group, sizeof(group), "g%d", i);
        struct rf_member member = member_of(group, RF_REASON_REGISTERED);
        member.source = RF_MEMBER_ETCD_IMPORT;
        put(fixture, member);
        remove_group(fixture, group);
    }
    assert_int_equal(fixture->catalog->exits->count, RF_METRICS_GROUPS_MAX);
    assert_null(rf_exits_find(fixture->catalog->exits, "g0"));
    assert_true(rf_exits_find(fixture->catalog->exits, group)->is_lost);
}

static void groups_that_come_and_go_displace_only_one_another(void **state)
{
    struct fixture *fixture = *state;
    see(fixture, "stays", RF_REASON_REGISTERED);
    see(fixture, "stays", RF_REASON_CRASHED);
    char group[16];
    for (int i = 0; i < RF_METRICS_GROUPS_MAX + 10; i++) {
        snprintf(group, sizeof(group), "g%d", i);
        see(fixture, group, RF_REASON_REGISTERED);
        see(fixture, group, RF_REASON_STOPPED);
        remove_group(fixture, group);
    }
    assert_int_equal(fixture->catalog->exits->count, RF_METRICS_GROUPS_MAX);
    assert_int_equal(count_of(fixture, "stays", RF_REASON_CRASHED), 1);
    assert_int_equal(count_of(fixture, "g0", RF_REASON_STOPPED), 0);
    assert_int_equal(count_of(fixture, group, RF_REASON_STOPPED), 1);
}

static void groups_without_series_count_together(void **state)
{
    struct fixture *fixture = *state;
    char group[16];
    for (int i = 0; i < RF_METRICS_GROUPS_MAX + 2; i++) {
        snprintf(group, sizeof(group), "g%04d", i);
        see(fixture, group, RF_REASON_REGISTERED);
    }
    for (int i = RF_METRICS_GROUPS_MAX - 1; i < RF_METRICS_GROUPS_MAX + 2; i++) {
        snprintf(group, sizeof(group), "g%04d", i);
        see(fixture, group, RF_REASON_CRASHED);
    }
    assert_int_equal(fixture->catalog->exits->count, 1);
    assert_int_equal(fixture->catalog->exits->others[RF_REASON_CRASHED], 2);
}

static void a_deployment_hides_no_crash_from_the_log(void **state)
{
    struct fixture *fixture = *state;
    for (int i = 0; i < RF_TRANSITION_LINES_MAX + 5; i++) {
        see(fixture, "web", RF_REASON_REGISTERED);
        see(fixture, "web", RF_REASON_STOPPED);
    }
    see(fixture, "web", RF_REASON_REGISTERED);
    see(fixture, "web", RF_REASON_CRASHED);
    assert_int_equal(fixture->lines_count, RF_TRANSITION_LINES_MAX + 1);
    fixture->now_ns += 60 * RF_S;
    see(fixture, "web", RF_REASON_REGISTERED);
    see(fixture, "web", RF_REASON_STOPPED);
    assert_string_equal(fixture->line,
                        "info member_stopped id='a' group='web' addr='h:1' suppressed=5");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_exit_counts_once_and_only_failures_warn),
        TEST(a_member_that_was_not_in_service_does_not_exit),
        TEST(a_group_is_lost_from_its_removal_after_a_failure_until_it_returns),
        TEST(a_loss_lasts_an_hour_although_the_group_stays_listed),
        TEST(only_the_latest_imported_groups_are_remembered_as_lost),
        TEST(groups_that_come_and_go_displace_only_one_another),
        TEST(groups_without_series_count_together),
        TEST(a_deployment_hides_no_crash_from_the_log),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
