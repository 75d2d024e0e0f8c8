/* SPDX-License-Identifier: MIT
 *
 * advertise.h - the addresses that this node advertises: one for gossip, and the tag `addr` for
 * clients.
 *
 * An address without a host is completed with this host's address, and follows its changes. Pure
 * except for rf_own_address and rf_server_address_update, which query the kernel.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/base/slice.h"
#include "core/encoding/address.h"
#include "core/os/own_address.h"
#include "core/os/server_address.h"
#include "gossip/codec/message.h"

/* An address whose host part is detected automatically. */
struct rf_advertise_host {
    bool is_auto;      /* false: the host was explicit, and the other fields are unused */
    bool ipv4_only;    /* do not choose an IPv6 address */
    bool follows_peer; /* an IPv6 peer overrides `ipv4_only` */
    enum rf_own_source source;
    bool is_lost;              /* only loopback is up; the address is kept */
    struct rf_address address; /* the detected host with the configured port */
};

struct rf_advertise {
    struct rf_address peer; /* another host of the cluster, for route lookups; may be empty */
    struct rf_advertise_host gossip;
    struct rf_advertise_host clients;
    bool finds_server;               /* as in struct rf_gossip_config */
    bool is_cluster_on_loopback;     /* all nodes gossip there, and the registries serve there */
    struct rf_server_address server; /* in the tag: that of `clients`, unless `finds_server` */
    uint8_t meta[RF_META_SIZE_MAX];  /* the tags as configured */
    size_t meta_size;
};

/* Advertises this host's address and `port` for gossip. */
void rf_advertise_auto_gossip(struct rf_advertise *advertise, uint16_t port, bool ipv4_only,
                              const struct rf_log *log);

/*
 * Sets new tags. Writes the tags to advertise to `ret_meta`, with an empty or wildcard host in
 * `addr` replaced, and returns their size.
 * Errors: RF_ELIMIT the result exceeds RF_META_SIZE_MAX; the tags are unchanged.
 */
[[nodiscard]] int rf_advertise_set_tags(struct rf_advertise *advertise, struct rf_slice meta,
                                        uint8_t ret_meta[RF_META_SIZE_MAX],
                                        const struct rf_log *log, struct rf_error *err);

/*
 * Checks the host's addresses for changes, and switches to a better one. `peer` is another host of
 * the cluster, or empty. An address chosen by route is kept as long as the host has it. Warns once
 * when only loopback is left.
 *
 * Returns true if peers must be updated with advertise->gossip and the tags in `ret_meta`.
 */
bool rf_advertise_poll(struct rf_advertise *advertise, const struct rf_address *peer,
                       uint8_t ret_meta[RF_META_SIZE_MAX], size_t *ret_meta_size,
                       const struct rf_log *log);
