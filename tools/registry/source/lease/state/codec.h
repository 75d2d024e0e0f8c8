/* SPDX-License-Identifier: MIT
 *
 * codec.h - converts records and settings to and from the messages of peer.proto.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_CODEC_H
#define RF_TOOLS_REGISTRY_SOURCE_LEASE_STATE_CODEC_H

#include <peer.pb-c.h>

#include "tools/registry/source/lease/state/leases.h"

/* Whether a string from outside may be a name or an output. */
bool rf_lease_is_name(const char *text);

/* The message borrows the strings. */
RfPeer__Record rf_lease_fields_encode(const struct rf_lease_request *fields);

/* The result borrows the strings. It is not validated. */
struct rf_lease_request rf_lease_fields_decode(const RfPeer__Record *record);

/* The reason of a record; one that this release does not know becomes `fallback`. */
enum rf_member_reason rf_lease_reason_decode(const RfPeer__Record *record,
                                             enum rf_member_reason fallback);

/* The message borrows from `size`. */
RfPeer__Size rf_lease_size_encode(struct rf_lease_size *size);

/* NULL or a value out of range gives a size that is not set. */
struct rf_lease_size rf_lease_size_decode(const RfPeer__Size *message);

/* NULL or a value out of range gives a threshold that is not set. */
RfPeer__PanicThreshold rf_lease_panic_threshold_encode(struct rf_lease_panic_threshold threshold);
struct rf_lease_panic_threshold
rf_lease_panic_threshold_decode(const RfPeer__PanicThreshold *message);

/* The results borrow the strings. A decoded record is not validated. */
RfPeer__Drain rf_drain_record_encode(const struct rf_drain_record *record);
struct rf_drain_record rf_drain_record_decode(const RfPeer__Drain *message);

/* Stamps, versions and times from outside must be below this, so that sums cannot overflow. */
#define RF_LEASE_NUMBER_MAX (UINT64_C(1) << 62)

#endif
