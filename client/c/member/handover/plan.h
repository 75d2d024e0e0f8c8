/* SPDX-License-Identifier: MIT
 *
 * plan.h - the transfers in which one member takes part, derived from a view of its group.
 */
#pragma once

#include "client/c/member/lifecycle/lifecycle.h"
#include "client/c/replica/view.h"

/* Keys that move between this member and another one, in one direction. */
struct rf_planned_transfer {
    const struct rf_member *other;
    bool is_incoming;
    /* A transfer is repeated if one of these changes. */
    uint64_t other_version;
    unsigned __int128 positions;

    /* Outgoing only. */
    bool is_sent;
    uint64_t due_ns;      /* of the next attempt */
    uint64_t deadline_ns; /* no attempt starts later */
};

/* Borrows from its view. All zero: there is no copy of the group yet. */
struct rf_handover_plan {
    const struct rf_view *view;
    const struct rf_ring *next_ring; /* NULL: empty, or nothing is announced */
    struct rf_lifecycle_group group;
    struct rf_planned_transfer *transfers; /* free it */
    size_t count;
};

/*
 * Makes the plan of the member `id`. Transfers that are also in `before` keep their progress, and
 * new ones get `deadline_ns`.
 * Errors: -ENOMEM; -ERANGE the next ring is too large.
 */
[[nodiscard]] int rf_handover_plan_make(const struct rf_view *view, const char *id,
                                        const struct rf_handover_plan *before, uint64_t deadline_ns,
                                        struct rf_handover_plan *ret_plan);
