/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/gate.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/thread.h"

struct regfast_permit {
    struct rf_list_link link;
    struct rf_gate *gate;
    enum rf_placement placement;
    uint64_t position;
    atomic_bool is_stopped;
};

void rf_gate_init(struct rf_gate *gate, sem_t *on_release)
{
    *gate = (struct rf_gate){.on_release = on_release};
    (void)pthread_mutex_init(&gate->mutex, NULL); /* cannot fail without attributes */
    rf_cond_init(&gate->has_changed);
}

void rf_gate_fini(struct rf_gate *gate)
{
    (void)pthread_cond_destroy(&gate->has_changed);
    (void)pthread_mutex_destroy(&gate->mutex);
    free((void *)gate->admitted.ranges);
    free((void *)gate->delayed.ranges);
}

/* The caller holds the mutex. Returns as rf_gate_admit. */
static int replace(struct rf_gate *gate, struct regfast_keys *own, const struct regfast_keys *keys)
{
    const size_t size = keys->count * sizeof(keys->ranges[0]);
    if (own->placement == keys->placement && own->count == keys->count &&
        (size == 0 || memcmp(own->ranges, keys->ranges, size) == 0)) {
        return 0;
    }
    (void)pthread_cond_broadcast(&gate->has_changed);
    free((void *)own->ranges);
    *own = (struct regfast_keys){.placement = keys->placement};
    struct rf_range *ranges = malloc(size + 1);
    if (ranges == NULL) {
        return -ENOMEM;
    }
    own->ranges = memcpy(ranges, keys->ranges, size);
    own->count = keys->count;
    return 1;
}

int rf_gate_admit(struct rf_gate *gate, const struct regfast_keys *keys)
{
    (void)pthread_mutex_lock(&gate->mutex);
    const int code = replace(gate, &gate->admitted, keys);
    RF_LIST_EACH(permit, &gate->permits, struct regfast_permit, link) {
        if (permit->placement != keys->placement || !rf_keys_have(keys, permit->position)) {
            atomic_store(&permit->is_stopped, true);
        }
    }
    (void)pthread_mutex_unlock(&gate->mutex);
    return code;
}

int rf_gate_delay(struct rf_gate *gate, const struct regfast_keys *keys)
{
    (void)pthread_mutex_lock(&gate->mutex);
    int code = replace(gate, &gate->delayed, keys);
    if (!gate->is_open) {
        gate->is_open = true;
        (void)pthread_cond_broadcast(&gate->has_changed);
        code = code < 0 ? code : 1;
    }
    (void)pthread_mutex_unlock(&gate->mutex);
    return code;
}

/* The caller holds the mutex. Returns 0, or -ETIMEDOUT if the request should wait. */
static int try_to_admit(struct rf_gate *gate, const void *key, size_t key_size,
                        struct regfast_permit *permit)
{
    permit->placement = gate->admitted.placement;
    permit->position = rf_placement_hash(permit->placement, key, key_size);
    if (rf_keys_have(&gate->admitted, permit->position)) {
        rf_list_append(&gate->permits, &permit->link);
        return 0;
    }
    return !gate->is_open || rf_keys_have(&gate->delayed, permit->position) ? -ETIMEDOUT
                                                                            : REGFAST_EMISDIRECTED;
}

int rf_gate_acquire(struct rf_gate *gate, const void *key, size_t key_size, uint32_t timeout_ms,
                    struct regfast_permit **ret_permit)
{
    struct regfast_permit *permit = malloc(sizeof(*permit));
    if (permit == NULL) {
        return -ENOMEM;
    }
    *permit = (struct regfast_permit){.gate = gate};
    (void)pthread_mutex_lock(&gate->mutex);
    int code = try_to_admit(gate, key, key_size, permit);
    if (code == -ETIMEDOUT && timeout_ms > 0) {
        const struct timespec end = rf_clock_timespec(rf_clock_ns() + timeout_ms * RF_MS);
        while (code == -ETIMEDOUT &&
               pthread_cond_timedwait(&gate->has_changed, &gate->mutex, &end) == 0) {
            code = try_to_admit(gate, key, key_size, permit);
        }
    }
    (void)pthread_mutex_unlock(&gate->mutex);
    if (code < 0) {
        free(permit);
        return code;
    }
    *ret_permit = permit;
    return 0;
}

int regfast_permit_is_stopped(const struct regfast_permit *permit)
{
    return permit != NULL && atomic_load(&permit->is_stopped);
}

void regfast_release(struct regfast_permit *permit)
{
    if (permit == NULL) {
        return;
    }
    struct rf_gate *gate = permit->gate;
    (void)pthread_mutex_lock(&gate->mutex);
    rf_list_remove(&gate->permits, &permit->link);
    rf_bitmap_set(gate->changes, permit->position);
    if (permit->placement != gate->admitted.placement) {
        memset(gate->changes, 0xff, sizeof(gate->changes));
    }
    if (atomic_load(&permit->is_stopped)) {
        (void)sem_post(gate->on_release); /* fails only if it has been posted very often */
    }
    (void)pthread_mutex_unlock(&gate->mutex);
    free(permit);
}

bool rf_gate_find_request(struct rf_gate *gate, const struct regfast_keys *keys,
                          uint64_t *ret_position)
{
    bool is_busy = false;
    (void)pthread_mutex_lock(&gate->mutex);
    RF_LIST_EACH(permit, &gate->permits, struct regfast_permit, link) {
        if (permit->placement != keys->placement || rf_keys_have(keys, permit->position)) {
            *ret_position = permit->position;
            is_busy = true;
            break;
        }
    }
    (void)pthread_mutex_unlock(&gate->mutex);
    return is_busy;
}

void rf_gate_get_changes(struct rf_gate *gate, uint8_t ret_bitmap[RF_BITMAP_SIZE])
{
    (void)pthread_mutex_lock(&gate->mutex);
    memcpy(ret_bitmap, gate->changes, RF_BITMAP_SIZE);
    (void)pthread_mutex_unlock(&gate->mutex);
}

void rf_gate_clear_changes(struct rf_gate *gate)
{
    (void)pthread_mutex_lock(&gate->mutex);
    memset(gate->changes, 0, sizeof(gate->changes));
    (void)pthread_mutex_unlock(&gate->mutex);
}
