/* SPDX-License-Identifier: MIT
 *
 * shared.h - the lease state machine, shared by the threads of the lease source.
 *
 * The reconciler thread executes writes, the stream thread talks to peers, and the check thread
 * connects to members. So building a catalog delays no heartbeat and no acknowledgement. Each
 * thread holds the lock only to run the state machine, never for I/O.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_SHARED_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_SHARED_H

#include <pthread.h>
#include <stdatomic.h>

#include "core/base/log.h"
#include "core/metrics/counters.h"
#include "core/sync/publish.h"
#include "tools/registry/source/lease/backend.h"

/* X(field, metric family, label values). The stream thread writes all but the last two, and a
 * backend writes `leases_held`. */
#define RF_LEASE_COUNTERS(X)                                                      \
    X(cluster_size, regfast_registries, "size")                                   \
    X(registries_heard, regfast_registries, "heard")                              \
    X(registries_connected, regfast_registries, "connected")                      \
    X(registries_differing, regfast_registries, "differing")                      \
    X(plaintext_peer_frames, regfast_gossip_events_total, "plaintext_peer_frame") \
    X(leases_held, regfast_leases_held, "")                                       \
    X(peer_streams_opened, regfast_peer_streams_total, "opened")                  \
    X(peer_streams_lost, regfast_peer_streams_total, "lost")                      \
    X(peer_streams_rejected, regfast_peer_streams_total, "rejected")              \
    X(ring_snapshot_failing, regfast_data_dir_failing, "registry")                \
    X(drains_failing, regfast_data_dir_failing, "drains")

RF_COUNTERS_STRUCT(rf_lease_counters, RF_LEASE_COUNTERS);

enum { RF_LEASE_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_LEASE_COUNTERS) };

extern const struct rf_counter_info rf_lease_counters_info[RF_LEASE_COUNTERS_COUNT];

enum rf_lease_thread { RF_THREAD_RECONCILER, RF_THREAD_STREAMS, RF_THREAD_CHECKS };

enum { RF_LEASE_THREADS_COUNT = RF_THREAD_CHECKS + 1 };

struct rf_lease_shared {
    struct rf_lease_counters counters;
    pthread_mutex_t mutex;
    struct rf_leases *leases;
    struct rf_lease_backend *backend; /* borrowed; NULL: leases are embedded */
    struct rf_publisher *catalogs;    /* borrowed */
    struct rf_log log;
    int wake_fds[RF_LEASE_THREADS_COUNT]; /* non-blocking eventfds */
    atomic_bool has_waiting_writes;       /* an acknowledgement must wake the reconciler */
    atomic_bool is_stopping;
};

struct rf_lease_time rf_lease_time_now(void);

/* Takes the lock, and advances the state machine to the present. */
struct rf_leases *rf_lease_lock(struct rf_lease_shared *shared);
void rf_lease_unlock(struct rf_lease_shared *shared);

/* Vouches, as of `now_ns` (rf_clock_ns), that the published catalog claims no better state than is
 * true. After a pause of this process, lookups wait for the next such call. Threads: any. */
void rf_lease_renew_catalog(const struct rf_lease_shared *shared, uint64_t now_ns);

/* Threads: any. */
void rf_lease_wake(const struct rf_lease_shared *shared, enum rf_lease_thread thread);

/* A thread calls this before it looks for work. */
void rf_lease_clear_wake(const struct rf_lease_shared *shared, enum rf_lease_thread thread);

/* The timeout for poll(2) that ends at `deadline_ns` of rf_clock_ns. */
int rf_lease_timeout_ms(uint64_t deadline_ns);

#endif
