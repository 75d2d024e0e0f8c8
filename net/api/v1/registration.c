/* SPDX-License-Identifier: MIT */
#include "net/api/v1/registration.h"

#include "core/base/clock.h"
#include "net/api/v1/registration_request.h"
#include "net/rpc/wait.h"
#include "net/service/authorize.h"
#include "net/service/write.h"

enum { RENEWALS_PER_TTL = 3 };

struct registration {
    struct rf_pending_write *pending;
    bool is_submitted; /* false between the renewals of a held registration */
};

static void registration_fini(void *state)
{
    rf_pending_write_release(((struct registration *)state)->pending);
}

/* False: the call has failed. */
static bool begin(const struct rf_request *request, struct registration *registration)
{
    struct rf_rpc *call = request->call;
    const struct rf_service_context *context = request->context;
    struct rf_error err = {0};
    call->method =
        call->request.method == RF_HTTP_DELETE ? RF_METHOD_DEREGISTER : RF_METHOD_REGISTER;
    if (rf_authorize_registration(context, rf_rpc_header(call, "origin").data != NULL,
                                  rf_rpc_header(call, "host"), &err) < 0 ||
        rf_service_new_write(context, context->info->writes, &registration->pending, &err) < 0) {
        rf_rpc_fail_error(call, &err);
        return false;
    }
    return rf_registration_parse(request, &registration->pending->order);
}

static void write_result(struct rf_writer *out, const struct rf_guest_order *lease)
{
    rf_write_json(out, "{\"id\":", lease->id);
    rf_write_json(out, ",\"group\":", lease->group);
    rf_write_json(out, ",\"via\":", lease->via);
    rf_write_format(out, ",\"ttl\":%u}\n", lease->op == RF_GUEST_DELETE ? 0 : lease->ttl_s);
}

/* Renews the lease for as long as the client stays connected. Each renewal sends bytes, so a host
 * that has died is detected by the missing TCP acknowledgement. */
static void hold(const struct rf_request *request, struct registration *registration)
{
    struct rf_rpc *call = request->call;
    struct rf_guest_order *lease = &registration->pending->order;
    struct rf_writer *out = rf_request_reply_events(request);
    if (lease->op == RF_GUEST_PUT) {
        call->watcher->ack_timeout_s = (uint16_t)lease->ttl_s;
        rf_write(out, "event: registered\ndata: ");
        write_result(out, lease);
        rf_write(out, "\n");
    } else {
        rf_write(out, ":\n\n");
    }
    lease->op = RF_GUEST_RENEW;
    registration->is_submitted = false;
    const uint64_t pause_ns =
        rf_earlier(lease->ttl_s * RF_S / RENEWALS_PER_TTL, RF_STREAM_POLL_MS * RF_MS);
    rf_rpc_sleep(call, request->context, request->context->now_ns + pause_ns);
}

static void fail(struct rf_rpc *call, const struct rf_write_outcome *outcome)
{
    if (call->reply.status != 0) { /* the event stream has begun */
        rf_write_json(&call->reply.body, "event: ended\ndata: {\"message\":", outcome->message);
        rf_write(&call->reply.body, "}\n\n");
    }
    rf_rpc_fail(call, outcome->code, "%s", outcome->message);
}

void rf_v1_registration(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    struct registration *registration =
        rf_rpc_state(call, sizeof(*registration), registration_fini);
    if (registration == NULL || (registration->pending == NULL && !begin(request, registration))) {
        return;
    }
    struct rf_pending_write *pending = registration->pending;
    if (!registration->is_submitted) {
        registration->is_submitted = true;
        rf_service_submit_registration(request->context, pending);
    }
    const struct rf_write_outcome outcome = rf_service_poll_registration(request->context, pending);
    if (outcome.poll_ns != 0) {
        rf_rpc_sleep(call, request->context, outcome.poll_ns);
    } else if (outcome.code != RF_CODE_OK) {
        fail(call, &outcome);
    } else if (pending->order.op != RF_GUEST_DELETE && rf_rpc_accepts(call, "text/event-stream")) {
        hold(request, registration);
    } else {
        write_result(rf_request_reply_json(request), &pending->order);
    }
}
