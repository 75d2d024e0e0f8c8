/* SPDX-License-Identifier: MIT
 *
 * private.h - internals of the Serf state machine.
 *
 * Declarations are grouped by file, lowest layer first. A file calls only those listed before it.
 */
#ifndef RF_GOSSIP_SERF_PRIVATE_H
#define RF_GOSSIP_SERF_PRIVATE_H

#include "core/base/list.h"
#include "core/value/member.h"
#include "gossip/codec/serf_message.h"
#include "gossip/codec/tags.h"
#include "gossip/serf/serf.h"

/* Lamport times grow by one per message, so legitimate values stay far below 2^63. Above that only
 * steps of up to 2^32 are accepted, which keeps the clocks from being exhausted. */
#define RF_SERF_LTIME_TRUSTED (UINT64_C(1) << 63)
#define RF_SERF_LTIME_STEP_MAX (UINT64_C(1) << 32)

/* The SWIM layer's user queues, in order of priority. */
enum { RF_QUEUE_INTENTS, RF_QUEUE_QUERIES, RF_QUEUE_EVENTS };

struct rf_member_entry {
    struct rf_name_link link; /* must be first */
    size_t list_index;
    struct rf_list_link by_age; /* in `old_members` if is_old, otherwise in `recent_members` */
    bool is_old;
    uint64_t changed_ns; /* when its status last changed */
    struct rf_address address;
    uint8_t *meta;
    uint16_t meta_size;
    uint8_t vsn[RF_VSN_SIZE];
    enum rf_serf_status status;
    uint64_t status_ltime;
    uint64_t leave_ns;    /* when it left or failed; 0: neither */
    uint64_t leaving_ns;  /* when it last became leaving */
    bool is_returning;    /* it left and has sent a join intent since */
    uint64_t prune_at_ns; /* remove it then unless it is alive again; UINT64_MAX: never */
    char name[];
};

/* Returns true if `status_ltime` is the time of the member's leave. For a returning member it is
 * the time of its join intent. */
static inline bool rf_member_entry_has_left(const struct rf_member_entry *member)
{
    return member->status == RF_SERF_LEFT && !member->is_returning;
}

struct rf_intent {
    struct rf_name_link link; /* must be first */
    uint64_t ltime;
    uint64_t at_ns;
    bool is_leave;
    char name[];
};

static inline bool rf_member_entry_is_live(const struct rf_member_entry *member)
{
    return member->status == RF_SERF_ALIVE || member->status == RF_SERF_LEAVING;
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
    size_t capacity;
};

/* A conflict over this node's name: query/conflict.c. */
struct rf_name_conflict {
    bool is_running;         /* the vote is in progress */
    struct rf_address rival; /* address of the other node */
    uint64_t ltime;
    uint32_t id;
    uint64_t start_ns;
    uint64_t deadline_ns; /* end of the vote, or time of the age query; UINT64_MAX: none */
    uint32_t votes_all;   /* eligible voters */
    uint32_t votes_for_us;
    uint32_t votes_for_others;
    uint64_t *voters; /* name hashes of the nodes that voted */
    uint32_t voters_count;
    bool is_undecided; /* no majority: the older node keeps the name */
    bool is_asked;     /* the rival has queried our age */
    bool is_younger;   /* this node is younger, according to that query */
    uint64_t ping_id;  /* exchange with the rival; 0: none */
    uint64_t ping_until_ns;
    uint64_t sent_age_ms; /* our age as sent in it; 0: the ping only checks liveness */
};

/* A query that this node originated. */
struct rf_own_query {
    uint64_t id; /* 0: unused slot */
    uint64_t ltime;
    uint32_t query_id;
    uint64_t deadline_ns;
    size_t expected_count;
    size_t answers_count;
    int code;                   /* result for RF_OUTPUT_QUERY_DONE; 1: still pending */
    uint64_t *responders;       /* hash set of the responses and acks seen; 0: empty slot */
    size_t responders_capacity; /* a power of two, at least twice responders_count */
    size_t responders_count;
};

/* A key query waiting for the driver, with the fields needed to respond. */
struct rf_key_request {
    uint64_t id; /* 0: unused slot */
    uint64_t ltime;
    uint32_t query_id;
    struct rf_address address;
    bool wants_fingerprints;
    uint8_t relay_factor;
    uint8_t source_size;
    char source_node[RF_NAME_SIZE_MAX];
};

enum rf_leave_step {
    RF_LEAVE_NOT,
    RF_LEAVE_INTENT,    /* broadcasting the leave intent */
    RF_LEAVE_SWIM,      /* broadcasting the dead message */
    RF_LEAVE_PROPAGATE, /* still responding while the leave propagates */
    RF_LEAVE_DONE,
};

struct rf_serf {
    struct rf_swim *swim;
    struct rf_records out; /* struct rf_output, from both layers */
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
    /* A member is old once it has been left or failed for recent_intent_ns. */
    struct rf_list recent_members;
    struct rf_list old_members; /* in the order in which push/pulls carry them */
    size_t old_count;
    size_t status_counts[5]; /* by enum rf_serf_status */

    bool has_exchanged; /* see rf_serf_has_exchanged */

    struct rf_previous_nodes previous; /* from the snapshot, and not yet members again */
    size_t previous_next;              /* next index for rf_serf_rejoin_pick */
    uint64_t previous_until_ns;        /* discarded then, unless this node is alone */

    struct rf_name_table intents; /* member/recent.c */

    struct rf_event_slot *event_slots; /* RF_SERF_EVENT_SLOTS; NULL before the first event */
    size_t event_bytes;
    /* Older events were evicted, or seen before a restart, and are ignored. */
    uint64_t event_time_min;
    uint64_t query_time_min;           /* older queries were seen before a restart */
    struct rf_query_slot *query_slots; /* likewise */

    enum rf_leave_step leave_step;
    int leave_code;                /* 0: the leave was confirmed */
    uint64_t leave_at_ns;          /* end of the step; UINT64_MAX: none */
    uint64_t force_leave_until_ns; /* deadline for broadcasting it; UINT64_MAX: none in progress */
    bool force_leave_timed_out;    /* result of the last one */
    uint64_t intent_at_ns; /* retry of our own intent after a failed allocation, or UINT64_MAX */
    uint64_t resync_at_ns; /* when to resync members with the node table, or UINT64_MAX */
    uint64_t reap_at_ns;
    uint64_t reconnect_at_ns;
    uint64_t conflict_notice_ns; /* rate limit of conflict notices */
    uint64_t limits_at_ns;       /* next check for drops caused by limits */
    uint64_t limits_seen[4];     /* drop counts at the last check */
    struct rf_name_conflict conflict;
    uint64_t last_preview_id;      /* push/pulls up to this exchange id were previews */
    bool is_hidden;                /* see rf_serf_show */
    bool is_waiting;               /* another node holds our name: query/name_wait.c */
    struct rf_address name_holder; /* the address of that node */
    uint64_t waiting_since_ns;
    uint64_t announce_at_ns;    /* next announcement to the registries; UINT64_MAX: none */
    uint64_t announce_until_ns; /* end of the announcements after we got the name */
    struct rf_own_query own_queries[RF_SERF_OWN_QUERIES_MAX];
    uint64_t own_query_id;   /* last one used */
    const char *key_refusal; /* see rf_serf_refuse_key_queries */
    uint64_t key_time_min;   /* key changes with an earlier Lamport time may be recordings */
    struct rf_key_request key_requests[RF_SERF_KEY_REQUESTS_MAX];
    uint64_t key_request_id; /* last one used */
    uint64_t join_id;        /* last one used */

    uint8_t *reply; /* to the last incoming stream */
    struct rf_serf_stats stats;
};

/* Returns true if a received Lamport time must not advance `clock`. */
static inline bool rf_ltime_is_out_of_range(uint64_t clock, uint64_t ltime)
{
    return ltime >= RF_SERF_LTIME_TRUSTED && ltime > clock &&
           ltime - clock > RF_SERF_LTIME_STEP_MAX;
}

/* Advances the clock past `ltime`. Saturates at UINT64_MAX. */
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

/* Counts a dropped message by its error code. */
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
/* Buffers an intent for an unknown member. Returns true if it is newer than the buffered one. */
bool rf_serf_recent_put(struct rf_serf *serf, struct rf_slice name, bool is_leave, uint64_t ltime);
/* Removes and returns the buffered intent for that name, or returns false. */
bool rf_serf_recent_take(struct rf_serf *serf, struct rf_slice name, bool *ret_is_leave,
                         uint64_t *ret_ltime);
void rf_serf_recent_expire(struct rf_serf *serf); /* drops those older than recent_intent_ns */
void rf_serf_recent_fini(struct rf_serf *serf);

/* member/members.c */
struct rf_member_entry *rf_serf_member(const struct rf_serf *serf, struct rf_slice name);
/* Sets a member's status and emits RF_OUTPUT_MEMBER. */
void rf_serf_member_change(struct rf_serf *serf, struct rf_member_entry *member,
                           enum rf_serf_status status, enum rf_member_change change);
void rf_serf_member_erase(struct rf_serf *serf, struct rf_member_entry *member);
void rf_serf_on_join(struct rf_serf *serf, const struct rf_node *node);
void rf_serf_on_update(struct rf_serf *serf, const struct rf_node *node);
void rf_serf_on_leave(struct rf_serf *serf, struct rf_slice name);
void rf_serf_resync_nodes(struct rf_serf *serf);
void rf_serf_reap(struct rf_serf *serf);
void rf_serf_members_fini(struct rf_serf *serf);

/* member/intents.c */
size_t rf_serf_others_alive(const struct rf_serf *serf);
/* Returns false if it was not queued; the queue counts that. */
bool rf_serf_queue_intent(struct rf_serf *serf, const struct rf_serf_message *message,
                          enum rf_broadcast_notice notice);
/* Encodes our latest intent, join or leave, into `bytes`. */
struct rf_slice rf_serf_own_intent(const struct rf_serf *serf,
                                   uint8_t bytes[RF_SWIM_INTENT_SIZE_MAX]);
/* Broadcasts our latest intent. */
void rf_serf_broadcast_own_intent(struct rf_serf *serf);
void rf_serf_announce_join(struct rf_serf *serf);
/* Applies and broadcasts our leave intent, at the current Lamport time. */
void rf_serf_announce_leave(struct rf_serf *serf);
/* Returns a Lamport time for an intent on behalf of another member, and advances the clock. */
uint64_t rf_serf_proxy_ltime(struct rf_serf *serf);
/* Both return true if the intent should be rebroadcast. */
bool rf_serf_join_intent(struct rf_serf *serf, uint64_t ltime, struct rf_slice name);
bool rf_serf_leave_intent(struct rf_serf *serf, uint64_t ltime, struct rf_slice name, bool prune);

/* member/rejoin.c */
int rf_serf_restore(struct rf_serf *serf, const struct rf_snapshot *snapshot);
void rf_serf_reconnect(struct rf_serf *serf);
void rf_serf_previous_tick(struct rf_serf *serf);

/* member/events.c. The *_new functions return true if the message is new. */
bool rf_serf_event_new(struct rf_serf *serf, uint64_t ltime, struct rf_slice name,
                       struct rf_slice payload);
size_t rf_serf_queries_kept(const struct rf_serf *serf);
bool rf_serf_query_new(struct rf_serf *serf, uint64_t ltime, uint32_t id);
/* Serf's default query timeout, which depends on the cluster size. */
uint64_t rf_serf_query_timeout_ns(const struct rf_serf *serf);
void rf_serf_events_fini(struct rf_serf *serf);

/* member/state.c */
/* Encodes a push/pull message, which the caller frees. Errors: RF_ELIMIT, -ENOMEM. */
int rf_serf_make_push_pull(struct rf_serf *serf, bool join, uint8_t **ret_bytes, size_t *ret_size);
void rf_serf_merge_state(struct rf_serf *serf, struct rf_slice user_state);
/* Opens the stream of a push/pull, with our state. */
void rf_serf_open_push_pull(struct rf_serf *serf, const struct rf_swim_event *due);

/* query/name_wait.c */
void rf_serf_wait_for_name(struct rf_serf *serf);   /* idempotent */
void rf_serf_keep_announcing(struct rf_serf *serf); /* no effect unless it is announcing */
void rf_serf_waiting_tick(struct rf_serf *serf);

/* query/conflict.c */
/* A known name, possibly ours, was claimed for another address. */
void rf_serf_on_conflict(struct rf_serf *serf, struct rf_slice name,
                         const struct rf_address *other);
void rf_serf_conflict_tick(struct rf_serf *serf);
/* Handles a response that matches no query of responses.c; it may be a vote. */
void rf_serf_on_vote(struct rf_serf *serf, const struct rf_serf_query_response *response);
/* Returns this node's age in ms for the ack to a ping, or 0 to omit it. */
uint64_t rf_serf_answer_age(struct rf_serf *serf, const struct rf_ping *ping);
/* Reports the end of an exchange. `ack` is NULL if there was no reply. */
void rf_serf_on_age_reply(struct rf_serf *serf, uint64_t exchange_id, const struct rf_ack *ack);

/* query/responses.c */
bool rf_serf_can_query(const struct rf_serf *serf);
/* Registers a query, whose id must be serf->own_query_id + 1. A slot must be free. Returns false if
 * out of memory. */
bool rf_serf_expect_responses(struct rf_serf *serf, const struct rf_own_query *own_query);
/* Handles a response to one of our queries. */
void rf_serf_on_response(struct rf_serf *serf, const struct rf_serf_query_response *response);
bool rf_serf_is_own_query(const struct rf_serf *serf, uint64_t ltime, uint32_t query_id);
void rf_serf_own_queries_tick(struct rf_serf *serf);
uint64_t rf_serf_own_queries_deadline_ns(const struct rf_serf *serf);
void rf_serf_own_queries_fini(struct rf_serf *serf);

/* query/respond.c */
/* Errors: -ENOBUFS the payload is too large, and nothing was sent. */
RF_NODISCARD int rf_serf_respond(struct rf_serf *serf, const struct rf_serf_query *query,
                                 uint32_t flags, struct rf_slice payload);

/* query/keys.c */
/* Maps a query name to its keyring operation. Returns false for other queries. */
bool rf_serf_key_op(struct rf_slice name, enum rf_key_op *ret_op);
/* Why the query is neither executed nor passed on; NULL if it is, or is no key query. */
const char *rf_serf_key_refusal(const struct rf_serf *serf, const struct rf_serf_query *query);
void rf_serf_on_key_query(struct rf_serf *serf, const struct rf_serf_query *query,
                          enum rf_key_op op);
/* See rf_serf_key_done. */
void rf_serf_answer_key_request(struct rf_serf *serf, uint64_t request_id,
                                const struct rf_serf_key_result *result);

/* query/filter.c */
bool rf_serf_filters_match(struct rf_slice filters, struct rf_slice name, struct rf_slice meta);

/* query/query.c */
/* Returns true if the query was rebroadcast. */
bool rf_serf_on_query(struct rf_serf *serf, const struct rf_serf_query *query,
                      struct rf_slice bytes);

/* serf.c */
/* These two bracket every input. */
void rf_serf_begin(struct rf_serf *serf, uint64_t now_ns);
void rf_serf_end(struct rf_serf *serf);
void rf_serf_on_user(struct rf_serf *serf, struct rf_slice bytes);
void rf_serf_drain(struct rf_serf *serf); /* handles the SWIM layer's pending events */

/* exchange.c */
void rf_serf_exchanges_tick(struct rf_serf *serf);

#endif
