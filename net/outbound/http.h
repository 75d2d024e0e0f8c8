/* SPDX-License-Identifier: MIT
 *
 * http.h - HTTP requests by libcurl: health checks, and calls to a registry.
 *
 * A health check is one GET or gRPC call on a socket that the caller has connected. It sends no
 * credentials, and only its status is used. So the server's certificate is not verified, as in the
 * probes of Kubernetes. No redirect is followed, and no proxy is used.
 *
 * rf_curl_load must have succeeded.
 * Threads: one at a time for each request. No call blocks, except rf_http_call.
 */
#pragma once

#include "core/value/check_target.h"
#include "net/outbound/curl.h"

constexpr int RF_HTTP_FDS_MAX = 2; /* opened by libcurl per request, besides the caller's socket */

struct rf_http_request;

struct rf_http_progress {
    short events; /* what to poll the socket for; 0: the request has ended */
    /* NULL: not known yet. Empty: the check passes. Otherwise why it fails. It is set at the latest
     * when the request ends, and is valid until the next step. */
    const char *verdict;
};

/*
 * `fd` is non-blocking and borrowed, and must outlive the request. Returns NULL if out of memory or
 * descriptors.
 */
struct rf_http_request *rf_http_request_new(const struct rf_check_target *target, int fd);

/* Advances the request without blocking. The first call starts it. */
struct rf_http_progress rf_http_request_step(struct rf_http_request *request);

/* Accepts NULL. */
void rf_http_request_free(struct rf_http_request *request);

struct rf_http_call {
    const char *socket_path; /* of a Unix socket; NULL: TCP */
    const char *address;     /* HOST:PORT, for TCP */
    const char *server_name; /* that the certificate must have; NULL: no TLS */
    const char *ca_file;     /* NULL: the system's CAs */
    const char *token;       /* optional */
    const char *method;
    const char *path; /* percent-encoded, with the query */
    const char *json; /* the request body; optional */
    uint64_t timeout_ms;
};

/*
 * Sends a request and blocks until the response is complete. Returns its status, and sets *ret_body
 * to its NUL-terminated body, which the caller frees. The body may have up to 1 GiB.
 *
 * Errors: -EAGAIN the backlog of the Unix socket is full, and nothing was sent; those of connect;
 * -ETIMEDOUT; RF_ETLS; -EIO.
 */
[[nodiscard]] int rf_http_call(const struct rf_http_call *call, char **ret_body,
                               struct rf_error *err);
