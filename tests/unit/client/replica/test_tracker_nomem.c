/* SPDX-License-Identifier: MIT
 *
 * Trackers and ownership, compared with the history of sample keys; also when allocations fail.
 */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/c/replica/moves.h"
#include "client/c/replica/replica.h"
#include "client/c/replica/tracker.h"
#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/catalog/member_table.h"
#include "net/protocol/binary/watch_page.h"
#include "tests/support/failing_alloc.h"

constexpr int KEYS = 500;
constexpr int ID_SIZE = 16;
constexpr int MINUTE_MS = 60000;

static struct rf_member_table *table;
static struct rf_catalog *catalog;
static struct rf_watch_cursor cursor;
static struct rf_replica *replica;
static struct regfast_reader *reader;
static struct regfast_tracker *tracker; /* of m0 */
static uint64_t instance;

/* The history of a key since the last result. */
static struct {
    char owner[ID_SIZE];
    char lost_to[ID_SIZE];
    char gained_from[ID_SIZE];
    bool is_lost;
    bool is_gained;
} keys[KEYS];

static void use_placement(const char *text)
{
    struct rf_placement_spec spec;
    assert_int_equal(rf_placement_spec_parse(text, &spec, nullptr), 0);
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    catalog = nullptr;
    cursor = (struct rf_watch_cursor){};
    instance++;
    assert_int_equal(rf_member_table_new(spec, &table, nullptr), 0);
}

static int start(void **)
{
    memset(keys, 0, sizeof(keys));
    use_placement("v2");
    assert_int_equal(rf_replica_new("web", &replica, nullptr), 0);
    assert_int_equal(rf_replica_reader_new(replica, &reader), 0);
    assert_int_equal(rf_tracker_new(replica, "m0", &tracker), 0);
    rf_replica_connected(replica, "r");
    return 0;
}

static int tear_down(void **)
{
    regfast_tracker_free(tracker);
    regfast_reader_free(reader);
    rf_replica_free(replica);
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    catalog = nullptr;
    table = nullptr;
    return 0;
}

static void put_since(unsigned number, uint32_t weight, uint64_t since_ms)
{
    char id[ID_SIZE];
    char addr[32];
    snprintf(id, sizeof(id), "m%u", number);
    snprintf(addr, sizeof(addr), "10.0.0.1:%u", number + 1);
    const struct rf_member member = {.id = id,
                                     .group = "web",
                                     .addr = addr,
                                     .weight = weight,
                                     .has_weight = true,
                                     .since_ms = since_ms,
                                     .state = weight > 0 ? RF_MEMBER_ALIVE : RF_MEMBER_LEFT};
    assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
}

static void put(unsigned number, uint32_t weight)
{
    put_since(number, weight, 0);
}

static bool next_page(struct rf_wire_watch_reply *ret_page)
{
    static uint8_t frame[RF_WIRE_PAGE_SIZE_MAX];
    struct rf_catalog *next = nullptr;
    assert_int_equal(rf_member_table_commit(table, &next, nullptr), 0);
    if (next != nullptr) {
        rf_catalog_free(catalog);
        catalog = next;
    }
    const struct rf_group *group = rf_catalog_group(catalog, "web", 3);
    if (!rf_watch_is_behind(&cursor, group)) {
        return false;
    }
    const size_t size =
        rf_watch_page_encode(&cursor, group, catalog, instance, 1, frame, sizeof(frame));
    assert_int_equal(rf_wire_watch_reply_decode(frame + RF_WIRE_HEADER_SIZE,
                                                size - RF_WIRE_HEADER_SIZE, ret_page, nullptr),
                     0);
    return true;
}

static void renew(void)
{
    rf_replica_renew(replica, rf_clock_ns() + 3600 * RF_S);
}

static void transmit(void)
{
    struct rf_wire_watch_reply page;
    while (next_page(&page)) {
        assert_true(rf_replica_page(replica, &page, 1, nullptr) >= 0);
        renew();
    }
}

static struct regfast_ownership ownership_of(int key)
{
    struct regfast_ownership ownership;
    assert_int_equal(regfast_local_ownership(reader, "m0", &key, sizeof(key), &ownership), 0);
    assert_int_equal(ownership.is_mine, strcmp(ownership.owner.id, "m0") == 0);
    return ownership;
}

static void note_history(void)
{
    for (int key = 0; key < KEYS; key++) {
        const struct regfast_ownership now = ownership_of(key);
        const bool was_mine = strcmp(keys[key].owner, "m0") == 0;
        if (was_mine && !now.is_mine) {
            keys[key].is_lost = true;
            memcpy(keys[key].lost_to, now.owner.id, ID_SIZE);
        } else if (!was_mine && now.is_mine) {
            keys[key].is_gained = true;
            memcpy(keys[key].gained_from, keys[key].owner, ID_SIZE);
        }
        memcpy(keys[key].owner, now.owner.id, ID_SIZE);
    }
}

static bool is_readable(int timeout_ms)
{
    return poll(&(struct pollfd){regfast_tracker_fd(tracker), POLLIN, 0}, 1, timeout_ms) == 1;
}

static void assert_no_news(void)
{
    struct regfast_moves *moves = nullptr;
    assert_false(is_readable(0));
    assert_int_equal(regfast_tracker_next(tracker, &moves), 0);
}

static struct regfast_moves *take(void)
{
    struct regfast_moves *moves = nullptr;
    assert_true(is_readable(MINUTE_MS));
    assert_int_equal(regfast_tracker_next(tracker, &moves), 1);
    return moves;
}

static void assert_move(const struct regfast_move *move, bool is_expected, const char *id)
{
    assert_int_equal(move != nullptr, is_expected);
    if (move != nullptr) {
        assert_string_equal(move->id, id);
        assert_true(move->share > 0 && move->share < 1.000001);
    }
}

/* Returns the number of keys that went both ways. */
static int check_history(void)
{
    struct regfast_moves *moves = nullptr;
    int both = 0;
    assert_true(regfast_tracker_next(tracker, &moves) >= 0);
    for (int key = 0; key < KEYS; key++) {
        assert_move(regfast_moves_lost(moves, &key, sizeof(key)), keys[key].is_lost,
                    keys[key].lost_to);
        assert_move(regfast_moves_gained(moves, &key, sizeof(key)), keys[key].is_gained,
                    keys[key].gained_from);
        both += keys[key].is_lost && keys[key].is_gained;
        keys[key].is_lost = keys[key].is_gained = false;
    }
    regfast_moves_free(moves);
    assert_no_news();
    return both;
}

/* ---- moves ---- */

static void results_equal_the_history_of_each_key_in_every_placement(void **state)
{
    struct rf_random random = {.state = 31};
    for (int placement = 0; placement < RF_PLACEMENTS_COUNT; placement++) {
        int both = 0;
        use_placement(rf_placement_name((enum rf_placement)placement));
        for (int step = 0; step < 60; step++) {
            for (uint64_t i = rf_random_next(&random) % 2; i < 2; i++) {
                put((unsigned)(rf_random_next(&random) % 4),
                    (uint32_t)(rf_random_next(&random) % 4));
            }
            transmit();
            note_history();
            both += rf_random_next(&random) % 4 == 0 ? check_history() : 0;
        }
        assert_true(both > 0);
        tear_down(state);
        start(state);
    }
}

static void results_equal_the_history_in_rings_that_are_patched(void **)
{
    struct rf_random random = {.state = 5};
    for (unsigned number = 0; number < 20; number++) {
        put(number, 100);
    }
    for (unsigned step = 0; step < 200; step++) {
        transmit();
        note_history();
        if (step % 5 == 0) {
            (void)check_history();
        }
        put((unsigned)(rf_random_next(&random) % 20), (uint32_t)(rf_random_next(&random) % 4) * 50);
    }
}

static void a_join_and_an_empty_ring_name_the_other_member_and_the_share(void **)
{
    assert_no_news();
    assert_false(ownership_of(1).is_current);
    put(0, 1000);
    transmit();
    struct regfast_moves *moves = take();
    assert_true(moves->is_current && !moves->was_stale);
    assert_true(moves->lost_count == 0 && moves->gained_count == 1);
    assert_string_equal(moves->gained[0]->id, "");
    assert_float_equal(moves->gained[0]->share, 1, 1e-6);
    regfast_moves_free(moves);

    put(2, 2000);
    put(1, 1000);
    transmit();
    moves = take();
    assert_true(moves->lost_count == 2 && moves->gained_count == 0);
    assert_string_equal(moves->lost[0]->addr, "10.0.0.1:2");
    assert_string_equal(moves->lost[1]->id, "m2");
    assert_float_equal(moves->lost[0]->share, 0.25, 0.03);
    assert_float_equal(moves->lost[1]->share, 0.5, 0.03);
    regfast_moves_free(moves);

    put(7, 0); /* moves no key */
    transmit();
    assert_no_news();

    for (unsigned i = 0; i < 3; i++) {
        put(i, 0);
    }
    transmit();
    moves = take();
    assert_true(moves->lost_count == 1 && moves->lost[0]->id[0] == '\0');
    assert_float_equal(moves->lost[0]->share, 0.25, 0.03);
    assert_true(ownership_of(1).is_current && ownership_of(1).owner.id[0] == '\0');
    regfast_moves_free(moves);
}

/* Checks that all keys that m0 had are lost, and all that it has are gained. */
static void assert_all_moved(void)
{
    struct regfast_moves *moves = take();
    for (int key = 0; key < KEYS; key++) {
        assert_move(regfast_moves_lost(moves, &key, sizeof(key)), !strcmp(keys[key].owner, "m0"),
                    "");
        assert_move(regfast_moves_gained(moves, &key, sizeof(key)), ownership_of(key).is_mine, "");
    }
    regfast_moves_free(moves);
}

static void start_with_two(void)
{
    put(0, 20);
    put(1, 20);
    transmit();
    note_history();
    (void)check_history();
}

static void a_new_placement_moves_all_keys(void **)
{
    start_with_two();
    const char *const placements[] = {"ketama", "ketama:fnv1a_64", "v2", "nginx"};
    for (size_t i = 0; i < 4; i++) {
        use_placement(placements[i]);
        put(0, 20);
        put(1, 20);
        transmit();
        if (i < 2) {
            assert_all_moved();
            note_history();
        }
    }
    struct regfast_moves *moves = take(); /* arcs of two placements cannot be merged */
    assert_true(moves->lost[0]->share == 1 && moves->gained[0]->share == 1);
    assert_ptr_equal(regfast_moves_lost(moves, "k", 1), moves->lost[0]);
    regfast_moves_free(moves);
}

static void an_absence_that_the_registry_has_coalesced_moves_all_keys(void **)
{
    start_with_two();
    put_since(0, 0, 1);
    put_since(0, 20, 2);
    transmit();
    assert_all_moved();
}

static void only_a_second_change_of_a_member_ends_deferring(void **)
{
    struct rf_wire_watch_reply page;
    start_with_two();
    for (unsigned number = 1; number < 3; number++) {
        put(number, 30);
        assert_true(next_page(&page));
        assert_false(rf_trackers_would_miss(replica, &page));
        assert_int_equal(rf_replica_defer(replica, &page, 1, nullptr), 0);
    }
    for (unsigned number = 1; number < 3; number++) {
        put(number, 0);
        assert_true(next_page(&page));
        assert_true(rf_trackers_would_miss(replica, &page));
    }
    regfast_tracker_free(tracker);
    tracker = nullptr;
    assert_false(rf_trackers_would_miss(replica, &page));
}

static void too_many_members_count_as_all_keys(void **)
{
    put(0, 1);
    transmit();
    regfast_moves_free(take());
    for (unsigned number = 1; number <= RF_MOVES_PEERS_MAX + 1; number++) {
        put(number, 1);
    }
    transmit();
    struct regfast_moves *moves = take();
    assert_true(moves->lost_count == 1 && moves->lost[0]->share == 1 && moves->gained_count == 0);
    regfast_moves_free(moves);
}

static void too_many_arcs_count_as_all_keys(void **)
{
    put(0, 1);
    transmit();
    regfast_moves_free(take());
    for (unsigned number = 1; number <= 30; number++) {
        put(number, RF_MOVES_ARCS_MAX / 27);
    }
    transmit();
    struct regfast_moves *moves = take();
    assert_true(moves->lost_count == 1 && moves->lost[0]->share == 1);
    regfast_moves_free(moves);
}

static void a_failed_allocation_hides_no_lost_key(void **state)
{
    size_t imprecise = 0;
    bool has_failed = true;
    for (size_t count = 1; has_failed; count++) {
        struct rf_wire_watch_reply page;
        struct regfast_moves *moves = nullptr;
        start_with_two();
        put(2, 40);
        assert_true(next_page(&page));
        failing_alloc_in = count;
        (void)rf_replica_page(replica, &page, 1, nullptr);
        if (regfast_tracker_next(tracker, &moves) == -ENOMEM) {
            assert_int_equal(regfast_tracker_next(tracker, &moves), 1);
        }
        has_failed = failing_alloc_in == 0;
        failing_alloc_in = 0;
        note_history();
        for (int key = 0; key < KEYS; key++) {
            assert_true(!keys[key].is_lost || regfast_moves_lost(moves, &key, sizeof(key)));
        }
        imprecise += moves != nullptr && moves->lost[0]->share == 1;
        regfast_moves_free(moves);
        tear_down(state);
        start(state);
    }
    assert_true(imprecise >= 3);
}

/* ---- currency ---- */

static void assert_currency(bool is_current, bool was_stale)
{
    struct regfast_moves *moves = take();
    assert_int_equal(moves->is_current, is_current);
    assert_int_equal(moves->was_stale, was_stale);
    assert_int_equal(ownership_of(1).is_current, is_current);
    regfast_moves_free(moves);
    assert_no_news();
}

static void the_copy_expires_without_the_writer_and_a_gap_is_never_hidden(void **)
{
    start_with_two();
    rf_replica_renew(replica, rf_clock_ns() + 20 * RF_MS);
    assert_currency(false, false);
    renew(); /* on the same connection, as after a pause */
    assert_currency(true, false);
    renew();
    assert_no_news();

    rf_replica_renew(replica, rf_clock_ns() + 20 * RF_MS);
    assert_currency(false, false);
    rf_replica_connected(replica, "another");
    put(1, 100);
    transmit();
    renew();
    assert_currency(true, true);
    rf_replica_renew(replica, 0);
    renew();
    assert_currency(true, true);

    rf_replica_set_error(replica, REGFAST_EDENIED);
    renew();
    assert_currency(false, false);
    rf_replica_set_error(replica, 0);
    renew();
    assert_currency(true, true);
    rf_replica_set_state(replica, RF_CLUSTER_STALE);
    renew();
    assert_currency(false, false);
}

static void a_copy_with_unpublished_changes_is_not_renewed(void **)
{
    struct rf_wire_watch_reply page;
    start_with_two();
    rf_replica_renew(replica, 0);
    put(0, 0);
    assert_true(next_page(&page));
    assert_int_equal(rf_replica_defer(replica, &page, 1, nullptr), 0);
    renew();
    assert_false(ownership_of(1).is_current);
    assert_int_equal(rf_replica_flush(replica, 1, nullptr), 1);
    renew();
    assert_true(ownership_of(1).is_current);
}

/* ---- threads ---- */

static void *toggle(void *is_done)
{
    for (uint32_t i = 0; i < 300; i++) {
        put(1, i % 2 * 200);
        transmit();
    }
    atomic_store((atomic_bool *)is_done, true);
    return nullptr;
}

static void a_loss_can_be_collected_as_soon_as_a_lookup_shows_it(void **)
{
    atomic_bool is_done = false;
    pthread_t thread;
    int key = 0;
    start_with_two();
    while (ownership_of(key).is_mine) {
        key++;
    }
    assert_int_equal(pthread_create(&thread, nullptr, toggle, &is_done), 0);
    for (bool is_cached = false; !atomic_load(&is_done);) {
        struct regfast_tracker *other;
        struct regfast_moves *moves = nullptr;
        const bool is_mine = ownership_of(key).is_mine;
        assert_true(regfast_tracker_next(tracker, &moves) >= 0);
        const bool is_lost = regfast_moves_lost(moves, &key, sizeof(key)) != nullptr;
        assert_true(!is_cached || is_mine || is_lost);
        is_cached = is_mine && !is_lost;
        regfast_moves_free(moves);
        assert_int_equal(rf_tracker_new(replica, "m1", &other), 0);
        regfast_tracker_free(other);
    }
    assert_int_equal(pthread_join(thread, nullptr), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(results_equal_the_history_of_each_key_in_every_placement),
        TEST(results_equal_the_history_in_rings_that_are_patched),
        TEST(a_join_and_an_empty_ring_name_the_other_member_and_the_share),
        TEST(a_new_placement_moves_all_keys),
        TEST(an_absence_that_the_registry_has_coalesced_moves_all_keys),
        TEST(only_a_second_change_of_a_member_ends_deferring),
        TEST(too_many_members_count_as_all_keys),
        TEST(too_many_arcs_count_as_all_keys),
        TEST(a_failed_allocation_hides_no_lost_key),
        TEST(the_copy_expires_without_the_writer_and_a_gap_is_never_hidden),
        TEST(a_copy_with_unpublished_changes_is_not_renewed),
        TEST(a_loss_can_be_collected_as_soon_as_a_lookup_shows_it),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
