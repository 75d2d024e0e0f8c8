/* SPDX-License-Identifier: MIT
 *
 * join.c - decides when a member may take its first weight. The first member bootstraps the group,
 * by resetting all keys. Each later one must pass a trial, in which it installs a sample of another
 * member's entries.
 */
#include "client/c/member/exclusive/rules/private.h"

/* The usual delay lets members that start together see each other. */
constexpr int USUAL_BOOTSTRAP_DELAY_MS = 1000;
/* The long delay lets running members register again with a registry that has just started. */
constexpr int LONG_BOOTSTRAP_DELAY_MS = 3000;
/* This many empty samples show that the group has no entries to try. */
constexpr int ENOUGH_EMPTY_SAMPLES = 3;

void rf_machine_expect_returns(struct rf_machine *machine)
{
    machine->expects_returns = true;
}

static bool is_candidate(const struct rf_listed *member)
{
    return member->state == RF_LISTED_RUNNING && member->is_healthy;
}

/* Resets all keys after the delay, if this member is the healthy one with the least id. */
static void bootstrap_group(struct rf_machine *machine)
{
    const struct rf_listed *self = rf_group_view_find(&machine->view, &machine->options.self);
    if (!machine->view.is_current || !is_candidate(self) ||
        rf_machine_has_keys_in_transit(machine)) {
        machine->bootstrap_at_ns = 0;
        return;
    }
    if (machine->bootstrap_at_ns == 0) {
        const uint64_t delay_ms =
            machine->expects_returns ? LONG_BOOTSTRAP_DELAY_MS : USUAL_BOOTSTRAP_DELAY_MS;
        machine->bootstrap_at_ns = machine->now_ns + delay_ms * RF_MS;
    }
    const struct rf_listed *first_candidate = machine->view.members;
    while (!is_candidate(first_candidate)) {
        first_candidate++;
    }
    if (rf_machine_is_due(machine, machine->bootstrap_at_ns) && first_candidate == self) {
        machine->is_first_member = true;
        rf_machine_reset(machine, rf_set_all(&machine->heap), RF_RESET_NEW_GROUP);
    }
}

/* Iterates over the members of the ring that have a version, run at other addresses, and have sent
 * no empty sample. *slot starts at 0. */
static struct rf_handover_peer *next_other_owner(const struct rf_machine *machine,
                                                 enum rf_handover_version version, size_t *slot)
{
    const struct rf_ownership *ring = machine->view.ring;
    while (ring != nullptr && *slot < ring->slots_count) {
        const struct rf_listed *member = ring->members[*slot];
        (*slot)++;
        if (member == nullptr) {
            continue;
        }
        struct rf_handover_peer *peer = rf_machine_find_peer(machine, &member->name);
        if (peer != nullptr && peer->member.version == version && !peer->is_empty_source &&
            rf_machine_is_elsewhere(machine, peer)) {
            return peer;
        }
    }
    return nullptr;
}

struct rf_handover_peer *rf_machine_find_other_owner(const struct rf_machine *machine,
                                                     enum rf_handover_version version)
{
    size_t slot = 0;
    return next_other_owner(machine, version, &slot);
}

/* Names another peer only with another cause, so that the metadata does not change with each
 * attempt. */
static void report_missing_sample(struct rf_machine *machine, const struct rf_handover_peer *peer)
{
    enum rf_cause cause = RF_CAUSE_INTERRUPTED;
    if (!machine->has_sample_begun && rf_machine_is_silent(machine, peer)) {
        cause = rf_machine_why_silent(machine, peer);
    }
    if (cause != machine->trial_problem.cause) {
        machine->trial_problem = rf_problem_with(cause, peer);
    }
}

static void ask_for_sample(struct rf_machine *machine, size_t sources_count)
{
    machine->sample_attempts++;
    /* The random start keeps members that join together from all asking one owner. */
    const size_t index = (machine->options.first_nonce + machine->sample_attempts) % sources_count;
    for (size_t i = 0, slot = 0; i <= index; i++) {
        machine->sample_source = next_other_owner(machine, RF_HANDOVER_V2, &slot);
    }
    RF_ASSERT(machine->sample_source != nullptr);
    machine->sample_source->out.next_offer_at_ns = 0;
    machine->has_sample_begun = false;
    machine->sample_deadline_ns = machine->now_ns + machine->silence_timeout_ns;
}

/* A member with an unknown version cannot hand its keys over, so a joiner would reset them. */
static const struct rf_handover_peer *find_incompatible(const struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        const bool is_incompatible = peer->member.version == RF_HANDOVER_UNKNOWN;
        if (is_incompatible && rf_handover_peer_may_have_keys(peer) &&
            rf_machine_is_elsewhere(machine, peer)) {
            return peer;
        }
    }
    return nullptr;
}

static void end_trial(struct rf_machine *machine)
{
    machine->is_on_trial = false;
    machine->sample_source = nullptr;
}

/* Asks the owners for a sample in turn. The member also passes if they have no entries to try. */
static void continue_trial(struct rf_machine *machine)
{
    const struct rf_handover_peer *incompatible = find_incompatible(machine);
    if (incompatible != nullptr) {
        machine->sample_source = nullptr;
        machine->trial_problem = rf_problem_with(RF_CAUSE_INCOMPATIBLE, incompatible);
        return;
    }
    size_t sources_count = 0;
    bool is_source_valid = false;
    size_t slot = 0;
    const struct rf_handover_peer *source = next_other_owner(machine, RF_HANDOVER_V2, &slot);
    while (source != nullptr) {
        sources_count++;
        is_source_valid |= source == machine->sample_source;
        source = next_other_owner(machine, RF_HANDOVER_V2, &slot);
    }
    if (sources_count == 0 || machine->empty_sources_count >= ENOUGH_EMPTY_SAMPLES) {
        machine->has_joined = true;
        end_trial(machine);
        return;
    }
    /* The server that would receive the sample may not be running yet. */
    if (!machine->is_healthy || rf_machine_own_addr(machine)[0] == '\0') {
        machine->sample_source = nullptr;
        return;
    }
    if (is_source_valid) {
        if (machine->sample_source->in.arrival != nullptr ||
            !rf_machine_is_due(machine, machine->sample_deadline_ns)) {
            return;
        }
        report_missing_sample(machine, machine->sample_source);
    }
    ask_for_sample(machine, sources_count);
}

void rf_machine_join(struct rf_machine *machine)
{
    if (rf_machine_phase(machine) > RF_MACHINE_ON_TRIAL) {
        end_trial(machine);
        return;
    }
    const bool group_exists = rf_machine_has_peer(machine, rf_handover_peer_may_have_keys);
    if (!group_exists) {
        end_trial(machine);
        bootstrap_group(machine);
        return;
    }
    machine->bootstrap_at_ns = 0;
    machine->is_on_trial = true;
    continue_trial(machine);
}

void rf_machine_handle_sample(struct rf_machine *machine, struct rf_handover_peer *peer,
                              bool has_entries)
{
    if (has_entries) {
        machine->has_joined = true;
    } else if (!peer->is_empty_source) {
        peer->is_empty_source = true;
        machine->empty_sources_count++;
    }
}
