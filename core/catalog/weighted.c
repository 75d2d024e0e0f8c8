/* SPDX-License-Identifier: MIT */
#include "core/catalog/weighted.h"

#include <errno.h>
#include <stdlib.h>

#include "core/ring/arcs.h"

int rf_weighted_ring_init(struct rf_placement_spec spec, const struct rf_weighted_member *members,
                          size_t members_count, struct rf_weighted_ring *ret_ring,
                          struct rf_error *err)
{
    uint32_t *counts = calloc(members_count + 1, sizeof(counts[0]));
    struct rf_ring_member *placed = calloc(members_count + 1, sizeof(placed[0]));
    struct rf_weighted_ring made = {.indexes = calloc(members_count + 1, sizeof(size_t))};
    int code = counts == NULL || placed == NULL || made.indexes == NULL
                   ? rf_error_set(err, -ENOMEM, "no memory for %zu members", members_count)
                   : rf_placement_spec_count_points(spec, members, members_count, counts, err);
    size_t slots_count = 0;
    for (size_t i = 0; code == 0 && i < members_count; i++) {
        if (counts[i] > 0) {
            placed[slots_count] =
                (struct rf_ring_member){members[i].id, counts[i], members[i].hash_key};
            made.indexes[slots_count++] = i;
        }
    }
    if (slots_count > 0) {
        code = rf_ring_build(spec.placement, placed, slots_count, &made.ring, err);
    }
    free(counts);
    free(placed);
    if (code < 0) {
        free(made.indexes);
        return code;
    }
    *ret_ring = made;
    return 0;
}

void rf_weighted_ring_fini(struct rf_weighted_ring *weighted)
{
    rf_ring_free(weighted->ring);
    free(weighted->indexes);
    *weighted = (struct rf_weighted_ring){0};
}

static int compare_indexes(const void *a, const void *b)
{
    const size_t *x = a;
    const size_t *y = b;
    return (*x > *y) - (*x < *y);
}

unsigned __int128 rf_weighted_ring_share(const struct rf_weighted_ring *weighted, size_t index)
{
    if (weighted->ring == NULL) {
        return 0;
    }
    const size_t *found = bsearch(&index, weighted->indexes, rf_ring_slots_count(weighted->ring),
                                  sizeof(index), compare_indexes);
    return found == NULL ? 0 : rf_ring_share(weighted->ring, (uint16_t)(found - weighted->indexes));
}
