/* SPDX-License-Identifier: MIT
 *
 * guess.h - the address of a leased member that has given only its port.
 *
 * The guess is the source address of a connection to a registry, and is kept while the host has it.
 * If that is a loopback address, but other hosts can reach the cluster, it is this host's address
 * toward the cluster. The member advertises its guess unless its server listens only at
 * another address that the cluster can use.
 */
#pragma once

#include "client/c/connection/registries.h"
#include "core/os/server_address.h"

/* The caller sets `port`, and zeroes the rest. */
struct rf_lease_guess {
    uint16_t port;
    struct rf_server_address server; /* the result */
    uint64_t due_ns;                 /* of an update between two renewals; 0: none */

    /* private */
    struct rf_address source, registry; /* the ends of the latest connection */
    struct rf_address own;              /* the guess */
    bool is_routed;                     /* `own` is known to lead to a registry */
    unsigned updates_count;
};

/* Notes the connection that is about to carry a request. */
void rf_lease_guess_note(struct rf_lease_guess *guess, int fd);

/* Returns whether `server` has changed, as rf_server_address_update does. */
bool rf_lease_guess_update(struct rf_lease_guess *guess, const struct rf_registries *registries,
                           uint64_t now_ns);
