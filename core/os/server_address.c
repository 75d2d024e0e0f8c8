/* SPDX-License-Identifier: MIT */
#include "core/os/server_address.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "core/os/connect.h"
#include "core/os/own_address.h"

enum { PROBE_MS = 250, CANDIDATES_MAX = 1 + RF_OWN_ADDRESSES_MAX + 2 };

/* A closed port refuses at once. A busy server, whose accept queue is full, is silent instead. */
static bool listens(const struct rf_address *address)
{
    const int fd = rf_connect_start(address, NULL);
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

static size_t list_candidates(const struct rf_address *guess,
                              struct rf_address candidates[CANDIDATES_MAX])
{
    size_t count = 0;
    candidates[count++] = *guess;
    if (!rf_address_is_loopback(guess)) {
        count += rf_own_addresses(candidates + count);
    }
    candidates[count++] = (struct rf_address){.ip = {127, 0, 0, 1}, .ip_size = 4};
    candidates[count++] = (struct rf_address){.ip = {[15] = 1}, .ip_size = 16};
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
            return (struct rf_server_address){candidates[i], true};
        }
    }
    return (struct rf_server_address){candidates[0], false};
}

bool rf_server_address_update(struct rf_server_address *server, const struct rf_address *guess)
{
    if (server->is_open && rf_address_equal(&server->address, guess)) {
        return false;
    }
    const struct rf_address before = server->address;
    struct rf_address candidates[CANDIDATES_MAX];
    const size_t count = list_candidates(guess, candidates);
    *server = first_open(server, candidates, count);
    if (server->is_open) { /* it may have begun to listen after a better address had refused */
        *server = first_open(server, candidates, count);
    }
    return !rf_address_equal(&before, &server->address);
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
