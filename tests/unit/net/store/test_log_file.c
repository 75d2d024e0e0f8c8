/* SPDX-License-Identifier: MIT */
#include "net/store/log_file.h"

#include <fcntl.h>
#include <peer.pb-c.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/thread.h"
#include "core/os/file.h"

enum { LINE_SIZE = 256, ID_SIZE_MAX = 20000 };

/* Saves three messages. The one in the middle has an id of `id_size` bytes. */
struct subject {
    size_t id_size;
    size_t loaded_count;
    struct rf_counter failing;
    char line[LINE_SIZE]; /* the last one of the log */
    sem_t attempted;      /* posted at each attempt to write */
    uint64_t written_version;
};

static void keep_line(void *context, enum rf_log_level level, const char *line)
{
    (void)level;
    (void)snprintf(((struct subject *)context)->line, LINE_SIZE, "%s", line);
}

static bool load(void *context, const void *message)
{
    (void)message;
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
    struct rf_log_file *file = NULL;
    assert_int_equal(rf_log_file_open(&config, &file, NULL), 0);
    rf_log_file_close(file);
}

static void a_message_that_is_too_large_is_reported_and_the_others_are_saved(void **state)
{
    (void)state;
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

static void a_flipped_bit_is_damage_and_a_torn_end_is_not(void **state)
{
    (void)state;
    enum { HEADER_SIZE = 5, SIZE = HEADER_SIZE + 3 * 11 };
    char path[] = "/dev/shm/regfast-test-XXXXXX";
    assert_non_null(mkdtemp(path));
    const int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    open_and_close(dir_fd, &(struct subject){.id_size = 1});
    uint8_t bytes[2 * SIZE] = {0};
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

static void a_small_file_that_has_failed_is_retried_soon(void **state)
{
    (void)state;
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
    struct rf_log_file *file = NULL;
    assert_int_equal(rf_log_file_open(&config, &file, NULL), 0);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_message_that_is_too_large_is_reported_and_the_others_are_saved),
        cmocka_unit_test(a_flipped_bit_is_damage_and_a_torn_end_is_not),
        cmocka_unit_test(a_small_file_that_has_failed_is_retried_soon),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
