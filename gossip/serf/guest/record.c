/* SPDX-License-Identifier: MIT
 *
 * record.c - changes what this node knows of a guest, and tells the driver and the other nodes.
 */
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/serf/private.h"

enum {
    REMEMBERED_S = 300,  /* a guest that is gone: long enough for old news of it to end */
    REGISTRIES_MAX = 16, /* that are told directly; gossip reaches further ones */
    EVICTION_DRAWS = 64,
};

static void emit(struct rf_serf *serf, const struct rf_leased *guest, enum rf_member_change change)
{
    const struct rf_output output = {.type = RF_OUTPUT_MEMBER,
                                     .address = guest->address,
                                     .bytes = guest->meta.data,
                                     .bytes_size = guest->meta.size,
                                     .name = guest->name,
                                     .name_size = guest->link.name.size,
                                     .change = change,
                                     .status = (uint8_t)rf_leased_status(guest),
                                     .is_leased = true,
                                     .hosted_incarnation =
                                         guest->is_hosted ? guest->incarnation : 0};
    (void)rf_output_put(&serf->out, &output); /* lost: a resync follows */
}

bool rf_serf_is_node_live(const struct rf_serf *serf, struct rf_slice name)
{
    const struct rf_node *node = rf_node_table_find(rf_swim_nodes(serf->swim), name);
    const struct rf_member_entry *member = rf_serf_member(serf, name);
    return rf_swim_is_self(serf->swim, name) || (node != NULL && rf_node_is_live(node)) ||
           (member != NULL && rf_member_entry_is_live(member));
}

const struct rf_node *rf_serf_leased_host(const struct rf_serf *serf, const struct rf_leased *guest)
{
    const struct rf_node *node = rf_node_table_find(rf_swim_nodes(serf->swim), guest->via);
    const bool is_there =
        node != NULL && rf_node_is_live(node) && rf_address_equal(&node->address, &guest->address);
    return is_there && node != rf_swim_self(serf->swim) ? node : NULL;
}

/* ---- news ---- */

static struct rf_message message_of(const struct rf_leased *guest)
{
    if (guest->state != RF_NODE_ALIVE) {
        return (struct rf_message){
            .type = RF_MESSAGE_DEAD,
            .dead = {.incarnation = guest->incarnation,
                     .node = guest->link.name,
                     .from = guest->state == RF_NODE_LEFT ? guest->link.name : guest->via}};
    }
    struct rf_message message = {.type = RF_MESSAGE_ALIVE,
                                 .alive = {.incarnation = guest->incarnation,
                                           .node = guest->link.name,
                                           .address = guest->address,
                                           .meta = guest->meta}};
    memcpy(message.alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    return message;
}

void rf_serf_leased_gossip(struct rf_serf *serf, const struct rf_leased *guest)
{
    const struct rf_message message = message_of(guest);
    rf_swim_queue_about(serf->swim, guest->link.name, &message);
}

void rf_serf_leased_notify(struct rf_serf *serf, const struct rf_leased *guest,
                           const struct rf_node *to)
{
    const struct rf_message message = message_of(guest);
    rf_swim_send_direct(serf->swim, rf_node_destination(to), &message);
}

/* Gossip needs seconds for the news of hundreds of guests. An orphan may not have that long. */
void rf_serf_leased_announce(struct rf_serf *serf, const struct rf_leased *guest)
{
    rf_serf_leased_gossip(serf, guest);
    const struct rf_node_table *nodes = rf_swim_nodes(serf->swim);
    for (size_t i = 0, told_count = 0; i < nodes->count && told_count < REGISTRIES_MAX; i++) {
        const struct rf_node *node = nodes->list[i];
        if (node != rf_swim_self(serf->swim) && rf_node_is_live(node) &&
            rf_node_is_registry(node)) {
            rf_serf_leased_notify(serf, guest, node);
            told_count++;
        }
    }
}

/*
 * A Serf agent takes a name at another address only after it has died at the old one. By probing,
 * it would need minutes for a few dozen guests. Our nodes ignore this death: its incarnation is
 * old.
 */
static void gossip_move(struct rf_serf *serf, const struct rf_leased *guest)
{
    const struct rf_message death = {.type = RF_MESSAGE_DEAD,
                                     .dead = {.incarnation = guest->incarnation,
                                              .node = guest->link.name,
                                              .from = rf_swim_self(serf->swim)->link.name}};
    rf_swim_queue_about(serf->swim, rf_slice(NULL, 0), &death);
}

/* ---- changes ---- */

void rf_serf_leased_keep(struct rf_serf *serf, struct rf_leased *guest, uint32_t seconds)
{
    guest->end_ns = serf->now_ns + seconds * RF_S;
    serf->leased_scan_at_ns = rf_earlier(serf->leased_scan_at_ns, guest->end_ns);
}

void rf_serf_leased_reap(struct rf_serf *serf, struct rf_leased *guest)
{
    emit(serf, guest, RF_MEMBER_CHANGE_REAP);
    rf_leased_table_remove(serf->leased_table, guest);
}

/* A full table forgets a guest that is gone. */
static bool make_room(struct rf_serf *serf)
{
    for (int i = 0; i < EVICTION_DRAWS && serf->leased_table->count == RF_GUESTS_MAX; i++) {
        struct rf_leased *guest =
            serf->leased_table->list[rf_random_below(rf_swim_random(serf->swim), RF_GUESTS_MAX)];
        if (guest->state != RF_NODE_ALIVE) {
            rf_serf_leased_reap(serf, guest);
        }
    }
    return serf->leased_table->count < RF_GUESTS_MAX;
}

static struct rf_leased *add(struct rf_serf *serf, const struct rf_alive *alive)
{
    if (!make_room(serf)) {
        serf->stats.serf_dropped_limit++;
        return NULL;
    }
    struct rf_member_entry *former = rf_serf_member(serf, alive->node);
    if (former != NULL) {
        rf_serf_member_erase(serf, former);
    }
    struct rf_leased *guest = rf_leased_table_add(serf->leased_table, alive->node, alive->meta);
    serf->stats.serf_dropped_memory += guest == NULL;
    return guest;
}

struct rf_leased *rf_serf_leased_accept(struct rf_serf *serf, const struct rf_alive *alive,
                                        bool is_hosted)
{
    struct rf_leased *guest = rf_leased_table_find(serf->leased_table, alive->node);
    guest = guest != NULL ? guest : add(serf, alive);
    if (guest == NULL) {
        return NULL;
    }
    const bool is_new = guest->state != RF_NODE_ALIVE;
    /* A death in the old host's name would end an orphan. */
    if (!is_new && alive->incarnation > guest->incarnation &&
        !rf_address_equal(&guest->address, &alive->address) &&
        !rf_swim_is_self(serf->swim, guest->via)) {
        gossip_move(serf, guest);
    }
    const bool is_changed = !rf_slice_equal(guest->meta, alive->meta);
    if (is_changed && !rf_leased_set_meta(guest, alive->meta)) {
        serf->stats.serf_dropped_memory++;
        return NULL;
    }
    const bool is_moved =
        guest->is_hosted != is_hosted || !rf_address_equal(&guest->address, &alive->address);
    rf_leased_table_set_hosted(serf->leased_table, guest, is_hosted);
    guest->address = alive->address;
    guest->incarnation = alive->incarnation;
    guest->state = RF_NODE_ALIVE;
    guest->is_orphan = false;
    guest->is_suspected = false;
    guest->refute_ns = UINT64_MAX;
    if (is_new || is_changed || is_moved) {
        emit(serf, guest, is_new ? RF_MEMBER_CHANGE_JOIN : RF_MEMBER_CHANGE_UPDATE);
    }
    return guest;
}

void rf_serf_leased_end(struct rf_serf *serf, struct rf_leased *guest,
                        enum rf_node_state_type state)
{
    RF_ASSERT(state == RF_NODE_LEFT || state == RF_NODE_DEAD);
    rf_leased_table_set_hosted(serf->leased_table, guest, false);
    guest->state = state;
    guest->refute_ns = UINT64_MAX;
    rf_serf_leased_keep(serf, guest, REMEMBERED_S);
    emit(serf, guest, state == RF_NODE_LEFT ? RF_MEMBER_CHANGE_LEAVE : RF_MEMBER_CHANGE_FAILED);
}

void rf_serf_leased_check(const struct rf_serf *serf)
{
    size_t hosted_count = 0;
    for (size_t i = 0; i < serf->leased_table->count; i++) {
        const struct rf_leased *guest = serf->leased_table->list[i];
        RF_ASSERT(guest->list_index == i && rf_leased_is_meta(guest->meta));
        RF_ASSERT(rf_serf_member(serf, guest->link.name) == NULL);
        RF_ASSERT(!guest->is_hosted || guest->state == RF_NODE_ALIVE);
        hosted_count += guest->is_hosted;
    }
    RF_ASSERT(hosted_count == serf->leased_table->hosted_count &&
              hosted_count <= RF_GUESTS_HOSTED_MAX);
}
