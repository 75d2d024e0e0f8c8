/* SPDX-License-Identifier: MIT */
#include "net/rpc/lease.h"

#include "core/base/countof.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"

struct lease_call {
    struct rf_writes *writes;
    struct rf_pending_write *pending;
    rf_lease_encoder *encode;
};

static void fini(void *state)
{
    const struct lease_call *lease = state;
    rf_service_end_write(lease->writes, lease->pending);
}

static void reply(struct rf_rpc *call, const struct rf_lease_request *request,
                  const struct rf_write_step *step, rf_lease_encoder *encode)
{
    call->reply.keep_alive_s = step->is_held ? request->lease.member.ttl_s : 0;
    if (!rf_write_is_stored(step)) {
        rf_rpc_fail(call, step->code, "%s", step->message);
        return;
    }
    encode(call, request, step);
    call->reply.code = step->code;
    call->reply.is_complete = true;
}

static void resume(struct rf_rpc *call, const struct rf_service_context *context)
{
    struct lease_call *lease = call->state;
    struct rf_error err;
    const int code = rf_service_reauthorize_lease(context, call->token, lease->pending, &err);
    const struct rf_write_step step =
        code == 0 ? rf_service_step_lease(context, lease->pending)
                  : (struct rf_write_step){
                        .is_ended = true, .code = rf_code_of_error(code), .message = err.text};
    if (!step.is_ended) {
        rf_rpc_sleep(call, context, step.wake_ns);
        return;
    }
    reply(call, &lease->pending->request, &step, lease->encode);
    fini(lease); /* a write that has timed out must not be executed while the reply is sent */
    lease->pending = nullptr;
}

/* The gRPC deadline in milliseconds, rounded up; 0 if there is none or it is very long. */
static uint32_t timeout_ms_of(const struct rf_rpc *call)
{
    static const struct {
        const char *unit;
        uint64_t ns;
    } units[] = {{"n", 1}, {"u", 1000}, {"m", 1000000}, {"S", 1000000000}, {"M", 60000000000}};
    struct rf_slice text =
        rf_rpc_is_grpc(call) ? rf_rpc_header(call, "grpc-timeout") : (struct rf_slice){};
    uint64_t count;
    if (text.size == 0 || !rf_scan_number(&text, 10, &count) || count > 99999999) {
        return 0;
    }
    for (size_t i = 0; i < RF_COUNTOF(units); i++) {
        if (rf_scan_is(text, units[i].unit)) {
            const uint64_t ms = count * units[i].ns / 1000000 + 1;
            return ms > UINT32_MAX ? 0 : (uint32_t)ms;
        }
    }
    return 0;
}

void rf_rpc_run_lease(struct rf_rpc *call, const struct rf_service_context *context,
                      const struct rf_lease_request *request, rf_lease_encoder *encode)
{
    const struct rf_write_caller caller = {.client_state = call->client_state,
                                           .is_woken = &call->is_woken,
                                           .token = call->token,
                                           .timeout_ms = timeout_ms_of(call)};
    struct rf_write_step step;
    if (rf_service_renew_lease(context, &caller, request, &step)) {
        reply(call, request, &step, encode);
        return;
    }
    struct lease_call *lease = rf_rpc_state(call, sizeof(*lease), fini);
    if (lease == nullptr) {
        return;
    }
    *lease = (struct lease_call){.writes = context->writes, .encode = encode};
    struct rf_error err = {};
    if (rf_service_start_lease(context, &caller, request, &lease->pending, &err) < 0) {
        rf_rpc_fail_error(call, &err);
        return;
    }
    call->resume = resume;
    resume(call, context);
}
