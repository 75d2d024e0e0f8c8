/* SPDX-License-Identifier: MIT
 *
 * client.h - an asynchronous gRPC client for etcd, on libcurl. The messages are in etcd.proto.
 *
 * Calls go to the current endpoint, and fail if that etcd node has no leader. When a sent call
 * fails with RF_EUNAVAILABLE, RF_ETLS, RF_EMALFORMED or -ETIMEDOUT, the client "rotates": it fails
 * all sent calls, closes all connections, and makes the next endpoint current. The failed calls are
 * not repeated, and may have taken effect. A timeout causes no rotation if the call spent most of
 * its time waiting to be sent. If the host of a URL has several addresses, each is an endpoint.
 *
 * If `user` is configured, the client gets an authentication token before it sends calls. If etcd
 * rejects that token, the client gets a new token, and repeats a rejected unary call once.
 *
 * Threads: a client is used by one thread. Only rf_etcd_client_new and rf_etcd_client_run block.
 * Callbacks run inside rf_etcd_client_run, and may start, send on and cancel any call.
 */
#pragma once

#include <poll.h>
#include <stdint.h>

#include <etcd.pb-c.h>

#include "core/base/log.h"
#include "net/source/etcd/options.h"

constexpr int RF_ETCD_MESSAGE_SIZE_MAX = 64 << 20; /* the size limit for one response, in bytes */
constexpr int RF_ETCD_CALLS_MAX = 32; /* concurrent unary calls, each on its own connection */

/* The comments name the request and response types of each method. */
enum rf_etcd_method {
    RF_ETCD_RANGE,        /* Etcd__RangeRequest, Etcd__RangeResponse */
    RF_ETCD_TXN,          /* Etcd__TxnRequest, Etcd__TxnResponse */
    RF_ETCD_GRANT,        /* Etcd__GrantRequest, Etcd__GrantResponse */
    RF_ETCD_REVOKE,       /* Etcd__RevokeRequest, Etcd__RevokeResponse */
    RF_ETCD_TIME_TO_LIVE, /* Etcd__TimeToLiveRequest, Etcd__TimeToLiveResponse */
    RF_ETCD_STATUS,       /* Etcd__StatusRequest, Etcd__StatusResponse */
    RF_ETCD_AUTHENTICATE, /* used only by the client itself */
    RF_ETCD_WATCH,        /* a stream: Etcd__WatchRequest, Etcd__WatchResponse */
    RF_ETCD_KEEP_ALIVE,   /* a stream: Etcd__KeepAliveRequest, Etcd__KeepAliveResponse */
};

struct rf_etcd_client;
struct rf_etcd_call;

/*
 * Receives either a response or a failure; the other argument is NULL. The response or failure is
 * valid until the callback returns. A unary call gets exactly one callback. A stream gets any
 * number of responses, and then a failure. After its last callback a call no longer exists.
 * `response` has the method's type, and its submessages, even `header`, can be NULL.
 *
 * The text of a failure names the endpoint. Its code is one of:
 *   RF_EUNAVAILABLE  no connection, no leader, or the stream has ended
 *   -ETIMEDOUT       the deadline has passed
 *   RF_ETLS          a certificate is untrusted or cannot be loaded
 *   RF_EAUTH         the credentials are missing, unreadable or wrong
 *   RF_EDENIED       the user lacks a permission
 *   RF_ENOTFOUND     there is no such etcd lease
 *   -EINVAL          etcd has refused the request, for example because of its size
 *   -ERANGE          the revision is compacted, or in the future
 *   -ENOSPC          etcd's quota is full, or it has too many requests
 *   RF_ELIMIT        a response exceeds RF_ETCD_MESSAGE_SIZE_MAX
 *   RF_EMALFORMED    the response is not gRPC, or not the expected message
 *   -ENOMEM          out of memory or descriptors, too many unsent requests, or no HTTP/2
 *   -EIO             any other gRPC status
 */
typedef void rf_etcd_callback(void *context, const void *response, const struct rf_error *failure);

/* Loads libcurl, and does not connect yet. `options` must outlive the client. Their files can be
 * replaced at run time. Errors: those of rf_curl_load. */
[[nodiscard]] int rf_etcd_client_new(const struct rf_etcd_options *options, struct rf_log log,
                                     struct rf_etcd_client **ret_client, struct rf_error *err);

/* Cancels all calls. Accepts NULL. */
void rf_etcd_client_free(struct rf_etcd_client *client);

/* Runs one iteration of the event loop. It sends the waiting calls, and then blocks until there is
 * network activity, one of `fds` is readable, or rf_clock_ns reaches `until_ns`. It may wake
 * earlier. Finally it runs the callbacks that are due. */
void rf_etcd_client_run(struct rf_etcd_client *client, struct pollfd *fds, size_t fd_count,
                        uint64_t until_ns);

/* The URL of the current endpoint. */
const char *rf_etcd_client_endpoint(const struct rf_etcd_client *client);

/* How many calls etcd has refused because its database has reached its quota. */
uint64_t rf_etcd_client_quota_refusals(const struct rf_etcd_client *client);

/* Moves to the next endpoint after a failure that only the caller can detect, such as a watch that
 * no longer responds. All sent calls fail with RF_EUNAVAILABLE and the text `reason`. If `user` is
 * configured, the client authenticates again. */
void rf_etcd_client_rotate(struct rf_etcd_client *client, const char *reason);

/* Starts a call. `request` is encoded at once; for a stream it is the first message. `timeout_ms`
 * limits the whole call; 0 means no limit, and is for streams only. The callback never runs before
 * this function returns. */
struct rf_etcd_call *rf_etcd_call_start(struct rf_etcd_client *client, enum rf_etcd_method method,
                                        const ProtobufCMessage *request, uint64_t timeout_ms,
                                        rf_etcd_callback *callback, void *context);

/* Sends a call to `endpoint` instead of the current endpoint. Call it directly after
 * rf_etcd_call_start. `endpoint` is an index, taken modulo the number of endpoints. If this call
 * fails, the client does not rotate. */
void rf_etcd_call_pin(struct rf_etcd_call *call, size_t endpoint);

/* Queues another request on a stream. If memory is short, or 4 MiB are unsent, the stream fails. */
void rf_etcd_call_send(struct rf_etcd_call *call, const ProtobufCMessage *request);

/* Ends a call without a further callback. Accepts NULL. */
void rf_etcd_call_cancel(struct rf_etcd_call *call);

/* Whether `failure`, from a callback, says that etcd's database has reached its quota. The code
 * -ENOSPC alone can also mean too many requests. */
bool rf_etcd_is_quota_refusal(const struct rf_error *failure);

static inline ProtobufCBinaryData rf_etcd_bytes(struct rf_slice slice)
{
    return (ProtobufCBinaryData){.len = slice.size, .data = (uint8_t *)slice.data};
}

static inline struct rf_slice rf_etcd_slice(ProtobufCBinaryData bytes)
{
    return rf_slice(bytes.data, bytes.len);
}
