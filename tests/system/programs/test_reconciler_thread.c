/* SPDX-License-Identifier: MIT */
#include "net/reconcile/thread.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/catalog/catalog.h"
#include "core/catalog/member_table.h"
#include "net/source/gossip.h"
#include "tests/system/programs/fake_gossip.h"

constexpr int WAIT_MS = 60 * 1000;
constexpr int READERS_COUNT = 3;
constexpr int CHURN_MEMBERS_COUNT = 40;
constexpr int CHURN_EVENTS_COUNT = 4000;

struct fixture {
    struct rf_gossip_source source;
    struct rf_gossip *gossip;
    struct rf_reconciler_thread *thread;
};

/* The tests decide how long a large ring takes to build, so that the machine's speed does not. */
static atomic_bool are_builds_held;
static _Atomic uint64_t clock_limit_ns = UINT64_MAX; /* The clock stops at this time. */

void __real_rf_ring_job_run(struct rf_ring_job *job);
void __wrap_rf_ring_job_run(struct rf_ring_job *job);
uint64_t __real_rf_clock_ns(void);
uint64_t __wrap_rf_clock_ns(void);

void __wrap_rf_ring_job_run(struct rf_ring_job *job)
{
    while (atomic_load(&are_builds_held)) {
        (void)usleep(1000);
    }
    __real_rf_ring_job_run(job);
}

uint64_t __wrap_rf_clock_ns(void)
{
    return rf_earlier(__real_rf_clock_ns(), atomic_load(&clock_limit_ns));
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    const struct rf_log silent = {.write = nullptr};
    assert_non_null(fixture);
    fixture->gossip = fake_gossip_new();
    assert_int_equal(rf_reconciler_thread_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_CRC32), SIZE_MAX,
                                              &silent, &fixture->thread, nullptr),
                     0);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    atomic_store(&are_builds_held, false);
    atomic_store(&clock_limit_ns, UINT64_MAX);
    rf_reconciler_thread_free(fixture->thread);
    rf_gossip_source_fini(&fixture->source);
    fake_gossip_free(fixture->gossip);
    free(fixture);
    return 0;
}

static struct rf_source *attach(struct rf_gossip_source *source, struct rf_gossip *gossip)
{
    rf_gossip_source_init(source);
    return rf_gossip_source_attach(source, gossip);
}

static void start(struct fixture *fixture)
{
    struct rf_source *source = attach(&fixture->source, fixture->gossip);
    assert_int_equal(rf_reconciler_thread_start(fixture->thread, &source, 1, nullptr), 0);
}

static struct rf_reader *new_reader(struct fixture *fixture)
{
    struct rf_reader *reader = calloc(1, sizeof(*reader));
    assert_non_null(reader);
    assert_int_equal(rf_reader_init(reader, rf_reconciler_thread_publisher(fixture->thread)), 0);
    return reader;
}

static void free_reader(struct rf_reader *reader)
{
    rf_reader_fini(reader);
    free(reader);
}

/* Waits until group "web" has so many members in its ring. */
static void wait_for_alive(struct rf_reader *reader, size_t count)
{
    for (int ms = 0; ms < WAIT_MS; ms++) {
        const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(reader));
        const struct rf_group *group = rf_catalog_group(catalog, "web", 3);
        const size_t in_ring_count = group == nullptr ? 0 : group->in_ring_count;
        rf_reader_leave(reader);
        if (in_ring_count == count) {
            return;
        }
        (void)usleep(1000);
    }
    fail_msg("group web has not got %zu members in its ring within %d ms", count, WAIT_MS);
}

static void reconciler_thread_begins_with_an_empty_catalog(void **state)
{
    struct rf_reader *reader = new_reader(*state);
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(reader));
    assert_int_equal(catalog->version, 1);
    assert_int_equal(catalog->groups_count, 0);
    rf_reader_leave(reader);
    free_reader(reader);
}

static void reconciler_thread_publishes_what_events_say(void **state)
{
    struct fixture *fixture = *state;
    struct rf_reader *reader = new_reader(fixture);
    start(fixture);
    fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, 0, RF_MEMBER_ALIVE);
    fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, 1, RF_MEMBER_ALIVE);
    fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, 2, RF_MEMBER_LEAVING);
    wait_for_alive(reader, 3);
    fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, 0, RF_MEMBER_FAILED);
    wait_for_alive(reader, 2);
    fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_REAPED, 1, RF_MEMBER_ALIVE);
    wait_for_alive(reader, 1);
    fake_gossip_push_resync(fixture->gossip, 100);
    wait_for_alive(reader, 100);
    fake_gossip_push_resync(fixture->gossip, 5);
    wait_for_alive(reader, 5);
    free_reader(reader);
}

static void wait_for_cluster_state(struct rf_reader *reader, enum rf_cluster_state cluster_state)
{
    enum rf_cluster_state now = RF_CLUSTER_CURRENT;
    for (int ms = 0; ms < WAIT_MS; ms++) {
        now = rf_catalog_state(rf_catalog_of(rf_reader_enter(reader)), nullptr);
        rf_reader_leave(reader);
        if (now == cluster_state) {
            return;
        }
        (void)usleep(1000);
    }
    fail_msg("contact is '%s', not '%s' within %d ms", rf_cluster_state_name(now),
             rf_cluster_state_name(cluster_state), WAIT_MS);
}

/* Stands in for the lease source, which judges by the same summary. */
static struct rf_freshness freshness_by_gossip(const struct rf_source *source)
{
    const struct rf_gossip_summary *summary =
        &RF_CONTAINER(source, struct rf_gossip_source, source)->summary;
    if (!summary->has_exchanged) {
        return rf_freshness_of(RF_CLUSTER_UNAVAILABLE);
    }
    return rf_freshness_of(summary->is_isolated ? RF_CLUSTER_STALE : RF_CLUSTER_CURRENT);
}

static void start_with_freshness(struct fixture *fixture)
{
    struct rf_source *source = attach(&fixture->source, fixture->gossip);
    source->freshness = freshness_by_gossip;
    assert_int_equal(rf_reconciler_thread_start(fixture->thread, &source, 1, nullptr), 0);
}

static void reconciler_thread_says_how_well_the_registry_hears_the_others(void **state)
{
    struct fixture *fixture = *state;
    struct rf_gossip *gossip = fixture->gossip;
    struct rf_reader *reader = new_reader(fixture);
    wait_for_cluster_state(reader, RF_CLUSTER_UNAVAILABLE); /* already the first catalog */
    start_with_freshness(fixture);
    fake_gossip_push(gossip, RF_GOSSIP_EVENT_MEMBER, 0, RF_MEMBER_ALIVE);
    wait_for_alive(reader, 1);
    wait_for_cluster_state(reader, RF_CLUSTER_UNAVAILABLE);
    fake_gossip_push_bare(gossip, RF_GOSSIP_EVENT_JOINED, 0);
    wait_for_cluster_state(reader, RF_CLUSTER_CURRENT);
    fake_gossip_push_bare(gossip, RF_GOSSIP_EVENT_ISOLATION, rf_clock_boot_ns());
    wait_for_cluster_state(reader, RF_CLUSTER_STALE);
    fake_gossip_push_bare(gossip, RF_GOSSIP_EVENT_ISOLATION, 0);
    wait_for_cluster_state(reader, RF_CLUSTER_CURRENT);
    free_reader(reader);
}

static void the_least_fresh_of_two_sources_sets_the_cluster_state(void **state)
{
    struct fixture *fixture = *state;
    struct rf_gossip *first = fixture->gossip;
    struct rf_gossip *second = fake_gossip_new();
    struct rf_gossip_source second_source;
    struct rf_source *const sources[] = {attach(&fixture->source, first),
                                         attach(&second_source, second)};
    struct rf_reader *reader = new_reader(fixture);
    sources[0]->freshness = sources[1]->freshness = freshness_by_gossip;
    assert_int_equal(rf_reconciler_thread_start(fixture->thread, sources, 2, nullptr), 0);

    fake_gossip_push_bare(first, RF_GOSSIP_EVENT_JOINED, 0);
    fake_gossip_push(first, RF_GOSSIP_EVENT_MEMBER, 9, RF_MEMBER_ALIVE);
    wait_for_alive(reader, 1);
    wait_for_cluster_state(reader, RF_CLUSTER_UNAVAILABLE);
    fake_gossip_push_resync(second, 3);
    fake_gossip_push_bare(second, RF_GOSSIP_EVENT_JOINED, 0);
    wait_for_cluster_state(reader, RF_CLUSTER_CURRENT);
    wait_for_alive(reader, 4);

    fake_gossip_push_bare(second, RF_GOSSIP_EVENT_ISOLATION, rf_clock_boot_ns());
    wait_for_cluster_state(reader, RF_CLUSTER_STALE);
    fake_gossip_push(first, RF_GOSSIP_EVENT_REAPED, 9, RF_MEMBER_ALIVE);
    wait_for_alive(reader, 3);
    wait_for_cluster_state(reader, RF_CLUSTER_STALE);
    fake_gossip_push_bare(second, RF_GOSSIP_EVENT_ISOLATION, 0);
    wait_for_cluster_state(reader, RF_CLUSTER_CURRENT);

    free_reader(reader);
    rf_reconciler_thread_stop(fixture->thread);
    rf_gossip_source_fini(&second_source);
    fake_gossip_free(second);
}

/* Members in the ring of the group "large". Requests the ring if it is not built. */
static size_t large_count(struct rf_reader *reader)
{
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(reader));
    const struct rf_group *group = rf_catalog_group(catalog, "large", 5);
    const struct rf_ring *ring = group == nullptr ? nullptr : rf_group_for_lookups(group)->ring;
    const size_t count = ring == nullptr ? 0 : rf_ring_members_count(ring);
    if (group != nullptr && ring == nullptr) {
        rf_group_request(group);
    }
    rf_reader_leave(reader);
    return count;
}

static void reconciler_thread_lets_no_group_wait_for_a_large_one(void **state)
{
    constexpr int LARGE = 10;
    struct fixture *fixture = *state;
    struct rf_reader *reader = new_reader(fixture);
    atomic_store(&are_builds_held, true);
    start(fixture);
    fake_gossip_push_large(fixture->gossip, LARGE);
    for (unsigned i = 0; i < 3; i++) {
        fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, i, RF_MEMBER_ALIVE);
        wait_for_alive(reader, i + 1);
        assert_int_equal(large_count(reader), 0);
    }
    atomic_store(&are_builds_held, false);
    for (int ms = 0; ms < WAIT_MS && large_count(reader) == 0; ms++) {
        (void)usleep(1000);
    }
    assert_int_equal(large_count(reader), LARGE);
    wait_for_alive(reader, 3);
    free_reader(reader);
}

static void a_registry_is_current_only_once_its_large_groups_are_built(void **state)
{
    constexpr int LARGE = 10;
    struct fixture *fixture = *state;
    struct rf_reader *reader = new_reader(fixture);
    fake_gossip_push_large(fixture->gossip, 1);
    start_with_freshness(fixture);
    for (int ms = 0; ms < WAIT_MS && large_count(reader) == 0; ms++) {
        (void)usleep(1000);
    }
    /* After 5 s the registry would become current even without the ring. */
    atomic_store(&clock_limit_ns, rf_clock_ns() + 4 * RF_S);
    atomic_store(&are_builds_held, true);
    fake_gossip_push_large(fixture->gossip, LARGE);
    fake_gossip_push_bare(fixture->gossip, RF_GOSSIP_EVENT_JOINED, 0);
    for (unsigned i = 0; i < 3; i++) {
        fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, i, RF_MEMBER_ALIVE);
        wait_for_alive(reader, i + 1);
    }
    wait_for_cluster_state(reader, RF_CLUSTER_UNAVAILABLE);
    atomic_store(&are_builds_held, false);
    wait_for_cluster_state(reader, RF_CLUSTER_CURRENT);
    assert_int_equal(large_count(reader), LARGE);
    free_reader(reader);
}

static void reconciler_thread_leaves_its_last_catalog_when_stopped(void **state)
{
    struct fixture *fixture = *state;
    struct rf_reader *reader = new_reader(fixture);
    start(fixture);
    fake_gossip_push_resync(fixture->gossip, 7);
    wait_for_alive(reader, 7);
    rf_reconciler_thread_stop(fixture->thread);
    fake_gossip_push_resync(fixture->gossip, 1);
    wait_for_alive(reader, 7);
    free_reader(reader);
}

struct churn_reader {
    struct fixture *fixture;
    atomic_bool *is_done;
    uint64_t seed;
    atomic_bool has_looked_up;
    bool has_failed;
};

/* A catalog is whole: whoever owns a key is a member of the group, in its ring, with its own addr.
 */
static bool owner_is_whole(const struct rf_group *group, uint64_t hash)
{
    const struct rf_member *owner = rf_group_owner(group, hash);
    return owner == nullptr
               ? group->in_ring_count == 0
               : owner == rf_group_member(group, rf_slice_text(owner->id)) &&
                     rf_member_is_in_ring(owner) && owner->id[0] == 'm' &&
                     strncmp(owner->id + 1, owner->addr + 1, strlen(owner->id) - 1) == 0;
}

static void *read_under_churn(void *context)
{
    struct churn_reader *churn = context;
    struct rf_random random = {churn->seed};
    struct rf_reader *reader = new_reader(churn->fixture);
    uint64_t version = 0;
    while (!atomic_load(churn->is_done) && !churn->has_failed) {
        const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(reader));
        const struct rf_group *group = rf_catalog_group(catalog, "web", 3);
        churn->has_failed = catalog->version < version;
        version = catalog->version;
        if (group != nullptr && group->ring == nullptr && group->in_ring_count > 0) {
            rf_group_request(group);
            group = nullptr;
        }
        for (int i = 0; i < 64 && group != nullptr && !churn->has_failed; i++) {
            churn->has_failed = !owner_is_whole(group, rf_random_next(&random));
            atomic_store_explicit(&churn->has_looked_up, true, memory_order_relaxed);
        }
        rf_reader_leave(reader);
    }
    free_reader(reader);
    return nullptr;
}

static void reconciler_thread_shows_readers_whole_catalogs_under_churn(void **state)
{
    struct fixture *fixture = *state;
    struct churn_reader readers[READERS_COUNT];
    pthread_t threads[READERS_COUNT];
    atomic_bool is_done = false;
    const uint64_t seed = 20240611;
    struct rf_random random = {seed};
    print_message("seed %llu\n", (unsigned long long)seed);
    start(fixture);
    for (int i = 0; i < READERS_COUNT; i++) {
        readers[i] = (struct churn_reader){
            .fixture = fixture, .is_done = &is_done, .seed = seed + (uint64_t)i};
        assert_int_equal(pthread_create(&threads[i], nullptr, read_under_churn, &readers[i]), 0);
    }
    for (int i = 0; i < CHURN_EVENTS_COUNT; i++) {
        const unsigned number = (unsigned)rf_random_below(&random, CHURN_MEMBERS_COUNT);
        const enum rf_member_state member_state =
            (enum rf_member_state)rf_random_below(&random, RF_MEMBER_FAILED + 1);
        const bool is_removed = rf_random_below(&random, 8) == 0;
        fake_gossip_push(fixture->gossip,
                         is_removed ? RF_GOSSIP_EVENT_REAPED : RF_GOSSIP_EVENT_MEMBER, number,
                         member_state);
        (void)usleep(100); /* else the thread takes them all in a few steps */
    }
    fake_gossip_push_resync(fixture->gossip, 3);
    struct rf_reader *reader = new_reader(fixture);
    wait_for_alive(reader, 3);
    free_reader(reader);
    for (int i = 0; i < READERS_COUNT; i++) {
        for (int ms = 0; ms < WAIT_MS && !atomic_load(&readers[i].has_looked_up); ms++) {
            (void)usleep(1000);
        }
    }
    atomic_store(&is_done, true);
    for (int i = 0; i < READERS_COUNT; i++) {
        assert_int_equal(pthread_join(threads[i], nullptr), 0);
        assert_false(readers[i].has_failed);
        assert_true(atomic_load(&readers[i].has_looked_up));
    }
}

static atomic_bool is_memory_short;
static atomic_uint complaints;

static atomic_bool are_texts_short; /* members cannot be put */

void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);

void *__wrap_malloc(size_t size)
{
    const bool is_for_catalog = size >= sizeof(struct rf_catalog);
    return atomic_load(&are_texts_short) || (is_for_catalog && atomic_load(&is_memory_short))
               ? nullptr
               : __real_malloc(size);
}

static void count_complaint(void *, enum rf_log_level, const char *line)
{
    atomic_fetch_add(&complaints, strstr(line, "catalog_failed") != nullptr);
}

static void reconciler_thread_without_memory_tries_again_when_it_says(void **)
{
    constexpr int EVENTS_COUNT = 60;
    struct fixture fixture = {.gossip = fake_gossip_new()};
    const struct rf_log log = {.level_max = RF_LOG_ERROR, .write = count_complaint};
    assert_int_equal(rf_reconciler_thread_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), SIZE_MAX, &log,
                                              &fixture.thread, nullptr),
                     0);
    struct rf_reader *reader = new_reader(&fixture);
    start(&fixture);
    atomic_store(&is_memory_short, true);
    for (unsigned i = 0; i < EVENTS_COUNT; i++) {
        fake_gossip_push(fixture.gossip, RF_GOSSIP_EVENT_MEMBER, i, RF_MEMBER_ALIVE);
        (void)usleep(5000);
    }
    for (int ms = 0; ms < WAIT_MS && atomic_load(&complaints) == 0; ms++) {
        (void)usleep(1000); /* the thread may not have had its turn yet */
    }
    atomic_store(&is_memory_short, false);
    assert_uint_in_range(atomic_load(&complaints), 1, EVENTS_COUNT / 4); /* one a second */
    wait_for_alive(reader, EVENTS_COUNT);
    free_reader(reader);
    rf_reconciler_thread_free(fixture.thread);
    rf_gossip_source_fini(&fixture.source);
    fake_gossip_free(fixture.gossip);
}

static void
reconciler_thread_without_memory_for_a_member_asks_for_the_list_once_a_second(void **state)
{
    constexpr int EVENTS_COUNT = 60;
    struct fixture *fixture = *state;
    struct rf_reader *reader = new_reader(fixture);
    start(fixture);
    atomic_store(&are_texts_short, true);
    for (unsigned i = 0; i < EVENTS_COUNT; i++) {
        fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, i, RF_MEMBER_ALIVE);
        (void)usleep(5000);
    }
    for (int ms = 0; ms < WAIT_MS && fake_gossip_lists_asked(fixture->gossip) == 0; ms++) {
        (void)usleep(1000);
    }
    atomic_store(&are_texts_short, false);
    assert_uint_in_range(fake_gossip_lists_asked(fixture->gossip), 1, EVENTS_COUNT / 4);
    for (int ms = 0; ms < WAIT_MS && fake_gossip_lists_asked(fixture->gossip) < 3; ms++) {
        (void)usleep(1000); /* it is not given up */
    }
    assert_true(fake_gossip_lists_asked(fixture->gossip) >= 3);
    fake_gossip_push_resync(fixture->gossip, EVENTS_COUNT);
    wait_for_alive(reader, EVENTS_COUNT);
    free_reader(reader);
}

/* One member more than a ring can have. Then two leave. */
static void reconciler_thread_lists_an_omitted_member_when_another_leaves(void **state)
{
    struct fixture *fixture = *state;
    struct rf_reader *reader = new_reader(fixture);
    start(fixture);
    fake_gossip_push_resync(fixture->gossip, RF_RING_SLOTS_MAX + 1);
    wait_for_alive(reader, RF_RING_SLOTS_MAX);
    for (unsigned i = 0; i < 2; i++) {
        fake_gossip_push(fixture->gossip, RF_GOSSIP_EVENT_MEMBER, i, RF_MEMBER_LEFT);
    }
    wait_for_alive(reader, RF_RING_SLOTS_MAX - 1);
    assert_int_equal(fake_gossip_lists_asked(fixture->gossip), 0);
    free_reader(reader);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_least_fresh_of_two_sources_sets_the_cluster_state,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(reconciler_thread_begins_with_an_empty_catalog, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(reconciler_thread_publishes_what_events_say, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            reconciler_thread_says_how_well_the_registry_hears_the_others, setup, teardown),
        cmocka_unit_test_setup_teardown(reconciler_thread_lets_no_group_wait_for_a_large_one, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(reconciler_thread_leaves_its_last_catalog_when_stopped,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(reconciler_thread_shows_readers_whole_catalogs_under_churn,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_registry_is_current_only_once_its_large_groups_are_built,
                                        setup, teardown),
        cmocka_unit_test(reconciler_thread_without_memory_tries_again_when_it_says),
        cmocka_unit_test_setup_teardown(
            reconciler_thread_without_memory_for_a_member_asks_for_the_list_once_a_second, setup,
            teardown),
        cmocka_unit_test_setup_teardown(
            reconciler_thread_lists_an_omitted_member_when_another_leaves, setup, teardown),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
