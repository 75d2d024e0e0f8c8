/* SPDX-License-Identifier: MIT */
#include "tests/sim/handover/ring.h"

#include <stdlib.h>

#include "core/base/container.h"

struct recorded_ring {
    struct rf_ownership ownership;
    struct rf_listed *members;
    struct rf_owned_arc *arcs; /* The arcs ascend, and cover all positions. */
    size_t arcs_count;
};

static struct rf_owned_arc find_arc(const void *source, uint64_t first)
{
    const struct recorded_ring *ring = source;
    const struct rf_owned_arc *arc = ring->arcs;
    while (arc->range.last < first) {
        arc++;
    }
    return (struct rf_owned_arc){{first, arc->range.last}, arc->slot};
}

static const struct rf_set *find_keys(const void *source, size_t slot, struct rf_heap *heap)
{
    const struct recorded_ring *ring = source;
    struct rf_set_builder keys = {};
    for (size_t i = 0; i < ring->arcs_count; i++) {
        if (ring->arcs[i].slot == slot) {
            rf_set_add(&keys, ring->arcs[i].range);
        }
    }
    return rf_set_finish(&keys, heap);
}

static void read_owners(struct reader *in, struct recorded_ring *ring)
{
    struct rf_ownership *ownership = &ring->ownership;
    ring->members = read_members(in, &ownership->slots_count);
    ownership->members = rf_calloc_waiting(ownership->slots_count * sizeof(ownership->members[0]));
    for (size_t slot = 0; slot < ownership->slots_count; slot++) {
        ownership->members[slot] = &ring->members[slot];
    }
}

static void read_arcs(struct reader *in, struct recorded_ring *ring)
{
    ring->arcs_count = read_number(in);
    ring->arcs = rf_calloc_waiting(ring->arcs_count * sizeof(ring->arcs[0]));
    uint64_t first = 0;
    for (size_t i = 0; i < ring->arcs_count; i++) {
        const uint64_t last = read_number(in);
        const size_t slot = read_number(in);
        ring->arcs[i] = (struct rf_owned_arc){{first, last}, slot};
        first = last + 1;
    }
}

struct rf_ownership *read_ring(struct reader *in, struct rf_ownership *previous)
{
    const struct rf_slice word = read_word(in);
    if (rf_slice_equal_text(word, "none")) {
        return nullptr;
    }
    if (rf_slice_equal_text(word, "same")) {
        return previous;
    }
    struct recorded_ring *ring = rf_calloc_waiting(sizeof(*ring));
    ring->ownership.source = ring;
    ring->ownership.find_arc = find_arc;
    ring->ownership.find_keys = find_keys;
    ring->ownership.placement = read_placement(in);
    read_owners(in, ring);
    read_arcs(in, ring);
    return &ring->ownership;
}

void free_ring(struct rf_ownership *ownership)
{
    if (ownership == nullptr) {
        return;
    }
    struct recorded_ring *ring = RF_CONTAINER(ownership, struct recorded_ring, ownership);
    rf_ownership_fini(ownership);
    free(ring->members);
    free(ring->arcs);
    free(ring);
}
