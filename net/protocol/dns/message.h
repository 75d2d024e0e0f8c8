/* SPDX-License-Identifier: MIT
 *
 * message.h - reads a DNS query and writes its reply: RFC 1035, with EDNS (RFC 6891) and its
 * extended errors (RFC 8914).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr int RF_DNS_HEADER_SIZE = 12;
constexpr int RF_DNS_LABEL_SIZE_MAX = 63;
constexpr int RF_DNS_NAME_SIZE_MAX = 255;
constexpr int RF_DNS_POINTER_MAX = 0x3fff; /* a record can refer to a name up to this offset */
/* the longest name with cookie and padding needs less than 500 */
constexpr int RF_DNS_QUERY_SIZE_MAX = 1232;
constexpr int RF_DNS_REPLY_SIZE_MAX = 65535;
/* Avoids IP fragmentation, and limits amplification. Used only if the client advertises it. */
constexpr int RF_DNS_DATAGRAM_SIZE_MAX = 1232;
constexpr int RF_DNS_CLASS_IN = 1;

enum rf_dns_type {
    RF_DNS_A = 1,
    RF_DNS_NS = 2,
    RF_DNS_CNAME = 5,
    RF_DNS_SOA = 6,
    RF_DNS_AAAA = 28,
    RF_DNS_SRV = 33,
    RF_DNS_OPT = 41,
    RF_DNS_IXFR = 251,
    RF_DNS_AXFR = 252,
    RF_DNS_ANY = 255,
};

enum rf_dns_code {
    RF_DNS_NOERROR = 0,
    RF_DNS_FORMERR = 1,
    RF_DNS_SERVFAIL = 2,
    RF_DNS_NXDOMAIN = 3,
    RF_DNS_NOTIMP = 4,
    RF_DNS_REFUSED = 5,
    RF_DNS_BADVERS = 16,
};

enum rf_dns_section { RF_DNS_ANSWER, RF_DNS_AUTHORITY, RF_DNS_ADDITIONAL };
enum rf_dns_transport { RF_DNS_UDP, RF_DNS_TCP };

struct rf_dns_query {
    const uint8_t *data; /* borrowed; the name follows the header, and is not compressed */
    size_t name_size;    /* 0: the question cannot be read */
    uint16_t type;
    uint16_t class;
    bool has_edns;
    bool wants_dnssec;
    uint16_t datagram_size_max; /* as EDNS says */
};

/* False for a response, and for less than a header. These get no reply, which prevents loops
 * between servers. */
bool rf_dns_is_query(const uint8_t *data, size_t size);

/* Decodes a message that rf_dns_is_query accepts. Returns NOERROR, FORMERR, NOTIMP or BADVERS.
 * *ret_query is usable for a reply in every case. */
enum rf_dns_code rf_dns_query_decode(const uint8_t *data, size_t size,
                                     struct rf_dns_query *ret_query);

struct rf_dns_reply {
    const struct rf_dns_query *query;
    uint8_t *data;
    size_t size;
    size_t size_max; /* excluding the space reserved for EDNS */
    enum rf_dns_transport transport;
    bool is_truncated; /* a record of the answer section did not fit */
};

struct rf_dns_record {
    size_t name_at; /* where the reply has its name already; at most RF_DNS_POINTER_MAX */
    enum rf_dns_type type;
    const uint8_t *data;
    size_t size;
    uint16_t ttl_s;
};

/* Writes header and question. `query` and `out` are borrowed until rf_dns_reply_end. `out` holds
 * the largest reply of the transport. */
struct rf_dns_reply rf_dns_reply_begin(const struct rf_dns_query *query,
                                       enum rf_dns_transport transport, uint8_t *out);

/* Appends a record; the caller keeps the order of the sections. Returns the offset of the record's
 * data, or 0 if it does not fit. */
size_t rf_dns_reply_add(struct rf_dns_reply *reply, enum rf_dns_section section,
                        struct rf_dns_record record);

unsigned rf_dns_reply_count(const struct rf_dns_reply *reply, enum rf_dns_section section);

/* Returns the size of the reply. `why` (may be NULL) is sent as an extended error if the client
 * supports EDNS and it fits. */
size_t rf_dns_reply_end(struct rf_dns_reply *reply, enum rf_dns_code code, const char *why);
