/* SPDX-License-Identifier: MIT
 *
 * minimum_avx2.c - the vector minimum for AVX2.
 */
#include "core/ring/minimum.h"

#if defined(__x86_64__)
#define RF_MINIMUM_AVX2
#include "core/ring/minimum_form.h"

__attribute__((target("avx2"), hot)) int
rf_ring_minimum_avx2(const struct rf_ring *ring, const struct rf_ring_layers *layers, uint64_t hash)
{
    return find_minimum(ring, layers, hash);
}
#endif
