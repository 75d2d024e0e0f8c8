/* SPDX-License-Identifier: MIT
 *
 * probe_schedule.h - chooses the probe target of each interval.
 *
 * Deviation from memberlist, where each node walks its own shuffled list. There a node goes
 * unprobed for t intervals with probability e^-t, so one crash in a hundred is unnoticed for 4.6
 * intervals.
 *
 * Here all nodes form a circle, ordered by a hash of their names. In interval k, the wall clock
 * divided by the probe interval, each node probes the node d(k) positions ahead. If all agree on
 * the members and on k, each node is probed by exactly one other in each interval. If they
 * disagree, the schedule is as random as memberlist's. Nothing else depends on the wall clock.
 *
 * In a round of n - 1 intervals, d takes each value from 1 to n - 1 once, so a pair meets again
 * within 2n - 3 intervals, as in "SWIM", DSN 2002, section 4.3. The stride of d changes with each
 * round, so that a node that skips every other probe does not always skip the same targets.
 */
#pragma once

#include "gossip/table/nodes.h"

/* A zeroed struct is empty. */
struct rf_probe_schedule {
    struct rf_probe_position *circle; /* alive and suspect nodes in hash order; private */
    size_t count;
    size_t capacity;
    size_t self_index;
    uint64_t version; /* of the node table that the circle was built from */
};

/* Returns the node that `self` probes in that interval. Returns NULL if there is no other node,
 * `self` is leaving, or allocation fails. */
struct rf_node *rf_probe_schedule_target(struct rf_probe_schedule *schedule,
                                         const struct rf_node_table *nodes,
                                         const struct rf_node *self, uint64_t interval);

void rf_probe_schedule_fini(struct rf_probe_schedule *schedule);
