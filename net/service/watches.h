/* SPDX-License-Identifier: MIT
 *
 * watches.h - the watches of one worker, and the order in which they are notified.
 *
 * A "watcher" is a connection that has watches. A watch is "due" when its client must be sent an
 * update, which consists of one or more "pages". A "round" is one iteration of the worker's event
 * loop. Points in time are from rf_clock_ns.
 *
 * The publisher wakes the workers that have watches (rf_server_notify). A worker then finds the
 * changed groups in the catalog's journal, and puts each into a "lane", by the CPU time that its
 * watchers cost. A lane makes a "pass" over its groups: their watches become due, a few per round,
 * and their watchers are queued. The protocol takes the next due watch (rf_watch_first_due), writes
 * a page, and reports it (rf_watch_notified). The lane then pauses for as long as rf_pace_ns asks,
 * which is not at all while the work is light.
 *
 * Threads: one, except for rf_watches_are_active.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/catalog/catalog.h"
#include "core/wire/wire.h"
#include "net/service/counters.h"

constexpr int RF_WATCHES_CONNECTION_MAX = 256; /* per connection: about 100 KiB */
constexpr int RF_WATCHES_WORKER_MAX = 262144;  /* per worker: about 100 MiB */
constexpr int RF_WATCH_ROUND_MAX = 16;         /* watches that get a page per round: about 100 us */
constexpr int RF_WATCH_LANES = 3;              /* one each for cheap, medium and expensive groups */
/* Pause after a scan of all watched groups, per group. It limits scanning to a tenth of the
 * worker's time, whatever the number of groups and the rate of changes. */
constexpr int RF_WATCH_SCAN_NS = 1000;
/* Groups and watches that a scan visits per round, about 100 us. It continues in the next
 * round. */
constexpr int RF_WATCH_SCAN_ROUND_MAX = 1024;

struct rf_watched; /* a watched group, which need not exist; private to watches.c */

/* One watcher's watch of one group. It is the first field of the protocol's own struct. All fields
 * are private. */
struct rf_watch {
    struct rf_client_state *client_state;
    struct rf_watched *group;
    bool is_due;
    uint8_t lane; /* the index of the lane that last made it due; RF_WATCH_LANES: none has yet */
    struct rf_list_link in_client_state; /* in `due_watches` if `is_due`, else `other_watches` */
    struct rf_list_link in_group;        /* in the list of all watches of `group` */
};

/* What the service layer keeps for one connection: its watches, its leases, and the facts that rank
 * it for eviction. It is embedded in the connection, and starts zeroed. */
struct rf_client_state {
    struct rf_list due_watches;   /* in the order in which they get a page */
    struct rf_list other_watches; /* the watches that are not due */
    struct rf_list_link in_queue; /* in rf_watches.queue */

    /* The leases that are tied to this connection, so that its close is reported to the lease table
     * (write/held.h). NULL: none. */
    struct rf_held_lease *held_leases;

    bool is_closed_by_client; /* the connection has received a FIN or RST */
    uint16_t watches_count;   /* in both lists */

    /* Private to the binary protocol. They are here because they fit into what would be padding. */
    uint8_t binary_phase;  /* expects the preface or requests, or is closing; see binary.c */
    bool awaits_ring;      /* The last lookup found that its group's ring is not built yet. */
    uint16_t ring_since_s; /* when `awaits_ring` became true, modulo 2^16 */

    /* These decide which connections are closed when buffers run short, or at the connection limit.
     * The flags record authorized requests (rf_note_access), and are never cleared. */
    uint32_t buffered_size; /* bytes of the worker's buffer pool that the protocol holds */
    bool has_token : 1;     /* A request that is not public had a valid token. */
    /* `has_token`, or a request without a token was authorized for an access other than
     * RF_ACCESS_PUBLIC and RF_ACCESS_MONITOR. */
    bool is_granted : 1;
    bool is_writer;  /* A request was authorized to write a lease. */
    bool is_monitor; /* A request was authorized to read metrics or status. */

    /* These decide when a connection that no longer renews is closed (write/write.h). */
    bool has_new_lease; /* A PUT has ended, so the worker must recompute rf_writes_leases_end_ns. */
    uint16_t writes_count; /* writes that have started and not ended */

    /* The latest end of a TTL among the PUTs here whose leases are not in `held_leases`. 0: there
     * was no such PUT. */
    uint64_t unheld_leases_end_ns;
};

/* The changed groups of similar cost. They share a pause, and never wait for another lane. */
struct rf_watch_lane {
    struct rf_list groups; /* changed groups that no pass has taken yet, oldest change first */
    size_t groups_count;   /* the length of `groups` */
    size_t groups_left;    /* how many groups, from the front, the current pass has yet to take */
    struct rf_watch *next; /* the next watch of the group that was taken last; NULL: it is done */

    /* How many watches of the group that was taken last the pass has yet to visit. Any further
     * watches began after the group's change. */
    size_t watches_left;

    uint64_t ready_ns; /* earliest time of the next pass */
};

/* A page that was written, and whose CPU time rf_watches_charge has yet to report. */
struct rf_watch_charge {
    struct rf_watched *group; /* NULL: no longer watched */
    uint8_t lane;             /* the index of the lane that pays for the page */
};

/* Per worker. */
struct rf_watches {
    struct rf_server_counters *counters;
    struct rf_hash_table groups; /* struct rf_watched, by name */
    size_t count;                /* the number of watches on all connections */
    struct rf_list queue;        /* rf_client_state of the watchers that wait for a page */
    struct rf_watch_lane lanes[RF_WATCH_LANES];
    struct rf_watch_charge charges[RF_WATCH_ROUND_MAX];
    size_t charges_count;
    bool has_new_catalog; /* A catalog was published, and its journal has not been read yet. */

    /* What the catalog had when its journal was last read. A change of `freshness`, `was_stalled`
     * or `had_groups` can affect every group, but the journal does not record it, so it sets
     * `needs_scan`. */
    uint64_t journal_count; /* changes that the journal had recorded in total */
    struct rf_freshness freshness;
    bool was_stalled; /* rf_catalog_is_stalled */
    bool had_groups;  /* The catalog was not empty. */

    /* A "scan" checks all watched groups, if the journal does not tell which have changed. */
    bool needs_scan;
    uint64_t scan_ns;              /* earliest time of the next scan */
    struct rf_list scan;           /* all watched groups, in the order of a scan */
    struct rf_watched *scan_group; /* the next group to check; NULL: no scan is in progress */

    _Atomic(bool) are_active; /* count > 0, read by the publisher */
};

void rf_watches_init(struct rf_watches *watches, struct rf_server_counters *counters);
void rf_watches_fini(struct rf_watches *watches); /* all watches have ended */

/* Whether the worker must be woken for a catalog that was just published. Threads: any. */
bool rf_watches_are_active(const struct rf_watches *watches);

/*
 * Starts a watch, which is due at once. An empty name watches all groups.
 * Ownership: `watch` is the start of a block from malloc, which is freed when the watch ends. After
 *            an error it stays the caller's.
 * Errors:    RF_ELIMIT too many watches on the connection or worker; -ENOMEM.
 */
[[nodiscard]] int rf_watch_start(struct rf_watches *watches, struct rf_client_state *client_state,
                                 struct rf_watch *watch, struct rf_slice group,
                                 struct rf_error *err);

/* Ends one watch, and frees it. */
void rf_watch_end(struct rf_watches *watches, struct rf_watch *watch);

/* Ends all watches of a watcher, and frees them. */
void rf_watches_end(struct rf_watches *watches, struct rf_client_state *client_state);

/* Call it after a catalog was published. The next rf_watches_scan then looks for its changes. */
void rf_watches_published(struct rf_watches *watches);

/* Finds changed groups, and makes up to RF_WATCH_ROUND_MAX watches due. Call it once per round. */
void rf_watches_scan(struct rf_watches *watches, const struct rf_catalog *catalog, uint64_t now_ns);

/* Reports the CPU time of the pages since the last call, including their sends. It is divided
 * evenly among them, and decides the pauses of their lanes. */
void rf_watches_charge(struct rf_watches *watches, uint64_t cost_ns, uint64_t now_ns);

/* When there is next a scan or a notification to do. 0: now; UINT64_MAX: none is scheduled. */
uint64_t rf_watches_deadline_ns(const struct rf_watches *watches);

/* Takes the next watcher that is due out of the queue. NULL: none is. */
struct rf_client_state *rf_watches_take(struct rf_watches *watches);

/* Call it when a watcher's output has been sent. If it is still due, it is queued again. */
void rf_watches_resume(struct rf_watches *watches, struct rf_client_state *client_state);

/* ---- for the protocol ---- */

/* The watcher's next due watch, or NULL. */
static inline struct rf_watch *rf_watch_first_due(const struct rf_client_state *client_state)
{
    return RF_LIST_FIRST(&client_state->due_watches, struct rf_watch, in_client_state);
}

/* The version whose change makes a watch of `name` due: the group's, or the catalog's if `name` is
 * empty. 0: there is no such group. */
uint64_t rf_watched_version(const struct rf_catalog *catalog, struct rf_slice name);

/* The name that a watch was started with. */
struct rf_slice rf_watch_name(const struct rf_watch *watch);

/* The group of a watch; NULL: it does not exist. */
const struct rf_group *rf_watch_group(const struct rf_watch *watch,
                                      const struct rf_catalog *catalog);

/* A slot where a protocol may cache data for the other watchers of the same group: NULL, or a block
 * from malloc that is freed with the last watch. Returns NULL if there are no other watchers. */
void **rf_watch_cache(const struct rf_watch *watch);

/* Records that the client has seen `group` (may be NULL) outside a notification. It is then
 * notified even if the group disappears before the worker has noticed that it existed. */
void rf_watch_observed(const struct rf_watch *watch, const struct rf_group *group);

/* Records that the client has seen the group in `state` (rf_watched_state) outside a notification.
 * It is then notified even if the state changes back before the worker has noticed it. */
void rf_watch_observed_state(const struct rf_watch *watch, enum rf_cluster_state state);

/* The state whose changes wake a watch. A group that is unknown (NULL), but may exist, is stale. */
enum rf_cluster_state rf_watched_state(const struct rf_watched *watched,
                                       const struct rf_catalog *catalog,
                                       const struct rf_group *group);

/* Records that a due watch was sent a page of `group`. `is_more`: further pages follow when that
 * one has been sent. */
void rf_watch_notified(struct rf_watches *watches, struct rf_watch *watch,
                       const struct rf_group *group, bool is_more);
