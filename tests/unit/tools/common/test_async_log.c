/* SPDX-License-Identifier: MIT */
#include "tools/common/async_log.h"

#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/sanitizer.h"

constexpr int PIPE_SIZE = 4096;
constexpr int LINES_COUNT = 20000; /* of 100 bytes: more than a pipe and the buffers hold */
constexpr int TIMEOUT_MS = 50;

struct pipe_of_lines {
    struct rf_async_log *lines;
    FILE *reader;
};

static struct pipe_of_lines open_pipe(void)
{
    int fds[2];
    struct pipe_of_lines opened;
    assert_int_equal(pipe(fds), 0);
    assert_int_equal(fcntl(fds[1], F_SETPIPE_SZ, PIPE_SIZE), PIPE_SIZE);
    assert_int_equal(rf_async_log_start(fds[1], &opened.lines, nullptr), 0);
    opened.reader = fdopen(fds[0], "r");
    assert_non_null(opened.reader);
    return opened;
}

static void put_numbers(struct rf_async_log *lines, unsigned first, unsigned count)
{
    char text[128];
    for (unsigned i = first; i < first + count; i++) {
        snprintf(text, sizeof(text), "%u %090d", i, 0);
        rf_async_log_put(lines, text);
    }
}

/* Expects the line of that number; returns false, and the line, if it is another one. */
static bool is_next(FILE *reader, unsigned number, char line[256])
{
    assert_non_null(fgets(line, 256, reader));
    char *end;
    return strtoul(line, &end, 10) == number && *end == ' ';
}

static void a_reader_gets_all_lines_in_order(void **)
{
    struct pipe_of_lines opened = open_pipe();
    char line[256];
    for (unsigned i = 0; i < 100; i++) {
        put_numbers(opened.lines, 100 * i, 100);
        for (unsigned j = 0; j < 100; j++) {
            assert_true(is_next(opened.reader, 100 * i + j, line));
        }
    }
    assert_true(rf_async_log_flush(opened.lines, TIMEOUT_MS));
    (void)fclose(opened.reader);
}

static void lines_that_nobody_reads_are_dropped_counted_and_reported(void **)
{
    struct pipe_of_lines opened = open_pipe();
    const uint64_t before_ns = rf_clock_ns();
    put_numbers(opened.lines, 0, LINES_COUNT);
    assert_true(rf_clock_ns() - before_ns < 5000 * RF_MS); /* did not wait; for slow hosts */
    assert_false(rf_async_log_flush(opened.lines, TIMEOUT_MS));

    char line[256];
    unsigned read_count = 0;
    for (unsigned next = 0; next < LINES_COUNT;) {
        if (is_next(opened.reader, next, line)) {
            read_count++;
            next++;
            continue;
        }
        const char *report = strstr(line, "Z warn log_lines_dropped count=");
        assert_non_null(report);
        next += (unsigned)strtoul(strchr(report, '=') + 1, nullptr, 10);
    }
    assert_uint_in_range(read_count, 1000, LINES_COUNT - 1000);

    assert_true(rf_async_log_flush(opened.lines, TIMEOUT_MS));
    rf_async_log_put(opened.lines, "7 goes on");
    assert_true(is_next(opened.reader, 7, line));
    (void)fclose(opened.reader);
}

static void lines_before_a_crash_come_out(void **)
{
    if (RF_HAS_ASAN || RF_HAS_TSAN) {
        skip(); /* they catch crashes themselves */
    }
    constexpr int BEFORE_CRASH = 1000;
    int fds[2];
    assert_int_equal(pipe(fds), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        struct rf_async_log *lines;
        if (rf_async_log_start(fds[1], &lines, nullptr) == 0) {
            rf_async_log_flush_at_crash(lines);
            put_numbers(lines, 0, BEFORE_CRASH);
            abort();
        }
        _exit(1);
    }
    (void)close(fds[1]);
    FILE *reader = fdopen(fds[0], "r");
    char line[256];
    for (unsigned i = 0; i < BEFORE_CRASH; i++) {
        assert_true(is_next(reader, i, line));
    }
    int status;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    (void)fclose(reader);
}

int main(void)
{
    (void)signal(SIGPIPE, SIG_IGN);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reader_gets_all_lines_in_order),
        cmocka_unit_test(lines_that_nobody_reads_are_dropped_counted_and_reported),
        cmocka_unit_test(lines_before_a_crash_come_out),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
