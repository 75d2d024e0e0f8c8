/* SPDX-License-Identifier: MIT
 *
 * A job is planned again after every answer, from the store and from what it has learned. So a
 * conflict, a lost lease and a call with an unknown outcome all take the same path.
 */
#include "tools/registry/source/etcd/lease/jobs.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "tools/registry/source/etcd/lease/commit.h"

enum {
    /* The first four add up to less than RF_WRITE_TIMEOUT_MS. */
    JOB_TIMEOUT_MS = 4000, /* no call starts later */
    EXTENSION_MS = 1000,   /* so that under overload the jobs that begin do not fail halfway */
    CALL_TIMEOUT_MS = 3000,
    SHOW_WAIT_MS = 1500, /* longer than a group waits for its seal */
    AWAY_WAIT_MS = 1000, /* enough to change to another endpoint */
    FAILURES_MAX = 8,
    REVOCATIONS_MAX = 1024, /* further unused leases are left to expire */
    WARNING_INTERVAL_S = 10,
};

struct rf_etcd_job *rf_etcd_job_new(enum rf_etcd_task task, const struct rf_lease_order *order)
{
    const struct rf_lease_request *lease = &order->lease;
    struct rf_etcd_job *job =
        malloc(sizeof(*job) + rf_text_size(lease->group) + rf_text_size(lease->id) +
               rf_text_size(lease->addr) + rf_text_size(lease->token));
    if (job == NULL) {
        return NULL;
    }
    *job = (struct rf_etcd_job){
        .task = task, .order = *order, .deadline_ns = rf_clock_ns() + JOB_TIMEOUT_MS * RF_MS};
    char *at = job->texts;
    job->order.lease.group = rf_text_put(&at, lease->group);
    job->order.lease.id = rf_text_put(&at, lease->id);
    job->order.lease.addr = rf_text_put(&at, lease->addr);
    job->order.lease.token = rf_text_put(&at, lease->token);
    return job;
}

/* ---- states ---- */

static struct rf_etcd_job *first(const struct rf_etcd_jobs *jobs, enum rf_etcd_job_state state)
{
    return RF_LIST_FIRST(&jobs->lists[state], struct rf_etcd_job, link);
}

static void move(struct rf_etcd_job *job, enum rf_etcd_job_state state)
{
    rf_list_remove(&job->jobs->lists[job->state], &job->link);
    job->state = state;
    rf_list_append(&job->jobs->lists[state], &job->link);
}

void rf_etcd_jobs_add(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job, uint64_t hash)
{
    job->jobs = jobs;
    job->state = RF_ETCD_JOB_READY;
    struct rf_hash_table_link *last = rf_hash_table_find(&jobs->last_by_name, hash);
    if (last != NULL) {
        RF_CONTAINER(last, struct rf_etcd_job, by_name)->successor = job;
        rf_hash_table_remove(&jobs->last_by_name, last);
        job->state = RF_ETCD_JOB_BEHIND;
    }
    job->is_in_order = rf_hash_table_reserve(&jobs->last_by_name);
    if (job->is_in_order) {
        rf_hash_table_insert(&jobs->last_by_name, &job->by_name, hash);
    }
    rf_list_append(&jobs->lists[job->state], &job->link);
}

static bool activate(struct rf_etcd_job *job)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    if (!job->is_active && jobs->active_count < RF_ETCD_JOBS_ACTIVE_MAX) {
        jobs->active[jobs->active_count++] = job;
        job->is_active = true;
    }
    return job->is_active;
}

/* Lets the member's next job begin, and gives the place among the active ones to the oldest. */
static void make_way(struct rf_etcd_job *job)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    if (job->successor != NULL) {
        move(job->successor, RF_ETCD_JOB_READY);
    } else if (job->is_in_order) {
        rf_hash_table_remove(&jobs->last_by_name, &job->by_name);
    }
    job->successor = NULL;
    job->is_in_order = false;
    for (size_t i = 0; job->is_active; i++) {
        if (jobs->active[i] == job) {
            jobs->active[i] = jobs->active[--jobs->active_count];
            job->is_active = false;
        }
    }
    struct rf_etcd_job *oldest = first(jobs, RF_ETCD_JOB_QUEUED);
    if (oldest != NULL && activate(oldest)) {
        move(oldest, RF_ETCD_JOB_READY);
    }
}

static void on_revoked_unused(void *context, const void *response, const struct rf_error *failure)
{
    (void)response, (void)failure;
    ((struct rf_etcd_jobs *)context)->revocations_count--;
}

/* Only saves etcd's memory: the lease has no keys, and would expire. */
static void revoke_unused(struct rf_etcd_jobs *jobs, int64_t lease)
{
    Etcd__RevokeRequest request = ETCD__REVOKE_REQUEST__INIT;
    request.id = lease;
    if (lease != 0 && jobs->revocations_count < REVOCATIONS_MAX) {
        jobs->revocations_count +=
            rf_etcd_call_start(jobs->view->client, RF_ETCD_REVOKE, &request.base, CALL_TIMEOUT_MS,
                               on_revoked_unused, jobs) != NULL;
    }
}

static void finish(struct rf_etcd_job *job)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    make_way(job);
    for (int grant = 0; grant < RF_ETCD_GRANTS_COUNT; grant++) {
        revoke_unused(jobs, job->granted[grant]);
    }
    rf_list_remove(&jobs->lists[job->state], &job->link);
    jobs->finish(jobs, job);
}

/* Every failure of etcd is RF_EUNAVAILABLE to a client: its own request was in order. */
static void fail(struct rf_etcd_job *job, const char *reason, const char *remedy)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    job->result = (struct rf_lease_result){0};
    (void)rf_error_set(&job->outcome, RF_EUNAVAILABLE, "cannot write to etcd: %s; %s", reason,
                       remedy);
    if (rf_clock_ns() >= jobs->warn_ns) {
        jobs->warn_ns = rf_clock_ns() + WARNING_INTERVAL_S * RF_S;
        rf_log(&jobs->log, RF_LOG_WARN, "etcd_write_failed group=%s id=%s error=\"%s\" text=\"%s\"",
               RF_QUOTED(job->order.lease.group), RF_QUOTED(job->order.lease.id), reason, remedy);
    }
    finish(job);
}

/* The job has done its part. A client that has written then reads its own write. */
static void succeed(struct rf_etcd_job *job)
{
    if (job->order.write == NULL || job->wait.revision == 0) {
        finish(job);
        return;
    }
    make_way(job);
    job->deadline_ns = rf_clock_ns() + SHOW_WAIT_MS * RF_MS;
    move(job, RF_ETCD_JOB_SHOWING);
}

/* ---- answers ---- */

static void take_failure(struct rf_etcd_job *job, const struct rf_error *failure)
{
    const int code = failure->code;
    const bool is_passing = code == RF_EUNAVAILABLE || code == -ETIMEDOUT || code == RF_ENOTFOUND ||
                            (code == -ENOSPC && !job->is_etcd_full);
    job->is_etcd_full |= code == -ENOSPC && strstr(failure->text, "space exceeded") != NULL;
    if (is_passing && ++job->failures_count < FAILURES_MAX) {
        move(job, RF_ETCD_JOB_READY);
    } else {
        fail(job, failure->text,
             code == RF_EDENIED ? "grant the registry's user readwrite on the prefix"
                                : "retry on another registry");
    }
}

static void sync_to(struct rf_etcd_job *job, int64_t revision)
{
    job->revision = revision;
    move(job, RF_ETCD_JOB_SYNCING);
}

static void on_renewed(void *context, struct rf_etcd_renewal *renewal, int64_t revision,
                       const struct rf_error *failure)
{
    const struct rf_etcd_jobs *jobs = context;
    struct rf_etcd_job *job = RF_CONTAINER(renewal, struct rf_etcd_job, renewal);
    if (failure != NULL && failure->code != RF_ENOTFOUND) {
        take_failure(job, failure);
        return;
    }
    job->is_renewed = failure == NULL;
    job->dead_lease = failure != NULL ? renewal->lease : 0;
    /* A PUT must also replace the fields that another registry has just written. */
    job->is_verified = job->task != RF_ETCD_TASK_ORDER || job->order.lease.op == RF_LEASE_RENEW ||
                       revision <= rf_etcd_store_revision(jobs->view->store);
    move(job, RF_ETCD_JOB_READY);
}

static void on_granted(void *context, const void *response, const struct rf_error *failure)
{
    (void)response;
    struct rf_etcd_job *job = context;
    if (failure != NULL) {
        job->granted[job->granting] = 0;
        take_failure(job, failure);
    } else {
        move(job, RF_ETCD_JOB_READY);
    }
}

static void on_committed(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_job *job = context;
    const Etcd__TxnResponse *response = message;
    if (failure == NULL && !response->succeeded) {
        sync_to(job, job->revision + 1);
        return;
    }
    if (job->writes) { /* after a failure too, keys may have these leases */
        memset(job->granted, 0, sizeof(job->granted));
    }
    if (failure != NULL) {
        take_failure(job, failure);
    } else if (!job->writes) {
        succeed(job);
    } else {
        for (size_t i = 0; i < job->unused_count; i++) {
            revoke_unused(job->jobs, job->unused[i]);
        }
        job->is_committed = job->result.is_changed = true;
        job->wait.revision = response->header != NULL ? response->header->revision : 0;
        sync_to(job, job->wait.revision);
    }
}

static void on_revoked(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_job *job = context;
    const Etcd__RevokeResponse *response = message;
    if (failure != NULL && failure->code != RF_ENOTFOUND) {
        take_failure(job, failure);
        return;
    }
    job->result.is_changed = true;
    job->wait.revision =
        failure == NULL && response->header != NULL ? response->header->revision : 0;
    sync_to(job, job->revision + 1);
}

/* ---- calls ---- */

static void await(struct rf_etcd_job *job, bool is_started)
{
    if (is_started) {
        move(job, RF_ETCD_JOB_CALLING);
    } else {
        fail(job, "out of memory", "retry on another registry");
    }
}

/* Returns false if the job has all leases that the plan asks for, and no others. */
static bool grant_next(struct rf_etcd_job *job, const struct rf_etcd_plan *plan)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    for (int grant = 0; grant < RF_ETCD_GRANTS_COUNT; grant++) {
        if (job->granted[grant] != 0 && job->granted_s[grant] != plan->grants_s[grant]) {
            revoke_unused(jobs, job->granted[grant]);
            job->granted[grant] = 0;
        }
        if (job->granted[grant] == 0 && plan->grants_s[grant] != 0) {
            Etcd__GrantRequest request = ETCD__GRANT_REQUEST__INIT;
            request.id = job->granted[grant] = RF_ETCD_LEASE_ID(rf_random_next(&jobs->random));
            request.ttl = job->granted_s[grant] = plan->grants_s[grant];
            job->granting = grant;
            job->deadline_ns += job->is_extended ? 0 : EXTENSION_MS * RF_MS;
            job->is_extended = true;
            await(job, rf_etcd_call_start(jobs->view->client, RF_ETCD_GRANT, &request.base,
                                          CALL_TIMEOUT_MS, on_granted, job) != NULL);
            return true;
        }
    }
    return false;
}

/* When its quota is full, etcd refuses grants and transactions, but still renews and revokes. */
static void advance_without_room(struct rf_etcd_job *job, const struct rf_etcd_plan *plan)
{
    const bool only_ends =
        job->task == RF_ETCD_TASK_ORDER && job->order.lease.op == RF_LEASE_DELETE;
    if (plan->revocable != 0) {
        Etcd__RevokeRequest request = ETCD__REVOKE_REQUEST__INIT;
        request.id = plan->revocable;
        await(job, rf_etcd_call_start(job->jobs->view->client, RF_ETCD_REVOKE, &request.base,
                                      CALL_TIMEOUT_MS, on_revoked, job) != NULL);
    } else if (!job->writes || only_ends) {
        succeed(job);
    } else {
        fail(job, "its database has reached its quota",
             "compact and defragment it, then run etcdctl alarm disarm");
    }
}

/* Returns false if the job is refused. */
static bool make_plan(struct rf_etcd_job *job, struct rf_etcd_plan *plan)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    *plan = (struct rf_etcd_plan){.store = jobs->view->store,
                                  .group = job->order.lease.group,
                                  .id = job->order.lease.id,
                                  .now_ms = rf_clock_wall_ns() / RF_MS,
                                  .dead_lease = job->dead_lease};
    job->outcome.code = jobs->plan(jobs, job, plan);
    job->result.instance = plan->result.instance;
    job->result.ttl_s = plan->result.ttl_s;
    job->writes = rf_etcd_plan_writes(plan);
    job->revision = rf_etcd_store_revision(plan->store);
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT && job->order.lease.op != RF_LEASE_RENEW;
         kind++) {
        const struct rf_etcd_entry *read = plan->steps[kind].before;
        if (read != NULL && read->mod_revision > job->wait.revision) {
            job->wait.revision = read->mod_revision; /* a repeated write waits as the first did */
        }
    }
    return job->outcome.code == 0 || plan->result.instance != 0;
}

static void advance(struct rf_etcd_job *job)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    struct rf_etcd_plan plan;
    if (!make_plan(job, &plan)) {
        finish(job);
    } else if (plan.renewal != 0 && (!job->is_renewed || job->renewal.lease != plan.renewal)) {
        job->renewal.lease = plan.renewal;
        job->is_renewed = false;
        await(job, rf_etcd_renewals_add(&jobs->renewals, &job->renewal) == 0);
    } else if (!job->writes && (job->is_verified || job->task != RF_ETCD_TASK_ORDER)) {
        succeed(job);
    } else if (!activate(job)) {
        move(job, RF_ETCD_JOB_QUEUED);
    } else if (job->is_etcd_full) {
        advance_without_room(job, &plan);
    } else if (!grant_next(job, &plan)) {
        job->unused_count = rf_etcd_plan_unused_leases(&plan, job->unused);
        await(job, rf_etcd_commit(jobs->view, &plan, job->granted, CALL_TIMEOUT_MS, on_committed,
                                  job) != NULL);
    }
}

/* ---- a turn ---- */

/* Returns the earliest deadline of those that still wait. */
static uint64_t review(struct rf_etcd_jobs *jobs, enum rf_etcd_job_state state, uint64_t now_ns)
{
    const struct rf_etcd_view *view = jobs->view;
    uint64_t next_ns = UINT64_MAX;
    struct rf_etcd_job *next;
    for (struct rf_etcd_job *job = first(jobs, state); job != NULL; job = next) {
        next = RF_LIST_NEXT(job, struct rf_etcd_job, link);
        const bool is_over =
            now_ns >= job->deadline_ns ||
            (state == RF_ETCD_JOB_SHOWING
                 ? rf_etcd_source_shows(view->source, job->order.lease.group, &job->wait)
                 : rf_etcd_store_revision(view->store) >= job->revision);
        if (!is_over) {
            next_ns = rf_earlier(next_ns, job->deadline_ns);
        } else if (state == RF_ETCD_JOB_SHOWING) {
            finish(job);
        } else if (job->is_committed) {
            succeed(job);
        } else {
            move(job, RF_ETCD_JOB_READY);
        }
    }
    return next_ns;
}

uint64_t rf_etcd_jobs_run(struct rf_etcd_jobs *jobs, const struct rf_etcd_view *view)
{
    const uint64_t now_ns = rf_clock_ns();
    if (jobs->view == NULL) {
        jobs->view = view;
        jobs->random.state = rf_random_seed();
        jobs->renewals = (struct rf_etcd_renewals){
            .client = view->client, .callback = on_renewed, .context = jobs};
    }
    jobs->away_ns = view->is_current ? 0 : jobs->away_ns != 0 ? jobs->away_ns : now_ns;
    const uint64_t give_up_ns = jobs->away_ns + AWAY_WAIT_MS * RF_MS;
    const bool is_waiting = !view->is_current && now_ns < give_up_ns;
    uint64_t next_ns = review(jobs, RF_ETCD_JOB_SYNCING, now_ns);
    for (struct rf_etcd_job *job; !is_waiting && (job = first(jobs, RF_ETCD_JOB_READY)) != NULL;) {
        if (job->order.write != NULL && !job->is_active && !job->is_renewed &&
            rf_pending_write_is_abandoned(job->order.write)) {
            job->result = (struct rf_lease_result){0};
            job->outcome.code = -ECANCELED;
            finish(job);
        } else if (!view->is_current) {
            fail(job, "this registry has no connection to it", "retry on another registry");
        } else if (now_ns >= job->deadline_ns) {
            fail(job, "it is overloaded", "retry later");
        } else {
            advance(job);
        }
    }
    next_ns = rf_earlier(next_ns, review(jobs, RF_ETCD_JOB_SHOWING, now_ns));
    next_ns = rf_earlier(next_ns, rf_etcd_renewals_run(&jobs->renewals, now_ns));
    return rf_earlier(next_ns, is_waiting ? give_up_ns : UINT64_MAX);
}

void rf_etcd_jobs_fini(struct rf_etcd_jobs *jobs)
{
    for (int state = 0; state < RF_ETCD_JOB_STATES_COUNT; state++) {
        for (struct rf_etcd_job *job; (job = first(jobs, (enum rf_etcd_job_state)state)) != NULL;) {
            rf_list_remove(&jobs->lists[state], &job->link);
            job->result = (struct rf_lease_result){0};
            (void)rf_error_set(&job->outcome, -ESHUTDOWN, "this registry is shutting down");
            jobs->finish(jobs, job);
        }
    }
    rf_hash_table_fini(&jobs->last_by_name);
}
