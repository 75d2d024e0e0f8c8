/* SPDX-License-Identifier: MIT */
#include "client/c/member/handover/handover.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/connection/watches.h"
#include "client/c/member/handover/plan.h"
#include "core/base/clock.h"
#include "core/base/container.h"
#include "core/base/grow.h"
#include "core/base/text.h"
#include "core/base/thread.h"

constexpr int RETRY_MS = 200; /* after a failed transfer */
/* An update of the copy ends a wait at once. These limit the delay of anything else. */
constexpr int BUSY_WAIT_MS = 10;
constexpr int IDLE_WAIT_MS = 200;

struct rf_handover {
    char id[RF_NAME_SIZE_MAX + 1];
    uint64_t timeout_ns;
    int (*send)(void *context, const struct regfast_transfer *transfer);
    void *context;
    struct regfast_watch *watch;
    struct rf_runner *runner;
    pthread_t thread;
    bool has_thread;
    atomic_bool is_stopping;

    /* The thread's. `held` keeps the view of the plan alive, and `spare` is for the latest one. */
    struct rf_hazard_record *held, *spare;

    /* The runner's lock guards the fields below. Only the thread writes `plan`. */
    struct rf_handover_plan plan;
    unsigned announcement; /* its number in the lifecycle */
    char **senders;        /* the ids that were reported since that announcement */
    size_t senders_count;
    size_t senders_capacity;
};

struct transfer {
    struct regfast_transfer transfer;
    struct rf_handover *handover;
    uint64_t deadline_ns;
};

static const struct rf_view *enter_latest(struct rf_handover *handover)
{
    return rf_view_of(rf_hazard_enter(rf_replica_views(handover->watch->replica), handover->spare));
}

static struct regfast_watch_status watch_status(const struct rf_handover *handover)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    (void)regfast_watch_status(handover->watch, &status); /* the arguments are valid */
    return status;
}

/* ---- progress; the caller holds the runner's lock ---- */

static bool has_received(const struct rf_handover *handover, const char *id)
{
    for (size_t i = 0; i < handover->senders_count; i++) {
        if (strcmp(handover->senders[i], id) == 0) {
            return true;
        }
    }
    return false;
}

static void forget_senders(struct rf_handover *handover)
{
    while (handover->senders_count > 0) {
        free(handover->senders[--handover->senders_count]);
    }
}

static void follow_announcement(struct rf_handover *handover, const struct rf_lifecycle *life)
{
    if (handover->announcement != life->announcements_count) {
        handover->announcement = life->announcements_count;
        forget_senders(handover);
    }
}

static void report_progress(struct rf_handover *handover, struct rf_lifecycle *life)
{
    const struct rf_handover_plan *plan = &handover->plan;
    int count = 0;
    for (size_t i = 0; i < plan->count; i++) {
        const struct rf_planned_transfer *transfer = &plan->transfers[i];
        count += transfer->is_incoming ? !has_received(handover, transfer->other->id)
                                       : !transfer->is_sent;
    }
    life->group = plan->group;
    life->transfers.missing_copies_count = count;
    rf_runner_step(handover->runner);
}

/* ---- the thread ---- */

/* Returns false if the plan is outdated, because the new one could not be made. */
static bool update_plan(struct rf_handover *handover)
{
    const struct rf_view *view = enter_latest(handover);
    struct rf_handover_plan plan;
    bool is_current = view == handover->plan.view || view->kind == RF_VIEW_UNKNOWN;
    if (!is_current && rf_handover_plan_make(view, handover->id, &handover->plan,
                                             rf_clock_ns() + handover->timeout_ns, &plan) == 0) {
        (void)rf_runner_lock(handover->runner);
        free(handover->plan.transfers);
        handover->plan = plan;
        rf_runner_unlock(handover->runner);
        struct rf_hazard_record *record = handover->held;
        handover->held = handover->spare;
        handover->spare = record;
        is_current = true;
    }
    rf_hazard_leave(handover->spare);
    return is_current;
}

/* The outgoing transfer that is due first, or NULL. *ret_count includes the later ones. */
static struct rf_planned_transfer *find_unsent(const struct rf_handover_plan *plan, uint64_t now_ns,
                                               size_t *ret_count)
{
    struct rf_planned_transfer *first = nullptr;
    *ret_count = 0;
    for (size_t i = 0; i < plan->count; i++) {
        struct rf_planned_transfer *transfer = &plan->transfers[i];
        if (!transfer->is_incoming && !transfer->is_sent && now_ns < transfer->deadline_ns) {
            first = first == nullptr || transfer->due_ns < first->due_ns ? transfer : first;
            (*ret_count)++;
        }
    }
    return first;
}

/* Makes one attempt if one is due. Returns how long the thread may wait. */
static uint32_t send_next(struct rf_handover *handover)
{
    const uint64_t now_ns = rf_clock_ns();
    size_t count;
    struct rf_planned_transfer *planned = find_unsent(&handover->plan, now_ns, &count);
    if (planned == nullptr || planned->due_ns > now_ns) {
        return planned == nullptr ? IDLE_WAIT_MS : BUSY_WAIT_MS;
    }
    /* A receiver that hangs must leave time for the others. */
    const uint64_t time_ns = (planned->deadline_ns - now_ns) / (count > 1 ? 2 : 1);
    const struct transfer transfer = {
        .transfer = {planned->other->id, planned->other->addr, (uint32_t)(time_ns / RF_MS + 1)},
        .handover = handover,
        .deadline_ns = now_ns + time_ns};
    const int code = handover->send(handover->context, &transfer.transfer);
    (void)rf_runner_lock(handover->runner);
    planned->is_sent = code == 0;
    planned->due_ns = rf_clock_ns() + RETRY_MS * RF_MS;
    rf_runner_unlock(handover->runner);
    return 0;
}

static void *run(void *context)
{
    struct rf_handover *handover = context;
    (void)pthread_setname_np(pthread_self(), "rf-handover"); /* cosmetic */
    while (!atomic_load(&handover->is_stopping)) {
        const struct regfast_watch_status status = watch_status(handover);
        const bool is_current = update_plan(handover);
        struct rf_lifecycle *life = rf_runner_lock(handover->runner);
        handover->plan.group.is_unusable = status.error != 0;
        follow_announcement(handover, life);
        report_progress(handover, life);
        /* A process that waits for its id must not act for the one that has it. */
        const bool may_send =
            is_current && life->phase > RF_PHASE_JOINING && rf_lifecycle_is_ready(life);
        rf_runner_unlock(handover->runner);
        const uint32_t wait_ms = may_send ? send_next(handover) : IDLE_WAIT_MS;
        const int code =
            wait_ms == 0 ? 0
                         : regfast_watch_wait(handover->watch, status.updates, wait_ms, nullptr, 0);
        if (code < 0 && code != -ETIMEDOUT) { /* it may not have waited */
            (void)nanosleep(&(struct timespec){.tv_nsec = BUSY_WAIT_MS * RF_MS}, nullptr);
        }
    }
    return nullptr;
}

static bool is_receiver_running(const struct transfer *transfer)
{
    struct rf_handover *handover = transfer->handover;
    const struct rf_view *view = enter_latest(handover);
    bool is_running = view == handover->plan.view;
    if (!is_running && view->group != nullptr) {
        const struct rf_member *member =
            rf_group_member(view->group, rf_slice_text(transfer->transfer.id));
        is_running = member != nullptr && rf_member_state_is_running(member->state);
    }
    rf_hazard_leave(handover->spare);
    return is_running;
}

int regfast_transfer_includes(const struct regfast_transfer *transfer, const void *key,
                              size_t key_size)
{
    if (transfer == nullptr || key_size > REGFAST_KEY_SIZE_MAX ||
        (key == nullptr && key_size > 0)) {
        return -EINVAL;
    }
    const struct transfer *own = RF_CONTAINER(transfer, const struct transfer, transfer);
    const struct rf_handover *handover = own->handover;
    if (atomic_load(&handover->is_stopping) || rf_clock_ns() >= own->deadline_ns ||
        !is_receiver_running(own)) {
        return -ECANCELED;
    }
    const struct rf_ring *ring = handover->plan.view->ring;
    const struct rf_ring *next = handover->plan.next_ring;
    const uint64_t hash = rf_placement_spec_hash(handover->plan.view->spec, key, key_size);
    return strcmp(rf_ring_member(next, rf_ring_owner(next, hash))->id, transfer->id) == 0 &&
           strcmp(rf_ring_member(ring, rf_ring_owner(ring, hash))->id, handover->id) == 0;
}

/* ---- for the registration ---- */

int rf_handover_new(const struct regfast_register_options *options, struct rf_runner *runner,
                    struct rf_handover **ret_handover, struct rf_error *err)
{
    *ret_handover = nullptr;
    if (options->handover_send == nullptr && options->handover_watch == nullptr) {
        return 0;
    }
    if (options->handover_send == nullptr || options->handover_watch == nullptr) {
        return rf_error_set(err, -EINVAL, "%s is NULL: handover needs a callback and a watch",
                            options->handover_watch == nullptr ? "handover_watch"
                                                               : "handover_send");
    }
    if (rf_watch_check_background(options->handover_watch, "handover_watch", options->group, err) <
        0) {
        return -EINVAL;
    }
    struct rf_handover *handover = malloc(sizeof(*handover));
    if (handover == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    const uint64_t timeout_ns = rf_runner_lock(runner)->options.limit_ns;
    rf_runner_unlock(runner);
    struct rf_hazard *hazard = rf_replica_views(options->handover_watch->replica);
    *handover = (struct rf_handover){
        .timeout_ns = timeout_ns,
        .send = options->handover_send,
        .context = options->handover_context,
        .watch = options->handover_watch,
        .runner = runner,
        .held = rf_hazard_record_acquire(hazard),
        .spare = rf_hazard_record_acquire(hazard),
    };
    snprintf(handover->id, sizeof(handover->id), "%s", options->id != nullptr ? options->id : "");
    if (handover->held == nullptr || handover->spare == nullptr) {
        rf_handover_free(handover);
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    *ret_handover = handover;
    return 0;
}

int rf_handover_start(struct rf_handover *handover, struct rf_error *err)
{
    const int code = rf_thread_start(&handover->thread, run, handover);
    handover->has_thread = code == 0;
    return code < 0 ? rf_error_set(err, code, "no thread for handover: %s", rf_strerror(code)) : 0;
}

int rf_handover_watch_refusal(struct regfast_watch *watch, struct rf_error *err)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    (void)regfast_watch_status(watch, &status); /* the arguments are valid */
    if (status.error == 0) {
        return 0;
    }
    char text[REGFAST_ERROR_SIZE] = "";
    (void)regfast_watch_wait(watch, status.updates, BUSY_WAIT_MS, text, sizeof(text));
    return rf_error_set(err, status.error, "handover needs to watch the group: %s", text);
}

int rf_handover_status(struct rf_handover *handover, struct rf_error *err)
{
    const bool has_begun = !rf_lifecycle_is_starting(rf_runner_lock(handover->runner));
    rf_runner_unlock(handover->runner);
    const int code = rf_handover_watch_refusal(handover->watch, err);
    if (code < 0) {
        return code;
    }
    return has_begun ? 0
                     : rf_error_set(err, -ETIMEDOUT,
                                    "not joined yet: handover waits for a copy of the group; check "
                                    "that its watch has client addresses of the registries");
}

void rf_handover_received(struct rf_handover *handover, const char *id)
{
    if (handover == nullptr || id == nullptr || strlen(id) > RF_NAME_SIZE_MAX) {
        return;
    }
    struct rf_lifecycle *life = rf_runner_lock(handover->runner);
    follow_announcement(handover, life);
    /* Without memory, the time limit ends the wait. */
    if (life->fields.weights.next_weight != RF_NO_NEXT_WEIGHT &&
        handover->senders_count < RF_RING_SLOTS_MAX && !has_received(handover, id) &&
        RF_GROW(handover->senders, handover->senders_count, handover->senders_capacity)) {
        handover->senders[handover->senders_count] = strdup(id);
        handover->senders_count += handover->senders[handover->senders_count] != nullptr;
        report_progress(handover, life);
    }
    rf_runner_unlock(handover->runner);
}

void rf_handover_stop(struct rf_handover *handover)
{
    if (handover != nullptr) {
        atomic_store(&handover->is_stopping, true);
    }
}

void rf_handover_free(struct rf_handover *handover)
{
    if (handover == nullptr) {
        return;
    }
    rf_handover_stop(handover);
    if (handover->has_thread) {
        (void)pthread_join(handover->thread, nullptr);
    }
    struct rf_hazard_record *records[] = {handover->held, handover->spare};
    for (size_t i = 0; i < 2; i++) {
        if (records[i] != nullptr) {
            rf_hazard_leave(records[i]);
            rf_hazard_record_release(records[i]);
        }
    }
    forget_senders(handover);
    free((void *)handover->senders);
    free(handover->plan.transfers);
    free(handover);
}
