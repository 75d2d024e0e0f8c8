/* SPDX-License-Identifier: MIT
 *
 * source.h - the source of the members that register by lease.
 *
 * This source executes the clients' writes, and exchanges lease tables with the other registries.
 * It also decides the registry's cluster state (core/catalog/freshness.h). The registry is
 * "current" if it has been in contact with a majority of the registries for long enough. It is
 * "alone" if it has no majority, but members have been able to reach it for long enough. Otherwise
 * it is "stale". Answers about gossip members need the cluster state too, so every registry runs
 * this source, even without -allow-leases. docs/internals/leases.md has the design.
 */
#ifndef RF_NET_SOURCE_LEASE_SOURCE_H
#define RF_NET_SOURCE_LEASE_SOURCE_H

#include "core/sync/publish.h"
#include "net/lease/checks.h"
#include "net/peer/streams.h"
#include "net/service/status.h"
#include "net/source/gossip.h"

enum { RF_LEASE_SOURCE_FDS_MAX = RF_PEER_FDS_MAX + RF_CHECKS_FDS_MAX };

/* The pointers, except `tokens`, and the descriptor are borrowed for the life of the source. */
struct rf_lease_source_config {
    const char *name;        /* this registry's name */
    struct rf_secret secret; /* random; see rf_leases_secret */
    bool allows_leases;
    /* If set, health checks and crash probes (probes.h) may always connect to local addresses
     * (rf_address_is_local). Otherwise they may do so only for a lease that was written by an admin
     * or from a loopback address. */
    bool allows_local;
    /* The access tokens, or NULL. Borrowed until rf_lease_source_set_tokens replaces them. */
    const struct rf_tokens *tokens;
    /* The number of registries. If it is 0, the number saved in the data directory or set at
     * another registry is used. If there is none, the number is estimated from the -registries
     * option and from gossip. */
    uint32_t cluster_size;
    int data_dir_fd; /* the data directory, or -1 if there is none */
    struct rf_publisher *catalogs;
    struct rf_log log;
};

struct rf_lease_source;

/*
 * Creates the source, and loads the saved members and drain marks from the data directory.
 * Ownership: the caller frees *ret_source with rf_lease_source_free.
 * Errors: -ENOMEM, -EMFILE, -EAGAIN; -ELIBACC if leases are allowed and libcurl cannot be loaded;
 * -EINVAL if `cluster_size` exceeds RF_LEASES_SIZE_MAX.
 */
RF_NODISCARD int rf_lease_source_new(const struct rf_lease_source_config *config,
                                     struct rf_lease_source **ret_source, struct rf_error *err);

/* Makes `backend` (etcd) store all leases, which the registries would otherwise store themselves.
 * `backend` must outlive the source. Call this function before rf_lease_source_start. */
void rf_lease_source_set_backend(struct rf_lease_source *source, struct rf_lease_backend *backend);

/* Returns the queue to which the server submits writes. */
struct rf_write_queue *rf_lease_source_queue(struct rf_lease_source *source);

struct rf_counters_view rf_lease_source_counters(const struct rf_lease_source *source);

/* Takes ownership of a connection from another registry. Use this function as
 * rf_gossip_config.on_peer_stream, with the lease source as the context. */
void rf_lease_source_accept(void *source, int fd);

/*
 * Starts the peer thread and the check thread. Sets *ret_interface to the struct rf_source to pass
 * to rf_reconciler_thread_start. In that function's array, the lease source must come after the
 * gossip source. `gossip` is borrowed until rf_lease_source_stop.
 * Errors: -EAGAIN.
 */
RF_NODISCARD int rf_lease_source_start(struct rf_lease_source *source,
                                       struct rf_gossip_source *gossip,
                                       struct rf_source **ret_interface, struct rf_error *err);

/* Returns true once startup can stop waiting for this source. Normally that is when the published
 * catalog is current. With a cluster size of 1, it can be earlier, while the catalog is still
 * stale. Threads: any. */
bool rf_lease_source_is_settled(struct rf_lease_source *source);

/*
 * Sets the cluster size, unless `size` is 0, and stores the resulting status of the lease state
 * machine in *ret_status. Threads: any.
 * Errors: those of rf_leases_set_size.
 */
int rf_lease_source_set_size(struct rf_lease_source *source, uint32_t size,
                             struct rf_leases_status *ret_status, struct rf_error *err);

/* Sets the panic threshold, unless `percent` is -1. If the percentage of healthy members in a group
 * is below the threshold, members whose check timed out stay in the ring. Returns the resulting
 * status of the lease state machine. Threads: any. */
struct rf_leases_status rf_lease_source_set_panic_threshold(struct rf_lease_source *source,
                                                            int percent);

/* Replaces the access tokens. `tokens` is borrowed until the next call. Ends each lease that the
 * new tokens no longer allow: see rf_leases_revoke. Threads: the one that created the source. */
void rf_lease_source_set_tokens(struct rf_lease_source *source, const struct rf_tokens *tokens);

/* Starts saving the published catalog if it has changed. Also stores in `status` the digest (hash)
 * of each registry's catalog, so that operators can see whether the registries agree. Call it about
 * once a second, on the thread that created the source. */
void rf_lease_source_tick(struct rf_lease_source *source, struct rf_status_snapshot *status);

/* Tells the other registries that this registry is shutting down, and waits at most 0.5 s for their
 * acknowledgements. Threads: the one that created the source. */
void rf_lease_source_leave(struct rf_lease_source *source);

/* Saves the catalog for the last time. Waits for the disk for 2 s at most.
 * Threads: the one that created the source. */
void rf_lease_source_save(struct rf_lease_source *source);

/* Stops the peer thread and the check thread. Call it after the reconciler has stopped, and before
 * gossip is freed. Accepts NULL. */
void rf_lease_source_stop(struct rf_lease_source *source);

/* Call it after rf_lease_source_stop, and after the server and gossip are freed. Accepts NULL. */
void rf_lease_source_free(struct rf_lease_source *source);

#endif
