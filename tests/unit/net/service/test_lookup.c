/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "net/service/lookup.h"
#include "tests/support/sample_catalog.h"

static const char *describe(struct rf_result result)
{
    assert_int_equal(result.message == NULL, result.code == RF_CODE_OK && !result.is_stale);
    assert_true(result.code == RF_CODE_OK || result.group == NULL);
    return result.is_stale ? "stale" : rf_code_name(result.code);
}

static const char *find(const struct rf_catalog *catalog, const char *name, enum rf_need need)
{
    return describe(rf_service_find(catalog, rf_slice_text(name), need));
}

/* The table in lookup.h. The group "gone" has only a failed member. */
static void results_follow_the_cluster_state(void **state)
{
    (void)state;
    static const char *const rows[][3] = {
        [RF_CLUSTER_CURRENT] = {"ok", "not_found", "ok"},
        [RF_CLUSTER_ALONE] = {"ok", "not_found", "ok"},
        [RF_CLUSTER_STALE] = {"stale", "unavailable", "stale"},
        [RF_CLUSTER_UNAVAILABLE] = {"unavailable", "unavailable", "unavailable"},
    };
    struct rf_member_table *table = sample_member_table();
    struct rf_catalog *catalog = sample_commit(table);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        catalog->freshness = rf_freshness_of((enum rf_cluster_state)i);
        assert_string_equal(find(catalog, "web", RF_NEED_OWNER), rows[i][0]);
        assert_string_equal(find(catalog, "gone", RF_NEED_MEMBERS), rows[i][0]);
        assert_string_equal(find(catalog, "gone", RF_NEED_OWNER), rows[i][1]);
        assert_string_equal(find(catalog, "unknown", RF_NEED_MEMBERS), rows[i][1]);
        assert_string_equal(find(catalog, "", RF_NEED_MEMBERS), "invalid_argument");
        assert_string_equal(describe(rf_service_list(catalog)), rows[i][2]);
    }
    rf_catalog_free(catalog);
    rf_member_table_free(table);
}

static void a_registry_that_does_not_list_itself_yet_denies_no_group(void **state)
{
    (void)state;
    assert_string_equal(
        describe(rf_service_resolve(&(struct rf_catalog){0}, NULL, RF_NEED_MEMBERS)),
        "unavailable");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(results_follow_the_cluster_state),
        cmocka_unit_test(a_registry_that_does_not_list_itself_yet_denies_no_group),
    };
    return cmocka_run_group_tests_name("lookup", tests, NULL, NULL);
}
