/* SPDX-License-Identifier: MIT
 *
 * main.c - the registry program: reads the configuration, starts, and waits for signals.
 */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/heap.h"
#include "core/base/log.h"
#include "net/transport/tcp.h"
#include "tools/common/standard_fds.h"
#include "tools/registry/exposure.h"
#include "tools/registry/metrics.h"
#include "tools/registry/registry.h"

constexpr int EXIT_START = 1; /* such as a port in use, or out of memory */
constexpr int EXIT_USAGE = 2;
constexpr int EXIT_FORCED = 1;    /* a second signal interrupted the shutdown */
constexpr int EXIT_THREAD = 1;    /* a worker has failed, or a thread hangs */
constexpr int EXIT_NAME_LOST = 1; /* this node lost a name conflict */

/* timeout(1) signals a process and then its group: one request */
constexpr int SIGNALS_APART_MS = 100;
constexpr int STOP_TIMEOUT_MS = 5 * 1000; /* for clients to read their last replies */
constexpr int LOG_TIMEOUT_MS = 1000;      /* for the log's reader to make progress */
constexpr int FORCED_LOG_TIMEOUT_MS = 200;

constexpr int HAND_OVER_TIMEOUT_MS = 1000; /* replaces STOP_TIMEOUT_MS under systemd */

/* an allowance for descriptors other than client connections */
constexpr int OTHER_FDS_COUNT = 8192;

/* Each connection needs a descriptor, and the soft limit is often only 1024. Returns 0 or a
 * negative errno value. After a failure, *ret_wanted is the limit that was refused. */
static int raise_descriptor_limit(rlim_t *ret_wanted)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur >= limit.rlim_max) {
        return 0;
    }
    *ret_wanted = limit.rlim_max;
    limit.rlim_cur = limit.rlim_max;
    return setrlimit(RLIMIT_NOFILE, &limit) < 0 ? -errno : 0;
}

/* Call it before the first thread starts. In a process with threads, the accept that doubles the
 * kernel's table of descriptors sleeps for an RCU grace period, and so stops its worker. The table
 * never shrinks, and takes 8 bytes per descriptor. A failure only leaves that delay. */
static void grow_descriptor_table(uint32_t connections_max)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0) {
        return;
    }
    const rlim_t count = MIN(limit.rlim_cur, (rlim_t)connections_max + OTHER_FDS_COUNT);
    const int fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, (int)count - 1);
    if (fd >= 0) {
        (void)close(fd);
    }
}

/* Only a warning: a drop-in replacement for an unencrypted Go registry must still start. */
static void warn_insecure(const struct rf_registry *registry)
{
    struct rf_registry_ports ports = {.clients = *rf_server_address(registry->server),
                                      .gossip = *rf_gossip_bound(registry->gossip)};
    if (registry->dns != nullptr) {
        ports.dns = rf_socket_address(registry->dns_sockets.tcp);
    }
    rf_exposure_warn(&registry->config, registry->security, &ports, &registry->log);
}

static void warn_plaintext_gossip(const struct rf_registry *registry, enum rf_encryption encryption)
{
    if (encryption != RF_ENCRYPTION_REQUIRE) {
        rf_log(&registry->log, RF_LOG_WARN,
               "insecure_gossip gossip_encryption=%s text=\"plaintext gossip is still accepted, so "
               "the key protects nothing yet. When all nodes are at this step, go on to %s\"",
               rf_encryption_names[encryption], rf_encryption_names[encryption - 1]);
    }
}

static void notify_ready(const struct rf_registry *registry)
{
    rf_notify_send(&registry->notify, -1, "READY=1\nSTATUS=Serving clients at %s",
                   registry->advertised);
}

static int reload_keys(struct rf_registry *registry, struct rf_error *err)
{
    if (registry->config.gossip.keyring_file == nullptr) {
        return 0;
    }
    int code = rf_security_options_check(&registry->config.security_options,
                                         registry->config.gossip.keyring_file, err);
    if (code == 0) {
        code = rf_gossip_keys_reload(registry->gossip, err);
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "the keyring is unchanged%s",
                               code == -ETIMEDOUT ? " until its file can be read" : "");
    }
    rf_log(&registry->log, RF_LOG_INFO, "signal=SIGHUP: keyring file read");
    return 0;
}

/* Takes over the reference to `security`. */
static void replace_security(struct rf_registry *registry, struct rf_security *security)
{
    rf_server_set_security(registry->server, security);
    if (registry->dns != nullptr) {
        rf_dns_server_reload(registry->dns, security);
    }
    rf_security_release(registry->security);
    registry->security = security;
}

/* Checks and reads only the files that `part` names. */
static int load_part(const struct rf_registry *registry, struct rf_security_config part,
                     struct rf_security **ret_loaded, struct rf_error *err)
{
    const char *const paths[] = {part.tls.cert, part.tls.key, part.tokens};
    for (size_t i = 0; i < RF_COUNTOF(paths); i++) {
        const int code =
            rf_security_options_check(&registry->config.security_options, paths[i], err);
        if (code < 0) {
            return code;
        }
    }
    return rf_security_load(&part, ret_loaded, err);
}

/* `polled`, unless NULL, must pass its check too. That check comes second, because its errors do
 * not name the option. */
static int replace_certificate(struct rf_registry *registry, struct rf_tls_files *polled,
                               struct rf_error *err)
{
    const struct rf_security_config part = {.tls = registry->config.security.tls};
    struct rf_security *loaded = nullptr;
    int code = load_part(registry, part, &loaded, err);
    if (code == 0 && polled != nullptr) {
        code = rf_tls_files_check(polled, err);
    }
    if (code == 0) {
        const struct rf_security *old = registry->security;
        replace_security(registry, rf_security_combine(loaded, old, !old->requires_tls));
        registry->certificate_warnings = (struct rf_certificate_warnings){};
    }
    rf_security_release(loaded);
    return code;
}

/* The tokens wait for SIGHUP, because a truncated file is valid and would revoke members. */
static int load_certificate(void *registry, struct rf_error *err)
{
    return replace_certificate(registry, nullptr, err);
}

static struct rf_tls_files certificate_files(const struct rf_tls_config *tls)
{
    return (struct rf_tls_files){.user = "clients",
                                 .paths = {[RF_TLS_CERT] = tls->cert, [RF_TLS_KEY] = tls->key},
                                 .checks_issuers = true};
}

/* Call it before the certificate is loaded, so that no change in between is missed. */
static struct rf_tls_files watch_certificate(struct rf_registry *registry)
{
    struct rf_tls_files files = certificate_files(&registry->config.security.tls);
    files.log = &registry->log;
    files.apply = load_certificate;
    files.context = registry;
    rf_tls_files_init(&files);
    return files;
}

static int reload_certificate(struct rf_registry *registry, struct rf_error *err)
{
    struct rf_tls_files files = watch_certificate(registry);
    const int code = replace_certificate(registry, &registry->tls_files, err);
    if (code < 0) {
        rf_tls_files_fini(&files);
        return rf_error_prefix(err, code, "the certificate is unchanged");
    }
    rf_tls_files_fini(&registry->tls_files);
    registry->tls_files = files;
    return 0;
}

static int reload_tokens(struct rf_registry *registry, struct rf_error *err)
{
    const struct rf_security_config part = {.tokens = registry->config.security.tokens};
    struct rf_security *loaded = nullptr;
    const int code = load_part(registry, part, &loaded, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "the tokens are unchanged");
    }
    rf_lease_writes_set_tokens(registry->writes, loaded->tokens);
    const struct rf_security *old = registry->security;
    replace_security(registry, rf_security_combine(old, loaded, !old->requires_tls));
    rf_security_release(loaded);
    return 0;
}

static void apply_options(struct rf_registry *registry, struct rf_registry_config *next)
{
    const struct rf_security *old = registry->security;
    replace_security(registry, rf_security_combine(old, old, next->security.allows_plaintext));
    next->server.connections_max = rf_registry_limit_connections(next);
    next->server.security = registry->security;
    rf_server_reconfigure(registry->server, &next->server);
    atomic_store(&registry->log_level, next->log_level);
    rf_gossip_set_encryption(registry->gossip, next->gossip.encryption);
    warn_plaintext_gossip(registry, next->gossip.encryption);
    if (next->sources.path != nullptr) {
        rf_log(&registry->log, RF_LOG_INFO,
               "signal=SIGHUP: reloaded file=%s log_level=%s max_connections=%u busy_poll=%s",
               next->sources.path, rf_log_level_name(next->log_level), next->server.connections_max,
               next->busy_poll);
    }
}

static int reload_options(struct rf_registry *registry, struct rf_error *err)
{
    struct rf_registry_config next;
    int code = rf_registry_config_init(&next, registry->argc, registry->argv, err);
    if (code == 0) {
        code = rf_registry_config_check_change(&registry->config, &next, err);
        if (code == 0) {
            apply_options(registry, &next);
        }
        rf_registry_config_fini(&next);
    }
    return code < 0 ? rf_error_prefix(err, code, "the options are unchanged") : 0;
}

static void log_reloaded(const struct rf_registry *registry)
{
    const struct rf_security *security = registry->security;
    if (security->tls != nullptr || security->tokens != nullptr) {
        rf_log(&registry->log, RF_LOG_INFO,
               "signal=SIGHUP: reloaded tls=%s plaintext=%s tokens=%zu",
               security->tls != nullptr ? "on" : "off", security->requires_tls ? "refuse" : "allow",
               security->tokens != nullptr ? rf_tokens_count(security->tokens) : 0);
    } else if (registry->config.sources.path == nullptr &&
               registry->config.gossip.keyring_file == nullptr) {
        rf_log(&registry->log, RF_LOG_INFO,
               "signal=SIGHUP: nothing to reload: there is no -config and no -keyring-file");
    }
}

/* Each part is applied wholly or not at all, whatever becomes of the others. The tokens are first,
 * so that a revocation waits for no other file. */
static void reload(struct rf_registry *registry)
{
    static int (*const parts[])(struct rf_registry *, struct rf_error *) = {
        reload_tokens, reload_certificate, reload_keys, reload_options};
    constexpr int PARTS_COUNT = RF_COUNTOF(parts);
    rf_notify_send(&registry->notify, -1, "RELOADING=1\nMONOTONIC_USEC=%llu",
                   (unsigned long long)(rf_clock_ns() / 1000));
    struct rf_error errors[PARTS_COUNT] = {};
    size_t errors_count = 0;
    for (size_t i = 0; i < PARTS_COUNT; i++) {
        if (parts[i](registry, &errors[errors_count]) < 0) {
            errors_count++;
        }
    }
    registry->has_sighup_failed = errors_count > 0;
    if (errors_count == 0) {
        log_reloaded(registry);
        notify_ready(registry);
        return;
    }
    for (size_t i = 0; i < errors_count; i++) {
        rf_log(&registry->log, RF_LOG_ERROR, "signal=SIGHUP: %s", errors[i].text);
    }
    rf_notify_send(&registry->notify, -1, "READY=1\nSTATUS=The reload is incomplete: %s",
                   errors[0].text);
}

static void log_started(const struct rf_registry *registry)
{
    warn_insecure(registry);
    const struct rf_registry_config *config = &registry->config;
    warn_plaintext_gossip(registry, config->gossip.encryption);
    if (config->gossip.is_local_by_default) {
        rf_log(&registry->log, RF_LOG_INFO,
               "loopback_only text=\"only this host can reach this registry; to serve other hosts, "
               "give -secure-dir, or -addr :9800 on a trusted network\"");
    }
    struct rf_error hint;
    if (config->sources.path != nullptr) {
        rf_log(&registry->log, RF_LOG_INFO, "configured file=%s", config->sources.path);
    }
    if (rf_config_sources_find_typo(&config->sources, &hint)) {
        rf_log(&registry->log, RF_LOG_WARN, "unknown_variable text=\"%s\"", hint.text);
    }
    if (config->sources.doubt.code < 0) {
        rf_log(&registry->log, RF_LOG_WARN, "doubtful_value text=\"%s\"",
               config->sources.doubt.text);
    }
    if (config->server.cpu_quota != 0) {
        rf_log(&registry->log, RF_LOG_INFO, "cpu_quota cpus=%u busy_poll=%s",
               config->server.cpu_quota, config->busy_poll);
    }
    if (registry->connections_max < config->server.connections_max) {
        rf_log(
            &registry->log, RF_LOG_INFO,
            "connections_limited count=%u wanted=%u text=\"raise the limit of open files if more "
            "clients connect at the same time\"",
            registry->connections_max, config->server.connections_max);
    }
    if (config->data_dir == nullptr && config->gossip.seeds_count == 0) {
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
           RF_PLACEMENT_SPEC_TEXT(config->spec), rf_server_info(registry->server)->engine,
           rf_server_info(registry->server)->engine_reason,
           rf_server_info(registry->server)->workers_count,
           registry->security->tls != nullptr ? "on" : "off");
}

/* Set before the handler is installed. */
static uint64_t first_signal_ms;
static struct rf_async_log *log_at_exit;

static void exit_immediately(int)
{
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
    (void)sigaction(SIGTERM, &action, nullptr); /* cannot fail for a valid signal */
    (void)sigaction(SIGINT, &action, nullptr);
    (void)pthread_sigmask(SIG_UNBLOCK, &signals, nullptr); /* cannot fail for a valid set */
}

/* Confirms the signal with gossip, because any process could have sent it. */
static bool has_lost_name(const struct rf_registry *registry)
{
    struct rf_gossip_status status;
    return rf_gossip_get_status(registry->gossip, &status) == 0 && status.name_lost;
}

/* Errors: those of rf_registry_placement_poll. */
static int poll_threads(struct rf_registry *registry, struct rf_error *err)
{
    struct rf_gossip_status status;
    const bool gossip_answers = rf_gossip_get_status(registry->gossip, &status) == 0;
    if (gossip_answers) {
        rf_registry_follow_address(registry, &status);
    }
    if (registry->watchdog.limit_ms > 0) {
        const struct rf_loop_progress threads[] = {
            {"gossip", gossip_answers ? rf_clock_ns() : 0},
            rf_loop_slowest(),
            {"worker", rf_server_heartbeat(registry->server)},
        };
        rf_watchdog_tick(&registry->watchdog, threads, RF_COUNTOF(threads));
    }
    return gossip_answers ? rf_registry_placement_poll(&registry->placement, &status, err) : 0;
}

/* Returns the exit status. */
static int wait_for_end(struct rf_registry *registry, const sigset_t *signals)
{
    const struct timespec second = {.tv_sec = 1};
    for (;;) {
        rf_lease_source_tick(registry->leases, rf_reconciler_thread_status(registry->reconciler));
        rf_process_metrics_sample(&registry->process_metrics);
        if (rf_counter_get(&registry->process_metrics.counters.kept_files) > 0) {
            rf_registry_count_kept_files(registry); /* only a start adds any */
        }
        rf_tls_files_poll(&registry->tls_files, rf_clock_ns());
        rf_counter_set(&registry->process_metrics.counters.last_reload_failed,
                       registry->has_sighup_failed || registry->tls_files.refusal.code < 0);
        if (registry->security->tls != nullptr) {
            rf_certificate_warn(&registry->certificate_warnings,
                                rf_tls_context_validity(registry->security->tls),
                                (int64_t)(rf_clock_wall_ns() / RF_S), &registry->log);
        }
        int signal_number = sigtimedwait(signals, nullptr, &second);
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
        if (rf_server_has_failed(registry->server)) {
            rf_log(&registry->log, RF_LOG_ERROR, "stopping reason=\"a worker has failed\"");
            return EXIT_THREAD;
        }
        if (signal_number == SIGHUP) {
            reload(registry);
        }
        struct rf_error err;
        if (poll_threads(registry, &err) < 0) {
            rf_log(&registry->log, RF_LOG_ERROR,
                   "stopping reason=\"the cluster has another placement\" text=\"%s\"", err.text);
            return EXIT_USAGE;
        }
        rf_collect_heap(); /* a worker frees the tokens that this thread has loaded */
    }
}

static void leave(struct rf_registry *registry, bool is_planned)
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
    rf_reconciler_thread_set_notify(registry->reconciler, nullptr, nullptr);
    const unsigned stop_ms = registry->notify.fd >= 0 ? HAND_OVER_TIMEOUT_MS : STOP_TIMEOUT_MS;
    unsigned dropped = rf_server_stop(registry->server, stop_ms);
    if (dropped > 0) {
        rf_log(
            &registry->log, RF_LOG_WARN,
            "connections_dropped count=%u text=\"these clients did not read their replies within "
            "%u ms\"",
            dropped, stop_ms);
    }
    if (is_planned) { /* a failure or a name conflict does not lower the cluster size */
        rf_lease_source_leave(registry->leases);
    }
    rf_lease_source_save(registry->leases);
    rf_log(&registry->log, RF_LOG_INFO, "stopped");
}

static int run(struct rf_registry *registry)
{
    /* Blocked before any thread starts, so that all inherit it and sigwait gets them. */
    sigset_t signals;
    (void)sigemptyset(&signals); /* these cannot fail for valid signals */
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    (void)sigaddset(&signals, SIGHUP);
    (void)sigaddset(&signals, RF_SIGNAL_NAME_LOST);
    (void)pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN); /* treat a file size limit like a full disk: write fails */

    rlim_t wanted_limit = 0;
    const int limit_code = raise_descriptor_limit(&wanted_limit);
    grow_descriptor_table(registry->config.server.connections_max);

    struct rf_error err = {};
    rf_notify_init(&registry->notify, &registry->log);
    if (rf_async_log_start(STDERR_FILENO, &registry->async_log, &err) < 0) {
        fprintf(stderr, "registry: %s\n", err.text);
        return EXIT_START;
    }
    rf_async_log_flush_at_crash(registry->async_log);
    registry->log = rf_async_log_sink(registry->async_log, registry->config.log_level);
    atomic_init(&registry->log_level, registry->config.log_level);
    registry->log.level_now = &registry->log_level;
    rf_config_sources_log_variables(&registry->config.sources, &registry->log);
    if (limit_code < 0) {
        rf_log(&registry->log, RF_LOG_WARN,
               "open_files_limited wanted=%llu error=\"%s\" text=\"fewer clients can connect\"",
               (unsigned long long)wanted_limit, strerror(-limit_code));
    }
    rf_process_metrics_sample(&registry->process_metrics);
    const bool has_started = rf_registry_start(registry, &err) == 0;
    const bool is_refused = has_started && rf_registry_placement_await(&registry->placement,
                                                                       registry->gossip, &err) < 0;
    if (!has_started || is_refused || rf_registry_begin_serving(registry, &err) < 0) {
        char text[sizeof(err.text) + 16];
        snprintf(text, sizeof(text), "%sregistry: %s",
                 rf_async_log_priority(STDERR_FILENO, RF_LOG_ERROR), err.text);
        rf_async_log_put(registry->async_log, text);
        return is_refused ? EXIT_USAGE : EXIT_START;
    }
    log_started(registry);
    notify_ready(registry);
    rf_watchdog_init(&registry->watchdog, &registry->notify);
    int code = wait_for_end(registry, &signals);
    exit_on_second_signal(registry->async_log);
    rf_health_monitor_stop(&registry->health);
    if (registry->health.hung_thread != nullptr) { /* a graceful stop would wait for it forever */
        rf_log(&registry->log, RF_LOG_ERROR, "stopped reason=\"a %s thread hangs\"",
               registry->health.hung_thread);
        (void)rf_async_log_flush(registry->async_log, LOG_TIMEOUT_MS);
        _exit(EXIT_THREAD);
    }
    leave(registry, code == EXIT_SUCCESS || code == EXIT_USAGE);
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

/* A start accepts certificates that a running registry refuses, such as expired ones. */
static int check_tls_files(const struct rf_registry_config *config, struct rf_error *err)
{
    const struct rf_etcd_options *etcd = &config->etcd;
    struct rf_tls_files sets[] = {
        certificate_files(&config->security.tls),
        {.user = "etcd", .paths = {etcd->ca_file, etcd->cert_file, etcd->key_file}},
    };
    for (size_t i = 0; i < RF_COUNTOF(sets); i++) {
        const int code = rf_tls_files_check(&sets[i], err);
        rf_tls_files_fini(&sets[i]);
        if (code < 0) {
            return rf_error_prefix(err, code, "the certificate for %s", sets[i].user);
        }
    }
    return 0;
}

/* -check-config and -print-config. */
static int examine_config(const struct rf_registry_config *config)
{
    struct rf_error err = {};
    if (rf_config_sources_find_typo(&config->sources, &err)) {
        fprintf(stderr, "registry: %s\n", err.text);
    }
    if (config->sources.doubt.code < 0) {
        fprintf(stderr, "registry: %s\n", config->sources.doubt.text);
    }
    if (config->check_config &&
        (rf_registry_config_check_start(config, &err) < 0 || check_tls_files(config, &err) < 0)) {
        return refuse_config(&err);
    }
    if (config->print_config) {
        rf_registry_config_print(config, stdout);
    } else {
        printf("the configuration is valid (%s)\n", config->sources.path != nullptr
                                                        ? config->sources.path
                                                        : "no configuration file was read");
    }
    return end_printing();
}

int main(int argc, char **argv)
{
    static struct rf_registry registry;
    struct rf_error err = {};
    rf_standard_fds_hold();
    json_set_alloc_funcs(rf_alloc, free); /* Jansson does not report every failed allocation */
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
    registry.tls_files = watch_certificate(&registry);
    if (rf_security_options_load(&registry.config.security_options, &registry.config.security,
                                 &registry.security, &err) < 0 ||
        rf_etcd_options_check_files(&registry.config.etcd, &err) < 0 ||
        rf_kubernetes_options_check(&registry.config.kubernetes, &err) < 0) {
        return refuse_config(&err);
    }
    registry.argc = argc;
    registry.argv = argv;
    int code = run(&registry);
    rf_registry_fini(&registry);
    if (registry.async_log != nullptr) {
        (void)rf_async_log_flush(registry.async_log, LOG_TIMEOUT_MS); /* unread lines are lost */
    }
    return code;
}
