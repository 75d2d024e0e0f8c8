/* SPDX-License-Identifier: MIT
 *
 * private.h - the data structures of the lease state machine.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_PRIVATE_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_PRIVATE_H

#include "core/base/clock.h"
#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "tools/registry/source/lease/state/leases.h"
#include "tools/registry/source/lease/state/quota.h"

#define RF_LEASES_SILENCE_NS (RF_LEASES_SILENCE_MS * RF_MS)

enum {
    /* The excess is for tables whose age is not known yet, so that they displace no newer one. */
    RF_LEASE_TABLES_MAX = RF_LEASES_RUNS_MAX + 32,
    RF_LEASE_TIMER_SLOTS = 1024, /* a timing wheel, in steps of RF_LEASES_TICK_MS */
};

/* These values are sent to peers. */
enum rf_lease_kind { RF_RECORD_LEASE, RF_RECORD_TOMBSTONE, RF_RECORD_CHECK };

/* What peers copy of a record. */
struct rf_lease_value {
    enum rf_lease_kind kind;
    /* A tombstone has only `instance` or `addr`; a check result has both, `output` and `failure`.
     */
    struct rf_lease_request fields;
    uint64_t stamp;
    uint64_t since_ms;
    enum rf_member_reason
        reason;       /* of a tombstone: RF_REASON_EXPIRED for a revocation, or RF_REASON_CRASHED */
    bool is_numbered; /* the client chose the instance */
    bool is_ended;    /* a lease that only keeps its member listed as departed */
    bool awaits_check; /* a lease whose check has not passed yet, as far as its registry knows */
    bool has_passed;   /* a check result that ends that wait */
    uint8_t failures;  /* of a check result: an enum rf_lease_check_state */
};

struct rf_lease_record {
    struct rf_lease_value value;
    struct rf_lease_member *member;
    struct rf_lease_record *next; /* of the same member, in any table */
    struct rf_lease_table *table; /* NULL: only the view still refers to it */
    uint64_t version;             /* 0: a snapshot in progress has not confirmed it */
    size_t log_index;
    uint64_t deadline_ns;       /* when an own lease ends, or another record is purged; 0: never */
    uint64_t renewed_ns;        /* of an own lease */
    bool is_refused;            /* an own lease that is in its close grace */
    struct rf_list *timer_slot; /* NULL: no timer */
    struct rf_list_link timer;
    unsigned refs; /* its table's and the view's */
    char texts[];
};

struct rf_lease_log_entry {
    uint64_t version;
    struct rf_lease_record *record; /* NULL: replaced or purged */
};

/* How much of a table a stream's peer has. */
struct rf_lease_cursor {
    uint64_t version;
    uint64_t snapshot_version; /* of the table when a snapshot began */
    uint64_t heartbeat;
    bool is_direct; /* the peer needs no relay */
};

struct rf_lease_table {
    uint64_t run;
    char name[RF_NAME_SIZE_MAX + 1];
    uint64_t version;
    uint64_t floor;   /* the greatest version that may have been purged */
    bool is_complete; /* no snapshot is in progress */
    bool has_left;

    /* By version. Its capacity is twice the records, so a new version needs no allocation. */
    struct rf_lease_log_entry *log;
    size_t log_count;
    size_t log_capacity;
    size_t records_count;

    uint64_t heartbeat;   /* the latest; 0: none */
    int64_t heartbeat_ns; /* its time here, which may precede this host's boot */
    uint32_t lapsed_s;    /* leases with at most this TTL no longer count */
    uint32_t ttl_max_s;
    uint64_t ttls[RF_LEASE_TTL_S_MAX / 64 + 1]; /* a bit for each TTL that it has had */
    uint64_t keep_until_ns; /* its last tombstone, or a while after it was last mentioned */
    bool is_heard;
    bool is_prompt; /* heard within half of the silence: it does its share of checks */

    /* What its registry has sent on direct streams. */
    unsigned streams_count;
    bool is_connected;
    bool was_connected;
    uint64_t direct_heartbeat;
    uint64_t direct_ns;
    uint64_t loading_ns;      /* the last part of a snapshot; 0: none */
    uint64_t acked_version;   /* of the own table */
    uint64_t acked_heartbeat; /* of the own table */
    struct rf_lease_size size;
    uint32_t size_estimate;
    uint64_t digest;
    uint64_t agreed_ns; /* when that last equalled the own digest, or its first stream opened */
    uint64_t drains_version; /* of its drain marks, as far as they have arrived */

    struct rf_lease_cursor cursors[RF_LEASES_STREAMS_MAX];
};

struct rf_lease_group {
    struct rf_hash_table_link by_name;
    size_t members_count;
    uint32_t ttl_s; /* the longest that was seen; 0: none */
    char name[];
};

/* Membership of one of the lists in struct rf_leases. */
struct rf_lease_link {
    struct rf_list_link link;
    bool is_linked;
};

struct rf_lease_member {
    struct rf_hash_table_link by_name;
    struct rf_lease_group *group;
    struct rf_lease_record *records;

    /* The result of the last merge. */
    struct rf_lease_record *listed; /* NULL: not listed */
    struct rf_lease_record *failed; /* the check result that made it unhealthy, or NULL */
    enum rf_failure failure;        /* with `failed`; or RF_FAILURE_NEVER_PASSED, also without */
    enum rf_member_state state;
    enum rf_member_reason reason;
    uint64_t since_ms;

    struct rf_lease_charge charge;

    struct rf_lease_link dirty, changed, kept, checked;
    char id[];
};

struct rf_lease_stream {
    struct rf_lease_table *table; /* the peer's; NULL: closed */
    uint64_t received_ns;
    uint64_t status_ns;      /* when the last status was sent */
    uint64_t drains_version; /* of the own drain marks, as far as the peer has been sent them */
    bool has_status;         /* the peer has sent its versions */
    bool wants_status;
    bool was_caught_up; /* in the last status */
};

struct rf_drain_map {
    struct rf_hash_table by_name; /* marks and tombstones */
    struct rf_list by_version;
    uint64_t version;
    size_t marks_count;
};

struct rf_leases {
    struct rf_lease_time time;
    uint64_t stamp; /* hybrid logical clock */
    uint64_t hash_seed;
    uint64_t digest;

    struct rf_lease_table *own;
    struct rf_lease_table *tables[RF_LEASE_TABLES_MAX];
    size_t tables_count;
    size_t own_leases_count; /* that have not ended */
    size_t own_tombstones_count;
    struct rf_lease_stream streams[RF_LEASES_STREAMS_MAX];

    struct rf_hash_table groups;
    struct rf_hash_table members;
    struct rf_lease_accounts accounts;
    struct rf_list dirty;   /* members to merge */
    struct rf_list changed; /* members whose view has changed */
    struct rf_list kept;    /* members that are listed without a lease */
    struct rf_list checked; /* running members with a health check */
    uint64_t checks_version;
    size_t running_count;
    size_t waits[RF_WAIT_S_MAX + 1]; /* running members by rf_freshness_wait_s */

    struct rf_list timers[RF_LEASE_TIMER_SLOTS];
    uint64_t timers_step; /* the last one that was processed */

    struct rf_drain_map drains;
    struct rf_leases_gossip gossip;
    struct rf_lease_settings settings;
    uint32_t size_estimate; /* from -registries */
    uint32_t heard_count;
    uint32_t connected_count;
    bool allows_leases; /* here or at a peer */
    bool has_gossip;    /* it has reported; until then `size_estimate` is only a guard */
    bool has_snapshot;  /* the saved ring had members */
    bool has_majority;
    bool had_majority;      /* at any time */
    bool was_alone;         /* at any time */
    bool has_renewal;       /* a PUT arrived since the majority was last lost */
    bool is_cut_off;        /* it has no majority and is not alone, so health stays as it was */
    uint32_t trusted_s;     /* members with a longer wait are kept when their leases lapse */
    uint64_t majority_ns;   /* how long a majority has been heard, up to RF_WAIT_S_MAX */
    uint64_t alone_ns;      /* how long members have been heard since it was last lost */
    uint64_t incomplete_ns; /* for how much longer groups may be missing */
};

/* ---- records.c: members, tables and their records ---- */

/* The next value of the hybrid logical clock (Kulkarni and others, 2014). */
uint64_t rf_lease_stamp(struct rf_leases *leases);

void rf_lease_link_set(struct rf_list *list, struct rf_lease_link *link, bool is_linked);

struct rf_lease_member *rf_lease_member_find(const struct rf_leases *leases, const char *group,
                                             const char *id);

/* Finds or adds a member, and marks it dirty. The merge frees it if it stays unused. NULL: out of
 * memory. */
struct rf_lease_member *rf_lease_member_get(struct rf_leases *leases, const char *group,
                                            const char *id);
void rf_lease_member_free_if_unused(struct rf_leases *leases, struct rf_lease_member *member);

/* Copies `value`, for `member`. Returns one reference, or NULL if out of memory. */
struct rf_lease_record *rf_lease_record_new(struct rf_lease_member *member,
                                            const struct rf_lease_value *value);
void rf_lease_record_unref(struct rf_lease_record *record); /* accepts NULL */

/* The record of `table` that `value` would replace, or NULL. */
struct rf_lease_record *rf_lease_record_find(const struct rf_lease_member *member,
                                             const struct rf_lease_table *table,
                                             const struct rf_lease_value *value);

/* Stores a copy of `value` under a `version` greater than the table's. Returns NULL, and changes
 * nothing, if out of memory. */
struct rf_lease_record *rf_lease_record_put(struct rf_leases *leases, struct rf_lease_table *table,
                                            const struct rf_lease_value *value, uint64_t version,
                                            uint64_t deadline_ns);
void rf_lease_record_remove(struct rf_leases *leases, struct rf_lease_record *record);
void rf_lease_record_set_deadline(struct rf_leases *leases, struct rf_lease_record *record,
                                  uint64_t deadline_ns);

/* Gives an own record that has changed in place a new version. */
void rf_lease_record_republish(struct rf_leases *leases, struct rf_lease_record *record);

/* Ends an own lease, or clears an own check result. It is purged once peers have had time to copy
 * it. */
void rf_lease_record_end(struct rf_leases *leases, struct rf_lease_record *record,
                         enum rf_member_reason reason, uint64_t since_ms);

/* Ends or purges the records whose deadline has passed. */
void rf_lease_timers_run(struct rf_leases *leases);

struct rf_lease_table *rf_lease_table_find(const struct rf_leases *leases, uint64_t run);

/* Finds or adds a table, and keeps it for a while. NULL: out of memory. */
struct rf_lease_table *rf_lease_table_get(struct rf_leases *leases, uint64_t run);
void rf_lease_table_drop(struct rf_leases *leases, size_t index);

/* Applies the silence of the other tables to their leases, and drops those with nothing left. */
void rf_lease_tables_age(struct rf_leases *leases);

/* ---- merge.c: the view ---- */

/* The tombstone that covers a lease, or NULL. */
const struct rf_lease_record *rf_lease_tombstone(const struct rf_lease_member *member,
                                                 const struct rf_lease_value *lease);

/* Whether a record is a lease that counts. */
bool rf_lease_is_live(const struct rf_lease_record *record);

/* Orders leases by instance, stamp and registry. `b` may be NULL, which is least. */
bool rf_lease_is_greater(const struct rf_lease_record *a, const struct rf_lease_record *b);

/* Updates the view of all dirty members. Cannot fail. */
void rf_lease_merge(struct rf_leases *leases);

/* Lists `record` as running, until the merge decides otherwise. Takes over the reference. */
void rf_lease_keep(struct rf_leases *leases, struct rf_lease_record *record);

/* ---- drains.c ---- */

void rf_drain_map_fini(struct rf_drain_map *map);

/* ---- cluster.c: majority, size and freshness ---- */

uint32_t rf_lease_cluster_size(const struct rf_leases *leases);

/* Brings everything up to date after an input, the view included. */
void rf_lease_update(struct rf_leases *leases);

#endif
