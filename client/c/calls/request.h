/* SPDX-License-Identifier: MIT
 *
 * request.h - the steps common to the public calls: validate the arguments, encode and send
 * requests, and report errors.
 */
#pragma once

#include "client/c/connection/client.h"
#include "client/c/replica/options.h"

/* The arguments of a public call. `op` determines which fields are used. */
struct rf_request {
    enum rf_wire_op op; /* RF_WIRE_NONE: nothing is sent */
    struct regfast_client *client;
    const void *ret; /* the result pointer */
    const char *group;
    struct rf_slice key;                         /* for lists: the pagination cursor */
    const struct regfast_key *keys;              /* [count], of MATCH_MANY */
    size_t count;                                /* number of keys, or of requested owners */
    const struct regfast_match_options *options; /* of MATCH_WITH; may be NULL */
    struct rf_match_options checked_options;     /* set on validation */
    uint64_t deadline_ns;                        /* set on validation */
};

/*
 * Validates the arguments and locks the client until rf_client_leave.
 * Errors: -EINVAL names the argument; as for rf_client_enter.
 */
[[nodiscard]] int rf_request_enter(struct rf_request *request, struct rf_error *err);

/*
 * Validates the arguments of a blocking call, and references the client until rf_client_unref.
 * Errors: -EINVAL names the argument; as for rf_client_ref.
 */
[[nodiscard]] int rf_request_begin(struct rf_request *request, struct rf_error *err);

/* The number of leading keys that fit in one request. */
size_t rf_request_fit(const struct rf_request *request);

/* An upper bound of the size of the request's frame. */
size_t rf_request_size_max(const struct rf_request *request);

/* Encodes the request, and returns its size. `out_size` is at least rf_request_size_max. */
size_t rf_request_encode(const struct rf_request *request, uint8_t *out, size_t out_size);

/*
 * After rf_request_begin: sends the request and waits for the reply. Only `call->take` must be set.
 * Returns the result of `take`.
 * Errors: -ENOMEM; as for rf_client_call.
 */
[[nodiscard]] int rf_request_send(const struct rf_request *request, struct rf_call *call,
                                  struct rf_error *err);

/* Runs an entire call: begins it, sends it, releases the client, and reports any error. */
int rf_request_do(struct rf_request *request, struct rf_call *call, char *errbuf,
                  size_t errbuf_size);

/* Copies the message to `errbuf` if `code` is negative. Returns `code`. */
int rf_client_report(int code, const struct rf_error *err, char *errbuf, size_t errbuf_size);
