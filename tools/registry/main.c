/* SPDX-License-Identifier: MIT
 *
 * main.c - the registry: wires gossip, reconciler and server, and waits for signals.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "client/calls/find_gossip.h"
#include "core/base/clock.h"
#include "core/base/log.h"
#include "core/value/member.h"
#include "gossip/gossip.h"
#include "net/server/dns/server.h"
#include "net/server/server.h"
#include "tools/common/async_log.h"
#include "tools/common/standard_fds.h"
#include "tools/registry/admin/admin.h"
#include "tools/registry/certificate.h"
#include "tools/registry/config.h"
#include "tools/registry/exposure.h"
#include "tools/registry/metrics.h"
#include "tools/registry/process_metrics.h"
#include "tools/registry/reconcile/thread.h"
#include "tools/registry/source/gossip.h"
#include "tools/registry/source/lease/frame.h"
#include "tools/registry/source/lease/source.h"
#include "tools/registry/systemd/store.h"
#include "tools/registry/systemd/watchdog.h"

enum {
    EXIT_START = 1, /* such as a port in use, or out of memory */
    EXIT_USAGE = 2,
    EXIT_FORCED = 1,    /* a second signal interrupted the shutdown */
    EXIT_NAME_LOST = 1, /* this node lost a name conflict */

    SIGNALS_APART_MS = 100,     /* timeout(1) signals a process and then its group: one request */
    STOP_TIMEOUT_MS = 5 * 1000, /* for clients to read their last replies */
    LOG_TIMEOUT_MS = 1000,      /* for the log's reader to make progress */
    FORCED_LOG_TIMEOUT_MS = 200,

    /* During a restart new clients wait for the sum of these two; a libregfast call allows 3 s. */
    HAND_OVER_TIMEOUT_MS = 1000, /* replaces STOP_TIMEOUT_MS under systemd */
    MEMBERS_WAIT_MS = 1500,

    /* Descriptors. */
    FDS_ALWAYS_OPEN = 32,
    FDS_OF_WORKER = 4,
    FDS_KEPT = 256, /* up to 192 for gossip streams, 16 for the admin socket, 48 for peers */
};

static_assert((int)RF_STORE_SOCKETS_MAX == (int)RF_WORKERS_MAX, "a socket for each worker");

struct registry {
    struct rf_dns_counters dns_counters;
    struct rf_process_metrics process_metrics;
    int argc;
    char **argv;
    struct rf_registry_config config; /* as read at the start */
    _Atomic(enum rf_log_level) log_level;
    struct rf_notify notify;
    struct rf_watchdog watchdog;
    struct rf_stored listeners;
    struct rf_stored dns_stored;    /* TCP, UDP */
    struct rf_async_log *async_log; /* standard error */
    struct rf_log log;              /* writes to `async_log` */
    uint32_t connections_max;       /* lowered to fit RLIMIT_NOFILE */
    struct rf_reconciler_thread *reconciler;
    struct rf_security *security; /* as last loaded */
    struct rf_certificate_warnings certificate_warnings;
    struct rf_server *server;
    struct rf_dns_sockets dns_sockets; /* with -dns: open until the process ends */
    struct rf_dns_server *dns;
    struct rf_gossip *gossip;
    struct rf_gossip_source gossip_source;
    struct rf_lease_source *leases;
    struct rf_data_dir data_dir;               /* open only with -data-dir */
    struct rf_admin *admin;                    /* NULL without an admin socket */
    char advertised[RF_REGISTRY_ADDRESS_SIZE]; /* the client address */
    /* The advertised gossip address, double-buffered because the workers read it concurrently. */
    char gossip_addresses[2][RF_ADDRESS_TEXT_SIZE];
    unsigned gossip_address_index;
};

/* Each connection needs a descriptor, and the soft limit is often only 1024. */
static void raise_descriptor_limit(const struct rf_log *log)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        if (setrlimit(RLIMIT_NOFILE, &limit) < 0) {
            rf_log(log, RF_LOG_WARN,
                   "open_files_limited wanted=%llu error=\"%s\" text=\"fewer clients can connect\"",
                   (unsigned long long)limit.rlim_max, strerror(errno));
        }
    }
}

/* DNS connections get at most an eighth of the descriptors. */
static unsigned limit_dns_connections(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur / 8 > RF_DNS_CONNECTIONS_MAX) {
        return RF_DNS_CONNECTIONS_MAX;
    }
    return (unsigned)(limit.rlim_cur / 8);
}

/*
 * The connection limit that leaves descriptors for gossip, the admin socket and files. Under a low
 * RLIMIT_NOFILE, clients get half of what is available.
 */
static uint32_t limit_connections(const struct rf_registry_config *config)
{
    const uint64_t workers = config->server.workers != 0 ? config->server.workers
                                                         : (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
    const uint64_t of_dns = config->dns != NULL ? RF_DNS_FDS + limit_dns_connections() : 0;
    const uint64_t always_open = FDS_ALWAYS_OPEN + workers * FDS_OF_WORKER + of_dns;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY) {
        return config->server.connections_max;
    }
    const uint64_t left = limit.rlim_cur > always_open ? limit.rlim_cur - always_open : 2;
    const uint64_t wanted = FDS_KEPT + (config->allow_leases ? RF_LEASE_SOURCE_FDS_MAX : 0);
    const uint64_t kept = left / 2 < wanted ? left / 2 : wanted;
    return left - kept < config->server.connections_max ? (uint32_t)(left - kept)
                                                        : config->server.connections_max;
}

static int start_server(struct registry *registry, struct rf_error *err)
{
    const struct rf_registry_config *config = &registry->config;
    registry->connections_max = limit_connections(config);
    struct rf_server_config server_config = config->server;
    server_config.connections_max = registry->connections_max;
    server_config.publisher = rf_reconciler_thread_publisher(registry->reconciler);
    server_config.log = registry->log;
    server_config.security = registry->security;
    server_config.writes = rf_lease_source_queue(registry->leases);
    server_config.status = rf_reconciler_thread_status(registry->reconciler);
    server_config.inherited_fds = registry->listeners.fds;
    server_config.inherited_count = registry->listeners.count;
    server_config.is_held = true;
    server_config.hands_over = registry->notify.fd >= 0;
    server_config.advertise = config->advertise;
    server_config.version = RF_VERSION;
    server_config.node_id = config->gossip.name;
    if (registry->admin != NULL) {
        server_config.admin = rf_admin_queue(registry->admin);
        server_config.admin_fd = rf_admin_listener(registry->admin);
    }
    server_config.dns_requests = &registry->dns_counters.requests;
    server_config.counters[0] = rf_reconciler_thread_counters(registry->reconciler);
    server_config.counters[1] = rf_gossip_metrics_view(&registry->gossip_source.metrics);
    server_config.counters[2] = (struct rf_counters_view){.info = rf_dns_counters_info,
                                                          .counters = &registry->dns_counters,
                                                          .count = RF_DNS_COUNTERS_COUNT};
    server_config.counters[3] =
        (struct rf_counters_view){.info = rf_process_counters_info,
                                  .counters = &registry->process_metrics.counters,
                                  .count = RF_PROCESS_COUNTERS_COUNT};
    server_config.counters[4] = rf_lease_source_counters(registry->leases);
    int ret = rf_server_start(&server_config, &registry->server, err);
    if (ret < 0) {
        return ret;
    }
    return rf_registry_config_advertised(config, rf_server_port(registry->server),
                                         registry->advertised, err);
}

static int open_dns(struct registry *registry, struct rf_error *err)
{
    struct rf_stored *stored = &registry->dns_stored;
    if (stored->count >= 2) {
        registry->dns_sockets =
            (struct rf_dns_sockets){.tcp = stored->fds[0], .udp = stored->fds[1]};
        return 0;
    }
    if (stored->count == 1) { /* the store was too small for both */
        rf_store_put(&registry->notify, stored, NULL, 0);
        (void)close(stored->fds[--stored->count]);
    }
    return rf_dns_sockets_open(registry->config.dns, &registry->dns_sockets, err);
}

static int start_dns(struct registry *registry, struct rf_error *err)
{
    const struct rf_dns_server_config config = {
        .sockets = registry->dns_sockets,
        .connections_max = limit_dns_connections(),
        .records_max = registry->config.dns_records_max,
        .publisher = rf_reconciler_thread_publisher(registry->reconciler),
        .counters = &registry->dns_counters,
        .security = registry->security,
    };
    const int ret = rf_dns_server_start(&config, &registry->dns, err);
    if (ret == 0) {
        const int fds[] = {config.sockets.tcp, config.sockets.udp};
        rf_store_put(&registry->notify, &registry->dns_stored, fds, 2);
        const struct rf_address bound = rf_dns_sockets_address(&config.sockets);
        char text[RF_ADDRESS_TEXT_SIZE];
        rf_log(&registry->log, RF_LOG_INFO, "dns addr=%s connections_max=%u",
               rf_address_format(&bound, text), config.connections_max);
    }
    return ret;
}

static void notify_server(void *context)
{
    rf_server_notify(context);
}

/* Updates the gossip address that INFO reports, because the host's address may have changed. */
static void follow_address(struct registry *registry, const struct rf_gossip_status *status)
{
    char text[RF_ADDRESS_TEXT_SIZE];
    rf_address_format(&status->advertised, text);
    if (strcmp(text, registry->gossip_addresses[registry->gossip_address_index]) != 0) {
        registry->gossip_address_index = 1 - registry->gossip_address_index;
        char *next = registry->gossip_addresses[registry->gossip_address_index];
        strcpy(next, text);
        rf_server_set_gossip(registry->server, next);
    }
}

static int start_gossip(struct registry *registry, struct rf_error *err)
{
    const struct rf_registry_config *config = &registry->config;
    const struct rf_gossip_tag tags[] = {
        {"group", RF_REGISTRY_GROUP},
        {"addr", registry->advertised},
        {"replicas", RF_REPLICAS_GO_TEXT}, /* a Go registry ignores members without this tag */
        {RF_PLACEMENT_TAG, RF_PLACEMENT_SPEC_TEXT(config->spec)},
        {RF_PEER_TAG, RF_PEER_VERSION_TEXT},
    };
    struct rf_gossip_config gossip_config = config->gossip;
    gossip_config.tags = tags;
    gossip_config.tags_count = sizeof(tags) / sizeof(tags[0]);
    gossip_config.find_gossip = rf_client_find_gossip;
    gossip_config.data_dir = config->data_dir != NULL ? &registry->data_dir : NULL;
    gossip_config.log = registry->log;
    gossip_config.has_consumer = true;
    gossip_config.on_peer_stream = rf_lease_source_accept;
    gossip_config.on_peer_stream_context = registry->leases;
    int ret = rf_gossip_start(&gossip_config, &registry->gossip, err);
    if (ret < 0) {
        return ret;
    }
    struct rf_gossip_status status;
    ret = rf_gossip_get_status(registry->gossip, &status);
    if (ret < 0) {
        return rf_error_set(err, ret, "the gossip thread does not respond: %s", rf_strerror(ret));
    }
    if (status.addr.ip_size > 0) {
        (void)rf_address_format(&status.addr, registry->advertised);
    }
    follow_address(registry, &status);
    rf_reconciler_thread_set_notify(registry->reconciler, notify_server, registry->server);
    struct rf_source *sources[2] = {
        rf_gossip_source_attach(&registry->gossip_source, registry->gossip),
    };
    ret = rf_lease_source_start(registry->leases, &registry->gossip_source, &sources[1], err);
    if (ret < 0) {
        return ret;
    }
    return rf_reconciler_thread_start(registry->reconciler, sources,
                                      sizeof(sources) / sizeof(sources[0]), err);
}

static int open_data_dir(struct registry *registry, struct rf_error *err)
{
    registry->data_dir = (struct rf_data_dir){.fd = -1, .lock_fd = -1};
    return registry->config.data_dir == NULL
               ? 0
               : rf_data_dir_open(registry->config.data_dir, &registry->data_dir, err);
}

static int open_leases(struct registry *registry, struct rf_error *err)
{
    const struct rf_registry_config *config = &registry->config;
    const struct rf_lease_source_config leases = {
        .name = config->gossip.name,
        .allows_leases = config->allow_leases,
        .allows_local = config->allow_local_checks,
        .tokens = registry->security->tokens,
        .cluster_size = config->cluster_size,
        .data_dir_fd = registry->data_dir.fd,
        .catalogs = rf_reconciler_thread_publisher(registry->reconciler),
        .log = registry->log,
    };
    return rf_lease_source_new(&leases, &registry->leases, err);
}

/* Failing to open the socket is fatal only if -admin was given explicitly. */
static int open_admin(struct registry *registry, struct rf_error *err)
{
    if (registry->config.admin == NULL) {
        return 0;
    }
    struct rf_error why = {0};
    int code = rf_admin_new(registry->config.admin, &registry->log, &registry->admin, &why);
    if (code < 0 && registry->config.admin_text != NULL) {
        rf_log(
            &registry->log, RF_LOG_WARN,
            "no_admin_socket error=\"%s\" text=\"regfast force-leave and keyring cannot reach this "
            "registry\"",
            why.text);
        return 0;
    }
    return code < 0 ? rf_error_set(err, code, "%s", why.text) : 0;
}

/*
 * Delays serving briefly until the catalog is synchronized, instead of answering "unavailable".
 * This applies to clients queued during a restart, and to a single registry, whose clients have no
 * alternative.
 */
static void wait_for_members(const struct registry *registry)
{
    if (registry->listeners.count == 0 && registry->config.gossip.seeds_count > 0) {
        return;
    }
    const uint64_t end_ns = rf_clock_ns() + MEMBERS_WAIT_MS * RF_MS;
    while (!rf_lease_source_is_settled(registry->leases) && rf_clock_ns() < end_ns) {
        (void)poll(NULL, 0, 1);
    }
}

static int begin_serving(struct registry *registry, struct rf_error *err)
{
    wait_for_members(registry);
    rf_server_begin(registry->server);
    rf_store_put(&registry->notify, &registry->listeners, rf_server_listeners(registry->server),
                 rf_server_workers_count(registry->server));
    return registry->config.dns != NULL ? start_dns(registry, err) : 0;
}

/*
 * The server starts before gossip, because its bound port goes into the gossip tags. Gossip starts
 * after the steps that may fail, so that a failed start does not join the cluster.
 */
static int start(struct registry *registry, struct rf_error *err)
{
    rf_store_take(&registry->notify, "clients", registry->config.server.addr, 0,
                  &registry->listeners);
    rf_store_take(&registry->notify, "dns", registry->config.dns, RF_DNS_PORT_DEFAULT,
                  &registry->dns_stored);
    rf_gossip_source_init(&registry->gossip_source);
    int ret = open_data_dir(registry, err);
    if (ret == 0) {
        ret = rf_reconciler_thread_new(registry->config.spec, registry->config.rings_size_max,
                                       &registry->log, &registry->reconciler, err);
    }
    if (ret == 0 && registry->data_dir.fd >= 0) {
        ret = rf_reconciler_thread_keep_history(registry->reconciler, registry->data_dir.fd, err);
    }
    if (ret == 0) {
        ret = open_leases(registry, err);
    }
    if (ret == 0) {
        ret = open_admin(registry, err);
    }
    if (ret == 0) {
        ret = start_server(registry, err);
    }
    if (ret == 0 && registry->config.dns != NULL) {
        ret = open_dns(registry, err);
    }
    if (ret == 0) {
        ret = start_gossip(registry, err);
    }
    if (ret == 0 && registry->admin != NULL) {
        ret = rf_admin_start(registry->admin, registry->gossip, registry->leases, err);
    }
    return ret;
}

/* Only a warning: a drop-in replacement for an unencrypted Go registry must still start. */
static void warn_insecure(const struct registry *registry)
{
    struct rf_registry_ports ports = {.clients = *rf_server_address(registry->server),
                                      .gossip = *rf_gossip_bound(registry->gossip)};
    if (registry->dns != NULL) {
        ports.dns = rf_dns_sockets_address(&registry->dns_sockets);
    }
    rf_exposure_warn(&registry->config, registry->security, &ports, &registry->log);
}

static void warn_plaintext_gossip(const struct registry *registry, enum rf_encryption encryption)
{
    if (encryption != RF_ENCRYPTION_REQUIRE) {
        rf_log(&registry->log, RF_LOG_WARN,
               "insecure_gossip gossip_encryption=%s text=\"plaintext gossip is still accepted, so "
               "the key protects nothing yet. When all nodes are at this step, go on to %s\"",
               rf_encryption_names[encryption], rf_encryption_names[encryption - 1]);
    }
}

static void notify_ready(const struct registry *registry)
{
    rf_notify_send(&registry->notify, -1, "READY=1\nSTATUS=Serving clients at %s",
                   registry->advertised);
}

static int reload_keys(const struct registry *registry, struct rf_error *err)
{
    if (registry->config.gossip.keyring_file == NULL) {
        return 0;
    }
    int code = rf_gossip_keys_reload(registry->gossip, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "the keyring is unchanged%s",
                               code == -ETIMEDOUT ? " until its file can be read" : "");
    }
    rf_log(&registry->log, RF_LOG_INFO, "signal=SIGHUP: keyring file read");
    return 0;
}

static void apply_reload(struct registry *registry, struct rf_registry_config *next)
{
    next->server.connections_max = limit_connections(next);
    next->server.security = registry->security;
    rf_server_reconfigure(registry->server, &next->server);
    if (registry->dns != NULL) {
        rf_dns_server_reload(registry->dns, registry->security);
    }
    atomic_store(&registry->log_level, next->log_level);
    rf_gossip_set_encryption(registry->gossip, next->gossip.encryption);
    warn_plaintext_gossip(registry, next->gossip.encryption);
    const bool has_files = registry->security->tls != NULL || registry->security->tokens != NULL;
    if (next->sources.path != NULL) {
        rf_log(&registry->log, RF_LOG_INFO,
               "signal=SIGHUP: reloaded file=%s log_level=%s max_connections=%u busy_poll=%s",
               next->sources.path, rf_log_level_name(next->log_level), next->server.connections_max,
               next->busy_poll);
    } else if (next->gossip.keyring_file == NULL && !has_files) {
        rf_log(&registry->log, RF_LOG_INFO,
               "signal=SIGHUP: nothing to reload: there is no -config and no -keyring-file");
    }
    if (has_files) {
        const struct rf_tokens *tokens = registry->security->tokens;
        rf_log(&registry->log, RF_LOG_INFO,
               "signal=SIGHUP: reloaded tls=%s plaintext=%s tokens=%zu",
               registry->security->tls != NULL ? "on" : "off",
               registry->security->requires_tls ? "refuse" : "allow",
               tokens != NULL ? rf_tokens_count(tokens) : 0);
    }
}

/* Atomic: reloading the keys is the last step that can fail, and the first with an effect. */
static int reload_all(struct registry *registry, struct rf_error *err)
{
    struct rf_registry_config next;
    int code = rf_registry_config_init(&next, registry->argc, registry->argv, err);
    if (code < 0) {
        return code;
    }
    code = rf_registry_config_check_change(&registry->config, &next, err);
    struct rf_security *security = NULL;
    code = code < 0
               ? code
               : rf_security_options_load(&next.security_options, &next.security, &security, err);
    code = code < 0 ? code : reload_keys(registry, err);
    if (code == 0) {
        rf_lease_source_set_tokens(registry->leases, security->tokens);
        rf_security_release(registry->security);
        registry->security = security;
        registry->certificate_warnings = (struct rf_certificate_warnings){0};
        apply_reload(registry, &next);
    } else {
        rf_security_release(security);
    }
    rf_registry_config_fini(&next);
    return code;
}

static void reload(struct registry *registry)
{
    struct rf_error err = {0};
    rf_notify_send(&registry->notify, -1, "RELOADING=1\nMONOTONIC_USEC=%llu",
                   (unsigned long long)(rf_clock_ns() / 1000));
    const bool is_reloaded = reload_all(registry, &err) == 0;
    rf_counter_set(&registry->process_metrics.counters.last_reload_failed, !is_reloaded);
    if (is_reloaded) {
        notify_ready(registry);
        return;
    }
    rf_log(&registry->log, RF_LOG_ERROR, "signal=SIGHUP: %s; nothing was reloaded", err.text);
    rf_notify_send(&registry->notify, -1, "READY=1\nSTATUS=Nothing was reloaded: %s", err.text);
}

static void log_started(const struct registry *registry)
{
    warn_insecure(registry);
    const struct rf_registry_config *config = &registry->config;
    warn_plaintext_gossip(registry, config->gossip.encryption);
    struct rf_error hint;
    if (config->sources.path != NULL) {
        rf_log(&registry->log, RF_LOG_INFO, "configured file=%s", config->sources.path);
    }
    if (rf_config_sources_find_typo(&config->sources, &hint)) {
        rf_log(&registry->log, RF_LOG_WARN, "unknown_variable text=\"%s\"", hint.text);
    }
    if (registry->connections_max < config->server.connections_max) {
        rf_log(
            &registry->log, RF_LOG_INFO,
            "connections_limited count=%u wanted=%u text=\"raise the limit of open files if more "
            "clients connect at the same time\"",
            registry->connections_max, config->server.connections_max);
    }
    if (config->data_dir == NULL && config->gossip.seeds_count == 0) {
        /* libregfast members rejoin a restarted registry; Serf never contacts a node that left. */
        rf_log(&registry->log, RF_LOG_INFO,
               "no_data_dir text=\"after a restart this registry will not rejoin Serf agents; set "
               "-data-dir to persist the member list\"");
    }
    char bound[RF_ADDRESS_TEXT_SIZE];
    rf_log(&registry->log, RF_LOG_INFO,
           "started version=%s id=%s addr=%s port=%u advertise=%s bind=%s bind_advertise=%s "
           "registries=%zu placement=%s engine=%s engine_reason=\"%s\" workers=%u tls=%s",
           RF_VERSION, config->gossip.name, config->server.addr, rf_server_port(registry->server),
           registry->advertised, rf_address_format(rf_gossip_bound(registry->gossip), bound),
           registry->gossip_addresses[registry->gossip_address_index], config->gossip.seeds_count,
           RF_PLACEMENT_SPEC_TEXT(config->spec), rf_server_engine_name(registry->server),
           rf_server_engine_reason(registry->server), rf_server_workers_count(registry->server),
           registry->security->tls != NULL ? "on" : "off");
}

/* Set before the handler is installed. */
static uint64_t first_signal_ms;
static struct rf_async_log *log_at_exit;

static void exit_immediately(int signal_number)
{
    (void)signal_number;
    if (rf_clock_ns() / RF_MS - first_signal_ms < SIGNALS_APART_MS) {
        return;
    }
    static const char text[] = "second signal: exiting immediately\n";
    struct pollfd ready = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (rf_async_log_flush(log_at_exit, FORCED_LOG_TIMEOUT_MS) && poll(&ready, 1, 0) > 0) {
        ssize_t written = write(STDERR_FILENO, text, sizeof(text) - 1);
        (void)written; /* exiting anyway */
    }
    _exit(EXIT_FORCED);
}

/* Handles SIGTERM and SIGINT asynchronously from now on, while main is busy leaving the cluster. */
static void exit_on_second_signal(struct rf_async_log *async_log)
{
    sigset_t signals;
    (void)sigemptyset(&signals); /* these cannot fail for valid signals */
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    struct sigaction action = {.sa_handler = exit_immediately, .sa_flags = SA_RESTART};
    first_signal_ms = rf_clock_ns() / RF_MS;
    log_at_exit = async_log;
    (void)sigaction(SIGTERM, &action, NULL); /* cannot fail for a valid signal */
    (void)sigaction(SIGINT, &action, NULL);
    (void)pthread_sigmask(SIG_UNBLOCK, &signals, NULL); /* cannot fail for a valid set */
}

/* Confirms the signal with gossip, because any process could have sent it. */
static bool has_lost_name(const struct registry *registry)
{
    struct rf_gossip_status status;
    return rf_gossip_get_status(registry->gossip, &status) == 0 && status.name_lost;
}

static void poll_threads(struct registry *registry)
{
    struct rf_gossip_status status;
    const bool gossip_answers = rf_gossip_get_status(registry->gossip, &status) == 0;
    if (gossip_answers) {
        follow_address(registry, &status);
    }
    if (registry->watchdog.limit_ms > 0) {
        const struct rf_watchdog_thread threads[] = {
            {"gossip", gossip_answers ? rf_clock_ns() : 0},
            {"reconciler", rf_reconciler_thread_moved_ns(registry->reconciler)},
            {"dns", registry->dns != NULL ? rf_dns_server_heartbeat_ns(registry->dns) : UINT64_MAX},
            {"peers", rf_lease_source_moved_ns(registry->leases, RF_THREAD_STREAMS)},
            {"checks", rf_lease_source_moved_ns(registry->leases, RF_THREAD_CHECKS)},
            {"worker", rf_server_heartbeat(registry->server)},
        };
        rf_watchdog_tick(&registry->watchdog, threads, sizeof(threads) / sizeof(threads[0]));
    }
}

/* Returns the exit status. */
static int wait_for_end(struct registry *registry, const sigset_t *signals)
{
    const struct timespec second = {.tv_sec = 1};
    for (;;) {
        rf_lease_source_tick(registry->leases, rf_reconciler_thread_status(registry->reconciler));
        rf_process_metrics_sample(&registry->process_metrics);
        if (registry->security->tls != NULL) {
            rf_certificate_warn(&registry->certificate_warnings,
                                rf_tls_context_validity(registry->security->tls),
                                (int64_t)(rf_clock_wall_ns() / RF_S), &registry->log);
        }
        int signal_number = sigtimedwait(signals, NULL, &second);
        if (signal_number == SIGTERM || signal_number == SIGINT) {
            rf_log(&registry->log, RF_LOG_INFO, "stopping signal=%s",
                   signal_number == SIGTERM ? "SIGTERM" : "SIGINT");
            return EXIT_SUCCESS;
        }
        if (signal_number == RF_SIGNAL_NAME_LOST && has_lost_name(registry)) {
            rf_log(&registry->log, RF_LOG_INFO,
                   "stopping reason=\"name conflict with another node\" text=\"restart with a "
                   "unique -id\"");
            return EXIT_NAME_LOST;
        }
        if (signal_number == SIGHUP) {
            reload(registry);
        }
        poll_threads(registry);
    }
}

static void leave(struct registry *registry, bool has_name)
{
    const uint32_t timeout_ms = rf_gossip_settings_leave_ms(&registry->config.gossip.settings,
                                                            registry->config.gossip.profile);
    rf_notify_send(&registry->notify, -1, "STOPPING=1\nSTATUS=Leaving the cluster");
    rf_server_set_leaving(registry->server);
    if (rf_gossip_leave(registry->gossip, timeout_ms) == -ETIMEDOUT) {
        rf_log(&registry->log, RF_LOG_WARN,
               "leave_timed_out timeout_ms=%u text=\"others may see this node as failed instead of "
               "left\"",
               timeout_ms);
    }
    rf_reconciler_thread_set_notify(registry->reconciler, NULL, NULL);
    const unsigned stop_ms = registry->notify.fd >= 0 ? HAND_OVER_TIMEOUT_MS : STOP_TIMEOUT_MS;
    unsigned dropped = rf_server_stop(registry->server, stop_ms);
    if (dropped > 0) {
        rf_log(
            &registry->log, RF_LOG_WARN,
            "connections_dropped count=%u text=\"these clients did not read their replies within "
            "%u ms\"",
            dropped, stop_ms);
    }
    if (has_name) { /* otherwise the name's owner stays, and so does the cluster size */
        rf_lease_source_leave(registry->leases);
    }
    rf_lease_source_save(registry->leases);
    rf_log(&registry->log, RF_LOG_INFO, "stopped");
}

/* Frees the components in reverse dependency order. Each function accepts NULL. */
static void fini(struct registry *registry)
{
    if (registry->reconciler != NULL) {
        rf_reconciler_thread_set_notify(registry->reconciler, NULL, NULL);
    }
    rf_server_free(registry->server);
    rf_admin_free(registry->admin);
    rf_dns_server_free(registry->dns);
    if (registry->reconciler != NULL) {
        rf_reconciler_thread_stop(registry->reconciler);
    }
    rf_lease_source_stop(registry->leases);
    rf_gossip_source_fini(&registry->gossip_source);
    rf_gossip_free(registry->gossip);
    rf_lease_source_free(registry->leases);
    rf_reconciler_thread_free(registry->reconciler);
    rf_security_release(registry->security);
    rf_data_dir_close(&registry->data_dir);
    rf_notify_fini(&registry->notify);
    rf_registry_config_fini(&registry->config);
}

static int run(struct registry *registry)
{
    /* Blocked before any thread starts, so that all inherit it and sigwait gets them. */
    sigset_t signals;
    (void)sigemptyset(&signals); /* these cannot fail for valid signals */
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    (void)sigaddset(&signals, SIGHUP);
    (void)sigaddset(&signals, RF_SIGNAL_NAME_LOST);
    (void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN); /* treat a file size limit like a full disk: write fails */

    struct rf_error err = {0};
    rf_notify_init(&registry->notify, &registry->log);
    if (rf_async_log_start(STDERR_FILENO, &registry->async_log, &err) < 0) {
        fprintf(stderr, "registry: %s\n", err.text);
        return EXIT_START;
    }
    rf_async_log_flush_at_crash(registry->async_log);
    registry->log = rf_async_log_sink(registry->async_log, registry->config.log_level);
    atomic_init(&registry->log_level, registry->config.log_level);
    registry->log.level_now = &registry->log_level;
    raise_descriptor_limit(&registry->log);
    rf_process_metrics_sample(&registry->process_metrics);
    if (start(registry, &err) < 0 || begin_serving(registry, &err) < 0) {
        char text[sizeof(err.text) + 16];
        (void)snprintf(text, sizeof(text), "%sregistry: %s",
                       rf_async_log_priority(STDERR_FILENO, RF_LOG_ERROR), err.text);
        rf_async_log_put(registry->async_log, text);
        return EXIT_START;
    }
    log_started(registry);
    notify_ready(registry);
    rf_watchdog_init(&registry->watchdog, &registry->notify);
    int code = wait_for_end(registry, &signals);
    exit_on_second_signal(registry->async_log);
    leave(registry, code != EXIT_NAME_LOST);
    return code;
}

/* Flushes standard output. Returns the exit status. */
static int end_printing(void)
{
    if (fflush(stdout) == 0 && ferror(stdout) == 0) {
        return EXIT_SUCCESS;
    }
    fprintf(stderr, "registry: cannot write to standard output: %s\n", strerror(errno));
    return EXIT_START;
}

static int refuse_config(const struct rf_error *err)
{
    fprintf(stderr, "%sregistry: %s; see registry --help\n",
            rf_async_log_priority(STDERR_FILENO, RF_LOG_ERROR), err->text);
    return EXIT_USAGE;
}

/* -check-config and -print-config. */
static int examine_config(const struct rf_registry_config *config)
{
    struct rf_error err = {0};
    if (rf_config_sources_find_typo(&config->sources, &err)) {
        fprintf(stderr, "registry: %s\n", err.text);
    }
    if (config->check_config && rf_registry_config_check_start(config, &err) < 0) {
        return refuse_config(&err);
    }
    if (config->print_config) {
        rf_registry_config_print(config, stdout);
    } else {
        printf("the configuration is valid (%s)\n", config->sources.path != NULL
                                                        ? config->sources.path
                                                        : "no configuration file was read");
    }
    return end_printing();
}

int main(int argc, char **argv)
{
    static struct registry registry;
    struct rf_error err = {0};
    rf_standard_fds_hold();
    if (rf_registry_config_init(&registry.config, argc, argv, &err) < 0) {
        return refuse_config(&err);
    }
    if (registry.config.help) {
        rf_registry_config_print_help(stdout);
        return end_printing();
    }
    if (registry.config.help_all) {
        rf_registry_config_print_help_all(stdout);
        return end_printing();
    }
    if (registry.config.version) {
        puts("registry " RF_VERSION);
        return end_printing();
    }
    if (registry.config.list_metrics) {
        rf_registry_print_metrics(stdout);
        return end_printing();
    }
    if (registry.config.check_config || registry.config.print_config) {
        return examine_config(&registry.config);
    }
    if (rf_security_options_load(&registry.config.security_options, &registry.config.security,
                                 &registry.security, &err) < 0) {
        return refuse_config(&err);
    }
    registry.argc = argc;
    registry.argv = argv;
    int code = run(&registry);
    fini(&registry);
    if (registry.async_log != NULL) {
        (void)rf_async_log_flush(registry.async_log, LOG_TIMEOUT_MS); /* unread lines are lost */
    }
    return code;
}
