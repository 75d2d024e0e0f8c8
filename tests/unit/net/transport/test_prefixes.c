/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "net/transport/prefixes.h"

constexpr int PREFIXES_COUNT = 9;
constexpr int CONNECTIONS_COUNT = 200;

/* Odd prefixes are IPv6 networks, in which each connection has an address of its own. */
static struct rf_address address_of(unsigned connection)
{
    const uint8_t prefix = connection % PREFIXES_COUNT;
    return (struct rf_address){.ip = {32, 1, 0, prefix, [15] = prefix % 2 * connection},
                               .ip_size = prefix % 2 ? 16 : 4,
                               .port = (uint16_t)connection};
}

static void the_largest_prefix_is_known_whatever_opens_and_closes(void **)
{
    struct rf_prefixes prefixes = {.seed = 1};
    struct rf_list_link links[CONNECTIONS_COUNT];
    bool is_open[CONNECTIONS_COUNT] = {};
    uint32_t counts[PREFIXES_COUNT] = {};
    unsigned seed = 1;
    for (unsigned step = 0; step < 5000 || prefixes.table.count > 0; step++) {
        const unsigned at = (unsigned)rand_r(&seed) % CONNECTIONS_COUNT;
        const struct rf_address address = address_of(at);
        if (is_open[at]) {
            rf_prefixes_remove(&prefixes, &address, RF_CLIENT_TRUSTED, &links[at]);
            counts[at % PREFIXES_COUNT]--;
            is_open[at] = false;
        } else if (step < 5000) {
            assert_true(rf_prefixes_add(&prefixes, &address, RF_CLIENT_NEW, &links[at]));
            assert_int_equal(rf_prefixes_count(&prefixes, RF_CLIENT_NEW), 1);
            rf_prefixes_move(&prefixes, &address, RF_CLIENT_NEW, RF_CLIENT_TRUSTED, &links[at]);
            counts[at % PREFIXES_COUNT]++;
            is_open[at] = true;
        }
        uint32_t most = 0;
        for (size_t i = 0; i < PREFIXES_COUNT; i++) {
            most = MAX(counts[i], most);
        }
        assert_int_equal(rf_prefixes_load(&prefixes, &address, RF_CLIENT_TRUSTED).count,
                         counts[at % PREFIXES_COUNT]);
        assert_int_equal(rf_prefixes_largest_load(&prefixes, RF_CLIENT_TRUSTED).count, most);
        const struct rf_prefix_share *largest = rf_prefixes_largest(&prefixes, RF_CLIENT_TRUSTED);
        const struct rf_address first =
            address_of(largest != nullptr ? (unsigned)(largest->connections.first - links) : 0);
        assert_int_equal(
            largest != nullptr ? rf_prefixes_load(&prefixes, &first, RF_CLIENT_TRUSTED).id : 0,
            rf_prefixes_largest_load(&prefixes, RF_CLIENT_TRUSTED).id);
    }
    rf_prefixes_fini(&prefixes);
}

static void the_oldest_of_equal_prefixes_counts_as_the_largest(void **)
{
    struct rf_prefixes prefixes = {.seed = 1};
    struct rf_list_link links[PREFIXES_COUNT];
    for (unsigned i = 0; i < PREFIXES_COUNT; i++) {
        const struct rf_address address = address_of(i);
        assert_true(rf_prefixes_add(&prefixes, &address, RF_CLIENT_NEW, &links[i]));
    }
    for (unsigned i = 0; i < PREFIXES_COUNT; i++) {
        const struct rf_address address = address_of(i);
        assert_ptr_equal(rf_prefixes_largest(&prefixes, RF_CLIENT_NEW)->connections.first,
                         &links[i]);
        rf_prefixes_remove(&prefixes, &address, RF_CLIENT_NEW, &links[i]);
    }
    rf_prefixes_fini(&prefixes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_largest_prefix_is_known_whatever_opens_and_closes),
        cmocka_unit_test(the_oldest_of_equal_prefixes_counts_as_the_largest),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
