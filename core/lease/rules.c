/* SPDX-License-Identifier: MIT */
#include "core/lease/rules.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/value/handover.h"

/* A tombstone (the record of a DELETE) is retained for this extra time, so that it also rejects a
 * PUT that was still in transit during the DELETE. */
constexpr int TOMBSTONE_MARGIN_S = 60;

/* A smaller instance number is a counter, and not a Unix time in milliseconds. */
constexpr uint64_t START_MS_MIN = 1'000'000'000'000;

/* ---- which instance is listed, and its health ---- */

static bool is_ready(const struct rf_member *instance, bool awaits_check)
{
    return !awaits_check &&
           !(instance->is_unhealthy && instance->failure == RF_FAILURE_NEVER_PASSED);
}

bool rf_lease_displaces(const struct rf_lease *a, const struct rf_lease *b)
{
    return a->member.instance > b->member.instance && strcmp(a->member.addr, b->member.addr) == 0;
}

bool rf_lease_supersedes(const struct rf_lease *a, const struct rf_lease *b)
{
    return a->is_numbered && b->is_numbered && rf_text_is_equal(a->token, b->token) &&
           rf_lease_displaces(a, b);
}

uint64_t rf_lease_rank(const struct rf_member *instance, bool awaits_check)
{
    return instance->instance + (is_ready(instance, awaits_check) ? RF_LEASE_INSTANCE_MAX : 0);
}

bool rf_lease_is_same_target(const struct rf_lease *a, const struct rf_lease *b)
{
    return a->member.instance == b->member.instance &&
           rf_text_is_equal(a->member.addr, b->member.addr);
}

bool rf_lease_is_failing(bool was_failing, size_t failures, size_t passes, size_t count)
{
    return was_failing ? 2 * passes < count : 2 * failures > count;
}

void rf_lease_add_check(struct rf_member *member, const struct rf_lease_check_result *failed,
                        bool awaits_check)
{
    if (failed != nullptr) {
        member->output = failed->output;
    } else if (!member->is_unhealthy) {
        member->output = awaits_check ? RF_LEASE_UNCHECKED_TEXT : nullptr;
    }
    if (awaits_check) {
        member->failure = RF_FAILURE_NEVER_PASSED;
    } else if (failed != nullptr &&
               (!member->is_unhealthy || member->failure == RF_FAILURE_TIMEOUT)) {
        member->failure = failed->is_timeout ? RF_FAILURE_TIMEOUT : RF_FAILURE_ERROR;
    }
    member->is_unhealthy |= awaits_check || failed != nullptr;
}

/* ---- silence ---- */

bool rf_lease_hosts_add(struct rf_lease_hosts *hosts, const char *addr)
{
    struct rf_host_port parsed;
    const char *host = rf_host_port_parse(addr, 0, &parsed, nullptr) == 0 ? parsed.host : addr;
    const uint64_t hash = XXH3_64bits(host, strlen(host));
    size_t i = 0;
    while (i < hosts->count && hosts->hashes[i] != hash) {
        i++;
    }
    if (i == hosts->count && i < RF_LEASE_SILENT_HOSTS_MIN) {
        hosts->hashes[hosts->count++] = hash;
    }
    return hosts->count == RF_LEASE_SILENT_HOSTS_MIN;
}

bool rf_lease_is_silent_cluster(struct rf_lease_lateness cluster,
                                const struct rf_lease_hosts *late_hosts)
{
    return 2 * cluster.late_count > cluster.count && late_hosts->count == RF_LEASE_SILENT_HOSTS_MIN;
}

bool rf_lease_is_silent_group(struct rf_lease_lateness group)
{
    return 10 * (group.count - group.late_count) < group.count;
}

/* ---- writes ---- */

bool rf_lease_is_named(const struct rf_lease *request, const struct rf_lease *lease,
                       uint64_t sequence)
{
    return request->member.instance != 0
               ? request->member.instance == lease->member.instance
               : sequence == 0 && rf_text_is_equal(request->member.addr, lease->member.addr);
}

static bool has_same_points(const struct rf_member *a, const struct rf_member *b)
{
    return a->has_weight == b->has_weight && a->weight == b->weight &&
           rf_text_is_equal(a->placement, b->placement);
}

/* The vote of an exclusive member decides from when it has joined or returned, whatever its weight.
 */
static bool begins_to_vote(const struct rf_lease_facts *facts, const struct rf_member *member)
{
    return rf_member_handover_stage(member) == RF_STAGE_JOINED &&
           (facts->listed == nullptr || facts->known == nullptr ||
            rf_member_handover_stage(&facts->known->member) != RF_STAGE_JOINED);
}

bool rf_lease_has_same_fields(const struct rf_lease *a, const struct rf_lease *b)
{
    /* The fields that a renewal may change are copied from `a`, so that the comparison ignores
     * them. */
    struct rf_lease other = *b;
    other.close_grace_s = a->close_grace_s;
    other.points = a->points;
    other.allows_local = a->check == nullptr ? a->allows_local : b->allows_local;
    return rf_fields_are_equal(rf_lease_fields, RF_FIELD_STORED, a, &other);
}

bool rf_lease_was_registered_before(const struct rf_lease_request *request, uint64_t time_ms)
{
    const uint64_t start_ms = request->lease.member.instance;
    return request->sequence != 1 && start_ms >= START_MS_MIN && start_ms < time_ms;
}

/* A member concludes from a later `since_ms` that it has lost its keys. So a registry that may have
 * missed an instance's earlier writes shows the instance's start, if its number is such a time. */
static uint64_t first_since_ms(const struct rf_lease *lease, uint64_t sequence,
                               const struct rf_lease_facts *facts)
{
    const uint64_t start_ms = lease->member.instance;
    return facts->may_be_listed && sequence > 1 && start_ms >= START_MS_MIN
               ? MIN(start_ms, facts->now_ms)
               : facts->now_ms;
}

/* Sets `reason` and `since_ms`, which change only with the instance's state or health. */
static void set_reason(struct rf_lease *lease, uint64_t sequence,
                       const struct rf_lease_facts *facts)
{
    struct rf_member *member = &lease->member;
    const struct rf_member *before = facts->known != nullptr ? &facts->known->member : nullptr;
    const bool is_draining = member->weight == 0;
    member->since_ms = before == nullptr ? first_since_ms(lease, sequence, facts) : facts->now_ms;
    if (before != nullptr && (before->weight == 0) == is_draining &&
        before->is_unhealthy == member->is_unhealthy) {
        member->reason = before->reason;
        member->since_ms = before->since_ms;
    } else if (is_draining) {
        member->reason = RF_REASON_DRAINING;
    } else if (member->is_unhealthy) {
        member->reason = RF_REASON_CHECK_FAILED;
    } else if (facts->listed != nullptr && facts->listed->member.instance < member->instance) {
        member->reason = RF_REASON_REPLACED;
    } else {
        /* A joining member is unhealthy during its trial, although nothing has failed. */
        const bool has_recovered =
            before != nullptr && before->is_unhealthy && !rf_member_is_joining(before);
        member->reason = has_recovered ? RF_REASON_RECOVERED : RF_REASON_REGISTERED;
    }
}

static bool is_outdated(const struct rf_lease_request *request, const struct rf_lease_facts *facts)
{
    return request->sequence < facts->received_sequence ||
           request->sequence < facts->known_sequence ||
           (facts->crashed_sequence != 0 && request->sequence <= facts->crashed_sequence);
}

int rf_lease_decide_put(const struct rf_lease_request *request, const struct rf_lease_facts *facts,
                        struct rf_lease_decision *ret_decision, struct rf_error *err)
{
    struct rf_lease lease = request->lease;
    if (facts->is_deleted) {
        return rf_error_set(err, -EIDRM,
                            "instance %llu of member %s was deleted; register with a new instance",
                            (unsigned long long)lease.member.instance, RF_QUOTED(lease.member.id));
    }
    if (is_outdated(request, facts)) {
        return rf_error_set(err, -EEXIST,
                            "sequence %llu of member %s is outdated; increment it for each write, "
                            "and give each process its own instance",
                            (unsigned long long)request->sequence, RF_QUOTED(lease.member.id));
    }
    const struct rf_lease *known = facts->known;
    const struct rf_lease *admitted = known != nullptr ? known : facts->listed;
    lease.is_numbered = lease.member.instance != 0 || (known != nullptr && known->is_numbered);
    if (lease.member.instance == 0) {
        const uint64_t next = MAX(facts->now_ms, facts->assigned_instance + 1);
        lease.member.instance =
            known != nullptr ? known->member.instance : MIN(next, RF_LEASE_INSTANCE_MAX);
    }
    if (!lease.member.has_weight) {
        lease.member.weight = admitted != nullptr && !admitted->member.has_weight
                                  ? admitted->member.weight
                                  : RF_REPLICAS_DEFAULT;
    }
    /* An instance that is ready at its address does not wait again, even if it adds a check. */
    lease.awaits_check =
        lease.check != nullptr && (known == nullptr || known->awaits_check ||
                                   (known->check == nullptr && !is_ready(&known->member, false)) ||
                                   strcmp(known->member.addr, lease.member.addr) != 0);
    set_reason(&lease, request->sequence, facts);
    *ret_decision = (struct rf_lease_decision){
        .lease = lease,
        .is_changed = known == nullptr || !rf_lease_has_same_fields(known, &lease),
        .skips_sequence = request->sequence > facts->received_sequence + 1,
        .needs_admission = admitted == nullptr ||
                           !has_same_points(&admitted->member, &lease.member) ||
                           begins_to_vote(facts, &lease.member),
    };
    return 0;
}

bool rf_lease_has_crashed(const struct rf_lease_request *request,
                          const struct rf_lease_facts *facts)
{
    return request->sequence != 0 && facts->known != nullptr && !is_outdated(request, facts) &&
           strcmp(facts->known->member.addr, request->lease.member.addr) == 0;
}

bool rf_lease_is_deleted_by(const struct rf_member *named, const struct rf_lease *lease)
{
    return named->instance != 0
               ? named->instance == lease->member.instance
               : !lease->is_numbered &&
                     (named->addr == nullptr || strcmp(named->addr, lease->member.addr) == 0);
}

uint32_t rf_lease_tombstone_s(uint32_t ttl_s)
{
    return 2 * (ttl_s != 0 ? ttl_s : RF_LEASE_TTL_S_DEFAULT) + TOMBSTONE_MARGIN_S;
}

uint64_t rf_lease_checker_score(const char *group, const char *id, const char *registry)
{
    const uint64_t seed = XXH3_64bits_withSeed(id, strlen(id), XXH3_64bits(group, strlen(group)));
    return XXH3_64bits_withSeed(registry, strlen(registry), seed);
}

int rf_lease_fail_standby(const struct rf_lease *standby, struct rf_error *err)
{
    return rf_error_set(
        err, -EEXIST, "member %s is listed as %s", RF_QUOTED(standby->member.id),
        is_ready(&standby->member, standby->awaits_check)
            ? "a newer instance; keep renewing to take over when it ends"
            : "another instance, and this one has not passed its check; keep renewing");
}

int rf_lease_fail_tombstones(const struct rf_lease_request *request, struct rf_error *err)
{
    return rf_error_set(err, RF_ELIMIT,
                        "member %s is not registered, and this registry has reached the "
                        "limit of %d recent deletions; retry later",
                        RF_QUOTED(request->lease.member.id), RF_LEASES_TOMBSTONES_MAX);
}

int rf_lease_check_new_mark(const struct rf_mark *mark, bool is_listed, size_t kind_count,
                            size_t group_count, struct rf_error *err)
{
    static const struct {
        const char *what, *list, *lift;
    } texts[RF_MARK_KINDS_COUNT] = {
        [RF_MARK_DRAIN] = {"drained members", "drain", "undrain some"},
        [RF_MARK_WEIGHT] = {"weight overrides", "weight", "unweight some"},
        [RF_MARK_PIN] = {"pins", "pin", "unpin some"},
        [RF_MARK_REBALANCING_OFF] = {"groups without rebalancing", "rebalancing", "turn some on"},
    };
    if (kind_count >= RF_MARKS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "the cluster has reached the limit of %d %s; list them with regfast "
                            "%s, and %s",
                            RF_MARKS_MAX, texts[mark->kind].what, texts[mark->kind].list,
                            texts[mark->kind].lift);
    }
    if (mark->kind == RF_MARK_PIN && group_count >= RF_PINS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "group %s has reached the limit of %d pins; list them with regfast "
                            "pin, and unpin some",
                            RF_QUOTED(mark->group), RF_PINS_MAX);
    }
    const size_t free_count = RF_MARKS_MAX - kind_count;
    if (group_count >= RF_MARKS_PER_FREE_PLACE * free_count) {
        return rf_error_set(err, RF_ELIMIT,
                            "group %s has %zu %s, and the last %zu slots are reserved for other "
                            "groups; list them with regfast %s, and %s",
                            RF_QUOTED(mark->group), group_count, texts[mark->kind].what, free_count,
                            texts[mark->kind].list, texts[mark->kind].lift);
    }
    if (!is_listed && free_count <= RF_MARKS_RESERVED) {
        return rf_error_set(err, RF_ELIMIT,
                            "the cluster has %zu %s, and the last %zu slots are reserved for "
                            "members that have joined; list them with regfast %s, and %s",
                            kind_count, texts[mark->kind].what, free_count, texts[mark->kind].list,
                            texts[mark->kind].lift);
    }
    return 0;
}
