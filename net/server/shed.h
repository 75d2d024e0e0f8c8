/* SPDX-License-Identifier: MIT
 *
 * shed.h - keeps an eighth of a worker's buffers free, by closing the connections that hold most.
 *
 * What a client wants is known only after its request has been read. So no buffers are set aside
 * for renewals, probes and scrapes. Instead there is room for them before each event.
 */
#pragma once

#include "net/server/state.h"

/* The slow path of the function below. Cost: O(connections). */
void rf_worker_shed(struct rf_worker *worker);

/* Call it after anything that takes buffers, before the next connection is served. It may abort any
 * connection. */
static inline void rf_worker_make_room(struct rf_worker *worker)
{
    if (RF_UNLIKELY(worker->pool.size > worker->shed_threshold_size)) {
        rf_worker_shed(worker);
    }
}

/* Counts and logs a shortage of memory. Call it at the end of each round. */
void rf_worker_review_memory(struct rf_worker *worker);
