/* SPDX-License-Identifier: MIT
 *
 * without.c - computes the results of rf_group_without: a group without one member, or with the
 * next weights.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/catalog/tables/private.h"
#include "core/catalog/weighted.h"

struct rf_without {
    const struct rf_group *group;     /* borrowed */
    const struct rf_member *excluded; /* NULL: with the next weights */
    struct rf_placement_spec default_spec;
    size_t size_max;
    uint8_t panic_threshold;
    struct rf_group_block *result;
    size_t records_count;
    const struct rf_member *records[]; /* the other running members */
};

struct rf_without *rf_without_new(const struct rf_member_table *table,
                                  const struct rf_member_table_group *group,
                                  const struct rf_group *version, const struct rf_member *excluded)
{
    const size_t count = excluded != nullptr ? group->totals.members_count : 0;
    struct rf_without *without = malloc(sizeof(*without) + count * sizeof(void *));
    if (without == nullptr) {
        return nullptr;
    }
    *without = (struct rf_without){
        .group = version,
        .excluded = excluded,
        .default_spec = excluded != nullptr ? table->catalog->default_spec : version->spec,
        .size_max = table->catalog->rings_size_max,
        .panic_threshold = table->catalog->panic_threshold,
    };
    if (excluded == nullptr) {
        return without;
    }
    RF_LIST_EACH(entry, &group->running, struct rf_member_table_entry, in_group) {
        rf_record_retain(entry->record);
        if (entry->record != excluded) {
            without->records[without->records_count++] = entry->record;
        }
    }
    return without;
}

void rf_without_free(struct rf_without *without)
{
    if (without == nullptr) {
        return;
    }
    for (size_t i = 0; i < without->records_count; i++) {
        rf_record_release(without->records[i]);
    }
    rf_record_release(without->excluded);
    rf_group_block_release(without->result);
    free(without);
}

/* These two fill a table, and add the bytes of its members to *size. Errors: -ENOMEM. */
static int put_remaining(const struct rf_without *without, struct rf_member_table *table,
                         size_t *size)
{
    int code = 0;
    for (size_t i = 0; code >= 0 && i < without->records_count; i++) {
        *size += rf_record_size(without->records[i]);
        code = rf_member_table_put_record(table, 0, without->records[i], nullptr);
    }
    return code;
}

static int put_next(const struct rf_without *without, struct rf_member_table *table, size_t *size)
{
    const struct rf_group *group = without->group;
    struct rf_weighted_member *next = nullptr;
    size_t count = 0;
    int code = rf_group_next_members(group, &next, &count);
    for (size_t i = 0; code >= 0 && i < count; i++) {
        const struct rf_member *listed = rf_group_member(group, rf_slice_text(next[i].id));
        const struct rf_member member = {.id = listed->id,
                                         .group = listed->group,
                                         .addr = listed->addr,
                                         .hash_key = listed->hash_key,
                                         .disabled_points = listed->disabled_points,
                                         .pins = listed->pins,
                                         .weight = next[i].weight,
                                         .has_weight = true};
        *size += rf_record_size(listed);
        code = rf_member_table_put(table, &member, nullptr);
    }
    free(next);
    return code;
}

/* Applies the catalog's own rules to the changed members, in a table of their own. */
static int make_result(struct rf_without *without, struct rf_member_table *table)
{
    table->catalog->rings_size_max = without->size_max;
    table->catalog->panic_threshold = without->panic_threshold;
    size_t size = sizeof(struct rf_group_block);
    const int code = without->excluded != nullptr ? put_remaining(without, table, &size)
                                                  : put_next(without, table, &size);
    if (code < 0) {
        return -ENOMEM;
    }
    struct rf_catalog *catalog = nullptr;
    if (!rf_member_table_update_panic(table, nullptr, nullptr) ||
        rf_member_table_commit(table, &catalog, nullptr) < 0) {
        return -ENOMEM;
    }
    const struct rf_group_block empty = {.group.name = ""};
    without->result = rf_group_block_copy(
        catalog->groups_count > 0 ? rf_group_block_of(rf_catalog_group_at(catalog, 0)) : &empty);
    rf_catalog_free(catalog);
    struct rf_ring_use *use = without->result != nullptr ? calloc(1, sizeof(*use)) : nullptr;
    if (use == nullptr) {
        return -ENOMEM;
    }
    use->refs = 1;
    without->result->use = use;
    without->result->without_size =
        size + (without->result->ring != nullptr ? without->result->ring->size : 0);
    without->result->group.used_ns = &use->used_ns;
    without->result->group.version = without->group->version;
    return 0;
}

int rf_without_compute(struct rf_without *without)
{
    struct rf_member_table *table = nullptr;
    int code = rf_member_table_new(without->default_spec, &table, nullptr);
    if (code < 0) {
        return code;
    }
    rf_member_table_omit_encoded_owners(table);
    code = make_result(without, table);
    rf_member_table_free(table);
    return code;
}

/* The entry of `without` for a new result: the same member's, a free one, or the oldest. */
static size_t place_without(const struct rf_group_block *block, const char *id)
{
    size_t best = 0;
    uint64_t best_ns = UINT64_MAX;
    for (size_t i = 0; i < RF_GROUP_WITHOUT_MAX; i++) {
        const struct rf_group_block *without = block->without[i];
        if (without != nullptr && strcmp(rf_record_id(without->excluded), id) == 0) {
            return i;
        }
        const uint64_t used_ns = without != nullptr ? atomic_load(&without->use->used_ns) : 0;
        if (used_ns < best_ns) {
            best = i;
            best_ns = used_ns;
        }
    }
    return best;
}

void rf_without_store(struct rf_member_table *table, struct rf_without *without,
                      struct rf_group_block *next, uint64_t now_ns)
{
    const size_t index = place_without(next, rf_record_id(without->excluded));
    rf_group_block_release(next->without[index]);
    next->without[index] = rf_group_block_retain(without->result);
    rf_record_retain(without->excluded);
    without->result->excluded = without->excluded;
    rf_ring_cache_mark_built(table, without->result->use, now_ns);
    uint64_t hash = rf_member_hash(table->catalog->hash_seed, next->group.name,
                                   rf_slice_text(rf_record_id(without->excluded)));
    (void)atomic_compare_exchange_strong(&next->use->wanted_without_hash, &hash,
                                         0); /* or an older one is next */
}
