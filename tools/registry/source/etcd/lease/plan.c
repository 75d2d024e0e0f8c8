/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/etcd/lease/plan.h"

#include <errno.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/value/drain.h"
#include "tools/registry/source/lease/state/rules.h"

enum { MARK_TTL_S = RF_DRAIN_ABSENT_DAYS_MAX * 24 * 3600 + 3600 }; /* it is renewed once an hour */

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

/* Check results and votes only borrow the lease of their member. */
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

/* The greatest first. The first is the member, the second its standby, and a third is dropped. */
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
    for (; i > 0 && all->at[i - 1].value->fields.instance < value->fields.instance; i--) {
        all->at[i] = all->at[i - 1];
    }
    all->at[i] = (struct instance){value, lease};
}

static void drop(struct instances *all, size_t index)
{
    all->count--;
    memmove(&all->at[index], &all->at[index + 1], (all->count - index) * sizeof(all->at[0]));
}

/* Returns false if a service has put the member's key itself. Such a key is never changed. */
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

/* The value of the member's key, if that is ours. */
static const struct rf_lease_request *listed_lease(const struct rf_etcd_plan *plan)
{
    const struct rf_etcd_entry *member = plan->steps[RF_ETCD_MEMBER].before;
    return rf_etcd_entry_is_ours(member) ? &member->value->fields : NULL;
}

/* A check's keys are about one instance at one address, and end with its lease. A member that has
 * had keys at this address keeps them, even if its check is new. */
static void follow_with_check(struct rf_etcd_plan *plan, const struct instance *member)
{
    const struct rf_lease_request *before = listed_lease(plan);
    const struct rf_lease_request *after = member != NULL ? &member->value->fields : NULL;
    const bool continues = before != NULL && after != NULL && after->check != NULL &&
                           before->instance == after->instance &&
                           strcmp(before->addr, after->addr) == 0;
    static const enum rf_etcd_kind kinds[] = {RF_ETCD_CHECK, RF_ETCD_VOTES};
    for (size_t i = 0; i < 2; i++) {
        const struct rf_etcd_value *value = read_value(plan, kinds[i]);
        if (!continues || plan->steps[kinds[i]].lease != member->lease) {
            rf_etcd_plan_set(plan, kinds[i], continues ? value : NULL,
                             continues ? member->lease : 0);
        }
    }
    if (continues && before->check == NULL &&
        !(before->is_unhealthy && before->failure == RF_FAILURE_NEVER_PASSED)) {
        const struct rf_etcd_value passed = {.fields = {.instance = after->instance}};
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

/* ---- what has ended ---- */

static bool is_deleted(const struct rf_etcd_value *ended, uint64_t instance)
{
    for (size_t i = 0; ended != NULL && i < ended->numbers_count; i++) {
        if (ended->numbers[i] == instance) {
            return true;
        }
    }
    return false;
}

/* Returns the value of the key "ended" for changes, which are then planned. */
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
    /* A longer time that an earlier change has asked for remains. */
    step->value.fields.ttl_s = ttl_s > step->value.fields.ttl_s ? ttl_s : step->value.fields.ttl_s;
    (void)grant(plan, RF_ETCD_GRANT_ENDED, rf_lease_tombstone_s(step->value.fields.ttl_s));
    return &step->value;
}

/* A full list loses its oldest instance. */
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

/* Only the end of the listed instance needs a reason. */
static void note_reason(struct rf_etcd_plan *plan, const struct rf_lease_request *lease,
                        enum rf_member_reason reason)
{
    if (lease == listed_lease(plan)) {
        struct rf_etcd_value *ended = edit_ended(plan, lease->ttl_s);
        ended->fields.instance = lease->instance;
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

/* Returns its index, or all->count. */
static size_t find_instance(const struct instances *all, const struct rf_lease_request *request)
{
    size_t i = 0;
    while (i < all->count &&
           (request->instance != 0 ? all->at[i].value->fields.instance != request->instance
                                   : strcmp(all->at[i].value->fields.addr, request->addr) != 0)) {
        i++;
    }
    return i;
}

/* The clock, but later than the numbers that any registry chose before. */
static uint64_t choose_instance(const struct rf_etcd_plan *plan, const struct instances *all,
                                const struct rf_etcd_value *ended)
{
    uint64_t instance = plan->now_ms;
    for (size_t i = 0; i < all->count; i++) {
        const struct rf_etcd_value *value = all->at[i].value;
        if (!value->is_numbered && value->fields.instance >= instance) {
            instance = value->fields.instance + 1;
        }
    }
    while (is_deleted(ended, instance)) {
        instance++;
    }
    return rf_earlier(instance, RF_LEASE_INSTANCE_MAX);
}

/* `known` is the stored lease of the request's instance, or NULL. */
static struct rf_etcd_value wanted_value(const struct rf_etcd_plan *plan,
                                         const struct rf_lease_request *request,
                                         const struct rf_etcd_value *known, uint64_t instance)
{
    struct rf_etcd_value value = known != NULL ? *known : (struct rf_etcd_value){0};
    if (known == NULL || request->op == RF_LEASE_PUT) {
        value.fields = *request;
    }
    value.fields.token = request->token;
    value.fields.instance = instance;
    value.is_numbered |= request->instance != 0;
    if (rf_lease_new_reason(&value.fields, known != NULL ? &known->fields : NULL,
                            listed_lease(plan), &value.reason)) {
        value.since_ms = plan->now_ms;
    }
    return value;
}

/* Returns the stored instance with its lease, as far as they can stay. */
static struct instance keep_or_replace(struct rf_etcd_plan *plan, struct instance known,
                                       const struct rf_etcd_value *wanted)
{
    const struct rf_etcd_value *ended = read_value(plan, RF_ETCD_ENDED);
    const bool had_ended = ended != NULL && ended->fields.instance == wanted->fields.instance;
    if (had_ended) { /* it returns after a crash or a revocation, or within its close grace */
        edit_ended(plan, 0)->fields.instance = 0;
    }
    if (known.value == NULL || had_ended || known.lease == plan->dead_lease ||
        known.value->fields.ttl_s != wanted->fields.ttl_s) {
        return (struct instance){wanted, grant(plan, RF_ETCD_GRANT_MAIN, wanted->fields.ttl_s)};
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
                            RF_QUOTED(request->id));
    }
    const struct rf_etcd_value *ended = read_value(plan, RF_ETCD_ENDED);
    uint64_t instance = request->instance != 0 ? request->instance : request->held_instance;
    if (is_deleted(ended, instance)) {
        return rf_lease_fail_deleted(request, err);
    }
    const size_t index = find_instance(&all, request);
    struct instance known = {0};
    if (index < all.count) {
        known = all.at[index];
        instance = known.value->fields.instance;
        plan->known = &known.value->fields;
        drop(&all, index);
    } else if (instance == 0) {
        instance = choose_instance(plan, &all, ended);
    }
    const struct rf_etcd_value wanted = wanted_value(plan, request, known.value, instance);
    const struct rf_lease_request *listed = listed_lease(plan);
    plan->result = (struct rf_lease_result){.instance = instance, .ttl_s = wanted.fields.ttl_s};
    if (all.count < 2 || all.at[1].value->fields.instance < instance) {
        const struct instance own = keep_or_replace(plan, known, &wanted);
        const struct rf_lease_request *admitted = plan->known != NULL ? plan->known : listed;
        plan->needs_admission =
            admitted == NULL || !rf_lease_has_same_points(admitted, &wanted.fields);
        insert(&all, own.value, own.lease);
        write_instances(plan, &all);
    }
    const struct rf_lease_request *first = &all.at[0].value->fields;
    return first->instance == instance ? 0 : rf_lease_fail_superseded(first, err);
}

/* ---- the end of a lease ---- */

static bool is_covered(const struct rf_lease_request *request, const struct rf_etcd_value *lease)
{
    return request->instance != 0
               ? lease->fields.instance == request->instance
               : !lease->is_numbered &&
                     (request->addr == NULL || strcmp(request->addr, lease->fields.addr) == 0);
}

void rf_etcd_plan_delete(struct rf_etcd_plan *plan, const struct rf_lease_request *request)
{
    struct instances all;
    const bool is_ours = read_instances(plan, &all);
    for (size_t i = all.count; i-- > 0;) {
        const struct rf_lease_request *lease = &all.at[i].value->fields;
        if (is_covered(request, all.at[i].value)) {
            note_deleted(plan, lease->instance, lease->ttl_s);
            end_instance(plan, &all, i,
                         request->has_crashed ? RF_REASON_CRASHED : RF_REASON_STOPPED);
        }
    }
    if (request->instance != 0 && plan->revocable == 0) {
        /* A client that stops may close its held connection before its DELETE arrives. */
        const struct rf_etcd_value *ended = read_value(plan, RF_ETCD_ENDED);
        if (!request->has_crashed && ended != NULL && ended->fields.instance == request->instance &&
            !is_deleted(ended, request->instance)) {
            edit_ended(plan, 0)->reason = RF_REASON_STOPPED;
        }
        note_deleted(plan, request->instance, 0);
    }
    if (is_ours) {
        write_instances(plan, &all);
    } else if (all.count == 0) {
        rf_etcd_plan_set(plan, RF_ETCD_STANDBY, NULL, 0);
    }
}

/* The grace is a shorter lease, so it ends on time even if this registry does not. */
void rf_etcd_plan_refused(struct rf_etcd_plan *plan, const struct rf_lease_request *request)
{
    struct instances all;
    const bool is_ours = read_instances(plan, &all);
    const size_t index = find_instance(&all, request);
    if (!is_ours || index == all.count) {
        return;
    }
    const struct rf_lease_request *lease = &all.at[index].value->fields;
    if (strcmp(lease->addr, request->addr) != 0) {
        return;
    }
    if (request->close_grace_s == 0 || lease != listed_lease(plan)) {
        end_instance(plan, &all, index, RF_REASON_CRASHED);
    } else {
        note_reason(plan, lease, RF_REASON_CRASHED);
        if (request->close_grace_s < lease->ttl_s) {
            all.at[index].lease = grant(plan, RF_ETCD_GRANT_MAIN, request->close_grace_s);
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
    } else if (before == NULL || (request->output != NULL &&
                                  !rf_text_is_equal(request->output, before->fields.output))) {
        const struct rf_etcd_value mark = {
            .fields = {.output = request->output},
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
