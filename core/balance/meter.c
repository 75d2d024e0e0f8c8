/* SPDX-License-Identifier: MIT */
#include "core/balance/meter.h"

#include "core/placement/v2.h"

constexpr int CELLS = RF_DISABLED_POINTS_MAX;
constexpr int LAYERS = CELLS / RF_V2_SECTORS; /* each has one point in each sector */

void rf_meter_init(struct rf_meter *meter, const char *id)
{
    memset(meter, 0, sizeof(*meter));
    const uint64_t seed = XXH3_64bits(id, strlen(id));
    for (uint32_t sector = 0; sector < RF_V2_SECTORS; sector++) {
        struct rf_meter_cell *cells = &meter->cells[(size_t)sector * LAYERS];
        for (uint32_t layer = 0; layer < LAYERS; layer++) {
            const struct rf_v2_words words = rf_v2_words(seed, layer);
            const uint64_t position = rf_v2_position(words, sector);
            uint32_t at = layer;
            for (; at > 0 && cells[at - 1].position > position; at--) {
                cells[at].position = cells[at - 1].position;
                cells[at].number = cells[at - 1].number;
            }
            cells[at].position = position;
            cells[at].number = (uint16_t)(layer * RF_V2_SECTORS + rf_v2_rank(words, sector));
        }
    }
}

uint64_t rf_meter_add(struct rf_meter *meter, uint64_t hash, uint32_t cost)
{
    const size_t first = (hash >> RF_V2_SECTOR_SHIFT) * LAYERS;
    size_t at = first;
    for (size_t i = 0; i < LAYERS; i++) {
        at += meter->cells[first + i].position < hash;
    }
    struct rf_meter_cell *cell = &meter->cells[at % CELLS];
    const bool is_owned =
        cell->position - hash < atomic_load_explicit(&cell->span, memory_order_relaxed);
    if (cost > 1) {
        atomic_fetch_add_explicit(&cell->extra_squares, (uint64_t)cost * (cost - 1),
                                  memory_order_relaxed);
    }
    return atomic_fetch_add_explicit(is_owned ? &cell->owned_cost : &cell->other_cost, cost,
                                     memory_order_relaxed);
}

static double take(_Atomic(uint64_t) *counter)
{
    if (atomic_load_explicit(counter, memory_order_relaxed) == 0) {
        return 0;
    }
    return (double)atomic_exchange_explicit(counter, 0, memory_order_relaxed);
}

void rf_meter_take(struct rf_meter *meter, struct rf_meter_sample *ret_sample)
{
    memset(ret_sample, 0, sizeof(*ret_sample));
    for (size_t i = 0; i < CELLS; i++) {
        struct rf_meter_cell *cell = &meter->cells[i];
        const double owned = take(&cell->owned_cost);
        const double other = take(&cell->other_cost);
        ret_sample->costs[cell->owner] += owned;
        ret_sample->other_cost += other;
        ret_sample->squares += owned + other + take(&cell->extra_squares);
    }
}

/* The first turn around the circle only finds the arc that covers its end. */
void rf_meter_set_arcs(struct rf_meter *meter, const uint64_t arcs[RF_DISABLED_POINTS_MAX])
{
    const struct rf_meter_cell *end = nullptr; /* of the nearest arc that ends at or after a cell */
    for (size_t i = 2 * (size_t)CELLS; i-- > 0;) {
        struct rf_meter_cell *cell = &meter->cells[i % CELLS];
        end = arcs[cell->number] > 0 ? cell : end;
        if (i >= CELLS) {
            continue;
        }
        uint64_t span = 0;
        if (end != nullptr && end->position - cell->position < arcs[end->number]) {
            span = arcs[end->number] - (end->position - cell->position);
            cell->owner = end->number;
        }
        atomic_store_explicit(&cell->span, span, memory_order_relaxed);
    }
}
