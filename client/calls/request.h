/* SPDX-License-Identifier: MIT
 *
 * request.h - what the functions of regfast.h have in common: they check their arguments, take the
 * client, send a request or several, and tell an error.
 */
#ifndef RF_CLIENT_CALLS_REQUEST_H
#define RF_CLIENT_CALLS_REQUEST_H

#include "client/connection/client.h"

/* What the program asks for. `op` says which of the arguments there are. */
struct rf_request {
    enum rf_wire_op op; /* RF_WIRE_NONE: nothing is sent */
    struct regfast_client *client;
    const void *ret; /* where the result goes */
    const char *group;
    struct rf_slice key;            /* of lists: the name that the page comes after */
    const struct regfast_key *keys; /* [count], of MATCH_MANY */
    size_t count;                   /* of keys, or of the owners that are asked for */
    uint64_t deadline_ns;           /* set by rf_request_begin */
};

/* Checks all arguments, and takes the client until rf_client_leave.
 * Errors: -EINVAL names the argument; as rf_client_enter. */
RF_NODISCARD int rf_request_begin(struct rf_request *request, struct rf_error *err);

/* How many of the keys fit into one request. */
size_t rf_request_fit(const struct rf_request *request);

/* Writes the request to the client's buffer, and returns its size. */
size_t rf_request_encode(const struct rf_request *request);

/* Sends a request that has begun and waits for its answer: `call` says only what takes that.
 * Returns what `take` returned. Errors: as rf_client_call. */
RF_NODISCARD int rf_request_send(const struct rf_request *request, struct rf_call *call,
                                 struct rf_error *err);

/* All of it: begins, sends, leaves the client, and tells an error. */
int rf_request_do(struct rf_request *request, struct rf_call *call, char *errbuf,
                  size_t errbuf_size);

/*
 * Copies an option struct of a program, which says that it has `size` bytes, to `known`, which is
 * zeroed and has the `known_size` bytes of this library's. `older_size` is what it had before it
 * grew (0: it has not); what a newer program's has beyond must be unset.
 */
RF_NODISCARD int rf_client_read_options(void *known, size_t known_size, size_t older_size,
                                        const void *options, size_t size, struct rf_error *err);

/* Gives the caller the text of a negative `code`, and returns it. */
int rf_client_report(int code, const struct rf_error *err, char *errbuf, size_t errbuf_size);

#endif
