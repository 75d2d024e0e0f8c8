/* SPDX-License-Identifier: MIT
 *
 * follow.c - the client of measure_groups.py, which builds it against each version of libregfast:
 *
 *     follow REGISTRY LOOKUPS GROUP...
 *
 * Prints the milliseconds until each group has answered, the KiB that this took, and the
 * nanoseconds of CPU time for each of LOOKUPS further lookups in the last group.
 */
#include <assert.h>
#include <regfast.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { GROUPS_MAX = 200, WAIT_MS = 60000 };

static double clock_ns(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

static long resident_kib(void)
{
    char line[256];
    long kib = 0;
    FILE *file = fopen("/proc/self/smaps_rollup", "re");
    while (fgets(line, sizeof(line), file) != NULL && sscanf(line, "Anonymous: %ld", &kib) != 1) {
    }
    fclose(file);
    return kib;
}

static void check(int code)
{
    if (code < 0) {
        fprintf(stderr, "follow: %s\n", regfast_strerror(code));
        exit(1);
    }
}

static double lookup_ns(struct regfast_reader *reader, long count)
{
    struct regfast_owner owner;
    const double start_ns = clock_ns(CLOCK_THREAD_CPUTIME_ID);
    for (long key[2] = {0}; key[0] < count; key[0]++) {
        check(regfast_local_match(reader, key, sizeof(key), &owner));
    }
    return (clock_ns(CLOCK_THREAD_CPUTIME_ID) - start_ns) / (double)count;
}

int main(int argc, char **argv)
{
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    const int count = argc - 3;
    struct regfast_client *client;
    struct regfast_watch *watches[GROUPS_MAX];
    struct regfast_reader *reader = NULL;
    assert(count > 0 && count <= GROUPS_MAX);
    check(regfast_open(argv[1], &options, &client, NULL, 0));
    const long before_kib = resident_kib();
    const double start_ns = clock_ns(CLOCK_MONOTONIC);
    for (int i = 0; i < count; i++) {
        check(regfast_watch(client, argv[3 + i], &watches[i], NULL, 0));
    }
    for (int i = 0; i < count; i++) {
        check(regfast_watch_wait(watches[i], 0, WAIT_MS, NULL, 0));
        check(regfast_reader_new(watches[i], &reader, NULL, 0));
        lookup_ns(reader, 1);
    }
    const double first_ms = (clock_ns(CLOCK_MONOTONIC) - start_ns) / 1e6;
    const long used_kib = resident_kib() - before_kib;
    lookup_ns(reader, atol(argv[2])); /* a busy group gets its table meanwhile */
    printf("%f %ld %f\n", first_ms, used_kib, lookup_ns(reader, atol(argv[2])));
    return 0;
}
