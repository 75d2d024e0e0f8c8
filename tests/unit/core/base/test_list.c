/* SPDX-License-Identifier: MIT */
#include "core/base/list.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include <cmocka.h>

struct thing {
    char name;
    struct rf_list_link link;
};

/* Holds the list to `names`, read from both ends. */
static void expect(const struct rf_list *list, const char *names)
{
    const char *at = names;
    const struct rf_list_link *last = nullptr;
    RF_LIST_EACH(thing, list, struct thing, link) {
        assert_int_equal(thing->name, *at);
        assert_ptr_equal(thing->link.previous, last);
        last = &thing->link;
        at++;
    }
    assert_int_equal(*at, '\0');
    assert_ptr_equal(list->last, last);
}

static void things_are_in_the_order_in_which_they_came(void **)
{
    struct thing things[] = {{.name = 'a'}, {.name = 'b'}, {.name = 'c'}};
    struct rf_list list = {};
    expect(&list, "");
    for (size_t i = 0; i < 3; i++) {
        rf_list_append(&list, &things[i].link);
    }
    expect(&list, "abc");
}

static void any_thing_can_be_taken_out_and_come_back(void **)
{
    struct thing things[] = {{.name = 'a'}, {.name = 'b'}, {.name = 'c'}};
    struct rf_list list = {};
    for (size_t i = 0; i < 3; i++) {
        rf_list_append(&list, &things[i].link);
    }
    rf_list_remove(&list, &things[1].link);
    expect(&list, "ac");
    rf_list_remove(&list, &things[0].link);
    expect(&list, "c");
    rf_list_append(&list, &things[0].link);
    expect(&list, "ca");
    rf_list_remove(&list, &things[0].link);
    rf_list_remove(&list, &things[2].link);
    expect(&list, "");
    rf_list_append(&list, &things[1].link);
    expect(&list, "b");
}

static void a_thing_is_queued_once_until_it_is_popped(void **)
{
    struct thing things[] = {{.name = 'a'}, {.name = 'b'}};
    struct rf_list list = {};
    for (size_t i = 0; i < 4; i++) {
        rf_list_set(&list, &things[i % 2].link, true);
    }
    expect(&list, "ab");
    assert_ptr_equal(RF_LIST_POP(&list, struct thing, link), &things[0]);
    rf_list_set(&list, &things[0].link, false);
    expect(&list, "b");
    rf_list_set(&list, &things[1].link, false);
    assert_null(RF_LIST_POP(&list, struct thing, link));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(things_are_in_the_order_in_which_they_came),
        cmocka_unit_test(any_thing_can_be_taken_out_and_come_back),
        cmocka_unit_test(a_thing_is_queued_once_until_it_is_popped),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
