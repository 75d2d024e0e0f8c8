/* SPDX-License-Identifier: MIT */
#include "net/source/kubernetes/reflector.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/backoff.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/encoding/percent.h"
#include "net/source/kubernetes/groups.h"

constexpr int WATCH_S = 30;                           /* after which the server ends a watch */
constexpr int DATA_TIMEOUT_MS = (WATCH_S + 5) * 1000; /* only this detects a dead connection */
constexpr int PROBE_TIMEOUT_MS = RF_REFLECTOR_PROBE_INTERVAL_MS - 1000;
constexpr int WATCHES_APART_MS = 1000; /* if the server ends each one at once */
constexpr int BACKOFF_MS_MIN = 200;
constexpr int BACKOFF_MS_MAX = 6400;
constexpr int EXPIRIES_SILENT_MAX = 6; /* in a row; by then the backoff is at its maximum */

constexpr int PAGE_ITEMS = 32; /* of up to 1000 endpoints, which take about 300 KB */
constexpr int PAGES_MAX = 16384;
constexpr int CONTINUE_SIZE_MAX = 2048;
constexpr int BODY_CAPACITY_MIN = 4096;

constexpr int STATUS_OK = 200;
constexpr int STATUS_UNAUTHORIZED = 401;
constexpr int STATUS_FORBIDDEN = 403;
constexpr int STATUS_GONE = 410;

static_assert(3 * CONTINUE_SIZE_MAX + 512 <= RF_REFLECTOR_PATH_SIZE, "room for the escaped token");

static const struct resource {
    const char *api, *name, *list_kind;
    const char *selector; /* escaped for a URL */
} resources[RF_KUBERNETES_KINDS_COUNT] = {
    [RF_KUBERNETES_SLICES] = {"/apis/discovery.k8s.io/v1", "endpointslices", "EndpointSliceList",
                              "regfast%2Fgroup"},
    [RF_KUBERNETES_SERVICES] = {"/api/v1", "services", "ServiceList", "regfast%2Fgroup"},
    [RF_KUBERNETES_CUSTOM_SLICES] = {"/apis/discovery.k8s.io/v1", "endpointslices",
                                     "EndpointSliceList",
                                     "!regfast%2Fgroup,endpointslice.kubernetes.io%2Fmanaged-by!%3D"
                                     "endpointslice-controller.k8s.io"},
};

struct channel {
    enum rf_kubernetes_kind kind;
    bool is_running;
    uint64_t due_ns;
    uint64_t began_ns;
    char *body; /* a page, or an incomplete line */
    size_t size;
    size_t capacity;
    struct rf_error cancelled; /* why the running request is useless */
    struct rf_error failure;   /* of an earlier request, until one succeeds */

    /* The probe does not use the remaining fields. */
    bool is_watching;        /* otherwise listing */
    uint64_t version;        /* 0 until it has listed */
    unsigned failures_count; /* since a watch has worked */

    /* The list in progress. */
    struct rf_list listed;
    size_t pages_count;
    uint64_t list_began_ns;
    char next_page[3 * CONTINUE_SIZE_MAX + 1]; /* escaped for a URL */
};

struct rf_reflector {
    struct rf_kubernetes_context *context;
    const char *namespace;
    struct rf_kubernetes_groups groups;
    struct channel channels[RF_REFLECTOR_CHANNELS_COUNT];
    bool is_complete; /* each kind has been listed */
    uint64_t confirmed_ns;
    uint64_t
        probed_version; /* the last version at the start of the probe; 0: it has listed since */
    struct rf_random random;
};

struct rf_reflector *rf_reflector_new(struct rf_kubernetes_context *context, const char *namespace)
{
    struct rf_reflector *reflector = calloc(1, sizeof(*reflector));
    if (reflector != nullptr) {
        reflector->context = reflector->groups.context = context;
        reflector->namespace = namespace;
        reflector->random.state = context->seed;
        for (enum rf_kubernetes_kind kind = 0; kind < RF_KUBERNETES_KINDS_COUNT; kind++) {
            reflector->channels[kind].kind = kind;
        }
    }
    return reflector;
}

static bool is_watching_all(const struct rf_reflector *reflector)
{
    bool is_watching = true;
    for (size_t i = 0; i < RF_KUBERNETES_KINDS_COUNT; i++) {
        is_watching &=
            reflector->channels[i].is_watching && reflector->channels[i].cancelled.code == 0;
    }
    return is_watching;
}

static void free_body(struct rf_reflector *reflector, struct channel *channel)
{
    reflector->context->size -= channel->capacity;
    free(channel->body);
    channel->body = nullptr;
    channel->size = channel->capacity = 0;
}

/* Returns NULL at the end. */
static struct rf_endpoint_slice *take_listed(struct channel *channel)
{
    return RF_LIST_POP(&channel->listed, struct rf_endpoint_slice, link);
}

static void forget_list(struct rf_reflector *reflector, struct channel *channel)
{
    for (struct rf_endpoint_slice *slice; (slice = take_listed(channel)) != nullptr;) {
        rf_endpoint_slice_free(reflector->context, slice);
    }
    channel->pages_count = 0;
    channel->next_page[0] = '\0';
}

void rf_reflector_free(struct rf_reflector *reflector)
{
    if (reflector != nullptr) {
        for (size_t i = 0; i < RF_REFLECTOR_CHANNELS_COUNT; i++) {
            forget_list(reflector, &reflector->channels[i]);
            free_body(reflector, &reflector->channels[i]);
        }
        rf_kubernetes_groups_fini(&reflector->groups);
        free(reflector);
    }
}

/* ---- requests ---- */

/* Lists have no resourceVersion: with one, a cache answers them even if etcd is away. */
static void format_request(const struct rf_reflector *reflector, enum rf_reflector_channel which,
                           struct rf_reflector_request *request)
{
    const char *namespace = reflector->namespace;
    const struct channel *channel = &reflector->channels[which];
    const struct resource *resource = &resources[channel->kind];
    const size_t used =
        (size_t)snprintf(request->path, sizeof(request->path), "%s%s%s/%s?labelSelector=%s&",
                         resource->api, namespace != nullptr ? "/namespaces/" : "",
                         namespace != nullptr ? namespace : "", resource->name, resource->selector);
    char *rest = request->path + used;
    const size_t size = sizeof(request->path) - used;
    if (which == RF_REFLECTOR_PROBE) {
        snprintf(rest, size, "limit=1");
    } else if (channel->is_watching) {
        snprintf(rest, size,
                 "watch=true&allowWatchBookmarks=true&timeoutSeconds=%d&resourceVersion=%llu",
                 WATCH_S, (unsigned long long)channel->version);
    } else {
        snprintf(rest, size, "limit=%d%s%s", PAGE_ITEMS,
                 channel->pages_count > 0 ? "&continue=" : "", channel->next_page);
    }
    request->timeout_ms = which == RF_REFLECTOR_PROBE ? PROBE_TIMEOUT_MS : DATA_TIMEOUT_MS;
}

static uint64_t due_ns(const struct rf_reflector *reflector, enum rf_reflector_channel which)
{
    const bool must_wait =
        (which == RF_REFLECTOR_PROBE && !is_watching_all(reflector)) ||
        (which == RF_REFLECTOR_CUSTOM && reflector->channels[RF_REFLECTOR_SERVICES].version == 0);
    return reflector->channels[which].is_running || must_wait ? UINT64_MAX
                                                              : reflector->channels[which].due_ns;
}

bool rf_reflector_begin(struct rf_reflector *reflector, enum rf_reflector_channel which,
                        uint64_t now_ns, struct rf_reflector_request *ret_request)
{
    struct channel *channel = &reflector->channels[which];
    if (now_ns < due_ns(reflector, which)) {
        return false;
    }
    channel->is_running = true;
    channel->began_ns = now_ns;
    if (which == RF_REFLECTOR_PROBE) {
        channel->due_ns = now_ns + RF_REFLECTOR_PROBE_INTERVAL_MS * RF_MS;
        reflector->probed_version = rf_reflector_status(reflector).version;
    } else if (!channel->is_watching && channel->pages_count == 0) {
        channel->list_began_ns = now_ns;
        reflector->groups.has_new_labels &= which != RF_REFLECTOR_CUSTOM;
    }
    format_request(reflector, which, ret_request);
    return true;
}

bool rf_reflector_is_cancelled(const struct rf_reflector *reflector,
                               enum rf_reflector_channel which)
{
    const struct channel *channel = &reflector->channels[which];
    return channel->is_running && channel->cancelled.code != 0;
}

/* ---- responses ---- */

/* Returns -ESTALE for a version that the server no longer has. `message` may be NULL. */
static int fail_status(long long status, const char *message, struct rf_error *err)
{
    switch (status) {
    case STATUS_UNAUTHORIZED:
        return rf_error_set(err, RF_EAUTH,
                            "status 401: the token is missing, invalid or expired; check "
                            "-kubernetes-token-file");
    case STATUS_FORBIDDEN:
        return rf_error_set(err, RF_EDENIED,
                            "status 403: grant list and watch on services and "
                            "endpointslices.discovery.k8s.io, or change -kubernetes-namespaces");
    case STATUS_GONE:
        return rf_error_set(err, -ESTALE,
                            "status 410: the resourceVersion keeps expiring; check the API server");
    default:
        return rf_error_set(err, -EIO, "status %lld%s%s: check -kubernetes and the API server",
                            status, message != nullptr ? " " : "",
                            message != nullptr ? RF_QUOTED(message) : "");
    }
}

static int fail_malformed(const char *expected, struct rf_error *err)
{
    return rf_error_set(err, RF_EMALFORMED,
                        "the response is not %s: check that -kubernetes names an API server",
                        expected);
}

static int append(struct rf_reflector *reflector, struct channel *channel, struct rf_slice bytes,
                  size_t size_max, struct rf_error *err)
{
    if (bytes.size > size_max - channel->size) {
        return rf_error_set(err, RF_ELIMIT,
                            "a message exceeds %zu MiB: look for an oversized EndpointSlice",
                            size_max >> 20);
    }
    size_t capacity = channel->capacity > 0 ? channel->capacity : BODY_CAPACITY_MIN;
    while (capacity < channel->size + bytes.size) {
        capacity *= 2;
    }
    if (capacity > channel->capacity) {
        const int code =
            rf_kubernetes_charge(reflector->context, capacity - channel->capacity, err);
        if (code < 0) {
            return code;
        }
        char *body = realloc(channel->body, capacity);
        if (body == nullptr) {
            reflector->context->size -= capacity - channel->capacity;
            return rf_error_set(err, -ENOMEM, "out of memory");
        }
        channel->body = body;
        channel->capacity = capacity;
    }
    memcpy(channel->body + channel->size, bytes.data, bytes.size);
    channel->size += bytes.size;
    return 0;
}

/* Consumes the body. Returns NULL unless it is JSON. Annotations may contain any character. */
static json_t *take_json(struct channel *channel)
{
    json_t *json = json_loadb(channel->body, channel->size, JSON_ALLOW_NUL, nullptr);
    channel->size = 0;
    return json;
}

/* Puts the changed groups, but not before each kind has been listed: they could lack members. */
static int flush(struct rf_reflector *reflector, uint64_t now_ns, struct rf_error *err)
{
    return reflector->is_complete ? rf_kubernetes_groups_flush(&reflector->groups, now_ns, err) : 0;
}

static int read_object(struct rf_reflector *reflector, const struct channel *channel,
                       const json_t *object, struct rf_endpoint_slice **ret_slice,
                       struct rf_error *err)
{
    const struct rf_endpoint_slice *service =
        channel->kind == RF_KUBERNETES_CUSTOM_SLICES
            ? rf_kubernetes_groups_find_service(&reflector->groups, object)
            : nullptr;
    return rf_endpoint_slice_new(reflector->context, channel->kind, object, service,
                                 reflector->namespace, ret_slice, err);
}

static int apply_change(struct rf_reflector *reflector, struct channel *channel,
                        const json_t *object, bool is_deleted, uint64_t now_ns,
                        struct rf_error *err)
{
    struct rf_endpoint_slice *slice;
    int code = read_object(reflector, channel, object, &slice, err);
    if (slice != nullptr && is_deleted) {
        rf_kubernetes_groups_remove(&reflector->groups, slice, now_ns);
        rf_endpoint_slice_free(reflector->context, slice);
    } else if (slice != nullptr) {
        code = rf_kubernetes_groups_put(&reflector->groups, slice, now_ns, err);
    }
    if (code < 0) {
        return code;
    }
    return flush(reflector, now_ns, err);
}

static int apply_event(struct rf_reflector *reflector, struct channel *channel, const json_t *event,
                       uint64_t now_ns, struct rf_error *err)
{
    const char *type = rf_kubernetes_text(event, "type");
    const json_t *object = json_object_get(event, "object");
    const bool is_deleted = rf_text_is_equal(type, "DELETED");
    int code = 0;
    if (rf_text_is_equal(type, "ERROR")) {
        code = fail_status(json_integer_value(json_object_get(object, "code")),
                           rf_kubernetes_text(object, "reason"), err);
    } else if (is_deleted || rf_text_is_equal(type, "ADDED") ||
               rf_text_is_equal(type, "MODIFIED")) {
        code = apply_change(reflector, channel, object, is_deleted, now_ns, err);
    } else if (!rf_text_is_equal(type, "BOOKMARK")) {
        code = fail_malformed("a watch event", err);
    }
    const uint64_t version = rf_kubernetes_version(object);
    if (code == 0 && version != 0) {
        channel->version = version;
    }
    return code;
}

static int receive_events(struct rf_reflector *reflector, struct channel *channel,
                          struct rf_slice bytes, uint64_t now_ns, struct rf_error *err)
{
    int code = 0;
    while (code == 0 && bytes.size > 0) {
        const uint8_t *newline = memchr(bytes.data, '\n', bytes.size);
        const size_t size = newline != nullptr ? (size_t)(newline - bytes.data) + 1 : bytes.size;
        code = append(reflector, channel, rf_slice(bytes.data, size), RF_REFLECTOR_EVENT_SIZE_MAX,
                      err);
        if (code == 0 && newline != nullptr) {
            json_auto_t *event = take_json(channel);
            code = apply_event(reflector, channel, event, now_ns, err);
        }
        bytes = rf_slice_after(bytes, size);
    }
    return code;
}

void rf_reflector_receive(struct rf_reflector *reflector, enum rf_reflector_channel which,
                          struct rf_slice bytes, uint64_t now_ns)
{
    struct channel *channel = &reflector->channels[which];
    RF_ASSERT(channel->is_running);
    if (channel->cancelled.code != 0 || bytes.size == 0) {
        return;
    }
    if (channel->is_watching) {
        (void)receive_events(reflector, channel, bytes, now_ns, &channel->cancelled);
    } else {
        (void)append(reflector, channel, bytes, RF_REFLECTOR_PAGE_SIZE_MAX, &channel->cancelled);
    }
}

/* Strict, so that another server's "{}" does not pass for an empty cluster. */
static int check_page(const struct channel *channel, const json_t *page, struct rf_error *err)
{
    const json_t *items = json_object_get(page, "items");
    return rf_text_is_equal(rf_kubernetes_text(page, "kind"), resources[channel->kind].list_kind) &&
                   rf_kubernetes_version(page) != 0 && (json_is_array(items) || json_is_null(items))
               ? 0
               : fail_malformed("the requested list", err);
}

/* Leaves `next_page` empty after the last page. */
static int read_continue(struct channel *channel, const json_t *page, struct rf_error *err)
{
    const json_t *token = json_object_get(json_object_get(page, "metadata"), "continue");
    const size_t size = json_string_length(token);
    if (size > CONTINUE_SIZE_MAX || (token != nullptr && !json_is_string(token))) {
        return fail_malformed("a page of a list", err);
    }
    if (size > 0 && ++channel->pages_count == PAGES_MAX) {
        return rf_error_set(err, RF_ELIMIT, "the list exceeds %d pages: label fewer Services",
                            PAGES_MAX);
    }
    rf_percent_encode(channel->next_page, rf_slice(json_string_value(token), size), "");
    return 0;
}

static int apply_list(struct rf_reflector *reflector, struct channel *channel, uint64_t version,
                      uint64_t now_ns, struct rf_error *err)
{
    rf_kubernetes_groups_mark(&reflector->groups);
    int code = 0;
    for (struct rf_endpoint_slice *slice; code == 0 && (slice = take_listed(channel)) != nullptr;) {
        code = rf_kubernetes_groups_put(&reflector->groups, slice, now_ns, err);
    }
    if (code == 0) {
        rf_kubernetes_groups_sweep(&reflector->groups, channel->kind, now_ns);
        channel->is_watching = true;
        reflector->is_complete |= is_watching_all(reflector);
        code = flush(reflector, now_ns, err);
    }
    if (code < 0) {
        return code;
    }
    forget_list(reflector, channel);
    channel->version = version;
    channel->failure.code = 0;
    reflector->probed_version = 0;
    if (is_watching_all(reflector)) {
        struct channel *probe = &reflector->channels[RF_REFLECTOR_PROBE];
        reflector->confirmed_ns = channel->list_began_ns;
        probe->due_ns = channel->list_began_ns + RF_REFLECTOR_PROBE_INTERVAL_MS * RF_MS;
        probe->failure.code = 0;
    }
    return 0;
}

static int end_page(struct rf_reflector *reflector, struct channel *channel, uint64_t now_ns,
                    struct rf_error *err)
{
    json_auto_t *page = take_json(channel);
    const json_t *items = json_object_get(page, "items");
    int code = check_page(channel, page, err);
    for (size_t i = 0; code == 0 && i < json_array_size(items); i++) {
        struct rf_endpoint_slice *slice;
        code = read_object(reflector, channel, json_array_get(items, i), &slice, err);
        if (slice != nullptr) {
            rf_list_append(&channel->listed, &slice->link);
        }
    }
    if (code == 0) {
        code = read_continue(channel, page, err);
    }
    if (code == 0 && channel->next_page[0] == '\0') {
        code = apply_list(reflector, channel, rf_kubernetes_version(page), now_ns, err);
    }
    return code;
}

static int end_watch(struct channel *channel, struct rf_error *err)
{
    if (channel->size > 0) {
        return fail_malformed("a complete watch event", err);
    }
    channel->failures_count = 0;
    channel->due_ns = channel->began_ns + WATCHES_APART_MS * RF_MS;
    return 0;
}

/* Falls back to a list. The error -ECANCELED is not a failure. */
static void fail_data(struct rf_reflector *reflector, struct channel *channel,
                      const struct rf_error *err, uint64_t now_ns)
{
    if (err->code == -ECANCELED ||
        (channel->is_watching && now_ns - channel->began_ns >= BACKOFF_MS_MAX * RF_MS)) {
        channel->failures_count = 0;
    }
    /* An expired version is routine, unless it repeats. */
    if (err->code != -ECANCELED &&
        (err->code != -ESTALE || channel->failures_count >= EXPIRIES_SILENT_MAX)) {
        channel->failure = *err;
    }
    forget_list(reflector, channel);
    channel->is_watching = false;
    channel->due_ns = now_ns + rf_backoff_ns(channel->failures_count++, BACKOFF_MS_MIN * RF_MS,
                                             BACKOFF_MS_MAX * RF_MS, &reflector->random);
}

/* Cancels the watch, or replaces the next one by a list. */
static void abandon_watch(struct rf_reflector *reflector, struct channel *channel,
                          const struct rf_error *err, uint64_t now_ns)
{
    if (channel->is_running) {
        channel->cancelled = *err;
    } else {
        fail_data(reflector, channel, err, now_ns);
    }
}

static int end_probe(struct rf_reflector *reflector, uint64_t now_ns, struct rf_error *err)
{
    struct channel *probe = &reflector->channels[RF_REFLECTOR_PROBE];
    json_t *page = take_json(probe);
    const int code = check_page(probe, page, err);
    const uint64_t version = rf_kubernetes_version(page);
    json_decref(page);
    if (code < 0 || !is_watching_all(reflector)) {
        return code;
    }
    if (version < reflector->probed_version) {
        /* A watch from a future version stays silent. */
        (void)rf_error_set(err, -ERANGE,
                           "the resourceVersion has decreased, as after a restore of etcd");
        for (size_t i = 0; i < RF_KUBERNETES_KINDS_COUNT; i++) {
            abandon_watch(reflector, &reflector->channels[i], err, now_ns);
        }
    } else {
        reflector->confirmed_ns = probe->began_ns;
        probe->failure.code = 0;
    }
    return 0;
}

static int end_response(struct rf_reflector *reflector, struct channel *channel, int status,
                        const char *error, uint64_t now_ns, struct rf_error *err)
{
    if (channel->cancelled.code != 0) {
        *err = channel->cancelled;
        return err->code;
    }
    if (status != STATUS_OK && (status != 0 || error == nullptr)) {
        return fail_status(status, nullptr, err);
    }
    if (error != nullptr) {
        return rf_error_set(err, -EIO, "%s", error);
    }
    if (channel == &reflector->channels[RF_REFLECTOR_PROBE]) {
        return end_probe(reflector, now_ns, err);
    }
    return channel->is_watching ? end_watch(channel, err)
                                : end_page(reflector, channel, now_ns, err);
}

void rf_reflector_end(struct rf_reflector *reflector, enum rf_reflector_channel which, int status,
                      const char *error, uint64_t now_ns)
{
    struct channel *channel = &reflector->channels[which];
    RF_ASSERT(channel->is_running);
    channel->is_running = false;
    struct rf_error err = {};
    if (which == RF_REFLECTOR_PROBE && reflector->probed_version == 0) {
        /* A later list has overtaken it. */
    } else if (end_response(reflector, channel, status, error, now_ns, &err) < 0) {
        if (which != RF_REFLECTOR_PROBE) {
            fail_data(reflector, channel, &err, now_ns);
        } else {
            channel->failure = err; /* an open watch outlives its token, so it continues */
        }
    }
    channel->cancelled.code = 0;
    free_body(reflector, channel);
}

uint64_t rf_reflector_tick(struct rf_reflector *reflector, uint64_t now_ns)
{
    uint64_t next_ns = UINT64_MAX;
    /* Without a watch it is unknown whether the held members have reappeared. */
    if (is_watching_all(reflector)) {
        next_ns = rf_kubernetes_groups_expire(&reflector->groups, now_ns);
        struct rf_error err;
        if (flush(reflector, now_ns, &err) < 0) {
            abandon_watch(reflector, &reflector->channels[RF_REFLECTOR_DATA], &err, now_ns);
            next_ns = now_ns;
        }
    }
    /* Custom slices are read with the labels of their Service, so they must be listed again. */
    struct channel *custom = &reflector->channels[RF_REFLECTOR_CUSTOM];
    if (reflector->groups.has_new_labels && custom->is_watching && custom->cancelled.code == 0) {
        abandon_watch(reflector, custom, &(struct rf_error){.code = -ECANCELED}, now_ns);
        next_ns = now_ns;
    }
    for (enum rf_reflector_channel which = 0; which <= RF_REFLECTOR_PROBE; which++) {
        next_ns = rf_earlier(next_ns, due_ns(reflector, which));
    }
    return next_ns;
}

struct rf_reflector_status rf_reflector_status(const struct rf_reflector *reflector)
{
    struct rf_reflector_status status = {.has_listed = reflector->confirmed_ns != 0,
                                         .confirmed_ns = reflector->confirmed_ns,
                                         .version = reflector->channels[RF_REFLECTOR_DATA].version};
    for (size_t i = 0; status.failure == nullptr && i < RF_REFLECTOR_CHANNELS_COUNT; i++) {
        const struct rf_error *failure = &reflector->channels[i].failure;
        status.failure = failure->code != 0 ? failure->text : nullptr;
    }
    return status;
}
