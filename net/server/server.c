/* SPDX-License-Identifier: MIT */
#include "net/server/server.h"

#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/duration.h"
#include "core/base/random.h"
#include "core/os/file.h"
#include "net/engine/engine.h"
#include "net/server/worker.h"
#include "net/transport/tcp.h"

constexpr int CACHE_LINE_SIZE = 64;

struct rf_server {
    struct rf_log log;
    char *version;
    char *node_id;
    enum rf_engine_kind engine_kind;
    unsigned engine_features;
    char engine_reason[RF_ERROR_TEXT_SIZE];
    struct rf_address address;
    unsigned workers_count;
    unsigned started_count; /* all, including the admin worker, or none */
    bool has_begun;
    int listener_fds[RF_WORKERS_MAX]; /* of the workers, then surplus ones; -1: closed */
    struct rf_worker *workers; /* [workers_count + 1]; the last one serves the admin socket */
    const struct rf_server_counters *counters[RF_WORKERS_MAX]; /* one for each worker */
    const struct rf_histogram *latencies[RF_WORKERS_MAX];      /* one for each worker */
    struct rf_info_source info;
    struct rf_encoder *encoder;
};

int rf_busy_poll_parse(const char *text, uint32_t *ret_busy_poll_us, struct rf_error *err)
{
    if (strcmp(text, "adaptive") == 0) {
        *ret_busy_poll_us = RF_BUSY_POLL_ADAPTIVE;
        return 0;
    }
    uint64_t ns = 0;
    if (rf_duration_parse(text, &ns, nullptr) < 0 || ns > RF_BUSY_POLL_US_MAX * UINT64_C(1000)) {
        return rf_error_set(
            err, -EINVAL,
            "'%.32s': expected adaptive, 0, or a duration up to 1s with its unit, such as 50us",
            text);
    }
    *ret_busy_poll_us = (uint32_t)(ns / 1000);
    return 0;
}

/* ---- engine selection ---- */

/* Whether `code` means that io_uring is unavailable, rather than that a resource is exhausted. */
static bool is_uring_missing(int code)
{
    return code == -ENOSYS || code == -EPERM || code == -EACCES || code == -EINVAL;
}

static void describe_features(struct rf_server *server)
{
    static const char *const names[] = {"deferred task work", "multishot accept",
                                        "multishot receive", "IOSQE_CQE_SKIP_SUCCESS"};
    size_t size = sizeof(server->engine_reason);
    int used = snprintf(server->engine_reason, size, "io_uring is available");
    const char *separator = ", without ";
    for (unsigned i = 0; i < RF_COUNTOF(names); i++) {
        if ((server->engine_features & 1U << i) == 0) {
            used += snprintf(server->engine_reason + used, size - (size_t)used, "%s%s", separator,
                             names[i]);
            separator = ", ";
        }
    }
}

static int choose_engine(struct rf_server *server, const struct rf_server_config *config,
                         struct rf_error *err)
{
    server->engine_kind = RF_ENGINE_EPOLL;
    if (config->io == RF_IO_EPOLL) {
        snprintf(server->engine_reason, sizeof(server->engine_reason), "asked for");
        return 0;
    }
    struct rf_error why = {};
    int code = rf_engine_uring_probe(config->io_features_off, &server->engine_features, &why);
    if (code == 0) {
        server->engine_kind = RF_ENGINE_URING;
        describe_features(server);
        return 0;
    }
    if (config->io == RF_IO_AUTO && (is_uring_missing(code) || code == -ENOMEM)) {
        snprintf(server->engine_reason, sizeof(server->engine_reason), "%s", why.text);
        return 0;
    }
    if (!is_uring_missing(code)) {
        return rf_error_set(err, code, "%s", why.text);
    }
    const char *hint = code == -EPERM || code == -EACCES
                           ? "allow it (seccomp profile, sysctl kernel.io_uring_disabled)"
                           : "a kernel of 5.19 or newer has it,";
    return rf_error_set(err, code, "io_uring is not available: %s; %s or choose -io epoll",
                        why.text, hint);
}

/* ---- start ---- */

static unsigned usable_cores(void)
{
    cpu_set_t set;
    if (sched_getaffinity(0, sizeof(set), &set) == 0) {
        return (unsigned)CPU_COUNT(&set);
    }
    long online = sysconf(_SC_NPROCESSORS_ONLN); /* more cores than a cpu_set_t has */
    return online < 1 ? 1 : (unsigned)online;
}

static int check_config(const struct rf_server_config *config, struct rf_error *err)
{
    RF_ASSERT(config->publisher != nullptr && config->addr != nullptr);
    if (config->workers > RF_WORKERS_MAX) {
        return rf_error_set(err, -EINVAL, "%u workers, allowed 1..%d", config->workers,
                            RF_WORKERS_MAX);
    }
    if (config->busy_poll_us != RF_BUSY_POLL_ADAPTIVE &&
        config->busy_poll_us > RF_BUSY_POLL_US_MAX) {
        return rf_error_set(err, -EINVAL, "busy poll of %u us, allowed 0..%d", config->busy_poll_us,
                            RF_BUSY_POLL_US_MAX);
    }
    if (config->connections_max > RF_CONNECTIONS_MAX) {
        return rf_error_set(err, -EINVAL, "%u connections at most, allowed 1..%d",
                            config->connections_max, RF_CONNECTIONS_MAX);
    }
    return 0;
}

static uint32_t or_default(uint32_t value, uint32_t default_value)
{
    return value == 0 ? default_value : value;
}

static void describe_security(struct rf_info_source *info, const struct rf_security *security)
{
    const struct rf_tls_context *tls = security != nullptr ? security->tls : nullptr;
    const struct rf_tokens *tokens = security != nullptr ? security->tokens : nullptr;
    const struct rf_tls_validity validity =
        tls != nullptr ? rf_tls_context_validity(tls) : (struct rf_tls_validity){};
    atomic_store(&info->certificate_overdue_s, validity.overdue_s);
    atomic_store(&info->certificate_end_s, validity.end_s);
    atomic_store(&info->required_end_s, validity.required_end_s);
    atomic_store(&info->requires_tls, tls != nullptr && security->requires_tls);
    atomic_store(&info->tokens_digest, tokens != nullptr ? rf_tokens_digest(tokens) : 0);
}

static void set_info(struct rf_server *server, const struct rf_server_config *config)
{
    server->info = (struct rf_info_source){
        .program_version = server->version,
        .node_id = server->node_id,
        .instance = server->info.instance,
        .engine = server->engine_kind == RF_ENGINE_URING ? "uring" : "epoll",
        .engine_reason = server->engine_reason,
        .http_hosts = config->http_hosts,
        .advertise = config->advertise,
        .is_loopback = rf_address_is_loopback(&server->address),
        .started_ns = rf_clock_ns(),
        .started_wall_ns = rf_clock_wall_ns(),
        .connections_max = or_default(config->connections_max, RF_CONNECTIONS_MAX_DEFAULT),
        .workers_count = server->workers_count,
        .counters = server->counters,
        .latencies = server->latencies,
        .status = config->status,
        .writes = config->writes,
        .admin = config->admin,
        .admin_requests = &server->workers[server->workers_count].counters.requests,
        .dns_requests = config->dns_requests,
    };
    describe_security(&server->info, config->security);
    for (unsigned i = 0; i < server->workers_count; i++) {
        server->counters[i] = &server->workers[i].counters;
        server->latencies[i] = &server->workers[i].latency;
    }
    size_t count = 0;
    for (int i = 0; i < RF_INFO_VIEWS_MAX; i++) {
        server->info.others[i] = config->counters[i];
        count += config->counters[i].count;
    }
    RF_ASSERT(count <= RF_INFO_OTHERS_MAX);
}

/* With its own worker and limits, the admin socket stays usable when clients exhaust theirs. */
static void configure_for_admin(struct rf_worker_config *config, int listener_fd)
{
    config->is_admin = true;
    config->security = nullptr;
    config->listener_fd = listener_fd;
    config->engine_kind = RF_ENGINE_EPOLL; /* needs no locked memory */
    config->surplus_count = 0;
    config->hands_over = true; /* the listener is not ours to shut down */
    config->busy_poll_us = 0;
    config->idle_timeout_ms = RF_ADMIN_IDLE_TIMEOUT_MS;
    config->buffers_size_max = RF_ADMIN_BUFFERS_SIZE_MAX;
}

static uint64_t buffers_size_of(const struct rf_server_config *config)
{
    return config->buffers_size_max == 0 ? RF_BUFFERS_SIZE_MAX_DEFAULT : config->buffers_size_max;
}

static int start_encoder(struct rf_server *server, const struct rf_server_config *config,
                         struct rf_error *err)
{
    const uint64_t size = buffers_size_of(config) / 2;
    return rf_encoder_start(config->publisher, server->info.instance,
                            MAX(size, RF_BUFFERS_WORKER_SIZE_MIN), &server->encoder, err);
}

static int start_workers(struct rf_server *server, const struct rf_server_config *config,
                         struct rf_error *err)
{
    uint64_t buffers_size_max = buffers_size_of(config) / server->workers_count;
    if (buffers_size_max < RF_BUFFERS_WORKER_SIZE_MIN) {
        buffers_size_max = RF_BUFFERS_WORKER_SIZE_MIN;
    }
    const uint32_t stall_ms = or_default(config->stall_timeout_ms, RF_STALL_TIMEOUT_MS_DEFAULT);
    struct rf_worker_config worker_config = {
        .engine_kind = server->engine_kind,
        .engine_features = server->engine_features,
        .engine_buffers_count =
            config->io_buffers_count == 0 ? RF_ENGINE_BUFFERS_COUNT : config->io_buffers_count,
        .workers = server->workers,
        .prefixes_seed = rf_random_seed(),
        .publisher = config->publisher,
        .encoder = server->encoder,
        .info = &server->info,
        .log = &server->log,
        .security = config->security,
        .surplus_fds = server->listener_fds + server->workers_count,
        .surplus_count = config->inherited_count > server->workers_count
                             ? config->inherited_count - server->workers_count
                             : 0,
        .hands_over = config->hands_over,
        .busy_poll_us = config->busy_poll_us,
        .detect_timeout_ms = or_default(config->detect_timeout_ms, 3 * MAX(stall_ms, 1000)),
        .stall_timeout_ms = stall_ms,
        .idle_timeout_ms = config->idle_timeout_ms,
        .buffers_size_max = buffers_size_max,
    };
    memset(server->workers, 0, (server->workers_count + 1) * sizeof(struct rf_worker));
    set_info(server, config);
    const unsigned count = server->workers_count + (config->admin != nullptr);
    for (unsigned i = 0; i < count; i++) {
        worker_config.index = i;
        if (i < server->workers_count) {
            worker_config.listener_fd = server->listener_fds[i];
        } else {
            configure_for_admin(&worker_config, config->admin_fd);
        }
        int code = rf_worker_start(&server->workers[i], &worker_config, err);
        for (unsigned started = i; code < 0 && started > 0; started--) {
            rf_worker_cancel(&server->workers[started - 1]);
        }
        if (code < 0) {
            return code;
        }
    }
    server->started_count = count;
    if (!config->is_held) {
        rf_server_begin(server);
    }
    return 0;
}

/* The workers' rings need more locked memory than the probe did. With RF_IO_AUTO, fall back to
 * epoll if it runs out. */
static int start_workers_with_fallback(struct rf_server *server,
                                       const struct rf_server_config *config, struct rf_error *err)
{
    struct rf_error why = {};
    int code = start_workers(server, config, &why);
    if (code == -ENOMEM && config->io == RF_IO_AUTO && server->engine_kind == RF_ENGINE_URING) {
        server->engine_kind = RF_ENGINE_EPOLL;
        server->engine_features = 0;
        snprintf(server->engine_reason, sizeof(server->engine_reason), "%s", why.text);
        code = start_workers(server, config, &why);
    }
    if (code == -EMFILE || code == -ENFILE) {
        return rf_error_set(err, code, "%s; raise the limit of open files", why.text);
    }
    return code < 0 ? rf_error_set(err, code, "%s", why.text) : 0;
}

/* After an error, rf_server_free undoes what was done. */
static int start(struct rf_server *server, const struct rf_server_config *config,
                 struct rf_error *err)
{
    unsigned count = config->workers == 0 ? usable_cores() : config->workers;
    if (config->workers == 0 && config->cpu_quota != 0) {
        count = MIN(count, config->cpu_quota);
    }
    count = MIN(RF_WORKERS_MAX, count);
    static_assert(sizeof(struct rf_worker) % CACHE_LINE_SIZE == 0, "no two share a line");
    server->workers = aligned_alloc(CACHE_LINE_SIZE, (count + 1) * sizeof(struct rf_worker));
    if (server->workers == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for %u workers", count);
    }
    server->workers_count = count;
    int code = choose_engine(server, config, err);
    if (code < 0) {
        return code;
    }
    code = config->inherited_count > 0
               ? rf_listeners_inherit(config->inherited_count, server->listener_fds, count, err)
               : rf_listeners_open(config->addr, server->listener_fds, count, err);
    if (code < 0) {
        return code;
    }
    server->address = rf_socket_address(server->listener_fds[0]);
    code = start_encoder(server, config, err);
    if (code < 0) {
        return code;
    }
    return start_workers_with_fallback(server, config, err);
}

int rf_server_start(const struct rf_server_config *config, struct rf_server **ret_server,
                    struct rf_error *err)
{
    int code = check_config(config, err);
    if (code < 0) {
        return code;
    }
    struct rf_server *server = rf_alloc(sizeof(*server));
    server->log = config->log;
    server->version = rf_strdup(config->version != nullptr ? config->version : "");
    server->node_id = rf_strdup(config->node_id != nullptr ? config->node_id : "");
    server->info.instance = rf_random_seed() | 1; /* never 0 */
    for (unsigned i = 0; i < RF_WORKERS_MAX; i++) {
        server->listener_fds[i] = i < config->inherited_count ? config->inherited_fds[i] : -1;
    }
    code = start(server, config, err);
    if (code < 0) {
        rf_server_free(server);
        return code;
    }
    rf_log(&server->log, RF_LOG_DEBUG,
           "listening addr=%s port=%u workers=%u engine=%s reason=\"%s\"", config->addr,
           server->address.port, server->workers_count, server->info.engine, server->engine_reason);
    *ret_server = server;
    return 0;
}

void rf_server_begin(struct rf_server *server)
{
    RF_ASSERT(!server->has_begun);
    server->has_begun = true;
    for (unsigned i = 0; i < server->started_count; i++) {
        rf_worker_begin(&server->workers[i]);
    }
}

const int *rf_server_listeners(const struct rf_server *server)
{
    return server->listener_fds;
}

void rf_server_reconfigure(struct rf_server *server, const struct rf_server_config *config)
{
    atomic_store(&server->info.connections_max,
                 or_default(config->connections_max, RF_CONNECTIONS_MAX_DEFAULT));
    for (unsigned i = 0; i < server->started_count && i < server->workers_count; i++) {
        atomic_store(&server->workers[i].busy_poll_us, config->busy_poll_us);
    }
    rf_server_set_security(server, config->security); /* this wakes the workers */
}

void rf_server_set_security(struct rf_server *server, struct rf_security *security)
{
    describe_security(&server->info, security);
    for (unsigned i = 0; i < server->started_count && i < server->workers_count; i++) {
        rf_security_offer(&server->workers[i].security, security);
        rf_engine_wake(server->workers[i].engine);
    }
}

uint64_t rf_server_heartbeat(struct rf_server *server)
{
    uint64_t oldest_ns = UINT64_MAX;
    for (unsigned i = 0; i < server->started_count; i++) {
        oldest_ns = rf_earlier(oldest_ns, atomic_load(&server->workers[i].woken_ns));
        rf_engine_wake(server->workers[i].engine);
    }
    return oldest_ns;
}

bool rf_server_has_failed(const struct rf_server *server)
{
    for (unsigned i = 0; i < server->started_count; i++) {
        if (atomic_load(&server->workers[i].has_failed)) {
            return true;
        }
    }
    return false;
}

void rf_server_set_hung_thread(struct rf_server *server, const char *name)
{
    atomic_store(&server->info.hung_thread, name);
}

const struct rf_address *rf_server_address(const struct rf_server *server)
{
    return &server->address;
}

uint16_t rf_server_port(const struct rf_server *server)
{
    return server->address.port;
}

void rf_server_set_gossip(struct rf_server *server, const char *address)
{
    atomic_store_explicit(&server->info.gossip, address, memory_order_release);
}

void rf_server_set_leaving(struct rf_server *server)
{
    atomic_store_explicit(&server->info.is_leaving, true, memory_order_relaxed);
}

const struct rf_info_source *rf_server_info(const struct rf_server *server)
{
    return &server->info;
}

void rf_server_notify(struct rf_server *server)
{
    for (unsigned i = 0; i < server->started_count; i++) {
        rf_worker_notify(&server->workers[i]);
    }
}

/* ---- stop ---- */

unsigned rf_server_stop(struct rf_server *server, unsigned timeout_ms)
{
    while (!server->has_begun && server->started_count > 0) {
        rf_worker_cancel(&server->workers[--server->started_count]);
    }
    uint64_t deadline_ns = rf_clock_ns() + (uint64_t)timeout_ms * RF_MS;
    for (unsigned i = 0; i < server->started_count; i++) {
        rf_worker_stop(&server->workers[i], deadline_ns);
    }
    unsigned dropped_count = 0;
    for (unsigned i = 0; i < server->started_count; i++) {
        dropped_count += rf_worker_join(&server->workers[i]);
    }
    while (server->started_count > 0) {
        rf_worker_fini(&server->workers[--server->started_count]);
    }
    rf_encoder_free(server->encoder);
    server->encoder = nullptr;
    for (unsigned i = 0; i < RF_WORKERS_MAX; i++) {
        rf_close(&server->listener_fds[i]);
    }
    return dropped_count;
}

void rf_server_free(struct rf_server *server)
{
    if (server == nullptr) {
        return;
    }
    (void)rf_server_stop(server, 0); /* a caller that needs the count stops it first */
    free(server->workers);
    free(server->version);
    free(server->node_id);
    free(server);
}
