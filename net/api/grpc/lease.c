/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/methods.h"

#include <errno.h>
#include <regfast.pb-c.h>

#include "core/lease/field.h"
#include "core/value/meta.h"
#include "net/rpc/lease.h"

/* An empty field is absent. */
static int read_text(struct rf_lease_draft *draft, const char *name, ProtobufCBinaryData field,
                     const char **ret_text, struct rf_error *err)
{
    return field.len == 0
               ? 0
               : rf_lease_draft_copy(draft, name, rf_protobuf_bytes(field), ret_text, err);
}

/* Reads the fields that rf_lease_fields describes. */
static int read_plain(const Regfast__V1__RegisterRequest *message, struct rf_lease_draft *draft,
                      struct rf_error *err)
{
    RF_FIELD_EACH(field, rf_lease_fields, RF_FIELD_STATED) {
        const struct rf_field place = rf_message_field(message->base.descriptor, field);
        if (field->type != RF_FIELD_TEXT && field->type != RF_FIELD_ENUM) {
            rf_field_set_number(field, &draft->request.lease, rf_field_number(&place, message));
            continue;
        }
        ProtobufCBinaryData text;
        memcpy(&text, (const char *)message + place.offset, sizeof(text));
        if (text.len > 0 && rf_lease_draft_set(draft, field, rf_protobuf_bytes(text), err) < 0) {
            return -EINVAL;
        }
    }
    return 0;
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
    return rf_meta_build(pairs, message->n_meta, draft->meta, &draft->request.lease.member.meta,
                         err);
}

static int read_register(const Regfast__V1__RegisterRequest *message, struct rf_lease_draft *draft,
                         struct rf_error *err)
{
    struct rf_member *member = rf_lease_draft_init(draft, RF_LEASE_PUT);
    if (read_text(draft, "group", message->group, &member->group, err) < 0 ||
        read_text(draft, "id", message->id, &member->id, err) < 0 ||
        read_plain(message, draft, err) < 0) {
        return -EINVAL;
    }
    member->has_weight = message->weight != 0 || message->draining;
    member->weight = message->draining ? 0 : message->weight;
    member->ttl_s = message->ttl == 0 ? RF_LEASE_TTL_S_DEFAULT : message->ttl;
    member->is_unhealthy = message->unhealthy != 0;
    draft->request.sequence = message->sequence;
    draft->request.is_held = message->hold != 0;
    draft->request.holds_unconfirmed = message->hold_unconfirmed != 0;
    const bool has_next_weight =
        message->announced_case == REGFAST__V1__REGISTER_REQUEST__ANNOUNCED_NEXT_WEIGHT;
    if (has_next_weight && message->next_weight > RF_REPLICAS_MAX) {
        return rf_error_set(err, -EINVAL, "next_weight %u: expected an integer in 0..%d",
                            message->next_weight, RF_REPLICAS_MAX);
    }
    const int32_t next_weight = has_next_weight ? (int32_t)message->next_weight : RF_NO_NEXT_WEIGHT;
    return read_meta(message, draft, err) < 0
               ? -EINVAL
               : rf_meta_add_next_weight(member->meta, next_weight, draft->meta, &member->meta,
                                         err);
}

static void add_reply(struct rf_rpc *call, const struct rf_lease_request *request,
                      const struct rf_write_step *step)
{
    Regfast__V1__LeaseResponse response = REGFAST__V1__LEASE_RESPONSE__INIT;
    response.group = rf_protobuf_text(request->lease.member.group);
    response.id = rf_protobuf_text(request->lease.member.id);
    response.instance = step->instance;
    response.ttl = step->ttl_s;
    response.confirmed = step->code == RF_CODE_OK;
    if (response.confirmed && step->message != nullptr) {
        response.advice = rf_protobuf_text(step->message);
    }
    rf_protobuf_add(call, &response.base);
}

void rf_grpc_register(struct rf_rpc *call, const struct rf_service_context *context,
                      const void *message)
{
    struct rf_lease_draft draft;
    struct rf_error err = {};
    if (read_register(message, &draft, &err) < 0) {
        rf_rpc_fail_error(call, &err);
        return;
    }
    rf_rpc_run_lease(call, context, &draft.request, add_reply);
}

void rf_grpc_deregister(struct rf_rpc *call, const struct rf_service_context *context,
                        const void *message)
{
    const Regfast__V1__DeregisterRequest *request = message;
    struct rf_lease_draft draft;
    struct rf_member *member = rf_lease_draft_init(&draft, RF_LEASE_DELETE);
    member->instance = request->instance;
    draft.request.has_crashed = request->crashed != 0;
    struct rf_error err = {};
    if (read_text(&draft, "group", request->group, &member->group, &err) < 0 ||
        read_text(&draft, "id", request->id, &member->id, &err) < 0 ||
        read_text(&draft, "addr", request->addr, &member->addr, &err) < 0) {
        rf_rpc_fail_error(call, &err);
        return;
    }
    rf_rpc_run_lease(call, context, &draft.request, add_reply);
}
