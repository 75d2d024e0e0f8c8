/* SPDX-License-Identifier: MIT
 *
 * records.h - members as DNS records. Each function appends records for the name in the question,
 * as many as fit, and none twice.
 */
#ifndef RF_NET_API_DNS_RECORDS_H
#define RF_NET_API_DNS_RECORDS_H

#include "core/value/address.h"
#include "core/value/member.h"
#include "net/api/dns/hosts.h"
#include "net/protocol/dns/message.h"

/* A or AAAA, if the query asks for this kind of address. */
void rf_dns_add_address(struct rf_dns_reply *reply, const struct rf_address *address);

/* A or AAAA, as the query asks, or a CNAME. Returns whether the member has an IP address or a host
 * name. */
bool rf_dns_add_host(struct rf_dns_reply *reply, const struct rf_member *member);

/* The same for a group, with one CNAME only if no member has an IP address. `random` chooses the
 * first record, since many clients use only that. */
bool rf_dns_add_hosts(struct rf_dns_reply *reply, const struct rf_group *group,
                      const struct rf_dns_hosts *hosts, uint32_t random);

/* SRV, and the address of the target. Returns whether the member has a host and a port. */
bool rf_dns_add_service(struct rf_dns_reply *reply, const struct rf_member *member);

/* The same for a group. The order is always the same: HAProxy uses a truncated reply, and would
 * change its servers with each one. */
bool rf_dns_add_services(struct rf_dns_reply *reply, const struct rf_group *group,
                         const struct rf_dns_hosts *hosts);

/* The zone's SOA. In a reply without an answer it says how long resolvers may keep that reply. */
void rf_dns_add_zone(struct rf_dns_reply *reply, enum rf_dns_section section);

#endif
