/* SPDX-License-Identifier: MIT
 *
 * rules.h - the rules of leases, as pure functions. They are the same whether the registries store
 * the leases themselves or in etcd. docs/internals/leases.md explains them.
 *
 * An "instance" is one process of a member. Clients see one instance, the "listed" one, and the
 * others are "standbys". A "tombstone" records the end of an instance, so that it stays ended.
 */
#ifndef RF_CORE_LEASE_RULES_H
#define RF_CORE_LEASE_RULES_H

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
    const struct rf_lease *known;  /* the newest lease for which rf_lease_is_named is true */
    const struct rf_lease *listed; /* the lease with which the member is running */
    uint64_t known_sequence;       /* with which `known` was stored; 0 without `known` */
    uint64_t received_sequence;    /* of the last write of `known` that this registry has taken */
    uint64_t crashed_sequence;     /* of the instance's last write before a detected crash */
    bool is_deleted;               /* a DELETE has named the instance */
    bool may_be_listed;            /* other registries or an earlier run may list it unnoticed */
    uint64_t assigned_instance;    /* a new unnumbered instance must exceed this number */
    uint64_t now_ms;               /* Unix time */
};

struct rf_lease_decision {
    struct rf_lease lease; /* its strings are borrowed from the request */
    bool is_changed;       /* it differs from the known lease */
    /* The client may have written elsewhere since its last write here. The other registries must
     * then learn the new `sequence`, or an older write or a crash report could override it. */
    bool skips_sequence;
    bool needs_admission; /* it adds a member, or changes its ring points */
};

/* Decides what a PUT stores. Errors: -EIDRM; -EEXIST if its `sequence` is outdated. */
RF_NODISCARD int rf_lease_decide_put(const struct rf_lease_request *request,
                                     const struct rf_lease_facts *facts,
                                     struct rf_lease_decision *ret_decision, struct rf_error *err);

/* Whether a PUT may renew a lease from before the Unix time `time_ms`: its instance had started by
 * then, and its `sequence` does not show that it is the first PUT. */
bool rf_lease_was_registered_before(const struct rf_lease_request *request, uint64_t time_ms);

/* Whether a refused probe ends the instance whose held connection last carried `request`. */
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

enum {
    RF_LEASE_SILENT_HOSTS_MIN = 3, /* one or two hosts can plausibly fail together */
    RF_LEASE_HOLD_S_MAX = 15 * 60,
};

/* Leased members, or a sample of them. */
struct rf_lease_lateness {
    size_t count;
    size_t late_count;
};

/* The distinct hosts of late members, counted up to RF_LEASE_SILENT_HOSTS_MIN. Starts zeroed. */
struct rf_lease_hosts {
    size_t count;
    uint64_t hashes[RF_LEASE_SILENT_HOSTS_MIN];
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
 * has sent, because it may not be allowed to read. */
int rf_lease_fail_standby(const struct rf_lease *standby, struct rf_error *err);
int rf_lease_fail_tombstones(const struct rf_lease_request *request, struct rf_error *err);

/* The last places for the marks of a kind are shared out, so that one group cannot take them all.
 */
enum {
    RF_MARKS_PER_FREE_PLACE = 4, /* that a group may have */
    /* Below this number of marks in the cluster, no group can have reached that share. */
    RF_MARKS_UNSHARED_MAX = RF_MARKS_MAX / (RF_MARKS_PER_FREE_PLACE + 1) * RF_MARKS_PER_FREE_PLACE,
    /* The last places are only for listed members, because a grant for a prefix covers any number
     * of groups that do not exist. */
    RF_MARKS_RESERVED = 1000,
};

/* Checks the limits for a mark whose subject has none. The counts are of the marks of its kind, in
 * the cluster and in its group. `is_listed`: the catalog has its member, or its group if it is
 * about the group. Errors: RF_ELIMIT. */
RF_NODISCARD int rf_lease_check_new_mark(const struct rf_mark *mark, bool is_listed,
                                         size_t kind_count, size_t group_count,
                                         struct rf_error *err);

#endif
