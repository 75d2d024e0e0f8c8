/* SPDX-License-Identifier: MIT
 *
 * status.h - data that other threads provide for operators: the history of changes, the drain
 * marks, and a survey of all registries.
 *
 * The last two are published like catalogs, so a worker never waits for their writers.
 */
#ifndef RF_NET_SERVICE_STATUS_H
#define RF_NET_SERVICE_STATUS_H

#include "core/base/error.h"
#include "core/value/drain.h"
#include "net/service/history.h"

enum { RF_SURVEY_REGISTRIES_MAX = 64 }; /* clusters have three or five */

struct rf_survey_answer {
    char id[RF_NAME_SIZE_MAX + 1];
    char addr[RF_NAME_SIZE_MAX + 1];
    uint64_t digest;       /* of that registry's catalog */
    struct rf_error error; /* its text is empty if the registry has answered */
};

/* Zeroed: no survey has run yet. */
struct rf_survey {
    uint64_t at_ns; /* when it began */
    size_t count;
    size_t omitted_count;                                      /* registries above the limit */
    struct rf_survey_answer answers[RF_SURVEY_REGISTRIES_MAX]; /* this registry is the first */
};

struct rf_status_snapshot; /* private */

/* Starts with an empty history, no drains and no survey. NULL: out of memory. */
struct rf_status_snapshot *rf_status_snapshot_new(void);

/* No other thread may still use it. Accepts NULL. */
void rf_status_snapshot_free(struct rf_status_snapshot *status);

/* Lifetime: that of `status`. NULL if that is NULL. */
struct rf_history *rf_status_snapshot_history(struct rf_status_snapshot *status);

/* Publish a copy. If out of memory, readers keep the older value, and the result is false.
 * Threads: one for the drains, and one for the survey. */
RF_NODISCARD bool rf_status_snapshot_set_drains(struct rf_status_snapshot *status,
                                                const struct rf_drain *drains, size_t count);
void rf_status_snapshot_set_survey(struct rf_status_snapshot *status,
                                   const struct rf_survey *survey);

/*
 * Read the latest value. A NULL `status` reads as empty. The drains are those that
 * `readable` allows (rf_readable_groups).
 * Threads: any. Errors: -ENOMEM.
 */
RF_NODISCARD int
rf_status_snapshot_read_drains(struct rf_status_snapshot *status, struct rf_slice readable,
                               void (*visit)(void *context, const struct rf_drain *drain),
                               void *context);
RF_NODISCARD int rf_status_snapshot_read_survey(struct rf_status_snapshot *status,
                                                struct rf_survey *ret_survey);

#endif
