/* SPDX-License-Identifier: MIT
 *
 * client.h - a client: one connection at a time, to a registry that answers.
 *
 * Whoever holds the client does its work: a call that waits, the program's event loop, or the
 * library's thread (client.c). Each calls rf_client_step to connect and send, and rf_client_receive
 * to read. With the library's thread a call releases the client while it waits, so the requests of
 * several threads share the connection.
 */
#ifndef RF_CLIENT_CONNECTION_CLIENT_H
#define RF_CLIENT_CONNECTION_CLIENT_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "client/connection/call.h"
#include "client/connection/link.h"
#include "client/connection/lock.h"
#include "client/connection/registries.h"
#include "client/connection/session.h"
#include "client/regfast.h"
#include "core/base/error.h"
#include "core/value/address.h"
#include "core/wire/wire.h"

/* What was submitted and has not been taken (submit.c). */
struct rf_submissions {
    size_t count;
    size_t size;           /* of their requests */
    struct rf_call *taken; /* the last one that was: its text is still the caller's */
};

/* What it watches (watches.c). */
struct rf_client_watches {
    struct rf_list list;
    size_t count;
    struct regfast_watch *discovery; /* of the registries' group; NULL: none */
    bool is_discovery_pending;       /* no memory for the registries that it knows */
    bool is_incomplete;              /* one could not be asked for on this connection */
};

struct regfast_client {
    pid_t process; /* that opened it, or drove it last */
    uint64_t call_timeout_ns;
    struct rf_link link;
    struct rf_session session;
    struct rf_registries registries;
    struct rf_registry *registry; /* of the link; NULL if that is closed */
    uint64_t connect_deadline_ns; /* when to give up connecting though nobody calls */
    uint64_t up_ns;               /* since when the link is up; 0: it is not */
    uint64_t serial;              /* counts connections: answers of two may differ in version */
    bool is_stale;                /* the registry has said that it does not hear the others */
    struct rf_calls calls;        /* under way, in the order in which they came */
    uint64_t calls_deadline_ns;   /* no turn of them ends before */
    struct rf_calls done;         /* submitted ones that can be taken */
    struct rf_submissions submissions;
    struct rf_client_watches watches;
    struct rf_error failure; /* why the last connection was lost; code 0: it is up */
    struct rf_lock *lock;    /* NULL: one thread at a time uses the client */
    pthread_t thread;        /* the library's, if there is a gate */
    uint64_t wake_ns;        /* when that one looks next, if nothing comes */
    bool is_changed;         /* something that is watched, since waiting threads were told */
    char server[RF_REGISTRY_TEXT_SIZE];    /* of the last answer */
    uint8_t out[RF_WIRE_REQUEST_SIZE_MAX]; /* the request of a call that waits */
};

/* ---- driving (drive.c) ---- */

/* Does what can be done now: ends what is too late, connects, sends. */
void rf_client_step(struct regfast_client *client);

/* Waits until something comes, but no longer than until `until_ns` or the next deadline. */
void rf_client_wait(struct regfast_client *client, uint64_t until_ns);

/* Takes what has come. */
void rf_client_receive(struct regfast_client *client);

/* When rf_client_step has something to do though nothing comes: 0 now, UINT64_MAX never. */
uint64_t rf_client_next_ns(const struct regfast_client *client);

/* All of these, without waiting. */
void rf_client_process(struct regfast_client *client);

/* A deadline as poll takes it. */
int rf_client_timeout_ms(uint64_t deadline_ns);

/* Sends a call, now or once there is a connection. The caller has set frame, take, deadline_ns and
 * is_submitted, the rest is 0. */
void rf_client_start(struct regfast_client *client, struct rf_call *call);

/* Starts a call and drives the client until it is done; with a thread of the library's, others have
 * the client meanwhile. Errors: what regfast.h promises. */
RF_NODISCARD int rf_client_call(struct regfast_client *client, struct rf_call *call,
                                struct rf_error *err);

/* The link was closed behind our back: calls under way wait for another. */
void rf_client_reset_link(struct regfast_client *client);

/* ---- holding (client.c) ---- */

/* When a call that begins now must have ended. */
uint64_t rf_client_deadline_ns(const struct regfast_client *client);

/*
 * The client is the caller's until rf_client_leave.
 * Errors: -ETIMEDOUT other threads had it all the time; -ESHUTDOWN one of them closes it; in a
 * child of the process that opened it, -EINVAL it has a thread, and those of rf_link_after_fork.
 */
RF_NODISCARD int rf_client_enter(struct regfast_client *client, uint64_t deadline_ns,
                                 struct rf_error *err);
void rf_client_leave(struct regfast_client *client);

/* Lets something happen to what is watched, until `deadline_ns`; the client is the caller's. May
 * return early. Errors: as rf_lock_wait_change. */
RF_NODISCARD int rf_client_wait_change(struct regfast_client *client, uint64_t deadline_ns,
                                       struct rf_error *err);

/* From now on the library's thread drives the client whenever no other thread has it, and any
 * thread may use it. Errors: -ENOMEM; -EAGAIN no thread could be made. */
RF_NODISCARD int rf_client_start_thread(struct regfast_client *client, struct rf_error *err);

/* Ends the calls of other threads, waits until these have left, and ends the library's thread. */
void rf_client_stop_thread(struct regfast_client *client);

/* ---- for tests ---- */

/* Takes over a socket that is connected to the next registry. Errors: as rf_link_adopt. */
RF_NODISCARD int rf_client_adopt(struct regfast_client *client, int fd, struct rf_error *err);

#endif
