/* SPDX-License-Identifier: MIT
 *
 * handover.c - passes this node's name to a successor that waits for it. Not in memberlist.
 *
 * The successor pings the holder of its name once per probe interval, with its tags in an extra
 * field. When the holder leaves, it sends its leave and the successor's alive message in one packet
 * to each registry, so that the name is never vacant there. Other nodes learn it by gossip.
 */
#include "core/base/assert.h"
#include "core/base/countof.h"
#include "gossip/swim/private.h"

constexpr int REGISTRIES_MAX = 16; /* any others depend on gossip */

void rf_swim_send_to_registries(struct rf_swim *swim, const struct rf_message *messages,
                                size_t count)
{
    size_t sent_count = 0;
    RF_LIST_EACH(node, &swim->nodes.registries, struct rf_node, registry_link) {
        if (node == swim->self || !rf_node_is_live(node)) {
            continue;
        }
        rf_swim_send_together(swim, node, messages, count);
        if (++sent_count == REGISTRIES_MAX) {
            break;
        }
    }
}

void rf_swim_ask_for_name(struct rf_swim *swim, const struct rf_address *holder)
{
    struct rf_message message = {
        .type = RF_MESSAGE_PING,
        .ping = rf_swim_make_ping(swim, ++swim->seq_no, swim->self->link.name)};
    message.ping.successor_meta = rf_slice(swim->self->meta, swim->self->meta_size);
    rf_swim_send_direct(swim, holder, &message);
}

void rf_swim_on_successor(struct rf_swim *swim, uint64_t now_ns, const struct rf_ping *ping)
{
    struct rf_swim_successor *successor = &swim->successor;
    RF_ASSERT(ping->successor_meta.size > 0 && ping->successor_meta.size <= RF_META_SIZE_MAX);
    if (!rf_swim_is_self(swim, ping->source_node) || ping->source.ip_size == 0 ||
        ping->source.port == 0 || rf_address_equal(&ping->source, &swim->self->address)) {
        return;
    }
    successor->address = ping->source;
    successor->until_ns = now_ns + RF_SWIM_RECENT_INTERVALS * swim->config.probe_interval_ns;
    successor->meta_size = ping->successor_meta.size;
    memcpy(successor->meta, ping->successor_meta.data, successor->meta_size);
}

bool rf_swim_has_successor(const struct rf_swim *swim)
{
    return swim->last_input_ns < swim->successor.until_ns && swim->incarnation < UINT32_MAX;
}

void rf_swim_hand_over(struct rf_swim *swim, struct rf_slice intent)
{
    RF_ASSERT(swim->is_leaving && rf_swim_has_successor(swim));
    const struct rf_swim_successor *successor = &swim->successor;
    /* The higher incarnation makes later copies of the leave stale. */
    struct rf_message alive = rf_swim_alive_message(swim->self);
    alive.alive.incarnation++;
    alive.alive.address = successor->address;
    alive.alive.meta = rf_slice(successor->meta, successor->meta_size);
    const struct rf_message messages[] = {
        {.type = RF_MESSAGE_USER, .user = intent},
        rf_swim_dead_message(swim->self, swim->self->link.name),
        alive,
    };
    rf_swim_send_to_registries(swim, messages, RF_COUNTOF(messages));
    /* The successor exceeds that incarnation, and gossips it. */
    rf_swim_send_direct(swim, &successor->address, &alive);
}
