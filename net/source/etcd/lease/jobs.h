/* SPDX-License-Identifier: MIT
 *
 * jobs.h - carries out writes to etcd. A "job" performs one write. It first makes a "plan" of the
 * changes (plan.h) from the "store", this registry's copy of the etcd keys. It then renews or
 * requests etcd leases, sends the plan as a transaction, and waits until lookups show the write.
 *
 * The jobs of one member run in the order in which they were added. Only a limited number of jobs,
 * the "active" ones, may request etcd leases and send transactions, which they share (batch.h).
 *
 * Threads: the etcd thread, except for rf_etcd_job_new.
 */
#pragma once

#include "core/base/hash_table.h"
#include "core/base/log.h"
#include "core/base/random.h"
#include "net/lease/backend.h"
#include "net/source/etcd/lease/batch.h"
#include "net/source/etcd/lease/plan.h"
#include "net/source/etcd/lease/renewals.h"
#include "net/source/etcd/view.h"

constexpr int RF_ETCD_JOBS_ACTIVE_MAX = 128;

enum rf_etcd_task {
    /* Performs a client's write, which the lease source has submitted. */
    RF_ETCD_TASK_ORDER,
    /* Performs a write that no client asks for, such as storing a check result or ending a member
     * whose access token is revoked. See rf_etcd_record_plan in table.h. */
    RF_ETCD_TASK_RECORD,
    /* Creates or renews the etcd key which announces that this registry runs health checks. */
    RF_ETCD_TASK_PRESENCE,
    /* Renews the etcd lease of a mark. */
    RF_ETCD_TASK_MARK,
};

enum rf_etcd_job_state {
    RF_ETCD_JOB_BEHIND,  /* waits for an earlier job of its member */
    RF_ETCD_JOB_READY,   /* waits to be planned */
    RF_ETCD_JOB_QUEUED,  /* waits to become active */
    RF_ETCD_JOB_CALLING, /* waits for etcd's answer */
    RF_ETCD_JOB_SYNCING, /* waits until the store has `revision` */
    RF_ETCD_JOB_SHOWING, /* waits until lookups show the write */
    RF_ETCD_JOB_STATES_COUNT,
};

struct rf_etcd_job {
    enum rf_etcd_task task;
    /* The write to perform. If `task` is RF_ETCD_TASK_ORDER, this is the client's whole request.
     * For the other tasks, the request only names a mark or a member. */
    struct rf_lease_order order;
    const char *group, *id; /* the name of the key: `id` is a member's id, or a mark's subject */
    /* Why the catalog would not accept the member, or code 0. It applies only if the write adds the
     * member, or changes its weight or placement. */
    struct rf_error refusal;
    bool refuses_only_first; /* `refusal` does not apply if the group has leases */
    struct rf_error outcome;
    struct rf_lease_result result;
    /* The write uses more of the quota of the client's access token. While this job is active, the
     * quota checks of other jobs include it. */
    bool is_growing;

    /* private */
    struct rf_etcd_jobs *jobs;
    enum rf_etcd_job_state state;
    struct rf_list_link link;
    /* Links the job into `last_by_name` while it is the newest job of its member. */
    struct rf_hash_table_link by_name;
    uint64_t hash;
    struct rf_etcd_job *successor;
    uint64_t deadline_ns;
    unsigned failures_count;
    bool is_in_order; /* a later job of the same member must wait for this job */
    bool is_active;
    bool is_extended; /* `deadline_ns` was extended by EXTENSION_MS (jobs.c) */
    bool writes;      /* the job's latest plan changes a key */

    /* What the job has learned from etcd. */
    struct rf_etcd_renewal renewal;
    bool is_renewed; /* the etcd lease in `renewal` was renewed */
    /* If the plan for a client's request has no writes, the job normally confirms the plan with a
     * read-only transaction, because the store may lag behind etcd. This flag is set when the
     * result of a renewal makes that transaction unnecessary. */
    bool is_verified;
    bool is_committed;
    bool had_conflict;
    bool is_etcd_full;
    int64_t dead_lease;
    int64_t granted[RF_ETCD_GRANTS_COUNT]; /* ids of new, still unused etcd leases; 0: none */
    uint32_t granted_s[RF_ETCD_GRANTS_COUNT];
    int granting; /* the index in `granted` of the latest grant request */

    /* The etcd leases that have no keys after the transaction. They are revoked if it succeeds. */
    int64_t unused[RF_ETCD_KINDS_COUNT];
    size_t unused_count;
    /* The store's revision when the last plan was made. In RF_ETCD_JOB_SYNCING, the revision that
     * the store must reach. */
    int64_t revision;
    struct rf_etcd_wait wait;
    char subject[RF_PIN_DIGITS + 1]; /* storage for `id` */
    char texts[];
};

/* To initialize this struct, set the first three fields and zero the rest. */
struct rf_etcd_jobs {
    /* Fills in the plan, and returns 0 or the error for the client. After an error, the job still
     * carries out the plan if `plan->result.instance` is not 0. See rf_etcd_plan_put for that
     * case. */
    int (*plan)(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job, struct rf_etcd_plan *plan);
    /* Called when a job has ended, with `outcome` and `result` set. The callback must free the
     * job. */
    void (*finish)(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job);
    struct rf_log log;

    const struct rf_etcd_view *view;
    struct rf_list lists[RF_ETCD_JOB_STATES_COUNT];
    struct rf_hash_table last_by_name;
    struct rf_etcd_job *active[RF_ETCD_JOBS_ACTIVE_MAX];
    size_t active_count;
    size_t grants_count;      /* how many etcd leases are being requested now */
    size_t revocations_count; /* how many unused etcd leases are being revoked now */
    struct rf_etcd_renewals renewals;
    struct rf_etcd_batcher batcher;
    struct rf_random random;
    uint64_t away_ns; /* when the watch on etcd went down; 0: the watch is running */
    struct rf_log_limit failure_log;
};

/* Creates a job with a copy of `order`, or returns NULL if out of memory. The caller must free the
 * job. A job that was passed to rf_etcd_jobs_add must be freed in the `finish` callback. */
struct rf_etcd_job *rf_etcd_job_new(enum rf_etcd_task task, const struct rf_lease_order *order);

/* Adds a job. `hash` identifies its member: jobs with the same hash run in the order of addition.
 * The `finish` callback is called for every job, but never from this function. */
void rf_etcd_jobs_add(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job, uint64_t hash);

/* Advances the jobs. Returns the time by which this function must be called again (rf_clock_ns). */
uint64_t rf_etcd_jobs_run(struct rf_etcd_jobs *jobs, const struct rf_etcd_view *view);

/* Fails all jobs. Do not call rf_etcd_client_run afterwards, because its callbacks use the jobs. */
void rf_etcd_jobs_fini(struct rf_etcd_jobs *jobs);
