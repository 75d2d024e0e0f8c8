/* SPDX-License-Identifier: MIT */
#include "tools/registry/registry.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "client/c/calls/find_gossip.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/os/saved_file.h"
#include "core/value/member.h"
#include "net/lease/host_prober.h"
#include "net/peer/frame.h"
#include "net/transport/tcp.h"

/* During a restart new clients wait for this and the hand-over; a libregfast call allows 3 s.
 */
constexpr int MEMBERS_WAIT_MS = 1500;

/* Descriptors. */
constexpr int FDS_ALWAYS_OPEN = 32;
constexpr int FDS_OF_WORKER = 4;
/* up to 192 for gossip streams, 16 for the admin socket, 48 for peers */
constexpr int FDS_KEPT = 256;

static_assert((int)RF_STORE_SOCKETS_MAX == (int)RF_WORKERS_MAX, "a socket for each worker");

#define DRIVER(value, name, ...) [value] = &rf_##name##_driver,
static const struct rf_driver *const drivers[RF_MEMBER_SOURCES_COUNT] = {
    RF_EXTERNAL_SOURCES(DRIVER)};

/* Loops over the external sources that are open, and whose driver has this function. */
#define EXTERNAL_EACH(i, registry, function)                            \
    for (int i = 0; (i) < RF_MEMBER_SOURCES_COUNT; (i)++)               \
        if (drivers[i] != nullptr && drivers[i]->function != nullptr && \
            (registry)->externals[i].state != nullptr)

static const void *options_of(const struct rf_registry_config *config, int source)
{
    const void *const options[RF_MEMBER_SOURCES_COUNT] = {[RF_MEMBER_ETCD] = &config->etcd,
                                                          [RF_MEMBER_KUBERNETES] =
                                                              &config->kubernetes,
                                                          [RF_MEMBER_ETCD_IMPORT] = &config->etcd};
    return options[source];
}

/* The most descriptors that an external source opens. 0: it is off, or not external. */
static unsigned count_source_fds(const struct rf_registry_config *config, int source)
{
    return drivers[source] != nullptr ? drivers[source]->count_fds(options_of(config, source)) : 0;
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

uint32_t rf_registry_limit_connections(const struct rf_registry_config *config)
{
    const uint64_t workers = config->server.workers != 0 ? config->server.workers
                                                         : (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
    const uint64_t of_dns = config->dns != nullptr ? RF_DNS_FDS + limit_dns_connections() : 0;
    uint64_t always_open = FDS_ALWAYS_OPEN + workers * FDS_OF_WORKER + of_dns;
    always_open += config->host_probe_port != 0 ? rf_host_prober_fds_max() : 0;
    for (int i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        always_open += count_source_fds(config, i);
    }
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY) {
        return config->server.connections_max;
    }
    const uint64_t left = limit.rlim_cur > always_open ? limit.rlim_cur - always_open : 2;
    const uint64_t wanted = FDS_KEPT + (config->allow_leases ? RF_LEASE_SOURCE_FDS_MAX : 0);
    const uint64_t kept = MIN(left / 2, wanted);
    return left - kept < config->server.connections_max ? (uint32_t)(left - kept)
                                                        : config->server.connections_max;
}

static struct rf_hot_keys *hot_keys_of(const struct rf_registry *registry)
{
    return rf_status_snapshot_hot_keys(rf_reconciler_thread_status(registry->reconciler));
}

static int start_server(struct rf_registry *registry, struct rf_error *err)
{
    const struct rf_registry_config *config = &registry->config;
    registry->connections_max = rf_registry_limit_connections(config);
    struct rf_server_config server_config = config->server;
    server_config.connections_max = registry->connections_max;
    server_config.publisher = rf_reconciler_thread_publisher(registry->reconciler);
    server_config.log = registry->log;
    server_config.security = registry->security;
    server_config.writes = rf_lease_writes_queue(registry->writes);
    server_config.status = rf_reconciler_thread_status(registry->reconciler);
    server_config.inherited_fds = registry->listeners.fds;
    server_config.inherited_count = registry->listeners.count;
    server_config.is_held = true;
    server_config.hands_over = registry->notify.fd >= 0;
    server_config.advertise = config->advertise;
    server_config.version = RF_VERSION;
    server_config.node_id = config->gossip.name;
    if (registry->admin != nullptr) {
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
    server_config.counters[5] = rf_reconciler_thread_file_counters(registry->reconciler);
    if (config->keeps_hot_keys) {
        rf_hot_keys_keep_texts(hot_keys_of(registry));
    }
    int ret = rf_server_start(&server_config, &registry->server, err);
    if (ret < 0) {
        return ret;
    }
    return rf_registry_config_advertised(config, rf_server_port(registry->server),
                                         registry->advertised, err);
}

static int open_dns(struct rf_registry *registry, struct rf_error *err)
{
    struct rf_stored *stored = &registry->dns_stored;
    if (stored->count >= 2) {
        registry->dns_sockets =
            (struct rf_dns_sockets){.tcp = stored->fds[0], .udp = stored->fds[1]};
        return 0;
    }
    if (stored->count == 1) { /* the store was too small for both */
        rf_store_put(&registry->notify, stored, nullptr, 0);
        (void)close(stored->fds[--stored->count]);
    }
    return rf_dns_sockets_open(registry->config.dns, &registry->dns_sockets, err);
}

static int start_dns(struct rf_registry *registry, struct rf_error *err)
{
    const struct rf_dns_server_config config = {
        .sockets = registry->dns_sockets,
        .connections_max = limit_dns_connections(),
        .records_max = registry->config.dns_records_max,
        .publisher = rf_reconciler_thread_publisher(registry->reconciler),
        .counters = &registry->dns_counters,
        .hot_keys = hot_keys_of(registry),
        .security = registry->security,
    };
    const int ret = rf_dns_server_start(&config, &registry->dns, err);
    if (ret == 0) {
        const int fds[] = {config.sockets.tcp, config.sockets.udp};
        rf_store_put(&registry->notify, &registry->dns_stored, fds, 2);
        const struct rf_address bound = rf_socket_address(config.sockets.tcp);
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

void rf_registry_follow_address(struct rf_registry *registry, const struct rf_gossip_status *status)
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

static int start_gossip(struct rf_registry *registry, struct rf_error *err)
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
    gossip_config.tags_count = RF_COUNTOF(tags);
    gossip_config.find_gossip = rf_client_find_gossip;
    gossip_config.data_dir = config->data_dir != nullptr ? &registry->data_dir : nullptr;
    gossip_config.log = registry->log;
    gossip_config.has_consumer = true;
    gossip_config.on_peer_stream = rf_lease_source_accept;
    gossip_config.on_peer_stream_context = registry->leases;
    registry->placement.data_dir_fd = registry->data_dir.fd;
    registry->placement.leases = registry->leases;
    registry->placement.reconciler = registry->reconciler;
    rf_registry_placement_prepare(&registry->placement, config, &gossip_config);
    int ret = rf_gossip_start(&gossip_config, &registry->gossip, err);
    if (ret == -EXDEV) { /* a seed is on another host */
        return rf_config_sources_locate(&config->sources, ret, err);
    }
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
    rf_registry_follow_address(registry, &status);
    rf_reconciler_thread_set_notify(registry->reconciler, notify_server, registry->server);
    struct rf_source *sources[RF_MEMBER_SOURCES_COUNT] = {
        rf_gossip_source_attach(&registry->gossip_source, registry->gossip),
        rf_lease_source_interface(registry->leases),
    };
    ret = rf_lease_source_start(registry->leases, &registry->gossip_source, err);
    if (ret < 0) {
        return ret;
    }
    size_t count = 2;
    EXTERNAL_EACH(i, registry, open) {
        sources[count++] = registry->externals[i].source;
    }
    return rf_reconciler_thread_start(registry->reconciler, sources, count, err);
}

static int open_data_dir(struct rf_registry *registry, struct rf_error *err)
{
    registry->data_dir = (struct rf_data_dir){.fd = -1, .lock_fd = -1};
    return registry->config.data_dir == nullptr
               ? 0
               : rf_data_dir_open(registry->config.data_dir, &registry->data_dir, err);
}

static int open_leases(struct rf_registry *registry, struct rf_error *err)
{
    const struct rf_registry_config *config = &registry->config;
    const struct rf_lease_source_config leases = {
        .name = config->gossip.name,
        .secret = rf_secret_new(),
        .allows_leases = config->allow_leases,
        .host_probe_port = (uint16_t)config->host_probe_port,
        .cluster_size = config->cluster_size,
        .data_dir_fd = registry->data_dir.fd,
        .catalogs = rf_reconciler_thread_publisher(registry->reconciler),
        .log = registry->log,
    };
    rf_hot_keys_set_secret(hot_keys_of(registry), leases.secret);
    const int ret = rf_lease_source_new(&leases, &registry->leases, err);
    if (ret < 0) {
        return ret;
    }
    const struct rf_lease_writes_config writes = {
        .shared = rf_lease_source_shared(registry->leases),
        .source = rf_lease_source_interface(registry->leases),
        .allows_leases = config->allow_leases,
        .allows_local = config->allow_local_checks,
        .tokens = registry->security->tokens,
        .status = rf_reconciler_thread_status(registry->reconciler),
    };
    registry->writes = rf_reconciler_thread_accept_writes(registry->reconciler, &writes);
    return 0;
}

static int open_externals(struct rf_registry *registry, struct rf_error *err)
{
    int code = 0;
    for (int i = 0; code == 0 && i < RF_MEMBER_SOURCES_COUNT; i++) {
        const struct rf_driver_config config = {
            .options = options_of(&registry->config, i),
            .registry = registry->config.gossip.name,
            .placement = registry->config.spec,
            .leases = registry->leases,
            .data_dir_fd = registry->data_dir.fd,
            .log = registry->log,
        };
        if (count_source_fds(&registry->config, i) > 0) {
            code = drivers[i]->open(&config, &registry->externals[i], err);
        }
    }
    return code;
}

/* Failing to open the socket is fatal only if -admin was given explicitly. */
static int open_admin(struct rf_registry *registry, struct rf_error *err)
{
    if (registry->config.admin == nullptr) {
        return 0;
    }
    struct rf_error why = {};
    int code = rf_admin_new(registry->config.admin, &registry->log, &registry->admin, &why);
    if (code < 0 && registry->config.admin_text != nullptr) {
        rf_log(
            &registry->log, RF_LOG_WARN,
            "no_admin_socket error=\"%s\" text=\"regfast force-leave and keyring cannot reach this "
            "registry\"",
            why.text);
        return 0;
    }
    return code < 0 ? rf_error_set(err, code, "%s", why.text) : 0;
}

static bool are_sources_settled(const struct rf_registry *registry)
{
    bool are_settled = rf_lease_source_is_settled(registry->leases);
    EXTERNAL_EACH(i, registry, is_settled) {
        are_settled &= drivers[i]->is_settled(registry->externals[i].state);
    }
    return are_settled;
}

/*
 * Delays serving briefly until the catalog is synchronized, instead of answering "unavailable".
 * This applies to clients queued during a restart, and to a single registry, whose clients have no
 * alternative.
 */
static void wait_for_members(const struct rf_registry *registry)
{
    if (registry->listeners.count == 0 && registry->config.gossip.seeds_count > 0) {
        return;
    }
    const uint64_t end_ns = rf_clock_ns() + MEMBERS_WAIT_MS * RF_MS;
    while (!are_sources_settled(registry) && rf_clock_ns() < end_ns) {
        (void)poll(nullptr, 0, 1);
    }
}

void rf_registry_count_kept_files(struct rf_registry *registry)
{
    const int count =
        registry->data_dir.fd >= 0 ? rf_saved_file_count_kept(registry->data_dir.fd) : 0;
    if (count >= 0) {
        rf_counter_set(&registry->process_metrics.counters.kept_files, (uint64_t)count);
    }
}

int rf_registry_begin_serving(struct rf_registry *registry, struct rf_error *err)
{
    registry->health = (struct rf_health_monitor){
        .reconciler = registry->reconciler, .server = registry->server, .log = &registry->log};
    const int code = rf_health_monitor_start(&registry->health, err);
    if (code < 0) {
        return code;
    }
    rf_registry_count_kept_files(registry);
    wait_for_members(registry);
    rf_server_begin(registry->server);
    rf_store_put(&registry->notify, &registry->listeners, rf_server_listeners(registry->server),
                 rf_server_info(registry->server)->workers_count);
    return registry->config.dns != nullptr ? start_dns(registry, err) : 0;
}

int rf_registry_start(struct rf_registry *registry, struct rf_error *err)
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
        ret = open_externals(registry, err);
    }
    if (ret == 0) {
        ret = open_admin(registry, err);
    }
    if (ret == 0) {
        ret = start_server(registry, err);
    }
    if (ret == 0 && registry->config.dns != nullptr) {
        ret = open_dns(registry, err);
    }
    if (ret == 0) {
        ret = start_gossip(registry, err);
    }
    EXTERNAL_EACH(i, registry, start) {
        if (ret < 0) {
            return ret;
        }
        ret = drivers[i]->start(registry->externals[i].state, err);
    }
    if (ret == 0 && registry->admin != nullptr) {
        ret = rf_admin_start(registry->admin, registry->gossip, registry->leases, err);
    }
    return ret;
}

void rf_registry_fini(struct rf_registry *registry)
{
    rf_health_monitor_stop(&registry->health);
    if (registry->reconciler != nullptr) {
        rf_reconciler_thread_set_notify(registry->reconciler, nullptr, nullptr);
    }
    EXTERNAL_EACH(i, registry, stop) {
        drivers[i]->stop(registry->externals[i].state);
    }
    rf_server_free(registry->server);
    rf_admin_free(registry->admin);
    rf_dns_server_free(registry->dns);
    if (registry->reconciler != nullptr) {
        rf_reconciler_thread_stop(registry->reconciler);
    }
    rf_lease_source_stop(registry->leases);
    rf_gossip_source_fini(&registry->gossip_source);
    rf_gossip_free(registry->gossip);
    rf_lease_source_free(registry->leases);
    EXTERNAL_EACH(i, registry, free) {
        drivers[i]->free(registry->externals[i].state);
    }
    rf_reconciler_thread_free(registry->reconciler);
    rf_security_release(registry->security);
    rf_tls_files_fini(&registry->tls_files);
    rf_data_dir_close(&registry->data_dir);
    rf_notify_fini(&registry->notify);
    rf_registry_config_fini(&registry->config);
}
