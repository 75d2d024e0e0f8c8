/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/state/rules.h"

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/text.h"
#include "tools/registry/source/lease/state/leases.h"

enum { TOMBSTONE_MARGIN_S = 60 }; /* for a PUT that is still on its way */

bool rf_lease_has_same_points(const struct rf_lease_request *a, const struct rf_lease_request *b)
{
    return a->has_weight == b->has_weight && a->weight == b->weight &&
           rf_text_is_equal(a->placement, b->placement);
}

bool rf_lease_has_same_fields(const struct rf_lease_request *a, const struct rf_lease_request *b)
{
    return rf_lease_has_same_points(a, b) && a->ttl_s == b->ttl_s &&
           a->is_unhealthy == b->is_unhealthy && a->failure == b->failure &&
           memcmp(&a->check_settings, &b->check_settings, sizeof(a->check_settings)) == 0 &&
           strcmp(a->addr, b->addr) == 0 && rf_text_is_equal(a->check, b->check) &&
           rf_text_is_equal(a->hash_key, b->hash_key) && rf_text_is_equal(a->meta, b->meta) &&
           rf_text_is_equal(a->output, b->output) && rf_text_is_equal(a->token, b->token) &&
           (a->check == NULL || a->allows_local == b->allows_local);
}

bool rf_lease_new_reason(const struct rf_lease_request *lease,
                         const struct rf_lease_request *before,
                         const struct rf_lease_request *listed, enum rf_member_reason *ret_reason)
{
    const bool is_draining = lease->weight == 0;
    if (before != NULL && (before->weight == 0) == is_draining &&
        before->is_unhealthy == lease->is_unhealthy) {
        return false;
    }
    if (is_draining) {
        *ret_reason = RF_REASON_DRAINING;
    } else if (lease->is_unhealthy) {
        *ret_reason = RF_REASON_CHECK_FAILED;
    } else if (before != NULL) {
        *ret_reason = before->is_unhealthy ? RF_REASON_RECOVERED : RF_REASON_REGISTERED;
    } else {
        *ret_reason = listed != NULL && listed->instance < lease->instance ? RF_REASON_REPLACED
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
        (unsigned long long)(request->instance != 0 ? request->instance : request->held_instance),
        RF_QUOTED(request->id));
}

int rf_lease_fail_superseded(const struct rf_lease_request *listed, struct rf_error *err)
{
    return rf_error_set(err, -EEXIST,
                        "member %s is listed as the newer instance %llu at %s; keep renewing to "
                        "take over when it ends",
                        RF_QUOTED(listed->id), (unsigned long long)listed->instance,
                        RF_QUOTED(listed->addr));
}

int rf_lease_fail_tombstones(const struct rf_lease_request *request, struct rf_error *err)
{
    return rf_error_set(err, RF_ELIMIT,
                        "member %s is not registered, and this registry has reached the "
                        "limit of %d recent deletions; retry later",
                        RF_QUOTED(request->id), RF_LEASES_TOMBSTONES_MAX);
}

int rf_lease_fail_drains(struct rf_error *err)
{
    return rf_error_set(err, RF_ELIMIT,
                        "the cluster has reached the limit of %d drained members; list them "
                        "with regfast drain, and undrain some",
                        RF_DRAINS_MAX);
}
