/* SPDX-License-Identifier: MIT
 *
 * copy.c - sends first copies and samples, whose keys are still served.
 */
#include "client/c/member/exclusive/rules/private.h"

bool rf_sent_copy_has(const struct rf_sent_copy *copy, const struct rf_set *keys)
{
    return copy->is_installed && rf_set_covers(copy->keys, keys);
}

bool rf_outbound_needs_copy(const struct rf_outbound *out)
{
    return out->keys == NULL && !rf_set_covers(out->copy.keys, out->to_copy);
}

/* The held keys whose entries only requests can change. */
static const struct rf_set *intact(const struct rf_machine *machine)
{
    return rf_set_minus(rf_set_minus(machine->held, rf_machine_sending(machine)),
                        rf_machine_clearing(machine));
}

static void expire_copy(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_outbound *out = &peer->out;
    out->wants_sample &= machine->now_ns < peer->in.offered_ns + machine->window_ns;
    if (machine->view.next != NULL) {
        out->copy.expiry_ns = machine->now_ns + RF_COPY_LIFETIME_LIMITS * machine->options.limit_ns;
    } else {
        peer->in.has_copy_failed = false;
    }
    if (machine->now_ns >= out->copy.expiry_ns) {
        out->copy = (struct rf_sent_copy){0};
    }
    if (out->message != NULL && !out->transfer.is_open && out->keys != NULL) {
        /* The receiver may have changed the ring because it has the copy, and its reply may be on
         * the way. */
        out->message->deadline_ns =
            MIN(out->message->deadline_ns, machine->now_ns + machine->options.limit_ns / 100);
        (void)rf_machine_is_due(machine, out->message->deadline_ns);
    }
}

void rf_machine_assign_copies(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        peer->out.to_copy = NULL;
        expire_copy(machine, peer);
    }
    if (machine->view.next == NULL) {
        return;
    }
    const struct rf_portion *part =
        rf_ownership_split(machine->view.next, rf_set_intersect(intact(machine), machine->owned));
    for (; part->owner != NULL; part++) {
        struct rf_counterpart *peer = rf_machine_find_peer(machine, &part->owner->name);
        if (peer != NULL && peer->member.version == RF_HANDOVER_V2) {
            peer->out.to_copy = part->keys;
        }
    }
}

void rf_machine_start_copy(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_outbound *out = &peer->out;
    if (!rf_machine_is_due(machine, out->resume_ns)) {
        return;
    }
    if (out->wants_sample) {
        out->wants_sample = false;
        struct rf_ticket ticket = {
            .kind = RF_MESSAGE_SAMPLE, .number = ++machine->number, .keys.ranges = intact(machine)};
        rf_machine_send_entries(machine, peer, &ticket);
    } else if (rf_outbound_needs_copy(out)) {
        if (!machine->is_noting) {
            machine->is_noting = true;
            machine->host->note(machine->context);
        }
        struct rf_ticket ticket = {
            .kind = RF_MESSAGE_COPY, .number = ++machine->number, .keys.ranges = out->to_copy};
        out->copy.number = ticket.number;
        out->copy.keys = out->to_copy;
        out->copy.is_installed = false;
        rf_machine_send_entries(machine, peer, &ticket);
    }
}

/* It may trust the reply, because the receiver checks its copy when a transfer names it. */
void rf_machine_copy_replied(struct rf_machine *machine, struct rf_counterpart *peer,
                             enum rf_message_kind kind, enum rf_reply reply)
{
    if (reply == RF_REPLY_OK) {
        peer->out.failures = 0;
    } else {
        rf_machine_resume_later(machine, peer);
    }
    if (kind == RF_MESSAGE_SAMPLE) {
        peer->out.wants_sample = false;
    } else if (reply == RF_REPLY_OK) {
        peer->out.copy.is_installed = true;
    } else {
        peer->out.copy = (struct rf_sent_copy){0};
    }
}

static bool lacks_copy(const struct rf_counterpart *peer)
{
    return peer->out.to_copy != NULL && !rf_sent_copy_has(&peer->out.copy, peer->out.to_copy);
}

bool rf_machine_has_copies(struct rf_machine *machine)
{
    if (rf_machine_has_peer(machine, lacks_copy)) {
        return false;
    }
    const struct rf_set *lacking =
        rf_ownership_keys_of(machine->view.next, &machine->options.self, &machine->heap);
    lacking = rf_set_minus(rf_set_minus(lacking, machine->owned), machine->kept);
    RF_LIST_EACH(arrival, &machine->arrivals, struct rf_arrival, link) {
        if (arrival->is_complete) {
            lacking = rf_set_minus(lacking, arrival->keys);
        }
    }
    const struct rf_portion *part = rf_ownership_split(machine->view.ring, lacking);
    for (; part->owner != NULL; part++) {
        if (part->owner->version == RF_HANDOVER_V2) {
            return false;
        }
    }
    return true;
}

/* Repetitions do not count, because they may never end. */
static bool is_copying(const struct rf_counterpart *peer)
{
    const struct rf_outbound *out = &peer->out;
    const struct rf_inbound *in = &peer->in;
    return (out->message != NULL && out->message->ticket.kind == RF_MESSAGE_COPY &&
            out->failures == 0) ||
           (in->arrival != NULL && in->arrival->kind == RF_MESSAGE_COPY && !in->has_copy_failed);
}

bool rf_machine_is_copying(const struct rf_machine *machine)
{
    return rf_machine_has_peer(machine, is_copying);
}
