/* SPDX-License-Identifier: MIT
 *
 * keys.c - changes the keys that a member stores and serves.
 */
#include "client/c/member/exclusive/rules/private.h"

/* Each used position splits a span, and so adds two labels. */
enum { LABELS_MAX = 2 * RF_USED_MAX };

static void set_labels(struct rf_machine *machine, const struct rf_labels *labels)
{
    machine->labels = labels;
    machine->stored = rf_labels_keys(labels);
    machine->authoritative = rf_labels_where(labels, rf_label_is_authoritative);
    machine->tracked = rf_labels_where(labels, rf_label_is_unused);
    machine->host->track(machine->context, machine->tracked);
}

void rf_machine_remove_from_samples(struct rf_machine *machine, const struct rf_set *keys)
{
    RF_LIST_EACH(arrival, &machine->arrivals, struct rf_arrival, link) {
        if (arrival->kind == RF_MESSAGE_SAMPLE) {
            arrival->wanted_keys = rf_set_minus(arrival->wanted_keys, keys);
        }
    }
}

void rf_machine_store(struct rf_machine *machine, const struct rf_labels *labels)
{
    const struct rf_set *keys = rf_labels_keys(labels);
    set_labels(machine, rf_labels_with(machine->labels, labels));
    rf_machine_remove_from_samples(machine, keys);
    machine->unclaimed_keys = rf_set_minus(machine->unclaimed_keys, keys);
}

void rf_machine_start_generation(struct rf_machine *machine, const struct rf_set *keys)
{
    const uint64_t generation = rf_machine_next_timestamp(machine);
    const struct rf_label label = {
        .generation = generation, .unused_since = RF_IN_USE, .is_authoritative = true};
    rf_machine_store(machine, rf_label_all(keys, label));
}

static void relabel(struct rf_machine *machine, const struct rf_set *keys,
                    void (*change)(struct rf_label *label, uint64_t timestamp), uint64_t timestamp)
{
    if (keys == NULL) {
        return;
    }
    const struct rf_labels *old = rf_labels_within(machine->labels, keys);
    struct rf_labels_builder changed = {0};
    for (size_t i = 0; i < rf_labels_count(old); i++) {
        struct rf_span span = old->spans[i];
        change(&span.label, timestamp);
        rf_labels_add(&changed, span);
    }
    set_labels(machine,
               rf_labels_with(machine->labels, rf_labels_finish(&changed, &machine->heap)));
}

/* The first use starts a generation, because another member may have continued the previous one. */
static void mark_used(struct rf_label *label, uint64_t latest_unused_since)
{
    if (rf_label_is_unused(*label) && label->unused_since <= latest_unused_since) {
        label->generation = label->unused_since;
        label->unused_since = RF_IN_USE;
    }
}

static void mark_authoritative(struct rf_label *label, uint64_t timestamp)
{
    (void)timestamp;
    label->is_authoritative = true;
}

static void mark_in_doubt(struct rf_label *label, uint64_t timestamp)
{
    label->unused_since = MIN(label->unused_since, timestamp);
    label->is_authoritative = false;
}

void rf_machine_mark_in_doubt(struct rf_machine *machine, const struct rf_set *keys,
                              uint64_t timestamp)
{
    relabel(machine, keys, mark_in_doubt, timestamp);
}

/* Treats all keys of the oldest reset as used, because the member that had them before is the least
 * likely to return. If no key is unused, it merges all authoritative labels. */
static void compact_labels(struct rf_machine *machine)
{
    uint64_t oldest = RF_IN_USE;
    for (size_t i = 0; i < machine->labels->count; i++) {
        const struct rf_label label = machine->labels->spans[i].label;
        if (rf_label_is_unused(label)) {
            oldest = MIN(oldest, label.unused_since);
        }
    }
    if (oldest == RF_IN_USE) {
        rf_machine_start_generation(machine, machine->authoritative);
        return;
    }
    relabel(machine, machine->authoritative, mark_used, oldest);
}

void rf_machine_apply_uses(struct rf_machine *machine)
{
    machine->uses_applied_at_ns = machine->now_ns;
    /* The labels of the keys in a transfer must stay as the receiver gets them. */
    const struct rf_set *sending = rf_machine_sending_keys(machine);
    const struct rf_set *used = machine->host->take_used(machine->context, &machine->heap);
    relabel(machine, rf_set_minus(used, sending), mark_used, RF_IN_USE);
    if (rf_labels_count(machine->labels) > LABELS_MAX && sending == NULL) {
        compact_labels(machine);
    }
}

void rf_machine_update_served_keys(struct rf_machine *machine)
{
    struct rf_set_merger stopped = {0};
    RF_PEERS_EACH(peer, machine) {
        rf_set_merge(&stopped, peer->out.stopped_keys);
        rf_set_merge(&stopped, peer->in.stopped_keys);
    }
    rf_set_merge(&stopped, rf_machine_sending_keys(machine));
    rf_set_merge(&stopped, rf_machine_clearing_keys(machine));
    const struct rf_set *served = rf_set_minus(machine->authoritative, rf_set_merged(&stopped));
    if (machine->now_ns < machine->serve_again_at_ns) {
        served = NULL;
    }
    if (machine->placement != machine->served.placement ||
        !rf_set_equal(served, machine->served.ranges)) {
        machine->served = rf_machine_keys(machine, served);
        machine->host->admit(machine->context, machine->served);
    }
}

static const struct rf_set *keys_to_delay(const struct rf_machine *machine)
{
    if (rf_machine_phase(machine) >= RF_MACHINE_LEAVING) {
        return NULL;
    }
    const struct rf_set *keys = rf_set_union(machine->owned, rf_machine_expected_keys(machine));
    RF_LIST_EACH(cleanup, &machine->cleanups, struct rf_cleanup, link) {
        if (cleanup->reason != RF_RESET_NONE) {
            keys = rf_set_union(keys, cleanup->keys.ranges);
        }
    }
    return keys;
}

void rf_machine_update_delayed_keys(struct rf_machine *machine)
{
    const struct rf_set *keys = keys_to_delay(machine);
    if (!rf_set_equal(keys, machine->delayed)) {
        machine->delayed = keys;
        machine->host->delay(machine->context, keys);
    }
}

struct rf_cleanup *rf_machine_add_cleanup(struct rf_machine *machine, struct rf_cleanup wanted)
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

void rf_machine_remove_labels(struct rf_machine *machine, const struct rf_set *keys)
{
    if (rf_set_overlaps(keys, machine->stored)) {
        set_labels(machine, rf_labels_without(machine->labels, keys));
    }
}

struct rf_cleanup *rf_machine_drop(struct rf_machine *machine, const struct rf_set *keys)
{
    rf_machine_remove_labels(machine, keys);
    return rf_machine_add_cleanup(machine, (struct rf_cleanup){.keys.ranges = keys});
}

void rf_machine_reset(struct rf_machine *machine, const struct rf_set *keys,
                      enum rf_reset_reason reason)
{
    const struct rf_set *in_doubt = rf_set_intersect(keys, machine->stored);
    const struct rf_set *absent = rf_set_minus(keys, machine->stored);
    relabel(machine, in_doubt, mark_authoritative, 0);
    rf_machine_report_conflict(machine, in_doubt);
    if (absent == NULL) {
        return;
    }
    const uint64_t reset_at = rf_machine_next_timestamp(machine);
    const struct rf_label label = {.unused_since = reset_at, .is_authoritative = true};
    rf_machine_store(machine, rf_label_all(absent, label));
    rf_machine_add_cleanup(machine, (struct rf_cleanup){.keys.ranges = absent, .reason = reason});
    if (reason != RF_RESET_NEW_GROUP) {
        machine->stats.resets++;
    }
}

void rf_machine_report_conflict(struct rf_machine *machine, const struct rf_set *keys)
{
    if (keys != NULL) {
        machine->stats.conflicts++;
        rf_machine_add_cleanup(
            machine, (struct rf_cleanup){.keys.ranges = keys, .reason = RF_RESET_CONFLICT});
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
    rf_machine_update_served_keys(machine);
    struct rf_cleanup *next = RF_LIST_FIRST(&machine->cleanups, struct rf_cleanup, link);
    while (next != NULL) {
        struct rf_cleanup *cleanup = next;
        next = RF_LIST_NEXT(cleanup, struct rf_cleanup, link);
        if (cleanup->is_started || !may_start(machine, cleanup)) {
            continue;
        }
        if (cleanup->is_barrier) {
            rf_machine_cleared(machine, cleanup);
            continue;
        }
        cleanup->is_started = true;
        cleanup->started_at_ns = machine->now_ns;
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
        machine->has_joined = true;
        machine->is_ready = true;
    }
    rf_list_remove(&machine->cleanups, &cleanup->link);
    if (rf_set_overlaps(cleanup->keys.ranges, machine->authoritative)) {
        rf_machine_update_served_keys(machine);
    }
    free(cleanup);
}
