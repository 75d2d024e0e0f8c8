/* SPDX-License-Identifier: MIT
 *
 * hosts.h - the parsed addresses of a group's ring, cached per version of the group.
 *
 * Threads: one.
 */
#pragma once

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/catalog/catalog.h"
#include "core/encoding/address.h"

/* Above this, the least recently used groups are evicted. A member takes 60 bytes. */
constexpr int RF_DNS_CACHE_SIZE_MAX = 32 << 20;

enum rf_dns_hosts_kind {
    RF_DNS_HOSTS_V4,      /* the first member with each IPv4 address */
    RF_DNS_HOSTS_V6,      /* the same for IPv6 */
    RF_DNS_HOSTS_IP,      /* both of these */
    RF_DNS_HOSTS_NAME,    /* members with a host name */
    RF_DNS_HOSTS_SERVICE, /* the first member with each pair of host and port */
    RF_DNS_HOSTS_KINDS_COUNT,
};

struct rf_dns_hosts_entry {
    struct rf_address address; /* as in struct rf_dns_host */
    uint32_t member_index;     /* for rf_group_member_at */
    uint32_t weight;           /* of the member */
    uintptr_t record; /* private: the address of the member, which may have been freed since */
};

/* Lists of members in the ring, each in the order of ids. */
struct rf_dns_hosts {
    size_t counts[RF_DNS_HOSTS_KINDS_COUNT];
    uint32_t *lists[RF_DNS_HOSTS_KINDS_COUNT]; /* indexes into `entries` */
    struct rf_dns_hosts_entry *entries;
    uint32_t weight_factor; /* turns a member's weight into that of its SRV record; 1..256 */
};

struct rf_dns_cache { /* zeroed: empty */
    struct rf_hash_table by_name;
    struct rf_list by_use; /* the least recently used first */
    size_t size;           /* bytes */
    uint64_t builds_count;
    uint64_t parsed_count; /* addresses */
};

/*
 * The hosts of a group, or NULL if out of memory. All groups come from one member table.
 * Lifetime: until the next call.
 * Cost: O(1), but O(members) for the first call after a change other than a load report.
 */
const struct rf_dns_hosts *rf_dns_hosts_of(struct rf_dns_cache *cache,
                                           const struct rf_group *group);

void rf_dns_cache_fini(struct rf_dns_cache *cache);
