/* SPDX-License-Identifier: MIT
 *
 * fuzz_snapshot.c - the input as a snapshot: read, a state machine restored from it, saved by it,
 * and read again to the same. CRCs are hard to guess, so the input is also taken as a list of
 * records without CRC, which are then given theirs.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/encoding/bytes.h"
#include "core/encoding/crc32.h"
#include "gossip/serf/serf.h"
#include "tests/support/gossip_check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_snapshot(struct rf_snapshot *snapshot, struct rf_slice bytes)
{
    rf_snapshot_init(snapshot, 1);
    int code = rf_snapshot_read(snapshot, bytes);
    RF_ASSERT(code == 0);
    RF_ASSERT(snapshot->skipped_size <= bytes.size);
    rf_previous_nodes_check(&snapshot->previous);
    RF_ASSERT(rf_previous_nodes_find(&snapshot->previous, rf_slice_text(snapshot->name)) ==
              nullptr);
}

static struct rf_serf *restored(const struct rf_snapshot *snapshot)
{
    struct rf_serf_config config;
    struct rf_serf *serf = nullptr;
    rf_serf_config_init(&config, RF_GOSSIP_LAN);
    config.swim.name = "me";
    config.swim.address = (struct rf_address){.ip = {10, 0, 0, 1}, .ip_size = 4, .port = 7946};
    config.restore = snapshot;
    int code = rf_serf_new(&config, 3, 1, &serf, nullptr);
    RF_ASSERT(code == 0); /* no snapshot keeps a node from starting */
    rf_serf_check(serf);
    return serf;
}

/* What a restored node saves is all it was restored from, but for contacts with its own address. */
static void round_trip(struct rf_slice bytes)
{
    struct rf_snapshot snapshot;
    read_snapshot(&snapshot, bytes);
    struct rf_serf *serf = restored(&snapshot);
    uint8_t *complete;
    size_t snapshot_size;
    int code = rf_serf_snapshot(serf, &complete, &snapshot_size);
    RF_ASSERT(code == 0);
    struct rf_snapshot again;
    read_snapshot(&again, rf_slice(complete, snapshot_size));
    RF_ASSERT(again.skipped_size == 0 && again.previous.count <= snapshot.previous.count);
    RF_ASSERT(again.clocks.member_time >= snapshot.clocks.member_time);
    for (size_t i = 0; i < again.previous.count; i++) {
        const struct rf_previous_node *now = again.previous.list[i];
        const struct rf_previous_node *then =
            rf_previous_nodes_find(&snapshot.previous, now->link.name);
        RF_ASSERT(then != nullptr && rf_address_equal(&then->address, &now->address) &&
                  then->was_alive == now->was_alive);
    }
    rf_snapshot_fini(&again);
    free(complete);
    rf_serf_free(serf);
    rf_snapshot_fini(&snapshot);
}

/* Type, payload size (one byte), payload, and so on: becomes records that are sound. */
static void round_trip_sound(struct rf_slice plain)
{
    uint8_t *bytes = malloc(8 * plain.size + 1);
    RF_ASSERT(bytes != nullptr);
    size_t used = 0;
    while (plain.size >= 2) {
        size_t size = MIN(plain.data[1], plain.size - 2);
        uint8_t *at = bytes + used;
        at[0] = 0xd7;
        at[1] = plain.data[0];
        rf_store_le16(at + 2, (uint16_t)size);
        memcpy(at + 4, plain.data + 2, size);
        rf_store_le32(at + 4 + size, rf_crc32(at, 4 + size));
        used += 8 + size;
        plain = rf_slice_after(plain, 2 + size);
    }
    round_trip(rf_slice(bytes, used));
    free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    round_trip(rf_slice(data, size));
    round_trip_sound(rf_slice(data, size));
    return 0;
}
