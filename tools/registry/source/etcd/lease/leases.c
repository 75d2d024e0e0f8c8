/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/etcd/lease/leases.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "tools/registry/source/etcd/lease/jobs.h"
#include "tools/registry/source/etcd/lease/ledger.h"
#include "tools/registry/source/lease/state/rules.h"
#include "tools/registry/source/lease/writes.h"

enum {
    RECORD_JOBS_MAX = RF_ETCD_JOBS_ACTIVE_MAX / 2, /* an outage of members must not delay clients */
    RECORD_RETRY_MS = 1000,
    PRESENCE_TTL_S = 5, /* then the other registries take over this one's checks */
    PRESENCE_INTERVAL_MS = 1250,
    MARKS_INTERVAL_S = 3600,
    RENEWED_SLOTS_COUNT = 4096,
};

struct rf_etcd_leases {
    struct rf_lease_backend backend;
    struct rf_etcd_writer writer;

    /* Guarded by the shared lock. */
    struct rf_etcd_ledger ledger;
    struct rf_list submitted; /* jobs */
    bool is_running;
    /* The latest renewals, by their member's hash. One voids the probe of an earlier close. */
    struct {
        uint64_t hash, boot_ns;
    } renewed[RENEWED_SLOTS_COUNT];

    /* The etcd thread's. */
    struct rf_etcd_jobs jobs;
    struct rf_reader reader;
    char output[RF_OUTPUT_SIZE_MAX + 1]; /* for the current plan */
    size_t record_jobs_count;
    uint64_t records_ns, presence_ns, marks_ns; /* when such jobs may start next */
};

static struct rf_etcd_leases *of_backend(struct rf_lease_backend *backend)
{
    return RF_CONTAINER(backend, struct rf_etcd_leases, backend);
}

/* Unlike rf_lease_lock, this does not advance the embedded state machine. */
static void lock(const struct rf_etcd_leases *self)
{
    (void)pthread_mutex_lock(&self->backend.shared->mutex); /* this thread does not hold it */
}

static void unlock(const struct rf_etcd_leases *self)
{
    rf_lease_unlock(self->backend.shared);
}

static void wake(const struct rf_etcd_leases *self)
{
    (void)eventfd_write(self->writer.fd, 1); /* fails only if it is readable already */
}

/* ---- the backend ---- */

static void submit(struct rf_lease_backend *backend, const struct rf_lease_order *order)
{
    struct rf_etcd_leases *self = of_backend(backend);
    const enum rf_lease_op op = order->lease.op;
    const uint64_t hash = rf_etcd_ledger_hash(&self->ledger, order->lease.group, order->lease.id);
    __typeof__(self->renewed[0]) *renewed = &self->renewed[hash % RENEWED_SLOTS_COUNT];
    if (op == RF_LEASE_PUT || op == RF_LEASE_RENEW) {
        renewed->hash = hash;
        renewed->boot_ns = rf_clock_boot_ns();
    } else if (op == RF_LEASE_CLOSED && renewed->hash == hash &&
               renewed->boot_ns > order->closed_ns) {
        return;
    }
    struct rf_etcd_job *job = self->is_running ? rf_etcd_job_new(RF_ETCD_TASK_ORDER, order) : NULL;
    if (job != NULL) {
        if (self->submitted.first == NULL) {
            wake(self);
        }
        rf_list_append(&self->submitted, &job->link);
    } else if (order->write != NULL) {
        (void)rf_error_set(&order->write->result, -ENOMEM,
                           "this registry is out of memory or shutting down; retry on another");
        rf_pending_write_complete(order->write);
    }
}

static size_t revoke_leases(struct rf_lease_backend *backend,
                            bool (*is_revoked)(void *context, const struct rf_lease_request *lease),
                            void *context)
{
    wake(of_backend(backend));
    return rf_etcd_ledger_revoke(&of_backend(backend)->ledger, NULL, is_revoked, context);
}

static void visit_checks(struct rf_lease_backend *backend, rf_leases_visit_check *visit,
                         void *context)
{
    rf_etcd_ledger_visit_checks(&of_backend(backend)->ledger, visit, context);
}

static int report_check(struct rf_lease_backend *backend, const struct rf_lease_request *lease,
                        const struct rf_lease_check_result *result)
{
    wake(of_backend(backend));
    rf_etcd_ledger_report(&of_backend(backend)->ledger, lease, result);
    return 0;
}

/* ---- plans, with the limits that apply to them ---- */

/* The caller holds the lock. */
static const struct rf_lease_charge *charge_of(const struct rf_etcd_leases *self,
                                               const struct rf_lease_request *lease)
{
    static const struct rf_lease_charge none;
    const struct rf_etcd_record *record =
        rf_etcd_ledger_find(&self->ledger, lease->group, lease->id);
    return record != NULL ? &record->charge : &none;
}

/* The active jobs count too, as far as the store does not show them yet. */
static int check_quota(struct rf_etcd_leases *self, struct rf_etcd_job *job,
                       const struct rf_etcd_plan *plan)
{
    const struct rf_lease_request *lease = &job->order.lease;
    lock(self);
    struct rf_lease_usage usage =
        rf_lease_usage_of(&self->ledger.accounts, charge_of(self, lease), plan->known, lease);
    for (size_t i = 0; i < self->jobs.active_count; i++) {
        const struct rf_etcd_job *other = self->jobs.active[i];
        if (other != job && other->is_growing &&
            strcmp(other->order.lease.token, lease->token) == 0) {
            const struct rf_lease_charge *shown = charge_of(self, &other->order.lease);
            usage.members_count += shown->account == NULL || shown->is_departed;
            usage.points += other->points > shown->points ? other->points - shown->points : 0;
        }
    }
    unlock(self);
    job->is_growing = usage.is_growing;
    job->points = usage.requested_points;
    return rf_lease_check_quota(&usage, lease->token, job->order.quota, &job->outcome);
}

static int plan_put(struct rf_etcd_leases *self, struct rf_etcd_job *job, struct rf_etcd_plan *plan)
{
    const int code = rf_etcd_plan_put(plan, &job->order.lease, &job->outcome);
    if (!rf_etcd_plan_writes(plan)) {
        return code;
    }
    int refusal = job->order.lease.token != NULL ? check_quota(self, job, plan) : 0;
    if (refusal == 0 && plan->needs_admission && job->order.refusal.code != 0) {
        job->outcome = job->order.refusal;
        refusal = job->outcome.code;
    }
    plan->result.instance = refusal < 0 ? 0 : plan->result.instance;
    return refusal < 0 ? refusal : code;
}

/* Only the etcd thread changes the counts, so it reads them without the lock. */
static bool exceeds(const struct rf_etcd_leases *self, const struct rf_etcd_plan *plan,
                    enum rf_etcd_kind kind, size_t count_max)
{
    return plan->steps[kind].action == RF_ETCD_PUT && plan->steps[kind].before == NULL &&
           self->ledger.keys_counts[kind] >= count_max;
}

static bool is_marked(const void *store, const char *group, const char *id)
{
    return rf_etcd_store_find(store, RF_ETCD_DRAIN, group, id) != NULL;
}

static int plan_drain(struct rf_etcd_leases *self, struct rf_etcd_job *job,
                      struct rf_etcd_plan *plan)
{
    const struct rf_lease_request *request = &job->order.lease;
    rf_etcd_plan_drain(plan, request);
    if (exceeds(self, plan, RF_ETCD_DRAIN, RF_DRAINS_MAX)) {
        return rf_lease_fail_drains(&job->outcome);
    }
    if (request->is_forced || job->result.is_changed) {
        return 0;
    }
    const int code = rf_lease_drains_check(rf_catalog_of(rf_reader_enter(&self->reader)),
                                           &(struct rf_drain_marks){is_marked, plan->store},
                                           request, &job->outcome);
    rf_reader_leave(&self->reader);
    return code;
}

static int plan_order(struct rf_etcd_leases *self, struct rf_etcd_job *job,
                      struct rf_etcd_plan *plan)
{
    const struct rf_lease_request *request = &job->order.lease;
    switch (request->op) {
    case RF_LEASE_PUT:
    case RF_LEASE_RENEW:
        return plan_put(self, job, plan);
    case RF_LEASE_DELETE:
        rf_etcd_plan_delete(plan, request);
        return plan->revocable == 0 && exceeds(self, plan, RF_ETCD_ENDED, RF_LEASES_TOMBSTONES_MAX)
                   ? rf_lease_fail_tombstones(request, &job->outcome)
                   : 0;
    case RF_LEASE_CLOSED:
        rf_etcd_plan_refused(plan, request);
        return 0;
    default:
        return plan_drain(self, job, plan);
    }
}

static int plan_job(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job, struct rf_etcd_plan *plan)
{
    struct rf_etcd_leases *self = RF_CONTAINER(jobs, struct rf_etcd_leases, jobs);
    if (job->task == RF_ETCD_TASK_ORDER) {
        return plan_order(self, job, plan);
    }
    if (job->task == RF_ETCD_TASK_PRESENCE) {
        rf_etcd_plan_keep_alive(plan, RF_ETCD_REGISTRY, PRESENCE_TTL_S);
    } else if (job->task == RF_ETCD_TASK_MARK) {
        rf_etcd_plan_keep_alive(plan, RF_ETCD_DRAIN, 0);
    } else {
        lock(self);
        const struct rf_etcd_record *record =
            rf_etcd_ledger_find(&self->ledger, plan->group, plan->id);
        if (record != NULL) {
            rf_etcd_record_plan(&self->ledger, record, plan, self->output);
        }
        unlock(self);
    }
    return 0;
}

/* ---- the end of a job ---- */

static bool has_token(void *token, const struct rf_lease_request *lease)
{
    return rf_text_is_equal(token, lease->token);
}

static void finish_job(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job)
{
    struct rf_etcd_leases *self = RF_CONTAINER(jobs, struct rf_etcd_leases, jobs);
    const struct rf_lease_request *lease = &job->order.lease;
    struct rf_pending_write *write = job->order.write;
    lock(self);
    struct rf_etcd_record *record = rf_etcd_ledger_find(&self->ledger, lease->group, lease->id);
    if (write != NULL) {
        write->result = job->outcome;
        write->lease_result = job->result;
        write->lease_result.is_confirmed = true;
        if (!rf_lease_writes_conclude(self->backend.writes, &job->order) && record != NULL) {
            (void)rf_etcd_ledger_revoke(&self->ledger, record, has_token, (char *)lease->token);
            wake(self);
        }
    } else if (job->task == RF_ETCD_TASK_RECORD) {
        self->record_jobs_count--;
        if (job->outcome.code < 0 && record != NULL) {
            self->records_ns = rf_clock_ns() + RECORD_RETRY_MS * RF_MS;
            rf_etcd_ledger_queue(&self->ledger, record, RF_ETCD_DUE, true);
        }
        wake(self);
    }
    unlock(self);
    if (write != NULL) {
        rf_pending_write_complete(write);
    }
    free(job);
}

/* ---- the writer ---- */

/* Returns false if out of memory. */
static bool add_job(struct rf_etcd_leases *self, enum rf_etcd_task task, const char *group,
                    const char *id)
{
    struct rf_etcd_job *job =
        rf_etcd_job_new(task, &(struct rf_lease_order){.lease = {.group = group, .id = id}});
    if (job != NULL) {
        rf_etcd_jobs_add(&self->jobs, job, rf_etcd_ledger_hash(&self->ledger, group, id));
    }
    return job != NULL;
}

/* The caller holds the lock. The drains of a group run in order, to leave a member in its ring. */
static void take_submitted(struct rf_etcd_leases *self)
{
    struct rf_etcd_job *job;
    while ((job = RF_LIST_FIRST(&self->submitted, struct rf_etcd_job, link)) != NULL) {
        const struct rf_lease_request *lease = &job->order.lease;
        rf_list_remove(&self->submitted, &job->link);
        rf_etcd_jobs_add(&self->jobs, job,
                         rf_etcd_ledger_hash(&self->ledger, lease->group,
                                             rf_lease_op_is_drain(lease->op) ? "" : lease->id));
    }
}

/* The caller holds the lock. Returns the latest time for the next call. */
static uint64_t add_own_jobs(struct rf_etcd_leases *self, uint64_t now_ns)
{
    struct rf_etcd_ledger *ledger = &self->ledger;
    const bool has_checks = rf_etcd_ledger_first(ledger, RF_ETCD_CHECKED) != NULL;
    if (has_checks && now_ns >= self->presence_ns) {
        self->presence_ns = now_ns + PRESENCE_INTERVAL_MS * RF_MS;
        (void)add_job(self, RF_ETCD_TASK_PRESENCE, RF_ETCD_CHECKERS, ledger->registry);
    }
    struct rf_etcd_record *record;
    while (now_ns >= self->records_ns && self->record_jobs_count < RECORD_JOBS_MAX &&
           (record = rf_etcd_ledger_first(ledger, RF_ETCD_DUE)) != NULL &&
           add_job(self, RF_ETCD_TASK_RECORD, record->group, record->id)) {
        rf_etcd_ledger_queue(ledger, record, RF_ETCD_DUE, false);
        self->record_jobs_count++;
    }
    return rf_earlier(has_checks ? self->presence_ns : UINT64_MAX,
                      self->records_ns > now_ns ? self->records_ns : UINT64_MAX);
}

/* The mark of an absent member expires with its lease. */
static void prolong_marks(struct rf_etcd_leases *self, const struct rf_etcd_store *store)
{
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(store)) {
        RF_TREE_EACH(struct rf_etcd_entry, mark, group->keys.trees[RF_ETCD_DRAIN]) {
            if (rf_etcd_store_find(store, RF_ETCD_MEMBER, mark->group, mark->id) != NULL) {
                (void)add_job(self, RF_ETCD_TASK_MARK, mark->group, mark->id); /* or in an hour */
            }
        }
    }
}

static uint64_t run(struct rf_etcd_writer *writer, const struct rf_etcd_view *view)
{
    struct rf_etcd_leases *self = RF_CONTAINER(writer, struct rf_etcd_leases, writer);
    const uint64_t now_ns = rf_clock_ns();
    eventfd_t count;
    (void)eventfd_read(writer->fd, &count); /* it need not be readable */
    lock(self);
    while (rf_etcd_ledger_update(&self->ledger, view->store, now_ns)) {
        unlock(self);
        lock(self);
    }
    const bool has_new_checks = self->backend.checks_version != self->ledger.checks_version;
    self->backend.checks_version = self->ledger.checks_version;
    rf_counter_set(&self->backend.shared->counters.leases_held, self->ledger.leases_count);
    take_submitted(self);
    const uint64_t next_ns = view->is_current ? add_own_jobs(self, now_ns) : UINT64_MAX;
    unlock(self);
    if (has_new_checks) {
        rf_lease_wake(self->backend.shared, RF_THREAD_CHECKS);
    }
    if (view->is_current && now_ns >= self->marks_ns) {
        self->marks_ns = now_ns + MARKS_INTERVAL_S * RF_S;
        prolong_marks(self, view->store);
    }
    return rf_earlier(next_ns, rf_etcd_jobs_run(&self->jobs, view));
}

static void changed(struct rf_etcd_writer *writer, const struct rf_etcd_entry *before,
                    const struct rf_etcd_entry *after)
{
    struct rf_etcd_leases *self = RF_CONTAINER(writer, struct rf_etcd_leases, writer);
    lock(self);
    rf_etcd_ledger_note(&self->ledger, before, after);
    unlock(self);
}

static void stop(struct rf_etcd_writer *writer, const struct rf_etcd_view *view)
{
    (void)view;
    struct rf_etcd_leases *self = RF_CONTAINER(writer, struct rf_etcd_leases, writer);
    lock(self);
    self->is_running = false;
    take_submitted(self);
    unlock(self);
    rf_etcd_jobs_fini(&self->jobs);
}

int rf_etcd_leases_new(struct rf_lease_source *source, const char *registry,
                       struct rf_etcd_leases **ret_leases, struct rf_error *err)
{
    struct rf_etcd_leases *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        return rf_error_set(err, -ENOMEM, "leases in etcd: out of memory");
    }
    *ret_leases = self;
    self->backend = (struct rf_lease_backend){.submit = submit,
                                              .revoke = revoke_leases,
                                              .visit_checks = visit_checks,
                                              .report_check = report_check};
    rf_lease_source_set_backend(source, &self->backend);
    self->writer = (struct rf_etcd_writer){
        .fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), .run = run, .changed = changed, .stop = stop};
    if (self->writer.fd < 0) {
        return rf_error_set(err, -errno, "leases in etcd: eventfd: %s", strerror(errno));
    }
    self->ledger.registry = registry;
    self->ledger.accounts.hash_seed = rf_random_seed();
    self->jobs.plan = plan_job;
    self->jobs.finish = finish_job;
    self->jobs.log = self->backend.shared->log;
    self->is_running = true;
    return rf_reader_init(&self->reader, self->backend.shared->catalogs) < 0
               ? rf_error_set(err, -ENOMEM, "leases in etcd: out of memory")
               : 0;
}

struct rf_etcd_writer *rf_etcd_leases_writer(struct rf_etcd_leases *leases)
{
    return &leases->writer;
}

void rf_etcd_leases_free(struct rf_etcd_leases *leases)
{
    if (leases != NULL) {
        rf_reader_fini(&leases->reader);
        rf_etcd_ledger_fini(&leases->ledger);
        if (leases->writer.fd >= 0) {
            (void)close(leases->writer.fd);
        }
        free(leases);
    }
}
