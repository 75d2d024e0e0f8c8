/* SPDX-License-Identifier: MIT
 *
 * lifecycle.h - decides what a member publishes, from its start until it has left.
 *
 * The rules are in docs/internals/lifecycle.md, and tests/vectors/lifecycle checks them in every
 * library. There is no socket, thread, clock or allocation, and the state may be copied. The caller
 * reports requests and events one at a time, and takes a step after each.
 *
 * The "target" is the weight that the application has asked for. With the "cache handover"
 * (regfast/handover.h), a member first "announces" its target as its next weight. The owners then
 * send "copies" of the entries that will move, and afterwards the member takes the weight. With the
 * "exclusive handover" (regfast/exclusive.h), a key and its entries are at one member at a time.
 *
 * A "slow start" raises the weight of a new or recovered member in ten steps. Meanwhile the caller
 * "reads" the group, which means that it lists the members at a registry.
 *
 * A registry "stores" the published weights, or "refuses" them because of a limit such as a quota.
 * After a refusal the member publishes a "fallback" that needs no more ring points than the stored
 * weights. A "standby" is a process whose lease waits because another instance is listed with its
 * id. An "owner" is a member in the ring.
 */
#pragma once

#include "core/value/disabled.h"
#include "core/value/member.h"
#include "core/value/meta.h"

constexpr int RF_WEIGHT_BY_DEFAULT = -1; /* in place of a weight: the registry chooses the weight */

/* What the member is doing. Only RF_PHASE_ANNOUNCING is ever followed by an earlier phase. */
enum rf_phase {
    RF_PHASE_READING,    /* publishes nothing, because it must know its group first */
    RF_PHASE_JOINING,    /* has the weight 0 until its handover lets it take keys */
    RF_PHASE_SERVING,    /* has its weight, or a step of its slow start */
    RF_PHASE_ANNOUNCING, /* keeps its old weight, and waits for the copies that precede a new one */
    RF_PHASE_LEAVING,    /* gives up its keys, and accepts no other weight */
    RF_PHASE_LEFT,       /* has ended, so the caller deregisters it */
};

struct rf_lifecycle_options {
    int32_t weight;    /* the first target, or RF_WEIGHT_BY_DEFAULT */
    bool is_exclusive; /* the member has the exclusive handover */
    bool has_cache_handover;
    uint64_t limit_ns;      /* the timeout of one handover */
    uint64_t slow_start_ns; /* a slow start's duration; it excludes both handovers; 0: off */
    bool starts_unhealthy;
};

struct rf_weights {
    int32_t weight;              /* 0..65535, or RF_WEIGHT_BY_DEFAULT */
    int32_t next_weight;         /* the announced weight, or RF_NO_NEXT_WEIGHT */
    uint32_t slow_start_percent; /* `weight` as a share of the target, 10..90; 0: the full weight */
};

/* The result of the member's own health check. */
struct rf_own_health {
    bool is_unhealthy;
    enum rf_failure failure;           /* how the check fails, if it does */
    char output[RF_NAME_SIZE_MAX + 1]; /* the failed check's output, or empty */
};

/* What the member publishes about its load and its rebalancing (regfast/rebalance.h). */
struct rf_load_report {
    uint64_t load; /* the cost that the member serves per minute; 0: no report */
    /* The points that the member has taken off the ring (core/value/disabled.h), or empty. */
    char disabled[RF_DISABLED_SIZE_MAX + 1];

    uint32_t largest_key_percent; /* the heaviest key's share of `load`, 10..100; 0: it is less */
    char state[sizeof("active")]; /* the state of rebalancing: "active", "hold", "off" or empty */
    /* Describes the last move of rebalancing to operators: its load and its peer. May be empty. */
    char move[RF_REBALANCING_MOVE_SIZE];
};

/* All that a member publishes and can change, apart from its address. */
struct rf_lifecycle_fields {
    struct rf_weights weights;
    struct rf_own_health health;
    struct rf_load_report report;
    /* The status of the exclusive handover: "joining", "empty", or the share of all keys that the
     * member has yet to hand over. It is an empty string without that handover. */
    char status[RF_HANDOVER_STATUS_SIZE];

    char problem[RF_HANDOVER_PROBLEM_SIZE]; /* the exclusive handover's problem, or empty */
};

/* A summary of what the member's watch shows. It is all zero without a watch. */
struct rf_lifecycle_group {
    bool has_copy;     /* the watch has its local copy of the group */
    bool is_unknown;   /* a registry that has just started cannot tell whether there are members */
    bool is_unusable;  /* the watch is refused, or no weight can be announced */
    uint64_t registry; /* the instance number of the registry from which the local copy comes */
    uint32_t default_weight; /* the weight that the registry would give this member */

    /* rf_lifecycle_group_add sets the fields below. */

    /* How this process is listed. It is all zero if it is not. */
    struct {
        bool is_listed;
        bool is_in_ring;
        bool is_drained;     /* an operator has drained the member */
        int32_t next_weight; /* the announcement that the others see, or RF_NO_NEXT_WEIGHT */
    } self;
    bool has_other_instance; /* another running process is listed under this member's id */

    /* The members with other ids. */
    bool has_others;        /* at least one is listed, in any state */
    bool has_healthy_owner; /* an owner is healthy */
    bool has_lasting_owner; /* an owner has not announced the weight 0 */
    bool has_joiner;        /* a healthy member outside the ring has announced a weight above 0 */
};

/* The progress of the member's handover. */
struct rf_lifecycle_transfers {
    /* The cache handover's transfers for the next ring that are incomplete, in both directions. */
    int missing_copies_count;

    /* The exclusive handover sets the fields below. */

    /* The member has bootstrapped its group or found it running. So it may take its first weight,
     * unless it is on trial. */
    bool is_founded;

    bool is_on_trial; /* the member has yet to show that it can receive entries */
    bool has_keys;    /* leaving now would lose state */
    bool is_trying;   /* the member has keys, and has not given up handing them over */
    char status[RF_HANDOVER_STATUS_SIZE]; /* for rf_lifecycle_fields, once the member has joined */
    char problem[RF_HANDOVER_PROBLEM_SIZE]; /* for rf_lifecycle_fields; empty: none */
};

/* What a slow start's read of the group has shown about the other members, its peers. */
enum rf_read_peers {
    RF_READ_ESTABLISHED, /* most peers can take the load that this member holds back */
    RF_READ_NEW,         /* the peers cannot take that load, or there are none */
    RF_READ_NOT_FOUND,   /* the registry does not know the group */
    RF_READ_UNAVAILABLE, /* no registry has answered */
    RF_READ_DENIED,      /* the read is refused, or the placement allows no slow start */
};

/* The result of one read of the group during a slow start. */
struct rf_lifecycle_read {
    enum rf_read_peers peers;
    bool is_drained; /* an operator has drained this member */
    bool is_kept;    /* this member is listed as unhealthy, and panic mode keeps it in the ring */
    size_t members_count;    /* the number of listed members; 0 if the read has failed */
    uint32_t default_weight; /* of the group's placement; 0 if the read has failed */
};

/* A field that ends in `since_ns` is the start of a timer, or 0 if that timer is not running. */
struct rf_lifecycle {
    /* The caller keeps these inputs up to date. The first two are based on the same local copy. */
    struct rf_lifecycle_group group;
    struct rf_lifecycle_transfers transfers;
    struct rf_load_report report;

    /* The caller may read these. */
    struct rf_lifecycle_options options;
    struct rf_own_health health; /* as the application has reported it; a trial may hide it */
    enum rf_phase phase;
    /* What the member should publish now. It is valid after RF_PHASE_READING and before
     * RF_PHASE_LEFT. */
    struct rf_lifecycle_fields fields;

    /* The state of the member's lease. A gossiping member reports its state in the same terms. */
    enum {
        RF_OWN_LEASE_NONE,    /* no registry has ever stored the lease */
        RF_OWN_LEASE_JOINED,  /* the lease is stored, and this process is the listed member */
        RF_OWN_LEASE_STANDBY, /* another instance is listed under this member's id */
        RF_OWN_LEASE_LOST,    /* the lease was stored, but no registry accepts or renews it now */
        RF_OWN_LEASE_DELETED, /* the member was deleted at a registry, which is final */
    } lease;

    bool is_refused; /* the registries refuse `wanted`, so the member keeps an earlier weight */
    unsigned announcements_count; /* next weights that the lifecycle has announced by itself */
    unsigned incomplete_count;    /* weights that the member has taken with copies still missing */
    /* How the member has left. It is valid in RF_PHASE_LEFT. */
    enum {
        RF_LEFT_CLEAN,
        RF_LEFT_UNCONFIRMED, /* the member gave up waiting for its weight 0 to take effect */
        RF_LEFT_CRASHED,     /* an exclusive member still had keys */
    } outcome;

    /* The rest is private. */
    uint64_t now_ns;  /* the time of the present step */
    uint64_t wake_ns; /* when the next step is due, or UINT64_MAX */

    /* Weights. */
    int32_t target;            /* the weight that the application has asked for */
    struct rf_weights wanted;  /* what the member publishes unless it is refused */
    struct rf_weights stored;  /* what a registry has last stored */
    struct rf_weights refused; /* what the registries have last refused */
    /* The instance of the registry that was watched when the wait for copies began, or 0. */
    uint64_t announcement_registry;

    /* Timers. */
    uint64_t refused_since_ns; /* the last refusal; the weights are tried again 2 s later */
    uint64_t copies_since_ns;  /* the start of the wait for copies, which `limit_ns` ends */
    uint64_t status_since_ns;  /* the last change of the status or problem; at most one a second */
    uint64_t leave_since_ns;   /* the start of the wait for the weight 0, or for exclusive moves */
    uint64_t drain_since_ns;   /* the start of the drain delay */

    /* Leaving. */
    uint64_t drain_delay_ns; /* how long the member runs with the weight 0 before it deregisters */
    uint64_t store_timeout_ns; /* how long it waits for a registry to store the weight 0 */
    bool is_closing;           /* the next step enters RF_PHASE_LEFT: see rf_lifecycle_close */
    bool has_joined;           /* the member had joined before it began to leave */

    /* The state of the slow start. */
    struct rf_ramp {
        /* The member has slow start, and no request for a weight has ended it. This stays true at
         * the full weight, because a recovery starts the steps again. */
        bool is_on;

        uint32_t default_weight; /* from the last read that has shown the group */
        uint32_t step; /* the weight in tenths of the target, 1..10; 0 before the first read */
        /* The time that the member had served in this step before `step_since_ns`. */
        uint64_t served_ns;

        uint64_t step_since_ns; /* since when the member has served this step without a pause */
        /* Since when `has_read_failed` is set. After 5 s the member takes its full weight. */
        uint64_t read_failed_since_ns;

        /* A read has found established peers since the start, or since the check began to fail. */
        bool has_read;

        bool has_read_failed; /* an outage keeps the first read from succeeding */
        bool is_drained;      /* the last read has shown that an operator has drained the member */
        /* The last read during a failing check has shown that the recovery needs no slow start. */
        bool recovers_at_once;

        uint64_t drained_since_ns; /* since when `is_drained` is set */
        /* A drain has lasted so long that the next read that shows it restarts the slow start. */
        bool is_cold;

        uint64_t idle_since_ns; /* the last read, while the member has its full weight */
        bool is_read_due;       /* a member at its full weight should read, to detect a drain */
        size_t members_count;   /* from the last read; a larger group is read less often */
    } ramp;
};

void rf_lifecycle_init(struct rf_lifecycle *life, struct rf_lifecycle_options options);

/* Applies the rules at a time above 0. Returns when the next step is due, or UINT64_MAX. */
uint64_t rf_lifecycle_step(struct rf_lifecycle *life, uint64_t now_ns);

/* ---- requests ---- */

/* Asks for a weight, and ends a slow start. With `may_announce`, the handover's copies precede it.
 * Errors: -ESHUTDOWN the member is leaving, has left or was deleted. */
[[nodiscard]] int rf_lifecycle_set_weight(struct rf_lifecycle *life, int32_t weight,
                                          bool may_announce, struct rf_error *err);

/* Announces a weight for an application that moves its entries itself. A slow start ends with the
 * full weight, and a handover with the present one. Errors: -ESHUTDOWN; -EINVAL it is exclusive. */
[[nodiscard]] int rf_lifecycle_set_next_weight(struct rf_lifecycle *life, int32_t next_weight,
                                               struct rf_error *err);

/* Reports the result of the member's health check. A recovery may restart the slow start. */
void rf_lifecycle_set_health(struct rf_lifecycle *life, struct rf_own_health health);

/* Begins to leave. Without the exclusive handover, the drain starts when a registry has stored the
 * weight 0, or after `store_timeout_ns`. */
void rf_lifecycle_leave(struct rf_lifecycle *life, uint64_t drain_delay_ns,
                        uint64_t store_timeout_ns);

/* Makes the next step enter RF_PHASE_LEFT, without a handover or a drain. */
void rf_lifecycle_close(struct rf_lifecycle *life);

/* ---- events ---- */

/* These four report what has become of the lease: a registry has stored or refused `weights`, the
 * lease is no longer held, or the member was deleted. A deletion is final. */
void rf_lifecycle_stored(struct rf_lifecycle *life, struct rf_weights weights, bool is_standby);
void rf_lifecycle_refused(struct rf_lifecycle *life, struct rf_weights weights);
void rf_lifecycle_lost(struct rf_lifecycle *life);
void rf_lifecycle_deleted(struct rf_lifecycle *life);

/* Reports a read of the group, which may start, restart or end the slow start. */
void rf_lifecycle_set_read(struct rf_lifecycle *life, struct rf_lifecycle_read read);

/* Adds one listed member to the summary. `has_own_id` is true if it has this member's id, and
 * `is_self` if it is also this very process. */
void rf_lifecycle_group_add(struct rf_lifecycle_group *group, const struct rf_member *member,
                            bool has_own_id, bool is_self);

/* ---- questions ---- */

/* Whether the member is registered and healthy. */
bool rf_lifecycle_is_ready(const struct rf_lifecycle *life);

/* Whether the member has neither announced nor taken its first weight. */
bool rf_lifecycle_is_starting(const struct rf_lifecycle *life);

/* Whether the caller should read the group periodically, for rf_lifecycle_set_read. */
bool rf_lifecycle_needs_reads(const struct rf_lifecycle *life);

/* The weight of the present step of the slow start. */
uint32_t rf_lifecycle_step_weight(const struct rf_lifecycle *life);

bool rf_weights_equal(struct rf_weights a, struct rf_weights b);

/* Returns the fallback for refused `weights`: a weight above the stored one or a default weight is
 * replaced by the stored one, and a next weight above 0 is withdrawn. */
struct rf_weights rf_weights_fallback(struct rf_weights weights, struct rf_weights stored);
