/* SPDX-License-Identifier: MIT
 *
 * shared.h - the lease state machine and the backends, with the lock that guards them.
 *
 * The reconciler thread executes writes, the peer thread talks to the other registries, and the
 * check thread connects to members. Because these threads are separate, building a catalog does not
 * delay heartbeats or acknowledgements. "The shared lock" is `mutex` in struct rf_lease_shared.
 * It guards the state machine, the queue of probes and the etcd backend's table. No thread holds it
 * during I/O.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "core/base/log.h"
#include "core/lease/leases.h"
#include "core/metrics/counters.h"
#include "core/os/loop.h"
#include "core/sync/publish.h"

/* X(field, metric family, label values). Only one thread writes each counter. net/store/log_file.c
 * sets a `_failing` counter to 1 while it cannot write the corresponding file in the data
 * directory. If leases are stored in etcd, the etcd backend sets `leases_held` and `lease_holds`.
 * The peer thread sets all other counters. */
#define RF_LEASE_COUNTERS(X)                                                      \
    X(cluster_size, regfast_registries, "size")                                   \
    X(registries_heard, regfast_registries, "heard")                              \
    X(registries_connected, regfast_registries, "connected")                      \
    X(registries_differing, regfast_registries, "differing")                      \
    X(failure_tolerance, regfast_registries, "failure_tolerance")                 \
    X(lease_holds, regfast_registries, "holding")                                 \
    X(plaintext_peer_frames, regfast_gossip_events_total, "plaintext_peer_frame") \
    X(leases_held, regfast_leases_held, "")                                       \
    X(peer_streams_opened, regfast_peer_streams_total, "opened")                  \
    X(peer_streams_lost, regfast_peer_streams_total, "lost")                      \
    X(peer_streams_rejected, regfast_peer_streams_total, "rejected")              \
    X(ring_snapshot_failing, regfast_data_dir_failing, "registry")                \
    X(drains_failing, regfast_data_dir_failing, "drains")

RF_COUNTERS_STRUCT(rf_lease_counters, RF_LEASE_COUNTERS);

constexpr int RF_LEASE_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_LEASE_COUNTERS);

extern const struct rf_counter_info rf_lease_counters_info[RF_LEASE_COUNTERS_COUNT];

/* RF_THREAD_STREAMS is the peer thread (net/peer/streams.c). */
enum rf_lease_thread { RF_THREAD_RECONCILER, RF_THREAD_STREAMS, RF_THREAD_CHECKS };

constexpr int RF_LEASE_THREADS_COUNT = RF_THREAD_CHECKS + 1;

constexpr int RF_LEASE_BACKENDS_MAX = 2;

struct rf_lease_shared {
    struct rf_lease_counters counters;
    pthread_mutex_t mutex;
    struct rf_leases *leases;
    /* The embedded backend, and then etcd if it takes the new leases. Even then, the embedded one
     * has the leases of peers that do not use etcd. See backend.h. */
    struct rf_lease_backend *backends[RF_LEASE_BACKENDS_MAX];
    size_t backends_count;
    struct rf_probes *probes;
    struct rf_lease_marks *marks;
    bool has_go_registry;
    struct rf_publisher *catalogs; /* borrowed */
    struct rf_log log;
    /* One event loop for each enum rf_lease_thread. The reconciler thread has its own loop
     * (net/reconcile/thread.c), and uses only the `wake_fd` of the entry RF_THREAD_RECONCILER. */
    struct rf_loop loops[RF_LEASE_THREADS_COUNT];
    /* Set while a client's write waits to be completed. The peer thread then wakes the reconciler
     * after each message from a peer, because the message may acknowledge that write. */
    atomic_bool has_waiting_writes;
};

struct rf_lease_time rf_lease_time_now(void);

/* Takes the lock, advances the state machine to the current time, and returns the state machine. */
struct rf_leases *rf_lease_lock(struct rf_lease_shared *shared);
void rf_lease_unlock(struct rf_lease_shared *shared);

/* Sets the published catalog to expire about RF_LEASES_SILENCE_MS after `now_ns` (rf_clock_ns). The
 * caller must know that the catalog's cluster state, such as "current", was still true at `now_ns`.
 * The catalog can expire if the process is paused. Lookups then wait up to a second for another
 * call of this function, so that they do not report old members as current. Threads: any. */
void rf_lease_renew_catalog(const struct rf_lease_shared *shared, uint64_t now_ns);

/* Reports how many groups have a hold (core/lease/rules.h), so that the start of the first hold and
 * the end of the last are logged, and shown in the metrics. Threads: the one that writes
 * `lease_holds`. */
void rf_lease_report_holds(struct rf_lease_shared *shared, size_t count);

/* Threads: any. */
void rf_lease_wake(const struct rf_lease_shared *shared, enum rf_lease_thread thread);
