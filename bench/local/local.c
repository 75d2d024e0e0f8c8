/* SPDX-License-Identifier: MIT
 *
 * local.c - regfast bench local: the cost of regfast_local_match compared with a bare ring lookup,
 * also while the group changes.
 *
 * Every lookup hashes a new 16-byte key. Cases run in interleaved rounds, so that noise affects
 * them alike, and the median is reported.
 */
#include "bench/local/local.h"

#include <errno.h>
#include <jansson.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "bench/local/count.h"
#include "bench/local/feed.h"
#include "client/c/regfast.h"
#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/ring/inline.h"

constexpr int ROUNDS_MAX = 15;
constexpr int THREADS_MAX = 2;
constexpr int BATCH = 64;              /* keys per batch call */
constexpr int CHUNK = 8192;            /* lookups between clock readings */
constexpr int AGREE_KEYS = 200 * 1000; /* enough for the library to build its table */

struct set {
    uint32_t members, replicas, interval_ms;
};

static const struct set full_sets[] = {{1000, 1000, 100}, {1000, 10000, 1000}};
static const struct set quick_sets[] = {{100, 100, 20}};

struct plan {
    const struct set *sets;
    size_t rounds;      /* odd, for the median */
    uint32_t intervals; /* update intervals per case and round */
};

static const struct plan full_plan = {full_sets, 5, 4};
static const struct plan quick_plan = {quick_sets, 3, 3};

/* ---- what is measured ---- */

struct worker {
    const struct local_feed *feed;
    struct regfast_reader *reader;
    uint64_t next_key; /* keys never repeat, so the cache does not favor any */
    uint64_t sum;      /* keeps the compiler from eliminating the lookups */
    int code;
};

static const uint64_t key_tail = 0x6b65792d6b65792d;

static void run_bare(struct worker *worker, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        const uint64_t key[2] = {worker->next_key + i, key_tail};
        sum += rf_ring_owner_inline(worker->feed->ring,
                                    rf_placement_hash_inline(RF_PLACEMENT_V2, key, sizeof(key)));
    }
    worker->sum += sum;
}

static void run_bare_batch(struct worker *worker, size_t count)
{
    uint64_t sum = 0;
    for (size_t done = 0; done < count; done += BATCH) {
        uint64_t hashes[BATCH];
        uint16_t slots[BATCH];
        for (size_t i = 0; i < BATCH; i++) {
            const uint64_t key[2] = {worker->next_key + done + i, key_tail};
            hashes[i] = rf_placement_hash_inline(RF_PLACEMENT_V2, key, sizeof(key));
        }
        rf_ring_owner_batch(worker->feed->ring, hashes, BATCH, slots);
        for (size_t i = 0; i < BATCH; i++) {
            sum += slots[i];
        }
    }
    worker->sum += sum;
}

/* The call is rejected immediately, which leaves only its overhead. */
static void run_call(struct worker *worker, size_t count)
{
    struct regfast_owner owner;
    for (size_t i = 0; i < count; i++) {
        const uint64_t key[2] = {worker->next_key + i, key_tail};
        worker->sum += (uint64_t)regfast_local_match(nullptr, key, sizeof(key), &owner);
    }
}

static void run_local(struct worker *worker, size_t count)
{
    struct regfast_owner owner;
    int code = 0;
    for (size_t i = 0; i < count; i++) {
        const uint64_t key[2] = {worker->next_key + i, key_tail};
        code |= regfast_local_match(worker->reader, key, sizeof(key), &owner);
    }
    worker->code |= code;
}

static void run_many(struct worker *worker, size_t count)
{
    uint64_t numbers[BATCH][2];
    struct regfast_key keys[BATCH];
    struct regfast_owner owners[BATCH];
    for (size_t done = 0; done < count; done += BATCH) {
        for (size_t i = 0; i < BATCH; i++) {
            numbers[i][0] = worker->next_key + done + i;
            numbers[i][1] = key_tail;
            keys[i] = (struct regfast_key){numbers[i], sizeof(numbers[i])};
        }
        worker->code |= regfast_local_match_many(worker->reader, keys, BATCH, owners);
    }
}

typedef void run_function(struct worker *worker, size_t count);

enum case_id {
    CALL,
    BARE,
    LOCAL,
    BARE_BATCH,
    MANY,
    BARE_BUSY,
    LOCAL_BUSY,
    LOCAL_BUSY_2,
    MANY_BUSY,
    CASES_COUNT
};

static const struct {
    const char *name;
    run_function *run;
    enum case_id over; /* the case to compare with; itself: none */
    size_t threads_count;
    bool has_updates;
} cases[CASES_COUNT] = {
    [CALL] = {"call", run_call, CALL, 1, false},
    [BARE] = {"bare", run_bare, BARE, 1, false},
    [LOCAL] = {"local", run_local, BARE, 1, false},
    [BARE_BATCH] = {"bare batch", run_bare_batch, BARE_BATCH, 1, false},
    [MANY] = {"local many", run_many, BARE_BATCH, 1, false},
    [BARE_BUSY] = {"bare", run_bare, BARE_BUSY, 1, true},
    [LOCAL_BUSY] = {"local", run_local, BARE_BUSY, 1, true},
    [LOCAL_BUSY_2] = {"local", run_local, BARE_BUSY, 2, true},
    [MANY_BUSY] = {"local many", run_many, BARE_BATCH, 1, true},
};

struct result {
    double ns;         /* CPU time per lookup, in each thread */
    double per_second; /* by wall-clock time, for all threads */
    double ratio;      /* ns relative to the compared case; NAN: none */
};

struct results {
    char set[32]; /* "1000 x 1000": members and replicas */
    struct result cases[CASES_COUNT];
    struct local_counts counts;
    uint64_t counted_lookups;
    uint64_t updates_count;
    double update_ms; /* mean */
};

/* ---- measuring ---- */

struct timed {
    struct worker worker;
    run_function *run;
    double duration_ns;
    bool is_counted;   /* skips the CPU clock, which needs a system call */
    double elapsed_ns; /* of `lookups` */
    double cpu_ns;     /* the same in thread CPU time */
    uint64_t lookups;
    pthread_t thread;
};

static double clock_ns(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now); /* cannot fail for these clocks */
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

/* The first quarter is an untimed warm-up, which reloads the cache after the other cases. */
static void run_timed(void *argument)
{
    struct timed *timed = argument;
    const double begin_ns = clock_ns(CLOCK_MONOTONIC);
    double start_ns = 0; /* of the timed part */
    double start_cpu_ns = 0;
    double at_ns = begin_ns;
    while (at_ns < begin_ns + 1.25 * timed->duration_ns) {
        if (start_ns == 0 && at_ns >= begin_ns + 0.25 * timed->duration_ns) {
            timed->lookups = 0;
            start_ns = at_ns;
            start_cpu_ns = timed->is_counted ? 0 : clock_ns(CLOCK_THREAD_CPUTIME_ID);
        }
        timed->run(&timed->worker, CHUNK);
        timed->worker.next_key += CHUNK;
        timed->lookups += CHUNK;
        at_ns = clock_ns(CLOCK_MONOTONIC);
    }
    timed->elapsed_ns = at_ns - start_ns;
    timed->cpu_ns = timed->is_counted ? 0 : clock_ns(CLOCK_THREAD_CPUTIME_ID) - start_cpu_ns;
}

static void *run_timed_thread(void *argument)
{
    run_timed(argument);
    return nullptr;
}

static volatile uint64_t sink; /* keeps the compiler from eliminating the sum */

static int run_case(const struct local_feed *feed, enum case_id id, uint64_t *next_key,
                    struct regfast_reader *const readers[THREADS_MAX], double duration_ns,
                    struct result *ret_result, struct rf_error *err)
{
    struct timed timed[THREADS_MAX];
    struct result result = {.ratio = (double)NAN};
    int code = 0;
    size_t started = 0;
    for (; started < cases[id].threads_count && code == 0; started++) {
        timed[started] = (struct timed){
            .worker = {.feed = feed, .reader = readers[started], .next_key = *next_key},
            .run = cases[id].run,
            .duration_ns = duration_ns,
        };
        *next_key += (uint64_t)1 << 40; /* more keys than a run uses */
        code = -pthread_create(&timed[started].thread, nullptr, run_timed_thread, &timed[started]);
    }
    started -= code < 0;
    for (size_t i = 0; i < started; i++) {
        (void)pthread_join(timed[i].thread, nullptr); /* cannot fail */
        sink = timed[i].worker.sum;
        result.ns += timed[i].cpu_ns / (double)timed[i].lookups / (double)started;
        result.per_second += (double)timed[i].lookups * 1e9 / timed[i].elapsed_ns;
        if (code >= 0) {
            code = timed[i].worker.code;
        }
    }
    if (code < 0) {
        return rf_error_set(err, code, "%s: %s", cases[id].name, rf_strerror(code));
    }
    *ret_result = result;
    return 0;
}

/* Bare lookup and library agree on all keys. */
static int check_agreement(const struct local_feed *feed, struct regfast_reader *reader,
                           struct rf_error *err)
{
    for (uint64_t i = 0; i < AGREE_KEYS; i++) {
        const uint64_t key[2] = {i, key_tail};
        struct regfast_owner owner;
        int code = regfast_local_match(reader, key, sizeof(key), &owner);
        const uint16_t slot = rf_ring_owner_inline(
            feed->ring, rf_placement_hash_inline(RF_PLACEMENT_V2, key, sizeof(key)));
        if (code < 0 || strcmp(owner.id, rf_ring_member(feed->ring, slot)->id) != 0) {
            return rf_error_set(err, -EIO, "key %llu: the ring returns %s, but the library %s",
                                (unsigned long long)i, rf_ring_member(feed->ring, slot)->id,
                                code < 0 ? rf_strerror(code) : owner.id);
        }
    }
    return 0;
}

static int measure_rounds(struct local_feed *feed, const struct set *set, const struct plan *plan,
                          struct regfast_reader *const readers[THREADS_MAX],
                          struct results *results, struct rf_error *err)
{
    static double ns[CASES_COUNT][ROUNDS_MAX];
    static double per_second[CASES_COUNT][ROUNDS_MAX];
    const double duration_ns = (double)set->interval_ms * 1e6 * plan->intervals;
    uint64_t next_key = AGREE_KEYS;
    int code = 0;
    for (size_t i = 0; code == 0 && i < plan->rounds * CASES_COUNT; i++) {
        const enum case_id id = (enum case_id)(i % CASES_COUNT);
        struct result result = {};
        rf_bench_micro_progress(results->set, "case", i + 1, plan->rounds * CASES_COUNT);
        rf_replica_tidy(feed->replica, rf_clock_ns()); /* lets it build the table */
        while (rf_replica_is_building(feed->replica)) {
            rf_replica_build(feed->replica, rf_clock_ns());
        }
        if (cases[id].has_updates) {
            code = local_feed_start(feed, err);
        }
        if (code == 0) {
            code = run_case(feed, id, &next_key, readers, duration_ns, &result, err);
            if (cases[id].has_updates) {
                int stopped = local_feed_stop(feed, code == 0 ? err : nullptr);
                if (code >= 0) {
                    code = stopped;
                }
            }
        }
        if (code == 0) {
            ns[id][i / CASES_COUNT] = result.ns;
            per_second[id][i / CASES_COUNT] = result.per_second;
        }
    }
    for (size_t id = 0; code == 0 && id < CASES_COUNT; id++) {
        struct result *result = &results->cases[id];
        const enum case_id over = cases[id].over;
        result->ns = rf_bench_micro_median(ns[id], plan->rounds);
        result->per_second = rf_bench_micro_median(per_second[id], plan->rounds);
        result->ratio =
            over == id ? (double)NAN : result->ns / results->cases[over].ns; /* already computed */
    }
    return code;
}

static int measure_counts(struct local_feed *feed, const struct set *set, const struct plan *plan,
                          struct regfast_reader *reader, struct results *results,
                          struct rf_error *err)
{
    struct timed timed = {
        .worker = {.feed = feed, .reader = reader},
        .run = run_local,
        .duration_ns = (double)set->interval_ms * 1e6 * plan->intervals,
        .is_counted = true,
    };
    rf_bench_micro_progress(results->set, "count", 1, 1);
    int code = local_feed_start(feed, err);
    if (code < 0) {
        return code;
    }
    results->counts = local_count(run_timed, &timed);
    results->counted_lookups = timed.worker.next_key;
    code = local_feed_stop(feed, err);
    return code < 0 ? code : timed.worker.code;
}

static int measure_set(const struct set *set, const struct plan *plan, struct results *results,
                       struct rf_error *err)
{
    struct local_feed feed;
    struct regfast_reader *readers[THREADS_MAX] = {nullptr};
    *results = (struct results){};
    snprintf(results->set, sizeof(results->set), "%u x %u", set->members, set->replicas);
    rf_bench_micro_progress(results->set, "build", 1, 1);
    int code = local_feed_init(&feed, set->members, set->replicas, set->interval_ms, err);
    for (size_t i = 0; i < THREADS_MAX && code == 0; i++) {
        code = rf_replica_reader_new(feed.replica, &readers[i]);
    }
    if (code == 0) {
        code = check_agreement(&feed, readers[0], err);
    }
    if (code == 0) {
        code = measure_rounds(&feed, set, plan, readers, results, err);
    }
    if (code == 0) {
        code = measure_counts(&feed, set, plan, readers[0], results, err);
    }
    results->updates_count = atomic_load(&feed.updates_count);
    results->update_ms = (double)atomic_load(&feed.updates_ns) / 1e6 /
                         (double)(results->updates_count > 0 ? results->updates_count : 1);
    for (size_t i = 0; i < THREADS_MAX; i++) {
        regfast_reader_free(readers[i]);
    }
    local_feed_fini(&feed);
    rf_bench_micro_progress_end();
    return code < 0 ? rf_error_prefix(err, code, "%s", results->set) : 0;
}

/* ---- output ---- */

static json_t *results_json(const struct set *set, const struct results *results)
{
    json_t *list = json_array();
    for (size_t id = 0; id < CASES_COUNT; id++) {
        const struct result *result = &results->cases[id];
        json_t *object =
            json_pack("{s:s, s:i, s:b, s:f, s:f, s:o}", "case", cases[id].name, "threads",
                      (int)cases[id].threads_count, "has_updates", (int)cases[id].has_updates, "ns",
                      result->ns, "per_second", result->per_second, "ratio",
                      rf_bench_micro_number(result->ratio));
        (void)json_array_append_new(list, RF_MUST(object));
    }
    const bool is_counted = results->counts.is_counted;
    return json_pack(
        "{s:i, s:i, s:i, s:o, s:I, s:f, s:o, s:o, s:I}", "members", (int)set->members, "replicas",
        (int)set->replicas, "interval_ms", (int)set->interval_ms, "cases", list, "updates",
        (json_int_t)results->updates_count, "update_ms", results->update_ms, "system_calls",
        is_counted ? json_integer((json_int_t)results->counts.system_calls) : json_null(),
        "allocations",
        is_counted ? json_integer((json_int_t)results->counts.allocations) : json_null(),
        "counted_lookups", (json_int_t)results->counted_lookups);
}

static int measure(bool is_quick, size_t number, json_t *array, struct rf_error *err)
{
    const struct plan *plan = is_quick ? &quick_plan : &full_plan;
    const struct set *set = &plan->sets[number];
    struct results results;
    int code = measure_set(set, plan, &results, err);
    if (code == 0) {
        (void)json_array_append_new(array, RF_MUST(results_json(set, &results)));
    }
    return code;
}

static const char rows[] = "  call        a call that is refused at once\n"
                           "  bare        the lookup in the ring alone, inlined in the loop\n"
                           "  local       regfast_local_match\n"
                           "  bare batch  the lookup in the ring alone, 64 keys at a time\n"
                           "  local many  regfast_local_match_many, 64 keys at a time\n";

const struct rf_bench_micro rf_bench_local = {
    .rows = rows,
    .sets_count = RF_COUNTOF(full_sets),
    .quick_sets_count = RF_COUNTOF(quick_sets),
    .measure = measure,
};
