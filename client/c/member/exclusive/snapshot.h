/* SPDX-License-Identifier: MIT
 *
 * snapshot.h - a view of the replica, in the forms that the machine and the lifecycle take.
 */
#pragma once

#include "client/c/member/exclusive/values/view.h"
#include "client/c/member/lifecycle/lifecycle.h"
#include "client/c/replica/view.h"

struct rf_group_snapshot {
    struct rf_hazard_record *record; /* The record keeps `source` alive. */
    const struct rf_view *source;
    struct rf_group_view view;
    struct rf_lifecycle_group group;
    struct rf_ownership ring;
};

/* Converts `source`. It waits for memory, as the rules do. */
void rf_group_snapshot_fill(struct rf_group_snapshot *snapshot, const struct rf_process *self);

/* Releases everything but the record. */
void rf_group_snapshot_clear(struct rf_group_snapshot *snapshot);
