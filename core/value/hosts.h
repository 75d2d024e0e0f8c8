/* SPDX-License-Identifier: MIT
 *
 * hosts.h - the values of host probing (core/probing) that members and operators see.
 */
#pragma once

#include "core/encoding/address.h"

#define RF_HOST_TIMEOUT_KEY "host-timeout"
#define RF_HOST_SILENT_TEXT "its host was silent" /* the `output` of the failed member */

constexpr int RF_HOST_TIMEOUT_S_MIN = 3; /* also the default */
/* An exclusive member loses its state with its keys. Maintenance in a cloud usually pauses a
 * machine for less than this. */
constexpr int RF_HOST_TIMEOUT_S_EXCLUSIVE = 10;
constexpr int RF_HOSTS_NAMED_MAX = 64; /* each is a series of a metric */

/* For how many seconds the host of a member with this valid metadata may be silent. Returns 0 if
 * the value of RF_HOST_TIMEOUT_KEY is no integer in 1..65535; the member then keeps its TTL. */
uint32_t rf_host_timeout_s(const char *meta);

/* An IP address without brackets, or a DNS name. */
struct rf_host_name {
    char text[RF_HOST_SIZE_MAX + 1];
};

struct rf_hosts_status {
    uint16_t port; /* 0: probing is off */
    size_t count;
    size_t unproven_count; /* the hosts of running members that do not answer probes */
    size_t named_count;
    struct rf_host_name named[RF_HOSTS_NAMED_MAX]; /* the first of those */
};
