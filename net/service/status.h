/* SPDX-License-Identifier: MIT
 *
 * status.h - data that other threads provide for operators: the history of changes, the hot keys,
 * the external sources, the probed hosts, and the catalog digests of all registries.
 *
 * They have locks, which are held for microseconds.
 */
#pragma once

#include "core/base/error.h"
#include "core/value/hosts.h"
#include "core/value/source.h"
#include "net/service/history.h"
#include "net/service/load/hot_keys.h"

constexpr int RF_REGISTRY_DIGESTS_MAX = 64; /* clusters have three or five */

struct rf_registry_digest {
    char id[RF_NAME_SIZE_MAX + 1];
    char addr[RF_NAME_SIZE_MAX + 1];
    uint64_t digest;       /* of that registry's catalog */
    struct rf_error error; /* why the digest is unknown; otherwise its text is empty */
};

/* The catalog digest of each registry. Zeroed: none were collected yet. */
struct rf_registry_digests {
    uint64_t at_ns;      /* when they were collected */
    uint32_t majority_s; /* how long this registry had heard a majority by then */
    size_t count;
    size_t omitted_count;                                     /* registries above the limit */
    struct rf_registry_digest items[RF_REGISTRY_DIGESTS_MAX]; /* this registry is the first */
};

/* The latest registration that a token's quota has refused. Zeroed: there was none. */
struct rf_quota_refusal {
    uint64_t at_ns;
    struct rf_error error;
};

struct rf_externals {
    struct rf_external_status sources[RF_MEMBER_SOURCES_COUNT]; /* by enum rf_member_source */
};

struct rf_status_snapshot; /* private */

/* Starts with an empty history and no digests. */
struct rf_status_snapshot *rf_status_snapshot_new(void);

/* No other thread may still use it. Accepts NULL. */
void rf_status_snapshot_free(struct rf_status_snapshot *status);

/* Lifetime: that of `status`. NULL if that is NULL. */
struct rf_history *rf_status_snapshot_history(struct rf_status_snapshot *status);
struct rf_hot_keys *rf_status_snapshot_hot_keys(struct rf_status_snapshot *status);

/* Publish a copy. Threads: one for each value. */
void rf_status_snapshot_set_digests(struct rf_status_snapshot *status,
                                    const struct rf_registry_digests *digests);
void rf_status_snapshot_set_externals(struct rf_status_snapshot *status,
                                      const struct rf_externals *externals);
void rf_status_snapshot_set_hosts(struct rf_status_snapshot *status,
                                  const struct rf_hosts_status *hosts);
void rf_status_snapshot_set_refusal(struct rf_status_snapshot *status,
                                    const struct rf_quota_refusal *refusal);

/* Read the latest value. A NULL `status` reads as empty. Threads: any. */
void rf_status_snapshot_read_digests(struct rf_status_snapshot *status,
                                     struct rf_registry_digests *ret_digests);
void rf_status_snapshot_read_externals(struct rf_status_snapshot *status,
                                       struct rf_externals *ret_externals);
void rf_status_snapshot_read_hosts(struct rf_status_snapshot *status,
                                   struct rf_hosts_status *ret_hosts);
void rf_status_snapshot_read_refusal(struct rf_status_snapshot *status,
                                     struct rf_quota_refusal *ret_refusal);
