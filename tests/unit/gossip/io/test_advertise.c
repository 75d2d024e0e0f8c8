/* SPDX-License-Identifier: MIT
 *
 * test_advertise.c - the address that is advertised if no host is given, and when it changes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "gossip/codec/tags.h"
#include "gossip/io/advertise.h"
#include "tests/support/own_network.h"

static const struct rf_address no_peer;
static const struct rf_log silent;

static struct rf_slice tags_with(const char *addr)
{
    static uint8_t bytes[RF_META_SIZE_MAX];
    const struct rf_tag tags[] = {{rf_slice_text("group"), rf_slice_text("web")},
                                  {rf_slice_text("addr"), rf_slice_text(addr)}};
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int size = rf_tags_encode(tags, 2, &packer);
    assert_true(size > 0);
    return rf_slice(bytes, (size_t)size);
}

static void assert_addr(const uint8_t *meta, size_t meta_size, const char *expected)
{
    struct rf_slice value;
    assert_true(rf_tags_find(rf_slice(meta, meta_size), rf_slice_text("addr"), &value));
    assert_int_equal(value.size, strlen(expected));
    assert_memory_equal(value.data, expected, value.size);
}

static struct rf_advertise place_with(const char *addr, const char *expected)
{
    struct rf_advertise location = {};
    uint8_t meta[RF_META_SIZE_MAX];
    int size = rf_advertise_set_tags(&location, tags_with(addr), meta, &silent, nullptr);
    assert_true(size > 0);
    assert_addr(meta, (size_t)size, expected);
    return location;
}

/* Looks for changes: the new address for clients, or NULL if nothing is new. */
static void look(struct rf_advertise *location, const char *expected)
{
    uint8_t meta[RF_META_SIZE_MAX];
    size_t size = 0;
    assert_int_equal(rf_advertise_poll(location, &no_peer, meta, &size, &silent),
                     expected != nullptr);
    if (expected != nullptr) {
        assert_addr(meta, size, expected);
    }
}

static void an_address_with_a_host_stays_as_it_is(void **)
{
    network(DEVICE("eth0") ADDRESS("eth0", "10.0.0.5/24"));
    const char *const given[] = {"example.org:80", "10.0.0.9:80", "127.0.0.1:80", "no address"};
    for (size_t i = 0; i < RF_COUNTOF(given); i++) {
        struct rf_advertise location = place_with(given[i], given[i]);
        assert_false(location.clients.is_auto);
        look(&location, nullptr);
    }
}

static void a_network_that_comes_late_is_noticed(void **)
{
    network("");
    struct rf_advertise location = place_with(":80", "127.0.0.1:80");
    look(&location, nullptr);
    network(DEVICE("eth0") ADDRESS("eth0", "10.0.0.5/24"));
    look(&location, "10.0.0.5:80");
    look(&location, nullptr);
}

static void an_address_stays_as_long_as_the_host_has_it(void **)
{
    network(DEVICE("eth0") ADDRESS("eth0", "10.0.0.5/24") "ip route add default via 10.0.0.1 && ");
    struct rf_advertise location = place_with("0.0.0.0:80", "10.0.0.5:80");
    /* Another way out, as a VPN is. */
    network(DEVICE("docker0") ADDRESS("docker0", "172.17.0.1/16"));
    network("ip route replace default via 172.17.0.2 && ");
    look(&location, nullptr);
    network("ip addr del 10.0.0.5/24 dev eth0 && ");
    look(&location, "172.17.0.1:80");
}

static void count_lost(void *context, enum rf_log_level level, const char *line)
{
    *(int *)context += level == RF_LOG_WARN && strstr(line, "address_lost") != nullptr;
}

static void that_only_loopback_is_left_is_warned_of_once(void **)
{
    int count = 0;
    const struct rf_log log = {.level_max = RF_LOG_WARN, .write = count_lost, .context = &count};
    uint8_t meta[RF_META_SIZE_MAX];
    size_t size = 0;
    network(DEVICE("eth0") ADDRESS("eth0", "10.0.0.5/24") "ip route add default via 10.0.0.1 && ");
    struct rf_advertise location = place_with(":80", "10.0.0.5:80");
    assert_false(rf_advertise_poll(&location, &no_peer, meta, &size, &log));
    assert_int_equal(count, 0);
    const char *const losses[] = {"ip link set eth0 down && ", "ip addr flush dev eth0 && "};
    for (int i = 0; i < 2; i++) {
        network(losses[i]);
        assert_false(rf_advertise_poll(&location, &no_peer, meta, &size, &log));
        assert_false(rf_advertise_poll(&location, &no_peer, meta, &size, &log));
        assert_int_equal(count, i + 1);
        network("ip link set eth0 up && ip addr replace 10.0.0.5/24 dev eth0 && "
                "ip route replace default via 10.0.0.1 && ");
        assert_false(rf_advertise_poll(&location, &no_peer, meta, &size, &log));
    }
}

static void a_bridge_does_not_stand_in_while_the_network_is_away(void **)
{
    network(DEVICE("docker0") ADDRESS("docker0", "172.17.0.1/16"));
    network(DEVICE("eth0") ADDRESS("eth0", "10.0.0.5/24") "ip route add default via 10.0.0.1 && ");
    struct rf_advertise location = place_with(":80", "10.0.0.5:80");
    network("ip addr del 10.0.0.5/24 dev eth0 && ");
    look(&location, nullptr);
    network(ADDRESS("eth0", "10.0.0.6/24") "ip route add default via 10.0.0.1 && ");
    look(&location, "10.0.0.6:80");
}

static void tags_that_fit_only_without_a_host_are_refused(void **)
{
    char text[RF_META_SIZE_MAX - 16];
    memset(text, 'x', sizeof(text));
    const struct rf_tag tags[] = {{rf_slice_text("a"), rf_slice(text, sizeof(text))},
                                  {rf_slice_text("addr"), rf_slice_text(":80")}};
    uint8_t bytes[RF_META_SIZE_MAX];
    uint8_t meta[RF_META_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int size = rf_tags_encode(tags, 2, &packer);
    assert_true(size > 0);
    struct rf_advertise location = {};
    struct rf_error err = {};
    assert_int_equal(
        rf_advertise_set_tags(&location, rf_slice(bytes, (size_t)size), meta, &silent, &err),
        RF_ELIMIT);
    assert_non_null(strstr(err.text, "do not fit into the allowed 512 bytes"));
    assert_int_equal(location.meta_size, 0);
}

int main(int, char **argv)
{
    own_network_enter(argv);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(an_address_with_a_host_stays_as_it_is, own_network_clear),
        cmocka_unit_test_setup(a_network_that_comes_late_is_noticed, own_network_clear),
        cmocka_unit_test_setup(an_address_stays_as_long_as_the_host_has_it, own_network_clear),
        cmocka_unit_test_setup(that_only_loopback_is_left_is_warned_of_once, own_network_clear),
        cmocka_unit_test_setup(a_bridge_does_not_stand_in_while_the_network_is_away,
                               own_network_clear),
        cmocka_unit_test_setup(tags_that_fit_only_without_a_host_are_refused, own_network_clear),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
