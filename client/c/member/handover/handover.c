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

enum {
    TIMEOUT_MS_DEFAULT = 10000,
    RETRY_MS = 200, /* after a failed transfer */
    /* An update of the copy ends a wait at once. These limit the delay of anything else. */
    BUSY_WAIT_MS = 10,
    IDLE_WAIT_MS = 200,
};

struct rf_handover {
    char id[RF_NAME_SIZE_MAX + 1];
    uint32_t weight; /* as configured; 0: the default */
    uint64_t timeout_ns;
    int (*send)(void *context, const struct regfast_transfer *transfer);
    void *context;
    struct regfast_watch *watch;
    struct rf_handover_member member;
    pthread_t thread;
    bool has_thread;
    atomic_bool is_stopping;

    /* The thread's. `held` keeps the view of the plan alive, and `spare` is for the latest one. */
    struct rf_hazard_record *held, *spare;
    uint64_t join_deadline_ns; /* 0: the member is not ready */
    uint32_t join_weight;      /* that it has announced; 0: none yet */
    uint64_t join_instance; /* of the registry that sent the copy when the weight was announced */

    /* Guards the fields below. Only the thread writes `plan`. */
    pthread_mutex_t mutex;
    pthread_cond_t has_progressed;
    struct rf_handover_plan plan;
    bool is_joining;
    bool is_receiving;
    char **senders; /* the ids that were reported since this member's announcement */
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

static bool is_ready(const struct rf_handover *handover)
{
    return handover->member.state(handover->member.context) == REGFAST_REGISTRATION_JOINED;
}

static struct regfast_watch_status watch_status(const struct rf_handover *handover)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    (void)regfast_watch_status(handover->watch, &status); /* the arguments are valid */
    return status;
}

/* ---- progress; the caller holds the mutex ---- */

static bool has_received(const struct rf_handover *handover, const char *id)
{
    for (size_t i = 0; i < handover->senders_count; i++) {
        if (strcmp(handover->senders[i], id) == 0) {
            return true;
        }
    }
    return false;
}

static void set_receiving(struct rf_handover *handover, bool is_receiving)
{
    while (handover->senders_count > 0) {
        free(handover->senders[--handover->senders_count]);
    }
    handover->is_receiving = is_receiving;
}

static bool announce(struct rf_handover *handover, uint32_t weight)
{
    const struct rf_handover_member *member = &handover->member;
    set_receiving(handover, member->announce(member->context, (int32_t)weight, NULL) == 0);
    return handover->is_receiving;
}

/* The transfers that a change to `weight` still waits for; 1 until the copy shows it. */
static int count_pending(const struct rf_handover *handover, uint32_t weight)
{
    const struct rf_handover_plan *plan = &handover->plan;
    if (plan->view == NULL || plan->next_weight != (int32_t)weight) {
        return plan->is_drained ? 0 : 1;
    }
    int count = 0;
    for (size_t i = 0; i < plan->count; i++) {
        const struct rf_planned_transfer *transfer = &plan->transfers[i];
        count += transfer->is_incoming ? !has_received(handover, transfer->other->id)
                                       : !transfer->is_sent;
    }
    return count;
}

/* ---- the join; the caller holds the mutex ---- */

static uint32_t weight_to_take(const struct rf_handover *handover)
{
    const struct rf_view *view = handover->plan.view;
    return handover->weight != 0
               ? handover->weight
               : rf_group_default_weight(view != NULL ? view->group : NULL, handover->id);
}

/*
 * A single registry that restarts without a data directory lists each member only once it has
 * renewed its lease, and this member may be the first. Members that had ended would still be
 * listed.
 */
static bool are_senders_forgotten(const struct rf_handover *handover)
{
    const struct rf_view *view = handover->plan.view;
    return handover->join_weight != 0 && view->instance != handover->join_instance &&
           (view->group == NULL || view->group->members_count == 1);
}

/* Announces the weight when that is due. Returns whether it is time to take it. */
static bool can_take_weight(struct rf_handover *handover, uint64_t now_ns)
{
    const int state = handover->member.state(handover->member.context);
    if (state != REGFAST_REGISTRATION_JOINED) {
        handover->join_deadline_ns = 0;
        /* The successor of the only owner must have its weight when it gets the id. */
        return state == REGFAST_REGISTRATION_WAITING && handover->plan.view != NULL &&
               !handover->plan.has_other_owner;
    }
    if (handover->join_deadline_ns == 0) {
        handover->join_deadline_ns = now_ns + handover->timeout_ns;
    }
    if (now_ns >= handover->join_deadline_ns || handover->plan.view == NULL) {
        return now_ns >= handover->join_deadline_ns;
    }
    if (!handover->plan.has_other_owner) {
        return !are_senders_forgotten(handover);
    }
    if (handover->join_weight == 0) {
        handover->join_weight = weight_to_take(handover);
        handover->join_instance = handover->plan.view->instance;
        return !announce(handover, handover->join_weight);
    }
    return count_pending(handover, handover->join_weight) == 0;
}

static void step_join(struct rf_handover *handover, bool is_watch_refused)
{
    const struct rf_handover_member *member = &handover->member;
    if ((is_watch_refused ? is_ready(handover) : can_take_weight(handover, rf_clock_ns())) &&
        member->take_weight(member->context, handover->join_weight != 0
                                                 ? handover->join_weight
                                                 : weight_to_take(handover)) != -ETIMEDOUT) {
        handover->is_joining = false;
        set_receiving(handover, false);
    }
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
        (void)pthread_mutex_lock(&handover->mutex);
        free(handover->plan.transfers);
        handover->plan = plan;
        (void)pthread_cond_broadcast(&handover->has_progressed);
        (void)pthread_mutex_unlock(&handover->mutex);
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
    struct rf_planned_transfer *first = NULL;
    *ret_count = 0;
    for (size_t i = 0; i < plan->count; i++) {
        struct rf_planned_transfer *transfer = &plan->transfers[i];
        if (!transfer->is_incoming && !transfer->is_sent && now_ns < transfer->deadline_ns) {
            first = first == NULL || transfer->due_ns < first->due_ns ? transfer : first;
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
    if (planned == NULL || planned->due_ns > now_ns) {
        return planned == NULL ? IDLE_WAIT_MS : BUSY_WAIT_MS;
    }
    /* A receiver that hangs must leave time for the others. */
    const uint64_t time_ns = (planned->deadline_ns - now_ns) / (count > 1 ? 2 : 1);
    const struct transfer transfer = {
        .transfer = {planned->other->id, planned->other->addr, (uint32_t)(time_ns / RF_MS + 1)},
        .handover = handover,
        .deadline_ns = now_ns + time_ns};
    const int code = handover->send(handover->context, &transfer.transfer);
    (void)pthread_mutex_lock(&handover->mutex);
    planned->is_sent = code == 0;
    planned->due_ns = rf_clock_ns() + RETRY_MS * RF_MS;
    (void)pthread_cond_broadcast(&handover->has_progressed);
    (void)pthread_mutex_unlock(&handover->mutex);
    return 0;
}

static void *run(void *context)
{
    struct rf_handover *handover = context;
    (void)pthread_setname_np(pthread_self(), "rf-handover"); /* cosmetic */
    while (!atomic_load(&handover->is_stopping)) {
        const struct regfast_watch_status status = watch_status(handover);
        const bool is_current = update_plan(handover);
        (void)pthread_mutex_lock(&handover->mutex);
        if (handover->is_joining) {
            step_join(handover, status.error != 0);
        }
        const bool is_joining = handover->is_joining;
        (void)pthread_mutex_unlock(&handover->mutex);
        /* A process that waits for its id must not act for the one that has it. */
        const bool may_send = is_current && is_ready(handover);
        const uint32_t wait_ms = is_joining ? BUSY_WAIT_MS
                                 : may_send ? send_next(handover)
                                            : IDLE_WAIT_MS;
        const int code =
            wait_ms == 0 ? 0
                         : regfast_watch_wait(handover->watch, status.updates, wait_ms, NULL, 0);
        if (code < 0 && code != -ETIMEDOUT) { /* it may not have waited */
            (void)nanosleep(&(struct timespec){.tv_nsec = BUSY_WAIT_MS * RF_MS}, NULL);
        }
    }
    return NULL;
}

static bool is_receiver_running(const struct transfer *transfer)
{
    struct rf_handover *handover = transfer->handover;
    const struct rf_view *view = enter_latest(handover);
    bool is_running = view == handover->plan.view;
    if (!is_running && view->group != NULL) {
        const struct rf_member *member =
            rf_group_member(view->group, rf_slice_text(transfer->transfer.id));
        is_running = member != NULL && rf_member_state_is_running(member->state);
    }
    rf_hazard_leave(handover->spare);
    return is_running;
}

int regfast_transfer_includes(const struct regfast_transfer *transfer, const void *key,
                              size_t key_size)
{
    if (transfer == NULL || key_size > REGFAST_KEY_SIZE_MAX || (key == NULL && key_size > 0)) {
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

int rf_handover_new(const struct regfast_register_options *options,
                    struct rf_handover_member member, struct rf_handover **ret_handover,
                    struct rf_error *err)
{
    *ret_handover = NULL;
    if (options->handover_send == NULL && options->handover_watch == NULL) {
        return 0;
    }
    if (options->handover_send == NULL || options->handover_watch == NULL) {
        return rf_error_set(err, -EINVAL, "%s is NULL: handover needs a callback and a watch",
                            options->handover_watch == NULL ? "handover_watch" : "handover_send");
    }
    if (rf_watch_check_background(options->handover_watch, "handover_watch", options->group, err) <
        0) {
        return -EINVAL;
    }
    struct rf_handover *handover = malloc(sizeof(*handover));
    if (handover == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    const uint32_t timeout_ms = options->handover_timeout_ms;
    struct rf_hazard *hazard = rf_replica_views(options->handover_watch->replica);
    *handover = (struct rf_handover){
        .weight = options->weight,
        .timeout_ns = (timeout_ms != 0 ? timeout_ms : TIMEOUT_MS_DEFAULT) * RF_MS,
        .send = options->handover_send,
        .context = options->handover_context,
        .watch = options->handover_watch,
        .member = member,
        .held = rf_hazard_record_acquire(hazard),
        .spare = rf_hazard_record_acquire(hazard),
        .is_joining = true,
    };
    (void)snprintf(handover->id, sizeof(handover->id), "%s",
                   options->id != NULL ? options->id : "");
    (void)pthread_mutex_init(&handover->mutex, NULL); /* cannot fail without attributes */
    rf_cond_init(&handover->has_progressed);
    if (handover->held == NULL || handover->spare == NULL) {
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
    (void)pthread_mutex_lock(&handover->mutex);
    const bool has_begun = !handover->is_joining || handover->join_weight != 0;
    (void)pthread_mutex_unlock(&handover->mutex);
    const int code = rf_handover_watch_refusal(handover->watch, err);
    if (code < 0) {
        return code;
    }
    return has_begun ? 0
                     : rf_error_set(err, -ETIMEDOUT,
                                    "not joined yet: handover waits for a copy of the group; check "
                                    "that its watch has client addresses of the registries");
}

void rf_handover_end_join(struct rf_handover *handover)
{
    if (handover != NULL) {
        (void)pthread_mutex_lock(&handover->mutex);
        handover->is_joining = false;
        set_receiving(handover, false);
        (void)pthread_mutex_unlock(&handover->mutex);
    }
}

int rf_handover_run(struct rf_handover *handover, uint32_t weight)
{
    rf_handover_end_join(handover);
    if (handover == NULL || !is_ready(handover)) {
        return 0;
    }
    if (watch_status(handover).error != 0) {
        return 1; /* the copy would never show the announcement */
    }
    const struct timespec end = rf_clock_timespec(rf_clock_ns() + handover->timeout_ns);
    int count = 0;
    (void)pthread_mutex_lock(&handover->mutex);
    if (announce(handover, weight)) {
        /* The last owner stays until the next one has its weight, or keys would have none. */
        while (((count = count_pending(handover, weight)) > 0 ||
                (weight == 0 && handover->plan.count > 0 && handover->plan.awaits_owner)) &&
               pthread_cond_timedwait(&handover->has_progressed, &handover->mutex, &end) == 0) {
        }
    }
    set_receiving(handover, false);
    (void)pthread_mutex_unlock(&handover->mutex);
    return count;
}

void rf_handover_received(struct rf_handover *handover, const char *id)
{
    if (handover == NULL || id == NULL || strlen(id) > RF_NAME_SIZE_MAX) {
        return;
    }
    (void)pthread_mutex_lock(&handover->mutex);
    /* Without memory, the time limit ends the wait. */
    if (handover->is_receiving && handover->senders_count < RF_RING_SLOTS_MAX &&
        !has_received(handover, id) &&
        RF_GROW(handover->senders, handover->senders_count, handover->senders_capacity)) {
        handover->senders[handover->senders_count] = strdup(id);
        handover->senders_count += handover->senders[handover->senders_count] != NULL;
        (void)pthread_cond_broadcast(&handover->has_progressed);
    }
    (void)pthread_mutex_unlock(&handover->mutex);
}

void rf_handover_stop(struct rf_handover *handover)
{
    rf_handover_end_join(handover);
    if (handover != NULL) {
        atomic_store(&handover->is_stopping, true);
    }
}

void rf_handover_free(struct rf_handover *handover)
{
    if (handover == NULL) {
        return;
    }
    rf_handover_stop(handover);
    if (handover->has_thread) {
        (void)pthread_join(handover->thread, NULL);
    }
    struct rf_hazard_record *records[] = {handover->held, handover->spare};
    for (size_t i = 0; i < 2; i++) {
        if (records[i] != NULL) {
            rf_hazard_leave(records[i]);
            rf_hazard_record_release(records[i]);
        }
    }
    (void)pthread_cond_destroy(&handover->has_progressed);
    (void)pthread_mutex_destroy(&handover->mutex);
    free((void *)handover->senders);
    free(handover->plan.transfers);
    free(handover);
}
