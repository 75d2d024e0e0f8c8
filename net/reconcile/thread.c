/* SPDX-License-Identifier: MIT
 *
 * In each round, the thread applies the sources' events to the "member table", and executes the
 * clients' writes. If an event was lost, it asks the source for a "snapshot" of all its members. A
 * "commit" then builds a catalog from the table, with a "cluster state" or "freshness" such as
 * current or stale (core/catalog/freshness.h). Finally rings are built, each large one by a "job"
 * on another thread. Workers read only the catalogs, never a source's snapshot.
 */
#include "net/reconcile/thread.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/heap.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/catalog/member_table.h"
#include "core/os/loop.h"
#include "core/reconcile/reconciler.h"
#include "core/reconcile/transitions.h"
#include "net/store/history_file.h"

/* How often to retry freeing a replaced catalog. Readers release it within microseconds. */
constexpr int RECLAIM_INTERVAL_MS = 1;
constexpr int RETRY_INTERVAL_MS = 1000; /* the delay before a retry after a failed allocation */
/* The reconciler leaves out a member if another source has one with the same group and id. To
 * try adding the member again, this thread fetches a snapshot of the member's source. This is
 * the minimum time between two of those snapshots. */
constexpr int OMISSIONS_INTERVAL_MS = 10000;
/* The minimum time between the snapshots with which a source takes over groups. */
constexpr int TAKEOVER_INTERVAL_MS = 100;
constexpr int TICK_INTERVAL_MS = 1000;
constexpr int TRIM_AFTER_MS = 1000;
constexpr int REBUILD_LOG_PAUSE_S = 60;
constexpr int FAILURE_LINES_PER_MINUTE_MAX = 10;
/* An improvement of the cluster state, such as from stale to current, waits at most this long
 * for large rings to be built. Without a limit, constant changes could postpone it forever. */
constexpr int LARGE_WAIT_MS = 5000;
/* The same for deferred groups. These stay stale if the wait ends, so it only has to prevent
 * alarms about a short backlog. */
constexpr int DEFERRED_WAIT_MS = 1000;

/* The most events taken from one source for one catalog. Without a limit, a steady stream of
 * events could postpone the publication forever. */
constexpr int EVENTS_PER_CATALOG_MAX = 4096;

/* Rings with at least this many points are built on a helper thread. A smaller one delays all
 * other groups by up to about 5 ms in crc32, and 0.9 s in uhashring with hash keys of 255
 * bytes. */
constexpr int LARGE_POINTS = 256 * 1024;
constexpr int ROUND_WORK = 8 * 1024; /* about 1 ms: see rf_member_table_begin_round */

struct input {
    struct rf_source *source; /* borrowed */
    bool has_backlog;         /* the last round has left some of its events */
    bool is_incomplete;       /* an event was lost, or the reconciler has set `needs_snapshot` */
    uint64_t retry_at_ns;     /* the earliest time for a snapshot if `is_incomplete` is set */
    /* The earliest time for a snapshot if `is_incomplete` is not set: see OMISSIONS_INTERVAL_MS. */
    uint64_t omissions_at_ns;
};

constexpr int BUILDERS_COUNT = RF_RING_JOBS_MAX;

/* Runs one ring job at a time, on a thread of its own. */
struct builder {
    struct rf_ring_job *job; /* NULL: idle */
    struct rf_loop *loop;    /* woken when the job is done */
    pthread_t thread;
    bool has_thread;
    atomic_bool is_done;
};

struct rf_reconciler_thread {
    struct rf_publisher publisher;
    struct rf_reconciler reconciler;
    struct rf_transitions *transitions;
    struct rf_log_file *history_file; /* NULL without a data directory */
    struct rf_status_snapshot *status;
    /* One gauge for each external source, indexed by enum rf_member_source. It is 1 while that
     * source's groups cannot be saved in the data directory. */
    struct rf_counter files_failing[RF_MEMBER_SOURCES_COUNT];
    struct input inputs[RF_MEMBER_SOURCES_COUNT];
    uint8_t inputs_count;
    struct rf_lease_writes *writes;        /* NULL: there are none */
    const struct rf_source *writes_source; /* reports their changes */
    bool has_more_writes;                  /* the last round may have left writes in the queue */
    bool has_unreported_write;     /* `writes_source` may have more changes of executed writes */
    uint64_t tick_at_ns;           /* when the `tick` of the sources is next due */
    struct rf_freshness freshness; /* the value that was last set in the member table */
    uint64_t improvement_since_ns; /* when improve_freshness began to wait; 0: not waiting */
    struct rf_loop loop;           /* woken when a ring is requested, or a job is done */
    pthread_mutex_t notify_lock;   /* held while `notify` runs */
    void (*notify)(void *context);
    void *notify_context;
    bool is_commit_wanted;       /* the member table may have unpublished changes */
    uint64_t commit_at_ns;       /* earliest retry of a failed commit; 0: the last one succeeded */
    uint64_t retry_groups_at_ns; /* earliest retry of the groups for which memory ran out */
    _Atomic(uint64_t) published_ns; /* see struct rf_reconciler_progress */
    atomic_bool has_had_members;
    _Atomic(uint64_t) ready_ns;    /* see struct rf_reconciler_progress */
    atomic_bool is_stalled;        /* rf_catalog.is_stalled points to this flag */
    bool has_retired_catalog;      /* a replaced catalog is not freed yet */
    struct rf_ring_progress rings; /* the result of the last update_rings */
    struct builder builders[BUILDERS_COUNT];
    uint64_t job_at_ns;  /* earliest retry of a failed job */
    uint64_t trim_at_ns; /* when to return free memory to the kernel; 0: not needed */
    struct rf_log_limit rebuild_log;
    struct rf_log_limit failure_log;
    struct rf_log_limit overdue_log;
};

/* ---- sources ---- */

static void apply_event(struct rf_reconciler_thread *thread, uint8_t index,
                        const struct rf_source_event *event)
{
    if (!rf_reconciler_apply(&thread->reconciler, index, event)) {
        thread->inputs[index].is_incomplete = true;
    } else if (event->kind == RF_SOURCE_SNAPSHOT) {
        thread->inputs[index].is_incomplete = false;
    }
    thread->is_commit_wanted = true;
}

/* Returns false if the source may have more events. */
static bool take_events(struct rf_reconciler_thread *thread, uint8_t index)
{
    struct input *input = &thread->inputs[index];
    for (int i = 0; i < EVENTS_PER_CATALOG_MAX; i++) {
        struct rf_source_event event;
        const int ret = input->source->next(input->source, &event);
        input->has_backlog = ret != 0;
        if (ret == 0) {
            return true;
        }
        if (ret < 0) {
            input->is_incomplete = true;
        } else {
            apply_event(thread, index, &event);
        }
    }
    return false;
}

/* Alternates between the events of the lease source and the writes, so that each write is checked
 * against the effect of the earlier ones. A write changes only the lease table. The change reaches
 * the member table as an event, from `next` in net/source/lease/source.c. */
static void execute_writes(struct rf_reconciler_thread *thread, uint8_t index)
{
    bool has_all_events = take_events(thread, index);
    thread->has_more_writes = true;
    for (int i = 0; has_all_events && thread->has_more_writes && i < EVENTS_PER_CATALOG_MAX; i++) {
        thread->has_more_writes = rf_lease_writes_execute(thread->writes);
        has_all_events = !thread->has_more_writes || take_events(thread, index);
    }
    thread->has_unreported_write = !has_all_events;
    rf_lease_writes_flush(thread->writes);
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
    input->omissions_at_ns = now_ns + OMISSIONS_INTERVAL_MS * RF_MS;
    struct rf_source_event event;
    if (input->source->snapshot(input->source, &event) == 0) {
        apply_event(thread, index, &event);
        (void)take_events(thread, index); /* the groups of an external source follow its snapshot */
    }
    input->retry_at_ns =
        now_ns + (input->is_incomplete ? RETRY_INTERVAL_MS : TAKEOVER_INTERVAL_MS) * RF_MS;
}

static void describe_externals(struct rf_reconciler_thread *thread)
{
    struct rf_externals externals = {};
    struct rf_reconciler_counters *counters = &thread->reconciler.counters;
    uint64_t skipped_count = 0;
    bool has_any = false;
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        struct rf_source *source = thread->inputs[i].source;
        if (source->describe != nullptr) {
            struct rf_external_status *status = &externals.sources[source->external];
            source->describe(source, status);
            rf_claims_describe(&thread->reconciler.claims, source->external, status);
            rf_counter_set(&thread->files_failing[source->external], status->is_save_failing);
            skipped_count += status->skipped_total;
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
        if (source->tick != nullptr) {
            source->tick(source);
        }
    }
    describe_externals(thread);
}

static void add_history(struct rf_reconciler_thread *thread, const struct rf_catalog_diff *diff)
{
    if (rf_history_add(rf_status_snapshot_history(thread->status), diff,
                       rf_clock_wall_ns() / RF_MS)) {
        rf_log_file_wake(thread->history_file);
    }
}

/* Passes the published catalog to the sources, and completes the writes that it shows. Returns the
 * earliest time at which a source wants to be called again or is due for a snapshot, or UINT64_MAX.
 */
static uint64_t report_catalog(struct rf_reconciler_thread *thread)
{
    const struct rf_catalog *catalog = rf_catalog_of(rf_publisher_current(&thread->publisher));
    /* An empty diff only extends the time span that the history covers. */
    add_history(thread, &(struct rf_catalog_diff){.before = catalog, .after = catalog});
    uint64_t next_ns = thread->has_more_writes || thread->rings.has_more ? 0 : UINT64_MAX;
    if (rf_member_table_has_deferred(thread->reconciler.table)) {
        next_ns = rf_earlier(next_ns, thread->commit_at_ns);
    }
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        struct rf_source *source = thread->inputs[i].source;
        const bool is_complete = !thread->is_commit_wanted && !thread->inputs[i].is_incomplete;
        if (source->published != nullptr) {
            next_ns = rf_earlier(next_ns, source->published(source, catalog, is_complete));
        }
        if (source == thread->writes_source && is_complete && !thread->has_unreported_write) {
            next_ns = rf_earlier(next_ns, rf_lease_writes_review(thread->writes));
        }
        if (thread->inputs[i].is_incomplete || thread->reconciler.sources[i].needs_snapshot) {
            next_ns = rf_earlier(next_ns, thread->inputs[i].retry_at_ns);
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
        if (source->freshness != nullptr) {
            freshness = rf_freshness_worst(freshness, source->freshness(source));
        }
    }
    return freshness;
}

static void set_freshness(struct rf_reconciler_thread *thread, struct rf_freshness freshness)
{
    static const char *const texts[] = {
        [RF_CLUSTER_CURRENT] = "a majority of the registries is reachable",
        [RF_CLUSTER_ALONE] = "no majority: if the others are gone, run regfast cluster-size",
        [RF_CLUSTER_STALE] = "serving the last ring until a majority or a member is reached",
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

static uint64_t improvement_wait_ms(const struct rf_member_table *table)
{
    if (rf_member_table_is_lagging(table)) {
        return LARGE_WAIT_MS;
    }
    return rf_member_table_has_deferred(table) ? DEFERRED_WAIT_MS : 0;
}

/* Applies an improvement of the cluster state, such as from stale to current. It first waits until
 * all member changes are published and their rings are built, so that lookups do not report old
 * members as current. The wait for rings is limited. Groups that are still deferred at its end
 * become overdue (rf_member_table_set_freshness). */
static void improve_freshness(struct rf_reconciler_thread *thread, struct rf_freshness freshness,
                              uint64_t round_ns)
{
    if (rf_freshness_is_equal(freshness, thread->freshness)) {
        thread->improvement_since_ns = 0;
        return;
    }
    if (thread->improvement_since_ns == 0) {
        thread->improvement_since_ns = round_ns;
    }
    const uint64_t wait_ns = improvement_wait_ms(thread->reconciler.table) * RF_MS;
    if (!thread->is_commit_wanted && rf_clock_ns() >= thread->improvement_since_ns + wait_ns) {
        set_freshness(thread, freshness);
        thread->improvement_since_ns = 0;
    }
}

/* ---- publishing ---- */

static void log_failure(struct rf_reconciler_thread *thread, const char *what,
                        const struct rf_error *err)
{
    if (!rf_log_admit(&thread->failure_log, rf_clock_ns(), FAILURE_LINES_PER_MINUTE_MAX, 60)) {
        return;
    }
    rf_log(&thread->reconciler.log, RF_LOG_ERROR,
           "catalog_%s error=\"%s\" text=\"serving the previous catalog; retrying in %d ms\"", what,
           err->text, RETRY_INTERVAL_MS);
}

/* In a registry this calls rf_server_notify, which wakes the workers that have watches or wait for
 * rings. The worker of a write is woken separately, by rf_pending_write_complete. */
static void notify_readers(struct rf_reconciler_thread *thread)
{
    RF_LOCK(&thread->notify_lock); /* cannot fail: the mutex is not held yet */
    if (thread->notify != nullptr) {
        thread->notify(thread->notify_context);
    }
}

static void log_ring_rebuilds(struct rf_reconciler_thread *thread,
                              const struct rf_catalog_diff *diff)
{
    if (diff->after->ring_rebuilds_count == diff->before->ring_rebuilds_count) {
        return;
    }
    if (rf_log_admit(&thread->rebuild_log, rf_clock_ns(), 1, REBUILD_LOG_PAUSE_S)) {
        rf_log(&thread->reconciler.log, RF_LOG_WARN,
               "rings_evicted rebuilds=%llu max_bytes=%zu text=\"the lookup tables in use do not "
               "fit together, so lookups wait while they are rebuilt; raise -max-ring-memory on "
               "all registries\"",
               (unsigned long long)diff->after->ring_rebuilds_count, diff->after->rings_size_max);
    }
}

static void log_overdue_groups(struct rf_reconciler_thread *thread,
                               const struct rf_catalog_diff *diff)
{
    for (size_t i = 0; diff->after->overdue_count > 0 && i < diff->groups_count; i++) {
        const struct rf_group_diff *group = &diff->groups[i];
        const bool was_overdue = group->before != nullptr && group->before->is_overdue;
        if (group->after != nullptr && group->after->is_overdue && !was_overdue &&
            rf_log_admit(&thread->overdue_log, rf_clock_ns(), FAILURE_LINES_PER_MINUTE_MAX, 60)) {
            rf_log(&thread->reconciler.log, RF_LOG_ERROR,
                   "group_overdue group=%s text=\"its new ring is not built, so its answers are "
                   "stale; give the registry more memory or CPU time, or lower the weights\"",
                   RF_QUOTED(group->after->name));
        }
    }
}

/* Publishes a catalog, and passes its differences from the last one to all who follow them. */
static void announce(struct rf_reconciler_thread *thread, struct rf_catalog *catalog)
{
    struct rf_catalog_diff diff =
        rf_catalog_compare(rf_catalog_of(rf_publisher_current(&thread->publisher)), catalog);
    /* These precede the publication, because a client that sees a change must also find it in the
     * metrics, the log and the history. */
    catalog->exits = rf_transitions_record(thread->transitions, &diff, rf_clock_ns());
    rf_reconciler_log_groups(&thread->reconciler, &diff);
    log_ring_rebuilds(thread, &diff);
    log_overdue_groups(thread, &diff);
    add_history(thread, &diff);
    catalog->is_stalled = &thread->is_stalled;
    if (atomic_load(&thread->ready_ns) == 0 &&
        rf_catalog_source_state(catalog, nullptr) < RF_CLUSTER_STALE) {
        atomic_store(&thread->ready_ns, rf_clock_ns());
    }
    rf_publish(&thread->publisher, &catalog->published);
    thread->has_retired_catalog = true;
    thread->trim_at_ns = rf_clock_ns() + TRIM_AFTER_MS * RF_MS;
    notify_readers(thread);
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        struct rf_source *source = thread->inputs[i].source;
        if (source->changed != nullptr) {
            source->changed(source, &diff);
        }
    }
    rf_catalog_diff_fini(&diff);
}

static void begin_round(struct rf_reconciler_thread *thread, uint64_t now_ns)
{
    rf_member_table_begin_round(thread->reconciler.table, ROUND_WORK, now_ns);
    thread->is_commit_wanted |= rf_member_table_has_deferred(thread->reconciler.table);
}

/* Returns false if memory ran out, for some groups or for the whole catalog. */
static bool commit(struct rf_reconciler_thread *thread)
{
    struct rf_error err = {};
    struct rf_catalog *catalog = nullptr;
    const struct rf_log *log = &thread->reconciler.log;
    int ret = rf_reconciler_prepare_commit(&thread->reconciler)
                  ? rf_member_table_commit(thread->reconciler.table, &catalog, &err)
                  : rf_error_set(&err, -ENOMEM, "out of memory for a group's panic mode");
    if (ret != 0) {
        log_failure(thread, ret < 0 ? "failed" : "incomplete", &err);
        thread->retry_groups_at_ns = rf_clock_ns() + RETRY_INTERVAL_MS * RF_MS;
    }
    thread->is_commit_wanted = ret != 0;
    if (catalog == nullptr) {
        return ret == 0;
    }
    rf_log(log, RF_LOG_DEBUG,
           "catalog version=%llu digest=%016llx groups=%zu members=%zu alive=%zu",
           (unsigned long long)catalog->version, (unsigned long long)catalog->digest,
           catalog->groups_count, catalog->members_count, catalog->in_ring_count);
    if (catalog->groups_count > 1) {
        atomic_store(&thread->has_had_members, true);
    }
    announce(thread, catalog);
    return ret == 0;
}

/* The groups for which memory has run out are published as stale, and do not hold up the others. */
static void publish_catalog(struct rf_reconciler_thread *thread)
{
    if (rf_clock_ns() < thread->commit_at_ns) {
        return;
    }
    struct rf_member_table *table = thread->reconciler.table;
    if (rf_clock_ns() >= thread->retry_groups_at_ns) {
        rf_member_table_retry_failed(table);
    }
    bool is_published = true;
    if (thread->is_commit_wanted || rf_member_table_has_changes(table)) {
        is_published = commit(thread);
    }
    /* Only the commit above shows which groups fail. A second one publishes them as overdue. */
    if (!rf_member_table_postpone_failed(table)) {
        is_published = false;
    } else if (rf_member_table_has_changes(table)) {
        is_published = commit(thread);
    }
    thread->commit_at_ns = is_published ? 0 : rf_clock_ns() + RETRY_INTERVAL_MS * RF_MS;
}

static void reclaim(struct rf_reconciler_thread *thread)
{
    thread->has_retired_catalog = rf_publisher_reclaim(&thread->publisher);
}

/* ---- rings ---- */

static void *run_job(void *context)
{
    struct builder *builder = context;
    rf_ring_job_run(builder->job);
    atomic_store(&builder->is_done, true);
    rf_loop_wake(builder->loop);
    return nullptr;
}

static void begin_job(struct rf_reconciler_thread *thread, struct builder *builder)
{
    const uint64_t now_ns = rf_clock_ns();
    if (builder->job != nullptr || now_ns < thread->job_at_ns) {
        return;
    }
    builder->job = rf_ring_job_take(thread->reconciler.table, now_ns);
    if (builder->job == nullptr) {
        return;
    }
    builder->loop = &thread->loop;
    builder->has_thread = pthread_create(&builder->thread, nullptr, run_job, builder) == 0;
    if (builder->has_thread) {
        (void)pthread_setname_np(builder->thread, "rf-ring-build"); /* only for diagnostics */
    } else {
        /* No thread could be created. Build the ring here, although that delays other groups. */
        (void)run_job(builder);
    }
}

static void end_job(struct rf_reconciler_thread *thread, struct builder *builder)
{
    if (!atomic_exchange(&builder->is_done, false)) {
        return;
    }
    if (builder->has_thread) {
        int ret = pthread_join(builder->thread, nullptr);
        RF_ASSERT(ret == 0);
    }
    struct rf_error err = {};
    if (rf_ring_job_end(thread->reconciler.table, builder->job, rf_clock_ns(), &err) < 0) {
        log_failure(thread, "incomplete", &err);
        thread->job_at_ns = rf_clock_ns() + RETRY_INTERVAL_MS * RF_MS;
    }
    builder->job = nullptr;
    thread->is_commit_wanted = true;
}

/* Builds the rings that lookups have requested, and evicts cached rings if necessary. Call it after
 * the member changes are published, so that watch clients get those changes without waiting for new
 * rings. */
static void update_rings(struct rf_reconciler_thread *thread)
{
    reclaim(thread); /* a ring's overlay can be merged only after its older versions are freed */
    thread->rings = rf_member_table_update_rings(thread->reconciler.table, rf_clock_ns());
    if (thread->rings.is_changed) {
        thread->is_commit_wanted = true;
        publish_catalog(thread);
        reclaim(thread); /* frees the evicted rings, whose room the jobs below may need */
    }
    if (thread->rings.is_answered) {
        notify_readers(thread);
    }
    for (size_t i = 0; i < BUILDERS_COUNT; i++) {
        begin_job(thread, &thread->builders[i]);
        thread->rings.is_waiting |=
            thread->builders[i].job != nullptr; /* another job may lack room */
    }
}

static void trim(struct rf_reconciler_thread *thread)
{
    if (thread->trim_at_ns != 0 && !thread->has_retired_catalog &&
        rf_clock_ns() >= thread->trim_at_ns) {
        thread->trim_at_ns = 0;
        rf_trim_memory();
    }
}

/* Records the time if the catalog has all that the sources had to report, apart from overdue and
 * deferred groups. */
static void record_progress(struct rf_reconciler_thread *thread)
{
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        if (thread->inputs[i].is_incomplete || thread->inputs[i].has_backlog) {
            return;
        }
    }
    if (thread->commit_at_ns == 0) {
        atomic_store(&thread->published_ns, rf_clock_ns());
    }
}

/* Each iteration of the loop is one round. */
static void *run(void *context)
{
    struct rf_reconciler_thread *thread = context;
    struct pollfd fds[1 + RF_MEMBER_SOURCES_COUNT];
    for (uint8_t i = 0; i < thread->inputs_count; i++) {
        fds[1 + i] = (struct pollfd){.fd = thread->inputs[i].source->fd, .events = POLLIN};
    }
    while (rf_loop_continues(&thread->loop)) {
        const uint64_t round_ns = rf_clock_ns();

        /* Finished jobs come first, so that their rings are in the catalog of this round. */
        for (size_t i = 0; i < BUILDERS_COUNT; i++) {
            end_job(thread, &thread->builders[i]);
        }

        /* The events of all sources precede the commit, so that they share one catalog. */
        for (uint8_t i = 0; i < thread->inputs_count; i++) {
            if (thread->inputs[i].source == thread->writes_source) {
                execute_writes(thread, i);
            } else {
                (void)take_events(thread, i);
            }
        }

        /* Only the events of all sources together show which source should own a group. The review
         * requests the snapshots for a takeover, so they follow it, and precede the commit. */
        rf_reconciler_review_owners(&thread->reconciler);
        for (uint8_t i = 0; i < thread->inputs_count; i++) {
            take_snapshot_if_due(thread, i);
        }

        /* A source reports its freshness as of the last event taken, so it is read after the
         * events. A worse state applies at once, and a better one waits for improve_freshness. */
        const struct rf_freshness freshness = least_fresh(thread);
        set_freshness(thread, rf_freshness_worst(thread->freshness, freshness));

        /* Free replaced catalogs before the commit. A patched (incrementally updated) ring shares
         * memory with its older version, which those catalogs hold. Until that version is freed,
         * the commit could not patch the ring again, and would have to rebuild it. */
        reclaim(thread);

        /* The first commit publishes the members. Only its outcome shows whether lookups still lack
         * some of them, so an improvement of the state needs a second commit. Both share the budget
         * of the round. */
        begin_round(thread, round_ns);
        publish_catalog(thread);
        improve_freshness(thread, freshness, round_ns);
        publish_catalog(thread);

        /* Requested rings follow the commits, so that watches do not wait for them. The commits and
         * update_rings may each build a slow ring, so each counts as progress. */
        record_progress(thread);
        update_rings(thread);
        record_progress(thread);

        /* A write completes only when lookups show it, so this follows all publications. */
        const uint64_t next_ns = report_catalog(thread);

        /* Housekeeping comes last, so that it delays neither the catalog nor those writes. */
        trim(thread);
        tick_sources(thread);
        const uint64_t wait_ms = thread->has_retired_catalog || thread->rings.is_waiting
                                     ? RECLAIM_INTERVAL_MS
                                     : TICK_INTERVAL_MS;
        rf_loop_wait(&thread->loop, fds, 1 + (size_t)thread->inputs_count,
                     rf_earlier(next_ns, rf_clock_ns() + wait_ms * RF_MS));
    }
    return nullptr;
}

int rf_reconciler_thread_new(struct rf_placement_spec default_spec, size_t rings_size_max,
                             const struct rf_log *log, struct rf_reconciler_thread **ret_thread,
                             struct rf_error *err)
{
    /* The Concurrency Kit structures in the publisher must be aligned to a cache line. */
    struct rf_reconciler_thread *thread =
        RF_MUST(aligned_alloc(alignof(struct rf_reconciler_thread), sizeof(*thread)));
    memset(thread, 0, sizeof(*thread));
    thread->reconciler.log = *log;
    thread->reconciler.default_spec = default_spec;
    pthread_mutex_init(&thread->notify_lock, nullptr); /* cannot fail with default attributes */
    struct rf_catalog *first = nullptr;
    int ret = rf_loop_open(&thread->loop, err);
    if (ret < 0) {
        goto fail;
    }
    ret = rf_member_table_new(default_spec, &thread->reconciler.table, err);
    if (ret < 0) {
        goto fail;
    }
    rf_member_table_cache_rings(thread->reconciler.table,
                                &(struct rf_ring_cache_config){.size_max = rings_size_max,
                                                               .large_points = LARGE_POINTS,
                                                               .wake_fd = thread->loop.wake_fd});
    thread->freshness = rf_freshness_of(RF_CLUSTER_UNAVAILABLE);
    (void)rf_member_table_set_freshness(thread->reconciler.table, thread->freshness);
    ret = rf_member_table_commit(thread->reconciler.table, &first, err);
    if (ret < 0) {
        goto fail;
    }
    RF_ASSERT(first != nullptr);
    thread->status = rf_status_snapshot_new();
    thread->transitions = rf_transitions_new(log);
    rf_publisher_init(&thread->publisher, &first->published);
    *ret_thread = thread;
    return 0;

fail:
    rf_member_table_free(thread->reconciler.table);
    rf_loop_close(&thread->loop);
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

struct rf_lease_writes *
rf_reconciler_thread_accept_writes(struct rf_reconciler_thread *thread,
                                   const struct rf_lease_writes_config *config)
{
    thread->writes = rf_lease_writes_new(config, &thread->reconciler, thread->loop.wake_fd);
    thread->writes_source = config->source;
    return thread->writes;
}

struct rf_counters_view rf_reconciler_thread_counters(const struct rf_reconciler_thread *thread)
{
    return (struct rf_counters_view){.info = rf_reconciler_counters_info,
                                     .counters = &thread->reconciler.counters,
                                     .count = RF_RECONCILER_COUNTERS_COUNT};
}

#define ROW(value, name, ...)                                      \
    [(value) - RF_FIRST_EXTERNAL_SOURCE] = {#name "_file_failing", \
                                            RF_METRIC_regfast_data_dir_failing, #name},
const struct rf_counter_info rf_source_file_counters_info[] = {RF_EXTERNAL_SOURCES(ROW)};

struct rf_counters_view
rf_reconciler_thread_file_counters(const struct rf_reconciler_thread *thread)
{
    return (struct rf_counters_view){.info = rf_source_file_counters_info,
                                     .counters = &thread->files_failing[RF_FIRST_EXTERNAL_SOURCE],
                                     .count = RF_EXTERNAL_SOURCES_COUNT};
}

struct rf_publisher *rf_reconciler_thread_publisher(struct rf_reconciler_thread *thread)
{
    return &thread->publisher;
}

struct rf_status_snapshot *rf_reconciler_thread_status(struct rf_reconciler_thread *thread)
{
    return thread->status;
}

struct rf_reconciler_progress
rf_reconciler_thread_progress(const struct rf_reconciler_thread *thread)
{
    return (struct rf_reconciler_progress){.round_ns = atomic_load(&thread->loop.progress_ns),
                                           .published_ns = atomic_load(&thread->published_ns),
                                           .ready_ns = atomic_load(&thread->ready_ns)};
}

bool rf_reconciler_thread_has_had_members(const struct rf_reconciler_thread *thread)
{
    return atomic_load(&thread->has_had_members);
}

void rf_reconciler_thread_set_stalled(struct rf_reconciler_thread *thread, bool is_stalled)
{
    atomic_store(&thread->is_stalled, is_stalled);
}

void rf_reconciler_thread_set_notify(struct rf_reconciler_thread *thread,
                                     void (*notify)(void *context), void *context)
{
    RF_LOCK(&thread->notify_lock);
    thread->notify = notify;
    thread->notify_context = context;
}

int rf_reconciler_thread_start(struct rf_reconciler_thread *thread,
                               struct rf_source *const *sources, size_t sources_count,
                               struct rf_error *err)
{
    RF_ASSERT(thread->inputs_count == 0);
    RF_ASSERT(sources_count >= 1 && sources_count <= RF_MEMBER_SOURCES_COUNT);
    for (size_t i = 0; i < sources_count; i++) {
        thread->reconciler.sources[i].source = sources[i];
        thread->inputs[thread->inputs_count++] = (struct input){.source = sources[i]};
    }
    rf_log_file_wake(thread->history_file);
    return rf_loop_start(&thread->loop, "reconciler", run, thread, err);
}

void rf_reconciler_thread_stop(struct rf_reconciler_thread *thread)
{
    rf_loop_stop(&thread->loop);
    thread->inputs_count = 0;
}

void rf_reconciler_thread_free(struct rf_reconciler_thread *thread)
{
    if (thread == nullptr) {
        return;
    }
    rf_reconciler_thread_stop(thread);
    rf_lease_writes_free(thread->writes);
    rf_log_file_close(thread->history_file);
    bool is_building = false;
    for (size_t i = 0; i < BUILDERS_COUNT; i++) {
        end_job(thread, &thread->builders[i]);
        if (thread->builders[i].job != nullptr) {
            (void)pthread_detach(thread->builders[i].thread); /* not joined, so it cannot fail */
            is_building = true;
        }
    }
    if (is_building) {
        /* The thread that builds a large ring still uses the member table, and may run for seconds.
         * Waiting for it would delay the process exit, so nothing is freed. */
        return;
    }
    rf_publisher_fini(&thread->publisher);
    rf_reconciler_fini(&thread->reconciler);
    rf_status_snapshot_free(thread->status);
    rf_member_table_free(thread->reconciler.table);
    rf_transitions_free(thread->transitions);
    pthread_mutex_destroy(&thread->notify_lock);
    rf_loop_close(&thread->loop);
    free(thread);
}
