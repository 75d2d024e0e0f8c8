/* SPDX-License-Identifier: MIT
 *
 * store.h - listening sockets in the descriptor store of systemd, which keeps them open between one
 * process and the next.
 *
 * The sockets of one port have a name, like "clients". They are stored as "clients-0", "clients-1"
 * and so on, because systemd does not keep their order.
 */
#ifndef RF_TOOLS_REGISTRY_SYSTEMD_STORE_H
#define RF_TOOLS_REGISTRY_SYSTEMD_STORE_H

#include "tools/registry/systemd/notify.h"

enum { RF_STORE_SOCKETS_MAX = 256 }; /* of one name */

struct rf_stored {
    const char *name;
    int fds[RF_STORE_SOCKETS_MAX]; /* what the earlier process has left; the caller's */
    unsigned count;
};

/*
 * Takes the sockets of that name if they are bound to `addr`, "HOST:PORT", where port 0 matches
 * any. Otherwise, or if `addr` is NULL, it closes them and takes them out of the store. So call it
 * for all names before opening a port. Cost: may block to resolve a host name.
 */
void rf_store_take(const struct rf_notify *notify, const char *name, const char *addr,
                   uint16_t port_default, struct rf_stored *ret_stored);

/* Makes the store hold exactly `fds`, which begin with those of `stored`. They stay the caller's.
 */
void rf_store_put(const struct rf_notify *notify, const struct rf_stored *stored, const int *fds,
                  unsigned count);

#endif
