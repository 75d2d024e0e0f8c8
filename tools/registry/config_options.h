/* SPDX-License-Identifier: MIT
 *
 * config_options.h - the options of registry, a superset of the Go registry's, and their help.
 */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/encoding/address.h"
#include "core/ring/ring.h"
#include "gossip/gossip.h"
#include "net/server/server.h"
#include "net/source/etcd/options.h"
#include "net/source/kubernetes/options.h"
#include "tools/registry/config_security.h"
#include "tools/registry/config_sources.h"

constexpr int RF_REGISTRY_PORT_DEFAULT = 9800;
/* flag in rf_option.scope: SIGHUP applies a new value */
constexpr int RF_CONFIG_RELOADABLE = 1 << 27;
constexpr int RF_REGISTRY_ADDRESS_SIZE = RF_HOST_SIZE_MAX + sizeof("[]:65535");

struct rf_registry_config {
    /* Print something and exit. If one is set, no other field is. */
    bool help;
    bool help_all;
    bool version;
    bool list_metrics;

    /* Examine the configuration and exit. */
    bool check_config;
    bool print_config;

    /* registry.c completes these with run-time values. */
    struct rf_server_config server; /* `addr` always has a port */
    struct rf_gossip_config gossip;

    struct rf_security_config security;
    struct rf_kubernetes_options kubernetes;

    const char *advertise;    /* advertised client address; NULL: server.addr */
    const char *dns;          /* listen address; NULL: DNS is off */
    uint32_t dns_records_max; /* 0: no limit */
    const char *data_dir;     /* NULL: no persistence */
    const char *admin;        /* path of the admin socket; NULL: none */
    const char *placement;
    bool is_placement_given;
    struct rf_placement_spec spec; /* parsed from `placement` */
    uint64_t rings_size_max;       /* bytes */
    enum rf_log_level log_level;
    bool allow_leases;
    bool keeps_hot_keys;
    bool allow_local_checks;
    uint32_t host_probe_port; /* 0: off */
    uint32_t cluster_size;    /* 0: not given */
    struct rf_etcd_options etcd;

    /* Raw values; the parsed forms are in `server` and `gossip`. */
    const char *path;
    const char *registries;
    struct rf_security_options security_options;
    const char *busy_poll;

    /* Storage that the fields above point into. */
    struct rf_config_sources sources;
    char *addr_text;  /* owned; NULL if -addr had a port */
    char *admin_text; /* owned; NULL if -admin was given, or there is no data_dir */
    char *seeds_text; /* owned */
    const char *seeds[RF_GOSSIP_SEEDS_MAX];
    char id[RF_GOSSIP_OWN_NAME_SIZE_MAX + 1];
};

extern const struct rf_options rf_registry_options;

/* Where the table stores the values. A configuration is a copy of it. */
extern struct rf_registry_config *const rf_registry_values;

/* The output of -help and -help-all. */
void rf_registry_config_print_help(FILE *stream);
void rf_registry_config_print_help_all(FILE *stream);
