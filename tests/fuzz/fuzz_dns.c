/* SPDX-License-Identifier: MIT
 *
 * Any bytes as a DNS query, and as a member's addr. The C library's resolver must be able to read
 * each reply and each name.
 */
#include <sys/param.h>

#include <arpa/nameser.h>

#include "core/base/assert.h"
#include "net/api/dns/dns.h"
#include "net/api/dns/names.h"
#include "tests/support/sample_catalog.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct rf_catalog *make_catalog(void)
{
    struct rf_member_table *table = sample_member_table();
    sample_put(table, "web", "six", "[2001:db8::1]:80", 10, RF_MEMBER_ALIVE);
    sample_put(table, "Db.1", "named", "db.example:5432", 10, RF_MEMBER_ALIVE);
    for (int i = 0; i < 200; i++) {
        char addr[32];
        snprintf(addr, sizeof(addr), "10.0.2.%d:%d", i / 2, 80 + i);
        sample_put(table, "many", addr, addr, 1, RF_MEMBER_ALIVE);
    }
    struct rf_catalog *catalog = sample_commit(table);
    rf_member_table_free(table);
    return catalog;
}

static void check_readable(const uint8_t *reply, size_t size)
{
    ns_msg message;
    RF_ASSERT(ns_initparse(reply, (int)size, &message) == 0);
    for (ns_sect section = ns_s_qd; section < ns_s_max; section++) {
        for (int i = 0; i < ns_msg_count(message, section); i++) {
            ns_rr record;
            RF_ASSERT(ns_parserr(&message, section, i, &record) == 0);
        }
    }
}

static void ask(enum rf_dns_transport transport, const uint8_t *data, size_t size)
{
    static struct rf_catalog *catalog;
    static struct rf_dns_counters counters;
    static struct rf_sampler sampler;
    static struct rf_dns_cache cache;
    static uint8_t reply[RF_DNS_REPLY_SIZE_MAX];
    catalog = catalog == nullptr ? make_catalog() : catalog;
    const struct rf_dns_context context = {.catalog = catalog,
                                           .counters = &counters,
                                           .sampler = &sampler,
                                           .transport = transport,
                                           .random = size,
                                           .cache = &cache,
                                           .records_max = size % 3 == 0 ? 2 : 0};
    const size_t reply_size = rf_dns_answer(&context, data, size, reply);
    RF_ASSERT((reply_size > 0) == (size >= NS_HFIXEDSZ && data[2] < 0x80));
    if (reply_size == 0) {
        return;
    }
    struct rf_dns_query query;
    (void)rf_dns_query_decode(data, size, &query); /* a wrong query has a limit too */
    RF_ASSERT(transport == RF_DNS_TCP || reply_size <= NS_PACKETSZ ||
              (reply_size <= query.datagram_size_max && reply_size <= RF_DNS_DATAGRAM_SIZE_MAX));
    RF_ASSERT(memcmp(reply, data, 2) == 0);
    RF_ASSERT(!rf_dns_is_query(reply, reply_size));
    check_readable(reply, reply_size);
}

static void name_host(const uint8_t *data, size_t size)
{
    char addr[RF_NAME_SIZE_MAX + 1] = "";
    memcpy(addr, data, MIN(size, RF_NAME_SIZE_MAX));
    struct rf_dns_host host;
    if (rf_dns_host_parse(addr, &host)) {
        uint8_t name[RF_DNS_NAME_SIZE_MAX];
        char text[NS_MAXDNAME];
        const int name_size = (int)rf_dns_host_encode(&host, name);
        RF_ASSERT(ns_name_uncompress(name, name + name_size, name, text, sizeof(text)) ==
                  name_size);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    ask(RF_DNS_UDP, data, size);
    ask(RF_DNS_TCP, data, size);
    name_host(data, size);
    return 0;
}
