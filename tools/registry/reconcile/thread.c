/* SPDX-License-Identifier: MIT */
#include "tools/registry/reconcile/thread.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/catalog/catalog.h"
#include "tools/registry/reconcile/reconciler.h"
#include "tools/registry/source/gossip_metrics.h"

enum {
    RECLAIM_INTERVAL_MS = 5,  /* readers leave their sections within microseconds */
    RETRY_INTERVAL_MS = 1000, /* memory was short */
    ROOM_INTERVAL_MS = 10000, /* members were refused for a limit */
    METRICS_INTERVAL_MS = 1000,
    CUT_OFF_MS_MAX = 5 * 60 * 1000, /* what was so before is given out for no longer */

    /* A publication follows after so many events at the latest, however fast more arrive: as many
     * as gossip queues. */
    EVENTS_PER_CATALOG_MAX = RF_GOSSIP_EVENTS_MAX,

    /* The ring of a group with more points is made by a thread of its own: here it would keep the
     * news of all other groups for more than some 30 ms. */
    LARGE_POINTS = 256 * 1024,
};

struct rf_reconciler_thread {
    struct rf_publisher publisher;
    struct rf_reconciler reconciler;
    struct rf_history history;
    struct rf_status_snapshot *board;
    struct rf_gossip_metrics metrics;
    uint64_t metrics_at_ns;   /* when they are copied again */
    struct rf_gossip *gossip; /* borrowed; NULL: not running */
    bool has_joined;          /* as RF_GOSSIP_EVENT_JOINED says */
    uint64_t cut_off_ns;      /* as events say */
    pthread_t thread;
    int stop_fd;
    atomic_bool has_members;
    _Atomic(uint64_t) moved_ns;
    pthread_mutex_t notify_lock; /* held while notify runs, once for each catalog */
    void (*notify)(void *context);
    void *notify_context;
    bool is_incomplete;           /* memory was short: the whole list is wanted */
    uint64_t list_at_ns;          /* it is not taken before */
    uint64_t room_at_ns;          /* nor is it to look whether there is room now */
    bool is_commit_wanted;        /* the member table may have changes that are not in a catalog */
    uint64_t commit_at_ns;        /* memory was short: no catalog is tried before */
    bool is_retired;              /* a retired catalog waits for its readers */
    struct rf_large_group *large; /* is being made; NULL: none is */
    pthread_t large_thread;
    int large_fd;         /* readable when it is made */
    uint64_t large_at_ns; /* memory was short: none is taken before */
    uint64_t trim_at_ns;  /* 0: nothing was published since the last time */
};

static void take_whole_list(struct rf_reconciler_thread *thread)
{
    struct rf_gossip_members *members = NULL;
    uint64_t now_ns = rf_clock_ns();
    uint64_t list_at_ns = thread->is_incomplete ? thread->list_at_ns : thread->room_at_ns;
    if (now_ns < list_at_ns) {
        return;
    }
    thread->list_at_ns = now_ns + RETRY_INTERVAL_MS * RF_MS;
    thread->room_at_ns = now_ns + ROOM_INTERVAL_MS * RF_MS;
    if (rf_gossip_members(thread->gossip, &members) < 0) {
        return; /* it is tried again */
    }
    thread->is_incomplete =
        !rf_reconciler_apply(&thread->reconciler, RF_GOSSIP_EVENT_RESYNC, members);
    thread->is_commit_wanted = true;
    rf_gossip_members_free(members);
}

static enum rf_cluster_state current_cluster_state(const struct rf_reconciler_thread *thread)
{
    if (thread->cut_off_ns != 0) {
        return rf_clock_boot_ns() - thread->cut_off_ns < CUT_OFF_MS_MAX * RF_MS
                   ? RF_CLUSTER_ISOLATED
                   : RF_CLUSTER_UNAVAILABLE;
    }
    return thread->has_joined ? RF_CLUSTER_CONNECTED : RF_CLUSTER_JOINING;
}

static void look_at_cluster_state(struct rf_reconciler_thread *thread)
{
    static const char *const texts[] = {
        [RF_CLUSTER_CONNECTED] = "clients get current answers",
        [RF_CLUSTER_JOINING] = "groups that are not known here are unavailable",
        [RF_CLUSTER_ISOLATED] =
            ("hardly any member answers this registry: for five minutes clients get "
             "what was so before, marked as stale"),
        [RF_CLUSTER_UNAVAILABLE] =
            "still hardly any member answers: clients get no answers here any more",
    };
    const enum rf_cluster_state cluster_state = current_cluster_state(thread);
    if (rf_member_table_set_cluster_state(thread->reconciler.table, cluster_state)) {
        rf_log(&thread->reconciler.log,
               cluster_state == RF_CLUSTER_CONNECTED ? RF_LOG_INFO : RF_LOG_WARN,
               "cluster_state=%s text=\"%s\"", rf_cluster_state_name(cluster_state),
               texts[cluster_state]);
        thread->is_commit_wanted = true;
    }
}

static void take_events(struct rf_reconciler_thread *thread)
{
    for (int i = 0; i < EVENTS_PER_CATALOG_MAX; i++) {
        struct rf_gossip_event *event = rf_gossip_event_next(thread->gossip);
        if (event == NULL) {
            return;
        }
        if (!rf_reconciler_apply(&thread->reconciler, event->kind, &event->members)) {
            thread->is_incomplete = true;
        } else if (event->kind == RF_GOSSIP_EVENT_RESYNC) {
            thread->is_incomplete = false;
        }
        thread->has_joined |= event->kind == RF_GOSSIP_EVENT_JOINED;
        thread->cut_off_ns = event->cut_off_ns;
        if (event->kind == RF_GOSSIP_EVENT_NAME_LOST) {
            (void)kill(getpid(), RF_SIGNAL_NAME_LOST); /* one may always signal oneself */
        }
        thread->is_commit_wanted = true;
        rf_gossip_event_free(event);
    }
}

static void log_failure(const struct rf_reconciler_thread *thread, const char *what,
                        const struct rf_error *err)
{
    rf_log(&thread->reconciler.log, RF_LOG_ERROR,
           "catalog_%s error=\"%s\" text=\"clients get older answers; the next try is in %d ms\"",
           what, err->text, RETRY_INTERVAL_MS);
}

static void publish_catalog(struct rf_reconciler_thread *thread)
{
    struct rf_error err = {0};
    struct rf_catalog *catalog = NULL;
    const struct rf_log *log = &thread->reconciler.log;
    int ret = rf_member_table_commit(thread->reconciler.table, &catalog, &err);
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
    rf_reconciler_note_placements(&thread->reconciler, before, catalog);
    rf_history_add(&thread->history, before, catalog, rf_clock_ns());
    rf_status_snapshot_post_history(thread->board, &thread->history);
    rf_publish(&thread->publisher, &catalog->published);
    thread->is_retired = true;
    thread->trim_at_ns = rf_clock_ns() + RF_MEMBER_TABLE_TRIM_AFTER_MS * RF_MS;
    (void)pthread_mutex_lock(&thread->notify_lock); /* cannot fail: it is not held here */
    if (thread->notify != NULL) {
        thread->notify(thread->notify_context);
    }
    (void)pthread_mutex_unlock(&thread->notify_lock);
}

/* ---- large groups ---- */

static void *make_large(void *context)
{
    struct rf_reconciler_thread *thread = context;
    rf_large_group_build(thread->large);
    int ret = eventfd_write(thread->large_fd, 1);
    RF_ASSERT(ret == 0);
    return NULL;
}

static void begin_large(struct rf_reconciler_thread *thread)
{
    if (thread->large != NULL || rf_clock_ns() < thread->large_at_ns) {
        return;
    }
    thread->large = rf_large_group_take(thread->reconciler.table);
    if (thread->large == NULL) {
        return;
    }
    if (pthread_create(&thread->large_thread, NULL, make_large, thread) != 0) {
        (void)make_large(thread); /* others have to wait, then */
        thread->large_thread = pthread_self();
        return;
    }
    (void)pthread_setname_np(thread->large_thread, "rf-large-group"); /* only a name */
}

static void end_large(struct rf_reconciler_thread *thread)
{
    RF_ASSERT(thread->large != NULL); /* large_fd is written once for each group */
    struct rf_error err = {0};
    eventfd_t made;
    if (!pthread_equal(thread->large_thread, pthread_self())) {
        int ret = pthread_join(thread->large_thread, NULL);
        RF_ASSERT(ret == 0);
    }
    (void)eventfd_read(thread->large_fd, &made); /* it is readable: the thread has ended */
    if (rf_large_group_end(thread->reconciler.table, thread->large, &err) < 0) {
        log_failure(thread, "incomplete", &err);
        thread->large_at_ns = rf_clock_ns() + RETRY_INTERVAL_MS * RF_MS;
    }
    thread->large = NULL;
    thread->is_commit_wanted = true;
}

static void copy_metrics(struct rf_reconciler_thread *thread)
{
    uint64_t now_ns = rf_clock_ns();
    if (now_ns >= thread->metrics_at_ns) {
        thread->metrics_at_ns = now_ns + METRICS_INTERVAL_MS * RF_MS;
        rf_gossip_metrics_copy(&thread->metrics, thread->gossip);
    }
}

/* mimalloc returns freed memory to the kernel only during later allocations, which an idle registry
 * does not make. Weak: builds with a sanitizer, and the tests, have another allocator. */
__attribute__((weak, visibility("default"))) void mi_collect(bool force);

static void trim(struct rf_reconciler_thread *thread)
{
    if (thread->trim_at_ns != 0 && !thread->is_retired && rf_clock_ns() >= thread->trim_at_ns) {
        thread->trim_at_ns = 0;
        rf_member_table_trim(thread->reconciler.table);
        if (mi_collect != NULL) {
            mi_collect(true);
        }
    }
}

static int poll_timeout_ms(const struct rf_reconciler_thread *thread)
{
    if (thread->is_retired) {
        return RECLAIM_INTERVAL_MS;
    }
    return thread->is_incomplete || thread->is_commit_wanted ? RETRY_INTERVAL_MS
                                                             : METRICS_INTERVAL_MS;
}

static void *run(void *context)
{
    struct rf_reconciler_thread *thread = context;
    struct pollfd fds[] = {
        {.fd = rf_gossip_event_fd(thread->gossip), .events = POLLIN},
        {.fd = thread->stop_fd, .events = POLLIN},
        {.fd = thread->large_fd, .events = POLLIN},
    };
    for (;;) {
        int ready = poll(fds, sizeof(fds) / sizeof(fds[0]), poll_timeout_ms(thread));
        RF_ASSERT(ready >= 0 || errno == EINTR || errno == ENOMEM);
        if (ready > 0 && (fds[1].revents & POLLIN) != 0) {
            return NULL;
        }
        if (ready > 0 && (fds[2].revents & POLLIN) != 0) {
            end_large(thread);
        }
        take_events(thread);
        look_at_cluster_state(thread);
        copy_metrics(thread);
        if (thread->is_incomplete || thread->reconciler.wants_list) {
            take_whole_list(thread);
        }
        rf_reconciler_update_panic(&thread->reconciler);
        if (thread->is_commit_wanted && rf_clock_ns() >= thread->commit_at_ns) {
            publish_catalog(thread);
        }
        thread->is_retired = rf_publisher_reclaim(&thread->publisher);
        begin_large(thread); /* in the memory of the ring that was just freed */
        trim(thread);
        if (thread->has_joined && !thread->is_commit_wanted && thread->large == NULL) {
            atomic_store(&thread->has_members, true);
        }
        atomic_store(&thread->moved_ns, rf_clock_ns());
    }
}

int rf_reconciler_thread_new(struct rf_placement_spec default_spec, bool is_to_join,
                             const struct rf_log *log, struct rf_reconciler_thread **ret_thread,
                             struct rf_error *err)
{
    /* The catalog's readers rely on cache-line alignment of what ck embeds. */
    struct rf_reconciler_thread *thread = NULL;
    if (posix_memalign((void **)&thread, 64, sizeof(*thread)) != 0) {
        return rf_error_set(err, -ENOMEM, "publisher: out of memory");
    }
    memset(thread, 0, sizeof(*thread));
    thread->reconciler.log = *log;
    thread->reconciler.default_spec = default_spec;
    rf_gossip_metrics_init(&thread->metrics);
    (void)pthread_mutex_init(&thread->notify_lock, NULL); /* cannot fail with default attributes */
    struct rf_catalog *first = NULL;
    int ret;
    thread->large_fd = -1;
    thread->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (thread->stop_fd < 0) {
        ret = rf_error_set(err, -errno, "publisher: eventfd: %s", strerror(errno));
        goto fail;
    }
    thread->large_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (thread->large_fd < 0) {
        ret = rf_error_set(err, -errno, "publisher: eventfd: %s", strerror(errno));
        goto fail;
    }
    ret = rf_member_table_new(default_spec, &thread->reconciler.table, err);
    if (ret < 0) {
        goto fail;
    }
    rf_member_table_set_large(thread->reconciler.table, LARGE_POINTS);
    thread->board = rf_status_snapshot_new();
    if (thread->board == NULL) {
        ret = rf_error_set(err, -ENOMEM, "publisher: out of memory");
        goto fail;
    }
    thread->has_joined = !is_to_join;
    (void)rf_member_table_set_cluster_state(thread->reconciler.table,
                                            current_cluster_state(thread));
    ret = rf_member_table_commit(thread->reconciler.table, &first, err);
    if (ret < 0) {
        goto fail;
    }
    RF_ASSERT(first != NULL);
    rf_publisher_init(&thread->publisher, &first->published);
    *ret_thread = thread;
    return 0;

fail:
    rf_status_snapshot_free(thread->board);
    rf_member_table_free(thread->reconciler.table);
    if (thread->stop_fd >= 0) {
        (void)close(thread->stop_fd); /* an eventfd has nothing to lose */
    }
    if (thread->large_fd >= 0) {
        (void)close(thread->large_fd);
    }
    free(thread);
    return ret;
}

struct rf_counters_view rf_reconciler_thread_counters(const struct rf_reconciler_thread *thread)
{
    return (struct rf_counters_view){.info = rf_reconciler_counters_info,
                                     .counters = &thread->reconciler.counters,
                                     .count = RF_RECONCILER_COUNTERS_COUNT};
}

struct rf_counters_view
rf_reconciler_thread_gossip_counters(const struct rf_reconciler_thread *thread)
{
    return rf_gossip_metrics_view(&thread->metrics);
}

struct rf_publisher *rf_reconciler_thread_publisher(struct rf_reconciler_thread *thread)
{
    return &thread->publisher;
}

struct rf_status_snapshot *rf_reconciler_thread_board(struct rf_reconciler_thread *thread)
{
    return thread->board;
}

void rf_reconciler_thread_set_notify(struct rf_reconciler_thread *thread,
                                     void (*notify)(void *context), void *context)
{
    (void)pthread_mutex_lock(&thread->notify_lock);
    thread->notify = notify;
    thread->notify_context = context;
    (void)pthread_mutex_unlock(&thread->notify_lock);
}

int rf_reconciler_thread_start(struct rf_reconciler_thread *thread, struct rf_gossip *gossip,
                               struct rf_error *err)
{
    RF_ASSERT(thread->gossip == NULL);
    thread->gossip = gossip;
    int code = pthread_create(&thread->thread, NULL, run, thread);
    if (code != 0) {
        thread->gossip = NULL;
        return rf_error_set(err, -code, "publisher thread: %s", strerror(code));
    }
    (void)pthread_setname_np(thread->thread, "rf-reconciler"); /* only a name */
    return 0;
}

bool rf_reconciler_thread_has_members(struct rf_reconciler_thread *thread)
{
    return atomic_load(&thread->has_members);
}

uint64_t rf_reconciler_thread_moved_ns(struct rf_reconciler_thread *thread)
{
    return atomic_load(&thread->moved_ns);
}

void rf_reconciler_thread_stop(struct rf_reconciler_thread *thread)
{
    if (thread->gossip == NULL) {
        return;
    }
    int ret = eventfd_write(thread->stop_fd, 1);
    RF_ASSERT(ret == 0);
    ret = pthread_join(thread->thread, NULL);
    RF_ASSERT(ret == 0);
    thread->gossip = NULL;
}

void rf_reconciler_thread_free(struct rf_reconciler_thread *thread)
{
    if (thread == NULL) {
        return;
    }
    rf_reconciler_thread_stop(thread);
    if (thread->large != NULL) {
        /* Another thread uses it, and may need seconds: the end must not wait for that. Without a
         * thread of its own the group was made by ours, which has been joined. */
        if (!pthread_equal(thread->large_thread, thread->thread)) {
            (void)pthread_detach(thread->large_thread); /* it was not joined, so this cannot fail */
        }
        return;
    }
    rf_publisher_fini(&thread->publisher);
    rf_status_snapshot_free(thread->board);
    rf_member_table_free(thread->reconciler.table);
    (void)pthread_mutex_destroy(&thread->notify_lock);
    (void)close(thread->stop_fd); /* an eventfd has nothing to lose */
    (void)close(thread->large_fd);
    free(thread);
}
