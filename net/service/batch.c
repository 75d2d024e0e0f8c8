/* SPDX-License-Identifier: MIT */
#include "net/service/batch.h"

#include "net/service/work.h"

bool rf_batch_continue(struct rf_batch *batch, const struct rf_without *without,
                       const uint64_t *hashes, size_t count, size_t *work)
{
    const struct rf_ring *ring = without->group->ring;
    const bool has_changed = batch->serial != rf_ring_serial(ring);
    const bool is_first = batch->serial == 0;
    batch->serial = rf_ring_serial(ring);
    if (has_changed && !is_first) {
        rf_ring_confirm_owners(ring, batch->digests, hashes, batch->slots, batch->is_known, count);
    }
    size_t known_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (!batch->is_known[i] && *work < RF_BATCH_WORK_SIZE + batch->extra_work) {
            batch->slots[i] = rf_without_slot(without, hashes[i], work);
            batch->is_known[i] = true;
        }
        known_count += batch->is_known[i];
    }
    if (is_first && known_count < count) { /* most batches need no digests */
        rf_ring_confirm_owners(ring, batch->digests, nullptr, nullptr, nullptr, 0);
    }
    if (known_count < count && known_count <= batch->known_count) {
        batch->extra_work += RF_BATCH_WORK_SIZE / 2;
    }
    batch->known_count = known_count;
    return known_count == count;
}
