/* SPDX-License-Identifier: MIT */
#include "gossip/node/seed_count.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/countof.h"

static bool is_v4(const struct rf_address *address)
{
    return address->ip_size == 4;
}

void rf_seed_nodes_resolved(struct rf_seed_nodes *nodes, const struct rf_address *addresses,
                            size_t count)
{
    RF_ASSERT(count <= RF_LOOKUP_ADDRESSES_MAX);
    nodes->is_unresolved = false;
    size_t v4_count = 0;
    for (size_t i = 0; i < count; i++) {
        nodes->addresses[i] = addresses[i];
        v4_count += is_v4(&addresses[i]);
    }
    nodes->addresses_count = count > 0 ? count : nodes->addresses_count;
    const size_t size = MAX(v4_count, count - v4_count);
    if (nodes->size <= 1 && size > 1) {
        nodes->targets_count = 0; /* it may be listed under a gossip address that is not these */
    }
    nodes->size = MAX(nodes->size, size);
}

static size_t family_count(const struct rf_seed_nodes *nodes, bool wants_v4)
{
    size_t count = 0;
    for (size_t i = 0; i < nodes->targets_count; i++) {
        count += is_v4(&nodes->targets[i].address) == wants_v4;
    }
    return count;
}

/* Returns the index of the entry that `target` replaces, or targets_count. In a full family that is
 * the same registry at its former address, or else the least recently seen entry. */
static size_t find_replaced(const struct rf_seed_nodes *nodes, const struct rf_seed_target *target)
{
    const bool is_full = family_count(nodes, is_v4(&target->address)) >= MAX(nodes->size, 1);
    size_t found = nodes->targets_count;
    for (size_t i = 0; i < nodes->targets_count; i++) {
        const struct rf_seed_target *old = &nodes->targets[i];
        if (rf_address_equal(&old->address, &target->address)) {
            return i;
        }
        if (is_full && is_v4(&old->address) == is_v4(&target->address) &&
            (found == nodes->targets_count || old->registry_id == target->registry_id)) {
            found = i;
        }
    }
    return found;
}

void rf_seed_nodes_identify(struct rf_seed_nodes *nodes, struct rf_seed_target target)
{
    const size_t index = find_replaced(nodes, &target);
    if (index < nodes->targets_count) {
        nodes->targets_count--;
        memmove(&nodes->targets[index], &nodes->targets[index + 1],
                (nodes->targets_count - index) * sizeof(target));
    }
    RF_ASSERT(nodes->targets_count < RF_COUNTOF(nodes->targets));
    nodes->targets[nodes->targets_count++] = target;
}

size_t rf_seed_nodes_unknown_count(const struct rf_seed_nodes *nodes)
{
    const size_t size = nodes->is_unresolved ? RF_LOOKUP_ADDRESSES_MAX : MAX(nodes->size, 1);
    return size - MAX(family_count(nodes, true), family_count(nodes, false));
}

bool rf_seed_nodes_has(const struct rf_seed_nodes *nodes, size_t count, uint64_t registry_id)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes->targets[i].registry_id == registry_id) {
            return true;
        }
    }
    return false;
}
