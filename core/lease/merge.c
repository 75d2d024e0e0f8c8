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
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lease/private.h"
#include "core/lease/rules.h"

/* The result of merging a member's records: which lease is listed, and in which state. judge_health
 * then adds the result of the health checks. */
struct verdict {
    struct rf_lease_record *record; /* NULL: not listed */
    enum rf_member_state state;
    enum rf_member_reason reason;
    uint64_t since_ms;
    bool is_kept;
};

static uint64_t instance_of(const struct rf_lease_record *lease)
{
    return lease->value.lease->member.instance;
}

/* ---- tombstones ---- */

static bool covers(const struct rf_lease_value *tombstone, const struct rf_lease_value *value)
{
    const struct rf_lease_tombstone *end = tombstone->tombstone;
    if (tombstone->kind == RF_RECORD_REVOCATION) {
        return value->kind != RF_RECORD_REVOCATION && value->stamp <= tombstone->stamp &&
               rf_text_is_equal(end->token, rf_lease_token(value));
    }
    const struct rf_member named = {.instance = end->instance, .addr = end->addr};
    if (value->kind != RF_RECORD_LEASE || !rf_lease_is_deleted_by(&named, value->lease)) {
        return false;
    }
    return tombstone->kind == RF_RECORD_CRASH
               ? value->sequence <= end->sequence
               : end->instance != 0 || value->stamp < tombstone->stamp;
}

/* Returns a tombstone that covers `record`, or NULL. The first deletion is preferred, because a
 * client that stops may close its connection before its DELETE arrives. */
static const struct rf_lease_value *find_tombstone(const struct rf_lease_record *record)
{
    const struct rf_lease_value *first = nullptr;
    RF_LEASE_RECORD_EACH(at, record->member) {
        const struct rf_lease_value *value = &at->value;
        if (rf_lease_is_tombstone(value) && covers(value, &record->value) &&
            (first == nullptr || value->kind < first->kind ||
             (value->kind == first->kind && value->stamp < first->stamp))) {
            first = value;
        }
    }
    return first;
}

/* Removes the tombstones of revoked tokens, and ends the local leases that a tombstone covers.
 * Otherwise these records would apply again when the covering tombstone is purged. */
static void apply_tombstones(struct rf_leases *leases, struct rf_lease_member *member)
{
    for (struct rf_lease_record *at = member->records, *next; at != nullptr; at = next) {
        next = at->next;
        if (rf_lease_is_tombstone(&at->value) && find_tombstone(at) != nullptr) {
            rf_lease_record_remove(leases, at);
        }
    }
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->is_refused && at->value.is_ended) {
            /* The instance may have other leases, as in the tables of stopped registries. */
            rf_lease_put_crash(leases, at, false);
            at->is_refused = false;
        }
        if (at->table == leases->own && at->value.kind == RF_RECORD_LEASE && !at->value.is_ended) {
            const struct rf_lease_value *tombstone = find_tombstone(at);
            if (tombstone != nullptr) {
                at->is_refused = false;
                rf_lease_record_end(leases, at, tombstone->reason, tombstone->departed_ms);
            }
        }
    }
}

/* ---- which lease is listed ---- */

static bool is_live(const struct rf_lease_record *record)
{
    return record->value.kind == RF_RECORD_LEASE && !record->value.is_ended &&
           record->value.lease->member.ttl_s > record->table->lapsed_s &&
           find_tombstone(record) == nullptr;
}

/* Orders two leases that are in tables. The client's sequence counts before any registry's clock.
 * `b` may be NULL. */
static bool is_newer(const struct rf_lease_record *a, const struct rf_lease_record *b)
{
    if (b == nullptr || instance_of(a) != instance_of(b)) {
        return b == nullptr || instance_of(a) > instance_of(b);
    }
    if (a->value.sequence != b->value.sequence) {
        return a->value.sequence > b->value.sequence;
    }
    return a->value.stamp != b->value.stamp ? a->value.stamp > b->value.stamp
                                            : a->table->run > b->table->run;
}

static void mark_newest(const struct rf_lease_member *member)
{
    RF_LEASE_RECORD_EACH(at, member) {
        at->is_newest = is_live(at);
        for (struct rf_lease_record *other = member->records; at->is_newest && other != at;
             other = other->next) {
            if (other->is_newest && instance_of(other) == instance_of(at)) {
                other->is_newest = is_newer(other, at);
                at->is_newest = !other->is_newest;
            }
        }
    }
}

static uint64_t rank_of(const struct rf_lease_record *lease)
{
    return lease != nullptr ? rf_lease_rank(&lease->value.lease->member, lease->awaits_first_pass)
                            : 0;
}

uint64_t rf_lease_latest_instance(const struct rf_lease_member *member,
                                  const struct rf_lease *lease)
{
    uint64_t latest = lease->member.instance;
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->value.kind == RF_RECORD_LEASE && rf_lease_supersedes(at->value.lease, lease)) {
            latest = MAX(latest, instance_of(at));
        }
    }
    return latest;
}

static bool is_displaced(const struct rf_lease_record *lease)
{
    const struct rf_lease_value *value = &lease->value;
    RF_LEASE_RECORD_EACH(at, lease->member) {
        if (at->is_newest && rf_lease_displaces(at->value.lease, value->lease)) {
            return true;
        }
    }
    return value->known_instance != 0 &&
           rf_lease_latest_instance(lease->member, value->lease) > value->known_instance;
}

/* Returns the verdict for a member that has no live lease. It shows the instance that was listed
 * last, or else the greatest. */
static struct verdict departure(const struct rf_leases *leases,
                                const struct rf_lease_member *member)
{
    struct rf_lease_record *greatest = nullptr;
    struct rf_lease_record *last = nullptr;
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->value.kind == RF_RECORD_LEASE &&
            at->table->lapsed_s < at->value.lease->member.ttl_s + RF_LEASES_DEPARTED_S) {
            greatest = is_newer(at, greatest) ? at : greatest;
            if (member->listed != nullptr && instance_of(at) == instance_of(member->listed)) {
                last = is_newer(at, last) ? at : last;
            }
        }
    }
    struct verdict verdict = {.record = last != nullptr ? last : greatest};
    if (verdict.record == nullptr) {
        return verdict;
    }
    const struct rf_lease_value *end = find_tombstone(verdict.record);
    if (verdict.record->value.is_ended && (end == nullptr || end->kind == RF_RECORD_REVOCATION)) {
        end = &verdict.record->value;
    }
    if (end != nullptr) {
        verdict.reason = end->reason;
        verdict.since_ms = end->departed_ms;
    } else { /* the registry that wrote the lease is silent */
        verdict.reason = RF_REASON_EXPIRED;
        verdict.since_ms = member->listed == verdict.record && !rf_lease_member_is_running(member)
                               ? member->since_ms
                               : leases->time.wall_us / 1000;
    }
    verdict.state = verdict.reason == RF_REASON_STOPPED ? RF_MEMBER_LEFT : RF_MEMBER_FAILED;
    return verdict;
}

/* Whether the listed instance would leave the view only because its leases have expired. `live` is
 * the lease that would be listed in its place, or NULL. */
static bool has_only_expired(const struct rf_lease_member *member,
                             const struct rf_lease_record *live)
{
    const struct rf_lease_record *listed = member->listed;
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->value.kind != RF_RECORD_LEASE) {
            continue;
        }
        const bool is_same =
            instance_of(at) == instance_of(listed) ||
            rf_text_is_equal(at->value.lease->member.addr, listed->value.lease->member.addr);
        const bool is_successor =
            rank_of(at) >= rank_of(listed) && at->value.stamp >= listed->value.stamp;
        if ((is_same && at->is_newest) || (is_successor && find_tombstone(at) != nullptr)) {
            return false;
        }
    }
    return rank_of(listed) > rank_of(live) && find_tombstone(listed) == nullptr;
}

/* Whether the listed instance stays listed although it has no live lease. It may be renewing its
 * lease at a registry that this one cannot hear. So an expiry counts only after this registry has
 * been in contact with a majority, or reachable by members, for the member's TTL (clamped to
 * 3..60 s). Even then it does not count during a hold, which this function may start. */
static bool must_keep(struct rf_leases *leases, const struct rf_lease_member *member,
                      const struct rf_lease_record *live)
{
    if (!rf_lease_member_is_running(member)) {
        return false;
    }
    const uint32_t ttl_s = member->listed->value.lease->member.ttl_s;
    if (ttl_s == 0) { /* a gossip member that was restored from disk; tombstones do not apply */
        return live == nullptr && leases->is_cut_off;
    }
    return has_only_expired(member, live) &&
           (rf_freshness_wait_s(ttl_s) > leases->trusted_s || rf_lease_hold(leases, member));
}

static struct verdict decide(struct rf_leases *leases, const struct rf_lease_member *member)
{
    struct rf_lease_record *live = nullptr;
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->is_newest && rank_of(at) > rank_of(live) && !is_displaced(at)) {
            live = at;
        }
    }
    if (must_keep(leases, member, live)) {
        return (struct verdict){member->listed, RF_MEMBER_ALIVE, member->reason, member->since_ms,
                                true};
    }
    return live == nullptr
               ? departure(leases, member)
               : (struct verdict){live, RF_MEMBER_ALIVE, live->value.lease->member.reason,
                                  live->value.lease->member.since_ms, false};
}

/* ---- health ---- */

const struct rf_lease_check_result *rf_lease_check_of(const struct rf_lease_record *record,
                                                      const struct rf_lease *lease)
{
    const struct rf_lease_value *value = &record->value;
    if (value->kind != RF_RECORD_CHECK || value->is_ended ||
        value->check->instance != lease->member.instance ||
        !rf_text_is_equal(value->check->addr, lease->member.addr)) {
        return nullptr;
    }
    return &value->check->result;
}

static bool shows_pass(const struct rf_lease_record *record, const struct rf_lease *lease)
{
    if (!is_live(record)) {
        const struct rf_lease_check_result *result = rf_lease_check_of(record, lease);
        return result != nullptr && result->has_passed;
    }
    const struct rf_lease *other = record->value.lease;
    return other->check != nullptr && !record->awaits_first_pass &&
           (other->member.instance == lease->member.instance || !lease->is_numbered) &&
           rf_text_is_equal(other->member.addr, lease->member.addr);
}

/* Whether any record shows that the lease's instance has passed a health check at the lease's
 * address. If the client chose no instance number, a pass that is recorded in any live lease with
 * that address counts too. That client can have several numbers, because a registry that has not
 * yet copied its lease assigns a new number. */
static bool has_passed(const struct rf_lease_member *member, const struct rf_lease *lease)
{
    RF_LEASE_RECORD_EACH(at, member) {
        if (shows_pass(at, lease)) {
            return true;
        }
    }
    /* The records that showed the pass to the previous merge may have been replaced since. */
    return rf_lease_member_is_running(member) && !member->awaits_first_pass &&
           member->listed->value.lease->check != nullptr &&
           rf_lease_is_same_target(member->listed->value.lease, lease);
}

/* Notes which leases have passed their first check. A local lease then records that itself. So the
 * pass stays known even if the registry that ran the check goes away, together with its result. */
static void note_passes(struct rf_leases *leases, const struct rf_lease_member *member)
{
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->awaits_first_pass && !at->value.is_ended && has_passed(member, at->value.lease)) {
            at->awaits_first_pass = false;
        }
        if (at->table == leases->own && at->value.kind == RF_RECORD_LEASE && !at->value.is_ended &&
            !at->awaits_first_pass && at->value.lease->awaits_check) {
            rf_lease_record_set_passed(leases, at);
        }
    }
}

const struct rf_lease_record *rf_lease_find_checked(const struct rf_lease_member *member,
                                                    uint64_t instance, const char *addr)
{
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->is_newest && at->value.lease->check != nullptr && instance_of(at) == instance &&
            rf_text_is_equal(at->value.lease->member.addr, addr)) {
            return at;
        }
    }
    return nullptr;
}

struct rf_lease_record *rf_lease_put_check(struct rf_leases *leases,
                                           const struct rf_lease_record *lease,
                                           const struct rf_lease_check_result *result)
{
    const struct rf_lease_check check = {instance_of(lease), lease->value.lease->member.addr,
                                         *result};
    const struct rf_lease_value value = {
        .kind = RF_RECORD_CHECK, .check = &check, .stamp = rf_lease_stamp(leases)};
    return rf_lease_record_put(leases, leases->own, lease->member, &value, leases->own->version + 1,
                               0);
}

/* Updates the list of checked members. Ends a check result of this registry if its instance is no
 * longer checked, or if it is a pass that the lease already records. */
static void update_checks(struct rf_leases *leases, struct rf_lease_member *member)
{
    bool is_checked = false;
    RF_LEASE_RECORD_EACH(at, member) {
        is_checked |= at->is_newest && at->value.lease->check != nullptr;
        if (at->table == leases->own && at->value.kind == RF_RECORD_CHECK && !at->value.is_ended) {
            const struct rf_lease_check *check = at->value.check;
            const struct rf_lease_record *lease =
                rf_lease_find_checked(member, check->instance, check->addr);
            if (lease == nullptr || (check->result.state == RF_LEASE_CHECK_PASSES &&
                                     !lease->value.lease->awaits_check)) {
                rf_lease_record_end(leases, at, RF_REASON_RECOVERED, 0);
            }
        }
    }
    leases->checks_version += rf_list_has(&leases->checked, &member->checked) || is_checked;
    rf_list_set(&leases->checked, &member->checked, is_checked);
}

/* Keeps an unhealthy member unhealthy when it gets a live lease again. While the member was listed
 * without one (must_keep), it was not checked, and this registry's check result was ended. So this
 * function stores a new failed result, which lasts until a check passes. Returns that result, or
 * NULL if none is needed or an allocation failed. */
static struct rf_lease_record *resume_own_check(struct rf_leases *leases,
                                                const struct rf_lease_member *member,
                                                const struct rf_lease_record *record)
{
    const struct rf_lease *lease = record->value.lease;
    if (!member->is_kept || lease->check == nullptr || lease->awaits_check) {
        return nullptr;
    }
    const struct rf_member *kept = &member->listed->value.lease->member;
    if ((member->failed_check == nullptr && (!kept->is_unhealthy || lease->member.is_unhealthy)) ||
        strcmp(kept->addr, lease->member.addr) != 0) {
        return nullptr;
    }
    struct rf_lease_check_result result = {.state = RF_LEASE_CHECK_FAILS,
                                           .is_timeout = kept->failure == RF_FAILURE_TIMEOUT,
                                           .output = kept->output};
    if (member->failed_check != nullptr) {
        result.is_timeout = member->failed_check->value.check->result.is_timeout;
        result.output = member->failed_check->value.check->result.output;
    }
    return rf_lease_put_check(leases, record, &result);
}

static bool is_better_witness(const struct rf_lease_value *a, const struct rf_lease_value *b)
{
    const bool is_timeout = a->check->result.is_timeout;
    return is_timeout != b->check->result.is_timeout ? !is_timeout : a->stamp < b->stamp;
}

/* Returns a failed check result if the registries with a recent heartbeat make `lease` unhealthy,
 * and otherwise NULL. It is a timeout only if all of the failures are timeouts. `before` is the
 * previous result of this function. */
static struct rf_lease_record *vote(const struct rf_leases *leases,
                                    const struct rf_lease_record *lease,
                                    struct rf_lease_record *before)
{
    struct rf_lease_record *first = nullptr;
    size_t failures = 0;
    size_t passes = leases->heard_count;
    RF_LEASE_RECORD_EACH(at, lease->member) {
        const struct rf_lease_check_result *result = rf_lease_check_of(at, lease->value.lease);
        if (result != nullptr && at->table->is_heard) {
            passes -= result->state != RF_LEASE_CHECK_PASSES;
            if (result->state == RF_LEASE_CHECK_FAILS) {
                first =
                    first == nullptr || is_better_witness(&at->value, &first->value) ? at : first;
                failures++;
            }
        }
    }
    if (!rf_lease_is_failing(before != nullptr, failures, passes, leases->heard_count)) {
        return nullptr;
    }
    return first != nullptr ? first : before;
}

/* Returns the check result that makes the member unhealthy, or NULL. Updates `reason` and
 * `since_ms` in `verdict`. */
static struct rf_lease_record *judge_health(struct rf_leases *leases,
                                            const struct rf_lease_member *member,
                                            struct verdict *verdict)
{
    if (verdict->is_kept) {
        return member->failed_check;
    }
    if (verdict->record == nullptr || verdict->state != RF_MEMBER_ALIVE) {
        return nullptr;
    }
    const struct rf_lease *lease = verdict->record->value.lease;
    const bool is_same = rf_lease_member_is_running(member) &&
                         rf_lease_is_same_target(member->listed->value.lease, lease);
    struct rf_lease_record *resumed = resume_own_check(leases, member, verdict->record);
    struct rf_lease_record *before = resumed == nullptr && is_same ? member->failed_check : resumed;
    struct rf_lease_record *failed = nullptr;
    if (lease->check != nullptr) {
        failed = leases->is_cut_off ? before : vote(leases, verdict->record, before);
    }
    if ((failed != nullptr) != (before != nullptr)) {
        verdict->reason = failed != nullptr ? RF_REASON_CHECK_FAILED : RF_REASON_RECOVERED;
        verdict->since_ms = leases->time.wall_us / 1000;
        return failed;
    }
    const bool has_recovered =
        is_same && member->reason == RF_REASON_RECOVERED && member->since_ms > verdict->since_ms;
    if (before != nullptr || has_recovered) {
        verdict->reason = member->reason;
        verdict->since_ms = member->since_ms;
    }
    return failed;
}

/* ---- quotas ---- */

static void charge(struct rf_leases *leases, struct rf_lease_member *member)
{
    rf_lease_charge_clear(&leases->accounts, &member->charges);
    RF_LEASE_RECORD_EACH(at, member) {
        if (at->is_newest) {
            rf_lease_charge_add(&leases->accounts, &member->charges, at->value.lease, false);
        }
    }
    if (member->charges == nullptr && member->listed != nullptr) {
        rf_lease_charge_add(&leases->accounts, &member->charges, member->listed->value.lease, true);
    }
}

/* ---- the view ---- */

static void replace(struct rf_lease_record **slot, struct rf_lease_record *record)
{
    if (record != nullptr) {
        record->refs++;
    }
    rf_lease_record_unref(*slot);
    *slot = record;
}

static void update_lateness(struct rf_leases *leases, struct rf_lease_member *member)
{
    bool is_late = true;
    bool is_expired = true;
    RF_LEASE_RECORD_EACH(at, member) {
        is_expired &= !at->is_newest;
        is_late &= at->value.is_late || !at->table->is_heard || !is_live(at);
    }
    rf_lease_count_member(leases, member, -1);
    member->is_late = is_late;
    member->is_expired = is_expired;
    rf_lease_count_member(leases, member, +1);
}

static void list(struct rf_leases *leases, struct rf_lease_member *member,
                 const struct verdict *verdict, struct rf_lease_record *failed)
{
    const bool awaits_first_pass = verdict->record != nullptr && verdict->record->awaits_first_pass;
    if (verdict->record != member->listed || failed != member->failed_check ||
        awaits_first_pass != member->awaits_first_pass || verdict->is_kept != member->is_kept ||
        (verdict->record != nullptr &&
         (verdict->state != member->state || verdict->reason != member->reason ||
          verdict->since_ms != member->since_ms))) {
        rf_list_set(&leases->changed, &member->changed, true);
    }
    rf_lease_count_member(leases, member, -1);
    replace(&member->listed, verdict->record);
    replace(&member->failed_check, failed);
    member->awaits_first_pass = awaits_first_pass;
    member->is_kept = verdict->is_kept;
    member->state = verdict->state;
    member->reason = verdict->reason;
    member->since_ms = verdict->since_ms;
    rf_lease_count_member(leases, member, +1);
    rf_list_set(&leases->kept, &member->kept, verdict->is_kept);
}

void rf_lease_merge(struct rf_leases *leases)
{
    struct rf_lease_member *member;
    while ((member = RF_LIST_FIRST(&leases->dirty, struct rf_lease_member, dirty)) != nullptr) {
        rf_lease_member_recall(leases, member);
        apply_tombstones(leases, member);
        mark_newest(member);
        note_passes(leases, member);
        update_checks(leases, member);
        update_lateness(leases, member);
        struct verdict verdict = decide(leases, member);
        struct rf_lease_record *failed = judge_health(leases, member, &verdict);
        list(leases, member, &verdict, failed);
        charge(leases, member);
        rf_lease_update_probing(leases, member);
        rf_list_set(&leases->dirty, &member->dirty, false);
        rf_lease_member_free_if_unused(leases, member);
    }
}

void rf_lease_keep(struct rf_leases *leases, struct rf_lease_record *record)
{
    const struct verdict verdict = {record, RF_MEMBER_ALIVE, record->value.lease->member.reason,
                                    record->value.lease->member.since_ms, true};
    list(leases, record->member, &verdict, nullptr);
    rf_lease_record_unref(record);
}

static const char *departure_text(const struct rf_lease_member *member)
{
    const struct rf_lease_value *end = find_tombstone(member->listed);
    if (end == nullptr) {
        return nullptr;
    }
    if (member->reason == RF_REASON_EXPIRED) {
        return RF_LEASE_REVOKED_TEXT;
    }
    return end->tombstone->is_host_silent ? RF_HOST_SILENT_TEXT : nullptr;
}

static struct rf_lease_view view_of(const struct rf_lease_member *member)
{
    if (member->listed == nullptr) {
        return (struct rf_lease_view){.member = {.group = member->group->name, .id = member->id}};
    }
    struct rf_member shown = member->listed->value.lease->member;
    shown.state = member->state;
    shown.reason = member->reason;
    shown.since_ms = member->since_ms;
    shown.is_kept = member->is_kept;
    if (rf_lease_member_is_running(member)) {
        const struct rf_lease_record *failed = member->failed_check;
        rf_lease_add_check(&shown, failed != nullptr ? &failed->value.check->result : nullptr,
                           member->awaits_first_pass);
    } else {
        shown.output = departure_text(member);
        shown.is_unhealthy = false;
    }
    shown.failure = shown.is_unhealthy ? shown.failure : RF_FAILURE_ERROR;
    return (struct rf_lease_view){shown, member->listed->value.lease};
}

bool rf_leases_peek_change(const struct rf_leases *leases, struct rf_lease_view *ret_view)
{
    const struct rf_lease_member *member =
        RF_LIST_FIRST(&leases->changed, struct rf_lease_member, changed);
    if (member != nullptr) {
        *ret_view = view_of(member);
    }
    return member != nullptr;
}

void rf_leases_consume_change(struct rf_leases *leases)
{
    struct rf_lease_member *member =
        RF_LIST_FIRST(&leases->changed, struct rf_lease_member, changed);
    RF_ASSERT(member != nullptr);
    rf_list_set(&leases->changed, &member->changed, false);
    rf_lease_member_free_if_unused(leases, member);
}

bool rf_leases_find(const struct rf_leases *leases, const char *group, const char *id,
                    struct rf_lease_view *ret_view)
{
    const struct rf_lease_member *member = rf_lease_member_find(leases, group, id);
    if (member == nullptr || member->listed == nullptr) {
        return false;
    }
    *ret_view = view_of(member);
    return true;
}

void rf_leases_visit(struct rf_leases *leases,
                     void (*visit)(void *context, const struct rf_lease_view *view), void *context)
{
    RF_LEASE_MEMBER_EACH(member, leases)
    {
        const struct rf_lease_view view = view_of(member);
        if (view.lease != nullptr) {
            visit(context, &view);
        }
    }
}
