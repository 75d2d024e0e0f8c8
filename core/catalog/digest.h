/* SPDX-License-Identifier: MIT
 *
 * digest.h - 64-bit digests that show whether two registries, or a registry and a client, have the
 * same members. They are not cryptographic. docs/reference/binary-protocol.md defines them, with
 * test vectors.
 */
#pragma once

#include <stdint.h>

#include "core/ring/ring.h"
#include "core/value/member.h"

/* The digest of a member as a catalog lists it. State, health and load are not included. */
uint64_t rf_digest_member(const struct rf_member *member);

/* The digest of a group, from the listed name of its placement, and the sum modulo 2^64 of the
 * digests of its members in the ring. */
uint64_t rf_digest_group(const char *placement, uint64_t members_digest_sum);

/* The digest of a catalog, from its default placement and the sum of its groups' digests. */
uint64_t rf_digest_catalog(struct rf_placement_spec spec, uint64_t groups_digest_sum);
