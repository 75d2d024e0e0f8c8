/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/methods.h"

#include <regfast.pb-c.h>

#include "core/base/clock.h"
#include "net/api/find.h"
#include "net/api/marks.h"
#include "net/rpc/access.h"
#include "net/rpc/lease.h"
#include "net/service/status.h"

static ProtobufCBinaryData optional_name(const char *name, struct rf_protobuf_name *space)
{
    return rf_protobuf_name(name != nullptr ? name : "", space);
}

/* ---- marks ---- */

static void encode_result(struct rf_rpc *call, const struct rf_lease_request *,
                          const struct rf_write_step *step)
{
    Regfast__V1__DrainResponse response = REGFAST__V1__DRAIN_RESPONSE__INIT;
    response.confirmed = step->code == RF_CODE_OK;
    rf_protobuf_add(call, &response.base);
}

static void run_mark(struct rf_rpc *call, const struct rf_service_context *context,
                     const Regfast__V1__MarkRequest *message, bool is_lifted)
{
    enum rf_mark_kind kind;
    if (!rf_api_parse_mark_kind(call, rf_protobuf_bytes(message->kind), &kind)) {
        return;
    }
    struct rf_lease_draft draft;
    struct rf_mark *mark = rf_api_draft_mark(&draft, kind, is_lifted);
    draft.request.is_forced = message->force != 0;
    mark->weight = kind == RF_MARK_WEIGHT && !is_lifted ? message->weight : 0;
    if (kind == RF_MARK_PIN) {
        rf_api_draft_pin_key(&draft, rf_protobuf_bytes(message->key));
    }
    struct rf_error err = {};
    if (rf_lease_draft_copy(&draft, "group", rf_protobuf_bytes(message->group), &mark->group,
                            &err) < 0 ||
        (rf_mark_names_member(kind, is_lifted) &&
         rf_lease_draft_copy(&draft, "id", rf_protobuf_bytes(message->id), &mark->id, &err) < 0) ||
        (!is_lifted && message->reason.len > 0 &&
         rf_lease_draft_copy(&draft, "reason", rf_protobuf_bytes(message->reason), &mark->reason,
                             &err) < 0)) {
        rf_rpc_fail_error(call, &err);
        return;
    }
    rf_rpc_run_lease(call, context, &draft.request, encode_result);
}

void rf_grpc_set_mark(struct rf_rpc *call, const struct rf_service_context *context,
                      const void *message)
{
    run_mark(call, context, message, false);
}

void rf_grpc_lift_mark(struct rf_rpc *call, const struct rf_service_context *context,
                       const void *message)
{
    run_mark(call, context, message, true);
}

static void run_drain(struct rf_rpc *call, const struct rf_service_context *context,
                      const Regfast__V1__DrainRequest *message, bool is_lifted)
{
    Regfast__V1__MarkRequest request = REGFAST__V1__MARK_REQUEST__INIT;
    request.kind = rf_protobuf_text(rf_mark_kind_names[RF_MARK_DRAIN]);
    request.group = message->group;
    request.id = message->id;
    request.reason = message->reason;
    request.force = message->force;
    run_mark(call, context, &request, is_lifted);
}

void rf_grpc_drain(struct rf_rpc *call, const struct rf_service_context *context,
                   const void *message)
{
    run_drain(call, context, message, false);
}

void rf_grpc_undrain(struct rf_rpc *call, const struct rf_service_context *context,
                     const void *message)
{
    run_drain(call, context, message, true);
}

static void add_drain(void *call, const struct rf_mark *drain, const char *)
{
    struct rf_protobuf_name group, id, reason;
    Regfast__V1__DrainMark mark = REGFAST__V1__DRAIN_MARK__INIT;
    mark.group = rf_protobuf_name(drain->group, &group);
    mark.id = rf_protobuf_name(drain->id, &id);
    mark.reason = optional_name(drain->reason, &reason);
    mark.since_ms = drain->since_ms;
    Regfast__V1__DrainsResponse part = REGFAST__V1__DRAINS_RESPONSE__INIT;
    part.n_drains = 1;
    part.drains = (Regfast__V1__DrainMark *[]){&mark};
    rf_protobuf_add(call, &part.base);
}

void rf_grpc_drains(struct rf_rpc *call, const struct rf_service_context *context, const void *)
{
    if (rf_api_admit_list(call, context)) {
        const Regfast__V1__DrainsResponse empty = REGFAST__V1__DRAINS_RESPONSE__INIT;
        rf_protobuf_add(call, &empty.base);
        rf_api_visit_marks(call, context,
                           (struct rf_mark_query){.has_kind = true, .kind = RF_MARK_DRAIN},
                           add_drain, call);
    }
}

static void add_mark(void *call, const struct rf_mark *mark, const char *state)
{
    struct rf_protobuf_name group, id, reason, key;
    Regfast__V1__Mark item = REGFAST__V1__MARK__INIT;
    item.kind = rf_protobuf_text(rf_mark_kind_names[mark->kind]);
    item.group = rf_protobuf_name(mark->group, &group);
    item.id = rf_protobuf_name(mark->id, &id);
    item.weight = mark->weight;
    item.position = mark->position;
    item.key = optional_name(mark->key, &key);
    item.reason = optional_name(mark->reason, &reason);
    item.since_ms = mark->since_ms;
    item.state = rf_protobuf_text(state);
    Regfast__V1__MarksResponse part = REGFAST__V1__MARKS_RESPONSE__INIT;
    part.n_marks = 1;
    part.marks = (Regfast__V1__Mark *[]){&item};
    rf_protobuf_add(call, &part.base);
}

void rf_grpc_marks(struct rf_rpc *call, const struct rf_service_context *context,
                   const void *message)
{
    const Regfast__V1__MarksRequest *request = message;
    struct rf_mark_query query = {.group = rf_protobuf_bytes(request->only_group),
                                  .has_kind = request->kind.len > 0};
    if ((query.has_kind &&
         !rf_api_parse_mark_kind(call, rf_protobuf_bytes(request->kind), &query.kind)) ||
        !rf_api_admit_list(call, context)) {
        return;
    }
    const Regfast__V1__MarksResponse empty = REGFAST__V1__MARKS_RESPONSE__INIT;
    rf_protobuf_add(call, &empty.base);
    rf_api_visit_marks(call, context, query, add_mark, call);
}

/* ---- history ---- */

struct summary_message {
    Regfast__V1__Member item;
    struct rf_protobuf_name addr, hash_key;
    Regfast__V1__Member__MetaEntry zone, *meta;
};

static Regfast__V1__Member *fill_summary(struct summary_message *message,
                                         const struct rf_member_summary *member)
{
    if (member->addr == nullptr) {
        return nullptr;
    }
    Regfast__V1__Member *item = &message->item;
    regfast__v1__member__init(item);
    item->addr = rf_protobuf_name(member->addr, &message->addr);
    item->state = rf_protobuf_text(rf_member_state_name(member->state));
    item->health = rf_protobuf_text(rf_member_health_name(member->is_unhealthy));
    item->in_ring = member->in_ring;
    item->weight = member->weight;
    item->hash_key = optional_name(member->hash_key, &message->hash_key);
    regfast__v1__member__meta_entry__init(&message->zone);
    message->zone.key = (char *)RF_ZONE_KEY;
    message->zone.value = (char *)member->zone;
    message->meta = &message->zone;
    item->meta = &message->meta;
    item->n_meta = member->zone != nullptr;
    return item;
}

static void add_change(void *call, const struct rf_change *change)
{
    struct rf_protobuf_name id, reason, output;
    struct summary_message before, after;
    Regfast__V1__Change item = REGFAST__V1__CHANGE__INIT;
    item.time_ms = change->at_ms;
    item.id = optional_name(change->id, &id);
    item.reason = rf_protobuf_name(change->reason, &reason);
    item.output = optional_name(change->output, &output);
    item.before = fill_summary(&before, &change->before);
    item.after = fill_summary(&after, &change->after);
    Regfast__V1__HistoryResponse part = REGFAST__V1__HISTORY_RESPONSE__INIT;
    part.n_changes = 1;
    part.changes = (Regfast__V1__Change *[]){&item};
    rf_protobuf_add(call, &part.base);
}

void rf_grpc_history(struct rf_rpc *call, const struct rf_service_context *context,
                     const void *message)
{
    const Regfast__V1__HistoryRequest *request = message;
    const struct rf_history_query query = {
        .group = rf_protobuf_bytes(request->group),
        .id = rf_protobuf_bytes(request->id),
        .limit = request->limit != 0 ? request->limit : RF_HISTORY_CHANGES_DEFAULT};
    if (query.group.size == 0) {
        (void)rf_api_find(call, context, query.group, RF_NEED_MEMBERS); /* it fails */
        return;
    }
    if (query.limit > RF_HISTORY_CHANGES_MAX) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "limit %zu: allowed 1..%d", query.limit,
                    RF_HISTORY_CHANGES_MAX);
        return;
    }
    const struct rf_history_span span = rf_history_read(
        rf_status_snapshot_history(context->info->status), &query, add_change, call);
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    Regfast__V1__HistoryResponse part = REGFAST__V1__HISTORY_RESPONSE__INIT;
    part.since_ms = span.since_ms != 0 ? span.since_ms : now_ms;
    rf_protobuf_add(call, &part.base);
    for (size_t i = 0; i < rf_history_gaps_count(&span, now_ms); i++) {
        const struct rf_history_gap gap = rf_history_gap_at(&span, i, now_ms);
        Regfast__V1__Gap item = REGFAST__V1__GAP__INIT;
        item.from_ms = gap.from_ms;
        item.to_ms = gap.to_ms;
        regfast__v1__history_response__init(&part);
        part.n_gaps = 1;
        part.gaps = (Regfast__V1__Gap *[]){&item};
        rf_protobuf_add(call, &part.base);
    }
}

/* ---- hot keys ---- */

void rf_grpc_hot_keys(struct rf_rpc *call, const struct rf_service_context *context,
                      const void *message)
{
    const Regfast__V1__HotKeysRequest *request = message;
    struct rf_hot_list list;
    const struct rf_group *group =
        rf_api_find_hot_keys(call, context, rf_protobuf_bytes(request->group), &list);
    if (group == nullptr) {
        return;
    }
    Regfast__V1__HotKeysResponse part = REGFAST__V1__HOT_KEYS_RESPONSE__INIT;
    part.rate = list.rate;
    rf_protobuf_add(call, &part.base);
    part.rate = 0;
    for (const struct rf_hot_key *key = list.keys; key < list.keys + list.count; key++) {
        struct rf_protobuf_name owner;
        Regfast__V1__HotKey item = REGFAST__V1__HOT_KEY__INIT;
        item.hash = rf_protobuf_text(key->hash);
        item.share = key->share;
        item.owner = rf_protobuf_name(key->owner, &owner);
        part.n_keys = 1;
        part.keys = (Regfast__V1__HotKey *[]){&item};
        rf_protobuf_add(call, &part.base);
    }
}
