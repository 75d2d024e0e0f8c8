/* SPDX-License-Identifier: MIT
 *
 * dialogue.h - plays a worker and one connection for a protocol of HTTP, as a fuzzer's input says.
 *
 * The input begins with DIALOGUE_PLAN_SIZE bytes: the size of a piece, the output capacity, and six
 * events, of which one follows each piece in turn. The rest is what the client sends. After it the
 * client stays silent, and the server stops. The protocol must then close by itself.
 */
#pragma once

#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/protocol/protocol.h"
#include "tests/support/sample_catalog.h"
#include "tests/support/sample_writes.h"

constexpr int DIALOGUE_PLAN_SIZE = 8;
/* a few bytes can ask for more: then the client goes */
constexpr int DIALOGUE_OUTPUT_SIZE = 512 * 1024;
constexpr int DIALOGUE_POOL_SIZE = 256 * 1024 * 1024;
constexpr int DIALOGUE_HELD_MAX = 32 * 1024; /* input that a protocol may leave to the connection */
constexpr int DIALOGUE_CATALOGS_COUNT = 8;
constexpr int DIALOGUE_IDLE_FEEDS_MAX = 1000; /* in a row, that neither read nor write */

/* The letters are for seeds. Any other byte is no event. */
enum dialogue_event {
    EVENT_SECOND = 't',
    EVENT_DEADLINE = 'T',
    EVENT_CATALOG = 'c',
    EVENT_STOP = 's',
    EVENT_GONE = 'g',       /* the client */
    EVENT_POOL_FIRST = '0', /* other connections hold from no buffers to all */
    EVENT_POOL_LAST = '8',
};

struct dialogue {
    const struct rf_protocol *protocol;
    struct rf_peer peer;
    struct rf_service_context context;
    size_t catalog_index;
    uint64_t others_size;       /* of the pool */
    const uint8_t *in, *in_end; /* has come, and is not consumed */
    size_t capacity;
    uint64_t deadline_ns;
    unsigned idle_feeds_count;
    bool is_closed; /* by the protocol */
    bool is_gone;   /* the client: the output may end anywhere */
    uint8_t *output;
    size_t output_size;
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct rf_catalog *dialogue_catalog(size_t index)
{
    static const struct rf_catalog *catalogs[DIALOGUE_CATALOGS_COUNT];
    if (catalogs[0] != nullptr) {
        return catalogs[index];
    }
    struct rf_member_table *table = sample_member_table();
    catalogs[0] = sample_commit(table);
    sample_put(table, "web", "\"\\<\xc3\xa4", "10.0.0.4:80", 10, RF_MEMBER_ALIVE);
    catalogs[1] = sample_commit(table);
    RF_ASSERT(rf_member_table_remove(table, "web", "web-1") == 1);
    sample_put(table, "new", "web-1", "10.0.0.1:80", 10, RF_MEMBER_ALIVE);
    catalogs[2] = sample_commit(table);
    RF_ASSERT(rf_member_table_remove(table, "new", "web-1") == 1);
    catalogs[3] = sample_commit(table);
    const enum rf_cluster_state cluster_states[] = {RF_CLUSTER_ALONE, RF_CLUSTER_STALE,
                                                    RF_CLUSTER_UNAVAILABLE, RF_CLUSTER_CURRENT};
    for (size_t i = 4; i < DIALOGUE_CATALOGS_COUNT; i++) {
        RF_ASSERT(rf_member_table_set_freshness(table, rf_freshness_of(cluster_states[i - 4])));
        catalogs[i] = sample_commit(table);
    }
    rf_member_table_free(table);
    return catalogs[index];
}

/* Both buffers end where the sanitizer sees a byte too far. */
static enum rf_protocol_status dialogue_call(struct dialogue *d, size_t capacity,
                                             struct rf_protocol_result *ret_result)
{
    static uint8_t buffer[RF_BUFFER_LARGE_SIZE];
    const size_t size = (size_t)(d->in_end - d->in);
    uint8_t *in = malloc(1 + size);
    RF_ASSERT(in != nullptr && capacity <= sizeof(buffer));
    uint8_t *out = buffer + sizeof(buffer) - capacity;
    const enum rf_protocol_status status = d->protocol->feed(
        &d->peer, &d->context, memcpy(in + 1, d->in, size), size, out, capacity, ret_result);
    free(in);
    RF_ASSERT(ret_result->consumed <= size && ret_result->written <= capacity);
    memcpy(d->output + d->output_size, out, ret_result->written);
    d->output_size += ret_result->written;
    d->in += ret_result->consumed;
    d->deadline_ns = ret_result->deadline_ns;
    d->is_closed = status == RF_PROTOCOL_CLOSE;
    d->is_gone = DIALOGUE_OUTPUT_SIZE - d->output_size < sizeof(buffer);
    return status;
}

static bool dialogue_is_open(const struct dialogue *d)
{
    return !d->is_closed && !d->is_gone;
}

static void dialogue_feed(struct dialogue *d)
{
    for (size_t capacity = d->capacity; dialogue_is_open(d);) {
        struct rf_protocol_result result;
        const enum rf_protocol_status status = dialogue_call(d, capacity, &result);
        d->idle_feeds_count = result.consumed + result.written > 0 ? 0 : d->idle_feeds_count + 1;
        RF_ASSERT(d->idle_feeds_count <= DIALOGUE_IDLE_FEEDS_MAX);
        RF_ASSERT(!result.is_turn_over || status == RF_PROTOCOL_NEED_OUTPUT);
        if (result.is_turn_over && result.deadline_ns != 0) { /* the request waits for a ring */
            RF_ASSERT(result.deadline_ns > d->context.now_ns);
            return;
        }
        if (status == RF_PROTOCOL_NEED_INPUT) {
            RF_ASSERT(result.need == 0 || result.need > (size_t)(d->in_end - d->in));
            RF_ASSERT(result.deadline_ns == 0 || result.deadline_ns > d->context.now_ns);
            RF_ASSERT(d->in_end - d->in <= DIALOGUE_HELD_MAX);
            return;
        }
        capacity = MAX(result.need, d->capacity);
    }
}

static void dialogue_wake(void *context, struct rf_client_state *)
{
    struct dialogue *d = context;
    d->deadline_ns = d->context.now_ns;
}

/* The end of a worker's round: watchers are notified, and deadlines are kept. */
static void dialogue_round(struct dialogue *d)
{
    rf_watches_scan(d->context.watches, d->context.catalog, d->context.now_ns);
    if (dialogue_is_open(d) && rf_watches_take(d->context.watches) != nullptr) {
        struct rf_protocol_result result;
        uint8_t out[1];
        RF_ASSERT(d->protocol->notify(&d->peer, &d->context, out, sizeof(out), &result) ==
                  RF_PROTOCOL_NEED_INPUT);
        RF_ASSERT(result.written == 0 && rf_watch_first_due(&d->peer.client_state) == nullptr);
        d->deadline_ns = result.deadline_ns;
    }
    if (d->deadline_ns != 0 && d->deadline_ns <= d->context.now_ns) {
        sample_run_writes(&d->context, dialogue_wake, d);
        dialogue_feed(d);
    }
}

/* Leaves so many small buffers free that the pool is, or soon becomes, scarce, short or empty. */
static void dialogue_squeeze(struct dialogue *d, size_t level)
{
    constexpr int ALL = DIALOGUE_POOL_SIZE / RF_BUFFER_SMALL_SIZE;
    static const uint64_t counts[] = {ALL, ALL / 2 + 4, ALL / 2, ALL / 4 + 4, ALL / 4, 3, 2, 1, 0};
    struct rf_buffer_pool *pool = d->context.pool;
    const uint64_t own_size = pool->size - d->others_size;
    const uint64_t size = (ALL - counts[level]) * RF_BUFFER_SMALL_SIZE;
    pool->size = MAX(size, own_size);
    d->others_size = pool->size - own_size;
}

static void dialogue_event(struct dialogue *d, uint8_t event)
{
    struct rf_service_context *context = &d->context;
    if (event == EVENT_SECOND) {
        context->now_ns += RF_S;
    } else if (event == EVENT_DEADLINE && d->deadline_ns > context->now_ns) {
        context->now_ns = d->deadline_ns;
    } else if (event == EVENT_CATALOG && d->catalog_index + 1 < DIALOGUE_CATALOGS_COUNT) {
        context->catalog = dialogue_catalog(++d->catalog_index);
        rf_watches_published(context->watches);
    } else if (event == EVENT_STOP && !context->is_stopping) {
        context->is_stopping = true;
        context->drain_end_ns = context->now_ns + RF_DRAIN_MS * RF_MS;
        d->deadline_ns = context->now_ns;
    } else if (event >= EVENT_POOL_FIRST && event <= EVENT_POOL_LAST) {
        dialogue_squeeze(d, event - EVENT_POOL_FIRST);
    }
    d->is_gone |= event == EVENT_GONE;
    dialogue_round(d);
}

/* The protocol has asked for no call. So a call must find nothing to do. */
static void dialogue_check_asleep(struct dialogue *d)
{
    const size_t size = d->output_size;
    if (d->others_size == 0) {
        dialogue_feed(d);
        RF_ASSERT(d->output_size == size);
    }
}

static void dialogue_play(struct dialogue *d, const uint8_t *plan, const uint8_t *end)
{
    constexpr int EVENTS_COUNT = DIALOGUE_PLAN_SIZE - 2;
    const size_t piece = plan[0] == 0 ? SIZE_MAX : plan[0];
    for (size_t i = 0, after = 0; after < 2 * (size_t)EVENTS_COUNT && dialogue_is_open(d); i++) {
        d->idle_feeds_count = 0;
        if (d->in_end < end) {
            d->in_end = (size_t)(end - d->in_end) < piece ? end : d->in_end + piece;
            dialogue_feed(d);
            dialogue_check_asleep(d);
        } else {
            after++;
        }
        dialogue_event(d, plan[2 + i % EVENTS_COUNT]);
    }
    dialogue_event(d, EVENT_STOP);
    while (dialogue_is_open(d)) {
        RF_ASSERT(d->deadline_ns != 0);
        dialogue_event(d, EVENT_DEADLINE);
    }
}

/* `output` has DIALOGUE_OUTPUT_SIZE bytes. Of the result, read only the output and `is_gone`. */
static struct dialogue dialogue_run(const struct rf_protocol *protocol, const uint8_t *plan,
                                    const uint8_t *data, size_t size, uint8_t *output)
{
    /* /metrics shows counters that stand still, so that equal requests get equal replies. */
    static struct rf_server_counters shown, counters;
    static struct rf_histogram latency;
    static const struct rf_server_counters *const all_counters[] = {&shown};
    static const struct rf_histogram *const latencies[] = {&latency};
    static struct rf_write_queue writes = {.wake_fd = -1};
    static const struct rf_info_source info = {.program_version = "1",
                                               .node_id = "n",
                                               .http_hosts = "a",
                                               .engine = "epoll",
                                               .engine_reason = "asked for",
                                               .instance = 1,
                                               .writes = &writes,
                                               .workers_count = 1,
                                               .counters = all_counters,
                                               .latencies = latencies};
    static struct rf_buffer_pool pool = {.size_max = DIALOGUE_POOL_SIZE};
    static struct rf_watches watches;
    static struct rf_sampler sampler;
    static struct rf_ring_waits ring_waits;
    static struct rf_balancers balancers;
    rf_watches_init(&watches, &counters);
    struct rf_writes own_writes = {.inbox = rf_write_inbox_new(-1)};
    struct dialogue d = {
        .protocol = protocol,
        .context = {.catalog = dialogue_catalog(0),
                    .info = &info,
                    .counters = &counters,
                    .sampler = &sampler,
                    .ring_waits = &ring_waits,
                    .balancers = &balancers,
                    .watches = &watches,
                    .writes = &own_writes,
                    .pool = &pool,
                    .now_ns = RF_S,
                    .timeout_ns = 10 * RF_S},
        .in = data,
        .in_end = data,
        .capacity = 1 + (size_t)plan[1] * plan[1],
        .output = output,
    };
    dialogue_play(&d, plan, data + size);
    d.peer.client_state.is_closed_by_client = d.is_gone;
    protocol->end(&d.peer);
    rf_writes_end_held(&d.peer.client_state, false);
    sample_run_writes(&d.context, dialogue_wake, &d);
    rf_write_inbox_close(own_writes.inbox);
    RF_ASSERT(atomic_load(&writes.pending_size) == 0);
    pool.size -= d.others_size;
    RF_ASSERT(pool.size == 0 && watches.count == 0);
    rf_buffer_pool_fini(&pool);
    rf_balancers_fini(&balancers);
    rf_watches_fini(&watches);
    return d;
}
