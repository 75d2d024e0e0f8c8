/* SPDX-License-Identifier: MIT
 *
 * node.h - the node behind gossip.h: what its parts share. Each part calls only those above it.
 *
 *   call.c      has something done on the gossip thread; what other threads may ask
 *   member.c    what they may ask about one member; this member's own tags and weight
 *   log.c       what the node says, and how often at most
 *   remember.c  what it remembers over a restart
 *   ask.c       what it asks of the cluster about keys
 *   keys.c      its own keys: what the cluster has it do with them, and the file they are in
 *   thread.c    the thread: waits, turns readiness and time into inputs, outputs into calls
 *   start.c     start and end
 */
#ifndef RF_GOSSIP_NODE_NODE_H
#define RF_GOSSIP_NODE_NODE_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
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

/* What may be written by others at will is logged so many times a minute; the rest is counted. */
enum rf_driver_topic {
    RF_TOPIC_PACKET_REJECTED,
    RF_TOPIC_SEND_FAILED,
    RF_TOPIC_RECEIVE_FAILED,
    RF_TOPIC_STREAM_REJECTED,
    RF_TOPIC_ACCEPT_FAILED,
    RF_TOPIC_RESYNC,
    RF_TOPIC_MEMBER,
    RF_TOPIC_CONFLICT,
    RF_TOPIC_OWN_CONFLICT,
    RF_TOPIC_UDP_BROKEN,
    RF_TOPIC_REFUTE,
    RF_TOPIC_SUSPECT,
    RF_TOPIC_PUSH_PULL,
    RF_TOPIC_PAUSED,
    RF_TOPIC_LIMIT,
    RF_TOPIC_KEYS,
    RF_TOPICS_COUNT,
};

struct rf_driver_log_limit {
    uint64_t window_end_ns;
    uint32_t count; /* of lines in this window */
    uint32_t suppressed_count;
};

/* An exchange that failed at once, while outputs were being done: reported after them. */
struct rf_driver_failure {
    uint64_t exchange_id;
    int code;
    const char *text;
};

/* Records on their way to the snapshot's file. */
struct rf_driver_snapshot {
    struct rf_snapshot_file *file; /* NULL: nothing is kept */
    uint8_t *bytes;                /* RF_SNAPSHOT_BATCH_SIZE of them; NULL: none yet */
    size_t size;
    bool is_lost;                     /* some records were: only a whole snapshot will do */
    uint64_t next_ns;                 /* no handing over before */
    struct rf_snapshot_clocks clocks; /* as they were last put */
    uint32_t incarnation;
    uint64_t hosting_s;
};

struct rf_call; /* call.c */

/* Something that is to be done with our keys, in its turn. */
struct rf_key_job {
    uint64_t request_id; /* of the machine; 0: reading the file, for `reload` */
    enum rf_key_op op;
    uint8_t key[RF_KEY_SIZE_MAX];
    size_t key_size; /* as received: may be above RF_KEY_SIZE_MAX, and is then no key */
    char by[RF_QUOTE_SIZE];
    void *reload; /* the call that waits for it (rf_driver_call_end), or NULL */
};

enum { RF_KEY_JOBS_MAX = RF_SERF_KEY_REQUESTS_MAX + 4 /* a few readings of the file */ };

struct rf_gossip {
    struct rf_gossip_counters counters; /* written by the gossip thread */

    /* constant once started */
    struct rf_log log;
    char name[RF_GOSSIP_OWN_NAME_SIZE_MAX + 1];
    uint8_t label[RF_GOSSIP_LABEL_SIZE_MAX];
    struct rf_address bound; /* but see `widens_bind` */
    bool has_consumer;
    bool checks_weight;
    void (*on_state)(void *context, enum rf_gossip_state state); /* NULL: none */
    void *on_state_context;
    pthread_t thread;
    bool has_thread;
    struct rf_fork_guard fork_guard; /* of `sockets` and `streams` */

    /* between threads */
    int wake_fd; /* eventfd: the gossip thread is to look at the following, and at its lookups */
    atomic_bool stop_wanted;
    atomic_bool leave_wanted;
    _Atomic(struct rf_call *) call; /* the one that waits to be done */
    pthread_mutex_t call_mutex;     /* held by the caller, never by the gossip thread */
    sem_t left;                     /* posted when the sockets are closed; waiters post it on */
    atomic_int leave_code;          /* what they return; written before */
    struct rf_events events;

    /* the gossip thread's */
    int epoll_fd;
    struct rf_gossip_sockets sockets;
    struct rf_keyring *keyring;
    struct rf_keyring_thread *keyring_thread;    /* NULL: the keys are in no file */
    struct rf_key_job key_jobs[RF_KEY_JOBS_MAX]; /* in order; while the thread is busy, with [0] */
    size_t key_jobs_count;
    bool is_keyring_busy;
    struct rf_key_query *key_queries[RF_SERF_OWN_QUERIES_MAX]; /* ask.c */
    struct rf_envelope envelope;
    struct rf_serf *serf;
    struct rf_streams *streams;
    struct rf_replay packets_replay; /* nonces seen: apart, so that packets do not push out */
    struct rf_replay streams_replay; /* the rarer ones of streams */
    struct rf_joiner joiner;
    struct rf_advertise advertise;
    uint64_t advertise_at_ns; /* it is looked at again; UINT64_MAX: both addresses were given */
    struct rf_address advertised;
    struct rf_driver_snapshot snapshot;
    struct rf_error refusal; /* of its weight, before it joined; code 0: none */
    bool is_unhealthy;       /* see rf_gossip_set_unhealthy */
    bool chooses_weight;
    bool widens_bind; /* and has not done so yet */
    bool is_open;     /* the sockets are */
    bool is_leaving;
    bool has_left;
    bool has_lost_name;
    enum rf_gossip_state state; /* as last told to on_state */
    bool has_sent_joined;       /* the consumer was given RF_GOSSIP_EVENT_JOINED */
    uint64_t isolated_ns;       /* as last told to the consumer: rf_serf_isolated_ns */
    bool close_wanted;
    uint64_t lost_at_ns;       /* the system's count of lost packets is looked at again */
    uint64_t accept_resume_ns; /* UINT64_MAX: the listener is watched */
    uint64_t resync_retry_ns;  /* UINT64_MAX: no list is owed for want of memory */
    struct rf_driver_log_limit log_limits[RF_TOPICS_COUNT];
    struct rf_driver_failure failures[RF_SWIM_EXCHANGES_MAX];
    size_t failures_count;
    struct rf_lzw_workspace workspace;
    struct rf_packet packet;
    struct rf_receiver *receiver;
    uint8_t sealed[RF_PACKET_SIZE_MAX];
};

/* Adds sockets and eventfd to the epoll instance, before the thread starts. Returns 0 or -errno. */
RF_NODISCARD int rf_driver_listen(const struct rf_gossip *gossip);

/* The thread's function; `context` is the node. */
void *rf_driver_run(void *context);

/* Writes to the eventfd. Threads: any. */
void rf_driver_wake(const struct rf_gossip *gossip);

/* ---- call.c ---- */

/*
 * What rf_driver_call has done on the gossip thread. It returns a code and gives `err` a text, or
 * RF_DRIVER_LATER: then rf_driver_call_end tells its end, some time after it has returned.
 */
typedef int rf_driver_run_call(struct rf_gossip *gossip, uint64_t now_ns, void *argument,
                               struct rf_error *err);
enum { RF_DRIVER_LATER = 1 };

/*
 * Has `run` done on the gossip thread and waits for it. It gets a copy of the `size` bytes at
 * `argument`, which come back changed as it left them; what it hands over by pointer must be safe
 * from a caller that has given up.
 *
 * Returns the call's code. Errors: -ETIMEDOUT it did not come to it; -ENOMEM; `argument` is
 * untouched then. Threads: any but the gossip thread's.
 */
RF_NODISCARD int rf_driver_call(struct rf_gossip *gossip, rf_driver_run_call *run, void *argument,
                                size_t size, struct rf_error *err);

/*
 * The same for a call that may end later: once it has begun, waits for `later_ms` more. The
 * argument may own something, which `drop` frees. If the caller gives up, that is the call's, and
 * `argument` comes back as zeroes.
 */
typedef void rf_driver_drop_argument(void *argument);
RF_NODISCARD int rf_driver_call_long(struct rf_gossip *gossip, rf_driver_run_call *run,
                                     rf_driver_drop_argument *drop, void *argument, size_t size,
                                     uint32_t later_ms, struct rf_error *err);

/* Ends the call whose `run` got this argument and returned RF_DRIVER_LATER. `err` says why if
 * `code` < 0. Threads: the gossip thread's. */
void rf_driver_call_end(void *argument, int code, const struct rf_error *err);

/* Does the call that waits, which may make outputs, and returns it to be answered after them; NULL:
 * there is none to answer. Threads: the gossip thread's. */
struct rf_call *rf_driver_call_run(struct rf_gossip *gossip, uint64_t now_ns);
void rf_driver_call_answer(struct rf_call *call);

/* Threads: the gossip thread's. */
enum rf_gossip_state rf_driver_state(const struct rf_gossip *gossip);

/* ---- member.c; threads: the gossip thread's ---- */

/*
 * To be called with each message of a stream, before the machine gets it. The first list of members
 * settles the weight of a hidden node, and shows the node.
 * Errors: -EPERM its weight is not allowed; RF_ELIMIT; -ENOMEM. The node then stays hidden.
 */
RF_NODISCARD int rf_driver_settle_weight(struct rf_gossip *gossip, uint64_t now_ns,
                                         const struct rf_stream_message *message,
                                         struct rf_error *err);

/* ---- keys.c; threads: the gossip thread's ---- */

/* Does RF_OUTPUT_KEY_REQUEST, or sees to it that it is done. */
void rf_driver_key_request(struct rf_gossip *gossip, uint64_t now_ns,
                           const struct rf_output *output);
/* Looks whether the disk is done. This may make outputs. */
void rf_driver_keys_poll(struct rf_gossip *gossip, uint64_t now_ns);
/* The node has closed: nobody gets an answer any more. */
void rf_driver_keys_close(struct rf_gossip *gossip);
/* After the gossip thread has ended. */
void rf_driver_keys_fini(struct rf_gossip *gossip);

/* ---- ask.c; threads: the gossip thread's ---- */

void rf_driver_key_query_response(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_key_query_done(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_key_queries_close(struct rf_gossip *gossip);

/* remember.c. Harmless without a data folder. Threads: the gossip thread's; end: after it.
 */
void rf_driver_snapshot_member(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_snapshot_lost(struct rf_gossip *gossip); /* outputs were: for want of memory */
void rf_driver_snapshot_tick(struct rf_gossip *gossip, uint64_t now_ns);
uint64_t rf_driver_snapshot_deadline_ns(const struct rf_gossip *gossip);
void rf_driver_snapshot_end(struct rf_gossip *gossip);

/* A line about `topic`, unless there were too many of them. */
void rf_driver_log(struct rf_gossip *gossip, enum rf_driver_topic topic, enum rf_log_level level,
                   const char *format, ...) RF_PRINTF(4, 5);
void rf_driver_log_member(struct rf_gossip *gossip, const struct rf_output *output);
void rf_driver_log_notice(struct rf_gossip *gossip, const struct rf_output *output);

#endif
