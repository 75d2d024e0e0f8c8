/* SPDX-License-Identifier: MIT
 *
 * slots.c - slots for the probes in progress: the regular probe, rechecks and extra probes.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

size_t rf_swim_probes_end(const struct rf_swim *swim)
{
    return 1 + swim->more_probes_end;
}

struct rf_swim_probe *rf_swim_probe_at(struct rf_swim *swim, size_t i)
{
    return i == 0 ? &swim->probe : &swim->more_probes[i - 1];
}

struct rf_swim_probe *rf_swim_probe_find(struct rf_swim *swim, uint32_t seq_no)
{
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        struct rf_swim_probe *probe = rf_swim_probe_at(swim, i);
        if (probe->is_active && probe->seq_no == seq_no) {
            return probe;
        }
    }
    return nullptr;
}

struct rf_swim_probe *rf_swim_probe_slot(struct rf_swim *swim)
{
    size_t i = 0;
    while (i < swim->more_probes_end && swim->more_probes[i].is_active) {
        i++;
    }
    if (i == RF_SWIM_MORE_PROBES_MAX) {
        return nullptr;
    }
    swim->more_probes_end = i == swim->more_probes_end ? i + 1 : swim->more_probes_end;
    RF_ASSERT(!swim->more_probes[i].is_active && i < swim->more_probes_end);
    return &swim->more_probes[i];
}

void rf_swim_probe_end(struct rf_swim *swim, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_active);
    (void)rf_swim_exchange_take(swim, probe->exchange_id, nullptr);
    probe->is_active = false;
    while (swim->more_probes_end > 0 && !swim->more_probes[swim->more_probes_end - 1].is_active) {
        swim->more_probes_end--;
    }
}

void rf_swim_probe_abandon(struct rf_swim *swim, const struct rf_node *node)
{
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        struct rf_swim_probe *probe = rf_swim_probe_at(swim, i);
        if (probe->is_active && probe->node == node) {
            rf_swim_probe_end(swim, probe);
        }
    }
}
