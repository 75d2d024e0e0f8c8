/* SPDX-License-Identifier: MIT */
#include "net/api/dns/records.h"

#include <string.h>

#include "core/value/bytes.h"
#include "core/value/crc32.h"
#include "net/api/dns/names.h"

enum {
    SRV_WEIGHT_AT = 2, /* after the priority, which is 0 */
    SRV_PORT_AT = 4,
    SRV_TARGET_AT = 6,
    TARGETS_MAX = 256, /* whose addresses come with SRV records; a client asks for the others */
};

/* One pass over the members. */
struct walk {
    struct rf_dns_reply *reply;
    struct rf_dns_members members;
    size_t index; /* of the next member */
    size_t left;  /* members in the ring */
    /* A hash set of the records so far: the offsets of their data, 0 in a free slot. */
    size_t slots_count;
    uint16_t slots[2 * RF_DNS_MEMBERS_MAX];
};

static void walk_init(struct walk *walk, struct rf_dns_reply *reply, struct rf_dns_members members)
{
    walk->reply = reply;
    walk->members = members;
    walk->index = 0;
    walk->left =
        members.in_ring_count < RF_DNS_MEMBERS_MAX ? members.in_ring_count : RF_DNS_MEMBERS_MAX;
    walk->slots_count = 2 * walk->left;
    memset(walk->slots, 0, walk->slots_count * sizeof(walk->slots[0]));
}

/* After the last member comes the first. */
static const struct rf_member *next_in_ring(struct walk *walk)
{
    for (;;) {
        const struct rf_member *member = &walk->members.all[walk->index];
        walk->index = walk->index + 1 < walk->members.count ? walk->index + 1 : 0;
        if (rf_member_is_in_ring(member)) {
            return member;
        }
    }
}

/* NULL at the end, and when the reply is full. */
static const struct rf_member *next_host(struct walk *walk, struct rf_dns_host *ret_host)
{
    while (walk->left > 0 && !walk->reply->is_truncated) {
        walk->left--;
        const struct rf_member *member = next_in_ring(walk);
        if (rf_dns_host_parse(member->addr, ret_host)) {
            return member;
        }
    }
    return NULL;
}

/* Adds an answer, unless an earlier one has the same data from byte `from` on. Returns the offset
 * of its data; 0: not added. */
static size_t add_once(struct walk *walk, struct rf_dns_record record, size_t from)
{
    size_t slot = rf_crc32(record.data + from, record.size - from) % walk->slots_count;
    for (; walk->slots[slot] != 0; slot = (slot + 1) % walk->slots_count) {
        const uint8_t *other = walk->reply->data + walk->slots[slot];
        const size_t other_size = rf_load_be16(other - 2);
        if (other_size == record.size &&
            memcmp(other + from, record.data + from, record.size - from) == 0) {
            return 0;
        }
    }
    walk->slots[slot] = (uint16_t)rf_dns_reply_add(walk->reply, RF_DNS_ANSWER, record);
    return walk->slots[slot];
}

static struct rf_dns_record address_record(size_t name_at, const struct rf_address *address)
{
    return (struct rf_dns_record){name_at, address->ip_size == 4 ? RF_DNS_A : RF_DNS_AAAA,
                                  address->ip, address->ip_size};
}

static bool is_asked_for(const struct rf_dns_reply *reply, struct rf_dns_record record)
{
    return reply->query->type == record.type || reply->query->type == RF_DNS_ANY;
}

void rf_dns_add_address(struct rf_dns_reply *reply, const struct rf_address *address)
{
    const struct rf_dns_record record = address_record(RF_DNS_HEADER_SIZE, address);
    if (is_asked_for(reply, record)) {
        rf_dns_reply_add(reply, RF_DNS_ANSWER, record);
    }
}

bool rf_dns_add_hosts(struct rf_dns_reply *reply, struct rf_dns_members members, uint64_t random)
{
    struct walk walk;
    walk_init(&walk, reply, members);
    for (uint64_t skipped = random % members.in_ring_count; skipped > 0; skipped--) {
        next_in_ring(&walk);
    }
    uint8_t name[RF_DNS_NAME_SIZE_MAX];
    struct rf_dns_record alias = {RF_DNS_HEADER_SIZE, RF_DNS_CNAME, name, 0};
    bool has_ip = false;
    struct rf_dns_host host;
    while (next_host(&walk, &host) != NULL) {
        if (host.address.ip_size > 0) {
            has_ip = true;
            const struct rf_dns_record record = address_record(RF_DNS_HEADER_SIZE, &host.address);
            if (is_asked_for(reply, record)) {
                add_once(&walk, record, 0);
            }
        } else if (alias.size == 0) {
            alias.size = rf_dns_host_encode(&host, name);
        }
    }
    if (!has_ip && alias.size > 0) {
        rf_dns_reply_add(reply, RF_DNS_ANSWER, alias);
    }
    return has_ip || alias.size > 0;
}

/* Returns the offset of the target's name; 0: not added. */
static size_t add_service(struct walk *walk, const struct rf_member *member,
                          const struct rf_dns_host *host)
{
    uint8_t data[SRV_TARGET_AT + RF_DNS_NAME_SIZE_MAX] = {0};
    rf_store_be16(data + SRV_WEIGHT_AT, (uint16_t)member->replicas);
    rf_store_be16(data + SRV_PORT_AT, host->address.port);
    const size_t size = SRV_TARGET_AT + rf_dns_host_encode(host, data + SRV_TARGET_AT);
    const struct rf_dns_record record = {RF_DNS_HEADER_SIZE, RF_DNS_SRV, data, size};
    const size_t at = add_once(walk, record, SRV_PORT_AT);
    return at == 0 ? 0 : at + SRV_TARGET_AT;
}

bool rf_dns_add_services(struct rf_dns_reply *reply, struct rf_dns_members members)
{
    struct target {
        size_t name_at;
        struct rf_address address;
    } targets[TARGETS_MAX];
    size_t count = 0;
    struct walk walk;
    walk_init(&walk, reply, members);
    struct rf_dns_host host;
    const struct rf_member *member;
    while ((member = next_host(&walk, &host)) != NULL) {
        const size_t at = host.address.port == 0 ? 0 : add_service(&walk, member, &host);
        if (at > 0 && at <= RF_DNS_POINTER_MAX && host.address.ip_size > 0 && count < TARGETS_MAX) {
            targets[count++] = (struct target){at, host.address};
        }
    }
    for (size_t i = 0; i < count; i++) {
        rf_dns_reply_add(reply, RF_DNS_ADDITIONAL,
                         address_record(targets[i].name_at, &targets[i].address));
    }
    return rf_dns_reply_count(reply, RF_DNS_ANSWER) > 0;
}

void rf_dns_add_zone(struct rf_dns_reply *reply, enum rf_dns_section section)
{
    /* The zone's own name stands for its server and its mailbox. Four numbers are for secondary
     * servers, which cannot exist. The fifth is the time to live of a reply without an answer. */
    static const uint32_t numbers[] = {1, 3600, 600, 86400, RF_DNS_TTL_S};
    static const char names[] = "\7" RF_DNS_ZONE "\0\7" RF_DNS_ZONE;
    uint8_t data[sizeof(names) + sizeof(numbers)];
    memcpy(data, names, sizeof(names));
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        rf_store_be32(data + sizeof(names) + 4 * i, numbers[i]);
    }
    const size_t zone_at = RF_DNS_HEADER_SIZE + reply->query->name_size - sizeof("\7" RF_DNS_ZONE);
    rf_dns_reply_add(reply, section,
                     (struct rf_dns_record){zone_at, RF_DNS_SOA, data, sizeof(data)});
}
