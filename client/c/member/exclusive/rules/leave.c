/* SPDX-License-Identifier: MIT
 *
 * leave.c - finds a receiver for the keys of a member that leaves.
 */
#include "client/c/member/exclusive/rules/private.h"

bool rf_machine_follow(struct rf_machine *machine, uint64_t now_ns, bool is_healthy,
                       bool is_leaving)
{
    if (is_healthy == machine->is_healthy && is_leaving == machine->is_leaving) {
        return false;
    }
    if (is_leaving && !machine->is_leaving) {
        machine->taken_ns = now_ns;
        RF_PEERS_EACH(peer, machine) {
            peer->out.offer_ns = 0;
        }
    }
    machine->is_healthy = is_healthy;
    machine->is_leaving = is_leaving;
    return true;
}

bool rf_machine_stands_by(const struct rf_machine *machine, const struct rf_counterpart *peer)
{
    const struct rf_group_view *view = &machine->view;
    const bool may_be_last = strcmp(peer->member.name.id, machine->options.self.id) == 0 ||
                             view->ring == NULL || !view->is_current;
    return may_be_last && machine->has_joined && rf_counterpart_is_running(peer) &&
           rf_machine_is_elsewhere(machine, peer) &&
           rf_group_view_find(view, &machine->options.self)->state != RF_LISTED_RUNNING;
}

/* Whether a process could keep this member's keys. */
static bool may_inherit(const struct rf_machine *machine, const struct rf_counterpart *peer)
{
    if (peer->member.version != RF_HANDOVER_V2 || peer->is_leaving) {
        return false;
    }
    const bool is_standby = peer->in.is_standby && peer->member.state != RF_LISTED_LEFT &&
                            machine->now_ns < peer->in.offered_ns + machine->options.limit_ns;
    /* A registry that has restarted may not list it yet. */
    const bool has_vanished =
        peer->was_running &&
        rf_group_view_find_id(&machine->view, peer->member.name.id)->state == RF_UNLISTED;
    return rf_counterpart_is_running(peer) || is_standby || has_vanished;
}

/* Returns the candidate after another one, or the first for NULL. It returns NULL after the last.
 * Joiners come last, because they may be broken. */
static struct rf_counterpart *next_heir(const struct rf_machine *machine,
                                        const struct rf_counterpart *previous)
{
    bool is_next = previous == NULL;
    for (int pass = 0; pass < 2; pass++) {
        RF_PEERS_EACH(peer, machine) {
            if (peer->member.is_joining != (pass == 1) || !may_inherit(machine, peer)) {
                continue;
            }
            if (is_next) {
                return peer;
            }
            is_next = peer == previous;
        }
    }
    return NULL;
}

/* It tries each candidate in turn, and then the owners again. */
void rf_machine_choose_heir(struct rf_machine *machine)
{
    const bool has_ring = machine->view.ring != NULL;
    if (!machine->is_leaving ||
        (machine->heir == NULL && has_ring &&
         !rf_machine_is_due(machine, machine->taken_ns + machine->options.limit_ns))) {
        return;
    }
    struct rf_counterpart *first = next_heir(machine, NULL);
    const bool is_candidate =
        machine->heir != NULL ? may_inherit(machine, machine->heir) : has_ring || first == NULL;
    if (is_candidate && !rf_machine_is_due(machine, MAX(machine->taken_ns, machine->heir_ns) +
                                                        machine->window_ns)) {
        return;
    }
    machine->heir = is_candidate ? next_heir(machine, machine->heir) : first;
    if (machine->heir == NULL && !has_ring) {
        machine->heir = first;
    }
    machine->heir_ns = machine->now_ns;
    if (machine->heir != NULL) {
        machine->heir->out.offer_ns = 0;
    }
}

bool rf_machine_has_given_up(struct rf_machine *machine)
{
    const uint64_t end_ns = machine->taken_ns + RF_GIVE_UP_LIMITS * machine->options.limit_ns;
    return machine->is_leaving && rf_machine_is_due(machine, end_ns);
}

static bool is_old_member(const struct rf_counterpart *peer)
{
    return peer->member.version == RF_HANDOVER_V1 && rf_counterpart_is_running(peer);
}

bool rf_machine_is_last(const struct rf_machine *machine)
{
    /* Plain and old members cannot take the keys, but the group goes on with them. */
    return next_heir(machine, NULL) == NULL &&
           rf_machine_find_owner(machine, RF_NO_HANDOVER) == NULL &&
           !rf_machine_has_peer(machine, is_old_member);
}

/* Whether members that leave too may hide standbys, whose offers are still on their way. */
static bool awaits_standbys(const struct rf_machine *machine)
{
    return machine->is_leaving && rf_machine_has_peer(machine, rf_counterpart_may_have_keys) &&
           machine->now_ns < machine->empty_since_ns + machine->window_ns;
}

static bool is_withdrawing(const struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        if (rf_machine_must_withdraw(machine, peer) &&
            machine->now_ns < peer->out.silent_since_ns + machine->window_ns) {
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
    if (rf_machine_is_busy(machine) || (machine->is_leaving && is_withdrawing(machine))) {
        return false;
    }
    return machine->kept == NULL ||
           (machine->view.ring == NULL && rf_machine_is_last(machine) && !awaits_standbys(machine));
}
