/* SPDX-License-Identifier: MIT
 *
 * records.h - members as DNS records. Each function appends records for the name in the question,
 * as many as fit, and none twice.
 */
#ifndef RF_NET_API_DNS_RECORDS_H
#define RF_NET_API_DNS_RECORDS_H

#include "core/value/address.h"
#include "core/value/member.h"
#include "net/protocol/dns/message.h"

/* Bounds the work per query. Even the largest reply holds fewer records. */
enum { RF_DNS_MEMBERS_MAX = 4096 };

/* A group, or the owner of a key. Only members in the ring get records. */
struct rf_dns_members {
    const struct rf_member *all;
    size_t count;
    size_t in_ring_count; /* >= 1 */
};

/* A or AAAA, if the query asks for this kind of address. */
void rf_dns_add_address(struct rf_dns_reply *reply, const struct rf_address *address);

/*
 * A or AAAA, as the query asks; one CNAME if no member has an IP address. `random` chooses the
 * first member, since many clients use only the first record.
 * Returns whether a member has an IP address or a host name.
 */
bool rf_dns_add_hosts(struct rf_dns_reply *reply, struct rf_dns_members members, uint64_t random);

/*
 * SRV, and the addresses of the targets. The order is always the same: HAProxy uses a truncated
 * reply, and would change its servers with each one.
 * Returns whether a member has a host and a port.
 */
bool rf_dns_add_services(struct rf_dns_reply *reply, struct rf_dns_members members);

/* The zone's SOA. In a reply without an answer it says how long resolvers may keep that reply. */
void rf_dns_add_zone(struct rf_dns_reply *reply, enum rf_dns_section section);

#endif
