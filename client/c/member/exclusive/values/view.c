/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/values/view.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/base/grow.h"

static const struct rf_listed unlisted;

void rf_ownership_fini(struct rf_ownership *ring)
{
    free((void *)ring->members);
    free(ring->arcs);
}

/* `at` is a cursor in the arcs of the last split, for ascending positions. */
static struct rf_owned_arc find_arc(const struct rf_ownership *ring, size_t *at, uint64_t first)
{
    while (*at < ring->arcs_count && ring->arcs[*at].range.last < first) {
        ++*at;
    }
    if (*at < ring->arcs_count && ring->arcs[*at].range.first <= first) {
        return ring->arcs[*at];
    }
    return ring->find_arc(ring->source, first);
}

/* Replaces the ring's arcs with those of exactly these keys. */
static void find_arcs(struct rf_ownership *ring, const struct rf_set *keys)
{
    struct rf_owned_arc *arcs = nullptr;
    size_t count = 0;
    size_t capacity = 0;
    for (size_t i = 0, at = 0; i < keys->count; i++) {
        struct rf_range rest = keys->ranges[i];
        struct rf_owned_arc arc;
        do {
            arc = find_arc(ring, &at, rest.first);
            arc.range = (struct rf_range){rest.first, MIN(arc.range.last, rest.last)};
            while (!RF_GROW(arcs, count, capacity)) {
                rf_wait_for_memory();
            }
            arcs[count] = arc;
            count++;
            rest.first = arc.range.last + 1;
        } while (arc.range.last < rest.last);
    }
    free(ring->arcs);
    ring->arcs = arcs;
    ring->arcs_count = count;
}

const struct rf_owned_keys *rf_ownership_split_by_owner(struct rf_ownership *ring,
                                                        const struct rf_set *keys)
{
    static const struct rf_owned_keys end;
    if (ring == nullptr || keys == nullptr) {
        return &end;
    }
    find_arcs(ring, keys);
    struct rf_set_builder *sets = rf_calloc_waiting(ring->slots_count * sizeof(sets[0]));
    for (size_t i = 0; i < ring->arcs_count; i++) {
        rf_set_add(&sets[ring->arcs[i].slot], ring->arcs[i].range);
    }
    struct {
        struct rf_heap_header header;
        struct rf_owned_keys parts[];
    } *result = rf_calloc_waiting(sizeof(*result) + (ring->slots_count + 1) * sizeof(end));
    rf_heap_add(keys->header.heap, result);
    for (size_t slot = 0, count = 0; slot < ring->slots_count; slot++) {
        const struct rf_set *owned = rf_set_finish(&sets[slot], keys->header.heap);
        if (owned != nullptr) {
            result->parts[count] = (struct rf_owned_keys){ring->members[slot], owned};
            count++;
        }
    }
    free(sets);
    return result->parts;
}

const struct rf_set *rf_ownership_keys_of(const struct rf_ownership *ring,
                                          const struct rf_process *name, struct rf_heap *heap)
{
    for (size_t slot = 0; ring != nullptr && slot < ring->slots_count; slot++) {
        if (ring->members[slot] != nullptr && rf_process_equal(&ring->members[slot]->name, name)) {
            return ring->find_keys(ring->source, slot, heap);
        }
    }
    return nullptr;
}

static int compare_id(const void *id, const void *member)
{
    return strcmp(id, ((const struct rf_listed *)member)->name.id);
}

const struct rf_listed *rf_group_view_find_id(const struct rf_group_view *view, const char *id)
{
    if (view->members_count == 0) {
        return &unlisted;
    }
    const struct rf_listed *found =
        bsearch(id, view->members, view->members_count, sizeof(*found), compare_id);
    return found != nullptr ? found : &unlisted;
}

const struct rf_listed *rf_group_view_find(const struct rf_group_view *view,
                                           const struct rf_process *name)
{
    const struct rf_listed *found = rf_group_view_find_id(view, name->id);
    return found->name.instance == name->instance ? found : &unlisted;
}
