/* SPDX-License-Identifier: MIT
 *
 * server.h - one thread that answers DNS from the published catalog, over UDP and TCP.
 */
#pragma once

#include "core/base/error.h"
#include "core/sync/publish.h"
#include "net/api/dns/counters.h"
#include "net/server/dns/sockets.h"
#include "net/server/security.h"

constexpr int RF_DNS_CONNECTIONS_MAX = 512; /* 33 MiB if each has the largest reply */
/* beside the connections: two sockets, epoll, the stop signal, one accept */
constexpr int RF_DNS_FDS = 5;

/* All fields are borrowed, and outlive the server. */
struct rf_dns_server_config {
    struct rf_dns_sockets sockets;
    unsigned connections_max;       /* >= 1 */
    uint32_t records_max;           /* in the answer for a whole group; 0: as many as fit */
    struct rf_publisher *publisher; /* of catalogs */
    struct rf_dns_counters *counters;
    struct rf_hot_keys *hot_keys; /* may be NULL */
    struct rf_security *security; /* may be NULL; the server takes its own reference */
};

struct rf_dns_server; /* private to server.c */

/*
 * Starts the thread, which first answers the queries that are queued in the sockets.
 * Ownership: the caller ends *ret_server with rf_dns_server_free.
 * Errors:    -ENOMEM, -EMFILE, -EAGAIN; those of setsockopt for sockets of the wrong type.
 */
[[nodiscard]] int rf_dns_server_start(const struct rf_dns_server_config *config,
                                      struct rf_dns_server **ret_server, struct rf_error *err);

/* Applies new tokens to all later queries. Threads: any. */
void rf_dns_server_reload(struct rf_dns_server *server, struct rf_security *security);

/* Ends the thread and closes the connections. A new client gets 250 ms to send its query. Anything
 * queued in the two sockets stays for the next server. Accepts NULL. */
void rf_dns_server_free(struct rf_dns_server *server);
