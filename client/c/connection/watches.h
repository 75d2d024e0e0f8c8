/* SPDX-License-Identifier: MIT
 *
 * watches.h - a client's watches. They are restarted on each connection, and their updates are
 * passed to their replicas.
 *
 * A refused watch tries each registry once, and then reports the refusal. It leaves the connection
 * to the other watches and calls, repeats its request with each heartbeat, and tries the other
 * registries again after RF_REGISTRY_AVOID_MS.
 */
#pragma once

#include <stdint.h>

#include "client/c/connection/state.h"
#include "client/c/replica/replica.h"

/* The copy becomes stale after this many heartbeat intervals, which allows for a late reply. */
constexpr int RF_STALE_HEARTBEATS = 2;
constexpr int RF_OVERSIZED_MS_MIN = 1000; /* until a group that was too large is requested again */
constexpr int RF_OVERSIZED_MS_MAX = 30 * 1000;
constexpr int RF_TIDY_FIRST_MS = 20; /* see rf_client_watches_tidy */
constexpr int RF_BUILD_PAUSE_MS = 1; /* see rf_client_watches_build */

struct regfast_watch {
    struct rf_list_link link;
    struct regfast_client *client;
    struct rf_replica *replica;
    bool is_begun;               /* started on the current connection */
    enum rf_cluster_state state; /* of the last page on this connection */
    bool is_deferred;            /* its replica may have updates to publish */
    uint64_t ready_ns;           /* earliest time of that, from rf_pace_ns */
    char group[RF_NAME_SIZE_MAX + 1];

    uint64_t retry_ns; /* not 0: the group is too large, and its pages are ignored until then */
    unsigned oversized_count; /* updates in a row that were too large */

    struct rf_error refusal; /* the last one since a registry accepted the watch; code 0: none */
    size_t misses_left;      /* connections that this round may still try */
    uint64_t round_ns;       /* when this round began */
    bool is_denied;          /* the last reply on this connection was a refusal */
    bool is_refused;         /* a whole round has failed, and the status shows it */
    bool is_refusal_new;     /* regfast_watch_wait has not returned it yet */
};

/*
 * Starts all watches on a new connection.
 * Errors: as for rf_session_watch.
 */
[[nodiscard]] int rf_client_watches_begin(struct regfast_client *client, uint64_t now_ns,
                                          struct rf_error *err);

/* Call when the connection is lost. */
void rf_client_watches_lost(struct regfast_client *client);

/* Call after rf_client_watches_lost if the connection has failed, with client->failure. */
void rf_client_watches_missed(struct regfast_client *client, uint64_t now_ns);

/* Handles a watch page or heartbeat reply. Any error makes the connection unusable. */
[[nodiscard]] int rf_client_watches_event(struct regfast_client *client,
                                          const struct rf_session_event *event, uint64_t now_ns,
                                          struct rf_error *err);

/*
 * Publishes the deferred updates that are due. Call it once the available input has been read.
 * Errors: -ENOMEM, which makes the connection unusable.
 */
[[nodiscard]] int rf_client_watches_publish(struct regfast_client *client, struct rf_error *err);

/*
 * Calls rf_replica_tidy at growing intervals after a page, until the heartbeats take over. Readers
 * make no system calls, so they cannot report that they need a table.
 */
void rf_client_watches_tidy(struct regfast_client *client, uint64_t now_ns);

/*
 * Takes one step in the table of one watch, if that is due. The pause after a step lets a call
 * complete, and lets other threads take the client's lock or fork.
 */
void rf_client_watches_build(struct regfast_client *client, uint64_t now_ns);

/*
 * Creates and starts a watch. It starts with the copy of `inherited`, which may be NULL.
 * Errors: RF_ELIMIT, -ENOMEM.
 */
[[nodiscard]] int rf_client_watch_new(struct regfast_client *client, const char *group,
                                      const struct regfast_watch *inherited,
                                      struct regfast_watch **ret_watch, struct rf_error *err);

/* Validates a watch that a registration's thread is to follow. `option` names it in the message.
 * `group` may be NULL. Errors: -EINVAL, REGFAST_EFORKED. */
[[nodiscard]] int rf_watch_check_background(const struct regfast_watch *watch, const char *option,
                                            const char *group, struct rf_error *err);

/* Detaches a watch from its client. Free it with rf_client_watch_free. */
void rf_client_watch_end(struct regfast_watch *watch);
void rf_client_watch_free(struct regfast_watch *watch);

/* Frees all watches. */
void rf_client_watches_free(struct regfast_client *client);
