/* SPDX-License-Identifier: MIT
 *
 * request.h - an HTTP request as its handler sees it: path parameters, query parameters and body.
 *
 * Headers are read with rf_rpc_header. Lifetime: all slices are valid until the handler returns.
 */
#pragma once

#include <jansson.h>

#include "net/rpc/call.h"

constexpr int RF_PATH_PARAMS_MAX = 4; /* in one pattern */

struct rf_request {
    struct rf_rpc *call;
    const struct rf_service_context *context;
    struct rf_slice path;         /* undecoded */
    struct rf_slice appended_uri; /* undecoded; `data` is NULL without rf_request_detach_uri */
    struct rf_slice query;        /* undecoded */

    /* private */
    struct rf_path_param {
        struct rf_slice name, value; /* `value` is undecoded */
    } params[RF_PATH_PARAMS_MAX];
    size_t params_count;
    uint8_t *decoded; /* as large as the target; NULL if the target needs no decoding */
    struct rf_writer memory;
};

/* False: out of memory. rf_request_fini is needed in either case. */
[[nodiscard]] bool rf_request_init(struct rf_request *request, struct rf_rpc *call,
                                   const struct rf_service_context *context);
void rf_request_fini(struct rf_request *request);

/*
 * For a target to which a proxy has appended its client's path and query. The last path parameter
 * and the query become `appended_uri`, which no function here reads. The path parameter before it
 * takes the place of the query; as everywhere in a path, '+' is not a space in it.
 */
void rf_request_detach_uri(struct rf_request *request);

/* Returns the first part of the target that is not validly percent-encoded, or an empty slice. */
struct rf_slice rf_request_malformed(const struct rf_request *request);

/* The decoded value of `{name}` in the route's pattern, which must have it. */
struct rf_slice rf_request_param(const struct rf_request *request, const char *name);

/* The decoded value of the first query parameter with this name; empty if there is none. Malformed
 * pairs are skipped, as in Go's net/url. Cost: O(size of the query). */
struct rf_slice rf_request_query(const struct rf_request *request, const char *name);

/* For a parameter that may be repeated: reads its next value. *at starts at 0. False: no more. */
bool rf_request_next_query(const struct rf_request *request, const char *name, size_t *at,
                           struct rf_slice *ret_value);

/* Whether the query has this parameter, even with an empty value. */
bool rf_request_has_query(const struct rf_request *request, const char *name);

/* Checks that each query parameter is one of `names`, a list such as "n, wait", and occurs only
 * once, unless it is listed as "name...". False: the call has failed. */
bool rf_request_check_query(const struct rf_request *request, const char *names);

/* Parses the body as a JSON object, which the caller releases with json_decref. NULL: the call has
 * failed, with a message that shows `example`. `flags` are jansson's decoding flags. */
json_t *rf_request_json(const struct rf_request *request, size_t flags, const char *example);

/* Begins a 200 reply with a JSON body. */
static inline struct rf_writer *rf_request_reply_json(const struct rf_request *request)
{
    return rf_rpc_reply(request->call, 200, "application/json");
}
