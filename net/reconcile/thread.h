/* SPDX-License-Identifier: MIT
 *
 * thread.h - the reconciler thread: reads the sources, executes the clients' writes, builds and
 * publishes catalogs, and frees the catalogs that were replaced.
 *
 * All pending events go into one catalog. So when members change quickly, the thread publishes
 * fewer catalogs with more changes each, and no backlog of catalogs builds up. A ring is built when
 * it is first requested. Large rings are built on separate threads, so that they do not delay other
 * groups.
 *
 * A "round" is one iteration of the thread's loop: it takes the events and writes, publishes the
 * result, and builds the requested rings.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/metrics/counters.h"
#include "core/reconcile/source.h"
#include "core/ring/ring.h"
#include "core/sync/publish.h"
#include "net/reconcile/writes.h"
#include "net/service/status.h"

struct rf_reconciler_thread; /* opaque */

/*
 * Creates the thread's state and publishes an empty catalog whose cluster state is "unavailable".
 * Does not start the thread. `rings_size_max` is the memory budget for all rings, in bytes.
 * Ownership: the caller frees *ret_thread with rf_reconciler_thread_free.
 * Errors: -ENOMEM, -EMFILE.
 */
[[nodiscard]] int rf_reconciler_thread_new(struct rf_placement_spec default_spec,
                                           size_t rings_size_max, const struct rf_log *log,
                                           struct rf_reconciler_thread **ret_thread,
                                           struct rf_error *err);

/* Restores the history of member changes from the data directory, and saves it there from now on.
 * Call it before rf_reconciler_thread_start. Errors: see rf_log_file_open. */
[[nodiscard]] int rf_reconciler_thread_keep_history(struct rf_reconciler_thread *thread, int dir_fd,
                                                    struct rf_error *err);

/* Adds the stage that executes writes. Call it once, before rf_reconciler_thread_start. The result
 * is valid as long as `thread`. */
struct rf_lease_writes *
rf_reconciler_thread_accept_writes(struct rf_reconciler_thread *thread,
                                   const struct rf_lease_writes_config *config);

/* Returns the publisher from which servers read the catalog. It is valid as long as `thread`. */
struct rf_publisher *rf_reconciler_thread_publisher(struct rf_reconciler_thread *thread);

/* Returns the object through which other threads read the history of member changes and the list of
 * drained members. It is valid as long as `thread`. */
struct rf_status_snapshot *rf_reconciler_thread_status(struct rf_reconciler_thread *thread);

/* Describes one gauge for each external source (etcd and Kubernetes). The gauge is 1 while the
 * source's groups cannot be saved in the data directory. */
extern const struct rf_counter_info rf_source_file_counters_info[RF_EXTERNAL_SOURCES_COUNT];

/* The returned counters are valid as long as `thread`. Threads: any. */
struct rf_counters_view rf_reconciler_thread_counters(const struct rf_reconciler_thread *thread);
struct rf_counters_view
rf_reconciler_thread_file_counters(const struct rf_reconciler_thread *thread);

/* For detecting a hung or stalled thread. The times are those of rf_clock_ns. `round_ns` and
 * `published_ns` normally advance at least once a second, also in an idle registry. */
struct rf_reconciler_progress {
    uint64_t round_ns; /* the start of the latest round */

    /* When a round last finished its commits or its rings, having applied all events of the
     * sources. Deferred and overdue groups do not hold it back. It is 0 before the first such
     * round. */
    uint64_t published_ns;

    uint64_t ready_ns; /* when the registry first became current or alone; 0: still starting */
};

/* Threads: any. */
struct rf_reconciler_progress
rf_reconciler_thread_progress(const struct rf_reconciler_thread *thread);

/* Whether any catalog has had a group besides that of the registries. Threads: any. */
bool rf_reconciler_thread_has_had_members(const struct rf_reconciler_thread *thread);

/* Sets the result of rf_catalog_is_stalled. The caller then wakes the readers. Threads: any. */
void rf_reconciler_thread_set_stalled(struct rf_reconciler_thread *thread, bool is_stalled);

/*
 * Sets the callback that wakes the threads that wait for a catalog or a ring. It runs on the
 * reconciler thread after each catalog is published. It also runs when a requested ring turns out
 * to exist already, because no new catalog is published in that case. The callback must not block.
 * NULL removes the callback. When this function returns, the previous callback is no longer
 * running. Threads: any.
 */
void rf_reconciler_thread_set_notify(struct rf_reconciler_thread *thread,
                                     void (*notify)(void *context), void *context);

/*
 * Starts the thread with 1..RF_MEMBER_SOURCES_COUNT sources, in order of precedence. The array is
 * copied; the sources are borrowed until the thread stops. The catalog gets the worst cluster state
 * (core/catalog/freshness.h) that any source reports.
 * Errors: -EAGAIN the thread could not be created.
 */
[[nodiscard]] int rf_reconciler_thread_start(struct rf_reconciler_thread *thread,
                                             struct rf_source *const *sources, size_t sources_count,
                                             struct rf_error *err);

/* Stops the thread if it is running. The last catalog stays readable. */
void rf_reconciler_thread_stop(struct rf_reconciler_thread *thread);

/* Stops and frees `thread`, which may be NULL. The caller must ensure that no other thread still
 * uses a catalog. Call this function only at process exit: if a large ring is still being built,
 * it only stops the thread and closes the history file. */
void rf_reconciler_thread_free(struct rf_reconciler_thread *thread);
