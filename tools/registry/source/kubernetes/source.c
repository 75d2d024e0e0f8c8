/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/kubernetes/source.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/base/thread.h"
#include "core/security/secret_file.h"
#include "tools/common/curl.h"
#include "tools/registry/source/kubernetes/reflector.h"
#include "tools/registry/source/mirror.h"

enum {
    STALE_AFTER_MS = 3 * RF_REFLECTOR_PROBE_INTERVAL_MS, /* one probe may fail */
    CONNECT_TIMEOUT_MS = 8 * 1000,                       /* allows one DNS timeout of 5 s */
    POLL_MS_MAX = 1000,
    MEMORY_SIZE_MAX = 256 << 20, /* a pod takes about 150 bytes, and twice that during a list */
    FDS_OF_SOURCE = 8,
    FDS_OF_REQUEST = 3, /* while it resolves a name */
    STATUS_OK = 200,
};

struct transfer {
    struct rf_reflector *reflector;
    enum rf_reflector_channel channel;
    CURL *easy; /* NULL: no request is running */
    char error[CURL_ERROR_SIZE];
};

struct rf_kubernetes_source {
    struct rf_kubernetes_context context;
    const struct rf_kubernetes_options *options;
    struct rf_mirror *mirror;
    CURLM *multi;
    pthread_t thread;
    bool has_thread;
    atomic_bool is_stopping;
    _Atomic uint64_t moved_ns;

    /* As reported to the mirror. */
    bool has_listed;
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
    long status = 0;
    (void)rf_curl.easy_getinfo(transfer->easy, CURLINFO_RESPONSE_CODE, &status); /* or it stays 0 */
    return (int)status;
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

#define SET(option, value) \
    (rf_curl.easy_setopt(transfer->easy, CURLOPT_##option, value) == CURLE_OK)

static bool configure_tls(const struct transfer *transfer, const char *ca_file)
{
#if LIBCURL_VERSION_NUM >= 0x075700
    /* Notice a rotated CA. Older versions have no cache, and refuse the option. */
    (void)(ca_file != NULL && SET(CA_CACHE_TIMEOUT, 0L));
#endif
    return SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2) && SET(SSL_SESSIONID_CACHE, 0L) &&
           (ca_file == NULL || (SET(CAINFO, ca_file) && SET(CAPATH, (char *)NULL)));
}

/* Each request has a connection of its own, so that none inherits a dead one. */
static bool configure(struct transfer *transfer, const struct rf_kubernetes_options *options,
                      const struct rf_reflector_request *request, const char *token)
{
    static char accept_header[] = "Accept: application/json";
    static const struct curl_slist headers = {.data = accept_header};
    char url[sizeof(options->url) + sizeof(request->path)];
    (void)snprintf(url, sizeof(url), "%s%s", options->url, request->path);
    transfer->error[0] = '\0';
#if LIBCURL_VERSION_NUM >= 0x075700
    (void)SET(QUICK_EXIT, 1L); /* do not wait for a stuck DNS lookup */
#endif
    return SET(URL, url) && SET(PROXY, "") && SET(NOSIGNAL, 1L) && SET(FORBID_REUSE, 1L) &&
           SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(HTTPHEADER, &headers) &&
           SET(USERAGENT, "regfast/" RF_VERSION) && configure_tls(transfer, options->ca_file) &&
           (token == NULL ||
            (SET(HTTPAUTH, (long)CURLAUTH_BEARER) && SET(XOAUTH2_BEARER, token))) &&
           SET(CONNECTTIMEOUT_MS, (long)CONNECT_TIMEOUT_MS) &&
           SET(TIMEOUT_MS, (long)request->timeout_ms) && SET(ERRORBUFFER, transfer->error) &&
           SET(WRITEFUNCTION, receive) && SET(WRITEDATA, transfer) && SET(PRIVATE, transfer);
}

static void close_transfer(struct rf_kubernetes_source *source, struct transfer *transfer)
{
    if (transfer->easy != NULL) {
        (void)rf_curl.multi_remove_handle(source->multi, transfer->easy); /* even if not added */
        rf_curl.easy_cleanup(transfer->easy);
        transfer->easy = NULL;
    }
}

static void end_transfer(struct rf_kubernetes_source *source, struct transfer *transfer,
                         const char *error)
{
    rf_reflector_end(transfer->reflector, transfer->channel,
                     transfer->easy != NULL ? status_of(transfer) : 0, error, rf_clock_ns());
    close_transfer(source, transfer);
}

/* The token is read each time, because the kubelet replaces it. */
static int start_transfer(struct rf_kubernetes_source *source, struct transfer *transfer,
                          const struct rf_reflector_request *request, struct rf_error *err)
{
    struct rf_slice token;
    const int code = rf_kubernetes_read_token(source->options, &token, err);
    if (code < 0) {
        return code;
    }
    transfer->easy = rf_curl.easy_init();
    const bool is_started =
        transfer->easy != NULL &&
        configure(transfer, source->options, request, (const char *)token.data) &&
        rf_curl.multi_add_handle(source->multi, transfer->easy) == CURLM_OK;
    rf_secret_file_free(token);
    return is_started ? 0 : rf_error_set(err, -ENOMEM, "libcurl cannot start a request");
}

/* Only TLS errors quote libcurl's details. The others contain times, and would be logged again. */
static const char *explain(const struct transfer *transfer, CURLcode code, struct rf_error *err)
{
    long error = 0;
    (void)rf_curl.easy_getinfo(transfer->easy, CURLINFO_OS_ERRNO, &error); /* or it stays 0 */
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
    int count;
    (void)rf_curl.multi_perform(source->multi, &count); /* the next round tries again */
    for (const CURLMsg *end; (end = rf_curl.multi_info_read(source->multi, &count)) != NULL;) {
        char *private = NULL;
        (void)rf_curl.easy_getinfo(end->easy_handle, CURLINFO_PRIVATE, &private);
        struct transfer *transfer = (struct transfer *)(void *)private;
        struct rf_error err;
        const CURLcode code = end->data.result;
        end_transfer(source, transfer, code == CURLE_OK ? NULL : explain(transfer, code, &err));
    }
}

/* Returns when it is due again. */
static uint64_t run_reflectors(struct rf_kubernetes_source *source)
{
    const uint64_t now_ns = rf_clock_ns();
    for (size_t i = 0; i < source->count * RF_REFLECTOR_CHANNELS_COUNT; i++) {
        struct transfer *transfer = &source->transfers[i];
        if (rf_reflector_is_cancelled(transfer->reflector, transfer->channel)) {
            end_transfer(source, transfer, NULL);
        }
        struct rf_reflector_request request;
        struct rf_error err;
        if (rf_reflector_begin(transfer->reflector, transfer->channel, now_ns, &request) &&
            start_transfer(source, transfer, &request, &err) < 0) {
            end_transfer(source, transfer, err.text);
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

static void skip_object(struct rf_kubernetes_context *context, const char *object,
                        const char *reason)
{
    rf_mirror_skip(mirror_of(context), object, reason);
}

/* Restored groups stay until every namespace has been listed. Returns whether it has confirmed. */
static bool report_freshness(struct rf_kubernetes_source *source)
{
    uint64_t confirmed_ns = UINT64_MAX;
    uint64_t version = 0;
    for (size_t i = 0; i < source->count; i++) {
        const struct rf_reflector_status status = rf_reflector_status(source->reflectors[i]);
        if (!status.has_listed) {
            return false;
        }
        confirmed_ns = rf_earlier(confirmed_ns, status.confirmed_ns);
        version = status.version > version ? status.version : version;
    }
    if (!source->has_listed) {
        source->has_listed = true;
        rf_mirror_end_list(source->mirror);
    }
    if (confirmed_ns == source->confirmed_ns) {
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
        if (text == NULL) {
            continue;
        }
        const char *namespace = source->options->namespaces[i];
        struct rf_error failure;
        (void)rf_error_set(&failure, -EIO, "%s%s at %s: %s",
                           namespace != NULL ? "namespace " : "all namespaces",
                           namespace != NULL ? namespace : "", source->options->url, text);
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
    (void)pthread_setname_np(pthread_self(), "rf-kubernetes"); /* cosmetic */
    rf_mirror_begin_list(source->mirror);
    while (!atomic_load(&source->is_stopping)) {
        run_transfers(source);
        const uint64_t next_ns = run_reflectors(source);
        report(source);
        const uint64_t now_ns = rf_clock_ns();
        atomic_store_explicit(&source->moved_ns, now_ns, memory_order_relaxed);
        const int timeout_ms = next_ns > now_ns ? (int)((next_ns - now_ns + RF_MS - 1) / RF_MS) : 0;
        if (rf_curl.multi_poll(source->multi, NULL, 0, timeout_ms, NULL) != CURLM_OK) {
            rf_clock_sleep(10 * RF_MS); /* out of memory */
        }
    }
    return NULL;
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
                                            .data_dir_fd = data_dir_fd,
                                            .log = *log};
    return rf_mirror_new(&config, &source->mirror, err);
}

static int start_thread(struct rf_kubernetes_source *source, struct rf_error *err)
{
    for (size_t i = 0; i < source->count; i++) {
        source->reflectors[i] = rf_reflector_new(&source->context, source->options->namespaces[i]);
        if (source->reflectors[i] == NULL) {
            return rf_error_set(err, -ENOMEM, "out of memory");
        }
    }
    for (size_t i = 0; i < source->count * RF_REFLECTOR_CHANNELS_COUNT; i++) {
        source->transfers[i].reflector = source->reflectors[i / RF_REFLECTOR_CHANNELS_COUNT];
        source->transfers[i].channel = (enum rf_reflector_channel)(i % RF_REFLECTOR_CHANNELS_COUNT);
    }
    source->multi = rf_curl.multi_init();
    if (source->multi == NULL) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    const int code = rf_thread_start(&source->thread, run, source);
    source->has_thread = code == 0;
    return code < 0 ? rf_error_set(err, code, "cannot start a thread: %s", rf_strerror(code)) : 0;
}

int rf_kubernetes_source_start(const struct rf_kubernetes_options *options, int data_dir_fd,
                               const struct rf_log *log, struct rf_kubernetes_source **ret_source,
                               struct rf_error *err)
{
    struct rf_kubernetes_source *source = calloc(1, sizeof(*source));
    if (source == NULL) {
        return rf_error_set(err, -ENOMEM, "option -kubernetes: out of memory");
    }
    source->context = (struct rf_kubernetes_context){.is_ipv6 = options->is_ipv6,
                                                     .seed = rf_random_seed(),
                                                     .size_max = MEMORY_SIZE_MAX,
                                                     .put = put_group,
                                                     .skip = skip_object};
    source->options = options;
    source->count = reflectors_count(options);
    atomic_init(&source->moved_ns, rf_clock_ns());
    int code = rf_curl_load(err);
    code = code < 0 ? code : open_mirror(source, data_dir_fd, log, err);
    code = code < 0 ? code : start_thread(source, err);
    if (code < 0) {
        rf_kubernetes_source_free(source);
        return rf_error_prefix(err, code, "option -kubernetes");
    }
    rf_log(log, RF_LOG_INFO, "kubernetes url=%s namespaces=%s family=%s", options->url,
           options->namespaces_count > 0 ? options->namespaces_text : "*",
           options->is_ipv6 ? "ipv6" : "ipv4");
    *ret_source = source;
    return 0;
}

void rf_kubernetes_source_free(struct rf_kubernetes_source *source)
{
    if (source == NULL) {
        return;
    }
    if (source->has_thread) {
        atomic_store(&source->is_stopping, true);
        (void)rf_curl.multi_wakeup(source->multi); /* or its poll ends within POLL_MS_MAX */
        (void)pthread_join(source->thread, NULL);
    }
    for (size_t i = 0; i < source->count * RF_REFLECTOR_CHANNELS_COUNT; i++) {
        close_transfer(source, &source->transfers[i]);
    }
    if (source->multi != NULL) {
        (void)rf_curl.multi_cleanup(source->multi);
    }
    for (size_t i = 0; i < source->count; i++) {
        rf_reflector_free(source->reflectors[i]);
    }
    rf_mirror_free(source->mirror);
    free(source);
}

struct rf_source *rf_kubernetes_source_interface(struct rf_kubernetes_source *source)
{
    return rf_mirror_source(source->mirror);
}

uint64_t rf_kubernetes_source_moved_ns(const struct rf_kubernetes_source *source)
{
    return source != NULL ? atomic_load_explicit(&source->moved_ns, memory_order_relaxed)
                          : UINT64_MAX;
}

unsigned rf_kubernetes_source_fds(const struct rf_kubernetes_options *options)
{
    const size_t requests = reflectors_count(options) * RF_REFLECTOR_CHANNELS_COUNT;
    return options->server != NULL ? (unsigned)(FDS_OF_SOURCE + requests * FDS_OF_REQUEST) : 0;
}
