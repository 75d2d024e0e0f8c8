/* SPDX-License-Identifier: MIT */
#include "tools/regfast/query/api.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "client/c/connection/client.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/scope.h"
#include "core/encoding/percent.h"
#include "net/outbound/http.h"

constexpr int RETRY_MS = 10;

int rf_cli_escape(const char *what, const char *name, char ret_text[CLI_ESCAPED_SIZE])
{
    const size_t size = strlen(name);
    if (size == 0 || size > RF_NAME_SIZE_MAX) {
        return rf_cli_fail(-EINVAL, "%s has %zu bytes, allowed 1..%d", what, size,
                           RF_NAME_SIZE_MAX);
    }
    rf_percent_encode(ret_text, rf_slice(name, size), "-");
    return CLI_OK;
}

/* ---- one request ---- */

/* These return the HTTP status, or a negative code. */
static int call_socket(const struct cli_options *options, struct rf_http_call call, char **ret_body,
                       struct rf_error *err)
{
    call.socket_path = options->admin;
    const uint64_t end_ms = rf_clock_ns() / RF_MS + options->timeout_ms;
    int code = strlen(options->admin) < sizeof(((struct sockaddr_un *)0)->sun_path)
                   ? -EAGAIN
                   : rf_error_set(err, -ENAMETOOLONG, "%s", strerror(ENAMETOOLONG));
    for (uint64_t now_ms; code == -EAGAIN && (now_ms = rf_clock_ns() / RF_MS) < end_ms;) {
        call.timeout_ms = end_ms - now_ms;
        code = rf_http_call(&call, ret_body, err);
        (void)poll(nullptr, 0, code == -EAGAIN ? RETRY_MS : 0);
    }
    if (code == -EAGAIN || code == -ETIMEDOUT) {
        return rf_error_set(err, -ETIMEDOUT, "admin socket '%s': no reply within %llu ms",
                            options->admin, (unsigned long long)options->timeout_ms);
    }
    if (code == -ENOENT || code == -ECONNREFUSED) {
        return rf_error_set(err, REGFAST_EUNAVAILABLE,
                            "admin socket '%s': no registry serves it (%s); it is admin.sock in "
                            "the registry's -data-dir, or its -admin PATH",
                            options->admin, strerror(-code));
    }
    return code < 0 ? rf_error_prefix(err, code, "admin socket '%s'", options->admin) : code;
}

/* libcurl is given only addresses that the library's rule for tokens has accepted. */
static int call_plaintext(const struct cli_api *api, struct rf_http_call call, char **ret_body,
                          struct rf_error *err)
{
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    char text[RF_ADDRESS_TEXT_SIZE];
    const int count = rf_host_port_resolve(&api->address, addresses, RF_LOOKUP_ADDRESSES_MAX, err);
    int code = count < 0 ? count : -ECONNREFUSED;
    for (int i = 0; i < count && code == -ECONNREFUSED; i++) {
        call.address = rf_address_format(&addresses[i], text);
        code = rf_credentials_check_plaintext(api->credentials, &addresses[i], err);
        if (code >= 0) {
            code = rf_http_call(&call, ret_body, err);
        }
    }
    return code;
}

static int call_port(const struct cli_api *api, struct rf_http_call call, char **ret_body,
                     struct rf_error *err)
{
    const struct rf_credentials *credentials = api->credentials;
    call.address = api->name;
    call.ca_file = credentials->ca_file;
    call.token = credentials->token[0] != '\0' ? credentials->token : nullptr;
    call.timeout_ms = api->options->timeout_ms;
    if (credentials->tls != nullptr) {
        RF_ASSERT(api->trusted_host[0] != '\0');
        call.server_name =
            credentials->server_name[0] != '\0' ? credentials->server_name : api->trusted_host;
    }
    int code = credentials->tls == nullptr && call.token != nullptr
                   ? call_plaintext(api, call, ret_body, err)
                   : rf_http_call(&call, ret_body, err);
    if (code == RF_ETLS && credentials->accepts_host && credentials->server_name[0] != '\0') {
        call.server_name = api->trusted_host; /* libcurl verifies one name at a time */
        code = rf_http_call(&call, ret_body, err);
    }
    if (code >= 0) {
        return code;
    }
    const struct rf_error cause = *err;
    const bool may_be_gossip =
        api->address.port != CLI_PORT_DEFAULT && code != -ECONNREFUSED && code != -ETIMEDOUT;
    return rf_error_set(
        err, code == RF_ETLS ? code : REGFAST_EUNAVAILABLE, "%s: %s%s", api->name, cause.text,
        may_be_gossip ? "; is this the client port (" CLI_PORT_DEFAULT_TEXT " by default)?" : "");
}

static int code_of(int status)
{
    switch (status) {
    case 400:
        return -EINVAL;
    case 401:
        return REGFAST_EUNAUTHENTICATED;
    case 403:
        return REGFAST_EDENIED;
    case 404:
        return REGFAST_ENOTFOUND;
    case 503:
        return REGFAST_EUNAVAILABLE;
    default:
        return -EIO;
    }
}

static int fail_response(const struct cli_api *api, int status, const json_t *response,
                         struct rf_error *err)
{
    const char *message = rf_cli_field(response, "message", nullptr);
    if (api->credentials == nullptr) {
        /* The socket needs no token, so a refusal is about the request. */
        return message != nullptr
                   ? rf_error_set(err, status == 403 ? -EIO : code_of(status), "%s", message)
                   : rf_error_set(err, -EIO,
                                  "unexpected response with status %d; is -admin the socket of a "
                                  "registry?",
                                  status);
    }
    if (message == nullptr || strncmp(message, "no route ", strlen("no route ")) == 0) {
        return rf_error_set(err, REGFAST_EUNAVAILABLE,
                            "%s does not know this request (status %d); upgrade the registries to "
                            "the release of this command, or check the address",
                            api->name, status);
    }
    return rf_error_set(err, code_of(status), "%s", message);
}

int rf_cli_api_call(const struct cli_api *api, const char *method, const char *path,
                    const json_t *body, json_t **ret_result, struct rf_error *err)
{
    int status = rf_curl_load(err);
    if (status < 0) {
        return status;
    }
    RF_AUTO_FREE char *json = body != nullptr ? RF_MUST(json_dumps(body, JSON_COMPACT)) : nullptr;
    const struct rf_http_call call = {.method = method, .path = path, .json = json};
    RF_AUTO_FREE char *text = nullptr;
    status = api->credentials == nullptr ? call_socket(api->options, call, &text, err)
                                         : call_port(api, call, &text, err);
    if (status < 0) {
        return status;
    }
    json_t *response = json_loads(text, 0, nullptr);
    if ((status == 200 || status == 202) && json_is_object(response)) {
        *ret_result = response;
        return status;
    }
    status = fail_response(api, status, response, err);
    json_decref(response);
    return status;
}

/* ---- choosing a registry ---- */

int rf_cli_api_try(const struct cli_options *options, bool may_use_admin, cli_attempt *attempt,
                   void *context, struct rf_error *err)
{
    struct cli_api api = {.options = options, .name = "the registry"};
    if (may_use_admin && options->admin != nullptr) {
        return attempt(&api, context, err);
    }
    struct rf_registries *registries = &options->client->registries;
    api.credentials = &options->client->credentials;
    struct rf_error refusal = {}; /* it says more than a later registry that is down */
    for (size_t i = 0; i < registries->count; i++) {
        struct rf_registry *registry = rf_registries_next(registries);
        api.address = registry->host_port;
        snprintf(api.trusted_host, sizeof(api.trusted_host), "%s", registry->trusted_host);
        (void)rf_host_port_format(&api.address, api.name);
        const int code = attempt(&api, context, err);
        if (code != REGFAST_EUNAVAILABLE && !rf_is_refusal(code)) {
            return code;
        }
        refusal = rf_is_refusal(code) ? *err : refusal;
        rf_registries_failed(registries, registry, 0, rf_clock_ns());
    }
    if (refusal.code != 0) {
        *err = refusal;
        return refusal.code;
    }
    return REGFAST_EUNAVAILABLE;
}

struct exchange {
    const char *method;
    const char *path;
    const json_t *body;
    json_t *result; /* of the last registry that has accepted the request */
};

/* An unconfirmed write goes to the next registry too. */
static int send_request(const struct cli_api *api, void *context, struct rf_error *err)
{
    struct exchange *exchange = context;
    json_t *result = nullptr;
    const int status =
        rf_cli_api_call(api, exchange->method, exchange->path, exchange->body, &result, err);
    if (status > 0) {
        json_decref(exchange->result);
        exchange->result = result;
    }
    return status == 202 ? rf_error_set(err, REGFAST_EUNAVAILABLE, "unconfirmed") : status;
}

int rf_cli_api_send(const struct cli_options *options, const char *method, const char *path,
                    const json_t *body, json_t **ret_result, struct rf_error *err)
{
    struct exchange exchange = {.method = method, .path = path, .body = body};
    const int code = rf_cli_api_try(options, true, send_request, &exchange, err);
    *ret_result = exchange.result;
    if (code < 0 && exchange.result != nullptr) {
        return rf_error_set(err, REGFAST_EUNAVAILABLE,
                            "no majority of the registries has confirmed this; the others follow "
                            "when they are reached. regfast doctor shows why they are not");
    }
    return code;
}

int rf_cli_admin_post(const struct cli_options *options, const char *path, json_t *request,
                      json_t **ret_result)
{
    struct rf_error err = {};
    int code;
    if (options->admin == nullptr) {
        code = rf_error_set(
            &err, -EINVAL,
            "this command needs a registry's admin socket: give -admin PATH, or set REGFAST_ADMIN; "
            "the socket is admin.sock in the registry's -data-dir");
    } else {
        code = rf_cli_api_call(&(struct cli_api){.options = options}, "POST", path, request,
                               ret_result, &err);
    }
    json_decref(request);
    return code < 0 ? rf_cli_fail(code, "%s", err.text) : CLI_OK;
}
