/* SPDX-License-Identifier: MIT
 *
 * state.h - the state of a client. client.c calls loop.c, which calls pending.c and watches.c.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>
#include <sys/types.h>

#include "client/c/connection/call.h"
#include "client/c/connection/link.h"
#include "client/c/connection/lock.h"
#include "client/c/connection/queue.h"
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
    uint64_t page_ns;    /* when the last page arrived, or a table was completed */
    uint64_t build_ns;   /* when rf_client_watches_build is next due; 0: never */
    uint64_t tidy_ns;    /* when rf_client_watches_tidy is next due; 0: never */
    bool is_incomplete;  /* a watch could not be started on this connection */
};

constexpr int RF_DENIALS_MAX = 8;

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
    struct rf_call_queue queue;         /* blocking calls for it to start; needs no lock */
    atomic_uint callers_count;          /* threads in a blocking call; needs no lock */
    struct rf_calls to_wake;            /* completed calls whose threads are still asleep */
    bool is_changed;                    /* a watch has changed since waiters were last notified */
    char server[RF_REGISTRY_TEXT_SIZE]; /* the registry that sent the last reply */
    atomic_int server_state;            /* enum rf_cluster_state of the last completed call */
    struct rf_denial denials[RF_DENIALS_MAX];
};

/*
 * How many connections it takes to try every registry, after a refusal. One name may stand for
 * several registries, which are then tried in turn.
 */
static inline size_t rf_client_round_size(const struct regfast_client *client)
{
    const int addresses_count = client->link.dial.addresses_count; /* 0 for an adopted socket */
    return client->registries.count * (size_t)MAX(addresses_count, 1);
}
