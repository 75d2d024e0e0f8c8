/* SPDX-License-Identifier: MIT */
#include "core/value/renewals.h"

#include <stdlib.h>

#include "core/base/clock.h"
#include "core/base/map.h"

constexpr uint64_t RECALLED = UINT64_C(1) << 63;

/* The version is stored first and loaded last, so a reader never pairs it with a later time. */
void rf_renewals_confirm(struct rf_renewals *renewals, uint64_t version, uint64_t until_ns)
{
    /* All workers read this cache line, and most calls change nothing. */
    if (atomic_load(&renewals->confirmed_version) != version ||
        atomic_load(&renewals->confirmed_until_ns) != until_ns) {
        atomic_store(&renewals->confirmed_version, version);
        atomic_store(&renewals->confirmed_until_ns, until_ns);
    }
}

static size_t slot_of(const struct rf_member *member)
{
    return rf_map_hash(member->instance, member->id, member->group) % RF_REFUSAL_SLOTS;
}

void rf_renewals_refuse(struct rf_renewals *renewals, const struct rf_member *member,
                        uint64_t now_ns)
{
    atomic_store(&renewals->refused_s[slot_of(member)], (uint32_t)(now_ns / RF_S + 1));
}

uint64_t rf_renewals_refused_ns(const struct rf_renewals *renewals, const struct rf_member *member)
{
    return atomic_load(&renewals->refused_s[slot_of(member)]) * RF_S;
}

/* `renewed_ns` is stored before `sequence`, and loaded after it. So it is at least as new. */
struct rf_delegation {
    _Atomic(uint64_t) sequence; /* of the last renewal, and the bit RECALLED */
    _Atomic(uint64_t) renewed_ns;
    uint64_t version;
    atomic_uint refs;
};

struct rf_delegation *rf_delegation_new(uint64_t version, struct rf_renewal last)
{
    struct rf_delegation *delegation = malloc(sizeof(*delegation));
    if (delegation != nullptr) {
        atomic_init(&delegation->sequence, last.sequence);
        atomic_init(&delegation->renewed_ns, last.time_ns);
        atomic_init(&delegation->refs, 2);
        delegation->version = version;
    }
    return delegation;
}

void rf_delegation_release(struct rf_delegation *delegation)
{
    if (delegation != nullptr && atomic_fetch_sub(&delegation->refs, 1) == 1) {
        free(delegation);
    }
}

bool rf_delegation_renew(struct rf_delegation *delegation, const struct rf_renewals *renewals,
                         struct rf_renewal renewal)
{
    uint64_t last = renewal.sequence - 1;
    if (renewal.sequence > RF_LEASE_INSTANCE_MAX || atomic_load(&delegation->sequence) != last ||
        renewal.time_ns >= atomic_load(&renewals->confirmed_until_ns) ||
        delegation->version > atomic_load(&renewals->confirmed_version)) {
        return false;
    }
    atomic_store_explicit(&delegation->renewed_ns, renewal.time_ns, memory_order_relaxed);
    return atomic_compare_exchange_strong(&delegation->sequence, &last, renewal.sequence);
}

struct rf_renewal rf_delegation_last(const struct rf_delegation *delegation)
{
    const uint64_t sequence = atomic_load(&delegation->sequence) & ~RECALLED;
    return (struct rf_renewal){sequence, atomic_load(&delegation->renewed_ns)};
}

struct rf_renewal rf_delegation_recall(struct rf_delegation *delegation)
{
    atomic_fetch_or(&delegation->sequence, RECALLED);
    return rf_delegation_last(delegation);
}
