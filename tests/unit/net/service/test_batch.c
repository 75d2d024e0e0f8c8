/* SPDX-License-Identifier: MIT
 *
 * Batches of keys that take several turns.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "net/service/batch.h"
#include "net/service/work.h"
#include "tests/support/sample_catalog.h"

/* Looks up keys among light members. Before each of the first turns, one changes its weight. */
static void look_up(uint32_t changes_count)
{
    struct rf_member_table *table = sample_member_table();
    sample_put(table, "light", "a", "h:1", 1, RF_MEMBER_ALIVE);
    struct rf_catalog *catalog = sample_commit(table);
    uint64_t hashes[RF_WIRE_KEYS_MAX];
    for (uint64_t i = 0; i < RF_WIRE_KEYS_MAX; i++) {
        hashes[i] = i * 0x9e3779b97f4a7c15;
    }
    struct rf_batch batch = {};
    struct rf_without without = {};
    uint32_t turn = 0;
    for (bool is_done = false; !is_done; turn++) {
        if (turn < changes_count) {
            sample_put(table, "light", "b", "h:1", 2 + turn % 2 * 4, RF_MEMBER_ALIVE);
            rf_catalog_free(catalog);
            catalog = sample_commit(table);
        }
        without.group = rf_catalog_group(catalog, "light", 5);
        size_t work = 0;
        is_done = rf_batch_continue(&batch, &without, hashes, RF_WIRE_KEYS_MAX, &work);
        assert_true(work < (changes_count + (size_t)1) * RF_BATCH_WORK_SIZE && turn < 100);
    }
    assert_true(turn > 2);
    for (size_t i = 0; i < RF_WIRE_KEYS_MAX; i++) {
        assert_int_equal(batch.slots[i], rf_ring_owner(without.group->ring, hashes[i]));
    }
    rf_catalog_free(catalog);
    rf_member_table_free(table);
}

static void a_batch_yields_and_ends_with_the_owners_of_one_version(void **)
{
    look_up(1);
    look_up(2);
    look_up(1000);
}

/* Before every turn a member changes its weight, and some keys move. */
static void turns_stay_short_in_a_large_group_that_keeps_changing(void **)
{
    constexpr int MEMBERS = 3000;
    struct rf_member_table *table = sample_member_table();
    uint64_t hashes[RF_WIRE_KEYS_MAX];
    for (uint64_t i = 0; i < RF_WIRE_KEYS_MAX; i++) {
        hashes[i] = i * 0x9e3779b97f4a7c15;
    }
    struct rf_batch batch = {};
    for (uint32_t step = 0, done_count = 0; done_count < 3; step++) {
        char id[16];
        snprintf(id, sizeof(id), "m%u", step < MEMBERS ? step : step % 20 * 149);
        sample_put(table, "large", id, "h:1", step < MEMBERS ? 20000 : 1 + step % 3 * 32000,
                   RF_MEMBER_ALIVE);
        if (step < MEMBERS) {
            continue;
        }
        struct rf_catalog *catalog = nullptr;
        assert_true(rf_member_table_commit(table, &catalog, nullptr) >= 0 && catalog != nullptr);
        const struct rf_without without = {.group = rf_catalog_group(catalog, "large", 5)};
        size_t work = 0;
        if (rf_batch_continue(&batch, &without, hashes, RF_WIRE_KEYS_MAX, &work)) {
            for (size_t i = 0; i < RF_WIRE_KEYS_MAX; i++) {
                assert_int_equal(batch.slots[i], rf_ring_owner(without.group->ring, hashes[i]));
            }
            batch = (struct rf_batch){};
            done_count++;
        }
        assert_true(work < 2 * RF_BATCH_WORK_SIZE);
        rf_catalog_free(catalog);
    }
    rf_member_table_free(table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_batch_yields_and_ends_with_the_owners_of_one_version),
        cmocka_unit_test(turns_stay_short_in_a_large_group_that_keeps_changing),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
