/* SPDX-License-Identifier: MIT */
#include "tools/registry/config.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/entries.h"
#include "core/base/text.h"
#include "core/value/member.h"
#include "tools/common/options.h"
#include "tools/registry/cpu_quota.h"

constexpr int ID_HOST_SIZE_MAX =
    RF_GOSSIP_OWN_NAME_SIZE_MAX - sizeof("-4294967295"); /* port or pid follows */

static const struct rf_options *const options = &rf_registry_options;

/* Uses only characters that Serf accepts when it validates node names. */
static void default_id(const char *bind, char ret_id[RF_GOSSIP_OWN_NAME_SIZE_MAX + 1])
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof(host) - 1); /* left empty if it fails */
    size_t used = 0;
    for (const char *at = host; *at != '\0' && used < ID_HOST_SIZE_MAX; at++) {
        bool is_allowed = (*at >= 'a' && *at <= 'z') || (*at >= 'A' && *at <= 'Z') ||
                          (*at >= '0' && *at <= '9') || *at == '.' || *at == '-';
        ret_id[used++] = is_allowed ? *at : '-';
    }
    if (used == 0) {
        used = (size_t)snprintf(ret_id, RF_GOSSIP_OWN_NAME_SIZE_MAX + 1, "registry");
    }
    /* The port distinguishes registries on one host; with port 0, the process id does. */
    struct rf_host_port host_port;
    unsigned number = (unsigned)getpid();
    if (rf_host_port_parse_bind(bind, RF_GOSSIP_PORT_DEFAULT, &host_port, nullptr) == 0 &&
        host_port.port != 0) {
        number = host_port.port;
    }
    snprintf(ret_id + used, RF_GOSSIP_OWN_NAME_SIZE_MAX + 1 - used, "-%u", number);
}

static int set_id(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->gossip.name == nullptr) {
        default_id(config->gossip.bind, config->id);
        config->gossip.name = config->id;
    }
    int code = rf_gossip_name_check(config->gossip.name, err);
    return code < 0 ? rf_error_prefix(err, code, "option -id") : 0;
}

static int check_label(const char *label, struct rf_error *err)
{
    if (label != nullptr && strlen(label) > RF_GOSSIP_LABEL_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "option -label: label of %zu bytes, allowed 0..%d",
                            strlen(label), RF_GOSSIP_LABEL_SIZE_MAX);
    }
    return 0;
}

static int set_seeds(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->registries == nullptr) {
        return 0;
    }
    config->seeds_text = rf_strdup(config->registries);
    int count = rf_entries_split(config->seeds_text, RF_GOSSIP_SEEDS_MAX, config->seeds, err);
    if (count < 0) {
        return rf_error_prefix(err, count, "option -registries");
    }
    config->gossip.seeds = config->seeds;
    config->gossip.seeds_count = (size_t)count;
    return 0;
}

/* Without -secure-dir a registry trusts every host that reaches it. So it stays on loopback unless
 * an option shows that it is meant for a network. */
static void default_addresses(struct rf_registry_config *config)
{
    struct rf_gossip_config *gossip = &config->gossip;
    gossip->is_local_by_default = config->server.addr == nullptr && gossip->bind == nullptr &&
                                  config->advertise == nullptr && gossip->advertise == nullptr &&
                                  config->registries == nullptr &&
                                  config->security_options.secure_dir == nullptr;
    if (config->server.addr == nullptr) {
        config->server.addr = gossip->is_local_by_default ? "127.0.0.1:9800" : ":9800";
    }
    if (gossip->bind == nullptr) {
        gossip->bind = gossip->is_local_by_default ? "127.0.0.1:7370" : ":7370";
    }
}

/* Appends the default port to -addr, which the option parser has validated. */
static void set_addr(struct rf_registry_config *config)
{
    struct rf_host_port host_port;
    if (rf_host_port_parse_bind(config->server.addr, 0, &host_port, nullptr) < 0) {
        config->addr_text = rf_asprintf("%s:%d", config->server.addr, RF_REGISTRY_PORT_DEFAULT);
        config->server.addr = config->addr_text;
    }
}

/* Whether binding `host` also binds `other`. An empty host and [::] cover both IPv4 and IPv6. */
static bool covers(const char *host, const char *other)
{
    return strcmp(host, other) == 0 || host[0] == '\0' ||
           (rf_host_is_any(host) &&
            (strchr(host, ':') != nullptr || strchr(other, ':') == nullptr));
}

/* Gives a clearer error than EADDRINUSE. */
static int check_ports(const struct rf_registry_config *config, struct rf_error *err)
{
    struct rf_host_port bind;
    struct rf_host_port addr;
    int ret = rf_host_port_parse_bind(config->gossip.bind, RF_GOSSIP_PORT_DEFAULT, &bind, err);
    if (ret == 0) {
        ret = rf_host_port_parse_bind(config->server.addr, RF_REGISTRY_PORT_DEFAULT, &addr, err);
    }
    if (ret == 0 && bind.port == addr.port && bind.port != 0 &&
        (covers(bind.host, addr.host) || covers(addr.host, bind.host))) {
        return rf_error_set(err, -EINVAL,
                            "-bind and -addr both have port %u: gossip and clients need a port "
                            "each, by default %d and %d",
                            bind.port, RF_GOSSIP_PORT_DEFAULT, RF_REGISTRY_PORT_DEFAULT);
    }
    return ret;
}

static int check_host_probes(const struct rf_registry_config *config, struct rf_error *err)
{
    if (config->host_probe_port == 0 || !config->etcd.is_store) {
        return 0;
    }
    return rf_error_set(err, -EINVAL,
                        "option -host-probe-port %u: with -etcd the leases are in etcd, where "
                        "probes cannot end them; remove the option, or see -lease-store",
                        config->host_probe_port);
}

static void set_admin(struct rf_registry_config *config)
{
    if (config->admin == nullptr && config->data_dir != nullptr) {
        config->admin_text = rf_asprintf("%s/admin.sock", config->data_dir);
        config->admin = config->admin_text;
    }
}

static int set_busy_poll(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->busy_poll ==
        nullptr) { /* polling would use up a quota, and then all threads wait */
        config->busy_poll = config->server.cpu_quota != 0 ? "0" : "adaptive";
    }
    int ret = rf_busy_poll_parse(config->busy_poll, &config->server.busy_poll_us, err);
    return ret < 0 ? rf_error_prefix(err, ret, "option -busy-poll") : 0;
}

/* The only valid argument is "help". Anything else may be an option without its dash, one with a
 * typographic dash copied from a web page, or the rest of a list. */
static int refuse_argument(const char *argument, struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    rf_text_quote(argument, quoted);
    const char *name = argument;
    while ((unsigned char)*name >= 0x80) {
        name++;
    }
    const size_t size = strcspn(name, "=");
    for (size_t i = 0; i < options->count; i++) {
        if (options->table[i].parent == nullptr && strlen(options->table[i].name) == size &&
            memcmp(options->table[i].name, name, size) == 0) {
            return rf_error_set(err, -EINVAL, "unexpected argument %s (did you mean -%s?)", quoted,
                                options->table[i].name);
        }
    }
    const bool is_address = strpbrk(argument, ".:") != nullptr;
    return rf_error_set(err, -EINVAL, "unexpected argument %s%s", quoted,
                        rf_registry_values->registries != nullptr && is_address
                            ? " (separate the addresses of -registries with commas)"
                            : "");
}

int rf_registry_config_init(struct rf_registry_config *config, int argc, char **argv,
                            struct rf_error *err)
{
    *rf_registry_values = (struct rf_registry_config){.sources.options = options};
    int ret = rf_options_parse(options, argc, argv, &rf_registry_values->sources.arguments, err);
    rf_registry_values->help |= ret == 1 && strcmp(argv[0], "help") == 0;
    const bool only_prints = rf_registry_values->help || rf_registry_values->help_all ||
                             rf_registry_values->version || rf_registry_values->list_metrics;
    if (ret > 0) {
        ret = only_prints ? 0 : refuse_argument(argv[0], err);
    }
    if (ret < 0 || only_prints) {
        rf_config_sources_fini(&rf_registry_values->sources);
        *config = (struct rf_registry_config){.help = rf_registry_values->help,
                                              .help_all = rf_registry_values->help_all,
                                              .version = rf_registry_values->version,
                                              .list_metrics = rf_registry_values->list_metrics};
        return ret;
    }
    ret = rf_config_sources_read(&rf_registry_values->sources, rf_registry_values->path, err);
    *config = *rf_registry_values;
    if (ret < 0) {
        rf_registry_config_fini(config);
        return ret;
    }
    const struct rf_gossip_config *gossip = &config->gossip;
    default_addresses(config);
    set_addr(config);
    set_admin(config);
    config->is_placement_given = config->placement != nullptr;
    if (!config->is_placement_given) {
        config->placement = "v2";
    }
    config->server.cpu_quota = rf_cpu_quota();
    if ((ret = check_ports(config, err)) < 0 ||
        (ret = rf_placement_spec_parse(config->placement, &config->spec, err)) < 0 ||
        (ret = set_busy_poll(config, err)) < 0 ||
        (ret = rf_etcd_options_parse(&config->etcd, err)) < 0 ||
        (ret = check_host_probes(config, err)) < 0 ||
        (ret = rf_gossip_settings_check(&gossip->settings, gossip->profile, err)) < 0 ||
        (ret = set_id(config, err)) < 0 ||
        (ret = rf_security_options_apply(&config->security_options, &config->security,
                                         &config->gossip, err)) < 0 ||
        (ret = rf_kubernetes_options_apply(&config->kubernetes, err)) < 0 ||
        (ret = set_seeds(config, err)) < 0) {
        (void)rf_config_sources_locate(&config->sources, ret, err);
        rf_registry_config_fini(config);
    }
    config->allow_leases |= config->security.tokens != nullptr;
    return ret;
}

void rf_registry_config_fini(struct rf_registry_config *config)
{
    rf_config_sources_fini(&config->sources);
    free(config->addr_text);
    config->addr_text = nullptr;
    free(config->admin_text);
    config->admin_text = nullptr;
    free(config->seeds_text);
    config->seeds_text = nullptr;
    rf_security_options_fini(&config->security_options);
    rf_etcd_options_fini(&config->etcd);
}

static int check_start(const struct rf_registry_config *config, struct rf_error *err)
{
    struct rf_security *security = nullptr;
    int ret =
        rf_security_options_load(&config->security_options, &config->security, &security, err);
    rf_security_release(security);
    if (ret < 0) {
        return ret;
    }
    ret = rf_etcd_options_check_files(&config->etcd, err);
    if (ret < 0) {
        return ret;
    }
    if (config->gossip.keyring_file != nullptr) {
        ret = rf_gossip_keyring_check(config->gossip.keyring_file, err);
        if (ret < 0) {
            return rf_error_prefix(err, ret, "option -keyring-file");
        }
    }
    ret = rf_kubernetes_options_check(&config->kubernetes, err);
    if (ret < 0) {
        return ret;
    }
    return check_label(config->gossip.label, err);
}

int rf_registry_config_check_start(const struct rf_registry_config *config, struct rf_error *err)
{
    const int ret = check_start(config, err);
    return ret < 0 ? rf_config_sources_locate(&config->sources, ret, err) : 0;
}

int rf_registry_config_check_change(const struct rf_registry_config *config,
                                    const struct rf_registry_config *next, struct rf_error *err)
{
    for (size_t i = 0; i < options->count; i++) {
        if ((options->table[i].scope & RF_CONFIG_RELOADABLE) == 0 &&
            strcmp(rf_config_sources_value(&config->sources, i),
                   rf_config_sources_value(&next->sources, i)) != 0) {
            char name[RF_OPTION_NAME_SIZE];
            (void)rf_error_set(err, -EPERM,
                               "option %s has changed: restart the registry, or undo that change",
                               rf_option_display_name(&options->table[i], name));
            return rf_config_sources_locate(&next->sources, -EPERM, err);
        }
    }
    return 0;
}

/* A default that depends on other options, or NULL. May return `text`. */
static const char *derived_default(const struct rf_registry_config *config,
                                   const struct rf_option *option, char text[RF_DURATION_TEXT_SIZE])
{
    for (size_t i = 0; i < RF_GOSSIP_SETTINGS_COUNT; i++) {
        if (option->number == &rf_registry_values->gossip.settings.values[i]) {
            const struct rf_gossip_setting_info *info = &rf_gossip_settings_info[i];
            return rf_setting_format(info, info->defaults[config->gossip.profile], text);
        }
    }
    if (option->text == &rf_registry_values->gossip.name) {
        return config->gossip.name;
    }
    if (option->text == &rf_registry_values->server.addr) {
        return config->server.addr;
    }
    if (option->text == &rf_registry_values->gossip.bind) {
        return config->gossip.bind;
    }
    if (option->text == &rf_registry_values->placement) {
        return config->placement;
    }
    if (option->text == &rf_registry_values->busy_poll) {
        return config->busy_poll;
    }
    if (option->text == &rf_registry_values->etcd.lease_store) {
        return config->etcd.is_store ? "etcd" : "embedded";
    }
    return option->text == &rf_registry_values->admin ? config->admin : nullptr;
}

void rf_registry_config_print(const struct rf_registry_config *config, FILE *stream)
{
    for (size_t i = 0; i < options->count; i++) {
        if ((options->table[i].scope & RF_CONFIG_SOURCES_NO_FILE) == 0 &&
            options->table[i].type != RF_OPTION_NESTED) {
            char text[RF_DURATION_TEXT_SIZE];
            rf_config_sources_print(&config->sources, i,
                                    derived_default(config, &options->table[i], text), stream);
        }
    }
}

int rf_registry_config_advertised(const struct rf_registry_config *config, uint16_t port,
                                  char ret_text[RF_REGISTRY_ADDRESS_SIZE], struct rf_error *err)
{
    struct rf_host_port host_port;
    const char *text = config->advertise != nullptr ? config->advertise : config->server.addr;
    int ret = rf_host_port_parse_bind(text, port, &host_port, err);
    if (ret < 0) {
        return ret;
    }
    if (host_port.port == 0) {
        host_port.port = port;
    }
    bool is_ipv6 = strchr(host_port.host, ':') != nullptr;
    if (strlen(host_port.host) > RF_NAME_SIZE_MAX - strlen("[]:65535")) {
        return rf_error_set(err, -EINVAL, "address to advertise: host of %zu bytes, allowed %zu",
                            strlen(host_port.host), RF_NAME_SIZE_MAX - strlen("[]:65535"));
    }
    snprintf(ret_text, RF_REGISTRY_ADDRESS_SIZE, is_ipv6 ? "[%s]:%u" : "%s:%u", host_port.host,
             host_port.port);
    return 0;
}
