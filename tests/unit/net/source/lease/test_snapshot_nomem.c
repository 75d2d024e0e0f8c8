/* SPDX-License-Identifier: MIT
 *
 * Whatever happens to registry.snapshot, it restores the members of a catalog that was published.
 */
#include "net/source/lease/snapshot.h"

#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/catalog/member_table.h"
#include "core/lease/private.h"
#include "core/os/file.h"
#include "tests/support/failing_alloc.h"
#include "tests/support/failing_disk.h"

#define FILE_NAME "registry.snapshot"

constexpr int IDS_COUNT = 4;
constexpr int STEPS_COUNT = 6;
constexpr int FILE_SIZE_MAX = 4096;
constexpr int READERS_COUNT = 64;

/* The weights of the running members "a" to "d", and their placements. */
struct members {
    uint32_t weights[IDS_COUNT];
    bool is_crc32[IDS_COUNT];
};

struct registry {
    struct rf_lease_shared shared;
    struct rf_ring_snapshot snapshot;
};

static char directory[64];
static int dir_fd;
static struct rf_member_table *table;
static struct rf_publisher publisher;
static struct registry writer;
static struct registry readers[READERS_COUNT];

static int open_registry(struct registry *registry)
{
    *registry = (struct registry){.shared = {.mutex = PTHREAD_MUTEX_INITIALIZER}};
    registry->shared.catalogs = &publisher;
    return rf_ring_snapshot_open(&registry->snapshot, &registry->shared, dir_fd,
                                 &(struct rf_leases_config){.name = "r", .run = 1}, nullptr);
}

static void close_registry(struct registry *registry)
{
    rf_ring_snapshot_close(&registry->snapshot);
    rf_leases_free(registry->shared.leases);
    registry->shared.leases = nullptr;
}

static void note_member(void *context, const struct rf_lease_view *view)
{
    struct members *members = context;
    members->weights[view->member.id[0] - 'a'] = view->member.weight;
    members->is_crc32[view->member.id[0] - 'a'] = view->member.placement != nullptr;
}

/* The readers are closed later, because closing a new one can wait for its thread's pause. */
static struct members restored(uint64_t *ret_saved_ms)
{
    static size_t count;
    struct registry *reader = &readers[count++ % READERS_COUNT];
    close_registry(reader);
    assert_int_equal(open_registry(reader), 0);
    struct members members = {};
    rf_leases_visit(reader->shared.leases, note_member, &members);
    *ret_saved_ms = reader->shared.leases->saved_ms;
    return members;
}

static bool is_restored(const struct members *expected)
{
    uint64_t saved_ms;
    const struct members members = restored(&saved_ms);
    return saved_ms != 0 && memcmp(&members, expected, sizeof(members)) == 0;
}

static void await_saved(const struct members *expected)
{
    const uint64_t deadline_ns = rf_clock_ns() + 60 * RF_S;
    while (!is_restored(expected)) {
        assert_true(rf_clock_ns() < deadline_ns);
        rf_clock_sleep(10 * RF_MS);
    }
}

static void put(const char *id, uint32_t weight, const char *placement)
{
    const struct rf_member member = {.id = id,
                                     .group = "web",
                                     .addr = "h:1",
                                     .placement = placement,
                                     .weight = weight,
                                     .has_weight = true,
                                     .state = weight > 0 ? RF_MEMBER_ALIVE : RF_MEMBER_LEFT,
                                     .ttl_s = 30};
    assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
}

/* As the reconciler thread does, but its allocation number `failing` fails. Returns whether it did.
 */
static bool publish(size_t failing)
{
    struct rf_catalog *catalog;
    assert_int_equal(rf_member_table_commit(table, &catalog, nullptr), 0);
    failing_alloc_in = failing;
    struct rf_catalog_diff diff =
        rf_catalog_compare(rf_catalog_of(rf_publisher_current(&publisher)), catalog);
    rf_publish(&publisher, &catalog->published);
    rf_ring_snapshot_add(&writer.snapshot, &diff);
    const bool has_failed = failing > 0 && failing_alloc_in == 0;
    failing_alloc_in = 0;
    rf_catalog_diff_fini(&diff);
    (void)rf_publisher_reclaim(&publisher);
    return has_failed;
}

static struct stat file_status(void)
{
    struct stat status;
    assert_int_equal(fstatat(dir_fd, FILE_NAME, &status, 0), 0);
    return status;
}

static void write_file(const uint8_t *bytes, size_t size)
{
    const int fd = rf_file_replace(dir_fd, FILE_NAME, rf_slice(bytes, size));
    assert_int_equal(close(fd), 0);
}

static int set_up(void **)
{
    /* Closing does not wait for a slow disk. */
    snprintf(directory, sizeof(directory), "/dev/shm/regfast-test-XXXXXX");
    assert_non_null(mkdtemp(directory));
    dir_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    put("a", 1, nullptr);
    put("b", 2, nullptr);
    struct rf_catalog *first;
    assert_int_equal(rf_member_table_commit(table, &first, nullptr), 0);
    rf_publisher_init(&publisher, &first->published);
    assert_int_equal(open_registry(&writer), 0);
    rf_ring_snapshot_save(&writer.snapshot);
    await_saved(&(struct members){.weights = {1, 2}});
    return 0;
}

static int tear_down(void **)
{
    close_registry(&writer);
    for (size_t i = 0; i < READERS_COUNT; i++) {
        close_registry(&readers[i]);
    }
    rf_publisher_fini(&publisher);
    rf_member_table_free(table);
    assert_int_equal(unlinkat(dir_fd, FILE_NAME, 0), 0);
    assert_int_equal(close(dir_fd), 0);
    return rmdir(directory);
}

/* The members after each batch of append_steps. */
static const struct members steps[STEPS_COUNT] = {
    {.weights = {1, 2}},       {.weights = {3, 2, 4}},
    {.weights = {3, 0, 0, 5}}, {.weights = {3, 6, 7, 5}, .is_crc32 = {true, true, true, true}},
    {.weights = {3, 0, 0, 5}}, {.weights = {}},
};

static void change(size_t step)
{
    if (step == 1) {
        put("a", 3, nullptr);
        put("c", 4, nullptr);
    } else if (step == 2 || step == 4) {
        put("b", 0, nullptr);
        assert_int_equal(rf_member_table_remove(table, "web", "c"), 1);
        put("d", 5, nullptr);
    } else if (step == 3) { /* crc32 wins the tie; "a" and "d" keep their records */
        put("b", 6, "crc32");
        put("c", 7, "crc32");
    } else {
        rf_member_table_mark(table);
        (void)rf_member_table_sweep(table);
    }
}

/* Returns the file, and where each batch ends. */
static size_t append_steps(uint8_t bytes[FILE_SIZE_MAX], size_t ends[STEPS_COUNT])
{
    const int fd = openat(dir_fd, FILE_NAME, O_RDONLY | O_CLOEXEC); /* it is never replaced */
    ends[0] = (size_t)file_status().st_size;
    for (size_t i = 1; i < STEPS_COUNT; i++) {
        change(i);
        (void)publish(0);
        await_saved(&steps[i]);
        ends[i] = (size_t)file_status().st_size;
    }
    assert_int_equal(read(fd, bytes, FILE_SIZE_MAX), ends[STEPS_COUNT - 1]);
    assert_int_equal(close(fd), 0);
    close_registry(&writer);
    return ends[STEPS_COUNT - 1];
}

static void a_cut_or_damaged_file_gives_the_last_batch_before_that_place(void **)
{
    uint8_t bytes[FILE_SIZE_MAX];
    size_t ends[STEPS_COUNT];
    const size_t size = append_steps(bytes, ends);
    const uint64_t closed_ms = rf_clock_wall_ns() / RF_MS;
    rf_clock_sleep(20 * RF_MS); /* the copies are newer */
    size_t count = 0;           /* of the batches before `at` */
    for (size_t at = 0; at < size; at++) {
        count += at == ends[count];
        const struct members expected = count > 0 ? steps[count - 1] : (struct members){};
        for (int is_cut = 0; is_cut < 2; is_cut++) {
            bytes[at] ^= 1U << at % 8;
            write_file(bytes, is_cut ? at : size);
            uint64_t saved_ms;
            const struct members members = restored(&saved_ms);
            assert_memory_equal(&members, &expected, sizeof(members));
            assert_uint_in_range(saved_ms, count > 0, count > 0 ? closed_ms : 0);
            const bool is_kept = unlinkat(dir_fd, FILE_NAME ".kept.1", 0) == 0;
            assert_int_equal(is_kept, !is_cut || count == 0);
        }
    }
}

static void a_start_without_memory_fails_or_restores_everything(void **)
{
    uint8_t bytes[FILE_SIZE_MAX];
    size_t ends[STEPS_COUNT];
    (void)append_steps(bytes, ends);
    write_file(bytes, ends[3]);
    size_t failing = 1;
    for (bool has_failed = true; has_failed; failing++) {
        failing_alloc_in = failing;
        const int code = open_registry(&writer);
        has_failed = failing_alloc_in == 0;
        failing_alloc_in = 0;
        if (code == 0) {
            struct members members = {};
            rf_leases_visit(writer.shared.leases, note_member, &members);
            assert_memory_equal(&members, &steps[3], sizeof(members));
        } else {
            assert_true(code == -ENOMEM && has_failed);
        }
        close_registry(&writer);
    }
    assert_true(failing > 10);
}

static void changes_that_cannot_be_queued_replace_the_file(void **)
{
    uint32_t failing = 1;
    for (bool has_failed = true; has_failed; failing++) {
        const ino_t before = file_status().st_ino;
        put("c", failing, nullptr);
        has_failed = publish(failing);
        await_saved(&(struct members){.weights = {1, 2, failing}});
        assert_int_equal(file_status().st_ino != before, has_failed);
    }
    assert_true(failing > 3);
}

static void the_queue_is_bounded_while_the_file_waits(void **)
{
    char meta[200] = "key=";
    memset(meta + 4, 'x', sizeof(meta) - 6);
    meta[sizeof(meta) - 2] = '\n';
    struct rf_member member = {
        .id = "a", .group = "web", .addr = "h:1", .meta = meta, .weight = 9, .has_weight = true};
    atomic_store(&writer.snapshot.is_enabled, false); /* the thread takes nothing, as if stuck */
    for (bool has_overflowed = false; !has_overflowed;) {
        member.instance++;
        assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
        (void)publish(0);
        pthread_mutex_lock(&writer.snapshot.lock);
        has_overflowed = writer.snapshot.needs_all && writer.snapshot.queue.count == 0;
        pthread_mutex_unlock(&writer.snapshot.lock);
        assert_true(member.instance < 100000);
    }
    put("b", 8, nullptr);
    (void)publish(0);
    rf_ring_snapshot_save(&writer.snapshot);
    await_saved(&(struct members){.weights = {9, 8}});
    assert_true(file_status().st_size < FILE_SIZE_MAX);
}

static void a_stalled_write_delays_no_catalog_and_outlives_its_snapshot(void **)
{
    static struct rf_log_file *volatile abandoned; /* it is never freed */
    close_registry(&writer);
    for (int i = 0; i < 1000; i++) {
        char id[RF_NAME_SIZE_MAX + 1];
        snprintf(id, sizeof(id), "c%0250d", i);
        put(id, 3, nullptr);
    }
    (void)publish(0);
    const ino_t before = file_status().st_ino;
    struct registry *stalled = malloc(sizeof(*stalled));
    assert_int_equal(open_registry(stalled), 0);
    abandoned = stalled->snapshot.file;
    assert_non_null(abandoned);
    failing_disk.stall_size = 100000;
    rf_ring_snapshot_save(&stalled->snapshot);
    AWAIT(failing_disk.has_stalled);

    rf_member_table_mark(table);
    (void)rf_member_table_sweep(table);
    (void)publish(0);
    AWAIT(!rf_publisher_reclaim(&publisher));
    (void)rf_lease_lock(&stalled->shared);
    rf_lease_unlock(&stalled->shared);
    close_registry(stalled);
    free(stalled);
    assert_int_equal(file_status().st_ino, before);

    failing_disk.stall_size = 0;
    await_saved(&(struct members){.weights = {1, 2, 3}});
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_cut_or_damaged_file_gives_the_last_batch_before_that_place),
        TEST(a_start_without_memory_fails_or_restores_everything),
        TEST(changes_that_cannot_be_queued_replace_the_file),
        TEST(the_queue_is_bounded_while_the_file_waits),
        TEST(a_stalled_write_delays_no_catalog_and_outlives_its_snapshot),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
