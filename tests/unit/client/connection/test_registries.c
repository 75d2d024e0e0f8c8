/* SPDX-License-Identifier: MIT */
#include "client/c/connection/registries.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>
#include <jansson.h>

static const uint64_t ns_per_ms = 1000000;

static struct rf_registries registries;
static struct rf_error err;

static void init(const char *text, bool in_order, uint64_t seed)
{
    assert_int_equal(rf_registries_init(&registries, text, in_order, seed, &err), 0);
}

static void next_is(const char *text)
{
    assert_string_equal(rf_registries_next(&registries)->text, text);
}

static void fail_next(uint64_t now_ns)
{
    rf_registries_failed(&registries, rf_registries_next(&registries), 0, now_ns);
}

static void registries_in_order_are_tried_so_and_each_once(void **)
{
    init("a:1, b , [::1]:3", true, 1);
    assert_int_equal(registries.entries[1].host_port.port, 9800);
    for (uint64_t now_ns = 1; now_ns < 10; now_ns += 3) {
        next_is("a:1");
        fail_next(now_ns);
        next_is("b");
        fail_next(now_ns + 1);
        next_is("[::1]:3");
        fail_next(now_ns + 2);
    }
}

static void lists_agree_with_the_vectors(void **)
{
    json_t *vectors = json_load_file(RF_TESTS_DIR "/vectors/registries/lists.json", 0, nullptr);
    assert_true(json_array_size(vectors) > 0);
    for (size_t i = 0; i < json_array_size(vectors); i++) {
        const json_t *vector = json_array_get(vectors, i);
        const json_t *addresses = json_object_get(vector, "addresses");
        const char *list = json_string_value(json_object_get(vector, "list"));
        const char *error = json_string_value(json_object_get(vector, "error"));
        const char *hidden = json_string_value(json_object_get(vector, "hidden"));
        if (error != nullptr) {
            if (rf_registries_init(&registries, list, true, 1, &err) != -EINVAL ||
                strstr(err.text, error) == nullptr ||
                (hidden != nullptr && strstr(err.text, hidden) != nullptr)) {
                fail_msg("'%s': %s", list, err.text);
            }
            continue;
        }
        init(list, true, 1);
        assert_int_equal(registries.count, json_array_size(addresses));
        for (size_t j = 0; j < registries.count; j++) {
            char text[RF_HOST_PORT_TEXT_SIZE];
            struct rf_host_port address = {.port = registries.entries[j].host_port.port};
            strcpy(address.host, registries.entries[j].trusted_host);
            assert_string_equal(rf_host_port_format(&address, text),
                                json_string_value(json_array_get(addresses, j)));
        }
    }
    json_decref(vectors);
}

struct rf_address __wrap_rf_source_toward(const struct rf_address *peer);

/* Each family is one network, also on a host without IPv6. test_names.py has real routes. */
struct rf_address __wrap_rf_source_toward(const struct rf_address *peer)
{
    return (struct rf_address){.ip_size = peer->ip_size};
}

/* The port of each address is its place in the resolver's answer. */
static const struct rf_name *resolve(bool in_order, uint64_t seed, const uint8_t *ip_sizes,
                                     int count)
{
    init("a", in_order, seed);
    struct rf_name *name = &registries.entries[0].name;
    for (int i = 0; i < count; i++) {
        name->addresses[i] = (struct rf_address){.ip_size = ip_sizes[i], .port = (uint16_t)i};
    }
    name->addresses_count = count;
    rf_name_shuffle(name);
    return name;
}

static void only_the_first_family_of_a_name_is_shuffled_and_only_without_in_order(void **)
{
    constexpr int CLIENTS_COUNT = 3000;
    constexpr int COUNT = 5;
    static const uint8_t answers[][COUNT] = {{4, 4, 16, 4, 16}, {16, 16, 4, 16, 4}};
    for (size_t answer = 0; answer < 2; answer++) {
        unsigned first_two[COUNT][COUNT] = {};
        for (uint64_t seed = 0; seed < CLIENTS_COUNT; seed++) {
            const struct rf_name *name = resolve(true, seed, answers[answer], COUNT);
            for (int i = 0; i < COUNT; i++) {
                assert_int_equal(name->addresses[i].port, i);
            }
            name = resolve(false, seed, answers[answer], COUNT);
            unsigned present = 0;
            for (int i = 0; i < COUNT; i++) {
                assert_int_equal(name->addresses[i].ip_size, answers[answer][i]);
                present |= 1U << name->addresses[i].port;
            }
            assert_int_equal(present, (1U << COUNT) - 1);
            assert_int_equal(name->addresses[2].port, 2);
            first_two[name->addresses[0].port][name->addresses[1].port]++;
        }
        /* The clients of a registry that fails spread over the others too. */
        static const int pairs[][2] = {{0, 1}, {0, 3}, {1, 0}, {1, 3}, {3, 0}, {3, 1}};
        for (size_t i = 0; i < 6; i++) {
            assert_uint_in_range(first_two[pairs[i][0]][pairs[i][1]], 400, 600);
        }
    }
}

static void registries_by_chance_are_first_equally_often(void **)
{
    constexpr int CLIENTS_COUNT = 3000;
    unsigned first[3] = {};
    for (uint64_t seed = 0; seed < CLIENTS_COUNT; seed++) {
        init("a:1,b:1,c:1", false, seed);
        first[rf_registries_next(&registries)->text[0] - 'a']++;
        fail_next(1);
        fail_next(1); /* at the same time: each is tried all the same */
        fail_next(1);
        for (size_t i = 0; i < 3; i++) {
            assert_int_equal(registries.entries[i].failures, 1);
        }
    }
    for (size_t i = 0; i < 3; i++) {
        assert_uint_in_range(first[i], CLIENTS_COUNT / 3 - 150,
                             CLIENTS_COUNT / 3 + 150); /* 6 sigma */
    }
}

static void registry_rests_longer_each_time_and_never_too_long(void **)
{
    uint64_t now_ns = 5000 * ns_per_ms;
    init("a:1", true, 3);
    struct rf_registry *registry = rf_registries_next(&registries);
    for (uint64_t i = 0; i < 100; i++) {
        uint64_t mean_ns = i < 6 ? (50 * ns_per_ms) << i : 2000 * ns_per_ms;
        rf_registries_failed(&registries, registry, 0, now_ns);
        assert_uint_in_range(registry->backoff_ns - now_ns, mean_ns / 2, mean_ns + mean_ns / 2);
        now_ns = registry->backoff_ns;
    }
    /* Being up for a moment is not being of use. */
    rf_registries_failed(&registries, registry, now_ns, now_ns + 1999 * ns_per_ms);
    assert_true(registry->backoff_ns - now_ns > 1999 * ns_per_ms + 500 * ns_per_ms);
    now_ns += 10000 * ns_per_ms;
    rf_registries_failed(&registries, registry, now_ns - 2000 * ns_per_ms, now_ns);
    assert_uint_in_range(registry->backoff_ns - now_ns, 25 * ns_per_ms, 75 * ns_per_ms);
}

static void discover(size_t current, const char *list)
{
    rf_registries_discover(&registries, &registries.entries[current], rf_slice_text(list), true);
}

static void registries_that_are_discovered_come_and_go_and_given_ones_stay(void **)
{
    init("a:1,b:1", true, 1);
    discover(1, "b:1\nc:1\nno port:\n\n:1\n0.0.0.0:1\nd:1\ntruncated:1");
    assert_int_equal(registries.count, 4);
    next_is("a:1"); /* given ones come first */
    rf_registries_discover(&registries, &registries.entries[1], rf_slice_text("b:1\n"), false);
    assert_int_equal(registries.count, 4); /* a registry that is cut off removes none */

    discover(3, "e:1\n");
    assert_string_equal(registries.entries[3].text, "d:1"); /* stays while it is in use */
    assert_string_equal(registries.entries[2].trusted_host, "b");
    assert_int_equal(registries.count, 4);
    rf_registries_postpone(&registries, true, 1000);
    fail_next(1010);
    next_is("e:1"); /* before the given ones, which are gone */
    discover(0, "");
    assert_int_equal(registries.count, 2);

    char list[2 * RF_REGISTRIES_MAX * 16];
    for (int i = 0, size = 0; i < 2 * RF_REGISTRIES_MAX; i++) {
        size += snprintf(list + size, 16, "more-%d:1\n", i);
    }
    discover(0, list);
    assert_int_equal(registries.count, RF_REGISTRIES_MAX);
}

static void registries_discovered_with_another_spelling_are_the_given_ones(void **)
{
    init("a,[::1],b:1", true, 1);
    registries.entries[2].first = (struct rf_address){.ip = {10, 0, 0, 2}, .ip_size = 4, .port = 1};
    discover(0, "a:9800\n[::1]:9800\nb\n10.0.0.2:1\n");
    assert_int_equal(registries.count, 4); /* b on another port is another one */
    next_is("a");
    assert_string_equal(registries.entries[3].text, "b");
}

static void registry_that_knows_less_is_left_while_another_may_know_more(void **)
{
    uint64_t now_ns = 1000 * ns_per_ms;
    init("a:1,b:1,c:1", true, 1);
    struct rf_registry *entries = registries.entries;
    rf_registries_failed(&registries, &entries[2], 0, now_ns);
    assert_true(rf_registries_mark_incomplete(&registries, &entries[0], now_ns));
    assert_false(rf_registries_mark_incomplete(&registries, &entries[1], now_ns)); /* c rests */
    assert_true(rf_registries_mark_incomplete(&registries, &entries[1], entries[2].backoff_ns));
    now_ns += (uint64_t)(RF_REGISTRY_AVOID_MS + 1000) * ns_per_ms;
    assert_true(rf_registries_mark_incomplete(&registries, &entries[1], now_ns));
    init("a:1", true, 1);
    assert_false(rf_registries_mark_incomplete(&registries, &registries.entries[0], now_ns));
}

static void isolated_registry_is_left_once_in_a_while(void **)
{
    uint64_t now_ns = 1000 * ns_per_ms;
    init("a:1", true, 1);
    struct rf_registry *registry = &registries.entries[0];
    assert_true(rf_registries_mark_state(&registries, registry, RF_CLUSTER_STALE, now_ns));
    now_ns += (uint64_t)(RF_REGISTRY_AVOID_MS - 1) * ns_per_ms;
    assert_false(rf_registries_mark_state(&registries, registry, RF_CLUSTER_STALE,
                                          now_ns)); /* which does not prolong it */
    assert_true(
        rf_registries_mark_state(&registries, registry, RF_CLUSTER_STALE, now_ns + ns_per_ms));
}

static void registries_that_are_discovered_come_last_until_they_have_answered(void **)
{
    constexpr int SEEDS_COUNT = 100;
    for (uint64_t seed = 0; seed < SEEDS_COUNT; seed++) {
        uint64_t now_ns = 1000;
        init("a:1,b:1", false, seed);
        discover(0, "far:1\n");
        fail_next(now_ns++);
        assert_string_not_equal(rf_registries_next(&registries)->text, "far:1");
        fail_next(now_ns++);
        next_is("far:1"); /* each is tried before any is tried again */

        struct rf_registry *used = &registries.entries[0];
        for (int i = 0; i < 2; i++) { /* its connection is cut, and then it cannot be reached */
            rf_registries_postpone(&registries, true, now_ns);
            rf_registries_failed(&registries, used, now_ns, now_ns);
            now_ns += 10;
            next_is("b:1");
            fail_next(now_ns++);
            next_is("a:1");
            fail_next(now_ns++);
            next_is("far:1");
        }
        registries.entries[2].has_answered = true;
        rf_registries_postpone(&registries, true, now_ns);
        next_is("far:1");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lists_agree_with_the_vectors),
        cmocka_unit_test(isolated_registry_is_left_once_in_a_while),
        cmocka_unit_test(registries_in_order_are_tried_so_and_each_once),
        cmocka_unit_test(only_the_first_family_of_a_name_is_shuffled_and_only_without_in_order),
        cmocka_unit_test(registries_by_chance_are_first_equally_often),
        cmocka_unit_test(registry_rests_longer_each_time_and_never_too_long),
        cmocka_unit_test(registries_that_are_discovered_come_last_until_they_have_answered),
        cmocka_unit_test(registries_that_are_discovered_come_and_go_and_given_ones_stay),
        cmocka_unit_test(registries_discovered_with_another_spelling_are_the_given_ones),
        cmocka_unit_test(registry_that_knows_less_is_left_while_another_may_know_more),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
