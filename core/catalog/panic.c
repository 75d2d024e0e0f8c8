/* SPDX-License-Identifier: MIT
 *
 * panic.c - panic mode: a group without a healthy member keeps its unhealthy members in the ring.
 */
#include "core/catalog/member_table_private.h"

/* The state of a scan over the members of one group. */
struct scan {
    struct rf_member_table *table;
    bool has_healthy;
    bool is_panic;
};

static void walk(const struct rf_member_table_group *group, struct scan *scan,
                 void (*visit)(struct scan *scan, struct rf_member_table_entry *entry))
{
    for (size_t i = 0; i < group->entries_count; i++) {
        if (!group->entries[i]->is_removed) {
            visit(scan, group->entries[i]);
        }
    }
    RF_LIST_EACH(entry, &group->fresh, struct rf_member_table_entry, fresh) {
        if (!entry->is_removed) {
            visit(scan, entry);
        }
    }
}

static void find_healthy(struct scan *scan, struct rf_member_table_entry *entry)
{
    scan->has_healthy |=
        rf_member_state_is_active(entry->member.state) && !entry->member.is_unhealthy;
}

static void apply_panic(struct scan *scan, struct rf_member_table_entry *entry)
{
    if (entry->member.is_unhealthy && rf_member_state_is_active(entry->member.state) &&
        rf_member_table_entry_set_panic(scan->table, entry, !scan->has_healthy) >= 0) {
        scan->is_panic = !scan->has_healthy;
    }
}

void rf_member_table_update_panic(struct rf_member_table *table,
                                  rf_member_table_on_panic *on_change, void *context)
{
    for (size_t i = 0; table->is_panic_due && i < table->groups_count; i++) {
        struct rf_member_table_group *group = table->groups[i];
        if (!group->is_panic_due) {
            continue;
        }
        struct scan scan = {.table = table};
        walk(group, &scan, find_healthy);
        walk(group, &scan, apply_panic);
        group->is_panic_due = false;
        if (scan.is_panic != group->is_panic) {
            group->is_panic = scan.is_panic;
            on_change(context, group->name, scan.is_panic);
        }
    }
    table->is_panic_due = false;
}
