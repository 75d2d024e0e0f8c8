/* SPDX-License-Identifier: MIT
 *
 * build.h - builds or patches the table of a v2 ring in steps, for a thread that has other work
 * too.
 *
 * Threads: a builder counts as a version of its ring; see rf_ring_patch.
 */
#pragma once

#include "core/ring/ring.h"

struct rf_ring_builder;

/*
 * Begins a version of `ring` that has the same members in the same slots, and a table. `ring` is a
 * v2 ring without shares, and may be freed during the build.
 * Ownership: free *ret_build with rf_ring_builder_free.
 * Errors: -ERANGE too many points; -ENOMEM. Cost: O(layers).
 */
[[nodiscard]] int rf_ring_builder_new(const struct rf_ring *ring,
                                      struct rf_ring_builder **ret_build, struct rf_error *err);

/*
 * Visits `points_count` points, at least 1, and finishes the member or the run of 1024 lines that
 * it has then begun. A build visits each point three times. Returns 0 when it is complete.
 * Ownership: free *ret_ring, which is set only then, with rf_ring_free.
 * Errors: -EINPROGRESS another step must follow; -EEXIST as for rf_ring_build; -ENOMEM. After any
 * result but -EINPROGRESS, the builder can only be freed.
 */
[[nodiscard]] int rf_ring_builder_step(struct rf_ring_builder *build, size_t points_count,
                                       struct rf_ring **ret_ring, struct rf_error *err);

/* Abandons a build that is not complete. NULL is allowed. */
void rf_ring_builder_free(struct rf_ring_builder *build);

struct rf_ring_patcher;

/*
 * Prepares to do the work of rf_ring_patch_finish in steps. Returns NULL if out of memory.
 * Ownership: it borrows both rings and the slots of `change` until rf_ring_patcher_free.
 */
struct rf_ring_patcher *rf_ring_patcher_new(const struct rf_ring *ring,
                                            const struct rf_ring_change *change,
                                            struct rf_ring *next);

/*
 * Does about `work_max` of rf_ring_patch_work, at least 1. One of the steps instead computes all
 * changed points, whose number rf_ring_patch limits. Returns 0 when the patch is complete.
 * Errors: -EINPROGRESS another step must follow; otherwise as for rf_ring_patch_finish.
 */
[[nodiscard]] int rf_ring_patcher_step(struct rf_ring_patcher *patch, size_t work_max,
                                       struct rf_error *err);

/* NULL is allowed. */
void rf_ring_patcher_free(struct rf_ring_patcher *patch);
