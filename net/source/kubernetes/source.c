/* SPDX-License-Identifier: MIT
 *
 * source.c - the driver for members from the EndpointSlices of Kubernetes.
 *
 * One thread sends the requests of a reflector for each namespace, and reports to a mirror. The
 * source is as fresh as its least fresh namespace, but a group depends only on its own.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/os/loop.h"
#include "core/os/text_file.h"
#include "net/outbound/curl.h"
#include "net/source/driver.h"
#include "net/source/kubernetes/options.h"
#include "net/source/kubernetes/reflector.h"
#include "net/source/mirror.h"

constexpr int STALE_AFTER_MS = 3 * RF_REFLECTOR_PROBE_INTERVAL_MS; /* one probe may fail */
constexpr int CONNECT_TIMEOUT_MS = 8 * 1000; /* allows one DNS timeout of 5 s */
constexpr int POLL_MS_MAX = 1000;
/* a pod takes about 180 bytes, and twice that during a list */
constexpr int MEMORY_SIZE_MAX = 256 << 20;
constexpr int FDS_OF_SOURCE = 8;
constexpr int FDS_OF_REQUEST = 3; /* while it resolves a name */
constexpr int STATUS_OK = 200;

static_assert((int)RF_KUBERNETES_NAMESPACES_MAX <= RF_MIRROR_NAMESPACES_MAX, "each has a state");

struct transfer {
    struct rf_reflector *reflector;
    enum rf_reflector_channel channel;
    struct rf_transfer http; /* open while a request is running */
};

struct rf_kubernetes_source {
    struct rf_kubernetes_context context;
    const struct rf_kubernetes_options *options;
    struct rf_mirror *mirror;
    struct rf_log log;
    struct rf_tls_files tls_files;
    CURLM *multi;
    struct rf_loop loop; /* it is woken only to stop */

    uint64_t started_ns;

    /* As reported to the mirror. */
    uint64_t namespace_confirmed_ns[RF_KUBERNETES_NAMESPACES_MAX];
    uint64_t confirmed_ns;
    struct rf_error failure;

    size_t count;
    struct rf_reflector *reflectors[RF_KUBERNETES_NAMESPACES_MAX];
    struct transfer transfers[RF_KUBERNETES_NAMESPACES_MAX * RF_REFLECTOR_CHANNELS_COUNT];
};

static size_t reflectors_count(const struct rf_kubernetes_options *options)
{
    return options->namespaces_count > 0 ? options->namespaces_count : 1;
}

/* ---- requests ---- */

static int status_of(const struct transfer *transfer)
{
    return (int)rf_transfer_info(&transfer->http, CURLINFO_RESPONSE_CODE);
}

static size_t receive(const char *bytes, size_t item_size, size_t count, void *context)
{
    const struct transfer *transfer = context;
    if (status_of(transfer) != STATUS_OK) {
        return 0; /* the status says enough */
    }
    rf_reflector_receive(transfer->reflector, transfer->channel, rf_slice(bytes, item_size * count),
                         rf_clock_ns());
    return rf_reflector_is_cancelled(transfer->reflector, transfer->channel) ? 0 : count;
}

static void end_transfer(struct transfer *transfer, const char *error)
{
    rf_reflector_end(transfer->reflector, transfer->channel, status_of(transfer), error,
                     rf_clock_ns());
    rf_transfer_close(&transfer->http);
}

/*
 * The token is read each time, because the kubelet replaces it. Each request has a connection of
 * its own, so that none inherits a dead one.
 */
static int start_transfer(struct rf_kubernetes_source *source, struct transfer *transfer,
                          const struct rf_reflector_request *request, struct rf_error *err)
{
    const struct rf_kubernetes_options *options = source->options;
    struct rf_slice token;
    const int code = rf_kubernetes_read_token(options, &token, err);
    if (code < 0) {
        return code;
    }
    char url[sizeof(options->url) + sizeof(request->path)];
    snprintf(url, sizeof(url), "%s%s", options->url, request->path);
    const struct rf_transfer_config config = {.url = url,
                                              .headers = {"Accept: application/json"},
                                              .token = (const char *)token.data,
                                              .ca_file = options->ca_file,
                                              .timeout_ms = request->timeout_ms,
                                              .connect_timeout_ms = CONNECT_TIMEOUT_MS,
                                              .on_body = receive,
                                              .context = transfer};
    const bool is_started = rf_transfer_open(&transfer->http, source->multi, &config) &&
                            rf_transfer_use_files(&transfer->http, &source->tls_files) &&
                            RF_TRANSFER_SET(&transfer->http, FORBID_REUSE, 1L) &&
                            RF_TRANSFER_SET(&transfer->http, SSL_SESSIONID_CACHE, 0L);
    rf_text_file_free(token);
    return is_started ? 0 : rf_error_set(err, -ENOMEM, "libcurl cannot start a request");
}

/* Only TLS errors quote libcurl's details. The others contain times, and would be logged again. */
static const char *explain(const struct rf_transfer *transfer, struct rf_error *err)
{
    const CURLcode code = transfer->result;
    const long error = rf_transfer_info(transfer, CURLINFO_OS_ERRNO);
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
        (void)rf_error_set(err, RF_ETLS, "%s; check -kubernetes-ca-file", transfer->error);
    } else if (code == CURLE_OPERATION_TIMEDOUT) {
        (void)rf_error_set(err, -ETIMEDOUT,
                           "the request timed out: check the network, the API server and its etcd");
    } else {
        (void)rf_error_set(err, -EIO, "%s: check -kubernetes, the network and the API server",
                           code == CURLE_COULDNT_CONNECT && error != 0
                               ? rf_strerror(-(int)error)
                               : rf_curl.easy_strerror(code));
    }
    return err->text;
}

static void run_transfers(struct rf_kubernetes_source *source)
{
    (void)rf_transfers_run(source->multi); /* the next round tries again */
    for (size_t i = 0; i < source->count * RF_REFLECTOR_CHANNELS_COUNT; i++) {
        const struct rf_transfer *http = &source->transfers[i].http;
        struct rf_error err;
        if (http->is_done) {
            end_transfer(&source->transfers[i],
                         http->result == CURLE_OK ? nullptr : explain(http, &err));
        }
    }
}

/* Returns when it is due again. */
static uint64_t run_reflectors(struct rf_kubernetes_source *source)
{
    const uint64_t now_ns = rf_clock_ns();
    for (size_t i = 0; i < source->count * RF_REFLECTOR_CHANNELS_COUNT; i++) {
        struct transfer *transfer = &source->transfers[i];
        if (rf_reflector_is_cancelled(transfer->reflector, transfer->channel)) {
            end_transfer(transfer, nullptr);
        }
        struct rf_reflector_request request;
        struct rf_error err;
        if (rf_reflector_begin(transfer->reflector, transfer->channel, now_ns, &request) &&
            start_transfer(source, transfer, &request, &err) < 0) {
            end_transfer(transfer, err.text);
        }
    }
    uint64_t next_ns = now_ns + POLL_MS_MAX * RF_MS;
    for (size_t i = 0; i < source->count; i++) {
        next_ns = rf_earlier(next_ns, rf_reflector_tick(source->reflectors[i], now_ns));
    }
    return next_ns;
}

/* ---- reports to the mirror ---- */

static struct rf_mirror *mirror_of(struct rf_kubernetes_context *context)
{
    return RF_CONTAINER(context, struct rf_kubernetes_source, context)->mirror;
}

static bool put_group(struct rf_kubernetes_context *context, const struct rf_source_group *group)
{
    return rf_mirror_put(mirror_of(context), group) != 0;
}

static const struct rf_group_state *find_group(struct rf_kubernetes_context *context,
                                               const char *group)
{
    return rf_mirror_find(mirror_of(context), group);
}

static void skip_object(struct rf_kubernetes_context *context, const char *object,
                        const char *reason)
{
    rf_mirror_skip(mirror_of(context), "", object, reason);
}

/* The source as a whole is first confirmed, which makes the registry ready, when one namespace has
 * been listed and each other one has been listed or has failed. Returns whether it has confirmed.
 */
static bool report_freshness(struct rf_kubernetes_source *source)
{
    uint64_t confirmed_ns = UINT64_MAX;
    uint64_t version = 0;
    bool has_listed = false;
    bool is_pending = false;
    for (size_t i = 0; i < source->count; i++) {
        const struct rf_reflector_status status = rf_reflector_status(source->reflectors[i]);
        if (status.has_listed && status.confirmed_ns != source->namespace_confirmed_ns[i]) {
            source->namespace_confirmed_ns[i] = status.confirmed_ns;
            rf_mirror_confirm_namespace(source->mirror, i, status.confirmed_ns);
        }
        has_listed |= status.has_listed;
        is_pending |= !status.has_listed && status.failure == nullptr;
        confirmed_ns =
            rf_earlier(confirmed_ns, status.has_listed ? status.confirmed_ns : source->started_ns);
        version = MAX(status.version, version);
    }
    if (!has_listed || is_pending || confirmed_ns == source->confirmed_ns) {
        return false;
    }
    source->confirmed_ns = confirmed_ns;
    rf_mirror_confirm(source->mirror, confirmed_ns, version);
    return true;
}

/* Only the first failing namespace is reported, so that several do not take turns in the log. */
static void report(struct rf_kubernetes_source *source)
{
    if (report_freshness(source)) {
        source->failure.text[0] = '\0';
    }
    for (size_t i = 0; i < source->count; i++) {
        const char *text = rf_reflector_status(source->reflectors[i]).failure;
        if (text == nullptr) {
            continue;
        }
        const char *namespace = source->options->namespaces[i];
        struct rf_error failure;
        (void)rf_error_set(&failure, -EIO, "%s%s at %s: %s",
                           namespace != nullptr ? "namespace " : "all namespaces",
                           namespace != nullptr ? namespace : "", source->options->url, text);
        if (strcmp(failure.text, source->failure.text) != 0) {
            source->failure = failure;
            rf_mirror_fail(source->mirror, failure.text);
        }
        return;
    }
}

/* ---- the thread ---- */

static void *run(void *context)
{
    struct rf_kubernetes_source *source = context;
    struct pollfd stop = {.fd = source->loop.wake_fd, .events = POLLIN};
    rf_mirror_begin_list(source->mirror);
    while (rf_loop_continues(&source->loop)) {
        rf_tls_files_poll(&source->tls_files, rf_clock_ns());
        run_transfers(source);
        const uint64_t next_ns = run_reflectors(source);
        report(source);
        rf_transfers_wait(source->multi, &stop, 1, next_ns);
    }
    return nullptr;
}

static int open_mirror(struct rf_kubernetes_source *source, int data_dir_fd,
                       const struct rf_log *log, struct rf_error *err)
{
    const struct rf_kubernetes_options *options = source->options;
    /* Without the URL, which may change while the cluster stays the same. */
    char scope[sizeof("ipv4") + sizeof(options->storage)];
    size_t size = (size_t)snprintf(scope, sizeof(scope), options->is_ipv6 ? "ipv6" : "ipv4");
    for (size_t i = 0; i < options->namespaces_count; i++) {
        size += (size_t)snprintf(scope + size, sizeof(scope) - size, ",%s", options->namespaces[i]);
    }
    const struct rf_mirror_config config = {.source = RF_MEMBER_KUBERNETES,
                                            .stale_after_ms = STALE_AFTER_MS,
                                            .scope = scope,
                                            .namespaces = options->namespaces,
                                            .namespaces_count = source->count,
                                            .data_dir_fd = data_dir_fd,
                                            .log = *log};
    return rf_mirror_new(&config, &source->mirror, err);
}

static int start_thread(struct rf_kubernetes_source *source, struct rf_error *err)
{
    for (size_t i = 0; i < source->count; i++) {
        source->reflectors[i] =
            RF_MUST(rf_reflector_new(&source->context, source->options->namespaces[i]));
    }
    for (size_t i = 0; i < source->count * RF_REFLECTOR_CHANNELS_COUNT; i++) {
        source->transfers[i].reflector = source->reflectors[i / RF_REFLECTOR_CHANNELS_COUNT];
        source->transfers[i].channel = (enum rf_reflector_channel)(i % RF_REFLECTOR_CHANNELS_COUNT);
    }
    source->multi = RF_MUST(rf_curl.multi_init());
    const int code = rf_loop_open(&source->loop, err);
    if (code < 0) {
        return code;
    }
    return rf_loop_start(&source->loop, "kubernetes", run, source, err);
}

static int open_source(const struct rf_driver_config *config, struct rf_external *ret,
                       struct rf_error *err)
{
    const struct rf_kubernetes_options *options = config->options;
    struct rf_kubernetes_source *source = ret->state = rf_alloc(sizeof(*source));
    source->context = (struct rf_kubernetes_context){.is_ipv6 = options->is_ipv6,
                                                     .seed = rf_random_seed(),
                                                     .size_max = MEMORY_SIZE_MAX,
                                                     .put = put_group,
                                                     .find = find_group,
                                                     .skip = skip_object};
    source->options = options;
    source->started_ns = rf_clock_ns();
    source->count = reflectors_count(options);
    source->log = config->log;
    source->tls_files = (struct rf_tls_files){
        .user = "kubernetes", .paths[RF_TLS_CA] = options->ca_file, .log = &source->log};
    rf_tls_files_init(&source->tls_files);
    if (rf_curl_load(err) < 0 || open_mirror(source, config->data_dir_fd, &config->log, err) < 0 ||
        start_thread(source, err) < 0) {
        return rf_error_prefix(err, err->code, "option -kubernetes");
    }
    rf_log(&config->log, RF_LOG_INFO, "kubernetes url=%s namespaces=%s family=%s", options->url,
           options->namespaces_count > 0 ? options->namespaces_text : "*",
           options->is_ipv6 ? "ipv6" : "ipv4");
    ret->source = rf_mirror_source(source->mirror);
    return 0;
}

/* Does not wait for the server. */
static void free_source(void *state)
{
    struct rf_kubernetes_source *source = state;
    rf_loop_close(&source->loop);
    if (source->multi != nullptr) {
        for (size_t i = 0; i < source->count * RF_REFLECTOR_CHANNELS_COUNT; i++) {
            rf_transfer_close(&source->transfers[i].http);
        }
        (void)rf_curl.multi_cleanup(source->multi);
    }
    for (size_t i = 0; i < source->count; i++) {
        rf_reflector_free(source->reflectors[i]);
    }
    rf_mirror_free(source->mirror);
    rf_tls_files_fini(&source->tls_files);
    free(source);
}

static unsigned count_fds(const void *untyped)
{
    const struct rf_kubernetes_options *options = untyped;
    const size_t requests = reflectors_count(options) * RF_REFLECTOR_CHANNELS_COUNT;
    return options->server != nullptr ? (unsigned)(FDS_OF_SOURCE + requests * FDS_OF_REQUEST) : 0;
}

const struct rf_driver rf_kubernetes_driver = {
    .count_fds = count_fds, .open = open_source, .free = free_source};
