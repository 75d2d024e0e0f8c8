/* SPDX-License-Identifier: MIT */
#include "net/api/dns/hosts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "core/base/random.h"
#include "net/api/dns/names.h"

constexpr int HAPROXY_DIVISOR = 256;

/* One allocation: this header, the entries and the lists. */
struct cached {
    struct rf_hash_table_link by_name;
    struct rf_list_link by_use;
    size_t size;
    uint64_t version, owners_version; /* of the group from which it was built */
    size_t entries_count;             /* one for each member in the ring */
    struct rf_dns_hosts hosts;
    char name[RF_NAME_SIZE_MAX + 1];
};

/* A set of secret 64-bit hashes, at most half full; 0 marks a free slot. */
struct seen {
    uint64_t seed;
    uint64_t *slots;
    size_t slots_count;
};

static bool is_new(struct seen *seen, const uint8_t *host, size_t size, uint16_t port)
{
    const uint64_t hash = XXH3_64bits_withSeed(host, size, seen->seed + port) | 1;
    size_t slot = ((hash >> 32) * seen->slots_count) >> 32; /* faster than a division */
    while (seen->slots[slot] != 0 && seen->slots[slot] != hash) {
        slot = slot + 1 == seen->slots_count ? 0 : slot + 1;
    }
    const bool is_free = seen->slots[slot] == 0;
    seen->slots[slot] = hash;
    return is_free;
}

static void append(struct rf_dns_hosts *hosts, enum rf_dns_hosts_kind kind, uint32_t index)
{
    hosts->lists[kind][hosts->counts[kind]++] = index;
}

static void add_host(struct rf_dns_hosts *hosts, struct seen *seen, const struct rf_dns_host *host,
                     uint32_t index)
{
    uint8_t name[RF_DNS_NAME_SIZE_MAX];
    const struct rf_address *address = &host->address;
    struct rf_slice key = rf_slice(address->ip, address->ip_size);
    if (address->ip_size == 0) {
        key = rf_slice(name, rf_dns_host_encode(host, name));
        append(hosts, RF_DNS_HOSTS_NAME, index);
    } else if (is_new(seen, key.data, key.size, 0)) {
        append(hosts, address->ip_size == 4 ? RF_DNS_HOSTS_V4 : RF_DNS_HOSTS_V6, index);
        append(hosts, RF_DNS_HOSTS_IP, index);
    }
    if (address->port != 0 && is_new(seen, key.data, key.size, address->port)) {
        append(hosts, RF_DNS_HOSTS_SERVICE, index);
    }
}

/* One pass over the entries of an earlier version of the group. */
struct reuse {
    const struct cached *old; /* may be NULL */
    size_t next;
};

/* Finds the IP address of a member that last changed in `version`. A record that is not newer than
 * the old entries existed when they were built, so no other record was at its place in memory. */
static bool find_parsed(struct reuse *reuse, const struct rf_member *member, uint64_t version,
                        struct rf_address *ret_address)
{
    if (reuse->old == nullptr || version > reuse->old->version) {
        return false;
    }
    while (reuse->next < reuse->old->entries_count) {
        const struct rf_dns_hosts_entry *entry = &reuse->old->hosts.entries[reuse->next];
        reuse->next++;
        if (entry->record == (uintptr_t)member) {
            *ret_address = entry->address;
            return entry->address.ip_size > 0;
        }
    }
    return false;
}

/* Returns the number of addresses that it has parsed. */
static size_t add_hosts(struct rf_dns_hosts *hosts, struct seen *seen, const struct rf_group *group,
                        const struct cached *old)
{
    struct reuse reuse = {.old = old};
    struct rf_tree_cursor members = rf_group_members(group, rf_slice_text(""), 0);
    const struct rf_member *member;
    uint32_t count = 0;
    size_t parsed_count = 0;
    for (uint32_t i = 0; (member = rf_group_next(&members)) != nullptr; i++) {
        if (!rf_member_is_in_ring(member)) {
            continue;
        }
        RF_ASSERT(count < group->in_ring_count);
        hosts->entries[count] = (struct rf_dns_hosts_entry){
            .member_index = i, .weight = member->weight, .record = (uintptr_t)member};
        struct rf_dns_host host;
        const bool is_known = find_parsed(&reuse, member, members.value, &host.address);
        if (is_known || rf_dns_host_parse(member->addr, &host)) {
            hosts->entries[count].address = host.address;
            add_host(hosts, seen, &host, count);
        }
        parsed_count += !is_known;
        count++;
    }
    return parsed_count;
}

static uint32_t haproxy_weight(uint32_t srv_weight)
{
    return (srv_weight + HAPROXY_DIVISOR - 1) / HAPROXY_DIVISOR;
}

/*
 * HAProxy divides SRV weights by 256 and rounds up, so 1, 2 and 200 would all become 1. If that
 * changes the ratios, the weights are scaled up as far as they fit. HAProxy's own placements need
 * the very weights, because these are numbers of points.
 */
static uint32_t weight_factor(const struct rf_dns_hosts *hosts, const struct rf_group *group)
{
    if (rf_placement_is_haproxy(group->spec.placement)) {
        return HAPROXY_DIVISOR;
    }
    uint32_t first = 0;
    uint32_t max = HAPROXY_DIVISOR;
    bool keeps_ratios = true;
    for (size_t i = 0; i < hosts->counts[RF_DNS_HOSTS_SERVICE]; i++) {
        const uint32_t weight = hosts->entries[hosts->lists[RF_DNS_HOSTS_SERVICE][i]].weight;
        first = i == 0 ? weight : first;
        max = MAX(weight, max);
        keeps_ratios &= haproxy_weight(weight) * first == haproxy_weight(first) * weight;
    }
    return keeps_ratios ? 1 : (UINT16_MAX + 1) / max;
}

/* `old` is NULL, or was built from an earlier version of the group. */
static struct cached *build(struct rf_dns_cache *cache, const struct rf_group *group,
                            const struct cached *old)
{
    const size_t count = group->in_ring_count;
    const size_t size = sizeof(struct cached) + count * sizeof(struct rf_dns_hosts_entry) +
                        count * RF_DNS_HOSTS_KINDS_COUNT * sizeof(uint32_t);
    struct seen seen = {.seed = rf_random_seed(), .slots_count = 4 * count + 1};
    seen.slots = calloc(seen.slots_count, sizeof(seen.slots[0]));
    struct cached *cached = seen.slots == nullptr ? nullptr : malloc(size);
    if (cached != nullptr) {
        *cached = (struct cached){.size = size,
                                  .version = group->version,
                                  .owners_version = group->owners_version,
                                  .entries_count = count};
        memcpy(cached->name, group->name, group->name_size);
        cached->hosts.entries = (void *)(cached + 1);
        uint32_t *lists = (void *)(cached->hosts.entries + count);
        for (size_t kind = 0; kind < RF_DNS_HOSTS_KINDS_COUNT; kind++) {
            cached->hosts.lists[kind] = lists + kind * count;
        }
        cache->parsed_count += add_hosts(&cached->hosts, &seen, group, old);
        cached->hosts.weight_factor = weight_factor(&cached->hosts, group);
    }
    free(seen.slots);
    return cached;
}

static void evict(struct rf_dns_cache *cache, struct cached *cached)
{
    rf_hash_table_remove(&cache->by_name, &cached->by_name);
    rf_list_remove(&cache->by_use, &cached->by_use);
    cache->size -= cached->size;
    free(cached);
}

static void evict_down_to(struct rf_dns_cache *cache, size_t size)
{
    while (cache->size > size) {
        evict(cache, RF_CONTAINER(cache->by_use.first, struct cached, by_use));
    }
}

static struct cached *find(const struct rf_dns_cache *cache, const char *name, uint64_t hash)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&cache->by_name, hash);
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        struct cached *cached = RF_CONTAINER(link, struct cached, by_name);
        if (strcmp(cached->name, name) == 0) {
            return cached;
        }
    }
    return nullptr;
}

const struct rf_dns_hosts *rf_dns_hosts_of(struct rf_dns_cache *cache, const struct rf_group *group)
{
    const uint64_t hash = rf_journal_hash(rf_slice(group->name, group->name_size));
    struct cached *old = find(cache, group->name, hash);
    if (old != nullptr && old->owners_version == group->owners_version) {
        rf_list_remove(&cache->by_use, &old->by_use);
        rf_list_append(&cache->by_use, &old->by_use);
        return &old->hosts;
    }
    if (!rf_hash_table_reserve(&cache->by_name)) {
        return nullptr;
    }
    const bool is_earlier = old != nullptr && old->version < group->version;
    struct cached *cached = build(cache, group, is_earlier ? old : nullptr);
    if (old != nullptr) {
        evict(cache, old);
    }
    if (cached == nullptr) {
        return nullptr;
    }
    evict_down_to(cache,
                  cached->size < RF_DNS_CACHE_SIZE_MAX ? RF_DNS_CACHE_SIZE_MAX - cached->size : 0);
    rf_hash_table_insert(&cache->by_name, &cached->by_name, hash);
    rf_list_append(&cache->by_use, &cached->by_use);
    cache->size += cached->size;
    cache->builds_count++;
    return &cached->hosts;
}

void rf_dns_cache_fini(struct rf_dns_cache *cache)
{
    evict_down_to(cache, 0);
    rf_hash_table_fini(&cache->by_name);
}
