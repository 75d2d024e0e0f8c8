/* SPDX-License-Identifier: MIT
 *
 * digest.h - 64-bit digests that tell whether two nodes, or a node and a client, hold the same
 * members. The definition, with test vectors, is in core/catalog/CATALOG.md. They detect
 * differences; they do not resist somebody who looks for collisions.
 */
#ifndef RF_CORE_CATALOG_DIGEST_H
#define RF_CORE_CATALOG_DIGEST_H

#include <stdint.h>

#include "core/ring/ring.h"
#include "core/value/member.h"

/* Of one member, as a catalog lists it. Its state does not count. */
uint64_t rf_digest_member(const struct rf_member *member);

/* Of a group, from the sum of the digests of its members in the ring, modulo 2^64. */
uint64_t rf_digest_group(struct rf_placement_spec spec, uint64_t members_sum);

/* Of a catalog, from its default rule and the sum of its groups' digests. */
uint64_t rf_digest_catalog(struct rf_placement_spec spec, uint64_t groups_sum);

#endif
