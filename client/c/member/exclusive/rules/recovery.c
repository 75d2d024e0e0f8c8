/* SPDX-License-Identifier: MIT
 *
 * recovery.c - recovers missing keys: those that this member owns, but that are not authoritative.
 *
 *          nobody offers it in time       a round starts             all peers have answered
 * missing ------------------------> due ----------------> unclaimed ------------------------> reset
 *                                    ^                        |
 *                                    +------------------------+
 *                           a peer claims it, or the round has become invalid
 *
 * In a round, the member asks each peer that may have the keys: see steady.c. The peers answer at
 * different times, so a key could escape by moving from one that has not answered to one that has.
 * A round in which that was possible is invalid.
 */
#include "client/c/member/exclusive/rules/private.h"

/* This bounds the unanswered questions. Each counts for at most a twentieth of the silence timeout,
 * so that silent members cannot keep the others from being asked. */
constexpr int OPEN_QUESTIONS_MAX = 32;

void rf_machine_add_missing(struct rf_machine *machine, const struct rf_set *keys,
                            enum rf_reset_reason reason, uint64_t delay_ns)
{
    rf_timed_keys_insert(&machine->missing, 0,
                         (struct rf_timed_keys){keys, machine->now_ns, reason, delay_ns});
}

/* The result includes the owned keys in this member's transfers, because those may end up in doubt.
 */
static const struct rf_set *all_missing_keys(const struct rf_machine *machine)
{
    return rf_set_minus(machine->owned,
                        rf_set_minus(machine->authoritative, rf_machine_sending_keys(machine)));
}

/* Two running processes cannot have one address, so a predecessor has ended. */
static bool is_predecessor(const struct rf_machine *machine, const struct rf_listed *other)
{
    const struct rf_process *self = &machine->options.self;
    return strcmp(other->name.id, self->id) == 0 && other->name.instance != self->instance &&
           strcmp(other->addr, rf_machine_own_addr(machine)) == 0;
}

void rf_machine_find_orphans(struct rf_machine *machine, const struct rf_group_view *previous)
{
    const struct rf_owned_keys *part =
        rf_ownership_split_by_owner(previous->ring, all_missing_keys(machine));
    for (; part->owner != nullptr; part++) {
        if (rf_group_view_find(&machine->view, &part->owner->name)->state == RF_LISTED_FAILED) {
            rf_machine_add_missing(machine, part->keys, RF_RESET_CRASH, 0);
        } else if (part->owner->version == RF_NO_HANDOVER) {
            rf_machine_add_missing(machine, part->keys, RF_RESET_NOT_EXCLUSIVE, 0);
        } else if (is_predecessor(machine, part->owner) && previous->is_current &&
                   machine->view.is_current) {
            /* The predecessor may have handed its keys over a moment ago, so their receivers get
             * time to offer them. */
            rf_machine_add_missing(machine, part->keys, RF_RESET_CRASH, machine->timeout_ns / 10);
        }
    }
}

void rf_machine_end_round(struct rf_machine *machine)
{
    machine->round_keys = nullptr;
    machine->unclaimed_keys = nullptr;
    RF_PEERS_EACH(peer, machine) {
        peer->out.question = (struct rf_question){};
    }
}

void rf_machine_restart_recovery(struct rf_machine *machine)
{
    rf_machine_end_round(machine);
    for (size_t i = 0; i < machine->missing.count; i++) {
        machine->missing.items[i].since_ns = machine->now_ns;
    }
}

static const struct rf_set *without_moving_keys(struct rf_machine *machine,
                                                const struct rf_set *keys)
{
    keys = rf_set_minus(keys, rf_machine_expected_keys(machine));
    keys = rf_set_minus(keys, rf_machine_arriving_keys(machine));
    return rf_set_minus(keys, rf_machine_sending_keys(machine));
}

/* Brings the list of missing keys up to date, and returns those that are due. */
static const struct rf_set *update_missing_keys(struct rf_machine *machine)
{
    const struct rf_set *due = nullptr;
    const struct rf_set *unlisted = all_missing_keys(machine);
    for (size_t i = 0; i < machine->missing.count; i++) {
        struct rf_timed_keys *missing = &machine->missing.items[i];
        missing->keys = rf_set_intersect(missing->keys, unlisted);
        unlisted = rf_set_minus(unlisted, missing->keys);
        if (rf_machine_is_due(machine, missing->since_ns + missing->delay_ns)) {
            due = rf_set_union(due, missing->keys);
        }
    }
    const struct rf_timed_keys added = {unlisted, machine->now_ns, RF_RESET_TIMEOUT,
                                        machine->timeout_ns};
    rf_timed_keys_append(&machine->missing, added);
    rf_timed_keys_remove_empty(&machine->missing);
    if (due == nullptr || !machine->view.is_current || machine->is_leaving) {
        return nullptr;
    }
    return without_moving_keys(machine, due);
}

/* Returns the missing keys that nobody offers, or all keys if the group has yet to be bootstrapped.
 */
static const struct rf_set *keys_awaiting_reset(struct rf_machine *machine)
{
    if (machine->is_leaving) {
        return nullptr;
    }
    const struct rf_listed *self = rf_group_view_find(&machine->view, &machine->options.self);
    if (rf_machine_phase(machine) == RF_MACHINE_STARTING && self->state == RF_LISTED_RUNNING) {
        return rf_set_all(&machine->heap);
    }
    return without_moving_keys(machine, all_missing_keys(machine));
}

/* Logs once in each outage that keys wait. In a current view they would be due by then. */
static void report_wait_for_majority(struct rf_machine *machine)
{
    if (machine->view.is_current) {
        machine->report_wait_at_ns = 0;
        machine->has_reported_wait = false;
        return;
    }
    const struct rf_set *keys = keys_awaiting_reset(machine);
    if (keys == nullptr) {
        machine->report_wait_at_ns = 0;
        return;
    }
    if (machine->report_wait_at_ns == 0) {
        machine->report_wait_at_ns = machine->now_ns + machine->timeout_ns;
    }
    if (!machine->has_reported_wait && rf_machine_is_due(machine, machine->report_wait_at_ns)) {
        machine->has_reported_wait = true;
        machine->host->log(machine->context, RF_KEYS_AWAIT_MAJORITY, nullptr, keys);
    }
}

static bool is_question_outstanding(const struct rf_handover_peer *peer)
{
    return peer->out.question.is_needed && peer->out.question.state != RF_QUESTION_ANSWERED;
}

static bool is_silent_holder(const struct rf_handover_peer *peer)
{
    return is_question_outstanding(peer) && !peer->member.is_at_rest;
}

/* This is never true after a mere timeout, because nothing then suggests that the entries are gone.
 * Nor is it true while a silent peer shows keys to hand over, because those may be the missing
 * ones. */
static bool may_ignore_silent_peers(struct rf_machine *machine, const struct rf_timed_keys *missing)
{
    if (missing->reason == RF_RESET_TIMEOUT || rf_machine_has_peer(machine, is_silent_holder)) {
        return false;
    }
    return rf_machine_is_due(machine, missing->since_ns + machine->timeout_ns);
}

static void reset_unclaimed_keys(struct rf_machine *machine, bool has_silent_peer)
{
    for (size_t i = 0; i < machine->missing.count; i++) {
        const struct rf_timed_keys *missing = &machine->missing.items[i];
        const struct rf_set *keys = rf_set_intersect(missing->keys, machine->unclaimed_keys);
        if (keys == nullptr) {
            continue;
        }
        if (has_silent_peer && !may_ignore_silent_peers(machine, missing)) {
            continue;
        }
        machine->unclaimed_keys = rf_set_minus(machine->unclaimed_keys, keys);
        rf_machine_reset(machine, keys, missing->reason);
    }
}

/* Opens further questions, which the next offers carry. */
static void ask_peers(struct rf_machine *machine)
{
    unsigned open_count = 0;
    RF_PEERS_EACH(peer, machine) {
        struct rf_question *question = &peer->out.question;
        const bool must_ask = question->is_needed && question->state == RF_QUESTION_UNASKED;
        if (must_ask && open_count < OPEN_QUESTIONS_MAX) {
            question->state = RF_QUESTION_OPEN;
            question->asked_at_ns = machine->now_ns;
            question->asked_after = machine->last_message_number;
            peer->out.next_offer_at_ns = 0;
        }
        const uint64_t counts_until_ns = question->asked_at_ns + machine->silence_timeout_ns / 20;
        if (question->state == RF_QUESTION_OPEN && !rf_machine_is_due(machine, counts_until_ns)) {
            open_count++;
        }
    }
}

/* Keeps the round from resetting any key. The keys stay due for the next round. */
static void invalidate_round(struct rf_machine *machine)
{
    machine->unclaimed_keys = nullptr;
}

static void update_needed_peers(struct rf_machine *machine)
{
    const bool is_after_crash = rf_machine_is_round_after_crash(machine);
    RF_PEERS_EACH(peer, machine) {
        const bool may_skip = is_after_crash && !peer->out.question.is_needed &&
                              rf_machine_is_steady_with(machine, peer);
        const bool is_needed = rf_handover_peer_may_have_keys(peer) &&
                               peer->member.version == RF_HANDOVER_V2 && !may_skip;
        /* A peer that departs without an answer may have passed keys to one that has answered. */
        if (is_question_outstanding(peer) && !is_needed) {
            invalidate_round(machine);
        }
        peer->out.question.is_needed = is_needed;
    }
}

static void continue_round(struct rf_machine *machine, const struct rf_set *due)
{
    update_needed_peers(machine);
    const bool lacks_answers = rf_machine_has_peer(machine, is_question_outstanding);
    const bool is_late =
        rf_machine_is_due(machine, machine->round_started_at_ns + machine->silence_timeout_ns);
    if (is_late || !lacks_answers) {
        reset_unclaimed_keys(machine, lacks_answers);
    }
    /* A late round goes on unless other keys wait for the next one, so that an overloaded group
     * gets no further load. */
    const bool holds_up_other_keys = is_late && !rf_set_covers(machine->round_keys, due);
    if (machine->unclaimed_keys == nullptr || holds_up_other_keys ||
        rf_machine_is_due(machine, machine->round_started_at_ns + machine->timeout_ns)) {
        rf_machine_end_round(machine);
        return;
    }
    ask_peers(machine);
}

static void start_round(struct rf_machine *machine, const struct rf_set *due)
{
    machine->round_keys = due;
    machine->unclaimed_keys = due;
    machine->round_started_at_ns = machine->now_ns;
    machine->round_backoff_ns = MIN(machine->round_backoff_ns + machine->retry_interval_ns / 4,
                                    machine->silence_timeout_ns);
    machine->next_round_at_ns = machine->now_ns + machine->round_backoff_ns;
    continue_round(machine, due);
}

static void forget_sent_keys(struct rf_machine *machine)
{
    for (size_t i = 0; i < machine->recently_sent.count; i++) {
        struct rf_timed_keys *sent = &machine->recently_sent.items[i];
        if (machine->now_ns > sent->since_ns + machine->timeout_ns) {
            sent->keys = nullptr;
        }
    }
    rf_timed_keys_remove_empty(&machine->recently_sent);
}

void rf_machine_recover_missing_keys(struct rf_machine *machine)
{
    forget_sent_keys(machine);
    rf_machine_check_steadiness(machine);
    report_wait_for_majority(machine);
    const struct rf_set *due = update_missing_keys(machine);
    if (machine->round_keys != nullptr) {
        machine->unclaimed_keys = rf_set_intersect(machine->unclaimed_keys, due);
        continue_round(machine, due);
    }
    const struct rf_set *still_due = rf_set_minus(due, machine->authoritative);
    if (still_due == nullptr) {
        machine->round_backoff_ns = 0;
    } else if (machine->round_keys == nullptr &&
               rf_machine_is_due(machine, machine->next_round_at_ns)) {
        start_round(machine, still_due);
    }
}

void rf_machine_handle_claims(struct rf_machine *machine, struct rf_handover_peer *peer,
                              const struct rf_handover_envelope *answer)
{
    struct rf_question *question = &peer->out.question;
    if (question->state == RF_QUESTION_OPEN && answer->number > question->asked_after) {
        question->state = RF_QUESTION_ANSWERED;
        /* Unless the answer covers the whole round, the peer may have passed keys to one that had
         * answered already. */
        const uint64_t round_ms = (machine->now_ns - machine->round_started_at_ns) / RF_MS;
        if (round_ms >= answer->coverage_ms) {
            invalidate_round(machine);
        }
    }
    /* A claim from an earlier round counts too, and restarts the timers, so that a slow peer is not
     * taken for a silent one. */
    machine->unclaimed_keys = rf_set_minus(machine->unclaimed_keys, answer->claimed_keys);
    for (size_t i = 0; i < machine->missing.count; i++) {
        const struct rf_timed_keys missing = machine->missing.items[i];
        const struct rf_set *keys = rf_set_intersect(missing.keys, answer->claimed_keys);
        if (keys != nullptr && missing.reason != RF_RESET_TIMEOUT) {
            rf_machine_add_missing(machine, keys, missing.reason, 0);
            i++; /* The insertion has shifted the elements. */
        }
    }
}

/* The member claims the keys of its own round too, so that two members with different rings do not
 * both reset them. */
void rf_machine_claim(const struct rf_machine *machine, const struct rf_set *keys,
                      struct rf_handover_envelope *answer)
{
    if (keys == nullptr) {
        return;
    }
    const struct rf_set *own = rf_set_union(
        rf_set_union(rf_machine_arriving_keys(machine), machine->unclaimed_keys), machine->stored);
    answer->claimed_keys = rf_set_intersect(keys, own);
    uint64_t coverage_ns = machine->timeout_ns;
    for (size_t i = 0; i < machine->recently_sent.count; i++) {
        const struct rf_timed_keys *sent = &machine->recently_sent.items[i];
        const uint64_t age_ns = machine->now_ns - sent->since_ns;
        if (age_ns <= machine->silence_timeout_ns) {
            answer->claimed_keys =
                rf_set_union(answer->claimed_keys, rf_set_intersect(keys, sent->keys));
        } else if (rf_set_overlaps(sent->keys, keys)) {
            coverage_ns = MIN(coverage_ns, age_ns);
        }
    }
    answer->coverage_ms = coverage_ns / RF_MS;
}

void rf_machine_drop_sent_keys(struct rf_machine *machine, const struct rf_set *keys)
{
    rf_machine_drop(machine, keys);
    rf_timed_keys_append(&machine->recently_sent,
                         (struct rf_timed_keys){.keys = keys, .since_ns = machine->now_ns});
}
