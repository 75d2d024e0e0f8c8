/* SPDX-License-Identifier: MIT
 *
 * seed_count.h - counts the other regfast registries that the seeds name.
 *
 * Each address of a seed counts as a registry until it is known to lead elsewhere: to this node, to
 * a node that is no regfast registry, or to a registry that is already counted. What is known about
 * an address is kept when its node dies, and when the name no longer resolves to it.
 *
 * A DNS cache may deny a new node's own name for a while, or return its predecessor's address. So
 * the joiner also knows its own seed by the name: the first label is this node's name, the port is
 * its gossip port, and another seed has the same domain. A name without such a sibling may stand
 * for the whole cluster. The rule does not apply if any other seed may be this node.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/encoding/address.h"
#include "core/os/resolver.h"

struct rf_seed_target {
    struct rf_address address;
    uint64_t registry_id; /* hash of the name of another regfast registry; 0: any other node */
};

/* The nodes behind one seed. Zero-initialize it. */
struct rf_seed_nodes {
    bool is_unresolved; /* a host name whose first lookup is pending: it may have any size */
    size_t size;        /* the most addresses of one family that the name ever had */
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX]; /* of the last lookup */
    size_t addresses_count;
    struct rf_seed_target targets[2 * RF_LOOKUP_ADDRESSES_MAX]; /* least recently seen first */
    size_t targets_count;
};

/* Records the result of a lookup of the seed's name. `count` is 0 if it failed. */
void rf_seed_nodes_resolved(struct rf_seed_nodes *nodes, const struct rf_address *addresses,
                            size_t count);

/* Records which node is at one of the seed's addresses. */
void rf_seed_nodes_identify(struct rf_seed_nodes *nodes, struct rf_seed_target target);

/* Returns the number of the seed's nodes that are not identified. */
size_t rf_seed_nodes_unknown_count(const struct rf_seed_nodes *nodes);

/* Returns true if one of the first `count` targets is that registry. */
bool rf_seed_nodes_has(const struct rf_seed_nodes *nodes, size_t count, uint64_t registry_id);
