/* SPDX-License-Identifier: MIT
 *
 * status.h - data that other threads provide for operators: the history of changes, the drain
 * marks, the external sources, and a survey of all registries.
 *
 * All but the first are published like catalogs, so a worker never waits for their writers.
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

enum { RF_EXTERNAL_TEXT_SIZE = 512 };

/* An external source, as of up to a second ago. Zeroed: it is off. The texts are printable. */
struct rf_external_status {
    bool is_on;
    bool is_save_failing;
    uint64_t age_ms;  /* since its groups were last known to be current, or since the start */
    uint64_t version; /* its revision or resource version; 0: unknown */
    uint64_t groups_count;
    char error[RF_EXTERNAL_TEXT_SIZE];     /* why it cannot be used; empty: it can */
    uint64_t skipped_count;                /* malformed objects since the start */
    char skipped[RF_EXTERNAL_TEXT_SIZE];   /* the last within an hour, with the reason */
    uint64_t displaced_count;              /* running members of other sources in its groups */
    char displaced[RF_EXTERNAL_TEXT_SIZE]; /* one of them */
};

struct rf_externals {
    struct rf_external_status sources[RF_EXTERNAL_SOURCES_COUNT]; /* by rf_external_index */
};

struct rf_status_snapshot; /* private */

/* Starts with an empty history, no drains and no survey. NULL: out of memory. */
struct rf_status_snapshot *rf_status_snapshot_new(void);

/* No other thread may still use it. Accepts NULL. */
void rf_status_snapshot_free(struct rf_status_snapshot *status);

/* Lifetime: that of `status`. NULL if that is NULL. */
struct rf_history *rf_status_snapshot_history(struct rf_status_snapshot *status);

/* Publish a copy. If out of memory, readers keep the older value, and the result is false.
 * Threads: one for each value. */
RF_NODISCARD bool rf_status_snapshot_set_drains(struct rf_status_snapshot *status,
                                                const struct rf_drain *drains, size_t count);
void rf_status_snapshot_set_survey(struct rf_status_snapshot *status,
                                   const struct rf_survey *survey);
void rf_status_snapshot_set_externals(struct rf_status_snapshot *status,
                                      const struct rf_externals *externals);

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
RF_NODISCARD int rf_status_snapshot_read_externals(struct rf_status_snapshot *status,
                                                   struct rf_externals *ret_externals);

#endif
