/* SPDX-License-Identifier: MIT
 *
 * http.h - one HTTP or HTTPS GET by libcurl, on a socket that the caller has connected.
 *
 * A request sends no credentials, and only its status is used. So the server's certificate is not
 * verified, as in the probes of Kubernetes. No redirect is followed, and no proxy is used.
 *
 * Threads: one at a time for each request. No call blocks, except rf_http_load.
 */
#ifndef RF_TOOLS_COMMON_HTTP_H
#define RF_TOOLS_COMMON_HTTP_H

#include "core/value/check_target.h"

enum { RF_HTTP_FDS_MAX = 2 }; /* that libcurl opens for a request, beside the caller's socket */

struct rf_http_request;

struct rf_http_progress {
    short events;      /* what to poll the socket for; 0: the request has ended */
    int status;        /* from 200; 0: no final status has arrived */
    const char *error; /* if it has ended without a status: why; a static text */
};

/*
 * Loads and initializes libcurl. Call it before the first request, while no other thread uses this
 * module. Loading takes about 12 ms, which commands without HTTP checks should not pay.
 *
 * Errors: -ELIBACC libcurl is not installed, or does not start.
 */
RF_NODISCARD int rf_http_load(struct rf_error *err);

/* `fd` is non-blocking, stays the caller's, and must outlive the request. NULL: out of memory or
 * descriptors. */
struct rf_http_request *rf_http_request_new(const struct rf_check_target *target, int fd);

/* Sends and receives what is possible now. The first call starts the request. */
struct rf_http_progress rf_http_request_step(struct rf_http_request *request);

/* NULL is allowed. */
void rf_http_request_free(struct rf_http_request *request);

#endif
