/* SPDX-License-Identifier: MIT
 *
 * catalog.h - the catalog, an immutable snapshot of all groups and their members.
 *
 * Workers read catalogs, and member_table.h creates them. Consecutive catalogs share everything
 * that did not change. One writer thread commits and frees them, so the reference counts of shared
 * parts are not atomic. docs/internals/ring.md explains versions, digests and lifetimes.
 *
 * A member is "in the ring" if it can own keys, and has a numbered "slot" there (core/ring/ring.h).
 * A ring's "table" is its lookup array, and its "shares" are the fractions of the keys that its
 * members own. The placement v2 can do without both; the other placements need the table.
 *
 * In a registry, rings are "cached": a table is built when readers request it, and is evicted to
 * stay within a memory budget. A background "job" builds a large one. If a round of the writer has
 * no time left to update a group's table, the group is "deferred": its changes wait for a later
 * round. It is "overdue" once a change has waited too long for a round or for its job's turn, or if
 * memory ran out for a change.
 *
 * A client's replica (client/c/replica/view.h) has a catalog with at most one group. Its versions
 * are its own, its `freshness` is always current, and the group's `fencing_token` and `source` are
 * always 0.
 *
 * freshness.h defines "waiting time" and "resume", and core/value/member.h the terms for members.
 *
 * Lifetime: whatever a function returns lives as long as the catalog. None allocates or blocks.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include "core/base/error.h"
#include "core/catalog/freshness.h"
#include "core/catalog/journal.h"
#include "core/catalog/marks.h"
#include "core/catalog/tree.h"
#include "core/metrics/exits.h"
#include "core/ring/ring.h"
#include "core/sync/publish.h"
#include "core/value/handover.h"
#include "core/value/member.h"
#include "core/wire/wire.h"

/* For trees whose items are records (core/value/record.h). */
extern const struct rf_tree_owner rf_record_owner;

/* Limits for new leases. The members include left and failed ones. */
constexpr int RF_GROUPS_MAX = 65536;
constexpr int RF_MEMBERS_MAX = 2097152;
/* Tombstones per group. They all fit one page of the binary protocol. A watcher that has
 * missed more removals gets a snapshot. */
constexpr int RF_TOMBSTONES_MAX = 128;

/* Slots per page of rf_group.slots and .owners. A change copies one page, of 5 KiB. */
constexpr int RF_GROUP_PAGE_SLOTS = RF_WIRE_SHORT_PAGE_COUNT;

constexpr int RF_GROUP_WITHOUT_MAX = 8;     /* cached results of rf_group_without per group */
constexpr int RF_CATALOG_SHARDS = 64;       /* parts of the name index; a change copies one */
constexpr int RF_RING_USE_MS = 100;         /* the resolution of rf_group.used_ns */
constexpr int RF_LOOKUPS_PER_SAMPLE = 1024; /* see rf_group_count_lookups */

/* Records that a member was removed or omitted (rf_group.omitted_count). It may have been added
 * again since. */
struct rf_tombstone {
    const char *id;
    uint64_t version; /* the version that removed it */
};

/* An immutable snapshot of one group. */
struct rf_group {
    /* ---- what a lookup reads ---- */
    const char *name; /* must be first, as the key in rf_catalog.groups */
    size_t name_size; /* bytes, without the NUL */
    uint64_t version; /* the catalog version of its last change; local to this node */

    /* Identifies this set of running members and their marks on every registry, and is greater for
     * a later set. It does not cover `load` and `is_kept`. It is 0 if the source has no fencing
     * tokens or none for this set, if memory ran out for a part of the set, or while
     * `omitted_count` is not 0. */
    uint64_t fencing_token;

    /* NULL: no member is in the ring, or the placement is not v2 and the ring is not built. A ring
     * can be replaced without a new version. */
    const struct rf_ring *ring;

    /* The id and address of the member in each slot, encoded for the binary protocol, in pages of
     * RF_GROUP_PAGE_SLOTS slots. NULL without a ring. An entry has the size 0 if the id and address
     * are too long. All entries have that size after rf_member_table_omit_encoded_owners, and in a
     * result of rf_group_without. The entry of a free slot may still hold an earlier member. */
    const struct rf_wire_owner_short *const *owners;

    /* The placement that won the vote of the running members; without any, it stays as it was. Hash
     * keys with the `spec` of the version whose ring you use, because that of `previous` can
     * differ. */
    struct rf_placement_spec spec;

    /* How long a registry must listen before it knows all leases of this group: the longest TTL of
     * its running members, clamped to 3..60 s. It is 3 s for an external source. */
    uint8_t wait_s;

    /* The waiting time that applies instead of `wait_s` if the group may resume
     * (rf_freshness.resumed_waits). It is RF_WAIT_S_MIN if a running member has no lease, as with
     * gossip, or a TTL of at most that many seconds. Otherwise it is 0: the group resumes at
     * once. */
    uint8_t resumed_wait_s;

    bool has_kept; /* `kept_count` is not 0; this copy saves lookups a cache line */

    /* Lookups miss a change of the group, because memory ran out, because the change has waited too
     * long behind other rings, or because it was deferred while the group's state would improve.
     * The group then counts as stale. */
    bool is_overdue;

    bool has_leases;  /* a member, in any state, has the source RF_MEMBER_LEASE */
    bool has_gossip;  /* the same for RF_MEMBER_GOSSIP; false in the group of the registries */
    bool has_imports; /* this group of gossip and leases also lists imported members */

    /* The external rf_member_source that the group belongs to. 0, which equals RF_MEMBER_GOSSIP,
     * stands for gossip and leases alike. */
    uint8_t source;

    /* When the ring was last used (rf_group_touch) or added to the cache, by rf_clock_ns; 0: never.
     * All versions of the group share the value. NULL if rings are not cached. */
    _Atomic(uint64_t) *used_ns;

    /* The member in each slot: see rf_group_slot. NULL without a ring. */
    const struct rf_member *const *const *slots;

    /* An earlier version of the group whose ring has what this version lacks; normally NULL.
     * Outside v2, it answers lookups while `ring` is NULL because a large ring is being rebuilt. In
     * v2, lookups use `ring`, and the earlier version only supplies the shares, and a table to
     * patch. */
    const struct rf_group *previous;

    /* ---- members and their history ---- */

    /* A hash of the group's name, its placement and the members in the ring: their ids, addresses,
     * weights, hash keys, zones and exceptions. It is equal on all nodes that agree. 0: no member
     * is in the ring. */
    uint64_t digest;

    /* The catalog version of the group's last change, not counting changes that only alter the
     * `load` of listed members. Every other change raises it, even one that moves no key, such as
     * new metadata. It is at most `version`. Long polls for owners and the DNS cache use it to
     * ignore load reports. It has no meaning in a result of rf_group_without. */
    uint64_t owners_version;

    /* The listed members, including left and failed ones, ordered by id. Each item is a struct
     * rf_member stored as a record (core/value/record.h), and its value in the tree is the catalog
     * version of its last change. A group without members is not in the catalog, so the tree is
     * empty only if all members are omitted.
     *
     * The items differ from what was registered, because rf_member_resolve adapts them to `spec`:
     * - `weight` is the weight that the placement uses, and `has_weight` has no meaning.
     * - `hash_key` is the string that the placement hashes, or NULL if it hashes the id.
     * - `placement` is NULL, and `replicas_tag` is 0.
     * - `disabled_points` and `pins` are NULL unless the placement is v2. */
    struct rf_tree *members;

    size_t members_count; /* the items in `members` */
    size_t in_ring_count; /* includes members with 0 points, which have no slot */

    /* Members that would be in the ring, but are not listed because it would be too large. They
     * still vote, so `spec_conflicts_count` includes them. No other count in a catalog does. */
    size_t omitted_count;

    /* The oldest version from which a watcher can get a delta. For v >= since, the delta after
     * version v consists of the members and the tombstones whose version is greater than v. A new
     * `spec_text` resets the history. */
    uint64_t since;

    const struct rf_tombstone *tombstones; /* by ascending version; an id can occur repeatedly */
    size_t tombstones_count;

    /* ---- summaries of the members ---- */
    uint32_t state_counts[RF_MEMBER_STATES_COUNT]; /* members in each state */
    size_t unhealthy_count;                        /* running members that have `is_unhealthy` */
    size_t kept_count;                             /* members that have `is_kept` */
    size_t next_weights_count; /* members for which rf_member_next_weight gives a weight */
    size_t loads_count;        /* members, in any state, whose `load` is not 0 */

    /* The running members that report each problem. RF_HANDOVER_NO_PROBLEM is not counted. */
    uint32_t handover_problem_counts[RF_HANDOVER_PROBLEMS_COUNT];

    /* Panic mode keeps at least one listed member in the ring although it is unhealthy
     * (rf_member.in_panic). If no active member is healthy, it keeps those whose checks fail with
     * an error or time out, whatever the threshold. Otherwise it keeps only those whose checks time
     * out, and only below rf_catalog.panic_threshold. It never keeps a member that has not yet
     * passed a check. */
    bool is_panic;

    bool has_exceptions; /* a member in the ring has disabled points or pins */

    /* `spec` as member lists name it. With `has_exceptions`, it is RF_V2_EXCEPTIONS_NAME. */
    char spec_text[RF_PLACEMENT_SPEC_TEXT_SIZE];

    /* Running members whose vote is not for `spec`. One that names no placement votes for the
     * catalog's `default_spec`. */
    size_t spec_conflicts_count;
};

struct rf_catalog {
    struct rf_published published; /* must be first */

    /* Starts at 1, and is local to this node. It rises with a change of a group, `freshness` or
     * `panic_threshold`. It stays the same if only rings have changed, or marks that alter no
     * member. */
    uint64_t version;

    /* A hash of the default placement and the digests of all groups. Equal digests mean that every
     * key has the same owner. Member lists can still differ, for example in their metadata. */
    uint64_t digest;

    /* The vote of members that name no placement. In a client's replica, it is the placement of the
     * group, not the registry's default. */
    struct rf_placement_spec default_spec;

    struct rf_freshness freshness; /* decides which groups are current: see rf_catalog_state */

    /* The flag that rf_catalog_is_stalled reads. The writer may set this pointer before publishing;
     * otherwise it is NULL. */
    const atomic_bool *is_stalled;

    /* The longest waiting time among the groups that cannot resume, or among all groups while
     * `kept_count` is not 0. It is at least RF_WAIT_S_MIN. */
    uint8_t wait_s;

    /* If less than this percentage of a group's active members is healthy, members whose checks
     * time out stay in the ring (rf_member_table_update_panic). Members that have never passed a
     * check do not count. With 0, panic mode begins only when no active member is healthy. Groups
     * whose source has fencing tokens always use 0. */
    uint8_t panic_threshold;

    /* When the ring cache last got a new ring or a result of rf_group_without, by rf_clock_ns; 0:
     * never. Patches do not count. */
    uint64_t ring_built_ns;

    uint64_t hash_seed; /* private; for hashes of names, and secret because names are untrusted */

    /* The operators' marks, as struct rf_mark_item; NULL is the empty tree. A mark may name a
     * member or group that is not listed, and marks.h says which marks apply to which source.
     * `version` does not cover them. */
    struct rf_tree *marks;

    struct rf_tree *groups; /* items are struct rf_group, and their values are their versions */

    /* ---- totals over all groups ---- */
    size_t groups_count;
    size_t members_count; /* including left and failed members */
    size_t in_ring_count; /* members that are in a ring */
    size_t overdue_count; /* overdue groups, including new ones that the catalog lacks */
    size_t kept_count;    /* members that have `is_kept` */

    /* ---- the ring cache ---- */

    /* The bytes of what the cache can evict: v2 tables, the rings of other placements, and the
     * results of rf_group_without. It can exceed `rings_size_max` for a while. */
    size_t rings_size;

    /* The budget for `rings_size`, in bytes; SIZE_MAX if rings are not cached. It is set once,
     * before the first group is added. To make room, the cache first evicts v2 tables, which
     * lookups can do without, and then the least recently used rings. Outside v2, the budget also
     * limits a single ring, so that members are refused or omitted. */
    size_t rings_size_max;

    /* How often a table was needed within 60 s of its eviction, which shows that the budget is too
     * small. Tables of v2 do not count. */
    uint64_t ring_rebuilds_count;

    uint64_t last_ring_rebuild_ns; /* when `ring_rebuilds_count` last rose; 0: never */

    /* ---- other parts ---- */
    struct rf_catalog_shard *shards[RF_CATALOG_SHARDS]; /* private: name -> group */
    struct rf_journal journal; /* the groups that the latest commits have changed */

    /* Counts of the members that have stopped, failed or begun to drain, by group and reason. They
     * also record which groups were removed with failed members. NULL: nothing has been recorded.
     * The writer may add this counted reference before publishing. */
    struct rf_exits *exits;
};

/* ---- groups ---- */

/* Finds a group by name, or returns NULL. Cost: O(1). */
const struct rf_group *rf_catalog_group(const struct rf_catalog *catalog, const void *name,
                                        size_t name_size);

constexpr int RF_CATALOG_BATCH_MAX = 64;

/*
 * Like rf_catalog_group for up to RF_CATALOG_BATCH_MAX names, whose cache misses it overlaps. An
 * empty name gives NULL. In a large catalog, it also prefetches the start of each group's ring.
 */
void rf_catalog_group_batch(const struct rf_catalog *catalog, const struct rf_slice *names,
                            size_t count, const struct rf_group **ret_groups);

/* A group in the order of names; `index` is below groups_count. Cost: O(log groups). */
static inline const struct rf_group *rf_catalog_group_at(const struct rf_catalog *catalog,
                                                         size_t index)
{
    return rf_tree_at(catalog->groups, index);
}

#define RF_CATALOG_EACH(group, catalog) RF_TREE_EACH(struct rf_group, group, (catalog)->groups)

/* Whether the group `name` has metrics of its own, or would have if it existed. Only the first
 * RF_METRICS_GROUPS_MAX groups in the order of names do. */
bool rf_catalog_has_metrics_for(const struct rf_catalog *catalog, const char *name);

/* Whether this registry has omitted members of a group whose source has fencing tokens. Such a
 * group is unavailable, because its owners must not depend on one registry's limits. */
static inline bool rf_group_is_partial(const struct rf_group *group)
{
    return group->omitted_count > 0 && rf_source_kinds[group->source].has_fencing_tokens;
}

/* Whether the writer has stopped publishing changes. Unlike all else in a catalog, the result can
 * change, because such a writer cannot publish that fact either. */
static inline bool rf_catalog_is_stalled(const struct rf_catalog *catalog)
{
    return catalog->is_stalled != nullptr &&
           atomic_load_explicit(catalog->is_stalled, memory_order_relaxed);
}

/* Whether answers about a group miss a change that this registry knows. `group` may be NULL. */
static inline bool rf_catalog_is_overdue(const struct rf_catalog *catalog,
                                         const struct rf_group *group)
{
    return rf_catalog_is_stalled(catalog) || (group != nullptr && group->is_overdue);
}

/* Whether a shared group is stale because of its imported members. */
static inline bool rf_catalog_has_stale_imports(const struct rf_catalog *catalog,
                                                const struct rf_group *group)
{
    return group->has_imports &&
           catalog->freshness.external_states[RF_MEMBER_ETCD_IMPORT] != RF_CLUSTER_CURRENT;
}

/* Like rf_catalog_state, but ignores whether the group is overdue or the writer is stalled. */
static inline enum rf_cluster_state rf_catalog_source_state(const struct rf_catalog *catalog,
                                                            const struct rf_group *group)
{
    const struct rf_freshness *freshness = &catalog->freshness;
    if (group == nullptr) {
        return rf_freshness_state(*freshness, RF_WAIT_S_MIN);
    }
    if (!rf_source_is_external(group->source)) {
        if (RF_UNLIKELY(group->has_kept || (freshness->awaits_hold && group->has_leases) ||
                        (freshness->awaits_gossip && group->has_gossip) ||
                        rf_catalog_has_stale_imports(catalog, group))) {
            return RF_CLUSTER_STALE;
        }
        const bool may_resume = (freshness->resumed_waits >> group->wait_s & 1) != 0;
        return may_resume && group->resumed_wait_s <= freshness->current_s
                   ? RF_CLUSTER_CURRENT
                   : rf_freshness_state(*freshness, group->wait_s);
    }
    if (RF_UNLIKELY(rf_group_is_partial(group))) {
        return RF_CLUSTER_UNAVAILABLE;
    }
    if (RF_UNLIKELY(freshness->external_states[group->source] != RF_CLUSTER_CURRENT) &&
        rf_freshness_is_away(freshness, group->source, rf_slice(group->name, group->name_size))) {
        return RF_CLUSTER_STALE;
    }
    if (RF_UNLIKELY(group->has_kept)) {
        return RF_CLUSTER_STALE;
    }
    if (rf_source_kinds[group->source].has_fencing_tokens) {
        return RF_CLUSTER_CURRENT;
    }
    /* The group's marks come from the other registries. */
    const enum rf_cluster_state own = rf_freshness_state(*freshness, RF_WAIT_S_MIN);
    return MIN(own, RF_CLUSTER_STALE);
}

/* The state of a group. NULL gives the registry's own state, which applies to unknown groups. */
static inline enum rf_cluster_state rf_catalog_state(const struct rf_catalog *catalog,
                                                     const struct rf_group *group)
{
    const enum rf_cluster_state state = rf_catalog_source_state(catalog, group);
    if (RF_UNLIKELY(rf_catalog_is_overdue(catalog, group)) && state < RF_CLUSTER_STALE) {
        return RF_CLUSTER_STALE;
    }
    return state;
}

/* The group's version in the binary protocol. */
static inline uint64_t rf_group_wire_version(const struct rf_group *group)
{
    return rf_wire_version(group->version, group->fencing_token);
}

/* Whether no member owns keys, although not all of them have stopped, or are stopping, as planned.
 * Cost: O(members) if none owns keys. */
bool rf_group_is_down(const struct rf_group *group);

/* Casts a published value to its catalog. */
static inline const struct rf_catalog *rf_catalog_of(const struct rf_published *published)
{
    return (const struct rf_catalog *)published;
}

/* ---- members ---- */

/* Finds a member in any state, or returns NULL. Cost: O(log members). */
static inline const struct rf_member *rf_group_member(const struct rf_group *group,
                                                      struct rf_slice id)
{
    return rf_tree_find(group->members, id, nullptr);
}

/* A member in the order of ids; `index` is below members_count. Cost: O(log members). */
static inline const struct rf_member *rf_group_member_at(const struct rf_group *group, size_t index)
{
    return rf_tree_at(group->members, index);
}

#define RF_GROUP_EACH(member, group) RF_TREE_EACH(struct rf_member, member, (group)->members)

/*
 * Iterates over the members, in the order of ids, whose id is above `after` and whose last change
 * is newer than the version `since`. An empty `after` and 0 select all.
 * Cost: O(log members) to start, and at most that for each member returned.
 */
static inline struct rf_tree_cursor rf_group_members(const struct rf_group *group,
                                                     struct rf_slice after, uint64_t since)
{
    return rf_tree_select(group->members, after, since);
}

/* Returns NULL after the last member. */
static inline const struct rf_member *rf_group_next(struct rf_tree_cursor *cursor)
{
    return rf_tree_next(cursor);
}

/* Whether the members and tombstones cover all changes after `version`. */
static inline bool rf_group_has_delta_since(const struct rf_group *group, uint64_t version)
{
    return version >= group->since && version <= group->version;
}

/* rf_default_weight for a new member of the group, which may be NULL. */
uint32_t rf_group_default_weight(const struct rf_group *group);

/* ---- rings ---- */

/* The version of the group that answers lookups now. It may have no ring. */
static inline const struct rf_group *rf_group_for_lookups(const struct rf_group *group)
{
    return RF_LIKELY(group->ring != nullptr) || group->previous == nullptr ? group
                                                                           : group->previous;
}

/* The newest version whose ring has shares, or else the group itself. */
static inline const struct rf_group *rf_group_for_shares(const struct rf_group *group)
{
    return group->previous != nullptr ? group->previous : group;
}

/* The member in a slot below rf_ring_slots_count of the group's ring, or NULL if it is free. */
static inline const struct rf_member *rf_group_slot(const struct rf_group *group, uint16_t slot)
{
    return group->slots[slot / RF_GROUP_PAGE_SLOTS][slot % RF_GROUP_PAGE_SLOTS];
}

/* Identifies a page of RF_GROUP_PAGE_SLOTS slots of the group's ring. Pages with the same serial
 * have the same slots in use, with the same weights and metadata. Never 0. */
uint64_t rf_group_page_serial(const struct rf_group *group, size_t number);

/* The member that owns `hash`, or NULL if the group has no ring. */
static inline const struct rf_member *rf_group_owner(const struct rf_group *group, uint64_t hash)
{
    return group->ring == nullptr ? nullptr
                                  : rf_group_slot(group, rf_ring_owner(group->ring, hash));
}

/* Finds a member's slot. Returns false if it has none. Cost: O(log members). */
bool rf_group_find_slot(const struct rf_group *group, const char *id, uint16_t *ret_slot);

/* The fraction of all keys that a member owns, 0..1; 0 without shares. Cost: O(log members). */
float rf_group_share(const struct rf_group *group, const struct rf_member *member);

/* The largest share; 0 without shares. Cost: O(members in the ring). */
float rf_group_share_max(const struct rf_group *group);

/*
 * Records a use of the group's ring, for the order of eviction. Readers share the time, so they
 * write it only once per RF_RING_USE_MS, and once after each new ring. Threads: any.
 */
static inline void rf_group_touch(const struct rf_catalog *catalog, const struct rf_group *group,
                                  uint64_t now_ns)
{
    if (group->used_ns == nullptr) {
        return;
    }
    const uint64_t built_ns = catalog->ring_built_ns;
    const uint64_t used_ns = atomic_load_explicit(group->used_ns, memory_order_relaxed);
    if (RF_UNLIKELY(used_ns <= built_ns || used_ns + RF_RING_USE_MS * 1000000ULL < now_ns)) {
        atomic_store_explicit(group->used_ns, now_ns > built_ns ? now_ns : built_ns + 1,
                              memory_order_relaxed);
    }
}

/* Adds RF_LOOKUPS_PER_SAMPLE to the recent lookups of the group, and requests its table if they
 * justify it. It is the part of rf_group_count_lookups that writes to shared memory. */
void rf_group_add_sample(const struct rf_group *group, uint64_t now_ns);

/*
 * Records up to RF_LOOKUPS_PER_SAMPLE lookups, and requests a v2 group's table once it pays. They
 * are sampled by `sequence`, a number that is random or that the caller increases between calls.
 * Threads: any, inside a read section. Lock-free.
 */
static inline void rf_group_count_lookups(const struct rf_group *group, size_t count,
                                          uint64_t sequence, uint64_t now_ns)
{
    /* Fibonacci hashing, so that requests which cycle through groups sample all of them. */
    if (RF_UNLIKELY(sequence * 0x9e3779b97f4a7c15 < count * (UINT64_MAX / RF_LOOKUPS_PER_SAMPLE))) {
        rf_group_add_sample(group, now_ns);
    }
}

/*
 * The group as it would be after the member `id` had left, or NULL if that is not cached. It has
 * only running members, a ring unless none of them is in it, and the version of `group` from which
 * it was made, which may be an earlier one. The last RF_GROUP_WITHOUT_MAX are kept. If no
 * member remains, its `name` is empty and its `spec` has no meaning.
 *
 * An empty `id` gives the group as it will be with the next weights: see rf_group_next_members.
 */
const struct rf_group *rf_group_without(const struct rf_group *group, struct rf_slice id);

/*
 * Ask the writer for the group's ring with its shares, or for rf_group_without. The answer is a
 * later catalog. A request may be dropped, so repeat it after each notification. A group remembers
 * only one requested id: the one whose caller has waited longest, since `since_ns`. A job that has
 * already begun for another id finishes first. Threads: any, inside a read section. Lock-free.
 */
void rf_group_request(const struct rf_group *group);
void rf_group_request_without(const struct rf_catalog *catalog, const struct rf_group *group,
                              struct rf_slice id, uint64_t since_ns);

/* ---- for the writer ---- */

/*
 * The oldest version of the group that lookups may use from now on. It differs from
 * rf_group_for_lookups while a job builds the first ring. Lifetime: until that job ends.
 */
const struct rf_group *rf_group_oldest_for_lookups(const struct rf_group *group);

/* Whether the group has changes that wait for a later round: see rf_member_table_begin_round. It is
 * false for NULL. */
bool rf_group_is_deferred(const struct rf_group *group);

constexpr int RF_SHOW_WAIT_MS = 500; /* only a very large ring takes longer to build */

/* The state of a caller that polls rf_catalog_shows for one change of a group. */
struct rf_ring_wait {
    /* Lookups show the change once they use at least this version of the group. The first poll sets
     * it to the group's version, plus 1 if the change is deferred. 0: there was no poll yet. */
    uint64_t version;

    uint64_t end_ns; /* when the wait times out; UINT64_MAX while the change is deferred */

    /* The caller sets this if it knows that the change is already committed, even if the group has
     * other changes that are deferred. */
    bool is_committed;
};

/* Returns whether lookups show a change of the group `name`, or RF_SHOW_WAIT_MS have passed since
 * the change was committed or became overdue. The catalog must be the newest, and its commit must
 * have seen the change. Zero `wait` before the first call for each change. */
bool rf_catalog_shows(const struct rf_catalog *catalog, const char *name, struct rf_ring_wait *wait,
                      uint64_t now_ns);

/* Frees a catalog that was never published; NULL is allowed. */
void rf_catalog_free(struct rf_catalog *catalog);

/*
 * Asserts all invariants, including digests but not those of the rings, in O(members). For tests
 * and debug builds.
 * Threads: any, inside a read section.
 */
void rf_catalog_check(const struct rf_catalog *catalog);
void rf_group_check(const struct rf_group *group);

/* An upper bound for the bytes of a ring with its table, while no build or patch is in progress. */
static inline uint64_t rf_group_ring_size_bound(uint64_t points_count, size_t members_count)
{
    return 13 * points_count + 256 * members_count;
}
