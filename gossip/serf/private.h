/* SPDX-License-Identifier: MIT
 *
 * private.h - what the files of the Serf machine share. Not for others.
 *
 * The files are listed from the ground up: each calls only those that stand before it.
 */
#ifndef RF_GOSSIP_SERF_PRIVATE_H
#define RF_GOSSIP_SERF_PRIVATE_H

#include "core/value/member.h"
#include "gossip/codec/serf_message.h"
#include "gossip/codec/tags.h"
#include "gossip/serf/serf.h"

/*
 * Lamport times grow by one for each message, so honest ones stay far below 2^63. Above it only
 * steps of 2^32 are believed: otherwise one forged message could take the clocks to the end of 64
 * bits, where nobody's intents are newer than others' any more.
 */
#define RF_SERF_LTIME_TRUSTED (UINT64_C(1) << 63)
#define RF_SERF_LTIME_STEP_MAX (UINT64_C(1) << 32)

/* The user queues of the SWIM machine, in the order in which their messages are sent. */
enum { RF_QUEUE_INTENTS, RF_QUEUE_QUERIES, RF_QUEUE_EVENTS };

struct rf_member_entry {
    struct rf_name_link link; /* first */
    size_t list_index;
    struct rf_address address;
    uint8_t *meta;
    uint16_t meta_size;
    uint8_t vsn[RF_VSN_SIZE];
    enum rf_serf_status status;
    uint64_t status_ltime;
    uint64_t leave_ns;    /* when it left or failed; 0: neither */
    uint64_t leaving_ns;  /* when it last became leaving */
    bool is_returning;    /* has left, and announced a join since: about to be back */
    uint64_t prune_at_ns; /* forget it then, unless it is alive again; UINT64_MAX: not */
    char name[];
};

/*
 * Whether the member's time is that of its leave. Once it has announced a join it is that of the
 * join, while the member is still on its way back.
 */
static inline bool rf_member_entry_has_left(const struct rf_member_entry *member)
{
    return member->status == RF_SERF_LEFT && !member->is_returning;
}

struct rf_intent {
    struct rf_name_link link; /* first */
    uint64_t ltime;
    uint64_t at_ns;
    bool is_leave;
    char name[];
};

static inline bool rf_member_entry_is_live(const struct rf_member_entry *member)
{
    return member->status == RF_SERF_ALIVE || member->status == RF_SERF_LEAVING;
}

static inline enum rf_serf_status rf_leased_status(const struct rf_leased *leased)
{
    return leased->state == RF_NODE_ALIVE  ? RF_SERF_ALIVE
           : leased->state == RF_NODE_LEFT ? RF_SERF_LEFT
                                           : RF_SERF_FAILED;
}

static inline bool rf_node_is_registry(const struct rf_node *node)
{
    return rf_slice_equal_text(rf_tags_value(rf_slice(node->meta, node->meta_size), "group"),
                               RF_REGISTRY_GROUP);
}

struct rf_event {
    struct rf_event *next;
    uint32_t name_size;
    uint32_t payload_size;
    uint8_t bytes[]; /* name, payload */
};

struct rf_event_slot {
    uint64_t ltime;
    struct rf_event *first; /* NULL: the slot is empty */
    uint32_t count;
};

struct rf_query_slot {
    uint64_t ltime;
    uint32_t *ids;
    uint32_t count;
    uint32_t capacity;
};

/* Whose our name is: query/contest.c. */
struct rf_name_conflict {
    bool is_running;         /* the others are asked */
    struct rf_address rival; /* where the other node of our name is */
    uint64_t ltime;
    uint32_t id;
    uint64_t start_ns;
    uint64_t deadline_ns; /* of the vote, or to ask for the other's age; UINT64_MAX: none */
    uint32_t votes_all;   /* so many can vote */
    uint32_t votes_for_us;
    uint32_t votes_for_others;
    uint64_t *voters; /* hashes of those who answered */
    uint32_t voters_count;
    bool is_undecided; /* neither has a majority: the older node keeps the name */
    bool is_asked;     /* the other node has asked for our age */
    bool is_younger;   /* this node is, by the ages that the other one has asked with */
    uint64_t ping_id;  /* exchange with the other node; 0: none */
    uint64_t ping_until_ns;
    uint64_t sent_age_ms; /* the age that it was told then; 0: none, it has only to answer */
};

/* A query of our own. */
struct rf_own_query {
    uint64_t id; /* 0: a free place */
    uint64_t ltime;
    uint32_t query_id;
    uint64_t deadline_ns;
    size_t expected_count;
    size_t answers_count;
    int code; /* of the output that ends it; 1: it goes on */
    uint64_t
        *responders; /* a set of hashes, of who has answered and who has acknowledged; 0: free */
    size_t responders_capacity; /* a power of two, at least twice heard_count */
    size_t responders_count;
};

/* A key query that waits for the driver: what its answer needs. */
struct rf_key_request {
    uint64_t id; /* 0: a free place */
    uint64_t ltime;
    uint32_t query_id;
    struct rf_address address;
    uint8_t relay_factor;
    uint8_t source_size;
    char source_node[RF_NAME_SIZE_MAX];
};

enum rf_leave_step {
    RF_LEAVE_NOT,
    RF_LEAVE_INTENT,    /* the leave intent is being spread */
    RF_LEAVE_SWIM,      /* the dead message is being spread */
    RF_LEAVE_PROPAGATE, /* still answering, so that it reaches everybody */
    RF_LEAVE_DONE,
};

struct rf_serf {
    struct rf_swim *swim;
    struct rf_records out; /* struct rf_output, of both machines */
    struct rf_serf_config config;
    uint64_t now_ns;  /* of the input being handled */
    bool is_in_input; /* between rf_serf_begin and rf_serf_end */
    uint64_t start_ns;
    uint64_t member_time;
    uint64_t event_time;
    uint64_t query_time;

    struct rf_name_table members;
    struct rf_member_entry **members_list;
    size_t members_capacity;
    size_t status_counts[5]; /* by enum rf_serf_status */

    struct rf_leased_table
        *leased_table;          /* rf_swim_leased; no name is both here and in `members` */
    uint64_t leased_scan_at_ns; /* the next look at all of them; UINT64_MAX: none is needed */
    bool are_leases_frozen;     /* at the last look this node seemed to be cut off */

    struct rf_previous_nodes previous; /* from before the restart, and no members yet */
    size_t previous_next;              /* of the list: whom rf_serf_rejoin_pick gives next */
    uint64_t previous_until_ns;        /* forgotten then, unless we are alone */

    struct rf_name_table intents; /* member/recent.c */

    struct rf_event_slot *event_slots; /* RF_SERF_EVENT_SLOTS; NULL before the first event */
    size_t event_bytes;
    uint64_t event_time_min; /* older ones were forgotten to make room, or seen before a restart:
                                not taken again */
    uint64_t query_time_min; /* older ones were seen before a restart */
    struct rf_query_slot *query_slots; /* likewise */

    enum rf_leave_step leave_step;
    int leave_code;                /* 0: the others have heard it, as far as this node knows */
    uint64_t leave_at_ns;          /* end of the step; UINT64_MAX: none */
    uint64_t force_leave_until_ns; /* the intent is being spread; UINT64_MAX: none is */
    bool force_leave_timed_out;    /* the last one was not spread in time */
    uint64_t intent_at_ns; /* our own is queued then, for want of memory; UINT64_MAX: it is */
    uint64_t resync_at_ns; /* members are compared with nodes then; UINT64_MAX: nothing is amiss */
    uint64_t reap_at_ns;
    uint64_t reconnect_at_ns;
    uint64_t conflict_notice_ns; /* no notice about conflicts before */
    uint64_t limits_at_ns;       /* when drops by limits are looked at again */
    uint64_t limits_seen[4];     /* drops by each kind of limit, as of then */
    struct rf_name_conflict conflict;
    uint64_t last_preview_id; /* push/pulls up to this exchange were sent hidden */
    bool is_hidden;           /* see rf_serf_show */
    bool is_waiting;          /* another node has our name: query/waiting.c */
    uint64_t waiting_since_ns;
    uint64_t announce_at_ns; /* the registries are told next where we are; UINT64_MAX: not again */
    uint64_t announce_until_ns; /* once we have the name */
    struct rf_own_query own_queries[RF_SERF_OWN_QUERIES_MAX];
    uint64_t own_query_id; /* last one used */
    struct rf_key_request key_requests[RF_SERF_KEY_REQUESTS_MAX];
    uint64_t key_request_id; /* last one used */
    uint64_t join_id;        /* last one used */

    uint8_t *reply; /* of the last accepted stream */
    struct rf_serf_stats stats;
};

/* Whether a time that came from outside may move `clock`. */
static inline bool rf_ltime_is_out_of_range(uint64_t clock, uint64_t ltime)
{
    return ltime >= RF_SERF_LTIME_TRUSTED && ltime > clock &&
           ltime - clock > RF_SERF_LTIME_STEP_MAX;
}

/* Goes above the time that was heard; stops at the end of 64 bits rather than wrap. */
static inline void rf_clock_witness(uint64_t *clock, uint64_t ltime)
{
    if (ltime >= *clock) {
        *clock = ltime == UINT64_MAX ? ltime : ltime + 1;
    }
}

static inline void rf_clock_increment(uint64_t *clock)
{
    rf_clock_witness(clock, *clock);
}

/* Counts a drop by the code of a decoder or limit. */
static inline void rf_serf_dropped(struct rf_serf *serf, int code)
{
    if (code == RF_EUNSUPPORTED) {
        serf->stats.serf_dropped_unknown++;
    } else if (code == RF_ELIMIT) {
        serf->stats.serf_dropped_limit++;
    } else {
        serf->stats.serf_dropped_malformed++;
    }
}

/* member/recent.c */
/* Keeps an intent of a name that is no member. Returns whether it is later than the last one. */
bool rf_serf_recent_put(struct rf_serf *serf, struct rf_slice name, bool is_leave, uint64_t ltime);
/* Takes out the intent of that name; false: there is none. */
bool rf_serf_recent_take(struct rf_serf *serf, struct rf_slice name, bool *ret_is_leave,
                         uint64_t *ret_ltime);
void rf_serf_recent_expire(struct rf_serf *serf); /* those older than recent_intent_ns */
void rf_serf_recent_fini(struct rf_serf *serf);

/* member/members.c */
struct rf_member_entry *rf_serf_member(const struct rf_serf *serf, struct rf_slice name);
/* Gives a member that state, and tells the driver what has happened to it. */
void rf_serf_member_change(struct rf_serf *serf, struct rf_member_entry *member,
                           enum rf_serf_status status, enum rf_member_change change);
void rf_serf_member_erase(struct rf_serf *serf, struct rf_member_entry *member);
void rf_serf_on_join(struct rf_serf *serf, const struct rf_node *node);
void rf_serf_on_update(struct rf_serf *serf, const struct rf_node *node);
void rf_serf_on_leave(struct rf_serf *serf, struct rf_slice name);
void rf_serf_resync_nodes(struct rf_serf *serf);
void rf_serf_reap(struct rf_serf *serf);
void rf_serf_members_fini(struct rf_serf *serf);
void rf_serf_members_check(const struct rf_serf *serf);

/* member/intents.c */
size_t rf_serf_others_alive(const struct rf_serf *serf); /* whom an intent could be told */
/* False: not queued, which is counted in the queue. */
bool rf_serf_queue_intent(struct rf_serf *serf, const struct rf_serf_message *message,
                          enum rf_broadcast_notice notice);
/* Our last intent, encoded into `bytes`: that we have joined, or leave. */
struct rf_slice rf_serf_own_intent(const struct rf_serf *serf,
                                   uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX]);
/* Has our last intent spread: of a join, or of the leave once that has begun. */
void rf_serf_broadcast_own_intent(struct rf_serf *serf);
void rf_serf_announce_join(struct rf_serf *serf);
/* Applies a leave intent of ours with the clock's time, and has it spread. */
void rf_serf_announce_leave(struct rf_serf *serf);
/* The Lamport time for an intent on behalf of another member. It moves the clock. */
uint64_t rf_serf_proxy_ltime(struct rf_serf *serf);
/* Tells Serf's agents that a guest has joined or left. Our nodes need no intents for guests. */
void rf_serf_announce_leased_intent(struct rf_serf *serf, struct rf_leased *leased);
/* Both return whether the intent is to be rebroadcast. */
bool rf_serf_join_intent(struct rf_serf *serf, uint64_t ltime, struct rf_slice name);
bool rf_serf_leave_intent(struct rf_serf *serf, uint64_t ltime, struct rf_slice name, bool prune);

/* member/rejoin.c */
int rf_serf_restore(struct rf_serf *serf, const struct rf_snapshot *snapshot);
void rf_serf_reconnect(struct rf_serf *serf);
void rf_serf_previous_tick(struct rf_serf *serf);
void rf_serf_previous_check(const struct rf_serf *serf);

/* member/events.c; both return whether the message is new and to be handled. */
bool rf_serf_event_new(struct rf_serf *serf, uint64_t ltime, struct rf_slice name,
                       struct rf_slice payload);
size_t rf_serf_queries_kept(const struct rf_serf *serf);
bool rf_serf_query_new(struct rf_serf *serf, uint64_t ltime, uint32_t id);
/* The time a query is given, by the number of nodes that answer. */
uint64_t rf_serf_query_timeout_ns(const struct rf_serf *serf);
void rf_serf_events_fini(struct rf_serf *serf);
void rf_serf_events_check(const struct rf_serf *serf);

/* member/state.c: 20 */
/* A whole push/pull message, in memory that is the caller's. Errors: RF_ELIMIT, -ENOMEM. */
int rf_serf_make_push_pull(struct rf_serf *serf, bool join, uint8_t **ret_bytes, size_t *ret_size);
void rf_serf_merge_state(struct rf_serf *serf, struct rf_slice user_state);
/* Opens the stream of a push/pull that is due, with our state. */
void rf_serf_open_push_pull(struct rf_serf *serf, const struct rf_swim_event *due);

/* guest/record.c */
/* Whether a process that gossips has that name. Then no guest can have it. */
bool rf_serf_is_node_live(const struct rf_serf *serf, struct rf_slice name);
/* The other node that speaks for the guest; NULL: there is none. */
const struct rf_node *rf_serf_leased_host(const struct rf_serf *serf,
                                          const struct rf_leased *leased);
/* Tell the state of a guest: by gossip; to one node; by gossip and to each registry. */
void rf_serf_leased_gossip(struct rf_serf *serf, const struct rf_leased *leased);
void rf_serf_leased_notify(struct rf_serf *serf, const struct rf_leased *leased,
                           const struct rf_node *to);
void rf_serf_leased_announce(struct rf_serf *serf, const struct rf_leased *leased);
/* The guest is as `alive` says. The caller sets its `end_ns`. NULL: no room, or out of memory. */
struct rf_leased *rf_serf_leased_accept(struct rf_serf *serf, const struct rf_alive *alive,
                                        bool is_hosted);
/* Sets its `end_ns`, from now. */
void rf_serf_leased_keep(struct rf_serf *serf, struct rf_leased *leased, uint32_t seconds);
void rf_serf_leased_end(struct rf_serf *serf, struct rf_leased *leased,
                        enum rf_node_state_type state);
void rf_serf_leased_reap(struct rf_serf *serf, struct rf_leased *leased);
void rf_serf_leased_check(const struct rf_serf *serf);

/* guest/host.c */
/* Carries out an order here, whichever node was the host. Only a put needs `meta`, and only a put
 * may name an unknown guest. Errors: -EINVAL the tags do not fit; RF_ELIMIT; -ENOMEM. */
RF_NODISCARD int rf_serf_host_do(struct rf_serf *serf, enum rf_guest_op op, struct rf_slice name,
                                 struct rf_slice meta);
void rf_serf_host_delete(struct rf_serf *serf, struct rf_leased *leased);
void rf_serf_host_set_unhealthy(struct rf_serf *serf, const struct rf_leased *leased,
                                bool is_unhealthy);
/* Gossips the guest at this node's address, with an incarnation above `accused`. */
void rf_serf_host_refute(struct rf_serf *serf, struct rf_leased *leased, uint32_t accused);

/* guest/rules.c */
void rf_serf_on_leased(struct rf_serf *serf, struct rf_slice name, struct rf_slice bytes);
void rf_serf_leased_restore(struct rf_serf *serf, const struct rf_snapshot *snapshot);
void rf_serf_leased_scan_soon(struct rf_serf *serf); /* a host may have come or gone */
void rf_serf_leased_shift(struct rf_serf *serf, uint64_t pause_ns);
void rf_serf_leased_tick(struct rf_serf *serf);

/* guest/forward.c */
/* Returns -EINPROGRESS, or -EHOSTUNREACH: the host is gone, is silent, or has refused. */
int rf_serf_forward(struct rf_serf *serf, struct rf_guest_order *order,
                    const struct rf_leased *leased, struct rf_slice meta);
void rf_serf_on_leased_note(struct rf_serf *serf, struct rf_slice bytes);

/* query/waiting.c */
void rf_serf_wait_for_name(struct rf_serf *serf);   /* also if it waits already */
void rf_serf_keep_announcing(struct rf_serf *serf); /* no effect if it does not tell now */
void rf_serf_waiting_tick(struct rf_serf *serf);

/* query/contest.c */
/* Another node was seen with a name, which may be ours. */
void rf_serf_on_conflict(struct rf_serf *serf, struct rf_slice name,
                         const struct rf_address *other);
void rf_serf_conflict_tick(struct rf_serf *serf);
/* An answer that is not for answers.c: it may be a vote. */
void rf_serf_on_vote(struct rf_serf *serf, const struct rf_serf_query_response *response);
/* The answer to a ping by our name: this node's age in ms; 0: none is told. */
uint64_t rf_serf_answer_age(struct rf_serf *serf, const struct rf_ping *ping);
/* An exchange has ended; `ack` NULL: without an answer. */
void rf_serf_on_age_reply(struct rf_serf *serf, uint64_t exchange_id, const struct rf_ack *ack);

/* query/answers.c */
bool rf_serf_can_query(const struct rf_serf *serf);
/* Waits for the answers to `ask`, whose id follows serf->ask_id. There must be a place for it.
 * False: out of memory. */
bool rf_serf_expect_responses(struct rf_serf *serf, const struct rf_own_query *own_query);
/* An answer to a query of ours. */
void rf_serf_on_response(struct rf_serf *serf, const struct rf_serf_query_response *response);
bool rf_serf_is_own_query(const struct rf_serf *serf, uint64_t ltime, uint32_t query_id);
void rf_serf_own_queries_tick(struct rf_serf *serf);
uint64_t rf_serf_own_queries_deadline_ns(const struct rf_serf *serf);
void rf_serf_own_queries_fini(struct rf_serf *serf);
void rf_serf_own_queries_check(const struct rf_serf *serf);

/* query/respond.c */
/* Errors: -ENOBUFS the payload is too large for an answer, which was not sent. */
RF_NODISCARD int rf_serf_respond(struct rf_serf *serf, const struct rf_serf_query *query,
                                 uint32_t flags, struct rf_slice payload);
/* Sends that answer in the name of each hosted guest, if a Serf agent asks. */
void rf_serf_respond_for_leased(struct rf_serf *serf, const struct rf_serf_query *query,
                                struct rf_slice payload);

/* query/keys.c */
/* What a query's name says; false: it is not about keys. */
bool rf_serf_key_op(struct rf_slice name, enum rf_key_op *ret_op);
void rf_serf_on_key_query(struct rf_serf *serf, const struct rf_serf_query *query,
                          enum rf_key_op op);
/* See rf_serf_key_done. */
void rf_serf_answer_key_request(struct rf_serf *serf, uint64_t request_id,
                                const struct rf_serf_key_result *result);

/* query/filter.c */
bool rf_serf_filters_match(struct rf_slice filters, struct rf_slice name, struct rf_slice meta);

/* query/query.c */
/* Returns whether it is passed on. */
bool rf_serf_on_query(struct rf_serf *serf, const struct rf_serf_query *query,
                      struct rf_slice bytes);

/* serf.c */
/* Every input is handled between these two. */
void rf_serf_begin(struct rf_serf *serf, uint64_t now_ns);
void rf_serf_end(struct rf_serf *serf);
void rf_serf_on_user(struct rf_serf *serf, struct rf_slice bytes);
void rf_serf_drain(struct rf_serf *serf); /* handles what came up from the SWIM machine */

/* exchange.c */
void rf_serf_exchanges_tick(struct rf_serf *serf);

#endif
