/* SPDX-License-Identifier: MIT */
#include "net/server/shed.h"

#include <sys/param.h>

#include "net/server/lifecycle.h"

/* Sizes are in sixteenths of the pool. A scan frees one, or waits until one more is in use. */
constexpr int PARTS_COUNT = 16;
constexpr int USED_PARTS_MAX = 14;
constexpr int TOKENLESS_PARTS_MAX = 2;

/* A connection's rank is the binary logarithm of the bytes that it holds, adjusted by these. */
constexpr int STALLED_RANKS = 2;
constexpr int ESSENTIAL_RANKS = 4;
constexpr int RANKS_COUNT = 64;

static uint64_t size_of_parts(const struct rf_worker *worker, unsigned count)
{
    return worker->pool.size_max / PARTS_COUNT * count;
}

/* The bytes of the pool that closing the connection would free. */
static uint64_t held_size(const struct rf_connection *connection)
{
    if (connection->phase == RF_CONNECTION_CLOSED) {
        return 0;
    }
    const uint64_t size = connection->peer.client_state.buffered_size +
                          rf_buffer_size(connection->input) + rf_buffer_size(connection->sending) +
                          rf_buffer_size(connection->filling);
    return size + (connection->tls != nullptr ? rf_buffer_size(connection->tls->input) : 0);
}

/* Higher ranks are closed first. Any client can claim to be essential if there are no tokens, so
 * that only lowers its rank. */
static unsigned rank_of(const struct rf_worker *worker, const struct rf_connection *connection,
                        uint64_t size)
{
    const struct rf_client_state *client_state = &connection->peer.client_state;
    const bool is_stalled =
        connection->timer_kind == RF_TIMER_STALL &&
        connection->timer_deadline_ns < worker->now_ns + worker->timers[RF_TIMER_STALL].timeout_ns;
    /* A short reply in a large buffer leaves at the end of this round, so only its bytes count. */
    if (connection->sending == nullptr && connection->filling != nullptr) {
        size -= rf_buffer_space(connection->filling);
    }
    const unsigned rank = 63 - (unsigned)__builtin_clzll(size) + (is_stalled ? STALLED_RANKS : 0);
    return client_state->is_writer || client_state->is_monitor ? rank : rank + ESSENTIAL_RANKS;
}

/* TLS handshakes have limits of their own. */
static bool is_tokenless(const struct rf_connection *connection)
{
    return !connection->peer.client_state.is_granted &&
           !rf_token_is_valid(connection->peer.token) && !rf_connection_is_in_handshake(connection);
}

static uint64_t size_to_shed(const struct rf_connection *connection, bool is_only_tokenless)
{
    return !is_only_tokenless || is_tokenless(connection) ? held_size(connection) : 0;
}

/* Closes the connections of the highest ranks, until they have freed `wanted_size` bytes and the
 * others hold at most `kept_size`. */
static void shed(struct rf_worker *worker, bool is_only_tokenless, uint64_t wanted_size,
                 uint64_t kept_size)
{
    uint64_t sizes[RANKS_COUNT] = {};
    uint64_t total_size = 0;
    RF_LIST_EACH(connection, &worker->all, struct rf_connection, in_all) {
        const uint64_t size = size_to_shed(connection, is_only_tokenless);
        if (size > 0) {
            sizes[rank_of(worker, connection, size)] += size;
            total_size += size;
        }
    }
    uint64_t left_size = MAX(wanted_size, total_size - MIN(total_size, kept_size));
    if (left_size == 0) {
        return;
    }
    /* All ranks above this one are closed, and `left_size` bytes of this one. */
    unsigned last_rank = RANKS_COUNT - 1;
    while (last_rank > 0 && sizes[last_rank] < left_size) {
        left_size -= sizes[last_rank--];
    }
    RF_LIST_EACH(connection, &worker->all, struct rf_connection, in_all) {
        const uint64_t size = size_to_shed(connection, is_only_tokenless);
        const unsigned rank = size > 0 ? rank_of(worker, connection, size) : 0;
        if (size == 0 || rank < last_rank || (rank == last_rank && left_size == 0)) {
            continue;
        }
        left_size -= rank == last_rank ? MIN(left_size, size) : 0;
        rf_connection_abort(worker, connection, &worker->counters.connections_closed_memory);
    }
}

/* The size of the pool at which the connections must be scanned again. */
static uint64_t next_shed_threshold(const struct rf_worker *worker)
{
    const uint64_t used_size_max = size_of_parts(worker, USED_PARTS_MAX);
    if (worker->authorizer.tokens == nullptr) {
        return used_size_max;
    }
    const uint64_t grown_size = worker->pool.size + size_of_parts(worker, 1);
    return MIN(used_size_max, MAX(grown_size, size_of_parts(worker, TOKENLESS_PARTS_MAX)));
}

void rf_worker_shed(struct rf_worker *worker)
{
    const bool is_full = worker->pool.size > size_of_parts(worker, USED_PARTS_MAX);
    const uint64_t goal_size = size_of_parts(worker, USED_PARTS_MAX - 1);
    if (worker->authorizer.tokens != nullptr) {
        shed(worker, true, 0, size_of_parts(worker, TOKENLESS_PARTS_MAX));
    }
    if (is_full && worker->pool.size > goal_size) {
        shed(worker, false, worker->pool.size - goal_size, UINT64_MAX);
    }
    worker->shed_threshold_size = next_shed_threshold(worker);
}

void rf_worker_review_memory(struct rf_worker *worker)
{
    struct rf_server_counters *counters = &worker->counters;
    const uint64_t next_size = next_shed_threshold(worker);
    worker->shed_threshold_size = MIN(worker->shed_threshold_size, next_size);
    const uint64_t refusals_count = rf_counter_get(&counters->connections_closed_memory) +
                                    rf_counter_get(&counters->writes_refused);
    if ((refusals_count == worker->memory_refusals_count &&
         !rf_buffer_pool_is_low(&worker->pool)) ||
        worker->now_ns < rf_counter_get(&counters->shortage_ns) + RF_S) {
        return;
    }
    worker->memory_refusals_count = refusals_count;
    rf_counter_set(&counters->shortage_ns, worker->now_ns);
    rf_counter_add(&counters->memory_shortages, 1);
    if (rf_log_admit(&worker->memory_shortage_log, worker->now_ns, 1, RF_LOG_PAUSE_S)) {
        char text[RF_ADDRESS_TEXT_SIZE];
        rf_log(worker->config.log, RF_LOG_WARN,
               "memory_shortage worker=%u buffers_percent=%u closed=%llu last_closed=%s "
               "writes_refused=%llu text=\"clients hold too much memory, so requests are refused "
               "or connections closed: stop those clients, or raise -max-buffer-memory\"",
               worker->config.index, (unsigned)(worker->pool.size * 100 / worker->pool.size_max),
               (unsigned long long)rf_counter_get(&counters->connections_closed_memory),
               worker->last_shed_address.ip_size != 0
                   ? rf_address_format(&worker->last_shed_address, text)
                   : "-",
               (unsigned long long)rf_counter_get(&counters->writes_refused));
    }
}
