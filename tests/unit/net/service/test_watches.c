/* SPDX-License-Identifier: MIT
 *
 * The table of groups that are watched on a worker, and looks at it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/catalog/member_table.h"
#include "net/protocol/binary/watch.h"

constexpr int PEERS = 64;
constexpr int GROUPS = PEERS * RF_WATCHES_CONNECTION_MAX;

static struct rf_server_counters counters;
static struct rf_watches watches;
static struct rf_peer peers[PEERS];
static uint64_t now_ns;
static uint64_t page_cost_ns;
static uint64_t pages_count;
static struct rf_publisher publisher;
static struct rf_reader reader;
static struct rf_member_table *table;
static unsigned told[GROUPS]; /* by request id: pages for `peers` since told_nothing */

static struct rf_service_context context_of(const struct rf_catalog *catalog)
{
    static const struct rf_info_source info = {.instance = 1};
    return (struct rf_service_context){
        .catalog = catalog, .info = &info, .counters = &counters, .watches = &watches};
}

static void watch(struct rf_peer *peer, unsigned number)
{
    char name[32];
    int size = snprintf(name, sizeof(name), "group-%u", number);
    const struct rf_wire_watch_request request = {.group = rf_slice(name, (size_t)size)};
    const struct rf_service_context context = context_of(nullptr);
    const struct rf_wire_header header = {.op = RF_WIRE_WATCH, .request_id = number};
    assert_int_equal(rf_binary_watch_start(peer, &context, &request, &header, nullptr), 0);
}

static void table_of_watched_groups_is_as_large_as_they_are_many(void **)
{
    rf_watches_init(&watches, &counters);
    for (unsigned i = 0; i < PEERS * RF_WATCHES_CONNECTION_MAX; i++) {
        watch(&peers[i / RF_WATCHES_CONNECTION_MAX], i);
    }
    assert_int_equal(watches.groups.count, PEERS * RF_WATCHES_CONNECTION_MAX);
    assert_uint_in_range(watches.groups.buckets_count, watches.groups.count,
                         2 * watches.groups.count);
    for (unsigned i = 1; i < PEERS; i++) {
        rf_watches_end(&watches, &peers[i].client_state);
    }
    assert_int_equal(watches.groups.count, RF_WATCHES_CONNECTION_MAX);
    /* A look passes each place of it, whoever watches or does not any more. */
    assert_uint_in_range(watches.groups.buckets_count, watches.groups.count,
                         8 * watches.groups.count);
    watch(&peers[1], 0); /* it is there: the first connection's */
    assert_int_equal(watches.groups.count, RF_WATCHES_CONNECTION_MAX);
    rf_watches_end(&watches, &peers[0].client_state);
    assert_int_equal(watches.groups.count, 1);
    rf_watches_end(&watches, &peers[1].client_state);
    rf_watches_fini(&watches);
}

static unsigned longest_bucket(const struct rf_hash_table *buckets)
{
    unsigned longest = 0;
    for (size_t i = 0; i < buckets->buckets_count; i++) {
        unsigned count = 0;
        for (struct rf_hash_table_link *link = buckets->buckets[i]; link != nullptr;
             link = link->next) {
            count++;
        }
        longest = MAX(count, longest);
    }
    return longest;
}

/* Any client may watch any name, and knows how keys are hashed. */
static void names_cannot_be_picked_for_one_bucket(void **)
{
    rf_watches_init(&watches, &counters);
    for (unsigned i = 0; watches.groups.count < RF_WATCHES_CONNECTION_MAX; i++) {
        char name[32];
        int size = snprintf(name, sizeof(name), "group-%u", i);
        if (rf_placement_hash(RF_PLACEMENT_V2, name, (size_t)size) % 1024 == 0) {
            watch(&peers[0], i);
        }
    }
    assert_uint_in_range(longest_bucket(&watches.groups), 1, 16);
    rf_watches_end(&watches, &peers[0].client_state);
    rf_watches_fini(&watches);
}

/* ---- looks ---- */

static void publish(void)
{
    struct rf_catalog *catalog = nullptr;
    assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
    assert_non_null(catalog);
    rf_publish(&publisher, &catalog->published);
    (void)rf_publisher_reclaim(&publisher);
    rf_watches_published(&watches);
}

static void change_group(unsigned number, bool is_there, const char *addr)
{
    char id[32];
    char name[32];
    snprintf(id, sizeof(id), "member-%u", number);
    snprintf(name, sizeof(name), "group-%u", number);
    const struct rf_member member = {.id = id,
                                     .group = name,
                                     .addr = addr,
                                     .weight = 1,
                                     .has_weight = true,
                                     .state = RF_MEMBER_ALIVE};
    int code = is_there ? rf_member_table_put(table, &member, nullptr)
                        : rf_member_table_remove(table, name, id);
    assert_int_equal(code, 1);
}

static void told_nothing(void)
{
    memset(told, 0, sizeof(told));
}

/* One round of the worker. Returns whether the next one has something to do at once. */
static bool run_round(void)
{
    static uint8_t page[RF_WIRE_PAGE_SIZE_MAX];
    const struct rf_service_context context = context_of(rf_catalog_of(rf_reader_enter(&reader)));
    uint64_t cost_ns = 0;
    rf_watches_scan(&watches, context.catalog, now_ns);
    for (unsigned i = 0; i < RF_WATCH_ROUND_MAX; i++) {
        struct rf_client_state *client_state = rf_watches_take(&watches);
        if (client_state == nullptr) {
            break;
        }
        struct rf_peer *peer = RF_CONTAINER(client_state, struct rf_peer, client_state);
        struct rf_protocol_result result;
        assert_int_equal(rf_binary_notify(peer, &context, page, sizeof(page), &result),
                         RF_PROTOCOL_NEED_INPUT);
        cost_ns += page_cost_ns;
        pages_count += result.written > 0;
        if (result.written > 0 && peer >= peers && peer < peers + PEERS) {
            told[rf_wire_header_load(page).request_id]++;
        }
    }
    rf_reader_leave(&reader);
    now_ns += cost_ns;
    rf_watches_charge(&watches, cost_ns, now_ns);
    return rf_watches_deadline_ns(&watches) <= now_ns;
}

static unsigned run_rounds(void)
{
    unsigned count = 1;
    while (run_round()) {
        count++;
    }
    return count;
}

static void pass_ms(unsigned ms)
{
    now_ns += (uint64_t)ms * RF_MS;
}

/* All groups are watched, none of them is there, and who watches knows that. */
static int start(void **)
{
    struct rf_catalog *first = nullptr;
    memset(peers, 0, sizeof(peers));
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    change_group(GROUPS, true, "a"); /* a registry without any group is still starting */
    assert_int_equal(rf_member_table_commit(table, &first, nullptr), 0);
    rf_publisher_init(&publisher, &first->published);
    assert_int_equal(rf_reader_init(&reader, &publisher), 0);
    now_ns = 1000 * (uint64_t)RF_MS;
    rf_watches_init(&watches, &counters);
    for (unsigned i = 0; i < GROUPS; i++) {
        watch(&peers[i / RF_WATCHES_CONNECTION_MAX], i);
    }
    told_nothing();
    page_cost_ns = 0;
    rf_watches_published(&watches);
    (void)run_rounds();
    for (unsigned i = 0; i < GROUPS; i++) {
        assert_int_equal(told[i], 1);
    }
    told_nothing();
    pass_ms(1000);
    return 0;
}

static int tear_down(void **)
{
    for (unsigned i = 0; i < PEERS; i++) {
        rf_watches_end(&watches, &peers[i].client_state);
    }
    rf_watches_fini(&watches);
    rf_reader_fini(&reader);
    rf_member_table_free(table);
    rf_publisher_fini(&publisher);
    return 0;
}

/* Changes more groups than the journal holds. Nobody watches them. */
static void overflow_journal(void)
{
    static unsigned count;
    char addr[16];
    snprintf(addr, sizeof(addr), "x%u", count++);
    publish();
    for (unsigned i = 1; i <= RF_JOURNAL_ENTRIES; i++) {
        change_group(GROUPS + i, true, addr);
    }
}

static void change_among_many_watched_groups_takes_one_round(void **)
{
    for (unsigned i = 1; i <= 3 * RF_JOURNAL_ENTRIES; i++) {
        change_group(GROUPS - 1, i % 2 == 1, "a");
        publish();
        assert_false(run_round());
        assert_int_equal(told[GROUPS - 1], i);
    }
}

/* 1000 changes a second, for one watcher of group 7 and 10 000 of group 3. */
static void expensive_group_is_paced_and_does_not_delay_a_cheap_one(void **)
{
    constexpr int WATCHERS = 10000;
    constexpr int CHANGES = 3000;
    static struct rf_peer many[WATCHERS];
    for (unsigned i = 0; i < WATCHERS; i++) {
        watch(&many[i], 3);
    }
    (void)run_rounds();
    page_cost_ns = 10000;
    pages_count = 0;
    for (unsigned i = 1; i <= CHANGES; i++) {
        const uint64_t next_ns = now_ns + RF_MS;
        char addr[16];
        snprintf(addr, sizeof(addr), "a%u", i);
        change_group(3, true, addr);
        change_group(7, true, addr);
        publish();
        bool is_busy = run_round();
        assert_int_equal(told[7], i);
        while (is_busy && now_ns < next_ns) {
            is_busy = run_round();
        }
        now_ns = MAX(now_ns, next_ns);
    }
    /* A pass costs 100 ms, so one begins every 500 ms. */
    assert_uint_in_range(told[3], 6, 7);
    assert_uint_in_range(pages_count - CHANGES, 6 * WATCHERS, 7 * (WATCHERS + 1));
    pass_ms(RF_PACE_PAUSE_MS_MAX);
    (void)run_rounds();
    for (unsigned i = 0; i < WATCHERS; i++) {
        rf_watches_end(&watches, &many[i].client_state);
    }
}

static void many_cheap_groups_share_one_pause(void **)
{
    page_cost_ns = 10000;
    pages_count = 0;
    const uint64_t end_ns = now_ns + RF_S;
    for (unsigned i = 0; now_ns < end_ns; i++) {
        for (unsigned number = 0; number < 100; number++) {
            change_group(number, true, i % 2 == 0 ? "a" : "b");
        }
        publish();
        (void)run_rounds();
        now_ns += RF_MS / 2;
    }
    assert_uint_in_range(pages_count * page_cost_ns, 190 * RF_MS, 210 * RF_MS);
}

static void look_over_many_groups_takes_as_many_rounds(void **)
{
    assert_false(run_round());
    change_group(7, true, "a");
    overflow_journal();
    publish();
    assert_uint_in_range(run_rounds(), GROUPS / RF_WATCH_SCAN_ROUND_MAX,
                         2 * (GROUPS / RF_WATCH_SCAN_ROUND_MAX));
    for (unsigned i = 0; i < GROUPS; i++) {
        assert_int_equal(told[i], i == 7 ? 1 : 0);
    }
}

static void group_with_many_watchers_takes_several_rounds_to_look_at(void **)
{
    static struct rf_peer many[4 * RF_WATCH_SCAN_ROUND_MAX];
    for (unsigned i = 0; i < 4 * RF_WATCH_SCAN_ROUND_MAX; i++) {
        watch(&many[i], 3);
    }
    (void)run_rounds();
    for (unsigned i = 0; i < 4 * RF_WATCH_SCAN_ROUND_MAX; i += 2) {
        rf_watches_end(&watches, &many[i].client_state);
    }
    pass_ms(1000);
    change_group(3, true, "a");
    publish();
    told_nothing();
    assert_true(run_round()); /* it is at those watchers now, one of whom ends */
    for (unsigned i = 4 * RF_WATCH_SCAN_ROUND_MAX; i-- > 0;) {
        rf_watches_end(&watches, &many[i].client_state);
    }
    (void)run_rounds();
    assert_int_equal(told[3], 1);
}

static void what_is_published_during_a_look_is_told_once(void **)
{
    const unsigned numbers[] = {0, 1, 2000, 9000, GROUPS - 1};
    const size_t count = RF_COUNTOF(numbers);
    for (unsigned rounds = 0; rounds < GROUPS / RF_WATCH_SCAN_ROUND_MAX + 2; rounds++) {
        const char *addr = rounds % 2 == 0 ? "b" : "c";
        change_group(5000, rounds % 2 == 0, "a");
        overflow_journal(); /* makes it look */
        publish();
        for (unsigned i = 0; i < rounds; i++) {
            (void)run_round();
        }
        told_nothing();
        for (size_t i = 0; i < count; i++) {
            change_group(numbers[i], true, addr);
        }
        publish();
        pass_ms(GROUPS * RF_WATCH_SCAN_NS / RF_MS + 1); /* the next look may begin */
        (void)run_rounds();
        for (size_t i = 0; i < count; i++) {
            assert_int_equal(told[numbers[i]], 1);
        }
        pass_ms(3000); /* all pauses are over */
        (void)run_rounds();
        for (size_t i = 0; i < count; i++) {
            assert_int_equal(told[numbers[i]], 1);
        }
    }
}

static void group_that_ends_during_a_look_is_told_to_have_ended(void **)
{
    const unsigned numbers[] = {0, 1, 2000, 9000, GROUPS - 1};
    const size_t count = RF_COUNTOF(numbers);
    for (unsigned rounds = 0; rounds < GROUPS / RF_WATCH_SCAN_ROUND_MAX + 2; rounds++) {
        for (size_t i = 0; i < count; i++) {
            change_group(numbers[i], true, "a");
        }
        publish();
        (void)run_rounds();
        pass_ms(3000);
        (void)run_rounds();
        change_group(5000, rounds % 2 == 0, "a");
        overflow_journal();
        publish();
        for (unsigned i = 0; i < rounds; i++) {
            (void)run_round();
        }
        told_nothing();
        for (size_t i = 0; i < count; i++) {
            change_group(numbers[i], false, nullptr);
        }
        publish();
        pass_ms(GROUPS * RF_WATCH_SCAN_NS / RF_MS + 1);
        (void)run_rounds();
        pass_ms(3000);
        (void)run_rounds();
        for (size_t i = 0; i < count; i++) {
            assert_int_equal(told[numbers[i]], 1);
        }
    }
}

static void watches_may_begin_and_end_during_a_look(void **)
{
    change_group(9000, true, "a");
    overflow_journal();
    publish();
    (void)run_round();
    for (unsigned i = 0; i < PEERS; i++) { /* all but the one with 9000, the table shrinks */
        if (i != 9000 / RF_WATCHES_CONNECTION_MAX) {
            rf_watches_end(&watches, &peers[i].client_state);
        }
    }
    (void)run_round();
    for (unsigned i = 0; i < 8 * RF_WATCHES_CONNECTION_MAX; i++) {
        watch(&peers[i / RF_WATCHES_CONNECTION_MAX], i);
    }
    (void)run_rounds();
    assert_int_equal(told[9000], 1);
    assert_int_equal(told[8 * RF_WATCHES_CONNECTION_MAX - 1], 1);
}

#define WATCH_TEST(test) cmocka_unit_test_setup_teardown(test, start, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(table_of_watched_groups_is_as_large_as_they_are_many),
        cmocka_unit_test(names_cannot_be_picked_for_one_bucket),
        WATCH_TEST(change_among_many_watched_groups_takes_one_round),
        WATCH_TEST(expensive_group_is_paced_and_does_not_delay_a_cheap_one),
        WATCH_TEST(many_cheap_groups_share_one_pause),
        WATCH_TEST(look_over_many_groups_takes_as_many_rounds),
        WATCH_TEST(group_with_many_watchers_takes_several_rounds_to_look_at),
        WATCH_TEST(what_is_published_during_a_look_is_told_once),
        WATCH_TEST(group_that_ends_during_a_look_is_told_to_have_ended),
        WATCH_TEST(watches_may_begin_and_end_during_a_look),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
