/* SPDX-License-Identifier: MIT
 *
 * leave.c - decides when a member may leave. If the owners do not take its keys, it gives them all
 * to a fallback receiver, which passes them on later.
 */
#include "client/c/member/exclusive/rules/private.h"

bool rf_machine_follow(struct rf_machine *machine, uint64_t now_ns, bool is_healthy,
                       bool is_leaving)
{
    if (is_healthy == machine->is_healthy && is_leaving == machine->is_leaving) {
        return false;
    }
    if (is_leaving && !machine->is_leaving) {
        machine->last_progress_at_ns = now_ns;
        RF_PEERS_EACH(peer, machine) {
            peer->out.next_offer_at_ns = 0;
        }
    }
    machine->is_healthy = is_healthy;
    machine->is_leaving = is_leaving;
    return true;
}

bool rf_machine_is_standby_for(const struct rf_machine *machine,
                               const struct rf_handover_peer *peer)
{
    const struct rf_group_view *view = &machine->view;
    const bool peer_may_be_last = strcmp(peer->member.name.id, machine->options.self.id) == 0 ||
                                  view->ring == nullptr || !view->is_current;
    if (!peer_may_be_last || !rf_handover_peer_is_running(peer) ||
        !rf_machine_is_elsewhere(machine, peer)) {
        return false;
    }
    return machine->has_joined &&
           rf_group_view_find(view, &machine->options.self)->state != RF_LISTED_RUNNING;
}

static bool may_be_alive(const struct rf_machine *machine, const struct rf_handover_peer *peer)
{
    const bool is_standby = peer->in.is_standby && peer->member.state != RF_LISTED_LEFT &&
                            machine->now_ns < peer->in.last_offer_at_ns + machine->timeout_ns;
    /* A registry that has restarted may not list the peer yet. */
    const bool has_vanished =
        peer->was_running &&
        rf_group_view_find_id(&machine->view, peer->member.name.id)->state == RF_UNLISTED;
    return rf_handover_peer_is_running(peer) || is_standby || has_vanished;
}

/* Returns whether a peer could store this member's keys. */
static bool is_fallback_candidate(const struct rf_machine *machine,
                                  const struct rf_handover_peer *peer)
{
    const bool can_take_keys = peer->member.version == RF_HANDOVER_V2 && !peer->is_leaving;
    return can_take_keys && may_be_alive(machine, peer);
}

/* Returns the candidate after another one, or the first for NULL. It returns NULL after the last.
 * Joiners come last, because they may be broken. */
static struct rf_handover_peer *next_fallback_candidate(const struct rf_machine *machine,
                                                        const struct rf_handover_peer *previous)
{
    bool is_next = previous == nullptr;
    for (int pass = 0; pass < 2; pass++) {
        const bool wants_joiners = pass == 1;
        RF_PEERS_EACH(peer, machine) {
            if (peer->member.is_joining != wants_joiners || !is_fallback_candidate(machine, peer)) {
                continue;
            }
            if (is_next) {
                return peer;
            }
            is_next = peer == previous;
        }
    }
    return nullptr;
}

/* Tries each candidate in turn, and then the owners again. */
void rf_machine_choose_fallback_receiver(struct rf_machine *machine)
{
    if (!machine->is_leaving) {
        return;
    }
    const bool has_ring = machine->view.ring != nullptr;
    const bool is_sending_to_owners = machine->fallback_receiver == nullptr && has_ring;
    if (is_sending_to_owners &&
        !rf_machine_is_due(machine, machine->last_progress_at_ns + machine->timeout_ns)) {
        return;
    }
    /* Among the choices, NULL stands for the owners. */
    struct rf_handover_peer *first = next_fallback_candidate(machine, nullptr);
    const struct rf_handover_peer *current = machine->fallback_receiver;
    const bool are_owners_a_choice = has_ring || first == nullptr;
    const bool is_still_a_choice =
        current != nullptr ? is_fallback_candidate(machine, current) : are_owners_a_choice;
    const uint64_t since_ns = MAX(machine->last_progress_at_ns, machine->fallback_chosen_at_ns);
    if (is_still_a_choice && !rf_machine_is_due(machine, since_ns + machine->silence_timeout_ns)) {
        return;
    }
    machine->fallback_receiver =
        is_still_a_choice ? next_fallback_candidate(machine, current) : first;
    if (machine->fallback_receiver == nullptr && !has_ring) {
        machine->fallback_receiver = first;
    }
    machine->fallback_chosen_at_ns = machine->now_ns;
    if (machine->fallback_receiver != nullptr) {
        machine->fallback_receiver->out.next_offer_at_ns = 0;
    }
}

/* A failure that a fallback receiver may avoid is ignored until one has been tried. */
void rf_machine_note_failed_transfer(struct rf_machine *machine, enum rf_cause cause)
{
    const bool may_fallback_help =
        cause != RF_CAUSE_PACK_FAILS && machine->fallback_chosen_at_ns == 0;
    if (!machine->is_leaving || may_fallback_help) {
        return;
    }
    if (machine->failing_since_ns == 0) {
        machine->failing_since_ns = machine->last_progress_at_ns;
    }
    machine->last_failure_at_ns = machine->now_ns;
}

/* The time of failures is bounded too, because the halving of failed batches keeps yielding ranges
 * without entries, which a peer takes. */
bool rf_machine_has_given_up(struct rf_machine *machine)
{
    const uint64_t limit_ns = RF_GIVE_UP_TIMEOUTS * machine->timeout_ns;
    const bool keeps_failing = machine->failing_since_ns != 0 &&
                               machine->last_failure_at_ns >= machine->failing_since_ns + limit_ns;
    return machine->is_leaving &&
           (keeps_failing || rf_machine_is_due(machine, machine->last_progress_at_ns + limit_ns));
}

static bool is_incompatible_member(const struct rf_handover_peer *peer)
{
    return peer->member.version == RF_HANDOVER_UNKNOWN && rf_handover_peer_is_running(peer);
}

bool rf_machine_is_last_member(const struct rf_machine *machine)
{
    /* Plain and incompatible members cannot take the keys, but the group goes on with them. */
    return next_fallback_candidate(machine, nullptr) == nullptr &&
           rf_machine_find_other_owner(machine, RF_NO_HANDOVER) == nullptr &&
           !rf_machine_has_peer(machine, is_incompatible_member);
}

/* Returns whether a standby may still make itself known. The list hides one behind each member with
 * its id, even if that member is leaving too. */
static bool awaits_standbys(const struct rf_machine *machine)
{
    return machine->is_leaving && rf_machine_has_peer(machine, rf_handover_peer_may_have_keys) &&
           machine->now_ns < machine->ring_empty_since_ns + machine->silence_timeout_ns;
}

static bool is_withdrawing(const struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        if (rf_machine_must_withdraw(machine, peer) && !rf_machine_is_silent(machine, peer)) {
            return true;
        }
    }
    return false;
}

bool rf_machine_can_leave(const struct rf_machine *machine)
{
    if (machine->has_left) {
        return true;
    }
    if (rf_machine_has_keys_in_transit(machine)) {
        return false;
    }
    if (machine->is_leaving && is_withdrawing(machine)) {
        return false;
    }
    const bool ends_group = machine->view.ring == nullptr && rf_machine_is_last_member(machine) &&
                            !awaits_standbys(machine);
    return machine->stored == nullptr || ends_group;
}
