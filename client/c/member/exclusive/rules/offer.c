/* SPDX-License-Identifier: MIT
 *
 * offer.c - sends offers, and takes their answers. An offer also carries a question, or asks for a
 * sample.
 */
#include "client/c/member/exclusive/rules/private.h"

static bool needs_answer(const struct rf_machine *machine, const struct rf_counterpart *peer)
{
    const struct rf_outbound *out = &peer->out;
    if (peer->member.version != RF_HANDOVER_V2) {
        return false;
    }
    const bool has_entries = out->keys != NULL || out->owed != NULL || out->transfer.is_open ||
                             out->message != NULL || out->wants_sample;
    const bool has_reason = has_entries || rf_machine_must_withdraw(machine, peer) ||
                            rf_machine_stands_by(machine, peer) ||
                            rf_question_is_open(&out->question) || peer == machine->sampler;
    return has_reason && rf_machine_addr(machine)[0] != '\0';
}

static void send_offer(struct rf_machine *machine, struct rf_counterpart *peer,
                       const struct rf_set *keys)
{
    struct rf_outbound *out = &peer->out;
    const struct rf_ticket ticket = {
        .kind = RF_MESSAGE_OFFER,
        .number = ++machine->number,
        .keys.ranges = keys,
        .is_for_anyone = peer == machine->heir,
        .wants_sample = peer == machine->sampler && !machine->has_sample,
        .is_standby = rf_machine_stands_by(machine, peer),
        .asked = rf_question_is_open(&out->question) ? machine->asked : NULL,
        .transfer = out->transfer.number,
        .has_ended = out->transfer.is_open && out->message == NULL,
    };
    if (keys != NULL) {
        out->expects_until_ns = machine->now_ns + machine->options.limit_ns;
    } else {
        out->is_accepted = false;
        out->withdrawn = ticket.number;
    }
    out->offer_number = ticket.number;
    out->offered = keys;
    out->offer_ns = machine->now_ns + machine->interval_ns;
    if (rf_question_is_open(&out->question) && keys == NULL) {
        /* After a crash all members ask each other, so an early repetition only adds load. */
        out->offer_ns += machine->interval_ns / 2;
    }
    out->offer = rf_machine_send(machine, peer, peer->member.addr, &ticket,
                                 RF_REPLY_INTERVALS * machine->interval_ns);
}

/* Whether keys need an offer at once. While a transfer is being sent, only new ones do, because an
 * offer follows it. Otherwise each batch would cost two offers. */
static bool must_announce(const struct rf_outbound *out, const struct rf_set *keys)
{
    if (out->transfer.is_open && out->message != NULL) {
        return !rf_set_covers(out->offered, keys);
    }
    return !rf_set_equal(keys, out->offered);
}

void rf_machine_send_offers(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        struct rf_outbound *out = &peer->out;
        if (out->offer != NULL && rf_machine_is_due(machine, out->offer->deadline_ns)) {
            rf_machine_abort(machine, &out->offer);
            rf_machine_offer_replied(machine, peer, RF_REPLY_NONE);
        }
        if (!needs_answer(machine, peer)) {
            out->silent_since_ns = machine->now_ns;
            out->offer_ns = 0;
            out->refusals = 0;
            out->is_proven = false;
            continue;
        }
        const struct rf_set *keys =
            rf_set_union(rf_set_union(out->keys, out->owed), out->transfer.keys);
        if (out->offer == NULL &&
            (must_announce(out, keys) || rf_machine_is_due(machine, out->offer_ns))) {
            send_offer(machine, peer, keys);
        }
    }
}

void rf_machine_offer_replied(struct rf_machine *machine, struct rf_counterpart *peer,
                              enum rf_reply reply)
{
    struct rf_outbound *out = &peer->out;
    out->reply = reply;
    if (reply != RF_REPLY_OK && reply != RF_REPLY_RETRY) {
        machine->stats.messages_failed++;
    }
    if (reply != RF_REPLY_OK) {
        out->is_proven = false;
        rf_machine_offer_soon(machine, peer);
    }
}

enum rf_reply rf_machine_take_answer(struct rf_machine *machine, struct rf_counterpart *peer,
                                     const struct rf_ticket *ticket)
{
    struct rf_outbound *out = &peer->out;
    if (ticket->echo != peer->own_nonce || strcmp(ticket->addr, peer->member.addr) != 0 ||
        ticket->number <= out->answered || ticket->number > out->offer_number) {
        return RF_REPLY_GONE;
    }
    rf_machine_take_claims(machine, peer, ticket);
    if (out->transfer.is_open && ticket->nonce != out->nonce) {
        /* It has forgotten this member, and so the outcome. */
        rf_machine_give_up_transfer(machine, peer);
    } else if (out->transfer.is_open && ticket->transfer == out->transfer.number) {
        rf_machine_conclude(machine, peer, ticket->keys.ranges);
    }
    if (out->message != NULL && ticket->arriving == out->message->ticket.number) {
        out->message->deadline_ns = machine->now_ns + machine->options.limit_ns;
    }
    out->answered = ticket->number;
    out->nonce = ticket->nonce;
    out->silent_since_ns = machine->now_ns;
    out->is_proven = true;
    out->is_accepted = ticket->is_accepted && ticket->number > out->withdrawn;
    out->awaited = ticket->awaited;
    if (!ticket->is_accepted) {
        out->retries.count = 0; /* it takes no keys now, so the failed ones need not go last */
    }
    if (ticket->number == out->offer_number && out->offered == NULL) {
        out->expects_until_ns = 0;
    }
    if ((!ticket->is_accepted && out->keys != NULL) ||
        (out->transfer.is_open && out->message == NULL)) {
        rf_machine_offer_soon(machine, peer);
    } else {
        out->refusals = 0;
    }
    return RF_REPLY_OK;
}
