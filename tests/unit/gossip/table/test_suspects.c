/* SPDX-License-Identifier: MIT
 *
 * test_suspects.c - whoever's time ends first stands in front, whatever comes, goes or hurries.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "gossip/table/suspects.h"
#include "tests/support/gossip_check.h"

constexpr int NODES = 100;
constexpr int STEPS = 20000;

static void check_first(const struct rf_suspects *suspects, struct rf_node *const *nodes)
{
    rf_suspects_check(suspects);
    uint64_t first_ns = UINT64_MAX;
    size_t count = 0;
    for (size_t i = 0; i < NODES; i++) {
        if (nodes[i]->suspicion != nullptr) {
            uint64_t deadline_ns = nodes[i]->suspicion->deadline_ns;
            first_ns = MIN(deadline_ns, first_ns);
            count++;
        }
    }
    assert_int_equal(suspects->count, count);
    assert_true(count == 0 || suspects->list[0]->suspicion->deadline_ns == first_ns);
}

static void the_first_to_die_stands_in_front(void **)
{
    struct rf_random random = {.state = 1};
    struct rf_suspects suspects = {};
    struct rf_node *nodes[NODES];
    for (size_t i = 0; i < NODES; i++) {
        nodes[i] = calloc(1, sizeof(*nodes[i]));
        assert_non_null(nodes[i]);
    }
    for (int step = 0; step < STEPS; step++) {
        struct rf_node *node = nodes[rf_random_below(&random, NODES)];
        const struct rf_suspicion suspicion = {.deadline_ns = 1 + rf_random_below(&random, 1000)};
        if (node->suspicion == nullptr) {
            assert_true(rf_suspects_add(&suspects, node, &suspicion));
        } else if (rf_random_below(&random, 2) == 0) {
            node->suspicion->deadline_ns /= 2;
            rf_suspects_decrease(&suspects, node);
        } else {
            rf_suspects_remove(&suspects, node);
            rf_suspects_remove(&suspects, node); /* it is none any more */
        }
        check_first(&suspects, nodes);
    }
    for (size_t i = 0; i < NODES; i++) {
        rf_suspects_remove(&suspects, nodes[i]);
        free(nodes[i]);
    }
    rf_suspects_fini(&suspects);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_first_to_die_stands_in_front)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
