/* SPDX-License-Identifier: MIT
 *
 * Readers: answers in every form, zones by their definition, hot keys, and many threads at once.
 */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "client/c/replica/private.h"
#include "client/c/replica/replica.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/random.h"
#include "net/protocol/binary/watch_page.h"

constexpr int IDS = 24;
constexpr int THREADS = 4;

static struct rf_member_table *table;
static struct rf_catalog *catalog;
static struct rf_watch_cursor cursor;
static struct rf_replica *replica;
static struct regfast_reader *reader;

static int start(void **)
{
    catalog = nullptr;
    cursor = (struct rf_watch_cursor){};
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    assert_int_equal(rf_replica_new("web", &replica, nullptr), 0);
    assert_int_equal(rf_replica_reader_new(replica, &reader), 0);
    rf_replica_connected(replica, "r");
    return 0;
}

static int tear_down(void **)
{
    regfast_reader_free(reader);
    rf_replica_free(replica);
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    return 0;
}

static void put(const char *id, const char *addr, uint32_t replicas, enum rf_member_state state)
{
    const struct rf_member member = {.id = id,
                                     .group = "web",
                                     .addr = addr,
                                     .weight = replicas,
                                     .has_weight = true,
                                     .state = state};
    assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
}

static void put_number(int number, uint32_t replicas, enum rf_member_state state)
{
    char id[16];
    snprintf(id, sizeof(id), "m%d", number);
    put(id, "h:1", replicas, state);
}

static const struct rf_group *group_now(void)
{
    return rf_catalog_group(catalog, "web", 3);
}

/* Sends the current member table to the replica. */
static int transmit(void)
{
    static uint8_t frame[RF_WIRE_PAGE_SIZE_MAX];
    struct rf_catalog *next = nullptr;
    int code = 0;
    assert_int_equal(rf_member_table_commit(table, &next, nullptr), 0);
    if (next != nullptr) {
        rf_catalog_free(catalog);
        catalog = next;
    }
    while (code == 0 && rf_watch_is_behind(&cursor, group_now())) {
        struct rf_wire_watch_reply page;
        size_t size =
            rf_watch_page_encode(&cursor, group_now(), catalog, 1, 1, frame, RF_WIRE_PAGE_SIZE_MAX);
        assert_int_equal(rf_wire_watch_reply_decode(frame + RF_WIRE_HEADER_SIZE,
                                                    size - RF_WIRE_HEADER_SIZE, &page, nullptr),
                         0);
        code = rf_replica_page(replica, &page, 1, nullptr);
    }
    return code;
}

/* ---- answers ---- */

static void all_forms_answer_as_the_ring_does_for_keys_and_names_of_any_size(void **)
{
    constexpr int KEYS = 300;
    constexpr int KEY_SIZE = 300;
    static uint8_t bytes[KEYS][KEY_SIZE];
    static struct regfast_key keys[KEYS];
    static struct regfast_owner owners[KEYS];
    struct rf_random random = {.state = 7};
    char id[RF_NAME_SIZE_MAX + 1];
    char addr[RF_NAME_SIZE_MAX + 1];
    for (int size = 1; size <= RF_NAME_SIZE_MAX; size += size < 34 ? 1 : 17) {
        memset(id, 'a' + size % 26, (size_t)size);
        memset(addr, 'A' + size % 26, (size_t)(RF_NAME_SIZE_MAX + 1 - size));
        id[size] = '\0';
        addr[RF_NAME_SIZE_MAX + 1 - size] = '\0';
        put(id, addr, 20, RF_MEMBER_ALIVE);
        memset(addr, 'b', (size_t)size);
        addr[size] = '\0';
        id[0] = 'x';
        put(id, addr, 20, RF_MEMBER_ALIVE);
    }
    assert_int_equal(transmit(), 1);
    for (size_t i = 0; i < KEYS; i++) {
        for (size_t j = 0; j < KEY_SIZE; j++) {
            bytes[i][j] = (uint8_t)rf_random_next(&random);
        }
        keys[i] = (struct regfast_key){bytes[i], i};
    }
    keys[0].data = nullptr; /* a key of no bytes */
    assert_int_equal(regfast_local_match_many(reader, keys, KEYS, owners), 0);
    for (size_t i = 0; i < KEYS; i++) {
        struct regfast_owner owner;
        struct regfast_owner some[3];
        const uint64_t hash = rf_placement_hash(RF_PLACEMENT_V2, keys[i].data, keys[i].size);
        const struct rf_member *wanted =
            rf_group_slot(group_now(), rf_ring_owner(group_now()->ring, hash));
        uint16_t slots[3];
        assert_int_equal(regfast_local_match(reader, keys[i].data, keys[i].size, &owner), 0);
        assert_string_equal(owner.id, wanted->id);
        assert_string_equal(owner.addr, wanted->addr);
        assert_int_equal(owner.version, group_now()->version);
        assert_string_equal(owners[i].id, wanted->id);
        assert_string_equal(owners[i].addr, wanted->addr);
        assert_int_equal(owners[i].version, group_now()->version);
        assert_int_equal(rf_ring_owners(group_now()->ring, hash, 3, slots), 3);
        assert_int_equal(regfast_local_owners(reader, keys[i].data, keys[i].size, 3, some), 3);
        for (int j = 0; j < 3; j++) {
            assert_string_equal(some[j].id, rf_group_slot(group_now(), slots[j])->id);
            assert_string_equal(some[j].addr, rf_group_slot(group_now(), slots[j])->addr);
        }
    }
}

static void the_fast_path_agrees_with_the_general_one_for_keys_of_any_size(void **)
{
    const struct regfast_match_options options = {.size = sizeof(options), .spread = 1};
    for (int i = 0; i < IDS; i++) {
        put_number(i, 1000, RF_MEMBER_ALIVE);
    }
    assert_int_equal(transmit(), 1);
    uint8_t key[200];
    for (size_t size = 1; size <= sizeof(key); size++) {
        key[size - 1] = (uint8_t)size;
        struct regfast_owner expected;
        struct regfast_owner owner;
        struct regfast_choice choice;
        assert_int_equal(regfast_local_owners(reader, key, size, 1, &expected), 1);
        assert_int_equal(regfast_local_match(reader, key, size, &owner), 0);
        assert_int_equal(regfast_local_match_with(reader, key, size, &options, &choice), 0);
        assert_string_equal(owner.id, expected.id);
        assert_string_equal(choice.member.id, expected.id);
    }
}

static void arguments_that_are_none_are_refused(void **)
{
    struct regfast_owner owner;
    const struct regfast_key bad = {nullptr, 1};
    const size_t too_large = REGFAST_KEY_SIZE_MAX + 1;
    static const char key[REGFAST_KEY_SIZE_MAX + 1];
    put_number(1, 1, RF_MEMBER_ALIVE);
    assert_int_equal(transmit(), 1);
    assert_int_equal(regfast_local_match(nullptr, "k", 1, &owner), -EINVAL);
    assert_int_equal(regfast_local_match(reader, nullptr, 1, &owner), -EINVAL);
    assert_int_equal(regfast_local_match(reader, "k", 1, nullptr), -EINVAL);
    assert_int_equal(regfast_local_match(reader, key, too_large, &owner), -EINVAL);
    assert_int_equal(regfast_local_match(reader, key, too_large - 1, &owner), 0);
    assert_int_equal(regfast_local_match(reader, key, SIZE_MAX, &owner), -EINVAL);
    assert_int_equal(regfast_local_match(reader, nullptr, 0, &owner), 0);
    assert_int_equal(regfast_local_match_many(nullptr, &bad, 0, &owner), -EINVAL);
    assert_int_equal(regfast_local_match_many(reader, &bad, 1, &owner), -EINVAL);
    assert_int_equal(regfast_local_match_many(reader, nullptr, 1, &owner), -EINVAL);
    assert_int_equal(regfast_local_match_many(reader, nullptr, 0, nullptr), 0);
    assert_int_equal(regfast_local_owners(reader, "k", 1, 0, &owner), -EINVAL);
    assert_int_equal(regfast_local_owners(reader, "k", 1, REGFAST_OWNERS_MAX + 1, &owner), -EINVAL);
    assert_int_equal(regfast_local_owners(reader, "k", 1, 1, &owner), 1);
    regfast_reader_free(nullptr);
}

/* ---- zones ---- */

static int number_of(const char *id)
{
    return (int)strtol(id + 1, nullptr, 10);
}

/* The zone 0 is the unnamed one. */
static void put_in_zone(int number, uint32_t weight, int zone, const char *placement)
{
    char id[16];
    char addr[16];
    char meta[32];
    snprintf(id, sizeof(id), "m%d", number);
    snprintf(addr, sizeof(addr), "h:%d", number + 1);
    snprintf(meta, sizeof(meta), "a=zone=1\nzone=%d\nzones=2\n", zone);
    const struct rf_member member = {.id = id,
                                     .group = "web",
                                     .addr = addr,
                                     .weight = weight,
                                     .has_weight = true,
                                     .placement = placement,
                                     .meta = zone > 0 ? meta : nullptr};
    assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
}

static struct regfast_choice choose(uint64_t key, struct regfast_match_options options)
{
    struct regfast_choice choice;
    options.size = sizeof(options);
    assert_int_equal(regfast_local_match_with(reader, &key, sizeof(key), &options, &choice), 0);
    return choice;
}

/* Derives both kinds of answer from the list of all owners. */
static void check_zones(uint64_t key, const int zones[IDS], int zone, int wanted)
{
    struct regfast_owner all[IDS];
    struct regfast_owner across[IDS];
    const int count = regfast_local_owners(reader, &key, sizeof(key), IDS, all);
    int first = 0;
    while (first < count && zones[number_of(all[first].id)] != zone) {
        first++;
    }
    char name[16];
    snprintf(name, sizeof(name), "%d", zone);
    const struct regfast_choice choice = choose(key, (struct regfast_match_options){.zone = name});
    assert_string_equal(choice.member.id, all[first < count ? first : 0].id);
    assert_int_equal(strtol(choice.zone, nullptr, 10), zones[number_of(choice.member.id)]);
    assert_true(choice.is_owner);

    const int found =
        regfast_local_owners_across_zones(reader, &key, sizeof(key), (size_t)wanted, across);
    assert_int_equal(found, MIN(wanted, count));
    bool is_taken[IDS] = {};
    for (int at = 0; at < found;) {
        bool is_used[IDS] = {};
        for (int i = 0; i < count && at < found; i++) {
            if (!is_taken[i] && !is_used[zones[number_of(all[i].id)]]) {
                is_taken[i] = is_used[zones[number_of(all[i].id)]] = true;
                assert_string_equal(across[at++].id, all[i].id);
            }
        }
    }
}

static void zones_follow_their_definition_in_each_placement_with_any_weights(void **)
{
    static const char *const placements[] = {"v2", "crc32", "nginx", "ketama"};
    struct rf_random random = {1};
    int zones[IDS];
    for (int round = 0; round < 48; round++) {
        const uint64_t zones_count = 1 + rf_random_below(&random, round % 2 == 0 ? 4 : IDS);
        struct rf_random weights = {(uint64_t)round / 2}; /* every other round changes only zones */
        for (int i = 0; i < IDS; i++) {
            zones[i] = (int)rf_random_below(&random, zones_count);
            put_in_zone(i,
                        rf_random_below(&weights, 3) > 0 ? 1
                        : round < 24                     ? 5000
                                                         : 40,
                        zones[i], placements[round / 12]);
        }
        assert_int_equal(transmit(), 1);
        for (int i = 0; i < 100; i++) {
            check_zones(rf_random_next(&random), zones,
                        1 + (int)rf_random_below(&random, zones_count), 1 + i % IDS);
        }
    }
}

/* ---- hot keys ---- */

static const struct regfast_match_options spreading = {.spread = 1};
static uint64_t loads[IDS];

/* Member i has the weight 1000 + i * `step`, and is in the zone 1 or 2. */
static void put_members(int count, uint32_t step)
{
    for (int i = 0; i < count; i++) {
        put_in_zone(i, 1000 + (uint32_t)i * step, 1 + i % 2, nullptr);
    }
    assert_int_equal(transmit(), 1);
}

/* Sets `loads`. Every `period`th lookup is for the key `hot`. No other key may leave its owner. */
static void run_lookups(int count, uint64_t hot, int period, struct regfast_match_options options)
{
    static struct rf_random random = {2};
    memset(loads, 0, sizeof(loads));
    for (int i = 0; i < count; i++) {
        const uint64_t key = i % period == 0 ? hot : 100 + rf_random_below(&random, 200000);
        struct regfast_match_options each = options;
        each.cost = key == hot && options.cost > 0 ? options.cost : 1;
        const struct regfast_choice choice = choose(key, each);
        const struct regfast_choice owner =
            choose(key, (struct regfast_match_options){.zone = options.zone});
        assert_int_equal(choice.is_owner, strcmp(choice.member.id, owner.member.id) == 0);
        assert_true(choice.is_owner || key == hot);
        loads[number_of(choice.member.id)] += each.cost;
    }
}

static void a_hot_key_is_spread_by_weight_also_when_another_becomes_hot(void **)
{
    put_members(8, 1000);
    for (uint64_t hot = 1; hot <= 3; hot++) {
        run_lookups(36000, hot, 3, spreading);
        for (uint64_t i = 0; i < 8; i++) {
            assert_uint_in_range(loads[i], 900 * (i + 1), 1100 * (i + 1));
        }
    }
}

static void a_hot_key_stays_in_its_zone_until_that_is_lost(void **)
{
    const struct regfast_match_options options = {
        .size = sizeof(options), .zone = "2", .spread = 1};
    put_members(8, 0);
    for (int used = 1; used >= 0; used--) {
        run_lookups(8000, 1, 2, options);
        for (int i = 0; i < 8; i += 2) {
            assert_uint_in_range(loads[i + used], 1900, 2100);
            assert_int_equal(loads[i + !used], 0);
            put_number(i + 1, 1000, RF_MEMBER_FAILED);
        }
        assert_true(transmit() >= 0);
    }
}

static void a_rare_key_is_spread_only_if_it_is_costly_again_and_again(void **)
{
    put_members(8, 0);
    for (int i = 0; i < 5; i++) {
        assert_true(choose(2, (struct regfast_match_options){.spread = 1, .cost = 65535}).is_owner);
    }
    for (int pass = 0; pass < 2; pass++) {
        run_lookups(80000, 1, 500, (struct regfast_match_options){.spread = 1, .cost = 500});
    }
    for (int i = 0; i < 8; i++) {
        assert_uint_in_range(loads[i], 13000, 27000); /* the owner alone would have 90000 */
    }
}

static void a_new_member_gets_only_its_share_of_a_hot_key(void **)
{
    put_members(8, 0);
    run_lookups(3000, 1, 1, spreading);
    put_members(9, 0);
    run_lookups(450, 1, 1, spreading);
    for (int i = 0; i < 9; i++) {
        assert_uint_in_range(loads[i], 45, 55);
    }
}

static void a_key_cools_down_while_the_reader_is_idle(void **)
{
    put_members(8, 0);
    run_lookups(3000, 1, 1, spreading);
    rf_replica_heartbeat(replica, 3600 * RF_S);
    for (int i = 0; i < 8; i++) {
        assert_true(choose(1, spreading).is_owner);
    }
}

/* ---- threads ---- */

static atomic_bool is_over;

/* Returns NULL unless an answer was wrong. */
static void *run_reader(void *argument)
{
    struct rf_random random = {(uintptr_t)argument};
    while (!atomic_load(&is_over)) {
        const uint64_t key = rf_random_below(&random, 1 + rf_random_below(&random, 100));
        const struct regfast_match_options options = {
            .size = sizeof(options), .zone = key % 2 == 0 ? "1" : nullptr, .spread = 1};
        struct regfast_choice choice;
        if (regfast_local_match_with(argument, &key, sizeof(key), &options, &choice) != 0 ||
            choice.zone[0] != '1' + number_of(choice.member.id) % 2 ||
            (key % 2 == 0 && choice.zone[0] != '1')) {
            return argument;
        }
    }
    return nullptr;
}

static void many_threads_spread_while_the_group_grows_and_shrinks(void **)
{
    pthread_t threads[THREADS];
    struct regfast_reader *readers[THREADS];
    struct rf_random random = {3};
    put_members(IDS, 0);
    for (int i = 0; i < THREADS; i++) {
        assert_int_equal(rf_replica_reader_new(replica, &readers[i]), 0);
        assert_int_equal(pthread_create(&threads[i], nullptr, run_reader, readers[i]), 0);
    }
    for (uint32_t round = 1; round < 100; round++) {
        for (int i = 1; i < IDS; i++) {
            put_number(i, 1000, RF_MEMBER_FAILED);
        }
        put_members(2 + (int)rf_random_below(&random, IDS - 1), round);
        rf_clock_sleep(RF_MS);
    }
    atomic_store(&is_over, true);
    for (int i = 0; i < THREADS; i++) {
        void *failure;
        assert_int_equal(pthread_join(threads[i], &failure), 0);
        assert_null(failure);
        regfast_reader_free(readers[i]);
    }
}

static void invalid_options_and_an_empty_ring_are_errors(void **)
{
    struct regfast_choice choice;
    assert_int_equal(regfast_local_match_with(reader, "k", 1, nullptr, &choice), REGFAST_ENOTREADY);
    assert_int_equal(transmit(), 1);
    assert_int_equal(regfast_local_match_with(reader, "k", 1, nullptr, &choice), REGFAST_ENOTFOUND);
    char long_zone[REGFAST_NAME_SIZE + 1] = "";
    memset(long_zone, 'z', REGFAST_NAME_SIZE);
    const size_t size = sizeof(struct regfast_match_options);
    const struct regfast_match_options invalid[] = {{size, .cost = 1},
                                                    {size, .spread = 1, .cost = 65536},
                                                    {size, .zone = "a\n"},
                                                    {size, .zone = long_zone},
                                                    {.spread = 1}};
    for (size_t i = 0; i < RF_COUNTOF(invalid); i++) {
        assert_int_equal(regfast_local_match_with(reader, "k", 1, &invalid[i], &choice), -EINVAL);
    }
    assert_int_equal(regfast_local_match_with(nullptr, "k", 1, nullptr, &choice), -EINVAL);
    assert_int_equal(regfast_local_match_with(reader, "k", 1, nullptr, nullptr), -EINVAL);
}

/* Returns the number of steps. */
static int finish_table(void)
{
    int count = 0;
    for (; rf_replica_is_building(replica); count++) {
        rf_replica_build(replica, 0);
        rf_replica_tidy(replica, 0);
    }
    return count;
}

static void assert_answers(bool has_table)
{
    assert_int_equal(rf_replica_view(replica)->has_table, has_table);
    for (uint64_t key = 0; key < 2000; key++) {
        struct regfast_owner owner;
        const uint64_t hash = rf_placement_hash(RF_PLACEMENT_V2, &key, sizeof(key));
        assert_int_equal(regfast_local_match(reader, &key, sizeof(key), &owner), 0);
        const uint16_t slot = rf_ring_owner(group_now()->ring, hash);
        assert_string_equal(owner.id, rf_group_slot(group_now(), slot)->id);
    }
}

static void transmit_range(int first, int end, enum rf_member_state state)
{
    for (int i = first; i < end; i++) {
        put_number(i, 1000, state);
    }
    assert_int_equal(transmit(), 1);
}

/* Its ring has free slots. */
static void begin_large_table(void)
{
    transmit_range(0, 400, RF_MEMBER_ALIVE);
    transmit_range(100, 103, RF_MEMBER_LEFT);
    atomic_store(&replica->scans_count, UINT32_MAX);
    rf_replica_heartbeat(replica, 0);
    rf_replica_build(replica, 0);
    assert_true(rf_replica_is_building(replica));
}

static void large_builds_and_patches_take_steps_while_the_group_changes(void **)
{
    begin_large_table();
    transmit_range(400, 410, RF_MEMBER_ALIVE);
    assert_answers(false);
    assert_true(finish_table() > 30);
    assert_answers(true);

    transmit_range(0, 20, RF_MEMBER_FAILED);
    rf_replica_build(replica, 0);
    transmit_range(0, 2, RF_MEMBER_ALIVE);
    assert_answers(false);
    assert_uint_in_range(finish_table(), 5, 30);
    assert_answers(true);

    transmit_range(50, 60, RF_MEMBER_FAILED);
    rf_replica_build(replica, 0);
    assert_true(rf_replica_is_building(replica)); /* it is freed within a patch */
}

static void a_build_ends_with_its_ring_or_its_replica(void **)
{
    begin_large_table();
    transmit_range(0, 400, RF_MEMBER_FAILED);
    assert_int_equal(finish_table(), 1);
    begin_large_table();
}

static void a_busy_copy_gets_a_table_and_keeps_its_answers(void **)
{
    constexpr int KEYS = 100000;
    static uint8_t expected[KEYS];
    struct regfast_owner owner;
    for (int i = 0; i < IDS; i++) {
        put_number(i, 1000, RF_MEMBER_ALIVE);
    }
    assert_int_equal(transmit(), 1);
    for (int round = 0; round < 2; round++) {
        rf_replica_heartbeat(replica, 0);
        (void)finish_table();
        assert_int_equal(rf_ring_has_table(rf_replica_view(replica)->ring), round);
        for (uint64_t key = 0; key < KEYS; key++) {
            assert_int_equal(regfast_local_match(reader, &key, sizeof(key), &owner), 0);
            assert_true(round == 0 || expected[key] == number_of(owner.id));
            expected[key] = (uint8_t)number_of(owner.id);
        }
    }
    put_number(expected[0], 1000, RF_MEMBER_FAILED);
    assert_int_equal(transmit(), 1);
    assert_true(rf_ring_has_table(rf_replica_view(replica)->ring));
    assert_int_equal(regfast_local_match(reader, &(uint64_t){}, 8, &owner), 0);
    assert_int_not_equal(number_of(owner.id), expected[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(large_builds_and_patches_take_steps_while_the_group_changes,
                                        start, tear_down),
        cmocka_unit_test_setup_teardown(a_build_ends_with_its_ring_or_its_replica, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(
            all_forms_answer_as_the_ring_does_for_keys_and_names_of_any_size, start, tear_down),
        cmocka_unit_test_setup_teardown(
            the_fast_path_agrees_with_the_general_one_for_keys_of_any_size, start, tear_down),
        cmocka_unit_test_setup_teardown(arguments_that_are_none_are_refused, start, tear_down),
        cmocka_unit_test_setup_teardown(
            zones_follow_their_definition_in_each_placement_with_any_weights, start, tear_down),
        cmocka_unit_test_setup_teardown(a_hot_key_is_spread_by_weight_also_when_another_becomes_hot,
                                        start, tear_down),
        cmocka_unit_test_setup_teardown(a_hot_key_stays_in_its_zone_until_that_is_lost, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_rare_key_is_spread_only_if_it_is_costly_again_and_again,
                                        start, tear_down),
        cmocka_unit_test_setup_teardown(a_new_member_gets_only_its_share_of_a_hot_key, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_key_cools_down_while_the_reader_is_idle, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(many_threads_spread_while_the_group_grows_and_shrinks,
                                        start, tear_down),
        cmocka_unit_test_setup_teardown(invalid_options_and_an_empty_ring_are_errors, start,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_busy_copy_gets_a_table_and_keeps_its_answers, start,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
