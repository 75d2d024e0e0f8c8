/* SPDX-License-Identifier: MIT
 *
 * one_member_table.h - a member table for each test of a program, included after cmocka.h.
 */
#pragma once

#include "core/catalog/member_table.h"

static struct rf_member_table *table;

static inline int member_table_set_up(void **)
{
    return rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr);
}

static inline int member_table_tear_down(void **)
{
    rf_member_table_free(table);
    table = nullptr;
    return 0;
}

#define MEMBER_TABLE_TEST(test) \
    cmocka_unit_test_setup_teardown(test, member_table_set_up, member_table_tear_down)

/* The next catalog: something must have changed. The caller frees it. */
static inline struct rf_catalog *commit(void)
{
    struct rf_catalog *catalog = nullptr;
    struct rf_error err = {};
    if (rf_member_table_commit(table, &catalog, &err) != 0) {
        fail_msg("%s", err.text);
    }
    assert_non_null(catalog);
    rf_catalog_check(catalog);
    return catalog;
}
