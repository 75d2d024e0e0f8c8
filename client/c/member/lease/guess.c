/* SPDX-License-Identifier: MIT */
#include "client/c/member/lease/guess.h"

#include <sys/socket.h>
#include <unistd.h>

#include "core/base/backoff.h"
#include "core/base/clock.h"
#include "core/os/own_address.h"

constexpr int UPDATE_MS_MIN = 100;
constexpr int UPDATE_MS_MAX = 1000;
constexpr int EARLY_UPDATES = 5; /* the list of registries arrives after the first request */

/*
 * Whether the host still has this address, which is then the source of the route to itself. bind
 * alone proves nothing, because of ip_nonlocal_bind. It serves to select a secondary IPv4 address,
 * and in IPv6 it would turn off the check of the source.
 */
static bool is_own(const struct rf_address *address)
{
    struct sockaddr_storage storage;
    struct rf_address any_port = *address;
    any_port.port = 0;
    const socklen_t size = rf_address_to_sockaddr(&any_port, &storage);
    const int fd = socket(storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return true;
    }
    struct sockaddr *end = (struct sockaddr *)&storage;
    struct rf_address source = {};
    const bool is_ipv6 = storage.ss_family == AF_INET6;
    if ((is_ipv6 || bind(fd, end, size) == 0) && connect(fd, end, size) == 0 &&
        getsockname(fd, end, &(socklen_t){sizeof(storage)}) == 0) {
        rf_address_from_sockaddr(end, &source);
    }
    (void)close(fd);
    source.port = 0;
    return rf_address_equal(&source, &any_port);
}

void rf_lease_guess_note(struct rf_lease_guess *guess, int fd)
{
    struct sockaddr_storage end;
    if (getsockname(fd, (struct sockaddr *)&end, &(socklen_t){sizeof(end)}) == 0) {
        rf_address_from_sockaddr((struct sockaddr *)&end, &guess->source);
    }
    if (getpeername(fd, (struct sockaddr *)&end, &(socklen_t){sizeof(end)}) == 0) {
        rf_address_from_sockaddr((struct sockaddr *)&end, &guess->registry);
    }
}

/* A given or discovered registry that is not at a loopback address, or an empty address. */
static struct rf_address public_registry(const struct rf_registries *registries)
{
    const char *texts[RF_REGISTRIES_MAX];
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        texts[i] = registries->entries[i].text;
    }
    return rf_first_peer(texts, RF_REGISTRIES_MAX);
}

static void choose_own(struct rf_lease_guess *guess, const struct rf_registries *registries)
{
    const bool is_usable =
        guess->own.ip_size > 0 && !rf_address_is_loopback(&guess->own) && is_own(&guess->own);
    if (is_usable && guess->is_routed) {
        return;
    }
    if (!rf_address_is_loopback(&guess->source)) {
        guess->own = is_usable ? guess->own : guess->source;
        guess->is_routed = true;
        return;
    }
    const struct rf_address peer = public_registry(registries);
    guess->is_routed = peer.ip_size > 0;
    if (guess->is_routed || (!is_usable && rf_port_is_public(guess->registry.port))) {
        (void)rf_own_address(&peer, false, &guess->own);
    } else if (!is_usable) {
        guess->own = guess->source;
    }
}

bool rf_lease_guess_update(struct rf_lease_guess *guess, const struct rf_registries *registries,
                           uint64_t now_ns)
{
    choose_own(guess, registries);
    guess->own.port = guess->port;
    const bool has_changed = rf_server_address_update(&guess->server, &guess->own, false);
    const uint64_t pause_ns = rf_backoff_ns(guess->updates_count++, UPDATE_MS_MIN * RF_MS,
                                            UPDATE_MS_MAX * RF_MS, nullptr);
    const bool is_settled = guess->server.is_open && guess->updates_count > EARLY_UPDATES;
    guess->due_ns = is_settled ? 0 : now_ns + pause_ns;
    return has_changed;
}
