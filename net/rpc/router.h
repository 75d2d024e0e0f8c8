/* SPDX-License-Identifier: MIT
 *
 * router.h - matches the path of a request against a table of patterns.
 */
#pragma once

#include "net/rpc/access.h"
#include "net/rpc/request.h"

/* Writes the reply, fails the call, or suspends it. */
typedef void rf_handler(const struct rf_request *request);

/* As in the Go registry: a wrong HTTP method gets 404, and malformed parameters are skipped. */
constexpr int RF_ROUTE_LEGACY = 1;
/* the next route has the same pattern, for the other HTTP methods */
constexpr int RF_ROUTE_SHARED = 2;
/* The group to authorize is `{group}` of the pattern, unless one of these is set. */
constexpr int RF_ROUTE_GROUP_IN_QUERY = 4;
constexpr int RF_ROUTE_GROUP_IN_BODY = 8; /* the handler calls rf_rpc_authorize */
constexpr int RF_ROUTE_APPENDED_URI = 16; /* see rf_request_detach_uri */

struct rf_route {
    /* Literal text and parameters. `{name}` matches one path segment, and a final `{name...}` the
     * rest of the path. Either may be empty. */
    const char *pattern;
    struct {
        unsigned bits;     /* 1 << enum rf_http_method */
        const char *names; /* for the Allow header */
        const char *hint;  /* ends the message of a 405 */
    } allowed;
    enum rf_method method; /* for metrics */
    enum rf_access access;
    rf_handler *handler;
    unsigned flags;
    const char *parameters; /* of the query, for rf_request_check_query; NULL: any are accepted */
};

#define RF_SEE_SCHEMA "see /openapi.json"
/* clang-format off */
#define RF_ALLOW_GET {1U << RF_HTTP_GET | 1U << RF_HTTP_HEAD, "GET, HEAD", RF_SEE_SCHEMA}
#define RF_ALLOW_POST {1U << RF_HTTP_POST, "POST", RF_SEE_SCHEMA}
/* clang-format on */

/* Returns the first route whose pattern matches, and sets the request's path parameters. NULL: none
 * matches. */
const struct rf_route *rf_router_match(const struct rf_route *routes, size_t count,
                                       struct rf_request *request);

/* Authorizes a call, whose body is not needed for that. False: it has failed. */
bool rf_router_admit(const struct rf_route *route, const struct rf_request *request);

/* Runs the route's handler, or fails the call if it is not authorized, or if its HTTP method,
 * percent-encoding or query parameters are invalid. */
void rf_router_run(const struct rf_route *route, const struct rf_request *request);
