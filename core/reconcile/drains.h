/* SPDX-License-Identifier: MIT
 *
 * drains.h - the drain marks that the reconciler applies to members of any source.
 *
 * An operator sets a drain mark to give a running member the state RF_MEMBER_DRAINING. The mark
 * saves the member's original fields. So when the mark is lifted, the source need not report the
 * member again.
 */
#ifndef RF_CORE_RECONCILE_DRAINS_H
#define RF_CORE_RECONCILE_DRAINS_H

#include "core/base/map.h"
#include "core/value/drain.h"

/* All zero: no marks. */
struct rf_drains {
    struct rf_map by_name;
    /* Set whenever a mark is added, replaced or removed. The caller clears it. */
    bool is_changed;
};

void rf_drains_fini(struct rf_drains *drains);

/* Sets or lifts a mark. If out of memory, it returns false and changes nothing. */
RF_NODISCARD bool rf_drains_put(struct rf_drains *drains, const struct rf_drain *drain);

/* Replaces all marks of one group. If out of memory, it returns false, and some of the new marks
 * are missing. */
RF_NODISCARD bool rf_drains_put_group(struct rf_drains *drains, const char *group,
                                      const struct rf_drain *marks, size_t count);

/* If `member` is running and has a mark, changes the member's state to draining. Call this before
 * storing the member in the member table. `member->output` then points into the mark, and is valid
 * until the mark is replaced or removed. */
void rf_drains_apply(struct rf_drains *drains, struct rf_member *member);

/* Restores the fields that rf_drains_apply has replaced. The original output text is copied to the
 * buffer `output`, and `member->output` points there. */
void rf_drains_revert(const struct rf_drains *drains, struct rf_member *member,
                      char output[RF_OUTPUT_SIZE_MAX + 1]);

/* Returns the marks of `drains` and `others`, sorted by group and id, or NULL if out of memory. The
 * caller frees the array. Its strings are valid until `drains` or `others` changes. */
struct rf_drain *rf_drains_list(struct rf_drains *drains, struct rf_drains *others,
                                size_t *ret_count);

#endif
