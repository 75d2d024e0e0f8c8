/* SPDX-License-Identifier: MIT
 *
 * snapshot.h - saves the cluster's settings and the running members in "registry.snapshot".
 *
 * After a restart, the registry uses the saved members to serve its last rings. The members' leases
 * are not restored. The file is a log file (net/store/log_file.h) of Snapshot messages
 * (peer.proto), and is always replaced as a whole. A large catalog is encoded in steps, so the file
 * may contain members from several catalog versions.
 *
 * The registries' own group is not saved. The groups from etcd and Kubernetes are saved by their
 * mirrors instead (net/source/mirror.h).
 *
 * Threads: call these functions from one thread. The log file's own thread does the encoding.
 */
#ifndef RF_NET_SOURCE_LEASE_SNAPSHOT_H
#define RF_NET_SOURCE_LEASE_SNAPSHOT_H

#include "core/lease/leases.h"
#include "net/lease/shared.h"
#include "net/store/log_file.h"

/* The caller zeroes this struct. All fields are private. */
struct rf_ring_snapshot {
    struct rf_lease_shared *shared;
    struct rf_log_file *file; /* NULL: there is no data directory, or the file is closed */
    /* Set once the published catalog contains the members that were restored from the file. Saving
     * the catalog any earlier would erase those members from the file. */
    atomic_bool is_enabled;
    atomic_bool is_closing;

    /* These three fields are used only while the file is being loaded. */
    struct rf_leases_config config;
    struct rf_leases *restored;
    bool is_complete;

    /* The catalog version and the settings that were last encoded into the file. */
    uint64_t version;
    struct rf_lease_settings settings;
};

/*
 * Creates shared->leases from `config` and the snapshot file. `dir_fd` is the data directory, or -1
 * if there is none. A damaged or unreadable file, or one in a newer format, is ignored with a
 * warning.
 * Ownership: `shared` and `dir_fd` are borrowed. Call rf_ring_snapshot_close even on failure.
 * Errors:    those of rf_log_file_open.
 */
RF_NODISCARD int rf_ring_snapshot_open(struct rf_ring_snapshot *snapshot,
                                       struct rf_lease_shared *shared, int dir_fd,
                                       const struct rf_leases_config *config, struct rf_error *err);

/*
 * Starts a rewrite of the file if the file is outdated. Does not block. The rewrite is limited to
 * 256 KiB per second, unless the cluster's settings have changed. Call this function only after the
 * published catalog contains the members that were restored from the file. An earlier call would
 * erase those members from the file.
 */
void rf_ring_snapshot_save(struct rf_ring_snapshot *snapshot);

/* Saves the entire catalog and closes the file. Nothing is saved if rf_ring_snapshot_save was never
 * called. Waits at most two seconds for the disk. A second call does nothing. */
void rf_ring_snapshot_close(struct rf_ring_snapshot *snapshot);

#endif
