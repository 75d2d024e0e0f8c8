/* SPDX-License-Identifier: MIT */
#include "net/api/v1/v1.h"

#include <inttypes.h>

#include "core/base/clock.h"
#include "core/value/meta.h"
#include "net/api/find.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"
#include "net/service/without.h"

extern const struct rf_slice rf_openapi; /* embedded by the build */

/* Leaves the object open. */
static void begin_owner(struct rf_writer *out, const struct rf_member *member)
{
    rf_write_json(out, "{\"id\":", member->id);
    rf_write_json(out, ",\"addr\":", member->addr);
}

static void write_owner(struct rf_writer *out, const struct rf_member *member)
{
    rf_write_comma(out);
    begin_owner(out, member);
    rf_write(out, "}");
}

static void write_meta(struct rf_writer *out, const char *meta)
{
    struct rf_meta_strings strings;
    rf_meta_split(meta, &strings);
    rf_write(out, ",\"meta\":{");
    for (size_t i = 0; i < strings.count; i++) {
        rf_write_json(out, i == 0 ? "" : ",", strings.keys[i]);
        rf_write_json(out, ":", strings.values[i]);
    }
    rf_write(out, "}");
}

static void write_details(struct rf_writer *out, const struct rf_member *member)
{
    char since[RF_TIME_TEXT_SIZE];
    rf_write_json(out, ",\"reason\":", rf_member_reason_name(member->reason));
    rf_write_json(out, ",\"since\":", rf_clock_format(member->since_ms, since));
    if (member->output != NULL) {
        rf_write_json(out, ",\"output\":", member->output);
    }
    rf_write_json(out, ",\"source\":", rf_member_source_name(member->source));
    if (member->source == RF_MEMBER_LEASE) {
        rf_write_format(out, ",\"ttl\":%u,\"instance\":%" PRIu64, member->ttl_s, member->instance);
    }
    write_meta(out, member->meta);
}

/* Leaves the object open. */
static void begin_member(struct rf_writer *out, const struct rf_member *member)
{
    char weight[RF_DECIMAL_SIZE];
    (void)rf_decimal(weight, member->replicas);
    begin_owner(out, member);
    rf_write_json(out, ",\"state\":", rf_member_state_name(member->state));
    rf_write_json(out, ",\"health\":", rf_member_health_name(member->is_unhealthy));
    rf_write(out, rf_member_is_in_ring(member) ? ",\"in_ring\":true" : ",\"in_ring\":false");
    rf_write(out, ",\"weight\":");
    rf_write(out, weight);
    if (member->hash_key != NULL) {
        rf_write_json(out, ",\"hash_key\":", member->hash_key);
    }
    write_details(out, member);
}

static void write_member(struct rf_writer *out, const struct rf_group *group,
                         const struct rf_member *member)
{
    const unsigned ppm = (unsigned)((double)group->shares[member - group->members] * 1e6 + 0.5);
    begin_member(out, member);
    rf_write_format(out, ",\"share\":%u.%06u}", ppm / 1000000, ppm % 1000000);
}

static void write_version(struct rf_writer *out, const struct rf_request *request, uint64_t number,
                          uint64_t digest)
{
    char text[RF_VERSION_TEXT_SIZE];
    const struct rf_version version = {request->context->info->instance, number};
    rf_write_format(out, "\"version\":\"%s\",\"digest\":\"%016" PRIx64 "\"",
                    rf_version_format(version, text), digest);
}

static void write_group_head(struct rf_writer *out, const struct rf_request *request,
                             const struct rf_group *group)
{
    write_version(out, request, group->version, group->digest);
    rf_write_json(out, ",\"placement\":", group->spec_text);
    rf_write(out, group->is_panic ? ",\"panic\":true" : ",\"panic\":false");
}

/* ---- owners ---- */

/* Applies the `without` parameter to a group, which may be NULL. False: there is no reply to write.
 */
static bool exclude(const struct rf_request *request, const struct rf_group *group,
                    struct rf_without *ret_without)
{
    struct rf_error err;
    if (group != NULL &&
        rf_without_init(ret_without, group, rf_request_query(request, "without"), &err) < 0) {
        rf_rpc_fail_error(request->call, &err);
        return false;
    }
    return group != NULL;
}

static const struct rf_member *owner_of(const struct rf_request *request,
                                        const struct rf_without *without, struct rf_slice key)
{
    return rf_without_owner(without, rf_service_hash(request->context, without->group, key));
}

void rf_v1_match(const struct rf_request *request)
{
    struct rf_without without;
    if (exclude(request, rf_api_get_group(request, RF_NEED_OWNER), &without)) {
        struct rf_writer *out = rf_request_reply_json(request);
        begin_owner(out, owner_of(request, &without, rf_request_param(request, "key")));
        rf_write(out, "}\n");
        rf_without_fini(&without);
    }
}

static bool admit_keys(struct rf_rpc *call, const json_t *keys)
{
    if (!json_is_array(keys)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "the body needs 'keys', an array of strings");
        return false;
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (json_string_value(json_array_get(keys, i)) == NULL) {
            rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                        "keys[%zu] is not a string; put it in quotes", i);
            return false;
        }
    }
    return rf_api_admit_keys(call, json_array_size(keys));
}

void rf_v1_match_many(const struct rf_request *request)
{
    json_t *body = rf_request_json(request, JSON_ALLOW_NUL, "{\"keys\":[\"alice\",\"bob\"]}");
    const json_t *keys = json_object_get(body, "keys");
    const struct rf_group *group = NULL;
    if (body != NULL && admit_keys(request->call, keys)) {
        group = rf_api_find(request->call, request->context, rf_request_param(request, "group"),
                            RF_NEED_OWNER);
    }
    struct rf_without without;
    if (exclude(request, group, &without)) {
        request->call->reply.version =
            (struct rf_version){request->context->info->instance, without.group->version};
        struct rf_writer *out = rf_request_reply_json(request);
        rf_write(out, "{\"owners\":[");
        for (size_t i = 0; i < json_array_size(keys); i++) {
            const json_t *key = json_array_get(keys, i);
            write_owner(out, owner_of(request, &without,
                                      rf_slice(json_string_value(key), json_string_length(key))));
        }
        rf_write(out, "]}\n");
        rf_without_fini(&without);
    }
    json_decref(body);
}

void rf_v1_owners(const struct rf_request *request)
{
    uint64_t count = RF_OWNERS_DEFAULT;
    const struct rf_slice n = rf_request_query(request, "n");
    struct rf_slice rest = n;
    (void)rf_scan_number(&rest, 10, &count); /* anything else stays in `rest` */
    if (rest.size > 0 || count < 1 || count > RF_WIRE_OWNERS_MAX) {
        rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT, "n %s: allowed 1..%d",
                    RF_SCAN_QUOTED(n), RF_WIRE_OWNERS_MAX);
        return;
    }
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_OWNER);
    if (group == NULL) {
        return;
    }
    uint16_t slots[RF_WIRE_OWNERS_MAX];
    count = rf_ring_owners(
        group->ring, rf_service_hash(request->context, group, rf_request_param(request, "key")),
        count, slots);
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{\"owners\":[");
    for (size_t i = 0; i < count; i++) {
        write_owner(out, group->by_slot[slots[i]]);
    }
    rf_write(out, "]}\n");
}

void rf_v1_explain(const struct rf_request *request)
{
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_OWNER);
    if (group == NULL) {
        return;
    }
    const uint64_t hash =
        rf_service_hash(request->context, group, rf_request_param(request, "key"));
    uint16_t slots[2];
    const size_t count = rf_ring_owners(group->ring, hash, 2, slots);
    char text[RF_POSITION_TEXT_SIZE];
    rf_placement_format(group->spec.placement, hash, text);
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write_json(out, "{\"placement\":", group->spec_text);
    rf_write_format(out, ",\"hash\":\"%s\",\"position\":%.6f,\"owner\":", text,
                    (double)hash / 0x1p64);
    write_member(out, group, group->by_slot[slots[0]]);
    rf_write(out, ",\"next\":");
    if (count == 2) {
        write_member(out, group, group->by_slot[slots[1]]);
    } else {
        rf_write(out, "null");
    }
    rf_write(out, "}\n");
}

/* ---- lists ---- */

static void write_state(struct rf_writer *out, enum rf_cluster_state state)
{
    rf_write_json(out, ",\"cluster_state\":", rf_cluster_state_name(state));
}

void rf_v1_groups(const struct rf_request *request)
{
    const struct rf_catalog *catalog = request->context->catalog;
    if (!rf_api_get_list(request)) {
        return;
    }
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{");
    write_version(out, request, catalog->version, catalog->digest);
    write_state(out, request->call->reply.state);
    rf_write(out, ",\"groups\":[");
    for (size_t i = 0; i < catalog->groups_count; i++) {
        const struct rf_group *group = catalog->groups[i];
        rf_write_comma(out);
        rf_write_json(out, "{\"name\":", group->name);
        rf_write_format(out, ",\"members\":%zu,\"in_ring\":%zu,\"failed\":%u,\"unhealthy\":%zu,",
                        group->members_count, group->in_ring_count,
                        group->state_counts[RF_MEMBER_FAILED], group->unhealthy_count);
        write_group_head(out, request, group);
        write_state(out, rf_catalog_state(catalog, group));
        rf_write(out, "}");
    }
    rf_write(out, "]}\n");
}

static void write_event(struct rf_writer *out, const struct rf_request *request,
                        const struct rf_update *update)
{
    const struct rf_group *group = update->group;
    rf_write_format(out, "id: %s\ndata: {", update->version);
    write_group_head(out, request, group);
    write_state(out, update->state);
    rf_write_format(out, ",\"snapshot\":%s,\"stale\":%s,\"removed\":[",
                    update->base == 0 ? "true" : "false",
                    rf_mark_of(update->state) == RF_MARK_STALE ? "true" : "false");
    for (size_t i = 0; update->base > 0 && i < group->tombstones_count; i++) {
        if (group->tombstones[i].version > update->base) {
            rf_write_comma(out);
            rf_write_json(out, "", group->tombstones[i].id);
        }
    }
    rf_write(out, "],\"members\":[");
    for (size_t i = 0; i < group->members_count; i++) {
        if (group->changed[i] > update->base) {
            rf_write_comma(out);
            begin_member(out, &group->members[i]);
            rf_write(out, "}");
        }
    }
    rf_write(out, "]}\n\n");
}

static void watch_group(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    struct rf_update update;
    call->method = RF_METHOD_WATCH;
    if (rf_rpc_follow(call, request->context, rf_request_param(request, "group"),
                      rf_request_query(request, "since"), &update)) {
        write_event(rf_rpc_reply_events(request->call), request, &update);
    } else if (!call->reply.is_complete && (!call->is_woken || call->reply.status == 0)) {
        /* A keep-alive, or the start of a stream that waits for its group. */
        rf_write(rf_rpc_reply_events(call), ":\n\n");
    }
}

void rf_v1_group(const struct rf_request *request)
{
    if (request->call->request.method == RF_HTTP_GET &&
        rf_rpc_accepts(request->call, "text/event-stream")) {
        watch_group(request);
        return;
    }
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_MEMBERS);
    if (group == NULL) {
        return;
    }
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write_json(out, "{\"name\":", group->name);
    rf_write(out, ",");
    write_group_head(out, request, group);
    rf_write(out, ",\"members\":[");
    for (size_t i = 0; i < group->members_count; i++) {
        rf_write_comma(out);
        write_member(out, group, &group->members[i]);
    }
    rf_write(out, "]}\n");
}

void rf_v1_member(const struct rf_request *request)
{
    request->call->method = RF_METHOD_MEMBERS;
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_MEMBERS);
    const struct rf_member *member =
        group == NULL ? NULL
                      : rf_api_find_member(request->call, request->context,
                                           rf_request_param(request, "group"),
                                           rf_request_param(request, "id"), &group);
    if (member != NULL) {
        struct rf_writer *out = rf_request_reply_json(request);
        write_member(out, group, member);
        rf_write(out, "\n");
    }
}

void rf_v1_openapi(const struct rf_request *request)
{
    rf_write_bytes(rf_request_reply_json(request), rf_openapi.data, rf_openapi.size);
}
