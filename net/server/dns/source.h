/* SPDX-License-Identifier: MIT
 *
 * source.h - answers from the catalog that is published now. Threads: the DNS thread.
 */
#pragma once

#include "core/base/random.h"
#include "core/sync/publish.h"
#include "net/api/dns/dns.h"
#include "net/server/security.h"

/* A query waits this long for a ring, well within the 5 s after which resolvers give up. */
constexpr int RF_DNS_RING_WAIT_MS = 2000;

struct rf_dns_source {
    struct rf_reader reader;
    struct rf_security_slot security;
    struct rf_random random;
    struct rf_dns_counters *counters;
    struct rf_dns_cache cache;
    struct rf_sampler sampler;
    uint32_t records_max;
    uint64_t now_ns; /* when the thread last woke */
};

/* Calls rf_dns_answer in an epoch section. The query may wait for a ring until `wait_end_ns`. */
static inline size_t rf_dns_source_answer(struct rf_dns_source *source,
                                          enum rf_dns_transport transport, const uint8_t *in,
                                          size_t in_size, uint8_t *out, uint64_t wait_end_ns)
{
    const struct rf_dns_context context = {
        .catalog = rf_catalog_of(rf_reader_enter(&source->reader)),
        .tokens = source->security.current != nullptr ? source->security.current->tokens : nullptr,
        .counters = source->counters,
        .transport = transport,
        .random = rf_random_next(&source->random),
        .cache = &source->cache,
        .sampler = &source->sampler,
        .now_ns = source->now_ns,
        .may_wait = source->now_ns < wait_end_ns,
        .records_max = source->records_max,
    };
    const size_t size = rf_dns_answer(&context, in, in_size, out);
    rf_reader_leave(&source->reader);
    return size;
}
