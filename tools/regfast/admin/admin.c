/* SPDX-License-Identifier: MIT
 *
 * admin.c - the client of the admin API (docs/reference/admin-api.md).
 */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "core/base/clock.h"
#include "tools/common/http.h"
#include "tools/regfast/program.h"

enum { RETRY_MS = 10 };

/* Returns the HTTP status, or a negative code. */
static int exchange(const struct cli_options *options, const char *path, const char *json,
                    char **ret_body, struct rf_error *err)
{
    if (strlen(options->admin) >= sizeof(((struct sockaddr_un *)0)->sun_path)) {
        return rf_error_set(err, -ENAMETOOLONG, "%s", strerror(ENAMETOOLONG));
    }
    int code = rf_http_load(err);
    if (code < 0) {
        return code;
    }
    char url[128];
    (void)snprintf(url, sizeof(url), "http://localhost%s", path);
    const uint64_t end_ms = rf_clock_ns() / RF_MS + options->timeout_ms;
    for (uint64_t now_ms; (now_ms = rf_clock_ns() / RF_MS) < end_ms;) {
        const struct rf_http_post post = {options->admin, url, json, end_ms - now_ms};
        code = rf_http_post(&post, ret_body, err);
        if (code != -EAGAIN) {
            return code;
        }
        (void)poll(NULL, 0, RETRY_MS);
    }
    return rf_error_set(err, -ETIMEDOUT, "%s", strerror(ETIMEDOUT));
}

static int fail_exchange(const struct cli_options *options, const struct rf_error *err)
{
    const int code = err->code;
    const char *path = options->admin;
    switch (code) {
    case -ETIMEDOUT:
        return rf_cli_fail(code, "admin socket '%s': no reply within %llu ms", path,
                           (unsigned long long)options->timeout_ms);
    case -ENOENT:
    case -ECONNREFUSED:
        return rf_cli_fail(REGFAST_EUNAVAILABLE,
                           "admin socket '%s': no registry serves it (%s); it is admin.sock in "
                           "the registry's -data-dir, or its -admin PATH",
                           path, err->text);
    default:
        return rf_cli_fail(code, "admin socket '%s': %s", path, err->text);
    }
}

static int fail_response(int http_status, const json_t *response)
{
    const char *message = json_string_value(json_object_get(response, "message"));
    const int status = message != NULL
                           ? rf_cli_fail(-EIO, "%s", message)
                           : rf_cli_fail(-EIO,
                                         "unexpected response with status %d; is -admin the "
                                         "socket of a registry?",
                                         http_status);
    return http_status == 400   ? CLI_USAGE
           : http_status == 404 ? CLI_NOT_FOUND
           : http_status == 503 ? CLI_UNAVAILABLE
                                : status;
}

int rf_cli_admin_post(const struct cli_options *options, const char *path, json_t *request,
                      json_t **ret_result)
{
    if (options->admin == NULL) {
        json_decref(request);
        return rf_cli_fail(
            -EINVAL,
            "this command needs a registry's admin socket: give -admin PATH, or set REGFAST_ADMIN; "
            "the socket is admin.sock in the registry's -data-dir");
    }
    char *json = request == NULL ? NULL : json_dumps(request, JSON_COMPACT);
    json_decref(request);
    if (json == NULL) {
        return rf_cli_fail(-ENOMEM, "out of memory");
    }
    struct rf_error err = {0};
    char *body = NULL;
    const int http_status = exchange(options, path, json, &body, &err);
    free(json);
    if (http_status < 0) {
        return fail_exchange(options, &err);
    }
    json_t *response = json_loads(body, 0, NULL);
    free(body);
    if (http_status == 200 && json_is_object(response)) {
        *ret_result = response;
        return CLI_OK;
    }
    const int status = fail_response(http_status, response);
    json_decref(response);
    return status;
}
