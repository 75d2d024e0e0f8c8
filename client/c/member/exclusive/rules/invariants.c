/* SPDX-License-Identifier: MIT
 *
 * invariants.c - states what is true after each step.
 */
#include "client/c/member/exclusive/rules/private.h"

static const char *check_keys(const struct rf_machine *machine)
{
    const struct rf_set *served = machine->served.ranges;
    const struct rf_set *sending = rf_machine_sending_keys(machine);
    if (!rf_set_covers(machine->stored, machine->authoritative)) {
        return "an authoritative key is not stored";
    }
    if (!rf_set_covers(machine->authoritative, served)) {
        return "a served key is not authoritative";
    }
    if (rf_set_overlaps(served, sending)) {
        return "a key is served while it is in a transfer";
    }
    if (rf_set_overlaps(served, rf_machine_clearing_keys(machine))) {
        return "a key is served while it is in a cleanup";
    }
    if (!rf_set_covers(machine->stored, sending)) {
        return "a key was dropped before its transfer had an outcome";
    }
    if (rf_set_overlaps(machine->stored, rf_machine_arriving_keys(machine))) {
        return "entries are installed for a stored key";
    }
    if (rf_set_overlaps(machine->authoritative, machine->unclaimed_keys)) {
        return "an authoritative key is about to be reset";
    }
    return nullptr;
}

const char *rf_machine_check_invariants(const struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        if (peer->out.is_draining && rf_outbound_phase(&peer->out) != RF_OUT_DRAINING_REQUESTS) {
            return "a batch is stopped before the previous one has ended";
        }
    }
    const struct rf_timed_keys_list *sent = &machine->recently_sent;
    const bool has_old_sent_keys =
        sent->count > 0 && machine->now_ns > sent->items[0].since_ns + machine->timeout_ns;
    if (has_old_sent_keys && !machine->has_left) {
        return "sent keys are remembered for too long";
    }
    return check_keys(machine);
}
