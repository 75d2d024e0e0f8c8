/* SPDX-License-Identifier: MIT
 *
 * remote_lookups SIDE HOST:PORT GROUP CALLERS SECONDS - libregfast beside hiredis. libraries.py
 * compiles and runs it, so that the build needs no hiredis. The sides are:
 *
 *   regfast    threads on one `background` client; a single thread has a default client
 *   latency    the same, with a random pause before each call
 *   submitted  one thread with CALLERS calls of regfast_submit_match in flight
 *   redis      threads with a connection each
 *   pipeline   one thread that sends CALLERS commands, and then reads their replies
 */
#include <err.h>
#include <hiredis/hiredis.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "client/c/regfast.h"

enum { KEYS = 1024, CALLERS_MAX = 1024, WARMUP_US = 200000, PAUSE_US_MAX = 20000 };

static struct caller {
    _Alignas(64) atomic_size_t count; /* of its completed lookups */
    pthread_t thread;
} callers[CALLERS_MAX];

static char keys[KEYS][16];
static const char *address, *group;
static size_t depth = 1; /* lookups in flight on each thread */
static struct regfast_client *client;
static atomic_bool is_measuring, is_over;
static _Thread_local char error[REGFAST_ERROR_SIZE];

static void require(bool condition, const char *message)
{
    if (!condition) {
        warnx("%s", message);
        _exit(1);
    }
}

static double now_s(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void match(struct caller *caller)
{
    struct regfast_owner owner;
    const char *key = keys[caller->count % KEYS];
    require(regfast_match(client, group, key, strlen(key), &owner, error, sizeof(error)) == 0,
            error);
    caller->count++;
}

static void *run_matches(void *caller)
{
    while (!is_over) {
        match(caller);
    }
    return NULL;
}

static void *print_latencies(void *caller)
{
    while (!is_over) {
        (void)usleep((useconds_t)(random() % PAUSE_US_MAX));
        const double started_s = now_s();
        match(caller);
        if (is_measuring) {
            (void)printf("{\"latency_ms\": %.3f}\n", (now_s() - started_s) * 1000);
        }
    }
    return NULL;
}

static void submit(struct regfast_owner *owner, size_t number)
{
    const char *key = keys[number % KEYS];
    const int code =
        regfast_submit_match(client, group, key, strlen(key), owner, owner, error, sizeof(error));
    require(code == 0, error);
}

static void *run_submitted(void *context)
{
    static struct regfast_owner owners[CALLERS_MAX];
    struct caller *caller = context;
    for (size_t i = 0; i < depth; i++) {
        submit(&owners[i], i);
    }
    while (!is_over) {
        struct pollfd input = {.fd = regfast_fd(client), .events = POLLIN};
        (void)poll(&input, 1, regfast_timeout_ms(client));
        require(regfast_process(client, error, sizeof(error)) >= 0, error);
        struct regfast_completion completion;
        while (regfast_next_completion(client, &completion) == 1) {
            require(completion.code == 0, completion.error);
            submit(completion.user, caller->count++);
        }
    }
    return NULL;
}

static void *run_redis(void *context)
{
    struct caller *caller = context;
    char host[256], port[8];
    require(sscanf(address, "%255[^:]:%7s", host, port) == 2, "the address must be HOST:PORT");
    redisContext *redis = redisConnect(host, (int)strtol(port, NULL, 10));
    require(redis != NULL, "out of memory");
    require(redis->err == 0, redis->errstr);
    while (!is_over) {
        for (size_t i = 0; i < depth; i++) {
            const char *words[] = {"GET", keys[(caller->count + i) % KEYS]};
            require(redisAppendCommandArgv(redis, 2, words, NULL) == REDIS_OK, redis->errstr);
        }
        for (size_t i = 0; i < depth; i++) {
            void *reply;
            require(redisGetReply(redis, &reply) == REDIS_OK, redis->errstr);
            require(((redisReply *)reply)->type == REDIS_REPLY_STRING,
                    "Redis lacks a key: SET it first");
            freeReplyObject(reply);
            caller->count++;
        }
    }
    redisFree(redis);
    return NULL;
}

static const struct side {
    const char *name;
    void *(*run)(void *caller);
    bool has_threads;
} sides[] = {
    {"regfast", run_matches, true},      {"latency", print_latencies, true},
    {"submitted", run_submitted, false}, {"redis", run_redis, true},
    {"pipeline", run_redis, false},
};

static const struct side *find_side(const char *name)
{
    for (size_t i = 0; i < sizeof(sides) / sizeof(sides[0]); i++) {
        if (strcmp(sides[i].name, name) == 0) {
            return &sides[i];
        }
    }
    errx(2, "side '%s': expected regfast, latency, submitted, redis or pipeline", name);
}

static size_t total_count(void)
{
    size_t total = 0;
    for (size_t i = 0; i < CALLERS_MAX; i++) {
        total += callers[i].count;
    }
    return total;
}

int main(int argc, char **argv)
{
    require(argc == 6, "usage: remote_lookups SIDE HOST:PORT GROUP CALLERS SECONDS");
    const struct side *side = find_side(argv[1]);
    address = argv[2];
    group = argv[3];
    const size_t count = strtoul(argv[4], NULL, 10);
    require(count >= 1 && count <= CALLERS_MAX, "CALLERS must be 1 to 1024");
    const size_t threads = side->has_threads ? count : 1;
    depth = count / threads;
    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "key-%d", i);
    }
    if (side->run != run_redis) {
        const struct regfast_options options = {.size = sizeof(options), .background = threads > 1};
        require(regfast_open(address, &options, &client, error, sizeof(error)) == 0, error);
    }
    for (size_t i = 0; i < threads; i++) {
        require(pthread_create(&callers[i].thread, NULL, side->run, &callers[i]) == 0,
                "a thread could not be started");
    }

    (void)usleep(WARMUP_US);
    is_measuring = true;
    const double started_s = now_s();
    const size_t before = total_count();
    (void)poll(NULL, 0, (int)(strtod(argv[5], NULL) * 1000));
    const double per_second = (double)(total_count() - before) / (now_s() - started_s);
    is_over = true;
    for (size_t i = 0; i < threads; i++) {
        (void)pthread_join(callers[i].thread, NULL);
    }
    regfast_close(client);
    (void)printf("{\"per_second\": %.0f}\n", per_second);
    return 0;
}
