/* SPDX-License-Identifier: MIT
 *
 * test_seed_count.c - how many nodes are behind a seed: gossip/node/seed_count.c.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gossip/node/seed_count.h"

static const struct rf_address v4[] = {
    {{10, 0, 0, 1}, 4, 1}, {{10, 0, 0, 2}, 4, 1}, {{10, 0, 0, 3}, 4, 1}};

static void a_name_counts_as_many_until_its_lookup_ends(void **)
{
    struct rf_seed_nodes nodes = {.is_unresolved = true};
    assert_int_equal(rf_seed_nodes_unknown_count(&nodes), RF_LOOKUP_ADDRESSES_MAX);
    rf_seed_nodes_resolved(&nodes, nullptr, 0);
    assert_int_equal(rf_seed_nodes_unknown_count(&nodes), 1);
    rf_seed_nodes_resolved(&nodes, v4, 3);
    assert_int_equal(rf_seed_nodes_unknown_count(&nodes), 3);
    rf_seed_nodes_resolved(&nodes, v4, 1); /* two have died, and left the name */
    assert_int_equal(rf_seed_nodes_unknown_count(&nodes), 3);
}

static void only_the_larger_family_counts(void **)
{
    const struct rf_address both[] = {v4[0], {{0xfd, [15] = 1}, 16, 1}, v4[1]};
    struct rf_seed_nodes nodes = {};
    rf_seed_nodes_resolved(&nodes, both, 3);
    assert_int_equal(rf_seed_nodes_unknown_count(&nodes), 2);
    rf_seed_nodes_identify(&nodes, (struct rf_seed_target){both[0], 7});
    rf_seed_nodes_identify(&nodes, (struct rf_seed_target){both[1], 7});
    assert_int_equal(rf_seed_nodes_unknown_count(&nodes), 1);
}

static void a_registry_that_moves_displaces_no_other(void **)
{
    struct rf_seed_nodes nodes = {};
    rf_seed_nodes_resolved(&nodes, v4, 2);
    rf_seed_nodes_identify(&nodes, (struct rf_seed_target){v4[0], 7});
    rf_seed_nodes_identify(&nodes, (struct rf_seed_target){v4[1], 9});
    rf_seed_nodes_resolved(&nodes, &v4[2], 1);
    rf_seed_nodes_identify(&nodes, (struct rf_seed_target){v4[2], 9});
    assert_int_equal(nodes.targets_count, 2);
    assert_true(rf_seed_nodes_has(&nodes, 2, 7) && rf_seed_nodes_has(&nodes, 2, 9));
    assert_int_equal(rf_seed_nodes_unknown_count(&nodes), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_counts_as_many_until_its_lookup_ends),
        cmocka_unit_test(only_the_larger_family_counts),
        cmocka_unit_test(a_registry_that_moves_displaces_no_other),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
