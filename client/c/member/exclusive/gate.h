/* SPDX-License-Identifier: MIT
 *
 * gate.h - admits requests for the keys that a member holds, and knows which have not finished.
 *
 * It has a lock of its own, so that no request waits for a callback of the application.
 * Threads: any.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_GATE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_GATE_H

#include <pthread.h>
#include <semaphore.h>

#include "client/c/member/exclusive/keys.h"
#include "client/c/regfast.h"
#include "core/base/list.h"

struct rf_gate {
    pthread_mutex_t mutex;
    pthread_cond_t has_changed;
    sem_t *on_release; /* is posted when a request for a stopped key finishes */
    struct regfast_keys admitted;
    struct regfast_keys delayed;
    bool is_open; /* `delayed` has been set */
    struct rf_list permits;
    uint8_t changes[RF_BITMAP_SIZE];
};

/* Requests wait until the first rf_gate_delay. All permits must be released before rf_gate_fini. */
void rf_gate_init(struct rf_gate *gate, sem_t *on_release);
void rf_gate_fini(struct rf_gate *gate);

/*
 * Set the keys that are admitted, and those whose requests wait. They return 1 if that is a change.
 * Errors: -ENOMEM; the set is then empty.
 */
int rf_gate_admit(struct rf_gate *gate, const struct regfast_keys *keys);
int rf_gate_delay(struct rf_gate *gate, const struct regfast_keys *keys);

/* Implements regfast_acquire, whose arguments are valid. */
int rf_gate_acquire(struct rf_gate *gate, const void *key, size_t key_size, uint32_t timeout_ms,
                    struct regfast_permit **ret_permit);

/* Finds a request for one of the keys that has been admitted, and has not finished. One that was
 * admitted in another placement counts for all keys. */
bool rf_gate_find_request(struct rf_gate *gate, const struct regfast_keys *keys,
                          uint64_t *ret_position);

/* The bitmap of the requests that have finished since it was cleared. */
void rf_gate_get_changes(struct rf_gate *gate, uint8_t ret_bitmap[RF_BITMAP_SIZE]);
void rf_gate_clear_changes(struct rf_gate *gate);

#endif
