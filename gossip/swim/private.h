/* SPDX-License-Identifier: MIT
 *
 * private.h - internals of the SWIM state machine.
 *
 * Declarations are grouped by file, lowest layer first. A file calls only those listed before it.
 */
#ifndef RF_GOSSIP_SWIM_PRIVATE_H
#define RF_GOSSIP_SWIM_PRIVATE_H

#include "gossip/swim/swim.h"
#include "gossip/table/probe_schedule.h"
#include "gossip/table/recent_senders.h"
#include "gossip/table/suspects.h"

enum {
    RF_SWIM_RELAYS_MAX = 512,       /* indirect pings in flight: 3 helpers per probe, 500 ms each */
    RF_SWIM_MORE_PROBES_MAX = 128,  /* besides the regular probe; each lasts about a second */
    RF_SWIM_TRANSMITS_MIN = 12,     /* for broadcasts that nothing waits for: send/packets.c */
    RF_SWIM_REVERSE_SYNCS_MAX = 3,  /* push/pulls with unknown peers that ping us: send/reply.c */
    RF_SWIM_CLAIMS_MAX = 256,       /* name claims, queued or being verified */
    RF_SWIM_CLAIM_STREAMS_MAX = 24, /* streams in flight for them; two per claim */
    RF_SWIM_OLD_ADDRESSES_MAX = 4,  /* former addresses of this node that are remembered */
    RF_SWIM_ISOLATION_TARGETS_MAX = 16, /* nodes pinged in one isolation check: isolation.c */
    /* Incarnations count refutations and updates, so legitimate values stay far below 2^31. Above
     * that only small steps are accepted, which keeps a node's incarnation from being exhausted. */
    RF_SWIM_INCARNATION_STEP_MAX = 1024,
    /* Fits the largest message that is not a broadcast: an indirectPing with three names. */
    RF_SWIM_MESSAGE_SIZE_MAX = 1280,
    /* A member counts as certainly alive for this many probe intervals after its last packet. */
    RF_SWIM_RECENT_INTERVALS = 3,
};

#define RF_SWIM_INCARNATION_TRUSTED (UINT32_C(1) << 31)

/* A probe in progress. */
struct rf_swim_probe {
    bool is_active;
    bool is_recheck;   /* a recheck of a node that refused the TCP ping of an earlier probe */
    bool is_extra;     /* started because another probe failed */
    bool has_tcp_ping; /* the TCP ping was sent */
    bool is_indirect;  /* indirect pings were sent */
    bool tcp_acked;
    bool is_refused;      /* the TCP ping got ECONNREFUSED */
    struct rf_node *node; /* stays in the table during the probe */
    uint32_t seq_no;
    uint32_t incarnation; /* of the node at the start */
    uint64_t tcp_ping_ns; /* when to send the TCP ping */
    uint64_t timeout_ns;  /* when the direct ack is overdue and indirect pings are sent */
    uint64_t refused_ns;
    uint64_t expiry_ns; /* when the probe ends without an ack; a refusal can make it earlier */
    uint32_t nacks_expected;
    uint32_t nacks_needed; /* nacks expected from helpers that are recent senders */
    uint32_t nacks;
    uint64_t exchange_id; /* of the TCP ping; 0: none */
};

struct rf_swim_claim; /* private to claim.c */

/* A node pinged in an isolation check. */
struct rf_swim_isolation_target {
    struct rf_address address;
    uint64_t exchange_id; /* of the TCP ping; 0: none */
    bool is_registry;
    bool has_answered;
};

/* State of a change of this node's address: move.c. */
struct rf_swim_move {
    /* ring buffer of former addresses */
    struct rf_address old_addresses[RF_SWIM_OLD_ADDRESSES_MAX];
    uint32_t count;       /* of moves */
    uint32_t incarnation; /* last incarnation at a former address */
    uint32_t rounds_left; /* gossip rounds until the new address is announced; 0: it was */
};

/* Acknowledgements of this node's leave: leave_ack.c. Zeroed until it leaves. */
struct rf_swim_leave_ack {
    uint32_t seq_no; /* shared by all its pings */
    uint32_t pings;
    uint32_t acks;
    uint32_t passes; /* completed passes over the node list */
    size_t visited;  /* nodes visited in this pass */
    size_t next;     /* next index in the node list */
    uint64_t round_at_ns;
    uint64_t recent_since_ns; /* a packet after this time shows that we are not isolated */
    uint8_t intent[RF_SWIM_INTENT_SIZE_MAX];
    size_t intent_size;
};

/* A node that waits for this node's name: handover.c. */
struct rf_swim_successor {
    uint64_t until_ns; /* it counts as waiting until then */
    struct rf_address address;
    size_t meta_size;
    uint8_t meta[RF_META_SIZE_MAX];
};

/* Isolation detection: isolation.c. */
struct rf_swim_isolation {
    struct rf_gossip_isolation mode;
    uint64_t monitor_at_ns; /* next check while monitoring */
    uint64_t wanted_ns; /* a node that refused a connection may be declared dead then; 0: none */
    uint64_t since_ns;  /* when the node became isolated; 0: it is not */
    uint64_t reached_until_ns; /* peers responded, so no check is needed before this time */
    struct rf_swim_isolation_target targets[RF_SWIM_ISOLATION_TARGETS_MAX];
    size_t targets_count;   /* 0: no check is in progress */
    uint32_t first_seq_no;  /* of the ping to targets[0]; the others are consecutive */
    uint64_t streams_at_ns; /* when to ping silent targets over TCP; UINT64_MAX: done */
    uint64_t end_ns;
};

/* A ping sent on behalf of another node. */
struct rf_swim_relay {
    uint32_t seq_no;           /* ours */
    uint32_t requester_seq_no; /* the requester's */
    struct rf_address requester;
    uint64_t deadline_ns;
    bool nack;
    bool is_open; /* no ack yet */
};

/* The first fields are shared. Each later group is modified only by the files named above it, and
 * by swim.c, which initializes everything. */
struct rf_swim {
    struct rf_swim_config config; /* name and meta are NULL: use `self` */
    struct rf_random random;
    struct rf_node_table nodes;
    struct rf_node *self;
    struct rf_suspects suspects;
    struct rf_broadcast_queue queue;
    uint32_t seq_no;      /* last one used */
    uint32_t incarnation; /* last one used */
    bool is_leaving;
    bool has_news;            /* a node changed since the last push/pulls that replaced gossip */
    bool needs_own_broadcast; /* our latest alive or leave message could not be queued */
    uint32_t died;            /* members declared dead in this probe interval, by any node */
    uint64_t seen_ns;         /* time of the last input */
    struct rf_address outbound_peer; /* during a merge: the peer that we connected to, else empty */
    struct rf_records *out;          /* struct rf_output; owned by the Serf layer */
    struct rf_swim_stats stats;

    /* events.c */
    struct rf_records events; /* struct rf_swim_event */

    /* swim.c, send/reply.c */
    bool has_packet;     /* the driver calls rf_swim_packet_begin */
    size_t packet_left;  /* reply bytes that an unknown peer may still get for this packet */
    bool is_misdirected; /* this packet began with a ping for another node */
    bool has_acked;      /* this packet has had its one full reply */
    uint32_t reverse_syncs_left; /* remaining push/pulls with unknown peers */
    uint64_t reverse_sync_at_ns; /* earliest time of the next one */

    /* send/packets.c */
    struct rf_broadcast_queue user_queues[RF_SWIM_USER_QUEUES];
    size_t user_members_count; /* n in the user queues' transmit limit; set by the Serf layer */
    uint64_t gossip_at_ns;

    /* move.c, merge.c */
    struct rf_swim_move move;

    /* send/exchange.c */
    struct rf_swim_exchange exchanges[RF_SWIM_EXCHANGES_MAX];
    size_t exchanges_count;
    uint64_t exchange_id; /* last one used */

    /* send/catch_up.c */
    uint64_t catch_up_at_ns;    /* next push/pull of the series; UINT64_MAX: no series */
    uint32_t catch_up_step;     /* push/pulls so far in this series */
    size_t catch_up_nodes;      /* node count at the last one */
    uint32_t catch_up_rechecks; /* further push/pulls owed because node counts differed */

    /* node.c */
    uint32_t awareness;

    /* probe/ */
    struct rf_swim_probe probe;
    struct rf_swim_probe more_probes[RF_SWIM_MORE_PROBES_MAX]; /* rechecks and extra probes */
    size_t more_probes_end;                                    /* one past the last active slot */
    uint64_t probe_at_ns;
    struct rf_probe_schedule schedule;
    uint64_t clock_offset_ns; /* wall clock minus monotonic time, modulo 2^64 */
    uint64_t round;           /* probe round in which dead nodes were last purged */
    uint64_t probe_phase;     /* random offset of this node's probe within the interval */
    uint32_t extra_ended;     /* extra probes completed in this interval */
    uint32_t extra_failed;
    size_t extra_next;              /* list index at which the search for an extra target resumes */
    uint64_t mass_failure_until_ns; /* until then, a mass failure is assumed */
    struct rf_recent_senders recent_senders;
    struct rf_address peer_registry; /* another registry to use as an additional helper, or empty */
    uint64_t peer_registry_at_ns;    /* when to choose another one */
    struct rf_swim_relay *relays; /* ring buffer in seq_no and deadline order; lazily allocated */
    size_t relays_first;
    size_t relays_count;
    uint64_t named_ns; /* when we were last pinged by name; 0: never */

    /* claim.c */
    struct rf_swim_claim *claims[RF_SWIM_CLAIMS_MAX]; /* owned; oldest first */
    size_t claims_count;
    uint64_t rival_gone_ns; /* when a rival for our name was last found gone; 0: never */

    /* rules.c */
    uint64_t verify_at_ns; /* rate limit for verifying an out-of-range incarnation */
    size_t accused_next;   /* next suspect whose suspicion is rebroadcast */

    /* merge.c, wildcard.c, time.c */
    uint64_t push_pull_at_ns;
    uint64_t leave_deadline_ns; /* UINT64_MAX: not waiting */
    bool has_gossiped_leave;    /* the leave message has reached its transmit limit */
    struct rf_address
        inbound_peer;       /* during a merge: the peer that connected; its port is ephemeral */
    uint32_t inbound_scans; /* scans of the node table to identify it: wildcard.c */

    /* handover.c */
    struct rf_swim_successor successor;

    /* leave_ack.c */
    struct rf_swim_leave_ack leave_ack;

    /* isolation.c, probe/probe.c */
    struct rf_swim_isolation isolation;
};

/* Returns true once per input. An input that repeats a message about one node must not cause a
 * packet or an output for each repetition. */
static inline bool rf_swim_is_first(uint64_t *last_ns, uint64_t now_ns)
{
    bool is_first = *last_ns != now_ns;
    *last_ns = now_ns;
    return is_first;
}

/* Returns the time `intervals` probe intervals ago. */
static inline uint64_t rf_swim_intervals_ago_ns(const struct rf_swim *swim, uint64_t now_ns,
                                                uint64_t intervals)
{
    uint64_t past_ns = intervals * swim->config.probe_interval_ns;
    return now_ns > past_ns ? now_ns - past_ns : 0;
}

/* events.c */
/* Queues an event for the Serf layer. On failure returns false, and RF_SWIM_EVENT_LOST follows. */
bool rf_swim_emit(struct rf_swim *swim, const struct rf_swim_event *event);
void rf_swim_emit_node(struct rf_swim *swim, enum rf_swim_event_type type,
                       const struct rf_node *node);
void rf_swim_notice(struct rf_swim *swim, enum rf_notice notice, const struct rf_node *node,
                    const char *text);

/* move.c */
/* Broadcasts a leave from the former address, and later the new address. */
void rf_swim_move_announce(struct rf_swim *swim);
bool rf_swim_was_at(const struct rf_swim *swim, const struct rf_address *address);
/* the leave from the former address */
struct rf_message rf_swim_move_message(const struct rf_swim *swim);
/* Returns true if a message about this node with that incarnation shows that its sender missed the
 * move, and no announcement is in progress. */
bool rf_swim_move_is_missed(const struct rf_swim *swim, uint32_t incarnation);
void rf_swim_move_round(struct rf_swim *swim); /* call at the start of each gossip round */

/* send/broadcasts.c */
void rf_swim_queue_broadcast(struct rf_swim *swim, const struct rf_node *node,
                             const struct rf_message *message, enum rf_broadcast_notice notice);
void rf_swim_queue_alive(struct rf_swim *swim, const struct rf_node *node);
void rf_swim_queue_dead(struct rf_swim *swim, const struct rf_node *node, struct rf_slice from);
/* Requeues our own broadcast after a failed allocation. Called once per gossip interval. */
void rf_swim_retry_own_broadcast(struct rf_swim *swim);
/* Returns an alive message that borrows from `node`. */
struct rf_message rf_swim_alive_message(const struct rf_node *node);
/* Returns a dead message that borrows from `node`. `from` is its own name for a leave. */
struct rf_message rf_swim_dead_message(const struct rf_node *node, struct rf_slice from);
/* Our suspect message about `node`, and whether we are one of its counted accusers. */
struct rf_message rf_swim_accusation(const struct rf_swim *swim, const struct rf_node *node);
bool rf_swim_is_accuser(const struct rf_swim *swim, const struct rf_node *node);

/* send/packets.c */
void rf_swim_send(struct rf_swim *swim, const struct rf_address *to,
                  const struct rf_message *message); /* piggybacks broadcasts */
/* Sends without piggybacking. Returns false, and sends nothing, if it exceeds `size_max`. */
bool rf_swim_send_bounded(struct rf_swim *swim, const struct rf_address *to,
                          const struct rf_message *message, size_t size_max, size_t *ret_size);
void rf_swim_send_together(struct rf_swim *swim, const struct rf_node *to,
                           const struct rf_message *messages, size_t count);
void rf_swim_gossip_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_gossip_deadline_ns(const struct rf_swim *swim); /* UINT64_MAX: nothing to send */

/* send/exchange.c: outgoing streams; see also swim.h */
/* Removes an exchange and copies it to the optional `ret_exchange`. Returns false if the id is
 * unknown. */
bool rf_swim_exchange_take(struct rf_swim *swim, uint64_t exchange_id,
                           struct rf_swim_exchange *ret_exchange);
uint64_t rf_swim_exchange_open(struct rf_swim *swim, const struct rf_swim_exchange *exchange);
void rf_swim_exchanges_tick(struct rf_swim *swim, uint64_t now_ns); /* expires overdue pings */
void rf_swim_exchanges_shift(struct rf_swim *swim, uint64_t pause_ns);
uint64_t rf_swim_exchanges_deadline_ns(const struct rf_swim *swim);

/* send/ping.c */
struct rf_ping rf_swim_make_ping(const struct rf_swim *swim, uint32_t seq_no, struct rf_slice node);
/* Ping `name` over a stream, or in a packet without piggybacking. The first returns the exchange
 * id, or 0 if too many are in flight. */
uint64_t rf_swim_ping_by_tcp(struct rf_swim *swim, const struct rf_address *address,
                             struct rf_slice name, uint32_t seq_no, uint64_t deadline_ns);
void rf_swim_ping_direct(struct rf_swim *swim, const struct rf_address *address,
                         struct rf_slice name, uint32_t seq_no);

/* send/catch_up.c */
/* Starts a series of early push/pulls with random nodes, for example after a join: about 1, 3 and 7
 * s from now, scaled to a push/pull interval of 30 s. `is_at_once` adds one now. Does nothing while
 * a series is running. */
void rf_swim_catch_up(struct rf_swim *swim, uint64_t now_ns, bool is_at_once);
void rf_swim_catch_up_mismatch(struct rf_swim *swim); /* a peer reported a different node count */
void rf_swim_catch_up_tick(struct rf_swim *swim, uint64_t now_ns);

/* send/reply.c: limits on the destination and size of replies */
/* Returns true if a node in any state has that address, in mapped or unmapped form. */
bool rf_swim_is_member_address(const struct rf_swim *swim, const struct rf_address *address);
void rf_swim_answer(struct rf_swim *swim, const struct rf_address *from,
                    const struct rf_address *claimed, const struct rf_message *message);
void rf_swim_reverse_sync(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from);

/* send/suspect_notify.c */
void rf_swim_notify_suspects(struct rf_swim *swim); /* once per probe interval */
void rf_swim_answer_accuser(struct rf_swim *swim, uint64_t now_ns, struct rf_slice accuser);

/* probe/slots.c: the probes in progress */
/* Returns an upper bound on the indexes of active probes. Index 0 is the regular probe. */
size_t rf_swim_probes_end(const struct rf_swim *swim);
struct rf_swim_probe *rf_swim_probe_at(struct rf_swim *swim, size_t i);
struct rf_swim_probe *rf_swim_probe_find(struct rf_swim *swim, uint32_t seq_no); /* NULL: none */
/* Returns a free slot, or NULL. The caller starts the probe. */
struct rf_swim_probe *rf_swim_probe_slot(struct rf_swim *swim);
void rf_swim_probe_end(struct rf_swim *swim, struct rf_swim_probe *probe);
void rf_swim_probe_abandon(struct rf_swim *swim, const struct rf_node *node);

/* node.c */
/* Returns true if we acknowledge pings for `name`: it is empty or ours. */
bool rf_swim_answers_to(const struct rf_swim *swim, struct rf_slice name);
void rf_swim_awareness_add(struct rf_swim *swim, int64_t add);
/* Broadcasts an alive message with an incarnation above `accused`. */
void rf_swim_raise_incarnation(struct rf_swim *swim, uint32_t accused);
void rf_swim_refute(struct rf_swim *swim, uint32_t accused); /* the same, counted as a refutation */
/* Applies an alive message to `node`. The caller has validated it. */
void rf_swim_accept(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                    const struct rf_alive *alive);
void rf_swim_purge(struct rf_swim *swim, uint64_t now_ns);

/* wildcard.c */
/* The state being merged lists that node as alive. `was_live`: it was already alive. */
void rf_swim_wildcard_merged(struct rf_swim *swim, struct rf_slice name, bool was_live);
void rf_swim_wildcard_pinged(struct rf_swim *swim, const struct rf_address *from,
                             struct rf_slice source_node);

/* leave_ack.c */
/* `intent`: see rf_swim_leave. */
void rf_swim_leave_ack_begin(struct rf_swim *swim, uint64_t now_ns, struct rf_slice intent);
void rf_swim_leave_ack_tick(struct rf_swim *swim, uint64_t now_ns);
void rf_swim_leave_ack_received(struct rf_swim *swim, uint32_t seq_no);
bool rf_swim_leave_ack_is_over(const struct rf_swim *swim, uint64_t now_ns);
/* also true if there are no peers */
bool rf_swim_leave_ack_is_confirmed(const struct rf_swim *swim);

/* handover.c */
void rf_swim_on_successor(struct rf_swim *swim, uint64_t now_ns, const struct rf_ping *ping);
void rf_swim_hand_over(struct rf_swim *swim,
                       struct rf_slice intent); /* `intent`: see rf_swim_leave */

/* claim.c */
/* `alive` claims the name of `node`, possibly ours, for another address. Starts to verify it. */
void rf_swim_claim(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                   const struct rf_alive *alive);
void rf_swim_claims_acked(struct rf_swim *swim, uint32_t seq_no);
/* Reports the result of a TCP ping; 0: acknowledged. Ignored unless it belongs to a claim. */
void rf_swim_claims_tcp_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code);
void rf_swim_claims_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_claims_deadline_ns(const struct rf_swim *swim);
void rf_swim_claims_shift(struct rf_swim *swim, uint64_t pause_ns);

/* Returns true if a suspect may be declared dead at `at_ns`; false while this node may be
 * isolated. */
static inline bool rf_swim_is_reached(const struct rf_swim *swim, uint64_t at_ns)
{
    return !swim->isolation.mode.holds_failures || at_ns <= swim->isolation.reached_until_ns;
}

/* rules.c: state transitions for alive, suspect and dead messages */
void rf_swim_alive(struct rf_swim *swim, uint64_t now_ns, const struct rf_alive *alive,
                   bool is_bootstrap);
void rf_swim_suspect(struct rf_swim *swim, uint64_t now_ns, const struct rf_suspect *suspect);
/* Rebroadcasts some of our suspicions, which may have reached only dead nodes. */
void rf_swim_accuse_again(struct rf_swim *swim);
void rf_swim_dead(struct rf_swim *swim, uint64_t now_ns, const struct rf_dead *dead);
void rf_swim_notify_one_dead(struct rf_swim *swim, uint64_t now_ns);
void rf_swim_suspicions_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_suspicions_deadline_ns(const struct rf_swim *swim);

/* merge.c: push/pull, leaving and updating */
void rf_swim_sync_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_sync_deadline_ns(const struct rf_swim *swim);

/* isolation.c */
void rf_swim_isolation_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_isolation_deadline_ns(const struct rf_swim *swim);
void rf_swim_isolation_shift(struct rf_swim *swim, uint64_t pause_ns); /* after a local pause */
void rf_swim_isolation_exchanged(struct rf_swim *swim, uint64_t now_ns,
                                 const struct rf_address *peer);
void rf_swim_isolation_acked(struct rf_swim *swim, uint32_t seq_no);
/* Reports the result of a TCP ping; 0: acknowledged. Ignored unless it belongs to a check. */
void rf_swim_isolation_tcp_done(struct rf_swim *swim, uint64_t exchange_id, int code);

/* probe/helpers.c */
/* Chooses the members that ping `target` on our behalf, and returns their number. The first
 * *ret_recent of them are recent senders. */
size_t rf_swim_choose_helpers(struct rf_swim *swim, uint64_t now_ns, const struct rf_node *target,
                              struct rf_node *helpers[RF_SWIM_GOSSIP_NODES_MAX + 1],
                              uint32_t *ret_recent);
/* Returns true if no member has sent a packet for 10 probe intervals. */
bool rf_swim_all_peers_silent(const struct rf_swim *swim, uint64_t now_ns);

/* probe/relay.c */
void rf_swim_on_ping(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                     const struct rf_ping *ping);
void rf_swim_on_indirect_ping(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                              const struct rf_indirect_ping *indirect_ping);
/* Forwards the ack of an indirect ping to its requester. Returns false if `seq_no` is not a
 * relay. */
bool rf_swim_relay_acked(struct rf_swim *swim, uint32_t seq_no);
void rf_swim_relays_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_relays_deadline_ns(const struct rf_swim *swim);

/* probe/probe.c */
/* After a local pause: extends the regular probe and cancels the others, whose refusals are
 * stale. */
void rf_swim_probe_shift(struct rf_swim *swim, uint64_t pause_ns);
uint64_t rf_swim_next_probe_ns(const struct rf_swim *swim, uint64_t now_ns); /* after `now_ns` */
void rf_swim_probe_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_probe_deadline_ns(const struct rf_swim *swim);
/* Returns the next probe target, or NULL. Purges dead nodes when a probe round ends. */
struct rf_node *rf_swim_probe_target(struct rf_swim *swim, uint64_t now_ns);
bool rf_swim_probe_acked(struct rf_swim *swim, const struct rf_ack *ack);
void rf_swim_on_nack(struct rf_swim *swim, uint64_t now_ns, const struct rf_nack *nack);
/* The TCP ping of that exchange was acknowledged. */
void rf_swim_ping_acked(struct rf_swim *swim, uint64_t exchange_id, uint32_t seq_no);

/* The TCP ping of that exchange got ECONNREFUSED. */
void rf_swim_ping_refused(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id);

#endif
