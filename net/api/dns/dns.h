/* SPDX-License-Identifier: MIT
 *
 * dns.h - answers one DNS query from a catalog, as described in docs/reference/dns.md.
 */
#pragma once

#include "core/catalog/catalog.h"
#include "core/security/tokens.h"
#include "net/api/dns/counters.h"
#include "net/api/dns/hosts.h"
#include "net/protocol/dns/message.h"
#include "net/service/load/hot_keys.h"

struct rf_dns_context {
    const struct rf_catalog *catalog;
    const struct rf_tokens *tokens;   /* NULL: all groups are served */
    struct rf_dns_counters *counters; /* the calling thread's own */
    enum rf_dns_transport transport;
    uint64_t random;            /* chooses which address comes first */
    struct rf_dns_cache *cache; /* the calling thread's own */
    struct rf_sampler *sampler; /* the calling thread's own */
    uint64_t now_ns;
    bool may_wait;        /* for a ring that is not built; otherwise the reply is SERVFAIL */
    uint32_t records_max; /* in the answer for a whole group; 0: as many as fit */
};

/* The query needs a ring, which has been requested. Try it again. */
#define RF_DNS_WAITING SIZE_MAX

/*
 * Writes the reply to the message `in`, and returns its size; 0: the message gets no reply; or
 * RF_DNS_WAITING. Neither message has the two bytes of size that TCP puts before a message. `out`
 * has RF_DNS_DATAGRAM_SIZE_MAX bytes for UDP, and RF_DNS_REPLY_SIZE_MAX for TCP. Cost: O(records in
 * the reply), and that of rf_dns_find_group and rf_dns_hosts_of.
 */
size_t rf_dns_answer(const struct rf_dns_context *context, const uint8_t *in, size_t in_size,
                     uint8_t *out);
