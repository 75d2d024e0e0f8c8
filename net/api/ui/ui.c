/* SPDX-License-Identifier: MIT */
#include "net/api/ui/ui.h"

#include <inttypes.h>
#include <stdio.h>

#include "core/base/clock.h"
#include "net/api/assets.h"
#include "net/api/find.h"
#include "net/service/authorize.h"
#include "net/service/status.h"
#include "net/service/work.h"

constexpr int SAMPLES_COUNT = 180; /* as many marks as a phone can show around a ring */

/* Another thread may have read the clock after this worker. */
static uint64_t age_ms(const struct rf_request *request, uint64_t at_ns)
{
    const uint64_t now_ns = request->context->now_ns;
    return (now_ns - rf_earlier(at_ns, now_ns)) / RF_MS;
}

void rf_ui_html(const struct rf_request *request)
{
    rf_rpc_set_reply_header(request->call, "Content-Security-Policy", rf_ui_policy);
    rf_write_bytes(rf_rpc_reply(request->call, 200, "text/html; charset=utf-8"), rf_ui_file.data,
                   rf_ui_file.size);
}

bool rf_ui_redirect(const struct rf_request *request)
{
    constexpr int URL_SIZE = sizeof("https:///") + RF_HOST_PORT_TEXT_SIZE;
    struct rf_rpc *call = request->call;
    const struct rf_service_context *context = request->context;
    const struct rf_slice host = rf_rpc_header(call, "host");
    if (context->authorizer == nullptr || !context->authorizer->requires_tls ||
        context->principal.is_tls ||
        (call->request.method != RF_HTTP_GET && call->request.method != RF_HTTP_HEAD) ||
        host.size == 0 || host.size >= RF_HOST_PORT_TEXT_SIZE) {
        return false;
    }
    char *url = rf_rpc_state(call, URL_SIZE, nullptr);
    if (url != nullptr) { /* the protocols have refused control characters in a header */
        snprintf(url, URL_SIZE, "https://%.*s/", (int)host.size, (const char *)host.data);
        rf_rpc_set_reply_header(call, "Location", url);
        rf_write(rf_rpc_reply(call, 307, "text/plain"),
                 "this registry requires TLS; use https://\n");
        call->method = RF_METHOD_UI;
        call->reply.is_complete = true;
    }
    return true;
}

static void write_traffic(struct rf_writer *out, const struct rf_info_source *info)
{
    constexpr int MERGED = 16; /* buckets in one pair: eight pairs for each power of two */
    uint64_t lookups = 0;
    for (unsigned i = 0; i < info->workers_count; i++) {
        lookups += rf_counter_get(&info->counters[i]->keys_matched);
    }
    struct rf_histogram latency;
    rf_info_latency(info, &latency);
    rf_write_format(out, ",\"lookups\":%" PRIu64 ",\"latency_ns\":[", lookups);
    for (uint32_t end = MERGED; end <= RF_HISTOGRAM_BUCKETS_COUNT; end += MERGED) {
        const bool is_last = end == RF_HISTOGRAM_BUCKETS_COUNT;
        uint64_t count = is_last ? rf_counter_get(&latency.over_range) : 0;
        for (uint32_t i = end - MERGED; i < end; i++) {
            count += rf_counter_get(&latency.buckets[i]);
        }
        if (count > 0) {
            rf_write_comma(out);
            rf_write_format(out, "[%" PRIu64 ",%" PRIu64 "]",
                            is_last ? RF_HISTOGRAM_VALUE_MAX : rf_histogram_bucket_low_ns(end) - 1,
                            count);
        }
    }
    rf_write(out, "]");
}

static void write_sources(struct rf_writer *out, const struct rf_service_context *context)
{
    struct rf_externals externals;
    rf_status_snapshot_read_externals(context->info->status, &externals);
    rf_write(out, ",\"sources\":[");
    for (int i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        const struct rf_external_status *status = &externals.sources[i];
        if (status->is_on) {
            rf_write_comma(out);
            rf_write_json(out, "{\"name\":", rf_member_source_names[i]);
            rf_write_json(out, ",\"state\":",
                          rf_cluster_state_name(context->catalog->freshness.external_states[i]));
            rf_write_json(out, ",\"error\":", status->error);
            rf_write_format(out, ",\"age_ms\":%" PRIu64 ",\"version\":\"%" PRIu64 "\"}",
                            status->age_ms, status->version);
        }
    }
    rf_write(out, "]");
}

/* The groups that have lost all their members without a planned stop. */
static void write_lost_groups(struct rf_writer *out, const struct rf_service_context *context)
{
    constexpr int LOST_GROUPS_MAX = 20;
    const struct rf_exits *exits = context->catalog->exits;
    rf_write(out, ",\"lost_groups\":[");
    for (size_t i = 0, count = 0; exits != nullptr && i < exits->count && count < LOST_GROUPS_MAX;
         i++) {
        const struct rf_group_exits *entry = &exits->groups[i];
        if (rf_group_exits_show_loss(entry, context->now_ns)) {
            rf_write_json(out, count++ > 0 ? "," : "", entry->group);
        }
    }
    rf_write(out, "]");
}

void rf_ui_status(const struct rf_request *request)
{
    const struct rf_info_source *info = request->context->info;
    const struct rf_catalog *catalog = request->context->catalog;
    const char *gossip = atomic_load_explicit(&info->gossip, memory_order_acquire);
    const struct rf_version version = {info->instance, catalog->version};
    char text[RF_VERSION_TEXT_SIZE];
    struct rf_writer *out = rf_request_reply_json(request);
    rf_write_json(out, "{\"id\":", info->node_id);
    rf_write_json(out, ",\"program_version\":", info->program_version);
    rf_write_json(out, ",\"gossip\":", gossip != nullptr ? gossip : "");
    rf_write_json(out,
                  ",\"cluster_state\":", rf_cluster_state_name(rf_catalog_state(catalog, nullptr)));
    rf_write_json(out, ",\"placement\":", RF_PLACEMENT_SPEC_TEXT(catalog->default_spec));
    rf_write_json(out, ",\"version\":", rf_version_format(version, text));
    rf_write_format(out, ",\"instance\":\"%016" PRIx64 "\",\"uptime_ms\":%" PRIu64, info->instance,
                    age_ms(request, info->started_ns));
    write_sources(out, request->context);
    write_lost_groups(out, request->context);
    write_traffic(out, info);
    request->call->work += rf_work_of_statistics(request->context);
    rf_write(out, "}\n");
}

static void encode_samples(struct rf_writer *out, const struct rf_body_view *view)
{
    const struct rf_group *group = view->group;
    rf_write(out, "{\"samples\":[");
    for (uint64_t i = 0; i < SAMPLES_COUNT && !out->has_failed; i++) {
        uint16_t slots[2];
        const size_t count = rf_ring_owners(group->ring, UINT64_MAX / SAMPLES_COUNT * i, 2, slots);
        rf_write_comma(out);
        rf_write_json(out, "[", rf_group_slot(group, slots[0])->id);
        if (count == 2) {
            rf_write_json(out, ",", rf_group_slot(group, slots[1])->id);
        }
        rf_write(out, "]");
    }
    rf_write(out, "]}\n");
}

void rf_ui_ring(const struct rf_request *request)
{
    static const struct rf_body_format format = {
        .encode = encode_samples, .variant = rf_body_has_shares, .is_slow = true};
    const struct rf_group *group = rf_api_with_shares(
        request->call, request->context, rf_api_get_group(request, RF_NEED_OWNER), true);
    if (group != nullptr) {
        struct rf_body_view view = rf_rpc_view(request->call, request->context, group);
        rf_rpc_reply_body(request->call, request->context, "application/json", &format, &view);
    }
}

static void write_registry(struct rf_writer *out, const struct rf_registry_digest *item)
{
    rf_write_comma(out);
    rf_write_json(out, "{\"id\":", item->id);
    rf_write_json(out, ",\"addr\":", item->addr);
    if (item->error.text[0] != '\0') {
        rf_write_json(out, ",\"error\":", item->error.text);
    } else {
        rf_write_format(out, ",\"digest\":\"%016" PRIx64 "\"", item->digest);
    }
    rf_write(out, "}");
}

void rf_ui_registries(const struct rf_request *request)
{
    struct rf_registry_digests digests;
    rf_status_snapshot_read_digests(request->context->info->status, &digests);
    struct rf_writer *out = rf_request_reply_json(request);
    if (digests.count == 0) {
        rf_write(out, "{\"age_ms\":null");
    } else {
        rf_write_format(out, "{\"age_ms\":%" PRIu64, age_ms(request, digests.at_ns));
    }
    rf_write(out, ",\"registries\":[");
    for (size_t i = 0; i < digests.count; i++) {
        write_registry(out, &digests.items[i]);
    }
    rf_write_format(out, "],\"omitted\":%zu}\n", digests.omitted_count);
}
