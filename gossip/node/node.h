/* SPDX-License-Identifier: MIT
 *
 * node.h - internals of the driver behind gossip.h. Each file calls only those listed before it.
 *
 * - call.c: runs functions on the gossip thread for other threads
 * - member.c: force-leave, and this node's tags and weight
 * - log.c: rate-limited logging
 * - snapshot.c: collects changes for the snapshot file
 * - key_query.c: cluster-wide keyring operations
 * - keys.c: the local keyring and its file
 * - thread.c: the event loop, which feeds the state machine and executes its outputs
 * - start.c: startup and shutdown
 *
 * The "driver" runs the Serf state machine (serf/serf.h) on the gossip thread: it has the sockets,
 * the clock and the files. The "consumer" is the thread that reads the node's events. A "seed" is a
 * configured address to join. A field that ends in `_wanted` asks the gossip thread for a change,
 * and one that ends in `_at_ns` is the time at which something is next due.
 */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/text.h"
#include "gossip/disk/keyring_thread.h"
#include "gossip/disk/snapshot_file.h"
#include "gossip/envelope/keyring.h"
#include "gossip/envelope/packet.h"
#include "gossip/envelope/replay.h"
#include "gossip/gossip.h"
#include "gossip/io/advertise.h"
#include "gossip/io/fork.h"
#include "gossip/io/receiver.h"
#include "gossip/io/sockets.h"
#include "gossip/io/streams.h"
#include "gossip/node/events.h"
#include "gossip/node/joiner.h"
#include "gossip/serf/serf.h"

/* Log topics. Peers can trigger these messages, so each topic has a limit per minute. */
enum rf_driver_topic {
    RF_TOPIC_PACKET_REJECTED,
    RF_TOPIC_SEND_FAILED,
    RF_TOPIC_RECEIVE_FAILED,
    RF_TOPIC_STREAM_REJECTED,
    RF_TOPIC_ACCEPT_FAILED,
    RF_TOPIC_RESYNC,
    RF_TOPIC_MEMBER,
    RF_TOPIC_WILDCARD,
    RF_TOPIC_CONFLICT,
    RF_TOPIC_OWN_CONFLICT,
    RF_TOPIC_UDP_BROKEN,
    RF_TOPIC_REFUTE,
    RF_TOPIC_SUSPECT,
    RF_TOPIC_PUSH_PULL,
    RF_TOPIC_ADDRESS_REUSED,
    RF_TOPIC_PAUSED,
    RF_TOPIC_LIMIT,
    RF_TOPIC_KEYS,
    RF_TOPICS_COUNT,
};

/* Records waiting to be written to the snapshot file, which lets the node rejoin after a restart.
 */
struct rf_driver_snapshot {
    struct rf_snapshot_file *file; /* NULL: no persistence */
    uint8_t *bytes;        /* the next batch: RF_SNAPSHOT_BATCH_SIZE bytes, lazily allocated */
    size_t size;           /* used bytes of `bytes` */
    bool has_lost_records; /* so the next batch must be a full snapshot */
    uint64_t next_ns;      /* earliest time of the next batch */
    struct rf_snapshot_clocks clocks; /* the Lamport clocks that were last recorded */
    uint32_t incarnation;             /* this node's incarnation that was last recorded */
};

struct rf_call; /* call.c */

/* A queued operation on the local keyring: a key query from a node, or a reload of the file. */
struct rf_key_job {
    uint64_t request_id; /* the id of the RF_OUTPUT_KEY_REQUEST to answer; 0 for a reload */
    enum rf_key_op op;
    uint8_t key[RF_KEY_SIZE_MAX]; /* the key to install, use or remove */
    size_t key_size;              /* the size in the query; above RF_KEY_SIZE_MAX it is invalid */
    char requested_by[RF_QUOTE_SIZE]; /* the quoted name of the node that has asked, for the log */
    void *reload; /* the call waiting for a reload (rf_driver_call_end), or NULL */
};

constexpr int RF_KEY_JOBS_MAX = RF_SERF_KEY_REQUESTS_MAX + 4; /* plus a few reloads */

/* See placement_check.c. Zeroed: nothing is checked. */
struct rf_placement_check {
    bool (*is_established)(void *context);
    bool (*has_had_members)(void *context);
    void *context;
    bool is_pending; /* no list of other nodes has arrived yet */
    uint64_t started_ns;
    uint64_t seeds_end_ns; /* until then, the replies of further seeds are judged too */
    bool is_empty;         /* it has joined other nodes, but has had no members to look up */
};

struct rf_gossip {
    struct rf_gossip_counters counters; /* written by the gossip thread */

    /* ---- constant after startup ---- */
    struct rf_log log;
    char name[RF_GOSSIP_OWN_NAME_SIZE_MAX + 1];
    uint8_t label[RF_GOSSIP_LABEL_SIZE_MAX]; /* the cluster label; `envelope.label` has its size */
    struct rf_address bound; /* the sockets' local address; it changes only with `widens_bind` */
    bool has_consumer;       /* events are queued for rf_gossip_event_next */
    bool checks_weight;      /* this node's weight must be one that the cluster allows */
    bool locks_keys;         /* only a reload changes the keys, and queries get only fingerprints */
    void (*on_state)(void *context, enum rf_gossip_state state); /* optional */
    rf_server_callback *on_server;                               /* optional */
    struct rf_server_address server; /* what `on_server` was last given */
    void *on_state_context;
    void (*on_peer_stream)(void *context, int fd); /* optional */
    void *on_peer_stream_context;
    pthread_t thread;
    bool has_thread;                 /* `thread` was started, and must be joined */
    struct rf_fork_guard fork_guard; /* closes `sockets` and `streams` in a forked child */

    /* ---- shared between threads ---- */
    int wake_fd; /* eventfd: wakes the gossip thread for the fields below, and for DNS lookups */
    atomic_bool stop_wanted;  /* the thread must end at once, without a leave */
    atomic_bool leave_wanted; /* the node must leave gracefully */
    _Atomic(enum rf_encryption) encryption_wanted; /* the thread copies it to `encryption` */
    _Atomic(struct rf_call *) call; /* the call that waits for the gossip thread, or NULL */
    pthread_mutex_t call_mutex; /* allows one call at a time; the gossip thread never holds it */
    sem_t left;                 /* posted when the sockets are closed; each waiter posts it again */
    atomic_int leave_code;      /* result of rf_gossip_leave; written before `left` is posted */
    struct rf_events events;    /* the consumer's queue */

    /* Guards the next six fields and changes of `keyring`. Never held across I/O. */
    pthread_mutex_t shared_mutex;
    uint64_t keyring_generation; /* starts at 1, and grows with each change of `keyring` */
    struct rf_gossip_isolation isolation_wanted;                /* from rf_gossip_set_isolation */
    struct rf_address silent_seeds[RF_GOSSIP_SILENT_SEEDS_MAX]; /* seeds that have never answered */
    size_t silent_seeds_count;
    /* Gossip addresses at which a registry was heard by another path (rf_gossip_reconnect), and
     * which the gossip thread has yet to try. */
    struct rf_address heard[RF_JOIN_HEARD_MAX];

    size_t heard_count;
    atomic_bool has_hints; /* `isolation_wanted` or `heard` has changed, unseen by the thread */

    /* ---- owned by the gossip thread ---- */
    int epoll_fd;
    struct rf_gossip_sockets sockets;

    /* Keys. */
    struct rf_keyring *keyring;               /* the keys in use; without any, gossip is plain */
    enum rf_encryption encryption;            /* whether plaintext is sent or accepted with keys */
    struct rf_keyring_thread *keyring_thread; /* reads and writes the file; NULL: no keyring file */
    struct rf_key_job key_jobs[RF_KEY_JOBS_MAX]; /* FIFO; the keyring thread works on [0] */
    size_t key_jobs_count;
    bool is_keyring_busy; /* the keyring thread is working on key_jobs[0] */
    /* The cluster-wide key operations that this node has started: key_query.c. */
    struct rf_key_query *key_queries[RF_SERF_OWN_QUERIES_MAX];

    /* The protocol. */
    struct rf_envelope envelope; /* the label and the keys for sealing and opening messages */
    struct rf_serf *serf;
    struct rf_streams *streams; /* the open TCP connections */
    /* The nonces of recent encrypted messages, to detect replays. There are two sets, so that the
     * nonces of packets do not evict the rarer ones of streams. */
    struct rf_replay packets_replay;
    struct rf_replay streams_replay;

    struct rf_joiner joiner;       /* joins and rejoins the cluster through the seeds */
    struct rf_advertise advertise; /* our tags, and the addresses that follow the host's address */
    /* The next poll of the host's address. UINT64_MAX: no advertised address depends on it. */
    uint64_t advertise_at_ns;

    struct rf_address advertised; /* the gossip address that peers are given */
    struct rf_driver_snapshot snapshot;

    /* This node's state. */
    struct rf_error refusal; /* why its name was lost, or its weight or placement rejected, if so */
    struct rf_placement_check placement_check;
    struct rf_gossip_health health; /* the service's health, as the tags publish it */
    bool
        has_new_registry; /* one has joined or changed since the tag `replicas` was last reviewed */
    bool starts_draining; /* the node joins with weight 0, unless the cluster has a Go registry */
    /* The sockets are bound to loopback, and move to all addresses once a member on another host is
     * seen. It is cleared after that. */
    bool widens_bind;

    bool is_open;               /* the sockets are open */
    bool is_leaving;            /* a graceful leave has begun */
    bool has_left;              /* the graceful leave is complete */
    bool has_lost_name;         /* another node has won a conflict over our name */
    enum rf_gossip_state state; /* the state that `on_state` was last given */

    /* What the consumer was last told: see struct rf_gossip_event. */
    bool has_sent_joined;           /* RF_GOSSIP_EVENT_JOINED was queued */
    uint64_t isolated_ns;           /* when this node became isolated, or 0 */
    uint32_t seed_registries_count; /* an upper bound on the other registries that the seeds name */
    struct rf_gossip_verified verified;
    bool has_exchanged; /* a push/pull with another node has completed */

    /* The event loop. */
    bool close_wanted;           /* close the sockets after the current outputs */
    uint64_t drop_counter_at_ns; /* the next read of the kernel's count of dropped packets */
    uint64_t accept_resume_ns;   /* when to accept connections again; UINT64_MAX: not paused */
    /* When to retry queueing the full member list for the consumer, after memory ran out.
     * UINT64_MAX: no retry is pending. */
    uint64_t resync_retry_ns;

    struct rf_log_limit log_limits[RF_TOPICS_COUNT];
    /* Outgoing streams that failed immediately. They are reported after the current outputs. */
    struct rf_stream_result failed_exchanges[RF_SWIM_EXCHANGES_MAX];

    size_t failed_exchanges_count;

    /* Buffers. */
    struct rf_lzw_workspace workspace;  /* for compression */
    struct rf_packet packet;            /* the received packet that is being handled */
    struct rf_receiver *receiver;       /* the last batch of received datagrams */
    uint8_t sealed[RF_PACKET_SIZE_MAX]; /* the packet that is being sent, in its envelope */
};

/* Adds the sockets and the eventfd to epoll, before the thread starts. Returns 0 or -errno. */
[[nodiscard]] int rf_driver_listen(const struct rf_gossip *gossip);

/* The gossip thread's entry point; `context` is the node. */
void *rf_driver_run(void *context);

/* Wakes the gossip thread. Threads: any. */
void rf_driver_wake(const struct rf_gossip *gossip);

/* ---- call.c ---- */

/* A function to run on the gossip thread. It returns a result code and fills in `err`, or returns
 * RF_DRIVER_LATER and completes later through rf_driver_call_end. */
typedef int rf_driver_run_call(struct rf_gossip *gossip, uint64_t now_ns, void *argument,
                               struct rf_error *err);
constexpr int RF_DRIVER_LATER = 1;

/*
 * Runs `run` on the gossip thread, waits for it, and returns its code. `run` gets a copy of the
 * `size` bytes at `argument`, which is copied back afterwards. It must not rely on pointers into
 * the caller, which may time out.
 * Errors: -ETIMEDOUT, -ENOMEM; `argument` is unchanged then.
 * Threads: any but the gossip thread.
 */
[[nodiscard]] int rf_driver_call(struct rf_gossip *gossip, rf_driver_run_call *run, void *argument,
                                 size_t size, struct rf_error *err);

/* Like rf_driver_call, for a call that may complete later: once it has started, waits up to
 * `later_ms` more.
 * `drop` frees whatever the argument owns. If the caller times out, the call takes over that
 * ownership and `argument` is zeroed. */
typedef void rf_driver_drop_argument(void *argument);
[[nodiscard]] int rf_driver_call_long(struct rf_gossip *gossip, rf_driver_run_call *run,
                                      rf_driver_drop_argument *drop, void *argument, size_t size,
                                      uint32_t later_ms, struct rf_error *err);

/* Completes the call whose `run` received `argument` and returned RF_DRIVER_LATER. `err` is read if
 * `code` < 0. Threads: the gossip thread. */
void rf_driver_call_end(void *argument, int code, const struct rf_error *err);

/* Runs the pending call, which may produce outputs. Returns the call to pass to
 * rf_driver_call_answer after executing them, or NULL. Threads: the gossip thread. */
struct rf_call *rf_driver_call_run(struct rf_gossip *gossip, uint64_t now_ns);
void rf_driver_call_answer(struct rf_call *call);

/* Returns the node's present state. Threads: the gossip thread. */
enum rf_gossip_state rf_driver_state(const struct rf_gossip *gossip);

/* ---- placement_check.c; gossip thread only ---- */

/* Call with each stream result before the state machine gets it.
 * Errors: -EPERM the node must leave, and must not merge this list. `refusal` has the reason. */
[[nodiscard]] int rf_driver_check_placement(struct rf_gossip *gossip, uint64_t now_ns,
                                            const struct rf_stream_result *result);

/* Unhides a registry that cannot expect a member list from its seeds. `is_contacted`: a packet or
 * a peer stream has just arrived. */
void rf_driver_show_if_due(struct rf_gossip *gossip, uint64_t now_ns, bool is_contacted);

/* ---- member.c; gossip thread only ---- */

/* Whether the nodes of a push/pull include one other than this node. */
bool rf_driver_lists_others(const struct rf_gossip *gossip, struct rf_slice list);

/*
 * Call with each stream message before the state machine gets it. The first member list determines
 * a hidden node's weight, and unhides the node.
 * Errors: -EPERM the weight is not allowed; RF_ELIMIT; -ENOMEM. The node then stays hidden.
 */
[[nodiscard]] int rf_driver_settle_weight(struct rf_gossip *gossip, uint64_t now_ns,
                                          const struct rf_stream_message *message,
                                          struct rf_error *err);

/* Adds replicas=10000 to a service's tags if the registries that are listed now call for it. */
void rf_driver_review_weight(struct rf_gossip *gossip, uint64_t now_ns);

/* Sets a service's weight to 0 before its leave, which takes several rounds of gossip. Does nothing
 * beside a Go registry, or if a successor takes over the keys. */
void rf_driver_give_up_keys(struct rf_gossip *gossip, uint64_t now_ns);

/* ---- keys.c; gossip thread only ---- */

/* Applies `encryption_wanted` and `locks_keys`. Also called before the thread starts. */
void rf_driver_keys_configure(struct rf_gossip *gossip);
/* Executes or queues an RF_OUTPUT_KEY_REQUEST. */
void rf_driver_key_request(struct rf_gossip *gossip, uint64_t now_ns,
                           const struct rf_output *output);
/* Follows `encryption_wanted`, and collects the result of the keyring thread. May produce outputs.
 */
void rf_driver_keys_poll(struct rf_gossip *gossip, uint64_t now_ns);
/* Cancels the queued jobs when the node closes. */
void rf_driver_keys_close(struct rf_gossip *gossip);
/* Call after the gossip thread has exited. */
void rf_driver_keys_fini(struct rf_gossip *gossip);

/* ---- key_query.c; gossip thread only ---- */

void rf_driver_key_query_response(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_key_query_done(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_key_queries_close(struct rf_gossip *gossip);

/* ---- snapshot.c; gossip thread only, and `end` after it. No-ops without a data directory. ---- */
void rf_driver_snapshot_member(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_snapshot_lost(struct rf_gossip *gossip); /* outputs were lost */
void rf_driver_snapshot_tick(struct rf_gossip *gossip, uint64_t now_ns);
uint64_t rf_driver_snapshot_deadline_ns(const struct rf_gossip *gossip);
void rf_driver_snapshot_end(struct rf_gossip *gossip);

/* Logs a line, unless `topic` has reached its limit. */
void rf_driver_log(struct rf_gossip *gossip, enum rf_driver_topic topic, enum rf_log_level level,
                   const char *format, ...) RF_PRINTF(4, 5);
void rf_driver_log_member(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_log_notice(struct rf_gossip *gossip, const struct rf_output *output);
