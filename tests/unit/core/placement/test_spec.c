/* SPDX-License-Identifier: MIT
 *
 * test_spec.c - texts of rules, and numbers of points. tests/system/regfast/test_import.py compares
 * owners with those of the real programs.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/ring/inline.h"
#include "core/value/member.h"

static struct rf_placement_spec spec_of(const char *text)
{
    struct rf_placement_spec spec = {};
    assert_int_equal(rf_placement_spec_parse(text, &spec, nullptr), 0);
    return spec;
}

static void spec_has_one_text_and_sorts_by_it(void **)
{
    static const char *const sorted[] = {"crc32",
                                         "haproxy",
                                         "haproxy:crc32:avalanche",
                                         "haproxy:sdbm",
                                         "haproxy_3.0:wt6",
                                         "haproxy_addr_port:source:avalanche",
                                         "ketama",
                                         "ketama:crc32",
                                         "ketama:crc32a",
                                         "ketama:npm",
                                         "ketama:one_at_a_time:npm:tag={}",
                                         "ketama:tag=::",
                                         "ketama_plain",
                                         "nginx:binary_addr",
                                         "v2"};
    for (size_t i = 0; i < RF_COUNTOF(sorted); i++) {
        assert_string_equal(RF_PLACEMENT_SPEC_TEXT(spec_of(sorted[i])), sorted[i]);
        assert_true(i == 0 ||
                    rf_placement_spec_compare(spec_of(sorted[i - 1]), spec_of(sorted[i])) < 0);
    }
    assert_int_equal(rf_placement_spec_compare(spec_of("ketama:md5"), spec_of("ketama")), 0);
    assert_int_equal(
        rf_placement_spec_compare(spec_of("haproxy:sdbm:avalanche"), spec_of("haproxy")), 0);
}

static void spec_that_is_wrong_is_refused_in_one_clean_line(void **)
{
    static const char *const wrong[] = {"",
                                        ":",
                                        "v2:",
                                        "a\nb",
                                        "nginx:md5",
                                        "ketama:sdbm",
                                        "ketama:md55",
                                        "ketama:tag=",
                                        "ketama:tag={",
                                        "ketama:tag={}}",
                                        "ketama:tag=\n}",
                                        "haproxy:npm",
                                        "haproxy:binary_addr",
                                        "haproxy:avalanche"};
    for (size_t i = 0; i < RF_COUNTOF(wrong); i++) {
        struct rf_placement_spec spec = {};
        struct rf_error err;
        assert_int_equal(rf_placement_spec_parse(wrong[i], &spec, &err), -EINVAL);
        assert_true(rf_text_is_clean(err.text));
        assert_string_equal(RF_PLACEMENT_SPEC_TEXT(spec), "v2");
    }
}

static void points_are_the_same_one_by_one_for_any_text(void **)
{
    char longest[RF_NAME_SIZE_MAX + 1] = "";
    memset(longest, '/', RF_NAME_SIZE_MAX);
    const char *const texts[] = {"7", "a:80", ":11211", "unix:", "99999999999999999999", longest};
    for (size_t i = 0; i < RF_PLACEMENTS_COUNT * RF_COUNTOF(texts); i++) {
        const struct rf_placement_spec spec = {.placement =
                                                   (enum rf_placement)(i / RF_COUNTOF(texts))};
        const char *text = texts[i % RF_COUNTOF(texts)];
        uint64_t points[50];
        rf_placement_points(spec.placement, text, 0, RF_COUNTOF(points), points);
        for (uint32_t number = 0; number < RF_COUNTOF(points); number++) {
            uint64_t point;
            rf_placement_points(spec.placement, text, number, 1, &point);
            assert_int_equal(point, points[number]);
            assert_int_equal((uint32_t)point == 0, rf_placement_bits(spec.placement) == 32);
        }
        assert_int_equal(rf_placement_spec_hash_inline(spec, text, strlen(text)),
                         rf_placement_hash(spec.placement, text, strlen(text)));
        assert_int_equal(rf_placement_spec_hash(spec, nullptr, 0),
                         rf_placement_spec_hash(spec, "", 0));
    }
}

/* The chain of points repeats after 2^32 - 1 steps. To walk there would take minutes in all. */
static void points_of_nginx_begin_anywhere(void **)
{
    static uint64_t points[RF_REPLICAS_MAX];
    uint64_t some[100];
    rf_placement_points(RF_PLACEMENT_NGINX, "a:80", 0, RF_COUNTOF(points), points);
    for (uint32_t i = 0; i < RF_COUNTOF(some); i++) {
        const uint32_t first = i * 661;
        rf_placement_points(RF_PLACEMENT_NGINX, "a:80", first, 1, some);
        assert_int_equal(some[0], points[first]);
        rf_placement_points(RF_PLACEMENT_NGINX, "a:80", UINT32_MAX - i, RF_COUNTOF(some), some);
        assert_int_equal(some[i], points[0]);
    }
}

/* The sizes of groups of equal members in which the smallest id has not the `usual` points; for 0,
 * not those of the greatest id. The smallest id stands last. */
static void assert_odd_sizes(const char *spec, uint32_t usual, const char *expected)
{
    char ids[100][4];
    struct rf_weighted_member members[100];
    uint32_t counts[100];
    char found[512] = "";
    for (unsigned i = 0; i < 100; i++) {
        snprintf(ids[i], sizeof(ids[i]), "%u", 999 - i);
        members[i] = (struct rf_weighted_member){ids[i], nullptr, 1, nullptr, nullptr};
        assert_int_equal(
            rf_placement_spec_count_points(spec_of(spec), members, i + 1, counts, nullptr), 0);
        if (usual != 0 ? counts[i] != usual : counts[i] > counts[0]) {
            snprintf(found + strlen(found), sizeof(found) - strlen(found), " %u", i + 1);
        }
    }
    assert_string_equal(found, expected);
}

static void counts_are_rounded_as_the_programs_round_them(void **)
{
    assert_odd_sizes("ketama", 160, " 25 47 50 55 61 71 94 100");
    assert_odd_sizes("ketama:npm", 160, " 7 14 28 49 56 98");
    assert_odd_sizes("ring_hash", 0, " 75 77 91 93 99");
}

static void counts_take_any_weight_and_leave_out_weight_0(void **)
{
    static const struct rf_weighted_member members[] = {{"a", nullptr, 0, nullptr, nullptr},
                                                        {"b", "x", UINT32_MAX, nullptr, nullptr},
                                                        {"c", "x", UINT32_MAX, nullptr, nullptr},
                                                        {"d", "y", 1, nullptr, nullptr}};
    for (int i = 0; i < RF_PLACEMENTS_COUNT; i++) {
        const struct rf_placement_spec spec = {.placement = (enum rf_placement)i};
        uint32_t counts[4] = {1};
        uint32_t without[3];
        assert_int_equal(rf_placement_spec_count_points(spec, nullptr, 0, nullptr, nullptr), 0);
        assert_int_equal(rf_placement_spec_count_points(spec, members, 1, counts, nullptr), 0);
        assert_int_equal(counts[0], 0);
        assert_int_equal(rf_placement_spec_count_points(spec, members, 4, counts, nullptr), 0);
        assert_int_equal(rf_placement_spec_count_points(spec, members + 1, 3, without, nullptr), 0);
        assert_int_equal(counts[0], 0);
        assert_uint_in_range(counts[1], 1,
                             spec.placement == RF_PLACEMENT_V2 ? 67108 : RF_REPLICAS_MAX);
        assert_memory_equal(counts + 1, without, sizeof(without));
        assert_int_equal(counts[3] == 0, rf_placement_counts_by_group(spec.placement));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spec_has_one_text_and_sorts_by_it),
        cmocka_unit_test(spec_that_is_wrong_is_refused_in_one_clean_line),
        cmocka_unit_test(points_are_the_same_one_by_one_for_any_text),
        cmocka_unit_test(points_of_nginx_begin_anywhere),
        cmocka_unit_test(counts_are_rounded_as_the_programs_round_them),
        cmocka_unit_test(counts_take_any_weight_and_leave_out_weight_0),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
