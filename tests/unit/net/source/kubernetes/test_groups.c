/* SPDX-License-Identifier: MIT
 *
 * From slices to members. The slices have the shapes that Kubernetes 1.34.3 writes.
 */
#include "rig.h"

#define BOTH HTTP "," PORT("metrics", 9100)
#define TERMINATING "'serving':true,'terminating':true"

static int set_up(void **)
{
    rig_init("ns");
    list_and_watch(PAGE(1, "", ""));
    return 0;
}

static int tear_down(void **)
{
    assert_false(rf_reflector_is_cancelled(rig.reflector, DATA));
    rig_fini();
    return 0;
}

#define PUT(slice, expected)                 \
    receive(DATA, EVENT("MODIFIED", slice)); \
    assert_string_equal(rig.web, expected)
#define DELETE(slice, expected)             \
    receive(DATA, EVENT("DELETED", slice)); \
    assert_string_equal(rig.web, expected)
#define LABELLED(labels, endpoints) SLICE_OF("s", 2, WEB "," labels, "IPv4", HTTP, endpoints)

static void test_a_group_is_all_its_slices_and_is_claimed_without_pods(void **)
{
    PUT(SLICE_OF("s", 2, WEB, "IPv4", "", ""), "");
    PUT(SLICE("s", 3, POD("b")), "b");
    PUT(SLICE("t", 4, POD("c") "," POD("a")), "a b c");
    assert_int_equal(rig.skips_count, 0);
}

static void test_only_the_pods_of_a_changed_slice_are_reported(void **)
{
    PUT(SLICE("s", 2, POD_WITH("a", TERMINATING) "," POD_WITH("b", TERMINATING)),
        "a:leaving b:leaving");
    PUT(SLICE("t", 3, POD("c")), "a:draining b:draining c"); /* the first ready pod changes all */
    PUT(SLICE("t", 4, POD("d")), "a:draining b:draining d");
    assert_int_equal(rig.reported_count, 2);
    PUT(SLICE("t", 5, ""), "a:leaving b:leaving");
}

static void test_conditions(void **)
{
    PUT(SLICE("s", 2, POD_WITH("a", "'ready':true,'serving':false")), "a:unready");
    PUT(SLICE("s", 3, POD_WITH("a", "'ready':false,'serving':true")), "a");
    PUT(SLICE("s", 4, POD_WITH("a", "'ready':false")), "a:unready");
    PUT(SLICE("s", 5, POD_WITH("a", "'ready':null")), "a");
    PUT(SLICE("s", 6, POD_WITH("a", "'ready':true," TERMINATING)), "a:leaving");
    PUT(SLICE("s", 6, POD_WITH("a", TERMINATING) "," POD("b")), "a:draining b");
    PUT(SLICE("s", 7, POD_WITH("a", "'serving':false,'terminating':true")), "a:draining");
    PUT(SLICE("s", 8, ""), "");
}

static void test_unready_pods_can_keep_their_keys(void **)
{
    PUT(LABELLED("'regfast/keep-unready':'true'",
                 POD_WITH("a", "'serving':false") "," POD_WITH("b", TERMINATING)),
        "a b:leaving");
    PUT(LABELLED("'regfast/keep-unready':'yes'", POD_WITH("a", "'serving':false")), "a:unready");
    assert_has(rig.skipped, "ns/s: the label regfast/keep-unready is ignored");
    PUT(LABELLED("'regfast/keep_unready':'true'", POD_WITH("a", "'serving':false") "," POD("b")),
        "a:unready b");
    assert_has(rig.skipped, "ns/s: the label 'regfast/keep_unready' is ignored");
}

static void test_weight_placement_and_metadata(void **)
{
    PUT(LABELLED("'regfast/weight':'2','regfast/placement':'haproxy_3.0-sdbm-avalanche'",
                 "{'addresses':['10.0.0.7'],'zone':'z','nodeName':'n'}"),
        "10.0.0.7:80*2");
    assert_string_equal(rig.first, "10.0.0.7:80 haproxy_3.0:sdbm:avalanche node=n\nzone=z\n");
    PUT(LABELLED("'regfast/weight':'0'", POD("a")), "a:draining");
    PUT(LABELLED("'regfast/weight':'heavy'", POD("a")), "a");
    assert_has(rig.skipped, "regfast/weight");
}

static void test_the_port(void **)
{
    PUT(SLICE_OF("s", 2, WEB, "IPv4", PORT("", 81), POD("a")), "a");
    assert_has(rig.first, ":81 ");
    PUT(SLICE_OF("s", 3, WEB, "IPv4", PORT("grpc", 82) "," HTTP, POD("a")), "a");
    assert_has(rig.first, ":80 ");
    PUT(SLICE_OF("s", 4, WEB ",'regfast/port':'metrics'", "IPv4", BOTH, POD("a")), "a");
    assert_has(rig.first, ":9100 ");
    assert_int_equal(rig.skips_count, 0);
    PUT(SLICE_OF("t", 5, WEB ",'regfast/port':'grpc'", "IPv4", HTTP, POD("b")), "a");
    PUT(SLICE_OF("u", 6, WEB, "IPv4", PORT("x", 1) "," PORT("y", 2), POD("b")), "a");
    PUT(SLICE_OF("v", 7, WEB, "IPv4", "", POD("b")), "a");
    PUT(SLICE_OF("w", 8, WEB, "IPv4", PORT("http", 65536), POD("b")), "a");
    assert_int_equal(rig.skips_count, 4);
    assert_has(rig.skipped, "regfast/port");
}

#define SERVICE(labels, spec)                                                            \
    "{'metadata':{'namespace':'ns','name':'web','resourceVersion':'2','labels':{" labels \
    "}},'spec':{" spec "}}"
#define OF_SERVICE                             \
    WEB ",'kubernetes.io/service-name':'web'," \
        "'endpointslice.kubernetes.io/managed-by':'endpointslice-controller.k8s.io'"
#define CHANGE(type, service, expected)                   \
    receive(RF_REFLECTOR_SERVICES, EVENT(type, service)); \
    assert_string_equal(rig.web, expected)
#define METRICS PORT("metrics", 9100)

/* A Service that comes or goes makes the reflector list the custom slices again. */
static void end_hold(void)
{
    pass_ms(0);
    if (rf_reflector_is_cancelled(rig.reflector, RF_REFLECTOR_CUSTOM)) {
        end(RF_REFLECTOR_CUSTOM, 200, nullptr);
        answer(RF_REFLECTOR_CUSTOM, PAGE(1, "", ""));
        (void)begin(RF_REFLECTOR_CUSTOM);
    }
    pass_ms(RF_KUBERNETES_HOLD_MS);
}

static void test_a_slice_with_one_of_several_ports_is_left_out(void **)
{
    CHANGE("ADDED", SERVICE(WEB, "'ports':[" BOTH "]"), "");
    PUT(SLICE_OF("s", 2, OF_SERVICE, "IPv4", BOTH, POD("a")), "a");
    PUT(SLICE_OF("t", 3, OF_SERVICE, "IPv4", HTTP, POD("b")), "a b");
    PUT(SLICE_OF("u", 4, OF_SERVICE, "IPv4", METRICS, POD("c")), "a b");
    end_hold();
    assert_int_equal(rig.skips_count, 1);
    assert_has(rig.skipped, "ns/u: its pods lack the port");
    CHANGE("MODIFIED", SERVICE(WEB, "'ports':[" HTTP "]"), "a b");
    CHANGE("MODIFIED", SERVICE(WEB, "'ports':[" METRICS "]"), "a b c");
}

static void test_a_second_port_of_the_service_moves_no_key(void **)
{
    CHANGE("ADDED", SERVICE(WEB, "'ports':[" PORT("", 80) "]"), "");
    PUT(SLICE_OF("s", 2, OF_SERVICE, "IPv4", PORT("", 80), POD("a")), "a");
    CHANGE("MODIFIED", SERVICE(WEB, "'ports':[" BOTH "]"), "a");
    PUT(SLICE_OF("t", 3, OF_SERVICE, "IPv4", METRICS, POD("b")), "a");
    PUT(SLICE_OF("s", 4, OF_SERVICE, "IPv4", BOTH, POD("a")), "a");
    end_hold();
    assert_string_equal(rig.web, "a");
}

static void test_the_slices_that_an_external_name_leaves_behind_are_left_out(void **)
{
    PUT(SLICE_OF("s", 2, OF_SERVICE, "IPv4", HTTP, POD("a")), "");
    CHANGE("ADDED", SERVICE(WEB, "'ports':[" HTTP "]"), "a");
    end_hold();
    assert_int_equal(rig.skips_count, 0);
    CHANGE("MODIFIED", SERVICE(WEB, "'type':'ExternalName','ports':[" HTTP "]"), "");
    end_hold();
    assert_has(rig.skipped, "Service ns/web: a Service of the type ExternalName");
    CHANGE("DELETED", SERVICE(WEB, "'type':'ExternalName'"), ""); /* it has lost its label */
    end_hold();
    assert_string_equal(rig.web, "");
    assert_has(rig.skipped, "ns/s: its Service is gone, or lacks the label");
    CHANGE("ADDED", SERVICE(WEB, "'ports':[" HTTP "]"), "a");
}

static void test_one_family(void **)
{
    rig.context.is_ipv6 = true;
    PUT(SLICE("four", 2, POD("a")), "");
    assert_int_equal(rig.skips_count, 0);
    pass_ms(RF_KUBERNETES_HOLD_MS);
    assert_has(rig.skipped, "ns/four: it has no IPv6 addresses");
    PUT(SLICE_OF("six", 3, WEB, "IPv6", HTTP, "{'addresses':['fd00::1'],'targetRef':{'name':'b'}}"),
        "b");
    assert_string_equal(rig.first, "[fd00::1]:80 - -");
}

static void test_of_duplicates_the_newest_wins(void **)
{
    PUT(SLICE("s", 9, POD("a")), "a");
    PUT(SLICE("t", 10, POD_WITH("a", TERMINATING)), "a:leaving");
    PUT(SLICE("s", 11, POD("a")), "a");
}

static void test_a_pod_of_two_services_keeps_one_weight(void **)
{
#define OF(service, version, weight)                                                           \
    SLICE_OF(service, version,                                                                 \
             WEB ",'kubernetes.io/service-name':'" service "','regfast/weight':'" #weight "'", \
             "IPv4", HTTP, POD("a") "," POD(service))
    PUT(OF("large", 2, 20), "a*20 large*20");
    PUT(OF("small", 3, 10), "a*20 large*20 small*10");
    PUT(OF("large", 4, 20), "a*20 large*20 small*10");
}

static void test_the_hold_lasts_from_the_last_change_of_ports(void **)
{
    PUT(SLICE("s", 2, POD("a") "," POD("b")), "a b");
    PUT(SLICE("t", 3, POD("c")), "a b c");
    PUT(SLICE_OF("s", 4, WEB, "IPv4", BOTH, POD("c")), "a b c");
    pass_ms(RF_KUBERNETES_HOLD_MS - 1);
    PUT(SLICE_OF("t", 5, WEB, "IPv4", BOTH, POD("a")), "a b c");
    pass_ms(RF_KUBERNETES_HOLD_MS - 1);
    assert_string_equal(rig.web, "a b c");
    assert_int_equal(rf_reflector_tick(rig.reflector, rig.now_ns), rig.now_ns + RF_MS);
    pass_ms(1);
    assert_string_equal(rig.web, "a c");
}

static void test_the_order_of_ports_is_no_change(void **)
{
    PUT(SLICE_OF("s", 2, WEB, "IPv4", BOTH, POD("a") "," POD("b")), "a b");
    PUT(SLICE_OF("s", 3, WEB, "IPv4", PORT("metrics", 9100) "," HTTP, POD("a")), "a");
}

static void test_a_pod_that_ends_during_a_hold_does_not_return(void **)
{
    PUT(SLICE("s", 2, POD("a") "," POD("b")), "a b");
    DELETE(SLICE("s", 3, ""), "a b");
    PUT(SLICE("t", 4, POD_WITH("a", TERMINATING)), "a:draining b");
    PUT(SLICE("t", 5, ""), "b");
}

static void test_a_changed_label_ends_the_claim_after_the_hold(void **)
{
    PUT(SLICE("s", 2, POD("a")), "a");
    PUT(SLICE_OF("s", 3, "'regfast/group':'api'", "IPv4", HTTP, POD("a")), "a");
    pass_ms(RF_KUBERNETES_HOLD_MS);
    assert_string_equal(rig.web, "-");
}

static void test_a_malformed_slice_leaves_its_last_version(void **)
{
    PUT(SLICE("s", 2, POD("a")), "a");
    PUT(SLICE("s", x, ""), "a");
    PUT(SLICE_OF("s", 3, "'regfast/group':''", "IPv4", HTTP, ""), "a");
    PUT("{'metadata':{'namespace':'ns','name':'s','resourceVersion':'4','labels':{" WEB "}},"
        "'addressType':'IPv4','endpoints':7}",
        "a");
    PUT("{'metadata':{'namespace':'other','name':'s'}}", "a");
    PUT("7", "a");
    assert_int_equal(rig.skips_count, 5);
    end(DATA, 0, "reset");
    list_and_watch(PAGE(9, "", SLICE("s", x, "")));
    pass_ms(RF_KUBERNETES_HOLD_MS);
    assert_string_equal(rig.web, "a");
}

static void test_a_malformed_endpoint_is_left_out(void **)
{
    PUT(SLICE("s", 2, "7,{'addresses':[]},{'addresses':['fd00::1']},{'addresses':['x']}," POD("a")),
        "a");
    assert_int_equal(rig.skips_count, 1);
}

static void test_an_annotation_may_contain_any_character(void **)
{
    PUT(LABELLED("'x':'y'},'annotations':{'note':'\\u0000'", POD("a")), "a");
    PUT(SLICE("s", 3, POD("a\\u0000b")), "10.0.0.1:80");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_a_group_is_all_its_slices_and_is_claimed_without_pods),
        TEST(test_only_the_pods_of_a_changed_slice_are_reported),
        TEST(test_conditions),
        TEST(test_unready_pods_can_keep_their_keys),
        TEST(test_weight_placement_and_metadata),
        TEST(test_the_port),
        TEST(test_a_slice_with_one_of_several_ports_is_left_out),
        TEST(test_a_second_port_of_the_service_moves_no_key),
        TEST(test_the_slices_that_an_external_name_leaves_behind_are_left_out),
        TEST(test_one_family),
        TEST(test_of_duplicates_the_newest_wins),
        TEST(test_a_pod_of_two_services_keeps_one_weight),
        TEST(test_the_hold_lasts_from_the_last_change_of_ports),
        TEST(test_the_order_of_ports_is_no_change),
        TEST(test_a_pod_that_ends_during_a_hold_does_not_return),
        TEST(test_a_changed_label_ends_the_claim_after_the_hold),
        TEST(test_a_malformed_slice_leaves_its_last_version),
        TEST(test_a_malformed_endpoint_is_left_out),
        TEST(test_an_annotation_may_contain_any_character),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
