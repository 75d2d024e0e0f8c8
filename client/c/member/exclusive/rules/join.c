/* SPDX-License-Identifier: MIT
 *
 * join.c - decides when a member may take its first weight: after it has founded its group, or
 * passed a trial.
 */
#include "client/c/member/exclusive/rules/private.h"

enum {
    FOUNDING_DELAY_MS = 1000, /* lets members that start together see each other */
    RETURN_DELAY_MS = 3000,   /* lets running members register again */
    EMPTY_SAMPLES = 3,        /* that show that the group has no entries to try */
};

void rf_machine_expect_returns(struct rf_machine *machine)
{
    machine->expects_returns = true;
}

static bool is_candidate(const struct rf_listed *member)
{
    return member->state == RF_LISTED_RUNNING && member->is_healthy;
}

static void found(struct rf_machine *machine)
{
    const struct rf_listed *self = rf_group_view_find(&machine->view, &machine->options.self);
    if (!machine->view.is_current || !is_candidate(self) || rf_machine_is_busy(machine)) {
        machine->found_ns = 0;
        return;
    }
    if (machine->found_ns == 0) {
        const uint64_t delay_ms = machine->expects_returns ? RETURN_DELAY_MS : FOUNDING_DELAY_MS;
        machine->found_ns = machine->now_ns + delay_ms * RF_MS;
    }
    const struct rf_listed *first = machine->view.members;
    while (!is_candidate(first)) {
        first++;
    }
    if (rf_machine_is_due(machine, machine->found_ns) && first == self) {
        machine->is_founder = true;
        rf_machine_reset(machine, rf_set_all(&machine->heap), RF_RESET_NEW_GROUP);
    }
}

/* Iterates over the members of the ring that have a version, run at other addresses, and have sent
 * no empty sample. *slot starts at 0. */
static struct rf_counterpart *next_owner(const struct rf_machine *machine,
                                         enum rf_handover_version version, size_t *slot)
{
    const struct rf_ownership *ring = machine->view.ring;
    while (ring != NULL && *slot < ring->slots_count) {
        const struct rf_listed *member = ring->members[(*slot)++];
        struct rf_counterpart *peer =
            member != NULL ? rf_machine_find_peer(machine, &member->name) : NULL;
        if (peer != NULL && peer->member.version == version && !peer->has_empty_sample &&
            rf_machine_is_elsewhere(machine, peer)) {
            return peer;
        }
    }
    return NULL;
}

struct rf_counterpart *rf_machine_find_owner(const struct rf_machine *machine,
                                             enum rf_handover_version version)
{
    size_t slot = 0;
    return next_owner(machine, version, &slot);
}

/* It keeps the peer while the cause is the same, so that the metadata does not change with each
 * turn. */
static void note_failed_turn(struct rf_machine *machine, const struct rf_counterpart *peer)
{
    enum rf_cause cause = RF_CAUSE_INTERRUPTED;
    if (!machine->has_sample && machine->now_ns >= peer->out.silent_since_ns + machine->window_ns) {
        cause = rf_outbound_why_silent(&peer->out);
    }
    if (cause != machine->trial_problem.cause) {
        machine->trial_problem = rf_problem_with(cause, peer);
    }
}

static void begin_turn(struct rf_machine *machine, size_t owners_count)
{
    machine->turn++;
    /* The random start keeps members that join together from all asking one owner. */
    const size_t index = (machine->options.first_nonce + machine->turn) % owners_count;
    for (size_t i = 0, slot = 0; i <= index; i++) {
        machine->sampler = next_owner(machine, RF_HANDOVER_V2, &slot);
    }
    RF_ASSERT(machine->sampler != NULL);
    machine->sampler->out.offer_ns = 0;
    machine->has_sample = false;
    machine->turn_end_ns = machine->now_ns + machine->window_ns;
}

/* A member of version 1 cannot hand its keys over, so a member that joined would reset them. */
static const struct rf_counterpart *find_old_holder(const struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        const bool is_old = peer->member.version == RF_HANDOVER_V1;
        if (is_old && rf_counterpart_may_have_keys(peer) &&
            rf_machine_is_elsewhere(machine, peer)) {
            return peer;
        }
    }
    return NULL;
}

/* Asks the owners for a sample in turn. Returns whether none is left to ask. */
static bool continue_trial(struct rf_machine *machine)
{
    const struct rf_counterpart *peer = find_old_holder(machine);
    if (peer != NULL) {
        machine->sampler = NULL;
        machine->trial_problem = rf_problem_with(RF_CAUSE_OLD_VERSION, peer);
        return false;
    }
    size_t owners_count = 0;
    bool has_sampler = false;
    for (size_t slot = 0; (peer = next_owner(machine, RF_HANDOVER_V2, &slot)) != NULL;) {
        owners_count++;
        has_sampler |= peer == machine->sampler;
    }
    if (owners_count == 0 || machine->empty_owners_count >= EMPTY_SAMPLES) {
        return true;
    }
    if (!machine->is_healthy || rf_machine_addr(machine)[0] == '\0') {
        machine->sampler = NULL; /* its server may not be running yet */
        return false;
    }
    if (has_sampler) {
        if (machine->sampler->in.arrival != NULL ||
            !rf_machine_is_due(machine, machine->turn_end_ns)) {
            return false;
        }
        note_failed_turn(machine, machine->sampler);
    }
    begin_turn(machine, owners_count);
    return false;
}

void rf_machine_join(struct rf_machine *machine)
{
    const bool is_joining = !machine->has_joined && !machine->is_founder && !machine->is_leaving;
    machine->is_on_trial = false;
    if (is_joining && rf_machine_has_peer(machine, rf_counterpart_may_have_keys)) {
        machine->found_ns = 0;
        machine->has_joined = continue_trial(machine);
        machine->is_on_trial = !machine->has_joined;
    } else if (is_joining) {
        found(machine);
    }
    if (!machine->is_on_trial) {
        machine->sampler = NULL;
    }
}

void rf_machine_take_sample(struct rf_machine *machine, struct rf_counterpart *peer,
                            bool has_entries)
{
    if (has_entries) {
        machine->has_joined = true;
    } else if (!peer->has_empty_sample) {
        peer->has_empty_sample = true;
        machine->empty_owners_count++;
    }
}
