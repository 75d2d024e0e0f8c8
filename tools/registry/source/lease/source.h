/* SPDX-License-Identifier: MIT
 *
 * source.h - the source of the members that register by lease.
 *
 * It executes the clients' writes, exchanges lease tables with the other registries, and decides
 * for all sources whether this registry is current, alone or stale. Every registry runs it, also
 * without -allow-leases. docs/internals/leases.md has the design.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_SOURCE_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_SOURCE_H

#include "core/sync/publish.h"
#include "net/service/status.h"
#include "tools/registry/source/lease/checks.h"
#include "tools/registry/source/lease/streams.h"

enum { RF_LEASE_SOURCE_FDS_MAX = RF_PEER_FDS_MAX + RF_CHECKS_FDS_MAX };

/* The pointers and the descriptor are borrowed for the life of the source. */
struct rf_lease_source_config {
    const char *name; /* of this registry */
    bool allows_leases;
    bool allows_local;              /* see struct rf_write_queue */
    const struct rf_tokens *tokens; /* may be NULL; borrowed until rf_lease_source_set_tokens */
    uint32_t cluster_size;          /* 0: as saved, or from -registries */
    int data_dir_fd;                /* -1: none */
    struct rf_publisher *catalogs;
    struct rf_log log;
};

struct rf_lease_source;

/*
 * Reads the snapshot and the drain marks.
 * Ownership: the caller frees *ret_source with rf_lease_source_free.
 * Errors: -ENOMEM, -EMFILE, -EAGAIN; -ELIBACC leases are allowed, and libcurl cannot be loaded.
 */
RF_NODISCARD int rf_lease_source_new(const struct rf_lease_source_config *config,
                                     struct rf_lease_source **ret_source, struct rf_error *err);

/* Sends all leases to `backend`, which must outlive the source. Call it before the start. */
void rf_lease_source_set_backend(struct rf_lease_source *source, struct rf_lease_backend *backend);

/* Where the server submits writes. */
struct rf_write_queue *rf_lease_source_queue(struct rf_lease_source *source);

struct rf_counters_view rf_lease_source_counters(const struct rf_lease_source *source);

/* For rf_gossip_config.on_peer_stream, with the source as its context. */
void rf_lease_source_accept(void *source, int fd);

/*
 * Starts the threads, and returns the interface for the reconciler in *ret_interface. It must
 * follow `gossip` in the reconciler's array. `gossip` is borrowed until rf_lease_source_stop.
 * Errors: -EAGAIN.
 */
RF_NODISCARD int rf_lease_source_start(struct rf_lease_source *source,
                                       struct rf_gossip_source *gossip,
                                       struct rf_source **ret_interface, struct rf_error *err);

/* Whether the published catalog is as good as a short wait can make it. Threads: any. */
bool rf_lease_source_is_settled(struct rf_lease_source *source);

/* When the stream or check thread last completed an iteration (rf_clock_ns). Threads: any. */
uint64_t rf_lease_source_moved_ns(struct rf_lease_source *source, enum rf_lease_thread thread);

/*
 * Sets the cluster size, unless `size` is 0, and returns the status. Threads: any.
 * Errors: those of rf_leases_set_size.
 */
RF_NODISCARD int rf_lease_source_set_size(struct rf_lease_source *source, uint32_t size,
                                          struct rf_leases_status *ret_status,
                                          struct rf_error *err);

/* Sets the panic threshold, unless `percent` is -1, and returns the status. Threads: any. */
struct rf_leases_status rf_lease_source_set_panic_threshold(struct rf_lease_source *source,
                                                            int percent);

/* Replaces the tokens, which are borrowed until the next call. Ends the leases that were last
 * renewed here with a token or grant that is now revoked. Threads: the owner's. */
void rf_lease_source_set_tokens(struct rf_lease_source *source, const struct rf_tokens *tokens);

/* Saves the current catalog if needed, and posts the registries' digests in `status`.
 * Call it about once a second. Threads: the owner's. */
void rf_lease_source_tick(struct rf_lease_source *source, struct rf_status_snapshot *status);

/* Tells the peers that this registry leaves. Blocks for 0.5 s at most. Threads: the owner's. */
void rf_lease_source_leave(struct rf_lease_source *source);

/* Saves the catalog for the last time. Waits for the disk for 2 s at most.
 * Threads: the owner's. */
void rf_lease_source_save(struct rf_lease_source *source);

/* Ends its use of gossip. Call it after the reconciler thread has stopped. Accepts NULL. */
void rf_lease_source_stop(struct rf_lease_source *source);

/* Call it after rf_lease_source_stop, and after the server and gossip are freed. Accepts NULL. */
void rf_lease_source_free(struct rf_lease_source *source);

#endif
