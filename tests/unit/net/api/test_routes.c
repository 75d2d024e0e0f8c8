/* SPDX-License-Identifier: MIT
 *
 * The routes behind HTTP/1.1, on a virtual clock: the states of a registry that real processes
 * reach only after minutes. tests/system/api has the ordinary answers.
 */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "net/base/scan.h"
#include "net/protocol/detect.h"
#include "net/protocol/http/http.h"
#include "net/protocol/http2/http2.h"
#include "tests/support/sample_catalog.h"

#define INSTANCE "0000000000000abc"
#define EVENTS "Accept: text/event-stream\r\n"
#define assert_has(text, part) assert_string_equal(found_in(text, part), part)

static struct rf_member_table *table;
static struct rf_server_counters counters;
static struct rf_sampler sampler;
static struct rf_balancers balancers;
static struct rf_histogram latency;
static struct rf_watches watches;
static struct rf_buffer_pool pool;
static struct rf_service_context context;
static struct rf_peer peer;
static struct rf_protocol_result result;
static enum rf_protocol_status status;
static char heard[2 * 1024 * 1024];
static struct rf_info_source info = {
    .program_version = "1",
    .node_id = "n",
    .engine = "epoll",
    .engine_reason = "asked for",
    .instance = 0xabc,
    .workers_count = 1,
    .counters = (const struct rf_server_counters *const[]){&counters},
    .latencies = (const struct rf_histogram *const[]){&latency},
};

static const char *found_in(const char *text, const char *part)
{
    return strstr(text, part) != nullptr ? part : text;
}

/* Feeds `text`, with the least room that the machine asks for. Returns all that it writes. */
static const char *say(const char *text)
{
    size_t size = 0;
    result.need = 1;
    do {
        assert_true(size + result.need < sizeof(heard));
        status = rf_http_protocol.feed(&peer, &context, (const uint8_t *)text, strlen(text),
                                       (uint8_t *)heard + size, result.need, &result);
        text += result.consumed;
        size += result.written;
    } while (status == RF_PROTOCOL_NEED_OUTPUT);
    heard[size] = '\0';
    return heard;
}

static const char *get_with(const char *target, const char *headers)
{
    char request[512];
    snprintf(request, sizeof(request), "GET %s HTTP/1.1\r\nHost: x\r\n%s\r\n", target, headers);
    return say(request);
}

static const char *get(const char *target)
{
    return get_with(target, "");
}

/* Lets time pass, and calls the machine only where a worker would. */
static const char *after(uint64_t seconds)
{
    context.now_ns += seconds * RF_S;
    rf_watches_scan(&watches, context.catalog, context.now_ns);
    if (rf_watches_take(&watches) != nullptr) {
        rf_http_protocol.notify(&peer, &context, nullptr, 0, &result);
    }
    return result.deadline_ns != 0 && result.deadline_ns <= context.now_ns ? say("") : "";
}

static void publish(void)
{
    rf_catalog_free((struct rf_catalog *)context.catalog);
    context.catalog = sample_commit(table);
    rf_watches_published(&watches);
}

static void join(const char *group, const char *id)
{
    sample_put(table, group, id, "h:1", 10, RF_MEMBER_ALIVE);
    publish();
}

static void set_cluster_state(enum rf_cluster_state cluster_state)
{
    assert_true(rf_member_table_set_freshness(table, rf_freshness_of(cluster_state)));
    publish();
}

static int set_up(void **)
{
    table = sample_member_table();
    rf_watches_init(&watches, &counters);
    pool = (struct rf_buffer_pool){.size_max = 8 << 20};
    context = (struct rf_service_context){.info = &info,
                                          .counters = &counters,
                                          .sampler = &sampler,
                                          .balancers = &balancers,
                                          .watches = &watches,
                                          .pool = &pool,
                                          .now_ns = RF_S,
                                          .timeout_ns = 10 * RF_S};
    info.is_leaving = false;
    publish();
    return 0;
}

static int tear_down(void **)
{
    rf_http_protocol.end(&peer);
    rf_watches_fini(&watches);
    rf_buffer_pool_fini(&pool);
    rf_catalog_free((struct rf_catalog *)context.catalog);
    rf_member_table_free(table);
    return 0;
}

static void first_bytes_tell_the_version_of_http(void **)
{
    static const struct {
        const char *bytes;
        const struct rf_protocol *protocol;
    } cases[] = {
        {"GET ", &rf_http_protocol},
        {"OPTIONS ", &rf_http_protocol},
        {"PROPFIND", &rf_http_protocol},
        {"\x16", &rf_http_protocol},
        {"PRI ", &rf_http2_protocol},
        {"PING\r", nullptr},
        {"SSH-", nullptr},
        {"A ", nullptr},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        const struct rf_protocol *protocol;
        const size_t size = strlen(cases[i].bytes);
        assert_false(rf_detect((const uint8_t *)cases[i].bytes, size - 1, &protocol));
        assert_true(rf_detect((const uint8_t *)cases[i].bytes, size, &protocol));
        assert_ptr_equal(protocol, cases[i].protocol);
    }
}

static void a_control_character_is_found_beside_any_byte_at_any_place(void **)
{
    for (unsigned pair = 0; pair < 65536; pair++) {
        for (size_t at = 0; at < 10; at++) {
            uint8_t text[] = "ordinary text";
            const uint8_t a = text[at] = (uint8_t)pair;
            const uint8_t b = text[at + 1] = (uint8_t)(pair >> 8);
            assert_int_equal(rf_scan_has_control(rf_slice(text, sizeof(text) - 1)),
                             (iscntrl(a) && a != '\t') || (iscntrl(b) && b != '\t'));
        }
    }
}

static void each_route_says_how_far_the_registry_can_be_trusted(void **)
{
    static const char *const routes[][2] = {
        {"/v1/match/web/k", "/v1/match/new/k"},
        {"/v1/owners/web/k", "/v1/owners/gone/k"},
        {"/v1/explain/web/k", "/v1/explain/new/k"},
        {"/v1/groups/web", "/v1/groups/new"},
        {"/v1/groups/web/members/web-1", "/v1/groups/new/members/web-1"},
        {"/match?group=web", "/match?group=new"},
        {"/members?group=web", "/members?group=new"},
        {"/v1/sd/prometheus?group=web", "/v1/sd/prometheus?group=new"},
        {"/v1/sd/traefik?group=web", "/v1/sd/traefik?group=new"},
    };
    for (int cluster_state = RF_CLUSTER_ALONE; cluster_state <= RF_CLUSTER_UNAVAILABLE;
         cluster_state++) {
        set_cluster_state(cluster_state);
        for (size_t i = 0; i < RF_COUNTOF(routes); i++) {
            assert_has(get(routes[i][0]),
                       cluster_state == RF_CLUSTER_UNAVAILABLE ? " 503 " : " 200 ");
            assert_int_equal(strstr(heard, "\r\nregfast-stale: 1\r\n") != nullptr,
                             cluster_state == RF_CLUSTER_STALE);
            assert_int_equal(strstr(heard, "\r\nregfast-stale: alone\r\n") != nullptr,
                             cluster_state == RF_CLUSTER_ALONE);
            if (cluster_state == RF_CLUSTER_ALONE) {
                assert_has(get(routes[i][1]), "\r\nregfast-stale: alone\r\n");
                assert_null(strstr(heard, " 503 "));
            } else {
                assert_has(get(routes[i][1]), " 503 ");
                assert_null(strstr(heard, "ETag"));
            }
        }
        assert_has(get("/v1/groups"),
                   cluster_state == RF_CLUSTER_UNAVAILABLE ? " 503 " : "regfast-stale");
        assert_has(get("/readyz"), cluster_state == RF_CLUSTER_ALONE ? " 200 " : " 503 ");
        assert_has(get("/livez"), " 200 ");
        char series[128];
        snprintf(series, sizeof(series),
                 "regfast_cluster_state{scope=\"registry\",state=\"%s\"} 1\n",
                 rf_cluster_state_name(cluster_state));
        assert_has(get("/metrics"), series);
    }
}

static void a_proxy_gets_only_current_answers_unless_it_allows_others(void **)
{
    static const struct {
        struct rf_freshness freshness;
        const char *web, *etcd; /* in the replies about these groups, with allow=stale */
    } cases[] = {
        {{.alone_s = RF_WAIT_S_MAX}, "regfast-stale: alone\r\nRegfast-Id: web-", "Regfast-Id: a"},
        {{.current_s = 0}, "regfast-stale: 1\r\nRegfast-Id: web-", "Regfast-Id: a"},
        {{.is_unavailable = true}, " 503 ", "Regfast-Id: a"},
        {{.current_s = RF_WAIT_S_MAX, .external_states[RF_MEMBER_ETCD] = RF_CLUSTER_STALE},
         "no-store",
         "regfast-stale: 1\r\nRegfast-Id: a"},
        {{.external_states[RF_MEMBER_ETCD] = RF_CLUSTER_STALE},
         "Regfast-Id: web-",
         "Regfast-Id: a"},
    };
    join("etcd", "a");
    rf_member_table_set_origin(table, "etcd", (struct rf_group_origin){.source = RF_MEMBER_ETCD});
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        assert_true(rf_member_table_set_freshness(table, cases[i].freshness));
        publish();
        assert_has(get_with("/v1/route/web?header=key&allow=stale", "Key: k\r\n"), cases[i].web);
        assert_has(get_with("/v1/route/etcd?header=key&allow=stale", "Key: k\r\n"), cases[i].etcd);
        assert_has(get_with("/v1/route/new?header=key&allow=stale", "Key: k\r\n"), " 503 ");
        const char *own = cases[i].freshness.current_s > 0 ? " 200 " : " 503 ";
        assert_has(get_with("/v1/route/web?header=key", "Key: k\r\n"), own);
        assert_has(get("/readyz?require=current"), own);
        assert_has(get_with("/v1/route/etcd?header=key", "Key: k\r\n"),
                   cases[i].freshness.external_states[RF_MEMBER_ETCD] == RF_CLUSTER_CURRENT
                       ? " 200 "
                       : "allow=stale");
        assert_has(get_with("/v1/route/new?header=key", "Key: k\r\n"), " 503 ");
    }
    assert_has(get_with("/v1/route/web?header=key&allow=all", "Key: k\r\n"), "expected stale");
    assert_has(get("/readyz?require=more"), "expected current");
}

static void a_registry_is_ready_from_its_first_catalog_until_it_leaves(void **)
{
    rf_member_table_mark(table);
    rf_member_table_sweep(table);
    set_cluster_state(RF_CLUSTER_UNAVAILABLE);
    assert_has(get("/readyz"), "is starting");
    join(RF_REGISTRY_GROUP, "n");
    assert_has(get("/readyz"), "has not joined the cluster");
    set_cluster_state(RF_CLUSTER_CURRENT);
    assert_has(get("/readyz"), " 200 ");
    info.is_leaving = true;
    assert_has(get("/readyz"), "is leaving");
}

static void leave(const char *group, const char *id)
{
    assert_int_equal(rf_member_table_remove(table, group, id), 1);
    publish();
}

static void one_member_is_returned_with_its_details(void **)
{
    assert_has(get("/v1/groups/web/members/x"), "no member 'x' in the group 'web'");
    assert_has(get("/v1/groups/db/members/web-1"), " 404 ");
    const struct rf_member member = {.id = "web-1",
                                     .group = "db",
                                     .addr = "h:1",
                                     .weight = 1,
                                     .has_weight = true,
                                     .is_unhealthy = true,
                                     .meta = "a.b=\"\nzone=\n",
                                     .output = "refused",
                                     .since_ms = 1709251199999,
                                     .instance = 7,
                                     .ttl_s = 9,
                                     .source = RF_MEMBER_LEASE,
                                     .reason = RF_REASON_CHECK_FAILED};
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
    publish();
    assert_has(
        get("/v1/groups/db/members/web-1"),
        "\"reason\":\"check_failed\",\"since\":\"2024-02-29T23:59:59.999Z\",\"failure\":\"error\","
        "\"output\":\"refused\","
        "\"source\":\"lease\",\"ttl\":9,\"instance\":7,\"meta\":{\"a.b\":\"\\\"\",\"zone\":\"\"}");
    assert_has(get("/v1/groups/web/members/web-1"), "\"source\":\"gossip\",\"meta\":{}");
    assert_has(get("/v1/sd/prometheus?group=db"), "\"__meta_regfast_meta_a_b\":\"\\\"\"");

    struct rf_member twice = member;
    twice.meta = "a.b=1\na0=2\na_b=3\n";
    assert_int_equal(rf_member_table_put(table, &twice, nullptr), 1);
    publish();
    assert_has(get("/v1/sd/prometheus?group=db"),
               "\"lease\",\"__meta_regfast_meta_a0\":\"2\",\"__meta_regfast_meta_a_b\":\"3\",");
}

static void a_group_that_may_exist_is_awaited(void **)
{
    assert_true(rf_member_table_set_freshness(
        table, (struct rf_freshness){.current_s = RF_WAIT_S_MAX, .is_warming_up = true}));
    publish();
    assert_has(get("/v1/groups/new"), "started less than 30 s ago");
    assert_string_equal(get("/v1/groups/new?wait=30s"), "");
    join("new", "a");
    assert_has(after(1), " 200 ");
    assert_has(get_with("/v1/groups/never", EVENTS), " 200 ");
    assert_null(strstr(heard, "data:"));
    set_cluster_state(RF_CLUSTER_CURRENT);
    assert_has(after(1), "\"members\":[]}");
}

static void a_long_poll_ends_by_a_change_by_time_or_by_a_stop(void **)
{
    assert_string_equal(get("/v1/groups/web?wait=30s&since=" INSTANCE "-1"), "");
    join("other", "o");
    assert_string_equal(after(1), "");
    join("web", "web-4");
    assert_has(after(1), "ETag: \"" INSTANCE "-3\"");

    assert_string_equal(
        get_with("/v1/match/web/k?wait=1m", "If-None-Match: W/\"" INSTANCE "-3\"\r\n"), "");
    assert_string_equal(after(59), "");
    assert_has(after(1), " 304 ");

    assert_string_equal(get("/v1/groups?wait=30s&since=" INSTANCE "-3"), "");
    assert_string_equal(after(1), "");
    join("third", "t");
    assert_has(after(1), "\"third\"");

    assert_has(get("/v1/groups/web?wait=30s&since=def-3"), " 200 "); /* of another registry */
    assert_string_equal(get("/v1/groups/web?wait=30s&since=" INSTANCE "-3"), "");
    context.is_stopping = true;
    assert_has(say(""), " 200 ");
    assert_has(heard, "Connection: close");
}

static void a_stream_follows_a_group_from_before_its_beginning_to_after_its_end(void **)
{
    static const char empty[] =
        "\"snapshot\":true,\"stale\":false,\"removed\":[],\"members\":[]}\n\n";
    assert_has(get_with("/v1/groups/new", EVENTS), empty);
    assert_string_equal(after(0), "");
    assert_string_equal(after(5), "3\r\n:\n\n\r\n");
    join("new", "a");
    assert_has(after(1),
               "\"snapshot\":true,\"stale\":false,\"removed\":[],\"members\":[{\"id\":\"a\"");
    join("new", "b");
    assert_has(after(1),
               "\"snapshot\":false,\"stale\":false,\"removed\":[],\"members\":[{\"id\":\"b\"");
    leave("new", "a");
    assert_has(after(1), "\"removed\":[\"a\"],\"members\":[]}");
    leave("new", "b");
    assert_has(after(1), empty);
}

static void a_stream_goes_on_after_a_break_and_tells_when_it_is_stale(void **)
{
    join("web", "web-4");
    join("web", "web-5");
    assert_has(
        get_with("/v1/groups/web?since=" INSTANCE "-1", EVENTS "Last-Event-ID: " INSTANCE "-2\r\n"),
        "\"members\":[{\"id\":\"web-5\"");
    set_cluster_state(RF_CLUSTER_ALONE);
    assert_has(after(1), "\"cluster_state\":\"alone\",\"snapshot\":false,\"stale\":false");
    set_cluster_state(RF_CLUSTER_STALE);
    assert_has(after(1), "\"snapshot\":false,\"stale\":true,\"removed\":[],\"members\":[]}");
    set_cluster_state(RF_CLUSTER_UNAVAILABLE);
    assert_string_equal(after(5), "0\r\n\r\n");
    assert_int_equal(status, RF_PROTOCOL_CLOSE);
}

static void a_server_that_stops_waits_a_moment_for_one_more_request(void **)
{
    context.is_stopping = true;
    context.drain_end_ns = context.now_ns + RF_S;
    assert_string_equal(say(""), "");
    assert_int_equal(status, RF_PROTOCOL_NEED_INPUT);
    assert_string_equal(after(1), "");
    assert_int_equal(status, RF_PROTOCOL_CLOSE);
}

static void any_name_gives_valid_json_and_metrics(void **)
{
    join("\"\\\xff", "<&>\xc3\xa9\xe2\x80\xa8");
    assert_has(
        get("/match?group=%22%5c%FF"),
        "{\"id\":\"\\u003c\\u0026\\u003e\xc3\xa9\\u2028\",\"group\":\"\\\"\\\\\xef\xbf\xbd\",");
    assert_has(get("/metrics"), "{group=\"\\\"\\\\\\\\xff\"} 1.000000\n");
}

static void a_family_has_series_from_several_tables(void **)
{
    static const struct rf_counter_info rows[] = {
        {"a", RF_METRIC_regfast_gossip_bytes_total, "udp,sent"},
        {"b", RF_METRIC_regfast_io_errors_total, "dns"},
        {"c", RF_METRIC_regfast_gossip_bytes_total, "tcp,sent"},
        {"d_ms", RF_METRIC_process_cpu_seconds_total, ""},
    };
    struct rf_counter values[] = {{11}, {22}, {}, {1005}};
    info.others[0] = (struct rf_counters_view){.info = rows, .counters = values, .count = 4};
    get("/metrics");
    info.others[0] = (struct rf_counters_view){};
    assert_has(heard,
               " counter\nregfast_gossip_bytes_total{transport=\"udp\",direction=\"sent\"} 11\n"
               "regfast_gossip_bytes_total{transport=\"tcp\",direction=\"sent\"} 0\n# HELP");
    assert_has(heard, " counter\nregfast_io_errors_total{operation=\"dns\"} "
                      "22\nregfast_io_errors_total{operation=\"accept\"} 0\n");
    assert_has(heard, "\nprocess_cpu_seconds_total 1.005\n");
}

static void metrics_have_a_histogram_and_at_most_1000_groups(void **)
{
    for (int i = 0; i < 1100; i++) {
        char name[16];
        snprintf(name, sizeof(name), "x%04d", i);
        sample_put(table, name, name, "h:1", 1, RF_MEMBER_ALIVE);
    }
    publish();
    rf_histogram_add(&latency, 2048, 3);
    rf_histogram_add(&latency, 4096, 1);
    assert_has(get("/metrics"), "\nregfast_groups 1103\n");
    assert_has(heard, "{group=\"gone\",state=\"failed\"} 1\n");
    assert_has(heard, "x0996");
    assert_null(strstr(heard, "x0997"));
    assert_has(heard, "{le=\"1e-06\"} 0\n");
    assert_has(heard, "{le=\"2.5e-06\"} 3\n");
    assert_has(heard, "{le=\"+Inf\"} 4\nregfast_request_duration_seconds_sum 0.000010240\n");
    assert_has(get("/v1/status"), "\"latency_ns\":[[2303,3],[4607,1]]");
}

static void shares_are_what_keys_find(void **)
{
    sample_put(table, "web", "web-1", "h:1", 10, RF_MEMBER_FAILED);
    join("web", "web-0");
    const struct rf_group *web = rf_catalog_group(context.catalog, "web", 3);
    float found[4] = {};
    for (uint64_t i = 0; i < 65536; i++) {
        for (size_t at = 0; at < 4; at++) {
            found[at] +=
                rf_group_owner(web, i << 48) == rf_group_member_at(web, at) ? 1.0F / 65536 : 0;
        }
    }
    for (size_t i = 0; i < 4; i++) {
        assert_float_equal(rf_group_share(web, rf_group_member_at(web, i)), found[i], 0.002);
    }
    assert_float_equal(rf_group_share_max(web), MAX(found[2], found[3]), 0.002);
}

static void lookups_go_on_while_buffers_are_too_short_for_lists(void **)
{
    struct rf_buffer *taken = rf_buffer_get(&pool, 7 << 20);
    assert_has(get("/v1/groups/big"), "raise -max-buffer-memory");
    assert_has(get_with("/v1/groups/web", EVENTS), " 503 ");
    assert_has(get("/v1/match/big/k"), " 200 ");
    rf_buffer_put(&pool, taken);
    assert_has(get("/v1/groups/big"), "big-399");
}

static void a_busy_worker_answers_lookups_and_defers_the_rest(void **)
{
    static const char *const targets[] = {"/v1/groups/web", "/v1/owners/big/k?n=400", "/metrics"};
    for (size_t i = 0; i < RF_COUNTOF(targets); i++) {
        context.is_busy = true;
        assert_has(get("/v1/match/big/k"), " 200 ");
        assert_has(get("/v1/owners/big/k"), " 200 ");
        assert_has(get("/readyz"), " 200 ");
        char request[128];
        const int size =
            snprintf(request, sizeof(request), "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", targets[i]);
        status = rf_http_protocol.feed(&peer, &context, (const uint8_t *)request, (size_t)size,
                                       (uint8_t *)heard, sizeof(heard), &result);
        assert_true(result.is_turn_over && result.written == 0);
        context.is_busy = false;
        assert_has(say(""), " 200 ");
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(first_bytes_tell_the_version_of_http),
        TEST(a_control_character_is_found_beside_any_byte_at_any_place),
        TEST(each_route_says_how_far_the_registry_can_be_trusted),
        TEST(a_proxy_gets_only_current_answers_unless_it_allows_others),
        TEST(a_registry_is_ready_from_its_first_catalog_until_it_leaves),
        TEST(one_member_is_returned_with_its_details),
        TEST(a_group_that_may_exist_is_awaited),
        TEST(a_long_poll_ends_by_a_change_by_time_or_by_a_stop),
        TEST(a_stream_follows_a_group_from_before_its_beginning_to_after_its_end),
        TEST(a_stream_goes_on_after_a_break_and_tells_when_it_is_stale),
        TEST(a_server_that_stops_waits_a_moment_for_one_more_request),
        TEST(any_name_gives_valid_json_and_metrics),
        TEST(metrics_have_a_histogram_and_at_most_1000_groups),
        TEST(a_family_has_series_from_several_tables),
        TEST(shares_are_what_keys_find),
        TEST(a_busy_worker_answers_lookups_and_defers_the_rest),
        TEST(lookups_go_on_while_buffers_are_too_short_for_lists),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
