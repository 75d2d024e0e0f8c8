/* SPDX-License-Identifier: MIT
 *
 * transitions.h - logs and counts "exits", which are members going out of service.
 * It also logs the registrations of leased members.
 *
 * Exits are found by comparing each catalog with the next, so all sources are treated alike. If
 * another source takes over a member without a gap, that is not an exit.
 */
#pragma once

#include "core/base/log.h"
#include "core/catalog/diff.h"

/* The maximum number of log lines per minute. Warnings, registrations and other lines each have
 * this limit, so that the many lines of a deployment cannot suppress the warning about a crash. */
constexpr int RF_TRANSITION_LINES_MAX = 200;

struct rf_transitions;

/* Threads: all functions run on the thread that builds the catalogs. */
struct rf_transitions *rf_transitions_new(const struct rf_log *log);
void rf_transitions_free(struct rf_transitions *transitions); /* accepts NULL */

/*
 * Counts and logs the exits in a diff. Call it once for each catalog, before publishing it. Returns
 * a reference to the counters, for the catalog's `exits`. If they cannot be copied for lack of
 * memory, the new counts appear in a later catalog.
 * Cost: O(changed members), plus a copy of the counts if a member has exited, and a pass over each
 * group whose last member has gone.
 */
struct rf_exits *rf_transitions_record(struct rf_transitions *transitions,
                                       const struct rf_catalog_diff *diff, uint64_t now_ns);
