/* SPDX-License-Identifier: MIT
 *
 * slow_start.h - a thread that raises the weight of a new or recovered member in steps.
 *
 * Weights are relative, so a member that holds back shifts load to the others. It may do so only
 * while most other members of the ring are established: they had keys when it first read the group,
 * and have not restarted since. At least half of a group then has its full weight, also when all
 * members start together or restart in quick succession. A member with others in its zone counts
 * only those, because lookups may stay there. client/go/slowstart.go has the same rules.
 */
#ifndef RF_CLIENT_C_MEMBER_SLOW_START_H
#define RF_CLIENT_C_MEMBER_SLOW_START_H

#include <stdbool.h>

#include "client/c/regfast.h"
#include "core/base/error.h"

struct rf_slow_start;

/* The registration. None of these is called after rf_slow_start_end. */
struct rf_slow_start_member {
    void *context;
    /* Whether it is registered and healthy, and its latest weight has been accepted. */
    bool (*is_ready)(void *context);
    /* Whether the registries refuse its latest weight, as they do above a quota. */
    bool (*is_refused)(void *context);
    /* `percent` 100: take the configured or default weight. Errors: -EPERM beside a Go registry. */
    int (*set_weight)(void *context, uint32_t weight, uint32_t percent);
    /* Without a lease: writes the registries' client addresses as "HOST:PORT,...".
     * Errors: -EAGAIN it has not joined yet; -EPERM the cluster has a Go registry; others. */
    int (*find_registries)(void *context, char *text, size_t size);
};

/* Validates the options for slow start, if it is on. Errors: -EINVAL. */
RF_NODISCARD int rf_slow_start_check(const struct regfast_register_options *options,
                                     struct rf_error *err);

/*
 * Starts the thread. The member must take no keys before the first call of `set_weight`.
 * Ownership: free *ret_ramp with rf_slow_start_free.
 * Errors: -ENOMEM, -EAGAIN, and those of regfast_open.
 */
RF_NODISCARD int rf_slow_start_new(const struct regfast_register_options *options,
                                   struct rf_slow_start_member member,
                                   struct rf_slow_start **ret_ramp, struct rf_error *err);

/* The functions below accept NULL. */

/* Returns 0 once the member has a weight.
 * Errors: -ETIMEDOUT not yet; -EINVAL the group is unsuitable; a refusal to read the group. */
RF_NODISCARD int rf_slow_start_status(struct rf_slow_start *ramp, struct rf_error *err);

/* Call it before the health is announced: a member that recovers gets its first weight again. */
void rf_slow_start_set_health(struct rf_slow_start *ramp, bool is_healthy);

/* From now on the application alone sets the weight. Without `takes_full` it must do so next. */
void rf_slow_start_end(struct rf_slow_start *ramp, bool takes_full);

/* Ends it, and waits for the thread, which may be in a call to a registry. */
void rf_slow_start_free(struct rf_slow_start *ramp);

#endif
