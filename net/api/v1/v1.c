/* SPDX-License-Identifier: MIT */
#include "net/api/v1/v1.h"

#include <inttypes.h>

#include "net/api/find.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"
#include "net/service/without.h"

extern const struct rf_slice rf_openapi; /* embedded by the build */

static struct rf_writer *reply(const struct rf_query *query)
{
    return rf_rpc_reply(query->call, 200, "application/json");
}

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
}

static void write_member(struct rf_writer *out, const struct rf_group *group,
                         const struct rf_member *member)
{
    const unsigned ppm = (unsigned)((double)group->shares[member - group->members] * 1e6 + 0.5);
    begin_member(out, member);
    rf_write_format(out, ",\"share\":%u.%06u}", ppm / 1000000, ppm % 1000000);
}

static void write_version(struct rf_writer *out, const struct rf_query *query, uint64_t number,
                          uint64_t digest)
{
    char text[RF_VERSION_TEXT_SIZE];
    const struct rf_version version = {query->context->info->instance, number};
    rf_write_format(out, "\"version\":\"%s\",\"digest\":\"%016" PRIx64 "\"",
                    rf_version_format(version, text), digest);
}

static void write_group_head(struct rf_writer *out, const struct rf_query *query,
                             const struct rf_group *group)
{
    write_version(out, query, group->version, group->digest);
    rf_write_json(out, ",\"placement\":", group->spec_text);
    rf_write(out, group->is_panic ? ",\"panic\":true" : ",\"panic\":false");
}

/* ---- owners ---- */

void rf_v1_match(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_match, 1);
    struct rf_without without;
    if (rf_without_init(&without, query)) {
        struct rf_writer *out = reply(query);
        begin_owner(out, rf_without_owner(&without, query->key));
        rf_write(out, "}\n");
        rf_without_fini(&without);
    }
}

static bool admit_keys(struct rf_rpc *call, const json_t *keys)
{
    if (!json_is_array(keys)) {
        rf_rpc_fail(call, 400, "the body needs 'keys', an array of strings");
        return false;
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (json_string_value(json_array_get(keys, i)) == NULL) {
            rf_rpc_fail(call, 400, "keys[%zu] is no string; put it in quotes", i);
            return false;
        }
    }
    return rf_find_admit_keys(call, json_array_size(keys));
}

void rf_v1_match_many(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_match_many, 1);
    json_t *body = rf_query_body(query, "{\"keys\":[\"alice\",\"bob\"]}");
    const json_t *keys = json_object_get(body, "keys");
    struct rf_without without;
    if (body != NULL && admit_keys(query->call, keys) && rf_without_init(&without, query)) {
        query->call->reply.version =
            (struct rf_version){query->context->info->instance, without.group->version};
        struct rf_writer *out = reply(query);
        rf_write(out, "{\"owners\":[");
        for (size_t i = 0; i < json_array_size(keys); i++) {
            const json_t *key = json_array_get(keys, i);
            write_owner(out, rf_without_owner(&without, rf_slice(json_string_value(key),
                                                                 json_string_length(key))));
        }
        rf_write(out, "]}\n");
        rf_without_fini(&without);
    }
    json_decref(body);
}

void rf_v1_owners(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_owners, 1);
    uint64_t count = RF_OWNERS_DEFAULT;
    struct rf_slice rest = query->n;
    (void)rf_scan_number(&rest, 10, &count); /* what is no number stays in `rest` */
    if (rest.size > 0 || count < 1 || count > RF_WIRE_OWNERS_MAX) {
        rf_rpc_fail(query->call, 400, "n %s: allowed 1..%d", RF_SCAN_QUOTED(query->n),
                    RF_WIRE_OWNERS_MAX);
        return;
    }
    const struct rf_group *group =
        rf_find_or_fail(query->call, query->context, query->group, RF_WANT_OWNER);
    if (group == NULL) {
        return;
    }
    uint16_t slots[RF_WIRE_OWNERS_MAX];
    count =
        rf_ring_owners(group->ring, rf_find_hash(query->context, group, query->key), count, slots);
    struct rf_writer *out = reply(query);
    rf_write(out, "{\"owners\":[");
    for (size_t i = 0; i < count; i++) {
        write_owner(out, group->by_slot[slots[i]]);
    }
    rf_write(out, "]}\n");
}

void rf_v1_explain(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_owners, 1);
    const struct rf_group *group =
        rf_find_or_fail(query->call, query->context, query->group, RF_WANT_OWNER);
    if (group == NULL) {
        return;
    }
    const uint64_t hash = rf_find_hash(query->context, group, query->key);
    uint16_t slots[2];
    const size_t count = rf_ring_owners(group->ring, hash, 2, slots);
    char text[RF_POSITION_TEXT_SIZE];
    rf_placement_format(group->spec.placement, hash, text);
    struct rf_writer *out = reply(query);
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

void rf_v1_groups(const struct rf_query *query)
{
    const struct rf_catalog *catalog = query->context->catalog;
    rf_counter_add(&query->context->counters->requests_groups, 1);
    if (catalog->cluster_state == RF_CLUSTER_UNAVAILABLE) {
        rf_rpc_fail(query->call, 503, "%s", rf_unavailable_text(catalog));
        return;
    }
    query->call->reply.is_stale = catalog->cluster_state != RF_CLUSTER_CONNECTED;
    struct rf_writer *out = reply(query);
    rf_write(out, "{");
    write_version(out, query, catalog->version, catalog->digest);
    rf_write(out, ",\"groups\":[");
    for (size_t i = 0; i < catalog->groups_count; i++) {
        const struct rf_group *group = catalog->groups[i];
        rf_write_comma(out);
        rf_write_json(out, "{\"name\":", group->name);
        rf_write_format(out, ",\"members\":%zu,\"in_ring\":%zu,\"failed\":%u,\"unhealthy\":%zu,",
                        group->members_count, group->in_ring_count,
                        group->state_counts[RF_MEMBER_FAILED], group->unhealthy_count);
        write_group_head(out, query, group);
        rf_write(out, "}");
    }
    rf_write(out, "]}\n");
}

void rf_v1_group(const struct rf_query *query)
{
    rf_counter_add(&query->context->counters->requests_members, 1);
    const struct rf_group *group =
        rf_find_or_fail(query->call, query->context, query->group, RF_WANT_LIST);
    if (group == NULL) {
        return;
    }
    struct rf_writer *out = reply(query);
    rf_write_json(out, "{\"name\":", group->name);
    rf_write(out, ",");
    write_group_head(out, query, group);
    rf_write(out, ",\"members\":[");
    for (size_t i = 0; i < group->members_count; i++) {
        rf_write_comma(out);
        write_member(out, group, &group->members[i]);
    }
    rf_write(out, "]}\n");
}

static void write_event(struct rf_writer *out, const struct rf_query *query,
                        const struct rf_update *update)
{
    const struct rf_group *group = update->group;
    rf_write_format(out, "id: %s\ndata: {", update->version);
    write_group_head(out, query, group);
    rf_write_format(out, ",\"snapshot\":%s,\"stale\":%s,\"removed\":[",
                    update->base == 0 ? "true" : "false",
                    query->call->reply.is_stale ? "true" : "false");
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

void rf_v1_events(const struct rf_query *query)
{
    struct rf_rpc *call = query->call;
    struct rf_update update;
    if (rf_rpc_follow(call, query->context, query->group, query->since, &update)) {
        call->reply.field =
            (struct rf_rpc_field){"X-Accel-Buffering", "no"}; /* nginx would hold events back */
        write_event(rf_rpc_reply(call, 200, "text/event-stream"), query, &update);
    } else if (!call->reply.is_complete && !call->is_woken) { /* only time has passed */
        rf_write(&call->reply.body, ":\n\n");
    }
}

void rf_v1_openapi(const struct rf_query *query)
{
    rf_write_bytes(reply(query), rf_openapi.data, rf_openapi.size);
}
