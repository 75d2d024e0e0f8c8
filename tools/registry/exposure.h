/* SPDX-License-Identifier: MIT
 *
 * exposure.h - warns about ports that other hosts can use without a key, a token or TLS.
 */
#pragma once

#include "tools/registry/config.h"

/* The bound addresses. */
struct rf_registry_ports {
    struct rf_address clients;
    struct rf_address gossip;
    struct rf_address dns; /* empty: DNS is off */
};

/* Logs one line that names each such port, and what it allows. Logs nothing if there is none. */
void rf_exposure_warn(const struct rf_registry_config *config, const struct rf_security *security,
                      const struct rf_registry_ports *ports, const struct rf_log *log);
