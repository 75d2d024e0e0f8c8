/* SPDX-License-Identifier: MIT */
#include "tools/registry/systemd/store.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/encoding/address.h"

constexpr int FIRST_FD = 3;
constexpr int NAME_SIZE = 64;

/* The descriptor that systemd has passed as "NAME-INDEX", or -1. */
static int find(const char *name, unsigned index)
{
    char wanted[NAME_SIZE];
    const size_t wanted_size = (size_t)snprintf(wanted, sizeof(wanted), "%s-%u", name, index);
    const uint64_t count = rf_notify_number("LISTEN_FDS", "LISTEN_PID");
    const char *names = getenv("LISTEN_FDNAMES");
    for (unsigned i = 0; i < count && names != nullptr; i++) {
        const size_t size = strcspn(names, ":");
        if (size == wanted_size && memcmp(names, wanted, size) == 0) {
            return FIRST_FD + (int)i;
        }
        names = names[size] == ':' ? names + size + 1 : nullptr;
    }
    return -1;
}

static bool has_option(int fd, int option, int wanted)
{
    int value = 0;
    socklen_t size = sizeof(value);
    return getsockopt(fd, SOL_SOCKET, option, &value, &size) == 0 && value == wanted;
}

static bool listens_at(int fd, const struct rf_address *address)
{
    struct sockaddr_storage sockaddr = {};
    socklen_t size = sizeof(sockaddr);
    if (getsockname(fd, (struct sockaddr *)&sockaddr, &size) < 0 ||
        (sockaddr.ss_family != AF_INET && sockaddr.ss_family != AF_INET6)) {
        return false;
    }
    struct rf_address bound;
    rf_address_from_sockaddr((const struct sockaddr *)&sockaddr, &bound);
    bound.port = address->port == 0 ? 0 : bound.port;
    return rf_address_equal(&bound, address) &&
           (has_option(fd, SO_TYPE, SOCK_DGRAM) || has_option(fd, SO_ACCEPTCONN, 1));
}

/* An invalid address is reported later, by the server. */
static bool resolve(const char *addr, uint16_t port_default, struct rf_address *ret_address)
{
    struct rf_host_port host_port;
    return addr != nullptr &&
           rf_host_port_parse_bind(addr, port_default, &host_port, nullptr) == 0 &&
           rf_host_port_resolve_bind(&host_port, ret_address, nullptr) == 0;
}

static void take_out(const struct rf_notify *notify, const char *name, unsigned index)
{
    rf_notify_send(notify, -1, "FDSTOREREMOVE=1\nFDNAME=%s-%u", name, index);
}

void rf_store_take(const struct rf_notify *notify, const char *name, const char *addr,
                   uint16_t port_default, struct rf_stored *ret_stored)
{
    struct rf_address address;
    const bool is_wanted = find(name, 0) >= 0 && resolve(addr, port_default, &address);
    *ret_stored = (struct rf_stored){.name = name};
    for (unsigned i = 0; i < RF_STORE_SOCKETS_MAX; i++) {
        const int fd = find(name, i);
        if (fd < 0) {
            continue;
        }
        /* A failed worker leaves a gap, after which the kernel's socket order differs. */
        if (is_wanted && i == ret_stored->count && listens_at(fd, &address)) {
            (void)fcntl(fd, F_SETFD, FD_CLOEXEC); /* cannot fail for an open descriptor */
            ret_stored->fds[ret_stored->count++] = fd;
        } else {
            take_out(notify, name, i);
            (void)shutdown(fd, SHUT_RDWR); /* frees a TCP port before systemd has closed its copy */
            (void)close(fd);
        }
    }
    if (ret_stored->count > 0) {
        rf_log(notify->log, RF_LOG_INFO, "sockets_inherited name=%s count=%u", name,
               ret_stored->count);
    }
}

void rf_store_put(const struct rf_notify *notify, const struct rf_stored *stored, const int *fds,
                  unsigned count)
{
    for (unsigned i = stored->count; i < count; i++) {
        rf_notify_send(notify, fds[i], "FDSTORE=1\nFDNAME=%s-%u", stored->name, i);
    }
    for (unsigned i = count; i < stored->count; i++) {
        take_out(notify, stored->name, i);
    }
}
