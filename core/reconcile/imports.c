/* SPDX-License-Identifier: MIT */
#include "core/reconcile/imports.h"

#include <sys/param.h>

#include "core/reconcile/private.h"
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
    if (group == NULL) {
        RF_MAP_EACH(each, &imports->groups, struct group) {
            touch(imports, each);
        }
        return;
    }
    struct group *found = rf_map_find(&imports->groups, group, NULL);
    if (found != NULL) {
        touch(imports, found);
    }
}

/* ---- events. These functions return false if out of memory. ---- */

static bool list(struct rf_reconciler *reconciler, const struct rf_member *record)
{
    const uint8_t source = reconciler->imports.source;
    rf_claims_forget(&reconciler->claims, source, record->group, record->id);
    return rf_reconciler_put(reconciler, source, record, NULL);
}

/* The review removes the member again if it must be left out. No commit comes in between. */
static bool add(struct rf_reconciler *reconciler, struct group *group,
                const struct rf_member *record)
{
    return rf_tree_put(&group->members, &rf_record_owner, record, 1) == 0 &&
           rf_reconciler_take_group(reconciler, record, NULL) && list(reconciler, record);
}

static bool withdraw(struct rf_reconciler *reconciler, struct group *group, const char *id)
{
    rf_reconciler_remove(reconciler, reconciler->imports.source,
                         &(struct rf_member){.group = group->key.name, .id = id});
    return rf_tree_remove(&group->members, &rf_record_owner, id) == 0;
}

static bool replace_all(struct rf_reconciler *reconciler, struct group *group,
                        const struct rf_tree *members)
{
    bool complete = true;
    struct rf_tree *before = rf_tree_retain(group->members);
    RF_TREE_EACH(struct rf_member, record, before) {
        if (rf_tree_find(members, rf_slice_text(record->id), NULL) == NULL) {
            complete &= withdraw(reconciler, group, record->id);
        }
    }
    rf_tree_release(before, &rf_record_owner);
    RF_TREE_EACH(struct rf_member, record, members) {
        complete &= add(reconciler, group, record);
    }
    return complete;
}

bool rf_imports_apply(struct rf_reconciler *reconciler, uint8_t source,
                      const struct rf_group_event *event)
{
    struct rf_imports *imports = &reconciler->imports;
    struct group *group = rf_map_get(&imports->groups, sizeof(*group), event->name, NULL);
    if (group == NULL) {
        return false;
    }
    imports->source = source;
    rf_list_set(&imports->changed, &group->in_changed, true);
    if (event->is_whole || reconciler->sources[source].has_lost_event) {
        return replace_all(reconciler, group, event->members);
    }
    bool complete = true;
    for (size_t i = 0; i < event->changed_count; i++) {
        const char *id = event->changed[i];
        const struct rf_member *record = rf_tree_find(event->members, rf_slice_text(id), NULL);
        complete &=
            record != NULL ? add(reconciler, group, record) : withdraw(reconciler, group, id);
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
    return rf_map_get(&others->addrs, sizeof(struct rf_map_key), member->addr, NULL) != NULL;
}

static bool is_duplicate(const struct rf_reconciler *reconciler, const struct others *others,
                         const struct rf_member *record)
{
    const struct rf_member *listed =
        rf_member_table_find(reconciler->table, record->group, record->id);
    return (record->addr != NULL && rf_map_find(&others->addrs, record->addr, NULL) != NULL) ||
           (listed != NULL && listed->source != RF_MEMBER_ETCD_IMPORT &&
            rf_member_state_is_running(listed->state));
}

static bool is_outranked(struct rf_reconciler *reconciler, const struct group *group,
                         const struct others *others)
{
    RF_TREE_EACH(struct rf_member, record, others->is_exclusive ? group->members : NULL) {
        if (!is_duplicate(reconciler, others, record) &&
            rf_reconciler_standing(reconciler, record, NULL) > others->standing) {
            return false;
        }
    }
    return others->is_exclusive;
}

/* Sets `is_unshared`, and whether an imported member is listed. Returns false if out of memory. */
static bool share(struct rf_reconciler *reconciler, struct group *group, bool *ret_has_imports)
{
    const uint8_t source = reconciler->imports.source;
    const char *name = group->key.name;
    struct others others = {};
    bool complete = rf_member_table_visit_running(reconciler->table, name, count_other, &others);
    const bool leaves_out_all = is_outranked(reconciler, group, &others);
    RF_TREE_EACH(struct rf_member, record, complete ? group->members : NULL) {
        const bool is_double = is_duplicate(reconciler, &others, record);
        if (is_double || leaves_out_all) {
            complete &= rf_reconciler_leave_out(reconciler, source, record, is_double);
        } else if (rf_member_table_source(reconciler->table, name, record->id) != source) {
            complete &= list(reconciler, record);
        }
        *ret_has_imports |= rf_member_table_source(reconciler->table, name, record->id) == source;
    }
    group->is_unshared = complete && others.standing == RF_STANDING_ABSENT;
    rf_map_fini(&others.addrs);
    return complete;
}

/* Returns false if out of memory. */
static bool review(struct rf_reconciler *reconciler, struct group *group)
{
    if (rf_claims_owner(&reconciler->claims, group->key.name) != RF_CLAIM_NONE) {
        bool complete = true;
        RF_TREE_EACH(struct rf_member, record, group->members) {
            complete &=
                rf_reconciler_leave_out(reconciler, reconciler->imports.source, record, false);
        }
        return complete;
    }
    struct rf_group_origin origin = {};
    if (!group->is_unshared && !share(reconciler, group, &origin.has_imports)) {
        return false;
    }
    if (group->is_unshared && rf_tree_count(group->members) > 0) {
        origin = (struct rf_group_origin){.source = RF_MEMBER_ETCD_IMPORT};
    }
    rf_member_table_set_origin(reconciler->table, group->key.name, origin);
    return true;
}

bool rf_imports_review(struct rf_reconciler *reconciler)
{
    struct rf_imports *imports = &reconciler->imports;
    struct group *group;
    while ((group = RF_LIST_FIRST(&imports->changed, struct group, in_changed)) != NULL) {
        if (!review(reconciler, group)) {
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
