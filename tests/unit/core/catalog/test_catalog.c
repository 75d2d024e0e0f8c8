/* SPDX-License-Identifier: MIT */
#include "core/catalog/member_table.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/catalog/digest.h"
#include "core/catalog/private.h"
#include "core/ring/ring.h"
#include "tests/support/one_member_table.h"

static int put(const char *group, const char *id, const char *addr, uint32_t replicas,
               enum rf_member_state state)
{
    const struct rf_member member = {.id = id,
                                     .group = group,
                                     .addr = addr,
                                     .weight = replicas,
                                     .has_weight = true,
                                     .state = state};
    return rf_member_table_put(table, &member, nullptr);
}

static int put_alive(const char *group, const char *id)
{
    return put(group, id, "10.0.0.1:80", 10, RF_MEMBER_ALIVE);
}

static void assert_nothing_to_commit(void)
{
    struct rf_catalog *catalog = nullptr;
    assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
    assert_null(catalog);
}

static const struct rf_group *group_of(const struct rf_catalog *catalog, const char *name)
{
    return rf_catalog_group(catalog, name, strlen(name));
}

static const char *owner_id(const struct rf_group *group, uint64_t hash)
{
    const struct rf_member *owner = rf_group_owner(group, hash);
    return owner == nullptr ? "(nobody)" : owner->id;
}

/* "web: a b(left); db: c", each group's members in order. */
static const char *show(const struct rf_catalog *catalog, char *text, size_t size)
{
    size_t used = 0;
    text[0] = '\0';
    for (size_t i = 0; i < catalog->groups_count; i++) {
        const struct rf_group *group = rf_catalog_group_at(catalog, i);
        used +=
            (size_t)snprintf(text + used, size - used, "%s%s:", i == 0 ? "" : "; ", group->name);
        for (size_t j = 0; j < group->members_count; j++) {
            const struct rf_member *member = rf_group_member_at(group, j);
            const bool is_alive = member->state == RF_MEMBER_ALIVE;
            used += (size_t)snprintf(
                text + used, size - used, " %s%s%s%s", member->id, is_alive ? "" : "(",
                is_alive ? "" : rf_member_state_name(member->state), is_alive ? "" : ")");
            assert_true(used < size);
        }
    }
    return text;
}

static void the_first_commit_makes_a_catalog_even_if_it_is_empty(void **)
{
    struct rf_catalog *catalog = commit();
    assert_non_null(catalog);
    assert_int_equal(catalog->version, 1);
    assert_int_equal(catalog->groups_count, 0);
    assert_int_equal(catalog->digest, rf_digest_catalog(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), 0));
    assert_null(group_of(catalog, "web"));
    assert_nothing_to_commit();
    rf_catalog_free(catalog);
    rf_catalog_free(nullptr);
    rf_member_table_free(nullptr);
}

static void members_come_sorted_in_sorted_groups(void **state)
{
    (void)state;
    char text[200];
    assert_int_equal(put_alive("web", "b"), 1);
    assert_int_equal(put_alive("db", "z"), 1);
    assert_int_equal(put_alive("web", "a"), 1);
    assert_int_equal(put("web", "c", "h:1", 1, RF_MEMBER_LEFT), 1);
    assert_int_equal(put("db", "y", "h:1", 1, RF_MEMBER_LEAVING), 1);
    struct rf_catalog *first = commit();
    assert_string_equal(show(first, text, sizeof(text)), "db: y(leaving) z; web: a b c(left)");
    assert_int_equal(first->members_count, 5);
    assert_int_equal(first->in_ring_count, 4);
    assert_int_equal(put_alive("web", "bb"), 1);
    assert_int_equal(put_alive("web", "0"), 1);
    assert_int_equal(rf_member_table_remove(table, "web", "b"), 1);
    assert_int_equal(rf_member_table_remove(table, "web", "b"), 0);
    struct rf_catalog *second = commit();
    assert_string_equal(show(second, text, sizeof(text)), "db: y(leaving) z; web: 0 a bb c(left)");
    assert_string_equal(show(first, text, sizeof(text)), "db: y(leaving) z; web: a b c(left)");
    rf_catalog_free(first);
    (void)member_table_tear_down(state); /* catalogs live on */
    rf_catalog_check(second);
    rf_catalog_free(second);
}

static void untouched_groups_are_shared_and_keep_their_version(void **)
{
    assert_int_equal(put_alive("web", "a"), 1);
    assert_int_equal(put_alive("db", "b"), 1);
    struct rf_catalog *first = commit();
    assert_int_equal(put_alive("web", "c"), 1);
    struct rf_catalog *second = commit();
    assert_ptr_equal(group_of(first, "db"), group_of(second, "db"));
    assert_ptr_not_equal(group_of(first, "web"), group_of(second, "web"));
    assert_int_equal(group_of(second, "db")->version, 1);
    assert_int_equal(group_of(second, "web")->version, 2);
    assert_int_equal(second->version, 2);
    rf_catalog_free(second); /* in any order */
    rf_catalog_check(first);
    rf_catalog_free(first);
}

static void an_address_change_keeps_the_ring_but_not_version_and_digest(void **)
{
    assert_int_equal(put("web", "a", "h:1", 10, RF_MEMBER_ALIVE), 1);
    assert_int_equal(put("web", "b", "h:2", 10, RF_MEMBER_ALIVE), 1);
    struct rf_catalog *first = commit();
    assert_int_equal(put("web", "a", "h:3", 10, RF_MEMBER_ALIVE), 1);
    struct rf_catalog *second = commit();
    const struct rf_group *before = group_of(first, "web");
    const struct rf_group *after = group_of(second, "web");
    assert_ptr_equal(before->ring, after->ring);
    assert_int_equal(after->version, 2);
    assert_true(before->digest != after->digest);
    assert_true(first->digest != second->digest);
    assert_string_equal(rf_group_member_at(after, 0)->addr, "h:3");
    assert_string_equal(rf_group_member_at(before, 0)->addr, "h:1");
    for (uint64_t hash = 0; hash < 1000; hash++) {
        assert_string_equal(owner_id(before, hash << 54), owner_id(after, hash << 54));
    }
    assert_int_equal(put("web", "a", "h:1", 10, RF_MEMBER_ALIVE), 1);
    struct rf_catalog *third = commit();
    assert_int_equal(third->digest, first->digest);
    assert_int_equal(third->version, 3);
    rf_catalog_free(first);
    rf_catalog_free(second);
    rf_catalog_check(third); /* the ring is still its */
    rf_catalog_free(third);
}

static void leaving_keeps_ring_and_digest_left_and_failed_do_not(void **)
{
    assert_int_equal(put_alive("web", "a"), 1);
    assert_int_equal(put_alive("web", "b"), 1);
    struct rf_catalog *catalogs[6] = {commit()};
    static const enum rf_member_state states[] = {RF_MEMBER_LEAVING, RF_MEMBER_LEFT,
                                                  RF_MEMBER_FAILED, RF_MEMBER_ALIVE};
    for (int i = 0; i < 4; i++) {
        assert_int_equal(put("web", "a", "10.0.0.1:80", 10, states[i]), 1);
        catalogs[i + 1] = commit();
        assert_int_equal(catalogs[i + 1]->members_count, 2);
    }
    const struct rf_group *groups[5];
    for (int i = 0; i < 5; i++) {
        groups[i] = group_of(catalogs[i], "web");
    }
    assert_ptr_equal(groups[1]->ring, groups[0]->ring);
    assert_int_equal(groups[1]->digest, groups[0]->digest);
    assert_int_equal(groups[2]->in_ring_count, 1);
    assert_true(groups[2]->digest != groups[0]->digest);
    for (uint64_t hash = 0; hash < 100; hash++) {
        assert_string_equal(owner_id(groups[2], hash << 57), "b");
    }
    assert_ptr_equal(groups[3]->ring, groups[2]->ring);
    assert_int_equal(groups[3]->digest, groups[2]->digest);
    assert_int_equal(groups[4]->digest, groups[0]->digest);
    assert_int_equal(put("web", "a", "10.0.0.1:80", 10, RF_MEMBER_FAILED), 1);
    assert_int_equal(put("web", "b", "10.0.0.1:80", 10, RF_MEMBER_LEFT), 1);
    catalogs[5] = commit();
    const struct rf_group *empty = group_of(catalogs[5], "web");
    assert_null(empty->ring);
    assert_null(rf_group_owner(empty, 0));
    assert_int_equal(empty->digest, 0);
    assert_int_equal(empty->members_count, 2);
    assert_int_equal(catalogs[5]->digest, rf_digest_catalog(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), 0));
    for (int i = 0; i < 6; i++) {
        rf_catalog_free(catalogs[i]);
    }
}

static void nothing_changed_makes_no_catalog(void **)
{
    assert_int_equal(put_alive("web", "a"), 1);
    struct rf_catalog *first = commit();
    assert_int_equal(put_alive("web", "a"), 0);
    assert_int_equal(rf_member_table_remove(table, "web", "nobody"), 0);
    assert_nothing_to_commit();
    rf_catalog_free(first);
}

static void one_id_may_be_in_several_groups(void **)
{
    char text[200];
    assert_int_equal(put_alive("web", "a"), 1);
    assert_int_equal(put_alive("web", "b"), 1);
    struct rf_catalog *first = commit();
    assert_int_equal(put_alive("db", "a"), 1);
    struct rf_catalog *second = commit();
    assert_string_equal(show(second, text, sizeof(text)), "db: a; web: a b");
    assert_int_equal(rf_member_table_remove(table, "web", "a"), 1);
    assert_int_equal(rf_member_table_remove(table, "web", "b"), 1);
    assert_int_equal(put_alive("db", "b"), 1);
    struct rf_catalog *third = commit();
    assert_string_equal(show(third, text, sizeof(text)), "db: a b");
    assert_null(group_of(third, "web"));
    assert_int_equal(put_alive("x", "a"), 1); /* added and removed before a commit */
    assert_int_equal(rf_member_table_remove(table, "x", "a"), 1);
    struct rf_catalog *fourth = commit();
    assert_string_equal(show(fourth, text, sizeof(text)), "db: a b");
    assert_int_equal(fourth->digest, third->digest);
    rf_catalog_free(first);
    rf_catalog_free(second);
    rf_catalog_free(third);
    rf_catalog_free(fourth);
}

static void sweep_forgets_who_was_not_named_since_the_mark(void **)
{
    char text[200];
    for (const char *ids = "abcdefgh"; *ids != '\0'; ids++) {
        const char id[2] = {*ids, '\0'};
        assert_int_equal(put_alive(*ids < 'e' ? "web" : "db", id), 1);
    }
    struct rf_catalog *first = commit();
    rf_member_table_mark(table);
    assert_int_equal(put_alive("web", "b"), 0); /* as it was: named all the same */
    assert_int_equal(put_alive("web", "f"), 1); /* does not name "f" of "db" */
    assert_int_equal(put_alive("web", "x"), 1); /* new */
    /* Not fit to be a member: names nobody. */
    assert_int_equal(put("web", "c", "h:1", 0, RF_MEMBER_ALIVE), -EINVAL);
    assert_int_equal(rf_member_table_sweep(table), 7);
    assert_int_equal(rf_member_table_members_count(table), 3);
    struct rf_catalog *second = commit();
    assert_string_equal(show(second, text, sizeof(text)), "web: b f x");
    assert_int_equal(rf_member_table_sweep(table), 0);
    rf_member_table_mark(table);
    assert_int_equal(rf_member_table_sweep(table), 3);
    struct rf_catalog *third = commit();
    assert_int_equal(third->groups_count, 0);
    rf_catalog_free(first);
    rf_catalog_free(second);
    rf_catalog_free(third);
}

static void group_names_are_found_by_size_not_by_nul(void **)
{
    assert_int_equal(put_alive("web", "a"), 1);
    struct rf_catalog *catalog = commit();
    assert_non_null(rf_catalog_group(catalog, "web-and-more", 3));
    assert_null(rf_catalog_group(catalog, "web-and-more", 4));
    assert_null(rf_catalog_group(catalog, "web", 2));
    assert_null(rf_catalog_group(catalog, "", 0));
    rf_catalog_free(catalog);
}

/* Whoever announces members picks the names, and knows how keys are hashed. */
static void group_names_cannot_be_picked_for_one_bucket(void **)
{
    constexpr int COUNT = 512;
    for (unsigned i = 0, count = 0; count < COUNT; i++) {
        char name[32];
        int size = snprintf(name, sizeof(name), "group-%u", i);
        if (rf_placement_hash(RF_PLACEMENT_V2, name, (size_t)size) >> 58 == 0 &&
            rf_placement_hash(RF_PLACEMENT_V2, name, (size_t)size) % (2 * COUNT) < 64) {
            assert_int_equal(put_alive(name, name), 1);
            count++;
        }
    }
    struct rf_catalog *catalog = commit();
    size_t longest = 0; /* row of used slots: so many a search may visit */
    for (size_t s = 0; s < RF_CATALOG_SHARDS; s++) {
        const struct rf_catalog_shard *shard = catalog->shards[s];
        for (size_t i = 0, row = 0; shard != nullptr && i <= shard->mask; i++) {
            row = shard->slots[i].group != nullptr ? row + 1 : 0;
            longest = MAX(row, longest);
        }
    }
    assert_uint_in_range(longest, 1, COUNT / 4);
    rf_catalog_free(catalog);
}

static void bad_members_are_refused_and_nobody_else_is(void **)
{
    char text[200];
    struct rf_error err = {};
    assert_int_equal(put_alive("web", "a"), 1);
    assert_int_equal(put("web", "", "h:1", 1, RF_MEMBER_ALIVE), -EINVAL);
    assert_int_equal(put("we\nb", "b", "h:1", 1, RF_MEMBER_ALIVE), -EINVAL);
    assert_int_equal(put("web", "b", "", 1, RF_MEMBER_ALIVE), -EINVAL);
    assert_int_equal(put("web", "b", "h:1", 0, RF_MEMBER_ALIVE), -EINVAL);
    const struct rf_member heavy = {
        .id = "b", .group = "web", .addr = "h:1", .weight = RF_REPLICAS_MAX + 1};
    assert_int_equal(rf_member_table_put(table, &heavy, &err), -EINVAL);
    assert_string_equal(err.text, "member 'b': weight 65536: allowed 1..65535");
    struct rf_catalog *catalog = commit();
    assert_string_equal(show(catalog, text, sizeof(text)), "web: a");
    rf_catalog_free(catalog);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        MEMBER_TABLE_TEST(the_first_commit_makes_a_catalog_even_if_it_is_empty),
        MEMBER_TABLE_TEST(members_come_sorted_in_sorted_groups),
        MEMBER_TABLE_TEST(untouched_groups_are_shared_and_keep_their_version),
        MEMBER_TABLE_TEST(an_address_change_keeps_the_ring_but_not_version_and_digest),
        MEMBER_TABLE_TEST(leaving_keeps_ring_and_digest_left_and_failed_do_not),
        MEMBER_TABLE_TEST(nothing_changed_makes_no_catalog),
        MEMBER_TABLE_TEST(one_id_may_be_in_several_groups),
        MEMBER_TABLE_TEST(sweep_forgets_who_was_not_named_since_the_mark),
        MEMBER_TABLE_TEST(group_names_are_found_by_size_not_by_nul),
        MEMBER_TABLE_TEST(group_names_cannot_be_picked_for_one_bucket),
        MEMBER_TABLE_TEST(bad_members_are_refused_and_nobody_else_is),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
