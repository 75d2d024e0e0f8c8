/* SPDX-License-Identifier: MIT
 *
 * test_own_address.c - which address stands for this host, in network namespaces of its own.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "core/os/own_address.h"
#include "tests/support/own_network.h"

static void assert_own(const char *peer, bool ipv4_only, enum rf_own_source source,
                       const char *expected)
{
    struct rf_address towards = rf_first_peer(&peer, peer == nullptr ? 0 : 1);
    struct rf_address address = {.port = 1};
    char text[RF_ADDRESS_TEXT_SIZE];
    assert_int_equal(rf_own_address(&towards, ipv4_only, &address), source);
    assert_string_equal(rf_address_format(&address, text), expected);
}

static void the_route_chooses_and_not_the_order_of_devices(void **)
{
    network(DEVICE("docker0") ADDRESS("docker0", "172.17.0.1/16"));
    network(DEVICE("eth0") ADDRESS("eth0", "198.18.0.5/24"));
    network("ip route add default via 198.18.0.1 &&");
    assert_own(nullptr, true, RF_OWN_ROUTE, "198.18.0.5:0");
    assert_own("198.18.0.9:7370", true, RF_OWN_ROUTE, "198.18.0.5:0");
    assert_own("172.17.0.9:7370", true, RF_OWN_ROUTE, "172.17.0.1:0");
    assert_own("127.0.0.1:7370", true, RF_OWN_ROUTE, "198.18.0.5:0");
    assert_own("a-name:7370", true, RF_OWN_ROUTE, "198.18.0.5:0");
}

static void a_network_without_a_default_route_has_an_address_too(void **)
{
    network(DEVICE("eth0") ADDRESS("eth0", "10.0.0.5/24"));
    assert_own(nullptr, true, RF_OWN_INTERFACE, "10.0.0.5:0");
    assert_own("10.0.0.9", true, RF_OWN_ROUTE, "10.0.0.5:0");
}

static void without_a_network_loopback_is_left(void **)
{
    network("");
    assert_own(nullptr, false, RF_OWN_LOOPBACK, "127.0.0.1:0");
    assert_own("10.0.0.9:7370", false, RF_OWN_LOOPBACK, "127.0.0.1:0");
}

static void ipv6_is_taken_where_it_is_of_use(void **)
{
    network(DEVICE("eth0") ADDRESS("eth0", "fd00::5/64 nodad"));
    network("ip -6 route add default via fd00::1 &&");
    assert_own(nullptr, false, RF_OWN_ROUTE, "[fd00::5]:0");
    assert_own("[fd00::9]:7370", false, RF_OWN_ROUTE, "[fd00::5]:0");
    assert_own("[fd00::9]:7370", true, RF_OWN_LOOPBACK, "127.0.0.1:0");
}

static void the_first_peer_is_an_address_of_another_host(void **)
{
    const char *const peers[] = {"a-name", "127.0.0.1", ":7370", "[::1]:1", "10.0.0.2", "10.0.0.3"};
    char text[RF_ADDRESS_TEXT_SIZE];
    struct rf_address first = rf_first_peer(peers, 6);
    assert_non_null(strstr(rf_address_format(&first, text), "10.0.0.2:"));
    first = rf_first_peer(peers, 4);
    assert_int_equal(first.ip_size, 0);
}

int main(int, char **argv)
{
    own_network_enter(argv);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_route_chooses_and_not_the_order_of_devices, own_network_clear),
        cmocka_unit_test_setup(a_network_without_a_default_route_has_an_address_too,
                               own_network_clear),
        cmocka_unit_test_setup(without_a_network_loopback_is_left, own_network_clear),
        cmocka_unit_test_setup(ipv6_is_taken_where_it_is_of_use, own_network_clear),
        cmocka_unit_test_setup(the_first_peer_is_an_address_of_another_host, own_network_clear),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
