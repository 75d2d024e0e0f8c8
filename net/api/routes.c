/* SPDX-License-Identifier: MIT */
#include "net/api/routes.h"

#include "net/api/admin/admin.h"
#include "net/api/legacy/http.h"
#include "net/api/monitor.h"
#include "net/api/ui/ui.h"
#include "net/api/v1/registration.h"
#include "net/api/v1/v1.h"
#include "net/base/scan.h"
#include "net/rpc/router.h"

/* clang-format off */
#define ALLOW_ONLY_GET {1U << RF_HTTP_GET, "GET", RF_SEE_SCHEMA}
#define ALLOW_ONLY_POST {1U << RF_HTTP_POST, "POST", "for one key use GET /v1/match/GROUP/KEY"}
#define ALLOW_GET_PUT_DELETE {1U << RF_HTTP_GET | 1U << RF_HTTP_HEAD | 1U << RF_HTTP_PUT | \
                      1U << RF_HTTP_DELETE, "GET, HEAD, PUT, DELETE", RF_SEE_SCHEMA}
/* HAProxy's health checks use OPTIONS by default. */
#define ALLOW_PROBES {1U << RF_HTTP_GET | 1U << RF_HTTP_HEAD | 1U << RF_HTTP_OPTIONS, \
                      "GET, HEAD, OPTIONS", RF_SEE_SCHEMA}
/* clang-format on */

static void answer_member(const struct rf_request *request)
{
    const struct rf_rpc *call = request->call;
    if (call->request.method == RF_HTTP_GET || call->request.method == RF_HTTP_HEAD) {
        rf_v1_member(request);
    } else {
        rf_v1_registration(request);
    }
}

/* Searched in order, so the hot routes come first. net/api/v1/openapi.json describes each one. */
static const struct rf_route routes[] = {
    {"/v1/match/{group}/{key...}", RF_ALLOW_GET, RF_METHOD_MATCH, rf_v1_match, 0},
    {"/match", ALLOW_ONLY_GET, RF_METHOD_MATCH, rf_legacy_match, RF_ROUTE_LEGACY},
    {"/v1/match/{group}", ALLOW_ONLY_POST, RF_METHOD_MATCH_MANY, rf_v1_match_many, 0},
    {"/v1/owners/{group}/{key...}", RF_ALLOW_GET, RF_METHOD_OWNERS, rf_v1_owners, 0},
    {"/v1/explain/{group}/{key...}", RF_ALLOW_GET, RF_METHOD_EXPLAIN, rf_v1_explain, 0},
    {"/v1/groups", RF_ALLOW_GET, RF_METHOD_GROUPS, rf_v1_groups, 0},
    {"/v1/groups/{group}", RF_ALLOW_GET, RF_METHOD_MEMBERS, rf_v1_group, 0},
    {"/v1/groups/{group}/members/{id}", ALLOW_GET_PUT_DELETE, RF_METHOD_REGISTER, answer_member, 0},
    {"/openapi.json", RF_ALLOW_GET, RF_METHOD_SCHEMA, rf_v1_openapi, 0},

    {"/members", ALLOW_ONLY_GET, RF_METHOD_MEMBERS, rf_legacy_members, RF_ROUTE_LEGACY},
    /* The Go registry redirects these two. */
    {"/match/", ALLOW_ONLY_GET, RF_METHOD_MATCH, rf_legacy_match, RF_ROUTE_LEGACY},
    {"/members/", ALLOW_ONLY_GET, RF_METHOD_MEMBERS, rf_legacy_members, RF_ROUTE_LEGACY},
    {"/R/Match", RF_ALLOW_POST, RF_METHOD_MATCH, rf_connect_match, 0},
    {"/R/Members", RF_ALLOW_POST, RF_METHOD_MEMBERS, rf_connect_members, 0},

    {"/livez", ALLOW_PROBES, RF_METHOD_HEALTH, rf_monitor_live, 0},
    {"/readyz", ALLOW_PROBES, RF_METHOD_HEALTH, rf_monitor_ready, 0},
    {"/metrics", RF_ALLOW_GET, RF_METHOD_METRICS, rf_monitor_metrics, 0},
    {"/v1/sd/prometheus", RF_ALLOW_GET, RF_METHOD_MEMBERS, rf_monitor_targets, 0},

    {"/", RF_ALLOW_GET, RF_METHOD_UI, rf_ui_html, 0},
    {"/v1/status", RF_ALLOW_GET, RF_METHOD_INFO, rf_ui_status, 0},
    {"/v1/ring/{group}", RF_ALLOW_GET, RF_METHOD_UI, rf_ui_ring, 0},
    {"/v1/changes", RF_ALLOW_GET, RF_METHOD_UI, rf_ui_changes, 0},
    {"/v1/registries", RF_ALLOW_GET, RF_METHOD_UI, rf_ui_registries, 0},

    {"/v1/admin/force-leave", RF_ALLOW_POST, RF_METHOD_FORCE_LEAVE, rf_admin_force_leave,
     RF_ROUTE_ADMIN},
    {"/v1/admin/cluster-size", RF_ALLOW_POST, RF_METHOD_CLUSTER_SIZE, rf_admin_cluster_size,
     RF_ROUTE_ADMIN},
    {"/v1/admin/keyring/{operation}", RF_ALLOW_POST, RF_METHOD_KEYRING, rf_admin_keyring,
     RF_ROUTE_ADMIN},
};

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
    } else { /* the Go registry's reply */
        call->reply.code = RF_CODE_NOT_FOUND;
        rf_write(rf_rpc_reply(call, 404, "text/plain"), "404 page not found");
    }
}

void rf_routes_answer(struct rf_rpc *call, const struct rf_service_context *context)
{
    struct rf_request request;
    if (rf_request_init(&request, call, context)) {
        const struct rf_route *route =
            rf_router_match(routes, sizeof(routes) / sizeof(routes[0]), &request);
        if (route != NULL) {
            rf_router_run(route, &request);
        } else {
            refuse_path(call, request.path);
        }
    } else {
        rf_rpc_fail_memory(call);
    }
    rf_request_fini(&request);
}
