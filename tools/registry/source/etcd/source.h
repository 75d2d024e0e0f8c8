/* SPDX-License-Identifier: MIT
 *
 * source.h - the source of the members that are in etcd. docs/internals/etcd.md has the design.
 *
 * Its thread follows the keys, writes seals, and reports whole groups through a mirror.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_SOURCE_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_SOURCE_H

#include "core/base/log.h"
#include "tools/registry/source/etcd/options.h"
#include "tools/registry/source/etcd/writer.h"
#include "tools/registry/source/source.h"

enum { RF_ETCD_SOURCE_FDS_MAX = 96 };

/* The pointer and the descriptor are borrowed for the life of the source. */
struct rf_etcd_source_config {
    const struct rf_etcd_options *options;
    struct rf_placement_spec placement; /* for the groups that this registry seals first */
    int data_dir_fd;                    /* -1: none */
    struct rf_log log;
};

/*
 * Restores the saved groups, and does not connect yet.
 * Ownership: the caller frees *ret_source with rf_etcd_source_free.
 * Errors: -ENOMEM, -EMFILE, -EAGAIN; -ELIBACC libcurl cannot be loaded.
 */
RF_NODISCARD int rf_etcd_source_new(const struct rf_etcd_source_config *config,
                                    struct rf_etcd_source **ret_source, struct rf_error *err);

/* For rf_reconciler_thread_start. Valid as long as `source`. */
struct rf_source *rf_etcd_source_interface(struct rf_etcd_source *source);

/* Starts the thread. `writer` may be NULL, and is borrowed until the stop. Errors: -EAGAIN. */
RF_NODISCARD int rf_etcd_source_start(struct rf_etcd_source *source, struct rf_etcd_writer *writer,
                                      struct rf_error *err);

/* Whether the first attempt to read etcd has been published, or has failed; true for NULL. Threads:
 * any. */
bool rf_etcd_source_is_settled(const struct rf_etcd_source *source);

/* When the thread last completed a turn (rf_clock_ns); UINT64_MAX for NULL. Threads: any. */
uint64_t rf_etcd_source_moved_ns(const struct rf_etcd_source *source);

/* Ends the thread. Accepts NULL. */
void rf_etcd_source_stop(struct rf_etcd_source *source);

/* Call it after its thread and the reconciler thread have stopped. Accepts NULL. */
void rf_etcd_source_free(struct rf_etcd_source *source);

#endif
