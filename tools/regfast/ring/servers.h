/* SPDX-License-Identifier: MIT
 *
 * servers.h - builds a ring from the value of -servers, for match and import.
 */
#pragma once

#include "core/catalog/weighted.h"
#include "core/value/member.h"

constexpr int CLI_PORT_KEY_SIZE = RF_NAME_SIZE_MAX + sizeof(":65535");

struct cli_servers {
    struct rf_placement_spec spec;
    struct rf_weighted_member *members; /* in the order of the list; each has a hash key */
    size_t count;
    struct rf_weighted_ring placed;
    char *text;          /* private: a copy of the list, into which `members` point */
    char (*numbers)[24]; /* private: the hash keys of servers that HAProxy would number */
    char (*port_keys)[CLI_PORT_KEY_SIZE]; /* private: those of rf_cli_servers_vary_ports */
};

/*
 * Parses "SERVER[=WEIGHT][@HASH_KEY],..." with the defaults and limits of `spec`, and builds the
 * ring. Each SERVER becomes a member id.
 * Ownership: call rf_cli_servers_fini, also after a failure.
 * Errors: -EINVAL, naming the first mistake; those of rf_ring_build.
 */
[[nodiscard]] int rf_cli_servers_init(struct cli_servers *servers, struct rf_placement_spec spec,
                                      const char *list, struct rf_error *err);
void rf_cli_servers_fini(struct cli_servers *servers);

/*
 * A log does not show whether the proxy hashes a server's port. This changes the hash keys of the
 * servers of `kinds`, and builds the ring again. Call it once. The bits of `kinds` are:
 *
 *   ketama  1: doubles the :11211 of servers without a hash key, as some libraries hash that port.
 *           2: does so for servers with a hash key, as twemproxy hashes a whole name.
 *   nginx   1: removes :80, as for "server 192.0.2.1;".
 *           2: adds the server's port 80 to a hash key without one, as for "server app1:80;".
 *           4: adds any other port of the server, as for "server app1:3000;".
 *
 * Errors: those of rf_ring_build.
 */
[[nodiscard]] int rf_cli_servers_vary_ports(struct cli_servers *servers, unsigned kinds,
                                            struct rf_error *err);

/* The kinds of rf_cli_servers_vary_ports that the list has. */
unsigned rf_cli_servers_port_kinds(const struct cli_servers *servers);

/* The index of the server `id` in `members`, or `count` if there is none. */
size_t rf_cli_servers_find(const struct cli_servers *servers, const char *id);

/* The id of the server that owns a key of `size` bytes. Lifetime: that of `servers`. */
const char *rf_cli_servers_owner(const struct cli_servers *servers, const void *key, size_t size);
