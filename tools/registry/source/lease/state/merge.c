/* SPDX-License-Identifier: MIT */
#include <string.h>

#include "core/base/text.h"
#include "tools/registry/source/lease/state/private.h"

/* What a member's records say, before health is considered. */
struct verdict {
    struct rf_lease_record *record; /* NULL: not listed */
    enum rf_member_state state;
    enum rf_member_reason reason;
    uint64_t since_ms;
    bool is_kept;
    enum rf_failure failure; /* as in struct rf_lease_member */
};

/* Unlike a DELETE, it lets the instance register again, with another token. */
static bool is_revocation(const struct rf_lease_value *tombstone)
{
    return tombstone->reason == RF_REASON_EXPIRED;
}

static enum rf_member_reason reason_of(const struct rf_lease_record *tombstone)
{
    const enum rf_member_reason reason = tombstone->value.reason;
    return reason == RF_REASON_EXPIRED || reason == RF_REASON_CRASHED ? reason : RF_REASON_STOPPED;
}

static bool covers(const struct rf_lease_value *tombstone, const struct rf_lease_value *lease)
{
    const struct rf_lease_request *deleted = &tombstone->fields;
    if (deleted->instance != 0) {
        return deleted->instance == lease->fields.instance &&
               (!is_revocation(tombstone) || lease->stamp <= tombstone->stamp);
    }
    return !lease->is_numbered && lease->stamp < tombstone->stamp &&
           (deleted->addr == NULL || strcmp(deleted->addr, lease->fields.addr) == 0);
}

const struct rf_lease_record *rf_lease_tombstone(const struct rf_lease_member *member,
                                                 const struct rf_lease_value *lease)
{
    const struct rf_lease_record *first = NULL;
    for (const struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        if (at->value.kind == RF_RECORD_TOMBSTONE && covers(&at->value, lease) &&
            (first == NULL || at->value.stamp < first->value.stamp)) {
            first = at;
        }
    }
    return first;
}

bool rf_lease_is_live(const struct rf_lease_record *record)
{
    return record->value.kind == RF_RECORD_LEASE && !record->value.is_ended &&
           record->value.fields.ttl_s > record->table->lapsed_s &&
           rf_lease_tombstone(record->member, &record->value) == NULL;
}

bool rf_lease_is_greater(const struct rf_lease_record *a, const struct rf_lease_record *b)
{
    if (b == NULL) {
        return true;
    }
    if (a->value.fields.instance != b->value.fields.instance) {
        return a->value.fields.instance > b->value.fields.instance;
    }
    if (a->value.stamp != b->value.stamp) {
        return a->value.stamp > b->value.stamp;
    }
    return a->table != NULL && (b->table == NULL || a->table->run > b->table->run);
}

static bool is_running(const struct rf_lease_member *member)
{
    return member->listed != NULL && member->state == RF_MEMBER_ALIVE;
}

/* ---- which lease is listed ---- */

/* Ends the own leases that were deleted, so that none can outlast its tombstone. */
static void end_deleted(struct rf_leases *leases, struct rf_lease_member *member)
{
    for (struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        if (at->table == leases->own && at->value.kind == RF_RECORD_LEASE && !at->value.is_ended) {
            const struct rf_lease_record *tombstone = rf_lease_tombstone(member, &at->value);
            if (tombstone != NULL) {
                rf_lease_record_end(leases, at, reason_of(tombstone), tombstone->value.since_ms);
            }
        }
    }
}

static struct verdict departure(const struct rf_leases *leases, struct rf_lease_record *record)
{
    const struct rf_lease_member *member = record->member;
    const struct rf_lease_record *tombstone = rf_lease_tombstone(member, &record->value);
    struct verdict verdict = {.record = record, .reason = RF_REASON_EXPIRED};
    if (tombstone != NULL) {
        verdict.reason = reason_of(tombstone);
        verdict.since_ms = tombstone->value.since_ms;
    } else if (record->value.is_ended) {
        verdict.reason = record->value.reason;
        verdict.since_ms = record->value.since_ms;
    } else { /* its registry is silent */
        verdict.since_ms = member->listed == record && !is_running(member)
                               ? member->since_ms
                               : leases->time.wall_us / 1000;
    }
    verdict.state = verdict.reason == RF_REASON_STOPPED ? RF_MEMBER_LEFT : RF_MEMBER_FAILED;
    return verdict;
}

/* Whether a member that has lost its last lease stays listed: its renewals may only be failing to
 * reach this registry. `departed` is what would be listed instead. */
static bool must_keep(const struct rf_leases *leases, const struct rf_lease_member *member,
                      const struct verdict *departed)
{
    const struct rf_lease_record *listed = member->listed;
    if (!is_running(member) ||
        rf_freshness_wait_s(listed->value.fields.ttl_s) <= leases->trusted_s) {
        return false;
    }
    if (listed->value.fields.ttl_s == 0) { /* it gossips, so no DELETE applies */
        return leases->is_cut_off;
    }
    if (rf_lease_tombstone(member, &listed->value) != NULL) {
        return false;
    }
    return departed->record == NULL || departed->reason == RF_REASON_EXPIRED ||
           departed->record->value.fields.instance < listed->value.fields.instance ||
           departed->record->value.stamp < listed->value.stamp;
}

static struct verdict decide(const struct rf_leases *leases, const struct rf_lease_member *member)
{
    struct rf_lease_record *live = NULL;
    struct rf_lease_record *ended = NULL;
    for (struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        if (rf_lease_is_live(at)) {
            live = rf_lease_is_greater(at, live) ? at : live;
        } else if (at->value.kind == RF_RECORD_LEASE &&
                   at->table->lapsed_s < at->value.fields.ttl_s + RF_LEASES_DEPARTED_S) {
            ended = rf_lease_is_greater(at, ended) ? at : ended;
        }
    }
    if (live != NULL) {
        return (struct verdict){live,  RF_MEMBER_ALIVE, live->value.reason, live->value.since_ms,
                                false, RF_FAILURE_ERROR};
    }
    const struct verdict departed = ended != NULL ? departure(leases, ended) : (struct verdict){0};
    return must_keep(leases, member, &departed)
               ? (struct verdict){member->listed, RF_MEMBER_ALIVE, member->reason, member->since_ms,
                                  true,           member->failure}
               : departed;
}

/* ---- health ---- */

static bool is_checked(const struct verdict *verdict)
{
    return verdict->record != NULL && verdict->state == RF_MEMBER_ALIVE && !verdict->is_kept &&
           verdict->record->value.fields.check != NULL;
}

/* Whether any record shows that the lease's instance has passed a check at its address. A client
 * without a number gets a new one from a registry that has not heard of its lease yet. */
static bool has_passed(const struct rf_lease_member *member, const struct rf_lease_value *lease)
{
    for (const struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        const struct rf_lease_value *value = &at->value;
        const bool is_same = value->fields.instance == lease->fields.instance ||
                             (value->kind == RF_RECORD_LEASE && !lease->is_numbered);
        if (is_same && rf_text_is_equal(value->fields.addr, lease->fields.addr) &&
            (value->kind == RF_RECORD_CHECK
                 ? value->has_passed && !value->is_ended
                 : value->fields.check != NULL && !value->awaits_check && rf_lease_is_live(at))) {
            return true;
        }
    }
    return false;
}

/* The end of the check result with the pass may arrive before the lease that has noted it. */
static bool was_seen_passing(const struct rf_lease_member *member,
                             const struct rf_lease_value *lease)
{
    const struct rf_lease_value *listed = is_running(member) ? &member->listed->value : NULL;
    return listed != NULL && listed->awaits_check && member->failure != RF_FAILURE_NEVER_PASSED &&
           listed->fields.instance == lease->fields.instance &&
           strcmp(listed->fields.addr, lease->fields.addr) == 0;
}

/* Notes a first pass in the own leases, where it outlasts the registry that has checked. */
static void note_passes(struct rf_leases *leases, const struct rf_lease_member *member)
{
    for (struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        if (at->table == leases->own && at->value.awaits_check && !at->value.is_ended &&
            has_passed(member, &at->value)) {
            at->value.awaits_check = false;
            rf_lease_record_republish(leases, at);
        }
    }
}

/* A check result ends with the instance that it is about, or when it has nothing to tell. */
static void end_own_check(struct rf_leases *leases, const struct rf_lease_member *member,
                          const struct verdict *verdict)
{
    const struct rf_lease_value key = {.kind = RF_RECORD_CHECK};
    struct rf_lease_record *own = rf_lease_record_find(member, leases->own, &key);
    if (own != NULL && !own->value.is_ended &&
        (!is_checked(verdict) ||
         own->value.fields.instance != verdict->record->value.fields.instance ||
         (own->value.failures == RF_LEASE_CHECK_PASSES && !verdict->record->value.awaits_check))) {
        rf_lease_record_end(leases, own, RF_REASON_RECOVERED, 0);
    }
}

/* Nobody checks a kept member. If it was unhealthy, its checks resume as failing, so that it gets
 * no keys before a pass. Returns that result, or NULL, also if out of memory. */
static struct rf_lease_record *resume_own_check(struct rf_leases *leases,
                                                const struct rf_lease_member *member,
                                                const struct verdict *verdict)
{
    if (!member->kept.is_linked || !is_checked(verdict)) {
        return NULL;
    }
    const struct rf_lease_value *lease = &verdict->record->value;
    const struct rf_lease_request *kept = &member->listed->value.fields;
    const struct rf_lease_request *last =
        member->failed != NULL ? &member->failed->value.fields : kept;
    if ((member->failed == NULL && (!kept->is_unhealthy || lease->fields.is_unhealthy)) ||
        lease->awaits_check || strcmp(kept->addr, lease->fields.addr) != 0) {
        return NULL;
    }
    const struct rf_lease_value value = {
        .kind = RF_RECORD_CHECK,
        .fields = {.group = kept->group,
                   .id = kept->id,
                   .instance = lease->fields.instance,
                   .addr = kept->addr,
                   .output = last->output,
                   .failure =
                       last->failure == RF_FAILURE_TIMEOUT ? RF_FAILURE_TIMEOUT : RF_FAILURE_ERROR},
        .stamp = rf_lease_stamp(leases),
        .failures = RF_LEASE_CHECK_FAILS,
    };
    return rf_lease_record_put(leases, leases->own, &value, leases->own->version + 1, 0);
}

static bool is_better_witness(const struct rf_lease_value *a, const struct rf_lease_value *b)
{
    return a->fields.failure != b->fields.failure ? a->fields.failure == RF_FAILURE_ERROR
                                                  : a->stamp < b->stamp;
}

/* A failed check, if more than half of the registries that are heard report one. It is a timeout
 * only if all of them are. */
static struct rf_lease_record *vote(const struct rf_leases *leases,
                                    const struct rf_lease_member *member, uint64_t instance)
{
    struct rf_lease_record *first = NULL;
    uint32_t count = 0;
    for (struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        if (at->value.failures == RF_LEASE_CHECK_FAILS && at->table->is_heard &&
            at->value.fields.instance == instance) {
            first = first == NULL || is_better_witness(&at->value, &first->value) ? at : first;
            count++;
        }
    }
    return 2 * count > leases->heard_count ? first : NULL;
}

/* Returns the failed check to list, and adjusts the reason and time of a running member. */
static struct rf_lease_record *judge_health(const struct rf_leases *leases,
                                            const struct rf_lease_member *member,
                                            struct rf_lease_record *resumed,
                                            struct verdict *verdict)
{
    if (verdict->is_kept) {
        return member->failed;
    }
    if (verdict->record == NULL || verdict->state != RF_MEMBER_ALIVE) {
        return NULL;
    }
    const uint64_t instance = verdict->record->value.fields.instance;
    const bool is_same = is_running(member) && member->listed->value.fields.instance == instance;
    struct rf_lease_record *before = resumed == NULL && is_same ? member->failed : resumed;
    struct rf_lease_record *failed = NULL;
    if (is_checked(verdict)) {
        failed = leases->is_cut_off ? before : vote(leases, member, instance);
        const struct rf_lease_value *lease = &verdict->record->value;
        verdict->failure = failed != NULL ? failed->value.fields.failure : RF_FAILURE_ERROR;
        if (lease->awaits_check && !has_passed(member, lease) && !was_seen_passing(member, lease)) {
            verdict->failure = RF_FAILURE_NEVER_PASSED;
        }
    }
    if ((failed != NULL) != (before != NULL)) {
        verdict->reason = failed != NULL ? RF_REASON_CHECK_FAILED : RF_REASON_RECOVERED;
        verdict->since_ms = leases->time.wall_us / 1000;
        return failed;
    }
    const bool has_recovered =
        is_same && member->reason == RF_REASON_RECOVERED && member->since_ms > verdict->since_ms;
    if (before != NULL || has_recovered) {
        verdict->reason = member->reason;
        verdict->since_ms = member->since_ms;
    }
    return failed;
}

/* ---- quotas ---- */

/* Whether another registry has a newer lease of the same instance. */
static bool is_outdated(const struct rf_lease_record *record)
{
    for (const struct rf_lease_record *at = record->member->records; at != NULL; at = at->next) {
        if (at->value.fields.instance == record->value.fields.instance &&
            at->value.stamp > record->value.stamp && rf_lease_is_live(at)) {
            return true;
        }
    }
    return false;
}

/* A member counts against the token that wrote it last, with the most points of any live instance:
 * a standby takes over without another write. */
static void charge(struct rf_leases *leases, struct rf_lease_member *member)
{
    const struct rf_lease_value *last = NULL;
    uint32_t points = 0;
    for (const struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        const struct rf_lease_value *value = &at->value;
        if (value->fields.token != NULL && rf_lease_is_live(at) && !is_outdated(at)) {
            last = last == NULL || value->stamp > last->stamp ? value : last;
            points = value->fields.points > points ? value->fields.points : points;
        }
    }
    const bool is_departed = last == NULL && member->listed != NULL;
    last = is_departed ? &member->listed->value : last;
    rf_lease_charge_set(&leases->accounts, &member->charge,
                        last != NULL ? last->fields.token : NULL, points, is_departed);
}

/* ---- the view ---- */

static void replace(struct rf_lease_record **slot, struct rf_lease_record *record)
{
    if (record != NULL) {
        record->refs++;
    }
    rf_lease_record_unref(*slot);
    *slot = record;
}

static void count_running(struct rf_leases *leases, const struct rf_lease_member *member, int step)
{
    if (is_running(member)) {
        leases->running_count += (size_t)step;
        leases->waits[rf_freshness_wait_s(member->listed->value.fields.ttl_s)] += (size_t)step;
    }
}

static void list(struct rf_leases *leases, struct rf_lease_member *member,
                 const struct verdict *verdict, struct rf_lease_record *failed)
{
    if (verdict->record != member->listed || failed != member->failed ||
        verdict->failure != member->failure ||
        (verdict->record != NULL &&
         (verdict->state != member->state || verdict->reason != member->reason ||
          verdict->since_ms != member->since_ms))) {
        rf_lease_link_set(&leases->changed, &member->changed, true);
    }
    count_running(leases, member, -1);
    replace(&member->listed, verdict->record);
    replace(&member->failed, failed);
    member->failure = verdict->failure;
    member->state = verdict->state;
    member->reason = verdict->reason;
    member->since_ms = verdict->since_ms;
    count_running(leases, member, +1);
    leases->checks_version += member->checked.is_linked || is_checked(verdict);
    rf_lease_link_set(&leases->checked, &member->checked, is_checked(verdict));
    rf_lease_link_set(&leases->kept, &member->kept, verdict->is_kept);
}

void rf_lease_merge(struct rf_leases *leases)
{
    struct rf_lease_member *member;
    while ((member = RF_LIST_FIRST(&leases->dirty, struct rf_lease_member, dirty.link)) != NULL) {
        end_deleted(leases, member);
        note_passes(leases, member);
        struct verdict verdict = decide(leases, member);
        end_own_check(leases, member, &verdict);
        struct rf_lease_record *resumed = resume_own_check(leases, member, &verdict);
        struct rf_lease_record *failed = judge_health(leases, member, resumed, &verdict);
        list(leases, member, &verdict, failed);
        charge(leases, member);
        rf_lease_link_set(&leases->dirty, &member->dirty, false);
        rf_lease_member_free_if_unused(leases, member);
    }
}

void rf_lease_keep(struct rf_leases *leases, struct rf_lease_record *record)
{
    const struct verdict verdict = {
        record, RF_MEMBER_ALIVE, record->value.reason, record->value.since_ms,
        true,   RF_FAILURE_ERROR};
    list(leases, record->member, &verdict, NULL);
    rf_lease_record_unref(record);
}

/* Combines the registries' check with the client's own. */
static void view_health(const struct rf_lease_member *member, struct rf_lease_view *view)
{
    const struct rf_lease_request *lease = view->lease;
    const bool is_waiting = member->failure == RF_FAILURE_NEVER_PASSED;
    if (lease->is_unhealthy) {
        view->failure = lease->failure;
        view->output = lease->output;
    } else if (is_waiting) {
        view->output = RF_LEASE_UNCHECKED_TEXT;
    }
    if (member->failed != NULL) {
        view->output = member->failed->value.fields.output;
    }
    if (is_waiting || (member->failed != NULL &&
                       (!lease->is_unhealthy || lease->failure == RF_FAILURE_TIMEOUT))) {
        view->failure = member->failure;
    }
    view->is_unhealthy = lease->is_unhealthy || is_waiting || member->failed != NULL;
}

static struct rf_lease_view view_of(const struct rf_lease_member *member)
{
    struct rf_lease_view view = {.group = member->group->name, .id = member->id};
    if (member->listed == NULL) {
        return view;
    }
    view.lease = &member->listed->value.fields;
    view.state = member->state;
    view.reason = member->reason;
    view.since_ms = member->since_ms;
    view.is_kept = member->kept.is_linked;
    if (is_running(member)) {
        view_health(member, &view);
    } else {
        const struct rf_lease_record *tombstone =
            rf_lease_tombstone(member, &member->listed->value);
        view.output =
            tombstone != NULL && is_revocation(&tombstone->value) ? RF_LEASE_REVOKED_TEXT : NULL;
    }
    return view;
}

bool rf_leases_peek_change(const struct rf_leases *leases, struct rf_lease_view *ret_view)
{
    const struct rf_lease_member *member =
        RF_LIST_FIRST(&leases->changed, struct rf_lease_member, changed.link);
    if (member != NULL) {
        *ret_view = view_of(member);
    }
    return member != NULL;
}

void rf_leases_consume_change(struct rf_leases *leases)
{
    struct rf_lease_member *member =
        RF_LIST_FIRST(&leases->changed, struct rf_lease_member, changed.link);
    RF_ASSERT(member != NULL);
    rf_lease_link_set(&leases->changed, &member->changed, false);
    rf_lease_member_free_if_unused(leases, member);
}

bool rf_leases_find(const struct rf_leases *leases, const char *group, const char *id,
                    struct rf_lease_view *ret_view)
{
    const struct rf_lease_member *member = rf_lease_member_find(leases, group, id);
    if (member == NULL || member->listed == NULL) {
        return false;
    }
    *ret_view = view_of(member);
    return true;
}

struct visitor {
    void (*visit)(void *context, const struct rf_lease_view *view);
    void *context;
};

static void visit_member(struct rf_hash_table_link *link, void *context)
{
    const struct visitor *visitor = context;
    const struct rf_lease_view view = view_of(RF_CONTAINER(link, struct rf_lease_member, by_name));
    if (view.lease != NULL) {
        visitor->visit(visitor->context, &view);
    }
}

void rf_leases_visit(struct rf_leases *leases,
                     void (*visit)(void *context, const struct rf_lease_view *view), void *context)
{
    struct visitor visitor = {visit, context};
    rf_hash_table_visit(&leases->members, visit_member, &visitor);
}
