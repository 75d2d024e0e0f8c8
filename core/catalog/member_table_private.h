/* SPDX-License-Identifier: MIT
 *
 * member_table_private.h - the writer's table of members, shared by table.c (what is so now) and
 * commit.c (the next catalog).
 */
#ifndef RF_CORE_CATALOG_MEMBER_TABLE_PRIVATE_H
#define RF_CORE_CATALOG_MEMBER_TABLE_PRIVATE_H

#include <stdbool.h>

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/catalog/catalog.h"
#include "core/catalog/private.h"
#include "core/catalog/totals.h"

/*
 * A member. What it is now stands in the upper half; the lower half says what the ring of the last
 * commit holds of it, which is what the next ring is made from. An entry that was in the last
 * commit and is gone since stays in its group's `entries` until the next one, for its slot.
 */
struct rf_member_table_entry {
    struct rf_hash_table_link by_id;
    struct rf_member_table_group *group;
    struct rf_member member;       /* as it was put */
    char *texts;                   /* its addr, point and placement */
    struct rf_placement_spec vote; /* its placement, or the default */
    uint64_t changed;              /* the version of the commit that shows its last change first */
    uint64_t generation;           /* of the last rf_member_table_mark before it was put last */

    uint8_t source; /* see rf_member_table_put_from */
    bool is_removed;
    bool is_fresh; /* came after the last commit: in `fresh`, not in `entries` */
    struct rf_list_link fresh;

    bool is_taken;                        /* by the copy of a large group that is being made */
    struct rf_member_table_entry *origin; /* of an entry of such a copy */

    bool in_ring; /* of the last commit */
    uint16_t slot;

    uint32_t points; /* in the ring that is being made */

    char id[];
};

struct rf_member_table_group {
    /* Now. */
    size_t members_count;
    size_t in_ring_count;
    struct rf_totals totals;
    bool is_dirty;        /* touched since the last commit, or since it was taken */
    bool is_taken;        /* a copy of it is being made */
    uint64_t turn;        /* when it was taken last, in takes; 0: never */
    bool is_panic;        /* as of the last rf_member_table_update_panic */
    bool is_deferred;     /* the commit under way leaves it as it was */
    struct rf_list fresh; /* entries that came after the last commit */
    size_t fresh_count;

    /* In the last commit. */
    struct rf_group_block *committed;       /* NULL: it was not in it */
    struct rf_member_table_entry **entries; /* [i] is committed->group.members[i], or gone */
    size_t entries_count;

    /* While a commit is made, else NULL. */
    struct rf_group_block *next;
    struct rf_member_table_entry **next_entries;

    size_t name_size;
    char name[];
};

struct rf_member_table {
    struct rf_placement_spec default_spec;
    enum rf_cluster_state cluster_state;
    struct rf_hash_table entries; /* by id */
    uint64_t hash_seed;

    /* Sorted by name; those without members are kept while they were in the last commit. */
    struct rf_member_table_group **groups;
    size_t groups_count;
    size_t groups_capacity;
    size_t groups_used; /* with members */

    size_t members_count;
    size_t in_ring_count;
    uint64_t points_count; /* the sum of rf_totals_points */
    uint64_t generation;

    uint64_t large_points; /* groups of so many are large; 0: none is */
    uint64_t takes_count;  /* of large groups */
    bool has_deferred;     /* the last commit has left out large groups */
    bool is_dirty;
    uint64_t version;               /* of the last commit; 0: none yet */
    struct rf_catalog_index *index; /* of the last commit */
};

/* ---- commit.c ---- */

/* Makes group->next and group->next_entries; on failure neither. */
RF_NODISCARD int rf_member_table_group_prepare(const struct rf_member_table *table,
                                               struct rf_member_table_group *group,
                                               struct rf_error *err);

/* Tells the members of a committed group, entries[i] for members[i], their slots in its ring. */
void rf_member_table_entries_set_slots(struct rf_member_table_entry **entries,
                                       const struct rf_group *group);

/* What the next ring of a group costs: it is copied from the last one. */
uint64_t rf_member_table_group_points(const struct rf_member_table_group *group);

/* Whether a touched group is left to rf_large_group_take. */
bool rf_member_table_group_is_deferred(const struct rf_member_table *table,
                                       const struct rf_member_table_group *group);

/* ---- table.c ---- */

/* Drops a group without members that no commit has seen: it need not wait for the next commit. */
void rf_member_table_group_drop_if_unused(struct rf_member_table *table,
                                          struct rf_member_table_group *group);

/* Makes entry->member a copy of `member`, which has the entry's id and group. It does not free the
 * texts before. False: no memory, and nothing has changed. */
RF_NODISCARD bool rf_member_table_entry_set(struct rf_member_table_entry *entry,
                                            const struct rf_member *member);

/* Moves an unhealthy active member into or out of the ring. Errors: RF_ELIMIT. */
RF_NODISCARD int rf_member_table_entry_set_panic(struct rf_member_table *table,
                                                 struct rf_member_table_entry *entry,
                                                 bool in_panic);

/* Frees an entry that nothing refers to any more. */
void rf_member_table_entry_free(struct rf_member_table_entry *entry);

/* Frees a group that is not in `groups` any more, with all its entries. */
void rf_member_table_group_free(struct rf_member_table_group *group);

#endif
