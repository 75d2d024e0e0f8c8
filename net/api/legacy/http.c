/* SPDX-License-Identifier: MIT */
#include "net/api/legacy/http.h"

#include "net/api/legacy/find.h"
#include "net/rpc/access.h"
#include "net/rpc/body.h"
#include "net/rpc/wait.h"

static const char content_type[] = "application/json; charset=utf-8";

static void write_service(struct rf_writer *out, const struct rf_member *member)
{
    rf_write_json(out, "{\"id\":", member->id);
    rf_write_json(out, ",\"group\":", member->group);
    rf_write_json(out, ",\"addr\":", member->addr);
    rf_write(out, "}");
}

static void encode_services(struct rf_writer *out, const struct rf_body_view *view)
{
    rf_write(out, "{\"services\":[");
    struct rf_tree_cursor cursor = rf_group_members(view->group, rf_slice_text(""), 0);
    const struct rf_member *member;
    while (!out->has_failed && (member = rf_group_next(&cursor)) != nullptr) {
        if (rf_member_is_in_ring(member)) {
            rf_write_comma(out);
            rf_body_write_member(out, view, member, cursor.value, write_service);
        }
    }
    rf_write(out, "]}");
}

static void encode_members(struct rf_writer *out, const struct rf_body_view *view)
{
    rf_write(out, "{\"code\":0,\"data\":");
    encode_services(out, view);
    rf_write(out, ",\"msg\":\"success\"}");
}

/* NULL: the call waits, or has its error reply, which in the Go registry has status 200. */
static const struct rf_group *find_group(const struct rf_request *request, enum rf_need need)
{
    struct rf_rpc *call = request->call;
    const struct rf_result result =
        rf_service_use(request->context, rf_request_query(request, "group"), need);
    if (result.unbuilt != nullptr) {
        rf_rpc_await_ring(call, request->context);
        return nullptr;
    }
    call->reply.state = result.state;
    call->reply.code = result.code;
    if (result.code != RF_CODE_OK) {
        const bool is_unavailable = result.code == RF_CODE_UNAVAILABLE;
        const int code = is_unavailable ? RF_GRPC_UNAVAILABLE : result.is_ring_empty ? 2 : 1;
        rf_write_format(rf_rpc_reply(call, is_unavailable ? 503 : 200, content_type),
                        "{\"code\":%d,\"msg\":\"%s\"}", code, rf_legacy_message(&result));
    }
    return result.group;
}

void rf_legacy_match(const struct rf_request *request)
{
    const struct rf_group *group = find_group(request, RF_NEED_OWNER);
    if (group != nullptr) {
        struct rf_writer *out = rf_rpc_reply(request->call, 200, content_type);
        rf_write(out, "{\"code\":0,\"data\":{\"service\":");
        write_service(out,
                      rf_service_owner(request->context, group, rf_request_query(request, "key")));
        rf_write(out, "},\"msg\":\"success\"}");
    }
}

void rf_legacy_members(const struct rf_request *request)
{
    static const struct rf_body_format format = {.encode = encode_members};
    const struct rf_group *group = find_group(request, RF_NEED_MEMBERS);
    if (group != nullptr) {
        const struct rf_body_view view = rf_rpc_view(request->call, request->context, group);
        rf_rpc_reply_body(request->call, request->context, content_type, &format, &view);
    }
}

/* ---- Connect ---- */

/* A field that is missing or null is empty, as in protobuf. False: the call has failed. */
static bool get_string(struct rf_rpc *call, const json_t *body, const char *name,
                       struct rf_slice *ret_text)
{
    const json_t *field = json_object_get(body, name);
    if (field != nullptr && !json_is_null(field) && !json_is_string(field)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "'%s' is not a string; put it in quotes", name);
        return false;
    }
    *ret_text =
        rf_slice(json_is_string(field) ? json_string_value(field) : "", json_string_length(field));
    return true;
}

static void answer_connect(const struct rf_request *request, enum rf_need need)
{
    struct rf_rpc *call = request->call;
    json_auto_t *body =
        rf_request_json(request, JSON_ALLOW_NUL, "{\"group\":\"web\",\"key\":\"alice\"}");
    struct rf_slice name;
    struct rf_slice key;
    if (body == nullptr || !get_string(call, body, "group", &name) ||
        !get_string(call, body, "key", &key) ||
        !rf_rpc_authorize(call, request->context, RF_ACCESS_READ, name)) {
        return;
    }
    const struct rf_group *group = rf_legacy_find(call, request->context, name, need);
    if (group != nullptr && need == RF_NEED_OWNER) {
        write_service(rf_rpc_reply(call, 200, "application/json"),
                      rf_service_owner(request->context, group, key));
    } else if (group != nullptr) {
        static const struct rf_body_format format = {.encode = encode_services};
        const struct rf_body_view view = rf_rpc_view(call, request->context, group);
        rf_rpc_reply_body(call, request->context, "application/json", &format, &view);
    }
}

void rf_connect_match(const struct rf_request *request)
{
    answer_connect(request, RF_NEED_OWNER);
}

void rf_connect_members(const struct rf_request *request)
{
    answer_connect(request, RF_NEED_MEMBERS);
}
