/* SPDX-License-Identifier: MIT
 *
 * silence.h - finds out whether groups with an expired member are silent (core/lease/rules.h).
 *
 * A registry sees only the renewals that pass through it. So it asks etcd for the remaining time of
 * a sample of leases: first of the whole cluster and, only if most of those are late, of each
 * group. Nothing is asked while no member has expired.
 *
 * Threads: the etcd thread.
 */
#pragma once

#include "core/lease/rules.h"
#include "net/source/etcd/client.h"
#include "net/source/etcd/seals.h"

constexpr int RF_ETCD_SAMPLE_MAX = 32;

/* To initialize this struct, set the first three fields and zero the rest. It needs no cleanup,
 * because freeing the client ends its calls. */
struct rf_etcd_silence_detector {
    struct rf_etcd_client *client;
    const struct rf_etcd_store *store;
    struct rf_etcd_seals *seals;

    bool is_running;
    uint64_t ended_ns;
    char group[RF_NAME_SIZE_MAX + 1]; /* that the sample is about; empty: the cluster */
    struct rf_etcd_sample {
        size_t missing_count; /* the members that have expired, which are all late */
        size_t leases_count;  /* the others, from which the sample is drawn */
        struct rf_etcd_sampled {
            int64_t lease;
            char addr[RF_NAME_SIZE_MAX + 1];
        } leases[RF_ETCD_SAMPLE_MAX];
        size_t count, sent_count, answered_count, on_time_count;
        struct rf_lease_hosts late_hosts;
        bool has_failed;
    } sample;
};

/* Starts the calls that are due, and passes results to rf_etcd_hold_judge. Call it after
 * rf_etcd_seals_run. Returns the time by which this function must be called again. */
uint64_t rf_etcd_silence_detector_run(struct rf_etcd_silence_detector *detector, uint64_t now_ns);
