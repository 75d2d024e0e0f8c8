/* SPDX-License-Identifier: MIT
 *
 * receive.c - receives transfers and samples. The host takes each through these calls:
 *
 *   begin --> wait for is_ready --> for each entry: wants and installed, or skip --> end
 *
 * The keys of a transfer become stored only in the end, and only if the message has its end mark.
 */
#include "client/c/member/exclusive/rules/private.h"

/* ---- entries ---- */

bool rf_arrival_is_ready(const struct rf_arrival *arrival)
{
    return arrival->is_canceled || arrival->cleanup == nullptr;
}

bool rf_arrival_wants(const struct rf_arrival *arrival, uint64_t position)
{
    if (arrival->is_canceled || arrival->failed_positions_count > RF_FAILED_KEYS_MAX) {
        return false;
    }
    return !rf_set_contains(arrival->failed_positions, position) &&
           rf_set_contains(arrival->wanted_keys, position);
}

static void leave_out(struct rf_machine *machine, struct rf_arrival *arrival, uint64_t position)
{
    arrival->failed_positions =
        rf_set_union(arrival->failed_positions, rf_set_of(&machine->heap, &position, 1));
    arrival->failed_positions_count++;
}

void rf_machine_installed(struct rf_machine *machine, uint64_t now_ns, struct rf_arrival *arrival,
                          uint64_t position, bool is_stored)
{
    arrival->last_progress_at_ns = now_ns;
    if (is_stored) {
        arrival->has_installed_entries = true;
    } else if (!arrival->is_canceled) {
        arrival->has_install_error = true;
        leave_out(machine, arrival, position);
    }
}

void rf_machine_skip(struct rf_machine *machine, struct rf_arrival *arrival, uint64_t position)
{
    if (arrival->kind == RF_MESSAGE_TRANSFER && rf_arrival_wants(arrival, position)) {
        leave_out(machine, arrival, position);
    }
}

void rf_arrival_reading(struct rf_arrival *arrival, uint64_t now_ns, bool is_reading)
{
    arrival->last_progress_at_ns = now_ns;
    arrival->is_reading = is_reading;
}

/* ---- the beginning ---- */

/* Drops what the member has for the wanted keys, to make room for their entries. */
static struct rf_arrival *add_arrival(struct rf_machine *machine, struct rf_handover_peer *peer,
                                      const struct rf_handover_envelope *envelope,
                                      const struct rf_set *keys)
{
    rf_machine_remove_from_samples(machine, keys);
    struct rf_cleanup *cleanup = rf_machine_drop(machine, keys);
    struct rf_arrival *arrival = rf_calloc_waiting(sizeof(*arrival));
    *arrival = (struct rf_arrival){
        .kind = envelope->kind,
        .sender = peer,
        .number = envelope->number,
        .wanted_keys = keys,
        .cleanup = cleanup,
        .last_progress_at_ns = machine->now_ns,
    };
    rf_list_append(&machine->arrivals, &arrival->link);
    peer->in.arrival = arrival;
    peer->in.fenced_through = envelope->number;
    return arrival;
}

struct comparison {
    const struct rf_set *superseded;  /* These arriving keys lose against the member's own. */
    const struct rf_set *conflicting; /* The winner of these keys may lack writes. */
};

static struct comparison compare_labels(struct rf_machine *machine, const struct rf_labels *labels)
{
    struct rf_set_builder superseded = {};
    struct rf_set_builder conflicting = {};
    for (struct rf_overlap overlap = {};
         rf_labels_next_overlap(machine->labels, labels, &overlap);) {
        const struct rf_label arriving = overlap.other;
        bool has_all_writes = rf_label_includes(arriving, overlap.own);
        if (!rf_label_supersedes(arriving, overlap.own)) {
            rf_set_add(&superseded, overlap.range);
            has_all_writes = rf_label_includes(overlap.own, arriving);
        }
        if (!has_all_writes) {
            rf_set_add(&conflicting, overlap.range);
        }
    }
    return (struct comparison){rf_set_finish(&superseded, &machine->heap),
                               rf_set_finish(&conflicting, &machine->heap)};
}

static struct rf_arrival *begin_transfer(struct rf_machine *machine, struct rf_handover_peer *peer,
                                         const struct rf_handover_envelope *envelope)
{
    rf_machine_cancel_arrival(machine, peer->in.arrival);

    /* This member may have some of the keys too. Their labels can be compared only while no request
     * changes them, so they are stopped. Those that are still busy stay stopped until the sender
     * tries them again. */
    const struct rf_set *keys = envelope->keys.ranges;
    peer->in.stopped_keys =
        rf_set_union(peer->in.stopped_keys, rf_set_intersect(keys, machine->authoritative));
    rf_machine_update_served_keys(machine);
    const struct rf_set *unavailable =
        rf_set_union(rf_machine_sending_keys(machine), rf_machine_arriving_keys(machine));
    unavailable = rf_set_union(unavailable, rf_machine_busy_keys(machine, keys));
    rf_machine_apply_uses(machine);
    const struct rf_labels *labels = rf_labels_without(envelope->labels, unavailable);
    keys = rf_labels_keys(labels);
    peer->in.stopped_keys = rf_set_minus(peer->in.stopped_keys, keys);

    const struct comparison result = compare_labels(machine, labels);
    struct rf_arrival *arrival =
        add_arrival(machine, peer, envelope, rf_set_minus(keys, result.superseded));
    arrival->labels = labels;
    arrival->superseded_keys = result.superseded;
    arrival->conflicting_keys = result.conflicting;
    return arrival;
}

static struct rf_arrival *begin_sample(struct rf_machine *machine, struct rf_handover_peer *peer,
                                       const struct rf_handover_envelope *envelope)
{
    rf_machine_cancel_arrival(machine, peer->in.arrival);
    if (peer == machine->sample_source) {
        machine->has_sample_begun = true;
    }
    const struct rf_set *keys = rf_set_minus(envelope->keys.ranges, machine->stored);
    keys = rf_set_minus(keys, rf_machine_arriving_keys(machine));
    return add_arrival(machine, peer, envelope,
                       rf_set_minus(keys, rf_machine_busy_keys(machine, keys)));
}

static bool may_begin_entries(const struct rf_machine *machine, const struct rf_handover_peer *peer,
                              const struct rf_handover_envelope *envelope)
{
    const bool is_fresh =
        envelope->echoed_nonce == peer->own_nonce && envelope->number > peer->in.fenced_through;
    if (!is_fresh) {
        return false;
    }
    if (envelope->kind == RF_MESSAGE_TRANSFER) {
        return peer->in.expected_keys != nullptr && machine->now_ns >= machine->receive_again_at_ns;
    }
    return machine->is_on_trial;
}

enum rf_reply rf_machine_begin_entries(struct rf_machine *machine, struct rf_handover_peer *peer,
                                       const struct rf_handover_envelope *envelope,
                                       struct rf_arrival **ret_arrival)
{
    if (!may_begin_entries(machine, peer, envelope)) {
        return RF_REPLY_GONE;
    }
    if (envelope->kind == RF_MESSAGE_TRANSFER) {
        *ret_arrival = begin_transfer(machine, peer, envelope);
    } else {
        *ret_arrival = begin_sample(machine, peer, envelope);
    }
    return RF_REPLY_OK;
}

/* ---- the end ---- */

/* Removes an arrival, drops the entries of the keys that are not taken, and records the outcome. */
static void finish_arrival(struct rf_machine *machine, struct rf_arrival *arrival,
                           const struct rf_set *taken)
{
    rf_list_remove(&machine->arrivals, &arrival->link);
    /* A superseded key that is not taken has lost nothing yet, and its message may be outdated. */
    const struct rf_set *unchanged = rf_set_minus(arrival->superseded_keys, taken);
    rf_machine_report_conflict(machine, rf_set_minus(arrival->conflicting_keys, unchanged));
    rf_machine_drop(machine, rf_set_minus(arrival->wanted_keys, taken));
    rf_list_append(&machine->finished_arrivals, &arrival->link);
    struct rf_inbound *in = &arrival->sender->in;
    in->arrival = nullptr;
    if (arrival->kind == RF_MESSAGE_TRANSFER) {
        in->last_outcome.transfer_number = arrival->number;
        in->last_outcome.taken_keys = taken;
        in->expected_keys = rf_set_minus(in->expected_keys, taken);
    }
}

void rf_machine_cancel_arrival(struct rf_machine *machine, struct rf_arrival *arrival)
{
    if (arrival != nullptr) {
        arrival->is_canceled = true;
        finish_arrival(machine, arrival, nullptr);
    }
}

/* The application gets more time than the network. In both cases the sender gets its keys back. */
static bool has_stalled(struct rf_machine *machine, const struct rf_arrival *arrival)
{
    const uint64_t timeout_ns = machine->timeout_ns;
    if (arrival->is_reading) {
        return rf_machine_is_due(machine, arrival->last_progress_at_ns + timeout_ns);
    }
    return rf_machine_is_due(machine,
                             arrival->last_progress_at_ns + RF_GIVE_UP_TIMEOUTS * timeout_ns);
}

static bool is_transfer(struct rf_machine *, const struct rf_arrival *arrival)
{
    return arrival->kind == RF_MESSAGE_TRANSFER;
}

static void cancel_arrivals(struct rf_machine *machine,
                            bool (*matches)(struct rf_machine *, const struct rf_arrival *))
{
    struct rf_arrival *next = RF_LIST_FIRST(&machine->arrivals, struct rf_arrival, link);
    while (next != nullptr) {
        struct rf_arrival *arrival = next;
        next = RF_LIST_NEXT(arrival, struct rf_arrival, link);
        if (matches(machine, arrival)) {
            rf_machine_cancel_arrival(machine, arrival);
        }
    }
}

void rf_machine_cancel_arriving_transfers(struct rf_machine *machine)
{
    cancel_arrivals(machine, is_transfer);
}

void rf_machine_cancel_stalled_arrivals(struct rf_machine *machine)
{
    cancel_arrivals(machine, has_stalled);
}

/* Takes the keys of a complete transfer, and serves them before the sender learns of that. */
static void commit_transfer(struct rf_machine *machine, struct rf_arrival *arrival)
{
    /* A member that has not joined may be a broken deployment, so it takes all keys or none. */
    const bool may_be_broken = arrival->has_install_error && !machine->has_joined;
    if (may_be_broken || arrival->failed_positions_count > RF_FAILED_KEYS_MAX) {
        finish_arrival(machine, arrival, nullptr);
        return;
    }
    struct rf_handover_peer *peer = arrival->sender;
    const struct rf_set *installed = rf_set_minus(arrival->wanted_keys, arrival->failed_positions);
    rf_machine_store(machine, rf_labels_within(arrival->labels, installed));
    if (rf_handover_peer_has_departed(peer)) {
        /* The sender's lease has ended, so a third member may have reset these keys. */
        rf_machine_note_absence(machine);
    }

    /* Superseded keys count as taken, so that the sender drops them. But if the winning entries
     * have moved on meanwhile, this member cannot report their conflict, and so the losing ones
     * stay with the sender. */
    const struct rf_set *still_here =
        rf_set_minus(machine->stored, rf_machine_sending_keys(machine));
    const struct rf_set *unreportable = rf_set_minus(arrival->conflicting_keys, still_here);
    const struct rf_set *taken =
        rf_set_union(installed, rf_set_minus(arrival->superseded_keys, unreportable));
    finish_arrival(machine, arrival, taken);
    if (taken != nullptr) {
        machine->has_joined = true;
        machine->stats.received++;
        machine->host->log(machine->context, RF_KEYS_RECEIVED, &peer->member, taken);
    }
    rf_machine_update_served_keys(machine);
}

enum rf_reply rf_machine_end_entries(struct rf_machine *machine, struct rf_arrival *arrival,
                                     bool has_end_mark)
{
    if (arrival->is_canceled) {
        return RF_REPLY_RETRY;
    }
    if (arrival->has_install_error) {
        rf_machine_report_install_error(machine, arrival);
    }
    const bool is_failed_sample = arrival->kind == RF_MESSAGE_SAMPLE && arrival->has_install_error;
    if (!has_end_mark || is_failed_sample) {
        rf_machine_cancel_arrival(machine, arrival);
        return RF_REPLY_RETRY;
    }
    if (arrival->kind == RF_MESSAGE_TRANSFER) {
        commit_transfer(machine, arrival);
        return RF_REPLY_OK;
    }
    finish_arrival(machine, arrival, nullptr);
    rf_machine_handle_sample(machine, arrival->sender, arrival->has_installed_entries);
    return RF_REPLY_OK;
}
