/* SPDX-License-Identifier: MIT
 *
 * delegate.c - lets workers renew leases by themselves (core/value/renewals.h).
 */
#include "core/lease/private.h"

void rf_leases_share_renewals(struct rf_leases *leases, struct rf_renewals *renewals)
{
    leases->renewals = renewals;
}

struct rf_delegation *rf_leases_delegate(struct rf_leases *leases, const struct rf_lease *request)
{
    const struct rf_lease_member *member =
        rf_lease_member_find(leases, request->member.group, request->member.id);
    struct rf_lease_record *own = rf_lease_find_in(member, leases->own, request->member.instance);
    if (own == nullptr || own->value.is_ended) {
        return nullptr;
    }
    RF_ASSERT(own->delegation == nullptr);
    own->delegation = rf_delegation_new(
        rf_lease_version_of(own), (struct rf_renewal){own->received_sequence, leases->time.now_ns});
    return own->delegation;
}

void rf_lease_member_recall(struct rf_leases *leases, const struct rf_lease_member *member)
{
    RF_LEASE_RECORD_EACH(at, member) {
        rf_lease_record_recall(leases, at);
    }
}
