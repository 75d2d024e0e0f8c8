/* SPDX-License-Identifier: MIT
 *
 * write.c - executes registrations, deletions, revocations and health check reports.
 *
 * Every write goes to this registry's own "local" lease table. A PUT stores the lease of an
 * "instance", which is one process of a member. A DELETE stores a "tombstone", a record that
 * deletes leases. rules.h decides, and this file applies the result. See leases.h.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lease/private.h"
#include "core/lease/rules.h"

static int out_of_memory(struct rf_error *err)
{
    return rf_error_set(err, -ENOMEM, "this registry is out of memory; retry on another registry");
}

/* Checks the limits for a write that adds a record to the local table. A member's records are
 * counted for each token, so that one token cannot lock another out. */
static int check_limits(const struct rf_leases *leases, const struct rf_lease_member *member,
                        const char *token, struct rf_error *err)
{
    size_t count = 0;
    RF_LEASE_RECORD_EACH(at, member) {
        count += at->table == leases->own && at->value.kind != RF_RECORD_CHECK &&
                 rf_text_is_equal(rf_lease_token(&at->value), token);
    }
    if (count >= RF_LEASES_MEMBER_RECORDS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "member %s has reached the limit of %d recent instances and deletions; "
                            "keep one instance number for the life of a process",
                            RF_QUOTED(member->id), RF_LEASES_MEMBER_RECORDS_MAX);
    }
    if (leases->own->records_count >= RF_LEASES_RECORDS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "this registry has reached the limit of %d leases and recent "
                            "deletions; retry on another registry",
                            RF_LEASES_RECORDS_MAX);
    }
    return 0;
}

/* ---- PUT and DELETE ---- */

static const struct rf_lease *running_lease(const struct rf_lease_member *member)
{
    return rf_lease_member_is_running(member) ? member->listed->value.lease : nullptr;
}

/* Returns the live lease of the greatest instance that `request` names, or NULL. */
static const struct rf_lease_value *find_known(const struct rf_lease_member *member,
                                               const struct rf_lease *request)
{
    const struct rf_lease_value *known = nullptr;
    RF_LEASE_RECORD_EACH(at, member) {
        const struct rf_lease_value *value = &at->value;
        if (at->is_newest && rf_lease_is_named(request, value->lease, value->sequence) &&
            (known == nullptr || value->lease->member.instance > known->lease->member.instance)) {
            known = value;
        }
    }
    return known;
}

/* Returns the live lease of an instance in the local table, or NULL. */
static struct rf_lease_record *find_own(const struct rf_leases *leases,
                                        const struct rf_lease_member *member, uint64_t instance)
{
    struct rf_lease_record *own = rf_lease_find_in(member, leases->own, instance);
    return own != nullptr && !own->value.is_ended ? own : nullptr;
}

/* Whether a peer or the previous run may list an instance of which this registry knows nothing. One
 * that had started when the members were saved, and is not among them, has been out of its ring. */
static bool may_be_listed(const struct rf_leases *leases, const struct rf_lease_member *member,
                          const struct rf_member *named)
{
    const bool has_started_recently = leases->warm_up_left_ns > 0 || !leases->had_majority;
    return leases->holds.awaits_peer || (member->listed == nullptr && has_started_recently &&
                                         named->instance > leases->saved_ms &&
                                         rf_freshness_wait_s(named->ttl_s) > leases->trusted_s);
}

static struct rf_lease_facts facts_of(const struct rf_leases *leases,
                                      const struct rf_lease_member *member,
                                      const struct rf_lease *request)
{
    const struct rf_lease_record *own = find_own(leases, member, request->member.instance);
    const struct rf_lease_value *known = find_known(member, request);
    struct rf_lease_facts facts = {.known = known != nullptr ? known->lease : nullptr,
                                   .known_sequence = known != nullptr ? known->sequence : 0,
                                   .listed = running_lease(member),
                                   .received_sequence = own != nullptr ? own->received_sequence : 0,
                                   .now_ms = leases->time.wall_us / 1000};
    facts.may_be_listed = may_be_listed(leases, member, &request->member);
    RF_LEASE_RECORD_EACH(at, member) {
        const struct rf_lease_value *value = &at->value;
        if (value->kind == RF_RECORD_LEASE && !value->lease->is_numbered) {
            facts.assigned_instance = MAX(facts.assigned_instance, value->lease->member.instance);
        }
        if (rf_lease_is_tombstone(value) && request->member.instance != 0 &&
            value->tombstone->instance == request->member.instance) {
            facts.is_deleted |= value->kind == RF_RECORD_DELETION;
            if (value->kind == RF_RECORD_CRASH) {
                facts.crashed_sequence = MAX(facts.crashed_sequence, value->tombstone->sequence);
            }
        }
    }
    return facts;
}

struct rf_lease_usage rf_leases_usage(const struct rf_leases *leases,
                                      const struct rf_lease_request *request)
{
    const struct rf_lease *lease = &request->lease;
    const struct rf_lease_member *member =
        rf_lease_member_find(leases, lease->member.group, lease->member.id);
    const struct rf_lease_value *known = member != nullptr ? find_known(member, lease) : nullptr;
    return rf_lease_usage_of(&leases->accounts, member != nullptr ? member->charges : nullptr,
                             known != nullptr ? known->lease : nullptr, lease);
}

static int put(struct rf_leases *leases, struct rf_lease_member *member,
               const struct rf_lease_request *request, rf_leases_admit *admit, void *context,
               struct rf_lease_record **ret_own, struct rf_error *err)
{
    const struct rf_lease *stated = &request->lease;
    if (member->listed == nullptr) {
        rf_lease_detect_restart(leases, request);
        rf_lease_detect_replacement(leases, member, request);
    }
    struct rf_lease_facts facts = facts_of(leases, member, stated);
    struct rf_lease kept;
    if (facts.listed != nullptr && member->is_kept && facts.listed->member.instance != 0 &&
        rf_lease_is_named(stated, facts.listed, member->listed->value.sequence)) {
        /* The instance continues as it is listed, although its record may say that it expired. */
        kept = *facts.listed;
        kept.member.reason = member->reason;
        kept.member.since_ms = member->since_ms;
        kept.awaits_check = member->awaits_first_pass;
        facts.known = &kept;
        facts.known_sequence = member->listed->value.sequence;
    }
    struct rf_lease_decision decision;
    int code = rf_lease_decide_put(request, &facts, &decision, err);
    if (code == 0 && facts.known == nullptr) {
        code = check_limits(leases, member, stated->token, err);
    }
    if (code == 0 && admit != nullptr && decision.needs_admission) {
        code = admit(context, &decision.lease, facts.listed == nullptr, err);
    }
    if (code < 0) {
        return code;
    }
    struct rf_lease_record *own = find_own(leases, member, decision.lease.member.instance);
    const uint64_t known_instance = rf_lease_latest_instance(member, &decision.lease);
    if (own == nullptr || decision.is_changed || decision.skips_sequence ||
        known_instance > own->value.known_instance ||
        (leases->hosts.port != 0 && stated->close_grace_s != own->value.lease->close_grace_s) ||
        !rf_lease_has_same_fields(own->value.lease, &decision.lease)) {
        const struct rf_lease_value value = {.lease = &decision.lease,
                                             .stamp = rf_lease_stamp(leases),
                                             .sequence = request->sequence,
                                             .known_instance = known_instance};
        own = rf_lease_record_put(leases, leases->own, member, &value, leases->own->version + 1, 0);
        if (own == nullptr) {
            return out_of_memory(err);
        }
    }
    own->received_sequence = request->sequence;
    own->is_refused = false;
    own->deferred_s = 0;
    rf_lease_record_set_deadline(leases, own, leases->time.now_ns + stated->member.ttl_s * RF_S);
    leases->has_renewal = true;
    if (facts.listed != nullptr) {
        rf_lease_note_visit(leases, own->member);
    }
    *ret_own = own;
    return 0;
}

static int deregister(struct rf_leases *leases, struct rf_lease_member *member,
                      const struct rf_lease_request *request, struct rf_error *err)
{
    const struct rf_member *named = &request->lease.member;
    const struct rf_lease_value value = {
        .kind = RF_RECORD_DELETION,
        .tombstone =
            &(struct rf_lease_tombstone){.instance = named->instance,
                                         .addr = named->instance == 0 ? named->addr : nullptr,
                                         .token = request->lease.token},
        .reason = request->has_crashed ? RF_REASON_CRASHED : RF_REASON_STOPPED,
        .stamp = rf_lease_stamp(leases),
    };
    const bool is_known = named->instance == 0 && named->addr == nullptr
                              ? running_lease(member) != nullptr
                              : find_known(member, &request->lease) != nullptr;
    if (!is_known && rf_lease_record_find(member, leases->own, &value) == nullptr) {
        if (leases->own_tombstones_count >= RF_LEASES_TOMBSTONES_MAX) {
            return rf_lease_fail_tombstones(request, err);
        }
        const int code = check_limits(leases, member, request->lease.token, err);
        if (code < 0) {
            return code;
        }
    }
    return rf_lease_put_tombstone(leases, member, value) ? 0 : out_of_memory(err);
}

int rf_leases_write(struct rf_leases *leases, const struct rf_lease_request *request,
                    rf_leases_admit *admit, void *context, struct rf_lease_result *ret_result,
                    uint64_t *ret_version, struct rf_error *err)
{
    RF_ASSERT(request->op != RF_LEASE_CLOSED && request->op != RF_LEASE_MARK);
    *ret_result = (struct rf_lease_result){};
    *ret_version = 0;
    if (leases->own->has_left) {
        return rf_error_set(err, -ESHUTDOWN, "this registry is leaving; retry on another registry");
    }
    const struct rf_member *named = &request->lease.member;
    /* A known member is not queued for merging here, because a renewal needs no merge. */
    struct rf_lease_member *member = rf_lease_member_find(leases, named->group, named->id);
    member = member != nullptr ? member : rf_lease_member_get(leases, named->group, named->id);
    if (member == nullptr) {
        return out_of_memory(err);
    }
    rf_lease_member_recall(leases, member);
    struct rf_lease_record *own = nullptr;
    const uint64_t version = leases->own->version;
    const int code = request->op == RF_LEASE_DELETE
                         ? deregister(leases, member, request, err)
                         : put(leases, member, request, admit, context, &own, err);
    const bool is_changed = leases->own->version != version;
    if (own != nullptr) {
        rf_lease_record_set_late(leases, own, false);
    }
    /* This merges the write into the view, and queues any change for rf_leases_peek_change. */
    rf_lease_update(leases);
    if (code < 0) {
        return code;
    }
    ret_result->is_changed = is_changed;
    if (own == nullptr) {
        *ret_version = leases->own->version;
        return 0;
    }
    *ret_version = rf_lease_version_of(own);
    ret_result->instance = own->value.lease->member.instance;
    ret_result->ttl_s = own->value.lease->member.ttl_s;
    const struct rf_lease *listed = running_lease(member);
    return listed == nullptr || listed->member.instance == ret_result->instance
               ? 0
               : rf_lease_fail_standby(own->value.lease, err);
}

void rf_leases_refused(struct rf_leases *leases, const struct rf_lease_request *request)
{
    const struct rf_lease *lease = &request->lease;
    const struct rf_lease_member *member =
        rf_lease_member_find(leases, lease->member.group, lease->member.id);
    struct rf_lease_record *own = find_own(leases, member, lease->member.instance);
    if (own == nullptr) {
        return;
    }
    rf_lease_record_recall(leases, own);
    const struct rf_lease_facts facts = facts_of(leases, member, lease);
    if (!rf_lease_has_crashed(request, &facts)) {
        return;
    }
    own->is_refused = true;
    own->received_sequence = request->sequence;
    const uint64_t deadline_ns = leases->time.now_ns + lease->close_grace_s * RF_S;
    if (lease->close_grace_s == 0) {
        rf_lease_record_end(leases, own, RF_REASON_CRASHED, facts.now_ms);
    } else if (deadline_ns < own->deadline_ns) {
        rf_lease_record_set_deadline(leases, own, deadline_ns);
    }
    rf_lease_update(leases);
}

/* ---- revocation ---- */

struct revocation {
    struct rf_leases *leases;
    rf_leases_is_revoked *is_revoked;
    void *context;
    size_t count; /* of the members that have lost a lease */
};

/* Notes that a peer should revoke its record. See rf_lease_finish_revocation. */
static void expect_revocation(struct rf_leases *leases, struct rf_lease_record *record)
{
    if (!rf_lease_has_recent_revocation(leases)) {
        leases->revocation_number++;
    }
    record->revocation_number = leases->revocation_number;
    leases->revoked_ns = leases->time.now_ns;
}

static void revoke_member(void *context, struct rf_hash_table_link *link)
{
    struct revocation *revocation = context;
    struct rf_leases *leases = revocation->leases;
    struct rf_lease_member *member = RF_CONTAINER(link, struct rf_lease_member, link);
    rf_lease_member_recall(leases, member);
    bool is_affected = false;
    RF_LEASE_RECORD_EACH(at, member) {
        const struct rf_lease_value *value = &at->value;
        const char *token = rf_lease_token(value);
        if (token == nullptr || value->kind == RF_RECORD_REVOCATION ||
            (value->is_ended && !(at == member->listed && rf_lease_member_is_running(member))) ||
            !revocation->is_revoked(revocation->context, token, member->group->name)) {
            continue;
        }
        if (at->table == leases->own || !at->table->is_heard) {
            rf_lease_record_revoke(leases, at);
            is_affected |= at->is_newest;
        } else {
            expect_revocation(leases, at);
        }
    }
    revocation->count += is_affected;
}

size_t rf_leases_revoke(struct rf_leases *leases, size_t *cursor, rf_leases_is_revoked *is_revoked,
                        void *context)
{
    struct revocation revocation = {leases, is_revoked, context, 0};
    *cursor = rf_hash_table_scan(&leases->members, *cursor, RF_REVOKE_SLICE_COUNT, revoke_member,
                                 &revocation);
    rf_lease_update(leases);
    return revocation.count;
}

/* ---- health checks ---- */

/*
 * Whether this registry is responsible for the member's routine health checks. Of all responsive
 * registries, the one with the highest rendezvous hash score is responsible.
 *
 * A registry is "responsive" if its last heartbeat is less than 1.5 s old. This timeout is short,
 * because the members assigned to a failed registry go unchecked while it counts as responsive.
 */
static bool is_first_checker(const struct rf_leases *leases, const struct rf_lease_member *member)
{
    const char *group = member->group->name;
    const uint64_t own = rf_lease_checker_score(group, member->id, leases->own->name);
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        if (table->is_responsive && rf_lease_checker_score(group, member->id, table->name) > own) {
            return false;
        }
    }
    return true;
}

/* Returns this registry's result of checking a lease. Sets *ret_is_suspect if any heard registry
 * reports a failure. */
static struct rf_lease_check_result own_result(const struct rf_leases *leases,
                                               const struct rf_lease_record *lease,
                                               bool *ret_is_suspect)
{
    struct rf_lease_check_result result = {.has_passed = !lease->awaits_first_pass};
    *ret_is_suspect = false;
    RF_LEASE_RECORD_EACH(at, lease->member) {
        const struct rf_lease_check_result *found = rf_lease_check_of(at, lease->value.lease);
        if (found == nullptr || found->state == RF_LEASE_CHECK_PASSES) {
            continue;
        }
        *ret_is_suspect |= at->table->is_heard;
        if (at->table == leases->own) {
            result.state = found->state;
            result.is_timeout = result.state == RF_LEASE_CHECK_FAILS && found->is_timeout;
        }
    }
    return result;
}

void rf_leases_visit_checks(const struct rf_leases *leases, rf_leases_visit_check *visit,
                            void *context)
{
    RF_LIST_EACH(member, &leases->checked, struct rf_lease_member, checked) {
        RF_LEASE_RECORD_EACH(at, member) {
            if (!at->is_newest || at->value.lease->check == nullptr) {
                continue;
            }
            bool is_suspect;
            const struct rf_lease_check_result own = own_result(leases, at, &is_suspect);
            if (is_suspect || at->awaits_first_pass ||
                (at == member->listed && is_first_checker(leases, member))) {
                visit(context, at->value.lease, &own, is_suspect);
            }
        }
    }
}

uint64_t rf_leases_checks_version(const struct rf_leases *leases)
{
    return leases->checks_version;
}

int rf_leases_report_check(struct rf_leases *leases, const struct rf_lease *lease,
                           const struct rf_lease_check_result *result)
{
    const struct rf_lease_member *member =
        rf_lease_member_find(leases, lease->member.group, lease->member.id);
    const struct rf_lease_record *checked =
        member != nullptr
            ? rf_lease_find_checked(member, lease->member.instance, lease->member.addr)
            : nullptr;
    if (checked == nullptr) {
        return 0;
    }
    const struct rf_lease_check_result before = own_result(leases, checked, &(bool){false});
    if (result->state == before.state && result->is_timeout == before.is_timeout &&
        (before.has_passed || !result->has_passed)) {
        return 0;
    }
    struct rf_lease_check_result after = *result;
    after.has_passed =
        checked->value.lease->awaits_check && (after.has_passed || before.has_passed);
    const bool is_stored = rf_lease_put_check(leases, checked, &after) != nullptr;
    rf_lease_merge(leases);
    return is_stored ? 0 : -ENOMEM;
}
