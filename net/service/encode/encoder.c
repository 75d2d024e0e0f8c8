/* SPDX-License-Identifier: MIT */
#include "net/service/encode/encoder.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <xxhash.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/heap.h"
#include "core/base/random.h"
#include "core/base/scope.h"
#include "core/base/thread.h"

/* Unmapping this much takes about 100 us, so a worker leaves it to the thread. */
constexpr int LARGE_SIZE = 1024 * 1024;
/* A body of this size is allowed beyond the limit, so that watches get their small deltas. */
constexpr int TINY_SIZE = RF_WRITER_CRITICAL_SIZE_MAX;
constexpr int RESERVE_SIZE = 8 * 1024 * 1024; /* beyond the limit, for essential formats */

/* A list of all groups can take seconds, so such lists have a queue and a thread of their own. */
enum { LANE_GROUP, LANE_CATALOG, LANES_COUNT };

struct lane {
    struct rf_encoder *encoder;
    pthread_t thread;
    bool has_thread;
    struct rf_reader reader;    /* the thread's */
    struct rf_buffer_pool pool; /* the thread's */
    struct rf_list queue;       /* oldest first; guarded by the encoder's lock */
};

struct rf_encoder {
    uint64_t instance;
    uint64_t hash_seed;
    uint64_t size_max;
    _Atomic(uint64_t) size; /* of all bodies */
    struct lane lanes[LANES_COUNT];

    pthread_mutex_t lock; /* for the fields up to `is_stopping` */
    pthread_cond_t has_work;
    /* Bodies that are queued, being encoded or complete. It holds a reference to each. */
    struct rf_hash_table table;
    struct rf_list cached;  /* the complete ones, least recently used first */
    struct rf_list garbage; /* references for the thread to drop */
    uint64_t cached_size, garbage_size;
    bool is_stopping;

    pthread_mutex_t clients_lock; /* a running worker never takes it */
    struct rf_list clients;
};

static struct rf_body *first_of(const struct rf_list *list)
{
    return RF_LIST_FIRST(list, struct rf_body, link);
}

static void destroy(struct rf_body *body)
{
    if (body->encoder != nullptr) {
        atomic_fetch_sub(&body->encoder->size, rf_body_memory_size(body));
    }
    rf_body_free(body);
}

/* ---- the cache; the caller holds the lock ---- */

static uint64_t hash_of(const struct rf_encoder *encoder, const struct rf_body *body)
{
    const uint64_t seed =
        encoder->hash_seed + (uintptr_t)body->format + (body->base << 24) + body->filter.states;
    return XXH3_64bits_withSeed(body->name, body->key_size, seed);
}

static void add_garbage(struct rf_encoder *encoder, struct rf_body *body)
{
    rf_list_append(&encoder->garbage, &body->link);
    encoder->garbage_size += rf_body_memory_size(body);
    if (encoder->garbage_size >= LARGE_SIZE) {
        pthread_cond_signal(&encoder->has_work);
    }
}

static void evict(struct rf_encoder *encoder, struct rf_body *body)
{
    rf_hash_table_remove(&encoder->table, &body->by_key);
    rf_list_remove(&encoder->cached, &body->link);
    encoder->cached_size -= rf_body_memory_size(body);
    add_garbage(encoder, body);
}

/* The next body with the key of `key`, after `previous` if that is not NULL. */
static struct rf_body *next_of_key(const struct rf_encoder *encoder, const struct rf_body *key,
                                   struct rf_body *previous)
{
    struct rf_hash_table_link *link =
        previous == nullptr ? rf_hash_table_find(&encoder->table, hash_of(encoder, key))
                            : rf_hash_table_next(&previous->by_key);
    while (link != nullptr &&
           !rf_body_has_same_key(RF_CONTAINER(link, struct rf_body, by_key), key)) {
        link = rf_hash_table_next(link);
    }
    return link == nullptr ? nullptr : RF_CONTAINER(link, struct rf_body, by_key);
}

/* Finds a body that is, or will be, at least as new as `key`. */
static struct rf_body *find(const struct rf_encoder *encoder, const struct rf_body *key)
{
    struct rf_body *queued = nullptr;
    for (struct rf_body *body = nullptr; (body = next_of_key(encoder, key, body)) != nullptr;) {
        if (body->phase == RF_BODY_QUEUED) {
            queued = body->needs_shares == key->needs_shares ? body : queued;
        } else if (body->version == key->version && body->variant == key->variant) {
            return body;
        }
    }
    return queued;
}

/* The complete body with the key of `body`, or NULL. There is at most one. */
static struct rf_body *predecessor_of(const struct rf_encoder *encoder, const struct rf_body *body)
{
    struct rf_body *old = next_of_key(encoder, body, nullptr);
    while (old != nullptr && old->phase != RF_BODY_COMPLETE) {
        old = next_of_key(encoder, body, old);
    }
    return old;
}

/* Returns a reference to the body whose bytes `body` can reuse, or NULL. */
static struct rf_body *retain_previous(const struct rf_encoder *encoder, const struct rf_body *body)
{
    struct rf_body *previous = predecessor_of(encoder, body);
    if (previous == nullptr || previous->version > body->version) { /* shares can lag behind */
        return nullptr;
    }
    previous->refs++;
    return previous;
}

/* Completes a body of the table, in place of its predecessor. */
static void complete(struct rf_encoder *encoder, struct rf_body *body, uint64_t now_ns)
{
    struct rf_body *old = predecessor_of(encoder, body);
    if (old != nullptr) {
        evict(encoder, old);
    }
    body->phase = RF_BODY_COMPLETE;
    body->used_ns = now_ns;
    rf_list_append(&encoder->cached, &body->link);
    encoder->cached_size += rf_body_memory_size(body);
    const uint64_t size_max = rf_size_min(encoder->size_max / 4, RF_BODY_CACHE_SIZE_MAX);
    struct rf_body *oldest;
    while (encoder->cached_size > size_max && (oldest = first_of(&encoder->cached)) != nullptr &&
           oldest != body) {
        evict(encoder, oldest);
    }
}

/* The limit on all bodies that applies to a new one. */
static uint64_t size_max_for(const struct rf_encoder *encoder, const struct rf_body *body)
{
    return encoder->size_max + (body->format->is_essential ? RESERVE_SIZE : 0);
}

/* Adds a new body to the table. False: out of memory. */
static bool insert(struct rf_encoder *encoder, struct rf_body *body)
{
    const size_t size = rf_body_memory_size(body);
    if (encoder->size + size > size_max_for(encoder, body) + LARGE_SIZE ||
        !rf_hash_table_reserve(&encoder->table)) {
        return false;
    }
    rf_hash_table_insert(&encoder->table, &body->by_key, hash_of(encoder, body));
    body->encoder = encoder;
    body->refs++;
    encoder->size += size;
    return true;
}

/* ---- the threads ---- */

/* Releases the lock meanwhile. */
static void free_garbage(struct rf_encoder *encoder)
{
    struct rf_body *body;
    while ((body = first_of(&encoder->garbage)) != nullptr) {
        rf_list_remove(&encoder->garbage, &body->link);
        encoder->garbage_size -= rf_body_memory_size(body);
        pthread_mutex_unlock(&encoder->lock);
        if (atomic_fetch_sub(&body->refs, 1) == 1) {
            destroy(body);
        }
        pthread_mutex_lock(&encoder->lock);
    }
    rf_hash_table_shrink(&encoder->table);
}

/* Releases the lock meanwhile. */
static void evict_used_before(struct rf_encoder *encoder, uint64_t end_ns)
{
    struct rf_body *body;
    while ((body = first_of(&encoder->cached)) != nullptr && body->used_ns < end_ns) {
        evict(encoder, body);
        free_garbage(encoder);
    }
}

static void wake_clients(struct rf_encoder *encoder)
{
    RF_LOCK(&encoder->clients_lock);
    RF_LIST_EACH(client, &encoder->clients, struct rf_encoder_client, link) {
        if (client->is_waiting && !atomic_exchange(&client->has_news, true)) {
            (void)eventfd_write(client->wake_fd, 1); /* fails only if it is already signalled */
        }
    }
}

/* Returns the body's last phase. The caller holds the lock, which is released meanwhile. */
static enum rf_body_phase encode(struct rf_encoder *encoder, struct lane *lane,
                                 struct rf_body *body)
{
    /* No call can join between reading the catalog and leaving RF_BODY_QUEUED. */
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(&lane->reader));
    struct rf_body_view view;
    enum rf_body_phase phase = RF_BODY_OBSOLETE;
    if (body->refs > 1 && rf_body_find_view(body, catalog, encoder->instance, &view)) {
        rf_body_stamp(body, &view);
        body->phase = RF_BODY_ENCODING;
        const uint64_t size_max = rf_size_min(encoder->size_max, UINT32_MAX);
        struct rf_body *previous = retain_previous(encoder, body);
        pthread_mutex_unlock(&encoder->lock);
        const bool is_encoded =
            rf_body_encode_after(body, previous, &view, &lane->pool, (uint32_t)size_max);
        rf_body_release(previous);
        phase = is_encoded ? RF_BODY_COMPLETE : RF_BODY_TOO_LARGE;
        pthread_mutex_lock(&encoder->lock);
    }
    rf_reader_leave(&lane->reader);
    return phase;
}

/* Counts the body's bytes, or frees them. Releases the lock meanwhile. */
static bool admit(struct rf_encoder *encoder, struct rf_body *body)
{
    const size_t size = rf_body_encoding_size(body);
    if (encoder->size + size > encoder->size_max) {
        free_garbage(encoder);
        evict_used_before(encoder, rf_clock_ns());
    }
    if (encoder->size + size <= size_max_for(encoder, body)) {
        encoder->size += size;
        return true;
    }
    pthread_mutex_unlock(&encoder->lock);
    rf_body_discard_encoding(body);
    pthread_mutex_lock(&encoder->lock);
    return false;
}

static void serve_first(struct rf_encoder *encoder, struct lane *lane)
{
    struct rf_body *body = first_of(&lane->queue);
    rf_list_remove(&lane->queue, &body->link);
    const enum rf_body_phase phase = encode(encoder, lane, body);
    if (phase == RF_BODY_COMPLETE && admit(encoder, body)) {
        complete(encoder, body, rf_clock_ns());
    } else {
        body->phase = phase == RF_BODY_COMPLETE ? RF_BODY_TOO_LARGE : phase;
        rf_hash_table_remove(&encoder->table, &body->by_key);
        add_garbage(encoder, body);
    }
    pthread_mutex_unlock(&encoder->lock);
    wake_clients(encoder);
    pthread_mutex_lock(&encoder->lock);
}

static void await_work(struct rf_encoder *encoder)
{
    struct timespec end;
    (void)clock_gettime(CLOCK_MONOTONIC, &end);
    end.tv_sec += RF_BODY_IDLE_MS / 1000 / 10;
    pthread_cond_timedwait(&encoder->has_work, &encoder->lock, &end);
}

static void *run(void *context)
{
    struct lane *lane = context;
    struct rf_encoder *encoder = lane->encoder;
    (void)pthread_setname_np(pthread_self(), "rf-encoder"); /* cosmetic */
    pthread_mutex_lock(&encoder->lock);
    while (!encoder->is_stopping || lane->queue.first != nullptr) {
        if (lane->queue.first == nullptr && encoder->garbage.first == nullptr) {
            await_work(encoder);
        }
        pthread_mutex_unlock(&encoder->lock);
        rf_collect_heap(); /* the other lane and the workers also free this lane's bodies */
        pthread_mutex_lock(&encoder->lock);
        if (lane->queue.first != nullptr) {
            serve_first(encoder, lane);
        }
        const uint64_t now_ns = rf_clock_ns();
        evict_used_before(encoder, now_ns - rf_earlier(now_ns, RF_BODY_IDLE_MS * RF_MS));
        free_garbage(encoder);
    }
    evict_used_before(encoder, UINT64_MAX);
    free_garbage(encoder);
    pthread_mutex_unlock(&encoder->lock);
    return nullptr;
}

/* Errors: -ENOMEM, -EAGAIN. */
static int start_lane(struct rf_encoder *encoder, struct lane *lane, struct rf_publisher *publisher)
{
    lane->encoder = encoder;
    lane->pool.size_max = UINT64_MAX;
    int code = rf_reader_init(&lane->reader, publisher);
    if (code >= 0) {
        code = rf_thread_start(&lane->thread, run, lane);
    }
    lane->has_thread = code >= 0;
    return code;
}

static void join_lane(struct lane *lane)
{
    if (lane->has_thread) {
        (void)pthread_join(lane->thread, nullptr);
    }
    rf_reader_fini(&lane->reader);
    rf_buffer_pool_fini(&lane->pool);
}

int rf_encoder_start(struct rf_publisher *publisher, uint64_t instance, uint64_t size_max,
                     struct rf_encoder **ret_encoder, struct rf_error *err)
{
    struct rf_encoder *encoder = rf_alloc(sizeof(*encoder));
    encoder->instance = instance;
    encoder->hash_seed = rf_random_seed();
    encoder->size_max = size_max;
    rf_cond_init(&encoder->has_work);
    pthread_mutex_init(&encoder->lock, nullptr);
    pthread_mutex_init(&encoder->clients_lock, nullptr);
    int code = 0;
    for (size_t i = 0; code >= 0 && i < LANES_COUNT; i++) {
        code = start_lane(encoder, &encoder->lanes[i], publisher);
    }
    if (code < 0) {
        rf_encoder_free(encoder);
        return rf_error_set(err, code, "encoder thread: %s", strerror(-code));
    }
    *ret_encoder = encoder;
    return 0;
}

void rf_encoder_free(struct rf_encoder *encoder)
{
    if (encoder == nullptr) {
        return;
    }
    RF_ASSERT(encoder->clients.first == nullptr);
    pthread_mutex_lock(&encoder->lock);
    encoder->is_stopping = true;
    pthread_mutex_unlock(&encoder->lock);
    pthread_cond_broadcast(&encoder->has_work);
    for (size_t i = 0; i < LANES_COUNT; i++) {
        join_lane(&encoder->lanes[i]);
    }
    rf_hash_table_fini(&encoder->table);
    pthread_cond_destroy(&encoder->has_work);
    pthread_mutex_destroy(&encoder->lock);
    pthread_mutex_destroy(&encoder->clients_lock);
    free(encoder);
}

/* ---- workers ---- */

void rf_encoder_add_client(struct rf_encoder *encoder, struct rf_encoder_client *client,
                           int wake_fd)
{
    *client = (struct rf_encoder_client){.encoder = encoder, .wake_fd = wake_fd};
    RF_LOCK(&encoder->clients_lock);
    rf_list_append(&encoder->clients, &client->link);
}

void rf_encoder_remove_client(struct rf_encoder_client *client)
{
    RF_LOCK(&client->encoder->clients_lock);
    rf_list_remove(&client->encoder->clients, &client->link);
}

/* Gives a reference to `wait`. The caller holds the lock. */
static void hand_out(const struct rf_service_context *context, struct rf_body *body,
                     struct rf_body_wait *wait)
{
    struct rf_encoder_client *client = context->encoder;
    wait->body = body;
    if (body->phase == RF_BODY_COMPLETE) {
        body->used_ns = context->now_ns;
        rf_list_remove(&client->encoder->cached, &body->link);
        rf_list_append(&client->encoder->cached, &body->link);
    } else {
        wait->client = client;
        rf_list_append(&client->waits, &wait->link);
        client->is_waiting = true;
    }
}

/* Whether another call has asked for the same as `key`, whose body `wait` then has. */
static bool share(const struct rf_service_context *context, const struct rf_body *key,
                  struct rf_body_wait *wait)
{
    struct rf_encoder *encoder = context->encoder->encoder;
    RF_LOCK(&encoder->lock);
    struct rf_body *body = find(encoder, key);
    if (body != nullptr) {
        body->refs++;
        hand_out(context, body, wait);
    }
    return body != nullptr;
}

/* An essential body, such as the metrics, must not wait for a list of all groups. */
static struct lane *lane_of(struct rf_encoder *encoder, const struct rf_body *body)
{
    const bool lists_all = body->name_size == 0 && !body->format->is_essential;
    return &encoder->lanes[lists_all ? LANE_CATALOG : LANE_GROUP];
}

/* Caches a new body that is encoded, or queues one that is not. `wait` gets it if it is kept. */
static void submit(const struct rf_service_context *context, struct rf_body *body, bool is_encoded,
                   struct rf_body_wait *wait)
{
    struct rf_encoder *encoder = context->encoder->encoder;
    pthread_mutex_lock(&encoder->lock);
    /* Another worker may have been faster. */
    struct rf_body *other = is_encoded ? nullptr : find(encoder, body);
    if (other != nullptr) {
        other->refs++;
        hand_out(context, other, wait);
    } else if (insert(encoder, body)) {
        if (is_encoded) {
            complete(encoder, body, context->now_ns);
        } else {
            rf_list_append(&lane_of(encoder, body)->queue, &body->link);
        }
        hand_out(context, body, wait);
    }
    pthread_mutex_unlock(&encoder->lock);
    if (!is_encoded) {
        pthread_cond_broadcast(&encoder->has_work);
    }
}

static bool may_be_small(const struct rf_body_format *format, const struct rf_body_view *view)
{
    const size_t count =
        view->group == nullptr ? view->catalog->members_count : view->group->members_count;
    /* Metadata takes time to compare, even if nothing is written. */
    return !format->is_slow && view->filter.meta == nullptr &&
           (view->base > 0 || count <= RF_BODY_SMALL_MEMBERS_MAX);
}

size_t rf_encoder_get(const struct rf_service_context *context, const struct rf_body_format *format,
                      const struct rf_body_view *view, struct rf_client_state *client_state,
                      struct rf_body_wait *wait)
{
    *wait = (struct rf_body_wait){.client_state = client_state};
    struct rf_body *body = rf_body_new(format, view);
    if (body == nullptr) {
        return 0;
    }
    rf_body_stamp(body, view);
    /* A watched group that does not exist has no name. */
    const bool is_shared =
        context->encoder != nullptr && (view->group == nullptr || body->name_size > 0);
    if (is_shared && share(context, body, wait)) {
        rf_counter_add(&context->counters->bodies_shared, 1);
        rf_body_free(body);
        return 0;
    }
    rf_counter_add(&context->counters->bodies_encoded, 1);
    const bool is_tried = !is_shared || may_be_small(format, view);
    const bool is_encoded = is_tried && rf_body_encode(body, view, context->pool,
                                                       is_shared ? RF_BODY_SMALL_SIZE_MAX : 0);
    const size_t size = rf_buffer_used(body->buffer);
    if (is_shared) {
        submit(context, body, is_encoded, wait);
    }
    if (wait->body == nullptr && is_encoded && (!is_shared || size <= TINY_SIZE)) {
        body->phase = RF_BODY_COMPLETE;
        wait->body = body;
    } else if (wait->body != body) {
        rf_body_free(body);
    }
    return is_tried && !is_encoded ? RF_BODY_SMALL_SIZE_MAX : size;
}

static void stop_waiting(struct rf_body_wait *wait)
{
    rf_list_remove(&wait->client->waits, &wait->link);
    wait->client->is_waiting = wait->client->waits.first != nullptr;
    wait->client = nullptr;
}

void rf_encoder_collect(struct rf_encoder_client *client,
                        void (*wake)(void *context, struct rf_client_state *client_state),
                        void *context)
{
    struct rf_list_link *next =
        atomic_exchange(&client->has_news, false) ? client->waits.first : nullptr;
    while (next != nullptr) {
        struct rf_body_wait *wait = RF_CONTAINER(next, struct rf_body_wait, link);
        next = next->next;
        if (wait->body->phase >= RF_BODY_COMPLETE) {
            stop_waiting(wait);
            wake(context, wait->client_state);
        }
    }
}

void rf_body_wait_end(struct rf_body_wait *wait)
{
    if (wait->client != nullptr) {
        stop_waiting(wait);
    }
    rf_body_release(wait->body);
    wait->body = nullptr;
}

void rf_body_release(struct rf_body *body)
{
    if (body == nullptr || atomic_fetch_sub(&body->refs, 1) > 1) {
        return;
    }
    struct rf_encoder *encoder = body->encoder;
    if (encoder == nullptr || rf_buffer_used(body->buffer) < LARGE_SIZE) {
        destroy(body);
        return;
    }
    body->refs = 1;
    RF_LOCK(&encoder->lock);
    add_garbage(encoder, body);
}
