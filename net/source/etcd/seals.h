/* SPDX-License-Identifier: MIT
 *
 * seals.h - decides which version of a group's keys is published, and with which fencing token.
 *
 * A "version" is the state of a group's etcd keys at one revision. A "seal" is an etcd key that
 * binds a fencing token to the digest (a hash, see layout.h) of one version. A version is published
 * with a fencing token only after a seal with its digest has arrived from etcd.
 *
 * A group is "held" while its expired keys may be no evidence that the members have died. Those
 * members are then "kept": they stay listed (hold.h).
 *
 * This module does no I/O and reads no clock. docs/internals/etcd.md has the rules and why they
 * hold.
 * Threads: one at a time.
 */
#pragma once

#include "net/source/etcd/hold.h"

/* If no seal for a changed group arrives within this time, the group is published without a
 * fencing token. */
constexpr int RF_ETCD_SEAL_WAIT_MS = 1000;
constexpr int RF_ETCD_SEAL_RETRY_MS = 250;
/* how long clients still see a member whose etcd key is gone */
constexpr int RF_ETCD_DEPARTED_S = 60;

struct rf_etcd_time {
    uint64_t ns; /* monotonic time, from rf_clock_ns */
    uint64_t unix_ms;
};

struct rf_etcd_seals_config {
    /* This registry's default placement. It is written into the seal of a new group. */
    struct rf_placement_spec placement;
    void *context;
    /* As rf_mirror_put. Returns false if out of memory. */
    bool (*publish)(void *context, const struct rf_source_group *group);
    /* Returns a number that is at least as high as every fencing token that this registry has ever
     * published for the group. */
    uint64_t (*highest_token)(void *context, const char *group);
    /* Optional. Returns the group as it was last published, perhaps before a restart, or NULL. */
    const struct rf_group_state *(*find_published)(void *context, const char *group);
    /* Optional. Called when the member of an expired key becomes kept (hold.h), or ceases to be. */
    void (*kept)(void *context, const struct rf_etcd_entry *entry, bool is_kept);
};

/* A seal to write to etcd. Make the write conditional on the seal's key still having
 * `mod_revision`, so that it fails if another registry has written a seal first. */
struct rf_etcd_proposal {
    const char *group; /* valid until the next call of an rf_etcd_seals_* function */
    int64_t mod_revision;
    struct rf_etcd_seal seal;
};

struct rf_etcd_seals;

/* Returns NULL if out of memory. */
struct rf_etcd_seals *rf_etcd_seals_new(const struct rf_etcd_seals_config *config);
void rf_etcd_seals_free(struct rf_etcd_seals *seals);

/* Adds a group from the data directory, so that its members are kept (hold.h) even if etcd has no
 * key of it. Call this function once for each such group, before the first
 * rf_etcd_seals_begin_list.
 * Errors: -ENOMEM. */
[[nodiscard]] int rf_etcd_seals_add_saved(struct rf_etcd_seals *seals, const char *group);

/* Forgets the known revisions, because etcd reuses revision numbers after a restore from a backup.
 * Call this function each time all keys have been read from etcd, before passing the groups to
 * rf_etcd_seals_update. */
void rf_etcd_seals_begin_list(struct rf_etcd_seals *seals);

/* Records a group's keys as of `revision`. Errors: -ENOMEM, in which case nothing is recorded. */
[[nodiscard]] int rf_etcd_seals_update(struct rf_etcd_seals *seals,
                                       const struct rf_etcd_group *group, int64_t revision);

/* Notes that this registry could not renew leases until now. If an older lease expires, or has
 * expired, its group is held (hold.h) until the member is back, or for its TTL from now. */
void rf_etcd_seals_resume(struct rf_etcd_seals *seals, uint64_t now_ns);

/* Notes when etcd was last away, for members that renew their etcd leases themselves. */
void rf_etcd_seals_set_outage(struct rf_etcd_seals *seals, uint64_t outage_ns);

/* Publishes each changed group once its seal has arrived or RF_ETCD_SEAL_WAIT_MS has passed.
 * Returns the deadline for the next call. The caller must not call this function while the watch on
 * etcd is down. Otherwise a timeout could change a published group while etcd is unreachable. */
uint64_t rf_etcd_seals_run(struct rf_etcd_seals *seals, struct rf_etcd_time now);

/* Gets the next seal to write, or returns false if none is due. The caller does not report the
 * outcome of the write. If no seal arrives through rf_etcd_seals_update within
 * RF_ETCD_SEAL_RETRY_MS, a seal is proposed again. */
bool rf_etcd_seals_propose(struct rf_etcd_seals *seals, struct rf_etcd_time now,
                           struct rf_etcd_proposal *ret_proposal);

/* Calls `visit` for each group that is published, or will be. */
void rf_etcd_seals_visit(const struct rf_etcd_seals *seals,
                         void (*visit)(void *context, const char *group), void *context);

/* As of the last rf_etcd_seals_run. */
struct rf_etcd_seals_status {
    size_t held_count, unjudged_count; /* the groups in these states of enum rf_etcd_hold_state */
    size_t silent_count;               /* the held groups that have been silent */
    /* A held group is not published, because this registry does not know the missing members. */
    bool lacks_groups;
};

struct rf_etcd_seals_status rf_etcd_seals_status(const struct rf_etcd_seals *seals);

/* The first function returns the hold of a group, or NULL if the group is unknown. The second
 * returns the first hold that is not released and whose group sorts after `after`, or NULL. */
struct rf_etcd_hold *rf_etcd_seals_hold(const struct rf_etcd_seals *seals, const char *group);
struct rf_etcd_hold *rf_etcd_seals_next_hold(const struct rf_etcd_seals *seals, const char *after);

/* Whether every group that was saved, or was found in the last full read of etcd's keys, has been
 * published or is held. */
bool rf_etcd_seals_is_settled(const struct rf_etcd_seals *seals);

/* Whether the group is published as of `revision` or later, or cannot be published.
 * rf_etcd_seals_update must already have been called for that revision. */
bool rf_etcd_seals_is_published(const struct rf_etcd_seals *seals, const char *group,
                                int64_t revision);
