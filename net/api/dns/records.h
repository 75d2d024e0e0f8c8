/* SPDX-License-Identifier: MIT
 *
 * records.h - members as DNS records. Each function appends records for the name in the question,
 * as many as fit, and none twice.
 */
#pragma once

#include "core/encoding/address.h"
#include "core/value/member.h"
#include "net/api/dns/hosts.h"
#include "net/protocol/dns/message.h"

constexpr int RF_DNS_TTL_S = 1;
constexpr int RF_DNS_FIXED_TTL_S = 3600; /* for names below by-ip, whose address never changes */

/* A or AAAA, if the query asks for this kind of address. */
void rf_dns_add_address(struct rf_dns_reply *reply, const struct rf_address *address,
                        uint16_t ttl_s);

/* A or AAAA, as the query asks, or a CNAME. Returns whether the member has an IP address or a host
 * name. */
bool rf_dns_add_host(struct rf_dns_reply *reply, const struct rf_member *member);

/* The same for up to `count_max` members of a group, with one CNAME only if no member has an IP
 * address. `random` chooses the first record, since many clients use only that. */
bool rf_dns_add_hosts(struct rf_dns_reply *reply, const struct rf_group *group,
                      const struct rf_dns_hosts *hosts, size_t count_max, uint32_t random);

/* SRV, and the address of the target. Returns whether the member has a host and a port. */
bool rf_dns_add_service(struct rf_dns_reply *reply, const struct rf_member *member);

/* The same for up to `count_max` members of a group. The order is always the same: HAProxy uses a
 * partial reply, and would change its servers with each one. */
bool rf_dns_add_services(struct rf_dns_reply *reply, const struct rf_group *group,
                         const struct rf_dns_hosts *hosts, size_t count_max);

/* The zone's NS record, which names the group of the registries, and their addresses as glue.
 * `registries` may be NULL. */
void rf_dns_add_name_server(struct rf_dns_reply *reply, const struct rf_dns_hosts *registries);

/* The zone's SOA. In a reply without an answer it says how long resolvers may keep that reply. */
void rf_dns_add_zone(struct rf_dns_reply *reply, enum rf_dns_section section);
