/* SPDX-License-Identifier: MIT
 *
 * The placement of a group: from its members' tags, through the member table and WATCH, to a
 * client's copy.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/c/replica/replica.h"
#include "core/base/countof.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/catalog/member_table.h"
#include "core/catalog/weighted.h"
#include "core/ring/arcs.h"
#include "net/protocol/binary/watch_page.h"

constexpr int IDS = 8;
constexpr int STEPS = 80;
constexpr int KEYS = 20;

static const char *const ids[IDS] = {"a", "b", "c", "d", "e", "f", "g", "h"};
static const char *const rules[] = {"v2",           "crc32",     "nginx",
                                    "ketama",       "ring_hash", "haproxy",
                                    "ketama_plain", "uhashring", "ketama:fnv1a_64:tag={}"};

constexpr int RULES = RF_COUNTOF(rules);

static struct rf_member_table *table;
static struct rf_catalog *catalog;
static struct rf_replica *replica;
static struct regfast_reader *reader;
static struct rf_watch_cursor cursor;
static struct rf_member oracle[IDS]; /* without an id: absent */
static struct rf_error err;

static int start(void **)
{
    catalog = nullptr;
    cursor = (struct rf_watch_cursor){};
    memset(oracle, 0, sizeof(oracle));
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    assert_int_equal(rf_replica_new("web", &replica, nullptr), 0);
    rf_replica_connected(replica, "r");
    return rf_replica_reader_new(replica, &reader);
}

static int tear_down(void **)
{
    regfast_reader_free(reader);
    rf_replica_free(replica);
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    return 0;
}

static int put(const char *id, const char *placement, uint32_t weight)
{
    const struct rf_member member = {.id = id,
                                     .group = "web",
                                     .addr = id,
                                     .weight = weight > 0 ? weight : 10,
                                     .has_weight = weight > 0,
                                     .replicas_tag = weight > 0 ? 10 : 0,
                                     .placement = placement};
    return rf_member_table_put(table, &member, &err);
}

static const struct rf_group *commit(void)
{
    struct rf_catalog *next = nullptr;
    assert_int_equal(rf_member_table_commit(table, &next, nullptr), 0);
    if (next != nullptr) {
        rf_catalog_free(catalog);
        catalog = next;
    }
    rf_catalog_check(catalog);
    return rf_catalog_group(catalog, "web", 3);
}

static struct rf_wire_watch_reply next_page(const struct rf_group *group)
{
    static uint8_t frame[RF_WIRE_PAGE_SIZE_MAX];
    struct rf_wire_watch_reply page;
    const size_t size = rf_watch_page_encode(&cursor, group, catalog, 1, 1, frame, sizeof(frame));
    assert_int_equal(rf_wire_watch_reply_decode(frame + RF_WIRE_HEADER_SIZE,
                                                size - RF_WIRE_HEADER_SIZE, &page, nullptr),
                     0);
    return page;
}

static void assert_copy_agrees(const struct rf_group *group)
{
    if (rf_watch_is_behind(&cursor, group)) {
        const struct rf_wire_watch_reply page = next_page(group);
        assert_int_equal(rf_replica_page(replica, &page, 1, nullptr),
                         1); /* the digests are equal */
    }
    struct regfast_member_list *list;
    assert_int_equal(rf_replica_members(replica, &list, nullptr), 0);
    assert_string_equal(list->placement, group->spec_text);
    for (size_t i = 0; i < group->members_count; i++) {
        assert_int_equal(list->members[i]->weight, rf_group_member_at(group, i)->weight);
        assert_true(
            rf_text_is_equal(list->members[i]->hash_key, rf_group_member_at(group, i)->hash_key));
    }
    regfast_member_list_free(list);
    for (int i = 0; i < KEYS; i++) {
        char key[32];
        struct regfast_owner owner;
        struct regfast_choice choice;
        const size_t size = (size_t)snprintf(key, sizeof(key), "x{%d-user}", i);
        const uint64_t hash = rf_placement_spec_hash(group->spec, key, size);
        const char *wanted = rf_group_slot(group, rf_ring_owner(group->ring, hash))->id;
        assert_int_equal(regfast_local_match(reader, key, size, &owner), 0);
        assert_string_equal(owner.id, wanted);
        assert_int_equal(regfast_local_match_with(
                             reader, key, size,
                             &(struct regfast_match_options){
                                 .size = sizeof(struct regfast_match_options), .zone = "none"},
                             &choice),
                         0);
        assert_string_equal(choice.member.id, wanted);
    }
}

/* ---- one by one ---- */

/* Over all positions. The tags are read here, without the member table. */
static void assert_ring_as_built(const struct rf_group *group)
{
    struct rf_weighted_member members[IDS] = {};
    size_t count = 0;
    for (const struct rf_member *m = oracle; m < oracle + IDS; m++) {
        if (m->id != nullptr && m->state == RF_MEMBER_ALIVE) {
            const bool uses_tag = m->has_weight || group->spec.placement == RF_PLACEMENT_CRC32;
            const struct rf_weighted_member by_id = {
                m->id, nullptr, uses_tag ? m->replicas_tag : 1000, nullptr, nullptr};
            const struct rf_weighted_member by_hash_key = {
                m->id, m->hash_key != nullptr ? m->hash_key : m->addr,
                m->has_weight ? m->weight : 1, nullptr, nullptr};
            members[count++] = rf_placement_is_by_id(group->spec.placement) ? by_id : by_hash_key;
        }
    }
    struct rf_weighted_ring built;
    struct rf_ring_move *moves;
    assert_int_equal(rf_weighted_ring_init(group->spec, members, count, &built, nullptr), 0);
    assert_int_equal(rf_ring_points_count(group->ring), rf_ring_points_count(built.ring));
    assert_int_equal(rf_ring_diff(group->ring, built.ring, &moves, &count, nullptr), 0);
    assert_int_equal(count, 0);
    rf_weighted_ring_fini(&built);
}

static void assert_digest_as_built(const struct rf_group *group)
{
    struct rf_member_table *fresh;
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &fresh, nullptr), 0);
    for (size_t i = IDS; i-- > 0;) {
        assert_true(oracle[i].id == nullptr ||
                    rf_member_table_put(fresh, &oracle[i], nullptr) == 1);
    }
    assert_int_equal(rf_member_table_sums(fresh, "web").digest, group->digest);
    rf_member_table_free(fresh);
}

/* Member 0 always has keys. Without a `rule` each member chooses one. */
static void change(struct rf_random *random, size_t i, const char *spec)
{
    static const char *const points[] = {nullptr, nullptr, "1", "2", "3", "cache:80"};
    static const char *const addrs[] = {"a:1", "a:2", "b:11211", "c:80", "[::1]:80"};
    const uint64_t what = i == 0 ? 3 : rf_random_below(random, 9);
    if (what == 0) {
        oracle[i].id = nullptr;
        (void)rf_member_table_remove(table, "web", ids[i]);
        return;
    }
    struct rf_member *member = &oracle[i];
    if (member->id == nullptr || rf_random_below(random, 2) == 0) {
        *member = (struct rf_member){.id = ids[i], .group = "web"};
        member->addr = addrs[rf_random_below(random, 5)];
        member->hash_key = points[rf_random_below(random, 6)];
    }
    member->state = what == 1 ? RF_MEMBER_FAILED : what == 2 ? RF_MEMBER_DRAINING : RF_MEMBER_ALIVE;
    const uint32_t replicas = what == 2 ? 0 : 50 + (uint32_t)rf_random_below(random, 3);
    const uint32_t weight = (uint32_t)rf_random_below(random, 3);
    member->has_weight = replicas > 0 && weight > 0;
    member->weight = member->has_weight ? weight : replicas;
    member->replicas_tag = replicas;
    member->placement = spec != nullptr ? spec : rules[rf_random_below(random, RULES)];
    assert_true(rf_member_table_put(table, member, nullptr) >= 0);
}

static void walk(const char *spec, int steps_count)
{
    struct rf_random random = {spec != nullptr ? strlen(spec) : 1};
    for (int step = 0; step < steps_count; step++) {
        change(&random, step == 0 ? 0 : rf_random_below(&random, IDS), spec);
        const struct rf_group *group = commit();
        assert_true(spec == nullptr || strcmp(spec, group->spec_text) == 0);
        assert_ring_as_built(group);
        assert_digest_as_built(group);
        assert_copy_agrees(group);
    }
}

static void changes_one_by_one_give_the_ring_built_from_nothing(void **state)
{
    for (size_t i = 0; i < RULES; i++) {
        walk(rules[i], STEPS);
        assert_int_equal(tear_down(state), 0);
        assert_int_equal(start(state), 0);
    }
    walk(nullptr, 3 * STEPS);
}

/* ---- the vote ---- */

static void assert_vote(const char *winner, size_t spec_conflicts_count)
{
    const struct rf_group *group = commit();
    assert_string_equal(group->spec_text, winner);
    assert_int_equal(group->spec_conflicts_count, spec_conflicts_count);
    assert_copy_agrees(group);
}

static void most_living_members_decide_and_then_the_smaller_name(void **)
{
    assert_int_equal(put("a", nullptr, 0), 1);
    assert_vote("v2", 0);
    assert_int_equal(put("b", "ketama", 0), 1);
    assert_vote("ketama", 1);
    assert_int_equal(put("c", "v2", 0), 1);
    assert_vote("v2", 1);
    assert_int_equal(put("d", "ketama:md5", 0), 1);
    assert_vote("ketama", 2);
    struct rf_member b = {.id = "b",
                          .group = "web",
                          .addr = "b",
                          .weight = 10,
                          .placement = "ketama",
                          .state = RF_MEMBER_DRAINING};
    assert_int_equal(rf_member_table_put(table, &b, nullptr), 1);
    struct rf_member unhealthy = *rf_member_table_find(table, "web", "d");
    unhealthy.is_unhealthy = true;
    assert_int_equal(rf_member_table_put(table, &unhealthy, nullptr), 1);
    assert_vote("ketama", 2);
    b.state = RF_MEMBER_FAILED;
    assert_int_equal(rf_member_table_put(table, &b, nullptr), 1);
    assert_vote("v2", 1);
    assert_int_equal(put("a", "v9", 0), -EINVAL);
}

/* A lease that release 0.6 has stored may have either default as its weight. */
static void a_default_weight_follows_the_vote_and_no_other_member(void **)
{
    struct rf_member member = {
        .id = "a", .group = "web", .addr = "a", .weight = 10000, .source = RF_MEMBER_LEASE};
    struct rf_member heavy = member;
    heavy.has_weight = true;
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
    static const struct {
        const char *placement;
        uint32_t weight;
    } votes[] = {{"v2", 1000}, {"crc32", 10000}, {"ketama", 1}, {"v2", 1000}};
    for (size_t i = 0; i < RF_COUNTOF(votes); i++) {
        heavy.placement = votes[i].placement;
        heavy.id = heavy.addr = "b";
        assert_int_equal(rf_member_table_put(table, &heavy, nullptr), 1);
        heavy.id = heavy.addr = "c";
        assert_int_equal(rf_member_table_put(table, &heavy, nullptr), 1);
        const struct rf_group *group = commit();
        assert_int_equal(rf_group_member_at(group, 0)->weight, votes[i].weight);
        assert_int_equal(rf_group_member_at(group, 1)->weight, 10000);
        assert_int_equal(rf_group_default_weight(group), votes[i].weight);
        assert_copy_agrees(group);
    }
}

static void members_of_external_sources_have_1000_in_crc32(void **)
{
    struct rf_member member = {
        .id = "a", .group = "web", .addr = "a", .weight = 1000, .placement = "crc32"};
    for (int source = 0; source < RF_MEMBER_SOURCES_COUNT; source++) {
        const uint32_t weight = source < RF_FIRST_EXTERNAL_SOURCE ? 10000 : 1000;
        member.source = (enum rf_member_source)source;
        assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
        assert_int_equal(rf_group_member_at(commit(), 0)->weight, weight);
        assert_int_equal(rf_group_default_weight(commit()), weight);
    }
}

static void digest_covers_spec_weight_and_hash_key(void **)
{
    struct rf_member member = {.id = "a",
                               .group = "web",
                               .addr = "10.0.0.1:80",
                               .replicas_tag = 1000,
                               .weight = 2,
                               .has_weight = true,
                               .hash_key = "cache1:80",
                               .placement = "nginx"};
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
    assert_int_equal(commit()->digest,
                     0x25a17699ff0b46f1); /* as in docs/reference/binary-protocol.md */
    member.placement = nullptr;
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
    assert_int_equal(commit()->digest, 0x998da40769a92f10);
}

static void light_member_has_no_slot_until_the_heavy_one_goes(void **)
{
    assert_int_equal(put("a", "ketama", 1), 1);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(put("b", "ketama", 1000), 1);
        assert_vote("ketama", 0);
        assert_int_equal(commit()->in_ring_count, 2);
        assert_int_equal(rf_ring_members_count(commit()->ring), 1);
        assert_true(rf_group_share(commit(), rf_group_member_at(commit(), 0)) == 0);
        assert_int_equal(rf_member_table_remove(table, "web", "b"), 1);
        assert_vote("ketama", 0);
        assert_true(rf_group_share(commit(), rf_group_member_at(commit(), 0)) == 1);
    }
}

static void vote_for_a_ring_that_is_too_large_is_refused(void **)
{
    for (int i = 0; i < 1100; i++) {
        char id[16];
        snprintf(id, sizeof(id), "%d", i);
        assert_int_equal(put(id, nullptr, 400), 1);
    }
    struct rf_member vote = {
        .id = "a", .group = "web", .addr = "a", .weight = 10, .placement = "nginx"};
    for (int i = 0; i < 550; i++) { /* one vote short of a majority */
        char id[16];
        snprintf(id, sizeof(id), "%d", i);
        assert_int_equal(put(id, i < 549 ? "nginx" : "crc32", 400), 1);
    }
    assert_int_equal(rf_member_table_check_put(table, &vote, &err), RF_ELIMIT);
    assert_non_null(strstr(err.text, "would have 70400160 points"));
    vote.placement = "ketama";
    assert_int_equal(rf_member_table_check_put(table, &vote, &err), 0);
}

static void every_vote_counts_however_many_specs_a_group_has(void **)
{
    for (size_t i = 0; i < IDS; i++) {
        assert_int_equal(put(ids[i], rules[i], 1), 1);
    }
    assert_int_equal(put("x", rules[IDS], 1), 1);
    assert_vote("crc32", IDS);
    assert_int_equal(put("y", rules[IDS], 1), 1);
    assert_vote(rules[IDS], IDS);
}

static void copy_refuses_an_unknown_spec_and_a_new_one_without_all_members(void **)
{
    assert_int_equal(put("a", "nginx", 1), 1);
    assert_vote("nginx", 0);
    assert_int_equal(put("b", "nginx", 1), 1);
    struct rf_wire_watch_reply page = next_page(commit());
    page.head.placement = rf_slice("v9", 2);
    assert_int_equal(rf_replica_page(replica, &page, 1, &err), RF_EMALFORMED);
    assert_string_equal(err.text, "placement 'v9' is unknown to this library: update libregfast");
    rf_replica_connected(replica, "r");
    page.head.placement = rf_slice("v2", 2);
    assert_int_equal(rf_replica_page(replica, &page, 1, nullptr), RF_EMALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(changes_one_by_one_give_the_ring_built_from_nothing, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(most_living_members_decide_and_then_the_smaller_name, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(digest_covers_spec_weight_and_hash_key, start, tear_down),
        cmocka_unit_test_setup_teardown(a_default_weight_follows_the_vote_and_no_other_member,
                                        start, tear_down),
        cmocka_unit_test_setup_teardown(members_of_external_sources_have_1000_in_crc32, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(light_member_has_no_slot_until_the_heavy_one_goes, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(vote_for_a_ring_that_is_too_large_is_refused, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(every_vote_counts_however_many_specs_a_group_has, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(
            copy_refuses_an_unknown_spec_and_a_new_one_without_all_members, start, tear_down),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
