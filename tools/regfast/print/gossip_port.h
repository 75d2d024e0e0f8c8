/* SPDX-License-Identifier: MIT
 *
 * gossip_port.h - identifies what listens at an address that did not answer as a registry.
 */
#pragma once

#include "core/encoding/address.h"

enum cli_listener {
    CLI_LISTENER_NONE,    /* the connection is refused */
    CLI_LISTENER_GOSSIP,  /* a gossip port, not a client port */
    CLI_LISTENER_UNKNOWN, /* something else, or undetermined */
};

/* Takes at most 300 ms, plus name resolution. */
enum cli_listener rf_cli_find_listener(const struct rf_host_port *host_port);
