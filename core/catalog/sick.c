/* SPDX-License-Identifier: MIT
 *
 * sick.c - whether the sick members of a group have keys.
 */
#include "core/catalog/member_table_private.h"

/* What a walk over the members of a group finds. */
struct ward {
    struct rf_roster *roster;
    bool has_healthy;
    bool is_all_sick;
};

static void walk(const struct rf_roster_group *group, struct ward *ward,
                 void (*visit)(struct ward *ward, const struct rf_roster_entry *entry))
{
    for (size_t i = 0; i < group->entries_count; i++) {
        if (!group->entries[i]->is_gone) {
            visit(ward, group->entries[i]);
        }
    }
    RF_LIST_EACH(entry, &group->fresh, struct rf_roster_entry, fresh) {
        if (!entry->is_gone) {
            visit(ward, entry);
        }
    }
}

static void look(struct ward *ward, const struct rf_roster_entry *entry)
{
    ward->has_healthy |=
        rf_member_is_in_ring(entry->member.state) && !rf_member_is_sick(entry->member.state);
}

static void settle(struct ward *ward, const struct rf_roster_entry *entry)
{
    const enum rf_member_state state = ward->has_healthy ? RF_MEMBER_SICK : RF_MEMBER_ALL_SICK;
    if (rf_member_is_sick(entry->member.state) &&
        rf_roster_set_state(ward->roster, entry->id, state, NULL) >= 0) {
        ward->is_all_sick = !ward->has_healthy;
    }
}

void rf_roster_settle_sick(struct rf_roster *roster, rf_roster_on_all_sick *on_change,
                           void *context)
{
    for (size_t i = 0; roster->is_dirty && i < roster->groups_count; i++) {
        struct rf_roster_group *group = roster->groups[i];
        if (!group->is_dirty) {
            continue;
        }
        struct ward ward = {.roster = roster};
        walk(group, &ward, look);
        walk(group, &ward, settle);
        if (ward.is_all_sick != group->is_all_sick) {
            group->is_all_sick = ward.is_all_sick;
            on_change(context, group->name, ward.is_all_sick);
        }
    }
}
