/* SPDX-License-Identifier: MIT
 *
 * request.h - what a route of plain HTTP is asked: the parameters of path and query, and the body.
 */
#ifndef RF_NET_RPC_REQUEST_H
#define RF_NET_RPC_REQUEST_H

#include <jansson.h>

#include "net/rpc/call.h"

/* Parameters are decoded. One that is missing is empty; of two the first counts. */
struct rf_query {
    struct rf_rpc *call;
    const struct rf_service_context *context;
    struct rf_slice group, key, n, since, wait, without;
    struct rf_slice wrong;    /* a part that could not be decoded and is left out, as it came */
    struct rf_writer decoded; /* private */
};

/* `path` is "GROUP/KEY", "GROUP" or empty; `search` is what follows the '?'. False: out of memory.
 * rf_query_fini is needed either way. */
RF_NODISCARD bool rf_query_init(struct rf_query *query, struct rf_rpc *call,
                                const struct rf_service_context *context, struct rf_slice path,
                                struct rf_slice search);
void rf_query_fini(struct rf_query *query);

/* The body as a JSON object, which the caller ends with json_decref. NULL: the call has failed, and
 * its message shows `example`. */
json_t *rf_query_body(const struct rf_query *query, const char *example);

#endif
