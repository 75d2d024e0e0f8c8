/* SPDX-License-Identifier: MIT
 *
 * holding.c - changes the keys that a member keeps and serves.
 */
#include "client/c/member/exclusive/rules/private.h"

static void set_labels(struct rf_machine *machine, const struct rf_labels *labels)
{
    machine->labels = labels;
    machine->kept = rf_labels_keys(labels);
    machine->held = rf_labels_where(labels, rf_label_is_held);
    machine->tracked = rf_labels_where(labels, rf_label_is_unused);
    machine->host->track(machine->context, machine->tracked);
}

void rf_machine_take_from_samples(struct rf_machine *machine, const struct rf_set *keys)
{
    RF_LIST_EACH(arrival, &machine->arrivals, struct rf_arrival, link) {
        if (arrival->kind != RF_MESSAGE_TRANSFER) {
            arrival->keys = rf_set_minus(arrival->keys, keys);
        }
    }
}

void rf_machine_keep(struct rf_machine *machine, const struct rf_labels *labels)
{
    const struct rf_set *keys = rf_labels_keys(labels);
    set_labels(machine, rf_labels_with(machine->labels, labels));
    rf_machine_take_from_samples(machine, keys);
    machine->asked = rf_set_minus(machine->asked, keys);
}

static void relabel(struct rf_machine *machine, const struct rf_set *keys,
                    void (*change)(struct rf_label *label, uint64_t time), uint64_t time)
{
    if (keys == NULL) {
        return;
    }
    const struct rf_labels *old = rf_labels_within(machine->labels, keys);
    struct rf_labels_builder changed = {0};
    for (size_t i = 0; i < rf_labels_count(old); i++) {
        struct rf_span span = old->spans[i];
        change(&span.label, time);
        rf_labels_add(&changed, span);
    }
    set_labels(machine,
               rf_labels_with(machine->labels, rf_labels_finish(&changed, &machine->heap)));
}

static void use(struct rf_label *label, uint64_t latest_cut)
{
    if (rf_label_is_unused(*label) && label->cut <= latest_cut) {
        label->born = label->cut;
        label->cut = RF_CUT_INFINITE;
    }
}

static void hold(struct rf_label *label, uint64_t time)
{
    (void)time;
    label->is_held = true;
}

static void make_spare(struct rf_label *label, uint64_t time)
{
    label->cut = MIN(label->cut, time);
    label->is_held = false;
}

void rf_machine_make_spares(struct rf_machine *machine, const struct rf_set *keys, uint64_t time)
{
    relabel(machine, keys, make_spare, time);
}

void rf_machine_note_uses(struct rf_machine *machine)
{
    machine->uses_noted_ns = machine->now_ns;
    /* The labels of these keys must stay as the receiver gets them. */
    const struct rf_set *sending = rf_machine_sending(machine);
    const struct rf_set *used = machine->host->used(machine->context, &machine->heap);
    relabel(machine, rf_set_minus(used, sending), use, RF_CUT_INFINITE);
    if (rf_labels_count(machine->labels) <= 2 * RF_USED_MAX || sending != NULL) {
        return;
    }
    /* The member whose keys were reset first is the least likely to return. */
    uint64_t oldest = RF_CUT_INFINITE;
    for (size_t i = 0; i < machine->labels->count; i++) {
        const struct rf_label label = machine->labels->spans[i].label;
        if (rf_label_is_unused(label)) {
            oldest = MIN(oldest, label.cut);
        }
    }
    if (oldest != RF_CUT_INFINITE) {
        relabel(machine, machine->held, use, oldest);
    } else {
        rf_machine_keep(machine, rf_label_all(machine->held, rf_machine_new_label(machine)));
    }
}

void rf_machine_admit(struct rf_machine *machine)
{
    struct rf_set_merger stopped = {0};
    RF_PEERS_EACH(peer, machine) {
        rf_set_merge(&stopped, peer->out.stopped);
        rf_set_merge(&stopped, peer->in.stopped);
    }
    rf_set_merge(&stopped, rf_machine_sending(machine));
    rf_set_merge(&stopped, rf_machine_clearing(machine));
    const struct rf_set *served = rf_set_minus(machine->held, rf_set_merged(&stopped));
    if (machine->placement != machine->admitted.placement ||
        !rf_set_equal(served, machine->admitted.ranges)) {
        machine->admitted = rf_machine_keys(machine, served);
        machine->host->admit(machine->context, machine->admitted);
    }
}

static const struct rf_set *awaited_keys(const struct rf_machine *machine)
{
    if (machine->has_left || machine->is_leaving) {
        return NULL;
    }
    const struct rf_set *keys = rf_set_union(machine->owned, rf_machine_expected(machine));
    RF_LIST_EACH(cleanup, &machine->cleanups, struct rf_cleanup, link) {
        if (cleanup->reason != RF_RESET_NONE) {
            keys = rf_set_union(keys, cleanup->keys.ranges);
        }
    }
    return keys;
}

void rf_machine_delay(struct rf_machine *machine)
{
    const struct rf_set *keys = awaited_keys(machine);
    if (!rf_set_equal(keys, machine->delayed)) {
        machine->delayed = keys;
        machine->host->delay(machine->context, keys);
    }
}

struct rf_cleanup *rf_machine_clear(struct rf_machine *machine, struct rf_cleanup wanted)
{
    if (wanted.keys.ranges == NULL) {
        return NULL;
    }
    struct rf_cleanup *cleanup = rf_calloc_waiting(sizeof(*cleanup));
    *cleanup = wanted;
    cleanup->keys.placement = machine->placement;
    rf_list_append(&machine->cleanups, &cleanup->link);
    return cleanup;
}

void rf_machine_forget(struct rf_machine *machine, const struct rf_set *keys)
{
    if (rf_set_overlaps(keys, machine->kept)) {
        set_labels(machine, rf_labels_without(machine->labels, keys));
    }
}

void rf_machine_drop(struct rf_machine *machine, const struct rf_set *keys)
{
    rf_machine_forget(machine, keys);
    rf_machine_clear(machine, (struct rf_cleanup){.keys.ranges = keys});
}

void rf_machine_reset(struct rf_machine *machine, const struct rf_set *keys,
                      enum rf_reset_reason reason)
{
    const struct rf_set *spares = rf_set_intersect(keys, machine->kept);
    const struct rf_set *empty = rf_set_minus(keys, machine->kept);
    relabel(machine, spares, hold, 0);
    rf_machine_report_conflict(machine, spares);
    if (empty == NULL) {
        return;
    }
    const struct rf_label label = {.cut = rf_machine_tick(machine), .is_held = true};
    rf_machine_keep(machine, rf_label_all(empty, label));
    rf_machine_clear(machine, (struct rf_cleanup){.keys.ranges = empty, .reason = reason});
    if (reason != RF_RESET_NEW_GROUP) {
        machine->stats.resets++;
    }
}

void rf_machine_report_conflict(struct rf_machine *machine, const struct rf_set *keys)
{
    if (keys != NULL) {
        machine->stats.conflicts++;
        rf_machine_clear(machine,
                         (struct rf_cleanup){.keys.ranges = keys, .reason = RF_RESET_CONFLICT});
    }
}

static bool may_start(struct rf_machine *machine, const struct rf_cleanup *cleanup)
{
    RF_LIST_EACH(earlier, &machine->cleanups, struct rf_cleanup, link) {
        if (earlier == cleanup) {
            break;
        }
        if (rf_set_overlaps(earlier->keys.ranges, cleanup->keys.ranges)) {
            return false;
        }
    }
    return rf_machine_busy_keys(machine, cleanup->keys.ranges) == NULL;
}

void rf_machine_start_cleanups(struct rf_machine *machine)
{
    rf_machine_admit(machine);
    struct rf_cleanup *next = RF_LIST_FIRST(&machine->cleanups, struct rf_cleanup, link);
    while (next != NULL) {
        struct rf_cleanup *cleanup = next;
        next = RF_LIST_NEXT(cleanup, struct rf_cleanup, link);
        if (cleanup->is_started || !may_start(machine, cleanup)) {
            continue;
        }
        if (cleanup->only_waits) {
            rf_machine_cleared(machine, cleanup);
            continue;
        }
        cleanup->is_started = true;
        cleanup->started_ns = machine->now_ns;
        machine->host->clear(machine->context, cleanup);
    }
}

void rf_machine_cleared(struct rf_machine *machine, struct rf_cleanup *cleanup)
{
    RF_LIST_EACH(arrival, &machine->arrivals, struct rf_arrival, link) {
        if (arrival->cleanup == cleanup) {
            arrival->cleanup = NULL;
        }
    }
    if (cleanup->reason == RF_RESET_NEW_GROUP) {
        machine->has_joined = machine->is_ready = true;
    }
    rf_list_remove(&machine->cleanups, &cleanup->link);
    if (rf_set_overlaps(cleanup->keys.ranges, machine->held)) {
        rf_machine_admit(machine);
    }
    free(cleanup);
}
