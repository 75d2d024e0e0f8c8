/* SPDX-License-Identifier: MIT */
#include "net/outbound/http.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "net/outbound/check/grpc_health.h"

/*
 * The body is read and discarded, because closing a socket with unread data resets the connection,
 * which many servers log as an error. A longer response is truncated.
 */
constexpr int RESPONSE_SIZE_MAX = 256 * 1024;

/* ---- requests ---- */

/* Each request has its own multi handle: a shared one may keep a socket for the TLS shutdown after
 * the request has been freed. */
struct rf_http_request {
    CURLM *multi;
    struct rf_transfer transfer;
    int fd;
    short events;
    size_t received_size;
    int status; /* of the current response; 0 before its status line */
    bool is_grpc;
    bool has_tls;
    bool is_asked_for_certificate;
    struct rf_grpc_health grpc;
    char verdict[RF_GRPC_HEALTH_TEXT_SIZE];
};

static curl_socket_t lend_socket(void *context, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void)purpose, (void)address;
    return ((struct rf_http_request *)context)->fd;
}

static int skip_connect(void *context, curl_socket_t fd, curlsocktype purpose)
{
    (void)context, (void)fd, (void)purpose;
    return CURL_SOCKOPT_ALREADY_CONNECTED;
}

static int skip_close(void *context, curl_socket_t fd)
{
    (void)context, (void)fd;
    return 0;
}

static int set_events(CURL *easy, curl_socket_t fd, int what, void *context, void *socket_context)
{
    (void)easy, (void)fd, (void)socket_context;
    ((struct rf_http_request *)context)->events =
        (short)((what & CURL_POLL_IN ? POLLIN : 0) | (what & CURL_POLL_OUT ? POLLOUT : 0));
    return 0;
}

static size_t discard(const char *, size_t item_size, size_t count, void *context)
{
    struct rf_http_request *request = context;
    request->received_size += item_size * count;
    return request->received_size <= RESPONSE_SIZE_MAX ? count : 0;
}

static size_t read_body(const char *bytes, size_t item_size, size_t count, void *context)
{
    struct rf_http_request *request = context;
    if (request->is_grpc) {
        rf_grpc_health_take_body(&request->grpc, rf_slice(bytes, count));
    }
    return discard(bytes, item_size, count, context);
}

/* Parses the status line itself, so that only a valid one counts. */
static size_t read_header(const char *line, size_t item_size, size_t count, void *context)
{
    struct rf_http_request *request = context;
    if (request->status == 0) {
        char start[sizeof("HTTP/1.1 200 ")] = "";
        memcpy(start, line, count < sizeof(start) ? count : sizeof(start) - 1);
        const char *version = request->is_grpc ? "HTTP/2" : "HTTP/1.";
        const char *digits = start + strlen(request->is_grpc ? "HTTP/2 " : "HTTP/1.1 ");
        if (strncmp(start, version, strlen(version)) != 0 || strspn(digits, "0123456789") != 3 ||
            digits[0] == '0') {
            return 0;
        }
        request->status = (int)strtol(digits, nullptr, 10);
    } else if (request->status < 200 && (line[0] == '\r' || line[0] == '\n')) {
        request->status = 0; /* the end of an interim response */
    } else if (request->is_grpc) {
        rf_grpc_health_take_header(&request->grpc, rf_slice(line, count));
    }
    return discard(line, item_size, count, context);
}

/* Notes the server's CertificateRequest (RFC 8446, section 4). The refusal itself can be lost: in
 * TLS 1.3 it follows the client's handshake, and a reset of the connection can overtake it. */
static int read_trace(CURL *, curl_infotype type, const char *bytes, size_t size, void *context)
{
    constexpr int CERTIFICATE_REQUEST = 13;
    constexpr int HEADER_SIZE = 4;
    ((struct rf_http_request *)context)->is_asked_for_certificate |=
        type == CURLINFO_SSL_DATA_IN && size > HEADER_SIZE && bytes[0] == CERTIFICATE_REQUEST;
    return 0;
}

#define SET(option, value) RF_TRANSFER_SET(transfer, option, value)

/* Makes libcurl speak on the caller's socket. */
static bool use_socket(struct rf_transfer *transfer, struct rf_http_request *request)
{
    /* The socket is connected. A numeric address keeps libcurl from resolving the URL's host. */
    static char any_address[] = "::127.0.0.1:";
    static const struct curl_slist connect_to = {.data = any_address};
    return SET(CONNECT_TO, &connect_to) && SET(OPENSOCKETFUNCTION, lend_socket) &&
           SET(OPENSOCKETDATA, request) && SET(SOCKOPTFUNCTION, skip_connect) &&
           SET(CLOSESOCKETFUNCTION, skip_close);
}

static bool set_grpc_request(struct rf_transfer *transfer, const char *service)
{
    uint8_t body[RF_GRPC_HEALTH_REQUEST_SIZE_MAX];
    const size_t size = rf_grpc_health_encode(service, body);
    return SET(POSTFIELDSIZE, (long)size) && SET(COPYPOSTFIELDS, (char *)body);
}

static bool configure(struct rf_http_request *request, const struct rf_check_target *target)
{
    struct rf_host_port address = target->address;
    if (address.host[0] == '\0') {
        strcpy(address.host, "localhost"); /* for the Host header */
    }
    char authority[RF_HOST_PORT_TEXT_SIZE];
    char url[sizeof("https://") + sizeof(authority) + sizeof(target->path)];
    snprintf(url, sizeof(url), "%s://%s%s", target->has_tls ? "https" : "http",
             rf_host_port_format(&address, authority),
             request->is_grpc ? RF_GRPC_HEALTH_PATH : target->path);
    struct rf_transfer_config config = {
        .url = url,
        .headers = {"Connection: close"}, /* so that the server keeps TIME_WAIT */
        .on_header = read_header,
        .on_body = read_body,
        .context = request};
    if (request->is_grpc) {
        config.http_version = CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE;
        config.headers[0] = "Content-Type: application/grpc";
        config.headers[1] = "TE: trailers";
    }
    struct rf_transfer *transfer = &request->transfer;
    return rf_curl.multi_setopt(request->multi, CURLMOPT_SOCKETFUNCTION, set_events) == CURLM_OK &&
           rf_curl.multi_setopt(request->multi, CURLMOPT_SOCKETDATA, request) == CURLM_OK &&
           rf_transfer_open(transfer, request->multi, &config) && use_socket(transfer, request) &&
           (!request->is_grpc || set_grpc_request(transfer, target->path + 1)) &&
           SET(USERAGENT, "regfast-check") && SET(SSLVERSION, (long)CURL_SSLVERSION_DEFAULT) &&
           SET(SSL_VERIFYPEER, 0L) && SET(SSL_VERIFYHOST, 0L) && SET(DEBUGFUNCTION, read_trace) &&
           SET(DEBUGDATA, request) && SET(VERBOSE, (long)target->has_tls);
}

struct rf_http_request *rf_http_request_new(const struct rf_check_target *target, int fd)
{
    RF_ASSERT(rf_curl.easy_init != nullptr);
    struct rf_http_request *request = malloc(sizeof(*request));
    if (request == nullptr) {
        return nullptr;
    }
    *request = (struct rf_http_request){.multi = rf_curl.multi_init(),
                                        .fd = fd,
                                        .is_grpc = target->kind == RF_CHECK_GRPC,
                                        .has_tls = target->has_tls};
    if (request->multi == nullptr || !configure(request, target)) {
        rf_http_request_free(request);
        return nullptr;
    }
    return request;
}

static const char *describe(CURLcode code)
{
    switch (code) {
    case CURLE_OK:
    case CURLE_GOT_NOTHING:
    case CURLE_SEND_ERROR:
    case CURLE_RECV_ERROR:
        return "closed without a response";
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_WEIRD_SERVER_REPLY:
    case CURLE_WRITE_ERROR: /* rejected by read_header */
        return "the response is not HTTP";
    default:
        return rf_curl.easy_strerror(code);
    }
}

/* libcurl reports an alert after its own handshake as a failure to receive. */
static bool has_handshake_failed(const struct rf_http_request *request, CURLcode code)
{
    return code == CURLE_SSL_CONNECT_ERROR ||
           (request->status == 0 && strstr(request->transfer.error, " alert ") != nullptr);
}

#define ASKS_FOR_CERTIFICATE "the server asks for a client certificate"

/* See struct rf_http_progress. `end` is the result of the transfer, or NULL while it runs. */
static const char *judge(struct rf_http_request *request, const CURLcode *end)
{
    const int status = request->status;
    if (status >= 400 || (request->is_grpc && status > 200)) {
        /* nginx completes the handshake without the certificate, and then answers 400. */
        const bool may_lack_certificate = request->is_asked_for_certificate && status <= 403;
        snprintf(request->verdict, sizeof(request->verdict), "status %d%s", status,
                 may_lack_certificate ? "; " ASKS_FOR_CERTIFICATE : "");
        return request->verdict;
    }
    if (status >= 200 && !request->is_grpc) {
        return "";
    }
    if (end == nullptr) {
        return nullptr;
    }
    if (request->is_asked_for_certificate && status == 0) {
        return "no response; " ASKS_FOR_CERTIFICATE;
    }
    if (has_handshake_failed(request, *end)) {
        return "TLS handshake failed: wrong scheme or server name?";
    }
    /* The handshake has worked, so the verdict for gRPC must not suggest TLS. */
    if (request->is_grpc && request->has_tls && status == 0 && *end != CURLE_WRITE_ERROR) {
        return describe(CURLE_GOT_NOTHING);
    }
    return request->is_grpc ? rf_grpc_health_verdict(&request->grpc, request->verdict)
                            : describe(*end);
}

struct rf_http_progress rf_http_request_step(struct rf_http_request *request)
{
    int count;
    long timeout_ms;
    CURLMcode code = rf_curl.multi_socket_action(request->multi, request->fd, 0, &count);
    while (code == CURLM_OK && count > 0 &&
           rf_curl.multi_timeout(request->multi, &timeout_ms) == CURLM_OK && timeout_ms == 0) {
        code = rf_curl.multi_socket_action(request->multi, CURL_SOCKET_TIMEOUT, 0, &count);
    }
    const CURLMsg *end = rf_curl.multi_info_read(request->multi, &count);
    if (end == nullptr && code == CURLM_OK) {
        return (struct rf_http_progress){request->events != 0 ? request->events : POLLIN,
                                         judge(request, nullptr)};
    }
    const CURLcode result = end != nullptr ? end->data.result : CURLE_OUT_OF_MEMORY;
    return (struct rf_http_progress){.verdict = judge(request, &result)};
}

void rf_http_request_free(struct rf_http_request *request)
{
    if (request != nullptr) {
        rf_transfer_close(&request->transfer);
        (void)rf_curl.multi_cleanup(request->multi);
        free(request);
    }
}

/* ---- a blocking call ---- */

constexpr int CALL_BODY_SIZE_MAX = 1 << 30;
constexpr int CALL_URL_SIZE = 4096;

static size_t keep(const char *bytes, size_t item_size, size_t count, void *body)
{
    return ftell(body) < CALL_BODY_SIZE_MAX ? fwrite(bytes, item_size, count, body) : 0;
}

/* Without TLS the host is localhost, a name that every registry accepts as its own. */
static CURLcode perform(struct rf_transfer *transfer, const struct rf_http_call *call, FILE *body)
{
    char url[CALL_URL_SIZE];
    const bool is_tls = call->server_name != nullptr;
    const char *host = is_tls ? call->server_name : "localhost";
    snprintf(url, sizeof(url), strchr(host, ':') != nullptr ? "%s://[%s]%s" : "%s://%s%s",
             is_tls ? "https" : "http", host, call->path);
    char route[RF_HOST_PORT_TEXT_SIZE + 2];
    snprintf(route, sizeof(route), "::%s", call->socket_path == nullptr ? call->address : ":");
    const struct curl_slist connect_to = {.data = route};
    const struct rf_transfer_config config = {
        .url = url,
        .headers = {call->json != nullptr ? "Content-Type: application/json" : nullptr},
        .token = call->token,
        .ca_file = call->ca_file,
        .timeout_ms = call->timeout_ms,
        .on_body = keep,
        .context = body};
    struct rf_tls_files files = {.paths[RF_TLS_CA] = call->ca_file};
    rf_tls_files_init(&files); /* so that libcurl gets what the library has read */
    const bool is_ready =
        rf_transfer_open(transfer, nullptr, &config) && rf_transfer_use_files(transfer, &files) &&
        (call->socket_path != nullptr ? SET(UNIX_SOCKET_PATH, call->socket_path)
                                      : SET(CONNECT_TO, &connect_to)) &&
        SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_3) && SET(CUSTOMREQUEST, call->method) &&
        (call->json == nullptr || SET(POSTFIELDS, call->json));
    rf_tls_files_fini(&files);
    return is_ready ? rf_curl.easy_perform(transfer->easy) : CURLE_OUT_OF_MEMORY;
}

static int fail_call(const struct rf_http_call *call, const struct rf_transfer *transfer,
                     CURLcode code, struct rf_error *err)
{
    int error = (int)rf_transfer_info(transfer, CURLINFO_OS_ERRNO);
    /* libcurl does not wait for a full backlog, and 7.88.1 reports no errno for it. */
    if (call->socket_path != nullptr &&
        (error == ENOTCONN || error == EAGAIN || (code == CURLE_COULDNT_CONNECT && error == 0))) {
        return rf_error_set(err, -EAGAIN, "the backlog is full");
    }
    if (code == CURLE_COULDNT_CONNECT) {
        error = error != 0 ? error : ECONNREFUSED;
        return rf_error_set(
            err, -error, "%s%s",
            call->socket_path != nullptr ? "" : "cannot connect: ", strerror(error));
    }
    if (code == CURLE_OPERATION_TIMEDOUT) {
        return rf_error_set(err, -ETIMEDOUT, "no reply within %llu ms",
                            (unsigned long long)call->timeout_ms);
    }
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CONNECT_ERROR ||
        code == CURLE_SSL_CACERT_BADFILE) {
        return rf_error_set(err, RF_ETLS, "TLS failed: %s; check -ca and -server-name",
                            transfer->error);
    }
    return rf_error_set(err, -EIO, "%s", describe(code));
}

int rf_http_call(const struct rf_http_call *call, char **ret_body, struct rf_error *err)
{
    RF_ASSERT(rf_curl.easy_init != nullptr && call->timeout_ms > 0);
    char *text = nullptr;
    size_t size;
    FILE *body = open_memstream(&text, &size);
    struct rf_transfer transfer = {};
    CURLcode code = body != nullptr ? perform(&transfer, call, body) : CURLE_OUT_OF_MEMORY;
    if (body != nullptr && (fclose(body) != 0 || text == nullptr)) {
        code = CURLE_OUT_OF_MEMORY;
    }
    const int status = code == CURLE_OK ? (int)rf_transfer_info(&transfer, CURLINFO_RESPONSE_CODE)
                                        : fail_call(call, &transfer, code, err);
    rf_transfer_close(&transfer);
    if (status < 0) {
        free(text);
        return status;
    }
    *ret_body = text;
    return status;
}
