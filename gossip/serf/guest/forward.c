/* SPDX-License-Identifier: MIT
 *
 * forward.c - passes an order on to the guest's host, in a packet of gossip. The host never passes
 * it on again, so there are no loops.
 */
#include <errno.h>

#include "core/base/assert.h"
#include "gossip/serf/private.h"

enum {
    TRIES_MAX = 4, /* within one probe interval */
    NOTE_SIZE_MAX = 32 + 2 * RF_GOSSIP_NAME_SIZE_MAX + RF_META_SIZE_MAX,
};

enum { ORDER, DONE, REFUSED };

/* On the wire: the byte RF_SERF_LEASED_NOTE, then these values in msgpack. */
struct note {
    uint64_t kind;
    uint64_t op;
    uint64_t id;
    struct rf_slice sender;
    struct rf_slice guest;
    struct rf_slice meta; /* of an order to put */
};

static void send_note(struct rf_serf *serf, const struct rf_node *to, const struct note *note)
{
    uint8_t bytes[NOTE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    rf_pack_byte(&packer, RF_SERF_LEASED_NOTE);
    rf_pack_uint(&packer, note->kind);
    rf_pack_uint(&packer, note->op);
    rf_pack_uint(&packer, note->id);
    rf_pack_raw(&packer, rf_swim_self(serf->swim)->link.name);
    rf_pack_raw(&packer, note->guest);
    rf_pack_raw(&packer, note->meta);
    int size = rf_packer_end(&packer, 0);
    RF_ASSERT(size > 0);
    rf_swim_send_user(serf->swim, rf_node_destination(to), rf_packer_slice(&packer));
}

static bool decode_note(struct rf_slice bytes, struct note *note)
{
    struct rf_unpacker unpacker = rf_unpacker(rf_slice_after(bytes, 1));
    return rf_unpack_uint(&unpacker, REFUSED, &note->kind) == 0 &&
           rf_unpack_uint(&unpacker, RF_GUEST_OPS_COUNT - 1, &note->op) == 0 &&
           rf_unpack_uint(&unpacker, UINT64_MAX, &note->id) == 0 &&
           rf_unpack_raw(&unpacker, RF_GOSSIP_NAME_SIZE_MAX, &note->sender) == 0 &&
           rf_unpack_raw(&unpacker, RF_GOSSIP_NAME_SIZE_MAX, &note->guest) == 0 &&
           rf_unpack_raw(&unpacker, RF_META_SIZE_MAX, &note->meta) == 0;
}

/* The guest goes first: the sender then knows the result, or the host to ask instead. */
static void answer(struct rf_serf *serf, const struct rf_node *sender, const struct note *order)
{
    struct rf_leased *guest = rf_leased_table_find(serf->leased_table, order->guest);
    const bool is_done =
        guest != NULL && guest->is_hosted && serf->config.hosts_leased &&
        serf->leave_step == RF_LEAVE_NOT &&
        rf_serf_host_do(serf, (enum rf_guest_op)order->op, order->guest, order->meta) == 0;
    if (guest != NULL) {
        rf_serf_leased_notify(serf, guest, sender);
    }
    const struct note note = {
        .kind = is_done ? DONE : REFUSED, .op = order->op, .id = order->id, .guest = order->guest};
    send_note(serf, sender, &note);
}

void rf_serf_on_leased_note(struct rf_serf *serf, struct rf_slice bytes)
{
    struct note note;
    if (!decode_note(bytes, &note)) {
        serf->stats.serf_dropped_malformed++;
        return;
    }
    const struct rf_node *sender = rf_node_table_find(rf_swim_nodes(serf->swim), note.sender);
    struct rf_leased *guest = rf_leased_table_find(serf->leased_table, note.guest);
    if (sender == NULL || !rf_node_is_registry(sender)) {
        serf->stats.serf_dropped_unknown++;
    } else if (note.kind == ORDER && rf_swim_take_answer(serf->swim)) {
        answer(serf, sender, &note);
    } else if (note.kind != ORDER && guest != NULL &&
               note.id <= serf->stats.lease_requests_forwarded) {
        uint64_t *last_id = note.kind == DONE ? &guest->done_ids[note.op] : &guest->refused_id;
        *last_id = note.id > *last_id ? note.id : *last_id;
    }
}

int rf_serf_forward(struct rf_serf *serf, struct rf_guest_order *order,
                    const struct rf_leased *guest, struct rf_slice meta)
{
    struct rf_guest_forward *forward = &order->forward;
    const struct rf_node *host = rf_serf_leased_host(serf, guest);
    if (host == NULL) {
        return -EHOSTUNREACH;
    }
    if (!rf_address_equal(&forward->host, &host->address)) {
        *forward = (struct rf_guest_forward){.id = ++serf->stats.lease_requests_forwarded,
                                             .host = host->address};
    }
    const bool is_due = forward->next_ns <= serf->now_ns;
    if (guest->refused_id >= forward->id || (is_due && forward->tries_count == TRIES_MAX)) {
        return -EHOSTUNREACH;
    }
    if (is_due) {
        forward->tries_count++;
        forward->next_ns = serf->now_ns + serf->config.swim.probe_interval_ns / TRIES_MAX;
        const struct note note = {.kind = ORDER,
                                  .op = order->op,
                                  .id = forward->id,
                                  .guest = guest->link.name,
                                  .meta = meta};
        send_note(serf, host, &note);
    }
    return -EINPROGRESS;
}
