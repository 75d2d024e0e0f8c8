/* SPDX-License-Identifier: MIT
 *
 * broadcasts.c - builds and queues broadcasts about nodes.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

/* Queues a broadcast about a node. The queue counts a failed allocation. A broadcast about this
 * node is retried later, because no other node can originate it. */
void rf_swim_queue_broadcast(struct rf_swim *swim, const struct rf_node *node,
                             const struct rf_message *message, enum rf_broadcast_notice notice)
{
    uint8_t bytes[RF_SWIM_MESSAGE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int size = rf_message_encode(message, &packer);
    RF_ASSERT(size > 0); /* the buffer fits two names of 255 bytes and 512 of metadata */
    bool is_queued =
        rf_broadcast_queue(&swim->queue, node->link.name, rf_packer_slice(&packer), notice);
    swim->has_unsynced_changes = true;
    if (node == swim->self) {
        swim->needs_own_broadcast = !is_queued;
    }
}

struct rf_message rf_swim_alive_message(const struct rf_node *node)
{
    struct rf_message message = {.type = RF_MESSAGE_ALIVE,
                                 .alive = {.incarnation = node->incarnation,
                                           .node = node->link.name,
                                           .address = node->address,
                                           .meta = rf_slice(node->meta, node->meta_size)}};
    memcpy(message.alive.vsn, node->vsn, RF_VSN_SIZE);
    return message;
}

struct rf_message rf_swim_dead_message(const struct rf_node *node, struct rf_slice from)
{
    return (struct rf_message){
        .type = RF_MESSAGE_DEAD,
        .dead = {.incarnation = node->incarnation, .node = node->link.name, .from = from}};
}

struct rf_message rf_swim_accusation(const struct rf_swim *swim, const struct rf_node *node)
{
    return (struct rf_message){.type = RF_MESSAGE_SUSPECT,
                               .suspect = {.incarnation = node->incarnation,
                                           .node = node->link.name,
                                           .from = swim->self->link.name}};
}

bool rf_swim_is_accuser(const struct rf_swim *swim, const struct rf_node *node)
{
    return node->suspicion != nullptr &&
           rf_suspicion_has_accuser(node->suspicion,
                                    rf_name_hash(swim->nodes.names.seed, swim->self->link.name));
}

void rf_swim_queue_alive(struct rf_swim *swim, const struct rf_node *node)
{
    RF_ASSERT(node->state == RF_NODE_ALIVE);
    if (node == swim->self && swim->move.rounds_left > 0) {
        return; /* the leave from the former address is still being broadcast: move.c */
    }
    const struct rf_message message = rf_swim_alive_message(node);
    rf_swim_queue_broadcast(swim, node, &message, RF_BROADCAST_QUIET);
}

void rf_swim_queue_dead(struct rf_swim *swim, const struct rf_node *node, struct rf_slice from)
{
    RF_ASSERT(node != swim->self || swim->is_leaving);
    const struct rf_message message = rf_swim_dead_message(node, from);
    rf_swim_queue_broadcast(swim, node, &message,
                            node == swim->self ? RF_BROADCAST_LEAVE : RF_BROADCAST_QUIET);
}

void rf_swim_retry_own_broadcast(struct rf_swim *swim)
{
    if (swim->needs_own_broadcast && swim->is_leaving) {
        rf_swim_queue_dead(swim, swim->self, swim->self->link.name);
    } else if (swim->needs_own_broadcast) {
        rf_swim_queue_alive(swim, swim->self);
    }
}
