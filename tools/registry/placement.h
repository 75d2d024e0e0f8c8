/* SPDX-License-Identifier: MIT
 *
 * placement.h - decides whether a registry may be refused for the lack of -placement.
 *
 * Only a registry that has answered no lookup in the default placement may be refused.
 * gossip/node/placement_check.c compares the placements.
 */
#pragma once

#include <stdatomic.h>

#include "net/reconcile/thread.h"
#include "net/source/lease/source.h"
#include "tools/registry/config.h"

/* The caller sets the first three fields, which are borrowed, and zeroes the last. */
struct rf_registry_placement {
    int data_dir_fd; /* -1: there is none */
    struct rf_lease_source *leases;
    const struct rf_reconciler_thread *reconciler;
    atomic_bool had_other; /* the last run had another placement, and this one has not joined yet */
};

/* Turns on the check in `gossip` if this registry needs it. */
void rf_registry_placement_prepare(struct rf_registry_placement *placement,
                                   const struct rf_registry_config *config,
                                   struct rf_gossip_config *gossip);

/* Call it with each status of gossip. Errors: -EPERM the cluster has another placement. */
[[nodiscard]] int rf_registry_placement_poll(struct rf_registry_placement *placement,
                                             const struct rf_gossip_status *status,
                                             struct rf_error *err);

/* Waits briefly for the check if the registry would otherwise answer from members that it saved
 * under another placement. Errors: as above. */
[[nodiscard]] int rf_registry_placement_await(struct rf_registry_placement *placement,
                                              struct rf_gossip *gossip, struct rf_error *err);
