/* SPDX-License-Identifier: MIT
 *
 * rules.h - the rules of leases, as pure functions. They are the same whether the registries store
 * the leases themselves or in etcd. docs/internals/leases.md explains them.
 *
 * An "instance" is one process of a member. Clients see one instance, the "listed" one, and the
 * others are "standbys". A "tombstone" records the end of an instance, so that it stays ended.
 *
 * A "store" keeps the leases: the registries' own tables, or etcd. An instance is "numbered" if its
 * client chose its number. A "sequence" is the client's counter of the writes of one instance.
 */
#pragma once

#include "core/lease/leases.h"

/* Whether a DELETE with the `instance` and `addr` of `named` ends `lease`. Without an instance it
 * ends unnumbered leases, at `addr` if that is given. */
bool rf_lease_is_deleted_by(const struct rf_member *named, const struct rf_lease *lease);

/* Whether `request` is about the instance of `lease`, which was stored with `sequence`. A request
 * without an instance number is matched by its address, but never with a client that numbers its
 * writes. */
bool rf_lease_is_named(const struct rf_lease *request, const struct rf_lease *lease,
                       uint64_t sequence);

/* Whether a check result for `a` applies to `b`: they have the same instance and address. */
bool rf_lease_is_same_target(const struct rf_lease *a, const struct rf_lease *b);

/* Whether two leases differ in no field that a renewal must store. */
bool rf_lease_has_same_fields(const struct rf_lease *a, const struct rf_lease *b);

/* What a store has about the member of a PUT. Each pointer may be NULL. */
struct rf_lease_facts {
    const struct rf_lease *known;  /* the newest lease of the PUT's instance (rf_lease_is_named) */
    const struct rf_lease *listed; /* the lease that clients see, if the member is running */
    uint64_t known_sequence;    /* the sequence with which `known` was stored; 0 without `known` */
    uint64_t received_sequence; /* the instance's last sequence that this registry accepted, or 0 */
    uint64_t crashed_sequence;  /* the instance's last sequence before a detected crash, or 0 */
    bool is_deleted;            /* a DELETE has named the instance */

    /* Other registries or an earlier run may list the instance without this registry's knowledge.
     * Its `since_ms` is then its start time, and not the time of this PUT. */
    bool may_be_listed;

    uint64_t assigned_instance; /* a new unnumbered instance must exceed this number */
    uint64_t now_ms;            /* Unix time */
};

struct rf_lease_decision {
    struct rf_lease lease; /* the lease to store; its strings are borrowed from the request */
    bool is_changed;       /* `lease` is new, or differs from the known lease in a stored field */
    /* The client may have written elsewhere since its last write here. The other registries must
     * then learn the new `sequence`, or an older write or a crash report could override it. */
    bool skips_sequence;

    /* The PUT adds a member, or changes its weight, its placement or the rank of its vote. The
     * caller must check it against the catalog. */
    bool needs_admission;
};

/* Decides what a PUT stores. Errors: -EIDRM if the instance was deleted; -EEXIST if its `sequence`
 * is outdated. */
[[nodiscard]] int rf_lease_decide_put(const struct rf_lease_request *request,
                                      const struct rf_lease_facts *facts,
                                      struct rf_lease_decision *ret_decision, struct rf_error *err);

/* Whether a PUT may renew a lease from before the Unix time `time_ms`: its instance had started by
 * then, and its `sequence` does not show that it is the first PUT. */
bool rf_lease_was_registered_before(const struct rf_lease_request *request, uint64_t time_ms);

/* Whether an instance has crashed, given that its held connection (core/value/lease.h) has closed
 * and its address has then refused a connection. `request` is the last PUT on the held connection.
 * The result is false if that PUT has no sequence, or is outdated. */
bool rf_lease_has_crashed(const struct rf_lease_request *request,
                          const struct rf_lease_facts *facts);

/* Whether `a` has taken over the address of `b`, so that `b` cannot be listed. */
bool rf_lease_displaces(const struct rf_lease *a, const struct rf_lease *b);

/* Whether `b` stays displaced after `a` has ended, unless it has sent a PUT since `a` appeared. A
 * process that takes over an address suggests that its predecessor is dead. Both must have
 * chosen their numbers, and use the same token, so that a revocation undoes a takeover at once. */
bool rf_lease_supersedes(const struct rf_lease *a, const struct rf_lease *b);

/* Of the instances that are not displaced, the one with the greatest rank is listed. One that has
 * passed its checks at least once ranks first, and then the greatest number. */
uint64_t rf_lease_rank(const struct rf_member *instance, bool awaits_check);

/* Whether a member is unhealthy, if of `count` registries `failures` see its check fail and
 * `passes` see it pass. A majority makes it unhealthy. It recovers only when half see it pass,
 * because a failure also disappears when its registry leaves. */
bool rf_lease_is_failing(bool was_failing, size_t failures, size_t passes, size_t count);

/* Adds the registries' check to the health that the client reports in `member`. `failed` is the
 * result of that check, or NULL unless it fails. */
void rf_lease_add_check(struct rf_member *member, const struct rf_lease_check_result *failed,
                        bool awaits_check);

/* ---- silence ----
 *
 * A member is "late" if it has renewed no lease for half of its TTL. If nearly all members are
 * late, their path to the registries has probably failed, and their groups are "silent". An expiry
 * in a silent group starts a "hold", during which expired members stay listed. */

constexpr int RF_LEASE_SILENT_HOSTS_MIN = 3; /* one or two hosts can plausibly fail together */
constexpr int RF_LEASE_HOLD_S_MAX = 15 * 60;

/* Counts leased members, or a sample of them, and how many of those are late. */
struct rf_lease_lateness {
    size_t count;
    size_t late_count;
};

/* The distinct hosts of late members, counted up to RF_LEASE_SILENT_HOSTS_MIN. Starts zeroed. */
struct rf_lease_hosts {
    size_t count;
    uint64_t hashes[RF_LEASE_SILENT_HOSTS_MIN]; /* the hashes of the host names */
};

/* Adds the host of a member's `addr`. Returns true once there are enough hosts for silence. */
bool rf_lease_hosts_add(struct rf_lease_hosts *hosts, const char *addr);

/* A group is silent if both of these functions return true. The first requires that most members
 * of the cluster are late, at enough hosts. The second requires that fewer than a tenth of the
 * group's members are on time. */
bool rf_lease_is_silent_cluster(struct rf_lease_lateness cluster,
                                const struct rf_lease_hosts *late_hosts);
bool rf_lease_is_silent_group(struct rf_lease_lateness group);

/* Returns how many seconds a tombstone is retained. `ttl_s` is the longest TTL among the leases
 * that the tombstone may delete, or 0 if that is unknown. */
uint32_t rf_lease_tombstone_s(uint32_t ttl_s);

/* The score of a registry for checking a member, by rendezvous hashing (Thaler and Ravishankar,
 * 1998). The registry with the highest score runs the check. */
uint64_t rf_lease_checker_score(const char *group, const char *id, const char *registry);

/* Each of these functions writes one error to `err`, and returns the error code. In order, they
 * report a standby (-EEXIST) and too many tombstones (RF_ELIMIT). They show only what the client
 * has sent, because the client may not be allowed to read the group. */
int rf_lease_fail_standby(const struct rf_lease *standby, struct rf_error *err);
int rf_lease_fail_tombstones(const struct rf_lease_request *request, struct rf_error *err);

/* The cluster has RF_MARKS_MAX places for each kind of mark (core/value/mark.h). The last free
 * places are rationed, so that one group cannot take them all. */
/* A group gets no further mark once it has this many for each place that is still free. */
constexpr int RF_MARKS_PER_FREE_PLACE = 4;
/* Below this number of marks in the cluster, no group can have reached that share. */
constexpr int RF_MARKS_UNSHARED_MAX =
    RF_MARKS_MAX / (RF_MARKS_PER_FREE_PLACE + 1) * RF_MARKS_PER_FREE_PLACE;
/* This many last places are only for listed members, because a token's grant for a prefix
 * covers any number of groups that do not exist. */
constexpr int RF_MARKS_RESERVED = 1000;

/* Checks the limits for a mark that does not replace an existing one. `kind_count` and
 * `group_count` are the numbers of marks of its kind in the cluster and in its group. `is_listed`
 * says that the catalog has its member, or its group if the mark is about the group. Errors:
 * RF_ELIMIT. */
[[nodiscard]] int rf_lease_check_new_mark(const struct rf_mark *mark, bool is_listed,
                                          size_t kind_count, size_t group_count,
                                          struct rf_error *err);
