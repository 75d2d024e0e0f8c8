/* SPDX-License-Identifier: MIT
 *
 * gossip.h - the source of the members of the Serf cluster.
 */
#pragma once

#include <signal.h>

#include "core/base/list.h"
#include "core/base/map.h"
#include "core/reconcile/source.h"
#include "core/value/meta.h"
#include "gossip/gossip.h"
#include "net/peer/streams.h"
#include "net/source/gossip_metrics.h"

/* Sent to this process when the node loses its name. Gossip has stopped, so the program should
 * exit. Must be blocked in every thread; one thread waits for it. */
constexpr int RF_SIGNAL_NAME_LOST = SIGUSR1;

enum rf_node_kind {
    RF_NODE_SERVICE,
    RF_NODE_REGISTRY,    /* it has peer streams */
    RF_NODE_GO_REGISTRY, /* any other member of the registries' group */
};

constexpr int RF_NODE_KINDS_COUNT = RF_NODE_GO_REGISTRY + 1;

/* What the lease source needs in order to judge whether this registry is current. */
struct rf_gossip_summary {
    uint64_t version;                     /* increases with every event */
    uint64_t registries_version;          /* increases when a registry may have changed */
    uint32_t counts[RF_NODE_KINDS_COUNT]; /* running nodes that have a group, this one included */
    uint32_t seeds_count;                 /* other registries that the seeds name */
    bool has_exchanged;                   /* state with a node, or there is none to contact */
    bool is_isolated;
    struct rf_gossip_verified verified;
};

struct rf_gossip_source {
    struct rf_source source;
    struct rf_gossip_metrics metrics; /* refreshed once a second; any thread may read them */

    struct rf_gossip *gossip;
    struct rf_gossip_summary summary; /* as of the last event. Threads: the reconciler's. */

    /* private */
    struct rf_list registries; /* the nodes of kind RF_NODE_REGISTRY */
    struct rf_map nodes;       /* what was last reported of each node that has a group */
    uint64_t generation;       /* counts snapshots */
    bool is_event_pending; /* `event` is still to be returned, after the removal that it causes */
    struct rf_gossip_event *event; /* the last event borrows from one of these two */
    struct rf_gossip_members *list;
    const struct rf_member **members; /* the records of the last event, followed by their notes */
    size_t members_count;
    struct rf_member removed; /* of the last event, if that removes a node from its old group */
    const struct rf_member *removed_pointer; /* the `members` of that event */
};

/* After this `metrics` may be read. The struct must not move. */
void rf_gossip_source_init(struct rf_gossip_source *source);

/* Makes `source` the consumer of `gossip`, which is borrowed and must have `has_consumer` set. */
struct rf_source *rf_gossip_source_attach(struct rf_gossip_source *source,
                                          struct rf_gossip *gossip);

/* Lists the registries with peer streams, this one included: first the running ones, then those
 * that departed last. Threads: the reconciler's. */
void rf_gossip_source_registries(const struct rf_gossip_source *source,
                                 struct rf_gossip_registries *ret_registries);

/* Call after the reconciler thread has stopped. Accepts a zeroed struct. */
void rf_gossip_source_fini(struct rf_gossip_source *source);

/* Maps a node's tags to a member and notes, which borrow from `node`. The member has no `meta`. */
struct rf_member rf_gossip_source_member(const struct rf_gossip_member *node,
                                         struct rf_tag_notes *ret_notes);

/* Returns the node's unreserved tags as metadata in `buffer`, or NULL. Skips invalid pairs. */
const char *rf_gossip_source_meta(const struct rf_gossip_member *node,
                                  char buffer[RF_META_TEXT_SIZE]);
