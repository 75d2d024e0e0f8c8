/* SPDX-License-Identifier: MIT */
#include "client/c/member/handover/plan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/ring/arcs.h"

static void keep_progress(struct rf_planned_transfer *transfer,
                          const struct rf_handover_plan *before)
{
    for (size_t i = 0; i < before->count; i++) {
        const struct rf_planned_transfer *old = &before->transfers[i];
        if (old->positions == transfer->positions && !old->is_incoming &&
            (old->other_version == transfer->other_version ||
             rf_member_is_report(old->other, transfer->other)) &&
            strcmp(old->other->id, transfer->other->id) == 0) {
            transfer->is_sent = old->is_sent;
            transfer->due_ns = old->due_ns;
            transfer->deadline_ns = old->deadline_ns;
        }
    }
}

static int list_transfers(struct rf_handover_plan *plan, const char *id,
                          const struct rf_handover_plan *before, uint64_t deadline_ns)
{
    const struct rf_ring *ring = plan->view->ring;
    struct rf_ring_move *moves = nullptr;
    size_t moves_count = 0;
    plan->transfers = calloc(2 * plan->view->group->members_count, sizeof(plan->transfers[0]));
    if (plan->transfers == nullptr ||
        rf_ring_diff(ring, plan->next_ring, &moves, &moves_count, nullptr) < 0) {
        free(plan->transfers);
        return -ENOMEM;
    }
    for (size_t i = 0; i < moves_count; i++) {
        const char *from = rf_ring_member(ring, moves[i].from)->id;
        const char *to = rf_ring_member(plan->next_ring, moves[i].to)->id;
        const bool is_incoming = strcmp(to, id) == 0;
        if (is_incoming || strcmp(from, id) == 0) {
            struct rf_planned_transfer *transfer = &plan->transfers[plan->count++];
            *transfer = (struct rf_planned_transfer){.is_incoming = is_incoming,
                                                     .positions = moves[i].positions,
                                                     .deadline_ns = deadline_ns};
            transfer->other =
                rf_tree_find(plan->view->group->members, rf_slice_text(is_incoming ? from : to),
                             &transfer->other_version);
            keep_progress(transfer, before);
        }
    }
    free(moves);
    return 0;
}

int rf_handover_plan_make(const struct rf_view *view, const char *id,
                          const struct rf_handover_plan *before, uint64_t deadline_ns,
                          struct rf_handover_plan *ret_plan)
{
    struct rf_handover_plan plan = {
        .view = view,
        .group = {.has_copy = true,
                  .registry = view->instance,
                  .default_weight = rf_group_default_weight(view->group)}};
    int code = 0;
    if (view->group != nullptr) {
        RF_GROUP_EACH(member, view->group) {
            const bool is_self = strcmp(member->id, id) == 0; /* gossip has no instances */
            rf_lifecycle_group_add(&plan.group, member, is_self, is_self);
        }
    }
    if (rf_view_has_next_weights(view) && view->ring != nullptr) {
        code = rf_view_next_ring(view, &plan.next_ring);
    }
    if (code == 0 && plan.next_ring != nullptr) {
        code = list_transfers(&plan, id, before, deadline_ns);
    }
    if (code == 0) {
        *ret_plan = plan;
    }
    return code;
}
