/* SPDX-License-Identifier: MIT
 *
 * watches.h - the watches of one worker, and the order in which they are notified.
 *
 * The publisher wakes the workers that have watches (rf_server_notify). A worker then finds the
 * changed groups in the catalog's journal, and puts each into a lane, by what its watchers cost. A
 * lane makes a pass over its groups: their watchers become due, a few per round, and are queued.
 * The protocol takes the next due watch (rf_watch_first_due), writes an update, and reports it
 * (rf_watch_notified). The lane then pauses for as long as rf_pace_ns asks, which is not at all
 * while the work is light.
 *
 * Threads: one, except for rf_watches_are_active.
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
    RF_WATCHES_CONNECTION_MAX = 256, /* per connection: about 100 KiB */
    RF_WATCHES_WORKER_MAX = 262144,  /* per worker: about 100 MiB */
    RF_WATCH_ROUND_MAX = 16,         /* watches that get a page per round: about 100 us */
    RF_WATCH_LANES = 3,              /* for cheap, medium and expensive groups */
    /* Pause after a scan of all watched groups, per group. It limits scanning to a tenth of the
     * worker's time, whatever the number of groups and the rate of changes. */
    RF_WATCH_SCAN_NS = 1000,
    /* Groups and watches that a scan visits per round, about 100 us. It continues in the next
     * round. */
    RF_WATCH_SCAN_ROUND_MAX = 1024,
};

struct rf_watched;

/* One watcher's watch of one group. It is the first field of the protocol's own struct. All fields
 * are private. */
struct rf_watch {
    struct rf_client_state *client_state;
    struct rf_watched *group;
    bool is_due;                         /* which list of its watcher it is in */
    uint8_t lane;                        /* that made it due; RF_WATCH_LANES: it is new */
    struct rf_list_link in_client_state; /* `due_watches` or `other_watches` */
    struct rf_list_link in_group;        /* among the watches of its group */
};

/* The watches of one connection, embedded in it. Zeroed: none. */
struct rf_client_state {
    struct rf_list due_watches;        /* watches with a pending update, in order */
    struct rf_list other_watches;      /* all other watches */
    struct rf_list_link in_queue;      /* in rf_watches.queue */
    struct rf_held_lease *held_leases; /* a list of the leases that the connection holds */
    bool is_closed_by_client;          /* the connection has received a FIN or RST */
    uint16_t watches_count;            /* of its watches */
    /* Private to the protocol; here they use what would be padding. */
    uint8_t binary_phase;
    bool awaits_ring;
    uint16_t ring_since_s; /* modulo 2^16 */

    /* These decide which connections are closed when buffers or places are short. */
    uint32_t buffered_size; /* of the buffers that its protocol holds */
    bool has_token : 1;     /* a request had a valid token */
    bool is_granted : 1;    /* a request had a token, or an anonymous grant other than monitor */
    bool is_writer;         /* a request to write a lease was authorized */
    bool is_monitor;        /* it has read metrics or status */

    /* These decide when a connection that no longer renews is closed (write/write.h). */
    bool has_new_lease;    /* rf_writes_leases_end_ns may have become earlier */
    uint16_t writes_count; /* that have started and not ended */
    uint64_t
        unheld_leases_end_ns; /* the last end of a TTL among its PUTs that hold nothing; 0: none */
};

/* The changed groups of similar cost. They share a pause, and never wait for another lane. */
struct rf_watch_lane {
    struct rf_list groups; /* that have changed, in order */
    size_t groups_count;
    size_t groups_left;    /* in the current pass: the first so many */
    struct rf_watch *next; /* the next watch of the group that was taken last, or NULL */
    size_t watches_left;   /* of that group; later watches began after its change */
    uint64_t ready_ns;     /* earliest time of the next pass */
};

/* A page whose cost is not known yet. */
struct rf_watch_charge {
    struct rf_watched *group; /* NULL: no longer watched */
    uint8_t lane;
};

/* Per worker. */
struct rf_watches {
    struct rf_server_counters *counters;
    struct rf_hash_table groups; /* struct rf_watched, by name */
    size_t count;                /* of watches */
    struct rf_list queue;        /* watchers that are due, in order */
    struct rf_watch_lane lanes[RF_WATCH_LANES];
    struct rf_watch_charge charges[RF_WATCH_ROUND_MAX];
    size_t charges_count;
    bool has_new_catalog; /* a new catalog has not been examined yet */
    /* Of the catalog that was examined last. */
    uint64_t journal_count;
    struct rf_freshness freshness;
    bool was_stalled;
    bool had_groups;
    /* All watched groups are scanned if the journal does not tell which have changed. */
    bool needs_scan;
    uint64_t scan_ns;              /* earliest time of the next scan */
    struct rf_list scan;           /* all watched groups */
    struct rf_watched *scan_group; /* the next one; NULL: not scanning */
    _Atomic(bool) are_active;      /* count > 0, read by the publisher */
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
RF_NODISCARD int rf_watch_start(struct rf_watches *watches, struct rf_client_state *client_state,
                                struct rf_watch *watch, struct rf_slice group,
                                struct rf_error *err);

/* Ends one watch, and frees it. */
void rf_watch_end(struct rf_watches *watches, struct rf_watch *watch);

/* Ends all watches of a watcher, and frees them. */
void rf_watches_end(struct rf_watches *watches, struct rf_client_state *client_state);

/* Call it after a catalog was published. */
void rf_watches_published(struct rf_watches *watches);

/* Finds changed groups, and makes up to RF_WATCH_ROUND_MAX watches due. Call it once per round. */
void rf_watches_scan(struct rf_watches *watches, const struct rf_catalog *catalog, uint64_t now_ns);

/* Reports the processor time of the notifications since the last call, their sends included. */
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

/* The version whose change makes a watch of that name due; 0: there is no such group. */
uint64_t rf_watched_version(const struct rf_catalog *catalog, struct rf_slice name);

/* The name that a watch was started with. */
struct rf_slice rf_watch_name(const struct rf_watch *watch);

/* The group of a watch; NULL: it does not exist. */
const struct rf_group *rf_watch_group(const struct rf_watch *watch,
                                      const struct rf_catalog *catalog);

/* A slot where a protocol may cache data for the other watchers of the same group: NULL, or a block
 * from malloc that is freed with the last watch. Returns NULL if there are no other watchers. */
void **rf_watch_cache(const struct rf_watch *watch);

/* Records that the client has seen `group` (may be NULL) outside a notification. */
void rf_watch_observed(const struct rf_watch *watch, const struct rf_group *group);

/* The same for the group's rf_watched_state. */
void rf_watch_observed_state(const struct rf_watch *watch, enum rf_cluster_state state);

/* The state whose changes wake a watch. A group that is unknown (NULL), but may exist, is stale. */
enum rf_cluster_state rf_watched_state(const struct rf_watched *watched,
                                       const struct rf_catalog *catalog,
                                       const struct rf_group *group);

/* Records that a due watch was sent a page of `group`. `is_more`: further pages follow when that
 * one has been sent. */
void rf_watch_notified(struct rf_watches *watches, struct rf_watch *watch,
                       const struct rf_group *group, bool is_more);

#endif
