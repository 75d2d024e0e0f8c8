/* SPDX-License-Identifier: MIT */
#include "client/connection/lock.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <time.h>

#include "core/base/assert.h"
#include "core/base/clock.h"

/* How long a thread whose time is up still waits for the gate: others hold it for less, unless the
 * machine does not let them go on. */
static const uint64_t late_ns = 100 * RF_MS;

/*
 * That a thread holds the gate is a flag and not a mutex, so that waiting for it can end in time.
 * The mutex is held for some instructions only.
 */
struct rf_gate {
    pthread_mutex_t mutex;
    pthread_cond_t is_free;
    pthread_cond_t is_changed;
    bool is_held;
    bool is_closed;
    unsigned users_count; /* threads between entering and leaving, or beginning and ending a use */
};

static void wait_until(struct rf_gate *gate, pthread_cond_t *condition, uint64_t deadline_ns)
{
    const struct timespec deadline = rf_clock_timespec(deadline_ns);
    if (deadline_ns == UINT64_MAX) {
        (void)pthread_cond_wait(condition, &gate->mutex); /* cannot fail */
    } else {
        (void)pthread_cond_timedwait(condition, &gate->mutex, &deadline); /* callers look */
    }
}

/* This and the next three: with the mutex locked. */
static void hold(struct rf_gate *gate)
{
    while (gate->is_held) {
        wait_until(gate, &gate->is_free, UINT64_MAX);
    }
    gate->is_held = true;
}

static int hold_until(struct rf_gate *gate, uint64_t deadline_ns)
{
    int code = 0;
    while (gate->is_held && !gate->is_closed && code == 0) {
        wait_until(gate, &gate->is_free, deadline_ns);
        code = gate->is_held && rf_clock_ns() >= deadline_ns ? -ETIMEDOUT : 0;
    }
    if (gate->is_closed) {
        return -ESHUTDOWN;
    }
    if (code == 0) {
        gate->is_held = true;
    } else if (!gate->is_held) {
        pthread_cond_signal(&gate->is_free); /* it may have been for us */
    }
    return code;
}

static void let_go(struct rf_gate *gate)
{
    RF_ASSERT(gate->is_held);
    gate->is_held = false;
    if (gate->is_closed) { /* rf_gate_drain waits too, and need not be the next one */
        pthread_cond_broadcast(&gate->is_free);
    } else {
        pthread_cond_signal(&gate->is_free);
    }
}

static void end_use(struct rf_gate *gate)
{
    RF_ASSERT(gate->users_count > 0);
    gate->users_count--;
    if (gate->is_closed) {
        pthread_cond_broadcast(&gate->is_free);
    }
}

static int explain(int code, struct rf_error *err)
{
    return code == 0
               ? 0
               : rf_error_set(err, code,
                              code == -ESHUTDOWN ? "another thread closes the client"
                                                 : "other threads used the client all the time");
}

int rf_gate_begin_use(struct rf_gate *gate, struct rf_error *err)
{
    pthread_mutex_lock(&gate->mutex);
    int code = gate->is_closed ? -ESHUTDOWN : 0;
    gate->users_count += code == 0;
    pthread_mutex_unlock(&gate->mutex);
    return explain(code, err);
}

void rf_gate_end_use(struct rf_gate *gate)
{
    pthread_mutex_lock(&gate->mutex);
    end_use(gate);
    pthread_mutex_unlock(&gate->mutex);
}

int rf_gate_enter(struct rf_gate *gate, uint64_t deadline_ns, struct rf_error *err)
{
    pthread_mutex_lock(&gate->mutex);
    gate->users_count++;
    int code = hold_until(gate, deadline_ns);
    if (code < 0) {
        end_use(gate);
    }
    pthread_mutex_unlock(&gate->mutex);
    return explain(code, err);
}

void rf_gate_leave(struct rf_gate *gate)
{
    pthread_mutex_lock(&gate->mutex);
    let_go(gate);
    end_use(gate);
    pthread_mutex_unlock(&gate->mutex);
}

int rf_gate_check(const struct rf_gate *gate, struct rf_error *err)
{
    RF_ASSERT(gate->is_held);
    return explain(gate->is_closed ? -ESHUTDOWN : 0, err);
}

void rf_gate_wait(struct rf_gate *gate, pthread_cond_t *condition, uint64_t deadline_ns)
{
    pthread_mutex_lock(&gate->mutex);
    let_go(gate);
    wait_until(gate, condition, deadline_ns);
    hold(gate);
    pthread_mutex_unlock(&gate->mutex);
}

int rf_gate_wait_change(struct rf_gate *gate, uint64_t deadline_ns, struct rf_error *err)
{
    pthread_mutex_lock(&gate->mutex);
    let_go(gate);
    wait_until(gate, &gate->is_changed, deadline_ns);
    int code = hold_until(gate, deadline_ns + late_ns);
    if (code < 0) {
        end_use(gate);
    }
    pthread_mutex_unlock(&gate->mutex);
    return explain(code, err);
}

void rf_gate_tell_change(struct rf_gate *gate)
{
    RF_ASSERT(gate->is_held);
    pthread_cond_broadcast(&gate->is_changed);
}

void rf_gate_close(struct rf_gate *gate)
{
    pthread_mutex_lock(&gate->mutex);
    hold(gate);
    gate->is_closed = true;
    pthread_mutex_unlock(&gate->mutex);
}

void rf_gate_drain(struct rf_gate *gate)
{
    pthread_mutex_lock(&gate->mutex);
    RF_ASSERT(gate->is_closed);
    let_go(gate);
    pthread_cond_broadcast(&gate->is_changed);
    while (gate->users_count > 0) {
        wait_until(gate, &gate->is_free, UINT64_MAX);
    }
    pthread_mutex_unlock(&gate->mutex);
}

void rf_gate_condition_init(pthread_cond_t *condition)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(condition, &attributes);
    pthread_condattr_destroy(&attributes);
}

int rf_gate_new(struct rf_gate **ret_gate, struct rf_error *err)
{
    struct rf_gate *gate = calloc(1, sizeof(*gate));
    if (gate == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a client's thread");
    }
    pthread_mutex_init(&gate->mutex, NULL);
    rf_gate_condition_init(&gate->is_free);
    rf_gate_condition_init(&gate->is_changed);
    *ret_gate = gate;
    return 0;
}

void rf_gate_free(struct rf_gate *gate)
{
    if (gate != NULL) {
        pthread_cond_destroy(&gate->is_changed);
        pthread_cond_destroy(&gate->is_free);
        pthread_mutex_destroy(&gate->mutex);
        free(gate);
    }
}
