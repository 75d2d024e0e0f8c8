/* SPDX-License-Identifier: MIT */
#include "net/service/info.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/countof.h"
#include "net/service/status.h"

/* 23 texts and 39 numbers, with names of at most 32 bytes, besides the counters. */
static_assert(RF_WIRE_HEADER_SIZE + 2 + 23 * (36 + RF_INFO_TEXT_SIZE_MAX) +
                      (39 + RF_METHODS_COUNT + RF_CODES_COUNT + RF_SERVER_COUNTERS_COUNT +
                       RF_INFO_OTHERS_MAX) *
                          (36 + 8) <=
                  RF_INFO_REPLY_SIZE_MAX,
              "every row fits");

/* A reply in progress. After the first row that does not fit, nothing more is added. */
struct rows {
    struct rf_wire_list list;
    int code;
};

static void add_text(struct rows *rows, const char *name, const char *text)
{
    if (rows->code == 0) {
        char cut[RF_INFO_TEXT_SIZE_MAX + 1];
        size_t size = strnlen(text, RF_INFO_TEXT_SIZE_MAX);
        memcpy(cut, text, size);
        cut[size] = '\0';
        rows->code = rf_wire_info_reply_add_text(&rows->list, name, cut);
    }
}

static void add_u64(struct rows *rows, const char *name, uint64_t value)
{
    if (rows->code == 0) {
        rows->code = rf_wire_info_reply_add_u64(&rows->list, name, value);
    }
}

void rf_info_counters(const struct rf_info_source *source, struct rf_info_counters *ret_counters)
{
    *ret_counters = (struct rf_info_counters){};
    for (int i = 0; i < RF_INFO_VIEWS_MAX; i++) {
        const struct rf_counters_view *view = &source->others[i];
        rf_counters_add_to(view->counters, view->count, ret_counters->values + ret_counters->count);
        for (size_t row = 0; row < view->count; row++) {
            ret_counters->rows[ret_counters->count++] = &view->info[row];
        }
    }
    for (unsigned i = 0; i < source->workers_count; i++) {
        rf_counters_add_to(source->counters[i], RF_SERVER_COUNTERS_COUNT,
                           ret_counters->values + ret_counters->count);
    }
    for (size_t row = 0; row < RF_SERVER_COUNTERS_COUNT; row++) {
        ret_counters->rows[ret_counters->count++] = &rf_server_counters_info[row];
    }
}

void rf_info_latency(const struct rf_info_source *source, struct rf_histogram *ret_latency)
{
    *ret_latency = (struct rf_histogram){};
    for (unsigned i = 0; i < source->workers_count; i++) {
        rf_histogram_merge(ret_latency, source->latencies[i]);
    }
}

void rf_info_requests(const struct rf_info_source *source, struct rf_info_requests *ret_requests)
{
    constexpr int COUNT = RF_VIAS_COUNT * RF_METHODS_COUNT * RF_CODES_COUNT;
    uint64_t sums[COUNT] = {};
    for (unsigned i = 0; i < source->workers_count; i++) {
        rf_counters_add_to(&source->counters[i]->requests, COUNT, sums);
    }
    if (source->dns_requests != nullptr) {
        rf_counters_add_to(source->dns_requests, COUNT, sums);
    }
    if (source->admin_requests != nullptr) {
        rf_counters_add_to(source->admin_requests, COUNT, sums);
    }
    static_assert(sizeof(sums) == sizeof(ret_requests->counts), "the same layout");
    memcpy(ret_requests->counts, sums, sizeof(sums));
}

/* INFO has no labels, so it lists the totals by method, and the errors by code. */
static void add_requests(struct rows *rows, const struct rf_info_source *source)
{
    struct rf_info_requests requests;
    uint64_t by_method[RF_METHODS_COUNT] = {};
    uint64_t by_code[RF_CODES_COUNT] = {};
    rf_info_requests(source, &requests);
    for (int via = 0; via < RF_VIAS_COUNT; via++) {
        for (int method = 0; method < RF_METHODS_COUNT; method++) {
            for (int code = 0; code < RF_CODES_COUNT; code++) {
                by_method[method] += requests.counts[via][method][code];
                by_code[code] += requests.counts[via][method][code];
            }
        }
    }
    char name[33];
    for (int method = 0; method < RF_METHODS_COUNT; method++) {
        snprintf(name, sizeof(name), "requests_%s", rf_method_name(method));
        add_u64(rows, name, by_method[method]);
    }
    for (int code = RF_CODE_OK + 1; code < RF_CODES_COUNT; code++) {
        snprintf(name, sizeof(name), "errors_%s", rf_code_name(code));
        add_u64(rows, name, by_code[code]);
    }
}

static void add_counters(struct rows *rows, const struct rf_info_source *source)
{
    struct rf_info_counters counters;
    rf_info_counters(source, &counters);
    for (size_t i = 0; i < counters.count; i++) {
        add_u64(rows, counters.rows[i]->name, counters.values[i]);
    }
}

static void add_ring_rebuilds(struct rows *rows, const struct rf_catalog *catalog, uint64_t now_ns)
{
    if (catalog->ring_rebuilds_count == 0) {
        return;
    }
    const uint64_t last_ns = catalog->last_ring_rebuild_ns;
    add_u64(rows, "ring_rebuilds", catalog->ring_rebuilds_count);
    add_u64(rows, "ring_rebuild_age_s", now_ns > last_ns ? (now_ns - last_ns) / RF_S : 0);
}

static void add_health(struct rows *rows, const struct rf_info_source *source,
                       const struct rf_catalog *catalog)
{
    add_u64(rows, "publication_stalled", rf_catalog_is_stalled(catalog));
    add_u64(rows, "overdue_groups", catalog->overdue_count);
    const char *hung_thread = atomic_load(&source->hung_thread);
    if (hung_thread != nullptr) {
        add_text(rows, "hung_thread", hung_thread);
    }
}

/* The time until the groups with the longest TTL are current, if only that time is missing. */
static void add_warm_up(struct rows *rows, const struct rf_info_source *source,
                        const struct rf_catalog *catalog)
{
    if (rf_catalog_state(catalog, nullptr) != RF_CLUSTER_CURRENT ||
        catalog->wait_s <= catalog->freshness.current_s) {
        return;
    }
    struct rf_registry_digests digests;
    rf_status_snapshot_read_digests(source->status, &digests);
    if (digests.majority_s < catalog->wait_s) {
        add_u64(rows, "warm_up_remaining_s", catalog->wait_s - digests.majority_s);
    }
}

static void add_refusal(struct rows *rows, const struct rf_info_source *source, uint64_t now_ns)
{
    struct rf_quota_refusal refusal;
    rf_status_snapshot_read_refusal(source->status, &refusal);
    if (refusal.at_ns != 0) {
        add_text(rows, "last_over_quota", refusal.error.text);
        add_u64(rows, "over_quota_age_s",
                now_ns > refusal.at_ns ? (now_ns - refusal.at_ns) / RF_S : 0);
    }
}

static void add_shortage(struct rows *rows, const struct rf_info_source *source, uint64_t now_ns)
{
    uint64_t last_ns = 0;
    for (unsigned i = 0; i < source->workers_count; i++) {
        const uint64_t shortage_ns = rf_counter_get(&source->counters[i]->shortage_ns);
        last_ns = MAX(shortage_ns, last_ns);
    }
    if (last_ns != 0) {
        add_u64(rows, "memory_shortage_age_s", now_ns > last_ns ? (now_ns - last_ns) / RF_S : 0);
    }
}

/* 30 KiB of stack; a worker's thread has megabytes. */
static void add_latency(struct rows *rows, const struct rf_info_source *source)
{
    struct rf_histogram sum;
    rf_info_latency(source, &sum);
    add_u64(rows, "latency_count", rf_histogram_count(&sum));
    add_u64(rows, "latency_p50_ns", rf_histogram_quantile_ns(&sum, 500000));
    add_u64(rows, "latency_p99_ns", rf_histogram_quantile_ns(&sum, 990000));
    add_u64(rows, "latency_p999_ns", rf_histogram_quantile_ns(&sum, 999000));
    add_u64(rows, "latency_max_ns", rf_histogram_max_ns(&sum));
}

/* The groups that have lost all their members. No member list shows that. */
static void add_lost_groups(struct rows *rows, const struct rf_exits *exits, uint64_t now_ns)
{
    size_t count = 0;
    for (size_t i = 0; exits != nullptr && i < exits->count; i++) {
        const struct rf_group_exits *entry = &exits->groups[i];
        if (rf_group_exits_show_loss(entry, now_ns) && count++ == 0) {
            add_text(rows, "first_lost_group", entry->group);
        }
    }
    add_u64(rows, "lost_groups", count);
}

constexpr int ROW_NAME_SIZE = 33;

#define SOURCE_ROW(source, field) source_row((char[ROW_NAME_SIZE]){""}, source, field)

static const char *source_row(char name[ROW_NAME_SIZE], const char *source, const char *field)
{
    snprintf(name, ROW_NAME_SIZE, "%s_%s", source, field);
    return name;
}

static void add_externals(struct rows *rows, const struct rf_info_source *info,
                          const struct rf_catalog *catalog)
{
    struct rf_externals externals;
    rf_status_snapshot_read_externals(info->status, &externals);
    char names[RF_MEMBER_SOURCES_COUNT * ROW_NAME_SIZE] = "gossip,lease";
    for (int i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        const struct rf_external_status *status = &externals.sources[i];
        const char *name = rf_member_source_names[i];
        if (!status->is_on) {
            continue;
        }
        const size_t size = strlen(names);
        snprintf(names + size, sizeof(names) - size, ",%s", name);
        add_text(rows, SOURCE_ROW(name, "state"),
                 rf_cluster_state_name(catalog->freshness.external_states[i]));
        add_u64(rows, SOURCE_ROW(name, "age_ms"), status->age_ms);
        add_u64(rows, SOURCE_ROW(name, "version"), status->version);
        add_u64(rows, SOURCE_ROW(name, "groups"), status->groups_count);
        add_u64(rows, SOURCE_ROW(name, "displaced"), status->displaced_count);
        add_u64(rows, SOURCE_ROW(name, "malformed"), status->skipped_count);
        const char *const texts[][2] = {{"error", status->error},
                                        {"last_malformed", status->skipped},
                                        {"first_displaced", status->displaced}};
        for (size_t k = 0; k < RF_COUNTOF(texts); k++) {
            if (texts[k][1][0] != '\0') {
                add_text(rows, SOURCE_ROW(name, texts[k][0]), texts[k][1]);
            }
        }
    }
    if (externals.sources[RF_MEMBER_ETCD].is_on) {
        add_u64(rows, "etcd_full", externals.sources[RF_MEMBER_ETCD].is_full);
    }
    add_text(rows, "sources", names);
}

static void add_hosts(struct rows *rows, const struct rf_info_source *source)
{
    struct rf_hosts_status hosts;
    rf_status_snapshot_read_hosts(source->status, &hosts);
    add_u64(rows, "host_probe_port", hosts.port);
    if (hosts.port == 0) {
        return;
    }
    add_u64(rows, "hosts", hosts.count);
    add_u64(rows, "unproven_hosts", hosts.unproven_count);
    char names[RF_INFO_TEXT_SIZE_MAX] = "";
    size_t size = 0;
    for (size_t i = 0; i < hosts.named_count; i++) {
        const char *name = hosts.named[i].text;
        if (size + strlen(", ") + strlen(name) >= sizeof(names)) {
            break;
        }
        size +=
            (size_t)snprintf(names + size, sizeof(names) - size, "%s%s", i > 0 ? ", " : "", name);
    }
    if (size > 0) {
        add_text(rows, "first_unproven_hosts", names);
    }
}

size_t rf_info_reply_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                            const struct rf_info_source *source, const struct rf_catalog *catalog,
                            uint64_t now_ns)
{
    struct rows rows;
    rows.code = rf_wire_info_reply_begin(&rows.list, out, out_size, request_id);
    char digest[17];
    snprintf(digest, sizeof(digest), "%016" PRIx64, catalog->digest);
    add_text(&rows, "program_version", source->program_version);
    add_text(&rows, "node", source->node_id);
    char instance[17];
    snprintf(instance, sizeof(instance), "%016" PRIx64, source->instance);
    add_text(&rows, "instance", instance);
    const char *gossip = atomic_load_explicit(&source->gossip, memory_order_acquire);
    if (gossip != nullptr) {
        add_text(&rows, "gossip", gossip);
    }
    add_u64(&rows, "joined", rf_catalog_state(catalog, nullptr) == RF_CLUSTER_CURRENT);
    add_text(&rows, "cluster_state", rf_cluster_state_name(rf_catalog_state(catalog, nullptr)));
    add_u64(&rows, "version", catalog->version);
    add_text(&rows, "digest", digest);
    add_text(&rows, "placement", RF_PLACEMENT_SPEC_TEXT(catalog->default_spec));
    const uint64_t tokens_digest = source->tokens_digest;
    if (tokens_digest != 0) {
        snprintf(digest, sizeof(digest), "%016" PRIx64, tokens_digest);
        add_text(&rows, "tokens_digest", digest);
    }
    add_u64(&rows, "groups", catalog->groups_count);
    add_lost_groups(&rows, catalog->exits, now_ns);
    add_u64(&rows, "members", catalog->members_count);
    add_u64(&rows, "in_ring", catalog->in_ring_count);
    add_u64(&rows, "marks", rf_tree_count(catalog->marks));
    add_text(&rows, "engine", source->engine);
    add_text(&rows, "engine_reason", source->engine_reason);
    add_u64(&rows, "workers", source->workers_count);
    add_u64(&rows, "connections_max", source->connections_max);
    add_u64(&rows, "uptime_ms", (now_ns - source->started_ns) / 1000000);
    const int64_t certificate_end_s = source->certificate_end_s;
    if (certificate_end_s > 0) {
        add_u64(&rows, "certificate_expiry_s", (uint64_t)certificate_end_s);
        add_u64(&rows, "certificate_overdue_s", (uint64_t)source->certificate_overdue_s);
    }
    add_externals(&rows, source, catalog);
    add_hosts(&rows, source);
    add_health(&rows, source, catalog);
    add_warm_up(&rows, source, catalog);
    add_refusal(&rows, source, now_ns);
    add_requests(&rows, source);
    add_counters(&rows, source);
    add_shortage(&rows, source, now_ns);
    add_ring_rebuilds(&rows, catalog, now_ns);
    add_latency(&rows, source);
    return rows.code == 0 ? rf_wire_list_end(&rows.list, false) : 0;
}
