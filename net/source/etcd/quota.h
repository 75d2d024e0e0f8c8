/* SPDX-License-Identifier: MIT
 *
 * quota.h - tells whether etcd's database is full.
 *
 * It counts as full from the first write that etcd refuses for its quota, until etcd accepts a
 * "probe". That is a transaction whose only put is in the branch that never runs. It changes
 * nothing, but a full etcd refuses it. etcd's list of alarms is not used, because reading it can
 * need the role root.
 *
 * Threads: the thread that runs the etcd client.
 */
#pragma once

#include "net/source/etcd/client.h"

/* To initialize this struct, set the first two fields, which are borrowed, and zero the rest. It
 * needs no cleanup, because freeing the client ends its calls. */
struct rf_etcd_quota {
    struct rf_etcd_client *client;
    const char *prefix; /* the prefix of regfast's keys, under which the probe has its put */

    /* Private. The counts are values of rf_etcd_client_quota_refusals. The database counts as full
     * while the present value exceeds `cleared_count`. */
    uint64_t probed_count;  /* the refusals before the start of the last probe */
    uint64_t cleared_count; /* the refusals before the start of the last accepted probe */
    uint64_t probe_ns;      /* when the next probe may start; UINT64_MAX while one is running */
};

bool rf_etcd_quota_is_full(const struct rf_etcd_quota *quota);

/* Starts a probe if one is due. Returns the time by which this function must be called again. */
uint64_t rf_etcd_quota_run(struct rf_etcd_quota *quota, uint64_t now_ns);
