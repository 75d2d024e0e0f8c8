/* SPDX-License-Identifier: MIT
 *
 * remaining.c - tells the application which entries it can save after leaving. No rule of the
 * handover depends on it.
 */
#include "client/c/member/exclusive/rules/private.h"

static bool is_listed_as_running(const struct rf_machine *machine)
{
    return machine->view.is_current &&
           rf_group_view_find(&machine->view, &machine->options.self)->state == RF_LISTED_RUNNING;
}

static bool is_handing_over(const struct rf_handover_peer *peer)
{
    return rf_handover_peer_may_have_keys(peer) && peer->member.version == RF_HANDOVER_V2 &&
           !peer->member.is_at_rest;
}

/* Returns whether any successors have returned the member's keys. A leaving member accepts none. */
static bool has_caught_up(const struct rf_machine *machine)
{
    if (machine->is_leaving || machine->now_ns < machine->last_absent_at_ns + machine->timeout_ns) {
        return false;
    }
    return rf_machine_is_settled(machine) && !rf_machine_has_peer(machine, is_handing_over);
}

void rf_machine_track_absence(struct rf_machine *machine)
{
    if (machine->stored == nullptr) {
        machine->has_unresolved_absence = false;
        return;
    }
    if (!is_listed_as_running(machine)) {
        rf_machine_note_absence(machine);
    } else if (machine->has_unresolved_absence && has_caught_up(machine)) {
        machine->has_unresolved_absence = false;
    }
}

/* Returns the keys whose outdated entries a cleanup has yet to delete. */
static const struct rf_set *keys_to_drop(const struct rf_machine *machine)
{
    struct rf_set_merger merger = {};
    RF_LIST_EACH(cleanup, &machine->cleanups, struct rf_cleanup, link) {
        const bool keeps_entries = cleanup->is_barrier || cleanup->reason == RF_RESET_CONFLICT;
        if (!keeps_entries && cleanup->keys.placement == machine->placement) {
            rf_set_merge(&merger, cleanup->keys.ranges);
        }
    }
    return rf_set_merged(&merger);
}

static const struct rf_set *possibly_taken_keys(const struct rf_machine *machine)
{
    struct rf_set_merger merger = {};
    RF_PEERS_EACH(peer, machine) {
        if (peer->out.transfer.may_be_complete) {
            rf_set_merge(&merger, peer->out.transfer.keys);
        }
    }
    return rf_set_merged(&merger);
}

/* The positions of a cleanup in an earlier placement no longer say which entries are outdated. */
static bool has_old_cleanup(const struct rf_machine *machine)
{
    RF_LIST_EACH(cleanup, &machine->cleanups, struct rf_cleanup, link) {
        if (cleanup->keys.placement != machine->placement) {
            return true;
        }
    }
    return false;
}

static bool doubts_all_keys(const struct rf_machine *machine, uint64_t now_ns)
{
    const bool has_unnoticed_pause = now_ns > machine->now_ns + rf_machine_long_pause_ns(machine);
    const bool may_have_expired =
        machine->has_unresolved_absence || has_unnoticed_pause || !is_listed_as_running(machine);
    /* A group that goes on resets the keys, and accepts new writes for them. */
    const bool group_goes_on = !rf_machine_is_last_member(machine);
    return may_have_expired || group_goes_on || has_old_cleanup(machine);
}

struct rf_remaining rf_machine_remaining(const struct rf_machine *machine, uint64_t now_ns)
{
    const struct rf_set *keys = rf_set_minus(machine->stored, keys_to_drop(machine));
    const struct rf_set *certain = nullptr;
    if (!doubts_all_keys(machine, now_ns)) {
        certain = rf_set_minus(machine->authoritative, possibly_taken_keys(machine));
    }
    return (struct rf_remaining){
        .placement = machine->placement, .keys = keys, .in_doubt = rf_set_minus(keys, certain)};
}
