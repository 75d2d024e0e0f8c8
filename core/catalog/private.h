/* SPDX-License-Identifier: MIT
 *
 * private.h - the parts that catalogs share. Only the writer thread changes their reference
 * counts, so these are not atomic. All functions that retain or release accept NULL.
 *
 * A "block" is the allocation of one version of a group. catalog.h defines the other terms.
 */
#pragma once

#include "core/catalog/catalog.h"
#include "core/value/record.h"

/* ---- catalog.c ---- */

/* The member's id, or "" for NULL. */
static inline const char *rf_record_id(const struct rf_member *record)
{
    return record != nullptr ? record->id : "";
}

/* A group's tombstones, followed by their ids. */
struct rf_tombstones {
    size_t refs;
    struct rf_tombstone list[];
};

void rf_tombstones_release(struct rf_tombstones *tombstones);

/* Where readers leave their requests for rings: a lock-free stack that the writer empties. */
struct rf_ring_requests {
    _Atomic(struct rf_ring_use *) top;
    int wake_fd; /* an eventfd that wakes the writer; borrowed */
};

/* What readers tell the writer about a group's ring. All versions of the group share it. */
struct rf_ring_use {
    _Atomic(uint64_t) used_ns; /* the last use of the ring, for the order of eviction */

    /* The pending request for rf_group_without, as the rf_member_hash of its id. It is 0 if there
     * is none. */
    _Atomic(uint64_t) wanted_without_hash;

    _Atomic(uint64_t) wanted_since_ns; /* since when `wanted_without_hash` has been waiting */
    _Atomic(uint64_t) lookups;         /* estimated recent lookups: see rf_ring_use_lookups */
    _Atomic(uint64_t) lookups_s;       /* when `lookups` was last updated, in seconds */
    _Atomic(uint64_t) table_retry_ns;  /* the earliest next request for a v2 table */
    atomic_bool is_table_wanted;       /* lookups are frequent enough to request a v2 table */
    atomic_bool is_ring_wanted;        /* rf_group_request has asked for the ring with its shares */
    atomic_bool is_queued;             /* this struct is in `requests`, which keeps it allocated */
    struct rf_ring_use *next;          /* in the stack `requests` */
    struct rf_ring_requests *requests; /* the table's; NULL in a result of rf_group_without */

    /* ---- only for the writer ---- */
    size_t refs;
    uint64_t built_ns; /* when the ring was new; `used_ns` equals it until the first use */
    const struct rf_group *building;     /* the version whose ring a job is building, or NULL */
    struct rf_member_table_group *group; /* NULL once the member table has freed the group */
    bool is_deferred;                    /* the group has changes that wait for a later round */
};

void rf_ring_use_release(struct rf_ring_use *use);

/* The estimated number of recent lookups. They count half as much with each second. */
uint64_t rf_ring_use_lookups(const struct rf_ring_use *use, uint64_t now_ns);

/* The allocation of a group, followed by its name. Each pointer in it is a counted reference. */
struct rf_group_block {
    struct rf_group group;
    struct rf_tombstones *tombstones; /* the storage of `group.tombstones`, or NULL */
    struct rf_group_ring *ring;       /* the storage of `group.ring`, or NULL */
    struct rf_ring_use *use;          /* NULL if rings are not cached */

    /* The cached results of rf_group_without. Free entries are NULL. */
    struct rf_group_block *without[RF_GROUP_WITHOUT_MAX];

    /* In a result of rf_group_without: the member that was left out, or NULL if the result has the
     * next weights instead. */
    const struct rf_member *excluded;

    size_t without_size; /* in a result of rf_group_without: its bytes, for the ring budget */
    uint64_t members_digest_sum; /* the sum of the digests of the members in the ring */

    /* The points of this version, as rf_member_points counts them, including those of omitted
     * members. The group's totals are no substitute, because they include changes that are not
     * committed yet. */
    uint64_t points_count;

    size_t in_panic_count;   /* members that have `in_panic` */
    size_t exceptions_count; /* members in the ring that have disabled points or pins */
    size_t leases_count;     /* members with the source RF_MEMBER_LEASE */
    size_t gossiping_count;  /* and with RF_MEMBER_GOSSIP */
    bool omits_owners;       /* see rf_member_table_omit_encoded_owners */
    size_t refs;
};

static inline struct rf_group_block *rf_group_block_of(const struct rf_group *group)
{
    return (struct rf_group_block *)group;
}

static inline bool rf_block_is_v2(const struct rf_group_block *block)
{
    return block != nullptr && block->group.spec.placement == RF_PLACEMENT_V2;
}

/* Copies a block, with a reference to everything in it. Returns NULL if out of memory. */
struct rf_group_block *rf_group_block_copy(const struct rf_group_block *block);
struct rf_group_block *rf_group_block_retain(struct rf_group_block *block);
void rf_group_block_release(struct rf_group_block *block);

/*
 * Replaces the ring and the previous version in a block that is not shared yet. It takes over the
 * references. Only a v2 group can have both.
 */
void rf_group_block_set_ring(struct rf_group_block *block, struct rf_group_ring *ring,
                             struct rf_group_block *previous);

/* One part of the name index, with open addressing. It borrows its groups from the tree. */
struct rf_catalog_shard {
    size_t refs;
    size_t count; /* slots in use */
    size_t mask;  /* the number of slots, minus 1; at most half of them are in use */
    struct rf_catalog_slot {
        uint64_t hash;                /* the hash of the group's name */
        const struct rf_group *group; /* NULL: free */
    } slots[];
};

/*
 * Replaces `before` by `after` in the tree and index of a catalog that is not published. Either may
 * be NULL, and the caller keeps `before` alive. Returns false and changes nothing if out of
 * memory.
 */
[[nodiscard]] bool rf_catalog_replace(struct rf_catalog *catalog, const struct rf_group *before,
                                      const struct rf_group *after);

/* Copies a catalog in O(1). Returns NULL if out of memory. */
struct rf_catalog *rf_catalog_copy(const struct rf_catalog *catalog);

/* A hash of a member's group and id. Never 0. */
uint64_t rf_member_hash(uint64_t seed, const char *group, struct rf_slice id);

/* ---- group_ring.c ---- */

/* A ring, with the members of one version of its group. It borrows them from that version. */
struct rf_group_ring {
    size_t refs;
    size_t size; /* bytes, including the ring */

    /* The counted reference that keeps `ring` alive. Versions share it while their points are the
     * same, for example if only an address changes. */
    struct rf_shared_ring *shared;

    struct rf_ring *ring;

    /* The members in the ring. An item's value is its slot + 1, or RF_RING_SLOTS_MAX + 1 if the
     * member has no points. The 1 is added because rf_tree_select skips the value 0. */
    struct rf_tree *in_ring;

    size_t pages_count;                        /* the length of `owners` and of `slots` */
    const struct rf_wire_owner_short **owners; /* as in struct rf_group */
    const struct rf_member *const **slots;     /* as in struct rf_group */
    bool has_encoded_owners;                   /* false: all `owners` have the size 0 */
};

void rf_group_ring_release(struct rf_group_ring *ring);

/*
 * Builds the ring and table of a group that has members in it. `from` is NULL, or another version
 * with a ring, which saves visiting the departed members. Threads: without `from`, any, while the
 * group is alive. Errors: -ENOMEM.
 */
[[nodiscard]] int rf_group_ring_build(const struct rf_group *from, const struct rf_group *group,
                                      struct rf_group_ring **ret_ring);

/* A patch in progress. */
struct rf_group_patch {
    uint64_t work; /* the cost of running the patch, in points of a build (rf_ring_patch_work) */

    /* private */
    struct rf_group_ring *ring; /* the result */
    const struct rf_ring *old;  /* the ring that is patched */
    struct rf_ring_change change;
    struct rf_ring_patcher *patcher; /* NULL before rf_group_patch_step */
    uint16_t *slots;                 /* owns the two arrays of slots in `change` */
    int code;                        /* -EINPROGRESS until it has run or failed */
};

/*
 * These three derive the ring of `group`, which has members in it, from another version that has a
 * table. Both versions must stay allocated until the end, and `from` must have no other patch.
 * Always call rf_group_patch_end, which reports the errors of all three.
 *
 * Threads: any may call rf_group_patch_run, which does nearly all the work.
 * Errors: -EAGAIN as for rf_ring_patch; -ENOMEM; -EINPROGRESS the patch was not run.
 * Cost: that of the differences; O(members in the ring) if rf_placement_counts_by_group.
 */
struct rf_group_patch rf_group_patch_begin(const struct rf_group *from,
                                           const struct rf_group *group);
void rf_group_patch_run(struct rf_group_patch *patch);
[[nodiscard]] int rf_group_patch_end(struct rf_group_patch *patch, struct rf_group_ring **ret_ring);

/* Does a part of rf_group_patch_run, as rf_ring_patcher_step. Returns false if more remains. */
bool rf_group_patch_step(struct rf_group_patch *patch, size_t work_max);

/* Wraps `built`, which a builder has made from the ring of `group`, and takes it over. Returns NULL
 * if out of memory. */
struct rf_group_ring *rf_group_ring_adopt(const struct rf_group *group, struct rf_ring *built);

/*
 * Derives the ring of a v2 group from NULL or any version with a v2 ring. The result has no table.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_group_ring_derive(const struct rf_group *from, const struct rf_group *group,
                                       struct rf_group_ring **ret_ring);
