/* SPDX-License-Identifier: MIT
 *
 * catalog.h - all groups and their members at one moment: what the publisher publishes and the
 * workers read. Immutable; groups that did not change are shared with the catalog before.
 *
 * The member table is the writer's side: a mutable table of members from which the next catalog is
 * committed. One thread (the publisher) owns the member table and frees retired catalogs: what
 * catalogs share is counted without atomics. Versions, digests and lifetimes are explained in
 * core/catalog/CATALOG.md.
 */
#ifndef RF_CORE_CATALOG_CATALOG_H
#define RF_CORE_CATALOG_CATALOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/ring/ring.h"
#include "core/sync/publish.h"
#include "core/value/member.h"
#include "core/wire/wire.h"

enum {
    RF_GROUPS_MAX = 65536,   /* bounds the name table; a group costs at least one gossip member */
    RF_MEMBERS_MAX = 262144, /* of all groups, remembered ones included: four full rings */
    RF_POINTS_MAX = 4 * RF_RING_POINTS_MAX, /* of all rings: four full ones, about 3 GB */
    /* Forgotten ids that a group remembers. All of them fit a page of the binary protocol; who
     * missed more is given the whole list. */
    RF_TOMBSTONES_MAX = 128,
    /* Rules that the living members of one group want. A change of the placement needs two. */
    RF_GROUP_SPECS_MAX = 8,
};

/* A member that is not remembered any more; it may have come back since. */
struct rf_tombstone {
    const char *id;
    uint64_t version; /* in which it was gone */
};

/* One group at one moment. */
struct rf_group {
    const char *name;
    size_t name_size; /* bytes, without the NUL */
    uint64_t version; /* of the catalog in which it last changed, on this node */
    uint64_t digest;  /* order-independent, of its members in the ring: equal on all nodes */
    const struct rf_ring *ring;    /* NULL: no member is in the ring */
    struct rf_placement_spec spec; /* its placement: hash keys with it */
    /* Sorted by id; those left or failed are among them. Their tags are resolved by the rule:
     * `replicas` and `weight` both have the weight that counts, `point` is the text that is hashed
     * or NULL for the id, and `placement` is NULL. */
    const struct rf_member *members;
    size_t members_count;
    size_t in_ring_count; /* in the ring; one that the rule gives no points has no slot there */
    const struct rf_member *const *by_slot; /* slot of the ring -> member; NULL for free slots */
    /* slot -> its member, encoded for replies to MATCH, and for the lists of the others; size 0 for
     * free slots and for members too long */
    const struct rf_wire_owner_short *owners;
    const struct rf_wire_owner_short *entries;
    /* What has changed after version v, for v >= since: the members whose `changed` is greater
     * than v, and the forgotten ones whose `version` is. A new rule ends the past. */
    uint64_t since;
    const uint64_t *changed;               /* [i]: the version in which members[i] last changed */
    const struct rf_tombstone *tombstones; /* by version, ascending */
    size_t tombstones_count;
    uint32_t state_counts[RF_MEMBER_STATES_COUNT]; /* members in each state */
    size_t unhealthy_count;                        /* running members whose health check fails */
    bool is_panic; /* no active member is healthy, so the unhealthy ones are in the ring */
    /* [i]: the part of all keys that members[i] owns, 0..1. */
    const float *shares;
    float share_max;
    char spec_text[RF_PLACEMENT_SPEC_TEXT_SIZE];
    size_t spec_conflicts_count; /* living members that want another rule */
};

/* Whether a registry hears the cluster whose members it lists. */
enum rf_cluster_state {
    RF_CLUSTER_CONNECTED = 0,
    RF_CLUSTER_JOINING,  /* it has joined none of the registries that it was told: may know few */
    RF_CLUSTER_ISOLATED, /* hardly any member answers it: this is what was so before */
    RF_CLUSTER_UNAVAILABLE, /* the same, for so long that it is of no use any more */
};

/* "connected", "joining", "isolated", "unavailable". */
const char *rf_cluster_state_name(enum rf_cluster_state cluster_state);

struct rf_catalog {
    struct rf_published published; /* first: a catalog is what is published */
    uint64_t version;              /* counts up on this node, from 1 */
    uint64_t digest; /* of placement and all members in rings: equal digests mean equal answers */
    struct rf_placement_spec
        default_spec; /* for members without the tag; keys need their group's */
    enum rf_cluster_state cluster_state;
    const struct rf_group *const *groups; /* sorted by name */
    size_t groups_count;
    size_t members_count; /* all groups, remembered ones included */
    size_t in_ring_count;
    struct rf_catalog_index *index; /* private: name -> group */
};

/* The group of that name, or NULL. Lifetime: the epoch section's. Never allocates or blocks. */
const struct rf_group *rf_catalog_group(const struct rf_catalog *catalog, const void *name,
                                        size_t name_size);

/* The member that owns `hash`, or NULL if the group has none in its ring. */
static inline const struct rf_member *rf_group_owner(const struct rf_group *group, uint64_t hash)
{
    return group->ring == NULL ? NULL : group->by_slot[rf_ring_owner(group->ring, hash)];
}

/* Whether `changed` and `forgotten` tell all that has happened after `version`. */
static inline bool rf_group_has_delta_since(const struct rf_group *group, uint64_t version)
{
    return version >= group->since && version <= group->version;
}

/* The published value as a catalog. */
static inline const struct rf_catalog *rf_catalog_of(const struct rf_published *published)
{
    return (const struct rf_catalog *)published;
}

/* Frees a catalog that was never published; NULL is allowed. Threads: the writer's. */
void rf_catalog_free(struct rf_catalog *catalog);

/* Asserts every invariant of `catalog`, digests included, but not those of its rings. O(members):
 * for tests and debug builds. Threads: any, in a section. */
void rf_catalog_check(const struct rf_catalog *catalog);
void rf_group_check(const struct rf_group *group);

struct rf_member_table; /* private to table.c */

/* A member without a `placement` wants `default_spec`. */
RF_NODISCARD int rf_member_table_new(struct rf_placement_spec default_spec,
                                     struct rf_member_table **ret_member_table,
                                     struct rf_error *err);
void rf_member_table_free(struct rf_member_table *table); /* catalogs live on */

/*
 * Inserts or replaces the member of that id, in whatever group it was. Strings are copied.
 * Returns 1 if something changed, 0 if it was so already.
 * Errors: RF_ELIMIT a limit above, or the ring's; -EINVAL a member that rf_member_check refuses, or
 *         whose placement is unknown; -ENOMEM. The member table is as before: a member that was
 * known stays what it was.
 */
RF_NODISCARD int rf_member_table_put(struct rf_member_table *table, const struct rf_member *member,
                                     struct rf_error *err);

/*
 * Gives the member of that id another state. Returns 1 if something changed, 0 if it was so already
 * or there is no such member. Errors: RF_ELIMIT as rf_member_table_put; the member table is as
 * before.
 */
RF_NODISCARD int rf_member_table_set_state(struct rf_member_table *table, const char *id,
                                           enum rf_member_state state, struct rf_error *err);

/*
 * Updates the panic mode of each changed group. If a group has unhealthy active members but no
 * healthy one, they are put into the ring, as far as the limits allow. Otherwise they are taken
 * out. `on_change` is called when a group enters or leaves panic mode.
 *
 * A registry calls this before it commits or takes a large group. A client's replica does not: it
 * receives the result.
 * Cost: O(groups), plus O(members) for each changed group.
 */
typedef void rf_member_table_on_panic(void *context, const char *group, bool is_panic);
void rf_member_table_update_panic(struct rf_member_table *table,
                                  rf_member_table_on_panic *on_change, void *context);

/* What the next catalogs say; RF_CLUSTER_CONNECTED at first. Returns whether it was another. */
bool rf_member_table_set_cluster_state(struct rf_member_table *table,
                                       enum rf_cluster_state cluster_state);

/* Forgets the member of that id. Returns 1 if there was one, else 0. */
int rf_member_table_remove(struct rf_member_table *table, const char *id);

/* Members in it, remembered ones included. */
size_t rf_member_table_members_count(const struct rf_member_table *table);

/* The member of that id, in whatever state. False if there is none. Lifetime: until the member
 * table changes. */
bool rf_member_table_find(const struct rf_member_table *table, const char *id,
                          struct rf_member *ret_member);

/* What the next commit will say of a group; zeros if nobody is in it. */
struct rf_member_table_sums {
    uint64_t digest;
    size_t members_count;
    size_t in_ring_count; /* in the ring */
};

struct rf_member_table_sums rf_member_table_sums(const struct rf_member_table *table,
                                                 const char *group);

/*
 * For resync: forgets every member that no rf_member_table_put has named since
 * rf_member_table_mark; one that was refused for a limit or for want of memory has named it too.
 * rf_member_table_sweep returns how many were forgotten.
 */
void rf_member_table_mark(struct rf_member_table *table);
size_t rf_member_table_sweep(struct rf_member_table *table);

/*
 * For a table that several sources fill. Each member records the source that put it last, and a
 * sweep removes the members of one source only. rf_member_table_put and rf_member_table_sweep use
 * source 0. rf_member_table_source returns -1 for an unknown id.
 */
RF_NODISCARD int rf_member_table_put_from(struct rf_member_table *table, uint8_t source,
                                          const struct rf_member *member, struct rf_error *err);
size_t rf_member_table_sweep_from(struct rf_member_table *table, uint8_t source);
int rf_member_table_source(const struct rf_member_table *table, const char *id);

/*
 * Makes the next catalog: groups touched since the last commit are rebuilt, the others shared. The
 * ring of a touched group is updated from the one before if a member or a weight in it changed,
 * and shared if only addresses or states did. *ret_catalog is NULL if nothing changed. The first
 * commit always makes one. Returns 0; or 1 if there was no memory for some of the touched groups,
 * the last of which `err` names: they are in the catalog as they were before, and their changes
 * stay pending.
 *
 * Ownership: the caller owns it and hands it to rf_publish. It may outlive the member table.
 * Errors:    -ENOMEM no catalog; all changes stay pending, a later commit may succeed.
 * Cost:      O(groups), plus O(members) and a copy of the ring for each touched group.
 */
RF_NODISCARD int rf_member_table_commit(struct rf_member_table *table,
                                        struct rf_catalog **ret_catalog, struct rf_error *err);

/*
 * Large groups. The ring of 65 million points takes seconds to make, and the other groups shall not
 * wait for it. After rf_member_table_set_large a commit leaves a touched group with so many points
 * or more as it was, if its ring has to change. Then another thread may make it:
 *
 *   struct rf_large_group *large = rf_large_group_take(member table);
 *   rf_large_group_build(large);                     on any thread; the member table may change
 * meanwhile code = rf_large_group_end(member table, large, err);  the next commit has the group as
 * it was taken
 *
 * take: the one whose turn it is; NULL: none waits, or there is no memory. One group at a time.
 *       A group is passed over until the catalogs with its older rings are freed. So it never has
 *       more than two rings.
 * end:  frees `large`. Errors: those of rf_member_table_commit; the group stays as it was, and
 * waits.
 */
struct rf_large_group;

void rf_member_table_set_large(struct rf_member_table *table, uint64_t points_count);
struct rf_large_group *rf_large_group_take(struct rf_member_table *table);
void rf_large_group_build(struct rf_large_group *large);
RF_NODISCARD int rf_large_group_end(struct rf_member_table *table, struct rf_large_group *large,
                                    struct rf_error *err);

/* Gives back the memory that freed rings have left for the next ones: see rf_ring_free. To be
 * called when there has been no change for RF_MEMBER_TABLE_TRIM_AFTER_MS, so that none wants it. */
enum { RF_MEMBER_TABLE_TRIM_AFTER_MS = 1000 };
void rf_member_table_trim(struct rf_member_table *table);

#endif
