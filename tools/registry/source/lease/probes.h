/* SPDX-License-Identifier: MIT
 *
 * probes.h - tells a crash from a lost connection, after a client has closed a held connection.
 *
 * The registry connects to the member's address a few times within 100 ms, because a dying process
 * closes its sockets one after the other. Only a refusal ends the lease; otherwise its TTL decides.
 *
 * Threads: the check thread, except for rf_probes_add.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_PROBES_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_PROBES_H

#include <poll.h>

#include "gossip/io/resolver.h"
#include "net/service/write/write_queue.h"
#include "tools/registry/source/lease/shared.h"

enum {
    RF_PROBES_MAX = 64,           /* at a time; each has a socket or a name lookup */
    RF_PROBES_WAITING_MAX = 4096, /* further closed connections are left to the TTL */
};

struct rf_probe {
    struct rf_pending_write *write; /* NULL: the slot is free */
    struct rf_lookup *lookup;
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    size_t addresses_count;
    size_t refusals_count; /* in this attempt; also the index of the address in use */
    size_t attempt;
    uint64_t started_ns;
    int fd; /* -1 between attempts */
};

/* Zeroed except for `shared`. */
struct rf_probes {
    struct rf_lease_shared *shared;
    struct rf_list waiting; /* guarded by the shared lock */
    size_t waiting_count;
    struct rf_probe probes[RF_PROBES_MAX];
};

/* Takes over an RF_LEASE_CLOSED write. Threads: any that holds the shared lock. */
void rf_probes_add(struct rf_probes *probes, struct rf_pending_write *write);

/* Does what is due. Fills in what to poll for, lowers *deadline_ns, and returns the count. */
size_t rf_probes_run(struct rf_probes *probes, struct pollfd fds[RF_PROBES_MAX],
                     uint64_t *deadline_ns);

/* Completes the remaining writes. */
void rf_probes_fini(struct rf_probes *probes);

#endif
