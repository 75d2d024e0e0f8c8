/* SPDX-License-Identifier: MIT */
#include "core/reconcile/imports.h"

#include <sys/param.h>

#include "core/value/handover.h"

struct group {
    struct rf_map_key key;
    struct rf_list_link in_changed;
    struct rf_tree *members; /* all reported records */
    /* The last review has found no running member of another source, and none has come since. */
    bool is_unshared;
};

void rf_imports_fini(struct rf_imports *imports)
{
    RF_MAP_EACH(group, &imports->groups, struct group) {
        rf_tree_release(group->members, &rf_record_owner);
    }
    rf_map_fini(&imports->groups);
    *imports = (struct rf_imports){};
}

static void touch(struct rf_imports *imports, struct group *group)
{
    group->is_unshared = false;
    rf_list_set(&imports->changed, &group->in_changed, true);
}

void rf_imports_touch(struct rf_imports *imports, const char *group)
{
    if (group == nullptr) {
        RF_MAP_EACH(each, &imports->groups, struct group) {
            touch(imports, each);
        }
        return;
    }
    struct group *found = rf_map_find(&imports->groups, group, nullptr);
    if (found != nullptr) {
        touch(imports, found);
    }
}

/* ---- events. These functions return false if out of memory. ---- */

/* The review removes the member again if it must be left out. No commit comes in between. */
static bool add(const struct rf_imports_target *target, struct group *group,
                const struct rf_member *record)
{
    return rf_tree_put(&group->members, &rf_record_owner, record, 1) == 0 &&
           target->put(target->context, record);
}

static bool withdraw(const struct rf_imports_target *target, struct group *group, const char *id)
{
    target->remove(target->context, &(struct rf_member){.group = group->key.name, .id = id});
    return rf_tree_remove(&group->members, &rf_record_owner, id) == 0;
}

static bool replace_all(const struct rf_imports_target *target, struct group *group,
                        const struct rf_tree *members)
{
    bool complete = true;
    struct rf_tree *before = rf_tree_retain(group->members);
    RF_TREE_EACH(struct rf_member, record, before) {
        if (rf_tree_find(members, rf_slice_text(record->id), nullptr) == nullptr) {
            complete &= withdraw(target, group, record->id);
        }
    }
    rf_tree_release(before, &rf_record_owner);
    RF_TREE_EACH(struct rf_member, record, members) {
        complete &= add(target, group, record);
    }
    return complete;
}

bool rf_imports_apply(struct rf_imports *imports, const struct rf_imports_target *target,
                      const struct rf_group_event *event, bool has_lost_event)
{
    struct group *group = rf_map_get(&imports->groups, sizeof(*group), event->name, nullptr);
    if (group == nullptr) {
        return false;
    }
    rf_list_set(&imports->changed, &group->in_changed, true);
    if (event->is_whole || has_lost_event) {
        return replace_all(target, group, event->members);
    }
    bool complete = true;
    for (size_t i = 0; i < event->changed_count; i++) {
        const char *id = event->changed[i];
        const struct rf_member *record = rf_tree_find(event->members, rf_slice_text(id), nullptr);
        complete &= record != nullptr ? add(target, group, record) : withdraw(target, group, id);
    }
    return complete;
}

/* ---- the review ---- */

/* The running members that gossip or have a lease. */
struct others {
    struct rf_map addrs;
    enum rf_standing standing;
    bool is_exclusive;
};

static bool count_other(void *context, const struct rf_member *member)
{
    struct others *others = context;
    if (member->source == RF_MEMBER_ETCD_IMPORT) {
        return true;
    }
    others->standing = MAX(others->standing, rf_standing_of(member, false));
    others->is_exclusive |= rf_member_handover_stage(member) == RF_STAGE_JOINED;
    return rf_map_get(&others->addrs, sizeof(struct rf_map_key), member->addr, nullptr) != nullptr;
}

static bool is_duplicate(const struct rf_imports_target *target, const struct others *others,
                         const struct rf_member *record)
{
    const struct rf_member *listed = rf_member_table_find(target->table, record->group, record->id);
    return (record->addr != nullptr &&
            rf_map_find(&others->addrs, record->addr, nullptr) != nullptr) ||
           (listed != nullptr && listed->source != RF_MEMBER_ETCD_IMPORT &&
            rf_member_state_is_running(listed->state));
}

static bool is_outranked(const struct rf_imports_target *target, const struct group *group,
                         const struct others *others)
{
    RF_TREE_EACH(struct rf_member, record, others->is_exclusive ? group->members : nullptr) {
        if (!is_duplicate(target, others, record) &&
            target->standing(target->context, record) > others->standing) {
            return false;
        }
    }
    return others->is_exclusive;
}

/* Sets `is_unshared`, and whether an imported member is listed. Returns false if out of memory. */
static bool share(const struct rf_imports_target *target, uint8_t source, struct group *group,
                  bool *ret_has_imports)
{
    const char *name = group->key.name;
    struct others others = {};
    bool complete = rf_member_table_visit_running(target->table, name, count_other, &others);
    const bool leaves_out_all = is_outranked(target, group, &others);
    RF_TREE_EACH(struct rf_member, record, complete ? group->members : nullptr) {
        const bool is_double = is_duplicate(target, &others, record);
        if (is_double || leaves_out_all) {
            complete &= target->leave_out(target->context, record, is_double);
        } else if (rf_member_table_source(target->table, name, record->id) != source) {
            complete &= target->put(target->context, record);
        }
        *ret_has_imports |= rf_member_table_source(target->table, name, record->id) == source;
    }
    group->is_unshared = complete && others.standing == RF_STANDING_ABSENT;
    rf_map_fini(&others.addrs);
    return complete;
}

/* Returns false if out of memory. */
static bool review(const struct rf_imports_target *target, uint8_t source, struct group *group)
{
    if (rf_claims_owner(target->claims, group->key.name) != RF_CLAIM_NONE) {
        bool complete = true;
        RF_TREE_EACH(struct rf_member, record, group->members) {
            complete &= target->leave_out(target->context, record, false);
        }
        return complete;
    }
    struct rf_group_origin origin = {};
    if (!group->is_unshared && !share(target, source, group, &origin.has_imports)) {
        return false;
    }
    if (group->is_unshared && rf_tree_count(group->members) > 0) {
        origin = (struct rf_group_origin){.source = RF_MEMBER_ETCD_IMPORT};
    }
    rf_member_table_set_origin(target->table, group->key.name, origin);
    return true;
}

bool rf_imports_review(struct rf_imports *imports, const struct rf_imports_target *target)
{
    struct group *group;
    while ((group = RF_LIST_FIRST(&imports->changed, struct group, in_changed)) != nullptr) {
        if (!review(target, imports->source, group)) {
            return false;
        }
        rf_list_remove(&imports->changed, &group->in_changed);
        if (rf_tree_count(group->members) == 0) {
            rf_tree_release(group->members, &rf_record_owner);
            rf_map_delete(&imports->groups, group);
        }
    }
    return true;
}
