/* SPDX-License-Identifier: MIT
 *
 * gate.h - admits requests for the keys that a member holds, and knows which have not finished.
 *
 * It has a lock of its own, so that no request waits for a step of the rules, or for memory.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_GATE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_GATE_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "client/c/member/exclusive/rules/state.h"
#include "client/c/regfast.h"

struct rf_gate {
    pthread_mutex_t mutex;
    pthread_cond_t has_changed;
    sem_t *on_release; /* is posted when a request for a stopped key finishes */
    struct rf_keys admitted;
    const struct rf_set *delayed;
    const struct rf_set *tracked;
    bool is_open;
    atomic_bool has_left;
    struct rf_list permits;
    size_t permits_count;

    uint64_t awaited[RF_AWAITED_MAX]; /* of the latest requests that had to wait */
    size_t awaited_count;             /* ever */

    /* The tracked positions whose requests have finished. The arrays are allocated beforehand,
     * because a release cannot fail. Their pages take memory only once they are used. */
    uint64_t used[RF_USED_MAX + 1];
    size_t used_count;
    uint32_t used_index[2 * RF_USED_MAX]; /* a hash table of 1 + an index in `used`; 0 is free */
    uint64_t multiplier;                  /* of its hash function */
};

/* The gate starts zeroed. All permits must be released before rf_gate_fini. */
void rf_gate_init(struct rf_gate *gate, sem_t *on_release);
void rf_gate_fini(struct rf_gate *gate);

/* Until then no request is refused. Returns whether that is a change. */
bool rf_gate_open(struct rf_gate *gate);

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
const struct rf_set *rf_gate_used(struct rf_gate *gate, struct rf_heap *heap);

#endif
