/* SPDX-License-Identifier: MIT
 *
 * probe_schedule.h - whom to probe when. Ours, not memberlist's, which walks a list that each node
 * shuffles for itself: then nobody at all probes a node for t intervals with probability e^-t, and
 * one crash in a hundred goes unnoticed for 4.6 of them.
 *
 * Here the nodes take turns. All stand in a circle, ordered by a hash of their names that is the
 * same for all, and in interval k each probes the one that stands d(k) places further on. So each
 * is probed by exactly one other in each interval, if all see the same members and agree on k,
 * which is the wall clock's time divided by the interval. Where they do not agree the turns are as
 * random as the shuffled lists were; nothing else depends on the clock.
 *
 * In n - 1 intervals, a round, d takes every value from 1 to n - 1 once: as in "SWIM", DSN 2002,
 * section 4.3, a pair meets again after at most 2n - 3 intervals. d goes in steps that change with
 * each round, so that a node that skips every other probe does not skip the same ones for ever.
 */
#ifndef RF_GOSSIP_TABLE_PROBE_SCHEDULE_H
#define RF_GOSSIP_TABLE_PROBE_SCHEDULE_H

#include "gossip/table/nodes.h"

/* Zeroed: nobody stands in the circle yet. */
struct rf_probe_schedule {
    struct rf_probe_position *circle; /* those alive or suspect, in its order; private */
    size_t count;
    size_t capacity;
    size_t self_index;
    uint64_t version; /* of the node table that it was made from */
};

/* Whom `self` probes in that interval. NULL: nobody else is there, `self` is leaving, or memory is
 * short. Lifetime: as the node's. */
struct rf_node *rf_probe_schedule_target(struct rf_probe_schedule *schedule,
                                         const struct rf_node_table *nodes,
                                         const struct rf_node *self, uint64_t interval);

void rf_probe_schedule_fini(struct rf_probe_schedule *schedule);

#endif
