/* SPDX-License-Identifier: MIT
 *
 * give.c - sends transfers, and concludes them.
 */
#include "client/c/member/exclusive/rules/private.h"

enum {
    RECEIVERS_MAX = 16, /* of messages with entries at one time */

    /* These bound the halving of transfers that keep breaking off. */
    RETRIES_MAX = 64,
    RETRY_PARTS_MAX = 1 << 20, /* of all positions */
};

static bool is_active(const struct rf_outbound *out)
{
    return out->message != NULL || out->is_gathering;
}

static bool must_give_up(struct rf_machine *machine, const struct rf_counterpart *peer)
{
    const struct rf_outbound *out = &peer->out;
    if (rf_counterpart_has_departed(peer)) {
        return true;
    }
    if (!out->transfer.is_sealed && !machine->is_leaving &&
        !rf_set_overlaps(out->transfer.keys, out->owed)) {
        return true; /* the move has been undone */
    }
    return (!rf_counterpart_is_running(peer) || machine->is_leaving) &&
           rf_machine_is_due(machine, out->silent_since_ns + machine->options.limit_ns);
}

/* Ends a message without progress, and a transfer whose outcome will not become known. */
static void supervise(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_outbound *out = &peer->out;
    if (out->message != NULL && rf_machine_is_due(machine, out->message->deadline_ns)) {
        rf_machine_abort(machine, &out->message);
        rf_machine_entries_replied(machine, peer, RF_REPLY_NONE);
    }
    if (out->transfer.is_open && must_give_up(machine, peer)) {
        rf_machine_give_up_transfer(machine, peer);
    }
}

static void assign(struct rf_machine *machine, struct rf_counterpart *peer,
                   const struct rf_set *keys)
{
    if (peer->member.version == RF_NO_HANDOVER) {
        rf_machine_lose(machine, keys, RF_KEYS_LOST_TO_PLAIN_MEMBER, &peer->member);
        rf_machine_drop(machine, keys);
        return;
    }
    peer->out.keys = keys;
}

static void distribute(struct rf_machine *machine)
{
    const struct rf_set *sending = rf_machine_sending(machine);
    const struct rf_portion *part =
        rf_ownership_split(machine->view.ring, rf_set_minus(machine->kept, machine->owned));
    for (; part->owner != NULL; part++) {
        struct rf_counterpart *peer = rf_machine_peer(machine, &part->owner->name);
        peer->out.owed = part->keys;
        if (machine->heir == NULL) {
            assign(machine, peer, rf_set_minus(part->keys, sending));
        }
    }
    if (machine->heir != NULL) {
        machine->heir->out.keys = rf_set_minus(machine->kept, sending);
    }
}

/* Decides which keys each peer should get. */
static void assign_keys(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        peer->out.keys = peer->out.owed = NULL;
    }
    if (!rf_machine_has_given_up(machine)) {
        distribute(machine);
    }
    RF_PEERS_EACH(peer, machine) {
        struct rf_outbound *out = &peer->out;
        out->stopped = rf_set_intersect(out->stopped, out->keys);
        if (out->keys == NULL) {
            out->batch_share = 0;
        }
        out->is_gathering &= out->is_proven && out->is_accepted;
        for (size_t i = 0; i < out->retries.count; i++) {
            out->retries.items[i].keys = rf_set_intersect(out->retries.items[i].keys, out->keys);
        }
        rf_batches_remove_empty(&out->retries);
    }
}

/* Returns further keys to stop. Those that the peer has not taken before come last. */
static const struct rf_set *next_batch(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_outbound *out = &peer->out;
    const struct rf_set *fresh = rf_set_minus(out->keys, out->stopped);
    for (size_t i = 0; i < out->retries.count; i++) {
        fresh = rf_set_minus(fresh, out->retries.items[i].keys);
    }
    if (fresh == NULL && out->retries.count > 0 && rf_machine_is_due(machine, out->resume_ns)) {
        const struct rf_set *batch = out->retries.items[0].keys;
        out->retries.items[0].keys = NULL;
        rf_batches_remove_empty(&out->retries);
        return batch;
    }
    if (fresh == NULL || machine->options.batch_budget == 0) {
        return fresh;
    }
    return rf_machine_take_batch(machine, out, fresh);
}

static void send_transfer(struct rf_machine *machine, struct rf_counterpart *peer,
                          const struct rf_set *keys)
{
    struct rf_outbound *out = &peer->out;
    rf_machine_note_uses(machine);
    struct rf_ticket ticket = {
        .kind = RF_MESSAGE_TRANSFER,
        .number = ++machine->number,
        .keys.ranges = keys,
        .labels = rf_labels_within(machine->labels, keys),
    };
    out->last_transfer = ticket.number;
    out->keys = rf_set_minus(out->keys, keys);
    rf_machine_send_entries(machine, peer, &ticket);
    out->transfer = (struct rf_sent_transfer){
        .is_open = true,
        .number = ticket.number,
        .keys = keys,
        .time = out->message->ticket.time,
        .obstacle = RF_CAUSE_REJECTED,
    };
}

/* Stops a batch, and sends its idle keys. The busy ones stay stopped, and follow later. */
static void start_transfer(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_outbound *out = &peer->out;
    const struct rf_set *batch = out->is_gathering ? NULL : next_batch(machine, peer);
    if (batch != NULL) {
        out->stopped = rf_set_union(out->stopped, batch);
        out->is_gathering = true;
        out->idle_by_ns = machine->now_ns + machine->interval_ns / 10;
        rf_machine_admit(machine);
    }
    const struct rf_set *busy = rf_machine_busy_keys(machine, out->stopped);
    busy = rf_set_union(busy, rf_set_intersect(out->stopped, rf_machine_clearing(machine)));
    if (busy != NULL && !rf_machine_is_due(machine, out->idle_by_ns)) {
        return;
    }
    const struct rf_set *keys = rf_set_minus(out->stopped, busy);
    out->stopped = busy;
    out->is_gathering = false;
    if (keys != NULL) {
        send_transfer(machine, peer, keys);
    }
}

struct turn {
    struct rf_counterpart *peer;
    size_t index; /* keeps the order stable */
};

static int compare_turns(const void *a, const void *b)
{
    const struct turn *first = a;
    const struct turn *second = b;
    if (first->peer->out.last_transfer != second->peer->out.last_transfer) {
        return first->peer->out.last_transfer < second->peer->out.last_transfer ? -1 : 1;
    }
    return (first->index > second->index) - (first->index < second->index);
}

/* Returns the peers that can get a message with entries, in an array that the caller frees. They
 * take turns, so that none waits for all batches of the others. */
static struct turn *list_turns(const struct rf_machine *machine, size_t *ret_count)
{
    struct turn *turns = NULL;
    size_t count = 0;
    RF_PEERS_EACH(peer, machine) {
        if (peer->out.is_proven && peer->out.message == NULL && !peer->out.transfer.is_open) {
            turns = rf_realloc_waiting(turns, (count + 1) * sizeof(turns[0]));
            turns[count] = (struct turn){peer, count};
            count++;
        }
    }
    if (count > 1) {
        qsort(turns, count, sizeof(turns[0]), compare_turns);
    }
    *ret_count = count;
    return turns;
}

static void start_messages(struct rf_machine *machine)
{
    unsigned active_count = 0;
    RF_PEERS_EACH(peer, machine) {
        rf_machine_supervise_sample(machine, peer);
        active_count += is_active(&peer->out);
    }
    size_t count;
    struct turn *turns = list_turns(machine, &count);
    for (size_t i = 0; i < count; i++) {
        struct rf_counterpart *peer = turns[i].peer;
        const struct rf_outbound *out = &peer->out;
        const bool was_active = is_active(out);
        if (!was_active && active_count >= RECEIVERS_MAX) {
            continue;
        }
        if (out->is_accepted) {
            start_transfer(machine, peer);
        }
        if (!is_active(out)) {
            rf_machine_start_sample(machine, peer);
        }
        active_count += !was_active && is_active(out);
    }
    free(turns);
}

void rf_machine_give(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        supervise(machine, peer);
    }
    rf_machine_choose_heir(machine);
    assign_keys(machine);
    start_messages(machine);
}

bool rf_machine_packed(struct rf_machine *machine, const struct rf_outgoing *message,
                       struct rf_packing result)
{
    struct rf_counterpart *peer = rf_machine_find_peer(machine, &message->ticket.receiver);
    if (peer == NULL || peer->out.message != message) {
        return false;
    }
    struct rf_sent_transfer *transfer = &peer->out.transfer;
    if (!transfer->is_open) {
        return !result.has_failed;
    }
    if (result.has_failed) {
        transfer->obstacle = RF_CAUSE_PACK_FAILS;
        return false;
    }
    if (result.oversized != NULL) {
        transfer->obstacle = RF_CAUSE_OVERSIZED;
    }
    transfer->is_sealed = true;
    transfer->is_empty = result.size.count == 0 && result.oversized == NULL;
    peer->out.batch_share = rf_machine_next_batch_share(machine, transfer->keys, result.size);
    return true;
}

void rf_machine_entries_replied(struct rf_machine *machine, struct rf_counterpart *peer,
                                enum rf_reply reply)
{
    struct rf_outbound *out = &peer->out;
    out->offer_ns = 0;
    out->is_proven = false;
    if (reply != RF_REPLY_OK) {
        machine->stats.messages_failed++;
    }
    if (!out->transfer.is_open) {
        rf_machine_sample_replied(machine, peer, reply);
        return;
    }
    if (reply == RF_REPLY_GONE && out->transfer.obstacle == RF_CAUSE_REJECTED) {
        out->transfer.obstacle = RF_CAUSE_DECLINED; /* a smaller transfer would not help */
    } else if (reply != RF_REPLY_OK && out->transfer.obstacle == RF_CAUSE_REJECTED) {
        out->transfer.obstacle = RF_CAUSE_INTERRUPTED;
    }
    /* The reply is not authenticated, so the outcome of a sealed transfer comes with an answer. */
    if (!out->transfer.is_sealed) {
        rf_machine_conclude(machine, peer, NULL);
    }
}

static void retry_later(struct rf_machine *machine, struct rf_counterpart *peer,
                        const struct rf_set *keys)
{
    struct rf_outbound *out = &peer->out;
    rf_machine_resume_later(machine, peer);
    /* A smaller transfer may fit the limits of a transport, or lack the key that cannot be packed.
     */
    const bool may_shrink =
        out->obstacle == RF_CAUSE_INTERRUPTED || out->obstacle == RF_CAUSE_PACK_FAILS;
    const double share = rf_set_share(keys);
    if (may_shrink && out->retries.count < RETRIES_MAX && share > 1.0 / RETRY_PARTS_MAX) {
        const struct rf_set *half = rf_set_prefix(keys, share / 2);
        rf_batches_append(&out->retries, (struct rf_batch){.keys = half});
        keys = rf_set_minus(keys, half);
    }
    rf_batches_append(&out->retries, (struct rf_batch){.keys = keys});
}

static struct rf_sent_transfer close_transfer(struct rf_machine *machine,
                                              struct rf_counterpart *peer)
{
    const struct rf_sent_transfer transfer = peer->out.transfer;
    rf_machine_abort(machine, &peer->out.message);
    peer->out.transfer = (struct rf_sent_transfer){0};
    return transfer;
}

void rf_machine_conclude(struct rf_machine *machine, struct rf_counterpart *peer,
                         const struct rf_set *taken)
{
    struct rf_outbound *out = &peer->out;
    struct rf_sent_transfer transfer = close_transfer(machine, peer);
    if (!transfer.is_sealed && transfer.obstacle == RF_CAUSE_REJECTED) {
        transfer.obstacle = RF_CAUSE_INTERRUPTED;
    }
    taken = rf_set_intersect(taken, transfer.keys);
    if (taken != NULL) {
        rf_machine_drop_given(machine, taken);
        out->failures = 0;
        out->obstacle = RF_CAUSE_NONE;
        machine->taken_ns = out->stuck_since_ns = machine->now_ns;
        machine->stats.sent++;
        machine->host->log(machine->context, RF_KEYS_SENT, &peer->member, taken);
    }
    const struct rf_set *rest = rf_set_minus(transfer.keys, taken);
    if (rest != NULL) {
        out->obstacle = transfer.obstacle;
        retry_later(machine, peer, rest);
    }
}

void rf_machine_give_up_transfer(struct rf_machine *machine, struct rf_counterpart *peer)
{
    if (!peer->out.transfer.is_sealed) {
        rf_machine_conclude(machine, peer, NULL);
        return;
    }
    const struct rf_sent_transfer transfer = close_transfer(machine, peer);
    if (transfer.is_empty) { /* the application may still have a cache of the keys */
        rf_machine_drop_given(machine, transfer.keys);
        return;
    }
    rf_machine_make_spares(machine, transfer.keys, transfer.time);
    machine->host->log(machine->context, RF_KEYS_KEPT_AS_SPARES, &peer->member, transfer.keys);
}
