/* SPDX-License-Identifier: MIT
 *
 * tcp.h - DNS over TCP (RFC 7766). A connection holds one query and one reply. Its next query stays
 * in the kernel until the reply is sent. No function here blocks.
 */
#pragma once

#include "core/base/list.h"
#include "net/server/dns/source.h"

/* A connection without a complete query for this long is closed. */
constexpr int RF_DNS_IDLE_MS = 30 * 1000;

/* The caller sets the first three fields, and zeroes the others. */
struct rf_dns_tcp {
    struct rf_dns_source *source;
    int epoll; /* borrowed; readable when there is work for rf_dns_tcp_serve */
    unsigned connections_max;
    unsigned connections_count;
    unsigned waiting_count;     /* connections whose query waits for a ring */
    struct rf_list connections; /* the one whose last query is oldest comes first */
};

/* Accepts a pending connection. At the limit it evicts the one that has been idle longest, so that
 * idle clients cannot lock others out. False: out of descriptors or memory; retry later. */
bool rf_dns_tcp_accept(struct rf_dns_tcp *tcp, int listener, uint64_t now_ns);

/* Serves one query on each of a bounded number of ready connections. */
void rf_dns_tcp_serve(struct rf_dns_tcp *tcp, uint64_t now_ns);

/* Tries the queries again that wait for rings. */
void rf_dns_tcp_retry(struct rf_dns_tcp *tcp, uint64_t now_ns);

/* Closes idle connections; all at UINT64_MAX. Returns when to call it again; UINT64_MAX: never. */
uint64_t rf_dns_tcp_expire(struct rf_dns_tcp *tcp, uint64_t now_ns);
