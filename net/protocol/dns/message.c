/* SPDX-License-Identifier: MIT */
#include "net/protocol/dns/message.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/encoding/bytes.h"

constexpr int FLAGS_AT = 2;
constexpr int QUESTIONS_AT = 4;
constexpr int COUNTS_AT = 6; /* of the three sections */

constexpr int FLAG_REPLY = 0x8000;
constexpr int FLAGS_OPCODE = 0x7800;
constexpr int FLAG_AUTHORITATIVE = 0x0400;
constexpr int FLAG_TRUNCATED = 0x0200;
/* with "recursion desired" and "checking disabled" */
constexpr int FLAGS_COPIED = FLAGS_OPCODE | 0x0110;

constexpr int POINTER = 0xc0;
constexpr int QUESTION_FIELDS_SIZE = 4; /* after the name: type, class */
/* after the name: type, class, time to live, size of the data */
constexpr int RECORD_FIELDS_SIZE = 10;
constexpr int DATAGRAM_SIZE_PLAIN = 512;

constexpr int EDNS_SIZE = 1 + RECORD_FIELDS_SIZE;
constexpr int EDNS_DNSSEC = 0x8000;
constexpr int EXTENDED_ERROR = 15;
constexpr int EXTENDED_ERROR_SIZE = 6; /* before its text: option, size, code */

static size_t count_at(enum rf_dns_section section)
{
    return COUNTS_AT + 2 * (size_t)section;
}

bool rf_dns_is_query(const uint8_t *data, size_t size)
{
    return size >= RF_DNS_HEADER_SIZE && (rf_load_be16(data + FLAGS_AT) & FLAG_REPLY) == 0;
}

/* The size of the name at `data`; 0: it is malformed. A pointer is never followed. */
static size_t measure_name(const uint8_t *data, size_t size, bool may_point)
{
    for (size_t at = 0; at < size && at < RF_DNS_NAME_SIZE_MAX; at += 1U + data[at]) {
        if (data[at] == 0) {
            return at + 1;
        }
        if (data[at] > RF_DNS_LABEL_SIZE_MAX) {
            return may_point && data[at] >= POINTER && at + 2 <= size ? at + 2 : 0;
        }
    }
    return 0;
}

/* Of the records after the question, only OPT (EDNS) is used. */
static enum rf_dns_code decode_records(struct rf_dns_query *query, size_t at, size_t size)
{
    const uint8_t *data = query->data;
    int count = rf_load_be16(data + count_at(RF_DNS_ANSWER)) +
                rf_load_be16(data + count_at(RF_DNS_AUTHORITY)) +
                rf_load_be16(data + count_at(RF_DNS_ADDITIONAL));
    uint8_t version = 0;
    for (; count > 0; count--) {
        const size_t name_size = measure_name(data + at, size - at, true);
        if (name_size == 0 || at + name_size + RECORD_FIELDS_SIZE > size) {
            return RF_DNS_FORMERR;
        }
        const uint8_t *fields = data + at + name_size;
        const bool is_edns = rf_load_be16(fields) == RF_DNS_OPT;
        at += name_size + RECORD_FIELDS_SIZE + rf_load_be16(fields + 8);
        if (at > size || (is_edns && (query->has_edns || name_size != 1))) {
            return RF_DNS_FORMERR;
        }
        if (is_edns) {
            query->has_edns = true;
            query->datagram_size_max = rf_load_be16(fields + 2);
            version = fields[5];
            query->wants_dnssec = (rf_load_be16(fields + 6) & EDNS_DNSSEC) != 0;
        }
    }
    return version == 0 ? RF_DNS_NOERROR : RF_DNS_BADVERS;
}

enum rf_dns_code rf_dns_query_decode(const uint8_t *data, size_t size,
                                     struct rf_dns_query *ret_query)
{
    RF_ASSERT(rf_dns_is_query(data, size));
    *ret_query = (struct rf_dns_query){.data = data};
    const size_t name_size =
        measure_name(data + RF_DNS_HEADER_SIZE, size - RF_DNS_HEADER_SIZE, false);
    const size_t end = RF_DNS_HEADER_SIZE + name_size + QUESTION_FIELDS_SIZE;
    enum rf_dns_code code = RF_DNS_FORMERR;
    if (rf_load_be16(data + QUESTIONS_AT) == 1 && name_size > 0 && end <= size) {
        ret_query->name_size = name_size;
        ret_query->type = rf_load_be16(data + end - 4);
        ret_query->class = rf_load_be16(data + end - 2);
        code = decode_records(ret_query, end, size);
    }
    return (rf_load_be16(data + FLAGS_AT) & FLAGS_OPCODE) != 0 ? RF_DNS_NOTIMP : code;
}

static size_t reply_size_max(const struct rf_dns_query *query, enum rf_dns_transport transport)
{
    const size_t wanted = query->datagram_size_max;
    return transport == RF_DNS_TCP        ? RF_DNS_REPLY_SIZE_MAX
           : wanted < DATAGRAM_SIZE_PLAIN ? DATAGRAM_SIZE_PLAIN
                                          : MIN(RF_DNS_DATAGRAM_SIZE_MAX, wanted);
}

struct rf_dns_reply rf_dns_reply_begin(const struct rf_dns_query *query,
                                       enum rf_dns_transport transport, uint8_t *out)
{
    const bool has_question = query->name_size > 0;
    const size_t size =
        RF_DNS_HEADER_SIZE + (has_question ? query->name_size + QUESTION_FIELDS_SIZE : 0);
    memcpy(out, query->data, size);
    rf_store_be16(out + QUESTIONS_AT, has_question);
    memset(out + COUNTS_AT, 0, RF_DNS_HEADER_SIZE - COUNTS_AT);
    return (struct rf_dns_reply){
        .query = query,
        .data = out,
        .size = size,
        .size_max = reply_size_max(query, transport) - (query->has_edns ? EDNS_SIZE : 0),
        .transport = transport,
    };
}

static void put(struct rf_dns_reply *reply, const void *data, size_t size)
{
    memcpy(reply->data + reply->size, data, size);
    reply->size += size;
}

static void put16(struct rf_dns_reply *reply, size_t value)
{
    rf_store_be16(reply->data + reply->size, (uint16_t)value);
    reply->size += 2;
}

unsigned rf_dns_reply_count(const struct rf_dns_reply *reply, enum rf_dns_section section)
{
    return rf_load_be16(reply->data + count_at(section));
}

static void count_record(struct rf_dns_reply *reply, enum rf_dns_section section)
{
    rf_store_be16(reply->data + count_at(section),
                  (uint16_t)(rf_dns_reply_count(reply, section) + 1));
}

size_t rf_dns_reply_add(struct rf_dns_reply *reply, enum rf_dns_section section,
                        struct rf_dns_record record)
{
    RF_ASSERT(record.name_at <= RF_DNS_POINTER_MAX);
    if (reply->size + 2 + RECORD_FIELDS_SIZE + record.size > reply->size_max) {
        reply->is_truncated |= section == RF_DNS_ANSWER;
        return 0;
    }
    put16(reply, POINTER << 8 | record.name_at);
    put16(reply, record.type);
    put16(reply, RF_DNS_CLASS_IN);
    put16(reply, 0); /* the time to live has 32 bits */
    put16(reply, record.ttl_s);
    put16(reply, record.size);
    put(reply, record.data, record.size);
    count_record(reply, section);
    return reply->size - record.size;
}

static void add_edns(struct rf_dns_reply *reply, enum rf_dns_code code, const char *why)
{
    const size_t why_size = why == nullptr ? 0 : strlen(why);
    const bool says_why =
        why != nullptr && reply->size + EXTENDED_ERROR_SIZE + why_size <= reply->size_max;
    put(reply, "", 1); /* the root's name */
    put16(reply, RF_DNS_OPT);
    put16(reply, RF_DNS_QUERY_SIZE_MAX);
    put16(reply, (size_t)code >> 4 << 8); /* the code's upper bits, and version 0 */
    put16(reply, reply->query->wants_dnssec ? EDNS_DNSSEC : 0);
    put16(reply, says_why ? EXTENDED_ERROR_SIZE + why_size : 0);
    if (says_why) {
        put16(reply, EXTENDED_ERROR);
        put16(reply, 2 + why_size);
        put16(reply, 0); /* EDE code 0, "other" */
        put(reply, why, why_size);
    }
    count_record(reply, RF_DNS_ADDITIONAL);
}

size_t rf_dns_reply_end(struct rf_dns_reply *reply, enum rf_dns_code code, const char *why)
{
    unsigned flags = rf_load_be16(reply->data + FLAGS_AT) & FLAGS_COPIED;
    flags |= FLAG_REPLY | (code & 0xf);
    if (code == RF_DNS_NOERROR || code == RF_DNS_NXDOMAIN) {
        flags |= FLAG_AUTHORITATIVE;
    }
    /* TC means "retry over TCP", so over TCP it would only spoil a usable answer. */
    if (reply->is_truncated && reply->transport == RF_DNS_UDP) {
        flags |= FLAG_TRUNCATED;
    }
    rf_store_be16(reply->data + FLAGS_AT, (uint16_t)flags);
    if (reply->query->has_edns) {
        add_edns(reply, code, why);
    }
    return reply->size;
}
