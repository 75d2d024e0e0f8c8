/* SPDX-License-Identifier: MIT */
#include "client/replica/loads.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"

enum { ABSENT = 1, ONE = 2 };

void rf_loads_init(struct rf_loads *loads)
{
    atomic_init(&loads->total, 0);
    loads->cells = NULL;
    loads->count = 0;
    loads->round = 1; /* round 0 marks cells that were never published */
}

void rf_loads_fini(struct rf_loads *loads)
{
    for (size_t i = 0; i < loads->count; i++) {
        free(loads->cells[i]);
    }
    free(loads->cells);
}

static struct rf_load_cell *make_cell(const char *id)
{
    const size_t id_size = strlen(id) + 1;
    size_t size = offsetof(struct rf_load_cell, id) + id_size;
    size = (size + alignof(struct rf_load_cell) - 1) / alignof(struct rf_load_cell) *
           alignof(struct rf_load_cell);
    struct rf_load_cell *cell = aligned_alloc(alignof(struct rf_load_cell), size);
    if (cell != NULL) {
        atomic_init(&cell->word, ABSENT);
        cell->round = 0;
        memcpy(cell->id, id, id_size);
    }
    return cell;
}

/*
 * Merges the members that have a slot with the existing cells; both are sorted by id. New cells
 * have round 0.
 */
static int merge_cells(const struct rf_loads *loads, const struct rf_group *group,
                       struct rf_load_cell **ret_by_slot, struct rf_loads_next *next)
{
    size_t at = 0;
    struct rf_tree_cursor cursor = rf_group_slots(group);
    uint16_t slot = 0;
    for (const struct rf_member *member; (member = rf_group_next_slot(&cursor, &slot)) != NULL;) {
        while (at < loads->count && strcmp(loads->cells[at]->id, member->id) < 0) {
            next->cells[next->count++] = loads->cells[at++];
        }
        const bool is_known = at < loads->count && strcmp(loads->cells[at]->id, member->id) == 0;
        struct rf_load_cell *cell = is_known ? loads->cells[at++] : make_cell(member->id);
        if (cell == NULL) {
            return -ENOMEM;
        }
        next->cells[next->count++] = cell;
        ret_by_slot[slot] = cell;
    }
    while (at < loads->count) {
        next->cells[next->count++] = loads->cells[at++];
    }
    RF_ASSERT(next->count <= loads->count + group->in_ring_count);
    return 0;
}

/* Undoes a failed rf_loads_prepare. */
static void discard(struct rf_loads_next *next)
{
    for (size_t i = 0; i < next->count; i++) {
        if (next->cells[i]->round == 0) { /* created by this call */
            free(next->cells[i]);
        }
    }
    free(next->cells);
}

int rf_loads_prepare(struct rf_loads *loads, const struct rf_group *group,
                     struct rf_load_cell **ret_by_slot, struct rf_loads_next *ret_next)
{
    const struct rf_group empty_group = {0};
    group = group != NULL ? group : &empty_group;
    struct rf_loads_next next = {
        .cells = calloc(loads->count + group->in_ring_count + 1, sizeof(next.cells[0]))};
    const size_t slots_count = group->ring == NULL ? 0 : rf_ring_slots_count(group->ring);
    for (size_t slot = 0; slot < slots_count; slot++) {
        ret_by_slot[slot] = NULL;
    }
    int code = next.cells == NULL ? -ENOMEM : merge_cells(loads, group, ret_by_slot, &next);
    if (code < 0) {
        discard(&next);
    } else {
        *ret_next = next;
    }
    return code;
}

/* Adds a cell to the total before marking it present, so that the total is never too small. */
static void count_in(struct rf_loads *loads, struct rf_load_cell *cell)
{
    uint64_t word = atomic_load(&cell->word);
    for (;;) {
        RF_ASSERT((word & ABSENT) != 0);
        const uint64_t count = word / ONE;
        atomic_fetch_add(&loads->total, count);
        if (atomic_compare_exchange_strong(&cell->word, &word, word & ~(uint64_t)ABSENT)) {
            return;
        }
        atomic_fetch_sub(&loads->total, count);
    }
}

void rf_loads_enter(struct rf_loads *loads, const struct rf_group *group,
                    struct rf_load_cell *const *by_slot, const struct rf_loads_next *next)
{
    RF_ASSERT(next->count >= loads->count); /* only a sweep removes cells */
    const size_t slots_count =
        group == NULL || group->ring == NULL ? 0 : rf_ring_slots_count(group->ring);
    loads->round++;
    for (size_t slot = 0; slot < slots_count; slot++) {
        struct rf_load_cell *cell = by_slot[slot];
        if (cell == NULL) {
            continue;
        }
        if (cell->round + 1 != loads->round) {
            count_in(loads, cell);
        }
        cell->round = loads->round;
    }
    free(loads->cells);
    loads->cells = next->cells;
    loads->count = next->count;
}

void rf_loads_leave(struct rf_loads *loads)
{
    for (size_t i = 0; i < loads->count; i++) {
        if (loads->cells[i]->round + 1 == loads->round) {
            const uint64_t word = atomic_fetch_or(&loads->cells[i]->word, ABSENT);
            RF_ASSERT((word & ABSENT) == 0);
            atomic_fetch_sub(&loads->total, word / ONE);
        }
    }
}

void rf_loads_sweep(struct rf_loads *loads)
{
    size_t kept_count = 0;
    for (size_t i = 0; i < loads->count; i++) {
        struct rf_load_cell *cell = loads->cells[i];
        if (atomic_load_explicit(&cell->word, memory_order_acquire) == ABSENT) {
            RF_ASSERT(cell->round < loads->round); /* the published view does not refer to it */
            free(cell);
        } else {
            loads->cells[kept_count++] = cell;
        }
    }
    loads->count = kept_count;
}

/* ---- for any thread ---- */

bool rf_load_add(struct rf_loads *loads, struct rf_load_cell *cell, uint64_t count_seen)
{
    uint64_t word = atomic_load_explicit(&cell->word, memory_order_relaxed);
    while (word / ONE == count_seen) {
        if (atomic_compare_exchange_weak(&cell->word, &word, word + ONE)) {
            if ((word & ABSENT) != 0) { /* removed concurrently: exclude it from the total */
                atomic_fetch_sub(&loads->total, 1);
            }
            return true;
        }
    }
    return false;
}

void rf_load_subtract(struct rf_loads *loads, struct rf_load_cell *cell)
{
    const uint64_t word = atomic_fetch_sub(&cell->word, ONE);
    if ((word & ABSENT) == 0) {
        atomic_fetch_sub(&loads->total, 1);
    }
}
