/* SPDX-License-Identifier: MIT
 *
 * drains.h - the drain marks that the reconciler applies to members of any source.
 *
 * A mark makes a running member RF_MEMBER_DRAINING. It remembers what the source has reported, so
 * that lifting it needs no new report.
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_DRAINS_H
#define RF_TOOLS_REGISTRY_RECONCILE_DRAINS_H

#include "core/base/hash_table.h"
#include "core/value/drain.h"
#include "net/service/status.h"

/* All zero: no marks. */
struct rf_drains {
    struct rf_hash_table by_name;
    uint64_t hash_seed;
    bool is_changed; /* since the last rf_drains_publish */
};

void rf_drains_fini(struct rf_drains *drains);

/* Sets or lifts a mark. False: out of memory, and nothing has changed. */
RF_NODISCARD bool rf_drains_put(struct rf_drains *drains, const struct rf_drain *drain);

/* Replaces all marks of one group. False: out of memory, and some may be missing. */
RF_NODISCARD bool rf_drains_put_group(struct rf_drains *drains, const char *group,
                                      const struct rf_drain *marks, size_t count);

/* Applies its mark, if any, to a member that is about to be listed. It then borrows from `drains`,
 * until the next rf_drains_put. */
void rf_drains_apply(struct rf_drains *drains, struct rf_member *member);

/* Reverts rf_drains_apply for a listed member. Its output is copied to `output`. */
void rf_drains_revert(const struct rf_drains *drains, struct rf_member *member,
                      char output[RF_OUTPUT_SIZE_MAX + 1]);

/* Posts one list of the marks of both, if they have changed. Without memory, the next call does. */
void rf_drains_publish(struct rf_drains *drains, struct rf_drains *others,
                       struct rf_status_snapshot *status);

#endif
