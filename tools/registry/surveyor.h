/* SPDX-License-Identifier: MIT
 *
 * surveyor.h - asks the other registries for their digests, so that the page can show whether all
 * of them agree.
 *
 * It asks only while clients read the result. Otherwise it has no thread and no connection.
 */
#ifndef RF_TOOLS_REGISTRY_SURVEYOR_H
#define RF_TOOLS_REGISTRY_SURVEYOR_H

#include <stdatomic.h>

#include "core/sync/publish.h"
#include "net/service/status.h"

/*
 * All-zero: idle.
 * Lifetime: the process's, so make it static. Its threads use nothing but this struct, and a
 *           registry that stops does not wait for them.
 */
struct rf_surveyor {
    struct rf_survey survey;  /* being made; count 0: none */
    atomic_size_t next_index; /* of the next registry to ask */
    atomic_uint threads_count;
};

/*
 * Posts a finished survey on `board`, and begins the next one if clients want it. Call it about
 * once a second. It never waits. `own_id` names this registry in `catalogs`.
 */
void rf_surveyor_tick(struct rf_surveyor *surveyor, struct rf_status_snapshot *board,
                      struct rf_publisher *catalogs, const char *own_id);

#endif
