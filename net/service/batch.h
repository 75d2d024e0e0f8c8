/* SPDX-License-Identifier: MIT
 *
 * batch.h - looks up the keys of one request over several turns of its connection, because 1024
 * scans of a very large ring would hold up the worker's other connections.
 */
#pragma once

#include "net/service/without.h"

/* Zeroed: nothing has been looked up. */
struct rf_batch {
    uint64_t serial;                     /* of the ring that `slots` refer to */
    uint64_t digests[RF_RING_PAGES_MAX]; /* of that ring */
    size_t known_count;                  /* after the last turn */
    size_t extra_work;                   /* per turn */
    bool is_known[RF_WIRE_KEYS_MAX];
    uint16_t slots[RF_WIRE_KEYS_MAX];
};

/*
 * Continues with the owners of hashes[0..count), and adds its cost to *work. Returns whether
 * `slots` has them all. If not, call it again in a later turn.
 *
 * All owners are from one version. After a change, keys that may have moved are looked up again.
 * If a turn makes no progress for that reason, the next ones are longer, so that the batch ends.
 */
bool rf_batch_continue(struct rf_batch *batch, const struct rf_without *without,
                       const uint64_t *hashes, size_t count, size_t *work);
