/* SPDX-License-Identifier: MIT
 *
 * state.h - the state of an exclusive member. See machine.h.
 *
 * Each field that refers to a set or to labels must be marked in memory.c.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_STATE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_STATE_H

#include "client/c/member/exclusive/rules/message.h"
#include "core/base/hash_table.h"
#include "core/base/list.h"

enum {
    RF_USED_MAX = 65536,   /* positions whose use a member remembers; each takes two spans */
    RF_AWAITED_MAX = 1024, /* keys that an answer lists as awaited */
    /* The keys that a transfer leaves out for their entries. With more, nothing is taken, because
     * each such key splits a range. */
    RF_FAILED_KEYS_MAX = 1024,
    /* A sample ends when it has this many entries, or bytes in their values. */
    RF_SAMPLE_ENTRIES = 16,
    RF_SAMPLE_SIZE = 1024 * 1024,
    RF_BATCH_BUDGET = 8 * 1024 * 1024, /* the usual value of the option */
};

struct rf_entries_size {
    uint64_t count;
    uint64_t bytes; /* in their keys and values */
};

/* Why keys may lack writes. */
enum rf_reset_reason {
    RF_RESET_NONE,
    RF_RESET_NEW_GROUP,
    RF_RESET_CRASH,
    RF_RESET_TIMEOUT,
    RF_RESET_CONFLICT,
    RF_RESET_NOT_EXCLUSIVE,
    RF_RESET_PLACEMENT,
};

/* status.c has the sentences of the events and the causes. */
enum rf_keys_event {
    RF_KEYS_NO_EVENT,
    RF_KEYS_SENT,
    RF_KEYS_RECEIVED,
    RF_KEYS_KEPT_AS_SPARES,
    RF_KEYS_GROUP_ENDED,
    RF_KEYS_LOST_TO_PLAIN_MEMBER,
    RF_KEYS_LOST_TO_PLACEMENT,
    RF_KEYS_LOST_BY_LEAVING,
};

enum rf_cause {
    RF_CAUSE_NONE,
    RF_CAUSE_UNREACHABLE,
    RF_CAUSE_WRONG_SECRET,
    RF_CAUSE_UNANSWERED,
    RF_CAUSE_DECLINED,
    RF_CAUSE_REJECTED,
    RF_CAUSE_INTERRUPTED,
    RF_CAUSE_INSTALL_FAILS,
    RF_CAUSE_PACK_FAILS,
    RF_CAUSE_OVERSIZED,
    RF_CAUSE_KEYS_ARE_BUSY,
    RF_CAUSE_BLOCKED,
    RF_CAUSE_OLD_VERSION,
    RF_CAUSE_LOST,
};

/* What keeps keys from moving, or the member from joining. All zero: nothing. */
struct rf_problem {
    enum rf_cause cause;
    enum rf_keys_event loss; /* with RF_CAUSE_LOST */
    char peer[64 + 1];       /* the start of its id */
};

/* struct regfast_exclusive_status describes them. */
struct rf_machine_stats {
    uint64_t sent, received, failed, resets, refused, conflicts, messages_failed;
};

/* A ticket on its way to an address. Neither changes, so any thread may read them. */
struct rf_outgoing {
    struct rf_ticket ticket;
    char to[RF_NAME_SIZE_MAX + 1];
    void *context; /* for the host */
    uint64_t deadline_ns;
    struct rf_list_link link;
};

/*
 * A cleanup drops the entries of keys, and then resets them if it has a reason. With
 * RF_RESET_CONFLICT it keeps the entries, and only reports them. It starts when their requests have
 * finished, and so have all earlier cleanups of these keys. The keys are neither served nor sent
 * until it has ended. Any thread may read the first two fields.
 */
struct rf_cleanup {
    struct rf_keys keys;
    enum rf_reset_reason reason;
    bool only_waits; /* for the requests */
    bool is_started;
    uint64_t started_ns;
    struct rf_list_link link;
};

/* A message whose entries are being installed. */
struct rf_arrival {
    struct rf_list_link link;
    enum rf_message_kind kind;
    struct rf_counterpart *sender;
    uint64_t number;
    const struct rf_set *keys;      /* whose entries are wanted */
    const struct rf_labels *labels; /* of a transfer */
    const struct rf_set *beaten;    /* the keys for which this member has the greater label */
    const struct rf_set *conflicts; /* the keys whose winner may lack writes of the loser */
    struct rf_cleanup *cleanup;     /* NULL once it has ended */

    const struct rf_set *failed;
    size_t failed_count; /* of its positions */
    bool has_entries;    /* some have been installed */
    bool has_install_error;

    bool is_reading; /* the host waits for the network, and not for the application */
    uint64_t progress_ns;
    bool is_canceled; /* its pointers are then invalid */
};

/* Its keys stay stopped, with their labels, until its outcome is known. All zero: there is none. */
struct rf_sent_transfer {
    bool is_open;
    uint64_t number;
    const struct rf_set *keys;
    uint64_t time;          /* in its ticket */
    bool is_sealed;         /* it has got its end mark, so the receiver may be serving the keys */
    bool is_empty;          /* the keys have no entries */
    enum rf_cause obstacle; /* explains the keys that are not taken */
};

/* One peer's part in a round. */
struct rf_question {
    bool is_needed, is_asked, is_answered;
    uint64_t asked_ns;
    uint64_t after; /* only offers with greater numbers have it */
};

/* Keys that have had the same fate. Only missing keys have a reason and a delay. */
struct rf_batch {
    const struct rf_set *keys;
    uint64_t since_ns;
    enum rf_reset_reason reason;
    uint64_t delay_ns; /* until they are due */
};

struct rf_batches {
    struct rf_batch *items;
    size_t count, capacity;
};

/* What a member asks of a peer, and sends to it. */
struct rf_outbound {
    struct rf_outgoing *offer;    /* that is being sent, or NULL */
    uint64_t offer_number;        /* of the last one */
    const struct rf_set *offered; /* by the last one */
    uint64_t withdrawn;           /* no offer up to this number counts as accepted */
    uint64_t offer_ns;
    unsigned refusals;         /* of offers, since the last success */
    uint64_t expects_until_ns; /* the peer may expect keys until then */
    enum rf_reply reply;       /* to the last offer */
    uint64_t silent_since_ns;  /* its last answer, or when none was needed */

    uint64_t answered; /* the number in its last answer */
    uint64_t nonce;    /* of the peer */
    bool is_proven;    /* it has answered from its address since the last message with entries */
    bool is_accepted;  /* by that answer */
    const struct rf_set *awaited;

    struct rf_question question;

    /* The keys that it owns are offered even while they go elsewhere, so that it waits for them. */
    const struct rf_set *owed;
    const struct rf_set *keys;    /* that it should get, apart from those in transfers */
    const struct rf_set *stopped; /* those of them for the next transfer, once they are idle */
    double batch_share;           /* of all positions, for the next batch; 0 before the first one */
    uint64_t last_transfer;       /* its number */
    bool is_gathering;
    uint64_t idle_by_ns;
    struct rf_batches retries; /* those of the keys that it has not taken, oldest first */
    unsigned failures;         /* of messages with entries, since the last success */
    uint64_t resume_ns;
    enum rf_cause obstacle; /* of the last failure */
    uint64_t stuck_since_ns;

    struct rf_outgoing *message; /* with entries, that is being sent, or NULL */
    struct rf_sent_transfer transfer;
    bool wants_sample;
};

/* What a peer asks of this member, and sends to it. */
struct rf_inbound {
    uint64_t offer_number;   /* of its last offer */
    struct rf_ticket *offer; /* until it is answered, or NULL; owned */
    bool is_standby;         /* by its last offer */
    uint64_t offered_ns;
    struct rf_outgoing *answer; /* that is being sent, or NULL */
    uint64_t needed_until_ns;   /* it may still send a transfer, or ask for an outcome */
    const struct rf_set *expected;
    const struct rf_set *stopped; /* those of them that are held here too, and were busy */

    uint64_t begun; /* no message with entries may begin under this number or a lower one */
    struct rf_arrival *arrival; /* that is incomplete, or NULL */
    uint64_t ended;             /* the number of its last transfer that has an outcome */
    const struct rf_set *taken; /* from that transfer */
};

/* A peer: another process, with the state of both directions. */
struct rf_counterpart {
    struct rf_list_link link;
    struct rf_hash_table_link by_name;
    uint64_t own_nonce;
    bool is_leaving;
    bool was_running; /* when it was last listed */
    bool has_empty_sample;
    uint64_t seen_ns; /* when it was last listed as running, or sent a message */
    struct rf_outbound out;
    struct rf_inbound in;
    struct rf_listed member;
};

/* A host acts for a machine. Its functions neither block nor call the machine. A set that it gets
 * from `admit`, `delay` or `track` is valid until the next call of that function has returned. */
struct rf_machine_host {
    /* Admits requests for exactly these keys from now on. */
    void (*admit)(void *context, struct rf_keys keys);
    /* Lets requests for exactly these keys wait unless they are admitted. */
    void (*delay)(void *context, const struct rf_set *keys);
    /* Returns the positions that have admitted requests. A step is due when one of those finishes
     * after its key has stopped. */
    const struct rf_set *(*busy)(void *context, struct rf_heap *heap);
    /* Returns the positions for which requests wait, up to RF_AWAITED_MAX. */
    const struct rf_set *(*awaited)(void *context, struct rf_heap *heap);
    /* Returns whether the host knows the size of all entries at this member. */
    bool (*stored)(void *context, struct rf_entries_size *ret_size);
    /* Collects those of these positions whose requests finish from now on. */
    void (*track)(void *context, const struct rf_set *keys);
    /* Returns and forgets those positions. It returns all if there were more than RF_USED_MAX. */
    const struct rf_set *(*used)(void *context, struct rf_heap *heap);
    /* Starts to send a message. If it has entries, the host calls rf_machine_packed before it
     * writes the end mark. It calls rf_machine_replied afterwards, also after `abort`. */
    void (*send)(void *context, struct rf_outgoing *message);
    void (*abort)(void *context, struct rf_outgoing *message);
    /* Starts a cleanup. The host calls rf_machine_cleared when it has succeeded. */
    void (*clear)(void *context, struct rf_cleanup *cleanup);
    /* Reports what has happened to keys. `peer` may be NULL. */
    void (*log)(void *context, enum rf_keys_event event, const struct rf_listed *peer,
                const struct rf_set *keys);
    /* Returns the wall clock, in microseconds since 1970. */
    uint64_t (*clock)(void *context);
};

/* They do not change during a member's life. */
struct rf_machine_options {
    char group[RF_NAME_SIZE_MAX + 1];
    struct rf_process self;
    uint64_t limit_ns;
    uint64_t first_nonce; /* is random */
    size_t batch_budget;  /* bytes in one batch for each member together; 0: no batches */
    uint64_t entry_cost;  /* as in struct regfast_exclusive_options */
    bool is_stateless;    /* the member has no entries to move */
};

struct rf_machine {
    struct rf_machine_options options;
    const struct rf_machine_host *host;
    void *context; /* of the host */
    struct rf_heap heap;
    uint64_t window_ns;   /* in which a member that is not silent answers */
    uint64_t interval_ns; /* after which an offer is repeated */

    uint64_t now_ns, wake_ns;
    uint64_t clock;  /* is above every time that the member has read or received */
    uint64_t number; /* of its last message */
    uint64_t nonce;  /* that it has last drawn */

    struct rf_group_view view;
    const struct rf_set *owned; /* by the view */
    enum rf_placement placement;
    bool has_ring; /* a ring has set the placement */

    const struct rf_labels *labels;
    const struct rf_set *kept; /* the keys that have a label */
    const struct rf_set *held; /* those of them that are not spares */
    struct rf_keys admitted;
    const struct rf_set *delayed;
    const struct rf_set *tracked;
    struct rf_list cleanups;
    uint64_t uses_noted_ns;

    struct rf_list peers;
    struct rf_hash_table by_name;
    struct rf_list arrivals;
    struct rf_list finished; /* the arrivals that the host has yet to end */
    struct rf_list messages; /* until their replies */
    uint64_t receive_ns;     /* no transfer begins before */

    /* missing.c */
    struct rf_batches missing; /* an earlier element takes precedence */
    /* The keys that have just moved on. A round could otherwise miss them at both members. */
    struct rf_batches given;
    uint64_t current_ns;             /* when the view was last current; 0 if it never was */
    uint64_t ask_ns;                 /* no round starts before */
    const struct rf_set *round_keys; /* empty between rounds */
    const struct rf_set *asked;      /* those of them that are still due, and unclaimed */
    uint64_t round_start_ns;
    uint64_t round_pause_ns; /* grows while keys stay due */

    /* join.c */
    bool is_healthy;   /* by the application's own check */
    bool has_joined;   /* the member may take its weight */
    uint64_t found_ns; /* 0 unless the member is listed as healthy in a current view */
    bool expects_returns;
    bool is_founder;
    bool is_on_trial;
    struct rf_counterpart *sampler; /* that is asked for a sample, or NULL */
    bool has_sample;                /* one has begun to arrive in this turn */
    uint64_t turn;
    uint64_t turn_pause_ns; /* grows with each failed sample, because packing may be costly */
    uint64_t turn_end_ns;
    unsigned empty_owners_count;
    struct rf_problem trial_problem;

    /* leave.c */
    bool is_leaving;
    bool has_left;
    uint64_t taken_ns;           /* when a key was last taken, or leaving began */
    struct rf_counterpart *heir; /* gets all keys, whatever the ring says; NULL: their owners do */
    uint64_t heir_ns;            /* when it was chosen */
    uint64_t empty_since_ns;     /* of the ring */

    /* status.c; the host may read the first three. */
    struct rf_machine_stats stats;
    struct rf_problem problem;      /* that the last step has found */
    struct rf_problem last_problem; /* since it began to leave */
    enum rf_keys_event loss;        /* the last one since it has had exactly its own keys */
    struct rf_problem install_problem;
    uint64_t install_error_ns;
    bool is_ready;
};

#endif
