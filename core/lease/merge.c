/* SPDX-License-Identifier: MIT
 *
 * merge.c - computes each member's state from its records in the lease tables of all registries.
 *
 * A record is a lease, a health check result, or a "tombstone", which deletes leases. It is "local"
 * if this registry has written it. A lease belongs to one process of the member, an "instance", and
 * is "live" until it ends, expires or is deleted. The merge chooses one of the member's leases as
 * the "listed" lease, which clients see. private.h has the data structures.
 */
#include <string.h>

#include "core/base/text.h"
#include "core/lease/private.h"

/* The result of merging a member's records: which lease is listed, and in which state. judge_health
 * then adds the result of the health checks. */
struct verdict {
    struct rf_lease_record *record; /* NULL: not listed */
    enum rf_member_state state;
    enum rf_member_reason reason;
    uint64_t since_ms;
    bool is_kept;
    enum rf_failure failure; /* how the health check failed, if it did */
};

/* Whether the tombstone was written because an access token was revoked. Unlike a DELETE, a
 * revocation lets the instance register again, with another access token. */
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
    const struct rf_lease *deleted = &tombstone->fields;
    if (deleted->member.instance != 0) {
        return deleted->member.instance == lease->fields.member.instance &&
               (!is_revocation(tombstone) || lease->stamp <= tombstone->stamp);
    }
    return !lease->is_numbered && lease->stamp < tombstone->stamp &&
           (deleted->member.addr == NULL ||
            strcmp(deleted->member.addr, lease->fields.member.addr) == 0);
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
           record->value.fields.member.ttl_s > record->table->lapsed_s &&
           rf_lease_tombstone(record->member, &record->value) == NULL;
}

bool rf_lease_is_greater(const struct rf_lease_record *a, const struct rf_lease_record *b)
{
    if (b == NULL) {
        return true;
    }
    if (a->value.fields.member.instance != b->value.fields.member.instance) {
        return a->value.fields.member.instance > b->value.fields.member.instance;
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

/* Ends the local leases that a tombstone has deleted. Otherwise such a lease could become live
 * again when the tombstone is purged. */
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
    } else { /* the lease has expired, because the registry that wrote it is silent */
        verdict.since_ms = member->listed == record && !is_running(member)
                               ? member->since_ms
                               : leases->time.wall_us / 1000;
    }
    verdict.state = verdict.reason == RF_REASON_STOPPED ? RF_MEMBER_LEFT : RF_MEMBER_FAILED;
    return verdict;
}

/* Whether a member stays listed as running although it has no live lease. The member may be
 * renewing its lease at a registry that this one cannot hear. So an expiry counts only after this
 * registry has been in contact with a majority, or reachable by members, for the member's TTL
 * (clamped to 3..60 s). `departed` is the verdict that applies if the member is not kept. */
static bool must_keep(const struct rf_leases *leases, const struct rf_lease_member *member,
                      const struct verdict *departed)
{
    const struct rf_lease_record *listed = member->listed;
    if (!is_running(member) ||
        rf_freshness_wait_s(listed->value.fields.member.ttl_s) <= leases->trusted_s) {
        return false;
    }
    /* A TTL of 0 marks a gossip member that was restored from disk. Tombstones do not apply to
     * it. */
    if (listed->value.fields.member.ttl_s == 0) {
        return leases->is_cut_off;
    }
    if (rf_lease_tombstone(member, &listed->value) != NULL) {
        return false;
    }
    return departed->record == NULL || departed->reason == RF_REASON_EXPIRED ||
           departed->record->value.fields.member.instance < listed->value.fields.member.instance ||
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
                   at->table->lapsed_s < at->value.fields.member.ttl_s + RF_LEASES_DEPARTED_S) {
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

/* Whether any record shows that the lease's instance has passed a health check at the lease's
 * address. If the client chose no instance number, a pass that is recorded in any live lease with
 * that address counts too. That client can have several numbers, because a registry that has not
 * yet copied its lease assigns a new number. */
static bool has_passed(const struct rf_lease_member *member, const struct rf_lease_value *lease)
{
    for (const struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        const struct rf_lease_value *value = &at->value;
        const bool is_same = value->fields.member.instance == lease->fields.member.instance ||
                             (value->kind == RF_RECORD_LEASE && !lease->is_numbered);
        if (is_same && rf_text_is_equal(value->fields.member.addr, lease->fields.member.addr) &&
            (value->kind == RF_RECORD_CHECK
                 ? value->has_passed && !value->is_ended
                 : value->fields.check != NULL && !value->awaits_check && rf_lease_is_live(at))) {
            return true;
        }
    }
    return false;
}

/* Whether the previous merge already found that this instance has passed its check. This covers a
 * gap in has_passed. A pass is first recorded in a check result. Then `awaits_check` is cleared in
 * the lease, and the check result is ended. If those two updates arrive here in reverse order, no
 * record shows the pass in between. */
static bool was_seen_passing(const struct rf_lease_member *member,
                             const struct rf_lease_value *lease)
{
    const struct rf_lease_value *listed = is_running(member) ? &member->listed->value : NULL;
    return listed != NULL && listed->awaits_check && member->failure != RF_FAILURE_NEVER_PASSED &&
           listed->fields.member.instance == lease->fields.member.instance &&
           strcmp(listed->fields.member.addr, lease->fields.member.addr) == 0;
}

/* Clears `awaits_check` in the local leases whose health check has passed. The lease itself then
 * records the pass. So the pass stays known even if the registry that ran the check goes away,
 * together with its check result. */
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

/* Ends this registry's check result in two cases: the instance is no longer checked, or the result
 * is a pass and `awaits_check` is already cleared in the listed lease. */
static void end_own_check(struct rf_leases *leases, const struct rf_lease_member *member,
                          const struct verdict *verdict)
{
    const struct rf_lease_value key = {.kind = RF_RECORD_CHECK};
    struct rf_lease_record *own = rf_lease_record_find(member, leases->own, &key);
    if (own != NULL && !own->value.is_ended &&
        (!is_checked(verdict) ||
         own->value.fields.member.instance != verdict->record->value.fields.member.instance ||
         (own->value.failures == RF_LEASE_CHECK_PASSES && !verdict->record->value.awaits_check))) {
        rf_lease_record_end(leases, own, RF_REASON_RECOVERED, 0);
    }
}

/* Keeps an unhealthy member unhealthy when it gets a live lease again. While the member was listed
 * without one (must_keep), it was not checked, and this registry's check result was ended. So this
 * function stores a new failed result, which lasts until a check passes. Returns that result, or
 * NULL if none is needed or an allocation failed. */
static struct rf_lease_record *resume_own_check(struct rf_leases *leases,
                                                const struct rf_lease_member *member,
                                                const struct verdict *verdict)
{
    if (!member->kept.is_linked || !is_checked(verdict)) {
        return NULL;
    }
    const struct rf_lease_value *lease = &verdict->record->value;
    const struct rf_lease *kept = &member->listed->value.fields;
    const struct rf_lease *last = member->failed != NULL ? &member->failed->value.fields : kept;
    if ((member->failed == NULL &&
         (!kept->member.is_unhealthy || lease->fields.member.is_unhealthy)) ||
        lease->awaits_check || strcmp(kept->member.addr, lease->fields.member.addr) != 0) {
        return NULL;
    }
    const struct rf_lease_value value = {
        .kind = RF_RECORD_CHECK,
        .fields = {.member.group = kept->member.group,
                   .member.id = kept->member.id,
                   .member.instance = lease->fields.member.instance,
                   .member.addr = kept->member.addr,
                   .member.output = last->member.output,
                   .member.failure = last->member.failure == RF_FAILURE_TIMEOUT ? RF_FAILURE_TIMEOUT
                                                                                : RF_FAILURE_ERROR},
        .stamp = rf_lease_stamp(leases),
        .failures = RF_LEASE_CHECK_FAILS,
    };
    return rf_lease_record_put(leases, leases->own, &value, leases->own->version + 1, 0);
}

static bool is_better_witness(const struct rf_lease_value *a, const struct rf_lease_value *b)
{
    return a->fields.member.failure != b->fields.member.failure
               ? a->fields.member.failure == RF_FAILURE_ERROR
               : a->stamp < b->stamp;
}

/* If more than half of the registries with a recent heartbeat report a failed check, returns one of
 * those results. Otherwise returns NULL. The returned result is a timeout only if all of the
 * failures are timeouts. */
static struct rf_lease_record *vote(const struct rf_leases *leases,
                                    const struct rf_lease_member *member, uint64_t instance)
{
    struct rf_lease_record *first = NULL;
    uint32_t count = 0;
    for (struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
        if (at->value.failures == RF_LEASE_CHECK_FAILS && at->table->is_heard &&
            at->value.fields.member.instance == instance) {
            first = first == NULL || is_better_witness(&at->value, &first->value) ? at : first;
            count++;
        }
    }
    return 2 * count > leases->heard_count ? first : NULL;
}

/* Returns the check result that makes the member unhealthy, or NULL. Updates `failure`, `reason`
 * and `since_ms` in `verdict`. `resumed` is the result of resume_own_check. */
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
    const uint64_t instance = verdict->record->value.fields.member.instance;
    const bool is_same =
        is_running(member) && member->listed->value.fields.member.instance == instance;
    struct rf_lease_record *before = resumed == NULL && is_same ? member->failed : resumed;
    struct rf_lease_record *failed = NULL;
    if (is_checked(verdict)) {
        failed = leases->is_cut_off ? before : vote(leases, member, instance);
        const struct rf_lease_value *lease = &verdict->record->value;
        verdict->failure = failed != NULL ? failed->value.fields.member.failure : RF_FAILURE_ERROR;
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

/* Whether another table has a newer live lease of the same instance as `record`. */
static bool is_outdated(const struct rf_lease_record *record)
{
    for (const struct rf_lease_record *at = record->member->records; at != NULL; at = at->next) {
        if (at->value.fields.member.instance == record->value.fields.member.instance &&
            at->value.stamp > record->value.stamp && rf_lease_is_live(at)) {
            return true;
        }
    }
    return false;
}

/* Counts the member toward the quota of the access token that wrote its latest lease. The token is
 * charged for the live instance with the most ring points, because any live instance can become the
 * listed one without another write, and so without a quota check. */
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
        leases->waits[rf_freshness_wait_s(member->listed->value.fields.member.ttl_s)] +=
            (size_t)step;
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

/* Combines the registries' check result with the health that the client reports itself. */
static void view_health(const struct rf_lease_member *member, struct rf_lease_view *view)
{
    const struct rf_lease *lease = view->lease;
    const bool is_waiting = member->failure == RF_FAILURE_NEVER_PASSED;
    if (lease->member.is_unhealthy) {
        view->failure = lease->member.failure;
        view->output = lease->member.output;
    } else if (is_waiting) {
        view->output = RF_LEASE_UNCHECKED_TEXT;
    }
    if (member->failed != NULL) {
        view->output = member->failed->value.fields.member.output;
    }
    if (is_waiting || (member->failed != NULL && (!lease->member.is_unhealthy ||
                                                  lease->member.failure == RF_FAILURE_TIMEOUT))) {
        view->failure = member->failure;
    }
    view->is_unhealthy = lease->member.is_unhealthy || is_waiting || member->failed != NULL;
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

void rf_leases_visit(struct rf_leases *leases,
                     void (*visit)(void *context, const struct rf_lease_view *view), void *context)
{
    RF_MAP_EACH(member, &leases->members, struct rf_lease_member) {
        const struct rf_lease_view view = view_of(member);
        if (view.lease != NULL) {
            visit(context, &view);
        }
    }
}
