/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/gate.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/base/scope.h"
#include "core/base/thread.h"

constexpr int INDEX_SLOTS = 2 * RF_USED_MAX;

struct regfast_permit {
    struct rf_list_link link;
    struct rf_gate *gate;
    uint64_t position;
    atomic_bool is_stopped;
};

void rf_gate_init(struct rf_gate *gate, sem_t *on_release, bool reports_writes)
{
    gate->reports_writes = reports_writes;
    gate->on_release = on_release;
    gate->served.placement = RF_PLACEMENT_V2;
    gate->multiplier = rf_random_seed() | 1;
    pthread_mutex_init(&gate->mutex, nullptr); /* It cannot fail without attributes. */
    rf_cond_init(&gate->has_changed);
}

void rf_gate_fini(struct rf_gate *gate)
{
    pthread_cond_destroy(&gate->has_changed);
    pthread_mutex_destroy(&gate->mutex);
}

/* ---- requests ---- */

/* The caller holds the mutex. The coarse clock is cheap, and lags by some milliseconds at most. */
static bool is_open(const struct rf_gate *gate)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &now); /* It cannot fail for this clock. */
    return (uint64_t)now.tv_sec * RF_S + (uint64_t)now.tv_nsec <= gate->open_until_ns;
}

/* The caller holds the mutex. Returns 0, or -ETIMEDOUT if the request should wait. */
static int try_to_admit(struct rf_gate *gate, const void *key, size_t key_size,
                        struct regfast_permit *permit)
{
    permit->position = rf_placement_hash(gate->served.placement, key, key_size);
    const bool is_served = rf_set_contains(gate->served.ranges, permit->position);
    if (is_served && is_open(gate)) {
        rf_list_append(&gate->permits, &permit->link);
        gate->permits_count++;
        return 0;
    }
    const bool should_wait = is_served || rf_set_contains(gate->delayed, permit->position);
    if (gate->may_refuse && !should_wait) {
        return REGFAST_EMISDIRECTED;
    }
    gate->awaited[gate->awaited_count % RF_AWAITED_MAX] = permit->position;
    gate->awaited_count++;
    return -ETIMEDOUT;
}

int rf_gate_acquire(struct rf_gate *gate, const void *key, size_t key_size, uint32_t timeout_ms,
                    struct regfast_permit **ret_permit)
{
    struct regfast_permit *permit = malloc(sizeof(*permit));
    if (permit == nullptr) {
        return -ENOMEM;
    }
    *permit = (struct regfast_permit){.gate = gate};
    pthread_mutex_lock(&gate->mutex);
    int code = try_to_admit(gate, key, key_size, permit);
    if (code == -ETIMEDOUT && timeout_ms > 0) {
        const struct timespec end = rf_clock_timespec(rf_clock_ns() + timeout_ms * RF_MS);
        while (code == -ETIMEDOUT) {
            const int wait_error = pthread_cond_timedwait(&gate->has_changed, &gate->mutex, &end);
            if (wait_error != 0) {
                break;
            }
            code = try_to_admit(gate, key, key_size, permit);
        }
    }
    pthread_mutex_unlock(&gate->mutex);
    if (code < 0) {
        free(permit);
        return code;
    }
    *ret_permit = permit;
    return 0;
}

int rf_gate_serves(struct rf_gate *gate, const void *key, size_t key_size)
{
    pthread_mutex_lock(&gate->mutex);
    const uint64_t position = rf_placement_hash(gate->served.placement, key, key_size);
    const bool is_served = rf_set_contains(gate->served.ranges, position) && is_open(gate);
    pthread_mutex_unlock(&gate->mutex);
    return atomic_load(&gate->has_left) ? -ESHUTDOWN : is_served;
}

int regfast_permit_is_stopped(const struct regfast_permit *permit)
{
    return permit != nullptr && atomic_load(&permit->is_stopped);
}

/* Returns the slot of the index that has a position, or the free one that would get it. */
static uint32_t *find_use(struct rf_gate *gate, uint64_t position)
{
    size_t slot = position * gate->multiplier / (UINT64_MAX / INDEX_SLOTS + 1);
    while (gate->used_index[slot] != 0 && gate->used[gate->used_index[slot] - 1] != position) {
        slot = (slot + 1) % INDEX_SLOTS;
    }
    return &gate->used_index[slot];
}

static void note_use(struct rf_gate *gate, uint64_t position)
{
    if (!rf_set_contains(gate->tracked, position)) {
        return;
    }
    uint32_t *slot = find_use(gate, position);
    if (*slot == 0 && gate->used_count <= RF_USED_MAX) {
        gate->used[gate->used_count] = position;
        gate->used_count++;
        *slot = (uint32_t)gate->used_count;
    }
}

void regfast_permit_mark_written(struct regfast_permit *permit)
{
    if (permit == nullptr) {
        return;
    }
    RF_LOCK(&permit->gate->mutex);
    note_use(permit->gate, permit->position);
}

void regfast_release(struct regfast_permit *permit)
{
    if (permit == nullptr) {
        return;
    }
    struct rf_gate *gate = permit->gate;
    pthread_mutex_lock(&gate->mutex);
    rf_list_remove(&gate->permits, &permit->link);
    gate->permits_count--;
    if (!gate->reports_writes) {
        note_use(gate, permit->position);
    }
    if (atomic_load(&permit->is_stopped)) {
        (void)sem_post(gate->on_release); /* It fails only if it has been posted very often. */
    }
    pthread_mutex_unlock(&gate->mutex);
    free(permit);
}

/* ---- for the machine ---- */

bool rf_gate_allow_refusals(struct rf_gate *gate)
{
    RF_LOCK(&gate->mutex);
    const bool is_change = !gate->may_refuse;
    gate->may_refuse = true;
    if (is_change) {
        pthread_cond_broadcast(&gate->has_changed);
    }
    return is_change;
}

bool rf_gate_keep_open_until(struct rf_gate *gate, uint64_t deadline_ns)
{
    RF_LOCK(&gate->mutex);
    const bool was_closed = !is_open(gate);
    gate->open_until_ns = deadline_ns;
    if (was_closed) {
        pthread_cond_broadcast(&gate->has_changed);
    }
    return was_closed;
}

void rf_gate_admit(struct rf_gate *gate, struct rf_keys keys)
{
    RF_LOCK(&gate->mutex);
    gate->served = keys;
    RF_LIST_EACH(permit, &gate->permits, struct regfast_permit, link) {
        if (!rf_set_contains(keys.ranges, permit->position)) {
            atomic_store(&permit->is_stopped, true);
        }
    }
    pthread_cond_broadcast(&gate->has_changed);
}

void rf_gate_delay(struct rf_gate *gate, const struct rf_set *keys)
{
    RF_LOCK(&gate->mutex);
    gate->delayed = keys;
    pthread_cond_broadcast(&gate->has_changed);
}

void rf_gate_track(struct rf_gate *gate, const struct rf_set *keys)
{
    RF_LOCK(&gate->mutex);
    gate->tracked = keys;
}

/* Takes the mutex, and returns an array for *count positions, which it has allocated without it. */
static uint64_t *lock_with_array(struct rf_gate *gate, const size_t *count)
{
    uint64_t *positions = nullptr;
    for (size_t capacity = 64;;) {
        positions = rf_realloc_waiting(positions, capacity * sizeof(positions[0]));
        pthread_mutex_lock(&gate->mutex);
        if (*count <= capacity) {
            return positions;
        }
        capacity = 2 * *count;
        pthread_mutex_unlock(&gate->mutex);
    }
}

const struct rf_set *rf_gate_busy(struct rf_gate *gate, struct rf_heap *heap)
{
    uint64_t *positions = lock_with_array(gate, &gate->permits_count);
    size_t count = 0;
    RF_LIST_EACH(permit, &gate->permits, struct regfast_permit, link) {
        positions[count] = permit->position;
        count++;
    }
    pthread_mutex_unlock(&gate->mutex);
    const struct rf_set *busy = rf_set_of(heap, positions, count);
    free(positions);
    return busy;
}

const struct rf_set *rf_gate_awaited(struct rf_gate *gate, struct rf_heap *heap)
{
    uint64_t positions[RF_AWAITED_MAX];
    pthread_mutex_lock(&gate->mutex);
    const size_t count = MIN(gate->awaited_count, RF_AWAITED_MAX);
    memcpy(positions, gate->awaited, count * sizeof(positions[0]));
    pthread_mutex_unlock(&gate->mutex);
    return rf_set_of(heap, positions, count);
}

const struct rf_set *rf_gate_take_used(struct rf_gate *gate, struct rf_heap *heap)
{
    uint64_t *positions = lock_with_array(gate, &gate->used_count);
    const size_t count = gate->used_count;
    memcpy(positions, gate->used, count * sizeof(positions[0]));
    /* In reverse order, each search still passes the slots that it passed when it inserted. */
    while (gate->used_count > 0) {
        gate->used_count--;
        *find_use(gate, gate->used[gate->used_count]) = 0;
    }
    pthread_mutex_unlock(&gate->mutex);
    const struct rf_set *used =
        count > RF_USED_MAX ? rf_set_all(heap) : rf_set_of(heap, positions, count);
    free(positions);
    return used;
}
