/* SPDX-License-Identifier: MIT
 *
 * call.h - one request and its reply, over HTTP/1.1 or HTTP/2.
 *
 * The protocol fills in the request. Whenever the call is due, it runs rf_api_answer and sends what
 * the reply contains. A handler that cannot finish yet suspends the call (wait.h). It is later run
 * again from its beginning, with the catalog of that moment, so no output is ever queued. What must
 * survive between runs goes into rf_rpc_state.
 *
 * A "run" is one execution of the handler. Runs are charged in units of "work"
 * (net/service/work.h). A connection gets a limited amount at a time, its "turn". Points in time
 * are from rf_clock_ns.
 */
#pragma once

#include "core/encoding/digits.h"
#include "core/security/tokens.h"
#include "net/base/writer.h"
#include "net/service/code.h"
#include "net/service/context.h"
#include "net/service/encode/encoder.h"
#include "net/service/reply_mark.h"
#include "net/service/version.h"
#include "net/service/work.h"

/* Target and headers. Browsers send the cookies of all applications on the same host. */
constexpr int RF_RPC_HEAD_SIZE_MAX = 32 * 1024;
/* 1024 keys of 120 bytes; parsed within milliseconds */
constexpr int RF_RPC_BODY_SIZE_MAX = 128 * 1024;
constexpr int RF_GRPC_MESSAGE_SIZE_MAX = 4 * 1024 * 1024; /* the Go registry has the same limit */
/* If the registry has TLS or tokens, the limit on the body of a request that needs no token. */
constexpr int RF_RPC_PUBLIC_BODY_SIZE_MAX = 16 * 1024;
/* The limit on a request body while the buffer pool is critical. A registration fits. */
constexpr int RF_RPC_CRITICAL_BODY_KIB = 16;
constexpr int RF_GRPC_PREFIX_SIZE = 5; /* before each message: a flag and its size */
/* The work that a connection may cause in one turn, about 50 HTTP lookups. Then the worker
 * serves its other connections. Work is counted in bytes of formatted output, about 5 ns
 * each. */
constexpr int RF_RPC_TURN_SIZE = 8 * 1024;
/* Copying and sending this many bytes is one unit of work. */
constexpr int RF_RPC_COPIED_PER_WORK = 8;
constexpr int RF_RPC_EXTRA_FIELDS_MAX = 8;  /* headers from rf_rpc_set_reply_header */
constexpr int RF_RPC_EXTRA_SIZE_MAX = 4608; /* bytes of all their names and values */
constexpr int RF_RPC_FIELDS_MAX = 5 + RF_RPC_EXTRA_FIELDS_MAX; /* all headers of a reply */
constexpr int RF_RPC_FIELDS_SIZE_MAX = 256 + RF_RPC_EXTRA_SIZE_MAX;
/* What a call with a watch counts in the buffer pool besides its buffers. It covers the call,
 * the watch, the entry of its group, and the stream in libnghttp2. */
constexpr int RF_RPC_WATCH_SIZE = 1536;

enum rf_http_method {
    RF_HTTP_OTHER,
    RF_HTTP_GET,
    RF_HTTP_HEAD,
    RF_HTTP_POST,
    RF_HTTP_PUT,
    RF_HTTP_DELETE,
    RF_HTTP_OPTIONS,
};

/* PROTO is application/proto, and GRPC is application/grpc or application/grpc+proto. Any other
 * content type is parsed as JSON, because `curl -d` sends a form type. */
enum rf_content { RF_CONTENT_OTHER, RF_CONTENT_PROTO, RF_CONTENT_GRPC };

enum rf_grpc_code {
    RF_GRPC_OK = 0,
    RF_GRPC_CANCELLED = 1,
    RF_GRPC_UNKNOWN = 2,
    RF_GRPC_INVALID_ARGUMENT = 3,
    RF_GRPC_DEADLINE_EXCEEDED = 4,
    RF_GRPC_NOT_FOUND = 5,
    RF_GRPC_ALREADY_EXISTS = 6,
    RF_GRPC_PERMISSION_DENIED = 7,
    RF_GRPC_RESOURCE_EXHAUSTED = 8,
    RF_GRPC_FAILED_PRECONDITION = 9,
    RF_GRPC_ABORTED = 10,
    RF_GRPC_UNIMPLEMENTED = 12,
    RF_GRPC_INTERNAL = 13,
    RF_GRPC_UNAVAILABLE = 14,
    RF_GRPC_UNAUTHENTICATED = 16,
};

/* An HTTP header. */
struct rf_rpc_field {
    const char *name;
    const char *value;
};

struct rf_rpc_request {
    uint64_t started_ns; /* when the request began to arrive */
    enum rf_http_method method;
    enum rf_content content; /* from Content-Type */
    bool is_complete;        /* The whole request has arrived, including its body. */
    bool is_http2;
    bool is_body_limited;                /* RF_RPC_PUBLIC_BODY_SIZE_MAX applies. */
    uint32_t target_offset, target_size; /* where `head` has the path and query */
    struct rf_writer head; /* target and headers; read them with rf_rpc_target and rf_rpc_header */
    struct rf_writer body;
};

struct rf_rpc_reply {
    unsigned status;   /* HTTP status; 0: the reply has not begun */
    enum rf_code code; /* the outcome, for metrics */
    const char *type;  /* Content-Type, static; NULL: no body */
    struct rf_rpc_field extra[RF_RPC_EXTRA_FIELDS_MAX]; /* more headers; a NULL name ends them */
    struct rf_version version;                          /* the ETag; zeroed: none */
    uint32_t keep_alive_s; /* Keep-Alive: how long the connection may be idle; 0: not announced */

    /* The client already has `version`, as its If-None-Match shows, so a 200 becomes a 304. */
    bool is_cached;

    enum rf_cluster_state state; /* Stale or alone adds the header regfast-stale. */
    bool is_complete;            /* Nothing more will be added, but bytes may still be unsent. */
    bool has_parts;              /* The body is one document, which several runs write. */
    bool is_broken; /* A body in parts has failed, so the protocol must not end it normally. */
    struct rf_writer body;         /* what the handler has written, and is not sent yet */
    struct rf_body *shared;        /* a cached encoding that is sent after `body`; may be NULL */
    size_t shared_size;            /* the bytes at the end of `shared` that are not sent yet */
    enum rf_grpc_code grpc_code;   /* the trailer grpc-status */
    struct rf_writer grpc_message; /* the trailer grpc-message, percent-encoded */
};

struct rf_rpc {
    struct rf_rpc_request request;
    struct rf_rpc_reply reply;
    const struct rf_token *token; /* the request's token, valid or not (access.h); NULL: none */
    bool is_authenticated;        /* `token` has been looked up, whatever the result. */
    enum rf_method method;        /* the API's operation, which the router sets for metrics */

    /* The handler must run, because of more request data, a change of the watched group, a finished
     * write, a reload of the tokens, or `is_behind`. */
    bool is_woken;

    bool is_behind; /* The handler has more to write, and runs again once its output is sent. */

    /* The handler must run again in the connection's next turn. Either the worker was busy and the
     * last run did nothing (rf_rpc_defer), or that run finished only a part of a batch of keys. */
    bool is_deferred;

    bool needs_shares; /* The reply must show each member's share of the ring. */
    size_t work;       /* this run's work, besides parsing the request and writing the reply */
    struct rf_body_wait wait; /* a shared body that is being encoded; see rf_rpc_attach_body */

    /* When a suspended call is due again. UINT64_MAX: only when it is woken. 0: the handler has not
     * suspended the call. */
    uint64_t wake_ns;

    /* The wait for a group's ring to be built (rf_rpc_await_ring). */
    struct rf_rpc_ring_wait {
        bool is_waiting;      /* The last run suspended the call for a ring. */
        uint64_t wakes_count; /* rf_service_context.ring_wakes_count in that run */
        uint64_t end_ns;      /* when the call fails for lack of a ring; 0: it has never waited */

        /* The oldest version of the group whose ring may answer; 0: not chosen yet. It is kept
         * between runs, so that the wait ends even if the group keeps changing. */
        uint64_t version_min;
    } ring;

    void *state; /* what the handler keeps between runs (rf_rpc_state); may be NULL */
    void (*state_fini)(void *state);

    /* If a handler sets this function, it replaces the handler in all later runs, and the request's
     * buffers are freed. */
    void (*resume)(struct rf_rpc *call, const struct rf_service_context *context);

    struct rf_watch *watch;               /* wakes the call when its group changes; NULL: none */
    struct rf_client_state *client_state; /* the connection's */
    struct rf_watches *watches;           /* the worker's */
    struct rf_server_counters *counters;  /* the worker's */
};

/* ---- for protocols ---- */

/* `client_state` is the connection's. The call must not move until rf_rpc_fini, which counts it in
 * the metrics. */
void rf_rpc_init(struct rf_rpc *call, struct rf_client_state *client_state,
                 const struct rf_service_context *context);
void rf_rpc_fini(struct rf_rpc *call);

/* Add the parts of the request as they arrive. All are copied. A rejected part fails the call. */
void rf_rpc_set_method(struct rf_rpc *call, struct rf_slice method);
void rf_rpc_set_target(struct rf_rpc *call, struct rf_slice target);
void rf_rpc_add_header(struct rf_rpc *call, struct rf_slice name, struct rf_slice value);
void rf_rpc_add_body(struct rf_rpc *call, const uint8_t *data, size_t size);
void rf_rpc_end_request(struct rf_rpc *call);

/* Whether the body may grow by `size` bytes. If not, the call has failed. */
bool rf_rpc_admit_body(struct rf_rpc *call, uint64_t size);

/* Returns the deadline for the rest of the request, or 0 if it has passed and the call has failed.
 */
uint64_t rf_rpc_await_request(struct rf_rpc *call, const struct rf_service_context *context);

/* Fails the call with an HTTP status that is more specific than its code's, such as 405 or 505. */
void rf_rpc_fail_http(struct rf_rpc *call, unsigned status, const char *format, ...)
    RF_PRINTF(3, 4);

/* Fails a call whose target and headers exceed RF_RPC_HEAD_SIZE_MAX. `status` is 414 or 431. */
void rf_rpc_refuse_head(struct rf_rpc *call, unsigned status);

/* The bytes of the reply's body that are ready, and not sent yet. */
static inline size_t rf_rpc_unsent_size(const struct rf_rpc *call)
{
    return rf_writer_size(&call->reply.body) + call->reply.shared_size;
}

/* Moves the first `size` of those bytes to `out`. Returns the work done. */
size_t rf_rpc_take_unsent(struct rf_rpc *call, void *out, size_t size);
void rf_rpc_discard_unsent(struct rf_rpc *call);

/* Whether the call waits for an encoder thread to finish the shared body of its reply. */
static inline bool rf_rpc_awaits_body(const struct rf_rpc *call)
{
    return call->wait.client != nullptr;
}

/* The headers of a reply, with storage for their values. */
struct rf_rpc_fields {
    struct rf_rpc_field list[RF_RPC_FIELDS_MAX];
    size_t count;
    char etag[RF_VERSION_TEXT_SIZE + 2];
    char length[RF_DECIMAL_SIZE]; /* Content-Length */
};

/* Lists the headers of the reply. Call it before any of the body is sent. */
void rf_rpc_fields(const struct rf_rpc *call, struct rf_rpc_fields *ret_fields);

/* Call it after rf_rpc_fields. A reply to HEAD ends with its headers, even if it is a stream. */
void rf_rpc_end_head(struct rf_rpc *call);

/* The reason phrase, such as "Not Found", of any status that a reply can have. */
const char *rf_status_reason(unsigned status);

/* ---- for handlers ---- */

static inline bool rf_rpc_is_grpc(const struct rf_rpc *call)
{
    return call->request.content == RF_CONTENT_GRPC;
}

/* Path and query, undecoded. Lifetime, also of headers: until the handler returns. */
static inline struct rf_slice rf_rpc_target(const struct rf_rpc *call)
{
    const struct rf_rpc_request *request = &call->request;
    return rf_slice(rf_writer_data(&request->head) + request->target_offset, request->target_size);
}

/* The value of the first request header with this name, in any case; `data` is NULL if there is
 * none. HTTP/2's :authority appears as "host". Cost: O(headers). */
struct rf_slice rf_rpc_header(const struct rf_rpc *call, const char *name);

/* Like rf_rpc_header, for a header that may be repeated. *offset starts at 0, and each call
 * advances it to the next value. */
struct rf_slice rf_rpc_next_header(const struct rf_rpc *call, const char *name, size_t *offset);

/* Iterates over the headers of all names. `offset` starts at 0. Returns false after the last. */
bool rf_rpc_next_field(const struct rf_rpc *call, size_t *offset, struct rf_slice *ret_name,
                       struct rf_slice *ret_value);

/* The weight that Accept gives to exactly this media type, in thousandths; 0 if it is not named. */
unsigned rf_rpc_accept_quality(const struct rf_rpc *call, const char *type);

/*
 * Returns the handler's own state: `size` bytes, zeroed on first use, and kept between runs. When
 * the call ends, `fini` (may be NULL) runs and the memory is freed. NULL: out of memory, and the
 * call has failed.
 */
void *rf_rpc_state(struct rf_rpc *call, size_t size, void (*fini)(void *state));

/* Call it before work that costs more than a simple lookup. True: the worker is busy, and the
 * handler must return without any effect. It runs again in the connection's next turn. */
static inline bool rf_rpc_defer(struct rf_rpc *call, const struct rf_service_context *context)
{
    call->is_deferred = context->is_busy;
    return call->is_deferred;
}

/* rf_rpc_defer, unless `call->method` is a lookup of a few keys, a probe or a write. */
bool rf_rpc_defer_method(struct rf_rpc *call, const struct rf_service_context *context);

/* Begins the reply, and returns the writer for its body. */
struct rf_writer *rf_rpc_reply(struct rf_rpc *call, unsigned status, const char *type);

/* Begins or continues a stream of server-sent events. */
struct rf_writer *rf_rpc_reply_events(struct rf_rpc *call);

/* Adds or replaces a header, before the reply is sent. Both strings must last as long as the call.
 */
void rf_rpc_set_reply_header(struct rf_rpc *call, const char *name, const char *value);

/* Ends the call with an error, as JSON or as a gRPC status. An event stream that has begun just
 * ends, and a reply in parts breaks. Only the first failure of a call has an effect. */
void rf_rpc_fail(struct rf_rpc *call, enum rf_code code, const char *format, ...) RF_PRINTF(3, 4);

/* rf_rpc_fail with rf_code_of_error. */
void rf_rpc_fail_error(struct rf_rpc *call, const struct rf_error *err);

/* Fails the call as unavailable, because buffers are low. */
void rf_rpc_fail_memory(struct rf_rpc *call);
