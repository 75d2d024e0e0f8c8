/* SPDX-License-Identifier: MIT
 *
 * catalog.h - the catalog, an immutable snapshot of all groups and their members, and the member
 * table from which catalogs are committed.
 *
 * Workers read catalogs. Consecutive catalogs share their unchanged groups. One writer thread owns
 * the mutable member table and frees retired catalogs, so the reference counts of shared parts are
 * not atomic. docs/internals/ring.md explains versions, digests and lifetimes.
 */
#ifndef RF_CORE_CATALOG_CATALOG_H
#define RF_CORE_CATALOG_CATALOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/catalog/freshness.h"
#include "core/catalog/journal.h"
#include "core/ring/ring.h"
#include "core/sync/publish.h"
#include "core/value/member.h"
#include "core/wire/wire.h"

enum {
    RF_GROUPS_MAX = 65536,                  /* bounds the name index */
    RF_MEMBERS_MAX = 262144,                /* in all groups, including left and failed members */
    RF_POINTS_MAX = 4 * RF_RING_POINTS_MAX, /* in all rings: about 3 GB */
    /* Tombstones per group. They all fit one page of the binary protocol. A watcher that has
     * missed more removals gets a snapshot. */
    RF_TOMBSTONES_MAX = 128,
    /* Distinct placement specs requested in one group. Changing the placement needs two. */
    RF_GROUP_SPECS_MAX = 8,
};

/* Records the removal of a member, which may have been added again since. */
struct rf_tombstone {
    const char *id;
    uint64_t version; /* the version that removed it */
};

/* An immutable snapshot of one group. */
struct rf_group {
    const char *name;
    size_t name_size;           /* bytes, without the NUL */
    uint64_t version;           /* the catalog version of its last change; local to this node */
    uint64_t digest;            /* of the members in the ring; equal on all nodes that agree */
    const struct rf_ring *ring; /* NULL: no member is in the ring */
    uint8_t wait_s;             /* rf_freshness_wait_s of the longest TTL of its running members */
    struct rf_placement_spec spec; /* hash keys with this */
    /* Sorted by id, including left and failed members. Tags are resolved for the placement:
     * `replicas` and `weight` both hold the effective weight, `hash_key` is the hashed string or
     * NULL for the id, and `placement` is NULL. */
    const struct rf_member *members;
    size_t members_count;
    size_t in_ring_count;                   /* includes members with 0 points, which have no slot */
    const struct rf_member *const *by_slot; /* slot of the ring -> member; NULL for free slots */
    /* Pre-encoded members by slot: `owners` for MATCH replies, `entries` for list replies. The
     * size is 0 for free slots and for members that are too long. */
    const struct rf_wire_owner_short *owners;
    const struct rf_wire_owner_short *entries;
    /* For v >= since, the delta after version v consists of the members whose `changed` and the
     * tombstones whose `version` is greater than v. A new placement resets the history. */
    uint64_t since;
    const uint64_t *changed;               /* [i]: the version in which members[i] last changed */
    const struct rf_tombstone *tombstones; /* by version, ascending */
    size_t tombstones_count;
    uint32_t state_counts[RF_MEMBER_STATES_COUNT]; /* members in each state */
    size_t unhealthy_count;                        /* running members whose health check fails */
    bool is_panic; /* no active member is healthy, so the unhealthy ones are in the ring */
    /* shares[i] is the fraction of all keys that members[i] owns, 0..1. */
    const float *shares;
    float share_max;
    char spec_text[RF_PLACEMENT_SPEC_TEXT_SIZE];
    size_t spec_conflicts_count; /* running members that request another placement */
};

struct rf_catalog {
    struct rf_published published; /* must be first */
    uint64_t version;              /* starts at 1; local to this node */
    uint64_t digest; /* of the default placement and all rings: equal digests mean equal answers */
    struct rf_placement_spec default_spec; /* for members without a placement tag */
    struct rf_freshness freshness;
    uint8_t wait_s;                       /* the longest of its groups, at least RF_WAIT_S_MIN */
    const struct rf_group *const *groups; /* sorted by name */
    size_t groups_count;
    size_t members_count; /* in all groups, including left and failed members */
    size_t in_ring_count;
    struct rf_catalog_index *index; /* private: name -> group */
    struct rf_journal journal;
};

/*
 * Finds a group by name, or returns NULL. Does not allocate or block.
 * Lifetime: that of the catalog.
 */
const struct rf_group *rf_catalog_group(const struct rf_catalog *catalog, const void *name,
                                        size_t name_size);

/* Finds a member in any state, or returns NULL. Cost: O(log members). */
const struct rf_member *rf_group_member(const struct rf_group *group, struct rf_slice id);

/* members[index] in the order of ids; `index` is below members_count. Cost: O(log members). */
static inline const struct rf_member *rf_group_member_at(const struct rf_group *group, size_t index)
{
    return &group->members[index];
}

struct rf_tree_cursor {
    const struct rf_group *group;
    size_t at;
    uint64_t since;
};

/*
 * Iterates over the members, in the order of ids, whose id is above `after` and whose last change
 * is newer than the version `since`. An empty `after` and 0 select all.
 * Cost: O(log members) to start, and at most that for each member returned.
 */
static inline struct rf_tree_cursor rf_group_members(const struct rf_group *group,
                                                     struct rf_slice after, uint64_t since)
{
    size_t at = 0;
    while (after.size > 0 && at < group->members_count &&
           rf_slice_compare(rf_slice_text(group->members[at].id), after) <= 0) {
        at++;
    }
    return (struct rf_tree_cursor){group, at, since};
}

/* Returns NULL after the last member. */
static inline const struct rf_member *rf_group_next(struct rf_tree_cursor *cursor)
{
    while (cursor->at < cursor->group->members_count) {
        if (cursor->group->changed[cursor->at++] > cursor->since) {
            return &cursor->group->members[cursor->at - 1];
        }
    }
    return NULL;
}

/* The member in a slot of the group's ring, or NULL if the slot is free. */
static inline const struct rf_member *rf_group_slot(const struct rf_group *group, uint16_t slot)
{
    return group->by_slot[slot];
}

/* The fraction of all keys that a member of the group owns, 0..1. The group must have a ring. */
static inline float rf_group_share(const struct rf_group *group, const struct rf_member *member)
{
    return group->shares[member - group->members];
}

/* The largest share. The group must have a ring. Cost: O(members). */
static inline float rf_group_share_max(const struct rf_group *group)
{
    return group->share_max;
}

/* groups[index] in the order of names; `index` is below groups_count. Cost: O(log groups). */
static inline const struct rf_group *rf_catalog_group_at(const struct rf_catalog *catalog,
                                                         size_t index)
{
    return catalog->groups[index];
}

/* The state of a group. NULL gives the registry's own state, which applies to unknown groups. */
static inline enum rf_cluster_state rf_catalog_state(const struct rf_catalog *catalog,
                                                     const struct rf_group *group)
{
    return rf_freshness_state(catalog->freshness, group == NULL ? RF_WAIT_S_MIN : group->wait_s);
}

/* The member that owns `hash`, or NULL if the group's ring is empty. */
static inline const struct rf_member *rf_group_owner(const struct rf_group *group, uint64_t hash)
{
    return group->ring == NULL ? NULL : group->by_slot[rf_ring_owner(group->ring, hash)];
}

/* Whether `changed` and `tombstones` cover all changes after `version`. */
static inline bool rf_group_has_delta_since(const struct rf_group *group, uint64_t version)
{
    return version >= group->since && version <= group->version;
}

/* Casts a published value to its catalog. */
static inline const struct rf_catalog *rf_catalog_of(const struct rf_published *published)
{
    return (const struct rf_catalog *)published;
}

/* Frees a catalog that was never published; NULL is allowed. Threads: the writer's. */
void rf_catalog_free(struct rf_catalog *catalog);

/*
 * Asserts all invariants, including digests but not those of the rings, in O(members). For tests
 * and debug builds.
 * Threads: any, inside a read section.
 */
void rf_catalog_check(const struct rf_catalog *catalog);
void rf_group_check(const struct rf_group *group);

struct rf_member_table;

/* Creates an empty table. `default_spec` applies to members without a `placement`. */
RF_NODISCARD int rf_member_table_new(struct rf_placement_spec default_spec,
                                     struct rf_member_table **ret_member_table,
                                     struct rf_error *err);
void rf_member_table_free(struct rf_member_table *table); /* its catalogs stay valid */

/*
 * Inserts a member, or replaces the member with the same group and id. Strings are copied.
 * Returns 1 if anything changed, otherwise 0.
 * Errors: RF_ELIMIT a limit above or of the ring; -EINVAL rf_member_check fails, or the placement
 * is unknown; -ENOMEM. On failure the table is unchanged.
 */
RF_NODISCARD int rf_member_table_put(struct rf_member_table *table, const struct rf_member *member,
                                     struct rf_error *err);

/* Returns 0, or the error other than -ENOMEM with which a put would fail. */
RF_NODISCARD int rf_member_table_check_put(const struct rf_member_table *table,
                                           const struct rf_member *member, struct rf_error *err);

/*
 * Changes a member's state. Returns 1 if it changed, or 0 if it did not or the member is unknown.
 * Errors: RF_ELIMIT, -EINVAL as for a put; the table is unchanged.
 */
RF_NODISCARD int rf_member_table_set_state(struct rf_member_table *table, const char *group,
                                           const char *id, enum rf_member_state state,
                                           struct rf_error *err);

/*
 * Updates the panic mode of each changed group. If a group has unhealthy active members but no
 * healthy one, they are put into the ring, as far as the limits allow. Otherwise they are taken
 * out. `on_change` is called when a group enters or leaves panic mode.
 *
 * A registry calls this before it commits or takes a large group. A client's replica does not: it
 * receives the result.
 * Cost: O(1) if nothing has changed since the last call. Otherwise O(groups), plus O(members) for
 * each changed group.
 */
typedef void rf_member_table_on_panic(void *context, const char *group, bool is_panic);
void rf_member_table_update_panic(struct rf_member_table *table,
                                  rf_member_table_on_panic *on_change, void *context);

/* Sets the freshness of future catalogs (initially current). Returns whether it changed. */
bool rf_member_table_set_freshness(struct rf_member_table *table, struct rf_freshness freshness);

/* Removes a member. Returns 1 if it existed, otherwise 0. */
int rf_member_table_remove(struct rf_member_table *table, const char *group, const char *id);

/* The number of members, including left and failed ones. */
size_t rf_member_table_members_count(const struct rf_member_table *table);

/*
 * Finds a member in any state.
 * Lifetime: its strings are valid until the table changes.
 */
bool rf_member_table_find(const struct rf_member_table *table, const char *group, const char *id,
                          struct rf_member *ret_member);

/* The totals that the next commit will give a group; zeros if it has no members. */
struct rf_member_table_sums {
    uint64_t digest;
    size_t members_count;
    size_t in_ring_count;
};

struct rf_member_table_sums rf_member_table_sums(const struct rf_member_table *table,
                                                 const char *group);

/*
 * Mark and sweep, for a resync. The sweep removes every member that has not been put since the
 * mark, and returns their number. A put that failed with RF_ELIMIT or -ENOMEM also keeps the
 * member.
 */
void rf_member_table_mark(struct rf_member_table *table);
size_t rf_member_table_sweep(struct rf_member_table *table);

/*
 * For a table that several sources fill. Each member records the source that put it last, and a
 * sweep removes the members of one source only. rf_member_table_put and rf_member_table_sweep use
 * source 0. rf_member_table_source returns -1 for an unknown member.
 *
 * `on_sweep` may be NULL. It is called before a member is removed, and may save it by a put from
 * another source. It must not change the table in any other way.
 */
RF_NODISCARD int rf_member_table_put_from(struct rf_member_table *table, uint8_t source,
                                          const struct rf_member *member, struct rf_error *err);
typedef void rf_member_table_on_sweep(void *context, const char *group, const char *id);
size_t rf_member_table_sweep_from(struct rf_member_table *table, uint8_t source,
                                  rf_member_table_on_sweep *on_sweep, void *context);
int rf_member_table_source(const struct rf_member_table *table, const char *group, const char *id);

/*
 * Creates the next catalog. Groups changed since the last commit are rebuilt, and the others are
 * shared. A changed group also shares its ring, unless the ring's members or weights changed.
 * *ret_catalog is NULL if nothing changed; the first commit always creates a catalog.
 *
 * Returns 0, or 1 if memory ran out for some groups. `err` then names the last of them. They keep
 * their previous contents, and their changes stay pending.
 *
 * Ownership: the caller owns the catalog, and usually passes it to rf_publish. It may outlive the
 * table.
 * Errors: -ENOMEM no catalog was created; all changes stay pending.
 * Cost: O(groups), plus O(members) and a copy of the ring for each changed group.
 */
RF_NODISCARD int rf_member_table_commit(struct rf_member_table *table,
                                        struct rf_catalog **ret_catalog, struct rf_error *err);

/*
 * Large groups. Building a ring of 65 million points takes seconds, which must not delay other
 * groups. Once a threshold is set, a commit defers any group with at least that many points whose
 * ring has to change. Another thread can then build it:
 *
 *   struct rf_large_group *large = rf_large_group_take(table);
 *   rf_large_group_build(large);                    on any thread; the table may change meanwhile
 *   code = rf_large_group_end(table, large, err);   the next commit has the group as it was taken
 *
 * rf_large_group_take returns deferred groups one at a time, in round-robin order. It returns NULL
 * if none is waiting or if out of memory. It skips a group until catalogs with its older rings are
 * freed, so a group never has more than two rings.
 *
 * rf_large_group_end frees `large`. It fails like a commit, and the group then stays deferred.
 */
struct rf_large_group;

void rf_member_table_set_large(struct rf_member_table *table, uint64_t points_count);
bool rf_member_table_has_deferred(const struct rf_member_table *table); /* by the last commit */
struct rf_large_group *rf_large_group_take(struct rf_member_table *table);
void rf_large_group_build(struct rf_large_group *large);
RF_NODISCARD int rf_large_group_end(struct rf_member_table *table, struct rf_large_group *large,
                                    struct rf_error *err);

/*
 * Releases the spare ring memory (see rf_ring_free). Call it after the table has been unchanged for
 * the time below.
 */
enum { RF_MEMBER_TABLE_TRIM_AFTER_MS = 1000 };
void rf_member_table_trim(struct rf_member_table *table);

#endif
