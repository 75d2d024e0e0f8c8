/* SPDX-License-Identifier: MIT
 *
 * serf.h - a Serf node as a pure state machine; the interface that the driver uses.
 *
 * It owns a SWIM state machine (swim.h) and adds Serf's layer: Lamport clocks, intents, member
 * statuses, graceful leave, reaping, reconnecting, name conflicts, and the forwarding of events and
 * queries.
 *
 * Every function that takes `now_ns` is an input and may produce outputs. After each input, call
 * rf_serf_next until it returns false and carry out the outputs. Call rf_serf_tick no later than
 * rf_serf_deadline_ns. Time is a monotonic clock in ns, greater than 0.
 *
 * There are no sockets, clocks, threads or logs here: equal configuration, seed and inputs give
 * byte-identical outputs. The driver handles all envelopes (label, encryption, CRC, compression).
 * Messages come from rf_packet_next and rf_stream_parser_message, and go to rf_packet_seal and
 * rf_stream_seal.
 *
 * Memory grows with members and queues up to the configured limits; the excess is dropped and
 * counted. Not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/encoding/address.h"
#include "gossip/base/counters.h"
#include "gossip/base/output.h"
#include "gossip/disk/snapshot.h"
#include "gossip/envelope/stream.h"
#include "gossip/swim/swim.h"

constexpr int RF_SERF_MEMBERS_MAX = 262144; /* in any status */
constexpr int RF_SERF_INTENTS_MAX = 16384;  /* intents for unknown members, kept for 5 minutes */
constexpr int RF_SERF_EVENT_SLOTS = 512;    /* Serf's EventBuffer and QueryBuffer */
/* recent user events kept for push/pull: 512 of 2 KiB */
constexpr int RF_SERF_EVENT_BYTES_MAX = 1 << 20;
constexpr int RF_SERF_JOIN_ADDRESSES_MAX = 16; /* tried concurrently by one join */
constexpr int RF_SERF_SLOT_EVENTS_MAX = 256;   /* user events, or queries, per Lamport time */
constexpr int RF_SERF_VOTERS_MAX = 1024;       /* votes counted in a conflict over our name */
/* our own queries in flight; only operators start them */
constexpr int RF_SERF_OWN_QUERIES_MAX = 4;
/* key requests waiting for the disk; more are rejected */
constexpr int RF_SERF_KEY_REQUESTS_MAX = 16;
/* members that relay each response to a query of ours */
constexpr int RF_SERF_RELAY_FACTOR_MAX = 5;
constexpr int RF_SERF_FILTER_EXPR_SIZE_MAX = 256; /* longer regular expressions never match */

enum rf_serf_status { /* wire values */
                      RF_SERF_NONE,
                      RF_SERF_ALIVE,
                      RF_SERF_LEAVING, /* has sent a leave intent, and still responds */
                      RF_SERF_LEFT,
                      RF_SERF_FAILED,
};

/* "none", "alive", "leaving", "left", "failed". */
const char *rf_serf_status_name(enum rf_serf_status status);

struct rf_serf_config {
    struct rf_swim_config swim; /* name, address, metadata, timing: see swim.h */
    uint64_t broadcast_timeout_ns;
    uint64_t leave_propagate_ns;
    uint64_t reap_interval_ns;
    uint64_t reconnect_interval_ns;
    uint64_t reconnect_timeout_ns; /* failed members are reaped after this time */
    uint64_t tombstone_timeout_ns; /* left members are reaped after this time */
    uint64_t recent_intent_ns;
    size_t members_max;
    size_t intents_max;
    /* On a name conflict, wait instead of emitting RF_OUTPUT_NAME_LOST. See rf_serf_is_waiting. */
    bool waits_for_name;
    bool starts_hidden; /* see rf_serf_show */
    /* The driver has a keyring, so key queries become RF_OUTPUT_KEY_REQUEST. Otherwise they get an
     * error response. */
    bool is_encrypted;
    /* State from before a restart, or NULL. The clocks resume, and so does the incarnation if the
     * name is unchanged. Its members become previous nodes, which are contacted like failed members
     * until they rejoin. Borrowed during rf_serf_new. */
    const struct rf_snapshot *restore;
};

/* Sets the profile's values, the default limits and Vsn 01 05 02 02 05 04. The caller then sets
 * name, address and metadata in config->swim. */
void rf_serf_config_init(struct rf_serf_config *config, enum rf_gossip_profile profile);

/* As rf_swim_check_settings, for the fields outside config->swim. */
[[nodiscard]] int rf_serf_check_settings(const struct rf_serf_config *config, struct rf_error *err);

struct rf_serf; /* opaque */

/*
 * Creates a single-node cluster. The first output is the node's own member event.
 * Ownership: name and metadata are copied. The caller frees *ret_serf with rf_serf_free.
 * Errors: -EINVAL invalid name, address, metadata or timing; -ENOMEM.
 */
[[nodiscard]] int rf_serf_new(const struct rf_serf_config *config, uint64_t seed, uint64_t now_ns,
                              struct rf_serf **ret_serf, struct rf_error *err);
void rf_serf_free(struct rf_serf *serf); /* accepts NULL */

/* Marks the start of a datagram of `size` bytes; see rf_swim_packet_begin. Not an input. */
void rf_serf_packet_begin(struct rf_serf *serf, size_t size);

/* Handles one message from rf_packet_next: type byte and body. Invalid messages are dropped and
 * counted. Outputs may be drained after each message or after the last one of the packet. `data` is
 * borrowed for the call; `from` is the packet's source. */
void rf_serf_receive(struct rf_serf *serf, uint64_t now_ns, const struct rf_address *from,
                     const uint8_t *data, size_t size);

/* Runs the timers that are due, if any. */
void rf_serf_tick(struct rf_serf *serf, uint64_t now_ns);

/* Latest time for the next rf_serf_tick; UINT64_MAX: never. */
uint64_t rf_serf_deadline_ns(const struct rf_serf *serf);

/* Pops the next output, or returns false. Its pointers are valid until the next input. */
bool rf_serf_next(struct rf_serf *serf, struct rf_output *ret_output);

/* ---- streams ---- */

/* Handles the message of an incoming stream. If there is a reply, returns true and its plaintext,
 * which is valid until the next input. The caller writes the reply, if any, and closes the
 * stream. */
bool rf_serf_accept(struct rf_serf *serf, uint64_t now_ns, const struct rf_address *from,
                    const struct rf_stream_message *message, const uint8_t **ret_reply,
                    size_t *ret_reply_size);

/* Reports the result of an RF_OUTPUT_EXCHANGE: `code` 0 with the reply, or a negative code (such as
 * -ECONNREFUSED, -ETIMEDOUT or RF_EMALFORMED) with an optional `text` and no reply. Report each
 * exchange once. Unknown and expired exchanges are ignored: the state machine tracks deadlines
 * too. */
void rf_serf_exchange_done(struct rf_serf *serf, uint64_t now_ns, uint64_t exchange_id, int code,
                           const char *text, const struct rf_stream_message *reply);

/* ---- local operations ---- */

/*
 * Joins through all `addresses` concurrently. Each produces an RF_OUTPUT_JOIN_RESULT with
 * *ret_join_id, and one success is enough. Its code is -ELOOP if the address is this node's own.
 * Errors: -EINVAL no address, or one without a port; RF_ELIMIT more than
 *         RF_SERF_JOIN_ADDRESSES_MAX, or too many exchanges in flight; -ESHUTDOWN this node is
 *         leaving.
 */
[[nodiscard]] int rf_serf_join(struct rf_serf *serf, uint64_t now_ns,
                               const struct rf_address *addresses, size_t addresses_count,
                               uint64_t *ret_join_id, struct rf_error *err);

/*
 * A hidden node previews the cluster without announcing itself: its joins send an empty member
 * list, and the peer replies with its own. The driver reads the reply, may change the metadata, and
 * calls rf_serf_show before rf_serf_exchange_done. The join is then repeated normally. The driver
 * must not pass packets to a hidden node, because the replies would piggyback its metadata.
 */
bool rf_serf_is_hidden(const struct rf_serf *serf);
void rf_serf_show(struct rf_serf *serf);

/* Whether each join begins with a preview even after rf_serf_show. */
void rf_serf_preview_joins(struct rf_serf *serf, bool is_on);

/*
 * Starts a graceful leave, which takes 1 to 12 s (2 to 3 s in a small LAN cluster) and ends with
 * RF_OUTPUT_LEFT. Keep driving the node until then. Returns 0 if it has already left.
 * Errors: -EALREADY a leave is in progress.
 */
[[nodiscard]] int rf_serf_leave(struct rf_serf *serf, uint64_t now_ns, struct rf_error *err);

/*
 * Replaces the metadata (encoded tags, see tags.h) and broadcasts it, unless it is unchanged.
 * Errors: -EINVAL longer than RF_META_SIZE_MAX; -ESHUTDOWN this node is leaving; -ENOMEM.
 */
[[nodiscard]] int rf_serf_set_meta(struct rf_serf *serf, uint64_t now_ns, const uint8_t *meta,
                                   size_t meta_size, struct rf_error *err);

/* Changes the advertised address and the metadata; see rf_swim_move. Errors: as
 * rf_serf_set_meta. */
[[nodiscard]] int rf_serf_move(struct rf_serf *serf, uint64_t now_ns,
                               const struct rf_address *address, const uint8_t *meta,
                               size_t meta_size, struct rf_error *err);

/* ---- persistence: disk/snapshot.h ---- */

/*
 * Encodes a full snapshot: this node, its clocks, and up to RF_PREVIOUS_NODES_MAX live members,
 * failed members and previous nodes, live ones first. O(members).
 * Ownership: the caller frees *ret_bytes.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_serf_snapshot(const struct rf_serf *serf, uint8_t **ret_bytes,
                                   size_t *ret_size);

/* Returns the clocks and the incarnation, which change without a member event. */
void rf_serf_get_clocks(const struct rf_serf *serf, struct rf_snapshot_clocks *ret_clocks,
                        uint32_t *ret_incarnation);

/* Picks addresses for rejoining the cluster, and returns their number. Each round yields every
 * previous node once, formerly live ones first, and then some failed members. *ret_is_last is set
 * at the end of a round. The names are valid for a directly following rf_serf_rejoin. */
size_t rf_serf_rejoin_pick(struct rf_serf *serf, struct rf_address *ret_addresses,
                           struct rf_slice *ret_names, size_t addresses_max, bool *ret_is_last);

/* As rf_serf_join, but an address is joined only if the node there has that name. `names` may be
 * NULL. */
[[nodiscard]] int rf_serf_rejoin(struct rf_serf *serf, uint64_t now_ns,
                                 const struct rf_address *addresses, const struct rf_slice *names,
                                 size_t addresses_count, uint64_t *ret_join_id,
                                 struct rf_error *err);

/* Returns the number of previous nodes and failed members. */
size_t rf_serf_rejoin_count(const struct rf_serf *serf);

/*
 * Serf's force-leave: marks a failed member as left on every node, which stops reconnect attempts.
 * With `prune` it is also removed. A leaving member becomes left when it dies; a live one refutes
 * the intent. rf_serf_force_leave_state reports the progress of the broadcast. Gossip may miss a
 * node, so a prune may be repeated for a member that is no longer known here.
 * Errors: RF_ENOTFOUND unknown member, without `prune`; -EINVAL it is this node, or it is alive and
 *         `prune` is set; -ESHUTDOWN this node is leaving; -EBUSY another force-leave is being
 *         broadcast; -ENOMEM applied locally, but not broadcast.
 */
[[nodiscard]] int rf_serf_force_leave(struct rf_serf *serf, uint64_t now_ns, const char *name,
                                      bool prune, struct rf_error *err);

enum rf_serf_force_leave_state {
    RF_SERF_FORCE_LEAVE_SENT,      /* the last intent has reached its transmit limit */
    RF_SERF_FORCE_LEAVE_PENDING,   /* it is still being broadcast */
    RF_SERF_FORCE_LEAVE_TIMED_OUT, /* broadcast_timeout_ns passed; it may still complete */
};

enum rf_serf_force_leave_state rf_serf_force_leave_state(const struct rf_serf *serf);
/* ---- outgoing queries ---- */

struct rf_serf_query_params {
    const char *name;        /* "_serf_list-keys" */
    struct rf_slice payload; /* borrowed for the call */
    uint64_t timeout_ns;     /* 0: Serf's default, 3.2 s for up to 9 members on a LAN */
    /* 0..RF_SERF_RELAY_FACTOR_MAX members that also relay each response, against packet loss. */
    uint8_t relay_factor;
};

/*
 * Sends a query to all members, including this one. Each member's ack and response produce one
 * RF_OUTPUT_RESPONSE each, with *ret_query_id. RF_OUTPUT_QUERY_DONE follows when as many have
 * responded as were alive or suspect at the start, or after the timeout.
 * Errors: RF_ELIMIT too many queries in flight, or larger than RF_QUERY_SIZE_MAX; -EINVAL
 *         relay_factor; -ESHUTDOWN this node is leaving; -ENOMEM.
 */
[[nodiscard]] int rf_serf_send_query(struct rf_serf *serf, uint64_t now_ns,
                                     const struct rf_serf_query_params *params,
                                     uint64_t *ret_query_id, struct rf_error *err);

/* Returns how many responses a new query would expect: all alive and suspect nodes. */
size_t rf_serf_responders_count(const struct rf_serf *serf);

/* In place of the key in "_serf_list-keys", this asks for fingerprints, and for a name of
 * rf_key_store_names as the message. A Serf agent ignores it, and lists its keys. */
#define RF_SERF_FINGERPRINTS_KEY "fingerprints"

/* While `reason` is not NULL, key queries other than for fingerprints fail with this static text,
 * and are not passed on. */
void rf_serf_refuse_key_queries(struct rf_serf *serf, const char *reason);

struct rf_serf_key_result {
    bool is_done;        /* false: `message` gives the reason */
    const char *message; /* human-readable, or NULL */
    /* For RF_KEY_LIST and RF_KEY_FINGERPRINTS: the keys, primary first. */
    const struct rf_slice *keys;
    size_t keys_count;
};

/* Completes an RF_OUTPUT_KEY_REQUEST and responds to its origin. Must be called exactly once for
 * each request, however late. All arguments are borrowed for the call. */
void rf_serf_key_done(struct rf_serf *serf, uint64_t now_ns, uint64_t request_id,
                      const struct rf_serf_key_result *result);

/* ---- state ---- */

struct rf_serf_member_view {
    const char *name; /* NUL-terminated */
    size_t name_size;
    struct rf_address address;
    const uint8_t *meta; /* 0xff and a map, or a bare role; read it with tags.h */
    size_t meta_size;
    uint8_t vsn[RF_VSN_SIZE];
    enum rf_serf_status status;
    uint64_t status_ltime;
};

/* Iterates over all members in no particular order, including this node. Start with *cursor = 0;
 * returns false at the end. Pointers are valid until the next input. O(1) per step. */
bool rf_serf_member_next(const struct rf_serf *serf, size_t *cursor,
                         struct rf_serf_member_view *ret_member);

/* Finds a member by name. Returns false if there is none. */
bool rf_serf_member_find(const struct rf_serf *serf, const char *name, size_t name_size,
                         struct rf_serf_member_view *ret_member);

/* Returns true if a member at that address has status alive. O(1). */
bool rf_serf_is_alive_at(const struct rf_serf *serf, const struct rf_address *address);

size_t rf_serf_members_count(const struct rf_serf *serf); /* in any status */
/* alive or leaving, including this node */
size_t rf_serf_alive_count(const struct rf_serf *serf);

/* Returns true if this node has weight 0, and another node waits for its name. A leave passes the
 * name on (swim/handover.c). */
bool rf_serf_should_hand_over(const struct rf_serf *serf);

/* Returns true once a push/pull with another node has been merged. */
bool rf_serf_has_exchanged(const struct rf_serf *serf);

/* Returns true if a node at that address is alive and not suspected. O(1). */
bool rf_serf_is_healthy_at(const struct rf_serf *serf, const struct rf_address *address);

/* The input behind rf_gossip_set_isolation. */
void rf_serf_set_isolation(struct rf_serf *serf, uint64_t now_ns, struct rf_gossip_isolation mode);

/* When this registry became isolated; 0: it is not, as far as it can tell. */
uint64_t rf_serf_isolated_ns(const struct rf_serf *serf);

struct rf_gossip_verified rf_serf_verified(const struct rf_serf *serf);

size_t rf_serf_exchanges_count(const struct rf_serf *serf); /* outgoing streams in flight */

/* Returns true if another node is a registry, and is neither suspect nor gone. */
bool rf_serf_has_healthy_registry(const struct rf_serf *serf);

/* Returns true if another node waits for this node's name, and gets it with the leave. */
bool rf_serf_has_successor(const struct rf_serf *serf);

/* Returns true while another node holds this node's name; only with `waits_for_name`. This node is
 * not a member then, and must not broadcast a leave, which would apply to the other node. */
bool rf_serf_is_waiting(const struct rf_serf *serf);

/* Returns true if no other member is alive, or this node is isolated. */
bool rf_serf_is_alone(const struct rf_serf *serf);

void rf_serf_get_stats(const struct rf_serf *serf, struct rf_serf_stats *ret_stats);
