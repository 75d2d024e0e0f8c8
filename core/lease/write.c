/* SPDX-License-Identifier: MIT
 *
 * write.c - executes registrations, deletions, revocations and health check reports.
 *
 * Every write goes to this registry's own "local" lease table. A PUT stores the lease of an
 * "instance", which is one process of a member. A RENEW repeats the PUT of a client whose
 * connection is still open. A DELETE stores a "tombstone", a record that deletes leases. If a
 * member has several leases, clients see only one, the "listed" lease. See leases.h.
 */
#include <errno.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lease/private.h"
#include "core/lease/rules.h"

static int out_of_memory(struct rf_error *err)
{
    return rf_error_set(err, -ENOMEM, "this registry is out of memory; retry on another registry");
}

/* Checks the limits for a write that adds a record to the local table. */
static int check_limits(const struct rf_leases *leases, const struct rf_lease_member *member,
                        struct rf_error *err)
{
    size_t count = 0;
    for (const struct rf_lease_record *at = member != NULL ? member->records : NULL; at != NULL;
         at = at->next) {
        count += at->table == leases->own;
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

/* ---- PUT and RENEW ---- */

/* Returns the newest live lease of the instance that `request` names, from any table, or NULL. If
 * the request has no instance number, leases are matched by address. */
static const struct rf_lease_record *find_known(const struct rf_lease_member *member,
                                                const struct rf_lease_request *request)
{
    const struct rf_lease_record *known = NULL;
    for (const struct rf_lease_record *at = member != NULL ? member->records : NULL; at != NULL;
         at = at->next) {
        const struct rf_member *fields = &at->value.fields.member;
        if ((request->lease.member.instance != 0
                 ? fields->instance == request->lease.member.instance
                 : rf_text_is_equal(fields->addr, request->lease.member.addr)) &&
            rf_lease_is_live(at) && rf_lease_is_greater(at, known)) {
            known = at;
        }
    }
    return known;
}

struct rf_lease_usage rf_leases_usage(const struct rf_leases *leases,
                                      const struct rf_lease_request *request)
{
    const struct rf_lease_member *member =
        rf_lease_member_find(leases, request->lease.member.group, request->lease.member.id);
    const struct rf_lease_record *known = find_known(member, request);
    return rf_lease_usage_of(&leases->accounts, member != NULL ? &member->charge : NULL,
                             known != NULL ? &known->value.fields : NULL, request);
}

/* Chooses the instance number for a client that gave none. It is the Unix time in ms, increased if
 * necessary to exceed the numbers that registries have chosen for the member's stored leases. */
static uint64_t choose_instance(const struct rf_leases *leases,
                                const struct rf_lease_member *member)
{
    uint64_t instance = leases->time.wall_us / 1000;
    for (const struct rf_lease_record *at = member != NULL ? member->records : NULL; at != NULL;
         at = at->next) {
        if (at->value.kind == RF_RECORD_LEASE && !at->value.is_numbered &&
            at->value.fields.member.instance >= instance) {
            instance = at->value.fields.member.instance + 1;
        }
    }
    return instance == 0 ? 1 : rf_earlier(instance, RF_LEASE_INSTANCE_MAX);
}

static bool is_deleted(const struct rf_leases *leases, const struct rf_lease_member *member,
                       const struct rf_lease_request *request)
{
    if (member == NULL) {
        return false;
    }
    struct rf_lease_value value = {
        .fields = request->lease, .is_numbered = true, .stamp = UINT64_MAX};
    if (request->lease.member.instance != 0) {
        return rf_lease_tombstone(member, &value) != NULL;
    }
    /* After a DELETE, a client without an instance number may register again with a PUT. A RENEW is
     * refused, because it only repeats a PUT that was sent before the DELETE. */
    value.fields.member.instance = request->held_instance;
    const struct rf_lease_record *own = rf_lease_record_find(member, leases->own, &value);
    return request->op == RF_LEASE_RENEW && own != NULL && own->value.is_ended &&
           own->value.reason == RF_REASON_STOPPED;
}

/* Sets `reason` and `since_ms` in `value`. `before` is the previous lease of the same instance.
 * `listed` is the lease with which the member is currently running. Each may be NULL. */
static void set_reason(const struct rf_leases *leases, const struct rf_lease_value *before,
                       const struct rf_lease_value *listed, struct rf_lease_value *value)
{
    if (rf_lease_new_reason(&value->fields, before != NULL ? &before->fields : NULL,
                            listed != NULL ? &listed->fields : NULL, &value->reason)) {
        value->since_ms = leases->time.wall_us / 1000;
    } else if (before != NULL) {
        value->reason = before->reason;
        value->since_ms = before->since_ms;
    }
}

static const struct rf_lease_value *running_lease(const struct rf_lease_member *member)
{
    return member != NULL && member->listed != NULL && member->state == RF_MEMBER_ALIVE
               ? &member->listed->value
               : NULL;
}

/* Whether the new lease `fields` must pass its health check before the member enters the ring.
 * `before` is the previous lease of the instance, or NULL. If `before` has the same address and was
 * not waiting for a first pass, the instance does not have to wait, even if `fields` adds a
 * check. */
static bool awaits_check(const struct rf_lease_value *before, const struct rf_lease *fields)
{
    return fields->check != NULL && (before == NULL || before->awaits_check ||
                                     strcmp(before->fields.member.addr, fields->member.addr) != 0 ||
                                     (before->fields.member.is_unhealthy &&
                                      before->fields.member.failure == RF_FAILURE_NEVER_PASSED));
}

/* Returns the lease that `request` asks for. Its strings are borrowed from `request` or `known`. */
static struct rf_lease_value wanted_lease(const struct rf_leases *leases,
                                          const struct rf_lease_member *member,
                                          const struct rf_lease_record *known,
                                          const struct rf_lease_request *request)
{
    struct rf_lease_value value = {.fields = request->lease,
                                   .is_numbered = request->lease.member.instance != 0};
    const struct rf_lease_value *listed = running_lease(member);
    const struct rf_lease_value *before = known != NULL ? &known->value : NULL;
    if (listed != NULL && member->kept.is_linked &&
        (value.is_numbered ? listed->fields.member.instance == request->lease.member.instance
                           : strcmp(listed->fields.member.addr, request->lease.member.addr) == 0)) {
        before = listed;
    }
    if (known != NULL && request->op == RF_LEASE_RENEW) {
        value.fields = known->value.fields;
        value.fields.token = request->lease.token;
    } else if (!request->lease.member.has_weight) {
        value.fields.member.weight = listed != NULL && !listed->fields.member.has_weight
                                         ? listed->fields.member.weight
                                         : RF_REPLICAS_DEFAULT;
    }
    if (!value.is_numbered) {
        value.fields.member.instance =
            known != NULL ? known->value.fields.member.instance : choose_instance(leases, member);
    }
    value.awaits_check = awaits_check(before, &value.fields);
    set_reason(leases, before, listed, &value);
    return value;
}

/* Writes a new version of the local lease. Returns 0 and sets *ret_own, or returns an error. */
static int store_lease(struct rf_leases *leases, const struct rf_lease_member *member,
                       struct rf_lease_value *value, rf_leases_admit *admit, void *context,
                       struct rf_lease_record **ret_own, struct rf_error *err)
{
    const struct rf_lease_value *listed = running_lease(member);
    const bool is_renewal =
        listed != NULL && listed->fields.member.instance == value->fields.member.instance;
    int code = is_renewal ? 0 : check_limits(leases, member, err);
    if (code == 0 && admit != NULL &&
        (listed == NULL || !rf_lease_has_same_points(&listed->fields, &value->fields))) {
        code = admit(context, &value->fields, listed == NULL, err);
    }
    if (code < 0) {
        return code;
    }
    value->stamp = rf_lease_stamp(leases);
    *ret_own = rf_lease_record_put(leases, leases->own, value, leases->own->version + 1, 0);
    return *ret_own == NULL ? out_of_memory(err) : 0;
}

static int put(struct rf_leases *leases, const struct rf_lease_request *request,
               rf_leases_admit *admit, void *context, struct rf_lease_record **ret_own,
               struct rf_error *err)
{
    const struct rf_lease_member *member =
        rf_lease_member_find(leases, request->lease.member.group, request->lease.member.id);
    if (is_deleted(leases, member, request)) {
        return rf_lease_fail_deleted(request, err);
    }
    const struct rf_lease_record *known = find_known(member, request);
    struct rf_lease_value value = wanted_lease(leases, member, known, request);
    struct rf_lease_record *own = rf_lease_record_find(member, leases->own, &value);
    if (own == NULL || known == NULL || !rf_lease_is_live(own) ||
        !rf_lease_has_same_fields(&own->value.fields, &value.fields) ||
        !rf_lease_has_same_fields(&known->value.fields, &value.fields) ||
        (value.is_numbered && !own->value.is_numbered)) {
        const int code = store_lease(leases, member, &value, admit, context, &own, err);
        if (code < 0) {
            return code;
        }
    }
    RF_ASSERT(own != NULL);
    own->renewed_ns = leases->time.now_ns;
    own->is_refused = false;
    rf_lease_record_set_deadline(leases, own,
                                 leases->time.now_ns + own->value.fields.member.ttl_s * RF_S);
    leases->has_renewal = true;
    *ret_own = own;
    return 0;
}

/* ---- DELETE ---- */

/* Returns false if out of memory. */
static bool put_tombstone(struct rf_leases *leases, const struct rf_lease_member *member,
                          const struct rf_lease_value *value)
{
    const uint64_t deadline_ns =
        leases->time.now_ns + rf_lease_tombstone_s(member->group->ttl_s) * RF_S;
    return rf_lease_record_put(leases, leases->own, value, leases->own->version + 1, deadline_ns) !=
           NULL;
}

static int deregister(struct rf_leases *leases, const struct rf_lease_request *request,
                      struct rf_error *err)
{
    const struct rf_member *named = &request->lease.member;
    struct rf_lease_member *member = rf_lease_member_get(leases, named->group, named->id);
    if (member == NULL) {
        return out_of_memory(err);
    }
    struct rf_lease_value value = {
        .kind = RF_RECORD_TOMBSTONE,
        .fields.member = {.group = named->group,
                          .id = named->id,
                          .instance = named->instance,
                          .addr = named->instance == 0 ? named->addr : NULL},
        .since_ms = leases->time.wall_us / 1000,
        .reason = request->has_crashed ? RF_REASON_CRASHED : RF_REASON_REGISTERED,
    };
    const bool is_known = named->instance == 0 && named->addr == NULL
                              ? running_lease(member) != NULL
                              : find_known(member, request) != NULL;
    if (!is_known && rf_lease_record_find(member, leases->own, &value) == NULL) {
        if (leases->own_tombstones_count >= RF_LEASES_TOMBSTONES_MAX) {
            return rf_lease_fail_tombstones(request, err);
        }
        const int code = check_limits(leases, member, err);
        if (code < 0) {
            return code;
        }
    }
    value.stamp = rf_lease_stamp(leases);
    return put_tombstone(leases, member, &value) ? 0 : out_of_memory(err);
}

int rf_leases_write(struct rf_leases *leases, const struct rf_lease_request *request,
                    rf_leases_admit *admit, void *context, struct rf_lease_result *ret_result,
                    uint64_t *ret_version, struct rf_error *err)
{
    RF_ASSERT(request->op != RF_LEASE_CLOSED && !rf_lease_op_is_drain(request->op));
    *ret_result = (struct rf_lease_result){0};
    *ret_version = 0;
    if (leases->own->has_left) {
        return rf_error_set(err, -ESHUTDOWN, "this registry is leaving; retry on another registry");
    }
    struct rf_lease_record *own = NULL;
    const uint64_t version = leases->own->version;
    const int code = request->op == RF_LEASE_DELETE
                         ? deregister(leases, request, err)
                         : put(leases, request, admit, context, &own, err);
    rf_lease_update(leases);
    if (code < 0) {
        return code;
    }
    ret_result->is_changed = leases->own->version != version;
    if (own == NULL) {
        *ret_version = leases->own->version;
        return 0;
    }
    *ret_version = own->version;
    ret_result->instance = own->value.fields.member.instance;
    ret_result->ttl_s = own->value.fields.member.ttl_s;
    const struct rf_lease_value *listed = running_lease(own->member);
    if (listed == NULL || listed->fields.member.instance <= ret_result->instance) {
        return 0;
    }
    return rf_lease_fail_superseded(&listed->fields, err);
}

void rf_leases_refused(struct rf_leases *leases, const struct rf_lease_request *request,
                       uint64_t closed_ns)
{
    const struct rf_lease_member *member =
        rf_lease_member_find(leases, request->lease.member.group, request->lease.member.id);
    const uint64_t deadline_ns = leases->time.now_ns + request->lease.close_grace_s * RF_S;
    for (struct rf_lease_record *at = member != NULL ? member->records : NULL; at != NULL;
         at = at->next) {
        const struct rf_member *fields = &at->value.fields.member;
        if (at->table != leases->own || !rf_lease_is_live(at) || at->renewed_ns > closed_ns ||
            strcmp(fields->addr, request->lease.member.addr) != 0 ||
            (at->value.is_numbered && fields->instance != request->lease.member.instance)) {
            continue;
        }
        if (request->lease.close_grace_s == 0) {
            rf_lease_record_end(leases, at, RF_REASON_CRASHED, leases->time.wall_us / 1000);
        } else {
            at->is_refused = true;
            rf_lease_record_set_deadline(leases, at, rf_earlier(at->deadline_ns, deadline_ns));
        }
    }
    rf_lease_update(leases);
}

/* ---- revocation ---- */

/* Revokes a lease by writing a tombstone. Merely ending the lease, as if it had expired, would not
 * be enough. First, a registry that has lost contact with the cluster keeps listing members whose
 * lease has expired. Second, the instance may also have leases in the tables of stopped registries.
 * Only a tombstone can end those leases before they expire. */
static void revoke_lease(struct rf_leases *leases, struct rf_lease_record *record)
{
    const struct rf_member *fields = &record->value.fields.member;
    const struct rf_lease_value tombstone = {
        .kind = RF_RECORD_TOMBSTONE,
        .fields.member = {.group = fields->group, .id = fields->id, .instance = fields->instance},
        .stamp = record->value.stamp,
        .since_ms = leases->time.wall_us / 1000,
        .reason = RF_REASON_EXPIRED,
    };
    if (!put_tombstone(leases, record->member, &tombstone) && record->table == leases->own) {
        rf_lease_record_end(leases, record, tombstone.reason, tombstone.since_ms);
    }
}

size_t rf_leases_revoke(struct rf_leases *leases,
                        bool (*is_revoked)(void *context, const struct rf_lease *lease),
                        void *context)
{
    size_t count = 0;
    RF_MAP_EACH(member, &leases->members, struct rf_lease_member) {
        bool is_affected = false;
        for (struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
            if (at->value.fields.token != NULL && rf_lease_is_live(at) &&
                (at->table == leases->own || !at->table->is_heard) &&
                is_revoked(context, &at->value.fields)) {
                revoke_lease(leases, at);
                is_affected = true;
            }
        }
        count += is_affected;
    }
    rf_lease_update(leases);
    return count;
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

/* Returns this registry's check result for the member's listed lease. */
static struct rf_lease_check_result own_result(const struct rf_leases *leases,
                                               const struct rf_lease_member *member)
{
    const struct rf_lease_value key = {.kind = RF_RECORD_CHECK};
    const struct rf_lease_record *own = rf_lease_record_find(member, leases->own, &key);
    struct rf_lease_check_result result = {.has_passed =
                                               member->failure != RF_FAILURE_NEVER_PASSED};
    if (own != NULL &&
        own->value.fields.member.instance == member->listed->value.fields.member.instance) {
        result.state = (enum rf_lease_check_state)own->value.failures;
        result.is_timeout = own->value.failures == RF_LEASE_CHECK_FAILS &&
                            own->value.fields.member.failure == RF_FAILURE_TIMEOUT;
    }
    return result;
}

void rf_leases_visit_checks(const struct rf_leases *leases, rf_leases_visit_check *visit,
                            void *context)
{
    RF_LIST_EACH(member, &leases->checked, struct rf_lease_member, checked.link) {
        const struct rf_lease *lease = &member->listed->value.fields;
        const struct rf_lease_check_result own = own_result(leases, member);
        bool is_suspect = false;
        for (const struct rf_lease_record *at = member->records; at != NULL; at = at->next) {
            is_suspect |= at->value.failures != RF_LEASE_CHECK_PASSES && at->table->is_heard &&
                          at->value.fields.member.instance == lease->member.instance;
        }
        if (is_suspect || !own.has_passed || is_first_checker(leases, member)) {
            visit(context, lease, &own, is_suspect);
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
    if (member == NULL || !member->checked.is_linked ||
        member->listed->value.fields.member.instance != lease->member.instance ||
        strcmp(member->listed->value.fields.member.addr, lease->member.addr) != 0) {
        return 0;
    }
    const struct rf_lease_check_result before = own_result(leases, member);
    if (result->state == before.state && result->is_timeout == before.is_timeout &&
        (before.has_passed || !result->has_passed)) {
        return 0;
    }
    const struct rf_lease_value value = {
        .kind = RF_RECORD_CHECK,
        .fields = {.member.group = lease->member.group,
                   .member.id = lease->member.id,
                   .member.instance = lease->member.instance,
                   .member.addr = lease->member.addr,
                   .member.output = result->output,
                   .member.failure = result->is_timeout ? RF_FAILURE_TIMEOUT : RF_FAILURE_ERROR},
        .stamp = rf_lease_stamp(leases),
        .failures = (uint8_t)result->state,
        .has_passed =
            member->listed->value.awaits_check && (result->has_passed || before.has_passed),
    };
    const bool is_stored =
        rf_lease_record_put(leases, leases->own, &value, leases->own->version + 1, 0) != NULL;
    rf_lease_merge(leases);
    return is_stored ? 0 : -ENOMEM;
}
