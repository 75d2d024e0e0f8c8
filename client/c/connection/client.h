/* SPDX-License-Identifier: MIT
 *
 * client.h - the client, which keeps one connection at a time to a responsive registry.
 *
 * The thread that holds the client runs its event loop: a blocking call, the application's event
 * loop, or the background thread. It calls rf_client_step to connect and send, and
 * rf_client_receive to read. With a background thread, a call releases the lock while it waits, so
 * that several threads share the connection.
 */
#ifndef RF_CLIENT_C_CONNECTION_CLIENT_H
#define RF_CLIENT_C_CONNECTION_CLIENT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "client/c/connection/call.h"
#include "client/c/connection/link.h"
#include "client/c/connection/lock.h"
#include "client/c/connection/registries.h"
#include "client/c/connection/session.h"
#include "client/c/regfast.h"
#include "core/base/error.h"
#include "core/encoding/address.h"
#include "core/wire/wire.h"

/* Submitted requests that regfast_next_completion has not returned yet (submit.c). */
struct rf_submissions {
    size_t count;
    size_t size;           /* total bytes of their frames */
    struct rf_call *taken; /* the last one returned; the caller may still read its message */
};

/* The client's watches (watches.c). */
struct rf_client_watches {
    struct rf_list list;
    size_t count;
    uint64_t publish_ns; /* when a deferred update is next due; 0: there is none */
    uint64_t page_ns;    /* when the last page arrived */
    uint64_t tidy_ns;    /* when rf_client_watches_tidy is next due; 0: never */
    bool is_incomplete;  /* a watch could not be started on this connection */
};

enum { RF_DENIALS_MAX = 8 };

/* A group that every registry has refused recently, so that no other is tried (pending.c). */
struct rf_denial {
    uint64_t until_ns;
    char group[RF_NAME_SIZE_MAX + 1]; /* "" for the requests without one */
};

struct regfast_client {
    pid_t process; /* that opened it or used it last */
    uint64_t call_timeout_ns;
    struct rf_credentials credentials;
    struct rf_link link;
    struct rf_session session;
    struct rf_registries registries;
    uint64_t max_copy_memory;
    bool discovers;
    bool stays_connected;         /* even while idle, to follow the list of registries */
    struct rf_registry *registry; /* NULL while the link is closed */
    uint64_t connect_deadline_ns; /* for a connection attempt without pending calls */
    uint64_t up_ns;               /* when the link came up; 0: it is not up */
    uint64_t serial;              /* counts connections; versions are comparable only within one */
    struct rf_calls calls;        /* pending, oldest first */
    uint64_t calls_deadline_ns;   /* no attempt expires before this */
    struct rf_calls done;         /* completed asynchronous calls */
    struct rf_submissions submissions;
    struct rf_client_watches watches;
    struct rf_error failure;            /* why the last connection failed; code 0 while connected */
    struct rf_lock *lock;               /* NULL without a background thread */
    pthread_t thread;                   /* the background thread */
    uint64_t wake_ns;                   /* the background thread's next timeout */
    bool is_changed;                    /* a watch has changed since waiters were last notified */
    char server[RF_REGISTRY_TEXT_SIZE]; /* the registry that sent the last reply */
    atomic_int server_state;            /* enum rf_cluster_state of the last completed call */
    uint8_t out[RF_WIRE_REQUEST_SIZE_MAX]; /* the request of a blocking call */
    struct rf_denial denials[RF_DENIALS_MAX];
};

/*
 * How many connections it takes to try every registry, after a refusal. One name may stand for
 * several registries, which are then tried in turn.
 */
static inline size_t rf_client_round_size(const struct regfast_client *client)
{
    const int addresses_count = client->link.dial.addresses_count; /* 0 for an adopted socket */
    return client->registries.count * (size_t)(addresses_count > 1 ? addresses_count : 1);
}

/* ---- the event loop (loop.c) ---- */

/* Does the work that is due: expires attempts, connects and sends. */
void rf_client_step(struct regfast_client *client);

/* Waits for input, at most until `until_ns` or the next deadline. */
void rf_client_wait(struct regfast_client *client, uint64_t until_ns);

/* Reads and dispatches the available input. */
void rf_client_receive(struct regfast_client *client);

/* When rf_client_step is next due without input: 0 for now, UINT64_MAX for never. */
uint64_t rf_client_next_ns(const struct regfast_client *client);

/* Runs one iteration of the loop without blocking. */
void rf_client_process(struct regfast_client *client);

/*
 * Sends a call, now or once connected. The caller sets frame, frame_size, take, deadline_ns and
 * is_submitted, and zeroes the rest.
 */
void rf_client_start(struct regfast_client *client, struct rf_call *call);

/*
 * Starts a call and runs the loop until it completes. With a background thread, other threads may
 * use the client meanwhile.
 * Errors: as documented in regfast.h.
 */
RF_NODISCARD int rf_client_call(struct regfast_client *client, struct rf_call *call,
                                struct rf_error *err);

/* Resets the connection state after the link was closed externally. Pending calls are resent. */
void rf_client_reset_link(struct regfast_client *client);

/* Fails all pending calls with `err` (pending.c). */
void rf_client_end_calls(struct regfast_client *client, const struct rf_error *err);

/* ---- locking (client.c) ---- */

/* The deadline of a call that starts now. */
uint64_t rf_client_deadline_ns(const struct regfast_client *client);

/*
 * Locks the client until rf_client_leave.
 * Errors: -ETIMEDOUT the lock was not acquired in time; -ESHUTDOWN another thread is closing the
 * client; in a forked child, -EINVAL for a background client, and the errors of rf_link_after_fork.
 */
RF_NODISCARD int rf_client_enter(struct regfast_client *client, uint64_t deadline_ns,
                                 struct rf_error *err);
void rf_client_leave(struct regfast_client *client);

/*
 * Waits for a watch to change, until `deadline_ns`. The caller holds the lock. May return early.
 * Errors: as for rf_lock_wait_change.
 */
RF_NODISCARD int rf_client_wait_change(struct regfast_client *client, uint64_t deadline_ns,
                                       struct rf_error *err);

/*
 * Starts the background thread, which makes the client thread-safe.
 * Errors: -ENOMEM; -EAGAIN the thread could not be created.
 */
RF_NODISCARD int rf_client_start_thread(struct regfast_client *client, struct rf_error *err);

/* Fails the calls of other threads, waits for them to return, and stops the background thread. */
void rf_client_stop_thread(struct regfast_client *client);

/* ---- for tests ---- */

/*
 * Adopts a connected socket as the link to the next registry.
 * Errors: as for rf_link_adopt.
 */
RF_NODISCARD int rf_client_adopt(struct regfast_client *client, int fd, struct rf_error *err);

#endif
