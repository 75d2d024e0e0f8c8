/* SPDX-License-Identifier: MIT */
#include "net/api/dns/records.h"

#include <string.h>

#include "core/base/countof.h"
#include "core/encoding/bytes.h"
#include "net/api/dns/names.h"

constexpr int SRV_WEIGHT_AT = 2; /* after the priority, which is 0 */
constexpr int SRV_PORT_AT = 4;
constexpr int SRV_TARGET_AT = 6;
/* whose addresses come with SRV records; a client asks for the others */
constexpr int TARGETS_MAX = 256;

static struct rf_dns_record address_record(size_t name_at, const struct rf_address *address,
                                           uint16_t ttl_s)
{
    return (struct rf_dns_record){name_at, address->ip_size == 4 ? RF_DNS_A : RF_DNS_AAAA,
                                  address->ip, address->ip_size, ttl_s};
}

static bool is_asked_for(const struct rf_dns_reply *reply, struct rf_dns_record record)
{
    return reply->query->type == record.type || reply->query->type == RF_DNS_ANY;
}

void rf_dns_add_address(struct rf_dns_reply *reply, const struct rf_address *address,
                        uint16_t ttl_s)
{
    const struct rf_dns_record record = address_record(RF_DNS_HEADER_SIZE, address, ttl_s);
    if (is_asked_for(reply, record)) {
        rf_dns_reply_add(reply, RF_DNS_ANSWER, record);
    }
}

bool rf_dns_add_host(struct rf_dns_reply *reply, const struct rf_member *member)
{
    struct rf_dns_host host;
    if (!rf_dns_host_parse(member->addr, &host)) {
        return false;
    }
    if (host.address.ip_size > 0) {
        rf_dns_add_address(reply, &host.address, RF_DNS_TTL_S);
        return true;
    }
    uint8_t name[RF_DNS_NAME_SIZE_MAX];
    const size_t size = rf_dns_host_encode(&host, name);
    rf_dns_reply_add(
        reply, RF_DNS_ANSWER,
        (struct rf_dns_record){RF_DNS_HEADER_SIZE, RF_DNS_CNAME, name, size, RF_DNS_TTL_S});
    return true;
}

static const struct rf_dns_hosts_entry *entry_at(const struct rf_dns_hosts *hosts,
                                                 enum rf_dns_hosts_kind kind, uint64_t position)
{
    return &hosts->entries[hosts->lists[kind][position % hosts->counts[kind]]];
}

bool rf_dns_add_hosts(struct rf_dns_reply *reply, const struct rf_group *group,
                      const struct rf_dns_hosts *hosts, size_t count_max, uint32_t random)
{
    if (hosts->counts[RF_DNS_HOSTS_IP] == 0) {
        return hosts->counts[RF_DNS_HOSTS_NAME] > 0 &&
               rf_dns_add_host(
                   reply, rf_group_member_at(
                              group, entry_at(hosts, RF_DNS_HOSTS_NAME, random)->member_index));
    }
    const uint16_t type = reply->query->type;
    const enum rf_dns_hosts_kind kind = type == RF_DNS_A      ? RF_DNS_HOSTS_V4
                                        : type == RF_DNS_AAAA ? RF_DNS_HOSTS_V6
                                                              : RF_DNS_HOSTS_IP;
    const size_t count = type == RF_DNS_CNAME ? 0 : hosts->counts[kind];
    for (uint64_t i = 0; i < count && i < count_max && !reply->is_truncated; i++) {
        rf_dns_add_address(reply, &entry_at(hosts, kind, random + i)->address, RF_DNS_TTL_S);
    }
    return true;
}

struct target {
    size_t name_at; /* 0: it needs no address record */
    struct rf_address address;
};

static struct target add_service(struct rf_dns_reply *reply, const struct rf_dns_host *host,
                                 uint32_t weight)
{
    uint8_t data[SRV_TARGET_AT + RF_DNS_NAME_SIZE_MAX];
    rf_store_be16(data, 0);
    rf_store_be16(data + SRV_WEIGHT_AT, weight < UINT16_MAX ? (uint16_t)weight : UINT16_MAX);
    rf_store_be16(data + SRV_PORT_AT, host->address.port);
    const size_t size = SRV_TARGET_AT + rf_dns_host_encode(host, data + SRV_TARGET_AT);
    const size_t at = rf_dns_reply_add(
        reply, RF_DNS_ANSWER,
        (struct rf_dns_record){RF_DNS_HEADER_SIZE, RF_DNS_SRV, data, size, RF_DNS_TTL_S});
    const bool is_needed =
        at > 0 && at + SRV_TARGET_AT <= RF_DNS_POINTER_MAX && host->address.ip_size > 0;
    return (struct target){is_needed ? at + SRV_TARGET_AT : 0, host->address};
}

static struct target add_member_service(struct rf_dns_reply *reply, const struct rf_member *member,
                                        uint32_t weight)
{
    struct rf_dns_host host;
    if (!rf_dns_host_parse(member->addr, &host) || host.address.port == 0) {
        return (struct target){};
    }
    return add_service(reply, &host, weight);
}

static struct target add_cached_service(struct rf_dns_reply *reply, const struct rf_group *group,
                                        const struct rf_dns_hosts *hosts, size_t position)
{
    const struct rf_dns_hosts_entry *entry = entry_at(hosts, RF_DNS_HOSTS_SERVICE, position);
    const uint32_t weight = entry->weight * hosts->weight_factor;
    if (entry->address.ip_size == 0) { /* the cache holds no host names */
        return add_member_service(reply, rf_group_member_at(group, entry->member_index), weight);
    }
    struct rf_dns_host host;
    host.address = entry->address;
    return add_service(reply, &host, weight);
}

static void add_target(struct rf_dns_reply *reply, const struct target *target)
{
    if (target->name_at > 0) {
        rf_dns_reply_add(reply, RF_DNS_ADDITIONAL,
                         address_record(target->name_at, &target->address, RF_DNS_FIXED_TTL_S));
    }
}

bool rf_dns_add_service(struct rf_dns_reply *reply, const struct rf_member *member)
{
    const struct target target = add_member_service(reply, member, member->weight);
    add_target(reply, &target);
    return rf_dns_reply_count(reply, RF_DNS_ANSWER) > 0;
}

bool rf_dns_add_services(struct rf_dns_reply *reply, const struct rf_group *group,
                         const struct rf_dns_hosts *hosts, size_t count_max)
{
    struct target targets[TARGETS_MAX];
    size_t count = 0;
    for (size_t i = 0;
         i < hosts->counts[RF_DNS_HOSTS_SERVICE] && i < count_max && !reply->is_truncated; i++) {
        const struct target target = add_cached_service(reply, group, hosts, i);
        if (target.name_at > 0 && count < TARGETS_MAX) {
            targets[count++] = target;
        }
    }
    for (size_t i = 0; i < count; i++) {
        add_target(reply, &targets[i]);
    }
    return rf_dns_reply_count(reply, RF_DNS_ANSWER) > 0;
}

void rf_dns_add_name_server(struct rf_dns_reply *reply, const struct rf_dns_hosts *registries)
{
    static const uint8_t name[] = "\16" RF_REGISTRY_GROUP "\7" RF_DNS_ZONE;
    static_assert(sizeof(RF_REGISTRY_GROUP) - 1 == 016, "the size before the label");
    const size_t at = rf_dns_reply_add(
        reply, RF_DNS_ANSWER,
        (struct rf_dns_record){RF_DNS_HEADER_SIZE, RF_DNS_NS, name, sizeof(name), RF_DNS_TTL_S});
    for (size_t i = 0; registries != nullptr && i < registries->counts[RF_DNS_HOSTS_IP]; i++) {
        const struct rf_address *address = &entry_at(registries, RF_DNS_HOSTS_IP, i)->address;
        rf_dns_reply_add(reply, RF_DNS_ADDITIONAL, address_record(at, address, RF_DNS_TTL_S));
    }
}

void rf_dns_add_zone(struct rf_dns_reply *reply, enum rf_dns_section section)
{
    /* The zone's own name stands for its server and its mailbox. Four numbers are for secondary
     * servers, which cannot exist. The fifth is the time to live of a reply without an answer. */
    static const uint32_t numbers[] = {1, 3600, 600, 86400, RF_DNS_TTL_S};
    static const char names[] = "\7" RF_DNS_ZONE "\0\7" RF_DNS_ZONE;
    uint8_t data[sizeof(names) + sizeof(numbers)];
    memcpy(data, names, sizeof(names));
    for (size_t i = 0; i < RF_COUNTOF(numbers); i++) {
        rf_store_be32(data + sizeof(names) + 4 * i, numbers[i]);
    }
    const size_t zone_at = RF_DNS_HEADER_SIZE + reply->query->name_size - sizeof("\7" RF_DNS_ZONE);
    rf_dns_reply_add(reply, section,
                     (struct rf_dns_record){zone_at, RF_DNS_SOA, data, sizeof(data), RF_DNS_TTL_S});
}
