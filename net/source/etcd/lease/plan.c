/* SPDX-License-Identifier: MIT
 *
 * plan.c - computes a "plan", the changes that one write makes to a member's etcd keys (plan.h).
 *
 * A member can have two "instances", such as its old and its new process during a restart. The one
 * with the higher instance number is "listed": it is in the member's key. The other is the
 * "standby", which takes over when the listed instance ends. The member's "ended" key records why
 * the listed instance ended, and which instances clients have deleted.
 */
#include "net/source/etcd/lease/plan.h"

#include <errno.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/rules.h"
#include "core/value/drain.h"

/* The TTL of a drain mark's etcd lease. A mark must last RF_DRAIN_ABSENT_DAYS_MAX after its member
 * has gone. The etcd lease is renewed only once an hour while the member exists, so the TTL
 * includes an extra hour. */
enum { MARK_TTL_S = RF_DRAIN_ABSENT_DAYS_MAX * 24 * 3600 + 3600 };

/* ---- steps ---- */

const struct rf_etcd_entry *rf_etcd_plan_read(struct rf_etcd_plan *plan, enum rf_etcd_kind kind)
{
    struct rf_etcd_step *step = &plan->steps[kind];
    if (step->action == RF_ETCD_UNREAD) {
        step->action = RF_ETCD_KEEP;
        step->before = rf_etcd_store_find(plan->store, kind, plan->group, plan->id);
        step->lease = step->before != NULL ? step->before->lease : 0;
    }
    return step->before;
}

void rf_etcd_plan_set(struct rf_etcd_plan *plan, enum rf_etcd_kind kind,
                      const struct rf_etcd_value *value, int64_t lease)
{
    struct rf_etcd_step *step = &plan->steps[kind];
    const bool exists = rf_etcd_plan_read(plan, kind) != NULL;
    step->action = value != NULL ? RF_ETCD_PUT : exists ? RF_ETCD_DELETE : RF_ETCD_KEEP;
    step->value = value != NULL ? *value : (struct rf_etcd_value){0};
    step->lease = value != NULL ? lease : 0;
}

bool rf_etcd_plan_writes(const struct rf_etcd_plan *plan)
{
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        if (plan->steps[kind].action >= RF_ETCD_PUT) {
            return true;
        }
    }
    return false;
}

/* The "checks" and "votes" keys are skipped, because they share the etcd lease of the member's
 * key. */
size_t rf_etcd_plan_unused_leases(const struct rf_etcd_plan *plan,
                                  int64_t ret_leases[RF_ETCD_KINDS_COUNT])
{
    size_t count = 0;
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        const struct rf_etcd_entry *before = plan->steps[kind].before;
        bool is_unused = before != NULL && rf_etcd_lease_is_ours(before->lease) &&
                         kind != RF_ETCD_CHECK && kind != RF_ETCD_VOTES;
        for (int other = 0; is_unused && other < RF_ETCD_KINDS_COUNT; other++) {
            is_unused = plan->steps[other].lease != before->lease;
        }
        if (is_unused) {
            ret_leases[count++] = before->lease;
        }
    }
    return count;
}

static int64_t grant(struct rf_etcd_plan *plan, enum rf_etcd_grant which, uint32_t ttl_s)
{
    plan->grants_s[which] = ttl_s;
    return RF_ETCD_NEW_LEASE(which);
}

static const struct rf_etcd_value *read_value(struct rf_etcd_plan *plan, enum rf_etcd_kind kind)
{
    const struct rf_etcd_entry *entry = rf_etcd_plan_read(plan, kind);
    return entry != NULL ? entry->value : NULL;
}

/* ---- the instances of a member ---- */

/* The instances of a member, sorted by descending instance number. The first is listed as the
 * member, and the second is its standby. A third exists only during planning, and is not stored. */
struct instances {
    struct instance {
        const struct rf_etcd_value *value;
        int64_t lease;
    } at[3];
    size_t count;
};

static void insert(struct instances *all, const struct rf_etcd_value *value, int64_t lease)
{
    size_t i = all->count++;
    for (; i > 0 && all->at[i - 1].value->fields.member.instance < value->fields.member.instance;
         i--) {
        all->at[i] = all->at[i - 1];
    }
    all->at[i] = (struct instance){value, lease};
}

static void drop(struct instances *all, size_t index)
{
    all->count--;
    memmove(&all->at[index], &all->at[index + 1], (all->count - index) * sizeof(all->at[0]));
}

/* Reads the member and its standby. Returns false if a service wrote the member's key directly to
 * etcd. Registries never change such a key. */
static bool read_instances(struct rf_etcd_plan *plan, struct instances *ret_all)
{
    const struct rf_etcd_entry *member = rf_etcd_plan_read(plan, RF_ETCD_MEMBER);
    const struct rf_etcd_entry *standby = rf_etcd_plan_read(plan, RF_ETCD_STANDBY);
    *ret_all = (struct instances){0};
    if (rf_etcd_entry_is_ours(member)) {
        insert(ret_all, member->value, member->lease);
    }
    if (rf_etcd_entry_is_ours(standby)) {
        insert(ret_all, standby->value, standby->lease);
    }
    return member == NULL || rf_etcd_entry_is_ours(member);
}

/* Returns the member's lease as it was stored in the member's key before the plan. Returns NULL if
 * the key is missing, or if no registry wrote it. */
static const struct rf_lease *listed_lease(const struct rf_etcd_plan *plan)
{
    const struct rf_etcd_entry *member = plan->steps[RF_ETCD_MEMBER].before;
    return rf_etcd_entry_is_ours(member) ? &member->value->fields : NULL;
}

/* Updates the member's health check results, in its "checks" and "votes" keys, after the member's
 * key has changed. Both keys share the member's etcd lease. They are deleted if the member ends, no
 * longer has a health check, or changes its instance or address.
 *
 * A member that has a check but no result counts as unhealthy. So if a check is added to an
 * instance that has already been in the ring, a passing result is stored. The instance then stays
 * in the ring while it waits for its first check. */
static void follow_with_check(struct rf_etcd_plan *plan, const struct instance *member)
{
    const struct rf_lease *before = listed_lease(plan);
    const struct rf_lease *after = member != NULL ? &member->value->fields : NULL;
    const bool continues = before != NULL && after != NULL && after->check != NULL &&
                           before->member.instance == after->member.instance &&
                           strcmp(before->member.addr, after->member.addr) == 0;
    static const enum rf_etcd_kind kinds[] = {RF_ETCD_CHECK, RF_ETCD_VOTES};
    for (size_t i = 0; i < 2; i++) {
        const struct rf_etcd_value *value = read_value(plan, kinds[i]);
        if (!continues || plan->steps[kinds[i]].lease != member->lease) {
            rf_etcd_plan_set(plan, kinds[i], continues ? value : NULL,
                             continues ? member->lease : 0);
        }
    }
    if (continues && before->check == NULL &&
        !(before->member.is_unhealthy && before->member.failure == RF_FAILURE_NEVER_PASSED)) {
        const struct rf_etcd_value passed = {.fields = {.member.instance = after->member.instance}};
        rf_etcd_plan_set(plan, RF_ETCD_CHECK, &passed, member->lease);
    }
}

static void write_instances(struct rf_etcd_plan *plan, const struct instances *all)
{
    static const enum rf_etcd_kind kinds[] = {RF_ETCD_MEMBER, RF_ETCD_STANDBY};
    for (size_t i = 0; i < 2; i++) {
        const struct rf_etcd_entry *before = plan->steps[kinds[i]].before;
        const struct instance after = i < all->count ? all->at[i] : (struct instance){0};
        if (before == NULL || before->value != after.value || before->lease != after.lease) {
            rf_etcd_plan_set(plan, kinds[i], after.value, after.lease);
        }
    }
    if (plan->steps[RF_ETCD_MEMBER].action != RF_ETCD_KEEP) {
        follow_with_check(plan, all->count > 0 ? &all->at[0] : NULL);
    }
}

/* ---- the "ended" key ---- */

static bool is_deleted(const struct rf_etcd_value *ended, uint64_t instance)
{
    for (size_t i = 0; ended != NULL && i < ended->numbers_count; i++) {
        if (ended->numbers[i] == instance) {
            return true;
        }
    }
    return false;
}

/* Plans to put the "ended" key, and returns its value for the caller to edit. `ttl_s` is the TTL of
 * the instance that ends, or 0 to keep the stored TTL. */
static struct rf_etcd_value *edit_ended(struct rf_etcd_plan *plan, uint32_t ttl_s)
{
    struct rf_etcd_step *step = &plan->steps[RF_ETCD_ENDED];
    const struct rf_etcd_value *before = read_value(plan, RF_ETCD_ENDED);
    if (step->action != RF_ETCD_PUT) {
        rf_etcd_plan_set(plan, RF_ETCD_ENDED, before != NULL ? before : &(struct rf_etcd_value){0},
                         RF_ETCD_NEW_LEASE(RF_ETCD_GRANT_ENDED));
        for (size_t i = 0; i < step->value.numbers_count; i++) {
            plan->numbers[i] = step->value.numbers[i];
        }
        step->value.numbers = plan->numbers;
    }
    /* Keep the longest TTL of all ended instances. The lifetime of the "ended" key is derived from
     * this TTL, and the key must not expire too early for an instance that ended before. */
    step->value.fields.member.ttl_s =
        ttl_s > step->value.fields.member.ttl_s ? ttl_s : step->value.fields.member.ttl_s;
    (void)grant(plan, RF_ETCD_GRANT_ENDED, rf_lease_tombstone_s(step->value.fields.member.ttl_s));
    return &step->value;
}

/* Adds an instance to the list of deleted ones. If the list is full, the oldest is dropped. */
static void note_deleted(struct rf_etcd_plan *plan, uint64_t instance, uint32_t ttl_s)
{
    if (is_deleted(read_value(plan, RF_ETCD_ENDED), instance)) {
        return;
    }
    struct rf_etcd_value *ended = edit_ended(plan, ttl_s);
    if (ended->numbers_count == RF_ETCD_NUMBERS_MAX) {
        memmove(plan->numbers, plan->numbers + 1, --ended->numbers_count * sizeof(uint64_t));
    }
    plan->numbers[ended->numbers_count++] = instance;
}

/* Records why an instance has ended, but only for the listed instance, not for a standby. */
static void note_reason(struct rf_etcd_plan *plan, const struct rf_lease *lease,
                        enum rf_member_reason reason)
{
    if (lease == listed_lease(plan)) {
        struct rf_etcd_value *ended = edit_ended(plan, lease->member.ttl_s);
        ended->fields.member.instance = lease->member.instance;
        ended->reason = reason;
    }
}

static void end_instance(struct rf_etcd_plan *plan, struct instances *all, size_t index,
                         enum rf_member_reason reason)
{
    note_reason(plan, &all->at[index].value->fields, reason);
    plan->revocable = all->at[index].lease;
    drop(all, index);
}

/* ---- PUT and RENEW ---- */

/* Returns the index of the request's instance in `all`, or all->count if it is missing. A request
 * without an instance number is matched by its address. */
static size_t find_instance(const struct instances *all, const struct rf_lease_request *request)
{
    size_t i = 0;
    while (i < all->count &&
           (request->lease.member.instance != 0
                ? all->at[i].value->fields.member.instance != request->lease.member.instance
                : strcmp(all->at[i].value->fields.member.addr, request->lease.member.addr) != 0)) {
        i++;
    }
    return i;
}

/* Chooses an instance number for a client that gave none. The result is at least the Unix time in
 * ms, and is higher than the stored numbers that registries have assigned. Stored numbers that
 * clients have chosen are ignored. The numbers of deleted instances are skipped. */
static uint64_t choose_instance(const struct rf_etcd_plan *plan, const struct instances *all,
                                const struct rf_etcd_value *ended)
{
    uint64_t instance = plan->now_ms;
    for (size_t i = 0; i < all->count; i++) {
        const struct rf_etcd_value *value = all->at[i].value;
        if (!value->is_numbered && value->fields.member.instance >= instance) {
            instance = value->fields.member.instance + 1;
        }
    }
    while (is_deleted(ended, instance)) {
        instance++;
    }
    return rf_earlier(instance, RF_LEASE_INSTANCE_MAX);
}

/* Returns the value to store for the request. `known` is the value that is now stored for the
 * request's instance, or NULL. */
static struct rf_etcd_value wanted_value(const struct rf_etcd_plan *plan,
                                         const struct rf_lease_request *request,
                                         const struct rf_etcd_value *known, uint64_t instance)
{
    struct rf_etcd_value value = known != NULL ? *known : (struct rf_etcd_value){0};
    if (known == NULL || request->op == RF_LEASE_PUT) {
        value.fields = request->lease;
    }
    value.fields.token = request->lease.token;
    value.fields.member.instance = instance;
    value.is_numbered |= request->lease.member.instance != 0;
    if (rf_lease_new_reason(&value.fields, known != NULL ? &known->fields : NULL,
                            listed_lease(plan), &value.reason)) {
        value.since_ms = plan->now_ms;
    }
    return value;
}

/* Returns the value and the etcd lease to store for the request's instance. `known` holds the
 * currently stored value and etcd lease, which are reused if possible. */
static struct instance keep_or_replace(struct rf_etcd_plan *plan, struct instance known,
                                       const struct rf_etcd_value *wanted)
{
    const struct rf_etcd_value *ended = read_value(plan, RF_ETCD_ENDED);
    const bool had_ended =
        ended != NULL && ended->fields.member.instance == wanted->fields.member.instance;
    if (had_ended) {
        /* The "ended" key says that this instance crashed or had its access token revoked. The
         * instance is registering again, so remove its number from that key. */
        edit_ended(plan, 0)->fields.member.instance = 0;
    }
    if (known.value == NULL || had_ended || known.lease == plan->dead_lease ||
        known.value->fields.member.ttl_s != wanted->fields.member.ttl_s) {
        return (struct instance){wanted,
                                 grant(plan, RF_ETCD_GRANT_MAIN, wanted->fields.member.ttl_s)};
    }
    plan->renewal = known.lease;
    const bool is_same = rf_lease_has_same_fields(&known.value->fields, &wanted->fields) &&
                         known.value->is_numbered == wanted->is_numbered;
    return is_same ? known : (struct instance){wanted, known.lease};
}

int rf_etcd_plan_put(struct rf_etcd_plan *plan, const struct rf_lease_request *request,
                     struct rf_error *err)
{
    struct instances all;
    if (!read_instances(plan, &all)) {
        return rf_error_set(err, -EEXIST,
                            "id %s belongs to a service that registers itself in etcd; stop it, or "
                            "choose another id",
                            RF_QUOTED(request->lease.member.id));
    }
    const struct rf_etcd_value *ended = read_value(plan, RF_ETCD_ENDED);
    uint64_t instance = request->lease.member.instance != 0 ? request->lease.member.instance
                                                            : request->held_instance;
    if (is_deleted(ended, instance)) {
        return rf_lease_fail_deleted(request, err);
    }
    const size_t index = find_instance(&all, request);
    struct instance known = {0};
    if (index < all.count) {
        known = all.at[index];
        instance = known.value->fields.member.instance;
        plan->known = &known.value->fields;
        drop(&all, index);
    } else if (instance == 0) {
        instance = choose_instance(plan, &all, ended);
    }
    const struct rf_etcd_value wanted = wanted_value(plan, request, known.value, instance);
    const struct rf_lease *listed = listed_lease(plan);
    plan->result =
        (struct rf_lease_result){.instance = instance, .ttl_s = wanted.fields.member.ttl_s};
    if (all.count < 2 || all.at[1].value->fields.member.instance < instance) {
        const struct instance own = keep_or_replace(plan, known, &wanted);
        const struct rf_lease *admitted = plan->known != NULL ? plan->known : listed;
        plan->needs_admission =
            admitted == NULL || !rf_lease_has_same_points(admitted, &wanted.fields);
        insert(&all, own.value, own.lease);
        write_instances(plan, &all);
    }
    const struct rf_lease *first = &all.at[0].value->fields;
    return first->member.instance == instance ? 0 : rf_lease_fail_superseded(first, err);
}

/* ---- the end of a lease ---- */

static bool is_covered(const struct rf_lease_request *request, const struct rf_etcd_value *lease)
{
    return request->lease.member.instance != 0
               ? lease->fields.member.instance == request->lease.member.instance
               : !lease->is_numbered &&
                     (request->lease.member.addr == NULL ||
                      strcmp(request->lease.member.addr, lease->fields.member.addr) == 0);
}

void rf_etcd_plan_delete(struct rf_etcd_plan *plan, const struct rf_lease_request *request)
{
    struct instances all;
    const bool is_ours = read_instances(plan, &all);
    for (size_t i = all.count; i-- > 0;) {
        const struct rf_lease *lease = &all.at[i].value->fields;
        if (is_covered(request, all.at[i].value)) {
            note_deleted(plan, lease->member.instance, lease->member.ttl_s);
            end_instance(plan, &all, i,
                         request->has_crashed ? RF_REASON_CRASHED : RF_REASON_STOPPED);
        }
    }
    if (request->lease.member.instance != 0 && plan->revocable == 0) {
        /* A client that stops may close the connection that holds its lease before its DELETE
         * arrives. The "ended" key then records a crash. Change that reason to "stopped". */
        const struct rf_etcd_value *ended = read_value(plan, RF_ETCD_ENDED);
        if (!request->has_crashed && ended != NULL &&
            ended->fields.member.instance == request->lease.member.instance &&
            !is_deleted(ended, request->lease.member.instance)) {
            edit_ended(plan, 0)->reason = RF_REASON_STOPPED;
        }
        note_deleted(plan, request->lease.member.instance, 0);
    }
    if (is_ours) {
        write_instances(plan, &all);
    } else if (all.count == 0) {
        rf_etcd_plan_set(plan, RF_ETCD_STANDBY, NULL, 0);
    }
}

/* Ends an instance whose address refused a connection. The instance ends at once if it is the
 * standby, or if `close_grace_s` is 0. Otherwise it ends when its etcd lease expires. If
 * `close_grace_s` is shorter than the instance's TTL, the member's key gets a new etcd lease of
 * `close_grace_s` seconds. etcd then removes the key on time even if this registry fails. */
void rf_etcd_plan_refused(struct rf_etcd_plan *plan, const struct rf_lease_request *request)
{
    struct instances all;
    const bool is_ours = read_instances(plan, &all);
    const size_t index = find_instance(&all, request);
    if (!is_ours || index == all.count) {
        return;
    }
    const struct rf_lease *lease = &all.at[index].value->fields;
    if (strcmp(lease->member.addr, request->lease.member.addr) != 0) {
        return;
    }
    if (request->lease.close_grace_s == 0 || lease != listed_lease(plan)) {
        end_instance(plan, &all, index, RF_REASON_CRASHED);
    } else {
        note_reason(plan, lease, RF_REASON_CRASHED);
        if (request->lease.close_grace_s < lease->member.ttl_s) {
            all.at[index].lease = grant(plan, RF_ETCD_GRANT_MAIN, request->lease.close_grace_s);
        }
    }
    write_instances(plan, &all);
}

void rf_etcd_plan_tidy(struct rf_etcd_plan *plan, bool is_member_revoked, bool is_standby_revoked)
{
    struct instances all;
    const bool is_ours = read_instances(plan, &all);
    for (size_t i = all.count; i-- > 0;) {
        if (&all.at[i].value->fields == listed_lease(plan) ? is_member_revoked
                                                           : is_standby_revoked) {
            end_instance(plan, &all, i, RF_REASON_EXPIRED);
        }
    }
    if (is_ours) {
        write_instances(plan, &all);
    } else if (plan->revocable != 0) {
        rf_etcd_plan_set(plan, RF_ETCD_STANDBY, NULL, 0);
    }
}

/* ---- other keys ---- */

void rf_etcd_plan_drain(struct rf_etcd_plan *plan, const struct rf_lease_request *request)
{
    const struct rf_etcd_value *before = read_value(plan, RF_ETCD_DRAIN);
    const int64_t lease = plan->steps[RF_ETCD_DRAIN].lease;
    if (request->op == RF_LEASE_UNDRAIN) {
        plan->revocable = rf_etcd_lease_is_ours(lease) ? lease : 0;
        rf_etcd_plan_set(plan, RF_ETCD_DRAIN, NULL, 0);
    } else if (before == NULL ||
               (request->lease.member.output != NULL &&
                !rf_text_is_equal(request->lease.member.output, before->fields.member.output))) {
        const struct rf_etcd_value mark = {
            .fields = {.member.output = request->lease.member.output},
            .since_ms = before != NULL ? before->since_ms : plan->now_ms,
        };
        rf_etcd_plan_set(plan, RF_ETCD_DRAIN, &mark, grant(plan, RF_ETCD_GRANT_MAIN, MARK_TTL_S));
        plan->reads_all_marks = !request->is_forced;
    }
}

void rf_etcd_plan_keep_alive(struct rf_etcd_plan *plan, enum rf_etcd_kind kind, uint32_t ttl_s)
{
    const struct rf_etcd_entry *entry = rf_etcd_plan_read(plan, kind);
    if (entry != NULL && rf_etcd_lease_is_ours(entry->lease) && entry->lease != plan->dead_lease) {
        plan->renewal = entry->lease;
    } else if (ttl_s > 0) {
        rf_etcd_plan_set(plan, kind, &(struct rf_etcd_value){0},
                         grant(plan, RF_ETCD_GRANT_MAIN, ttl_s));
    }
}
