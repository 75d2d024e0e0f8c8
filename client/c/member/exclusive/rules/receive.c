/* SPDX-License-Identifier: MIT
 *
 * receive.c - takes the messages that have entries.
 */
#include "client/c/member/exclusive/rules/private.h"

/* ---- entries ---- */

bool rf_arrival_is_ready(const struct rf_arrival *arrival)
{
    return arrival->is_canceled || arrival->cleanup == NULL;
}

bool rf_arrival_wants(const struct rf_arrival *arrival, uint64_t position)
{
    return !arrival->is_canceled && arrival->failed_count <= RF_FAILED_KEYS_MAX &&
           !rf_set_contains(arrival->failed, position) && rf_set_contains(arrival->keys, position);
}

static void leave_out(struct rf_machine *machine, struct rf_arrival *arrival, uint64_t position)
{
    arrival->failed = rf_set_union(arrival->failed, rf_set_of(&machine->heap, &position, 1));
    arrival->failed_count++;
}

void rf_machine_installed(struct rf_machine *machine, uint64_t now_ns, struct rf_arrival *arrival,
                          uint64_t position, bool is_stored)
{
    arrival->progress_ns = now_ns;
    if (is_stored) {
        arrival->has_entries = true;
    } else if (!arrival->is_canceled) {
        arrival->has_install_error = true;
        leave_out(machine, arrival, position);
    }
}

void rf_machine_skip(struct rf_machine *machine, struct rf_arrival *arrival, uint64_t position)
{
    if (arrival->kind != RF_MESSAGE_SAMPLE && rf_arrival_wants(arrival, position)) {
        leave_out(machine, arrival, position);
    }
}

void rf_arrival_reading(struct rf_arrival *arrival, uint64_t now_ns, bool is_reading)
{
    arrival->progress_ns = now_ns;
    arrival->is_reading = is_reading;
}

/* ---- the beginning ---- */

static struct rf_arrival *arrive(struct rf_machine *machine, struct rf_counterpart *peer,
                                 const struct rf_ticket *ticket, const struct rf_set *keys)
{
    rf_machine_forget(machine, keys);
    rf_machine_take_from_samples(machine, keys);
    const struct rf_cleanup cleanup = {.keys.ranges = keys};
    struct rf_arrival *arrival = rf_calloc_waiting(sizeof(*arrival));
    *arrival = (struct rf_arrival){
        .kind = ticket->kind,
        .sender = peer,
        .number = ticket->number,
        .keys = keys,
        .cleanup = rf_machine_clear(machine, cleanup),
        .progress_ns = machine->now_ns,
    };
    rf_list_append(&machine->arrivals, &arrival->link);
    peer->in.arrival = arrival;
    peer->in.begun = ticket->number;
    return arrival;
}

struct comparison {
    const struct rf_set *beaten;    /* the arriving keys that lose against the member's own */
    const struct rf_set *conflicts; /* those whose winner may lack writes */
};

static struct comparison compare(struct rf_machine *machine, const struct rf_labels *labels)
{
    struct rf_set_builder beaten = {0};
    struct rf_set_builder conflicts = {0};
    for (struct rf_overlap both = {0}; rf_labels_next_overlap(machine->labels, labels, &both);) {
        struct rf_label winner = both.other;
        struct rf_label loser = both.own;
        if (!rf_label_beats(both.other, both.own)) {
            winner = both.own;
            loser = both.other;
            rf_set_add(&beaten, both.range);
        }
        if (!rf_label_is_part_of(loser, winner)) {
            rf_set_add(&conflicts, both.range);
        }
    }
    return (struct comparison){rf_set_finish(&beaten, &machine->heap),
                               rf_set_finish(&conflicts, &machine->heap)};
}

static struct rf_arrival *begin_transfer(struct rf_machine *machine, struct rf_counterpart *peer,
                                         const struct rf_ticket *ticket)
{
    rf_machine_cancel(machine, peer->in.arrival);

    /* The member's own labels can be compared only while no request changes them. */
    const struct rf_set *keys = ticket->keys.ranges;
    peer->in.stopped = rf_set_union(peer->in.stopped, rf_set_intersect(keys, machine->held));
    rf_machine_admit(machine);
    const struct rf_set *unavailable =
        rf_set_union(rf_machine_sending(machine), rf_machine_arriving(machine));
    unavailable = rf_set_union(unavailable, rf_machine_busy_keys(machine, keys));
    rf_machine_note_uses(machine);
    const struct rf_labels *labels = rf_labels_without(ticket->labels, unavailable);
    keys = rf_labels_keys(labels);
    peer->in.stopped = rf_set_minus(peer->in.stopped, keys);

    const struct comparison result = compare(machine, labels);
    struct rf_arrival *arrival = arrive(machine, peer, ticket, rf_set_minus(keys, result.beaten));
    arrival->labels = labels;
    arrival->beaten = result.beaten;
    arrival->conflicts = result.conflicts;
    return arrival;
}

static struct rf_arrival *begin_sample(struct rf_machine *machine, struct rf_counterpart *peer,
                                       const struct rf_ticket *ticket)
{
    rf_machine_cancel(machine, peer->in.arrival);
    if (peer == machine->sampler) {
        machine->has_sample = true;
    }
    const struct rf_set *keys = rf_set_minus(ticket->keys.ranges, machine->kept);
    keys = rf_set_minus(keys, rf_machine_arriving(machine));
    return arrive(machine, peer, ticket, rf_set_minus(keys, rf_machine_busy_keys(machine, keys)));
}

static bool may_begin(const struct rf_machine *machine, const struct rf_counterpart *peer,
                      const struct rf_ticket *ticket)
{
    /* A member of regfast 0.3 trusts the reply "ok" to a first copy, and then sends only the
     * entries that have changed. */
    if (ticket->kind == RF_MESSAGE_COPY || ticket->copy != 0) {
        return false;
    }
    if (ticket->echo != peer->own_nonce || ticket->number <= peer->in.begun) {
        return false;
    }
    if (ticket->kind == RF_MESSAGE_TRANSFER) {
        return peer->in.expected != NULL && machine->now_ns >= machine->receive_ns;
    }
    return machine->is_on_trial;
}

enum rf_reply rf_machine_begin_entries(struct rf_machine *machine, struct rf_counterpart *peer,
                                       const struct rf_ticket *ticket,
                                       struct rf_arrival **ret_arrival)
{
    if (!may_begin(machine, peer, ticket)) {
        return RF_REPLY_GONE;
    }
    *ret_arrival = ticket->kind == RF_MESSAGE_TRANSFER ? begin_transfer(machine, peer, ticket)
                                                       : begin_sample(machine, peer, ticket);
    return RF_REPLY_OK;
}

/* ---- the end ---- */

/* Removes an arrival, and drops the entries of the keys that are not taken. */
static void finish(struct rf_machine *machine, struct rf_arrival *arrival,
                   const struct rf_set *taken)
{
    rf_list_remove(&machine->arrivals, &arrival->link);
    /* Beaten entries are lost only if they are taken. Otherwise the ticket may be long outdated. */
    rf_machine_report_conflict(
        machine, rf_set_minus(arrival->conflicts, rf_set_minus(arrival->beaten, taken)));
    rf_machine_drop(machine, rf_set_minus(arrival->keys, taken));
    rf_list_append(&machine->finished, &arrival->link);
    struct rf_inbound *in = &arrival->sender->in;
    in->arrival = NULL;
    if (arrival->kind == RF_MESSAGE_TRANSFER) {
        in->ended = arrival->number;
        in->taken = taken;
        in->expected = rf_set_minus(in->expected, taken);
    }
}

void rf_machine_cancel(struct rf_machine *machine, struct rf_arrival *arrival)
{
    if (arrival != NULL) {
        arrival->is_canceled = true;
        finish(machine, arrival, NULL);
    }
}

static bool has_expired(struct rf_machine *machine, const struct rf_arrival *arrival)
{
    const uint64_t limit_ns = machine->options.limit_ns;
    if (arrival->is_reading) {
        return rf_machine_is_due(machine, arrival->progress_ns + limit_ns);
    }
    /* The sender gets its keys back from an application that hangs. */
    return rf_machine_is_due(machine, arrival->progress_ns + RF_GIVE_UP_LIMITS * limit_ns);
}

void rf_machine_cancel_expired(struct rf_machine *machine)
{
    struct rf_arrival *next = RF_LIST_FIRST(&machine->arrivals, struct rf_arrival, link);
    while (next != NULL) {
        struct rf_arrival *arrival = next;
        next = RF_LIST_NEXT(arrival, struct rf_arrival, link);
        if (has_expired(machine, arrival)) {
            rf_machine_cancel(machine, arrival);
        }
    }
}

static void take(struct rf_machine *machine, struct rf_arrival *arrival)
{
    if (arrival->failed_count > RF_FAILED_KEYS_MAX ||
        (arrival->has_install_error && !machine->has_joined)) {
        finish(machine, arrival, NULL);
        return;
    }
    struct rf_counterpart *peer = arrival->sender;
    const struct rf_set *installed = rf_set_minus(arrival->keys, arrival->failed);
    rf_machine_keep(machine, rf_labels_within(arrival->labels, installed));
    /* A conflict cannot be reported for keys that have moved on, so those stay with the sender. */
    const struct rf_set *moved =
        rf_set_minus(arrival->conflicts, rf_set_minus(machine->kept, rf_machine_sending(machine)));
    finish(machine, arrival, rf_set_union(installed, rf_set_minus(arrival->beaten, moved)));
    if (peer->in.taken != NULL) {
        machine->has_joined = true;
        machine->stats.received++;
        machine->host->log(machine->context, RF_KEYS_RECEIVED, &peer->member, peer->in.taken);
    }
    rf_machine_admit(machine);
}

enum rf_reply rf_machine_end_entries(struct rf_machine *machine, struct rf_arrival *arrival,
                                     bool has_end_mark)
{
    if (arrival->is_canceled) {
        return RF_REPLY_RETRY;
    }
    rf_machine_note_installation(machine, arrival);
    struct rf_counterpart *peer = arrival->sender;
    const bool is_divisible = arrival->kind == RF_MESSAGE_TRANSFER;
    if (!has_end_mark || (arrival->failed != NULL && !is_divisible)) {
        rf_machine_cancel(machine, arrival);
        return RF_REPLY_RETRY;
    }
    if (arrival->kind == RF_MESSAGE_TRANSFER) {
        take(machine, arrival);
    } else {
        rf_machine_take_sample(machine, peer, arrival->has_entries);
        finish(machine, arrival, NULL);
    }
    return RF_REPLY_OK;
}
