/* SPDX-License-Identifier: MIT
 *
 * source.h - the source of the members that register by lease.
 *
 * This source reports the embedded leases, and exchanges lease tables with the other registries.
 * It also decides the registry's cluster state (core/catalog/freshness.h). The registry is
 * "current" if it has been in contact with a majority of the registries for long enough. It is
 * "alone" if it has no majority, but members have been able to reach it for long enough. Otherwise
 * it is "stale". Answers about gossip members need the cluster state too, so every registry runs
 * this source, even without -allow-leases. docs/internals/leases.md has the design.
 */
#pragma once

#include "core/sync/publish.h"
#include "net/lease/checks.h"
#include "net/peer/streams.h"
#include "net/service/status.h"
#include "net/source/gossip.h"

constexpr int RF_LEASE_SOURCE_FDS_MAX = RF_PEER_FDS_MAX + RF_CHECKS_FDS_MAX;

/* The pointers and the descriptor are borrowed for the life of the source. */
struct rf_lease_source_config {
    const char *name;        /* this registry's name */
    struct rf_secret secret; /* random; see rf_leases_secret */
    bool allows_leases;
    uint16_t host_probe_port; /* 0: the hosts of members are not probed */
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
 * Creates the source, and loads the saved members and marks from the data directory.
 * Ownership: the caller frees *ret_source with rf_lease_source_free.
 * Errors: -ENOMEM, -EMFILE, -EAGAIN; -ELIBACC if leases are allowed and libcurl cannot be loaded;
 * -EINVAL if `cluster_size` exceeds RF_LEASES_SIZE_MAX.
 */
[[nodiscard]] int rf_lease_source_new(const struct rf_lease_source_config *config,
                                      struct rf_lease_source **ret_source, struct rf_error *err);

/* Both results are valid as long as `source`. In the array of rf_reconciler_thread_start, the
 * interface must come after the gossip source. */
struct rf_lease_shared *rf_lease_source_shared(struct rf_lease_source *source);
struct rf_source *rf_lease_source_interface(struct rf_lease_source *source);

struct rf_counters_view rf_lease_source_counters(const struct rf_lease_source *source);

/* Takes ownership of a connection from another registry. Use this function as
 * rf_gossip_config.on_peer_stream, with the lease source as the context. */
void rf_lease_source_accept(void *source, int fd);

/*
 * Starts the threads for peers, checks and hosts. `gossip` is borrowed until rf_lease_source_stop.
 * Errors: -EAGAIN.
 */
[[nodiscard]] int rf_lease_source_start(struct rf_lease_source *source,
                                        struct rf_gossip_source *gossip, struct rf_error *err);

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

/* Starts saving the published catalog if it has changed. Also stores in `status` the digest (hash)
 * of each registry's catalog, so that operators can see whether the registries agree, and the
 * hosts that do not answer probes. Call it about once a second, on the thread that created the
 * source. */
void rf_lease_source_tick(struct rf_lease_source *source, struct rf_status_snapshot *status);

/* Tells the other registries that this registry is shutting down, and waits at most 0.5 s for their
 * acknowledgements. Threads: the one that created the source. */
void rf_lease_source_leave(struct rf_lease_source *source);

/* Saves the catalog for the last time. Waits for the disk for 2 s at most.
 * Threads: the one that created the source. */
void rf_lease_source_save(struct rf_lease_source *source);

/* Stops the threads of the source. Call it after the reconciler has stopped, and before
 * gossip is freed. Accepts NULL. */
void rf_lease_source_stop(struct rf_lease_source *source);

/* Call it after rf_lease_source_stop, and after the server and gossip are freed. Accepts NULL. */
void rf_lease_source_free(struct rf_lease_source *source);
