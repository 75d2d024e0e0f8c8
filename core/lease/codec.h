/* SPDX-License-Identifier: MIT
 *
 * codec.h - converts records and settings to and from the messages of peer.proto.
 */
#pragma once

#include <peer.pb-c.h>

#include "core/lease/leases.h"

/* Whether an untrusted string is valid as a name or a check output: 1..255 printable bytes. */
bool rf_lease_is_name(const char *text);

/* The returned message borrows the strings of `lease`. */
RfPeer__Record rf_lease_fields_encode(const struct rf_lease *lease);

/* The result borrows the strings of `record`. The fields are not validated, except that an unknown
 * value of an enumeration becomes 0. */
struct rf_lease rf_lease_fields_decode(const RfPeer__Record *record);

/* The message borrows from `size`. */
RfPeer__Size rf_lease_size_encode(struct rf_lease_size *size);

/* If `message` is NULL or has a value out of range, the result is zeroed, which means "not set". */
struct rf_lease_size rf_lease_size_decode(const RfPeer__Size *message);

RfPeer__PanicThreshold rf_lease_panic_threshold_encode(struct rf_lease_panic_threshold threshold);

/* If `message` is NULL or has a value out of range, the result is zeroed, which means "not set". */
struct rf_lease_panic_threshold
rf_lease_panic_threshold_decode(const RfPeer__PanicThreshold *message);

/* Each result borrows the strings of the argument. A decoded record is not validated. */
RfPeer__Drain rf_mark_record_encode(const struct rf_mark_record *record);
struct rf_mark_record rf_mark_record_decode(const RfPeer__Drain *message);

/* Untrusted clock values and version numbers must be below this, so that sums cannot overflow. */
constexpr uint64_t RF_LEASE_NUMBER_MAX = UINT64_C(1) << 62;
