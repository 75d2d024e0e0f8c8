/* SPDX-License-Identifier: MIT */
#include "net/api/dns/dns.h"

#include <string.h>

#include "net/api/dns/names.h"
#include "net/api/dns/records.h"
#include "net/service/context.h"

struct outcome {
    enum rf_dns_code code;
    const char *why; /* static; may be NULL */
};

/* A resolver believes NXDOMAIN. After SERVFAIL it asks the next registry. */
static struct outcome not_found(const struct rf_catalog *catalog, const char *why)
{
    if (catalog->cluster_state != RF_CLUSTER_CONNECTED) {
        return (struct outcome){RF_DNS_SERVFAIL, rf_unavailable_text(catalog)};
    }
    if (catalog->groups_count == 0) { /* its first list has at least the registry itself */
        return (struct outcome){RF_DNS_SERVFAIL, "this registry is starting"};
    }
    return (struct outcome){RF_DNS_NXDOMAIN, why};
}

static struct rf_dns_members members_of(const struct rf_group *group, const char *key)
{
    if (key[0] == '\0') {
        return (struct rf_dns_members){group->members, group->members_count, group->in_ring_count};
    }
    const uint64_t hash = rf_placement_spec_hash(group->spec, key, strlen(key));
    return (struct rf_dns_members){rf_group_owner(group, hash), 1, 1};
}

static bool asks_for_host(uint16_t type)
{
    return type == RF_DNS_A || type == RF_DNS_AAAA || type == RF_DNS_CNAME || type == RF_DNS_ANY;
}

static struct outcome answer_group(const struct rf_dns_context *context,
                                   const struct rf_dns_name *name, struct rf_dns_reply *reply)
{
    const struct rf_catalog *catalog = context->catalog;
    const struct rf_group *group = NULL;
    if (catalog->cluster_state != RF_CLUSTER_UNAVAILABLE &&
        rf_dns_find_group(catalog, name->group, &group) > 1) {
        return not_found(catalog, "several groups have this name in DNS: rename one of them");
    }
    if (group == NULL) {
        return not_found(catalog, "no such group; 'regfast groups' lists the groups");
    }
    if (group->ring == NULL) {
        return not_found(catalog,
                         "no member of the group has keys: all have failed, left or drained");
    }
    const struct rf_dns_members members = members_of(group, name->key);
    const uint16_t type = reply->query->type;
    bool has_addr = true;
    if (name->kind == RF_DNS_NAME_GROUP && asks_for_host(type)) {
        has_addr = rf_dns_add_hosts(reply, members, context->random);
    } else if (type == RF_DNS_SRV || type == RF_DNS_ANY) {
        has_addr = rf_dns_add_services(reply, members);
    }
    if (!has_addr) {
        return (struct outcome){RF_DNS_NOERROR, "DNS needs members whose addr is HOST:PORT"};
    }
    if (!rf_is_sound(catalog, group)) {
        return (struct outcome){RF_DNS_NOERROR, "stale: this registry is cut off from the others"};
    }
    return (struct outcome){RF_DNS_NOERROR, NULL};
}

static struct outcome answer_question(const struct rf_dns_context *context,
                                      struct rf_dns_reply *reply)
{
    const struct rf_dns_query *query = reply->query;
    if (query->class != RF_DNS_CLASS_IN) {
        return (struct outcome){RF_DNS_REFUSED, "a registry knows only the class IN"};
    }
    if (query->type == RF_DNS_AXFR || query->type == RF_DNS_IXFR) {
        return (struct outcome){RF_DNS_REFUSED, "the zone cannot be transferred: forward queries"};
    }
    const struct rf_dns_name name = rf_dns_name_of(query);
    switch (name.kind) {
    case RF_DNS_NAME_FOREIGN:
        return (struct outcome){RF_DNS_REFUSED,
                                "a registry knows only names that end in ." RF_DNS_ZONE};
    case RF_DNS_NAME_UNKNOWN:
        return (struct outcome){RF_DNS_NXDOMAIN,
                                "ask for GROUP.regfast, KEY.GROUP.regfast or _GROUP._tcp.regfast; "
                                "KEY and GROUP may have a-z, 0-9, - and _"};
    case RF_DNS_NAME_GROUP:
    case RF_DNS_NAME_SERVICE:
        return answer_group(context, &name, reply);
    case RF_DNS_NAME_ADDRESS:
        rf_dns_add_address(reply, &name.address);
        break;
    case RF_DNS_NAME_ZONE:
        if (query->type == RF_DNS_SOA || query->type == RF_DNS_ANY) {
            rf_dns_add_zone(reply, RF_DNS_ANSWER);
        }
        break;
    case RF_DNS_NAME_BRANCH: /* NXDOMAIN would deny all names below it too: RFC 8020 */
        break;
    }
    return (struct outcome){RF_DNS_NOERROR, NULL};
}

static void count(struct rf_dns_counters *counters, const struct rf_dns_reply *reply,
                  enum rf_dns_code code)
{
    const bool is_udp = reply->transport == RF_DNS_UDP;
    rf_counter_add(is_udp ? &counters->dns_queries_udp : &counters->dns_queries_tcp, 1);
    switch (code) {
    case RF_DNS_NOERROR:
        rf_counter_add(&counters->dns_replies_truncated, reply->is_cut);
        break;
    case RF_DNS_FORMERR:
        rf_counter_add(&counters->dns_malformed, 1);
        break;
    case RF_DNS_SERVFAIL:
        rf_counter_add(&counters->dns_replies_unavailable, 1);
        break;
    case RF_DNS_NXDOMAIN:
        rf_counter_add(&counters->dns_replies_not_found, 1);
        break;
    case RF_DNS_NOTIMP:
    case RF_DNS_REFUSED:
    case RF_DNS_BADVERS:
        rf_counter_add(&counters->dns_replies_refused, 1);
        break;
    }
}

size_t rf_dns_answer(const struct rf_dns_context *context, const uint8_t *in, size_t in_size,
                     uint8_t out[RF_DNS_REPLY_SIZE_MAX])
{
    if (!rf_dns_is_query(in, in_size)) {
        rf_counter_add(&context->counters->dns_malformed, 1);
        return 0;
    }
    struct rf_dns_query query;
    struct outcome outcome = {rf_dns_query_decode(in, in_size, &query), NULL};
    struct rf_dns_reply reply = rf_dns_reply_begin(&query, context->transport, out);
    if (outcome.code == RF_DNS_NOERROR) {
        outcome = answer_question(context, &reply);
    }
    if (outcome.code == RF_DNS_NXDOMAIN ||
        (outcome.code == RF_DNS_NOERROR && rf_dns_reply_count(&reply, RF_DNS_ANSWER) == 0)) {
        rf_dns_add_zone(&reply, RF_DNS_AUTHORITY);
    }
    count(context->counters, &reply, outcome.code);
    return rf_dns_reply_end(&reply, outcome.code, outcome.why);
}
