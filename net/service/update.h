/* SPDX-License-Identifier: MIT
 *
 * update.h - decides what a watch stream must send next: nothing, a delta or a snapshot.
 */
#ifndef RF_NET_SERVICE_UPDATE_H
#define RF_NET_SERVICE_UPDATE_H

#include "net/service/lookup.h"
#include "net/service/version.h"

/* What the client of one stream has received. Zeroed except for `version`: nothing yet. */
struct rf_update_cursor {
    struct rf_version version; /* initially the version that the client resumes from, or zero */
    bool has_sent;
    enum rf_cluster_state state;
};

/* Like rf_service_find, but a group that does not exist yet is OK, and empty. */
struct rf_result rf_service_find_watched(const struct rf_catalog *catalog, struct rf_slice name);

/* Whether the client is behind. `found` is an OK result of rf_service_find_watched. */
bool rf_update_is_due(const struct rf_service_context *context, const struct rf_result *found,
                      const struct rf_update_cursor *cursor);

/* The version after which a client that has `known` needs the changes; 0: it needs a snapshot. */
uint64_t rf_update_base(const struct rf_service_context *context, const struct rf_group *group,
                        struct rf_version known);

#endif
