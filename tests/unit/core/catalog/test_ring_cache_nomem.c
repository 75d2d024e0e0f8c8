/* SPDX-License-Identifier: MIT
 *
 * Rings on demand: requests, eviction, jobs, and the members that a budget leaves out.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/catalog/member_table.h"
#include "core/catalog/weighted.h"
#include "core/ring/arcs.h"
#include "tests/support/failing_alloc.h"

constexpr int IDS = 40;
constexpr int HELD = 3;

static struct rf_member_table *table;
static struct rf_catalog *catalog;
static uint64_t now_ns;
static uint64_t round_work; /* 0: no limit */

static void start_with(enum rf_placement placement, size_t size_max, uint64_t large_points)
{
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(placement), &table, nullptr), 0);
    rf_member_table_cache_rings(table, &(struct rf_ring_cache_config){size_max, large_points, -1});
    now_ns = RF_S;
}

/* With a placement that needs tables. */
static void start(size_t size_max, uint64_t large_points)
{
    start_with(RF_PLACEMENT_CRC32, size_max, large_points);
}

static int tear_down(void **)
{
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    catalog = nullptr;
    table = nullptr;
    round_work = 0;
    return 0;
}

static void put(const char *group, const char *id, uint32_t replicas)
{
    const struct rf_member member = {
        .id = id, .group = group, .addr = "h:1", .weight = replicas, .has_weight = true};
    assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
}

/* Returns the catalog that was replaced, if any. */
static struct rf_catalog *commit_and_hold(void)
{
    struct rf_catalog *next = nullptr;
    struct rf_catalog *old = catalog;
    (void)rf_member_table_commit(table, &next, nullptr); /* an allocation may fail */
    if (next == nullptr) {
        return nullptr;
    }
    rf_catalog_check(next);
    catalog = next;
    return old;
}

static struct rf_ring_progress update(void)
{
    rf_member_table_begin_round(table, round_work, now_ns);
    rf_catalog_free(commit_and_hold());
    const struct rf_ring_progress progress = rf_member_table_update_rings(table, now_ns += RF_MS);
    rf_catalog_free(commit_and_hold());
    return progress;
}

static void finish(struct rf_ring_job *job)
{
    rf_ring_job_run(job);
    (void)rf_ring_job_end(table, job, now_ns += RF_MS, nullptr); /* an allocation may fail */
}

static void settle(void)
{
    for (int i = 0; update().is_waiting || rf_member_table_has_deferred(table); i++) {
        struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
        if (job != nullptr) {
            finish(job);
        }
        assert_true(i < 2000);
    }
}

static const struct rf_group *group_of(const char *name)
{
    return rf_catalog_group(catalog, name, strlen(name));
}

static void look_up(const char *name)
{
    if (group_of(name)->ring == nullptr) {
        rf_group_request(group_of(name));
        settle();
    }
    assert_non_null(group_of(name)->ring);
    rf_group_touch(catalog, group_of(name), now_ns += RF_MS);
}

static void count_lookups(const struct rf_group *group, size_t count)
{
    for (size_t i = 0; i < count; i += RF_LOOKUPS_PER_SAMPLE) {
        rf_group_add_sample(group, now_ns);
    }
}

static void a_ring_is_built_on_request_without_a_new_version(void **)
{
    start(1 << 20, 1 << 20);
    put("web", "a", 1000);
    settle();
    assert_null(group_of("web")->ring);
    assert_int_equal(catalog->rings_size, 0);
    look_up("web");
    assert_int_equal(catalog->version, 1);
    assert_int_equal(group_of("web")->version, 1);
    assert_uint_in_range(catalog->rings_size, 12000, 14000);
    rf_group_request(group_of("web")); /* by a reader that was late */
    assert_true(update().is_answered);
    rf_group_request(group_of("web"));
    assert_int_equal(rf_member_table_remove(table, "web", "a"), 1);
    assert_true(update().is_answered);
    assert_int_equal(catalog->rings_size, 0);
}

static void the_least_recently_used_ring_is_evicted(void **)
{
    for (uint64_t large_points = 1; large_points <= 1 << 20; large_points <<= 20) {
        start(1 << 20, large_points);
        put("a", "1", 30000);
        put("b", "1", 30000);
        put("c", "1", 30000);
        settle();
        look_up("a");
        look_up("b");
        look_up("a");
        look_up("c");
        assert_true(group_of("a")->ring != nullptr && group_of("b")->ring == nullptr);
        put("c", "2", 30000); /* growth evicts too */
        settle();
        assert_true(group_of("a")->ring == nullptr && group_of("c")->ring != nullptr);
        assert_uint_in_range(catalog->rings_size, 1, 1 << 20);
        (void)tear_down(nullptr);
    }
}

static void a_new_ring_is_not_evicted_before_its_first_use(void **)
{
    start(1 << 20, 1 << 20);
    put("a", "1", 60000);
    put("b", "1", 60000);
    settle();
    rf_group_request(group_of("a"));
    (void)update();
    rf_group_request(group_of("b"));
    assert_true(update().is_waiting);
    assert_true(group_of("a")->ring != nullptr && group_of("b")->ring == nullptr);
    rf_group_touch(catalog, group_of("a"), now_ns);
    assert_false(update().is_waiting);
    assert_true(group_of("a")->ring == nullptr && group_of("b")->ring != nullptr);
}

static void lookups_use_the_previous_version_while_a_large_ring_is_rebuilt(void **)
{
    start(1 << 20, 100);
    put("web", "a", 100);
    put("db", "a", 1);
    settle();
    look_up("web");
    put("web", "b", 100);
    (void)update();
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    assert_non_null(job);
    assert_null(rf_ring_job_take(table, now_ns));
    assert_true(rf_member_table_is_lagging(table));
    assert_int_equal(group_of("web")->members_count, 2);
    assert_int_equal(rf_group_for_lookups(group_of("web"))->members_count, 1);
    rf_group_request(group_of("db"));
    put("web", "c", 1);
    (void)update();
    assert_non_null(group_of("db")->ring); /* it does not wait for the job */
    finish(job);
    (void)update();
    assert_false(rf_member_table_is_lagging(table));
    assert_int_equal(rf_ring_members_count(group_of("web")->ring), 3);
}

static void large_groups_take_turns(void **)
{
    start(1 << 20, 2);
    put("busy", "a", 10);
    put("other", "a", 10);
    settle();
    look_up("busy");
    rf_group_request(group_of("other"));
    for (uint32_t i = 1; i <= 2; i++) {
        put("busy", "a", 10 + i);
        (void)update();
        struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
        put("busy", "a", 20 + i);
        (void)update();
        finish(job);
    }
    (void)update();
    assert_non_null(group_of("other")->ring);
}

static void request_without(const char *name, const char *without)
{
    rf_group_request_without(catalog, group_of(name), rf_slice_text(without), now_ns);
}

static void a_request_that_arrives_before_a_job_is_taken_is_answered(void **)
{
    start(1 << 20, 1 << 20);
    put("web", "a", 10);
    put("web", "b", 10);
    settle();
    request_without("web", "a");
    (void)update();
    finish(rf_ring_job_take(table, now_ns));
    (void)update();
    request_without("web", "a"); /* by a reader of the previous catalog */
    assert_null(rf_ring_job_take(table, now_ns));
    assert_true(update().is_answered);
}

static void the_oldest_request_for_a_ring_without_a_member_is_not_starved(void **)
{
    start(1 << 20, 1 << 20);
    for (size_t i = 0; i < 3; i++) {
        put("web", (const char *[]){"a", "b", "old"}[i], 10);
    }
    settle();
    for (int round = 0; round < 2; round++) { /* a newer request is always faster */
        request_without("web", round == 0 ? "a" : "b");
        (void)update();
        struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
        rf_group_request_without(catalog, group_of("web"), rf_slice_text("old"), 1);
        finish(job);
        (void)update();
    }
    assert_non_null(rf_group_without(group_of("web"), rf_slice_text("old")));
}

/* A lookup in each of the groups "0" to "7", of which only some fit. */
static void look_up_small_groups(void)
{
    for (char name[] = "0"; name[0] < '8'; name[0]++) {
        if (group_of(name)->ring == nullptr) {
            rf_group_request(group_of(name));
        } else {
            rf_group_touch(catalog, group_of(name), now_ns);
        }
    }
}

static void small_rings_do_not_keep_the_room_from_a_larger_one(void **)
{
    for (uint64_t large_points = 6000; large_points <= 60000; large_points *= 10) {
        start(100000, large_points);
        for (char name[] = "0"; name[0] < '8'; name[0]++) {
            put(name, "a", 2000);
        }
        put("larger", "a", 7000);
        settle();
        for (int round = 0; group_of("larger")->ring == nullptr; round++) {
            assert_true(round < 20);
            look_up_small_groups();
            if (round >= 2) {
                rf_group_request(group_of("larger"));
            }
            (void)update();
            struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
            if (job != nullptr) {
                finish(job);
            }
            rf_catalog_free(commit_and_hold());
        }
        (void)tear_down(nullptr);
    }
}

static void the_rings_of_a_single_group_keep_the_budget(void **)
{
    start(1 << 20, 1 << 20);
    put("web", "a", 1);
    put("web", "b", 60000);
    settle();
    request_without("web", "a");
    (void)update();
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    rf_group_request(group_of("web"));
    (void)update();
    look_up("web");
    finish(job);
    settle();
    assert_uint_in_range(catalog->rings_size, 1, 1 << 20);
}

static void an_old_job_does_not_bring_back_members(void **)
{
    start(1 << 20, 1);
    put("web", "a", 100);
    settle();
    rf_group_request(group_of("web"));
    (void)update();
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    const struct rf_member left = {
        .id = "a", .group = "web", .addr = "h:1", .weight = 100, .state = RF_MEMBER_LEFT};
    assert_int_equal(rf_member_table_put(table, &left, nullptr), 1);
    (void)update(); /* lookups are told that there is no owner */
    put("web", "b", 100);
    (void)update();
    rf_group_request(group_of("web"));
    (void)update();
    finish(job);
    (void)update();
    assert_null(rf_group_for_lookups(group_of("web"))->ring);
    settle();
    assert_ptr_equal(rf_group_owner(group_of("web"), 0),
                     rf_group_member(group_of("web"), rf_slice_text("b")));
}

static void a_change_is_not_final_while_an_older_version_is_being_built(void **)
{
    start(1 << 20, 1);
    put("web", "a", 100);
    settle();
    assert_ptr_equal(rf_group_oldest_for_lookups(group_of("web")), group_of("web"));
    rf_group_request(group_of("web"));
    (void)update();
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    put("web", "b", 100);
    (void)update();
    assert_int_equal(rf_group_oldest_for_lookups(group_of("web"))->members_count, 1);
    finish(job);
    (void)update();
    assert_int_equal(rf_group_for_lookups(group_of("web"))->members_count, 1);
    settle();
    assert_int_equal(rf_group_oldest_for_lookups(group_of("web"))->members_count, 2);
}

static void many_rings_are_evicted_in_the_order_of_their_use(void **)
{
    constexpr int COUNT = 200;
    char small[COUNT][4];
    start(1 << 20, 1 << 20);
    for (unsigned i = 0; i < COUNT; i++) {
        snprintf(small[i], sizeof(small[i]), "%u", i);
        put(small[i], "a", 200);
    }
    put("large", "a", 30000);
    put("next", "a", 10000);
    settle();
    for (size_t i = 0; i < COUNT; i++) {
        look_up(small[i]);
    }
    for (size_t i = 0; i < COUNT; i++) {
        now_ns += RF_S;
        look_up(small[COUNT - 1 - i]);
    }
    for (size_t round = 0, kept_before = COUNT; round < 2; round++) {
        look_up(round == 0 ? "large" : "next");
        size_t kept = 0;
        for (size_t i = 0; i < COUNT; i++) {
            kept += kept == i && group_of(small[i])->ring != nullptr;
            assert_true(i < kept || group_of(small[i])->ring == nullptr);
        }
        assert_uint_in_range(kept, 1, kept_before - 1);
        kept_before = kept;
    }
}

static void an_eviction_frees_little_more_than_it_must(void **)
{
    constexpr int COUNT = 400;
    constexpr int BUDGET = 1 << 20;
    char name[4];
    start(BUDGET, 1 << 20);
    size_t least_size = BUDGET; /* after an eviction */
    for (unsigned i = 0; i < COUNT; i++) {
        const size_t size = i > 0 ? catalog->rings_size : 0;
        snprintf(name, sizeof(name), "%u", i);
        put(name, "a", 200);
        settle();
        look_up(name);
        assert_true(catalog->rings_size <= BUDGET);
        if (catalog->rings_size < size && catalog->rings_size < least_size) {
            least_size = catalog->rings_size;
        }
    }
    assert_uint_in_range(least_size, BUDGET - BUDGET / 64, BUDGET - BUDGET / 128);
}

/* ---- random histories ---- */

static const char *const names[] = {"a", "b", "c"};
static struct rf_member members[3][IDS]; /* without an id: absent */
static char ids[IDS][4];

static void change(struct rf_random *random, size_t g)
{
    static const char *const placements[] = {nullptr, "ketama", "haproxy"};
    const size_t i = rf_random_below(random, IDS);
    const uint64_t what = rf_random_below(random, 12);
    const struct rf_member member = {
        .id = ids[i],
        .group = names[g],
        .addr = ids[rf_random_below(random, IDS)],
        .weight = 20 + (uint32_t)rf_random_below(random, 3) * 20,
        .has_weight = true,
        .state = what == 1 ? RF_MEMBER_FAILED : RF_MEMBER_ALIVE,
        .is_unhealthy = what == 2,
        .source = what == 3 ? RF_MEMBER_LEASE : RF_MEMBER_GOSSIP,
        .placement = placements[what == 4 ? rf_random_below(random, 3) : g],
    };
    if (what == 0) {
        (void)rf_member_table_remove(table, names[g], ids[i]);
        members[g][i].id = nullptr;
    } else if (rf_member_table_put(table, &member, nullptr) >= 0) {
        members[g][i] = member;
    }
}

/* The ring that the group's own member list defines. */
static void assert_ring_as_built(const struct rf_group *group)
{
    struct rf_weighted_member listed[IDS];
    size_t count = 0;
    RF_GROUP_EACH(member, group) {
        listed[count++] = (struct rf_weighted_member){
            member->id, member->hash_key, rf_member_is_in_ring(member) ? member->weight : 0,
            nullptr, nullptr};
    }
    struct rf_weighted_ring built;
    struct rf_ring_move *moves;
    assert_int_equal(rf_weighted_ring_init(group->spec, listed, count, &built, nullptr), 0);
    assert_int_equal(rf_ring_diff(group->ring, built.ring, &moves, &count, nullptr), 0);
    assert_int_equal(count, 0);
    rf_weighted_ring_fini(&built);
}

/* The digest that a new table gives the same members, but for `excluded`, in reverse order. */
static uint64_t digest_at_once(size_t g, size_t excluded, size_t size_max)
{
    struct rf_member_table *fresh = nullptr;
    struct rf_catalog *made = nullptr;
    assert_int_equal(rf_member_table_new(catalog->default_spec, &fresh, nullptr), 0);
    rf_member_table_cache_rings(fresh, &(struct rf_ring_cache_config){size_max, 1, -1});
    for (size_t i = IDS; i-- > 0;) {
        assert_true(members[g][i].id == nullptr || i == excluded ||
                    rf_member_table_put(fresh, &members[g][i], nullptr) == 1);
    }
    assert_true(rf_member_table_update_panic(fresh, nullptr, nullptr));
    assert_int_equal(rf_member_table_commit(fresh, &made, nullptr), 0);
    const uint64_t digest = made->groups_count == 0 ? 0 : rf_catalog_group_at(made, 0)->digest;
    rf_catalog_free(made);
    rf_member_table_free(fresh);
    return digest;
}

static void check_at_rest(struct rf_random *random, size_t g, size_t size_max)
{
    assert_true(rf_member_table_update_panic(table, nullptr, nullptr));
    settle();
    assert_false(rf_member_table_is_lagging(table));
    if (group_of(names[g]) == nullptr || group_of(names[g])->in_ring_count == 0) {
        return;
    }
    look_up(names[g]);
    assert_int_equal(group_of(names[g])->digest, digest_at_once(g, IDS, size_max));
    assert_ring_as_built(group_of(names[g]));
    assert_false(rf_ring_has_overlay(group_of(names[g])->ring));
    const size_t i = rf_random_below(random, IDS);
    if (members[g][i].id != nullptr && members[g][i].state == RF_MEMBER_ALIVE) {
        request_without(names[g], ids[i]);
        settle();
        const struct rf_group *without =
            rf_group_without(group_of(names[g]), rf_slice_text(ids[i]));
        assert_non_null(without);
        assert_int_equal(without->version, group_of(names[g])->version);
        assert_int_equal(without->digest, digest_at_once(g, i, size_max));
        rf_group_touch(catalog, without, now_ns += RF_MS);
    }
}

/* One step of the writer, with slow readers, a job in progress, and now and then no memory. */
static void step(struct rf_random *random, struct rf_catalog **held, struct rf_ring_job **job)
{
    const size_t g = rf_random_below(random, 3);
    failing_alloc_in = rf_random_below(random, 4) == 0 ? 1 + rf_random_below(random, 40) : 0;
    change(random, g);
    for (int i = 0; round_work != 0 && i < 2; i++) { /* several groups compete for the budget */
        change(random, rf_random_below(random, 3));
    }
    if (rf_member_table_update_panic(table, nullptr, nullptr)) {
        struct rf_catalog **slot = &held[rf_random_below(random, HELD)];
        rf_catalog_free(*slot);
        *slot = commit_and_hold();
        if (rf_random_below(random, 4) != 0) {
            rf_catalog_free(*slot);
            *slot = nullptr;
        }
        (void)update();
    }
    if (*job != nullptr && rf_random_below(random, 3) == 0) {
        finish(*job);
        *job = nullptr;
    } else if (*job == nullptr) {
        *job = rf_ring_job_take(table, now_ns);
    }
    failing_alloc_in = 0;
    const struct rf_group *group = group_of(names[g]);
    if (group != nullptr && rf_group_for_lookups(group)->ring != nullptr) {
        assert_ring_as_built(rf_group_for_lookups(group));
        rf_group_touch(catalog, group, now_ns);
        if (rf_random_below(random, 4) == 0) {
            rf_group_request(group);
        } else {
            count_lookups(rf_group_for_lookups(group), 8192);
        }
    } else if (group != nullptr) {
        rf_group_request(group);
    }
}

static void run_history(enum rf_placement placement, size_t size_max, uint64_t large_points)
{
    struct rf_random random = {size_max + large_points};
    struct rf_catalog *held[HELD] = {nullptr};
    struct rf_ring_job *job = nullptr;
    memset(members, 0, sizeof(members));
    start_with(placement, size_max, large_points);
    settle();
    for (int round = 0; round < 30; round++) {
        for (int i = 0; i < 25; i++) {
            step(&random, held, &job);
        }
        for (size_t i = 0; i < HELD; i++) {
            rf_catalog_free(held[i]);
            held[i] = nullptr;
        }
        if (job != nullptr) {
            finish(job);
            job = nullptr;
        }
        check_at_rest(&random, (size_t)round % 3, size_max);
    }
    (void)tear_down(nullptr);
}

static void any_history_ends_as_if_the_members_had_come_at_once(void **)
{
    for (enum rf_placement placement = RF_PLACEMENT_V2; placement <= RF_PLACEMENT_CRC32;
         placement++) {
        run_history(placement, 1 << 20, 1 << 20);
        run_history(placement, 1 << 20, 1);
        run_history(placement, 100000, 1000); /* rings are evicted */
        run_history(placement, 20000, 1000);  /* and members are left out */
    }
}

/* ---- v2 ---- */

/* Three groups of 40 members. The budget holds two of their tables. */
static void start_v2(void)
{
    start_with(RF_PLACEMENT_V2, 1200000, 1);
    for (size_t i = 0; i < 3 * IDS; i++) {
        put(names[i % 3], ids[i / 3], 1000);
    }
    settle();
}

/* One second with this many lookups in each group. Returns a bit for each that has a table. */
static unsigned serve(size_t first_count, size_t second_count, size_t third_count)
{
    const size_t counts[] = {first_count, second_count, third_count};
    now_ns += RF_S;
    for (size_t g = 0; g < 3; g++) {
        count_lookups(group_of(names[g]), counts[g]);
        settle();
    }
    unsigned bits = 0;
    for (size_t g = 0; g < 3; g++) {
        bits |= (unsigned)rf_ring_has_table(group_of(names[g])->ring) << g;
    }
    assert_true(catalog->rings_size <= catalog->rings_size_max);
    return bits;
}

static void a_v2_table_exists_only_while_it_pays(void **)
{
    start_v2();
    for (int i = 0; i < 100; i++) {
        assert_int_equal(serve(2000, 2000, 2000), 0);
    }
    assert_int_equal(serve(2000, 100000, 2000), 2);
    assert_int_equal(catalog->version, 1);
    now_ns += 20 * RF_S;
    assert_int_equal(serve(0, 0, 0), 0);
    assert_int_equal(catalog->rings_size, 0);
}

static void a_full_budget_keeps_the_v2_tables_that_save_most(void **)
{
    start_v2();
    assert_int_equal(serve(100000, 80000, 100000), 3);
    const uint64_t built_ns = catalog->ring_built_ns;
    for (int i = 0; i < 20; i++) {
        assert_int_equal(serve(100000, 80000, 100000), 3);
    }
    assert_int_equal(catalog->ring_built_ns, built_ns);
    assert_int_equal(serve(100000, 80000, 2000000), 5);
    const struct rf_member needs_table = {.id = "a",
                                          .group = "go",
                                          .addr = "h:1",
                                          .weight = 40000,
                                          .has_weight = true,
                                          .placement = "crc32"};
    assert_int_equal(rf_member_table_put(table, &needs_table, nullptr), 1);
    settle();
    look_up("go");
    assert_int_equal(serve(2000000, 0, 2000000), 4);
    assert_non_null(group_of("go")->ring);
}

static void v2_scans_while_a_slow_reader_keeps_its_table_out_of_date(void **)
{
    start_v2();
    assert_int_equal(serve(100000, 0, 0), 1);
    const uint64_t built_ns = catalog->ring_built_ns;
    assert_int_equal(rf_member_table_remove(table, names[0], ids[0]), 1);
    struct rf_catalog *held = commit_and_hold();
    assert_int_equal(rf_member_table_remove(table, names[0], ids[1]), 1);
    (void)update();
    assert_false(rf_ring_has_table(group_of(names[0])->ring) || rf_member_table_is_lagging(table));
    assert_int_equal(rf_ring_members_count(group_of(names[0])->ring), IDS - 2);
    rf_catalog_free(held);
    assert_int_equal(serve(0, 0, 0), 1);
    assert_int_equal(catalog->ring_built_ns, built_ns);
    assert_ring_as_built(group_of(names[0]));
}

static void the_next_v2_ring_does_not_wait_for_shares(void **)
{
    start_v2();
    rf_group_request(group_of(names[0]));
    (void)update();
    struct rf_ring_job *shares = rf_ring_job_take(table, now_ns);
    rf_group_request(group_of(names[1]));
    for (size_t i = 0; i < 3; i++) {
        rf_group_request_without(catalog, group_of(names[i]), rf_slice_text(""), now_ns);
        (void)update();
        struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
        assert_non_null(job);
        assert_null(rf_ring_job_take(table, now_ns));
        finish(job);
        (void)update();
        assert_non_null(rf_group_without(group_of(names[i]), rf_slice_text("")));
        assert_null(rf_ring_job_take(table, now_ns));
    }
    finish(shares);
    settle();
    assert_true(rf_ring_has_shares(group_of(names[0])->ring));
    assert_true(rf_ring_has_shares(group_of(names[1])->ring));
}

static void urgent_jobs_do_not_starve_a_build(void **)
{
    start_v2();
    request_without(names[0], "");
    (void)update();
    struct rf_ring_job *urgent = rf_ring_job_take(table, now_ns);
    request_without(names[1], "");
    (void)update();
    rf_group_request(group_of(names[2]));
    (void)update();
    struct rf_ring_job *shares = rf_ring_job_take(table, now_ns);
    assert_non_null(shares);
    finish(shares);
    (void)update();
    assert_true(rf_ring_has_shares(group_of(names[2])->ring));
    finish(urgent);
    settle();
    assert_non_null(rf_group_without(group_of(names[1]), rf_slice_text("")));
}

static void v2_shares_need_no_table_and_arrive_despite_changes(void **)
{
    start_v2();
    rf_group_request(group_of(names[0]));
    (void)update();
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    put(names[0], "late", 1000);
    (void)update();
    finish(job);
    settle();
    const struct rf_group *with_shares = rf_group_for_shares(group_of(names[0]));
    assert_true(with_shares->version == 1 && rf_ring_has_shares(with_shares->ring));
    assert_ring_as_built(with_shares);
    assert_int_equal(catalog->rings_size, 0);
    assert_int_equal(serve(0, 0, 0), 0);
    assert_null(group_of(names[0])->previous);
}

/* ---- the budget of a round ---- */

/* Three groups with tables of 1000 points. One build uses up a round. */
static void start_with_budget(void)
{
    start(1 << 20, 1 << 20);
    for (size_t g = 0; g < 3; g++) {
        put(names[g], "first", 1000);
        settle();
        look_up(names[g]);
    }
    round_work = 1000;
}

static void put_in_all(const char *id, uint32_t weight)
{
    for (size_t g = 0; g < 3; g++) {
        put(names[g], id, weight);
    }
}

static void commit_round(void)
{
    rf_member_table_begin_round(table, round_work, now_ns);
    rf_catalog_free(commit_and_hold());
}

static void a_round_defers_whole_groups_beyond_its_budget(void **)
{
    start_with_budget();
    put_in_all("second", 1000);
    for (size_t round = 0; round < 3; round++) {
        put("bystander", ids[round], 1);
        commit_round();
        assert_int_equal(group_of("bystander")->members_count, round + 1);
        for (size_t g = 0; g < 3; g++) {
            const struct rf_group *group = group_of(names[g]);
            assert_int_equal(group->members_count, g <= round ? 2 : 1);
            assert_int_equal(rf_ring_members_count(group->ring), group->members_count);
        }
        assert_int_equal(rf_member_table_has_deferred(table), round < 2);
        assert_null(commit_and_hold());
    }
}

static void groups_that_always_change_take_turns(void **)
{
    start_with_budget();
    for (uint32_t round = 0; round < 12; round++) {
        put_in_all("first", 2000 + round);
        now_ns += RF_S;
        commit_round();
        assert_int_equal(catalog->overdue_count, 0);
        assert_int_equal(rf_ring_points_count(group_of(names[round % 3])->ring), 2000 + round);
    }
}

static enum rf_cluster_state state_of(const char *name)
{
    return rf_catalog_state(catalog, group_of(name));
}

static void only_a_group_that_is_deferred_for_five_seconds_is_stale(void **)
{
    for (uint64_t wait_ms = 4999; wait_ms <= 5000; wait_ms++) {
        const bool is_late = wait_ms == 5000;
        start_with_budget();
        put("bystander", "first", 1);
        put_in_all("second", 1000);
        commit_round();
        const struct rf_group before = *group_of(names[2]);
        const uint64_t catalog_version = catalog->version;

        now_ns += wait_ms * RF_MS;
        put(names[0], "third", 1000);
        put(names[2], "third", 1000); /* a further change does not restart the wait */
        commit_round();
        assert_int_equal(catalog->overdue_count, is_late);
        assert_int_equal(state_of(names[2]), is_late ? RF_CLUSTER_STALE : RF_CLUSTER_CURRENT);
        assert_true(catalog->version > catalog_version);
        assert_int_equal(group_of(names[2])->version, before.version);
        assert_ptr_equal(group_of(names[2])->ring, before.ring);
        assert_true(rf_group_is_deferred(group_of(names[0])));
        assert_int_equal(state_of(names[0]), RF_CLUSTER_CURRENT);
        assert_int_equal(state_of("bystander"), RF_CLUSTER_CURRENT);
        assert_int_equal(rf_catalog_state(catalog, nullptr), RF_CLUSTER_CURRENT);

        commit_round();
        assert_int_equal(catalog->overdue_count, 0);
        assert_int_equal(rf_ring_members_count(group_of(names[2])->ring), 3);
        (void)tear_down(nullptr);
    }
}

/* Three groups with large tables. Each second member of the same weight needs a job. */
static void start_with_large_rings(void)
{
    start(1 << 20, 1000);
    for (size_t g = 0; g < 3; g++) {
        put(names[g], "first", 1000);
        settle();
        look_up(names[g]);
    }
}

static void publish_after(uint64_t wait_ms)
{
    now_ns += wait_ms * RF_MS;
    commit_round();
    assert_true(rf_member_table_postpone_failed(table));
    rf_catalog_free(commit_and_hold());
}

/* Runs the next job for this long, and begins no round meanwhile. */
static void run_job_for(uint64_t duration_ms)
{
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    rf_ring_job_run(job);
    now_ns += duration_ms * RF_MS;
    assert_int_equal(rf_ring_job_end(table, job, now_ns, nullptr), 0);
    publish_after(0);
}

static void only_a_group_whose_job_is_queued_for_five_seconds_is_stale(void **)
{
    for (uint64_t wait_ms = 4999; wait_ms <= 5000; wait_ms++) {
        const enum rf_cluster_state late = wait_ms == 5000 ? RF_CLUSTER_STALE : RF_CLUSTER_CURRENT;
        start_with_large_rings();
        put_in_all("second", 1000);
        publish_after(0);
        run_job_for(3000);
        put(names[2], "third", 1000); /* a further change does not restart the wait */
        publish_after(0);
        run_job_for(wait_ms - 3000);
        assert_int_equal(state_of(names[2]), late);
        assert_int_equal(catalog->overdue_count, wait_ms == 5000);

        struct rf_ring_job *own = rf_ring_job_take(table, now_ns);
        put(names[2], "fourth", 3000); /* it needs another job, and has not waited yet */
        publish_after(60000);
        assert_int_equal(state_of(names[2]), late);
        finish(own);
        publish_after(0);
        assert_int_equal(rf_group_for_lookups(group_of(names[2]))->members_count, 3);
        assert_int_equal(catalog->overdue_count, 0);
        (void)tear_down(nullptr);
    }
}

static void a_group_that_awaits_its_first_ring_is_not_stale(void **)
{
    start_with_large_rings();
    put(names[0], "second", 1000);
    put("unused", "first", 1000);
    publish_after(0);
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    rf_group_request(group_of("unused"));
    (void)update();
    publish_after(60000);
    assert_int_equal(catalog->overdue_count, 0);
    finish(job);
}

static void a_deferral_and_the_wait_for_a_job_add_up(void **)
{
    for (uint64_t deferred_ms = 2000; deferred_ms <= 5000; deferred_ms += 3000) {
        start_with_large_rings();
        round_work = 1;
        put(names[0], "patched", 1);
        put(names[1], "second", 1000);
        put(names[2], "second", 1000);
        publish_after(0);
        assert_true(rf_group_is_deferred(group_of(names[2])));
        round_work = 0;
        publish_after(deferred_ms);
        assert_false(rf_group_is_deferred(group_of(names[2])));
        assert_int_equal(catalog->overdue_count, deferred_ms == 5000 ? 2 : 0);
        run_job_for(3000);
        assert_int_equal(state_of(names[1]), RF_CLUSTER_CURRENT);
        assert_int_equal(state_of(names[2]), RF_CLUSTER_STALE);
        run_job_for(1);
        assert_int_equal(catalog->overdue_count, 0);
        (void)tear_down(nullptr);
    }
}

static void rings_without_a_member_delay_no_change_and_make_no_group_stale(void **)
{
    start_with_large_rings();
    request_without(names[0], "first");
    request_without(names[1], "first");
    (void)update();
    struct rf_ring_job *without = rf_ring_job_take(table, now_ns);
    assert_null(rf_ring_job_take(table, now_ns));
    put(names[0], "second", 1000);
    publish_after(0);
    run_job_for(60000);
    assert_false(rf_member_table_is_lagging(table));
    assert_int_equal(catalog->overdue_count, 0);
    finish(without);
}

static void an_overdue_group_catches_up_while_all_keep_changing(void **)
{
    start_with_budget();
    for (uint32_t round = 0; round < 12; round++) {
        put_in_all("first", 2000 + round);
        now_ns += 6 * RF_S;
        commit_round();
        assert_int_equal(state_of(names[round % 3]), RF_CLUSTER_CURRENT);
        assert_int_equal(rf_ring_points_count(group_of(names[round % 3])->ring), 2000 + round);
        assert_int_equal(group_of(names[(round + 1) % 3])->is_overdue, round > 0);
    }
}

static bool is_marked_or_has_two_members(const char *name)
{
    return group_of(name)->is_overdue || group_of(name)->members_count == 2;
}

static void a_failure_to_mark_a_group_is_reported_and_retried(void **)
{
    bool has_failed = true;
    for (size_t count = 1; has_failed; count++) {
        start_with_budget();
        put_in_all("second", 1000);
        commit_round();
        now_ns += 5 * RF_S;
        rf_member_table_begin_round(table, round_work, now_ns);
        struct rf_catalog *next = nullptr;
        failing_alloc_in = count;
        const int code = rf_member_table_commit(table, &next, nullptr);
        has_failed = failing_alloc_in == 0;
        failing_alloc_in = 0;
        if (next != nullptr) {
            rf_catalog_free(catalog);
            catalog = next;
        }
        assert_true(code != 0 || is_marked_or_has_two_members(names[2]));
        rf_catalog_free(commit_and_hold());
        assert_true(is_marked_or_has_two_members(names[2]));
        (void)tear_down(nullptr);
    }
}

static void a_deferred_group_does_not_become_current_with_its_registry(void **)
{
    for (enum rf_cluster_state from = RF_CLUSTER_ALONE; from <= RF_CLUSTER_UNAVAILABLE; from++) {
        start_with_budget();
        assert_true(rf_member_table_set_freshness(table, rf_freshness_of(from)));
        put_in_all("second", 1000);
        commit_round();
        assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_CURRENT)));
        rf_catalog_free(commit_and_hold());
        assert_int_equal(rf_catalog_state(catalog, nullptr), RF_CLUSTER_CURRENT);
        assert_int_equal(state_of(names[0]), RF_CLUSTER_CURRENT);
        assert_int_equal(state_of(names[1]), RF_CLUSTER_STALE);
        commit_round();
        assert_int_equal(state_of(names[1]), RF_CLUSTER_CURRENT);
        assert_int_equal(state_of(names[2]), RF_CLUSTER_STALE);
        (void)tear_down(nullptr);
    }
}

static void a_deferred_group_stays_current_while_other_groups_improve(void **)
{
    start_with_budget();
    assert_true(rf_member_table_set_freshness(table, (struct rf_freshness){.current_s = 5}));
    put_in_all("second", 1000);
    commit_round();
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_CURRENT)));
    rf_catalog_free(commit_and_hold());
    assert_true(rf_group_is_deferred(group_of(names[1])));
    assert_int_equal(catalog->overdue_count, 0);
}

static void a_deferred_change_is_awaited_until_its_group_is_overdue(void **)
{
    start_with_budget();
    put_in_all("second", 1000);
    struct rf_ring_wait shown = {};
    struct rf_ring_wait late = {};
    commit_round();
    assert_false(rf_catalog_shows(catalog, names[1], &shown, now_ns));
    assert_false(rf_catalog_shows(catalog, names[2], &late, now_ns));
    now_ns += 60 * RF_S;
    assert_false(rf_catalog_shows(catalog, names[2], &late, now_ns));
    commit_round();
    assert_true(rf_catalog_shows(catalog, names[1], &shown, now_ns));
    assert_false(rf_catalog_shows(catalog, names[2], &late, now_ns));
    assert_true(rf_catalog_shows(catalog, names[2], &late, now_ns + RF_SHOW_WAIT_MS * RF_MS));
    assert_true(group_of(names[2])->is_overdue);
}

static void only_the_changed_members_of_a_deferred_group_are_pending(void **)
{
    start_with_budget();
    put(names[1], "changed", 1);
    put(names[1], "removed", 1);
    settle();
    put(names[0], "second", 1000);
    put(names[1], "first", 1000);
    put(names[1], "changed", 2);
    put(names[1], "new", 1);
    assert_int_equal(rf_member_table_remove(table, names[1], "removed"), 1);
    static const char *const asked[] = {"first", "unknown", "changed", "new", "removed"};
    for (size_t round = 0; round < 2; round++) {
        commit_round();
        for (size_t i = 0; i < 5; i++) {
            assert_int_equal(rf_member_table_is_pending(table, names[1], asked[i]),
                             round == 0 && i >= 2);
        }
        struct rf_ring_wait renewal = {.is_committed = true};
        assert_true(rf_catalog_shows(catalog, names[1], &renewal, now_ns));
    }
}

static void a_deferred_group_is_overdue_only_from_a_failure_until_its_retry(void **)
{
    start_with_budget();
    put(names[0], "second", 1000);
    put(names[1], "second", 1000);
    commit_round();
    struct rf_ring_wait wait = {};
    assert_false(rf_catalog_shows(catalog, names[1], &wait, now_ns));
    assert_int_equal(catalog->overdue_count, 0);

    failing_alloc_in = 1;
    commit_round();
    assert_true(rf_member_table_postpone_failed(table));
    commit_round();
    assert_true(group_of(names[1])->is_overdue);
    assert_false(rf_catalog_shows(catalog, names[1], &wait, now_ns));
    assert_true(rf_catalog_shows(catalog, names[1], &wait, now_ns + RF_S));

    put(names[2], "second", 1000);
    rf_member_table_retry_failed(table);
    commit_round();
    assert_true(rf_group_is_deferred(group_of(names[1])));
    assert_true(rf_member_table_postpone_failed(table));
    commit_round();
    assert_int_equal(group_of(names[1])->members_count, 2);
    assert_int_equal(catalog->overdue_count, 0);
}

static void a_ring_without_a_member_shows_no_deferred_change(void **)
{
    start_with_budget();
    put_in_all("second", 1000);
    request_without(names[2], "first");
    (void)update();
    assert_null(rf_ring_job_take(table, now_ns));
    settle();
    const struct rf_group *without = rf_group_without(group_of(names[2]), rf_slice_text("first"));
    assert_int_equal(without->version, group_of(names[2])->version);
}

/* In the next round, a change of the first group uses up the budget, so the second is deferred. */
static void defer_weight(uint32_t weight)
{
    put(names[0], "first", 1001);
    put(names[1], "first", weight);
    commit_round();
    assert_true(rf_group_is_deferred(group_of(names[1])));
}

/* Returns a job that builds the second group's ring. A patch cannot bring its result up to date. */
static struct rf_ring_job *begin_outdated_build(uint32_t weight)
{
    start(1 << 20, 10000);
    for (size_t g = 0; g < 2; g++) {
        put(names[g], "first", 1000);
        settle();
        look_up(names[g]);
    }
    round_work = 1000;
    put(names[1], "first", 20000);
    (void)update();
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    put(names[1], "first", weight);
    (void)update();
    return job;
}

static void a_deferred_change_does_not_make_a_large_ring_small(void **)
{
    struct rf_ring_job *job = begin_outdated_build(30000);
    defer_weight(10);
    finish(job);
    job = rf_ring_job_take(table, now_ns);
    assert_non_null(job);
    finish(job);
    settle();
    assert_int_equal(rf_ring_points_count(group_of(names[1])->ring), 10);
}

static void a_deferred_change_does_not_make_a_small_ring_large(void **)
{
    struct rf_ring_job *job = begin_outdated_build(5000);
    defer_weight(30000);
    finish(job);
    assert_false(rf_member_table_is_lagging(table));
}

static void room_is_made_for_the_version_that_is_built(void **)
{
    start(1 << 20, 1 << 20);
    put_in_all("first", 60000);
    settle();
    look_up(names[0]);
    now_ns += RF_S;
    rf_group_request(group_of(names[1]));
    put(names[1], "first", 10); /* its commit fails, so the request is for the larger version */
    failing_alloc_in = 1;
    commit_round();
    assert_true(rf_member_table_postpone_failed(table));
    assert_false(rf_member_table_update_rings(table, now_ns).is_waiting);
    commit_round();
    assert_int_equal(rf_ring_points_count(group_of(names[1])->ring), 60000);
    assert_uint_in_range(catalog->rings_size, 1, 1 << 20);
}

static void requested_rings_keep_the_budget(void **)
{
    start(1 << 20, 1 << 20);
    put_in_all("first", 1000);
    settle();
    round_work = 1000;
    for (size_t g = 0; g < 3; g++) {
        rf_group_request(group_of(names[g]));
    }
    for (size_t round = 1; round <= 3; round++) {
        assert_int_equal(update().has_more, round < 3);
        size_t built_count = 0;
        for (size_t g = 0; g < 3; g++) {
            built_count += group_of(names[g])->ring != nullptr;
        }
        assert_int_equal(built_count, round);
    }
}

/* Removes two members of a v2 group that has a table, and returns the job that patches it. */
static struct rf_ring_job *begin_large_patch(void)
{
    start_v2();
    assert_int_equal(serve(100000, 0, 0), 1);
    round_work = 3000;
    assert_int_equal(rf_member_table_remove(table, names[0], ids[0]), 1);
    assert_int_equal(rf_member_table_remove(table, names[0], ids[1]), 1);
    (void)update();
    struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
    assert_non_null(job);
    return job;
}

static void v2_scans_the_new_members_while_a_job_patches_its_table(void **)
{
    struct rf_ring_job *job = begin_large_patch();
    const uint64_t built_ns = catalog->ring_built_ns;
    put(names[0], "late", 1000);
    (void)update();
    assert_false(rf_ring_has_table(group_of(names[0])->ring) || rf_member_table_is_lagging(table));
    assert_int_equal(rf_ring_members_count(group_of(names[0])->ring), IDS - 1);
    assert_int_equal(rf_group_for_shares(group_of(names[0]))->members_count, IDS);
    finish(job);
    assert_int_equal(serve(0, 0, 0), 1);
    assert_int_equal(catalog->ring_built_ns, built_ns);
    assert_false(rf_ring_has_overlay(group_of(names[0])->ring));
    assert_ring_as_built(group_of(names[0]));
}

static void a_patch_does_not_bring_back_an_evicted_table(void **)
{
    struct rf_ring_job *job = begin_large_patch();
    now_ns += 60 * RF_S;
    (void)update();
    assert_int_equal(catalog->rings_size, 0);
    finish(job);
    settle();
    assert_int_equal(catalog->rings_size, 0);
}

static void a_patch_without_memory_drops_the_table(void **)
{
    struct rf_ring_job *job = begin_large_patch();
    failing_alloc_in = 1;
    finish(job);
    settle();
    assert_int_equal(catalog->rings_size, 0);
    assert_ring_as_built(group_of(names[0]));
}

static void a_needed_ring_is_built_beside_a_v2_table_if_both_fit(void **)
{
    for (uint32_t weight = 30000; weight <= 60000; weight *= 2) {
        start_v2();
        const struct rf_member needs_table = {.id = "a",
                                              .group = "go",
                                              .addr = "h:1",
                                              .weight = weight,
                                              .has_weight = true,
                                              .placement = "crc32"};
        assert_int_equal(rf_member_table_put(table, &needs_table, nullptr), 1);
        count_lookups(group_of(names[0]), 100000);
        (void)update();
        struct rf_ring_job *optional = rf_ring_job_take(table, now_ns);
        rf_group_request(group_of("go"));
        (void)update();
        struct rf_ring_job *needed = rf_ring_job_take(table, now_ns);
        assert_int_equal(needed != nullptr, weight == 30000);
        if (needed != nullptr) {
            finish(needed);
        }
        finish(optional);
        settle();
        assert_non_null(group_of("go")->ring);
        (void)tear_down(nullptr);
    }
}

/* Each step compares the ring with one that is built from the listed members. */
static void no_budget_changes_an_owner(void **)
{
    round_work = 1;
    run_history(RF_PLACEMENT_V2, 1 << 20, 1 << 20);
    round_work = 100;
    run_history(RF_PLACEMENT_CRC32, 100000, 1000);
}

int main(void)
{
    for (unsigned i = 0; i < IDS; i++) {
        snprintf(ids[i], sizeof(ids[i]), "%u", i + 1);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_ring_is_built_on_request_without_a_new_version, tear_down),
        cmocka_unit_test(the_least_recently_used_ring_is_evicted),
        cmocka_unit_test_teardown(a_new_ring_is_not_evicted_before_its_first_use, tear_down),
        cmocka_unit_test_teardown(lookups_use_the_previous_version_while_a_large_ring_is_rebuilt,
                                  tear_down),
        cmocka_unit_test_teardown(large_groups_take_turns, tear_down),
        cmocka_unit_test_teardown(a_request_that_arrives_before_a_job_is_taken_is_answered,
                                  tear_down),
        cmocka_unit_test_teardown(the_oldest_request_for_a_ring_without_a_member_is_not_starved,
                                  tear_down),
        cmocka_unit_test_teardown(small_rings_do_not_keep_the_room_from_a_larger_one, tear_down),
        cmocka_unit_test_teardown(the_rings_of_a_single_group_keep_the_budget, tear_down),
        cmocka_unit_test_teardown(an_old_job_does_not_bring_back_members, tear_down),
        cmocka_unit_test_teardown(a_change_is_not_final_while_an_older_version_is_being_built,
                                  tear_down),
        cmocka_unit_test_teardown(many_rings_are_evicted_in_the_order_of_their_use, tear_down),
        cmocka_unit_test_teardown(an_eviction_frees_little_more_than_it_must, tear_down),
        cmocka_unit_test_teardown(a_v2_table_exists_only_while_it_pays, tear_down),
        cmocka_unit_test_teardown(a_full_budget_keeps_the_v2_tables_that_save_most, tear_down),
        cmocka_unit_test_teardown(v2_scans_while_a_slow_reader_keeps_its_table_out_of_date,
                                  tear_down),
        cmocka_unit_test_teardown(the_next_v2_ring_does_not_wait_for_shares, tear_down),
        cmocka_unit_test_teardown(urgent_jobs_do_not_starve_a_build, tear_down),
        cmocka_unit_test_teardown(v2_shares_need_no_table_and_arrive_despite_changes, tear_down),
        cmocka_unit_test_teardown(a_round_defers_whole_groups_beyond_its_budget, tear_down),
        cmocka_unit_test_teardown(groups_that_always_change_take_turns, tear_down),
        cmocka_unit_test(only_a_group_that_is_deferred_for_five_seconds_is_stale),
        cmocka_unit_test_teardown(only_a_group_whose_job_is_queued_for_five_seconds_is_stale,
                                  tear_down),
        cmocka_unit_test_teardown(a_group_that_awaits_its_first_ring_is_not_stale, tear_down),
        cmocka_unit_test_teardown(a_deferral_and_the_wait_for_a_job_add_up, tear_down),
        cmocka_unit_test_teardown(rings_without_a_member_delay_no_change_and_make_no_group_stale,
                                  tear_down),
        cmocka_unit_test_teardown(an_overdue_group_catches_up_while_all_keep_changing, tear_down),
        cmocka_unit_test(a_failure_to_mark_a_group_is_reported_and_retried),
        cmocka_unit_test(a_deferred_group_does_not_become_current_with_its_registry),
        cmocka_unit_test_teardown(a_deferred_group_stays_current_while_other_groups_improve,
                                  tear_down),
        cmocka_unit_test_teardown(a_deferred_change_is_awaited_until_its_group_is_overdue,
                                  tear_down),
        cmocka_unit_test_teardown(only_the_changed_members_of_a_deferred_group_are_pending,
                                  tear_down),
        cmocka_unit_test_teardown(a_ring_without_a_member_shows_no_deferred_change, tear_down),
        cmocka_unit_test_teardown(a_deferred_group_is_overdue_only_from_a_failure_until_its_retry,
                                  tear_down),
        cmocka_unit_test_teardown(a_deferred_change_does_not_make_a_large_ring_small, tear_down),
        cmocka_unit_test_teardown(a_deferred_change_does_not_make_a_small_ring_large, tear_down),
        cmocka_unit_test_teardown(room_is_made_for_the_version_that_is_built, tear_down),
        cmocka_unit_test_teardown(requested_rings_keep_the_budget, tear_down),
        cmocka_unit_test_teardown(v2_scans_the_new_members_while_a_job_patches_its_table,
                                  tear_down),
        cmocka_unit_test_teardown(a_patch_does_not_bring_back_an_evicted_table, tear_down),
        cmocka_unit_test_teardown(a_patch_without_memory_drops_the_table, tear_down),
        cmocka_unit_test_teardown(a_needed_ring_is_built_beside_a_v2_table_if_both_fit, tear_down),
        cmocka_unit_test_teardown(no_budget_changes_an_owner, tear_down),
        cmocka_unit_test(any_history_ends_as_if_the_members_had_come_at_once),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
