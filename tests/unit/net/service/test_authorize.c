/* SPDX-License-Identifier: MIT
 *
 * Walks the tables of all APIs. A new route, method or operation must declare the access that its
 * kind of request needs.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "net/api/grpc/grpc.h"
#include "net/api/routes.h"
#include "net/protocol/binary/binary.h"
#include "net/service/lookup.h"
#include "tests/support/sample_catalog.h"

#define MAY(access) (1U << RF_ACCESS_##access)

/* A method that is missing here allows no access, and fails. */
static const unsigned allowed[RF_METHODS_COUNT] = {
    [RF_METHOD_MATCH] = MAY(READ),
    [RF_METHOD_MATCH_MANY] = MAY(READ),
    [RF_METHOD_OWNERS] = MAY(READ),
    [RF_METHOD_EXPLAIN] = MAY(READ),
    [RF_METHOD_ROUTE] = MAY(READ),
    [RF_METHOD_MEMBERS] = MAY(READ) | MAY(LIST),
    [RF_METHOD_GROUPS] = MAY(LIST),
    [RF_METHOD_WATCH] = MAY(READ),
    [RF_METHOD_REGISTER] = MAY(REGISTER),
    [RF_METHOD_DEREGISTER] = MAY(REGISTER),
    [RF_METHOD_DRAIN] = MAY(OPERATE) | MAY(LIST),
    [RF_METHOD_MARK] = MAY(OPERATE) | MAY(LIST),
    [RF_METHOD_HISTORY] = MAY(READ) | MAY(LIST),
    [RF_METHOD_HOT_KEYS] = MAY(READ),
    [RF_METHOD_PANIC_THRESHOLD] = MAY(ADMIN),
    [RF_METHOD_FORCE_LEAVE] = MAY(ADMIN),
    [RF_METHOD_CLUSTER_SIZE] = MAY(ADMIN),
    [RF_METHOD_KEYRING] = MAY(ADMIN),
    [RF_METHOD_INFO] = MAY(MONITOR),
    [RF_METHOD_HEALTH] = MAY(HEALTH),
    [RF_METHOD_METRICS] = MAY(MONITOR),
    [RF_METHOD_SCHEMA] = MAY(PUBLIC),
    [RF_METHOD_UI] = MAY(PUBLIC) | MAY(READ) | MAY(MONITOR),
};

static bool is_for_group(enum rf_access access)
{
    return access == RF_ACCESS_READ || access == RF_ACCESS_REGISTER || access == RF_ACCESS_OPERATE;
}

static void each_http_route_declares_its_access_and_its_group(void **)
{
    for (const struct rf_route *route = rf_routes; route < rf_routes + rf_routes_count; route++) {
        const bool has_group =
            strstr(route->pattern, "{group}") != nullptr ||
            (route->flags & (RF_ROUTE_GROUP_IN_QUERY | RF_ROUTE_GROUP_IN_BODY)) != 0;
        const bool is_write =
            route->method != RF_METHOD_ROUTE && /* a proxy passes on any method */
            (route->allowed.bits & (1U << RF_HTTP_PUT | 1U << RF_HTTP_DELETE)) != 0;
        if ((allowed[route->method] & 1U << route->access) == 0 ||
            has_group != is_for_group(route->access) ||
            is_write !=
                (route->access == RF_ACCESS_REGISTER || route->access == RF_ACCESS_OPERATE)) {
            fail_msg("%s declares the access %d", route->pattern, route->access);
        }
    }
}

static void each_grpc_method_declares_its_access_and_has_its_group(void **)
{
    for (size_t i = 0; i < rf_grpc_routes_count; i++) {
        const struct rf_grpc_route *route = &rf_grpc_routes[i];
        const bool has_group =
            protobuf_c_message_descriptor_get_field_by_name(route->request, "group") != nullptr;
        if ((allowed[route->label] & 1U << route->access) == 0 ||
            has_group != is_for_group(route->access)) {
            fail_msg("%s/%s declares the access %d", route->service, route->name, route->access);
        }
    }
}

static void each_binary_operation_declares_its_access(void **)
{
    for (enum rf_wire_op op = RF_WIRE_MATCH; (int)op < RF_BINARY_OPERATIONS_COUNT; op++) {
        const bool is_open = op == RF_WIRE_PING || op == RF_WIRE_AUTH || op == RF_WIRE_GOSSIP;
        const enum rf_access access = rf_binary_access(op);
        assert_true(is_open ? access == RF_ACCESS_HEALTH : access >= RF_ACCESS_LIST);
    }
}

static void an_undeclared_access_is_refused_even_without_tokens(void **)
{
    const struct rf_service_context context = {.principal.is_admin = true};
    assert_int_equal(rf_authorize(&context, nullptr, 0, rf_slice_text("web"), nullptr), -EACCES);
}

/* All pairs of patterns over short names, against a filter of every group. */
static void a_filtered_list_skips_no_readable_group(void **)
{
    static const char *const names[] = {"a", "aa", "ab", "aba", "b", "ba", "bb", "c", "ca", "s"};
    constexpr int COUNT = RF_COUNTOF(names);
    struct rf_member_table *table = sample_member_table();
    for (size_t i = 0; i < COUNT; i++) {
        if (i % 4 != 0) {
            sample_put(table, names[i], "m", "10.0.0.1:80", 1, RF_MEMBER_ALIVE);
        }
    }
    struct rf_catalog *catalog = sample_commit(table);
    for (size_t i = 0; i < (size_t)4 * COUNT * COUNT; i++) {
        char line[64];
        (void)sprintf(line, "dns read:%s%s read:%s%s", names[i / 4 % COUNT], i & 1 ? "*" : "",
                      names[i / 4 / COUNT], i & 2 ? "*" : "");
        struct rf_tokens *tokens;
        assert_int_equal(rf_tokens_parse(rf_slice_text(line), &tokens, nullptr), 0);
        const struct rf_slice patterns = rf_tokens_dns(tokens)->patterns[RF_GRANT_READ];
        struct rf_group_list list = rf_group_list(catalog, patterns, rf_slice_text(""));
        RF_TREE_EACH(struct rf_group, group, catalog->groups) {
            if (rf_patterns_match(patterns, rf_slice_text(group->name))) {
                assert_ptr_equal(rf_group_list_next(&list), group);
            }
        }
        assert_null(rf_group_list_next(&list));
        rf_tokens_free(tokens);
    }
    sample_catalog_free(catalog);
    rf_member_table_free(table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_http_route_declares_its_access_and_its_group),
        cmocka_unit_test(each_grpc_method_declares_its_access_and_has_its_group),
        cmocka_unit_test(each_binary_operation_declares_its_access),
        cmocka_unit_test(an_undeclared_access_is_refused_even_without_tokens),
        cmocka_unit_test(a_filtered_list_skips_no_readable_group),
    };
    return cmocka_run_group_tests_name("authorize", tests, nullptr, nullptr);
}
