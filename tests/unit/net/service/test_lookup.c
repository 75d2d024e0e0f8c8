/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "net/service/lookup.h"
#include "tests/support/sample_catalog.h"

static const char *describe(struct rf_result result)
{
    assert_int_equal(result.message == nullptr,
                     result.code == RF_CODE_OK && result.state < RF_CLUSTER_STALE);
    assert_true(result.code == RF_CODE_OK || result.group == nullptr);
    return result.code == RF_CODE_OK && result.state != RF_CLUSTER_CURRENT
               ? rf_cluster_state_name(result.state)
               : rf_code_name(result.code);
}

static const char *find(const struct rf_catalog *catalog, const char *name, enum rf_need need)
{
    return describe(rf_service_find(catalog, rf_slice_text(name), need));
}

/* The table in lookup.h. The group "gone" has only a failed member. */
static void results_follow_the_cluster_state(void **)
{
    static const char *const rows[][3] = {
        [RF_CLUSTER_CURRENT] = {"ok", "not_found", "ok"},
        [RF_CLUSTER_ALONE] = {"alone", "not_found", "alone"},
        [RF_CLUSTER_STALE] = {"stale", "unavailable", "stale"},
        [RF_CLUSTER_UNAVAILABLE] = {"unavailable", "unavailable", "unavailable"},
    };
    struct rf_member_table *table = sample_member_table();
    struct rf_catalog *catalog = sample_commit(table);
    for (size_t i = 0; i < RF_COUNTOF(rows); i++) {
        catalog->freshness = rf_freshness_of((enum rf_cluster_state)i);
        assert_string_equal(find(catalog, "web", RF_NEED_OWNER), rows[i][0]);
        assert_string_equal(find(catalog, "gone", RF_NEED_MEMBERS), rows[i][0]);
        assert_string_equal(find(catalog, "gone", RF_NEED_OWNER), rows[i][1]);
        assert_string_equal(find(catalog, "unknown", RF_NEED_MEMBERS), rows[i][1]);
        assert_string_equal(find(catalog, "", RF_NEED_MEMBERS), "invalid_argument");
        const struct rf_member *member;
        const struct rf_slice web = RF_SLICE("web");
        assert_string_equal(
            describe(rf_service_find_member(catalog, web, rf_slice_text("web-1"), &member)),
            rows[i][0]);
        assert_string_equal(
            describe(rf_service_find_member(catalog, web, rf_slice_text("web-"), &member)),
            rows[i][1]);
        assert_string_equal(describe(rf_service_list(catalog)), rows[i][2]);
    }
    rf_catalog_free(catalog);
    rf_member_table_free(table);
}

static void each_group_waits_for_the_longest_ttl_of_its_running_members(void **)
{
    static const struct rf_member members[] = {
        {.id = "a", .group = "short", .addr = "h:1", .weight = 1, .ttl_s = 5},
        {.id = "b",
         .group = "short",
         .addr = "h:1",
         .weight = 1,
         .state = RF_MEMBER_FAILED,
         .ttl_s = 50},
        {.id = "a", .group = "medium", .addr = "h:1", .weight = 1, .ttl_s = 1},
        {.id = "b", .group = "medium", .addr = "h:1", .weight = 1, .ttl_s = 10},
        {.id = "a", .group = "long", .addr = "h:1", .weight = 1, .ttl_s = 3600},
    };
    struct rf_member_table *table = sample_member_table();
    for (size_t i = 0; i < RF_COUNTOF(members); i++) {
        assert_int_equal(rf_member_table_put(table, &members[i], nullptr), 1);
    }
    assert_true(
        rf_member_table_set_freshness(table, (struct rf_freshness){.current_s = 5, .alone_s = 59}));
    struct rf_catalog *catalog = sample_commit(table);
    assert_string_equal(find(catalog, "web", RF_NEED_OWNER), "ok");
    assert_string_equal(find(catalog, "short", RF_NEED_OWNER), "ok");
    assert_string_equal(find(catalog, "medium", RF_NEED_OWNER), "alone");
    assert_string_equal(find(catalog, "long", RF_NEED_OWNER), "stale");
    assert_string_equal(find(catalog, "unknown", RF_NEED_OWNER), "not_found");
    assert_string_equal(describe(rf_service_list(catalog)), "stale");

    catalog->freshness = (struct rf_freshness){.current_s = RF_WAIT_S_MAX, .is_warming_up = true};
    assert_string_equal(find(catalog, "long", RF_NEED_OWNER), "ok");
    assert_string_equal(find(catalog, "unknown", RF_NEED_OWNER), "unavailable");
    assert_string_equal(describe(rf_service_list(catalog)), "ok");
    rf_catalog_free(catalog);
    rf_member_table_free(table);
}

static void a_registry_that_does_not_list_itself_yet_denies_no_group(void **)
{
    assert_string_equal(describe(rf_service_resolve(&(struct rf_catalog){}, rf_slice_text("web"),
                                                    nullptr, RF_NEED_MEMBERS)),
                        "unavailable");
}

static void the_list_is_stale_only_if_it_may_lack_a_group(void **)
{
    atomic_bool is_stalled = false;
    struct rf_catalog catalog = {.freshness = rf_freshness_of(RF_CLUSTER_CURRENT),
                                 .is_stalled = &is_stalled,
                                 .overdue_count = 1};
    assert_string_equal(describe(rf_service_list(&catalog)), "ok");
    is_stalled = true;
    assert_string_equal(describe(rf_service_list(&catalog)), "stale");
    is_stalled = false;
    catalog.freshness.has_unpublished = true;
    assert_string_equal(describe(rf_service_list(&catalog)), "stale");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(results_follow_the_cluster_state),
        cmocka_unit_test(each_group_waits_for_the_longest_ttl_of_its_running_members),
        cmocka_unit_test(a_registry_that_does_not_list_itself_yet_denies_no_group),
        cmocka_unit_test(the_list_is_stale_only_if_it_may_lack_a_group),
    };
    return cmocka_run_group_tests_name("lookup", tests, nullptr, nullptr);
}
