/* SPDX-License-Identifier: MIT
 *
 * placement.h - decides whether a registry may be refused for the lack of -placement.
 *
 * Only a registry that has answered no lookup in the default placement may be refused.
 * gossip/node/placement_check.c compares the placements.
 */
#ifndef RF_TOOLS_REGISTRY_PLACEMENT_H
#define RF_TOOLS_REGISTRY_PLACEMENT_H

#include "tools/registry/registry.h"

/* Turns on the check in `gossip` if this registry needs it. Call it after the leases are loaded. */
void rf_registry_placement_prepare(struct rf_registry *registry, struct rf_gossip_config *gossip);

/* Call it with each status of gossip. Errors: -EPERM the cluster has another placement. */
RF_NODISCARD int rf_registry_placement_poll(struct rf_registry *registry,
                                            const struct rf_gossip_status *status,
                                            struct rf_error *err);

/* Waits briefly for the check if the registry would otherwise answer from members that it saved
 * under another placement. Errors: as above. */
RF_NODISCARD int rf_registry_placement_await(struct rf_registry *registry, struct rf_error *err);

#endif
