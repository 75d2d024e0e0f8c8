/* SPDX-License-Identifier: MIT
 *
 * group_log.c - logs what is notable about the groups that a new catalog has changed.
 */
#include <string.h>

#include "core/base/text.h"
#include "core/reconcile/reconciler.h"
#include "core/ring/arcs.h"

/* In the placements v2 and crc32, the weight is a number of ring points. A weight below this was
 * probably meant as a relative weight, so it causes a warning. */
constexpr int POINTS_LIKELY_MIN = 10;

/* Returns the id of a registry that runs the legacy Go implementation, or NULL. Only the registries
 * in the ring of RF_REGISTRY_GROUP are considered. */
static const char *find_go_registry(const struct rf_catalog *catalog)
{
    const struct rf_group *group =
        rf_catalog_group(catalog, RF_REGISTRY_GROUP, strlen(RF_REGISTRY_GROUP));
    RF_TREE_EACH(struct rf_member, member, group != nullptr ? group->members : nullptr) {
        if (rf_member_is_in_ring(member) && member->is_go_registry) {
            return member->id;
        }
    }
    return nullptr;
}

/* The members of a catalog are resolved, so this reads the tags from the table. */
static void log_all_ignored_replicas(struct rf_reconciler *reconciler, const struct rf_group *group)
{
    RF_TREE_EACH(struct rf_member, member, group->members) {
        const struct rf_member *stored =
            rf_member_table_find(reconciler->table, group->name, member->id);
        if (stored != nullptr) {
            rf_reconciler_log_ignored_replicas(reconciler, stored);
        }
    }
}

/* Logs that the group's placement has changed, or that its members have begun to request different
 * placements. `before` is NULL for a new group. These lines are not rate-limited, because each is
 * logged only at the moment of the change, and a suppressed line would be lost. */
static void log_placement_change(struct rf_reconciler *reconciler, const struct rf_group *before,
                                 const struct rf_group *group)
{
    if (group->spec_conflicts_count > 0 &&
        (before == nullptr || before->spec_conflicts_count == 0)) {
        rf_log(
            &reconciler->log, RF_LOG_WARN,
            "placement_disputed group=%s used=%s spec_conflicts_count=%zu text=\"its members "
            "request different placements, and the majority wins: give all the same -placement\"",
            RF_QUOTED(group->name), group->spec_text, group->spec_conflicts_count);
    }
    if (before != nullptr && before->in_ring_count > 0 &&
        rf_placement_spec_compare(before->spec, group->spec) != 0) {
        rf_log(&reconciler->log, RF_LOG_INFO,
               "placement_changed group=%s from=%s to=%s text=\"its keys get new owners\"",
               RF_QUOTED(group->name), before->spec_text, group->spec_text);
    }
    if (group->spec.placement == RF_PLACEMENT_V2 &&
        (before == nullptr || before->spec.placement != RF_PLACEMENT_V2)) {
        log_all_ignored_replicas(reconciler, group);
    }
}

/* Warns that `go_id`, a registry of the legacy Go implementation, ignores the group's placement.
 * Groups that use `default_spec` are skipped, because log_default_placement warns about those. */
static void log_go_mismatch(struct rf_reconciler *reconciler, const struct rf_group *group,
                            const char *go_id)
{
    if (group->in_ring_count > 0 && group->spec.placement != RF_PLACEMENT_CRC32 &&
        rf_placement_spec_compare(group->spec, reconciler->default_spec) != 0 &&
        rf_reconciler_should_log(reconciler, group->name, group->spec_text)) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "placement_differs id=%s group=%s theirs='crc32' ours=%s text=\"clients get "
               "different owners for the same key: a Go registry ignores the tag placement, so do "
               "not query it for this group\"",
               RF_QUOTED(go_id), RF_QUOTED(group->name), group->spec_text);
    }
}

/* Returns a member with too few ring points for a fair share of the keys, or NULL. If the placement
 * hashes member ids, that is a member with a weight below POINTS_LIKELY_MIN. Otherwise it is a
 * member that owns no keys. `before` is the group's previous version, or NULL. Members that have
 * not changed since that version may be skipped. */
static const struct rf_member *find_light(const struct rf_group *before,
                                          const struct rf_group *group)
{
    const bool is_by_id = rf_placement_is_by_id(group->spec.placement);
    if (group->in_ring_count < 2 ||
        (!is_by_id &&
         (group->ring == nullptr || (before != nullptr && before->ring == group->ring)))) {
        return nullptr;
    }
    if (!is_by_id && rf_ring_members_count(group->ring) == group->in_ring_count) {
        for (size_t i = 0; i < rf_ring_slots_count(group->ring); i++) {
            if (rf_ring_share(group->ring, (uint16_t)i) == 0 &&
                rf_group_slot(group, (uint16_t)i) != nullptr) {
                return rf_group_slot(group, (uint16_t)i);
            }
        }
        return nullptr;
    }
    const bool is_delta = is_by_id && before != nullptr && before->in_ring_count > 1;
    struct rf_tree_cursor cursor =
        rf_group_members(group, rf_slice("", 0), is_delta ? before->version : 0);
    for (const struct rf_member *member; (member = rf_group_next(&cursor)) != nullptr;) {
        if (rf_member_is_in_ring(member) &&
            (is_by_id ? member->weight < POINTS_LIKELY_MIN : rf_group_share(group, member) == 0)) {
            return member;
        }
    }
    return nullptr;
}

/* Warns about a member that gets too few keys. Only one member is named, because a wrong weight
 * setting usually affects the entire group. */
static void log_low_weight(struct rf_reconciler *reconciler, const struct rf_group *before,
                           const struct rf_group *group)
{
    const bool is_by_id = rf_placement_is_by_id(group->spec.placement);
    const struct rf_member *member = find_light(before, group);
    if (member != nullptr &&
        rf_reconciler_should_log(reconciler, group->name, is_by_id ? "few points" : "no keys")) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "member_light id=%s group=%s placement=%s weight=%u text=\"%s\"",
               RF_QUOTED(member->id), RF_QUOTED(group->name), group->spec_text, member->weight,
               is_by_id ? "this weight is a number of points, too few for a fair share: the "
                          "default in v2 is 1000, and 2000 gets twice the keys"
                        : "it has no keys: give it a hash key or address that no other member "
                          "has, and a weight nearer to theirs");
    }
}

static void log_omitted(struct rf_reconciler *reconciler, const struct rf_group *before,
                        const struct rf_group *group)
{
    const size_t old_count = before != nullptr ? before->omitted_count : 0;
    if (group->omitted_count > old_count) {
        rf_counter_add(&reconciler->counters.members_refused, group->omitted_count - old_count);
    }
    if (group->omitted_count > 0 && old_count == 0) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "group_too_large group=%s omitted_count=%zu text=\"%s "
               "until the ring fits: use smaller weights%s\"",
               RF_QUOTED(group->name), group->omitted_count,
               rf_group_is_partial(group) ? "it is unavailable here"
                                          : "the members with the largest weights are left out",
               group->spec.placement == RF_PLACEMENT_V2
                   ? ""
                   : ", or raise -max-ring-memory on all registries");
    } else if (group->omitted_count == 0 && old_count > 0) {
        rf_log(&reconciler->log, RF_LOG_INFO, "group_fits group=%s", RF_QUOTED(group->name));
    }
}

void rf_reconciler_log_groups(struct rf_reconciler *reconciler, const struct rf_catalog_diff *diff)
{
    const char *go_id = find_go_registry(diff->after);
    const bool is_go_new = go_id != nullptr && find_go_registry(diff->before) == nullptr;
    for (size_t i = 0; i < diff->groups_count; i++) {
        const struct rf_group_diff *group = &diff->groups[i];
        if (group->after == nullptr) {
            continue;
        }
        log_placement_change(reconciler, group->before, group->after);
        log_low_weight(reconciler, group->before, group->after);
        log_omitted(reconciler, group->before, group->after);
        if (go_id != nullptr) {
            log_go_mismatch(reconciler, group->after, go_id);
        }
    }
    RF_TREE_EACH(struct rf_group, group, is_go_new ? diff->after->groups : nullptr) {
        log_go_mismatch(reconciler, group, go_id);
    }
}
