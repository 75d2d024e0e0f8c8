/* SPDX-License-Identifier: MIT */
#include "net/api/dns/dns.h"

#include <string.h>

#include "net/api/dns/names.h"
#include "net/api/dns/records.h"
#include "net/service/authorize.h"
#include "net/service/lookup.h"

struct outcome {
    enum rf_dns_code code;
    const char *why; /* static; may be NULL */
};

static const char not_granted[] =
    "DNS lacks the grant read for this group; add it to the line dns of the tokens file";

/* A resolver caches NXDOMAIN. After SERVFAIL it tries the next registry. */
static struct outcome failure(const struct rf_catalog *catalog, const struct rf_result *result,
                              size_t matches_count)
{
    if (result->code == RF_CODE_UNAVAILABLE) {
        return (struct outcome){RF_DNS_SERVFAIL, result->message};
    }
    const char *reason = rf_service_warm_up_reason(catalog);
    if (reason != nullptr && matches_count <= 1) {
        return (struct outcome){RF_DNS_SERVFAIL, reason};
    }
    return (struct outcome){
        RF_DNS_NXDOMAIN,
        matches_count > 1 ? "several groups have this name in DNS: rename one of them"
        : result->is_ring_empty
            ? "no member of the group is in its ring: all have failed, left or drained"
            : "no such group; 'regfast groups' lists the groups"};
}

static bool asks_for_host(uint16_t type)
{
    return type == RF_DNS_A || type == RF_DNS_AAAA || type == RF_DNS_CNAME || type == RF_DNS_ANY;
}

static struct outcome add_records(const struct rf_dns_context *context,
                                  const struct rf_dns_name *name, const struct rf_group *group,
                                  struct rf_dns_reply *reply)
{
    const uint16_t type = reply->query->type;
    const bool wants_host = name->kind == RF_DNS_NAME_GROUP && asks_for_host(type);
    if (!wants_host && type != RF_DNS_SRV && type != RF_DNS_ANY) {
        return (struct outcome){RF_DNS_NOERROR, nullptr};
    }
    bool has_addr;
    if (name->key[0] != '\0') {
        const struct rf_member *owner = rf_group_owner(
            group, rf_placement_spec_hash(group->spec, name->key, strlen(name->key)));
        has_addr = wants_host ? rf_dns_add_host(reply, owner) : rf_dns_add_service(reply, owner);
    } else {
        const struct rf_dns_hosts *hosts = rf_dns_hosts_of(context->cache, group);
        if (hosts == nullptr) {
            return (struct outcome){RF_DNS_SERVFAIL, "out of memory; retry on another registry"};
        }
        const size_t count_max = context->records_max > 0 ? context->records_max : SIZE_MAX;
        has_addr = wants_host
                       ? rf_dns_add_hosts(reply, group, hosts, count_max, (uint32_t)context->random)
                       : rf_dns_add_services(reply, group, hosts, count_max);
    }
    return (struct outcome){RF_DNS_NOERROR,
                            has_addr ? nullptr : "DNS needs members whose addr is HOST:PORT"};
}

static struct outcome answer_group(const struct rf_dns_context *context,
                                   const struct rf_dns_name *name, struct rf_dns_reply *reply)
{
    const struct rf_catalog *catalog = context->catalog;
    const struct rf_group *group = nullptr;
    const size_t matches_count = rf_dns_find_group(catalog, context->tokens, name->group, &group);
    if (matches_count == 0 && !rf_authorize_dns(context->tokens, name->group)) {
        return (struct outcome){RF_DNS_REFUSED, not_granted};
    }
    const bool has_key = name->key[0] != '\0';
    /* A label stands for many group names, so it does not tell the namespace. */
    const struct rf_result result = rf_service_resolve(catalog, rf_slice_text(""), group,
                                                       has_key ? RF_NEED_OWNER : RF_NEED_IN_RING);
    if (result.unbuilt != nullptr) {
        rf_group_request(result.unbuilt);
    } else if (has_key && result.group != nullptr) {
        rf_group_touch(catalog, result.group, context->now_ns);
        rf_group_count_lookups(result.group, 1, context->random, context->now_ns);
        rf_sampler_offer(context->sampler, result.group, rf_slice_text(name->key), context->now_ns);
    }
    if (result.group == nullptr) {
        return failure(catalog, &result, matches_count);
    }
    struct outcome outcome = add_records(context, name, result.group, reply);
    if (outcome.why == nullptr && rf_reply_mark_of(result.state) == RF_REPLY_MARK_STALE) {
        outcome.why = "stale: this registry is not synchronized with the cluster";
    } else if (outcome.why == nullptr && rf_reply_mark_of(result.state) == RF_REPLY_MARK_ALONE) {
        outcome.why = "alone: this registry has no contact with a majority of the registries";
    }
    return outcome;
}

static void answer_zone(const struct rf_dns_context *context, struct rf_dns_reply *reply)
{
    const uint16_t type = reply->query->type;
    if (type == RF_DNS_SOA || type == RF_DNS_ANY) {
        rf_dns_add_zone(reply, RF_DNS_ANSWER);
    } else if (type == RF_DNS_NS) {
        const struct rf_group *group = nullptr;
        (void)rf_dns_find_group(context->catalog, context->tokens, RF_REGISTRY_GROUP, &group);
        rf_dns_add_name_server(reply,
                               group != nullptr ? rf_dns_hosts_of(context->cache, group) : nullptr);
    }
}

static struct outcome answer_question(const struct rf_dns_context *context,
                                      struct rf_dns_reply *reply, enum rf_method *ret_method)
{
    const struct rf_dns_query *query = reply->query;
    if (query->class != RF_DNS_CLASS_IN) {
        return (struct outcome){RF_DNS_REFUSED, "only class IN is served"};
    }
    if (query->type == RF_DNS_AXFR || query->type == RF_DNS_IXFR) {
        return (struct outcome){RF_DNS_REFUSED,
                                "zone transfers are not supported; forward queries instead"};
    }
    const struct rf_dns_name name = rf_dns_name_of(query);
    switch (name.kind) {
    case RF_DNS_NAME_FOREIGN:
        return (struct outcome){RF_DNS_REFUSED,
                                "this server is authoritative only for names in ." RF_DNS_ZONE};
    case RF_DNS_NAME_UNKNOWN:
        return (struct outcome){RF_DNS_NXDOMAIN,
                                "ask for GROUP.regfast, KEY.GROUP.regfast or _GROUP._tcp.regfast; "
                                "KEY and GROUP may have a-z, 0-9, - and _"};
    case RF_DNS_NAME_GROUP:
    case RF_DNS_NAME_SERVICE:
        *ret_method = name.key[0] != '\0' ? RF_METHOD_MATCH : RF_METHOD_MEMBERS;
        return answer_group(context, &name, reply);
    case RF_DNS_NAME_ADDRESS:
        rf_dns_add_address(reply, &name.address, RF_DNS_FIXED_TTL_S);
        break;
    case RF_DNS_NAME_ZONE:
        answer_zone(context, reply);
        break;
    case RF_DNS_NAME_NON_TERMINAL: /* NXDOMAIN would deny all names below it too: RFC 8020 */
        break;
    }
    *ret_method = RF_METHOD_SCHEMA;
    return (struct outcome){RF_DNS_NOERROR, nullptr};
}

static enum rf_code code_of(enum rf_dns_code code)
{
    switch (code) {
    case RF_DNS_NOERROR:
        return RF_CODE_OK;
    case RF_DNS_FORMERR:
        return RF_CODE_INVALID_ARGUMENT;
    case RF_DNS_SERVFAIL:
        return RF_CODE_UNAVAILABLE;
    case RF_DNS_NXDOMAIN:
        return RF_CODE_NOT_FOUND;
    case RF_DNS_NOTIMP:
    case RF_DNS_REFUSED:
    case RF_DNS_BADVERS:
        break;
    }
    return RF_CODE_UNIMPLEMENTED;
}

size_t rf_dns_answer(const struct rf_dns_context *context, const uint8_t *in, size_t in_size,
                     uint8_t *out)
{
    struct rf_dns_counters *counters = context->counters;
    enum rf_method method = RF_METHOD_UNKNOWN;
    if (!rf_dns_is_query(in, in_size)) {
        rf_requests_count(&counters->requests, RF_VIA_DNS, method, RF_CODE_INVALID_ARGUMENT, 1);
        return 0;
    }
    struct rf_dns_query query;
    struct outcome outcome = {rf_dns_query_decode(in, in_size, &query), nullptr};
    struct rf_dns_reply reply = rf_dns_reply_begin(&query, context->transport, out);
    if (outcome.code == RF_DNS_NOERROR) {
        outcome = answer_question(context, &reply, &method);
    }
    if (outcome.why == rf_ring_unbuilt && context->may_wait) {
        return RF_DNS_WAITING;
    }
    if (outcome.code == RF_DNS_NXDOMAIN ||
        (outcome.code == RF_DNS_NOERROR && rf_dns_reply_count(&reply, RF_DNS_ANSWER) == 0)) {
        rf_dns_add_zone(&reply, RF_DNS_AUTHORITY);
    }
    rf_requests_count(
        &counters->requests, RF_VIA_DNS, method,
        outcome.why == not_granted ? RF_CODE_PERMISSION_DENIED : code_of(outcome.code), 1);
    rf_counter_add(&counters->dns_replies_truncated,
                   outcome.code == RF_DNS_NOERROR && reply.is_truncated);
    return rf_dns_reply_end(&reply, outcome.code, outcome.why);
}
