/* SPDX-License-Identifier: MIT
 *
 * keys.c - changes the keys that a member stores and serves.
 */
#include "client/c/member/exclusive/rules/private.h"

/* Each used position splits a span, and so adds two labels. */
constexpr int RESET_LABELS_MAX = 2 * RF_USED_MAX;
/* This bounds the labels of all resets together. They fill about a quarter of the largest
   envelope. */
constexpr int LABELS_MAX = 2 * RESET_LABELS_MAX;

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
    if (keys == nullptr) {
        return;
    }
    const struct rf_labels *old = rf_labels_within(machine->labels, keys);
    struct rf_labels_builder changed = {};
    for (size_t i = 0; i < rf_labels_count(old); i++) {
        struct rf_span span = old->spans[i];
        change(&span.label, timestamp);
        rf_labels_add(&changed, span);
    }
    set_labels(machine,
               rf_labels_with(machine->labels, rf_labels_finish(&changed, &machine->heap)));
}

/* The first use starts a generation, because another member may have continued the previous one. */
static void mark_used(struct rf_label *label, uint64_t)
{
    if (rf_label_is_unused(*label)) {
        label->generation = label->unused_since;
        label->unused_since = RF_IN_USE;
    }
}

static void mark_used_if_reset_at(struct rf_label *label, uint64_t timestamp)
{
    if (label->unused_since == timestamp) {
        mark_used(label, timestamp);
    }
}

static void mark_authoritative(struct rf_label *label, uint64_t)
{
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

/* Treats all keys of a reset as used, so that they beat the entries of a member that returns. */
static void forget_reset(struct rf_machine *machine, uint64_t reset_at)
{
    relabel(machine, machine->tracked, mark_used_if_reset_at, reset_at);
}

static int compare_timestamps(const void *a, const void *b)
{
    const uint64_t first = *(const uint64_t *)a;
    const uint64_t second = *(const uint64_t *)b;
    return (first > second) - (first < second);
}

/* Forgets each reset of which RF_USED_MAX keys have been used. The machine must have labels. */
static void forget_full_resets(struct rf_machine *machine)
{
    const struct rf_labels *labels = machine->labels;
    uint64_t *reset_times = rf_calloc_waiting(labels->count * sizeof(*reset_times));
    size_t count = 0;
    for (size_t i = 1; i < labels->count; i++) {
        /* A used key has the time of its reset as its generation, and is followed by unused keys of
         * that reset. */
        const struct rf_label label = labels->spans[i].label;
        if (rf_label_is_unused(label) &&
            labels->spans[i - 1].label.generation == label.unused_since) {
            reset_times[count] = label.unused_since;
            count++;
        }
    }
    qsort(reset_times, count, sizeof(*reset_times), compare_timestamps);
    size_t used_count = 0;
    for (size_t i = 0; i < count; i++) {
        const bool is_same_reset = i > 0 && reset_times[i] == reset_times[i - 1];
        used_count = is_same_reset ? used_count + 1 : 1;
        if (used_count == RF_USED_MAX) {
            forget_reset(machine, reset_times[i]);
        }
    }
    free(reset_times);
}

/* First merges the labels of the used keys, because that lets no empty key beat a value. If too
 * many remain, it forgets the oldest reset, because the member that had its keys is the least
 * likely to return. */
static void compact_labels(struct rf_machine *machine)
{
    const struct rf_set *used = rf_set_minus(machine->authoritative, machine->tracked);
    /* A new generation would beat the newer entries that a peer may be about to send. */
    rf_machine_start_generation(machine, rf_set_minus(used, rf_machine_expected_keys(machine)));
    if (rf_labels_count(machine->labels) <= LABELS_MAX) {
        return;
    }
    uint64_t oldest = RF_IN_USE;
    for (size_t i = 0; i < machine->labels->count; i++) {
        const struct rf_label label = machine->labels->spans[i].label;
        if (rf_label_is_unused(label)) {
            oldest = MIN(oldest, label.unused_since);
        }
    }
    forget_reset(machine, oldest);
}

void rf_machine_apply_uses(struct rf_machine *machine)
{
    machine->uses_applied_at_ns = machine->now_ns;
    /* The labels of the keys in a transfer must stay as the receiver gets them. */
    const struct rf_set *sending = rf_machine_sending_keys(machine);
    const struct rf_set *used = machine->host->take_used(machine->context, &machine->heap);
    relabel(machine, rf_set_minus(used, sending), mark_used, 0);
    if (sending != nullptr) {
        return;
    }
    if (used != nullptr && rf_labels_count(machine->labels) >= RESET_LABELS_MAX) {
        forget_full_resets(machine);
    }
    if (rf_labels_count(machine->labels) > LABELS_MAX) {
        compact_labels(machine);
    }
}

void rf_machine_update_served_keys(struct rf_machine *machine)
{
    struct rf_set_merger stopped = {};
    RF_PEERS_EACH(peer, machine) {
        rf_set_merge(&stopped, peer->out.stopped_keys);
        rf_set_merge(&stopped, peer->in.stopped_keys);
    }
    rf_set_merge(&stopped, rf_machine_sending_keys(machine));
    rf_set_merge(&stopped, rf_machine_clearing_keys(machine));
    const struct rf_set *served = rf_set_minus(machine->authoritative, rf_set_merged(&stopped));
    if (machine->now_ns < machine->serve_again_at_ns) {
        served = nullptr;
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
        return nullptr;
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
    if (wanted.keys.ranges == nullptr) {
        return nullptr;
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
    if (absent == nullptr) {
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
    if (keys != nullptr) {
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
    return rf_machine_busy_keys(machine, cleanup->keys.ranges) == nullptr;
}

void rf_machine_start_cleanups(struct rf_machine *machine)
{
    rf_machine_update_served_keys(machine);
    struct rf_cleanup *next = RF_LIST_FIRST(&machine->cleanups, struct rf_cleanup, link);
    while (next != nullptr) {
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
            arrival->cleanup = nullptr;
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
