/* SPDX-License-Identifier: MIT
 *
 * servers.h - builds a ring from the value of -servers, for match and import.
 */
#ifndef RF_TOOLS_REGFAST_RING_SERVERS_H
#define RF_TOOLS_REGFAST_RING_SERVERS_H

#include "core/catalog/weighted.h"
#include "core/value/member.h"

struct cli_servers {
    struct rf_placement_spec spec;
    struct rf_weighted_member *members; /* in the order of the list; each has a hash key */
    size_t count;
    struct rf_weighted_ring placed;
    char *text;          /* private: a copy of the list, into which `members` point */
    char (*numbers)[24]; /* private: the hash keys of servers that HAProxy would number */
    char (*port_keys)[RF_NAME_SIZE_MAX + 1]; /* private: those of rf_cli_servers_keep_port */
};

/*
 * Parses "SERVER[=WEIGHT][@HASH_KEY],..." with the defaults and limits of `spec`, and builds the
 * ring. Each SERVER becomes a member id.
 * Ownership: call rf_cli_servers_fini, also after a failure.
 * Errors: -EINVAL, naming the first mistake; those of rf_ring_build.
 */
RF_NODISCARD int rf_cli_servers_init(struct cli_servers *servers, struct rf_placement_spec spec,
                                     const char *list, struct rf_error *err);
void rf_cli_servers_fini(struct cli_servers *servers);

/* A server is named if its entry in the list has a hash key. */
enum cli_server_kind { CLI_UNNAMED_SERVERS = 1, CLI_NAMED_SERVERS = 2 };

/*
 * The ketama placements drop one ":11211" from a hash key. Some libraries hash that port, and
 * twemproxy hashes it in the name of a named server. This doubles the port for the servers of
 * `kinds`, a set of enum cli_server_kind, and builds the ring again. Call it once.
 * Errors: RF_ENOTFOUND one of the kinds has no server with that port; those of rf_ring_build.
 */
RF_NODISCARD int rf_cli_servers_keep_port(struct cli_servers *servers, unsigned kinds,
                                          struct rf_error *err);

/* The index of the server `id` in `members`, or `count` if there is none. */
size_t rf_cli_servers_find(const struct cli_servers *servers, const char *id);

/* The id of the server that owns a key of `size` bytes. Lifetime: that of `servers`. */
const char *rf_cli_servers_owner(const struct cli_servers *servers, const void *key, size_t size);

#endif
