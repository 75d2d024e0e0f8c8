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

/* The members, and in a delta also the removals, whose version is above `base`. */
struct rf_update {
    const struct rf_group *group; /* an empty group if it does not exist */
    uint64_t base;                /* 0: a snapshot */
    enum rf_cluster_state state;
    char version[RF_VERSION_TEXT_SIZE];
};

/* Like rf_service_find, but a group that does not exist yet is OK, and empty. */
struct rf_result rf_service_find_watched(const struct rf_catalog *catalog, struct rf_slice name);

/* Returns false if the client is up to date. Otherwise sets *ret_update and advances the cursor.
 * `found` is an OK result of rf_service_find_watched. */
bool rf_service_next_update(const struct rf_service_context *context, const struct rf_result *found,
                            struct rf_update_cursor *cursor, struct rf_update *ret_update);

#endif
