/* SPDX-License-Identifier: MIT */
#include "net/api/legacy/http.h"

#include "net/api/find.h"

static const char original_type[] = "application/json; charset=utf-8";

static void write_service(struct rf_writer *out, const struct rf_member *member)
{
    rf_write_json(out, "{\"id\":", member->id);
    rf_write_json(out, ",\"group\":", member->group);
    rf_write_json(out, ",\"addr\":", member->addr);
    rf_write(out, "}");
}

static void write_services(struct rf_writer *out, const struct rf_group *group)
{
    rf_write(out, "{\"services\":[");
    for (size_t i = 0; i < group->members_count; i++) {
        if (rf_member_is_in_ring(&group->members[i])) {
            rf_write_comma(out);
            write_service(out, &group->members[i]);
        }
    }
    rf_write(out, "]}");
}

/* NULL: the reply tells why there is none. */
static const struct rf_group *find_group(const struct rf_query *query, enum rf_want want)
{
    static const int codes[] = {[RF_FOUND_NO_GROUP] = 1,
                                [RF_FOUND_NO_OWNER] = 2,
                                [RF_FOUND_UNAVAILABLE] = RF_GRPC_UNAVAILABLE};
    const struct rf_group *group = NULL;
    const enum rf_found found = rf_find(query->call, query->context, query->group, want, &group);
    if (found != RF_FOUND_IT) {
        const bool is_unavailable = found == RF_FOUND_UNAVAILABLE;
        rf_rpc_count_failure(query->call, is_unavailable ? 503 : 404);
        rf_write_format(rf_rpc_reply(query->call, is_unavailable ? 503 : 200, original_type),
                        "{\"code\":%d,\"msg\":\"%s\"}", codes[found],
                        rf_find_original_text(query->context, found));
    }
    return group;
}

void rf_legacy_match(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_match, 1);
    const struct rf_group *group = find_group(query, RF_WANT_OWNER);
    if (group != NULL) {
        struct rf_writer *out = rf_rpc_reply(query->call, 200, original_type);
        rf_write(out, "{\"code\":0,\"data\":{\"service\":");
        write_service(out, rf_find_owner(query->context, group, query->key));
        rf_write(out, "},\"msg\":\"success\"}");
    }
}

void rf_legacy_members(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_members, 1);
    const struct rf_group *group = find_group(query, RF_WANT_LIST);
    if (group != NULL) {
        struct rf_writer *out = rf_rpc_reply(query->call, 200, original_type);
        rf_write(out, "{\"code\":0,\"data\":");
        write_services(out, group);
        rf_write(out, ",\"msg\":\"success\"}");
    }
}

/* ---- Connect ---- */

/* A field that is missing or null is empty, as in protobuf. False: the call has failed. */
static bool get_string(struct rf_rpc *call, const json_t *body, const char *name,
                       struct rf_slice *ret_text)
{
    const json_t *field = json_object_get(body, name);
    if (field != NULL && !json_is_null(field) && !json_is_string(field)) {
        rf_rpc_fail(call, 400, "'%s' is no string; put it in quotes", name);
        return false;
    }
    *ret_text =
        rf_slice(json_is_string(field) ? json_string_value(field) : "", json_string_length(field));
    return true;
}

static void answer_connect(const struct rf_query *query, enum rf_want want)
{
    struct rf_rpc *call = query->call;
    json_t *body = rf_query_body(query, "{\"group\":\"web\",\"key\":\"alice\"}");
    struct rf_slice name;
    struct rf_slice key;
    if (body != NULL && get_string(call, body, "group", &name) &&
        get_string(call, body, "key", &key)) {
        const struct rf_group *group = rf_find_as_original(call, query->context, name, want);
        if (group != NULL && want == RF_WANT_OWNER) {
            write_service(rf_rpc_reply(call, 200, "application/json"),
                          rf_find_owner(query->context, group, key));
        } else if (group != NULL) {
            write_services(rf_rpc_reply(call, 200, "application/json"), group);
        }
    }
    json_decref(body);
}

void rf_connect_match(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_match, 1);
    answer_connect(query, RF_WANT_OWNER);
}

void rf_connect_members(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_members, 1);
    answer_connect(query, RF_WANT_LIST);
}
