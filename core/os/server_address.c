/* SPDX-License-Identifier: MIT */
#include "core/os/server_address.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "core/base/countof.h"
#include "core/os/connect.h"
#include "core/os/own_address.h"

constexpr int PROBE_MS = 250;
constexpr int CANDIDATES_MAX = 1 + RF_OWN_ADDRESSES_MAX + 2;

static const struct rf_address loopbacks[] = {{.ip = {127, 0, 0, 1}, .ip_size = 4},
                                              {.ip = {[15] = 1}, .ip_size = 16}};

/* A closed port refuses at once. A busy server, whose accept queue is full, is silent instead. */
static bool listens(const struct rf_address *address)
{
    const int fd = rf_connect_start(address, nullptr);
    if (fd < 0) {
        return false;
    }
    (void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, PROBE_MS); /* see the result */
    const int code = rf_connect_result(fd);
    if (code < 0) { /* the TIME_WAIT of a self-connect would keep the server from binding */
        (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
                         sizeof(struct linger));
    }
    (void)close(fd);
    return code == 0 || code == -EINPROGRESS;
}

static size_t list_candidates(const struct rf_address *guess, bool allows_loopback,
                              struct rf_address candidates[CANDIDATES_MAX])
{
    size_t count = 0;
    candidates[count++] = *guess;
    if (!rf_address_is_loopback(guess)) {
        count += rf_own_addresses(candidates + count);
    }
    if (allows_loopback) {
        candidates[count++] = loopbacks[0];
        candidates[count++] = loopbacks[1];
    }
    if (rf_address_is_loopback(guess)) {
        count += rf_own_addresses(candidates + count);
    }
    for (size_t i = 0; i < count; i++) {
        candidates[i].port = guess->port;
    }
    return count;
}

static struct rf_server_address first_open(const struct rf_server_address *known,
                                           const struct rf_address *candidates, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if ((known->is_open && rf_address_equal(&known->address, &candidates[i])) ||
            listens(&candidates[i])) {
            return (struct rf_server_address){.address = candidates[i], .is_open = true};
        }
    }
    return (struct rf_server_address){.address = candidates[0]};
}

bool rf_server_address_update(struct rf_server_address *server, const struct rf_address *guess,
                              bool is_cluster_on_loopback)
{
    if (server->is_open && rf_address_equal(&server->address, guess)) {
        return false;
    }
    const struct rf_server_address before = *server;
    const bool allows_loopback = is_cluster_on_loopback || rf_address_is_loopback(guess);
    struct rf_address candidates[CANDIDATES_MAX];
    const size_t count = list_candidates(guess, allows_loopback, candidates);
    *server = first_open(server, candidates, count);
    const char *loopback_host = nullptr;
    if (!server->is_open && !allows_loopback) {
        loopback_host = before.loopback_host != nullptr ? before.loopback_host
                                                        : rf_find_loopback_host(guess->port);
    }
    /* It may have begun to listen after a better address had refused. */
    if (server->is_open || loopback_host != before.loopback_host) {
        *server = first_open(server, candidates, count);
    }
    server->loopback_host = server->is_open ? nullptr : loopback_host;
    return !rf_server_address_equal(&before, server);
}

bool rf_server_address_equal(const struct rf_server_address *a, const struct rf_server_address *b)
{
    return rf_address_equal(&a->address, &b->address) && a->loopback_host == b->loopback_host;
}

const char *rf_find_loopback_host(uint16_t port)
{
    static const char *const hosts[] = {"127.0.0.1", "[::1]"};
    for (size_t i = 0; i < RF_COUNTOF(hosts); i++) {
        struct rf_address address = loopbacks[i];
        address.port = port;
        if (listens(&address)) {
            return hosts[i];
        }
    }
    return nullptr;
}

int rf_server_loopback_error(const char *loopback_host, const char *addr, struct rf_error *err)
{
    return rf_error_set(
        err, -EADDRNOTAVAIL,
        "the server listens only on loopback, which other hosts cannot reach: let it "
        "listen at %s, or set addr to %s%s if all its clients are on this host",
        addr, loopback_host, strrchr(addr, ':'));
}

bool rf_port_is_public(uint16_t port)
{
    struct rf_address addresses[RF_OWN_ADDRESSES_MAX];
    const size_t count = rf_own_addresses(addresses);
    for (size_t i = 0; i < count; i++) {
        addresses[i].port = port;
        if (listens(&addresses[i])) {
            return true;
        }
    }
    return false;
}
