/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/rules/machine.h"

#include "client/c/member/exclusive/rules/private.h"

enum { PEER_LIFETIME_LIMITS = 10 };

void rf_machine_init(struct rf_machine *machine, const struct rf_machine_options *options,
                     const struct rf_machine_host *host, void *context)
{
    const uint64_t interval_ns = MIN(options->limit_ns / 10, RF_S);
    *machine = (struct rf_machine){
        .options = *options,
        .host = host,
        .context = context,
        .window_ns = 2 * interval_ns,
        .interval_ns = interval_ns,
        .nonce = options->first_nonce,
        .placement = RF_PLACEMENT_V2,
        .admitted.placement = RF_PLACEMENT_V2,
    };
}

static void cancel_transfers(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        if (peer->in.arrival != NULL && peer->in.arrival->kind == RF_MESSAGE_TRANSFER) {
            rf_machine_cancel(machine, peer->in.arrival);
        }
    }
}

/* Restarts the timers that count only while the member runs and follows its group. */
static void advance(struct rf_machine *machine, uint64_t now_ns)
{
    const bool was_paused = machine->now_ns != 0 && now_ns > machine->now_ns + machine->window_ns;
    machine->now_ns = now_ns;
    if (was_paused) {
        /* It may have been listed as failed, so the senders of buffered transfers may be serving
         * their keys again. */
        cancel_transfers(machine);
        machine->receive_ns = now_ns + machine->interval_ns;
        machine->taken_ns = now_ns;
        RF_PEERS_EACH(peer, machine) {
            peer->out.silent_since_ns = peer->seen_ns = now_ns;
            peer->out.is_accepted = false; /* the peer may be gone by now */
            peer->out.withdrawn = ++machine->number;
        }
    }
    if (was_paused || !machine->view.is_current) {
        machine->found_ns = 0;
        rf_machine_restart_search(machine);
    }
    if (!machine->view.is_current) {
        return;
    }
    if (machine->current_ns != 0 && now_ns > machine->current_ns + machine->options.limit_ns) {
        machine->ask_ns = now_ns + machine->options.limit_ns; /* the others may be returning too */
    }
    machine->current_ns = now_ns;
}

/* ---- peers ---- */

static void update_peers(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        peer->member.state = RF_UNLISTED;
    }
    for (size_t i = 0; i < machine->view.members_count; i++) {
        const struct rf_listed *listed = &machine->view.members[i];
        const bool is_running = listed->state == RF_LISTED_RUNNING;
        if (rf_process_equal(&listed->name, &machine->options.self) ||
            (!is_running && rf_machine_find_peer(machine, &listed->name) == NULL)) {
            continue;
        }
        struct rf_counterpart *peer = rf_machine_peer(machine, &listed->name);
        if (strcmp(listed->addr, peer->member.addr) != 0) {
            peer->out.is_proven = false;
        }
        const bool had_version_2 = peer->member.version == RF_HANDOVER_V2;
        peer->member = *listed;
        peer->was_running = is_running;
        if (had_version_2) { /* A change of metadata must not make this member drop keys. */
            peer->member.version = RF_HANDOVER_V2;
        }
    }
}

static bool is_in_use(const struct rf_machine *machine, const struct rf_counterpart *peer)
{
    return peer->out.offer != NULL || peer->out.message != NULL || peer->out.transfer.is_open ||
           peer->in.answer != NULL || peer->in.arrival != NULL || peer == machine->heir ||
           peer == machine->sampler;
}

static void forget_peers(struct rf_machine *machine)
{
    struct rf_counterpart *next = RF_LIST_FIRST(&machine->peers, struct rf_counterpart, link);
    while (next != NULL) {
        struct rf_counterpart *peer = next;
        next = RF_LIST_NEXT(peer, struct rf_counterpart, link);
        if (rf_counterpart_is_running(peer)) {
            peer->seen_ns = machine->now_ns;
        }
        if (machine->now_ns > peer->seen_ns + PEER_LIFETIME_LIMITS * machine->options.limit_ns &&
            !is_in_use(machine, peer)) {
            rf_machine_free_peer(machine, peer);
        }
    }
}

/* Ends the messages in both directions. */
static void abandon(struct rf_machine *machine)
{
    while (machine->arrivals.first != NULL) {
        rf_machine_cancel(machine, RF_LIST_FIRST(&machine->arrivals, struct rf_arrival, link));
    }
    rf_machine_end_round(machine);
    RF_PEERS_EACH(peer, machine) {
        if (peer->out.transfer.is_open) {
            rf_machine_give_up_transfer(machine, peer);
        }
        rf_machine_abort(machine, &peer->out.offer);
        rf_machine_abort(machine, &peer->out.message);
        rf_machine_abort(machine, &peer->in.answer);
        free(peer->out.retries.items);
        peer->out = (struct rf_outbound){.answered = machine->number};
        peer->in.expected = NULL;
        peer->in.needed_until_ns = 0;
        rf_inbound_forget_offer(&peer->in);
    }
}

/* ---- the watch, and steps ---- */

/* Handles a ring in which the positions stand for other keys. */
static void change_placement(struct rf_machine *machine, enum rf_placement placement)
{
    abandon(machine);
    machine->placement = placement;
    machine->missing.count = machine->given.count = 0;
    const struct rf_set *all = rf_set_all(&machine->heap);
    if (rf_set_covers(machine->held, all)) {
        rf_machine_keep(machine, rf_label_all(all, rf_machine_new_label(machine)));
        rf_machine_clear(machine, (struct rf_cleanup){.keys.ranges = all, .only_waits = true});
        return;
    }
    if (machine->has_ring || machine->kept != NULL) {
        rf_machine_lose(machine, machine->kept, RF_KEYS_LOST_TO_PLACEMENT, NULL);
        rf_machine_drop(machine, all);
        /* Members that have not seen the change yet still acknowledge writes. */
        rf_machine_add_missing(machine, machine->owned, RF_RESET_PLACEMENT, machine->window_ns);
    }
}

void rf_machine_observe(struct rf_machine *machine, uint64_t now_ns,
                        const struct rf_group_view *view)
{
    advance(machine, now_ns);
    const struct rf_group_view old = machine->view;
    machine->view = *view;
    if (machine->has_left) {
        return;
    }
    update_peers(machine);
    if (view->ring == old.ring) {
        return;
    }
    machine->owned = rf_ownership_keys_of(view->ring, &machine->options.self, &machine->heap);
    if (view->ring == NULL) {
        machine->empty_since_ns = now_ns;
        return;
    }
    if (view->ring->placement != machine->placement) {
        change_placement(machine, view->ring->placement);
    } else {
        rf_machine_find_orphans(machine, &old);
    }
    machine->has_ring = true;
}

static void apply_rules(struct rf_machine *machine)
{
    if (machine->now_ns >= machine->uses_noted_ns + machine->interval_ns) {
        rf_machine_note_uses(machine); /* it may rebuild many labels */
    }
    rf_machine_join(machine);
    rf_machine_expire(machine);
    rf_machine_start_cleanups(machine); /* before giving, because one may end at once */
    rf_machine_give(machine);
    rf_machine_take_missing(machine);
    rf_machine_send_offers(machine);
    rf_machine_send_answers(machine);
    rf_machine_start_cleanups(machine);
    rf_machine_delay(machine);
    rf_machine_diagnose(machine);
    forget_peers(machine);
}

uint64_t rf_machine_step(struct rf_machine *machine, uint64_t now_ns)
{
    advance(machine, now_ns);
    machine->wake_ns = now_ns + machine->interval_ns / 2;
    if (!machine->has_left) {
        apply_rules(machine);
    }
    rf_machine_sweep(machine);
    return machine->wake_ns;
}

bool rf_machine_leave(struct rf_machine *machine)
{
    abandon(machine);
    /* A stale view may lack members that have joined since. */
    const bool has_ended =
        rf_machine_is_last(machine) && (machine->view.is_current || machine->view.ring == NULL);
    if (!has_ended) {
        rf_machine_lose(machine, machine->kept, RF_KEYS_LOST_BY_LEAVING, NULL);
    } else if (machine->kept != NULL && !machine->options.is_stateless) {
        machine->host->log(machine->context, RF_KEYS_GROUP_ENDED, NULL, machine->kept);
    }
    rf_machine_forget(machine, machine->kept);
    machine->has_left = true;
    rf_machine_admit(machine);
    rf_machine_delay(machine);
    return machine->loss != RF_KEYS_NO_EVENT;
}

/* ---- messages ---- */

/* It ignores a message that has been aborted. */
static void take_reply(struct rf_machine *machine, struct rf_counterpart *peer,
                       const struct rf_outgoing *message, enum rf_reply reply)
{
    if (message == peer->in.answer) {
        peer->in.answer = NULL;
    } else if (message == peer->out.offer) {
        peer->out.offer = NULL;
        rf_machine_offer_replied(machine, peer, reply);
    } else if (message == peer->out.message) {
        peer->out.message = NULL;
        rf_machine_entries_replied(machine, peer, reply);
    }
}

void rf_machine_replied(struct rf_machine *machine, uint64_t now_ns, struct rf_outgoing *message,
                        enum rf_reply reply)
{
    advance(machine, now_ns);
    struct rf_counterpart *peer = rf_machine_find_peer(machine, &message->ticket.receiver);
    if (peer != NULL) {
        take_reply(machine, peer, message, reply);
    }
    rf_list_remove(&machine->messages, &message->link);
    free(message);
}

enum rf_reply rf_machine_begin(struct rf_machine *machine, uint64_t now_ns,
                               const struct rf_ticket *ticket, struct rf_arrival **ret_arrival)
{
    advance(machine, now_ns);
    *ret_arrival = NULL;
    if (strcmp(ticket->group, machine->options.group) != 0 ||
        rf_process_equal(&ticket->sender, &machine->options.self)) {
        return RF_REPLY_INVALID;
    }
    if (!rf_process_equal(&ticket->receiver, &machine->options.self) || machine->has_left) {
        return RF_REPLY_GONE;
    }
    if (ticket->keys.placement != machine->placement) {
        return RF_REPLY_RETRY;
    }
    struct rf_counterpart *peer = rf_machine_peer(machine, &ticket->sender);
    peer->member.version = RF_HANDOVER_V2;
    peer->seen_ns = now_ns;
    peer->is_leaving |= ticket->is_leaving;
    machine->clock = MAX(machine->clock, ticket->time);
    const struct rf_ticket own = rf_ticket_copy(&machine->heap, ticket);
    switch (ticket->kind) {
    case RF_MESSAGE_OFFER:
        return rf_machine_take_offer(machine, peer, &own);
    case RF_MESSAGE_ANSWER:
        return rf_machine_take_answer(machine, peer, &own);
    default:
        return rf_machine_begin_entries(machine, peer, &own, ret_arrival);
    }
}

enum rf_reply rf_machine_end(struct rf_machine *machine, uint64_t now_ns,
                             struct rf_arrival *arrival, bool has_end_mark)
{
    advance(machine, now_ns);
    const enum rf_reply reply = rf_machine_end_entries(machine, arrival, has_end_mark);
    rf_list_remove(&machine->finished, &arrival->link);
    free(arrival);
    return reply;
}
