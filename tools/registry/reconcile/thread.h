/* SPDX-License-Identifier: MIT
 *
 * thread.h - the reconciler thread: reads the sources, builds and publishes catalogs, and frees
 * retired ones.
 *
 * All pending events go into one catalog. Under churn the thread therefore takes fewer, larger
 * steps, and lags by at most one catalog plus the sources' queues. Rings are built on request;
 * large ones are built one at a time on a helper thread, so that they do not delay other groups.
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_THREAD_H
#define RF_TOOLS_REGISTRY_RECONCILE_THREAD_H

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/metrics/counters.h"
#include "core/ring/ring.h"
#include "core/sync/publish.h"
#include "net/service/status.h"
#include "tools/registry/source/source.h"

struct rf_reconciler_thread; /* opaque */

/*
 * Publishes an empty catalog in the state "unavailable", without starting the thread.
 * `rings_size_max` is the budget for all rings, in bytes.
 * Ownership: the caller frees *ret_thread with rf_reconciler_thread_free.
 * Errors: -ENOMEM, -EMFILE.
 */
RF_NODISCARD int rf_reconciler_thread_new(struct rf_placement_spec default_spec,
                                          size_t rings_size_max, const struct rf_log *log,
                                          struct rf_reconciler_thread **ret_thread,
                                          struct rf_error *err);

/* Restores the history of changes from the data directory, and saves it there from now on. Call it
 * before the start. Errors: see rf_log_file_open. */
RF_NODISCARD int rf_reconciler_thread_keep_history(struct rf_reconciler_thread *thread, int dir_fd,
                                                   struct rf_error *err);

/* Where servers read the catalog. Valid as long as `thread`. */
struct rf_publisher *rf_reconciler_thread_publisher(struct rf_reconciler_thread *thread);

/* Where the thread posts the history and the drain marks. Valid as long as `thread`. */
struct rf_status_snapshot *rf_reconciler_thread_status(struct rf_reconciler_thread *thread);

/* Valid as long as `thread`. Threads: any. */
struct rf_counters_view rf_reconciler_thread_counters(const struct rf_reconciler_thread *thread);

/*
 * Sets a callback that runs on the reconciler thread after each publication, or if a requested ring
 * is there already. It must not block. NULL removes it. The previous callback is no longer running
 * when this returns. Threads: any.
 */
void rf_reconciler_thread_set_notify(struct rf_reconciler_thread *thread,
                                     void (*notify)(void *context), void *context);

/*
 * Starts the thread on 1..RF_RECONCILER_SOURCES_MAX sources, in order of precedence. The array is
 * copied; the sources are borrowed until the thread stops. The least fresh source determines the
 * cluster state.
 * Errors: -EAGAIN the thread could not be created.
 */
RF_NODISCARD int rf_reconciler_thread_start(struct rf_reconciler_thread *thread,
                                            struct rf_source *const *sources, size_t sources_count,
                                            struct rf_error *err);

/* When the thread last completed an iteration, which it does at least once a second. Threads: any.
 */
uint64_t rf_reconciler_thread_moved_ns(struct rf_reconciler_thread *thread);

/* Stops the thread if it is running. The last catalog stays readable. */
void rf_reconciler_thread_stop(struct rf_reconciler_thread *thread);

/* Stops the thread and frees it. Accepts NULL. No reader may be in a read section. Meant for
 * process exit: while a large ring is being built, nothing is freed. */
void rf_reconciler_thread_free(struct rf_reconciler_thread *thread);

#endif
