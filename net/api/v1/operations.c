/* SPDX-License-Identifier: MIT */
#include "net/api/v1/handlers.h"

#include <errno.h>
#include <inttypes.h>

#include "core/base/clock.h"
#include "net/api/find.h"
#include "net/api/marks.h"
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
    if (text != nullptr) {
        rf_write_json(out, before, text);
    }
}

/* ---- marks ---- */

/* The field that a kind requires beside the optional reason and force, and an example. */
static const struct {
    const char *field;
    const char *example;
} bodies[RF_MARK_KINDS_COUNT] = {
    [RF_MARK_DRAIN] = {nullptr, "{\"reason\":\"new disk\"}"},
    [RF_MARK_WEIGHT] = {"weight", "{\"weight\":500}"},
    [RF_MARK_PIN] = {"id", "{\"id\":\"web-1\"}"},
    [RF_MARK_REBALANCING_OFF] = {nullptr, "{\"reason\":\"cold caches\"}"},
};

/* Reads the required field, and removes it from `body`. */
static int take_required(json_t *body, struct rf_lease_draft *draft, struct rf_error *err)
{
    struct rf_mark *mark = &draft->request.mark;
    const enum rf_mark_kind kind = mark->kind;
    const json_t *value = json_object_get(body, bodies[kind].field);
    const json_int_t number = json_integer_value(value);
    int code = 0;
    if (kind == RF_MARK_WEIGHT && json_is_integer(value) && number >= 0 && number <= UINT32_MAX) {
        mark->weight = (uint32_t)number;
    } else if (kind == RF_MARK_PIN && json_is_string(value)) {
        code = rf_lease_draft_copy(draft, "id", rf_slice_text(json_string_value(value)), &mark->id,
                                   err);
    } else {
        code = rf_error_set(err, -EINVAL, "%s is missing or invalid; expected a body such as %s",
                            bodies[kind].field, bodies[kind].example);
    }
    (void)json_object_del(body, bodies[kind].field); /* fails only if it is missing */
    return code;
}

static int read_mark(json_t *body, struct rf_lease_draft *draft, struct rf_error *err)
{
    if (bodies[draft->request.mark.kind].field != nullptr && take_required(body, draft, err) < 0) {
        return -EINVAL;
    }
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
                                                   &draft->request.mark.reason, err);
}

static int read_path(const struct rf_request *request, struct rf_lease_draft *draft,
                     struct rf_error *err)
{
    struct rf_mark *mark = &draft->request.mark;
    const enum rf_mark_kind kind = mark->kind;
    if (rf_lease_draft_copy(draft, "group", rf_request_param(request, "group"), &mark->group, err) <
        0) {
        return -EINVAL;
    }
    if (kind == RF_MARK_DRAIN || kind == RF_MARK_WEIGHT) {
        return rf_lease_draft_copy(draft, "id", rf_request_param(request, "id"), &mark->id, err);
    }
    if (kind == RF_MARK_PIN) {
        rf_api_draft_pin_key(draft, rf_request_param(request, "key"));
    }
    return 0;
}

/* Writes what a mark is about and what it says, after the opening brace. */
static void write_mark_fields(struct rf_writer *out, const struct rf_mark *mark)
{
    rf_write_json(out, "{\"group\":", mark->group);
    if (mark->id[0] != '\0') {
        rf_write_json(out, ",\"id\":", mark->id);
    }
    if (mark->weight != 0) {
        rf_write_format(out, ",\"weight\":%u", mark->weight);
    }
    if (mark->kind == RF_MARK_PIN) {
        rf_write_format(out, ",\"position\":\"%016" PRIx64 "\"", mark->position);
    }
}

static void encode_result(struct rf_rpc *call, const struct rf_lease_request *request,
                          const struct rf_write_step *step)
{
    const struct rf_mark *mark = &request->mark;
    struct rf_writer *out =
        rf_rpc_reply(call, step->code == RF_CODE_OK ? 200 : 202, "application/json");
    write_mark_fields(out, mark);
    rf_write_format(out, ",\"%s\":%s", mark->kind == RF_MARK_DRAIN ? "drained" : "marked",
                    mark->is_lifted ? "false" : "true");
    write_optional(out, ",\"message\":", step->message);
    rf_write(out, "}\n");
}

static void change_mark(const struct rf_request *request, enum rf_mark_kind kind)
{
    struct rf_rpc *call = request->call;
    const bool is_lifted = call->request.method == RF_HTTP_DELETE;
    struct rf_lease_draft draft;
    (void)rf_api_draft_mark(&draft, kind, is_lifted);
    json_auto_t *body = nullptr;
    if (!is_lifted && (bodies[kind].field != nullptr || rf_writer_size(&call->request.body) > 0) &&
        (body = rf_request_json(request, JSON_REJECT_DUPLICATES, bodies[kind].example)) ==
            nullptr) {
        return;
    }
    struct rf_error err = {};
    if (read_path(request, &draft, &err) < 0 ||
        (body != nullptr && read_mark(body, &draft, &err) < 0)) {
        rf_rpc_fail_error(call, &err);
    } else {
        rf_rpc_run_lease(call, request->context, &draft.request, encode_result);
    }
}

void rf_v1_drain(const struct rf_request *request)
{
    change_mark(request, RF_MARK_DRAIN);
}

void rf_v1_weight(const struct rf_request *request)
{
    change_mark(request, RF_MARK_WEIGHT);
}

void rf_v1_pin(const struct rf_request *request)
{
    change_mark(request, RF_MARK_PIN);
}

void rf_v1_rebalancing_off(const struct rf_request *request)
{
    change_mark(request, RF_MARK_REBALANCING_OFF);
}

/* Leaves the object open. */
static void begin_listed_mark(struct rf_writer *out, const struct rf_mark *mark)
{
    rf_write_comma(out);
    write_mark_fields(out, mark);
    write_optional(out, ",\"key\":", mark->key);
    write_optional(out, ",\"reason\":", mark->reason);
    write_time(out, ",\"since\":", mark->since_ms);
}

static void write_drain(void *out, const struct rf_mark *mark, const char *)
{
    begin_listed_mark(out, mark);
    rf_write(out, "}");
}

void rf_v1_drains(const struct rf_request *request)
{
    if (!rf_api_admit_list(request->call, request->context)) {
        return;
    }
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{\"drains\":[");
    rf_api_visit_marks(request->call, request->context,
                       (struct rf_mark_query){.has_kind = true, .kind = RF_MARK_DRAIN}, write_drain,
                       out);
    rf_write(out, "]}\n");
}

static void write_mark(void *out, const struct rf_mark *mark, const char *state)
{
    begin_listed_mark(out, mark);
    rf_write_format(out, ",\"kind\":\"%s\",\"state\":\"%s\"}", rf_mark_kind_names[mark->kind],
                    state);
}

void rf_v1_marks(const struct rf_request *request)
{
    struct rf_mark_query query = {.group = rf_request_query(request, "group"),
                                  .has_kind = rf_request_has_query(request, "kind")};
    if ((query.has_kind &&
         !rf_api_parse_mark_kind(request->call, rf_request_query(request, "kind"), &query.kind)) ||
        !rf_api_admit_list(request->call, request->context)) {
        return;
    }
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{\"marks\":[");
    rf_api_visit_marks(request->call, request->context, query, write_mark, out);
    rf_write(out, "]}\n");
}

/* ---- history ---- */

static void write_summary(struct rf_writer *out, const char *before,
                          const struct rf_member_summary *member)
{
    rf_write(out, before);
    if (member->addr == nullptr) {
        rf_write(out, "null");
        return;
    }
    rf_write_json(out, "{\"addr\":", member->addr);
    rf_write_format(out, ",\"state\":\"%s\",\"health\":\"%s\",\"in_ring\":%s,\"weight\":%u",
                    rf_member_state_name(member->state),
                    rf_member_health_name(member->is_unhealthy), member->in_ring ? "true" : "false",
                    member->weight);
    write_optional(out, ",\"hash_key\":", member->hash_key);
    write_optional(out, ",\"disabled_points\":", member->disabled_points);
    rf_v1_write_pins(out, member->pins);
    if (member->zone != nullptr) {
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
