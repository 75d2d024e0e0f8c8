/* SPDX-License-Identifier: MIT */
#include "tools/common/http.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "tools/common/check/grpc_health.h"

/*
 * The body is read and discarded, because closing a socket with unread data resets the connection,
 * which many servers log as an error. A longer response is truncated.
 */
enum { RESPONSE_SIZE_MAX = 256 * 1024 };

/* ---- requests ---- */

/* Each request has its own multi handle: a shared one may keep a socket for the TLS shutdown after
 * the request has been freed. */
struct rf_http_request {
    CURLM *multi;
    CURL *easy;
    int fd;
    short events;
    size_t received_size;
    int status; /* of the current response; 0 before its status line */
    bool is_grpc;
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

static size_t discard(const char *bytes, size_t item_size, size_t count, void *context)
{
    (void)bytes;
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
        request->status = (int)strtol(digits, NULL, 10);
    } else if (request->status < 200 && (line[0] == '\r' || line[0] == '\n')) {
        request->status = 0; /* the end of an interim response */
    } else if (request->is_grpc) {
        rf_grpc_health_take_header(&request->grpc, rf_slice(line, count));
    }
    return discard(line, item_size, count, context);
}

#define SET(option, value) (rf_curl.easy_setopt(request->easy, CURLOPT_##option, value) == CURLE_OK)

/* Makes libcurl speak on the caller's socket. */
static bool use_socket(struct rf_http_request *request)
{
    /* The socket is connected. A numeric address keeps libcurl from resolving the URL's host. */
    static char any_address[] = "::127.0.0.1:";
    static const struct curl_slist connect_to = {.data = any_address};
    return SET(PROXY, "") && SET(NOSIGNAL, 1L) && SET(CONNECT_TO, &connect_to) &&
           SET(OPENSOCKETFUNCTION, lend_socket) && SET(OPENSOCKETDATA, request) &&
           SET(SOCKOPTFUNCTION, skip_connect) && SET(CLOSESOCKETFUNCTION, skip_close);
}

static bool configure_get(struct rf_http_request *request)
{
    static char close_header[] = "Connection: close"; /* so that the server keeps TIME_WAIT */
    static const struct curl_slist headers = {.data = close_header};
    return SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(HTTPHEADER, &headers);
}

static bool configure_grpc(struct rf_http_request *request, const struct rf_check_target *target)
{
    static char type_header[] = "Content-Type: application/grpc";
    static char trailers_header[] = "TE: trailers";
    static struct curl_slist trailers = {.data = trailers_header};
    static const struct curl_slist headers = {.data = type_header, .next = &trailers};
    uint8_t body[RF_GRPC_HEALTH_REQUEST_SIZE_MAX];
    const size_t size = rf_grpc_health_encode(target->path + 1, body);
    return SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE) &&
           SET(HTTPHEADER, &headers) && SET(POSTFIELDSIZE, (long)size) &&
           SET(COPYPOSTFIELDS, (char *)body);
}

static bool configure(struct rf_http_request *request, const struct rf_check_target *target)
{
    struct rf_host_port address = target->address;
    if (address.host[0] == '\0') {
        strcpy(address.host, "localhost"); /* for the Host header */
    }
    char authority[RF_HOST_PORT_TEXT_SIZE];
    char url[sizeof("https://") + sizeof(authority) + sizeof(target->path)];
    (void)snprintf(url, sizeof(url), "%s://%s%s", target->has_tls ? "https" : "http",
                   rf_host_port_format(&address, authority),
                   request->is_grpc ? RF_GRPC_HEALTH_PATH : target->path);
    return (request->is_grpc ? configure_grpc(request, target) : configure_get(request)) &&
           use_socket(request) && SET(URL, url) && SET(PATH_AS_IS, 1L) &&
           SET(USERAGENT, "regfast-check") && SET(SSL_VERIFYPEER, 0L) && SET(SSL_VERIFYHOST, 0L) &&
           SET(HEADERFUNCTION, read_header) && SET(HEADERDATA, request) &&
           SET(WRITEFUNCTION, read_body) && SET(WRITEDATA, request) &&
           rf_curl.multi_setopt(request->multi, CURLMOPT_SOCKETFUNCTION, set_events) == CURLM_OK &&
           rf_curl.multi_setopt(request->multi, CURLMOPT_SOCKETDATA, request) == CURLM_OK &&
           rf_curl.multi_add_handle(request->multi, request->easy) == CURLM_OK;
}

struct rf_http_request *rf_http_request_new(const struct rf_check_target *target, int fd)
{
    RF_ASSERT(rf_curl.easy_init != NULL);
    struct rf_http_request *request = malloc(sizeof(*request));
    if (request == NULL) {
        return NULL;
    }
    *request = (struct rf_http_request){.multi = rf_curl.multi_init(),
                                        .easy = rf_curl.easy_init(),
                                        .fd = fd,
                                        .is_grpc = target->kind == RF_CHECK_GRPC};
    if (request->multi == NULL || request->easy == NULL || !configure(request, target)) {
        rf_http_request_free(request);
        return NULL;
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
    case CURLE_SSL_CONNECT_ERROR:
        return "the TLS handshake failed; does the port speak HTTPS?";
    default:
        return rf_curl.easy_strerror(code);
    }
}

/* See struct rf_http_progress. `end` is the result of the transfer, or NULL while it runs. */
static const char *judge(struct rf_http_request *request, const CURLcode *end)
{
    const int status = request->status;
    if (status >= 400 || (request->is_grpc && status > 200)) {
        (void)snprintf(request->verdict, sizeof(request->verdict), "status %d", status);
        return request->verdict;
    }
    if (status >= 200 && !request->is_grpc) {
        return "";
    }
    if (end == NULL) {
        return NULL;
    }
    return request->is_grpc && *end != CURLE_SSL_CONNECT_ERROR
               ? rf_grpc_health_verdict(&request->grpc, request->verdict)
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
    if (end == NULL && code == CURLM_OK) {
        return (struct rf_http_progress){request->events != 0 ? request->events : POLLIN,
                                         judge(request, NULL)};
    }
    const CURLcode result = end != NULL ? end->data.result : CURLE_OUT_OF_MEMORY;
    return (struct rf_http_progress){.verdict = judge(request, &result)};
}

void rf_http_request_free(struct rf_http_request *request)
{
    if (request != NULL) { /* libcurl accepts NULL, and an easy handle that was not added */
        (void)rf_curl.multi_remove_handle(request->multi, request->easy);
        rf_curl.easy_cleanup(request->easy);
        (void)rf_curl.multi_cleanup(request->multi);
        free(request);
    }
}

/* ---- a blocking call ---- */

enum { CALL_BODY_SIZE_MAX = 1 << 30, CALL_URL_SIZE = 4096 };

/* What libcurl borrows during a call. */
struct call_state {
    FILE *body;
    char connect_to[RF_HOST_PORT_TEXT_SIZE + 2];
    struct curl_slist connect_list;
    char error[CURL_ERROR_SIZE];
};

static size_t keep(const char *bytes, size_t item_size, size_t count, void *body)
{
    return ftell(body) < CALL_BODY_SIZE_MAX ? fwrite(bytes, item_size, count, body) : 0;
}

/* Without TLS the host is localhost, a name that every registry accepts as its own. */
static bool configure_target(struct rf_http_request *request, const struct rf_http_call *call,
                             struct call_state *state)
{
    char url[CALL_URL_SIZE];
    const bool is_tls = call->server_name != NULL;
    const char *host = is_tls ? call->server_name : "localhost";
    (void)snprintf(url, sizeof(url), strchr(host, ':') != NULL ? "%s://[%s]%s" : "%s://%s%s",
                   is_tls ? "https" : "http", host, call->path);
    if (call->socket_path != NULL) {
        return SET(URL, url) && SET(UNIX_SOCKET_PATH, call->socket_path);
    }
    (void)snprintf(state->connect_to, sizeof(state->connect_to), "::%s", call->address);
    state->connect_list.data = state->connect_to;
    return SET(URL, url) && SET(CONNECT_TO, &state->connect_list) &&
           SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_3) &&
           (call->ca_file == NULL || (SET(CAINFO, call->ca_file) && SET(CAPATH, (char *)NULL)));
}

static bool configure_call(struct rf_http_request *request, const struct rf_http_call *call,
                           struct call_state *state)
{
    static char type_header[] = "Content-Type: application/json";
    static const struct curl_slist headers = {.data = type_header};
    return configure_target(request, call, state) && SET(PROXY, "") && SET(NOSIGNAL, 1L) &&
           SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(PATH_AS_IS, 1L) &&
           SET(CUSTOMREQUEST, call->method) && SET(ERRORBUFFER, state->error) &&
           (call->json == NULL || (SET(HTTPHEADER, &headers) && SET(POSTFIELDS, call->json))) &&
           (call->token == NULL ||
            (SET(HTTPAUTH, (long)CURLAUTH_BEARER) && SET(XOAUTH2_BEARER, call->token))) &&
           SET(TIMEOUT_MS, (long)call->timeout_ms) && SET(WRITEFUNCTION, keep) &&
           SET(WRITEDATA, state->body);
}

/* `error` is an errno, or 0. */
static int fail_call(const struct rf_http_call *call, CURLcode code, int error, const char *text,
                     struct rf_error *err)
{
    /* libcurl does not wait for a full backlog, and 7.88.1 reports no errno for it. */
    if (call->socket_path != NULL &&
        (error == ENOTCONN || error == EAGAIN || (code == CURLE_COULDNT_CONNECT && error == 0))) {
        return rf_error_set(err, -EAGAIN, "the backlog is full");
    }
    if (code == CURLE_COULDNT_CONNECT) {
        error = error != 0 ? error : ECONNREFUSED;
        return rf_error_set(err, -error, "%s%s",
                            call->socket_path != NULL ? "" : "cannot connect: ", strerror(error));
    }
    if (code == CURLE_OPERATION_TIMEDOUT) {
        return rf_error_set(err, -ETIMEDOUT, "no reply within %llu ms",
                            (unsigned long long)call->timeout_ms);
    }
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CONNECT_ERROR ||
        code == CURLE_SSL_CACERT_BADFILE) {
        return rf_error_set(err, RF_ETLS, "TLS failed: %s; check -ca and -server-name", text);
    }
    return rf_error_set(err, -EIO, "%s", describe(code));
}

int rf_http_call(const struct rf_http_call *call, char **ret_body, struct rf_error *err)
{
    RF_ASSERT(rf_curl.easy_init != NULL && call->timeout_ms > 0);
    char *text = NULL;
    size_t size;
    struct call_state state = {.body = open_memstream(&text, &size)};
    struct rf_http_request request = {.easy = rf_curl.easy_init()};
    CURLcode code = CURLE_OUT_OF_MEMORY;
    long status = 0;
    long error = 0;
    if (state.body != NULL && request.easy != NULL && configure_call(&request, call, &state)) {
        code = rf_curl.easy_perform(request.easy);
        (void)rf_curl.easy_getinfo(request.easy, CURLINFO_OS_ERRNO, &error); /* or it stays 0 */
    }
    if (code == CURLE_OK) {
        code = rf_curl.easy_getinfo(request.easy, CURLINFO_RESPONSE_CODE, &status);
    }
    rf_curl.easy_cleanup(request.easy);
    if (state.body != NULL && fclose(state.body) != 0) {
        code = CURLE_OUT_OF_MEMORY;
    }
    if (code != CURLE_OK) {
        free(text);
        return fail_call(call, code, (int)error, state.error, err);
    }
    *ret_body = text;
    return (int)status;
}
