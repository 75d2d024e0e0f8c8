/* SPDX-License-Identifier: MIT
 *
 * jobs.h - carries out writes: plans one, renews or grants its leases, commits it, and waits until
 * lookups show it. The jobs of one member run in the order in which they were added.
 *
 * Threads: the etcd thread, except for rf_etcd_job_new.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_JOBS_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_JOBS_H

#include "core/base/hash_table.h"
#include "core/base/log.h"
#include "core/base/random.h"
#include "tools/registry/source/etcd/lease/plan.h"
#include "tools/registry/source/etcd/lease/renewals.h"
#include "tools/registry/source/etcd/writer.h"
#include "tools/registry/source/lease/backend.h"

/* Jobs that call etcd at a time, besides renewals. The client's other calls are left for seals. */
enum { RF_ETCD_JOBS_ACTIVE_MAX = RF_ETCD_CALLS_MAX / 2 };

enum rf_etcd_task {
    RF_ETCD_TASK_ORDER,    /* a write of a client */
    RF_ETCD_TASK_RECORD,   /* see rf_etcd_record_plan */
    RF_ETCD_TASK_PRESENCE, /* this registry takes part in checks */
    RF_ETCD_TASK_MARK,     /* prolongs a drain mark */
};

enum rf_etcd_job_state {
    RF_ETCD_JOB_BEHIND,  /* another job of its member */
    RF_ETCD_JOB_READY,   /* to be planned */
    RF_ETCD_JOB_QUEUED,  /* for a place among the active ones */
    RF_ETCD_JOB_CALLING, /* etcd has not answered yet */
    RF_ETCD_JOB_SYNCING, /* until the store has `revision` */
    RF_ETCD_JOB_SHOWING, /* until lookups have it */
    RF_ETCD_JOB_STATES_COUNT,
};

struct rf_etcd_job {
    enum rf_etcd_task task;
    struct rf_lease_order order; /* other tasks have only `lease.group` and `lease.id` */
    struct rf_error outcome;
    struct rf_lease_result result;
    /* What the job adds to its token's usage, if it is active and has a plan. */
    bool is_growing;
    uint32_t points;

    /* private */
    struct rf_etcd_jobs *jobs;
    enum rf_etcd_job_state state;
    struct rf_list_link link;
    struct rf_hash_table_link by_name; /* if it is the last of its member */
    struct rf_etcd_job *successor;
    uint64_t deadline_ns;
    unsigned failures_count;
    bool is_in_order; /* the next job of its member waits for it */
    bool is_active;
    bool is_extended; /* its deadline */
    bool writes;      /* its last plan does */

    /* What it has learned from etcd. */
    struct rf_etcd_renewal renewal;
    bool is_renewed;  /* that lease */
    bool is_verified; /* the store was recent enough to decide that nothing is to be written */
    bool is_committed;
    bool is_etcd_full;
    int64_t dead_lease;
    int64_t granted[RF_ETCD_GRANTS_COUNT]; /* leases that no key has yet; or 0 */
    uint32_t granted_s[RF_ETCD_GRANTS_COUNT];
    int granting; /* the index of the last one */

    int64_t unused[RF_ETCD_KINDS_COUNT]; /* leases to revoke after the commit */
    size_t unused_count;
    int64_t revision; /* of the store at its last plan, or to wait for */
    struct rf_etcd_wait wait;
    char texts[];
};

/* Zeroed except for the first three fields. */
struct rf_etcd_jobs {
    /* Fills in the plan, and returns 0 or the error for the client. See rf_etcd_plan_put. */
    int (*plan)(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job, struct rf_etcd_plan *plan);
    /* Takes the job back, with its `outcome` and `result`. */
    void (*finish)(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job);
    struct rf_log log;

    const struct rf_etcd_view *view;
    struct rf_list lists[RF_ETCD_JOB_STATES_COUNT];
    struct rf_hash_table last_by_name;
    struct rf_etcd_job *active[RF_ETCD_JOBS_ACTIVE_MAX];
    size_t active_count;
    size_t revocations_count; /* that nobody waits for */
    struct rf_etcd_renewals renewals;
    struct rf_random random;
    uint64_t away_ns; /* since when etcd is away; 0: it is not */
    uint64_t warn_ns;
};

/* Copies what `order` lends only for the call. The caller frees it. NULL: out of memory. */
struct rf_etcd_job *rf_etcd_job_new(enum rf_etcd_task task, const struct rf_lease_order *order);

/* Jobs with the same `hash` run in order. `finish` is called for each job, at the earliest by the
 * next rf_etcd_jobs_run. */
void rf_etcd_jobs_add(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job, uint64_t hash);

/* Returns the latest time for the next call (rf_clock_ns). */
uint64_t rf_etcd_jobs_run(struct rf_etcd_jobs *jobs, const struct rf_etcd_view *view);

/* Fails all jobs. The client must not run afterwards. */
void rf_etcd_jobs_fini(struct rf_etcd_jobs *jobs);

#endif
