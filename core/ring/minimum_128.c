/* SPDX-License-Identifier: MIT
 *
 * minimum_128.c - the vector minimum for SSE2 and NEON.
 */
#include "core/ring/minimum_form.h"

int rf_ring_minimum_128(const struct rf_ring *ring, const struct rf_ring_layers *layers,
                        uint64_t hash)
{
    return find_minimum(ring, layers, hash);
}
