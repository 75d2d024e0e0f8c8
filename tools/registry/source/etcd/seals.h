/* SPDX-License-Identifier: MIT
 *
 * seals.h - decides which version of a group's keys is published, and with which fencing token.
 *
 * It does no I/O and reads no clock. docs/internals/etcd.md has the rules and why they hold.
 * Threads: one at a time.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_SEALS_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_SEALS_H

#include "tools/registry/source/etcd/store.h"
#include "tools/registry/source/source.h"

enum {
    RF_ETCD_SEAL_WAIT_MS = 1000, /* then a change is published without a token */
    RF_ETCD_SEAL_RETRY_MS = 250,
    RF_ETCD_DEPARTED_S = 60, /* a member stays listed for this long after its key has gone */
};

struct rf_etcd_time {
    uint64_t ns; /* rf_clock_ns */
    uint64_t unix_ms;
};

struct rf_etcd_seals_config {
    struct rf_placement_spec placement; /* for the first seal of a group */
    void *context;
    /* As rf_mirror_put. Returns false if out of memory. */
    bool (*publish)(void *context, const struct rf_source_group *group);
    /* No token of the group that this registry has ever published is greater. */
    uint64_t (*highest_token)(void *context, const char *group);
};

/* A seal to write, on the condition that its key still has `mod_revision`. */
struct rf_etcd_proposal {
    const char *group; /* valid until the next call */
    int64_t mod_revision;
    struct rf_etcd_value seal;
};

struct rf_etcd_seals;

/* Returns NULL if out of memory. */
struct rf_etcd_seals *rf_etcd_seals_new(const struct rf_etcd_seals_config *config);
void rf_etcd_seals_free(struct rf_etcd_seals *seals);

/* Call it before the updates of a list. Earlier revisions may belong to another history. */
void rf_etcd_seals_begin_list(struct rf_etcd_seals *seals);

/* Takes a group's keys as of `revision`. Errors: -ENOMEM; nothing has changed. */
RF_NODISCARD int rf_etcd_seals_update(struct rf_etcd_seals *seals,
                                      const struct rf_etcd_group *group, int64_t revision);

/* Publishes what is due. Returns the latest time for the next call. Call it only while updates
 * arrive: without them a group must stay as it is. */
uint64_t rf_etcd_seals_run(struct rf_etcd_seals *seals, struct rf_etcd_time now);

/* Returns false if no seal is due. The outcome is not reported: a seal arrives as an update, and
 * otherwise is proposed again after RF_ETCD_SEAL_RETRY_MS. */
bool rf_etcd_seals_propose(struct rf_etcd_seals *seals, struct rf_etcd_time now,
                           struct rf_etcd_proposal *ret_proposal);

/* Calls `visit` for each group that is published, or will be. */
void rf_etcd_seals_visit(const struct rf_etcd_seals *seals,
                         void (*visit)(void *context, const char *group), void *context);

/* Whether all groups of the last list have been published. */
bool rf_etcd_seals_is_settled(const struct rf_etcd_seals *seals);

/* Whether the group is published as of `revision` or later. Its update must have been made. */
bool rf_etcd_seals_is_published(const struct rf_etcd_seals *seals, const char *group,
                                int64_t revision);

#endif
