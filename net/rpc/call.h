/* SPDX-License-Identifier: MIT
 *
 * call.h - one request and its reply, whether HTTP/1.1 or HTTP/2 carries them.
 *
 * The protocol fills in the request. Whenever the call is due, it calls rf_api_answer (api.h), and
 * sends what the reply has then. A route that cannot finish yet lets the call wait (wait.h). Later
 * the same route runs again from its beginning, with the catalog of that moment. So nothing is
 * queued.
 */
#ifndef RF_NET_RPC_CALL_H
#define RF_NET_RPC_CALL_H

#include "net/base/writer.h"
#include "net/service/context.h"
#include "net/service/version.h"

enum {
    /* Target and headers. Browsers send the cookies of all programs on the same host. */
    RF_RPC_HEAD_SIZE_MAX = 32 * 1024,
    RF_RPC_BODY_SIZE_MAX = 128 * 1024, /* 1024 keys of 120 bytes; parsed within milliseconds */
    RF_GRPC_MESSAGE_SIZE_MAX = 4 * 1024 * 1024, /* as in the Go registry */
    RF_GRPC_PREFIX_SIZE = 5,                    /* before each message: a flag and its size */
    /* Bytes that a connection may read and make before the others are served: some 50 lookups. */
    RF_RPC_TURN_SIZE = 8 * 1024,
    RF_RPC_HOST_SIZE = 128, /* the full name of a pod in Kubernetes has some 60 bytes */
    RF_RPC_FIELDS_MAX = 6,
    RF_RPC_FIELDS_SIZE_MAX = 1024, /* all their names and values */
};

enum rf_http_method {
    RF_HTTP_OTHER,
    RF_HTTP_GET,
    RF_HTTP_HEAD,
    RF_HTTP_POST,
    RF_HTTP_PUT,
    RF_HTTP_DELETE,
    RF_HTTP_OPTIONS,
};

/* Any other body is read as JSON: curl -d names another type. */
enum rf_content { RF_CONTENT_OTHER, RF_CONTENT_PROTO, RF_CONTENT_GRPC };

enum rf_grpc_code {
    RF_GRPC_OK = 0,
    RF_GRPC_UNKNOWN = 2,
    RF_GRPC_INVALID_ARGUMENT = 3,
    RF_GRPC_DEADLINE_EXCEEDED = 4,
    RF_GRPC_NOT_FOUND = 5,
    RF_GRPC_ALREADY_EXISTS = 6,
    RF_GRPC_PERMISSION_DENIED = 7,
    RF_GRPC_RESOURCE_EXHAUSTED = 8,
    RF_GRPC_UNIMPLEMENTED = 12,
    RF_GRPC_INTERNAL = 13,
    RF_GRPC_UNAVAILABLE = 14,
};

struct rf_rpc_field {
    const char *name;
    const char *value;
};

struct rf_rpc_request {
    uint64_t begun_ns;
    enum rf_http_method method;
    enum rf_content content;
    bool wants_events; /* Accept: text/event-stream */
    bool has_origin;
    bool is_complete;
    struct rf_version cached; /* If-None-Match */
    struct rf_version
        since; /* what the client knows: Last-Event-ID, or what a stream has told it */
    struct rf_writer target; /* path and query, as they came */
    struct rf_writer body;
    char host[RF_RPC_HOST_SIZE]; /* Host or :authority; empty: none, or too long */
};

struct rf_rpc_reply {
    unsigned status;           /* of HTTP; 0: there is no reply yet */
    const char *type;          /* static; NULL: there is no body */
    struct rf_rpc_field field; /* one more header, static; no name: none */
    struct rf_version version; /* ETag */
    bool is_stale;
    bool is_complete;      /* nothing will be added */
    struct rf_writer body; /* what is not sent yet */
    enum rf_grpc_code grpc_code;
    struct rf_writer grpc_message; /* percent-encoded */
};

struct rf_rpc {
    struct rf_rpc_request request;
    struct rf_rpc_reply reply;
    bool is_woken;                   /* its request has come, or its group has changed */
    uint64_t wake_ns;                /* it is due then; 0: it waits for no time */
    unsigned told;                   /* a stream's own note of what it has told; 0 at first */
    struct rf_watch *watch;          /* NULL: it waits for no group */
    struct rf_pending_write *ticket; /* of a write (write/desk.h), or NULL */
    struct rf_watcher *watcher;
    struct rf_watches *watches;
    struct rf_server_counters *counters;
};

/* ---- for protocols ---- */

/* `watcher` is the connection's. The call must not move until rf_rpc_fini. */
void rf_rpc_init(struct rf_rpc *call, struct rf_watcher *watcher,
                 const struct rf_service_context *context);
void rf_rpc_fini(struct rf_rpc *call);

/* The parts of the request, as they come; all are copied. A part that is refused makes the reply.
 */
void rf_rpc_set_method(struct rf_rpc *call, struct rf_slice method);
void rf_rpc_set_target(struct rf_rpc *call, struct rf_slice target);
void rf_rpc_set_host(struct rf_rpc *call, struct rf_slice host);
void rf_rpc_add_header(struct rf_rpc *call, struct rf_slice name, struct rf_slice value);
void rf_rpc_add_body(struct rf_rpc *call, const uint8_t *data, size_t size);
void rf_rpc_end_request(struct rf_rpc *call);

/* Whether the body may grow by `size` bytes. If not, the call has failed. */
bool rf_rpc_admit_body(struct rf_rpc *call, uint64_t size);

/* Until when the rest of the request may come. 0: that time is over, and the call has failed. */
uint64_t rf_rpc_await_request(struct rf_rpc *call, const struct rf_service_context *context);

/* Fail the call: its head is above the limit, or memory is short. */
void rf_rpc_refuse_head(struct rf_rpc *call, unsigned status);
void rf_rpc_lack_memory(struct rf_rpc *call);

/* The headers of a reply, with the memory for their values. */
struct rf_rpc_fields {
    struct rf_rpc_field list[RF_RPC_FIELDS_MAX];
    size_t count;
    char etag[RF_VERSION_TEXT_SIZE + 2];
    char length[RF_DECIMAL_SIZE];
};

/* Call it before any of the body is sent. */
void rf_rpc_fields(const struct rf_rpc *call, struct rf_rpc_fields *ret_fields);

/* "OK", "Not Found": for each status that a reply can have. */
const char *rf_status_reason(unsigned status);

/* ---- for routes ---- */

static inline bool rf_rpc_is_grpc(const struct rf_rpc *call)
{
    return call->request.content == RF_CONTENT_GRPC;
}

static inline struct rf_slice rf_rpc_target(const struct rf_rpc *call)
{
    return rf_slice(rf_writer_data(&call->request.target), rf_writer_size(&call->request.target));
}

/* Begins the reply. Returns where to write its body. */
struct rf_writer *rf_rpc_reply(struct rf_rpc *call, unsigned status, const char *type);

/* Ends the call with an error: JSON with this status, or the gRPC status that corresponds to it. A
 * stream of events that has begun just ends. */
void rf_rpc_fail(struct rf_rpc *call, unsigned status, const char *format, ...) RF_PRINTF(3, 4);

/* Counts a reply with this status, for routes that word their errors themselves. */
void rf_rpc_count_failure(const struct rf_rpc *call, unsigned status);

#endif
