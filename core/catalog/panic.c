/* SPDX-License-Identifier: MIT
 *
 * panic.c - whether the sick members of a group have keys.
 */
#include "core/catalog/member_table_private.h"

/* What a walk over the members of a group finds. */
struct ward {
    struct rf_member_table *table;
    bool has_healthy;
    bool is_all_sick;
};

static void walk(const struct rf_member_table_group *group, struct ward *ward,
                 void (*visit)(struct ward *ward, const struct rf_member_table_entry *entry))
{
    for (size_t i = 0; i < group->entries_count; i++) {
        if (!group->entries[i]->is_gone) {
            visit(ward, group->entries[i]);
        }
    }
    RF_LIST_EACH(entry, &group->fresh, struct rf_member_table_entry, fresh) {
        if (!entry->is_gone) {
            visit(ward, entry);
        }
    }
}

static void look(struct ward *ward, const struct rf_member_table_entry *entry)
{
    ward->has_healthy |=
        rf_member_is_in_ring(entry->member.state) && !rf_member_is_sick(entry->member.state);
}

static void settle(struct ward *ward, const struct rf_member_table_entry *entry)
{
    const enum rf_member_state state = ward->has_healthy ? RF_MEMBER_SICK : RF_MEMBER_ALL_SICK;
    if (rf_member_is_sick(entry->member.state) &&
        rf_member_table_set_state(ward->table, entry->id, state, NULL) >= 0) {
        ward->is_all_sick = !ward->has_healthy;
    }
}

void rf_member_table_settle_sick(struct rf_member_table *table,
                                 rf_member_table_on_all_sick *on_change, void *context)
{
    for (size_t i = 0; table->is_dirty && i < table->groups_count; i++) {
        struct rf_member_table_group *group = table->groups[i];
        if (!group->is_dirty) {
            continue;
        }
        struct ward ward = {.table = table};
        walk(group, &ward, look);
        walk(group, &ward, settle);
        if (ward.is_all_sick != group->is_all_sick) {
            group->is_all_sick = ward.is_all_sick;
            on_change(context, group->name, ward.is_all_sick);
        }
    }
}
