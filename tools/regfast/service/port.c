/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/port.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/entries.h"
#include "core/base/text.h"
#include "core/os/own_address.h"
#include "core/os/server_address.h"
#include "tools/regfast/program.h"

constexpr int PROBE_MS = 250;
constexpr int REGISTRIES_MAX = 64; /* as in regfast.h */

static struct rf_address own_address(const char *host, const char *registries)
{
    const char *peers[REGISTRIES_MAX];
    char *copy = strdup(registries);
    const int count = copy == nullptr ? 0 : rf_entries_split(copy, REGISTRIES_MAX, peers, nullptr);
    const struct rf_address peer = rf_first_peer(peers, count > 0 ? (size_t)count : 0);
    free(copy);
    struct rf_address own;
    if (rf_own_address(&peer, strchr(host, ':') == nullptr, &own) == RF_OWN_LOOPBACK) {
        (void)rf_own_address(&peer, false, &own);
    }
    return own;
}

/* A server may listen on only one of IPv4 and IPv6. */
static void add_other_family(struct cli_port *port)
{
    struct rf_address own[RF_OWN_ADDRESSES_MAX];
    const size_t count = rf_own_addresses(own);
    for (size_t i = 0; i < count; i++) {
        if (own[i].ip_size != port->addresses[0].ip_size) {
            port->addresses[port->count++] = own[i];
            return;
        }
    }
}

int rf_cli_port_find(const struct rf_host_port *endpoint, const char *registries,
                     struct cli_port *ret_port, struct rf_error *err)
{
    struct cli_port port = {.endpoint = *endpoint};
    if (rf_host_is_any(endpoint->host)) {
        port.addresses[port.count++] = own_address(endpoint->host, registries);
        add_other_family(&port);
        port.addresses[port.count++] = (struct rf_address){.ip = {127, 0, 0, 1}, .ip_size = 4};
        port.addresses[port.count++] = (struct rf_address){.ip = {[15] = 1}, .ip_size = 16};
    } else {
        int count = rf_host_port_resolve(endpoint, port.addresses, RF_CHECK_ADDRESSES_MAX, err);
        if (count < 0) {
            return count;
        }
        port.count = (size_t)count;
    }
    for (size_t i = 0; i < port.count; i++) {
        port.addresses[i].port = endpoint->port;
    }
    *ret_port = port;
    return 0;
}

void rf_cli_port_limit_loopback(struct cli_port *port, const char *registries)
{
    char *first = rf_asprintf("%.*s", (int)strcspn(registries, ","), registries);
    struct rf_host_port registry;
    const int code = rf_host_port_parse(first, CLI_PORT_DEFAULT, &registry, nullptr);
    free(first);
    if (!rf_entry_is_loopback(registries) || (code == 0 && rf_port_is_public(registry.port))) {
        port->count -= 2;
    }
}

bool rf_cli_port_decides_host(const struct rf_host_port *endpoint, const char *addr)
{
    struct rf_host_port given;
    return rf_host_port_parse(addr, 0, &given, nullptr) == 0 && rf_host_is_any(given.host) &&
           rf_host_is_any(endpoint->host) && endpoint->port == given.port;
}

/* Makes one connection attempt, using a check whose clock does not advance. */
static struct rf_health try_connection(const struct rf_address *address)
{
    const struct rf_check_target target = {.kind = RF_CHECK_TCP, .address.port = address->port};
    struct rf_check check;
    rf_check_init(&check, &target, &(struct rf_check_settings){});
    rf_check_set_addresses(&check, address, 1);
    (void)rf_check_step(&check, 0);
    struct pollfd fd = rf_check_pollfd(&check);
    if (fd.fd >= 0 && poll(&fd, 1, PROBE_MS) > 0) {
        (void)rf_check_step(&check, 0);
    }
    rf_check_fini(&check);
    return check.health;
}

const struct rf_address *rf_cli_port_probe(const struct cli_port *port)
{
    for (size_t i = 0; i < port->count; i++) {
        if (try_connection(&port->addresses[i]).has_passed) {
            return &port->addresses[i];
        }
    }
    return nullptr;
}

bool rf_cli_port_is_closed(const struct cli_port *port)
{
    for (size_t i = 0; i < port->count; i++) {
        if (try_connection(&port->addresses[i]).failures_count == 0) {
            return false;
        }
    }
    return true;
}
