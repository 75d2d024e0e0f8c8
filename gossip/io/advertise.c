/* SPDX-License-Identifier: MIT */
#include "gossip/io/advertise.h"

#include <string.h>

#include "gossip/codec/tags.h"

static void log_chosen(const struct rf_advertise_host *host, const char *what, const char *option,
                       const struct rf_log *log)
{
    static const char *const sources[] = {
        [RF_OWN_LOOPBACK] = "loopback",
        [RF_OWN_INTERFACE] = "interface",
        [RF_OWN_ROUTE] = "route",
    };
    char text[RF_ADDRESS_TEXT_SIZE];
    rf_address_format(&host->address, text);
    if (host->source == RF_OWN_LOOPBACK) {
        rf_log(log, RF_LOG_WARN,
               "address_is_loopback for=%s address=%s text=\"this host has no %saddress except "
               "loopback, so peers cannot reach it: connect its network, or set %s\"",
               what, text, host->ipv4_only ? "IPv4 " : "", option);
    } else {
        rf_log(log, RF_LOG_INFO,
               "address_chosen for=%s address=%s source=%s text=\"no host was configured, so the "
               "address was detected; override it with %s\"",
               what, text, sources[host->source], option);
    }
}

static void log_gossip(const struct rf_advertise *advertise, const struct rf_log *log)
{
    log_chosen(&advertise->gossip, "gossip", "-bind-advertise", log);
}

static void log_clients(const struct rf_advertise *advertise, const struct rf_log *log)
{
    struct rf_advertise_host host = advertise->clients;
    host.address = advertise->server.address;
    log_chosen(&host, "clients", "-advertise", log);
}

static void choose(struct rf_advertise_host *host, const struct rf_address *peer)
{
    const uint16_t port = host->address.port;
    if (host->follows_peer && rf_address_unmapped(peer).ip_size == 16) {
        host->ipv4_only = false;
    }
    host->source = rf_own_address(peer, host->ipv4_only, &host->address);
    host->address.port = port;
}

void rf_advertise_auto_gossip(struct rf_advertise *advertise, uint16_t port, bool ipv4_only,
                              const struct rf_log *log)
{
    advertise->gossip = (struct rf_advertise_host){
        .is_auto = true, .ipv4_only = ipv4_only, .address = {.port = port}};
    choose(&advertise->gossip, &advertise->peer);
    log_gossip(advertise, log);
}

/* ---- the tag `addr` ---- */

/* Returns true if the value is an address without a specific host. */
static bool parse_hostless(struct rf_slice value, struct rf_host_port *ret)
{
    char text[RF_HOST_PORT_TEXT_SIZE];
    if (value.size == 0 || value.size >= sizeof(text)) {
        return false;
    }
    memcpy(text, value.data, value.size);
    text[value.size] = '\0';
    return rf_host_port_parse(text, 0, ret, nullptr) == 0 && rf_host_is_any(ret->host);
}

static struct rf_advertise_host clients_of(const struct rf_advertise *advertise,
                                           struct rf_slice meta)
{
    struct rf_slice value;
    struct rf_host_port host_port;
    struct rf_advertise_host clients = {};
    if (!rf_tags_find(meta, rf_slice_text("addr"), &value) || !parse_hostless(value, &host_port)) {
        return clients;
    }
    /* A server at ":80" may listen on IPv4 only. But other hosts reach neither a loopback address,
     * nor the link-local one that an IPv6 pod may have for egress. */
    clients = (struct rf_advertise_host){.is_auto = true,
                                         .ipv4_only = strchr(host_port.host, ':') == nullptr,
                                         .follows_peer = host_port.host[0] == '\0',
                                         .address = {.port = host_port.port}};
    choose(&clients, &advertise->peer);
    if (rf_address_is_local(&clients.address) && clients.ipv4_only) {
        clients.ipv4_only = false;
        choose(&clients, &advertise->peer);
    }
    return clients;
}

/* Returns whether the address of the server has changed. */
static bool find_server(const struct rf_advertise *advertise,
                        const struct rf_advertise_host *clients, struct rf_server_address *server)
{
    if (advertise->finds_server && clients->is_auto) {
        return rf_server_address_update(server, &clients->address,
                                        advertise->is_cluster_on_loopback);
    }
    const bool has_changed = !rf_address_equal(&server->address, &clients->address);
    server->address = clients->address;
    return has_changed;
}

/* Copies the tags, with the address in `addr` if it is a detected one. Returns their size. */
static int complete(struct rf_slice meta, const struct rf_address *server,
                    uint8_t ret_meta[RF_META_SIZE_MAX], struct rf_error *err)
{
    if (server->ip_size == 0) {
        memcpy(ret_meta, meta.data, meta.size);
        return (int)meta.size;
    }
    char text[RF_ADDRESS_TEXT_SIZE];
    rf_address_format(server, text);
    struct rf_packer packer = rf_packer(ret_meta, RF_META_SIZE_MAX);
    int size = rf_tags_replace(meta, "addr", rf_slice_text(text), &packer);
    return size >= 0 ? size
                     : rf_error_set(err, RF_ELIMIT,
                                    "gossip: tags of %zu bytes: with addr=%s they do not fit into "
                                    "the allowed %d bytes",
                                    meta.size, text, RF_META_SIZE_MAX);
}

int rf_advertise_set_tags(struct rf_advertise *advertise, struct rf_slice meta,
                          uint8_t ret_meta[RF_META_SIZE_MAX], const struct rf_log *log,
                          struct rf_error *err)
{
    const struct rf_advertise_host clients = clients_of(advertise, meta);
    struct rf_server_address server = advertise->server;
    const bool is_changed = find_server(advertise, &clients, &server) && clients.is_auto;
    const int size = complete(meta, &server.address, ret_meta, err);
    if (size < 0) {
        return size;
    }
    advertise->server = server;
    advertise->clients = clients;
    memcpy(advertise->meta, meta.data, meta.size);
    advertise->meta_size = meta.size;
    if (is_changed) {
        log_clients(advertise, log);
    }
    return size;
}

/* ---- changes ---- */

/* Returns true if the host still has an address that was chosen by route. */
static bool is_still_assigned(const struct rf_advertise_host *host)
{
    struct rf_address found;
    bool is_found = host->source == RF_OWN_ROUTE &&
                    rf_own_address(&host->address, host->ipv4_only, &found) == RF_OWN_ROUTE;
    found.port = host->address.port;
    return is_found && rf_address_equal(&found, &host->address);
}

static bool poll_host(struct rf_advertise_host *host, const struct rf_address *peer,
                      bool is_peer_new)
{
    if (!host->is_auto) {
        return false;
    }
    struct rf_advertise_host found = *host;
    choose(&found, peer);
    /* An interface that is down keeps its addresses, so test this first. */
    host->is_lost = found.source == RF_OWN_LOOPBACK && host->source != RF_OWN_LOOPBACK;
    /* During an outage only useless interfaces, such as a bridge, may remain. */
    if (found.source < host->source || rf_address_equal(&found.address, &host->address) ||
        (!is_peer_new && is_still_assigned(host))) {
        return false;
    }
    found.is_lost = false;
    *host = found;
    return true;
}

static void log_lost(const struct rf_advertise *advertise, const struct rf_log *log)
{
    char text[RF_ADDRESS_TEXT_SIZE];
    const struct rf_advertise_host *host =
        advertise->gossip.is_lost ? &advertise->gossip : &advertise->clients;
    rf_log(log, RF_LOG_WARN,
           "address_lost address=%s text=\"all network interfaces except loopback are down, so "
           "peers cannot reach this host: connect its network\"",
           rf_address_format(&host->address, text));
}

bool rf_advertise_poll(struct rf_advertise *advertise, const struct rf_address *peer,
                       uint8_t ret_meta[RF_META_SIZE_MAX], size_t *ret_meta_size,
                       const struct rf_log *log)
{
    const bool was_lost = advertise->gossip.is_lost || advertise->clients.is_lost;
    const bool is_peer_new = peer->ip_size > 0 && !rf_address_equal(peer, &advertise->peer);
    if (is_peer_new) {
        advertise->peer = *peer;
    }
    const struct rf_advertise before = *advertise;
    const bool has_moved = poll_host(&advertise->gossip, &advertise->peer, is_peer_new);
    (void)poll_host(&advertise->clients, &advertise->peer, is_peer_new);
    const bool has_other_tag = find_server(advertise, &advertise->clients, &advertise->server);
    if (!was_lost && (advertise->gossip.is_lost || advertise->clients.is_lost)) {
        log_lost(advertise, log);
    }
    if (!has_moved && !has_other_tag) {
        return false;
    }
    const struct rf_slice meta = rf_slice(advertise->meta, advertise->meta_size);
    struct rf_error err = {};
    const int size = complete(meta, &advertise->server.address, ret_meta, &err);
    if (size < 0) { /* the longer address does not fit: keep the old one */
        rf_log(log, RF_LOG_ERROR, "address_refused error=\"%s\"", err.text);
        *advertise = before;
        return false;
    }
    *ret_meta_size = (size_t)size;
    if (has_moved) {
        log_gossip(advertise, log);
    }
    if (has_other_tag) {
        log_clients(advertise, log);
    }
    return true;
}
