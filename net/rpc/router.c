/* SPDX-License-Identifier: MIT */
#include "net/rpc/router.h"

#include "core/base/assert.h"
#include "net/base/scan.h"

static bool matches(const char *pattern, struct rf_request *request)
{
    const uint8_t *at = request->path.data;
    const uint8_t *end = at + request->path.size;
    request->params_count = 0;
    while (*pattern != '\0') {
        if (*pattern != '{') {
            if (at == end || *at++ != (uint8_t)*pattern++) {
                return false;
            }
            continue;
        }
        const char *name = ++pattern;
        while (*pattern != '}' && *pattern != '.') {
            pattern++;
        }
        const bool is_rest = *pattern == '.';
        const uint8_t *slash = is_rest ? nullptr : memchr(at, '/', (size_t)(end - at));
        const struct rf_slice value = rf_slice(at, (size_t)((slash != nullptr ? slash : end) - at));
        RF_ASSERT(request->params_count < RF_PATH_PARAMS_MAX);
        request->params[request->params_count++] =
            (struct rf_path_param){rf_slice(name, (size_t)(pattern - name)), value};
        at += value.size;
        pattern += is_rest ? strlen("...}") : strlen("}");
    }
    return at == end;
}

const struct rf_route *rf_router_match(const struct rf_route *routes, size_t count,
                                       struct rf_request *request)
{
    const unsigned method_bit = 1U << request->call->request.method;
    for (const struct rf_route *route = routes; route < routes + count; route++) {
        if (((route->flags & (RF_ROUTE_LEGACY | RF_ROUTE_SHARED)) == 0 ||
             (route->allowed.bits & method_bit) != 0) &&
            matches(route->pattern, request)) {
            if ((route->flags & RF_ROUTE_APPENDED_URI) != 0) {
                rf_request_detach_uri(request);
            }
            return route;
        }
    }
    return nullptr;
}

static struct rf_slice group_of(const struct rf_route *route, const struct rf_request *request)
{
    if (!rf_access_has_group(route->access) || (route->flags & RF_ROUTE_GROUP_IN_BODY) != 0 ||
        request->context->authorizer == nullptr) {
        return (struct rf_slice){};
    }
    return (route->flags & RF_ROUTE_GROUP_IN_QUERY) != 0 ? rf_request_query(request, "group")
                                                         : rf_request_param(request, "group");
}

bool rf_router_admit(const struct rf_route *route, const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    if (call->method == RF_METHOD_UNKNOWN) { /* a handler may have refined it in an earlier run */
        call->method = route->method;
    }
    return rf_rpc_authorize(call, request->context, route->access, group_of(route, request));
}

void rf_router_run(const struct rf_route *route, const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    if (!rf_router_admit(route, request)) {
        return;
    }
    if ((route->allowed.bits & 1U << call->request.method) == 0) {
        rf_rpc_set_reply_header(call, "Allow", route->allowed.names);
        rf_rpc_fail_http(call, 405, "%s allows only %s; %s", RF_SCAN_QUOTED(request->path),
                         route->allowed.names, route->allowed.hint);
        return;
    }
    const struct rf_slice malformed =
        (route->flags & RF_ROUTE_LEGACY) != 0 ? (struct rf_slice){} : rf_request_malformed(request);
    if (malformed.size > 0) {
        rf_rpc_fail(call, RF_CODE_INVALID_ARGUMENT,
                    "%s is not percent-encoded: write %% as %%25, and ; as %%3B",
                    RF_SCAN_QUOTED(malformed));
        return;
    }
    if (request->query.size > 0 && route->parameters != nullptr &&
        !rf_request_check_query(request, route->parameters)) {
        return;
    }
    if (!rf_rpc_defer_method(call, request->context)) {
        route->handler(request);
    }
}
