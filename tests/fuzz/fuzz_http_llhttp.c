/* SPDX-License-Identifier: MIT
 *
 * fuzz_http_llhttp.c - the HTTP/1.1 parser against llhttp, request by request.
 *
 * Our parser may refuse more than llhttp does. If it accepts a request, llhttp must accept it too,
 * with the same end, method, path, body and persistence. The exceptions are in is_comparable.
 */
#include <llhttp.h>
#include <stdio.h>

#include "core/base/assert.h"
#include "net/base/scan.h"
#include "net/protocol/http/parser.h"

constexpr int INPUT_SIZE_MAX = 4096;

struct text {
    char data[INPUT_SIZE_MAX];
    size_t size;
};

/* What llhttp has read of one request. */
struct reference {
    llhttp_t parser;
    struct text target, body;
    bool is_in_trailers, has_special_field, has_extension_value, keeps_alive;
    llhttp_errno_t error; /* HPE_PAUSED: the request is complete. HPE_OK: it needs more */
    size_t size;
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct rf_slice bytes_of(const struct text *text)
{
    return rf_slice(text->data, text->size);
}

static int append(struct text *text, const char *data, size_t size)
{
    memcpy(text->data + text->size, data, size);
    text->size += size;
    return 0;
}

static int on_url(llhttp_t *parser, const char *data, size_t size)
{
    return append(&((struct reference *)parser->data)->target, data, size);
}

static int on_body(llhttp_t *parser, const char *data, size_t size)
{
    return append(&((struct reference *)parser->data)->body, data, size);
}

/* The input is in one piece, so each name is too. */
static int on_header_field(llhttp_t *parser, const char *data, size_t size)
{
    struct reference *reference = parser->data;
    const struct rf_slice name = rf_slice(data, size);
    reference->has_special_field |=
        rf_scan_is_nocase(name, "proxy-connection") ||
        (reference->is_in_trailers &&
         (rf_scan_is_nocase(name, "connection") || rf_scan_is_nocase(name, "content-length") ||
          rf_scan_is_nocase(name, "transfer-encoding")));
    return 0;
}

static int on_chunk_extension_value(llhttp_t *parser, const char *, size_t)
{
    ((struct reference *)parser->data)->has_extension_value = true;
    return 0;
}

static int on_headers_complete(llhttp_t *parser)
{
    ((struct reference *)parser->data)->is_in_trailers = true;
    parser->upgrade = 0; /* we never switch protocols */
    return 0;
}

static int on_message_complete(llhttp_t *parser)
{
    struct reference *reference = parser->data;
    reference->keeps_alive =
        llhttp_should_keep_alive(parser) && (parser->flags & F_CONNECTION_CLOSE) == 0;
    return HPE_PAUSED;
}

static void parse_reference(struct reference *reference, const uint8_t *data, size_t size)
{
    static const llhttp_settings_t settings = {.on_url = on_url,
                                               .on_body = on_body,
                                               .on_chunk_extension_value = on_chunk_extension_value,
                                               .on_header_field = on_header_field,
                                               .on_headers_complete = on_headers_complete,
                                               .on_message_complete = on_message_complete};
    memset(reference, 0, sizeof(*reference));
    llhttp_init(&reference->parser, HTTP_REQUEST, &settings);
    reference->parser.data = reference;
    reference->error = llhttp_execute(&reference->parser, (const char *)data, size);
    if (reference->error == HPE_PAUSED) {
        reference->size = (size_t)(llhttp_get_error_pos(&reference->parser) - (const char *)data);
    }
}

static bool is_comparable(const struct reference *reference)
{
    const llhttp_errno_t error = reference->error;
    /* Any token is a method and any visible text a target: the routes answer 405 or 404. llhttp
     * has a list of methods, some of them for other protocols. */
    if (error == HPE_INVALID_METHOD || error == HPE_INVALID_URL || error == HPE_INVALID_CONSTANT ||
        reference->parser.method == HTTP_CONNECT || reference->parser.method == HTTP_PRI) {
        return false;
    }
    /* llhttp 8 refuses some valid lists of chunk extensions. */
    if (LLHTTP_VERSION_MAJOR < 9 && reference->has_extension_value && error != HPE_PAUSED) {
        return false;
    }
    /* We ignore all trailers, and Proxy-Connection, which no RFC defines. */
    return !reference->has_special_field;
}

static enum rf_http_method method_of(const struct reference *reference)
{
    static const enum rf_http_method methods[UINT8_MAX + 1] = {
        [HTTP_GET] = RF_HTTP_GET, [HTTP_HEAD] = RF_HTTP_HEAD,     [HTTP_POST] = RF_HTTP_POST,
        [HTTP_PUT] = RF_HTTP_PUT, [HTTP_DELETE] = RF_HTTP_DELETE, [HTTP_OPTIONS] = RF_HTTP_OPTIONS,
    };
    return methods[reference->parser.method];
}

static bool is_equal(const struct rf_writer *ours, struct rf_slice theirs)
{
    return rf_writer_size(ours) == theirs.size &&
           memcmp(rf_writer_data(ours), theirs.data, theirs.size) == 0;
}

static void compare(const struct reference *reference, const struct rf_http_parser *parser,
                    const struct rf_rpc *call, size_t size)
{
    const struct rf_rpc_request *request = &call->request;
    struct rf_slice target = bytes_of(&reference->target);
    if (reference->error != HPE_PAUSED) {
        fprintf(stderr, "llhttp: %s, %s\n", llhttp_errno_name(reference->error),
                reference->error == HPE_OK ? "incomplete" : reference->parser.reason);
    }
    RF_ASSERT(reference->error == HPE_PAUSED);
    RF_ASSERT(reference->size == size);
    RF_ASSERT(method_of(reference) == request->method);
    RF_ASSERT((reference->parser.http_minor == 0) == parser->is_http10);
    RF_ASSERT(rf_scan_skip(&target, "http://") || rf_slice_equal(rf_rpc_target(call), target));
    RF_ASSERT(is_equal(&request->body, bytes_of(&reference->body)));
    RF_ASSERT(reference->keeps_alive == !parser->wants_close);
}

/* Returns the size of the first request; 0: no other can follow. */
static size_t check_request(const uint8_t *data, size_t size)
{
    static struct rf_server_counters counters;
    static struct rf_buffer_pool pool = {.size_max = 1 << 20};
    static struct reference reference;
    struct rf_http_parser parser = {};
    struct rf_rpc call;
    rf_rpc_init(&call, nullptr, &(struct rf_service_context){.counters = &counters, .pool = &pool});
    size_t used = 0;
    for (size_t step = 1; step > 0; used += step) {
        step = rf_http_parse(&parser, &call, data + used, size - used);
    }
    parse_reference(&reference, data, size);
    /* For us a tab around a value is always whitespace. llhttp refuses it in some headers. */
    if (!call.reply.is_complete && memchr(data, '\t', used) == nullptr &&
        is_comparable(&reference)) {
        if (call.request.is_complete) {
            compare(&reference, &parser, &call, used);
        } else if (used == size) { /* we must not wait for more of a complete request */
            RF_ASSERT(reference.error != HPE_PAUSED);
        }
    }
    const bool has_next = call.request.is_complete && !parser.wants_close;
    rf_rpc_fini(&call);
    return has_next ? used : 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    for (size_t used = 1; used > 0 && size > 0 && size <= INPUT_SIZE_MAX; size -= used) {
        used = check_request(data, size);
        data += used;
    }
    return 0;
}
