/* SPDX-License-Identifier: MIT
 *
 * leases.c - the lease source's backend for etcd. Each write becomes a "job" (jobs.h). The
 * "store" is this registry's copy of the etcd keys. A job reads the store and makes a "plan", which
 * lists the changes to one member's keys (plan.h). The backend also keeps a table (table.h) with a
 * "record" for each member that a registry has put into etcd. The record holds the member's quota
 * usage and health check.
 */
#include "net/source/etcd/lease/leases.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/rules.h"
#include "net/lease/marks.h"
#include "net/source/etcd/lease/jobs.h"
#include "net/source/etcd/lease/table.h"

/* Limits the concurrent jobs of type RF_ETCD_TASK_RECORD, which make writes that no client asks
 * for, such as storing check results. Without the limit, many failing checks could occupy all
 * active jobs and delay the writes of clients. */
constexpr int RECORD_JOBS_MAX = RF_ETCD_JOBS_ACTIVE_MAX / 4;
constexpr int RECORD_RETRY_MS = 1000;
/* Each registry that runs health checks announces that in an etcd key with this TTL. When the
 * key expires, other registries take over the checks. */
constexpr int PRESENCE_TTL_S = 5;
constexpr int PRESENCE_INTERVAL_MS = 1250;
constexpr int MARKS_INTERVAL_S = 3600;
/* how long a group counts as leased after its last lease has ended */
constexpr int RESTART_S = 15 * 60;

/* A group that has lost a member's key. This outlasts a loss of etcd's data, unlike the seal. */
struct departure {
    struct rf_map_key key;
    uint64_t forget_ns;
};

struct rf_etcd_leases {
    struct rf_lease_backend backend;
    struct rf_loop *loop;

    /* Guarded by the lease source's lock, `backend.shared->mutex`. */
    struct rf_etcd_table table;
    struct rf_list submitted; /* jobs that the etcd thread has not taken yet */
    bool is_running;

    /* Only the etcd thread uses these. */
    struct rf_etcd_jobs jobs;
    uint64_t hash_seed; /* secret, because clients choose the names that order the jobs */
    struct rf_reader reader;
    struct rf_map departures;
    char output[RF_OUTPUT_SIZE_MAX + 1]; /* storage for the current plan's check output */
    size_t record_jobs_count;
    uint64_t checks_version; /* of the table, when the check thread was last woken */
    uint64_t records_ns, presence_ns, marks_ns; /* when each kind of job may next start */
};

static struct rf_etcd_leases *of_backend(struct rf_lease_backend *backend)
{
    return RF_CONTAINER(backend, struct rf_etcd_leases, backend);
}

/* Takes the lease source's mutex. rf_lease_lock would also run the timers of the leases that are
 * not stored in etcd (rf_leases_tick), which this backend does not need. */
static void lock(const struct rf_etcd_leases *self)
{
    /* Locking cannot fail, because this thread does not hold the mutex yet. */
    pthread_mutex_lock(&self->backend.shared->mutex);
}

static void unlock(const struct rf_etcd_leases *self)
{
    rf_lease_unlock(self->backend.shared);
}

/* ---- the backend ---- */

/* Asks now whether the catalog would accept the member, because the etcd thread cannot. */
static void admit(const struct rf_etcd_leases *self, struct rf_etcd_job *job,
                  const struct rf_lease_order *order)
{
    struct rf_lease *lease = &job->order.request.lease;
    const struct rf_member *listed =
        order->group != nullptr ? rf_group_member(order->group, rf_slice_text(lease->member.id))
                                : nullptr;
    const bool is_new = listed == nullptr || listed->source != RF_MEMBER_ETCD ||
                        !rf_member_state_is_running(listed->state);
    /* The catalog will see the vote that the group's seal gives to the member. */
    const char *stated = lease->member.placement;
    if (stated == nullptr) {
        lease->member.placement =
            rf_etcd_table_default_placement(&self->table, lease->member.group);
    }
    job->refusal.code = order->admit(order->context, lease, is_new, &job->refusal);
    lease->member.placement = stated;
    if (job->refusal.code == 0) {
        job->refusal.code = order->admit_first(order->context, &lease->member, &job->refusal);
        job->refuses_only_first = true;
    }
}

static bool submit(struct rf_lease_backend *backend, const struct rf_lease_order *order)
{
    struct rf_etcd_leases *self = of_backend(backend);
    struct rf_etcd_job *job =
        self->is_running ? rf_etcd_job_new(RF_ETCD_TASK_ORDER, order) : nullptr;
    if (job == nullptr) {
        (void)rf_error_set(order->write != nullptr ? &order->write->result : nullptr, -ENOMEM,
                           "this registry is out of memory or shutting down; retry on another");
        return false;
    }
    if (order->request.op == RF_LEASE_PUT) {
        admit(self, job, order);
    }
    if (self->submitted.first == nullptr) {
        rf_loop_wake(self->loop);
    }
    rf_list_append(&self->submitted, &job->link);
    return true;
}

static size_t revoke_leases(struct rf_lease_backend *backend, size_t *cursor,
                            rf_leases_is_revoked *is_revoked, void *context)
{
    rf_loop_wake(of_backend(backend)->loop);
    return rf_etcd_table_revoke(&of_backend(backend)->table, cursor, is_revoked, context);
}

static void visit_checks(struct rf_lease_backend *backend, rf_leases_visit_check *visit,
                         void *context)
{
    rf_etcd_table_visit_checks(&of_backend(backend)->table, visit, context);
}

static uint64_t checks_version(struct rf_lease_backend *backend)
{
    return of_backend(backend)->table.checks_version;
}

static int report_check(struct rf_lease_backend *backend, const struct rf_lease *lease,
                        const struct rf_lease_check_result *result)
{
    rf_loop_wake(of_backend(backend)->loop);
    rf_etcd_table_report(&of_backend(backend)->table, lease, result);
    return 0;
}

/* ---- plans, with the limits that apply to them ---- */

/* The caller holds the lock. */
static struct rf_lease_usage usage_of(const struct rf_etcd_leases *self,
                                      const struct rf_lease *request, const struct rf_lease *known)
{
    const struct rf_etcd_record *record =
        rf_etcd_table_find(&self->table, request->member.group, request->member.id);
    return rf_lease_usage_of(&self->table.accounts, record != nullptr ? record->charges : nullptr,
                             known, request);
}

/* Checks the quota of the client's access token. The recorded usage does not include the writes
 * that are still in progress. So this function adds the members and ring points that other active
 * jobs request with the same access token. */
static int check_quota(struct rf_etcd_leases *self, struct rf_etcd_job *job,
                       const struct rf_etcd_plan *plan)
{
    const struct rf_lease *request = &job->order.request.lease;
    lock(self);
    struct rf_lease_usage usage = usage_of(self, request, plan->known);
    for (size_t i = 0; i < self->jobs.active_count; i++) {
        const struct rf_etcd_job *other = self->jobs.active[i];
        if (other != job && other->is_growing &&
            strcmp(other->order.request.lease.token, request->token) == 0) {
            const struct rf_lease_usage pending =
                usage_of(self, &other->order.request.lease, nullptr);
            usage.members_count += pending.adds_member;
            usage.points += pending.added_points;
        }
    }
    unlock(self);
    job->is_growing = usage.adds_member || usage.added_points > 0;
    const int code = rf_lease_check_quota(&usage, request->token, job->order.quota, &job->outcome);
    job->result.is_over_quota = code < 0;
    return code;
}

/* Returns the last `sequence` that this registry has taken from the request's instance. With
 * `is_taken`, that of the request counts from now on. No lock is needed, because only the etcd
 * thread uses these numbers, and adds or removes instances. */
static uint64_t received_sequence(const struct rf_etcd_leases *self,
                                  const struct rf_lease_request *request, bool is_taken)
{
    struct rf_etcd_instance *instance = rf_etcd_table_instance(&self->table, &request->lease);
    if (instance != nullptr && is_taken && request->sequence > instance->received_sequence) {
        instance->received_sequence = request->sequence;
    }
    return instance != nullptr ? instance->received_sequence : 0;
}

/* Whether the group has leases, even displaced ones, or has had some until recently. Otherwise one
 * stray gossiping member could lock a restarting group out. Tombstones do not count, because a
 * refused client leaves one too. They can cause a first seal, but only a change replaces that. */
static bool has_leases(const struct rf_etcd_leases *self, const struct rf_etcd_plan *plan)
{
    const struct rf_etcd_view *view = self->jobs.view;
    const struct rf_etcd_hold *hold = view->find_hold(view->source, plan->group);
    const struct rf_etcd_group *group = rf_etcd_store_group(plan->store, plan->group);
    const struct rf_etcd_entry *seal =
        rf_etcd_store_find(plan->store, RF_ETCD_SEAL, plan->group, "");
    const struct departure *departure = rf_map_find(&self->departures, plan->group, nullptr);
    return (departure != nullptr && rf_clock_ns() < departure->forget_ns) ||
           (hold != nullptr && hold->leases_count + hold->unknown_count > 0) ||
           (group != nullptr && (rf_tree_count(group->keys.trees[RF_ETCD_MEMBER]) > 0 ||
                                 rf_tree_count(group->keys.trees[RF_ETCD_STANDBY]) > 0)) ||
           (rf_etcd_entry_is_valid(seal) && seal->mod_revision != seal->create_revision &&
            plan->now_ms < seal->value->seal.token + RESTART_S * UINT64_C(1000));
}

static int plan_put(struct rf_etcd_leases *self, struct rf_etcd_job *job, struct rf_etcd_plan *plan)
{
    const struct rf_lease_request *request = &job->order.request;
    const int code =
        rf_etcd_plan_put(plan, request, received_sequence(self, request, false), &job->outcome);
    if (!rf_etcd_plan_writes(plan)) {
        (void)received_sequence(self, request, plan->is_renewal);
        return code;
    }
    int refusal = job->order.request.lease.token != nullptr ? check_quota(self, job, plan) : 0;
    if (refusal == 0 && plan->needs_admission && job->refusal.code != 0 &&
        !(job->refuses_only_first && has_leases(self, plan))) {
        job->outcome = job->refusal;
        refusal = job->outcome.code;
    }
    plan->result.instance = refusal < 0 ? 0 : plan->result.instance;
    return refusal < 0 ? refusal : code;
}

/* Whether the plan creates a key of this kind although `count_max` of them already exist. No lock
 * is needed, because only the etcd thread changes the counts. */
static bool exceeds(const struct rf_etcd_leases *self, const struct rf_etcd_plan *plan,
                    enum rf_etcd_kind kind, size_t count_max)
{
    return plan->steps[kind].action == RF_ETCD_PUT && plan->steps[kind].before == nullptr &&
           self->table.keys_counts[kind] >= count_max;
}

static bool is_marked(const void *store, const struct rf_mark *named)
{
    char buffer[RF_PIN_DIGITS + 1];
    return rf_etcd_store_find(store, rf_etcd_kind_of_mark(named->kind), named->group,
                              rf_mark_subject(named, buffer)) != nullptr;
}

static int plan_mark(struct rf_etcd_leases *self, struct rf_etcd_job *job,
                     struct rf_etcd_plan *plan)
{
    const struct rf_lease_request *request = &job->order.request;
    const struct rf_mark *mark = &request->mark;
    const enum rf_etcd_kind kind = rf_etcd_kind_of_mark(mark->kind);
    const struct rf_etcd_group *group = rf_etcd_store_group(plan->store, mark->group);
    rf_etcd_plan_mark(plan, request);
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(&self->reader));
    int code = 0;
    if (plan->steps[kind].action == RF_ETCD_PUT && plan->steps[kind].before == nullptr) {
        code = rf_lease_check_new_mark(
            mark, rf_lease_mark_is_listed(catalog, mark), self->table.keys_counts[kind],
            group != nullptr ? rf_tree_count(group->keys.trees[kind]) : 0, &job->outcome);
    }
    if (code == 0 && !request->is_forced && !job->result.is_changed) {
        code = rf_lease_marks_check(catalog, &(struct rf_mark_store){is_marked, plan->store}, mark,
                                    &job->outcome);
    }
    rf_reader_leave(&self->reader);
    return code;
}

static int plan_order(struct rf_etcd_leases *self, struct rf_etcd_job *job,
                      struct rf_etcd_plan *plan)
{
    const struct rf_lease_request *request = &job->order.request;
    switch (request->op) {
    case RF_LEASE_PUT:
        return plan_put(self, job, plan);
    case RF_LEASE_DELETE:
        rf_etcd_plan_delete(plan, request);
        return plan->revocable == 0 && exceeds(self, plan, RF_ETCD_ENDED, RF_LEASES_TOMBSTONES_MAX)
                   ? rf_lease_fail_tombstones(request, &job->outcome)
                   : 0;
    case RF_LEASE_CLOSED:
        rf_etcd_plan_refused(plan, request, received_sequence(self, request, false));
        return 0;
    default:
        return plan_mark(self, job, plan);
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
        rf_etcd_plan_keep_alive(plan, rf_etcd_kind_of_mark(job->order.request.mark.kind), 0);
    } else {
        lock(self);
        const struct rf_etcd_record *record =
            rf_etcd_table_find(&self->table, plan->group, plan->id);
        if (record != nullptr) {
            rf_etcd_record_plan(&self->table, record, plan, self->output);
        }
        unlock(self);
    }
    return 0;
}

/* ---- the end of a job ---- */

static bool has_token(void *wanted, const char *token, const char *)
{
    return rf_text_is_equal(wanted, token);
}

static void finish_job(struct rf_etcd_jobs *jobs, struct rf_etcd_job *job)
{
    struct rf_etcd_leases *self = RF_CONTAINER(jobs, struct rf_etcd_leases, jobs);
    struct rf_pending_write *write = job->order.write;
    lock(self);
    struct rf_etcd_record *record = rf_etcd_table_find(&self->table, job->group, job->id);
    if (write != nullptr) {
        write->result = job->outcome;
        write->lease_result = job->result;
        write->lease_result.is_confirmed = true;
        if (job->result.instance != 0) {
            (void)received_sequence(self, &job->order.request, true);
        }
        if (!job->order.conclude(&job->order) && record != nullptr) {
            (void)rf_etcd_record_revoke(&self->table, record, has_token, (char *)job->order.token);
            rf_loop_wake(self->loop);
        }
    } else if (job->task == RF_ETCD_TASK_RECORD) {
        self->record_jobs_count--;
        if (job->outcome.code < 0 && record != nullptr) {
            self->records_ns = rf_clock_ns() + RECORD_RETRY_MS * RF_MS;
            rf_etcd_table_queue(&self->table, record, RF_ETCD_DUE, true);
        }
        rf_loop_wake(self->loop);
    }
    unlock(self);
    if (write != nullptr) {
        rf_pending_write_complete(write);
    }
    free(job);
}

/* ---- the writer ---- */

/* `request` only names a key. Returns false if out of memory. */
static bool add_job(struct rf_etcd_leases *self, enum rf_etcd_task task,
                    struct rf_lease_request request)
{
    struct rf_etcd_job *job = rf_etcd_job_new(task, &(struct rf_lease_order){.request = request});
    if (job != nullptr) {
        rf_etcd_jobs_add(&self->jobs, job, rf_map_hash(self->hash_seed, job->id, job->group));
    }
    return job != nullptr;
}

static struct rf_lease_request naming(const char *group, const char *id)
{
    return (struct rf_lease_request){.lease.member = {.group = group, .id = id}};
}

/* Moves the submitted jobs to `self->jobs`. The caller holds the lock.
 *
 * Jobs with the same hash run one at a time. All changes of a group's marks get the same hash.
 * Otherwise two concurrent drains could each see the other's member still in the ring, and together
 * leave the ring empty. */
static void take_submitted(struct rf_etcd_leases *self)
{
    struct rf_etcd_job *job;
    while ((job = RF_LIST_POP(&self->submitted, struct rf_etcd_job, link)) != nullptr) {
        const char *id = job->order.request.op == RF_LEASE_MARK ? "" : job->id;
        rf_etcd_jobs_add(&self->jobs, job, rf_map_hash(self->hash_seed, id, job->group));
    }
}

/* Adds the jobs that no client asks for. The caller holds the lock. Returns the time by which this
 * function must be called again. */
static uint64_t add_own_jobs(struct rf_etcd_leases *self, uint64_t now_ns)
{
    struct rf_etcd_table *table = &self->table;
    const bool has_checks = rf_etcd_table_first(table, RF_ETCD_CHECKED) != nullptr;
    if (has_checks && now_ns >= self->presence_ns) {
        self->presence_ns = now_ns + PRESENCE_INTERVAL_MS * RF_MS;
        (void)add_job(self, RF_ETCD_TASK_PRESENCE, naming(RF_ETCD_CHECKERS, table->registry));
    }
    struct rf_etcd_record *record;
    while (now_ns >= self->records_ns && self->record_jobs_count < RECORD_JOBS_MAX &&
           (record = rf_etcd_table_first(table, RF_ETCD_DUE)) != nullptr &&
           add_job(self, RF_ETCD_TASK_RECORD, naming(record->group, record->id))) {
        rf_etcd_table_queue(table, record, RF_ETCD_DUE, false);
        self->record_jobs_count++;
    }
    return rf_earlier(has_checks ? self->presence_ns : UINT64_MAX,
                      self->records_ns > now_ns ? self->records_ns : UINT64_MAX);
}

/* Renews the etcd lease of a mark if its member exists, or for a mark of the group any member.
 * Otherwise the mark is left to expire. */
static void prolong_mark(struct rf_etcd_leases *self, const struct rf_etcd_keys *keys,
                         const struct rf_etcd_entry *entry)
{
    const struct rf_mark mark = rf_etcd_mark_of(entry);
    if (mark.kind == RF_MARK_REBALANCING_OFF
            ? rf_tree_count(keys->trees[RF_ETCD_MEMBER]) > 0
            : rf_etcd_keys_find(keys, RF_ETCD_MEMBER, mark.id) != nullptr) {
        /* If memory is short, the next attempt is in an hour. */
        (void)add_job(self, RF_ETCD_TASK_MARK,
                      (struct rf_lease_request){.op = RF_LEASE_MARK, .mark = mark});
    }
}

static void prolong_marks(struct rf_etcd_leases *self, const struct rf_etcd_store *store)
{
    RF_TREE_EACH(struct rf_etcd_group, group, rf_etcd_store_groups(store)) {
        for (int kind = RF_ETCD_DRAIN; kind < RF_ETCD_DRAIN + RF_MARK_KINDS_COUNT; kind++) {
            RF_TREE_EACH(struct rf_etcd_entry, entry, group->keys.trees[kind]) {
                prolong_mark(self, &group->keys, entry);
            }
        }
    }
}

uint64_t rf_etcd_leases_run(struct rf_etcd_leases *self, const struct rf_etcd_view *view)
{
    const uint64_t now_ns = rf_clock_ns();
    lock(self);
    while (rf_etcd_table_update(&self->table, view->store, now_ns)) {
        unlock(self);
        lock(self);
    }
    const bool has_new_checks = self->checks_version != self->table.checks_version;
    self->checks_version = self->table.checks_version;
    rf_counter_set(&self->backend.shared->counters.leases_held, self->table.leases_count);
    take_submitted(self);
    const uint64_t next_ns = view->is_current ? add_own_jobs(self, now_ns) : UINT64_MAX;
    unlock(self);
    rf_lease_report_holds(self->backend.shared, view->holds_count);
    if (has_new_checks) {
        rf_lease_wake(self->backend.shared, RF_THREAD_CHECKS);
    }
    if (view->is_current && now_ns >= self->marks_ns) {
        self->marks_ns = now_ns + MARKS_INTERVAL_S * RF_S;
        prolong_marks(self, view->store);
        RF_MAP_EACH(departure, &self->departures, struct departure) {
            if (now_ns >= departure->forget_ns) {
                rf_map_delete(&self->departures, departure);
            }
        }
    }
    return rf_earlier(next_ns, rf_etcd_jobs_run(&self->jobs, view));
}

void rf_etcd_leases_note(struct rf_etcd_leases *self, const struct rf_etcd_entry *before,
                         const struct rf_etcd_entry *after)
{
    lock(self);
    rf_etcd_table_note(&self->table, before, after);
    unlock(self);
    if (after == nullptr && before != nullptr && before->kind == RF_ETCD_MEMBER) {
        struct departure *departure =
            RF_MUST(rf_map_get(&self->departures, sizeof(*departure), before->group, nullptr));
        departure->forget_ns = rf_clock_ns() + RESTART_S * RF_S;
    }
}

void rf_etcd_leases_keep(struct rf_etcd_leases *self, const struct rf_etcd_entry *entry,
                         bool is_kept)
{
    lock(self);
    rf_etcd_table_keep(&self->table, entry, is_kept);
    unlock(self);
}

void rf_etcd_leases_stop(struct rf_etcd_leases *self)
{
    lock(self);
    self->is_running = false;
    take_submitted(self);
    unlock(self);
    rf_etcd_jobs_fini(&self->jobs);
}

struct rf_etcd_leases *rf_etcd_leases_new(struct rf_lease_source *source, const char *registry,
                                          struct rf_loop *loop)
{
    struct rf_etcd_leases *self = rf_alloc(sizeof(*self));
    self->backend = (struct rf_lease_backend){.source = RF_MEMBER_ETCD,
                                              .submit = submit,
                                              .revoke = revoke_leases,
                                              .visit_checks = visit_checks,
                                              .checks_version = checks_version,
                                              .report_check = report_check};
    rf_lease_add_backend(rf_lease_source_shared(source), &self->backend);
    self->loop = loop;
    self->table.registry = registry;
    self->hash_seed = rf_random_seed();
    self->jobs.plan = plan_job;
    self->jobs.finish = finish_job;
    self->jobs.log = self->backend.shared->log;
    self->is_running = true;
    const int code = rf_reader_init(&self->reader, self->backend.shared->catalogs);
    RF_ASSERT(code == 0); /* rf_reader_init fails only if out of memory */
    return self;
}

void rf_etcd_leases_free(struct rf_etcd_leases *leases)
{
    if (leases != nullptr) {
        rf_reader_fini(&leases->reader);
        rf_map_fini(&leases->departures);
        rf_etcd_table_fini(&leases->table);
        free(leases);
    }
}
