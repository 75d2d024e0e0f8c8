/* SPDX-License-Identifier: MIT
 *
 * replay.c - checks that C's rules of the exclusive handover decide exactly as Go's do.
 *
 *   replay_rules [RECORDING]
 *
 * Without an argument it reads its standard input. docs/internals/handover.md defines the format.
 * Allocations fail throughout the replay, because a lack of memory must change no decision.
 */
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/handover/calls.h"
#include "tests/support/failing_alloc.h"

/* In successive calls a later and later allocation fails, and this period starts over. */
constexpr int FAILURE_PERIOD = 31;

struct line {
    char *text;
    size_t capacity;
};

struct replay {
    FILE *recording;
    struct line history; /* This line names the history and the member. */
    struct line current;
    struct line expected; /* This line has Go's results for the current call. */
    size_t calls_count;
    struct host host;
};

static size_t memory_waits_count;

/* The rules sleep only after a failed allocation. In a replay, that takes no time. */
void __wrap_rf_clock_sleep(uint64_t ns);
void __wrap_rf_clock_sleep(uint64_t)
{
    memory_waits_count++;
}

/* Reads a whole line, and removes its newline. */
static void read_line(const struct replay *replay, struct line *line)
{
    const ssize_t size = getline(&line->text, &line->capacity, replay->recording);
    if (size < 2 || line->text[size - 1] != '\n') {
        fail("the recording is incomplete: it ends after %zu calls, without its total",
             replay->calls_count);
    }
    line->text[size - 1] = '\0';
}

static void begin_member(struct replay *replay)
{
    free(replay->history.text);
    replay->history = replay->current;
    replay->current = (struct line){};
    host_fini(&replay->host);
    host_init(&replay->host);
}

static void compare_results(const struct replay *replay)
{
    const struct writer *results = &replay->host.results;
    const char *expected = replay->expected.text + 1;
    if (rf_slice_equal_text(rf_slice(results->text, results->size), expected)) {
        return;
    }
    fail("C differs from Go after %zu calls\nhistory:%s\ncall:%s\nGo:%s\nC: %.*s",
         replay->calls_count, replay->history.text + 1, replay->current.text + 1, expected,
         (int)results->size, results->size > 0 ? results->text : "");
}

static void replay_call(struct replay *replay)
{
    if (replay->history.text == nullptr) {
        fail("the recording is incomplete: its first line does not name a history");
    }
    struct reader in = {replay->current.text + 1};
    host_begin_call(&replay->host, &in);
    failing_alloc_in = replay->calls_count % FAILURE_PERIOD;
    make_call(&replay->host, &in);
    failing_alloc_in = 0;
    host_end_call(&replay->host);
    if (in.rest[0] != '\0') {
        fail("the recording has a call with too many words: %s", replay->current.text);
    }
    read_line(replay, &replay->expected);
    compare_results(replay);
    replay->calls_count++;
}

static void check_total(const struct replay *replay)
{
    char total[32];
    snprintf(total, sizeof(total), "total %zu", replay->calls_count);
    if (strcmp(replay->current.text, total) != 0) {
        fail("the recording is incomplete: expected '%s', found '%s'", total, replay->current.text);
    }
}

static void replay_all(struct replay *replay)
{
    for (;;) {
        read_line(replay, &replay->current);
        switch (replay->current.text[0]) {
        case '#':
            begin_member(replay);
            break;
        case '>':
            replay_call(replay);
            break;
        default:
            check_total(replay);
            return;
        }
    }
}

int main(int argc, char **argv)
{
    struct replay replay = {.recording = argc > 1 ? fopen(argv[1], "r") : stdin};
    if (replay.recording == nullptr) {
        fail("cannot open the recording %s: %s", argv[1], rf_strerror(-errno));
    }
    host_init(&replay.host);
    replay_all(&replay);
    if (memory_waits_count == 0) {
        fail("no allocation has failed; link the program with --wrap for the allocators");
    }
    printf("%zu calls agree\n", replay.calls_count);

    host_fini(&replay.host);
    free(replay.history.text);
    free(replay.current.text);
    free(replay.expected.text);
    (void)fclose(replay.recording);
    return 0;
}
