/* SPDX-License-Identifier: MIT
 *
 * missing.c - asks the other members for the keys that this one owns but does not hold, and resets
 * the rest.
 */
#include "client/c/member/exclusive/rules/private.h"

/* This bounds the unanswered questions. Each counts for a twentieth of the window at most, so that
 * silent members cannot keep the others from being asked. */
enum { QUESTIONS_MAX = 32 };

void rf_machine_add_missing(struct rf_machine *machine, const struct rf_set *keys,
                            enum rf_reset_reason reason, uint64_t delay_ns)
{
    rf_batches_insert(&machine->missing, 0,
                      (struct rf_batch){keys, machine->now_ns, reason, delay_ns});
}

/* It includes the keys in this member's transfers, because they may become spares. */
static const struct rf_set *lacking(const struct rf_machine *machine)
{
    return rf_set_minus(machine->owned, rf_set_minus(machine->held, rf_machine_sending(machine)));
}

/* Two running processes cannot have one address. */
static bool is_predecessor(const struct rf_machine *machine, const struct rf_listed *other)
{
    const struct rf_process *self = &machine->options.self;
    return strcmp(other->name.id, self->id) == 0 && other->name.instance != self->instance &&
           strcmp(other->addr, rf_machine_addr(machine)) == 0;
}

void rf_machine_find_orphans(struct rf_machine *machine, const struct rf_group_view *old)
{
    const struct rf_portion *part = rf_ownership_split(old->ring, lacking(machine));
    for (; part->owner != NULL; part++) {
        if (rf_group_view_find(&machine->view, &part->owner->name)->state == RF_LISTED_FAILED) {
            rf_machine_add_missing(machine, part->keys, RF_RESET_CRASH, 0);
        } else if (part->owner->version == RF_NO_HANDOVER) {
            rf_machine_add_missing(machine, part->keys, RF_RESET_NOT_EXCLUSIVE, 0);
        } else if (is_predecessor(machine, part->owner) && old->is_current &&
                   machine->view.is_current) {
            /* It may have handed its keys over, and left a moment ago. */
            rf_machine_add_missing(machine, part->keys, RF_RESET_CRASH,
                                   machine->options.limit_ns / 10);
        }
    }
}

void rf_machine_end_round(struct rf_machine *machine)
{
    machine->round_keys = machine->asked = NULL;
    RF_PEERS_EACH(peer, machine) {
        peer->out.question = (struct rf_question){0};
    }
}

void rf_machine_restart_search(struct rf_machine *machine)
{
    rf_machine_end_round(machine);
    for (size_t i = 0; i < machine->missing.count; i++) {
        machine->missing.items[i].since_ns = machine->now_ns;
    }
}

/* It brings the list of missing keys up to date. */
static const struct rf_set *due_keys(struct rf_machine *machine)
{
    const struct rf_set *due = NULL;
    const struct rf_set *rest = lacking(machine);
    for (size_t i = 0; i < machine->missing.count; i++) {
        struct rf_batch *missing = &machine->missing.items[i];
        missing->keys = rf_set_intersect(missing->keys, rest);
        rest = rf_set_minus(rest, missing->keys);
        if (rf_machine_is_due(machine, missing->since_ns + missing->delay_ns)) {
            due = rf_set_union(due, missing->keys);
        }
    }
    const struct rf_batch added = {rest, machine->now_ns, RF_RESET_TIMEOUT,
                                   machine->options.limit_ns};
    rf_batches_append(&machine->missing, added);
    rf_batches_remove_empty(&machine->missing);
    if (due == NULL || !machine->view.is_current || machine->is_leaving) {
        return NULL;
    }
    due = rf_set_minus(due, rf_machine_expected(machine));
    due = rf_set_minus(due, rf_machine_arriving(machine));
    return rf_set_minus(due, rf_machine_sending(machine));
}

static void reset_unclaimed(struct rf_machine *machine, bool has_silent)
{
    for (size_t i = 0; i < machine->missing.count; i++) {
        const struct rf_batch *missing = &machine->missing.items[i];
        const struct rf_set *keys = rf_set_intersect(missing->keys, machine->asked);
        const bool is_timeout = missing->reason == RF_RESET_TIMEOUT;
        const uint64_t end_ns = missing->since_ns + machine->options.limit_ns;
        if (keys == NULL || (has_silent && (is_timeout || !rf_machine_is_due(machine, end_ns)))) {
            continue;
        }
        machine->asked = rf_set_minus(machine->asked, keys);
        rf_machine_reset(machine, keys, missing->reason);
    }
}

static void ask(struct rf_machine *machine)
{
    unsigned count = 0;
    RF_PEERS_EACH(peer, machine) {
        struct rf_question *question = &peer->out.question;
        if (question->is_needed && !question->is_asked && count < QUESTIONS_MAX) {
            question->is_asked = true;
            question->asked_ns = machine->now_ns;
            question->after = machine->number;
            peer->out.offer_ns = 0;
        }
        if (rf_question_is_open(question) &&
            !rf_machine_is_due(machine, question->asked_ns + machine->window_ns / 20)) {
            count++;
        }
    }
}

static void continue_round(struct rf_machine *machine, const struct rf_set *due)
{
    bool has_silent = false;
    RF_PEERS_EACH(peer, machine) {
        struct rf_question *question = &peer->out.question;
        const bool is_needed =
            rf_counterpart_may_have_keys(peer) && peer->member.version == RF_HANDOVER_V2;
        if (question->is_needed && !question->is_answered && !is_needed) {
            machine->asked = NULL; /* it may have passed keys to a member that has answered */
        }
        question->is_needed = is_needed;
        has_silent |= is_needed && !question->is_answered;
    }
    const bool is_late = rf_machine_is_due(machine, machine->round_start_ns + machine->window_ns);
    if (is_late || !has_silent) {
        reset_unclaimed(machine, has_silent);
    }
    /* A late round goes on unless other keys wait for the next one, so that an overloaded group
     * gets no further load. */
    if (machine->asked == NULL || (is_late && !rf_set_covers(machine->round_keys, due)) ||
        rf_machine_is_due(machine, machine->round_start_ns + machine->options.limit_ns)) {
        rf_machine_end_round(machine);
        return;
    }
    ask(machine);
}

static void forget_given(struct rf_machine *machine)
{
    for (size_t i = 0; i < machine->given.count; i++) {
        struct rf_batch *given = &machine->given.items[i];
        if (machine->now_ns > given->since_ns + machine->options.limit_ns) {
            given->keys = NULL;
        }
    }
    rf_batches_remove_empty(&machine->given);
}

void rf_machine_take_missing(struct rf_machine *machine)
{
    forget_given(machine);
    const struct rf_set *due = due_keys(machine);
    if (machine->round_keys != NULL) {
        machine->asked = rf_set_intersect(machine->asked, due);
        continue_round(machine, due);
    }
    due = rf_set_minus(due, machine->held);
    if (due == NULL) {
        machine->round_pause_ns = 0;
    } else if (machine->round_keys == NULL && rf_machine_is_due(machine, machine->ask_ns)) {
        machine->round_keys = machine->asked = due;
        machine->round_pause_ns =
            MIN(machine->round_pause_ns + machine->interval_ns / 4, machine->window_ns);
        machine->round_start_ns = machine->now_ns;
        machine->ask_ns = machine->now_ns + machine->round_pause_ns;
        continue_round(machine, due);
    }
}

void rf_machine_take_claims(struct rf_machine *machine, struct rf_counterpart *peer,
                            const struct rf_ticket *ticket)
{
    struct rf_question *question = &peer->out.question;
    if (rf_question_is_open(question) && ticket->number > question->after) {
        question->is_answered = true;
        if ((machine->now_ns - machine->round_start_ns) / RF_MS >= ticket->coverage_ms) {
            machine->asked = NULL; /* it may have passed keys on during the round */
        }
    }
    /* A late claim counts too, so that a slow holder is not taken for a silent one. */
    machine->asked = rf_set_minus(machine->asked, ticket->claimed);
    for (size_t i = 0; i < machine->missing.count; i++) {
        const struct rf_batch missing = machine->missing.items[i];
        const struct rf_set *keys = rf_set_intersect(missing.keys, ticket->claimed);
        if (keys != NULL && missing.reason != RF_RESET_TIMEOUT) {
            rf_machine_add_missing(machine, keys, missing.reason, 0);
            i++; /* the elements have moved */
        }
    }
}

/* It claims the keys of its own round too, so that two members with different rings do not both
 * reset them. */
void rf_machine_claim(const struct rf_machine *machine, const struct rf_set *keys,
                      struct rf_ticket *answer)
{
    if (keys == NULL) {
        return;
    }
    const struct rf_set *own =
        rf_set_union(rf_set_union(rf_machine_arriving(machine), machine->asked), machine->kept);
    answer->claimed = rf_set_intersect(keys, own);
    uint64_t coverage_ns = machine->options.limit_ns;
    for (size_t i = 0; i < machine->given.count; i++) {
        const struct rf_batch *given = &machine->given.items[i];
        const uint64_t age_ns = machine->now_ns - given->since_ns;
        if (age_ns <= machine->window_ns) {
            answer->claimed = rf_set_union(answer->claimed, rf_set_intersect(keys, given->keys));
        } else if (rf_set_overlaps(given->keys, keys)) {
            coverage_ns = MIN(coverage_ns, age_ns);
        }
    }
    answer->coverage_ms = coverage_ns / RF_MS;
}

void rf_machine_drop_given(struct rf_machine *machine, const struct rf_set *keys)
{
    rf_machine_drop(machine, keys);
    rf_batches_append(&machine->given,
                      (struct rf_batch){.keys = keys, .since_ns = machine->now_ns});
}
