/* SPDX-License-Identifier: MIT
 *
 * local.c - four threads look up a million keys each, without the network. A thread of the library
 * keeps the copy of the group current:
 *
 *     local 10.0.0.1:9800,10.0.0.2:9800 web
 *
 * Shown in regfast_local_match(3).
 */
#include <pthread.h>
#include <regfast.h>
#include <stdio.h>

enum {
    THREADS_COUNT = 4,
    KEYS_COUNT = 1000 * 1000,
    WAIT_MS = 5000,
};

struct worker {
    pthread_t thread;
    struct regfast_watch *watch;
    int code;
};

static void *run_lookups(void *argument)
{
    struct worker *worker = argument;
    struct regfast_reader *reader; /* each thread needs its own */
    struct regfast_owner owner;
    worker->code = regfast_reader_new(worker->watch, &reader, NULL, 0);
    if (worker->code < 0) {
        return NULL;
    }
    for (int i = 0; i < KEYS_COUNT && worker->code == 0; i++) {
        worker->code = regfast_local_match(reader, &i, sizeof(i), &owner);
    }
    regfast_reader_free(reader);
    return NULL;
}

static int run(struct regfast_watch *watch)
{
    struct worker workers[THREADS_COUNT];
    int code = 0;
    int count = 0;
    for (; count < THREADS_COUNT; count++) {
        workers[count] = (struct worker){.watch = watch};
        if (pthread_create(&workers[count].thread, NULL, run_lookups, &workers[count]) != 0) {
            break;
        }
    }
    for (int i = 0; i < count; i++) {
        pthread_join(workers[i].thread, NULL);
        code = workers[i].code < 0 ? workers[i].code : code;
    }
    return count < THREADS_COUNT && code == 0 ? -1 : code;
}

int main(int argc, char **argv)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    struct regfast_watch *watch;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    if (argc != 3) {
        fprintf(stderr, "usage: local REGISTRIES GROUP\n");
        return 2;
    }
    if (regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0) {
        fprintf(stderr, "local: %s\n", error);
        return 1;
    }
    int code = regfast_watch(client, argv[2], &watch, error, sizeof(error));
    if (code == 0) {
        code = regfast_watch_wait(watch, 0, WAIT_MS, error, sizeof(error));
    }
    if (code < 0) {
        fprintf(stderr, "local: %s\n", error);
    } else {
        code = run(watch);
        if (code < 0) {
            fprintf(stderr, "local: %s\n", regfast_strerror(code));
        } else {
            printf("%d threads got %d answers each\n", THREADS_COUNT, KEYS_COUNT);
        }
    }
    regfast_close(client); /* also closes the watch */
    return code < 0;
}
