/* SPDX-License-Identifier: MIT
 *
 * build.h - builds the table of a v2 ring in steps, for a thread that has other work too.
 *
 * Threads: a builder counts as a version of its ring; see rf_ring_patch.
 */
#ifndef RF_CORE_RING_BUILD_H
#define RF_CORE_RING_BUILD_H

#include "core/ring/ring.h"

struct rf_ring_builder;

/*
 * Begins a version of `ring` that has the same members in the same slots, and a table. `ring` is a
 * v2 ring without shares, and may be freed during the build.
 * Ownership: free *ret_build with rf_ring_builder_free.
 * Errors: -ERANGE too many points; -ENOMEM. Cost: O(layers).
 */
RF_NODISCARD int rf_ring_builder_new(const struct rf_ring *ring, struct rf_ring_builder **ret_build,
                                     struct rf_error *err);

/*
 * Visits `points_count` points, at least 1, and finishes the member or the run of 1024 lines that
 * it has then begun. A build visits each point three times. Returns 0 when it is complete.
 * Ownership: free *ret_ring, which is set only then, with rf_ring_free.
 * Errors: -EINPROGRESS another step must follow; -EEXIST as for rf_ring_build; -ENOMEM. After any
 * result but -EINPROGRESS, the builder can only be freed.
 */
RF_NODISCARD int rf_ring_builder_step(struct rf_ring_builder *build, size_t points_count,
                                      struct rf_ring **ret_ring, struct rf_error *err);

/* Abandons a build that is not complete. NULL is allowed. */
void rf_ring_builder_free(struct rf_ring_builder *build);

#endif
