/* SPDX-License-Identifier: MIT
 *
 * admin.c - the client of the admin API (docs/reference/admin-api.md).
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "tools/common/http.h"
#include "tools/regfast/program.h"

/* Only a blocking connect waits while the backlog of a Unix socket is full. */
static int connect_within(int fd, const struct sockaddr_un *address, uint64_t timeout_ms)
{
    const struct timeval timeout = {.tv_sec = (time_t)(timeout_ms / 1000),
                                    .tv_usec = (suseconds_t)(timeout_ms % 1000 * 1000)};
    if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) < 0) {
        return -errno;
    }
    if (connect(fd, (const struct sockaddr *)address, sizeof(*address)) < 0) {
        return errno == EAGAIN ? -ETIMEDOUT : -errno;
    }
    return fcntl(fd, F_SETFL, O_NONBLOCK) < 0 ? -errno : 0;
}

static int open_socket(const char *path, uint64_t timeout_ms, int *ret_fd)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof(address.sun_path)) {
        return -ENAMETOOLONG;
    }
    memcpy(address.sun_path, path, strlen(path) + 1);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    int code = connect_within(fd, &address, timeout_ms);
    if (code < 0) {
        (void)close(fd); /* nothing was written */
        return code;
    }
    *ret_fd = fd;
    return 0;
}

/* Returns the HTTP status, or a negative code. */
static int exchange(const struct cli_options *options, const char *path, const char *json,
                    char **ret_body, struct rf_error *err)
{
    char url[128];
    (void)snprintf(url, sizeof(url), "http://localhost%s", path);
    struct rf_http_post post = {.path = options->admin, .url = url, .json = json};
    const uint64_t start_ms = rf_clock_ns() / RF_MS;
    int code = open_socket(options->admin, options->timeout_ms, &post.fd);
    if (code < 0) {
        return rf_error_set(err, code, "%s", strerror(-code));
    }
    const uint64_t used_ms = rf_clock_ns() / RF_MS - start_ms;
    post.timeout_ms = used_ms < options->timeout_ms ? options->timeout_ms - used_ms : 1;
    code = rf_http_load(err);
    if (code == 0) {
        code = rf_http_post(&post, ret_body, err);
    }
    (void)close(post.fd); /* the exchange is over */
    return code;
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
