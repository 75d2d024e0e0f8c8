/* SPDX-License-Identifier: MIT */
#include "tools/registry/exposure.h"

#include "core/base/countof.h"

/* These return what anyone can do at a port, or NULL. */

static const char *expose_clients(const struct rf_registry_config *config,
                                  const struct rf_security *security)
{
    if (security->tokens == nullptr) {
        return config->allow_leases ? "read all groups, and add, change and remove leased members"
                                    : "read all groups";
    }
    if (rf_tokens_anonymous(security->tokens) != nullptr) {
        return "use the grants of anonymous";
    }
    return nullptr;
}

static const char *expose_gossip(const struct rf_registry_config *config)
{
    return config->gossip.keyring_file != nullptr ? nullptr : "join, read and change the cluster";
}

static const char *expose_dns(const struct rf_security *security)
{
    if (security->tokens == nullptr) {
        return "resolve all groups";
    }
    return rf_tokens_dns(security->tokens) != nullptr ? "resolve the groups that DNS may read"
                                                      : nullptr;
}

void rf_exposure_warn(const struct rf_registry_config *config, const struct rf_security *security,
                      const struct rf_registry_ports *ports, const struct rf_log *log)
{
    const struct {
        const char *option;
        const struct rf_address *address;
        const char *exposure;
    } rows[] = {{"addr", &ports->clients, expose_clients(config, security)},
                {"bind", &ports->gossip, expose_gossip(config)},
                {"dns", &ports->dns, expose_dns(security)}};
    char text[RF_COUNTOF(rows) * 160] = "";
    size_t size = 0;
    for (size_t i = 0; i < RF_COUNTOF(rows); i++) {
        const struct rf_address *address = rows[i].address;
        if (rows[i].exposure != nullptr && address->ip_size > 0 &&
            !rf_address_is_loopback(address)) {
            char bound[RF_ADDRESS_TEXT_SIZE];
            size += (size_t)snprintf(text + size, sizeof(text) - size,
                                     "anyone who reaches -%s %s can %s; ", rows[i].option,
                                     rf_address_format(address, bound), rows[i].exposure);
        }
    }
    if (size > 0) {
        rf_log(log, RF_LOG_WARN, "insecure_ports text=\"%s%s, or listen on 127.0.0.1\"", text,
               security->tokens == nullptr ? "use regfast secure init and -secure-dir"
                                           : "if that is not intended, edit the tokens file");
    }
}
