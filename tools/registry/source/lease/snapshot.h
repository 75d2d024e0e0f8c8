/* SPDX-License-Identifier: MIT
 *
 * snapshot.h - the file "registry.snapshot" in the data directory: the cluster's settings, and the
 * last ring.
 *
 *     "RFSN" | version u8 | CRC-32 of the rest u32, little-endian | the message Snapshot of
 * peer.proto
 *
 * The file is replaced atomically, by a thread of its own. It never restores a lease. A large
 * catalog is encoded in steps, so the file may have members from several of its versions.
 *
 * Threads: one.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_SNAPSHOT_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_SNAPSHOT_H

#include <pthread.h>

#include "core/base/log.h"
#include "core/catalog/catalog.h"
#include "tools/registry/source/lease/state/leases.h"

/* Set the first two fields, and zero the rest. */
struct rf_ring_snapshot {
    int dir_fd; /* borrowed; -1: there is no data directory, and nothing is read or written */
    struct rf_log log;

    struct rf_snapshot_job *job; /* the next file, or NULL */
    pthread_t thread;
    bool is_writing;   /* the thread has the job */
    bool is_saved;     /* the file has the following version and settings */
    bool is_failing;   /* only the first of consecutive failures is logged */
    uint64_t write_ns; /* when the thread began */
    uint64_t version;
    struct rf_lease_settings settings;
};

/*
 * Creates the state machine from `config` and the file. A file that is damaged, unreadable or of a
 * newer version is ignored with a warning. Returns NULL if out of memory.
 */
struct rf_leases *rf_ring_snapshot_load(struct rf_ring_snapshot *snapshot,
                                        struct rf_leases_config config, struct rf_lease_time time);

/* Whether the last write has failed, or the present one has not ended for several seconds. */
bool rf_ring_snapshot_is_failing(const struct rf_ring_snapshot *snapshot);

/*
 * If the file is outdated, encodes up to 256 KiB of the next one (16 MiB after new settings), and
 * starts to write it once it is complete. A failure is logged, and retried by a later call. Does
 * not wait for the disk. `reader` reads the catalogs, and must be outside a section.
 */
void rf_ring_snapshot_save(struct rf_ring_snapshot *snapshot, struct rf_reader *reader,
                           const struct rf_lease_settings *settings);

/* Saves the entire catalog now. Waits for the disk for two seconds at most. */
void rf_ring_snapshot_finish(struct rf_ring_snapshot *snapshot, struct rf_reader *reader,
                             const struct rf_lease_settings *settings);

/* Abandons a write that is still in progress. */
void rf_ring_snapshot_fini(struct rf_ring_snapshot *snapshot);

#endif
