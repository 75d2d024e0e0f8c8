/* SPDX-License-Identifier: MIT
 *
 * private.h - internals of the SWIM state machine.
 *
 * A "probe" tests one node. It sends a ping by UDP, then one by TCP, and then asks other members,
 * the "helpers", to send "indirect pings". A helper that gets no ack replies with a "nack". After a
 * failed probe the node is "suspect", and unless it "refutes" that with a higher "incarnation"
 * number, it is declared dead. The "regular" probe runs once per probe interval. "Extra" probes
 * follow a failure, and a "recheck" follows a TCP ping that the node's host has refused.
 *
 * A "push/pull" swaps the full member lists of two nodes, and "merging" applies the peer's list. An
 * "exchange" is an outgoing TCP stream, for a push/pull or a ping. A "claim" is an alive message
 * that gives a known name another address, or revives it. An "isolation check" pings several nodes,
 * to learn whether this node has lost its network. A "recent sender" is a member whose packet has
 * just arrived. "We" and "our" mean this node.
 *
 * A function that ends in `_tick` does what is due, `_deadline_ns` says when that is next, and
 * `_shift` postpones deadlines after this process was paused.
 *
 * An "input" is one call from outside: a packet, a stream or a tick. A field that ends in `_at_ns`
 * is the monotonic time at which something is next due or allowed.
 *
 * Declarations are grouped by file, lowest layer first. A file calls only those listed before it.
 */
#pragma once

#include "core/base/list.h"
#include "gossip/swim/swim.h"
#include "gossip/table/probe_schedule.h"
#include "gossip/table/recent_senders.h"
#include "gossip/table/suspects.h"

/* indirect pings in flight: 3 helpers per probe, 500 ms each */
constexpr int RF_SWIM_RELAYS_MAX = 512;
/* besides the regular probe; each lasts about a second */
constexpr int RF_SWIM_MORE_PROBES_MAX = 128;
/* for broadcasts that nothing waits for: send/packets.c */
constexpr int RF_SWIM_TRANSMITS_MIN = 12;
/* push/pulls with unknown peers that ping us: send/reply.c */
constexpr int RF_SWIM_REVERSE_SYNCS_MAX = 3;
constexpr int RF_SWIM_CLAIMS_MAX = 4096; /* claims in any state; this bounds them to about 3 MB */
/* streams in flight to verify claims; one per claim */
constexpr int RF_SWIM_CLAIM_STREAMS_MAX = 24;
constexpr int RF_SWIM_OLD_ADDRESSES_MAX = 4; /* former addresses of this node that are remembered */
/* nodes pinged in one isolation check: isolation.c */
constexpr int RF_SWIM_ISOLATION_TARGETS_MAX = 16;
/* Incarnations count refutations and updates, so legitimate values stay far below 2^31. Above
 * that only small steps are accepted, which keeps a node's incarnation from being exhausted. */
constexpr int RF_SWIM_INCARNATION_STEP_MAX = 1024;
/* Fits the largest message that is not a broadcast: an indirectPing with three names. */
constexpr int RF_SWIM_MESSAGE_SIZE_MAX = 1280;
/* A member counts as certainly alive for this many probe intervals after its last packet. */
constexpr int RF_SWIM_RECENT_INTERVALS = 3;

/* Below this value, an incarnation may grow by any step. */
#define RF_SWIM_INCARNATION_TRUSTED (UINT32_C(1) << 31)

/* A probe in progress. */
struct rf_swim_probe {
    bool is_active;       /* false: this slot is free */
    bool is_recheck;      /* a recheck of a node that refused the TCP ping of an earlier probe */
    bool is_extra;        /* started because another probe failed */
    bool has_tcp_ping;    /* the TCP ping was sent, or skipped because it is not possible */
    bool is_indirect;     /* the indirect pings were sent */
    bool tcp_acked;       /* the TCP ping was acknowledged, so the node is alive even without UDP */
    bool is_refused;      /* the TCP ping got ECONNREFUSED */
    struct rf_node *node; /* the target, which stays in the table during the probe */
    uint32_t seq_no;      /* the sequence number of all pings of this probe */
    uint32_t incarnation; /* the target's incarnation when the probe started */
    uint64_t tcp_ping_ns; /* when to send the TCP ping */
    uint64_t indirect_at_ns; /* when the direct ack is overdue, and the indirect pings are sent */
    uint64_t refused_ns;     /* when the TCP ping was refused; valid with `is_refused` */
    uint64_t expiry_ns;      /* when the probe ends without an ack; a refusal can make it earlier */
    uint32_t nacks_expected; /* helpers that were asked for a nack */
    uint32_t nacks_needed; /* helpers that are recent senders; that many nacks confirm a refusal */
    uint32_t nacks;        /* nacks received */
    uint64_t exchange_id;  /* the exchange of the TCP ping; 0: none */
};

/* A node pinged in an isolation check. */
struct rf_swim_isolation_target {
    struct rf_address address;
    uint64_t exchange_id; /* the exchange of the TCP ping; 0: none */
    bool is_registry;     /* a registry's answer alone shows that we are not isolated */
    bool has_answered;    /* a ping was acknowledged, by UDP or TCP */
};

/* A "move" is a change of this node's address. It is announced as a leave from the former address,
 * and some gossip rounds later as an alive message from the new one: move.c. */
struct rf_swim_move {
    struct rf_address old_addresses[RF_SWIM_OLD_ADDRESSES_MAX]; /* a ring buffer */
    uint32_t count;       /* moves so far, which may exceed the size of `old_addresses` */
    uint32_t incarnation; /* our last incarnation at a former address */
    uint32_t rounds_left; /* gossip rounds until the new address is announced; 0: it has been */
};

/* A leaving node also sends its leave directly to members, each time with a ping, and counts the
 * acks: leave_ack.c. This is zeroed until the node leaves. */
struct rf_swim_leave_ack {
    uint32_t seq_no;      /* the sequence number that all those pings share */
    uint32_t pings;       /* pings sent */
    uint32_t acks;        /* acks received */
    uint32_t passes;      /* completed passes over the node list */
    size_t visited;       /* nodes visited in this pass */
    size_t next;          /* the next index in the node list, modulo its size */
    uint64_t round_at_ns; /* the next batch of pings, or the end of the wait for the last acks */
    uint64_t recent_since_ns; /* a packet after this time shows that we are not isolated */
    uint8_t intent[RF_SWIM_INTENT_SIZE_MAX]; /* Serf's encoded leave intent, sent with each ping */
    size_t intent_size;
};

/* A node that waits for this node's name, and gets it when this node leaves: handover.c. */
struct rf_swim_successor {
    uint64_t until_ns; /* the successor counts as waiting until then; each of its pings renews it */
    struct rf_address address;
    size_t meta_size;
    uint8_t meta[RF_META_SIZE_MAX]; /* the successor's encoded tags */
};

/* Isolation detection: isolation.c. */
struct rf_swim_isolation {
    struct rf_gossip_isolation mode; /* when checks run, and whether failures wait for them */
    uint64_t monitor_at_ns;          /* the next check while `mode.is_monitoring` */
    /* When a node that has refused a TCP ping may be declared dead, so a check must cover that
     * time. 0 or a past time: there is no such node. */
    uint64_t refusal_death_ns;

    uint64_t since_ns;         /* when this node became isolated; 0: it is not */
    uint64_t reached_until_ns; /* peers have responded, so no check is needed before this time */

    /* The check in progress. */
    struct rf_swim_isolation_target targets[RF_SWIM_ISOLATION_TARGETS_MAX];
    size_t targets_count;     /* 0: no check is in progress */
    uint32_t first_seq_no;    /* the ping to targets[i] has this sequence number plus i */
    uint64_t tcp_pings_at_ns; /* when to ping silent targets over TCP; UINT64_MAX: done */
    uint64_t end_ns;          /* without enough answers by then, this node is isolated */
};

/* The verification of a registry's list of services: verify.c. */
struct rf_swim_verification {
    struct rf_gossip_verified goal;    /* what the verification in progress will have covered */
    struct rf_gossip_verified reached; /* what the last complete one has covered */
    uint64_t began_ns;
    uint64_t step_at_ns;      /* UINT64_MAX: none is in progress */
    uint64_t exchange_at_ns;  /* the next round of push/pulls */
    uint64_t doubts_until_ns; /* nodes that appear or move before then must be probed too */
    size_t next;              /* the list index, modulo its size, of the next node to probe */
    bool follows_absence;     /* the services must be probed */
    bool has_exchanged;       /* a push/pull has succeeded after the wait */
};

/* A ping that this node has sent as a helper, on behalf of another node. */
struct rf_swim_relay {
    uint32_t seq_no;           /* the sequence number of our ping to the target */
    uint32_t requester_seq_no; /* the sequence number for the ack or nack to the requester */
    struct rf_address requester;
    uint64_t deadline_ns; /* when we stop waiting for the target's ack */
    bool wants_nack;      /* the requester gets a nack if the deadline passes */
    bool awaits_ack;      /* the target has not answered yet */
};

/* The first fields are shared. Each later group is modified only by the files named above it, and
 * by swim.c, which initializes everything. */
struct rf_swim {
    struct rf_swim_config config; /* name and meta are NULL: use `self` */
    struct rf_random random;
    struct rf_node_table nodes;      /* all known nodes in any state, including this one */
    struct rf_node *self;            /* this node's entry in `nodes` */
    struct rf_suspects suspects;     /* the suspect nodes, earliest deadline first */
    struct rf_broadcast_queue queue; /* alive, suspect and dead messages that are being gossiped */
    uint32_t seq_no;                 /* the last sequence number that a ping has used */
    uint32_t incarnation;            /* the last incarnation that this node has used */
    bool is_leaving;                 /* this node has begun to leave */
    /* A node has changed since the last push/pulls that a registry sends in place of gossip while
     * UDP is blocked. */
    bool has_unsynced_changes;

    bool needs_own_broadcast; /* our latest alive or leave message has yet to be queued */
    uint32_t deaths_count;    /* members declared dead in this probe interval, by any node */
    uint64_t last_input_ns;
    struct rf_address outbound_peer; /* during a merge: the peer that we connected to, else empty */
    struct rf_records *out; /* the driver's queue of struct rf_output; the Serf layer owns it */
    struct rf_swim_stats stats;

    /* events.c */
    struct rf_records events; /* the Serf layer's queue of struct rf_swim_event */

    /* swim.c, send/reply.c: the packet that is being handled */

    /* The driver marks the start of each packet with rf_swim_packet_begin. Otherwise each message
     * counts as a packet of its own. */
    bool has_packet;

    size_t reply_bytes_left; /* bytes that an unknown peer may still get in reply to this packet */
    bool is_misdirected;     /* this packet had a ping for another node, so its rest is ignored */
    bool has_acked;          /* this packet has had its one reply with piggybacked broadcasts */
    uint32_t reverse_syncs_left; /* push/pulls that we may still start with unknown pingers */
    uint64_t reverse_sync_at_ns; /* the earliest time of the next such push/pull */

    /* send/packets.c */
    struct rf_broadcast_queue user_queues[RF_SWIM_USER_QUEUES]; /* the Serf layer's broadcasts */
    size_t user_members_count; /* the cluster size for their transmit limit, from Serf */
    uint64_t gossip_at_ns;     /* the next gossip round, if there is something to send */

    /* move.c, merge.c */
    struct rf_swim_move move;
    uint64_t started_ns;

    /* send/exchange.c */
    struct rf_swim_exchange exchanges[RF_SWIM_EXCHANGES_MAX]; /* those in flight */
    size_t exchanges_count;
    uint64_t exchange_id; /* the last id that an exchange has used */

    /* send/catch_up.c: a series of early push/pulls, when this node may have missed updates */
    uint64_t catch_up_at_ns; /* the next push/pull of the series; UINT64_MAX: no series */
    uint32_t catch_up_step;  /* the index of the next push/pull in the series' table of delays */
    size_t catch_up_nodes;   /* our node count at the last push/pull; a change extends the series */
    uint32_t catch_up_rechecks; /* further push/pulls owed because a peer's node count differed */

    /* node.c */

    /* Lifeguard's local health score: 0 is healthy. Missed nacks and local pauses raise it, and a
     * regular probe lasts for this many additional probe intervals. */
    uint32_t awareness;
    bool has_listed_service; /* a node that is not a registry has been alive here */

    /* probe/ */
    struct rf_swim_probe probe;                                /* the regular probe */
    struct rf_swim_probe more_probes[RF_SWIM_MORE_PROBES_MAX]; /* rechecks and extra probes */
    size_t more_probes_end;                                    /* one past the last active slot */
    uint64_t probe_at_ns;                                      /* the next regular probe */
    struct rf_probe_schedule schedule;                         /* chooses the regular target */
    uint64_t clock_offset_ns; /* wall clock minus monotonic time, modulo 2^64 */
    /* The probe round in which dead nodes were last purged. A round has one interval per node. */
    uint64_t purged_round;

    uint64_t probe_phase;  /* a random number that fixes when we probe within each interval */
    uint32_t extra_ended;  /* extra probes completed in this interval */
    uint32_t extra_failed; /* those of them that failed although the host or a helper responded */
    size_t extra_next;     /* list index at which the search for an extra target resumes */
    uint64_t mass_failure_until_ns; /* until then, extra probes sweep all nodes for more failures */
    struct rf_recent_senders recent_senders;
    struct rf_address peer_registry; /* another registry to use as an additional helper, or empty */
    uint64_t peer_registry_at_ns;    /* when to choose `peer_registry` again */
    struct rf_swim_relay *relays; /* ring buffer in seq_no and deadline order; lazily allocated */
    size_t relays_first;          /* the index of the oldest relay */
    size_t relays_count;
    /* When a ping with our name last arrived, which shows that a member knows us. 0: never. */
    uint64_t pinged_by_name_ns;

    /* claim.c */
    struct rf_list claims; /* owned; in the order in which they get streams */
    size_t claims_count;
    uint64_t claims_at_ns; /* when a claim next needs a tick; UINT64_MAX: there is none */

    /* rules.c */
    uint64_t verify_at_ns; /* the earliest push/pull that verifies an out-of-range incarnation */
    size_t accused_next; /* index in `suspects` of the next suspicion to rebroadcast, modulo size */

    /* merge.c, wildcard.c, time.c */
    uint64_t push_pull_at_ns;   /* the next periodic push/pull */
    uint64_t leave_deadline_ns; /* when we stop waiting for our leave to spread; UINT64_MAX: none */
    bool has_gossiped_leave;    /* the leave message has reached its transmit limit */
    /* During a merge: the peer that has connected to us, else empty. Its port is ephemeral. */
    struct rf_address inbound_peer;

    uint32_t inbound_scans; /* scans of the node table in this merge, to identify `inbound_peer` */

    /* handover.c */
    struct rf_swim_successor successor;

    /* leave_ack.c */
    struct rf_swim_leave_ack leave_ack;

    /* isolation.c, probe/probe.c */
    struct rf_swim_isolation isolation;

    /* verify.c */
    struct rf_swim_verification verification;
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
/* Returns true if `address` is one of the remembered former addresses of this node. */
bool rf_swim_was_at(const struct rf_swim *swim, const struct rf_address *address);
/* Returns the leave message from the former address. */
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
/* Asks `helper` to ping `name` at `address`, and to forward the ack. */
void rf_swim_ping_indirect(struct rf_swim *swim, const struct rf_node *helper,
                           const struct rf_address *address, struct rf_slice name, uint32_t seq_no,
                           bool wants_nack);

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
/* Replies to a ping: at the `claimed` address if that is the source or a member, else at `from`. */
void rf_swim_answer(struct rf_swim *swim, const struct rf_address *from,
                    const struct rf_address *claimed, const struct rf_message *message);
/* Starts a push/pull with an unknown peer that has pinged us by name, within a rate limit. */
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
/* Changes the awareness score by `add`, within its limits. */
void rf_swim_awareness_add(struct rf_swim *swim, int64_t add);
/* Broadcasts an alive message with an incarnation above `accused`. */
void rf_swim_raise_incarnation(struct rf_swim *swim, uint32_t accused);
/* Like rf_swim_raise_incarnation, but counted as a refutation. */
void rf_swim_refute(struct rf_swim *swim, uint32_t accused);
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
/* Returns true if enough members have acknowledged the leave, or all passes have ended. */
bool rf_swim_leave_ack_is_over(const struct rf_swim *swim, uint64_t now_ns);
/* Returns true if the leave has probably reached a live peer, or there are no peers. */
bool rf_swim_leave_ack_is_confirmed(const struct rf_swim *swim);

/* handover.c */
/* Handles a ping by which another node asks for our name. */
void rf_swim_on_successor(struct rf_swim *swim, uint64_t now_ns, const struct rf_ping *ping);
/* Sends our leave and the successor's alive message to the registries, in one packet each.
 * `intent`: see rf_swim_leave. */
void rf_swim_hand_over(struct rf_swim *swim, struct rf_slice intent);

/* suspect.c */
/* Starts or confirms a suspicion of `node`, which is not this node. The caller has validated it. */
void rf_swim_apply_suspicion(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                             const struct rf_suspect *suspect);
/* Gives the suspicion of `node`, if there is one, the minimum timeout. */
void rf_swim_shorten_suspicion(struct rf_swim *swim, struct rf_node *node);

/* probe/helpers.c */
/* Chooses the members that ping `target` on our behalf, and returns their number. The first
 * *ret_recent of them are recent senders. */
size_t rf_swim_choose_helpers(struct rf_swim *swim, uint64_t now_ns, const struct rf_node *target,
                              struct rf_node *helpers[RF_SWIM_GOSSIP_NODES_MAX + 1],
                              uint32_t *ret_recent);
/* Returns true if no member has sent a packet for 10 probe intervals. */
bool rf_swim_all_peers_silent(const struct rf_swim *swim, uint64_t now_ns);

/* claim.c */
/* `alive` claims the name of `node`, which is not this node. Starts to verify that. */
void rf_swim_claim(struct rf_swim *swim, struct rf_node *node, const struct rf_alive *alive);
/* Notes that the claim from `address`, if there is one, came with a join. */
void rf_swim_claim_by_join(const struct rf_node *node, const struct rf_address *address);
/* Returns true if the node is alive, but a push/pull must list it as suspect. */
bool rf_node_is_disputed(const struct rf_node *node);
/* `dead` applies to the live `node`. Returns true if a claimant has taken the name instead. */
bool rf_swim_claims_on_dead(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node,
                            const struct rf_dead *dead);
void rf_swim_claims_on_leave(struct rf_swim *swim, const struct rf_node *node,
                             uint32_t incarnation);
void rf_swim_claims_acked(struct rf_swim *swim, uint64_t now_ns, uint32_t seq_no);
/* Reports the result of a TCP ping; 0: acknowledged. Ignored unless it belongs to a claim. */
void rf_swim_claims_tcp_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code);
void rf_swim_claims_tick(struct rf_swim *swim, uint64_t now_ns);
void rf_swim_claims_shift(struct rf_swim *swim, uint64_t pause_ns);
void rf_swim_claims_fini(struct rf_swim *swim);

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
/* Reports a push/pull. One with a registry ends an isolation, or restarts a monitoring check. */
void rf_swim_isolation_exchanged(struct rf_swim *swim, uint64_t now_ns,
                                 const struct rf_address *peer);
void rf_swim_isolation_acked(struct rf_swim *swim, uint32_t seq_no);
/* Reports the result of a TCP ping; 0: acknowledged. Ignored unless it belongs to a check. */
void rf_swim_isolation_tcp_done(struct rf_swim *swim, uint64_t exchange_id, int code);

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
/* Ends the probe that the ack belongs to. Returns false if there is none. */
bool rf_swim_probe_acked(struct rf_swim *swim, const struct rf_ack *ack);
void rf_swim_on_nack(struct rf_swim *swim, uint64_t now_ns, const struct rf_nack *nack);
/* Starts an extra probe of the live `node`, unless it is being probed. Returns false if too many
 * probes are in progress. */
bool rf_swim_probe_soon(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node);
/* The TCP ping of that exchange was acknowledged. */
void rf_swim_ping_acked(struct rf_swim *swim, uint64_t exchange_id, uint32_t seq_no);

/* The TCP ping of that exchange got ECONNREFUSED. */
void rf_swim_ping_refused(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id);

/* verify.c */
void rf_swim_verify_exchanged(struct rf_swim *swim,
                              uint64_t now_ns); /* a push/pull has succeeded */
void rf_swim_verify_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_verify_deadline_ns(const struct rf_swim *swim);
