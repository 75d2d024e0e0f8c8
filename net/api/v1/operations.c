/* SPDX-License-Identifier: MIT */
#include "net/api/v1/handlers.h"

#include <errno.h>
#include <inttypes.h>

#include "core/base/clock.h"
#include "net/api/find.h"
#include "net/base/scan.h"
#include "net/rpc/lease.h"
#include "net/service/status.h"

static void write_time(struct rf_writer *out, const char *before, uint64_t unix_ms)
{
    char text[RF_TIME_TEXT_SIZE];
    rf_write_json(out, before, rf_clock_format(unix_ms, text));
}

static void write_optional(struct rf_writer *out, const char *before, const char *text)
{
    if (text != NULL) {
        rf_write_json(out, before, text);
    }
}

/* ---- drains ---- */

static int read_drain(json_t *body, struct rf_lease_draft *draft, struct rf_error *err)
{
    const char *reason = "";
    int force = 0;
    json_error_t error;
    if (json_unpack_ex(body, &error, 0, "{s?:s, s?:b !}", "reason", &reason, "force", &force) < 0) {
        (void)rf_error_set(err, -EINVAL,
                           "%s; expected optionally the string reason and the boolean force",
                           error.text);
        rf_text_clean(err->text);
        return -EINVAL;
    }
    draft->request.is_forced = force != 0;
    return reason[0] == '\0' ? 0
                             : rf_lease_draft_copy(draft, "reason", rf_slice_text(reason),
                                                   &draft->request.lease.member.output, err);
}

static void encode_result(struct rf_rpc *call, const struct rf_lease_request *request,
                          const struct rf_write_step *step)
{
    struct rf_writer *out =
        rf_rpc_reply(call, step->code == RF_CODE_OK ? 200 : 202, "application/json");
    rf_write_json(out, "{\"group\":", request->lease.member.group);
    rf_write_json(out, ",\"id\":", request->lease.member.id);
    rf_write(out, request->op == RF_LEASE_DRAIN ? ",\"drained\":true" : ",\"drained\":false");
    write_optional(out, ",\"message\":", step->message);
    rf_write(out, "}\n");
}

void rf_v1_drain(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    struct rf_lease_draft draft;
    struct rf_member *member = rf_lease_draft_init(
        &draft, call->request.method == RF_HTTP_DELETE ? RF_LEASE_UNDRAIN : RF_LEASE_DRAIN);
    json_t *body = NULL;
    if (draft.request.op == RF_LEASE_DRAIN && rf_writer_size(&call->request.body) > 0 &&
        (body = rf_request_json(request, JSON_REJECT_DUPLICATES, "{\"reason\":\"new disk\"}")) ==
            NULL) {
        return;
    }
    struct rf_error err = {0};
    if (rf_lease_draft_copy(&draft, "group", rf_request_param(request, "group"), &member->group,
                            &err) < 0 ||
        rf_lease_draft_copy(&draft, "id", rf_request_param(request, "id"), &member->id, &err) < 0 ||
        (body != NULL && read_drain(body, &draft, &err) < 0)) {
        rf_rpc_fail_error(call, &err);
    } else {
        rf_rpc_run_lease(call, request->context, &draft.request, encode_result);
    }
    json_decref(body);
}

static void write_drain(void *out, const struct rf_drain *drain)
{
    rf_write_comma(out);
    rf_write_json(out, "{\"group\":", drain->group);
    rf_write_json(out, ",\"id\":", drain->id);
    write_optional(out, ",\"reason\":", drain->reason);
    write_time(out, ",\"since\":", drain->since_ms);
    rf_write(out, "}");
}

void rf_v1_drains(const struct rf_request *request)
{
    const struct rf_service_context *context = request->context;
    if (!rf_api_admit_list(request->call, context)) {
        return;
    }
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{\"drains\":[");
    rf_visit_readable_drains(context, request->call->token, write_drain, out);
    rf_write(out, "]}\n");
}

/* ---- history ---- */

static void write_summary(struct rf_writer *out, const char *before,
                          const struct rf_member_summary *member)
{
    rf_write(out, before);
    if (member->addr == NULL) {
        rf_write(out, "null");
        return;
    }
    rf_write_json(out, "{\"addr\":", member->addr);
    rf_write_format(out, ",\"state\":\"%s\",\"health\":\"%s\",\"in_ring\":%s,\"weight\":%u",
                    rf_member_state_name(member->state),
                    rf_member_health_name(member->is_unhealthy), member->in_ring ? "true" : "false",
                    member->weight);
    write_optional(out, ",\"hash_key\":", member->hash_key);
    if (member->zone != NULL) {
        rf_write_json(out, ",\"meta\":{\"" RF_ZONE_KEY "\":", member->zone);
        rf_write(out, "}");
    }
    rf_write(out, "}");
}

static void write_change(void *out, const struct rf_change *change)
{
    rf_write_comma(out);
    write_time(out, "{\"time\":", change->at_ms);
    rf_write_json(out, ",\"group\":", change->group);
    write_optional(out, ",\"id\":", change->id);
    rf_write_json(out, ",\"reason\":", change->reason);
    write_optional(out, ",\"output\":", change->output);
    write_summary(out, ",\"before\":", &change->before);
    write_summary(out, ",\"after\":", &change->after);
    write_optional(out, ",\"previous_placement\":", change->ring_before.placement);
    rf_write_format(out, ",\"previous_digest\":\"%016" PRIx64 "\"}", change->ring_before.digest);
}

static void answer_history(const struct rf_request *request, struct rf_history_query query)
{
    uint32_t limit = RF_HISTORY_CHANGES_DEFAULT;
    if (!rf_api_get_count(request, "limit", RF_HISTORY_CHANGES_MAX, &limit)) {
        return;
    }
    query.limit = limit;
    query.id = rf_request_query(request, "id");
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{\"changes\":[");
    const struct rf_history_span span = rf_history_read(
        rf_status_snapshot_history(request->context->info->status), &query, write_change, out);
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    rf_write(out, "],\"gaps\":[");
    for (size_t i = 0; i < rf_history_gaps_count(&span, now_ms); i++) {
        const struct rf_history_gap gap = rf_history_gap_at(&span, i, now_ms);
        rf_write_comma(out);
        write_time(out, "{\"from\":", gap.from_ms);
        write_time(out, ",\"to\":", gap.to_ms);
        rf_write(out, "}");
    }
    write_time(out, "],\"since\":", span.since_ms != 0 ? span.since_ms : now_ms);
    write_time(out, ",\"now\":", now_ms);
    rf_write(out, "}\n");
}

void rf_v1_group_history(const struct rf_request *request)
{
    const struct rf_slice group = rf_request_param(request, "group");
    if (group.size == 0) {
        (void)rf_api_find(request->call, request->context, group, RF_NEED_MEMBERS); /* it fails */
    } else {
        answer_history(request, (struct rf_history_query){.group = group});
    }
}

void rf_v1_history(const struct rf_request *request)
{
    answer_history(request, (struct rf_history_query){.readable = rf_readable_groups(
                                                          request->context, request->call->token)});
}
