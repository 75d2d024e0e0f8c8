/* SPDX-License-Identifier: MIT */
#include "bench/load/thread.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "bench/load/grpc.h"
#include "bench/load/schedule.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/scope.h"
#include "core/wire/wire.h"

constexpr int WAIT_MAX_NS = 100 * 1000 * 1000; /* to poll the clock and the oracle regularly */
constexpr int SPIN_BELOW_NS = 200 * 1000;      /* sleeping for less might miss the next send */
constexpr int INPUT_MAX = 2 * RF_WIRE_REPLY_SIZE_MAX; /* a partial reply and the data after it */

/* Requests that were sent together. */
struct batch {
    uint64_t end; /* number of the first request after it */
    uint64_t sent_ns;
};

struct connection {
    uint64_t due;  /* requests that should have been sent so far */
    uint64_t sent; /* handed to the kernel */
    uint64_t answered;
    uint64_t sent_before_oracle; /* replies to these may be older than the oracle */
    uint64_t lost_ns;
    uint32_t position; /* of the next reply in the workload */
    uint32_t send_position;
    uint32_t batch_first, batch_end; /* indexes into `batches`, a ring of depth + 1 entries */
    bool is_lost;
    bool is_dirty; /* listed in `dirty` */
    struct batch *batches;
    uint8_t *input; /* a partial reply */
    size_t input_size, input_max;
    struct rf_bench_grpc *grpc; /* NULL: another protocol */
};

struct loop {
    struct rf_bench_thread *thread;
    const struct rf_bench_load_config *config;
    const struct rf_bench_workload *workload;
    const struct rf_bench_oracle *oracle;
    struct rf_bench_io *io;
    struct connection *connections;
    struct batch *batches;
    uint32_t *dirty; /* connections to flush at the end of the round */
    uint32_t dirty_count;
    uint32_t in_ring_count;
    struct rf_bench_schedule schedule;
    uint64_t scheduled; /* requests of the schedule that have become due */
    uint64_t round_ns;  /* when this round's wait returned */
    bool is_measuring;
    bool is_stopping;
    bool has_given_up;             /* on the requests that are not sent yet */
    struct rf_bench_counts before; /* what was counted before the measurement began */
    struct rf_bench_counts counts;
    uint64_t reported;             /* the part of `counts.answered` that is in the series */
    struct rf_histogram latencies; /* of the current second */
};

/* Open loop: when the connection's request `number` is due. */
static uint64_t due_ns_of(const struct loop *loop, const struct connection *connection,
                          uint64_t number)
{
    const uint64_t index = (uint64_t)(connection - loop->connections);
    return rf_bench_due_ns(&loop->schedule, number * loop->thread->connections_count + index);
}

static void lose(struct loop *loop, uint32_t index, const char *why)
{
    struct connection *connection = &loop->connections[index];
    struct rf_bench_thread *thread = loop->thread;
    if (connection->is_lost) {
        return;
    }
    connection->is_lost = true;
    connection->lost_ns = rf_clock_ns();
    thread->lost_connections++;
    loop->in_ring_count--;
    if (thread->lost_error.code == 0) {
        (void)rf_error_set(&thread->lost_error, -ECONNRESET, "connection lost: %s", why);
    }
}

/* ---- sending ---- */

static void mark(struct loop *loop, uint32_t index)
{
    struct connection *connection = &loop->connections[index];
    if (!connection->is_dirty) {
        connection->is_dirty = true;
        loop->dirty[loop->dirty_count++] = index;
    }
}

static void note_batch(struct loop *loop, struct connection *connection, uint64_t now_ns)
{
    uint32_t places = loop->config->depth + 1;
    connection->batches[connection->batch_end] = (struct batch){connection->sent, now_ns};
    connection->batch_end = connection->batch_end + 1 == places ? 0 : connection->batch_end + 1;
}

/* Open loop: call it before the connection's next request is sent. */
static void note_send_delay(struct loop *loop, const struct connection *connection, uint64_t now_ns)
{
    if (loop->is_measuring || loop->is_stopping) {
        const uint64_t delay_ns = now_ns - due_ns_of(loop, connection, connection->sent);
        loop->thread->send_delay_max_ns = MAX(loop->thread->send_delay_max_ns, delay_ns);
    }
}

/* The bytes to send for the connection's next `count` requests. Returns their size. */
static size_t write_requests(struct loop *loop, uint32_t index, uint32_t count,
                             const uint8_t **ret_data)
{
    const struct connection *connection = &loop->connections[index];
    if (connection->grpc == nullptr) {
        *ret_data = rf_bench_request(loop->workload, connection->send_position);
        return (size_t)count * loop->workload->request_size;
    }
    struct rf_error err = {};
    ptrdiff_t size =
        rf_bench_grpc_write(connection->grpc, connection->send_position, count, ret_data, &err);
    if (size < 0) {
        lose(loop, index, err.text);
        return 0;
    }
    return (size_t)size;
}

static void send_due(struct loop *loop, uint32_t index, uint64_t now_ns)
{
    struct connection *connection = &loop->connections[index];
    const struct rf_bench_workload *workload = loop->workload;
    while (!connection->is_lost && !rf_bench_io_is_sending(loop->io, index)) {
        uint64_t limit = connection->answered + loop->config->depth;
        uint64_t until = MIN(connection->due, limit);
        uint64_t count = loop->has_given_up ? 0 : until - connection->sent;
        uint64_t in_row = workload->requests_count - connection->send_position;
        if (count > in_row) {
            count = in_row; /* the rest wraps around, in another send */
        }
        if (loop->config->rate > 0 && count > 0) {
            note_send_delay(loop, connection, now_ns);
        }
        const uint8_t *data = nullptr;
        size_t size = write_requests(loop, index, (uint32_t)count, &data);
        connection->sent += count;
        connection->send_position += (uint32_t)count;
        if (connection->send_position == workload->requests_count) {
            connection->send_position = 0;
        }
        if (loop->config->rate == 0 && count > 0) {
            note_batch(loop, connection, now_ns);
        }
        if (size == 0) {
            return; /* nothing is due, or HTTP/2 holds the calls back until a reply comes */
        }
        const struct rf_slice bytes =
            rf_bench_channel_encrypt(&loop->thread->channels[index], rf_slice(data, size));
        if (bytes.data == nullptr) {
            lose(loop, index, "cannot encrypt");
            return;
        }
        loop->counts.bytes_sent += bytes.size;
        rf_bench_io_send(loop->io, index, bytes.data, bytes.size);
    }
}

/* No request is due after the end, even if this thread runs late. */
static void schedule(struct loop *loop, uint64_t now_ns)
{
    uint32_t count = loop->thread->connections_count;
    uint64_t last_ns = loop->thread->shared->stop_ns - 1;
    last_ns = MIN(now_ns, last_ns);
    RF_ASSERT(count > 0);
    uint64_t due_ns;
    while ((due_ns = rf_bench_due_ns(&loop->schedule, loop->scheduled)) <= last_ns) {
        uint32_t index = (uint32_t)(loop->scheduled % count);
        struct connection *connection = &loop->connections[index];
        if (due_ns >= loop->thread->shared->measure_ns && !connection->is_lost) {
            rf_histogram_record(&loop->thread->delays, now_ns - due_ns);
            loop->thread->depth_limited +=
                connection->due - connection->answered >= loop->config->depth;
        }
        loop->scheduled++;
        connection->due++;
        mark(loop, index);
    }
}

static void flush(struct loop *loop)
{
    uint64_t now_ns = rf_clock_ns();
    if (loop->config->rate > 0 && !loop->is_stopping) {
        schedule(loop, now_ns);
    }
    for (uint32_t i = 0; i < loop->dirty_count; i++) {
        uint32_t index = loop->dirty[i];
        loop->connections[index].is_dirty = false;
        send_due(loop, index, now_ns);
    }
    loop->dirty_count = 0;
}

/* ---- receiving ---- */

/* Closed loop: replies answered .. answered + count - 1, batch by batch. */
static void record_batches(struct loop *loop, struct connection *connection, uint64_t count,
                           uint64_t end_ns)
{
    uint32_t places = loop->config->depth + 1;
    uint64_t number = connection->answered;
    uint64_t end = number + count;
    while (number < end) {
        RF_ASSERT(connection->batch_first != connection->batch_end);
        const struct batch *batch = &connection->batches[connection->batch_first];
        uint64_t until = MIN(batch->end, end);
        if (loop->is_measuring || loop->is_stopping) {
            rf_histogram_add(&loop->latencies, end_ns - batch->sent_ns, until - number);
        }
        number = until;
        if (number == batch->end) {
            connection->batch_first++;
            if (connection->batch_first == places) {
                connection->batch_first = 0;
            }
            if (connection->batch_first == connection->batch_end) {
                connection->batch_first = connection->batch_end =
                    0; /* keeps one entry in the cache */
            }
        }
    }
    if (loop->is_measuring) {
        loop->counts.requests += count;
    }
}

/* Open loop: records latency from the due time, for requests due during the measurement. */
static void record_due(struct loop *loop, struct connection *connection, uint64_t count)
{
    struct rf_bench_thread *thread = loop->thread;
    for (uint64_t number = connection->answered; number < connection->answered + count; number++) {
        const uint64_t due_ns = due_ns_of(loop, connection, number);
        const uint64_t latency_ns = loop->round_ns - due_ns;
        thread->round_trip_ns = MIN(thread->round_trip_ns, latency_ns);
        if (due_ns >= thread->shared->measure_ns) {
            rf_histogram_record(&loop->latencies, latency_ns);
            loop->counts.requests++;
        }
    }
}

/* A request without a reply counts with the time that it has waited until `end_ns`. */
static void record_unanswered(struct loop *loop, struct connection *connection, uint64_t end_ns)
{
    if (loop->config->rate == 0) {
        record_batches(loop, connection, connection->sent - connection->answered, end_ns);
        return;
    }
    for (uint64_t number = connection->answered; number < connection->due; number++) {
        const uint64_t due_ns = due_ns_of(loop, connection, number);
        if (due_ns >= loop->thread->shared->measure_ns && due_ns < end_ns) {
            rf_histogram_record(&loop->latencies, end_ns - due_ns);
        }
    }
}

/* Consumes the complete replies at the start of `data`, and returns their size. */
static size_t read_replies(struct loop *loop, uint32_t index, const uint8_t *data, size_t size)
{
    struct connection *connection = &loop->connections[index];
    struct rf_bench_totals *totals = &loop->thread->totals;
    struct rf_error err = {};
    uint64_t before = totals->answered;
    const uint64_t doubtful_before = totals->doubtful;
    ptrdiff_t used =
        connection->grpc != nullptr
            ? rf_bench_grpc_read(connection->grpc, loop->oracle, data, size, totals, &err)
            : rf_bench_replies_read(loop->workload, loop->oracle, &connection->position,
                                    connection->sent - connection->answered, data, size, totals,
                                    &err);
    if (used < 0) {
        lose(loop, index, err.text);
        return size;
    }
    if (connection->answered < connection->sent_before_oracle) {
        rf_bench_totals_excuse(totals, loop->oracle, totals->doubtful - doubtful_before);
    }
    uint64_t count = totals->answered - before;
    loop->counts.answered += loop->is_measuring ? count : 0;
    if (loop->config->rate == 0) {
        record_batches(loop, connection, count, loop->round_ns);
        if (!loop->is_stopping) {
            connection->due += count;
        }
    } else {
        record_due(loop, connection, count);
    }
    connection->answered += count;
    return (size_t)used;
}

static bool keep_input(struct connection *connection, const uint8_t *data, size_t size)
{
    if (size == 0) {
        return true;
    }
    size_t needed = connection->input_size + size;
    if (needed > connection->input_max) {
        uint8_t *larger = needed <= INPUT_MAX ? realloc(connection->input, needed) : nullptr;
        if (larger == nullptr) {
            return false;
        }
        connection->input = larger;
        connection->input_max = needed;
    }
    memcpy(connection->input + connection->input_size, data, size);
    connection->input_size = needed;
    return true;
}

static void take_plaintext(struct loop *loop, uint32_t index, const uint8_t *data, size_t size)
{
    struct connection *connection = &loop->connections[index];
    bool is_kept = true;
    if (connection->input_size == 0) {
        size_t used = read_replies(loop, index, data, size);
        is_kept = keep_input(connection, data + used, size - used);
    } else {
        is_kept = keep_input(connection, data, size);
        if (is_kept) {
            size_t used = read_replies(loop, index, connection->input, connection->input_size);
            connection->input_size -= used;
            memmove(connection->input, connection->input + used, connection->input_size);
        }
    }
    if (!is_kept) {
        lose(loop, index, "partial reply: out of memory");
    }
}

static void take_records(struct loop *loop, uint32_t index, struct rf_slice records)
{
    uint8_t plaintext[16 * 1024];
    struct rf_error err;
    ssize_t size;
    while (!loop->connections[index].is_lost &&
           (size = rf_bench_channel_decrypt(&loop->thread->channels[index], records, plaintext,
                                            sizeof(plaintext), &err)) != 0) {
        if (size < 0) {
            lose(loop, index, err.text);
        } else {
            take_plaintext(loop, index, plaintext, (size_t)size);
        }
        records.size = 0;
    }
}

static void on_received(struct loop *loop, uint32_t index, const uint8_t *data, size_t size)
{
    if (loop->connections[index].is_lost) {
        return;
    }
    loop->counts.bytes_received += size;
    if (loop->thread->channels[index].ssl != nullptr) {
        take_records(loop, index, rf_slice(data, size));
    } else {
        take_plaintext(loop, index, data, size);
    }
    mark(loop, index);
}

static void handle_events(struct loop *loop)
{
    struct rf_bench_event event;
    while (rf_bench_io_next(loop->io, &event)) {
        switch (event.type) {
        case RF_BENCH_RECEIVED:
            on_received(loop, event.index, event.data, event.size);
            break;
        case RF_BENCH_SENT:
            mark(loop, event.index);
            break;
        case RF_BENCH_CLOSED:
            lose(loop, event.index,
                 event.code == 0 ? "closed by the server" : rf_strerror(event.code));
            break;
        }
    }
}

/* ---- the loop ---- */

static void begin_measuring(struct loop *loop)
{
    loop->is_measuring = true;
    loop->before = loop->counts;
}

/* Hands in the samples of the current second, and continues with the second `next`. */
static void end_second(struct loop *loop, uint32_t next)
{
    struct rf_bench_thread *thread = loop->thread;
    rf_bench_series_add(&thread->shared->series, thread->second,
                        loop->counts.answered - loop->reported, &loop->latencies);
    rf_histogram_merge(&thread->latencies, &loop->latencies);
    rf_histogram_clear(&loop->latencies);
    loop->reported = loop->counts.answered;
    thread->second = next;
}

static void advance_second(struct loop *loop)
{
    const struct rf_bench_shared *shared = loop->thread->shared;
    const uint64_t now_ns = rf_earlier(loop->round_ns, shared->stop_ns - 1);
    if (now_ns >= shared->measure_ns + (loop->thread->second + 1) * RF_S) {
        end_second(loop, (uint32_t)((now_ns - shared->measure_ns) / RF_S));
    }
}

/* The oracle may be replaced by another at any time; the one in use is not freed. */
static void refresh_oracle(struct loop *loop)
{
    struct rf_bench_thread *thread = loop->thread;
    const struct rf_bench_oracle *oracle =
        atomic_load_explicit(&thread->shared->oracle, memory_order_acquire);
    if (oracle != loop->oracle) {
        loop->oracle = oracle;
        rf_bench_totals_excuse(&thread->totals, oracle, thread->totals.doubtful);
        for (uint32_t i = 0; i < thread->connections_count; i++) {
            loop->connections[i].sent_before_oracle = loop->connections[i].sent;
        }
        atomic_store_explicit(&thread->oracle_in_use, oracle, memory_order_release);
    }
    atomic_store_explicit(&thread->answered, thread->totals.answered, memory_order_relaxed);
    atomic_store_explicit(&thread->has_doubts, thread->totals.doubtful > 0, memory_order_relaxed);
    if (thread->totals.newest_version != 0) {
        atomic_store_explicit(&thread->newest_version, thread->totals.newest_version,
                              memory_order_relaxed);
    }
}

static uint64_t wait_ns(const struct loop *loop, uint64_t now_ns, uint64_t until_ns)
{
    uint64_t left_ns = until_ns > now_ns ? until_ns - now_ns : 0;
    if (left_ns > WAIT_MAX_NS) {
        left_ns = WAIT_MAX_NS;
    }
    if (loop->config->rate > 0 && !loop->is_stopping) {
        uint64_t due_ns = rf_bench_due_ns(&loop->schedule, loop->scheduled);
        uint64_t to_due_ns = due_ns > now_ns ? due_ns - now_ns : 0;
        if (to_due_ns < SPIN_BELOW_NS) {
            return 0;
        }
        to_due_ns -= SPIN_BELOW_NS;
        left_ns = MIN(to_due_ns, left_ns);
    }
    return left_ns;
}

static bool awaits_replies(const struct loop *loop)
{
    for (uint32_t i = 0; i < loop->thread->connections_count; i++) {
        const struct connection *connection = &loop->connections[i];
        const uint64_t expected = loop->has_given_up ? connection->sent : connection->due;
        if (!connection->is_lost && connection->answered < expected) {
            return true;
        }
    }
    return false;
}

static int run_until(struct loop *loop, uint64_t until_ns)
{
    struct rf_bench_thread *thread = loop->thread;
    uint64_t now_ns = rf_clock_ns();
    while (now_ns < until_ns && loop->in_ring_count > 0) {
        if (loop->is_stopping ? !awaits_replies(loop) : now_ns >= thread->shared->stop_ns) {
            break;
        }
        const uint64_t timeout_ns = wait_ns(loop, now_ns, until_ns);
        const uint64_t latest_ns = now_ns + timeout_ns;
        int code = rf_bench_io_wait(loop->io, timeout_ns);
        if (code < 0) {
            return rf_error_set(&thread->err, code, "waiting: %s", rf_strerror(code));
        }
        now_ns = loop->round_ns = rf_clock_ns();
        /* Without a schedule, only an overrun of the timeout shows that this thread was paused. */
        if (loop->config->rate == 0 && loop->is_measuring && now_ns > latest_ns) {
            rf_histogram_record(&thread->delays, now_ns - latest_ns);
        }
        advance_second(loop);
        refresh_oracle(loop);
        handle_events(loop);
        flush(loop);
    }
    return 0;
}

/* Waits for the outstanding replies. If the server is too slow for an open loop, some requests are
 * never sent. Those are no errors, so the last ones that were sent get their own time to finish. */
static int drain(struct loop *loop)
{
    const int code = run_until(loop, rf_clock_ns() + RF_BENCH_DRAIN_MS * RF_MS);
    if (code < 0 || loop->config->rate == 0) {
        return code;
    }
    loop->has_given_up = true;
    return run_until(loop, rf_clock_ns() + RF_BENCH_DRAIN_MS * RF_MS);
}

static void count_unanswered(struct loop *loop)
{
    struct rf_bench_thread *thread = loop->thread;
    const uint64_t now_ns = rf_clock_ns();
    for (uint32_t i = 0; i < thread->connections_count; i++) {
        struct connection *connection = &loop->connections[i];
        const uint64_t unsent = connection->is_lost ? 0 : connection->due - connection->sent;
        thread->unsent += unsent;
        thread->lost += connection->due - connection->answered - unsent;
        record_unanswered(loop, connection, connection->is_lost ? connection->lost_ns : now_ns);
    }
}

static void begin(struct loop *loop)
{
    const struct rf_bench_thread *thread = loop->thread;
    uint32_t threads = loop->config->threads;
    loop->schedule = (struct rf_bench_schedule){
        .start_ns = thread->shared->start_ns,
        .rate = loop->config->rate,
        .first = thread->index,
        .stride = threads,
    };
    for (uint32_t i = 0; i < thread->connections_count; i++) {
        struct connection *connection = &loop->connections[i];
        /* Connections begin evenly spread over the workload. */
        uint64_t number = thread->index + (uint64_t)i * threads;
        connection->position = connection->send_position =
            (uint32_t)(number * loop->workload->requests_count / loop->config->connections);
        connection->due = loop->config->rate == 0 ? loop->config->depth : 0;
        mark(loop, i);
    }
    flush(loop);
}

static int run(struct loop *loop)
{
    struct rf_bench_thread *thread = loop->thread;
    const struct rf_bench_shared *shared = thread->shared;
    thread->round_trip_ns = UINT64_MAX;
    begin(loop);
    int code = run_until(loop, shared->measure_ns);
    begin_measuring(loop);
    if (code == 0) {
        code = run_until(loop, shared->stop_ns);
        flush(loop); /* what fell due since the last round */
    }
    /* Later replies count for the latency, but not for the throughput. */
    thread->counts.bytes_sent = loop->counts.bytes_sent - loop->before.bytes_sent;
    thread->counts.bytes_received = loop->counts.bytes_received - loop->before.bytes_received;
    loop->is_stopping = true;
    loop->is_measuring = false;
    for (uint32_t i = 0; i < thread->connections_count; i++) {
        struct connection *connection = &loop->connections[i];
        if (loop->config->rate == 0) {
            connection->due = connection->sent;
        }
    }
    if (code == 0) {
        code = drain(loop);
    }
    count_unanswered(loop);
    end_second(loop, UINT32_MAX);
    thread->counts.requests = loop->counts.requests;
    thread->counts.answered = loop->counts.answered;
    if (thread->lost > 0 && thread->lost_error.code == 0) {
        (void)rf_error_set(&thread->lost_error, -ETIMEDOUT, "no reply within %d ms of the end",
                           RF_BENCH_DRAIN_MS);
    }
    return code;
}

static int set_up_grpc(struct loop *loop)
{
    for (uint32_t i = 0; i < loop->thread->connections_count; i++) {
        loop->connections[i].grpc = rf_bench_grpc_new(loop->workload, loop->config->depth);
        if (loop->connections[i].grpc == nullptr) {
            return rf_error_set(&loop->thread->err, -ENOMEM, "gRPC connections: out of memory");
        }
    }
    return 0;
}

static int set_up(struct loop *loop)
{
    struct rf_bench_thread *thread = loop->thread;
    const struct rf_bench_load_config *config = loop->config;
    uint32_t count = thread->connections_count;
    size_t places = (size_t)config->depth + 1;
    if (config->cpus_count > 0) {
        int code = rf_bench_pin(config->cpus[thread->index % config->cpus_count], &thread->err);
        if (code < 0) {
            return code;
        }
    }
    loop->connections = calloc(count, sizeof(*loop->connections));
    loop->dirty = calloc(count, sizeof(*loop->dirty));
    loop->batches = calloc(count * places, sizeof(*loop->batches));
    if (loop->connections == nullptr || loop->dirty == nullptr || loop->batches == nullptr) {
        return rf_error_set(&thread->err, -ENOMEM, "%u connections: out of memory", count);
    }
    int code = rf_bench_io_new(config->engine, count, config->busy_poll, &loop->io, &thread->err);
    for (uint32_t i = 0; code == 0 && i < count; i++) {
        loop->connections[i].batches = loop->batches + i * places;
        int fd = thread->channels[i].fd;
        thread->channels[i].fd = -1;
        code = rf_bench_io_add(loop->io, i, fd, &thread->err);
        loop->in_ring_count++;
    }
    if (code != 0 || !rf_bench_is_grpc(loop->workload->config.protocol)) {
        return code;
    }
    return set_up_grpc(loop);
}

static void tear_down(struct loop *loop)
{
    rf_bench_io_free(loop->io);
    for (uint32_t i = 0; loop->connections != nullptr && i < loop->thread->connections_count; i++) {
        free(loop->connections[i].input);
        rf_bench_grpc_free(loop->connections[i].grpc);
    }
    free(loop->connections);
    free(loop->dirty);
    free(loop->batches);
}

/* Returns false if the run was abandoned. */
static bool pass_barrier(struct rf_bench_shared *shared)
{
    RF_LOCK(&shared->mutex);
    shared->ready_count++;
    pthread_cond_broadcast(&shared->changed);
    while (shared->barrier == RF_BENCH_BARRIER_CLOSED) {
        pthread_cond_wait(&shared->changed, &shared->mutex);
    }
    return shared->barrier == RF_BENCH_BARRIER_OPEN;
}

int rf_bench_pin(uint32_t cpu, struct rf_error *err)
{
    cpu_set_t set;
    CPU_ZERO(&set);
    if (cpu < CPU_SETSIZE) {
        CPU_SET(cpu, &set);
    }
    if (sched_setaffinity(0, sizeof(set), &set) < 0) {
        return rf_error_set(err, -errno, "CPU %u: %s", cpu, rf_strerror(-errno));
    }
    return 0;
}

void *rf_bench_thread_run(void *argument)
{
    struct rf_bench_thread *thread = argument;
    struct rf_bench_shared *shared = thread->shared;
    struct loop loop = {
        .thread = thread, .config = shared->config, .workload = shared->config->workload};
    loop.oracle = atomic_load_explicit(&shared->oracle, memory_order_acquire);
    atomic_store_explicit(&thread->oracle_in_use, loop.oracle, memory_order_release);
    thread->code = set_up(&loop);
    if (pass_barrier(shared) && thread->code == 0) {
        thread->code = run(&loop);
        refresh_oracle(&loop);
    }
    atomic_fetch_add(&shared->ended_count, 1);
    tear_down(&loop);
    return nullptr;
}
