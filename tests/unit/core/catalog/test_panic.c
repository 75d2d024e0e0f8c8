/* SPDX-License-Identifier: MIT
 *
 * A group is a word with a letter for each member: h healthy, d draining, and the failures e error,
 * t timeout and n never passed. In a result, members in the ring have capitals.
 */
#include "core/base/countof.h"
#include "core/catalog/member_table.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static const struct {
    unsigned threshold;
    const char *ring;
} cases[] = {
    {0, "Hetn"},   {0, "ETn"},   {0, "nn"},     {0, "Td"},     {0, "Httttttttt"},
    {50, "HTTen"}, {50, "HHtt"}, {50, "Htnnn"}, {50, "Htddd"}, {50, "Heee"},
    {51, "HHTT"},  {50, "ETn"},  {100, "HHHT"}, {100, "HHH"},  {1, "Httt"},
};

constexpr int CASES_COUNT = RF_COUNTOF(cases);
constexpr int MEMBERS_MAX = 10;

/* Changes the table to the members of `word`, and returns whether the group is in panic mode. */
static bool commit(struct rf_member_table *table, const char *word, char ring[MEMBERS_MAX + 1])
{
    static const char failures[] = "etn";
    rf_member_table_mark(table);
    for (size_t i = 0; word[i] != '\0'; i++) {
        const char *failure = strchr(failures, tolower(word[i]));
        struct rf_member member = {
            .id = (char[]){(char)('0' + i), '\0'},
            .group = "web",
            .addr = "10.0.0.1:80",
            .weight = word[i] == 'd' ? 0 : 10,
            .has_weight = true,
            .state = word[i] == 'd' ? RF_MEMBER_DRAINING : RF_MEMBER_ALIVE,
            .is_unhealthy = failure != nullptr,
            .failure =
                failure != nullptr ? (enum rf_failure)(failure - failures) : RF_FAILURE_ERROR,
        };
        /* As the reconciler does. */
        const struct rf_member *before = rf_member_table_find(table, "web", member.id);
        member.in_panic = member.is_unhealthy && before != nullptr && before->in_panic;
        assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
    }
    (void)rf_member_table_sweep(table);
    struct rf_catalog *catalog = nullptr;
    assert_true(rf_member_table_update_panic(table, nullptr, nullptr));
    assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
    assert_non_null(catalog);
    const struct rf_group *group = rf_catalog_group_at(catalog, 0);
    size_t i = 0;
    RF_TREE_EACH(struct rf_member, member, group->members) {
        ring[i] = (char)(rf_member_is_in_ring(member) ? toupper(word[i]) : tolower(word[i]));
        i++;
    }
    ring[i] = '\0';
    const bool is_panic = group->is_panic;
    rf_catalog_free(catalog);
    return is_panic;
}

static void the_ring_depends_on_the_members_and_the_threshold_but_not_on_the_past(void **)
{
    char ring[MEMBERS_MAX + 1];
    for (size_t first = 0; first < CASES_COUNT; first++) {
        for (size_t second = 0; second < CASES_COUNT; second++) {
            struct rf_member_table *table = nullptr;
            assert_int_equal(
                rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
            for (size_t step = 0; step < (first == second ? 1U : 2U); step++) {
                const size_t i = step == 0 ? first : second;
                (void)rf_member_table_set_panic_threshold(table, cases[i].threshold);
                assert_int_equal(commit(table, cases[i].ring, ring),
                                 strpbrk(cases[i].ring, "ET") != nullptr);
                assert_string_equal(ring, cases[i].ring);
            }
            rf_member_table_free(table);
        }
    }
}

static void a_new_threshold_applies_to_groups_that_do_not_change(void **)
{
    char ring[MEMBERS_MAX + 1];
    struct rf_member_table *table = nullptr;
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    assert_false(commit(table, "htt", ring));
    assert_true(rf_member_table_set_panic_threshold(table, 50));
    assert_true(commit(table, "htt", ring));
    assert_false(rf_member_table_set_panic_threshold(table, 50));
    assert_false(rf_member_table_has_changes(table));
    assert_true(rf_member_table_set_panic_threshold(table, 0));
    assert_false(commit(table, "htt", ring));
    rf_member_table_free(table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_ring_depends_on_the_members_and_the_threshold_but_not_on_the_past),
        cmocka_unit_test(a_new_threshold_applies_to_groups_that_do_not_change),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
