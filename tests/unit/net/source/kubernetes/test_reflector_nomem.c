/* SPDX-License-Identifier: MIT */
#include "rig.h"
#include "tests/support/failing_alloc.h"

#define SECOND SLICE("t", 6, POD("b"))

static void test_it_recovers_from_each_failed_allocation(void **)
{
    for (size_t number = 1, left = 0; left == 0; number++) {
        rig_init("ns");
        failing_alloc_in = number;
        answer(DATA, PAGE(5, "", SLICE("s", 5, POD("a"))));
        if (status().has_listed) {
            (void)begin(DATA);
            receive(DATA, EVENT("ADDED", SECOND));
            end(DATA, 200, nullptr);
        }
        left = failing_alloc_in;
        failing_alloc_in = 0;
        if (status().failure != nullptr) {
            assert_has(status().failure, "out of memory");
            answer(DATA, PAGE(6, "", SLICE("s", 5, POD("a")) "," SECOND));
        }
        assert_string_equal(rig.web, "a b");
        rig_fini();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_recovers_from_each_failed_allocation)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
