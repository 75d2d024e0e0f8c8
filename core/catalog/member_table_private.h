/* SPDX-License-Identifier: MIT
 *
 * member_table_private.h - the internals of the member table. Private to core/catalog.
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
 * A member's current values, and its slot in the last committed ring, from which the next ring is
 * derived. A removed entry stays in its group's `entries` until the next commit, which needs its
 * slot.
 */
struct rf_member_table_entry {
    struct rf_hash_table_link by_name;
    struct rf_member_table_group *group;
    struct rf_member member;       /* with unresolved tags */
    char *texts;                   /* storage for the strings other than id and group */
    struct rf_placement_spec vote; /* its placement, or the default */
    uint64_t changed;    /* the version of the first commit that includes its last change */
    uint64_t generation; /* the mark generation of its last put */

    uint8_t source; /* see rf_member_table_put_from */
    bool is_removed;
    bool is_fresh; /* added since the last commit: in `fresh`, not in `entries` */
    struct rf_list_link fresh;

    bool is_taken;                        /* copied for the build of a large group */
    struct rf_member_table_entry *origin; /* in such a copy: the original entry */

    bool in_ring; /* has a slot in the last committed ring */
    uint16_t slot;

    uint32_t points; /* in the ring being built */

    char id[];
};

struct rf_member_table_group {
    /* Current values. */
    size_t members_count;
    size_t in_ring_count;
    struct rf_totals totals;
    bool is_dirty;        /* changed since it was last committed or taken */
    bool is_taken;        /* a copy is being built */
    uint64_t turn;        /* takes_count when it was last taken; 0: never */
    bool is_panic;        /* as of the last rf_member_table_update_panic */
    bool is_panic_due;    /* changed since then */
    bool is_deferred;     /* the current commit skips it */
    struct rf_list fresh; /* entries added since the last commit */
    size_t fresh_count;

    /* As of the last commit. */
    struct rf_group_block *committed; /* NULL: never committed */
    struct rf_member_table_entry *
        *entries; /* parallel to committed->group.members; some may be removed */
    size_t entries_count;

    /* Only during a commit, otherwise NULL. */
    struct rf_group_block *next;
    struct rf_member_table_entry **next_entries;

    size_t name_size;
    char name[];
};

struct rf_member_table {
    struct rf_placement_spec default_spec;
    struct rf_freshness freshness;
    struct rf_hash_table entries; /* by group and id */
    uint64_t hash_seed;

    /* Sorted by name. An empty group stays until the commit that removes it. */
    struct rf_member_table_group **groups;
    size_t groups_count;
    size_t groups_capacity;
    size_t groups_used; /* groups with members */

    size_t members_count;
    size_t in_ring_count;
    uint64_t points_count; /* the sum of rf_totals_points */
    uint64_t generation;

    uint64_t large_points; /* threshold for large groups; 0: disabled */
    uint64_t takes_count;  /* calls of rf_large_group_take that returned a group */
    bool has_deferred;     /* the last commit deferred a large group */
    bool is_panic_due;     /* set in some group */
    bool is_dirty;
    uint64_t version;               /* of the last commit; 0: none yet */
    struct rf_catalog_index *index; /* of the last commit */
    struct rf_journal journal;
};

/* ---- commit.c ---- */

/* Builds group->next and group->next_entries, or on failure neither. */
RF_NODISCARD int rf_member_table_group_prepare(const struct rf_member_table *table,
                                               struct rf_member_table_group *group,
                                               struct rf_error *err);

/* Records each member's ring slot in its entry. entries[i] belongs to group->members[i]. */
void rf_member_table_entries_set_slots(struct rf_member_table_entry **entries,
                                       const struct rf_group *group);

/* The size of the next ring update: the larger of the old and new point counts. */
uint64_t rf_member_table_group_points(const struct rf_member_table_group *group);

/* Whether a changed group is deferred to rf_large_group_take. */
bool rf_member_table_group_is_deferred(const struct rf_member_table *table,
                                       const struct rf_member_table_group *group);

/* ---- table.c ---- */

/* Frees an empty group at once if it was never committed. */
void rf_member_table_group_drop_if_unused(struct rf_member_table *table,
                                          struct rf_member_table_group *group);

/*
 * Copies `member`, which has the entry's id and group, into the entry. The previous strings are not
 * freed. Returns false and changes nothing if out of memory.
 */
RF_NODISCARD bool rf_member_table_entry_set(struct rf_member_table_entry *entry,
                                            const struct rf_member *member);

/* Moves an unhealthy active member into or out of the ring. Errors: RF_ELIMIT. */
RF_NODISCARD int rf_member_table_entry_set_panic(struct rf_member_table *table,
                                                 struct rf_member_table_entry *entry,
                                                 bool in_panic);

/* Frees an entry that has been unlinked. */
void rf_member_table_entry_free(struct rf_member_table_entry *entry);

/* Frees an unlinked group and all its entries. */
void rf_member_table_group_free(struct rf_member_table_group *group);

#endif
