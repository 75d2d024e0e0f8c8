/* SPDX-License-Identifier: MIT
 *
 * private.h - the data structures of the lease state machine.
 *
 * Each run (lifetime of a registry process) writes its local table, and copies the tables of other
 * runs. If a copy is too old to update, a complete new copy, a "snapshot", replaces it. A table
 * holds the leases of "instances" (processes of members), and "tombstones", which delete leases.
 * Merging all tables gives the "view", whose members are "listed".
 *
 * A peer is "heard" if its heartbeat arrived in the last 3 s, and "connected" if the heartbeat was
 * not relayed. A member's "wait" is its TTL, clamped to 3..60 s. This registry is "stale" until it
 * has heard a majority of the registries for the whole wait, or until members have been able to
 * reach it for that long. leases.h has the details.
 *
 * A lease "lapses" when the registry that wrote it has been silent for the lease's TTL plus 3 s. A
 * member is "kept" if it stays listed without a live lease, because this registry is stale or its
 * group has a hold (rules.h).
 *
 * A record is "local" if it is in the local table. A lease is "live" unless it has ended, has
 * lapsed, or is covered by a tombstone. Fields named `stamp` are values of the hybrid logical
 * clock. Points in time that end in `_ns` are on the monotonic clock of `time` in struct rf_leases.
 */
#pragma once

#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/base/map.h"
#include "core/lease/leases.h"
#include "core/lease/quota.h"
#include "core/lease/rules.h"
#include "core/probing/evidence.h"
#include "core/value/record.h"

constexpr uint64_t RF_LEASES_SILENCE_NS = RF_LEASES_SILENCE_MS * RF_MS;
/* How long a peer's backlog is remembered. It spans a stream that times out and is opened again. */
constexpr uint64_t RF_LEASES_BACKLOG_NS = 10 * RF_S;

/* A table is created when a peer mentions its run, which can be before the run's first
 * heartbeat arrives. The 32 extra slots hold such tables, so that they do not evict tables that
 * have a heartbeat. */
constexpr int RF_LEASE_TABLES_MAX = RF_LEASES_RUNS_MAX + 32;
/* each slot of the timing wheel covers RF_LEASES_TICK_MS */
constexpr int RF_LEASE_TIMER_SLOTS = 1024;

/* These values are sent to peers. */
enum rf_lease_kind : uint8_t {
    RF_RECORD_LEASE,
    RF_RECORD_CHECK, /* one registry's result of a health check */
    /* The other kinds are tombstones. */
    RF_RECORD_DELETION,   /* covers `instance`, or earlier unnumbered leases at `addr` */
    RF_RECORD_CRASH,      /* covers `instance` up to `sequence` */
    RF_RECORD_REVOCATION, /* covers the leases and other tombstones of `token`, up to `stamp` */
};

/* Which records a tombstone covers. enum rf_lease_kind says which fields each kind uses. */
struct rf_lease_tombstone {
    uint64_t instance;   /* 0 in a revocation, and in a deletion of unnumbered leases */
    uint64_t sequence;   /* in a crash: the instance's last known write */
    const char *addr;    /* in a deletion without an instance; NULL: any address */
    const char *token;   /* the name of the access token of the write or lease, or NULL */
    bool is_host_silent; /* in a crash: host probes have caused it */
};

/* One registry's result of checking an instance at an address. */
struct rf_lease_check {
    uint64_t instance;
    const char *addr;
    /* With `has_passed`, registries may clear `awaits_check` in their leases of this instance. */
    struct rf_lease_check_result result;
};

/* The part of a record that is copied to peers. */
struct rf_lease_value {
    /* `kind` selects the field. Once stored, `lease` is a member record (core/value/record.h),
     * which the catalog and other records of the member share. `check` and `tombstone` point into
     * the allocation of the struct rf_lease_record. */
    union {
        const struct rf_lease *lease;
        const struct rf_lease_check *check;
        const struct rf_lease_tombstone *tombstone;
    };

    /* When the record was written. A revocation has the stamp of the last record that it covers. */
    uint64_t stamp;

    uint64_t sequence; /* in a lease: the client's sequence number in the PUT that stored it */

    /* In a lease: the greatest numbered instance at its address that was known at its last PUT,
     * including its own. The lease is displaced if a greater one appears. 0: none is known. */
    uint64_t known_instance;

    /* In a tombstone or an ended lease: when (as a Unix time) and why the member departed. */
    uint64_t departed_ms;
    enum rf_member_reason reason;
    enum rf_lease_kind kind;
    /* The lease or check result no longer applies. The record remains for a while, so that peers
     * learn of its end, and so that a lease's member can be listed as left or failed. */
    bool is_ended;
    bool is_late; /* the lease has not been renewed for half of its TTL */
};

static inline bool rf_lease_is_tombstone(const struct rf_lease_value *value)
{
    return value->kind >= RF_RECORD_DELETION;
}

/* The TTL of a lease; 0 for the other kinds. */
static inline uint32_t rf_lease_ttl_s(const struct rf_lease_value *value)
{
    return value->kind == RF_RECORD_LEASE ? value->lease->member.ttl_s : 0;
}

/* The name of the token that wrote a lease or tombstone, or NULL. */
static inline const char *rf_lease_token(const struct rf_lease_value *value)
{
    if (rf_lease_is_tombstone(value)) {
        return value->tombstone->token;
    }
    return value->kind == RF_RECORD_LEASE ? value->lease->token : nullptr;
}

/* Every registry has one of these for each lease in the cluster, so its size is limited below. */
struct rf_lease_record {
    struct rf_lease_value value;
    struct rf_lease_member *member;
    struct rf_lease_record *next; /* the member's next record, from any table */
    /* NULL if the record is in no table, and exists only because the view refers to it. */
    struct rf_lease_table *table;
    /* For a local lease that has not ended, this is its expiry time. For any other record, it is
     * the time at which the record is purged. 0 means never. */
    uint64_t deadline_ns;

    /* In a local lease: the sequence number of the last PUT. It can exceed `value.sequence`,
     * because most renewals are not stored. */
    uint64_t received_sequence;

    /* Not NULL while a worker answers the renewals of this local lease (core/value/renewals.h).
     * `deadline_ns` and `received_sequence` may then lack the latest renewals. */
    struct rf_delegation *delegation;

    struct rf_list_link timer; /* in timers[timer_slot] while `deadline_ns` is not 0 */
    uint32_t log_index;        /* the record's entry in the `log` of its table */

    /* If this equals the `revocation_number` of struct rf_leases, the record's token was revoked
     * here, and the registry that wrote the record is expected to revoke it too. */
    uint32_t revocation_number;

    uint16_t timer_slot; /* an index into `timers` of struct rf_leases */

    /* How far the deadline has been postponed since the last PUT, because this registry was too
     * loaded to accept renewals. */
    uint16_t deferred_s;

    /* The member's address refused a connection, so this local lease expires as crashed. The merge
     * then writes a tombstone. */
    bool is_refused;
    uint8_t refs;   /* the table and the view each hold a reference */
    bool is_newest; /* the merge has found it to be the newest live lease of its instance */

    /* The lease has `awaits_check`, and no merge has found a record that shows a passed check since
     * the lease arrived. */
    bool awaits_first_pass;
};

static_assert(sizeof(struct rf_lease_record) <= 128, "the next size class has 160 bytes");

struct rf_lease_log_entry {
    /* The record's position among the changes to its table. When a snapshot begins to arrive, the
     * existing records get version 0. Those that still have version 0 at the end of the snapshot
     * are removed. */
    uint64_t version;
    struct rf_lease_record *record; /* NULL if the record has a newer version, or was removed */
};

/* How much of one table the peer of one stream already has. */
struct rf_lease_cursor {
    uint64_t version; /* the peer has, or was sent, the changes up to this version */
    /* The table's version when this registry began to send a snapshot to the peer. */
    uint64_t snapshot_version;
    uint64_t heartbeat; /* the number of the last heartbeat sent to the peer; 0: none */
    /* The peer gets the table directly from the registry that writes it, so this registry does not
     * relay the table to that peer. */
    bool is_direct;
};

/* The records of one run, and what is known about the registry of that run. */
struct rf_lease_table {
    uint64_t run; /* the random id of the registry process that writes the table */
    char name[RF_NAME_SIZE_MAX + 1]; /* that registry's name */
    uint64_t version;                /* the number of the latest change that this copy has */
    /* Records up to this version may have been purged. A peer whose copy of the table is older may
     * have missed deletions, so it needs a snapshot. */
    uint64_t purged_version;
    bool is_complete; /* false until the first copy, or a later snapshot, has fully arrived */
    bool has_left;    /* the registry has announced a clean shutdown */

    /* The records, in order of version. A record that gets a new version is appended again, and its
     * old entry is cleared. Appending it again never allocates memory: the capacity is at least
     * twice the number of records, so removing the cleared entries always makes room. */
    struct rf_lease_log_entry *log;
    size_t log_count; /* entries, including the cleared ones */
    size_t log_capacity;
    size_t records_count;

    uint64_t heartbeat; /* the latest heartbeat's number; 0: none */
    /* The time of the latest heartbeat on the local clock. It is negative if the heartbeat was sent
     * before this host booted. */
    int64_t heartbeat_ns;

    /* How long the table's registry has been silent, minus 3 s, and at least 0. Leases with at most
     * this TTL have lapsed. It is UINT32_MAX before the first heartbeat. */
    uint32_t lapsed_s;

    uint32_t ttl_max_s;                             /* the longest TTL seen in the table */
    uint64_t ttl_bits[RF_LEASE_TTL_S_MAX / 64 + 1]; /* a bit for each TTL seen in the table */
    /* The table is not dropped before this time. The time is extended when a record with a later
     * deadline is stored. It is also extended when a peer mentions the table while `is_complete` is
     * false. */
    uint64_t keep_until_ns;
    bool is_heard; /* the run has a recent heartbeat, has not left, and is not superseded */

    /* The run was heard while this registry was current. Only a majority of such runs lets groups
     * resume (core/catalog/freshness.h). */
    bool is_known;

    /* The table's registry has sent a heartbeat within the last 1.5 s. Health checks are
     * distributed only among such registries. */
    bool is_responsive;

    /* ---- the direct streams to the "peer" that writes this table ---- */
    unsigned streams_count; /* open streams */
    bool is_connected;
    bool was_connected; /* `is_connected` has been true at some time */

    /* The peer has reported that it has sent all of its data. This is cleared when the peer is not
     * heard, or this registry has no majority. */
    bool is_caught_up;

    uint64_t status_received_ns; /* when the peer's last status message arrived */

    /* Since when the peer's status messages have said that it has more to send. It is 0 if the last
     * one did not say so. */
    uint64_t behind_since_ns;

    uint64_t direct_heartbeat; /* the number of the last heartbeat that was not relayed; 0: none */
    uint64_t direct_heartbeat_ns; /* when `direct_heartbeat` arrived */
    uint64_t direct_snapshot_ns;  /* when a part of a snapshot last arrived directly; 0: never */

    /* ---- what the peer has reported ---- */
    uint64_t acked_version; /* the version of the local table that the peer has */
    /* The number of this registry's latest heartbeat that the peer has acknowledged. A heartbeat's
     * number is its send time in ms, plus 1. */
    uint64_t acked_heartbeat;
    struct rf_lease_size size; /* the peer's copy of the cluster size setting */
    uint32_t size_estimate;    /* the peer's estimate of the cluster size; 0: none yet */
    uint64_t digest;           /* the digest of the peer's catalog */
    /* The last time at which the peer's catalog digest (`digest`) equalled the local one. It is
     * reset to the current time when the first stream to the peer opens. */
    uint64_t agreed_ns;
    uint64_t received_marks_version; /* the latest version of the peer's marks received here */
    uint64_t hold_left_ns;           /* the time left in the peer's longest hold; 0: it has none */

    /* The peer has started with saved members, and keeps members while the cluster is silent. So it
     * may start a hold once its wait has passed. */
    bool keeps_restored;

    struct rf_host_votes votes; /* the hosts that do not answer the peer's probes */

    /* For each stream, to any peer: how much of this table that peer has. */
    struct rf_lease_cursor cursors[RF_LEASES_STREAMS_MAX];
};

/* The record must be in a table. */
static inline uint64_t rf_lease_version_of(const struct rf_lease_record *record)
{
    return record->table->log[record->log_index].version;
}

struct rf_lease_group {
    struct rf_map_key key;
    size_t members_count;
    uint32_t ttl_s;                    /* the longest TTL seen in the group; 0: none */
    struct rf_lease_lateness lateness; /* counts its running leased members */
    struct rf_list_link held;          /* in rf_lease_holds.groups while the group has a hold */
    bool has_returned; /* rf_lease_detect_replacement has restarted the waits for it */

    /* The time left in the hold. It counts down only while the group is not silent. */
    uint64_t hold_left_ns;

    uint64_t hold_limit_ns; /* when the hold ends even if the silence continues */

    /* One wait after the group was last silent. Until then, an expiry still starts a hold. */
    uint64_t grace_end_ns;

    struct rf_probed_group probed;
    char name[];
};

struct rf_lease_member {
    struct rf_hash_table_link link; /* in `members` */
    struct rf_lease_group *group;
    struct rf_lease_record *records; /* a list by `next`, from all tables */

    /* ---- the result of the last merge ---- */
    struct rf_lease_record *listed;       /* the lease that clients see; NULL: not listed */
    struct rf_lease_record *failed_check; /* the result that made it unhealthy, or NULL */
    bool awaits_first_pass;               /* copied from `listed` */
    bool is_kept;    /* it is listed as running, although `listed` is not live */
    bool is_late;    /* all its leases are late, or are in the tables of unheard registries */
    bool is_expired; /* it has no live lease, not even as a standby */
    bool has_stayed; /* it has sent another PUT at least 2 s after `visited_ns` */
    enum rf_member_state state; /* alive, left or failed */
    enum rf_member_reason reason;
    uint64_t since_ms; /* the Unix time at which it got its present state and health */

    /* When the member became a visitor (struct rf_lease_visitors). It is one now only if this is
     * later than the visitors' `since_ns`. */
    uint64_t visited_ns;

    struct rf_lease_charge *charges; /* what it counts against the quotas of tokens (quota.h) */
    struct rf_probed_member *probed; /* NULL: its host is not probed */

    struct rf_list_link dirty, changed, kept, checked; /* in the lists of struct rf_leases */
    char id[];
};

static inline bool rf_lease_member_is_running(const struct rf_lease_member *member)
{
    return member->listed != nullptr && member->state == RF_MEMBER_ALIVE;
}

/* Loops over all members in unspecified order. The body may free the current one. */
#define RF_LEASE_MEMBER_EACH(member, leases) \
    RF_HASH_TABLE_EACH(member, &(leases)->members, struct rf_lease_member, link)

#define RF_LEASE_RECORD_EACH(at, member) \
    for (struct rf_lease_record *at = (member)->records; (at) != nullptr; (at) = (at)->next)

struct rf_lease_stream {
    struct rf_lease_table *table; /* the peer's table; NULL: the stream is closed */
    uint64_t received_ns;         /* when the last message arrived, or the stream was opened */
    uint64_t status_sent_ns;
    uint64_t sent_marks_version; /* the peer has, or was sent, the local marks up to it */
    bool has_status;   /* a status message has arrived, with the table versions of the peer */
    bool wants_status; /* a status message must be sent next */
    /* The last status message told the peer that all pending changes had been sent. */
    bool was_caught_up;
};

/* The operators' marks (core/value/mark.h). They belong to no table. */
struct rf_mark_map {
    /* Holds the marks, including lifted marks that are not yet purged. */
    struct rf_map by_name;
    struct rf_list by_version;          /* the same marks, in the order of their last changes */
    uint64_t version;                   /* counts the changes of the map; local to this run */
    size_t counts[RF_MARK_KINDS_COUNT]; /* without the lifted marks */
    size_t tombstones_count;            /* lifted marks */
};

/* The "visitors" are the running members that have sent a PUT to this registry since it last
 * started, paused or lost its majority. A member that finds a majority elsewhere does not come
 * back. So only visitors that keep renewing here show that this registry is alone. */
struct rf_lease_visitors {
    uint64_t since_ns; /* the time of that start, pause or loss of the majority */
    size_t count;
    size_t expired_count; /* visitors that have `is_expired` */
    size_t stayed_count;  /* visitors that have `has_stayed` */
    /* How long at least half of the visitors have had a live lease, up to RF_WAIT_S_MAX. */
    uint64_t renewing_ns;
    /* All leased groups have become alone, so the counts no longer matter. */
    bool is_decided;
};

/* The hosts of the late members. Finding them takes a scan of all members if most have the same
 * host, so the result is kept until one of `members` changes. Starts zeroed. */
struct rf_lease_late_hosts {
    bool is_valid; /* false: `hosts` and `members` must be recomputed */
    struct rf_lease_hosts hosts;
    const struct rf_lease_member *members[RF_LEASE_SILENT_HOSTS_MIN]; /* one for each host */
};

/* The holds of this registry, and what it knows about those of its peers. */
struct rf_lease_holds {
    struct rf_list groups;     /* the groups that have a hold, linked by `held` */
    size_t count;              /* the length of `groups` */
    uint64_t left_ns;          /* the greatest `hold_left_ns` of `groups`; 0: there is none */
    uint64_t updated_ns;       /* when the holds were last counted down */
    uint64_t awaited_since_ns; /* when `awaits_peer` became true */
    bool is_cluster_silent;    /* rf_lease_is_silent_cluster, as of `updated_ns` */

    /* A hold has just ended. The next merge releases kept members, and they must not start another
     * hold. */
    bool is_ending;

    bool was_away; /* this registry has started, paused or lost its majority, and not caught up */

    /* This registry was away, and a peer has a hold. It may lack the members that the peer keeps,
     * so its leased groups are stale. */
    bool awaits_peer;

    bool is_peer_heard; /* a peer that causes `awaits_peer` is heard */
};

struct rf_leases {
    struct rf_lease_time time; /* as of the last rf_leases_tick */
    uint64_t stamp;            /* the hybrid logical clock: the greatest stamp issued or seen */
    uint64_t digest; /* the digest of this registry's catalog, which peers compare with theirs */

    /* ---- tables and streams ---- */
    struct rf_lease_table *own; /* the local table, which is also in `tables` */
    struct rf_lease_table *tables[RF_LEASE_TABLES_MAX];
    size_t tables_count;
    size_t own_leases_count; /* local leases that have not ended */
    size_t own_tombstones_count;
    struct rf_lease_stream streams[RF_LEASES_STREAMS_MAX];

    /* ---- members ---- */
    struct rf_map groups;

    /* By group and id. An rf_map would copy the group's name into each member. */
    struct rf_hash_table members;

    uint64_t members_seed;             /* the random seed of the hashes in `members` */
    struct rf_lease_accounts accounts; /* the quota usage of each token */
    struct rf_list dirty;              /* members to merge */
    struct rf_list changed;            /* members whose change in the view is not reported yet */
    struct rf_list kept;               /* members that are listed as running without a live lease */
    struct rf_list checked;            /* members that have a live lease with a health check */
    uint64_t checks_version;           /* rises whenever the checks to run may have changed */
    uint64_t revoked_ns; /* when `revocation_number` was last set in a record; 0: never */

    /* Counts the revocations that were left to peers. One that follows another within a minute
     * shares its number. */
    uint32_t revocation_number;

    size_t running_count;              /* members that are listed as running, including kept ones */
    struct rf_lease_lateness lateness; /* counts the running leased members of all groups */
    struct rf_lease_late_hosts late_hosts;
    struct rf_lease_visitors visitors;
    struct rf_lease_holds holds;
    struct rf_hosts hosts; /* the probes of the members' hosts */
    /* Entry n is the number of running members whose wait (clamped TTL) is n seconds. */
    size_t wait_counts[RF_WAIT_S_MAX + 1];

    /* A timing wheel of the records that have a deadline. */
    struct rf_list timers[RF_LEASE_TIMER_SLOTS];

    uint64_t timers_step; /* the wheel's last processed step, as time / RF_LEASES_TICK_MS */

    struct rf_renewals *renewals; /* shared with the workers that answer renewals, or NULL */
    struct rf_mark_map marks;

    /* ---- the cluster ---- */
    struct rf_leases_gossip gossip;
    struct rf_lease_settings settings;
    uint32_t size_estimate;   /* the cluster size as estimated from -registries and gossip */
    uint32_t heard_count;     /* heard registries, including this one */
    uint32_t connected_count; /* connected registries, including this one */

    /* Connected registries agree on it, so that their lists of hot keys can be merged. The greatest
     * value wins. */
    struct rf_secret secret;

    /* rf_leases_set_gossip has been called. Until then, `size_estimate` is RF_LEASES_SIZE_MAX, so
     * that this registry does not assume a majority too early. */
    bool has_gossip;

    /* ---- how current this registry is ---- */
    bool has_snapshot; /* members were restored from the file registry.snapshot at the start */
    uint64_t saved_ms; /* the Unix time at which that file was current; 0: none is used */
    uint64_t started_ns;
    /* This registry was current at once, because it started alone and without saved members. */
    bool has_skipped_wait;
    uint64_t returned_ns; /* when rf_lease_detect_replacement last restarted the waits; 0: never */

    /* This registry has joined the cluster, and more than half of the cluster size is heard. */
    bool has_majority;

    bool had_majority; /* `has_majority` was true at some time in this run */
    bool was_alone;    /* `alone_ns` has reached 3 s at some time in this run */
    bool has_renewal;  /* a PUT succeeded since the last pause or loss of the majority */
    /* This registry hears no majority, and `alone_ns` is below 3 s. The registry's own network may
     * be at fault, so check results do not change the health of members. */
    bool is_cut_off;
    /* The greater of `majority_ns` and rf_lease_leases_alone_ns, in seconds. It restarts when
     * this registry begins to await a peer's hold. If this is less than a member's TTL (clamped
     * to 3..60 s), the registry may have missed a renewal. The member then stays listed when its
     * leases expire. */
    uint32_t trusted_s;
    uint32_t absences_count; /* pauses of 3 s or more, and losses of the majority */
    uint64_t majority_ns;    /* how long a majority has been heard, up to RF_WAIT_S_MAX */
    /* How long members have been able to reach this registry, up to RF_WAIT_S_MAX. It is reset to 0
     * when they cannot, when the majority is lost, and after this process pauses for 3 s or
     * more. */
    uint64_t alone_ns;

    /* When this registry last had all the data of a majority of runs that have `is_known`. The gap
     * since then decides which groups may resume. */
    uint64_t synchronized_ns;

    bool is_synchronized; /* it has all the data of such a majority now */

    /* Bit n is set if groups with a wait of n seconds may resume, that is, be current without
     * waiting again, whenever `is_synchronized` is true. */
    uint64_t resumable_waits;

    /* The remaining warm-up time after the start. It runs only while this registry has a majority.
     * Until it reaches 0, this registry may not know all groups yet. */
    uint64_t warm_up_left_ns;
};

/* ---- records.c: members, tables and their records ---- */

/* Returns the next value of the hybrid logical clock (Kulkarni and others, 2014). */
uint64_t rf_lease_stamp(struct rf_leases *leases);

struct rf_lease_member *rf_lease_member_find(const struct rf_leases *leases, const char *group,
                                             const char *id);

/* Finds or adds a member, and queues it for merging. rf_lease_merge frees the member if it is still
 * unused by then. Returns NULL if out of memory. */
struct rf_lease_member *rf_lease_member_get(struct rf_leases *leases, const char *group,
                                            const char *id);
void rf_lease_member_free_if_unused(struct rf_leases *leases, struct rf_lease_member *member);

/* Creates a record of `member` from `value`, with one reference. Returns NULL if out of memory. */
struct rf_lease_record *rf_lease_record_new(struct rf_lease_member *member,
                                            const struct rf_lease_value *value);
void rf_lease_record_unref(struct rf_lease_record *record); /* accepts NULL */

/* Returns the lease of an instance in `table`, even if it has ended, or NULL. `member` may be NULL.
 */
struct rf_lease_record *rf_lease_find_in(const struct rf_lease_member *member,
                                         const struct rf_lease_table *table, uint64_t instance);

/* The record of `table` that `value` would replace, or NULL. */
struct rf_lease_record *rf_lease_record_find(const struct rf_lease_member *member,
                                             const struct rf_lease_table *table,
                                             const struct rf_lease_value *value);

/* Stores a copy of `value` for `member` under `version`, which must be greater than the table's
 * version. If out of memory, it returns NULL and changes nothing. */
struct rf_lease_record *rf_lease_record_put(struct rf_leases *leases, struct rf_lease_table *table,
                                            struct rf_lease_member *member,
                                            const struct rf_lease_value *value, uint64_t version,
                                            uint64_t deadline_ns);
void rf_lease_record_remove(struct rf_leases *leases, struct rf_lease_record *record);

/* Sets `deadline_ns`, and moves the record's timer. 0 removes the timer. */
void rf_lease_record_set_deadline(struct rf_leases *leases, struct rf_lease_record *record,
                                  uint64_t deadline_ns);

/* Applies the renewals that a worker has answered, and prevents further ones. */
void rf_lease_record_recall(struct rf_leases *leases, struct rf_lease_record *record);

/* Publishes a live local lease without `awaits_check`. Does nothing if out of memory. */
void rf_lease_record_set_passed(struct rf_leases *leases, struct rf_lease_record *record);

/* Publishes a live local lease as late, or as on time again. */
void rf_lease_record_set_late(struct rf_leases *leases, struct rf_lease_record *record,
                              bool is_late);

/* Sets `is_ended` in a lease or check result of the local table. The record is purged at least
 * RF_LEASES_DEPARTED_S seconds later. */
void rf_lease_record_end(struct rf_leases *leases, struct rf_lease_record *record,
                         enum rf_member_reason reason, uint64_t since_ms);

/* Sets `departed_ms` of a tombstone to the present, and stores it in the local table. Returns false
 * if out of memory. */
bool rf_lease_put_tombstone(struct rf_leases *leases, struct rf_lease_member *member,
                            struct rf_lease_value tombstone);

/* Ends all leases of the instance of `lease`, up to its last write that is known here. If memory is
 * short, they last until they expire. */
void rf_lease_put_crash(struct rf_leases *leases, const struct rf_lease_record *lease,
                        bool is_host_silent);

/* Writes a tombstone that covers `record`, and the member's earlier records of the same token. */
void rf_lease_record_revoke(struct rf_leases *leases, struct rf_lease_record *record);

/* Whether a revocation was left to a peer within the last minute. Only then does the
 * `revocation_number` of a record count. */
bool rf_lease_has_recent_revocation(const struct rf_leases *leases);

/* Call it when a table's registry is no longer heard. Applies the recent revocations that were left
 * to that registry. */
void rf_lease_finish_revocation(struct rf_leases *leases, const struct rf_lease_table *table);

/* Queues the members that have a record in `table` for merging. */
void rf_lease_table_set_dirty(struct rf_leases *leases, const struct rf_lease_table *table);

/* Ends or purges the records whose deadline has passed, and publishes local leases as late. */
void rf_lease_timers_run(struct rf_leases *leases);

struct rf_lease_table *rf_lease_table_find(const struct rf_leases *leases, uint64_t run);

/* Finds or adds a table. If the table is incomplete, it is retained for at least 10 s after this
 * call. Returns NULL if out of memory. */
struct rf_lease_table *rf_lease_table_get(struct rf_leases *leases, uint64_t run);
void rf_lease_table_drop(struct rf_leases *leases, size_t index);

/* Whether a registry with the same name has a newer table. Just after a registry restarts, its old
 * and its new table both have recent heartbeats, but the registry must be counted only once. */
bool rf_lease_table_is_superseded(const struct rf_leases *leases,
                                  const struct rf_lease_table *table);

/* Lets the leases of silent registries lapse, and drops the tables that are no longer needed. */
void rf_lease_tables_age(struct rf_leases *leases);

/* ---- delegate.c: renewals that do not reach the table ---- */

/* Recalls the member's delegations. That must precede every decision about it. */
void rf_lease_member_recall(struct rf_leases *leases, const struct rf_lease_member *member);

/* ---- merge.c: the view ---- */

/* Stores this registry's result of checking `lease`. Returns NULL if out of memory. */
struct rf_lease_record *rf_lease_put_check(struct rf_leases *leases,
                                           const struct rf_lease_record *lease,
                                           const struct rf_lease_check_result *result);

/* Returns `record` as a check result if it is one, is about `lease`, and has not ended. */
const struct rf_lease_check_result *rf_lease_check_of(const struct rf_lease_record *record,
                                                      const struct rf_lease *lease);

/* Returns the live lease with a check that has this `instance` and `addr`, or NULL. */
const struct rf_lease_record *rf_lease_find_checked(const struct rf_lease_member *member,
                                                    uint64_t instance, const char *addr);

/* Returns the greatest instance that supersedes `lease` (rules.h), even if it has ended, or else
 * the instance of `lease`. */
uint64_t rf_lease_latest_instance(const struct rf_lease_member *member,
                                  const struct rf_lease *lease);

/* Updates the view of all dirty members. Cannot fail. */
void rf_lease_merge(struct rf_leases *leases);

/* Adds the member of `record` to the view as running, although it has no live lease. A later merge
 * decides when to remove it. Takes over the caller's reference to `record`. */
void rf_lease_keep(struct rf_leases *leases, struct rf_lease_record *record);

/* ---- outage.c: late members, visitors and holds ---- */

/* Adds a running member to all counts (`step` is 1), or subtracts it (-1). Subtract it before
 * changing `listed`, `state`, `is_late` or `is_expired`, and add it afterwards. */
void rf_lease_count_member(struct rf_leases *leases, struct rf_lease_member *member, int step);

/* Notes a PUT of a member that was already listed. The member becomes a visitor, or has stayed. */
void rf_lease_note_visit(struct rf_leases *leases, struct rf_lease_member *member);

/* Restarts `renewing_ns` unless leased members keep reaching this registry. */
void rf_lease_update_visitors(struct rf_leases *leases);

/* Like `alone_ns`, but for leased groups: how long leased members have kept renewing here. It is 0
 * until at least half of the visitors have stayed, unless there are no leased members. */
uint64_t rf_lease_leases_alone_ns(const struct rf_leases *leases);

/* Call it for a member that has expired. Starts a hold if its group is silent, or was silent
 * within the last wait. Returns whether the group has a hold. */
bool rf_lease_hold(struct rf_leases *leases, const struct rf_lease_member *member);
void rf_lease_end_hold(struct rf_leases *leases, struct rf_lease_group *group); /* if it has one */

/* Ends the holds that are over, and follows those of the peers. If it sets `is_ending`, the kept
 * members must be merged. */
void rf_lease_update_holds(struct rf_leases *leases);

/* ---- cluster.c: majority, size and freshness ---- */

/* Whether this registry has a local lease, and has had a PUT since its last pause or loss of the
 * majority. This is unrelated to the holds of groups. */
static inline bool rf_lease_holds_renewed_lease(const struct rf_leases *leases)
{
    return leases->own_leases_count > 0 && leases->has_renewal;
}

uint32_t rf_lease_cluster_size(const struct rf_leases *leases);

/* Recomputes all derived state, including the view. Call it after every input. */
void rf_lease_update(struct rf_leases *leases);

/* Call it before the PUT of an unlisted member. A single registry without saved members cannot
 * tell a restart from its first start, until a member of the previous run returns. The others may
 * then be on their way too, so each group is stale until its wait has passed since the start. */
void rf_lease_detect_restart(struct rf_leases *leases, const struct rf_lease_request *request);

/* Call it before a PUT or a peer's record gives an unlisted member a lease. If that member is older
 * than the cluster, all registries have been replaced, and the other members may have had no way to
 * reach them so far. So the waits start over with the first such member of each group. */
void rf_lease_detect_replacement(struct rf_leases *leases, const struct rf_lease_member *member,
                                 const struct rf_lease_request *request);

/* Adopts the time for which a peer has heard a majority, if it is longer than this registry's. */
void rf_lease_adopt_majority(struct rf_leases *leases, uint64_t peer_ns);

/* ---- hosts.c ---- */

/* Starts, updates or stops the probes of the member's host. Call it after each merge of `member`.
 * If memory is short, the host is not probed, and only the TTL ends the lease. */
void rf_lease_update_probing(struct rf_leases *leases, struct rf_lease_member *member);
void rf_lease_stop_probing(struct rf_leases *leases, struct rf_lease_member *member);
