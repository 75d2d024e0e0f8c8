/* SPDX-License-Identifier: MIT */
#include "tools/registry/config.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/value/entries.h"
#include "core/value/member.h"
#include "gossip/base/key.h"
#include "net/server/dns/sockets.h"
#include "tools/common/options.h"

enum {
    CLIENT_PORT = 9800,
    MIB_MAX = 1024 * 1024,             /* 1 TiB: more is a slip of the hand */
    TIMEOUT_MS_MAX = 24 * 3600 * 1000, /* a day */
    ID_HOST_SIZE_MAX =
        RF_GOSSIP_OWN_NAME_SIZE_MAX - sizeof("-4294967295"), /* port or pid follows */
};

/* What the table below writes to; a configuration is a copy of it. */
static struct rf_registry_config values;
static const char *removed; /* the value of an option that is no more */

/* By their values, since a row of the table stores the index. */
static const char *const io_choices[] = {
    [RF_IO_AUTO] = "auto", [RF_IO_URING] = "uring", [RF_IO_EPOLL] = "epoll", NULL};
static const char *const log_level_choices[] = {[RF_LOG_ERROR] = "error",
                                                [RF_LOG_WARN] = "warn",
                                                [RF_LOG_INFO] = "info",
                                                [RF_LOG_DEBUG] = "debug",
                                                NULL};

/* What --help says: the options that people need, then by what they are about. */
enum {
    HELP_FIRST = 1 << 0,
    HELP_ENCRYPTION = 1 << 1,
    HELP_KEYS = 1 << 2,
    HELP_CLIENTS = 1 << 3,
    HELP_OPERATION = 1 << 4,
    HELP_TIMING = 1 << 5,
    HELP_NONE = 1 << 6, /* another name of an option above, or an option that is no more */
};

enum { RELOADABLE = 1 << 27 }; /* in the scope of an option that SIGHUP takes over */

static const struct {
    uint32_t scope;
    const char *title;
} help_groups[] = {
    {HELP_FIRST, "Most used"},
    {HELP_ENCRYPTION, "Who may join"},
    {HELP_KEYS, "Keys"},
    {HELP_CLIENTS, "Clients"},
    {HELP_OPERATION, "Operation"},
    {HELP_TIMING, "Timing of gossip (rarely needed; the same on all members)"},
};

/* Old command lines and unit files may still have it, and are told more than that it is unknown. */
#define REMOVED(option)                                                                       \
    {                                                                                         \
        .name = option, .type = RF_OPTION_TEXT, .scope = HELP_NONE | RF_SOURCES_COMMAND_ONLY, \
        .text = &removed                                                                      \
    }

/* A row of the table of gossip's settings as an option. */
#define SETTING(kind, name, option, lan, wan, local, least, most, meaning) \
    {option,                                                               \
     RF_SETTING_VALUE_##kind,                                              \
     RF_SETTING_HELP(lan, wan, local, meaning),                            \
     RF_OPTION_NUMBER,                                                     \
     .scope = HELP_TIMING,                                                 \
     .min = least,                                                         \
     .max = most,                                                          \
     .number = &values.gossip.settings.values[RF_SETTING_##name],          \
     .is_given = &values.gossip.settings.is_set[RF_SETTING_##name]},

static const struct rf_option table[] = {
    {.name = "registries",
     .value_name = "HOST:PORT,...",
     .help = "Join the registries at these addresses. Default: start a new cluster.",
     .type = RF_OPTION_HOST_PORTS,
     .port_default = RF_GOSSIP_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .may_be_empty = true,
     .text = &values.registries},
    {.name = "data-dir",
     .value_name = "DIR",
     .help = "Remember the cluster in this folder, to find it again after a restart.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_FIRST,
     .text = &values.data_dir},
    {.name = "keyring-file",
     .value_name = "FILE",
     .help = "Encrypt gossip with the keys in this file; registry(1) shows an example.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_FIRST,
     .text = &values.gossip.keyring_file},
    {.name = "addr",
     .value_name = "HOST:PORT",
     .help = "Clients connect here.",
     .type = RF_OPTION_BIND,
     .port_default = CLIENT_PORT,
     .scope = HELP_FIRST,
     .default_value = ":9800",
     .text = &values.server.addr},
    {.name = "bind",
     .value_name = "HOST:PORT",
     .help = "Registries and services find each other here by gossip, UDP and TCP.",
     .type = RF_OPTION_BIND,
     .port_default = RF_GOSSIP_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .default_value = ":7370",
     .may_be_empty = true,
     .text = &values.gossip.bind},
    {.name = "advertise",
     .value_name = "HOST:PORT",
     .help = "Where clients reach this registry, if not at -addr: NAT, containers.",
     .type = RF_OPTION_BIND,
     .port_default = CLIENT_PORT,
     .scope = HELP_FIRST,
     .may_be_empty = true,
     .text = &values.advertise},
    {.name = "bind-advertise",
     .value_name = "HOST:PORT",
     .help = "Where other members reach this registry, if not at -bind.",
     .type = RF_OPTION_BIND,
     .port_default = RF_GOSSIP_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .may_be_empty = true,
     .text = &values.gossip.advertise},
    {.name = "id",
     .value_name = "NAME",
     .help = "Unique name. Default: the name of the host and the gossip port.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_FIRST,
     .text = &values.gossip.name},
    {.name = "encrypt",
     .value_name = "KEY",
     .help = "Encrypt gossip with this key, base64 of 16, 24 or 32 bytes. Other users of this "
             "machine can read it in the list of processes: -keyring-file is safer.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ENCRYPTION,
     .is_secret = true,
     .text = &values.encrypt},
    {.name = "label",
     .value_name = "NAME",
     .help = "Name of the cluster. Members with another label, or without one, are ignored; Serf "
             "agents have none.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ENCRYPTION,
     .text = &values.gossip.label},
    {.name = "insecure-gossip",
     .help = "Do not warn that gossip is not encrypted.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_ENCRYPTION,
     .flag = &values.insecure_gossip},
    {.name = "placement",
     .value_name = "RULE",
     .help = "How keys are given to members that name no rule: v1, crc32 to answer like the Go "
             "registry that this one replaces, nginx, ketama, ring_hash or haproxy. All registries "
             "need the same rule.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_KEYS,
     .default_value = "v1",
     .text = &values.placement},
    {.name = "dns",
     .value_name = "HOST:PORT",
     .help = "Answer DNS here, UDP and TCP: GROUP.regfast and KEY.GROUP.regfast. Default: no DNS.",
     .type = RF_OPTION_BIND,
     .port_default = RF_DNS_PORT_DEFAULT,
     .scope = HELP_CLIENTS,
     .text = &values.dns},
    {.name = "connections",
     .value_name = "N",
     .help = "Clients that may be connected at the same time. More are refused.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS | RELOADABLE,
     .min = 1,
     .max = RF_CONNECTIONS_MAX,
     .default_value = "65536",
     .number32 = &values.server.connections_max},
    {.name = "idle-timeout-ms",
     .value_name = "MS",
     .help = "Close a client that sends nothing for this long; 0: never.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS,
     .max = TIMEOUT_MS_MAX,
     .default_value = "0",
     .number32 = &values.server.idle_timeout_ms},
    {.name = "stall-timeout-ms",
     .value_name = "MS",
     .help = "Close a client that reads nothing for this long although replies wait for it.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS,
     .min = 1,
     .max = TIMEOUT_MS_MAX,
     .default_value = "10000",
     .number32 = &values.server.stall_timeout_ms},
    {.name = "first-bytes-timeout-ms",
     .value_name = "MS",
     .help = "Close a new connection if after this time its protocol is not known yet.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS,
     .min = 1,
     .max = TIMEOUT_MS_MAX,
     .default_value = "30000",
     .number32 = &values.server.detect_timeout_ms},
    {.name = "buffers-mib",
     .value_name = "MIB",
     .help = "Memory for requests and replies of slow clients, all together; a client that needs "
             "more is closed. Each worker may use at least 8.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS,
     .min = 1,
     .max = MIB_MAX,
     .default_value = "1024",
     .number = &values.buffers_mib},
    {.name = "http-write",
     .help = "Let programs register by HTTP. Anyone who reaches -addr can then add members, and "
             "change those that were added so.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_CLIENTS,
     .flag = &values.http_write},
    {.name = "http-hosts",
     .value_name = "NAME,...",
     .help = "Host names of this registry that a URL may have for -http-write. IP addresses, "
             "localhost and -advertise are always allowed.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_CLIENTS,
     .may_be_empty = true,
     .text = &values.http_hosts},
    {.name = "workers",
     .value_name = "N",
     .help = "Threads that serve clients; 0: one for each core that this process may use.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS,
     .max = RF_WORKERS_MAX,
     .default_value = "0",
     .number32 = &values.server.workers},
    {.name = "io",
     .value_name = "ENGINE",
     .help = "How to serve clients: uring, epoll, or auto, which is io_uring if the system has and "
             "allows it.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_CLIENTS,
     .choices = io_choices,
     .default_value = "auto",
     .number32 = &values.server.io},
    {.name = "busy-poll",
     .value_name = "USEC",
     .help = "How long a worker polls for the next request before it sleeps: microseconds, 0 for "
             "never, or adaptive, which polls only while requests come quickly. Polling answers "
             "faster and takes a whole core.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_CLIENTS | RELOADABLE,
     .default_value = "adaptive",
     .text = &values.busy_poll},
    {.name = "config",
     .value_name = "FILE",
     .help = "Read options from this file, as lines NAME = VALUE; none: from no file. Variables "
             "like REGFAST_LOG_LEVEL override it, and the command line overrides both. "
             "Default: " RF_SOURCES_PATH_DEFAULT ", if it exists.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_OPERATION | RF_SOURCES_COMMAND_ONLY,
     .text = &values.path},
    {.name = "check-config",
     .help = "Check all options and the keyring file, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_SOURCES_COMMAND_ONLY,
     .flag = &values.check_config},
    {.name = "print-config",
     .help = "Print the value of each option and where it comes from, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_SOURCES_COMMAND_ONLY,
     .flag = &values.print_config},
    {.name = "admin",
     .value_name = "PATH",
     .help = "Socket for regfast -admin; it can change the cluster, and only this user may open "
             "it. Default: admin.sock in -data-dir. Without -data-dir there is none.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_OPERATION | RF_SOURCES_NO_VARIABLE, /* REGFAST_ADMIN is for regfast */
     .text = &values.admin},
    {.name = "log-level",
     .value_name = "LEVEL",
     .help = "How much to log on standard error: error, warn, info or debug.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_OPERATION | RELOADABLE,
     .choices = log_level_choices,
     .default_value = "info",
     .number32 = &values.log_level},
    {.name = "list-metrics",
     .help = "Print all metrics with their descriptions, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_SOURCES_COMMAND_ONLY,
     .flag = &values.list_metrics},
    {.name = "version",
     .help = "Print the version and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_SOURCES_COMMAND_ONLY,
     .flag = &values.version},
    {.name = "help",
     .help = "Print the most used options and examples, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_SOURCES_COMMAND_ONLY,
     .flag = &values.help},
    {.name = "h",
     .type = RF_OPTION_FLAG,
     .scope = HELP_NONE | RF_SOURCES_COMMAND_ONLY,
     .flag = &values.help},
    {.name = "help-all",
     .help = "Print this text and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_SOURCES_COMMAND_ONLY,
     .flag = &values.help_all},
    {.name = "profile",
     .value_name = "PROFILE",
     .help = "Sets all options below: lan for one site, wan for several sites, local for one "
             "machine.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_TIMING,
     .choices = rf_gossip_profile_names,
     .default_value = "lan",
     .number32 = &values.gossip.profile},
    REMOVED("flap-hold"),
    REMOVED("protect"),
    REMOVED("protect-min"),
    RF_GOSSIP_SETTINGS(SETTING)};

static const struct rf_options options = {table, sizeof(table) / sizeof(table[0])};

/* Only characters that every Serf peer accepts, also one that validates names. */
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
    /* Several on one machine differ by their port; one that takes any port, by its process. */
    struct rf_host_port host_port;
    unsigned number = (unsigned)getpid();
    if (rf_host_port_parse_bind(bind, RF_GOSSIP_PORT_DEFAULT, &host_port, NULL) == 0 &&
        host_port.port != 0) {
        number = host_port.port;
    }
    (void)snprintf(ret_id + used, RF_GOSSIP_OWN_NAME_SIZE_MAX + 1 - used, "-%u", number);
}

static int set_id(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->gossip.name == NULL) {
        default_id(config->gossip.bind, config->id);
        config->gossip.name = config->id;
    }
    int code = rf_gossip_name_check(config->gossip.name, err);
    return code < 0 ? rf_error_prefix(err, code, "option -id") : 0;
}

static int check_label(const char *label, struct rf_error *err)
{
    if (label != NULL && strlen(label) > RF_GOSSIP_LABEL_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "option -label: label of %zu bytes, allowed 0..%d",
                            strlen(label), RF_GOSSIP_LABEL_SIZE_MAX);
    }
    return 0;
}

static int set_key(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->encrypt == NULL) {
        return 0;
    }
    if (config->gossip.keyring_file != NULL) {
        return rf_error_set(err, -EINVAL,
                            "options -encrypt and -keyring-file: only one of them, the file has "
                            "all keys");
    }
    int size = rf_key_parse(config->encrypt, strlen(config->encrypt), config->key_bytes, err);
    if (size < 0) {
        return rf_error_prefix(err, size, "option -encrypt");
    }
    config->key = (struct rf_gossip_key){config->key_bytes, (size_t)size};
    config->gossip.keys = &config->key;
    config->gossip.keys_count = 1;
    return 0;
}

static int set_seeds(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->registries == NULL) {
        return 0;
    }
    config->seeds_text = strdup(config->registries);
    if (config->seeds_text == NULL) {
        return rf_error_set(err, -ENOMEM, "option -registries: out of memory");
    }
    int count = rf_entries_split(config->seeds_text, RF_GOSSIP_SEEDS_MAX, config->seeds, err);
    if (count < 0) {
        return rf_error_prefix(err, count, "option -registries");
    }
    config->gossip.seeds = config->seeds;
    config->gossip.seeds_count = (size_t)count;
    return 0;
}

/* That it can be parsed with a default port the table has seen. */
static int set_addr(struct rf_registry_config *config, struct rf_error *err)
{
    struct rf_host_port host_port;
    if (rf_host_port_parse_bind(config->server.addr, 0, &host_port, NULL) == 0) {
        return 0;
    }
    if (asprintf(&config->addr_text, "%s:%d", config->server.addr, CLIENT_PORT) < 0) {
        config->addr_text = NULL;
        return rf_error_set(err, -ENOMEM, "option -addr: out of memory");
    }
    config->server.addr = config->addr_text;
    return 0;
}

/* Whether a socket for `host` takes those for `other` too. [::] has both kinds of addresses. */
static bool covers(const char *host, const char *other)
{
    return strcmp(host, other) == 0 ||
           (rf_host_is_any(host) && (strchr(host, ':') != NULL || strchr(other, ':') == NULL));
}

/* Without this the error would be that the port is in use, and not by whom. */
static int check_ports(const struct rf_registry_config *config, struct rf_error *err)
{
    struct rf_host_port bind;
    struct rf_host_port addr;
    int ret = rf_host_port_parse_bind(config->gossip.bind, RF_GOSSIP_PORT_DEFAULT, &bind, err);
    if (ret == 0) {
        ret = rf_host_port_parse_bind(config->server.addr, CLIENT_PORT, &addr, err);
    }
    if (ret == 0 && bind.port == addr.port && bind.port != 0 &&
        (covers(bind.host, addr.host) || covers(addr.host, bind.host))) {
        return rf_error_set(err, -EINVAL,
                            "-bind and -addr both have port %u: gossip and clients need a port "
                            "each, by default %d and %d",
                            bind.port, RF_GOSSIP_PORT_DEFAULT, CLIENT_PORT);
    }
    return ret;
}

/* Where the admin socket is unless it is said. */
static int set_admin(struct rf_registry_config *config, struct rf_error *err)
{
    if (config->admin != NULL || config->data_dir == NULL) {
        return 0;
    }
    if (asprintf(&config->admin_text, "%s/admin.sock", config->data_dir) < 0) {
        config->admin_text = NULL;
        return rf_error_set(err, -ENOMEM, "option -data-dir: out of memory");
    }
    config->admin = config->admin_text;
    return 0;
}

static int set_limits(struct rf_registry_config *config, struct rf_error *err)
{
    config->server.buffers_size_max = config->buffers_mib << 20;
    int ret = rf_busy_poll_parse(config->busy_poll, &config->server.busy_poll_us, err);
    return ret < 0 ? rf_error_prefix(err, ret, "option -busy-poll") : 0;
}

/* There is no argument but "help". This may be an option without its dash, or with the long dash
 * that web pages make of it, or the rest of a list. */
static int refuse_argument(const char *argument, struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    rf_text_quote(argument, quoted);
    const char *name = argument;
    while ((unsigned char)*name >= 0x80) {
        name++;
    }
    const size_t size = strcspn(name, "=");
    for (size_t i = 0; i < options.count; i++) {
        if (strlen(table[i].name) == size && memcmp(table[i].name, name, size) == 0) {
            return rf_error_set(err, -EINVAL, "unexpected argument %s (did you mean -%s?)", quoted,
                                table[i].name);
        }
    }
    const bool is_address = strpbrk(argument, ".:") != NULL;
    return rf_error_set(err, -EINVAL, "unexpected argument %s%s", quoted,
                        values.registries != NULL && is_address
                            ? " (addresses of -registries have a comma between them)"
                            : "");
}

int rf_registry_config_init(struct rf_registry_config *config, int argc, char **argv,
                            struct rf_error *err)
{
    values = (struct rf_registry_config){.sources.options = &options};
    removed = NULL;
    int ret = rf_options_parse_texts(&options, argc, argv, values.sources.arguments, err);
    if (ret < 0) {
        return ret;
    }
    *config = values;
    config->help = values.help || (ret == 1 && strcmp(argv[0], "help") == 0);
    if (config->help || config->help_all || config->version || config->list_metrics) {
        return 0;
    }
    if (ret > 0) {
        return refuse_argument(argv[0], err);
    }
    if (removed != NULL) {
        return rf_error_set(err, -EINVAL,
                            "options -flap-hold, -protect and -protect-min are no more: a member "
                            "has keys as long as it is alive; remove them");
    }
    ret = rf_sources_read(&values.sources, values.path, err);
    *config = values;
    if (ret < 0) {
        rf_registry_config_fini(config);
        return ret;
    }
    const struct rf_gossip_config *gossip = &config->gossip;
    if ((ret = set_addr(config, err)) < 0 || (ret = check_ports(config, err)) < 0 ||
        (ret = rf_placement_spec_parse(config->placement, &config->spec, err)) < 0 ||
        (ret = set_limits(config, err)) < 0 ||
        (ret = rf_gossip_settings_check(&gossip->settings, gossip->profile, err)) < 0 ||
        (ret = set_admin(config, err)) < 0 || (ret = set_id(config, err)) < 0 ||
        (ret = set_key(config, err)) < 0 || (ret = set_seeds(config, err)) < 0) {
        (void)rf_sources_locate(&config->sources, ret, err);
        rf_registry_config_fini(config);
    }
    return ret;
}

void rf_registry_config_fini(struct rf_registry_config *config)
{
    rf_sources_fini(&config->sources);
    free(config->addr_text);
    config->addr_text = NULL;
    free(config->admin_text);
    config->admin_text = NULL;
    free(config->seeds_text);
    config->seeds_text = NULL;
}

int rf_registry_config_check_start(const struct rf_registry_config *config, struct rf_error *err)
{
    const char *path = config->gossip.keyring_file;
    int ret = path != NULL ? rf_gossip_keyring_check(path, err) : 0;
    if (ret < 0) {
        (void)rf_error_prefix(err, ret, "option -keyring-file");
    } else {
        ret = check_label(config->gossip.label, err);
    }
    return ret < 0 ? rf_sources_locate(&config->sources, ret, err) : 0;
}

int rf_registry_config_check_change(const struct rf_registry_config *config,
                                    const struct rf_registry_config *next, struct rf_error *err)
{
    for (size_t i = 0; i < options.count; i++) {
        if ((table[i].scope & RELOADABLE) == 0 &&
            strcmp(rf_sources_value(&config->sources, i), rf_sources_value(&next->sources, i)) !=
                0) {
            (void)rf_error_set(err, -EPERM,
                               "option -%s has changed: restart the registry, or undo that change",
                               table[i].name);
            return rf_sources_locate(&next->sources, -EPERM, err);
        }
    }
    return 0;
}

#define SETTING_DEFAULTS(kind, name, option, lan, wan, local, least, most, meaning) \
    {[RF_GOSSIP_LAN] = #lan, [RF_GOSSIP_WAN] = #wan, [RF_GOSSIP_LOCAL] = #local},

/* A default that depends on other options, or NULL. */
static const char *derived_default(const struct rf_registry_config *config,
                                   const struct rf_option *option)
{
    static const char *const of_profile[][3] = {RF_GOSSIP_SETTINGS(SETTING_DEFAULTS)};
    for (size_t i = 0; i < sizeof(of_profile) / sizeof(of_profile[0]); i++) {
        if (option->number == &values.gossip.settings.values[i]) {
            return of_profile[i][config->gossip.profile];
        }
    }
    if (option->text == &values.gossip.name) {
        return config->gossip.name;
    }
    return option->text == &values.admin ? config->admin : NULL;
}

void rf_registry_config_print(const struct rf_registry_config *config, FILE *stream)
{
    for (size_t i = 0; i < options.count; i++) {
        if ((table[i].scope & RF_SOURCES_NO_FILE) == 0) {
            rf_sources_print(&config->sources, i, derived_default(config, &table[i]), stream);
        }
    }
}

static const char usage[] =
    "usage: registry [OPTION]...\n\n"
    "Knows which services run. Clients ask it which of them has a key, for example\n"
    "a user's name.\n";

void rf_registry_config_print_help(FILE *stream)
{
    (void)fprintf(stream, "%s\nOptions:\n", usage); /* main looks at the stream's error flag */
    rf_options_print(&options, HELP_FIRST, stream);
    fputs("\nExamples:\n"
          "  Try it on this machine:\n"
          "    registry -addr 127.0.0.1 -bind 127.0.0.1\n\n"
          "  A cluster of three, encrypted; the same command on each machine:\n"
          "    registry -registries 10.0.0.1,10.0.0.2,10.0.0.3 \\\n"
          "        -data-dir /var/lib/registry -keyring-file /etc/registry.keys\n\n"
          "  In a container that publishes its ports at the address 10.0.0.4:\n"
          "    registry -registries 10.0.0.1 \\\n"
          "        -advertise 10.0.0.4:9800 -bind-advertise 10.0.0.4:7370\n\n"
          "registry --help-all has all options, registry(1) the manual.\n",
          stream);
}

void rf_registry_config_print_help_all(FILE *stream)
{
    (void)fputs(usage, stream);
    for (size_t i = 0; i < sizeof(help_groups) / sizeof(help_groups[0]); i++) {
        (void)fprintf(stream, "\n%s:\n", help_groups[i].title);
        rf_options_print(&options, help_groups[i].scope, stream);
    }
    fputs("\nAn option has one dash or two. Its value follows after a space or '='.\n\n"
          "SIGTERM or SIGINT (Ctrl-C): leave the cluster, answer open requests, and exit.\n"
          "A second one: exit at once. SIGHUP: read -config and -keyring-file again.\n\n"
          "Exit codes: 0 stopped; 1 cannot start, or another node has this name; 2 wrong\n"
          "usage.\n",
          stream);
}

int rf_registry_config_advertised(const struct rf_registry_config *config, uint16_t port,
                                  char ret_text[RF_REGISTRY_ADDRESS_SIZE], struct rf_error *err)
{
    struct rf_host_port host_port;
    const char *text = config->advertise != NULL ? config->advertise : config->server.addr;
    int ret = rf_host_port_parse_bind(text, port, &host_port, err);
    if (ret < 0) {
        return ret;
    }
    if (host_port.port == 0) {
        host_port.port = port;
    }
    bool is_ipv6 = strchr(host_port.host, ':') != NULL;
    if (strlen(host_port.host) > RF_NAME_SIZE_MAX - strlen("[]:65535")) {
        return rf_error_set(err, -EINVAL, "address to advertise: host of %zu bytes, allowed %zu",
                            strlen(host_port.host), RF_NAME_SIZE_MAX - strlen("[]:65535"));
    }
    (void)snprintf(ret_text, RF_REGISTRY_ADDRESS_SIZE, is_ipv6 ? "[%s]:%u" : "%s:%u",
                   host_port.host, host_port.port);
    return 0;
}
