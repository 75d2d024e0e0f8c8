/* SPDX-License-Identifier: MIT */
#include "bench/load/grpc.h"

#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/countof.h"

struct call {
    struct call *next_free;
    uint32_t position;
    size_t sent_size;     /* of the request's message */
    size_t received_size; /* of the reply's message, which is cut off if it exceeds any answer */
    char status[4];       /* grpc-status; empty until received */
};

struct rf_bench_grpc {
    nghttp2_session *session;
    const struct rf_bench_workload *workload;
    const struct rf_bench_oracle *oracle; /* during a read */
    struct rf_bench_totals *totals;       /* during a read; otherwise NULL */
    uint8_t *output;
    size_t output_size, output_max;
    char authorization[RF_BENCH_AUTHORIZATION_SIZE];
    size_t authorization_size;
    uint8_t (*messages)[RF_BENCH_ANSWER_SIZE_MAX + 1]; /* the reply of each call */
    struct call *first_free;
    struct call calls[];
};

/* ---- libnghttp2 callbacks ---- */

static ssize_t on_message_wanted(nghttp2_session *session, int32_t stream, uint8_t *out,
                                 size_t size, uint32_t *flags, nghttp2_data_source *source,
                                 void *user)
{
    (void)session, (void)stream;
    const struct rf_bench_workload *workload = ((struct rf_bench_grpc *)user)->workload;
    struct call *call = source->ptr;
    if (size >= workload->request_size - call->sent_size) {
        size = workload->request_size - call->sent_size;
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    memcpy(out, rf_bench_request(workload, call->position) + call->sent_size, size);
    call->sent_size += size;
    return (ssize_t)size;
}

static ssize_t on_output(nghttp2_session *session, const uint8_t *data, size_t size, int flags,
                         void *user)
{
    (void)session, (void)flags;
    struct rf_bench_grpc *grpc = user;
    const size_t needed = grpc->output_size + size;
    if (needed > grpc->output_max) {
        uint8_t *larger = realloc(grpc->output, 2 * needed);
        if (larger == nullptr) {
            return NGHTTP2_ERR_CALLBACK_FAILURE;
        }
        grpc->output = larger;
        grpc->output_max = 2 * needed;
    }
    memcpy(grpc->output + grpc->output_size, data, size);
    grpc->output_size = needed;
    return (ssize_t)size;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                     void *user)
{
    (void)name_size, (void)flags, (void)user; /* a NUL follows name and value */
    struct call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (strcmp((const char *)name, "grpc-status") == 0 && value_size < sizeof(call->status)) {
        memcpy(call->status, value, value_size + 1);
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t, int32_t stream, const uint8_t *data,
                   size_t size, void *user)
{
    struct rf_bench_grpc *grpc = user;
    struct call *call = nghttp2_session_get_stream_user_data(session, stream);
    size = MIN(size, sizeof(grpc->messages[0]) - call->received_size);
    memcpy(grpc->messages[call - grpc->calls] + call->received_size, data, size);
    call->received_size += size;
    return 0;
}

static void classify(const struct rf_bench_grpc *grpc, const struct call *call)
{
    struct rf_bench_totals *totals = grpc->totals;
    if (strcmp(call->status, "0") != 0) {
        const char *status = call->status[0] != '\0' ? call->status : "none";
        rf_bench_totals_note(totals, &totals->refused, call->position, "refused: gRPC status ",
                             status, strlen(status));
    } else if (grpc->oracle != nullptr) {
        rf_bench_totals_check(totals, grpc->oracle, call->position,
                              rf_slice(grpc->messages[call - grpc->calls], call->received_size));
    }
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t error, void *user)
{
    (void)error; /* a call that was reset has no status */
    struct rf_bench_grpc *grpc = user;
    if (grpc->totals == nullptr) {
        return NGHTTP2_ERR_CALLBACK_FAILURE; /* our side resets the call: its reply is malformed */
    }
    struct call *call = nghttp2_session_get_stream_user_data(session, stream);
    classify(grpc, call);
    grpc->totals->answered++;
    call->next_free = grpc->first_free;
    grpc->first_free = call;
    return 0;
}

/* ---- the connection ---- */

static bool start_session(struct rf_bench_grpc *grpc)
{
    static const nghttp2_settings_entry no_push = {NGHTTP2_SETTINGS_ENABLE_PUSH, 0};
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) < 0) {
        return false;
    }
    nghttp2_session_callbacks_set_send_callback(callbacks, on_output);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    const int code = nghttp2_session_client_new(&grpc->session, callbacks, grpc);
    nghttp2_session_callbacks_del(callbacks);
    return code == 0 && nghttp2_submit_settings(grpc->session, 0, &no_push, 1) == 0;
}

struct rf_bench_grpc *rf_bench_grpc_new(const struct rf_bench_workload *workload, uint32_t depth)
{
    struct rf_bench_grpc *grpc = calloc(1, sizeof(*grpc) + depth * sizeof(grpc->calls[0]));
    if (grpc == nullptr) {
        return nullptr;
    }
    grpc->messages = malloc(depth * sizeof(grpc->messages[0]));
    if (grpc->messages == nullptr || !start_session(grpc)) {
        rf_bench_grpc_free(grpc);
        return nullptr;
    }
    grpc->workload = workload;
    grpc->authorization_size =
        strlen(rf_bench_authorization(workload->config.credentials, grpc->authorization));
    for (uint32_t i = 0; i < depth; i++) {
        grpc->calls[i].next_free = grpc->first_free;
        grpc->first_free = &grpc->calls[i];
    }
    return grpc;
}

void rf_bench_grpc_free(struct rf_bench_grpc *grpc)
{
    if (grpc != nullptr) {
        nghttp2_session_del(grpc->session);
        free(grpc->output);
        free(grpc->messages);
        free(grpc);
    }
}

#define FIELD(name, value)                                                       \
    {(uint8_t *)(name), (uint8_t *)(value), sizeof(name) - 1, sizeof(value) - 1, \
     NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE}

/* Returns the stream's id, or an error of libnghttp2. */
static int begin_call(struct rf_bench_grpc *grpc, uint32_t position)
{
    static const nghttp2_nv legacy_path = FIELD(":path", "/R/Match");
    static const nghttp2_nv v1_path = FIELD(":path", "/regfast.v1.Registry/Match");
    nghttp2_nv fields[] = {
        FIELD(":method", "POST"),
        FIELD(":scheme", "http"),
        rf_bench_has_options(&grpc->workload->config) ? v1_path : legacy_path,
        FIELD(":authority", "localhost"),
        FIELD("content-type", "application/grpc"),
        FIELD("user-agent", "regfast-bench"),
        FIELD("te", "trailers"),
        FIELD("authorization", ""),
    };
    const size_t last = RF_COUNTOF(fields) - 1;
    fields[last].value = (uint8_t *)grpc->authorization;
    fields[last].valuelen = grpc->authorization_size;
    struct call *call = grpc->first_free;
    RF_ASSERT(call != nullptr);
    grpc->first_free = call->next_free;
    *call = (struct call){.position = position};
    const nghttp2_data_provider message = {{.ptr = call}, on_message_wanted};
    return nghttp2_submit_request(grpc->session, nullptr, fields,
                                  last + (grpc->authorization_size > 0), &message, call);
}

ptrdiff_t rf_bench_grpc_write(struct rf_bench_grpc *grpc, uint32_t position, uint32_t count,
                              const uint8_t **ret_data, struct rf_error *err)
{
    RF_ASSERT(position + count <= grpc->workload->requests_count);
    grpc->output_size = 0;
    int code = nghttp2_session_send(grpc->session);
    for (uint32_t i = 0; code == 0 && i < count; i++) {
        code = begin_call(grpc, position + i);
        if (code < 0) {
            return rf_error_set(err, -EIO, "HTTP/2: %s", nghttp2_strerror(code));
        }
        /* Flush each call: otherwise libnghttp2 sends all headers first, and then all messages. */
        code = nghttp2_session_send(grpc->session);
    }
    if (code < 0) {
        return rf_error_set(err, -EIO, "HTTP/2: a malformed reply, or out of memory");
    }
    *ret_data = grpc->output;
    return (ptrdiff_t)grpc->output_size;
}

ptrdiff_t rf_bench_grpc_read(struct rf_bench_grpc *grpc, const struct rf_bench_oracle *oracle,
                             const uint8_t *data, size_t size, struct rf_bench_totals *totals,
                             struct rf_error *err)
{
    grpc->oracle = oracle;
    grpc->totals = totals;
    const ssize_t used = nghttp2_session_mem_recv(grpc->session, data, size);
    grpc->totals = nullptr;
    if (used < 0) {
        return rf_error_set(err, RF_EMALFORMED, "HTTP/2: %s", nghttp2_strerror((int)used));
    }
    if (!nghttp2_session_check_request_allowed(grpc->session)) {
        return rf_error_set(err, RF_EMALFORMED,
                            "the server sent GOAWAY, or does not support HTTP/2");
    }
    return used;
}
