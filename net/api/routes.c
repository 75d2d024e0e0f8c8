/* SPDX-License-Identifier: MIT */
#include "net/api/routes.h"

#include "core/base/countof.h"
#include "net/api/admin/admin.h"
#include "net/api/legacy/http.h"
#include "net/api/monitor.h"
#include "net/api/ui/ui.h"
#include "net/api/v1/handlers.h"
#include "net/base/scan.h"

/* clang-format off */
#define ALLOW_ONLY_GET {1U << RF_HTTP_GET, "GET", RF_SEE_SCHEMA}
#define ALLOW_ONLY_POST {1U << RF_HTTP_POST, "POST", "for one key use GET /v1/match/GROUP/KEY"}
#define ALLOW_PUT {1U << RF_HTTP_PUT, "PUT", RF_SEE_SCHEMA}
#define ALLOW_DELETE {1U << RF_HTTP_DELETE, "DELETE", RF_SEE_SCHEMA}
#define ALLOW_DELETE_BESIDE_PUT {1U << RF_HTTP_DELETE, "PUT, DELETE", "GET /v1/drains lists the drains"}
#define ALLOW_DELETE_MARK {1U << RF_HTTP_DELETE, "PUT, DELETE", "GET /v1/marks lists the drains, weights and pins"}
#define ALLOW_GET_BESIDE_WRITES {1U << RF_HTTP_GET | 1U << RF_HTTP_HEAD, \
                                 "GET, HEAD, PUT, DELETE", RF_SEE_SCHEMA}
/* HAProxy's health checks use OPTIONS by default. */
#define ALLOW_PROBES {1U << RF_HTTP_GET | 1U << RF_HTTP_HEAD | 1U << RF_HTTP_OPTIONS, \
                      "GET, HEAD, OPTIONS", RF_SEE_SCHEMA}
/* Envoy's lookups have the method of its client's request. */
#define ALLOW_ANY {~0U, "", ""}
/* clang-format on */

#define MEMBER "/v1/groups/{group}/members/{id}"
#define ROUTE_SETTINGS "query, header, cookie, segment, missing, allow, zone, spread, cost, across"

constexpr int LEGACY = RF_ROUTE_LEGACY | RF_ROUTE_GROUP_IN_QUERY;

/* Searched in order, so the hot routes come first. net/api/v1/openapi.json describes each one. */
const struct rf_route rf_routes[] = {
    {"/v1/match/{group}/{key...}", RF_ALLOW_GET, RF_METHOD_MATCH, RF_ACCESS_READ, rf_v1_match, 0,
     "zone, spread, cost, next_owner, without, since, wait"},
    {"/match", ALLOW_ONLY_GET, RF_METHOD_MATCH, RF_ACCESS_READ, rf_legacy_match, LEGACY, nullptr},
    {"/v1/match/{group}", ALLOW_ONLY_POST, RF_METHOD_MATCH_MANY, RF_ACCESS_READ, rf_v1_match_many,
     0, "next_owner, without, simulate"},
    {"/v1/route/{group}", RF_ALLOW_GET, RF_METHOD_ROUTE, RF_ACCESS_READ, rf_v1_route, 0,
     ROUTE_SETTINGS},
    {"/v1/owners/{group}/{key...}", RF_ALLOW_GET, RF_METHOD_OWNERS, RF_ACCESS_READ, rf_v1_owners, 0,
     "n, across, since, wait"},
    {"/v1/route/{group}/{settings}/uri{uri...}", ALLOW_ANY, RF_METHOD_ROUTE, RF_ACCESS_READ,
     rf_v1_route, RF_ROUTE_APPENDED_URI, ROUTE_SETTINGS},
    {"/v1/explain/{group}/{key...}", RF_ALLOW_GET, RF_METHOD_EXPLAIN, RF_ACCESS_READ, rf_v1_explain,
     0, "since, wait"},
    {"/v1/groups", RF_ALLOW_GET, RF_METHOD_GROUPS, RF_ACCESS_LIST, rf_v1_groups, 0,
     "state..., meta..., all, since, wait"},
    {"/v1/groups/{group}", RF_ALLOW_GET, RF_METHOD_MEMBERS, RF_ACCESS_READ, rf_v1_group, 0,
     "state..., meta..., all, shares, delta, since, wait"},
    {MEMBER, ALLOW_PUT, RF_METHOD_REGISTER, RF_ACCESS_REGISTER, rf_v1_registration, RF_ROUTE_SHARED,
     "instance"}, /* the manual's script has one URL for PUT and DELETE */
    {MEMBER, ALLOW_DELETE, RF_METHOD_DEREGISTER, RF_ACCESS_REGISTER, rf_v1_registration,
     RF_ROUTE_SHARED, "instance, addr, reason"},
    {MEMBER, ALLOW_GET_BESIDE_WRITES, RF_METHOD_MEMBERS, RF_ACCESS_READ, rf_v1_member, 0,
     "shares, since, wait"},
    {"/v1/groups/{group}/members/{id}/drain", ALLOW_PUT, RF_METHOD_DRAIN, RF_ACCESS_OPERATE,
     rf_v1_drain, RF_ROUTE_SHARED, ""},
    {"/v1/groups/{group}/members/{id}/drain", ALLOW_DELETE_BESIDE_PUT, RF_METHOD_DRAIN,
     RF_ACCESS_OPERATE, rf_v1_drain, 0, ""},
    {"/v1/drains", RF_ALLOW_GET, RF_METHOD_DRAIN, RF_ACCESS_LIST, rf_v1_drains, 0, ""},
    {"/v1/groups/{group}/members/{id}/weight", ALLOW_PUT, RF_METHOD_MARK, RF_ACCESS_OPERATE,
     rf_v1_weight, RF_ROUTE_SHARED, ""},
    {"/v1/groups/{group}/members/{id}/weight", ALLOW_DELETE_MARK, RF_METHOD_MARK, RF_ACCESS_OPERATE,
     rf_v1_weight, 0, ""},
    {"/v1/groups/{group}/pins/{key...}", ALLOW_PUT, RF_METHOD_MARK, RF_ACCESS_OPERATE, rf_v1_pin,
     RF_ROUTE_SHARED, ""},
    {"/v1/groups/{group}/pins/{key...}", ALLOW_DELETE_MARK, RF_METHOD_MARK, RF_ACCESS_OPERATE,
     rf_v1_pin, 0, ""},
    {"/v1/groups/{group}/rebalancing-off", ALLOW_PUT, RF_METHOD_MARK, RF_ACCESS_OPERATE,
     rf_v1_rebalancing_off, RF_ROUTE_SHARED, ""},
    {"/v1/groups/{group}/rebalancing-off", ALLOW_DELETE_MARK, RF_METHOD_MARK, RF_ACCESS_OPERATE,
     rf_v1_rebalancing_off, 0, ""},
    {"/v1/marks", RF_ALLOW_GET, RF_METHOD_MARK, RF_ACCESS_LIST, rf_v1_marks, 0, "group, kind"},
    {"/v1/groups/{group}/history", RF_ALLOW_GET, RF_METHOD_HISTORY, RF_ACCESS_READ,
     rf_v1_group_history, 0, "id, limit"},
    {"/v1/groups/{group}/hot", RF_ALLOW_GET, RF_METHOD_HOT_KEYS, RF_ACCESS_READ, rf_v1_hot_keys, 0,
     "key"},
    {"/v1/history", RF_ALLOW_GET, RF_METHOD_HISTORY, RF_ACCESS_LIST, rf_v1_history, 0, "id, limit"},
    {"/openapi.json", RF_ALLOW_GET, RF_METHOD_SCHEMA, RF_ACCESS_PUBLIC, rf_v1_openapi, 0, nullptr},

    {"/members", ALLOW_ONLY_GET, RF_METHOD_MEMBERS, RF_ACCESS_READ, rf_legacy_members, LEGACY,
     nullptr},
    /* The Go registry redirects these two. */
    {"/match/", ALLOW_ONLY_GET, RF_METHOD_MATCH, RF_ACCESS_READ, rf_legacy_match, LEGACY, nullptr},
    {"/members/", ALLOW_ONLY_GET, RF_METHOD_MEMBERS, RF_ACCESS_READ, rf_legacy_members, LEGACY,
     nullptr},
    {"/R/Match", RF_ALLOW_POST, RF_METHOD_MATCH, RF_ACCESS_READ, rf_connect_match,
     RF_ROUTE_GROUP_IN_BODY, nullptr},
    {"/R/Members", RF_ALLOW_POST, RF_METHOD_MEMBERS, RF_ACCESS_READ, rf_connect_members,
     RF_ROUTE_GROUP_IN_BODY, nullptr},

    {"/livez", ALLOW_PROBES, RF_METHOD_HEALTH, RF_ACCESS_HEALTH, rf_monitor_live, 0, nullptr},
    {"/readyz", ALLOW_PROBES, RF_METHOD_HEALTH, RF_ACCESS_HEALTH, rf_monitor_ready, 0, nullptr},
    {"/metrics", RF_ALLOW_GET, RF_METHOD_METRICS, RF_ACCESS_MONITOR, rf_monitor_metrics, 0,
     nullptr},
    {"/v1/sd/prometheus", RF_ALLOW_GET, RF_METHOD_MEMBERS, RF_ACCESS_LIST, rf_monitor_targets, 0,
     "group"},
    {"/v1/sd/traefik", RF_ALLOW_GET, RF_METHOD_MEMBERS, RF_ACCESS_LIST, rf_v1_traefik, 0, "group"},

    {"/", RF_ALLOW_GET, RF_METHOD_UI, RF_ACCESS_PUBLIC, rf_ui_html, 0, nullptr},
    {"/v1/status", RF_ALLOW_GET, RF_METHOD_INFO, RF_ACCESS_MONITOR, rf_ui_status, 0, ""},
    {"/v1/ring/{group}", RF_ALLOW_GET, RF_METHOD_UI, RF_ACCESS_READ, rf_ui_ring, 0, "since, wait"},
    {"/v1/registries", RF_ALLOW_GET, RF_METHOD_UI, RF_ACCESS_MONITOR, rf_ui_registries, 0, ""},

    {"/v1/admin/force-leave", RF_ALLOW_POST, RF_METHOD_FORCE_LEAVE, RF_ACCESS_ADMIN,
     rf_admin_force_leave, 0, ""},
    {"/v1/admin/cluster-size", RF_ALLOW_POST, RF_METHOD_CLUSTER_SIZE, RF_ACCESS_ADMIN,
     rf_admin_cluster_size, 0, ""},
    {"/v1/admin/panic-threshold", RF_ALLOW_POST, RF_METHOD_PANIC_THRESHOLD, RF_ACCESS_ADMIN,
     rf_admin_panic_threshold, 0, ""},
    {"/v1/admin/keyring/{operation}", RF_ALLOW_POST, RF_METHOD_KEYRING, RF_ACCESS_ADMIN,
     rf_admin_keyring, 0, ""},
};

const size_t rf_routes_count = RF_COUNTOF(rf_routes);

static void refuse_path(struct rf_rpc *call, struct rf_slice path)
{
    struct rf_slice rest = path;
    if (rf_scan_skip(&rest, "/v1")) {
        rf_rpc_fail(call, RF_CODE_NOT_FOUND,
                    "no route %s; try /v1/match/GROUP/KEY, or see /openapi.json",
                    RF_SCAN_QUOTED(path));
    } else if (rf_scan_skip(&rest, "/regfast.v1.") || rf_scan_skip(&rest, "/grpc.")) {
        rf_rpc_fail_http(
            call, 415, "%s takes application/grpc or application/proto; for JSON see /openapi.json",
            RF_SCAN_QUOTED(path));
    } else if (rf_scan_skip(&rest, "/health")) {
        rf_rpc_fail(call, RF_CODE_NOT_FOUND,
                    "no route %s; use /readyz for readiness, or /livez for liveness",
                    RF_SCAN_QUOTED(path));
    } else { /* the Go registry's reply */
        call->reply.code = RF_CODE_NOT_FOUND;
        rf_write(rf_rpc_reply(call, 404, "text/plain"), "404 page not found");
        call->reply.is_complete = true;
    }
}

/* NULL: the call has its reply. rf_request_fini is needed in either case. */
static const struct rf_route *find_route(struct rf_request *request, struct rf_rpc *call,
                                         const struct rf_service_context *context)
{
    if (!rf_request_init(request, call, context)) {
        rf_rpc_fail_memory(call);
        return nullptr;
    }
    const struct rf_route *route = rf_router_match(rf_routes, rf_routes_count, request);
    if (route == nullptr) {
        refuse_path(call, request->path);
    } else if (route->handler == rf_ui_html && rf_ui_redirect(request)) {
        return nullptr;
    }
    return route;
}

void rf_routes_admit(struct rf_rpc *call, const struct rf_service_context *context)
{
    struct rf_request request;
    const struct rf_route *route = find_route(&request, call, context);
    if (route != nullptr) {
        (void)rf_router_admit(route, &request);
    }
    rf_request_fini(&request);
}

void rf_routes_answer(struct rf_rpc *call, const struct rf_service_context *context)
{
    struct rf_request request;
    const struct rf_route *route = find_route(&request, call, context);
    if (route != nullptr) {
        rf_router_run(route, &request);
    }
    rf_request_fini(&request);
}
