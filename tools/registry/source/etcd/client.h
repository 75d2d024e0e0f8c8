/* SPDX-License-Identifier: MIT
 *
 * client.h - an asynchronous gRPC client for etcd, on libcurl. The messages are in etcd.proto.
 *
 * Calls go to the current endpoint, and require that it has a leader. When one fails with
 * RF_EUNAVAILABLE, RF_ETLS, RF_EMALFORMED or -ETIMEDOUT, the client rotates: all calls that have
 * been sent fail, all connections are closed, and the next endpoint becomes current. A call that
 * has failed this way is not repeated, and may have taken effect.
 *
 * With a user name, calls wait for an authentication token. If etcd rejects the token, the client
 * gets another one, and repeats a unary call once.
 *
 * Threads: one for each client. Only rf_etcd_client_new and rf_etcd_client_run block. Callbacks run
 * inside rf_etcd_client_run, and may start, send on and cancel any call.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_CLIENT_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_CLIENT_H

#include <poll.h>
#include <stdint.h>

#include <etcd.pb-c.h>

#include "core/base/error.h"
#include "core/base/slice.h"

enum {
    RF_ETCD_MESSAGE_SIZE_MAX = 64 << 20, /* of a response; list in pages */
    RF_ETCD_POLL_FDS_MAX = 8,
    RF_ETCD_CALLS_MAX = 32, /* unary calls at a time, each on its own connection; others wait */
};

/* Each with its request and response. */
enum rf_etcd_method {
    RF_ETCD_RANGE,        /* Etcd__RangeRequest, Etcd__RangeResponse */
    RF_ETCD_TXN,          /* Etcd__TxnRequest, Etcd__TxnResponse */
    RF_ETCD_GRANT,        /* Etcd__GrantRequest, Etcd__GrantResponse */
    RF_ETCD_REVOKE,       /* Etcd__RevokeRequest, Etcd__RevokeResponse */
    RF_ETCD_STATUS,       /* Etcd__StatusRequest, Etcd__StatusResponse */
    RF_ETCD_AUTHENTICATE, /* the client's own */
    RF_ETCD_WATCH,        /* a stream: Etcd__WatchRequest, Etcd__WatchResponse */
    RF_ETCD_KEEP_ALIVE,   /* a stream: Etcd__KeepAliveRequest, Etcd__KeepAliveResponse */
};

/* Everything is borrowed, and must outlive the client. */
struct rf_etcd_client_config {
    const char *const *endpoints; /* http://HOST:PORT or https://HOST:PORT, without a path */
    size_t endpoint_count;        /* at least 1 */
    /* PEM files, read for each connection, so they can be replaced. */
    const char *ca_file;              /* NULL: the system's CAs */
    const char *cert_file, *key_file; /* NULL: no client certificate */
    const char *user;                 /* NULL: no authentication by password */
    const char *password_file;        /* read for each authentication; without a final newline */
};

struct rf_etcd_client;
struct rf_etcd_call;

/*
 * Receives a response, or else a failure. Both are valid until it returns. A unary call gets one or
 * the other, once. A stream gets any number of responses, and then a failure. After its last
 * callback a call no longer exists. `response` has the method's type, and its submessages, even
 * `header`, can be NULL.
 *
 * The text of a failure names the endpoint. Its code is one of:
 *   RF_EUNAVAILABLE  no connection, no leader, or the stream has ended
 *   -ETIMEDOUT       the deadline has passed
 *   RF_ETLS          the handshake failed
 *   RF_EAUTH         the credentials are missing, unreadable or wrong
 *   RF_EDENIED       the user lacks a permission
 *   RF_ENOTFOUND     there is no such lease
 *   -ERANGE          the revision is compacted, or in the future
 *   -ENOSPC          etcd's quota is full, or it has too many requests
 *   RF_ELIMIT        a response exceeds RF_ETCD_MESSAGE_SIZE_MAX
 *   RF_EMALFORMED    the response is not gRPC, or not the expected message
 *   -ENOMEM; -EIO    any other status
 */
typedef void rf_etcd_callback(void *context, const void *response, const struct rf_error *failure);

/* Loads libcurl, and does not connect yet. Errors: those of rf_curl_load; -ENOMEM. */
RF_NODISCARD int rf_etcd_client_new(const struct rf_etcd_client_config *config,
                                    struct rf_etcd_client **ret_client, struct rf_error *err);

/* Cancels all calls. Accepts NULL. */
void rf_etcd_client_free(struct rf_etcd_client *client);

/*
 * One turn: waits until a call can advance, one of `fds` is ready, or rf_clock_ns reaches
 * `until_ns`. Then it runs the callbacks that are due, and sets each `revents`. It may return
 * early. `fds` has at most RF_ETCD_POLL_FDS_MAX items.
 */
void rf_etcd_client_run(struct rf_etcd_client *client, struct pollfd *fds, size_t fd_count,
                        uint64_t until_ns);

/* The URL of the current endpoint. */
const char *rf_etcd_client_endpoint(const struct rf_etcd_client *client);

/*
 * Rotates, for a failure that only the caller can see, such as a silent or canceled watch. Calls
 * that have been sent fail with RF_EUNAVAILABLE and `reason`. The authentication token is renewed.
 */
void rf_etcd_client_rotate(struct rf_etcd_client *client, const char *reason);

/*
 * Starts a call. `request` is encoded at once; for a stream it is the first message. `timeout_ms`
 * limits the whole call; 0 means no limit, and is for streams only. The callback never runs before
 * this returns. Returns NULL if out of memory.
 */
struct rf_etcd_call *rf_etcd_call_start(struct rf_etcd_client *client, enum rf_etcd_method method,
                                        const ProtobufCMessage *request, uint64_t timeout_ms,
                                        rf_etcd_callback *callback, void *context);

/*
 * Sends a call that has just been started to this endpoint instead of the current one. Its failure
 * causes no rotation. `endpoint` is an index, taken modulo the number of endpoints.
 */
void rf_etcd_call_pin(struct rf_etcd_call *call, size_t endpoint);

/* Queues another request on a stream. If memory is short, or 4 MiB are unsent, the stream fails. */
void rf_etcd_call_send(struct rf_etcd_call *call, const ProtobufCMessage *request);

/* Ends a call without a further callback. Accepts NULL. */
void rf_etcd_call_cancel(struct rf_etcd_call *call);

static inline ProtobufCBinaryData rf_etcd_bytes(struct rf_slice slice)
{
    return (ProtobufCBinaryData){.len = slice.size, .data = (uint8_t *)slice.data};
}

static inline struct rf_slice rf_etcd_slice(ProtobufCBinaryData bytes)
{
    return rf_slice(bytes.data, bytes.len);
}

#endif
