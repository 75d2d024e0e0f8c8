/* SPDX-License-Identifier: MIT
 *
 * List, watch and probe, against the behaviour of the API server of Kubernetes 1.34.3.
 */
#include "core/base/countof.h"
#include "rig.h"

#define WATCH_FROM "watch=true&allowWatchBookmarks=true&timeoutSeconds=30&resourceVersion="
#define GONE EVENT("ERROR", "{'kind':'Status','reason':'Expired','code':410}")
#define ONE_POD PAGE(5, "", SLICE("s", 5, POD("a")))

static int set_up(void **)
{
    rig_init("ns");
    return 0;
}

static int tear_down(void **)
{
    rig_fini();
    return 0;
}

static void test_a_list_applies_when_it_is_complete(void **)
{
    const uint64_t began_ns = rig.now_ns;
    answer(DATA, PAGE(7, ",'continue':'a&'", SLICE("s", 2, POD("a"))));
    assert_string_equal(rig.request.path, "/apis/discovery.k8s.io/v1/namespaces/ns/endpointslices"
                                          "?labelSelector=regfast%2Fgroup&limit=32");
    assert_false(status().has_listed);
    pass_ms(100);
    answer(DATA, PAGE(7, "", SLICE("t", 3, POD("b"))));
    assert_has(rig.request.path, "&limit=32&continue=a%26");
    assert_int_equal(rig.puts_count, 1);
    assert_string_equal(rig.web, "a b");
    assert_int_equal(status().confirmed_ns, began_ns);
    assert_string_equal(begin(DATA), WATCH_FROM "7");
    assert_int_equal(rig.request.timeout_ms, 35000);
}

static void test_a_list_that_fails_half_way_changes_nothing(void **)
{
    list_and_watch(ONE_POD);
    end(DATA, 200, "reset");
    answer(DATA, PAGE(7, ",'continue':'a'", SLICE("t", 6, POD("b"))));
    (void)begin(DATA);
    end(DATA, 410, nullptr);
    assert_string_equal(rig.web, "a");
    answer(DATA, ONE_POD);
    assert_null(strstr(rig.request.path, "continue"));
    pass_ms(RF_KUBERNETES_HOLD_MS);
    assert_string_equal(rig.web, "a");
}

static void test_a_list_removes_what_the_watch_has_missed(void **)
{
    list_and_watch(ONE_POD);
    receive(DATA, GONE);
    end(DATA, 200, nullptr);
    assert_null(status().failure);
    list_and_watch(PAGE(9, "", ""));
    assert_string_equal(rig.web, "a"); /* the list may have met a reshuffle */
    pass_ms(RF_KUBERNETES_HOLD_MS);
    assert_string_equal(rig.web, "-");
}

static void test_a_hold_does_not_end_without_a_watch(void **)
{
    list_and_watch(ONE_POD);
    receive(DATA, EVENT("DELETED", SLICE("s", 6, "")));
    end(DATA, 200, "reset");
    pass_ms(100 * RF_KUBERNETES_HOLD_MS);
    assert_string_equal(rig.web, "a");
}

static void test_a_watch_resumes_from_its_bookmark_but_not_at_once(void **)
{
    list_and_watch(ONE_POD);
    const uint64_t began_ns = rig.now_ns;
    receive(DATA, EVENT("BOOKMARK", "{'metadata':{'resourceVersion':'77'}}"));
    end(DATA, 200, nullptr);
    assert_string_equal(begin(DATA), WATCH_FROM "77");
    assert_int_equal(rig.now_ns, began_ns + RF_S);
}

/* With a frozen etcd, watches still end cleanly, and a list from the cache would succeed. */
static void test_only_a_probe_confirms(void **)
{
    list_and_watch(ONE_POD);
    const uint64_t listed_ns = rig.now_ns;
    assert_string_equal(begin(PROBE), "limit=1");
    assert_int_equal(rig.now_ns, listed_ns + 10 * RF_S);
    pass_ms(rig.request.timeout_ms);
    end(PROBE, 0, "timed out");
    end(DATA, 200, nullptr);
    assert_string_equal(begin(DATA), WATCH_FROM "5");
    assert_int_equal(status().confirmed_ns, listed_ns);
    assert_string_equal(status().failure, "timed out");
    answer(PROBE, PAGE(5, ",'continue':'a'", ""));
    assert_int_equal(status().confirmed_ns, listed_ns + 20 * RF_S);
    assert_null(status().failure);
    assert_string_equal(rig.web, "a");
}

static void test_a_probe_does_not_confirm_for_a_broken_watch(void **)
{
    list_and_watch(ONE_POD);
    const uint64_t listed_ns = rig.now_ns;
    (void)begin(PROBE);
    end(DATA, 200, "reset");
    receive(PROBE, ONE_POD);
    end(PROBE, 200, nullptr);
    assert_int_equal(status().confirmed_ns, listed_ns);
}

static void test_an_open_watch_outlives_its_token(void **)
{
    list_and_watch(ONE_POD);
    (void)begin(PROBE);
    end(PROBE, 401, nullptr);
    assert_has(status().failure, "status 401");
    receive(DATA, EVENT("ADDED", SLICE("t", 6, POD("b"))));
    assert_string_equal(rig.web, "a b");
}

/* A watch from a version in the future is silent. */
static void test_a_version_that_falls_causes_a_list(void **)
{
    list_and_watch(ONE_POD);
    (void)begin(PROBE);
    receive(DATA, EVENT("ADDED", SLICE("t", 6, POD("b"))));
    receive(PROBE, PAGE(5, "", ""));
    end(PROBE, 200, nullptr);
    assert_false(rf_reflector_is_cancelled(rig.reflector, DATA)); /* the event has overtaken it */
    answer(PROBE, PAGE(5, "", ""));
    assert_true(rf_reflector_is_cancelled(rig.reflector, DATA));
    assert_true(rf_reflector_is_cancelled(rig.reflector, RF_REFLECTOR_SERVICES));
    assert_true(rf_reflector_is_cancelled(rig.reflector, RF_REFLECTOR_CUSTOM));
    end(DATA, 200, nullptr);
    answer(DATA, PAGE(3, "", ""));
    assert_string_equal(begin(DATA), WATCH_FROM "3");
}

static void test_no_status_is_fatal_and_retries_back_off(void **)
{
    list_and_watch(ONE_POD);
    uint64_t limit_ms = 200;
    for (int code = 201; code < 600; code++) {
        end(DATA, code, nullptr);
        const uint64_t failed_ns = rig.now_ns;
        assert_string_equal(begin(DATA), "limit=32");
        assert_uint_in_range((rig.now_ns - failed_ns) / RF_MS, limit_ms / 2, limit_ms);
        assert_has(status().failure, code == 403 ? "grant list and watch" : "status");
        limit_ms = rf_earlier(2 * limit_ms, 6400);
    }
    assert_string_equal(rig.web, "a");
    receive(DATA, ONE_POD);
    end(DATA, 200, nullptr);
    assert_null(status().failure);
}

static void test_lists_that_succeed_do_not_reset_the_backoff(void **)
{
    for (int i = 0; i < 10; i++) {
        list_and_watch(ONE_POD);
        receive(DATA, GONE);
        end(DATA, 200, nullptr);
    }
    assert_true(rig.now_ns > 15 * RF_S);
    assert_has(status().failure, "status 410");
}

static void test_another_answer_is_no_empty_list(void **)
{
    static const char *const answers[] = {
        "",
        "{}",
        "[]",
        "<html>",
        "{'kind':'EndpointSliceList','items':[]}",
        "{'kind':'EndpointSliceList','metadata':{'resourceVersion':'1'}}",
        "{'kind':'Status','metadata':{'resourceVersion':'1'},'items':[]}",
        PAGE(1, ",'continue':7", "")};
    for (size_t i = 0; i < RF_COUNTOF(answers); i++) {
        answer(DATA, answers[i]);
        assert_false(status().has_listed);
        assert_has(status().failure, "the response is not");
    }
}

static void test_a_broken_event_causes_a_list(void **)
{
    static const char *const events[] = {"text\n", "{}\n", EVENT("RENAMED", "{}"), "{'type':"};
    for (size_t i = 0; i < RF_COUNTOF(events); i++) {
        list_and_watch(ONE_POD);
        receive(DATA, events[i]);
        end(DATA, 200, nullptr);
        assert_has(status().failure, "watch event");
    }
}

static size_t bytes_until_cancelled(void)
{
    static char spaces[1 << 16];
    memset(spaces, ' ', sizeof(spaces));
    size_t size = 0;
    for (; !rf_reflector_is_cancelled(rig.reflector, DATA); size += sizeof(spaces)) {
        rf_reflector_receive(rig.reflector, DATA, rf_slice(spaces, sizeof(spaces)), rig.now_ns);
    }
    end(DATA, 200, nullptr);
    return size - sizeof(spaces);
}

static void test_messages_and_memory_are_bounded(void **)
{
    list_and_watch(ONE_POD);
    assert_int_equal(bytes_until_cancelled(), RF_REFLECTOR_EVENT_SIZE_MAX);
    (void)begin(DATA);
    assert_int_equal(bytes_until_cancelled(), RF_REFLECTOR_PAGE_SIZE_MAX);
    assert_has(status().failure, "exceeds 16 MiB");
    rig.context.size_max = 1 << 20;
    for (int i = 0; i < 10000 && strstr(status().failure, "more than 1 MiB") == nullptr; i++) {
        answer(DATA, PAGE(7, ",'continue':'a'", SLICE("t", 6, POD("b"))));
    }
    assert_has(status().failure, "more than 1 MiB");
    assert_string_equal(rig.web, "a");
}

static void test_a_list_has_an_end(void **)
{
    for (int i = 0; i < 20000 && status().failure == nullptr; i++) {
        answer(DATA, PAGE(7, ",'continue':'a'", ""));
    }
    assert_has(status().failure, "pages");
}

static void test_a_put_that_fails_is_repeated(void **)
{
    rig.failing_puts = 1;
    answer(DATA, ONE_POD);
    assert_false(status().has_listed);
    list_and_watch(ONE_POD);
    receive(DATA, EVENT("DELETED", SLICE("s", 6, "")));
    rig.failing_puts = 1;
    pass_ms(RF_KUBERNETES_HOLD_MS);
    end(DATA, 200, nullptr);
    assert_string_equal(rig.web, "a");
    answer(DATA, PAGE(7, "", ""));
    assert_string_equal(rig.web, "-");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_a_list_applies_when_it_is_complete),
        TEST(test_a_list_that_fails_half_way_changes_nothing),
        TEST(test_a_list_removes_what_the_watch_has_missed),
        TEST(test_a_hold_does_not_end_without_a_watch),
        TEST(test_a_watch_resumes_from_its_bookmark_but_not_at_once),
        TEST(test_only_a_probe_confirms),
        TEST(test_a_probe_does_not_confirm_for_a_broken_watch),
        TEST(test_an_open_watch_outlives_its_token),
        TEST(test_a_version_that_falls_causes_a_list),
        TEST(test_no_status_is_fatal_and_retries_back_off),
        TEST(test_lists_that_succeed_do_not_reset_the_backoff),
        TEST(test_another_answer_is_no_empty_list),
        TEST(test_a_broken_event_causes_a_list),
        TEST(test_messages_and_memory_are_bounded),
        TEST(test_a_list_has_an_end),
        TEST(test_a_put_that_fails_is_repeated),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
