/* SPDX-License-Identifier: MIT */
#include "client/c/replica/tracker.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "client/c/replica/moves.h"
#include "client/c/replica/private.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"
#include "core/base/scope.h"
#include "core/catalog/digest.h"

/* The replica's mutex guards the fields that change. */
struct regfast_tracker {
    struct rf_list_link link;
    struct rf_replica *replica;
    int fd;
    pid_t process; /* a forked child shares the timer, and must leave it alone */
    struct rf_moves moves;
    bool is_current;        /* as last reported */
    uint64_t periods_count; /* the replica's, as last reported */
    bool is_replaced;       /* in the last recorded view, another process has the id */
    char id[REGFAST_NAME_SIZE];
};

static bool is_current(const struct rf_replica *replica, uint64_t now_ns)
{
    return now_ns < atomic_load(&replica->current_until_ns);
}

static bool has_news(const struct regfast_tracker *tracker, uint64_t now_ns)
{
    return !rf_moves_is_empty(&tracker->moves) ||
           tracker->periods_count != tracker->replica->periods_count ||
           tracker->is_current != is_current(tracker->replica, now_ns);
}

/* Makes the descriptor readable as soon as there is news, and unreadable until then. */
static void arm(const struct regfast_tracker *tracker, uint64_t now_ns)
{
    struct itimerspec timer = {};
    if (has_news(tracker, now_ns)) {
        timer.it_value.tv_nsec = 1;
    } else if (tracker->is_current) {
        timer.it_value = rf_clock_timespec(atomic_load(&tracker->replica->current_until_ns));
    }
    if (tracker->process == getpid()) {
        (void)timerfd_settime(tracker->fd, TFD_TIMER_ABSTIME, &timer, nullptr); /* cannot fail */
    }
}

/* A view in which another process has the id counts as one without keys. */
static void record(struct regfast_tracker *tracker, const struct rf_view *before,
                   const struct rf_view *after)
{
    const struct rf_member *member =
        after->group == nullptr ? nullptr
                                : rf_group_member(after->group, rf_slice_text(tracker->id));
    const bool is_replaced =
        member != nullptr &&
        regfast_is_replaced(tracker->replica->group, tracker->id, member->addr) == 1;
    rf_moves_add(&tracker->moves, tracker->id, tracker->is_replaced ? nullptr : before,
                 is_replaced ? nullptr : after);
    tracker->is_replaced = is_replaced;
}

/* ---- for the writer ---- */

void rf_trackers_record(struct rf_replica *replica, const struct rf_view *next)
{
    RF_LIST_EACH(tracker, &replica->trackers, struct regfast_tracker, link) {
        record(tracker, rf_replica_view(replica), next);
    }
}

static bool has_deferred_change(const struct rf_replica *replica, const char *id)
{
    const struct rf_group *group = rf_replica_view(replica)->group;
    const struct rf_member *published =
        group == nullptr ? nullptr : rf_group_member(group, rf_slice_text(id));
    const struct rf_member *received = rf_member_table_find(replica->table, replica->group, id);
    if (received == nullptr) {
        return published != nullptr;
    }
    return published == nullptr || rf_digest_member(published) != rf_digest_member(received);
}

bool rf_trackers_would_miss(struct rf_replica *replica, const struct rf_wire_watch_reply *page)
{
    pthread_mutex_lock(&replica->mutex);
    const bool is_tracked = replica->trackers.first != nullptr;
    pthread_mutex_unlock(&replica->mutex);
    struct rf_wire_cursor changes = page->changes;
    struct rf_wire_member change;
    while (is_tracked && replica->is_deferred && rf_wire_watch_next(&changes, &change)) {
        if (has_deferred_change(replica, change.member.id)) {
            return true;
        }
    }
    return false;
}

void rf_replica_renew(struct rf_replica *replica, uint64_t until_ns)
{
    RF_LOCK(&replica->mutex);
    const uint64_t now_ns = rf_clock_ns();
    if (until_ns == 0 || replica->refusal[0] != '\0' || replica->status.error != 0) {
        atomic_store(&replica->current_until_ns, 0);
        replica->is_unbroken = false;
    } else if (replica->is_accepted && !replica->is_updating && !replica->is_deferred) {
        if (now_ns < until_ns) {
            /* During a pause of this process, the updates have waited in the socket. */
            replica->periods_count += !is_current(replica, now_ns) && !replica->is_unbroken;
            replica->is_unbroken = true;
        }
        atomic_store(&replica->current_until_ns, until_ns);
    }
    RF_LIST_EACH(tracker, &replica->trackers, struct regfast_tracker, link) {
        arm(tracker, now_ns);
    }
}

/* ---- for the application ---- */

int rf_tracker_new(struct rf_replica *replica, const char *id, struct regfast_tracker **ret_tracker)
{
    const int fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    struct regfast_tracker *tracker = malloc(sizeof(*tracker));
    if (tracker == nullptr) {
        (void)close(fd);
        return -ENOMEM;
    }
    *tracker = (struct regfast_tracker){.replica = replica, .fd = fd, .process = getpid()};
    RF_ASSERT(strlen(id) < sizeof(tracker->id));
    strcpy(tracker->id, id);
    pthread_mutex_lock(&replica->mutex); /* also keeps the writer from retiring the view */
    tracker->periods_count = replica->periods_count;
    record(tracker, nullptr, rf_replica_view(replica));
    rf_list_append(&replica->trackers, &tracker->link);
    arm(tracker, rf_clock_ns());
    pthread_mutex_unlock(&replica->mutex);
    *ret_tracker = tracker;
    return 0;
}

void regfast_tracker_free(struct regfast_tracker *tracker)
{
    RF_DEFER_CANCELLATION();
    /* In a forked child the mutex may be locked for ever, and the descriptor closed and reused. */
    if (tracker == nullptr || tracker->process != getpid()) {
        return;
    }
    pthread_mutex_lock(&tracker->replica->mutex);
    rf_list_remove(&tracker->replica->trackers, &tracker->link);
    pthread_mutex_unlock(&tracker->replica->mutex);
    rf_moves_clear(&tracker->moves);
    (void)close(tracker->fd);
    free(tracker);
}

int regfast_tracker_fd(const struct regfast_tracker *tracker)
{
    return tracker == nullptr             ? -EINVAL
           : tracker->process != getpid() ? REGFAST_EFORKED
                                          : tracker->fd;
}

static int take_news(struct regfast_tracker *tracker, uint64_t now_ns,
                     struct regfast_moves **ret_moves)
{
    const struct rf_replica *replica = tracker->replica;
    struct regfast_moves *moves = rf_moves_take(&tracker->moves);
    if (moves == nullptr) {
        return -ENOMEM;
    }
    moves->is_current = is_current(replica, now_ns);
    moves->was_stale =
        replica->periods_count != tracker->periods_count && replica->periods_count > 1;
    moves->fencing_token = rf_replica_view(replica)->fencing_token;
    tracker->is_current = moves->is_current;
    tracker->periods_count = replica->periods_count;
    *ret_moves = moves;
    return 1;
}

int regfast_tracker_next(struct regfast_tracker *tracker, struct regfast_moves **ret_moves)
{
    RF_DEFER_CANCELLATION();
    if (tracker == nullptr || ret_moves == nullptr) {
        return -EINVAL;
    }
    if (tracker->process != getpid()) {
        return REGFAST_EFORKED;
    }
    RF_LOCK(&tracker->replica->mutex);
    const uint64_t now_ns = rf_clock_ns();
    const int code = has_news(tracker, now_ns) ? take_news(tracker, now_ns, ret_moves) : 0;
    arm(tracker, now_ns);
    return code;
}
