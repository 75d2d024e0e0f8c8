/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "net/rpc/router.h"

static struct rf_server_counters counters;
static struct rf_buffer_pool pool;
static const struct rf_service_context context = {.counters = &counters, .pool = &pool};
static struct rf_rpc call;
static struct rf_request request;

static const struct rf_route routes[] = {
    {"/a/{x}/b/{y}", RF_ALLOW_GET, RF_METHOD_MEMBERS, RF_ACCESS_PUBLIC, nullptr, 0, nullptr},
    {"/a/{x}/{rest...}", RF_ALLOW_GET, RF_METHOD_MATCH, RF_ACCESS_PUBLIC, nullptr, 0, nullptr},
    {"/a", RF_ALLOW_GET, RF_METHOD_GROUPS, RF_ACCESS_PUBLIC, nullptr, 0, nullptr},
};

#define assert_slice(slice, text) assert_true(rf_slice_equal_text(slice, text))

static void add_header(const char *name, const char *value)
{
    rf_rpc_add_header(&call, rf_slice_text(name), rf_slice_text(value));
}

static void begin(void)
{
    pool.size_max = 1 << 20;
    rf_rpc_init(&call, nullptr, &context);
    rf_rpc_set_method(&call, rf_slice_text("GET"));
}

static const struct rf_route *route(const char *target)
{
    rf_rpc_set_target(&call, rf_slice_text(target));
    assert_true(rf_request_init(&request, &call, &context));
    return rf_router_match(routes, RF_COUNTOF(routes), &request);
}

static void end(void)
{
    rf_request_fini(&request);
    rf_rpc_fini(&call);
    assert_int_equal(pool.size, 0);
    rf_buffer_pool_fini(&pool);
    pool = (struct rf_buffer_pool){};
}

static void patterns_match_segments_and_the_rest_of_a_path(void **)
{
    static const struct {
        const char *target;
        int index; /* -1: no route */
        const char *x, *last;
    } cases[] = {
        {"/a/1/b/2", 0, "1", "2"},      {"/a/1%2F1/b/%2B+", 0, "1/1", "++"},
        {"/a//b/", 0, "", ""},          {"/a/1/b/2/3", 1, "1", "b/2/3"},
        {"/a/1/?q=/b/", 1, "1", ""},    {"/a?x=1", 2, nullptr, nullptr},
        {"/a/1", -1, nullptr, nullptr}, {"/ab", -1, nullptr, nullptr},
        {"/", -1, nullptr, nullptr},    {"?", -1, nullptr, nullptr},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        begin();
        assert_ptr_equal(route(cases[i].target),
                         cases[i].index < 0 ? nullptr : &routes[cases[i].index]);
        if (cases[i].x != nullptr) {
            assert_slice(rf_request_param(&request, "x"), cases[i].x);
            assert_slice(rf_request_param(&request, cases[i].index == 0 ? "y" : "rest"),
                         cases[i].last);
        }
        end();
    }
}

static void any_query_parameter_can_be_read_in_any_order(void **)
{
    begin();
    route("/a?one=%31+1&t%77o=2&one=again&flag&bad=%zz&bad=good&semi=a;b");
    const struct rf_slice one = rf_request_query(&request, "one");
    assert_slice(rf_request_query(&request, "two"), "2");
    assert_slice(rf_request_query(&request, "bad"), "good");
    assert_slice(rf_request_query(&request, "flag"), "");
    assert_slice(rf_request_query(&request, "semi"), "");
    assert_slice(rf_request_query(&request, "absent"), "");
    assert_slice(rf_request_malformed(&request), "bad=%zz");
    assert_slice(one, "1 1");
    end();
}

static void any_header_reaches_the_handler(void **)
{
    begin();
    add_header("host", "before the target");
    rf_rpc_set_target(&call, rf_slice_text("/a"));
    add_header("Authorization", "Bearer x");
    add_header("authorization", "second");
    add_header("Origin", "");
    add_header("Accept", "text/html");
    add_header("Accept", "a/b, text/event-stream;q=1");
    assert_slice(rf_rpc_target(&call), "/a");
    assert_slice(rf_rpc_header(&call, "host"), "before the target");
    assert_slice(rf_rpc_header(&call, "authorization"), "Bearer x");
    assert_non_null(rf_rpc_header(&call, "origin").data);
    assert_null(rf_rpc_header(&call, "cookie").data);
    assert_true((rf_rpc_accept_quality(&call, "text/event-stream") > 0));
    assert_false((rf_rpc_accept_quality(&call, "text/plain") > 0));
    end();
}

static void a_header_that_cannot_be_stored_is_never_dropped_silently(void **)
{
    begin();
    for (int i = 0; i < RF_RPC_HEAD_SIZE_MAX / 4; i++) { /* "a:" and CRLF */
        add_header("a", "");
    }
    assert_false(call.request.head.has_failed);
    for (int i = 0; i < RF_RPC_HEAD_SIZE_MAX; i++) {
        add_header("a", "");
    }
    assert_true(call.request.head.has_failed);
    end();
}

static void count_fini(void *state)
{
    ++**(int **)state;
}

static void handler_state_lasts_until_the_call_ends(void **)
{
    int finis_count = 0;
    begin();
    int **own = rf_rpc_state(&call, sizeof(*own), count_fini);
    assert_null(*own);
    *own = &finis_count;
    assert_ptr_equal(rf_rpc_state(&call, sizeof(*own), count_fini), own);
    assert_int_equal(finis_count, 0);
    end();
    assert_int_equal(finis_count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(patterns_match_segments_and_the_rest_of_a_path),
        cmocka_unit_test(any_query_parameter_can_be_read_in_any_order),
        cmocka_unit_test(any_header_reaches_the_handler),
        cmocka_unit_test(a_header_that_cannot_be_stored_is_never_dropped_silently),
        cmocka_unit_test(handler_state_lasts_until_the_call_ends),
    };
    return cmocka_run_group_tests_name("router", tests, nullptr, nullptr);
}
