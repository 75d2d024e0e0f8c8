/* SPDX-License-Identifier: MIT
 *
 * pins.c - the pins of a ring's members, in one sorted list.
 *
 * Pins are kept apart from the points, so tables, scans and shares need not know them.
 */
#include "core/value/pins.h"

#include <stdlib.h>

#include "core/ring/private.h"

static int compare(const void *left, const void *right, void *ring)
{
    const struct rf_ring_point *a = left;
    const struct rf_ring_point *b = right;
    if (a->hash != b->hash) {
        return a->hash < b->hash ? -1 : 1;
    }
    return strcmp(rf_ring_slot(ring, a->slot)->member.id, rf_ring_slot(ring, b->slot)->member.id);
}

static void collect(const struct rf_ring_page *page, size_t first_slot, struct rf_ring_pins *pins)
{
    for (size_t i = 0; page->pins_count > 0 && i < page->slots_count; i++) {
        const char *text = page->slots[i].member.pins;
        const size_t count = rf_pins_count(text);
        for (size_t at = 0; at < count; at++) {
            pins->list[pins->count++] = (struct rf_ring_point){.hash = rf_pins_at(text, at),
                                                               .slot = (uint16_t)(first_slot + i)};
        }
    }
}

/* Keeps the first of equal positions, and fills in the filter and the digest. */
static void index_sorted(struct rf_ring_pins *pins)
{
    size_t kept_count = 0;
    for (size_t i = 0; i < pins->count; i++) {
        const struct rf_ring_point pin = pins->list[i];
        if (kept_count == 0 || pins->list[kept_count - 1].hash != pin.hash) {
            const uint64_t bit = pin.hash >> RF_RING_PIN_FILTER_SHIFT;
            pins->filter[bit / 64] |= (uint64_t)1 << bit % 64;
            pins->digest += XXH3_64bits_withSeed(&pin.hash, sizeof(pin.hash), pin.slot);
            pins->list[kept_count++] = pin;
        }
    }
    pins->count = kept_count;
}

bool rf_ring_add_pins(struct rf_ring *ring)
{
    size_t count = 0;
    for (size_t i = 0; i < ring->pages_count; i++) {
        count += ring->pages[i]->pins_count;
    }
    if (count == 0) {
        return true;
    }
    const size_t size = sizeof(struct rf_ring_pins) + count * sizeof(struct rf_ring_point);
    struct rf_ring_pins *pins = calloc(1, size);
    if (pins == nullptr) {
        return false;
    }
    for (size_t i = 0; i < ring->pages_count; i++) {
        collect(ring->pages[i], i * RF_RING_PAGE_SLOTS, pins);
    }
    qsort_r(pins->list, count, sizeof(pins->list[0]), compare, ring);
    index_sorted(pins);
    ring->pins = pins;
    ring->size += size;
    return true;
}

const struct rf_ring_point *rf_ring_next_pin(const struct rf_ring *ring, uint64_t hash)
{
    if (ring == nullptr || ring->pins == nullptr) {
        return nullptr;
    }
    const struct rf_ring_pins *pins = ring->pins;
    size_t low = 0;
    for (size_t high = pins->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (pins->list[middle].hash < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < pins->count ? &pins->list[low] : nullptr;
}

bool rf_ring_find_pin(const struct rf_ring *ring, uint64_t hash, uint16_t *ret_slot)
{
    const struct rf_ring_point *pin =
        rf_ring_may_be_pinned(ring, hash) ? rf_ring_next_pin(ring, hash) : nullptr;
    if (pin == nullptr || pin->hash != hash) {
        return false;
    }
    *ret_slot = pin->slot;
    return true;
}
