/* SPDX-License-Identifier: MIT
 *
 * client.c - the gRPC client for etcd (client.h). libcurl's callbacks only copy data. Each
 * rf_etcd_callback runs afterwards, outside libcurl, so it may start and cancel calls. Ended calls
 * are freed at the end of rf_etcd_client_run.
 */
#include "net/source/etcd/client.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/os/resolver.h"
#include "core/os/text_file.h"
#include "net/outbound/curl.h"
#include "net/source/etcd/frames.h"

constexpr int CONNECT_TIMEOUT_MS = 3000;
constexpr int AUTHENTICATE_TIMEOUT_MS = 5000;
constexpr int POLL_MS_MAX = 1000;
constexpr int LOOKUP_WAIT_MS = 500; /* then calls use the last addresses of a name */
constexpr int LOOKUP_POLL_MS = 2;
constexpr int UNSENT_SIZE_MAX = 4 << 20;
constexpr int RECEIVED_SIZE_MAX = 2 * RF_ETCD_MESSAGE_SIZE_MAX;
constexpr int SECRET_SIZE_MAX = 8192; /* for a password or an authentication token */
constexpr int URL_SIZE = 512;
/* From this version on, a request with prior knowledge of HTTP/2 can reuse a connection. In
 * libcurl 7.88.1 it cannot: see open_transfer. */
constexpr int CLEARTEXT_REUSE_VERSION = 0x080901;

enum grpc_status {
    GRPC_NONE = -1,
    GRPC_OK = 0,
    GRPC_CANCELLED = 1,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNAVAILABLE = 14,
    GRPC_UNAUTHENTICATED = 16,
};

static const struct method {
    const char *path;
    const ProtobufCMessageDescriptor *response;
    bool is_stream;
} methods[] = {
    [RF_ETCD_RANGE] = {"KV/Range", &etcd__range_response__descriptor, false},
    [RF_ETCD_TXN] = {"KV/Txn", &etcd__txn_response__descriptor, false},
    [RF_ETCD_GRANT] = {"Lease/LeaseGrant", &etcd__grant_response__descriptor, false},
    [RF_ETCD_REVOKE] = {"Lease/LeaseRevoke", &etcd__revoke_response__descriptor, false},
    [RF_ETCD_TIME_TO_LIVE] = {"Lease/LeaseTimeToLive", &etcd__time_to_live_response__descriptor,
                              false},
    [RF_ETCD_STATUS] = {"Maintenance/Status", &etcd__status_response__descriptor, false},
    [RF_ETCD_AUTHENTICATE] = {"Auth/Authenticate", &etcd__authenticate_response__descriptor, false},
    [RF_ETCD_WATCH] = {"Watch/Watch", &etcd__watch_response__descriptor, true},
    [RF_ETCD_KEEP_ALIVE] = {"Lease/LeaseKeepAlive", &etcd__keep_alive_response__descriptor, true},
};

enum state {
    WAITING, /* the call is queued, and is not sent yet */
    RUNNING,
    FAILED, /* the call has failed, but its callback has not run yet */
    ENDED,
};

struct rf_etcd_call {
    struct rf_list_link link;
    struct rf_etcd_client *client;
    const struct method *method;
    rf_etcd_callback *callback;
    void *context;
    enum state state;
    uint64_t timeout_ms, deadline_ns, sent_ns;
    size_t endpoint;
    bool is_pinned, is_repeated;
    bool needs_connection; /* the call has found no connection to reuse */
    uint64_t token_number; /* identifies the authentication token that the call was sent with */
    struct rf_etcd_frames unsent, received;
    struct rf_error failure;

    /* Used only while the call is RUNNING. */
    struct rf_transfer transfer;
    struct curl_slist *connect_to;
    bool is_paused;
    int status; /* an enum grpc_status */
    char status_text[RF_ERROR_TEXT_SIZE];
};

/* The host of a URL. libcurl would always use the first address that accepts connections, even if
 * that node is frozen or has no leader. So the client chooses among several addresses itself. It
 * also keeps them, so that calls do not depend on a slow or failed name server. */
struct host {
    struct rf_lookup *lookup;                             /* NULL unless it is running */
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX]; /* sorted */
    size_t count;
    uint64_t wait_end_ns; /* until then, calls wait for the lookup */
};

struct rf_etcd_client {
    const struct rf_etcd_options *options;
    struct rf_log log;
    struct rf_tls_files tls_files;
    struct host hosts[RF_ETCD_ENDPOINTS_MAX];
    CURLM *multi;         /* NULL until a call is sent to the current endpoint */
    struct rf_list calls; /* oldest first */
    size_t unary_count;   /* unary calls that are RUNNING */
    size_t endpoint; /* counts through the URLs; each round takes the next address of each host */
    bool can_reuse_cleartext;
    bool needs_token, is_authenticating;
    char *token_header; /* the HTTP header with the authentication token; NULL: no token */
    uint64_t token_number;
    uint64_t quota_refusals_count;
};

/* ---- endpoints ---- */

static const char *url_of(const struct rf_etcd_client *client, size_t endpoint)
{
    return client->options->endpoints[endpoint % client->options->endpoints_count];
}

static int compare_addresses(const void *left, const void *right)
{
    const struct rf_address *a = left;
    const struct rf_address *b = right;
    return a->ip_size != b->ip_size ? a->ip_size - b->ip_size : memcmp(a->ip, b->ip, a->ip_size);
}

/* After a failure, a host keeps its addresses. While it has none, libcurl resolves it. */
static void poll_lookup(struct host *host)
{
    const int count =
        host->lookup != nullptr ? rf_lookup_take(host->lookup, host->addresses, nullptr) : 0;
    if (count != -EINPROGRESS) {
        rf_lookup_free(host->lookup);
        host->lookup = nullptr;
    }
    if (count > 0) {
        host->count = (size_t)count;
        qsort(host->addresses, host->count, sizeof(host->addresses[0]), compare_addresses);
    }
}

static void start_lookups(struct rf_etcd_client *client)
{
    for (size_t i = 0; i < client->options->endpoints_count; i++) {
        struct host *host = &client->hosts[i];
        struct rf_host_port name;
        struct rf_lookup *lookup;
        poll_lookup(host); /* the answer for an unused URL may be very old */
        if (host->lookup == nullptr &&
            rf_host_port_parse(rf_etcd_last_segment(url_of(client, i)), 0, &name, nullptr) == 0 &&
            !rf_host_is_ip(name.host) && rf_lookup_start(&name, -1, &lookup, nullptr) == 0) {
            host->lookup = lookup;
            host->wait_end_ns = rf_clock_ns() + LOOKUP_WAIT_MS * RF_MS;
        }
    }
}

static size_t next_endpoint(const struct rf_etcd_call *call)
{
    return call->is_pinned ? call->endpoint : call->client->endpoint;
}

/* Polls the lookup of the call's host, and returns whether the call must still wait for it. */
static bool awaits_lookup(const struct rf_etcd_call *call, uint64_t now_ns)
{
    struct rf_etcd_client *client = call->client;
    struct host *host = &client->hosts[next_endpoint(call) % client->options->endpoints_count];
    poll_lookup(host);
    return host->lookup != nullptr && now_ns < host->wait_end_ns;
}

/* Returns the value for CURLOPT_CONNECT_TO, or NULL to let libcurl choose. */
static struct curl_slist *choose_address(const struct rf_etcd_client *client, size_t endpoint)
{
    const size_t urls_count = client->options->endpoints_count;
    const struct host *host = &client->hosts[endpoint % urls_count];
    if (host->count == 0) {
        return nullptr;
    }
    char text[2 + RF_ADDRESS_TEXT_SIZE] = "::"; /* for any host and port in the URL */
    (void)rf_address_format(&host->addresses[endpoint / urls_count % host->count], text + 2);
    return rf_curl.slist_append(nullptr, text);
}

/* ---- the end of a call ---- */

static void set_state(struct rf_etcd_call *call, enum state state)
{
    if (call->state == RUNNING) {
        rf_transfer_close(&call->transfer);
        rf_curl.slist_free_all(call->connect_to);
        call->client->unary_count -= !call->method->is_stream;
    }
    call->client->unary_count += state == RUNNING && !call->method->is_stream;
    call->state = state;
}

static void fail(struct rf_etcd_call *call, int code, const char *text)
{
    const struct rf_etcd_client *client = call->client;
    const size_t endpoint = call->state == RUNNING ? call->endpoint : client->endpoint;
    (void)rf_error_set(&call->failure, code, "%s: %s", url_of(client, endpoint), text);
    set_state(call, FAILED);
}

static void free_call(struct rf_etcd_call *call)
{
    set_state(call, ENDED);
    rf_list_remove(&call->client->calls, &call->link);
    if (call->method == &methods[RF_ETCD_AUTHENTICATE] && call->unsent.bytes != nullptr) {
        explicit_bzero(call->unsent.bytes, call->unsent.capacity);
    }
    rf_etcd_frames_free(&call->unsent);
    rf_etcd_frames_free(&call->received);
    free(call);
}

void rf_etcd_call_cancel(struct rf_etcd_call *call)
{
    if (call != nullptr) {
        set_state(call, ENDED);
    }
}

/* Rotation frees libcurl's multi handle, which closes all pooled connections. Otherwise libcurl
 * could later reuse a connection that hangs. */
void rf_etcd_client_rotate(struct rf_etcd_client *client, const char *reason)
{
    RF_LIST_EACH(call, &client->calls, struct rf_etcd_call, link) {
        if (call->state == RUNNING) {
            fail(call, RF_EUNAVAILABLE, reason);
        }
    }
    client->endpoint += client->multi != nullptr; /* several callers may report the same failure */
    (void)rf_curl.multi_cleanup(client->multi);
    client->multi = nullptr;
    start_lookups(client);
    client->needs_token = client->options->user != nullptr;
}

/* Fails a call because of its endpoint, and moves the client to the next endpoint. The client does
 * not move if the call was given its own endpoint with rf_etcd_call_pin. */
static void fail_endpoint(struct rf_etcd_call *call, int code, const char *text)
{
    fail(call, code, text);
    if (!call->is_pinned) {
        rf_etcd_client_rotate(call->client, text);
    }
}

/* ---- sending ---- */

static size_t read_request(char *bytes, size_t item_size, size_t count, void *context)
{
    struct rf_etcd_call *call = context;
    const size_t unsent_size = call->unsent.end - call->unsent.start;
    const size_t size = MIN(unsent_size, item_size * count);
    if (size == 0) {
        call->is_paused = true;
        return CURL_READFUNC_PAUSE;
    }
    memcpy(bytes, call->unsent.bytes + call->unsent.start, size);
    call->unsent.start += size;
    return size;
}

static size_t take_body(const char *bytes, size_t item_size, size_t count, void *context)
{
    struct rf_etcd_call *call = context;
    const bool is_taken =
        call->received.end - call->received.start < RECEIVED_SIZE_MAX &&
        rf_etcd_frames_add_bytes(&call->received, rf_slice(bytes, item_size * count)) == 0;
    return is_taken ? count : 0;
}

/* Returns whether the header `line` starts with `name`. If so, copies the header's value to `text`,
 * up to the first unprintable byte. */
static bool copy_header(struct rf_slice line, const char *name, char text[RF_ERROR_TEXT_SIZE])
{
    size_t at = strlen(name);
    if (line.size < at || memcmp(line.data, name, at) != 0) {
        return false;
    }
    size_t size = 0;
    while (at < line.size && size < RF_ERROR_TEXT_SIZE - 1 && line.data[at] >= ' ' &&
           line.data[at] <= '~') {
        text[size++] = (char)line.data[at++];
    }
    text[size] = '\0';
    return true;
}

static size_t take_header(const char *bytes, size_t item_size, size_t count, void *context)
{
    struct rf_etcd_call *call = context;
    const struct rf_slice line = rf_slice(bytes, item_size * count);
    char text[RF_ERROR_TEXT_SIZE];
    if (copy_header(line, "grpc-status: ", text)) {
        const size_t digit_count = strspn(text, "0123456789");
        call->status =
            digit_count == 1 || digit_count == 2 ? (int)strtol(text, nullptr, 10) : GRPC_NONE;
    }
    (void)copy_header(line, "grpc-message: ", call->status_text);
    return count;
}

static curl_socket_t refuse_socket(void *context, curlsocktype purpose,
                                   struct curl_sockaddr *address)
{
    (void)purpose, (void)address;
    ((struct rf_etcd_call *)context)->needs_connection = true;
    return CURL_SOCKET_BAD;
}

#define SET(option, value) RF_TRANSFER_SET(&call->transfer, option, value)

/* A new connection costs etcd more than a write does. An old libcurl reuses a cleartext HTTP/2
 * connection only for a request without prior knowledge, but would open an HTTP/1.1 connection for
 * such a request. So a call first may only reuse a connection, and then only open one. */
static bool open_transfer(struct rf_etcd_call *call)
{
    const struct rf_etcd_client *client = call->client;
    char url[URL_SIZE];
    snprintf(url, sizeof(url), "%s/etcdserverpb.%s", url_of(client, call->endpoint),
             call->method->path);
    const bool is_tls = strncmp(url, "https:", strlen("https:")) == 0;
    const long is_fresh = call->method->is_stream || call->needs_connection;
    call->needs_connection = false;
    const bool only_reuses = !is_tls && !is_fresh && !client->can_reuse_cleartext;
    const struct rf_transfer_config config = {
        .url = url,
        .http_version =
            is_tls || only_reuses ? CURL_HTTP_VERSION_2TLS : CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE,
        .headers = {"Content-Type: application/grpc", "TE: trailers", "Expect:", "hasleader: true",
                    client->needs_token ? nullptr : client->token_header},
        .ca_file = client->options->ca_file,
        .connect_timeout_ms = CONNECT_TIMEOUT_MS,
        .on_header = take_header,
        .on_body = take_body,
        .context = call};
    return rf_transfer_open(&call->transfer, client->multi, &config) &&
           SET(FRESH_CONNECT, is_fresh) && SET(FORBID_REUSE, (long)call->method->is_stream) &&
           (!only_reuses ||
            (SET(OPENSOCKETFUNCTION, refuse_socket) && SET(OPENSOCKETDATA, call))) &&
           rf_transfer_use_files(&call->transfer, &client->tls_files) && SET(KEYPASSWD, "") &&
           SET(CONNECT_TO, call->connect_to) &&
           (call->method->is_stream
                ? SET(POST, 1L) && SET(READFUNCTION, read_request) && SET(READDATA, call)
                : SET(POSTFIELDSIZE, (long)call->unsent.end) &&
                      SET(POSTFIELDS, call->unsent.bytes));
}

/* Multiplexing is off, so that a paused stream or a large response cannot delay other calls. */
static bool open_multi(struct rf_etcd_client *client)
{
    if (client->multi != nullptr) {
        return true;
    }
    client->multi = rf_curl.multi_init();
    return client->multi != nullptr &&
           rf_curl.multi_setopt(client->multi, CURLMOPT_PIPELINING, (long)CURLPIPE_NOTHING) ==
               CURLM_OK &&
           rf_curl.multi_setopt(client->multi, CURLMOPT_MAXCONNECTS, (long)RF_ETCD_CALLS_MAX) ==
               CURLM_OK;
}

static void send_call(struct rf_etcd_call *call, uint64_t now_ns)
{
    struct rf_etcd_client *client = call->client;
    set_state(call, RUNNING);
    call->endpoint = next_endpoint(call);
    call->connect_to = choose_address(client, call->endpoint);
    call->token_number = client->token_number;
    call->sent_ns = now_ns;
    call->status = GRPC_NONE;
    call->status_text[0] = '\0';
    if (!open_multi(client) || !open_transfer(call)) {
        fail(call, -ENOMEM, "out of memory or descriptors, or libcurl lacks HTTP/2");
    }
}

struct rf_etcd_call *rf_etcd_call_start(struct rf_etcd_client *client, enum rf_etcd_method method,
                                        const ProtobufCMessage *request, uint64_t timeout_ms,
                                        rf_etcd_callback *callback, void *context)
{
    RF_ASSERT(timeout_ms > 0 || methods[method].is_stream);
    struct rf_etcd_call *call = rf_alloc(sizeof(*call));
    *call = (struct rf_etcd_call){
        .client = client,
        .method = &methods[method],
        .callback = callback,
        .context = context,
        .timeout_ms = timeout_ms,
        .deadline_ns = timeout_ms > 0 ? rf_clock_ns() + timeout_ms * RF_MS : UINT64_MAX,
    };
    const int code = rf_etcd_frames_add_message(&call->unsent, request);
    RF_ASSERT(code == 0); /* requests are small, so running out of memory here is fatal */
    rf_list_append(&client->calls, &call->link);
    return call;
}

void rf_etcd_call_pin(struct rf_etcd_call *call, size_t endpoint)
{
    RF_ASSERT(call->state == WAITING);
    call->is_pinned = true;
    call->endpoint = endpoint;
}

void rf_etcd_call_send(struct rf_etcd_call *call, const ProtobufCMessage *request)
{
    RF_ASSERT(call->method->is_stream && call->state != ENDED);
    if (call->state != FAILED && (call->unsent.end - call->unsent.start > UNSENT_SIZE_MAX ||
                                  rf_etcd_frames_add_message(&call->unsent, request) < 0)) {
        fail(call, -ENOMEM, "too many requests are unsent");
    }
}

/* ---- authentication ---- */

static void fail_waiting_calls(struct rf_etcd_client *client, const struct rf_error *failure)
{
    RF_LIST_EACH(call, &client->calls, struct rf_etcd_call, link) {
        if (call->state == WAITING) {
            call->failure = *failure;
            set_state(call, FAILED);
        }
    }
}

static int set_token(struct rf_etcd_client *client, struct rf_slice token, struct rf_error *err)
{
    for (size_t i = 0; i < token.size; i++) {
        if (token.data[i] <= ' ' || token.data[i] > '~' || i == SECRET_SIZE_MAX) {
            return rf_error_set(err, RF_EMALFORMED, "%s: the authentication token is malformed",
                                rf_etcd_client_endpoint(client));
        }
    }
    char *header = nullptr;
    if (token.size > 0 && asprintf(&header, "token: %.*s", (int)token.size, token.data) < 0) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    free(client->token_header);
    client->token_header = header;
    client->token_number++;
    client->needs_token = false;
    return 0;
}

static void on_token(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_client *client = context;
    const Etcd__AuthenticateResponse *response = message;
    struct rf_error err;
    client->is_authenticating = false;
    /* It is not an error if etcd has authentication disabled. An operator may give the registries
     * their credentials before enabling authentication in etcd. */
    if (failure != nullptr && strstr(failure->text, "authentication is not enabled") == nullptr) {
        fail_waiting_calls(client, failure);
    } else if (set_token(client,
                         failure == nullptr ? rf_etcd_slice(response->token) : rf_slice(nullptr, 0),
                         &err) < 0) {
        fail_waiting_calls(client, &err);
    }
}

static int authenticate(struct rf_etcd_client *client, struct rf_error *err)
{
    struct rf_slice contents;
    if (rf_text_file_read(client->options->password_file, SECRET_SIZE_MAX, &contents, err) < 0) {
        return rf_error_prefix(err, RF_EAUTH, "password file %s", client->options->password_file);
    }
    Etcd__AuthenticateRequest request = ETCD__AUTHENTICATE_REQUEST__INIT;
    request.name = rf_etcd_bytes(rf_slice_text(client->options->user));
    request.password =
        rf_etcd_bytes(rf_slice(contents.data, strcspn((const char *)contents.data, "\r\n")));
    client->is_authenticating = true;
    (void)rf_etcd_call_start(client, RF_ETCD_AUTHENTICATE, &request.base, AUTHENTICATE_TIMEOUT_MS,
                             on_token, client);
    rf_text_file_free(contents);
    return 0;
}

/* ---- receiving ---- */

static int code_of_status(const struct rf_etcd_call *call)
{
    switch (call->status) {
    case GRPC_CANCELLED:
    case GRPC_UNAVAILABLE:
        return RF_EUNAVAILABLE;
    case GRPC_DEADLINE_EXCEEDED:
        return -ETIMEDOUT;
    case GRPC_NOT_FOUND:
        return RF_ENOTFOUND;
    case GRPC_PERMISSION_DENIED:
        return RF_EDENIED;
    case GRPC_RESOURCE_EXHAUSTED:
        return -ENOSPC;
    case GRPC_OUT_OF_RANGE:
        return -ERANGE;
    case GRPC_UNAUTHENTICATED:
        return RF_EAUTH;
    default:
        break;
    }
    /* etcd reports these authentication errors as INVALID_ARGUMENT or UNKNOWN. */
    if (strstr(call->status_text, "authentication failed") != nullptr ||
        strstr(call->status_text, "user name is empty") != nullptr ||
        strstr(call->status_text, "revision of auth store is old") != nullptr) {
        return RF_EAUTH;
    }
    return call->status == GRPC_INVALID_ARGUMENT ? -EINVAL : -EIO;
}

bool rf_etcd_is_quota_refusal(const struct rf_error *failure)
{
    return failure->code == -ENOSPC && strstr(failure->text, "space exceeded") != nullptr;
}

static void fail_by_status(struct rf_etcd_call *call)
{
    struct rf_etcd_client *client = call->client;
    const int code = code_of_status(call);
    if (call->status_text[0] == '\0') {
        snprintf(call->status_text, sizeof(call->status_text), "gRPC status %d", call->status);
    }
    if (code == RF_EAUTH && client->options->user != nullptr &&
        call->method != &methods[RF_ETCD_AUTHENTICATE]) {
        client->needs_token |= call->token_number == client->token_number;
        if (!call->method->is_stream && !call->is_repeated) {
            call->is_repeated = true;
            rf_etcd_frames_free(&call->received);
            set_state(call, WAITING);
            return;
        }
    }
    if (code == RF_EUNAVAILABLE || code == -ETIMEDOUT) {
        fail_endpoint(call, code, call->status_text);
    } else {
        fail(call, code, call->status_text);
        client->quota_refusals_count += rf_etcd_is_quota_refusal(&call->failure);
    }
}

static void fail_by_result(struct rf_etcd_call *call)
{
    char text[CURL_ERROR_SIZE]; /* a copy, because failing the call closes its transfer */
    const char *details = call->transfer.error;
    snprintf(text, sizeof(text), "%s",
             details[0] != '\0' ? details : rf_curl.easy_strerror(call->transfer.result));
    switch (call->transfer.result) {
    case CURLE_OK:
        fail_endpoint(call, RF_EUNAVAILABLE, "the response has no gRPC status; is this etcd?");
        break;
    case CURLE_COULDNT_CONNECT:
    case CURLE_OPERATION_TIMEDOUT:
        /* Use libcurl's generic text. The detailed text contains a duration, which varies, so the
         * log could not suppress repeats of the failure. */
        fail_endpoint(call, RF_EUNAVAILABLE, rf_curl.easy_strerror(call->transfer.result));
        break;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_CERTPROBLEM:
        fail_endpoint(call, RF_ETLS, text);
        break;
    default:
        fail_endpoint(call, RF_EUNAVAILABLE, text);
    }
}

/* Passes the first complete response to the callback. Returns false if there is none. */
static bool deliver_response(struct rf_etcd_call *call)
{
    ProtobufCMessage *response;
    const int code = rf_etcd_frames_next(&call->received, call->method->response,
                                         RF_ETCD_MESSAGE_SIZE_MAX, &response);
    if (code == RF_ELIMIT) {
        fail(call, code, "a response exceeds 64 MiB");
    } else if (code == RF_EMALFORMED || (code == RF_EMORE && !call->method->is_stream)) {
        fail_endpoint(call, RF_EMALFORMED, "the response is malformed; is this etcd?");
    }
    if (code < 0) {
        return false;
    }
    if (!call->method->is_stream) {
        set_state(call, ENDED);
    }
    call->callback(call->context, response, nullptr);
    protobuf_c_message_free_unpacked(response, nullptr);
    return true;
}

static void fail_by_deadline(struct rf_etcd_call *call)
{
    char text[64];
    snprintf(text, sizeof(text), "no response within %llu ms",
             (unsigned long long)call->timeout_ms);
    /* The endpoint is not at fault if the call spent most of its time waiting to be sent. */
    const bool had_time =
        call->state == RUNNING && call->sent_ns + call->timeout_ms * RF_MS / 2 <= call->deadline_ns;
    if (had_time) {
        fail_endpoint(call, -ETIMEDOUT, text);
    } else {
        fail(call, -ETIMEDOUT, text);
    }
}

/* Runs a call's callbacks. A call ends as soon as its gRPC status arrives, without waiting for
 * libcurl to finish the transfer. For a stream, libcurl would never finish, because this client
 * never closes the request body. */
static void deliver(struct rf_etcd_call *call, uint64_t now_ns)
{
    while (call->state == RUNNING && (call->method->is_stream || call->status == GRPC_OK) &&
           deliver_response(call)) {
    }
    if (call->state == RUNNING && call->status == GRPC_OK) {
        fail_endpoint(call, RF_EUNAVAILABLE, "the stream has ended");
    } else if (call->state == RUNNING && call->status != GRPC_NONE) {
        fail_by_status(call);
    } else if (call->state == RUNNING && call->transfer.is_done && call->needs_connection) {
        set_state(call, WAITING);
    } else if (call->state == RUNNING && call->transfer.is_done) {
        fail_by_result(call);
    } else if (call->state <= RUNNING && now_ns >= call->deadline_ns) {
        fail_by_deadline(call);
    }
    if (call->state == FAILED) {
        set_state(call, ENDED);
        call->callback(call->context, nullptr, &call->failure);
    }
}

/* ---- the event loop ---- */

/* Sends the waiting calls that can be sent. Returns the earliest deadline of any call, or `now_ns`
 * if a call has already failed. */
static uint64_t send_calls(struct rf_etcd_client *client, uint64_t now_ns)
{
    uint64_t due_ns = UINT64_MAX;
    RF_LIST_EACH(call, &client->calls, struct rf_etcd_call, link) {
        struct rf_error err;
        if (call->state == WAITING && client->needs_token && !client->is_authenticating &&
            authenticate(client, &err) < 0) {
            fail_waiting_calls(client, &err);
        }
        /* Revocations come in bursts, and must not delay the calls that clients wait for. */
        const size_t count_max =
            call->method == &methods[RF_ETCD_REVOKE] ? RF_ETCD_CALLS_MAX / 2 : RF_ETCD_CALLS_MAX;
        const bool has_room = call->method->is_stream || client->unary_count < count_max;
        if (call->state == WAITING && awaits_lookup(call, now_ns)) {
            due_ns = rf_earlier(due_ns, now_ns + LOOKUP_POLL_MS * RF_MS);
        } else if (call->state == WAITING && (call->method == &methods[RF_ETCD_AUTHENTICATE] ||
                                              (has_room && !client->needs_token))) {
            send_call(call, now_ns);
        }
        if (call->state == RUNNING && call->is_paused && call->unsent.end > call->unsent.start) {
            call->is_paused = false;
            call->transfer.result = rf_curl.easy_pause(call->transfer.easy, CURLPAUSE_CONT);
            call->transfer.is_done = call->transfer.result != CURLE_OK;
        }
        if (call->state != ENDED) {
            due_ns = call->state == FAILED || (call->state == RUNNING && call->transfer.is_done)
                         ? now_ns
                         : rf_earlier(due_ns, call->deadline_ns);
        }
    }
    return due_ns;
}

void rf_etcd_client_run(struct rf_etcd_client *client, struct pollfd *fds, size_t fd_count,
                        uint64_t until_ns)
{
    uint64_t now_ns = rf_clock_ns();
    rf_tls_files_poll(&client->tls_files, now_ns);
    until_ns = rf_earlier(until_ns, send_calls(client, now_ns));
    rf_transfers_wait(client->multi, fds, fd_count,
                      rf_earlier(until_ns, now_ns + POLL_MS_MAX * RF_MS));
    now_ns = rf_clock_ns();
    if (client->multi != nullptr && !rf_transfers_run(client->multi)) {
        rf_etcd_client_rotate(client, "libcurl has failed");
    }
    RF_LIST_EACH(call, &client->calls, struct rf_etcd_call, link) {
        deliver(call, now_ns);
    }
    struct rf_etcd_call *next;
    for (struct rf_etcd_call *call = RF_LIST_FIRST(&client->calls, struct rf_etcd_call, link);
         call != nullptr; call = next) {
        next = RF_LIST_NEXT(call, struct rf_etcd_call, link);
        if (call->state == ENDED) {
            free_call(call);
        }
    }
}

const char *rf_etcd_client_endpoint(const struct rf_etcd_client *client)
{
    return url_of(client, client->endpoint);
}

uint64_t rf_etcd_client_quota_refusals(const struct rf_etcd_client *client)
{
    return client->quota_refusals_count;
}

int rf_etcd_client_new(const struct rf_etcd_options *options, struct rf_log log,
                       struct rf_etcd_client **ret_client, struct rf_error *err)
{
    RF_ASSERT(options->endpoints_count > 0 &&
              (options->user == nullptr || options->password_file != nullptr));
    const int code = rf_curl_load(err);
    if (code < 0) {
        return code;
    }
    struct rf_etcd_client *client = rf_alloc(sizeof(*client));
    *client = (struct rf_etcd_client){
        .options = options,
        .log = log,
        .tls_files = {.user = "etcd",
                      .paths = {options->ca_file, options->cert_file, options->key_file},
                      .log = &client->log},
        .needs_token = options->user != nullptr,
        .can_reuse_cleartext =
            rf_curl.version_info(CURLVERSION_NOW)->version_num >= CLEARTEXT_REUSE_VERSION,
    };
    start_lookups(client);
    rf_tls_files_init(&client->tls_files);
    *ret_client = client;
    return 0;
}

void rf_etcd_client_free(struct rf_etcd_client *client)
{
    if (client == nullptr) {
        return;
    }
    while (client->calls.first != nullptr) {
        free_call(RF_LIST_FIRST(&client->calls, struct rf_etcd_call, link));
    }
    (void)rf_curl.multi_cleanup(client->multi);
    for (size_t i = 0; i < RF_ETCD_ENDPOINTS_MAX; i++) {
        rf_lookup_free(client->hosts[i].lookup);
    }
    free(client->token_header);
    rf_tls_files_fini(&client->tls_files);
    free(client);
}
