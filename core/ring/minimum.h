/* SPDX-License-Identifier: MIT
 *
 * minimum.h - finds the owner of a position as the vector minimum of the distances to all layers.
 *
 * It gives up on the rare cases, which the scan by windows then decides. Private to core/ring.
 */
#pragma once

#include "core/ring/private.h"

/* The index of a layer within a chunk takes the place of the lowest bits of its distance. */
constexpr int RF_RING_CHUNK_LAYERS = 256;

/*
 * Each returns the slot of the first point at or after `hash`, or -1 if two points are nearly tied
 * or the nearest one is disabled. Layers with gaps must fit into one chunk.
 */
int rf_ring_minimum_128(const struct rf_ring *ring, const struct rf_ring_layers *layers,
                        uint64_t hash);
int rf_ring_minimum_avx2(const struct rf_ring *ring, const struct rf_ring_layers *layers,
                         uint64_t hash);

/* Whether the layer with this tag has a mask, and the mask lacks the sector. */
static inline bool rf_ring_is_masked(const struct rf_ring *ring, uint32_t tag, uint32_t sector)
{
    const uint32_t points = tag >> RF_RING_TAG_SHIFT;
    if (points < RF_RING_FIRST_MASK) {
        return false;
    }
    const struct rf_ring_page *page = ring->pages[(uint16_t)tag / RF_RING_PAGE_SLOTS];
    return (page->masks[points - RF_RING_FIRST_MASK].bits[sector / 64] >> sector % 64 & 1) == 0;
}
