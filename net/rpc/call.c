/* SPDX-License-Identifier: MIT */
#include "net/rpc/call.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/encoding/bytes.h"
#include "core/encoding/digits.h"
#include "net/base/scan.h"
#include "net/service/work.h"

/* `head` is a sequence of records: the sizes of name and value, 16 bits each, then both. The target
 * is a record with an empty name. */
constexpr int RECORD_HEAD_SIZE = 4;
constexpr int RECORDS_SIZE_MAX = UINT16_MAX;

static_assert(RF_RPC_HEAD_SIZE_MAX / 4 * 5 <= RECORDS_SIZE_MAX, "even the shortest headers fit");

/* `name` goes into JSON errors. Connect clients expect the names of gRPC's codes there. */
static const struct {
    unsigned status;
    enum rf_grpc_code grpc_code;
    const char *name;
} codes[RF_CODES_COUNT] = {
    [RF_CODE_OK] = {200, RF_GRPC_OK, "ok"},
    [RF_CODE_CANCELLED] = {408, RF_GRPC_CANCELLED, "canceled"},
    [RF_CODE_INVALID_ARGUMENT] = {400, RF_GRPC_INVALID_ARGUMENT, "invalid_argument"},
    [RF_CODE_DEADLINE_EXCEEDED] = {408, RF_GRPC_DEADLINE_EXCEEDED, "deadline_exceeded"},
    [RF_CODE_NOT_FOUND] = {404, RF_GRPC_NOT_FOUND, "not_found"},
    [RF_CODE_ALREADY_EXISTS] = {409, RF_GRPC_ALREADY_EXISTS, "already_exists"},
    [RF_CODE_UNAUTHENTICATED] = {401, RF_GRPC_UNAUTHENTICATED, "unauthenticated"},
    [RF_CODE_PERMISSION_DENIED] = {403, RF_GRPC_PERMISSION_DENIED, "permission_denied"},
    [RF_CODE_UNCONFIRMED] = {503, RF_GRPC_UNAVAILABLE, "unavailable"}, /* if it ends a stream */
    [RF_CODE_SUPERSEDED] = {409, RF_GRPC_ABORTED, "aborted"},
    [RF_CODE_DELETED] = {410, RF_GRPC_FAILED_PRECONDITION, "failed_precondition"},
    [RF_CODE_TOO_LARGE] = {413, RF_GRPC_RESOURCE_EXHAUSTED, "resource_exhausted"},
    [RF_CODE_RESOURCE_EXHAUSTED] = {429, RF_GRPC_RESOURCE_EXHAUSTED, "resource_exhausted"},
    [RF_CODE_FAILED_PRECONDITION] = {409, RF_GRPC_FAILED_PRECONDITION, "failed_precondition"},
    [RF_CODE_UNIMPLEMENTED] = {501, RF_GRPC_UNIMPLEMENTED, "unimplemented"},
    [RF_CODE_UNAVAILABLE] = {503, RF_GRPC_UNAVAILABLE, "unavailable"},
};

static const struct status {
    unsigned status;
    enum rf_code code;
    const char *reason;
} statuses[] = {
    {200, RF_CODE_OK, "OK"},
    {202, RF_CODE_UNCONFIRMED, "Accepted"},
    {304, RF_CODE_OK, "Not Modified"},
    {307, RF_CODE_OK, "Temporary Redirect"},
    {400, RF_CODE_INVALID_ARGUMENT, "Bad Request"},
    {401, RF_CODE_UNAUTHENTICATED, "Unauthorized"},
    {403, RF_CODE_PERMISSION_DENIED, "Forbidden"},
    {404, RF_CODE_NOT_FOUND, "Not Found"},
    {405, RF_CODE_UNIMPLEMENTED, "Method Not Allowed"},
    {408, RF_CODE_DEADLINE_EXCEEDED, "Request Timeout"},
    {409, RF_CODE_ALREADY_EXISTS, "Conflict"},
    {410, RF_CODE_DELETED, "Gone"},
    {413, RF_CODE_TOO_LARGE, "Content Too Large"},
    {414, RF_CODE_TOO_LARGE, "URI Too Long"},
    {415, RF_CODE_UNIMPLEMENTED, "Unsupported Media Type"},
    {417, RF_CODE_UNIMPLEMENTED, "Expectation Failed"},
    {429, RF_CODE_RESOURCE_EXHAUSTED, "Too Many Requests"},
    {431, RF_CODE_TOO_LARGE, "Request Header Fields Too Large"},
    {501, RF_CODE_UNIMPLEMENTED, "Not Implemented"},
    {503, RF_CODE_UNAVAILABLE, "Service Unavailable"},
    {505, RF_CODE_UNIMPLEMENTED, "HTTP Version Not Supported"},
};

static const struct status *find_status(unsigned status)
{
    size_t i = 0;
    while (statuses[i].status != status) {
        i++;
        RF_ASSERT(i < RF_COUNTOF(statuses));
    }
    return &statuses[i];
}

const char *rf_status_reason(unsigned status)
{
    return find_status(status)->reason;
}

void rf_rpc_init(struct rf_rpc *call, struct rf_client_state *client_state,
                 const struct rf_service_context *context)
{
    const struct rf_writer empty = {.pool = context->pool};
    *call = (struct rf_rpc){
        .request = {.started_ns = context->now_ns, .head = empty, .body = empty},
        .reply = {.body = empty, .grpc_message = empty},
        .client_state = client_state,
        .watches = context->watches,
        .counters = context->counters,
    };
    call->request.body.critical_kib = RF_RPC_CRITICAL_BODY_KIB;
}

void rf_rpc_fini(struct rf_rpc *call)
{
    const bool is_cancelled = call->reply.status == 0 && call->reply.code == RF_CODE_OK;
    rf_requests_count(&call->counters->requests, rf_rpc_is_grpc(call) ? RF_VIA_GRPC : RF_VIA_HTTP,
                      call->method, is_cancelled ? RF_CODE_CANCELLED : call->reply.code, 1);
    if (call->watch != nullptr) {
        rf_watch_end(call->watches, call->watch);
        rf_buffer_pool_refund(call->request.head.pool, RF_RPC_WATCH_SIZE);
    }
    if (call->state_fini != nullptr) {
        call->state_fini(call->state);
    }
    free(call->state);
    rf_writer_clear(&call->request.head);
    rf_writer_clear(&call->request.body);
    rf_rpc_discard_unsent(call);
    rf_body_wait_end(&call->wait);
    rf_writer_clear(&call->reply.grpc_message);
}

void *rf_rpc_state(struct rf_rpc *call, size_t size, void (*fini)(void *state))
{
    if (call->state == nullptr) {
        call->state = calloc(1, size);
        if (call->state == nullptr) {
            rf_rpc_fail_memory(call);
            return nullptr;
        }
        call->state_fini = fini;
    }
    return call->state;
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

/* A record that cannot be stored sets `has_failed`: no handler may run with a header missing. */
static bool add_record(struct rf_writer *head, struct rf_slice name, struct rf_slice value)
{
    const size_t size = RECORD_HEAD_SIZE + name.size + value.size;
    uint8_t *record =
        rf_writer_size(head) + size <= RECORDS_SIZE_MAX ? rf_writer_extend(head, size) : nullptr;
    if (record == nullptr) {
        head->has_failed = true;
        return false;
    }
    rf_store_le16(record, (uint16_t)name.size);
    rf_store_le16(record + 2, (uint16_t)value.size);
    memcpy(mempcpy(record + RECORD_HEAD_SIZE, name.data, name.size), value.data, value.size);
    return true;
}

void rf_rpc_set_target(struct rf_rpc *call, struct rf_slice target)
{
    struct rf_rpc_request *request = &call->request;
    RF_ASSERT(request->target_size == 0);
    if (add_record(&request->head, rf_slice_text(""), target)) {
        request->target_offset = (uint32_t)(rf_writer_size(&request->head) - target.size);
        request->target_size = (uint32_t)target.size;
    }
}

static enum rf_content content_of(struct rf_slice value)
{
    const struct rf_slice type = rf_scan_trim(rf_scan_until(&value, ';'));
    if (rf_scan_is_nocase(type, "application/grpc") ||
        rf_scan_is_nocase(type, "application/grpc+proto")) {
        return RF_CONTENT_GRPC;
    }
    return rf_scan_is_nocase(type, "application/proto") ? RF_CONTENT_PROTO : RF_CONTENT_OTHER;
}

void rf_rpc_add_header(struct rf_rpc *call, struct rf_slice name, struct rf_slice value)
{
    if (rf_scan_is_nocase(name, "content-type")) { /* it decides the format of any error */
        call->request.content = content_of(value);
    }
    (void)add_record(&call->request.head, name, value);
}

bool rf_rpc_next_field(const struct rf_rpc *call, size_t *offset, struct rf_slice *ret_name,
                       struct rf_slice *ret_value)
{
    const struct rf_writer *head = &call->request.head;
    if (*offset >= rf_writer_size(head)) {
        return false;
    }
    const uint8_t *record = rf_writer_data(head) + *offset;
    *ret_name = rf_slice(record + RECORD_HEAD_SIZE, rf_load_le16(record));
    *ret_value = rf_slice(ret_name->data + ret_name->size, rf_load_le16(record + 2));
    *offset += RECORD_HEAD_SIZE + ret_name->size + ret_value->size;
    return true;
}

struct rf_slice rf_rpc_next_header(const struct rf_rpc *call, const char *name, size_t *offset)
{
    const size_t name_size = strlen(name);
    struct rf_slice found;
    struct rf_slice value;
    while (rf_rpc_next_field(call, offset, &found, &value)) {
        if (found.size == name_size && rf_scan_is_nocase(found, name)) {
            return value;
        }
    }
    return (struct rf_slice){};
}

struct rf_slice rf_rpc_header(const struct rf_rpc *call, const char *name)
{
    size_t offset = 0;
    return rf_rpc_next_header(call, name, &offset);
}

/* Reads the weight among the parameters of a media range (RFC 9110, section 12.4.2). */
static unsigned read_quality(struct rf_slice parameters)
{
    while (parameters.size > 0) {
        struct rf_slice value = rf_scan_trim(rf_scan_until(&parameters, ';'));
        if (!rf_scan_is_nocase(rf_scan_until(&value, '='), "q")) {
            continue;
        }
        if (!rf_scan_is(rf_scan_until(&value, '.'), "0")) {
            break;
        }
        unsigned quality = 0;
        for (size_t i = 0; i < 3; i++) {
            const bool is_digit = i < value.size && value.data[i] >= '0' && value.data[i] <= '9';
            quality = 10 * quality + (is_digit ? value.data[i] - '0' : 0);
        }
        return quality;
    }
    return 1000;
}

unsigned rf_rpc_accept_quality(const struct rf_rpc *call, const char *type)
{
    size_t offset = 0;
    struct rf_slice value;
    do {
        value = rf_rpc_next_header(call, "accept", &offset);
        for (struct rf_slice list = value; list.size > 0;) {
            struct rf_slice range = rf_scan_until(&list, ','); /* such as "text/html;q=1" */
            if (rf_scan_is_nocase(rf_scan_trim(rf_scan_until(&range, ';')), type)) {
                return read_quality(range);
            }
        }
    } while (value.data != nullptr);
    return 0;
}

bool rf_rpc_admit_body(struct rf_rpc *call, uint64_t size)
{
    const size_t size_max = call->request.is_body_limited ? RF_RPC_PUBLIC_BODY_SIZE_MAX
                            : rf_rpc_is_grpc(call) ? RF_GRPC_PREFIX_SIZE + RF_GRPC_MESSAGE_SIZE_MAX
                                                   : RF_RPC_BODY_SIZE_MAX;
    if (size > size_max || rf_writer_size(&call->request.body) > size_max - size) {
        rf_rpc_fail(call, RF_CODE_TOO_LARGE,
                    "the body has more than %zu bytes; send fewer keys per request", size_max);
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
        rf_rpc_fail_memory(call);
    }
    call->is_woken |= rf_rpc_is_grpc(call); /* a streaming client may wait for each reply */
}

void rf_rpc_end_request(struct rf_rpc *call)
{
    RF_ASSERT(!call->request.is_complete);
    call->request.is_complete = true;
    call->is_woken = true;
}

bool rf_rpc_defer_method(struct rf_rpc *call, const struct rf_service_context *context)
{
    switch (call->method) {
    case RF_METHOD_MATCH:
    case RF_METHOD_ROUTE:
    case RF_METHOD_OWNERS: /* the handler checks their number */
    case RF_METHOD_HEALTH:
    case RF_METHOD_REGISTER:
    case RF_METHOD_DEREGISTER:
        return false;
    case RF_METHOD_MATCH_MANY:
        return rf_writer_size(&call->request.body) > RF_LIGHT_KEYS_SIZE_MAX &&
               rf_rpc_defer(call, context);
    default:
        return rf_rpc_defer(call, context);
    }
}

/* ---- the reply ---- */

size_t rf_rpc_take_unsent(struct rf_rpc *call, void *out, size_t size)
{
    struct rf_rpc_reply *reply = &call->reply;
    RF_ASSERT(size <= rf_rpc_unsent_size(call));
    const size_t own_size = rf_size_min(size, rf_writer_size(&reply->body));
    out = mempcpy(out, rf_writer_data(&reply->body), own_size);
    rf_writer_consume(&reply->body, own_size);
    if (size > own_size) {
        const struct rf_buffer *shared = reply->shared->buffer;
        memcpy(out, shared->data + shared->end - reply->shared_size, size - own_size);
        reply->shared_size -= size - own_size;
    }
    if (reply->shared != nullptr && rf_rpc_unsent_size(call) == 0) {
        rf_rpc_discard_unsent(call);
    }
    return (size - own_size) / RF_RPC_COPIED_PER_WORK;
}

void rf_rpc_discard_unsent(struct rf_rpc *call)
{
    rf_writer_clear(&call->reply.body);
    rf_body_release(call->reply.shared);
    call->reply.shared = nullptr;
    call->reply.shared_size = 0;
}

struct rf_writer *rf_rpc_reply(struct rf_rpc *call, unsigned status, const char *type)
{
    RF_ASSERT(call->reply.status == 0 || call->reply.status == status);
    call->reply.status = status;
    call->reply.type = type;
    return &call->reply.body;
}

struct rf_writer *rf_rpc_reply_events(struct rf_rpc *call)
{
    rf_rpc_set_reply_header(call, "Cache-Control", "no-cache");
    rf_rpc_set_reply_header(call, "X-Accel-Buffering", "no"); /* nginx would buffer */
    return rf_rpc_reply(call, 200, "text/event-stream");
}

void rf_rpc_set_reply_header(struct rf_rpc *call, const char *name, const char *value)
{
    struct rf_rpc_field *field = call->reply.extra;
    while (field->name != nullptr && strcmp(field->name, name) != 0) {
        field++;
        RF_ASSERT(field < call->reply.extra + RF_RPC_EXTRA_FIELDS_MAX);
    }
    *field = (struct rf_rpc_field){name, value};
}

void rf_rpc_fields(const struct rf_rpc *call, struct rf_rpc_fields *ret_fields)
{
    const struct rf_rpc_reply *reply = &call->reply;
    struct rf_rpc_field *next = ret_fields->list;
    if (reply->type != nullptr) {
        *next++ = (struct rf_rpc_field){"Content-Type", reply->type};
    }
    if (reply->type != nullptr && reply->is_complete && !rf_rpc_is_grpc(call)) {
        (void)rf_decimal(ret_fields->length, rf_rpc_unsent_size(call));
        *next++ = (struct rf_rpc_field){"Content-Length", ret_fields->length};
    }
    if (reply->version.instance != 0) {
        ret_fields->etag[0] = '"';
        (void)rf_version_format(reply->version, ret_fields->etag + 1);
        memcpy(strchr(ret_fields->etag, '\0'), "\"", 2);
        *next++ = (struct rf_rpc_field){"ETag", ret_fields->etag};
        *next++ = (struct rf_rpc_field){"Cache-Control", "no-cache"};
    }
    const enum rf_reply_mark mark = rf_reply_mark_of_lookup(reply->state);
    if (mark != RF_REPLY_MARK_NONE) {
        *next++ =
            (struct rf_rpc_field){"regfast-stale", mark == RF_REPLY_MARK_ALONE ? "alone" : "1"};
    }
    size_t extra_size = 0;
    for (size_t i = 0; i < RF_RPC_EXTRA_FIELDS_MAX && reply->extra[i].name != nullptr; i++) {
        extra_size += strlen(reply->extra[i].name) + strlen(reply->extra[i].value);
        *next++ = reply->extra[i];
    }
    RF_ASSERT(extra_size <= RF_RPC_EXTRA_SIZE_MAX);
    ret_fields->count = (size_t)(next - ret_fields->list);
}

void rf_rpc_end_head(struct rf_rpc *call)
{
    if (call->request.method == RF_HTTP_HEAD) {
        rf_rpc_discard_unsent(call);
        call->reply.is_complete = true;
    }
}

/* ---- failures ---- */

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

RF_PRINTF(4, 0)
static void fail(struct rf_rpc *call, enum rf_code code, unsigned status, const char *format,
                 va_list arguments)
{
    struct rf_rpc_reply *reply = &call->reply;
    RF_ASSERT(code != RF_CODE_OK);
    if (reply->is_complete) {
        return;
    }
    char text[RF_ERROR_TEXT_SIZE];
    vsnprintf(text, sizeof(text), format, arguments); /* truncation is acceptable */
    rf_text_clean(text);
    reply->code = code;
    reply->is_complete = true;
    if (rf_rpc_is_grpc(call)) {
        (void)rf_rpc_reply(call, 200, "application/grpc");
        reply->grpc_code = codes[code].grpc_code;
        write_percent_encoded(&reply->grpc_message, text);
    } else if (reply->status == 0) {
        struct rf_writer *out = rf_rpc_reply(call, status, "application/json");
        rf_write_json(out, "{\"code\":", codes[code].name);
        rf_write_json(out, ",\"message\":", text);
        rf_write(out, "}\n");
    } else {
        reply->is_broken = reply->has_parts;
    }
}

void rf_rpc_fail(struct rf_rpc *call, enum rf_code code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fail(call, code, codes[code].status, format, arguments);
    va_end(arguments);
}

void rf_rpc_fail_http(struct rf_rpc *call, unsigned status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fail(call, find_status(status)->code, status, format, arguments);
    va_end(arguments);
}

void rf_rpc_fail_error(struct rf_rpc *call, const struct rf_error *err)
{
    rf_rpc_fail(call, rf_code_of_error(err->code), "%s", err->text);
}

void rf_rpc_refuse_head(struct rf_rpc *call, unsigned status)
{
    rf_rpc_fail_http(call, status,
                     "the target and the headers have more than %d bytes; send long keys by POST",
                     RF_RPC_HEAD_SIZE_MAX);
}

uint64_t rf_rpc_await_request(struct rf_rpc *call, const struct rf_service_context *context)
{
    const uint64_t deadline_ns = call->request.started_ns + context->timeout_ns;
    if (context->now_ns < deadline_ns) {
        return deadline_ns;
    }
    rf_rpc_fail(call, RF_CODE_DEADLINE_EXCEEDED,
                "the request was not complete after %" PRIu64 " ms", context->timeout_ns / RF_MS);
    return 0;
}

void rf_rpc_fail_memory(struct rf_rpc *call)
{
    rf_rpc_fail(call, RF_CODE_UNAVAILABLE, RF_LOW_BUFFERS_TEXT);
}
