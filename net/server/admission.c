/* SPDX-License-Identifier: MIT */
#include "net/server/admission.h"

#include <sys/param.h>

#include "net/server/lifecycle.h"

/* How far the limit is exceeded while other workers have yet to evict. */
constexpr int EVICTIONS_PENDING_MAX = 16;
constexpr int EVICTION_SAMPLE_COUNT = 32;
/* New and anonymous clients can claim one in this many places. Otherwise a trusted client that
 * leaks connections would keep all others out. */
constexpr int TOKENLESS_SHARE = 16;
constexpr int AGING_INTERVAL_MS = 1000;

/* ---- classes ---- */

static void set_class(struct rf_worker *worker, struct rf_connection *connection,
                      enum rf_client_class client_class)
{
    rf_prefixes_move(&worker->prefixes, &connection->address, connection->client_class,
                     client_class, &connection->in_prefix);
    connection->client_class = client_class;
}

void rf_connection_classify(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->client_class == RF_CLIENT_TRUSTED ||
        connection->phase == RF_CONNECTION_CLOSED) {
        return;
    }
    if (connection->peer.client_state.has_token || connection->peer.client_state.is_writer) {
        set_class(worker, connection, RF_CLIENT_TRUSTED);
    } else if (connection->client_class == RF_CLIENT_NEW && worker->batch_answered > 0) {
        set_class(worker, connection, RF_CLIENT_ANONYMOUS);
    }
}

uint64_t rf_connections_aging_ns(const struct rf_worker *worker)
{
    return rf_prefixes_count(&worker->prefixes, RF_CLIENT_NEW) > 0 ? worker->aging_scan_ns
                                                                   : UINT64_MAX;
}

void rf_connections_age(struct rf_worker *worker)
{
    if (worker->now_ns < rf_connections_aging_ns(worker)) {
        return;
    }
    worker->aging_scan_ns = worker->now_ns + AGING_INTERVAL_MS * RF_MS;
    /* The list is in the order of arrival, so the new connections are near its end. */
    uint32_t left_count = rf_prefixes_count(&worker->prefixes, RF_CLIENT_NEW);
    for (struct rf_list_link *link = worker->all.last; left_count > 0; link = link->previous) {
        struct rf_connection *connection = RF_CONTAINER(link, struct rf_connection, in_all);
        if (connection->client_class != RF_CLIENT_NEW ||
            connection->phase == RF_CONNECTION_CLOSED) {
            continue;
        }
        left_count--;
        if (connection->has_aged) {
            set_class(worker, connection, RF_CLIENT_ANONYMOUS);
        }
        connection->has_aged = true;
    }
}

/* ---- eviction within a worker ---- */

/* The lowest is evicted: one without a lease, then without a watch or request in progress, and
 * silent longest. */
static uint64_t value_of(const struct rf_connection *connection)
{
    const struct rf_client_state *client_state = &connection->peer.client_state;
    const bool is_in_use = client_state->watches_count > 0 || rf_alarm_is_set(&connection->alarm);
    return (uint64_t)(client_state->held_leases != nullptr) << 63 | (uint64_t)is_in_use << 62 |
           connection->last_input_ns;
}

static struct rf_connection *first_of(const struct rf_prefix_share *share)
{
    return RF_CONTAINER(share->connections.first, struct rf_connection, in_prefix);
}

/* The sample moves to the end of the list, so that the next eviction compares others. */
static struct rf_connection *lowest_of_sample(struct rf_prefix_share *share)
{
    struct rf_connection *lowest = first_of(share);
    for (uint32_t i = 0; i < share->count && i < EVICTION_SAMPLE_COUNT; i++) {
        struct rf_connection *connection = first_of(share);
        rf_list_remove(&share->connections, &connection->in_prefix);
        rf_list_append(&share->connections, &connection->in_prefix);
        if (value_of(connection) < value_of(lowest)) {
            lowest = connection;
        }
    }
    return lowest;
}

/* Returns false if the worker has no connection of this class. */
static bool evict(struct rf_worker *worker, enum rf_client_class client_class)
{
    struct rf_prefix_share *share = rf_prefixes_largest(&worker->prefixes, client_class);
    if (share == nullptr) {
        return false;
    }
    struct rf_connection *victim =
        client_class == RF_CLIENT_NEW ? first_of(share) : lowest_of_sample(share);
    if (rf_log_admit(&worker->eviction_log, worker->now_ns, 1, RF_LOG_PAUSE_S)) {
        char text[RF_ADDRESS_TEXT_SIZE];
        rf_log(worker->config.log, RF_LOG_WARN,
               "connection_evicted from=%s text=\"the limit of %u connections or that of open "
               "files is reached, and this address has the most%s: stop that client, or raise "
               "-max-connections\"",
               rf_address_format(&victim->address, text),
               (unsigned)worker->config.info->connections_max,
               client_class == RF_CLIENT_TRUSTED ? "" : " without a token");
    }
    rf_writes_extend_held(&victim->peer.client_state);
    rf_connection_abort(worker, victim, &worker->counters.connections_closed_evicted);
    return true;
}

void rf_worker_evict_due(struct rf_worker *worker)
{
    for (int client_class = 0; client_class < RF_CLIENT_CLASSES_COUNT; client_class++) {
        for (unsigned count = atomic_exchange(&worker->evictions_due[client_class], 0); count > 0;
             count--) {
            /* A new connection may have become anonymous since the request. */
            if (!evict(worker, client_class) && client_class == RF_CLIENT_NEW) {
                (void)evict(worker, RF_CLIENT_ANONYMOUS);
            }
        }
    }
}

/* ---- the choice among the workers ---- */

/* The connections of one class at all workers. */
struct class_load {
    enum rf_client_class client_class;
    uint64_t count;
    struct rf_worker *evictor;     /* the worker with the largest prefix; NULL: none can evict */
    struct rf_prefix_load largest; /* at that worker */
};

/* Each worker counts only its own connections, but the kernel spreads those of a prefix evenly. */
static struct class_load measure(struct rf_worker *worker, enum rf_client_class client_class)
{
    const unsigned workers_count = worker->config.info->workers_count;
    struct class_load load = {.client_class = client_class};
    uint64_t best_rank = 0;
    for (unsigned i = 0; i < workers_count; i++) {
        struct rf_worker *other =
            &worker->config.workers[(worker->config.index + i) % workers_count];
        const uint32_t count = rf_prefixes_count(&other->prefixes, client_class);
        const unsigned due_count = atomic_load(&other->evictions_due[client_class]);
        load.count += count;
        if (count <= due_count || atomic_load(&other->has_failed)) {
            continue;
        }
        struct rf_prefix_load largest = rf_prefixes_largest_load(&other->prefixes, client_class);
        largest.count -= MIN(largest.count, due_count);
        const uint64_t rank = (uint64_t)largest.count << 32 | (count - due_count);
        if (rank > best_rank) {
            best_rank = rank;
            load.evictor = other;
            load.largest = largest;
        }
    }
    return load;
}

/* Returns false if no worker can evict a connection of this class. */
static bool request_eviction(struct rf_worker *worker, const struct class_load *load)
{
    if (load->evictor == nullptr) {
        return false;
    }
    if (load->evictor == worker) {
        return evict(worker, load->client_class);
    }
    atomic_fetch_add(&load->evictor->evictions_due[load->client_class], 1);
    rf_engine_wake(load->evictor->engine);
    return true;
}

static struct class_load larger_tokenless_class(struct rf_worker *worker)
{
    const struct class_load newcomers = measure(worker, RF_CLIENT_NEW);
    const struct class_load anonymous = measure(worker, RF_CLIENT_ANONYMOUS);
    return newcomers.count > anonymous.count ? newcomers : anonymous;
}

/* A prefix loses a trusted connection only to a client whose prefix has at least two fewer. */
static bool evict_trusted_for(struct rf_worker *worker, const struct rf_address *address)
{
    const struct class_load trusted = measure(worker, RF_CLIENT_TRUSTED);
    const struct rf_prefix_load own =
        rf_prefixes_load(&worker->prefixes, address, RF_CLIENT_TRUSTED);
    return trusted.largest.id != own.id && trusted.largest.count > own.count + 1 &&
           request_eviction(worker, &trusted);
}

bool rf_worker_admit(struct rf_worker *worker, const struct rf_address *address)
{
    const uint64_t count_max = worker->config.info->connections_max;
    uint64_t tokenless_count = 0;
    uint64_t trusted_count = 0;
    for (unsigned i = 0; i < worker->config.info->workers_count; i++) {
        const struct rf_prefixes *prefixes = &worker->config.workers[i].prefixes;
        tokenless_count += rf_prefixes_count(prefixes, RF_CLIENT_NEW) +
                           rf_prefixes_count(prefixes, RF_CLIENT_ANONYMOUS);
        trusted_count += rf_prefixes_count(prefixes, RF_CLIENT_TRUSTED);
    }
    if (tokenless_count + trusted_count < count_max) {
        return true;
    }
    const struct class_load tokenless = larger_tokenless_class(worker);
    if (tokenless_count + trusted_count >= count_max + EVICTIONS_PENDING_MAX) {
        return evict(worker, tokenless.client_class);
    }
    if (tokenless_count * TOKENLESS_SHARE < count_max && evict_trusted_for(worker, address)) {
        return true;
    }
    return request_eviction(worker, &tokenless);
}

void rf_worker_free_descriptors(struct rf_worker *worker)
{
    for (int i = 0; i < EVICTIONS_PENDING_MAX; i++) {
        const struct class_load tokenless = larger_tokenless_class(worker);
        if (!request_eviction(worker, &tokenless)) {
            return;
        }
    }
}
