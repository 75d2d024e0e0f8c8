/* SPDX-License-Identifier: MIT
 *
 * streams.h - the peer thread: keeps a TCP stream to each other registry, and drives the lease
 * state machine.
 *
 * A registry dials a peer when it has no stream to that peer. It also dials when the peer's
 * heartbeat is late: a new connection works as soon as a network partition ends, whereas the old
 * one waits for TCP's retransmission backoff. Both sides dial, so duplicate streams can arise. Each
 * registry process has a random id, its "run". The side with the lower run closes the duplicates.
 */
#pragma once

#include "gossip/gossip.h"
#include "net/lease/shared.h"

/* The maximum number of unfinished handshakes. It applies separately to incoming and to
 * outgoing connections. */
constexpr int RF_PEER_HANDSHAKES_MAX = 32;
constexpr int RF_PEER_FDS_MAX = RF_LEASES_STREAMS_MAX + 2 * RF_PEER_HANDSHAKES_MAX;
/* The capacity of struct rf_gossip_registries. It is about twice the largest cluster size,
 * because gossip still lists a failed registry for some time after its replacement has
 * joined. */
constexpr int RF_GOSSIP_REGISTRIES_MAX = 64;

struct rf_gossip_registry {
    char name[RF_NAME_SIZE_MAX + 1];
    struct rf_address address;
    enum rf_member_state state;
};

struct rf_gossip_registries {
    size_t count;
    struct rf_gossip_registry items[RF_GOSSIP_REGISTRIES_MAX];
};

struct rf_peer_streams;

/* `shared` is borrowed. Returns NULL if out of memory. */
struct rf_peer_streams *rf_peer_streams_new(struct rf_lease_shared *shared, const char *name,
                                            uint64_t run);

/* Takes ownership of an incoming connection. Threads: any, even before rf_peer_streams_start. */
void rf_peer_streams_accept(struct rf_peer_streams *streams, int fd);

/* Replaces the list of registries to dial. The caller must include this registry in the list,
 * because the address in that entry is announced to peers. Threads: any. */
void rf_peer_streams_set_registries(struct rf_peer_streams *streams,
                                    const struct rf_gossip_registries *registries);

/* Starts the thread, which borrows `gossip`. Errors: -EAGAIN. */
[[nodiscard]] int rf_peer_streams_start(struct rf_peer_streams *streams, struct rf_gossip *gossip,
                                        struct rf_error *err);

/* Closes all connections. The thread must not be running. Accepts NULL. */
void rf_peer_streams_free(struct rf_peer_streams *streams);
