/* SPDX-License-Identifier: MIT */
#include "client/calls/find_gossip.h"

#include <errno.h>
#include <string.h>

#include "client/regfast.h"

/* Resolves the gossip address that a registry reports. Returns the number of addresses. */
static int read_gossip(const struct regfast_info_list *info, const struct rf_host_port *registry,
                       struct rf_address *addresses, int addresses_max, struct rf_error *err)
{
    const char *text = NULL;
    for (size_t i = 0; i < info->count; i++) {
        if (info->entries[i].text != NULL && strcmp(info->entries[i].name, "gossip") == 0) {
            text = info->entries[i].text;
        }
    }
    if (text == NULL) {
        return rf_error_set(err, -EAGAIN, "the registry has no gossip address yet");
    }
    struct rf_host_port gossip;
    int code = rf_host_port_parse(text, 0, &gossip, err);
    int count = code < 0 ? code : rf_host_port_resolve(&gossip, addresses, addresses_max, err);
    if (count < 0) {
        return rf_error_prefix(err, count, "its gossip address");
    }
    if (!rf_address_is_loopback(&addresses[0]) && !rf_address_is_wildcard(&addresses[0])) {
        return count;
    }
    /* The registry has no external address to report, and its loopback address would lead to
     * another process here. Use the host at which it was reached. */
    struct rf_host_port same_host = *registry;
    struct rf_address reached;
    same_host.port = gossip.port;
    if (rf_host_port_resolve(&same_host, &reached, 1, NULL) == 1 &&
        !rf_address_is_loopback(&reached)) {
        addresses[0] = reached;
        count = 1;
    }
    return count;
}

int rf_client_find_gossip(const struct rf_host_port *registry, struct rf_address *addresses,
                          int addresses_max, struct rf_error *err)
{
    const struct regfast_options options = {.size = sizeof(options)};
    struct regfast_client *client;
    struct regfast_info_list *info;
    char text[RF_HOST_PORT_TEXT_SIZE];
    int code = regfast_open(rf_host_port_format(registry, text), &options, &client, err->text,
                            sizeof(err->text));
    if (code < 0) {
        return code;
    }
    code = regfast_info(client, &info, err->text, sizeof(err->text));
    if (code == 0) {
        code = read_gossip(info, registry, addresses, addresses_max, err);
        regfast_info_list_free(info);
    } else if (code == RF_EUNAVAILABLE || code == RF_EMALFORMED || code == -ETIMEDOUT) {
        code = rf_error_set(err, RF_ENOTFOUND, "no registry serves clients at %s", text);
    }
    regfast_close(client);
    return code;
}
