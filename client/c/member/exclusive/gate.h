/* SPDX-License-Identifier: MIT
 *
 * gate.h - admits requests for the keys that a member serves, and knows which have not finished.
 *
 * It has a lock of its own, so that no request waits for a step of the rules, or for memory.
 */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "client/c/member/exclusive/rules/state.h"
#include "client/c/regfast.h"

struct rf_gate {
    pthread_mutex_t mutex;
    pthread_cond_t has_changed;
    sem_t *on_release; /* It is posted when a request for a stopped key finishes. */
    struct rf_keys served;
    const struct rf_set *delayed;
    const struct rf_set *tracked;
    bool may_refuse;
    /* No request is admitted after this time. Each step moves it on, so the gate closes only if the
     * process has been paused. */
    uint64_t open_until_ns;
    /* Only regfast_permit_mark_written is a use, instead of each release. */
    bool reports_writes;
    atomic_bool has_left;
    struct rf_list permits;
    size_t permits_count;

    /* This ring buffer has the positions of the latest requests that had to wait. */
    uint64_t awaited[RF_AWAITED_MAX];
    size_t awaited_count; /* The count includes the positions that have been overwritten. */

    /* These tracked positions have been used. The arrays are allocated beforehand,
     * because a release cannot fail. Their pages take memory only once they are used. */
    uint64_t used[RF_USED_MAX + 1];
    size_t used_count;
    /* Each slot of this hash table has 1 + an index in `used`, or 0 if it is free. */
    uint32_t used_index[2 * RF_USED_MAX];
    uint64_t multiplier;
};

/* The gate starts zeroed. All permits must be released before rf_gate_fini. */
void rf_gate_init(struct rf_gate *gate, sem_t *on_release, bool reports_writes);
void rf_gate_fini(struct rf_gate *gate);

/* Lets the gate refuse requests, all of which wait until then. Returns whether that is a change. */
bool rf_gate_allow_refusals(struct rf_gate *gate);

/* Admits requests until a time of rf_clock_ns. Returns whether the gate had closed. */
bool rf_gate_keep_open_until(struct rf_gate *gate, uint64_t deadline_ns);

/* Implements regfast_acquire, whose arguments are valid. Threads: any. */
int rf_gate_acquire(struct rf_gate *gate, const void *key, size_t key_size, uint32_t timeout_ms,
                    struct regfast_permit **ret_permit);

/* Implements regfast_exclusive_serves, whose arguments are valid. Threads: any. */
int rf_gate_serves(struct rf_gate *gate, const void *key, size_t key_size);

/* These are parts of struct rf_machine_host. Threads: one at a time. */
void rf_gate_admit(struct rf_gate *gate, struct rf_keys keys);
void rf_gate_delay(struct rf_gate *gate, const struct rf_set *keys);
void rf_gate_track(struct rf_gate *gate, const struct rf_set *keys);
const struct rf_set *rf_gate_busy(struct rf_gate *gate, struct rf_heap *heap);
const struct rf_set *rf_gate_awaited(struct rf_gate *gate, struct rf_heap *heap);
const struct rf_set *rf_gate_take_used(struct rf_gate *gate, struct rf_heap *heap);
