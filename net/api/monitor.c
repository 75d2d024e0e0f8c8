/* SPDX-License-Identifier: MIT */
#include "net/api/monitor.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "core/balance/load.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/encoding/digits.h"
#include "core/value/meta.h"
#include "net/api/find.h"
#include "net/rpc/wait.h"
#include "net/service/status.h"
#include "net/service/work.h"

void rf_monitor_live(const struct rf_request *request)
{
    const char *hung_thread = atomic_load(&request->context->info->hung_thread);
    if (hung_thread != nullptr) {
        rf_rpc_fail(request->call, RF_CODE_UNAVAILABLE, "a %s thread hangs; restart this registry",
                    hung_thread);
        return;
    }
    rf_write(rf_rpc_reply(request->call, 200, "application/json"), "{\"status\":\"ok\"}\n");
}

void rf_monitor_ready(const struct rf_request *request)
{
    bool needs_current;
    if (!rf_api_get_flag(request, "require", "current", &needs_current)) {
        return;
    }
    const char *reason = rf_service_unready_reason(request->context);
    if (reason == nullptr && needs_current &&
        rf_reply_mark_of(rf_catalog_state(request->context->catalog, nullptr)) ==
            RF_REPLY_MARK_ALONE) {
        reason = "this registry is alone; use another registry, or run regfast doctor";
    }
    if (reason == nullptr) {
        rf_monitor_live(request);
    } else {
        rf_rpc_fail(request->call, RF_CODE_UNAVAILABLE, "%s", reason);
    }
}

/* ---- metrics ---- */

/* Writes `before`, then a quoted label value. Invalid UTF-8 is escaped, since it would fail the
 * entire scrape. */
static void write_label(struct rf_writer *out, const char *before, const char *text)
{
    rf_write(out, before);
    rf_write(out, "\"");
    for (size_t size; *text != '\0'; text += size == 0 ? 1 : size) {
        uint32_t character;
        size = rf_text_character(text, &character);
        if (size == 0 || character < ' ') {
            rf_write_format(out, "\\\\x%02x", (unsigned char)*text);
        } else if (character == '"' || character == '\\') {
            rf_write_format(out, "\\%c", *text);
        } else {
            rf_write_bytes(out, text, size);
        }
    }
    rf_write(out, "\"");
}

static void write_family(struct rf_writer *out, enum rf_metric metric)
{
    const struct rf_metric_family *family = &rf_metric_families[metric];
    rf_write_format(out, "# HELP %s ", family->name);
    rf_write(out, family->help); /* it can be too long for a format */
    rf_write_format(out, "\n# TYPE %s %s\n", family->name, family->type);
}

/* Writes a family that has one series and no labels. */
static void write_metric(struct rf_writer *out, enum rf_metric metric, uint64_t value)
{
    write_family(out, metric);
    rf_write_format(out, "%s %" PRIu64 "\n", rf_metric_families[metric].name, value);
}

static void write_states(struct rf_writer *out, const char *scope, enum rf_cluster_state now)
{
    for (int state = 0; state < RF_FRESHNESS_STATES_COUNT; state++) {
        rf_write_format(out, "regfast_cluster_state{scope=\"%s\",state=\"%s\"} %d\n", scope,
                        rf_cluster_state_name(state), state == (int)now);
    }
}

static void write_hosts(struct rf_writer *out, const struct rf_info_source *info)
{
    struct rf_hosts_status hosts;
    rf_status_snapshot_read_hosts(info->status, &hosts);
    write_family(out, RF_METRIC_regfast_unproven_hosts);
    for (size_t i = 0; i < hosts.named_count; i++) {
        write_label(out, "regfast_unproven_hosts{host=", hosts.named[i].text);
        rf_write(out, "} 1\n");
    }
    if (hosts.port != 0) {
        rf_write_format(out, "regfast_unproven_hosts{host=\"(other)\"} %zu\n",
                        hosts.unproven_count - hosts.named_count);
    }
}

/* Continues the family regfast_cluster_state. */
static void write_sources(struct rf_writer *out, const struct rf_service_context *context)
{
    struct rf_externals externals;
    rf_status_snapshot_read_externals(context->info->status, &externals);
    for (int i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        if (externals.sources[i].is_on) {
            write_states(out, rf_member_source_names[i],
                         context->catalog->freshness.external_states[i]);
        }
    }
    write_family(out, RF_METRIC_regfast_source_age_seconds);
    for (int i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        if (externals.sources[i].is_on) {
            rf_write_format(out, "regfast_source_age_seconds{source=\"%s\"} %.3f\n",
                            rf_member_source_names[i], (double)externals.sources[i].age_ms / 1000);
        }
    }
    write_metric(out, RF_METRIC_regfast_etcd_full, externals.sources[RF_MEMBER_ETCD].is_full);
}

static void write_node(struct rf_writer *out, const struct rf_service_context *context)
{
    const struct rf_info_source *info = context->info;
    const struct rf_catalog *catalog = context->catalog;
    write_family(out, RF_METRIC_regfast_info);
    write_label(out, "regfast_info{version=", info->program_version);
    write_label(out, ",node=", info->node_id);
    write_label(out, ",placement=", RF_PLACEMENT_SPEC_TEXT(catalog->default_spec));
    write_label(out, ",engine=", info->engine);
    write_label(out, ",engine_reason=", info->engine_reason);
    rf_write(out, "} 1\n");
    write_metric(out, RF_METRIC_regfast_ready, rf_service_unready_reason(context) == nullptr);
    write_family(out, RF_METRIC_regfast_cluster_state);
    write_states(out, "registry", rf_catalog_state(catalog, nullptr));
    write_states(out, "groups", rf_service_worst_state(catalog));
    write_sources(out, context);
    write_metric(out, RF_METRIC_regfast_workers, info->workers_count);
    write_metric(out, RF_METRIC_regfast_connections_max, info->connections_max);
    write_metric(out, RF_METRIC_regfast_tokens_digest, info->tokens_digest >> 16);
    const int64_t end_s = info->certificate_end_s;
    write_family(out, RF_METRIC_regfast_tls_certificate_timestamp_seconds);
    if (end_s != 0) {
        rf_write_format(out,
                        "regfast_tls_certificate_timestamp_seconds{event=\"expiry\"} %" PRId64 "\n"
                        "regfast_tls_certificate_timestamp_seconds{event=\"overdue\"} %" PRId64
                        "\n",
                        end_s, (int64_t)info->certificate_overdue_s);
    }
    write_metric(out, RF_METRIC_regfast_catalog_updates_total, catalog->version);
    write_metric(out, RF_METRIC_regfast_catalog_digest, catalog->digest >> 16);
    write_metric(out, RF_METRIC_regfast_groups, catalog->groups_count);
    write_metric(out, RF_METRIC_regfast_overdue_groups,
                 rf_catalog_is_stalled(catalog) ? catalog->groups_count : catalog->overdue_count);
    write_metric(out, RF_METRIC_regfast_members, catalog->members_count);
    write_metric(out, RF_METRIC_regfast_members_in_ring, catalog->in_ring_count);
    write_family(out, RF_METRIC_regfast_ring_memory_bytes);
    rf_write_format(out,
                    "regfast_ring_memory_bytes{kind=\"used\"} %zu\n"
                    "regfast_ring_memory_bytes{kind=\"max\"} %zu\n",
                    catalog->rings_size, catalog->rings_size_max);
}

static void write_series(struct rf_writer *out, const struct rf_counter_info *row, uint64_t value)
{
    const struct rf_metric_family *family = &rf_metric_families[row->family];
    rf_write(out, family->name);
    const char *text = row->labels;
    for (const char *name = family->labels; *name != '\0';) {
        const size_t name_size = strcspn(name, ",");
        const size_t text_size = strcspn(text, ",");
        rf_write_format(out, "%s%.*s=\"%.*s\"%s", name == family->labels ? "{" : "", (int)name_size,
                        name, (int)text_size, text, name[name_size] == ',' ? "," : "}");
        name += name_size + (name[name_size] == ',');
        text += text_size + (text[text_size] == ',');
    }
    const char *suffix = strrchr(row->name, '_');
    if (suffix != nullptr && strcmp(suffix, "_ms") == 0) {
        rf_write_format(out, " %" PRIu64 ".%03" PRIu64 "\n", value / 1000, value % 1000);
    } else {
        rf_write_format(out, " %" PRIu64 "\n", value);
    }
}

/* The series of a family may come from several tables, but the format requires them together. */
static void write_counters(struct rf_writer *out, const struct rf_info_source *info)
{
    struct rf_info_counters counters;
    rf_info_counters(info, &counters);
    for (enum rf_metric family = 0; family < RF_METRIC_FAMILIES_COUNT; family++) {
        bool has_header = false;
        for (size_t i = 0; i < counters.count; i++) {
            if (counters.rows[i]->family != family) {
                continue;
            }
            if (!has_header) {
                write_family(out, family);
                has_header = true;
            }
            write_series(out, counters.rows[i], counters.values[i]);
        }
    }
}

/* Once a method has been used, all its codes are exported, even those at 0. Otherwise rate() would
 * miss the first error of each kind. */
static void write_requests(struct rf_writer *out, const struct rf_info_source *info)
{
    static const uint64_t unused[RF_CODES_COUNT];
    struct rf_info_requests requests;
    rf_info_requests(info, &requests);
    write_family(out, RF_METRIC_regfast_requests_total);
    for (int via = 0; via < RF_VIAS_COUNT; via++) {
        for (int method = 0; method < RF_METHODS_COUNT; method++) {
            const uint64_t *counts = requests.counts[via][method];
            const bool is_used =
                method == RF_METHOD_MATCH || memcmp(counts, unused, sizeof(unused)) != 0;
            for (int code = 0; is_used && code < RF_CODES_COUNT; code++) {
                rf_write_format(
                    out,
                    "regfast_requests_total{protocol=\"%s\",method=\"%s\",code=\"%s\"} %" PRIu64
                    "\n",
                    rf_via_name(via), rf_method_name(method), rf_code_name(code), counts[code]);
            }
        }
    }
}

/* Buckets end at 1, 2.5 and 5 times each power of ten, from 1 us to 5 s. */
static void write_latency(struct rf_writer *out, const struct rf_info_source *info)
{
    struct rf_histogram all;
    rf_info_latency(info, &all);
    write_family(out, RF_METRIC_regfast_request_duration_seconds);
    uint64_t count = 0;
    uint64_t end_ns = 1000;
    double sum_ns = 0;
    for (uint32_t i = 0, step = 0; i < RF_HISTOGRAM_BUCKETS_COUNT; i++) {
        const uint64_t low_ns = rf_histogram_bucket_low_ns(i);
        if (low_ns > end_ns && end_ns <= 5 * RF_S) {
            rf_write_format(out, "regfast_request_duration_seconds_bucket{le=\"%g\"} %" PRIu64 "\n",
                            (double)end_ns / RF_S, count);
            end_ns = step++ % 3 == 0 ? end_ns * 5 / 2 : end_ns * 2;
        }
        count += rf_counter_get(&all.buckets[i]);
        sum_ns += (double)low_ns * (double)rf_counter_get(&all.buckets[i]);
    }
    count += rf_counter_get(&all.over_range);
    rf_write_format(out,
                    "regfast_request_duration_seconds_bucket{le=\"+Inf\"} %" PRIu64 "\n"
                    "regfast_request_duration_seconds_sum %.9f\n"
                    "regfast_request_duration_seconds_count %" PRIu64 "\n",
                    count, sum_ns / RF_S, count);
}

static size_t exported_count(const struct rf_catalog *catalog)
{
    return rf_size_min(catalog->groups_count, RF_METRICS_GROUPS_MAX);
}

static void write_member_counts(struct rf_writer *out, const struct rf_group *group)
{
    static const enum rf_member_state states[] = {
        RF_MEMBER_ALIVE, RF_MEMBER_LEAVING, RF_MEMBER_DRAINING, RF_MEMBER_LEFT, RF_MEMBER_FAILED};
    for (size_t i = 0; i < RF_COUNTOF(states); i++) {
        write_label(out, "regfast_group_members{group=", group->name);
        rf_write_format(out, ",state=\"%s\"} %u\n", rf_member_state_name(states[i]),
                        group->state_counts[states[i]]);
    }
}

struct drains {
    uint64_t since_ms; /* the earliest; UINT64_MAX: none */
    size_t unhealthy_count;
};

static struct drains drains_of(const struct rf_group *group)
{
    struct drains drains = {.since_ms = UINT64_MAX};
    struct rf_tree_cursor cursor = rf_group_members(group, rf_slice_text(""), 0);
    for (uint32_t left = group->state_counts[RF_MEMBER_DRAINING]; left > 0;) {
        const struct rf_member *member = rf_group_next(&cursor);
        if (member->state == RF_MEMBER_DRAINING) {
            drains.since_ms = rf_earlier(drains.since_ms, member->since_ms);
            drains.unhealthy_count += member->is_unhealthy;
            left--;
        }
    }
    return drains;
}

static void write_drain_time(struct rf_writer *out, const struct rf_group *group)
{
    const uint64_t since_ms = drains_of(group).since_ms;
    if (since_ms != UINT64_MAX) {
        write_label(out, "regfast_group_drain_timestamp_seconds{group=", group->name);
        rf_write_format(out, "} %" PRIu64 "\n", since_ms / 1000);
    }
}

/* A member that is drained for maintenance is expected to fail its check. */
static void write_unhealthy_count(struct rf_writer *out, const struct rf_group *group)
{
    write_label(out, "regfast_group_unhealthy_members{group=", group->name);
    rf_write_format(out, "} %zu\n", group->unhealthy_count - drains_of(group).unhealthy_count);
}

static void write_next_weights_count(struct rf_writer *out, const struct rf_group *group)
{
    if (group->next_weights_count > 0) {
        write_label(out, "regfast_group_next_weight_members{group=", group->name);
        rf_write_format(out, "} %zu\n", group->next_weights_count);
    }
}

/* Zeros are written too, because the alerts take the median of all registries. */
static void write_handover_problems(struct rf_writer *out, const struct rf_group *group)
{
    for (int problem = 0; problem < RF_HANDOVER_PROBLEMS_COUNT; problem++) {
        write_label(out, "regfast_group_handover_problems{group=", group->name);
        rf_write_format(out, ",kind=\"%s\"} %u\n", rf_handover_problem_name(problem),
                        group->handover_problem_counts[problem]);
    }
}

/* A series for each member would be unbounded; member lists have those loads. */
static void write_load(struct rf_writer *out, const struct rf_group *group)
{
    double largest = 0;
    RF_GROUP_EACH(member, group) {
        if (rf_load_takes_part(member) && (double)member->load / member->weight > largest) {
            largest = (double)member->load / member->weight;
        }
    }
    if (largest > 0) {
        write_label(out, "regfast_group_load{group=", group->name);
        rf_write_format(out, ",kind=\"largest\"} %.1f\n", largest * RF_REPLICAS_DEFAULT);
        write_label(out, "regfast_group_load{group=", group->name);
        rf_write_format(out, ",kind=\"mean\"} %.1f\n",
                        rf_group_load_mean(group) * RF_REPLICAS_DEFAULT);
    }
}

static void write_panic(struct rf_writer *out, const struct rf_group *group)
{
    write_label(out, "regfast_group_panic{group=", group->name);
    rf_write_format(out, "} %d\n", group->is_panic);
}

static void write_largest_share(struct rf_writer *out, const struct rf_group *group)
{
    group = rf_group_for_shares(group);
    if (rf_api_has_shares(group)) {
        write_label(out, "regfast_group_largest_share_ratio{group=", group->name);
        rf_write_format(out, "} %.6f\n", (double)rf_group_share_max(group));
    }
}

static void write_down(struct rf_writer *out, const char *group, bool is_down)
{
    write_label(out, "regfast_group_down{group=", group);
    rf_write_format(out, "} %d\n", is_down);
}

/* Zeros are written too. Otherwise increase() would miss the first exit. NULL: all are 0. */
static void write_exits(struct rf_writer *out, const char *group, const uint64_t *counts)
{
    for (int reason = 0; reason < RF_MEMBER_REASONS_COUNT; reason++) {
        if (rf_reason_is_exit(reason)) {
            write_label(out, "regfast_member_exits_total{group=", group);
            rf_write_format(out, ",reason=\"%s\"} %" PRIu64 "\n", rf_member_reason_name(reason),
                            counts != nullptr ? counts[reason] : 0);
        }
    }
}

/* The next group from *index on that has recent exits, but is not exported any more; or NULL. */
static const struct rf_group_exits *next_former(const struct rf_catalog *catalog, size_t *index)
{
    while (catalog->exits != nullptr && *index < catalog->exits->count) {
        const struct rf_group_exits *entry = &catalog->exits->groups[(*index)++];
        if (rf_group_exits_are_recent(entry, rf_clock_ns()) &&
            (rf_catalog_group(catalog, entry->group, strlen(entry->group)) == nullptr ||
             !rf_catalog_has_metrics_for(catalog, entry->group))) {
            return entry;
        }
    }
    return nullptr;
}

/* These families outlive their groups. */
static void encode_outages(struct rf_writer *out, const struct rf_catalog *catalog)
{
    const struct rf_group_exits *entry;
    write_family(out, RF_METRIC_regfast_group_down);
    for (size_t i = 0; i < exported_count(catalog) && !out->has_failed; i++) {
        const struct rf_group *group = rf_catalog_group_at(catalog, i);
        entry = rf_exits_find(catalog->exits, group->name);
        write_down(out, group->name,
                   rf_group_is_down(group) || rf_group_exits_show_loss(entry, rf_clock_ns()));
    }
    for (size_t i = 0; !out->has_failed && (entry = next_former(catalog, &i)) != nullptr;) {
        if (entry->is_lost) {
            write_down(out, entry->group, true);
        }
    }
    write_family(out, RF_METRIC_regfast_member_exits_total);
    write_exits(out, RF_OTHER_GROUPS, catalog->exits != nullptr ? catalog->exits->others : nullptr);
    for (size_t i = 0; i < exported_count(catalog) && !out->has_failed; i++) {
        const char *group = rf_catalog_group_at(catalog, i)->name;
        entry = rf_exits_find(catalog->exits, group);
        if (strcmp(group, RF_OTHER_GROUPS) != 0) {
            write_exits(out, group, entry != nullptr ? entry->counts : nullptr);
        }
    }
    for (size_t i = 0; !out->has_failed && (entry = next_former(catalog, &i)) != nullptr;) {
        write_exits(out, entry->group, entry->counts);
    }
}

static void encode_groups(struct rf_writer *out, const struct rf_body_view *view)
{
    static const struct {
        enum rf_metric family;
        void (*write)(struct rf_writer *out, const struct rf_group *group);
    } families[] = {
        {RF_METRIC_regfast_group_members, write_member_counts},
        {RF_METRIC_regfast_group_unhealthy_members, write_unhealthy_count},
        {RF_METRIC_regfast_group_drain_timestamp_seconds, write_drain_time},
        {RF_METRIC_regfast_group_next_weight_members, write_next_weights_count},
        {RF_METRIC_regfast_group_handover_problems, write_handover_problems},
        {RF_METRIC_regfast_group_load, write_load},
        {RF_METRIC_regfast_group_panic, write_panic},
        {RF_METRIC_regfast_group_largest_share_ratio, write_largest_share},
    };
    const size_t count = exported_count(view->catalog);
    for (size_t k = 0; k < RF_COUNTOF(families); k++) {
        write_family(out, families[k].family);
        for (size_t i = 0; i < count && !out->has_failed; i++) {
            families[k].write(out, rf_catalog_group_at(view->catalog, i));
        }
    }
    encode_outages(out, view->catalog);
}

/* A hash of what changes without a new version: the exported groups' rings, and how many groups
 * have recent exits. */
static uint64_t variant_of_groups(const struct rf_body_view *view)
{
    uint64_t versions[RF_METRICS_GROUPS_MAX] = {};
    for (size_t i = 0; i < exported_count(view->catalog); i++) {
        const struct rf_group *group = rf_group_for_shares(rf_catalog_group_at(view->catalog, i));
        versions[i] = rf_ring_has_shares(group->ring) ? group->version : 0;
    }
    const struct rf_exits *exits = view->catalog->exits;
    const uint64_t now_ns = rf_clock_ns();
    uint64_t recent_count = 0;
    for (size_t i = 0; exits != nullptr && i < exits->count; i++) {
        recent_count += rf_group_exits_are_recent(&exits->groups[i], now_ns);
    }
    return XXH3_64bits_withSeed(versions, sizeof(versions), recent_count);
}

/* Asks for the ring of each exported group only once, since their budget may not hold them all.
 * False: the call is suspended, or has failed. */
static bool build_rings(struct rf_rpc *call, const struct rf_service_context *context)
{
    const struct rf_catalog *catalog = context->catalog;
    size_t *next = rf_rpc_state(call, sizeof(*next), nullptr);
    for (; next != nullptr && *next < exported_count(catalog); ++*next) {
        const struct rf_group *group = rf_catalog_group_at(catalog, *next);
        const struct rf_slice name = rf_slice(group->name, group->name_size);
        if (rf_service_use(context, name, RF_NEED_SHARES).unbuilt != nullptr) {
            rf_rpc_await_ring(call, context);
            return false;
        }
        call->ring.end_ns = 0; /* each ring has its own timeout */
    }
    return next != nullptr;
}

void rf_monitor_metrics(const struct rf_request *request)
{
    static const struct rf_body_format format = {
        .encode = encode_groups, .variant = variant_of_groups, .is_essential = true};
    struct rf_rpc *call = request->call;
    const struct rf_service_context *context = request->context;
    call->reply.body.critical_kib = UINT16_MAX;
    bool wants_shares;
    if (!rf_api_get_flag(request, "shares", "true", &wants_shares) ||
        (wants_shares && !build_rings(call, context))) {
        return;
    }
    struct rf_body_view view = rf_rpc_view(call, context, nullptr);
    view.state = rf_service_list(context->catalog).state;
    call->work += rf_work_of_statistics(context) + 8 * exported_count(context->catalog);
    if (rf_rpc_attach_body(call, context, &format, &view) != nullptr) {
        struct rf_writer *out = rf_rpc_reply(call, 200, "text/plain; version=0.0.4; charset=utf-8");
        write_node(out, context);
        write_hosts(out, context->info);
        write_counters(out, context->info);
        write_requests(out, context->info);
        write_latency(out, context->info);
    }
}

/* ---- service discovery ---- */

/* A label name may contain only letters, digits and "_". */
/* Keys such as a.b and a_b give the same label. The last one, in the order of keys, is written. */
static void write_meta_labels(struct rf_writer *out, const char *meta)
{
    struct rf_meta_strings strings;
    rf_meta_split(meta, &strings);
    for (size_t i = 0; i < strings.count; i++) {
        for (char *c = strings.keys[i]; *c != '\0'; c++) {
            if (!isalnum((unsigned char)*c)) {
                *c = '_';
            }
        }
    }
    for (size_t i = 0; i < strings.count; i++) {
        bool is_repeated = false;
        for (size_t later = i + 1; later < strings.count && !is_repeated; later++) {
            is_repeated = strcmp(strings.keys[i], strings.keys[later]) == 0;
        }
        if (!is_repeated) {
            rf_write(out, ",\"__meta_regfast_meta_");
            rf_write(out, strings.keys[i]);
            rf_write_json(out, "\":", strings.values[i]);
        }
    }
}

static void write_target(struct rf_writer *out, const struct rf_member *member)
{
    rf_write_json(out, "{\"targets\":[", member->addr);
    rf_write_json(out, "],\"labels\":{\"__meta_regfast_group\":", member->group);
    rf_write_json(out, ",\"__meta_regfast_id\":", member->id);
    rf_write_json(out, ",\"__meta_regfast_state\":", rf_member_state_name(member->state));
    rf_write_json(out, ",\"__meta_regfast_health\":", rf_member_health_name(member->is_unhealthy));
    rf_write(out, ",\"__meta_regfast_in_ring\":");
    rf_write(out, rf_member_is_in_ring(member) ? "\"true\"" : "\"false\"");
    rf_write_json(out, ",\"__meta_regfast_source\":", rf_member_source_name(member->source));
    write_meta_labels(out, member->meta);
    char weight[RF_DECIMAL_SIZE];
    (void)rf_decimal(weight, member->weight);
    rf_write_json(out, ",\"__meta_regfast_weight\":", weight);
    rf_write(out, "}}");
}

static void encode_targets(struct rf_writer *out, const struct rf_body_view *view)
{
    rf_write(out, "[");
    struct rf_tree_cursor cursor = rf_group_members(view->group, rf_slice_text(""), 0);
    const struct rf_member *member;
    while (!out->has_failed && (member = rf_group_next(&cursor)) != nullptr) {
        if (rf_member_state_is_running(member->state)) {
            rf_write_comma(out);
            rf_body_write_member(out, view, member, cursor.value, write_target);
        }
    }
    rf_write(out, "]\n");
}

/* The progress of a list of all targets, which is sent in parts. It has only names, so it keeps no
 * catalog alive. Members are visited in the order of those names, so none is visited twice,
 * whatever has changed. */
struct listing {
    /* A hash of the patterns of groups that the token could read when the reply began; 0: it could
     * read all. If a reload changes them, the reply is aborted. */
    uint64_t readable_hash;

    bool has_target; /* A target has been written, so the next one needs a comma. */

    /* The last member that was visited. Both names are empty before the first. */
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
};

/* A slow reader keeps its part. So while buffers are low, a part usually fits the smallest buffer.
 * The first part does not shrink, so that a critical pool refuses it, as it does any long reply. */
static size_t part_size(const struct rf_rpc_reply *reply)
{
    const bool is_small = reply->has_parts && rf_buffer_pool_is_low(reply->body.pool);
    return is_small ? RF_BUFFER_SMALL_SIZE / 2 : 16 * 1024;
}

/* Writes the targets of a group whose ids are above `after`. False: the part is full, and the group
 * has more members. */
static bool continue_group(struct rf_rpc *call, const struct rf_group *group, const char *after)
{
    constexpr int WORK_PER_MEMBER = 16;
    struct listing *listing = call->state;
    struct rf_writer *out = &call->reply.body;
    struct rf_tree_cursor cursor = rf_group_members(group, rf_slice_text(after), 0);
    for (const struct rf_member *member; (member = rf_group_next(&cursor)) != nullptr;) {
        if (out->has_failed || rf_writer_size(out) + call->work >= part_size(&call->reply)) {
            return false;
        }
        if (rf_member_state_is_running(member->state)) {
            rf_write(out, listing->has_target ? "," : "");
            write_target(out, member);
            listing->has_target = true;
        }
        call->work += WORK_PER_MEMBER;
        (void)stpcpy(listing->group, group->name);
        (void)stpcpy(listing->id, member->id);
    }
    return true;
}

/* Writes the next part of the list. False: another part must follow. */
static bool continue_listing(struct rf_rpc *call, const struct rf_catalog *catalog,
                             struct rf_slice readable)
{
    const struct listing *listing = call->state;
    const struct rf_slice last = rf_slice_text(listing->group);
    const struct rf_group *group = rf_catalog_group(catalog, last.data, last.size);
    if (group != nullptr && !continue_group(call, group, listing->id)) {
        return false;
    }
    struct rf_group_list list = rf_group_list(catalog, readable, last);
    while ((group = rf_group_list_next(&list)) != nullptr) {
        if (!continue_group(call, group, "")) {
            return false;
        }
    }
    return true;
}

/* The list of all groups has about 600 bytes for each member, so it is sent in parts, each from the
 * catalog of its moment. The reply breaks if a part would not be given under the same conditions as
 * the first. */
static void stream_targets(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    const struct rf_service_context *context = request->context;
    struct listing *listing = rf_rpc_state(call, sizeof(*listing), nullptr);
    struct rf_result result;
    if (listing == nullptr || !rf_api_admit_discovery(request, rf_slice_text(""), &result)) {
        return;
    }
    const struct rf_slice readable = rf_readable_groups(context, call->token);
    const uint64_t readable_hash =
        readable.data != nullptr ? XXH3_64bits(readable.data, readable.size) : 0;
    if (!call->reply.has_parts) {
        call->reply.state = result.state;
        listing->readable_hash = readable_hash;
        rf_write(rf_request_reply_json(request), "[");
    } else if (context->is_stopping || readable_hash != listing->readable_hash ||
               rf_reply_mark_of(result.state) > rf_reply_mark_of(call->reply.state)) {
        rf_rpc_fail(call, RF_CODE_UNAVAILABLE, "the list was interrupted; retry");
        return;
    }
    if (continue_listing(call, context->catalog, readable)) {
        rf_write(&call->reply.body, "]\n");
    } else {
        call->reply.body.critical_kib = UINT16_MAX; /* a large target must not break the reply */
        rf_rpc_continue_reply(call);
    }
}

void rf_monitor_targets(const struct rf_request *request)
{
    static const struct rf_body_format format = {.encode = encode_targets};
    if (rf_request_query(request, "group").size == 0) {
        stream_targets(request);
    } else {
        rf_api_reply_discovery(request, &format, "[]\n");
    }
}
