/* SPDX-License-Identifier: MIT */
#include "net/api/v1/handlers.h"

#include <errno.h>
#include <inttypes.h>

#include "core/balance/load.h"
#include "core/base/clock.h"
#include "core/encoding/digits.h"
#include "core/value/meta.h"
#include "net/api/assets.h"
#include "net/api/find.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"
#include "net/service/member_list.h"
#include "net/service/without.h"
#include "net/service/work.h"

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

/* A time is written as text, under its name without "_ms". */
static void write_field(struct rf_writer *out, const struct rf_member *member,
                        const struct rf_field *field)
{
    char text[RF_TIME_TEXT_SIZE];
    rf_write(out, ",\"");
    rf_write_bytes(out, field->name, strlen(field->name) - (field->type == RF_FIELD_TIME ? 3 : 0));
    if (field->type == RF_FIELD_TIME) {
        rf_write_json(out, "\":", rf_clock_format(rf_field_number(field, member), text));
    } else if (field->type == RF_FIELD_TEXT || field->type == RF_FIELD_ENUM) {
        rf_write_json(out, "\":", rf_field_text(field, member));
    } else {
        rf_write_format(out, "\":%" PRIu64, rf_field_number(field, member));
    }
}

void rf_v1_write_pins(struct rf_writer *out, const char *pins)
{
    const size_t count = rf_pins_count(pins);
    for (size_t i = 0; i < count; i++) {
        rf_write_format(out, "%s\"%016" PRIx64 "\"%s", i == 0 ? ",\"pins\":[" : ",",
                        rf_pins_at(pins, i), i + 1 == count ? "]" : "");
    }
}

/* Leaves the object open. */
static void begin_member(struct rf_writer *out, const struct rf_member *member)
{
    char weight[RF_DECIMAL_SIZE];
    (void)rf_decimal(weight, member->weight);
    begin_owner(out, member);
    rf_write_json(out, ",\"state\":", rf_member_state_name(member->state));
    rf_write_json(out, ",\"health\":", rf_member_health_name(member->is_unhealthy));
    rf_write(out, rf_member_is_in_ring(member) ? ",\"in_ring\":true" : ",\"in_ring\":false");
    rf_write(out, ",\"weight\":");
    rf_write(out, weight);
    const int32_t next_weight = rf_member_next_weight(member);
    if (next_weight != RF_NO_NEXT_WEIGHT) {
        rf_write_format(out, ",\"next_weight\":%d", next_weight);
    }
    RF_FIELD_EACH(field, rf_member_fields, RF_FIELD_LISTED) {
        if (rf_member_shows(member, field)) {
            write_field(out, member, field);
        }
    }
    rf_v1_write_pins(out, member->pins);
    const char *problem = rf_handover_problem_name(rf_member_handover_problem(member));
    if (problem != nullptr) {
        rf_write_json(out, ",\"handover_problem\":", problem);
    }
    write_meta(out, member->meta);
}

static void write_share(struct rf_writer *out, const struct rf_group *group,
                        const struct rf_member *member)
{
    if (rf_api_has_shares(group)) {
        const unsigned ppm = (unsigned)((double)rf_group_share(group, member) * 1e6 + 0.5);
        char digits[RF_DECIMAL_SIZE];
        (void)rf_decimal(digits, 1000000 + ppm); /* the first digit keeps the zeros after it */
        rf_write(out, ppm < 1000000 ? ",\"share\":0." : ",\"share\":1.");
        rf_write(out, digits + 1);
    }
}

static void write_member(struct rf_writer *out, const struct rf_group *group,
                         const struct rf_member *member)
{
    begin_member(out, member);
    write_share(out, group, member);
    rf_write(out, "}");
}

static void write_version(struct rf_writer *out, const struct rf_body_view *view, uint64_t number,
                          uint64_t digest)
{
    char text[RF_VERSION_TEXT_SIZE];
    const struct rf_version version = {view->instance, number};
    rf_write_format(out, "\"version\":\"%s\",\"digest\":\"%016" PRIx64 "\"",
                    rf_version_format(version, text), digest);
}

static void write_token(struct rf_writer *out, const struct rf_group *group)
{
    if (group->fencing_token != 0) {
        char token[RF_DECIMAL_SIZE];
        (void)rf_decimal(token, group->fencing_token);
        rf_write(out, ",\"fencing_token\":");
        rf_write(out, token);
    }
}

static void end_reply(struct rf_writer *out, const struct rf_group *group)
{
    write_token(out, group);
    rf_write(out, "}\n");
}

/* Owners that a group would have without some member are covered by no token. */
static void end_owners(const struct rf_request *request, struct rf_writer *out,
                       const struct rf_group *group)
{
    if (group->fencing_token != 0 && rf_request_query(request, "without").size == 0) {
        write_token(out, group);
    }
    rf_write(out, "}\n");
}

static void write_group_head(struct rf_writer *out, const struct rf_body_view *view,
                             const struct rf_group *group)
{
    write_version(out, view, group->version, group->digest);
    write_token(out, group);
    rf_write_json(out, ",\"placement\":", group->spec_text);
    rf_write(out, group->is_panic ? ",\"panic\":true" : ",\"panic\":false");
}

/* ---- owners ---- */

/* With `without`, the group's own ring may not be needed. */
static enum rf_need need_of(const struct rf_request *request)
{
    return rf_request_query(request, "without").size > 0 ? RF_NEED_IN_RING : RF_NEED_OWNER;
}

/* Applies the `without` parameter to a group, which may be NULL. False: there is no reply to write.
 */
static bool exclude(const struct rf_request *request, const struct rf_group *group,
                    struct rf_without *ret_without)
{
    const struct rf_slice id = rf_request_query(request, "without");
    *ret_without = (struct rf_without){.group = group};
    if (group == nullptr || id.size == 0) {
        return group != nullptr;
    }
    struct rf_rpc *call = request->call;
    struct rf_error err;
    const int code =
        rf_without_init(ret_without, request->context, rf_request_param(request, "group"), id,
                        call->request.started_ns, &call->ring.version_min, &err);
    if (code == -EAGAIN) {
        rf_rpc_await_ring(call, request->context);
    } else if (code < 0) {
        rf_rpc_fail_error(call, &err);
    } else {
        rf_api_set_version(call, ret_without->group);
    }
    return code == 0;
}

static const struct rf_member *owner_of(const struct rf_request *request,
                                        const struct rf_without *without, struct rf_slice key)
{
    const uint64_t hash = rf_service_hash(request->context, without->group, key);
    return rf_group_slot(without->group, rf_without_slot(without, hash, &request->call->work));
}

/* Reads the parameter `next_owner`. False: the call has failed. */
static bool read_next_owner(const struct rf_request *request, bool *ret_is_wanted)
{
    if (!rf_api_get_flag(request, "next_owner", "true", ret_is_wanted)) {
        return false;
    }
    if (*ret_is_wanted && rf_request_query(request, "without").size > 0) {
        rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT,
                    "next_owner and without cannot be combined; send two requests");
        return false;
    }
    return true;
}

/* `owner` is NULL if the next ring is empty. */
static void write_next_owner(struct rf_writer *out, const struct rf_member *owner)
{
    if (owner == nullptr) {
        rf_write(out, "null");
        return;
    }
    begin_owner(out, owner);
    rf_write(out, "}");
}

/* A lookup that has a zone, or may be spread. */
static void match_with(const struct rf_request *request, const struct rf_match_options *options)
{
    struct rf_rpc *call = request->call;
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_OWNER);
    const struct rf_slice key = rf_request_param(request, "key");
    struct rf_choice choice;
    if (group == nullptr ||
        !rf_api_choose(call, request->context, group, rf_service_hash(request->context, group, key),
                       options, &choice)) {
        return;
    }
    if (options->spread) { /* the answer does not follow from the group's version */
        call->reply.version = (struct rf_version){};
        call->reply.is_cached = false;
        rf_rpc_set_reply_header(call, "Cache-Control", "no-store");
    }
    struct rf_writer *out = rf_request_reply_json(request);
    begin_owner(out, rf_group_slot(group, choice.slot));
    rf_write_json(out, ",\"zone\":", choice.zone);
    rf_write(out, choice.is_owner ? ",\"is_owner\":true}\n" : ",\"is_owner\":false}\n");
}

void rf_v1_match(const struct rf_request *request)
{
    struct rf_without without;
    const struct rf_group *next = nullptr;
    struct rf_match_options options = {};
    bool wants_next = false;
    if (request->query.size > 0 &&
        !(read_next_owner(request, &wants_next) &&
          rf_api_get_options(request, wants_next || rf_request_query(request, "without").size > 0,
                             &options))) {
        return;
    }
    if (!rf_match_options_are_plain(&options)) {
        match_with(request, &options);
    } else if (exclude(request, rf_api_get_group(request, need_of(request)), &without) &&
               (!wants_next ||
                rf_api_find_next(request->call, request->context, without.group, &next))) {
        const struct rf_slice key = rf_request_param(request, "key");
        struct rf_writer *out = rf_request_reply_json(request);
        begin_owner(out, owner_of(request, &without, key));
        if (wants_next) {
            rf_write(out, ",\"next_owner\":");
            write_next_owner(out, next != nullptr ? rf_service_next_owner(next, key) : nullptr);
        }
        end_owners(request, out, without.group);
    }
}

static bool admit_keys(struct rf_rpc *call, const json_t *keys)
{
    if (!json_is_array(keys)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT, "the body needs 'keys', an array of strings");
        return false;
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (json_string_value(json_array_get(keys, i)) == nullptr) {
            rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                        "keys[%zu] is not a string; put it in quotes", i);
            return false;
        }
    }
    return rf_api_admit_keys(call, json_array_size(keys));
}

static struct rf_slice key_at(const json_t *keys, size_t index)
{
    const json_t *key = json_array_get(keys, index);
    return rf_slice(json_string_value(key), json_string_length(key));
}

void rf_v1_match_many(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    json_auto_t *body = rf_request_json(request, JSON_ALLOW_NUL, "{\"keys\":[\"alice\",\"bob\"]}");
    const json_t *keys = json_object_get(body, "keys");
    bool wants_next = false;
    bool is_simulated = false;
    if (body == nullptr || !admit_keys(call, keys) ||
        !rf_api_get_flag(request, "simulate", "true", &is_simulated) ||
        !read_next_owner(request, &wants_next)) {
        return;
    }
    const struct rf_group *group =
        rf_api_find(call, request->context, rf_request_param(request, "group"), need_of(request));
    const struct rf_group *next = nullptr;
    struct rf_without without;
    if (!exclude(request, group, &without) ||
        (wants_next && !rf_api_find_next(call, request->context, group, &next))) {
        return;
    }
    struct rf_slice texts[RF_WIRE_KEYS_MAX];
    for (size_t i = 0; i < json_array_size(keys); i++) {
        texts[i] = key_at(keys, i);
    }
    const struct rf_batch *batches =
        rf_api_match_keys(call, &without, next, texts, json_array_size(keys));
    if (batches == nullptr) {
        return;
    }
    if (!is_simulated) {
        rf_api_count_keys(request->context, without.group, texts, json_array_size(keys));
    }
    call->reply.version =
        (struct rf_version){request->context->info->instance, without.group->version};
    rf_api_set_version(call, next != nullptr ? next : without.group);
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{\"owners\":[");
    for (size_t i = 0; i < json_array_size(keys); i++) {
        write_owner(out, rf_group_slot(without.group, batches[0].slots[i]));
    }
    rf_write(out, wants_next ? "],\"next_owners\":[" : "");
    for (size_t i = 0; wants_next && i < json_array_size(keys); i++) {
        rf_write_comma(out);
        write_next_owner(out, next != nullptr ? rf_group_slot(next, batches[1].slots[i]) : nullptr);
    }
    rf_write(out, "]");
    end_owners(request, out, without.group);
}

void rf_v1_owners(const struct rf_request *request)
{
    uint32_t wanted = RF_OWNERS_DEFAULT;
    bool is_across;
    if (!rf_api_get_count(request, "n", RF_WIRE_OWNERS_MAX, &wanted) ||
        !rf_api_get_flag(request, "across", "zones", &is_across) ||
        (wanted > RF_LIGHT_OWNERS_MAX && rf_rpc_defer(request->call, request->context))) {
        return;
    }
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_OWNER);
    uint16_t slots[RF_WIRE_OWNERS_MAX];
    const size_t count = group == nullptr ? 0
                                          : rf_api_owners(request->call, request->context, group,
                                                          rf_request_param(request, "key"), wanted,
                                                          is_across, slots);
    if (count == 0) {
        return;
    }
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write(out, "{\"owners\":[");
    for (size_t i = 0; i < count; i++) {
        write_owner(out, rf_group_slot(group, slots[i]));
    }
    rf_write(out, "]");
    end_reply(out, group);
}

void rf_v1_hot_keys(const struct rf_request *request)
{
    /* Comparing a key with the list is a cheap way to test guesses, so a reader may not. */
    const bool has_key = rf_request_has_query(request, "key");
    if (has_key && !rf_rpc_authorize(request->call, request->context, RF_ACCESS_MONITOR,
                                     (struct rf_slice){})) {
        return;
    }
    struct rf_hot_list list;
    const struct rf_group *group = rf_api_find_hot_keys(request->call, request->context,
                                                        rf_request_param(request, "group"), &list);
    if (group == nullptr) {
        return;
    }
    const struct rf_slice wanted = rf_request_query(request, "key");
    const uint64_t position = rf_placement_spec_hash(group->spec, wanted.data, wanted.size);
    rf_rpc_set_reply_header(request->call, "Cache-Control", "no-store");
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write_json(out, "{\"registry\":", request->context->info->node_id);
    rf_write_format(out, ",\"rate\":%.2f,\"keys\":[", list.rate);
    for (const struct rf_hot_key *key = list.keys; key < list.keys + list.count; key++) {
        rf_write_comma(out);
        rf_write_format(out, "{\"hash\":\"%s\",\"share\":%.6f", key->hash, key->share);
        rf_write_json(out, ",\"owner\":", key->owner);
        if (list.has_texts) {
            rf_write_json(out, ",\"key\":", key->text);
        }
        rf_write(out, has_key && key->position == position ? ",\"matches\":true}" : "}");
    }
    rf_write(out, "]}\n");
}

void rf_v1_explain(const struct rf_request *request)
{
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_OWNER);
    if (group != nullptr && !rf_ring_has_shares(group->ring)) {
        group = rf_api_with_shares(request->call, request->context, group, true);
    }
    if (group == nullptr) {
        return;
    }
    const uint64_t hash =
        rf_service_hash(request->context, group, rf_request_param(request, "key"));
    uint16_t slots[2];
    const size_t count = rf_ring_owners_counted(group->ring, hash, 2, slots, &request->call->work);
    char text[RF_POSITION_TEXT_SIZE];
    rf_placement_format(group->spec.placement, hash, text);
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write_json(out, "{\"placement\":", group->spec_text);
    rf_write_format(out, ",\"hash\":\"%s\",\"position\":%.6f,\"owner\":", text,
                    (double)hash / 0x1p64);
    write_member(out, group, rf_group_slot(group, slots[0]));
    rf_write(out, ",\"next\":");
    if (count == 2) {
        write_member(out, group, rf_group_slot(group, slots[1]));
    } else {
        rf_write(out, "null");
    }
    end_reply(out, group);
}

/* ---- lists ---- */

static void write_state(struct rf_writer *out, enum rf_cluster_state state)
{
    rf_write_json(out, ",\"cluster_state\":", rf_cluster_state_name(state));
}

static void write_handover_problems(struct rf_writer *out, const struct rf_group *group)
{
    for (int problem = 0; problem < RF_HANDOVER_PROBLEMS_COUNT; problem++) {
        const uint32_t count = group->handover_problem_counts[problem];
        if (count > 0) {
            rf_write_format(out, ",\"%s\":%u", rf_handover_problem_name(problem), count);
        }
    }
}

static void encode_groups(struct rf_writer *out, const struct rf_body_view *view)
{
    const struct rf_catalog *catalog = view->catalog;
    rf_write(out, "{");
    write_version(out, view, catalog->version, catalog->digest);
    write_state(out, view->state);
    rf_write(out, ",\"groups\":[");
    struct rf_group_list list = rf_group_list(catalog, view->readable, rf_slice_text(""));
    const struct rf_group *group;
    while (!out->has_failed && (group = rf_group_list_next(&list)) != nullptr) {
        if (rf_member_filter_is_set(&view->filter) && !rf_group_has_match(group, &view->filter)) {
            continue;
        }
        rf_write_comma(out);
        rf_write_json(out, "{\"name\":", group->name);
        rf_write_format(out, ",\"members\":%zu,\"in_ring\":%zu,\"failed\":%u,\"unhealthy\":%zu,",
                        group->members_count, group->in_ring_count,
                        group->state_counts[RF_MEMBER_FAILED], group->unhealthy_count);
        write_group_head(out, view, group);
        write_state(out, rf_catalog_state(catalog, group));
        write_handover_problems(out, group);
        rf_write(out, "}");
    }
    rf_write(out, "]}\n");
}

/* A stall changes the state of each group without a new version. */
static uint64_t is_stalled(const struct rf_body_view *view)
{
    return rf_catalog_is_stalled(view->catalog);
}

void rf_v1_groups(const struct rf_request *request)
{
    static const struct rf_body_format format = {.encode = encode_groups, .variant = is_stalled};
    char meta[RF_META_TEXT_SIZE];
    struct rf_member_filter filter;
    if (rf_api_get_filter(request, meta, &filter) && rf_api_get_list(request)) {
        struct rf_body_view view = rf_api_list_view(request);
        view.filter = filter;
        rf_rpc_reply_body(request->call, request->context, "application/json", &format, &view);
    }
}

static void encode_update(struct rf_writer *out, const struct rf_body_view *view)
{
    const struct rf_group *group = view->group;
    rf_write(out, "{");
    write_group_head(out, view, group);
    write_state(out, view->state);
    rf_write_format(out, ",\"snapshot\":%s,\"stale\":%s,\"removed\":[",
                    view->base == 0 ? "true" : "false",
                    rf_reply_mark_of(view->state) == RF_REPLY_MARK_STALE ? "true" : "false");
    for (size_t i = 0; view->base > 0 && i < group->tombstones_count; i++) {
        if (group->tombstones[i].version > view->base) {
            rf_write_comma(out);
            rf_write_json(out, "", group->tombstones[i].id);
        }
    }
    rf_write(out, "],\"members\":[");
    struct rf_tree_cursor cursor = rf_group_members(group, rf_slice_text(""), view->base);
    const struct rf_member *member;
    while (!out->has_failed && (member = rf_group_next(&cursor)) != nullptr) {
        rf_write_comma(out);
        rf_body_write_member(out, view, member, cursor.value, begin_member);
        rf_write(out, "}");
    }
    rf_write(out, "]}\n");
}

static void encode_event(struct rf_writer *out, const struct rf_body_view *view)
{
    char text[RF_VERSION_TEXT_SIZE];
    const struct rf_version version = {view->instance, view->group->version};
    rf_write_format(out, "id: %s\ndata: ", rf_version_format(version, text));
    encode_update(out, view);
    rf_write(out, "\n");
}

static void watch_group(const struct rf_request *request)
{
    static const struct rf_body_format format = {.encode = encode_event};
    struct rf_rpc *call = request->call;
    call->method = RF_METHOD_WATCH;
    if (rf_rpc_follow(call, request->context, rf_request_param(request, "group"),
                      rf_request_query(request, "since"), &format) != nullptr) {
        (void)rf_rpc_reply_events(call);
    } else if (rf_rpc_needs_heartbeat(call) ||
               (call->reply.status == 0 && !rf_rpc_awaits_body(call))) {
        /* A keep-alive, or the start of a stream that waits for its group. */
        rf_write(rf_rpc_reply_events(call), ":\n\n");
    }
}

static void encode_group(struct rf_writer *out, const struct rf_body_view *view)
{
    const struct rf_group *group = view->group;
    rf_write_json(out, "{\"name\":", group->name);
    rf_write(out, ",");
    write_group_head(out, view, group);
    const double mean_load = rf_group_load_mean(group);
    if (mean_load > 0) {
        rf_write_format(out, ",\"mean_load\":%.6g", mean_load);
    }
    struct rf_member_list list;
    rf_member_list_init(&list, group, &view->filter);
    rf_write_format(out, ",\"omitted\":{\"failed\":%zu,\"left\":%zu},\"members\":[",
                    list.failed.omitted_count, list.left.omitted_count);
    const struct rf_member *member;
    while (!out->has_failed && (member = rf_member_list_next(&list)) != nullptr) {
        rf_write_comma(out);
        rf_body_write_member(out, view, member, rf_member_list_version(&list), begin_member);
        write_share(out, group, member);
        rf_write(out, "}");
    }
    rf_write(out, "]}\n");
}

static bool prefers_events(const struct rf_rpc *call)
{
    const unsigned quality = rf_rpc_accept_quality(call, "text/event-stream");
    return quality > 0 && quality >= rf_rpc_accept_quality(call, "application/json");
}

void rf_v1_group(const struct rf_request *request)
{
    static const struct rf_body_format list = {.encode = encode_group,
                                               .variant = rf_body_has_shares};
    static const struct rf_body_format update = {.encode = encode_update};
    struct rf_rpc *call = request->call;
    const struct rf_service_context *context = request->context;
    char meta[RF_META_TEXT_SIZE];
    struct rf_member_filter filter;
    bool wants_shares;
    bool wants_delta;
    if (!rf_api_get_filter(request, meta, &filter) ||
        !rf_api_get_flag(request, "shares", "true", &wants_shares) ||
        !rf_api_get_flag(request, "delta", "true", &wants_delta)) {
        return;
    }
    const bool wants_events = call->request.method == RF_HTTP_GET && prefers_events(call);
    if ((wants_events || wants_delta) && rf_member_filter_is_set(&filter)) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                    "state and meta do not apply to %s, which has the changes of all members; use "
                    "a long poll without delta",
                    wants_events ? "an event stream" : "a delta");
        return;
    }
    if (wants_events) {
        watch_group(request);
        return;
    }
    const struct rf_group *group = rf_api_with_shares(
        call, context, rf_api_get_group(request, RF_NEED_MEMBERS), wants_shares && !wants_delta);
    if (group == nullptr) {
        return;
    }
    struct rf_body_view view = rf_rpc_view(call, context, group);
    view.filter = filter;
    struct rf_version since;
    if (wants_delta && rf_version_parse(rf_request_query(request, "since"), &since)) {
        view.base = rf_service_delta_base(context, group, since);
    }
    rf_rpc_reply_body(call, context, "application/json", wants_delta ? &update : &list, &view);
}

void rf_v1_member(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    bool wants_shares;
    if (!rf_api_get_flag(request, "shares", "true", &wants_shares)) {
        return;
    }
    const struct rf_group *group = rf_api_get_group(request, RF_NEED_MEMBERS);
    const struct rf_member *member =
        group == nullptr
            ? nullptr
            : rf_api_find_member(call, request->context, rf_request_param(request, "group"),
                                 rf_request_param(request, "id"), &group);
    member = rf_api_member_with_share(call, request->context, member, wants_shares, &group);
    if (member != nullptr) {
        struct rf_writer *out = rf_request_reply_json(request);
        begin_member(out, member);
        write_share(out, group, member);
        end_reply(out, group);
    }
}

void rf_v1_openapi(const struct rf_request *request)
{
    rf_write_bytes(rf_request_reply_json(request), rf_openapi.data, rf_openapi.size);
}
