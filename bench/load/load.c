/* SPDX-License-Identifier: MIT */
#include "bench/load/load.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "bench/load/interrupt.h"
#include "bench/load/schedule.h"
#include "bench/load/thread.h"
#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/scope.h"

constexpr int START_IN_NS = 1000 * 1000;  /* time for all threads to wake up */
constexpr int TICK_NS = 20 * 1000 * 1000; /* how soon a new version of the group is noticed */
constexpr int PROGRESS_TICKS = 25;
constexpr int RETRY_TICKS = 5; /* after the group could not be fetched, or has not changed */
constexpr int ORACLES_MAX = 2; /* the current one and the next */

/* ---- threads ---- */

/* The server's progress at one instant. */
struct sample {
    uint64_t now_ns, answered;
    uint64_t cpu_ns; /* 0: unknown */
};

struct run {
    const struct rf_bench_load_config *config;
    struct rf_bench_shared shared;
    struct rf_bench_thread *threads;
    uint32_t started;
    struct rf_bench_oracle *oracles[ORACLES_MAX]; /* fetched while running */
    uint32_t retry_ticks;
    struct sample first, last; /* around the measurement */
};

static int connect_all(struct run *run, struct rf_error *err)
{
    const struct rf_bench_load_config *config = run->config;
    for (uint32_t i = 0; i < config->threads; i++) {
        struct rf_bench_thread *thread = &run->threads[i];
        uint32_t count = config->connections / config->threads +
                         (i < config->connections % config->threads ? 1 : 0);
        thread->shared = &run->shared;
        thread->index = i;
        thread->channels = RF_MUST(malloc(count * sizeof(*thread->channels)));
        for (; thread->connections_count < count; thread->connections_count++) {
            int code = rf_bench_channel_open(config->server, config->workload->config.protocol,
                                             config->workload->config.credentials,
                                             &thread->channels[thread->connections_count], err);
            if (code < 0) {
                return code;
            }
        }
    }
    return 0;
}

static int start_threads(struct run *run, struct rf_error *err)
{
    uint32_t count = run->config->threads;
    for (; run->started < count; run->started++) {
        struct rf_bench_thread *thread = &run->threads[run->started];
        int code = -pthread_create(&thread->id, nullptr, rf_bench_thread_run, thread);
        if (code < 0) {
            return rf_error_set(err, code, "thread %u: %s", run->started, rf_strerror(code));
        }
    }
    return 0;
}

static bool has_failed(const struct run *run)
{
    for (uint32_t i = 0; i < run->started; i++) {
        if (run->threads[i].code < 0) {
            return true;
        }
    }
    return run->started < run->config->threads;
}

/* Waits until all started threads are ready, then lets them run or exit. */
static bool open_barrier(struct run *run)
{
    struct rf_bench_shared *shared = &run->shared;
    RF_LOCK(&shared->mutex);
    while (shared->ready_count < run->started) {
        pthread_cond_wait(&shared->changed, &shared->mutex);
    }
    bool is_open = !has_failed(run);
    shared->start_ns = rf_clock_ns() + START_IN_NS;
    shared->measure_ns = shared->start_ns + run->config->warmup_ns;
    shared->stop_ns = shared->measure_ns + run->config->duration_ns;
    shared->barrier = is_open ? RF_BENCH_BARRIER_OPEN : RF_BENCH_BARRIER_ABANDON;
    pthread_cond_broadcast(&shared->changed);
    return is_open;
}

/* ---- during the run ---- */

static void free_old_oracles(struct run *run)
{
    for (size_t i = 0; i < ORACLES_MAX; i++) {
        if (run->oracles[i] != atomic_load(&run->shared.oracle)) {
            rf_bench_oracle_free(run->oracles[i]);
            run->oracles[i] = nullptr;
        }
    }
}

static bool is_current(const struct run *run, const struct rf_bench_oracle *oracle)
{
    const struct rf_bench_load_config *config = run->config;
    return config->client == nullptr ||
           rf_bench_oracle_is_current(config->workload, config->client, oracle);
}

static void replace_oracle(struct run *run)
{
    struct rf_bench_oracle **place = nullptr;
    bool all_have_it = true;
    const struct rf_bench_oracle *current = atomic_load(&run->shared.oracle);
    for (uint32_t i = 0; i < run->started; i++) {
        all_have_it = all_have_it && atomic_load(&run->threads[i].oracle_in_use) == current;
    }
    if (!all_have_it) {
        return; /* old oracles can be freed only when all threads use the current one */
    }
    free_old_oracles(run);
    for (size_t i = 0; i < ORACLES_MAX && place == nullptr; i++) {
        place = run->oracles[i] == nullptr ? &run->oracles[i] : nullptr;
    }
    RF_ASSERT(place != nullptr);
    struct rf_bench_oracle *oracle;
    int code = rf_bench_oracle_fetch(run->config->workload, run->config->client, &oracle, nullptr);
    if (code < 0) {
        run->retry_ticks = RETRY_TICKS; /* until then, answers count as skipped */
        return;
    }
    *place = oracle;
    /* A reply without a version does not show that its lookup has used an older ring. */
    if (run->config->workload->config.protocol != RF_BENCH_REGISTRY && !is_current(run, oracle)) {
        return;
    }
    atomic_store_explicit(&run->shared.oracle, oracle, memory_order_release);
}

static void poll_group_version(struct run *run)
{
    /* Once one of several groups has changed, no single ring describes them. */
    if (run->config->oracle == nullptr || run->config->client == nullptr ||
        run->config->oracle->ignores_version) {
        return;
    }
    if (run->retry_ticks > 0) {
        run->retry_ticks--;
        return;
    }
    const struct rf_bench_oracle *current = atomic_load(&run->shared.oracle);
    bool has_doubts = false;
    for (uint32_t i = 0; i < run->started; i++) {
        has_doubts |= run->threads[i].has_doubts;
        if (atomic_load_explicit(&run->threads[i].newest_version, memory_order_relaxed) >
            current->version) {
            replace_oracle(run);
            return;
        }
    }
    if (!has_doubts) {
        return;
    }
    if (is_current(run, current)) {
        run->retry_ticks = RETRY_TICKS;
    } else {
        replace_oracle(run);
    }
}

static uint64_t measured_ns(const struct run *run)
{
    const uint64_t stop_ns = run->shared.stop_ns;
    return stop_ns - rf_earlier(stop_ns, run->shared.measure_ns);
}

static void close_seconds(struct run *run)
{
    uint32_t end = UINT32_MAX;
    for (uint32_t i = 0; i < run->started; i++) {
        const uint32_t second = run->threads[i].second;
        end = MIN(end, second);
    }
    rf_bench_series_close(&run->shared.series, end, measured_ns(run));
}

static uint64_t answered_by_all(const struct run *run)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < run->started; i++) {
        sum += atomic_load_explicit(&run->threads[i].answered, memory_order_relaxed);
    }
    return sum;
}

uint64_t rf_bench_cpu_ns(pid_t pid)
{
    clockid_t clock;
    struct timespec used;
    if (pid == 0 || clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0) {
        return 0;
    }
    return (uint64_t)used.tv_sec * RF_S + (uint64_t)used.tv_nsec;
}

static struct sample take_sample(const struct run *run)
{
    struct sample sample = {.now_ns = rf_clock_ns(), .answered = answered_by_all(run)};
    sample.cpu_ns = rf_bench_cpu_ns(run->config->server_pid);
    return sample;
}

static void print_progress(const struct run *run, uint64_t now_ns, uint64_t *last_ns,
                           uint64_t *last_answered)
{
    uint64_t answered = answered_by_all(run);
    double seconds = (double)(now_ns - *last_ns) / 1e9;
    const char *phase = now_ns < run->shared.measure_ns ? "warming up" : "measuring";
    uint64_t end_ns =
        now_ns < run->shared.measure_ns ? run->shared.measure_ns : run->shared.stop_ns;
    fprintf(run->config->progress, "\r\033[K%u x %u: %s, %.1f s left, %.0f/s",
            run->config->connections, run->config->depth, phase,
            end_ns > now_ns ? (double)(end_ns - now_ns) / 1e9 : 0.0,
            (double)(answered - *last_answered) / seconds);
    const struct rf_bench_series *series = &run->shared.series;
    if (series->closed_count > 0) {
        const struct bench_second *last = &series->seconds[series->closed_count - 1];
        fprintf(run->config->progress, ", p99 %.0f us, max %.0f us", (double)last->p99_ns / 1000,
                (double)last->max_ns / 1000);
    }
    (void)fflush(run->config->progress);
    *last_ns = now_ns;
    *last_answered = answered;
}

static void watch(struct run *run)
{
    uint64_t last_ns = run->shared.start_ns;
    uint64_t last_answered = 0;
    unsigned ticks = 0;
    run->first = take_sample(run);
    for (uint64_t now_ns = rf_clock_ns();
         now_ns < run->shared.stop_ns && atomic_load(&run->shared.ended_count) < run->started;
         now_ns = rf_clock_ns()) {
        if (now_ns <= run->shared.measure_ns) {
            run->first = take_sample(run);
        }
        uint64_t left_ns = run->shared.stop_ns - now_ns;
        rf_clock_sleep(MIN(left_ns, TICK_NS));
        if (rf_bench_is_interrupted()) {
            run->shared.stop_ns = rf_earlier(run->shared.stop_ns, rf_clock_ns());
            break;
        }
        close_seconds(run);
        poll_group_version(run);
        if (run->config->progress != nullptr && ++ticks % PROGRESS_TICKS == 0) {
            print_progress(run, rf_clock_ns(), &last_ns, &last_answered);
        }
    }
    run->last = take_sample(run);
    if (run->config->progress != nullptr) {
        fputs("\r\033[K", run->config->progress);
    }
}

/* ---- the result ---- */

static void note_error(struct rf_error *into, const struct rf_error *from)
{
    if (into->code == 0 && from->code != 0) {
        *into = *from;
    }
}

/* The doubtful replies that remain afterwards are wrong. */
static void settle_doubts(struct run *run)
{
    for (uint32_t i = 0; i < run->started; i++) {
        struct rf_bench_thread *thread = &run->threads[i];
        if (thread->totals.doubtful > 0 && !is_current(run, thread->oracle_in_use)) {
            rf_bench_totals_excuse(&thread->totals, thread->oracle_in_use, thread->totals.doubtful);
        }
    }
}

static void sum_up_delays(const struct run *run, struct bench_result *result)
{
    struct rf_histogram delays;
    rf_histogram_clear(&delays);
    uint64_t round_trip_ns = UINT64_MAX;
    for (uint32_t i = 0; i < run->started; i++) {
        const struct rf_bench_thread *thread = &run->threads[i];
        rf_histogram_merge(&delays, &thread->delays);
        round_trip_ns = MIN(round_trip_ns, thread->round_trip_ns);
        result->send_delay_max_ns = MAX(result->send_delay_max_ns, thread->send_delay_max_ns);
        result->depth_limited += thread->depth_limited;
        result->unsent += thread->unsent;
    }
    result->round_trip_ns = round_trip_ns == UINT64_MAX ? 0 : round_trip_ns;
    result->generator_delay_p99_ns = rf_histogram_quantile_ns(&delays, 990000);
    result->generator_delay_max_ns = rf_histogram_max_ns(&delays);
}

static void sum_up(struct run *run, struct bench_result *result, struct rf_error *first_error)
{
    const struct rf_bench_load_config *config = run->config;
    struct rf_histogram *latencies =
        RF_MUST(aligned_alloc(alignof(struct rf_histogram), sizeof(*latencies)));
    rf_histogram_clear(latencies);
    *result = (struct bench_result){
        .client_engine = rf_bench_engine_name(config->engine),
        .busy_poll = config->busy_poll,
        .connections = config->connections,
        .depth = config->depth,
        .threads = config->threads,
        .keys_per_request = config->workload->config.keys_per_request,
        .zone = config->workload->config.zone,
        .spread = config->workload->config.spread,
        .rate = (double)config->rate,
        .duration_ns = measured_ns(run),
        .seconds = run->shared.series.seconds,
        .seconds_count = run->shared.series.closed_count,
        .latencies = latencies,
    };
    run->shared.series.seconds = nullptr;
    sum_up_delays(run, result);
    rf_bench_channel_describe(&run->threads[0].channels[0], result->tls);
    uint64_t answered = 0;
    for (uint32_t i = 0; i < run->started; i++) {
        const struct rf_bench_thread *thread = &run->threads[i];
        rf_histogram_merge(latencies, &thread->latencies);
        result->requests += thread->counts.requests;
        answered += thread->counts.answered;
        result->bytes_sent += thread->counts.bytes_sent;
        result->bytes_received += thread->counts.bytes_received;
        result->checked += thread->totals.checked;
        result->skipped += thread->totals.skipped;
        result->errors += thread->totals.refused + thread->totals.wrong + thread->totals.doubtful +
                          thread->lost + thread->lost_connections;
        note_error(first_error, &thread->totals.first_error);
        note_error(first_error, &thread->totals.first_doubt);
        note_error(first_error, &thread->lost_error);
    }
    result->requests_per_second = (double)answered * 1e9 / (double)MAX(result->duration_ns, 1);
    if (run->last.cpu_ns > run->first.cpu_ns) {
        const double cpu_ns = (double)(run->last.cpu_ns - run->first.cpu_ns);
        result->requests_per_cpu_second =
            (double)(run->last.answered - run->first.answered) * 1e9 / cpu_ns;
        result->server_cpus = cpu_ns / (double)(run->last.now_ns - run->first.now_ns);
    }
}

static int first_failure(const struct run *run, struct rf_error *err)
{
    for (uint32_t i = 0; i < run->started; i++) {
        const struct rf_bench_thread *thread = &run->threads[i];
        if (thread->code < 0) {
            return rf_error_set(err, thread->code, "%s", thread->err.text);
        }
    }
    return 0;
}

static void free_run(struct run *run)
{
    for (uint32_t i = 0; i < run->config->threads; i++) {
        struct rf_bench_thread *thread = &run->threads[i];
        for (uint32_t j = 0; j < thread->connections_count; j++) {
            rf_bench_channel_close(&thread->channels[j]);
        }
        free(thread->channels);
    }
    free(run->threads);
    rf_bench_series_fini(&run->shared.series);
    for (size_t i = 0; i < ORACLES_MAX; i++) {
        rf_bench_oracle_free(run->oracles[i]);
    }
}

static int run_threads(struct run *run, struct rf_error *err)
{
    int code = start_threads(run, err);
    if (open_barrier(run)) {
        watch(run);
    }
    for (uint32_t i = 0; i < run->started; i++) {
        (void)pthread_join(run->threads[i].id, nullptr); /* cannot fail */
    }
    if (code < 0) {
        return code;
    }
    return first_failure(run, err);
}

int rf_bench_load_run(const struct rf_bench_load_config *config, struct bench_result *ret_result,
                      struct rf_error *ret_first_error, struct rf_error *err)
{
    struct run run = {.config = config,
                      .shared = {.config = config,
                                 .mutex = PTHREAD_MUTEX_INITIALIZER,
                                 .changed = PTHREAD_COND_INITIALIZER}};
    if (config->connections < config->threads) {
        return rf_error_set(err, -EINVAL, "%u connections are too few for %u threads",
                            config->connections, config->threads);
    }
    rf_bench_series_init(&run.shared.series, config->duration_ns);
    atomic_init(&run.shared.oracle, config->oracle);
    size_t size = config->threads * sizeof(*run.threads);
    run.threads = RF_MUST(aligned_alloc(alignof(struct rf_bench_thread), size));
    memset(run.threads, 0, size);
    int code = connect_all(&run, err);
    if (code == 0) {
        code = run_threads(&run, err);
    }
    if (code == 0) {
        settle_doubts(&run);
        close_seconds(&run);
        sum_up(&run, ret_result, ret_first_error);
    }
    free_run(&run);
    return code;
}

void rf_bench_result_fini(struct bench_result *result)
{
    free(result->latencies);
    free(result->seconds);
    result->latencies = nullptr;
    result->seconds = nullptr;
}
