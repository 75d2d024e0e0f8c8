/* SPDX-License-Identifier: MIT */
#include "client/c/calls/find_gossip.h"

#include <errno.h>
#include <string.h>

#include "client/c/calls/open.h"
#include "client/c/calls/request.h"

struct gossip_call {
    struct rf_call call;
    char text[RF_HOST_PORT_TEXT_SIZE]; /* "": not known yet */
};

static int take_gossip(struct rf_call *call, const uint8_t *payload, size_t size,
                       struct rf_error *err)
{
    struct gossip_call *gossip = (struct gossip_call *)call;
    if (size >= sizeof(gossip->text)) {
        return rf_error_set(err, RF_EMALFORMED, "gossip address of %zu bytes, allowed %zu", size,
                            sizeof(gossip->text) - 1);
    }
    *(char *)mempcpy(gossip->text, payload, size) = '\0';
    return 0;
}

/* Resolves the gossip address that a registry reports. Returns the number of addresses. */
static int read_gossip(const char *text, struct rf_address reached, struct rf_address *addresses,
                       int addresses_max, struct rf_error *err)
{
    if (text[0] == '\0') {
        return rf_error_set(err, -EAGAIN, "the registry has no gossip address yet");
    }
    struct rf_host_port gossip;
    int code = rf_host_port_parse(text, 0, &gossip, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "its gossip address");
    }
    int count = rf_host_port_resolve(&gossip, addresses, addresses_max, err);
    if (count < 0) {
        return rf_error_prefix(err, count, "its gossip address");
    }
    if (!rf_address_is_loopback(&addresses[0]) && !rf_address_is_wildcard(&addresses[0])) {
        return count;
    }
    /* The registry has no external address to report, and its loopback address would lead to
     * another process here. Use the host at which it was reached. */
    reached.port = gossip.port;
    if (!rf_address_is_loopback(&reached)) {
        addresses[0] = reached;
        count = 1;
    }
    return count;
}

int rf_client_find_gossip(const struct rf_host_port *registry, struct rf_address *addresses,
                          int addresses_max, struct rf_error *err)
{
    struct regfast_client *client;
    struct gossip_call gossip = {.call.take = take_gossip};
    char text[RF_HOST_PORT_TEXT_SIZE];
    /* This thread may block, so DNS takes none of the call's time. */
    struct rf_name name = {.is_fixed = true};
    name.addresses_count =
        rf_host_port_resolve(registry, name.addresses, RF_LOOKUP_ADDRESSES_MAX, err);
    if (name.addresses_count < 0) {
        return rf_error_prefix(err, RF_ENOTFOUND, "no registry serves clients at %s",
                               rf_host_port_format(registry, text));
    }
    int code = rf_client_open_plaintext(rf_host_port_format(registry, text), &client, err);
    if (code < 0) {
        return code;
    }
    rf_registries_next(&client->registries)->name = name;
    struct rf_request request = {.op = RF_WIRE_GOSSIP, .client = client, .ret = &gossip};
    code = rf_request_do(&request, &gossip.call, err->text, sizeof(err->text));
    /* A registry that replies "unavailable" has no address yet. */
    if (code == 0 || (code == RF_EUNAVAILABLE && regfast_last_registry(client)[0] != '\0')) {
        code = read_gossip(gossip.text, name.addresses[0], addresses, addresses_max, err);
    } else if (code == RF_EUNAVAILABLE || code == RF_EMALFORMED || code == -ETIMEDOUT) {
        code = rf_error_set(err, RF_ENOTFOUND, "no registry serves clients at %s", text);
    }
    regfast_close(client);
    return code;
}
