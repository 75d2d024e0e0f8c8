/* SPDX-License-Identifier: MIT */
#include "core/catalog/member_table.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "core/sync/queue.h"
#include "tests/support/failing_alloc.h"

static void check_code(int code)
{
    assert_true(code >= 0 || code == -ENOMEM);
}

/* Does the same whatever fails: what did not work is tried once more. */
static void put_again(struct rf_member_table *table, const char *group, uint32_t id_number,
                      uint32_t replicas, const char *addr)
{
    char id[16];
    snprintf(id, sizeof(id), "%u", id_number);
    const struct rf_member member = {.id = id,
                                     .group = group,
                                     .addr = addr,
                                     .weight = replicas,
                                     .has_weight = true,
                                     .state = RF_MEMBER_ALIVE};
    const size_t count = rf_member_table_members_count(table);
    int code = rf_member_table_put(table, &member, nullptr);
    check_code(code);
    if (code < 0) {
        assert_int_equal(rf_member_table_members_count(table), count);
        code = rf_member_table_put(table, &member, nullptr);
    }
    assert_int_equal(code, 1);
}

/* *versions_count counts those of them that were made without what there was no memory for. */
static struct rf_catalog *commit_again(struct rf_member_table *table, uint64_t *versions_count)
{
    struct rf_catalog *catalog = nullptr;
    struct rf_error err = {};
    int code = rf_member_table_commit(table, &catalog, &err);
    check_code(code);
    if (code != 0) {
        assert_true((catalog == nullptr) == (code < 0));
        assert_int_equal(err.code, -ENOMEM);
        assert_true(strlen(err.text) > 0);
        if (catalog != nullptr) {
            rf_catalog_check(catalog);
            rf_catalog_free(catalog);
            catalog = nullptr;
            (*versions_count)++;
        }
        code = rf_member_table_commit(table, &catalog, nullptr);
    }
    (*versions_count)++;
    assert_int_equal(code, 0);
    assert_non_null(catalog);
    rf_catalog_check(catalog);
    return catalog;
}

/* Grows every table, and has every kind of change in a commit. Returns the last digest. */
static uint64_t run_scenario(void)
{
    struct rf_member_table *table = nullptr;
    int code = rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr);
    check_code(code);
    if (code < 0) {
        assert_null(table);
        assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr),
                         0);
    }
    for (uint32_t i = 0; i < 150; i++) {
        char group[16];
        snprintf(group, sizeof(group), "g%u", i % 20);
        put_again(table, group, i, 1 + i % 3, "h:1");
    }
    uint64_t versions_count = 0;
    struct rf_catalog *first = commit_again(table, &versions_count);
    put_again(table, "g1", 1, 1 + 1 % 3, "h:2"); /* address only */
    put_again(table, "g2", 2, 9, "h:1");         /* weight */
    put_again(table, "g3", 4, 1, "h:1");         /* an id of another group */
    put_again(table, "new", 1000, 5, "h:1");     /* new group */
    assert_int_equal(rf_member_table_remove(table, "g5", "5"), 1);
    struct rf_catalog *second = commit_again(table, &versions_count);
    assert_true(second->digest != first->digest);
    assert_int_equal(second->version, versions_count);
    rf_catalog_check(first);
    const uint64_t digest = second->digest;
    rf_catalog_free(first);
    rf_catalog_free(second);
    rf_member_table_free(table);
    return digest;
}

static void any_allocation_may_fail_and_the_change_is_only_later(void **)
{
    failing_alloc_in = 0;
    const uint64_t digest = run_scenario();
    size_t count = 0;
    bool has_failed = true;
    while (has_failed) {
        failing_alloc_in = ++count;
        assert_int_equal(run_scenario(), digest);
        has_failed = failing_alloc_in == 0;
    }
    failing_alloc_in = 0;
    print_message("%zu allocations failed in turn\n", count - 1);
    assert_true(count > 200);
}

static void put_alive(struct rf_member_table *table, const char *group, const char *id,
                      const char *addr)
{
    const struct rf_member member = {.id = id,
                                     .group = group,
                                     .addr = addr,
                                     .weight = 10,
                                     .has_weight = true,
                                     .state = RF_MEMBER_ALIVE};
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
}

static const struct rf_group *group_in(const struct rf_catalog *catalog, const char *name)
{
    return rf_catalog_group(catalog, name, strlen(name));
}

static void a_group_without_memory_does_not_keep_others_from_changing(void **)
{
    struct rf_member_table *table = nullptr;
    struct rf_catalog *catalogs[4] = {nullptr};
    struct rf_error err = {};
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    put_alive(table, "a", "a-1", "h:1");
    put_alive(table, "b", "b-1", "h:1");
    put_alive(table, "c", "c-1", "h:1");
    assert_int_equal(rf_member_table_commit(table, &catalogs[0], nullptr), 0);

    put_alive(table, "a", "a-2", "h:2");
    assert_int_equal(rf_member_table_remove(table, "b", "b-1"), 1);
    put_alive(table, "a", "b-1", "h:2"); /* moves to where there is no memory */
    put_alive(table, "c", "c-1", "h:2");
    put_alive(table, "a-new", "n", "h:2");
    failing_alloc_in = 1; /* the first of the group that has changed first */
    assert_int_equal(rf_member_table_commit(table, &catalogs[1], &err), 1);
    failing_alloc_in = 0;
    assert_int_equal(err.code, -ENOMEM);
    assert_non_null(strstr(err.text, "'a'"));
    rf_catalog_check(catalogs[1]);
    assert_ptr_equal(group_in(catalogs[1], "a"), group_in(catalogs[0], "a"));
    assert_null(group_in(catalogs[1], "b"));
    assert_int_equal(group_in(catalogs[1], "c")->version, 2);
    assert_non_null(group_in(catalogs[1], "a-new"));
    assert_int_equal(catalogs[1]->members_count, 3);

    assert_int_equal(rf_member_table_commit(table, &catalogs[2], nullptr), 0);
    rf_catalog_check(catalogs[2]);
    assert_int_equal(group_in(catalogs[2], "a")->version, 3);
    assert_int_equal(group_in(catalogs[2], "a")->in_ring_count, 3);
    assert_int_equal(group_in(catalogs[2], "a")->since,
                     1); /* a watcher at version 1 gets a delta */
    struct rf_tree_cursor newer = rf_group_members(group_in(catalogs[2], "a"), rf_slice("", 0), 1);
    assert_string_equal(rf_group_next(&newer)->id, "a-2");
    assert_ptr_equal(group_in(catalogs[2], "c"), group_in(catalogs[1], "c"));
    assert_int_equal(catalogs[2]->members_count, 5);

    /* Alone it is an error, and a group that never was in a catalog may go before it is. */
    put_alive(table, "0", "z", "h:3");
    failing_alloc_in = 1;
    assert_int_equal(rf_member_table_commit(table, &catalogs[3], nullptr), -ENOMEM);
    put_alive(table, "c", "c-2", "h:3");
    failing_alloc_in = 1;
    assert_int_equal(rf_member_table_commit(table, &catalogs[3], nullptr), 1);
    failing_alloc_in = 0;
    rf_catalog_check(catalogs[3]);
    assert_null(group_in(catalogs[3], "0"));
    assert_int_equal(rf_member_table_remove(table, "0", "z"), 1);
    struct rf_catalog *none = nullptr;
    assert_int_equal(rf_member_table_commit(table, &none, nullptr), 0);
    if (none != nullptr) {
        rf_catalog_check(none);
        assert_true(none->digest == catalogs[3]->digest);
    }
    rf_catalog_free(none);
    for (size_t i = 0; i < 4; i++) {
        rf_catalog_free(catalogs[i]);
    }
    rf_member_table_free(table);
}

static void a_reader_without_memory_is_not_registered(void **)
{
    struct rf_member_table *table = nullptr;
    struct rf_catalog *catalog = nullptr;
    struct rf_publisher publisher;
    struct rf_reader reader = {};
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
    rf_publisher_init(&publisher, &catalog->published);
    failing_alloc_in = 1;
    assert_int_equal(rf_reader_init(&reader, &publisher), -ENOMEM);
    assert_null(reader.record);
    assert_int_equal(rf_reader_init(&reader, &publisher), 0);
    rf_reader_fini(&reader);
    failing_alloc_in = 1; /* the record is used again: nothing to fail */
    assert_int_equal(rf_reader_init(&reader, &publisher), 0);
    failing_alloc_in = 0;
    rf_reader_fini(&reader);
    rf_publisher_fini(&publisher);
    rf_member_table_free(table);
}

static void a_queue_without_memory_is_not_made(void **)
{
    for (size_t i = 1; i <= 2; i++) {
        struct rf_queue *queue = nullptr;
        failing_alloc_in = i;
        assert_int_equal(rf_queue_new(8, &queue, nullptr), -ENOMEM);
        assert_null(queue);
    }
    failing_alloc_in = 0;
}

/* Whether the group has `count` members. If it does not, the catalog must admit that. */
static bool shows(const struct rf_catalog *catalog, const char *name, size_t count)
{
    const struct rf_group *group = rf_catalog_group(catalog, name, strlen(name));
    if (group == nullptr) {
        assert_true(rf_freshness_may_lack(&catalog->freshness, rf_slice_text(name)));
        return false;
    }
    const bool is_shown = group->members_count == count;
    assert_int_equal(rf_catalog_state(catalog, group),
                     is_shown ? RF_CLUSTER_CURRENT : RF_CLUSTER_STALE);
    return is_shown;
}

static void a_postponed_group_is_neither_current_nor_denied(void **)
{
    bool was_old_overdue = false;
    bool was_new_overdue = false;
    bool has_failed = true;
    for (size_t count = 1; has_failed; count++) {
        failing_alloc_in = 0;
        struct rf_member_table *table = nullptr;
        uint64_t versions_count = 0;
        assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr),
                         0);
        put_again(table, "old", 1, 10, "h:1");
        rf_catalog_free(commit_again(table, &versions_count));
        put_again(table, "old", 2, 10, "h:1");
        put_again(table, "new", 1, 10, "h:1");
        struct rf_catalog *catalog = nullptr;
        failing_alloc_in = count;
        check_code(rf_member_table_commit(table, &catalog, nullptr));
        has_failed = failing_alloc_in == 0;
        failing_alloc_in = 0;
        rf_catalog_free(catalog);

        assert_true(rf_member_table_postpone_failed(table));
        put_again(table, "other", 1, 10, "h:1");
        catalog = commit_again(table, &versions_count);
        assert_true(shows(catalog, "other", 1));
        was_old_overdue |= !shows(catalog, "old", 2);
        was_new_overdue |= !shows(catalog, "new", 1);
        assert_int_equal(catalog->overdue_count,
                         !shows(catalog, "old", 2) + !shows(catalog, "new", 1));
        rf_catalog_free(catalog);

        rf_member_table_retry_failed(table);
        put_again(table, "other", 2, 10, "h:1");
        catalog = commit_again(table, &versions_count);
        assert_true(shows(catalog, "old", 2) && shows(catalog, "new", 1));
        assert_int_equal(catalog->overdue_count, 0);
        rf_catalog_free(catalog);
        rf_member_table_free(table);
    }
    assert_true(was_old_overdue && was_new_overdue);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_postponed_group_is_neither_current_nor_denied),
        cmocka_unit_test(any_allocation_may_fail_and_the_change_is_only_later),
        cmocka_unit_test(a_group_without_memory_does_not_keep_others_from_changing),
        cmocka_unit_test(a_reader_without_memory_is_not_registered),
        cmocka_unit_test(a_queue_without_memory_is_not_made),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
