/* SPDX-License-Identifier: MIT
 *
 * streams.h - the stream thread: keeps a TCP stream to each other registry, and drives the lease
 * state machine.
 *
 * Both registries of a pair dial when they have no stream, or when a heartbeat is late: a new
 * connection works as soon as a partition ends, whereas TCP's retransmissions have backed off. The
 * one with the lower run closes duplicates.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_STREAMS_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_STREAMS_H

#include "gossip/gossip.h"
#include "tools/registry/source/gossip.h"
#include "tools/registry/source/lease/shared.h"

enum {
    RF_PEER_HANDSHAKES_MAX = 32, /* connections in each direction that are not streams yet */
    RF_PEER_FDS_MAX = RF_LEASES_STREAMS_MAX + 2 * RF_PEER_HANDSHAKES_MAX,
};

struct rf_peer_streams;

/* `shared` is borrowed. Returns NULL if out of memory. */
struct rf_peer_streams *rf_peer_streams_new(struct rf_lease_shared *shared, const char *name,
                                            uint64_t run);

/* Takes ownership of an incoming connection. Threads: any, also before the start. */
void rf_peer_streams_accept(struct rf_peer_streams *streams, int fd);

/* Replaces the registries to dial; the own entry gives this registry's address. Threads: any. */
void rf_peer_streams_set_registries(struct rf_peer_streams *streams,
                                    const struct rf_gossip_registries *registries);

/* Starts the thread, which borrows `gossip`. Errors: -EAGAIN. */
RF_NODISCARD int rf_peer_streams_start(struct rf_peer_streams *streams, struct rf_gossip *gossip);

/* When the thread last completed an iteration (rf_clock_ns). Threads: any. */
uint64_t rf_peer_streams_moved_ns(struct rf_peer_streams *streams);

/* Waits for the thread, if it runs. `is_stopping` must be set. */
void rf_peer_streams_stop(struct rf_peer_streams *streams);

/* Closes all connections. The thread must not be running. Accepts NULL. */
void rf_peer_streams_free(struct rf_peer_streams *streams);

#endif
