/* SPDX-License-Identifier: MIT */
#include "net/rpc/call.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/base/scan.h"
#include "net/service/write_queue.h"

/* The names are those of gRPC's codes, as Connect clients read them. */
static const struct status {
    unsigned status;
    enum rf_grpc_code code;
    const char *name;
    const char *reason;
} statuses[] = {
    {200, RF_GRPC_OK, NULL, "OK"},
    {304, RF_GRPC_OK, NULL, "Not Modified"},
    {400, RF_GRPC_INVALID_ARGUMENT, "invalid_argument", "Bad Request"},
    {403, RF_GRPC_PERMISSION_DENIED, "permission_denied", "Forbidden"},
    {404, RF_GRPC_NOT_FOUND, "not_found", "Not Found"},
    {405, RF_GRPC_UNIMPLEMENTED, "unimplemented", "Method Not Allowed"},
    {408, RF_GRPC_DEADLINE_EXCEEDED, "deadline_exceeded", "Request Timeout"},
    {409, RF_GRPC_ALREADY_EXISTS, "already_exists", "Conflict"},
    {413, RF_GRPC_RESOURCE_EXHAUSTED, "resource_exhausted", "Content Too Large"},
    {414, RF_GRPC_RESOURCE_EXHAUSTED, "resource_exhausted", "URI Too Long"},
    {415, RF_GRPC_UNIMPLEMENTED, "unimplemented", "Unsupported Media Type"},
    {417, RF_GRPC_UNIMPLEMENTED, "unimplemented", "Expectation Failed"},
    {429, RF_GRPC_RESOURCE_EXHAUSTED, "resource_exhausted", "Too Many Requests"},
    {431, RF_GRPC_RESOURCE_EXHAUSTED, "resource_exhausted", "Request Header Fields Too Large"},
    {501, RF_GRPC_UNIMPLEMENTED, "unimplemented", "Not Implemented"},
    {503, RF_GRPC_UNAVAILABLE, "unavailable", "Service Unavailable"},
    {505, RF_GRPC_UNIMPLEMENTED, "unimplemented", "HTTP Version Not Supported"},
};

static const struct status *find_status(unsigned status)
{
    size_t i = 0;
    while (statuses[i].status != status) {
        i++;
        RF_ASSERT(i < sizeof(statuses) / sizeof(statuses[0]));
    }
    return &statuses[i];
}

const char *rf_status_reason(unsigned status)
{
    return find_status(status)->reason;
}

void rf_rpc_init(struct rf_rpc *call, struct rf_watcher *watcher,
                 const struct rf_service_context *context)
{
    const struct rf_writer empty = {.pool = context->pool};
    *call = (struct rf_rpc){
        .request = {.begun_ns = context->now_ns, .target = empty, .body = empty},
        .reply = {.body = empty, .grpc_message = empty},
        .watcher = watcher,
        .watches = context->watches,
        .counters = context->counters,
    };
}

void rf_rpc_fini(struct rf_rpc *call)
{
    rf_counter_add(rf_rpc_is_grpc(call) ? &call->counters->calls_grpc : &call->counters->calls_http,
                   1);
    if (call->watch != NULL) {
        rf_watch_end(call->watches, call->watch);
    }
    rf_pending_write_release(call->ticket);
    rf_writer_clear(&call->request.target);
    rf_writer_clear(&call->request.body);
    rf_writer_clear(&call->reply.body);
    rf_writer_clear(&call->reply.grpc_message);
}

/* ---- the request ---- */

void rf_rpc_set_method(struct rf_rpc *call, struct rf_slice method)
{
    call->request.method = rf_scan_is(method, "GET")       ? RF_HTTP_GET
                           : rf_scan_is(method, "POST")    ? RF_HTTP_POST
                           : rf_scan_is(method, "HEAD")    ? RF_HTTP_HEAD
                           : rf_scan_is(method, "PUT")     ? RF_HTTP_PUT
                           : rf_scan_is(method, "DELETE")  ? RF_HTTP_DELETE
                           : rf_scan_is(method, "OPTIONS") ? RF_HTTP_OPTIONS
                                                           : RF_HTTP_OTHER;
}

void rf_rpc_set_target(struct rf_rpc *call, struct rf_slice target)
{
    RF_ASSERT(rf_writer_size(&call->request.target) == 0);
    rf_write_bytes(&call->request.target, target.data, target.size);
}

void rf_rpc_set_host(struct rf_rpc *call, struct rf_slice host)
{
    if (host.size > 0 && host.size < RF_RPC_HOST_SIZE && call->request.host[0] == '\0') {
        memcpy(call->request.host, host.data, host.size);
    }
}

static enum rf_content content_of(struct rf_slice value)
{
    const struct rf_slice type = rf_scan_trim(rf_scan_until(&value, ';'));
    if (rf_scan_is_like(type, "application/grpc") ||
        rf_scan_is_like(type, "application/grpc+proto")) {
        return RF_CONTENT_GRPC;
    }
    return rf_scan_is_like(type, "application/proto") ? RF_CONTENT_PROTO : RF_CONTENT_OTHER;
}

/* A version that is none of ours is no error: the client gets the whole answer. */
void rf_rpc_add_header(struct rf_rpc *call, struct rf_slice name, struct rf_slice value)
{
    struct rf_rpc_request *request = &call->request;
    if (rf_scan_is_like(name, "content-type")) {
        request->content = content_of(value);
    } else if (rf_scan_is_like(name, "accept")) {
        request->wants_events |= rf_scan_has_item(value, "text/event-stream");
    } else if (rf_scan_is_like(name, "if-none-match")) {
        (void)rf_version_parse(value, &request->cached);
    } else if (rf_scan_is_like(name, "last-event-id")) {
        (void)rf_version_parse(value, &request->since);
    } else if (rf_scan_is_like(name, "origin")) {
        request->has_origin = true;
    } else if (rf_scan_is_like(name, "host")) {
        rf_rpc_set_host(call, value);
    }
}

bool rf_rpc_admit_body(struct rf_rpc *call, uint64_t size)
{
    const size_t size_max = rf_rpc_is_grpc(call) ? RF_GRPC_PREFIX_SIZE + RF_GRPC_MESSAGE_SIZE_MAX
                                                 : RF_RPC_BODY_SIZE_MAX;
    if (size > size_max - rf_writer_size(&call->request.body)) {
        rf_rpc_fail(call, 413, "the body has more than %zu bytes; send fewer keys at once",
                    size_max);
    }
    return !call->reply.is_complete;
}

void rf_rpc_add_body(struct rf_rpc *call, const uint8_t *data, size_t size)
{
    RF_ASSERT(!call->request.is_complete);
    if (!rf_rpc_admit_body(call, size)) {
        return;
    }
    rf_write_bytes(&call->request.body, data, size);
    if (call->request.body.has_failed) {
        rf_rpc_lack_memory(call);
    }
    call->is_woken |= rf_rpc_is_grpc(call); /* a client may wait for the answer to each message */
}

void rf_rpc_end_request(struct rf_rpc *call)
{
    RF_ASSERT(!call->request.is_complete);
    call->request.is_complete = true;
    call->is_woken = true;
}

/* ---- the reply ---- */

struct rf_writer *rf_rpc_reply(struct rf_rpc *call, unsigned status, const char *type)
{
    RF_ASSERT(call->reply.status == 0 || call->reply.status == status);
    call->reply.status = status;
    call->reply.type = type;
    return &call->reply.body;
}

void rf_rpc_fields(const struct rf_rpc *call, struct rf_rpc_fields *ret_fields)
{
    const struct rf_rpc_reply *reply = &call->reply;
    struct rf_rpc_field *next = ret_fields->list;
    if (reply->type != NULL) {
        *next++ = (struct rf_rpc_field){"Content-Type", reply->type};
    }
    if (reply->type != NULL && reply->is_complete && !rf_rpc_is_grpc(call)) {
        (void)rf_decimal(ret_fields->length, rf_writer_size(&reply->body));
        *next++ = (struct rf_rpc_field){"Content-Length", ret_fields->length};
    }
    if (reply->version.instance != 0) {
        ret_fields->etag[0] = '"';
        (void)rf_version_format(reply->version, ret_fields->etag + 1);
        memcpy(strchr(ret_fields->etag, '\0'), "\"", 2);
        *next++ = (struct rf_rpc_field){"ETag", ret_fields->etag};
    }
    if (reply->version.instance != 0 || call->request.wants_events) {
        *next++ = (struct rf_rpc_field){"Cache-Control", "no-cache"};
    }
    if (reply->is_stale) {
        *next++ = (struct rf_rpc_field){"regfast-stale", "1"};
    }
    if (reply->field.name != NULL) {
        RF_ASSERT(strlen(reply->field.value) <= RF_RPC_FIELDS_SIZE_MAX / 2);
        *next++ = reply->field;
    }
    ret_fields->count = (size_t)(next - ret_fields->list);
}

/* ---- failures ---- */

void rf_rpc_count_failure(const struct rf_rpc *call, unsigned status)
{
    struct rf_server_counters *counters = call->counters;
    const enum rf_grpc_code code = find_status(status)->code;
    rf_counter_add(code == RF_GRPC_NOT_FOUND          ? &counters->replies_not_found
                   : code == RF_GRPC_INVALID_ARGUMENT ? &counters->replies_malformed
                   : code == RF_GRPC_UNIMPLEMENTED    ? &counters->replies_unsupported
                   : code == RF_GRPC_UNAVAILABLE      ? &counters->replies_unavailable
                   : status == 403 || status == 409   ? &counters->replies_refused
                                                      : &counters->replies_limit,
                   1);
}

static void write_percent_encoded(struct rf_writer *writer, const char *text)
{
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        if (*c < ' ' || *c > '~' || *c == '%' || (*c == ' ' && c[1] == '\0')) {
            rf_write_format(writer, "%%%02X", *c);
        } else {
            rf_write_bytes(writer, c, 1);
        }
    }
}

void rf_rpc_fail(struct rf_rpc *call, unsigned status, const char *format, ...)
{
    struct rf_rpc_reply *reply = &call->reply;
    if (reply->is_complete) { /* the first error counts */
        return;
    }
    char text[RF_ERROR_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments); /* it may be cut */
    va_end(arguments);
    rf_text_clean(text);
    rf_rpc_count_failure(call, status);
    reply->is_complete = true;
    if (rf_rpc_is_grpc(call)) {
        (void)rf_rpc_reply(call, 200, "application/grpc");
        reply->grpc_code = find_status(status)->code;
        write_percent_encoded(&reply->grpc_message, text);
    } else if (reply->status == 0) {
        struct rf_writer *out = rf_rpc_reply(call, status, "application/json");
        rf_write_json(out, "{\"code\":", find_status(status)->name);
        rf_write_json(out, ",\"message\":", text);
        rf_write(out, "}\n");
    }
}

void rf_rpc_refuse_head(struct rf_rpc *call, unsigned status)
{
    rf_rpc_fail(call, status,
                "the target and the headers have more than %d bytes; send long keys by POST",
                RF_RPC_HEAD_SIZE_MAX);
}

uint64_t rf_rpc_await_request(struct rf_rpc *call, const struct rf_service_context *context)
{
    const uint64_t deadline_ns = call->request.begun_ns + context->timeout_ns;
    if (context->now_ns < deadline_ns) {
        return deadline_ns;
    }
    rf_rpc_fail(call, 408, "the request did not come whole within %" PRIu64 " ms",
                context->timeout_ns / RF_MS);
    return 0;
}

void rf_rpc_lack_memory(struct rf_rpc *call)
{
    rf_rpc_fail(call, 503, "this registry is short of buffers; try again, or raise -buffers-mib");
}
