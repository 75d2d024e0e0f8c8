/* SPDX-License-Identifier: MIT */
#include "net/store/log_file.h"

#include <fcntl.h>
#include <peer.pb-c.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/thread.h"
#include "core/os/file.h"
#include "net/store/history_file.h"
#include "tests/support/failing_disk.h"

constexpr int LINE_SIZE = 256;
constexpr int ID_SIZE_MAX = 20000;

/* Saves three messages. The one in the middle has an id of `id_size` bytes. */
struct subject {
    size_t id_size;
    size_t loaded_count;
    struct rf_counter failing;
    char line[LINE_SIZE]; /* the last one of the log */
    sem_t attempted;      /* posted at each attempt to write */
    uint64_t written_version;
};

static void keep_line(void *context, enum rf_log_level, const char *line)
{
    snprintf(((struct subject *)context)->line, LINE_SIZE, "%s", line);
}

static bool load(void *context, const void *)
{
    ((struct subject *)context)->loaded_count++;
    return true;
}

static void encode(void *context, uint64_t *version, struct rf_log_output *out)
{
    static char id[ID_SIZE_MAX + 1];
    const size_t sizes[] = {1, ((struct subject *)context)->id_size, 1};
    for (size_t i = 0; *version == 0 && i < 3; i++) {
        memset(id, 'x', sizes[i]);
        id[sizes[i]] = '\0';
        RfPeer__Drain drain = RF_PEER__DRAIN__INIT;
        drain.id = id;
        rf_log_file_put(out, &drain.base);
    }
    *version = 1;
}

static void open_and_close(int dir_fd, struct subject *subject)
{
    const struct rf_log_file_config config = {
        .dir_fd = dir_fd,
        .name = "test.log",
        .type = &rf_peer__drain__descriptor,
        .log = {.level_max = RF_LOG_WARN, .write = keep_line, .context = subject},
        .failing = &subject->failing,
        .load = load,
        .encode = encode,
        .context = subject};
    struct rf_log_file *file = nullptr;
    assert_int_equal(rf_log_file_open(&config, &file, nullptr), 0);
    rf_log_file_wake(file);
    rf_log_file_close(file);
}

static void a_message_that_is_too_large_is_reported_and_the_others_are_saved(void **)
{
    char path[] = "/dev/shm/regfast-test-XXXXXX"; /* closing does not wait for a slow disk */
    assert_non_null(mkdtemp(path));
    const int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct subject large = {.id_size = ID_SIZE_MAX}, fitting = {.id_size = 16000},
                   last = {.id_size = 1};
    open_and_close(dir_fd, &large);
    assert_int_equal(rf_counter_get(&large.failing), 1);
    assert_non_null(strstr(large.line, "save_failed file=test.log error=\"Message too l"));

    open_and_close(dir_fd, &fitting);
    assert_int_equal(fitting.loaded_count, 2);
    assert_int_equal(rf_counter_get(&fitting.failing), 0);
    assert_string_equal(fitting.line, "");

    open_and_close(dir_fd, &last);
    assert_int_equal(last.loaded_count, 3);
    assert_int_equal(unlinkat(dir_fd, "test.log", 0), 0);
    assert_int_equal(close(dir_fd), 0);
    assert_int_equal(rmdir(path), 0);
}

static bool is_kept(int dir_fd, const uint8_t *bytes, size_t size)
{
    assert_int_equal(close(rf_file_replace(dir_fd, "test.log", rf_slice(bytes, size))), 0);
    struct subject subject = {.id_size = 1};
    open_and_close(dir_fd, &subject);
    return unlinkat(dir_fd, "test.log.kept.1", 0) == 0;
}

static void a_flipped_bit_is_damage_and_a_torn_end_is_not(void **)
{
    constexpr int HEADER_SIZE = 5;
    constexpr int SIZE = HEADER_SIZE + 3 * 11;
    char path[] = "/dev/shm/regfast-test-XXXXXX";
    assert_non_null(mkdtemp(path));
    const int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    open_and_close(dir_fd, &(struct subject){.id_size = 1});
    uint8_t bytes[2 * SIZE] = {};
    const int fd = openat(dir_fd, "test.log", O_RDONLY | O_CLOEXEC);
    assert_int_equal(read(fd, bytes, sizeof(bytes)), SIZE);
    assert_int_equal(close(fd), 0);
    for (size_t i = 0; i < SIZE; i++) {
        bytes[i] ^= 0x20;
        assert_true(is_kept(dir_fd, bytes, SIZE));
        bytes[i] ^= 0x20;
    }
    for (size_t size = SIZE; size >= HEADER_SIZE; size--) {
        bytes[size] = 0;
        assert_false(is_kept(dir_fd, bytes, size));
        assert_false(is_kept(dir_fd, bytes, sizeof(bytes)));
    }
    assert_int_equal(unlinkat(dir_fd, "test.log", 0), 0);
    assert_int_equal(close(dir_fd), 0);
    assert_int_equal(rmdir(path), 0);
}

static void post_attempt(void *context, uint64_t *version, struct rf_log_output *out)
{
    encode(context, version, out);
    (void)sem_post(&((struct subject *)context)->attempted);
}

static void note_written(void *context, uint64_t version)
{
    ((struct subject *)context)->written_version = version;
}

static void a_small_file_that_has_failed_is_retried_soon(void **)
{
    static struct subject subject = {.id_size = 1};
    assert_int_equal(sem_init(&subject.attempted, 0, 0), 0);
    const struct rf_log_file_config config = {
        .dir_fd = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC), /* no file can be created */
        .name = "test.log",
        .type = &rf_peer__drain__descriptor,
        .log = {.level_max = RF_LOG_WARN, .write = keep_line, .context = &subject},
        .failing = &subject.failing,
        .load = load,
        .encode = post_attempt,
        .on_written = note_written,
        .context = &subject};
    struct rf_log_file *file = nullptr;
    assert_int_equal(rf_log_file_open(&config, &file, nullptr), 0);
    rf_log_file_wake(file);
    /* At the pace of an idle file, five attempts would take 40 s. */
    const uint64_t deadline_ns = rf_clock_ns() + 30 * RF_S;
    for (int attempts = 0; attempts < 5;) {
        assert_true(rf_clock_ns() < deadline_ns);
        attempts += rf_semaphore_wait(&subject.attempted, rf_clock_ns() + 100 * RF_MS);
    }
    assert_int_equal(rf_counter_get(&subject.failing), 1);
    rf_log_file_close(file);
    assert_int_equal(subject.written_version, 0);
    assert_int_equal(close(config.dir_fd), 0);
}

/* ---- a large file, which is written in parts ---- */

constexpr int PART_SIZE = 64 * 1024;
constexpr int CHANGES_COUNT = 1000;
constexpr int PARTS_COUNT_MIN = 7;

/* The changes have the times 1, 2 and so on, and take about 500 bytes each. */
static struct {
    char path[64];
    int dir_fd;
    struct rf_history *history;
    uint64_t count;
    struct rf_log_file *file;
    struct rf_log_file *abandoned[2]; /* these are never freed, which is no leak */
    size_t abandoned_count;
    struct subject subject; /* only for its log and `failing` */
} large;

static void add_changes(void)
{
    char text[RF_NAME_SIZE_MAX + 1];
    for (size_t i = 0; i < CHANGES_COUNT; i++) {
        large.count++;
        snprintf(text, sizeof(text), "%0250d", (int)large.count);
        const struct rf_change change = {
            .at_ms = large.count, .group = text, .id = text, .reason = "removed"};
        assert_true(rf_history_restore(large.history, &change));
    }
}

static void count_change(void *context, const struct rf_change *change)
{
    uint64_t *count = context;
    assert_int_equal(change->at_ms, ++*count);
}

/* Loads the file, which must have no gap and no damage, and begins to replace it. */
static void open_large(void)
{
    const struct rf_log log = {
        .level_max = RF_LOG_WARN, .write = keep_line, .context = &large.subject};
    large.history = rf_history_new();
    large.count = 0;
    assert_int_equal(rf_history_file_open(large.dir_fd, large.history, &log, &large.subject.failing,
                                          &large.file, nullptr),
                     0);
    rf_log_file_wake(large.file);
    struct rf_history_span span;
    assert_true(rf_history_follow(large.history, &(uint64_t){}, count_change, &large.count, &span));
    assert_int_equal(faccessat(large.dir_fd, "history.log.kept.1", F_OK, 0), -1);
}

static void close_large(void)
{
    rf_log_file_close(large.file);
    rf_history_free(large.history);
}

static struct stat status_of(const char *name)
{
    struct stat status = {};
    (void)fstatat(large.dir_fd, name, &status, 0); /* it stays zeroed if there is no such file */
    return status;
}

/* Leaves a closed file with CHANGES_COUNT changes. */
static int set_up_large(void **)
{
    snprintf(large.path, sizeof(large.path), "/dev/shm/regfast-test-XXXXXX");
    assert_non_null(mkdtemp(large.path));
    large.dir_fd = open(large.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    large.subject.line[0] = '\0';
    failing_disk.has_stalled = false;
    open_large();
    add_changes();
    close_large();
    return 0;
}

static int tear_down_large(void **)
{
    assert_int_equal(unlinkat(large.dir_fd, "history.log", 0), 0);
    assert_int_equal(close(large.dir_fd), 0);
    return rmdir(large.path);
}

static void a_large_file_is_written_in_parts(void **)
{
    open_large();
    assert_int_equal(large.count, CHANGES_COUNT);
    close_large();
    assert_true(status_of("history.log").st_size > PARTS_COUNT_MIN * PART_SIZE);
    assert_uint_in_range(failing_disk.largest_write_size, PART_SIZE / 2, PART_SIZE);
}

/* Keeps a link to the present file, which a retry will replace. */
static void link_file(void)
{
    assert_int_equal(linkat(large.dir_fd, "history.log", large.dir_fd, "link", 0), 0);
}

static void a_full_disk_in_any_part_of_a_replacement_leaves_the_previous_file(void **)
{
    const size_t file_size = (size_t)status_of("history.log").st_size;
    const size_t sizes[] = {1, PART_SIZE / 2, 3 * PART_SIZE, file_size - PART_SIZE / 8};
    for (size_t i = 0; i < RF_COUNTOF(sizes); i++) {
        const ino_t before = status_of("history.log").st_ino;
        failing_disk.full_size = sizes[i];
        failing_disk.stays_full = true;
        open_large();
        assert_int_equal(large.count, CHANGES_COUNT);
        close_large();
        assert_non_null(strstr(large.subject.line, "No space left on device"));
        assert_int_equal(status_of("history.log").st_ino, before);
        assert_int_equal(status_of("history.log").st_size, file_size);
        assert_int_equal(status_of("history.log.new").st_ino, 0);
        large.subject.line[0] = '\0';
    }
    failing_disk.full_size = 0;
    failing_disk.stays_full = false;
}

void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__real_realloc(void *pointer, size_t size);
void *__wrap_realloc(void *pointer, size_t size);

/* The allocator that fails on the file's thread. */
static _Atomic enum { NO_ALLOCATOR, CALLOC, REALLOC } failing_allocator;

static bool is_file_thread(void)
{
    return gettid() != getpid();
}

void *__wrap_calloc(size_t count, size_t size)
{
    return failing_allocator == CALLOC && is_file_thread() ? nullptr : __real_calloc(count, size);
}

void *__wrap_realloc(void *pointer, size_t size)
{
    return failing_allocator == REALLOC && is_file_thread() ? nullptr
                                                            : __real_realloc(pointer, size);
}

static void a_lack_of_memory_is_reported_and_leaves_the_previous_file(void **)
{
    for (int allocator = CALLOC; allocator <= REALLOC; allocator++) {
        failing_allocator = allocator;
        open_large();
        close_large();
        failing_allocator = NO_ALLOCATOR;
        open_large();
        close_large();
        assert_int_equal(large.count, CHANGES_COUNT);
        assert_non_null(strstr(large.subject.line, "Cannot allocate memory"));
        large.subject.line[0] = '\0';
    }
}

/* The disk has room again for the next part, which would follow a gap. */
static void an_append_ends_at_its_first_failure_and_the_file_is_then_replaced(void **)
{
    const ino_t first = status_of("history.log").st_ino;
    open_large();
    AWAIT(status_of("history.log").st_ino != first);
    link_file();
    const size_t full_size = (size_t)status_of("link").st_size + 3 * PART_SIZE / 2;
    failing_disk.full_size = full_size;
    add_changes();
    rf_log_file_wake(large.file);
    AWAIT(status_of("history.log").st_ino != status_of("link").st_ino);
    close_large();
    assert_int_equal(status_of("link").st_size, full_size);
    open_large();
    assert_int_equal(large.count, 2 * CHANGES_COUNT);
    close_large();

    assert_int_equal(renameat(large.dir_fd, "link", large.dir_fd, "history.log"), 0);
    open_large();
    assert_uint_in_range(large.count, CHANGES_COUNT + 1, 2 * CHANGES_COUNT - 1);
    close_large();
}

/* Closes the file and frees the history during a write, and then lets that write continue. */
static void abandon(void)
{
    large.abandoned[large.abandoned_count++] = large.file;
    const ino_t before = status_of("history.log").st_ino;
    close_large();
    assert_non_null(strstr(large.subject.line, "save_abandoned"));
    assert_int_equal(status_of("history.log").st_ino, before);
    failing_disk.stall_size = 0;
    failing_disk.delay_ms = 0;
    AWAIT(status_of("history.log").st_ino != before);
    open_large();
    assert_int_equal(large.count, CHANGES_COUNT);
    close_large();
}

static void a_stalled_write_blocks_neither_the_history_nor_its_end(void **)
{
    failing_disk.stall_size = PART_SIZE;
    open_large();
    AWAIT(failing_disk.has_stalled);
    add_changes();
    abandon();
}

static void the_waits_for_the_parts_of_a_write_add_up(void **)
{
    failing_disk.delay_ms = 800; /* closing waits for a second */
    open_large();
    abandon();
}

#define LARGE_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_large, tear_down_large)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_message_that_is_too_large_is_reported_and_the_others_are_saved),
        cmocka_unit_test(a_flipped_bit_is_damage_and_a_torn_end_is_not),
        cmocka_unit_test(a_small_file_that_has_failed_is_retried_soon),
        LARGE_TEST(a_large_file_is_written_in_parts),
        LARGE_TEST(a_full_disk_in_any_part_of_a_replacement_leaves_the_previous_file),
        LARGE_TEST(a_lack_of_memory_is_reported_and_leaves_the_previous_file),
        LARGE_TEST(an_append_ends_at_its_first_failure_and_the_file_is_then_replaced),
        LARGE_TEST(a_stalled_write_blocks_neither_the_history_nor_its_end),
        LARGE_TEST(the_waits_for_the_parts_of_a_write_add_up),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
