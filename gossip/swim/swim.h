/* SPDX-License-Identifier: MIT
 *
 * swim.h - membership and failure detection as memberlist does it: a pure machine.
 *
 * "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol", DSN 2002,
 * with memberlist's additions (push/pull, and "Lifeguard: Local Health Awareness for More Accurate
 * Failure Detection", DSN-W 2018). gossip/swim/README.md tells the rules.
 *
 * Inputs come with the time, a monotonic clock in ns that never goes back. What is to be done is
 * collected in `out` for the driver, and as events for the machine above: take both after each
 * call. Messages come in after label, encryption and CRC were dealt with, and go out before that.
 *
 * Memory: allocated as nodes appear, bounded by the limits in the configuration. When an
 *         allocation fails the message that needed it is dropped and counted, as if lost.
 * Threads: none; one caller at a time.
 */
#ifndef RF_GOSSIP_SWIM_SWIM_H
#define RF_GOSSIP_SWIM_SWIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/random.h"
#include "core/value/address.h"
#include "gossip/base/counters.h"
#include "gossip/base/output.h"
#include "gossip/base/settings.h"
#include "gossip/codec/message.h"
#include "gossip/envelope/stream.h"
#include "gossip/table/broadcast.h"
#include "gossip/table/leased.h"
#include "gossip/table/nodes.h"

enum {
    RF_SWIM_NODES_MAX = 65536,  /* default: a quarter of the members a registry remembers */
    RF_SWIM_EXCHANGES_MAX = 64, /* own streams in flight: joins, push/pull, TCP ping, reconnect */
    RF_SWIM_GOSSIP_NODES_MAX = 32,   /* and indirect checks: the profiles have 3 or 4 */
    RF_SWIM_PACKET_SIZE_MIN = 1024,  /* an alive message with full metadata must fit */
    RF_SWIM_PACKET_SIZE_MAX = 8192,  /* of packets we fill; larger ones would be fragmented often */
    RF_SWIM_DIRECT_SIZE_MAX = 9216,  /* of a user message sent on its own */
    RF_SWIM_OWN_NAME_SIZE_MAX = 128, /* what Go peers that validate names accept */
    RF_SWIM_USER_QUEUES = 3,         /* intents, queries, events of the machine above */
    RF_SWIM_USER_QUEUE_MAX = 4096,   /* serf's MaxQueueDepth */
    RF_SWIM_INTENT_SIZE_MAX = 512,   /* a name of 255 bytes and three fields */
};

struct rf_swim_config {
    const char *name;          /* copied: 1..128 bytes, printable */
    struct rf_address address; /* what others are told: 4-byte form for IPv4; port > 0 */
    const uint8_t *meta;       /* copied; encoded tags, at most RF_META_SIZE_MAX */
    size_t meta_size;
    uint8_t vsn[RF_VSN_SIZE];
    uint32_t incarnation; /* the last one this name has used before; 0: none. It starts above it,
                           * so that whoever remembers its death believes it at once. */
    /* timing and fan-out: rf_swim_config_init sets a profile's values */
    uint64_t tcp_timeout_ns;
    uint64_t probe_interval_ns;
    uint64_t probe_timeout_ns;
    uint64_t gossip_interval_ns;
    uint64_t push_pull_interval_ns;
    uint64_t gossip_to_the_dead_ns;
    uint64_t dead_node_reclaim_ns; /* until its name may move; 0: gossip_to_the_dead_ns, the most */
    uint64_t pause_threshold_ns; /* an input that is later is our own lateness: time.c; 0: never */
    uint64_t wall_ns; /* the wall clock's time at the start, from 1970 on; nodes whose clocks agree
                         take turns to probe each other; 0: unknown, turns are at random */
    uint32_t indirect_checks;
    uint32_t retransmit_mult;
    uint32_t suspicion_mult;
    uint32_t suspicion_max_timeout_mult;
    uint32_t awareness_max; /* exclusive: the score stays below */
    uint32_t gossip_nodes;
    bool tcp_pings;
    /*
     * Whether a node with the metadata `theirs` is a registry, as this one with `ours` is. Before
     * this node declares a silent one dead it then finds out whether it is cut off itself:
     * cutoff.c. NULL: this node is no registry, and does not ask.
     */
    bool (*is_registry)(struct rf_slice ours, struct rf_slice theirs);
    /* sizes */
    size_t packet_size;     /* budget for compounds */
    size_t packet_overhead; /* of label (2 + length) and encryption (29), 0 without */
    size_t nodes_max;       /* more are not let in, and counted */
    size_t queue_max;       /* messages about nodes waiting to be gossiped */
};

/* Whether a node of ours may have this name. Errors: -EINVAL, the text says why not. */
RF_NODISCARD int rf_swim_name_check(const char *name, struct rf_error *err);

/* The profile's constants and the default limits; name, address and metadata stay empty. */
void rf_swim_config_init(struct rf_swim_config *config, enum rf_gossip_profile profile);

/* Whether timing and fan-out are in their ranges and go together. Errors: -EINVAL, the text names
 * the options. */
RF_NODISCARD int rf_swim_check_settings(const struct rf_swim_config *config, struct rf_error *err);

/* ---- what the machine tells the one above ---- */

enum rf_swim_event_type {
    RF_SWIM_EVENT_JOIN,      /* the node `name` is there now */
    RF_SWIM_EVENT_LEAVE,     /* it has left or died */
    RF_SWIM_EVENT_UPDATE,    /* its address or metadata is another one */
    RF_SWIM_EVENT_CONFLICT,  /* somebody says that `name` is at `address` */
    RF_SWIM_EVENT_USER,      /* `bytes`: the body of a user message, without its type byte */
    RF_SWIM_EVENT_LEASED,    /* `bytes`: an alive, suspect or dead message about the guest `name` */
    RF_SWIM_EVENT_LEFT,      /* the others were told that we leave, or time is up */
    RF_SWIM_EVENT_PUSH_PULL, /* due with `address`: `exchange_id`, `deadline_ns`, `is_join` */
    RF_SWIM_EVENT_NOTICE,    /* worth a line in the log: `notice`, `name`, `address`, `text` */
    RF_SWIM_EVENT_LOST,      /* memory was short, and events are missing: look at all nodes */
};

struct rf_swim_event {
    enum rf_swim_event_type type;
    struct rf_address address;
    struct rf_slice name;
    struct rf_slice bytes;
    const char *text; /* for people; NULL: none */
    union {
        bool is_confirmed;     /* RF_SWIM_EVENT_LEFT: false: no other member was heard */
        enum rf_notice notice; /* RF_SWIM_EVENT_NOTICE */
        struct {               /* RF_SWIM_EVENT_PUSH_PULL */
            uint64_t exchange_id;
            uint64_t deadline_ns;
            bool is_join;
        };
    };
};

/* ---- the machine ---- */

struct rf_swim; /* private to gossip/swim */

/*
 * Makes a node that is alone; the first event is its own join. Its outputs go to `out`.
 *
 * Ownership: `out` is borrowed until rf_swim_free, which the caller owes *ret_swim.
 * Errors:    -EINVAL a name, address, metadata or timing out of range; -ENOMEM.
 */
RF_NODISCARD int rf_swim_new(const struct rf_swim_config *config, struct rf_records *out,
                             uint64_t seed, uint64_t now_ns, struct rf_swim **ret_swim,
                             struct rf_error *err);
void rf_swim_free(struct rf_swim *swim); /* NULL is allowed */

/*
 * First thing of an input: notices if this node did nothing for long though something was due (it
 * was stopped, or its machine was paused), and makes up for it. Returns by how much it was late, 0
 * if not; the layer above moves its own timers by that. rf_swim_receive and rf_swim_tick call it
 * too.
 */
uint64_t rf_swim_time(struct rf_swim *swim, uint64_t now_ns);

/*
 * The messages that follow, until the next call, came in one datagram of `size` bytes. Its sender
 * gets no more than that in return, unless it is a member and it is the first ack. Without this
 * each message counts as a packet of its own.
 */
void rf_swim_packet_begin(struct rf_swim *swim, size_t size);

/* One message of a packet. Borrowed for the call. */
void rf_swim_receive(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                     struct rf_slice message);
void rf_swim_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_deadline_ns(const struct rf_swim *swim);

/* The next event; false: there is none. Lifetime: its strings are valid until the next input. */
bool rf_swim_next(struct rf_swim *swim, struct rf_swim_event *ret_event);
bool rf_swim_has_events(const struct rf_swim *swim);

/* Whether a node is at that address, which came in a message: nothing else is sent there. A refusal
 * is counted. */
bool rf_swim_may_send_to(struct rf_swim *swim, const struct rf_address *address);

/* True once in a packet: a member gets one full answer to it, however often it asks there. */
bool rf_swim_take_answer(struct rf_swim *swim);

/* Sends a message without piggyback. */
void rf_swim_send_direct(struct rf_swim *swim, const struct rf_address *to,
                         const struct rf_message *message);

/* Gossips a message about a guest. It replaces older news of that name, unless `name` is empty. */
void rf_swim_queue_about(struct rf_swim *swim, struct rf_slice name,
                         const struct rf_message *message);

/* Sends a user message of its own, without piggyback. */
void rf_swim_send_user(struct rf_swim *swim, const struct rf_address *to, struct rf_slice body);

/*
 * Queues a user message in one of the user queues (0 is sent first). Returns whether it is queued;
 * see rf_broadcast_queue.
 */
bool rf_swim_queue_user(struct rf_swim *swim, size_t queue_index, struct rf_slice body,
                        enum rf_broadcast_notice notice);

/* Whether a message that was queued with that notice has been spread since the last call. */
bool rf_swim_broadcast_finished(struct rf_swim *swim, size_t queue_index,
                                enum rf_broadcast_notice notice);
size_t rf_swim_queue_count(const struct rf_swim *swim, size_t queue_index); /* that wait there */

/* How many members user messages are spread to. */
void rf_swim_set_members_count(struct rf_swim *swim, size_t count);
size_t rf_swim_members_count(const struct rf_swim *swim);

/* ---- streams and push/pull ---- */

enum rf_exchange_purpose {
    RF_EXCHANGE_NONE, /* a free place */
    RF_EXCHANGE_PING,
    RF_EXCHANGE_PERIODIC,
    RF_EXCHANGE_JOIN,
    RF_EXCHANGE_RECONNECT,
};

/* A stream that we opened. */
struct rf_swim_exchange {
    uint64_t id;
    enum rf_exchange_purpose purpose;
    uint64_t join_id;
    struct rf_address address;
    uint64_t deadline_ns;
};

/*
 * Registers a push/pull with `address`; RF_SWIM_EVENT_PUSH_PULL comes, and the layer above adds
 * its state and opens the stream. Returns the exchange's id, or 0: RF_SWIM_EXCHANGES_MAX.
 */
uint64_t rf_swim_push_pull(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *address,
                           enum rf_exchange_purpose purpose, uint64_t join_id);

/* An exchange whose deadline has passed, or 0. */
uint64_t rf_swim_exchange_expired(const struct rf_swim *swim, uint64_t now_ns);

/*
 * A stream of ours has ended: `code` 0, with the ack if one came, or a negative code. True: it was
 * a push/pull, and the caller merges what came and calls rf_swim_push_pull_done.
 */
bool rf_swim_exchange_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code,
                           const struct rf_ack *ack, struct rf_swim_exchange *ret_exchange);
void rf_swim_push_pull_done(struct rf_swim *swim, uint64_t now_ns,
                            const struct rf_swim_exchange *exchange, int code);

/* Streams of ours in flight, and those of one join. */
size_t rf_swim_exchanges_count(const struct rf_swim *swim);
uint32_t rf_swim_joins_count(const struct rf_swim *swim, uint64_t join_id);

/* Another node has opened a stream, with that message. False: it is a ping by another name. */
bool rf_swim_on_stream(struct rf_swim *swim, const struct rf_stream_message *message);

/* Appends a whole push/pull message with all nodes. Errors: -ENOBUFS. */
RF_NODISCARD int rf_swim_state_encode(const struct rf_swim *swim, bool join,
                                      struct rf_slice user_state, struct rf_packer *packer);

/*
 * Checks versions and merges the nodes that `peer` has told. If the peer has called us its port is
 * a random one.
 * Errors: RF_EVERSION: nothing was merged; the text names the node.
 */
RF_NODISCARD int rf_swim_merge(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *peer,
                               bool is_inbound, const struct rf_stream_message *message,
                               struct rf_error *err);

/* ---- leaving and updating ---- */

/*
 * RF_SWIM_EVENT_LEFT comes when the others were told, at the latest after the timeout. `words`: a
 * user message for them that says the same, 1 to RF_SWIM_INTENT_SIZE_MAX bytes.
 */
void rf_swim_leave(struct rf_swim *swim, uint64_t now_ns, struct rf_slice intent,
                   uint64_t timeout_ns);

/* Replaces the metadata and announces it. Errors: -ENOMEM. */
RF_NODISCARD int rf_swim_update(struct rf_swim *swim, uint64_t now_ns, struct rf_slice meta);

/* Pings, by TCP, another node that has this node's name, and tells it this one's age; 0: not.
 * Returns the exchange; 0: too many are in flight. */
uint64_t rf_swim_ping_with_age(struct rf_swim *swim, const struct rf_address *address,
                               uint64_t age_ms, uint64_t deadline_ns);

/* Tells who is at `to` where this node is, alone: for one whose name another node has. */
void rf_swim_send_alive(struct rf_swim *swim, const struct rf_address *to);

/* This node is at another address from now on, and has this metadata. The others see it as failed
 * for about half a second, in a large cluster for two. Errors: -ENOMEM; RF_ELIMIT no higher
 * incarnation is left. */
RF_NODISCARD int rf_swim_move(struct rf_swim *swim, uint64_t now_ns,
                              const struct rf_address *address, struct rf_slice meta);

/* After rf_swim_move, if no other node has heard of this one: the old address is not mentioned. */
void rf_swim_move_silently(struct rf_swim *swim);

/* ---- what it knows ---- */

/* Lifetime: as long as the machine's. */
const struct rf_node *rf_swim_self(const struct rf_swim *swim);
const struct rf_node_table *rf_swim_nodes(const struct rf_swim *swim); /* this one included */

/* The machine above keeps this table. This one lists it in push/pulls, and answers pings for hosted
 * guests. Lifetime: as long as the machine's. */
struct rf_leased_table *rf_swim_leased(struct rf_swim *swim);

/* Both machines draw from it, so that equal seeds give equal runs. */
struct rf_random *rf_swim_random(struct rf_swim *swim);

/* When a node pinged us by our name last; 0: never. */
uint64_t rf_swim_named_ns(const struct rf_swim *swim);
/* When no other node was found that has our name; 0: never. */
uint64_t rf_swim_rival_gone_ns(const struct rf_swim *swim);
/* Since when this node, a registry, is cut off from all others; 0: it is not. */
uint64_t rf_swim_isolated_ns(const struct rf_swim *swim);
/* It is cut off, or all others have just fallen silent. To be sure takes half a minute. */
bool rf_swim_may_be_isolated(const struct rf_swim *swim, uint64_t now_ns);

/* Whether that is this node's name. */
bool rf_swim_is_self(const struct rf_swim *swim, struct rf_slice name);

/* Counters and gauges. */
void rf_swim_get_stats(const struct rf_swim *swim, struct rf_swim_stats *ret_stats);

/* Asserts every invariant. O(nodes). */
void rf_swim_check(const struct rf_swim *swim);

#endif
