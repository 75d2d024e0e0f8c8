/* SPDX-License-Identifier: MIT
 *
 * config_security.h - how the options for TLS, tokens and gossip keys combine.
 */
#ifndef RF_TOOLS_REGISTRY_CONFIG_SECURITY_H
#define RF_TOOLS_REGISTRY_CONFIG_SECURITY_H

#include "tools/registry/config.h"

/*
 * Derives `security` and the keys in `gossip` from the raw options. Reads no file.
 * Errors: -EINVAL, naming the options that conflict; -ENOMEM.
 */
RF_NODISCARD int rf_config_security_complete(struct rf_registry_config *config,
                                             struct rf_error *err);

#endif
