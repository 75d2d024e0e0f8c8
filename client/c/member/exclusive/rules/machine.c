/* SPDX-License-Identifier: MIT
 *
 * machine.c - takes the host's events, and has the order in which a step applies the rules.
 */
#include "client/c/member/exclusive/rules/machine.h"

#include "client/c/member/exclusive/rules/private.h"

/* A peer is forgotten when it has been silent and not running for this many handover timeouts. */
constexpr int PEER_LIFETIME_TIMEOUTS = 10;

void rf_machine_init(struct rf_machine *machine, const struct rf_machine_options *options,
                     const struct rf_machine_host *host, void *context)
{
    const uint64_t retry_interval_ns = MIN(options->timeout_ns / 10, RF_S);
    *machine = (struct rf_machine){
        .options = *options,
        .host = host,
        .context = context,
        .timeout_ns = options->timeout_ns,
        .silence_timeout_ns = 2 * retry_interval_ns,
        .retry_interval_ns = retry_interval_ns,
        .last_nonce = options->first_nonce,
        .placement = RF_PLACEMENT_V2,
        .served.placement = RF_PLACEMENT_V2,
    };
}

/* Distrusts what was under way when the process stopped running. */
static void resume_after_pause(struct rf_machine *machine, uint64_t pause_ns)
{
    /* This member may have been listed as failed, so the senders of buffered transfers may be
     * serving their keys again. */
    rf_machine_cancel_arriving_transfers(machine);
    machine->receive_again_at_ns = machine->now_ns + machine->retry_interval_ns;
    machine->may_be_outdated_until_ns = machine->now_ns + machine->timeout_ns;
    if (pause_ns > rf_machine_long_pause_ns(machine)) {
        /* Any successors need time to offer their newer entries. */
        machine->serve_again_at_ns = machine->receive_again_at_ns + machine->silence_timeout_ns;
        rf_machine_note_absence(machine);
    }
    machine->last_progress_at_ns = machine->now_ns;
    machine->failing_since_ns = 0;
    RF_PEERS_EACH(peer, machine) {
        peer->last_seen_at_ns = machine->now_ns;
        peer->out.silent_since_ns = machine->now_ns;
        /* The peer may be gone by now, so it must accept its keys again. */
        peer->out.has_accepted = false;
        peer->out.withdrawn_through = rf_machine_next_message_number(machine);
    }
}

/* Sets the time, and restarts the timers that count only while the process runs and its view is
 * current. */
static void advance(struct rf_machine *machine, uint64_t now_ns)
{
    const uint64_t previous_ns = machine->now_ns;
    const bool was_paused = previous_ns != 0 && now_ns > previous_ns + machine->silence_timeout_ns;
    machine->now_ns = now_ns;
    if (was_paused) {
        resume_after_pause(machine, now_ns - previous_ns);
    }
    if (was_paused || !machine->view.is_current) {
        machine->bootstrap_at_ns = 0;
        machine->steady_since_ns = now_ns;
        rf_machine_restart_recovery(machine);
    }
    if (!machine->view.is_current) {
        machine->may_be_outdated_until_ns = now_ns + machine->timeout_ns;
        return;
    }
    /* After a long outage, the other members need time to register again before they are asked. */
    if (machine->view_current_at_ns != 0 &&
        now_ns > machine->view_current_at_ns + machine->timeout_ns) {
        machine->next_round_at_ns = now_ns + machine->timeout_ns;
    }
    machine->view_current_at_ns = now_ns;
}

/* ---- peers ---- */

static void update_peers(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        if (peer->member.state == RF_UNLISTED) {
            peer->member.points_digest = 0;
        }
        peer->member.state = RF_UNLISTED;
    }
    for (size_t i = 0; i < machine->view.members_count; i++) {
        const struct rf_listed *listed = &machine->view.members[i];
        const bool is_running = listed->state == RF_LISTED_RUNNING;
        const bool is_relevant =
            is_running || rf_machine_find_peer(machine, &listed->name) != nullptr;
        if (rf_process_equal(&listed->name, &machine->options.self) || !is_relevant) {
            continue;
        }
        struct rf_handover_peer *peer = rf_machine_ensure_peer(machine, &listed->name);
        if (strcmp(listed->addr, peer->member.addr) != 0) {
            peer->out.is_authenticated = false;
        }
        if (listed->points_digest != peer->member.points_digest) {
            peer->points_changed_at_ns = machine->now_ns;
        }
        const bool had_version_2 = peer->member.version == RF_HANDOVER_V2;
        peer->member = *listed;
        peer->was_running = is_running;
        if (had_version_2) { /* A change of metadata must not make this member drop keys. */
            peer->member.version = RF_HANDOVER_V2;
        }
    }
}

static bool has_open_exchange(const struct rf_handover_peer *peer)
{
    const bool is_sending = peer->out.offer_message != nullptr ||
                            peer->out.entries_message != nullptr ||
                            peer->in.answer_message != nullptr;
    return is_sending || peer->out.transfer.is_open || peer->in.arrival != nullptr;
}

static void forget_peers(struct rf_machine *machine)
{
    struct rf_handover_peer *next = RF_LIST_FIRST(&machine->peers, struct rf_handover_peer, link);
    while (next != nullptr) {
        struct rf_handover_peer *peer = next;
        next = RF_LIST_NEXT(peer, struct rf_handover_peer, link);
        if (rf_handover_peer_is_running(peer)) {
            peer->last_seen_at_ns = machine->now_ns;
        }
        const bool is_in_use = has_open_exchange(peer) || peer == machine->fallback_receiver ||
                               peer == machine->sample_source;
        const uint64_t lifetime_ns = PEER_LIFETIME_TIMEOUTS * machine->timeout_ns;
        if (!is_in_use && machine->now_ns > peer->last_seen_at_ns + lifetime_ns) {
            rf_machine_free_peer(machine, peer);
        }
    }
}

/* Ends the messages in both directions, and makes late answers invalid. */
static void abandon_exchanges(struct rf_machine *machine)
{
    while (machine->arrivals.first != nullptr) {
        rf_machine_cancel_arrival(machine,
                                  RF_LIST_FIRST(&machine->arrivals, struct rf_arrival, link));
    }
    rf_machine_end_round(machine);
    RF_PEERS_EACH(peer, machine) {
        if (peer->out.transfer.is_open) {
            rf_machine_abandon_transfer(machine, peer);
        }
        rf_machine_abort(machine, &peer->out.offer_message);
        rf_machine_abort(machine, &peer->out.entries_message);
        rf_machine_abort(machine, &peer->in.answer_message);
        free(peer->out.failed_batches.items);
        peer->out = (struct rf_outbound){.last_answer_number = machine->last_message_number};
        peer->in.expected_keys = nullptr;
        peer->in.linger_until_ns = 0;
        rf_inbound_forget_offer(&peer->in);
    }
}

/* ---- the watch, and steps ---- */

/* Handles a ring in which the positions stand for other keys. */
static void change_placement(struct rf_machine *machine, enum rf_placement placement)
{
    abandon_exchanges(machine);
    machine->placement = placement;
    machine->missing.count = 0;
    machine->recently_sent.count = 0;
    machine->steady_since_ns = machine->now_ns;
    const struct rf_set *all = rf_set_all(&machine->heap);
    if (rf_set_covers(machine->authoritative, all)) {
        /* The member has all keys in any placement. It only waits for the requests that it knows by
         * their old positions. */
        rf_machine_start_generation(machine, all);
        rf_machine_add_cleanup(machine,
                               (struct rf_cleanup){.keys.ranges = all, .is_barrier = true});
        return;
    }
    if (machine->has_seen_ring || machine->stored != nullptr) {
        rf_machine_report_loss(machine, machine->stored, RF_KEYS_LOST_TO_PLACEMENT, nullptr);
        rf_machine_drop(machine, all);
        /* The reset is delayed, because members that have not seen the change yet still acknowledge
         * writes. */
        rf_machine_add_missing(machine, machine->owned, RF_RESET_PLACEMENT,
                               machine->silence_timeout_ns);
    }
}

/* Others can have chosen another placement while this member's vote was missing, which must not
 * cost its entries. */
static bool must_ignore_ring(const struct rf_machine *machine, const struct rf_group_view *view)
{
    const bool may_have_entries = machine->stored != nullptr && !machine->options.is_stateless;
    const bool is_other_placement =
        view->ring != nullptr && view->ring->placement != machine->placement;
    return may_have_entries && is_other_placement &&
           rf_group_view_find(view, &machine->options.self)->state != RF_LISTED_RUNNING;
}

void rf_machine_observe(struct rf_machine *machine, uint64_t now_ns,
                        const struct rf_group_view *view)
{
    advance(machine, now_ns);
    const struct rf_group_view previous = machine->view;
    machine->view = *view;
    if (machine->has_left) {
        return;
    }
    if (must_ignore_ring(machine, view)) {
        machine->view.ring = nullptr;
    }
    view = &machine->view;
    const struct rf_listed *self = rf_group_view_find(view, &machine->options.self);
    const struct rf_listed *previous_self = rf_group_view_find(&previous, &machine->options.self);
    if (self->points_digest != previous_self->points_digest) {
        machine->steady_since_ns = now_ns;
    }
    if (self->state == RF_LISTED_FAILED) {
        machine->may_be_outdated_until_ns = now_ns + machine->timeout_ns;
    }
    update_peers(machine);
    if (view->ring == previous.ring) {
        return;
    }
    machine->owned = rf_ownership_keys_of(view->ring, &machine->options.self, &machine->heap);
    if (view->ring == nullptr) {
        machine->ring_empty_since_ns = now_ns;
        return;
    }
    if (view->ring->placement != machine->placement) {
        change_placement(machine, view->ring->placement);
    } else {
        rf_machine_find_orphans(machine, &previous);
    }
    machine->has_seen_ring = true;
}

static void apply_rules(struct rf_machine *machine)
{
    /* Applying the uses may rebuild many labels, so it is not done in each step. */
    if (machine->now_ns >= machine->uses_applied_at_ns + machine->retry_interval_ns) {
        rf_machine_apply_uses(machine);
    }
    rf_machine_wake_by(machine, machine->serve_again_at_ns);
    rf_machine_join(machine);
    rf_machine_cancel_stalled_arrivals(machine);
    rf_machine_expire_expected_keys(machine);
    /* A cleanup may end at once, and its keys can then be sent in this step. */
    rf_machine_start_cleanups(machine);
    rf_machine_hand_over(machine);
    rf_machine_recover_missing_keys(machine);
    rf_machine_send_offers(machine);
    rf_machine_send_answers(machine);
    rf_machine_start_cleanups(machine);
    rf_machine_update_delayed_keys(machine);
    rf_machine_track_absence(machine);
    rf_machine_diagnose(machine);
    forget_peers(machine);
}

[[maybe_unused]] static void assert_invariants(const struct rf_machine *machine)
{
    const char *violation = rf_machine_check_invariants(machine);
    if (violation != nullptr) {
        rf_assert_failed(violation, __FILE__, __LINE__);
    }
}

uint64_t rf_machine_step(struct rf_machine *machine, uint64_t now_ns)
{
    advance(machine, now_ns);
    machine->wake_at_ns = now_ns + machine->retry_interval_ns / 2;
    if (!machine->has_left) {
        apply_rules(machine);
    }
    RF_DEBUG_CHECK(assert_invariants(machine));
    rf_machine_sweep(machine);
    return machine->wake_at_ns;
}

bool rf_machine_leave(struct rf_machine *machine)
{
    abandon_exchanges(machine);
    /* A stale ring may lack members that have joined since. */
    const bool has_stale_ring = !machine->view.is_current && machine->view.ring != nullptr;
    const bool ends_group = rf_machine_is_last_member(machine) && !has_stale_ring;
    if (!ends_group) {
        rf_machine_report_loss(machine, machine->stored, RF_KEYS_LOST_BY_LEAVING, nullptr);
    } else if (machine->stored != nullptr && !machine->options.is_stateless) {
        machine->host->log(machine->context, RF_KEYS_GROUP_ENDED, nullptr, machine->stored);
    }
    rf_machine_remove_labels(machine, machine->stored);
    machine->has_left = true;
    rf_machine_update_served_keys(machine);
    rf_machine_update_delayed_keys(machine);
    return machine->last_loss != RF_KEYS_NO_EVENT;
}

/* ---- messages ---- */

/* The reply to a message that has been aborted is ignored. */
static void handle_reply(struct rf_machine *machine, struct rf_handover_peer *peer,
                         const struct rf_outgoing *message, enum rf_reply reply)
{
    if (message == peer->in.answer_message) {
        peer->in.answer_message = nullptr;
    } else if (message == peer->out.offer_message) {
        peer->out.offer_message = nullptr;
        rf_machine_handle_offer_reply(machine, peer, reply);
    } else if (message == peer->out.entries_message) {
        peer->out.entries_message = nullptr;
        rf_machine_handle_entries_reply(machine, peer, reply);
    }
}

void rf_machine_replied(struct rf_machine *machine, uint64_t now_ns, struct rf_outgoing *message,
                        enum rf_reply reply)
{
    advance(machine, now_ns);
    struct rf_handover_peer *peer = rf_machine_find_peer(machine, &message->envelope.receiver);
    if (peer != nullptr) {
        handle_reply(machine, peer, message, reply);
    }
    rf_list_remove(&machine->messages, &message->link);
    free(message);
}

uint64_t rf_machine_clock_skew(const struct rf_machine *machine,
                               const struct rf_handover_envelope *envelope)
{
    constexpr int SECOND_US = 1000000;
    constexpr int TOLERATED_SKEW_US = 5 * SECOND_US;
    const uint64_t wall_us = machine->host->clock(machine->context);
    if (envelope->timestamp <= MAX(wall_us, machine->logical_clock) + TOLERATED_SKEW_US) {
        return 0;
    }
    return (envelope->timestamp - wall_us) / SECOND_US;
}

enum rf_reply rf_machine_begin(struct rf_machine *machine, uint64_t now_ns,
                               const struct rf_handover_envelope *envelope,
                               struct rf_arrival **ret_arrival)
{
    advance(machine, now_ns);
    *ret_arrival = nullptr;
    if (strcmp(envelope->group, machine->options.group) != 0 ||
        rf_process_equal(&envelope->sender, &machine->options.self)) {
        return RF_REPLY_INVALID;
    }
    if (!rf_process_equal(&envelope->receiver, &machine->options.self) || machine->has_left) {
        return RF_REPLY_GONE;
    }
    if (envelope->keys.placement != machine->placement) {
        return RF_REPLY_RETRY;
    }
    struct rf_handover_peer *peer = rf_machine_ensure_peer(machine, &envelope->sender);
    peer->member.version = RF_HANDOVER_V2;
    peer->last_seen_at_ns = now_ns;
    peer->has_sent_message = true;
    machine->has_received_message = true;
    peer->is_leaving |= envelope->is_leaving;
    machine->logical_clock = MAX(machine->logical_clock, envelope->timestamp);
    const struct rf_handover_envelope own = rf_envelope_copy(&machine->heap, envelope);
    switch (envelope->kind) {
    case RF_MESSAGE_OFFER:
        return rf_machine_handle_offer(machine, peer, &own);
    case RF_MESSAGE_ANSWER:
        return rf_machine_handle_answer(machine, peer, &own);
    default:
        return rf_machine_begin_entries(machine, peer, &own, ret_arrival);
    }
}

enum rf_reply rf_machine_end(struct rf_machine *machine, uint64_t now_ns,
                             struct rf_arrival *arrival, bool has_end_mark)
{
    advance(machine, now_ns);
    const enum rf_reply reply = rf_machine_end_entries(machine, arrival, has_end_mark);
    rf_list_remove(&machine->finished_arrivals, &arrival->link);
    free(arrival);
    return reply;
}
