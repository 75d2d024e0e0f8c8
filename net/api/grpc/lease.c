/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/lease.h"

#include <errno.h>
#include <regfast.pb-c.h>

#include "core/value/meta.h"
#include "net/rpc/lease.h"

/* An empty field is absent. */
static int read_text(const char *name, ProtobufCBinaryData field, struct rf_lease_text *space,
                     const char **ret_text, struct rf_error *err)
{
    return field.len == 0
               ? 0
               : rf_lease_text_copy(name, rf_protobuf_bytes(field), space, ret_text, err);
}

static int read_meta(const Regfast__V1__RegisterRequest *message, struct rf_lease_draft *draft,
                     struct rf_error *err)
{
    if (message->n_meta > RF_META_PAIRS_MAX) {
        return rf_error_set(err, -EINVAL, "meta has %zu pairs, allowed are %d", message->n_meta,
                            RF_META_PAIRS_MAX);
    }
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX];
    for (size_t i = 0; i < message->n_meta; i++) {
        pairs[i] = (struct rf_meta_pair){rf_protobuf_bytes(message->meta[i]->key),
                                         rf_protobuf_bytes(message->meta[i]->value)};
    }
    return rf_meta_build(pairs, message->n_meta, draft->meta, &draft->lease.meta, err);
}

static int read_register(const Regfast__V1__RegisterRequest *message, struct rf_lease_draft *draft,
                         struct rf_error *err)
{
    struct rf_lease_request *lease = &draft->lease;
    *lease = (struct rf_lease_request){
        .op = RF_LEASE_PUT,
        .instance = message->instance,
        .has_weight = message->weight != 0 || message->draining,
        .weight = message->draining ? 0 : message->weight,
        .ttl_s = message->ttl == 0 ? RF_LEASE_TTL_S_DEFAULT : message->ttl,
        .close_grace_s = message->close_grace,
        .is_unhealthy = message->unhealthy != 0,
        .check_settings = {message->check_interval_ms, message->check_timeout_ms,
                           message->check_fall, message->check_rise},
    };
    if (message->failure.len > 0 &&
        rf_lease_failure_parse(rf_protobuf_bytes(message->failure), &lease->failure, err) < 0) {
        return -EINVAL;
    }
    if (read_text("group", message->group, &draft->group, &lease->group, err) < 0 ||
        read_text("id", message->id, &draft->id, &lease->id, err) < 0 ||
        read_text("addr", message->addr, &draft->addr, &lease->addr, err) < 0 ||
        read_text("check", message->check, &draft->check, &lease->check, err) < 0 ||
        read_text("placement", message->placement, &draft->placement, &lease->placement, err) < 0 ||
        read_text("hash_key", message->hash_key, &draft->hash_key, &lease->hash_key, err) < 0 ||
        read_text("output", message->output, &draft->output, &lease->output, err) < 0) {
        return -EINVAL;
    }
    const bool has_next_weight =
        message->announced_case == REGFAST__V1__REGISTER_REQUEST__ANNOUNCED_NEXT_WEIGHT;
    if (has_next_weight && message->next_weight > RF_REPLICAS_MAX) {
        return rf_error_set(err, -EINVAL, "next_weight %u: expected an integer in 0..%d",
                            message->next_weight, RF_REPLICAS_MAX);
    }
    const int32_t next_weight = has_next_weight ? (int32_t)message->next_weight : RF_NO_NEXT_WEIGHT;
    return read_meta(message, draft, err) < 0
               ? -EINVAL
               : rf_meta_add_next_weight(lease->meta, next_weight, draft->meta, &lease->meta, err);
}

/* A unary call reports "unconfirmed" in its reply. A stream ends with UNAVAILABLE instead. */
static void add_reply(struct rf_rpc *call, const struct rf_lease_request *lease,
                      const struct rf_write_step *step)
{
    Regfast__V1__LeaseResponse response = REGFAST__V1__LEASE_RESPONSE__INIT;
    response.group = rf_protobuf_text(lease->group);
    response.id = rf_protobuf_text(lease->id);
    response.instance = step->instance;
    response.ttl = step->ttl_s;
    response.confirmed = step->code == RF_CODE_OK;
    rf_protobuf_add(call, &response.base);
}

static void encode_unary(struct rf_rpc *call, const struct rf_lease_request *lease,
                         const struct rf_write_step *step)
{
    if (step->code == RF_CODE_OK || step->code == RF_CODE_UNCONFIRMED) {
        add_reply(call, lease, step);
        call->reply.code = step->code;
        call->reply.is_complete = true;
    }
}

static void encode_stream(struct rf_rpc *call, const struct rf_lease_request *lease,
                          const struct rf_write_step *step)
{
    if (step->code == RF_CODE_OK || step->code == RF_CODE_UNCONFIRMED) {
        add_reply(call, lease, step);
    }
}

static void run_register(struct rf_rpc *call, const struct rf_service_context *context,
                         const void *message, bool is_held)
{
    struct rf_lease_draft draft;
    struct rf_error err = {0};
    if (read_register(message, &draft, &err) < 0) {
        rf_rpc_fail_error(call, &err);
        return;
    }
    rf_rpc_run_lease(call, context, &draft.lease, is_held, is_held ? encode_stream : encode_unary);
}

void rf_grpc_register(struct rf_rpc *call, const struct rf_service_context *context,
                      const void *message)
{
    run_register(call, context, message, false);
}

void rf_grpc_hold(struct rf_rpc *call, const struct rf_service_context *context,
                  const void *message)
{
    run_register(call, context, message, true);
}

void rf_grpc_deregister(struct rf_rpc *call, const struct rf_service_context *context,
                        const void *message)
{
    const Regfast__V1__DeregisterRequest *request = message;
    struct rf_lease_request lease = {
        .op = RF_LEASE_DELETE, .instance = request->instance, .has_crashed = request->crashed != 0};
    struct rf_lease_text group, id, addr;
    struct rf_error err = {0};
    if (read_text("group", request->group, &group, &lease.group, &err) < 0 ||
        read_text("id", request->id, &id, &lease.id, &err) < 0 ||
        read_text("addr", request->addr, &addr, &lease.addr, &err) < 0) {
        rf_rpc_fail_error(call, &err);
        return;
    }
    rf_rpc_run_lease(call, context, &lease, false, encode_unary);
}
