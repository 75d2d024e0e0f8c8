/* SPDX-License-Identifier: MIT
 *
 * answer.c - takes offers, and answers them.
 */
#include "client/c/member/exclusive/rules/private.h"

enum { LINGER_INTERVALS = 10 }; /* a receiver waits so long for a silent sender before it leaves */

static bool accepts(const struct rf_machine *machine, const struct rf_ticket *ticket)
{
    return !machine->is_leaving &&
           (ticket->is_for_anyone || rf_set_overlaps(ticket->keys.ranges, machine->owned));
}

enum rf_reply rf_machine_take_offer(struct rf_machine *machine, struct rf_counterpart *peer,
                                    const struct rf_ticket *ticket)
{
    struct rf_inbound *in = &peer->in;
    if (ticket->number <= in->offer_number) {
        return RF_REPLY_RETRY;
    }
    in->offer_number = ticket->number;
    in->offered_ns = machine->now_ns;
    in->expected = accepts(machine, ticket) ? ticket->keys.ranges : NULL;
    if (in->expected != NULL || ticket->transfer != 0) {
        in->needed_until_ns = machine->now_ns + LINGER_INTERVALS * machine->interval_ns;
    } else if (ticket->keys.ranges == NULL) {
        in->needed_until_ns = 0;
    }
    if (ticket->has_ended && ticket->transfer > in->begun) {
        /* It must not begin late, because its outcome is final. */
        rf_machine_cancel(machine, in->arrival);
        in->begun = in->ended = ticket->transfer;
        in->taken = NULL;
    }
    if (ticket->transfer == in->ended) {
        in->expected = rf_set_minus(in->expected, in->taken);
    }
    if (!rf_counterpart_is_running(peer) && strcmp(peer->member.addr, ticket->addr) != 0) {
        strcpy(peer->member.addr, ticket->addr);
        peer->out.is_proven = false;
    }
    in->offer = rf_realloc_waiting(in->offer, sizeof(*ticket));
    *in->offer = *ticket;
    in->is_standby = ticket->is_standby;
    peer->out.wants_sample = ticket->wants_sample;
    return RF_REPLY_OK;
}

static void send_answer(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_inbound *in = &peer->in;
    struct rf_ticket ticket = {
        .kind = RF_MESSAGE_ANSWER, .number = in->offer->number, .echo = in->offer->nonce};
    rf_machine_claim(machine, in->offer->asked, &ticket);
    if (in->expected != NULL && machine->now_ns >= machine->receive_ns) {
        ticket.is_accepted = true;
        ticket.awaited = rf_set_intersect(machine->host->awaited(machine->context, &machine->heap),
                                          in->expected);
    }
    if (in->offer->transfer == in->ended) {
        ticket.transfer = in->ended;
        ticket.keys.ranges = in->taken;
    }
    if (in->arrival != NULL) {
        ticket.arriving = in->arrival->number;
    }
    in->answer = rf_machine_send(machine, peer, in->offer->addr, &ticket,
                                 RF_REPLY_INTERVALS * machine->interval_ns);
    rf_inbound_forget_offer(in);
}

/* It repeats nothing, because the peer repeats its offer. */
void rf_machine_send_answers(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        struct rf_inbound *in = &peer->in;
        if (in->answer != NULL && rf_machine_is_due(machine, in->answer->deadline_ns)) {
            rf_machine_abort(machine, &in->answer);
        }
        if (in->offer != NULL && in->answer == NULL) {
            send_answer(machine, peer);
        }
    }
}

static void expire_offer(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_inbound *in = &peer->in;
    /* A returning member may still be listed as failed. */
    if (rf_counterpart_has_departed(peer) &&
        rf_machine_is_due(machine, in->offered_ns + machine->window_ns)) {
        if (peer->member.state == RF_LISTED_FAILED) {
            rf_machine_add_missing(machine, in->expected, RF_RESET_CRASH, 0);
        }
        in->expected = NULL;
    } else if (rf_machine_is_due(machine, in->offered_ns + machine->options.limit_ns)) {
        in->expected = NULL;
    }
}

void rf_machine_expire(struct rf_machine *machine)
{
    rf_machine_cancel_expired(machine);
    RF_PEERS_EACH(peer, machine) {
        if (peer->in.expected != NULL) {
            expire_offer(machine, peer);
        }
        peer->in.stopped = rf_set_intersect(peer->in.stopped, peer->in.expected);
    }
}
