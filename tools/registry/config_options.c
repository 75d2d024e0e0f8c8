/* SPDX-License-Identifier: MIT */
#include "tools/registry/config_options.h"

#include "core/base/countof.h"
#include "core/lease/leases.h"
#include "core/security/secure_dir.h"
#include "net/server/dns/sockets.h"

constexpr int TIMEOUT_MS_MAX = 24 * 3600 * 1000; /* a day */

static struct rf_registry_config values;
static char setting_help[RF_GOSSIP_SETTINGS_COUNT][512]; /* filled before it is printed */

/* Indexed by enum value, because the parser stores the index. */
static const char *const io_choices[] = {
    [RF_IO_AUTO] = "auto", [RF_IO_URING] = "uring", [RF_IO_EPOLL] = "epoll", nullptr};
static const char *const log_level_choices[] = {[RF_LOG_ERROR] = "error",
                                                [RF_LOG_WARN] = "warn",
                                                [RF_LOG_INFO] = "info",
                                                [RF_LOG_DEBUG] = "debug",
                                                nullptr};

static const char *const plaintext_choices[] = {"refuse", "allow", nullptr};
static const char *const family_choices[] = {"ipv4", "ipv6", nullptr};
static const char *const lease_store_choices[] = {"embedded", "etcd", nullptr};

/* Sections of -help-all. -help shows only the first. */
constexpr int HELP_FIRST = 1 << 0;
constexpr int HELP_ENCRYPTION = 1 << 1;
constexpr int HELP_KEYS = 1 << 2;
constexpr int HELP_CLIENTS = 1 << 3;
constexpr int HELP_OPERATION = 1 << 4;
constexpr int HELP_TIMING = 1 << 5;
constexpr int HELP_GOSSIP_OPTIONS = 1 << 6;
constexpr int HELP_TLS = 1 << 7;
constexpr int HELP_ETCD = 1 << 8;
constexpr int HELP_KUBERNETES = 1 << 9;

static const struct {
    uint32_t scope;
    const char *title;
} help_groups[] = {
    {HELP_FIRST, "Common options"},
    {HELP_TLS, "TLS and tokens"},
    {HELP_ENCRYPTION, "Gossip security"},
    {HELP_KEYS, "Placement"},
    {HELP_CLIENTS, "Clients"},
    {HELP_ETCD, "etcd"},
    {HELP_KUBERNETES, "Kubernetes"},
    {HELP_OPERATION, "Operation"},
    {HELP_TIMING, "Gossip timing"},
    {HELP_GOSSIP_OPTIONS, "Gossip options"},
};

/* Gossip settings are values of -gossip-option. */
#define SETTING_TYPE_NS "DURATION", .type = RF_OPTION_DURATION
#define SETTING_TYPE_NUMBER "N", .type = RF_OPTION_NUMBER
#define SETTING(kind, id, option, lan, wan, local, least, most, meaning) \
    {.name = option,                                                     \
     .value_name = SETTING_TYPE_##kind,                                  \
     .help = setting_help[RF_SETTING_##id],                              \
     .parent = "gossip-option",                                          \
     .scope = HELP_GOSSIP_OPTIONS,                                       \
     .min = least,                                                       \
     .max = most,                                                        \
     .number = &values.gossip.settings.values[RF_SETTING_##id],          \
     .is_given = &values.gossip.settings.is_set[RF_SETTING_##id]},

static const struct rf_option table[] = {
    {.name = "registries",
     .short_name = "s",
     .value_name = "HOST:PORT,...",
     .help = "Join the cluster through these registries, by gossip or client address. A host "
             "without a port means the default ports. The list may include this registry. May be "
             "repeated. Default: REGFAST_REGISTRIES, or else start a new cluster.",
     .type = RF_OPTION_HOST_PORTS,
     .port_default = RF_GOSSIP_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .may_be_empty = true,
     .text = &values.registries},
    {.name = "data-dir",
     .value_name = "DIR",
     .help = "Directory for the admin socket, and for the members, drains and cluster size, which "
             "are used after a restart. Each registry needs its own. Created if its parent exists.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_FIRST,
     .text = &values.data_dir},
    {.name = "secure-dir",
     .value_name = "DIR",
     .help = "Turn on TLS, tokens and gossip encryption with the files in this directory, which "
             "regfast secure init creates. SIGHUP reloads them.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_FIRST | RF_CONFIG_SOURCES_SECURITY,
     .text = &values.security_options.secure_dir},
    {.name = "tls-cert",
     .value_name = "FILE",
     .help = "Serve TLS on -addr with this certificate chain, in PEM format. It is reloaded when "
             "it changes. Default: " RF_SECURE_CERT " in -secure-dir.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_TLS | RF_CONFIG_SOURCES_SECURITY,
     .text = &values.security.tls.cert},
    {.name = "tls-key",
     .value_name = "FILE",
     .help = "Private key of -tls-cert, in PEM format and without a passphrase. It is reloaded "
             "when it changes. Default: " RF_SECURE_KEY " in -secure-dir.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_TLS | RF_CONFIG_SOURCES_SECURITY,
     .text = &values.security.tls.key},
    {.name = "plaintext",
     .value_name = "MODE",
     .help = "What a registry with TLS does with plaintext clients: refuse all requests except "
             "health checks, or allow them during a migration. SIGHUP reloads it.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_TLS | RF_CONFIG_RELOADABLE | RF_CONFIG_SOURCES_SECURITY,
     .choices = plaintext_choices,
     .default_value = "refuse",
     .text = &values.security_options.plaintext},
    {.name = "tokens-file",
     .value_name = "FILE",
     .help = "Require the tokens in this file, and allow registration by lease as it grants. Needs "
             "a gossip key. SIGHUP reloads it. Default: " RF_SECURE_TOKENS " in -secure-dir.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_TLS | RF_CONFIG_SOURCES_SECURITY,
     .text = &values.security.tokens},
    {.name = "keyring-file",
     .value_name = "FILE",
     .help = "Encrypt gossip with the keys in this file, a JSON array of base64 keys. SIGHUP "
             "reloads it. The first key encrypts, and all decrypt. The mode must be 0600. "
             "Default: " RF_SECURE_KEYRING " in -secure-dir.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ENCRYPTION | RF_CONFIG_SOURCES_SECURITY,
     .text = &values.gossip.keyring_file},
    {.name = "addr",
     .value_name = "HOST:PORT",
     .help = "Listen address for clients: binary protocol, HTTP and gRPC. Default: :9800, but "
             "127.0.0.1:9800 if none of -addr, -bind, -advertise, -bind-advertise, -registries and "
             "-secure-dir is given.",
     .type = RF_OPTION_BIND,
     .port_default = RF_REGISTRY_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .text = &values.server.addr},
    {.name = "bind",
     .value_name = "HOST:PORT",
     .help = "Listen address for gossip, UDP and TCP. Default: :7370, but 127.0.0.1:7370 if none "
             "of those options is given.",
     .type = RF_OPTION_BIND,
     .port_default = RF_GOSSIP_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .may_be_empty = true,
     .text = &values.gossip.bind},
    {.name = "advertise",
     .value_name = "HOST:PORT",
     .help =
         "Client address to advertise if it differs from -addr, as behind NAT or in a container.",
     .type = RF_OPTION_BIND,
     .port_default = RF_REGISTRY_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .may_be_empty = true,
     .text = &values.advertise},
    {.name = "bind-advertise",
     .value_name = "HOST:PORT",
     .help = "Gossip address to advertise if it differs from -bind.",
     .type = RF_OPTION_BIND,
     .port_default = RF_GOSSIP_PORT_DEFAULT,
     .scope = HELP_FIRST,
     .may_be_empty = true,
     .text = &values.gossip.advertise},
    {.name = "id",
     .value_name = "NAME",
     .help = "Node name, unique in the cluster. Default: the host name and the gossip port.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_FIRST,
     .text = &values.gossip.name},
    {.name = "gossip-encryption",
     .value_name = "STEP",
     .help = "Turns on encryption in a running cluster: accept sends plaintext and accepts both, "
             "send encrypts and accepts both, require refuses plaintext. Finish each step on all "
             "nodes before the next. SIGHUP reloads it.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_ENCRYPTION | RF_CONFIG_RELOADABLE | RF_CONFIG_SOURCES_SECURITY,
     .choices = rf_encryption_names,
     .default_value = "require",
     .number32 = &values.gossip.encryption},
    {.name = "label",
     .value_name = "NAME",
     .help = "Cluster label. Gossip with a different label or with none is ignored. Serf agents "
             "send no label.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ENCRYPTION,
     .text = &values.gossip.label},
    {.name = "placement",
     .value_name = "PLACEMENT",
     .help = "Placement for members that do not specify one: v2, crc32 (the Go registry's), nginx, "
             "ketama, ring_hash or haproxy. Must be the same on all registries. Default: v2, but a "
             "new registry exits if the cluster that it joins has another one.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_KEYS,
     .text = &values.placement},
    {.name = "dns",
     .value_name = "HOST:PORT",
     .help = "Listen address for DNS, UDP and TCP; the default port is 8600. Serves GROUP.regfast "
             "and KEY.GROUP.regfast. "
             "Default: DNS is off.",
     .type = RF_OPTION_BIND,
     .port_default = RF_DNS_PORT_DEFAULT,
     .scope = HELP_CLIENTS,
     .text = &values.dns},
    {.name = "dns-max-records",
     .value_name = "N",
     .help = "Maximum number of A, AAAA or SRV records in the answer for a group, for resolvers "
             "that fail on large answers. 0 sends all that fit.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS,
     .max = UINT16_MAX,
     .default_value = "0",
     .number32 = &values.dns_records_max},
    {.name = "max-ring-memory",
     .value_name = "SIZE",
     .help = "Memory for the lookup tables of all groups, such as 512MiB or 2GiB. A table takes up "
             "to 13 bytes per point. In the placement v2 it only speeds up a busy group. The other "
             "placements need one, so with them use the same value on all registries.",
     .type = RF_OPTION_SIZE,
     .scope = HELP_CLIENTS,
     .min = 1024 * 1024, /* one member of the greatest weight */
     .max = (uint64_t)1024 * 1024 * 1024 * 1024,
     .default_value = "256MiB",
     .number = &values.rings_size_max},
    {.name = "max-connections",
     .value_name = "N",
     .help = "Maximum number of client connections. A further one replaces one without a token, or "
             "an idle one of the address that has the most, or is refused. SIGHUP reloads it.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS | RF_CONFIG_RELOADABLE,
     .min = 1,
     .max = RF_CONNECTIONS_MAX,
     .default_value = "65536",
     .number32 = &values.server.connections_max},
    {.name = "stall-timeout",
     .value_name = "DURATION",
     .help = "Close a connection that leaves its replies unread for this long. Also the time to "
             "complete an HTTP or gRPC request, and a binary one while buffers are short.",
     .type = RF_OPTION_DURATION,
     .scope = HELP_CLIENTS,
     .min = 1,
     .max = TIMEOUT_MS_MAX,
     .default_value = "10s",
     .number32 = &values.server.stall_timeout_ms},
    {.name = "max-buffer-memory",
     .value_name = "SIZE",
     .help = "Total memory for the buffers of slow clients. As it fills, readers are refused or "
             "closed. Each worker gets at least 8 MiB.",
     .type = RF_OPTION_SIZE,
     .scope = HELP_CLIENTS,
     .min = 1024 * 1024,
     .max = (uint64_t)1024 * 1024 * 1024 * 1024,
     .default_value = "1GiB",
     .number = &values.server.buffers_size_max},
    {.name = "hot-key-text",
     .help = "Keep the text of hot keys in memory, and show it in regfast hot, but only on "
             "the admin socket. Keys may be secrets, such as login cookies.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_CLIENTS,
     .flag = &values.keeps_hot_keys},
    {.name = "allow-leases",
     .help = "Allow registration by lease without tokens. Anyone who can reach -addr can then "
             "add, change and remove leased members.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_CLIENTS,
     .flag = &values.allow_leases},
    {.name = "allow-local-checks",
     .help = "Let every client request health checks of loopback and link-local addresses, which "
             "reveals their open ports. Default: only clients on loopback.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_CLIENTS,
     .flag = &values.allow_local_checks},
    {.name = "etcd",
     .value_name = "URL,...",
     .help = "The etcd servers for -lease-store and -etcd-import. Each URL is http://HOST:PORT or "
             "https://HOST:PORT; the default port is 2379.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .text = &values.etcd.urls},
    {.name = "lease-store",
     .value_name = "STORE",
     .help = "Where leases are kept: embedded in the registries, or in etcd, which adds fencing "
             "tokens. -etcd-import requires it; use embedded if the cluster has no -etcd yet. "
             "Changing the store needs a stop of all registries, and loses the leases and their "
             "drains, weights and pins. Default: etcd with -etcd, otherwise embedded.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_ETCD,
     .choices = lease_store_choices,
     .text = &values.etcd.lease_store},
    {.name = "etcd-prefix",
     .value_name = "PREFIX",
     .help = "Store members and leases under PREFIX/. Must be the same on all registries.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .default_value = RF_ETCD_PREFIX_DEFAULT,
     .text = &values.etcd.prefix},
    {.name = "etcd-import",
     .value_name = "FORMAT:PREFIX",
     .help = "Make groups of the services that a framework registers under PREFIX, without writing "
             "there. FORMAT is " RF_ETCD_FORMAT_NAMES ". May be repeated.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .is_repeatable = true,
     .text = &values.etcd.imports_text},
    {.name = "etcd-ca-file",
     .value_name = "FILE",
     .help = "Certificates that verify etcd, in PEM format. Default: the system's.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .text = &values.etcd.ca_file},
    {.name = "etcd-cert-file",
     .value_name = "FILE",
     .help = "Client certificate for etcd, in PEM format. It is read for each connection.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .text = &values.etcd.cert_file},
    {.name = "etcd-key-file",
     .value_name = "FILE",
     .help = "Private key of -etcd-cert-file, in PEM format and without a passphrase.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .text = &values.etcd.key_file},
    {.name = "etcd-user",
     .value_name = "NAME",
     .help = "Authenticate to etcd as this user.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .text = &values.etcd.user},
    {.name = "etcd-password-file",
     .value_name = "FILE",
     .help = "Password of -etcd-user. It is read for each authentication.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_ETCD,
     .text = &values.etcd.password_file},
    {.name = "etcd-allow-plaintext-password",
     .help = "Send etcd's password to http URLs of other hosts too. Anyone on the path can then "
             "read it. Default: only to loopback addresses and localhost.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_ETCD,
     .flag = &values.etcd.allows_plaintext_password},
    {.name = "host-probe-port",
     .value_name = "PORT",
     .help = "Probe the hosts of leased members at this closed TCP port, such as 9, so that the "
             "members of a dead host fail in about 5 s. All registries need it. 0: off.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_OPERATION,
     .max = UINT16_MAX,
     .default_value = "0",
     .number32 = &values.host_probe_port},
    {.name = "cluster-size",
     .value_name = "N",
     .help = "Number of registries from which a majority is counted. It applies to the entire "
             "cluster at each start. 0: the saved size, or else the registries in -registries.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_OPERATION,
     .max = RF_LEASES_SIZE_MAX,
     .default_value = "0",
     .number32 = &values.cluster_size},
    {.name = "http-hosts",
     .value_name = "NAME,...",
     .help =
         "Host names accepted in the Host header of writes, and of reads if -addr is on loopback. "
         "IP addresses, localhost and -advertise are always accepted. Requests with TLS or a token "
         "are not checked.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_CLIENTS,
     .may_be_empty = true,
     .text = &values.server.http_hosts},
    {.name = "workers",
     .value_name = "N",
     .help = "Number of worker threads. 0 means one per available CPU, but no more than the CPU "
             "quota of the cgroup, rounded up.",
     .type = RF_OPTION_NUMBER,
     .scope = HELP_CLIENTS,
     .max = RF_WORKERS_MAX,
     .default_value = "0",
     .number32 = &values.server.workers},
    {.name = "io",
     .value_name = "ENGINE",
     .help = "I/O engine: uring, epoll or auto, which uses io_uring where it is available and "
             "permitted.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_CLIENTS,
     .choices = io_choices,
     .default_value = "auto",
     .number32 = &values.server.io},
    {.name = "busy-poll",
     .value_name = "DURATION",
     .help = "How long a worker polls for the next request before it sleeps: a duration such as "
             "50us, 0 for never, or adaptive to poll only under load. Polling lowers latency but "
             "occupies a CPU. SIGHUP reloads it. Default: adaptive, or 0 under a CPU quota.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_CLIENTS | RF_CONFIG_RELOADABLE,
     .text = &values.busy_poll},
    {.name = "kubernetes",
     .value_name = "URL",
     .help = "Make a group of each Kubernetes Service with the label regfast/group. Give the API "
             "server's URL, or in-cluster in a pod. Plain HTTP is allowed only on loopback, for "
             "kubectl proxy. Default: Kubernetes is not read.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_KUBERNETES,
     .text = &values.kubernetes.server},
    {.name = "kubernetes-namespaces",
     .value_name = "NAME,...",
     .help = "Read only these namespaces, at most 64. A Role in each is then enough. Default: all "
             "namespaces, which needs a ClusterRole.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_KUBERNETES,
     .text = &values.kubernetes.namespaces_text},
    {.name = "kubernetes-token-file",
     .value_name = "FILE",
     .help = "Bearer token for the API server. It is read before each request. Default: the "
             "service account's with in-cluster, otherwise none.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_KUBERNETES,
     .text = &values.kubernetes.token_file},
    {.name = "kubernetes-ca-file",
     .value_name = "FILE",
     .help = "Certificates that verify the API server, in PEM format. Default: the cluster's with "
             "in-cluster, otherwise the system's.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_KUBERNETES,
     .text = &values.kubernetes.ca_file},
    {.name = "kubernetes-family",
     .value_name = "FAMILY",
     .help = "Which addresses of the pods to use: ipv4 or ipv6. Must be the same on all "
             "registries. Default: the cluster's primary family with in-cluster, otherwise ipv4.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_KUBERNETES,
     .choices = family_choices,
     .text = &values.kubernetes.family},
    {.name = "config",
     .value_name = "FILE",
     .help =
         "Configuration file with lines NAME = VALUE, or none. Variables such as REGFAST_LOG_LEVEL "
         "override the file, and the command line overrides both. "
         "Default: " RF_CONFIG_SOURCES_PATH_DEFAULT ", if it exists.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_COMMAND_ONLY,
     .text = &values.path},
    {.name = "check-config",
     .help = "Validate the options and the files that they name, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_COMMAND_ONLY,
     .flag = &values.check_config},
    {.name = "print-config",
     .help = "Print the effective value and the source of each option, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_COMMAND_ONLY,
     .flag = &values.print_config},
    {.name = "admin",
     .value_name = "PATH",
     .help = "Path of the admin socket, which only the user of the registry can open. Default: "
             "admin.sock in -data-dir, or no socket without -data-dir.",
     .type = RF_OPTION_TEXT,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_NO_VARIABLE, /* REGFAST_ADMIN is for regfast */
     .text = &values.admin},
    {.name = "log-level",
     .value_name = "LEVEL",
     .help = "Level of the log on standard error: error, warn, info or debug. SIGHUP reloads it.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_OPERATION | RF_CONFIG_RELOADABLE,
     .choices = log_level_choices,
     .default_value = "info",
     .number32 = &values.log_level},
    {.name = "list-metrics",
     .help = "Print all metrics with their descriptions, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_COMMAND_ONLY,
     .flag = &values.list_metrics},
    {.name = "version",
     .help = "Print the version and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_COMMAND_ONLY,
     .flag = &values.version},
    {.name = "help",
     .short_name = "h",
     .help = "Print the common options and examples, and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_COMMAND_ONLY,
     .flag = &values.help},
    {.name = "help-all",
     .help = "Print all options and exit.",
     .type = RF_OPTION_FLAG,
     .scope = HELP_OPERATION | RF_CONFIG_SOURCES_COMMAND_ONLY,
     .flag = &values.help_all},
    {.name = "profile",
     .value_name = "PROFILE",
     .help = "Timing preset: lan for one site, wan for several sites, local for one host. Use the "
             "same timing on all members.",
     .type = RF_OPTION_CHOICE,
     .scope = HELP_TIMING,
     .choices = rf_gossip_profile_names,
     .default_value = "lan",
     .number32 = &values.gossip.profile},
    {.name = "gossip-option",
     .value_name = "NAME=VALUE",
     .help = "Override one value of the profile; the names follow. May be repeated, or hold "
             "several pairs separated by commas.",
     .type = RF_OPTION_NESTED,
     .scope = HELP_TIMING},
    RF_GOSSIP_SETTINGS(SETTING)};

const struct rf_options rf_registry_options = {table, RF_COUNTOF(table)};
struct rf_registry_config *const rf_registry_values = &values;

static const char usage[] =
    "usage: registry [OPTION]...\n\n"
    "Runs a service registry. It tracks the members of each group by gossip or, with\n"
    "-allow-leases, by leases, and maps keys to members by consistent hashing.\n";

void rf_registry_config_print_help(FILE *stream)
{
    fprintf(stream, "%s\nOptions:\n", usage); /* the caller checks ferror */
    rf_options_print(&rf_registry_options, HELP_FIRST, stream);
    fputs("\nExamples:\n"
          "  A single registry that only this host can reach:\n"
          "    registry\n\n"
          "  A secured cluster of three, with a copy of DIR/registry from\n"
          "  regfast secure init DIR; on each host:\n"
          "    registry -registries 10.0.0.1,10.0.0.2,10.0.0.3 \\\n"
          "        -data-dir /var/lib/regfast -secure-dir /var/lib/regfast/secure\n\n"
          "  In a container whose ports are published at 10.0.0.4:\n"
          "    registry -registries 10.0.0.1 \\\n"
          "        -advertise 10.0.0.4:9800 -bind-advertise 10.0.0.4:7370\n\n"
          "registry -help-all lists all options. See also registry(1).\n",
          stream);
}

static void describe_settings(void)
{
    for (size_t i = 0; i < RF_GOSSIP_SETTINGS_COUNT; i++) {
        const struct rf_gossip_setting_info *info = &rf_gossip_settings_info[i];
        char texts[5][RF_DURATION_TEXT_SIZE];
        snprintf(setting_help[i], sizeof(setting_help[i]),
                 "%s Range: %s to %s. Default: lan %s, wan %s, local %s.", info->help,
                 rf_setting_format(info, info->min, texts[0]),
                 rf_setting_format(info, info->max, texts[1]),
                 rf_setting_format(info, info->defaults[RF_GOSSIP_LAN], texts[2]),
                 rf_setting_format(info, info->defaults[RF_GOSSIP_WAN], texts[3]),
                 rf_setting_format(info, info->defaults[RF_GOSSIP_LOCAL], texts[4]));
    }
}

void rf_registry_config_print_help_all(FILE *stream)
{
    describe_settings();
    fputs(usage, stream);
    for (size_t i = 0; i < RF_COUNTOF(help_groups); i++) {
        fprintf(stream, "\n%s:\n", help_groups[i].title);
        rf_options_print(&rf_registry_options, help_groups[i].scope, stream);
    }
    fputs("\nOptions take one dash or two. A value follows a space or '='. A DURATION needs a\n"
          "unit: 500ms, 30s, 5m, 1h.\n\n"
          "SIGTERM or SIGINT: leave the cluster, answer pending requests, and exit. A\n"
          "second signal exits immediately. SIGHUP: reload -config, the certificate, the\n"
          "tokens and the keyring.\n\n"
          "Exit codes: 0 stopped; 1 failed to start, or lost a name conflict;\n"
          "2 usage error, or the cluster needs -placement.\n",
          stream);
}
