/* SPDX-License-Identifier: MIT
 *
 * config.h - reads, validates and prints the configuration of registry.
 */
#pragma once

#include "tools/registry/config_options.h"

/*
 * Reads the file, the environment and the command line. The configuration contains pointers into
 * itself and must not be copied.
 * Errors: -EINVAL, an invalid option or argument; RF_ELIMIT, too many registries; -ENOMEM; -errno
 * from reading the file.
 * Threads: one at a time.
 */
[[nodiscard]] int rf_registry_config_init(struct rf_registry_config *config, int argc, char **argv,
                                          struct rf_error *err);
void rf_registry_config_fini(struct rf_registry_config *config);

/* Validates what gossip checks at its start. Errors: -EINVAL; those of the keyring file. */
[[nodiscard]] int rf_registry_config_check_start(const struct rf_registry_config *config,
                                                 struct rf_error *err);

/*
 * Checks that a registry started with `config` can apply `next` without a restart.
 * Errors: -EPERM, naming an option that needs a restart.
 */
[[nodiscard]] int rf_registry_config_check_change(const struct rf_registry_config *config,
                                                  const struct rf_registry_config *next,
                                                  struct rf_error *err);

/* Prints each option with its value and source. */
void rf_registry_config_print(const struct rf_registry_config *config, FILE *stream);

/*
 * The advertised client address: -advertise, or else -addr. A missing port or port 0 becomes
 * `port`, the bound port. An empty or wildcard host is kept; gossip replaces it with the host's
 * address. Errors: -EINVAL, as rf_host_port_parse.
 */
[[nodiscard]] int rf_registry_config_advertised(const struct rf_registry_config *config,
                                                uint16_t port,
                                                char ret_text[RF_REGISTRY_ADDRESS_SIZE],
                                                struct rf_error *err);
