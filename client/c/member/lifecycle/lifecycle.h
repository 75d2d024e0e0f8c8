/* SPDX-License-Identifier: MIT
 *
 * lifecycle.h - decides what a member publishes, from its start until it has left.
 *
 * The rules are in docs/internals/lifecycle.md, and tests/vectors/lifecycle checks them in every
 * library. There is no socket, thread, clock or allocation, and the state may be copied. The caller
 * reports requests and events one at a time, and takes a step after each.
 */
#ifndef RF_CLIENT_C_MEMBER_LIFECYCLE_LIFECYCLE_H
#define RF_CLIENT_C_MEMBER_LIFECYCLE_LIFECYCLE_H

#include "core/value/disabled.h"
#include "core/value/member.h"
#include "core/value/meta.h"

enum { RF_WEIGHT_BY_DEFAULT = -1 }; /* in place of a weight: the registry chooses it */

/* Only RF_PHASE_ANNOUNCING is ever followed by an earlier phase. */
enum rf_phase {
    RF_PHASE_READING,    /* it must know its group first, and publishes nothing */
    RF_PHASE_JOINING,    /* it has the weight 0 until its handover lets it take keys */
    RF_PHASE_SERVING,    /* it has its weight, or a step of its slow start */
    RF_PHASE_ANNOUNCING, /* it waits for the copies that precede a new weight */
    RF_PHASE_LEAVING,    /* it gives up its keys, and accepts no other weight */
    RF_PHASE_LEFT,       /* it deregisters */
};

struct rf_lifecycle_options {
    int32_t weight; /* or RF_WEIGHT_BY_DEFAULT */
    bool is_exclusive;
    bool makes_copies;      /* it has the cache handover */
    uint64_t limit_ns;      /* of one handover */
    uint64_t slow_start_ns; /* 0: off; it excludes both handovers */
    bool starts_unhealthy;
};

struct rf_weights {
    int32_t weight;              /* or RF_WEIGHT_BY_DEFAULT */
    int32_t next_weight;         /* or RF_NO_NEXT_WEIGHT */
    uint32_t slow_start_percent; /* 0 with the full weight */
};

struct rf_own_health {
    bool is_unhealthy;
    enum rf_failure failure;
    char output[RF_NAME_SIZE_MAX + 1];
};

struct rf_load_report {
    uint64_t load;
    char disabled[RF_DISABLED_SIZE_MAX + 1];
    uint32_t largest_key_percent;
    char state[sizeof("active")];        /* of rebalancing, or empty */
    char move[RF_REBALANCING_MOVE_SIZE]; /* its last one, or empty */
};

/* All that a member publishes and can change, apart from its address. */
struct rf_lifecycle_fields {
    struct rf_weights weights;
    struct rf_own_health health;
    struct rf_load_report report;
    char status[RF_HANDOVER_STATUS_SIZE];   /* empty without the exclusive handover */
    char problem[RF_HANDOVER_PROBLEM_SIZE]; /* of the exclusive handover, or empty */
};

/* A summary of what the member's watch shows. It is all zero without a watch. */
struct rf_lifecycle_group {
    bool has_copy;
    bool is_unknown;   /* a registry that has just started cannot tell whether there are members */
    bool is_unusable;  /* the watch is refused, or no weight can be announced */
    uint64_t registry; /* the instance from which the copy comes */
    uint32_t default_weight;

    /* rf_lifecycle_group_add sets the rest. The last line is about the members with other ids. */
    struct {
        bool is_listed, is_in_ring, is_drained;
        int32_t next_weight;
    } self;
    bool has_other_instance; /* another running process is listed under this member's id */
    bool has_others, has_healthy_owner, has_lasting_owner, has_joiner;
};

/* The cache handover sets the first of these answers, and the exclusive handover the others. */
struct rf_lifecycle_transfers {
    int missing_count; /* of copies for the next ring, in both directions */
    bool is_founded;   /* the member may take its first weight, unless it is on trial */
    bool is_on_trial;  /* it has yet to show that it can receive entries */
    bool has_keys;     /* leaving now would lose state */
    bool is_trying;    /* it has keys, and has not given up handing them over */
    char status[RF_HANDOVER_STATUS_SIZE];
    char problem[RF_HANDOVER_PROBLEM_SIZE];
};

/* What a slow start's read of the group has shown about the other members. */
enum rf_read_peers {
    RF_READ_ESTABLISHED, /* most of them can take the load that this member holds back */
    RF_READ_NEW,         /* they cannot, or there are none */
    RF_READ_MIGRATED,    /* they have the Go registry's default, which lower weights would change */
    RF_READ_NOT_FOUND,   /* the registry does not know the group */
    RF_READ_UNAVAILABLE, /* no registry has answered */
    RF_READ_DENIED,      /* the read is refused, or the placement allows no slow start */
};

struct rf_lifecycle_read {
    enum rf_read_peers peers;
    bool is_drained;      /* an operator has drained this member */
    bool is_kept;         /* it is listed as unhealthy, and panic mode keeps it in the ring */
    size_t members_count; /* in the list */
};

/* A field that ends in `since_ns` is the start of a timer, or 0 if that is not running. */
struct rf_lifecycle {
    /* The caller keeps these inputs up to date. The first two are based on the same copy. */
    struct rf_lifecycle_group group;
    struct rf_lifecycle_transfers transfers;
    struct rf_load_report report;

    /* The caller may read these. */
    struct rf_lifecycle_options options;
    struct rf_own_health health;
    enum rf_phase phase;
    struct rf_lifecycle_fields fields; /* between RF_PHASE_READING and RF_PHASE_LEFT */
    enum {
        RF_OWN_LEASE_NONE, /* no registry has ever stored it */
        RF_OWN_LEASE_JOINED,
        RF_OWN_LEASE_STANDBY,
        RF_OWN_LEASE_LOST,
        RF_OWN_LEASE_DELETED,
    } lease;
    bool is_refused; /* it keeps an earlier weight, because the registries refuse the new one */
    unsigned announcements_count;
    unsigned incomplete_count; /* of weights that it has taken although copies were missing */
    enum { RF_LEFT_CLEAN, RF_LEFT_UNCONFIRMED, RF_LEFT_CRASHED } outcome;

    /* The rest is private. */
    uint64_t now_ns, wake_ns;
    /* The weight that the application has asked for. */
    int32_t target;
    /* The weights that the member publishes unless they are refused. */
    struct rf_weights wanted;
    struct rf_weights stored, refused;
    /* The instance of the registry that was watched when the wait for copies began, or 0. */
    uint64_t announcement_registry;
    uint64_t refused_since_ns, copies_since_ns, status_since_ns, leave_since_ns, drain_since_ns;
    uint64_t drain_delay_ns, store_timeout_ns;
    bool is_closing;
    /* The member had joined before it began to leave. */
    bool has_joined;
    /* A ramp raises the weight of a new or recovered member in steps. */
    struct rf_ramp {
        bool is_on;
        /* From 1 to 10, or 0 before the first read. */
        uint32_t step;
        /* The time that the member had served in this step before `step_since_ns`. */
        uint64_t served_ns;
        uint64_t step_since_ns, failed_since_ns;
        /* A read has found established peers since the start, or since the check began to fail. */
        bool has_read;
        /* An outage keeps the first read from succeeding. */
        bool has_read_failed;
        bool is_drained;
        /* The last read during a failing check has shown that the recovery needs no slow start. */
        bool recovers_at_once;
        uint64_t drained_since_ns;
        /* A drain has lasted so long that the next read that shows it restarts the slow start. */
        bool is_cold;
        /* The time of the last read, while the member has its full weight. */
        uint64_t idle_since_ns;
        bool is_read_due;
        size_t members_count;
    } ramp;
};

void rf_lifecycle_init(struct rf_lifecycle *life, struct rf_lifecycle_options options);

/* Applies the rules at a time above 0. Returns when the next step is due, or UINT64_MAX. */
uint64_t rf_lifecycle_step(struct rf_lifecycle *life, uint64_t now_ns);

/* ---- requests ---- */

/* Asks for a weight, and ends a slow start. With `may_announce`, the handover's copies precede it.
 * Errors: -ESHUTDOWN the member is leaving, has left or was deleted. */
RF_NODISCARD int rf_lifecycle_set_weight(struct rf_lifecycle *life, int32_t weight,
                                         bool may_announce, struct rf_error *err);

/* Announces a weight for an application that moves its entries itself. A slow start ends with the
 * full weight, and a handover with the present one. Errors: -ESHUTDOWN; -EINVAL it is exclusive. */
RF_NODISCARD int rf_lifecycle_set_next_weight(struct rf_lifecycle *life, int32_t next_weight,
                                              struct rf_error *err);

void rf_lifecycle_set_health(struct rf_lifecycle *life, struct rf_own_health health);

/* Begins to leave. Without the exclusive handover, the drain starts when a registry has stored the
 * weight 0, or after `store_timeout_ns`. rf_lifecycle_close leaves at once. */
void rf_lifecycle_leave(struct rf_lifecycle *life, uint64_t drain_delay_ns,
                        uint64_t store_timeout_ns);
void rf_lifecycle_close(struct rf_lifecycle *life);

/* ---- events ---- */

/* These concern the lease. A refusal is due to a limit, such as a quota. A deletion is final. */
void rf_lifecycle_stored(struct rf_lifecycle *life, struct rf_weights weights, bool is_standby);
void rf_lifecycle_refused(struct rf_lifecycle *life, struct rf_weights weights);
void rf_lifecycle_lost(struct rf_lifecycle *life);
void rf_lifecycle_deleted(struct rf_lifecycle *life);

void rf_lifecycle_set_read(struct rf_lifecycle *life, struct rf_lifecycle_read read);

void rf_lifecycle_group_add(struct rf_lifecycle_group *group, const struct rf_member *member,
                            bool has_own_id, bool is_self);

/* ---- questions ---- */

/* Whether the member is registered and healthy. */
bool rf_lifecycle_is_ready(const struct rf_lifecycle *life);

/* Whether it has neither announced nor taken its first weight. */
bool rf_lifecycle_is_starting(const struct rf_lifecycle *life);

/* Whether the caller should read the group periodically, for rf_lifecycle_set_read. */
bool rf_lifecycle_needs_reads(const struct rf_lifecycle *life);

/* The weight of the present step of the slow start. */
uint32_t rf_lifecycle_step_weight(const struct rf_lifecycle *life);

bool rf_weights_equal(struct rf_weights a, struct rf_weights b);

/* Returns `weights` without all that may need more ring points than the stored weights have. */
struct rf_weights rf_weights_fallback(struct rf_weights weights, struct rf_weights stored);

#endif
