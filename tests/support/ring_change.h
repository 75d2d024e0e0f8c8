/* SPDX-License-Identifier: MIT
 *
 * ring_change.h - changes a ring as the catalog does. Included after cmocka.h.
 */
#pragma once

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/ring/arcs.h"

static size_t ring_patches_count;

/* Returns RF_RING_NO_SLOT if the ring has no such member. */
static inline uint16_t ring_slot_of(const struct rf_ring *ring, const char *id)
{
    for (size_t slot = 0; slot < rf_ring_slots_count(ring); slot++) {
        const struct rf_ring_member *member = rf_ring_member(ring, (uint16_t)slot);
        if (member != nullptr && strcmp(member->id, id) == 0) {
            return (uint16_t)slot;
        }
    }
    return RF_RING_NO_SLOT;
}

/* Patches the ring or rebuilds it, which changes the slots, and frees the old version. */
static inline void ring_change(struct rf_ring **ring, const uint16_t *removed, size_t removed_count,
                               const struct rf_ring_member *added, size_t added_count)
{
    struct rf_ring *next = nullptr;
    uint16_t *slots = calloc(added_count + 1, sizeof(slots[0]));
    const int code =
        rf_ring_patch(*ring, removed, removed_count, added, added_count, slots, &next, nullptr);
    free(slots);
    assert_true(code == 0 || code == -EAGAIN);
    if (code == 0 && !rf_ring_wants_rebuild(next)) {
        ring_patches_count++;
    } else {
        const size_t slots_count = rf_ring_slots_count(*ring);
        struct rf_ring_member *all = calloc(slots_count + added_count, sizeof(all[0]));
        size_t count = 0;
        for (size_t slot = 0; slot < slots_count; slot++) {
            const struct rf_ring_member *member = rf_ring_member(*ring, (uint16_t)slot);
            for (size_t i = 0; i < removed_count; i++) {
                member = removed[i] == slot ? nullptr : member;
            }
            if (member != nullptr) {
                all[count++] = *member;
            }
        }
        for (size_t i = 0; i < added_count; i++) {
            all[count++] = added[i];
        }
        rf_ring_free(next);
        assert_int_equal(rf_ring_build(rf_ring_placement(*ring), all, count, &next, nullptr), 0);
        free(all);
    }
    rf_ring_free(*ring);
    *ring = next;
}
