/* SPDX-License-Identifier: MIT */
#include "net/service/without.h"

#include <errno.h>

#include "core/catalog/weighted.h"
#include "net/base/scan.h"
#include "net/service/work.h"

/* Whether the departure of a running member does nothing but remove its own points. */
static bool only_removes_points(const struct rf_catalog *catalog, const struct rf_group *group,
                                const struct rf_member *member)
{
    if (group->spec_conflicts_count > 0 || group->omitted_count > 0 ||
        (catalog->panic_threshold > 0 && group->unhealthy_count > 0)) {
        return false;
    }
    return !rf_member_is_in_ring(member) ||
           (group->in_ring_count > 1 ? rf_placement_passes_to_next(group->spec.placement)
                                     : group->is_panic || group->unhealthy_count == 0);
}

/* Uses the group's own ring. Errors: -EAGAIN. */
static int use_ring(struct rf_without *without, const struct rf_service_context *context,
                    const struct rf_group *group, struct rf_slice id)
{
    const struct rf_group *found = rf_group_for_lookups(group);
    if (found->ring == nullptr) {
        rf_service_request_ring(context, group);
        return -EAGAIN;
    }
    *without = (struct rf_without){found, id.size > 0 ? rf_group_member(found, id) : nullptr};
    return 0;
}

/* Uses the group as it would be. Errors: -EAGAIN. */
static int use_other(struct rf_without *without, const struct rf_service_context *context,
                     const struct rf_group *group, struct rf_slice id, uint64_t since_ns,
                     uint64_t *version_min)
{
    const struct rf_group *other = rf_group_without(group, id);
    *version_min = *version_min != 0 ? *version_min : group->version;
    if (other == nullptr || other->version < *version_min) {
        rf_service_await_catalog(context);
        rf_group_request_without(context->catalog, group, id, since_ns);
        return -EAGAIN;
    }
    *without = (struct rf_without){.group = other};
    return 0;
}

int rf_without_init(struct rf_without *without, const struct rf_service_context *context,
                    struct rf_slice name, struct rf_slice id, uint64_t since_ns,
                    uint64_t *version_min, struct rf_error *err)
{
    const struct rf_group *group = rf_catalog_group(context->catalog, name.data, name.size);
    const struct rf_member *member = rf_group_member(group, id);
    const bool is_simple = member == nullptr || !rf_member_state_is_running(member->state) ||
                           only_removes_points(context->catalog, group, member);
    const int code = is_simple ? use_ring(without, context, group, id)
                               : use_other(without, context, group, id, since_ns, version_min);
    if (code < 0) {
        return code;
    }
    rf_group_touch(context->catalog, without->group, context->now_ns);
    const bool is_skipped = without->skipped != nullptr && rf_member_is_in_ring(without->skipped);
    if (without->group->in_ring_count == (is_skipped ? 1 : 0)) {
        return rf_error_set(err, RF_ENOTFOUND, "without %s, no member of the group is in its ring",
                            RF_SCAN_QUOTED(id));
    }
    return 0;
}

int rf_service_next_group(const struct rf_service_context *context, const struct rf_group *group,
                          uint64_t since_ns, uint64_t *version_min,
                          const struct rf_group **ret_next)
{
    struct rf_without next = {.group = group};
    if (group->next_weights_count > 0) {
        const struct rf_group *latest =
            rf_catalog_group(context->catalog, group->name, group->name_size);
        if (use_other(&next, context, latest, rf_slice_text(""), since_ns, version_min) < 0) {
            return -EAGAIN;
        }
        rf_group_touch(context->catalog, next.group, context->now_ns);
    }
    *ret_next = next.group->ring != nullptr ? next.group : nullptr;
    return 0;
}

uint16_t rf_without_slot(const struct rf_without *without, uint64_t hash, size_t *work)
{
    const struct rf_group *group = without->group;
    uint16_t slots[2] = {rf_ring_owner(group->ring, hash)};
    *work += rf_work_of_keys(group, 1, 0);
    return rf_group_slot(group, slots[0]) == without->skipped
               ? slots[rf_ring_owners_counted(group->ring, hash, 2, slots, work) - 1]
               : slots[0];
}
