/* SPDX-License-Identifier: MIT
 *
 * watches.h - who watches which group on a worker, and who is to be told.
 *
 * Whoever publishes wakes the workers that have watchers (rf_server_notify). A worker looks which
 * of the watched groups have changed. Their watchers are then due: they stand in a queue. What a
 * watcher is told is the business of its protocol. It takes the watch whose turn it is
 * (rf_watcher_first), and reports when it has told it (rf_watch_told).
 *
 * Threads: one; rf_watches_are_there is for any.
 */
#ifndef RF_NET_SERVICE_WATCHES_H
#define RF_NET_SERVICE_WATCHES_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/catalog/catalog.h"
#include "core/wire/wire.h"
#include "net/service/counters.h"

enum {
    RF_WATCHES_CONNECTION_MAX = 256, /* of one connection: some 100 KiB */
    RF_WATCHES_WORKER_MAX = 262144,  /* of one worker: some 100 MiB */
    RF_WATCH_WINDOW_MS_MIN = 50,     /* between two updates of a group */
    RF_WATCH_WINDOW_MS_MAX = 1000,   /* while changes do not stop */
    /* After a look at the groups that are watched, pause so long for each: a tenth of the time
     * goes into looking at most, however many are watched and however often somebody publishes. */
    RF_WATCH_LOOK_NS = 1000,
    /* Groups that are looked at, and watches found to be due, in one round: some 100 us. The look
     * goes on in the next one. */
    RF_WATCH_LOOK_ROUND_MAX = 1024,
};

struct rf_watched;

/* A group that one watcher watches: the first field of what a protocol keeps of it. All fields are
 * private. */
struct rf_watch {
    struct rf_watcher *watcher;
    struct rf_watched *group;
    bool is_due;                    /* which list of its watcher it is in */
    struct rf_list_link in_watcher; /* watcher->due or ->others */
    struct rf_list_link in_group;   /* among the watches of its group */
};

/* One that watches groups, embedded in a connection. Zeroed: it watches none. */
struct rf_watcher {
    struct rf_list due;           /* its watches that have something to tell, in order */
    struct rf_list others;        /* and those that have not */
    struct rf_list_link in_queue; /* of the watchers that are due */
    bool is_queued;
    uint16_t count; /* of its watches */
    /* Set by a route: close the connection if the client's machine acknowledges no bytes for this
     * long. The connection tells the kernel, and sets it back to 0. */
    uint16_t silence_max_s;
};

/* Of one worker. */
struct rf_watches {
    struct rf_server_counters *counters;
    struct rf_hash_table groups; /* that are watched, by name */
    uint64_t hash_seed;
    size_t count;         /* of watches */
    struct rf_list queue; /* watchers that are due, in order */
    /* The earliest end of a window that something waits for; UINT64_MAX: none. */
    uint64_t window_ns;
    uint64_t look_ns; /* no look before */
    /* All groups. While a look is under way: the next of them, and the next watch of the one before
     * it, which has changed. */
    struct rf_list look;
    struct rf_watched *look_at;
    struct rf_watch *look_watch;
    _Atomic(bool) are_there; /* count > 0, for those who publish */
};

void rf_watches_init(struct rf_watches *watches, struct rf_server_counters *counters);
void rf_watches_fini(struct rf_watches *watches); /* all watches have ended */

/* Whether a worker has to be woken for what was published just now. Threads: any. */
bool rf_watches_are_there(const struct rf_watches *watches);

/*
 * A client watches a group from now on; it is due at once. An empty name means all groups.
 * Ownership: `watch` is at the beginning of a block from malloc, which rf_watches_end frees. After
 *            an error it stays the caller's.
 * Errors:    RF_ELIMIT a limit above; -ENOMEM.
 */
RF_NODISCARD int rf_watch_start(struct rf_watches *watches, struct rf_watcher *watcher,
                                struct rf_watch *watch, struct rf_slice group,
                                struct rf_error *err);

/* Ends one watch, and frees it. */
void rf_watch_end(struct rf_watches *watches, struct rf_watch *watch);

/* Ends all watches of a watcher, and frees them. */
void rf_watches_end(struct rf_watches *watches, struct rf_watcher *watcher);

/* Something was published: rf_watches_look has something to do, as soon as it may. */
void rf_watches_published(struct rf_watches *watches);

/* Looks for groups that have changed, or goes on with that. Call once in a round. */
void rf_watches_look(struct rf_watches *watches, const struct rf_catalog *catalog, uint64_t now_ns);

/* When there is something to look for, or a watcher to be told: 0 at once, UINT64_MAX: not until
 * something happens. */
uint64_t rf_watches_deadline_ns(const struct rf_watches *watches);

/* Takes the next watcher that is due out of the queue. NULL: none is. */
struct rf_watcher *rf_watches_take(struct rf_watches *watches);

/* All that a watcher was told is sent: if it is due, it is queued again. */
void rf_watches_resume(struct rf_watches *watches, struct rf_watcher *watcher);

/* ---- for the protocol ---- */

/* The watch of a watcher whose turn it is to be told; NULL: none is due. */
static inline struct rf_watch *rf_watcher_first(const struct rf_watcher *watcher)
{
    return RF_LIST_FIRST(&watcher->due, struct rf_watch, in_watcher);
}

/* The version whose change makes a watch of that name due; 0: there is no such group. */
uint64_t rf_watched_version(const struct rf_catalog *catalog, struct rf_slice name);

/* The group of a watch; NULL: it does not exist. */
const struct rf_group *rf_watch_group(const struct rf_watch *watch,
                                      const struct rf_catalog *catalog);

/* Where a protocol keeps what others who watch the same group need, too: a block from malloc, which
 * is freed when nobody watches the group any more, or NULL. Returns NULL if there are no others. */
void **rf_watch_kept(const struct rf_watch *watch);

/* The client has learned of `group` (may be NULL) outside its turn. */
void rf_watch_knows(const struct rf_watch *watch, const struct rf_group *group);

/* The watch whose turn it was knows `group` now, as far as it fit the page that was written.
 * `is_more`: the rest follows when that page is sent. */
void rf_watch_told(struct rf_watches *watches, struct rf_watch *watch, const struct rf_group *group,
                   bool is_more);

#endif
