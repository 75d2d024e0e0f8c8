/* SPDX-License-Identifier: MIT
 *
 * renewals.h - what the workers and the lease table tell each other about renewals, without a lock.
 *
 * The table can "delegate" a lease to the worker whose connection holds it. That worker then
 * answers unchanged renewals by itself. The table "recalls" the delegation before it decides
 * anything about the member. A renewal either precedes the recall, which then sees it, or fails and
 * is sent to the table as an ordinary write.
 *
 * Times are those of the table: rf_clock_boot_ns.
 */
#pragma once

#include <stdatomic.h>

#include "core/value/lease.h"

constexpr int RF_REFUSAL_SLOTS = 16384;

/* One for each registry. To initialize, zero it. Threads: any. */
struct rf_renewals {
    /* Until `confirmed_until_ns`, a majority confirms the table up to `confirmed_version`. */
    _Atomic(uint64_t) confirmed_version;
    _Atomic(uint64_t) confirmed_until_ns;
    /* By a hash of the instance, the second by which its PUT was last refused; 0: never. */
    _Atomic(uint32_t) refused_s[RF_REFUSAL_SLOTS];
};

/* Threads: the table's. */
void rf_renewals_confirm(struct rf_renewals *renewals, uint64_t version, uint64_t until_ns);

/* Notes that the registry was too loaded to take a PUT of the instance `member`. */
void rf_renewals_refuse(struct rf_renewals *renewals, const struct rf_member *member,
                        uint64_t now_ns);

/* The time of the last such refusal, or 0. It can be that of another instance. */
uint64_t rf_renewals_refused_ns(const struct rf_renewals *renewals, const struct rf_member *member);

struct rf_delegation;

struct rf_renewal {
    uint64_t sequence;
    uint64_t time_ns;
};

/* `version` is that of the lease's record. Returns NULL if out of memory.
 * Ownership: there are two references, the table's and the worker's. */
struct rf_delegation *rf_delegation_new(uint64_t version, struct rf_renewal last);
void rf_delegation_release(struct rf_delegation *delegation); /* accepts NULL */

/* For the worker. Fails if the delegation is recalled, the lease is not confirmed, or the sequence
 * number does not directly follow the last one. */
bool rf_delegation_renew(struct rf_delegation *delegation, const struct rf_renewals *renewals,
                         struct rf_renewal renewal);

/* For the table. Both return the last renewal. None succeeds after a recall. */
struct rf_renewal rf_delegation_last(const struct rf_delegation *delegation);
struct rf_renewal rf_delegation_recall(struct rf_delegation *delegation);
