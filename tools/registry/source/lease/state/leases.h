/* SPDX-License-Identifier: MIT
 *
 * leases.h - the lease tables of all registries, their merged view, and how current it is.
 *
 * Each run of a registry writes one table, and copies those of the others by Scuttlebutt (van
 * Renesse and others, "Efficient reconciliation and flow control for anti-entropy protocols",
 * 2008). docs/internals/leases.md has the rules.
 *
 * This is a pure state machine: it has no socket, thread or clock. Call rf_leases_tick first
 * whenever time has passed, and at least every RF_LEASES_TICK_MS.
 *
 * Threads: one at a time.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_LEASES_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_LEASES_H

#include "core/base/slice.h"
#include "core/catalog/freshness.h"
#include "core/value/drain.h"
#include "core/value/lease.h"

enum {
    RF_LEASES_TICK_MS = 100,
    RF_LEASES_HEARTBEAT_MS = 500,
    RF_LEASES_OVERDUE_MS = 750,  /* a heartbeat is late: try other paths */
    RF_LEASES_SILENCE_MS = 3000, /* a registry is heard for this long after a heartbeat */
    RF_LEASES_DEPARTED_S = 60,   /* a member stays listed for this long after its lease ended */
    RF_LEASES_INCOMPLETE_S = 30, /* the default TTL: after a start, groups may be missing */
    RF_LEASES_DIFFERING_S = 5,   /* no change takes this long to reach a connected registry */
    RF_LEASES_STREAMS_MAX = 64,
    RF_LEASES_SIZE_MAX = 31,     /* registries; a pair has two streams while one is replaced */
    RF_LEASES_LEFT_RUNS_MAX = 8, /* departures within RF_LEASES_SILENCE_MS */
    RF_LEASES_RUNS_MAX = 224,    /* whose tables are kept; those that are silent longest go first */
    RF_LEASES_MESSAGE_SIZE_MAX = 128 * 1024,
    /* These bound the memory that clients can use. They do not apply to copies. */
    RF_LEASES_RECORDS_MAX =
        4 * 1024 * 1024,                /* in the own table: two for each member of a catalog */
    RF_LEASES_TOMBSTONES_MAX = 65536,   /* in the own table, when an unknown member is deleted */
    RF_LEASES_MEMBER_RECORDS_MAX = 256, /* of one member in the own table */
};

struct rf_lease_time {
    uint64_t now_ns;  /* monotonic, including suspension */
    uint64_t wall_us; /* since the Unix epoch; may be wrong */
};

/* The cluster size, a setting that every registry keeps. */
struct rf_lease_size {
    uint32_t value;
    uint64_t stamp;                              /* the greatest wins; 0: not set */
    uint64_t left_runs[RF_LEASES_LEFT_RUNS_MAX]; /* departures that `value` accounts for, or 0 */
};

/* See rf_member_table_set_panic_threshold. */
struct rf_lease_panic_threshold {
    uint32_t percent;
    uint64_t stamp; /* the greatest wins; 0: not set */
};

/* What peers copy of a drain mark. See drains.h. */
struct rf_drain_record {
    struct rf_drain drain;
    uint64_t stamp;        /* the greatest wins */
    uint64_t remaining_ms; /* until the mark expires, or its tombstone is purged */
};

/* What a registry saves across restarts, besides its members. */
struct rf_lease_settings {
    struct rf_lease_size size;
    uint32_t size_estimate; /* learned from peers */
    struct rf_lease_panic_threshold panic_threshold;
};

struct rf_leases_config {
    const char *name; /* of this registry; copied */
    uint64_t run;     /* random, not 0 */
    bool allows_leases;
    bool is_first_start; /* it has a data directory, and that was empty */
    struct rf_lease_settings settings;
};

/* What gossip knows. Zeroed at the start. */
struct rf_leases_gossip {
    bool has_exchanged;      /* it has exchanged state with a node, or has none to contact */
    bool is_isolated;        /* no member answers */
    bool has_go_registry;    /* a running registry has no peer streams */
    uint32_t services_count; /* running members that are not registries */
    uint32_t peers_count;    /* running registries with peer streams, besides this one */
    uint32_t seeds_count;    /* other registries that -registries names */
};

struct rf_leases;

/* Ownership: free it with rf_leases_free. Returns NULL if out of memory. */
struct rf_leases *rf_leases_new(const struct rf_leases_config *config, struct rf_lease_time time);
void rf_leases_free(struct rf_leases *leases); /* accepts NULL; frees open streams too */

/* Advances time, and applies everything that is due. */
void rf_leases_tick(struct rf_leases *leases, struct rf_lease_time time);

void rf_leases_set_gossip(struct rf_leases *leases, const struct rf_leases_gossip *gossip);

/* Sets the catalog digest that peers are sent. */
void rf_leases_set_digest(struct rf_leases *leases, uint64_t digest);

/*
 * Adds a member of the saved ring, directly after rf_leases_new. It is listed while the registry is
 * stale; it is not a lease. A member with `ttl_s` 0 gossips, and goes once a majority is heard.
 * Errors: -ENOMEM.
 */
RF_NODISCARD int rf_leases_restore(struct rf_leases *leases, const struct rf_lease_request *member,
                                   enum rf_member_reason reason, uint64_t since_ms);

/* ---- writes ---- */

/*
 * Decides whether a PUT may add a member (`is_new`), or change its weight or placement. For a
 * member without a weight, it may change `lease->weight` from RF_REPLICAS_DEFAULT. Returns 0 or an
 * error for the client. It must not call this API.
 */
typedef int rf_leases_admit(void *context, struct rf_lease_request *lease, bool is_new,
                            struct rf_error *err);

/*
 * Executes a PUT, RENEW or DELETE. `admit` may be NULL.
 *
 * *ret_version is the version of the own table that peers must acknowledge, or 0 if nothing was
 * stored. *ret_result is complete except for `is_confirmed`: see rf_leases_confirmation.
 * Errors: see core/value/lease.h.
 */
RF_NODISCARD int rf_leases_write(struct rf_leases *leases, const struct rf_lease_request *request,
                                 rf_leases_admit *admit, void *context,
                                 struct rf_lease_result *ret_result, uint64_t *ret_version,
                                 struct rf_error *err);

/* What the token of a PUT or RENEW has registered in the cluster, besides the request's member. */
struct rf_lease_usage {
    uint64_t members_count;
    uint64_t points;
    uint64_t departed_count;   /* still listed; 0 if the member already counts against the token */
    uint32_t requested_points; /* that the member would have */
    bool is_growing;           /* the request would add a member or points */
};

struct rf_lease_usage rf_leases_usage(const struct rf_leases *leases,
                                      const struct rf_lease_request *request);

/* Ends the leases with a token that `is_revoked` selects, as if they had expired: the own ones, and
 * those of registries that are not heard. Returns the number of their members. Cost: O(records). */
size_t rf_leases_revoke(struct rf_leases *leases,
                        bool (*is_revoked)(void *context, const struct rf_lease_request *lease),
                        void *context);

struct rf_lease_confirmation {
    bool is_complete;  /* every connected peer has the version, so waiting gains nothing */
    bool is_confirmed; /* a majority has it, and has had a heartbeat within the last 3 s */
};

struct rf_lease_confirmation rf_leases_confirmation(const struct rf_leases *leases,
                                                    uint64_t version);

/*
 * Reports that the client of a held connection closed it at `closed_ns`, and that the member's
 * address then refused a connection. Ends the own lease after `close_grace_s`, unless it is
 * renewed.
 */
void rf_leases_refused(struct rf_leases *leases, const struct rf_lease_request *request,
                       uint64_t closed_ns);

/*
 * Sets the cluster size.
 * Errors: -EINVAL it exceeds RF_LEASES_SIZE_MAX, or more registries are connected.
 */
RF_NODISCARD int rf_leases_set_size(struct rf_leases *leases, uint32_t size, struct rf_error *err);

/* Sets the panic threshold, 0..100, for all registries. */
void rf_leases_set_panic_threshold(struct rf_leases *leases, uint32_t percent);

/* Announces a clean shutdown, after which peers lower the size. Returns the version to confirm. */
uint64_t rf_leases_leave(struct rf_leases *leases);

/* ---- health checks ---- */

/* The values are sent to peers. */
enum rf_lease_check_state {
    RF_LEASE_CHECK_PASSES = 0,
    RF_LEASE_CHECK_SUSPECT = 1, /* a failure is being confirmed; all registries then check */
    RF_LEASE_CHECK_FAILS = 3,
};

/* What one registry has found. */
struct rf_lease_check_result {
    enum rf_lease_check_state state;
    bool is_timeout;    /* it fails only by timeouts */
    bool has_passed;    /* at any time, here or at another registry */
    const char *output; /* of the last failure; may be NULL */
};

/* `own` is this registry's last report, without output. `is_suspect`: any registry has a failure.
 */
typedef void rf_leases_visit_check(void *context, const struct rf_lease_request *lease,
                                   const struct rf_lease_check_result *own, bool is_suspect);

/* Calls `visit` for each member that this registry must check now. */
void rf_leases_visit_checks(const struct rf_leases *leases, rf_leases_visit_check *visit,
                            void *context);

/* Increases whenever the result of rf_leases_visit_checks may have changed. */
uint64_t rf_leases_checks_version(const struct rf_leases *leases);

/*
 * Records the result of checking the `group`, `id`, `instance` and `addr` of `lease`. Ignored if
 * that is no longer listed, or if only the output is new.
 * Errors: -ENOMEM.
 */
int rf_leases_report_check(struct rf_leases *leases, const struct rf_lease_request *lease,
                           const struct rf_lease_check_result *result);

/* ---- the merged view ---- */

/* A listed member. It borrows from `leases` until the next call that is not const. */
struct rf_lease_view {
    const char *group;
    const char *id;
    const struct rf_lease_request *lease; /* NULL: not listed. `weight` is always set. */
    enum rf_member_state state;           /* alive, left or failed */
    enum rf_member_reason reason;
    uint64_t since_ms;
    bool is_unhealthy;
    enum rf_failure failure;
    const char *output; /* of the failed check, or why it has expired; or NULL */
    bool is_kept;       /* it has no lease, and is listed because the registry is stale */
};

/* Gets the member with the oldest unreported change, or returns false. Then consume that change. */
bool rf_leases_peek_change(const struct rf_leases *leases, struct rf_lease_view *ret_view);
void rf_leases_consume_change(struct rf_leases *leases);

/* Returns false if the member is not listed. */
bool rf_leases_find(const struct rf_leases *leases, const char *group, const char *id,
                    struct rf_lease_view *ret_view);

/* Calls `visit` for each listed member, in no particular order. */
void rf_leases_visit(struct rf_leases *leases,
                     void (*visit)(void *context, const struct rf_lease_view *view), void *context);

struct rf_leases_status {
    /* Exact only for the TTLs that are in use, so that it changes only if a group's state does. */
    struct rf_freshness freshness;
    bool has_majority;
    bool holds_failures; /* gossip must declare no member failed while it is isolated */
    uint32_t size;
    uint32_t heard_count;     /* registries, with this one */
    uint32_t connected_count; /* those with a direct stream, and this one */
    uint32_t differing_count; /* of those, with another digest for RF_LEASES_DIFFERING_S */
    size_t own_count;         /* leases that this registry holds */
    size_t tables_count;
    uint64_t drains_version; /* see drains.h */
    struct rf_lease_settings settings;
};

struct rf_leases_status rf_leases_status(const struct rf_leases *leases);

/* Gets the catalog digest of a connected registry, or returns false. */
bool rf_leases_peer_digest(const struct rf_leases *leases, const char *name, uint64_t *ret_digest);

/* ---- streams ---- */

/*
 * Opens an ordered, reliable stream to the run `run` of another registry. Returns its number, less
 * than RF_LEASES_STREAMS_MAX.
 * Errors: RF_ELIMIT, -ENOMEM; -EINVAL the peer has this registry's name or run.
 */
RF_NODISCARD int rf_leases_open(struct rf_leases *leases, const char *name, uint64_t run,
                                struct rf_error *err);
void rf_leases_close(struct rf_leases *leases, int stream);

/*
 * Whether the stream must be closed: the peer has been silent for RF_LEASES_SILENCE_MS. That
 * includes a pause of this process, after which buffered heartbeats would seem fresh.
 */
bool rf_leases_is_timed_out(const struct rf_leases *leases, int stream);

/*
 * Handles one message (peer.proto). After an error, close the stream.
 * Errors: RF_EMALFORMED; -ETIMEDOUT; -ESTALE changes are missing, and a new stream will fetch them;
 *         -ENOMEM.
 */
RF_NODISCARD int rf_leases_receive(struct rf_leases *leases, int stream, struct rf_slice message,
                                   struct rf_error *err);

/* Writes the stream's next message, and returns its size. 0: there is nothing to send now. */
size_t rf_leases_send(struct rf_leases *leases, int stream,
                      uint8_t out[RF_LEASES_MESSAGE_SIZE_MAX]);

#endif
