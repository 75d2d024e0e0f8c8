/* SPDX-License-Identifier: MIT
 *
 * snapshot.h - saves the cluster's settings and the running members in "registry.snapshot".
 *
 * After a restart, the registry uses the saved members to serve its last rings. The members' leases
 * are not restored. The file is a log file (net/store/log_file.h) of Snapshot messages
 * (peer.proto). It begins with all members of one catalog, and the changes of later catalogs are
 * appended in batches. Only complete batches are read, so a restart gets the members of a catalog
 * that was once published. Appends are not synced: they survive a crash of the process, but a power
 * failure can lose those that the kernel has not written yet.
 *
 * The registries' own group is not saved. The groups from etcd and Kubernetes are saved by their
 * mirrors instead (net/source/mirror.h).
 *
 * Threads: one calls rf_ring_snapshot_add, and one the other functions. The log file's own thread
 * does the encoding.
 */
#pragma once

#include "core/catalog/diff.h"
#include "core/lease/leases.h"
#include "net/lease/shared.h"
#include "net/store/log_file.h"

/* Members that wait to be encoded. */
struct rf_unsaved_list {
    struct rf_unsaved_member *items;
    size_t count;
    size_t capacity;
    size_t size; /* the bytes that they keep allocated */
};

/* The caller zeroes this struct. All fields are private. */
struct rf_ring_snapshot {
    struct rf_lease_shared *shared;
    /* Set once the published catalog contains the members that were restored from the file. Saving
     * the catalog any earlier would erase those members from the file. */
    atomic_bool is_enabled;

    pthread_mutex_t lock;     /* for the next three fields */
    struct rf_log_file *file; /* NULL: there is no data directory, or the file is closed */
    struct rf_unsaved_list queue;
    bool needs_all; /* the next write replaces the file, so no changes are queued */

    struct rf_lease_settings settings; /* as last encoded */
    struct rf_saved_state *loaded;     /* only while the file is being loaded */
};

/*
 * Creates shared->leases from `config` and the snapshot file. `dir_fd` is the data directory, or -1
 * if there is none. The file is used up to its first damaged batch. If that leaves nothing, or
 * the format is newer, it is ignored with a warning.
 * Ownership: `shared` and `dir_fd` are borrowed. Call rf_ring_snapshot_close even on failure.
 * Errors:    those of rf_log_file_open.
 */
[[nodiscard]] int rf_ring_snapshot_open(struct rf_ring_snapshot *snapshot,
                                        struct rf_lease_shared *shared, int dir_fd,
                                        const struct rf_leases_config *config,
                                        struct rf_error *err);

/* Queues the changes of a catalog that has just been published. Does not wait for the disk. If the
 * queue overflows or memory runs out, the next write replaces the file instead. */
void rf_ring_snapshot_add(struct rf_ring_snapshot *snapshot, const struct rf_catalog_diff *diff);

/*
 * Allows the file to be written, and saves new settings. Does not block. Call it every second, but
 * only after the published catalog contains the members that were restored from the file. An
 * earlier call would erase those members from the file.
 */
void rf_ring_snapshot_save(struct rf_ring_snapshot *snapshot);

/* Replaces the file, so that it has the time of the stop, and closes it. Nothing is saved if
 * rf_ring_snapshot_save was never called. Waits at most two seconds for the disk. A second call
 * does nothing. */
void rf_ring_snapshot_close(struct rf_ring_snapshot *snapshot);
