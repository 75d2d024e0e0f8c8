/* SPDX-License-Identifier: MIT */
#include "core/lease/rules.h"

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/text.h"
#include "core/lease/leases.h"

/* A tombstone (the record of a DELETE) is retained for this extra time, so that it also rejects a
 * PUT that was still in transit during the DELETE. */
enum { TOMBSTONE_MARGIN_S = 60 };

bool rf_lease_has_same_points(const struct rf_lease *a, const struct rf_lease *b)
{
    return a->member.has_weight == b->member.has_weight && a->member.weight == b->member.weight &&
           rf_text_is_equal(a->member.placement, b->member.placement);
}

bool rf_lease_has_same_fields(const struct rf_lease *a, const struct rf_lease *b)
{
    /* The fields that a renewal may change are copied from `a`, so that the comparison ignores
     * them. */
    struct rf_lease other = *b;
    other.member.instance = a->member.instance;
    other.close_grace_s = a->close_grace_s;
    other.points = a->points;
    other.allows_local = a->check == NULL ? a->allows_local : b->allows_local;
    return rf_fields_are_equal(rf_lease_fields, RF_FIELD_STORED, a, &other);
}

bool rf_lease_new_reason(const struct rf_lease *lease, const struct rf_lease *before,
                         const struct rf_lease *listed, enum rf_member_reason *ret_reason)
{
    const bool is_draining = lease->member.weight == 0;
    if (before != NULL && (before->member.weight == 0) == is_draining &&
        before->member.is_unhealthy == lease->member.is_unhealthy) {
        return false;
    }
    if (is_draining) {
        *ret_reason = RF_REASON_DRAINING;
    } else if (lease->member.is_unhealthy) {
        *ret_reason = RF_REASON_CHECK_FAILED;
    } else if (before != NULL) {
        *ret_reason = before->member.is_unhealthy ? RF_REASON_RECOVERED : RF_REASON_REGISTERED;
    } else {
        *ret_reason = listed != NULL && listed->member.instance < lease->member.instance
                          ? RF_REASON_REPLACED
                          : RF_REASON_REGISTERED;
    }
    return true;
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

int rf_lease_fail_deleted(const struct rf_lease_request *request, struct rf_error *err)
{
    return rf_error_set(
        err, -EIDRM, "instance %llu of member %s was deleted; register with a new instance",
        (unsigned long long)(request->lease.member.instance != 0 ? request->lease.member.instance
                                                                 : request->held_instance),
        RF_QUOTED(request->lease.member.id));
}

int rf_lease_fail_superseded(const struct rf_lease *listed, struct rf_error *err)
{
    return rf_error_set(err, -EEXIST,
                        "member %s is listed as the newer instance %llu at %s; keep renewing to "
                        "take over when it ends",
                        RF_QUOTED(listed->member.id), (unsigned long long)listed->member.instance,
                        RF_QUOTED(listed->member.addr));
}

int rf_lease_fail_tombstones(const struct rf_lease_request *request, struct rf_error *err)
{
    return rf_error_set(err, RF_ELIMIT,
                        "member %s is not registered, and this registry has reached the "
                        "limit of %d recent deletions; retry later",
                        RF_QUOTED(request->lease.member.id), RF_LEASES_TOMBSTONES_MAX);
}

int rf_lease_fail_drains(struct rf_error *err)
{
    return rf_error_set(err, RF_ELIMIT,
                        "the cluster has reached the limit of %d drained members; list them "
                        "with regfast drain, and undrain some",
                        RF_DRAINS_MAX);
}
