/* SPDX-License-Identifier: MIT
 *
 * swim.h - membership and failure detection, compatible with memberlist, as a pure state machine.
 *
 * Implements "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol",
 * DSN 2002, with memberlist's push/pull and "Lifeguard: Local Health Awareness for More Accurate
 * Failure Detection", DSN-W 2018. docs/internals/gossip.md has the rules and the deviations.
 *
 * Each input carries a monotonic time in ns. It appends outputs for the driver to `out`, and events
 * for the Serf layer; drain both after each call. Labels, encryption and CRCs are handled outside.
 *
 * Memory grows with the number of nodes, up to the configured limits. If an allocation fails, the
 * message that needed it is dropped and counted. Not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/random.h"
#include "core/encoding/address.h"
#include "gossip/base/counters.h"
#include "gossip/base/output.h"
#include "gossip/base/settings.h"
#include "gossip/codec/message.h"
#include "gossip/envelope/stream.h"
#include "gossip/table/broadcast.h"
#include "gossip/table/nodes.h"

constexpr int RF_SWIM_NODES_MAX = 65536; /* default; a quarter of a registry's member limit */
/* outgoing streams: joins, push/pulls, TCP pings, reconnects */
constexpr int RF_SWIM_EXCHANGES_MAX = 64;
/* also bounds indirect checks; the profiles use up to 4 */
constexpr int RF_SWIM_GOSSIP_NODES_MAX = 32;
constexpr int RF_SWIM_PACKET_SIZE_MIN = 1024; /* an alive message with full metadata must fit */
/* for packets that we fill; larger ones would fragment */
constexpr int RF_SWIM_PACKET_SIZE_MAX = 8192;
constexpr int RF_SWIM_DIRECT_SIZE_MAX = 9216;  /* for a user message sent directly */
constexpr int RF_SWIM_OWN_NAME_SIZE_MAX = 128; /* the limit of Go peers that validate names */
constexpr int RF_SWIM_USER_QUEUES = 3;         /* the Serf layer's intents, queries and events */
constexpr int RF_SWIM_USER_QUEUE_MAX = 4096;   /* Serf's MaxQueueDepth */
constexpr int RF_SWIM_INTENT_SIZE_MAX = 512;   /* a name of 255 bytes and three fields */

struct rf_swim_config {
    const char *name;          /* copied; 1..128 printable bytes */
    struct rf_address address; /* advertised; IPv4 in 4-byte form; port > 0 */
    const uint8_t *meta;       /* copied; encoded tags, at most RF_META_SIZE_MAX */
    size_t meta_size;
    uint8_t vsn[RF_VSN_SIZE];
    /* Last incarnation used under this name, or 0. The node starts above it, so that peers that
     * hold it dead accept it at once. */
    uint32_t incarnation;
    /* Returns the incarnation in which a node of that name left or failed, also after its purge,
     * or 0 if none did. Only a registry asks. NULL: nothing is remembered. */
    uint32_t (*departed_incarnation)(const void *context, struct rf_slice name);
    /* Returns true if a peer has mentioned that name although this node has no such member, so that
     * it may have departed before this node's start. Only a registry asks. NULL: never. */
    bool (*may_have_departed)(const void *context, struct rf_slice name);
    const void *departed_context; /* for both functions */
    /* Timing and fan-out; rf_swim_config_init fills in a profile. */
    uint64_t tcp_timeout_ns;
    uint64_t probe_interval_ns;
    uint64_t probe_timeout_ns;
    uint64_t gossip_interval_ns;
    uint64_t push_pull_interval_ns;
    uint64_t gossip_to_the_dead_ns;
    uint64_t pause_threshold_ns; /* a longer delay counts as a local pause (time.c); 0: never */
    /* Unix time at startup. Nodes with agreeing clocks share a probe schedule. 0: use a random
     * phase. */
    uint64_t wall_ns;
    uint32_t indirect_checks;
    uint32_t retransmit_mult;
    uint32_t suspicion_mult;
    uint32_t suspicion_max_timeout_mult;
    uint32_t awareness_max; /* exclusive bound of the awareness score */
    uint32_t gossip_nodes;
    bool tcp_pings;
    /* sizes */
    size_t packet_size;     /* budget for compound messages */
    size_t packet_overhead; /* label (2 + length) plus encryption (29), if used */
    size_t nodes_max;       /* further nodes are dropped and counted */
    size_t queue_max;       /* queued broadcasts about nodes */
};

/* Validates a name for a local node. Errors: -EINVAL, with the reason. */
[[nodiscard]] int rf_swim_name_check(const char *name, struct rf_error *err);

/* Sets the profile's values and the default limits. Name, address and metadata stay empty. */
void rf_swim_config_init(struct rf_swim_config *config, enum rf_gossip_profile profile);

/* Validates timing and fan-out. Errors: -EINVAL, the text names the options. */
[[nodiscard]] int rf_swim_check_settings(const struct rf_swim_config *config, struct rf_error *err);

/* ---- events for the Serf layer ---- */

enum rf_swim_event_type {
    RF_SWIM_EVENT_JOIN,     /* node `name` became alive */
    RF_SWIM_EVENT_LEAVE,    /* it left or died */
    RF_SWIM_EVENT_UPDATE,   /* its address or metadata changed */
    RF_SWIM_EVENT_CONFLICT, /* a message claims `name` for `address` */
    RF_SWIM_EVENT_USER,     /* `bytes`: the body of a user message, without its type byte */
    RF_SWIM_EVENT_LEFT,     /* our leave was broadcast, or timed out */
    /* open a push/pull to `address`: `name`, `exchange_id`, `deadline_ns`, `is_join` */
    RF_SWIM_EVENT_PUSH_PULL,
    RF_SWIM_EVENT_NOTICE, /* an event to log: `notice`, `name`, `address`, `text` */
    RF_SWIM_EVENT_LOST,   /* events were lost (out of memory): rescan all nodes */
};

struct rf_swim_event {
    enum rf_swim_event_type type;
    struct rf_address address;
    struct rf_slice name;
    struct rf_slice bytes;
    const char *text; /* human-readable, or NULL */
    union {
        bool is_confirmed;     /* RF_SWIM_EVENT_LEFT: false if no member responded */
        enum rf_notice notice; /* RF_SWIM_EVENT_NOTICE */
        struct {               /* RF_SWIM_EVENT_PUSH_PULL */
            uint64_t exchange_id;
            uint64_t deadline_ns;
            bool is_join;
        };
    };
};

/* ---- the state machine ---- */

struct rf_swim; /* private to gossip/swim */

/*
 * Creates a single-node cluster. The first event is the node's own join. Outputs go to `out`.
 * Ownership: the caller frees *ret_swim with rf_swim_free; `out` is borrowed until then.
 * Errors: -EINVAL invalid name, address, metadata or timing; -ENOMEM.
 */
[[nodiscard]] int rf_swim_new(const struct rf_swim_config *config, struct rf_records *out,
                              uint64_t seed, uint64_t now_ns, struct rf_swim **ret_swim,
                              struct rf_error *err);
void rf_swim_free(struct rf_swim *swim); /* accepts NULL */

/* Call first for each input. Detects that the process or host was paused past a deadline, and
 * extends the timers accordingly. Returns the length of the pause, or 0; the Serf layer shifts its
 * own timers by it. rf_swim_receive and rf_swim_tick call it themselves. */
uint64_t rf_swim_time(struct rf_swim *swim, uint64_t now_ns);

/* Marks the start of a datagram of `size` bytes. Replies to its messages total at most that size,
 * except for the first ack to a member. Without this call each message counts as its own packet. */
void rf_swim_packet_begin(struct rf_swim *swim, size_t size);

/* Handles one message of a packet. `message` is borrowed for the call. */
void rf_swim_receive(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *from,
                     struct rf_slice message);
void rf_swim_tick(struct rf_swim *swim, uint64_t now_ns);
uint64_t rf_swim_deadline_ns(const struct rf_swim *swim);

/* Pops the next event, or returns false. Its strings are valid until the next input. */
bool rf_swim_next(struct rf_swim *swim, struct rf_swim_event *ret_event);

/* Returns true if `address`, taken from a message, belongs to a known node. Otherwise nothing may
 * be sent there, and the refusal is counted. */
bool rf_swim_may_send_to(struct rf_swim *swim, const struct rf_address *address);

/* Returns true once per packet: a member gets one full reply, however many requests it packs. */
bool rf_swim_take_answer(struct rf_swim *swim);

/* Sends a message without piggybacking. */
void rf_swim_send_direct(struct rf_swim *swim, const struct rf_address *to,
                         const struct rf_message *message);

/* Sends a user message directly, without piggybacking. */
void rf_swim_send_user(struct rf_swim *swim, const struct rf_address *to, struct rf_slice body);

/* Sends the messages in one packet to each live registry. */
void rf_swim_send_to_registries(struct rf_swim *swim, const struct rf_message *messages,
                                size_t count);

/* Queues a user message; queue 0 has the highest priority. Returns as rf_broadcast_queue. */
bool rf_swim_queue_user(struct rf_swim *swim, size_t queue_index, struct rf_slice body,
                        enum rf_broadcast_notice notice);

/* Returns and clears the completion flag `notice` of that queue. */
bool rf_swim_broadcast_finished(struct rf_swim *swim, size_t queue_index,
                                enum rf_broadcast_notice notice);
size_t rf_swim_queue_count(const struct rf_swim *swim, size_t queue_index);

/* The cluster size that determines the transmit limit of user messages. */
void rf_swim_set_members_count(struct rf_swim *swim, size_t count);

/* ---- streams and push/pull ---- */

enum rf_exchange_purpose {
    RF_EXCHANGE_NONE, /* unused slot */
    RF_EXCHANGE_PING,
    RF_EXCHANGE_PERIODIC,
    RF_EXCHANGE_JOIN,
    RF_EXCHANGE_RECONNECT,
};

/* An outgoing stream. */
struct rf_swim_exchange {
    uint64_t id;
    enum rf_exchange_purpose purpose;
    uint64_t join_id;
    struct rf_address address;
    uint64_t deadline_ns;
    bool is_name_check; /* the ping that precedes a push/pull with a named node */
    bool is_preview;    /* these two belong to the Serf layer: see rf_serf_is_hidden */
    bool follows_preview;
};

/* Registers a push/pull with `address` and emits RF_SWIM_EVENT_PUSH_PULL, on which the Serf layer
 * adds its state and opens the stream. Returns the exchange id, or 0 if RF_SWIM_EXCHANGES_MAX are
 * in flight.
 *
 * `name` is the node that is expected there, or empty for any. A remembered address may belong to
 * another cluster by now, so the Serf layer first pings that name over TCP. */
uint64_t rf_swim_push_pull(struct rf_swim *swim, uint64_t now_ns, const struct rf_address *address,
                           struct rf_slice name, enum rf_exchange_purpose purpose,
                           uint64_t join_id);

/* Returns an exchange that is in flight, or NULL. */
struct rf_swim_exchange *rf_swim_exchange_find(struct rf_swim *swim, uint64_t exchange_id);

/* Returns the id of an exchange that is past its deadline, or 0. */
uint64_t rf_swim_exchange_expired(const struct rf_swim *swim, uint64_t now_ns);

/* Reports the end of an outgoing stream: `code` is 0, with the ack if there was one, or negative.
 * Returns true for a push/pull; the caller then merges the reply and calls
 * rf_swim_push_pull_done. */
bool rf_swim_exchange_done(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id, int code,
                           const struct rf_ack *ack, struct rf_swim_exchange *ret_exchange);
void rf_swim_push_pull_done(struct rf_swim *swim, uint64_t now_ns,
                            const struct rf_swim_exchange *exchange, int code);

/* Count the outgoing streams in flight: all of them, or those of one join. */
size_t rf_swim_exchanges_count(const struct rf_swim *swim);
uint32_t rf_swim_joins_count(const struct rf_swim *swim, uint64_t join_id);

/* Handles the first message of an incoming stream. Returns false for a ping to another name. */
bool rf_swim_on_stream(struct rf_swim *swim, const struct rf_stream_message *message);

/* Call before encoding the reply to a join. Opens the claims that it makes to live names, whose
 * holders that reply then lists as suspect. */
void rf_swim_open_claims(struct rf_swim *swim, uint64_t now_ns,
                         const struct rf_stream_message *join);

/* Appends a complete push/pull message with all nodes. Errors: -ENOBUFS. */
[[nodiscard]] int rf_swim_state_encode(const struct rf_swim *swim, bool join,
                                       struct rf_slice user_state, struct rf_packer *packer);

/*
 * Checks protocol versions and merges the nodes that `peer` sent. For an incoming stream the peer's
 * port is ephemeral.
 * Errors: RF_EVERSION nothing was merged; the text names the incompatible node.
 */
[[nodiscard]] int rf_swim_merge(struct rf_swim *swim, uint64_t now_ns,
                                const struct rf_address *peer, bool is_inbound,
                                const struct rf_stream_message *message, struct rf_error *err);

/* ---- leaving and updating ---- */

/* Starts to leave. RF_SWIM_EVENT_LEFT follows when peers have been notified, or after the timeout.
 * `intent` is the Serf leave intent to send along: 1..RF_SWIM_INTENT_SIZE_MAX bytes. */
void rf_swim_leave(struct rf_swim *swim, uint64_t now_ns, struct rf_slice intent,
                   uint64_t timeout_ns);

/* Replaces the metadata and broadcasts it. Errors: -ENOMEM. */
[[nodiscard]] int rf_swim_update(struct rf_swim *swim, uint64_t now_ns, struct rf_slice meta);

/* Sends a TCP ping with this node's age (0: omit it) to another node that uses our name. Returns
 * the exchange id, or 0 if too many are in flight. */
uint64_t rf_swim_ping_with_age(struct rf_swim *swim, const struct rf_address *address,
                               uint64_t age_ms, uint64_t deadline_ns);

/* Tells the node that holds our name that we wait for it. Repeat it once per probe interval. */
void rf_swim_ask_for_name(struct rf_swim *swim, const struct rf_address *holder);

/* Returns true if another node waits for our name. rf_swim_leave passes the name on to it. */
bool rf_swim_has_successor(const struct rf_swim *swim);

/* Sends our alive message directly to `to`. */
void rf_swim_send_alive(struct rf_swim *swim, const struct rf_address *to);

/*
 * Changes this node's address and metadata. Peers see the node as failed for about 0.5 s, or 2 s in
 * a large cluster.
 * Errors: -ENOMEM; RF_ELIMIT the incarnation is exhausted.
 */
[[nodiscard]] int rf_swim_move(struct rf_swim *swim, uint64_t now_ns,
                               const struct rf_address *address, struct rf_slice meta);

/* Call after rf_swim_move if no peer knows this node yet: suppresses the leave from the old
 * address. */
void rf_swim_move_silently(struct rf_swim *swim);

/* The input behind rf_gossip_set_isolation. */
void rf_swim_set_isolation(struct rf_swim *swim, uint64_t now_ns, struct rf_gossip_isolation mode);

/* Starts to verify the member list if `absences_count` is new (verify.c). */
void rf_swim_verify(struct rf_swim *swim, uint64_t now_ns, uint32_t absences_count);

/* ---- accessors ---- */

/* Whether the node has RF_PEER_TAG. */
bool rf_node_is_peer(const struct rf_node *node);

/* Valid for the state machine's lifetime. */
const struct rf_node *rf_swim_self(const struct rf_swim *swim);
const struct rf_node_table *rf_swim_nodes(const struct rf_swim *swim); /* includes this node */

/* The generator shared by both layers, so that equal seeds give equal runs. */
struct rf_random *rf_swim_random(struct rf_swim *swim);

/* When this node was last pinged by name; 0: never. */
uint64_t rf_swim_pinged_by_name_ns(const struct rf_swim *swim);
/* When this registry became isolated; 0: it is not. */
uint64_t rf_swim_isolated_ns(const struct rf_swim *swim);
struct rf_gossip_verified rf_swim_verified(const struct rf_swim *swim);

/* Returns true if `name` is this node's name. */
bool rf_swim_is_self(const struct rf_swim *swim, struct rf_slice name);

/* Counters and gauges. */
void rf_swim_get_stats(const struct rf_swim *swim, struct rf_swim_stats *ret_stats);
