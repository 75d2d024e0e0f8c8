/* SPDX-License-Identifier: MIT
 *
 * snapshot_file.h - the file "members.snapshot" in the data directory, and its writer thread.
 *
 * The gossip thread submits batches of records and never waits. One batch can be pending while
 * another is being written; beyond that the submitter keeps collecting.
 *
 * A failed write, as on a full disk, is counted and logged once. From then on only a full snapshot
 * is accepted, and one is requested after 1, 2, 4 ... 30 s until it succeeds. A full snapshot is
 * written to "members.snapshot.new", synced and renamed. Appends are not synced, so a power failure
 * may lose the last records.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "gossip/base/counters.h"
#include "gossip/base/data_dir.h"
#include "gossip/disk/snapshot.h"

/* As in Serf: compact when the file exceeds both this and twice the last full snapshot. */
constexpr int RF_SNAPSHOT_COMPACT_SIZE = 128 << 10;
constexpr int RF_SNAPSHOT_BATCH_SIZE = 64 << 10; /* hundreds of member changes per half second */

/* Records to be written. */
struct rf_snapshot_batch {
    bool is_full; /* a full snapshot, which replaces the file */
    size_t size;
    uint8_t *bytes; /* owned */
};

struct rf_snapshot_file; /* private */

/*
 * Reads the file, if it exists, and starts the writer thread. A damaged file is kept
 * (rf_saved_file_keep), and the node starts with what could be read.
 * Ownership: `dir` is borrowed for the call; `log` and `counters` until close. Only the writer
 *            thread updates the counters of snapshot writes, compactions, errors and size. The
 *            caller releases *ret_snapshot with fini and *ret_file with close.
 * Errors: -ENOMEM, -EMFILE, -ENFILE; -EAGAIN no thread; those of reading or keeping the file.
 */
[[nodiscard]] int rf_snapshot_file_open(const struct rf_data_dir *dir, const struct rf_log *log,
                                        struct rf_gossip_counters *counters, uint64_t seed,
                                        struct rf_snapshot *ret_snapshot,
                                        struct rf_snapshot_file **ret_file, struct rf_error *err);

/* Writes the pending batch and `last` (optional; ownership is taken), then stops the thread. If the
 * disk is unresponsive, abandons the thread with a warning; see thread.h. No other thread may be
 * using the file. Accepts NULL. */
void rf_snapshot_file_close(struct rf_snapshot_file *file, struct rf_snapshot_batch *last);

/* Whether a batch may be submitted now, and whether it should be a full one. Threads: the
 * submitter. */
bool rf_snapshot_file_is_ready(const struct rf_snapshot_file *file);
bool rf_snapshot_file_wants_full(const struct rf_snapshot_file *file);

/* Submits a batch and takes ownership. The file must be ready. Never blocks. Threads: the
 * submitter. */
void rf_snapshot_file_submit(struct rf_snapshot_file *file, struct rf_snapshot_batch *batch);

/* Takes ownership of `bytes`, even on failure. Returns NULL if out of memory. */
struct rf_snapshot_batch *rf_snapshot_batch_new(uint8_t *bytes, size_t size, bool is_full);
void rf_snapshot_batch_free(struct rf_snapshot_batch *batch); /* accepts NULL */
