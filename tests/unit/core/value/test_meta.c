/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "core/value/meta.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

static char buffer[RF_META_TEXT_SIZE];
static struct rf_error err;

/* The canonical string of two pairs, or the error. */
static const char *build(const char *first, const char *second)
{
    struct rf_meta_pair pairs[2];
    const char *meta = nullptr;
    if (rf_meta_pair_parse(first, &pairs[0], &err) < 0 ||
        rf_meta_pair_parse(second, &pairs[1], &err) < 0 ||
        rf_meta_build(pairs, 2, buffer, &meta, &err) < 0) {
        assert_int_equal(err.code, -EINVAL);
        return err.text;
    }
    assert_int_equal(rf_meta_check(meta, nullptr), 0);
    return meta;
}

static void invalid_pairs_are_named(void **)
{
    assert_string_equal(build("a=1", "b"), "meta 'b': expected KEY=VALUE");
    assert_string_equal(build("a=1", "=2"), "meta: the key of the value '2' is empty");
    assert_string_equal(build("a=1", "a=1"), "meta: key 'a' is given twice");
    assert_non_null(strstr(build("a=1", "b\t=2"), "key 'b\\x09'"));
    assert_non_null(strstr(build("a=1", "b=2\nc=3"), "key 'b': value"));
    assert_non_null(strstr(build("a=1", "b=\xc3"), "expected UTF-8"));
}

static void only_canonical_strings_are_valid(void **)
{
    static const char *const invalid[] = {"",     "\n",       "a=1",      "a\n",  "a\nb=1\n",
                                          "=1\n", "b=\na=\n", "a=\na=\n", "a=\nb"};
    for (size_t i = 0; i < RF_COUNTOF(invalid); i++) {
        assert_int_equal(rf_meta_check(invalid[i], nullptr), -EINVAL);
    }
    assert_int_equal(rf_meta_check(nullptr, nullptr), 0);
}

static void pairs_are_sorted_by_key_and_split_again(void **)
{
    const char *meta = build("a-b=", "a=x=\xc3\xa4");
    assert_string_equal(meta, "a=x=\xc3\xa4\na-b=\n");
    struct rf_meta_strings strings;
    rf_meta_split(meta, &strings);
    assert_int_equal(strings.count, 2);
    assert_string_equal(strings.values[0], "x=\xc3\xa4");
    assert_string_equal(strings.keys[1], "a-b");
    assert_string_equal(strings.values[1], "");
    assert_int_equal(rf_meta_build(nullptr, 0, buffer, &meta, nullptr), 0);
    assert_null(meta);
}

static void the_largest_metadata_fills_the_buffer(void **)
{
    static char keys[RF_META_PAIRS_MAX + 1][32];
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX + 1];
    const char *meta = nullptr;
    for (int i = 0; i <= RF_META_PAIRS_MAX; i++) {
        snprintf(keys[i], sizeof(keys[i]), "%016d", i);
        pairs[i] = (struct rf_meta_pair){.key = rf_slice_text(keys[i])};
    }
    assert_int_equal(rf_meta_build(pairs, RF_META_PAIRS_MAX + 1, buffer, &meta, &err), -EINVAL);
    assert_string_equal(err.text, "meta: 257 pairs, allowed 256");
    assert_int_equal(rf_meta_build(pairs, RF_META_PAIRS_MAX, buffer, &meta, nullptr), 0);
    assert_int_equal(strlen(meta) + 1, RF_META_TEXT_SIZE);
    assert_int_equal(rf_meta_check(meta, nullptr), 0);
    pairs[0].value = rf_slice_text("x");
    assert_int_equal(rf_meta_build(pairs, RF_META_PAIRS_MAX, buffer, &meta, &err), -EINVAL);
    assert_string_equal(err.text, "meta: 4097 bytes of keys and values, allowed 4096");
}

static void an_exclusive_member_needs_its_keys_and_room_for_a_problem(void **)
{
    const char *meta = nullptr;
    assert_int_equal(rf_meta_add_exclusive("a=b\n", true, buffer, &meta, nullptr), 0);
    assert_string_equal(meta, "a=b\nexclusive-version=2\n");
    assert_int_equal(rf_meta_add_exclusive(nullptr, false, buffer, &meta, nullptr), 0);
    assert_string_equal(meta, "exclusive-secret=none\nexclusive-version=2\n");

    char large[RF_META_TEXT_SIZE];
    snprintf(large, sizeof(large), "a=%0*d\n", RF_META_BYTES_MAX - RF_HANDOVER_PROBLEM_SIZE, 0);
    const char *const refused[] = {large, "exclusive-handover=0\n", "exclusive-problem=x\n",
                                   "exclusive-secret=x\n", "exclusive-version=1\n"};
    for (size_t i = 0; i < RF_COUNTOF(refused); i++) {
        assert_int_equal(rf_meta_add_exclusive(refused[i], true, buffer, &meta, nullptr), -EINVAL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invalid_pairs_are_named),
        cmocka_unit_test(only_canonical_strings_are_valid),
        cmocka_unit_test(pairs_are_sorted_by_key_and_split_again),
        cmocka_unit_test(the_largest_metadata_fills_the_buffer),
        cmocka_unit_test(an_exclusive_member_needs_its_keys_and_room_for_a_problem),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
