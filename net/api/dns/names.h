/* SPDX-License-Identifier: MIT
 *
 * names.h - what the names in the zone "regfast." mean, and how groups and members get theirs.
 */
#pragma once

#include "core/catalog/catalog.h"
#include "core/encoding/address.h"
#include "core/security/tokens.h"
#include "net/protocol/dns/message.h"

#define RF_DNS_ZONE "regfast"

enum rf_dns_name_kind {
    RF_DNS_NAME_FOREIGN,      /* outside the zone */
    RF_DNS_NAME_UNKNOWN,      /* inside, and none of the following */
    RF_DNS_NAME_ZONE,         /* regfast. */
    RF_DNS_NAME_NON_TERMINAL, /* _tcp.regfast. and by-ip.regfast., which have no records */
    RF_DNS_NAME_GROUP,        /* [KEY.]GROUP.regfast. */
    RF_DNS_NAME_SERVICE,      /* [KEY.]_GROUP._tcp.regfast.: has SRV records only */
    RF_DNS_NAME_ADDRESS,      /* 10-0-0-7-8081.by-ip.regfast. */
};

struct rf_dns_name {
    enum rf_dns_name_kind kind;
    char group[RF_DNS_LABEL_SIZE_MAX + 1]; /* in lower case */
    char key[RF_DNS_LABEL_SIZE_MAX + 1];   /* in lower case; empty: all members */
    struct rf_address address;             /* without the port */
};

/* `query` has a question. */
struct rf_dns_name rf_dns_name_of(const struct rf_dns_query *query);

/*
 * Finds the group whose name is `label`, or otherwise those whose names become `label`: the first
 * 63 bytes in lower case, with '-' for each byte that a label cannot have. Returns 0, 1, or 2 for
 * several, and sets *ret_group if that is one. A group without owners counts too, so that its
 * name does not lead to the members of another.
 * Groups that `tokens`, which may be NULL, do not grant to DNS are ignored.
 * Cost: without an exact match, a binary search for each spelling of a prefix of `label`
 *       with which a group's name begins.
 */
size_t rf_dns_find_group(const struct rf_catalog *catalog, const struct rf_tokens *tokens,
                         const char *label, const struct rf_group **ret_group);

/* A member's `addr`, parsed for DNS. */
struct rf_dns_host {
    struct rf_address address; /* without an IP address if `addr` has a name; port 0: it has none */
    struct rf_host_port text;  /* need not be set if there is an IP address */
};

/* False if `addr` is not HOST or HOST:PORT with an IP address or a host name. */
bool rf_dns_host_parse(const char *addr, struct rf_dns_host *ret_host);

/* Writes the host's name as a message has it, and returns its size. An IP address gets a name below
 * by-ip.regfast. */
size_t rf_dns_host_encode(const struct rf_dns_host *host, uint8_t out[RF_DNS_NAME_SIZE_MAX]);
