/* SPDX-License-Identifier: MIT
 *
 * snapshot.c - collects changes on the gossip thread for the snapshot file.
 *
 * Records are handed to the writer thread at most twice a second, when it is ready. If records are
 * lost to a full buffer or a failed allocation, a full snapshot replaces them.
 */
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/node/node.h"

constexpr uint64_t HANDOVER_NS = 500 * RF_MS; /* Serf's flush interval */

static void lose(struct rf_driver_snapshot *snapshot)
{
    free(snapshot->bytes);
    snapshot->bytes = nullptr;
    snapshot->size = 0;
    snapshot->has_lost_records = true;
}

static void put(struct rf_gossip *gossip, const uint8_t *record, size_t size)
{
    struct rf_driver_snapshot *snapshot = &gossip->snapshot;
    if (snapshot->has_lost_records) {
        rf_counter_add(&gossip->counters.snapshot_records_dropped, 1);
        return;
    }
    if (snapshot->bytes == nullptr) {
        snapshot->bytes = malloc(RF_SNAPSHOT_BATCH_SIZE);
    }
    if (snapshot->bytes == nullptr || size > RF_SNAPSHOT_BATCH_SIZE - snapshot->size) {
        lose(snapshot);
        rf_counter_add(&gossip->counters.snapshot_records_dropped, 1);
        return;
    }
    RF_ASSERT(size > 0 && size <= RF_SNAPSHOT_RECORD_SIZE_MAX);
    memcpy(snapshot->bytes + snapshot->size, record, size);
    snapshot->size += size;
}

void rf_driver_snapshot_member(struct rf_gossip *gossip, const struct rf_output *output)
{
    struct rf_slice name = rf_slice(output->name, output->name_size);
    if (gossip->snapshot.file == nullptr || rf_slice_equal_text(name, gossip->name)) {
        return;
    }
    uint8_t record[RF_SNAPSHOT_RECORD_SIZE_MAX];
    enum rf_serf_status status = (enum rf_serf_status)output->status;
    bool is_live = status == RF_SERF_ALIVE || status == RF_SERF_LEAVING;
    bool is_gone = output->change == RF_MEMBER_CHANGE_REAP || status == RF_SERF_LEFT;
    size_t size = is_gone ? rf_snapshot_put_remove(record, name)
                          : rf_snapshot_put_member(record, name, &output->address, is_live);
    put(gossip, record, size);
}

void rf_driver_snapshot_lost(struct rf_gossip *gossip)
{
    lose(&gossip->snapshot);
}

/* Records the values that change without a member event. */
static void put_clocks(struct rf_gossip *gossip)
{
    struct rf_driver_snapshot *snapshot = &gossip->snapshot;
    struct rf_snapshot_clocks clocks;
    uint32_t incarnation;
    uint8_t record[RF_SNAPSHOT_RECORD_SIZE_MAX];
    rf_serf_get_clocks(gossip->serf, &clocks, &incarnation);
    if (incarnation != snapshot->incarnation) {
        put(gossip, record, rf_snapshot_put_self(record, rf_slice_text(gossip->name), incarnation));
    }
    if (memcmp(&clocks, &snapshot->clocks, sizeof(clocks)) != 0) {
        put(gossip, record, rf_snapshot_put_clocks(record, &clocks));
    }
    snapshot->incarnation = incarnation;
    snapshot->clocks = clocks;
}

/* Returns the next batch; NULL if there is nothing to write, or if out of memory. */
static struct rf_snapshot_batch *batch_next(struct rf_gossip *gossip)
{
    struct rf_driver_snapshot *snapshot = &gossip->snapshot;
    put_clocks(gossip);
    if (!snapshot->has_lost_records && !rf_snapshot_file_wants_full(snapshot->file)) {
        struct rf_snapshot_batch *batch =
            snapshot->size == 0 ? nullptr
                                : rf_snapshot_batch_new(snapshot->bytes, snapshot->size, false);
        snapshot->has_lost_records = batch == nullptr && snapshot->size > 0;
        if (snapshot->size > 0) {
            snapshot->bytes = nullptr;
            snapshot->size = 0;
        }
        return batch;
    }
    lose(snapshot); /* the full snapshot supersedes the records */
    uint8_t *bytes = nullptr;
    size_t size = 0;
    if (rf_serf_snapshot(gossip->serf, &bytes, &size) < 0) {
        return nullptr;
    }
    struct rf_snapshot_batch *batch = rf_snapshot_batch_new(bytes, size, true);
    snapshot->has_lost_records = batch == nullptr;
    return batch;
}

void rf_driver_snapshot_tick(struct rf_gossip *gossip, uint64_t now_ns)
{
    struct rf_driver_snapshot *snapshot = &gossip->snapshot;
    if (snapshot->file == nullptr || now_ns < snapshot->next_ns) {
        return;
    }
    snapshot->next_ns = now_ns + HANDOVER_NS;
    if (!rf_snapshot_file_is_ready(snapshot->file)) {
        return;
    }
    struct rf_snapshot_batch *batch = batch_next(gossip);
    if (batch != nullptr) {
        rf_snapshot_file_submit(snapshot->file, batch);
    }
}

uint64_t rf_driver_snapshot_deadline_ns(const struct rf_gossip *gossip)
{
    const struct rf_driver_snapshot *snapshot = &gossip->snapshot;
    bool has_something = snapshot->size > 0 || snapshot->has_lost_records;
    return snapshot->file != nullptr && has_something ? snapshot->next_ns : UINT64_MAX;
}

void rf_driver_snapshot_end(struct rf_gossip *gossip)
{
    struct rf_driver_snapshot *snapshot = &gossip->snapshot;
    if (snapshot->file != nullptr) {
        rf_snapshot_file_close(snapshot->file,
                               gossip->serf != nullptr ? batch_next(gossip) : nullptr);
    }
    free(snapshot->bytes);
    *snapshot = (struct rf_driver_snapshot){};
}
