/* SPDX-License-Identifier: MIT
 *
 * gossip.h - public API of the gossip library: runs this process as a node of a Serf cluster.
 *
 * rf_gossip_start binds the sockets and starts the gossip thread, which drives the Serf state
 * machine (serf/serf.h). The node retries its seeds indefinitely and reports membership changes to
 * one consumer thread through a bounded queue. The gossip thread blocks only on its own sockets:
 * host names are resolved on other threads, a slow consumer receives a full member list in place of
 * the events it missed, and the functions below wait for the gossip thread, never the reverse.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/base/slice.h"
#include "core/encoding/address.h"
#include "core/os/server_address.h"
#include "core/value/member.h"
#include "gossip/base/counters.h"
#include "gossip/base/data_dir.h"
#include "gossip/base/key.h"
#include "gossip/base/limits.h"
#include "gossip/base/settings.h"

/* The first byte of a stream between registries. No memberlist message type has this value. */
constexpr int RF_GOSSIP_PEER_STREAM_BYTE = 0xB7;

struct rf_gossip_tag {
    const char *name;
    const char *value;
};

struct rf_gossip_key {
    const uint8_t *bytes;
    size_t size; /* 16, 24 or 32: AES-128, -192, -256 */
};

/* This node's relation to its cluster. */
enum rf_gossip_state {
    RF_GOSSIP_JOINING, /* initial state: no other live member is known */
    RF_GOSSIP_JOINED,
    RF_GOSSIP_WAITING, /* another node holds its name; see `waits_for_name` */
    RF_GOSSIP_GONE,    /* it left, lost its name, or its weight was rejected */
};

/* rf_gossip_start copies all of it. A zeroed field selects the default. */
struct rf_gossip_config {
    const char *name; /* node name, unique in the cluster: 1..128 printable bytes */
    /* "HOST:PORT" or ":PORT"; port 0 picks one that is free for UDP and TCP */
    const char *bind;
    /* Address announced to peers: "HOST:PORT", "HOST" or ":PORT". NULL: the bind address. A missing
     * or zero port means the bound port. An empty or wildcard host is replaced by this host's
     * address (core/os/own_address.h), which is logged and tracked when it changes. */
    const char *advertise;
    /* Unique names; at most RF_GOSSIP_META_SIZE_MAX bytes when encoded. An empty or wildcard host
     * in the tag `addr` is replaced by this host's address, as in `advertise`. */
    const struct rf_gossip_tag *tags;
    size_t tags_count;
    /*
     * Addresses to join, "HOST:PORT" each; a host alone means both default ports. All are
     * tried at startup. A seed is retried with jittered backoff whenever no live member is at its
     * address (node/joiner.h), and its host name is resolved again on each attempt. A seed that is
     * this node is ignored.
     */
    const char *const *seeds;
    size_t seeds_count;
    /*
     * Queries a registry's client port for its gossip address, so that a seed may be a client
     * address. NULL: seeds must be gossip addresses.
     * Errors: RF_ENOTFOUND no registry serves clients there; for other codes the text gives the
     *         reason.
     * Threads: runs on a thread of its own and may block; see core/os/resolver.h.
     */
    rf_resolve *find_gossip;
    enum rf_gossip_profile profile;
    struct rf_gossip_settings settings; /* overrides of the profile */
    const struct rf_gossip_key *keys;   /* the first encrypts, any decrypts; none: plaintext */
    size_t keys_count;
    /* Keyring file in Serf's format (disk/keyring_file.h), or NULL. It must exist and be readable
     * only by its owner. Cluster-wide key changes are written to it before they take effect.
     * Mutually exclusive with `keys`, as in Serf. */
    const char *keyring_file;
    /* Keys change only by rf_gossip_keys_reload, and queries learn only their fingerprints. */
    bool locks_keys;
    /* Any value but the default needs a key, and restricts queries as `locks_keys` does. */
    enum rf_encryption encryption;
    const char *label; /* memberlist's cluster label; NULL or empty: none */
    /* Directory for the snapshot of members, clocks and incarnation; NULL: no persistence. After a
     * restart, even a graceful one, the node tries to rejoin the members in the snapshot. Borrowed
     * for the node's lifetime; no other writer may use it. */
    const struct rf_data_dir *data_dir;
    struct rf_log log; /* called on the gossip thread and on helper threads */
    bool has_consumer; /* queue events for rf_gossip_event_next */
    /* `bind` is a loopback address. Rebind to a free port on all addresses as soon as a member on
     * another host is seen. Do not use rf_gossip_bound with this. */
    bool widens_bind;
    /* `bind` is a loopback address that the operator did not choose. The start fails if the
     * snapshot has a member on another host, because this node would be cut off from it. */
    bool is_local_by_default;
    /* Complete a tag `addr` without a host with an address at which a TCP server listens. */
    bool finds_server;
    /* On a name conflict, wait until the name is free instead of shutting down with
     * RF_GOSSIP_EVENT_NAME_LOST. A waiting node is not a member; peers keep the other node. */
    bool waits_for_name;
    /* Validate the tag `replicas` against the cluster, and add it where it is missing and needed
     * (table/weight_stats.h). The node fetches a member list before it joins. If its weight is not
     * allowed, it shuts down without announcing itself, and sets `refusal` in its status. Before it
     * leaves, it sets its weight to 0. */
    bool checks_weight;
    /* With `checks_weight`: join with replicas=0, unless the cluster has a Go registry. */
    bool starts_draining;
    bool starts_unhealthy; /* with RF_FAILURE_NEVER_PASSED; see rf_gossip_set_health */
    /* Optional. Called on the gossip thread on each state change. It must not block or call this
     * API. */
    void (*on_state)(void *context, enum rf_gossip_state state);
    /* Optional, for `finds_server`. Called like `on_state`, with its context. */
    rf_server_callback *on_server;
    void *on_state_context;
    /* Optional. Takes ownership of an incoming connection that starts with
     * RF_GOSSIP_PEER_STREAM_BYTE. `fd` is non-blocking, and no byte has been read. Called on the
     * gossip thread; it must not block. NULL: such connections are rejected. */
    void (*on_peer_stream)(void *context, int fd);
    void *on_peer_stream_context;
    /* Optional, for a registry whose operator chose no placement. If its cluster has another one,
     * the node shuts down instead of joining, and sets `refusal` in its status. It joins anyway if
     * this function returns true by then. Called on the gossip thread. */
    bool (*is_established)(void *context);
    /* Required with `is_established`, whose context it gets. Until it returns true, the node also
     * shuts down if it has joined only other new registries, and then finds such a cluster. A
     * node without seeds does the same if such a cluster has had a registry at its address. */
    bool (*has_had_members)(void *context);
    void *is_established_context;
};

/*
 * Validates the settings.
 * Errors: -EINVAL a value is out of range, or two values conflict; the text names the options.
 */
[[nodiscard]] int rf_gossip_settings_check(const struct rf_gossip_settings *settings,
                                           enum rf_gossip_profile profile, struct rf_error *err);

/* Upper bound on the duration of a graceful leave, in ms; a suitable timeout for
 * rf_gossip_leave. */
uint32_t rf_gossip_settings_leave_ms(const struct rf_gossip_settings *settings,
                                     enum rf_gossip_profile profile);

/* Validates a name for a local node. Errors: -EINVAL, with the reason. */
[[nodiscard]] int rf_gossip_name_check(const char *name, struct rf_error *err);

/* Validates a keyring file. Errors: see disk/keyring_file.h. */
[[nodiscard]] int rf_gossip_keyring_check(const char *path, struct rf_error *err);

struct rf_gossip; /* opaque */

/*
 * Validates the configuration, binds the sockets and starts the gossip thread. Does not wait for a
 * join, but may block for seconds to resolve host names in `bind` and `advertise`.
 *
 * Ownership: the caller frees *ret_gossip with rf_gossip_free. It is not set on failure.
 * Errors: -EINVAL invalid name, address, tag, key, label or setting, or both keys and a keyring
 *         file; RF_ELIMIT a limit is exceeded; -EADDRINUSE or another -errno from the sockets;
 *         errors of reading the keyring file (disk/keyring_file.h).
 */
[[nodiscard]] int rf_gossip_start(const struct rf_gossip_config *config,
                                  struct rf_gossip **ret_gossip, struct rf_error *err);

/*
 * Leaves the cluster gracefully: broadcasts the leave, waits for it to propagate, and closes the
 * sockets. Returns 0 when done or if the node had already left; after that only rf_gossip_free is
 * useful.
 * Errors: -ETIMEDOUT not done within `timeout_ms`; the leave continues and the call may be
 *         repeated. -EHOSTUNREACH done, but no member responded: all are dead, or this node is
 *         isolated.
 * Threads: any. Blocks.
 */
[[nodiscard]] int rf_gossip_leave(struct rf_gossip *gossip, uint32_t timeout_ms);

/* Stops the thread immediately, closes the sockets and frees the node. Accepts NULL. Without a
 * prior rf_gossip_leave, peers see the node fail. No other call may be in progress. Events and
 * member lists stay valid and are freed separately. */
void rf_gossip_free(struct rf_gossip *gossip);

/*
 * Replaces the tags and broadcasts them. A node with replicas=0 leaves as soon as another node
 * waits for its name, and hands the name over. Errors: as rf_gossip_start for tags; -EPERM see
 * `checks_weight`; -ESHUTDOWN the node has left; -ETIMEDOUT. Threads: any.
 */
[[nodiscard]] int rf_gossip_set_tags(struct rf_gossip *gossip, const struct rf_gossip_tag *tags,
                                     size_t tags_count, struct rf_error *err);

/*
 * Sets the tag next-weight, or removes it if `next_weight` is negative. rf_gossip_set_tags removes
 * it too. Errors: -EPERM the cluster has a Go registry; RF_ELIMIT it does not fit; -ESHUTDOWN the
 * node has left; -ETIMEDOUT. Threads: any.
 */
[[nodiscard]] int rf_gossip_set_next_weight(struct rf_gossip *gossip, int32_t next_weight,
                                            struct rf_error *err);

/* What a service's tags say about it. Zeroed: healthy. */
struct rf_gossip_health {
    bool is_unhealthy;
    bool has_exited; /* its program has crashed; overrides the other fields */
    enum rf_failure failure;
    char output[64 + 1]; /* empty: none */
};

/*
 * Sets or removes the tag `check`, and check-failure and check-output as far as they fit.
 * rf_gossip_set_tags preserves them. Errors: RF_ELIMIT `check` does not fit; -EPERM the weight was
 * rejected; -ESHUTDOWN the node has left; -ETIMEDOUT. Threads: any.
 */
[[nodiscard]] int rf_gossip_set_health(struct rf_gossip *gossip,
                                       const struct rf_gossip_health *health, struct rf_error *err);

/* The bound address. Constant, and valid for the node's lifetime. */
const struct rf_address *rf_gossip_bound(const struct rf_gossip *gossip);

/* The cluster label; empty if there is none. Constant, and valid for the node's lifetime. */
struct rf_slice rf_gossip_label(const struct rf_gossip *gossip);

/*
 * Reports that a registry was just heard at that gossip address by another path. If this node has
 * not joined, is isolated, or does not hold the node there as alive, it exchanges state with it, at
 * most once a second per address. Success ends isolation; with `is_monitoring` it starts a new
 * isolation check instead.
 * Threads: any. Does not wait.
 */
void rf_gossip_reconnect(struct rf_gossip *gossip, const struct rf_address *address);

constexpr int RF_GOSSIP_SILENT_SEEDS_MAX = 16;

/*
 * Copies addresses of seeds that have never answered, and returns their number. Attempts to join
 * them back off, so pass one that becomes reachable to rf_gossip_reconnect. Needs `has_consumer`.
 * Threads: any.
 */
size_t rf_gossip_silent_seeds(struct rf_gossip *gossip,
                              struct rf_address ret_addresses[RF_GOSSIP_SILENT_SEEDS_MAX]);

/*
 * Sets how this node detects isolation. Initially it does not. If an isolated node stops holding
 * failures, its suspects get the minimum suspicion timeout to refute.
 * Threads: any. Does not wait.
 */
void rf_gossip_set_isolation(struct rf_gossip *gossip, struct rf_gossip_isolation isolation);

/* ---- members ---- */

/* A cluster member as this node sees it; may be this node. Strings are NUL-terminated. An embedded
 * NUL in a received name or value is replaced by byte 1, so that validation rejects it as a control
 * character instead of truncating the string. */
struct rf_gossip_member {
    const char *name;
    struct rf_address address;
    enum rf_member_state state;
    const struct rf_gossip_tag *tags; /* in the order received */
    size_t tags_count;
};

/* Returns the value of a tag, or NULL. It is valid as long as the member. */
const char *rf_gossip_member_tag(const struct rf_gossip_member *member, const char *name);

struct rf_gossip_members {
    size_t count;
    const struct rf_gossip_member *items; /* unordered; includes left and failed members */
};

/*
 * Returns a copy of the current member list.
 * Ownership: the caller frees *ret_members with rf_gossip_members_free.
 * Errors: -ENOMEM, -ETIMEDOUT.
 * Threads: any. Waits for the gossip thread, usually for less than a millisecond.
 */
[[nodiscard]] int rf_gossip_members(struct rf_gossip *gossip,
                                    struct rf_gossip_members **ret_members);
void rf_gossip_members_free(struct rf_gossip_members *members);

/* ---- events, for one consumer thread ---- */

enum rf_gossip_event_kind {
    RF_GOSSIP_EVENT_MEMBER, /* items[0] is new, or its state, address or tags changed */
    RF_GOSSIP_EVENT_REAPED, /* items[0] was reaped or pruned */
    RF_GOSSIP_EVENT_RESYNC, /* the complete member list; replaces all earlier events */
    /* Another node won a conflict over this node's name, by vote or by age. The sockets are closed;
     * the program should report this and exit. */
    RF_GOSSIP_EVENT_NAME_LOST,
    /* `isolated_ns`, `seed_registries_count`, `has_exchanged` or `verified` changed */
    RF_GOSSIP_EVENT_ISOLATION,
    /*
     * The initial member list is complete: all members learned while joining precede this event.
     * That remains true for the node's lifetime, even if it is isolated later. Sent after a
     * successful join through a seed or a member from the snapshot. With no seeds other than this
     * node, it is sent once every member from the snapshot has been tried, after about 3 s at most.
     * Repeated after each RESYNC.
     */
    RF_GOSSIP_EVENT_JOINED,
};

struct rf_gossip_event {
    enum rf_gossip_event_kind kind;
    struct rf_gossip_members members; /* one for MEMBER and REAPED, all for RESYNC, else none */
    /* When this registry became isolated (rf_clock_boot_ns), or 0. See struct
     * rf_gossip_isolation. This and the following fields are set in every event. */
    uint64_t isolated_ns;
    /* Other registries with RF_PEER_TAG that the seeds name (node/seed_count.h). An upper bound,
     * which falls as seeds are resolved and respond: until its first lookup ends, a host name other
     * than localhost counts as 8. */
    uint32_t seed_registries_count;
    bool has_exchanged; /* a push/pull with another node has completed, in either direction */
    struct rf_gossip_verified verified;
};

/* Returns a descriptor that polls readable while rf_gossip_event_next may return an event, or -1
 * without `has_consumer`. Do not read from it. Valid for the node's lifetime. */
int rf_gossip_event_fd(const struct rf_gossip *gossip);

/*
 * Returns the next event, or NULL: poll the descriptor then. Events lost to a full queue or a
 * failed allocation are replaced by one RESYNC event. The first event is the MEMBER event of this
 * node.
 *
 * Ownership: the caller frees the event with rf_gossip_event_free.
 * Threads: always the same one. Never blocks.
 */
struct rf_gossip_event *rf_gossip_event_next(struct rf_gossip *gossip);
void rf_gossip_event_free(struct rf_gossip_event *event);

/* The state of a member after a force-leave. */
struct rf_gossip_force_leave_result {
    bool is_known; /* false: it was removed from the member list */
    /* If known: LEFT; LEAVING until it is declared dead; ALIVE if it is running and refuted the
     * leave. */
    enum rf_member_state state;
};

/*
 * Serf's force-leave: marks a failed member as left on every node, which stops reconnect attempts.
 * With `prune` the member is also removed at once. Gossip may miss a node, so a prune may be
 * repeated for a member that is no longer known here.
 *
 * Returns 0 once the intent has been broadcast (about 0.5 s in a small LAN cluster) and a live
 * member has had time to refute it.
 * Errors: RF_ENOTFOUND unknown member, without `prune`; -EINVAL it is this node, or it is alive and
 *         `prune` is set; -ESHUTDOWN this node is leaving or has left; -EBUSY another force-leave
 *         is in progress; -ETIMEDOUT applied locally, but not broadcast within the broadcast
 *         timeout; -ENOMEM, possibly after it was applied locally.
 * Threads: any. Blocks for at most 15 s.
 */
[[nodiscard]] int rf_gossip_force_leave(struct rf_gossip *gossip, const char *name, bool prune,
                                        struct rf_gossip_force_leave_result *ret_result,
                                        struct rf_error *err);

/* ---- keys ---- */

/* Cluster-wide keyring operations. To rotate the primary key: install the new key, use it, then
 * remove the old one. Start each step only after the previous one succeeded on every node. */
enum rf_gossip_keys_op {
    RF_GOSSIP_KEYS_LIST,         /* list the installed keys */
    RF_GOSSIP_KEYS_INSTALL,      /* add a key for decryption */
    RF_GOSSIP_KEYS_USE,          /* make an installed key the primary key */
    RF_GOSSIP_KEYS_REMOVE,       /* remove a key other than the primary */
    RF_GOSSIP_KEYS_FINGERPRINTS, /* as LIST, but only Serf agents send the keys themselves */
};

struct rf_gossip_keys_request {
    enum rf_gossip_keys_op op;
    const char *key;      /* base64 of 16, 24 or 32 bytes; NULL for the two lists */
    uint32_t timeout_ms;  /* 0: Serf's query timeout, 3.2 s for up to 9 nodes, longer for more */
    uint8_t relay_factor; /* 0..5 other nodes that also relay each response, against packet loss */
};

enum rf_gossip_keys_state {
    RF_GOSSIP_KEYS_DONE,      /* succeeded; may still carry a message */
    RF_GOSSIP_KEYS_FAILED,    /* `message` is the node's error text */
    RF_GOSSIP_KEYS_NO_RESULT, /* acknowledged the request, but sent no result in time */
    RF_GOSSIP_KEYS_NO_ANSWER, /* sent neither an acknowledgement nor a result */
};

struct rf_gossip_keys_node {
    const char *name;
    enum rf_gossip_keys_state state;
    const char *message;                                            /* may be empty */
    enum rf_key_store store;                                        /* FINGERPRINTS only */
    size_t keys_count;                                              /* the two lists only */
    char fingerprints[RF_GOSSIP_KEYS_MAX][RF_KEY_FINGERPRINT_SIZE]; /* the primary key first */
};

struct rf_gossip_keys_key {
    char fingerprint[RF_KEY_FINGERPRINT_SIZE];
    char text[RF_GOSSIP_KEY_TEXT_SIZE]; /* base64; empty if no node has sent it */
    uint32_t nodes_count;               /* nodes that have the key */
    uint32_t primary_count;             /* nodes that use it as the primary key */
};

struct rf_gossip_keys_report {
    size_t nodes_count; /* nodes alive or suspect at the start, including this one */
    const struct rf_gossip_keys_node *nodes;  /* sorted by name */
    size_t answers_count;                     /* nodes that sent a result */
    size_t errors_count;                      /* nodes that reported a failure */
    size_t failed_members_count;              /* they were not asked, and may come back */
    char failed_member[RF_NAME_SIZE_MAX + 1]; /* the name of one of them */
    size_t keys_count;
    /* The two lists only; by descending nodes_count, then by fingerprint. */
    const struct rf_gossip_keys_key *keys;
};

/*
 * Runs a keyring operation on every node, including this one and Serf agents, and collects results
 * until all have arrived or the timeout expires. It succeeded if errors_count is 0 and
 * answers_count equals nodes_count; a node that does not respond is not an error of this call.
 * Operations are idempotent.
 *
 * Ownership: the caller frees *ret_report with rf_gossip_keys_report_free. It contains secret keys.
 * Errors: -EINVAL invalid key or other field; RF_ELIMIT 4 queries are in flight; -ESHUTDOWN the
 *         node left before the end; -ENOMEM; -ETIMEDOUT the gossip thread is unresponsive.
 * Threads: any. Blocks for up to the timeout, without blocking other callers.
 */
[[nodiscard]] int rf_gossip_keys_query(struct rf_gossip *gossip,
                                       const struct rf_gossip_keys_request *request,
                                       struct rf_gossip_keys_report **ret_report,
                                       struct rf_error *err);
void rf_gossip_keys_report_free(struct rf_gossip_keys_report *report);

/*
 * Reloads the keyring file and replaces the keys in use.
 * Errors: -ENOENT the node has no keyring file; errors of reading it (disk/keyring_file.h), which
 *         leave the keys unchanged; -ESHUTDOWN; -ENOMEM; -ETIMEDOUT the disk is unresponsive, and
 *         the reload completes when it recovers.
 * Threads: any. Blocks on the disk, for a few seconds at most.
 */
[[nodiscard]] int rf_gossip_keys_reload(struct rf_gossip *gossip, struct rf_error *err);

/* Replaces rf_gossip_config.encryption on a node with keys. Threads: any. Does not wait. */
void rf_gossip_set_encryption(struct rf_gossip *gossip, enum rf_encryption encryption);

/* rf_gossip_config.locks_keys. Threads: any. */
bool rf_gossip_locks_keys(const struct rf_gossip *gossip);

struct rf_keyring; /* envelope/keyring.h */

/*
 * If the keys changed since *generation (initially 0), frees *keyring, replaces it with a private
 * copy, or NULL if there are no keys, and updates *generation. A change is visible here before the
 * node acknowledges it.
 * Ownership: the caller frees the last *keyring with rf_keyring_free.
 * Errors: -ENOMEM; both arguments are unchanged then.
 * Threads: any. Does not wait for the gossip thread.
 */
[[nodiscard]] int rf_gossip_keyring_update(struct rf_gossip *gossip, uint64_t *generation,
                                           struct rf_keyring **keyring);

/* ---- status and counters ---- */

struct rf_gossip_status {
    bool joined;                  /* the node is running and knows another live member */
    bool left;                    /* rf_gossip_leave has completed */
    bool name_lost;               /* see RF_GOSSIP_EVENT_NAME_LOST */
    struct rf_address advertised; /* gossip address announced to peers */
    struct rf_address addr; /* the tag `addr` if its host was filled in automatically, else empty */
    enum rf_gossip_state state;
    size_t members_count;
    size_t alive_count;                  /* alive or leaving, including this node */
    uint64_t join_tries_count;           /* attempts through seeds and previous nodes */
    char join_error[RF_ERROR_TEXT_SIZE]; /* reason of the last failed attempt, or empty */
    struct rf_error refusal; /* see `checks_weight` and `is_established`; code 0: none */
};

/* Errors: -ETIMEDOUT, -ENOMEM. Threads: any. Waits for the gossip thread. */
[[nodiscard]] int rf_gossip_get_status(struct rf_gossip *gossip,
                                       struct rf_gossip_status *ret_status);

/* Valid for the node's lifetime. Any thread may read them. */
const struct rf_gossip_counters *rf_gossip_counters(const struct rf_gossip *gossip);

/*
 * Copies the counters of the SWIM and Serf state machines.
 * Errors: -ETIMEDOUT, -ENOMEM.
 * Threads: any. Waits for the gossip thread.
 */
[[nodiscard]] int rf_gossip_get_serf_stats(struct rf_gossip *gossip,
                                           struct rf_serf_stats *ret_stats);
