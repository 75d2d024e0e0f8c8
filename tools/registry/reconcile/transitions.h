/* SPDX-License-Identifier: MIT
 *
 * transitions.h - logs and counts the members that go out of service, by comparing one catalog with
 * the next. So all sources are treated alike, and a member that another source takes over without a
 * gap does not count.
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_TRANSITIONS_H
#define RF_TOOLS_REGISTRY_RECONCILE_TRANSITIONS_H

#include "core/base/log.h"
#include "core/catalog/catalog.h"

/* Per minute, for warnings and for other lines each: a deployment must not hide a crash. */
enum { RF_TRANSITION_LINES_MAX = 200 };

struct rf_transitions;

/* Returns NULL if out of memory. Threads: the writer of the catalogs, for all functions. */
struct rf_transitions *rf_transitions_new(const struct rf_log *log);
void rf_transitions_free(struct rf_transitions *transitions); /* accepts NULL */

/*
 * Records the differences, and sets `after->exits`. Call it once for each catalog, before it is
 * published. If memory is short, the counts appear in a later one.
 * Cost: O(log members) for each member that has changed; after an exit, a copy of the counts.
 */
void rf_transitions_record(struct rf_transitions *transitions, const struct rf_catalog *before,
                           struct rf_catalog *after, uint64_t now_ns);

#endif
