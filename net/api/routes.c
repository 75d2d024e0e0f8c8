/* SPDX-License-Identifier: MIT */
#include "net/api/routes.h"

#include "core/base/clock.h"
#include "net/api/legacy/http.h"
#include "net/api/monitor.h"
#include "net/api/ui/ui.h"
#include "net/api/v1/registration.h"
#include "net/api/v1/v1.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"

/* What follows the path of a route. */
enum rest { NOTHING, GROUP, GROUP_AND_KEY, GROUP_AND_MEMBER };

enum kind {
    GET,
    GET_VERSIONED, /* with ETag and long poll: of the group, or without one of the catalog */
    GET_ORIGINAL,  /* as the Go registry: no HEAD, and no complaint about parameters */
    GET_HEALTH,    /* OPTIONS too: HAProxy's checks use it by default */
    POST,
    PUT_DELETE,
};

enum { GET_OR_HEAD = 1U << RF_HTTP_GET | 1U << RF_HTTP_HEAD };

static const struct {
    unsigned bits;
    const char *names;
} methods[] = {
    [GET] = {GET_OR_HEAD, "GET, HEAD"},
    [GET_VERSIONED] = {GET_OR_HEAD, "GET, HEAD"},
    [GET_ORIGINAL] = {1U << RF_HTTP_GET, "GET"},
    [GET_HEALTH] = {GET_OR_HEAD | 1U << RF_HTTP_OPTIONS, "GET, HEAD, OPTIONS"},
    [POST] = {1U << RF_HTTP_POST, "POST"},
    [PUT_DELETE] = {1U << RF_HTTP_PUT | 1U << RF_HTTP_DELETE, "PUT, DELETE"},
};

static const struct route {
    const char *path;
    enum rest rest;
    enum kind kind;
    void (*answer)(const struct rf_query *query);
} routes[] = {
    {"/v1/match/", GROUP_AND_KEY, GET_VERSIONED, rf_v1_match},
    {"/match", NOTHING, GET_ORIGINAL, rf_legacy_match},
    {"/members", NOTHING, GET_ORIGINAL, rf_legacy_members},
    {"/v1/match/", GROUP, POST, rf_v1_match_many},
    {"/v1/owners/", GROUP_AND_KEY, GET_VERSIONED, rf_v1_owners},
    {"/v1/explain/", GROUP_AND_KEY, GET_VERSIONED, rf_v1_explain},
    {"/v1/groups", NOTHING, GET_VERSIONED, rf_v1_groups},
    {"/v1/groups/", GROUP, GET_VERSIONED, rf_v1_group},
    {"/v1/groups/", GROUP_AND_MEMBER, PUT_DELETE, rf_v1_member},
    {"/R/Match", NOTHING, POST, rf_connect_match},
    {"/R/Members", NOTHING, POST, rf_connect_members},
    {"/v1/sd/prometheus", NOTHING, GET, rf_monitor_targets},
    {"/metrics", NOTHING, GET, rf_monitor_metrics},
    {"/livez", NOTHING, GET_HEALTH, rf_monitor_live},
    {"/readyz", NOTHING, GET_HEALTH, rf_monitor_ready},
    {"/openapi.json", NOTHING, GET, rf_v1_openapi},
    {"/", NOTHING, GET, rf_ui_html},
    {"/v1/status", NOTHING, GET, rf_ui_status},
    {"/v1/ring/", GROUP, GET_VERSIONED, rf_ui_ring},
    {"/v1/changes", NOTHING, GET, rf_ui_changes},
    {"/v1/registries", NOTHING, GET, rf_ui_registries},
};

static enum rest rest_of(struct rf_slice rest)
{
    return rest.size == 0                              ? NOTHING
           : memchr(rest.data, '/', rest.size) == NULL ? GROUP
                                                       : GROUP_AND_KEY;
}

/* "GROUP/members/ID" */
static bool names_member(struct rf_slice rest)
{
    (void)rf_scan_until(&rest, '/');
    return rf_scan_skip(&rest, "members/") && memchr(rest.data, '/', rest.size) == NULL;
}

static const struct route *find_route(struct rf_slice path, struct rf_slice *ret_rest)
{
    for (size_t i = 0; i < sizeof(routes) / sizeof(routes[0]); i++) {
        struct rf_slice rest = path;
        if (!rf_scan_skip(&rest, routes[i].path)) {
            continue;
        }
        if (routes[i].kind == GET_ORIGINAL) { /* the Go registry redirects /match/ to /match */
            (void)rf_scan_skip(&rest, "/");
        }
        if (routes[i].rest == GROUP_AND_MEMBER ? names_member(rest)
                                               : rest_of(rest) == routes[i].rest) {
            *ret_rest = rest;
            return &routes[i];
        }
    }
    return NULL;
}

static void refuse_path(struct rf_rpc *call, struct rf_slice path)
{
    struct rf_slice rest = path;
    if (rf_scan_skip(&rest, "/v1")) {
        rf_rpc_fail(call, 404, "no route %s; try /v1/match/GROUP/KEY, or see /openapi.json",
                    RF_SCAN_QUOTED(path));
    } else if (rf_scan_skip(&rest, "/regfast.v1.") || rf_scan_skip(&rest, "/grpc.")) {
        rf_rpc_fail(call, 415,
                    "%s takes application/grpc or application/proto; for JSON see /openapi.json",
                    RF_SCAN_QUOTED(path));
    } else { /* as the Go registry */
        rf_rpc_count_failure(call, 501);
        rf_write(rf_rpc_reply(call, 404, "text/plain"), "404 page not found");
    }
}

static bool admit_method(struct rf_rpc *call, const struct route *route, struct rf_slice path)
{
    if ((methods[route->kind].bits & 1U << call->request.method) != 0) {
        return true;
    }
    call->reply.field = (struct rf_rpc_field){"Allow", methods[route->kind].names};
    const char *remedy = route->answer == rf_v1_match_many
                             ? "for one key use GET /v1/match/GROUP/KEY"
                             : "see /openapi.json";
    rf_rpc_fail(call, 405, "%s takes only %s; %s", RF_SCAN_QUOTED(path), call->reply.field.value,
                remedy);
    return false;
}

/* ---- ETag and long poll ---- */

static bool parse_wait(const struct rf_query *query, uint64_t *ret_wait_ns)
{
    struct rf_slice unit = query->wait;
    uint64_t count = UINT64_MAX;
    (void)rf_scan_number(&unit, 10, &count); /* without a number it stays too large */
    const uint64_t unit_ms = rf_scan_is(unit, "ms")  ? 1
                             : rf_scan_is(unit, "s") ? 1000
                             : rf_scan_is(unit, "m") ? 60 * 1000
                                                     : 0;
    if (unit_ms == 0 || count > RF_WAIT_MS_MAX / unit_ms) {
        rf_rpc_fail(query->call, 400, "wait %s: give a time such as 500ms or 30s, at most %dm",
                    RF_SCAN_QUOTED(query->wait), RF_WAIT_MS_MAX / 60000);
        return false;
    }
    *ret_wait_ns = count * unit_ms * RF_MS;
    return true;
}

/* Whether to answer now. If not, the call waits for a change of the group `name`, or has failed. */
static bool is_time(const struct rf_query *query, struct rf_slice name, struct rf_version version)
{
    struct rf_rpc *call = query->call;
    const struct rf_service_context *context = query->context;
    struct rf_version since = call->request.cached;
    uint64_t wait_ns = 0;
    if ((query->since.size > 0 && !rf_rpc_parse_since(call, query->since, &since)) ||
        (query->wait.size > 0 && !parse_wait(query, &wait_ns))) {
        return false;
    }
    const uint64_t end_ns = call->request.begun_ns + wait_ns;
    if (!rf_version_is(since, version) || end_ns <= context->now_ns || context->is_stopping) {
        return true;
    }
    rf_rpc_watch(call, context, name, end_ns);
    return false;
}

static void answer_versioned(const struct rf_query *query, const struct route *route)
{
    struct rf_rpc_reply *reply = &query->call->reply;
    const struct rf_slice name = {query->group.data,
                                  route->rest == NOTHING ? 0 : query->group.size};
    const struct rf_version version = {query->context->info->instance,
                                       rf_watched_version(query->context->catalog, name)};
    if (!is_time(query, name, version)) {
        return;
    }
    reply->version = version;
    route->answer(query);
    if (reply->status == 200 && rf_version_is(query->call->request.cached, version)) {
        reply->status = 304; /* rf_api_answer drops the body */
        reply->type = NULL;
    }
}

static void answer(const struct rf_query *query, const struct route *route)
{
    const struct rf_rpc_request *request = &query->call->request;
    if (query->wrong.size > 0 && route->kind != GET_ORIGINAL) {
        rf_rpc_fail(query->call, 400, "%s is not percent-encoded: write %% as %%25, and ; as %%3B",
                    RF_SCAN_QUOTED(query->wrong));
    } else if (route->answer == rf_v1_group && request->wants_events &&
               request->method == RF_HTTP_GET) {
        rf_v1_events(query);
    } else if (route->kind == GET_VERSIONED) {
        answer_versioned(query, route);
    } else {
        route->answer(query);
    }
}

void rf_routes_answer(struct rf_rpc *call, const struct rf_service_context *context)
{
    struct rf_slice search = rf_rpc_target(call);
    const struct rf_slice path = rf_scan_until(&search, '?');
    struct rf_slice rest;
    const struct route *route = find_route(path, &rest);
    if (route == NULL || (route->kind == GET_ORIGINAL && call->request.method != RF_HTTP_GET)) {
        refuse_path(call, path);
    } else if (admit_method(call, route, path)) {
        struct rf_query query;
        if (rf_query_init(&query, call, context, rest, search)) {
            answer(&query, route);
        } else {
            rf_rpc_lack_memory(call);
        }
        rf_query_fini(&query);
    }
}
