/* SPDX-License-Identifier: MIT
 *
 * config.h - the options of registry: the Go registry's and our own.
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
#include "tools/registry/sources.h"

enum {
    RF_REGISTRY_ADDRESS_SIZE = RF_HOST_SIZE_MAX + sizeof("[]:65535"),
};

struct rf_registry_config {
    /* What to print instead of running; nothing else is set then. */
    bool help;
    bool help_all;
    bool version;
    bool list_metrics;

    /* What to do with the configuration instead of running. */
    bool check_config;
    bool print_config;

    /* Passed on as they are; main.c adds what only the running program has. */
    struct rf_server_config server; /* its `addr` has a port */
    struct rf_gossip_config gossip;

    const char *advertise; /* what clients are told; NULL: as server.addr */
    const char *dns;       /* where DNS is answered; NULL: nowhere */
    const char *data_dir;  /* NULL: nothing is kept */
    const char *admin;     /* path of the admin socket; NULL: none */
    bool insecure_gossip;  /* no warning that gossip is not encrypted */
    const char *placement;
    struct rf_placement_spec spec; /* of `placement` */
    enum rf_log_level log_level;
    bool http_write;
    const char *http_hosts; /* with commas; NULL: none */

    /* As given. What they say is in `server` and `gossip`. */
    const char *path;
    const char *registries;
    const char *encrypt;
    const char *busy_poll;
    uint64_t buffers_mib;

    /* What the above points to, if it is not in the command line. */
    struct rf_sources sources;
    char *addr_text;  /* owned; NULL if -addr had a port */
    char *admin_text; /* owned; NULL if -admin was given, or there is no data_dir */
    char *seeds_text; /* owned */
    const char *seeds[RF_GOSSIP_SEEDS_MAX];
    char id[RF_GOSSIP_OWN_NAME_SIZE_MAX + 1];
    struct rf_gossip_key key;
    uint8_t key_bytes[32];
};

/*
 * Reads the file, the environment and the command line. `argv` is borrowed for the life of the
 * configuration, which points into itself and so is not to be copied. Errors: -EINVAL a wrong
 * option or argument; RF_ELIMIT too many registries; -ENOMEM; -errno of the file. Threads: one at a
 * time.
 */
RF_NODISCARD int rf_registry_config_init(struct rf_registry_config *config, int argc, char **argv,
                                         struct rf_error *err);
void rf_registry_config_fini(struct rf_registry_config *config);

/* Checks what gossip would refuse at its start. Errors: -EINVAL; those of the keyring file. */
RF_NODISCARD int rf_registry_config_check_start(const struct rf_registry_config *config,
                                                struct rf_error *err);

/*
 * Whether a registry that was started with `config` can take over `next` while it runs.
 * Errors: -EPERM names an option that differs and needs a restart.
 */
RF_NODISCARD int rf_registry_config_check_change(const struct rf_registry_config *config,
                                                 const struct rf_registry_config *next,
                                                 struct rf_error *err);

/* Prints each option with its value and where that comes from, but no secret. */
void rf_registry_config_print(const struct rf_registry_config *config, FILE *stream);

/* What --help and --help-all print. */
void rf_registry_config_print_help(FILE *stream);
void rf_registry_config_print_help_all(FILE *stream);

/*
 * The address that clients are told, of -advertise or else -addr. Without a port, or with port 0:
 * `port`, which is the bound one. An empty or wildcard host stays: gossip puts the machine's
 * address in its place. Errors: -EINVAL as rf_host_port_parse.
 */
RF_NODISCARD int rf_registry_config_advertised(const struct rf_registry_config *config,
                                               uint16_t port,
                                               char ret_text[RF_REGISTRY_ADDRESS_SIZE],
                                               struct rf_error *err);

#endif
