/* SPDX-License-Identifier: MIT
 *
 * test_batch.c - sizes the batches for entries that are spread evenly over all positions.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client/c/member/exclusive/rules/private.h"
#include "core/base/countof.h"

struct store {
    struct rf_entries_size size;
    bool is_known;
};

static bool stored(void *context, struct rf_entries_size *ret_size)
{
    const struct store *store = context;
    *ret_size = store->size;
    return store->is_known;
}

static void check_batches(struct store store, uint64_t entry_cost)
{
    const struct rf_machine_host host = {.stored_size = stored};
    const struct rf_machine_options options = {.batch_budget = RF_BATCH_BUDGET,
                                               .entry_cost = entry_cost};
    struct rf_machine machine;
    rf_machine_init(&machine, &options, &host, &store);
    machine.stored = rf_set_all(&machine.heap);
    uint64_t awaited = UINT64_MAX;
    struct rf_outbound out = {.awaited_keys = rf_set_of(&machine.heap, &awaited, 1)};
    const double ideal_count =
        (double)(store.size.bytes + entry_cost * store.size.count) / (1024 * 1024);
    for (unsigned count = 1; machine.stored != nullptr; count++) {
        out.pending_keys = machine.stored;
        const struct rf_set *batch = rf_machine_take_next_batch(&machine, &out);
        const double share = rf_set_share(batch);
        assert_true(share * ideal_count <= 1.1);
        assert_true(count <= 1.1 * ideal_count + (store.is_known ? 1 : 5));
        assert_int_equal(rf_set_contains(batch, awaited), count == 1);
        const struct rf_entries_size packed = {(uint64_t)(share * (double)store.size.count),
                                               (uint64_t)(share * (double)store.size.bytes)};
        out.batch_share = rf_machine_next_batch_share(&machine, &out, batch, packed);
        machine.stored = rf_set_minus(machine.stored, batch);
    }
    rf_machine_fini(&machine);
}

static void batches_begin_with_awaited_keys_and_do_not_grow_with_the_state(void **)
{
    const struct rf_entries_size sizes[] = {
        {0, 0}, {100, 10000}, {2000000, 200000000}, {10000, 1000000000}};
    for (size_t i = 0; i < RF_COUNTOF(sizes); i++) {
        check_batches((struct store){.size = sizes[i]}, 128);
        check_batches((struct store){.size = sizes[i], .is_known = true}, 1024);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(batches_begin_with_awaited_keys_and_do_not_grow_with_the_state),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
