/* SPDX-License-Identifier: MIT
 *
 * leases.h - the lease tables of all registries, their merged view, and how current it is.
 *
 * A "run" is one lifetime of a registry process, named by a random number. Each run writes one
 * table, its local table. It copies the other tables from its "peers", the other registries, over
 * connections called "streams". The protocol is Scuttlebutt (van Renesse and others, "Efficient
 * reconciliation and flow control for anti-entropy protocols", 2008).
 *
 * A lease in a table belongs to an "instance": one process of a member, identified by a number. A
 * "tombstone" is a record that deletes leases. Records are ordered by their "stamps", which come
 * from a hybrid logical clock. Merging all tables gives the "view", whose members are "listed".
 *
 * Another registry is "heard" if a direct or relayed heartbeat from it arrived within
 * RF_LEASES_SILENCE_MS. It is "connected" if a direct heartbeat arrived within that time.
 *
 * This registry's state is decided for each member, using the member's "wait": its TTL, clamped to
 * 3..60 s. The registry is:
 * - "current" if it has heard a majority of the registries for the whole wait, or had done so
 *   before a short gap (update_resumption in cluster.c);
 * - otherwise "alone" if members have been able to reach it for the whole wait;
 * - otherwise "stale".
 * docs/internals/leases.md has the rules.
 *
 * This is a pure state machine: it has no socket, thread or clock. The caller must call
 * rf_leases_tick at least every RF_LEASES_TICK_MS, and also before any other function if time has
 * passed since the last tick.
 *
 * Threads: one at a time.
 */
#pragma once

#include "core/base/random.h"
#include "core/base/slice.h"
#include "core/catalog/freshness.h"
#include "core/value/lease.h"
#include "core/value/mark.h"
#include "core/value/renewals.h"

constexpr int RF_LEASES_TICK_MS = 100;
constexpr int RF_LEASES_HEARTBEAT_MS = 500;
/* If a peer's last direct heartbeat is this old, the other peers are asked to relay its lease
 * table. */
constexpr int RF_LEASES_OVERDUE_MS = 750;
/* a registry counts as heard this long after a heartbeat */
constexpr int RF_LEASES_SILENCE_MS = 3000;
/* a member stays listed for this long after its lease ended */
constexpr int RF_LEASES_DEPARTED_S = 60;
/* For this time after a restart, the registry may lack entire groups, because their members may
 * not have renewed their leases yet. This time equals the default TTL. */
constexpr int RF_LEASES_INCOMPLETE_S = 30;
/* A peer's catalog counts as different once its digest (a hash of all rings) has differed from
 * the local digest for this time. Normally a change reaches all connected registries sooner. */
constexpr int RF_LEASES_DIFFERING_S = 5;
constexpr int RF_LEASES_STREAMS_MAX = 64;
/* The maximum number of registries. It is about half of RF_LEASES_STREAMS_MAX, because a peer
 * can have two streams while it reconnects. */
constexpr int RF_LEASES_SIZE_MAX = 31;
/* The size of `left_runs` in struct rf_lease_size. It must be at least the number of registries
 * that shut down within RF_LEASES_SILENCE_MS, or a shutdown could lower the cluster size
 * twice. */
constexpr int RF_LEASES_LEFT_RUNS_MAX = 8;
/* The maximum number of tables for which a heartbeat has arrived. Beyond it, the table with the
 * oldest heartbeat is dropped. */
constexpr int RF_LEASES_RUNS_MAX = 224;
constexpr int RF_LEASES_MESSAGE_SIZE_MAX = 128 * 1024;
/* The next three limits bound the memory that clients can use. They apply to the local table,
 * not to the copies of other tables. RF_LEASES_RECORDS_MAX allows two records for each member
 * that a catalog can hold. */
constexpr int RF_LEASES_RECORDS_MAX = 4 * 1024 * 1024;
/* With this many tombstones, a DELETE of a member that is not registered fails. A DELETE of a
 * registered member is exempt. */
constexpr int RF_LEASES_TOMBSTONES_MAX = 65536;
/* Once the local table has this many records of one token for one member, its new instances
 * and its DELETEs of unknown instances fail. */
constexpr int RF_LEASES_MEMBER_RECORDS_MAX = 256;

struct rf_lease_time {
    uint64_t now_ns;  /* monotonic; it keeps counting while the machine is suspended */
    uint64_t wall_us; /* since the Unix epoch; may be wrong */
};

/* The number of registries in the cluster, from which the majority is computed. Every registry
 * keeps a copy of this setting. */
struct rf_lease_size {
    uint32_t value;
    uint64_t stamp; /* the setting with the greatest stamp wins; 0: not set */
    /* The runs that have shut down cleanly and were already subtracted from `value`. Unused entries
     * are 0. */
    uint64_t left_runs[RF_LEASES_LEFT_RUNS_MAX];
};

/* If less than `percent` of a group's members are healthy, the members whose health check timed out
 * stay in the ring. This is called panic mode. */
struct rf_lease_panic_threshold {
    uint32_t percent;
    uint64_t stamp; /* the setting with the greatest stamp wins; 0: not set */
};

/* An operator's mark as it is copied to peers (marks.h). */
struct rf_mark_record {
    struct rf_mark mark;
    uint64_t stamp; /* the record with the greatest stamp wins */
    /* The time until the mark expires. For a lifted mark, it is the time until the record is
     * purged. */
    uint64_t remaining_ms;
};

/* What a registry saves across restarts, besides its members. */
struct rf_lease_settings {
    struct rf_lease_size size;
    uint32_t size_estimate; /* the largest of the connected peers' estimates of the cluster size */
    struct rf_lease_panic_threshold panic_threshold;
};

struct rf_leases_config {
    const char *name;         /* this registry's name; the string is copied */
    uint64_t run;             /* random, not 0 */
    uint16_t host_probe_port; /* 0: hosts are not probed; see hosts.h */
    struct rf_secret secret;  /* random; see rf_leases_secret */
    uint64_t saved_ms; /* the Unix time at which registry.snapshot was current; 0: none is used */
    struct rf_lease_settings settings;
};

/* What gossip knows about the cluster. All fields are zero at the start. */
struct rf_leases_gossip {
    bool has_exchanged; /* gossip has exchanged state with a node, or has none to contact */
    bool is_isolated;   /* no other gossip member answers */
    /* A registry of the legacy Go implementation is running. It has no peer streams. */
    bool has_go_registry;
    uint32_t services_count; /* running gossip members that are not registries */
    uint32_t peers_count;    /* other running registries that support peer streams */
    uint32_t seeds_count;    /* other registries named in the -registries option */
    /* Gossip has had a service for so long that those of a previous cluster have returned. */
    bool has_verified_start;
    /* The rf_leases_status.absences_count after which gossip has last verified its members. */
    uint32_t verified_absences_count;
};

struct rf_leases;

/* Ownership: free it with rf_leases_free. Returns NULL if out of memory. */
struct rf_leases *rf_leases_new(const struct rf_leases_config *config, struct rf_lease_time time);
void rf_leases_free(struct rf_leases *leases); /* accepts NULL; frees open streams too */

/* Advances time, and applies everything that is due. */
void rf_leases_tick(struct rf_leases *leases, struct rf_lease_time time);

void rf_leases_set_gossip(struct rf_leases *leases, const struct rf_leases_gossip *gossip);

/* Sets the digest (a hash of all rings) of this registry's catalog. It is sent to peers, which
 * compare it with their own digest. */
void rf_leases_set_digest(struct rf_leases *leases, uint64_t digest);

/*
 * Adds a member that the previous run saved on disk. The caller must add these members directly
 * after rf_leases_new. The member gets no lease, and is listed only while the registry is stale.
 *
 * A `ttl_s` of 0 marks a member that had registered by gossip. That member is removed as soon as
 * the registry hears a majority or is in the state "alone".
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_leases_restore(struct rf_leases *leases, const struct rf_lease *member);

/* ---- writes ---- */

/*
 * Decides whether a PUT may add a member (`is_new`), or change its weight or placement. If the
 * client gave no weight, the callback may replace the default in `lease->member.weight`.
 * Returns 0 or an error for the client. The callback must not call any rf_leases_* function.
 */
typedef int rf_leases_admit(void *context, struct rf_lease *lease, bool is_new,
                            struct rf_error *err);

/*
 * Executes a PUT or DELETE request. `admit` may be NULL.
 *
 * *ret_version is the version of the local table that peers must acknowledge. If a PUT
 * changes no field, this is the version under which the lease was stored earlier. This function
 * does not set `ret_result->is_confirmed`; pass the version to rf_leases_confirmation to get it.
 * Errors: see core/value/lease.h.
 */
[[nodiscard]] int rf_leases_write(struct rf_leases *leases, const struct rf_lease_request *request,
                                  rf_leases_admit *admit, void *context,
                                  struct rf_lease_result *ret_result, uint64_t *ret_version,
                                  struct rf_error *err);

/* From now on the table publishes its confirmed version in `renewals`, and postpones the expiry of
 * a lease whose renewal was refused. `renewals` must outlive `leases`. */
void rf_leases_share_renewals(struct rf_leases *leases, struct rf_renewals *renewals);

/* Call it directly after a successful PUT of a numbered instance. Returns the worker's reference to
 * a new delegation of that lease, or NULL. */
struct rf_delegation *rf_leases_delegate(struct rf_leases *leases, const struct rf_lease *request);

/* How much of its quota the access token of a request uses in the whole cluster. Points are
 * positions in a hash ring. */
struct rf_lease_usage {
    uint64_t members_count;
    uint64_t points;
    /* The number of the access token's members that are still listed although their lease has
     * ended. It is 0 if the request's member already counts toward this token's usage. */
    uint64_t departed_count;
    uint32_t added_points; /* what the request would add to `points` */
    bool adds_member;
};

struct rf_lease_usage rf_leases_usage(const struct rf_leases *leases,
                                      const struct rf_lease_request *request);

/* Whether the access token with this name may no longer write to `group`. */
typedef bool rf_leases_is_revoked(void *context, const char *token, const char *group);

constexpr int RF_REVOKE_SLICE_COUNT = 512;

/* Ends each lease, and undoes each deletion, that has an access token for which `is_revoked`
 * returns true. A peer with a recent heartbeat revokes its records itself, so those are revoked
 * here only if it falls silent within a minute. Returns the number of members that have lost a
 * lease. It also recalls the delegations of all leases, so that their next renewals are authorized.
 *
 * One call visits about RF_REVOKE_SLICE_COUNT members at most. Set *cursor to 0, and repeat the
 * call until it is 0 again. The leases may change between the calls. */
size_t rf_leases_revoke(struct rf_leases *leases, size_t *cursor, rf_leases_is_revoked *is_revoked,
                        void *context);

struct rf_lease_confirmation {
    /* Every connected peer has acknowledged the given version of the local table, so the caller
     * need not wait any longer. */
    bool is_complete;
    /* A majority of the registries has that version. Each peer in that majority has also
     * acknowledged a heartbeat that this registry sent within the last 3 s. */
    bool is_confirmed;
};

struct rf_lease_confirmation rf_leases_confirmation(const struct rf_leases *leases,
                                                    uint64_t version);

/*
 * Reports a probable crash: the client has closed the held connection whose last PUT was `request`,
 * and its address then refused a connection. The instance ends at all registries, at most
 * `close_grace_s` from now. A write with a greater `sequence` prevents this.
 */
void rf_leases_refused(struct rf_leases *leases, const struct rf_lease_request *request);

/*
 * Sets the cluster size.
 * Errors: -EINVAL `size` exceeds RF_LEASES_SIZE_MAX, or is below the number of connected
 * registries.
 */
[[nodiscard]] int rf_leases_set_size(struct rf_leases *leases, uint32_t size, struct rf_error *err);

/* Sets the panic threshold, 0..100, for all registries. */
void rf_leases_set_panic_threshold(struct rf_leases *leases, uint32_t percent);

/* Announces a clean shutdown, so that peers lower the cluster size. Returns the version to pass to
 * rf_leases_confirmation. */
uint64_t rf_leases_leave(struct rf_leases *leases);

/* ---- health checks ---- */

/* The values are sent to peers. */
enum rf_lease_check_state {
    RF_LEASE_CHECK_PASSES = 0,
    /* The check has failed, but too few times in a row for RF_LEASE_CHECK_FAILS. All registries now
     * run the check. */
    RF_LEASE_CHECK_SUSPECT = 1,
    RF_LEASE_CHECK_FAILS = 3,
};

/* One registry's result of checking a member. */
struct rf_lease_check_result {
    enum rf_lease_check_state state;
    bool is_timeout;    /* all the failures were timeouts */
    bool has_passed;    /* the check has passed at least once, at any registry */
    const char *output; /* the text of the last failure; may be NULL */
};

/* `own` is the result that this registry last reported for the member, with `output` set to NULL.
 * `is_suspect` is true if any heard registry reports a failure. */
typedef void rf_leases_visit_check(void *context, const struct rf_lease *lease,
                                   const struct rf_lease_check_result *own, bool is_suspect);

/* Calls `visit` for each instance that this registry must check now. */
void rf_leases_visit_checks(const struct rf_leases *leases, rf_leases_visit_check *visit,
                            void *context);

/* Increases whenever the result of rf_leases_visit_checks may have changed. */
uint64_t rf_leases_checks_version(const struct rf_leases *leases);

/*
 * Records a check result for the `group`, `id`, `instance` and `addr` in `lease`. The result is
 * ignored if that instance is no longer checked at that address. It is also ignored if
 * only its `output` differs from the previous result. Errors: -ENOMEM.
 */
int rf_leases_report_check(struct rf_leases *leases, const struct rf_lease *lease,
                           const struct rf_lease_check_result *result);

/* ---- the merged view ---- */

/* A member in the view. Its pointers are valid until `leases` is next modified. */
struct rf_lease_view {
    struct rf_member member; /* alive, left or failed; without `lease`, it has only its name */
    /* NULL if the member is no longer listed. Its `member` is a record (core/value/record.h), and
     * equals the one above if the member is running, healthy and not kept. */
    const struct rf_lease *lease;
};

/* rf_leases_peek_change gets the member with the oldest unreported change, or returns false if
 * there is none. rf_leases_consume_change marks that change as reported. */
bool rf_leases_peek_change(const struct rf_leases *leases, struct rf_lease_view *ret_view);
void rf_leases_consume_change(struct rf_leases *leases);

/* Returns false if the member is not listed. */
bool rf_leases_find(const struct rf_leases *leases, const char *group, const char *id,
                    struct rf_lease_view *ret_view);

/* Calls `visit` for each listed member, in no particular order. */
void rf_leases_visit(struct rf_leases *leases,
                     void (*visit)(void *context, const struct rf_lease_view *view), void *context);

struct rf_leases_status {
    /* `freshness.current_s` is how long this registry has heard a majority. `freshness.alone_s` is
     * how long members have been able to reach this registry; it is 0 if that time does not exceed
     * `current_s`. Both times are rounded (round_wait in cluster.c), so use them only for
     * comparison with a running member's wait. */
    struct rf_freshness freshness;
    bool has_majority;
    uint32_t majority_s; /* for how long, up to RF_WAIT_S_MAX */
    /* If true, gossip must not declare other nodes failed while all of them are silent, because
     * this registry itself may be cut off from the network. */
    bool holds_failures;
    uint32_t absences_count; /* pauses and losses of the majority */
    uint32_t size;
    uint32_t heard_count;     /* registries that are heard, including this one */
    uint32_t connected_count; /* registries that are connected, including this one */
    uint32_t differing_count; /* peers whose digest has differed for RF_LEASES_DIFFERING_S */
    size_t own_count;         /* leases in the local table that have not ended */
    size_t holds_count;       /* silent groups whose expired members stay listed (rules.h) */
    size_t tables_count;
    uint64_t drains_version; /* increases with every change of a mark */
    struct rf_lease_settings settings;
};

struct rf_leases_status rf_leases_status(const struct rf_leases *leases);

/* A secret on which connected registries agree, so that their lists of hot keys can be merged. */
struct rf_secret rf_leases_secret(const struct rf_leases *leases);

/* Gets the catalog digest of a connected registry, or returns false. */
bool rf_leases_peer_digest(const struct rf_leases *leases, const char *name, uint64_t *ret_digest);

/* ---- streams ---- */

/*
 * Registers a new stream to the peer with this `name` and `run`. The caller must deliver the
 * stream's messages reliably and in order. Returns the number of the stream, which is less than
 * RF_LEASES_STREAMS_MAX.
 * Errors: RF_ELIMIT, -ENOMEM; -EINVAL `name` or `run` is invalid, or is this registry's own.
 */
[[nodiscard]] int rf_leases_open(struct rf_leases *leases, const char *name, uint64_t run,
                                 struct rf_error *err);
void rf_leases_close(struct rf_leases *leases, int stream);

/*
 * Returns true if nothing was received for RF_LEASES_SILENCE_MS. The caller must then close the
 * stream. This also applies if this process was paused for that time, because the stream may then
 * hold old heartbeats that would be mistaken for recent ones.
 */
bool rf_leases_is_timed_out(const struct rf_leases *leases, int stream);

/*
 * Handles one message (peer.proto). After an error, close the stream.
 * Errors: RF_EMALFORMED, -ETIMEDOUT, -ENOMEM. -ESTALE means that the copy of a table has a gap,
 * which a new stream will fill.
 */
[[nodiscard]] int rf_leases_receive(struct rf_leases *leases, int stream, struct rf_slice message,
                                    struct rf_error *err);

/* Writes the stream's next message to `out`. Returns its size, or 0 if there is nothing to send. */
size_t rf_leases_send(struct rf_leases *leases, int stream,
                      uint8_t out[RF_LEASES_MESSAGE_SIZE_MAX]);
