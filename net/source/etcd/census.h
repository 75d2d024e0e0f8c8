/* SPDX-License-Identifier: MIT
 *
 * census.h - finds out whether groups with an expired member are silent (core/lease/rules.h).
 *
 * A registry sees only the renewals that pass through it. So it asks etcd for the remaining time of
 * a sample of leases: first of the whole cluster and, only if most of those are late, of each
 * group. Nothing is asked while no member has expired.
 *
 * Threads: the etcd thread.
 */
#ifndef RF_NET_SOURCE_ETCD_CENSUS_H
#define RF_NET_SOURCE_ETCD_CENSUS_H

#include "core/lease/rules.h"
#include "net/source/etcd/client.h"
#include "net/source/etcd/seals.h"

enum { RF_ETCD_SAMPLE_MAX = 32 };

/* To initialize this struct, set the first three fields and zero the rest. It needs no cleanup,
 * because freeing the client ends its calls. */
struct rf_etcd_census {
    struct rf_etcd_client *client;
    const struct rf_etcd_store *store;
    struct rf_etcd_seals *seals;

    bool is_running;
    uint64_t ended_ns;
    char group[RF_NAME_SIZE_MAX + 1]; /* that the survey is about; empty: the cluster */
    struct rf_etcd_survey {
        size_t missing_count; /* the members that have expired, which are all late */
        size_t leases_count;  /* the others, from which the sample is drawn */
        struct rf_etcd_sampled {
            int64_t lease;
            char addr[RF_NAME_SIZE_MAX + 1];
        } sample[RF_ETCD_SAMPLE_MAX];
        size_t count, sent_count, answered_count, on_time_count;
        struct rf_lease_hosts late_hosts;
        bool has_failed;
    } survey;
};

/* Starts the calls that are due, and passes results to rf_etcd_hold_judge. Call it after
 * rf_etcd_seals_run. Returns the time by which this function must be called again. */
uint64_t rf_etcd_census_run(struct rf_etcd_census *census, uint64_t now_ns);

#endif
