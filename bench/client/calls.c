/* SPDX-License-Identifier: MIT */
#include "bench/client/calls.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>

#include "bench/load/interrupt.h"
#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/thread.h"
#include "core/wire/wire.h"

constexpr int FIRST_COPY_TIMEOUT_MS = 10000;
/* a busy local copy gets its lookup table at the next heartbeat */
constexpr int TABLE_WARMUP_MS = 1100;
constexpr int LOCAL_SAMPLE_PERIOD = 64; /* reading the clock costs as much as a local lookup */

struct run {
    const struct rf_bench_target *target;
    const struct rf_bench_calls_config *config;
    const char *group;
    char (*keys)[RF_BENCH_KEY_SIZE]; /* indexed by position in the workload */
    struct regfast_client *client;
    struct regfast_reader *reader;
    uint64_t begin_ns, end_ns;
    atomic_bool has_failed;
};

struct request {
    uint32_t position;
    uint64_t started_ns;
};

struct caller {
    struct rf_bench_calls_result result;
    struct run *run;
    pthread_t thread;
    uint32_t position;            /* of its latest key */
    uint64_t now_ns;              /* when its latest timed call ended */
    uint32_t submitted_count;     /* calls in flight */
    struct request *requests;     /* config->depth of them */
    struct regfast_owner *owners; /* one for each request */
    struct rf_error err;
};

static bool is_running(const struct caller *caller)
{
    return caller->now_ns < caller->run->end_ns && !atomic_load(&caller->run->has_failed) &&
           !rf_bench_is_interrupted();
}

static bool is_measuring(const struct caller *caller)
{
    return caller->now_ns >= caller->run->begin_ns && caller->now_ns < caller->run->end_ns;
}

/* Gives the request at `index` the next key of the workload, and returns that key. */
static const char *next_key(struct caller *caller, size_t index)
{
    caller->position++;
    if (caller->position == caller->run->target->workload.requests_count) {
        caller->position = 0;
    }
    caller->requests[index].position = caller->position;
    return caller->run->keys[caller->position];
}

static void record_latency(struct caller *caller, uint64_t started_ns)
{
    caller->now_ns = rf_clock_ns();
    if (caller->now_ns >= caller->run->begin_ns) {
        rf_histogram_record(&caller->result.latencies, caller->now_ns - started_ns);
    }
}

/* Verifies and counts the answer to the request at `index`. */
static int record_answer(struct caller *caller, size_t index)
{
    const struct rf_bench_oracle *oracle = caller->run->target->oracle;
    const struct regfast_owner *owner = &caller->owners[index];
    const uint32_t position = caller->requests[index].position;
    const uint64_t count = is_measuring(caller) ? 1 : 0;
    caller->result.lookups += count;
    if (oracle == nullptr) {
        return 0;
    }
    if (rf_bench_oracle_has_owner(oracle, position, owner)) {
        caller->result.checked += count;
        return 0;
    }
    if (!rf_bench_oracle_covers(oracle, owner->version)) {
        caller->result.skipped += count;
        return 0;
    }
    return rf_error_set(&caller->err, RF_EMALFORMED,
                        "key '%.*s': '%.60s' at %.60s is not the member that the local ring gives",
                        RF_BENCH_KEY_SIZE, caller->run->keys[position], owner->id, owner->addr);
}

/* ---- the calls; each leaves the message of a failure in caller->err.text ---- */

static int match(struct caller *caller)
{
    const struct run *run = caller->run;
    const uint64_t started_ns = rf_clock_ns();
    const int code = regfast_match(run->client, run->group, next_key(caller, 0), RF_BENCH_KEY_SIZE,
                                   caller->owners, caller->err.text, sizeof(caller->err.text));
    record_latency(caller, started_ns);
    return code < 0 ? code : record_answer(caller, 0);
}

static int match_many(struct caller *caller)
{
    const struct run *run = caller->run;
    const size_t count = run->config->depth;
    struct regfast_key keys[RF_WIRE_KEYS_MAX];
    for (size_t i = 0; i < count; i++) {
        keys[i] = (struct regfast_key){next_key(caller, i), RF_BENCH_KEY_SIZE};
    }
    const uint64_t started_ns = rf_clock_ns();
    int code = regfast_match_many(run->client, run->group, keys, count, caller->owners,
                                  caller->err.text, sizeof(caller->err.text));
    record_latency(caller, started_ns);
    for (size_t i = 0; code == 0 && i < count; i++) {
        code = record_answer(caller, i);
    }
    return code;
}

static int match_locally(struct caller *caller)
{
    const uint64_t started_ns = rf_clock_ns();
    int code = 0;
    for (size_t i = 0; code == 0 && i < LOCAL_SAMPLE_PERIOD; i++) {
        code = regfast_local_match(caller->run->reader, next_key(caller, 0), RF_BENCH_KEY_SIZE,
                                   caller->owners);
        if (code < 0) {
            return rf_error_set(&caller->err, code, "group '%s': %s", caller->run->group,
                                regfast_strerror(code));
        }
        if (i == 0) {
            record_latency(caller, started_ns);
        }
        code = record_answer(caller, 0);
    }
    return code;
}

static int submit(struct caller *caller, size_t index)
{
    const struct run *run = caller->run;
    caller->submitted_count++;
    caller->requests[index].started_ns = caller->now_ns;
    return regfast_submit_match(run->client, run->group, next_key(caller, index), RF_BENCH_KEY_SIZE,
                                &caller->owners[index], &caller->requests[index], caller->err.text,
                                sizeof(caller->err.text));
}

static int submit_again(struct caller *caller, const struct regfast_completion *completion)
{
    caller->submitted_count--;
    if (completion->code < 0) {
        return rf_error_set(&caller->err, completion->code, "%s", completion->error);
    }
    const struct request *request = completion->user;
    const size_t index = (size_t)(request - caller->requests);
    record_latency(caller, request->started_ns);
    const int code = record_answer(caller, index);
    return code < 0 || !is_running(caller) ? code : submit(caller, index);
}

static int run_event_loop(struct caller *caller)
{
    struct regfast_client *client = caller->run->client;
    int code = 0;
    for (size_t i = 0; code == 0 && i < caller->run->config->depth; i++) {
        code = submit(caller, i);
    }
    while (code >= 0 && caller->submitted_count > 0) {
        struct pollfd input = {.fd = regfast_fd(client), .events = POLLIN};
        (void)poll(&input, 1, regfast_timeout_ms(client)); /* an early return is harmless */
        code = regfast_process(client, caller->err.text, sizeof(caller->err.text));
        struct regfast_completion completion;
        while (code >= 0 && regfast_next_completion(client, &completion) == 1) {
            code = submit_again(caller, &completion);
        }
    }
    return code;
}

/* ---- the threads ---- */

static void *run_caller(void *context)
{
    static int (*const steps[])(struct caller *) = {
        [RF_BENCH_CALL_MATCH] = match,
        [RF_BENCH_CALL_SUBMIT_MATCH] = run_event_loop,
        [RF_BENCH_CALL_MATCH_MANY] = match_many,
        [RF_BENCH_CALL_LOCAL_MATCH] = match_locally,
    };
    struct caller *caller = context;
    caller->now_ns = rf_clock_ns();
    while (is_running(caller)) {
        caller->err.code = steps[caller->run->config->call](caller);
        if (caller->err.code < 0) {
            atomic_store(&caller->run->has_failed, true);
        }
    }
    return nullptr;
}

static int run_callers(struct run *run, struct caller *callers, struct rf_bench_calls_result *total,
                       struct rf_error *err)
{
    const uint32_t count = run->config->threads;
    const uint64_t table_ns = run->reader != nullptr ? TABLE_WARMUP_MS * RF_MS : 0;
    run->begin_ns = rf_clock_ns() + table_ns + run->config->warmup_ns;
    run->end_ns = run->begin_ns + run->config->duration_ns;
    int code = 0;
    uint32_t started = 0;
    for (; started < count; started++) {
        code = rf_thread_start(&callers[started].thread, run_caller, &callers[started]);
        if (code < 0) {
            (void)rf_error_set(err, code, "thread %u of %u: %s; lower -callers", started + 1, count,
                               rf_strerror(code));
            atomic_store(&run->has_failed, true);
            break;
        }
    }
    for (uint32_t i = 0; i < started; i++) {
        const struct caller *caller = &callers[i];
        (void)pthread_join(caller->thread, nullptr);
        rf_histogram_merge(&total->latencies, &caller->result.latencies);
        total->lookups += caller->result.lookups;
        total->checked += caller->result.checked;
        total->skipped += caller->result.skipped;
        if (code == 0 && caller->err.code < 0) {
            code = rf_error_set(err, caller->err.code, "%s", caller->err.text);
        }
    }
    const uint64_t end_ns = rf_earlier(run->end_ns, rf_clock_ns());
    total->duration_ns = end_ns - rf_earlier(end_ns, run->begin_ns);
    if (code == 0 && total->lookups == 0 && !rf_bench_is_interrupted()) {
        return rf_error_set(err, -EIO, RF_BENCH_NO_ANSWER);
    }
    return code;
}

static int open_reader(struct run *run, struct rf_error *err)
{
    char text[REGFAST_ERROR_SIZE];
    struct regfast_watch *watch;
    int code = regfast_watch(run->client, run->group, &watch, text, sizeof(text));
    if (code == 0) {
        code = regfast_watch_wait(watch, 0, FIRST_COPY_TIMEOUT_MS, text, sizeof(text));
    }
    if (code == 0) {
        code = regfast_reader_new(watch, &run->reader, text, sizeof(text));
    }
    return code < 0 ? rf_error_set(err, code, "%s", text) : 0;
}

int rf_bench_calls_run(const struct rf_bench_target *target,
                       const struct rf_bench_calls_config *config,
                       struct rf_bench_calls_result *ret_result, struct rf_error *err)
{
    const struct rf_bench_workload *workload = &target->workload;
    struct run run = {.target = target, .config = config, .group = workload->config.group};
    run.keys = rf_alloc(workload->requests_count * sizeof(*run.keys));
    for (uint32_t i = 0; i < workload->requests_count; i++) {
        rf_bench_key(workload->draws[i], run.keys[i]);
    }
    const uint32_t count = config->threads;
    struct caller *callers =
        RF_MUST(aligned_alloc(alignof(struct caller), count * sizeof(*callers)));
    for (uint32_t i = 0; i < count; i++) {
        callers[i] = (struct caller){
            .run = &run,
            .position = workload->requests_count / count * i,
            .requests = rf_alloc(config->depth * sizeof(struct request)),
            .owners = rf_alloc(config->depth * sizeof(struct regfast_owner)),
        };
    }

    *ret_result = (struct rf_bench_calls_result){};
    const bool is_local = config->call == RF_BENCH_CALL_LOCAL_MATCH;
    int code = rf_bench_target_open_client(target, is_local || count > 1, &run.client, err);
    if (code == 0 && is_local) {
        code = open_reader(&run, err);
    }
    if (code == 0) {
        code = run_callers(&run, callers, ret_result, err);
    }

    regfast_reader_free(run.reader);
    regfast_close(run.client); /* before the owners of its submitted calls are freed */
    for (uint32_t i = 0; i < count; i++) {
        free(callers[i].requests);
        free(callers[i].owners);
    }
    free(callers);
    free(run.keys);
    return code;
}
