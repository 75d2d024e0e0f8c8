/* SPDX-License-Identifier: MIT
 *
 * digest_poller.h - polls the other registries for their catalog digests, so that the web UI can
 * show whether they agree.
 *
 * It polls only while clients read the result. Otherwise it has no threads and no connections.
 */
#ifndef RF_TOOLS_REGISTRY_DIGEST_POLLER_H
#define RF_TOOLS_REGISTRY_DIGEST_POLLER_H

#include <stdatomic.h>

#include "core/sync/publish.h"
#include "net/service/status.h"

/*
 * Zeroed: idle. Must have static lifetime: its threads use only this struct, and are not joined at
 * exit.
 */
struct rf_digest_poller {
    struct rf_survey survey;  /* in progress; count 0 if there is none */
    atomic_size_t next_index; /* of the next registry to poll */
    atomic_uint threads_count;
};

/*
 * Publishes a finished survey in `status`, and starts the next one if clients want it. Call it
 * about once a second. Never blocks. `own_id` is this registry's member id.
 */
void rf_digest_poller_tick(struct rf_digest_poller *poller, struct rf_status_snapshot *status,
                           struct rf_publisher *catalogs, const char *own_id);

#endif
