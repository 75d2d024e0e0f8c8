/* SPDX-License-Identifier: MIT
 *
 * A "job" performs one write to etcd (jobs.h). Its "plan" lists the changes to the etcd keys
 * (plan.h). The plan is computed from the "store", this registry's copy of those keys.
 *
 * Until a job's transaction has succeeded, the job is planned again after every response from etcd.
 * Each plan uses the current store and the results of the job's earlier calls. So the same code
 * handles a conflict, an expired etcd lease and a call with an unknown outcome.
 */
#include "net/source/etcd/lease/jobs.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "net/source/etcd/lease/commit.h"

/* JOB_TIMEOUT_MS, EXTENSION_MS, CALL_TIMEOUT_MS and SHOW_WAIT_MS must add up to less than
 * RF_WRITE_TIMEOUT_MS, the time for which a client's request waits for its write. */
/* A job's initial deadline is this long after its creation. After its deadline, a job is not
 * planned again. */
constexpr int JOB_TIMEOUT_MS = 4000;
/* A job's deadline is extended by this time when the job first requests an etcd lease. Under
 * overload, this lets started jobs complete instead of failing halfway. */
constexpr int EXTENSION_MS = 1000;
constexpr int CALL_TIMEOUT_MS = 3000;
/* How long a job waits for lookups to show its write. It must exceed RF_ETCD_SEAL_WAIT_MS, the
 * longest time for which a change waits for its fencing token before it is published. */
constexpr int SHOW_WAIT_MS = 1500;
/* If the watch on etcd goes down, jobs wait this long for it to recover before they fail. */
constexpr int AWAY_WAIT_MS = 1000;
constexpr int FAILURES_MAX = 8;
/* No job becomes active while this many etcd leases are being requested or revoked. That leaves
 * calls for the transactions of jobs and of seals. */
constexpr int LEASE_CALLS_MAX = RF_ETCD_CALLS_MAX - 2 * RF_ETCD_BATCH_CALLS_MAX;
/* At most this many unused etcd leases are being revoked at a time. Further unused etcd leases
 * are left to expire. */
constexpr int REVOCATIONS_MAX = 1024;
constexpr int WARNING_INTERVAL_S = 10;

struct rf_etcd_job *rf_etcd_job_new(enum rf_etcd_task task, const struct rf_lease_order *order)
{
    struct rf_etcd_job *job = malloc(sizeof(*job) + rf_lease_request_texts_size(&order->request) +
                                     rf_text_size(order->token));
    if (job == nullptr) {
        return nullptr;
    }
    *job = (struct rf_etcd_job){
        .task = task, .order = *order, .deadline_ns = rf_clock_ns() + JOB_TIMEOUT_MS * RF_MS};
    char *at = job->texts;
    struct rf_lease_request *request = &job->order.request;
    rf_lease_request_put(request, &at);
    job->order.token = rf_text_put(&at, order->token);
    job->group = rf_lease_request_group(request);
    job->id = request->op == RF_LEASE_MARK ? rf_mark_subject(&request->mark, job->subject)
                                           : request->lease.member.id;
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
    job->hash = hash;
    job->state = RF_ETCD_JOB_READY;
    struct rf_hash_table_link *last = rf_hash_table_find(&jobs->last_by_name, hash);
    if (last != nullptr) {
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

/* Activates the oldest job in RF_ETCD_JOB_QUEUED, if there is room for it. */
static void activate_next(struct rf_etcd_jobs *jobs)
{
    struct rf_etcd_job *job = first(jobs, RF_ETCD_JOB_QUEUED);
    if (job == nullptr || jobs->active_count == RF_ETCD_JOBS_ACTIVE_MAX ||
        jobs->grants_count + jobs->revocations_count >= LEASE_CALLS_MAX) {
        return;
    }
    jobs->active[jobs->active_count++] = job;
    job->is_active = true;
    if (job->order.write == nullptr) {
        /* No client waits for this job or would repeat it, so its time in the queue does not
         * count. Otherwise, when many members crash at once, some would stay for their TTL. */
        job->deadline_ns = rf_clock_ns() + JOB_TIMEOUT_MS * RF_MS;
    }
    move(job, RF_ETCD_JOB_READY);
}

/* Unblocks the jobs that wait for `job`: the next job of the same member, and the queued ones. */
static void make_way(struct rf_etcd_job *job)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    if (job->successor != nullptr) {
        move(job->successor, RF_ETCD_JOB_READY);
    } else if (job->is_in_order) {
        rf_hash_table_remove(&jobs->last_by_name, &job->by_name);
    }
    job->successor = nullptr;
    job->is_in_order = false;
    for (size_t i = 0; job->is_active; i++) {
        if (jobs->active[i] == job) {
            jobs->active[i] = jobs->active[--jobs->active_count];
            job->is_active = false;
        }
    }
}

static void on_revoked_unused(void *context, const void *response, const struct rf_error *failure)
{
    (void)response, (void)failure;
    ((struct rf_etcd_jobs *)context)->revocations_count--;
}

/* Revokes an etcd lease that has no keys. This only saves memory in etcd, since the etcd lease
 * would expire anyway. */
static void revoke_unused(struct rf_etcd_jobs *jobs, int64_t lease)
{
    Etcd__RevokeRequest request = ETCD__REVOKE_REQUEST__INIT;
    request.id = lease;
    if (lease != 0 && jobs->revocations_count < REVOCATIONS_MAX) {
        jobs->revocations_count++;
        (void)rf_etcd_call_start(jobs->view->client, RF_ETCD_REVOKE, &request.base, CALL_TIMEOUT_MS,
                                 on_revoked_unused, jobs);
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

/* A client gets RF_EUNAVAILABLE for every failure of etcd, since its request was not at fault. */
static void fail(struct rf_etcd_job *job, const char *reason, const char *remedy)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    if (job->had_conflict) { /* keys may use the etcd leases: see forget_used_leases */
        memset(job->granted, 0, sizeof(job->granted));
    }
    job->result = (struct rf_lease_result){};
    (void)rf_error_set(&job->outcome, RF_EUNAVAILABLE, "cannot write to etcd: %s; %s", reason,
                       remedy);
    if (rf_log_admit(&jobs->failure_log, rf_clock_ns(), 1, WARNING_INTERVAL_S)) {
        rf_log(&jobs->log, RF_LOG_WARN, "etcd_write_failed group=%s id=%s error=\"%s\" text=\"%s\"",
               RF_QUOTED(job->group), RF_QUOTED(job->id), reason, remedy);
    }
    finish(job);
}

/* Finishes a job successfully. If a client is waiting and `wait.revision` is set, the job first
 * waits up to SHOW_WAIT_MS for lookups to show that revision, so that the client can read its own
 * write. */
static void succeed(struct rf_etcd_job *job)
{
    if (job->order.write == nullptr || job->wait.revision == 0) {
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
    job->is_etcd_full |= rf_etcd_is_quota_refusal(failure);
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
    if (failure != nullptr && failure->code != RF_ENOTFOUND) {
        take_failure(job, failure);
        return;
    }
    job->is_renewed = failure == nullptr;
    job->dead_lease = failure != nullptr ? renewal->lease : 0;
    /* A PUT may seem to change nothing only because the store lags: another registry may just have
     * written different fields. `revision` is etcd's revision at the renewal. So a PUT may skip its
     * transaction only if the store has reached `revision`. */
    job->is_verified = revision <= rf_etcd_store_revision(jobs->view->store);
    move(job, RF_ETCD_JOB_READY);
}

static void on_granted(void *context, const void *, const struct rf_error *failure)
{
    struct rf_etcd_job *job = context;
    job->jobs->grants_count--;
    if (failure != nullptr) {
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
    if (failure == nullptr && !response->succeeded) {
        job->had_conflict = true;
        sync_to(job, job->revision + 1);
        return;
    }
    /* Forget the granted etcd leases, so that finish() does not revoke them. Keys may use them now,
     * because even a failed call may have taken effect. */
    if (job->writes) {
        memset(job->granted, 0, sizeof(job->granted));
    }
    if (failure != nullptr) {
        take_failure(job, failure);
    } else if (!job->writes) {
        succeed(job);
    } else {
        for (size_t i = 0; i < job->unused_count; i++) {
            revoke_unused(job->jobs, job->unused[i]);
        }
        job->is_committed = job->result.is_changed = true;
        job->wait.revision = response->header != nullptr ? response->header->revision : 0;
        sync_to(job, job->wait.revision);
    }
}

static void on_revoked(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_job *job = context;
    const Etcd__RevokeResponse *response = message;
    if (failure != nullptr && failure->code != RF_ENOTFOUND) {
        take_failure(job, failure);
        return;
    }
    job->result.is_changed = true;
    job->wait.revision =
        failure == nullptr && response->header != nullptr ? response->header->revision : 0;
    sync_to(job, job->revision + 1);
}

/* ---- calls ---- */

static void call(struct rf_etcd_job *job, enum rf_etcd_method method,
                 const ProtobufCMessage *request, rf_etcd_callback *callback)
{
    (void)rf_etcd_call_start(job->jobs->view->client, method, request, CALL_TIMEOUT_MS, callback,
                             job);
    move(job, RF_ETCD_JOB_CALLING);
}

/* Requests the next etcd lease that the plan needs. Returns false if the job has all of them. */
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
            jobs->grants_count++;
            call(job, RF_ETCD_GRANT, &request.base, on_granted);
            return true;
        }
    }
    return false;
}

/* Advances a job while etcd's database is full. etcd then refuses grants and transactions, but
 * still renews and revokes etcd leases. So a key can still be deleted by revoking its etcd
 * lease. */
static void advance_without_room(struct rf_etcd_job *job, const struct rf_etcd_plan *plan)
{
    const bool only_ends =
        job->task == RF_ETCD_TASK_ORDER && job->order.request.op == RF_LEASE_DELETE;
    if (plan->revocable != 0) {
        Etcd__RevokeRequest request = ETCD__REVOKE_REQUEST__INIT;
        request.id = plan->revocable;
        call(job, RF_ETCD_REVOKE, &request.base, on_revoked);
    } else if (!job->writes || only_ends || plan->is_renewal) {
        succeed(job);
    } else {
        fail(job, "its database has reached its quota",
             "compact and defragment it, then run etcdctl alarm disarm");
    }
}

/* libcurl repeats a call whose reused connection has broken. If the first attempt took effect, the
 * job sees only a conflict, although a key has its new etcd lease. That lease must not be revoked.
 */
static void forget_used_leases(struct rf_etcd_job *job, const struct rf_etcd_plan *plan)
{
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        const struct rf_etcd_entry *read = plan->steps[kind].before;
        for (int grant = 0; read != nullptr && grant < RF_ETCD_GRANTS_COUNT; grant++) {
            if (job->granted[grant] == read->lease) {
                job->granted[grant] = 0;
            }
        }
    }
}

/* Plans the job from the current store. Returns false if the job must end at once, with the error
 * in `job->outcome`. */
static bool make_plan(struct rf_etcd_job *job, struct rf_etcd_plan *plan)
{
    struct rf_etcd_jobs *jobs = job->jobs;
    *plan = (struct rf_etcd_plan){.store = jobs->view->store,
                                  .group = job->group,
                                  .id = job->id,
                                  .now_ms = rf_clock_wall_ns() / RF_MS,
                                  .dead_lease = job->dead_lease};
    const struct rf_etcd_hold *hold = jobs->view->find_hold(jobs->view->source, plan->group);
    const struct rf_etcd_kept *kept = hold != nullptr ? rf_etcd_hold_find(hold, plan->id) : nullptr;
    plan->kept = kept != nullptr && kept->lease.member.instance != 0 ? &kept->lease : nullptr;
    plan->has_unknown_members = hold != nullptr && hold->unknown_count > 0;
    job->outcome.code = jobs->plan(jobs, job, plan);
    forget_used_leases(job, plan);
    job->result.instance = plan->result.instance;
    job->result.ttl_s = plan->result.ttl_s;
    job->writes = rf_etcd_plan_writes(plan);
    job->revision = rf_etcd_store_revision(plan->store);
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT && !plan->follows; kind++) {
        const struct rf_etcd_entry *read = plan->steps[kind].before;
        if (read != nullptr && read->mod_revision > job->wait.revision) {
            /* If a client repeats a write, the plan changes nothing, but lookups may not show the
             * first write yet. So the job waits until lookups show the newest key that the plan has
             * read. */
            job->wait.revision = read->mod_revision;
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
        rf_etcd_renewals_add(&jobs->renewals, &job->renewal);
        move(job, RF_ETCD_JOB_CALLING);
    } else if (!job->writes &&
               (job->is_verified || plan.follows || job->task != RF_ETCD_TASK_ORDER)) {
        succeed(job);
    } else if (!job->is_active) {
        move(job, RF_ETCD_JOB_QUEUED);
    } else if (job->is_etcd_full) {
        advance_without_room(job, &plan);
    } else if (!grant_next(job, &plan)) {
        job->unused_count = rf_etcd_plan_unused_leases(&plan, job->unused);
        rf_etcd_commit(jobs->view, &plan, job->granted, &jobs->batcher, job->hash, on_committed,
                       job);
        move(job, RF_ETCD_JOB_CALLING);
    }
}

/* ---- the event loop ---- */

/* Checks the jobs in `state`, which is RF_ETCD_JOB_SYNCING or RF_ETCD_JOB_SHOWING. A job moves on
 * if the revision that it waits for has arrived, or if its deadline has passed. Returns the
 * earliest deadline of the jobs that keep waiting. */
static uint64_t review(struct rf_etcd_jobs *jobs, enum rf_etcd_job_state state, uint64_t now_ns)
{
    const struct rf_etcd_view *view = jobs->view;
    uint64_t next_ns = UINT64_MAX;
    struct rf_etcd_job *next;
    for (struct rf_etcd_job *job = first(jobs, state); job != nullptr; job = next) {
        next = RF_LIST_NEXT(job, struct rf_etcd_job, link);
        const bool is_over =
            now_ns >= job->deadline_ns ||
            (state == RF_ETCD_JOB_SHOWING ? view->shows(view->source, job->group, &job->wait)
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

/* Queued jobs come last, because the others may still request etcd leases. */
static struct rf_etcd_job *next_ready(struct rf_etcd_jobs *jobs)
{
    if (first(jobs, RF_ETCD_JOB_READY) == nullptr) {
        activate_next(jobs);
    }
    return first(jobs, RF_ETCD_JOB_READY);
}

uint64_t rf_etcd_jobs_run(struct rf_etcd_jobs *jobs, const struct rf_etcd_view *view)
{
    const uint64_t now_ns = rf_clock_ns();
    if (jobs->view == nullptr) {
        jobs->view = view;
        jobs->random.state = rf_random_seed();
        jobs->renewals = (struct rf_etcd_renewals){
            .client = view->client, .callback = on_renewed, .context = jobs};
        jobs->batcher = (struct rf_etcd_batcher){.client = view->client,
                                                 .timeout_ms = CALL_TIMEOUT_MS,
                                                 .operations_max = RF_ETCD_OPERATIONS_MAX};
    }
    jobs->away_ns = view->is_current ? 0 : jobs->away_ns != 0 ? jobs->away_ns : now_ns;
    const uint64_t give_up_ns = jobs->away_ns + AWAY_WAIT_MS * RF_MS;
    const bool is_waiting = !view->is_current && now_ns < give_up_ns;
    uint64_t next_ns = review(jobs, RF_ETCD_JOB_SYNCING, now_ns);
    for (struct rf_etcd_job *job; !is_waiting && (job = next_ready(jobs)) != nullptr;) {
        if (job->order.write != nullptr && !job->is_active && !job->is_renewed &&
            rf_pending_write_is_abandoned(job->order.write)) {
            job->result = (struct rf_lease_result){};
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
    next_ns = rf_earlier(next_ns, rf_etcd_batcher_run(&jobs->batcher, now_ns));
    return rf_earlier(next_ns, is_waiting ? give_up_ns : UINT64_MAX);
}

void rf_etcd_jobs_fini(struct rf_etcd_jobs *jobs)
{
    for (int state = 0; state < RF_ETCD_JOB_STATES_COUNT; state++) {
        for (struct rf_etcd_job *job;
             (job = first(jobs, (enum rf_etcd_job_state)state)) != nullptr;) {
            rf_list_remove(&jobs->lists[state], &job->link);
            job->result = (struct rf_lease_result){};
            (void)rf_error_set(&job->outcome, -ESHUTDOWN, "this registry is shutting down");
            jobs->finish(jobs, job);
        }
    }
    rf_etcd_batcher_fini(&jobs->batcher);
    rf_hash_table_fini(&jobs->last_by_name);
}
