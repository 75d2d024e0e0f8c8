/* SPDX-License-Identifier: MIT
 *
 * advertise.h - the addresses at which this node is reached: the advertised one, for gossip, and
 * the tag `addr`, for clients. If one was given without a host, the machine's address stands for
 * the host.
 *
 * Pure but for rf_own_address, which asks the kernel.
 */
#ifndef RF_GOSSIP_IO_ADVERTISE_H
#define RF_GOSSIP_IO_ADVERTISE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/base/slice.h"
#include "core/value/address.h"
#include "core/value/own_address.h"
#include "gossip/codec/message.h"

/* An address that was given without a host. */
struct rf_advertise_host {
    bool is_auto;   /* false: a host was given, and the rest means nothing */
    bool ipv4_only; /* IPv6 is of no use there */
    enum rf_own_source source;
    bool is_lost;              /* only loopback is up now: the address stays all the same */
    struct rf_address address; /* the machine's, with the port that was given */
};

struct rf_advertise {
    struct rf_address peer; /* another machine of the cluster; no address: none is known */
    struct rf_advertise_host gossip;
    struct rf_advertise_host clients;
    uint8_t meta[RF_META_SIZE_MAX]; /* the tags as they were given */
    size_t meta_size;
};

/* Others are told `port` on this machine for gossip. */
void rf_advertise_auto_gossip(struct rf_advertise *advertise, uint16_t port, bool ipv4_only,
                              const struct rf_log *log);

/*
 * Takes new tags. `ret_meta` is what others are told: an empty or wildcard host in the tag `addr`
 * is replaced. Returns its size. Errors: RF_ELIMIT it would be larger than RF_META_SIZE_MAX; the
 * tags stay as they were.
 */
RF_NODISCARD int rf_advertise_set_tags(struct rf_advertise *advertise, struct rf_slice meta,
                                       uint8_t ret_meta[RF_META_SIZE_MAX], const struct rf_log *log,
                                       struct rf_error *err);

/*
 * Looks whether the machine's addresses have changed, and takes over better ones. `peer` is another
 * machine of the cluster; no address: none is known. An address that the kernel uses towards others
 * stays for as long as the machine has it. Returns whether others are to be told: of place->gossip,
 * and of the tags (`ret_meta`, `ret_meta_size`). Warns once when only loopback is left.
 */
bool rf_advertise_poll(struct rf_advertise *advertise, const struct rf_address *peer,
                       uint8_t ret_meta[RF_META_SIZE_MAX], size_t *ret_meta_size,
                       const struct rf_log *log);

#endif
