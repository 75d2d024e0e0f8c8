/* SPDX-License-Identifier: MIT */
#include "tools/registry/reconcile/thread.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/catalog/member_table.h"
#include "tools/registry/reconcile/reconciler.h"
#include "tools/registry/reconcile/transitions.h"
#include "tools/registry/store/history_file.h"

enum {
    RECLAIM_INTERVAL_MS = 1,       /* readers leave their sections within microseconds */
    RETRY_INTERVAL_MS = 1000,      /* after a failed allocation */
    OMISSIONS_INTERVAL_MS = 10000, /* between snapshots that might admit omitted members */
    TICK_INTERVAL_MS = 1000,
    TRIM_AFTER_MS = 1000,
    LARGE_WAIT_MS = 5000, /* under constant change, some large group is always being built */

    /* Per source, so that a steady stream of events cannot postpone a publication. */
    EVENTS_PER_CATALOG_MAX = 4096,

    /* Larger rings are built on a helper thread. Here they would delay all other groups by more
     * than about 5 ms. */
    LARGE_POINTS = 256 * 1024,
};

struct input {
    struct rf_source *source; /* borrowed */
    bool is_incomplete;       /* an event was lost: a snapshot is needed */
    uint64_t retry_at_ns;     /* earliest time of that snapshot */
    uint64_t omissions_at_ns; /* earliest time of a snapshot for omitted members */
};

struct rf_reconciler_thread {
    struct rf_publisher publisher;
    struct rf_reconciler reconciler;
    struct rf_transitions *transitions;
    struct rf_log_file *history_file; /* NULL without a data directory */
    struct rf_status_snapshot *status;
    struct input inputs[RF_RECONCILER_SOURCES_MAX];
    uint8_t inputs_count; /* 0: the thread is not running */
    uint64_t tick_at_ns;
    struct rf_freshness freshness; /* of the member table */
    uint64_t improve_at_ns;        /* when a better one stops waiting for large groups; 0: none */
    pthread_t thread;
    int stop_fd;
    _Atomic(uint64_t) moved_ns;
    pthread_mutex_t notify_lock; /* held while `notify` runs */
    void (*notify)(void *context);
    void *notify_context;
    bool is_commit_wanted;         /* the member table may have unpublished changes */
    uint64_t commit_at_ns;         /* earliest retry of a failed commit */
    bool is_retired;               /* a retired catalog waits for its readers */
    struct rf_ring_progress rings; /* as of the last round */
    int rings_fd;                  /* readable when a ring is requested, or `job` is done */
    struct rf_ring_job *job;       /* running, or NULL */
    pthread_t job_thread;
    bool has_job_thread;
    atomic_bool is_job_done;
    uint64_t job_at_ns;  /* earliest retry of a failed job */
    uint64_t trim_at_ns; /* 0: nothing was published since the last trim */
};

/* ---- sources ---- */

static void apply_event(struct rf_reconciler_thread *thread, uint8_t index,
                        const struct rf_source_event *event)
{
    struct rf_source_event applied = *event;
    if (thread->inputs[index].is_incomplete) {
        applied.before = NULL; /* the table may not have it */
    }
    if (!rf_reconciler_apply(&thread->reconciler, index, &applied)) {
        thread->inputs[index].is_incomplete = true;
    } else if (event->kind == RF_SOURCE_SNAPSHOT) {
        thread->inputs[index].is_incomplete = false;
    }
    thread->is_commit_wanted = true;
}

static void take_events(struct rf_reconciler_thread *thread, uint8_t index)
{
    struct input *input = &thread->inputs[index];
    for (int i = 0; i < EVENTS_PER_CATALOG_MAX; i++) {
        struct rf_source_event event;
        const int ret = input->source->next(input->source, &event);
        if (ret == 0) {
            return;
        }
        if (ret < 0) {
            input->is_incomplete = true;
        } else {
            apply_event(thread, index, &event);
        }
    }
}

static void take_snapshot_if_due(struct rf_reconciler_thread *thread, uint8_t index)
{
    struct input *input = &thread->inputs[index];
    input->is_incomplete |= thread->reconciler.sources[index].needs_snapshot;
    if (!input->is_incomplete && !thread->reconciler.sources[index].wants_snapshot) {
        return;
    }
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns < (input->is_incomplete ? input->retry_at_ns : input->omissions_at_ns)) {
        return;
    }
    input->retry_at_ns = now_ns + RETRY_INTERVAL_MS * RF_MS;
    input->omissions_at_ns = now_ns + OMISSIONS_INTERVAL_MS * RF_MS;
    struct rf_source_event event;
    if (input->source->snapshot(input->source, &event) == 0) {
        apply_event(thread, index, &event);
    }
}

static void describe_externals(struct rf_reconciler_thread *thread)
{
    struct rf_externals externals = {0};
    struct rf_reconciler_counters *counters = &thread->reconciler.counters;
    uint64_t skipped_count = 0;
    bool has_any = false;
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        struct rf_source *source = thread->inputs[i].source;
        if (source->describe != NULL) {
            struct rf_external_status *status =
                &externals.sources[rf_external_index(source->external)];
            source->describe(source, status);
            rf_claims_describe(&thread->reconciler.claims, source->external, status);
            rf_counter_set(source->external == RF_MEMBER_ETCD ? &counters->etcd_file_failing
                                                              : &counters->kubernetes_file_failing,
                           status->is_save_failing);
            skipped_count += status->skipped_count;
            has_any = true;
        }
    }
    if (has_any) {
        rf_counter_set(&counters->objects_malformed, skipped_count);
        rf_status_snapshot_set_externals(thread->status, &externals);
    }
}

static void tick_sources(struct rf_reconciler_thread *thread)
{
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns < thread->tick_at_ns) {
        return;
    }
    thread->tick_at_ns = now_ns + TICK_INTERVAL_MS * RF_MS;
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        struct rf_source *source = thread->inputs[i].source;
        if (source->tick != NULL) {
            source->tick(source);
        }
    }
    describe_externals(thread);
}

static void follow_panic_threshold(struct rf_reconciler_thread *thread)
{
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        const struct rf_source *source = thread->inputs[i].source;
        if (source->panic_threshold != NULL) {
            thread->is_commit_wanted |= rf_member_table_set_panic_threshold(
                thread->reconciler.table, source->panic_threshold(source));
        }
    }
}

static int admit(void *context, const struct rf_source_member *member, struct rf_error *err)
{
    return rf_reconciler_admit(context, member, err);
}

static int admit_group(void *context, const char *group, enum rf_member_source source,
                       struct rf_error *err)
{
    const struct rf_reconciler *reconciler = context;
    return rf_claims_admit(&reconciler->claims, group, source, err);
}

static void add_history(struct rf_reconciler_thread *thread, const struct rf_catalog *before,
                        const struct rf_catalog *after)
{
    if (rf_history_add(rf_status_snapshot_history(thread->status), before, after,
                       rf_clock_wall_ns() / RF_MS)) {
        rf_log_file_wake(thread->history_file);
    }
}

/* Returns when the sources want the next round. */
static uint64_t report_catalog(struct rf_reconciler_thread *thread)
{
    const struct rf_catalog *catalog = rf_catalog_of(rf_publisher_current(&thread->publisher));
    add_history(thread, catalog, catalog); /* for the time that it covers */
    uint64_t next_ns = UINT64_MAX;
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        struct rf_source *source = thread->inputs[i].source;
        if (source->published != NULL) {
            next_ns = rf_earlier(next_ns, source->published(source, catalog));
        }
    }
    return next_ns;
}

/* ---- freshness ---- */

static struct rf_freshness least_fresh(const struct rf_reconciler_thread *thread)
{
    struct rf_freshness freshness = rf_freshness_of(RF_CLUSTER_CURRENT);
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        const struct rf_source *source = thread->inputs[i].source;
        if (source->freshness != NULL) {
            freshness = rf_freshness_worst(freshness, source->freshness(source));
        }
    }
    return freshness;
}

static void set_freshness(struct rf_reconciler_thread *thread, struct rf_freshness freshness)
{
    static const char *const texts[] = {
        [RF_CLUSTER_CURRENT] = "a majority of the registries is heard",
        [RF_CLUSTER_ALONE] = "no majority: if the others are gone, run regfast cluster-size",
        [RF_CLUSTER_STALE] = "serving the last ring until a majority or a member is heard",
        [RF_CLUSTER_UNAVAILABLE] = "no lookups until a registry or a member is reached",
    };
    const enum rf_cluster_state before = rf_freshness_state(thread->freshness, RF_WAIT_S_MIN);
    const enum rf_cluster_state state = rf_freshness_state(freshness, RF_WAIT_S_MIN);
    if (state != before) {
        const bool is_expected = state == RF_CLUSTER_CURRENT || before == RF_CLUSTER_UNAVAILABLE;
        rf_log(&thread->reconciler.log, is_expected ? RF_LOG_INFO : RF_LOG_WARN,
               "cluster_state=%s text=\"%s\"", rf_cluster_state_name(state), texts[state]);
    }
    thread->freshness = freshness;
    thread->is_commit_wanted |= rf_member_table_set_freshness(thread->reconciler.table, freshness);
}

/* A better state must not be published before the members that justify it. */
static void improve_freshness(struct rf_reconciler_thread *thread, struct rf_freshness freshness)
{
    const bool is_building = rf_member_table_is_lagging(thread->reconciler.table);
    if (rf_freshness_is_equal(freshness, thread->freshness)) {
        thread->improve_at_ns = 0;
    } else if (is_building && thread->improve_at_ns == 0) {
        thread->improve_at_ns = rf_clock_ns() + LARGE_WAIT_MS * RF_MS;
    } else if (!thread->is_commit_wanted &&
               (!is_building || rf_clock_ns() >= thread->improve_at_ns)) {
        set_freshness(thread, freshness);
    }
}

/* ---- publishing ---- */

static void log_failure(const struct rf_reconciler_thread *thread, const char *what,
                        const struct rf_error *err)
{
    rf_log(&thread->reconciler.log, RF_LOG_ERROR,
           "catalog_%s error=\"%s\" text=\"serving the previous catalog; retrying in %d ms\"", what,
           err->text, RETRY_INTERVAL_MS);
}

static void notify_readers(struct rf_reconciler_thread *thread)
{
    (void)pthread_mutex_lock(&thread->notify_lock); /* cannot fail: it is not held here */
    if (thread->notify != NULL) {
        thread->notify(thread->notify_context);
    }
    (void)pthread_mutex_unlock(&thread->notify_lock);
}

static void publish_catalog(struct rf_reconciler_thread *thread)
{
    if (!thread->is_commit_wanted || rf_clock_ns() < thread->commit_at_ns) {
        return;
    }
    struct rf_error err = {0};
    struct rf_catalog *catalog = NULL;
    const struct rf_log *log = &thread->reconciler.log;
    int ret = rf_reconciler_update_panic(&thread->reconciler)
                  ? rf_member_table_commit(thread->reconciler.table, &catalog, &err)
                  : rf_error_set(&err, -ENOMEM, "out of memory for a group's panic mode");
    if (ret != 0) {
        log_failure(thread, ret < 0 ? "failed" : "incomplete", &err);
        thread->commit_at_ns = rf_clock_ns() + RETRY_INTERVAL_MS * RF_MS;
    }
    thread->is_commit_wanted = ret != 0;
    if (catalog == NULL) {
        return;
    }
    rf_log(log, RF_LOG_DEBUG,
           "catalog version=%llu digest=%016llx groups=%zu members=%zu alive=%zu",
           (unsigned long long)catalog->version, (unsigned long long)catalog->digest,
           catalog->groups_count, catalog->members_count, catalog->in_ring_count);
    const struct rf_catalog *before = rf_catalog_of(rf_publisher_current(&thread->publisher));
    rf_transitions_record(thread->transitions, before, catalog, rf_clock_ns());
    rf_reconciler_log_groups(&thread->reconciler, before, catalog);
    add_history(thread, before, catalog);
    rf_publish(&thread->publisher, &catalog->published);
    thread->is_retired = true;
    thread->trim_at_ns = rf_clock_ns() + TRIM_AFTER_MS * RF_MS;
    notify_readers(thread);
}

static void reclaim(struct rf_reconciler_thread *thread)
{
    thread->is_retired = rf_publisher_reclaim(&thread->publisher);
}

/* ---- rings ---- */

static void *run_job(void *context)
{
    struct rf_reconciler_thread *thread = context;
    rf_ring_job_run(thread->job);
    atomic_store(&thread->is_job_done, true);
    int ret = eventfd_write(thread->rings_fd, 1);
    RF_ASSERT(ret == 0);
    return NULL;
}

static void begin_job(struct rf_reconciler_thread *thread)
{
    const uint64_t now_ns = rf_clock_ns();
    if (thread->job != NULL || now_ns < thread->job_at_ns) {
        return;
    }
    thread->job = rf_ring_job_take(thread->reconciler.table, now_ns);
    if (thread->job == NULL) {
        return;
    }
    thread->has_job_thread = pthread_create(&thread->job_thread, NULL, run_job, thread) == 0;
    if (thread->has_job_thread) {
        (void)pthread_setname_np(thread->job_thread, "rf-ring-build"); /* cosmetic */
    } else {
        (void)run_job(thread); /* here it delays other groups */
    }
}

static void end_job(struct rf_reconciler_thread *thread)
{
    if (!atomic_exchange(&thread->is_job_done, false)) {
        return;
    }
    if (thread->has_job_thread) {
        int ret = pthread_join(thread->job_thread, NULL);
        RF_ASSERT(ret == 0);
    }
    struct rf_error err = {0};
    if (rf_ring_job_end(thread->reconciler.table, thread->job, rf_clock_ns(), &err) < 0) {
        log_failure(thread, "incomplete", &err);
        thread->job_at_ns = rf_clock_ns() + RETRY_INTERVAL_MS * RF_MS;
    }
    thread->job = NULL;
    thread->is_commit_wanted = true;
}

/* Comes after the publication of changes, so that watchers do not wait for new rings. */
static void update_rings(struct rf_reconciler_thread *thread)
{
    reclaim(thread);
    thread->rings = rf_member_table_update_rings(thread->reconciler.table, rf_clock_ns());
    if (thread->rings.is_changed) {
        thread->is_commit_wanted = true;
        publish_catalog(thread);
        reclaim(thread);
    }
    if (thread->rings.is_answered) {
        notify_readers(thread);
    }
    begin_job(thread);
}

/* mimalloc returns freed memory to the kernel only during later allocations, which an idle registry
 * does not make. Weak: builds with a sanitizer, and the tests, have another allocator. */
__attribute__((weak, visibility("default"))) void mi_collect(bool force);

static void trim(struct rf_reconciler_thread *thread)
{
    if (thread->trim_at_ns != 0 && !thread->is_retired && rf_clock_ns() >= thread->trim_at_ns) {
        thread->trim_at_ns = 0;
        if (mi_collect != NULL) {
            mi_collect(true);
        }
    }
}

static void *run(void *context)
{
    enum { STOP, RINGS, SOURCES };
    struct rf_reconciler_thread *thread = context;
    struct pollfd fds[SOURCES + RF_RECONCILER_SOURCES_MAX] = {
        [STOP] = {.fd = thread->stop_fd, .events = POLLIN},
        [RINGS] = {.fd = thread->rings_fd, .events = POLLIN},
    };
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        fds[SOURCES + i] = (struct pollfd){.fd = thread->inputs[i].source->fd, .events = POLLIN};
    }
    for (uint64_t next_ns = 0;;) {
        const uint64_t now_ns = rf_clock_ns();
        const uint64_t wait_ms = next_ns > now_ns ? (next_ns - now_ns) / RF_MS + 1 : 0;
        int ready = poll(fds, SOURCES + (nfds_t)thread->inputs_count,
                         (int)rf_earlier(wait_ms, thread->is_retired || thread->rings.is_waiting
                                                      ? RECLAIM_INTERVAL_MS
                                                      : TICK_INTERVAL_MS));
        RF_ASSERT(ready >= 0 || errno == EINTR || errno == ENOMEM);
        if (ready > 0 && (fds[STOP].revents & POLLIN) != 0) {
            return NULL;
        }
        if (ready > 0 && (fds[RINGS].revents & POLLIN) != 0) {
            eventfd_t count;
            (void)eventfd_read(thread->rings_fd, &count); /* it is readable */
            end_job(thread);
        }
        for (uint8_t i = 0; i < thread->inputs_count; i++) {
            take_events(thread, i);
        }
        for (uint8_t i = 0; i < thread->inputs_count; i++) {
            take_snapshot_if_due(thread, i);
        }
        rf_drains_publish(&thread->reconciler.drains, &thread->reconciler.etcd_drains,
                          thread->status);
        follow_panic_threshold(thread);
        const struct rf_freshness freshness = least_fresh(thread);
        set_freshness(thread, rf_freshness_worst(thread->freshness, freshness));
        reclaim(thread); /* an old ring would prevent a patch */
        publish_catalog(thread);
        improve_freshness(thread, freshness);
        publish_catalog(thread);
        update_rings(thread);
        next_ns = report_catalog(thread);
        trim(thread);
        tick_sources(thread);
        atomic_store(&thread->moved_ns, rf_clock_ns());
    }
}

int rf_reconciler_thread_new(struct rf_placement_spec default_spec, size_t rings_size_max,
                             const struct rf_log *log, struct rf_reconciler_thread **ret_thread,
                             struct rf_error *err)
{
    /* The catalog's readers rely on cache-line alignment of what ck embeds. */
    struct rf_reconciler_thread *thread = NULL;
    if (posix_memalign((void **)&thread, 64, sizeof(*thread)) != 0) {
        return rf_error_set(err, -ENOMEM, "reconciler: out of memory");
    }
    memset(thread, 0, sizeof(*thread));
    thread->reconciler.log = *log;
    thread->reconciler.default_spec = default_spec;
    (void)pthread_mutex_init(&thread->notify_lock, NULL); /* cannot fail with default attributes */
    struct rf_catalog *first = NULL;
    int ret;
    thread->rings_fd = -1;
    thread->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (thread->stop_fd < 0) {
        ret = rf_error_set(err, -errno, "reconciler: eventfd: %s", strerror(errno));
        goto fail;
    }
    thread->rings_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (thread->rings_fd < 0) {
        ret = rf_error_set(err, -errno, "reconciler: eventfd: %s", strerror(errno));
        goto fail;
    }
    ret = rf_member_table_new(default_spec, &thread->reconciler.table, err);
    if (ret < 0) {
        goto fail;
    }
    rf_member_table_cache_rings(thread->reconciler.table,
                                &(struct rf_ring_cache_config){.size_max = rings_size_max,
                                                               .large_points = LARGE_POINTS,
                                                               .wake_fd = thread->rings_fd});
    thread->status = rf_status_snapshot_new();
    thread->transitions = rf_transitions_new(log);
    if (thread->status == NULL || thread->transitions == NULL) {
        ret = rf_error_set(err, -ENOMEM, "reconciler: out of memory");
        goto fail;
    }
    thread->freshness = rf_freshness_of(RF_CLUSTER_UNAVAILABLE);
    (void)rf_member_table_set_freshness(thread->reconciler.table, thread->freshness);
    ret = rf_member_table_commit(thread->reconciler.table, &first, err);
    if (ret < 0) {
        goto fail;
    }
    RF_ASSERT(first != NULL);
    rf_publisher_init(&thread->publisher, &first->published);
    *ret_thread = thread;
    return 0;

fail:
    rf_status_snapshot_free(thread->status);
    rf_member_table_free(thread->reconciler.table);
    rf_transitions_free(thread->transitions);
    if (thread->stop_fd >= 0) {
        (void)close(thread->stop_fd);
    }
    if (thread->rings_fd >= 0) {
        (void)close(thread->rings_fd);
    }
    free(thread);
    return ret;
}

int rf_reconciler_thread_keep_history(struct rf_reconciler_thread *thread, int dir_fd,
                                      struct rf_error *err)
{
    return rf_history_file_open(
        dir_fd, rf_status_snapshot_history(thread->status), &thread->reconciler.log,
        &thread->reconciler.counters.history_failing, &thread->history_file, err);
}

struct rf_counters_view rf_reconciler_thread_counters(const struct rf_reconciler_thread *thread)
{
    return (struct rf_counters_view){.info = rf_reconciler_counters_info,
                                     .counters = &thread->reconciler.counters,
                                     .count = RF_RECONCILER_COUNTERS_COUNT};
}

struct rf_publisher *rf_reconciler_thread_publisher(struct rf_reconciler_thread *thread)
{
    return &thread->publisher;
}

struct rf_status_snapshot *rf_reconciler_thread_status(struct rf_reconciler_thread *thread)
{
    return thread->status;
}

void rf_reconciler_thread_set_notify(struct rf_reconciler_thread *thread,
                                     void (*notify)(void *context), void *context)
{
    (void)pthread_mutex_lock(&thread->notify_lock);
    thread->notify = notify;
    thread->notify_context = context;
    (void)pthread_mutex_unlock(&thread->notify_lock);
}

int rf_reconciler_thread_start(struct rf_reconciler_thread *thread,
                               struct rf_source *const *sources, size_t sources_count,
                               struct rf_error *err)
{
    RF_ASSERT(thread->inputs_count == 0);
    RF_ASSERT(sources_count >= 1 && sources_count <= RF_RECONCILER_SOURCES_MAX);
    for (size_t i = 0; i < sources_count; i++) {
        thread->reconciler.sources[i].source = sources[i];
        sources[i]->admit = admit;
        sources[i]->admit_group = admit_group;
        sources[i]->admit_context = &thread->reconciler;
        thread->inputs[thread->inputs_count++] = (struct input){.source = sources[i]};
    }
    int code = pthread_create(&thread->thread, NULL, run, thread);
    if (code != 0) {
        thread->inputs_count = 0;
        return rf_error_set(err, -code, "reconciler thread: %s", strerror(code));
    }
    (void)pthread_setname_np(thread->thread, "rf-reconciler"); /* cosmetic */
    return 0;
}

uint64_t rf_reconciler_thread_moved_ns(struct rf_reconciler_thread *thread)
{
    return atomic_load(&thread->moved_ns);
}

void rf_reconciler_thread_stop(struct rf_reconciler_thread *thread)
{
    if (thread->inputs_count == 0) {
        return;
    }
    int ret = eventfd_write(thread->stop_fd, 1);
    RF_ASSERT(ret == 0);
    ret = pthread_join(thread->thread, NULL);
    RF_ASSERT(ret == 0);
    thread->inputs_count = 0;
}

void rf_reconciler_thread_free(struct rf_reconciler_thread *thread)
{
    if (thread == NULL) {
        return;
    }
    rf_reconciler_thread_stop(thread);
    rf_log_file_close(thread->history_file);
    end_job(thread);
    if (thread->job != NULL) {
        /* Its thread still uses the table and may take seconds, which must not delay the exit. */
        (void)pthread_detach(thread->job_thread); /* it was not joined, so this cannot fail */
        return;
    }
    rf_publisher_fini(&thread->publisher);
    rf_reconciler_fini(&thread->reconciler);
    rf_status_snapshot_free(thread->status);
    rf_member_table_free(thread->reconciler.table);
    rf_transitions_free(thread->transitions);
    (void)pthread_mutex_destroy(&thread->notify_lock);
    (void)close(thread->stop_fd);
    (void)close(thread->rings_fd);
    free(thread);
}
