/* SPDX-License-Identifier: MIT
 *
 * connection.h - what happens to one client's connection: its bytes go to its protocol, answers to
 * its output, and timers and limits end it. All on the thread of its worker.
 */
#ifndef RF_NET_SERVER_CONNECTION_H
#define RF_NET_SERVER_CONNECTION_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/list.h"
#include "net/base/buffer.h"
#include "net/engine/engine.h"
#include "net/protocol/protocol.h"
#include "net/server/alarms.h"

enum {
    /* After the server has closed its half, the peer has this long to close the other one. To close
     * at once could destroy answers that the peer has not read yet. */
    RF_LINGER_TIMEOUT_MS = 1000,
    /* Input that is kept while the output is full. Then receiving pauses. This is the size of the
     * largest request, so that a whole one is there when the output has room. */
    RF_INPUT_HELD_MAX = 64 * 1024,
    /* The same while buffers are short: a connection that needs more is closed. Two receives. */
    RF_INPUT_HELD_SHORT_MAX = 16 * 1024,
    /* How often the kernel is asked, within the stall time, whether the peer has taken bytes. */
    RF_STALL_LOOKS = 4,
    /* Time between two searches for requests whose rest does not come, while buffers are short.
     * With 65536 connections a search takes a few milliseconds. */
    RF_CUT_LOOK_MS = 1000,
    /* Watchers that are told a page in one round: some 100 us if pages are small. */
    RF_TELL_ROUND_MAX = 16,
    /* Protocols that are called for their deadline in one round. */
    RF_WAKE_ROUND_MAX = 64,
    /* A server that stops waits this long for the first bytes of a client that has just connected.
     */
    RF_FIRST_BYTES_AT_STOP_MS = 250,
    /* Time between two log lines of a worker about nodes that join at the wrong port. */
    RF_GOSSIP_LOG_PAUSE_MS = 600 * 1000,
};

enum rf_timer_kind {
    RF_TIMER_NONE,
    RF_TIMER_DETECT,
    RF_TIMER_IDLE,
    RF_TIMER_STALL,
    RF_TIMER_LINGER,
    RF_TIMER_KINDS_COUNT,
};

/* A connection only goes down this list, but for BLOCKED, which returns to SERVING. */
enum rf_connection_phase {
    RF_CONNECTION_DETECTING, /* its protocol is not known yet */
    RF_CONNECTION_SERVING,
    RF_CONNECTION_BLOCKED,   /* until a send makes room, or until its next turn */
    RF_CONNECTION_DRAINING,  /* no more requests; waits until all answers are sent */
    RF_CONNECTION_LINGERING, /* our half is closed, waits for the peer's */
    RF_CONNECTION_CLOSED,    /* waits for RF_EVENT_CLOSED */
};

struct rf_connection {
    struct rf_engine_socket socket; /* first */
    uint8_t phase;                  /* enum rf_connection_phase */
    uint8_t timer;                  /* enum rf_timer_kind: the list it is in */
    bool is_paused;                 /* receiving is paused */
    bool is_peer_done;              /* the peer has closed its half */
    bool is_dirty;                  /* in the list of those to flush */
    uint8_t stall_looks;            /* at a peer that takes no bytes: RF_STALL_LOOKS */
    bool is_watch_late;      /* a watch was due when the last send was over, and is not told yet */
    uint32_t need;           /* bytes of `input` without which there is nothing to do; 0: any */
    uint32_t received;       /* bytes so far, modulo 2^32 */
    uint32_t taken;          /* bytes that the peer had taken at the last look, modulo 2^32 */
    uint32_t drain_left;     /* while stopping: bytes that had been received and must be answered */
    struct rf_alarm alarm;   /* the protocol's deadline */
    uint64_t active_ns;      /* last time that bytes came */
    uint64_t cut_ns;         /* since when `input` is the beginning of a request; 0: it is not */
    uint64_t deadline_ns;    /* of the timer */
    struct rf_buffer *input; /* of a cut request, or what waits while blocked */
    struct rf_buffer *filling;    /* replies that come next */
    struct rf_buffer *sending;    /* replies that the engine has */
    struct rf_list_link in_timer; /* the list of its timer */
    struct rf_list_link in_all;
    struct rf_list_link in_dirty;
    const struct rf_protocol *protocol; /* NULL: too few bytes have come to know it */
    struct rf_peer peer;                /* the protocol's */
};

static_assert(sizeof(struct rf_connection) <= 256, "an idle connection costs next to nothing");

/* Connections in the order of their deadlines: all of a kind wait equally long, so the newest is
 * always the last. */
struct rf_timer_list {
    struct rf_list connections;
    uint64_t timeout_ns; /* 0: this kind is off */
};

struct rf_worker;

/* ---- connection.c: events, and what the worker asks of all connections ---- */

void rf_connection_received(struct rf_worker *worker, struct rf_connection *connection,
                            const struct rf_event *event);
void rf_connection_sent(struct rf_worker *worker, struct rf_connection *connection, int result);

/* Sends what the events of a round have put into outputs: one send for each connection. */
void rf_connections_flush(struct rf_worker *worker);

/* Calls the protocols whose deadline has come. Call it once in a round, before outputs are flushed.
 */
void rf_connections_wake(struct rf_worker *worker);

/* Closes connections whose deadline is over and, if buffers are short, those whose clients do not
 * send the rest of a request, or do not read. */
void rf_connections_expire(struct rf_worker *worker);

/* The earliest deadline, UINT64_MAX: none. */
uint64_t rf_connections_deadline_ns(const struct rf_worker *worker);

/* Begins to end all connections, with the next flush: each answers what it had received until now.
 */
void rf_connections_drain(struct rf_worker *worker);

/* Closes all. Returns how many had replies waiting. */
unsigned rf_connections_drop(struct rf_worker *worker);

/* Shows all peers the end, without the engine, which has failed; nothing is freed. */
void rf_connections_shut(struct rf_worker *worker);

/* ---- input.c: from received bytes to the protocol ---- */

/* Answers new bytes, keeps them until they can be answered, or drops them if it is too late. */
void rf_connection_take_input(struct rf_worker *worker, struct rf_connection *connection,
                              const uint8_t *data, size_t size);

/* Lets the protocol go on without new bytes: there is room again, or its deadline has come. */
void rf_connection_resume(struct rf_worker *worker, struct rf_connection *connection);

/* ---- output.c: from the protocol to the engine ---- */

/* Looks which groups have changed, and tells up to RF_TELL_ROUND_MAX clients that watch them. Call
 * it once in a round, before outputs are flushed. */
void rf_connections_tell(struct rf_worker *worker);

/* Call it when a send is over and nothing else is being sent. If the client was due already at the
 * end of the send before, answers have taken all the room since. Then it is told a page now, before
 * the next answers: so a client that asks without a pause hears of changes, too. */
void rf_connection_tell_overdue(struct rf_worker *worker, struct rf_connection *connection);

/* The buffer that is being filled, with `need` bytes of room for the next answer. NULL: there is
 * none, and the connection is blocked now, or closed since memory is short. */
struct rf_buffer *rf_connection_room(struct rf_worker *worker, struct rf_connection *connection,
                                     size_t need);

/* The protocol has written into the buffer that is being filled. */
void rf_connection_take_output(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_protocol_status status,
                               const struct rf_protocol_result *result);

/* Gives back a buffer into which nothing was written. */
void rf_connection_drop_unfilled(struct rf_worker *worker, struct rf_connection *connection);

/* Sends the buffer that was being filled; the other one is free. `is_awaited`: there is something
 * to do as soon as it is sent. */
void rf_connection_send_filled(struct rf_worker *worker, struct rf_connection *connection,
                               bool is_awaited);

/* Hands what is being sent to the engine, as far as it takes it. */
void rf_connection_send_more(struct rf_worker *worker, struct rf_connection *connection,
                             bool is_awaited);

/* ---- life.c: how a connection begins and ends ---- */

/* Takes over a descriptor, or closes it if there is no memory. */
void rf_connection_open(struct rf_worker *worker, int fd);

/* Ends it at once, and adds 1 to `counter`, unless it is NULL. What the engine still reads from
 * stays until RF_EVENT_CLOSED. */
void rf_connection_abandon(struct rf_worker *worker, struct rf_connection *connection,
                           struct rf_counter *counter);

/* RF_EVENT_CLOSED has come: frees it. */
void rf_connection_closed(struct rf_worker *worker, struct rf_connection *connection);

/* No more requests and watches: what is in the outputs is sent, then the connection is closed. */
void rf_connection_begin_draining(struct rf_worker *worker, struct rf_connection *connection);

/* Everything is sent. */
void rf_connection_finish_draining(struct rf_worker *worker, struct rf_connection *connection);

/* There may be something to flush at the end of this round. */
void rf_connection_mark_dirty(struct rf_worker *worker, struct rf_connection *connection);
void rf_connection_undo_dirty(struct rf_worker *worker, struct rf_connection *connection);

/* Starts a timer, which replaces the one that runs. */
void rf_connection_start_timer(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_timer_kind kind);

/* Asserts what can be together once the events of a round are handled. */
void rf_connection_check(const struct rf_connection *connection);

#endif
