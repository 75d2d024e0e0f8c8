/* SPDX-License-Identifier: MIT
 *
 * config_options.h - the table of the registry's options, from which -help is printed.
 */
#ifndef RF_TOOLS_REGISTRY_CONFIG_OPTIONS_H
#define RF_TOOLS_REGISTRY_CONFIG_OPTIONS_H

#include "tools/registry/config.h"

enum {
    RF_REGISTRY_PORT_DEFAULT = 9800,
    RF_CONFIG_RELOADABLE = 1 << 27, /* flag in rf_option.scope: SIGHUP applies a new value */
};

extern const struct rf_options rf_registry_options;

/* Where the table stores the values. A configuration is a copy of it. */
extern struct rf_registry_config *const rf_registry_values;

#endif
