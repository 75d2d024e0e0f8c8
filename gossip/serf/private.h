/* SPDX-License-Identifier: MIT
 *
 * private.h - internals of the Serf state machine.
 *
 * An "intent" is a message by which a member says that it joins or leaves on purpose. An "event"
 * is a user's broadcast, and a "query" is a broadcast that members answer. Each kind is ordered by
 * a Lamport clock of its own, and `ltime` is a time on such a clock. "Reaping" removes a left or
 * failed member after a timeout, and "pruning" removes it early. The "driver" is the code in
 * gossip/node that has the sockets. "We" and "our" mean this node.
 *
 * An "input" is one call from the driver. A field that ends in `_at_ns` is the monotonic time at
 * which something is next due or allowed.
 *
 * Declarations are grouped by file, lowest layer first. A file calls only those listed before it.
 */
#pragma once

#include "core/base/list.h"
#include "core/value/member.h"
#include "gossip/codec/serf_message.h"
#include "gossip/codec/tags.h"
#include "gossip/serf/serf.h"

/* Lamport times grow by one per message, so legitimate values stay far below 2^63. Above that only
 * steps of up to 2^32 are accepted, which keeps the clocks from being exhausted. */
constexpr uint64_t RF_SERF_LTIME_TRUSTED = UINT64_C(1) << 63;
constexpr uint64_t RF_SERF_LTIME_STEP_MAX = UINT64_C(1) << 32;

/* The SWIM layer's user queues, in order of priority. */
enum { RF_QUEUE_INTENTS, RF_QUEUE_QUERIES, RF_QUEUE_EVENTS };

/* A member as the Serf layer sees it. It outlives the SWIM layer's node, until it is reaped. */
struct rf_member_entry {
    struct rf_name_link link;   /* in rf_serf.members; must be first */
    size_t list_index;          /* the position in rf_serf.members_list */
    struct rf_list_link by_age; /* in `old_members` if is_old, otherwise in `recent_members` */
    bool is_old;                /* it has been left or failed for config.recent_intent_ns */
    uint64_t changed_ns;        /* when its status last changed */
    struct rf_address address;
    uint8_t *meta; /* its encoded tags; owned */
    uint16_t meta_size;
    uint8_t vsn[RF_VSN_SIZE]; /* memberlist's protocol and delegate versions: see RF_VSN_PMIN */
    enum rf_serf_status status;
    uint64_t status_ltime; /* the Lamport time of its latest intent; older intents are ignored */
    uint64_t leave_ns;     /* when it left or failed; 0: neither */
    uint32_t last_incarnation; /* the one in which it left or failed */
    uint64_t leaving_ns;       /* when its status last became RF_SERF_LEAVING */
    bool is_returning;         /* its status is RF_SERF_LEFT, but it has sent a join intent since */
    uint64_t prune_at_ns;      /* remove it then unless it is alive again; UINT64_MAX: never */
    char name[];
};

/* Returns true if `status_ltime` is the time of the member's leave. For a returning member it is
 * the time of its join intent. */
static inline bool rf_member_entry_has_left(const struct rf_member_entry *member)
{
    return member->status == RF_SERF_LEFT && !member->is_returning;
}

/* An intent that has arrived before its member is known, and is buffered until then. */
struct rf_intent {
    struct rf_name_link link; /* in rf_serf.intents; must be first */
    uint64_t ltime;
    uint64_t received_ns; /* the intent is dropped config.recent_intent_ns later */
    bool is_leave;        /* false: a join intent */
    char name[];          /* the member's name */
};

static inline bool rf_member_entry_is_live(const struct rf_member_entry *member)
{
    return member->status == RF_SERF_ALIVE || member->status == RF_SERF_LEAVING;
}

/* An event that has been seen. It is kept so that a duplicate is not passed on again. */
struct rf_event {
    struct rf_event *next; /* in the same slot */
    uint32_t name_size;
    uint32_t payload_size;
    uint8_t bytes[]; /* the name, and then the payload */
};

/* The events seen with one Lamport time. The slot's index is `ltime` modulo RF_SERF_EVENT_SLOTS. */
struct rf_event_slot {
    uint64_t ltime;
    struct rf_event *first; /* NULL: the slot is empty */
    uint32_t count;         /* events in the list */
};

/* The queries seen with one Lamport time. The slots are indexed like those of events. */
struct rf_query_slot {
    uint64_t ltime;
    uint32_t *ids;   /* the queries' ids, to detect duplicates */
    uint32_t count;  /* used entries of `ids` */
    size_t capacity; /* allocated entries of `ids` */
};

/* A conflict with a "rival", another node that has this node's name: query/conflict.c. The members
 * vote first. Without a majority, the two nodes compare their ages in a TCP ping. */
struct rf_name_conflict {
    bool is_voting;          /* the vote is in progress */
    struct rf_address rival; /* the rival's address */
    uint64_t ltime;          /* the Lamport time of the query that asks for the votes */
    uint32_t id;             /* the id of that query */
    uint64_t deadline_ns;    /* the end of the vote, or when to ask for the age; UINT64_MAX: none */
    uint32_t eligible_voters_count;
    uint32_t votes_for_us;
    uint32_t votes_for_others;
    uint64_t *voters; /* name hashes of the nodes that have voted; NULL unless `is_voting` */
    uint32_t voters_count;
    bool is_undecided;      /* the vote had no majority, so the older node keeps the name */
    bool is_asked;          /* the rival has sent its age, and asked for ours */
    bool is_younger;        /* this node is the younger one, according to the rival's ping */
    uint64_t ping_id;       /* the exchange of our TCP ping to the rival; 0: none */
    uint64_t ping_until_ns; /* when that ping times out */
    uint64_t sent_age_ms;   /* our age as sent in that ping; 0: the ping only checks liveness */
};

/* A query that this node originated. */
struct rf_own_query {
    uint64_t id; /* identifies the query to the driver; 0: unused slot */
    uint64_t ltime;
    uint32_t query_id;     /* identifies the query on the wire, together with `ltime` */
    uint64_t deadline_ns;  /* when the wait for responses ends */
    size_t expected_count; /* live nodes at the start; that many responses end the query */
    size_t answers_count;  /* responses received, not counting acks */
    int code;             /* the result for RF_OUTPUT_QUERY_DONE: 0 or an error; 1: still pending */
    uint64_t *responders; /* hash set of the responses and acks seen; 0: empty slot */
    size_t responders_capacity; /* a power of two, at least twice responders_count */
    size_t responders_count;
};

/* A query about the encryption keys that waits for the driver, with the fields needed to respond.
 */
struct rf_key_request {
    uint64_t id; /* identifies the request to the driver; 0: unused slot */
    uint64_t ltime;
    uint32_t query_id;         /* identifies the query on the wire, together with `ltime` */
    struct rf_address address; /* where the response goes */
    bool wants_fingerprints;   /* the response lists fingerprints instead of the keys */
    uint8_t relay_factor;      /* the number of other nodes that also relay the response */
    uint8_t source_size;       /* bytes in `source_node` */
    char source_node[RF_NAME_SIZE_MAX]; /* the name of the node that has asked, without a NUL */
};

/* The progress of this node's graceful leave. */
enum rf_leave_step {
    RF_LEAVE_NOT,       /* it is not leaving */
    RF_LEAVE_INTENT,    /* broadcasting the leave intent */
    RF_LEAVE_SWIM,      /* broadcasting the dead message */
    RF_LEAVE_PROPAGATE, /* still responding while the leave propagates */
    RF_LEAVE_DONE,
};

struct rf_serf {
    struct rf_swim *swim;
    struct rf_records out; /* the driver's queue of struct rf_output, from both layers */
    struct rf_serf_config config;
    uint64_t now_ns;   /* the time of the input that is being handled */
    bool is_in_input;  /* between rf_serf_begin and rf_serf_end */
    uint64_t start_ns; /* when this node started, which gives its age in a name conflict */

    /* The Lamport clocks. */
    uint64_t member_time; /* for intents */
    uint64_t event_time;
    uint64_t query_time;

    /* The members in any status, including this node. */
    struct rf_name_table members;          /* struct rf_member_entry, by name */
    struct rf_member_entry **members_list; /* the same entries in an array, in no order */
    size_t members_capacity;               /* allocated entries of `members_list` */
    struct rf_list recent_members;         /* the entries that are not `is_old` */
    /* The other entries. A push/pull has room for only some, and takes them in this order. */
    struct rf_list old_members;

    size_t old_count;        /* entries in `old_members` */
    size_t status_counts[5]; /* the number of members, indexed by enum rf_serf_status */

    bool has_exchanged; /* a push/pull with another node has been merged */

    /* The nodes that the snapshot file lists, and that are not members again yet. */
    struct rf_previous_nodes previous;
    size_t previous_next;       /* the next index in `previous` for rf_serf_rejoin_pick */
    uint64_t previous_until_ns; /* `previous` is discarded then, unless this node is alone */

    struct rf_name_table intents; /* struct rf_intent, by member name: member/recent.c */

    /* The events and queries that have been seen. */
    struct rf_event_slot *event_slots; /* RF_SERF_EVENT_SLOTS; NULL before the first event */
    size_t event_bytes;                /* the memory that the events in the slots take */
    /* Events with an earlier Lamport time were evicted, or seen before a restart. They are ignored.
     */
    uint64_t event_time_min;

    uint64_t query_time_min; /* earlier queries were seen before a restart, and are ignored */
    struct rf_query_slot *query_slots; /* RF_SERF_EVENT_SLOTS; NULL before the first query */

    /* Leaving. A "force-leave" broadcasts a leave intent on behalf of another member. */
    enum rf_leave_step leave_step;
    int leave_code;                /* 0, or -EHOSTUNREACH if no member has confirmed our leave */
    uint64_t leave_at_ns;          /* when `leave_step` ends; UINT64_MAX: no timer runs */
    uint64_t force_leave_until_ns; /* the force-leave's timeout; UINT64_MAX: none in progress */
    bool force_leave_timed_out;    /* the last force-leave was not broadcast in time */

    /* Timers. */
    uint64_t intent_at_ns; /* retry of our own intent after a failed allocation, or UINT64_MAX */
    uint64_t resync_at_ns; /* when to resync members with the SWIM node table, or UINT64_MAX */
    uint64_t reap_at_ns;
    uint64_t reconnect_at_ns;       /* the next attempt to reach a failed member */
    uint64_t conflict_notice_at_ns; /* the earliest time of the next notice about a name conflict */
    uint64_t limits_at_ns;          /* the next check for messages that limits have dropped */
    uint64_t limits_seen[4];        /* the drop count of each limit at the last check: time.c */

    /* This node's name. */
    struct rf_name_conflict conflict;

    /* A "preview" is a push/pull that gets a peer's members without announcing this node. */
    bool previews_joins;
    bool is_hidden;                /* this node only previews the cluster, until rf_serf_show */
    bool is_waiting;               /* another node holds our name: query/name_wait.c */
    struct rf_address name_holder; /* the address of the node that holds our name */
    struct rf_address lost_to;     /* the rival that has won the last vote */
    uint64_t waiting_since_ns;     /* when `is_waiting` was set */
    uint64_t announce_at_ns; /* when we next claim our name at the registries; UINT64_MAX: never */
    uint64_t announce_until_ns; /* when those claims end, once we have the name */

    /* Queries. */
    struct rf_own_query own_queries[RF_SERF_OWN_QUERIES_MAX];
    uint64_t own_query_id;   /* the last rf_own_query.id that was used */
    const char *key_refusal; /* why key queries fail, except for fingerprints; NULL: they do not */
    uint64_t key_time_min;   /* key changes with an earlier Lamport time may be replays, and fail */
    struct rf_key_request key_requests[RF_SERF_KEY_REQUESTS_MAX];
    uint64_t key_request_id; /* the last rf_key_request.id that was used */

    uint64_t join_id; /* the last id that was given to a join */
    uint8_t *reply;   /* the reply to the last incoming stream, or NULL; the next input frees it */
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
/* Begins to wait for our name, unless this node already waits. */
void rf_serf_wait_for_name(struct rf_serf *serf);
/* Postpones `announce_until_ns`. It does not restart announcements that have ended. */
void rf_serf_keep_announcing(struct rf_serf *serf);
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
[[nodiscard]] int rf_serf_respond(struct rf_serf *serf, const struct rf_serf_query *query,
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
