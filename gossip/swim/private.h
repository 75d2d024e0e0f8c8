/* SPDX-License-Identifier: MIT
 *
 * private.h - what the files of the SWIM machine share. Not for others.
 *
 * The files are listed from the ground up: each calls only those that stand before it.
 */
#ifndef RF_GOSSIP_SWIM_PRIVATE_H
#define RF_GOSSIP_SWIM_PRIVATE_H

#include "gossip/swim/swim.h"
#include "gossip/table/probe_schedule.h"
#include "gossip/table/recent_senders.h"
#include "gossip/table/suspects.h"

enum {
    RF_SWIM_RELAYS_MAX = 512,      /* indirect pings in flight: 3 helpers a probe, 500 ms each */
    RF_SWIM_MORE_PROBES_MAX = 128, /* beside the regular one, each for a second or so */
    RF_SWIM_TRANSMITS_MIN = 12,    /* of news whose end the node does not wait for: send/spread.c */
    RF_SWIM_REVERSE_SYNCS_MAX = 3, /* push/pulls with strangers that ping us: send/answer.c */
    RF_SWIM_CLAIMS_MAX = 8, /* names about which is found out whose they are; two streams each */
    RF_SWIM_OLD_ADDRESSES_MAX = 4,      /* own addresses of before that are remembered */
    RF_SWIM_ISOLATION_TARGETS_MAX = 16, /* nodes called in a call round: cutoff.c */
    /*
     * Incarnations count refutations and updates, so honest ones stay far below 2^31. Above it only
     * small steps are believed: otherwise one forged message could take a node to the end of 32
     * bits, where it can no longer refute anything.
     */
    RF_SWIM_INCARNATION_STEP_MAX = 1024,
    /* Enough for the largest message that is not a broadcast: an indirectPing with three names. */
    RF_SWIM_MESSAGE_SIZE_MAX = 1280,
    /* Probe intervals in which a member that was heard is taken for alive. */
    RF_SWIM_RECENT_INTERVALS = 3,
};

#define RF_SWIM_INCARNATION_TRUSTED (UINT32_C(1) << 31)

/* A probe in progress. */
struct rf_swim_probe {
    bool is_active;
    bool is_recheck;   /* a second look at a node that refused the TCP ping of a probe before */
    bool is_extra;     /* begun because another probe failed */
    bool has_tcp_ping; /* the TCP ping was sent */
    bool is_indirect;  /* helpers were asked */
    bool tcp_acked;
    bool is_refused;      /* the TCP ping: nobody listens there */
    struct rf_node *node; /* stays in the table while the probe lasts */
    uint32_t seq_no;
    uint32_t incarnation; /* of the node at the start */
    uint64_t tcp_ping_ns; /* the moment of the TCP ping */
    uint64_t timeout_ns;  /* the moment when the direct ack is late, and helpers are asked */
    uint64_t refused_ns;
    uint64_t expiry_ns; /* start + P, or earlier after a refusal */
    uint32_t nacks_expected;
    uint32_t nacks_needed; /* of them from helpers that were heard a moment before */
    uint32_t nacks;
    uint64_t exchange_id; /* of the TCP ping; 0: none */
};

struct rf_swim_claim; /* private to claim.c */

/* A node that was called in a call round. */
struct rf_swim_isolation_target {
    struct rf_address address;
    uint64_t exchange_id; /* of the TCP ping; 0: none */
    bool is_registry;
    bool has_answered;
};

/* This node has got another address: move.c. */
struct rf_swim_move {
    struct rf_address old_addresses[RF_SWIM_OLD_ADDRESSES_MAX]; /* where it was; a ring */
    uint32_t count;                                             /* of moves */
    uint32_t incarnation; /* the last one at a former address */
    uint32_t rounds_left; /* of gossip, until others are told of the new address; 0: they were */
};

/* Who has heard that this node leaves: farewell.c. Zeroed: it does not. */
struct rf_swim_leave_ack {
    uint32_t seq_no; /* of all its pings */
    uint32_t pings;
    uint32_t acks;
    uint32_t passes; /* through all nodes that are over */
    size_t visited;  /* nodes in this turn */
    size_t next;     /* where in the list of nodes it goes on */
    uint64_t round_at_ns;
    uint64_t recent_since_ns; /* who was heard after it shows that this node is not cut off */
    uint8_t intent[RF_SWIM_INTENT_SIZE_MAX];
    size_t intent_size;
};

/* Whether this node is cut off: cutoff.c. */
struct rf_swim_isolation {
    uint64_t since_ns;         /* cut off since then; 0: it is not */
    uint64_t reached_until_ns; /* others have answered: no call round is needed before */
    struct rf_swim_isolation_target targets[RF_SWIM_ISOLATION_TARGETS_MAX];
    size_t targets_count;   /* 0: no call round is under way */
    uint32_t first_seq_no;  /* of the ping to calls[0]; the others follow */
    uint64_t streams_at_ns; /* those that are silent are called by TCP; UINT64_MAX: they were */
    uint64_t end_ns;
};

/* A ping that we sent on behalf of another node. */
struct rf_swim_relay {
    uint32_t seq_no;           /* ours */
    uint32_t requester_seq_no; /* the requester's */
    struct rf_address requester;
    uint64_t deadline_ns;
    bool nack;
    bool is_open; /* no ack yet */
};

/*
 * The first fields are for all files. Each of the others is changed only by the files that are
 * named above it, and by swim.c, which starts them all.
 */
struct rf_swim {
    struct rf_swim_config config; /* name and meta point nowhere: see `self` */
    struct rf_random random;
    struct rf_node_table nodes;
    struct rf_node *self;
    struct rf_leased_table leased_table;
    struct rf_suspects suspects;
    struct rf_broadcast_queue queue;
    struct rf_broadcast_queue leased_queue;
    uint32_t seq_no;      /* last one used */
    uint32_t incarnation; /* last one used */
    bool is_leaving;
    bool needs_own_broadcast; /* our last alive, or that we leave, could not be queued */
    uint32_t died;            /* members in this interval, by whatever word */
    uint64_t seen_ns;         /* of the last input */
    struct rf_address
        outbound_peer;      /* whom we called and whose state is being merged; else no ip */
    struct rf_records *out; /* struct rf_output; the layer above has it */
    struct rf_swim_stats stats;

    /* events.c */
    struct rf_records events; /* struct rf_swim_event */

    /* swim.c, send/answer.c */
    bool has_packet;    /* the driver tells where packets begin */
    size_t packet_left; /* of the packet being handled: bytes that a stranger may still get */
    bool has_acked;     /* of it: a member has its ack, and gets no more than a stranger now */
    uint32_t reverse_syncs_left; /* of a node that may have been restarted */
    uint64_t reverse_sync_at_ns; /* not before is a stranger called back */

    /* send/spread.c */
    struct rf_broadcast_queue user_queues[RF_SWIM_USER_QUEUES];
    size_t user_members_count; /* n of the user queues' transmit limit, kept by the layer above */
    uint64_t gossip_at_ns;

    /* move.c, merge.c */
    struct rf_swim_move move;

    /* send/exchange.c */
    struct rf_swim_exchange exchanges[RF_SWIM_EXCHANGES_MAX];
    size_t exchanges_count;
    uint64_t exchange_id; /* last one used */

    /* send/catch_up.c */
    uint64_t catch_up_at_ns;    /* the next push/pull of the series; UINT64_MAX: there is none */
    uint32_t catch_up_step;     /* push/pulls of the series so far */
    size_t catch_up_nodes;      /* known at the last of them */
    uint32_t catch_up_rechecks; /* push/pulls that are to follow, since one met another number */

    /* node.c */
    uint32_t awareness;

    /* probe/ */
    struct rf_swim_probe probe;
    struct rf_swim_probe more_probes[RF_SWIM_MORE_PROBES_MAX]; /* second looks and extra ones */
    size_t more_probes_end; /* behind the last of them that is active */
    uint64_t probe_at_ns;
    struct rf_probe_schedule schedule;
    uint64_t clock_offset_ns; /* from our time to the wall clock, modulo 2^64 */
    uint64_t round;           /* of turns, in which nodes were forgotten last */
    uint64_t probe_phase;     /* at random: when in an interval this node takes its turn */
    uint32_t extra_ended;     /* extra probes in this interval */
    uint32_t extra_failed;
    size_t extra_next; /* where in the list of nodes the search for an extra one goes on */
    uint64_t mass_failure_until_ns; /* many have died lately: members at random may be dead too */
    struct rf_recent_senders recent_senders;
    struct rf_address
        peer_registry; /* another registry, which is asked too if a probe fails; or no ip */
    uint64_t peer_registry_at_ns; /* when another one is chosen */
    struct rf_swim_relay *relays; /* a ring by seq_no and deadline; NULL before the first */
    size_t relays_first;
    size_t relays_count;
    uint64_t named_ns; /* when a node pinged us by our name last; 0: never */

    /* claim.c */
    struct rf_swim_claim *claims; /* RF_SWIM_CLAIMS_MAX; NULL before the first */
    uint64_t rival_gone_ns;       /* when no other node was found that has our name; 0: never */

    /* rules.c */
    uint64_t verify_at_ns; /* not before is a node called of which somebody says absurd things */
    size_t accused_next;   /* which of them is accused again next */

    /* merge.c, wildcard.c */
    uint64_t push_pull_at_ns;
    uint64_t leave_deadline_ns; /* UINT64_MAX: not waiting */
    bool has_gossiped_leave;    /* as often as gossip repeats it */
    struct rf_address
        inbound_peer;       /* who has called us and tells its state; its port says nothing */
    uint32_t inbound_scans; /* through all nodes, for whom that is: wildcard.c */

    /* farewell.c */
    struct rf_swim_leave_ack leave_ack;

    /* cutoff.c */
    struct rf_swim_isolation isolation;
};

/* Whether this is the first time in an input: what says the same of a node a million times makes
 * neither a million packets, to wherever that node is said to be, nor as many outputs. */
static inline bool rf_swim_is_first(uint64_t *last_ns, uint64_t now_ns)
{
    bool is_first = *last_ns != now_ns;
    *last_ns = now_ns;
    return is_first;
}

/* The moment so many probe intervals ago: members may have been heard since. */
static inline uint64_t rf_swim_intervals_ago_ns(const struct rf_swim *swim, uint64_t now_ns,
                                                uint64_t intervals)
{
    uint64_t past_ns = intervals * swim->config.probe_interval_ns;
    return now_ns > past_ns ? now_ns - past_ns : 0;
}

/* Of a node that is a registry itself: whether `node` is one too. */
static inline bool rf_swim_is_registry(const struct rf_swim *swim, const struct rf_node *node)
{
    return swim->config.is_registry(rf_slice(swim->self->meta, swim->self->meta_size),
                                    rf_slice(node->meta, node->meta_size));
}

/* events.c */
/* Tells the machine above. False: it is lost, which RF_SWIM_EVENT_LOST tells. */
bool rf_swim_emit(struct rf_swim *swim, const struct rf_swim_event *event);
void rf_swim_emit_node(struct rf_swim *swim, enum rf_swim_event_type type,
                       const struct rf_node *node);
void rf_swim_notice(struct rf_swim *swim, enum rf_notice notice, const struct rf_node *node,
                    const char *text);

/* move.c */
/* Tells others that this node has left its former address, and then where it is. */
void rf_swim_move_announce(struct rf_swim *swim);
bool rf_swim_was_at(const struct rf_swim *swim, const struct rf_address *address);
struct rf_message rf_swim_move_message(const struct rf_swim *swim); /* that it has left there */
/* Whether who says that of this node, with that incarnation, has not heard of its new address, and
 * is not just being told. */
bool rf_swim_move_is_missed(const struct rf_swim *swim, uint32_t incarnation);
void rf_swim_move_round(struct rf_swim *swim); /* a round of gossip begins */

/* send/news.c */
void rf_swim_queue_broadcast(struct rf_swim *swim, const struct rf_node *node,
                             const struct rf_message *message, enum rf_broadcast_notice notice);
void rf_swim_queue_alive(struct rf_swim *swim, const struct rf_node *node);
void rf_swim_queue_dead(struct rf_swim *swim, const struct rf_node *node, struct rf_slice from);
/* Queues what is new about us, if there was no memory for it; once in each gossip interval. */
void rf_swim_retry_own_broadcast(struct rf_swim *swim);
/* That `node` is alive, and where. Borrows from it. */
struct rf_message rf_swim_alive_message(const struct rf_node *node);
/* That this node suspects `node`, and whether it does, as one of the accusers that count. */
struct rf_message rf_swim_accusation(const struct rf_swim *swim, const struct rf_node *node);
bool rf_swim_is_accuser(const struct rf_swim *swim, const struct rf_node *node);

/* send/spread.c: packets and gossip */
void rf_swim_send(struct rf_swim *swim, const struct rf_address *to,
                  const struct rf_message *message); /* filled up with broadcasts */
/* Nothing rides on it. Returns whether it is sent: false if it is larger than `size_max`. */
bool rf_swim_send_bounded(struct rf_swim *swim, const struct rf_address *to,
                          const struct rf_message *message, size_t size_max, size_t *ret_size);
void rf_swim_send_together(struct rf_swim *swim, const struct rf_node *to,
                           const struct rf_message *messages, size_t count);
void rf_swim_gossip_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_gossip_deadline_ns(const struct rf_swim *swim); /* UINT64_MAX: nothing to say */

/* send/exchange.c: streams of our own; more of it is in swim.h */
/* Ends an exchange and tells what it was; false: no such one. */
bool rf_swim_exchange_take(struct rf_swim *swim, uint64_t exchange_id,
                           struct rf_swim_exchange *ret_exchange);
uint64_t rf_swim_exchange_open(struct rf_swim *swim, const struct rf_swim_exchange *exchange);
void rf_swim_exchanges_tick(struct rf_swim *swim, uint64_t now_ns); /* ends pings that are late */
void rf_swim_exchanges_shift(struct rf_swim *swim, uint64_t pause_ns);
uint64_t rf_swim_exchanges_deadline_ns(const struct rf_swim *swim);

/* send/ping.c */
struct rf_ping rf_swim_make_ping(const struct rf_swim *swim, uint32_t seq_no, struct rf_slice node);
/* Pings `name` there with a stream, or a packet that carries nothing else. Returns the exchange, 0:
 * too many. */
uint64_t rf_swim_ping_by_tcp(struct rf_swim *swim, const struct rf_address *address,
                             struct rf_slice name, uint32_t seq_no, uint64_t deadline_ns);
void rf_swim_ping_direct(struct rf_swim *swim, const struct rf_address *address,
                         struct rf_slice name, uint32_t seq_no);

/* send/catch_up.c */
/*
 * Begins a series of push/pulls, each with some node, about 1, 3 and 7 s from now (of 30 s, else in
 * proportion), before the periodic one: after a join, say. `is_at_once`: with one more, now. Does
 * nothing while such a series goes on.
 */
void rf_swim_catch_up(struct rf_swim *swim, uint64_t now_ns, bool is_at_once);
void rf_swim_catch_up_mismatch(struct rf_swim *swim); /* a push/pull met another number of nodes */
void rf_swim_catch_up_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_catch_up_deadline_ns(const struct rf_swim *swim);

/* send/answer.c: who is answered, and with how much */
/* Whether a node of the table, in whatever state, is at that address, in whatever form. */
bool rf_swim_is_member_address(const struct rf_swim *swim, const struct rf_address *address);
void rf_swim_answer(struct rf_swim *swim, const struct rf_address *from,
                    const struct rf_address *claimed, const struct rf_message *message);
void rf_swim_reverse_sync(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from);

/* send/appeal.c */
void rf_swim_notify_suspects(struct rf_swim *swim); /* once in each probe interval */
void rf_swim_answer_accuser(struct rf_swim *swim, uint64_t now_ns, struct rf_slice accuser);

/* probe/places.c: the probes in progress */
/* All that may be active have a number below it. 0 is the regular one. */
size_t rf_swim_probes_end(const struct rf_swim *swim);
struct rf_swim_probe *rf_swim_probe_at(struct rf_swim *swim, size_t i);
struct rf_swim_probe *rf_swim_probe_find(struct rf_swim *swim, uint32_t seq_no); /* NULL: none */
/* A place for one more; NULL: there is none. The caller starts it. */
struct rf_swim_probe *rf_swim_probe_slot(struct rf_swim *swim);
void rf_swim_probe_end(struct rf_swim *swim, struct rf_swim_probe *probe);
void rf_swim_probe_abandon(struct rf_swim *swim, const struct rf_node *node);

/* node.c */
/* Whether a ping by that name is answered: it is empty, ours, or that of a hosted guest. */
bool rf_swim_answers_to(const struct rf_swim *swim, struct rf_slice name);
void rf_swim_awareness_add(struct rf_swim *swim, int64_t add);
/* Announces us with an incarnation above that one. */
void rf_swim_raise_incarnation(struct rf_swim *swim, uint32_t accused);
void rf_swim_refute(struct rf_swim *swim, uint32_t accused); /* the same, since we were accused */
/* Takes over what was said of `node`, which is rightly its own. */
void rf_swim_accept(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                    const struct rf_alive *alive);
void rf_swim_purge(struct rf_swim *swim, uint64_t now_ns);

/* wildcard.c */
/* The state that is being merged has told of that node, alive; `was_here`: it was alive before. */
void rf_swim_wildcard_merged(struct rf_swim *swim, struct rf_slice name, bool was_live);
void rf_swim_wildcard_pinged(struct rf_swim *swim, const struct rf_address *from,
                             struct rf_slice source_node);

/* farewell.c */
/* `words`: see rf_swim_leave. */
void rf_swim_leave_ack_begin(struct rf_swim *swim, uint64_t now_ns, struct rf_slice intent);
void rf_swim_leave_ack_tick(struct rf_swim *swim, uint64_t now_ns);
void rf_swim_leave_ack_received(struct rf_swim *swim, uint32_t seq_no);
bool rf_swim_leave_ack_is_over(const struct rf_swim *swim, uint64_t now_ns);
bool rf_swim_leave_ack_is_confirmed(const struct rf_swim *swim); /* so far; or there was nobody */

/* claim.c */
/* `alive` gives the name of `node`, or ours, another address: looks whose it is. */
void rf_swim_claim(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                   const struct rf_alive *alive);
void rf_swim_claims_acked(struct rf_swim *swim, uint32_t seq_no);
/* A TCP ping ended so: 0 it was answered. Of interest if it was about a claim: claim.c. */
void rf_swim_claims_tcp_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code);
void rf_swim_claims_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_claims_deadline_ns(const struct rf_swim *swim);
void rf_swim_claims_shift(struct rf_swim *swim, uint64_t pause_ns);

/* Whether a silent node may be declared dead then: false as long as this one may be cut off. */
static inline bool rf_swim_is_reached(const struct rf_swim *swim, uint64_t at_ns)
{
    return swim->config.is_registry == NULL || at_ns <= swim->isolation.reached_until_ns;
}

/* rules.c: what the node table learns from messages */
void rf_swim_alive(struct rf_swim *swim, uint64_t now_ns, const struct rf_alive *alive,
                   bool is_bootstrap);
void rf_swim_suspect(struct rf_swim *swim, uint64_t now_ns, const struct rf_suspect *suspect);
/* Gossips some of our accusations again: their confirmations may have gone to the dead only. */
void rf_swim_accuse_again(struct rf_swim *swim);
void rf_swim_dead(struct rf_swim *swim, uint64_t now_ns, const struct rf_dead *dead);
void rf_swim_notify_one_dead(struct rf_swim *swim, uint64_t now_ns);
void rf_swim_suspicions_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_suspicions_deadline_ns(const struct rf_swim *swim);

/* merge.c: push/pull, leaving and updating */
void rf_swim_sync_tick(struct rf_swim *swim, uint64_t now_ns);
void rf_swim_sync_shift(struct rf_swim *swim, uint64_t pause_ns);
uint64_t rf_swim_sync_deadline_ns(const struct rf_swim *swim);

/* cutoff.c */
void rf_swim_isolation_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_isolation_deadline_ns(const struct rf_swim *swim);
void rf_swim_isolation_shift(struct rf_swim *swim, uint64_t pause_ns); /* this node was late */
void rf_swim_isolation_acked(struct rf_swim *swim, uint32_t seq_no);
/* A TCP ping ended so: 0 it was answered. Of interest if it was one of a call round. */
void rf_swim_isolation_tcp_done(struct rf_swim *swim, uint64_t exchange_id, int code);

/* probe/helpers.c */
/* Members that are to ping `target` for us. *ret_heard: the first so many were heard a moment ago.
 * Returns how many there are. */
size_t rf_swim_choose_helpers(struct rf_swim *swim, uint64_t now_ns, const struct rf_node *target,
                              struct rf_node *helpers[RF_SWIM_GOSSIP_NODES_MAX + 1],
                              uint32_t *ret_recent);
/* Whether no packet of any member has come for 10 probe intervals. */
bool rf_swim_all_peers_silent(const struct rf_swim *swim, uint64_t now_ns);

/* probe/relay.c */
void rf_swim_on_ping(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                     const struct rf_ping *ping);
void rf_swim_on_indirect_ping(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                              const struct rf_indirect_ping *indirect_ping);
/* An ack to a ping on behalf of another node is passed on. False: it is none. */
bool rf_swim_relay_acked(struct rf_swim *swim, uint32_t seq_no);
void rf_swim_relays_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_relays_deadline_ns(const struct rf_swim *swim);

/* probe/probe.c */
/* We were late by so much: the probe has that much longer, and refusals are too old to count. */
void rf_swim_probe_shift(struct rf_swim *swim, uint64_t pause_ns);
uint64_t rf_swim_next_probe_ns(const struct rf_swim *swim, uint64_t now_ns); /* after `now_ns` */
void rf_swim_probe_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_probe_deadline_ns(const struct rf_swim *swim);
/* Whose turn it is to be probed; NULL: nobody's. Forgets nodes when a round of turns is over. */
struct rf_node *rf_swim_probe_target(struct rf_swim *swim, uint64_t now_ns);
bool rf_swim_probe_acked(struct rf_swim *swim, const struct rf_ack *ack);
void rf_swim_on_nack(struct rf_swim *swim, uint64_t now_ns, const struct rf_nack *nack);
/* The TCP ping of the exchange was answered. */
void rf_swim_ping_acked(struct rf_swim *swim, uint64_t exchange_id, uint32_t seq_no);

/* The host that the TCP ping of the exchange went to refused the connection: nobody listens. */
void rf_swim_ping_refused(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id);

#endif
