/* SPDX-License-Identifier: MIT
 *
 * store.h - keeps listening sockets open across restarts in systemd's file descriptor store.
 *
 * The sockets of one port share a name, such as "clients". They are stored as "clients-0",
 * "clients-1" and so on, because systemd does not preserve their order.
 */
#pragma once

#include "tools/registry/systemd/notify.h"

constexpr int RF_STORE_SOCKETS_MAX = 256; /* per name */

struct rf_stored {
    const char *name;
    int fds[RF_STORE_SOCKETS_MAX]; /* inherited from the previous process; owned by the caller */
    unsigned count;
};

/*
 * Adopts the sockets called `name` if they are bound to `addr` ("HOST:PORT"; port 0 matches any).
 * Otherwise, or if `addr` is NULL, closes them and removes them from the store. Call it for every
 * name before binding any port.
 * Cost: may block to resolve a host name.
 */
void rf_store_take(const struct rf_notify *notify, const char *name, const char *addr,
                   uint16_t port_default, struct rf_stored *ret_stored);

/*
 * Makes the store hold exactly `fds`, which must start with those of `stored`. They are borrowed.
 */
void rf_store_put(const struct rf_notify *notify, const struct rf_stored *stored, const int *fds,
                  unsigned count);
