/* SPDX-License-Identifier: MIT
 *
 * server.h - one thread that answers DNS from the published catalog, over UDP and TCP.
 */
#ifndef RF_NET_SERVER_DNS_SERVER_H
#define RF_NET_SERVER_DNS_SERVER_H

#include "core/base/error.h"
#include "core/sync/publish.h"
#include "net/api/dns/counters.h"
#include "net/server/dns/sockets.h"

enum {
    RF_DNS_CONNECTIONS_MAX = 512, /* 33 MiB if each has the largest reply */
    RF_DNS_FDS = 5, /* beside the connections: two sockets, epoll, the stop signal, one accept */
};

/* All is borrowed, and outlives the server. */
struct rf_dns_server_config {
    struct rf_dns_sockets sockets;
    unsigned connections_max;       /* >= 1 */
    struct rf_publisher *publisher; /* of catalogs */
    struct rf_dns_counters *counters;
};

struct rf_dns_server; /* private to server.c */

/*
 * Starts to answer, first the queries that have waited in the sockets.
 * Ownership: the caller ends *ret_server with rf_dns_server_free.
 * Errors:    -ENOMEM, -EMFILE, -EAGAIN; those of setsockopt for sockets of a wrong kind.
 */
RF_NODISCARD int rf_dns_server_start(const struct rf_dns_server_config *config,
                                     struct rf_dns_server **ret_server, struct rf_error *err);

/* When the thread has last made a round; it makes at least one a second. Threads: any. */
uint64_t rf_dns_server_moved_ns(struct rf_dns_server *server);

/* Ends the thread and closes the connections. A client that has just connected gets 250 ms to ask.
 * What waits in the two sockets stays there for the next server. NULL is allowed. */
void rf_dns_server_free(struct rf_dns_server *server);

#endif
