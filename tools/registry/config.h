/* SPDX-License-Identifier: MIT
 *
 * config.h - the options of registry, a superset of the Go registry's.
 */
#ifndef RF_TOOLS_REGISTRY_CONFIG_H
#define RF_TOOLS_REGISTRY_CONFIG_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/ring/ring.h"
#include "core/value/address.h"
#include "gossip/gossip.h"
#include "net/server/server.h"
#include "tools/registry/config_security.h"
#include "tools/registry/config_sources.h"
#include "tools/registry/source/etcd/options.h"
#include "tools/registry/source/kubernetes/options.h"

enum {
    RF_REGISTRY_ADDRESS_SIZE = RF_HOST_SIZE_MAX + sizeof("[]:65535"),
};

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
    bool insecure_gossip;     /* suppresses the warning about unencrypted gossip */
    const char *placement;
    struct rf_placement_spec spec; /* parsed from `placement` */
    uint64_t rings_size_max;       /* bytes */
    enum rf_log_level log_level;
    bool allow_leases;
    bool allow_local_checks;
    uint32_t cluster_size; /* 0: not given */
    struct rf_etcd_options etcd;

    /* Raw values; the parsed forms are in `server` and `gossip`. */
    const char *path;
    const char *registries;
    struct rf_security_options security_options;
    const char *busy_poll;
    uint64_t buffers_mib;

    /* Storage that the fields above point into. */
    struct rf_config_sources sources;
    char *addr_text;  /* owned; NULL if -addr had a port */
    char *admin_text; /* owned; NULL if -admin was given, or there is no data_dir */
    char *seeds_text; /* owned */
    const char *seeds[RF_GOSSIP_SEEDS_MAX];
    char id[RF_GOSSIP_OWN_NAME_SIZE_MAX + 1];
};

/*
 * Reads the file, the environment and the command line. The configuration contains pointers into
 * itself and must not be copied.
 * Errors: -EINVAL, an invalid option or argument; RF_ELIMIT, too many registries; -ENOMEM; -errno
 * from reading the file.
 * Threads: one at a time.
 */
RF_NODISCARD int rf_registry_config_init(struct rf_registry_config *config, int argc, char **argv,
                                         struct rf_error *err);
void rf_registry_config_fini(struct rf_registry_config *config);

/* Validates what gossip checks at its start. Errors: -EINVAL; those of the keyring file. */
RF_NODISCARD int rf_registry_config_check_start(const struct rf_registry_config *config,
                                                struct rf_error *err);

/*
 * Checks that a registry started with `config` can apply `next` without a restart.
 * Errors: -EPERM, naming an option that needs a restart.
 */
RF_NODISCARD int rf_registry_config_check_change(const struct rf_registry_config *config,
                                                 const struct rf_registry_config *next,
                                                 struct rf_error *err);

/* Prints each option with its value and source. Secrets are masked. */
void rf_registry_config_print(const struct rf_registry_config *config, FILE *stream);

/* The output of -help and -help-all. */
void rf_registry_config_print_help(FILE *stream);
void rf_registry_config_print_help_all(FILE *stream);

/*
 * The advertised client address: -advertise, or else -addr. A missing port or port 0 becomes
 * `port`, the bound port. An empty or wildcard host is kept; gossip replaces it with the host's
 * address. Errors: -EINVAL, as rf_host_port_parse.
 */
RF_NODISCARD int rf_registry_config_advertised(const struct rf_registry_config *config,
                                               uint16_t port,
                                               char ret_text[RF_REGISTRY_ADDRESS_SIZE],
                                               struct rf_error *err);

#endif
