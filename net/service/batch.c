/* SPDX-License-Identifier: MIT */
#include "net/service/batch.h"

#include "net/service/work.h"

bool rf_batch_continue(struct rf_batch *batch, const struct rf_without *without,
                       const uint64_t *hashes, size_t count, size_t *work)
{
    const uint64_t serial = rf_ring_serial(without->group->ring);
    if (batch->serial != serial) {
        batch->serial = serial;
        batch->done_count = 0;
        batch->work_max += RF_BATCH_WORK_SIZE;
    }
    for (; batch->done_count < count && *work < batch->work_max; batch->done_count++) {
        batch->slots[batch->done_count] = rf_without_slot(without, hashes[batch->done_count], work);
    }
    return batch->done_count == count;
}
