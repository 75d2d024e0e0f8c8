/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "core/value/member.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static int check_names(const char *id, const char *group, const char *addr, struct rf_error *err)
{
    return rf_member_check(&(struct rf_member){.id = id, .group = group, .addr = addr, .weight = 1},
                           err);
}

static void large_numbers_saturate(void **)
{
    static const struct {
        const char *text;
        uint32_t number;
    } cases[] = {
        {"0", 0},
        {"007", 7},
        {"65536", 65536},
        {"4294967297", UINT32_MAX},
        {"18446744073709551617", UINT32_MAX},
        {"655350000000000000000000000000000000000000000000000000000000000000", UINT32_MAX},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        uint32_t number = 1;
        assert_true(rf_member_parse_number(cases[i].text, &number));
        assert_int_equal(number, cases[i].number);
    }
}

static void a_number_has_only_digits(void **)
{
    static const char *const texts[] = {"",   "-1", "+1",   "abc", "1e3", "1.5",
                                        " 1", "1 ", "0x10", "1\n", "٣"};
    for (size_t i = 0; i < RF_COUNTOF(texts); i++) {
        uint32_t number = 12345;
        assert_false(rf_member_parse_number(texts[i], &number));
        assert_int_equal(number, 12345);
    }
}

static void a_copy_is_equal_until_any_field_changes(void **)
{
    struct rf_member member = {};
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        rf_field_is_string(field) ? rf_field_set_text(field, &member, field->name)
                                  : rf_field_set_number(field, &member, 1);
    }
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        char texts[1024];
        char *at = texts;
        struct rf_member copy = member;
        rf_fields_put(rf_member_fields, &copy, &at);
        assert_int_equal(at - texts, rf_fields_size(rf_member_fields, &member));
        assert_true(rf_member_is_equal(&copy, &member));
        if (rf_field_is_string(field)) {
            assert_ptr_not_equal(rf_field_text(field, &copy), rf_field_text(field, &member));
            rf_field_set_text(field, &copy, nullptr);
        } else {
            rf_field_set_number(field, &copy, 0);
        }
        assert_false(rf_member_is_equal(&copy, &member));
    }
}

static void names_are_refused_when_absent_empty_too_long_or_with_control_characters(void **)
{
    char longest[RF_NAME_SIZE_MAX + 1];
    char longer[RF_NAME_SIZE_MAX + 2];
    memset(longest, 'x', sizeof(longest));
    memset(longer, 'x', sizeof(longer));
    longest[RF_NAME_SIZE_MAX] = '\0';
    longer[RF_NAME_SIZE_MAX + 1] = '\0';
    const char *const bad[] = {"", longer, "a\nb", "\x01", "tab\there", "\x7f"};
    for (size_t i = 0; i < RF_COUNTOF(bad); i++) {
        for (int field = 0; field < 3; field++) {
            const char *names[3] = {"a", "web", "10.0.0.1:80"};
            struct rf_error err = {};
            names[field] = bad[i];
            assert_int_equal(check_names(names[0], names[1], names[2], &err), -EINVAL);
            assert_null(strpbrk(err.text, "\n\t\x01\x7f"));
        }
    }
    assert_int_equal(check_names(longest, longest, longest, nullptr), 0);
    assert_int_equal(check_names("Zürich-1", "grün", "h:1", nullptr), 0);
    assert_int_equal(check_names("a", "web", nullptr, nullptr), -EINVAL);
    assert_int_equal(check_names(nullptr, "web", "h:1", nullptr), -EINVAL);
}

static void refusals_name_the_member_the_field_and_what_is_allowed(void **)
{
    struct rf_member member = {.id = "a\nb", .group = "g", .addr = "h:1", .weight = 1};
    struct rf_error err = {};
    assert_int_equal(rf_member_check(&member, &err), -EINVAL);
    assert_string_equal(err.text,
                        "member 'a\\x0ab': id 'a\\x0ab': control characters are not allowed");
    member.id = "a";
    member.group = "";
    assert_int_equal(rf_member_check(&member, &err), -EINVAL);
    assert_string_equal(err.text, "member 'a': group of 0 bytes, allowed 1..255");
    member.group = "g";
    member.weight = 65536;
    assert_int_equal(rf_member_check(&member, &err), -EINVAL);
    assert_string_equal(err.text, "member 'a': weight 65536: allowed 1..65535");
    member.weight = 0;
    assert_int_equal(rf_member_check(&member, &err), -EINVAL);
    assert_string_equal(err.text, "member 'a': weight 0: allowed 1..65535");
    member.weight = 65535;
    assert_int_equal(rf_member_check(&member, nullptr), 0);
}

static void state_and_health_decide_who_is_in_the_ring(void **)
{
    static const char *const names[] = {"alive", "leaving", "left", "failed", "draining"};
    for (int i = 0; i < RF_MEMBER_STATES_COUNT; i++) {
        struct rf_member member = {
            .id = "a", .group = "g", .addr = "h:1", .weight = 1, .state = (enum rf_member_state)i};
        assert_string_equal(rf_member_state_name(member.state), names[i]);
        assert_int_equal(rf_member_is_in_ring(&member), i < 2);
        member.in_panic = true;
        assert_int_equal(rf_member_check(&member, nullptr), -EINVAL);
        member.is_unhealthy = true;
        assert_int_equal(rf_member_check(&member, nullptr), i < 2 ? 0 : -EINVAL);
        assert_int_equal(rf_member_is_in_ring(&member), i < 2);
        member.in_panic = false;
        assert_false(rf_member_is_in_ring(&member));
    }
    assert_string_equal(rf_member_state_name((enum rf_member_state)RF_MEMBER_STATES_COUNT),
                        "unknown");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_numbers_saturate),
        cmocka_unit_test(a_number_has_only_digits),
        cmocka_unit_test(a_copy_is_equal_until_any_field_changes),
        cmocka_unit_test(names_are_refused_when_absent_empty_too_long_or_with_control_characters),
        cmocka_unit_test(refusals_name_the_member_the_field_and_what_is_allowed),
        cmocka_unit_test(state_and_health_decide_who_is_in_the_ring),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
