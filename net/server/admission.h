/* SPDX-License-Identifier: MIT
 *
 * admission.h - decides who gets a place at the connection limit, and who loses one.
 *
 * A client can send its token only after it has been admitted. So it is admitted whenever a
 * connection without a token can make room. New and anonymous connections (enum rf_client_class)
 * are counted apart, and the larger class loses one. Thus idle connections cannot make new clients
 * evict each other, and a flood of new connections does not displace all anonymous readers.
 * Within a class, the prefix with the most connections loses one.
 */
#pragma once

#include "net/server/state.h"

/* Whether a client from `address` may connect to the client port. At the limit, another connection
 * is evicted for it. No lock is taken, so each worker can exceed the limit by one. */
bool rf_worker_admit(struct rf_worker *worker, const struct rf_address *address);

/* Evicts some connections without a token, because the process has run out of descriptors. */
void rf_worker_free_descriptors(struct rf_worker *worker);

/* Performs the evictions that other workers have asked for. */
void rf_worker_evict_due(struct rf_worker *worker);

/* Updates the class of a connection whose input has been processed. */
void rf_connection_classify(struct rf_worker *worker, struct rf_connection *connection);

/* Makes new connections anonymous after 1 to 2 s. Call it at rf_connections_aging_ns. */
void rf_connections_age(struct rf_worker *worker);
uint64_t rf_connections_aging_ns(const struct rf_worker *worker); /* UINT64_MAX: never */
